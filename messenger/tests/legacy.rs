//! The legacy protocol against a scripted client: what the server accepts, and what it must refuse. That the
//! layouts are Ceph's is shown with librados in tests/scripts/edges/wire/legacy.py.

use crate::harness::{KEY, NOW, OneKey, rng};
use crate::legacy_server::{MESSAGE_BYTES_MAX, Server};
use bytes::{Buf, Bytes};
use messenger::Message;
use messenger::auth::cephx::authorizer::Authorizer;
use messenger::auth::cephx::{self, mon};
use messenger::auth::crypto::{Cipher, CryptoKey, MessageSigner};
use messenger::auth::none::NoneRequest;
use messenger::auth::{AuthMethod, AuthName, Mode, PeerCaps, Ticket};
use messenger::legacy::BANNER;
use messenger::legacy::connect::{Connect, ConnectReply, ReplyTag, protocol_version};
use messenger::legacy::stream::{Item, MessageStream, tag};
use messenger::messages::{Auth, AuthReply, OsdOpReply, TypedMessage, kind};
use messenger::table::Limits;
use types::addr::LEGACY_ADDR_BYTES;
use types::enc::{Encode, Reader};
use types::errno::{EACCES, EMSGSIZE, EOPNOTSUPP};
use types::{EntityAddr, EntityKind, EntityName, Epoch, features};

pub const SESSIONS: [(EntityKind, AuthMethod); 4] = [
    (EntityKind::Mon, AuthMethod::Cephx),
    (EntityKind::Mon, AuthMethod::None),
    (EntityKind::Osd, AuthMethod::Cephx),
    (EntityKind::Osd, AuthMethod::None),
];

struct Client {
    server: Server,
    stream: MessageStream,
    /// Every byte sent so far.
    sent: Vec<u8>,
}

fn name() -> AuthName {
    AuthName::new(EntityKind::Client, "a")
}

fn message(data_bytes: usize) -> Message {
    let (front, data) = (Bytes::from_static(b"front"), Bytes::from(vec![7; data_bytes]).into());
    Message { kind: kind::OSD_OP, tid: 5, version: 8, compat: 3, front, data, ..Message::default() }
}

fn osd_authorizer() -> Authorizer {
    let (service, caps) =
        (EntityKind::Osd, PeerCaps { allow_all: false, text: "allow r".into(), edition: 0 });
    let grant = cephx::grant(
        &mut OneKey,
        NOW.wall,
        &mut rng(),
        service,
        (&name(), 4100),
        Cipher::Aes,
        caps,
    );
    let cephx::Grant { session_key, blob, .. } = grant.unwrap();
    let ticket = Ticket { service, session_key, blob, expires: NOW.wall, renew_after: NOW.wall };
    Authorizer::new(4100, &ticket, &mut rng())
}

impl Client {
    /// Exchanges banners. As the kernel does, the client names no IP address of its own.
    fn new(service: EntityKind) -> Self {
        let stream = MessageStream::new(EntityName::new(EntityKind::Client, 666));
        let mut client = Self { server: Server::new(service), stream, sent: Vec::new() };
        client.write(BANNER);
        let banner = client.server.output.split();
        assert_eq!((&banner[..9], banner.len()), (&BANNER[..], 9 + 2 * LEGACY_ADDR_BYTES));
        let served = EntityAddr::decode_legacy(&mut Reader::new(&banner[9..])).unwrap();
        assert_eq!(served.to_string(), "v1:10.0.0.2:6800/2");
        let mut own = Vec::new();
        EntityAddr { nonce: 77, ..EntityAddr::default() }.encode_legacy(&mut own);
        client.write(&own);
        client
    }

    fn authenticated(service: EntityKind, method: AuthMethod) -> Self {
        Self::new(service).authenticate(method)
    }

    fn authenticate(self, method: AuthMethod) -> Self {
        let mut client = self;
        match (client.server.policy.service, method) {
            (EntityKind::Mon, _) => {
                assert_eq!(client.connect(None, &[]).0, ReplyTag::Ready as u8);
                assert_eq!(client.authenticate_at_mon(method, KEY, 0), 0);
            }
            (_, AuthMethod::None) => {
                let shown = NoneRequest { name: name(), global_id: 4100 }.to_vec();
                assert_eq!(client.connect(Some(method), &shown).0, ReplyTag::Ready as u8);
            }
            _ => {
                let mut authorizer = osd_authorizer();
                let (tag, challenge) =
                    client.connect(Some(method), &authorizer.payload(&mut rng()));
                assert_eq!(tag, ReplyTag::ChallengeAuthorizer as u8);
                assert!(client.server.peer.is_none());
                authorizer.on_challenge(&challenge).unwrap();
                let (tag, proof) = client.connect(Some(method), &authorizer.payload(&mut rng()));
                assert_eq!((tag, authorizer.on_done(&proof)), (ReplyTag::Ready as u8, Ok(vec![])));
                client.stream.sign_with(MessageSigner::new(&authorizer.session_key));
            }
        }
        client
    }

