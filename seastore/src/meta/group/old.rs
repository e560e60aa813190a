//! Reads the groups of releases up to 0.5.0, in which each block has a place and a count of its own.
//! docs/formats.md#old-group

use super::counts::Count;
use super::further::{ENTRY_BYTES, Further};
use super::homes::{EXTENT_BYTES, EXTENTS_MAX, Homes};
use super::{Entry, Group, has, rank, u16_at, u32_at};
use crate::meta::address::Slot;
use types::enc::{DecodeError, Reader, Result};

const BLOCK_BYTES: usize = 8;
const REFS_BYTES: usize = 2;

/// Whether a value of the LBA tree has the old encoding. All its fields have even lengths.
pub(crate) fn is_old(bytes: &[u8]) -> bool {
    bytes.len().is_multiple_of(2)
}

/// The blocks of version 0. They stand in for the first versions, and all others are further ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct OldBlocks<'a> {
    pub present: u64,
    shared: u64,
    blocks: &'a [u8],
    refs: &'a [u8],
}

/// Finds the parts, and does not check their contents.
pub(super) fn parse(bytes: &[u8]) -> Result<Group<'_>> {
    let mut r = Reader::new(bytes);
    let (present, shared) = (r.u64()?, r.u64()?);
    if shared & !present != 0 {
        return Err(DecodeError::Invalid { what: "shared blocks of a group", value: shared });
    }
    let blocks = r.take("blocks", present.count_ones() as usize * BLOCK_BYTES)?;
    let refs = r.take("reference counts", shared.count_ones() as usize * REFS_BYTES)?;
    let extents = (r.remaining() / EXTENT_BYTES).min(EXTENTS_MAX);
    let homes = Homes::decode(r.take("homes", extents * EXTENT_BYTES)?);
    let further = Further::new(r.take("versions", r.remaining() / ENTRY_BYTES * ENTRY_BYTES)?);
    r.finish("group")?;
    let old = Some(OldBlocks { present, shared, blocks, refs });
    Ok(Group { old, homes, further, ..Group::default() })
}

impl OldBlocks<'_> {
    pub fn check(&self, further: &Further<'_>) -> Result<()> {
        for count in self.refs.chunks_exact(REFS_BYTES).map(|c| u16_at(c, 0)) {
            if count < 2 {
                return Err(DecodeError::Invalid { what: "reference count", value: count.into() });
            }
        }
        further.check(|entry| entry.count.follows == 0 && entry.count.offset > 0)
    }

    pub fn get(&self, index: u8) -> Option<Entry> {
        if !has(self.present, index) {
            return None;
        }
        let at = rank(self.present, index) * BLOCK_BYTES;
        let offset = match has(self.shared, index) {
            true => u16_at(self.refs, rank(self.shared, index) * REFS_BYTES),
            false => 1,
        };
        let (place, crc) = (u32_at(self.blocks, at), u32_at(self.blocks, at + 4));
        Some(Entry { slot: Slot::plain(index), place, crc, count: Count { follows: 0, offset } })
    }
}
