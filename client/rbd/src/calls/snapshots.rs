//! Snapshots in the header of an image.

use super::{Call, change, input, read};
use crate::name::Name;
use messenger::messages::Op;
use rbd_format::snapshots::Space;
use types::enc;
use types::{Decode, Encode, Reader, SnapContext, SnapId, UTime};

/// What a snapshot is for (`SnapshotNamespace`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    User,
    /// One of a snapshot of several images at once.
    Group {
        pool: i64,
        group: String,
        snapshot: String,
    },
    /// Removed by its user, and kept for its clones. `name` is what it was called.
    Trash {
        name: String,
        kind: u32,
    },
    /// One that carries the image to other clusters, or of a kind that newer clients know.
    Other(u32),
}

impl Kind {
    /// As rbd calls it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group { .. } => "group",
            Self::Trash { .. } => "trash",
            Self::Other(3) => "mirror",
            Self::Other(_) => "unknown",
        }
    }

    /// Appends the `SnapshotNamespace`. The details of [`Kind::Other`] are not known, and are left out.
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        let space = match self.clone() {
            Self::User => Space::User,
            Self::Group { pool, group, snapshot } => {
                Space::Group { pool, group: Name(group), snapshot: Name(snapshot) }
            }
            Self::Trash { name, kind } => Space::Trash { name: Name(name), kind },
            Self::Other(kind) => Space::Other(kind),
        };
        space.encode(out);
    }

    fn from_space(space: Space<Name>) -> Self {
        match space {
            Space::User => Self::User,
            Space::Group { pool, group, snapshot } => {
                Self::Group { pool, group: group.0, snapshot: snapshot.0 }
            }
            Space::Trash { name, kind } => Self::Trash { name: name.0, kind },
            other => Self::Other(other.kind()),
        }
    }
}

impl Decode for Kind {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        r.get().map(Self::from_space)
    }
}

/// `SnapshotInfo`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Info {
    pub id: SnapId,
    pub kind: Kind,
    pub name: String,
    /// Of the image when it was taken, bytes.
    pub size: u64,
    pub taken: UTime,
    /// How many clones are attached to it.
    pub child_count: u32,
}

impl Info {
    /// Whether the snapshot was removed and has no clones. Its data may be gone.
    pub(crate) fn is_left_over(&self) -> bool {
        matches!(self.kind, Kind::Trash { .. }) && self.child_count == 0
    }
}

impl Decode for Info {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let info: rbd_format::snapshots::Info<Name> = r.get()?;
        let rbd_format::snapshots::Info { id, space, name, size, taken, child_count } = info;
        Ok(Self { id, kind: Kind::from_space(space), name: name.0, size, taken, child_count })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    None = 0,
    /// No new clones, while old ones are looked for.
    Ending = 1,
    Protected = 2,
}

impl Decode for Protection {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        match r.u8()? {
            0 => Ok(Self::None),
            1 => Ok(Self::Ending),
            2 => Ok(Self::Protected),
            value => Err(enc::DecodeError::Invalid { what: "protection", value: value as u64 }),
        }
    }
}

/// What the image's data objects are written with.
pub fn get_context() -> Call<SnapContext> {
    read("get_snapcontext", input![])
}
pub fn get(id: SnapId) -> Call<Info> {
    read("snapshot_get", input![id])
}
pub fn get_protection(id: SnapId) -> Call<Protection> {
    read("get_protection_status", input![id])
}
pub fn set_protection(id: SnapId, protection: Protection) -> Op {
    change("set_protection_status", input![id, protection as u8])
}

/// A snapshot of a user. `id` is one that the cluster has just made: ESTALE if another client's is newer.
pub fn add(name: &str, id: SnapId) -> Op {
    let mut input = input![Name::of(name), id];
    Kind::User.put(&mut input);
    change("snapshot_add", input)
}
/// EBUSY for one that is protected or has clones.
pub fn remove(id: SnapId) -> Op {
    change("snapshot_remove", input![id])
}
pub fn rename(id: SnapId, name: &str) -> Op {
    change("snapshot_rename", input![id, Name::of(name)])
}
pub fn move_to_trash(id: SnapId) -> Op {
    change("snapshot_trash_add", input![id])
}
/// How many snapshots the image may have; the largest number is no limit.
pub fn get_limit() -> Call<u64> {
    read("snapshot_get_limit", input![])
}
pub fn set_limit(limit: u64) -> Op {
    change("snapshot_set_limit", input![limit])
}
