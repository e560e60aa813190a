//! The rebuild of an object map, which runs beside writes.
//!
//! It starts from a map that lists every object, which is always safe to trust, and then takes out the objects that do
//! not exist.

use super::trim::for_each;
use crate::calls::object_map::{self as calls, State};
use crate::calls::{features, header};
use crate::disk::Disk;
use crate::{Cluster, Error, Image, Progress, object_map};
use types::SnapId;

pub async fn run<C: Cluster>(disk: &Disk<C>, progress: Progress<'_>) -> Result<(), Error> {
    let count = disk.0.lock.paused(list_all).await?;
    Ok(for_each(0..count, count, progress, |object| disk.unmark_if_absent(object)).await?)
}

/// Returns the number of objects.
async fn list_all<C: Cluster>(image: &Image<C>) -> Result<u64, Error> {
    if !image.has(features::OBJECT_MAP) {
        return Err(Error::Features(features::OBJECT_MAP));
    }
    let (map, count) = (calls::object(&image.id, SnapId::HEAD), image.object_count(image.size));
    object_map::invalidate(image, SnapId::HEAD).await?;
    image.pool.remove(&map).await?;
    image.pool.write(&map, vec![calls::resize(count, State::Exists)]).await?;
    let valid = header::set_flags(SnapId::HEAD, 0, features::invalid_flags(image.features));
    image.pool.write(&image.header(), vec![valid]).await?;
    Ok(count)
}
