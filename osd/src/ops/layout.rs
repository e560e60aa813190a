//! Where the data of an object in an erasure-coded pool are. docs/design/0015-erasure-coding.md
//!
//! The object is divided into *stripes* of equal span. A stripe that has been encoded has a tag,
//! which names its chunks, and *live* ranges, which are read from those chunks. Every other byte is
//! read from the *overlay*: the data of the object itself, replicated like any other.
//!
//! Chunks never change. A write, a truncation or a zeroing only takes ranges out of the live ones.
//! A clone copies the layout with the other xattrs, and so shares the chunks of its head.

mod ranges;

use super::{Change, own_xattrs};
use bytes::Bytes;
use messenger::messages::peer::chunks::Tag;
pub use ranges::Ranges;
use seastore::{Miss, Store};
use std::ops::Range;
use types::HObject;
use types::enc::{self, Decode, DecodeError, Encode, Reader, versioned};

/// Name of the xattr that holds a [`Layout`]. Clients' names begin with another letter.
pub const LAYOUT_XATTR: &[u8] = b"layout";

/// The store's unit of space, in bytes.
pub const BLOCK: u64 = types::node::BLOCK_SIZE as u64;

/// The largest span of a stripe, in bytes.
pub const STRIPE_BYTES_MAX: u32 = 1 << 20;

/// One encoded stripe. Offsets are from its start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stripe {
    pub index: u32,
    pub tag: Tag,
    /// The number of bytes that were encoded. The length of the chunks follows from it.
    pub len: u32,
    /// How many of them were live at first; the others were holes.
    pub live_bytes_at_first: u32,
    /// Never empty: a stripe without live bytes leaves the layout.
    pub live: Ranges,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The span of each stripe.
    stripe_bytes: u32,
    /// By ascending index.
    stripes: Vec<Stripe>,
}

/// The bytes of its object that a change replaces, if any.
pub fn replaced_by(change: &Change) -> Option<Range<u64>> {
    match change {
        Change::Write { offset, data } => Some(*offset..offset + data.len() as u64),
        Change::Zero { offset, len } => Some(*offset..offset.saturating_add(*len)),
        Change::Truncate { size } => Some(*size..u64::MAX),
        Change::Remove | Change::CopyOf { .. } => Some(0..u64::MAX),
        _ => None,
    }
}

/// The part of `range` that lies in `span`, counted from the start of `span`.
pub fn relative(range: &Range<u64>, span: &Range<u64>) -> Range<u32> {
    let at = |offset: u64| (offset.clamp(span.start, span.end) - span.start) as u32;
    at(range.start)..at(range.end)
}

impl Stripe {
    pub fn new(index: u32, tag: Tag, len: u32, live: Ranges) -> Self {
        Self { index, tag, len, live_bytes_at_first: live.bytes(), live }
    }

    /// Bytes of the blocks that are entirely live, and so take no space in the overlay.
    pub fn live_block_bytes(&self) -> u64 {
        let blocks = |live: Range<u32>| {
            let end = u64::from(live.end);
            let end = if live.end == self.len { end.div_ceil(BLOCK) } else { end / BLOCK };
            end.saturating_sub(u64::from(live.start).div_ceil(BLOCK))
        };
        self.live.iter().map(blocks).sum::<u64>() * BLOCK
    }
}

impl Layout {
    /// The layout of an object of which nothing is encoded.
    pub fn empty(stripe_bytes: u32) -> Self {
        Self { stripe_bytes, stripes: Vec::new() }
    }

    /// The layout of `object`. `stripe_bytes` applies if it has none yet.
    pub fn load(store: &Store, object: &HObject, stripe_bytes: u32) -> Result<Self, Miss> {
        Ok(own_xattrs::read(store, object)?.unwrap_or(Self::empty(stripe_bytes)))
    }

    /// The change that stores this layout.
    pub fn to_change(&self) -> Change {
        let name = Bytes::from_static(LAYOUT_XATTR);
        match self.stripes.is_empty() {
            true => Change::RemoveXattr { name },
            false => Change::SetXattr { name, value: self.to_vec().into() },
        }
    }

    pub fn stripe_bytes(&self) -> u32 {
        self.stripe_bytes
    }

    pub fn stripes(&self) -> &[Stripe] {
        &self.stripes
    }

    pub fn stripe(&self, index: u32) -> Option<&Stripe> {
        self.find(index).ok().map(|at| &self.stripes[at])
    }

    fn find(&self, index: u32) -> Result<usize, usize> {
        self.stripes.binary_search_by_key(&index, |stripe| stripe.index)
    }

    /// The bytes of the object that the stripe with this index stands for.
    pub fn span(&self, index: u32) -> Range<u64> {
        let bytes = u64::from(self.stripe_bytes);
        u64::from(index) * bytes..(u64::from(index) + 1) * bytes
    }

    fn overlapping(&self, range: &Range<u64>) -> Range<usize> {
        let first = self.stripes.partition_point(|s| self.span(s.index).end <= range.start);
        first..self.stripes.partition_point(|s| self.span(s.index).start < range.end).max(first)
    }

    /// The encoded stripes whose spans overlap `range`.
    pub fn stripes_in(&self, range: &Range<u64>) -> &[Stripe] {
        &self.stripes[self.overlapping(range)]
    }

    /// Whether any byte of `range` is read from chunks.
    pub fn is_any_live(&self, range: &Range<u64>) -> bool {
        self.live_in(range.clone()).next().is_some()
    }

