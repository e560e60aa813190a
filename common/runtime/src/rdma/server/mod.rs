//! The accepting end of a protocol whose peers send messages and name their own memory, such as NVMe/RDMA.
//!
//! A [`Listener`] hands connection requests to the cores in turn, and each core has a [`Server`]. The server posts what
//! it is told to and reports what completes. Its owner decides everything, and keeps within the [`Sizes`]. No memory is
//! registered for remote access.

mod buffers;
mod device;
mod listener;

pub use listener::{ListenError, Listener};

use super::cm::{Channel, CmId};
use super::handout::{Handout, Request, Seat};
use super::sys::cm_event;
use super::verbs::OpenError;
use crate::slabs::Slabs;
use crate::sockets::{Events, Poller};
use buffers::Keys;
use bytes::Bytes;
use device::Device;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, RawFd};
use std::rc::Rc;
use std::sync::Arc;
use types::node::{ConnId, CoreId, ReceiveMemory};
use types::time::Instant;

/// The poller's tokens. All others are descriptors of devices.
const HANDED: u64 = 1 << 32;
const MANAGER: u64 = HANDED + 1;

#[derive(Debug, Clone, Copy)]
pub struct Sizes {
    /// The longest message of a peer. A longer one breaks its connection.
    pub message_bytes: usize,
    /// The work requests in flight on a connection. A read, a write and a send are one each.
    pub work_requests: u32,
}

/// An address in the peer's memory, and its key.
pub type Remote = (u64, u32);

/// What a server reports. The reads of a connection complete in order, and so do its sends.
#[derive(Debug)]
pub enum Event {
    /// A peer waits for [`Server::accept`] or [`Server::reject`]. It serves `reads` RDMA READs at a time.
    Request {
        conn: ConnId,
        local: SocketAddr,
        peer: SocketAddr,
        private_data: Vec<u8>,
        reads: u8,
    },
    Received {
        conn: ConnId,
        message: Bytes,
    },
    Read {
        conn: ConnId,
        data: Bytes,
    },
    Sent {
        conn: ConnId,
    },
    /// The connection is gone. There is no error if the peer has disconnected.
    Closed {
        conn: ConnId,
        error: Option<Error>,
    },
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot open the RDMA device: {0}")]
    Open(#[from] OpenError),
    #[error("a core has at most {0} queue pairs on this RDMA device")]
    Full(usize),
    #[error(
        "cannot register memory with the RDMA device: {0} (see `ulimit -l`, or LimitMEMLOCK= of the systemd unit)"
    )]
    Memory(io::Error),
    #[error(
        "the peer's RDMA MTU is {peer} bytes and this port's is {own}: give both interfaces the same MTU"
    )]
    Mtu { peer: usize, own: usize },
    #[error("cannot set up the queue pair: {0}")]
    Setup(io::Error),
    #[error("cannot post a work request: {0}")]
    Post(io::Error),
    #[error("a work request has failed with status {0}")]
    Completion(i32),
    #[error("the queue pair has failed with event {0}")]
    QueuePair(i32),
    #[error("rdma_cm has ended the connection with event {0}")]
    Manager(i32),
    #[error("the RDMA port is down")]
    PortDown,
    #[error("the RDMA device has failed or was removed")]
    Device,
}

/// The connections of one core. A device is open while it has any, so a core without them holds no registered memory.
pub struct Server {
    sizes: Sizes,
    requests: BTreeMap<ConnId, CmId>,
    devices: Vec<Device>,
    /// Opened by the first request, because only then is librdmacm known to work.
    channel: Option<Arc<Channel>>,
    seat: Seat,
    poller: Rc<Poller>,
    slabs: Rc<Slabs<Keys>>,
    events: VecDeque<Event>,
    next_conn: ConnId,
}

impl Server {
    pub fn new(core: CoreId, handout: &Handout, sizes: Sizes) -> io::Result<Self> {
        let (seat, poller) = (handout.join()?, Poller::new()?);
        poller.watch_readable(seat.fd(), HANDED)?;
        Ok(Self {
            sizes,
            requests: BTreeMap::new(),
            devices: Vec::new(),
            channel: None,
            seat,
            poller: Rc::new(poller),
            slabs: Rc::default(),
            events: VecDeque::new(),
            // The IDs differ from those of the core's other connections.
            next_conn: ConnId(super::first_accepted(core).0 | 1 << 38),
        })
    }

    /// Large payloads that were received into this memory are written to peers without a copy.
    pub fn memory(&self) -> Rc<dyn ReceiveMemory> {
        self.slabs.clone()
    }

    /// Readable when [`Server::turn`] has something to do.
    pub fn fd(&self) -> RawFd {
        self.poller.as_raw_fd()
    }

