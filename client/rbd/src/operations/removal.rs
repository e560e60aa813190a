//! The permanent removal of an image that is in the trash.

use super::clones::Children;
use super::directory::{get_trash, open_if_present};
use super::trim;
use crate::calls::clones::{self, ParentImage};
use crate::calls::directory::{self, Source, TRASH, trash_state};
use crate::calls::features::{self, operation};
use crate::calls::object_map;
use crate::calls::snapshots::Kind;
use crate::error::means;
use crate::header::{image::Snapshot, support};
use crate::{Cluster, Error, Image, Pool, Progress, found, lock, notify};
use objecter::Failure;
use std::time::Duration;
use types::SnapId;
use types::errno::{EBUSY, EOPNOTSUPP};

/// librbd's error for an image that is still being moved to the trash.
const EUCLEAN: i32 = -117;

/// `remove_hidden` removes a snapshot that was kept only for its clones, and `detach` releases the
/// image's parent, or its former one.
pub async fn remove<C: Cluster>(
    pool: &Pool<C>,
    (id, force): (&str, bool),
    progress: Progress<'_>,
    remove_hidden: impl AsyncFn(&Image<C>, &Snapshot) -> Result<(), Error>,
    detach: impl AsyncFnOnce(&Image<C>, &ParentImage) -> Result<(), Error>,
) -> Result<(), Error> {
    let removed = get_trash(pool, id).await?;
    let left = removed.until.to_duration().saturating_sub(pool.cluster.now().to_duration());
    if left > Duration::ZERO && !force {
        return Err(Error::Kept(left));
    }
    // After an interrupted move or restore, the image may be listed under its name and in use.
    match (removed.source, removed.state) {
        (Source::Other(_), _) => return Err(Failure::Errno(EOPNOTSUPP).into()),
        (_, trash_state::NORMAL | trash_state::REMOVING) => {}
        (_, trash_state::MOVING) => return Err(Failure::Errno(EUCLEAN).into()),
        _ => return Err(Failure::Errno(EBUSY).into()),
    }
    let mut image = open_if_present(pool, id).await?;
    if let Some(image) = &mut image {
        check_removable(image).await?;
        while let Some(hidden) = image.snapshots.first() {
            remove_hidden(image, hidden).await?;
            let id = hidden.info.id;
            image.refresh().await?;
            if image.snapshot(id).is_some() {
                return Err(Error::HasSnapshots(image.snapshots.len()));
            }
            check_removable(image).await?;
        }
    }
    let begin = directory::set_trash_state(id, trash_state::REMOVING, removed.state);
    let meanings = [(116, Error::ChangedMeanwhile), (16, Error::Served)];
    means(pool.write_when_full(TRASH, vec![begin]).await, &meanings)?;
    if let Some(image) = &image
        && let Err(error) = remove_objects(image, progress, detach).await
    {
        let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::REMOVING);
        let _ = pool.write_when_full(TRASH, vec![op]).await;
        return Err(error);
    }
    found(pool.write_when_full(TRASH, vec![directory::remove_trash(id)]).await)?;
    Ok(())
}

/// Removes the data, the object map and at last the header of an image without snapshots.
pub async fn remove_objects<C: Cluster>(
    image: &Image<C>,
    progress: Progress<'_>,
    detach: impl AsyncFnOnce(&Image<C>, &ParentImage) -> Result<(), Error>,
) -> Result<(), Error> {
    let map = if image.has_valid_map() { image.load_map(SnapId::HEAD).await? } else { None };
    match trim::trim(image, map, 0, progress).await {
        // The data pool was deleted, and the objects with it.
        Err(Failure::NoSuchPool) => {}
        trimmed => trimmed?,
    }
    // `image.parent` would miss a parent with an overlap of 0.
    let parent = image.pool.ask(&image.header(), clones::get_parent()).await?;
    detach(image, &parent).await?;
    image.pool.remove(&object_map::object(&image.id, SnapId::HEAD)).await?;
    Ok(image.pool.remove(&image.header()).await?)
}

pub fn check_not_in_group<C>(image: &Image<C>) -> Result<(), Error> {
    if image.operations & operation::GROUP == 0 { Ok(()) } else { Err(Error::InGroup) }
}

pub async fn check_removable<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    support::check_not_migrating(image)?;
    support::check_maintenance(image)?;
    support::check_not_mirrored(image).await?;
    for Snapshot { info, .. } in image.snapshots.iter().filter(|it| !it.info.is_left_over()) {
        let is_hidden = matches!(info.kind, Kind::Trash { .. });
        if !is_hidden || !Children::of(image, info.id).await?.alive.is_empty() {
            return Err(Error::HasSnapshots(image.snapshots.len()));
        }
    }
    check_not_in_group(image)?;
    check_unused(&image.pool, &image.id).await?;
    if image.has(features::EXCLUSIVE_LOCK) {
        // This fails if a user has locked the image with `rbd lock add`.
        lock::owner::find(image).await?;
    }
    Ok(())
}

pub async fn check_unused<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(), Error> {
    match found(notify::watchers(pool, id).await)?.map_or(0, |watchers| watchers.len()) {
        0 => Ok(()),
        count => Err(Error::HasWatchers(count)),
    }
}
