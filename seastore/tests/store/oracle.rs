//! A store on a drive with any faults, in any number, also during cleaning, checkpoints, mounts and power cuts.
//!
//! 1. A read returns the right bytes, or an error that a flaw explains.
//! 2. When the faults have passed, everything is back, and the store can be overwritten.
//! 3. Every mount and request ends, or the store has named what it cannot read.
//! 4. Removing everything returns all space, and the store then comes to rest.

mod faults;
mod verify;

use crate::common::{BLOCK, Model, Rng, format, format_zoned, name, seed_range};
use crate::compression::{draw_policy, vary_contents};
use crate::crash::{FATES, crashed_disk};
use crate::flaws::Flaws;
use crate::world::{World, apply_to_model, random_op};
use bytes::Bytes;
use seastore::*;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use types::hash::crc32c;
use types::{HObject, PgId, PoolId};

/// Objects that get any operation.
const SMALL: Range<u64> = 0..24;
/// Objects that fill the store. The first [`UNCHANGED`] are written only once.
const LARGE: Range<u64> = 100..124;
const UNCHANGED: u64 = 4;
const ROUNDS: u64 = 250;
/// Both copies of the table log, which is all the metadata of a store without objects.
const TABLE_BYTES_MAX: u64 = 64 << 10;
/// A write in part gives up the rest of a block whose reads have failed for about 15 s: docs/guarantees.md.
const PATIENCE: Duration = Duration::from_millis(14_500);
/// A caller that has waited this long since the last fault has passed waits without end.
const WAIT_MAX: Duration = Duration::from_secs(3600);

/// What the seeds have met.
#[derive(Debug, Default)]
struct Tally {
    errors: u64,
    refused_transactions: u64,
    refused_mounts: u64,
    salvages: u64,
    overwritten: u64,
    full: u64,
    stalled: u64,
    cut: u64,
    compressed_blocks: u64,
}

/// Why a seed ends early.
enum End {
    /// Lasting flaws leave no free segments, and the store has named them.
    Stalled,
    /// Corruption of the last records has passed for a power cut.
    Cut,
}

struct Pending {
    token: u64,
    ops: Vec<TxnOp>,
}

struct Run {
    rng: Rng,
    world: World,
    policy: RewriteInPlace,
    /// Draws contents and policies, if the seed has compression.
    compression: Option<Rng>,
    /// Whether faults may last.
    may_last: bool,
    large_blocks: u64,
    /// The space of the new store.
    empty: StatFs,
    /// The acknowledged state, and the transactions after it.
    model: Model,
    pending: VecDeque<Pending>,
    changed: BTreeSet<HObject>,
    next_token: u64,
    /// The last acknowledged transaction is in this record or an earlier one.
    acknowledged_token: u64,
    acknowledged_sequence: u64,
    /// The last power cut has found a flaw that a mount cannot tell from a torn write.
    may_be_cut: bool,
    /// A write has covered a part of a block that was given up with good reason.
    has_lost_blocks: bool,
    /// The store has reported since its mount that it cannot clean a segment.
    has_written_off: bool,
    tally: Tally,
}

/// Each transaction registers a PG, which no flaw of a page can hide after a power cut.
fn marker(token: u64) -> PgId {
    PgId { pool: PoolId(9), seed: token as u32 }
}

/// Random blocks. In a third of the draws each sector ends in its own CRC32C, so that all have the same one.
fn draw_blocks(rng: &mut Rng, blocks: u64) -> Bytes {
    let mut data = rng.bytes(blocks as usize * BLOCK).to_vec();
    if rng.chance(3) {
        for sector in data.as_chunks_mut::<512>().0 {
            let (front, end) = sector.split_at_mut(508);
            end.copy_from_slice(&crc32c(!0, front).to_le_bytes());
        }
    }
    data.into()
}

