//! Stores that are full to their last few hundred blocks, with thin and scattered data, tiny caches, late requests and crashes.
//!
//! Such a store may make its caller wait, but only while a request is in flight. It must never fail.

use crate::common::{BLOCK, Rng, format, format_zoned, seed_range};
use crate::world::World;
use bytes::Bytes;
use seastore::*;
use std::collections::VecDeque;
use types::{HObject, PoolId, SnapId};

/// The blocks of an object that hold data.
const OBJECT_BLOCKS: usize = 128;
/// The transactions of one turn.
const DEPTH: u64 = 32;

#[derive(Debug, Clone, Copy)]
struct Case {
    seed: u64,
    segments: u64,
    /// `None` for a zoned device.
    segment_mib: Option<u32>,
    cache_kib: usize,
    sweep: RewriteInPlace,
    /// Every this many blocks of an object hold data. With 64 each has a group of its own.
    stride: usize,
    /// Every write sets an xattr of this length.
    xattr_bytes: usize,
    /// One in this many requests is late, and one in this many turns ends with a crash.
    late_one_in: u64,
    crash_one_in: u64,
}

const NEVER: u64 = u64::MAX;
const THIN: Case = Case {
    seed: 0,
    segments: 96,
    segment_mib: Some(1),
    cache_kib: 0,
    sweep: RewriteInPlace::Never,
    stride: 64,
    xattr_bytes: 0,
    late_one_in: NEVER,
    crash_one_in: NEVER,
};

fn head(object: usize) -> ObjectName {
    HObject::head(PoolId(1), "", "", &format!("o{object}")).into()
}

fn clone_of(object: usize) -> ObjectName {
    HObject { snap: SnapId(1), ..HObject::clone(&head(object)) }.into()
}

struct Run {
    case: Case,
    world: World,
    rng: Rng,
    /// The byte that fills each block.
    contents: Vec<u8>,
    /// The transactions that are not durable yet, which are submitted again after a crash.
    pending: VecDeque<Vec<TxnOp>>,
    /// How many of them the store has.
    submitted: usize,
    /// The store has answered `Busy`, and no `Room` has followed.
    is_waiting: bool,
    /// A request that ends only when nothing else can happen, or after this many turns.
    late: Option<(StoreEffect, u64)>,
    least_free: u32,
    /// The number of crashes that are yet to interrupt a checkpoint which fills gaps.
    gap_crashes: u32,
}

impl Run {
    fn new(case: Case) -> Self {
        println!("{case:?}");
        let (disk, superblock) = match case.segment_mib {
            None => format_zoned(case.segments),
            Some(mib) => {
                let (disk, superblock) = format((case.segments * u64::from(mib) + 1) << 20, 1);
                (disk, Superblock { segment_bytes: mib << 20, ..superblock })
            }
        };
        // The store is filled with a large cache, which leaves its metadata compact.
        let mut world = World::formatted(disk, StoreConfig::new(superblock, 0, 1));
        world.store.set_rewrite_in_place(RewriteInPlace::Never);
        Self {
            case,
            world,
            rng: Rng(case.seed),
            contents: Vec::new(),
            pending: VecDeque::new(),
            submitted: 0,
            is_waiting: false,
            late: None,
            least_free: u32::MAX,
            gap_crashes: 0,
        }
    }

    /// Ends a turn, and performs its requests. Returns whether anything has happened.
    fn turn(&mut self) -> bool {
        let Self { world, rng, late, case, .. } = self;
        world.turn();
        let is_quiet = world.waiting.is_empty() && world.events.is_empty();
        if let Some((_, turns)) = late {
            *turns -= 1;
        }
        let due = late.take_if(|(_, turns)| *turns == 0 || is_quiet && self.is_waiting);
        world.waiting.extend(due.map(|(request, _)| request));
        let is_active = !is_quiet || !world.waiting.is_empty() || late.is_some();
        // Without the sweep, only such a checkpoint has more than two volatile writes in flight.
        let is_volatile = |e: &&StoreEffect| matches!(e, StoreEffect::Write { durable: false, .. });
        let fills_gaps = world.waiting.iter().filter(is_volatile).count() > 2;
        let is_gap_crash = self.gap_crashes > 0 && fills_gaps && rng.chance(4);
        self.gap_crashes -= u32::from(is_gap_crash);
        for _ in 0..world.waiting.len() {
            if late.is_none() && rng.chance(case.late_one_in) {
                *late = Some((world.waiting.remove(0), 1 + rng.below(1000)));
            } else {
                world.perform(0);
            }
        }
        for event in world.events.drain(..) {
            match event {
                StoreEvent::Room => self.is_waiting = false,
                StoreEvent::Durable { .. } => {
                    self.pending.pop_front();
                    self.submitted -= 1;
                }
                StoreEvent::ReadDone { result: Ok(_), .. } => {}
                other => panic!("{other:?}: {}", world.store.space_line()),
            }
        }
        self.least_free = self.least_free.min(world.store.space_report().segments_free);
        if is_gap_crash || is_active && rng.chance(case.crash_one_in) {
            self.crash();
        }
        is_active
    }

