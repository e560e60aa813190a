//! The set-up of an RDMA connection, through rdma_cm or over a TCP connection.
//!
//! In both ways, each end creates a queue pair and sends a hello (`hello.rs`). The connecting end then sends a *probe*
//! over RDMA, and confirms the connection only when that has arrived. After any failure it falls back to TCP.

use super::cm::{Channel, CmEvent, CmId};
use super::engine::{HANDED, LOANS_PER_READ, MANAGER, Rdma};
use super::handout::Request;
use super::hello::{HELLO_BYTES, Hello, MAGIC, PLACED_BYTES, Place, READY};
use super::link::{Key, Link, Opening, State, Wire};
use super::reach::Tried;
use super::sys::{self, cm_event};
use super::verbs::{AsyncEvent, FOREVER, QueuePair, Route, mtu_bytes};
use super::{Event, Fault, STEPS_PER_TURN, Way, counters, gid};
use crate::socket::{self, SHARED_LISTENER};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::time::Duration;
use types::node::{CloseReason, ConnId, CoreId, Fallbacks, LogLevel};
use types::time::Instant;

/// With this many links that have no queue pair, accepted TCP connections go to the node without being inspected.
const OPENING_MAX: usize = 4096;
/// How long an accepted TCP connection may stay silent before it goes to the node, which has its own timeout.
const PEEK: Duration = Duration::from_secs(5);
/// The bit that [`Fault::Absent`] flips in a queue pair's number.
const ABSENT: u32 = 1 << 23;
/// The tag of the listener whose requests all cores share. The tag of a connection is its key plus one.
const LISTENER: u64 = 0;
/// The tag of a listener at this core's own port.
const OWN_LISTENER: u64 = u64::MAX;

impl Rdma {
    /// Starts to use rdma_cm. As over TCP, the first core listens at the shared address, and each core at its own.
    pub(super) fn begin_manager(&mut self, core: CoreId, listen: &[SocketAddr]) {
        let channel = match Channel::new() {
            Some(Ok(channel)) => channel,
            Some(Err(e)) => {
                return self.say(LogLevel::Warn, format!("connections go over TCP: rdma_cm: {e}"));
            }
            None => {
                let text = "connections go over TCP: librdmacm.so.1 is not there".to_owned();
                return self.say(LogLevel::Warn, text);
            }
        };
        self.watch(channel.fd(), libc::POLLIN, MANAGER);
        for (place, addr) in listen.iter().enumerate() {
            let tag = match place {
                SHARED_LISTENER if core != CoreId(0) => continue,
                SHARED_LISTENER => LISTENER,
                _ => OWN_LISTENER,
            };
            let id = CmId::new(&channel, tag, 0).and_then(|id| id.listen(*addr).map(|()| id));
            match id {
                Ok(id) => self.listeners.push(id),
                Err(e) => {
                    let text = format!("{addr}: rdma_cm does not listen: {e}");
                    self.say(LogLevel::Warn, text);
                }
            }
        }
        self.channel = Some(channel);
        self.sit_down();
    }

    /// Joins the cores that share the requests of the first core's listener.
    fn sit_down(&mut self) {
        match self.config.handout.join() {
            Ok(seat) => {
                self.watch(seat.fd(), libc::POLLIN, HANDED);
                self.seat = Some(seat);
            }
            Err(e) => self.say(LogLevel::Warn, format!("no share of rdma_cm's requests: {e}")),
        }
    }

    /// Passes a request to the core whose turn it is, which may be this one.
    fn hand_out(&mut self, request: Request) {
        let own = match &self.seat {
            Some(seat) => seat.hand_out(request),
            None => Some(request),
        };
        if let Some(request) = own {
            self.on_cm_request(request);
        }
    }

    /// Serves the requests that the first core has passed to this one.
    pub(super) fn on_handed(&mut self) {
        let Some(seat) = &self.seat else { return };
        let (fd, handed) = (seat.fd(), seat.take());
        for mut request in handed {
            if let Some(channel) = &self.channel
                && request.id.migrate(channel).is_err()
            {
                request.id.reject();
                continue;
            }
            self.on_cm_request(request);
        }
        self.watch(fd, libc::POLLIN, HANDED);
    }

    fn mtu_of(&self, key: Key) -> u8 {
        self.links[key as usize].as_ref().expect("the caller's").mtu
    }

