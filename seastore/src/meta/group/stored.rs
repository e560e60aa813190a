//! The bytes of a group, and where its parts are. Parts are read and changed in place, because most
//! changes concern one block. docs/formats.md#group

use super::bundle::Bundle;
use super::counts::Counters;
use super::further::{ENTRY_BYTES, Further};
use super::homes::{EXTENT_BYTES, EXTENTS_MAX, Homes};
use super::old::is_old;
use super::{has, ones, rank};
use std::ops::Range;
use types::enc::{DecodeError, Result};

/// Values of `N` bytes for some of the 64 blocks, ascending.
#[derive(Clone, Copy)]
pub(super) struct Column<const N: usize> {
    /// Its position among the parts.
    pub part: usize,
    /// Its bit in the last byte of a group, which says that a bitmap precedes the values.
    flag: u8,
    /// The bitmap that it has otherwise.
    usual: u64,
}

pub(super) const CRCS: Column<4> = Column { part: 0, flag: 1, usual: u64::MAX };
pub(super) const HOMES: usize = 1;
pub(super) const BASES: Column<4> = Column { part: 2, flag: 2, usual: 1 };
pub(super) const STRAYS: Column<4> = Column { part: 3, flag: 4, usual: 0 };
pub(super) const VERSIONS: Column<1> = Column { part: 4, flag: 8, usual: 0 };
pub(super) const COUNTS: Column<3> = Column { part: 5, flag: 16, usual: 0 };
pub(super) const FURTHER: usize = 6;

/// Two bits of the last byte from this one on are the number of extents of homes.
pub(super) const EXTENTS_SHIFT: u32 = 5;
const EXTENTS_MASK: u8 = 3 << EXTENTS_SHIFT;
/// The bit of the last byte which says that a bundle follows the homes, in the same part.
const HAS_BUNDLE: u8 = 0x80;
const BITMAP_BYTES: usize = 8;
const COUNTERS_BYTES: usize = 4;
/// A group without blocks.
pub(super) const EMPTY: &[u8] = &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, CRCS.flag];

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Part {
    /// Of a column: one bit for each block that has a value.
    pub bits: u64,
    /// Where its values begin.
    pub at: usize,
}

/// Every part lies within the bytes.
///
/// In the old encoding [`CRCS`] and [`COUNTS`] stand for the blocks and the reference counts, whose
/// values only [`Stored::old_block`] can read, and the other columns are empty.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stored<B> {
    pub bytes: B,
    pub parts: [Part; FURTHER + 1],
    /// The last byte, as it will be.
    pub flags: u8,
    pub is_old: bool,
}

#[inline(always)]
fn extent_count(flags: u8) -> usize {
    usize::from((flags & EXTENTS_MASK) >> EXTENTS_SHIFT)
}

impl<const N: usize> Column<N> {
    /// Finds the column that begins at `*at`, and advances that to its end, which may be beyond the
    /// bytes.
    #[inline(always)]
    fn find(self, bytes: &[u8], flags: u8, at: &mut usize) -> Part {
        let (mut bits, mut values) = (self.usual, self.usual.count_ones());
        if flags & self.flag != 0 {
            let stored = bytes.get(*at..).and_then(<[u8]>::first_chunk);
            bits = stored.map_or(0, |stored| u64::from_le_bytes(*stored));
            (values, *at) = (bits.count_ones(), *at + BITMAP_BYTES);
        }
        Part { bits, at: std::mem::replace(at, *at + N * values as usize) }
    }
}

impl<'a> Stored<&'a [u8]> {
    /// Finds the parts, and does not check their contents.
    #[inline(always)]
    pub fn parse(bytes: &'a [u8]) -> Result<Self> {
        let Some((&flags, rest)) = bytes.split_last().filter(|_| !is_old(bytes)) else {
            return Self::parse_old(bytes);
        };
        let (mut at, extents) = (COUNTERS_BYTES, extent_count(flags));
        let crcs = CRCS.find(rest, flags, &mut at);
        let homes = Part { bits: 0, at };
        at += extents * EXTENT_BYTES;
        if flags & HAS_BUNDLE != 0 {
            at += Bundle::len_at(rest.get(at..).unwrap_or_default());
        }
        let (bases, strays) = (BASES.find(rest, flags, &mut at), STRAYS.find(rest, flags, &mut at));
        let versions = VERSIONS.find(rest, flags, &mut at);
        let counts = COUNTS.find(rest, flags, &mut at);
        let further = Part { bits: 0, at: at + at % 2 };
        let has_entries = rest.len().checked_sub(further.at).is_some_and(|n| n % ENTRY_BYTES == 0);
        if !has_entries || at < further.at && rest[at] != 0 {
            return Err(DecodeError::Invalid { what: "flags of a group", value: flags.into() });
        }
        let parts = [crcs, homes, bases, strays, versions, counts, further];
        Ok(Self { bytes, parts, flags, is_old: false })
    }

