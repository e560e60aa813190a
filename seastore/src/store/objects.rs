//! Accesses to the metadata of objects: their size, xattrs and omaps, and listings.
//!
//! An access sees every transaction that was submitted before it. It returns a [`Miss`] if a page or a large value is
//! not in memory, or if a transaction on its object is still in the write queue.

use super::Store;
use super::old_blocks::{Contents, OldBlocks};
use crate::core::StoredBlock;
use crate::event::ObjectInfo;
use crate::format::BLOCK;
use crate::injected_misses::Access;
use crate::meta::key;
use crate::meta::large::{ValueExtent, ValueKey, ValueKind};
use crate::meta::onode::OnodeRef;
use crate::miss::{Miss, MissKind, MissingValue, ValueId};
use crate::onode_limits::attribute_cost;
use crate::txn::{ObjectName, TxnOp};
use bytes::Bytes;
use types::{HObject, PgId};

/// A part of an object that another one does not share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Apart {
    /// The offset and the length are in bytes, and are whole blocks.
    pub offset: u64,
    pub len: u64,
    /// The object has a hole there, and the other one has data.
    pub is_hole: bool,
}

/// An xattr value, an omap value or an omap header that is stored as data blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LargeValue {
    pub key: ValueKey,
    pub len: usize,
    /// [`Store::fetch`] of this reads and verifies the value.
    pub miss: Miss,
}

/// An xattr value, an omap value or an omap header, wherever it is stored.
#[derive(Clone, Copy)]
enum Value<'a> {
    Inline(&'a [u8]),
    Large { id: ValueId, len: usize },
}

impl<'a> Value<'a> {
    /// `inline` is what the tree holds. An empty one may stand for a large value.
    #[inline]
    fn of(onode: &OnodeRef<'_>, kind: ValueKind, name: &[u8], inline: &'a [u8]) -> Self {
        if !inline.is_empty() {
            return Self::Inline(inline);
        }
        match onode.large_values().get(kind, name) {
            Some(extent) => Self::Large { id: onode.value_id(extent), len: extent.len as usize },
            None => Self::Inline(inline),
        }
    }

    fn len(self) -> usize {
        match self {
            Self::Inline(bytes) => bytes.len(),
            Self::Large { len, .. } => len,
        }
    }
}

fn missing_value(o: &HObject, id: ValueId, len: usize) -> Miss {
    Miss(MissKind::Value(Box::new(MissingValue { object: o.clone(), id, len })))
}

impl Store {
    fn check_not_queued(&self, o: &HObject) -> Result<(), Miss> {
        if self.queue.has_changes_to(o) {
            return Err(Miss(MissKind::Queue));
        }
        Ok(())
    }

    #[inline]
    pub(super) fn onode(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, Miss> {
        self.check_not_queued(o)?;
        self.injected_misses.check(self.core(), o, Access::Onode)?;
        Ok(self.core().meta.onode_ref(o)?)
    }

    /// The object, if it has an omap.
    fn omap_of(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, Miss> {
        self.check_not_queued(o)?;
        Ok(self.core().meta.onode_ref(o)?.filter(|onode| onode.omap_id() != 0))
    }

    pub fn exists(&self, o: &HObject) -> Result<bool, Miss> {
        Ok(self.onode(o)?.is_some())
    }

    pub fn stat(&self, o: &HObject) -> Result<Option<ObjectInfo>, Miss> {
        Ok(self.onode(o)?.map(|onode| onode.info()))
    }

    /// The contents of a value, of which a large one may have to be fetched.
    #[inline]
    fn contents<'a>(&'a self, o: &HObject, value: Value<'a>) -> Result<&'a [u8], Miss> {
        match value {
            Value::Inline(bytes) => Ok(bytes),
            Value::Large { id, len } => {
                self.reads.value(id).ok_or_else(|| missing_value(o, id, len))
            }
        }
    }

    pub fn xattr(&self, o: &HObject, name: &[u8]) -> Result<Option<&[u8]>, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(None) };
        let value =
            onode.xattr(name).map(|inline| Value::of(&onode, ValueKind::Xattr, name, inline));
        value.map(|value| self.contents(o, value)).transpose()
    }