    /// The parts of `range` that are read from chunks, ascending. Each lies in one stripe.
    pub fn live_in(&self, range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        self.stripes_in(&range).iter().flat_map(move |stripe| {
            let span = self.span(stripe.index);
            let at = move |offset: u32| span.start + u64::from(offset);
            stripe
                .live
                .within(relative(&range, &span))
                .map(move |live| at(live.start)..at(live.end))
        })
    }

    /// Adds a stripe in place of the one with its index.
    pub fn set(&mut self, stripe: Stripe) {
        match self.find(stripe.index) {
            Ok(at) => self.stripes[at] = stripe,
            Err(at) => self.stripes.insert(at, stripe),
        }
        self.stripes.retain(|stripe| !stripe.live.is_empty());
    }

    /// Makes the overlay stand for `range`. Returns whether any of it was live.
    pub fn shadow(&mut self, range: &Range<u64>) -> bool {
        let mut was_live = false;
        for at in self.overlapping(range) {
            let gone = relative(range, &self.span(self.stripes[at].index));
            was_live |= self.stripes[at].live.remove(gone);
        }
        if was_live {
            self.stripes.retain(|stripe| !stripe.live.is_empty());
        }
        was_live
    }

    /// Bytes of the blocks in `range` that are not holes, whether they are encoded or in the overlay
    /// of `object`. `range` begins and ends at block boundaries.
    pub fn allocated_bytes(
        &self,
        store: &Store,
        object: &HObject,
        range: Range<u64>,
    ) -> Result<u64, Miss> {
        let (mut bytes, mut at) = (0, range.start);
        let overlay = |start: u64, end: u64| match end > start {
            true => store.allocated_bytes(object, start, end - start),
            false => Ok(0),
        };
        for stripe in self.stripes_in(&range) {
            let span = self.span(stripe.index);
            for live in stripe.live.within(relative(&range, &span)) {
                let start = (span.start + u64::from(live.start) / BLOCK * BLOCK).max(at);
                let end = span.start + u64::from(live.end).next_multiple_of(BLOCK);
                bytes += overlay(at, start)? + (end - start);
                at = end;
            }
        }
        Ok(bytes + overlay(at, range.end)?)
    }
}

impl Encode for Layout {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.stripe_bytes.encode(out);
            (self.stripes.len() as u32).encode(out);
            for stripe in &self.stripes {
                stripe.index.encode(out);
                stripe.tag.epoch.encode(out);
                stripe.tag.number.encode(out);
                stripe.len.encode(out);
                stripe.live_bytes_at_first.encode(out);
                stripe.live.encode(out);
            }
        });
    }
}

impl Decode for Layout {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("layout of an object", 1)?;
        let invalid = |what, value: u32| Err(DecodeError::Invalid { what, value: value.into() });
        let stripe_bytes = r.u32()?;
        if !stripe_bytes.is_power_of_two() || stripe_bytes > STRIPE_BYTES_MAX {
            return invalid("span of a stripe", stripe_bytes);
        }
        let count = r.count("stripes", 26)?;
        let mut stripes: Vec<Stripe> = Vec::with_capacity(count);
        for _ in 0..count {
            let stripe = Stripe {
                index: r.u32()?,
                tag: Tag { epoch: r.get()?, number: r.u64()? },
                len: r.u32()?,
                live_bytes_at_first: r.u32()?,
                live: r.get()?,
            };
            let is_in_order = stripes.last().is_none_or(|last| last.index < stripe.index);
            if !is_in_order || stripe.len > stripe_bytes || stripe.live.end() > stripe.len {
                return invalid("stripe", stripe.index);
            }
            stripes.push(stripe);
        }
        Ok(Self { stripe_bytes, stripes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Epoch;

    fn three_stripes() -> Layout {
        let mut layout = Layout::empty(8192);
        for index in [3, 0, 1] {
            let tag = Tag { epoch: Epoch(5), number: index.into() };
            layout.set(Stripe::new(index, tag, 8192, (0..8192).into()));
        }
        layout
    }

    fn live(layout: &Layout) -> Vec<(u32, u32, u32)> {
        let of = |s: &Stripe| s.live.iter().map(|r| (s.index, r.start, r.end)).collect::<Vec<_>>();
        layout.stripes().iter().flat_map(of).collect()
    }

    #[test]
    fn changes_take_ranges_out_and_a_stripe_without_any_leaves() {
        let mut layout = three_stripes();
        assert!(layout.shadow(&(8000..8200)));
        assert!(!layout.shadow(&(8100..8200)));
        assert!(!layout.shadow(&(16384..24576)));
        assert_eq!(live(&layout), [(0, 0, 8000), (1, 8, 8192), (3, 0, 8192)]);
        assert!(layout.shadow(&(8200..u64::MAX)));
        assert_eq!(live(&layout), [(0, 0, 8000)]);
        assert_eq!(layout.stripes().len(), 1);
    }

    #[test]
    fn the_stored_form_is_fixed() {
        let mut layout = three_stripes();
        layout.shadow(&(0..4096));
        layout.shadow(&(8192..u64::MAX));
        let stored: &[u8] = &[
            1, 1, 36, 0, 0, 0, 0, 32, 0, 0, 1, 0, 0, 0, // versions, length, span, count
            0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, // index, tag
            0, 32, 0, 0, 0, 32, 0, 0, 12, 1, 1, 1, // lengths, one range in units of 4 KiB
        ];
        assert_eq!(layout.to_vec(), stored);
        assert_eq!(Layout::from_slice(stored), Ok(layout));
        assert!((0..stored.len()).all(|len| Layout::from_slice(&stored[..len]).is_err()));
    }
}
