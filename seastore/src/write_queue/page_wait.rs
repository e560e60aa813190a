//! What a queued transaction waits for. Each try walks the whole transaction, so the next one follows only when all
//! that it has asked for has arrived.

use crate::core::{Core, Waiter};
use crate::device::FetchKey;
use crate::meta::touch::Needs;
use crate::tree::pages::{PageId, PageSet};

/// A transaction with more attempts than this may need more pages than the cache holds.
const TRIES_MAX: u32 = 8;
/// The same is assumed of one that misses more pages than this at once.
const MANY_PAGES: usize = 32;
/// A transaction is prefetched for in at most this many rounds, each of which reaches one more level of a tree.
const PREFETCHES_MAX: u32 = 6;

#[derive(Default)]
pub(super) struct PageWait {
    /// The single fetches of the last try, which may still be in flight.
    awaited: Vec<FetchKey>,
    /// The pages that stay in memory until the transaction has ended.
    held: Vec<PageId>,
    /// How often it has missed as the first transaction, and behind another one.
    tries: u32,
    prefetches: u32,
    prefetched_pages: usize,
}

impl PageWait {
    fn is_reading(&mut self, core: &Core) -> bool {
        while self.awaited.pop_if(|key| !core.fetcher.is_reading_for(*key, Waiter::Queue)).is_some()
        {
        }
        !self.awaited.is_empty()
    }

    /// Whether the first transaction has to go on waiting. A failed read must be looked at now, as it is then forgotten.
    pub fn is_waiting(&mut self, core: &Core) -> bool {
        !self.held.is_empty() && core.fetcher.sets.has_waiter(Waiter::Queue)
            || self.is_reading(core) && !core.fetcher.has_failed()
    }

    /// Fetches what the first transaction needs. `walk` repeats the walk that has found that.
    pub fn fetch(&mut self, core: &mut Core, mut needs: Needs, walk: impl FnOnce(&Core)) {
        self.tries = self.tries.saturating_add(1);
        let is_large =
            needs.pages.len() > MANY_PAGES || self.tries > TRIES_MAX || !self.held.is_empty();
        if let Some(&missed) = needs.pages.first().filter(|_| is_large) {
            let pages = core.meta.pager.record(|| walk(core));
            core.meta.pager.hold(&pages);
            self.held.extend(&pages);
            core.fetch_set(PageSet { missed, pages }, Waiter::Queue);
            needs.pages.clear();
        }
        self.fetch_each(core, needs);
    }

    /// Fetches what `walk` finds for a transaction behind the first one, if a round of that is due.
    pub fn prefetch(&mut self, core: &mut Core, walk: impl FnOnce(&Core) -> Needs) {
        if self.prefetches < PREFETCHES_MAX && !self.is_reading(core) {
            let mut needs = walk(core);
            let is_last = needs.is_empty() || needs.pages.len() > MANY_PAGES;
            self.prefetches = if is_last { PREFETCHES_MAX } else { self.prefetches + 1 };
            needs.pages.truncate(MANY_PAGES);
            self.prefetched_pages += needs.pages.len();
            self.fetch_each(core, needs);
        }
    }

    pub fn prefetched_pages(&self) -> usize {
        self.prefetched_pages
    }

    fn fetch_each(&mut self, core: &mut Core, needs: Needs) {
        let blocks = needs.blocks.into_iter().map(FetchKey::Block);
        self.awaited = needs.pages.into_iter().map(FetchKey::Page).chain(blocks).collect();
        self.awaited.iter().for_each(|key| core.fetch(*key, Waiter::Queue));
    }

    pub fn end(self, core: &mut Core) {
        core.meta.pager.release(&self.held);
    }
}
