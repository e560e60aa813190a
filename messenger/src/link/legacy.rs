//! The legacy protocol, msgr v1, as monitors and OSDs speak it to clients (docs/ceph-protocol.md#legacy-protocol).
//!
//! The kernel's rbd driver uses it by default. Only the accepting end exists, and only for lossy sessions: our
//! daemons and our client use msgr2. The protocol has no encryption, so it counts as crc mode, and a service that
//! requires secure mode refuses it.
//!
//! A connection exchanges banners, then connect requests and replies ([`connect`]), then tagged messages
//! ([`stream`]). An OSD checks the client's ticket in the connect exchange and signs every message afterwards. A
//! monitor accepts the connection first and authenticates the client with MAuth messages (`mon_auth.rs`). In both
//! cases the node learns of the session only when the client is authenticated, as with msgr2.

pub mod connect;
mod mon_auth;
pub mod stream;

use crate::api::{CloseCause, MessengerConfig};
use crate::auth::cephx::authorizer::{self, Checked};
use crate::auth::crypto::MessageSigner;
use crate::auth::none::NoneRequest;
use crate::auth::{AuthMethod, AuthName, Mode, PeerCaps};
use crate::frame::CONTROL_BYTES_MAX;
use crate::link::{Identity, LinkContext, LinkEvent, Next};
use crate::messages::{Auth, TypedMessage, kind};
use bytes::{Buf, Bytes, BytesMut};
use connect::{Connect, ConnectReply, ReplyTag};
use mon_auth::MonAuth;
use rand_chacha::rand_core::Rng;
use std::net::SocketAddr;
use stream::{Item, MessageStream};
use types::addr::LEGACY_ADDR_BYTES;
use types::enc::{Decode, Encode, Reader};
use types::{AddrKind, EntityAddr, EntityKind, features};

pub const BANNER: &[u8; 9] = b"ceph v027";
/// Features that a client needs besides those that msgr2 requires. Maps are encoded only in their Nautilus
/// form, and signatures only in their second version. Linux has all of these since 5.11.
const FEATURES_REQUIRED: u64 =
    features::MSG_ADDR2 | features::SERVER_NAUTILUS | features::MSG_AUTH | features::CEPHX_V2;
/// Connect requests, messages and keepalives that a client may send before it is authenticated. Each may cause
/// a reply, so this bounds the send queue of a stranger.
const UNAUTHENTICATED_ITEMS_MAX: u32 = 32;

/// An authenticated client.
#[derive(Debug)]
pub struct Client {
    pub identity: Identity,
    /// The address by which it is listed as a watcher and blocklisted.
    pub addr: EntityAddr,
    /// Features that both ends have.
    pub features: u64,
}

enum State {
    Banner,
    /// `challenge` is the one that was sent in answer to the client's first authorizer.
    Connect {
        challenge: Option<u64>,
    },
    MonAuth(MonAuth),
    Ready,
}

/// The result of one step of the handshake.
enum Progress {
    /// No step is possible before the buffer holds this number of bytes.
    Wants(usize),
    Continue,
    Authenticated(Identity),
}

/// The accepting end of one connection. It does no I/O.
pub(crate) struct LegacyLink {
    state: State,
    stream: MessageStream,
    our_addr: EntityAddr,
    our_features: u64,
    features_required: u64,
    /// The client's end of the TCP connection.
    socket: SocketAddr,
    client_addr: EntityAddr,
    client_features: u64,
    unauthenticated_items: u32,
}

impl LegacyLink {
    /// Returns `None` unless the port of `local` is that of our legacy address.
    pub fn accept(config: &MessengerConfig, local: SocketAddr, peer: SocketAddr) -> Option<Self> {
        let our_addr = *config.addrs.legacy()?;
        (our_addr.sock?.port() == local.port()).then(|| Self {
            state: State::Banner,
            stream: MessageStream::new(config.name),
            our_addr,
            our_features: config.features,
            features_required: config.features_required_of_clients | FEATURES_REQUIRED,
            socket: peer,
            client_addr: EntityAddr::default(),
            client_features: 0,
            unauthenticated_items: 0,
        })
    }

    /// Sends our banner. The client waits for it before it sends its own address.
    pub fn start(&self, out: &mut Vec<Bytes>) {
        let mut banner = BANNER.to_vec();
        self.our_addr.encode_legacy(&mut banner);
        EntityAddr::legacy(self.socket, 0).encode_legacy(&mut banner);
        out.push(banner.into());
    }

    pub fn stream(&self) -> &MessageStream {
        &self.stream
    }

