//! Compresses single blocks into the form in which a bundle stores them. docs/formats.md#bundle

use crate::compression::Algorithm;
use types::node::BLOCK_SIZE;
use zstd::bulk::{Compressor, Decompressor};

/// The length of a stored block is a multiple of this, so that one byte can state it.
pub(crate) const UNIT_BYTES: usize = 16;
/// Ceph's default.
const ZSTD_LEVEL: i32 = 1;

/// The contexts of the libraries, which are made when they are first needed.
#[derive(Default)]
pub(crate) struct Codec {
    compressor: Option<Compressor<'static>>,
    decompressor: Option<Decompressor<'static>>,
}

impl Codec {
    /// Returns the stored form of a block. That is the block itself if it does not shrink.
    pub fn compress(&mut self, algorithm: Algorithm, block: &[u8]) -> Vec<u8> {
        let mut stored = match algorithm {
            Algorithm::Lz4 => lz4_flex::block::compress(block),
            Algorithm::Zstd => self
                .compressor
                .get_or_insert_with(|| Compressor::new(ZSTD_LEVEL).expect("the level is valid"))
                .compress(block)
                .expect("the output has the size of zstd's bound"),
        };
        let padding = UNIT_BYTES - stored.len() % UNIT_BYTES;
        stored.resize(stored.len() + padding, padding as u8);
        if stored.len() < BLOCK_SIZE { stored } else { block.to_vec() }
    }

    /// The inverse. Returns false if `stored` is no stored block; only a checksum proves that it
    /// is the right one.
    pub fn decompress(&mut self, algorithm: Algorithm, stored: &[u8], block: &mut [u8]) -> bool {
        if stored.len() == BLOCK_SIZE {
            block.copy_from_slice(stored);
            return true;
        }

        let padding = stored.last().map_or(0, |padding| usize::from(*padding));
        let compressed = &stored[..stored.len().saturating_sub(padding)];
        let len = match algorithm {
            Algorithm::Lz4 => lz4_flex::block::decompress_into(compressed, block).ok(),
            Algorithm::Zstd => {
                let decompressor = self.decompressor.get_or_insert_default();
                decompressor.decompress_to_buffer(compressed, block).ok()
            }
        };
        len == Some(BLOCK_SIZE)
    }
}

/// Whether a block seems to be compressed or encrypted already.
///
/// Of 64 random bytes 57 differ, and in one block of 10,000 fewer than 48. Text and programs have
/// about 30. The stride is odd, so that the sample meets every field of a table.
pub(crate) fn looks_random(block: &[u8]) -> bool {
    let mut seen = [false; 256];
    let sample = block.iter().step_by(63).take(64);
    sample.filter(|byte| !std::mem::replace(&mut seen[usize::from(**byte)], true)).count() >= 48
}

#[cfg(test)]
#[allow(clippy::disallowed_types)] // Macros of proptest use Arc.
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::with_cases(200)
        })]

        #[test]
        fn blocks_come_back_and_damage_causes_no_panic(
            mut block in prop::collection::vec(any::<u8>(), 0..=BLOCK_SIZE),
            is_zstd: bool,
            damage in prop::collection::vec(any::<(usize, u8)>(), 1..20),
        ) {
            let algorithm = if is_zstd { Algorithm::Zstd } else { Algorithm::Lz4 };
            let (mut codec, mut back) = (Codec::default(), [0; BLOCK_SIZE]);
            let is_random = block.len() == BLOCK_SIZE;
            block.resize(BLOCK_SIZE, 0);

            let mut stored = codec.compress(algorithm, &block);
            prop_assert!(stored.len() <= BLOCK_SIZE && stored.len() % UNIT_BYTES == 0);
            prop_assert!(!is_random || stored == block);
            prop_assert!(codec.decompress(algorithm, &stored, &mut back) && back[..] == block);

            for (at, byte) in damage {
                let at = at % stored.len();
                stored[at] = byte;
                codec.decompress(algorithm, &stored, &mut back);
            }
        }
    }
}
