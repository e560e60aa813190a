//! Connections over RDMA, for a driver that also has TCP.
//!
//! A node sees the same ordered byte streams as over TCP (`types::node`). [`Rdma`] performs the effects of its
//! connections, and its [`Event`]s become the node's inputs. It hands a connection that it cannot make back to the
//! driver, for TCP. docs/design/0004-rdma.md has the reasons.
//!
//! * [`stream`] decides what to send and to read, [`hello`] encodes the first exchange, and [`reach`] decides which
//!   peers to try. They do no I/O.
//! * `sys` declares libibverbs and librdmacm, and `verbs` and `cm` wrap their objects. `gid` chooses a source address.
//! * `memory` has pools of registered memory, `receives` the receive buffers, and `room` the buffer that a node lends.
//! * `loans` opens windows on large data, `send_queue` chains work requests, and `capacity` sizes the queues.
//! * `engine` sends and handles completions, `delivery` receives, `setup` opens connections and `ending` closes them.
//! * [`server`] uses the same wrappers for protocols that are not byte streams, such as NVMe/RDMA.

mod capacity;
mod cm;
pub mod counters;
mod delivery;
mod ending;
mod engine;
mod gid;
mod handout;
pub mod hello;
mod link;
mod loans;
mod memory;
pub mod reach;
mod receives;
mod refusals;
mod room;
mod send_queue;
pub mod server;
mod settings;
mod setup;
pub mod stream;
mod sys;
mod verbs;

pub use engine::{Rdma, first_accepted};
pub use handout::Handout;
pub use refusals::Refusals;
pub use settings::{InvalidSetting, Settings};
pub use verbs::{OpenError, Registered};

/// The [slabs](crate::slabs) of a core, each with its registration at the RDMA device, if it has one.
pub type Slabs = crate::slabs::Slabs<Registered>;

use reach::Tried;
use std::net::SocketAddr;
use std::time::Duration;
use types::node::{CloseReason, ConnId, LogLevel};

/// The most steps that a turn takes from each queue of set-ups and closes. A step waits for the card's firmware.
const STEPS_PER_TURN: usize = 8;
/// This is 67 ms.
const DEFAULT_TIMEOUT: u8 = 14;

/// How the two ends of a connection exchange the addresses of their queue pairs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// Through rdma_cm, at the same port number as TCP. The first core listens, and distributes the requests over all
    /// cores.
    Cm,
    /// Over a TCP connection, which stays open as long as the RDMA connection. The core that gets an accepted socket
    /// inspects its first bytes.
    Tcp,
}

/// A deliberate fault of this end, for tests of the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// This end grants credits but posts no receive buffers.
    NoReceives,
    /// This end names a queue pair that does not exist, and sends nothing.
    Absent,
}

/// The settings of a core's connections. Cores with clones of one value share the requests of rdma_cm.
#[derive(Debug, Clone)]
pub struct RdmaConfig {
    /// The device's name, as `rdma link` shows it. If it is empty, a device is chosen.
    pub device: String,
    pub port: u8,
    /// The source GID for [`Way::Tcp`]. By default it is that of the TCP connection's address.
    pub gid_index: Option<u8>,
    pub traffic_class: u8,
    /// The largest path MTU in bytes: 256, 512, 1024, 2048 or 4096. By default it is the port's.
    pub mtu: Option<u32>,
    pub way: Way,
    /// The receive buffers of each connection, 4 to 1024. Each has `buffer_bytes`.
    pub buffers: u16,
    pub buffer_bytes: u32,
    /// Payloads of at least this length are offered for RDMA READ, in parts of `piece_bytes`.
    pub rendezvous_bytes: usize,
    pub piece_bytes: u32,
    /// Without this, or on a device without memory windows, this end sends everything by SEND.
    pub allows_remote_reads: bool,
    /// The most RDMA READs in flight on a connection.
    pub reads: u8,
    /// How long the set-up of a connection may take before it falls back to TCP. The default outlasts ConnectX's
    /// retransmissions, and leaves time for TCP within the 5 s that an OSD waits for a session.
    pub patience: Duration,
    /// The retransmission timeout, which is 4.096 us * 2^timeout.
    pub timeout: u8,
    /// How long the core keeps polling after a completion before it sleeps.
    pub spin: Duration,
    /// The addresses that are always dialled over TCP.
    pub except: Vec<SocketAddr>,
    /// Whether the node reconnects after a connection has ended. If so, TCP connections are ended when RDMA reaches
    /// their peers again.
    pub returns: bool,
    pub handout: Handout,
    /// For tests only.
    pub fault: Option<Fault>,
}

impl RdmaConfig {
    /// Returns the message for a device that cannot be opened.
    pub fn describe(&self, error: &OpenError) -> String {
        match self.device.as_str() {
            "" => format!("connections go over TCP, not RDMA: {error}"),
            name => format!("connections go over TCP: RDMA device {name}: {error}"),
        }
    }

    pub fn new(device: &str) -> Self {
        Self {
            device: device.to_owned(),
            port: 1,
            gid_index: None,
            traffic_class: 0,
            mtu: None,
            way: Way::Cm,
            buffers: 16,
            buffer_bytes: 8 << 10,
            rendezvous_bytes: crate::slabs::LEN_MIN,
            piece_bytes: 512 << 10,
            allows_remote_reads: true,
            reads: 8,
            patience: Duration::from_millis(3500),
            timeout: DEFAULT_TIMEOUT,
            spin: Duration::from_micros(20),
            except: Vec::new(),
            returns: false,
            handout: Handout::default(),
            fault: None,
        }
    }
}

/// What [`Rdma`] reports to its driver. The first five kinds become the node's inputs of the same names.
#[derive(Debug)]
pub enum Event {
    Accepted {
        conn: ConnId,
        local: SocketAddr,
        peer: SocketAddr,
    },
    Connected {
        conn: ConnId,
        local: SocketAddr,
        peer: SocketAddr,
    },
    Received {
        conn: ConnId,
        buf: bytes::BytesMut,
    },
    Sent {
        conn: ConnId,
        bytes: usize,
    },
    Closed {
        conn: ConnId,
        reason: CloseReason,
    },
    /// RDMA could not make the connection, so the driver must make it over TCP.
    Fallback {
        conn: ConnId,
        addr: SocketAddr,
        tried: Tried,
    },
    /// The result of [`Rdma::test`].
    Tested {
        addr: SocketAddr,
        arrived: bool,
    },
    /// An accepted TCP connection that does not set up RDMA. None of its bytes has been read.
    Plain {
        stream: std::net::TcpStream,
    },
    Log {
        level: LogLevel,
        text: String,
    },
}

impl Event {
    /// Returns the node's connection that the event concerns, if any.
    pub(crate) fn conn(&self) -> Option<ConnId> {
        match self {
            Self::Accepted { conn, .. }
            | Self::Connected { conn, .. }
            | Self::Received { conn, .. }
            | Self::Sent { conn, .. }
            | Self::Closed { conn, .. }
            | Self::Fallback { conn, .. } => Some(*conn),
            Self::Tested { .. } | Self::Plain { .. } | Self::Log { .. } => None,
        }
    }
}

/// A descriptor that the driver must poll once. It calls [`Rdma::on_ready`] with the token when the descriptor is
/// ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watch {
    pub fd: std::os::fd::RawFd,
    pub events: i16,
    pub token: u64,
}
