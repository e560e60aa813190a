//! Large values: xattrs, omap values and omap headers that are stored as data blocks.
//!
//! A page must fit in a segment, and is copied whole when it changes. A large value is therefore written to blocks of
//! its object that lie beyond the largest object size, where the cleaner, clones and the space accounting treat it as
//! any other data. An empty value takes its place in the tree, and a table in the onode says where its blocks are.
//! docs/formats.md#onode

use crate::blob::{blob_bytes, get_blob, put_blob};
use crate::format::{BLOCK, LARGE_VALUE_BYTES_MAX, OBJECT_SIZE_MAX};
pub(crate) use crate::txn::{ValueKey, ValueKind};
use bytes::Bytes;
use std::ops::Range;
use types::enc::{DecodeError, Reader, Result};

/// The first block of an object that may hold a large value.
pub(crate) const FIRST_BLOCK: u32 = (OBJECT_SIZE_MAX / BLOCK) as u32;
/// Large values end at or before this block.
pub(crate) const END_BLOCK: u32 = 1 << 31;
/// A large value begins at a multiple of this many blocks, so that two never share a range of logical addresses.
pub(crate) const ALIGNMENT: u32 = 1024;

/// Where a large value lies among the blocks of its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ValueExtent {
    pub block: u32,
    /// In bytes, not 0.
    pub len: u32,
}

impl ValueExtent {
    /// The blocks that hold the value. The last one is padded with zeros.
    pub fn blocks(&self) -> Range<u32> {
        self.block..self.block + self.len.div_ceil(BLOCK as u32)
    }

    /// The first block at which another value may begin.
    pub fn aligned_end(&self) -> u32 {
        self.blocks().end.next_multiple_of(ALIGNMENT)
    }

    fn is_valid(&self) -> bool {
        (FIRST_BLOCK..END_BLOCK).contains(&self.block)
            && self.block.is_multiple_of(ALIGNMENT)
            && (1..=LARGE_VALUE_BYTES_MAX).contains(&(self.len as usize))
            && self.blocks().end <= END_BLOCK
    }
}

/// An entry of the table as it is stored. The journal uses the same form, and a missing extent there removes the entry.
pub(crate) type Entry<'a> = (ValueKind, &'a [u8], Option<ValueExtent>);

/// The stored size of an entry whose name has `name_len` bytes.
pub(crate) fn entry_bytes(name_len: usize) -> usize {
    1 + blob_bytes(name_len) + 8
}

pub(crate) fn put_entry(out: &mut Vec<u8>, key: &ValueKey, extent: Option<ValueExtent>) {
    let (block, len) = extent.map_or((0, 0), |extent| (extent.block, extent.len));
    out.push(key.kind as u8);
    put_blob(out, &key.name);
    out.extend_from_slice(&block.to_le_bytes());
    out.extend_from_slice(&len.to_le_bytes());
}

pub(crate) fn get_entry<'a>(r: &mut Reader<'a>) -> Result<Entry<'a>> {
    let (kind, name) = match (r.u8()?, get_blob(r)?) {
        (1, name) => (ValueKind::Xattr, name),
        (2, name @ []) => (ValueKind::OmapHeader, name),
        (3, name) => (ValueKind::OmapValue, name),
        (kind, _) => {
            return Err(DecodeError::Invalid { what: "kind of a large value", value: kind.into() });
        }
    };
    match (ValueExtent { block: r.u32()?, len: r.u32()? }) {
        ValueExtent { block: 0, len: 0 } => Ok((kind, name, None)),
        extent if extent.is_valid() => Ok((kind, name, Some(extent))),
        ValueExtent { block, .. } => {
            Err(DecodeError::Invalid { what: "large value at block", value: block.into() })
        }
    }
}

/// The table of an onode in its stored form.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TableRef<'a>(pub(super) &'a [u8]);

impl<'a> TableRef<'a> {
    /// Checks that there are entries, that they ascend, and that each has an extent.
    pub(super) fn check(self) -> Result<()> {
        let (mut r, mut last) = (Reader::new(self.0), None);
        loop {
            let (kind, name, extent) = get_entry(&mut r)?;
            if extent.is_none() || last.replace((kind, name)) >= Some((kind, name)) {
                let value = r.pos() as u64;
                return Err(DecodeError::Invalid { what: "large value before byte", value });
            }
            if r.is_empty() {
                return Ok(());
            }
        }
    }

