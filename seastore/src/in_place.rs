//! Rewriting in place returns small overwrites to their place in the object, so that large reads stay sequential.
//!
//! A small write is acknowledged from the journal, like any other. The place that the block had before is
//! its *home*. Later the block is copied to its home, and once that is durable a `Move` gives up the copy in
//! the journal. Nothing refers to a home while it is written, so a crash may tear it.
//!
//! This is only an optimisation: a block that is dropped at any step stays valid where it is.
//! docs/design/0017-rewriting-in-place.md

mod backlog;
mod batch;
mod homeless;
mod pace;

pub(crate) use batch::{Destination, Displaced};
pub use pace::RewriteInPlace;

use crate::core::Core;
use crate::device::{Completion, Io, RelocationIo};
use crate::meta::EXTENT_BLOCKS;
use crate::meta::change::{self, Moved, WrittenRun};
use backlog::Backlog;
use batch::{Batch, Request};
use bytes::Bytes;
use homeless::HomelessGroups;
use pace::Pace;
use types::Instant;

/// The displaced blocks of one shard. One batch is in flight at a time, which orders the writes to each home.
#[derive(Default)]
pub(crate) struct InPlace {
    backlog: Backlog,
    homeless: HomelessGroups,
    pace: Pace,
    batch: Option<Batch>,
    /// The whole backlog waits until the journal has confirmed a record after this one.
    stalled_at: Option<u64>,
    /// A zone cannot be overwritten, so the policy stays [`RewriteInPlace::Never`].
    is_zoned: bool,
}

impl InPlace {
    /// The backlog takes at most `budget` bytes of memory.
    pub fn new(is_zoned: bool, budget: usize) -> Self {
        let mut this = Self { is_zoned, ..Self::default() };
        this.set_budget(budget);
        this.set_policy(RewriteInPlace::default());
        this
    }

    pub fn set_budget(&mut self, bytes: usize) {
        self.backlog.set_budget(bytes);
    }

    pub fn set_policy(&mut self, policy: RewriteInPlace) {
        self.pace.policy = if self.is_zoned { RewriteInPlace::Never } else { policy };
    }

    pub fn on_time(&mut self, core: &Core, now: Instant) {
        self.pace.on_time(now, core.client_blocks);
    }

    /// The number of blocks that wait to be rewritten.
    pub fn blocks(&self) -> u64 {
        self.backlog.blocks() + self.homeless.blocks()
    }

    fn has_work(&self, core: &Core) -> bool {
        let has_homes =
            self.backlog.blocks() > 0 && self.stalled_at != Some(core.journal.confirmed);
        (has_homes || self.homeless.blocks() > 0) && self.pace.policy != RewriteInPlace::Never
    }

    /// When the load has to be measured again.
    pub fn wake_at(&self, core: &Core) -> Instant {
        if self.has_work(core) { self.pace.period_end() } else { Instant::NEVER }
    }

    /// Remembers the homes of the blocks that `run` is about to replace, unless its write is an extent by itself.
    pub fn on_overwrite(&mut self, core: &Core, run: &WrittenRun, write_blocks: u32) {
        if write_blocks < EXTENT_BLOCKS && self.pace.policy != RewriteInPlace::Never {
            for laddr in run.laddr..run.laddr + run.blocks as u64 {
                self.backlog.displace(&core.meta, &core.segments, laddr, core.journal.newest());
            }
        }
    }

    /// Returns the size of the batch that the load and the free space allow now.
    pub fn take_allowance(&mut self, core: &Core) -> Option<usize> {
        if self.batch.is_some() || !self.has_work(core) {
            return None;
        }
        let backlog = self.blocks();
        let count = self.pace.take_batch(backlog, core.client_blocks)?.min(backlog as usize);
        core.has_segments_for_moves(count as u64).then_some(count)
    }

    /// Starts a batch that returns about `count` blocks to their homes, unless blocks without homes are left over. It
    /// writes nothing before the reads that `older_reads` lists have ended.
    ///
    /// It takes blocks whose overwrite is confirmed. Durable is not enough: a mount verifies the data of
    /// unconfirmed records, and a home may be part of that.
    pub fn start_rewriting(
        &mut self,
        core: &mut Core,
        count: usize,
        older_reads: impl FnOnce() -> Vec<u64>,
    ) {
        if self.homeless.blocks() > 0 {
            return;
        }
        let Core { meta, journal, segments, .. } = core;
        let Some(homes) = self.backlog.take(segments, count, journal.confirmed) else {
            self.stalled_at = Some(journal.confirmed);
            return;
        };
        let mut blocks = Vec::with_capacity(homes.len());
        for (laddr, home) in homes {
            // Reading a page of metadata for one block would cost more than the move gains.
            let Ok(Some((place, crc, _))) = meta.block(laddr) else { continue };
            // A large write or the cleaner may have given the block a better place.
            if meta.is_in_extent(laddr, place) {
                continue;
            }
            let Some(home) = home.filter(|home| segments.may_revive(*home)) else {
                self.homeless.insert(laddr);
                continue;
            };
            if journal.fresh_block(place).is_some() {
                self.backlog.insert(segments, laddr, home, journal.newest());
            } else {
                blocks.push(Displaced { laddr, home, place, crc, data: None });
            }
        }
        if !blocks.is_empty() {
            let destination = Destination::Homes { older_reads: older_reads() };
            self.batch = Some(Batch::new(blocks, destination, segments));
        }
    }

    /// Starts a batch that reads about `count` blocks without homes, unless a batch is in flight.
    pub fn start_gathering(&mut self, core: &mut Core, count: usize) {
        if self.batch.is_some() {
            return;
        }
        let blocks = self.homeless.take(count, &core.meta, &core.journal);
        if !blocks.is_empty() {
            self.batch = Some(Batch::new(blocks, Destination::Cleaner, &mut core.segments));
        }
    }

