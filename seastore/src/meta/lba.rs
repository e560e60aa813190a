//! The LBA tree: where the block with a logical address lies, and how changes alter that.

use super::address::{self, Slot, Span, base_of};
use super::block_map::Run;
use super::change::Moved;
use super::group::{BlockRef, Group, GroupRef, set_in_place};
use super::{GROUP, Meta, RESIDENT, key};
use crate::segments::Segments;
use crate::tree::TreeError;
use crate::tree::pages::PageId;
use std::ops::Range;
use types::HObject;

/// The spans of one group that take a step to share or to give up.
const SPANS_PER_STEP: usize = 8;
/// The highest count of shares. A block that has reached it is never given up: its count is not known.
const REFS_STUCK: u16 = u16::MAX;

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

    /// The version of the address `base` that is at `place`.
    pub fn block_at(&self, base: u64, place: u32) -> Result<Option<BlockRef>, TreeError> {
        let Some(group) = self.group_ref(base / GROUP)? else { return Ok(None) };
        Ok(group.at(Slot::of(base).index, place).next().map(|(_, block)| block))
    }

    /// Shows place and checksum of `blocks` blocks from `laddr` on; `None` for those that are not
    /// there.
    pub fn blocks(
        &self,
        laddr: u64,
        blocks: u64,
        visit: &mut dyn FnMut(Option<(u32, u32)>),
    ) -> Result<(), TreeError> {
        for span in address::spans(laddr, blocks) {
            let group = self.group_ref(span.group)?;
            for slot in span.slots() {
                let block = group.as_ref().and_then(|group| group.get(slot));
                visit(block.map(|b| (b.place, b.crc)));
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
        let number = span.group;
        let first = usize::from(span.indexes.start);
        // Nearly all writes replace blocks that are there: eight bytes each, in place.
        let mut done = 0;
        let mut born = 0;
        let leaving = span.mask();
        let keeps_homes = self.keeps_homes && leaving != u64::MAX;
        let (spot, key) = (self.lba_spots.of(number), key::lba_key(number));
        self.lba.update(&mut self.pager, spot, &key, |bytes| {
            let stored = group_of(bytes);
            let has_versions = span.version != 0 || !stored.versions().is_empty();
            if has_versions || stored.changes_homes(leaving, keeps_homes) {
                return;
            }
            // A single block makes no hole, so the most frequent write is spared the work.
            let homes = (crcs.len() > 1).then(|| group_of(bytes).homes());
            for (i, crc) in crcs.iter().enumerate() {
                let old = group_of(bytes).place((first + i) as u8);
                let Some(old) = old else { return };
                set_in_place(bytes, Slot::plain((first + i) as u8), place + i as u32, *crc);
                segments.kill(old);
                segments.birth(place + i as u32);
                if homes.is_some_and(|homes| homes.home((first + i) as u8) != Some(old)) {
                    segments.vacate(old);
                }
                done += 1;
            }
        });
        if done == crcs.len() {
            return;
        }
        let mut group = self.group(number);
        let before = group.clone();
        for slot in span.slots().skip(done).filter(|_| keeps_homes) {
            if let Some(old) = group.get(slot) {
                group.keep_home(slot.index, old.place, |place| segments.of(place));
            }
        }
        for ((slot, place), &crc) in span.slots().zip(place..).zip(crcs).skip(done) {
            let old = group.get(slot);
            match old {
                Some(old) => segments.kill(old.place),
                None => born += 1,
            }
            segments.birth(place);
            group.put(slot, BlockRef { place, crc, refs: old.map_or(1, |old| old.refs) });
        }
        if leaving == u64::MAX {
            // The new blocks are in line, although older versions may still occupy the homes.
            group.forget_homes(leaving);
        }
        self.data_blocks += born;
        group.vacated_since(&before, leaving, |place| segments.vacate(place));
        self.store_group(number, &group);
    }

    pub fn group_ref(&self, number: u64) -> Result<Option<GroupRef<'_>>, TreeError> {
        let spot = self.lba_spots.of(number);
        Ok(self.lba.get(&self.pager, spot, &key::lba_key(number))?.map(group_of))
    }
    fn group(&self, number: u64) -> Group {
        self.group_ref(number).expect(RESIDENT).map_or_else(Group::default, Group::from)
    }
    fn store_group(&mut self, number: u64, group: &Group) {
        let (spot, key) = (self.lba_spots.of(number), key::lba_key(number));
        if group.is_empty() {
            self.lba.remove(&mut self.pager, spot, &key);
            return;
        }
        let mut value = std::mem::take(&mut self.scratch);
        value.clear();
        group.encode_into(&mut value);
        self.lba.insert(&mut self.pager, spot, &key, &value);
        self.scratch = value;
    }

    /// Gives up one share of each block of `runs` that is there. With `keeps_homes` their places may become homes.
    pub(super) fn drop_blocks(&mut self, runs: &[Run], keeps_homes: bool, segments: &mut Segments) {
        self.change_groups(runs, |meta, group, spans| {
            let (before, mut cleared) = (group.clone(), 0);
            for slot in spans.iter().flat_map(Span::slots) {
                let Some(block) = group.get(slot).filter(|b| b.refs != REFS_STUCK) else {
                    continue;
                };
                if keeps_homes {
                    group.keep_home(slot.index, block.place, |place| segments.of(place));
                }
                group.put(slot, BlockRef { refs: block.refs - 1, ..block });
                if block.refs == 1 {
                    segments.kill(block.place);
                    meta.data_blocks -= 1;
                    cleared |= 1 << slot.index;
                }
            }
            group.vacated_since(&before, cleared, |place| segments.vacate(place));
        });
    }
    /// One share more of each block that is there.
    pub(super) fn share_blocks(&mut self, runs: &[Run]) {
        self.change_groups(runs, |_, group, spans| {
            for slot in spans.iter().flat_map(Span::slots) {
                if let Some(block) = group.get(slot) {
                    group.put(slot, BlockRef { refs: block.refs.saturating_add(1), ..block });
                }
            }
        });
    }
    /// Changes each group that has blocks of `runs` once.
    fn change_groups(
        &mut self,
        runs: &[Run],
        mut change: impl FnMut(&mut Self, &mut Group, &[Span]),
    ) {
        let spans = runs.iter().flat_map(|run| address::spans(run.laddr, run.blocks.into()));
        let mut spans: Vec<Span> = spans.collect();
        spans.sort_unstable_by_key(|span| span.group);
        for spans in spans.chunk_by(|a, b| a.group == b.group) {
            self.steps += spans.len().div_ceil(SPANS_PER_STEP) as u64;
            let mut group = self.group(spans[0].group);
            if !group.is_empty() {
                change(self, &mut group, spans);
                self.store_group(spans[0].group, &group);
            }
        }
    }

    /// Moves blocks to consecutive places from `to` on, where their contents have been written.
    ///
    /// A block that has left its old place meanwhile stays where it is, and the new place may become its home.
    pub(super) fn move_blocks(&mut self, to: u32, moves: &[Moved], segments: &mut Segments) {
        self.steps += moves.len() as u64;
        let (mut outdated, mut found) = (Vec::new(), Vec::new());
        for (to, moved) in (to..).zip(moves) {
            let (number, index) = (moved.laddr / GROUP, (moved.laddr % GROUP) as u8);
            let Some(group) = self.group_ref(number).expect(RESIDENT) else { continue };
            // Only a salvaging mount, which leaves changes out, can have several versions at one place.
            found.extend(group.at(index, moved.from));
            if found.is_empty() {
                let may_keep = self.keeps_homes && group.has_block(index);
                outdated.extend(may_keep.then_some((number, index, to)));
                continue;
            }
            let leaves_home = group.homes().home(index) == Some(moved.from);
            // Older versions would keep the homes of gathered blocks, and draw those back.
            let ends_extent = leaves_home
                && (!group.versions().is_empty() || group.changes_homes(1 << index, false));
            for (slot, block) in found.drain(..) {
                self.update_block(slot.laddr_in(number), to, block.crc);
                segments.kill(moved.from);
                segments.birth(to);
            }
            if ends_extent {
                let mut group = self.group(number);
                group.forget_homes(1 << index);
                self.store_group(number, &group);
            }
        }
        for (number, index, place) in outdated {
            let mut group = self.group(number);
            group.keep_home(index, place, |place| segments.of(place));
            self.store_group(number, &group);
        }
    }

    /// Changes the place and the checksum of a block that exists.
    pub(super) fn update_block(&mut self, laddr: u64, place: u32, crc: u32) {
        let number = base_of(laddr) / GROUP;
        let (spot, key) = (self.lba_spots.of(number), key::lba_key(number));
        self.lba.update(&mut self.pager, spot, &key, |bytes| {
            set_in_place(bytes, Slot::of(laddr), place, crc);
        });
    }
}

/// Whether a value of the LBA tree is one.
pub(crate) fn is_group(value: &[u8]) -> bool {
    GroupRef::new(value).is_ok()
}
pub(crate) fn group_of(value: &[u8]) -> GroupRef<'_> {
    GroupRef::parse(value).expect("a page's values are checked when it is read")
}