    fn hello(&self, key: Key) -> Hello {
        Hello {
            credits: self.config.buffers,
            message_bytes: self.config.buffer_bytes,
            piece_bytes: self.config.piece_bytes,
            reads: self.route.reads as u32,
            mtu: self.mtu_of(key),
            overcommits: self.receives.overcommits(),
        }
    }

    /// Returns the route to a peer. Both ends must use the same path MTU, or a message of several packets is an error.
    fn route_to(&self, key: Key, peer: &Hello) -> Route {
        Route {
            mtu: self.mtu_of(key).min(peer.mtu),
            reads: self.route.reads.min(peer.reads as u8),
            rnr_retries: if peer.overcommits { FOREVER } else { self.route.rnr_retries },
            ..self.route
        }
    }

    /// Records why a connection cannot use RDMA, and logs it unless the reason is known.
    fn refuse(&mut self, reason: Fallbacks, why: &str) {
        if self.refusals.note(reason, self.now) {
            self.say(LogLevel::Warn, format!("connections go over TCP: {why}"));
        }
    }

    fn refuse_other_card(&mut self) {
        let (name, port) = (self.context.name(), self.context.port);
        let why = format!("their network is not on {name} port {port}");
        self.refuse(Fallbacks::OTHER_CARD, &why);
    }

    /// Whether the driver must pass accepted TCP connections to [`Rdma::accepted`].
    pub fn peeks(&self) -> bool {
        self.config.way == Way::Tcp && self.is_usable()
    }

    /// Whether the device works and its port is up.
    pub fn is_usable(&self) -> bool {
        self.is_up && !self.is_dead
    }

    /// Starts to connect. Returns false if the driver must use TCP instead.
    pub fn connect(&mut self, conn: ConnId, addr: SocketAddr, now: Instant) -> bool {
        self.now = now;
        let Some(link) = self.dial(conn, addr) else { return false };
        let key = self.add(link);
        self.by_conn.insert(conn, key);
        self.begin(key, addr);
        true
    }

    /// Starts a test of whether RDMA reaches a peer, which [`Event::Tested`] answers. Returns false if it cannot start.
    pub fn test(&mut self, addr: SocketAddr, now: Instant) -> bool {
        self.now = now;
        let conn = self.next_accepted();
        let Some(link) = self.dial(conn, addr) else { return false };
        let key = self.add(Link { is_test: true, ..link });
        self.begin(key, addr);
        true
    }

    /// Returns a link for an outgoing connection, or `None` if RDMA cannot be used now.
    fn dial(&self, conn: ConnId, addr: SocketAddr) -> Option<Link> {
        if !self.is_usable() {
            return None;
        }
        let wire = match self.config.way {
            Way::Cm => {
                let channel = self.channel.as_ref()?;
                Wire::Cm(CmId::new(channel, LISTENER, self.config.traffic_class).ok()?)
            }
            Way::Tcp => Wire::Tcp(socket::connect(addr).ok()?),
        };
        let opening = match self.config.way {
            Way::Cm => Opening::CmAddress,
            Way::Tcp => Opening::TcpConnect,
        };
        Some(Link::new(conn, Some(addr), opening, wire))
    }

    fn begin(&mut self, key: Key, addr: SocketAddr) {
        self.set_deadline(key, Some(self.now + self.config.patience));
        let link = self.links[key as usize].as_ref().expect("just added");
        match &link.wire {
            Wire::Cm(id) => {
                id.set_tag(key as u64 + 1);
                if id.resolve_addr(addr).is_err() {
                    self.opening_failed(key, false);
                }
            }
            Wire::Tcp(_) => self.watch_socket(key, libc::POLLOUT),
            Wire::None => {}
        }
    }

    /// Returns a new ID from the range of accepted connections.
    fn next_accepted(&mut self) -> ConnId {
        let conn = ConnId(self.accepted_next);
        self.accepted_next += 1;
        conn
    }

