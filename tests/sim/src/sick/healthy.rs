//! Worlds in which one OSD is much later than its peers for a reason that is no fault. Nothing may be set aside, or even suspected
//! in a health check.

use super::{SECOND, Service, Ward};
use crate::chance::Chance;
use crate::cluster::{Outcome, POOL};
use crate::plan::Plan;
use crate::shares::streams::Pattern::{Reads, Spread, Stats, Writes};
use crate::shares::streams::Stream;
use crate::shares::{self, Checked};
use crate::world::{Cpu, Flash};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{OpSpec, Request};
use serde_json::json;
use std::time::Duration;
use types::OsdId;
use types::node::LogLevel;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    Overload,
    /// Deep queues on the device of one OSD.
    HotReads,
    /// The same on its CPU.
    HotStats,
    HotWrites,
    Recovery,
    Scrubs,
    /// One OSD removes the copies that have moved away.
    Removal,
    /// One store is so full that its cleaner runs.
    FullStore,
    /// One drive takes three times as long, and all are overloaded.
    SlowerDrive,
    /// One OSD gets the replies to its heartbeats late.
    SlowObserver,
    SlowClient,
}

const LOADS: [Load; 11] = [
    Load::Overload,
    Load::HotReads,
    Load::HotStats,
    Load::HotWrites,
    Load::Recovery,
    Load::Scrubs,
    Load::Removal,
    Load::FullStore,
    Load::SlowerDrive,
    Load::SlowObserver,
    Load::SlowClient,
];

/// The seeds below this have each kind of load once.
pub const COUNT: u64 = LOADS.len() as u64;
/// Devices and CPUs are slow, so that few requests saturate them.
const DEVICE_TIME: Duration = Duration::from_millis(4);
const CPU_SLOWNESS: u32 = 200;
const DEEP: usize = 64;
const WATCHED_FOR: Duration = Duration::from_secs(8);

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let load = LOADS[(seed % COUNT) as usize];
    let mut chance = Chance::new(seed ^ 0x7765_6c6c);
    let is_full = load == Load::FullStore;
    let osds =
        if is_full { 3 } else { chance.within(3 + u64::from(load == Load::Removal)..7) as u32 };
    let plan = Plan {
        osds,
        size: 3,
        mons: 1,
        pg_num: 16,
        cores_max: if is_full { 1 } else { 2 },
        shards: if is_full { 1 } else { 2 },
        disk_bytes: if is_full { 36 << 20 } else { 256 << 20 },
        scrubs: load == Load::Scrubs,
        ..shares::plan(seed)
    };
    let odd = OsdId(chance.within(0..osds.into()) as u32);
    let units = *chance.pick(&[1, 2, 4]);
    shares::run_story(seed, log, &plan, |shares| {
        shares.subject = format!("{load:?}, osd.{odd} of {osds}, {units} units: ");
        let data = Bytes::from(vec![1; 256 << 10]);
        let objects =
            if matches!(load, Load::Recovery | Load::Scrubs | Load::Removal | Load::FullStore) {
                48
            } else {
                0
            };
        let pool = shares.probe.pool;
        let fill = |n: u32| {
            Request::Op(OpSpec::new(
                pool,
                "",
                &format!("{POOL}{n}"),
                vec![Op::write_full(data.clone())],
            ))
        };
        shares.probe.run(&mut shares.cluster, (0..objects).map(fill))?;
        for osd in &shares.cluster.osds {
            let factor = if load == Load::SlowerDrive && osd.id == odd.0 { 3 } else { 1 };
            let host = shares.cluster.world.host(osd.host);
            host.flash = Some(Flash::new(units, DEVICE_TIME * factor));
            host.cpu = Some(Cpu::of_osd().slower(CPU_SLOWNESS));
        }
        let hot = |pattern| Stream { objects: 1, ..Stream::new("", "hot", pattern, 0) };
        let heavy = match load {
            Load::Overload | Load::SlowerDrive => {
                Stream::new("", "deep", *chance.pick(&[Writes(1), Writes(8), Reads]), 0)
            }
            Load::HotReads => hot(Reads),
            Load::HotStats => hot(Stats),
            Load::HotWrites => hot(Writes(1)),
            Load::FullStore => Stream::new("", "deep", Writes(16), 0),
            _ => Stream::new("", "other", Spread, 0).slow(),
        };
        let mut ward = Ward::new(shares, vec![Stream::new("", "light", Spread, 1).slow(), heavy])?;
        ward.shares.streams.borrow_mut()[1].depth = DEEP;
        begin(&mut ward, load, odd)?;
        watch(&mut ward, load, odd)
    })
}

fn begin(ward: &mut Ward<'_>, load: Load, odd: OsdId) -> Checked {
    let mark = |prefix: &str| json!({ "prefix": prefix, "ids": [odd.to_string()] });
    if matches!(
        load,
        Load::Recovery | Load::Scrubs | Load::Removal | Load::SlowObserver | Load::SlowClient
    ) {
        ward.shares.streams.borrow_mut()[1].depth = 2;
    }
    match load {
        Load::Recovery => {
            let cluster = &mut ward.shares.cluster;
            cluster.crash(cluster.osds[odd.0 as usize].host);
            let (pool, data) = (ward.shares.probe.pool, Bytes::from(vec![2; 256 << 10]));
            let write = |n: u32| {
                Request::Op(OpSpec::new(
                    pool,
                    "",
                    &format!("{POOL}{n}"),
                    vec![Op::write_full(data.clone())],
                ))
            };
            ward.shares.probe.run(&mut ward.shares.cluster, (0..48).map(write))?;
            ward.shares.cluster.restart_some(1);
        }
        Load::Removal => _ = ward.shares.order(mark("osd out"))?,
        // What it receives on the connections that it has dialled is late, and what others ask of it is not.
        Load::SlowObserver => ward.host(odd).reply_delay = 20 * DEVICE_TIME,
        Load::SlowClient => {
            let client =
                ward.shares.cluster.world.hosts.last_mut().expect("clients are added last");
            client.link_slowness = 200;
        }
        _ => {}
    }
    Ok(())
}

fn watch(ward: &mut Ward<'_>, load: Load, odd: OsdId) -> Checked {
    let end = ward.now() + WATCHED_FOR;
    while ward.now() < end {
        ward.pass(SECOND / 2);
        ward.demand("health names no OSD", ward.health().is_empty())?;
    }
    let is_restart = |(_, osd, service): &(_, OsdId, Service)| {
        load == Load::Recovery && *osd == odd && *service != Service::NoPrimary
    };
    ward.demand("every OSD serves on", ward.changes.iter().all(is_restart))
}
