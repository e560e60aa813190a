//! The parts of one object that a push sends: some blocks of its data, and some keys of its omap.

use bytes::Bytes;
use std::collections::BTreeSet;
use std::ops::Range;

/// Parts are whole blocks of this size, in bytes.
pub(super) const BLOCK: u64 = 4096;
/// The number of blocks of an object that are tracked singly, which cover 256 MiB. All later blocks count as one part.
pub(super) const BLOCKS_MAX: u64 = 1 << 16;
/// The blocks of one word of a bitmap.
pub(super) const WORD_BLOCKS: u64 = u32::BITS as u64;

/// What has changed of an object's omap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Keys {
    /// Keys that were set or removed.
    pub single: BTreeSet<Bytes>,
    /// Ranges that were removed. A key that is in one of them now was set later.
    pub ranges: Vec<(Bytes, Bytes)>,
}

/// Some blocks of an object's data, and some keys of its omap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parts {
    /// One bit for each block.
    blocks: Vec<u32>,
    /// Everything from this block on.
    rest: Option<u64>,
    /// `Some` if the omap or its header has changed, or an xattr was removed.
    pub keys: Option<Box<Keys>>,
}

/// The blocks that these bytes touch.
pub(super) fn blocks_of(offset: u64, len: u64) -> Range<u64> {
    if len == 0 { 0..0 } else { offset / BLOCK..offset.saturating_add(len).div_ceil(BLOCK) }
}

/// The index and the bits of each word in a bitmap of `blocks`.
pub(super) fn words_of(blocks: Range<u64>) -> impl Iterator<Item = (u64, u32)> {
    (blocks.start / WORD_BLOCKS..blocks.end.div_ceil(WORD_BLOCKS)).map(move |index| {
        let below = |block: u64| {
            let count = block.saturating_sub(index * WORD_BLOCKS).min(WORD_BLOCKS);
            ((1_u64 << count) - 1) as u32
        };
        (index, below(blocks.end) & !below(blocks.start))
    })
}

impl Parts {
    /// Adds these bytes of the data.
    pub fn insert(&mut self, offset: u64, len: u64) {
        let blocks = blocks_of(offset, len);
        if blocks.end > BLOCKS_MAX {
            return self.add_rest(blocks.start);
        }
        words_of(blocks).for_each(|(index, bits)| self.add_word(index, bits));
    }

    pub(super) fn add_word(&mut self, index: u64, bits: u32) {
        self.blocks.resize(self.blocks.len().max(index as usize + 1), 0);
        self.blocks[index as usize] |= bits;
    }

    pub(super) fn add_rest(&mut self, from: u64) {
        self.rest = Some(self.rest.map_or(from, |rest| rest.min(from)));
    }

    fn has(&self, block: u64) -> bool {
        let word = self.blocks.get((block / WORD_BLOCKS) as usize).copied().unwrap_or(0);
        word & 1 << (block % WORD_BLOCKS) != 0 || self.rest.is_some_and(|rest| block >= rest)
    }

    /// The next changed range at or after `from`, as offset and end; at most to `end`.
    pub fn next(&self, from: u64, end: u64) -> Option<(u64, u64)> {
        if from >= end {
            return None;
        }
        let last = end.div_ceil(BLOCK);
        let first = (from / BLOCK..last).find(|block| self.has(*block))?;
        let behind = (first + 1..last).find(|block| !self.has(*block)).unwrap_or(last);
        Some(((first * BLOCK).max(from), (behind * BLOCK).min(end)))
    }

    /// All changed ranges of an object of `size` bytes.
    pub fn ranges(&self, size: u64) -> impl Iterator<Item = (u64, u64)> {
        std::iter::successors(self.next(0, size), move |(_, end)| self.next(*end, size))
    }

    pub fn bytes(&self, size: u64) -> u64 {
        self.ranges(size).map(|(offset, end)| end - offset).sum()
    }
}
