//! The LBA tree: where the block with a logical address lies, and how changes alter that.

use super::address::{self, Slot, Span, base_of};
use super::block_map::Run;
use super::change::Moved;
use super::group::bundle::{Carrier, member_at};
use super::group::{BlockRef, GroupMut, GroupRef, Step, Survivor, is_old};
use super::stored_block::StoredBlock;
use super::{GROUP, Meta, RESIDENT, key};
use crate::segments::Segments;
use crate::tree::TreeError;
use crate::tree::pack::pack;
use crate::tree::page::{PAGE_BYTES, Page, PageKind};
use crate::tree::pages::{PageId, Pages};
use std::ops::Range;
use types::HObject;

/// The spans of one group that take a step to share or to give up.
const SPANS_PER_STEP: usize = 8;

impl Meta {
    /// The leaf that holds a group of blocks or will.
    pub fn touch_group(&self, group: u64) -> Result<Option<PageId>, TreeError> {
        let spot = self.lba_spots.of(group);
        let found = self.lba.touch(&self.pager, spot, &key::lba_key(group))?;
        Ok(found.map(|(leaf, _)| leaf))
    }

    /// What is known of one block.
    pub fn block(&self, laddr: u64) -> Result<Option<(u32, u32, u16)>, TreeError> {
        let Some(group) = self.group_ref(base_of(laddr) / GROUP)? else { return Ok(None) };
        Ok(group.get(Slot::of(laddr)).map(|b| (b.place, b.crc, b.refs)))
    }

    /// Where the bytes of one block are.
    pub fn stored_block(&self, laddr: u64) -> Result<Option<StoredBlock>, TreeError> {
        let Some(group) = self.group_ref(base_of(laddr) / GROUP)? else { return Ok(None) };
        Ok(group.get(Slot::of(laddr)).map(|block| group.locate(block)))
    }

    /// The version of the address `base` that is at `place`.
    pub fn block_at(&self, base: u64, place: u32) -> Result<Option<Survivor>, TreeError> {
        let Some(group) = self.group_ref(base / GROUP)? else { return Ok(None) };
        Ok(group.survivor_at(Slot::of(base).index, place))
    }

    /// Shows `blocks` blocks from `laddr` on; `None` for those that are not there.
    pub fn blocks(
        &self,
        laddr: u64,
        blocks: u64,
        visit: &mut impl FnMut(Option<StoredBlock>),
    ) -> Result<(), TreeError> {
        for span in address::spans(laddr, blocks) {
            let group = self.group_ref(span.group)?;
            for slot in span.slots() {
                visit(group.as_ref().and_then(|group| Some(group.locate(group.get(slot)?))));
            }
        }
        Ok(())
    }

    /// Asks for the pages that say where these blocks of an object are, and goes on past missing ones.
    pub fn use_groups(&self, o: &HObject, blocks: Range<u32>) {
        let Ok(Some(onode)) = self.onode_ref(o) else { return };
        for run in onode.overlaps(blocks.start, blocks.end) {
            let groups = address::groups(run.laddr, run.blocks.into());
            groups.for_each(|group| _ = self.touch_group(group));
        }
    }

    /// Puts blocks, of which no other object has a share, at `place` and following.
    pub(super) fn set_blocks(
        &mut self,
        laddr: u64,
        place: u32,
        crcs: &[u32],
        segments: &mut Segments,
    ) {
        let mut done = 0;
        for span in address::spans(laddr, crcs.len() as u64) {
            let own = &crcs[done..done + span.indexes.len()];
            self.set_in_group(&span, place + done as u32, own, segments);
            done += own.len();
        }
    }

    fn set_in_group(&mut self, span: &Span, place: u32, crcs: &[u32], segments: &mut Segments) {
        self.steps += 1;
        let is_whole = span.mask() == u64::MAX;
        let keeps_homes = self.keeps_homes && !is_whole;
        let mut born = crcs.len() as u64;
        self.change_blocks(span.group, segments, |group, segments| {
            let (homes, mut left) = (group.homes(), Vec::new());
            for slot in span.slots() {
                let Some(old) = group.get(slot).filter(is_plain_block) else { continue };
                if keeps_homes {
                    group.leave(slot.index, old.place, |place| segments.of(place));
                }
                segments.kill(old.place);
                born -= 1;
                // A single block makes no hole, so the most frequent write is spared that work.
                left.extend((crcs.len() > 1).then_some((slot.index, old.place)));
            }
            (place..).take(crcs.len()).for_each(|place| segments.birth(place));
            let is_plain = |(slot, block): (Slot, BlockRef)| slot.version == 0 && block.refs == 1;
            if span.version == 0 && (group.is_empty() || is_whole && group.iter().all(is_plain)) {
                group.replace_all(span, place, crcs);
            } else {
                for ((slot, place), &crc) in span.slots().zip(place..).zip(crcs) {
                    let refs = group.get(slot).map_or(1, |old| old.refs);
                    group.put(slot, BlockRef { place, crc, refs });
                }
            }
            if is_whole {
                // The new blocks are in line, although older versions may still occupy the homes.
                group.forget_homes(u64::MAX);
            }
            group.vacate(&homes, &left, |place| segments.vacate(place));
        });
        self.data_blocks += born;
    }