    /// A copy in the memory of `bytes`.
    #[inline]
    pub fn copy_into(&self, mut bytes: Vec<u8>) -> Stored<Vec<u8>> {
        assert!(!self.is_old, "an old group is converted, not changed");
        bytes.clear();
        bytes.extend_from_slice(self.bytes);
        Stored { bytes, parts: self.parts, flags: self.flags, is_old: false }
    }
}

impl<B: AsRef<[u8]>> Stored<B> {
    #[inline(always)]
    pub fn array<const N: usize>(&self, at: usize) -> [u8; N] {
        *self.bytes.as_ref()[at..].first_chunk().expect("a part lies within the bytes")
    }

    /// One bit for each block that has a value.
    #[inline(always)]
    pub fn bits<const N: usize>(&self, column: Column<N>) -> u64 {
        self.parts[column.part].bits
    }

    pub fn len<const N: usize>(&self, column: Column<N>) -> usize {
        self.bits(column).count_ones() as usize
    }

    /// The number of values before that of `index`.
    #[inline(always)]
    pub fn position<const N: usize>(&self, column: Column<N>, index: u8) -> usize {
        if self.bits(column) == u64::MAX { index.into() } else { rank(self.bits(column), index) }
    }

    #[inline(always)]
    fn offset<const N: usize>(&self, column: Column<N>, index: u8) -> usize {
        self.parts[column.part].at + N * self.position(column, index)
    }

    #[inline(always)]
    pub fn get<const N: usize>(&self, column: Column<N>, index: u8) -> Option<[u8; N]> {
        if has(self.bits(column), index) {
            Some(self.array(self.offset(column, index)))
        } else {
            None
        }
    }

    /// The value of the highest index up to `index`. Index 0 must have one.
    #[inline(always)]
    pub fn last_up_to<const N: usize>(&self, column: Column<N>, index: u8) -> [u8; N] {
        let Part { bits, at } = self.parts[column.part];
        self.array(if bits == 1 { at } else { at + N * rank(bits >> 1, index) })
    }

    pub fn iter<const N: usize>(&self, column: Column<N>) -> impl Iterator<Item = (u8, [u8; N])> {
        let Part { bits, at } = self.parts[column.part];
        ones(bits).zip(self.bytes.as_ref()[at..].as_chunks().0.iter().copied())
    }

    /// In the old encoding they are arbitrary, and no block follows them.
    #[inline(always)]
    pub fn counters(&self) -> Counters {
        let both = u32::from_le_bytes(self.array(0));
        Counters { added: both as u16, removed: (both >> 16) as u16 }
    }

    fn homes_range(&self) -> Range<usize> {
        let at = self.parts[HOMES].at;
        at..at + extent_count(self.flags) * EXTENT_BYTES
    }

    /// The description of its bundle.
    #[inline(always)]
    pub fn bundle(&self) -> Option<&[u8]> {
        (self.flags & HAS_BUNDLE != 0).then(|| {
            let rest = &self.bytes.as_ref()[self.homes_range().end..];
            &rest[..Bundle::len_at(rest)]
        })
    }

    #[inline]
    pub fn homes(&self) -> Homes {
        Homes::decode(&self.bytes.as_ref()[self.homes_range()])
    }

    #[inline(always)]
    pub fn further(&self) -> Further<'_> {
        Further::new(&self.bytes.as_ref()[self.parts[FURTHER].at..])
    }
}

