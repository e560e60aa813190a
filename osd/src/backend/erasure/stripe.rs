//! How a stripe is cut into chunks. docs/formats.md#chunks
//!
//! The data chunks are consecutive parts of the stripe, of equal length in whole blocks. The last
//! ones may be shorter or empty: nothing is padded, and the code counts what is missing as zeros.

use crate::ops::layout::{BLOCK, Ranges};
use bytes::Bytes;
use kermes_erasure::Code;
use messenger::messages::peer::chunks::{ChunkId, StripeId};

/// A stripe whose chunks are stored, or are about to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Encoded {
    pub id: StripeId,
    /// The number of bytes that were encoded.
    pub len: u32,
}

/// A set of positions, with one bit for each.
pub type Positions = u32;

pub fn all_positions(code: Code) -> Positions {
    (1 << code.chunk_count()) - 1
}

pub fn positions_in(positions: Positions) -> impl Iterator<Item = u8> {
    let end = (Positions::BITS - positions.leading_zeros()) as u8;
    (0..end).filter(move |position| positions & bit(*position) != 0)
}

pub fn bit(position: u8) -> Positions {
    1u32.checked_shl(position.into()).unwrap_or(0)
}

impl Encoded {
    pub fn chunk(self, position: u8) -> ChunkId {
        ChunkId { stripe: self.id, position }
    }

    /// The distance between the starts of two data chunks.
    pub fn chunk_span(self, code: Code) -> u32 {
        self.len.div_ceil(code.data_count() as u32).next_multiple_of(BLOCK as u32)
    }

    /// The length of the chunk at `position`. Parity is as long as the first data chunk.
    pub fn chunk_len(self, code: Code, position: u8) -> u32 {
        let (index, span) = (code.chunk_at(position.into()), self.chunk_span(code));
        let start = if index < code.data_count() { index as u32 * span } else { 0 };
        self.len.saturating_sub(start).min(span)
    }

    /// The positions whose chunks have no bytes from `offset` on.
    pub fn ended_at(self, code: Code, offset: u32) -> Positions {
        let has_ended = |position: &u8| self.chunk_len(code, *position) <= offset;
        positions_in(all_positions(code)).filter(has_ended).map(bit).sum()
    }

    /// The bytes of the stripe that the data chunks at these positions have.
    pub fn bytes_at(self, code: Code, positions: Positions) -> Ranges {
        let mut bytes = Ranges::default();
        for position in positions_in(positions & all_positions(code)) {
            let index = code.chunk_at(position.into());
            if index < code.data_count() {
                let start = index as u32 * self.chunk_span(code);
                bytes.insert(start..start + self.chunk_len(code, position));
            }
        }
        bytes
    }

    /// The chunks of `data`, by position. The data chunks share its memory.
    pub fn encode(self, code: Code, data: &Bytes) -> Vec<Bytes> {
        let span = self.chunk_span(code) as usize;
        let at = |index: usize| (index * span).min(data.len());
        let mut chunks: Vec<Bytes> =
            (0..code.data_count()).map(|index| data.slice(at(index)..at(index + 1))).collect();
        let mut parity = vec![vec![0; chunks[0].len()]; code.parity_count()];
        let sources: Vec<&[u8]> = chunks.iter().map(|chunk| &chunk[..]).collect();
        code.encode(&sources, &mut parity.iter_mut().map(Vec::as_mut_slice).collect::<Vec<_>>());
        chunks.extend(parity.into_iter().map(Bytes::from));
        (0..code.chunk_count()).map(|position| chunks[code.chunk_at(position)].clone()).collect()
    }
}
