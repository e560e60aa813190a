//! Onode: size, block map, xattrs and omap of one object, the value of the onode tree.
//! docs/formats.md#onode
//!
//! [`OnodeRef`] reads the stored bytes where they are; [`Onode`] is for changes that move parts.

use crate::blob::BLOB_BYTES_MIN;
use crate::event::ObjectInfo;
use crate::format::BLOCK;
use crate::meta::address::LADDR_END;
use crate::meta::block_map::{BlockMap, BlockMapRef, PATCH_BYTES, RUN_BYTES, Run};
use crate::meta::large::{Table, TableRef, ValueExtent, ValueKind};
use crate::meta::xattrs::{Xattrs, check_xattrs, iter_xattrs};
use crate::txn::OBJECT_SIZE_MAX;
use types::enc::{DecodeError, Reader, Result};

const VERSION: u8 = 1;
const SHARED: u8 = 1;
const OMAP: u8 = 2;
const LARGE_VALUES: u8 = 4;
const PATCHES: u8 = 8;
const HEAD_BYTES: usize = 18;
const OMAP_BYTES: usize = 20;

/// An object's data ends before this block. Its large values lie from here on.
pub(crate) const BLOCKS_MAX: u32 = (OBJECT_SIZE_MAX / BLOCK) as u32;

/// An onode as it is stored, checked to the last byte.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OnodeRef<'a> {
    flags: u8,
    size: u64,
    omap_id: u64,
    omap_count: u64,
    omap_header_bytes: u32,
    map: BlockMapRef<'a>,
    large_values: TableRef<'a>,
    xattr_count: u32,
    xattrs: &'a [u8],
}

