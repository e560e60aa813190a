//! Several logs in one world of virtual time: messages are late, disks are slow, clocks run at different
//! speeds, members crash, lose their disks and are cut off.

mod candidates;
mod links;

use crate::kv::{self, KvMap};
use crate::log::{Log, Proposal};
use crate::quorum::Members;
use messenger::messages::quorum::{Ballot, LogBody, LogMessage};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::Instant;
use types::node::{Effect, KvChange};

const MS: u64 = 1_000_000;
type Fx = Vec<Effect<()>>;
/// A sender and a receiver.
type Link = (String, String);

#[derive(Default)]
struct Member {
    log: Option<Log>,
    disk: KvMap,
    /// Writes under way, and when each is durable.
    writes: VecDeque<(u64, Vec<KvChange>, u64)>,
    /// Of 1000: how far its clock runs in a second of the world.
    speed: u64,
    starts: u64,
    /// No write completes before this time.
    stuck_until: u64,
}

struct World {
    rng: ChaCha12Rng,
    now: u64,
    names: Vec<String>,
    members: BTreeMap<String, Member>,
    /// The messages on each link in order, each with its time of arrival and the process that it is for.
    net: BTreeMap<Link, VecDeque<(u64, u64, LogMessage)>>,
    /// The links whose messages wait until they are restored.
    cut: BTreeSet<Link>,
    /// Every committed entry, by index.
    truth: Vec<Vec<KvChange>>,
    acknowledged: u64,
    value: u64,
}

fn apply(disk: &mut KvMap, changes: Vec<KvChange>) {
    for change in changes {
        match change {
            KvChange::Put { key, value } => drop(disk.insert(key, value)),
            KvChange::Delete { key } => drop(disk.remove(&key)),
        }
    }
}

