//! How a stripe is cut into chunks. docs/formats.md#chunks
//!
//! The data chunks are consecutive parts of the stripe, of equal length in whole blocks. The last
//! ones may be shorter or empty: nothing is padded, and the code counts what is missing as zeros.

use crate::ops::layout::BLOCK;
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

pub const ALL_POSITIONS: Positions = Positions::MAX;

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

/// Returns `len` bytes of the chunk at `position`, given the same range of that chunk or of any k
/// others. Returns `None` if there are too few.
pub fn decode(code: Code, found: &[(u8, Bytes)], position: u8, len: u32) -> Option<Bytes> {
    let len = len as usize;
    if let Some((_, data)) = found.iter().find(|(at, data)| *at == position && data.len() >= len) {
        return Some(data.slice(..len));
    }
    let others = found.iter().filter(|(at, _)| *at != position);
    let sources: Vec<(usize, &[u8])> = others
        .map(|(at, data)| (code.chunk_at(usize::from(*at)), &data[..data.len().min(len)]))
        .collect();
    let mut out = vec![0; len];
    code.reconstruct(&sources, code.chunk_at(position.into()), &mut out).ok()?;
    Some(out.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_k_chunks_of_a_stripe_of_any_length_give_every_other() {
        for (k, m, len) in [(2, 1, 1), (4, 2, 4097), (4, 2, 16384), (3, 2, 30000), (5, 3, 9000)] {
            let code = Code::new(k, m).unwrap();
            let data: Bytes = (0..len).map(|at: u32| (at * 31 + at / 251) as u8).collect();
            let stripe = Encoded { id: StripeId::default(), len };
            let chunks = stripe.encode(code, &data);
            let in_order = (0..k).flat_map(|index| chunks[code.position_of(index)].clone());
            assert_eq!(in_order.collect::<Bytes>(), data);
            for kept in (0..1u32 << (k + m)).filter(|kept| kept.count_ones() as usize <= k) {
                let all = (0..).zip(chunks.iter().cloned());
                let found: Vec<_> = all.clone().filter(|(at, _)| kept & bit(*at) != 0).collect();
                for (position, chunk) in all {
                    let decoded = decode(code, &found, position, stripe.chunk_len(code, position));
                    let is_known = found.len() == k || kept & bit(position) != 0;
                    assert_eq!(decoded, is_known.then_some(chunk), "{k}+{m}, {kept:b}");
                }
            }
        }
    }
}
