//! Injects the faults of a world's [`Plan`] into its cluster.

use crate::chance::Chance;
use crate::cluster::{Cluster, Osd, POOL};
use crate::cores::Cores;
use crate::operator::SharedReport;
use crate::plan::{Fault, Plan};
use crate::world::{Direction, ProcessId, Stall};
use serde_json::{Value, json};
use std::time::Duration;
use types::node::LogLevel;

/// PGs of a pool in which they are split and merged.
const PGS: std::ops::RangeInclusive<u32> = 2..=32;

/// The largest errors of a wall clock, in seconds: seconds, minutes, a time zone, a month, and nearly back to 1970.
const CLOCK_ERRORS: [u64; 5] = [5, 300, 12 * 3600, 30 * 86_400, 55 * 365 * 86_400];

impl Plan {
    /// Injects one fault.
    pub(crate) fn misfortune(&self, c: &mut Cluster, report: &SharedReport) {
        if self.only_restarts {
            let victim = some_osd(c);
            return c.crash(victim);
        }
        if self.splits && c.world.chance.once_in(3) {
            change_pg_num(c, self.shards, report);
            if c.world.chance.once_in(2) {
                wait_for_merge(c);
            }
        }
        if self.faults.is_empty() || c.world.chance.once_in(6) {
            return c.world.cut.clear();
        }
        let fault = *c.world.chance.pick(&self.faults);
        let (osd, mon) = (some_osd(c), c.some_mon());
        let daemon = if c.world.chance.once_in(3) { mon } else { osd };
        match fault {
            Fault::OsdCrashes => c.crash(osd),
            Fault::MonCrashes => c.crash(mon),
            Fault::PowerCut => power_cut(c),
            Fault::Burst => burst(c),
            Fault::Absence => {
                let absence = Duration::from_millis(c.world.chance.within(2_000..40_000));
                c.crash(osd);
                c.away.insert(osd, c.world.now() + absence);
            }
            Fault::Pause => {
                let pause = Duration::from_millis(c.world.chance.within(50..15_000));
                c.world.note(daemon, LogLevel::Info, &format!("stands still for {pause:?}"));
                c.world.pause_at_least(daemon, pause);
            }
            Fault::Cut => {
                let other = if c.world.chance.once_in(3) { c.some_mon() } else { some_osd(c) };
                c.world.cut.insert((daemon, other));
                if c.world.chance.once_in(2) {
                    c.world.cut.insert((other, daemon));
                }
            }
            Fault::Island => {
                let client = *c.world.chance.pick(&c.clients);
                cut_off(c, &[osd, client]);
            }
            Fault::Firewall => firewall(c, osd),
            Fault::Partition => {
                let mut group = [c.hosts(), c.clients.clone()].concat();
                group.retain(|_| c.world.chance.once_in(3));
                cut_off(c, &group);
            }
            Fault::LinksBreak => c.world.break_all_links(),
            Fault::LinksHalfOpen => c.world.half_open_links(),
            Fault::SlowDisk => c.world.host(daemon).slowness = *c.world.chance.pick(&[1, 10, 50]),
            Fault::HungDisk => {
                let hang = Duration::from_millis(c.world.chance.within(1_000..20_000));
                c.world.note(daemon, LogLevel::Info, &format!("its disk hangs for {hang:?}"));
                c.world.hang_disk(daemon, hang);
            }
            Fault::SlowLink => c.world.host(osd).link_slowness = *c.world.chance.pick(&[1, 20]),
            Fault::ClockJumps => jump_clocks(c),
            Fault::Change => self.change(c, report),
            Fault::DiskDies => c.lose_disk(),
            Fault::MonStoreDies => c.lose_mon_store(mon),
            Fault::Rot => drop(c.rot()),
            Fault::ClientStalls => {
                let client = *c.world.chance.pick(&c.clients);
                let all = Vec::from_iter(c.osds.iter().map(|osd| osd.host));
                let osds = if c.world.chance.once_in(2) { all } else { vec![osd] };
                stall(c, &[client], &osds);
            }
            Fault::DaemonLinkStalls => {
                let other = if c.world.chance.once_in(3) { c.some_mon() } else { some_osd(c) };
                stall(c, &[daemon], &[other]);
            }
            Fault::PrimaryReturns => move_primaries_and_back(c, report),
            Fault::CoreStalls => stall_core(c, osd),
        }
    }

