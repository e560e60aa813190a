//! Images that are removed, now or later. Every removal goes through the trash, so that one that was interrupted
//! can be done again.

use crate::calls::clones;
use crate::calls::directory::{self, DIRECTORY, Removed, Source, TRASH, trash_state};
use crate::calls::object_map;
use crate::error::means;
use crate::features::operation;
use crate::image::{find, header_object};
use crate::io::IoError;
use crate::{At, Cluster, Error, Image, ImageRef, OpenError, Pool, Progress};
use crate::{features, found, guard, open, parent, pools, snapshot, support, trim};
use messenger::messages::Op;
use objecter::Failure;
use std::time::Duration;
use types::SnapId;
use types::errno::{EBUSY, EEXIST, EINVAL, EOPNOTSUPP};

/// librbd's error for an image that is still being moved to the trash.
const EUCLEAN: i32 = -117;

/// Ids and what is known of them, in order of id.
pub async fn list<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, Removed)>, Failure> {
    let page = async |after: &str, max| pool.ask(TRASH, directory::list_trash(after, max)).await;
    pools::all(page, |(id, _)| id).await
}

/// Moves an image to the trash, to be kept for so long at least.
pub async fn move_image<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    keep: Duration,
) -> Result<(), Error> {
    let Some(id) = find_listed(pool, name).await? else {
        let is_moving = |removed: &Removed| {
            removed.source == Source::User && removed.state == trash_state::MOVING
        };
        return resume(pool, name, is_moving).await.map(drop);
    };
    if let Some(image) = open_if_present(pool, &id).await? {
        support::check_header_change(&image).await?;
        support::check_not_mirrored(&image).await?;
    }
    check_unused(pool, &id).await?;
    move_id(pool, name, &id, Source::User, keep).await
}

/// The ID of an image, also if an interrupted move has left only its entry in the directory.
async fn find_listed<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<Option<String>, Error> {
    match find(pool, name).await {
        Err(OpenError::NoSuchImage) => {
            Ok(found(pool.ask(DIRECTORY, directory::id_of_name(name)).await)?)
        }
        id => Ok(Some(id?)),
    }
}

/// Finds the trash entry that an interrupted command has left for `name`, completes its move, and returns its ID.
async fn resume<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    is_interrupted: impl Fn(&Removed) -> bool,
) -> Result<String, Error> {
    let is_it = |(_, removed): &(String, Removed)| removed.name == name && is_interrupted(removed);
    let (id, removed) = list(pool).await?.into_iter().find(is_it).ok_or(OpenError::NoSuchImage)?;
    if removed.state == trash_state::MOVING {
        let op = directory::set_trash_state(&id, trash_state::NORMAL, trash_state::MOVING);
        pool.write_when_full(TRASH, vec![op]).await?;
    }
    Ok(id)
}

/// `None` if an interrupted removal has already deleted the header.
async fn open_if_present<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Option<Image<C>>, Error> {
    match open(pool, ImageRef::Id(id), At::Head).await {
        Err(OpenError::NoSuchImage) => Ok(None),
        image => Ok(Some(image?)),
    }
}

async fn check_unused<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(), Error> {
    match found(guard::watchers(pool, id).await)?.map_or(0, |watchers| watchers.len()) {
        0 => Ok(()),
        count => Err(Error::HasWatchers(count)),
    }
}

async fn move_id<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    id: &str,
    source: Source,
    keep: Duration,
) -> Result<(), Error> {
    let now = pool.cluster.now();
    let (name_there, until) = (name.to_owned(), now + keep);
    let removed = Removed { source, name: name_there, at: now, until, state: trash_state::MOVING };
    let add = async || pool.write_when_full(TRASH, vec![directory::add_trash(id, &removed)]).await;
    match add().await {
        // An interrupted move or restore has left an entry, whose source and expiry are not those of this move.
        Err(Failure::Errno(EEXIST)) => {
            found(pool.write_when_full(TRASH, vec![directory::remove_trash(id)]).await)?;
            add().await?;
        }
        added => added?,
    }
    pool.remove(&directory::id_object(name)).await?;
    let left = pool.write_when_full(DIRECTORY, vec![directory::remove(name, id)]).await;
    found(left)?;
    let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::MOVING);
    Ok(pool.write_when_full(TRASH, vec![op]).await?)
}

async fn get<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Removed, Error> {
    means(pool.ask(TRASH, directory::get_trash(id)).await, &[(2, Error::NotInTrash)])
}

