//! Tickets and rotating secrets on open sessions: renewals, and what daemons are sent when the secrets change.

use super::callers::is_remote;
use super::context::Context;
use crate::session::Session;
use messenger::Message;
use messenger::auth::cephx::{self, RotatingSecrets};
use messenger::auth::{AuthMethod, AuthServer, Mode};
use messenger::messages::revocations::Revocations;
use messenger::messages::{self, AuthReply, TypedMessage, internal};
use messenger::table::PeerInfo;
use std::collections::BTreeMap;
use types::enc::Encode;
use types::node::{ConnId, LogLevel};
use types::{DecodeError, EntityKind, errno};

/// The rotating secrets of OSDs and of metadata servers.
pub type ServiceSecrets = [Option<RotatingSecrets>; 2];

/// The sessions that hold tickets from this monitor.
fn ticket_holders(cx: &Context) -> Vec<ConnId> {
    let holds = |conn: ConnId, session: &Session| {
        !is_remote(conn) && !session.manager && session.peer.method == AuthMethod::Cephx
    };
    cx.sessions.iter().filter(|(conn, s)| holds(**conn, s)).map(|(conn, _)| *conn).collect()
}

/// The OSDs that have their sessions with this monitor.
fn own_osds(cx: &Context) -> Vec<ConnId> {
    let own = cx.sessions.iter().filter(|(conn, s)| s.osd().is_some() && !is_remote(**conn));
    own.map(|(conn, _)| *conn).collect()
}

/// Puts revocations in force, each one tick after it was first seen. By then the command that made
/// it has its reply, which may hold the caller's own new key.
#[derive(Debug, Default)]
pub struct Revoker {
    seen: Revocations,
    in_force: Revocations,
}

impl Revoker {
    /// Tells the OSDs of a change, and returns the sessions to close.
    pub fn on_tick(&mut self, cx: &mut Context) -> Vec<ConnId> {
        let due = std::mem::replace(&mut self.seen, cx.services.auth.revocations());
        if std::mem::replace(&mut self.in_force, due) != self.in_force {
            let message = self.seen.clone().into_message(0);
            own_osds(cx).into_iter().for_each(|conn| cx.send(conn, message.clone()));
        }

        let is_revoked = |peer: &PeerInfo| {
            peer.method == AuthMethod::Cephx
                && [&self.in_force, &self.seen]
                    .iter()
                    .all(|it| it.revoke(&peer.auth_name, &peer.caps))
        };
        let revoked =
            cx.sessions.iter().filter(|(conn, s)| !is_remote(**conn) && is_revoked(&s.peer));
        revoked.map(|(conn, _)| *conn).collect()
    }
}

/// The sessions to close because their tickets are void. Clients and daemons reconnect, and get new tickets with the handshake.
pub fn sessions_with_void_tickets(cx: &mut Context) -> Vec<ConnId> {
    if !cx.services.auth.take_void_tickets() {
        return Vec::new();
    }
    let text = "secrets were rotated before their tickets expired; all sessions authenticate again";
    cx.log_line(LogLevel::Warn, text.into());
    ticket_holders(cx)
}

pub fn service_secrets(cx: &Context) -> ServiceSecrets {
    [EntityKind::Osd, EntityKind::Mds].map(|kind| cx.services.auth.rotating(kind).cloned())
}

/// Sends daemons their secrets if these have changed since `before`. A metadata server asks only when its own clock has
/// reached the end of the current secret, which may be years away if the monitor's clock was wrong.
pub fn push_secrets(cx: &mut Context, before: ServiceSecrets) {
    let [osd, mds] = service_secrets(cx);
    if osd != before[0] {
        for conn in own_osds(cx) {
            send_osd_secrets(cx, conn, 0);
        }
    }
    let Some(secrets) = mds.filter(|mds| Some(mds) != before[1].as_ref()) else { return };
    for conn in ticket_holders(cx) {
        let peer = &cx.sessions[&conn].peer;
        if peer.auth_name.kind == EntityKind::Mds
            && let Some(key) = cx.services.auth.key_in_use(&peer.auth_name)
        {
            let reply = AuthReply {
                protocol: AuthMethod::Cephx as u32,
                result: 0,
                global_id: peer.global_id,
                payload: cephx::mon::rotating_reply(&key, &secrets, &mut cx.rng).into(),
                text: String::new(),
            };
            cx.send(conn, reply.into_message(0));
        }
    }
}

/// Sends an OSD the secrets of its service, but only on an encrypted connection.
pub fn send_osd_secrets(cx: &mut Context, conn: ConnId, tid: u64) {
    let peer = &cx.sessions[&conn].peer;
    if peer.mode != Mode::Secure {
        if peer.method == AuthMethod::Cephx {
            let text = format!("{} gets no secrets: not in secure mode", peer.auth_name);
            cx.log_line(LogLevel::Warn, text);
        }
        return;
    }
    // An OSD that starts can open no ticket before it knows which to refuse.
    cx.send(conn, cx.services.auth.revocations().into_message(0));

    let auth = &mut cx.services.auth;
    let secrets = auth.rotating(EntityKind::Osd).map_or(BTreeMap::new(), |r| r.secrets.clone());
    let key = |(id, secret): (u64, cephx::ExpiringKey)| internal::RotatingKey {
        id,
        key: secret.key.to_vec().into(),
        expires: secret.expires,
    };
    let keys = secrets.into_iter().map(key).collect();
    let reply = internal::RotatingKeysReply { service: EntityKind::Osd as u32, keys };
    cx.send(conn, reply.into_message(tid));
}

/// The reply to a request for new tickets or for rotating secrets.
pub fn renew(cx: &mut Context, conn: ConnId, msg: &Message) -> Result<Message, DecodeError> {
    let request = messages::Auth::from_message(msg)?;
    let peer = &cx.sessions[&conn].peer;
    let global_id = peer.global_id;
    let auth = &mut cx.services.auth;
    let rotating = auth.key_in_use(&peer.auth_name).and_then(|key| {
        let secrets = auth.rotating(peer.auth_name.kind)?;
        cephx::mon::answer_rotating(&request.payload, &key, secrets, &mut cx.rng)
    });
    let renewed = cephx::mon::answer_renewal(
        auth,
        cx.now.wall,
        &mut cx.rng,
        (&peer.auth_name, global_id),
        peer.challenge,
        &request.payload,
    )
    .and_then(Result::ok);
    // A revoked session stays open for a moment, and must not get tickets of the new edition.
    let payload = rotating.or(renewed).filter(|_| !auth.is_revoked(&peer.auth_name, &peer.caps));
    let reply = AuthReply {
        protocol: request.protocol,
        result: if payload.is_some() { 0 } else { errno::EACCES },
        global_id,
        payload: payload.unwrap_or_default().into(),
        text: String::new(),
    };
    Ok(reply.into_message(msg.tid))
}
