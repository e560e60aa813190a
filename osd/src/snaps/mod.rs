//! Snapshots in the request path: which ones a write has to preserve, and which clone a read finds. `trimmer.rs` removes
//! the clones of removed snapshots, and `pruner.rs` their keys in the clone index.

pub mod pruner;
#[cfg(test)]
mod tests;
pub mod trimmer;

use crate::client_op::ClientOp;
use crate::context::{Hints, Next, PgContext};
use crate::ops::clones::At;
use crate::ops::errno;
use crate::ops::snaps::find;
use maps::pool::pool_flags;
use messenger::messages::osd_op::flag;
use types::SnapId;

/// Whether `snap` names a snapshot, and not an object's head.
fn is_snapshot(snap: SnapId) -> bool {
    !matches!(snap, SnapId::HEAD | SnapId::DIR)
}

/// Sets the snapshots that a write has to preserve: those of the pool if it has pool snapshots, and otherwise those that
/// the client names and that have not been removed.
pub fn set_context(map: &maps::OsdMap, hints: &Hints, op: &mut ClientOp) {
    let Some(pool) = map.pools.get(&op.pg.pool) else { return };
    let context = &mut op.request.snap_context;
    let of_pool = pool.flags & pool_flags::POOL_SNAPS != 0;
    if of_pool && op.request.flags & flag::ENFORCE_SNAPC == 0 {
        context.seq = pool.snap_seq;
        context.snaps = pool.snaps.keys().rev().copied().collect();
    } else {
        let queued = map.removed_snaps_queue.get(&op.pg.pool);
        let is_removed = |snap| {
            queued.is_some_and(|queued| queued.contains(snap)) || hints.is_removed(op.pg.pool, snap)
        };
        context.snaps.retain(|snap| !is_removed(*snap));
    }
}

/// Directs a read at a snapshot to the clone or head that has its data. Returns `None` if the read has failed or waits.
pub fn resolve(cx: &mut PgContext<'_>, mut op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    let snap = op.request.snap;
    if !is_snapshot(snap) || op.is_write() {
        return Some(op);
    }
    let removed = cx.view.map.removed_snaps_queue.get(&op.pg.pool);
    let at = match removed.is_some_and(|removed| removed.contains(snap.0)) {
        true => Ok(At::Nothing),
        false => find(&op.reader(cx.store, 0), snap),
    };
    match at {
        Ok(At::Nothing) => {
            cx.reply(op, errno::ENOENT);
            return None;
        }
        Ok(At::Head) => {}
        Ok(At::Clone(id)) => op.request.object.snap = SnapId(id),
        Err(miss) => {
            cx.pass_on(op, Next::AwaitMetadata(miss));
            return None;
        }
    }
    op.request.snap = SnapId::HEAD;
    Some(op)
}
