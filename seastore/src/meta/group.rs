//! Group: places, checksums, reference counts and homes of 64 blocks and their versions, the value of the LBA tree.
//! docs/formats.md#group

pub(crate) mod homes;
mod versions;

use super::address::Slot;
use homes::{EXTENT_BYTES, EXTENTS_MAX, Homes, Places};
use types::enc::{DecodeError, Reader, Result};
use versions::{ENTRY_BYTES, Versions, VersionsRef};

/// Blocks per group: block `i` of group `g` has laddr `64 * g + i`.
pub(crate) const GROUP_BLOCKS: u64 = 64;
const BITMAP_BYTES: usize = 16;
const BLOCK_BYTES: usize = 8;
const REFS_BYTES: usize = 2;
/// The homes of a group with versions are padded to this size.
const HOMES_BYTES: usize = EXTENTS_MAX * EXTENT_BYTES;

/// Where a block lies, its checksum and how many runs of objects hold it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlockRef {
    /// In blocks from the start of the region's first segment.
    pub place: u32,
    pub crc: u32,
    /// 1 or more.
    pub refs: u16,
}

/// A group as it is stored. Its parts have the lengths that its bitmaps ask for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GroupRef<'a> {
    present: u64,
    shared: u64,
    blocks: &'a [u8],
    refs: &'a [u8],
    homes: &'a [u8],
    versions: VersionsRef<'a>,
}

/// How many bits are set below `index`.
fn rank(bits: u64, index: u8) -> usize {
    (bits & ((1 << index) - 1)).count_ones() as usize
}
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

impl<'a> GroupRef<'a> {
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        let group = Self::parse(bytes)?;
        for count in group.refs.chunks_exact(REFS_BYTES).map(|c| u16_at(c, 0)) {
            if count < 2 {
                return Err(DecodeError::Invalid { what: "reference count", value: count as u64 });
            }
        }
        group.versions.check()?;
        Ok(group)
    }

    /// Finds the parts, and does not check their contents.
    pub fn parse(bytes: &'a [u8]) -> Result<Self> {
        let mut r = Reader::new(bytes);
        let (present, shared) = (r.u64()?, r.u64()?);
        if shared & !present != 0 {
            return Err(DecodeError::Invalid { what: "shared blocks of a group", value: shared });
        }
        let blocks = r.take("blocks", present.count_ones() as usize * BLOCK_BYTES)?;
        let refs = r.take("reference counts", shared.count_ones() as usize * REFS_BYTES)?;
        let extents = (r.rest().len() / EXTENT_BYTES).min(EXTENTS_MAX);
        let homes = r.take("homes", extents * EXTENT_BYTES)?;
        let versions = r.take("versions", r.remaining() / ENTRY_BYTES * ENTRY_BYTES)?;
        r.finish("group")?;
        let versions = VersionsRef(versions.as_chunks().0);
        Ok(Self { present, shared, blocks, refs, homes, versions })
    }

    pub fn versions(&self) -> VersionsRef<'a> {
        self.versions
    }

    pub fn homes(&self) -> Homes {
        Homes::decode(self.homes)
    }

    /// Whether the homes change when the consecutive blocks in `leaving` get other places. With `keeps` the places that
    /// they leave may become homes. The group must have only version 0.
    pub fn changes_homes(&self, leaving: u64, keeps: bool) -> bool {
        let (homes, places) = (self.homes(), |index| self.place(index));
        homes.loses_extent(leaving, &places) || keeps && homes.gains_extent(leaving, &places)
    }

    /// The place of version 0 of a block.
    pub fn place(&self, index: u8) -> Option<u32> {
        has(self.present, index)
            .then(|| u32_at(self.blocks, rank(self.present, index) * BLOCK_BYTES))
    }

    /// The versions of the block `index` that are at `place`.
    pub fn at(&self, index: u8, place: u32) -> impl Iterator<Item = (Slot, BlockRef)> + use<'a> {
        let plain = self.get(Slot::plain(index)).map(|block| (Slot::plain(index), block));
        let all = plain.into_iter().chain(self.versions.of(index..index + 1));
        all.filter(move |(_, block)| block.place == place)
    }

    /// Whether some version of the block `index` exists.
    pub fn has_block(&self, index: u8) -> bool {
        has(self.present, index) || self.versions.of(index..index + 1).next().is_some()
    }

    /// `None` if the block has no place.
    #[inline]
    pub fn get(&self, slot: Slot) -> Option<BlockRef> {
        let Slot { index, version: 0 } = slot else { return self.versions.get(slot) };
        if !has(self.present, index) {
            return None;
        }
        let at = rank(self.present, index) * BLOCK_BYTES;
        let refs = match has(self.shared, index) {
            true => u16_at(self.refs, rank(self.shared, index) * REFS_BYTES),
            false => 1,
        };
        Some(BlockRef { place: u32_at(self.blocks, at), crc: u32_at(self.blocks, at + 4), refs })
    }

    /// The blocks of version 0, ascending.
    pub fn iter(self) -> impl Iterator<Item = (u8, BlockRef)> + 'a {
        let mut refs = self.refs.chunks_exact(REFS_BYTES);
        ones(self.present).zip(self.blocks.chunks_exact(BLOCK_BYTES)).map(move |(index, block)| {
            let refs = match has(self.shared, index) {
                true => u16_at(refs.next().expect("a count per shared block"), 0),
                false => 1,
            };
            (index, BlockRef { place: u32_at(block, 0), crc: u32_at(block, 4), refs })
        })
    }
}

