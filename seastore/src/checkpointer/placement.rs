//! Finds the places of everything that a checkpoint writes, before it starts. So it either waits or runs to its end.
//!
//! Small items are appended in *runs*: their first copies, and then their second ones. So both are in one segment, and
//! emptying that rewrites no more than it holds.
//!
//! A checkpoint normally appends to free segments. While those are short it fills *gaps* instead: the blocks of metadata
//! segments to which the newest checkpoint does not refer. Each page that it rewrites leaves a gap of its old size, so
//! that can go on without any free segment. docs/design/0003-seastore.md#progress

use crate::core::{COPIES_APART, Core};
use crate::segments::Use;
use crate::tree::table::Place;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A run ends after this many items, because their bytes stay in memory until then.
const RUN_ITEMS_MAX: usize = 8192;

/// A page or a root.
#[derive(Debug, Clone, Copy)]
pub(super) struct Item {
    pub blocks: u32,
    pub copies: u8,
}

impl Item {
    /// Whether it is appended in a run. Larger ones would leave too much of a segment empty.
    pub fn is_small(&self, segment_blocks: u32) -> bool {
        self.blocks <= segment_blocks / 16
    }
}

/// Consecutive blocks of one segment: a copy of an item, or a part of one that is in a chain of segments.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent {
    pub item: usize,
    pub copy: usize,
    /// The item's first block here.
    pub from: u32,
    pub blocks: u32,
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
    /// In the order in which they are written. The items first appear in their own order.
    extents: Vec<Extent>,
    /// The second copies that follow the first ones of the current run, and their blocks. They have no place yet.
    run: Vec<Extent>,
    run_blocks: u32,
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
        let (reserve, cleaner) = (core.cleaner_reserve(), core.claims.cleaner());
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
            extents: Vec::with_capacity(2 * items.len()),
            run: Vec::new(),
            run_blocks: 0,
            taken: 0,
            sealed: Vec::new(),
            head: core.checkpoint.head,
            fills_gaps: false,
        };
        let in_gaps = match gaps != GapUse::None && !core.device.is_zoned() {
            true => Gaps::new(core, gaps).fill(items),
            false => vec![[None; 2]; items.len()],
        };
        let usable = core.segments.free_count().saturating_sub(kept);
        let free = &mut core.segments.next_free().take(usable as usize);

        for (index, (item, mut places)) in items.iter().zip(in_gaps).enumerate() {
            let blocks = item.blocks;
            let extent = |copy| Extent { item: index, copy, from: 0, blocks, place: 0, padding: 0 };
            if places == [None; 2] && item.is_small(core.segments.blocks()) {
                this.append_to_run(core, extent(0), (item.copies > 1).then(|| extent(1)), free)?;
                continue;
            }
            for copy in 0..item.copies.into() {
                if let Some(place) = places[copy] {
                    this.extents.push(Extent { place, ..extent(copy) });
                    this.fills_gaps = true;
                } else {
                    places[copy] = Some(this.append_alone(core, extent(copy), places[0], free)?);
                }
            }
        }
        this.end_run(core);
        Some(this)
    }

    /// The blocks that are left in the segment that is appended to.
    fn room(&self, core: &Core) -> u32 {
        self.head.map_or(0, |(_, at)| core.segments.blocks() - at)
    }

    fn next_segment(&mut self, free: &mut impl Iterator<Item = u32>) -> Option<()> {
        self.sealed.extend(self.head.replace((free.next()?, 0)));
        self.taken += 1;
        Some(())
    }

    /// Appends an extent for which there is room, and returns its place.
    fn push(&mut self, core: &Core, extent: Extent) -> u32 {
        let (segment, at) = self.head.as_mut().expect("there is room");
        let place = core.segments.start(*segment) + *at + extent.padding;
        *at += extent.padding + extent.blocks;
        self.extents.push(Extent { place, ..extent });
        place
    }

    fn append_to_run(
        &mut self,
        core: &Core,
        first: Extent,
        second: Option<Extent>,
        free: &mut impl Iterator<Item = u32>,
    ) -> Option<()> {
        let second_blocks = second.map_or(0, |second| second.blocks);
        let fits = |this: &Self| {
            let seconds = this.run_blocks + second_blocks;
            first.blocks + run_padding(seconds) + seconds <= this.room(core)
        };
        if !fits(self) || self.run.len() >= RUN_ITEMS_MAX {
            self.end_run(core);
        }
        if !fits(self) {
            self.next_segment(free)?;
        }

        self.push(core, first);
        self.run.extend(second);
        self.run_blocks += second_blocks;
        Some(())
    }

    fn end_run(&mut self, core: &Core) {
        let mut padding = run_padding(std::mem::take(&mut self.run_blocks));
        for second in std::mem::take(&mut self.run) {
            self.push(core, Extent { padding: std::mem::take(&mut padding), ..second });
        }
    }

    /// Appends one copy of an item outside a run, away from the `other` one. Returns its first place.
    fn append_alone(
        &mut self,
        core: &Core,
        whole: Extent,
        other: Option<u32>,
        free: &mut impl Iterator<Item = u32>,
    ) -> Option<u32> {
        self.end_run(core);
        let segment_blocks = core.segments.blocks();
        if whole.blocks > segment_blocks {
            return self.append_chain(core, whole, free);
        }
        loop {
            if let Some((segment, at)) = self.head {
                let next = core.segments.start(segment) + at;
                let padding = apart_from(other, next) - next;
                if padding + whole.blocks <= self.room(core) {
                    return Some(self.push(core, Extent { padding, ..whole }));
                }
            }
            self.next_segment(free)?;
        }
    }

    /// Each part has a segment to itself.
    fn append_chain(
        &mut self,
        core: &Core,
        whole: Extent,
        free: &mut impl Iterator<Item = u32>,
    ) -> Option<u32> {
        let (segment_blocks, mut first) = (core.segments.blocks(), None);
        for from in (0..whole.blocks).step_by(segment_blocks as usize) {
            self.next_segment(free)?;
            let blocks = segment_blocks.min(whole.blocks - from);
            first = first.or(Some(self.push(core, Extent { from, blocks, ..whole })));
        }
        self.sealed.extend(self.head.take());
        first
    }

    /// Takes the space, and returns the extents.
    pub fn reserve(self, core: &mut Core, items: &[Item]) -> Vec<Extent> {
        for _ in 0..self.taken {
            core.segments.allocate(Use::Meta);
        }
        let (segment_blocks, mut chain) = (core.segments.blocks(), Vec::new());
        for extent in &self.extents {
            let whole = items[extent.item].blocks;
            core.segments.meta_birth(extent.place, whole.min(segment_blocks));
            if whole > segment_blocks {
                chain.push(extent.place);
                if extent.from + extent.blocks == whole {
                    core.checkpoint.chains.insert(std::mem::take(&mut chain));
                }
            }
        }
        for (segment, blocks) in self.sealed {
            core.segments.seal(segment, Use::MetaClosed, blocks);
        }
        core.checkpoint.head = self.head;
        core.count_gaps();
        self.extents
    }
}

