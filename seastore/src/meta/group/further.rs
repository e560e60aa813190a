//! The versions that a block has beside its first. docs/formats.md#group

use super::Entry;
use super::counts::Count;
use crate::meta::address::{Slot, VERSION_MAX};
use std::ops::Range;
use types::enc::{DecodeError, Result};

pub(super) const ENTRY_BYTES: usize = 12;
type Encoded = [u8; ENTRY_BYTES];
/// The bits above these in an entry's first byte are [`Count::follows`].
const INDEX_BITS: u32 = 6;

fn slot_of(stored: &Encoded) -> Slot {
    Slot { index: stored[0] % (1 << INDEX_BITS), version: stored[1] }
}

fn decode(stored: &Encoded) -> Entry {
    let [first, _, o0, o1, p0, p1, p2, p3, crc @ ..] = *stored;
    let count = Count { follows: first >> INDEX_BITS, offset: u16::from_le_bytes([o0, o1]) };
    let (place, crc) = (u32::from_le_bytes([p0, p1, p2, p3]), u32::from_le_bytes(crc));
    Entry { slot: slot_of(stored), count, place, crc }
}

pub(super) fn encode(Entry { slot, count, place, crc }: Entry) -> Encoded {
    let mut stored = [0; ENTRY_BYTES];
    stored[..2].copy_from_slice(&[slot.index | count.follows << INDEX_BITS, slot.version]);
    stored[2..4].copy_from_slice(&count.offset.to_le_bytes());
    stored[4..8].copy_from_slice(&place.to_le_bytes());
    stored[8..].copy_from_slice(&crc.to_le_bytes());
    stored
}

/// The entries, ascending by slot. None has version 0.
#[derive(Debug, Clone, Copy)]
pub(super) struct Further<'a>(&'a [Encoded]);

impl<'a> Further<'a> {
    /// Takes the whole entries at the front of `bytes`.
    #[inline(always)]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes.as_chunks().0)
    }

    /// Checks the order of the entries, and that each is one that `is_valid` accepts.
    pub fn check(&self, is_valid: impl Fn(Entry) -> bool) -> Result<()> {
        let mut previous = None;
        for entry @ Entry { slot, .. } in self.iter() {
            let is_sane = previous < Some(slot) && (1..=VERSION_MAX).contains(&slot.version);
            if !is_sane || !is_valid(entry) {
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

    pub fn search(&self, slot: Slot) -> std::result::Result<usize, usize> {
        let key = |slot: Slot| u16::from_be_bytes([slot.index, slot.version]);
        self.0.binary_search_by_key(&key(slot), |stored| key(slot_of(stored)))
    }

    pub fn get(&self, slot: Slot) -> Option<Entry> {
        self.search(slot).ok().map(|at| decode(&self.0[at]))
    }

    pub fn iter(&self) -> impl Iterator<Item = Entry> + use<'a> {
        self.0.iter().map(decode)
    }

    /// The entries of these blocks of the group.
    pub fn of(&self, indexes: Range<u8>) -> impl Iterator<Item = Entry> + use<'a> {
        let first = self.0.partition_point(|stored| slot_of(stored).index < indexes.start);
        self.0[first..].iter().map(decode).take_while(move |entry| entry.slot.index < indexes.end)
    }
}
