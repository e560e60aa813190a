//! When the changes of a page become a delta, and how much memory deltas may take. docs/design/0003-seastore.md#deltas

use super::Core;
use crate::format::BLOCK;
use crate::table_log::TableLog;
use crate::tree::delta::Delta;
use crate::tree::pages::PageId;
use types::bound::Bound;

/// A page whose delta would be longer is rewritten. The log writes a delta about four times, so that costs as much.
const DELTA_BYTES_MAX: Bound = Bound { name: "seastore.delta_bytes", value: 1536, least: 16 };
/// Deltas may take this fraction of the cache, and of the size of one copy of all pages. The second bounds the table log,
/// which every mount reads.
const CACHE_PART: u64 = 3;
const PAGES_PART: u64 = 16;
/// They may always take as much.
const BUDGET_MIN: u64 = 32 << 10;

/// The bytes of all deltas above which the page sweep merges them.
pub(crate) fn budget(core: &Core) -> u64 {
    let by_pages = core.meta.pager.totals().pages * BLOCK / PAGES_PART;
    by_pages.min(core.config.cache_budget() as u64 / CACHE_PART).max(BUDGET_MIN)
}

/// Folds up to `count` dirty pages. No checkpoint may be running.
///
/// No delta grows in a full store, or once the sweep is a quarter of the budget behind. A mount ignores both, because
/// the reserves do not cover rewriting all pages whose deltas the last run had kept.
pub(crate) fn fold_pages(core: &mut Core, count: usize) {
    fold_pages_into(core, count, |log, id, delta| log.append_change(id, &delta));
}

/// The same, and `record` has to get the changes of each page into the log before the next checkpoint.
pub(crate) fn fold_pages_into(
    core: &mut Core,
    count: usize,
    mut record: impl FnMut(&mut TableLog, PageId, Delta),
) {
    let limit = match core.is_ready() {
        true if core.available_blocks(0) < 0 => 0,
        true => budget(core) / 4 * 5,
        false => u64::MAX,
    };
    for _ in 0..count {
        let pager = &mut core.meta.pager;
        if pager.unfolded_count() == 0 {
            return;
        }
        let bytes_max = if pager.totals().delta_bytes < limit { DELTA_BYTES_MAX.get() } else { 0 };
        match pager.fold_next(bytes_max) {
            Some((id, delta)) => record(&mut core.table_log, id, delta),
            None if bytes_max > 0 => DELTA_BYTES_MAX.note_reached(),
            None => {}
        }
    }
}
