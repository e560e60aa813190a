//! The RDMA connections of one core: the device, its memory, and the loop of work requests and completions.
//!
//! Each connection is a `Link`, whose `Stream` decides what to send and what to read. This file posts the sends and
//! dispatches all completions. `setup.rs` opens connections, `delivery.rs` passes incoming bytes to the node, and
//! `ending.rs` closes connections.
//!
//! The driver calls [`Rdma::turn`] in each turn of its loop and [`Rdma::on_ready`] for each [`Watch`], and takes the
//! resulting [`Event`]s.

use super::capacity::{Capacity, SENDS_SHARED};
use super::cm::{Channel, CmId};
use super::counters::Share;
use super::gid::Gid;
use super::handout::Seat;
use super::link::{Key, Link, Opening, State, Wire, id};
use super::loans::Lender;
use super::memory::Pool;
use super::receives::Receives;
use super::refusals::Refusals;
use super::send_queue::Work;
use super::stream::{Kept, Offered, Refusal};
use super::sys;
use super::verbs::{AsyncEvent, Context, OpenError, Queues, RNR_RETRIES, Request, Route};
use super::{Event, Fault, RdmaConfig, STEPS_PER_TURN, Watch, Way, counters};
use crate::rdma::Slabs;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::sync::Arc;
use types::Xorshift;
use types::fixed_map::FixedMap;
use types::node::{ConnId, CoreId, LogLevel};
use types::time::Instant;

/// The most completions that one poll takes.
const BATCH: usize = 32;
/// The targets of reads that a core's connections compete for. Each connection may also take one more, so that one
/// which stops reading cannot block the others.
pub(super) const PIECES_SHARED: usize = 16;
/// The loans of a connection for each read that its peer may have in flight: one is offered while one is revoked.
pub(super) const LOANS_PER_READ: u32 = 2;

/// The tokens of [`Watch`]es. Those of TCP sockets count up from `SOCKETS`.
pub(super) const COMPLETIONS: u64 = 0;
pub(super) const DEVICE: u64 = 1;
pub(super) const MANAGER: u64 = 2;
pub(super) const HANDED: u64 = 3;
pub(super) const SOCKETS: u64 = 16;

/// Returns the first ID for the connections that a core accepts over RDMA. Those over TCP have a different range.
pub fn first_accepted(core: CoreId) -> ConnId {
    ConnId(ConnId::ACCEPTED | (core.0 as u64) << 40 | 1 << 39)
}

/// The connections of one core over one device.
///
/// The fields are dropped in this order, so that the queue pairs end before their memory is freed.
pub struct Rdma {
    pub(super) links: Vec<Option<Link>>,
    /// The free indices of `links`.
    pub(super) unused: Vec<Key>,
    pub(super) by_conn: FixedMap<ConnId, Key>,
    /// The links by the numbers of their queue pairs.
    pub(super) by_pair: FixedMap<u32, Key>,
    pub(super) listeners: Vec<CmId>,
    /// The IDs of connections that ended while the port was down. They are destroyed when it is up again.
    pub(super) parked: Vec<CmId>,
    /// This core's share of the connection requests that arrive at the first core.
    pub(super) seat: Option<Seat>,
    pub(super) queues: Rc<Queues>,
    pub(super) receives: Receives,
    /// The buffers of outgoing messages.
    pub(super) sends: Pool,
    pub(super) lender: Lender,
    /// The targets of RDMA READs that cannot go directly to the node's buffer.
    pub(super) lands: Pool,
    /// The RDMA READs in flight.
    pub(super) reads: u32,
    pub(super) direct_bytes: Share,
    pub(super) copied_bytes: Share,
    pub(super) refusals: Refusals,
    pub(super) channel: Option<Arc<Channel>>,
    /// The memory of the node's large buffers. Its registrations keep the device open, so the driver drops them when
    /// the device has failed.
    pub(super) slabs: Rc<Slabs>,
    pub(super) context: Rc<Context>,
    pub(super) config: RdmaConfig,
    /// Its MTU is the configured limit. Each link has its own.
    pub(super) route: Route,
    pub(super) gids: Vec<Gid>,
    /// The network interface under a RoCE port.
    pub(super) interface: Option<String>,
    pub(super) events: VecDeque<Event>,
    /// The connections that the next flush must visit.
    pub(super) dirty: Vec<Key>,
    /// The connections that wait for a piece of a pool.
    pub(super) starved: Vec<Key>,
    pub(super) deadlines: BTreeSet<(Instant, Key)>,
    pub(super) watches: Vec<Watch>,
    /// The links whose TCP sockets are polled, by the tokens of those polls.
    pub(super) sockets: BTreeMap<u64, Key>,
    /// The tokens of the sockets that are ready, and wait for their turn.
    ready_sockets: VecDeque<u64>,
    pub(super) token_next: u64,
    pub(super) accepted_next: u64,
    armed: bool,
    /// The last poll has filled its batch. Completions that it has left raise no event.
    is_behind: bool,
    /// The time of the latest completion.
    heard: Instant,
    pub(super) is_up: bool,
    /// The device has failed, and must be opened again.
    pub(super) is_dead: bool,
    pub(super) now: Instant,
    /// The state of the xorshift generator for first packet sequence numbers.
    pub(super) random: Xorshift,
}