    /// Collects events. Disconnects come first, and the messages that such a peer had sent before are dropped.
    ///
    /// While there are connections it does not rely on `is_ready`, which may lag behind the other inputs of the turn.
    pub fn turn(&mut self, now: Instant, is_ready: bool) {
        if is_ready || !self.devices.is_empty() {
            let mut ready = Events::default();
            self.poller.wait(Some(std::time::Duration::ZERO), &mut ready);
            ready.tokens().for_each(|token| self.on_ready(now, token));
        }
        for device in &mut self.devices {
            device.turn(now, &mut self.events);
        }
        self.devices.retain(|device| !device.is_empty());
        self.slabs.trim(now);
    }

    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Prepares to sleep, and returns the latest time for the next turn.
    pub fn sleep(&mut self, now: Instant) -> Instant {
        let deadlines = self.devices.iter_mut().map(|device| device.sleep(now, &mut self.events));
        let deadline = deadlines.fold(self.slabs.deadline(), Instant::min);
        if self.events.is_empty() { deadline } else { Instant::ZERO }
    }

    fn on_ready(&mut self, now: Instant, token: u64) {
        match token {
            HANDED => self.seat.take().into_iter().for_each(|request| self.on_request(request)),
            MANAGER => self.on_manager(now),
            fd => {
                for device in &mut self.devices {
                    device.on_ready(now, fd as RawFd, &mut self.events);
                }
            }
        }
    }

    fn on_request(&mut self, Request { mut id, private_data, reads }: Request) {
        if self.channel.is_none() {
            let channel = Channel::new().and_then(Result::ok);
            self.channel =
                channel.filter(|new| self.poller.watch_readable(new.fd(), MANAGER).is_ok());
        }
        if self.channel.as_ref().is_none_or(|channel| id.migrate(channel).is_err()) {
            return id.reject();
        }
        let (conn, (local, peer)) = (self.next_conn, id.addrs());
        self.next_conn.0 += 1;
        id.set_tag(conn.0);
        self.requests.insert(conn, id);
        self.events.push_back(Event::Request { conn, local, peer, private_data, reads });
    }

    fn on_manager(&mut self, now: Instant) {
        while let Some(event) = self.channel.as_ref().and_then(Channel::event) {
            let conn = ConnId(event.tag);
            if self.requests.remove(&conn).is_some() {
                self.events.push_back(Event::Closed { conn, error: None });
            }
            let Some(device) = device_of(&mut self.devices, conn) else { continue };
            let error = match event.kind {
                cm_event::ESTABLISHED => continue,
                cm_event::DISCONNECTED => None,
                cm_event::DEVICE_REMOVAL => Some(Error::Device),
                kind => Some(Error::Manager(kind)),
            };
            device.abort(now, conn, error, &mut self.events);
        }
    }

    /// Accepts a peer that has at most `messages` in flight. At most `reads` RDMA READs are started at a time.
    pub fn accept(&mut self, conn: ConnId, private_data: &[u8], messages: u32, reads: u8) {
        let Some(id) = self.requests.remove(&conn) else { return };
        let accepted = self
            .device_for(&id)
            .and_then(|device| device.accept(conn, id, private_data, messages, reads));
        if let Err(error) = accepted {
            // Dropping the ID has rejected the peer.
            self.events.push_back(Event::Closed { conn, error: Some(error) });
        }
    }

    fn device_for(&mut self, id: &CmId) -> Result<&mut Device, Error> {
        if let Some(index) = self.devices.iter().position(|device| device.can_take(id)) {
            return Ok(&mut self.devices[index]);
        }
        let (name, port) = id.port().ok_or(Error::Device)?;
        self.devices.push(Device::open(&name, port, self.sizes, &self.slabs, &self.poller)?);
        Ok(self.devices.last_mut().expect("it was just added"))
    }

    pub fn reject(&mut self, conn: ConnId, private_data: &[u8]) {
        if let Some(id) = self.requests.remove(&conn) {
            id.reject_with(private_data);
        }
    }

    /// Fetches `len` bytes of the peer's memory by RDMA READ. `len` must not be 0.
    pub fn read(&mut self, now: Instant, conn: ConnId, from: Remote, len: usize) {
        let Some(device) = device_of(&mut self.devices, conn) else { return };
        if let Err(error) = device.read(conn, from, len) {
            device.abort(now, conn, Some(error), &mut self.events);
        }
    }

    /// Sends a message, which arrives after the data of `write`. It revokes the peer's key `invalidate` if the device can.
    pub fn send(
        &mut self,
        now: Instant,
        conn: ConnId,
        write: Option<(Remote, Bytes)>,
        message: &[u8],
        invalidate: Option<u32>,
    ) {
        let Some(device) = device_of(&mut self.devices, conn) else { return };
        if let Err(error) = device.send(conn, write, message, invalidate) {
            device.abort(now, conn, Some(error), &mut self.events);
        }
    }

    /// Disconnects once the sends in flight have completed.
    pub fn close(&mut self, now: Instant, conn: ConnId) {
        self.requests.remove(&conn);
        if let Some(device) = device_of(&mut self.devices, conn) {
            device.close(now, conn);
        }
    }
}

fn device_of(devices: &mut [Device], conn: ConnId) -> Option<&mut Device> {
    devices.iter_mut().find(|device| device.has(conn))
}
