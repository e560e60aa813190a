//! The *manifest* of a chunk: an xattr with its length and a sum of each block. docs/formats.md#chunks
//!
//! The store reads a block that is missing from its block map as zeros, and the CRC32C of its earlier formats cannot tell
//! apart two blocks that each end in their own. So every read of a chunk goes through a [`Check`]. A sum covers the block's
//! contents, its stripe, its position and its index, so a block from anywhere else does not pass.
//!
//! Chunks that releases up to 0.5.0 have stored have no manifest. Their holes are reported as doubtful, and `blocks.rs` checks
//! them against the other chunks.

use crate::ops::layout::{BLOCK, STRIPE_BYTES_MAX};
use bytes::Bytes;
use messenger::messages::peer::chunks::{ChunkData, ChunkId, Zeros};
use seastore::{Miss, Piece, ReadData, Store};
use std::ops::Range;
use twox_hash::XxHash3_64;
use types::HObject;

pub const MANIFEST_XATTR: &[u8] = b"manifest";

pub const BLOCK_BYTES: u32 = BLOCK as u32;

/// The sum of a block of zeros, which may be stored as a hole. No other block has it.
const ZEROS_SUM: u32 = 0;

/// Whether a block, or a part of one, has only zeros.
pub fn is_zeros(block: &[u8]) -> bool {
    static ZEROS: [u8; BLOCK as usize] = [0; BLOCK as usize];
    block.first().is_none_or(|first| *first == 0) && ZEROS.starts_with(block)
}

fn sum(chunk: ChunkId, index: u32, block: &[u8]) -> u32 {
    if is_zeros(block) {
        return ZEROS_SUM;
    }

    let mut key = [0; 29];
    key[..8].copy_from_slice(&XxHash3_64::oneshot(block).to_le_bytes());
    key[8..12].copy_from_slice(&chunk.stripe.reversed_hash.to_le_bytes());
    key[12..16].copy_from_slice(&chunk.stripe.tag.epoch.0.to_le_bytes());
    key[16..24].copy_from_slice(&chunk.stripe.tag.number.to_le_bytes());
    key[24..28].copy_from_slice(&index.to_le_bytes());
    key[28] = chunk.position;
    (XxHash3_64::oneshot(&key) as u32).max(ZEROS_SUM + 1)
}

pub fn manifest_of(chunk: ChunkId, data: &[u8]) -> Bytes {
    let sums = (0..).zip(data.chunks(BLOCK as usize)).map(|(at, block)| sum(chunk, at, block));
    [data.len() as u32].into_iter().chain(sums).flat_map(u32::to_le_bytes).collect()
}

/// What a read of one range of a chunk must return.
#[derive(Debug)]
pub struct Check {
    pub chunk: ChunkId,
    /// The part of the requested range that lies within the chunk.
    wanted: Range<u32>,
    /// The same in whole blocks, of which the chunk's last one may be short.
    extent: Range<u32>,
    /// The sums of those blocks, unless the chunk has no manifest. A manifest that is too short has fewer.
    sums: Option<Vec<u32>>,
}

pub enum Checked {
    /// The requested range.
    Sound(ReadData),
    /// The same with bad blocks or doubtful holes.
    Flawed(ChunkData),
}

impl Check {
    /// Returns `None` if the store does not have `object`, which holds `chunk`.
    pub fn load(
        store: &Store,
        object: &HObject,
        chunk: ChunkId,
        range: Range<u32>,
    ) -> Result<Option<Self>, Miss> {
        if let Some(manifest) = store.xattr(object, MANIFEST_XATTR)? {
            return Ok(Some(Self::of_manifest(chunk, manifest, range)));
        }
        Ok(store.stat(object)?.map(|stored| Self::of_length(chunk, stored.size, range)))
    }

    fn of_length(chunk: ChunkId, len: u64, range: Range<u32>) -> Self {
        let len = len.min(STRIPE_BYTES_MAX.into()) as u32;
        let wanted = range.start.min(len)..range.end.min(len);
        let extent = match wanted.is_empty() {
            true => 0..0,
            false => {
                let start = wanted.start / BLOCK_BYTES * BLOCK_BYTES;
                start..wanted.end.next_multiple_of(BLOCK_BYTES).min(len)
            }
        };
        Self { chunk, wanted: if extent.is_empty() { 0..0 } else { wanted }, extent, sums: None }
    }

