//! The space that an object takes: allocated blocks without holes, omap, and blocks that only its snapshots keep.
//!
//! Finding these numbers in the store means reading all of an object's block map and omap, which is too slow for every
//! peering. So each write carries them forward, and an object for which they do not follow from its size keeps them in
//! a [`Record`]. An object that an earlier release wrote last has an estimate until its next write.

mod omap;

use super::clones::Clones;
use super::engine::Context;
use super::layout::Layout;
use super::{Change, DataRange, Mutation, ObjectInfo, ObjectReader, own_xattrs};
use crate::pg::totals::Totals;
use bytes::Bytes;
use omap::OmapUsage;
use seastore::{Miss, Store};
use types::{Decode, Encode, HObject, SnapId};

/// Name of the xattr that holds a [`Record`]. Clients' names begin with another letter.
pub const USAGE_XATTR: &[u8] = b"usage";

const BLOCK: u64 = 4096;

/// Overlaps between the data changes of one message are worked out for at most this many, because that is quadratic.
const SPANS_MAX: usize = 64;

/// Of one replica of an object, or of a PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    pub objects: u64,
    /// Data without holes.
    pub data_bytes: u64,
    /// The same in whole blocks.
    pub allocated_bytes: u64,
    /// Keys, values and header.
    pub omap_bytes: u64,
    pub omap_keys: u64,
    /// The part of `allocated_bytes` that only clones have.
    pub clone_bytes: u64,
    /// In an erasure-coded pool, the part of `allocated_bytes` that heads read from chunks.
    pub encoded_bytes: u64,
    /// The data in those chunks that have been overwritten since.
    pub dead_bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct UsageChange {
    pub before: Usage,
    pub after: Usage,
}

/// What an object's size does not tell of its space. docs/formats.md
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1, "usage of an object")]
pub struct Record {
    /// Blocks below the object's size that are not allocated.
    hole_blocks: u64,
    /// Of a head: [`Clones::unshared_bytes`], and how many of those bytes are allocated.
    unshared_bytes: u64,
    kept_bytes: u64,
    omap: OmapUsage,
}

impl Usage {
    pub fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }
    pub fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }
    fn combine(self, other: Self, f: fn(u64, u64) -> u64) -> Self {
        Self {
            objects: f(self.objects, other.objects),
            data_bytes: f(self.data_bytes, other.data_bytes),
            allocated_bytes: f(self.allocated_bytes, other.allocated_bytes),
            omap_bytes: f(self.omap_bytes, other.omap_bytes),
            omap_keys: f(self.omap_keys, other.omap_keys),
            clone_bytes: f(self.clone_bytes, other.clone_bytes),
            encoded_bytes: f(self.encoded_bytes, other.encoded_bytes),
            dead_bytes: f(self.dead_bytes, other.dead_bytes),
        }
    }

    /// The form for the log of a PG that fixes `bits` bits of the hash.
    pub fn to_totals(self, bits: u8) -> Totals {
        Totals {
            bits,
            numbers: [
                self.objects,
                self.data_bytes,
                self.allocated_bytes,
                self.omap_bytes,
                self.omap_keys,
                self.clone_bytes,
                self.encoded_bytes,
                self.dead_bytes,
            ],
            namespaces: None,
        }
    }
    pub fn from_totals(totals: &Totals) -> Self {
        let [
            objects,
            data_bytes,
            allocated_bytes,
            omap_bytes,
            omap_keys,
            clone_bytes,
            encoded_bytes,
            dead_bytes,
        ] = totals.numbers;
        Self {
            objects,
            data_bytes,
            allocated_bytes,
            omap_bytes,
            omap_keys,
            clone_bytes,
            encoded_bytes,
            dead_bytes,
        }
    }

    /// Adds what the layout of a head says about its chunks.
    pub fn with_layout(mut self, layout: &Layout) -> Self {
        for stripe in layout.stripes() {
            let live = stripe.live_block_bytes();
            self.encoded_bytes += live;
            self.dead_bytes +=
                (blocks(stripe.live_bytes_at_first.into()) * BLOCK).saturating_sub(live);
        }
        self
    }

    /// In an erasure-coded pool, the data of heads that are replicated and not encoded.
    pub fn overlay_bytes(&self) -> u64 {
        self.allocated_bytes.saturating_sub(self.clone_bytes + self.encoded_bytes)
    }
}

impl UsageChange {
    pub fn grows(&self) -> bool {
        let more = self.after.minus(self.before);
        more.objects > 0 || more.data_bytes > 0 || more.omap_bytes > 0
    }
    pub fn omap_growth(&self) -> u64 {
        self.after.omap_bytes.saturating_sub(self.before.omap_bytes)
    }
}

