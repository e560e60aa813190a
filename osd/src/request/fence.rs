//! Applies the fence of [`crate::pg::fence`] to requests.

use crate::client_op::ClientOp;
use crate::context::PgContext;
use crate::pg::fence::{RecentWrites, Write};
use messenger::messages::fence::{Fence, REFUSED};

/// Returns the write `op` unless its fence refuses it. A write that waits without a lock is checked
/// again.
pub fn check(cx: &mut PgContext<'_>, mut op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    let Some(fence) = Fence::of(&op.request.ops) else { return Some(op) };
    let now = cx.now.mono;
    if recent_writes(cx).admits(now, fence, write_of(&op), op.retry_attempt != 0) {
        return Some(op);
    }
    renew_token(cx, &mut op);
    cx.reply(op, REFUSED);
    None
}

/// Records a write that enters the log.
pub fn record(cx: &mut PgContext<'_>, op: &ClientOp) {
    let now = cx.now.mono;
    if let Some(recent) = cx.pg.recent_writes() {
        recent.record(now, write_of(op));
    }
}

/// Puts the current token into the fence of `op`, which its reply repeats.
pub fn renew_token(cx: &mut PgContext<'_>, op: &mut ClientOp) {
    if let Some(fence) = Fence::of(&op.request.ops) {
        let now = cx.now.mono;
        op.request.ops[0] = Fence { token: recent_writes(cx).token(now), ..fence }.to_op();
    }
}

fn write_of(op: &ClientOp) -> Write {
    Write::new(op.request.reqid, op.hash, &op.request.ops)
}

fn recent_writes<'a>(cx: &'a mut PgContext<'_>) -> &'a mut RecentWrites {
    let (now, epoch, seed) = (cx.now.mono, cx.view.map.epoch, cx.pg.id().seed);
    cx.pg.recent_writes().get_or_insert_with(|| Box::new(RecentWrites::new(now, epoch, seed)))
}
