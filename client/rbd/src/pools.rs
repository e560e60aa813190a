//! Pools of images: their preparation, their list of images, and their namespaces.

use crate::calls::directory::{self, DIRECTORY, INFO, NAMESPACES, Source, State, TRASH};
use crate::error::means;
use crate::operations::directory::{check_name, list_trash};
use crate::pool::list_all;
pub use crate::pool::metadata;
use crate::{Cluster, Error, Pool, found};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request};
use std::collections::BTreeMap;

/// The content of [`INFO`] in a pool that is known to support overwrites and self-managed snapshots.
const VALID: &[u8] = b"overwrite validated";

/// Prepares a pool for images. This fails if it has pool snapshots, or does not support overwrites.
pub async fn prepare<C: Cluster>(pool: &Pool<C>) -> Result<(), Failure> {
    let pool = pool.default_namespace();
    let info = found(pool.read(INFO, vec![Op::read(0, 0)]).await)?;
    if info.is_some_and(|reply| reply.output(0).to_bytes() == VALID) {
        return Ok(());
    }
    let snap = match pool.cluster.request(Request::CreateSnapId { pool: pool.id }).await? {
        Completion::SnapId(snap) => snap,
        _ => return Err(Failure::BadReply),
    };
    pool.write(INFO, vec![Op::write_full(Bytes::from_static(b"validate"))]).await?;
    pool.cluster.request(Request::RemoveSnapId { pool: pool.id, snap }).await?;
    pool.write(INFO, vec![Op::write(0, Bytes::from_static(VALID))]).await
}

/// Names and IDs of the images, in order of name. As in librbd, an image whose removal was interrupted is included,
/// because it still takes space and has to be removed again.
pub async fn images<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, String)>, Failure> {
    let listed = list_all(pool, DIRECTORY, directory::list, |(name, _)| name).await?;
    let mut images = BTreeMap::from_iter(listed);
    for (id, removed) in list_trash(pool).await? {
        if removed.source == Source::Removing {
            images.entry(removed.name).or_insert(id);
        }
    }
    Ok(images.into_iter().collect())
}

/// The names of the pool's namespaces for images, in order, without the default one.
pub async fn namespaces<C: Cluster>(pool: &Pool<C>) -> Result<Vec<String>, Failure> {
    list_all(&pool.default_namespace(), NAMESPACES, directory::list_namespaces, String::as_str)
        .await
}

/// Whether the pool has the namespace `name`. It queries the namespace itself, because a key that
/// is limited to it cannot list the others.
pub async fn has_namespace<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<bool, Failure> {
    let pool = Pool { namespace: name.to_owned(), ..pool.clone() };
    let is_ready = vec![directory::assert_state(State::Ready)];
    Ok(!name.is_empty() && found(pool.read(DIRECTORY, is_ready).await)?.is_some())
}

/// Creates the namespace of `pool`.
pub async fn create_namespace<C: Cluster>(pool: &Pool<C>) -> Result<(), Error> {
    check_name(&pool.namespace)?;
    let list = pool.default_namespace();
    let added = list.write(NAMESPACES, vec![directory::add_namespace(&pool.namespace)]).await;
    means(added, &[(17, Error::NamespaceExists)])?;
    let opened = pool.write(DIRECTORY, vec![directory::set_state(State::Ready)]).await;
    if opened.is_err() {
        let ops = vec![directory::remove_namespace(&pool.namespace)];
        let _ = list.write(NAMESPACES, ops).await;
    }
    Ok(opened?)
}

/// Removes the namespace of `pool`, if it has no images.
pub async fn remove_namespace<C: Cluster>(pool: &Pool<C>) -> Result<(), Error> {
    let list = pool.default_namespace();
    if !namespaces(&list).await?.contains(&pool.namespace) {
        return Err(Error::NoSuchNamespace);
    }
    // From here on no image can be added.
    let closed = pool.write(DIRECTORY, vec![directory::set_state(State::Closed)]).await;
    found(closed).or_else(|e| means(Err(e), &[(16, Error::NamespaceInUse)]))?;
    let trash = list_trash(pool).await;
    if !matches!(&trash, Ok(images) if images.is_empty()) {
        pool.write(DIRECTORY, vec![directory::set_state(State::Ready)]).await?;
        return Err(trash.err().map_or(Error::NamespaceInUse, Into::into));
    }
    pool.remove(TRASH).await?;
    let removed = list.write(NAMESPACES, vec![directory::remove_namespace(&pool.namespace)]).await;
    found(removed)?;
    Ok(pool.remove(DIRECTORY).await?)
}
