//! Removes garbage in the background: the omaps and blocks of large objects that are gone, and replaced large values.
//!
//! A transaction only puts them on a list, so that its cost does not depend on their size. Each loop iteration then
//! journals one bounded step of their removal. An entry that needs a damaged page is skipped, and tried again later.

use crate::core::{Core, FetchError, RESERVE_CLEANER, Waiter};
use crate::event::StoreEvent;
use crate::meta::change::Change;
use crate::meta::key;
use crate::meta::touch::Toucher;
use crate::root::Garbage;
use crate::tree::pages::PageSet;
use crate::tree::table::COPIES;
use std::time::Duration;
use types::Instant;

/// The keys or blocks that one step removes.
const COLLECT_STEPS: u32 = 512;
/// The most blocks that the step of one entry makes dirty: the leaves of nine groups, their neighbours and their parents.
const ENTRY_PAGES: u64 = 32 * COPIES;
/// The leaves of an omap that are fetched together.
const LEAVES_AHEAD: usize = 32;
const RETRY_PERIOD: Duration = Duration::from_secs(10);

/// Has the skipped entries tried again once in each [`RETRY_PERIOD`], because a read error may pass.
#[derive(Default)]
pub(crate) struct RetryTimer {
    due: Instant,
}

impl RetryTimer {
    pub fn on_time(&mut self, core: &mut Core, now: Instant) {
        // The other entries go first, however long the failing reads take.
        if now >= self.due && core.next_garbage().is_none() {
            self.due = now + RETRY_PERIOD;
            retry_skipped(core);
        }
    }
}

/// No fetch for [`Waiter::Garbage`] may be in flight.
fn retry_skipped(core: &mut Core) {
    core.claims.retry_garbage();
}

/// Skips the current entry, and reports the page that it needs.
pub(crate) fn skip(core: &mut Core, error: &FetchError) {
    core.claims.skip_garbage();
    core.events.push(StoreEvent::PageUnreadable(core.read_error(None, error)));
    core.wake_space_waiter();
}

/// Takes one step, or fetches the pages for it.
pub(crate) fn step(core: &mut Core) {
    // Queued transactions go first, unless they wait for the space that this frees.
    let queue = core.claims.queue();
    if queue.len > 0 && !queue.is_held {
        return;
    }
    // A fragmented object leaves many short entries, so a step goes on while they fit in it.
    let mut left = u64::from(COLLECT_STEPS);
    while let Some(index) = core.next_garbage().filter(|_| left > 0) {
        left = match &core.meta.garbage[index] {
            Garbage::Laddrs { blocks, .. } => left.saturating_sub((*blocks).max(1)),
            Garbage::Omap { .. } => 0,
        };
        if !may_collect(core) || !collect(core, index) {
            return;
        }
    }
}

/// Whether another entry leaves what the cleaner needs for a victim, or nothing else can free space.
/// While it has no victim, that page space may be used: the next checkpoint returns it as gaps,
/// except on zones.
fn may_collect(core: &Core) -> bool {
    let may_borrow = core.claims.cleaner().lacks_victim && !core.device.is_zoned();
    let moves = if may_borrow { 0 } else { core.segments.blocks() };
    let pages = ENTRY_PAGES + core.pages_of_moves(moves.into());
    let has_space = core.segments.free_count() >= RESERVE_CLEANER
        && core.page_space(RESERVE_CLEANER) >= pages
        && core.checkpoint.shortage.is_none()
        && !core.is_checkpoint_overdue();
    let is_last_resort = core.claims.cleaner().is_stalled
        && core.journal.is_idle()
        && core.checkpoint.shortage.is_none_or(|shortage| shortage.stalled_at.is_some());
    (has_space || is_last_resort || core.has_excess_garbage()) && core.can_journal_beside_cleaner(1)
}

/// Removes an entry or a part of it. Returns false if it waits for pages.
fn collect(core: &mut Core, index: usize) -> bool {
    if core.fetcher.sets.has_waiter(Waiter::Garbage) {
        return false;
    }
    let needs_of = |steps| Toucher::pages(&core.meta, |toucher| toucher.collect(index, steps));
    // A smaller step is taken if the pages of a larger one are not in memory.
    let mut steps = (0..4).map(|i| COLLECT_STEPS >> (3 * i));
    let steps = steps.find(|steps| needs_of(*steps).is_empty());
    if let Some(steps) = steps {
        core.change(Change::Collect { index: index as u32, steps });
        core.meta.close();
    } else if let Some(page) = needs_of(1).corrupt {
        skip(core, &FetchError::Misfit { page });
        return true;
    }
    steps == Some(COLLECT_STEPS) || !fetch_ahead(core, index) && steps.is_some()
}

/// Fetches the pages of the next steps together. Returns false if none is missing.
fn fetch_ahead(core: &mut Core, index: usize) -> bool {
    let (meta, mut missed) = (&core.meta, None);
    let pages = meta.pager.record(|| {
        missed = Toucher::pages(meta, |toucher| toucher.collect(index, COLLECT_STEPS))
            .pages
            .first()
            .copied();
        if let Some(Garbage::Omap { id }) = meta.garbage.get(index) {
            let ((first, last), mut leaves) = (key::omap_range(*id), 1..LEAVES_AHEAD);
            meta.omap.range_pages(&meta.pager, &first, &last, &mut |_, _| leaves.next().is_some());
        }
    });
    missed.map(|missed| core.fetch_set(PageSet { missed, pages }, Waiter::Garbage)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, name, write};
    use crate::txn::TxnOp;

    #[test]
    fn garbage_waits_for_space_unless_nothing_else_can_free_any() {
        let mut rig = Rig::new();
        rig.commit((0..8).map(|chunk| write(1, chunk * 1024, 1, 1)).collect());
        rig.commit(vec![TxnOp::Remove { o: name(1) }]);
        rig.leave_free(RESERVE_CLEANER);
        step(&mut rig.core);
        assert_eq!(rig.core.meta.data_blocks, 8);
        rig.core.claims.set_cleaner_stalled(true);
        step(&mut rig.core);
        assert_eq!(rig.core.meta.data_blocks, 7);
    }

    #[test]
    fn garbage_takes_the_page_space_of_a_victim_that_does_not_exist() {
        let mut rig = Rig::with_pages(400);
        rig.commit((0..8).map(|chunk| write(1, chunk * 1024, 1, 1)).collect());
        rig.commit(vec![TxnOp::Remove { o: name(1) }]);
        rig.leave_free(RESERVE_CLEANER + 1);
        rig.core.checkpoint.gap_blocks = 0;
        step(&mut rig.core);
        assert_eq!(rig.core.meta.data_blocks, 8);

        rig.core.claims.set_lack_of_victim(true);
        step(&mut rig.core);
        assert_eq!(rig.core.meta.data_blocks, 7);
    }

    #[test]
    fn only_the_newest_format_passes_a_skipped_entry() {
        let mut rig = Rig::new();
        rig.core.meta.garbage.extend([1, 2].map(|id| Garbage::Omap { id }));
        rig.core.claims.skip_garbage();
        assert_eq!(rig.core.next_garbage(), Some(1));
        rig.core.meta.has_versions = false;
        assert!(!rig.core.may_reach(i64::MAX));
        retry_skipped(&mut rig.core);
        assert_eq!(rig.core.next_garbage(), Some(0));
    }
}
