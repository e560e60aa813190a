//! Which images this crate may read and change.
//!
//! librbd keeps state that is not implemented here: journals, migrations, mirroring and write-back caches. Working on
//! such an image would return wrong data or destroy the only copy, so it is refused with [`IoError::Features`].

use crate::calls::directory;
use crate::calls::features::{self, operation};
use crate::error::{MIRRORED, OWN_KEY};
use crate::{Cluster, Image, IoError, found};
use bytes::Bytes;

const WRITABLE: u64 =
    features::DEFAULT | features::STRIPING | features::DATA_POOL | features::OPERATIONS;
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
