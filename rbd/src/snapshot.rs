//! Snapshots of an image: made, removed, protected, and gone back to.
//!
//! The cluster gives each an id, with which it keeps the data; the header says what it is.

use crate::calls::header;
use crate::calls::object_map::{self, State};
use crate::calls::snapshots::{self as calls, Kind, Protection};
use crate::error::{NEEDS_LAYERING, means};
use crate::image::Snapshot;
use crate::io::{Disk, invalidate_map, with_disk};
use crate::maintenance::{Operation, perform};
use crate::{Cluster, Error, Image, ImageRef, OpenError, Progress};
use crate::{features, found, guard, parent, resize, support, trim};
use messenger::messages::{Op, OpCode};
use objecter::{Completion, Failure, Request};
use types::SnapId;
use types::errno::{ENOENT, ESTALE};

fn named<'a, C: Cluster>(image: &'a Image<C>, name: &str) -> Result<&'a Snapshot, Error> {
    image.snapshot_named(name).ok_or(Error::Open(OpenError::NoSuchSnapshot))
}

pub async fn create<C: Cluster>(image: &Image<C>, name: &str) -> Result<SnapId, Error> {
    crate::create::check_name(name)?;
    if image.snapshot_named(name).is_some() {
        return Err(Error::SnapshotExists);
    }
    let operation = Operation::CreateSnapshot { name: name.to_owned() };
    if let Some(id) = perform(image, operation, &|_, _| ()).await? {
        return Ok(id);
    }
    // The lock's holder has created it, and does not report its ID.
    let mut image = image.clone();
    image.refresh().await?;
    Ok(named(&image, name)?.info.id)
}

pub(crate) async fn create_locked<C: Cluster>(
    image: &Image<C>,
    name: &str,
) -> Result<SnapId, Error> {
    if image.snapshot_named(name).is_some() {
        return Err(Error::SnapshotExists);
    }
    let id = add(image, name).await?;
    if image.has(features::OBJECT_MAP) {
        keep_map(image, id).await?;
    }
    Ok(id)
}

async fn add<C: Cluster>(image: &Image<C>, name: &str) -> Result<SnapId, Error> {
    let (pool, cluster) = (image.data.id, &image.pool.cluster);
    loop {
        let id = match cluster.request(Request::CreateSnapId { pool }).await? {
            Completion::SnapId(id) => id,
            _ => return Err(Failure::BadReply.into()),
        };
        let added = image.pool.write(&image.header(), vec![calls::add(name, id)]).await;
        if added.is_ok() {
            return Ok(id);
        }
        // The id is of no use now, and without it nothing is kept for it.
        let _ = cluster.request(Request::RemoveSnapId { pool, snap: id }).await;
        if added != Err(Failure::Errno(ESTALE)) {
            let meanings = [(17, Error::SnapshotExists), (122, Error::SnapshotLimit)];
            means(added, &meanings)?;
        }
    }
}

/// The snapshot gets the object map as it is, and the image goes on with one whose objects are clean.
async fn keep_map<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<(), Failure> {
    let head = object_map::object(&image.id, SnapId::HEAD);
    let map = found(image.pool.read(&head, vec![Op::read(0, 0)]).await)?;
    let Some(map) = map else { return invalidate_map(image, id).await };
    let op = Op::write_full(map.output(0).to_bytes());
    image.pool.write(&object_map::object(&image.id, id), vec![op]).await?;
    if image.has(features::FAST_DIFF) {
        image.pool.write(&head, vec![object_map::add_snapshot()]).await?;
    }
    Ok(())
}

/// Removes a snapshot, or hides it until its last clone is gone. ENOENT without it.
pub async fn remove<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    let snapshot = named(image, name)?;
    if snapshot.protection != Protection::None {
        return Err(Error::Protected);
    }
    let operation = Operation::RemoveSnapshot { name: name.to_owned(), kind: Kind::User };
    perform(image, operation, &|_, _| ()).await.map(drop)
}