    /// The operator changes something.
    fn change(&self, c: &mut Cluster, report: &SharedReport) {
        let chance = &mut c.world.chance;
        let osd = chance.within(0..self.osds as u64);
        let needs_two = self.loses_disk() || self.faults.contains(&Fault::Rot);
        let order = match chance.within(0..8) {
            0..2 => json!({ "prefix": "osd out", "ids": [osd.to_string()] }),
            2 => json!({ "prefix": "osd in", "ids": [osd.to_string()] }),
            3 | 6 if self.erasure.is_some() => {
                let k = self.erasure.map_or(0, |coding| coding.k as u64);
                pool_set("min_size", if needs_two { k + 1 } else { chance.within(k..k + 2) })
            }
            3 | 6 if needs_two => pool_set("size", chance.within(3..5)),
            7 => {
                json!({ "prefix": "config-key set", "key": format!("k{}", chance.word()), "val": "v" })
            }
            3 => pool_set("size", chance.within(2..4)),
            6 => pool_set("min_size", chance.within(1..3)),
            4 => json!({ "prefix": "osd down", "ids": [osd.to_string()] }),
            _ => json!({
                "prefix": "config set", "who": "osd", "name": "osd_max_backfills",
                "value": chance.within(1..9).to_string(),
            }),
        };
        let mut report = report.borrow_mut();
        if report.orders.len() < 4 {
            report.orders.push_back(order);
        }
    }

    /// Undoes what the operator has changed.
    pub(crate) fn restore(&self, report: &SharedReport) {
        if !self.faults.contains(&Fault::Change) {
            return;
        }
        let mut report = report.borrow_mut();
        for osd in 0..self.osds {
            report.orders.push_back(json!({ "prefix": "osd in", "ids": [osd.to_string()] }));
        }
        if self.erasure.is_none() {
            report.orders.push_back(pool_set("size", self.size as u64));
        }
    }
}

/// The pool is to have more PGs, up to twice as many, or fewer, down to half.
fn change_pg_num(c: &mut Cluster, shards: u16, report: &SharedReport) {
    let mut report = report.borrow_mut();
    let step = c.world.chance.within(1..report.pg_num as u64 + 1) as u32;
    let pg_num = match c.world.chance.once_in(3) {
        true => report.pg_num + step,
        false => report.pg_num - step.div_ceil(2),
    };
    // The monitor refuses fewer PGs than a store has shards.
    if PGS.contains(&pg_num) && pg_num >= shards.into() && report.orders.len() < 4 {
        (report.pg_num, report.pg_num_changes) = (pg_num, true);
        c.world.note(c.mons[0].host, LogLevel::Info, &format!("the pool is to have {pg_num} PGs"));
        report.orders.push_back(pool_set("pg_num", pg_num as u64));
    }
}

/// Lets the cluster heal until PGs are sealed, and a moment longer. Merges are too short to be hit by chance.
fn wait_for_merge(c: &mut Cluster) {
    c.world.cut.clear();
    c.restart_some(1);
    for _ in 0..4000 {
        let mut monitors = c.mons.iter().filter_map(|mon| c.world.node::<mon::Monitor>(mon.host));
        let is_sealed = |pool: &maps::PgPool| pool.pg_num_pending < pool.pg_num;
        if monitors.any(|mon| mon.services().osd.map().pools.values().any(is_sealed)) {
            c.world.note(c.mons[0].host, LogLevel::Info, "PGs are sealed");
            let most = 1 << c.world.chance.within(3..11);
            let moment = Duration::from_millis(c.world.chance.within(0..most));
            c.world.run_for(moment);
            return;
        }
        c.world.run_for(Duration::from_millis(5));
    }
}

pub(crate) fn pool_set(var: &str, value: u64) -> Value {
    json!({ "prefix": "osd pool set", "pool": POOL, "var": var, "val": value.to_string() })
}

fn some_osd(c: &mut Cluster) -> ProcessId {
    c.osds[c.world.chance.within(0..c.osds.len() as u64) as usize].host
}

/// Only its lease keeps the OSD from serving old data to the clients that hear of no new map.
fn firewall(c: &mut Cluster, osd: ProcessId) {
    let duration = Duration::from_millis(c.world.chance.within(1_000..6_000));
    c.world.raise_firewall(osd, duration);
    for client in c.clients.clone() {
        if c.world.chance.once_in(2) {
            let delay = duration / c.world.chance.within(1..8) as u32;
            c.world.hold(client, osd, delay / 2);
            let others = c.hosts().into_iter().filter(|host| *host != osd);
            others.for_each(|other| c.world.hold(other, client, delay));
        }
    }
}

