//! Snapshots of an image: made, removed, protected, and gone back to.
//!
//! The cluster gives each an id, with which it keeps the data; the header says what it is.

use crate::calls::object_map::{self, State};
use crate::calls::snapshots::{self as calls, Kind, Protection};
use crate::error::means;
use crate::image::Snapshot;
use crate::{Cluster, Error, Image, OpenError, Progress};
use crate::{features, found, guard, parent, resize, trim};
use messenger::messages::{Op, OpCode};
use objecter::{Completion, Failure, Request};
use types::SnapId;
use types::errno::ESTALE;

fn named<'a, C: Cluster>(image: &'a Image<C>, name: &str) -> Result<&'a Snapshot, Error> {
    image.snapshot_named(name).ok_or(Error::Open(OpenError::NoSuchSnapshot))
}

pub async fn create<C: Cluster>(image: &Image<C>, name: &str) -> Result<SnapId, Error> {
    crate::create::check_name(name)?;
    if image.snapshot_named(name).is_some() {
        return Err(Error::SnapshotExists);
    }
    guard::locked(image, async {
        let id = add(image, name).await?;
        if image.has(features::OBJECT_MAP) {
            keep_map(image, id).await?;
        }
        Ok(id)
    })
    .await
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
    let Some(map) = map else { return Ok(()) };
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
    guard::locked(image, remove_id(image, snapshot)).await
}

pub(crate) async fn remove_id<C: Cluster>(
    image: &Image<C>,
    snapshot: &Snapshot,
) -> Result<(), Error> {
    let (header, id) = (image.header(), snapshot.info.id);
    // From here on it gets no clones, and whatever fails can be done again.
    if !matches!(snapshot.info.kind, Kind::Trash { .. }) {
        let moved = image.pool.write(&header, vec![calls::move_to_trash(id)]).await;
        means(moved, &[(16, Error::Protected)])?;
    }
    if image.pool.ask(&header, calls::get(id)).await?.child_count > 0 {
        return Ok(());
    }
    parent::detach_snapshot(image, snapshot).await?;
    if image.has(features::OBJECT_MAP) {
        drop_map(image, id).await?;
    }
    let request = Request::RemoveSnapId { pool: image.data.id, snap: id };
    image.pool.cluster.request(request).await?;
    means(image.pool.write(&header, vec![calls::remove(id)]).await, &[(16, Error::HasClones)])
}

/// What was written before the snapshot is new to the next one, or to the image.
async fn drop_map<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<(), Failure> {
    let object = object_map::object(&image.id, id);
    if image.has(features::FAST_DIFF)
        && let Some(map) = found(image.pool.ask(&object, object_map::load()).await)?
    {
        let newer = image.context.snaps.iter().copied().filter(|other| *other > id.0).min();
        let next = object_map::object(&image.id, newer.map_or(SnapId::HEAD, SnapId));
        found(image.pool.write(&next, vec![object_map::remove_snapshot(&map.0)]).await)?;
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
    let op = calls::rename(named(image, from)?.info.id, to);
    means(image.pool.write(&image.header(), vec![op]).await, &[(17, Error::SnapshotExists)])?;
    Ok(guard::changed(image).await?)
}

pub async fn protect<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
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
    let needs = Error::Features(features::LAYERING);
    means(image.pool.write(&image.header(), vec![op]).await, &[(8, needs)])?;
    Ok(guard::changed(image).await?)
}

/// While clones are looked for, no new ones are made.
pub async fn unprotect<C: Cluster>(image: &Image<C>, name: &str) -> Result<(), Error> {
    let snapshot = named(image, name)?;
    if snapshot.protection == Protection::None {
        return Err(Error::NotProtected);
    }
    let id = snapshot.info.id;
    set_protection(image, id, Protection::Ending).await?;
    let children = parent::children(image, id).await;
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
    let snapshot = named(image, name)?;
    // What the snapshot shows of the parent would be gone for an image that does not have it any more.
    let shown = image.parent.as_ref().map_or(0, |parent| parent.overlap);
    if snapshot.overlap.unwrap_or(0) > shown {
        return Err(Error::ShowsParent);
    }
    guard::locked(image, async {
        let (id, size) = (snapshot.info.id, snapshot.info.size);
        if image.size != size {
            resize::resize_locked(image, size, &|_, _| ()).await?;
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
    })
    .await
}

async fn restore_map<C: Cluster>(image: &Image<C>, id: SnapId, count: u64) -> Result<(), Failure> {
    let old = object_map::object(&image.id, id);
    let Some(map) = found(image.pool.read(&old, vec![Op::read(0, 0)]).await)? else {
        return Ok(());
    };
    let head = object_map::object(&image.id, SnapId::HEAD);
    image.pool.write(&head, vec![Op::write_full(map.output(0).to_bytes())]).await?;
    if !image.has(features::FAST_DIFF) || count == 0 {
        return Ok(());
    }
    // Compared with the newest snapshot every object may be another.
    let op = object_map::update(0, count, State::Exists, Some(State::ExistsClean));
    image.pool.write(&head, vec![op]).await
}
