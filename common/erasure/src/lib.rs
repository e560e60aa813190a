//! The Reed-Solomon code of erasure-coded pools. Start with [`Code`].
//!
//! A *stripe* is k data chunks and m parity chunks, numbered in that order. Any k of them determine
//! the rest. Each byte is coded only with the bytes at the same offset in the other chunks, so every
//! function here works on any range of a stripe, such as one block of each chunk.
//!
//! Objects are not padded: **an input that is shorter than the output counts as filled with zeros**,
//! and one that is longer is cut. Nothing here allocates.
//!
//! The matrix is part of the stored format (docs/erasure.md#the-arithmetic).

mod decoder;
#[cfg(test)]
mod tests;

pub use decoder::{Decoder, TooFewChunks};
use kermes_gf256::{Kernel, Mode, Row, SOURCES_MAX, TARGETS_MAX, inverse, multiply};
use std::fmt;
use std::ops::RangeInclusive;

/// The values of k.
pub const DATA_COUNTS: RangeInclusive<usize> = 2..=SOURCES_MAX;
/// The values of m.
pub const PARITY_COUNTS: RangeInclusive<usize> = 1..=TARGETS_MAX;

/// A code with k data chunks and m parity chunks. Parity chunk `p` is the sum over all data chunks
/// `d` of `chunk[d] / (p XOR d)` in GF(2^8): the Cauchy matrix of ISA-L's `gf_gen_cauchy1_matrix`.
///
/// Methods panic on a chunk index or a number of chunks that the code does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code {
    data_count: usize,
    parity_count: usize,
    order: Order,
}

/// Which chunks the first m + 1 positions of a PG store. These also keep its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The chunks are in the order of their indexes, so that m + 1 positions can serve reads by themselves.
    DataFirst,
    /// Data chunk 0, the parity, and then the other data: the order of pools that earlier releases have created.
    ParityFirst,
}

/// A k or an m for which there is no code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShapeError {
    DataCount(usize),
    ParityCount(usize),
}

/// Whether some chunks are a stripe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Valid,
    /// All chunks but the one with this index agree. That is proof only if fewer than m are wrong.
    Wrong(usize),
    /// The parity does not match, and no single chunk explains it. With m = 1 any chunk would.
    Inconsistent,
}

impl Code {
    pub fn new(data_count: usize, parity_count: usize) -> Result<Code, ShapeError> {
        if !DATA_COUNTS.contains(&data_count) {
            return Err(ShapeError::DataCount(data_count));
        }
        if !PARITY_COUNTS.contains(&parity_count) {
            return Err(ShapeError::ParityCount(parity_count));
        }
        Ok(Code { data_count, parity_count, order: Order::DataFirst })
    }

    /// The same code with its chunks at other positions. [`Code::new`] has the data first.
    pub fn with_order(self, order: Order) -> Code {
        Code { order, ..self }
    }

    /// k.
    pub fn data_count(self) -> usize {
        self.data_count
    }

    /// m.
    pub fn parity_count(self) -> usize {
        self.parity_count
    }

    /// k + m.
    pub fn chunk_count(self) -> usize {
        self.data_count + self.parity_count
    }

    /// The index of the chunk that a position of the acting set stores.
    pub fn chunk_at(self, position: usize) -> usize {
        assert!(position < self.chunk_count(), "{self:?} has no position {position}");
        match position {
            _ if self.order == Order::DataFirst => position,
            0 => 0,
            _ if position <= self.parity_count => self.data_count + position - 1,
            _ => position - self.parity_count,
        }
    }

    /// The inverse of [`Code::chunk_at`].
    pub fn position_of(self, chunk: usize) -> usize {
        assert!(chunk < self.chunk_count(), "{self:?} has no chunk {chunk}");
        match chunk {
            _ if self.order == Order::DataFirst => chunk,
            0 => 0,
            _ if chunk < self.data_count => chunk + self.parity_count,
            _ => chunk - self.data_count + 1,
        }
    }

    /// Computes the m parity chunks, which have one length, from the k data chunks.
    pub fn encode(self, data: &[&[u8]], parity: &mut [&mut [u8]]) {
        assert_eq!(data.len(), self.data_count);
        assert_eq!(parity.len(), self.parity_count);
        let mut rows = [[0; SOURCES_MAX]; TARGETS_MAX];
        for (i, row) in rows[..self.parity_count].iter_mut().enumerate() {
            *row = self.row(self.data_count + i);
        }
        combine(&rows[..self.parity_count], data, parity);
    }

    /// Updates the parity chunk `parity_index` (k or more) after the data chunk `data_index` has
    /// changed by `delta`, which is its old bytes XOR its new ones.
    ///
    /// # Panics
    ///
    /// If `parity` is shorter than `delta`.
    pub fn add_delta(
        self,
        data_index: usize,
        parity_index: usize,
        delta: &[u8],
        parity: &mut [u8],
    ) {
        assert!(data_index < self.data_count, "{self:?} has no data chunk {data_index}");
        assert!(parity_index >= self.data_count, "{self:?} has no parity chunk {parity_index}");
        multiply_add(self.row(parity_index)[data_index], delta, &mut parity[..delta.len()]);
    }

