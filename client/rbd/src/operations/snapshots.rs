//! The work of the lock's owner on snapshots: creation, removal and rollback, each with its object maps.
//!
//! All other changes must be paused while these functions run.

use super::{clones, resize, trim};
use crate::calls::clones::ParentImage;
use crate::calls::object_map::{self, Map, State};
use crate::calls::snapshots::{self as calls, Kind};
use crate::calls::{features, header};
use crate::disk::OpenDisk;
use crate::error::means;
use crate::header::image::Snapshot;
use crate::object_map::{invalidate, select};
use crate::{Cluster, Error, Image, OpenError, Progress, found};
use messenger::messages::{Op, OpCode};
use objecter::{Completion, Failure, Request};
use std::ops::Range;
use types::SnapId;
use types::errno::{EDQUOT, EEXIST, ENOENT, ESTALE};

pub async fn create<C: Cluster>(image: &Image<C>, name: &str) -> Result<SnapId, Error> {
    if image.snapshot_named(name).is_some() {
        return Err(Error::SnapshotExists);
    }
    create_of_kind(image, name, &Kind::User).await
}

pub async fn create_of_kind<C: Cluster>(
    image: &Image<C>,
    name: &str,
    kind: &Kind,
) -> Result<SnapId, Error> {
    let id = add(image, name, kind).await?;
    if image.has(features::OBJECT_MAP) {
        copy_map(image, id).await?;
    }
    Ok(id)
}

async fn add<C: Cluster>(image: &Image<C>, name: &str, kind: &Kind) -> Result<SnapId, Error> {
    let (pool, cluster) = (image.data.id, &image.pool.cluster);
    loop {
        let id = match cluster.request(Request::CreateSnapId { pool }).await? {
            Completion::SnapId(id) => id,
            _ => return Err(Failure::BadReply.into()),
        };
        let added =
            image.pool.write(&image.header(), vec![calls::add_of_kind(name, id, kind)]).await;
        if added.is_ok() {
            return Ok(id);
        }
        // After any other error, such as a timeout, the header may have the snapshot, whose data would go with the ID.
        if matches!(added, Err(Failure::Errno(ESTALE | EEXIST | EDQUOT))) {
            let _ = cluster.request(Request::RemoveSnapId { pool, snap: id }).await;
        }
        if added != Err(Failure::Errno(ESTALE)) {
            let meanings = [(17, Error::SnapshotExists), (122, Error::SnapshotLimit)];
            means(added, &meanings)?;
        }
    }
}

/// Copies the object map for the snapshot, and marks the objects in the image's own map as clean.
async fn copy_map<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<(), Failure> {
    let head = object_map::object(&image.id, SnapId::HEAD);
    let map = found(image.pool.read(&head, vec![Op::read(0, 0)]).await)?;
    let Some(map) = map else { return invalidate(image, id, image.size).await };
    let op = Op::write_full(map.output(0).to_bytes());
    image.pool.write(&object_map::object(&image.id, id), vec![op]).await?;
    if image.has(features::FAST_DIFF) {
        image.pool.write(&head, vec![object_map::add_snapshot()]).await?;
    }
    Ok(())
}

/// `detach` is called if this is the last snapshot that depends on the image's parent.
pub async fn remove<C: Cluster>(
    image: &Image<C>,
    name: &str,
    kind: &Kind,
    detach: impl AsyncFnOnce(&Image<C>, &ParentImage) -> Result<(), Error>,
) -> Result<(), Error> {
    let is_it =
        |other: &&Snapshot| other.info.name == name && other.info.kind.name() == kind.name();
    let snapshot = image.snapshots.iter().find(is_it).ok_or(OpenError::NoSuchSnapshot)?;
    let (header, id) = (image.header(), snapshot.info.id);
    // From here on it gets no new clones, and a step that fails can be repeated.
    if !matches!(snapshot.info.kind, Kind::Trash { .. }) {
        let moved = image.pool.write_when_full(&header, vec![calls::move_to_trash(id)]).await;
        means(moved, &[(16, Error::Protected)])?;
    }
    if image.pool.ask(&header, calls::get(id)).await?.child_count > 0
        && clones::forget_gone_children(image, id).await?
    {
        return Ok(());
    }
    if let Some(parent) = clones::parent_only_of(image, snapshot).await? {
        detach(image, &parent).await?;
    }
    if image.has(features::OBJECT_MAP) {
        remove_map(image, snapshot).await?;
    }
    let request = Request::RemoveSnapId { pool: image.data.id, snap: id };
    match image.pool.cluster.request(request).await {
        // The data pool was deleted, and its snapshots with it.
        Ok(_) | Err(Failure::NoSuchPool | Failure::Errno(ENOENT)) => {}
        Err(failure) => return Err(failure.into()),
    }
    let removed = image.pool.write_when_full(&header, vec![calls::remove(id)]).await;
    means(removed, &[(16, Error::HasClones)])
}

