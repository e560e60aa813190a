//! What an object remembers besides data, xattrs and omap: versions, times, hints. Kept by us in
//! the onode's xattr [`INFO_XATTR`], which clients cannot name: theirs are stored behind
//! [`USER_PREFIX`].

use bytes::Bytes;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{EVersion, ReqId, SnapId, UTime};

/// Name of the xattr that holds an encoded [`ObjectInfo`].
pub const INFO_XATTR: &[u8] = b"_";
/// Clients' xattr `name` is stored as `_name`.
pub const USER_PREFIX: u8 = b'_';

/// Whether an xattr with this stored name is a client's, and not one of the OSD's own.
pub fn is_client_xattr(stored_name: &[u8]) -> bool {
    matches!(stored_name, [USER_PREFIX, _, ..])
}

const FORMAT: u8 = 1;
/// Length of the encoding without its last field, bytes.
const SIZE: usize = 120;

/// Object info, one per object that exists.
///
/// ```text
/// | size | field, little endian                                              |
/// |    1 | format, 1                                                         |
/// |    8 | user_version                                                      |
/// |   12 | version (u64 version, u32 epoch)                                  |
/// |   12 | prior_version                                                     |
/// |    8 | mtime (u32 sec, u32 nsec), as the client gave it                  |
/// |    8 | local_mtime, the primary's clock                                  |
/// |    8 | size, bytes                                                       |
/// |    4 | truncate_seq                                                      |
/// |    8 | truncate_size                                                     |
/// |    8 | expected_object_size                                              |
/// |    8 | expected_write_size                                               |
/// |    4 | alloc_hint_flags                                                  |
/// |    4 | flags: 1 has_omap, 2 dirty, 4 has_clones, 8 is_whiteout,          |
/// |      | 16 is_measured, 32 has_usage; `written` in the upper 24 bits      |
/// |   27 | last_reqid (Ceph's osd_reqid_t)                                   |
/// |    4 | created, unless that is 0                                         |
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObjectInfo {
    /// What clients see as the object's version.
    pub user_version: u64,
    /// Version of the PG log entry that last changed the object.
    pub version: EVersion,
    pub prior_version: EVersion,
    pub mtime: UTime,
    pub local_mtime: UTime,
    pub size: u64,
    pub truncate_seq: u32,
    pub truncate_size: u64,
    pub expected_object_size: u64,
    pub expected_write_size: u64,
    pub alloc_hint_flags: u32,
    /// Keys or a header were set since it was created or cleared.
    pub has_omap: bool,
    /// Changed since the last undirty (isdirty).
    pub dirty: bool,
    /// It keeps something of snapshots ([`super::clones::Clones`]).
    pub has_clones: bool,
    /// Deleted; only its clones are left.
    pub is_whiteout: bool,
    /// Its last write kept track of its space ([`super::usage`]). Earlier releases clear this flag when they write.
    pub is_measured: bool,
    /// It has a [`super::usage::Record`].
    pub has_usage: bool,
    /// When a client last changed it.
    pub written: SnapTime,
    pub last_reqid: ReqId,
    /// When it was created, or the default if that is not known.
    pub created: SnapTime,
}

/// A time, as the newest snapshot ID that the object's pool had then. It has 24 bits, and its
/// largest value stands for all later times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct SnapTime(u32);

impl SnapTime {
    const SHIFT: u32 = 8;
    const LATEST: Self = Self(u32::MAX >> Self::SHIFT);

    pub fn after(newest_snap: u64) -> Self {
        Self(newest_snap.min(Self::LATEST.0.into()) as u32)
    }

    pub fn is_after(self, snap: SnapId) -> bool {
        u64::from(self.0) >= snap.0
    }

    pub fn is_before(self, snap: SnapId) -> bool {
        self != Self::LATEST && u64::from(self.0) < snap.0
    }
}

