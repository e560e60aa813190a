//! The reads that every monitor answers from its own state: authentication, subscriptions, the MonMap and ticket
//! renewals. On a monitor that does not lead, each waits for a [barrier](crate::barrier).

use super::{Fx, Monitor};
use crate::barrier::Read;
use crate::log_service;
use messenger::Message;
use messenger::messages::{SubscribeItem, kind};
use types::node::{ConnId, Input};
use types::time::Now;

/// Whether a subscriber takes the first reply for the current state. One that names a version, or follows the cluster
/// log, gets a stream that can only be late.
pub(super) fn asks_for_newest(what: &str, item: SubscribeItem) -> bool {
    what == "config" || item.start == 0 && log_service::followed(what).is_none()
}

impl Monitor {
    /// Holds a client's proof of its key while the keys may be stale. Returns any other input.
    pub(super) fn hold_proof(&mut self, now: Now, input: Input<()>) -> Option<Input<()>> {
        let barrier = self.barriers.of_accept();
        match input {
            Input::Accepted { .. } => self.barriers.on_accepted(),
            Input::Received { conn, .. }
                if !self.barriers.has_passed(barrier) && self.messenger.awaits_proof(conn) =>
            {
                self.barriers.hold(now.mono, barrier, conn, Read::Proof(input));
                return None;
            }
            _ => {}
        }
        Some(input)
    }

    /// Takes a request that is not for the leader.
    pub(super) fn on_local_request(
        &mut self,
        now: Now,
        conn: ConnId,
        (msg, charge): (Message, usize),
        fx: &mut Fx,
    ) {
        let is_read = matches!(msg.kind, kind::MON_GET_MAP | kind::AUTH);
        let request = Read::Request(msg, charge);
        if is_read && !self.log.leads(now.mono) {
            let barrier = self.barriers.begin();
            return self.barriers.hold(now.mono, barrier, conn, request);
        }
        self.answer_read(now, conn, request, fx);
    }

    /// Pauses a session's subscriptions until the state is known to be current.
    pub(super) fn hold_subscriptions(&mut self, now: Now, conn: ConnId) {
        if let Some(session) = self.sessions.get_mut(conn).filter(|_| !self.log.leads(now.mono)) {
            session.barrier = self.barriers.begin();
            self.barriers.hold(now.mono, session.barrier, conn, Read::Subscriptions);
        }
    }

    /// Answers the reads whose barriers have passed.
    pub(super) fn answer_reads(&mut self, now: Now, fx: &mut Fx) {
        let reads = match self.log.leads(now.mono) {
            true => self.barriers.pass_all(),
            false => self.barriers.pass(self.log.committed()),
        };
        for (conn, read) in reads {
            self.answer_read(now, conn, read, fx);
        }
    }

    fn answer_read(&mut self, now: Now, conn: ConnId, read: Read, fx: &mut Fx) {
        match read {
            Read::Proof(input) => self.on_connection(now, input, fx),
            Read::Subscriptions => self.publish_to(now, conn, fx),
            Read::Request(msg, charge) => {
                self.on_message(now, conn, msg, fx);
                self.messenger.release(conn, charge, fx);
            }
        }
    }

    /// Closes the sessions whose reads have waited too long, so that their clients try another monitor. A handshake
    /// continues instead, because `ceph ping` and `ceph tell` have to reach a monitor that lags. Such a connection is
    /// *unconfirmed*, and any other request closes it.
    pub(super) fn expire_reads(&mut self, now: Now, fx: &mut Fx) {
        for (conn, read) in self.barriers.expire(now.mono) {
            let Read::Proof(input) = read else {
                self.close_session(now, conn, fx);
                continue;
            };
            self.barriers.set_unconfirmed(now.mono, conn);
            self.services.auth.may_be_stale = true;
            self.on_connection(now, input, fx);
            self.services.auth.may_be_stale = false;
        }
        for conn in self.barriers.expire_unconfirmed(now.mono) {
            self.close_session(now, conn, fx);
        }
    }

    /// Whether an unconfirmed connection asks for more than this monitor's own view. librados begins every connection
    /// with a request for the MonMap, which waits for a barrier as usual.
    pub(super) fn exceeds_unconfirmed(&self, conn: ConnId, msg: &Message) -> bool {
        self.barriers.is_unconfirmed(conn)
            && !matches!(msg.kind, kind::PING | kind::COMMAND | kind::MON_GET_MAP)
    }
}