    #[inline(always)]
    pub fn group_ref(&self, number: u64) -> Result<Option<GroupRef<'_>>, TreeError> {
        let spot = self.lba_spots.of(number);
        Ok(self.lba.get(&self.pager, spot, &key::lba_key(number))?.map(group_of))
    }

    /// Lets `change` alter a group, which may be empty before or afterwards. No page becomes dirty
    /// if it stays the same.
    pub fn change_group(&mut self, number: u64, change: impl FnOnce(&mut GroupMut)) {
        let (spot, key) = (self.lba_spots.of(number), key::lba_key(number));
        let stored = self.lba.get(&self.pager, spot, &key).expect(RESIDENT);
        let scratch = std::mem::take(&mut self.scratch);
        let mut group = stored.map_or_else(GroupRef::empty, group_of).edit(scratch);
        change(&mut group);
        let is_empty = group.is_empty();
        self.scratch = group.finish();
        if is_empty {
            self.lba.remove(&mut self.pager, spot, &key);
        } else if stored != Some(&self.scratch) {
            self.lba.insert(&mut self.pager, spot, &key, &self.scratch);
        }
    }

    /// Gives up one share of each block of `runs` that is there. With `keeps_homes` their places may become homes.
    pub(super) fn drop_blocks(&mut self, runs: &[Run], keeps_homes: bool, segments: &mut Segments) {
        let mut freed = 0;
        let mut drop_from = |group: &mut GroupMut, spans: &[Span], segments: &mut Segments| {
            let (homes, mut left) = (group.homes(), Vec::new());
            for slot in spans.iter().filter(|_| keeps_homes).flat_map(Span::slots) {
                if let Some(block) = group.get(slot).filter(is_plain_block) {
                    group.leave(slot.index, block.place, |place| segments.of(place));
                }
            }
            group.step_refs(spans, Step::Remove, |slot, place| left.push((slot.index, place)));
            left.retain(|(_, place)| member_at(*place).is_none());
            left.iter().for_each(|(_, place)| segments.kill(*place));
            freed += left.len() as u64;
            group.vacate(&homes, &left, |place| segments.vacate(place));
        };
        self.for_each_group(runs, |meta, spans| {
            meta.change_blocks(spans[0].group, segments, |group, all| drop_from(group, spans, all))
        });
        self.data_blocks -= freed;
    }

    /// One share more of each block that is there.
    pub(super) fn share_blocks(&mut self, runs: &[Run]) {
        self.for_each_group(runs, |meta, spans| {
            meta.change_group(spans[0].group, |group| group.step_refs(spans, Step::Add, |_, _| {}))
        });
    }

    /// Visits each group that has addresses of `runs` once.
    fn for_each_group(&mut self, runs: &[Run], mut visit: impl FnMut(&mut Self, &[Span])) {
        let spans = runs.iter().flat_map(|run| address::spans(run.laddr, run.blocks.into()));
        let mut spans: Vec<Span> = spans.collect();
        spans.sort_unstable_by_key(|span| span.group);
        for spans in spans.chunk_by(|a, b| a.group == b.group) {
            self.steps += spans.len().div_ceil(SPANS_PER_STEP) as u64;
            visit(self, spans);
        }
    }

    /// Moves blocks to consecutive places from `to` on, where their contents have been written.
    ///
    /// A block that has left its old place meanwhile stays where it is, and the new place may become its home.
    pub(super) fn move_blocks(&mut self, to: u32, moves: &[Moved], segments: &mut Segments) {
        self.steps += moves.len() as u64;
        let (mut places, mut outdated, keeps_homes) = (to.., Vec::new(), self.keeps_homes);
        for moves in moves.chunk_by(|a, b| a.laddr / GROUP == b.laddr / GROUP) {
            self.change_group(moves[0].laddr / GROUP, |group| {
                let mut carriers = group.carriers();
                for (moved, to) in moves.iter().zip(&mut places) {
                    let index = Slot::of(moved.laddr).index;
                    if !move_block(group, index, moved.from, to, segments)
                        && !move_carrier(&mut carriers, index, moved.from, to, segments)
                        && group.has_block(index)
                    {
                        outdated.push((moved.laddr, to));
                    }
                }
                if let Some(moved) = group.bundle().map(|bundle| bundle.at(&carriers)) {
                    group.set_bundle(Some(&moved));
                }
                if !keeps_homes {
                    // The run that made the move may have known more members, and dropped their extent.
                    group.forget_homes(u64::MAX);
                }
            });
        }
        if !self.keeps_homes {
            return;
        }
        for (laddr, place) in outdated {
            self.change_group(laddr / GROUP, |group| {
                group.keep_home(Slot::of(laddr).index, place, |place| segments.of(place));
            });
        }
    }

    /// Changes the place and the checksum of a block that exists.
    pub(super) fn update_block(&mut self, laddr: u64, place: u32, crc: u32) {
        self.change_group(base_of(laddr) / GROUP, |group| {
            if let Some(block) = group.get(Slot::of(laddr)) {
                group.put(Slot::of(laddr), BlockRef { place, crc, ..block });
            }
        });
    }

    /// Frees a page if the leaf of this group and some of its neighbours in memory fit in fewer. Up
    /// to [`crate::tree::PACKED_LEAVES_MAX`] leaves and their parent become dirty then.
    ///
    /// Old groups stay in their leaves, so that a conversion which visits each page once meets them
    /// all.
    pub fn pack_leaves(&mut self, group: u64) {
        pack(&mut self.lba, &mut self.pager, &key::lba_key(group), |leaf| !has_old_groups(leaf));
    }

    /// Gives the old groups of a leaf the new encoding, and then [packs](Self::pack_leaves) it,
    /// which may free it.
    ///
    /// It splits no page: a group that would outgrow the leaf stays as it is until it is written.
    /// The error names the leaf or a page above it, and nothing has changed then.
    pub fn convert_leaf(&mut self, id: PageId) -> Result<(), TreeError> {
        let leaf = self.pager.get(id)?;
        if !has_old_groups(leaf) {
            return Ok(());
        }
        let (mut converted, mut leaf_bytes) = (Vec::new(), leaf.used_bytes());
        for item in (0..leaf.len()).filter(|item| is_old(leaf.value(*item))) {
            let Ok(number) = key::lba_group(leaf.key(item)) else { continue };
            if self.touch_group(number)? != Some(id) {
                continue;
            }
            let value = group_of(leaf.value(item)).edit(Vec::new()).finish();
            let bytes = leaf_bytes - leaf.value(item).len() + value.len();
            if bytes <= PAGE_BYTES {
                leaf_bytes = bytes;
                converted.push((number, item, value));
            }
        }
        let Some(&(number, ..)) = converted.first() else { return Ok(()) };
        let leaf = self.pager.get_mut(id);
        converted.iter().for_each(|(_, item, value)| leaf.replace(*item, value));
        self.pack_leaves(number);
        Ok(())
    }
}

