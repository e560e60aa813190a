//! Which images this crate may read and change.
//!
//! librbd keeps state that is not implemented here: journals, migrations, mirroring and write-back caches. Working on
//! such an image would return wrong data or destroy the only copy, so it is refused with [`IoError::Features`].

use crate::calls::directory;
use crate::calls::features::{self, operation};
use crate::error::MIRRORED;
use crate::{Cluster, Image, IoError, found};

const WRITABLE: u64 =
    features::DEFAULT | features::STRIPING | features::DATA_POOL | features::OPERATIONS;
/// With these features the image's objects, and its parent's, still hold all of its data.
const READABLE: u64 = WRITABLE | features::JOURNALING | features::NON_PRIMARY;
const OPERATIONS: u64 =
    operation::CLONE_PARENT | operation::CLONE_CHILD | operation::GROUP | operation::SNAP_TRASH;

fn only(features: u64, supported: u64) -> Result<(), IoError> {
    match features & !supported {
        0 => Ok(()),
        others => Err(IoError::Features(others)),
    }
}

fn check_operations<C>(image: &Image<C>) -> Result<(), IoError> {
    only(image.operations, OPERATIONS).map_err(|_| IoError::Features(features::OPERATIONS))
}

/// Refuses an image whose data is partly elsewhere: in the source of a migration, or in a client's cache.
pub fn check_read<C>(image: &Image<C>) -> Result<(), IoError> {
    only(image.features, READABLE)
}

/// Refuses an image whose data must not be written.
pub fn check_write<C>(image: &Image<C>) -> Result<(), IoError> {
    only(image.features, WRITABLE)
}

/// Refuses an image that must not be resized, snapshotted, flattened or removed.
pub fn check_maintenance<C>(image: &Image<C>) -> Result<(), IoError> {
    check_write(image)?;
    check_operations(image)
}

/// Refuses an image whose names, metadata and snapshot protection must not change. These changes may bypass a
/// journal only if no other cluster replays it.
pub async fn check_header_change<C: Cluster>(image: &Image<C>) -> Result<(), IoError> {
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