/// Whether the snapshot was hidden for its clones, and the last of them is gone.
pub(crate) fn is_left_over(snapshot: &Snapshot) -> bool {
    matches!(snapshot.info.kind, Kind::Trash { .. }) && snapshot.info.child_count == 0
}

/// Removes a snapshot for which [`is_left_over`] holds. Another client may be faster.
pub(crate) async fn remove_left_over<C: Cluster>(
    image: &Image<C>,
    snapshot: &Snapshot,
) -> Result<(), Error> {
    let (name, kind) = (snapshot.info.name.clone(), snapshot.info.kind.clone());
    // The future is recursive, because this image can be a clone itself.
    match Box::pin(perform(image, Operation::RemoveSnapshot { name, kind }, &|_, _| ())).await {
        Ok(_) | Err(Error::Open(OpenError::NoSuchSnapshot)) => Ok(()),
        Err(error) => Err(error),
    }
}

pub(crate) async fn remove_locked<C: Cluster>(
    image: &Image<C>,
    name: &str,
    kind: &Kind,
) -> Result<(), Error> {
    let is_it =
        |other: &&Snapshot| other.info.name == name && other.info.kind.name() == kind.name();
    let snapshot = image.snapshots.iter().find(is_it).ok_or(OpenError::NoSuchSnapshot)?;
    let (header, id) = (image.header(), snapshot.info.id);
    // From here on it gets no clones, and whatever fails can be done again.
    if !matches!(snapshot.info.kind, Kind::Trash { .. }) {
        let moved = image.pool.write_when_full(&header, vec![calls::move_to_trash(id)]).await;
        means(moved, &[(16, Error::Protected)])?;
    }
    if image.pool.ask(&header, calls::get(id)).await?.child_count > 0 {
        return Ok(());
    }
    parent::detach_snapshot(image, snapshot).await?;
    if image.has(features::OBJECT_MAP) {
        drop_map(image, snapshot).await?;
    }
    let request = Request::RemoveSnapId { pool: image.data.id, snap: id };
    image.pool.cluster.request(request).await?;
    let removed = image.pool.write_when_full(&header, vec![calls::remove(id)]).await;
    means(removed, &[(16, Error::HasClones)])
}

/// What was written before the snapshot is new to the next one, or to the image.
async fn drop_map<C: Cluster>(image: &Image<C>, snapshot: &Snapshot) -> Result<(), Failure> {
    let id = snapshot.info.id;
    let object = object_map::object(&image.id, id);
    if image.has(features::FAST_DIFF) {
        let newer = image.context.snaps.iter().copied().filter(|other| *other > id.0).min();
        let next = newer.map_or(SnapId::HEAD, SnapId);
        let merged = async {
            let map = image.pool.ask(&object, object_map::load()).await?;
            let op = object_map::remove_snapshot(&map.0);
            image.pool.write_when_full(&object_map::object(&image.id, next), vec![op]).await
        };
        match merged.await {
            Ok(()) if snapshot.flags & features::invalid_flags(image.features) == 0 => {}
            // An interrupted removal has merged the map already.
            Err(Failure::Errno(ENOENT)) if is_left_over(snapshot) => {}
            // Without a valid map, the next one would hide this snapshot's changes from diffs.
            Ok(()) | Err(Failure::Errno(_)) => invalidate_map(image, next).await?,
            Err(other) => return Err(other),
        }
    }
    image.pool.remove(&object).await
}

/// Removes all snapshots of users, the newest first. None if one is protected.
pub async fn purge<C: Cluster>(image: &mut Image<C>, progress: Progress<'_>) -> Result<(), Error> {
    let is_users = |snapshot: &&Snapshot| snapshot.info.kind == Kind::User;
    let all: Vec<Snapshot> = image.snapshots.iter().filter(is_users).cloned().collect();
    if all.iter().any(|snapshot| snapshot.protection != Protection::None) {
        return Err(Error::Protected);
    }
    for (done, snapshot) in (1..).zip(&all) {
        remove(image, &snapshot.info.name).await?;
        image.refresh().await?;
        progress(done, all.len() as u64);
    }
    Ok(())
}