    /// Ends a failed set-up. An outgoing connection falls back to TCP. `silent` means that the peer did not reply in
    /// time.
    pub(super) fn opening_failed(&mut self, key: Key, silent: bool) {
        let Some(link) = self.links[key as usize].as_mut() else { return };
        let (conn, target, is_test) = (link.conn, link.target, link.is_test);
        let is_peek = link.state == State::Opening(Opening::TcpPeek);
        let is_probe = matches!(link.state, State::Opening(Opening::CmProbe | Opening::TcpProbe));
        if is_peek && let Wire::Tcp(stream) = std::mem::replace(&mut link.wire, Wire::None) {
            // The socket has been taken out of the link, so removing the link does not shut it down.
            return self.give_back(key, stream);
        }
        // A set-up over another card's TCP is no fault, unless the probe then fails.
        if let (State::Opening(Opening::TcpProbe | Opening::TcpReady), Wire::Tcp(stream)) =
            (&link.state, &link.wire)
            && let Ok(local) = stream.local_addr()
            && self.context.known_port().is_ethernet
            && !self.gids.iter().any(|gid| gid.is_of(local.ip()))
        {
            self.refuse_other_card();
        }
        match target {
            Some(addr) if is_test => {
                self.events.push_back(Event::Tested { addr, arrived: false });
            }
            Some(addr) => {
                // A lost probe shows a broken path, just as silence does.
                let tried = if silent || is_probe { Tried::Silent } else { Tried::Refused };
                counters::FALLBACKS.add(1);
                self.by_conn.remove(&conn);
                self.events.push_back(Event::Fallback { conn, addr, tried });
            }
            None => {}
        }
        self.drain(key);
    }

    /// Creates a connection's queue pair, takes it to the state INIT, and posts its receive buffers.
    fn make_pair(&mut self, key: Key) -> io::Result<()> {
        self.try_make_pair(key).inspect_err(|e| {
            let why = format!("no queue pair or locked memory beyond {}: {e}", self.by_pair.len());
            self.refuse(Fallbacks::EXHAUSTED, &why);
        })
    }

    fn try_make_pair(&mut self, key: Key) -> io::Result<()> {
        if !self.receives.has_room() {
            return Err(io::Error::from_raw_os_error(libc::ENOBUFS));
        }
        let link = self.links[key as usize].as_mut().expect("the caller's");
        // The send queue has entries for the messages, the reads, and the bind and revocation of each loan.
        let credits = u32::from(self.config.buffers);
        let sends = credits + 2;
        let entries = sends + u32::from(self.route.reads) * (1 + 2 * LOANS_PER_READ);
        let pair = QueuePair::new(&self.queues, entries, credits)?;
        match &link.wire {
            Wire::Cm(id) => id.init(&pair, self.route)?,
            Wire::Tcp(_) | Wire::None => pair.init()?,
        }
        link.sends_max = sends;
        link.mtu = self.route.mtu.min(self.context.mtu());
        self.by_pair.insert(pair.number, key);
        link.pair = Some(pair);
        link.packet = (self.random.draw() >> 24) as u32 & 0xff_ffff;
        self.receives.reserve(link)
    }

    /// Creates the connection's stream, on the terms of both hellos.
    fn agree(&mut self, key: Key, peer: &Hello) {
        let rendezvous_bytes = if self.lends() { self.config.rendezvous_bytes } else { usize::MAX };
        let terms = self.hello(key).terms(peer, rendezvous_bytes);
        if let Some(link) = self.links[key as usize].as_mut() {
            link.reads_max = terms.offers_max as u32;
            link.stream = Some(super::stream::Stream::new(terms));
        }
    }

    /// Handles events of rdma_cm. Those that are left keep the channel readable.
    pub(super) fn on_manager(&mut self) {
        let Some(channel) = self.channel.clone() else { return };
        for event in std::iter::from_fn(|| channel.event()).take(STEPS_PER_TURN) {
            if event.kind == cm_event::DEVICE_REMOVAL {
                // This also applies to a listener, which would never get a request again.
                self.on_device(AsyncEvent::Fatal { event: sys::event::DEVICE_FATAL });
                continue;
            }
            if event.kind == cm_event::CONNECT_REQUEST {
                if let CmEvent { request: Some(id), private_data, reads, .. } = event {
                    let request = Request { id, private_data, reads };
                    match event.tag {
                        OWN_LISTENER => self.on_cm_request(request),
                        _ => self.hand_out(request),
                    }
                }
                continue;
            }
            let Some(key) = event.tag.checked_sub(1).map(|key| key as Key) else { continue };
            if self.links.get(key as usize).is_some_and(Option::is_some)
                && self.on_cm(key, &event).is_err()
            {
                self.broke(key, libc::ECONNABORTED);
            }
        }
        self.watch(channel.fd(), libc::POLLIN, MANAGER);
    }

