//! What the [scheduler](crate::scheduler) needs to know of clients' requests: which tenant a request has, what it costs,
//! and which requests may not wait.

use crate::client_op::ClientOp;
use crate::context::Step;
use crate::map::View;
use crate::observe::{Kind, Stage};
use crate::ops::kinds::op_writes;
use crate::scheduler::{Name, Request, Ticket};
use messenger::messages::op::{Op, OpCode, watch_op};
use messenger::messages::qos::NAME_BYTES_MAX;
use std::time::Duration;
use types::Instant;

/// A waiting request keeps a receive buffer alive, so it counts as at least this much memory.
pub(super) const REQUEST_MEMORY_MIN: usize = 16 << 10;
/// The most that a request counts as reading or writing.
const BYTES_MAX: u64 = 128 << 20;
/// A larger request to lock or to notify counts like any other. Those of librbd have 200 bytes.
const EXEMPT_BYTES_MAX: usize = 512;
const EXEMPT_OPS_MAX: usize = 8;

/// What waits in the scheduler, with the index of its shard.
#[derive(Debug)]
pub(super) enum Work {
    Op(usize, Box<ClientOp>),
    Step(usize, Step),
}

impl Work {
    pub fn op(&self) -> Option<&ClientOp> {
        match self {
            Self::Op(_, op) => Some(op),
            Self::Step(..) => None,
        }
    }
}

/// Returns the waiting attempt of the same request whose place `op` may take.
///
/// An earlier request for the object may have been dropped and resent, and then waits further back. `op` must not pass it.
pub(super) fn replaced_by<'a>(
    op: &ClientOp,
    waiting: impl Iterator<Item = &'a mut Work>,
) -> Option<&'a mut Box<ClientOp>> {
    let own = op.request.reqid;
    let mut place = None;
    for work in waiting {
        let Work::Op(_, other) = work else { continue };
        let id = other.request.reqid;
        let is_of_client =
            id.name == own.name || other.request.caller.name == op.request.caller.name;
        if other.hash == op.hash && is_of_client && id.tid <= own.tid {
            let is_same = id == own && other.input_bytes() == op.input_bytes();
            place = is_same.then_some(other);
        }
    }
    place
}

/// Prepares a request that has waited for its shard.
pub(super) fn resume(
    now: Instant,
    op: &mut ClientOp,
    ticket: Option<Ticket>,
    limit_wait: Duration,
) {
    op.origin.ticket = ticket;
    // The wait for a limit is not the OSD's latency, and makes no slow operation.
    for stage in [Stage::Received, Stage::Parsed] {
        if let Some(at) = op.track.stamps.get(stage) {
            op.track.stamps.mark_again(stage, (at + limit_wait).min(now));
        }
    }
}

/// The tenant: the image if the object is named `rbd_data.IMAGE.NUMBER`, and otherwise the client's key.
#[inline]
pub(super) fn name_of(op: &ClientOp) -> Name<'_> {
    /// With its dot. Only the old format of images has other lengths.
    const NUMBER_BYTES: usize = 17;
    let object = &op.request.object;
    let image = object.name.as_bytes().strip_prefix(b"rbd_data.").and_then(|rest| {
        let usual = rest.len().checked_sub(NUMBER_BYTES).filter(|at| rest[*at] == b'.');
        let end = usual.or_else(|| rest.iter().rposition(|byte| *byte == b'.'))?;
        (end <= NAME_BYTES_MAX).then(|| &rest[..end])
    });
    let name = image.unwrap_or_else(|| op.key.as_bytes());
    Name { pool: op.pg.pool, namespace: object.nspace.as_bytes(), is_image: image.is_some(), name }
}

#[inline]
pub(super) fn request_of(op: &ClientOp) -> Request {
    let (mut in_bytes, mut out_bytes) = (0, 0);
    for part in &op.request.ops {
        let length = || part.extent().length.min(BYTES_MAX);
        match part.code {
            OpCode::READ | OpCode::SYNC_READ | OpCode::SPARSE_READ => {
                out_bytes += Some(length()).filter(|length| *length > 0).unwrap_or(BYTES_MAX)
            }
            // A fenced write that only fetches its token has no data, and pays for its next attempt.
            OpCode::WRITE | OpCode::WRITE_SAME => in_bytes += length().max(part.input.len() as u64),
            _ => in_bytes += part.input.len() as u64,
        }
    }
    Request {
        in_bytes: in_bytes.min(BYTES_MAX),
        out_bytes: out_bytes.min(BYTES_MAX),
        is_write: op.track.kind != Kind::Read,
        received: op.track.stamps.received(),
        id: op.track.id,
    }
}

/// Whether a request is never throttled: it only watches, notifies or locks, or it deletes in a full pool.
#[inline]
pub(super) fn is_exempt(view: &View, op: &ClientOp) -> bool {
    let is_small =
        || op.request.ops.len() <= EXEMPT_OPS_MAX && op.input_bytes() <= EXEMPT_BYTES_MAX as _;
    op.request.ops.iter().all(|part| match part.code {
        OpCode::WATCH | OpCode::LIST_WATCHERS => true,
        OpCode::NOTIFY | OpCode::NOTIFY_ACK => is_small(),
        OpCode::CALL => part.args[0] == 4 && part.input.starts_with(b"lock") && is_small(),
        OpCode::DELETE => view.map.is_pool_full(op.pg.pool),
        _ => false,
    })
}

/// Whether an exempt operation may pass earlier requests for its object. A watch that waited behind them would time out.
pub(super) fn is_unordered(op: &Op) -> bool {
    match op.code {
        OpCode::WATCH => !op_writes(op) || op.args[16] == watch_op::RECONNECT,
        code => code == OpCode::NOTIFY_ACK,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{PgId, PoolId};

    fn attempt(tid: u64) -> ClientOp {
        let pg = PgId { pool: PoolId(1), seed: 0 };
        let mut op = ClientOp::own(pg, crate::pg::meta_object(pg), Instant::ZERO);
        op.request.reqid.tid = tid;
        op
    }

    #[test]
    fn a_resent_request_takes_no_place_ahead_of_an_earlier_one() {
        let has_place = |tids: &[u64]| {
            let mut waiting =
                Vec::from_iter(tids.iter().map(|tid| Work::Op(0, attempt(*tid).into())));
            replaced_by(&attempt(2), waiting.iter_mut()).is_some()
        };
        assert!(has_place(&[1, 2, 3]) && has_place(&[2, 1, 2]));
        assert!(!has_place(&[1, 3]) && !has_place(&[2, 1]));
    }
}
