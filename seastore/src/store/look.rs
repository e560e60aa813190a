//! What callers look at: objects, their attributes and omaps, in the state that all transactions before
//! have made.

use super::{Miss, MissKind, MissingValue, Store};
use crate::event::ObjectInfo;
use crate::meta::key;
use crate::meta::large::{ValueExtent, ValueKey, ValueKind};
use crate::meta::onode::OnodeRef;
use crate::misses::Access;
use crate::spill::attribute_cost;
use crate::txn::ObjectName;
use crate::value_cache::ValueId;
use bytes::Bytes;
use types::{HObject, PgId};

/// An xattr value, an omap value or an omap header that is stored as data blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LargeValue {
    /// For people, such as `xattr manifest`.
    pub name: String,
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
    fn of(onode: &OnodeRef<'_>, kind: ValueKind, name: &[u8], inline: &'a [u8]) -> Self {
        match inline.is_empty().then(|| onode.large_values().get(kind, name)).flatten() {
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
    pub(crate) fn settled(&self, o: &HObject) -> Result<(), Miss> {
        if !self.queue.is_empty() && self.is_queued(o) {
            return Err(Miss(MissKind::Queue));
        }
        Ok(())
    }

    pub(crate) fn onode(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, Miss> {
        self.settled(o)?;
        self.need(o, Access::Onode)?;
        Ok(self.meta.onode_ref(o)?)
    }

    /// The object, if it has an omap.
    fn omap_of(&self, o: &HObject) -> Result<Option<OnodeRef<'_>>, Miss> {
        self.settled(o)?;
        Ok(self.meta.onode_ref(o)?.filter(|onode| onode.omap_id() != 0))
    }

    pub fn exists(&self, o: &HObject) -> Result<bool, Miss> {
        Ok(self.onode(o)?.is_some())
    }

    pub fn stat(&self, o: &HObject) -> Result<Option<ObjectInfo>, Miss> {
        Ok(self.onode(o)?.map(|onode| onode.info()))
    }

    /// The contents of a value, of which a large one may have to be fetched.
    fn contents<'a>(&'a self, o: &HObject, value: Value<'a>) -> Result<&'a [u8], Miss> {
        match value {
            Value::Inline(bytes) => Ok(bytes),
            Value::Large { id, len } => {
                self.values.get(id).ok_or_else(|| missing_value(o, id, len))
            }
        }
    }

    pub fn xattr(&self, o: &HObject, name: &[u8]) -> Result<Option<&[u8]>, Miss> {
        let Some(onode) = self.onode(o)? else { return Ok(None) };
        let value =
            onode.xattr(name).map(|inline| Value::of(&onode, ValueKind::Xattr, name, inline));
        value.map(|value| self.contents(o, value)).transpose()
    }

    /// Visits names and values in order of name; none of a missing object.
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
        self.settled(o)?;
        let missing = self.need_after(o, Access::Onode);
        let limit = missing.as_ref().map_or(usize::MAX, |(items, _)| *items);
        if let Some(onode) = self.meta.onode_ref(o)? {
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
            name: ValueKey { kind, name: Bytes::copy_from_slice(name) }.to_string(),
            len: extent.len as usize,
            miss: missing_value(o, onode.value_id(extent), extent.len as usize),
        };
        Ok(onode.large_values().iter().map(describe).collect())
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
        self.need(o, Access::Omap)?;
        let Some(onode) = self.omap_of(o)? else { return Ok(None) };
        let inline = self.meta.omap_value(onode.omap_id(), Some(key))?;
        let value = inline.map(|inline| Value::of(&onode, ValueKind::OmapValue, key, inline));
        value.map(|value| self.contents(o, value)).transpose()
    }

    /// Empty if there is none.
    pub fn omap_header(&self, o: &HObject) -> Result<&[u8], Miss> {
        self.need(o, Access::Omap)?;
        self.settled(o)?;
        let Some(onode) = self.meta.onode_ref(o)? else { return Ok(&[]) };
        let inline = match onode.omap_header_bytes() {
            0 => &[],
            _ => self.meta.omap_value(onode.omap_id(), None)?.unwrap_or(&[]),
        };
        self.contents(o, Value::of(&onode, ValueKind::OmapHeader, &[], inline))
    }

    /// Visits pairs in order of key until `visit` answers `false`: those after `start_after` (all of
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
        let missing = self.need_after(o, Access::Omap);
        let mut left = missing.as_ref().map_or(usize::MAX, |(items, _)| *items);
        let answer = missing.map_or(Ok(()), |(_, miss)| Err(miss));
        let Some(onode) = self.omap_of(o)? else { return answer };
        let mut ended = false;
        let from = match start_after {
            Some(after) if after >= prefix => after,
            _ => prefix,
        };
        let first = key::omap_key(onode.omap_id(), from);
        self.meta.omap.scan(&self.meta.pager, &first, &mut |stored, value| {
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
        })?;
        if ended { Ok(()) } else { answer }
    }

    /// Objects with `start <= name < end` in order, at most `max`. A PG's meta object (empty name)
    /// is listed like any other.
    pub fn list(
        &self,
        start: &HObject,
        end: &HObject,
        max: usize,
    ) -> Result<Vec<ObjectName>, Miss> {
        if !self.queue.is_empty() {
            return Err(Miss(MissKind::Queue));
        }
        self.need(start, Access::List)?;
        let mut found = Vec::new();
        if max == 0 {
            return Ok(found);
        }
        let (start, end) = (key::encode_name(start), key::encode_name(end));
        self.meta.onodes.scan(&self.meta.pager, &start, &mut |name, _| {
            if name >= &end[..] {
                return false;
            }
            if let Ok(o) = key::decode_name(name) {
                found.push(o.into());
            }
            found.len() < max
        })?;
        Ok(found)
    }

    /// PGs and their bits, in order.
    pub fn collections(&self) -> impl Iterator<Item = (PgId, u8)> + '_ {
        self.meta.collections.iter().map(|(pg, bits)| (*pg, *bits))
    }
}
