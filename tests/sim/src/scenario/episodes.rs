//! Runs the [`Episode`]s of a plan during its chaos, and its stream of commands before that.
//!
//! Other faults may keep an episode from the state that it aims at. It then gives up, which fails no world.

use crate::chance::Chance;
use crate::check::monitors;
use crate::cluster::Cluster;
use crate::operator::SharedReport;
use crate::plan::{Episode, Plan};
use crate::probe::Probe;
use crate::world::{Direction, PATTERN_BYTES, ProcessId, Stall};
use mon::Monitor;
use objecter::{Completion, Request};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use types::PoolId;
use types::node::LogLevel;

/// How long an episode waits for a state.
const PATIENCE: Duration = Duration::from_secs(3);
/// Longer than a read lease, so PGs serve without an OSD that has been gone for this long.
const HANG: Duration = Duration::from_secs(6);

type Checked = Result<(), String>;

/// The episodes that a world still has before it.
pub(super) struct Episodes {
    left: Vec<Episode>,
    chance: Chance,
}

impl Episodes {
    pub fn new(seed: u64, plan: &Plan) -> Self {
        Self { left: plan.episodes.clone(), chance: Chance::new(seed ^ 0x0065_7069_736f_6465) }
    }

    /// Sometimes runs the next episode.
    pub fn step(&mut self, c: &mut Cluster, report: &SharedReport) -> Checked {
        let Some(episode) = self.left.pop_if(|_| self.chance.once_in(2)) else { return Ok(()) };
        c.world.note(c.mons[0].host, LogLevel::Info, &format!("the episode {episode:?} begins"));
        c.world.cut.clear();
        c.restart_some(1);
        match episode {
            Episode::MonRestarts => self.restart_mon(c)?,
            Episode::Elections => self.force_elections(c)?,
            Episode::StalledRepairs => stall_repairs(c),
            Episode::OsdRestarts => self.restart_osd(c),
            Episode::ClientPauses => self.pause_clients(c),
            Episode::DestroyedOsdWakes | Episode::Purge if c.losses.has_lost_disk() => {}
            Episode::DestroyedOsdWakes => self.destroy_hung_osd(c, report),
            Episode::Purge => self.purge_hung_osd(c, report),
        }
        Ok(())
    }

    fn millis(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.chance.within(range))
    }

    /// Each new client must get an ID of its own, and a map with all that was committed before it started.
    fn restart_mon(&mut self, c: &mut Cluster) -> Checked {
        let index = self.chance.within(0..c.mons.len() as u64) as usize;
        let host = c.mons[index].host;
        let mut ids = BTreeSet::new();
        for _ in 0..5 {
            let committed = monitors::newest_epoch(c);
            c.crash(host);
            c.restart_some(1);
            let mut config = c.client_config("newcomer");
            config.monitors = vec![config.monitors.swap_remove(index)];
            let client = Probe::with_config(c, config, PoolId(0));
            let is_ready = |mon: &Monitor| mon.services().auth.is_ready();
            step_until(c, PATIENCE, |c| c.world.node(host).is_some_and(is_ready));
            // The store then lacks what the monitor has just applied.
            c.world.hang_disk(host, self.millis(100..600));
            let is_admitted = step_until(c, PATIENCE, |_| client.left() == 0);
            c.world.kill(client.host);
            if !is_admitted {
                break;
            }
            let [Completion::Connected { global_id, epoch }] = client.wait(c)?[..] else { break };
            if !ids.insert(global_id) {
                return Err(format!("two clients get the ID {global_id}"));
            }
            if epoch < committed {
                return Err(format!("a new client gets epoch {epoch} after {committed}"));
            }
            c.world.note(host, LogLevel::Info, "has admitted a newcomer");
        }
        Ok(())
    }

    /// Checks the leaders after every event.
    fn force_elections(&mut self, c: &mut Cluster) -> Checked {
        for _ in 0..10 {
            let other = self.chance.pick(&c.mons).host;
            c.world.hang_disk(other, self.millis(0..400));
            let leader = monitors::leaders(c).next().map(|(host, _)| host);
            match leader {
                Some(leader) if self.chance.once_in(2) => {
                    c.world.pause_at_least(leader, self.millis(500..2_000))
                }
                Some(leader) => {
                    c.world.hold(leader, other, self.millis(500..2_000));
                    c.world.hold(other, leader, self.millis(500..2_000));
                }
                None => {}
            }
            step_until(c, self.millis(0..1_000), |c| monitors::check_leaders(c).is_err());
            monitors::check_leaders(c)?;
        }
        Ok(())
    }

    fn restart_osd(&mut self, c: &mut Cluster) {
        let host = self.chance.pick(&c.osds).host;
        for _ in 0..self.chance.within(2..6) {
            c.world.run_for(self.millis(200..2_500));
            c.crash(host);
            c.restart_some(1);
        }
    }

    /// A client then gets the replies of the other OSDs in the turn in which it dials again.
    fn pause_clients(&mut self, c: &mut Cluster) {
        let sent = |c: &Cluster, client: ProcessId| c.world.hosts[client.0 as usize].sent_bytes;
        let reset = Stall {
            duration: Duration::ZERO,
            direction: Direction::Both,
            reset_after: Some(Duration::ZERO),
        };
        let end = c.world.now() + 2 * PATIENCE;
        while c.world.now() < end {
            let before = Vec::from_iter(c.clients.iter().map(|client| (*client, sent(c, *client))));
            let sender = |c: &Cluster| before.iter().find(|(client, old)| sent(c, *client) > *old);
            step_until(c, PATIENCE, |c| sender(c).is_some());
            if let Some(&(client, _)) = sender(c).filter(|_| self.chance.once_in(4)) {
                c.world.stall(client, self.chance.pick(&c.osds).host, reset);
                c.world.run_for(Duration::from_micros(20));
                c.world.pause_at_least(client, self.millis(100..250));
            }
        }
    }

    fn destroy_hung_osd(&mut self, c: &mut Cluster, report: &SharedReport) {
        let osd = self.chance.pick(&c.osds);
        let (order, host) = (removal("osd destroy", osd.id), osd.host);
        c.world.pause_at_least(host, HANG);
        report.borrow_mut().orders.push_back(order.clone());
        c.world.run_for(HANG);
        if report.borrow().done.iter().any(|(done, _)| *done == order) {
            c.world.note(host, LogLevel::Info, "is destroyed, and wakes up");
            c.world.run_for(PATIENCE);
        }
        c.lose_disk_of(host);
        c.replace(report, 1);
    }

    fn purge_hung_osd(&mut self, c: &mut Cluster, report: &SharedReport) {
        let first = self.chance.within(0..c.osds.len() as u64) as usize;
        let [purged, current, outdated] =
            [0, 1, 2].map(|n| c.osds[(first + n) % c.osds.len()].host);
        c.crash(outdated);
        c.world.run_for(HANG);
        // A crash would be noticed before the operator acts.
        c.world.pause_at_least(purged, PATIENCE);
        c.world.pause_at_least(current, PATIENCE);
        report.borrow_mut().orders.push_back(removal("osd purge", c.osds[first].id));
        c.world.run_for(PATIENCE / 2);
        c.crash(current);
        c.away.insert(current, c.world.now() + 2 * HANG);
        c.lose_disk_of(purged);
        // No other fault comes in between, because an order that names the OSD would fail until it exists again.
        while c.away.contains_key(&current) {
            c.replace(report, 1);
            c.restart_some(1);
            c.world.run_for(Duration::from_millis(500));
        }
    }
}

