//! Reads from the tail, in pools with chain or splay replication.
//!
//! The tail is the last replica of the acting set. It serves a read only if the primary would give the same reply, and
//! otherwise the read is sent to the primary. Operations of one client on one object keep their order, because a read goes
//! to the tail only while it is the only one in flight.

use super::{Objecter, OpSpec, Tid};
use maps::Mapping;
use maps::replication::Scheme;
use messenger::messages::op::OpCode;
use messenger::messages::osd_op::flag;
use types::{OsdId, SnapId};

pub(super) fn tail_of(mapping: &Mapping) -> Option<OsdId> {
    let replicas = mapping.acting_osds().filter(|osd| Some(*osd) != mapping.primary());
    replicas.last().or(mapping.primary())
}

/// Whether a replica can serve `spec`, and its caller has not chosen otherwise.
fn is_plain_read(spec: &OpSpec) -> bool {
    let is_read = |code| matches!(code, OpCode::READ | OpCode::SPARSE_READ | OpCode::STAT);
    let is_ordinary = spec.snap == SnapId::HEAD
        && spec.flags & (flag::RWORDERED | flag::BALANCE_READS | flag::WRITE) == 0;
    is_ordinary && !spec.ops.is_empty() && spec.ops.iter().all(|op| is_read(op.code))
}

impl Objecter {
    /// Decides whether a new operation goes to the tail. Returns true if it has recalled an earlier read of the same object
    /// from there, which has to reach the primary first.
    pub(super) fn choose_tail(&mut self, tid: Tid) -> bool {
        let Some(spec) = self.ops.get(&tid).map(|op| &op.spec) else { return false };
        let pool = self.map.as_ref().and_then(|map| map.pool(spec.locator.pool));
        let reads_tail = pool.is_some_and(|pool| Scheme::of(pool) != Scheme::PrimaryCopy);
        self.has_read_tail |= reads_tail;
        if !self.has_read_tail {
            return false;
        }
        let mut earlier = self.ops.range(..tid).rev();
        match earlier.find(|(_, op)| op.spec.name == spec.name && op.spec.locator == spec.locator) {
            Some((&read, op)) if op.is_for_tail => {
                self.set_tail(read, false);
                self.recall(read);
                return true;
            }
            None if reads_tail && is_plain_read(spec) => self.set_tail(tid, true),
            _ => {}
        }
        false
    }

    fn set_tail(&mut self, tid: Tid, is_for_tail: bool) {
        let Some(op) = self.ops.get_mut(&tid) else { return };
        op.is_for_tail = is_for_tail;
        op.flags =
            op.flags & !flag::BALANCE_READS | if is_for_tail { flag::BALANCE_READS } else { 0 };
    }
}
