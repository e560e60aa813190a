//! The versions that a block has beside its first. They stay encoded, because a write changes only two of them.
//! docs/formats.md#group

use super::counts::Count;
use super::{Entry, u16_at, u32_at};
use crate::meta::address::{Slot, VERSION_MAX};
use std::borrow::Cow;
use std::ops::Range;
use types::enc::{DecodeError, Result};

pub(super) const ENTRY_BYTES: usize = 12;
type Stored = [u8; ENTRY_BYTES];
/// The bits above these in an entry's first byte are [`Count::follows`].
const INDEX_BITS: u32 = 6;

fn slot_of(stored: &Stored) -> Slot {
    Slot { index: stored[0] % (1 << INDEX_BITS), version: stored[1] }
}

fn decode(stored: &Stored) -> Entry {
    let count = Count { follows: stored[0] >> INDEX_BITS, offset: u16_at(stored, 2) };
    Entry { slot: slot_of(stored), count, place: u32_at(stored, 4), crc: u32_at(stored, 8) }
}

fn encode(Entry { slot, count, place, crc }: Entry) -> Stored {
    let mut stored = [0; ENTRY_BYTES];
    stored[..2].copy_from_slice(&[slot.index | count.follows << INDEX_BITS, slot.version]);
    stored[2..4].copy_from_slice(&count.offset.to_le_bytes());
    stored[4..8].copy_from_slice(&place.to_le_bytes());
    stored[8..].copy_from_slice(&crc.to_le_bytes());
    stored
}

/// The entries, ascending by slot. None has version 0.
#[derive(Debug, Clone, Default)]
pub(super) struct Further<'a>(Cow<'a, [Stored]>);

impl<'a> Further<'a> {
    /// Takes the whole entries at the front of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(Cow::Borrowed(bytes.as_chunks().0))
    }

    pub fn bytes(&self) -> &[u8] {
        self.0.as_flattened()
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

    pub fn iter(&self) -> impl Iterator<Item = Entry> {
        self.0.iter().map(decode)
    }

    /// The entries of these blocks of the group.
    pub fn of(&self, indexes: Range<u8>) -> impl Iterator<Item = Entry> {
        let first = self.0.partition_point(|stored| slot_of(stored).index < indexes.start);
        self.0[first..].iter().map(decode).take_while(move |entry| entry.slot.index < indexes.end)
    }

    pub fn put(&mut self, entry: Entry) {
        match self.search(entry.slot) {
            Ok(at) => self.0.to_mut()[at] = encode(entry),
            Err(at) => self.0.to_mut().insert(at, encode(entry)),
        }
    }

    pub fn remove(&mut self, slot: Slot) {
        if let Ok(at) = self.search(slot) {
            self.0.to_mut().remove(at);
        }
    }
}