    fn of_manifest(chunk: ChunkId, manifest: &[u8], range: Range<u32>) -> Self {
        let (words, _) = manifest.as_chunks();
        let mut words = words.iter().map(|word| u32::from_le_bytes(*word));
        let check = Self::of_length(chunk, words.next().unwrap_or(u32::MAX).into(), range);

        let blocks = check.blocks();
        let sums = words.skip(blocks.start as usize).take(blocks.len()).collect();
        Self { sums: Some(sums), ..check }
    }

    pub fn has_manifest(&self) -> bool {
        self.sums.is_some()
    }

    /// The number of requested bytes that the chunk has.
    pub fn wanted_bytes(&self) -> u32 {
        self.wanted.end - self.wanted.start
    }

    /// The offset and the length to read.
    pub fn extent(&self) -> (u64, u64) {
        (self.extent.start.into(), (self.extent.end - self.extent.start).into())
    }

    /// The indexes of the blocks to read.
    pub fn blocks(&self) -> Range<u32> {
        self.extent.start / BLOCK_BYTES..self.extent.end.div_ceil(BLOCK_BYTES)
    }

    /// The bytes of one of those.
    pub fn block(&self, index: u32) -> Range<u64> {
        u64::from(index) * BLOCK..(u64::from(index + 1) * BLOCK).min(self.extent.end.into())
    }

    /// Verifies what was read of [`Self::extent`]. `bad` are the blocks that could not be read, for which `data` has holes.
    pub fn apply(&self, data: ReadData, mut bad: Vec<u32>) -> Checked {
        let has_doubtful_hole = self.find_bad_blocks(&data, &mut bad);
        if bad.is_empty() && !has_doubtful_hole && self.wanted == self.extent {
            return Checked::Sound(data);
        }

        let mut bytes = data.into_bytes();
        if bytes.len() < self.extent.len() {
            let mut padded = Vec::from(bytes);
            padded.resize(self.extent.len(), 0);
            bytes = padded.into();
        }
        let skipped = (self.wanted.start - self.extent.start) as usize;
        let data = bytes.slice(skipped..skipped + self.wanted.len());
        if bad.is_empty() && !has_doubtful_hole {
            return Checked::Sound(ReadData { pieces: vec![Piece::Data(data)], crc: None });
        }

        bad.sort_unstable();
        bad.dedup();
        let zeros = if has_doubtful_hole { Zeros::Doubtful } else { Zeros::Verified };
        Checked::Flawed(ChunkData { position: self.chunk.position, data, bad, zeros })
    }

    /// Adds the blocks that differ from the manifest or are missing. Returns whether there is a hole and no manifest.
    fn find_bad_blocks(&self, data: &ReadData, bad: &mut Vec<u32>) -> bool {
        let blocks = self.blocks();
        let mut has_hole = false;
        let mut next = blocks.start;
        let mut take = |block: &[u8]| {
            let expected = self.sums.as_ref().map(|sums| sums.get((next - blocks.start) as usize));
            if expected.is_some_and(|expected| expected != Some(&sum(self.chunk, next, block))) {
                bad.push(next);
            }
            next += 1;
        };
        for piece in &data.pieces {
            match piece {
                Piece::Data(bytes) => bytes.chunks(BLOCK as usize).for_each(&mut take),
                Piece::Zeros(len) => {
                    has_hole = true;
                    (0..len.div_ceil(BLOCK)).for_each(|_| take(&[]));
                }
            }
        }

        let (start, len) = self.extent();
        if data.len() < len {
            bad.extend(((start + data.len()) / BLOCK) as u32..blocks.end);
        }
        has_hole && !self.has_manifest()
    }