impl Run {
    fn new(seed: u64, tally: Tally) -> Self {
        let mut rng = Rng(seed);
        let (disk, superblock) = if rng.chance(5) { format_zoned(26) } else { format(32 << 20, 1) };
        let config = StoreConfig {
            cache_bytes: [0, 0, 256 << 10, 4 << 20][rng.below(4) as usize],
            discard: rng.chance(8),
            ..StoreConfig::new(superblock, 0, seed)
        };
        let mut world = World::formatted(disk, config);
        world.flaws = Some(Flaws::default());
        let policies = [RewriteInPlace::Never, RewriteInPlace::Idle, RewriteInPlace::Always];
        let policy = policies[rng.below(3) as usize];

        let filled = world.store.statfs().total * (40 + rng.below(25)) / 100;
        Self {
            large_blocks: filled / BLOCK as u64 / (LARGE.end - LARGE.start),
            empty: world.store.statfs(),
            may_last: seed % 2 == 1,
            rng,
            world,
            policy,
            compression: (seed % 4 >= 2).then_some(Rng(!seed)),
            model: Model::new(),
            pending: VecDeque::new(),
            changed: BTreeSet::new(),
            next_token: 1,
            acknowledged_token: 0,
            acknowledged_sequence: 0,
            may_be_cut: false,
            has_lost_blocks: false,
            has_written_off: false,
            tally,
        }
    }

    fn set_policies(&mut self) {
        self.world.store.set_rewrite_in_place(self.policy);
        if let Some(rng) = &mut self.compression {
            self.world.store.set_compression(draw_policy(rng));
        }
    }

    fn flaws(&self) -> &Flaws {
        self.world.flaws.as_ref().expect("the drive may fail")
    }

    fn flaws_mut(&mut self) -> &mut Flaws {
        self.world.flaws.as_mut().expect("the drive may fail")
    }

    fn names(&self) -> Vec<HObject> {
        SMALL.chain(LARGE).map(|number| (*name(number)).clone()).collect()
    }

    fn run(&mut self) -> Result<(), End> {
        self.set_policies();
        self.fill()?;

        let fault_one_in = [3, 10, 40][self.rng.below(3) as usize];
        for round in 1..=ROUNDS {
            // The sweep meets the next transactions.
            if round % 10 == 0 {
                self.world.pause();
                self.world.turn();
            }
            for _ in 0..1 + self.rng.below(8) {
                let ops = self.draw_transaction();
                self.submit(ops)?;
                (0..self.rng.below(4)).for_each(|_| _ = self.step());
            }
            if self.rng.chance(fault_one_in) {
                faults::inject(&mut self.world, &mut self.rng, self.may_last);
            }
            if self.rng.chance(30) {
                self.cut_power()?;
            } else if self.rng.chance(3) {
                self.settle()?;
                let o = self.names().swap_remove(self.rng.below(48) as usize);
                self.verify_object(&o);
            }
        }

        self.let_faults_pass()?;
        let compressed = self.world.store.compressed().map(|(_, of)| of.original_blocks);
        self.tally.compressed_blocks += compressed.sum::<u64>();
        self.verify_all();
        self.overwrite()?;
        self.verify_all();
        self.cut_power()?;
        self.settle()?;
        self.verify_all();

        if !self.may_last {
            self.world.run();
            self.world = self.world.reopened(self.world.disk.clone(), self.world.config);
            self.flaws_mut().heal();
            self.world.mount().expect("the drive is healthy");
            self.world.assert_consistent("after passing faults");
            self.remove_everything()?;
        }
        Ok(())
    }

    fn remove_everything(&mut self) -> Result<(), End> {
        for o in self.names() {
            self.submit(vec![TxnOp::Remove { o: o.into() }])?;
        }
        self.settle()?;
        // The first checkpoint drops the pages, and the second their part of the table log.
        for _ in 0..2 {
            self.world.store.request_checkpoint();
            self.world.pause();
            self.wait_until(|run| run.world.waiting.is_empty() && run.world.store.is_idle())?;
            self.world.run();
        }

        let (end, space) = (self.world.store.statfs(), self.world.store.space_line());
        assert_eq!((end.objects, end.data), (0, 0), "{space}");
        assert!(end.metadata <= TABLE_BYTES_MAX, "{end:?}: {space}");
        assert!(end.available + 2 * TABLE_BYTES_MAX >= self.empty.available, "{end:?}: {space}");
        self.world.assert_consistent("without objects");
        Ok(())
    }

