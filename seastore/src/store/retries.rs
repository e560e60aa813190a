//! Retries: the accesses that a caller repeats after a fetch.
//!
//! If the pages of one try were evicted before the next, accesses that exceed the cache would never end. So a fetch that
//! begins within a retry holds every page that the retry has asked for, until its own retry has ended. Each try then
//! gets further than the one before. Work that keeps a cursor asks for few pages in each try, and so holds few.

use crate::tree::pager::Pager;
use crate::tree::pages::PageId;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Retries {
    /// The pages that each fetch holds, by its token.
    held: BTreeMap<u64, Vec<PageId>>,
    /// The pages that were held for the retry in progress.
    current: Vec<PageId>,
}

impl Retries {
    pub fn begin(&mut self, pager: &mut Pager, token: u64) {
        self.current.extend(self.held.remove(&token).unwrap_or_default());
        pager.set_recording(true);
    }

    pub fn on_fetch(&mut self, pager: &mut Pager, token: u64) {
        let pages = pager.recorded();
        if !pages.is_empty() {
            pager.hold(&pages);
            self.held.entry(token).or_default().extend(pages);
        }
    }

    pub fn end(&mut self, pager: &mut Pager) {
        pager.set_recording(false);
        pager.release(&std::mem::take(&mut self.current));
    }
}
