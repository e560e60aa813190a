//! A set of byte ranges within one stripe.

use crate::varint::{self, put_varint};
use std::ops::Range;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};

/// Ascending ranges that are not empty and neither overlap nor touch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ranges(Vec<Range<u32>>);

impl Ranges {
    pub fn iter(&self) -> impl Iterator<Item = Range<u32>> + '_ {
        self.0.iter().cloned()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn bytes(&self) -> u32 {
        self.iter().map(|range| range.end - range.start).sum()
    }

    /// The end of the last range, or 0.
    pub fn end(&self) -> u32 {
        self.0.last().map_or(0, |range| range.end)
    }

    /// The parts of the set that lie in `window`.
    pub fn within(&self, window: Range<u32>) -> impl Iterator<Item = Range<u32>> + '_ {
        let first = self.0.partition_point(|range| range.end <= window.start);
        let cut =
            move |range: &Range<u32>| range.start.max(window.start)..range.end.min(window.end);
        self.0[first..].iter().map(cut).take_while(|range| !range.is_empty())
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        other.iter().any(|range| self.within(range).next().is_some())
    }

    pub fn insert(&mut self, new: Range<u32>) {
        if new.is_empty() {
            return;
        }
        let first = self.0.partition_point(|range| range.end < new.start);
        let end = self.0.partition_point(|range| range.start <= new.end);
        let joined = self.0[first..end]
            .iter()
            .fold(new, |all, range| all.start.min(range.start)..all.end.max(range.end));
        self.0.splice(first..end, [joined]);
    }

    /// Returns whether the set had any of `gone`.
    pub fn remove(&mut self, gone: Range<u32>) -> bool {
        let first = self.0.partition_point(|range| range.end <= gone.start);
        let end = self.0.partition_point(|range| range.start < gone.end);
        if gone.is_empty() || first >= end {
            return false;
        }
        let edges = [self.0[first].start..gone.start, gone.end..self.0[end - 1].end];
        self.0.splice(first..end, edges.into_iter().filter(|edge| !edge.is_empty()));
        true
    }

    pub fn subtract(&mut self, other: &Self) {
        for range in other.iter() {
            self.remove(range);
        }
    }
}

impl From<Range<u32>> for Ranges {
    fn from(range: Range<u32>) -> Self {
        let mut ranges = Self::default();
        ranges.insert(range);
        ranges
    }
}

/// Every small write to an encoded object stores its ranges again, so they are kept short: each
/// boundary is the distance from the previous one, in the largest unit that divides all of them.
impl Encode for Ranges {
    fn encode(&self, out: &mut Vec<u8>) {
        let boundaries = || self.iter().flat_map(|range| [range.start, range.end]);
        let shift = boundaries().fold(0, |all, at| all | at).trailing_zeros().min(31);
        out.push(shift as u8);
        put_varint(self.0.len() as u32, out);
        let mut previous = 0;
        for at in boundaries() {
            put_varint((at - previous) >> shift, out);
            previous = at;
        }
    }
}

impl Decode for Ranges {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (shift, count) = (r.u8()?.min(31), varint(r)?);
        let mut ranges = Vec::with_capacity((count as usize).min(r.remaining() / 2));
        let mut previous = 0;
        let mut boundary = |r: &mut Reader<'_>, may_repeat: bool| {
            let distance = u64::from(varint(r)?) << shift;
            let value = u64::from(previous) + distance;
            let at = u32::try_from(value).ok().filter(|_| distance > 0 || may_repeat);
            previous = at.ok_or(DecodeError::Invalid { what: "boundary of a range", value })?;
            Ok(previous)
        };
        for index in 0..count {
            ranges.push(boundary(r, index == 0)?..boundary(r, false)?);
        }
        Ok(Self(ranges))
    }
}

fn varint(r: &mut Reader<'_>) -> Result<u32> {
    let value = varint::varint(r)?;
    u32::try_from(value).map_err(|_| DecodeError::Invalid { what: "number in a layout", value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn ranges_agree_with_a_set_of_bits(
            steps in prop::collection::vec((any::<bool>(), 0..64u32, 0..64u32), 0..20),
            unit in prop::sample::select(vec![1u32, 3, 4096]),
        ) {
            let bits = |range: Range<u32>| range.map(|bit| 1u64 << bit).sum::<u64>();
            let bits_of = |range: Range<u32>| bits(range.start / unit..range.end / unit);
            let (mut ranges, mut model) = (Ranges::default(), 0);
            for (inserts, start, end) in steps {
                let (range, mask) = (start * unit..end * unit, bits(start..end));
                prop_assert_eq!(ranges.within(range.clone()).map(bits_of).sum::<u64>(), model & mask);
                if inserts {
                    ranges.insert(range);
                    model |= mask;
                } else {
                    prop_assert_eq!(ranges.remove(range), model & mask != 0);
                    model &= !mask;
                }
                prop_assert_eq!(ranges.iter().map(bits_of).sum::<u64>(), model);
                prop_assert_eq!(&Ranges::from_slice(&ranges.to_vec()).unwrap(), &ranges);
            }
        }
    }
}