    /// Writes the large objects in a random order, so that one leaf maps blocks of many segments.
    fn fill(&mut self) -> Result<(), End> {
        let blocks = self.large_blocks;
        let piece = [2, 8, blocks][self.rng.below(3) as usize];
        let starts = |object| (0..blocks).step_by(piece as usize).map(move |block| (object, block));
        let mut pieces: Vec<_> = LARGE.flat_map(starts).collect();
        while !pieces.is_empty() {
            let (object, block) = pieces.swap_remove(self.rng.below(pieces.len() as u64) as usize);
            let data = self.rng.bytes(piece.min(blocks - block) as usize * BLOCK);
            let o = name(object);
            // Enough pages that the cache does not hold them.
            let pairs = vec![(block.to_string().into(), self.rng.bytes(100 * piece as usize))];
            let keys = TxnOp::OmapSet { o: o.clone(), pairs };
            self.submit(vec![keys, TxnOp::Write { o, offset: block * BLOCK as u64, data }])?;
        }
        self.settle()?;
        // What salvage shows before a damaged record must include these.
        let checkpoints = self.world.store.counters().checkpoints;
        while self.world.store.counters().checkpoints < checkpoints + 2 {
            let op = self.draw_overwrite();
            self.submit(vec![op])?;
        }
        self.changed.retain(|o| (0..UNCHANGED).all(|n| *o != *name(LARGE.start + n)));
        Ok(())
    }

    fn draw_changing(&mut self) -> ObjectName {
        let first = LARGE.start + UNCHANGED;
        name(first + self.rng.below(LARGE.end - first))
    }

    fn draw_overwrite(&mut self) -> TxnOp {
        let most = if self.rng.chance(12) { self.large_blocks } else { 8 };
        let blocks = 1 + self.rng.below(most);
        let offset = self.rng.below(self.large_blocks - blocks + 1) * BLOCK as u64;
        TxnOp::Write { o: self.draw_changing(), offset, data: draw_blocks(&mut self.rng, blocks) }
    }

    fn draw_transaction(&mut self) -> Vec<TxnOp> {
        let mut ops = vec![self.draw_overwrite()];
        if self.rng.chance(3) {
            ops.push(random_op(&mut self.rng, SMALL.end, 9_000));
        }
        if self.rng.chance(20) {
            // Its record has several blocks of deltas, and the next one has padding.
            let len = 1 + self.rng.below(20_000) as usize;
            let pairs = vec![("long".into(), self.rng.bytes(len))];
            ops.push(TxnOp::OmapSet { o: self.draw_changing(), pairs });
        }
        ops
    }

    fn submit(&mut self, mut ops: Vec<TxnOp>) -> Result<(), End> {
        self.compression.iter_mut().for_each(|rng| vary_contents(rng, &mut ops));
        let token = self.next_token;
        self.next_token += 1;
        let markers = self.world.store.collections().map(|(pg, _)| pg);
        let old = markers.filter(|pg| u64::from(pg.seed) < self.acknowledged_token);
        let mut all: Vec<_> = old.take(8).map(|pg| TxnOp::RemoveCollection { pg }).collect();
        all.push(TxnOp::CreateCollection { pg: marker(token), bits: 1 });
        all.extend(ops.clone());

        let mut result = Ok(());
        self.wait_until(|run| {
            result = run.world.store.submit(all.clone().into(), token);
            result != Err(SubmitError::Busy)
        })?;
        match result {
            Ok(()) => {
                self.changed.extend(objects_of(&ops));
                self.pending.push_back(Pending { token, ops });
            }
            Err(SubmitError::Full) => {
                let space = self.world.store.space_line();
                self.take_events();
                assert!(self.has_written_off, "full: {space}");
                self.tally.full += 1;
            }
            Err(error) => panic!("{error}"),
        }
        Ok(())
    }

