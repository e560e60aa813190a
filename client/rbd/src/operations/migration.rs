//! The work of the lock's owner in the execution of a migration.

use super::trim;
use crate::disk::OpenDisk;
use crate::object_map::select;
use crate::{Cluster, Error, Progress};

/// Fills all objects of a target, beside its writes.
pub async fn fill<C: Cluster>(disk: &OpenDisk<C>, progress: Progress<'_>) -> Result<(), Error> {
    let layers = disk.0.header.layers().await?;
    let Some(filling) = layers.filling(0) else { return Ok(()) };
    let history = filling.history(&layers[0]).await?;

    let count = layers[0].object_count(layers[0].migrating_bytes());
    let states = || history.iter().chain([&*layers]);
    let objects = select(0..count, |objects| states().any(|it| it.may_inherit(0, objects.clone())));
    Ok(trim::for_each(objects, count, progress, |object| disk.migrate(object)).await?)
}
