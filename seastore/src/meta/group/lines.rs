//! The places of a group's first versions: a few *lines* of consecutive places, and the *strays*
//! that are out of line.
//!
//! A line is stored as its *base*, the place that block 0 would have in it, which may wrap around.
//! Lines only save memory. Unlike a [home](super::homes), a line promises nothing about a place
//! that no block has.

use super::stored::{BASES, CRCS, STRAYS, Stored};
use super::{has, ones};

/// A shorter line saves nothing, because the line that it interrupts has to begin again.
const LINE_BLOCKS_MIN: u8 = 4;

impl<B: AsRef<[u8]>> Stored<B> {
    #[inline(always)]
    fn place_in_line(&self, index: u8) -> u32 {
        u32::from_le_bytes(self.last_up_to(BASES, index)).wrapping_add(index.into())
    }

    /// The place of a block that exists.
    #[inline(always)]
    pub fn place(&self, index: u8) -> u32 {
        match self.get(STRAYS, index) {
            Some(place) => u32::from_le_bytes(place),
            None => self.place_in_line(index),
        }
    }

    fn base(&self, index: u8) -> u32 {
        self.place(index).wrapping_sub(index.into())
    }

    /// One bit for each block that is at `base` plus its index.
    pub fn in_line(&self, base: u32) -> u64 {
        let mut bits = 0;
        for (first, other) in self.iter(BASES) {
            let rest = u64::MAX << first;
            bits = if other == base.to_le_bytes() { bits | rest } else { bits & !rest };
        }
        bits &= self.bits(CRCS) & !self.bits(STRAYS);
        for (index, place) in self.iter(STRAYS) {
            bits |= u64::from(place == base.wrapping_add(index.into()).to_le_bytes()) << index;
        }
        bits
    }

    /// Whether lines and strays are more than one for each block and one besides, which a group has
    /// no room for.
    #[inline]
    pub fn has_excess_lines(&self) -> bool {
        self.bits(BASES) != 1 && self.len(BASES) + self.len(STRAYS) > self.len(CRCS) + 1
    }

    /// Whether a block is a stray that may belong to a line.
    #[inline]
    pub fn may_join_line(&self, index: u8, place: u32) -> bool {
        let base = place.wrapping_sub(index.into());
        let is_in_line = |other: u8| has(self.bits(CRCS), other) && self.base(other) == base;
        has(self.bits(STRAYS), index)
            && (is_in_line(index.wrapping_sub(LINE_BLOCKS_MIN - 1))
                || is_in_line(index + LINE_BLOCKS_MIN - 1))
    }
}

impl Stored<Vec<u8>> {
    /// Changes the place of a block that exists.
    #[inline]
    pub fn set_place(&mut self, index: u8, place: u32) {
        if self.bits(CRCS) == 1 << index {
            return self.draw_line(index, place);
        }
        let is_stray = place != self.place_in_line(index);
        self.set(STRAYS, index, is_stray.then_some(place.to_le_bytes()));
    }

    /// Puts all blocks in one line, in which block `index` is at `place`.
    pub fn draw_line(&mut self, index: u8, place: u32) {
        self.set_all(BASES, 1, &[place.wrapping_sub(index.into()).to_le_bytes()]);
        self.set_all(STRAYS, 0, &[]);
    }

    /// Recomputes the lines. No block changes its place.
    pub fn redraw_lines(&mut self) {
        let blocks: Vec<(u8, u32)> = ones(self.bits(CRCS)).map(|i| (i, self.base(i))).collect();
        let runs = || blocks.chunk_by(|a, b| a.1 == b.1);
        let is_line = |run: &&[(u8, u32)]| run.len() >= LINE_BLOCKS_MIN.into();
        let mut line = runs().find(is_line).or(runs().next()).map_or(0, |run| run[0].1);
        self.draw_line(0, line);
        for run in runs() {
            let (first, base) = run[0];
            if base != line && is_line(&run) {
                line = base;
                self.set(BASES, first, Some(base.to_le_bytes()));
            }
            for &(index, _) in run.iter().filter(|_| base != line) {
                self.set(STRAYS, index, Some(base.wrapping_add(index.into()).to_le_bytes()));
            }
        }
    }
}