    fn crash(&mut self) {
        let mut disk = std::mem::take(&mut self.world.disk);
        disk.lose_cache(|| self.rng.chance(2));
        let config = StoreConfig { nonce: self.rng.next(), ..self.world.config };
        self.world = World::opened(disk, config);
        let world = &mut self.world;
        world.store.set_rewrite_in_place(self.case.sweep);
        world.store.mount(&mut world.waiting);
        while world.events.is_empty() {
            world.perform(0);
        }
        let event = world.events.remove(0);
        assert!(matches!(event, StoreEvent::Mounted(_)), "{event:?}");
        (self.submitted, self.is_waiting, self.late) = (0, false, None);
    }

    /// Submits the pending transactions. Like an OSD, it tries again only after `Room`.
    fn submit_pending(&mut self) {
        let mut turns = 0;
        while let Some(ops) = self.pending.get(self.submitted) {
            if self.is_waiting {
                turns += 1;
                assert!(self.turn() && turns < 200_000, "stuck: {}", self.world.store.space_line());
                continue;
            }
            let store = &mut self.world.store;
            if matches!(ops[0], TxnOp::Write { .. }) && !store.accepting() {
                self.is_waiting = true;
                continue;
            }
            match store.submit(ops.clone().into(), 0) {
                Ok(()) => self.submitted += 1,
                Err(SubmitError::Busy) => self.is_waiting = true,
                Err(error) => panic!("{error}: {}", store.space_line()),
            }
        }
    }

    fn submit(&mut self, ops: Vec<TxnOp>) {
        self.pending.push_back(ops);
        self.submit_pending();
        if self.rng.chance(DEPTH) {
            self.turn();
        }
        while self.pending.len() > 4 * DEPTH as usize {
            self.submit_pending();
            assert!(self.turn(), "stuck: {}", self.world.store.space_line());
        }
    }

    fn rest(&mut self) {
        for _ in 0..200_000 {
            self.submit_pending();
            if !self.turn() {
                return assert!(self.pending.is_empty(), "{}", self.world.store.space_line());
            }
        }
        panic!("the store never comes to rest: {}", self.world.store.space_line());
    }

    fn locate(&self, block: usize) -> (ObjectName, u64) {
        (head(block / OBJECT_BLOCKS), (block % OBJECT_BLOCKS * self.case.stride * BLOCK) as u64)
    }

    /// Whether the pending writes and one more are sure to be accepted.
    fn has_space(&self) -> bool {
        let pending = self.pending.len() * (2 * BLOCK + 4 * self.case.xattr_bytes);
        self.world.store.statfs().available > (96 * BLOCK + pending) as u64
    }

    fn write(&mut self, block: usize) {
        let ((o, offset), byte) = (self.locate(block), 1 + self.rng.below(255) as u8);
        self.contents[block] = byte;
        let mut ops = vec![TxnOp::Write { o: o.clone(), offset, data: vec![byte; BLOCK].into() }];
        if self.case.xattr_bytes > 0 {
            let value = Bytes::from(vec![byte; self.case.xattr_bytes]);
            ops.push(TxnOp::SetXattr { o, name: "_".into(), value });
        }
        self.submit(ops);
    }

    fn discard(&mut self, block: usize) {
        if std::mem::take(&mut self.contents[block]) != 0 {
            let (o, offset) = self.locate(block);
            self.submit(vec![TxnOp::Zero { o, offset, len: BLOCK as u64 }]);
        }
    }

    fn any_block(&mut self) -> usize {
        self.rng.below(self.contents.len() as u64) as usize
    }

    /// Fills the store in random order, so that the blocks of a segment have different leaves. Then cuts the cache.
    fn fill(&mut self) {
        let blocks = self.world.store.statfs().total as usize / BLOCK * 9 / 8;
        self.contents = vec![0; blocks.next_multiple_of(OBJECT_BLOCKS)];
        while self.has_space() {
            let block = self.any_block();
            if self.contents[block] == 0 {
                self.write(block);
            }
        }
        self.world.config.cache_bytes = self.case.cache_kib << 10;
        self.world.store.set_cache_bytes(self.world.config.cache_bytes);
        self.world.store.set_rewrite_in_place(self.case.sweep);
    }

    /// Writes random blocks while others are read, and discards as many as it takes to stay just below full.
    fn churn(&mut self, writes: usize) {
        for _ in 0..writes {
            while !self.has_space() {
                let block = self.any_block();
                self.discard(block);
            }
            let block = self.any_block();
            self.write(block);
            if self.rng.chance(16) {
                let block = self.any_block();
                let (o, offset) = self.locate(block);
                if self.contents[block] != 0 && self.case.crash_one_in == NEVER {
                    let world = &mut self.world;
                    world.store.read(&o, offset, BLOCK as u64, 1, &mut world.waiting).unwrap();
                }
            }
        }
    }

