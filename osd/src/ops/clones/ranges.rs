//! The ranges that a clone has in common with its successor, as they are stored. docs/formats.md#clones
//!
//! There may be hundreds, and a write changes one or two. So it encodes only those again.

use super::Ranges;
use crate::varint::{put_varint, varint};
use std::ops::Range;
use types::Reader;
use types::enc::{self, DecodeError};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PackedRanges {
    count: u64,
    /// The sum of their lengths.
    bytes: u64,
    /// For each range its distance from the one before, and its length.
    encoded: Vec<u8>,
}

/// A position in encoded ranges.
#[derive(Clone, Copy)]
struct Cursor<'a> {
    rest: &'a [u8],
    /// The end of the range before.
    end: u64,
}

impl Cursor<'_> {
    /// Returns `None` at the end, and for bytes that are no range.
    #[inline(always)]
    fn range(&mut self) -> Option<Range<u64>> {
        let (distance, rest) = number(self.rest)?;
        let (len, rest) = number(rest)?;
        let start = self.end.checked_add(distance)?;
        *self = Self { rest, end: start.checked_add(len)? };
        Some(start..self.end)
    }
}

/// Returns the first number of `bytes`, and what follows it.
#[inline(always)]
fn number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    // Nearly all are multiples of 4 KiB below 2 MiB, whose first seven bits are zero.
    match *bytes {
        [0x80, high @ 0..0x80, ref rest @ ..] => Some((u64::from(high) << 7, rest)),
        [0x80, low, high @ 0..0x80, ref rest @ ..] => {
            Some((u64::from(low & 0x7f) << 7 | u64::from(high) << 14, rest))
        }
        _ => {
            let mut r = Reader::new(bytes);
            Some((varint(&mut r).ok()?, r.rest()))
        }
    }
}

/// Passes over `count` ranges, and returns their encoding and the sum of their lengths.
pub fn skip<'a>(r: &mut Reader<'a>, count: u64) -> enc::Result<(&'a [u8], u64)> {
    let (mut cursor, mut bytes) = (Cursor { rest: r.rest(), end: 0 }, 0);
    for value in 0..count {
        let Some(range) = cursor.range() else {
            return Err(DecodeError::Invalid { what: "common range number", value });
        };
        bytes += range.end - range.start;
    }
    Ok((r.take("common ranges", r.remaining() - cursor.rest.len())?, bytes))
}

impl From<&Ranges> for PackedRanges {
    fn from(ranges: &Ranges) -> Self {
        let (mut packed, mut end) = (Self::default(), 0);
        ranges.ranges().for_each(|(start, len)| packed.push(start..start + len, &mut end));
        packed
    }
}

impl PackedRanges {
    /// Returns `None` for the number 0, which stands for ranges that are elsewhere.
    pub fn decode(r: &mut Reader<'_>) -> enc::Result<Option<Self>> {
        let Some(count) = varint(r)?.checked_sub(1) else { return Ok(None) };
        let (encoded, bytes) = skip(r, count)?;
        Ok(Some(Self { count, bytes, encoded: encoded.to_vec() }))
    }

    /// Appends their number plus one, and the ranges.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(self.count + 1, out);
        out.extend_from_slice(&self.encoded);
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn unpack(&self) -> Ranges {
        let mut cursor = Cursor { rest: &self.encoded, end: 0 };
        std::iter::from_fn(|| cursor.range()).map(|r| (r.start, r.end - r.start)).collect()
    }

    /// Appends a range unless it is empty. `end` is that of the last one.
    fn push(&mut self, range: Range<u64>, end: &mut u64) {
        if !range.is_empty() {
            put_varint(range.start - *end, &mut self.encoded);
            put_varint(range.end - range.start, &mut self.encoded);
            self.count += 1;
            self.bytes += range.end - range.start;
            *end = range.end;
        }
    }

    pub fn subtract(&mut self, cuts: &Ranges) {
        let mut cuts = cuts.ranges().map(|(start, len)| start..start + len).peekable();
        let Some(first) = cuts.peek() else { return };
        let capacity = self.encoded.len() + 32;
        let old = std::mem::replace(&mut self.encoded, Vec::with_capacity(capacity));
        let mut cursor = Cursor { rest: &old, end: 0 };
        let mut ahead = cursor;
        while ahead.range().is_some_and(|range| range.end <= first.start) {
            cursor = ahead;
        }
        self.encoded.extend_from_slice(&old[..old.len() - cursor.rest.len()]);
        let mut end = cursor.end;
        // The rest stays as it is, once its first distance counts from the same end as before.
        while (cuts.peek().is_some() || end != cursor.end)
            && let Some(mut range) = cursor.range()
        {
            self.count -= 1;
            self.bytes -= range.end - range.start;
            while let Some(cut) = cuts.next_if(|cut| cut.end <= range.end) {
                self.push(range.start..cut.start, &mut end);
                range.start = range.start.max(cut.end);
            }
            range.end = cuts.peek().map_or(range.end, |cut| cut.start.min(range.end));
            self.push(range, &mut end);
        }
        self.encoded.extend_from_slice(cursor.rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subtracting_gives_what_unpacked_ranges_do() {
        let mut rng = types::Xorshift::new(3);
        for unit in [1, 4096, 1 << 40].repeat(50) {
            let mut model = Ranges::from_iter([(0, 200 * unit)]);
            let mut packed = PackedRanges::from(&model);
            for round in 0..30 {
                let cut = |_| (rng.below(210) * unit, rng.below(2 + round) * unit);
                let cuts = Ranges::from_iter((0..round % 4).map(cut));
                model.subtract(&cuts);
                packed.subtract(&cuts);
                assert_eq!((&packed, &packed.unpack()), (&PackedRanges::from(&model), &model));
                let mut bytes = Vec::new();
                packed.encode(&mut bytes);
                let decode = |bytes| PackedRanges::decode(&mut Reader::new(bytes));
                assert_eq!(decode(&bytes), Ok(Some(packed.clone())));
                assert!(decode(&bytes[..bytes.len() - 1]).is_err());
            }
        }
    }
}