    fn write(&mut self, bytes: &[u8]) {
        self.sent.extend_from_slice(bytes);
        self.server.receive(bytes, 7 + bytes.len() / 50);
    }

    fn request(&self) -> Connect {
        Connect {
            features: features::PACIFIC,
            host_type: EntityKind::Client as u32,
            connect_seq: 0,
            protocol_version: protocol_version(self.server.policy.service),
            authorizer_protocol: 0,
            authorizer_len: 0,
        }
    }

    /// Returns the reply's tag and authorizer.
    fn connect(&mut self, method: Option<AuthMethod>, authorizer: &[u8]) -> (u8, Vec<u8>) {
        let (authorizer_protocol, len) = (method.map_or(0, |m| m as u32), authorizer.len());
        let request = Connect { authorizer_protocol, authorizer_len: len as u32, ..self.request() };
        self.write(&[&request.to_vec(), authorizer].concat());
        let reply = self.server.output.split();
        (reply[0], reply[ConnectReply::BYTES..].to_vec())
    }

    fn encode(&mut self, msg: &Message) -> Vec<u8> {
        let mut out = Vec::new();
        self.stream.send(msg, &mut out);
        out.concat()
    }

    fn send(&mut self, msg: &Message) {
        let bytes = self.encode(msg);
        self.write(&bytes);
    }

    fn receive(&mut self) -> Message {
        match self.stream.next(&mut self.server.output, &Limits::default(), &mut Vec::new()) {
            Ok(Item::Message { msg, .. }) => msg,
            other => panic!("{other:?}"),
        }
    }

    fn exchange(&mut self, protocol: u32, payload: Vec<u8>) -> AuthReply {
        self.send(
            &Auth { protocol, payload: payload.into(), monmap_epoch: Epoch(0) }.into_message(0),
        );
        AuthReply::from_message(&self.receive()).unwrap()
    }

    /// Returns the result of the last reply.
    fn authenticate_at_mon(&mut self, method: AuthMethod, key: CryptoKey, global_id: u64) -> i32 {
        let offer = [vec![1], Encode::to_vec(&vec![method as u32]), (name(), global_id).to_vec()];
        let first = self.exchange(0, offer.concat());
        if first.result != 0 || method == AuthMethod::None {
            return first.result;
        }
        assert!(self.server.peer.is_none());
        let x = mon::MonExchange { name: name(), key, global_id, old_ticket: None, services: 0x35 };
        let proof = x.answer(mon::challenge_from(&first.payload).unwrap(), &mut rng());
        let second = self.exchange(first.protocol, proof);
        if second.result == 0 {
            assert_eq!(second.global_id, first.global_id);
            let granted = x.on_done(second.global_id, &second.payload, NOW.wall).unwrap();
            assert!(granted.reply.tickets.contains_key(&(EntityKind::Osd as u32)));
        }
        second.result
    }
}

/// What a client sends in a session with three messages.
pub fn record(service: EntityKind, method: AuthMethod) -> Vec<u8> {
    let mut client = Client::authenticated(service, method);
    for (data_bytes, control) in [(0, tag::ACK), (30, tag::KEEPALIVE2), (600, tag::ACK)] {
        client.send(&message(data_bytes));
        client.write(&[control, 1, 0, 0, 0, 0, 0, 0, 0, tag::KEEPALIVE]);
    }
    client.sent
}