impl Rdma {
    /// Opens the device, and listens at the addresses in `listen`. Accepted connections get IDs from `accepted_first`
    /// on: see [`first_accepted`].
    pub fn new(
        config: RdmaConfig,
        core: CoreId,
        listen: &[SocketAddr],
        slabs: Rc<Slabs>,
        accepted_first: ConnId,
    ) -> Result<Self, OpenError> {
        let context = match config.device.as_str() {
            // An OSD's last address is that of its cluster network.
            "" => Context::choose(listen.last().map(SocketAddr::ip), config.port)?,
            name => Context::open(name, config.port)?,
        };
        let gids = context.gids();
        if let Some(index) = config.gid_index
            && !gids.iter().any(|gid| gid.index == index)
        {
            return Err(OpenError::NoGid(index));
        }
        let mtu = config.mtu.map_or(u8::MAX, |bytes| (bytes / 256).max(1).ilog2() as u8 + 1);
        let limits = context.limits;
        let route = Route {
            traffic_class: config.traffic_class,
            mtu,
            reads: config.reads.clamp(1, limits.reads_served.min(limits.reads_begun)),
            timeout: config.timeout,
            shares_receives: limits.shared_receives.is_some(),
            rnr_retries: RNR_RETRIES,
        };
        let credits = config.buffers as u32;
        let capacity = Capacity::new(&limits, credits);
        let queues = Queues::new(&context, capacity.completions, capacity.receives)?;
        let mut receives = Receives::new(&context, &queues, config.buffer_bytes, credits, capacity);
        receives.withholds = config.fault == Some(Fault::NoReceives);
        let local = sys::ACCESS_LOCAL_WRITE;
        let (bytes, piece) = (config.buffer_bytes as usize, config.piece_bytes as usize);
        let each = capacity.connections as usize;
        // With its first region a pool always makes progress, even if slabs take all the memory that may be locked.
        let pool = |access, bytes, max| {
            let mut pool = Pool::new(&context, access, bytes, max);
            pool.grow().map(|()| pool).map_err(|e| OpenError::Refused("cannot lock memory", e))
        };
        let mut rdma = Self {
            links: Vec::new(),
            unused: Vec::new(),
            by_conn: FixedMap::default(),
            by_pair: FixedMap::default(),
            listeners: Vec::new(),
            parked: Vec::new(),
            seat: None,
            receives,
            sends: pool(0, bytes, SENDS_SHARED as usize + each)?,
            lender: Lender::new(&context, &slabs, piece),
            lands: pool(local, piece, PIECES_SHARED + each)?,
            reads: 0,
            direct_bytes: counters::DIRECT_BYTES.share(),
            copied_bytes: counters::COPIED_BYTES.share(),
            refusals: Refusals::default(),
            queues,
            slabs,
            channel: None,
            route,
            gids,
            interface: context.interface(),
            events: VecDeque::new(),
            dirty: Vec::new(),
            starved: Vec::new(),
            deadlines: BTreeSet::new(),
            watches: Vec::new(),
            sockets: BTreeMap::new(),
            ready_sockets: VecDeque::new(),
            token_next: SOCKETS,
            accepted_next: accepted_first.0,
            armed: false,
            is_behind: false,
            heard: Instant::ZERO,
            is_up: context.known_port().is_active,
            is_dead: false,
            now: Instant::ZERO,
            random: Xorshift::new(u64::from_le_bytes(
                crate::clock::seed().map_or([7; 8], |seed| seed[..8].try_into().expect("8 of 32")),
            )),
            config,
            context,
        };
        rdma.start(core, listen);
        Ok(rdma)
    }