/// The usage of an object in the store; zero if there is none.
pub fn of_stored(store: &Store, object: &HObject) -> Result<Usage, Miss> {
    let Some(stat) = store.stat(object)? else { return Ok(Usage::default()) };
    let info = own_xattrs::read(store, object)?;
    let info = info.unwrap_or(ObjectInfo { size: stat.size, ..ObjectInfo::default() });
    let record = Record::read(store, object, &info)?;
    if object.snap != SnapId::HEAD {
        return Ok(record.of_clone());
    }
    let layout = own_xattrs::read::<Layout>(store, object)?;
    Ok(layout.iter().fold(record.of_head(info.size), Usage::with_layout))
}

fn blocks(bytes: u64) -> u64 {
    bytes.div_ceil(BLOCK)
}

impl Record {
    /// The record of a stored object that has this `info`.
    pub(super) fn read(store: &Store, object: &HObject, info: &ObjectInfo) -> Result<Self, Miss> {
        if !info.is_measured {
            return Self::estimate(store, object, info);
        }
        let stored = if info.has_usage { own_xattrs::read(store, object)? } else { None };
        Ok(stored.unwrap_or_default())
    }

    /// From the onode and the first omap keys. The onode shows holes only in steps of several MiB.
    fn estimate(store: &Store, object: &HObject, info: &ObjectInfo) -> Result<Self, Miss> {
        let mut mapped = 0;
        store.apart(object, None, &mut |part| mapped += part.len / BLOCK)?;
        let clones =
            if info.has_clones { own_xattrs::read::<Clones>(store, object)? } else { None };
        let unshared_bytes = clones.map_or(0, |clones| clones.unshared_bytes());
        Ok(Self {
            hole_blocks: blocks(info.size).saturating_sub(mapped),
            unshared_bytes,
            kept_bytes: unshared_bytes,
            omap: OmapUsage::estimate(store, object)?,
        })
    }

    fn allocated_blocks(&self, size: u64) -> u64 {
        blocks(size).saturating_sub(self.hole_blocks)
    }

    fn of_head(&self, size: u64) -> Usage {
        let allocated = self.allocated_blocks(size) * BLOCK;
        Usage {
            data_bytes: allocated.min(size) + self.kept_bytes,
            allocated_bytes: allocated + blocks(self.kept_bytes) * BLOCK,
            clone_bytes: blocks(self.kept_bytes) * BLOCK,
            ..self.of_clone()
        }
    }

    /// The data of clones are counted with their head, which knows what they share.
    pub(super) fn of_clone(&self) -> Usage {
        let (omap_bytes, omap_keys) = (self.omap.bytes(), self.omap.keys());
        Usage { objects: 1, omap_bytes, omap_keys, ..Usage::default() }
    }

    /// The clones have `unshared_bytes` now, after a write that replaced `replaced_bytes` allocated bytes of the head.
    fn follow_clones(&mut self, unshared_bytes: u64, replaced_bytes: u64) {
        self.kept_bytes = match unshared_bytes.checked_sub(self.unshared_bytes) {
            Some(more) => self.kept_bytes + more.min(replaced_bytes),
            // Which clone had the holes is not known.
            None => scaled(self.kept_bytes, unshared_bytes, self.unshared_bytes),
        };
        self.unshared_bytes = unshared_bytes;
    }

    /// Adds the change that stores this record, unless the object will have it as `stored` anyway.
    fn store(&self, stored: Option<Self>, info: &mut ObjectInfo, changes: &mut Vec<Change>) {
        info.is_measured = true;
        info.has_usage = *self != Self::default();
        let name = Bytes::from_static(USAGE_XATTR);
        match stored {
            Some(stored) if stored == *self => {}
            _ if info.has_usage => {
                changes.push(Change::SetXattr { name, value: self.to_vec().into() })
            }
            _ => changes.push(Change::RemoveXattr { name }),
        }
    }
}

/// `value * numerator / denominator`, or 0 for a denominator of 0.
fn scaled(value: u64, numerator: u64, denominator: u64) -> u64 {
    let product = u128::from(value) * u128::from(numerator);
    product.checked_div(denominator.into()).map_or(0, |result| result as u64)
}

/// Blocks `first..end` that a change allocates, or turns into a hole.
#[derive(Debug, Clone, Copy)]
struct Span {
    first: u64,
    end: u64,
    allocates: bool,
}

fn span_of(change: &Change) -> Option<Span> {
    let (first, end, allocates) = match change {
        Change::Write { data, .. } if data.is_empty() => return None,
        Change::Write { offset, data } => {
            (offset / BLOCK, blocks(offset + data.len() as u64), true)
        }
        Change::Zero { offset, len } => {
            (blocks(*offset), offset.saturating_add(*len) / BLOCK, false)
        }
        Change::Truncate { size } => (blocks(*size), u64::MAX, false),
        _ => return None,
    };
    (first < end).then_some(Span { first, end, allocates })
}

/// The data to which the changes of a message are applied.
struct Base<'a> {
    blocks: u64,
    allocated: u64,
    /// `None` if this is not the object as it is stored.
    object: Option<&'a dyn ObjectReader>,
}

