//! Small overwrites return to their place in the object, so that large reads stay sequential.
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

use crate::journal::Journal;
use crate::meta::Meta;
use crate::segments::Segments;
use backlog::Backlog;
use batch::Batch;
pub(crate) use batch::{Destination, Displaced, Request};
use homeless::HomelessGroups;
use pace::Pace;
pub use pace::RewriteInPlace;
use types::Instant;

/// The displaced blocks of one shard. One batch is in flight at a time, which orders the writes to each home.
#[derive(Default)]
pub(crate) struct InPlaceWriter {
    pub backlog: Backlog,
    homeless: HomelessGroups,
    pub pace: Pace,
    pub batch: Option<Batch>,
    /// The whole backlog waits until the journal has confirmed a record after this one.
    stalled_at: Option<u64>,
}

impl InPlaceWriter {
    /// The backlog takes at most `budget` bytes of memory.
    pub fn new(is_zoned: bool, budget: usize) -> Self {
        let mut writer = Self::default();
        writer.backlog.set_budget(budget);
        if is_zoned {
            writer.pace.policy = RewriteInPlace::Never;
        }
        writer
    }

    /// The number of blocks that wait to be rewritten.
    pub fn blocks(&self) -> u64 {
        self.backlog.blocks() + self.homeless.blocks()
    }

    fn has_work(&self, journal: &Journal) -> bool {
        let has_homes = self.backlog.blocks() > 0 && self.stalled_at != Some(journal.confirmed);
        (has_homes || self.has_homeless()) && self.pace.policy != RewriteInPlace::Never
    }

    /// When the load has to be measured again.
    pub fn wake_at(&self, journal: &Journal) -> Instant {
        if self.has_work(journal) { self.pace.period_end() } else { Instant::NEVER }
    }

    /// Returns the size of the batch that may start now.
    pub fn take_allowance(&mut self, journal: &Journal) -> Option<usize> {
        let is_ready = self.batch.is_none() && self.has_work(journal);
        let backlog = self.blocks();
        is_ready.then(|| self.pace.take_batch(backlog))?.map(|count| count.min(backlog as usize))
    }

    /// Starts a batch that reads about `count` blocks without homes.
    pub fn start_gathering(
        &mut self,
        count: usize,
        meta: &Meta,
        journal: &Journal,
        segments: &mut Segments,
    ) {
        let blocks = self.homeless.take(count, meta, journal);
        if !blocks.is_empty() {
            self.batch = Some(Batch::new(blocks, Destination::Cleaner, segments));
        }
    }

    pub fn has_homeless(&self) -> bool {
        self.homeless.blocks() > 0
    }

    /// Leaves the blocks without homes where they are.
    pub fn forget_homeless(&mut self) {
        self.homeless = HomelessGroups::default();
    }

    /// Starts a batch of about `count` blocks, which writes nothing before `older_reads` have ended.
    ///
    /// It takes blocks whose overwrite is confirmed. Durable is not enough: a mount verifies the data of
    /// unconfirmed records, and a home may be part of that.
    pub fn start_batch(
        &mut self,
        count: usize,
        older_reads: Vec<u64>,
        meta: &Meta,
        journal: &Journal,
        segments: &mut Segments,
    ) {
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
            self.batch = Some(Batch::new(blocks, Destination::Homes { older_reads }, segments));
        }
    }
}
