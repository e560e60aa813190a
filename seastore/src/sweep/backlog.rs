//! The backlog: which objects have had small writes since the sweep last visited them.
//!
//! It is kept only in memory, and is only a hint. The homes themselves are in the LBA tree.

use super::walk::{Position, Walk};
use std::collections::BTreeMap;

/// With more entries than this, neighbouring ranges are merged. They take about 600 KiB.
const ENTRIES_MAX: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct Backlog {
    /// The number of overwritten blocks, by the first position of a range of objects.
    ranges: BTreeMap<Position, u32>,
    /// The low bits of a position that do not choose its range.
    mask: Position,
    blocks: u64,
    /// Ranges are taken in cycles, from here on, so that each waits equally long.
    cursor: Position,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The number of overwritten blocks. A block counts each time that it is overwritten.
    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    pub fn add(&mut self, position: Position, blocks: u32) {
        let count = self.ranges.entry(position & !self.mask).or_default();
        let added = blocks.min(u32::MAX - *count);
        *count += added;
        self.blocks += u64::from(added);
        if self.ranges.len() > ENTRIES_MAX {
            self.coarsen();
        }
    }

    fn coarsen(&mut self) {
        let starts = || self.ranges.keys();
        let count = |mask| starts().zip(starts().skip(1)).filter(|(a, b)| *a ^ *b > mask).count();
        while count(self.mask) > ENTRIES_MAX * 3 / 4 {
            self.mask = self.mask << 4 | 0xf;
        }
        self.blocks = 0;
        for (position, blocks) in std::mem::take(&mut self.ranges) {
            self.add(position, blocks);
        }
    }

    /// The ranges in the order in which they will be taken.
    pub fn upcoming(&self) -> impl Iterator<Item = Walk> {
        let cycle = self.ranges.range(self.cursor..).chain(self.ranges.range(..self.cursor));
        cycle.map(|(first, _)| Walk::new(*first..=first | self.mask))
    }

    /// Removes the next range, and returns it with its number of blocks.
    pub fn take(&mut self) -> Option<(Walk, u64)> {
        let first = *self.ranges.range(self.cursor..).chain(&self.ranges).next()?.0;
        let (last, blocks) = (first | self.mask, self.ranges.remove(&first)?.into());
        self.cursor = last + 1;
        self.blocks -= blocks;
        if self.ranges.is_empty() {
            self.mask = 0;
        }
        Some((Walk::new(first..=last), blocks))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_objects_than_entries_are_all_visited() {
        let mut backlog = Backlog::default();
        let mut positions: Vec<Position> =
            (0..50_000u32).map(|i| i.wrapping_mul(0x9e37_79b9).into()).collect();
        positions.iter().for_each(|position| backlog.add(*position, 2));
        assert!(backlog.ranges.len() <= ENTRIES_MAX && backlog.blocks() == 100_000);
        positions.sort_unstable_by(|a, b| b.cmp(a));
        while let Some((walk, blocks)) = backlog.take() {
            let covered =
                std::iter::from_fn(|| positions.pop_if(|position| *position <= walk.last));
            assert_eq!(2 * covered.count() as u64, blocks);
        }
        assert_eq!((positions.len(), backlog.blocks(), backlog.mask), (0, 0, 0));
    }
}
