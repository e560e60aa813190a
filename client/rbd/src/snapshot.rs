//! The commands on snapshots of an image: create, remove, rename, protect and roll back.
//!
//! The monitors allocate a snapshot's ID, under which the OSDs keep its data. The header records its name and size.

use crate::calls::features;
use crate::calls::snapshots::{self as calls, Info, Kind, Protection};
use crate::erased::AnyCluster;
use crate::error::{NEEDS_LAYERING, means};
use crate::header::{image::Snapshot, support};
use crate::io::Disk;
use crate::notify::{self, messages::Operation};
use crate::operations::directory::check_name;
use crate::operations::{clones, snapshot_removal};
use crate::{Cluster, Error, Image, OpenError, Progress, compiled};
use types::SnapId;

fn named<'a, C: Cluster>(image: &'a Image<C>, name: &str) -> Result<&'a Snapshot, Error> {
    image.snapshot_named(name).ok_or(Error::Open(OpenError::NoSuchSnapshot))
}

fn creation<C: Cluster>(image: &Image<C>, name: &str) -> Result<Operation, Error> {
    check_name(name)?;
    if image.snapshot_named(name).is_some() {
        return Err(Error::SnapshotExists);
    }
    Ok(Operation::CreateSnapshot { name: name.to_owned() })
}

/// Takes a snapshot, and returns its ID. If another client owns the exclusive lock, that one takes
/// it, after its writes in flight.
pub async fn create<C: Cluster>(image: &Image<C>, name: &str) -> Result<SnapId, Error> {
    if let Some(id) =
        compiled::perform(&AnyCluster::image(image), creation(image, name)?, &|_, _| ()).await?
    {
        return Ok(id);
    }
    // The lock's owner has created it, and does not report its ID.
    let mut image = image.clone();
    image.refresh().await?;
    Ok(named(&image, name)?.info.id)
}

/// As [`create`], on an open image.
pub async fn create_on<C: Cluster>(disk: &Disk<C>, name: &str) -> Result<(), Error> {
    compiled::perform_on(&disk.open, &creation(&*disk.image().await?, name)?).await.map(drop)
}

/// Removes a snapshot, or hides it until its last clone is gone.
pub async fn remove<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    compiled::perform(&AnyCluster::image(image), snapshot_removal(image, name)?, &|_, _| ())
        .await
        .map(drop)
}

/// As [`remove`], on an open image.
pub async fn remove_on<C: Cluster>(disk: &Disk<C>, name: &str) -> Result<(), Error> {
    compiled::perform_on(&disk.open, &snapshot_removal(&*disk.image().await?, name)?)
        .await
        .map(drop)
}

/// Removes all user snapshots, the newest first. If one is protected, none is removed.
pub async fn purge<C: Cluster>(image: &mut Image<C>, progress: Progress<'_>) -> Result<(), Error> {
    let is_users = |snapshot: &&Snapshot| snapshot.info.kind == Kind::User;
    let all: Vec<Snapshot> = image.snapshots.iter().filter(is_users).cloned().collect();
    if all.iter().any(|snapshot| snapshot.protection != Protection::None) {
        return Err(Error::Protected);
    }
    if all.is_empty() {
        return Ok(());
    }
    support::check_maintenance(image)?;
    let infos: Vec<Info> = all.into_iter().map(|snapshot| snapshot.info).collect();
    compiled::purge(&AnyCluster::image(image), &infos, progress).await?;
    Ok(image.refresh().await?)
}

/// Renames a user's snapshot, and notifies the clients that have the image open.
pub async fn rename<C: Cluster>(image: &Image<C>, from: &str, to: &str) -> Result<(), Error> {
    check_name(to)?;
    support::check_header_change(image).await?;
    let op = calls::rename(named(image, from)?.info.id, to);
    means(image.pool.write(&image.header(), vec![op]).await, &[(17, Error::SnapshotExists)])?;
    Ok(notify::changed(image).await?)
}

/// Protects a snapshot from removal, as format 1 clones require. The image needs the feature
/// layering.
pub async fn protect<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    support::check_header_change(image).await?;
    if !image.has(features::LAYERING) {
        return Err(NEEDS_LAYERING);
    }
    let snapshot = named(image, name)?;
    if snapshot.protection == Protection::Protected {
        return Err(Error::Protected);
    }
    set_protection(image, snapshot.info.id, Protection::Protected).await
}

async fn set_protection<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
    protection: Protection,
) -> Result<(), Error> {
    let op = calls::set_protection(id, protection);
    means(image.pool.write(&image.header(), vec![op]).await, &[(8, NEEDS_LAYERING)])?;
    Ok(notify::changed(image).await?)
}

/// Ends a snapshot's protection, or fails with [`Error::HasClones`] if it has format 1 clones. None
/// can be created during the search. Format 2 clones need no protection, and do not prevent this.
pub async fn unprotect<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    support::check_header_change(image).await?;
    let snapshot = named(image, name)?;
    if snapshot.protection == Protection::None {
        return Err(Error::NotProtected);
    }
    let id = snapshot.info.id;
    set_protection(image, id, Protection::Ending).await?;
    let refusal = match clones::old_children(image, id).await {
        Ok(children) if !children.found.is_empty() => Error::HasClones,
        Ok(clones::OldChildren { denial: Some(failure), .. }) | Err(failure) => failure.into(),
        Ok(_) => return set_protection(image, id, Protection::None).await,
    };
    set_protection(image, id, Protection::Protected).await?;
    Err(refusal)
}

/// Restores the data and the size that the image had at a snapshot.
///
/// Fails with [`Error::Locked`] while another client owns the exclusive lock, because its guest would not know of the change.
pub async fn rollback<C: Cluster>(
    image: &Image<C>,
    name: &str,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let id = named(image, name)?.info.id;
    compiled::roll_back(&AnyCluster::image(image), id, progress).await
}

/// As [`rollback`], on an open image.
pub async fn rollback_on<C: Cluster>(disk: &Disk<C>, name: &str) -> Result<(), Error> {
    let id = named(&*disk.image().await?, name)?.info.id;
    compiled::roll_back_on(&disk.open, id).await
}

/// Removes a snapshot of any kind. Another client may have removed it already.
pub(crate) async fn remove_any<C: Cluster>(image: &Image<C>, info: &Info) -> Result<(), Error> {
    let removal = Operation::RemoveSnapshot { name: info.name.clone(), kind: info.kind.clone() };
    match compiled::perform(&AnyCluster::image(image), removal, &|_, _| ()).await {
        Ok(_) | Err(Error::Open(OpenError::NoSuchSnapshot)) => Ok(()),
        Err(error) => Err(error),
    }
}
