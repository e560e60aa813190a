//! Three hosts upgrade a model of a cluster in random order. A host acts on an observation that may be old, and may be
//! killed at any point.

use super::decide::{Boot, Facts, Record, Step, id_of, next, to_restore};
use crate::pg::Pg;
use crate::systemd::{Daemon, Process};
use maps::AFFINITY_DEFAULT;
use std::collections::BTreeMap;

const HOSTS: [&str; 3] = ["a", "b", "c"];
/// Host N has the OSDs 2N and 2N + 1. The last PG has both OSDs of host a.
const PGS: [[i64; 3]; 4] = [[0, 2, 4], [3, 1, 5], [4, 3, 0], [1, 0, 5]];

struct World {
    records: BTreeMap<String, Record>,
    processes: BTreeMap<Daemon, Process>,
    osds: BTreeMap<u32, Boot>,
    /// This daemon does not survive a restart.
    broken: Option<Daemon>,
}

fn host_of(daemon: &Daemon) -> &str {
    match daemon {
        Daemon::Mon(name) => name,
        Daemon::Osd(id) => HOSTS[*id as usize / 2],
    }
}

fn first_affinity(osd: u32) -> u32 {
    if osd == 5 { 1000 } else { AFFINITY_DEFAULT }
}

impl World {
    fn new(broken: Option<Daemon>) -> Self {
        let daemons =
            HOSTS.map(|name| Daemon::Mon(name.into())).into_iter().chain((0..6).map(Daemon::Osd));
        Self {
            records: HOSTS.map(|host| (host.into(), Record::Queued { for_monitor: true })).into(),
            processes: daemons.map(|daemon| (daemon, Process::Outdated)).collect(),
            osds: (0..6)
                .map(|osd| (osd, Boot { up_from: 1, affinity: first_affinity(osd) }))
                .collect(),
            broken,
        }
    }

    fn serves(&self, daemon: &Daemon) -> bool {
        matches!(self.processes[daemon], Process::Outdated | Process::Current)
    }

    /// PGs always look clean and all versions look equal, so only the records keep the hosts apart.
    fn observe(&self, host: &str, has_restarted: bool) -> Facts {
        let pg = |acting: &[i64; 3]| {
            let leads =
                |osd: &&i64| self.osds.get(&(**osd as u32)).is_some_and(|osd| osd.affinity > 0);
            let acting_primary = *acting.iter().find(leads).unwrap();
            let (pgid, state) = (String::new(), "active+clean".into());
            Pg { pgid, state, acting: acting.to_vec(), acting_primary, is_erasure_coded: false }
        };
        let own = self.processes.iter().filter(|(daemon, _)| host_of(daemon) == host);
        Facts {
            host: host.into(),
            has_restarted,
            records: self.records.clone(),
            processes: own.map(|(daemon, process)| (daemon.clone(), *process)).collect(),
            osds: self.osds.clone(),
            serving: self.processes.keys().filter(|daemon| self.serves(daemon)).cloned().collect(),
            pgs: PGS.iter().map(pg).collect(),
            monitors: HOSTS
                .into_iter()
                .filter(|name| self.processes.contains_key(&Daemon::Mon(name.to_string())))
                .map(|name| (name.into(), true))
                .collect(),
            ..Facts::default()
        }
    }

    fn restart(&mut self, daemon: Daemon) {
        if let Some(id) = id_of(&daemon) {
            assert_eq!(self.osds[&id].affinity, 0, "{daemon} is still a primary");
            assert!(
                self.processes.iter().all(
                    |(daemon, process)| id_of(daemon).is_some() || *process == Process::Current
                )
            );
        }
        self.processes.insert(daemon, Process::Changing);
        let down: Vec<_> = self.processes.keys().filter(|daemon| !self.serves(daemon)).collect();
        assert!(down.iter().all(|daemon| host_of(daemon) == host_of(down[0])), "{down:?}");
        let is_down = |osd: &&i64| down.contains(&&Daemon::Osd(**osd as u32));
        assert!(PGS.iter().all(|pg| pg.iter().filter(is_down).count() < 2), "{down:?}");
    }

