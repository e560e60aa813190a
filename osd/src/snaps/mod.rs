//! Snapshots in the request path: which ones a write has to preserve, and which clone a read finds. `trimmer.rs` removes
//! the clones of removed snapshots, and `pruner.rs` their keys in the clone index.

pub mod loss;
pub mod pruner;
#[cfg(test)]
mod tests;
pub mod trimmer;

use crate::client_op::ClientOp;
use crate::context::PgContext;
use crate::ops::clones::At;
use crate::ops::errno;
use crate::ops::info::SnapTime;
use crate::ops::snaps::{find, find_removed};
use maps::pool::pool_flags;
use maps::{OsdMap, PgPool};
use messenger::messages::osd_op::flag;
use seastore::Miss;
use types::SnapId;

/// Whether `snap` names a snapshot, and not an object's head.
fn is_snapshot(snap: SnapId) -> bool {
    !matches!(snap, SnapId::HEAD | SnapId::DIR)
}

/// The pool of a write, if the write has to preserve the pool's snapshots and not those that its client names.
fn pool_with_snapshots<'a>(map: &'a OsdMap, op: &ClientOp) -> Option<&'a PgPool> {
    let is_enforced = op.request.flags & flag::ENFORCE_SNAPC != 0;
    map.pool(op.pg.pool).filter(|pool| pool.has_flag(pool_flags::POOL_SNAPS) && !is_enforced)
}

/// Gives a write its time, and the snapshots of its pool if it has to preserve those.
pub fn set_context(map: &OsdMap, op: &mut ClientOp) {
    let Some(pool) = map.pool(op.pg.pool).filter(|pool| pool.snap_seq > 0) else { return };
    if op.trims.is_none() {
        op.snap_time = SnapTime::after(pool.snap_seq);
    }

    if let Some(pool) = pool_with_snapshots(map, op) {
        let context = &mut op.request.snap_context;
        context.seq = pool.snap_seq;
        context.snaps = pool.snaps.keys().rev().copied().collect();
    }
}

/// Whether a snapshot that the client of a write names is known to have been removed.
pub fn is_removed(cx: &PgContext<'_>, op: &ClientOp, snap: u64) -> bool {
    let queued = cx.view.map.removed_snaps_queue.get(&op.pg.pool);
    let is_queued = queued.is_some_and(|queued| queued.contains(snap));
    (is_queued || cx.hints.is_removed(op.pg.pool, snap))
        && pool_with_snapshots(&cx.view.map, op).is_none()
}

/// Which object shows a read's object at `snap`. Returns `None` if that is not known any more.
fn locate(cx: &PgContext<'_>, op: &ClientOp, snap: SnapId) -> Result<Option<At>, Miss> {
    let (pool, reader) = (op.pg.pool, op.reader(cx.store, 0));
    let queue = cx.view.map.removed_snaps_queue.get(&pool);
    let is_queued = |snap: u64| queue.is_some_and(|queue| queue.contains(snap));
    if !is_queued(snap.0) && !cx.hints.is_removed(pool, snap.0) {
        return find(&reader, snap).map(Some);
    }

    // Nobody can name a removed snapshot of a pool or a file system, but a client's may still be
    // open.
    let is_of_clients =
        |pool: &PgPool| pool.has_flag(pool_flags::SELFMANAGED_SNAPS) && !pool.may_reuse_snap_ids();
    match cx.view.map.pool(pool).is_some_and(is_of_clients) {
        true => find_removed(&reader, snap, |other| !is_queued(other)),
        false if is_queued(snap.0) => Ok(Some(At::Nothing)),
        false => find(&reader, snap).map(Some),
    }
}

/// Directs a read at a snapshot to the clone or head that has its data. Returns `None` if the read has failed or waits.
pub fn resolve(cx: &mut PgContext<'_>, mut op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    let snap = op.request.snap;
    if !is_snapshot(snap) || op.is_write() {
        return Some(op);
    }
    match locate(cx, &op, snap) {
        Ok(at @ (None | Some(At::Nothing))) => {
            // Its reader would take ENOENT for zeros.
            cx.reply(op, if at.is_none() { errno::ESTALE } else { errno::ENOENT });
            return None;
        }
        Ok(Some(At::Head)) => {}
        Ok(Some(At::Clone(id))) => op.request.object.snap = SnapId(id),
        Err(miss) => {
            cx.await_metadata(op, miss);
            return None;
        }
    }
    (op.request.snap, op.resolved_snap) = (SnapId::HEAD, Some(snap));
    Some(op)
}

/// Undoes [`resolve`] for a read that runs again behind writes, because those may make a clone.
pub fn unresolve(op: &mut ClientOp) {
    if let Some(snap) = op.resolved_snap.take() {
        (op.request.snap, op.request.object.snap) = (snap, SnapId::HEAD);
    }
}