/// These processes reach each other and no others. Earlier cuts end.
fn cut_off(c: &mut Cluster, group: &[ProcessId]) {
    c.world.cut.clear();
    let all = (0..c.world.hosts.len() as u32).map(ProcessId);
    for inside in group {
        c.world.note(*inside, LogLevel::Info, "is in a group that is cut off");
        for outside in all.clone().filter(|host| !group.contains(host)) {
            c.world.cut.extend([(*inside, outside), (outside, *inside)]);
        }
    }
}

/// Draws the duration of a stall. Some outlast the timeout of a connection, and a few last for minutes.
fn stall_duration(chance: &mut Chance) -> Duration {
    let milliseconds = match chance.within(0..32) {
        0 => 60_000..150_000,
        1..5 => 30_000..45_000,
        5..20 => 2_000..12_000,
        _ => 50..2_000,
    };
    Duration::from_millis(chance.within(milliseconds))
}

/// Stalls the connections between two groups. Sometimes the `near` end sees a reset meanwhile.
fn stall(c: &mut Cluster, near: &[ProcessId], far: &[ProcessId]) {
    let chance = &mut c.world.chance;
    let duration = stall_duration(chance);
    let direction = *chance.pick(&[Direction::Outbound, Direction::Inbound, Direction::Both]);
    let reset_after = chance.once_in(2).then(|| duration / chance.within(2..10) as u32);
    for near in near {
        far.iter()
            .for_each(|far| c.world.stall(*near, *far, Stall { duration, direction, reset_after }));
    }
}

fn move_primaries_and_back(c: &mut Cluster, report: &SharedReport) {
    if report.borrow().orders.len() >= 4 {
        return;
    }
    let &Osd { id, host, .. } = c.world.chance.pick(&c.osds);
    let mut clients = c.clients.clone();
    clients.retain(|_| c.world.chance.once_in(2));
    stall(c, &clients, &[host]);
    for weight in [0.0, 1.0] {
        let gap = Duration::from_millis(c.world.chance.within(0..2_000));
        c.world.run_for(gap);
        let id = format!("osd.{id}");
        let order = json!({ "prefix": "osd primary-affinity", "id": id, "weight": weight });
        report.borrow_mut().orders.push_back(order);
    }
}

fn stall_core(c: &mut Cluster, osd: ProcessId) {
    let duration = stall_duration(&mut c.world.chance);
    let until = c.world.now() + duration;
    let Some(cores) = c.world.node_mut::<Cores>(osd) else { return };
    let core = cores.stall_one(until);
    c.world.stalled_until = c.world.stalled_until.max(until);
    c.world.note(osd, LogLevel::Info, &format!("core {core} stands still for {duration:?}"));
}

/// Sets the wall clocks of about half of all hosts. Healing does not correct them, because nothing may depend on that.
fn jump_clocks(c: &mut Cluster) {
    let mut chance = Chance::new(c.world.chance.word());
    for host in (0..c.world.hosts.len() as u32).map(ProcessId) {
        let most = *chance.pick(&CLOCK_ERRORS) * 1000;
        let error = chance.within(0..2 * most) as i64 - most as i64;
        if chance.once_in(2) {
            let skew_ms = if chance.once_in(3) { 0 } else { error };
            c.world.note(host, LogLevel::Info, &format!("its clock is wrong by {skew_ms:+} ms"));
            c.world.host(host).skew_ms = skew_ms;
        }
    }
}

/// Power fails everywhere.
pub(crate) fn power_cut(c: &mut Cluster) {
    for index in 0..c.osds.len() {
        c.crash(c.osds[index].host);
    }
    for index in 0..c.mons.len() {
        c.crash(c.mons[index].host);
    }
}

/// OSDs crash and start in quick succession, so that some crash while they peer.
fn burst(c: &mut Cluster) {
    for _ in 0..c.world.chance.within(2..8) {
        let victim = some_osd(c);
        c.crash(victim);
        if c.world.chance.once_in(3) {
            let other = some_osd(c);
            c.crash(other);
        }
        let gap = Duration::from_millis(c.world.chance.within(0..300));
        c.world.run_for(gap);
        c.restart_some(1);
        // Long enough to boot, and for some to have begun to agree.
        let gap = Duration::from_millis(c.world.chance.within(0..1_500));
        c.world.run_for(gap);
    }
}
