//! Transactions as an OSD makes them: a write, its object's info, a log entry, and at times a trim.

use crate::common::{BLOCK, Model, Rng};
use crate::world::{World, apply_to_model};
use bytes::Bytes;
use seastore::*;
use types::{HObject, PoolId};

/// As `osd::pg::log` has them, for an object of an image.
const ENTRIES_KEPT: u64 = 1000;
const TRIM_BATCH: u64 = 100;
const ENTRY_BYTES: usize = 158;

/// The log of a PG, with the versions in `(tail, head]`.
pub struct Log {
    meta: ObjectName,
    tail: u64,
    head: u64,
    kept: u64,
}

fn key(version: u64) -> Bytes {
    [&b"l"[..], &version.to_be_bytes()].concat().into()
}

impl Log {
    pub fn new(pg: u32, kept: u64) -> Self {
        Self { meta: HObject::lower_bound(PoolId(1), pg).into(), tail: 0, head: 0, kept }
    }

    /// Adds the next entry to a transaction, and the trim that is due.
    pub fn append(&mut self, ops: &mut Vec<TxnOp>) {
        self.head += 1;
        let set = |key, len| {
            let pairs = vec![(key, vec![self.head as u8; len].into())];
            TxnOp::OmapSet { o: self.meta.clone(), pairs }
        };
        ops.push(set(key(self.head), ENTRY_BYTES));
        if self.head - self.tail >= self.kept + TRIM_BATCH.min(self.kept) {
            let first = key(self.tail + 1);
            self.tail = self.head - self.kept;
            let (o, last) = (self.meta.clone(), key(self.tail + 1));
            ops.extend([TxnOp::OmapRemoveRange { o, first, last }, set("i".into(), 300)]);
        }
    }
}

fn object(n: u64) -> ObjectName {
    HObject::head(PoolId(1), "", "", &format!("rbd_data.10226b8b4567.{n:016x}")).into()
}

fn info(o: &ObjectName, version: u64) -> TxnOp {
    TxnOp::SetXattr { o: o.clone(), name: "_".into(), value: vec![version as u8; 120].into() }
}

fn write(o: &ObjectName, log: &mut Log) -> Vec<TxnOp> {
    let data = vec![log.head as u8; BLOCK].into();
    let mut ops = vec![TxnOp::Write { o: o.clone(), offset: 0, data }, info(o, log.head)];
    log.append(&mut ops);
    ops
}

fn with_objects(count: u64, cache_bytes: usize) -> World {
    let mut world = World::new(256 << 20, cache_bytes);
    for first in (0..count).step_by(100) {
        world.submit((first..first + 100).map(|n| info(&object(n), 0)).collect(), 0).unwrap();
        world.run();
    }
    world
}

/// Each step finds its leaf with one lookup, where a search takes one for each level.
#[test]
fn a_write_searches_only_where_its_log_begins_or_ends_a_leaf() {
    let (mut world, mut log) = (with_objects(2000, 64 << 20), Log::new(0, ENTRIES_KEPT));
    let mut lookups = Vec::new();
    for n in 0..2 * ENTRIES_KEPT + TRIM_BATCH {
        let o = object(n % 50);
        let (ops, before) = (write(&o, &mut log), world.store.page_lookups());
        world.store.xattr(&o, b"_").unwrap();
        world.store.submit(ops.into(), 0).unwrap();
        lookups.push(world.store.page_lookups() - before);
        world.run();
    }
    let mut lookups = lookups.split_off((ENTRIES_KEPT + TRIM_BATCH) as usize);
    lookups.sort();
    let (usual, all) = (lookups[lookups.len() / 2], lookups.iter().sum::<u64>());
    println!("{usual} lookups for most writes, {all} for a thousand");
    assert!(usual <= 10 && all <= 11_531, "{usual}, {all}");
}

/// A leaf of the log is filled, and then not used until its trim. The cache lasts from one trim to
/// the next, but not for all entries that are kept.
#[test]
fn a_log_stays_in_a_cache_through_which_other_pages_pass_faster() {
    let (mut world, mut rng) = (with_objects(60_000, 3 << 20).remounted(), Rng(1));
    let mut logs = [0, 1].map(|pg| Log::new(pg, ENTRIES_KEPT));
    let (mut waits, reads) = (0, world.store.counters().page_reads);
    for n in 0..8 * ENTRIES_KEPT {
        let (o, log) = (object(rng.below(60_000)), &mut logs[n as usize % 2]);
        world.look(|store| store.stat(&o).and(store.stat(&o))).unwrap();
        let mut ops = Vec::new();
        log.append(&mut ops);
        world.submit(ops, 0).unwrap();
        // Leaves that were filled before the first trim may have left.
        waits += u64::from(log.tail > 11 * TRIM_BATCH && world.store.stat(&log.meta).is_err());
        if n % 500 == 0 {
            world.store.request_checkpoint();
        }
        world.run();
        world.events.clear();
    }
    let reads = world.store.counters().page_reads - reads;
    assert!(reads > 6 * ENTRIES_KEPT, "only {reads} pages have passed");
    assert_eq!(waits, 0);
}

