//! Clients cannot use the space that peering, maps and deletion need, whatever they fill a store with.

use crate::age::Bench;
use crate::common::name;
use crate::world::World;
use bytes::Bytes;
use seastore::*;
use std::rc::Rc;
use types::{HObject, PoolId};

/// Entries of the PG log that are kept.
const LOG_ENTRIES: u64 = 100;

fn meta_object() -> ObjectName {
    Rc::new(HObject::lower_bound(PoolId(1), 0))
}

/// Adds what an OSD adds to every write: a new log entry, and the removal of an old one.
fn logged(mut ops: Vec<TxnOp>, version: u64) -> Vec<TxnOp> {
    let key = |version: u64| Bytes::from(format!("log {version:012}"));
    let pairs = vec![(key(version + LOG_ENTRIES), vec![7; 200].into())];
    ops.push(TxnOp::OmapSet { o: meta_object(), pairs });
    ops.push(TxnOp::OmapRemove { o: meta_object(), keys: vec![key(version)] });
    ops
}

fn xattr(object: u64, value: Bytes) -> TxnOp {
    TxnOp::SetXattr { o: name(object), name: "_".into(), value }
}

/// Writes object 0, 1, 2 and so on with `write` until the store refuses, paying no attention to the
/// available space. Then does what the OSD must still be able to do.
fn fill_and_recover(write: impl Fn(u64, &Bytes) -> Vec<TxnOp>) {
    let mut b = Bench::new(32 << 20, 64 << 20);
    let source = b.source.clone();
    let empty = b.store.usage();
    let mut count = 0;
    // A refusal may be temporary while a checkpoint runs, so the limit is met several times.
    for _ in 0..3 {
        let refused = loop {
            match b.submit_all(logged(write(count, &source), count), false) {
                Ok(()) => count += 1,
                Err(refused) => break refused,
            }
            assert!(count < 200_000, "never full: {}", b.store.space_line());
            if count % 16 == 0 {
                b.turn();
            }
        };
        assert_eq!(refused, SubmitError::Full, "{}", b.store.space_line());
        // The largest value has 512 KiB, and two copies that count at 4/3.
        assert!(b.store.usage().available < 3 << 19, "{:?}", b.store.usage());
        b.run();
    }
    assert!(b.store.usage().used > empty.capacity / 4, "{:?}", b.store.usage());
    let osd = Rc::new(HObject { pool: PoolId(-1), name: "osd".into(), ..HObject::min() });
    for round in 0..40 {
        for (o, bytes) in [(meta_object(), 500), (osd.clone(), 100 << 10)] {
            let pairs = vec![("info".into(), source.slice(round..round + bytes))];
            b.submit_all(vec![TxnOp::OmapSet { o, pairs }], false).unwrap();
            b.turn();
        }
    }
    for object in 0..count {
        let remove = vec![TxnOp::Remove { o: name(object) }];
        b.submit_all(logged(remove, count + object), false).unwrap();
        if object % 16 == 0 {
            b.turn();
        }
    }
    b.run();
    // No further write is needed for the space to be reported as available.
    let end = b.store.usage();
    assert!(end.available > empty.available * 9 / 10, "{end:?}, at first {empty:?}");
    for object in 0..end.available * 9 / 10 / (1 << 20) {
        b.submit(TxnOp::Write { o: name(object), offset: 0, data: source.clone() }).unwrap();
    }
    b.run();
    assert_eq!(b.refused, 0);
    b.assert_consistent();
}

#[test]
fn omap_leaves_the_reserves() {
    fill_and_recover(|n, source| {
        let pair = |i| (Bytes::from(format!("k{n}-{i}")), source.slice(..1000));
        vec![TxnOp::OmapSet { o: name(n % 64), pairs: (0..100).map(pair).collect() }]
    });
}

#[test]
fn values_of_half_a_segment_leave_the_reserves() {
    fill_and_recover(|n, source| {
        let pairs = vec![("key".into(), source.slice(..VALUE_BYTES_MAX))];
        vec![TxnOp::OmapSet { o: name(n), pairs }]
    });
}

