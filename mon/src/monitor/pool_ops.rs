//! POOLOP: what librados asks of pools without a command.

use super::{Fx, Held, Monitor};
use crate::commands::{self, Failure, errno};
use crate::log_service::priority;
use messenger::auth::AuthServer;
use messenger::caps::OsdCaps;
use messenger::messages::PoolOp;
use messenger::messages::pool::pool_op as code;
use std::time::Duration;
use types::enc::Encode;
use types::node::ConnId;
use types::time::Now;

/// Clients may ask for snapshots all the time; the log says so often why there are none.
const REFUSALS_EVERY: Duration = Duration::from_secs(60);

impl Monitor {
    pub(super) fn on_pool_op(&mut self, now: Now, conn: ConnId, op: PoolOp, tid: u64, fx: &mut Fx) {
        let is_fenced =
            self.services.osd.view().is_any_blocklisted(&self.sessions[&conn].peer.addrs);
        let done = match self.may_pool_op(conn, &op) {
            _ if is_fenced => Err(Failure::new(errno::ESHUTDOWN, "")),
            false => Err(Failure::new(errno::EPERM, "")),
            true => commands::pool_op(&mut self.services, now, &op),
        };
        let (result, snap) = match done {
            Ok(snap) => (0, snap),
            Err(failure) => {
                self.note_refusal(now, &failure);
                (failure.code, None)
            }
        };
        let data = snap.map(|snap: u64| snap.to_vec().into());
        self.hold(now, conn, Held::PoolOp { result, data, tid }, fx);
    }

    /// The answer to a POOLOP has no place for words.
    fn note_refusal(&mut self, now: Now, failure: &Failure) {
        if !failure.status.is_empty() && now.mono >= self.refusal_at {
            self.refusal_at = now.mono + REFUSALS_EVERY;
            self.note(now, priority::WARN, failure.status.clone());
        }
    }

    /// Who may write to a pool may have snapshots there, without more at monitors: images need them.
    fn may_pool_op(&mut self, conn: ConnId, op: &PoolOp) -> bool {
        let session = &self.sessions[&conn];
        if !matches!(op.op, code::CREATE_UNMANAGED_SNAP | code::DELETE_UNMANAGED_SNAP) {
            return session.may_write("osd");
        }
        let pool = self.services.osd.view().pool_name(op.pool);
        if session.may_manage_snaps(pool) {
            return true;
        }
        let entity = self.services.auth.entity(&session.peer.auth_name);
        let caps = entity.and_then(|entity| OsdCaps::parse(entity.caps.get("osd")?).ok());
        caps.is_some_and(|caps| caps.may_write_to(pool, Some(session.peer.socket.ip())))
    }
}
