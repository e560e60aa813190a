//! Finds the places of everything that a checkpoint writes, before it starts. So it either waits or runs to its end.
//!
//! A checkpoint normally appends to free segments. While those are short it fills *gaps* instead: the blocks of metadata
//! segments to which the newest checkpoint does not refer. Each page that it rewrites leaves a gap of its old size, so
//! that can go on without any free segment. docs/design/0003-seastore.md#progress

use crate::core::{COPIES_APART, Core};
use crate::root::ChunkPlace;
use crate::segments::Use;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Something that is written to consecutive blocks of one segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item {
    pub blocks: u32,
    /// It is a part of a chain, which has a segment to itself.
    pub is_chained: bool,
    /// The index of the earlier item of which it is the second copy.
    pub copy_of: Option<usize>,
}

impl Item {
    pub fn of(blocks: u32) -> Self {
        Self { blocks, is_chained: false, copy_of: None }
    }
}

/// Where an item goes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    pub place: u32,
    /// The blocks before it that are skipped, to keep two copies apart.
    pub padding: u32,
}

/// The gaps that a placement may fill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GapUse {
    None,
    /// Those of the segments that are not being emptied.
    Staying,
    All,
}

/// The places of all items of one checkpoint.
pub(super) struct Placement {
    positions: Vec<Option<Position>>,
    /// The number of free segments that it takes.
    taken: u64,
    /// The segments that it ends, each with the number of its written blocks.
    sealed: Vec<(u32, u32)>,
    /// The segment and the block at which the next item is appended.
    head: Option<(u32, u32)>,
    pub fills_gaps: bool,
}

impl Placement {
    /// Returns `None` if the items do not fit. No checkpoint may be running.
    pub fn find(core: &Core, items: &[Item]) -> Option<Self> {
        let attempt = |gaps, kept| Self::attempt(core, items, gaps, kept);
        let (reserve, cleaner) = (core.cleaner_reserve(), &core.claims.cleaner);
        // An idle cleaner lends as many segments as the checkpoint is going to free.
        let lent = if cleaner.is_cleaning() { 0 } else { core.freed_by_checkpoint() };
        let appended = if core.is_short() { None } else { attempt(GapUse::None, reserve) };
        appended
            .or_else(|| attempt(GapUse::Staying, reserve.saturating_sub(lent)))
            .or_else(|| attempt(GapUse::All, if cleaner.is_stalled { 0 } else { reserve }))
    }

    /// Fills gaps, and appends the other items in their order. `kept` segments must stay free.
    fn attempt(core: &Core, items: &[Item], gaps: GapUse, kept: u64) -> Option<Self> {
        let mut this = Self {
            positions: vec![None; items.len()],
            taken: 0,
            sealed: Vec::new(),
            head: core.checkpoint.head,
            fills_gaps: false,
        };
        // The rebuild of a page reads places that have become gaps since it began.
        if gaps != GapUse::None && !core.device.is_zoned() && !core.fetcher.is_rebuilding() {
            this.fill_gaps(Gaps::new(core, gaps), items);
        }
        let usable = core.segments.free_count().saturating_sub(kept);
        let mut free = core.segments.next_free().take(usable as usize);
        for (index, item) in items.iter().enumerate() {
            if this.positions[index].is_none() {
                this.positions[index] = Some(this.append(core, item, &mut free)?);
            }
        }
        Some(this)
    }

    fn first_copy(&self, item: &Item) -> Option<u32> {
        Some(self.positions[item.copy_of?]?.place)
    }

    /// The largest items choose first, because a single block fits anywhere.
    fn fill_gaps(&mut self, mut gaps: Gaps<'_>, items: &[Item]) {
        let mut order: Vec<usize> = (0..items.len()).filter(|i| !items[*i].is_chained).collect();
        order.sort_by_key(|index| Reverse(items[*index].blocks));
        for index in order {
            let place = gaps.take(items[index].blocks, self.first_copy(&items[index]));
            self.positions[index] = place.map(|place| Position { place, padding: 0 });
            self.fills_gaps |= place.is_some();
        }
    }

