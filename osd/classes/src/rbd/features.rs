//! What an image uses beyond plain blocks. A client that does not know all features of an image leaves
//! it alone. *Operations* are features that come and go with what is done to the image, such as cloning
//! it; while there are some, the image has the feature [`OPERATIONS`].

use crate::call::{DONE, answer, found};
use crate::{Answer, Call, Fail, errno};
use types::Reader;

pub use rbd_format::features::*;

pub const ALL: u64 = (1 << 12) - 1;

/// Without knowing these a client cannot even read. To write it has to know all.
const TO_READ: u64 = LAYERING | STRIPING | DATA_POOL | DIRTY_CACHE;
/// Clients may switch these on and off,
const SWITCHED: u64 =
    EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF | JOURNALING | NON_PRIMARY | DIRTY_CACHE;
/// these off only,
const SWITCHED_OFF: u64 = SWITCHED | DEEP_FLATTEN;
/// and these not at all: other methods do.
const INTERNAL: u64 = OPERATIONS | MIGRATING;

const ALL_OPERATIONS: u64 = (1 << 4) - 1;

pub const FEATURES: &str = "features";
const OPERATIONS_IN_USE: &str = "op_features";

/// Images of old have none.
pub fn of(object: &Call<'_>) -> Result<u64, Fail> {
    Ok(found(object.get(FEATURES))?.unwrap_or(0))
}

/// ENOEXEC for an image without `feature`.
pub fn require(object: &Call<'_>, feature: u64) -> Result<(), Fail> {
    if of(object)? & feature == feature { Ok(()) } else { Err(errno::ENOEXEC.into()) }
}

/// The bits of `mask` become those of `operations`.
pub fn set_operations(object: &mut Call<'_>, operations: u64, mask: u64) -> Result<(), Fail> {
    let features: u64 = object.get(FEATURES)?;
    let before = found(object.get(OPERATIONS_IN_USE))?.unwrap_or(0);
    let after = before & !mask | operations & mask;
    if after == before {
        return Ok(());
    }
    let has_some = if after == 0 {
        object.remove_value(OPERATIONS_IN_USE)?;
        0
    } else {
        object.set(OPERATIONS_IN_USE, &after)?;
        OPERATIONS
    };
    if features & OPERATIONS != has_some {
        object.set(FEATURES, &(features & !OPERATIONS | has_some))?;
    }
    Ok(())
}

pub fn get_all(_: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&ALL)
}

/// Output: the features, and those of them that the client has to know.
pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let _snapshot = input.u64()?;
    let only_reads = !input.is_empty() && input.bool()?;
    let features: u64 = object.get(FEATURES)?;
    answer(&(features, features & if only_reads { TO_READ } else { ALL }))
}

/// Unlike in Ceph, an image gets no journal while Kermes's client has it open, because that could
/// not write to it any more.
pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (features, mask) = (input.u64()?, input.u64()?);
    let before = of(object)?;
    // Of features that only newer clients know, nothing is kept.
    let (on, off) = (features & mask & ALL, !features & mask & ALL);
    if mask & INTERNAL != 0 || on & !SWITCHED != 0 || off & !SWITCHED_OFF != 0 {
        return Err(errno::EINVAL.into());
    }
    if on & !before & JOURNALING != 0 && object.has_own_watcher()? {
        return Err(errno::EBUSY.into());
    }
    object.set(FEATURES, &(before & !off | on))?;
    DONE
}

pub fn get_operations(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let operations: u64 = found(object.get(OPERATIONS_IN_USE))?.unwrap_or(0);
    answer(&operations)
}

pub fn change_operations(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (operations, mask) = (input.u64()?, input.u64()?);
    if mask & !ALL_OPERATIONS != 0 {
        return Err(errno::EINVAL.into());
    }
    set_operations(object, operations, mask)?;
    DONE
}
