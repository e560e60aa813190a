//! The commands on clones. A clone reads from a snapshot of another image, its parent, where it has no data of its own.
//!
//! A clone is registered with its parent, so that the snapshot stays. In format 2 it is listed in the parent's header,
//! and a snapshot that a user removes is hidden until its last clone is gone. In format 1, for clusters with clients older
//! than Mimic, it is listed in the object `rbd_children` of its own pool, and the snapshot has to be protected.

pub use crate::header::settings::Format;

use crate::calls::clones::{self as calls, CHILDREN, Child, ParentImage};
use crate::calls::directory::{self, DIRECTORY};
use crate::calls::features::{self, operation};
use crate::calls::header;
use crate::calls::snapshots::{self, Protection};
use crate::create::{Options, create};
use crate::erased::AnyCluster;
use crate::error::{NEEDS_LAYERING, means};
use crate::header::{image::header_object, support};
use crate::notify::{self, messages::Operation};
use crate::operations::clones::{as_parent, old_children};
use crate::{Cluster, Error, Image, Pool, Progress, compiled, found, trash};
use messenger::Data;
use objecter::{Completion, Failure, Request};
use std::collections::BTreeMap;
use types::SnapId;

/// Whether all clients that the cluster admits support format 2.
async fn supports_format_2<C: Cluster>(cluster: &C) -> Result<bool, Failure> {
    let cmd = r#"{"prefix":"osd get-require-min-compat-client"}"#.to_owned();
    match cluster.request(Request::Command { cmd, input: Data::default() }).await? {
        // The names of releases are in alphabetical order.
        Completion::Command { result: 0, output, .. } => {
            Ok(output.to_bytes().first().is_some_and(|first| *first >= b'm'))
        }
        // This client lacks the capability for the command.
        Completion::Command { .. } => Ok(false),
        _ => Err(Failure::BadReply),
    }
}

/// Creates a clone of `parent`, which is open at a snapshot. Its size is the snapshot's.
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
    let is_format_2 = match format {
        Format::Auto => supports_format_2(&pool.cluster).await?,
        Format::V1 => false,
        Format::V2 => true,
    };
    if !is_format_2 && snapshot.protection != Protection::Protected {
        return Err(Error::NotProtected);
    }
    if !is_format_2 && pool.namespace != parent.pool.namespace {
        return Err(Error::OldClones);
    }
    if options.features & features::LAYERING == 0 {
        return Err(NEEDS_LAYERING);
    }
    let id = create(pool, name, &Options { size: parent.size, ..options.clone() }).await?;
    let child = Child { pool: pool.id, namespace: pool.namespace.clone(), id: id.clone() };
    let attached = attach(parent, pool, &child, is_format_2).await;
    if attached.is_err() {
        let _ = trash::remove_image(pool, name, &|_, _| ()).await;
    }
    attached.map(|()| id)
}

async fn attach<C: Cluster>(
    parent: &Image<C>,
    pool: &Pool<C>,
    child: &Child,
    is_format_2: bool,
) -> Result<(), Error> {
    let header = header_object(&child.id);
    let image = as_parent(parent, parent.at);
    let mut ops = vec![calls::attach_parent(&image, parent.size)];
    if is_format_2 {
        ops.push(header::set_operations(operation::CLONE_CHILD, operation::CLONE_CHILD));
    }
    let metadata = inherited_metadata(parent).await?;
    if !metadata.is_empty() {
        ops.push(header::set_metadata(&metadata));
    }
    pool.write(&header, ops).await?;
    if is_format_2 {
        let op = calls::attach_child(parent.at, child);
        let gone = Error::Open(crate::OpenError::NoSuchSnapshot);
        means(parent.pool.write(&parent.header(), vec![op]).await, &[(2, gone)])?;
        return Ok(notify::changed(parent).await?);
    }
    pool.write(CHILDREN, vec![calls::add_old_child(&image, &child.id)]).await?;
    // The protection may have ended before the clone was listed.
    match parent.pool.ask(&parent.header(), snapshots::get_protection(parent.at)).await? {
        Protection::Protected => Ok(()),
        _ => Err(Error::NotProtected),
    }
}

/// Takes a clone off the list of its parent's snapshot. A hidden snapshot is removed with its last
/// clone, and so is an image that librbd has moved to the trash only because it had clones.
pub async fn detach_child<C: Cluster>(image: &Image<C>, parent: &ParentImage) -> Result<(), Error> {
    compiled::detach_child(&AnyCluster::image(image), parent).await
}

/// The keys and values that users and clients store with an image.
pub async fn metadata<C: Cluster>(image: &Image<C>) -> Result<Vec<(String, String)>, Failure> {
    image.metadata_after("").await
}

/// Keys that begin with `.rbd` are the state of one image.
pub(crate) fn is_inherited(key: &str) -> bool {
    !key.starts_with(".rbd")
}

/// The metadata that a clone or a copy gets.
pub async fn inherited_metadata<C: Cluster>(
    image: &Image<C>,
) -> Result<BTreeMap<String, String>, Failure> {
    Ok(metadata(image).await?.into_iter().filter(|(key, _)| is_inherited(key)).collect())
}

/// The clones of a snapshot in all pools, in order of pool.
pub async fn children<C: Cluster>(image: &Image<C>, id: SnapId) -> Result<Vec<Child>, Failure> {
    let mut children = crate::operations::clones::Children::of(image, id).await?.alive;
    children.extend(old_children(image, id).await?.found);
    Ok(children.into_iter().collect())
}

/// The name of an image, and whether it is in the trash.
pub async fn name_of<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(String, bool), Failure> {
    if let Some(name) = found(pool.ask(DIRECTORY, directory::name_of_id(id)).await)? {
        return Ok((name, false));
    }
    let removed = found(pool.ask(directory::TRASH, directory::get_trash(id)).await)?;
    Ok((removed.map_or_else(String::new, |removed| removed.name), true))
}

/// Copies the parent's data into a clone, and detaches the clone from its parent.
pub async fn flatten<C: Cluster>(image: &Image<C>, progress: Progress<'_>) -> Result<(), Error> {
    support::check_maintenance(image)?;
    compiled::perform(&AnyCluster::image(image), Operation::Flatten, progress).await.map(drop)
}
