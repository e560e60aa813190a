//! Empties metadata segments: makes their pages dirty, so that the next checkpoint writes them elsewhere.

use super::fetch::Fetcher;
use crate::segments::Segments;
use crate::tree::pager::Pager;
use crate::tree::pages::{PageId, Pages};
use crate::tree::table::Place;
use std::collections::{BTreeMap, BTreeSet};

/// The most reads in flight. A segment has up to 16,384 pages.
const READS_MAX: usize = 64;

/// The segments that are being emptied, and their pages that have to be read before they can be made dirty.
#[derive(Default)]
pub(crate) struct Evacuation {
    segments: BTreeSet<u32>,
    /// The blocks of each page that has not been requested, and their sum.
    unread: BTreeMap<PageId, u64>,
    unread_blocks: u64,
    /// The pages in flight.
    requested: Vec<PageId>,
    blocks_in_flight: u64,
    /// The journal's newest record and the dead blocks of all metadata segments, at the last compaction.
    compacted_at: Option<(u64, u64)>,
}

impl Evacuation {
    pub fn has_pages(&self) -> bool {
        !self.unread.is_empty() || !self.requested.is_empty()
    }

    /// The blocks of the pages that are yet to become dirty.
    pub fn blocks(&self) -> u64 {
        self.unread_blocks + self.blocks_in_flight
    }

    pub fn contains(&self, segment: u32) -> bool {
        self.segments.contains(&segment)
    }

    /// The number of segments that the next checkpoint is sure to empty.
    pub fn emptied(&self) -> u64 {
        if self.has_pages() { 0 } else { self.segments.len() as u64 }
    }

    /// Forgets the segments for which `is_pending` is false.
    pub fn retain(&mut self, is_pending: impl FnMut(&u32) -> bool) {
        self.segments.retain(is_pending);
    }

    /// Whether another compaction may begin. A checkpoint leaves gaps itself, so an idle store stops when the last
    /// compaction has gained nothing.
    pub(super) fn may_gain(&mut self, sequence: u64, dead_blocks: u64) -> bool {
        if self.compacted_at.is_some_and(|(then, dead)| then == sequence && dead <= dead_blocks) {
            return false;
        }
        self.compacted_at = Some((sequence, dead_blocks));
        true
    }

    /// Makes those of the segments' `pages` dirty that are in memory, and keeps the others for [`Self::step`].
    pub(super) fn add(&mut self, pager: &mut Pager, segments: BTreeSet<&u32>, pages: Vec<PageId>) {
        self.segments.extend(segments);
        for id in pages {
            if !try_rewrite(pager, id) {
                let blocks = blocks_of(pager, id);
                self.unread_blocks += blocks;
                self.unread_blocks -= self.unread.insert(id, blocks).unwrap_or(0);
            }
        }
    }

    /// Makes the pages dirty that have arrived. Gives up those that could not be read, and returns their segments.
    pub(super) fn take_arrived(
        &mut self,
        pager: &mut Pager,
        fetcher: &Fetcher,
        segments: &Segments,
    ) -> Vec<u32> {
        self.requested.retain(|id| !try_rewrite(pager, *id));
        let failed = self.requested.extract_if(.., |id| !fetcher.is_reading_page(*id));
        let places = failed.filter_map(|id| pager.place_of(id));
        let failed: Vec<u32> =
            places.flat_map(Place::copies).map(|addr| segments.of(addr)).collect();
        self.segments.retain(|segment| !failed.contains(segment));
        failed
    }

    /// Returns the pages to read next.
    pub(super) fn step(&mut self, pager: &mut Pager) -> Vec<PageId> {
        self.blocks_in_flight = self.requested.iter().map(|id| blocks_of(pager, *id)).sum();
        let reads = self.requested.len();
        let mut next = Vec::new();
        while reads + next.len() < READS_MAX
            && let Some((id, blocks)) = self.unread.pop_first()
        {
            self.unread_blocks -= blocks;
            if !try_rewrite(pager, id) {
                self.requested.extend((!self.requested.contains(&id)).then_some(id));
                self.blocks_in_flight += blocks;
                next.push(id);
            }
        }
        next
    }
}

fn blocks_of(pager: &Pager, id: PageId) -> u64 {
    pager.place_of(id).map_or(0, Place::total_blocks)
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
        let pairs = (0..100).map(|n| (vec![n].into(), vec![n; 3000].into())).collect();
        rig.commit(vec![TxnOp::OmapSet { o: name(1), pairs }]);
        rig.checkpoint();
        let mut rig = rig.remounted();
        let pages: Vec<_> = rig.core.meta.pager.places().collect();
        rig.core.evacuate_meta_segments(&[rig.core.segments.of(pages[0].1.addr[0])]);
        while rig.core.evacuation.has_pages() {
            assert!((1..=READS_MAX).contains(&rig.core.fetcher.in_flight()));
            for done in rig.run_device() {
                let Io::Fetch { key } = done.io else { panic!("not a fetch") };
                rig.core.on_fetched(key, done.offset, done.result);
                rig.core.rewrite_fetched_pages();
            }
        }
        assert!(pages.len() > 100 && pages.iter().all(|(id, _)| rig.core.meta.pager.is_dirty(*id)));
    }
}
