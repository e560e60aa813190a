//! The CRC32C of consecutive blocks, computed from those of the blocks.
//!
//! A reply's frame needs the CRC32C of all its data. A read computes each block's while it verifies that block, which is
//! then in the processor's cache. That also lets the client detect later corruption in the OSD's memory.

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

#[derive(Default)]
pub(crate) struct JoinedCrc(Option<u32>);

impl JoinedCrc {
    /// Takes `crc32c(!0, block)` of the next block.
    pub fn add_block(&mut self, crc: u32) {
        let after_block = |front: u32| {
            let set = |(bit, value): (usize, &u32)| value & 0u32.wrapping_sub(front >> bit & 1);
            AFTER_BLOCK.iter().enumerate().map(set).fold(0, |sum, value| sum ^ value)
        };
        self.0 = Some(self.0.map_or(crc, |front| after_block(!front) ^ crc));
    }

    /// Returns `crc32c(!0, blocks)`, if there are any.
    pub fn get(&self) -> Option<u32> {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::hash::crc32c;

    #[test]
    fn it_equals_the_checksum_of_the_bytes() {
        let bytes: Vec<u8> = (0..9 * BLOCK_SIZE as u32).map(|i| ((i * i) >> 7) as u8).collect();
        let mut joined = JoinedCrc::default();
        for (block, blocks) in bytes.chunks(BLOCK_SIZE).zip(1..) {
            joined.add_block(crc32c(!0, block));
            assert_eq!(joined.get(), Some(crc32c(!0, &bytes[..blocks * BLOCK_SIZE])));
        }
    }
}
