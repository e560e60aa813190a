//! The calls that report on a store as a whole: its space, the check, the scan of all objects, and lost pages.

use super::Store;
use crate::check::{Check, CheckStep, Finding};
use crate::compression::Compressed;
use crate::event::{ReadError, StatFs};
use crate::format::BLOCK;
use crate::lost_page::LostPage;
use crate::meta::has_old_groups;
use crate::miss::{Miss, MissKind};
use crate::report::{self, SingleCopies, SpaceReport, Usage};
use crate::scan::{ObjectScan, Scanned};
use crate::segments::Use;
use crate::sharing;
use crate::tree::pages::{PageId, Pages};
use types::{HObject, PoolId};

/// A page of metadata that is stored twice.
#[derive(Debug, Clone)]
pub struct StoredPage {
    pub number: u32,
    /// Of both copies.
    pub bytes: u64,
    /// [`Store::fetch`] of this reads both copies, and has them rewritten if one is bad.
    pub miss: Miss,
}

impl Check {
    /// Begins the check of a store that is mounted and idle.
    pub fn new(store: &Store) -> Self {
        Self::of(store.core())
    }
}

impl ObjectScan {
    /// Begins a scan of the objects with `start <= name < end`.
    pub fn new(store: &Store, start: &HObject, end: &HObject) -> Self {
        Self::of(store.core(), start, end)
    }
}

impl Store {
    /// The pages that are stored twice, from the number `first` on.
    pub fn stored_pages(&self, first: u32) -> impl Iterator<Item = StoredPage> {
        let pager = &self.core().meta.pager;
        (first..pager.id_end() as u32).map(PageId).filter_map(|id| {
            let place = pager.place_of(id).filter(|place| place.copy_count() > 1)?;
            let miss = Miss(MissKind::Copies(id));
            Some(StoredPage { number: id.0, bytes: place.total_blocks() * BLOCK, miss })
        })
    }

    /// Whether too many pages wait for a checkpoint. No page is repaired or rehashed meanwhile.
    pub fn is_checkpoint_overdue(&self) -> bool {
        self.core().is_checkpoint_overdue()
    }

    /// This shard's part of the usage of the device: the parts of all shards add up to it. The capacity
    /// is that of the shard's region, so a shard that has acquired segments may use more.
    pub fn usage(&self) -> Usage {
        Usage::of_region(self.core())
    }

    /// The usage of the whole device, as far as it limits what this shard can store: that of the
    /// shard's group, with the other shards as the broker last reported them.
    pub fn device_usage(&self) -> Usage {
        self.device_usage_with(self.core().available_blocks(0))
    }

    /// The same for the decision on each write, at a third of the cost. It may show up to 3% too
    /// much of this shard's space as available.
    pub fn rough_device_usage(&self) -> Usage {
        let core = self.core();
        self.device_usage_with(core.credit.available_blocks(core))
    }

    fn device_usage_with(&self, available_blocks: i64) -> Usage {
        let owned = Usage::of_owned_segments(self.core(), available_blocks);
        self.exchange.others().map_or(owned, |others| owned.in_region(self.core()).plus(others))
    }

    /// The dead bytes of this shard that count as used, because their segments cannot be emptied.
    pub fn written_off_bytes(&self) -> u64 {
        self.core().segments.written_off_blocks() * types::node::BLOCK_SIZE as u64
    }

    /// The compressed data of each pool that has some.
    pub fn compressed(&self) -> impl Iterator<Item = (PoolId, Compressed)> {
        self.core().meta.compressed.0.iter().map(|(pool, account)| (*pool, *account))
    }

    pub fn single_copies(&self) -> SingleCopies {
        SingleCopies::of(self.core())
    }

    pub fn statfs(&self) -> StatFs {
        report::statfs(self.core())
    }

    pub fn space_report(&self) -> SpaceReport {
        SpaceReport::of(self.core())
    }

    /// One line about the space and the background work, for logs and failed tests.
    pub fn space_line(&self) -> String {
        report::space_line(self.core())
    }

    /// The segments that the shard owns, by the numbers that its whole group uses.
    pub fn owned_segments(&self) -> Vec<u32> {
        sharing::owned_segments(self.core())
    }

    /// Continues a check of all trees, reference counts and accounts, which changes nothing. Between its first and its
    /// last step there must be no transaction and no [`Store::end_of_turn`].
    pub fn check_step(&self, check: &mut Check) -> CheckStep {
        check.step(self.core())
    }

    /// Runs a whole check, and returns one line for each finding. After a miss, fetch it and call this again without
    /// [`Store::end_of_turn`] in between. It is for stores whose metadata fits in the cache.
    pub fn check(&self) -> Result<Vec<String>, Miss> {
        let mut check = Check::new(self);
        loop {
            match self.check_step(&mut check) {
                CheckStep::Again => {}
                CheckStep::Fetch(mut misses) => return Err(misses.swap_remove(0)),
                CheckStep::Done => break,
            }
        }
        Ok(check.take_findings().iter().map(Finding::to_string).collect())
    }

    /// Continues a scan. Reads may come between its steps, but no transaction and no [`Store::end_of_turn`].
    pub fn scan_step(&self, scan: &mut ObjectScan) -> Scanned {
        scan.step(self.core())
    }

    /// Evicts what exceeds the cache, for callers that do not call [`Store::end_of_turn`].
    pub fn trim_cache(&mut self) {
        self.evict_values();
        if !self.queue.is_within_transaction() {
            self.phase.core_mut().meta.pager.evict();
            self.phase.core_mut().release_sets();
        }
    }

    /// For tests of very large devices: fills all but `free` of the free segments with data that does not exist. A
    /// check reports those segments from then on.
    #[doc(hidden)]
    pub fn add_ballast(&mut self, free: u64) {
        let core = self.phase.core_mut();
        let blocks = core.segments.blocks();
        while core.segments.free_count() > free
            && let Some(segment) = core.segments.allocate(Use::Cold)
        {
            core.segments.meta_birth(core.segments.start(segment), blocks);
            core.segments.seal(segment, Use::Closed, blocks);
            // The rest of the segment stands for its metadata.
            core.meta.data_blocks += core.segment_gain() as u64 * 159 / 160;
        }
        core.checkpoint.is_requested = true;
    }

    /// The page that `error` is about. `None` for other errors, and if the pages above it have left the cache since it
    /// was asked for; the next access then finds it again.
    pub fn locate_lost_page(&self, error: &ReadError) -> Option<LostPage> {
        LostPage::locate(&self.core().meta, error)
    }

    /// Whether the page is still where it could not be read, and has not been read since.
    pub fn is_still_lost(&self, lost: &LostPage) -> bool {
        lost.is_still_lost(&self.core().meta)
    }

    /// For tests: the leaves in memory that have groups in the encoding of releases up to 0.5.0.
    #[doc(hidden)]
    pub fn cached_leaves_with_old_groups(&self) -> usize {
        let pager = &self.core().meta.pager;
        pager.places().filter(|(id, _)| pager.get(*id).is_ok_and(has_old_groups)).count()
    }

    /// Has the next turn begin a checkpoint.
    pub fn request_checkpoint(&mut self) {
        self.phase.core_mut().checkpoint.is_requested = true;
    }
}