impl Stored<Vec<u8>> {
    /// Replaces `range`, which belongs to `part`, and moves the later parts.
    fn splice(&mut self, part: usize, range: Range<usize>, new: &[u8]) {
        let (len, end) = (self.bytes.len(), range.start + new.len());
        if end != range.end {
            self.bytes.extend_from_slice(new);
            self.bytes.copy_within(range.end..len, end);
            self.bytes.truncate(len + end - range.end);
            self.parts[part + 1..]
                .iter_mut()
                .for_each(|later| later.at = later.at + end - range.end);
        }
        self.bytes[range.start..end].copy_from_slice(new);
    }

    #[inline(always)]
    fn put_array<const N: usize>(&mut self, at: usize, value: [u8; N]) {
        *self.bytes[at..].first_chunk_mut().expect("a part lies within the bytes") = value;
    }

    /// Gives a block a value, or takes it away.
    #[inline(always)]
    pub fn set<const N: usize>(&mut self, column: Column<N>, index: u8, value: Option<[u8; N]>) {
        let bits = self.bits(column);
        match (value, has(bits, index)) {
            (None, false) => {}
            (Some(value), true) => self.put_array(self.offset(column, index), value),
            (value, had) => {
                let at = self.offset(column, index);
                let new = value.as_ref().map_or(&[][..], |value| value);
                self.splice(column.part, at..at + N * usize::from(had), new);
                self.set_bits(column, bits ^ 1 << index);
            }
        }
    }

    /// Replaces a whole column. There must be a value for each bit.
    pub fn set_all<const N: usize>(&mut self, column: Column<N>, bits: u64, values: &[[u8; N]]) {
        let at = self.parts[column.part].at;
        self.splice(column.part, at..at + N * self.len(column), values.as_flattened());
        self.set_bits(column, bits);
    }

    fn set_bits<const N: usize>(&mut self, column: Column<N>, bits: u64) {
        let end = self.parts[column.part].at;
        let start = if self.flags & column.flag != 0 { end - BITMAP_BYTES } else { end };
        let (flag, len) = if bits == column.usual { (0, 0) } else { (column.flag, BITMAP_BYTES) };
        self.splice(column.part, start..end, &bits.to_le_bytes()[..len]);
        self.parts[column.part] = Part { bits, at: start + len };
        self.flags = self.flags & !column.flag | flag;
    }

    pub fn set_counters(&mut self, Counters { added, removed }: Counters) {
        self.put_array(0, (u32::from(added) | u32::from(removed) << 16).to_le_bytes());
    }

    pub fn set_homes(&mut self, homes: &Homes) {
        let mut bytes = Vec::with_capacity(EXTENTS_MAX * EXTENT_BYTES);
        homes.encode_into(&mut bytes);
        self.splice(HOMES, self.homes_range(), &bytes);
        let extents = (bytes.len() / EXTENT_BYTES) as u8;
        self.flags = self.flags & !EXTENTS_MASK | extents << EXTENTS_SHIFT;
    }

    pub fn set_bundle(&mut self, new: Option<&[u8]>) {
        let (at, len) = (self.homes_range().end, self.bundle().map_or(0, <[u8]>::len));
        self.splice(HOMES, at..at + len, new.unwrap_or_default());
        self.flags = self.flags & !HAS_BUNDLE | new.map_or(0, |_| HAS_BUNDLE);
    }

    /// Replaces the further versions at these positions.
    pub fn set_further(&mut self, positions: Range<usize>, entries: &[[u8; ENTRY_BYTES]]) {
        let offset = |position| self.parts[FURTHER].at + position * ENTRY_BYTES;
        self.splice(
            FURTHER,
            offset(positions.start)..offset(positions.end),
            entries.as_flattened(),
        );
    }

    /// Makes it a group without blocks.
    pub fn clear(&mut self) {
        let empty = Stored::parse(EMPTY).expect("it is a group");
        *self = empty.copy_into(std::mem::take(&mut self.bytes));
    }

    /// Sets the padding and the flags, and returns the encoding.
    #[inline]
    pub fn finish(mut self) -> Vec<u8> {
        let Part { bits, at } = self.parts[COUNTS.part];
        let end = if bits == 0 { at } else { at + 3 * self.len(COUNTS) };
        if self.parts[FURTHER].at != end + end % 2 {
            self.splice(COUNTS.part, end..self.parts[FURTHER].at, &[0][..end % 2]);
        }
        *self.bytes.last_mut().expect("it has flags") = self.flags;
        self.bytes
    }
}