    pub fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// The entries, ascending by kind and name.
    pub fn iter(self) -> impl Iterator<Item = (ValueKind, &'a [u8], ValueExtent)> {
        let mut r = Reader::new(self.0);
        std::iter::from_fn(move || {
            let (kind, name, extent) = (!r.is_empty()).then(|| get_entry(&mut r))?.ok()?;
            Some((kind, name, extent?))
        })
    }

    #[inline]
    pub fn get(self, kind: ValueKind, name: &[u8]) -> Option<ValueExtent> {
        if self.is_empty() {
            return None;
        }
        self.iter().find(|entry| (entry.0, entry.1) == (kind, name)).map(|entry| entry.2)
    }
}

/// The table of an onode that is being changed, ascending by key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Table(Vec<(ValueKey, ValueExtent)>);

impl Table {
    pub(super) fn load(&mut self, stored: TableRef<'_>) {
        if !(self.is_empty() && stored.is_empty()) {
            let owned = |(kind, name, extent)| {
                (ValueKey { kind, name: Bytes::copy_from_slice(name) }, extent)
            };
            self.0 = stored.iter().map(owned).collect();
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn keys(&self) -> impl Iterator<Item = &ValueKey> {
        self.0.iter().map(|(key, _)| key)
    }

    pub fn contains(&self, key: &ValueKey) -> bool {
        self.0.binary_search_by(|(other, _)| other.cmp(key)).is_ok()
    }

    /// Sets or removes an entry, and returns the extent that it had.
    pub(super) fn set(&mut self, key: &ValueKey, new: Option<ValueExtent>) -> Option<ValueExtent> {
        let (at, old) = match self.0.binary_search_by(|(other, _)| other.cmp(key)) {
            Ok(at) => (at, Some(self.0.remove(at).1)),
            Err(at) => (at, None),
        };
        if let Some(new) = new {
            self.0.insert(at, (key.clone(), new));
        }
        old
    }

    /// Finds the first gap between the values that takes `len` bytes.
    pub fn find_space(&self, len: usize) -> ValueExtent {
        let mut used: Vec<ValueExtent> = self.0.iter().map(|(_, extent)| *extent).collect();
        used.sort_unstable_by_key(|extent| extent.block);
        let mut new = ValueExtent { block: FIRST_BLOCK, len: len as u32 };
        for extent in used {
            if new.blocks().end <= extent.block {
                break;
            }
            new.block = extent.aligned_end();
        }
        assert!(new.is_valid(), "admission limits the large values of an object: {new:?}");
        new
    }

    pub(super) fn encoded_bytes(&self) -> usize {
        self.keys().map(|key| entry_bytes(key.name.len())).sum()
    }

    pub(super) fn encode_into(&self, out: &mut Vec<u8>) {
        self.0.iter().for_each(|(key, extent)| put_entry(out, key, Some(*extent)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &'static str) -> ValueKey {
        ValueKey { kind: ValueKind::OmapValue, name: name.into() }
    }

    #[test]
    fn a_value_takes_the_first_gap_that_fits() {
        let mut table = Table::default();
        for (name, len) in [("a", 1), ("b", (4 << 20) + 1), ("c", 1)] {
            table.set(&key(name), Some(table.find_space(len)));
        }
        table.set(&key("b"), None);
        assert_eq!(table.find_space(8 << 20).block, FIRST_BLOCK + ALIGNMENT);
        assert_eq!(table.find_space((8 << 20) + 1).block, FIRST_BLOCK + 4 * ALIGNMENT);
    }

    #[test]
    fn only_the_canonical_table_is_accepted() {
        let extent = ValueExtent { block: FIRST_BLOCK, len: 1 };
        let is_valid = |entries: &[(&'static str, Option<ValueExtent>)]| {
            let mut out = Vec::new();
            entries.iter().for_each(|(name, extent)| put_entry(&mut out, &key(name), *extent));
            TableRef(&out).check().is_ok()
        };
        assert!(is_valid(&[("a", Some(extent)), ("b", Some(extent))]));
        assert!(!is_valid(&[("a", Some(extent)), ("a", Some(extent))]));
        assert!(!is_valid(&[("a", None)]) && !is_valid(&[]));
        for block in [0, FIRST_BLOCK + 1, END_BLOCK, u32::MAX] {
            assert!(!is_valid(&[("a", Some(ValueExtent { block, ..extent }))]), "{block}");
        }
        assert!(!is_valid(&[("a", Some(ValueExtent { len: u32::MAX, ..extent }))]));
    }
}