#[test]
fn xattrs_leave_the_reserves() {
    fill_and_recover(|n, source| vec![xattr(n, source.slice(..60_000))]);
}

/// A `write_full` of no bytes truncates, and so looks like a transaction that frees space.
#[test]
fn empty_objects_leave_the_reserves() {
    fill_and_recover(|n, source| {
        vec![TxnOp::Truncate { o: name(n), size: 0 }, xattr(n, source.slice(..1500))]
    });
}

#[test]
fn clones_leave_the_reserves() {
    fill_and_recover(|n, source| match n {
        0 => {
            let pair = |i| (Bytes::from(format!("k{i}")), source.slice(..1000));
            vec![TxnOp::OmapSet { o: name(0), pairs: (0..30).map(pair).collect() }]
        }
        _ => vec![TxnOp::Clone { o: name(0), to: name(n) }],
    });
}

/// An OSD stops its clients by this number, so it must not lag behind until the next checkpoint.
#[test]
fn available_space_falls_with_every_omap_write() {
    let mut b = Bench::new(256 << 20, 64 << 20);
    let value = b.source.slice(..1000);
    let empty = b.store.usage().available;
    for n in 1..=200 {
        let pair = |i| (Bytes::from(format!("k{n:03}-{i:03}")), value.clone());
        b.submit(TxnOp::OmapSet { o: name(0), pairs: (0..100).map(pair).collect() }).unwrap();
        b.turn();
        let taken = empty - b.store.usage().available;
        assert!(taken >= n * 100_000, "{taken} bytes after {n} writes");
    }
    assert!(b.store.counters().checkpoints > 1);
}

#[test]
fn allocated_bytes_leave_out_holes() {
    let mut world = World::new(32 << 20, 1 << 20);
    let o = name(1);
    let ops = vec![
        TxnOp::Write { o: o.clone(), offset: 64 << 20, data: vec![1; 64 << 10].into() },
        TxnOp::Write { o: o.clone(), offset: 4095, data: vec![1; 2].into() },
        TxnOp::Zero { o: o.clone(), offset: (64 << 20) + 4096, len: 4096 },
        TxnOp::OmapSet { o: o.clone(), pairs: vec![("key".into(), "value".into())] },
        TxnOp::OmapSetHeader { o: o.clone(), header: "hd".into() },
    ];
    world.submit(ops, 1).unwrap();
    world.run();
    let mut allocated = |offset, len| world.look(|s| s.allocated_bytes(&o, offset, len)).unwrap();
    assert_eq!(allocated(0, u64::MAX), 17 * 4096);
    assert_eq!(allocated(4096, 1 << 20), 4096);
    assert_eq!(allocated(u64::MAX, 1), 0);
    assert_eq!(world.look(|s| s.omap_bytes(&o)), Ok(10));
    assert_eq!(world.look(|s| s.allocated_bytes(&name(2), 0, u64::MAX)), Ok(0));
}

/// A caller tries again at every `Room`. If `Room` came while nothing had changed, an OSD would never
/// get back to its device.
#[test]
fn a_write_that_waits_for_background_removal_is_woken_once() {
    let mut world = World::new(32 << 20, 0);
    let data = Bytes::from(vec![1; 1 << 20]);
    let write =
        |n: u64| vec![TxnOp::Write { o: name(n / 100), offset: n << 20, data: data.clone() }];
    let mut count = 0;
    while world.submit(write(count), 0).is_ok() {
        count += 1;
    }
    world.run();
    world.submit(vec![TxnOp::Remove { o: name(0) }], 0).unwrap();
    assert_eq!(world.store.submit(write(100).into(), 0), Err(SubmitError::Busy));
    world.events.clear();
    let full = world.store.usage().available;
    world.turn();
    let is_woken = |world: &World| world.events.contains(&StoreEvent::Room);
    assert!(!is_woken(&world) || world.store.usage().available > full + (1 << 20));
    world.run();
    assert!(is_woken(&world));
    world.submit(write(100), 0).unwrap();
}
