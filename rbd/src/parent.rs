//! Clones: images that show a snapshot of another image, their parent, where they have no data of their own.
//!
//! A clone is listed with its parent, so that the snapshot stays. There are two kinds of lists. One is in the
//! header of the parent, and a snapshot with clones may be removed by its user: it is hidden until the last of
//! them is gone. The other is in the object `rbd_children` of the clone's pool, for clusters with clients older
//! than Mimic, and the snapshot has to be protected.

use crate::calls::clones::{self as calls, CHILDREN, Child, ParentImage};
use crate::calls::directory::{self, DIRECTORY};
use crate::calls::header;
use crate::calls::snapshots::{self, Protection};
use crate::create::{Options, create};
use crate::error::{NEEDS_LAYERING, means};
use crate::features::operation;
use crate::image::{Snapshot, header_object};
use crate::io::{Disk, IoError};
use crate::maintenance::{Operation, perform};
use crate::{At, Cluster, Error, Image, ImageRef, Pool, Progress};
use crate::{features, found, guard, open, pools, snapshot, support, trash, trim};
use messenger::Data;
use objecter::{Completion, Failure, Request};
use std::collections::BTreeMap;
use types::SnapId;

impl<C: Cluster> Image<C> {
    fn as_child(&self) -> Child {
        let Pool { id, namespace, .. } = &self.pool;
        Child { pool: *id, namespace: namespace.clone(), id: self.id.clone() }
    }
    fn as_parent(&self, snapshot: SnapId) -> ParentImage {
        let Child { pool, namespace, id } = self.as_child();
        ParentImage { pool, namespace, id, snapshot }
    }
}

/// Whether all clients that the cluster admits know lists in headers.
async fn knows_new_lists<C: Cluster>(cluster: &C) -> Result<bool, Failure> {
    let cmd = r#"{"prefix":"osd get-require-min-compat-client"}"#.to_owned();
    match cluster.request(Request::Command { cmd, input: Data::default() }).await? {
        // Releases are named in the order of the alphabet.
        Completion::Command { result: 0, output, .. } => {
            Ok(output.to_bytes().first().is_some_and(|first| *first >= b'm'))
        }
        // A client without the right to ask.
        Completion::Command { .. } => Ok(false),
        _ => Err(Failure::BadReply),
    }
}

/// Where a clone is listed: `rbd_default_clone_format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    /// Version 2 if the cluster admits only clients that know it.
    Auto,
    /// In `rbd_children`. The snapshot must be protected.
    V1,
    /// In the parent's header.
    V2,
}

/// Makes an image that shows `parent`, which is open at a snapshot. Its size is the snapshot's.
pub async fn clone<C: Cluster>(
    parent: &Image<C>,
    pool: &Pool<C>,
    name: &str,
    options: &Options,
) -> Result<String, Error> {
    clone_as(parent, pool, name, options, Format::Auto).await
}

/// Like [`clone`], in the given format.
pub async fn clone_as<C: Cluster>(
    parent: &Image<C>,
    pool: &Pool<C>,
    name: &str,
    options: &Options,
    format: Format,
) -> Result<String, Error> {
    let snapshot = parent.snapshot(parent.at).ok_or(crate::OpenError::NoSuchSnapshot)?;
    support::check_read(parent)?;
    if !parent.has(features::LAYERING) {
        return Err(NEEDS_LAYERING);
    }
    let is_new = match format {
        Format::Auto => knows_new_lists(&pool.cluster).await?,
        Format::V1 => false,
        Format::V2 => true,
    };
    if !is_new && snapshot.protection != Protection::Protected {
        return Err(Error::NotProtected);
    }
    if !is_new && pool.namespace != parent.pool.namespace {
        return Err(Error::OldClones);
    }
    if options.features & features::LAYERING == 0 {
        return Err(NEEDS_LAYERING);
    }
    let id = create(pool, name, &Options { size: parent.size, ..options.clone() }).await?;
    let child = Child { pool: pool.id, namespace: pool.namespace.clone(), id: id.clone() };
    let attached = attach(parent, pool, &child, is_new).await;
    if attached.is_err() {
        let _ = trash::remove_image(pool, name, &|_, _| ()).await;
    }
    attached.map(|()| id)
}

