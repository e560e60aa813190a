//! Snapshots of pools, from a client's request until every PG has trimmed them.

use crate::world::World;
use maps::snaps::SnapSet;
use messenger::auth::Mode;
use messenger::messages::internal::{OsdBoot, OsdStats, PgStat, Space, pg_state};
use messenger::messages::pool::pool_op as code;
use messenger::messages::revocations::PurgedSnaps;
use messenger::messages::{ObjectStatSum, TypedMessage};
use messenger::mon_client::{MonEvent, MonRequestId};
use std::time::Duration;
use types::enc::Decode;
use types::{EntityAddr, EntityAddrVec, Epoch, Fsid, OsdId, PgId, PoolId};

const POOL: PoolId = PoolId(1);
const CREATE: &str = r#"{"prefix":"osd pool create","pool":"p","pg_num":2}"#;

/// Result, and the id of a new snapshot.
fn answer(w: &World, wanted: MonRequestId) -> Option<(i32, Option<u64>)> {
    w.heard.iter().find_map(|(_, event)| match event {
        MonEvent::PoolOp { id, reply } if *id == wanted => {
            let snap = reply.response.as_ref().map(|data| u64::from_slice(data).expect("an id"));
            Some((reply.result, snap))
        }
        _ => None,
    })
}

pub fn boot(w: &mut World, osd: usize) {
    let addr = |port| EntityAddrVec::one(EntityAddr::msgr2(([127, 0, 0, 1], port).into(), 1));
    let boot = OsdBoot {
        osd: OsdId(0),
        uuid: Fsid([1; 16]),
        public_addrs: addr(6800),
        cluster_addrs: addr(6801),
        core_addrs: Vec::new(),
        epoch: w.epoch(),
        features: messenger::messages::internal::BOOT_FEATURES,
        store_shards: 1,
        space: Space { total: 1 << 40, used: 0, available: 1 << 40 },
        hostname: "h".into(),
        version: mon::VERSION.into(),
        device_class: String::new(),
        crush_location: String::new(),
        crush_stays: false,
        crush_weight: -1.0,
        device_node: String::new(),
    };
    w.send(osd, boot.into_message(0));
    w.run();
}

/// The OSD says what two PGs have trimmed, and who leads them.
pub fn report(w: &mut World, osd: usize, from: (u64, u32), trimmed: [&[(u64, u64)]; 2]) {
    report_state(w, osd, pg_state::ACTIVE | pg_state::CLEAN, from, trimmed);
}

/// As [`report`], with any state.
pub fn report_state(
    w: &mut World,
    osd: usize,
    state: u64,
    (sequence, leader): (u64, u32),
    trimmed: [&[(u64, u64)]; 2],
) {
    let stat = |(seed, trimmed): (usize, &[(u64, u64)])| PgStat {
        pgid: PgId { pool: POOL, seed: seed as u32 },
        state,
        state_since_sec: 0,
        version: Default::default(),
        reported_epoch: w.epoch(),
        reported_sequence: sequence,
        last_clean_epoch: Epoch(1),
        interval_first: Epoch(1),
        log_entries: 0,
        up: vec![OsdId(0)],
        acting: vec![OsdId(0)],
        up_primary: Some(OsdId(0)),
        acting_primary: Some(OsdId(leader)),
        sum: ObjectStatSum::default(),
        stored_bytes: 0,
        blocked_by: Vec::new(),
        uncounted: false,
        namespaces: Default::default(),
        scrubbed: Default::default(),
        purged: SnapSet::from_iter(trimmed.iter().copied()),
    };
    let stats = OsdStats {
        osd: OsdId(0),
        epoch: w.epoch(),
        up_from: Epoch(2),
        sequence,
        space: Space { total: 1 << 40, used: 0, available: 1 << 40 },
        commit_latency_us: 0,
        apply_latency_us: 0,
        images: None,
        pgs: trimmed.into_iter().enumerate().map(stat).collect(),
        slow: Default::default(),
        fallbacks: Default::default(),
        lost_metadata: 0,
        uncopied_bytes: 0,
        compressed: Default::default(),
        done: Default::default(),
    };
    w.send(osd, stats.into_message(0));
    w.run();
}

fn queue(w: &World) -> Vec<(u64, u64)> {
    let queues = &w.monitor().services().osd.map().removed_snaps_queue;
    queues.get(&POOL).into_iter().flat_map(SnapSet::ranges).collect()
}