/// The blocks that a run skips before second copies of this length. Their first ones are at least as long.
fn run_padding(second_blocks: u32) -> u32 {
    if second_blocks == 0 { 0 } else { COPIES_APART.saturating_sub(second_blocks) }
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
    /// The blocks of the checkpoint that are not pages, by their places.
    table: BTreeMap<u32, u32>,
    /// The length and the start of each gap that has been found.
    found: BTreeSet<(u32, u32)>,
}

impl<'a> Gaps<'a> {
    fn new(core: &'a Core, gaps: GapUse) -> Self {
        let mut unsearched = core.segments.used_meta();
        unsearched.retain(|(_, i)| gaps == GapUse::All || !core.evacuation.contains(*i));
        unsearched.reverse();
        Self {
            core,
            unsearched,
            table: core.checkpoint.extents().collect(),
            found: BTreeSet::new(),
        }
    }

    /// The places of the copies that fit. The largest items choose first, because a single block fits anywhere.
    fn fill(mut self, items: &[Item]) -> Vec<[Option<u32>; 2]> {
        let mut places = vec![[None; 2]; items.len()];
        let mut order: Vec<usize> = (0..items.len()).collect();
        order.sort_by_key(|index| Reverse(items[*index].blocks));
        for index in order {
            let Item { blocks, copies } = items[index];
            let first = self.take(blocks, None);
            let second = first.filter(|_| copies > 1).and_then(|_| self.take(blocks, first));
            places[index] = [first, second];
        }
        places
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
        let is_inside = |(addr, _): &(u32, u32)| places.contains(addr);
        let mut used: Vec<_> = pages.flat_map(Place::extents).filter(is_inside).collect();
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

    /// Every second page of its first metadata segments is dead.
    fn with_gaps() -> Rig {
        let mut rig = Rig::new();
        for step in [1, 2] {
            rig.commit(vec![set_pages((0..600).step_by(step), step as u8 * 100)]);
            rig.checkpoint();
        }
        let (segment, at) = rig.core.checkpoint.head.take().unwrap();
        rig.core.segments.seal(segment, Use::MetaClosed, at);
        rig
    }

    fn is_compacting(core: &Core) -> bool {
        core.segments.usable().any(|(segment, _)| core.evacuation.contains(segment))
    }

    /// The places and the checksums of all copies of the newest checkpoint's pages and root.
    fn blocks_of(core: &Core) -> Vec<(u32, u32)> {
        let pages = core.meta.pager.places().map(|(_, page)| (page.addr, page.checksum));
        let all: Vec<_> =
            pages.chain(core.checkpoint.root.map(|root| (root.addr, root.crc))).collect();
        assert!(all.iter().all(|([a, b], _)| a.abs_diff(*b) >= COPIES_APART));
        all.into_iter().flat_map(|(addr, checksum)| addr.map(|addr| (addr, checksum))).collect()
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
            rig.core.claims.set_victims(0, 1 << 20);
            rig.checkpoint();
            rig.core.claims.set_victims(0, 0);
            for (place, crc) in previous.into_iter().chain(blocks_of(&rig.core)) {
                assert_eq!(
                    crate::checksum::of(rig.disk.block_mut(rig.core.device_offset(place))),
                    crc
                );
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
    fn copies_are_apart_and_those_of_small_items_share_a_segment() {
        let core = &Rig::new().core;
        let item = |n: u32| Item {
            blocks: [1, 1, 3, 1, 16, 17, 1][n as usize % 7],
            copies: 1 + u8::from(!n.is_multiple_of(5)),
        };
        for count in [1, 2, 9, 150] {
            let items: Vec<Item> = (0..count).map(item).collect();
            let extents = Placement::find(core, &items).unwrap().extents;
            assert!(extents.windows(2).all(|pair| pair[0].place + pair[0].blocks <= pair[1].place));
            for (index, item) in items.iter().enumerate() {
                let places: Vec<u32> =
                    extents.iter().filter(|e| e.item == index).map(|e| e.place).collect();
                assert_eq!(places.len(), usize::from(item.copies));
                if let [first, second] = places[..] {
                    assert!(first + COPIES_APART <= second);
                    assert!(
                        item.blocks > 16 || core.segments.of(first) == core.segments.of(second)
                    );
                }
            }
        }
    }

    #[test]
    fn gaps_come_first_only_while_transactions_wait() {
        let (core, items) = (&with_gaps().core, [Item { blocks: 1, copies: 2 }; 50]);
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
        rig.core.claims.set_cleaner_stalled(true);
        rig.checkpoint();
    }

    #[test]
    fn a_cleaner_without_a_victim_has_metadata_compacted() {
        let core = &mut with_gaps().core;
        core.claims.want_free_bytes(32 << 20);
        crate::cleaner::Cleaner::default().step(core);
        assert!(is_compacting(core));
    }

    #[test]
    fn only_a_checkpoint_of_new_records_reads_pages_for_another() {
        for (journal_blocks, reads) in [(1, true), (0, false)] {
            let mut rig = with_gaps().remounted();
            rig.core.claims.want_free_bytes(32 << 20);
            rig.core.checkpoint.is_requested = true;
            rig.core.journal.blocks = journal_blocks;
            let mut checkpointer = Checkpointer::default();
            while !checkpointer.is_running() {
                checkpointer.step(&mut rig.core);
            }
            assert_eq!(rig.core.evacuation.has_pages(), reads);
        }
    }

    #[test]
    fn a_compaction_needs_space_and_is_repeated_only_after_a_gain() {
        let core = &mut with_gaps().core;
        core.claims.set_victims(0, 1 << 20);
        core.compact_metadata();
        assert!(!is_compacting(core));
        core.claims.set_victims(0, 0);
        for is_first in [true, false] {
            core.compact_metadata();
            assert_eq!(is_compacting(core), is_first);
            core.evacuation.retain(|_| false);
        }
    }
}