    fn finish_a_restart(&mut self) {
        let starting =
            self.processes.iter_mut().find(|(_, process)| **process == Process::Changing);
        let Some((daemon, process)) = starting else { return };
        *process =
            if self.broken.as_ref() == Some(daemon) { Process::Stopped } else { Process::Current };
        if let Some(id) = id_of(daemon) {
            self.osds.get_mut(&id).unwrap().up_from += 1;
        }
    }

    fn set_affinities(&mut self, affinities: impl IntoIterator<Item = (u32, u32)>) {
        for (osd, affinity) in affinities {
            self.osds.get_mut(&osd).unwrap().affinity = affinity;
        }
    }

    /// Runs all hosts to their end, and returns whether each has succeeded. A step on several daemons may be cut short.
    fn run(&mut self, mut seed: u64) -> [bool; 3] {
        let mut random = |below: u64| {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            ((seed >> 33) % below) as usize
        };
        let (mut chosen, mut has_restarted) = ([None, None, None], [false; 3]);
        let mut ended: [Option<bool>; 3] = [None; 3];
        for _ in 0..100_000 {
            if ended.iter().all(Option::is_some) {
                return ended.map(Option::unwrap);
            }
            let (at, is_killed) = (random(4), random(10) == 0);
            let Some(host) = HOSTS.get(at).filter(|_| ended[at].is_none()) else {
                self.finish_a_restart();
                continue;
            };
            let most = if is_killed { 1 } else { usize::MAX };
            match chosen[at].take() {
                None => chosen[at] = Some(next(&self.observe(host, has_restarted[at]))),
                Some(Step::Publish(record)) => drop(self.records.insert(host.to_string(), record)),
                Some(Step::MovePrimaries(osds)) => {
                    self.set_affinities(osds.iter().take(most).map(|osd| (*osd, 0)))
                }
                Some(Step::RestoreAffinities(all)) => {
                    self.set_affinities(all.into_iter().take(most))
                }
                Some(Step::Restart(daemons)) => {
                    daemons.into_iter().take(most).for_each(|daemon| self.restart(daemon));
                    has_restarted[at] = true;
                }
                Some(Step::Withdraw) => {
                    self.records.remove(*host);
                    has_restarted[at] = false;
                }
                Some(Step::Fail(_)) => {
                    let Some(Record::Restarting { members }) = self.records.remove(*host) else {
                        panic!()
                    };
                    self.set_affinities(to_restore(&members, &self.osds));
                    self.records
                        .insert(host.to_string(), Record::Failed { members, why: String::new() });
                    ended[at] = Some(false);
                }
                Some(Step::GiveWay(_)) => ended[at] = Some(false),
                Some(Step::Done) => ended[at] = Some(true),
                Some(Step::Wait(_) | Step::WaitForReturn(_)) => {}
            }
            if is_killed {
                (chosen[at], has_restarted[at]) = (None, false);
            }
        }
        panic!("the hosts make no progress: {:?}", self.records);
    }

    fn has_first_affinities(&self) -> bool {
        self.osds.iter().all(|(osd, boot)| boot.affinity == first_affinity(*osd))
    }
}

#[test]
fn hosts_take_turns_and_leave_nothing_behind() {
    for seed in 0..100 {
        let mut world = World::new(None);
        assert_eq!(world.run(seed), [true; 3], "seed {seed}");
        assert!(
            world.processes.values().all(|process| *process == Process::Current),
            "seed {seed}"
        );
        assert!(world.records.is_empty() && world.has_first_affinities(), "seed {seed}");
    }
}

#[test]
fn all_hosts_stop_at_a_daemon_that_does_not_return_until_it_is_removed() {
    for seed in 0..100 {
        let broken = if seed % 2 == 0 { Daemon::Osd(2) } else { Daemon::Mon("b".into()) };
        let mut world = World::new(Some(broken.clone()));
        assert!(!world.run(seed)[1], "seed {seed}");
        assert!(
            matches!(world.records["b"], Record::Failed { .. }) && world.has_first_affinities()
        );
        world.processes.remove(&broken);
        world.osds.retain(|id, _| Daemon::Osd(*id) != broken);
        // The others give way until host b has taken up its turn.
        let Step::Publish(record) = next(&world.observe("b", false)) else { panic!("seed {seed}") };
        world.records.insert("b".into(), record);
        assert_eq!(world.run(seed), [true; 3], "seed {seed}");
        assert!(world.records.is_empty() && world.has_first_affinities(), "seed {seed}");
    }
}