    /// Leaves the blocks without homes where they are.
    pub fn forget_homeless(&mut self) {
        self.homeless = HomelessGroups::default();
    }

    /// Submits the requests that the batch is ready for. `is_reading` says whether a caller's read is still pending.
    pub fn submit_requests(&mut self, core: &mut Core, is_reading: impl Fn(u64) -> bool) {
        let Some(batch) = &mut self.batch else { return };
        for request in batch.advance(&core.segments, &*core.journal.memory, is_reading) {
            match request {
                Request::Read { first, place, blocks } => {
                    core.read_blocks(
                        Io::Relocation(RelocationIo::InPlaceRead { first }),
                        place,
                        blocks as u32,
                    );
                }
                Request::Write { place, buf } => {
                    core.counters.in_place_bytes += buf.len() as u64;
                    core.write(
                        Io::Relocation(RelocationIo::InPlaceWrite),
                        core.device_offset(place),
                        buf,
                        false,
                    );
                }
                Request::Flush => core.device.flush(Io::Relocation(RelocationIo::InPlaceFlush)),
            }
        }
    }

    fn running_batch(&mut self) -> &mut Batch {
        self.batch.as_mut().expect("a batch outlives its requests")
    }

    /// Takes the result of a read of the batch's blocks from index `first` on; `None` if it failed.
    pub fn on_read(&mut self, first: usize, buf: Option<Bytes>) {
        self.running_batch().on_read(first, buf);
    }

    /// Takes the result of a write or of the flush.
    pub fn on_written(&mut self, core: &mut Core, done: &Completion) {
        if core.has_succeeded(done) {
            self.running_batch().on_written();
        }
    }

    /// Ends the batch if all its requests have ended, and returns its blocks.
    pub fn take_finished_batch(
        &mut self,
        core: &mut Core,
    ) -> Option<(Vec<Displaced>, Destination)> {
        Some(self.batch.take_if(|batch| batch.is_done())?.finish(&mut core.segments))
    }

    /// Points blocks to their homes, where their copies are durable, unless they have changed meanwhile. No block
    /// returns to a segment for which `is_being_gathered` holds.
    pub fn move_home(
        &mut self,
        core: &mut Core,
        blocks: &[Displaced],
        is_being_gathered: impl Fn(u32) -> bool,
    ) {
        let has_space = core.has_segments_for_moves(blocks.len() as u64);
        for &Displaced { laddr, home, place, .. } in blocks {
            let Some(current) = core.meta.touch_block(laddr) else { continue };
            if !core.segments.may_revive(home) || is_being_gathered(core.segments.of(home)) {
                continue;
            }
            // A read of the home's old contents for a partial write would be staged under that place.
            if current != place || !has_space || core.fetcher.is_reading_block(home) {
                self.backlog.insert(&core.segments, laddr, home, core.journal.newest());
                continue;
            }
            core.data_cache.forget(home..home + 1);
            core.fetcher.staged.remove(&home);
            let moves = [Moved { laddr, from: place }];
            core.meta.move_blocks(home, &moves, &mut core.segments);
            core.journal
                .put_change(&mut core.segments, |out, _| change::put_move(out, home, &moves));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, write};

    /// Overwrites one block of an extent, and returns the block's home.
    fn displace(in_place: &mut InPlace, rig: &mut Rig) -> u32 {
        rig.commit(vec![write(1, 0, 64, 1)]);
        let (laddr, home) = rig.locate(1, 5);
        // The journal's record is open by the time that a write reports an overwrite.
        rig.apply(vec![]);
        in_place.on_overwrite(&rig.core, &WrittenRun { block: 5, blocks: 1, laddr, place: 0 }, 1);
        rig.commit(vec![write(1, 5, 1, 2)]);
        home
    }

    fn run_batch(
        in_place: &mut InPlace,
        rig: &mut Rig,
        is_reading: bool,
    ) -> Option<Vec<Displaced>> {
        for _ in 0..4 {
            in_place.submit_requests(&mut rig.core, |_| is_reading);
            for done in rig.run_device() {
                match done.io {
                    Io::Relocation(RelocationIo::InPlaceRead { first }) => {
                        in_place.on_read(first, done.result.ok())
                    }
                    _ => in_place.on_written(&mut rig.core, &done),
                }
            }
        }
        in_place.take_finished_batch(&mut rig.core).map(|(blocks, _)| blocks)
    }

    #[test]
    fn a_block_returns_home_after_its_confirmation_and_the_older_reads() {
        let (mut rig, mut in_place) = (Rig::new(), InPlace::new(false, 1 << 20));
        let home = displace(&mut in_place, &mut rig);
        in_place.start_rewriting(&mut rig.core, 1, || vec![7]);
        assert!(in_place.batch.is_none(), "no later record has confirmed the overwrite");
        rig.commit(vec![]);
        in_place.start_rewriting(&mut rig.core, 1, || vec![7]);
        assert!(run_batch(&mut in_place, &mut rig, true).is_none());
        assert_eq!(rig.core.counters.in_place_bytes, 0);
        let blocks = run_batch(&mut in_place, &mut rig, false).unwrap();
        assert_ne!(rig.locate(1, 5).1, home);
        in_place.move_home(&mut rig.core, &blocks, |_| false);
        assert_eq!((rig.locate(1, 5).1, in_place.blocks()), (home, 0));
    }

    #[test]
    fn a_zoned_device_has_no_backlog_whatever_the_policy() {
        let mut in_place = InPlace::new(true, 1 << 20);
        in_place.set_policy(RewriteInPlace::Always);
        displace(&mut in_place, &mut Rig::new());
        assert_eq!(in_place.blocks(), 0);
    }
}
