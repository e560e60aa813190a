//! Group: places, checksums, reference counts and homes of 64 blocks and their versions, the value of the LBA tree.
//! docs/formats.md#group
//!
//! One version of each block, its *first*, is stored in columns, which leave out what is usual: a place that is in
//! line, version 0, and as many references as the other blocks have. Such a block takes only its checksum. Version 0 is
//! always the first. Otherwise a version stays the first for as long as it exists.

mod column;
mod counts;
mod further;
pub(crate) mod homes;
mod lines;
mod old;

pub(crate) use counts::Step;
pub(crate) use old::is_old;

use super::address::{Slot, Span, VERSION_MAX};
use column::Column;
use counts::{Count, Counters, FOLLOWS_BOTH};
use further::{ENTRY_BYTES, Further};
use homes::{EXTENT_BYTES, Homes, Places};
use lines::Lines;
use old::OldBlocks;
use std::ops::Range;
use types::enc::{DecodeError, Reader, Result};

/// Blocks per group: block `i` of group `g` has laddr `64 * g + i`.
pub(crate) const GROUP_BLOCKS: u64 = 64;

/// A column's bit in the last byte of a group, and the bitmap that it has unless that bit is set.
struct Form {
    flag: u8,
    usual: u64,
}
const CRCS: Form = Form { flag: 1, usual: u64::MAX };
const BASES: Form = Form { flag: 2, usual: 1 };
const STRAYS: Form = Form { flag: 4, usual: 0 };
const VERSIONS: Form = Form { flag: 8, usual: 0 };
const COUNTS: Form = Form { flag: 16, usual: 0 };
/// The bits of that byte from this one on are the number of extents of homes.
const EXTENTS_SHIFT: u32 = 5;

impl Form {
    #[inline(always)]
    fn parse<'a, const N: usize>(&self, r: &mut Reader<'a>, flags: u8) -> Result<Column<'a, N>> {
        Column::parse(r, (flags & self.flag == 0).then_some(self.usual))
    }

    /// Returns the flag if it has to be set.
    #[inline(always)]
    fn encode<const N: usize>(&self, column: &Column<'_, N>, out: &mut Vec<u8>) -> u8 {
        if column.encode_into(self.usual, out) { self.flag } else { 0 }
    }
}

/// Where a block lies, its checksum and how many runs of objects hold it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlockRef {
    /// In blocks from the start of the region's first segment.
    pub place: u32,
    pub crc: u32,
    /// 1 or more.
    pub refs: u16,
}

/// All that is stored of one version of a block.
#[derive(Debug, Clone, Copy)]
struct Entry {
    slot: Slot,
    place: u32,
    crc: u32,
    count: Count,
}

/// A group. It borrows its stored bytes, and copies only the parts that are changed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Group<'a> {
    counters: Counters,
    /// Its bitmap tells which blocks exist.
    crcs: Column<'a, 4>,
    homes: Homes,
    lines: Lines<'a>,
    /// Those that are not 0.
    versions: Column<'a, 1>,
    /// Those that are not [`Count::USUAL`].
    counts: Column<'a, 3>,
    further: Further<'a>,
    /// It replaces the columns in a group of the old encoding, which must be [converted](Self::convert) to be changed.
    old: Option<OldBlocks<'a>>,
}

/// How many bits are set below `index`.
#[inline(always)]
fn rank(bits: u64, index: u8) -> usize {
    (bits & ((1 << index) - 1)).count_ones() as usize
}
#[inline(always)]
fn has(bits: u64, index: u8) -> bool {
    index < 64 && bits >> index & 1 != 0
}
fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(bytes[at..at + 2].try_into().expect("2 bytes"))
}
fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}

/// The positions of the bits set, ascending.
fn ones(mut bits: u64) -> impl Iterator<Item = u8> {
    std::iter::from_fn(move || {
        let index = (bits != 0).then(|| bits.trailing_zeros() as u8)?;
        bits &= bits - 1;
        Some(index)
    })
}