/// Moves the version of the block `index` that is at `from`. Returns whether there is one.
fn move_block(
    group: &mut GroupMut,
    index: u8,
    from: u32,
    to: u32,
    segments: &mut Segments,
) -> bool {
    let mut has_moved = false;
    // Only a salvaging mount, which leaves changes out, can have several versions at one place.
    while from != to
        && let Some((slot, block)) = group.at(index, from)
    {
        group.put(slot, BlockRef { place: to, ..block });
        segments.kill(from);
        segments.birth(to);
        has_moved = true;
    }
    if has_moved && group.homes().home(index) == Some(from) {
        // Older versions would keep the homes of gathered blocks, and draw those back.
        if group.version_count() > 0 {
            group.forget_homes(1 << index);
        }
        group.prune_homes();
    }
    has_moved
}

/// The same for a carrier.
fn move_carrier(
    carriers: &mut [Carrier],
    index: u8,
    from: u32,
    to: u32,
    all: &mut Segments,
) -> bool {
    let Some(carrier) = carriers.iter_mut().find(|it| it.is(index, from)) else { return false };
    carrier.place = to;
    all.kill(from);
    all.birth(to);
    true
}

fn is_plain_block(block: &BlockRef) -> bool {
    member_at(block.place).is_none()
}

/// Whether a page is a leaf of the LBA tree that has groups of the old encoding. It looks only at
/// their lengths.
pub(crate) fn has_old_groups(page: &Page) -> bool {
    page.kind() == PageKind::Lba
        && page.level() == 0
        && (0..page.len()).any(|item| is_old(page.value(item)))
}

