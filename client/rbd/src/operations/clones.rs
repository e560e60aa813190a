//! The link between a clone and its parent, and the flatten that ends it.

use super::trim;
use crate::calls::clones::{self as calls, CHILDREN, Child, ParentImage};
use crate::calls::features::{self, operation};
use crate::disk::OpenDisk;
use crate::header::image::{Snapshot, header_object};
use crate::header::support;
use crate::object_map::select;
use crate::{Cluster, Error, Image, Pool, Progress, found};
use objecter::{Completion, Failure, Request};
use types::SnapId;
use types::errno::{EACCES, EPERM};

pub fn as_parent<C>(image: &Image<C>, snapshot: SnapId) -> ParentImage {
    let Pool { id, namespace, .. } = &image.pool;
    ParentImage { pool: *id, namespace: namespace.clone(), id: image.id.clone(), snapshot }
}

/// The clones in format 1, which depend on the snapshot's protection.
#[derive(Default)]
pub struct OldChildren {
    pub found: Vec<Child>,
    /// The error of a pool that this client may not read, and that may have more of them.
    pub denial: Option<Failure>,
}

pub async fn old_children<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
) -> Result<OldChildren, Failure> {
    let mut children = OldChildren::default();
    // This client's map may be older than a clone's pool.
    image.pool.cluster.request(Request::NewestMap).await?;
    let pools = match image.pool.cluster.request(Request::Pools).await? {
        Completion::Pools(pools) => pools,
        _ => return Err(Failure::BadReply),
    };
    let parent = as_parent(image, id);
    for pool in pools.into_keys() {
        let place = Pool { id: pool, ..image.pool.clone() };
        let ids = match place.ask(CHILDREN, calls::list_old_children(&parent)).await {
            Err(denial @ Failure::Errno(EPERM | EACCES)) => {
                children.denial = Some(denial);
                continue;
            }
            Err(Failure::NoSuchPool) => continue,
            ids => found(ids)?.unwrap_or_default(),
        };
        let namespace = &place.namespace;
        children.found.extend(ids.into_iter().map(|id| Child {
            pool,
            namespace: namespace.clone(),
            id,
        }));
    }
    Ok(children)
}

/// The parent of the image itself, also if the image has shrunk to an overlap of 0.
pub async fn attached_parent<C: Cluster>(image: &Image<C>) -> Result<Option<ParentImage>, Failure> {
    let header = image.header();
    if image.pool.ask(&header, calls::get_overlap(SnapId::HEAD)).await?.is_none() {
        return Ok(None);
    }
    Ok(Some(image.pool.ask(&header, calls::get_parent()).await?).filter(ParentImage::exists))
}

/// The parent, if neither the image nor any snapshot but `snapshot` depends on it.
pub async fn parent_only_of<C: Cluster>(
    image: &Image<C>,
    snapshot: &Snapshot,
) -> Result<Option<ParentImage>, Failure> {
    let dependent = image.snapshots.iter().filter(|snapshot| snapshot.overlap.is_some());
    let header = image.header();
    if !dependent.eq([snapshot])
        || image.pool.ask(&header, calls::get_overlap(SnapId::HEAD)).await?.is_some()
    {
        return Ok(None);
    }
    Ok(Some(image.pool.ask(&header, calls::get_parent()).await?).filter(ParentImage::exists))
}

/// Takes a clone off the list of its parent's snapshot. Returns whether that list is in the parent's header.
pub async fn unregister<C: Cluster>(
    image: &Image<C>,
    parent: &ParentImage,
) -> Result<bool, Failure> {
    if image.operations & operation::CLONE_CHILD == 0 {
        let op = calls::remove_old_child(parent, &image.id);
        found(image.pool.write_when_full(CHILDREN, vec![op]).await)?;
        return Ok(false);
    }
    let Pool { id, namespace, cluster } = image.pool.clone();
    let op =
        calls::detach_child(parent.snapshot, &Child { pool: id, namespace, id: image.id.clone() });
    let pool = Pool::new(cluster, parent.pool, &parent.namespace);
    match pool.write_when_full(&header_object(&parent.id), vec![op]).await {
        Err(Failure::NoSuchPool) => Ok(false),
        detached => found(detached).map(|_| true),
    }
}

/// Flattens an image that may be in use. Writes pause only while the parent is removed from the header.
///
/// Returns the parent if its snapshot may be unused now. That snapshot must not be removed earlier, because no client can open
/// an image whose header names a missing one.
pub async fn flatten<C: Cluster>(
    disk: &OpenDisk<C>,
    progress: Progress<'_>,
) -> Result<Option<ParentImage>, Error> {
    let layers = disk.0.header.layers().await?;
    let image = &layers[0];
    attached_parent(image).await?.ok_or(Error::NoParent)?;
    support::check_copyable(image, async |len| disk.read_into(0, len, None).await).await?;

    let count = image.inherited_object_count();
    let objects = select(0..count, |objects| layers.may_inherit(0, objects));
    trim::for_each(objects, count, progress, |object| disk.copy_up(object)).await?;
    let finish = async |image: &Image<C>| {
        let Some(parent) = attached_parent(image).await? else { return Ok(None) };
        let is_independent = image.has(features::DEEP_FLATTEN)
            || image.snapshots.iter().all(|s| s.overlap.is_none());
        let may_be_unused = is_independent && unregister(image, &parent).await?;
        found(image.pool.write_when_full(&image.header(), vec![calls::detach_parent()]).await)?;
        Ok(may_be_unused.then_some(parent))
    };
    disk.0.lock.paused(finish).await
}