    fn append(
        &mut self,
        core: &Core,
        item: &Item,
        free: &mut impl Iterator<Item = u32>,
    ) -> Option<Position> {
        loop {
            if let Some((segment, at)) = self.head.take() {
                let places = core.segments.places(segment);
                let place = apart_from(self.first_copy(item), places.start + at);
                if place + item.blocks <= places.end && (at == 0 || !item.is_chained) {
                    self.head = Some((segment, place + item.blocks - places.start));
                    self.sealed.extend(self.head.take_if(|_| item.is_chained));
                    return Some(Position { place, padding: place - places.start - at });
                }
                self.sealed.push((segment, at));
            }
            self.head = Some((free.next()?, 0));
            self.taken += 1;
        }
    }

    /// Takes the space, and returns the position of each item.
    pub fn reserve(self, core: &mut Core, items: &[Item]) -> Vec<Position> {
        let positions: Vec<Position> = self.positions.into_iter().flatten().collect();
        for _ in 0..self.taken {
            core.segments.allocate(Use::Meta);
        }
        for (item, position) in items.iter().zip(&positions) {
            let blocks = if item.is_chained { core.segments.blocks() } else { item.blocks };
            core.segments.meta_birth(position.place, blocks);
        }
        for (segment, blocks) in self.sealed {
            core.segments.seal(segment, Use::MetaClosed, blocks);
        }
        core.checkpoint.head = self.head;
        core.count_gaps();
        positions
    }
}

/// The first place from `place` on that is far enough from the other copy.
fn apart_from(copy: Option<u32>, place: u32) -> u32 {
    let near = copy.filter(|copy| copy.abs_diff(place) < COPIES_APART);
    near.map_or(place, |copy| copy + COPIES_APART)
}

/// The gaps of the metadata segments. A segment is searched only when the sparser ones do not suffice.
struct Gaps<'a> {
    core: &'a Core,
    /// The live blocks and the number of each segment that has not been searched, the sparsest last.
    unsearched: Vec<(u32, u32)>,
    /// The blocks of the roots and the chunks of the page table, by their places.
    table: BTreeMap<u32, u32>,
    /// The length and the start of each gap that has been found.
    found: BTreeSet<(u32, u32)>,
}

impl<'a> Gaps<'a> {
    fn new(core: &'a Core, gaps: GapUse) -> Self {
        let mut unsearched = core.segments.used_meta();
        unsearched.retain(|(_, i)| gaps == GapUse::All || !core.evacuation.contains(*i));
        unsearched.reverse();
        let places = &core.checkpoint.places;
        let chunks = places.chunks.iter().filter(|chunk| **chunk != ChunkPlace::NONE);
        let chunks = chunks.flat_map(|chunk| chunk.addr.map(|addr| (addr, 1)));
        let roots = places.root.iter().flat_map(|root| root.addr.map(|addr| (addr, root.blocks)));
        Self { core, unsearched, table: chunks.chain(roots).collect(), found: BTreeSet::new() }
    }

    /// Takes blocks from the smallest gap that has them.
    fn take(&mut self, blocks: u32, copy: Option<u32>) -> Option<u32> {
        let fits = |(len, start): &&(u32, u32)| apart_from(copy, *start) + blocks <= start + len;
        loop {
            if let Some(&(len, start)) = self.found.range((blocks, 0)..).find(fits) {
                let place = apart_from(copy, start);
                self.found.remove(&(len, start));
                self.add(start..place);
                self.add(place + blocks..start + len);
                return Some(place);
            }
            let size = self.core.segments.blocks();
            let (_, segment) = self.unsearched.pop_if(|(live, _)| *live + blocks <= size)?;
            self.search(segment);
        }
    }

    fn search(&mut self, segment: u32) {
        let places = self.core.segments.places(segment);
        let pages = self.core.meta.pager.places_at(places.clone());
        let mut used: Vec<_> = pages.map(|page| (page.addr, u32::from(page.blocks))).collect();
        used.extend(self.table.range(places.clone()).map(|(addr, blocks)| (*addr, *blocks)));
        used.sort_unstable();
        let mut start = places.start;
        for (addr, blocks) in used {
            self.add(start..addr);
            start = addr + blocks;
        }
        self.add(start..places.end);
    }

