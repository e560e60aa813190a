//! A column: values of one size for some of the 64 indexes of a group. It stays encoded, and is copied when it changes.

use super::{GROUP_BLOCKS, has, ones, rank};
use std::borrow::Cow;
use types::enc::{Reader, Result};

#[derive(Debug, Clone, Default)]
pub(super) struct Column<'a, const N: usize> {
    /// One bit for each index that has a value.
    bits: u64,
    /// Ascending by index.
    values: Cow<'a, [[u8; N]]>,
}

impl<'a, const N: usize> Column<'a, N> {
    /// There must be a value for each bit.
    pub fn new(bits: u64, values: impl Into<Cow<'a, [[u8; N]]>>) -> Self {
        Self { bits, values: values.into() }
    }

    /// Reads a column whose bitmap is `implied`, or else precedes its values.
    #[inline(always)]
    pub fn parse(r: &mut Reader<'a>, implied: Option<u64>) -> Result<Self> {
        let bits = match implied {
            Some(bits) => bits,
            None => r.u64()?,
        };
        let values = r.take("column of a group", bits.count_ones() as usize * N)?;
        Ok(Self::new(bits, values.as_chunks().0))
    }

    /// Leaves the bitmap out if it is the `usual` one. Returns whether it was written.
    #[inline(always)]
    pub fn encode_into(&self, usual: u64, out: &mut Vec<u8>) -> bool {
        if self.bits != usual {
            out.extend_from_slice(&self.bits.to_le_bytes());
        }
        if self.bits != 0 {
            out.extend_from_slice(self.values.as_flattened());
        }
        self.bits != usual
    }

    pub fn bits(&self) -> u64 {
        self.bits
    }

    pub fn len(&self) -> usize {
        self.values.len()
    }

    #[inline(always)]
    pub fn get(&self, index: u8) -> Option<[u8; N]> {
        has(self.bits, index).then(|| self.values[self.position(index)])
    }

    /// The value of the highest index up to `index`. Index 0 must have one.
    #[inline(always)]
    pub fn last_up_to(&self, index: u8) -> [u8; N] {
        self.values[if self.bits == 1 { 0 } else { rank(self.bits >> 1, index) }]
    }

    pub fn iter(&self) -> impl Iterator<Item = (u8, [u8; N])> {
        ones(self.bits).zip(self.values.iter().copied())
    }

    /// Gives an index a value, or takes it away.
    #[inline(always)]
    pub fn set(&mut self, index: u8, value: Option<[u8; N]>) {
        if self.get(index) != value {
            self.change(index, value);
        }
    }

    fn change(&mut self, index: u8, value: Option<[u8; N]>) {
        let (at, had) = (self.position(index), has(self.bits, index));
        if let Cow::Borrowed(stored) = self.values {
            let mut values = Vec::with_capacity(GROUP_BLOCKS as usize);
            values.extend_from_slice(stored);
            self.values = Cow::Owned(values);
        }
        let values = self.values.to_mut();
        match value {
            Some(value) if had => values[at] = value,
            Some(value) => values.insert(at, value),
            None => _ = values.remove(at),
        }
        self.bits = self.bits & !(1 << index) | u64::from(value.is_some()) << index;
    }

    /// The number of values before that of `index`.
    #[inline(always)]
    pub fn position(&self, index: u8) -> usize {
        if self.bits == u64::MAX { index.into() } else { rank(self.bits, index) }
    }
}
