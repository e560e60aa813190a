//! The header of an image, `rbd_header.ID`: a key for each of its properties.

use super::features::{self, FEATURES};
use super::parent::{PARENT, Parent};
use super::snapshots::Snapshot;
use crate::call::{DONE, answer, found};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::{Reader, SnapId, UTime};

pub const SIZE: &str = "size";
pub const FLAGS: &str = "flags";
pub const SNAP_SEQ: &str = "snap_seq";
/// The flag of an object map that no client may trust.
const MAP_INVALID: u64 = 1;
const ORDER: &str = "order";
const OBJECT_PREFIX: &str = "object_prefix";
const DATA_POOL: &str = "data_pool_id";
const STRIPE_UNIT: &str = "stripe_unit";
const STRIPE_COUNT: &str = "stripe_count";
const CREATED: &str = "create_timestamp";
const ACCESSED: &str = "access_timestamp";
const MODIFIED: &str = "modify_timestamp";

const NO_POOL: i64 = -1;

pub fn create(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (size, order, features) = (input.u64()?, input.u8()?, input.u64()?);
    let prefix: Bytes = input.get()?;
    let data_pool = if input.is_empty() { NO_POOL } else { input.i64()? };
    if features & !features::ALL != 0 {
        return Err(errno::ENOSYS.into());
    }
    if prefix.is_empty() {
        return Err(errno::EINVAL.into());
    }
    if object.has(OBJECT_PREFIX)? {
        return Err(errno::EEXIST.into());
    }
    let has_data_pool = features & features::DATA_POOL != 0;
    if features & features::OPERATIONS != 0 || has_data_pool != (data_pool != NO_POOL) {
        return Err(errno::EINVAL.into());
    }
    let now = object.now();
    object.set(SIZE, &size)?;
    object.set(ORDER, &order)?;
    object.set(FEATURES, &features)?;
    object.set(OBJECT_PREFIX, &prefix)?;
    object.set(SNAP_SEQ, &0u64)?;
    for time in [CREATED, ACCESSED, MODIFIED] {
        object.set(time, &now)?;
    }
    if has_data_pool {
        object.set(DATA_POOL, &data_pool)?;
    }
    DONE
}

/// Output: log2 of the size of the data objects, and the image's size, both in bytes.
pub fn get_size(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let snapshot: SnapId = input.get()?;
    let order: u8 = object.get(ORDER)?;
    let size = match snapshot {
        SnapId::HEAD => object.get(SIZE)?,
        id => Snapshot::read(object, id)?.size,
    };
    answer(&(order, size))
}

/// A smaller image has less in common with its parent.
pub fn set_size(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let size = input.u64()?;
    let before: u64 = object.get(SIZE)?;
    object.set(SIZE, &size)?;
    if size < before
        && let Some(mut parent) = found(object.get::<Parent>(PARENT))?
        && parent.image.known.exists()
        && parent.overlap.is_some_and(|overlap| overlap > size)
    {
        parent.overlap = Some(size);
        object.set(PARENT, &parent)?;
    }
    DONE
}

pub fn get_object_prefix(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Bytes>(OBJECT_PREFIX)?)
}

pub fn get_data_pool(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&found(object.get(DATA_POOL))?.unwrap_or(NO_POOL))
}

/// Output: bytes of a stripe unit, and over how many objects a stripe goes. Without them the data are
/// not striped.
pub fn get_stripe(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    features::require(object, features::STRIPING)?;
    let unit: u64 = match found(object.get(STRIPE_UNIT))? {
        Some(unit) => unit,
        None => object_bytes(object.get(ORDER).or(Err(errno::EIO))?),
    };
    let count: u64 = found(object.get(STRIPE_COUNT))?.unwrap_or(1);
    answer(&(unit, count))
}

pub fn set_stripe(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (unit, count) = (input.u64()?, input.u64()?);
    if unit == 0 || count == 0 {
        return Err(errno::EINVAL.into());
    }
    object.size()?;
    features::require(object, features::STRIPING)?;
    if !object_bytes(object.get(ORDER)?).is_multiple_of(unit) {
        return Err(errno::EINVAL.into());
    }
    object.set(STRIPE_UNIT, &unit)?;
    object.set(STRIPE_COUNT, &count)?;
    DONE
}

fn object_bytes(order: u8) -> u64 {
    1u64.wrapping_shl(order as u32)
}

fn time(object: &Call<'_>, key: &str) -> Answer {
    let time: UTime = found(object.get(key))?.unwrap_or_default();
    answer(&time)
}
pub fn get_created(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    time(object, CREATED)
}
pub fn get_accessed(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    time(object, ACCESSED)
}
pub fn get_modified(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    time(object, MODIFIED)
}

fn set_time(object: &mut Call<'_>, key: &str) -> Answer {
    object.size()?;
    object.set(key, &object.now())?;
    DONE
}
pub fn set_accessed(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    set_time(object, ACCESSED)
}
pub fn set_modified(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    set_time(object, MODIFIED)
}

/// Flags say what of the image is not to be trusted, such as its object map.
pub fn get_flags(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let flags = match input.get()? {
        SnapId::HEAD => found(object.get(FLAGS))?.unwrap_or(0),
        id => Snapshot::read(object, id)?.flags,
    };
    answer(&flags)
}

/// Whether a snapshot to which a user can roll back has an object map that may lack objects.
fn has_invalid_snapshot(object: &Call<'_>) -> Result<bool, Fail> {
    let is_invalid =
        |snapshot: &Snapshot| snapshot.flags & MAP_INVALID != 0 && snapshot.is_of_user_or_group();
    Ok(features::of(object)? & features::OBJECT_MAP != 0
        && Snapshot::all(object)?.iter().any(is_invalid))
}

/// Unlike in Ceph, the image's object map stays invalid as long as that of a snapshot is: librbd's
/// rollback would give that map to the image, without its flag. A client that has made all objects
/// of those maps pending says so in a last argument.
pub fn set_flags(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (flags, mask) = (input.u64()?, input.u64()?);
    let id = if input.is_empty() { SnapId::HEAD } else { input.get()? };
    let changed = |before: u64| before & !mask | flags & mask;
    if id == SnapId::HEAD {
        let before = found(object.get(FLAGS))?.unwrap_or(0);
        let is_vouched_for = !input.is_empty() && input.bool()?;
        let must_stay =
            before & MAP_INVALID != 0 && !is_vouched_for && has_invalid_snapshot(object)?;
        object.set(FLAGS, &(changed(before) | if must_stay { before } else { 0 }))?;
    } else {
        let mut snapshot = Snapshot::read(object, id)?;
        snapshot.flags = changed(snapshot.flags);
        snapshot.write(object)?;
    }
    DONE
}