    /// Accepts a peer's request, or rejects it if its hello is invalid or it came through another device.
    fn on_cm_request(&mut self, Request { id, private_data, .. }: Request) {
        let hello = Hello::decode(&private_data);
        let Some(hello) = hello.filter(|_| self.is_usable()) else {
            return id.reject();
        };
        if !id.is_on(&self.context) {
            self.refuse_other_card();
            return id.reject();
        }
        let conn = self.next_accepted();
        let key = self.add(Link::new(conn, None, Opening::CmConfirm, Wire::Cm(id)));
        self.by_conn.insert(conn, key);
        self.set_deadline(key, Some(self.now + self.config.patience));
        if self.answer(key, &hello).is_err() {
            if let Some(Link { wire: Wire::Cm(id), .. }) = &self.links[key as usize] {
                id.reject();
            }
            self.drain(key);
        }
    }

    fn answer(&mut self, key: Key, hello: &Hello) -> io::Result<()> {
        self.make_pair(key)?;
        self.agree(key, hello);
        let data = self.hello(key).encode();
        let link = self.links[key as usize].as_ref().expect("the caller's");
        let (Wire::Cm(id), Some(pair)) = (&link.wire, &link.pair) else { unreachable!("made so") };
        id.set_tag(key as u64 + 1);
        id.ready(pair, self.route_to(key, hello))?;
        id.accept(told(pair.number, self.config.fault), &data, self.route_to(key, hello))
    }

    fn on_cm(&mut self, key: Key, event: &CmEvent) -> io::Result<()> {
        let link = self.links[key as usize].as_mut().expect("the caller has looked");
        let Wire::Cm(id) = &link.wire else { return Ok(()) };
        match (event.kind, &link.state) {
            (cm_event::ADDR_RESOLVED, State::Opening(Opening::CmAddress)) => {
                if !id.is_on(&self.context) {
                    self.refuse_other_card();
                    return Err(io::Error::from_raw_os_error(libc::ENODEV));
                }
                id.resolve_route()?;
                link.state = State::Opening(Opening::CmRoute);
            }
            (cm_event::ROUTE_RESOLVED, State::Opening(Opening::CmRoute)) => {
                self.make_pair(key)?;
                let data = self.hello(key).encode();
                let link = self.links[key as usize].as_mut().expect("as above");
                let (Wire::Cm(id), Some(pair)) = (&link.wire, &link.pair) else { return Ok(()) };
                id.connect(told(pair.number, self.config.fault), &data, self.route)?;
                link.state = State::Opening(Opening::CmAnswer);
            }
            (cm_event::CONNECT_RESPONSE, State::Opening(Opening::CmAnswer)) => {
                let hello = Hello::decode(&event.private_data);
                let hello = hello.ok_or(io::Error::from_raw_os_error(libc::EPROTO))?;
                self.agree(key, &hello);
                let link = self.links[key as usize].as_ref().expect("as above");
                let (Wire::Cm(id), Some(pair)) = (&link.wire, &link.pair) else { return Ok(()) };
                id.ready(pair, self.route_to(key, &hello))?;
                self.begin_probe(key, Opening::CmProbe, &hello)?;
            }
            (cm_event::ESTABLISHED, State::Opening(Opening::CmConfirm)) => {
                let addrs = id.addrs();
                self.opened(key, addrs);
            }
            (cm_event::DISCONNECTED, _) => self.peer_gone(key),
            (
                kind @ (cm_event::ADDR_ERROR
                | cm_event::ROUTE_ERROR
                | cm_event::CONNECT_ERROR
                | cm_event::UNREACHABLE
                | cm_event::REJECTED),
                State::Opening(_),
            ) => {
                if let Some(addr) = link.target {
                    let status = event.status;
                    let text = format!("{addr} does not answer: event {kind}, status {status}");
                    self.say(LogLevel::Debug, text);
                }
                self.opening_failed(key, kind == cm_event::UNREACHABLE);
            }
            _ => {}
        }
        Ok(())
    }

    fn begin_probe(&mut self, key: Key, opening: Opening, peer: &Hello) -> io::Result<()> {
        // With its header the probe exceeds one full packet, so it fails if a switch has a smaller MTU than both ends.
        let padding = mtu_bytes(self.route_to(key, peer).mtu);
        let link = self.links[key as usize].as_mut().expect("the caller's");
        link.state = State::Opening(opening);
        match self.config.fault {
            Some(Fault::Absent) => self.finish_probe(key),
            _ => self.probe(key, padding),
        }
    }