impl World {
    fn new(seed: u64, count: usize) -> Self {
        let mut bytes = [7; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let names: Vec<String> =
            ["a", "b", "c", "d", "e", "f", "g"][..count].iter().map(|n| n.to_string()).collect();
        let mut world = Self {
            rng: ChaCha12Rng::from_seed(bytes),
            now: 1000 * MS,
            members: BTreeMap::new(),
            net: BTreeMap::new(),
            cut: BTreeSet::new(),
            truth: Vec::new(),
            acknowledged: 0,
            value: 0,
            names,
        };
        let mut all = Members::alone("a");
        world.names[1..].iter().for_each(|name| all.add(name));
        for name in world.names.clone() {
            let mut disk = KvMap::new();
            if count > 1 {
                apply(&mut disk, vec![all.clone().change(0)]);
            }
            let speed = 960 + world.below(80);
            world.members.insert(name, Member { disk, speed, ..Member::default() });
        }
        world.names.clone().iter().for_each(|name| world.start(name));
        world
    }

    fn below(&mut self, end: u64) -> u64 {
        self.rng.next_u64() % end
    }

    fn some(&mut self) -> String {
        let at = self.below(self.names.len() as u64) as usize;
        self.names[at].clone()
    }

    fn clock(&self, name: &str) -> Instant {
        Instant(self.now / 1000 * self.members[name].speed)
    }

    fn start(&mut self, name: &str) {
        let member = self.members.get_mut(name).unwrap();
        member.starts += 1;
        member.log = Some(Log::load(member.disk.clone(), name).expect("its disk is whole"));
        self.with(name, |log, now, fx| log.start(now, fx));
        // Their session is a new one: both ends hear of it.
        for other in self.names.clone() {
            if other != name && self.members[&other].log.is_some() {
                self.with(&other, |log, now, fx| log.reconnected(now, name, fx));
                self.with(name, |log, now, fx| log.reconnected(now, &other, fx));
            }
        }
    }

    fn crash(&mut self, name: &str) {
        let durable = self.now;
        let member = self.members.get_mut(name).unwrap();
        member.log = None;
        for (_, changes, at) in std::mem::take(&mut member.writes) {
            if at <= durable {
                apply(&mut member.disk, changes);
            }
        }
        self.net.retain(|(from, to), _| from != name && to != name);
    }

    /// Cuts all links of a member, in both directions.
    fn isolate(&mut self, name: &str) {
        for other in &self.names {
            self.cut.extend([(name.into(), other.clone()), (other.clone(), name.into())]);
        }
    }

    fn with<T>(
        &mut self,
        name: &str,
        act: impl FnOnce(&mut Log, Instant, &mut Fx) -> Result<T, crate::log::LogError>,
    ) -> T {
        let now = self.clock(name);
        let mut fx = Fx::new();
        let log = self.members.get_mut(name).unwrap().log.as_mut().expect("it runs");
        let result = act(log, now, &mut fx).expect("nothing is broken");
        let (entries, outcome, messages) =
            (log.take_entries(), log.take_outcome(), log.take_messages());
        log.take_replaced();
        for effect in fx {
            let Effect::Persist { id, changes } = effect else { continue };
            let slow = if self.below(50) == 0 { 300 } else { 5 };
            let at = self.now + (1 + self.below(slow)) * MS;
            let writes = &mut self.members.get_mut(name).unwrap().writes;
            let at = writes.back().map_or(at, |last| at.max(last.2));
            writes.push_back((id, changes, at));
        }
        for entry in entries {
            let at = entry.index as usize - 1;
            match self.truth.get(at) {
                Some(known) => assert_eq!(*known, entry.changes, "{name}: entry {}", entry.index),
                None => {
                    assert_eq!(self.truth.len(), at, "{name} commits in order");
                    self.truth.push(entry.changes);
                }
            }
        }
        self.acknowledged += u64::from(outcome == Some(Proposal::Committed));
        for (to, message) in messages {
            self.send(name, &to, message);
        }
        result
    }

    fn send(&mut self, from: &str, to: &str, message: LogMessage) {
        let late = if self.below(20) == 0 { 100 } else { 3 };
        let at = self.now + (1 + self.below(late)) * MS;
        let starts = self.members.get(to).map_or(0, |member| member.starts);
        self.net.entry((from.into(), to.into())).or_default().push_back((at, starts, message));
    }

    fn deliver(&mut self, from: &str, to: &str, message: LogMessage) {
        let config = |world: &Self, name: &str| {
            world.members[name].log.as_ref().map(|log| log.members().config)
        };
        let Some(mine) = config(self, to) else { return };
        if message.config > mine && config(self, from).is_some_and(|theirs| theirs > mine) {
            let state = self.members[from].log.as_ref().unwrap().snapshot();
            let store = crate::snapshot::decode(&state).unwrap();
            return self.with(to, |log, now, fx| log.install(now, store, fx));
        }
        self.with(to, |log, now, fx| log.handle(now, message, fx));
    }

    /// A millisecond goes by.
    fn step(&mut self) {
        self.now += MS;
        for name in self.names.clone() {
            while let Some(member) = self.members.get_mut(&name)
                && member.stuck_until <= self.now
                && member.writes.front().is_some_and(|(.., at)| *at <= self.now)
            {
                let (id, changes, _) = member.writes.pop_front().unwrap();
                apply(&mut member.disk, changes);
                self.with(&name, |log, now, fx| log.persisted(now, id, Ok(()), fx));
            }
        }
        let now = self.now;
        let is_due = |(at, ..): &(u64, u64, LogMessage)| *at <= now;
        let due = self.net.iter().filter(|(_, messages)| messages.front().is_some_and(is_due));
        let due = due.map(|(link, _)| link).filter(|link| !self.cut.contains(link));
        for link in due.cloned().collect::<Vec<Link>>() {
            while let Some((_, starts, message)) =
                self.net.get_mut(&link).and_then(|messages| messages.pop_front_if(|m| is_due(m)))
            {
                if self.members[&link.1].starts == starts {
                    self.deliver(&link.0, &link.1, message);
                }
            }
        }
        for name in self.names.clone() {
            let log = self.members[&name].log.as_ref();
            if log.is_some_and(|log| log.next_deadline() <= self.clock(&name)) {
                self.with(&name, |log, now, fx| log.on_tick(now, fx));
            }
        }
        self.check();
    }

    /// One leader at most, and it knows everything that was committed.
    fn check(&self) {
        let leads = |name: &&String| {
            self.members[*name].log.as_ref().is_some_and(|log| log.leads(self.clock(name)))
        };
        let leaders: Vec<&String> = self.names.iter().filter(leads).collect();
        assert!(leaders.len() <= 1, "{leaders:?} lead at the same time");
        for name in leaders {
            let log = self.members[name].log.as_ref().unwrap();
            assert_eq!(log.committed(), self.truth.len() as u64, "{name} may answer, and lags");
        }
    }

    fn leader(&self) -> Option<String> {
        let leads = |name: &&String| {
            self.members[*name].log.as_ref().is_some_and(|log| log.leads(self.clock(name)))
        };
        self.names.iter().find(leads).cloned()
    }

    fn propose(&mut self, members: impl FnOnce(&mut Members)) -> bool {
        let Some(leader) = self.leader() else { return false };
        self.value += 1;
        let value = self.value;
        self.with(&leader, |log, now, fx| {
            if !log.is_idle() {
                return Ok(false);
            }
            let mut next = log.members().clone();
            members(&mut next);
            let next = (next != *log.members()).then_some(next);
            let change = kv::put("test", &format!("{}", value % 7), value.to_le_bytes().to_vec());
            log.propose(now, vec![change], next, fx).map(|()| true)
        })
    }

    fn run(&mut self, time: Duration) {
        for _ in 0..time.as_millis() {
            self.step();
        }
    }

    /// All are there and can talk: within three seconds an entry is committed, and soon all have it.
    fn heal(&mut self) {
        self.cut.clear();
        for name in self.names.clone() {
            if self.members[&name].log.is_none() {
                self.start(&name);
            }
        }
        let before = self.acknowledged;
        for _ in 0..6000 {
            self.step();
            if self.acknowledged > before {
                break;
            }
            self.propose(|_| {});
        }
        assert!(self.acknowledged > before, "nothing is committed");
        self.run(Duration::from_secs(2));
        let log = |name: &String| self.members[name].log.as_ref().unwrap();
        for name in &self.names {
            assert_eq!(log(name).committed(), log(&self.names[0]).committed(), "{name} lags");
            assert!(log(name).state() == log(&self.names[0]).state(), "{name} differs");
        }
    }
}

#[test]
fn a_monitor_that_is_alone_commits_with_its_own_disk() {
    let mut world = World::new(1, 1);
    assert!(world.propose(|_| {}));
    assert_eq!(world.truth.len(), 0, "not before it is durable");
    world.run(Duration::from_millis(310));
    assert_eq!((world.truth.len(), world.acknowledged), (1, 1));
    world.crash("a");
    world.start("a");
    assert_eq!(world.members["a"].log.as_ref().unwrap().committed(), 1);
}

#[test]
fn the_state_of_a_monitor_that_is_alone_makes_no_second_one() {
    let world = World::new(1, 1);
    let state = crate::log::state_in(&world.members["a"].log.as_ref().unwrap().snapshot());
    let mut disk = KvMap::new();
    apply(&mut disk, state.unwrap());
    let log = Log::load(disk, "b").unwrap();
    assert!(!log.is_member() && !log.leads(Instant(1)));
}

#[test]
fn members_agree_whatever_happens() {
    let mut total = 0;
    for seed in 0..12 {
        let count = if seed % 3 == 0 { 5 } else { 3 };
        let mut world = World::new(seed, count);
        for _ in 0..20_000 {
            world.step();
            if world.below(10) == 0 {
                world.propose(|_| {});
            }
            let name = world.some();
            match world.below(2000) {
                0 if world.members[&name].log.is_some() => world.crash(&name),
                1..=3 if world.members[&name].log.is_none() => world.start(&name),
                4 => world.isolate(&name),
                5 | 6 => world.cut.clear(),
                _ => {}
            }
        }
        world.heal();
        total += world.acknowledged;
    }
    assert!(total > 4_000, "{total} entries in four minutes");
}

#[test]
fn a_power_cut_loses_nothing_that_was_committed() {
    for seed in 50..56 {
        let mut world = World::new(seed, 3);
        for _ in 0..60 {
            for _ in 0..world.below(100) + 1500 {
                world.step();
                world.propose(|_| {});
            }
            world.names.clone().iter().for_each(|name| world.crash(name));
            // Two of them have to know what all three had decided.
            let late = world.some();
            for name in world.names.clone() {
                if name != late {
                    world.start(&name);
                }
            }
            world.run(Duration::from_millis(1500));
            world.start(&late);
        }
        world.heal();
    }
}

#[test]
fn members_come_and_go() {
    for seed in 100..108 {
        let mut world = World::new(seed, 5);
        for _ in 0..20_000 {
            world.step();
            let name = world.some();
            match world.below(1000) {
                // A majority stays: the test has no way back from less.
                0 => drop(world.propose(|members| {
                    if members.names.len() > 3 {
                        members.remove(&name);
                    }
                })),
                1 => drop(world.propose(|members| {
                    if members.number_of(&name).is_none() {
                        members.add(&name);
                    }
                })),
                2 if world.members[&name].log.is_some() => world.crash(&name),
                3..9 if world.members[&name].log.is_none() => world.start(&name),
                9..200 => drop(world.propose(|_| {})),
                _ => {}
            }
        }
        for name in world.names.clone() {
            for _ in 0..5000 {
                let leader = world.leader();
                let is_member = |log: &Log| log.members().number_of(&name).is_some();
                if leader.is_some_and(|l| is_member(world.members[&l].log.as_ref().unwrap())) {
                    break;
                }
                world.propose(|members| members.add(&name));
                for name in world.names.clone() {
                    if world.members[&name].log.is_none() {
                        world.start(&name);
                    }
                }
                world.run(Duration::from_millis(50));
            }
        }
        world.heal();
    }
}

#[test]
fn a_leader_that_dies_is_replaced_within_a_second_and_a_half() {
    for seed in 200..220 {
        let mut world = World::new(seed, 3);
        world.heal();
        let leader = world.leader().expect("one leads");
        world.crash(&leader);
        let died = world.now;
        let before = world.acknowledged;
        while world.acknowledged == before {
            world.step();
            world.propose(|_| {});
            assert!(world.now - died < 1500 * MS, "seed {seed}");
        }
    }
}

#[test]
fn a_member_that_has_promised_a_ballot_that_never_led_comes_back() {
    for seed in 300..306 {
        let mut world = World::new(seed, 3);
        world.heal();
        let leader = world.leader().expect("one leads");
        let name = world.names.iter().find(|name| **name != leader).unwrap().clone();
        world.crash(&name);
        // As if it had stood for leader, and no other had heard of it.
        let disk = &mut world.members.get_mut(&name).unwrap().disk;
        let members = Members::load(disk, &name).unwrap();
        let me = members.number_of(&name).unwrap();
        let mut candidate = super::Quorum::new(&members, me, disk, 0, Instant::ZERO, true).unwrap();
        apply(disk, candidate.take_changes());
        world.heal();
    }
}

impl World {
    /// The leader commits this many entries.
    fn commit(&mut self, entries: u64) {
        let end = self.acknowledged + entries;
        for _ in 0..20_000 {
            self.step();
            if self.acknowledged == end {
                return;
            }
            self.propose(|_| {});
        }
        panic!("too little is committed");
    }
}

#[test]
fn entries_of_an_earlier_log_that_a_store_still_has_do_not_count() {
    let mut world = World::new(1, 3);
    world.commit(10);
    world.heal();
    let mut old = world.members["a"].disk.clone();
    old.retain(|key, _| key.starts_with(b"paxos/entry"));
    assert!(world.propose(|members| members.add("a")));
    world.heal();
    let committed = world.truth.len();
    for name in world.names.clone() {
        world.crash(&name);
        let disk = &mut world.members.get_mut(&name).unwrap().disk;
        *disk = old.clone().into_iter().chain(disk.clone()).collect();
    }
    world.heal();
    assert_eq!(world.truth.len(), committed + 1);
}

#[test]
fn a_rebuilt_member_and_one_that_lags_are_no_majority() {
    let mut world = World::new(1, 3);
    world.heal();
    world.crash("c");
    world.commit(5);
    world.run(Duration::from_secs(1));
    let state = crate::log::state_in(&world.members["b"].log.as_ref().unwrap().snapshot());
    ["a", "b"].into_iter().for_each(|name| world.crash(name));
    let disk = &mut world.members.get_mut("a").unwrap().disk;
    disk.clear();
    apply(disk, state.unwrap());
    ["a", "c"].into_iter().for_each(|name| world.start(name));
    world.run(Duration::from_secs(5));
    assert_eq!(world.leader(), None);
    world.start("b");
    world.commit(1);
    assert!(world.propose(|members| members.add("a")));
    world.heal();
}

#[test]
fn a_member_that_takes_the_state_in_the_middle_of_a_log_follows_it() {
    for seed in 400..404 {
        let mut world = World::new(seed, 5);
        world.heal();
        world.crash("a");
        world.commit(1);
        assert!(world.propose(|members| members.remove("b")));
        world.commit(5);
        world.start("a");
        world.run(Duration::from_secs(2));
        world.commit(1);
        world.run(Duration::from_secs(1));
        assert_eq!(world.members["a"].log.as_ref().unwrap().committed(), world.truth.len() as u64);
    }
}

impl World {
    /// Each running member tells those that it reaches how long its writes take.
    fn report_disks(&mut self) {
        for from in self.names.clone() {
            let Some(log) = &self.members[&from].log else { continue };
            let delay = log.disks().delay(self.clock(&from));
            for to in self.names.clone() {
                let is_reached = to != from && !self.cut.contains(&(from.clone(), to.clone()));
                let now = self.clock(&to);
                if let (true, Some(log)) = (is_reached, &mut self.members.get_mut(&to).unwrap().log)
                {
                    log.on_disk_report(now, &from, delay);
                }
            }
        }
    }
}

#[test]
fn members_agree_while_disks_get_stuck() {
    let mut withdrawn_steps = 0;
    for seed in 500..504 {
        let mut world = World::new(seed, if seed % 2 == 0 { 5 } else { 3 });
        for step in 0..40_000 {
            world.step();
            if step % 1000 == 0 {
                world.report_disks();
            }
            let name = world.some();
            match world.below(10_000) {
                0 | 1 => {
                    let (name, time) = (world.leader().unwrap_or(name), 4000 + world.below(6000));
                    world.members.get_mut(&name).unwrap().stuck_until = world.now + time * MS;
                }
                2 if world.members[&name].log.is_some() => world.crash(&name),
                3..20 if world.members[&name].log.is_none() => world.start(&name),
                20..200 => drop(world.propose(|_| {})),
                _ => {}
            }
            let mut logs = world.members.values().filter_map(|member| member.log.as_ref());
            withdrawn_steps += u32::from(logs.any(Log::is_withdrawn));
        }
        world.members.values_mut().for_each(|member| member.stuck_until = 0);
        world.heal();
    }
    assert!(withdrawn_steps > 10_000, "{withdrawn_steps}");
}

#[test]
fn a_snapshot_replaces_a_store_that_is_behind_its_state() {
    let mut world = World::new(1, 3);
    world.heal();
    let leader = world.leader().unwrap();
    for change in [kv::put("test", "gone", vec![1]), kv::delete("test", "gone")] {
        let before = world.acknowledged;
        world.with(&leader, |log, now, fx| log.propose(now, vec![change], None, fx));
        while world.acknowledged == before {
            world.step();
        }
    }
    let has_key =
        |world: &World| world.members[&leader].disk.contains_key(&kv::key("test", "gone"));
    assert!(has_key(&world));
    world.with(&leader, |log, now, fx| {
        log.install(now, crate::snapshot::decode(&log.snapshot())?, fx)
    });
    while !world.members[&leader].writes.is_empty() {
        world.step();
    }
    assert!(!has_key(&world));
}

#[test]
fn the_log_is_bounded_in_bytes_by_the_size_of_the_state() {
    for (keys, expected) in [(1, 16), (32, 32)] {
        let mut world = World::new(1, 3);
        let mut longest = 0;
        while world.acknowledged < 70 {
            world.step();
            let Some(leader) = world.leader() else { continue };
            let key = world.acknowledged % keys;
            world.with(&leader, |log, now, fx| {
                longest = longest.max(log.committed() - log.members().base);
                match log.is_idle() {
                    true => log.propose(
                        now,
                        vec![kv::put_number("test", key, vec![0; 1 << 20])],
                        None,
                        fx,
                    ),
                    false => Ok(()),
                }
            });
        }
        assert_eq!(longest, expected, "{keys} MiB of state");
    }
}

#[test]
fn a_prepare_that_has_waited_for_the_disk_respects_a_later_lease() {
    let members = Members::load(&World::new(1, 3).members["a"].disk, "a").unwrap();
    let now = Instant::ZERO;
    let mut member = super::Quorum::new(&members, 1, &KvMap::new(), 0, now, false).unwrap();
    member.take_changes();
    member.durable(now).unwrap();
    let [leader, rival] = [2, 3].map(|member| Ballot { number: 5, priority: 0, member });
    let prepare =
        |ballot| LogBody::Prepare { ballot, accepted: Ballot::default(), decided: 0, length: 0 };
    let lease = LogBody::LeaseRequest { ballot: leader, time: 0 };
    for (from, body) in [(2, prepare(leader)), (3, prepare(rival)), (2, lease)] {
        member.handle(now, LogMessage { config: members.config, from, to: 1, body }).unwrap();
    }
    assert!(member.take_messages().iter().any(|m| matches!(m.body, LogBody::Lease { .. })));
    member.take_changes();
    member.durable(now).unwrap();
    assert_eq!(member.promise(), leader);
}