pub async fn rename<C: Cluster>(image: &Image<C>, from: &str, to: &str) -> Result<(), Error> {
    crate::create::check_name(to)?;
    support::check_header_change(image).await?;
    let op = calls::rename(named(image, from)?.info.id, to);
    means(image.pool.write(&image.header(), vec![op]).await, &[(17, Error::SnapshotExists)])?;
    Ok(guard::changed(image).await?)
}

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
    Ok(guard::changed(image).await?)
}

/// While clones are looked for, no new ones are made. Clones in format 2 need no protection, and do not prevent this.
pub async fn unprotect<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    support::check_header_change(image).await?;
    let snapshot = named(image, name)?;
    if snapshot.protection == Protection::None {
        return Err(Error::NotProtected);
    }
    let id = snapshot.info.id;
    set_protection(image, id, Protection::Ending).await?;
    let children = parent::old_children(image, id).await;
    if matches!(&children, Ok(children) if children.is_empty()) {
        return set_protection(image, id, Protection::None).await;
    }
    set_protection(image, id, Protection::Protected).await?;
    Err(children.err().map_or(Error::HasClones, Into::into))
}

fn rollback_op(id: SnapId) -> Op {
    let mut op = Op::new(OpCode::ROLLBACK);
    op.args[..8].copy_from_slice(&id.0.to_le_bytes());
    op
}

/// Gives the image the data and the size that it had at a snapshot.
pub async fn rollback<C: Cluster>(
    image: &Image<C>,
    name: &str,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let id = named(image, name)?.info.id;
    with_disk(&image.pool, ImageRef::Id(&image.id), async |disk: &Disk<C>| {
        disk.paused(async |image: &Image<C>| rollback_locked(disk, image, id, progress).await).await
    })
    .await
}

/// A clone that has shrunk or was flattened since the snapshot needs nothing of its parent for this, because both
/// operations copy the parent's data up for the snapshots.
async fn rollback_locked<C: Cluster>(
    disk: &Disk<C>,
    image: &Image<C>,
    id: SnapId,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let snapshot = image.snapshot(id).ok_or(OpenError::NoSuchSnapshot)?;
    let size = snapshot.info.size;
    if image.size != size {
        resize::resize_locked(disk, image, size, &|_, _| ()).await?;
    }
    // Objects come back that the map does not list, so it must not be trusted if this is interrupted.
    if image.has(features::OBJECT_MAP) {
        invalidate_map(image, SnapId::HEAD).await?;
    }
    let count = image.object_count(size);
    trim::for_each(0..count, count, progress, |index| async move {
        let (object, context) = (image.data_object(index), image.context.clone());
        found(image.data.write_under(&object, context, vec![rollback_op(id)]).await).map(drop)
    })
    .await?;
    if image.has(features::OBJECT_MAP) {
        restore_map(image, id, count).await?;
    }
    Ok(())
}

/// Gives the image the snapshot's object map, which is as valid for the one as it was for the other.
async fn restore_map<C: Cluster>(image: &Image<C>, id: SnapId, count: u64) -> Result<(), Failure> {
    let old = object_map::object(&image.id, id);
    let Some(map) = found(image.pool.read(&old, vec![Op::read(0, 0)]).await)? else {
        return Ok(());
    };
    let head = object_map::object(&image.id, SnapId::HEAD);
    image.pool.write(&head, vec![Op::write_full(map.output(0).to_bytes())]).await?;
    if image.has(features::FAST_DIFF) && count > 0 {
        // Compared with the newest snapshot every object may be another.
        let op = object_map::update(0, count, State::Exists, Some(State::ExistsClean));
        image.pool.write(&head, vec![op]).await?;
    }
    let flags = image.pool.ask(&image.header(), header::get_flags(id)).await?;
    let op = header::set_flags(SnapId::HEAD, flags, features::invalid_flags(image.features));
    image.pool.write(&image.header(), vec![op]).await
}