    /// A turn, and one request of those in flight. Returns false if there is none.
    fn step(&mut self) -> bool {
        self.world.pass(Duration::from_millis(5));
        self.world.turn();
        let count = self.world.waiting.len() as u64;
        if count > 0 {
            self.world.perform(self.rng.below(count) as usize);
        }
        self.take_events();
        count > 0
    }

    /// Like a driver, it sleeps until the store's deadline when nothing is in flight.
    fn wait_until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) -> Result<(), End> {
        let deadline = self.world.now.max(self.flaws().passed_at()) + WAIT_MAX;
        while !is_done(self) {
            if self.step() {
                assert!(self.world.now < deadline, "no rest: {}", self.world.store.space_line());
                continue;
            }
            if is_done(self) {
                break;
            }
            let wake_at = self.world.store.wake_at();
            if wake_at > deadline {
                let is_explained = self.may_last && self.has_written_off;
                assert!(is_explained, "waits without end: {}", self.world.store.space_line());
                return Err(End::Stalled);
            }
            self.world.pass(wake_at.max(self.world.now) - self.world.now);
        }
        Ok(())
    }

    fn settle(&mut self) -> Result<(), End> {
        self.wait_until(|run| run.pending.is_empty())
    }

    fn take_events(&mut self) {
        for event in std::mem::take(&mut self.world.events) {
            match event {
                StoreEvent::Durable { token } => {
                    assert_eq!(self.pending.front().map(|first| first.token), Some(token));
                    self.apply_first();
                    self.acknowledged_sequence = self.world.newest_sequence;
                }
                StoreEvent::Refused { token, error } => {
                    match error {
                        ReadError::NoRoom { .. } => assert!(self.has_written_off, "{error}"),
                        _ => self.assert_due(&error),
                    }
                    self.pending.retain(|pending| pending.token != token);
                    self.tally.refused_transactions += 1;
                }
                StoreEvent::CorruptFound(corrupt) => {
                    self.has_lost_blocks |= corrupt.object.pool.0 >= 0;
                    self.assert_due(&ReadError::Corrupt(corrupt));
                }
                StoreEvent::Unreadable { object, device_offset, .. } if object.pool.0 >= 0 => {
                    let since = self.flaws().failing_since.get(&(device_offset / BLOCK as u64));
                    let is_due = since.is_some_and(|since| self.world.now >= *since + PATIENCE);
                    assert!(is_due, "a block of {object} is given up for an error that may pass");
                    self.has_lost_blocks = true;
                }
                StoreEvent::Failed(error) => panic!("{error}"),
                StoreEvent::Uncleanable { .. } => self.has_written_off = true,
                _ => {}
            }
        }
    }

    fn apply_first(&mut self) {
        let Pending { token, ops } = self.pending.pop_front().expect("it was submitted");
        ops.iter().for_each(|op| apply_to_model(&mut self.model, op));
        self.acknowledged_token = token;
    }

    /// Cuts the power, perhaps again during the mount, and mounts what is left.
    fn cut_power(&mut self) -> Result<(), End> {
        self.take_events();
        self.may_be_cut = false;
        loop {
            let fate = FATES[self.rng.below(4) as usize];
            let disk = crashed_disk(&self.world.disk, &self.world.waiting, fate, &mut self.rng);
            let config = StoreConfig { nonce: self.rng.next(), ..self.world.config };
            self.world = self.world.reopened(disk, config);
            if self.rng.chance(2) {
                faults::inject(&mut self.world, &mut self.rng, self.may_last);
            }
            self.may_be_cut |= self.has_unconfirmed_flaw();
            if !self.rng.chance(4) {
                break;
            }
            self.world.store.mount(&mut self.world.waiting);
            for _ in 0..self.rng.below(100) {
                if !self.world.waiting.is_empty() {
                    self.world.perform(0);
                }
            }
        }

        if self.rng.chance(3) {
            self.salvage();
        }
        self.set_policies();
        if let Err(error) = self.world.mount() {
            self.assert_refusal_due(error);
            self.tally.refused_mounts += 1;
            self.world = self.world.reopened(self.world.disk.clone(), self.world.config);
            self.salvage();
            // A mount that has failed has destroyed nothing.
            self.flaws_mut().heal();
            self.set_policies();
            self.world.mount().expect("the drive is healthy");
        }
        self.has_written_off = false;

        let markers: BTreeSet<_> = self.world.store.collections().map(|(pg, _)| pg).collect();
        if !markers.contains(&marker(self.acknowledged_token)) {
            assert!(self.may_be_cut, "an acknowledged write is lost");
            return Err(End::Cut);
        }
        while self.pending.front().is_some_and(|first| markers.contains(&marker(first.token))) {
            self.apply_first();
            self.acknowledged_sequence = self.world.newest_sequence;
        }
        let is_prefix = self.pending.drain(..).all(|lost| !markers.contains(&marker(lost.token)));
        assert!(is_prefix, "a transaction has survived an earlier one");
        Ok(())
    }

    fn salvage(&mut self) {
        let unsure = self.pending.iter().flat_map(|pending| objects_of(&pending.ops)).collect();
        self.verify_salvage(&unsure);
    }

    /// Waits until the store has tried again everything that failed.
    fn let_faults_pass(&mut self) -> Result<(), End> {
        self.settle()?;
        let end = self.world.now.max(self.flaws().passed_at()) + WAIT_MAX / 2;
        while self.world.now < end {
            if !self.step() {
                let wake_at =
                    self.world.store.wake_at().clamp(self.world.now, end.max(self.world.now));
                self.world.pass(wake_at - self.world.now);
            }
        }
        self.flaws_mut().bad_reads.clear();
        self.has_written_off &= self.may_last;
        Ok(())
    }

    /// Writes as much as the device holds.
    fn overwrite(&mut self) -> Result<(), End> {
        let mut written = 0;
        while written < self.world.config.superblock.device_bytes {
            let op = self.draw_overwrite();
            if let TxnOp::Write { data, .. } = &op {
                written += data.len() as u64;
            }
            self.submit(vec![op])?;
            if self.rng.chance(4) {
                self.settle()?;
            }
        }
        self.tally.overwritten += 1;
        self.settle()
    }
}

fn objects_of(ops: &[TxnOp]) -> impl Iterator<Item = HObject> {
    let target = |op: &TxnOp| match op {
        TxnOp::Clone { to, .. } | TxnOp::CloneRange { to, .. } => Some((**to).clone()),
        op => op.object().map(|o| (**o).clone()),
    };
    ops.iter().filter_map(target)
}

/// Even seeds have only faults that pass, and two of every four have compression.
#[test]
fn a_failing_drive_gives_right_bytes_or_an_error_that_is_due() {
    let mut tally = Tally::default();
    let mut failed = Vec::new();
    // In seed 8 a block becomes readable again while its write waits for another.
    for seed in seed_range(4).chain([8]) {
        let mut run = Run::new(seed, tally);
        match catch_unwind(AssertUnwindSafe(|| run.run())) {
            Ok(Ok(())) => {}
            Ok(Err(End::Stalled)) => run.tally.stalled += 1,
            Ok(Err(End::Cut)) => run.tally.cut += 1,
            Err(_) => {
                eprintln!("seed {seed} has failed");
                failed.push(seed);
            }
        }
        tally = run.tally;
    }
    println!("{tally:?}");
    assert!(failed.is_empty(), "seeds {failed:?}");
}
