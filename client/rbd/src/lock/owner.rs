//! The owner of an image's exclusive lock, as RADOS records it, and the fencing of a dead owner.
//!
//! The lock belongs to the class `lock` and lies on the header object. Its cookie names the owner's watch, and an owner
//! whose watch is gone is dead.

use crate::calls::lock::{self, Holder, HolderId, Kind, NAME};
use crate::{Cluster, Image, IoError, found, notify};
use objecter::{Completion, Failure, Request, WatchId, Watcher};
use types::EntityAddr;

/// Distinguishes the exclusive lock from a lock of `rbd lock add`.
pub const TAG: &str = "internal";

pub fn cookie(watch: WatchId) -> String {
    format!("auto {}", watch.0)
}

/// Fails with [`IoError::Locked`] if the lock is a user's, which is never handed over.
pub async fn find<C: Cluster>(image: &Image<C>) -> Result<Option<(HolderId, Holder)>, IoError> {
    let Some(lock) = found(image.pool.ask(&image.header(), lock::get_info(NAME)).await)? else {
        return Ok(None);
    };
    let Some((id, holder)) = lock.holders.into_iter().next() else { return Ok(None) };
    if lock.tag != TAG || lock.kind != Kind::Exclusive || !id.cookie.starts_with("auto ") {
        return Err(IoError::Locked);
    }
    Ok(Some((id, holder)))
}

/// Breaks the lock of a dead owner, after blocklisting that client if `must_fence` returns true for it.
/// Returns whether there is a live owner. One for which `is_open_here` holds needs no watch.
pub async fn break_unless_alive<C: Cluster>(
    image: &Image<C>,
    is_open_here: impl FnOnce(&HolderId, &Holder) -> bool,
    must_fence: impl FnOnce(&HolderId, &Holder) -> bool,
) -> Result<bool, IoError> {
    let Some((id, holder)) = find(image).await? else { return Ok(false) };
    if is_open_here(&id, &holder) {
        return Ok(true);
    }

    let addr = holder.addr;
    // The two addresses may differ in their kind.
    let is_owner = |watcher: &Watcher| {
        id.cookie == cookie(WatchId(watcher.cookie))
            && (watcher.addr.sock, watcher.addr.nonce) == (addr.sock, addr.nonce)
    };
    let is_alive = notify::watchers(&image.pool, &image.id).await?.iter().any(is_owner);
    if !is_alive && find(image).await?.is_some_and(|(now, _)| now == id) {
        if must_fence(&id, &holder) {
            blocklist(&image.pool.cluster, &addr).await?;
        }
        found(
            image.pool.write_when_full(&image.header(), vec![lock::break_lock(NAME, &id)]).await,
        )?;
    }
    Ok(is_alive)
}

/// Blocklists the client at `addr`, and waits for the map that lists it. A lock is broken only after this, because its
/// owner may still have writes in flight.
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
    // Later requests of this client carry the epoch of that map, so OSDs have it before they execute them.
    cluster.request(Request::NewestMap).await.map(drop)
}
