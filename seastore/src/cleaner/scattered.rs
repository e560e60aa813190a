//! Remembers which scattered ranges have been read once.
//!
//! Rewriting a range slows the read that triggers it by a quarter, and wears the device. A backup reads each range only
//! once and gains nothing from it, so a range is rewritten when it is read for the second time.

use types::HObject;
use types::hash::crc32c;

/// The size of the filter, 64 KiB. Reads of 4 MiB fill a tenth of it in 200 GiB.
const WORDS: usize = 8 << 10;

/// A Bloom filter with one hash function. A collision only rewrites a range one read earlier or later.
#[derive(Default)]
pub(super) struct ScatteredReads {
    /// Empty until the first scattered read.
    words: Vec<u64>,
}

impl ScatteredReads {
    /// Records a read, and returns whether the same range was recorded before.
    pub fn repeats(&mut self, object: &HObject, offset: u64) -> bool {
        let (word, bit) = self.slot(object, offset);
        std::mem::replace(word, *word | bit) & bit != 0
    }

    pub fn forget(&mut self, object: &HObject, offset: u64) {
        if !self.words.is_empty() {
            let (word, bit) = self.slot(object, offset);
            *word &= !bit;
        }
    }

    fn slot(&mut self, object: &HObject, offset: u64) -> (&mut u64, u64) {
        self.words.resize(WORDS, 0);
        let hash = crc32c(object.hash, &offset.to_le_bytes()) as usize;
        (&mut self.words[hash / 64 % WORDS], 1 << (hash % 64))
    }
}
