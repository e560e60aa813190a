//! When the changes of a page become a delta, and how much memory deltas may take. docs/design/0003-seastore.md#deltas

use super::Core;
use crate::format::BLOCK;
use crate::table_log::{self, TableLog};
use crate::tree::delta::Delta;
use crate::tree::pages::PageId;
use crate::tree::table::COPIES;
use types::bound::Bound;

/// A page whose delta would be longer is rewritten. The log writes a delta about four times, so that costs as much.
const DELTA_BYTES_MAX: Bound = Bound { name: "seastore.delta_bytes", value: 1536, least: 16 };
/// Deltas may take this fraction of the cache, and of the size of one copy of all pages. The second bounds the table log,
/// which every mount reads.
const CACHE_PART: u64 = 3;
const PAGES_PART: u64 = 16;
/// They may always take as much.
const BUDGET_MIN: u64 = 32 << 10;

impl Core {
    /// The bytes of all deltas above which the page sweep merges them.
    pub fn delta_budget(&self) -> u64 {
        let by_pages = self.meta.pager.totals().pages * BLOCK / PAGES_PART;
        by_pages.min(self.config.cache_budget() as u64 / CACHE_PART).max(BUDGET_MIN)
    }

    /// Folds up to `count` dirty pages. No checkpoint may be running.
    ///
    /// No delta grows in a full store, or once the sweep is a quarter of the budget behind. A mount ignores both, because
    /// the reserves do not cover rewriting all pages whose deltas the last run had kept.
    pub fn fold_pages(&mut self, count: usize) {
        self.fold_pages_into(count, |log, id, delta| log.append_change(id, &delta));
    }

    /// The same, and `record` has to get the changes of each page into the log before the next checkpoint.
    pub fn fold_pages_into(
        &mut self,
        count: usize,
        mut record: impl FnMut(&mut TableLog, PageId, Delta),
    ) {
        let limit = match self.is_ready() {
            true if self.available_blocks(0) < 0 => 0,
            true => self.delta_budget() / 4 * 5,
            false => u64::MAX,
        };
        for _ in 0..count {
            let pager = &mut self.meta.pager;
            if pager.unfolded_count() == 0 {
                return;
            }
            let bytes_max =
                if pager.totals().delta_bytes < limit { DELTA_BYTES_MAX.get() } else { 0 };
            match pager.fold_next(bytes_max) {
                Some((id, delta)) => record(&mut self.table_log, id, delta),
                None if bytes_max > 0 => DELTA_BYTES_MAX.note_reached(),
                None => {}
            }
        }
    }

    /// See [`table_log::table_bytes`].
    pub fn table_bytes(&self) -> u64 {
        table_log::table_bytes(&self.meta.pager, &self.segments)
    }

    /// The most that the next checkpoint writes for the dirty pages, and for those that have been folded.
    pub fn dirty_bytes(&self) -> usize {
        // A running checkpoint has the space for all pending records.
        let pager = &self.meta.pager;
        let pending = if pager.is_frozen() { 0 } else { self.table_log.pending_blocks() };
        pager.dirty_bytes() + (pending * COPIES * BLOCK) as usize
    }
}