async fn attach<C: Cluster>(
    parent: &Image<C>,
    pool: &Pool<C>,
    child: &Child,
    is_new: bool,
) -> Result<(), Error> {
    let header = header_object(&child.id);
    let image = parent.as_parent(parent.at);
    let mut ops = vec![calls::attach_parent(&image, parent.size)];
    if is_new {
        ops.push(header::set_operations(operation::CLONE_CHILD, operation::CLONE_CHILD));
    }
    let metadata = inherited_metadata(parent).await?;
    if !metadata.is_empty() {
        ops.push(header::set_metadata(&metadata));
    }
    pool.write(&header, ops).await?;
    if is_new {
        let op = calls::attach_child(parent.at, child);
        let gone = Error::Open(crate::OpenError::NoSuchSnapshot);
        means(parent.pool.write(&parent.header(), vec![op]).await, &[(2, gone)])?;
        return Ok(guard::changed(parent).await?);
    }
    pool.write(CHILDREN, vec![calls::add_old_child(&image, &child.id)]).await?;
    // It may have ended while the clone was not listed.
    match parent.pool.ask(&parent.header(), snapshots::get_protection(parent.at)).await? {
        Protection::Protected => Ok(()),
        _ => Err(Error::NotProtected),
    }
}

/// Keys and values that users and clients keep with an image.
pub async fn metadata<C: Cluster>(image: &Image<C>) -> Result<Vec<(String, String)>, Failure> {
    let object = image.header();
    let page =
        async |after: &str, max| image.pool.ask(&object, header::list_metadata(after, max)).await;
    pools::all(page, |(key, _)| key).await
}

/// The metadata that a clone or a copy gets. Keys that begin with `.rbd` are librbd's state of that one image.
pub async fn inherited_metadata<C: Cluster>(
    image: &Image<C>,
) -> Result<BTreeMap<String, String>, Failure> {
    Ok(metadata(image).await?.into_iter().filter(|(key, _)| !key.starts_with(".rbd")).collect())
}

/// The clones of a snapshot in all pools, in order of pool.
pub async fn children<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<Vec<Child>, Failure> {
    let listed = image.pool.ask(&image.header(), calls::list_children(id)).await;
    let mut children = found(listed)?.unwrap_or_default();
    children.extend(old_children(image, id).await?);
    Ok(children.into_iter().collect())
}

/// The clones in [`Format::V1`], which depend on the snapshot's protection.
pub(crate) async fn old_children<C: Cluster>(
    image: &Image<C>,
    id: SnapId,
) -> Result<Vec<Child>, Failure> {
    let mut children = Vec::new();
    let pools = match image.pool.cluster.request(Request::Pools).await? {
        Completion::Pools(pools) => pools,
        _ => return Err(Failure::BadReply),
    };
    let parent = image.as_parent(id);
    for pool in pools.into_keys() {
        let place = Pool { id: pool, ..image.pool.clone() };
        let ids = match place.ask(CHILDREN, calls::list_old_children(&parent)).await {
            // Pools of others, and pools that have just gone.
            Err(Failure::Errno(-1 | -13) | Failure::NoSuchPool) => continue,
            ids => found(ids)?.unwrap_or_default(),
        };
        let namespace = &place.namespace;
        children.extend(ids.into_iter().map(|id| Child { pool, namespace: namespace.clone(), id }));
    }
    Ok(children)
}

/// The name of an image, and whether it is in the trash.
pub async fn name_of<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(String, bool), Failure> {
    if let Some(name) = found(pool.ask(DIRECTORY, directory::name_of_id(id)).await)? {
        return Ok((name, false));
    }
    let removed = found(pool.ask(directory::TRASH, directory::get_trash(id)).await)?;
    Ok((removed.map_or_else(String::new, |removed| removed.name), true))
}

