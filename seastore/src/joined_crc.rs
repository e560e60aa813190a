//! The checksum of consecutive blocks, computed from the checksums of the blocks.
//!
//! A reply's frame needs the checksum of all its data. Deriving it saves a second pass over the
//! data, and lets the client detect corruption in the OSD's memory after the blocks were verified.

use types::node::BLOCK_SIZE;

const POLYNOMIAL: u32 = 0x82f6_3b78;

/// What each bit of a checksum becomes after a block of zeros. crc32c is linear, so these determine all others.
const AFTER_BLOCK: [u32; 32] = {
    const fn step(crc: u32) -> u32 {
        crc >> 1 ^ if crc & 1 == 1 { POLYNOMIAL } else { 0 }
    }
    let mut crc = 1 << 31;
    let mut bits = 0;
    while bits < 8 * BLOCK_SIZE {
        crc = step(crc);
        bits += 1;
    }
    // Each lower bit is the next higher one, one step further.
    let mut table = [0; 32];
    let mut bit = 32;
    while bit > 0 {
        bit -= 1;
        table[bit] = crc;
        crc = step(crc);
    }
    table
};

/// Returns `crc32c(!0, blocks)`, given `crc32c(!0, block)` of each block.
pub(crate) fn joined_crc(block_crcs: &[u32]) -> u32 {
    let after_block = |crc: u32| {
        let set = |(bit, value): (usize, &u32)| value & 0u32.wrapping_sub(crc >> bit & 1);
        AFTER_BLOCK.iter().enumerate().map(set).fold(0, |sum, value| sum ^ value)
    };
    block_crcs.iter().copied().reduce(|front, block| after_block(!front) ^ block).unwrap_or(!0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::hash::crc32c;

    #[test]
    fn it_equals_the_checksum_of_the_bytes() {
        let bytes: Vec<u8> = (0..9 * BLOCK_SIZE as u32).map(|i| ((i * i) >> 7) as u8).collect();
        let crcs: Vec<u32> = bytes.chunks(BLOCK_SIZE).map(|block| crc32c(!0, block)).collect();
        for blocks in 0..=crcs.len() {
            assert_eq!(joined_crc(&crcs[..blocks]), crc32c(!0, &bytes[..blocks * BLOCK_SIZE]));
        }
    }
}
