//! Changes of an image while other clients may have it open: its lock, who watches it, and telling them.

use crate::calls::lock::{self, Kind, NAME};
use crate::io::{Disk, with_disk};
use crate::{Cluster, Error, Image, ImageRef, Pool, features};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request, Watcher, Watchers};
use std::time::Duration;
use types::enc::versioned;
use types::{Decode, Encode, EntityAddr};

/// For other clients to read the header again.
const PATIENCE: Duration = Duration::from_secs(5);

/// Does `work` while this client has the image's exclusive lock, if the image has that feature; then tells others
/// that the header is another. `work` was decided by what `image` says, which has to be so still.
pub async fn locked<C: Cluster, T>(
    image: &Image<C>,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    crate::support::check_maintenance(image)?;
    let result = if image.has(features::EXCLUSIVE_LOCK) {
        with_disk(&image.pool, ImageRef::Id(&image.id), async |disk: &Disk<C>| {
            disk.locked(async |now: &Image<C>| {
                let facts = |image: &Image<C>| (image.size, image.features, image.context.clone());
                if facts(now) != facts(image) { Err(Error::ChangedMeanwhile) } else { work.await }
            })
            .await
        })
        .await
    } else {
        work.await
    };
    changed(image).await?;
    result
}

/// Tells who has the image open that its header is another, and waits until they have heard it: what they write
/// after that heeds a new snapshot. One that does not answer in time is on its own.
pub async fn changed<C: Cluster>(image: &Image<C>) -> Result<(), Failure> {
    let Pool { id, namespace, cluster } = &image.pool;
    let request = Request::Notify {
        pool: *id,
        nspace: namespace.clone(),
        object: image.header(),
        payload: header_update(),
        timeout: PATIENCE,
    };
    match crate::found(cluster.request(request).await) {
        Err(Failure::TimedOut | Failure::Errno(-110)) => Ok(()),
        told => told.map(drop),
    }
}

/// librbd's `NotifyMessage` for a header that has changed.
fn header_update() -> Bytes {
    const HEADER_UPDATE: u32 = 3;
    let mut out = Vec::new();
    versioned(&mut out, 3, 1, |out| HEADER_UPDATE.encode(out));
    out.into()
}

/// Who has the image `id` open.
pub async fn watchers<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Vec<Watcher>, Failure> {
    let object = crate::image::header_object(id);
    let reply = pool.read(&object, vec![Op::list_watchers()]).await?;
    let watchers = Watchers::from_slice(&reply.output(0).to_bytes());
    watchers.map(|watchers| watchers.0).map_err(|_| Failure::BadReply)
}

/// Blocklists the client at `addr`, and waits for the map that says so. A lock is broken only after this: otherwise
/// its holder would go on writing beside the next one.
pub async fn blocklist<C: Cluster>(cluster: &C, addr: &EntityAddr) -> Result<(), Failure> {
    let Some(sock) = addr.sock else { return Ok(()) };
    let nonce = addr.nonce;
    let cmd =
        format!(r#"{{"prefix":"osd blocklist","blocklistop":"add","addr":"{sock}/{nonce}"}}"#);
    match cluster.request(Request::Command { cmd, input: Default::default() }).await? {
        Completion::Command { result: 0.., .. } => {}
        Completion::Command { result, .. } => return Err(Failure::Errno(result)),
        _ => return Err(Failure::BadReply),
    }
    // What this client sends from now on tells OSDs of the map that has it.
    cluster.request(Request::NewestMap).await.map(drop)
}

/// Puts a lock on a header that a user asks for. `shared`: others may have it with the same tag.
pub fn lock_op(name: &str, shared: Option<&str>) -> Op {
    let kind = if shared.is_some() { Kind::Shared } else { Kind::Exclusive };
    lock::lock(NAME, kind, name, shared.unwrap_or(""), "")
}