/// The encoding.
impl<'a> Group<'a> {
    /// Reads bytes from the device, and checks all that the other methods rely on.
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        let group = Self::parse(bytes)?;
        match group.old {
            Some(old) => old.check(&group.further)?,
            None => group.check()?,
        }
        Ok(group)
    }

    /// Finds the parts, and does not check their contents.
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Result<Self> {
        let Some((&flags, rest)) = bytes.split_last().filter(|_| !is_old(bytes)) else {
            return old::parse(bytes);
        };
        let r = &mut Reader::new(rest);
        let counters = Counters { added: r.u16()?, removed: r.u16()? };
        let crcs = CRCS.parse(r, flags)?;
        let extents = usize::from(flags >> EXTENTS_SHIFT);
        let homes = Homes::decode(r.take("homes", extents * EXTENT_BYTES)?);
        let lines = Lines::new(BASES.parse(r, flags)?, STRAYS.parse(r, flags)?);
        let (versions, counts) = (VERSIONS.parse(r, flags)?, COUNTS.parse(r, flags)?);
        let (padding, further) = r.rest().split_at(r.remaining() % ENTRY_BYTES);
        if extents > homes::EXTENTS_MAX || !matches!(padding, [] | [0]) {
            return Err(DecodeError::Invalid { what: "flags of a group", value: flags.into() });
        }
        let further = Further::new(further);
        Ok(Self { counters, crcs, homes, lines, versions, counts, further, old: None })
    }

    fn check(&self) -> Result<()> {
        let (present, lines) = (self.crcs.bits(), &self.lines);
        let is_valid =
            |count: Count| count.follows <= FOLLOWS_BOTH && self.counters.refs(count) > 0;
        let is_sane = has(lines.bases.bits(), 0)
            && lines.bases.len() + lines.strays.len() <= self.crcs.len() + 1
            && (lines.strays.bits() | self.versions.bits() | self.counts.bits()) & !present == 0
            && self.versions.iter().all(|(_, [version])| (1..=VERSION_MAX).contains(&version))
            && self.counts.iter().all(|(_, count)| is_valid(Count::decode(Some(count))))
            && (self.counts.bits() == present || is_valid(Count::USUAL));
        if !is_sane {
            return Err(DecodeError::Invalid { what: "columns of a group", value: present });
        }
        self.further.check(|Entry { slot, count, .. }| {
            has(present, slot.index) && !self.is_first(slot) && is_valid(count)
        })
    }

    /// Appends the encoding to `out`, which must be empty. It leaves out the homes that have no occupant.
    pub fn encode_into(&mut self, out: &mut Vec<u8>) {
        assert!(self.old.is_none(), "a group is converted before it is changed");
        self.prune_homes();
        self.lines.settle(self.crcs.bits());
        out.extend_from_slice(&self.counters.added.to_le_bytes());
        out.extend_from_slice(&self.counters.removed.to_le_bytes());
        let mut flags = CRCS.encode(&self.crcs, out);
        flags |= self.homes.encode_into(out) << EXTENTS_SHIFT;
        flags |= BASES.encode(&self.lines.bases, out) | STRAYS.encode(&self.lines.strays, out);
        flags |= VERSIONS.encode(&self.versions, out) | COUNTS.encode(&self.counts, out);
        if !out.len().is_multiple_of(2) {
            out.push(0);
        }
        out.extend_from_slice(self.further.bytes());
        out.push(flags);
    }

    /// Gives a group of the old encoding the new one.
    #[inline]
    pub fn convert(&mut self) {
        if self.old.is_some() {
            *self = self.converted();
        }
    }

    #[cold]
    fn converted(&self) -> Self {
        let mut refs: Vec<u16> = self.iter().map(|(_, block)| block.refs).collect();
        refs.sort_unstable();
        let counters = Counters::with_usual(refs.get(refs.len() / 2).copied().unwrap_or(1));
        let mut group = Self { counters, homes: self.homes, ..Self::default() };
        self.iter().for_each(|(slot, block)| group.put(slot, block));
        group
    }
}

