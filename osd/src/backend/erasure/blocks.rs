//! What is known of a range of a stripe's chunks, block by block, and what follows from it.
//!
//! The blocks with the same index in all chunks form a *row*. Each row is decoded by itself, so bad blocks in different
//! rows never add up to a loss.
//!
//! Zeros that no manifest vouches for are *doubtful*: they may be blocks that a store has lost. They count only in a row with
//! fewer than k good blocks, and only if the parity does not contradict them.

use super::manifest::{BLOCK_BYTES, is_zeros};
use super::stripe::{Encoded, Positions, bit, positions_in};
use crate::ops::layout::Ranges;
use bytes::Bytes;
use kermes_erasure::Code;
use messenger::messages::peer::chunks::{ChunkData, Zeros};
use std::ops::Range;

#[derive(Debug)]
pub struct Blocks {
    code: Code,
    pub stripe: Encoded,
    /// The offsets in each chunk.
    pub range: Range<u32>,
    /// That range of each position's chunk. Only the rows say which bytes of it count.
    chunks: Vec<Bytes>,
    rows: Vec<Row>,
}

#[derive(Debug, Clone, Copy)]
struct Row {
    /// This includes the chunks that end before the row, and so count as zeros.
    good: Positions,
    doubtful: Positions,
}

impl Blocks {
    pub fn new(code: Code, stripe: Encoded, range: Range<u32>) -> Self {
        let has_short_chunk = stripe.ended_at(code, range.end.saturating_sub(1)) != 0;
        let row = |index: u32| {
            let start = (index * BLOCK_BYTES).max(range.start);
            let good = if has_short_chunk { stripe.ended_at(code, start) } else { 0 };
            Row { good, doubtful: 0 }
        };
        let rows = (range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES)).map(row).collect();
        Self { code, stripe, range, chunks: vec![Bytes::new(); code.chunk_count()], rows }
    }

    /// Takes the range of one chunk, of which another copy may have been added. Returns false if it has the wrong length.
    pub fn add(&mut self, copy: &ChunkData) -> bool {
        let position = usize::from(copy.position);
        if position >= self.code.chunk_count() || copy.data.len() != self.len_of(copy.position) {
            return false;
        }

        let is_first = self.chunks[position].is_empty();
        let mut patched: Option<Vec<u8>> = None;
        for row in 0..self.rows.len() {
            let bytes = self.bytes_of(row..row + 1);
            let block = part(&copy.data, bytes.clone());
            let is_bad = copy.bad.contains(&(self.range.start / BLOCK_BYTES + row as u32));
            if is_bad || self.rows[row].good & bit(copy.position) != 0 {
                continue;
            }

            match copy.zeros != Zeros::Verified && is_zeros(block) {
                true => self.rows[row].doubtful |= bit(copy.position),
                false => self.rows[row].good |= bit(copy.position),
            }
            if !is_first {
                let chunk = patched.get_or_insert_with(|| self.chunks[position].to_vec());
                chunk[bytes.start..][..block.len()].copy_from_slice(block);
            }
        }

        if is_first {
            self.chunks[position] = copy.data.clone();
        } else if let Some(patched) = patched {
            self.chunks[position] = patched.into();
        }
        true
    }

    /// Whether the `needed` ranges of the `wanted` chunks follow from good blocks alone.
    pub fn suffice(&self, wanted: Positions, needed: &Ranges) -> bool {
        let suffices = |row: &Row| wanted & !row.good == 0 || self.is_enough(row.good);
        needed.iter().all(|range| self.rows[self.rows_of(range)].iter().all(suffices))
    }

    /// Returns the range of the chunk at `position`, of which only the `needed` ranges count, or `None` if some of those
    /// cannot be decoded.
    pub fn decode(&self, position: u8, needed: &Ranges) -> Option<Bytes> {
        let rows = || needed.iter().flat_map(|range| self.rows_of(range));
        if rows().all(|row| self.rows[row].good & bit(position) != 0) {
            return Some(self.chunks[usize::from(position)].clone());
        }

        let plan = rows().map(|row| Some((row, self.sources(row, position)?)));
        let plan: Vec<(usize, Positions)> = plan.collect::<Option<_>>()?;
        let mut out = vec![0; self.range.len()];
        for run in plan.chunk_by(|(row, sources), next| (row + 1, *sources) == *next) {
            let (first, sources) = run[0];
            let bytes = self.bytes_of(first..first + run.len());
            self.compute(sources, position, bytes.start, &mut out[bytes]);
        }
        out.truncate(self.len_of(position));
        Some(out.into())
    }

    /// The bytes of the stripe that lie in the range, and can be neither read nor decoded.
    pub fn lost(&self) -> Ranges {
        let span = self.stripe.chunk_span(self.code);
        let mut lost = Ranges::default();
        for index in 0..self.code.data_count() {
            let position = self.code.position_of(index) as u8;
            let base = index as u32 * span + self.range.start;
            for row in (0..self.rows.len()).filter(|row| self.sources(*row, position).is_none()) {
                let bytes = self.bytes_of(row..row + 1);
                lost.insert(base + bytes.start as u32..base + bytes.end as u32);
            }
        }
        lost
    }

    /// The positions with doubtful zeros that the other blocks have shown to be wrong.
    pub fn disproved(&self) -> Positions {
        let is_wrong = |row: usize, position: u8| {
            self.sources(row, position)
                .is_some_and(|from| !is_zeros(&self.block(from, position, row)))
        };
        let mut disproved = 0;
        for (row, Row { doubtful, .. }) in self.rows.iter().enumerate() {
            for position in positions_in(doubtful & !disproved) {
                disproved |= if is_wrong(row, position) { bit(position) } else { 0 };
            }
        }
        disproved
    }

    /// Whether some row needs doubtful zeros, and has no further block with which to check them.
    pub fn rests_on_doubt(&self) -> bool {
        let is_unchecked = |row: &Row| {
            let all = row.good | row.doubtful;
            !self.is_enough(row.good) && all.count_ones() as usize == self.code.data_count()
        };
        self.rows.iter().any(is_unchecked)
    }

    /// The blocks of a row from which that of `position` follows.
    fn sources(&self, row: usize, position: u8) -> Option<Positions> {
        let Row { good, doubtful } = self.rows[row];
        if good & bit(position) != 0 {
            return Some(bit(position));
        }
        if self.is_enough(good) {
            return Some(good);
        }

        let all = good | doubtful;
        if self.is_enough(all) && self.agree(all, row) {
            return Some(all);
        }

        // Any k blocks agree, so it takes more to show which of the zeros are wrong.
        let rests = positions_in(doubtful & !good).map(|wrong| all & !bit(wrong));
        let is_proof = |rest: &Positions| {
            rest.count_ones() as usize > self.code.data_count() && self.agree(*rest, row)
        };
        rests.into_iter().find(is_proof)
    }

    fn is_enough(&self, positions: Positions) -> bool {
        positions.count_ones() as usize >= self.code.data_count()
    }

    /// Whether the first k of these blocks give the others.
    fn agree(&self, positions: Positions, row: usize) -> bool {
        let first: Positions = positions_in(positions).take(self.code.data_count()).map(bit).sum();
        let agrees = |at: u8| self.block(first, at, row) == self.block(bit(at), at, row);
        positions_in(positions & !first).all(agrees)
    }

    fn block(&self, sources: Positions, position: u8, row: usize) -> Vec<u8> {
        let bytes = self.bytes_of(row..row + 1);
        let mut out = vec![0; bytes.len()];
        self.compute(sources, position, bytes.start, &mut out);
        out
    }

    /// Fills `out`, which has zeros, with the bytes of `position` from `offset` of the range on.
    fn compute(&self, sources: Positions, position: u8, offset: usize, out: &mut [u8]) {
        let bytes = offset..offset + out.len();
        let of = |at: u8| part(&self.chunks[usize::from(at)], bytes.clone());
        if sources & bit(position) != 0 {
            return out[..of(position).len()].copy_from_slice(of(position));
        }

        let source = |at: u8| (self.code.chunk_at(at.into()), of(at));
        let sources: Vec<_> = positions_in(sources).map(source).collect();
        let target = self.code.chunk_at(position.into());
        self.code.reconstruct(&sources, target, out).expect("a row is decoded from k blocks");
    }

    /// The bytes of the range that the chunk at `position` has.
    fn len_of(&self, position: u8) -> usize {
        let end = self.stripe.chunk_len(self.code, position).min(self.range.end);
        end.saturating_sub(self.range.start) as usize
    }

    /// The rows that overlap these offsets of a chunk.
    fn rows_of(&self, offsets: Range<u32>) -> Range<usize> {
        let first = self.range.start / BLOCK_BYTES;
        let end = offsets.end.div_ceil(BLOCK_BYTES);
        (offsets.start / BLOCK_BYTES - first) as usize..(end - first) as usize
    }

    /// The bytes of some rows, counted from the start of the range.
    fn bytes_of(&self, rows: Range<usize>) -> Range<usize> {
        let Range { start, end } = self.range;
        let at = |row: usize| ((start / BLOCK_BYTES + row as u32) * BLOCK_BYTES).clamp(start, end);
        (at(rows.start) - start) as usize..(at(rows.end) - start) as usize
    }
}

