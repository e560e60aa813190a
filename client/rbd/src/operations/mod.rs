//! Maintenance operations: changes of an image as a whole, which only the owner of its exclusive lock may make.
//!
//! Start with [`perform`]. The modules below have the steps of each operation. This file combines them, and has all that
//! is recursive: an operation on a clone may release a hidden snapshot of its parent, whose removal is another operation.

pub mod clones;
pub mod directory;
pub mod features;
pub mod groups;
pub mod migration;
mod rebuild;
pub mod removal;
pub mod resize;
pub mod snapshots;
pub mod trim;

use crate::calls::clones::ParentImage;
use crate::calls::directory::{DIRECTORY, Source, TRASH, get_trash, name_of_id};
use crate::calls::header;
use crate::calls::snapshots::{Info, Kind, Protection};
use crate::disk::{OpenDisk, upkeep::Upkeep};
use crate::header::{image::Snapshot, support};
use crate::lock::forward::{Outcome, Run};
use crate::lock::watcher;
use crate::notify::{self, messages::Operation};
use crate::{Cluster, Error, Image, IoError, OpenError, Pool, Progress, found};
use futures_util::future::{Either, select};
use objecter::Failure;
use std::pin::{Pin, pin};
use types::SnapId;
use types::errno::{EACCES, EPERM};

/// Runs `operation`, or forwards it to the lock's owner, so that a running virtual machine keeps its lock.
pub async fn perform<C: Cluster>(
    image: &Image<C>,
    operation: Operation,
    progress: Progress<'_>,
) -> Outcome {
    support::check_maintenance(image)?;
    if operation == Operation::Flatten && clones::attached_parent(image).await?.is_none() {
        return if finish_flatten(image).await? { Ok(None) } else { Err(Error::NoParent) };
    }

    let work = async |disk: &OpenDisk<C>| disk.perform(&operation, progress).await;
    match (for_one_operation(image, work).await, &operation) {
        (Err(error), Operation::RemoveSnapshot { name, kind }) if lacks_pool(&error) => {
            remove_snapshot_of_orphan(image, name, kind).await.map(|()| None)
        }
        (outcome, _) => outcome,
    }
}

fn lacks_pool(error: &Error) -> bool {
    matches!(
        error,
        Error::Cluster(Failure::NoSuchPool)
            | Error::Open(OpenError::Cluster(Failure::NoSuchPool))
            | Error::Io(
                IoError::Cluster(Failure::NoSuchPool)
                    | IoError::Open(OpenError::Cluster(Failure::NoSuchPool))
            )
    )
}

/// Removes a snapshot of a clone whose ancestor's pool was deleted. No client can open that clone
/// any more, so one that nobody has open needs no lock.
async fn remove_snapshot_of_orphan<C: Cluster>(
    image: &Image<C>,
    name: &str,
    kind: &Kind,
) -> Result<(), Error> {
    removal::check_unused(&image.pool, &image.id).await?;
    let mut image = image.clone();
    image.refresh().await?;
    snapshots::remove(&image, name, kind, detach_child).await
}

/// Opens an image for `work`, which ends with its only maintenance operation.
async fn for_one_operation<C: Cluster, T>(
    image: &Image<C>,
    work: impl AsyncFnOnce(&OpenDisk<C>) -> Result<T, Error>,
) -> Result<T, Error> {
    let disk = OpenDisk::open_known(image.clone()).await?;
    disk.0.lock.release_after_maintenance();
    attend_and_close(disk.attend(), pin!(work(&disk)), disk.close()).await
}

/// Runs `work` and then `close`, both beside `attend`. All three are futures of the same disk.
/// `work` is borrowed, because it may be large and each move would keep a copy.
pub async fn attend_and_close<T>(
    attend: impl Future<Output = ()>,
    work: Pin<&mut impl Future<Output = T>>,
    close: impl Future<Output = ()>,
) -> T {
    // Closing notifies all watchers, and this client is one of them.
    let work = async {
        let result = work.await;
        close.await;
        result
    };
    match select(pin!(attend), pin!(work)).await {
        // The image was lost, so the work fails.
        Either::Left(((), work)) => work.await,
        Either::Right((result, _)) => result,
    }
}