/// Lookups.
impl Group<'_> {
    /// One bit for each block that has a first version.
    fn firsts(&self) -> u64 {
        self.old.map_or(self.crcs.bits(), |old| old.present)
    }

    #[inline(always)]
    fn first_slot(&self, index: u8) -> Slot {
        Slot { index, version: self.versions.get(index).map_or(0, |[version]| version) }
    }

    /// Whether the columns hold this version, if they hold any of its block.
    #[inline(always)]
    fn is_first(&self, slot: Slot) -> bool {
        self.first_slot(slot.index) == slot
    }

    #[inline(always)]
    fn first(&self, index: u8) -> Option<Entry> {
        if let Some(old) = &self.old {
            return old.get(index);
        }
        let crc = u32::from_le_bytes(self.crcs.get(index)?);
        let count = Count::decode(self.counts.get(index));
        Some(Entry { slot: self.first_slot(index), place: self.lines.place(index), crc, count })
    }

    #[inline(always)]
    fn entry(&self, slot: Slot) -> Option<Entry> {
        if self.is_first(slot) { self.first(slot.index) } else { self.further.get(slot) }
    }

    /// The first versions, and then the further ones.
    fn entries(&self) -> impl Iterator<Item = Entry> {
        ones(self.firsts()).filter_map(|index| self.first(index)).chain(self.further.iter())
    }

    #[inline(always)]
    fn resolve(&self, Entry { slot, place, crc, count }: Entry) -> (Slot, BlockRef) {
        (slot, BlockRef { place, crc, refs: self.counters.refs(count) })
    }

    /// `None` if the block has no place.
    pub fn get(&self, slot: Slot) -> Option<BlockRef> {
        self.entry(slot).map(|entry| self.resolve(entry).1)
    }

    /// All versions of all blocks, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (Slot, BlockRef)> {
        self.entries().map(|entry| self.resolve(entry))
    }

    /// The versions of the block `index`.
    pub fn of(&self, index: u8) -> impl Iterator<Item = (Slot, BlockRef)> {
        let entries = self.first(index).into_iter().chain(self.further.of(index..index + 1));
        entries.map(|entry| self.resolve(entry))
    }

    /// The versions of the block `index` that are at `place`.
    pub fn at(&self, index: u8, place: u32) -> impl Iterator<Item = (Slot, BlockRef)> {
        self.of(index).filter(move |(_, block)| block.place == place)
    }

    /// Whether some version of the block `index` exists.
    pub fn has_block(&self, index: u8) -> bool {
        has(self.firsts(), index) || self.further.of(index..index + 1).next().is_some()
    }

    /// The number of blocks whose version is not 0.
    pub fn version_count(&self) -> usize {
        self.versions.len() + self.further.len()
    }

    /// One bit for each version that one of these blocks has. That of version 0 may be set anyway.
    pub fn versions_of(&self, indexes: Range<u8>) -> u128 {
        let firsts = indexes.clone().map(|index| self.first_slot(index));
        let slots = firsts.chain(self.further.of(indexes).map(|entry| entry.slot));
        slots.fold(0, |bits, slot| bits | 1 << slot.version)
    }

    /// A group without blocks needs no entry in the tree.
    pub fn is_empty(&self) -> bool {
        self.firsts() == 0 && self.further.is_empty()
    }

    pub fn homes(&self) -> &Homes {
        &self.homes
    }
}

impl Places for Group<'_> {
    fn is_at(&self, index: u8, place: u32) -> bool {
        let is_first = match &self.old {
            Some(old) => old.get(index).is_some_and(|entry| entry.place == place),
            None => has(self.crcs.bits(), index) && self.lines.place(index) == place,
        };
        let is_further = || self.further.of(index..index + 1).any(|entry| entry.place == place);
        is_first || !self.further.is_empty() && is_further()
    }
}

