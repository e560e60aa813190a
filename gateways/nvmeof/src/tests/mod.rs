//! A gateway of two cores and its hosts, joined in memory. There is no cluster, so commands on images wait forever.
//! The simulator and the cluster tests have one.

mod admin;
mod rdma;
mod transport;

use crate::Gateway;
use crate::hop::{Hop, Served};
use crate::initiator::{Error, Event, Initiator, Options};
use crate::spec::{Command, Completion, Identity};
use bytes::{Bytes, BytesMut};
use nvmeof_config::{Host, Listener, Namespace, Subsystem, Transport};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;
use types::node::{CloseReason, ConnId, CoreId, Effect, Input, Node};
use types::time::Now;

const SUBSYSTEM: &str = "nqn.2016-06.io.example:disks";
const HOST: &str = "nqn.2014-08.org.example:host";
const ADDRESS: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 4420);
/// Raw connections have IDs from this one on, and the initiator's are below it.
const RAW: u64 = 1000;

fn served() -> Served {
    let namespace = Namespace {
        pool: 1,
        rados_namespace: String::new(),
        image_id: "1234".into(),
        uuid: [7; 16],
        block_bytes: 512,
        size_bytes: 1 << 30,
        read_only: false,
        is_finely_striped: false,
    };
    let subsystem = Subsystem {
        serial: "KERMES1".into(),
        allow_any_host: false,
        hosts: [(HOST.into(), Host::default())].into(),
        namespaces: [(1, namespace)].into(),
        listeners: [Listener { gateway: "a".into(), transport: Transport::Tcp, address: ADDRESS }]
            .into(),
    };
    let mut served = Served { gateway: "a".into(), slot: 1, ..Served::default() };
    served.config.subsystems.insert(SUBSYSTEM.into(), subsystem);
    served
}

fn subsystem(served: &mut Served) -> &mut Subsystem {
    served.config.subsystems.get_mut(SUBSYSTEM).unwrap()
}

fn options() -> Options {
    Options {
        address: ADDRESS,
        identity: Identity { subsystem: SUBSYSTEM.into(), host: HOST.into(), host_id: [1; 16] },
        secrets: Host::default(),
        digests: Default::default(),
        io_queues: 2,
        entries: 128,
        keep_alive: Duration::from_secs(4),
    }
}

fn client_config() -> objecter::ClientConfig {
    objecter::ClientConfig {
        name: messenger::auth::AuthName::new(types::EntityKind::Client, "test"),
        key: None,
        required: Default::default(),
        monitors: Vec::new(),
        hostname: String::new(),
        connect_timeout: Duration::MAX,
        to_cores: false,
    }
}

/// The gateway's end of a connection.
#[derive(Default)]
struct Socket {
    buffer: Option<BytesMut>,
    unread: Vec<u8>,
    /// What the gateway has sent and the host has not parsed.
    sent: BytesMut,
    /// Everything that the host has sent.
    history: Vec<u8>,
    is_closed: bool,
}

struct World {
    now: Now,
    cores: [Gateway; 2],
    inputs: VecDeque<(usize, Input<Hop>)>,
    sockets: BTreeMap<u64, Socket>,
    host: Option<Initiator>,
    /// Whether raw hosts read what they are sent.
    is_read: bool,
    /// The seconds for which the host is silent before each of its next connections.
    connect_delays: VecDeque<u64>,
}

impl World {
    fn new(served: &Served) -> Self {
        let config = client_config();
        let cores =
            [0, 1].map(|core| Gateway::new(CoreId(core), 2, config.clone(), [core as u8; 32]));
        let (inputs, sockets, connect_delays) = Default::default();
        let mut world = Self {
            now: Now::default(),
            cores,
            inputs,
            sockets,
            host: None,
            is_read: true,
            connect_delays,
        };
        world.configure(served);
        world
    }

    fn configure(&mut self, served: &Served) {
        let hop = || Input::Hop { from: CoreId(2), msg: Hop::Configure(Box::new(served.clone())) };
        self.inputs.extend([(0, hop()), (1, hop())]);
        self.settle();
    }

