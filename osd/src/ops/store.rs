//! [`ObjectReader`] over the store of this core.

use super::clones::StoredOverlap;
use super::copy::Copied;
use super::layout::Layout;
use super::{DataRange, NeedData, ObjectInfo, ObjectReader, ObjectState, own_xattrs, usage};
use bytes::{Bytes, BytesMut};
use seastore::{Miss, Store};
use std::collections::BTreeMap;
use types::{HObject, SnapId};

/// One object of `store`, with what was fetched for the message since its first attempt.
pub struct StoreReader<'a> {
    pub store: &'a Store,
    pub object: &'a HObject,
    /// Answers to [`super::Need::Data`].
    pub data: &'a BTreeMap<DataRange, Bytes>,
    /// Answers to [`super::Need::Copy`], by index of the op.
    pub copied: &'a BTreeMap<usize, Copied>,
    /// The object's, if its pool is erasure-coded.
    pub layout: Option<&'a Layout>,
    /// See [`ObjectReader::pg_version`].
    pub pg_version: u64,
    /// See [`ObjectReader::is_removed`].
    pub is_removed: &'a dyn Fn(u64) -> bool,
}

impl ObjectReader for StoreReader<'_> {
    fn name(&self) -> &HObject {
        self.object
    }
    fn state(&self) -> Result<Option<ObjectState>, Miss> {
        if let Some(info) = own_xattrs::read(self.store, self.object)? {
            return Ok(Some(ObjectState { info }));
        }
        let Some(stored) = self.store.stat(self.object)? else { return Ok(None) };
        let info = ObjectInfo {
            size: stored.size,
            has_omap: stored.omap_count > 0 || stored.omap_header_bytes > 0,
            ..ObjectInfo::default()
        };
        Ok(Some(ObjectState { info }))
    }
    fn xattr(&self, stored_name: &[u8]) -> Result<Option<Bytes>, Miss> {
        Ok(self.store.xattr(self.object, stored_name)?.map(Bytes::copy_from_slice))
    }
    fn xattrs(&self) -> Result<Vec<(Bytes, Bytes)>, Miss> {
        let mut all = Vec::new();
        self.store.xattrs(self.object, &mut |name, value| {
            all.push((Bytes::copy_from_slice(name), Bytes::copy_from_slice(value)));
        })?;
        Ok(all)
    }
    fn omap_header(&self) -> Result<Bytes, Miss> {
        Ok(Bytes::copy_from_slice(self.store.omap_header(self.object)?))
    }
    fn omap_get(&self, key: &[u8]) -> Result<Option<Bytes>, Miss> {
        Ok(self.store.omap_get(self.object, key)?.map(Bytes::copy_from_slice))
    }
    fn omap_scan(
        &self,
        after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Miss> {
        self.store.omap_scan(self.object, after, prefix, visit)
    }
    fn omap_scan_lengths(
        &self,
        after: Option<&[u8]>,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], usize) -> bool,
    ) -> Result<(), Miss> {
        self.store.omap_scan_lengths(self.object, after, prefix, visit)
    }
    fn load_omap_keys(&self, keys: &[Bytes]) -> Result<(), Miss> {
        self.store.load_omap(self.object, keys.iter().map(|key| seastore::OmapPart::Key(key)))
    }
    fn omap_range_count(&self, first: &[u8], last: &[u8]) -> Option<u64> {
        self.store.omap_range_count(self.object, first, last).ok()
    }
    fn omap_value_len(&self, key: &[u8]) -> Result<Option<usize>, Miss> {
        if let Ok(value) = self.store.omap_get(self.object, key) {
            return Ok(value.map(<[u8]>::len));
        }
        // The miss may be of a large value. A key is the first of those that begin with it.
        let mut found = None;
        self.omap_scan_lengths(None, key, &mut |first, len| {
            found = (first == key).then_some(len);
            false
        })?;
        Ok(found)
    }
    fn data(&self, range: DataRange) -> Result<Bytes, NeedData> {
        bytes_of(self.data, range).ok_or_else(|| NeedData { ranges: vec![range] })
    }
    fn clone_info(&self, snap: SnapId) -> Result<Option<ObjectInfo>, Miss> {
        let clone = HObject { snap, ..self.object.clone() };
        own_xattrs::read(self.store, &clone)
    }
    fn clone_overlap(&self, snap: SnapId) -> Result<Option<StoredOverlap>, Miss> {
        let clone = HObject { snap, ..self.object.clone() };
        own_xattrs::read(self.store, &clone)
    }
    fn usage(&self, snap: SnapId, info: &ObjectInfo) -> Result<usage::Record, Miss> {
        match snap == self.object.snap {
            true => usage::Record::read(self.store, self.object, info),
            false => {
                usage::Record::read(self.store, &HObject { snap, ..self.object.clone() }, info)
            }
        }
    }
    fn allocated_bytes(&self, range: DataRange) -> Result<u64, Miss> {
        let DataRange { offset, len } = range;
        match self.layout {
            Some(layout) => layout.allocated_bytes(self.store, self.object, offset..offset + len),
            None => self.store.allocated_bytes(self.object, offset, len),
        }
    }
    fn omap_count(&self) -> Result<u64, Miss> {
        Ok(self.store.stat(self.object)?.map_or(0, |stat| stat.omap_count as u64))
    }
    fn pg_version(&self) -> u64 {
        self.pg_version
    }
    fn is_removed(&self, snap: u64) -> bool {
        (self.is_removed)(snap)
    }
    fn copied(&self, op_index: usize) -> Option<&Copied> {
        self.copied.get(&op_index)
    }
}

/// The bytes of `range` if one of the pieces at hand holds all of it.
fn bytes_of(pieces: &BTreeMap<DataRange, Bytes>, range: DataRange) -> Option<Bytes> {
    let end = range.offset + range.len;
    let mut before = pieces.range(..=DataRange { offset: range.offset, len: u64::MAX });
    let (piece, bytes) = before.rfind(|(piece, _)| piece.offset + piece.len >= end)?;
    // The store may answer less than was asked for; what is missing reads as zeros.
    let at = |offset: u64| ((offset - piece.offset) as usize).min(bytes.len());
    let found = bytes.slice(at(range.offset)..at(end));
    if found.len() as u64 == range.len {
        return Some(found);
    }
    let mut padded = BytesMut::from(&found[..]);
    padded.resize(range.len as usize, 0);
    Some(padded.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_cut_from_the_piece_that_holds_it() {
        let range = |offset, len| DataRange { offset, len };
        let pieces =
            [(range(10, 4), Bytes::from_static(b"abc")), (range(20, 2), "xy".into())].into();
        assert_eq!(bytes_of(&pieces, range(11, 2)).as_deref(), Some(&b"bc"[..]));
        assert_eq!(bytes_of(&pieces, range(12, 2)).as_deref(), Some(&b"c\0"[..]));
        assert_eq!(bytes_of(&pieces, range(20, 2)).as_deref(), Some(&b"xy"[..]));
        assert_eq!(bytes_of(&pieces, range(19, 2)), None);
        assert_eq!(bytes_of(&pieces, range(20, 3)), None);
    }
}
