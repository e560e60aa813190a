//! The checksum of a block: 32 bits of its XXH3 hash. docs/formats.md#seastore
//!
//! Releases up to 0.5.0 stored a CRC32C in its place, which does not identify contents: all blocks that end in their own
//! CRC32C have the same one. No flag tells the two kinds apart. A checksum that equals the hash of some contents is
//! their hash, except with probability 2^-32.

use twox_hash::XxHash3_64;
use types::hash::crc32c;

/// Returns the checksum to store for `bytes`.
pub fn of(bytes: &[u8]) -> u32 {
    of_hash(hash(bytes))
}

/// Returns the whole hash, of which a checksum is a part.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    XxHash3_64::oneshot(bytes)
}

pub(crate) fn of_hash(hash: u64) -> u32 {
    hash as u32
}

/// Returns whether `expected` is the checksum of `bytes`, in this format or in an earlier one.
pub fn matches(bytes: &[u8], expected: u32) -> bool {
    of(bytes) == expected || crc32c(!0, bytes) == expected
}

/// Returns `crc32c(!0, bytes)` if they match `expected`. A checksum of an earlier format then needs no second pass.
pub(crate) fn verified_crc(bytes: &[u8], expected: u32) -> Option<u32> {
    Some(crc32c(!0, bytes)).filter(|crc| *crc == expected || of(bytes) == expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_own_crc(byte: u8) -> Vec<u8> {
        let mut block = vec![byte; 4092];
        block.extend(crc32c(!0, &block).to_le_bytes());
        block
    }

    #[test]
    fn it_is_the_low_half_of_xxh3() {
        assert_eq!(of(&[]), 0x38d3_94c2);
    }

    #[test]
    fn only_a_hash_tells_blocks_with_their_own_crc_apart() {
        let (one, other) = (with_own_crc(1), with_own_crc(2));
        assert!(matches(&one, of(&one)) && !matches(&other, of(&one)));
        assert!(matches(&one, crc32c(!0, &one)) && matches(&other, crc32c(!0, &one)));
        assert!(!matches(&one[1..], crc32c(!0, &one) ^ 1));
    }
}
