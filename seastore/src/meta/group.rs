//! Group: places, checksums, reference counts and homes of 64 blocks and their versions, the value of the LBA tree.
//! docs/formats.md#group
//!
//! One version of each block, its *first*, is stored in columns, which leave out what is usual: a
//! place that is in line, version 0, and as many references as the other blocks have. Such a block
//! takes only its checksum. Version 0 is always the first. Otherwise a version stays the first for
//! as long as it exists.

pub(crate) mod bundle;
mod counts;
mod further;
pub(crate) mod homes;
mod lines;
mod old;
mod stored;

pub(crate) use counts::Step;
pub(crate) use old::is_old;

use super::address::{Slot, Span, VERSION_MAX};
use super::stored_block::StoredBlock;
use bundle::{Bundle, Carrier, Members, member_at};
use counts::{Count, Counters, FOLLOWS_BOTH};
use homes::{Homes, Places};
use old::OldBlock;
use std::ops::Range;
use stored::{BASES, COUNTS, CRCS, EMPTY, STRAYS, Stored, VERSIONS};
use types::enc::{DecodeError, Result};

/// Where a block lies, its checksum and how many runs of objects hold it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlockRef {
    /// In blocks from the start of the region's first segment, or it [names a member](member_at).
    pub place: u32,
    pub crc: u32,
    /// 1 or more.
    pub refs: u16,
}

/// A version of a block that is still live.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Survivor {
    pub crc: u32,
    /// Probably only snapshots have it, because the next clone is not expected to. It is a hint.
    pub is_superseded: bool,
    /// Only a carrier has one.
    pub seal: Option<u32>,
}

/// All that is stored of one version of a block.
#[derive(Debug, Clone, Copy)]
struct Entry {
    slot: Slot,
    place: u32,
    crc: u32,
    count: Count,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Group<B> {
    stored: Stored<B>,
    /// Strays may have come to form a line.
    may_redraw: bool,
    /// An extent of homes may have lost its last occupant.
    may_prune: bool,
}

/// A group in a page, of either encoding.
pub(crate) type GroupRef<'a> = Group<&'a [u8]>;
/// A copy that is being changed.
pub(crate) type GroupMut = Group<Vec<u8>>;

/// How many bits are set below `index`.
#[inline(always)]
fn rank(bits: u64, index: u8) -> usize {
    (bits & ((1 << index) - 1)).count_ones() as usize
}
#[inline(always)]
fn has(bits: u64, index: u8) -> bool {
    index < 64 && bits >> index & 1 != 0
}

/// The positions of the bits set, ascending.
fn ones(mut bits: u64) -> impl Iterator<Item = u8> {
    std::iter::from_fn(move || {
        let index = (bits != 0).then(|| bits.trailing_zeros() as u8)?;
        bits &= bits - 1;
        Some(index)
    })
}

impl<'a> GroupRef<'a> {
    /// Reads bytes from the device, and checks all that the other methods rely on.
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        let group = Self::parse(bytes)?;
        if group.stored.is_old { group.check_old() } else { group.check() }.map(|()| group)
    }

    /// Finds the parts, and does not check their contents.
    #[inline(always)]
    pub fn parse(bytes: &'a [u8]) -> Result<Self> {
        Ok(Self { stored: Stored::parse(bytes)?, may_redraw: false, may_prune: false })
    }

    pub fn empty() -> Self {
        Self::parse(EMPTY).expect("it is a group")
    }

    fn check(&self) -> Result<()> {
        let (stored, present) = (&self.stored, self.stored.bits(CRCS));
        let is_valid =
            |count: Count| count.follows <= FOLLOWS_BOTH && stored.counters().refs(count) > 0;
        let is_sane = has(stored.bits(BASES), 0)
            && !stored.has_excess_lines()
            && (stored.bits(STRAYS) | stored.bits(VERSIONS) | stored.bits(COUNTS)) & !present == 0
            && stored.iter(VERSIONS).all(|(_, [version])| (1..=VERSION_MAX).contains(&version))
            && stored.iter(COUNTS).all(|(_, count)| is_valid(Count::decode(Some(count))))
            && (stored.bits(COUNTS) == present || is_valid(Count::USUAL));
        if !is_sane {
            return Err(DecodeError::Invalid { what: "columns of a group", value: present });
        }
        if let Some(bytes) = stored.bundle() {
            let count = Bundle::new(bytes)?.member_count();
            let members = || self.entries().filter_map(|entry| member_at(entry.place));
            if members().max().is_none_or(|last| last >= count) {
                return Err(DecodeError::Invalid { what: "members of a group", value: present });
            }
        }
        stored.further().check(|Entry { slot, count, .. }| {
            has(present, slot.index) && !self.is_first(slot) && is_valid(count)
        })
    }

