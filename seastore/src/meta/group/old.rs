//! Reads and converts a group as releases up to 0.5.0 stored it. docs/formats.md#old-group

use super::counts::Counters;
use super::further::ENTRY_BYTES;
use super::homes::{EXTENT_BYTES, EXTENTS_MAX};
use super::stored::{COUNTS, CRCS, EXTENTS_SHIFT, FURTHER, HOMES, Part, Stored};
use super::{GroupMut, GroupRef, has, ones, rank};
use types::enc::{DecodeError, Reader, Result};

/// Whether a value of the LBA tree has the old encoding, all fields of which have even lengths.
pub(crate) fn is_old(bytes: &[u8]) -> bool {
    bytes.len().is_multiple_of(2)
}

pub(super) struct OldBlock {
    pub place: u32,
    pub crc: u32,
    /// `None` stands for 1.
    pub refs: Option<u16>,
}

impl<'a> Stored<&'a [u8]> {
    pub(super) fn parse_old(bytes: &'a [u8]) -> Result<Self> {
        let (mut r, mut parts) = (Reader::new(bytes), <[Part; FURTHER + 1]>::default());
        let (present, shared) = (r.u64()?, r.u64()?);
        if shared & !present != 0 {
            return Err(DecodeError::Invalid { what: "shared blocks of a group", value: shared });
        }
        let part = |bits, r: &Reader<'_>| Part { bits, at: bytes.len() - r.remaining() };
        parts[CRCS.part] = part(present, &r);
        r.skip("blocks", present.count_ones() as usize * 8)?;
        parts[COUNTS.part] = part(shared, &r);
        r.skip("reference counts", shared.count_ones() as usize * 2)?;
        parts[HOMES] = part(0, &r);
        let extents = (r.remaining() / EXTENT_BYTES).min(EXTENTS_MAX);
        r.skip("homes", extents * EXTENT_BYTES)?;
        parts[FURTHER] = part(0, &r);
        r.skip("versions", r.remaining() / ENTRY_BYTES * ENTRY_BYTES)?;
        r.finish("group")?;
        Ok(Self { bytes, parts, flags: (extents as u8) << EXTENTS_SHIFT, is_old: true })
    }
}

impl<B: AsRef<[u8]>> Stored<B> {
    /// Version 0 of a block of the old encoding. It has a count of its own if it has one at all.
    pub fn old_block(&self, index: u8) -> Option<OldBlock> {
        let value = |part: usize, width: usize| {
            let Part { bits, at } = self.parts[part];
            has(bits, index).then(|| at + width * rank(bits, index))
        };
        let both = u64::from_le_bytes(self.array(value(CRCS.part, 8)?));
        let refs = value(COUNTS.part, 2).map(|at| u16::from_le_bytes(self.array(at)));
        Some(OldBlock { place: both as u32, crc: (both >> 32) as u32, refs })
    }
}

impl GroupRef<'_> {
    pub(super) fn check_old(&self) -> Result<()> {
        let shared = ones(self.stored.bits(COUNTS));
        if let Some(refs @ ..2) = shared.filter_map(|i| self.stored.old_block(i)?.refs).min() {
            return Err(DecodeError::Invalid { what: "reference count", value: refs.into() });
        }
        self.stored.further().check(|entry| entry.count.follows == 0 && entry.count.offset > 0)
    }

    #[cold]
    pub(super) fn convert(&self, bytes: Vec<u8>) -> GroupMut {
        let mut refs: Vec<u16> = self.iter().map(|(_, block)| block.refs).collect();
        refs.sort_unstable();
        let mut group = Self::empty().edit(bytes);
        let usual = refs.get(refs.len() / 2).copied().unwrap_or(1);
        group.stored.set_counters(Counters::with_usual(usual));
        group.stored.set_homes(&self.homes());
        self.iter().for_each(|(slot, block)| group.put(slot, block));
        group
    }
}
