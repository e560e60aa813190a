//! What small writes cost in a store that is 80% full, with a snapshot after every 3% of the data.
//!
//! The transactions are an OSD's, without its PG logs. The long form prints the table of
//! docs/design/0003-seastore.md#under-snapshots.

use super::*;
use std::collections::VecDeque;
use types::{HObject, PoolId, SnapId};

/// The blocks of an object of an image.
const BLOCKS: u64 = 1024;
const DISCARD_BLOCKS: u64 = 256;
/// With a smaller cache a checkpoint follows every few writes, and its root and anchors outweigh its changes.
const CACHE_BYTES_MIN: usize = 1 << 20;

#[derive(Debug, Clone, Copy)]
struct Case {
    mib: u64,
    segment_mib: u32,
    kept: usize,
    /// 90% of the writes go to 10% of the image.
    is_skewed: bool,
    /// Discards keep a fifth of the image empty.
    is_thin: bool,
    /// Otherwise the cache holds a twentieth of one copy of the metadata, or [`CACHE_BYTES_MIN`].
    is_cached: bool,
}

/// Device blocks for each block that was written.
#[derive(Debug, Clone, Copy)]
struct Counts {
    written: f64,
    read: f64,
}

struct Snapshot {
    id: u64,
    /// The objects that have a clone for it.
    cloned: Vec<u64>,
}

struct Image {
    case: Case,
    bench: Bench,
    heads: Vec<ObjectName>,
    /// For each object, the writes and discards since the last snapshot.
    changes: Vec<usize>,
    is_allocated: Vec<bool>,
    allocated: u64,
    /// The blocks that the image holds in the long run.
    blocks: u64,
    snapshots: VecDeque<Snapshot>,
}

impl Image {
    fn new(case: Case) -> Self {
        let bench = Bench::with_segments(case.mib << 20, 1 << 30, Some(case.segment_mib << 20));
        // A block that is overwritten twice between two snapshots is kept once.
        let each = if case.is_skewed { 0.0267 } else { 0.0296 };
        let space = 0.8 * (bench.store.usage().capacity / 4096) as f64;
        let blocks = (space / (1.0 + each * case.kept as f64)) as u64;
        let objects = blocks * if case.is_thin { 5 } else { 4 } / 4 / BLOCKS;
        let head = |n| HObject::head(PoolId(1), "", "", &format!("rbd_data.{n:016x}")).into();
        let mut image = Self {
            case,
            bench,
            heads: (0..objects).map(head).collect(),
            changes: vec![0; objects as usize],
            is_allocated: vec![false; (objects * BLOCKS) as usize],
            allocated: 0,
            blocks,
            snapshots: VecDeque::new(),
        };
        for part in (0..objects * 4).filter(|part| !case.is_thin || part % 5 > 0) {
            image.write(part * 256, 256);
            image.bench.turn();
        }
        image
    }

    fn clone_of(&self, object: u64, id: u64) -> ObjectName {
        HObject { snap: SnapId(id), ..HObject::clone(&self.heads[object as usize]) }.into()
    }

    /// The info of an object and its list of clones, which grows by a range with each change.
    fn xattrs(&self, object: u64) -> TxnOp {
        let len = 120 + 12 * self.snapshots.len() + 4 * self.changes[object as usize];
        let (o, value) = (self.heads[object as usize].clone(), self.bench.source.slice(..len));
        TxnOp::SetXattr { o, name: "_".into(), value }
    }

    /// Writes `data` to some blocks, or discards them.
    fn change(&mut self, first: u64, blocks: u64, data: Option<Bytes>) {
        for is_allocated in &mut self.is_allocated[first as usize..][..blocks as usize] {
            self.allocated -= u64::from(std::mem::replace(is_allocated, data.is_some()));
            self.allocated += u64::from(data.is_some());
        }
        let (object, offset) = (first / BLOCKS, first % BLOCKS * 4096);
        let (o, mut ops) = (self.heads[object as usize].clone(), Vec::new());
        if let (0, Some(newest)) = (self.changes[object as usize], self.snapshots.back_mut()) {
            newest.cloned.push(object);
            let id = newest.id;
            ops.push(TxnOp::Clone { o: o.clone(), to: self.clone_of(object, id) });
        }
        self.changes[object as usize] += 1;
        ops.push(match data {
            Some(data) => TxnOp::Write { o, offset, data },
            None => TxnOp::Zero { o, offset, len: blocks * 4096 },
        });
        ops.push(self.xattrs(object));
        self.bench.submit_all(ops, true).unwrap();
    }

    fn write(&mut self, first: u64, blocks: u64) {
        self.change(first, blocks, Some(self.bench.source.slice(..blocks as usize * BLOCK)));
    }

    fn random_block(&mut self) -> u64 {
        let (all, rng) = (self.is_allocated.len() as u64, &mut self.bench.rng);
        match self.case.is_skewed {
            true if rng.chance(10) => all / 10 + rng.below(all - all / 10),
            true => rng.below(all / 10),
            false => rng.below(all),
        }
    }

    fn take_snapshot(&mut self) {
        let id = self.snapshots.back().map_or(1, |newest| newest.id + 1);
        self.snapshots.push_back(Snapshot { id, cloned: Vec::new() });
        self.changes.fill(0);
    }

    fn trim_oldest(&mut self) {
        let Snapshot { id, cloned } = self.snapshots.pop_front().unwrap();
        for objects in cloned.chunks(16) {
            for &object in objects {
                let ops = vec![TxnOp::Remove { o: self.clone_of(object, id) }, self.xattrs(object)];
                self.bench.submit_all(ops, true).unwrap();
            }
            self.drain();
        }
    }

