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
    /// A snapshot that a user has created, and can address by name.
    User,
    /// Part of a snapshot of a group of images.
    Group {
        /// The ID of the group's pool.
        pool: i64,
        /// The group's ID.
        group: String,
        /// The ID of the group's snapshot.
        snapshot: String,
    },
    /// A snapshot that was removed, and is kept for its clones.
    Trash {
        /// Its former name.
        name: String,
        /// The number of its former kind, which is 0 for [`Kind::User`].
        kind: u32,
    },
    /// A mirroring snapshot (3), or a kind that only newer clients know, by its number.
    Other(u32),
}

impl Kind {
    /// The name of the kind, as `rbd snap ls --all` prints it.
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

/// A snapshot's record in the header (Ceph's `SnapshotInfo`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Info {
    /// The self-managed snapshot in the data pool that keeps its data.
    pub id: SnapId,
    /// Whether a user, a group or a clone keeps it.
    pub kind: Kind,
    /// Its name, converted by [`crate::name::from_bytes`].
    pub name: String,
    /// The image's size in bytes when it was taken.
    pub size: u64,
    /// When it was created.
    pub taken: UTime,
    /// The number of its format 2 clones.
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

/// Whether a snapshot is protected from removal, as format 1 clones require.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// It may be removed, and cannot have format 1 clones.
    None = 0,
    /// A client is searching for its clones in order to unprotect it. No format 1 clone can be
    /// added.
    Ending = 1,
    /// It cannot be removed, and may have format 1 clones.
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

/// Reads the snapshot context that writes to the data objects have to carry.
pub fn get_context() -> Call<SnapContext> {
    read("get_snapcontext", input![])
}

/// Reads a snapshot's record. Fails with ENOENT if there is none.
pub fn get(id: SnapId) -> Call<Info> {
    read("snapshot_get", input![id])
}

/// Reads whether a snapshot is protected.
pub fn get_protection(id: SnapId) -> Call<Protection> {
    read("get_protection_status", input![id])
}

/// Sets a snapshot's protection, without looking for clones. Fails with ENOEXEC without the feature
/// layering.
pub fn set_protection(id: SnapId, protection: Protection) -> Op {
    change("set_protection_status", input![id, protection as u8])
}

/// Records a user's snapshot under a newly allocated `id`. Fails with ESTALE if the header has a
/// newer one.
pub fn add(name: &str, id: SnapId) -> Op {
    add_of_kind(name, id, &Kind::User)
}

/// As [`add`], for a user's or a group's snapshot.
pub fn add_of_kind(name: &str, id: SnapId, kind: &Kind) -> Op {
    let mut input = input![Name::of(name), id];
    kind.put(&mut input);
    change("snapshot_add", input)
}

/// Removes a snapshot's record. Fails with EBUSY if it is protected or has clones.
pub fn remove(id: SnapId) -> Op {
    change("snapshot_remove", input![id])
}

/// Renames a snapshot. Fails with EEXIST if the name is taken.
pub fn rename(id: SnapId, name: &str) -> Op {
    change("snapshot_rename", input![id, Name::of(name)])
}

/// Turns a snapshot into one of [`Kind::Trash`], which hides it from users.
pub fn move_to_trash(id: SnapId) -> Op {
    change("snapshot_trash_add", input![id])
}

/// Reads how many snapshots the image may have. [`u64::MAX`] means that there is no limit.
pub fn get_limit() -> Call<u64> {
    read("snapshot_get_limit", input![])
}

/// Sets how many snapshots the image may have. [`u64::MAX`] removes the limit.
pub fn set_limit(limit: u64) -> Op {
    change("snapshot_set_limit", input![limit])
}
