//! The state of one RDMA connection: its queue pair, its byte stream, and the memory that the device uses for it.
//!
//! These are only data. `Rdma` in `engine.rs` owns the links and acts on them.

use super::cm::CmId;
use super::loans::Loan;
use super::room::Room;
use super::send_queue::SendQueue;
use super::stream::Stream;
use super::verbs::{QueuePair, Registered};
use bytes::BytesMut;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::rc::Rc;
use types::node::ConnId;
use types::time::Instant;

/// The index of a link among those of its core. It is used again after the link is removed.
pub type Key = u32;

/// The phases of a connection, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    Opening(Opening),
    Open,
    /// The node has closed the connection, and what it has queued is still being sent.
    Lingering,
    /// The connection has ended, and the device may still hold its memory.
    Draining,
}

/// What a connection waits for during its set-up, with rdma_cm or over TCP. The vectors collect the peer's hello.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Opening {
    CmAddress,
    CmRoute,
    CmAnswer,
    /// The peer has replied, and the first message, which tests the path, is in flight.
    CmProbe,
    /// This end has accepted, and waits for the peer's confirmation or first message.
    CmConfirm,
    TcpConnect,
    TcpAnswer(Vec<u8>),
    TcpProbe,
    /// An accepted TCP connection, whose first bytes will show whether it sets up RDMA.
    TcpPeek,
    TcpHello(Vec<u8>),
    TcpReady,
}

/// The channel over which the connection was set up. It stays open, because its end shows that the peer is gone.
pub enum Wire {
    None,
    Cm(CmId),
    Tcp(TcpStream),
}

impl Wire {
    /// Shuts a TCP socket down. That ends its poll, which would otherwise keep it open.
    pub fn shut(&self) {
        if let Self::Tcp(stream) = self {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

/// The target of an RDMA READ: a piece of a pool, or a part of the node's buffer.
pub enum Landing {
    Piece(u32),
    InBuffer(InBuffer),
}

/// A part of the buffer that the node has lent. The fields are dropped in this order, so that the registration ends
/// before the memory can be freed.
pub struct InBuffer {
    pub memory: Rc<Registered>,
    pub bytes: BytesMut,
}

/// One connection. The fields are dropped in this order, so that the queue pair ends after its windows, and before the
/// memory of its work requests.
pub struct Link {
    pub conn: ConnId,
    /// The address that this end has dialled. An accepted connection has none.
    pub target: Option<SocketAddr>,
    /// The connection only tests whether RDMA reaches the peer, and the node does not know it.
    pub is_test: bool,
    /// The peer's address, once the connection is open.
    pub peer: Option<SocketAddr>,
    pub state: State,
    /// The data that the peer may read, oldest first.
    pub loans: VecDeque<Loan>,
    pub pair: Option<QueuePair>,
    pub wire: Wire,
    /// The token of the latest poll of the TCP socket.
    pub token: u64,
    /// The byte stream, which exists once the peer's hello has arrived.
    pub stream: Option<Stream>,
    /// The buffer that the node has lent for its next receive.
    pub recv: Option<Room>,
    pub works: SendQueue,
    pub sends: u32,
    pub sends_max: u32,
    /// The number of RDMA READs in flight.
    pub reads: u32,
    pub reads_max: u32,
    /// The completed reads that the node has not consumed, by the stream's IDs.
    pub landed: BTreeMap<u64, Landing>,
    pub deadline: Option<Instant>,
    /// The queue pair of a draining link has been put into the error state.
    pub is_stopped: bool,
    /// The device has reported that the queue pair takes no more buffers from the shared receive queue.
    pub is_drained: bool,
    /// The link is on the list for the next flush.
    pub is_dirty: bool,
    /// Receive buffers are reserved for the connection.
    pub has_buffers: bool,
    /// The buffers in the queue pair's own receive queue. It is empty where the core has a shared one.
    pub posted: BTreeSet<u32>,
    /// The sequence number of its first packet, for a set-up over TCP.
    pub packet: u32,
    /// The index of its source GID, for a set-up over TCP.
    pub gid: u8,
    /// The MTU in its hello. The port's may change during the set-up.
    pub mtu: u8,
}

impl Link {
    pub fn new(conn: ConnId, target: Option<SocketAddr>, opening: Opening, wire: Wire) -> Self {
        Self {
            conn,
            target,
            is_test: false,
            peer: None,
            state: State::Opening(opening),
            pair: None,
            wire,
            token: 0,
            stream: None,
            recv: None,
            works: SendQueue::default(),
            sends: 0,
            sends_max: 0,
            reads: 0,
            landed: BTreeMap::new(),
            loans: VecDeque::new(),
            reads_max: 0,
            deadline: None,
            is_stopped: false,
            is_drained: false,
            is_dirty: false,
            has_buffers: false,
            posted: BTreeSet::new(),
            packet: 0,
            gid: 0,
            mtu: 0,
        }
    }

    /// Returns the number of its queue pair, once it has one.
    pub fn number(&self) -> Option<u32> {
        self.pair.as_ref().map(|pair| pair.number)
    }
}

/// The ID of a work request, which packs its kind, the key of its link, and its piece of memory.
pub mod id {
    use super::Key;
    pub const RECEIVE: u8 = 1;
    /// A request of the send queue. Its number stands in for the piece.
    pub const WORK: u8 = 2;

    pub fn pack(kind: u8, key: Key, piece: u32) -> u64 {
        debug_assert!(key < 1 << 24);
        (kind as u64) << 56 | (key as u64) << 32 | piece as u64
    }
    pub fn unpack(id: u64) -> (u8, Key, u32) {
        ((id >> 56) as u8, (id >> 32) as Key & 0xff_ffff, id as u32)
    }
}