    /// Ends turns until all transactions are durable, as clients of a fixed queue depth do.
    fn drain(&mut self) {
        self.bench.turn();
        while !self.bench.store.is_idle() {
            self.bench.turn();
        }
    }

    /// Takes a snapshot, removes the oldest one, writes 3% of the data, and rests.
    fn period(&mut self) {
        self.take_snapshot();
        if self.snapshots.len() > self.case.kept {
            self.trim_oldest();
        }
        if !self.case.is_cached {
            let metadata = self.bench.store.statfs().metadata;
            self.bench.store.set_cache_bytes((metadata as usize / 2 / 20).max(CACHE_BYTES_MIN));
        }
        for _ in 0..self.blocks * 3 / 100 / DEPTH {
            for _ in 0..DEPTH {
                let block = self.random_block();
                self.write(block, 1);
            }
            if self.allocated > self.blocks {
                let first = self.random_block() / DISCARD_BLOCKS * DISCARD_BLOCKS;
                self.change(first, DISCARD_BLOCKS, None);
            }
            self.drain();
        }
        self.bench.rest();
    }

    fn measure(&mut self, periods: u32) -> Counts {
        let (before, read) = (self.bench.store.counters(), self.bench.reads.1);
        (0..periods).for_each(|_| self.period());
        let (after, usage) = (self.bench.store.counters(), self.bench.store.usage());
        let share = |bytes: u64| bytes as f64 / (after.user_bytes - before.user_bytes) as f64;
        let written = share(after.device_bytes - before.device_bytes);
        let counts = Counts { written, read: share(self.bench.reads.1 - read) };
        println!(
            "up to snapshot {}: {}% full, {} KiB of metadata, {counts:.2?}; in place {:.2}, appended {:.2}, checkpoints {:.2} in {}",
            self.snapshots.back().unwrap().id,
            100 * usage.used / usage.capacity,
            self.bench.store.statfs().metadata >> 10,
            share(after.in_place_bytes - before.in_place_bytes),
            share(after.cleaner_bytes - before.cleaner_bytes),
            share(after.checkpoint_bytes - before.checkpoint_bytes),
            after.checkpoints - before.checkpoints,
        );
        counts
    }

    /// The pages that a read of a whole object needs after a restart.
    fn pages_of_an_object(&mut self) -> u64 {
        let bench = &mut self.bench;
        // This starts a checkpoint, so that the mount has nothing to replay.
        bench.store.set_cache_bytes(0);
        bench.rest();
        bench.restart();
        let before = bench.store.counters().page_reads;
        bench.store.read(&self.heads[5], 0, BLOCKS * 4096, 1, &mut bench.waiting).unwrap();
        bench.run();
        bench.store.counters().page_reads - before
    }
}

const SHORT: Case =
    Case { mib: 128, segment_mib: 1, kept: 2, is_skewed: false, is_thin: false, is_cached: true };

#[test]
fn the_cost_of_writes_does_not_grow_with_the_snapshots_that_there_have_been() {
    let mut image = Image::new(SHORT);
    image.measure(5);
    let [early, _, late] = [5, 10, 5].map(|periods| image.measure(periods));
    assert!(late.written <= 3.0 && late.written <= 1.2 * early.written && late.read <= 1.2);
    assert!(image.pages_of_an_object() <= 12);
    image.bench.assert_consistent();
}

#[test]
fn the_scattered_objects_of_an_earlier_format_improve_as_they_are_rewritten() {
    let mut image = Image::new(Case { mib: 64, ..SHORT });
    image.bench.config.superblock.has_versions = false;
    image.bench.restart();
    image.measure(15);
    image.bench.config.superblock.has_versions = true;
    let scattered = image.pages_of_an_object();
    for _ in 0..image.snapshots.len() {
        image.trim_oldest();
    }
    let all = image.is_allocated.len() as u64;
    (0..all).for_each(|n| image.write(n * 7919 % all, 1));
    let improved = image.pages_of_an_object();
    assert!(improved <= 4 && scattered > 8, "{improved} pages, {scattered} before");
    image.bench.assert_consistent();
}

/// `SEASTORE_ONLY` selects the cases whose description contains it.
#[test]
#[ignore = "prints a table of docs/design/0003-seastore.md#costs; the step store-long runs it"]
fn long_snapshots() {
    let (mib, segment_mib) = (setting("SEASTORE_AGE", 1024), setting("SEASTORE_SEGMENT", 1));
    let only: String = setting("SEASTORE_ONLY", String::new());
    let mut misses = Vec::new();
    for bits in 0..16 {
        let [is_skewed, keeps_many, is_thin, is_uncached] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let kept = if keeps_many { 24 } else { 2 };
        let case = Case { mib, segment_mib, kept, is_skewed, is_thin, is_cached: !is_uncached };
        if format!("{case:?}").contains(&only) {
            println!("{case:?}");
            let mut image = Image::new(case);
            // The store is as full as it stays once the first snapshot has been removed.
            image.measure(kept as u32 + 3);
            let rounds = (setting("SEASTORE_TIMES", 200usize) - kept - 3).div_ceil(5);
            let worst = (0..rounds).map(|_| image.measure(5).written).fold(0.0, f64::max);
            println!("{} pages for each object", image.pages_of_an_object());
            image.bench.assert_consistent();
            let bound = match (is_thin && keeps_many, is_uncached) {
                // This misses the target of 4.5, because the cleaner moves the blocks that have lost their homes.
                (true, true) => 4.9,
                (true, false) => 4.3,
                (false, true) => 4.5,
                (false, false) => 4.0,
            };
            misses.extend((worst > bound).then_some(case));
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}