/// As much of `range` as `data` has.
fn part(data: &[u8], range: Range<usize>) -> &[u8] {
    &data[range.start.min(data.len())..range.end.min(data.len())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::peer::chunks::StripeId;

    const BLOCK: usize = BLOCK_BYTES as usize;

    fn data(len: usize) -> Vec<u8> {
        (0..len).map(|at| (at * 31 + at / 251) as u8).collect()
    }

    /// A letter for each block of a chunk: `.` good, `x` bad, `0` zeros as written and `?` zeros in place of lost data,
    /// both without a manifest. Returns the blocks, and the chunks as they were written.
    fn gathered(k: usize, states: &[&str]) -> (Blocks, Vec<Bytes>) {
        let code = Code::new(k, states.len() - k).unwrap();
        let mut written = data(k * states[0].len() * BLOCK);
        for (state, block) in states[..k].concat().chars().zip(written.chunks_mut(BLOCK)) {
            if state == '0' {
                block.fill(0);
            }
        }
        let stripe = Encoded { id: StripeId::default(), len: written.len() as u32 };
        let chunks = stripe.encode(code, &written.into());

        let mut blocks = Blocks::new(code, stripe, 0..stripe.chunk_span(code));
        for (position, states) in (0..).zip(states) {
            assert!(blocks.add(&copy(position, &chunks[usize::from(position)], states)));
        }
        (blocks, chunks)
    }

    fn copy(position: u8, chunk: &[u8], states: &str) -> ChunkData {
        let mut data = chunk.to_vec();
        let mut bad = Vec::new();
        for (index, (state, block)) in (0..).zip(states.chars().zip(data.chunks_mut(BLOCK))) {
            bad.extend((state == 'x').then_some(index));
            if state != '.' {
                block.fill(if state == 'x' { 0xbd } else { 0 });
            }
        }
        ChunkData { position, data: data.into(), bad, zeros: Zeros::Doubtful }
    }

    /// The lost blocks of the stripe, and the disproved positions. Whatever is decoded must be right.
    fn outcome(k: usize, states: &[&str]) -> (Vec<u32>, Positions) {
        let (blocks, chunks) = gathered(k, states);
        let lost = blocks.lost();
        for (position, chunk) in (0..).zip(&chunks) {
            let decoded = blocks.decode(position, &blocks.range.clone().into());
            assert!(decoded.map_or(!lost.is_empty(), |decoded| decoded == chunk), "{states:?}");
        }
        let starts = lost.iter().flat_map(|range| range.step_by(BLOCK));
        (starts.map(|start| start / BLOCK_BYTES).collect(), blocks.disproved())
    }

    #[test]
    fn only_bad_blocks_of_one_row_add_up() {
        assert_eq!(outcome(2, &["x..", ".x.", "..x"]), (vec![], 0));
        assert_eq!(outcome(2, &["x.x", ".x.", "..x"]), (vec![2], 0));
        assert_eq!(outcome(2, &[".x.", ".x.", "..."]), (vec![1, 4], 0));
        assert_eq!(outcome(2, &["xx", "x.", ".x", ".."]), (vec![], 0));
    }

    #[test]
    fn zeros_without_a_manifest_count_only_if_the_parity_does_not_contradict_them() {
        assert_eq!(outcome(2, &["0?", "..", ".."]), (vec![], 0b1));
        assert_eq!(outcome(2, &["0", "0", "."]), (vec![], 0));
        assert_eq!(outcome(2, &["0", "?", "."]), (vec![0, 1], 0));
        assert_eq!(outcome(3, &["0", "0", "?", ".", "."]), (vec![], 0b100));
        assert_eq!(outcome(2, &["?", "x", "x"]), (vec![0, 1], 0));

        assert_eq!(outcome(2, &["0", "x", "."]), (vec![], 0));
        assert!(gathered(2, &["0", "x", "."]).0.rests_on_doubt());
        assert!(!gathered(2, &["0", "0", "."]).0.rests_on_doubt());
    }

    #[test]
    fn a_row_that_is_not_needed_does_not_count_and_two_copies_complete_each_other() {
        let (mut blocks, chunks) = gathered(2, &[".xx", ".x.", "..."]);
        let mut needed = Ranges::from(blocks.range.clone());
        assert!(!blocks.suffice(bit(0), &needed));

        needed.remove(BLOCK_BYTES..2 * BLOCK_BYTES);
        assert!(blocks.suffice(bit(0), &needed));
        assert_eq!(blocks.decode(0, &needed).unwrap()[2 * BLOCK..], chunks[0][2 * BLOCK..]);

        blocks.add(&copy(1, &chunks[1], "x.x"));
        assert_eq!(blocks.decode(0, &blocks.range.clone().into()).unwrap(), chunks[0]);
    }

    #[test]
    fn any_k_chunks_give_any_range_of_every_other() {
        for (k, m, len) in [(2, 1, 1), (4, 2, 4097), (4, 2, 16384), (3, 2, 30000), (5, 3, 9000)] {
            let code = Code::new(k, m).unwrap();
            let stripe = Encoded { id: StripeId::default(), len: len as u32 };
            let chunks = stripe.encode(code, &data(len).into());
            let in_order = (0..k).flat_map(|index| chunks[code.position_of(index)].clone());
            assert_eq!(in_order.collect::<Vec<u8>>(), data(len));

            let span = stripe.chunk_span(code);
            let sets = (0..1u32 << (k + m)).filter(|kept| kept.count_ones() as usize == k);
            for (kept, range) in sets.flat_map(|kept| [(kept, 0..span), (kept, 100..span - 7)]) {
                let of = |at: u8| {
                    let bytes = range.start as usize..range.end as usize;
                    Bytes::copy_from_slice(part(&chunks[usize::from(at)], bytes))
                };
                let mut blocks = Blocks::new(code, stripe, range.clone());
                for position in positions_in(kept) {
                    assert!(blocks.add(&ChunkData::sound(position, of(position))));
                }
                for position in 0..(k + m) as u8 {
                    let decoded = blocks.decode(position, &range.clone().into());
                    assert_eq!(decoded, Some(of(position)), "{k}+{m}, {kept:b}");
                }
            }
        }
    }
}
