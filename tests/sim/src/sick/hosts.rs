//! A host goes silent with its monitor and its OSDs, and returns.

use super::{SECOND, STEP, Service, Ward};
use crate::chance::Chance;
use crate::check::monitors::leaders;
use crate::cluster::Outcome;
use crate::plan::{Plan, Racks};
use crate::shares::streams::Pattern::Appends;
use crate::shares::streams::Stream;
use crate::shares::{self, Checked};
use crate::world::ProcessId;
use std::ops::Range;
use std::time::Duration;
use types::Instant;
use types::node::LogLevel;
use types::timeouts::{BEACON_PATIENCE, GRACE};

/// The longest time for which a write may wait.
const PAUSE_MAX: Duration = GRACE.saturating_add(SECOND);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Power,
    Link,
}

struct Host {
    monitor: usize,
    osds: Range<u32>,
}

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut chance = Chance::new(seed ^ 0x0068_6f73_7473);
    let (hosts, per_host) = [(3, 1), (5, 1), (3, 2)][seed as usize % 3];
    let plan = Plan {
        osds: hosts * per_host,
        racks: (per_host > 1).then_some(Racks { osds_per_host: per_host, osds_per_rack: per_host }),
        size: 3,
        pg_num: 16,
        mons: hosts as usize,
        has_cephs_clients: true,
        ..shares::plan(seed)
    };

    shares::run_story(seed, log, &plan, |shares| {
        // With one write in flight, a client may send nothing to the OSDs that are left.
        let stream = |number| Stream {
            rest: SECOND / 5,
            ..Stream::new("", format!("image{number}"), Appends, 1)
        };
        let mut ward = Ward::new(shares, (0..6).map(stream).collect())?;
        // Each client has then used each OSD.
        ward.pass(5 * SECOND);

        (0..2).try_for_each(|_| {
            // Most sessions are with the leader, which answers first.
            let leader = leaders(&ward.shares.cluster).next().map(|(process, _)| process);
            let leader = ward.shares.cluster.mons.iter().position(|it| Some(it.host) == leader);
            let any = chance.within(0..hosts.into()) as usize;
            let number = leader.filter(|_| !chance.once_in(3)).unwrap_or(any) as u32;
            let osds = number * per_host..(number + 1) * per_host;
            let loss = *chance.pick(&[Loss::Power, Loss::Link]);
            ward.pass(STEP * chance.within(1..10) as u32);
            ward.shares.subject = format!("host {number} of {hosts} loses its {loss:?}: ");
            lose_host(&mut ward, &Host { monitor: number as usize, osds }, loss)
        })
    })
}

fn lose_host(ward: &mut Ward<'_>, host: &Host, loss: Loss) -> Checked {
    let cluster = &mut ward.shares.cluster;
    let osds = host.osds.clone().map(|osd| cluster.osds[osd as usize].host);
    let daemons = Vec::from_iter(osds.chain([cluster.mons[host.monitor].host]));
    let all = (0..cluster.world.hosts.len() as u32).map(ProcessId);
    for outside in all.filter(|process| !daemons.contains(process)) {
        let both_ways = |inside: &ProcessId| [(*inside, outside), (outside, *inside)];
        cluster.world.cut.extend(daemons.iter().flat_map(both_ways));
    }
    if loss == Loss::Power {
        daemons.iter().for_each(|daemon| cluster.crash(*daemon));
    }

    let began = ward.now();
    demand_short_pauses(ward, "while it is silent", BEACON_PATIENCE + 5 * SECOND)?;

    ward.shares.cluster.world.cut.clear();
    ward.shares.cluster.restart_some(1);
    demand_short_pauses(ward, "when it returns", 25 * SECOND)?;
    ward.wait_until_well()?;
    ward.demand("only its OSDs go down", !has_downed_others(ward, host, began))
}

fn demand_short_pauses(ward: &mut Ward<'_>, when: &str, span: Duration) -> Checked {
    let longest = ward.pass(span).longest;
    let what = format!("the longest write {when}, in seconds");
    ward.shares.expect(&what, longest.as_secs_f64(), 0.0..=PAUSE_MAX.as_secs_f64());

    // A write that never ends has no latency.
    let streams = ward.shares.streams.borrow();
    let have_resumed = streams.iter().all(|it| ward.now() < it.next_at + PAUSE_MAX);
    ward.demand(&format!("all clients write {when}"), have_resumed)
}

fn has_downed_others(ward: &Ward<'_>, host: &Host, since: Instant) -> bool {
    let mut downs = ward.changes.iter().filter(|(at, _, to)| *at >= since && *to == Service::Down);
    downs.any(|(_, osd, _)| !host.osds.contains(&osd.0))
}
