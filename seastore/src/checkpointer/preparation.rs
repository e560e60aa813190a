//! The work before a checkpoint, a bounded part in each turn: dirty pages are folded, and the table log gets its records.
//!
//! When it is done, the size of all that the checkpoint writes is known.

use super::slices::Slices;
use crate::core::{Core, Progress, deltas};
use crate::table_log::segment_record;
use types::bound::Bound;

/// The pages that one of a turn's [`Slices`] folds.
const FOLDS_MAX: Bound = Bound { name: "seastore.folded_pages", value: 4, least: 1 };
/// A turn folds at least this many for each that has become dirty since the last one. So the
/// preparation ends under any load, before the dirty pages have grown by half.
const FOLDS_PER_CHANGE: usize = 3;
/// The changed segments that one slice records, and the entries that it restates.
const RECORDS_MAX: Bound = Bound { name: "seastore.table_records", value: 128, least: 4 };

#[derive(Default)]
pub(super) struct Preparation {
    /// The pages that the last turn has left unfolded, if it has left any work.
    left: Option<usize>,
    /// The pages that it has folded since it began.
    folded: usize,
}

impl Preparation {
    pub fn has_begun(&self) -> bool {
        self.left.is_some()
    }

    /// Does a turn's work for a checkpoint that is due. Returns whether it can start.
    pub fn step(&mut self, core: &mut Core) -> bool {
        let unfolded = core.meta.pager.unfolded_count();
        let folded = if self.has_begun() { self.folded } else { 0 };
        let changed = self.left.take().map_or(0, |left| unfolded.saturating_sub(left));
        let slices = Slices::of(core);
        // A mount has no other work.
        let [folds, records] = match core.is_ready() {
            true => [
                slices.times(FOLDS_MAX.get()).max(FOLDS_PER_CHANGE * changed),
                slices.times(RECORDS_MAX.get()),
            ],
            false => [usize::MAX; 2],
        };
        let was_overdue = core.is_checkpoint_overdue() || core.is_ahead_of_checkpoint();
        core.checkpoint.progress = Progress::None;
        deltas::fold_pages(core, folds);
        let left = core.meta.pager.unfolded_count();
        self.folded = folded + unfolded.saturating_sub(left);

        if !core.is_checkpoint_due() {
            // No completion will tell those who have waited for fewer dirty pages.
            core.wake_space_waiter();
            // A shard that stayed just below its limit of dirty pages would have no credit.
            if left > 0 && self.folded < Slices::MAX.times(FOLDS_MAX.get()) {
                self.left = Some(left);
            }
            if was_overdue || self.has_begun() {
                core.request_turn();
            }
            return false;
        }

        if left > 0 {
            FOLDS_MAX.note_reached();
        } else if log_tables(core, records.saturating_add(changed)) {
            return true;
        } else {
            RECORDS_MAX.note_reached();
        }
        self.left = Some(left);
        core.checkpoint.progress = Progress::Preparing;
        core.request_turn();
        false
    }
}

/// Records up to `count` changed segments, and restates as many entries. Returns whether those were all.
fn log_tables(core: &mut Core, count: usize) -> bool {
    log_segments(core, count);
    core.segments.unlogged_count() == 0
        && core.table_log.restate(&core.meta.pager, &core.segments, count)
}

/// Records the state of up to `count` segments that have changed.
pub(super) fn log_segments(core: &mut Core, count: usize) {
    for _ in 0..count {
        let Some(number) = core.segments.take_unlogged() else { return };
        core.table_log.append(segment_record(&core.segments, number));
    }
}
