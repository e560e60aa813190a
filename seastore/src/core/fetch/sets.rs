//! Fetches of a whole [`PageSet`], for accesses that need many pages together.
//!
//! An access starts again after each miss. If it fetched one page at a time, that would be quadratic, and would never end
//! if its pages exceed the cache. So all pages of a set are held in memory, a few are read at a time, and the waiter is
//! resumed once. The pages are released only after it has had its next try.

use super::{Arrival, FetchError, Waiter};
use crate::core::Core;
use crate::device::FetchKey;
use crate::tree::pages::{PageId, PageSet, Pages};
use types::slots::Slots;

/// The most reads of one set in flight, which also bounds the pages that it installs in one turn.
const READS_MAX: usize = 64;

struct SetFetch {
    set: PageSet,
    waiter: Waiter,
    /// The index of the next page to read, if it is missing.
    next: usize,
    in_flight: usize,
}

#[derive(Default)]
pub(crate) struct SetFetches {
    running: Slots<SetFetch>,
    /// The pages of the sets that have ended since the last eviction.
    ended: Vec<PageId>,
}

impl SetFetches {
    pub fn has_waiter(&self, waiter: Waiter) -> bool {
        self.running.values().any(|fetch| fetch.waiter == waiter)
    }

    /// Forgets all fetches of a shard that has failed, and returns their waiters.
    pub(super) fn abort(&mut self) -> Vec<Waiter> {
        self.running.drain().map(|fetch| fetch.waiter).collect()
    }
}

impl Core {
    /// Reads the missing pages of `set`, and then resumes `waiter`.
    pub fn fetch_set(&mut self, set: PageSet, waiter: Waiter) {
        if self.meta.pager.place_of(set.missed).is_none() {
            return;
        }
        self.meta.pager.hold(&set.pages);
        let key = FetchKey::Page(set.missed);
        let id = self.fetcher.sets.running.insert(SetFetch { set, waiter, next: 0, in_flight: 1 });
        self.fetch(key, Waiter::Set(id));
        self.read_set(id);
    }

    fn read_set(&mut self, id: u64) {
        while let Some(fetch) = self.fetcher.sets.running.get_mut(id)
            && fetch.in_flight < READS_MAX
            && let Some(&page) = fetch.set.pages.get(fetch.next)
        {
            fetch.next += 1;
            let pager = &self.meta.pager;
            if page != fetch.set.missed
                && !pager.is_resident(page)
                && pager.place_of(page).is_some()
            {
                fetch.in_flight += 1;
                self.fetch(FetchKey::Page(page), Waiter::Set(id));
            }
        }
    }

    /// Takes an arrival for [`Waiter::Set`]. If that ends the set, returns its waiter and its error.
    pub fn on_set_page(
        &mut self,
        id: u64,
        arrival: &Arrival,
    ) -> Option<(Waiter, Option<FetchError>)> {
        let fetch = self.fetcher.sets.running.get_mut(id)?;
        fetch.in_flight -= 1;
        let error = arrival.error.filter(|_| arrival.key == FetchKey::Page(fetch.set.missed));
        if error.is_none() {
            self.read_set(id);
            if self.fetcher.sets.running.get_mut(id)?.in_flight > 0 {
                return None;
            }
        }
        let SetFetch { set, waiter, .. } = self.fetcher.sets.running.remove(id)?;
        self.fetcher.sets.ended.extend(set.pages);
        Some((waiter, error))
    }

    /// Releases the pages of the sets whose waiters have been resumed. It follows the eviction at the end of a turn.
    pub fn release_sets(&mut self) {
        self.meta.pager.release(&std::mem::take(&mut self.fetcher.sets.ended));
    }
}