/// Whether a value of the LBA tree is one.
pub(crate) fn is_group(value: &[u8]) -> bool {
    GroupRef::new(value).is_ok()
}
#[inline(always)]
pub(crate) fn group_of(value: &[u8]) -> GroupRef<'_> {
    GroupRef::parse(value).expect("a page's values are checked when it is read")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::change::Change;
    use crate::testing::{Rig, write};

    /// Gives all groups, which have only plain blocks, the old encoding in full leaves. Returns
    /// those leaves.
    fn make_old(meta: &mut Meta, groups: u64) -> Vec<PageId> {
        let old = |number| {
            let blocks: Vec<_> = meta.group_ref(number).unwrap().unwrap().iter().collect();
            let present: u64 = blocks.iter().map(|(slot, _)| 1 << slot.index).sum();
            let blocks = blocks.iter().map(|(_, b)| u64::from(b.place) | u64::from(b.crc) << 32);
            [present, 0].into_iter().chain(blocks).flat_map(u64::to_le_bytes).collect()
        };
        let values: Vec<Vec<u8>> = (0..groups).map(old).collect();
        for (number, value) in (0..).zip(values) {
            meta.lba.insert(&mut meta.pager, &Default::default(), &key::lba_key(number), &value);
        }
        leaves(meta, groups)
    }

    fn leaves(meta: &Meta, groups: u64) -> Vec<PageId> {
        let mut leaves: Vec<_> = (0..groups).filter_map(|n| meta.touch_group(n).unwrap()).collect();
        leaves.dedup();
        leaves
    }

    fn old_rig() -> (Rig, Vec<PageId>) {
        let mut rig = Rig::new();
        for part in 0..20 {
            rig.commit(vec![write(1, part * 192, 192, part as u8)]);
            rig.checkpoint();
        }
        let leaves = make_old(&mut rig.core.meta, 60);
        (rig, leaves)
    }

    #[test]
    fn a_move_ends_the_homes_of_its_group_while_none_are_derived() {
        for keeps_homes in [true, false] {
            let mut rig = Rig::new();
            rig.commit(vec![write(1, 0, 8, 1), write(1, 3, 1, 2)]);
            rig.core.meta.keeps_homes = keeps_homes;
            let (laddr, from) = rig.locate(1, 3);
            rig.core.change(Change::Move { to: from + 9, moves: vec![Moved { laddr, from }] });
            let group = rig.core.meta.group_ref(laddr / GROUP).unwrap().unwrap();
            assert_eq!(group.homes().members() != 0, keeps_homes);
        }
    }

    #[test]
    fn one_visit_of_each_old_leaf_converts_and_packs_all() {
        let (mut rig, old) = old_rig();
        let meta = &mut rig.core.meta;
        let blocks = |meta: &Meta| (0..60 * 64).map(|n| meta.block(n).unwrap()).collect::<Vec<_>>();
        let before = blocks(meta);
        for id in &old {
            assert!(has_old_groups(meta.pager.get(*id).unwrap()));
            meta.convert_leaf(*id).unwrap();
        }
        let new = leaves(meta, 60);
        assert!(old.len() >= 9 && new.len() == 5, "{} and {}", old.len(), new.len());
        assert!(new.iter().all(|id| !has_old_groups(meta.pager.get(*id).unwrap())));
        assert_eq!(blocks(meta), before);
    }

    #[test]
    fn an_old_group_is_converted_when_it_is_written_and_its_block_gets_a_home() {
        let (mut rig, _) = old_rig();
        let (_, home) = rig.locate(1, 70);
        rig.commit(vec![write(1, 70, 1, 99)]);
        let meta = &rig.core.meta;
        let stored = |n| meta.lba.get(&meta.pager, &Default::default(), &key::lba_key(n)).unwrap();
        assert_eq!([0, 1, 2].map(|n| is_old(stored(n).unwrap())), [true, false, true]);
        assert_eq!(group_of(stored(1).unwrap()).homes().home(6), Some(home));
    }

    #[test]
    fn packing_leaves_old_groups_where_they_are() {
        let (mut rig, _) = old_rig();
        let meta = &mut rig.core.meta;
        for number in (0..60).filter(|number| number % 7 > 3) {
            meta.lba.remove(&mut meta.pager, &Default::default(), &key::lba_key(number));
        }
        let before = leaves(meta, 60);
        (0..60).for_each(|number| meta.pack_leaves(number));
        assert_eq!(leaves(meta, 60), before);
        (0..60).for_each(|n| pack(&mut meta.lba, &mut meta.pager, &key::lba_key(n), |_| true));
        assert!(leaves(meta, 60).len() < before.len());
    }

    #[test]
    fn a_conversion_splits_no_leaf() {
        let meta = &mut Rig::new().core.meta;
        // Two blocks out of line take five bytes more in the new encoding.
        let value = [3, 0, 100, 7].map(u64::to_le_bytes).concat();
        for number in 0..84 {
            meta.lba.insert(&mut meta.pager, &Default::default(), &key::lba_key(number), &value);
        }
        let leaf = meta.lba.root;
        meta.convert_leaf(leaf).unwrap();
        let page = meta.pager.get(leaf).unwrap();
        assert!(meta.lba.root == leaf && page.encoded_len() == PAGE_BYTES);
        assert!(!is_old(page.value(0)) && is_old(page.value(83)));
    }
}
