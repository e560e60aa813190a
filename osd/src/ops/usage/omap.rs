//! The bytes of an object's omap, carried over each write.
//!
//! A write needs the sizes of the values that it replaces. It waits for the device only for its first few keys, and
//! guesses the size of others that are not in memory. The store's exact number of keys corrects that at the next write.

use super::scaled;
use crate::ops::{Change, ObjectReader};
use seastore::{Miss, Store};
use std::collections::BTreeSet;
use types::{Decode, Encode, HObject};

/// Single keys, and keys of removed ranges, for which a write waits for the device.
const AWAITED_KEYS: usize = 8;
const AWAITED_RANGE_KEYS: u64 = 256;
/// The size of a longer range is estimated from this many keys, so that one turn does not visit millions.
const VISITED_RANGE_KEYS: u64 = 4096;
/// An omap that was never measured is estimated from this many pairs, or from those that make up this many bytes.
const SAMPLE_KEYS: u64 = 32;
const SAMPLE_BYTES: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(super) struct OmapUsage {
    pairs: Pairs,
    header_bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
struct Pairs {
    count: u64,
    /// Of keys and values.
    bytes: u64,
}

impl Pairs {
    fn add(&mut self, bytes: u64) {
        self.count += 1;
        self.bytes += bytes;
    }
    /// `count` pairs of the same mean size.
    fn scaled_to(self, count: u64) -> Self {
        Self { count, bytes: scaled(self.bytes, count, self.count) }
    }
}

/// Keys whose final state a later change of the same message has decided.
#[derive(Default)]
struct Decided<'a> {
    keys: BTreeSet<&'a [u8]>,
    ranges: Vec<std::ops::Range<&'a [u8]>>,
}

impl<'a> Decided<'a> {
    fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key) || self.ranges.iter().any(|range| range.contains(&key))
    }
    /// Returns false if the key was decided already.
    fn insert(&mut self, key: &'a [u8]) -> bool {
        !self.has(key) && self.keys.insert(key)
    }
}

fn pair_bytes(key: &[u8], value_len: usize) -> u64 {
    (key.len() + value_len) as u64
}

impl OmapUsage {
    pub fn bytes(&self) -> u64 {
        self.pairs.bytes + self.header_bytes
    }
    pub fn keys(&self) -> u64 {
        self.pairs.count
    }

    pub fn estimate(store: &Store, object: &HObject) -> Result<Self, Miss> {
        let stat = store.stat(object)?.unwrap_or_default();
        let mut sample = Pairs::default();
        if stat.omap_count > 0 {
            store.omap_scan_lengths(object, None, b"", &mut |key, len| {
                sample.add(pair_bytes(key, len));
                sample.count < SAMPLE_KEYS && sample.bytes < SAMPLE_BYTES
            })?;
        }
        let pairs = sample.scaled_to(stat.omap_count as u64);
        Ok(Self { pairs, header_bytes: stat.omap_header_bytes as u64 })
    }

    /// The usage after `changes`. `object` has the omap as it is before them, if that is stored anywhere.
    pub fn after(
        mut self,
        mut changes: &[Change],
        mut object: Option<&dyn ObjectReader>,
    ) -> Result<Self, Miss> {
        if let Some(at) = changes.iter().rposition(|change| matches!(change, Change::OmapClear)) {
            (self, changes, object) = (Self::default(), &changes[at + 1..], None);
        }
        if let Some(stored) = object.filter(|_| self.pairs.count > 0) {
            self.pairs = self.pairs.scaled_to(stored.omap_count()?);
        }
        let object = object.filter(|_| self.pairs.count > 0);
        let (mut added, mut removed, mut decided) =
            (Pairs::default(), Pairs::default(), Decided::default());
        let mut header = None;
        for change in changes.iter().rev() {
            match change {
                Change::OmapSetHeader { header: bytes } => {
                    header = header.or(Some(bytes.len() as u64))
                }
                Change::OmapSet { pairs } => {
                    for (key, value) in pairs.iter().rev() {
                        if decided.insert(key) {
                            added.add(pair_bytes(key, value.len()));
                            old_pair(object, key, decided.keys.len(), None, &mut removed)?;
                        }
                    }
                }
                Change::OmapRemove { keys } => {
                    let mean = Some(self.pairs.scaled_to(1).bytes);
                    for key in keys {
                        if decided.insert(key) {
                            old_pair(object, key, decided.keys.len(), mean, &mut removed)?;
                        }
                    }
                }
                Change::OmapRemoveRange { first, last } if first < last => {
                    if !decided.has(first) {
                        old_pair(object, first, decided.keys.len(), None, &mut removed)?;
                    }
                    old_range(object, (first, last), &decided, &mut removed)?;
                    decided.ranges.push(first..last);
                }
                _ => {}
            }
        }
        let left = match self.pairs.count.checked_sub(removed.count) {
            Some(0) => Pairs::default(),
            Some(count) => Pairs { count, bytes: self.pairs.bytes.saturating_sub(removed.bytes) },
            // A guess was wrong. One pair keeps the mean size for the correction.
            None => self.pairs.scaled_to(1),
        };
        let pairs = Pairs { count: left.count + added.count, bytes: left.bytes + added.bytes };
        Ok(Self { pairs, header_bytes: header.unwrap_or(self.header_bytes) })
    }
}

/// Adds the stored pair of `key`, which is the message's key number `number`, to `removed`. `guess` stands in for the
/// size of one that is not in memory.
fn old_pair(
    object: Option<&dyn ObjectReader>,
    key: &[u8],
    number: usize,
    guess: Option<u64>,
    removed: &mut Pairs,
) -> Result<(), Miss> {
    let Some(object) = object else { return Ok(()) };
    let bytes = match object.omap_value_len(key) {
        Ok(len) => len.map(|len| pair_bytes(key, len)),
        Err(miss) if number <= AWAITED_KEYS => return Err(miss),
        Err(_) => guess,
    };
    bytes.into_iter().for_each(|bytes| removed.add(bytes));
    Ok(())
}

/// Adds the stored pairs after `first` and before `last` to `removed`.
fn old_range(
    object: Option<&dyn ObjectReader>,
    (first, last): (&[u8], &[u8]),
    decided: &Decided<'_>,
    removed: &mut Pairs,
) -> Result<(), Miss> {
    let Some(object) = object else { return Ok(()) };
    let (mut visited, mut sample, mut rest) = (0, Pairs::default(), 0);
    let scanned = object.omap_scan_lengths(Some(first), b"", &mut |key, len| {
        if visited == VISITED_RANGE_KEYS {
            rest = object.omap_range_count(key, last).unwrap_or(0);
            return false;
        }
        visited += 1;
        if key < last && !decided.has(key) {
            sample.add(pair_bytes(key, len));
        }
        key < last
    });
    let all = sample.scaled_to(scaled(sample.count, visited + rest, visited));
    (removed.count, removed.bytes) = (removed.count + all.count, removed.bytes + all.bytes);
    let is_small = removed.count < AWAITED_RANGE_KEYS && removed.bytes < SAMPLE_BYTES;
    if is_small { scanned } else { Ok(()) }
}
