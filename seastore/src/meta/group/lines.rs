//! The places of a group's first versions: a few *lines* of consecutive places, and the blocks that are out of line.
//!
//! Lines only save memory. Unlike a [home](super::homes), a line promises nothing about a place that no block has.

use super::column::Column;
use super::{has, ones};

/// A shorter line saves nothing, because the line that it interrupts has to begin again.
const LINE_BLOCKS_MIN: u8 = 4;

/// The methods take the bitmap of the blocks that exist as `present`.
#[derive(Debug, Clone)]
pub(super) struct Lines<'a> {
    /// Where a line begins, which one does at index 0: the place that block 0 would have in it. That may wrap around.
    pub bases: Column<'a, 4>,
    /// The places of the blocks that are not in their line.
    pub strays: Column<'a, 4>,
    /// Strays may have come to form a line.
    is_outdated: bool,
}

impl Default for Lines<'_> {
    fn default() -> Self {
        Self::new(Column::new(1, &[[0; 4]][..]), Column::default())
    }
}

impl<'a> Lines<'a> {
    pub fn new(bases: Column<'a, 4>, strays: Column<'a, 4>) -> Self {
        Self { bases, strays, is_outdated: false }
    }

    /// One line, in which block `index` is at `place`.
    pub fn through(index: u8, place: u32) -> Self {
        let base = place.wrapping_sub(index.into());
        Self::new(Column::new(1, vec![base.to_le_bytes()]), Column::default())
    }

    #[inline(always)]
    fn place_in_line(&self, index: u8) -> u32 {
        u32::from_le_bytes(self.bases.last_up_to(index)).wrapping_add(index.into())
    }

    /// The place of a block that exists.
    #[inline(always)]
    pub fn place(&self, index: u8) -> u32 {
        match self.strays.get(index) {
            Some(place) => u32::from_le_bytes(place),
            None => self.place_in_line(index),
        }
    }

    fn base(&self, index: u8) -> u32 {
        self.place(index).wrapping_sub(index.into())
    }

    /// One bit for each block that is at `base` plus its index.
    pub fn in_line(&self, base: u32, present: u64) -> u64 {
        let mut bits = 0;
        for (first, other) in self.bases.iter() {
            let rest = u64::MAX << first;
            bits = if other == base.to_le_bytes() { bits | rest } else { bits & !rest };
        }
        bits &= present & !self.strays.bits();
        for (index, place) in self.strays.iter() {
            bits |= u64::from(place == base.wrapping_add(index.into()).to_le_bytes()) << index;
        }
        bits
    }

    /// Changes the place of one block, which is among `present`.
    pub fn set(&mut self, index: u8, place: u32, present: u64) {
        if place == self.place_in_line(index) {
            return self.strays.set(index, None);
        }
        if present == 1 << index {
            return *self = Self::through(index, place);
        }
        self.strays.set(index, Some(place.to_le_bytes()));
        let base = place.wrapping_sub(index.into());
        let is_in_line = |other: u8| has(present, other) && self.base(other) == base;
        self.is_outdated = self.is_outdated
            || is_in_line(index.wrapping_sub(LINE_BLOCKS_MIN - 1))
            || is_in_line(index + LINE_BLOCKS_MIN - 1);
    }

    /// Draws the lines anew if that may save places. Afterwards at most one more is stored than there are blocks.
    #[inline]
    pub fn settle(&mut self, present: u64) {
        let is_excessive =
            self.bases.len() > 1 && self.bases.len() + self.strays.len() > ones(present).count();
        if self.is_outdated || is_excessive {
            self.redraw(present);
        }
    }

    fn redraw(&mut self, present: u64) {
        let blocks: Vec<(u8, u32)> = ones(present).map(|index| (index, self.base(index))).collect();
        let runs = || blocks.chunk_by(|a, b| a.1 == b.1);
        let is_line = |run: &&[(u8, u32)]| run.len() >= LINE_BLOCKS_MIN.into();
        let mut line = runs().find(is_line).or(runs().next()).map_or(0, |run| run[0].1);
        *self = Self::through(0, line);
        for run in runs() {
            let (first, base) = run[0];
            if base == line {
                continue;
            }
            if is_line(&run) {
                line = base;
                self.bases.set(first, Some(base.to_le_bytes()));
                continue;
            }
            for &(index, _) in run {
                self.strays.set(index, Some(base.wrapping_add(index.into()).to_le_bytes()));
            }
        }
    }
}
