//! What a pool needs before it has images, and its namespaces.

use crate::calls::directory::{self, DIRECTORY, INFO, NAMESPACES, Source, State, TRASH};
use crate::calls::header;
use crate::error::means;
use crate::{Cluster, Error, Pool, found};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request};
use std::collections::BTreeMap;

/// What [`INFO`] says of a pool that has proved to take overwrites and snapshots of single objects.
const VALID: &[u8] = b"overwrite validated";

/// Lets a pool have images. A pool with snapshots of its own cannot, and one that takes no overwrites cannot
/// have data.
pub async fn prepare<C: Cluster>(pool: &Pool<C>) -> Result<(), Failure> {
    let pool = Pool { namespace: String::new(), ..pool.clone() };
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

/// Names or ids per question.
const PAGE: u64 = 1024;

/// All items of a listing in pages; `name` is what the next page starts after.
pub(crate) async fn all<T>(
    mut page: impl AsyncFnMut(&str, u64) -> Result<Vec<T>, Failure>,
    name: impl Fn(&T) -> &str,
) -> Result<Vec<T>, Failure> {
    let mut all: Vec<T> = Vec::new();
    loop {
        let after = all.last().map(|item| name(item).to_owned()).unwrap_or_default();
        let more = match page(&after, PAGE).await {
            Err(Failure::Errno(crate::pool::ENOENT)) => return Ok(all),
            more => more?,
        };
        let is_last = (more.len() as u64) < PAGE;
        all.extend(more);
        if is_last {
            return Ok(all);
        }
    }
}

/// Names and ids of the images, in order of name. As in librbd, an image whose removal was interrupted is included,
/// because it still takes space and has to be removed again.
pub async fn images<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, String)>, Failure> {
    let page = async |after: &str, max| pool.ask(DIRECTORY, directory::list(after, max)).await;
    let mut images: BTreeMap<String, String> =
        all(page, |(name, _)| name).await?.into_iter().collect();
    for (id, removed) in crate::trash::list(pool).await? {
        if removed.source == Source::Removing {
            images.entry(removed.name).or_insert(id);
        }
    }
    Ok(images.into_iter().collect())
}

/// The pool's metadata. Keys that begin with `conf_` are the settings of `rbd config pool set`.
pub async fn metadata<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, String)>, Failure> {
    let pool = Pool { namespace: String::new(), ..pool.clone() };
    let page = async |after: &str, max| pool.ask(INFO, header::list_metadata(after, max)).await;
    all(page, |(key, _)| key).await
}

pub async fn namespaces<C: Cluster>(pool: &Pool<C>) -> Result<Vec<String>, Failure> {
    let pool = Pool { namespace: String::new(), ..pool.clone() };
    let page =
        async |after: &str, max| pool.ask(NAMESPACES, directory::list_namespaces(after, max)).await;
    all(page, String::as_str).await
}

/// Asks the namespace itself, because a key that is limited to it cannot list the others.
pub async fn has_namespace<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<bool, Failure> {
    let pool = Pool { namespace: name.to_owned(), ..pool.clone() };
    let is_ready = vec![directory::assert_state(State::Ready)];
    Ok(!name.is_empty() && found(pool.read(DIRECTORY, is_ready).await)?.is_some())
}

/// Makes the namespace of `pool`.
pub async fn create_namespace<C: Cluster>(pool: &Pool<C>) -> Result<(), Error> {
    crate::create::check_name(&pool.namespace)?;
    let list = Pool { namespace: String::new(), ..pool.clone() };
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
    let list = Pool { namespace: String::new(), ..pool.clone() };
    if !namespaces(&list).await?.contains(&pool.namespace) {
        return Err(Error::NoSuchNamespace);
    }
    // From here on no image can be added.
    let closed = pool.write(DIRECTORY, vec![directory::set_state(State::Closed)]).await;
    found(closed).or_else(|e| means(Err(e), &[(16, Error::NamespaceInUse)]))?;
    let trash = crate::trash::list(pool).await;
    if !matches!(&trash, Ok(images) if images.is_empty()) {
        pool.write(DIRECTORY, vec![directory::set_state(State::Ready)]).await?;
        return Err(trash.err().map_or(Error::NamespaceInUse, Into::into));
    }
    pool.remove(TRASH).await?;
    let removed = list.write(NAMESPACES, vec![directory::remove_namespace(&pool.namespace)]).await;
    found(removed)?;
    Ok(pool.remove(DIRECTORY).await?)
}