impl Places for GroupRef<'_> {
    fn is_at(&self, index: u8, place: u32) -> bool {
        self.at(index, place).next().is_some()
    }
}

/// Stores place and checksum of a block that has both already, in a group as it is stored. Its
/// reference count stays. `false`, and nothing is changed, if the block has no place.
pub(crate) fn set_in_place(bytes: &mut [u8], slot: Slot, place: u32, crc: u32) -> bool {
    let Some(at) = offset_of_place(bytes, slot) else { return false };
    let Some(block) = bytes.get_mut(at..at + BLOCK_BYTES) else { return false };
    block[..4].copy_from_slice(&place.to_le_bytes());
    block[4..].copy_from_slice(&crc.to_le_bytes());
    true
}

/// Where a stored group has the place of a block, which its checksum follows.
fn offset_of_place(bytes: &[u8], slot: Slot) -> Option<usize> {
    if slot.version != 0 {
        let versions = GroupRef::parse(bytes).ok()?.versions;
        let later = versions.len() - versions.search(slot).ok()? - 1;
        return Some(bytes.len() - later * ENTRY_BYTES - BLOCK_BYTES);
    }
    let present = u64::from_le_bytes(*bytes.first_chunk()?);
    has(present, slot.index).then(|| BITMAP_BYTES + rank(present, slot.index) * BLOCK_BYTES)
}

/// A group being changed.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    present: u64,
    shared: u64,
    /// (place, checksum), of those present.
    blocks: [(u32, u32); GROUP_BLOCKS as usize],
    /// Of those shared.
    refs: [u16; GROUP_BLOCKS as usize],
    homes: Homes,
    versions: Versions,
}

impl Default for Group {
    fn default() -> Self {
        Self {
            present: 0,
            shared: 0,
            blocks: [(0, 0); 64],
            refs: [0; 64],
            homes: Homes::default(),
            versions: Versions::default(),
        }
    }
}

impl From<GroupRef<'_>> for Group {
    fn from(stored: GroupRef<'_>) -> Self {
        let (present, shared, homes) = (stored.present, stored.shared, stored.homes());
        let versions = stored.versions.into();
        let mut group = Self { present, shared, homes, versions, ..Self::default() };
        for (index, block) in stored.iter() {
            group.blocks[index as usize] = (block.place, block.crc);
            group.refs[index as usize] = block.refs;
        }
        group
    }
}

impl Places for Group {
    fn is_at(&self, index: u8, place: u32) -> bool {
        self.places(index).any(|other| other == place)
    }
}

