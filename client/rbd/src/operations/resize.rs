//! The work of the lock's owner in a resize.

use super::trim;
use crate::calls::object_map::{self, State};
use crate::calls::{features, header};
use crate::disk::OpenDisk;
use crate::header::support;
use crate::object_map::{OBJECTS_MAX, invalidate, select};
use crate::{Cluster, Error, Image, Progress};
use objecter::Failure;
use types::SnapId;
use types::errno::{EINVAL, ENOENT, ERANGE, ESTALE};

pub fn check<C: Cluster>(image: &Image<C>, size: u64, may_shrink: bool) -> Result<(), Error> {
    if size < image.size && !may_shrink {
        return Err(Error::Shrinks { from: image.size, to: size });
    }
    // librbd cannot read the snapshots of a target that has outgrown its source.
    support::check_complete(image)?;
    if image.has(features::OBJECT_MAP) && image.object_count(size) > OBJECTS_MAX {
        return Err(Error::TooManyObjects);
    }
    Ok(())
}

/// All other changes must be paused.
pub async fn run<C: Cluster>(
    disk: &OpenDisk<C>,
    image: &Image<C>,
    size: u64,
    progress: Progress<'_>,
) -> Result<(), Error> {
    // Objects are in the map before they can be written, and leave it when they are gone.
    let set_size = vec![header::set_size(size)];
    if size >= image.size {
        resize_map(image, size).await?;
        return Ok(image.pool.write(&image.header(), set_size).await?);
    }
    copy_up_for_snapshots(disk, image, size).await?;
    announce_removals(disk, image, size).await?;
    trim::trim(image, disk.0.map.read(Clone::clone), size, progress).await?;
    image.pool.write_when_full(&image.header(), set_size).await?;
    Ok(resize_map(image, size).await?)
}

/// Copies up the objects of a clone that lose parent data when it shrinks to `size`. The overlap never grows again, so
/// a later write, flatten or rollback would not find the data that the snapshots show there.
async fn copy_up_for_snapshots<C: Cluster>(
    disk: &OpenDisk<C>,
    image: &Image<C>,
    size: u64,
) -> Result<(), Error> {
    let overlap = image.parent.as_ref().map_or(0, |parent| parent.overlap);
    if image.snapshots.is_empty() || overlap <= size {
        return Ok(());
    }
    support::check_copyable(image, async |len| disk.read_into(0, len, None).await).await?;

    let len = |object, size| image.layout().object_len(object, size);
    let count = image.object_count(overlap);
    let layers = disk.0.header.cached();
    let objects = select(0..count, |objects| layers.may_inherit(0, objects))
        .filter(|object| len(*object, size) < len(*object, overlap));
    Ok(trim::for_each(objects, count, &|_, _| (), |object| disk.copy_up_unclaimed(object)).await?)
}

/// Makes the objects beyond `size` pending. After an interruption, diffs would take a removed object that is clean for unchanged.
async fn announce_removals<C: Cluster>(
    disk: &OpenDisk<C>,
    image: &Image<C>,
    size: u64,
) -> Result<(), Failure> {
    let objects = image.object_count(size)..image.object_count(image.size);
    if disk.0.map.read(|map| map.lacks(objects.clone())).unwrap_or(true) {
        return Ok(());
    }
    let op = object_map::update(objects.start, objects.end, State::Pending, Some(State::Exists));
    image.pool.write_when_full(&object_map::object(&image.id, SnapId::HEAD), vec![op]).await
}

async fn resize_map<C: Cluster>(image: &Image<C>, size: u64) -> Result<(), Failure> {
    if !image.has(features::OBJECT_MAP) {
        return Ok(());
    }
    let (before, after) = (image.object_count(image.size), image.object_count(size));
    let object = object_map::object(&image.id, SnapId::HEAD);
    let resized = async {
        if after < before {
            let op = object_map::update(after, before, State::Absent, None);
            image.pool.write_when_full(&object, vec![op]).await?;
        }
        image.pool.write_when_full(&object, vec![object_map::resize(after, State::Absent)]).await
    };
    match resized.await {
        // The map is missing, damaged, or of another size than the image.
        Err(Failure::Errno(ENOENT | EINVAL | ERANGE | ESTALE)) => {
            invalidate(image, SnapId::HEAD, size).await
        }
        other => other,
    }
}
