//! The clones of a snapshot. They are listed in the header of their parent; for clones of the first kind,
//! whose parent's snapshot has to be protected, in the object `rbd_children` of their pool.

use super::features::{self, operation};
use super::snapshots::{Snapshot, Space};
use crate::call::{DONE, answer, found};
use crate::record::Extended;
use crate::{Answer, Call, errno};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::{Reader, SnapId};

type Child = Extended<rbd_format::clones::Child<Bytes>>;
type Children = BTreeSet<Child>;

fn key(snapshot: SnapId) -> String {
    format!("snap_children_{:016x}", snapshot.0)
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id = input.get()?;
    Snapshot::read(object, id)?;
    answer(&object.get::<Children>(key(id))?)
}

pub fn attach(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, child): (SnapId, Child) = input.get()?;
    let mut snapshot = Snapshot::read(object, id)?;
    if matches!(snapshot.space.known, Space::Trash { .. }) {
        return Err(errno::ENOENT.into());
    }
    let mut children: Children = found(object.get(key(id)))?.unwrap_or_default();
    if !children.insert(child) {
        return Err(errno::EEXIST.into());
    }
    object.set(key(id), &children)?;
    snapshot.child_count = snapshot.child_count.wrapping_add(1);
    snapshot.write(object)?;
    features::set_operations(object, operation::CLONE_PARENT, operation::CLONE_PARENT)?;
    DONE
}

pub fn detach(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, child): (SnapId, Child) = input.get()?;
    let mut snapshot = Snapshot::read(object, id)?;
    let mut children: Children = found(object.get(key(id)))?.unwrap_or_default();
    if snapshot.child_count as usize != children.len() {
        return Err(errno::EINVAL.into());
    }
    if !children.remove(&child) {
        return Err(errno::ENOENT.into());
    }
    if children.is_empty() {
        object.remove_value(key(id))?;
    } else {
        object.set(key(id), &children)?;
    }
    snapshot.child_count -= 1;
    snapshot.write(object)?;
    let has_clones = |other: &Snapshot| other.id != id && other.child_count > 0;
    if children.is_empty() && !Snapshot::all(object)?.iter().any(has_clones) {
        features::set_operations(object, 0, operation::CLONE_PARENT)?;
    }
    DONE
}

/// Ids of the clones in this pool.
type Ids = BTreeSet<Bytes>;

/// The key of `rbd_children` is the parent as it is encoded: pool, image and snapshot.
fn parent(input: &mut Reader<'_>) -> Answer {
    let (pool, image, snapshot): (u64, Bytes, u64) = (input.u64()?, input.get()?, input.u64()?);
    answer(&((pool, image), snapshot))
}

pub fn get_old(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Ids>(parent(input)?)?)
}

pub fn add_old(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (parent, child) = (parent(input)?, input.get()?);
    let mut ids: Ids = found(object.get(&parent))?.unwrap_or_default();
    if !ids.insert(child) {
        return Err(errno::EEXIST.into());
    }
    object.set(parent, &ids)?;
    DONE
}

pub fn remove_old(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (parent, child): (_, Bytes) = (parent(input)?, input.get()?);
    let mut ids: Ids = object.get(&parent)?;
    if !ids.remove(&child) {
        return Err(errno::ENOENT.into());
    }
    if ids.is_empty() {
        object.remove_value(parent)?;
    } else {
        object.set(parent, &ids)?;
    }
    DONE
}
