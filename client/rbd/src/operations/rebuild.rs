//! The rebuild of an object map, which runs beside writes.
//!
//! It starts from a map in which every object is pending, which is safe for I/O, and then looks each one up. Diffs can use
//! the map only after that.

use super::trim::for_each;
use crate::calls::features::{self, flag};
use crate::calls::header;
use crate::disk::OpenDisk;
use crate::{Cluster, Error, Image, Progress, object_map};
use types::SnapId;

pub async fn run<C: Cluster>(disk: &OpenDisk<C>, progress: Progress<'_>) -> Result<(), Error> {
    let count = disk.0.lock.paused(begin).await?;
    for_each(0..count, count, progress, |object| disk.look_up(object)).await?;
    disk.0.lock.paused(finish).await
}

/// Returns the number of objects.
async fn begin<C: Cluster>(image: &Image<C>) -> Result<u64, Error> {
    if !image.has(features::OBJECT_MAP) {
        return Err(Error::Features(features::OBJECT_MAP));
    }
    object_map::invalidate(image, SnapId::HEAD, image.size).await?;
    object_map::set_flags(image, 0, flag::OBJECT_MAP_INVALID).await?;
    Ok(image.object_count(image.size))
}

async fn finish<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    if !image.has_valid_map() {
        return Err(Error::ChangedMeanwhile);
    }
    let op = header::set_flags(SnapId::HEAD, 0, flag::FAST_DIFF_INVALID);
    Ok(image.pool.write(&image.header(), vec![op]).await?)
}