    /// Visits the names and values of the xattrs, in the order of their names. A missing object has none.
    pub fn xattrs(&self, o: &HObject, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Miss> {
        self.visit_xattrs(o, |name, value| self.contents(o, value).map(|value| visit(name, value)))
    }

    /// As [`Store::xattrs`], with the length of each value. This reads no large value.
    pub fn xattr_lengths(
        &self,
        o: &HObject,
        visit: &mut dyn FnMut(&[u8], usize),
    ) -> Result<(), Miss> {
        self.visit_xattrs(o, |name, value| {
            visit(name, value.len());
            Ok(())
        })
    }

    fn visit_xattrs<'a>(
        &'a self,
        o: &HObject,
        mut visit: impl FnMut(&[u8], Value<'a>) -> Result<(), Miss>,
    ) -> Result<(), Miss> {
        self.check_not_queued(o)?;
        let missing = self.injected_misses.check_scan(self.core(), o, Access::Onode);
        let limit = missing.as_ref().map_or(usize::MAX, |(items, _)| *items);
        if let Some(onode) = self.core().meta.onode_ref(o)? {
            for (name, inline) in onode.xattrs().take(limit) {
                visit(name, Value::of(&onode, ValueKind::Xattr, name, inline))?;
            }
        }
        missing.map_or(Ok(()), |(_, miss)| Err(miss))
    }

    /// The values of `o` that are stored as data blocks.
    pub fn large_values(&self, o: &HObject) -> Result<Vec<LargeValue>, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(Vec::new()) };
        let describe = |(kind, name, extent): (_, &[u8], ValueExtent)| LargeValue {
            key: ValueKey { kind, name: Bytes::copy_from_slice(name) },
            len: extent.len as usize,
            miss: missing_value(o, onode.value_id(extent), extent.len as usize),
        };
        Ok(onode.large_values().iter().map(describe).collect())
    }

    /// An xattr value, an omap value or the omap header.
    pub fn value(&self, o: &HObject, key: &ValueKey) -> Result<Option<&[u8]>, Miss> {
        match key.kind {
            ValueKind::Xattr => self.xattr(o, &key.name),
            ValueKind::OmapHeader => self.omap_header(o).map(Some),
            ValueKind::OmapValue => self.omap_get(o, &key.name),
        }
    }

    /// The checksums that the blocks of a large value should have. This reads none of the blocks.
    pub fn value_checksums(&self, o: &HObject, key: &ValueKey) -> Result<Vec<u32>, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(Vec::new()) };
        let blocks = onode.large_values().get(key.kind, &key.name).map_or(0..0, |at| at.blocks());

        let (meta, mut checksums) = (&self.core().meta, Vec::new());
        for run in onode.overlaps(blocks.start, blocks.end) {
            let mut add =
                |block: Option<StoredBlock>| checksums.push(block.map_or(0, |block| block.crc));
            if let Err(error) = meta.blocks(run.laddr, run.blocks.into(), &mut add) {
                return Err(self.widen_miss(error.into(), || meta.use_groups(o, blocks)));
            }
        }
        Ok(checksums)
    }

    /// Whether some block of these contents has a CRC32C as its checksum.
    pub fn has_old_blocks(&self, o: &HObject, contents: &Contents) -> Result<bool, Miss> {
        Ok(!OldBlocks::find(self, o, contents)?.is_empty())
    }

    /// Gives those blocks their hash, as far as there is space for the changed pages. The caller
    /// vouches for the contents. The blocks stay where they are, and shared with whom they are.
    pub fn rehash(&mut self, o: &HObject, contents: &Contents) -> Result<(), Miss> {
        if self.queue.is_within_transaction() {
            return Err(Miss(MissKind::Queue));
        }
        OldBlocks::find(self, o, contents)?.rehash(self.phase.core_mut())
    }

    /// The sum of [`attribute_cost`] over the xattrs and the large omap values of `o`.
    pub fn attribute_cost(&self, o: &HObject) -> Result<usize, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(0) };
        let of_omap = onode.large_values().iter().filter(|(kind, ..)| *kind != ValueKind::Xattr);
        let mut cost =
            of_omap.map(|(_, name, at)| attribute_cost(name.len(), at.len as usize)).sum();
        self.xattr_lengths(o, &mut |name, len| cost += attribute_cost(name.len(), len))?;
        Ok(cost)
    }

    pub fn omap_get(&self, o: &HObject, key: &[u8]) -> Result<Option<&[u8]>, Miss> {
        self.injected_misses.check(self.core(), o, Access::Omap)?;
        let Some(onode) = self.omap_of(o)? else { return Ok(None) };
        let inline = self.core().meta.omap_value(onode.omap_id(), Some(key))?;
        let value = inline.map(|inline| Value::of(&onode, ValueKind::OmapValue, key, inline));
        value.map(|value| self.contents(o, value)).transpose()
    }

    /// The omap header, which is empty if there is none.
    pub fn omap_header(&self, o: &HObject) -> Result<&[u8], Miss> {
        self.injected_misses.check(self.core(), o, Access::Omap)?;
        self.check_not_queued(o)?;
        let Some(onode) = self.core().meta.onode_ref(o)? else { return Ok(&[]) };
        let inline = match onode.omap_header_bytes() {
            0 => &[],
            _ => self.core().meta.omap_value(onode.omap_id(), None)?.unwrap_or(&[]),
        };
        self.contents(o, Value::of(&onode, ValueKind::OmapHeader, &[], inline))
    }

    /// Visits pairs in order of key until `visit` returns `false`: those after `start_after` (all of
    /// them for `None`) whose keys begin with `prefix`. After a miss, start over.
    pub fn omap_scan(
        &self,
        o: &HObject,
        start_after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Miss> {
        let mut result = Ok(());
        let scanned = self.visit_omap(o, start_after, prefix, |key, value| {
            self.contents(o, value)
                .map_err(|miss| result = Err(miss))
                .is_ok_and(|value| visit(key, value))
        });
        result.and(scanned)
    }

    /// As [`Store::omap_scan`], with the length of each value. This reads no large value.
    pub fn omap_scan_lengths(
        &self,
        o: &HObject,
        start_after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], usize) -> bool,
    ) -> Result<(), Miss> {
        self.visit_omap(o, start_after, prefix, |key, value| visit(key, value.len()))
    }

    fn visit_omap(
        &self,
        o: &HObject,
        start_after: Option<&[u8]>,
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], Value<'_>) -> bool,
    ) -> Result<(), Miss> {
        let missing = self.injected_misses.check_scan(self.core(), o, Access::Omap);
        let mut left = missing.as_ref().map_or(usize::MAX, |(items, _)| *items);
        let answer = missing.map_or(Ok(()), |(_, miss)| Err(miss));
        let Some(onode) = self.omap_of(o)? else { return answer };
        let mut ended = false;
        let from = match start_after {
            Some(after) if after >= prefix => after,
            _ => prefix,
        };
        let first = key::omap_key(onode.omap_id(), from);
        let meta = &self.core().meta;
        let scanned = meta.omap.scan(&meta.pager, &first, &mut |stored, value| {
            let Ok((id, Some(key))) = key::split_omap_key(stored) else { return false };
            if id != onode.omap_id() || !key.starts_with(prefix) {
                return false;
            }
            if start_after.is_some_and(|after| key <= after) {
                return true;
            }
            if left == 0 {
                return false;
            }
            left -= 1;
            ended = !visit(key, Value::of(&onode, ValueKind::OmapValue, key, value));
            !ended
        });
        scanned.map_err(|error| {
            let end = key::omap_range(onode.omap_id()).1;
            self.widen_miss(self.scan_miss(meta.omap, &first, &end, error), || {
                _ = meta.onode_ref(o)
            })
        })?;
        if ended { Ok(()) } else { answer }
    }

    /// The number of keys with `first <= key < last`. It takes a constant time for each page.
    pub fn omap_range_count(&self, o: &HObject, first: &[u8], last: &[u8]) -> Result<u64, Miss> {
        let Some(onode) = self.omap_of(o)? else { return Ok(0) };
        let [first, last] = [first, last].map(|key| key::omap_key(onode.omap_id(), key));
        let meta = &self.core().meta;
        let measured = meta.omap.measure_range(&meta.pager, &first, &last, usize::MAX);
        let (size, _) =
            measured.map_err(|error| self.scan_miss(meta.omap, &first, &last, error))?;
        Ok(size.items as u64)
    }

    /// Objects with `start <= name < end` in order, at most `max`. A PG's meta object (empty name)
    /// is listed like any other.
    pub fn list(
        &self,
        start: &HObject,
        end: &HObject,
        max: usize,
    ) -> Result<Vec<ObjectName>, Miss> {
        self.injected_misses.check(self.core(), start, Access::List)?;
        let mut found: Vec<ObjectName> = Vec::new();
        if max == 0 {
            return Ok(found);
        }
        let (first, last) = (key::encode_name(start), key::encode_name(end));
        let meta = &self.core().meta;
        let scanned = meta.onodes.scan(&meta.pager, &first, &mut |name, _| {
            if name >= &last[..] {
                return false;
            }
            if let Ok(o) = key::decode_name(name) {
                found.push(o.into());
            }
            found.len() < max
        });
        scanned.map_err(|error| self.scan_miss(meta.onodes, &first, &last, error))?;
        // A busy queue is never empty, so only the transactions that may alter the result are waited for.
        let limit = found.last().filter(|_| found.len() == max);
        let is_covered =
            |o: &ObjectName| *start <= **o && limit.map_or(**o < *end, |last| o <= last);
        let is_listed = |o: &ObjectName| found.binary_search(o).is_ok_and(|at| found[at] == *o);
        let alters = |op: &TxnOp| {
            let removes = matches!(op, TxnOp::Remove { .. });
            op.objects().any(|o| is_covered(o) && (removes || !is_listed(o)))
        };
        if self.queue.ops().any(alters) {
            return Err(Miss(MissKind::Queue));
        }
        Ok(found)
    }

    /// The registered PGs in order, each with the number of hash bits that it fixes.
    pub fn collections(&self) -> impl Iterator<Item = (PgId, u8)> + '_ {
        self.core().meta.collections.iter().map(|(pg, bits)| (*pg, *bits))
    }

    /// Bytes of the data blocks that `o` has in a range; holes do not count. A block that is shared
    /// with a clone counts for both objects.
    pub fn allocated_bytes(&self, o: &HObject, offset: u64, len: u64) -> Result<u64, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(0) };
        let end = offset.saturating_add(len).min(onode.size());
        if offset >= end {
            return Ok(0);
        }
        let mut blocks = 0;
        let (meta, range) =
            (&self.core().meta, (offset / BLOCK) as u32..end.div_ceil(BLOCK) as u32);
        for run in onode.overlaps(range.start, range.end) {
            let mut count = |block: Option<_>| blocks += block.is_some() as u64;
            if let Err(error) = meta.blocks(run.laddr, run.blocks as u64, &mut count) {
                return Err(self.widen_miss(error.into(), || meta.use_groups(o, range)));
            }
        }
        Ok(blocks * BLOCK)
    }

    /// Bytes of the keys, the values and the header of the omap of `o`. This scans the whole omap.
    pub fn omap_bytes(&self, o: &HObject) -> Result<u64, Miss> {
        let mut bytes = self.onode(o)?.map_or(0, |onode| onode.info().omap_header_bytes as u64);
        self.omap_scan_lengths(o, None, b"", &mut |key, len| {
            bytes += (key.len() + len) as u64;
            true
        })?;
        Ok(bytes)
    }

    /// Visits what has to be changed in a clone of `other` to make it `o`, in order, up to the size of `o`. Without
    /// `other` that is all that `o` has.
    pub fn apart(
        &self,
        o: &HObject,
        other: Option<&HObject>,
        visit: &mut dyn FnMut(Apart),
    ) -> Result<(), Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(()) };
        let other = other.map(|other| self.onode(other)).transpose()?.flatten();
        let end = onode.size().div_ceil(BLOCK) as u32;
        let mut at = 0;
        while at < end {
            let (laddr, blocks) = onode.map().piece_at(at);
            let (others, others_blocks) = other.map_or((None, u32::MAX), |o| o.map().piece_at(at));
            let blocks = blocks.min(others_blocks).min(end - at);
            if laddr != others {
                let (offset, len) = (at as u64 * BLOCK, blocks as u64 * BLOCK);
                visit(Apart { offset, len, is_hole: laddr.is_none() });
            }
            at += blocks;
        }
        Ok(())
    }
}