    /// A copy of the new encoding, in the memory of `bytes`.
    #[inline]
    pub fn edit(&self, bytes: Vec<u8>) -> GroupMut {
        if self.stored.is_old {
            return self.convert(bytes);
        }
        Group { stored: self.stored.copy_into(bytes), may_redraw: false, may_prune: false }
    }
}

/// In the old encoding only version 0 is a first one.
impl<B: AsRef<[u8]>> Group<B> {
    /// One bit for each block that has a first version.
    #[inline(always)]
    fn firsts(&self) -> u64 {
        self.stored.bits(CRCS)
    }

    #[inline(always)]
    fn first_slot(&self, index: u8) -> Slot {
        Slot { index, version: self.stored.get(VERSIONS, index).map_or(0, |[version]| version) }
    }

    /// Whether the columns hold this version, if they hold any of its block.
    #[inline(always)]
    fn is_first(&self, slot: Slot) -> bool {
        self.first_slot(slot.index) == slot
    }

    #[inline(always)]
    fn first(&self, index: u8) -> Option<Entry> {
        if self.stored.is_old {
            let OldBlock { place, crc, refs } = self.stored.old_block(index)?;
            let count = Count { follows: 0, offset: refs.unwrap_or(1) };
            return Some(Entry { slot: Slot::plain(index), place, crc, count });
        }
        let crc = u32::from_le_bytes(self.stored.get(CRCS, index)?);
        let count = Count::decode(self.stored.get(COUNTS, index));
        Some(Entry { slot: self.first_slot(index), place: self.stored.place(index), crc, count })
    }

    #[inline(always)]
    fn entry(&self, slot: Slot) -> Option<Entry> {
        if self.is_first(slot) { self.first(slot.index) } else { self.stored.further().get(slot) }
    }

    /// The first versions, and then the further ones.
    fn entries(&self) -> impl Iterator<Item = Entry> {
        let firsts = ones(self.firsts()).filter_map(|index| self.first(index));
        firsts.chain(self.stored.further().iter())
    }

    #[inline(always)]
    fn resolve(&self, Entry { slot, place, crc, count }: Entry) -> (Slot, BlockRef) {
        (slot, BlockRef { place, crc, refs: self.stored.counters().refs(count) })
    }

    /// `None` if the block has no place.
    pub fn get(&self, slot: Slot) -> Option<BlockRef> {
        self.entry(slot).map(|entry| self.resolve(entry).1)
    }

    /// All versions of all blocks, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (Slot, BlockRef)> {
        self.entries().map(|entry| self.resolve(entry))
    }

    fn entry_at(&self, index: u8, place: u32) -> Option<Entry> {
        let is_there = |entry: &Entry| entry.place == place;
        let further = || self.stored.further().of(index..index + 1).find(is_there);
        self.first(index).filter(is_there).or_else(further)
    }

    /// A version of the block `index` that is at `place`.
    pub fn at(&self, index: u8, place: u32) -> Option<(Slot, BlockRef)> {
        self.entry_at(index, place).map(|entry| self.resolve(entry))
    }

    /// The same version or a carrier, as the cleaner sees it.
    pub fn survivor_at(&self, index: u8, place: u32) -> Option<Survivor> {
        let Some(Entry { crc, count, .. }) = self.entry_at(index, place) else {
            let carrier = self.carriers().into_iter().find(|carrier| carrier.is(index, place))?;
            let seal = self.bundle()?.seal(carrier.number);
            let crc = bundle::checksum_of(seal);
            return Some(Survivor { crc, is_superseded: false, seal: Some(seal) });
        };
        let is_superseded = !self.stored.is_old && count.follows & Step::Add as u8 == 0;
        Some(Survivor { crc, is_superseded, seal: None })
    }

    /// Whether some version of the block `index` exists.
    pub fn has_block(&self, index: u8) -> bool {
        has(self.firsts(), index) || self.stored.further().of(index..index + 1).next().is_some()
    }

    /// The number of blocks whose version is not 0.
    pub fn version_count(&self) -> usize {
        self.stored.len(VERSIONS) + self.stored.further().len()
    }

    /// One bit for each version that one of these blocks has. That of version 0 may be set anyway.
    pub fn versions_of(&self, indexes: Range<u8>) -> u128 {
        let firsts = indexes.clone().map(|index| self.first_slot(index));
        let slots = firsts.chain(self.stored.further().of(indexes).map(|entry| entry.slot));
        slots.fold(0, |bits, slot| bits | 1 << slot.version)
    }

    /// A group without blocks needs no entry in the tree.
    pub fn is_empty(&self) -> bool {
        self.firsts() == 0 && self.stored.further().is_empty()
    }

    #[inline]
    pub fn homes(&self) -> Homes {
        self.stored.homes()
    }
}