impl Base<'_> {
    /// The store is asked only about an object that has both holes and data.
    fn allocated_in(&self, first: u64, end: u64) -> Result<u64, Miss> {
        let count = end.min(self.blocks).saturating_sub(first);
        let is_mixed = self.allocated > 0 && self.allocated < self.blocks;
        match self.object {
            Some(object) if is_mixed && count > 0 && count < self.blocks => {
                let range = DataRange { offset: first * BLOCK, len: count * BLOCK };
                Ok(object.allocated_bytes(range)? / BLOCK)
            }
            _ => Ok(count.min(self.allocated)),
        }
    }

    /// Returns how many allocated blocks `changes` replace or free, and how many they write.
    fn apply(&self, changes: &[Change]) -> Result<(u64, u64), Miss> {
        let spans = changes.iter().filter_map(span_of);
        let (mut replaced, mut written) = (0, 0);
        if spans.clone().count() > SPANS_MAX {
            for span in spans {
                replaced += self.allocated_in(span.first, span.end)?;
                written += if span.allocates { span.end - span.first } else { 0 };
            }
            return Ok((replaced, written));
        }
        // From one boundary to the next, the last change decides. `from..at` is covered without a gap.
        let (mut from, mut at) = (0, 0);
        let boundaries = spans.clone().flat_map(|span| [span.first, span.end]);
        while let Some(next) = boundaries.clone().filter(|boundary| *boundary > at).min() {
            match spans.clone().rfind(|span| (span.first..span.end).contains(&at)) {
                Some(span) => written += if span.allocates { next - at } else { 0 },
                None => replaced += self.allocated_in(std::mem::replace(&mut from, next), at)?,
            }
            at = next;
        }
        Ok((replaced + self.allocated_in(from, at)?, written))
    }
}

/// The last step of a write: carries the object's usage over its changes. `stored` is its info before them.
pub(super) fn measure(
    cx: &mut Context<'_>,
    stored: Option<&ObjectInfo>,
) -> Result<UsageChange, Miss> {
    let old = stored.map(|info| cx.object.usage(SnapId::HEAD, info)).transpose()?;
    let old_size = stored.map_or(0, |info| info.size);
    let before = old.map_or_else(Usage::default, |old| old.of_head(old_size));
    if !cx.exists && !cx.info.is_whiteout {
        return Ok(UsageChange { before, after: Usage::default() });
    }
    let old = old.unwrap_or_default();
    let is_estimate = stored.is_some_and(|info| !info.is_measured);
    let mut old_blocks = old.allocated_blocks(old_size);

    // Only the changes after the last removal or rollback count.
    let is_reset = |change: &Change| matches!(change, Change::Remove | Change::CopyOf { .. });
    let reset = cx.changes.iter().rposition(is_reset);
    let changes = &cx.changes[reset.map_or(0, |at| at + 1)..];
    let (base, omap, xattr) = match reset.map(|at| &cx.changes[at]) {
        None => {
            if is_estimate && old_blocks > 0 {
                let all = DataRange { offset: 0, len: blocks(old_size) * BLOCK };
                old_blocks = cx.object.allocated_bytes(all)? / BLOCK;
            }
            let object = stored.map(|_| cx.object);
            let base = Base { blocks: blocks(old_size), allocated: old_blocks, object };
            (base, old.omap, (!is_estimate).then_some(old))
        }
        Some(Change::CopyOf { snap }) => {
            let info = cx.object.clone_info(*snap)?.unwrap_or_default();
            let clone = cx.object.usage(*snap, &info)?;
            let allocated = clone.allocated_blocks(info.size);
            (Base { blocks: blocks(info.size), allocated, object: None }, clone.omap, None)
        }
        Some(_) => {
            let base = Base { blocks: 0, allocated: 0, object: None };
            (base, OmapUsage::default(), Some(Record::default()))
        }
    };
    let (replaced, written) = base.apply(changes)?;
    let allocated = base.allocated.saturating_sub(replaced) + written;
    let mut record = Record {
        hole_blocks: blocks(cx.info.size).saturating_sub(allocated),
        omap: omap.after(changes, base.object)?,
        ..old
    };
    let replaced = if reset.is_some() { old_blocks } else { replaced };
    record.follow_clones(cx.unshared_bytes, replaced * BLOCK);
    record.store(xattr, &mut cx.info, &mut cx.changes);
    Ok(UsageChange { before, after: record.of_head(cx.info.size) })
}

/// Carries the usage of a head, which had `info`, over the `mutation` that leaves its clones with `unshared_bytes`.
pub(super) fn after_trim(
    object: &dyn ObjectReader,
    info: &ObjectInfo,
    unshared_bytes: u64,
    mutation: &mut Mutation,
) -> Result<UsageChange, Miss> {
    let old = object.usage(SnapId::HEAD, info)?;
    let before = old.of_head(info.size);
    let Some(after) = &mut mutation.info else {
        return Ok(UsageChange { before, after: Usage::default() });
    };
    let mut record = old;
    record.follow_clones(unshared_bytes, 0);
    record.store(info.is_measured.then_some(old), after, &mut mutation.changes);
    Ok(UsageChange { before, after: record.of_head(info.size) })
}