    pub fn stream_mut(&mut self) -> &mut MessageStream {
        &mut self.stream
    }

    /// As [`crate::link::Link::next`].
    pub fn next(
        &mut self,
        cx: &mut LinkContext<'_>,
        buf: &mut BytesMut,
    ) -> Result<Next, CloseCause> {
        loop {
            let progress = match self.state {
                State::Banner => self.read_banner(buf)?,
                State::Connect { challenge } => self.read_connect(cx, buf, challenge)?,
                State::MonAuth(_) => self.read_mon_auth(cx, buf)?,
                State::Ready => return self.read_message(cx, buf),
            };
            match progress {
                Progress::Wants(bytes) => return Ok(Next::Wants(bytes)),
                Progress::Continue => self.unauthenticated_items += 1,
                Progress::Authenticated(identity) => {
                    self.state = State::Ready;
                    self.stream.limit_messages(None);
                    let features = self.client_features & self.our_features;
                    let client = Client { identity, addr: self.client_addr, features };
                    return Ok(Next::Event(LinkEvent::LegacyClient(Box::new(client))));
                }
            }
            if self.unauthenticated_items > UNAUTHENTICATED_ITEMS_MAX {
                return Err(CloseCause::Protocol("too many authentication attempts"));
            }
        }
    }

    fn read_banner(&mut self, buf: &mut BytesMut) -> Result<Progress, CloseCause> {
        const LEN: usize = BANNER.len() + LEGACY_ADDR_BYTES;
        let Some(bytes) = buf.get(BANNER.len()..LEN) else { return Ok(Progress::Wants(LEN)) };
        let told = EntityAddr::decode_legacy(&mut Reader::new(bytes))
            .map_err(|_| CloseCause::Protocol("banner address"))?;
        // The kernel sends its address before it has learned its IP address from our banner.
        let sock = told.sock.filter(|sock| !sock.ip().is_unspecified());
        let sock = sock.unwrap_or(SocketAddr::new(self.socket.ip(), 0));
        self.client_addr = EntityAddr { kind: AddrKind::Any, nonce: told.nonce, sock: Some(sock) };
        self.state = State::Connect { challenge: None };
        buf.advance(LEN);
        Ok(Progress::Continue)
    }

    fn read_connect(
        &mut self,
        cx: &mut LinkContext<'_>,
        buf: &mut BytesMut,
        challenge: Option<u64>,
    ) -> Result<Progress, CloseCause> {
        let Some(fixed) = buf.get(..Connect::BYTES) else {
            return Ok(Progress::Wants(Connect::BYTES));
        };
        let request = Connect::from_slice(fixed).expect("any bytes of this length are a request");
        let authorizer_len = request.authorizer_len as usize;
        if authorizer_len > CONTROL_BYTES_MAX {
            return Err(CloseCause::Protocol("authorizer length"));
        }
        let len = Connect::BYTES + authorizer_len;
        if buf.len() < len {
            return Ok(Progress::Wants(len));
        }
        let bytes = buf.split_to(len);
        self.client_features = request.features;
        self.state = State::Connect { challenge: None };
        let mut reply = ConnectReply {
            tag: ReplyTag::Ready,
            features: self.our_features,
            connect_seq: request.connect_seq.wrapping_add(1),
            protocol_version: connect::protocol_version(cx.auth.service()),
            authorizer: Vec::new(),
        };
        let identity =
            self.on_connect(cx, &request, &bytes[Connect::BYTES..], challenge, &mut reply);
        match reply.tag {
            ReplyTag::BadAuthorizer => cx.note_auth_refused(types::errno::EACCES),
            ReplyTag::BadProtocolVersion => {
                *cx.refusal = Some(CloseCause::Protocol("msgr v1 version, or not a client"))
            }
            // The client reports which of these it lacks.
            ReplyTag::Features => {
                reply.features = request.features & self.our_features | self.features_required;
                *cx.refusal =
                    Some(CloseCause::MissingFeatures(self.features_required & !request.features));
            }
            _ => {}
        }
        cx.out.push(reply.to_vec().into());
        Ok(identity.map_or(Progress::Continue, Progress::Authenticated))
    }

