//! What the record of a migration means for the clients of its two images.
//! docs/design/0010-images.md#migration
//!
//! Until a migration is executed, its source is a layer below its target, as a parent is below a
//! clone. The source does not change meanwhile.

use super::image::{self, At, Image, ImageRef, Parent};
use super::versions::Versions;
use crate::calls::clones::ParentImage;
use crate::calls::features::MIGRATING;
use crate::calls::migration::{self, Migration, description, end, state};
use crate::{Cluster, IoError, OpenError, Pool};
use objecter::Failure;
use types::SnapId;
use types::errno::{EINVAL, ENOENT};

/// The part that an image has in a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    None,
    /// A source whose target is being created. Only its data may change.
    Leaving,
    /// A source that librbd prepares. It must not change.
    Frozen,
    /// A source whose clients have to use the target.
    Left,
    /// A source that takes the target's place again.
    Returning,
    /// A target. One that is not complete shows its source.
    Target {
        is_complete: bool,
        is_aborting: bool,
    },
    /// Its source is not an image of this cluster in format 2, or its record is not understood.
    Unsupported,
}

impl<C> Image<C> {
    pub(crate) fn role(&self) -> Role {
        let Some(record) = &self.migration else {
            return if self.features & MIGRATING == 0 { Role::None } else { Role::Unsupported };
        };
        let is_aborting = record.state == state::ABORTING;
        match (record.end, record.state) {
            (end::SOURCE, state::PREPARING) if record.description == description::IN_USE => {
                Role::Leaving
            }
            (end::SOURCE, state::PREPARING) => Role::Frozen,
            (end::SOURCE, state::PREPARED..=state::EXECUTED) => Role::Left,
            (end::SOURCE, state::ABORTING) => Role::Returning,
            (end::TARGET, state::EXECUTED) => Role::Target { is_complete: true, is_aborting },
            (end::TARGET, state::PREPARING..=state::ABORTING) if !record.id.is_empty() => {
                let is_complete = is_aborting && record.description == description::COMPLETE;
                Role::Target { is_complete, is_aborting }
            }
            _ => Role::Unsupported,
        }
    }

    /// The record of a target that still shows its source.
    pub(crate) fn incomplete(&self) -> Option<&Migration> {
        let is_incomplete =
            |_: &&Migration| matches!(self.role(), Role::Target { is_complete: false, .. });
        self.migration.as_ref().filter(is_incomplete)
    }

    /// The state of another image that shows where this one has no object: that of a migration's
    /// source, or else the parent.
    pub fn below(&self) -> Option<Parent> {
        let Some(record) = self.incomplete() else { return self.parent.clone() };
        let (snapshot, overlap) = match record.original_of(self.at) {
            Some(original) => (original, self.size),
            None => (SnapId::HEAD, self.size.min(record.overlap)),
        };
        let (namespace, id) = (record.namespace.clone(), record.id.clone());
        Some(Parent { image: ParentImage { pool: record.pool, namespace, id, snapshot }, overlap })
    }

    /// Whether it is open at a snapshot whose data are all read from a migration's source.
    pub(crate) fn is_unfilled(&self) -> bool {
        self.incomplete().is_some_and(|record| record.original_of(self.at).is_some())
    }

    /// The snapshots that a target has of its source, oldest first.
    pub(crate) fn copied_snapshots(&self) -> impl Iterator<Item = &image::Snapshot> {
        let is_copy = |id| self.migration.as_ref().is_some_and(|it| it.original_of(id).is_some());
        self.snapshots.iter().rev().filter(move |snapshot| is_copy(snapshot.info.id))
    }

    /// The bytes from the start within which any state of a target may still show its source.
    pub(crate) fn migrating_bytes(&self) -> u64 {
        let sizes = self.copied_snapshots().map(|snapshot| snapshot.info.size);
        self.incomplete().map_or(0, |record| sizes.fold(record.overlap, u64::max))
    }
}

/// Reads the record of an image that has the feature migrating.
pub async fn read_record<C: Cluster>(image: &mut Image<C>) -> Result<(), Failure> {
    match image.pool.ask(&image.header(), migration::get()).await {
        Ok(record) => image.migration = Some(record),
        // The migration has just ended.
        Err(Failure::Errno(EINVAL)) => image.features &= !MIGRATING,
        // librbd sets a target's feature first.
        Err(Failure::Errno(ENOENT)) => {}
        Err(other) => return Err(other),
    }
    Ok(())
}

/// Opens the head of the other image of a migration.
pub async fn open_other<C: Cluster>(
    cluster: &C,
    record: &Migration,
) -> Result<Image<C>, OpenError> {
    let pool = Pool::new(cluster.clone(), record.pool, &record.namespace);
    image::open(&pool, ImageRef::Id(&record.id), At::Head).await
}

/// The same state of the image that has taken this one's place, or else this one.
pub async fn follow<C: Cluster>(image: Image<C>) -> Result<Image<C>, OpenError> {
    let Some(record) = image.migration.as_ref().filter(|_| image.role() == Role::Left) else {
        return Ok(image);
    };
    let mut target = open_other(&image.pool.cluster, record).await?;
    if image.at != SnapId::HEAD {
        let copy = target.migration.as_ref().and_then(|record| record.copy_of(image.at));
        target.at = copy.ok_or(OpenError::NoSuchSnapshot)?;
        target.refresh().await?;
    }
    Ok(target)
}

/// Whether an object of an incomplete target has all that the source has for it.
///
/// Its copy takes one write for each snapshot, and may have been interrupted. Only the last of
/// them and the writes of clients are made under the newest copied snapshot. Any other object has
/// had no write of a client, so the source has its data.
pub fn is_filled<C>(target: &Image<C>, versions: Option<&Versions>) -> bool {
    let newest = target.copied_snapshots().last().map_or(0, |snapshot| snapshot.info.id.0);
    versions.is_some_and(|versions| versions.written_under >= newest)
}

/// Fails unless the source's head has outlasted all replies so far. No epoch shows its removal,
/// but that follows the migration's execution.
pub async fn confirm_source<C: Cluster>(target: &Image<C>) -> Result<(), IoError> {
    let mut now = Image { migration: None, ..target.clone() };
    read_record(&mut now).await?;
    let is_same = now.incomplete().map(|it| &it.id) == target.incomplete().map(|it| &it.id);
    if is_same { Ok(()) } else { Err(OpenError::NoSuchSnapshot.into()) }
}
