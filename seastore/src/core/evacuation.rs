//! Empties metadata segments: makes their pages dirty, so that the next checkpoint writes them elsewhere.

use super::{Core, Waiter};
use crate::device::FetchKey;
use crate::root::ChunkPlace;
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
}

impl Core {
    /// Makes the pages in these segments dirty. Those that are not in memory are left to [`Core::rewrite_fetched_pages`].
    pub fn evacuate_meta_segments(&mut self, segments: &[u32]) {
        if segments.is_empty() {
            return;
        }
        let (all, segments) = (&self.segments, BTreeSet::from_iter(segments));
        let is_inside = |place: u32| segments.contains(&all.of(place));
        for (index, chunk) in self.checkpoint.places.chunks.iter().enumerate() {
            if *chunk != ChunkPlace::NONE && chunk.addr.into_iter().any(is_inside) {
                self.meta.pager.table().make_dirty(index as u32);
            }
        }
        let pages =
            segments.iter().flat_map(|segment| self.meta.pager.pages_at(all.places(**segment)));
        let (resident, unread): (Vec<_>, Vec<_>) =
            pages.partition(|id| self.meta.pager.is_resident(*id));
        resident.into_iter().for_each(|id| self.meta.pager.rewrite(id));
        self.evacuation.unread.append(&mut unread.into_iter().collect());
        self.rewrite_fetched_pages();
    }

    /// Makes the pages dirty that have arrived for [`Core::evacuate_meta_segments`], and reads the next ones.
    pub fn rewrite_fetched_pages(&mut self) {
        let mut requested = std::mem::take(&mut self.evacuation.requested);
        requested.retain(|id| !self.try_rewrite(*id));
        let mut reads = requested.iter().filter(|id| self.fetcher.is_reading_page(**id)).count();
        while reads < READS_MAX
            && let Some(id) = self.evacuation.unread.pop_first()
        {
            if !self.try_rewrite(id) {
                self.fetch(FetchKey::Page(id), Waiter::Cleaner);
                requested.extend((!requested.contains(&id)).then_some(id));
                reads += 1;
            }
        }
        self.evacuation.requested = requested;
    }

    /// Returns false if the page has to be read first.
    fn try_rewrite(&mut self, id: PageId) -> bool {
        if self.meta.pager.is_resident(id) {
            self.meta.pager.rewrite(id);
            return true;
        }
        self.meta.pager.place_of(id).is_none()
    }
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