#[test]
fn an_authenticated_client_exchanges_messages_and_keepalives() {
    for (service, method) in SESSIONS {
        let mut client = Client::authenticated(service, method);
        let peer = client.server.peer.clone().unwrap();
        assert_eq!((peer.name.to_string(), peer.auth_name), ("client.4100".into(), name()));
        assert_eq!((peer.addrs.to_string(), peer.method), ("10.0.0.1:0/77".into(), method));
        for msg in [message(0), message(70_000)] {
            client.send(&msg);
            assert_eq!(client.server.messages.pop(), Some(msg.clone()));
            client.server.send(msg.clone());
            assert_eq!(client.receive(), msg);
        }
        client.write(&[tag::KEEPALIVE2, 1, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(client.server.output[..], [tag::KEEPALIVE2_ACK, 1, 2, 3, 4, 5, 6, 7, 8]);
    }
}

#[test]
fn msgr2_is_served_on_the_same_port() {
    let mut server = Server::new(EntityKind::Osd);
    server.receive(b"ceph v", 1);
    assert!(server.output.is_empty());
    server.receive(b"2\n", 1);
    assert!(server.output.starts_with(b"ceph v2\n") && !server.is_closed);
}

#[test]
fn a_service_that_requires_secure_mode_refuses_every_client() {
    for (service, method) in SESSIONS {
        let mut server = Server::new(service);
        server.policy.modes = vec![Mode::Secure];
        server.receive(&record(service, method), 100);
        assert_eq!(server.output[9 + 2 * LEGACY_ADDR_BYTES], ReplyTag::BadAuthorizer as u8);
        assert!(server.peer.is_none() && server.messages.is_empty());
    }
}

#[test]
fn a_service_that_requires_cephx_refuses_method_none() {
    for service in [EntityKind::Mon, EntityKind::Osd] {
        let mut server = Server::new(service);
        server.policy.methods = vec![AuthMethod::Cephx];
        server.receive(&record(service, AuthMethod::None), 100);
        assert!(server.peer.is_none() && server.messages.is_empty());
    }
}

#[test]
fn a_monitor_refuses_a_wrong_key_a_foreign_global_id_and_an_unknown_method() {
    let other = CryptoKey::new(KEY.created, [8; 16]);
    for (method, key, global_id, errno) in [
        (AuthMethod::Cephx, other, 0, EACCES),
        (AuthMethod::Cephx, KEY, 4007, EACCES),
        (AuthMethod::None, KEY, 0, EOPNOTSUPP),
    ] {
        let mut client = Client::new(EntityKind::Mon);
        client.server.policy.methods = vec![AuthMethod::Cephx];
        client.connect(None, &[]);
        assert_eq!(client.authenticate_at_mon(method, key, global_id), errno);
        client.send(&message(0));
        assert!(client.server.peer.is_none() && client.server.messages.is_empty());
    }
}

#[test]
fn an_osd_refuses_an_authorizer_that_does_not_answer_its_challenge() {
    for challenge in [None, Some(1)] {
        let mut client = Client::new(EntityKind::Osd);
        let shown = Authorizer { challenge, ..osd_authorizer() }.payload(&mut rng());
        let tags = [0, 1].map(|_| client.connect(Some(AuthMethod::Cephx), &shown).0);
        assert_eq!(tags, [ReplyTag::ChallengeAuthorizer as u8, ReplyTag::BadAuthorizer as u8]);
        assert!(client.server.peer.is_none());
    }
}

#[test]
fn old_clients_and_daemons_are_refused() {
    let request = Client::new(EntityKind::Osd).request();
    let without = |bit: u64| Connect { features: features::PACIFIC & !bit, ..request };
    for (request, tag) in [
        (without(1 << 61), ReplyTag::Features),
        (without(features::MSG_AUTH), ReplyTag::Features),
        (without(1 << 2), ReplyTag::Features),
        (Connect { host_type: EntityKind::Osd as u32, ..request }, ReplyTag::BadProtocolVersion),
        (Connect { protocol_version: 15, ..request }, ReplyTag::BadProtocolVersion),
        (request, ReplyTag::BadAuthorizer),
    ] {
        let mut client = Client::new(EntityKind::Osd);
        client.write(&request.to_vec());
        assert_eq!(client.server.output.get_u8(), tag as u8, "{request:?}");
        assert!(client.server.peer.is_none());
    }
}

#[test]
fn an_osd_delivers_no_unsigned_changed_or_replayed_message() {
    let signed = || Client::authenticated(EntityKind::Osd, AuthMethod::Cephx);
    let genuine = signed().encode(&message(20));
    let unsigned = MessageStream::new(EntityName::new(EntityKind::Client, 666));
    let mut refused = vec![Client { stream: unsigned, ..signed() }.encode(&message(20))];
    for at in 0..genuine.len() {
        refused.push(genuine.clone());
        refused.last_mut().unwrap()[at] ^= 1;
    }
    for (case, bytes) in refused.iter().enumerate() {
        let mut client = signed();
        client.write(bytes);
        assert!(client.server.is_closed && client.server.messages.is_empty(), "case {case}");
    }
    let mut client = signed();
    client.write(&genuine.repeat(2));
    assert!(client.server.is_closed && client.server.messages.len() == 1);
}

#[test]
fn an_osd_that_requires_no_signatures_still_signs_its_replies() {
    let unsigned = MessageStream::new(EntityName::new(EntityKind::Client, 666));
    let mut client = Client::new(EntityKind::Osd);
    client.server.policy.signatures = false;
    let mut client = client.authenticate(AuthMethod::Cephx);
    let verifying = std::mem::replace(&mut client.stream, unsigned);
    client.send(&message(20));
    assert_eq!(client.server.messages, [message(20)]);
    client.stream = verifying;
    client.server.send(message(1));
    assert_eq!(client.receive(), message(1));
}

#[test]
fn an_oversized_request_fails_and_the_session_continues() {
    let mut client = Client::authenticated(EntityKind::Osd, AuthMethod::Cephx);
    client.send(&message(4 * MESSAGE_BYTES_MAX));
    assert_eq!(OsdOpReply::from_message(&client.receive()).unwrap().result, EMSGSIZE);
    client.send(&message(1));
    assert_eq!(client.server.messages, [message(1)]);
}

#[test]
fn a_client_that_does_not_authenticate_gets_a_bounded_number_of_replies() {
    let mut client = Client::new(EntityKind::Mon);
    client.connect(None, &[]);
    client.write(&[tag::KEEPALIVE2; 9 * 1000]);
    assert!(client.server.is_closed && client.server.output.len() < 9 * 40);
}