impl Group {
    #[cfg(test)]
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        Ok(GroupRef::new(bytes)?.into())
    }

    /// `None` if the block has no place.
    pub fn get(&self, slot: Slot) -> Option<BlockRef> {
        let Slot { index, version: 0 } = slot else { return self.versions.view().get(slot) };
        has(self.present, index).then(|| {
            let (place, crc) = self.blocks[index as usize];
            let refs = if has(self.shared, index) { self.refs[index as usize] } else { 1 };
            BlockRef { place, crc, refs }
        })
    }

    /// Stores a block, or removes it if it has no references.
    pub fn put(&mut self, slot: Slot, block: BlockRef) {
        let Slot { index, version: 0 } = slot else { return self.versions.put(slot, block) };
        let with_bit = |bits: u64, is_set: bool| bits & !(1 << index) | u64::from(is_set) << index;
        self.blocks[index as usize] = (block.place, block.crc);
        self.refs[index as usize] = block.refs;
        self.present = with_bit(self.present, block.refs > 0);
        self.shared = with_bit(self.shared, block.refs > 1);
    }

    pub fn has_versions(&self) -> bool {
        !self.versions.view().is_empty()
    }

    /// See [`Homes::keep`].
    pub fn keep_home(&mut self, index: u8, place: u32, segment_of: impl Fn(u32) -> u32) {
        // A search of all versions for occupants is too slow for every write to scattered data.
        let is_in_line = || {
            index > 0 && self.is_at(index - 1, place.wrapping_sub(1))
                || self.is_at(index + 1, place.wrapping_add(1))
        };
        if !self.has_versions() || is_in_line() {
            let mut homes = self.occupied_homes();
            homes.keep(index, place, self, segment_of);
            self.homes = homes;
        }
    }

    /// See [`Homes::forget`].
    pub fn forget_homes(&mut self, members: u64) {
        self.homes.forget(members);
    }

    /// The places of all versions of a block.
    fn places(&self, index: u8) -> impl Iterator<Item = u32> {
        let plain = has(self.present, index).then(|| self.blocks[index as usize].0);
        let versions = self.versions.view().of(index..index + 1);
        plain.into_iter().chain(versions.map(|(_, block)| block.place))
    }

    /// Calls `vacate` with each place that a block had or had as its home in `before`, and now has as neither. Only the
    /// blocks in `changed` have other places than in `before`.
    pub fn vacated_since(&self, before: &Self, changed: u64, mut vacate: impl FnMut(u32)) {
        let homes = self.occupied_homes();
        for index in ones(changed | before.homes.members() & !homes.members()) {
            let (home, new_home) = (before.homes.home(index), homes.home(index));
            let had = home.into_iter().chain(before.places(index).filter(|at| Some(*at) != home));
            let is_kept = |place: &u32| self.is_at(index, *place) || new_home == Some(*place);
            had.filter(|place| !is_kept(place)).for_each(&mut vacate);
        }
    }

    /// The homes that are still valid. Only those are stored.
    fn occupied_homes(&self) -> Homes {
        let mut homes = self.homes;
        homes.prune(self);
        homes
    }

    /// A group without blocks needs no entry in the tree.
    pub fn is_empty(&self) -> bool {
        self.present == 0 && !self.has_versions()
    }

    pub fn encode_into(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.present.to_le_bytes());
        out.extend_from_slice(&self.shared.to_le_bytes());
        for index in ones(self.present) {
            let (place, crc) = self.blocks[index as usize];
            out.extend_from_slice(&place.to_le_bytes());
            out.extend_from_slice(&crc.to_le_bytes());
        }
        for index in ones(self.shared) {
            out.extend_from_slice(&self.refs[index as usize].to_le_bytes());
        }
        let homes_end = out.len() + HOMES_BYTES;
        self.occupied_homes().encode_into(out);
        if self.has_versions() {
            out.resize(homes_end, 0);
            out.extend_from_slice(self.versions.view().0.as_flattened());
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_types)] // Macros of proptest use Arc.
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[derive(Debug, Clone)]
    enum Step {
        Put(Slot, BlockRef),
        SetInPlace(Slot, u32, u32),
        StoreAndLoad,
    }

    fn step() -> impl Strategy<Value = Step> {
        // Few blocks, both ends among them, so that steps meet.
        let index = || prop::sample::select(&[0u8, 1, 2, 31, 32, 62, 63][..]);
        let slot = (index(), prop::sample::select(&[0u8, 0, 1, 127][..]))
            .prop_map(|(index, version)| Slot { index, version });
        let block = (any::<(u32, u32)>(), prop::sample::select(&[0u16, 1, 2, 3, u16::MAX][..]))
            .prop_map(|((place, crc), refs)| BlockRef { place, crc, refs });
        prop_oneof![
            8 => (slot.clone(), block).prop_map(|(slot, block)| Step::Put(slot, block)),
            2 => (slot, any::<u32>(), any::<u32>())
                .prop_map(|(i, p, c)| Step::SetInPlace(i, p, c)),
            1 => Just(Step::StoreAndLoad),
        ]
    }

    fn encode(group: &Group) -> Vec<u8> {
        let mut out = Vec::new();
        group.encode_into(&mut out);
        out
    }

    type Model = BTreeMap<Slot, BlockRef>;

    fn apply(group: &mut Group, model: &mut Model, step: Step) {
        match step {
            Step::Put(slot, block) => {
                group.put(slot, block);
                model.insert(slot, block);
                model.retain(|_, block| block.refs > 0);
            }
            Step::SetInPlace(slot, place, crc) => {
                let mut bytes = encode(group);
                let set = set_in_place(&mut bytes, slot, place, crc);
                assert_eq!(set, model.contains_key(&slot));
                if let Some(block) = model.get_mut(&slot) {
                    (block.place, block.crc) = (place, crc);
                }
                *group = Group::decode(&bytes).unwrap();
            }
            Step::StoreAndLoad => *group = Group::decode(&encode(group)).unwrap(),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]

        #[test]
        fn a_group_is_a_map(steps in prop::collection::vec(step(), 0..40)) {
            let (mut group, mut model) = (Group::default(), Model::new());
            for step in steps {
                apply(&mut group, &mut model, step);
                let bytes = encode(&group);
                let stored = GroupRef::new(&bytes).unwrap();
                let plain = stored.iter().map(|(index, block)| (Slot::plain(index), block));
                prop_assert_eq!(&plain.chain(stored.versions().iter()).collect::<Model>(), &model);
                for slot in (0..64).flat_map(|index| [0, 1, 127].map(|version| Slot { index, version })) {
                    prop_assert_eq!(stored.get(slot), model.get(&slot).copied());
                    prop_assert_eq!(group.get(slot), model.get(&slot).copied());
                }
                prop_assert_eq!(group.is_empty(), model.is_empty());
            }
        }

        /// Whatever is taken is stored again as it was.
        #[test]
        fn any_bytes_are_refused_or_a_group(
            present in any::<u64>(),
            shared in any::<u64>(),
            mut rest in prop::collection::vec(any::<u8>(), 0..700),
            right_length: bool,
            index: u8,
        ) {
            let shared = if right_length { shared & present } else { shared };
            if right_length {
                rest.resize((present.count_ones() * 8 + shared.count_ones() * 2) as usize, 7);
            }
            let mut bytes = [&present.to_le_bytes()[..], &shared.to_le_bytes(), &rest].concat();
            if let Ok(group) = Group::decode(&bytes) {
                // Homes without an occupant are not stored again.
                let encoded = encode(&group);
                prop_assert_eq!(&encoded[..], &bytes[..encoded.len()]);
                prop_assert!(!right_length || encoded.len() == bytes.len());
            }
            set_in_place(&mut bytes, Slot::plain(index), 1, 2);
        }
    }

    fn block(refs: u16) -> BlockRef {
        BlockRef { place: 1, crc: 2, refs }
    }

    #[test]
    fn impossible_versions_are_refused() {
        let mut group = Group::default();
        (1..=2).for_each(|version| group.put(Slot { index: 3, version }, block(1)));
        let good = encode(&group);
        assert!(GroupRef::new(&good).is_ok());
        // Version 0, no references, the index 64, the same slot twice, and version 128.
        for (at, byte) in [(1, 0), (2, 0), (12, 64), (13, 1), (13, 128)] {
            let mut bad = good.clone();
            bad[BITMAP_BYTES + HOMES_BYTES + at] = byte;
            assert!(GroupRef::new(&bad).is_err(), "{byte} at {at}");
        }
    }

    /// The note's 8.25 bytes per block of a dense group.
    #[test]
    fn a_full_group_takes_528_bytes() {
        let mut group = Group::default();
        (0..64).for_each(|i| group.put(Slot::plain(i), block(1)));
        assert_eq!(encode(&group).len(), 528);
        group.put(Slot::plain(63), block(2));
        assert_eq!(encode(&group).len(), 530);
    }

    #[test]
    fn impossible_groups_are_refused() {
        let mut group = Group::default();
        group.put(Slot::plain(3), block(2));
        let good = encode(&group);
        assert!(GroupRef::new(&good).is_ok());
        let mut count_of_one = good.clone();
        count_of_one[24] = 1;
        let mut shared_not_present = good.clone();
        shared_not_present[0] = 16;
        for bad in [&good[..25], &count_of_one, &shared_not_present, &[&good[..], &[0]].concat()] {
            assert!(GroupRef::new(bad).is_err(), "{bad:?}");
        }
    }
}
