//! What callers look at: objects, their attributes and omaps, in the state that all transactions before
//! have made.

use super::{Miss, MissKind, Store};
use crate::event::ObjectInfo;
use crate::meta::key;
use crate::meta::onode::OnodeRef;
use crate::misses::Access;
use crate::txn::ObjectName;
use types::{HObject, PgId};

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
        let Some(onode) = self.onode(o)? else { return Ok(None) };
        Ok(Some(ObjectInfo {
            size: onode.size(),
            xattr_count: onode.xattr_count() as usize,
            omap_count: onode.omap_count() as usize,
            omap_header_bytes: onode.omap_header_bytes() as usize,
        }))
    }

    pub fn xattr(&self, o: &HObject, name: &[u8]) -> Result<Option<&[u8]>, Miss> {
        Ok(self.onode(o)?.and_then(|onode| onode.xattr(name)))
    }

    /// Visits names and values in order of name; none of a missing object.
    pub fn xattrs(&self, o: &HObject, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), Miss> {
        self.settled(o)?;
        let missing = self.need_after(o, Access::Onode);
        let limit = missing.as_ref().map_or(usize::MAX, |(items, _)| *items);
        if let Some(onode) = self.meta.onode_ref(o)? {
            onode.xattrs().take(limit).for_each(|(name, value)| visit(name, value));
        }
        missing.map_or(Ok(()), |(_, miss)| Err(miss))
    }

    pub fn omap_get(&self, o: &HObject, key: &[u8]) -> Result<Option<&[u8]>, Miss> {
        self.need(o, Access::Omap)?;
        match self.omap_of(o)? {
            Some(onode) => Ok(self.meta.omap_value(onode.omap_id(), Some(key))?),
            None => Ok(None),
        }
    }

    /// Empty if there is none.
    pub fn omap_header(&self, o: &HObject) -> Result<&[u8], Miss> {
        self.need(o, Access::Omap)?;
        match self.omap_of(o)?.filter(|onode| onode.omap_header_bytes() > 0) {
            Some(onode) => Ok(self.meta.omap_value(onode.omap_id(), None)?.unwrap_or(&[])),
            None => Ok(&[]),
        }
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
            ended = !visit(key, value);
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
