//! The pages that a walk over objects, or the changes that it leads to, have asked for.

use crate::core::{Core, Waiter};
use crate::device::FetchKey;
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageId};
use std::collections::BTreeSet;

/// After this many fetches without progress, pages stay in memory until they have been used.
const FETCHES_MAX: u8 = 3;

#[derive(Default)]
pub(crate) struct Pages {
    missing: BTreeSet<PageId>,
    /// What depends on these is passed over.
    unreadable: BTreeSet<PageId>,
    /// Since the last progress.
    fetches: u8,
}

impl Pages {
    /// Fetches the pages that `errors` name. Returns `false` if one cannot be had.
    pub fn fetch(&mut self, errors: &[TreeError], core: &mut Core) -> bool {
        errors.iter().all(|error| match *error {
            TreeError::Missing(MissingPage(id))
                if !self.unreadable.contains(&id) && core.meta.pager.place_of(id).is_some() =>
            {
                core.fetch(FetchKey::Page(id), Waiter::Sweep);
                self.missing.insert(id);
                true
            }
            _ => false,
        })
    }

    /// Counts a round of fetches.
    pub fn on_fetch(&mut self) {
        self.fetches = self.fetches.saturating_add(1);
    }

    pub fn is_first_fetch(&self) -> bool {
        self.fetches == 1
    }

    pub fn on_progress(&mut self) {
        self.fetches = 0;
    }

    /// Forgets the fetches that have ended.
    pub fn take_arrived(&mut self, core: &Core) {
        self.missing.retain(|id| core.fetcher.is_reading_page(*id));
    }

    pub fn is_fetching(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Whether no page may leave the cache, because more are needed at once than it holds.
    pub fn are_held(&self) -> bool {
        self.fetches >= FETCHES_MAX && self.is_fetching()
    }

    pub fn on_unreadable(&mut self, id: PageId) {
        if self.missing.contains(&id) {
            self.unreadable.insert(id);
        }
    }

    pub fn forget_unreadable(&mut self) {
        self.unreadable.clear();
    }
}
