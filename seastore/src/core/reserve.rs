//! The space that background work needs to go on, which is what remains when transactions have to wait.
//!
//! The cleaner needs free segments, and returns as many. Checkpoints need *page space*: the other free segments, and the
//! gaps in metadata segments. Neither takes what the other needs. docs/design/0003-seastore.md#progress

use super::{Core, RESERVE_CLEANER};
use crate::format::BLOCK;

impl Core {
    /// The free segments that a checkpoint leaves: one for the output of each victim or of the next one, and one for a
    /// journal that may soon need it.
    pub fn cleaner_reserve(&self) -> u64 {
        let is_journal_short = !self.journal.has_space(self.segments.blocks() / 2, &self.segments);
        self.claims.cleaner.victims.clamp(1, RESERVE_CLEANER) + u64::from(is_journal_short)
    }

    /// Whether the journal can take a change of the store's own of this size. One that needs another segment must leave
    /// `kept` free ones.
    pub fn can_journal(&self, blocks: u32, kept: u64) -> bool {
        self.segments.free_count() > kept || self.journal.has_space(blocks, &self.segments)
    }

    /// The same for a change that is not the cleaner's, and so must leave the output of its victims.
    pub fn can_journal_beside_cleaner(&self, blocks: u32) -> bool {
        self.can_journal(blocks, self.claims.cleaner.victims)
    }

    /// Has the journal's records confirmed by an empty one, if there is space for that.
    pub fn request_confirmation(&mut self) {
        if self.can_journal_beside_cleaner(0) {
            self.journal.request_confirmation(&mut self.segments);
        }
    }

    /// The most blocks of pages that moving this many data blocks makes dirty: a leaf for each.
    pub fn pages_of_moves(&self, blocks: u64) -> u64 {
        blocks.min(self.meta.pager.projected_blocks())
    }

    /// The blocks of pages that may still become dirty, if the next checkpoint is to leave `kept` segments free.
    pub fn page_space(&self, kept: u64) -> u64 {
        let free = self.segments.free_count().saturating_sub(kept);
        let gaps = if self.device.is_zoned() { 0 } else { self.checkpoint.gap_blocks };
        let space = free * u64::from(self.segments.blocks()) + self.meta_head_blocks() + gaps;
        space.saturating_sub(self.dirty_blocks() + self.promised_pages() + self.table_blocks())
    }

    /// The blocks that the dirty pages take, with those that long pages leave empty at the ends of segments.
    pub(super) fn dirty_blocks(&self) -> u64 {
        let (pager, segment) = (&self.meta.pager, u64::from(self.segments.blocks()));
        let dirty = pager.dirty_bytes() as u64 / BLOCK;
        match pager.longest_dirty_blocks().saturating_sub(1).min(segment / 2) {
            0 => dirty,
            tail => dirty + dirty * tail / (segment - tail),
        }
    }

    /// The blocks of pages that the victims and the evacuation may yet make dirty.
    pub(super) fn promised_pages(&self) -> u64 {
        self.claims.cleaner.pages + self.evacuation.blocks()
    }

    /// The blocks that are left in the segment to which checkpoints append.
    pub(super) fn meta_head_blocks(&self) -> u64 {
        self.checkpoint.head.map_or(0, |(_, at)| (self.segments.blocks() - at).into())
    }

    /// The free segments that stand in for gaps on a zoned device. Its gaps cannot be filled, and are sure to be worth
    /// compacting only when they amount to a third of the pages.
    pub(super) fn segments_for_gaps(&self) -> u64 {
        if !self.device.is_zoned() {
            return 0;
        }
        let allowed = self.meta.pager.projected_blocks() / 3;
        allowed.saturating_sub(self.checkpoint.gap_blocks) / u64::from(self.segments.blocks())
    }

    /// Counts the gaps again. They change only when a checkpoint starts or ends.
    pub fn count_gaps(&mut self) {
        let gaps = |(live, _): (u32, u32)| u64::from(self.segments.blocks().saturating_sub(live));
        self.checkpoint.gap_blocks = self.segments.used_meta().into_iter().map(gaps).sum();
    }

    /// Begins to empty enough sparse metadata segments to repay a checkpoint of their own.
    pub fn compact_metadata(&mut self) {
        let limit = self.dirty_bytes_limit() as u64 / BLOCK;
        let most = limit.max(self.segments.blocks().into()).max(4 * self.table_blocks());
        let sparse = self.segments.sparse_meta(most as u32);
        let in_head = self.checkpoint.head.map_or(0, |(i, at)| at - self.segments.get(i).live());
        let dead = self.checkpoint.gap_blocks + u64::from(in_head);
        if !self.affordable(&sparse).is_empty()
            && self.evacuation.may_gain(self.journal.newest(), dead)
        {
            self.evacuate_meta_segments(&sparse);
        }
    }

    /// The first of these metadata segments, as far as the next checkpoint has space for their pages.
    pub(super) fn affordable<'a>(&self, segments: &'a [u32]) -> &'a [u32] {
        let is_cleaning = self.claims.cleaner.is_cleaning();
        let mut space = self.page_space(self.cleaner_reserve() - u64::from(!is_cleaning));
        let fits = |segment: &&u32| {
            // Its own gaps are of no use to its pages.
            let live = self.segments.get(**segment).live();
            let cost = if self.device.is_zoned() { live } else { self.segments.blocks() };
            space.checked_sub(cost.into()).map(|rest| space = rest).is_some()
        };
        &segments[..segments.iter().take_while(fits).count()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rig, name, write};
    use crate::txn::TxnOp;

    #[test]
    fn transactions_leave_the_open_record_the_pages_of_victims_and_the_reserve() {
        let mut rig = Rig::new();
        let empty = rig.core.writable_bytes(0);
        rig.apply(vec![write(1, 0, 100, 1)]);
        assert!(rig.core.writable_bytes(0) < empty - 100 * BLOCK);
        rig.leave_free(rig.core.checkpoint_segments() + RESERVE_CLEANER);
        assert!(rig.core.writable_bytes(RESERVE_CLEANER) > 0);
        rig.core.claims.cleaner.pages = 512;
        assert_eq!(rig.core.writable_bytes(RESERVE_CLEANER), 0);
    }

    #[test]
    fn the_reserve_covers_the_tails_of_long_pages() {
        let mut rig = Rig::new();
        let set = |n| TxnOp::OmapSetHeader { o: name(n), header: vec![1; 512 << 10].into() };
        rig.commit((0..8).map(set).collect());
        assert!(rig.core.checkpoint_segments() > 8);
    }

    #[test]
    fn a_confirmation_waits_for_space_in_the_journal() {
        let mut rig = Rig::new();
        rig.leave_free(0);
        for _ in 0..300 {
            rig.core.request_confirmation();
            rig.core.commit();
            rig.run_device();
        }
        assert!(rig.core.is_ready());
    }
}