impl Encode for ObjectInfo {
    fn encode(&self, out: &mut Vec<u8>) {
        FORMAT.encode(out);
        self.user_version.encode(out);
        self.version.encode(out);
        self.prior_version.encode(out);
        self.mtime.encode(out);
        self.local_mtime.encode(out);
        self.size.encode(out);
        self.truncate_seq.encode(out);
        self.truncate_size.encode(out);
        self.expected_object_size.encode(out);
        self.expected_write_size.encode(out);
        self.alloc_hint_flags.encode(out);
        let flags = [
            self.has_omap,
            self.dirty,
            self.has_clones,
            self.is_whiteout,
            self.is_measured,
            self.has_usage,
        ];
        let bits = flags.iter().enumerate().map(|(bit, flag)| u32::from(*flag) << bit);
        (bits.sum::<u32>() | self.written.0 << SnapTime::SHIFT).encode(out);
        self.last_reqid.encode(out);
        if self.created != SnapTime::default() {
            self.created.0.encode(out);
        }
    }
}

impl Decode for ObjectInfo {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        match r.u8()? {
            FORMAT => {}
            other => {
                return Err(DecodeError::Invalid {
                    what: "object info format",
                    value: other as u64,
                });
            }
        }
        let mut info = Self {
            user_version: r.u64()?,
            version: r.get()?,
            prior_version: r.get()?,
            mtime: r.get()?,
            local_mtime: r.get()?,
            size: r.u64()?,
            truncate_seq: r.u32()?,
            truncate_size: r.u64()?,
            expected_object_size: r.u64()?,
            expected_write_size: r.u64()?,
            alloc_hint_flags: r.u32()?,
            ..Self::default()
        };
        let flags = r.u32()?;
        info.has_omap = flags & 1 != 0;
        info.dirty = flags & 2 != 0;
        info.has_clones = flags & 4 != 0;
        info.is_whiteout = flags & 8 != 0;
        info.is_measured = flags & 16 != 0;
        info.has_usage = flags & 32 != 0;
        info.written = SnapTime(flags >> SnapTime::SHIFT);
        info.last_reqid = r.get()?;
        if !r.is_empty() {
            info.created = SnapTime(r.u32()?);
        }
        Ok(info)
    }
}

impl ObjectInfo {
    pub fn to_xattr(&self) -> Bytes {
        let mut out = Vec::with_capacity(SIZE + size_of::<SnapTime>());
        self.encode(&mut out);
        out.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::EntityName;

    #[test]
    fn a_time_beyond_the_field_is_before_no_snapshot() {
        let last = u64::from(SnapTime::LATEST.0);
        assert!(SnapTime::after(last - 1).is_before(SnapId(last)));
        assert!(!SnapTime::after(last - 1).is_before(SnapId(last - 1)));
        assert!(!SnapTime::after(last + 5).is_before(SnapId(last + 3)));
    }

    #[test]
    fn info_round_trips_and_rejects_other_formats() {
        let info = ObjectInfo {
            user_version: 7,
            version: EVersion { epoch: 3, version: 9 },
            prior_version: EVersion { epoch: 2, version: 8 },
            mtime: UTime { sec: 5, nsec: 6 },
            local_mtime: UTime { sec: 7, nsec: 8 },
            size: 1 << 40,
            truncate_seq: 4,
            truncate_size: 11,
            expected_object_size: 12,
            expected_write_size: 13,
            alloc_hint_flags: 14,
            has_omap: true,
            dirty: true,
            has_clones: true,
            is_whiteout: true,
            is_measured: true,
            has_usage: true,
            written: SnapTime::after(u64::MAX),
            created: SnapTime::default(),
            last_reqid: ReqId { name: EntityName::client(4100), tid: 15, inc: 16 },
        };
        let bytes = info.to_xattr();
        assert_eq!(bytes.len(), SIZE);
        assert_eq!(ObjectInfo::from_slice(&bytes), Ok(info));
        let mut other = bytes.to_vec();
        other[0] = 2;
        assert!(ObjectInfo::from_slice(&other).is_err());
        for len in 0..bytes.len() {
            assert!(ObjectInfo::from_slice(&bytes[..len]).is_err());
        }
    }
}