/// Removes these user snapshots in order, under one acquisition of the lock.
pub async fn purge<C: Cluster>(
    image: &Image<C>,
    all: &[Info],
    progress: Progress<'_>,
) -> Result<(), Error> {
    let disk = match OpenDisk::open_known(image.clone()).await.map_err(Error::from) {
        Err(error) if lacks_pool(&error) => {
            for snapshot in all {
                remove_snapshot_of_orphan(image, &snapshot.name, &Kind::User).await?;
            }
            return Ok(());
        }
        opened => opened?,
    };
    let remove_all = async {
        for (done, snapshot) in (1..).zip(all) {
            if done == all.len() as u64 {
                disk.0.lock.release_after_maintenance();
            }
            let removal = snapshot_removal(&disk.0.header.layers().await?[0], &snapshot.name)?;
            disk.perform(&removal, &|_, _| ()).await?;
            progress(done, all.len() as u64);
        }
        Ok(())
    };
    attend_and_close(disk.attend(), pin!(remove_all), disk.close()).await
}

/// The operation that removes a user's snapshot, unless that is missing or protected.
pub fn snapshot_removal<C: Cluster>(image: &Image<C>, name: &str) -> Result<Operation, Error> {
    if image.snapshot_named(name).ok_or(OpenError::NoSuchSnapshot)?.protection != Protection::None {
        return Err(Error::Protected);
    }
    Ok(Operation::RemoveSnapshot { name: name.to_owned(), kind: Kind::User })
}

pub async fn roll_back<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
    progress: Progress<'_>,
) -> Result<(), Error> {
    for_one_operation(image, async |disk: &OpenDisk<C>| disk.roll_back(id, progress).await).await
}

impl<C: Cluster> OpenDisk<C> {
    /// As [`perform`], on an image that is open already.
    pub(crate) async fn perform(&self, operation: &Operation, progress: Progress<'_>) -> Outcome {
        support::check_maintenance(&self.0.header.cached()[0])?;
        let outcome = self.0.forwarder.perform(operation, progress, self).await;
        if !self.0.lock.is_owned() {
            // The owner's result may arrive before its notification of the new header.
            self.0.header.expire();
        }
        outcome
    }

    /// A rollback is not forwarded, because the owner's guest would not know of the change.
    pub async fn roll_back(&self, id: SnapId, progress: Progress<'_>) -> Result<(), Error> {
        let layers = self.0.header.layers().await?;
        support::check_complete(&layers[0])?;
        crate::served::check_not(&layers[0]).await?;
        let work = async |image: &Image<C>| snapshots::rollback(self, image, id, progress).await;
        self.0.lock.paused_unless_owned(work).await
    }

    pub async fn attend(&self) {
        watcher::serve(&self.0.lock, &self.0.lease, &self.0.forwarder, self, Upkeep(&self.0).run())
            .await;
    }
}

impl<C: Cluster> Run for OpenDisk<C> {
    async fn run(&self, operation: &Operation, progress: Progress<'_>) -> Outcome {
        match operation {
            Operation::Flatten => {
                if let Some(parent) = clones::flatten(self, progress).await? {
                    release_parent(&self.0.header.cached()[0].pool.cluster, &parent).await?;
                }
            }
            Operation::RebuildObjectMap => rebuild::run(self, progress).await?,
            Operation::Migrate => migration::fill(self, progress).await?,
            _ => {
                let work =
                    async |image: &Image<C>| run_paused(self, image, operation, progress).await;
                return self.0.lock.paused(work).await;
            }
        }
        Ok(None)
    }
}

