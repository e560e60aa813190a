//! Removes garbage in the background: the omaps and blocks of large objects that are gone, and replaced large values.
//!
//! A transaction only puts them on a list, so that its cost does not depend on their size. Each loop iteration then
//! journals one bounded step of their removal.

use crate::core::{Core, Waiter};
use crate::meta::change::Change;
use crate::meta::touch::Toucher;
use crate::root::Garbage;

/// The keys or blocks that one step removes.
const COLLECT_STEPS: u32 = 512;

/// Takes one step, or fetches the pages for it.
pub(crate) fn step(core: &mut Core) {
    // Queued transactions go first, unless they wait for the space that this frees.
    let queue = &core.claims.queue;
    if queue.len > 0 && !queue.is_held || core.meta.pager.has_replaced() {
        return;
    }
    // A fragmented object leaves many short entries, so a step goes on while they fit in it.
    let mut left = u64::from(COLLECT_STEPS);
    while let Some(front) = core.meta.garbage.front().filter(|_| left > 0) {
        left = match front {
            Garbage::Laddrs { blocks, .. } => left.saturating_sub((*blocks).max(1)),
            Garbage::Omap { .. } => 0,
        };
        if !collect_front(core) {
            return;
        }
    }
}

/// Removes the first entry or a part of it. Returns false if it fetches the pages for that instead.
fn collect_front(core: &mut Core) -> bool {
    let needs_of = |steps| Toucher::pages(&core.meta, |toucher| toucher.collect(steps));
    // A smaller step is taken if the cache does not hold the pages of a larger one.
    let mut steps = (0..4).map(|i| COLLECT_STEPS >> (3 * i));
    if let Some(steps) = steps.find(|steps| needs_of(*steps).is_empty()) {
        core.change(Change::Collect { steps });
        core.meta.close();
        return true;
    }
    let pages = needs_of(COLLECT_STEPS).pages;
    core.fetch_pages(pages, Waiter::Cleaner);
    false
}