    fn objects(&self) -> std::ops::Range<usize> {
        0..self.contents.len() / OBJECT_BLOCKS
    }

    fn remove(&mut self, object: usize) {
        self.contents[object * OBJECT_BLOCKS..][..OBJECT_BLOCKS].fill(0);
        self.submit([head(object), clone_of(object)].map(|o| TxnOp::Remove { o }).into());
    }

    fn verify(&mut self) {
        self.rest();
        self.world.assert_consistent("at rest");
        self.verify_contents();
    }

    fn verify_contents(&mut self) {
        for block in (0..self.contents.len()).step_by(1 + self.contents.len() / 50_000) {
            let ((o, offset), byte) = (self.locate(block), self.contents[block]);
            if byte != 0 {
                assert!(self.world.read(&o, offset, BLOCK as u64).unwrap()[..] == [byte; BLOCK]);
            }
        }
        println!("at least {} free; {}", self.least_free, self.world.store.space_line());
        println!("{:?}", self.world.store.counters());
    }
}

/// Fills a store, deletes a part of it, refills that under a snapshot, and deletes everything.
fn fill_churn_and_empty(case: Case) {
    let mut run = Run::new(case);
    run.fill();
    run.objects().step_by(8).for_each(|object| run.remove(object));
    for object in run.objects().skip(1).step_by(8) {
        run.submit(vec![TxnOp::Clone { o: head(object), to: clone_of(object) }]);
    }
    run.churn(run.contents.len() / 8);
    // Only new blocks follow, which reach the last percent.
    run.rest();
    while run.has_space() {
        let end = run.contents.len();
        run.contents.resize(end + OBJECT_BLOCKS, 0);
        for block in end..end + OBJECT_BLOCKS {
            if run.has_space() {
                run.write(block);
            }
        }
        if !run.has_space() {
            run.rest();
        }
    }
    run.churn(500);
    run.verify();
    run.objects().for_each(|object| run.remove(object));
    run.verify();
    assert_eq!(run.world.store.statfs().data, 0);
}

#[test]
fn a_victim_may_cost_more_pages_than_it_frees_blocks() {
    fill_churn_and_empty(THIN);
}

#[test]
fn any_request_may_be_late() {
    let sweep = RewriteInPlace::Always;
    fill_churn_and_empty(Case { segments: 48, stride: 2, sweep, late_one_in: 50, ..THIN });
}

#[test]
fn a_crash_may_tear_the_writes_into_gaps() {
    for seed in seed_range(2) {
        let xattr_bytes = [0, 9000][seed as usize % 2];
        let mut run = Run::new(Case { seed, xattr_bytes, ..THIN });
        run.fill();
        run.gap_crashes = 20;
        for _ in 0..400 {
            if run.gap_crashes > 0 {
                run.churn(100);
            }
        }
        assert_eq!(run.gap_crashes, 0, "too few checkpoints have filled gaps");
        run.verify();
    }
}

/// Release 0.4.0 could leave a store with dirty pages, sparse metadata segments and no free one.
#[test]
fn a_store_without_a_free_segment_recovers() {
    for seed in seed_range(3) {
        let mut run = Run::new(Case { seed, segments: 48, xattr_bytes: 9000, ..THIN });
        run.world.store.set_cache_bytes(0);
        run.contents = vec![0; 150 * OBJECT_BLOCKS];
        run.churn(3000);
        run.rest();
        run.crash();
        run.world.store.add_ballast(0);
        run.case.late_one_in = 20;
        run.remove(0);
        run.rest();
        run.crash();
        run.verify_contents();
        run.objects().for_each(|object| run.remove(object));
        run.rest();
    }
}

fn case_of(seed: u64) -> Case {
    let mut rng = Rng(seed);
    let mut pick = |count| rng.below(count) as usize;
    let (segments, segment_mib) =
        [(24, Some(1)), (60, Some(1)), (200, Some(1)), (30, Some(4)), (26, None), (120, None)]
            [pick(6)];
    Case {
        seed,
        segments,
        segment_mib,
        cache_kib: [0, 0, 1024, 8192][pick(4)],
        sweep: [RewriteInPlace::Never, RewriteInPlace::Idle, RewriteInPlace::Always][pick(3)],
        stride: [1, 2, 64, 64][pick(4)],
        xattr_bytes: [0, 0, 2500, 9000][pick(4)],
        late_one_in: [NEVER, 50, 1000][pick(3)],
        crash_one_in: [NEVER, NEVER, 100, 1000][pick(4)],
    }
}

#[test]
#[ignore = "takes minutes; the step store-long runs it"]
fn long_pressure() {
    seed_range(40).map(case_of).for_each(fill_churn_and_empty);
}

#[test]
#[ignore = "takes minutes; the step store-long runs it"]
fn long_pressure_in_large_segments() {
    let (segment_mib, cache_kib) = (Some(64), 16 << 10);
    fill_churn_and_empty(Case { segments: 40, segment_mib, cache_kib, late_one_in: 5000, ..THIN });
}
