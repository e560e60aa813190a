//! Pool operations: the `POOLOP` messages with which librados creates and deletes pools and snapshots without a command.

use super::context::Context;
use super::proposer::Held;
use crate::commands::{self, Failure, errno};
use crate::log_service::priority;
use messenger::Message;
use messenger::auth::AuthServer;
use messenger::caps::OsdCaps;
use messenger::messages::pool::pool_op as code;
use messenger::messages::{PoolOp, TypedMessage};
use std::time::Duration;
use types::enc::Encode;
use types::node::ConnId;
use types::{DecodeError, Instant};

/// The reply cannot carry the reason for a refusal, so the cluster log gets it, at most once in this period.
const REFUSALS_EVERY: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct PoolOps {
    next_refusal_at: Instant,
}

impl PoolOps {
    pub fn on_message(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        msg: &Message,
    ) -> Result<Held, DecodeError> {
        let op = PoolOp::from_message(msg)?;
        let is_fenced = cx.services.osd.view().is_any_blocklisted(&cx.sessions[&conn].peer.addrs);
        let done = match is_allowed(cx, conn, &op) {
            _ if is_fenced => Err(Failure::new(errno::ESHUTDOWN, "")),
            false => Err(Failure::new(errno::EPERM, "")),
            true => commands::pool_op(&mut cx.services, cx.now, &op),
        };
        let (result, snap) = match done {
            Ok(snap) => (0, snap),
            Err(failure) => {
                if !failure.status.is_empty() && cx.now.mono >= self.next_refusal_at {
                    self.next_refusal_at = cx.now.mono + REFUSALS_EVERY;
                    cx.note(priority::WARN, failure.status);
                }
                (failure.code, None)
            }
        };
        let data = snap.map(|snap: u64| snap.to_vec().into());
        Ok(Held::PoolOp { result, data, tid: msg.tid })
    }
}

/// A client that may write to a pool may also manage its self-managed snapshots, because images need them.
fn is_allowed(cx: &mut Context, conn: ConnId, op: &PoolOp) -> bool {
    let session = &cx.sessions[&conn];
    if !matches!(op.op, code::CREATE_UNMANAGED_SNAP | code::DELETE_UNMANAGED_SNAP) {
        return session.may_write("osd");
    }
    let pool = cx.services.osd.view().pool_name(op.pool);
    if session.may_manage_snaps(pool) {
        return true;
    }
    let entity = cx.services.auth.entity(&session.peer.auth_name);
    let caps = entity.and_then(|entity| OsdCaps::parse(entity.caps.get("osd")?).ok());
    caps.is_some_and(|caps| caps.may_write_to(pool, Some(session.peer.socket.ip())))
}
