//! Which blocks have left their place in an extent, and where that place is.

use crate::meta::group::GroupRef;
use crate::meta::{EXTENT_BLOCKS, GROUP, Meta};
use crate::segments::Segments;
use std::collections::BTreeMap;

/// The memory of one entry, with the overhead of the map.
const ENTRY_BYTES: usize = 64;
/// The most entries that one call of [`Backlog::take`] visits, which bounds the length of a turn.
const VISITS_MAX: usize = 4096;

/// The blocks of one group whose homes are in one extent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Extent {
    group: u64,
    /// The place that the group's first block has or would have in the extent. It may wrap around.
    base: u32,
    segment: u32,
}

impl Extent {
    fn of(laddr: u64, home: u32, segments: &Segments) -> Self {
        let base = home.wrapping_sub((laddr % GROUP) as u32);
        Self { group: laddr / GROUP, base, segment: segments.of(home) }
    }

    fn holds(&self, group: GroupRef<'_>, index: u8) -> bool {
        group.get(index).is_some_and(|block| block.place == self.base.wrapping_add(index.into()))
    }

    /// Whether the extent has another block of the group, a multiple of the shortest extent away from `index`.
    fn continues_in(&self, group: GroupRef<'_>, index: u8) -> bool {
        let mut others = (index % EXTENT_BLOCKS as u8..GROUP as u8).step_by(EXTENT_BLOCKS as usize);
        others.any(|other| other != index && self.holds(group, other))
    }

    /// Whether the extent may continue in a neighbouring group, which takes another lookup to find out.
    fn reaches_edge_of(&self, group: GroupRef<'_>) -> bool {
        self.holds(group, 0) || self.holds(group, GROUP as u8 - 1)
    }
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    /// One bit for each block that is displaced.
    mask: u64,
    /// The homes are void once their segment has been freed, which changes its generation.
    generation: u32,
    /// The journal record that displaced the newest of the blocks.
    sequence: u64,
}

/// The displaced blocks. It is kept only in memory, and holds no data.
#[derive(Default)]
pub(crate) struct Backlog {
    entries: BTreeMap<Extent, Entry>,
    entries_max: usize,
    /// The number of entries for each segment. Most segments with scattered blocks have none, which saves a search.
    entries_in: Vec<u32>,
    blocks: u64,
    /// Batches sweep the logical addresses from here on, so that neighbours are written together.
    cursor: Extent,
}

impl Backlog {
    pub fn set_budget(&mut self, bytes: usize) {
        self.entries_max = bytes / ENTRY_BYTES;
    }

    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    /// Records that the journal's record `sequence` is about to replace a block, if that is part of an extent.
    pub fn displace(&mut self, meta: &Meta, segments: &Segments, laddr: u64, sequence: u64) {
        let Ok(Some(group)) = meta.group_ref(laddr / GROUP) else { return };
        let index = (laddr % GROUP) as u8;
        let Some(place) = group.get(index).map(|block| block.place) else { return };
        let extent = Extent::of(laddr, place, segments);
        // The cheapest test comes first. An extent with an entry may have lost too many blocks to be recognised.
        if extent.continues_in(group, index)
            || self.has_entry(&extent)
            || extent.reaches_edge_of(group) && meta.is_in_extent(laddr, place)
        {
            self.insert(segments, laddr, place, sequence);
        }
    }

    fn has_entry(&self, extent: &Extent) -> bool {
        self.entries_in.get(extent.segment as usize).is_some_and(|count| *count > 0)
            && self.entries.contains_key(extent)
    }

    /// Records that a block has been at `home` until the record `sequence`. It replaces any earlier home of the block.
    pub fn insert(&mut self, segments: &Segments, laddr: u64, home: u32, sequence: u64) {
        let (extent, bit) = (Extent::of(laddr, home, segments), 1 << (laddr % GROUP));
        let generation = segments.all[extent.segment as usize].generation;
        let new = Entry { mask: bit, generation, sequence };
        let mut is_recorded = false;
        let from_group =
            self.entries.range_mut(Extent { group: extent.group, ..Extent::default() }..);
        for (other, entry) in from_group.take_while(|(other, _)| other.group == extent.group) {
            self.blocks -= entry.mask.count_ones() as u64;
            if *other == extent {
                let kept = if entry.generation == generation { entry.mask } else { 0 };
                *entry = Entry { mask: kept | bit, ..new };
                is_recorded = true;
            } else {
                entry.mask &= !bit;
            }
            self.blocks += entry.mask.count_ones() as u64;
        }
        if !is_recorded && self.entries.len() < self.entries_max {
            self.entries.insert(extent, new);
            self.entries_in.resize(self.entries_in.len().max(extent.segment as usize + 1), 0);
            self.entries_in[extent.segment as usize] += 1;
            self.blocks += 1;
        }
    }

    /// Removes about `count` blocks that were displaced by records up to `confirmed`, and returns the logical address of
    /// each, with its home if it still has one. Returns `None` if every block waits for a later record.
    pub fn take(
        &mut self,
        segments: &Segments,
        count: usize,
        confirmed: u64,
    ) -> Option<Vec<(u64, Option<u32>)>> {
        let (mut blocks, mut done) = (Vec::new(), Vec::new());
        let sweep = self.entries.range(self.cursor..).chain(self.entries.range(..self.cursor));
        for (extent, entry) in
            sweep.filter(|(_, entry)| entry.sequence <= confirmed).take(VISITS_MAX)
        {
            done.push(*extent);
            self.blocks -= entry.mask.count_ones() as u64;
            let has_homes = entry.generation == segments.all[extent.segment as usize].generation;
            let indexes = (0..GROUP).filter(|index| entry.mask >> index & 1 == 1);
            blocks.extend(indexes.map(|index| {
                let home = extent.base.wrapping_add(index as u32);
                (extent.group * GROUP + index, has_homes.then_some(home))
            }));
            if blocks.len() >= count {
                break;
            }
        }
        self.cursor = Extent { group: done.last()?.group + 1, ..Extent::default() };
        for extent in &done {
            self.entries.remove(extent);
            self.entries_in[extent.segment as usize] -= 1;
        }
        Some(blocks)
    }
}
