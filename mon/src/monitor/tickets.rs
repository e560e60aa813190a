//! What a monitor does when deadlines move and rotating secrets change.

use super::callers::is_remote;
use super::{Fx, Monitor};
use crate::log_service::priority;
use crate::session::Session;
use messenger::auth::cephx::{self, RotatingSecrets};
use messenger::auth::{AuthMethod, AuthServer};
use messenger::messages::{AuthReply, TypedMessage};
use types::EntityKind;
use types::node::{ConnId, LogLevel};
use types::time::Now;

/// The rotating secrets of OSDs and of metadata servers.
pub(super) type ServiceSecrets = [Option<RotatingSecrets>; 2];

impl Monitor {
    /// Runs [`crate::services::Services::follow_clock`], and returns whether the clock has jumped.
    pub(super) fn follow_clock(&mut self, now: Now) -> bool {
        let Some(jump) = self.services.follow_clock(now) else { return false };
        if jump.is_measured {
            let (name, seconds) = (&self.services.mon.name, jump.seconds());
            let text = format!("the clock of mon.{name} jumped by {seconds:+} s");
            self.note(now, priority::WARN, text);
        }
        true
    }

    /// The sessions that hold tickets from this monitor.
    fn ticket_holders(&self) -> Vec<ConnId> {
        let holds = |conn: ConnId, session: &Session| {
            !is_remote(conn) && !session.manager && session.peer.method == AuthMethod::Cephx
        };
        self.sessions.iter().filter(|(conn, s)| holds(**conn, s)).map(|(conn, _)| *conn).collect()
    }

    /// Closes the sessions if their tickets are void. Clients and daemons reconnect, and get new tickets with the handshake.
    pub(super) fn replace_void_tickets(&mut self, now: Now, fx: &mut Fx) {
        if !self.services.auth.take_void_tickets() {
            return;
        }
        let text =
            "secrets were rotated before their tickets expired; all sessions authenticate again";
        self.log_line(LogLevel::Warn, text.into(), fx);
        for conn in self.ticket_holders() {
            self.close_session(now, conn, fx);
        }
    }

    pub(super) fn service_secrets(&self) -> ServiceSecrets {
        [EntityKind::Osd, EntityKind::Mds].map(|kind| self.services.auth.rotating(kind).cloned())
    }

    /// Sends daemons their secrets if these have changed since `before`. A metadata server asks only when its own clock has
    /// reached the end of the current secret, which may be years away if the monitor's clock was wrong.
    pub(super) fn push_secrets(&mut self, now: Now, before: ServiceSecrets, fx: &mut Fx) {
        let [osd, mds] = self.service_secrets();
        if osd != before[0] {
            self.push_rotating_keys(now, fx);
        }
        let Some(secrets) = mds.filter(|mds| Some(mds) != before[1].as_ref()) else { return };
        for conn in self.ticket_holders() {
            let peer = &self.sessions[&conn].peer;
            if peer.auth_name.kind == EntityKind::Mds
                && let Some(entity) = self.services.auth.entity(&peer.auth_name)
            {
                let reply = AuthReply {
                    protocol: AuthMethod::Cephx as u32,
                    result: 0,
                    global_id: peer.global_id,
                    payload: cephx::mon::rotating_reply(&entity.key, &secrets).into(),
                    text: String::new(),
                };
                self.send(now, conn, reply.into_message(0), fx);
            }
        }
    }
}
