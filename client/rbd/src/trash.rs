//! The commands that remove images. Every removal goes through the trash, so that an interrupted one can be repeated.

pub use crate::operations::directory::{list_trash as list, rename};

use crate::calls::directory::{self, DIRECTORY, Removed, Source, TRASH, trash_state};
use crate::calls::features;
use crate::erased::AnyCluster;
use crate::error::means;
use crate::header::{image::find, support};
use crate::operations::directory::{check_name, get_trash, listed_name, open_if_present};
use crate::operations::removal::{check_not_in_group, check_removable, check_unused};
use crate::{Cluster, Error, IoError, OpenError, Pool, Progress, compiled, found};
use messenger::messages::Op;
use objecter::Failure;
use std::time::Duration;
use types::errno::{EBUSY, EEXIST, EINVAL};

/// Moves an image to the trash, where it stays for at least `keep`.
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
        support::check_not_migrating(&image)?;
        support::check_header_change(&image).await?;
        support::check_not_mirrored(&image).await?;
        check_not_in_group(&image)?;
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
        // An interrupted rename leaves a second name, which must not lead to the image.
        Ok(id) => match listed_name(pool, &id).await? {
            Some(listed) => Ok((listed == name).then_some(id)),
            None => {
                let entry = get_trash(pool, &id).await;
                let is_in_trash =
                    entry.is_ok_and(|e| e.state == trash_state::NORMAL && e.name != name);
                Ok((!is_in_trash).then_some(id))
            }
        },
        Err(error) => Err(error.into()),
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

pub(crate) async fn move_id<C: Cluster>(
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
        Err(Failure::Errno(types::errno::EBUSY)) => return Err(Error::Served),
        added => added?,
    }
    pool.remove(&directory::id_object(name)).await?;
    let left = pool.write_when_full(DIRECTORY, vec![directory::remove(name, id)]).await;
    found(left)?;
    let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::MOVING);
    Ok(pool.write_when_full(TRASH, vec![op]).await?)
}

/// Restores an image from the trash, under `name` or its former name.
pub async fn restore<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    name: Option<&str>,
) -> Result<(), Error> {
    let removed = get_trash(pool, id).await?;
    let name = name.unwrap_or(&removed.name);
    check_name(name)?;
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
    let listed_as = listed_name(pool, id).await?;
    if listed_as.is_some_and(|other| other != name)
        || find_listed(pool, name).await?.is_some_and(|other| other != id)
    {
        return Err(Error::ImageExists);
    }
    let begin = directory::set_trash_state(id, trash_state::RESTORING, trash_state::NORMAL);
    means(pool.write(TRASH, vec![begin]).await, &[(116, Error::ChangedMeanwhile)])?;
    if let Err(error) = take_name(pool, name, id).await {
        let op = directory::set_trash_state(id, trash_state::NORMAL, trash_state::RESTORING);
        let _ = pool.write(TRASH, vec![op]).await;
        return Err(error);
    }
    add_entry(pool, name, id).await?;
    Ok(found(pool.write(TRASH, vec![directory::remove_trash(id)]).await).map(drop)?)
}

/// Makes `name` lead to an image, unless it does already.
pub(crate) async fn take_name<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    id: &str,
) -> Result<(), Error> {
    let ops = vec![Op::create(true), directory::set_id(id)];
    match pool.write(&directory::id_object(name), ops).await {
        Err(Failure::Errno(EEXIST)) if find(pool, name).await? == id => Ok(()),
        taken => means(taken, &[(17, Error::ImageExists)]),
    }
}

/// Lists an image in the directory, unless an interrupted command has.
pub(crate) async fn add_entry<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    id: &str,
) -> Result<(), Failure> {
    match pool.write(DIRECTORY, vec![directory::add(name, id)]).await {
        Err(Failure::Errno(-17 | -9)) => Ok(()),
        added => added,
    }
}

/// Permanently removes an image that is in the trash. With `force`, it does so before the image has
/// expired.
pub async fn remove<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    force: bool,
    progress: Progress<'_>,
) -> Result<(), Error> {
    compiled::remove_from_trash(&AnyCluster::pool(pool), id, force, progress).await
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