    /// Computes the chunk `target`, data or parity, from the first k distinct chunks of `sources`,
    /// each given with its index.
    pub fn reconstruct(
        self,
        sources: &[(usize, &[u8])],
        target: usize,
        out: &mut [u8],
    ) -> Result<(), TooFewChunks> {
        let mut indices = [0; SOURCES_MAX];
        let mut chunks: [&[u8]; SOURCES_MAX] = [&[]; SOURCES_MAX];
        let mut count = 0;
        for &(index, chunk) in sources {
            if count < self.data_count && !indices[..count].contains(&index) {
                (indices[count], chunks[count]) = (index, chunk);
                count += 1;
            }
        }
        self.decoder(&indices[..count], target)?.decode(&chunks[..count], out);
        Ok(())
    }

    /// Prepares to compute the chunk `target` of many stripes from the k chunks `sources`.
    pub fn decoder(self, sources: &[usize], target: usize) -> Result<Decoder, TooFewChunks> {
        Decoder::new(self, sources, target)
    }

    /// Checks the parity of all k + m chunks. The code is linear, so they may also be the XOR of
    /// the chunks of many stripes.
    pub fn verify(self, chunks: &[&[u8]]) -> Verdict {
        const STEP_BYTES: usize = 1024;
        assert_eq!(chunks.len(), self.chunk_count());
        let len = chunks.iter().map(|chunk| chunk.len()).max().unwrap_or(0);
        let mut verdict = Verdict::Valid;
        for offset in (0..len).step_by(STEP_BYTES) {
            let rest = |i: usize| chunks.get(i).and_then(|c| c.get(offset..)).unwrap_or_default();
            let data: [&[u8]; SOURCES_MAX] = std::array::from_fn(rest);
            // A syndrome is the computed parity minus the stored parity.
            let mut syndromes = [[0; STEP_BYTES]; TARGETS_MAX];
            let mut parity = syndromes.each_mut().map(|syndrome| &mut syndrome[..]);
            self.encode(&data[..self.data_count], &mut parity[..self.parity_count]);
            for (i, syndrome) in parity[..self.parity_count].iter_mut().enumerate() {
                let stored = rest(self.data_count + i);
                xor_into(syndrome, &stored[..stored.len().min(STEP_BYTES)]);
            }
            if syndromes.iter().all(|syndrome| *syndrome == [0; STEP_BYTES]) {
                continue;
            }
            for column in (0..STEP_BYTES).map(|i| syndromes.each_ref().map(|row| row[i])) {
                verdict = match (verdict, self.locate(&column[..self.parity_count])) {
                    (known, Verdict::Valid) | (Verdict::Valid, known) => known,
                    (known, found) if known == found => known,
                    _ => return Verdict::Inconsistent,
                };
            }
        }
        verdict
    }

    /// Explains the syndromes of one byte. A wrong parity byte shows in its own syndrome alone, and
    /// a wrong data byte in all, in the ratios of its column of the matrix.
    fn locate(self, syndromes: &[u8]) -> Verdict {
        let mut nonzero = (0..syndromes.len()).filter(|&p| syndromes[p] != 0);
        match (nonzero.next(), nonzero.next()) {
            (None, _) => Verdict::Valid,
            _ if self.parity_count == 1 => Verdict::Inconsistent,
            (Some(parity), None) => Verdict::Wrong(self.data_count + parity),
            _ => {
                let error =
                    |d: usize, p: usize| multiply(syndromes[p], ((self.data_count + p) ^ d) as u8);
                (0..self.data_count)
                    .find(|&d| (1..self.parity_count).all(|p| error(d, p) == error(d, 0)))
                    .map_or(Verdict::Inconsistent, Verdict::Wrong)
            }
        }
    }

    /// The factor of each data chunk in a chunk.
    fn row(self, chunk: usize) -> Row {
        assert!(chunk < self.chunk_count(), "{self:?} has no chunk {chunk}");
        let mut row = [0; SOURCES_MAX];
        if chunk < self.data_count {
            row[chunk] = 1;
        } else {
            for (data, factor) in row[..self.data_count].iter_mut().enumerate() {
                *factor = inverse((chunk ^ data) as u8);
            }
        }
        row
    }
}

/// XORs `source` into the front of `target`.
///
/// # Panics
///
/// If `target` is shorter than `source`.
pub fn xor_into(target: &mut [u8], source: &[u8]) {
    multiply_add(1, source, &mut target[..source.len()]);
}

fn multiply_add(factor: u8, source: &[u8], target: &mut [u8]) {
    Kernel::fastest().combine(Mode::Add, &[[factor; SOURCES_MAX]], &[source], &mut [target]);
}

/// Sets each target to the combination of `sources` that its row gives. Sources may be short.
fn combine(rows: &[Row], sources: &[&[u8]], targets: &mut [&mut [u8]]) {
    let len = targets[0].len();
    if sources.iter().all(|source| source.len() >= len) {
        return Kernel::fastest().combine(Mode::Replace, rows, sources, targets);
    }
    for (target, row) in targets.iter_mut().zip(rows) {
        assert_eq!(target.len(), len, "targets differ in length");
        target.fill(0);
        for (source, &factor) in sources.iter().zip(row) {
            multiply_add(factor, source, &mut target[..source.len().min(len)]);
        }
    }
}

impl fmt::Display for ShapeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, value, range) = match *self {
            ShapeError::DataCount(k) => ("k", k, DATA_COUNTS),
            ShapeError::ParityCount(m) => ("m", m, PARITY_COUNTS),
        };
        if value < *range.start() {
            write!(f, "{name}={value} must be >= {}", range.start())
        } else {
            write!(f, "{name}={value} must be <= {}", range.end())
        }
    }
}

impl std::error::Error for ShapeError {}