    /// Completes the set-up after the peer's device has acknowledged the probe.
    pub(super) fn probed(&mut self, key: Key) {
        if self.finish_probe(key).is_err() {
            self.broke(key, libc::ECONNABORTED);
        }
    }

    fn finish_probe(&mut self, key: Key) -> io::Result<()> {
        let Some(link) = self.links[key as usize].as_mut() else { return Ok(()) };
        let addrs = match &mut link.wire {
            Wire::Cm(id) => {
                id.establish()?;
                id.addrs()
            }
            Wire::Tcp(stream) => {
                stream.write_all(&[READY])?;
                (stream.local_addr()?, stream.peer_addr()?)
            }
            Wire::None => return Ok(()),
        };
        self.opened(key, addrs);
        Ok(())
    }

    fn watch_socket(&mut self, key: Key, events: i16) {
        let token = self.token_next;
        self.token_next += 1;
        let Some(link) = self.links[key as usize].as_mut() else { return };
        let Wire::Tcp(stream) = &link.wire else { return };
        let fd = stream.as_raw_fd();
        self.sockets.remove(&link.token);
        link.token = token;
        self.sockets.insert(token, key);
        self.watch(fd, events, token);
    }

    /// Takes an accepted TCP connection, to find out whether it sets up RDMA. If not, it returns as [`Event::Plain`].
    pub fn accepted(&mut self, stream: TcpStream, now: Instant) {
        self.now = now;
        let opening = self.links.len() - self.unused.len() - self.by_pair.len();
        if opening >= OPENING_MAX || stream.set_nonblocking(true).is_err() {
            self.events.push_back(Event::Plain { stream });
            return;
        }
        let _ = stream.set_nodelay(true);
        let conn = self.next_accepted();
        let key = self.add(Link::new(conn, None, Opening::TcpPeek, Wire::Tcp(stream)));
        self.set_deadline(key, Some(now + PEEK));
        self.watch_socket(key, libc::POLLIN);
    }

    /// Returns an ordinary TCP connection to the driver.
    fn give_back(&mut self, key: Key, stream: TcpStream) {
        self.remove(key);
        let _ = stream.set_nonblocking(false);
        self.events.push_back(Event::Plain { stream });
    }

    pub(super) fn on_socket(&mut self, token: u64) {
        let Some(key) = self.sockets.remove(&token) else { return };
        match self.step_socket(key) {
            Ok(true) => self.watch_socket(key, libc::POLLIN),
            Ok(false) => {}
            Err(e) => self.socket_failed(key, &e),
        }
    }

    fn socket_failed(&mut self, key: Key, e: &io::Error) {
        let Some(link) = self.links[key as usize].as_ref() else { return };
        match link.state {
            // The TCP connection itself has failed, so there is nothing to fall back to.
            State::Opening(Opening::TcpConnect) if !link.is_test => {
                let reason = CloseReason::Os(e.raw_os_error().unwrap_or(libc::ECONNREFUSED));
                self.events.push_back(Event::Closed { conn: link.conn, reason });
                self.drain(key);
            }
            _ => self.peer_gone(key),
        }
    }

