//! Homes: the places that overwritten blocks had in a contiguous extent, and to which they may return.
//!
//! A group records up to three extents. Each names the blocks that were once written in line, in one segment. A member
//! that is still at its place is an *occupant*. It keeps the segment from being reused, and until then nothing else is
//! written to the places of the other members. An extent is dropped in the same change as its last occupant, so a
//! recorded home is safe to write unless a version of its block is there. docs/formats.md#group

use super::ones;

pub(crate) const EXTENTS_MAX: usize = 3;
pub(crate) const EXTENT_BYTES: usize = 12;

/// Where the blocks of a group are.
pub(crate) trait Places {
    /// Whether some version of the block `index` is at `place`.
    fn is_at(&self, index: u8, place: u32) -> bool;
}

/// Blocks of one group whose homes are in line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Extent {
    /// The place that block 0 has or would have. It may wrap around.
    base: u32,
    /// One bit for each block that has its home here.
    members: u64,
}

impl Extent {
    fn home(&self, index: u8) -> u32 {
        self.base.wrapping_add(index.into())
    }

    /// Whether one of the members is at its home.
    fn has_occupant(&self, places: &impl Places) -> bool {
        ones(self.members).any(|index| places.is_at(index, self.home(index)))
    }
}

/// The extents of one group. No block is a member of two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Homes {
    /// An entry without members is unused.
    extents: [Extent; EXTENTS_MAX],
}

impl Homes {
    /// Takes the whole extents at the front of `bytes`.
    #[inline]
    pub fn decode(bytes: &[u8]) -> Self {
        let mut homes = Self::default();
        for (extent, bytes) in homes.extents.iter_mut().zip(bytes.as_chunks::<EXTENT_BYTES>().0) {
            let [b0, b1, b2, b3, members @ ..] = *bytes;
            extent.base = u32::from_le_bytes([b0, b1, b2, b3]);
            extent.members = u64::from_le_bytes(members);
        }
        homes
    }

    pub fn encode_into(&self, out: &mut Vec<u8>) {
        for extent in self.used() {
            out.extend_from_slice(&extent.base.to_le_bytes());
            out.extend_from_slice(&extent.members.to_le_bytes());
        }
    }

    fn used(&self) -> impl Iterator<Item = &Extent> {
        self.extents.iter().filter(|extent| extent.members != 0)
    }

    /// One bit for each block that has a home.
    pub fn members(&self) -> u64 {
        self.extents.iter().fold(0, |all, extent| all | extent.members)
    }

    /// The home of a block, whether or not the block is there.
    pub fn home(&self, index: u8) -> Option<u32> {
        self.used().find(|extent| extent.members >> index & 1 == 1).map(|extent| extent.home(index))
    }

    /// Makes `place` the home of a block that has none, if an occupant can be found for it.
    /// `in_line` has a bit for each block of which some version is in line with `place`.
    ///
    /// `place` must have been written for this block, and its segment must not have been freed since.
    pub fn keep(&mut self, index: u8, place: u32, in_line: u64, segment_of: impl Fn(u32) -> u32) {
        let taken = self.members();
        if taken >> index & 1 == 1 {
            return;
        }
        let new = Extent { base: place.wrapping_sub(index.into()), members: 1 << index };
        let is_near = |other: &u8| segment_of(new.home(*other)) == segment_of(place);
        let is_same = |extent: &&mut Extent| {
            extent.base == new.base && ones(extent.members).next().is_some_and(|i| is_near(&i))
        };
        if let Some(extent) = self.extents.iter_mut().find(is_same) {
            extent.members |= new.members;
            return;
        }
        let Some(unused) = self.extents.iter_mut().find(|extent| extent.members == 0) else {
            return;
        };
        let in_line = ones(in_line & !taken & !new.members);
        let occupants = in_line.filter(is_near).fold(0, |all, other| all | 1 << other);
        if occupants != 0 {
            *unused = Extent { members: new.members | occupants, ..new };
        }
    }

    /// Drops the extents that have one of these members.
    pub fn forget(&mut self, members: u64) {
        for extent in self.extents.iter_mut().filter(|extent| extent.members & members != 0) {
            *extent = Extent::default();
        }
    }

    /// Drops the extents that have no occupant. Returns whether there were any.
    pub fn prune(&mut self, places: &impl Places) -> bool {
        let mut has_dropped = false;
        for extent in &mut self.extents {
            if extent.members != 0 && !extent.has_occupant(places) {
                (*extent, has_dropped) = (Extent::default(), true);
            }
        }
        has_dropped
    }

    /// Whether every extent has an occupant and lies in one segment, and no block has two homes.
    pub fn is_sound(&self, places: &impl Places, segment_of: impl Fn(u32) -> u32) -> bool {
        let is_sound = |extent: &Extent| {
            let segments = || ones(extent.members).map(|index| segment_of(extent.home(index)));
            extent.has_occupant(places) && segments().min() == segments().max()
        };
        let memberships: u32 = self.used().map(|extent| extent.members.count_ones()).sum();
        self.used().all(is_sound) && memberships == self.members().count_ones()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl<F: Fn(u8) -> Option<u32>> Places for F {
        fn is_at(&self, index: u8, place: u32) -> bool {
            self(index) == Some(place)
        }
    }

    fn segment_of(place: u32) -> u32 {
        place / 256
    }

    /// A group whose blocks lie in line from `base` on, except that those in `away` are far apart.
    fn places(base: u32, away: u64) -> impl Fn(u8) -> Option<u32> {
        move |index| {
            Some(if away >> index & 1 == 1 { 9000 + 7 * index as u32 } else { base + index as u32 })
        }
    }

    #[test]
    fn homes_last_as_long_as_an_occupant() {
        let mut homes = Homes::default();
        homes.keep(5, 15, !0, segment_of);
        assert_eq!((homes.home(5), homes.home(63)), (Some(15), Some(73)));
        let one_left = places(10, !(1 << 40));
        homes.prune(&one_left);
        assert!(homes.home(5).is_some() && homes.is_sound(&one_left, segment_of));
        assert!(!homes.is_sound(&places(10, !0), segment_of));
        homes.prune(&places(10, !0));
        assert_eq!(homes, Homes::default());
    }

    #[test]
    fn a_block_in_another_segment_is_no_occupant() {
        let mut homes = Homes::default();
        homes.keep(5, 255, !0b11111, segment_of);
        assert_eq!(homes.home(5), None);
        homes.keep(6, 256, !0, segment_of);
        homes.keep(4, 254, !0, segment_of);
        assert_eq!(homes.used().count(), 2);
        homes.prune(&places(250, 0b111111));
        assert_eq!((homes.home(4), homes.home(6)), (None, Some(256)));
    }

    /// The place of such a block in the extent may never have been written for it.
    #[test]
    fn a_block_that_was_not_in_line_gets_no_home() {
        let mut homes = Homes::default();
        homes.keep(5, 15, !(1 << 9), segment_of);
        assert_eq!(homes.home(9), None);
    }
}