fn stall_repairs(c: &mut Cluster) {
    let host = c.osds[0].host;
    for _ in 0..4 {
        c.world.run_for(PATIENCE);
        let rotted = [c.rot(), c.rot()].concat();
        c.world
            .host(host)
            .stalling_patterns
            .extend(rotted.iter().map(|block| block.slice(..PATTERN_BYTES)));
    }
    c.world.run_for(3 * PATIENCE);
    c.world.host(host).stalling_patterns.clear();
}

/// Commands that mark an OSD down and remove it. The first occupies the log, so that the others mostly share an epoch.
fn removal(prefix: &str, osd: u32) -> Value {
    json!([
        { "prefix": "config-key set", "key": "removed", "val": osd.to_string() },
        { "prefix": "osd down", "ids": [osd.to_string()] },
        { "prefix": prefix, "id": osd, "yes_i_really_mean_it": true },
    ])
}

/// As [`Cluster::run_until`], but stops at the very event that makes `holds` true.
fn step_until(c: &mut Cluster, patience: Duration, holds: impl Fn(&Cluster) -> bool) -> bool {
    let end = c.world.now() + patience;
    while !holds(c) && c.world.now() < end {
        c.world.step();
    }
    holds(c)
}

/// Sends commands faster than the monitors commit them, until a blocklist entry of a second has expired. The cluster has
/// to be healthy.
pub(super) fn stream_commands(c: &mut Cluster) -> Checked {
    let request = |cmd: Value| Request::Command { cmd: cmd.to_string(), input: Default::default() };
    let is_listed = |c: &Cluster| {
        let mut running = c.mons.iter().filter_map(|mon| c.world.node::<Monitor>(mon.host));
        running.any(|mon| !mon.services().osd.map().blocklist.is_empty())
    };
    let client = Probe::start(c)?;
    let mut fence = monitors::fence();
    fence["expire"] = 1.into();
    client.run(c, [request(fence)])?;
    c.mons.iter().for_each(|mon| c.world.host(mon.host).slowness = 500);
    let end = c.world.now() + Duration::from_secs(20);
    while is_listed(c) && c.world.now() < end {
        let value = c.world.now().0.to_string();
        client.submit([request(json!({ "prefix": "config-key set", "key": "now", "val": value }))]);
        c.world.wake(client.host);
        c.world.run_for(Duration::from_millis(15));
    }
    c.world.mend_slow_parts();
    c.world.kill(client.host);
    match is_listed(c) {
        true => Err("a blocklist entry of 1 s outlasts 20 s of commands".into()),
        false => Ok(()),
    }
}