    /// Decides the reply's tag and authorizer. Returns the client if its authorizer has proved who it is.
    fn on_connect(
        &mut self,
        cx: &mut LinkContext<'_>,
        request: &Connect,
        authorizer: &[u8],
        challenge: Option<u64>,
        reply: &mut ConnectReply,
    ) -> Option<Identity> {
        let is_client = request.host_type == EntityKind::Client as u32;
        if !is_client || request.protocol_version != reply.protocol_version {
            reply.tag = ReplyTag::BadProtocolVersion;
        } else if !features::has(request.features, self.features_required) {
            reply.tag = ReplyTag::Features;
        } else if !cx.auth.modes(EntityKind::Client).contains(&Mode::Crc) {
            reply.tag = ReplyTag::BadAuthorizer;
        } else if cx.auth.service() == EntityKind::Mon {
            self.state = State::MonAuth(MonAuth::default());
            self.stream.limit_messages(Some(CONTROL_BYTES_MAX));
        } else {
            let method = AuthMethod::from_u32(request.authorizer_protocol);
            let method = method.filter(|m| cx.auth.methods(EntityKind::Client).contains(m));
            return self.check_authorizer(cx, method, authorizer, challenge, reply);
        }
        None
    }

    fn check_authorizer(
        &mut self,
        cx: &mut LinkContext<'_>,
        method: Option<AuthMethod>,
        authorizer: &[u8],
        sent: Option<u64>,
        reply: &mut ConnectReply,
    ) -> Option<Identity> {
        reply.tag = ReplyTag::BadAuthorizer;
        if method? == AuthMethod::None {
            let shown = NoneRequest::from_slice(authorizer).ok()?;
            reply.tag = ReplyTag::Ready;
            return Some(unproven(shown.name, shown.global_id));
        }
        let fresh = cx.rng.next_u64();
        match authorizer::check(cx.auth, authorizer, sent, fresh, 0, cx.rng).ok()? {
            Checked::Challenge { payload } => {
                (reply.tag, reply.authorizer) = (ReplyTag::ChallengeAuthorizer, payload);
                self.state = State::Connect { challenge: Some(fresh) };
                None
            }
            Checked::Done { info, payload, .. } => {
                (reply.tag, reply.authorizer) = (ReplyTag::Ready, payload);
                self.stream.sign_with(MessageSigner::new(&info.session_key));
                self.stream.verify_signatures(cx.auth.requires_signatures());
                let ticket = info.ticket;
                Some(proven(ticket.name, ticket.global_id, ticket.caps, 0))
            }
        }
    }

    /// Whether a monitor's challenge is out and not answered.
    pub fn awaits_proof(&self) -> bool {
        matches!(&self.state, State::MonAuth(exchange) if exchange.awaits_proof())
    }

    fn read_mon_auth(
        &mut self,
        cx: &mut LinkContext<'_>,
        buf: &mut BytesMut,
    ) -> Result<Progress, CloseCause> {
        let State::MonAuth(exchange) = &mut self.state else {
            unreachable!("the caller matched it")
        };
        let msg = match self.stream.next(buf, cx.limits, cx.out)? {
            Item::Wants(bytes) => return Ok(Progress::Wants(bytes)),
            Item::Message { msg, .. } if msg.kind == kind::AUTH => msg,
            // As in Ceph, other messages of a client that is not authenticated are dropped.
            Item::Message { .. } | Item::Control => return Ok(Progress::Continue),
            Item::Oversized(_) => return Err(CloseCause::Protocol("segment length")),
        };
        let request = Auth::from_message(&msg).map_err(|_| CloseCause::Protocol("MAuth"))?;
        let (reply, identity) = exchange.answer(cx, &request)?;
        self.stream.send(&reply.into_message(msg.tid), cx.out);
        Ok(identity.map_or(Progress::Continue, Progress::Authenticated))
    }

    fn read_message(
        &mut self,
        cx: &mut LinkContext<'_>,
        buf: &mut BytesMut,
    ) -> Result<Next, CloseCause> {
        loop {
            let event = match self.stream.next(buf, cx.limits, cx.out)? {
                Item::Wants(bytes) => return Ok(Next::Wants(bytes)),
                Item::Control => continue,
                Item::Message { seq, msg } => LinkEvent::Message { seq, ack_seq: 0, msg },
                Item::Oversized(header) => LinkEvent::Oversized(header),
            };
            return Ok(Next::Event(event));
        }
    }
}

/// A client that has authenticated with cephx.
fn proven(name: AuthName, global_id: u64, caps: PeerCaps, challenge: u64) -> Identity {
    let (method, mode) = (AuthMethod::Cephx, Mode::Crc);
    Identity { name, global_id, caps, method, mode, challenge, reply: None }
}

/// A client of a service that requires no authentication.
fn unproven(name: AuthName, global_id: u64) -> Identity {
    let caps = PeerCaps::of_anybody();
    Identity { method: AuthMethod::None, ..proven(name, global_id, caps, 0) }
}
