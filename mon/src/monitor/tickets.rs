//! Tickets and rotating secrets on open sessions: renewals, and what daemons are sent when the secrets change.

use super::callers::is_remote;
use super::context::Context;
use crate::session::Session;
use messenger::Message;
use messenger::auth::cephx::{self, RotatingSecrets};
use messenger::auth::{AuthMethod, Mode};
use messenger::messages::{self, AuthReply, TypedMessage, internal};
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
        let own = cx.sessions.iter().filter(|(conn, s)| s.osd().is_some() && !is_remote(**conn));
        for conn in own.map(|(conn, _)| *conn).collect::<Vec<_>>() {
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
    let payload = rotating.or(renewed);
    let reply = AuthReply {
        protocol: request.protocol,
        result: if payload.is_some() { 0 } else { errno::EACCES },
        global_id,
        payload: payload.unwrap_or_default().into(),
        text: String::new(),
    };
    Ok(reply.into_message(msg.tid))
}
