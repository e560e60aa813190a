//! The entry of one object or version in a bucket index.

use super::keys;
use crate::call::found;
use crate::{Call, Fail};
use bytes::Bytes;
use types::enc::{self, Body, Newer};
use types::{Decode, DecodeError, Encode, Reader, UTime};

/// Bits of [`Entry::flags`].
pub mod flag {
    pub const VERSIONED: u16 = 1;
    pub const CURRENT: u16 = 2;
    pub const DELETE_MARKER: u16 = 4;
    /// The name is versioned, and its entries are under other keys.
    pub const PLACEHOLDER: u16 = 8;
    /// Only in listings: the entry stands for all names that begin with its own.
    pub const COMMON_PREFIX: u16 = 0x8000;
}

/// What a write does, in requests and in the index log.
pub mod op {
    pub const ADD: u8 = 0;
    pub const DELETE: u8 = 1;
    pub const CANCEL: u8 = 2;
    pub const LINK: u8 = 4;
    pub const LINK_DELETE_MARKER: u8 = 5;
    pub const UNLINK: u8 = 6;
    pub const STOP_SYNC: u8 = 7;
    pub const RESUME_SYNC: u8 = 8;
}

/// Values of [`RawEntry::kind`].
pub mod kind {
    /// Only in the stored reshard log: the kind follows from the key.
    pub const BY_KEY: u8 = 0;
    pub const PLAIN: u8 = 1;
    pub const INSTANCE: u8 = 2;
    pub const OLH: u8 = 3;
    /// The key was removed during a reshard. The value names its object.
    pub const REMOVED: u8 = 4;
}

/// `rgw_cls_bi_entry`: an omap key of an index shard with its value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
pub struct RawEntry {
    pub kind: u8,
    pub key: Bytes,
    pub value: Bytes,
}

/// `cls_rgw_obj_key`. The instance is the version ID; it is empty for the null version.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
pub struct Key {
    pub name: Bytes,
    pub instance: Bytes,
    pub newer: Newer,
}

/// `rgw_bucket_dir_entry_meta`: what a listing shows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(7, 3)]
pub struct Meta {
    pub category: u8,
    pub size: u64,
    pub mtime: UTime,
    pub etag: Bytes,
    pub owner: Bytes,
    pub owner_display_name: Bytes,
    pub content_type: Bytes,
    /// The size before compression.
    pub accounted_size: u64,
    #[since(5)]
    pub user_data: Bytes,
    #[since(6)]
    pub storage_class: Bytes,
    #[since(7)]
    pub appendable: bool,
    pub newer: Newer,
}

/// `rgw_bucket_pending_info`: a write that is prepared and not yet complete.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(2, 2)]
pub struct Pending {
    pub state: u8,
    pub time: UTime,
    pub op: u8,
    pub newer: Newer,
}

impl Key {
    pub fn unversioned(name: Bytes) -> Self {
        Self { name, ..Self::default() }
    }

    /// The key as the index stores it: S3 calls the empty instance `null`.
    pub fn stored(&self) -> Self {
        if self.instance == "null" { Self::unversioned(self.name.clone()) } else { self.clone() }
    }
}

/// A number in one byte if it is below 0x80, and otherwise in 0x80 + width, followed by that many bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Packed(pub u64);

impl Encode for Packed {
    fn encode(&self, out: &mut Vec<u8>) {
        let width = match self.0 {
            0..0x80 => return out.push(self.0 as u8),
            0x80..0x100 => 1,
            // Ceph puts 0x10000 into two bytes too, and so reads it back as 0.
            0x100..0x1_0000 => 2,
            0x1_0000..=0x100_0000 => 4,
            _ => 8,
        };
        out.push(0x80 | width);
        out.extend_from_slice(&self.0.to_le_bytes()[..width as usize]);
    }
}

impl Decode for Packed {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        Ok(Self(match r.u8()? {
            small @ 0..=0x7f => small.into(),
            0x81 => r.u8()?.into(),
            0x82 => r.u16()?.into(),
            0x84 => r.u32()?.into(),
            0x88 => r.u64()?,
            other => {
                return Err(DecodeError::Invalid { what: "packed width", value: other.into() });
            }
        }))
    }
}

/// `rgw_bucket_entry_ver`: the pool and the user version of the head object, which order concurrent writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeadVersion {
    pub pool: i64,
    pub epoch: u64,
    pub newer: Newer,
}

impl Default for HeadVersion {
    fn default() -> Self {
        Self { pool: -1, epoch: 0, newer: Newer::default() }
    }
}

impl Encode for HeadVersion {
    fn encode(&self, out: &mut Vec<u8>) {
        self.newer
            .encode(out, 1, 1, |out| (Packed(self.pool as u64), Packed(self.epoch)).encode(out));
    }
}

impl Decode for HeadVersion {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "rgw_bucket_entry_ver", 1)?;
        let (Packed(pool), Packed(epoch)) = r.get()?;
        Ok(Self { pool: pool as i64, epoch, newer: r.into_newer() })
    }
}

