//! Logical addresses and their versions. docs/design/0003-seastore.md#versions
//!
//! The low 56 bits of a logical address are its *base*, which chooses a group of the LBA tree and an index there. The
//! bits above are its *version*. Moves and labels name only the base, because the place tells the versions apart.

use super::GROUP;
use std::ops::Range;

const BASE_BITS: u32 = 56;
/// Every base is below this.
pub(crate) const LADDR_END: u64 = 1 << BASE_BITS;
/// The journal's numbers have 63 bits.
pub(crate) const VERSION_MAX: u8 = 127;

pub(crate) fn base_of(laddr: u64) -> u64 {
    laddr % LADDR_END
}

pub(crate) fn version_of(laddr: u64) -> u8 {
    (laddr >> BASE_BITS) as u8
}

pub(crate) fn with_version(base: u64, version: u8) -> u64 {
    base | u64::from(version) << BASE_BITS
}

/// Which block of its group a logical address names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Slot {
    /// Below 64.
    pub index: u8,
    pub version: u8,
}

impl Slot {
    pub fn of(laddr: u64) -> Self {
        Self { index: (laddr % GROUP) as u8, version: version_of(laddr) }
    }

    /// Version 0, which is the only one of a block that was never shared.
    pub fn plain(index: u8) -> Self {
        Self { index, version: 0 }
    }

    pub fn laddr_in(self, group: u64) -> u64 {
        with_version(group * GROUP + u64::from(self.index), self.version)
    }
}

/// Consecutive logical addresses within one group.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    pub group: u64,
    pub indexes: Range<u8>,
    pub version: u8,
}

impl Span {
    pub fn slots(&self) -> impl Iterator<Item = Slot> + use<> {
        let version = self.version;
        self.indexes.clone().map(move |index| Slot { index, version })
    }

    /// One bit for each index.
    pub fn mask(&self) -> u64 {
        u64::MAX >> (GROUP as usize - self.indexes.len()) << self.indexes.start
    }
}

/// The numbers of the groups that hold `blocks` logical addresses from `laddr` on.
pub(crate) fn groups(laddr: u64, blocks: u64) -> Range<u64> {
    base_of(laddr) / GROUP..(base_of(laddr) + blocks).div_ceil(GROUP)
}

/// Divides `blocks` logical addresses from `laddr` on by their groups.
pub(crate) fn spans(laddr: u64, blocks: u64) -> impl Iterator<Item = Span> {
    let (mut at, end) = (base_of(laddr), base_of(laddr) + blocks);
    std::iter::from_fn(move || {
        let (group, first) = (at / GROUP, at % GROUP);
        let count = (end - at).min(GROUP - first);
        at += count;
        let indexes = first as u8..(first + count) as u8;
        (count > 0).then_some(Span { group, indexes, version: version_of(laddr) })
    })
}
