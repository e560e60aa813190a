//! Requests for the sources of copies: an OSD is a client of the source's primary, which may be
//! itself.

use crate::ops::Op;
use crate::ops::copy::CopySource;
use messenger::messages::osd_op::flag;
use messenger::messages::{OsdOp, OsdOpHead};
use types::{Epoch, PgId, ReqId, ShardedPgId, SnapContext, UTime, features};

/// Bits of a request's number below the shard's slot.
const SLOT_SHIFT: u32 = 48;

/// The transaction ID for a request of the shard in `slot`.
pub(super) fn tid(slot: usize, request: u64) -> u64 {
    request | (slot as u64) << SLOT_SHIFT
}

/// The slot and the request of a transaction ID.
pub(super) fn split_tid(tid: u64) -> (usize, u64) {
    ((tid >> SLOT_SHIFT) as usize, tid & ((1 << SLOT_SHIFT) - 1))
}

pub(super) fn request(
    source: CopySource,
    ops: Vec<Op>,
    pg: PgId,
    hash: u32,
    epoch: Epoch,
) -> OsdOp {
    OsdOp {
        head: OsdOpHead { pgid: ShardedPgId::replicated(pg), hash, epoch, flags: flag::READ },
        reqid: ReqId::default(),
        client_inc: 0,
        mtime: UTime::default(),
        locator: source.locator,
        name: source.name,
        ops,
        snap: source.snap,
        snapc: SnapContext::default(),
        retry_attempt: 0,
        features: features::PACIFIC,
    }
}