    fn connect(&mut self, options: Options) -> Result<Bytes, Error> {
        let mut effects = Vec::new();
        let first = ConnId(self.sockets.range(..RAW).count() as u64);
        self.host = Some(Initiator::new(self.now.mono, options, first, [9; 32], &mut effects));
        self.perform_for_host(effects);
        match self.event() {
            Some(Event::Ready(identify)) => Ok(identify),
            Some(Event::Failed(error)) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn event(&mut self) -> Option<Event> {
        self.settle();
        self.host.as_mut().unwrap().next_event()
    }

    fn submit(&mut self, queue: u16, command: Command, data: &[u8]) -> u16 {
        self.host.as_mut().unwrap().submit(queue, command, Bytes::copy_from_slice(data))
    }

    fn completion(&mut self) -> (Completion, Bytes) {
        match self.event() {
            Some(Event::Completed { completion, data, .. }) => (completion, data),
            other => panic!("{other:?}"),
        }
    }

    fn run(&mut self, queue: u16, command: Command, data: &[u8]) -> (Completion, Bytes) {
        self.submit(queue, command, data);
        self.completion()
    }

    fn accept(&mut self, id: u64) {
        self.sockets.insert(id, Socket::default());
        self.push(id, |conn| Input::Accepted { conn, local: ADDRESS, peer: ADDRESS });
    }

    fn send(&mut self, id: u64, bytes: &[u8]) {
        let socket = self.sockets.get_mut(&id).unwrap();
        socket.unread.extend(bytes);
        socket.history.extend(bytes);
    }

    fn push(&mut self, id: u64, input: impl FnOnce(ConnId) -> Input<Hop>) {
        self.inputs.push_back((id as usize % 2, input(ConnId(id | ConnId::ACCEPTED))));
    }

    /// Lets time pass. A host that is silent does not notice it.
    fn wait(&mut self, seconds: u64, is_host_silent: bool) {
        for _ in 0..4 * seconds {
            self.now.mono = self.now.mono + Duration::from_millis(250);
            self.inputs.extend([(0, Input::Tick), (1, Input::Tick)]);
            if !is_host_silent {
                self.tell_host(Input::Tick);
            }
            self.settle();
        }
    }

    fn tell_host(&mut self, input: Input<()>) {
        let Some(host) = &mut self.host else { return };
        let mut effects = Vec::new();
        host.handle(self.now.mono, input, &mut effects);
        host.flush(&mut effects);
        self.perform_for_host(effects);
    }

    fn perform_for_host(&mut self, effects: Vec<Effect<()>>) {
        for effect in effects {
            match effect {
                Effect::Connect { conn, .. } => {
                    if let Some(seconds) = self.connect_delays.pop_front() {
                        self.settle();
                        self.wait(seconds, true);
                    }
                    self.accept(conn.0);
                    self.tell_host(Input::Connected { conn, local: ADDRESS, peer: ADDRESS });
                }
                Effect::Send { conn, bufs } => self.send(conn.0, &bufs.concat()),
                Effect::Close { conn } => {
                    self.push(conn.0, |conn| Input::Closed { conn, reason: CloseReason::Eof })
                }
                _ => {}
            }
        }
    }

    /// Runs until nothing is left to deliver. Bytes arrive in pieces of an odd size, so PDUs are cut anywhere.
    fn settle(&mut self) {
        self.tell_host(Input::Start);
        loop {
            for id in Vec::from_iter(self.sockets.keys().copied()) {
                let socket = self.sockets.get_mut(&id).unwrap();
                if let Some(buf) = socket.buffer.take_if(|_| !socket.unread.is_empty()) {
                    let mut buf = types::node::recv_room(buf, 4096);
                    let len = socket.unread.len().min(buf.capacity() - buf.len()).min(1021);
                    assert!(len > 0, "a receive buffer has room");
                    buf.extend(socket.unread.drain(..len));
                    self.push(id, |conn| Input::Received { conn, buf });
                }
            }
            let Some((core, input)) = self.inputs.pop_front() else { return };
            let mut effects = Vec::new();
            self.cores[core].handle(self.now, input, &mut effects);
            self.cores[core].end_of_turn(self.now, &mut effects);
            effects.into_iter().for_each(|effect| self.perform(core, effect));
        }
    }

    fn perform(&mut self, core: usize, effect: Effect<Hop>) {
        let (Effect::Recv { conn, .. } | Effect::Send { conn, .. } | Effect::Close { conn }) =
            effect
        else {
            if let Effect::Hop { to, msg } = effect {
                self.inputs.push_back((to.0.into(), Input::Hop { from: CoreId(core as u16), msg }));
            }
            return;
        };
        let id = conn.0 & !ConnId::ACCEPTED;
        let socket = self.sockets.get_mut(&id).unwrap();
        match effect {
            Effect::Recv { buf, .. } => socket.buffer = Some(buf),
            Effect::Send { bufs, .. } => {
                let buf = BytesMut::from(&bufs.concat()[..]);
                socket.sent.extend_from_slice(&buf);
                if self.is_read {
                    self.push(id, |conn| Input::Sent { conn, bytes: buf.len() });
                }
                self.tell_host(Input::Received { conn: ConnId(id), buf });
            }
            _ => {
                (socket.is_closed, socket.buffer) = (true, None);
                self.tell_host(Input::Closed { conn: ConnId(id), reason: CloseReason::Eof });
            }
        }
    }
}
