//! Remembers which scattered ranges have been read once.
//!
//! Rewriting a range under load slows clients, and wears the device. A backup reads each range only
//! once and gains nothing from it, so a range is rewritten when it is read for the second time.

use types::HObject;
use types::hash::crc32c;

/// A read is scattered if it took at least this number of requests, and one for every [`RUN_BLOCKS`] blocks.
const REQUESTS_MIN: usize = 8;
const RUN_BLOCKS: usize = 16;
/// The size of the filter, 64 KiB. Reads of 4 MiB fill a tenth of it in 200 GiB.
const WORDS: usize = 8 << 10;

/// A Bloom filter with one hash function. A collision only rewrites a range one read earlier or later.
#[derive(Default)]
pub(super) struct ScatteredReads {
    /// Empty until the first scattered read.
    words: Vec<u64>,
}

impl ScatteredReads {
    /// Records a read of `blocks` blocks that took `requests` requests. Returns whether it is the second scattered one.
    pub fn repeats(
        &mut self,
        object: &HObject,
        offset: u64,
        blocks: usize,
        requests: usize,
    ) -> bool {
        let is_scattered = requests >= REQUESTS_MIN && requests * RUN_BLOCKS >= blocks;
        if !is_scattered && (blocks < REQUESTS_MIN || self.words.is_empty()) {
            return false;
        }
        let (word, bit) = self.slot(object, offset);
        let was_scattered = *word & bit != 0;
        // A range that is contiguous, or about to be, is forgotten, so that a single later pass does not rewrite it.
        *word = if is_scattered && !was_scattered { *word | bit } else { *word & !bit };
        is_scattered && was_scattered
    }

    fn slot(&mut self, object: &HObject, offset: u64) -> (&mut u64, u64) {
        self.words.resize(WORDS, 0);
        let hash = crc32c(object.hash, &offset.to_le_bytes()) as usize;
        (&mut self.words[hash / 64 % WORDS], 1 << (hash % 64))
    }
}