    /// Advances a set-up over TCP whose socket is ready. Returns whether to poll the socket again.
    fn step_socket(&mut self, key: Key) -> io::Result<bool> {
        let link = self.links[key as usize].as_mut().expect("watched while it is there");
        let Wire::Tcp(stream) = &mut link.wire else { return Ok(false) };
        match &mut link.state {
            State::Opening(Opening::TcpConnect) => {
                if let Some(e) = stream.take_error()? {
                    return Err(e);
                }
                let _ = stream.set_nodelay(true);
                link.state = State::Opening(Opening::TcpAnswer(Vec::new()));
                self.make_and_tell(key)?;
                Ok(true)
            }
            State::Opening(Opening::TcpAnswer(got)) => {
                let Some(bytes) = gather(stream, got)? else { return Ok(true) };
                let (hello, place) =
                    Hello::decode_placed(&bytes).ok_or(io::ErrorKind::InvalidData)?;
                self.join(key, &hello, &place)?;
                self.begin_probe(key, Opening::TcpProbe, &hello)?;
                Ok(true)
            }
            State::Opening(Opening::TcpPeek) => {
                let mut head = [0; MAGIC.len()];
                match stream.peek(&mut head) {
                    // The peer writes its hello at once, so the magic is not split.
                    Ok(n) if n == head.len() && head == MAGIC => {
                        link.state = State::Opening(Opening::TcpHello(Vec::new()));
                        let patience = self.config.patience;
                        self.set_deadline(key, Some(self.now + patience));
                        self.step_socket(key)
                    }
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(true),
                    _ => {
                        self.opening_failed(key, false);
                        Ok(false)
                    }
                }
            }
            State::Opening(Opening::TcpHello(got)) => {
                let Some(bytes) = gather(stream, got)? else { return Ok(true) };
                let (hello, place) =
                    Hello::decode_placed(&bytes).ok_or(io::ErrorKind::InvalidData)?;
                link.state = State::Opening(Opening::TcpReady);
                let conn = link.conn;
                self.by_conn.insert(conn, key);
                self.make_and_tell(key)?;
                self.join(key, &hello, &place)?;
                Ok(true)
            }
            State::Opening(Opening::TcpReady) => {
                let mut byte = [0];
                match stream.read(&mut byte) {
                    Ok(1) if byte[0] == READY => {
                        let addrs = (stream.local_addr()?, stream.peer_addr()?);
                        self.opened(key, addrs);
                        Ok(true)
                    }
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(true),
                    Err(e) => Err(e),
                    Ok(_) => Err(io::ErrorKind::InvalidData.into()),
                }
            }
            // The peer sends nothing more on this socket, so it is readable only when the peer is gone.
            State::Opening(Opening::TcpProbe) | State::Open | State::Lingering => {
                let mut byte = [0];
                match stream.read(&mut byte) {
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => Ok(true),
                    _ => Err(io::ErrorKind::ConnectionReset.into()),
                }
            }
            State::Opening(_) | State::Draining => Ok(false),
        }
    }

    /// Creates the queue pair, and sends the hello with its address.
    fn make_and_tell(&mut self, key: Key) -> io::Result<()> {
        self.make_pair(key)?;
        let hello = self.hello(key);
        let port = self.context.known_port();
        let Self { links, gids, config, .. } = self;
        let link = links[key as usize].as_mut().expect("the caller's");
        let (Wire::Tcp(stream), Some(pair)) = (&mut link.wire, &link.pair) else { return Ok(()) };
        let gid = match config.gid_index {
            Some(index) => gids.iter().find(|gid| gid.index == index).copied(),
            None => gid::choose(gids, port.is_ethernet, stream.local_addr()?.ip()),
        };
        let Some(gid) = gid else {
            self.refuse_other_card();
            return Err(io::Error::from_raw_os_error(libc::EADDRNOTAVAIL));
        };
        link.gid = gid.index;
        let place = Place {
            queue_pair: told(pair.number, self.config.fault),
            packet: link.packet,
            gid: gid.bytes,
            lid: port.lid,
        };
        // These are the first bytes of the connection, so they fit in the socket's buffer.
        stream.write_all(&hello.encode_placed(&place))
    }

    /// Connects the queue pair to the peer's, whose address has arrived over TCP.
    fn join(&mut self, key: Key, hello: &Hello, place: &Place) -> io::Result<()> {
        self.agree(key, hello);
        let link = self.links[key as usize].as_ref().expect("the caller's");
        let pair = link.pair.as_ref().expect("made before");
        pair.connect(place, link.packet, link.gid, self.route_to(key, hello))
    }
}

/// Returns the queue pair number to announce, which is wrong under [`Fault::Absent`].
fn told(number: u32, fault: Option<Fault>) -> u32 {
    match fault {
        Some(Fault::Absent) => number ^ ABSENT,
        _ => number,
    }
}

/// Adds the available bytes of the peer's hello to `got`, and returns the hello once it is complete.
fn gather(stream: &mut TcpStream, got: &mut Vec<u8>) -> io::Result<Option<[u8; PLACED_BYTES]>> {
    const _: () = assert!(HELLO_BYTES < PLACED_BYTES);
    let mut bytes = [0; PLACED_BYTES];
    while got.len() < PLACED_BYTES {
        match stream.read(&mut bytes[..PLACED_BYTES - got.len()]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(n) => got.extend_from_slice(&bytes[..n]),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(Some(got[..].try_into().expect("as long")))
}
