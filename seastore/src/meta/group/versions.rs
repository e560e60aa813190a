//! The blocks of a group whose version is not 0. They stay encoded, because a write changes only two of them.
//! docs/formats.md#group

use super::{BlockRef, GROUP_BLOCKS, u16_at, u32_at};
use crate::meta::address::{Slot, VERSION_MAX};
use std::ops::Range;
use types::enc::{DecodeError, Result};

pub(super) const ENTRY_BYTES: usize = 12;
type Entry = [u8; ENTRY_BYTES];

fn slot_of(entry: &Entry) -> Slot {
    Slot { index: entry[0], version: entry[1] }
}

fn block_of(entry: &Entry) -> BlockRef {
    BlockRef { refs: u16_at(entry, 2), place: u32_at(entry, 4), crc: u32_at(entry, 8) }
}

/// The entries as they are stored, ascending by slot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VersionsRef<'a>(pub(super) &'a [Entry]);

impl<'a> VersionsRef<'a> {
    pub(super) fn check(&self) -> Result<()> {
        let mut previous = None;
        for (slot, block) in self.iter() {
            let is_sane = previous < Some(slot)
                && u64::from(slot.index) < GROUP_BLOCKS
                && (1..=VERSION_MAX).contains(&slot.version)
                && block.refs > 0;
            if !is_sane {
                let value = slot.index.into();
                return Err(DecodeError::Invalid { what: "version of block", value });
            }
            previous = Some(slot);
        }
        Ok(())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn search(&self, slot: Slot) -> std::result::Result<usize, usize> {
        let key = |slot: Slot| u16::from_be_bytes([slot.index, slot.version]);
        self.0.binary_search_by_key(&key(slot), |entry| key(slot_of(entry)))
    }

    pub(super) fn get(&self, slot: Slot) -> Option<BlockRef> {
        self.search(slot).ok().map(|at| block_of(&self.0[at]))
    }

    pub fn iter(&self) -> impl Iterator<Item = (Slot, BlockRef)> + use<'a> {
        self.0.iter().map(|entry| (slot_of(entry), block_of(entry)))
    }

    /// The versions of these blocks of the group.
    pub fn of(&self, indexes: Range<u8>) -> impl Iterator<Item = (Slot, BlockRef)> + use<'a> {
        let first = self.0.partition_point(|entry| slot_of(entry).index < indexes.start);
        Self(&self.0[first..]).iter().take_while(move |(slot, _)| slot.index < indexes.end)
    }
}

/// The entries of a group that is being changed.
#[derive(Debug, Clone, Default)]
pub(super) struct Versions(Vec<Entry>);

impl From<VersionsRef<'_>> for Versions {
    fn from(stored: VersionsRef<'_>) -> Self {
        Self(stored.0.to_vec())
    }
}

impl Versions {
    pub fn view(&self) -> VersionsRef<'_> {
        VersionsRef(&self.0)
    }

    /// A block without references is removed.
    pub fn put(&mut self, slot: Slot, block: BlockRef) {
        let mut entry = [0; ENTRY_BYTES];
        entry[..2].copy_from_slice(&[slot.index, slot.version]);
        entry[2..4].copy_from_slice(&block.refs.to_le_bytes());
        entry[4..8].copy_from_slice(&block.place.to_le_bytes());
        entry[8..].copy_from_slice(&block.crc.to_le_bytes());
        match (self.view().search(slot), block.refs) {
            (Ok(at), 0) => _ = self.0.remove(at),
            (Ok(at), _) => self.0[at] = entry,
            (Err(_), 0) => {}
            (Err(at), _) => self.0.insert(at, entry),
        }
    }
}
