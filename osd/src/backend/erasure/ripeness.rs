//! Which stripes are worth folding.
//!
//! A fold rewrites the whole stripe, so a stripe is folded only when it is *ripe*: when that frees a
//! good part of it. This bounds the bytes that a small write costs. Under space [`Pressure`] a smaller
//! part is enough, and a fold that would take more space than it frees is not done.

use super::pressure::Pressure;
use super::primary::{Primary, info_of};
use super::stripe::Encoded;
use crate::context::Context;
use crate::ops::clones::Clones;
use crate::ops::layout::{BLOCK, Layout};
use crate::ops::own_xattrs;
use kermes_erasure::Code;
use maps::snaps::SnapSet as ByteRanges;
use messenger::messages::peer::chunks::StripeId;
use seastore::Miss;
use std::ops::Range;
use types::bound::Bound;
use types::{Epoch, HObject, SnapId};

/// Without pressure, a stripe whose old chunks may be kept is ripe at this fraction: one half.
const RIPE_DIVISOR_IF_KEPT: u64 = 2;

/// A stripe that writes have left with more live ranges is ripe in any case, to keep its layout
/// short. Ranges between holes do not make it ripe, because a fold keeps them.
const RANGES_MAX: Bound = Bound { name: "osd.erasure_live_ranges", value: 256, least: 2 };

pub struct Ripe {
    pub index: u32,
    /// How far it is past the point at which it became ripe; at least one block.
    pub excess_bytes: u64,
}

/// What a layout alone says about one stripe.
struct Fill {
    /// The part of the stripe that lies within its object.
    len: u64,
    is_encoded: bool,
    dead_bytes: u64,
    /// The blocks that are not live. Each is a hole or in the overlay.
    overlay_bytes_max: u64,
    is_fragmented: bool,
}

impl Fill {
    fn of((layout, size): (&Layout, u64), index: u32) -> Self {
        let (span, stripe) = (layout.span(index), layout.stripe(index));
        let len = span.end.min(size).saturating_sub(span.start);
        let live_bytes = stripe.map_or(0, |stripe| stripe.live_block_bytes());
        let dead = stripe.map_or(0, |s| s.live_bytes_at_first.saturating_sub(s.live.bytes()));
        Self {
            len,
            is_encoded: stripe.is_some(),
            dead_bytes: dead.into(),
            overlay_bytes_max: len.next_multiple_of(BLOCK).saturating_sub(live_bytes),
            is_fragmented: dead > 0
                && stripe.is_some_and(|stripe| RANGES_MAX.is_exceeded_by(stripe.live.count())),
        }
    }

    /// The stripe is ripe with this many bytes of overlay, or of dead bytes.
    fn ripe_bytes(&self, primary: &Primary, pressure: Pressure, may_keep_chunks: bool) -> u64 {
        let least = primary.tuning.encoded_bytes_min();
        match pressure {
            Pressure::None if may_keep_chunks && self.is_encoded => {
                least.max(self.len / RIPE_DIVISOR_IF_KEPT)
            }
            Pressure::None => least.max(pressure.ripe_bytes(self.len)),
            _ => BLOCK.max(pressure.ripe_bytes(self.len)),
        }
    }
}

/// Whether a stripe that overlaps `range` may be ripe, in an object of `size` bytes that is being
/// written and whose whole overlay is `overlay_bytes`. This does not look into the store.
pub fn may_be_ripe(
    primary: &Primary,
    (layout, size): (&Layout, u64),
    range: Range<u64>,
    overlay_bytes: u64,
) -> bool {
    let (stripe_bytes, pressure) = (u64::from(layout.stripe_bytes()), primary.pressure.get());
    let indices = range.start / stripe_bytes..range.end.min(size).div_ceil(stripe_bytes);
    primary.may_fold(primary.since, pressure)
        && indices.map(|index| Fill::of((layout, size), index as u32)).any(|fill| {
            let bytes = fill.overlay_bytes_max.min(overlay_bytes).max(fill.dead_bytes);
            fill.is_fragmented || bytes >= fill.ripe_bytes(primary, pressure, false)
        })
}

/// The stripes of `object`, among those with these indices, that are ripe under `pressure`.
pub fn ripe_stripes(
    cx: &Context<'_>,
    primary: &Primary,
    (object, indices): (&HObject, Range<u32>),
    pressure: Pressure,
) -> Result<Vec<Ripe>, Miss> {
    let mut ripe = Vec::new();
    let info =
        info_of(cx, object)?.filter(|info| primary.may_fold(Epoch(info.version.epoch), pressure));
    let (Some(info), Some(layout)) = (info, primary.layout(cx, object)?) else { return Ok(ripe) };
    let count = info.size.div_ceil(layout.stripe_bytes().into()) as u32;
    // The collector removes no chunk of an inconsistent PG.
    let is_inconsistent = primary.slot(cx).is_some_and(|slot| slot.record().light_errors > 0);
    let may_keep_chunks = is_inconsistent || info.has_clones || object.snap != SnapId::HEAD;
    let mut siblings = None;
    for index in indices.start..indices.end.min(count) {
        let fill = Fill::of((&layout, info.size), index);
        let ripe_bytes = fill.ripe_bytes(primary, pressure, may_keep_chunks);
        let mut bytes = fill.dead_bytes;
        // The block map may have to be read from the device, so it is the last resort.
        if bytes < ripe_bytes && fill.overlay_bytes_max >= ripe_bytes {
            bytes = cx.store.allocated_bytes(object, layout.span(index).start, fill.len)?;
        }
        let mut is_ripe = bytes >= ripe_bytes;
        if is_ripe && pressure > Pressure::None {
            let siblings = match &siblings {
                Some(siblings) => siblings,
                None => &*siblings.insert(siblings_of(cx, primary, object)?),
            };
            let fold = Candidate { object, layout: &layout, index, len: fill.len };
            let freed = fold.freed_bytes(cx, primary.code, siblings, is_inconsistent)?;
            // The estimate for a sparse stripe is 0 although its fold may free space.
            let is_ripe_anyway = bytes >= fill.ripe_bytes(primary, Pressure::None, may_keep_chunks);
            is_ripe = freed > 0 || freed == 0 && is_ripe_anyway;
        }
        if is_ripe || fill.is_fragmented {
            ripe.push(Ripe { index, excess_bytes: bytes.saturating_sub(ripe_bytes) + BLOCK });
        }
    }
    Ok(ripe)
}

