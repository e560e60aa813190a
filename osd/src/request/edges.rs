//! An unaligned write needs the old contents of its first and last block. They are read when it arrives, together with
//! those of the other writes to its object, and only that object waits for them.

use crate::client_op::ClientOp;
use crate::context::PgContext;
use messenger::messages::op::OpCode;
use seastore::Miss;

/// The edges of further operations of one request are left to the store's queue.
const OPS_MAX: usize = 16;

/// Begins to read the edge blocks of `op`, and returns the miss of the last one.
pub fn prefetch(cx: &mut PgContext<'_>, op: &ClientOp) -> Option<Miss> {
    if op.has_awaited_edges {
        return None;
    }
    let mut miss = None;
    for write in op.request.ops.iter().take(OPS_MAX) {
        if matches!(write.code, OpCode::WRITE | OpCode::ZERO | OpCode::WRITE_SAME) {
            let extent = write.extent();
            let range = extent.offset..extent.offset.saturating_add(extent.length);
            miss = cx.store.inner_mut().prefetch_edges(&op.request.object, range).or(miss);
        }
    }
    miss
}
