//! What is removed in the background: omaps and blocks of objects that are gone.

use crate::fetch::{FetchKey, Waiter};
use crate::meta::change::Change;
use crate::meta::touch::Toucher;
use crate::store::Store;

/// Keys or blocks of garbage that one step removes.
const COLLECT_STEPS: u32 = 512;

impl Store {
    /// Whether there is something to remove in the background, and it can be.
    pub(crate) fn collects_garbage(&self) -> bool {
        let never = |_| true;
        let mut toucher = Toucher::new(&self.meta, &never);
        toucher.collect(1);
        !self.meta.garbage.is_empty() && self.fetching.error_of(&toucher.needs).is_none()
    }

    /// Takes a step in removing what is left to the background.
    pub(crate) fn collect_garbage(&mut self) {
        if self.meta.garbage.is_empty() || !self.queue.is_empty() && !self.is_held() {
            return;
        }
        if self.is_dropping_pages() {
            return;
        }
        let never = |_| true;
        let needs_of = |steps| {
            let mut toucher = Toucher::new(&self.meta, &never);
            toucher.collect(steps);
            toucher.needs
        };
        // Less at once where the cache does not hold what many take together.
        let mut steps = (0..4).map(|i| COLLECT_STEPS >> (3 * i));
        if let Some(steps) = steps.find(|steps| needs_of(*steps).is_empty()) {
            self.change(Change::Collect { steps });
            self.meta.close();
            return;
        }
        for id in needs_of(COLLECT_STEPS).pages {
            self.want(FetchKey::Page(id), Waiter::Cleaner);
        }
    }
}