/// Runs one of the operations during which no write may be in flight.
async fn run_paused<C: Cluster>(
    disk: &OpenDisk<C>,
    image: &Image<C>,
    operation: &Operation,
    progress: Progress<'_>,
) -> Outcome {
    match operation {
        Operation::Flatten | Operation::RebuildObjectMap | Operation::Migrate => {
            unreachable!("they run beside writes")
        }
        Operation::Resize { size, may_shrink } => {
            resize::check(image, *size, *may_shrink)?;
            resize::run(disk, image, *size, progress).await?;
        }
        Operation::CreateSnapshot { name } => {
            return disk.0.lock.quiesced(snapshots::create(image, name)).await?.map(Some);
        }
        Operation::RemoveSnapshot { name, kind } => {
            let is_it = |it: &&Snapshot| (&it.info.name, &it.info.kind) == (name, kind);
            if let Some(snapshot) = image.snapshots.iter().find(is_it) {
                support::check_snapshot_removal(image, snapshot.info.id)?;
            }
            snapshots::remove(image, name, kind, detach_child).await?;
        }
        Operation::Features { bits, enable: true } => features::enable(image, *bits).await?,
        Operation::Features { bits, enable: false } => features::disable(image, *bits).await?,
        Operation::Rename { name } => {
            let from = image.pool.ask(DIRECTORY, name_of_id(&image.id)).await?;
            directory::rename(&image.pool, &from, name).await?;
        }
        Operation::Metadata { key, value } => {
            let op = match value {
                Some(value) => header::set_metadata(&[(key.clone(), value.clone())].into()),
                None => header::remove_metadata(key),
            };
            image.pool.write(&image.header(), vec![op]).await?;
        }
    }
    Ok(None)
}

pub async fn detach_child<C: Cluster>(image: &Image<C>, parent: &ParentImage) -> Result<(), Error> {
    if clones::unregister(image, parent).await? {
        release_parent(&image.pool.cluster, parent).await?;
    }
    Ok(())
}

/// Releases the former parent of an image whose flatten was interrupted at its end. Returns whether
/// it was.
async fn finish_flatten<C: Cluster>(image: &Image<C>) -> Result<bool, Error> {
    let Some(registration) = clones::Registration::left_in(image).await? else { return Ok(false) };
    if let Some(parent) = registration.finish(image).await? {
        Box::pin(release_parent(&image.pool.cluster, &parent)).await?;
    }
    Ok(true)
}

/// Removes what was kept only for the clones of `parent`, if it has none left.
async fn release_parent<C: Cluster>(cluster: &C, parent: &ParentImage) -> Result<(), Error> {
    let pool = Pool::new(cluster.clone(), parent.pool, &parent.namespace);
    let Some(image) = directory::open_if_present(&pool, &parent.id).await? else { return Ok(()) };
    let hidden = image.snapshot(parent.snapshot).filter(|s| s.info.is_left_over());
    let Some(hidden) = hidden else { return Ok(notify::changed(&image).await?) };
    match remove_hidden(&image, hidden).await {
        // The snapshot stays hidden until its image is removed.
        Err(Error::Locked | Error::Io(IoError::Features(_))) => return Ok(()),
        // A key may clone from a pool that it may only read.
        Err(error) if matches!(-error.errno(), EPERM | EACCES) => return Ok(()),
        removed => removed?,
    }
    let entry = found(image.pool.ask(TRASH, get_trash(&image.id)).await)?;
    if entry.is_some_and(|entry| entry.source == Source::UserParent) {
        // An image that cannot be removed yet stays for `trash purge`.
        let _ = Box::pin(remove_from_trash(&image.pool, &image.id, false, &|_, _| ())).await;
    }
    Ok(())
}

/// Removes a snapshot that was hidden for its clones. Another client may have removed it already.
async fn remove_hidden<C: Cluster>(image: &Image<C>, snapshot: &Snapshot) -> Result<(), Error> {
    let (name, kind) = (snapshot.info.name.clone(), snapshot.info.kind.clone());
    match Box::pin(perform(image, Operation::RemoveSnapshot { name, kind }, &|_, _| ())).await {
        Ok(_) | Err(Error::Open(OpenError::NoSuchSnapshot)) => Ok(()),
        Err(error) => Err(error),
    }
}

pub async fn remove_from_trash<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    force: bool,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let detach = async |image: &Image<C>, parent: &ParentImage| match parent.exists() {
        true => detach_child(image, parent).await,
        false => finish_flatten(image).await.map(drop),
    };
    removal::remove(pool, (id, force), progress, remove_hidden, detach).await
}