    /// Whether `data` are exactly the requested range, in whole blocks that the manifest vouches
    /// for.
    pub fn vouches_for(&self, data: &Bytes) -> bool {
        let read = ReadData { pieces: vec![Piece::Data(data.clone())], crc: None };
        self.has_manifest()
            && (&self.wanted, self.wanted.len()) == (&self.extent, data.len())
            && matches!(self.apply(read, Vec::new()), Checked::Sound(_))
    }

    /// The same as [`Self::apply`], for a reply.
    pub fn reply(&self, data: ReadData, bad: Vec<u32>) -> ChunkData {
        match self.apply(data, bad) {
            Checked::Sound(data) => ChunkData::sound(self.chunk.position, data.into_bytes()),
            Checked::Flawed(flawed) => flawed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::hash::crc32c;

    const CHUNK: ChunkId = {
        let tag = messenger::messages::peer::chunks::Tag { epoch: types::Epoch(3), number: 4 };
        let stripe = messenger::messages::peer::chunks::StripeId { reversed_hash: 2, tag };
        ChunkId { stripe, position: 1 }
    };

    /// All such blocks have the same CRC32C.
    fn ending_in_its_crc(fill: u8) -> Piece {
        let mut block = vec![fill; BLOCK as usize - 4];
        block.extend(crc32c(!0, &block).to_le_bytes());
        Piece::Data(block.into())
    }

    fn stored() -> Vec<Piece> {
        let tail = Piece::Data("tail".into());
        vec![ending_in_its_crc(1), Piece::Zeros(BLOCK), ending_in_its_crc(2), tail]
    }

    fn read(pieces: Vec<Piece>) -> ReadData {
        ReadData { pieces, crc: None }
    }

    fn check(chunk: ChunkId, range: Range<u32>) -> Check {
        Check::of_manifest(chunk, &manifest_of(CHUNK, &read(stored()).into_bytes()), range)
    }

    fn bad_after(change: impl Fn(&mut Vec<Piece>)) -> Vec<u32> {
        let mut pieces = stored();
        change(&mut pieces);
        check(CHUNK, 0..u32::MAX).reply(read(pieces), Vec::new()).bad
    }

    #[test]
    fn a_block_that_is_missing_short_or_foreign_is_bad() {
        assert_eq!(bad_after(|_| {}), [0; 0]);
        assert_eq!(bad_after(|pieces| pieces[2] = Piece::Zeros(BLOCK)), [2]);
        assert_eq!(bad_after(|pieces| pieces[0] = ending_in_its_crc(7)), [0]);
        assert_eq!(bad_after(|pieces| pieces.swap(0, 2)), [0, 2]);
        assert_eq!(bad_after(|pieces| pieces[3] = Piece::Data("ta".into())), [3]);
        assert_eq!(bad_after(|pieces| pieces.truncate(1)), [1, 2, 3]);

        let other = check(ChunkId { position: 0, ..CHUNK }, 0..u32::MAX);
        assert_eq!(other.reply(read(stored()), Vec::new()).bad, [0, 2, 3]);
        let cut = Check::of_manifest(CHUNK, b"x", 0..1);
        assert_eq!(cut.reply(read(vec![Piece::Zeros(BLOCK)]), Vec::new()).bad, [0]);
    }

    #[test]
    fn a_part_of_a_block_is_verified_with_its_block() {
        let check = check(CHUNK, 8200..8203);
        assert_eq!(check.extent(), (2 * BLOCK, BLOCK));
        let found = check.reply(read(vec![ending_in_its_crc(2)]), Vec::new());
        assert_eq!(found, ChunkData::sound(1, vec![2; 3].into()));
    }

    #[test]
    fn only_a_hole_without_a_manifest_is_doubtful() {
        let zeros = |check: Check, pieces| check.reply(read(pieces), Vec::new()).zeros;
        let doubtful = |range| Check::of_length(CHUNK, 3 * BLOCK + 4, range);
        assert_eq!(zeros(check(CHUNK, 0..u32::MAX), stored()), Zeros::Verified);
        assert_eq!(zeros(doubtful(0..u32::MAX), stored()), Zeros::Doubtful);
        assert_eq!(zeros(doubtful(0..1), vec![ending_in_its_crc(1)]), Zeros::Verified);
    }
}