/// `rgw_bucket_dir_entry`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Entry {
    pub key: Key,
    pub version: HeadVersion,
    /// False until the first write completes. Only entries that exist are counted in the header.
    pub exists: bool,
    pub meta: Meta,
    /// Sorted by tag. A tag may repeat.
    pub pending: Vec<(Bytes, Pending)>,
    pub locator: Bytes,
    /// The version of the header when the entry last changed.
    pub index_version: u64,
    pub tag: Bytes,
    pub flags: u16,
    /// Orders the versions of a name.
    pub olh_epoch: u64,
    pub newer: Newer,
}

const ENTRY_VERSION: u8 = 8;
const ENTRY_NAME: &str = "rgw_bucket_dir_entry";

impl Encode for Entry {
    fn encode(&self, out: &mut Vec<u8>) {
        // Enough for most entries, so that the buffer grows once.
        out.reserve(320 + self.key.name.len());
        self.newer.encode(out, ENTRY_VERSION, 3, |out| {
            self.key.name.encode(out);
            self.version.epoch.encode(out);
            self.exists.encode(out);
            self.meta.encode(out);
            self.pending.encode(out);
            self.locator.encode(out);
            self.version.encode(out);
            Packed(self.index_version).encode(out);
            self.tag.encode(out);
            self.key.instance.encode(out);
            self.flags.encode(out);
            self.olh_epoch.encode(out);
        });
    }
}

impl Decode for Entry {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, ENTRY_NAME, ENTRY_VERSION)?;
        let name = r.get()?;
        r.skip("epoch, which the version repeats", 8)?;
        Ok(Self {
            exists: r.get()?,
            meta: r.get()?,
            pending: r.get()?,
            locator: r.get()?,
            version: r.get()?,
            index_version: r.get::<Packed>()?.0,
            tag: r.get()?,
            key: Key { instance: r.get()?, ..Key::unversioned(name) },
            flags: r.get()?,
            olh_epoch: r.get()?,
            newer: r.into_newer(),
        })
    }
}

impl Entry {
    pub fn has(&self, flag: u16) -> bool {
        self.flags & flag != 0
    }

    /// The omap key at which the entry of `key` belongs, and the entry if there is one.
    pub fn find(index: &Call<'_>, key: &Key) -> Result<(Vec<u8>, Option<Self>), Fail> {
        Self::find_preferring(index, key, false)
    }

    /// The same, but the null version is its delete marker if `delete_marker` is set and it has one.
    pub fn find_preferring(
        index: &Call<'_>,
        key: &Key,
        delete_marker: bool,
    ) -> Result<(Vec<u8>, Option<Self>), Fail> {
        let read = |at: Vec<u8>| found(index.get::<Self>(&at)).map(|entry| (at, entry));
        let (at, entry) = read(keys::entry(key))?;
        if !key.instance.is_empty() || !entry.as_ref().is_some_and(|e| e.has(flag::PLACEHOLDER)) {
            return Ok((at, entry));
        }
        if delete_marker && let marker @ (_, Some(_)) = read(keys::null_delete_marker(&key.name))? {
            return Ok(marker);
        }
        read(keys::instance(key))
    }
}

/// What a listing needs to know about a stored entry. It is read without decoding or copying the rest.
pub struct Summary<'a> {
    /// The whole encoded entry.
    pub encoded: &'a [u8],
    pub instance: &'a [u8],
    pub flags: u16,
}

impl<'a> Summary<'a> {
    pub fn of(value: &'a [u8]) -> enc::Result<Self> {
        let mut whole = Reader::new(value);
        let (_, mut r) = whole.versioned(ENTRY_NAME, ENTRY_VERSION)?;
        let _name = r.blob()?;
        r.skip("epoch and existence", 9)?;
        r.versioned("meta", u8::MAX)?;
        for _ in 0..r.u32()? {
            let _tag = r.blob()?;
            r.versioned("pending write", u8::MAX)?;
        }
        let _locator = r.blob()?;
        r.versioned("version", u8::MAX)?;
        let _index_version: Packed = r.get()?;
        let _tag = r.blob()?;
        Ok(Self { encoded: &value[..whole.pos()], instance: r.blob()?, flags: r.u16()? })
    }

    /// Whether a listing without versions shows the entry.
    pub fn is_visible(&self) -> bool {
        let is_current = self.flags & flag::VERSIONED == 0 || self.flags & flag::CURRENT != 0;
        is_current && self.flags & flag::DELETE_MARKER == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packed_numbers_read_back_at_every_change_of_width() {
        for number in (0..64).flat_map(|bit| [(1 << bit) - 1, 1 << bit, (1 << bit) + 1]) {
            assert_eq!(Packed::from_slice(&Packed(number).to_vec()), Ok(Packed(number)));
        }
    }
}
