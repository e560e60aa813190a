//! Snapshots of an image: one key of its header for each, by id. librbd first lets the cluster make an
//! id, then adds the snapshot here, and from then on writes with a snapshot context that names it.

use super::features::{self, operation};
use super::header::{FLAGS, SIZE, SNAP_SEQ};
use super::old_format;
use super::parent::{PARENT, Parent};
use crate::call::{DONE, answer, found, stored};
use crate::record::{Extended, reply};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::{Decode, Encode, Reader, SnapId, UTime};

const PREFIX: &str = "snapshot_";
const LIMIT: &str = "snap_limit";
const ID_MAX: u64 = u64::MAX - 2;

pub mod protection {
    pub const NONE: u8 = 0;
    /// It cannot be removed. 1 lies between: no new clones, and old ones are looked for.
    pub const PROTECTED: u8 = 2;
}

pub type Space = rbd_format::snapshots::Space<Bytes>;
pub type Mirrored = rbd_format::snapshots::Mirrored<Bytes>;

/// `cls_rbd_snap` as clusters since Nautilus store it.
#[derive(Debug, Clone, Encode, Decode)]
#[versioned(8, 8, "cls_rbd_snap")]
pub struct Snapshot {
    pub id: SnapId,
    pub name: Bytes,
    /// Of the image, bytes.
    pub size: u64,
    pub protection: u8,
    pub flags: u64,
    pub space: Extended<Space>,
    pub taken: UTime,
    /// Clones that are attached to it ([`super::children`]).
    pub child_count: u32,
    /// How much of the image's parent it shows, bytes.
    pub parent_overlap: Option<u64>,
}

impl Snapshot {
    fn key(id: SnapId) -> String {
        format!("{PREFIX}{:016x}", id.0)
    }
    /// Whether an image can be rolled back to it.
    pub fn is_of_user_or_group(&self) -> bool {
        matches!(self.space.known, Space::User | Space::Group { .. })
    }
    /// ENOENT without it.
    pub fn read(object: &Call<'_>, id: SnapId) -> Result<Self, Fail> {
        object.get(Self::key(id))
    }
    pub fn write(&self, object: &mut Call<'_>) -> Result<(), Fail> {
        object.set(Self::key(self.id), self)
    }
    /// In order of id.
    pub fn all(object: &Call<'_>) -> Result<Vec<Self>, Fail> {
        object.pairs_with(PREFIX)?.iter().map(|(_, value)| stored(value)).collect()
    }
}

/// Output: the newest id that the image ever had, and the ids that there are, newest first.
pub fn get_context(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let ids: Vec<SnapId> =
        Snapshot::all(object)?.iter().rev().map(|snapshot| snapshot.id).collect();
    let newest: SnapId = object.get(SNAP_SEQ)?;
    answer(&(newest, ids))
}

/// The snapshot whose id is the argument; the image as it is now is none.
fn named(object: &Call<'_>, input: &mut Reader<'_>) -> Result<Snapshot, Fail> {
    match input.get()? {
        SnapId::HEAD => Err(errno::EINVAL.into()),
        id => Snapshot::read(object, id),
    }
}

pub fn get_name(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&named(object, input)?.name)
}
pub fn get_time(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&named(object, input)?.taken)
}
pub fn get_protection(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&named(object, input)?.protection)
}

/// Output: `SnapshotInfo`.
pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Snapshot { id, space, name, size, taken, child_count, .. } = named(object, input)?;
    reply(&[&id, &space, &name, &size, &taken, &child_count])
}