/// Bundles.
impl<B: AsRef<[u8]>> Group<B> {
    #[inline(always)]
    pub fn bundle(&self) -> Option<Bundle<&[u8]>> {
        self.stored.bundle().map(Bundle::stored)
    }

    /// Where the bytes of one of its blocks are.
    #[inline(always)]
    pub fn locate(&self, BlockRef { place, crc, .. }: BlockRef) -> StoredBlock {
        match member_at(place).and_then(|member| Some((member, self.bundle()?))) {
            Some((member, bundle)) => bundle.locate(member, crc),
            None => StoredBlock::plain(place, crc),
        }
    }

    /// The live members of its bundle.
    pub fn members(&self) -> Members {
        let firsts = ones(self.firsts()).map(|index| self.stored.place(index));
        let places = firsts.chain(self.stored.further().iter().map(|entry| entry.place));
        let add = |members: Members, member: usize| members | 1 << member;
        self.bundle().map_or(0, |_| places.filter_map(member_at).fold(0, add))
    }

    /// The live carriers of its bundle, ascending by number.
    #[inline]
    pub fn carriers(&self) -> Vec<Carrier> {
        self.bundle().map_or_else(Vec::new, |bundle| bundle.carriers(self.members()))
    }

    /// All that it has on the device: the index and the place of each plain block and carrier.
    pub fn places(&self) -> impl Iterator<Item = (u8, u32)> {
        let plain = self.entries().filter(|entry| member_at(entry.place).is_none());
        let carriers = self.carriers().into_iter().map(|it| (it.index(), it.place));
        plain.map(|entry| (entry.slot.index, entry.place)).chain(carriers)
    }
}

impl<B: AsRef<[u8]>> Places for Group<B> {
    fn is_at(&self, index: u8, place: u32) -> bool {
        if self.stored.is_old || !self.stored.further().is_empty() {
            return self.at(index, place).is_some();
        }
        has(self.firsts(), index) && self.stored.place(index) == place
    }
}

impl GroupMut {
    /// Returns the encoding. It leaves out the homes that have no occupant.
    #[inline]
    pub fn finish(mut self) -> Vec<u8> {
        self.prune_homes();
        if self.may_redraw || self.stored.has_excess_lines() {
            self.stored.redraw_lines();
        }
        self.stored.finish()
    }

    pub fn set_bundle(&mut self, bundle: Option<&Bundle<Vec<u8>>>) {
        self.stored.set_bundle(bundle.map(Bundle::bytes));
    }

    /// Replaces the whole group by the blocks of `span`, of version 0, from `place` on.
    pub fn replace_all(&mut self, span: &Span, place: u32, crcs: &[u32]) {
        let crcs: Vec<_> = crcs.iter().map(|crc| crc.to_le_bytes()).collect();
        self.stored.clear();
        self.stored.set_all(CRCS, span.mask(), &crcs);
        self.stored.draw_line(span.indexes.start, place);
    }

    /// Stores a block, or removes it if it has no references.
    pub fn put(&mut self, slot: Slot, BlockRef { place, crc, refs }: BlockRef) {
        if refs == 0 {
            return self.remove(slot);
        }
        self.may_prune = true;
        let count = self.stored.counters().recount(self.entry(slot).map(|had| had.count), refs);
        let entry = Entry { slot, place, crc, count };
        if has(self.firsts(), slot.index) && !self.is_first(slot) {
            if slot.version != 0 {
                return self.set_further(slot, Some(entry));
            }
            self.set_further(self.first_slot(slot.index), self.first(slot.index));
        }
        self.set_first(entry);
    }

    fn set_first(&mut self, Entry { slot: Slot { index, version }, place, crc, count }: Entry) {
        self.stored.set(CRCS, index, Some(crc.to_le_bytes()));
        self.stored.set_place(index, place);
        self.stored.set(VERSIONS, index, (version != 0).then_some([version]));
        self.stored.set(COUNTS, index, count.encode());
        self.may_redraw = self.may_redraw || self.stored.may_join_line(index, place);
    }

    fn set_further(&mut self, slot: Slot, entry: Option<Entry>) {
        let positions =
            self.stored.further().search(slot).map_or_else(|at| at..at, |at| at..at + 1);
        self.stored.set_further(positions, entry.map(further::encode).as_slice());
    }

    fn remove(&mut self, slot @ Slot { index, .. }: Slot) {
        self.may_prune = true;
        if !self.is_first(slot) {
            return self.set_further(slot, None);
        }
        let next = self.stored.further().of(index..index + 1).next();
        if let Some(next) = next {
            self.set_further(next.slot, None);
            return self.set_first(next);
        }
        self.stored.set(CRCS, index, None);
        self.stored.set(STRAYS, index, None);
        self.stored.set(VERSIONS, index, None);
        self.stored.set(COUNTS, index, None);
    }