impl<'a> OnodeRef<'a> {
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        let mut r = Reader::new(bytes);
        let version = r.u8()?;
        if version != VERSION {
            let what = "onode";
            return Err(DecodeError::TooNew { what, compat: version, known: VERSION });
        }
        let flags = r.u8()?;
        if flags & !(SHARED | OMAP | LARGE_VALUES | PATCHES) != 0 {
            return Err(DecodeError::Invalid { what: "onode flags", value: flags as u64 });
        }
        let size = r.u64()?;
        if size > OBJECT_SIZE_MAX {
            return Err(DecodeError::Invalid { what: "object size", value: size });
        }
        let (run_count, xattr_count) = (r.u32()?, r.u32()?);
        if flags & OMAP != 0 && u64_at(r.take("omap", OMAP_BYTES)?, 0) == 0 {
            return Err(DecodeError::Invalid { what: "omap id", value: 0 });
        }
        if run_count as usize > r.remaining() / RUN_BYTES {
            return Err(DecodeError::Invalid { what: "run count", value: run_count as u64 });
        }
        let runs = r.take("runs", run_count as usize * RUN_BYTES)?;
        let patch_count = if flags & PATCHES == 0 { 0 } else { r.u32()? };
        if flags & PATCHES != 0 && (patch_count == 0 || flags & SHARED == 0) {
            return Err(DecodeError::Invalid { what: "patch count", value: patch_count.into() });
        }
        let patches = r.take("patches", patch_count as usize * PATCH_BYTES)?;
        BlockMapRef { runs: runs.as_chunks().0, patches: patches.as_chunks().0 }.check()?;
        if flags & LARGE_VALUES != 0 {
            let len = r.u32()? as usize;
            TableRef(r.take("large values", len)?).check()?;
        }
        if xattr_count as usize > r.remaining() / (2 * BLOB_BYTES_MIN) {
            return Err(DecodeError::Invalid { what: "xattr count", value: xattr_count as u64 });
        }
        check_xattrs(r.rest(), xattr_count)?;
        Ok(Self::stored(bytes))
    }

    /// A value of a page that is in memory: it passed [`OnodeRef::new`] when the page was read, or
    /// was encoded here.
    ///
    /// # Panics
    /// If the bytes end before what the counts say.
    #[inline(always)]
    pub fn stored(bytes: &'a [u8]) -> Self {
        let (head, rest) = bytes.split_at(HEAD_BYTES);
        let flags = head[1];
        let (run_count, xattr_count) = (u32_at(head, 10), u32_at(head, 14));
        let (omap, rest) = rest.split_at(if flags & OMAP == 0 { 0 } else { OMAP_BYTES });
        let (omap_id, omap_count, omap_header_bytes) = match omap.is_empty() {
            true => (0, 0, 0),
            false => (u64_at(omap, 0), u64_at(omap, 8), u32_at(omap, 16)),
        };
        let (runs, rest) = rest.split_at(run_count as usize * RUN_BYTES);
        let (patches, rest) = match flags & PATCHES {
            0 => (&[][..], rest),
            _ => rest[4..].split_at(u32_at(rest, 0) as usize * PATCH_BYTES),
        };
        let map = BlockMapRef { runs: runs.as_chunks().0, patches: patches.as_chunks().0 };
        let (table, xattrs) = match flags & LARGE_VALUES {
            0 => (&[][..], rest),
            _ => rest[4..].split_at(u32_at(rest, 0) as usize),
        };
        let (size, large_values) = (u64_at(head, 2), TableRef(table));
        Self {
            flags,
            size,
            omap_id,
            omap_count,
            omap_header_bytes,
            map,
            large_values,
            xattr_count,
            xattrs,
        }
    }

    /// No less than its stored size, and at most a few bytes more.
    pub fn encoded_bytes(&self) -> usize {
        HEAD_BYTES
            + OMAP_BYTES
            + self.map.encoded_bytes()
            + 8
            + self.large_values.0.len()
            + self.xattrs.len()
    }

    pub fn large_values(&self) -> TableRef<'a> {
        self.large_values
    }

    /// The logical address of a large value's first block, which identifies the value.
    pub fn value_id(&self, extent: ValueExtent) -> u64 {
        self.laddr_of(extent.block).unwrap_or(LADDR_END)
    }

    /// What callers are told about the object.
    #[inline]
    pub fn info(&self) -> ObjectInfo {
        let large_header = self.large_values.get(ValueKind::OmapHeader, &[]);
        ObjectInfo {
            size: self.size,
            xattr_count: self.xattr_count as usize,
            omap_count: self.omap_count as usize,
            omap_header_bytes: large_header.map_or(self.omap_header_bytes, |h| h.len) as usize,
            large_value_bytes: self.large_values.iter().map(|(.., at)| u64::from(at.len)).sum(),
        }
    }

    /// Bytes.
    pub fn size(&self) -> u64 {
        self.size
    }
    /// 0 is none.
    pub fn omap_id(&self) -> u64 {
        self.omap_id
    }
    pub fn omap_count(&self) -> u64 {
        self.omap_count
    }
    pub fn omap_header_bytes(&self) -> u32 {
        self.omap_header_bytes
    }
    /// See [`Onode::shared`].
    pub fn shared(&self) -> bool {
        self.flags & SHARED != 0
    }

    pub fn map(&self) -> BlockMapRef<'a> {
        self.map
    }
    /// The addresses of all its blocks, ascending.
    pub fn runs(&self) -> impl Iterator<Item = Run> + use<'a> {
        self.overlaps(0, u32::MAX)
    }
    /// Laddr of `block`; `None` in a hole.
    pub fn laddr_of(&self, block: u32) -> Option<u64> {
        self.map.piece_at(block).0
    }
    /// The addresses of the blocks `first..last`, ascending.
    pub fn overlaps(&self, first: u32, last: u32) -> impl Iterator<Item = Run> + use<'a> {
        self.map.overlaps(first, last)
    }

    pub fn xattr(&self, name: &[u8]) -> Option<&'a [u8]> {
        self.xattrs().find(|(n, _)| *n == name).map(|(_, value)| value)
    }
    /// Names and values, ascending by name.
    pub fn xattrs(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + use<'a> {
        iter_xattrs(self.xattrs)
    }
}

/// Raises the count of keys in the stored bytes of an onode that has an omap.
pub(super) fn add_omap_keys(stored: &mut [u8], added: u64) {
    assert!(stored[1] & OMAP != 0, "keys of an omap without id");
    let at = HEAD_BYTES + 8;
    let count = u64_at(stored, at).saturating_add(added);
    stored[at..at + 8].copy_from_slice(&count.to_le_bytes());
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}
fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
}