#[test]
fn snapshots_of_one_map_have_ids_of_their_own() {
    let mut w = World::new(1);
    let peer = w.add_client();
    assert_eq!(w.command(peer, CREATE).0, 0);
    let epoch = w.epoch();
    w.slow_disk = true;
    let make = |w: &mut World| w.pool_op(peer, POOL, code::CREATE_UNMANAGED_SNAP, Ok(0));
    let asked: Vec<_> = (0..5).map(|_| make(&mut w)).collect();
    w.run();
    assert!(
        asked.iter().all(|id| answer(&w, *id).is_none()),
        "nothing is said before it is written"
    );
    w.write_all();
    let ids: Vec<_> = asked.iter().map(|id| answer(&w, *id).expect("an answer")).collect();
    assert_eq!(ids, (2..7).map(|id| (0, Some(id))).collect::<Vec<_>>());
    assert_eq!(w.epoch(), epoch.next());
    w.slow_disk = false;
    for (pool, op, snap, result) in [
        (POOL, code::CREATE_SNAP, Err("a"), -22),
        (POOL, code::DELETE_SNAP, Err("a"), -22),
        (POOL, code::DELETE_UNMANAGED_SNAP, Ok(7), -2),
        (PoolId(9), code::CREATE_SNAP, Err("a"), -2),
        (PoolId(9), code::CREATE_UNMANAGED_SNAP, Ok(0), -2),
        (POOL, 0x99, Ok(0), -95),
    ] {
        let id = w.pool_op(peer, pool, op, snap);
        w.run();
        assert_eq!(answer(&w, id), Some((result, None)), "{op:#x}");
    }
}

#[test]
fn who_may_write_to_a_pool_may_have_snapshots_there() {
    for (osd, managed, named) in [
        ("allow rwx pool=p", [0, -1, -1], -1),
        ("allow r", [-1; 3], -1),
        ("profile rbd", [0, 0, -2], -1),
    ] {
        let mut w = World::new(1);
        let admin = w.add_client();
        assert_eq!(w.command(admin, CREATE).0, 0);
        assert_eq!(w.command(admin, &CREATE.replace(r#""p""#, r#""q""#)).0, 0);
        let caps = format!(
            r#"{{"prefix":"auth caps","entity":"client.admin","caps":["mon","allow r","osd","{osd}"]}}"#
        );
        assert_eq!(w.command(admin, &caps).0, 0);
        let peer = w.add_client();
        let mut ask = |pool, op| {
            let id = w.pool_op(peer, PoolId(pool), op, Err("s"));
            w.run();
            answer(&w, id).expect("an answer").0
        };
        assert_eq!([1, 2, 9].map(|pool| ask(pool, code::CREATE_UNMANAGED_SNAP)), managed, "{osd}");
        assert_eq!(ask(2, code::CREATE_SNAP), named, "{osd}");
    }
}

#[test]
fn removed_snapshots_are_purged_when_every_pg_has_trimmed_them() {
    let mut w = World::new(1);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    assert_eq!(w.command(peer, CREATE).0, 0);
    for snap in ["a", "b", "c"] {
        for op in ["mksnap", "rmsnap"] {
            let command = format!(r#"{{"prefix":"osd pool {op}","pool":"p","snap":"{snap}"}}"#);
            assert_eq!(w.command(peer, &command).0, 0);
        }
    }
    assert_eq!(queue(&w), [(1, 1), (3, 1), (5, 1)]);
    let wait = Duration::from_secs(6);
    report(&mut w, osd, (1, 0), [&[(1, 1), (3, 1)], &[]]);
    w.after(wait);
    assert_eq!(queue(&w), [(1, 1), (3, 1), (5, 1)]);
    // What one says who does not lead the PGs does not count.
    report(&mut w, osd, (1, 7), [&[(1, 5)], &[(1, 5)]]);
    w.after(wait);
    assert_eq!(queue(&w), [(1, 1), (3, 1), (5, 1)]);
    // More than was removed is no harm.
    report(&mut w, osd, (2, 0), [&[(1, 1), (3, 1)], &[(3, 9)]]);
    w.after(wait);
    assert_eq!(queue(&w), [(1, 1), (5, 1)]);
    // A monitor that starts has heard of nothing.
    w.crash_monitor();
    w.start_monitor();
    w.after(wait);
    assert_eq!(queue(&w), [(1, 1), (5, 1)]);
    report(&mut w, osd, (3, 0), [&[(1, 1), (5, 1)], &[(1, 5)]]);
    w.after(wait);
    assert_eq!(queue(&w), []);
}

#[test]
fn an_osd_learns_of_the_snapshots_that_were_purged_before_it_came() {
    let mut w = World::new(2);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    assert_eq!(w.command(peer, CREATE).0, 0);
    let made = w.pool_op(peer, POOL, code::CREATE_UNMANAGED_SNAP, Ok(0));
    w.run();
    let (_, snap) = answer(&w, made).unwrap();
    let snap = snap.unwrap();
    w.pool_op(peer, POOL, code::DELETE_UNMANAGED_SNAP, Ok(snap));
    w.run();
    report(&mut w, osd, (1, 0), [&[(snap, 2)], &[(snap, 2)]]);
    w.after(Duration::from_secs(6));
    assert_eq!(queue(&w), []);

    let late = w.add_as("osd.1", vec![Mode::Secure]);
    w.subscribe(late, "config", Default::default());
    let told = w.heard.iter().find_map(|(peer, event)| match event {
        MonEvent::Other(message) if *peer == late && message.kind == PurgedSnaps::KIND => {
            PurgedSnaps::from_message(message).ok()
        }
        _ => None,
    });
    assert!(told.is_some_and(|purged| purged.snaps.contains(snap)));
}