pub fn set_protection(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, protection): (SnapId, u8) = input.get()?;
    object.size()?;
    features::require(object, features::LAYERING)?;
    if id == SnapId::HEAD || protection > protection::PROTECTED {
        return Err(errno::EINVAL.into());
    }
    let snapshot = Snapshot { protection, ..Snapshot::read(object, id)? };
    snapshot.write(object)?;
    DONE
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (name, id): (Bytes, SnapId) = input.get()?;
    let space: Extended<Space> = if input.is_empty() { Space::User.into() } else { input.get()? };
    if matches!(space.known, Space::Other(_)) {
        return Err(errno::EINVAL.into());
    }
    if id.0 > ID_MAX {
        return Err(errno::EINVAL.into());
    }
    // Another client has been faster.
    if id < object.get(SNAP_SEQ)? {
        return Err(errno::ESTALE.into());
    }
    let size = object.get(SIZE)?;
    let flags = found(object.get(FLAGS))?.unwrap_or(0);
    let count_max = found(object.get(LIMIT))?.unwrap_or(u64::MAX);
    for (other, count) in Snapshot::all(object)?.iter().zip(1..) {
        if count >= count_max {
            return Err(errno::EDQUOT.into());
        }
        if other.id == id || other.name == name && other.space.known.is_same(&space.known) {
            return Err(errno::EEXIST.into());
        }
    }
    let parent: Option<Parent> = found(object.get(PARENT))?;
    if space.known.is_trash() {
        features::set_operations(object, operation::SNAP_TRASH, operation::SNAP_TRASH)?;
    }
    object.set(SNAP_SEQ, &id)?;
    let snapshot = Snapshot {
        id,
        name,
        size,
        protection: protection::NONE,
        flags,
        space,
        taken: object.now(),
        child_count: 0,
        parent_overlap: parent.filter(|p| p.image.known.exists()).and_then(|p| p.overlap),
    };
    snapshot.write(object)?;
    DONE
}

/// Only those of users have names that can be changed.
pub fn rename(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, name): (SnapId, Bytes) = input.get()?;
    let is_taken = |other: &Snapshot| other.space.known == Space::User && other.name == name;
    if Snapshot::all(object)?.iter().any(is_taken) {
        return Err(errno::EEXIST.into());
    }
    let snapshot = Snapshot::read(object, id)?;
    if snapshot.space.known != Space::User {
        return Err(errno::EINVAL.into());
    }
    Snapshot { name, ..snapshot }.write(object)?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id: SnapId = input.get()?;
    let snapshot = Snapshot::read(object, id)?;
    if snapshot.protection != protection::NONE || snapshot.child_count > 0 {
        return Err(errno::EBUSY.into());
    }
    object.remove_value(Snapshot::key(id))?;

    // What was there for this snapshot alone goes with it.
    let mut others = Snapshot::all(object)?;
    others.retain(|other| other.id != id);
    let other_shows_parent = others.iter().any(|other| other.parent_overlap.is_some());
    let parent: Option<Parent> = found(object.get(PARENT))?;
    let parent = parent.filter(|parent| parent.image.known.exists());
    let head_shows_parent = parent.as_ref().is_some_and(|parent| parent.overlap.is_some());
    let mut ended = 0;
    if !other_shows_parent && !head_shows_parent {
        if parent.is_some() {
            object.remove_value(PARENT)?;
        }
        ended |= operation::CLONE_CHILD;
    }
    if !others.iter().any(|other| other.space.known.is_trash()) {
        ended |= operation::SNAP_TRASH;
    }
    if ended != 0 {
        features::set_operations(object, 0, ended)?;
    }
    DONE
}

/// A snapshot with clones gives its name free and stays until they are gone.
pub fn move_to_trash(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let snapshot = Snapshot::read(object, input.get()?)?;
    if snapshot.protection != protection::NONE {
        return Err(errno::EBUSY.into());
    }
    if snapshot.space.known.is_trash() {
        return Err(errno::EEXIST.into());
    }
    super::migration::check_removable(object, snapshot.id)?;
    features::set_operations(object, operation::SNAP_TRASH, operation::SNAP_TRASH)?;
    let space = Space::Trash { name: snapshot.name, kind: snapshot.space.known.kind() }.into();
    let name = object.unique_uuid().into();
    Snapshot { name, space, ..snapshot }.write(object)?;
    DONE
}

pub fn get_limit(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&found(object.get(LIMIT))?.unwrap_or(u64::MAX))
}

/// The largest number is no limit.
pub fn set_limit(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let limit = input.u64()?;
    if limit == u64::MAX {
        object.remove_value(LIMIT)?;
        return DONE;
    }
    let count = match old_format::snapshot_count(object)? {
        Some(count) => count as u64,
        None => object.pairs_with(PREFIX)?.len() as u64,
    };
    if limit < count {
        return Err(errno::ERANGE.into());
    }
    object.set(LIMIT, &limit)?;
    DONE
}

/// [`LIMIT`] of an image in the old format.
pub fn count_max(object: &Call<'_>) -> Result<u64, Fail> {
    Ok(found(object.get(LIMIT))?.unwrap_or(u64::MAX))
}