/// The head or a clone of the same object.
struct Sibling {
    /// `None` if this release cannot decode it.
    layout: Option<Layout>,
    /// The bytes that it has in common with the object, if it is the next older or newer one.
    overlap: ByteRanges,
}

fn siblings_of(
    cx: &Context<'_>,
    primary: &Primary,
    object: &HObject,
) -> Result<Vec<Sibling>, Miss> {
    let at = |snap| HObject { snap, ..object.clone() };
    let clones: Clones = own_xattrs::read(cx.store, &at(SnapId::HEAD))?.unwrap_or_default();
    let clones = Vec::from_iter(clones.iter());
    let snaps = Vec::from_iter(clones.iter().map(|clone| SnapId(clone.id)).chain([SnapId::HEAD]));
    let own = snaps.iter().position(|snap| *snap == object.snap);
    let sibling = |(other, snap): (usize, &SnapId)| {
        let older = own.filter(|own| own.abs_diff(other) == 1).map(|own| own.min(other));
        let overlap = |older: usize| {
            clones[older].overlap(|| own_xattrs::read(cx.store, &at(snaps[older + 1])))
        };
        let overlap = older.map(overlap).transpose()?.unwrap_or_default();
        Ok(Sibling { layout: primary.layout(cx, &at(*snap))?, overlap })
    };
    snaps.iter().enumerate().filter(|(other, _)| Some(*other) != own).map(sibling).collect()
}

/// A stripe that may be folded, with the `len` bytes that lie within its object.
struct Candidate<'a> {
    object: &'a HObject,
    layout: &'a Layout,
    index: u32,
    len: u64,
}

impl Candidate<'_> {
    /// The bytes that a fold frees on all OSDs together. Blocks and chunks that siblings share stay.
    fn freed_bytes(
        &self,
        cx: &Context<'_>,
        code: Code,
        siblings: &[Sibling],
        mut keeps_chunks: bool,
    ) -> Result<i64, Miss> {
        let Self { object, layout, index, len } = *self;
        let (start, stripe) = (layout.span(index).start, layout.stripe(index));
        let mut unshared = ByteRanges::from_iter([(start, len)]);
        for sibling in siblings {
            let tag = sibling.layout.as_ref().and_then(|layout| Some(layout.stripe(index)?.tag));
            let has_same_chunks = tag == stripe.map(|stripe| stripe.tag);
            keeps_chunks |= has_same_chunks || sibling.layout.is_none();
            // A sibling with other chunks has been folded since they parted, or this object has.
            if has_same_chunks || tag.is_none() {
                unshared.subtract(&sibling.overlap);
            }
        }
        let mut overlay = 0;
        for (offset, len) in unshared.ranges() {
            overlay += cx.store.allocated_bytes(object, offset, len)?;
        }
        let overlay = overlay.min(cx.store.allocated_bytes(object, start, len)?);
        let old = stripe.filter(|_| !keeps_chunks).map_or(0, |stripe| {
            chunk_bytes(code, stripe.live_bytes_at_first.into(), stripe.len.into())
        });
        let blocks = start..start + len.next_multiple_of(BLOCK);
        let new = chunk_bytes(code, layout.allocated_bytes(cx.store, object, blocks)?, len);
        Ok((overlay * (code.parity_count() as u64 + 1) + old) as i64 - new as i64)
    }
}

/// The most space that the chunks of a stripe take, if `data_bytes` of its `len` bytes are not holes.
fn chunk_bytes(code: Code, data_bytes: u64, len: u64) -> u64 {
    let span = Encoded { id: StripeId::default(), len: len as u32 }.chunk_span(code);
    let data_bytes = data_bytes.next_multiple_of(BLOCK);
    data_bytes + code.parity_count() as u64 * data_bytes.min(span.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::layout::{Ranges, Stripe};

    #[test]
    fn a_sparse_stripe_is_not_fragmented_right_after_its_fold() {
        let (len, mut live) = (4 << 20, Ranges::default());
        (0..len).step_by(2 * BLOCK as usize).for_each(|at| live.insert(at..at + BLOCK as u32));
        let mut layout = Layout::empty(len);
        layout.set(Stripe::new(0, StripeId::default().tag, len, live));
        assert!(!Fill::of((&layout, len.into()), 0).is_fragmented);

        layout.shadow(&(0..1));
        assert!(Fill::of((&layout, len.into()), 0).is_fragmented);
    }
}