/// Takes this clone off the list of its parent's snapshot. A hidden snapshot goes with its last clone.
pub async fn detach_child<C: Cluster>(image: &Image<C>, parent: &ParentImage) -> Result<(), Error> {
    if image.operations & operation::CLONE_CHILD == 0 {
        let op = calls::remove_old_child(parent, &image.id);
        found(image.pool.write_when_full(CHILDREN, vec![op]).await)?;
        return Ok(());
    }
    let pool = Pool::new(image.pool.cluster.clone(), parent.pool, &parent.namespace);
    let op = calls::detach_child(parent.snapshot, &image.as_child());
    match pool.write_when_full(&header_object(&parent.id), vec![op]).await {
        Err(Failure::NoSuchPool) => return Ok(()),
        detached => found(detached)?,
    };
    let parent_image = match open(&pool, ImageRef::Id(&parent.id), At::Head).await {
        Err(crate::OpenError::NoSuchImage) => return Ok(()),
        image => image?,
    };
    let hidden = parent_image.snapshot(parent.snapshot).filter(|s| snapshot::is_left_over(s));
    let Some(hidden) = hidden else { return Ok(guard::changed(&parent_image).await?) };
    match snapshot::remove_left_over(&parent_image, hidden).await {
        // The snapshot stays hidden, and goes when its image is removed.
        Err(Error::Locked | Error::Io(IoError::Features(_))) => Ok(()),
        Ok(()) => Box::pin(trash::remove_unused_parent(&pool, &parent.id)).await,
        failed => failed,
    }
}

/// Before a snapshot of a clone goes: if it is the last that shows the parent, the parent has one clone less.
pub(crate) async fn detach_snapshot<C: Cluster>(
    image: &Image<C>,
    snapshot: &Snapshot,
) -> Result<(), Error> {
    let shows = |other: &Snapshot| other.overlap.is_some();
    let others = image.snapshots.iter().filter(|other| other.info.id != snapshot.info.id);
    let header = image.header();
    if !shows(snapshot)
        || others.into_iter().any(shows)
        || image.pool.ask(&header, calls::get_overlap(SnapId::HEAD)).await?.is_some()
    {
        return Ok(());
    }
    let parent = image.pool.ask(&header, calls::get_parent()).await?;
    if parent.exists() { detach_child(image, &parent).await } else { Ok(()) }
}

/// Gives a clone all data of its own, after which it shows nothing of its parent.
pub async fn flatten<C: Cluster>(image: &Image<C>, progress: Progress<'_>) -> Result<(), Error> {
    support::check_maintenance(image)?;
    attached_parent(image).await?.ok_or(Error::NoParent)?;
    perform(image, Operation::Flatten, progress).await.map(drop)
}

/// The parent of the image itself, also if the image has shrunk to show none of it.
async fn attached_parent<C: Cluster>(image: &Image<C>) -> Result<Option<ParentImage>, Failure> {
    let header = image.header();
    if image.pool.ask(&header, calls::get_overlap(SnapId::HEAD)).await?.is_none() {
        return Ok(None);
    }
    Ok(Some(image.pool.ask(&header, calls::get_parent()).await?).filter(ParentImage::exists))
}

/// Flattens an image that may be in use: writes pause only while the parent is detached.
pub(crate) async fn flatten_disk<C: Cluster>(
    disk: &Disk<C>,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let image = disk.image().await?;
    attached_parent(&image).await?.ok_or(Error::NoParent)?;
    let count = image.object_count(image.parent.as_ref().map_or(0, |parent| parent.overlap));
    trim::for_each(0..count, count, progress, |object| disk.copy_up(object)).await?;
    disk.paused(async |image: &Image<C>| detach(image).await).await
}

/// For an image whose own objects have all data: nothing of it shows its parent any more, but for snapshots
/// without the feature deep-flatten.
async fn detach<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    let Some(parent) = attached_parent(image).await? else { return Ok(()) };
    let is_shown = !image.has(features::DEEP_FLATTEN)
        && image.snapshots.iter().any(|snapshot| snapshot.overlap.is_some());
    if !is_shown {
        detach_child(image, &parent).await?;
    }
    Ok(found(image.pool.write(&image.header(), vec![calls::detach_parent()]).await).map(drop)?)
}