    fn start(&mut self, core: CoreId, listen: &[SocketAddr]) {
        let (timeout, least) = (self.config.timeout, self.context.limits.timeout_min);
        if timeout != super::DEFAULT_TIMEOUT && timeout < least {
            let text = format!("--rdma-timeout {timeout} acts as {least} on {}", self.device());
            self.say(LogLevel::Warn, text);
        }
        self.watch(self.queues.fd(), libc::POLLIN, COMPLETIONS);
        self.watch(self.context.async_fd(), libc::POLLIN, DEVICE);
        if self.config.way == Way::Cm {
            self.begin_manager(core, listen);
        }
    }

    pub fn device(&self) -> &str {
        self.context.name()
    }

    /// Whether large data is offered for RDMA READ. Otherwise it is copied into messages.
    pub fn lends(&self) -> bool {
        self.config.allows_remote_reads && self.context.limits.has_windows
    }

    pub fn refusals(&self) -> Refusals {
        self.refusals
    }

    pub(super) fn watch(&mut self, fd: i32, events: i16, token: u64) {
        self.watches.push(Watch { fd, events, token });
    }

    /// Returns the descriptors that the driver must poll, once each.
    pub fn take_watches(&mut self) -> std::vec::Drain<'_, Watch> {
        self.watches.drain(..)
    }

    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    pub(super) fn say(&mut self, level: LogLevel, text: String) {
        self.events.push_back(Event::Log { level, text: format!("RDMA: {text}") });
    }

    /// Whether `conn` is one of these connections.
    pub fn has(&self, conn: ConnId) -> bool {
        self.by_conn.contains_key(&conn)
    }

    /// Whether no connection is left, not even one that lingers or drains.
    pub fn is_empty(&self) -> bool {
        self.links.iter().all(Option::is_none)
    }

    /// Returns the next ID for accepted connections, once the device has failed and all of its connections are gone.
    /// The driver may then cancel its polls of [`Rdma::descriptors`], drop this value and open the device again.
    pub fn has_ended(&self) -> Option<ConnId> {
        let has_ended = self.is_dead && self.is_empty() && self.events.is_empty();
        has_ended.then_some(ConnId(self.accepted_next))
    }

    /// Returns the descriptors that are polled for as long as the device is open.
    pub fn descriptors(&self) -> Vec<RawFd> {
        let manager = self.channel.as_ref().map(|channel| channel.fd());
        let seat = self.seat.as_ref().map(Seat::fd);
        let own = [self.queues.fd(), self.context.async_fd()];
        own.into_iter().chain(manager).chain(seat).collect()
    }

    /// Returns the connections that the node has.
    pub fn conns(&self) -> Vec<ConnId> {
        self.by_conn.keys().copied().collect()
    }

    /// Returns the latest time for the next [`Rdma::turn`].
    pub fn deadline(&self) -> Instant {
        if !self.ready_sockets.is_empty() {
            return Instant::ZERO;
        }
        self.deadlines.first().map_or(Instant::NEVER, |(at, _)| *at)
    }

    /// Whether the core must not sleep, because work is pending or a completion came a moment ago. Otherwise this arms
    /// the completion queue, so that the next completion wakes the core.
    pub fn keeps_awake(&mut self, now: Instant) -> bool {
        self.now = now;
        if !self.events.is_empty() || !self.dirty.is_empty() || !self.watches.is_empty() {
            return true;
        }
        if self.links.is_empty() || self.is_dead {
            return false;
        }
        if self.is_behind || now < self.heard + self.config.spin {
            return true;
        }
        if !self.armed {
            self.armed = self.queues.arm();
            // A completion that arrived before the queue was armed raises no event.
            return self.reap() > 0 || !self.armed;
        }
        false
    }

    /// Handles completions and expired deadlines, and posts the work that follows from them.
    pub fn turn(&mut self, now: Instant) {
        self.now = now;
        for _ in 0..STEPS_PER_TURN {
            let Some(token) = self.ready_sockets.pop_front() else { break };
            self.on_socket(token);
        }
        self.reap();
        for _ in 0..STEPS_PER_TURN {
            let Some(&(at, key)) = self.deadlines.first().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.deadlines.remove(&(at, key));
            self.on_deadline(key);
        }
        self.flush();
    }

    /// Handles a watched descriptor that has become ready.
    pub fn on_ready(&mut self, token: u64, now: Instant) {
        self.now = now;
        match token {
            COMPLETIONS => {
                self.queues.clear();
                self.armed = false;
                self.watch(self.queues.fd(), libc::POLLIN, COMPLETIONS);
            }
            DEVICE => {
                while let Some(event) = self.context.async_event() {
                    self.on_device(event);
                }
                if !self.is_dead {
                    self.watch(self.context.async_fd(), libc::POLLIN, DEVICE);
                }
            }
            MANAGER => self.on_manager(),
            HANDED => self.on_handed(),
            token => self.ready_sockets.push_back(token),
        }
    }

    pub(super) fn on_device(&mut self, event: AsyncEvent) {
        match event {
            AsyncEvent::QueuePair { number, event } => {
                if let Some(key) = self.by_pair.get(&number).copied() {
                    self.say(LogLevel::Warn, format!("queue pair {number} has failed: {event}"));
                    self.broke(key, libc::ECONNABORTED);
                }
            }
            AsyncEvent::LastReceive { number } => {
                // A completion may give the reason. ConnectX also drops those of a destroyed queue pair, and their
                // buffers would never return to the shared queue.
                self.reap_all();
                if let Some(key) = self.by_pair.get(&number).copied()
                    && let Some(link) = self.links[key as usize].as_mut()
                {
                    link.is_drained = true;
                    self.broke(key, libc::ECONNRESET);
                    self.end_drain(key);
                }
            }
            AsyncEvent::Port { port, is_up } if port == self.context.port => {
                self.is_up = is_up;
                let word = if is_up { "up" } else { "down: connections go over TCP" };
                self.say(LogLevel::Warn, format!("{} port {port} is {word}", self.context.name()));
                if is_up {
                    self.look_at_port();
                    self.parked.clear();
                } else {
                    self.break_all(libc::ENETDOWN);
                }
            }
            AsyncEvent::Port { .. } => {}
            AsyncEvent::Gids => self.look_at_port(),
            AsyncEvent::Fatal { .. } if self.is_dead => {}
            AsyncEvent::Fatal { event } => {
                let name = self.context.name().to_owned();
                let text = format!("{name} has failed: event {event}; connections go over TCP");
                self.say(LogLevel::Error, text);
                self.is_dead = true;
                self.break_all(libc::ENODEV);
            }
            AsyncEvent::Other { event } => {
                self.say(LogLevel::Debug, format!("event {event} of {}", self.context.name()));
            }
        }
    }

    /// Reads the port's addresses and state again.
    fn look_at_port(&mut self) {
        self.gids = self.context.gids();
        // Only on InfiniBand can anything else have changed: a subnet manager assigns the LID and the MTU.
        if !self.context.known_port().is_ethernet {
            self.context.query_port();
        }
        // The kernel names no interface while it is down.
        self.interface = self.context.interface().or(self.interface.take());
    }

    fn break_all(&mut self, errno: i32) {
        for key in 0..self.links.len() as Key {
            self.broke(key, errno);
        }
    }

    /// Handles a batch of completions, and returns their number.
    fn reap(&mut self) -> usize {
        if self.links.is_empty() {
            return 0;
        }
        // SAFETY: a completion consists of integers, for which zero is valid.
        let mut batch: [sys::ibv_wc; BATCH] = unsafe { std::mem::zeroed() };
        let count = match self.queues.poll(&mut batch) {
            Ok(count) => count,
            Err(()) => {
                if !self.is_dead {
                    self.on_device(AsyncEvent::Fatal { event: sys::event::CQ_ERR });
                }
                return 0;
            }
        };
        for completion in &batch[..count] {
            self.completed(completion);
        }
        self.is_behind = count == BATCH;
        if count > 0 {
            self.heard = self.now;
        }
        count
    }

    /// Handles all completions that are waiting.
    pub(super) fn reap_all(&mut self) {
        while self.reap() > 0 {}
    }

    fn completed(&mut self, wc: &sys::ibv_wc) {
        let (kind, key, number) = id::unpack(wc.wr_id);
        if kind == id::RECEIVE {
            return self.received(wc, number);
        }
        let Some(link) = self.links.get_mut(key as usize).and_then(Option::as_mut) else { return };
        if link.number() != Some(wc.qp_num) {
            // The completion belongs to an earlier link with this key, whose memory is free already.
            return;
        }
        // After a failure, earlier requests count as failed too. The connection ends either way.
        let is_success = wc.status == sys::WC_SUCCESS;
        let (conn, is_open) = (link.conn, link.state == State::Open);
        let probes = matches!(link.state, State::Opening(Opening::CmProbe | Opening::TcpProbe));
        let mut bytes = 0;
        while let Some(link) = self.links[key as usize].as_mut()
            && let Some(work) = link.works.complete(number)
        {
            match work {
                Work::Send { piece, carried } => {
                    link.sends -= 1;
                    self.sends.give(piece);
                    bytes += carried;
                }
                Work::Read { id, landing } => self.read_ended(key, id, landing, wc.status),
                Work::Revoke if is_success && link.state != State::Draining => {
                    self.lender.revoked(link.loans.pop_front().expect("each offer has a loan"));
                }
                Work::Bind | Work::Revoke => {}
            }
        }
        if !is_success {
            self.failed(key, wc.status);
        } else if probes {
            self.probed(key);
        } else if is_open && bytes > 0 {
            self.events.push_back(Event::Sent { conn, bytes });
        }
        self.feed();
        self.touch(key);
        self.end_drain(key);
    }

    /// Ends a connection after a failed work request, which has put its queue pair into the error state.
    fn failed(&mut self, key: Key, status: i32) {
        let (errno, why) = match status {
            sys::WC_RETRY_EXCEEDED => {
                (libc::ETIMEDOUT, "does not answer: retries are exhausted".to_owned())
            }
            sys::WC_RNR_RETRY_EXCEEDED => {
                let why = "keeps no receive buffers: RNR retries are exhausted";
                (libc::ENOBUFS, why.to_owned())
            }
            sys::WC_FLUSHED => (libc::ECONNRESET, String::new()),
            other => (libc::ECONNABORTED, format!("is lost: a completion has status {other}")),
        };
        if let Some(link) = self.links[key as usize].as_ref()
            && !matches!(link.state, State::Draining)
            && let (Some(peer), false) = (link.peer.or(link.target), why.is_empty())
        {
            self.say(LogLevel::Warn, format!("{peer} {why}"));
        }
        self.broke(key, errno);
    }

    fn received(&mut self, wc: &sys::ibv_wc, piece: u32) {
        let key = self.by_pair.get(&wc.qp_num).copied();
        let mut link = key.and_then(|key| self.links[key as usize].as_mut());
        if !self.receives.complete(link.as_deref_mut(), piece) {
            return;
        }
        let (Some(key), Some(link)) = (key, link) else { return self.repost(None, piece) };
        if wc.status != sys::WC_SUCCESS || link.state == State::Draining {
            self.failed(key, wc.status);
            self.repost(Some(key), piece);
            return self.end_drain(key);
        }
        if let (State::Opening(Opening::CmConfirm), Wire::Cm(id)) = (&link.state, &link.wire) {
            id.confirm();
        }
        let Some(stream) = &mut link.stream else { return self.repost(Some(key), piece) };
        // SAFETY: this is the completion of the receive, and the buffer is posted again only after the last use of
        // `message`.
        let (piece, message) = unsafe {
            let piece = self.receives.keep(piece, wc.byte_len as usize);
            (piece, self.receives.bytes(piece))
        };
        let mut finished = Vec::new();
        let kept = stream.on_message(piece, &message[..wc.byte_len as usize], &mut finished);
        let (conn, is_open) = (link.conn, link.state == State::Open);
        let peer = link.peer.or(link.target);
        for Offered { key, bytes } in finished {
            // SAFETY: a revocation uses no memory.
            unsafe { link.works.stage(Request::revoke(key), Work::Revoke) };
            if is_open {
                self.events.push_back(Event::Sent { conn, bytes });
            }
        }
        match kept {
            Ok(Kept::Held) => {}
            Ok(Kept::Free) => self.repost(Some(key), piece),
            Err(why) => {
                self.repost(Some(key), piece);
                if is_open {
                    counters::MALFORMED.add(1);
                }
                let peer = peer.map_or("a peer".to_owned(), |peer| peer.to_string());
                self.say(LogLevel::Warn, format!("{peer} breaks the protocol: {why}"));
                self.broke(key, libc::EPROTO);
            }
        }
        self.feed();
        self.touch(key);
    }

    /// Posts a receive buffer again, after the connection `key` has consumed its message.
    pub(super) fn repost(&mut self, key: Option<Key>, piece: u32) {
        let link = key.and_then(|key| self.links[key as usize].as_mut());
        // A queue has room for all of its buffers, so only one that has failed refuses.
        if let (Err(_), Some(key)) = (self.receives.repost(link, piece), key) {
            self.broke(key, libc::ECONNABORTED);
        }
    }

    fn post_receives(&mut self) {
        if self.receives.post().is_err() {
            self.on_device(AsyncEvent::Fatal { event: sys::event::SRQ_ERR });
        }
    }

    /// Posts the requests that a connection has staged.
    fn post(&mut self, key: Key) {
        self.post_receives();
        if let Some(Link { pair: Some(pair), works, state, .. }) = &mut self.links[key as usize]
            && *state != State::Draining
            && works.post(pair, key).is_err()
        {
            self.broke(key, libc::ECONNABORTED);
        }
    }

    /// Lets the connections that wait for memory try again.
    pub(super) fn feed(&mut self) {
        for key in std::mem::take(&mut self.starved) {
            self.touch(key);
        }
    }

    /// Marks a connection for the next [`Rdma::flush`].
    pub(super) fn touch(&mut self, key: Key) {
        if let Some(link) = self.links[key as usize].as_mut()
            && !link.is_dirty
        {
            link.is_dirty = true;
            self.dirty.push(key);
        }
    }

    /// Fetches, delivers and sends for each connection that has been marked.
    pub fn flush(&mut self) {
        while let Some(key) = self.dirty.pop() {
            let Some(link) = self.links[key as usize].as_mut() else { continue };
            link.is_dirty = false;
            match link.state {
                State::Open => {
                    self.fetch(key);
                    self.deliver(key);
                    self.transmit(key);
                    self.post(key);
                }
                State::Lingering => {
                    self.discard(key);
                    self.transmit(key);
                    self.post(key);
                    let link = self.links[key as usize].as_ref();
                    let is_done = |l: &Link| {
                        l.sends == 0 && l.stream.as_ref().is_some_and(|s| s.is_finished())
                    };
                    if link.is_some_and(is_done) {
                        self.drain(key);
                    }
                }
                State::Opening(_) | State::Draining => {}
            }
        }
        self.post_receives();
    }

    /// Posts the first message of a connection, with `padding` bytes. The connection opens when the peer's device
    /// acknowledges it, and otherwise falls back to TCP. The set-up proves nothing about the path, because a network
    /// may treat its packets differently.
    pub(super) fn probe(&mut self, key: Key, padding: usize) -> io::Result<()> {
        let Self { links, sends, .. } = self;
        let Some(Link { stream: Some(stream), pair: Some(pair), sends: under_way, works, .. }) =
            &mut links[key as usize]
        else {
            return Ok(());
        };
        let piece = sends.take().ok_or(io::Error::from_raw_os_error(libc::ENOBUFS))?;
        // SAFETY: the piece has just been taken from the pool, so no work request uses it.
        let message = stream.probe(unsafe { sends.bytes_mut(piece) }, padding);
        let request = Request::send(sends.span(piece, message.bytes));
        // SAFETY: the work owns the piece.
        unsafe { works.stage(request, Work::Send { piece, carried: 0 }) };
        *under_way += 1;
        works.post(pair, key)
    }

    /// Stages as many messages as credits and memory allow. A connection with sends in flight goes on when they complete.
    fn transmit(&mut self, key: Key) {
        if self.config.fault == Some(Fault::Absent) {
            return;
        }
        let Self { links, sends, lender, starved, context, .. } = self;
        let Some(link) = &mut links[key as usize] else { return };
        let Some(stream) = &mut link.stream else { return };
        // Soft RoCE would repeat a bind, and fail, if it retransmitted an earlier request.
        let may_bind = link.works.is_idle() || !context.limits.is_soft_roce;
        while link.sends == 0
            || (link.sends < link.sends_max && sends.in_use < SENDS_SHARED as usize)
        {
            let Some(piece) = sends.take() else { return starved.push(key) };
            let mut lend = |bytes: &Bytes| {
                if !may_bind || link.loans.len() as u32 >= LOANS_PER_READ * link.reads_max {
                    return Err(Refusal::Wait);
                }
                let (loan, lent, bind) = lender.lend(bytes, !link.loans.is_empty())?;
                link.loans.push_back(loan);
                // SAFETY: the loan owns the window and its memory.
                unsafe { link.works.stage(bind, Work::Bind) };
                Ok(lent)
            };
            // SAFETY: the piece has just been taken from the pool, so no work request uses it.
            let message = stream.next_message(unsafe { sends.bytes_mut(piece) }, &mut lend);
            let Some(message) = message else { return sends.give(piece) };
            let request = Request::send(sends.span(piece, message.bytes));
            // SAFETY: the work owns the piece.
            unsafe { link.works.stage(request, Work::Send { piece, carried: message.carried }) };
            link.sends += 1;
        }
    }

    /// Queues bytes on an open connection. The next flush posts them.
    pub fn send(&mut self, conn: ConnId, bufs: Vec<Bytes>) {
        let Some(key) = self.by_conn.get(&conn).copied() else { return };
        if let Some(Link { state: State::Open, stream: Some(stream), .. }) =
            &mut self.links[key as usize]
        {
            stream.push(bufs);
            self.touch(key);
        }
    }

    pub(super) fn add(&mut self, link: Link) -> Key {
        if let Some(key) = self.unused.pop() {
            self.links[key as usize] = Some(link);
            return key;
        }
        self.links.push(Some(link));
        self.links.len() as Key - 1
    }

    /// Reports a connection whose set-up is complete. One that only tested the path is closed instead.
    pub(super) fn opened(&mut self, key: Key, addrs: (SocketAddr, SocketAddr)) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        link.state = State::Open;
        link.peer = Some(addrs.1);
        if let (true, Some(addr)) = (link.is_test, link.target) {
            let conn = link.conn;
            self.events.push_back(Event::Tested { addr, arrived: true });
            self.by_conn.insert(conn, key);
            return self.close(conn, self.now);
        }
        counters::CONNECTIONS.add(1);
        let (conn, (local, peer)) = (link.conn, addrs);
        self.events.push_back(match link.target {
            Some(_) => Event::Connected { conn, local, peer },
            None => Event::Accepted { conn, local, peer },
        });
        self.set_deadline(key, None);
        self.touch(key);
    }
}

impl Drop for Rdma {
    fn drop(&mut self) {
        for link in self.links.iter().flatten() {
            if let Some(pair) = &link.pair {
                pair.fail();
            }
        }
    }
}