    fn add(&mut self, gap: Range<u32>) {
        if !gap.is_empty() {
            self.found.insert((gap.end - gap.start, gap.start));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpointer::Checkpointer;
    use crate::testing::{Rig, name, set_pages};
    use crate::txn::TxnOp;
    use types::hash::crc32c;

    /// Every second page of its first metadata segments is dead.
    fn with_gaps() -> Rig {
        let mut rig = Rig::new();
        for step in [1, 2] {
            rig.commit(vec![set_pages((0..600).step_by(step), 1)]);
            rig.checkpoint();
        }
        let (segment, at) = rig.core.checkpoint.head.take().unwrap();
        rig.core.segments.seal(segment, Use::MetaClosed, at);
        rig
    }

    /// The places and the checksums of the pages, chunks and roots of the newest checkpoint.
    fn blocks_of(core: &Core) -> Vec<(u32, u32)> {
        let places = &core.checkpoint.places;
        let chunks = places.chunks.iter().map(|chunk| (chunk.addr, chunk.crc));
        let table = chunks.chain(places.root.map(|root| (root.addr, root.crc)));
        assert!(table.clone().all(|([a, b], _)| a.abs_diff(b) >= COPIES_APART));
        let pages = core.meta.pager.places().map(|(_, page)| (page.addr, page.crc));
        pages.chain(table.flat_map(|(addr, crc)| addr.map(|addr| (addr, crc)))).collect()
    }

    #[test]
    fn checkpoints_need_no_free_segment_and_overwrite_nothing_of_the_previous_one() {
        let mut rig = with_gaps();
        for round in 0..8u16 {
            let keys =
                (0..4).map(|n| (140 * n + 3 * round).to_be_bytes().to_vec().into()).collect();
            let removal = TxnOp::OmapRemove { o: name(9), keys };
            rig.commit(vec![set_pages((round..600).step_by(5), round as u8), removal]);
            let (previous, taken) = (blocks_of(&rig.core), rig.leave_free(0));
            // Without a compaction the gaps stay.
            rig.core.claims.cleaner.pages = 1 << 20;
            rig.checkpoint();
            rig.core.claims.cleaner.pages = 0;
            for (place, crc) in previous.into_iter().chain(blocks_of(&rig.core)) {
                assert_eq!(crc32c(!0, rig.disk.block_mut(rig.core.device_offset(place))), crc);
            }
            rig.core.segments.deposit(&taken);
        }
        assert_eq!(blocks_of(&rig.remounted().core), blocks_of(&rig.core));
    }

    #[test]
    fn a_freed_page_is_no_gap_while_the_newest_checkpoint_has_it() {
        let mut rig = with_gaps();
        let previous = blocks_of(&rig.core);
        let keys = (0..100u16).map(|key| key.to_be_bytes().to_vec().into()).collect();
        rig.commit(vec![TxnOp::OmapRemove { o: name(9), keys }]);
        let mut gaps = Gaps::new(&rig.core, GapUse::All);
        let gaps: Vec<u32> = std::iter::from_fn(|| gaps.take(1, None)).collect();
        assert!(!gaps.is_empty() && previous.iter().all(|(place, _)| !gaps.contains(place)));
    }

    #[test]
    fn gaps_come_first_only_while_transactions_wait() {
        let (core, items) = (&with_gaps().core, [Item::of(1); 50]);
        assert!(!Placement::find(core, &items).unwrap().fills_gaps);
        core.claims.want_free_bytes(32 << 20);
        assert_eq!(Placement::find(core, &items).unwrap().taken, 0);
    }

    #[test]
    fn a_checkpoint_waits_for_space_and_takes_the_reserve_only_from_a_stalled_cleaner() {
        let (mut rig, mut checkpointer) = (Rig::new(), Checkpointer::default());
        rig.commit(vec![set_pages(0..10, 1)]);
        rig.leave_free(1);
        rig.core.checkpoint.is_requested = true;
        assert!(!checkpointer.step(&mut rig.core) && rig.run_device().is_empty());
        assert!(rig.core.is_ready() && rig.core.segments.free_count() == 1);
        rig.core.claims.cleaner.is_stalled = true;
        rig.checkpoint();
    }

    #[test]
    fn a_cleaner_without_a_victim_has_metadata_compacted() {
        let core = &mut with_gaps().core;
        core.claims.want_free_bytes(32 << 20);
        crate::cleaner::Cleaner::default().step(core);
        assert!(core.evacuation.emptied() > 0);
    }

    #[test]
    fn a_compaction_needs_space_and_is_repeated_only_after_a_gain() {
        let core = &mut with_gaps().core;
        core.claims.cleaner.pages = 1 << 20;
        core.compact_metadata();
        assert_eq!(core.evacuation.emptied(), 0);
        core.claims.cleaner.pages = 0;
        for is_first in [true, false] {
            core.compact_metadata();
            assert_eq!(core.evacuation.emptied() > 0, is_first);
            core.evacuation.retain(|_| false);
        }
    }
}
