//! Empties metadata segments: makes their pages dirty, so that the next checkpoint writes them elsewhere.

use super::fetch::Fetcher;
use crate::tree::pager::Pager;
use crate::tree::pages::{PageId, Pages};
use std::collections::BTreeSet;

/// The most reads in flight. A segment has up to 16,384 pages.
const READS_MAX: usize = 64;

/// The pages that have to be read before they can be made dirty.
#[derive(Default)]
pub(crate) struct Evacuation {
    unread: BTreeSet<PageId>,
    /// Those in flight, and those that could not be read.
    requested: Vec<PageId>,
}

impl Evacuation {
    pub fn has_pages(&self) -> bool {
        !self.unread.is_empty() || !self.requested.is_empty()
    }

    /// Makes those of `pages` dirty that are in memory, and keeps the others for [`Self::step`].
    pub(super) fn add(&mut self, pager: &mut Pager, mut pages: Vec<PageId>) {
        pages.retain(|id| !try_rewrite(pager, *id));
        self.unread.append(&mut pages.into_iter().collect());
    }

    /// Makes the pages dirty that have arrived, and returns those to read next.
    pub(super) fn step(&mut self, pager: &mut Pager, fetcher: &Fetcher) -> Vec<PageId> {
        self.requested.retain(|id| !try_rewrite(pager, *id));
        let reads = self.requested.iter().filter(|id| fetcher.is_reading_page(**id)).count();
        let mut next = Vec::new();
        while reads + next.len() < READS_MAX
            && let Some(id) = self.unread.pop_first()
        {
            if !try_rewrite(pager, id) {
                self.requested.extend((!self.requested.contains(&id)).then_some(id));
                next.push(id);
            }
        }
        next
    }
}

/// Returns false if the page has to be read first.
fn try_rewrite(pager: &mut Pager, id: PageId) -> bool {
    if pager.is_resident(id) {
        pager.rewrite(id);
        return true;
    }
    pager.place_of(id).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::Io;
    use crate::testing::{Rig, name};
    use crate::txn::TxnOp;

    #[test]
    fn the_pages_of_a_segment_are_read_a_few_at_a_time() {
        let mut rig = Rig::new();
        let pairs = (0..150).map(|n| (vec![n].into(), vec![n; 3000].into())).collect();
        rig.commit(vec![TxnOp::OmapSet { o: name(1), pairs }]);
        rig.checkpoint();
        let mut rig = rig.remounted();
        let pages: Vec<_> = rig.core.meta.pager.places().collect();
        rig.core.evacuate_meta_segments(&[rig.core.segments.of(pages[0].1.addr)]);
        while rig.core.evacuation.has_pages() {
            assert!((1..=READS_MAX).contains(&rig.core.fetcher.in_flight()));
            for done in rig.run_device() {
                let Io::Fetch { key } = done.io else { panic!("not a fetch") };
                rig.core.on_fetched(key, done.result);
                rig.core.rewrite_fetched_pages();
            }
        }
        assert!(pages.len() > 150 && pages.iter().all(|(id, _)| rig.core.meta.pager.is_dirty(*id)));
    }
}