/// Gives an image back, under `name` or the name that it had.
pub async fn restore<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    name: Option<&str>,
) -> Result<(), Error> {
    let removed = get(pool, id).await?;
    let name = name.unwrap_or(&removed.name);
    crate::create::check_name(name)?;
    match removed.source {
        Source::User | Source::UserParent | Source::Mirroring => {}
        Source::Migration => return Err(IoError::Features(features::MIGRATING).into()),
        // Part of its data may be gone.
        Source::Removing | Source::Other(_) => return Err(Failure::Errno(EINVAL).into()),
    }
    if !matches!(removed.state, trash_state::NORMAL | trash_state::RESTORING) {
        return Err(Failure::Errno(EBUSY).into());
    }
    // An interrupted restore may have listed the image already, but only under this name.
    let listed_as = found(pool.ask(DIRECTORY, directory::name_of_id(id)).await)?;
    if listed_as.is_some_and(|other| other != name)
        || find_listed(pool, name).await?.is_some_and(|other| other != id)
    {
        return Err(Error::ImageExists);
    }
    let begin = directory::set_trash_state(id, trash_state::RESTORING, trash_state::NORMAL);
    means(pool.write(TRASH, vec![begin]).await, &[(116, Error::ChangedMeanwhile)])?;
    let object = directory::id_object(name);
    let ops = vec![Op::create(true), directory::set_id(id)];
    match pool.write(&object, ops).await {
        Err(Failure::Errno(-17)) if find(pool, name).await? == id => {}
        Err(failure) => {
            let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::RESTORING);
            let _ = pool.write(TRASH, vec![op]).await;
            return means(Err(failure), &[(17, Error::ImageExists)]);
        }
        Ok(()) => {}
    }
    match pool.write(DIRECTORY, vec![directory::add(name, id)]).await {
        // Both, where a restore was interrupted.
        Err(Failure::Errno(-17 | -9)) => {}
        other => other?,
    }
    Ok(found(pool.write(TRASH, vec![directory::remove_trash(id)]).await).map(drop)?)
}

/// Removes an image of the trash for good. `force`: also before its time.
pub async fn remove<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    force: bool,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let removed = get(pool, id).await?;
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
            snapshot::remove_left_over(image, hidden).await?;
            let id = hidden.info.id;
            image.refresh().await?;
            if image.snapshot(id).is_some() {
                return Err(Error::HasSnapshots(image.snapshots.len()));
            }
            check_removable(image).await?;
        }
    }
    let begin = directory::set_trash_state(id, trash_state::REMOVING, removed.state);
    means(pool.write_when_full(TRASH, vec![begin]).await, &[(116, Error::ChangedMeanwhile)])?;
    let gone = match &image {
        Some(image) => remove_objects(image, progress).await,
        None => Ok(()),
    };
    if let Err(error) = gone {
        let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::REMOVING);
        let _ = pool.write_when_full(TRASH, vec![op]).await;
        return Err(error);
    }
    found(pool.write_when_full(TRASH, vec![directory::remove_trash(id)]).await)?;
    Ok(())
}

/// Removes an image that librbd has moved to the trash only because it had clones, once the last of them is gone.
pub(crate) async fn remove_unused_parent<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
) -> Result<(), Error> {
    let removed = found(pool.ask(TRASH, directory::get_trash(id)).await)?;
    if removed.is_some_and(|removed| removed.source == Source::UserParent) {
        // An image that cannot be removed yet stays for `trash purge`.
        let _ = remove(pool, id, false, &|_, _| ()).await;
    }
    Ok(())
}

async fn check_removable<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    support::check_maintenance(image)?;
    support::check_not_mirrored(image).await?;
    if !image.snapshots.iter().all(snapshot::is_left_over) {
        return Err(Error::HasSnapshots(image.snapshots.len()));
    }
    if image.operations & operation::GROUP != 0 {
        return Err(Error::InGroup);
    }
    check_unused(&image.pool, &image.id).await?;
    if image.has(features::EXCLUSIVE_LOCK) {
        // This fails if a user has locked the image with `rbd lock add`.
        crate::io::lock_holder(image).await?;
    }
    Ok(())
}

async fn remove_objects<C: Cluster>(image: &Image<C>, progress: Progress<'_>) -> Result<(), Error> {
    match trim::trim(image, 0, progress).await {
        // The data pool was deleted, and the objects with it.
        Err(Failure::NoSuchPool) => {}
        trimmed => trimmed?,
    }
    // Also one of which the image is too small to show anything.
    let parent = image.pool.ask(&image.header(), clones::get_parent()).await?;
    if parent.exists() {
        parent::detach_child(image, &parent).await?;
    }
    image.pool.remove(&object_map::object(&image.id, SnapId::HEAD)).await?;
    Ok(image.pool.remove(&header_object(&image.id)).await?)
}

/// Removes an image at once, or finishes a removal that was interrupted.
pub async fn remove_image<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let Some(id) = find_listed(pool, name).await? else {
        let id = resume(pool, name, |removed| removed.source == Source::Removing).await?;
        return remove(pool, &id, true, progress).await;
    };
    if let Some(image) = open_if_present(pool, &id).await? {
        check_removable(&image).await?;
    }
    move_id(pool, name, &id, Source::Removing, Duration::ZERO).await?;
    remove(pool, &id, true, progress).await
}

/// Gives an image another name in its namespace.
pub async fn rename<C: Cluster>(pool: &Pool<C>, from: &str, to: &str) -> Result<(), Error> {
    crate::create::check_name(to)?;
    let id = find(pool, from).await?;
    if let Some(image) = open_if_present(pool, &id).await? {
        support::check_header_change(&image).await?;
    }
    if find(pool, to).await == Err(OpenError::OldFormat) {
        return Err(Error::ImageExists);
    }
    let object = directory::id_object(to);
    let named = pool.write(&object, vec![Op::create(true), directory::set_id(&id)]).await;
    means(named, &[(17, Error::ImageExists)])?;
    let renamed = pool.write(DIRECTORY, vec![directory::rename(from, to, &id)]).await;
    if renamed.is_err() {
        let _ = pool.remove(&object).await;
        return means(renamed, &[(17, Error::ImageExists), (116, Error::ChangedMeanwhile)]);
    }
    Ok(pool.remove(&directory::id_object(from)).await?)
}
