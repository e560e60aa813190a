//! The removed snapshots of one pool, as a bitmap of their IDs.
//!
//! Ranges would not merge, because each removal takes an ID that no snapshot has. But the IDs come from one counter, so
//! a bitmap needs only two bits for each snapshot that the pool has ever had.

use maps::SnapSet;
use std::collections::{BTreeMap, BTreeSet};

/// The IDs of one block, which is the unit that is stored.
const BLOCK_IDS: u64 = 4096;
const BLOCK_BYTES: usize = BLOCK_IDS as usize / 8;
/// These take 2 MiB, and cover eight million snapshots. Beyond that the lowest IDs are forgotten.
const BLOCKS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub struct RemovedSnaps {
    blocks: BTreeMap<u64, Box<[u8; BLOCK_BYTES]>>,
}

/// The index of a snapshot's byte in its block, and the mask of its bit.
fn bit_of(snap: u64) -> (usize, u8) {
    ((snap % BLOCK_IDS / 8) as usize, 1 << (snap % 8))
}

impl RemovedSnaps {
    pub fn contains(&self, snap: u64) -> bool {
        let (byte, mask) = bit_of(snap);
        self.block(snap / BLOCK_IDS).is_some_and(|block| block[byte] & mask != 0)
    }

    pub fn block(&self, number: u64) -> Option<&[u8]> {
        self.blocks.get(&number).map(|block| &block[..])
    }

    /// Takes a stored block, unless it has the wrong length.
    pub fn load(&mut self, number: u64, stored: &[u8]) {
        self.blocks.extend(stored.try_into().map(|block| (number, Box::new(block))));
    }

    /// Adds `snaps`, and returns the numbers of the blocks that have changed or were dropped.
    pub fn add(&mut self, snaps: &SnapSet) -> BTreeSet<u64> {
        let mut changed = BTreeSet::new();
        let ids = snaps.ranges().flat_map(|(first, count)| first..first + count);
        for snap in ids.take(BLOCKS_MAX * BLOCK_IDS as usize) {
            if self.contains(snap) {
                continue;
            }
            let (number, (byte, mask)) = (snap / BLOCK_IDS, bit_of(snap));
            if self.blocks.len() >= BLOCKS_MAX && !self.blocks.contains_key(&number) {
                changed.extend(self.blocks.pop_first().map(|(lowest, _)| lowest));
            }
            self.blocks.entry(number).or_insert_with(|| Box::new([0; BLOCK_BYTES]))[byte] |= mask;
            changed.insert(number);
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_bitmap_forgets_its_lowest_block_and_not_the_new_one() {
        let mut removed = RemovedSnaps::default();
        let spread = (1..=BLOCKS_MAX as u64).map(|number| (number * BLOCK_IDS, 1)).collect();
        assert_eq!(removed.add(&spread).len(), BLOCKS_MAX);
        assert!(removed.add(&spread).is_empty());
        assert_eq!(removed.add(&SnapSet::from_iter([(7, 2)])), [0, 1].into());
        let known = (0..3 * BLOCK_IDS).filter(|snap| removed.contains(*snap));
        assert_eq!(Vec::from_iter(known), [7, 8, 2 * BLOCK_IDS]);
    }
}
