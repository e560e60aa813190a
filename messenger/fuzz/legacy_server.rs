//! A monitor or an OSD with one accepted connection on its legacy port, for the fuzz target `legacy` and for
//! `tests/legacy.rs`. Its random seed is fixed, so a recorded byte stream authenticates again.
#![allow(dead_code)]

use crate::harness::{KEY, NOW, OneKey, UNKNOWN_BYTES_MAX};
use bytes::BytesMut;
use messenger::Message;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::{AuthMethod, AuthName, AuthServer, EntityAuth, Mode};
use messenger::table::{Event, Messenger, MessengerConfig, PeerInfo};
use types::node::{ConnId, Effect, Input, recv_room};
use types::{EntityAddrVec, EntityKind, EntityName};

const CONN: ConnId = ConnId(ConnId::ACCEPTED);
/// Bound of a client's message. It is low so that mutated lengths reach the code that discards.
pub const MESSAGE_BYTES_MAX: usize = 100_000;

/// Every name has [`KEY`], and so has every service.
pub struct Policy {
    pub service: EntityKind,
    pub methods: Vec<AuthMethod>,
    pub modes: Vec<Mode>,
    pub signatures: bool,
}

impl AuthServer for Policy {
    fn methods(&mut self, _: EntityKind) -> Vec<AuthMethod> {
        self.methods.clone()
    }
    fn modes(&mut self, _: EntityKind) -> Vec<Mode> {
        self.modes.clone()
    }
    fn entity(&mut self, name: &AuthName) -> Option<EntityAuth> {
        OneKey.entity(name)
    }
    fn requires_signatures(&self) -> bool {
        self.signatures
    }
    fn service_secret(&mut self, _: EntityKind, _: u64) -> Option<CryptoKey> {
        Some(KEY)
    }
    fn current_secret(&mut self, _: EntityKind) -> Option<(u64, CryptoKey)> {
        Some((1, KEY))
    }
    fn new_global_id(&mut self) -> Option<u64> {
        Some(4100)
    }
    fn service(&self) -> EntityKind {
        self.service
    }
}

pub struct Server {
    pub messenger: Messenger,
    pub policy: Policy,
    pub peer: Option<PeerInfo>,
    pub messages: Vec<Message>,
    /// Bytes that the server has sent.
    pub output: BytesMut,
    pub is_closed: bool,
    lent: Option<BytesMut>,
}

impl Server {
    pub fn new(service: EntityKind) -> Self {
        let addrs = EntityAddrVec::parse("[v2:10.0.0.2:6800/2,v1:10.0.0.2:6800/2]").expect("valid");
        let mut config = MessengerConfig::new(EntityName::new(service, 1), addrs);
        config.client_message_bytes_max = Some(MESSAGE_BYTES_MAX);
        let methods = vec![AuthMethod::Cephx, AuthMethod::None];
        let mut server = Self {
            messenger: Messenger::new(config, [1; 32]),
            policy: Policy {
                signatures: true,
                service,
                methods,
                modes: vec![Mode::Crc, Mode::Secure],
            },
            peer: None,
            messages: Vec::new(),
            output: BytesMut::new(),
            is_closed: false,
            lent: None,
        };
        let (local, peer) = (([10, 0, 0, 2], 6800).into(), ([10, 0, 0, 1], 5).into());
        server.handle(Input::Accepted { conn: CONN, local, peer });
        server
    }

    /// Delivers `bytes` in reads of at most `read_bytes`, until the server stops reading.
    pub fn receive(&mut self, mut bytes: &[u8], read_bytes: usize) {
        while !bytes.is_empty()
            && let Some(mut buf) = self.lent.take()
        {
            assert!(buf.capacity() <= UNKNOWN_BYTES_MAX, "{} bytes", buf.capacity());
            let len = read_bytes.min(buf.capacity() - buf.len()).min(bytes.len());
            assert!(len > 0, "the buffer has no free space");
            buf.extend_from_slice(&bytes[..len]);
            bytes = &bytes[len..];
            self.handle(Input::Received { conn: CONN, buf });
        }
    }

    pub fn send(&mut self, msg: Message) {
        let mut fx = Vec::new();
        self.messenger.send(NOW, CONN, msg, &mut fx);
        self.perform(fx);
    }

    fn handle(&mut self, input: Input<()>) {
        let (mut events, mut fx) = (Vec::new(), Vec::new());
        self.messenger.handle(NOW, input, &mut self.policy, &mut events, &mut fx);
        self.perform(fx);
        for event in events {
            match event {
                Event::Ready { peer, .. } => self.peer = Some(*peer),
                Event::Message { msg, .. } => {
                    assert!(self.peer.is_some(), "a message before authentication");
                    self.messages.push(msg);
                }
                _ => {}
            }
        }
    }

    fn perform(&mut self, fx: Vec<Effect<()>>) {
        for effect in fx {
            match effect {
                Effect::Recv { buf, .. } => self.lent = Some(recv_room(buf, 4096)),
                Effect::Send { bufs, .. } => self.output.extend(bufs),
                Effect::Close { .. } => self.is_closed = true,
                Effect::Log { .. } => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

/// A byte stream from a client. The first byte chooses the service, the second the size of reads. Returns how many
/// messages were delivered.
pub fn run(bytes: &[u8]) -> usize {
    let [service, size, stream @ ..] = bytes else { return 0 };
    let mut server = Server::new(if service & 1 == 0 { EntityKind::Mon } else { EntityKind::Osd });
    server.receive(stream, 1 + *size as usize * 8);
    server.messages.len()
}
