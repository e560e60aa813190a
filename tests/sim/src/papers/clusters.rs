//! Measures throughput, recovery and the traffic of maps in a simulated cluster of real daemons.

use crate::large::site::{self, Checked, REPLICAS, Site};
use crate::plan::{Plan, Racks};
use crate::probe::Probe;
use crate::world::{Cpu, Flash, ProcessId, Wiretap};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use serde_json::json;
use std::ops::Range;
use std::time::Duration;
use types::node::LogLevel;
use types::{ObjectLocator, PoolId};

/// A device reads or writes 16 KiB in this time. It is slow, so that few requests saturate it.
const DEVICE_SERVICE: Duration = Duration::from_millis(4);
/// Each client keeps 64 writes in flight.
const OSDS_PER_CLIENT: u32 = 5;
const OBJECTS_PER_PG: usize = 6;
const OBJECT: &[u8] = &[7; 4096];
const POOL: PoolId = PoolId(1);
/// Long enough for OSDs to ask their peers for maps, and too short for them to leave their monitor.
const STALL: Duration = Duration::from_secs(2);
/// `pg_num` is the next power of two above this many replicas for each OSD, so that all PGs have the same size.
const REPLICAS_PER_OSD_MIN: u32 = 75;

#[derive(Debug, Clone, Copy)]
pub struct Measured {
    /// Acknowledged writes per second, before and after the balancer has run.
    pub crush_iops: f64,
    pub balanced_iops: f64,
    /// From `osd out` until all PGs are clean.
    pub disk_recovery: Duration,
    pub host_recovery: Duration,
    /// The maps from the first boot to the last recovery.
    pub maps: Traffic,
    /// The maps of a failure that occurs while a monitor stalls.
    pub maps_in_stall: Traffic,
}

/// The epochs that were sent to OSDs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Traffic {
    pub sent: usize,
    /// Those that had been sent to the same OSD before.
    pub duplicates: usize,
    /// Those that another OSD has sent.
    pub relayed: usize,
}

impl Traffic {
    pub fn percent(self, part: usize) -> f64 {
        100.0 * part as f64 / self.sent as f64
    }
}

pub fn measure(racks: Racks, log: LogLevel) -> Checked<Measured> {
    let osds = Racks::COUNT * racks.osds_per_rack;
    let pg_num = (osds * REPLICAS_PER_OSD_MIN / REPLICAS).next_power_of_two();
    let mut plan = Plan { has_cephx: false, ..site::plan(osds, racks, pg_num) };
    // The balancer makes its usual moves, but all in a few steps.
    plan.options.extend([
        ("mgr/balancer/active", "false"),
        ("mgr/balancer/sleep_interval", "1"),
        ("mgr/balancer/upmap_max_optimizations", "100000"),
    ]);
    let mut site = Site::new(0, log, &plan);
    site.cluster.world.wiretap = Some(Wiretap::default());
    site.wait_until_clean()?;
    for osd in &site.cluster.osds {
        let host = site.cluster.world.host(osd.host);
        (host.flash, host.cpu) = (Some(Flash::new(1, DEVICE_SERVICE)), Some(Cpu::of_osd()));
    }

    let crush_iops = write(&mut site, "first")?;
    site.order(json!({ "prefix": "balancer on" }))?;
    site.wait("balanced", |_, s| s.balancer.last.as_ref().is_some_and(|last| last.is_needless))?;
    site.order(json!({ "prefix": "balancer off" }))?;
    site.wait_until_clean()?;
    let balanced_iops = write(&mut site, "second")?;

    let disk_recovery = recover(&mut site, osds - 1..osds)?;
    let host_recovery = recover(&mut site, racks.host(0))?;
    let maps = traffic(&site, Traffic::default());

    let (leader, _) = site.leader().expect("each wait ends with a leader");
    let follower = site.cluster.mons[(leader + 1) % plan.mons].host;
    site.cluster.world.pause(follower, STALL);
    let victim = racks.rack(1).start;
    site.crash(victim..victim + 1);
    site.cluster.world.run_for(STALL + Duration::from_secs(1));
    let maps_in_stall = traffic(&site, maps);
    Ok(Measured { crush_iops, balanced_iops, disk_recovery, host_recovery, maps, maps_in_stall })
}

