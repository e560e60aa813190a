//! Maintenance operations: changes of an image as a whole, which only the holder of its exclusive lock may make.
//!
//! A client that does not hold the lock forwards the operation to the holder (`io/forward.rs`), so that a running
//! virtual machine keeps its lock. Start with [`perform`].

use crate::calls::snapshots::Kind;
use crate::calls::{directory, header};
use crate::io::{Disk, with_disk};
use crate::{Cluster, Error, Image, ImageRef, OpenError, Progress};
use crate::{features, parent, resize, snapshot, trash};
use objecter::Failure;
use types::SnapId;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, ENOENT, EROFS};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    Flatten,
    Resize {
        size: u64,
        may_shrink: bool,
    },
    CreateSnapshot {
        name: String,
    },
    /// Removes a user's snapshot, or one that was kept only for its clones.
    RemoveSnapshot {
        name: String,
        kind: Kind,
    },
    Features {
        bits: u64,
        enable: bool,
    },
    RebuildObjectMap,
    Rename {
        name: String,
    },
    /// Sets a key, or removes it if there is no value.
    Metadata {
        key: String,
        value: Option<String>,
    },
}

/// Runs `operation`, or has the lock's holder run it. Returns the ID of a snapshot that this client has created.
pub async fn perform<C: Cluster>(
    image: &Image<C>,
    operation: Operation,
    progress: Progress<'_>,
) -> Result<Option<SnapId>, Error> {
    crate::support::check_maintenance(image)?;
    let work = async |disk: &Disk<C>| disk.run_or_forward(&operation, progress).await;
    with_disk(&image.pool, ImageRef::Id(&image.id), work).await
}

impl Operation {
    /// Runs the operation in this client, which takes the lock for it.
    pub async fn run<C: Cluster>(
        &self,
        disk: &Disk<C>,
        progress: Progress<'_>,
    ) -> Result<Option<SnapId>, Error> {
        match self {
            Self::Flatten => parent::flatten_disk(disk, progress).await?,
            Self::RebuildObjectMap => disk.rebuild_object_map(progress).await?,
            _ => {
                let work = async |image: &Image<C>| self.run_paused(disk, image, progress).await;
                return disk.paused(work).await;
            }
        }
        Ok(None)
    }

    /// The operations during which no write may be in flight.
    async fn run_paused<C: Cluster>(
        &self,
        disk: &Disk<C>,
        image: &Image<C>,
        progress: Progress<'_>,
    ) -> Result<Option<SnapId>, Error> {
        match self {
            Self::Flatten | Self::RebuildObjectMap => unreachable!("they run beside writes"),
            Self::Resize { size, may_shrink } => {
                resize::check(image, *size, *may_shrink)?;
                resize::resize_locked(disk, image, *size, progress).await?;
            }
            Self::CreateSnapshot { name } => {
                return snapshot::create_locked(image, name).await.map(Some);
            }
            Self::RemoveSnapshot { name, kind } => {
                snapshot::remove_locked(image, name, kind).await?;
            }
            Self::Features { bits, enable: true } => features::enable_locked(image, *bits).await?,
            Self::Features { bits, enable: false } => {
                features::disable_locked(image, *bits).await?;
            }
            Self::Rename { name } => {
                let from = image.pool.ask(directory::DIRECTORY, directory::name_of_id(&image.id));
                trash::rename(&image.pool, &from.await?, name).await?;
            }
            Self::Metadata { key, value } => {
                let op = match value {
                    Some(value) => header::set_metadata(&[(key.clone(), value.clone())].into()),
                    None => header::remove_metadata(key),
                };
                image.pool.write(&image.header(), vec![op]).await?;
            }
        }
        Ok(None)
    }

    /// The error for a negative errno with which the lock's holder has failed the operation.
    pub fn error(&self, errno: i32) -> Error {
        match (self, errno) {
            (Self::Flatten, EINVAL) => Error::NoParent,
            (Self::CreateSnapshot { .. }, EEXIST) => Error::SnapshotExists,
            (Self::CreateSnapshot { .. }, EDQUOT) => Error::SnapshotLimit,
            (Self::RemoveSnapshot { .. }, ENOENT) => OpenError::NoSuchSnapshot.into(),
            (Self::RemoveSnapshot { .. }, EBUSY) => Error::Protected,
            (_, EROFS) => Error::Locked,
            _ => Failure::Errno(errno).into(),
        }
    }

    /// Whether `error` is how the operation fails when an earlier attempt has already succeeded.
    pub fn is_repeated(&self, error: &Error) -> bool {
        matches!(
            (self, error),
            (Self::Flatten, Error::NoParent)
                | (Self::CreateSnapshot { .. }, Error::SnapshotExists)
                | (Self::RemoveSnapshot { .. }, Error::Open(OpenError::NoSuchSnapshot))
                | (Self::Features { .. }, Error::AlreadySo(_))
        )
    }
}
