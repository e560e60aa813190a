//! Which images this crate may read and change.
//!
//! librbd keeps state that is not implemented here: journals, mirroring and write-back caches.
//! Working on such an image would return wrong data or destroy the only copy, so it is refused with
//! [`IoError::Features`].

use super::migration::Role;
use crate::calls::directory;
use crate::calls::features::{self, operation};
use crate::error::{MIRRORED, OWN_KEY};
use crate::{Cluster, Image, IoError, found};
use bytes::Bytes;
use types::SnapId;

const WRITABLE: u64 = features::DEFAULT
    | features::STRIPING
    | features::DATA_POOL
    | features::OPERATIONS
    | features::MIGRATING;
/// With these features the image's objects, and its parent's, still hold all of its data.
const READABLE: u64 = WRITABLE | features::JOURNALING | features::NON_PRIMARY;
const OPERATIONS: u64 =
    operation::CLONE_PARENT | operation::CLONE_CHILD | operation::GROUP | operation::SNAP_TRASH;
/// The magic number of a LUKS header that librbd has written to a clone.
const OWN_KEY_MAGIC: &[u8] = b"RBDL\xba\xbe";

fn only(features: u64, supported: u64) -> Result<(), IoError> {
    match features & !supported {
        0 => Ok(()),
        others => Err(IoError::Features(others)),
    }
}

fn check_operations<C>(image: &Image<C>) -> Result<(), IoError> {
    only(image.operations, OPERATIONS).map_err(|_| IoError::Features(features::OPERATIONS))
}

fn migrating_if(is_refused: bool) -> Result<(), IoError> {
    if is_refused { Err(IoError::Features(features::MIGRATING)) } else { Ok(()) }
}

/// Refuses an image whose data is partly elsewhere: outside the cluster, or in a client's cache.
pub fn check_read<C>(image: &Image<C>) -> Result<(), IoError> {
    migrating_if(image.role() == Role::Unsupported)?;
    only(image.features, READABLE)
}

/// Refuses an image whose data must not be written.
pub fn check_write<C>(image: &Image<C>) -> Result<(), IoError> {
    check_role_for_writes(image)?;
    check_features_for_writes(image)
}

/// Refuses an image that cannot be written in any state of a migration.
pub(crate) fn check_features_for_writes<C>(image: &Image<C>) -> Result<(), IoError> {
    only(image.features, WRITABLE)
}

fn check_role_for_writes<C>(image: &Image<C>) -> Result<(), IoError> {
    migrating_if(matches!(
        image.role(),
        Role::Frozen | Role::Left | Role::Unsupported | Role::Target { is_aborting: true, .. }
    ))
}

/// Refuses an image that must not be resized, snapshotted, flattened or removed.
pub fn check_maintenance<C>(image: &Image<C>) -> Result<(), IoError> {
    check_write(image)?;
    migrating_if(image.role() == Role::Leaving)?;
    check_operations(image)
}

/// Refuses a target that still shows its source, for a change that would let that show elsewhere.
pub(crate) fn check_complete<C>(image: &Image<C>) -> Result<(), IoError> {
    migrating_if(image.incomplete().is_some())
}

/// Refuses to remove a snapshot whose data an incomplete target still has to copy from its source.
pub(crate) fn check_snapshot_removal<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
) -> Result<(), IoError> {
    let is_copy = image.copied_snapshots().any(|snapshot| snapshot.info.id == id);
    if is_copy { check_complete(image) } else { Ok(()) }
}

/// Refuses both images of a migration.
pub fn check_not_migrating<C>(image: &Image<C>) -> Result<(), IoError> {
    migrating_if(image.role() != Role::None)
}

/// Refuses an image whose names, metadata and snapshot protection must not change. These changes may bypass a
/// journal only if no other cluster replays it.
pub async fn check_header_change<C: Cluster>(image: &Image<C>) -> Result<(), IoError> {
    check_role_for_writes(image)?;
    migrating_if(image.role() == Role::Leaving)?;
    only(image.features, WRITABLE | features::JOURNALING)?;
    check_operations(image)?;
    if image.has(features::JOURNALING) { check_not_mirrored(image).await } else { Ok(()) }
}

/// Refuses a mirrored image. Before one is removed, librbd disables its mirroring and notifies the peers.
pub async fn check_not_mirrored<C: Cluster>(image: &Image<C>) -> Result<(), IoError> {
    match found(image.pool.ask(directory::MIRRORING, directory::get_mirroring(&image.id)).await)? {
        Some(_) => Err(IoError::Features(MIRRORED)),
        None => Ok(()),
    }
}

/// Refuses a clone whose parent's bytes cannot become its own, because librbd has to encrypt them
/// again with the clone's key. `read_start` reads this many bytes from the start of the image.
pub(crate) async fn check_copyable<C>(
    image: &Image<C>,
    read_start: impl AsyncFnOnce(u64) -> Result<Bytes, IoError>,
) -> Result<(), IoError> {
    let len = image.size.min(OWN_KEY_MAGIC.len() as u64);
    if image.parent.is_some() && read_start(len).await? == OWN_KEY_MAGIC {
        return Err(IoError::Features(OWN_KEY));
    }
    Ok(())
}