/// Removes a snapshot's object map, after merging its changes into that of the next snapshot or of the image.
async fn remove_map<C: Cluster>(image: &Image<C>, snapshot: &Snapshot) -> Result<(), Failure> {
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
            Err(Failure::Errno(ENOENT)) if snapshot.info.is_left_over() => {}
            // Without a valid map, the next one would hide this snapshot's changes from diffs.
            Ok(()) | Err(Failure::Errno(_)) => {
                let size = image.snapshot(next).map_or(image.size, |next| next.info.size);
                invalidate(image, next, size).await?;
            }
            Err(other) => return Err(other),
        }
    }
    image.pool.remove(&object).await
}

/// A clone that has shrunk or was flattened since the snapshot needs nothing of its parent for this, because both
/// operations copy the parent's data up for the snapshots.
pub async fn rollback<C: Cluster>(
    disk: &OpenDisk<C>,
    image: &Image<C>,
    id: SnapId,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let snapshot = image.snapshot(id).ok_or(OpenError::NoSuchSnapshot)?;
    let size = snapshot.info.size;
    if image.size != size {
        resize::run(disk, image, size, &|_, _| ()).await?;
    }
    // Objects come back that the map does not list, so it must not be trusted if this is interrupted.
    if image.has(features::OBJECT_MAP) {
        invalidate(image, SnapId::HEAD, size).await?;
    }
    let count = image.object_count(size);
    let is_valid =
        image.has(features::OBJECT_MAP) && snapshot.flags & features::flag::OBJECT_MAP_INVALID == 0;
    let old = if is_valid { image.load_map(id).await? } else { None };
    let old = old.filter(|map| map.count() >= count);
    // The map in memory is that from before the resize, with the objects that the resize has copied up.
    let may_exist = |objects: Range<u64>| {
        !old.as_ref().is_some_and(|map| map.lacks(objects.clone()))
            || disk.0.map.read(|map| map.lacks(objects)) != Some(true)
    };
    trim::for_each(select(0..count, may_exist), count, progress, |index| async move {
        let (object, context) = (image.data_object(index), image.context.clone());
        let mut op = Op::new(OpCode::ROLLBACK);
        op.args[..8].copy_from_slice(&id.0.to_le_bytes());
        found(image.data.write_under(&object, context, vec![op]).await).map(drop)
    })
    .await?;
    if let Some(map) = old {
        restore_map(image, id, map).await?;
    }
    Ok(())
}

/// Gives the image the object map of the snapshot `id`.
async fn restore_map<C: Cluster>(image: &Image<C>, id: SnapId, map: Map) -> Result<(), Failure> {
    let (head, count) = (object_map::object(&image.id, SnapId::HEAD), map.count());
    image.pool.write(&head, vec![object_map::write(map)]).await?;
    if image.has(features::FAST_DIFF) && count > 0 {
        // Every object may differ from the newest snapshot.
        let op = object_map::update(0, count, State::Exists, Some(State::ExistsClean));
        image.pool.write(&head, vec![op]).await?;
    }
    let flags = image.pool.ask(&image.header(), header::get_flags(id)).await?;
    crate::object_map::set_flags(image, flags, features::invalid_flags(image.features)).await
}
