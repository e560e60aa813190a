//! The link between a clone and its parent, and the flatten that ends it.

use super::trim;
use crate::calls::clones::{self as calls, CHILDREN, Child, ParentImage};
use crate::calls::features::{self, operation};
use crate::disk::OpenDisk;
use crate::header::image::{Snapshot, header_object};
use crate::header::support;
use crate::object_map::select;
use crate::{Cluster, Error, Image, Pool, Progress, found};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request};
use std::collections::{BTreeMap, BTreeSet};
use types::errno::{EACCES, EPERM};
use types::{Decode, Encode, PoolId, SnapId};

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

/// The pools of the newest map. This client's map may be older than a clone's pool.
async fn existing_pools<C: Cluster>(cluster: &C) -> Result<BTreeSet<PoolId>, Failure> {
    cluster.request(Request::NewestMap).await?;
    match cluster.request(Request::Pools).await? {
        Completion::Pools(pools) => Ok(pools.into_keys().collect()),
        _ => Err(Failure::BadReply),
    }
}

/// The clones in format 2 that a snapshot lists.
#[derive(Default)]
pub struct Children {
    pub alive: BTreeSet<Child>,
    /// Those whose pools were deleted.
    gone: BTreeSet<Child>,
}

impl Children {
    pub async fn of<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<Self, Failure> {
        let listed = image.pool.ask(&image.header(), calls::list_children(id)).await;
        let Some(listed) = found(listed)? else { return Ok(Self::default()) };

        // The map is read later than the list, so it has every pool that still exists.
        let pools = existing_pools(&image.pool.cluster).await?;
        let (alive, gone) = listed.into_iter().partition(|child| pools.contains(&child.pool));
        Ok(Self { alive, gone })
    }
}

/// Takes the clones in deleted pools off a snapshot's list. Returns whether others are left.
pub async fn forget_gone_children<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
) -> Result<bool, Failure> {
    let Children { alive, gone } = Children::of(image, id).await?;
    for child in gone {
        found(
            image
                .pool
                .write_when_full(&image.header(), vec![calls::detach_child(id, &child)])
                .await,
        )?;
    }
    Ok(!alive.is_empty())
}

pub async fn old_children<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
) -> Result<OldChildren, Failure> {
    let mut children = OldChildren::default();
    let parent = as_parent(image, id);
    for pool in existing_pools(&image.pool.cluster).await? {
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
    Registration::of(image, parent.clone()).end(image).await
}

/// Where a clone is listed, so that its parent's snapshot stays.
pub struct Registration {
    parent: ParentImage,
    /// It is in the parent's header, and not in [`CHILDREN`].
    is_format_2: bool,
}

impl Registration {
    /// The key of the header that has it from the end of a flatten until it has ended too.
    const KEY: Bytes = Bytes::from_static(b"former_parent");

    fn of<C>(image: &Image<C>, parent: ParentImage) -> Self {
        Self { parent, is_format_2: image.operations & operation::CLONE_CHILD != 0 }
    }

    /// The one that an interrupted flatten has left.
    pub async fn left_in<C: Cluster>(image: &Image<C>) -> Result<Option<Self>, Failure> {
        let ops = vec![Op::omap_get_vals_by_keys(&[Self::KEY])];
        let reply = image.pool.read(&image.header(), ops).await?;
        let decode = || {
            let mut values = BTreeMap::<Bytes, Bytes>::from_slice(&reply.output(0).to_bytes())?;
            values.pop_first().map(|(_, value)| Decode::from_slice(&value)).transpose()
        };
        let stored = decode().map_err(|_| Failure::BadReply)?;
        Ok(stored.map(|(parent, is_format_2)| Self { parent, is_format_2 }))
    }

    fn store(&self) -> Op {
        Op::omap_set_vals(&[(Self::KEY, (self.parent.clone(), self.is_format_2).to_vec().into())])
    }

    /// Ends one that is stored. Returns the parent if its snapshot may be unused now.
    pub async fn finish<C: Cluster>(
        self,
        image: &Image<C>,
    ) -> Result<Option<ParentImage>, Failure> {
        let may_be_unused = self.end(image).await?;
        image.pool.write_when_full(&image.header(), vec![Op::omap_rm_keys(&[Self::KEY])]).await?;
        Ok(may_be_unused.then_some(self.parent))
    }

    async fn end<C: Cluster>(&self, image: &Image<C>) -> Result<bool, Failure> {
        let parent = &self.parent;
        if !self.is_format_2 {
            let op = calls::remove_old_child(parent, &image.id);
            found(image.pool.write_when_full(CHILDREN, vec![op]).await)?;
            return Ok(false);
        }
        let Pool { id, namespace, cluster } = image.pool.clone();
        let op = calls::detach_child(
            parent.snapshot,
            &Child { pool: id, namespace, id: image.id.clone() },
        );
        let pool = Pool::new(cluster, parent.pool, &parent.namespace);
        match pool.write_when_full(&header_object(&parent.id), vec![op]).await {
            Err(Failure::NoSuchPool) => Ok(false),
            detached => found(detached).map(|_| true),
        }
    }
}

/// Flattens an image that may be in use. Writes pause only while the parent is removed from the header.
///
/// Returns the parent if its snapshot may be unused now. The clone stays registered until its
/// header has no parent, because no client can open an image whose header names a missing snapshot.
pub async fn flatten<C: Cluster>(
    disk: &OpenDisk<C>,
    progress: Progress<'_>,
) -> Result<Option<ParentImage>, Error> {
    let layers = disk.0.header.layers().await?;
    let image = &layers[0];
    support::check_complete(image)?;
    attached_parent(image).await?.ok_or(Error::NoParent)?;
    support::check_copyable(image, async |len| disk.read_into(0, len, None).await).await?;

    let count = image.inherited_object_count();
    let objects = select(0..count, |objects| layers.may_inherit(0, objects));
    trim::for_each(objects, count, progress, |object| disk.copy_up(object)).await?;
    let finish = async |image: &Image<C>| {
        let Some(parent) = attached_parent(image).await? else { return Ok(None) };
        let is_independent = image.has(features::DEEP_FLATTEN)
            || image.snapshots.iter().all(|s| s.overlap.is_none());
        let registration = is_independent.then(|| Registration::of(image, parent));
        let ops = [calls::detach_parent()]
            .into_iter()
            .chain(registration.iter().map(Registration::store));
        found(image.pool.write_when_full(&image.header(), ops.collect()).await)?;
        match registration {
            Some(registration) => Ok(registration.finish(image).await?),
            None => Ok(None),
        }
    };
    disk.0.lock.paused(finish).await
}