/// Changes.
impl Group<'_> {
    /// A group that has only the blocks of `span`, of version 0, from `place` on.
    pub fn in_line(span: &Span, place: u32, crcs: &[u32]) -> Self {
        let crcs: Vec<_> = crcs.iter().map(|crc| crc.to_le_bytes()).collect();
        let lines = Lines::through(span.indexes.start, place);
        Self { crcs: Column::new(span.mask(), crcs), lines, ..Self::default() }
    }

    /// Stores a block, or removes it if it has no references.
    pub fn put(&mut self, slot: Slot, BlockRef { place, crc, refs }: BlockRef) {
        if refs == 0 {
            return self.remove(slot);
        }
        let count = self.counters.recount(self.entry(slot).map(|had| had.count), refs);
        let entry = Entry { slot, place, crc, count };
        if has(self.crcs.bits(), slot.index) && !self.is_first(slot) {
            if slot.version != 0 {
                return self.further.put(entry);
            }
            self.further.put(self.first(slot.index).expect("its bit is set"));
        }
        self.set_first(entry);
    }

    fn set_first(&mut self, Entry { slot: Slot { index, version }, place, crc, count }: Entry) {
        self.crcs.set(index, Some(crc.to_le_bytes()));
        self.lines.set(index, place, self.crcs.bits());
        self.versions.set(index, (version != 0).then_some([version]));
        self.counts.set(index, count.encode());
    }

    fn remove(&mut self, slot @ Slot { index, .. }: Slot) {
        if !self.is_first(slot) {
            return self.further.remove(slot);
        }
        let next = self.further.of(index..index + 1).next();
        if let Some(next) = next {
            self.further.remove(next.slot);
            return self.set_first(next);
        }
        self.crcs.set(index, None);
        self.lines.strays.set(index, None);
        self.versions.set(index, None);
        self.counts.set(index, None);
    }

    /// Adds a reference to each existing block of `spans` or removes one, as often as they name it. Shows `on_freed` the
    /// blocks that have none left, which are removed.
    pub fn step_refs(&mut self, spans: &[Span], step: Step, mut on_freed: impl FnMut(Slot, u32)) {
        let slots = spans.iter().flat_map(Span::slots);
        if 2 * spans.iter().map(|span| span.indexes.len()).sum::<usize>() > self.crcs.len() {
            return self.step_counter(slots, step, on_freed);
        }
        for slot in slots {
            let Some(block) = self.get(slot) else { continue };
            let refs = step.apply(block.refs);
            self.put(slot, BlockRef { refs, ..block });
            if refs == 0 {
                on_freed(slot, block.place);
            }
        }
    }

    /// The same for most of the group: the blocks of `slots` follow the counter of `step`, and no others do.
    fn step_counter(
        &mut self,
        slots: impl Iterator<Item = Slot>,
        step: Step,
        mut on_freed: impl FnMut(Slot, u32),
    ) {
        struct Stepped {
            had: Entry,
            refs: u16,
            follows: u8,
        }
        let mut blocks = Vec::with_capacity(self.crcs.len() + self.further.len());
        blocks.extend(self.entries().map(|had| {
            let follows = step.follows(had.count.follows, false);
            Stepped { had, refs: self.counters.refs(had.count), follows }
        }));
        let mut has_changed = false;
        for block in slots.filter_map(|slot| self.position(slot)) {
            let block: &mut Stepped = &mut blocks[block];
            (block.refs, block.follows) =
                (step.apply(block.refs), step.follows(block.follows, true));
            has_changed = true;
        }
        if !has_changed {
            return;
        }
        let kept = || blocks.iter().filter(|block| block.refs > 0);
        let freed = || blocks.iter().filter(|block| block.refs == 0).map(|block| block.had);
        freed().for_each(|had| on_freed(had.slot, had.place));
        let Some(some) = kept().next() else { return *self = Self::default() };
        let is_uniform = kept().all(|block| block.refs == some.refs);
        if is_uniform {
            self.counters = Counters::with_usual(some.refs);
        } else {
            let usual =
                kept().filter(|block| block.follows == FOLLOWS_BOTH).map(|block| block.refs);
            self.counters.advance(step, usual.max());
        }
        for Stepped { had, refs, follows } in kept() {
            let count =
                self.counters.count(*refs, if is_uniform { FOLLOWS_BOTH } else { *follows });
            match count == had.count {
                true => {}
                false if self.is_first(had.slot) => self.counts.set(had.slot.index, count.encode()),
                false => self.further.put(Entry { count, ..*had }),
            }
        }
        freed().for_each(|had| self.remove(had.slot));
    }

    /// Where a version is among [`Self::entries`].
    fn position(&self, slot: Slot) -> Option<usize> {
        if self.is_first(slot) {
            return has(self.crcs.bits(), slot.index).then(|| self.crcs.position(slot.index));
        }
        self.further.search(slot).ok().map(|at| self.crcs.len() + at)
    }
}

/// Homes.
impl Group<'_> {
    /// Lets a block that is about to leave `place` keep it as its home, if it is in line with a neighbour there. A
    /// search for other occupants would be too slow for every write to scattered data.
    pub fn leave(&mut self, index: u8, place: u32, segment_of: impl Fn(u32) -> u32) {
        let is_in_line = || {
            index > 0 && self.is_at(index - 1, place.wrapping_sub(1))
                || self.is_at(index + 1, place.wrapping_add(1))
        };
        if !has(self.homes.members(), index) && is_in_line() {
            self.keep_home(index, place, segment_of);
        }
    }

    /// See [`Homes::keep`].
    pub fn keep_home(&mut self, index: u8, place: u32, segment_of: impl Fn(u32) -> u32) {
        let base = place.wrapping_sub(index.into());
        let mut in_line = self.lines.in_line(base, self.crcs.bits());
        for Entry { slot, place, .. } in self.further.iter() {
            in_line |= u64::from(place == base.wrapping_add(slot.index.into())) << slot.index;
        }
        self.homes.keep(index, place, in_line, segment_of);
    }

    /// See [`Homes::forget`].
    pub fn forget_homes(&mut self, members: u64) {
        self.homes.forget(members);
    }

    /// Drops the extents that have lost their last occupant.
    pub fn prune_homes(&mut self) {
        if self.homes.members() != 0 {
            let mut homes = self.homes;
            homes.prune(self);
            self.homes = homes;
        }
    }

    /// Calls `vacate` with each place that is no longer that of a block, nor a home. The candidates are the places
    /// that blocks have `left`, with their indexes, and the homes that there were `before`.
    pub fn vacate(&mut self, before: &Homes, left: &[(u8, u32)], mut vacate: impl FnMut(u32)) {
        self.prune_homes();
        let lost = ones(before.members() & !self.homes.members());
        let lost = lost.filter_map(|index| Some((index, before.home(index)?)));
        let left =
            left.iter().copied().filter(|(index, place)| before.home(*index) != Some(*place));
        for (index, place) in left.chain(lost) {
            if !self.is_at(index, place) && self.homes.home(index) != Some(place) {
                vacate(place);
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_types)] // Macros of proptest use Arc.
mod tests;