/// Returns what has been sent since `before` was.
fn traffic(site: &Site, before: Traffic) -> Traffic {
    let tap = site.cluster.world.wiretap.as_ref().expect("the world began with one");
    let epochs = || site.cluster.osds.iter().flat_map(|osd| tap.senders(osd.host));
    let is_osd = |sender: &&ProcessId| site.cluster.mons.iter().all(|mon| mon.host != **sender);
    let sent = epochs().flatten().count();
    Traffic {
        sent: sent - before.sent,
        duplicates: sent - epochs().count() - before.duplicates,
        relayed: epochs().flatten().filter(is_osd).count() - before.relayed,
    }
}

/// Has new clients write the same number of objects to each PG, and returns the writes per second until the last reply.
///
/// The time thus includes the backlog of the busiest OSD. A rate over a short run of random writes would leave it out.
fn write(site: &mut Site, prefix: &str) -> Checked<f64> {
    let (_, leader) = site.leader().expect("each wait ends with a leader");
    let names = even_names(leader.osd.map(), prefix, OBJECTS_PER_PG);
    let first = site.cluster.world.hosts.len() as u32;
    let count = (site.cluster.osds.len() as u32).div_ceil(OSDS_PER_CLIENT);
    let clients: Vec<Probe> = (0..count).map(|_| Probe::connect(&mut site.cluster, POOL)).collect();
    site.wait("connected", |_, _| clients.iter().all(|client| client.left() == 0))?;
    for (name, client) in names.iter().zip(clients.iter().cycle()) {
        client.submit([Request::Op(OpSpec::new(
            POOL,
            "",
            name,
            vec![Op::write_full(Bytes::from(OBJECT))],
        ))]);
    }
    (first..first + count).for_each(|host| site.cluster.world.wake(ProcessId(host)));
    let began = site.cluster.world.now();
    site.wait("written", |_, _| clients.iter().all(|client| client.left() == 0))?;
    let took = site.cluster.world.now().since(began);
    let mut written = 0;
    for client in clients {
        let replies = client.wait(&mut site.cluster).map_err(|error| vec![error])?;
        let is_written =
            |reply: &&Completion| matches!(reply, Completion::Op(op) if op.result == 0);
        written += replies.iter().filter(is_written).count();
    }
    match names.len() - written {
        0 => Ok(written as f64 / took.as_secs_f64()),
        failed => Err(vec![format!("{failed} writes have failed")]),
    }
}

/// Returns `per_pg` names for each PG, in rounds that visit every PG once.
pub(super) fn even_names(map: &maps::OsdMap, prefix: &str, per_pg: usize) -> Vec<String> {
    let (locator, pg_num) = (ObjectLocator::new(POOL, ""), map.pools[&POOL].pg_num as usize);
    let mut rounds = vec![0; pg_num];
    let numbered = (0..).filter_map(|number: u64| {
        let name = format!("{prefix}{number}");
        let seed = map.object_to_pg(&locator, &name).expect("the pool exists").seed;
        let round = &mut rounds[seed as usize];
        *round += 1;
        (*round <= per_pg).then_some((*round, name))
    });
    let mut names: Vec<_> = numbered.take(per_pg * pg_num).collect();
    names.sort_by_key(|(round, _)| *round);
    names.into_iter().map(|(_, name)| name).collect()
}

/// Loses these OSDs permanently, and returns how long the others take to restore their replicas.
fn recover(site: &mut Site, osds: Range<u32>) -> Checked<Duration> {
    site.crash(osds.clone());
    site.wait_until_active_without(osds.clone())?;
    site.mark("osd out", osds)?;
    let began = site.cluster.world.now();
    site.wait_until_clean()?;
    Ok(site.cluster.world.now().since(began))
}