/// An onode being changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Onode {
    /// Bytes, up to [`OBJECT_SIZE_MAX`].
    pub size: u64,
    /// Its omap's id in the omap tree; 0 is none, and then the next two are 0.
    pub omap_id: u64,
    /// Keys, without the header.
    pub omap_count: u64,
    pub omap_header_bytes: u32,
    /// Whether some of its blocks may have other owners, too. Never false when one has.
    pub shared: bool,
    pub map: BlockMap,
    pub large_values: Table,
    pub xattrs: Xattrs,
}

#[cfg(test)]
impl From<OnodeRef<'_>> for Onode {
    fn from(stored: OnodeRef<'_>) -> Self {
        let mut onode = Self::default();
        onode.load(stored);
        onode
    }
}

impl Onode {
    #[cfg(test)]
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        Ok(OnodeRef::new(bytes)?.into())
    }

    /// Becomes what is stored, in the memory that it has.
    pub fn load(&mut self, stored: OnodeRef<'_>) {
        let Self {
            size,
            omap_id,
            omap_count,
            omap_header_bytes,
            shared,
            map,
            large_values,
            xattrs,
        } = self;
        (*size, *shared) = (stored.size, stored.shared());
        (*omap_id, *omap_count) = (stored.omap_id, stored.omap_count);
        *omap_header_bytes = stored.omap_header_bytes;
        map.load(stored.map);
        large_values.load(stored.large_values);
        xattrs.load_checked(stored.xattrs, stored.xattr_count);
    }

    /// What [`Onode::encode_into`] appends.
    pub fn encoded_bytes(&self) -> usize {
        let omap = if self.omap_id == 0 { 0 } else { OMAP_BYTES };
        let table =
            if self.large_values.is_empty() { 0 } else { 4 + self.large_values.encoded_bytes() };
        let map = self.map.view();
        let map = map.encoded_bytes() + if map.patches.is_empty() { 0 } else { 4 };
        HEAD_BYTES + omap + map + table + self.xattrs.to_bytes().len()
    }

    #[cfg(test)]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.encode_into(&mut out);
        out
    }

    pub fn encode_into(&self, out: &mut Vec<u8>) {
        assert!(self.size <= OBJECT_SIZE_MAX, "an object of {} bytes", self.size);
        out.reserve(self.encoded_bytes());
        let omap = if self.omap_id == 0 { 0 } else { OMAP };
        let shared = if self.shared { SHARED } else { 0 };
        let large = if self.large_values.is_empty() { 0 } else { LARGE_VALUES };
        let BlockMapRef { runs, patches } = self.map.view();
        let patched = if patches.is_empty() { 0 } else { PATCHES };
        out.extend_from_slice(&[VERSION, shared | omap | large | patched]);
        out.extend_from_slice(&self.size.to_le_bytes());
        out.extend_from_slice(&(runs.len() as u32).to_le_bytes());
        out.extend_from_slice(&self.xattrs.count().to_le_bytes());
        if omap != 0 {
            out.extend_from_slice(&self.omap_id.to_le_bytes());
            out.extend_from_slice(&self.omap_count.to_le_bytes());
            out.extend_from_slice(&self.omap_header_bytes.to_le_bytes());
        } else {
            let keys = (self.omap_count, self.omap_header_bytes);
            assert_eq!(keys, (0, 0), "keys or header of an omap without id");
        }
        out.extend_from_slice(runs.as_flattened());
        if patched != 0 {
            out.extend_from_slice(&(patches.len() as u32).to_le_bytes());
            out.extend_from_slice(patches.as_flattened());
        }
        if large != 0 {
            out.extend_from_slice(&(self.large_values.encoded_bytes() as u32).to_le_bytes());
            self.large_values.encode_into(out);
        }
        out.extend_from_slice(&self.xattrs.to_bytes());
    }

    /// The addresses of all its blocks, ascending.
    pub fn runs(&self) -> Vec<Run> {
        self.overlaps(0, u32::MAX).collect()
    }

    /// Laddr of `block`; `None` in a hole.
    pub fn laddr_of(&self, block: u32) -> Option<u64> {
        self.map.view().piece_at(block).0
    }

    /// The addresses of the blocks `first..last`, ascending.
    pub fn overlaps(&self, first: u32, last: u32) -> impl Iterator<Item = Run> + '_ {
        self.map.view().overlaps(first, last)
    }
}

#[cfg(test)]
mod tests;