/// Every entry lives through a checkpoint. Its leaf has 22, and is written twice.
#[test]
fn checkpoints_write_less_than_a_tenth_of_a_block_for_an_entry() {
    let mut world = World::new(256 << 20, 16 << 20);
    let mut logs = [0, 1, 2, 3].map(|pg| Log::new(pg, ENTRIES_KEPT));
    let mut round = || {
        let before = world.store.counters().checkpoint_bytes;
        for log in &mut logs {
            let mut ops = Vec::new();
            (0..750).for_each(|_| log.append(&mut ops));
            world.submit(ops, 0).unwrap();
        }
        world.store.request_checkpoint();
        world.run();
        (world.store.counters().checkpoint_bytes - before) as f64 / (4 * 750 * BLOCK) as f64
    };
    let blocks = [(); 6].map(|()| round());
    println!("{blocks:.3?} blocks for an entry");
    assert!(blocks.iter().sum::<f64>() / 6.0 < 0.1, "{blocks:?}");
}

#[test]
fn the_trim_of_a_long_log_looks_at_a_part_of_it() {
    let (mut world, mut log) = (World::new(64 << 20, 16 << 20), Log::new(0, 10 * ENTRIES_KEPT));
    let mut most = 0;
    while log.tail == 0 {
        let (mut ops, before) = (Vec::new(), world.store.page_lookups());
        log.append(&mut ops);
        world.submit(ops, 0).unwrap();
        most = most.max(world.store.page_lookups() - before);
        if log.head.is_multiple_of(TRIM_BATCH) {
            world.run();
        }
    }
    assert!((128..300).contains(&most), "{most}");
}

#[test]
fn a_crash_keeps_a_log_together_with_its_writes() {
    for mut world in [World::new(64 << 20, 0), World::zoned(0)] {
        let (mut model, mut logs) = (Model::new(), [0, 1].map(|pg| Log::new(pg, 30)));
        for n in 0..200 {
            let ops = write(&object(n % 7), &mut logs[n as usize % 2]);
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
            world.submit(ops, 0).unwrap();
            if n % 23 == 0 {
                world.store.request_checkpoint();
            }
            world.run();
            if n % 9 == 0 {
                let config = StoreConfig { nonce: 77, ..world.config };
                let mut crashed = World::opened(world.disk.clone(), config).mounted();
                assert!(crashed.contents() == model, "after write {n}");
                crashed.assert_consistent("after a crash");
            }
        }
    }
}

/// All these names have one spot, and the first two are spellings of one object.
#[test]
fn an_object_is_not_taken_for_another_that_was_looked_up_before_it() {
    let names = [("", "", "a"), ("", "a", "a"), ("", "", "b"), ("a", "", "a"), ("", "k", "a")];
    let names = names.into_iter().chain(["\0", "\x01\x01"].map(|name| ("", "", name)));
    let name = |(nspace, key, name): (&str, &str, &str)| {
        let (nspace, key, name) = (nspace.into(), key.into(), name.into());
        ObjectName::new(HObject { nspace, key, name, ..HObject::lower_bound(PoolId(1), 7) })
    };
    let names: Vec<_> = names.map(name).collect();
    let (mut world, mut rng) = (World::new(64 << 20, 1 << 20), Rng(1));
    let mut counts = vec![0; names.len()];
    for n in 0..300 {
        let mut ops = Vec::new();
        for step in 0..3 {
            let index = rng.below(names.len() as u64) as usize;
            let (o, pairs) = (names[index].clone(), vec![(key(3 * n + step), Bytes::new())]);
            ops.extend(rng.chance(2).then(|| info(&o, n)));
            ops.push(TxnOp::OmapSet { o, pairs });
            counts[index.max(1)] += 1;
        }
        world.submit(ops, 0).unwrap();
        world.run();
        for (o, count) in names.iter().zip(&counts).skip(1) {
            let found = world.store.stat(o).unwrap().map_or(0, |stat| stat.omap_count);
            assert_eq!(found, *count, "{o}");
        }
    }
    world.remounted().assert_consistent("after a replay");
}