    /// Adds a reference to each existing block of `spans` or removes one, as often as they name it.
    /// Shows `on_freed` the blocks that have none left, which are removed.
    pub fn step_refs(&mut self, spans: &[Span], step: Step, mut on_freed: impl FnMut(Slot, u32)) {
        let slots = spans.iter().flat_map(Span::slots);
        if 2 * spans.iter().map(|span| span.indexes.len()).sum::<usize>() > self.stored.len(CRCS) {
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

    /// The same for most of the group: the blocks of `slots` follow the counter of `step`, and no
    /// others do.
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
        let mut counters = self.stored.counters();
        let mut blocks = Vec::with_capacity(self.stored.len(CRCS) + self.stored.further().len());
        blocks.extend(self.entries().map(|had| {
            let follows = step.follows(had.count.follows, false);
            Stepped { had, refs: counters.refs(had.count), follows }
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
        let Some(some) = kept().next() else { return self.stored.clear() };
        let is_uniform = kept().all(|block| block.refs == some.refs);
        if is_uniform {
            counters = Counters::with_usual(some.refs);
        } else {
            let usual =
                kept().filter(|block| block.follows == FOLLOWS_BOTH).map(|block| block.refs);
            counters.advance(step, usual.max());
        }
        self.stored.set_counters(counters);
        for Stepped { had, refs, follows } in kept() {
            let count = counters.count(*refs, if is_uniform { FOLLOWS_BOTH } else { *follows });
            match count == had.count {
                true => {}
                false if self.is_first(had.slot) => {
                    self.stored.set(COUNTS, had.slot.index, count.encode())
                }
                false => self.set_further(had.slot, Some(Entry { count, ..*had })),
            }
        }
        freed().for_each(|had| self.remove(had.slot));
    }

    /// Where a version is among [`Self::entries`].
    fn position(&self, slot: Slot) -> Option<usize> {
        if self.is_first(slot) {
            return has(self.firsts(), slot.index).then(|| self.stored.position(CRCS, slot.index));
        }
        self.stored.further().search(slot).ok().map(|at| self.stored.len(CRCS) + at)
    }
}

/// Homes.
impl GroupMut {
    /// Lets a block that is about to leave `place` keep it as its home, if it is in line with a
    /// neighbour there. A search for other occupants would be too slow for every write to scattered
    /// data.
    pub fn leave(&mut self, index: u8, place: u32, segment_of: impl Fn(u32) -> u32) {
        let is_in_line = || {
            index > 0 && self.is_at(index - 1, place.wrapping_sub(1))
                || self.is_at(index + 1, place.wrapping_add(1))
        };
        if !has(self.homes().members(), index) && is_in_line() {
            self.keep_home(index, place, segment_of);
        }
    }

    /// See [`Homes::keep`].
    pub fn keep_home(&mut self, index: u8, place: u32, segment_of: impl Fn(u32) -> u32) {
        let base = place.wrapping_sub(index.into());
        let mut in_line = self.stored.in_line(base);
        for Entry { slot, place, .. } in self.stored.further().iter() {
            in_line |= u64::from(place == base.wrapping_add(slot.index.into())) << slot.index;
        }
        self.prune_homes();
        let mut homes = self.homes();
        homes.keep(index, place, in_line, segment_of);
        self.stored.set_homes(&homes);
    }

    /// See [`Homes::forget`].
    pub fn forget_homes(&mut self, members: u64) {
        let mut homes = self.homes();
        homes.forget(members);
        self.stored.set_homes(&homes);
    }

    /// Drops the extents that have lost their last occupant.
    pub fn prune_homes(&mut self) {
        if std::mem::take(&mut self.may_prune) {
            let mut homes = self.homes();
            if homes.prune(self) {
                self.stored.set_homes(&homes);
            }
        }
    }

    /// Calls `vacate` with each place that is no longer that of a block, nor a home. The candidates
    /// are the places that blocks have `left`, with their indexes, and the homes that there were
    /// `before`.
    pub fn vacate(&mut self, before: &Homes, left: &[(u8, u32)], mut vacate: impl FnMut(u32)) {
        self.prune_homes();
        let homes = self.homes();
        if left.is_empty() && homes.members() == before.members() {
            return;
        }
        let lost = ones(before.members() & !homes.members());
        let lost = lost.filter_map(|index| Some((index, before.home(index)?)));
        let left =
            left.iter().copied().filter(|(index, place)| before.home(*index) != Some(*place));
        for (index, place) in left.chain(lost) {
            if !self.is_at(index, place) && homes.home(index) != Some(place) {
                vacate(place);
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_types)] // Macros of proptest use Arc.
mod tests;
