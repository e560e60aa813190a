//! The TCP connections of a node, on epoll, for a driver that has no thread of its own.
//!
//! The owner decides when to wait, when to receive and when to send, so a client can run inside the calls of the program
//! that uses it, and can collect a burst of requests before it enters the kernel. Unlike an io_uring, an epoll instance
//! belongs to no thread, and containers allow it.
//!
//! Connections are edge-triggered and registered once for both directions. A read or a write that moves less than it
//! could has emptied or filled the socket, so no system call is made in vain.

mod splice;
#[cfg(test)]
mod tests;

pub use splice::SPLICE_BYTES_MIN;

use crate::socket::advance;
use bytes::{Bytes, BytesMut};
use splice::{Splicer, addresses_of};
use std::collections::VecDeque;
use std::io::{self, IoSlice, Read};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use types::fixed_map::FixedMap;
use types::node::{CloseReason, ConnId, Effect, Input};

const EVENTS_MAX: usize = 64;
const BUFFERS_MAX: usize = 128;
/// One read takes the replies to 32 reads of 4 KiB.
const RECEIVE_BYTES: usize = 160 << 10;
/// The first read of a reply whose data has a buffer of its own. It takes the head, and little of the data.
const HEAD_BYTES: usize = 4 << 10;
/// While this much of a payload is missing, the thread sleeps until it has arrived, instead of waking for each packet.
const LOW_WATER_BYTES: usize = 256 << 10;
/// The token of [`Poller::wake`].
const WAKE: u64 = u64::MAX;

/// An epoll instance. One thread can wait here while another uses the [`Sockets`].
#[derive(Debug)]
pub struct Poller {
    epoll: OwnedFd,
    wake: OwnedFd,
}

/// What one wait has found.
pub struct Events {
    list: [libc::epoll_event; EVENTS_MAX],
    count: usize,
}

impl Default for Events {
    fn default() -> Self {
        Self { list: [libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX], count: 0 }
    }
}

impl Events {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether more events may be waiting.
    pub fn is_full(&self) -> bool {
        self.count == EVENTS_MAX
    }

    /// The tokens of the descriptors that are ready.
    pub fn tokens(&self) -> impl Iterator<Item = u64> {
        self.list[..self.count].iter().map(|event| event.u64)
    }
}

fn checked(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

impl Poller {
    pub(crate) fn new() -> io::Result<Self> {
        // SAFETY: both calls take integers, and return -1 or a new descriptor that has no other owner.
        let poller = unsafe {
            let epoll = OwnedFd::from_raw_fd(checked(libc::epoll_create1(libc::EPOLL_CLOEXEC))?);
            let wake = checked(libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK))?;
            Self { epoll, wake: OwnedFd::from_raw_fd(wake) }
        };
        // Every write to an eventfd is an edge, so it never has to be read.
        poller.watch(poller.wake.as_raw_fd(), libc::EPOLLIN | libc::EPOLLET, WAKE)?;
        Ok(poller)
    }

    /// Reports a descriptor as `token` while it is readable.
    pub fn watch_readable(&self, fd: RawFd, token: u64) -> io::Result<()> {
        self.watch(fd, libc::EPOLLIN, token)
    }

    /// Reports `events` of a descriptor as `token`, which must not be the ID of a connection.
    fn watch(&self, fd: RawFd, events: libc::c_int, token: u64) -> io::Result<()> {
        self.control(libc::EPOLL_CTL_ADD, fd, events, token)
    }

    /// Reports the next of `events` of a descriptor, which may have been watched before.
    pub(crate) fn watch_once(&self, fd: RawFd, events: libc::c_int, token: u64) -> io::Result<()> {
        let events = events | libc::EPOLLONESHOT;
        self.control(libc::EPOLL_CTL_MOD, fd, events, token)
            .or_else(|_| self.watch(fd, events, token))
    }

    /// Stops watching a descriptor, if it is watched.
    pub(crate) fn forget(&self, fd: RawFd) {
        let _ = self.control(libc::EPOLL_CTL_DEL, fd, 0, 0);
    }

    fn control(&self, op: libc::c_int, fd: RawFd, events: i32, token: u64) -> io::Result<()> {
        let mut event = libc::epoll_event { events: events as u32, u64: token };
        // SAFETY: the pointer is to one event, which the call reads.
        checked(unsafe { libc::epoll_ctl(self.as_raw_fd(), op, fd, &raw mut event) }).map(drop)
    }

    /// Waits for an event, a signal or the end of `timeout`, which is rounded up to milliseconds.
    pub fn wait(&self, timeout: Option<Duration>, events: &mut Events) {
        let millis = |time: Duration| time.as_nanos().div_ceil(1_000_000).min(i32::MAX as u128);
        let timeout_ms = timeout.map_or(-1, |time| millis(time) as i32);
        // SAFETY: the pointer and the count describe `events.list`, which the call fills from its start.
        let count = unsafe {
            let list = events.list.as_mut_ptr();
            libc::epoll_wait(self.as_raw_fd(), list, EVENTS_MAX as i32, timeout_ms)
        };
        // With a valid descriptor and buffer, the only error is EINTR.
        events.count = count.max(0) as usize;
    }

    /// Registers it with the current tokio runtime, which then does the waiting.
    pub fn register(self: Arc<Self>) -> io::Result<AsyncFd<Arc<Self>>> {
        // SAFETY: the result owns a reference to the poller, whose descriptor stays open and the same while it lives.
        Ok(unsafe { AsyncFd::register_with_interest(self, Interest::READABLE) }?)
    }

    /// Ends the current wait, or the next one.
    pub fn wake(&self) {
        // SAFETY: the call takes integers. It fails only when the counter is full, after 2^64 calls.
        unsafe { libc::eventfd_write(self.wake.as_raw_fd(), 1) };
    }
}

impl AsRawFd for Poller {
    /// Readable while a wait would return at once.
    fn as_raw_fd(&self) -> RawFd {
        self.epoll.as_raw_fd()
    }
}

struct Conn {
    stream: TcpStream,
    /// The peer, until the connection is established.
    connecting_to: Option<SocketAddr>,
    /// Where the node wants the next bytes.
    lent: Option<BytesMut>,
    queue: VecDeque<Bytes>,
    is_readable: bool,
    is_writable: bool,
    /// The peer has closed, or the connection broke: a read says which.
    has_ended: bool,
    /// The socket's `SO_RCVLOWAT`. While it is not readable, this must not exceed what the peer is certain to send.
    low_water: usize,
}

/// What the node has yet to learn.
enum News {
    Connected { local: SocketAddr, peer: SocketAddr },
    Readable,
    Sent(usize),
    Closed(CloseReason),
}

/// All connections of one node.
pub struct Sockets {
    poller: Arc<Poller>,
    conns: FixedMap<ConnId, Conn>,
    news: VecDeque<(ConnId, News)>,
    to_write: Vec<ConnId>,
    /// The receive buffer that all connections share between frames.
    spare: BytesMut,
    splicer: Splicer,
    expects_payloads: bool,
}

/// A buffer that is sent without a copy, until it is passed to [`Sockets::release`].
#[must_use]
pub struct Stable(Range<usize>);

impl Sockets {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            poller: Arc::new(Poller::new()?),
            conns: FixedMap::default(),
            news: VecDeque::new(),
            to_write: Vec::new(),
            spare: BytesMut::new(),
            splicer: Splicer::default(),
            expects_payloads: false,
        })
    }

    pub fn poller(&self) -> &Arc<Poller> {
        &self.poller
    }

    pub fn has(&self, conn: ConnId) -> bool {
        self.conns.contains_key(&conn)
    }

    /// Lets the kernel read `buf` itself when it is sent, and at any time afterwards. Its contents must therefore stay
    /// the same until the peer has received them.
    pub fn declare_stable(&mut self, buf: &[u8]) -> Stable {
        self.splicer.add_stable(addresses_of(buf));
        Stable(addresses_of(buf))
    }

    pub fn release(&mut self, stable: &Stable) {
        self.splicer.remove_stable(&stable.0);
    }

    /// Says whether most replies will be taken with [`Sockets::receive_into`]. Reads between frames are then short,
    /// because the data that they bring has to be copied.
    pub fn expect_payloads(&mut self, expects_payloads: bool) {
        self.expects_payloads = expects_payloads;
    }

    /// Performs an effect on a connection, and returns any other. Bytes to send wait for [`Sockets::send`].
    pub fn perform<H>(&mut self, effect: Effect<H>) -> Option<Effect<H>> {
        match effect {
            Effect::Connect { conn, addr } => {
                let stream = crate::socket::connect(addr);
                if let Err(error) = stream.and_then(|stream| self.add(conn, stream, Some(addr))) {
                    self.news.push_back((conn, News::Closed(reason(&error))));
                }
            }
            Effect::Recv { conn, mut buf } => {
                let c = self.conns.get_mut(&conn)?;
                if buf.is_empty() && buf.capacity() > self.spare.capacity() {
                    self.spare = std::mem::take(&mut buf);
                }
                c.lent = Some(if buf.is_empty() { BytesMut::new() } else { buf });
                if c.is_readable {
                    self.news.push_back((conn, News::Readable));
                } else {
                    self.wake_after(conn, 1);
                }
            }
            Effect::Send { conn, bufs } => {
                let c = self.conns.get_mut(&conn)?;
                if c.queue.is_empty() {
                    self.to_write.push(conn);
                }
                c.queue.extend(bufs.into_iter().filter(|buf| !buf.is_empty()));
            }
            Effect::Close { conn } => {
                // What fits into the socket is still sent.
                let _ = self.conns.get_mut(&conn).map(|c| c.write(&mut self.splicer));
                self.remove(conn);
                self.news.retain(|(of, _)| *of != conn);
            }
            other => return Some(other),
        }
        None
    }

    /// Takes over a connection that was accepted.
    pub fn adopt(&mut self, conn: ConnId, stream: TcpStream) -> io::Result<()> {
        stream.set_nonblocking(true)?;
        self.add(conn, stream, None)
    }

    fn add(&mut self, conn: ConnId, stream: TcpStream, to: Option<SocketAddr>) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let events = libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLRDHUP | libc::EPOLLET;
        self.poller.watch(stream.as_raw_fd(), events, conn.0)?;
        let new = Conn {
            stream,
            connecting_to: to,
            lent: None,
            queue: VecDeque::new(),
            is_readable: false,
            is_writable: to.is_none(),
            has_ended: false,
            low_water: 1,
        };
        self.conns.insert(conn, new);
        Ok(())
    }

    /// A forked child shares the socket, so closing the descriptor would neither end the connection nor its events.
    fn remove(&mut self, conn: ConnId) {
        if let Some(c) = self.conns.remove(&conn) {
            self.poller.forget(c.stream.as_raw_fd());
            let _ = c.stream.shutdown(Shutdown::Both);
        }
    }

    fn fail(&mut self, conn: ConnId, reason: CloseReason) {
        self.remove(conn);
        self.news.push_back((conn, News::Closed(reason)));
    }

    /// Takes note of what a wait has found. [`Sockets::next_input`] then has the inputs.
    pub fn note(&mut self, events: &Events) {
        const ENDED: i32 = libc::EPOLLRDHUP | libc::EPOLLHUP | libc::EPOLLERR;
        for event in &events.list[..events.count] {
            let (bits, conn) = (event.events as i32, ConnId(event.u64));
            let Some(c) = self.conns.get_mut(&conn) else { continue };
            if let Some(peer) = c.connecting_to.take() {
                match c.stream.take_error().and_then(|e| e.map_or(c.stream.local_addr(), Err)) {
                    Ok(local) => self.news.push_back((conn, News::Connected { local, peer })),
                    Err(error) => {
                        self.fail(conn, reason(&error));
                        continue;
                    }
                }
            }
            c.has_ended |= bits & ENDED != 0;
            if bits & (libc::EPOLLIN | ENDED) != 0 && !c.is_readable {
                c.is_readable = true;
                self.news.push_back((conn, News::Readable));
            }
            if bits & libc::EPOLLOUT != 0 && !c.is_writable {
                c.is_writable = true;
                self.to_write.push(conn);
            }
        }
    }

    /// An upper bound of the inputs that are at hand. The owner must not sleep unless it is 0.
    pub fn pending(&self) -> usize {
        self.news.len()
    }

    /// Takes one of [`Sockets::pending`], which may turn out to be nothing.
    pub fn next_input<H>(&mut self) -> Option<Input<H>> {
        let (conn, news) = self.news.pop_front()?;
        match news {
            News::Connected { local, peer } => Some(Input::Connected { conn, local, peer }),
            News::Sent(bytes) => Some(Input::Sent { conn, bytes }),
            News::Closed(reason) => Some(Input::Closed { conn, reason }),
            News::Readable => self.receive(conn).map(|buf| Input::Received { conn, buf }),
        }
    }

    fn receive(&mut self, conn: ConnId) -> Option<BytesMut> {
        let c = self.conns.get_mut(&conn)?;
        let mut buf = c.lent.take()?;
        if buf.is_empty() {
            buf = std::mem::take(&mut self.spare);
            // Once nothing refers to the buffer, it is used from its start again, which is still in the cache.
            if !buf.try_reclaim(RECEIVE_BYTES) && buf.capacity() < RECEIVE_BYTES / 4 {
                buf = BytesMut::with_capacity(RECEIVE_BYTES);
            }
        }
        let limit = if buf.is_empty() && self.expects_payloads { HEAD_BYTES } else { usize::MAX };
        match c.read(&mut buf, limit) {
            Ok(0) => self.fail(conn, CloseReason::Eof),
            Ok(_) => return Some(buf),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                c.is_readable = false;
                self.perform(Effect::<()>::Recv { conn, buf });
            }
            Err(error) => self.fail(conn, reason(&error)),
        }
        None
    }

    /// Says that the peer is certain to send `missing` more bytes for [`Sockets::receive_into`]. The owner calls it after
    /// each of those reads.
    pub fn wake_after(&mut self, conn: ConnId, missing: usize) {
        let bytes = missing.clamp(1, LOW_WATER_BYTES);
        if let Some(c) = self.conns.get_mut(&conn)
            && !c.is_readable
            && std::mem::replace(&mut c.low_water, bytes) != bytes
            && let Err(error) = set_low_water(&c.stream, bytes)
        {
            self.fail(conn, reason(&error));
        }
    }

    pub fn is_readable(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(|c| c.is_readable)
    }

    /// Receives into `target`, which is not empty, from a connection that has no buffer lent. Returns the length.
    pub fn receive_into(&mut self, conn: ConnId, target: &mut [u8]) -> usize {
        let Some(c) = self.conns.get_mut(&conn).filter(|c| c.is_readable) else { return 0 };
        match c.stream.read(target) {
            Ok(0) => self.fail(conn, CloseReason::Eof),
            Ok(got) => {
                c.is_readable = got == target.len() || c.has_ended;
                return got;
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => c.is_readable = false,
            Err(error) => self.fail(conn, reason(&error)),
        }
        0
    }

    /// Writes all that waits, with one system call for each connection.
    pub fn send(&mut self) {
        let mut conns = std::mem::take(&mut self.to_write);
        for conn in conns.drain(..) {
            match self.conns.get_mut(&conn).map(|c| c.write(&mut self.splicer)) {
                None | Some(Ok(0)) => {}
                Some(Ok(bytes)) => self.news.push_back((conn, News::Sent(bytes))),
                Some(Err(error)) => self.fail(conn, reason(&error)),
            }
        }
        self.to_write = conns;
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        self.conns.values().for_each(|c| drop(c.stream.shutdown(Shutdown::Both)));
    }
}

fn reason(error: &io::Error) -> CloseReason {
    CloseReason::Os(error.raw_os_error().unwrap_or(libc::EIO))
}

impl Conn {
    /// Appends to `buf`. The socket does not block, so no signal interrupts the call.
    fn read(&mut self, buf: &mut BytesMut, limit: usize) -> io::Result<usize> {
        let spare = buf.spare_capacity_mut();
        let (at, room) = (spare.as_mut_ptr().cast(), spare.len().min(limit));
        // SAFETY: the pointer and the length describe the buffer's spare capacity, which nothing else refers to.
        let got = unsafe { libc::recv(self.stream.as_raw_fd(), at, room, 0) };
        let got = usize::try_from(got).map_err(|_| io::Error::last_os_error())?;
        self.is_readable = got == room || self.has_ended;
        // SAFETY: the kernel has written `got` bytes, at most `room`, behind the old length.
        unsafe { buf.set_len(buf.len() + got) };
        Ok(got)
    }

    /// Returns how many bytes the kernel has taken.
    fn write(&mut self, splicer: &mut Splicer) -> io::Result<usize> {
        let mut total = 0;
        while let Some(first) = self.queue.front().filter(|_| self.is_writable) {
            let sent = if splicer.takes(first) {
                let spliced = splicer.send(&self.stream, first, self.queue.len() > 1)?;
                self.is_writable = !spliced.is_socket_full;
                spliced.bytes
            } else {
                self.write_copies(splicer)?
            };
            advance(&mut self.queue, sent);
            total += sent;
        }
        Ok(total)
    }

    /// Sends the buffers before the next one that is spliced. Returns how many bytes the kernel has taken.
    fn write_copies(&mut self, splicer: &Splicer) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); BUFFERS_MAX];
        let (mut count, mut offered) = (0, 0);
        let copied = self.queue.iter().take_while(|buf| !splicer.takes(buf));
        for (slice, buf) in slices.iter_mut().zip(copied) {
            *slice = IoSlice::new(buf);
            count += 1;
            offered += buf.len();
        }
        let sent = match send(&self.stream, &slices[..count], count < self.queue.len()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            sent => sent?,
        };
        self.is_writable = sent == offered;
        Ok(sent)
    }
}

/// Sets `SO_RCVLOWAT`. If that many bytes have arrived already, the kernel raises an event.
fn set_low_water(stream: &TcpStream, bytes: usize) -> io::Result<()> {
    let value = bytes as libc::c_int;
    let (at, len) = ((&raw const value).cast(), size_of_val(&value) as libc::socklen_t);
    // SAFETY: the pointer and the length describe `value`, which the call reads.
    checked(unsafe {
        libc::setsockopt(stream.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVLOWAT, at, len)
    })
    .map(drop)
}

/// A vectored write that raises no SIGPIPE, which would end a program that has not asked to ignore it.
fn send(stream: &TcpStream, slices: &[IoSlice<'_>], has_more: bool) -> io::Result<usize> {
    let flags = libc::MSG_NOSIGNAL | if has_more { libc::MSG_MORE } else { 0 };
    // SAFETY: zero is valid for every field of msghdr. IoSlice has the layout of iovec, and the call only reads the
    // slices and what they point to.
    let sent = unsafe {
        let mut message: libc::msghdr = std::mem::zeroed();
        message.msg_iov = slices.as_ptr().cast_mut().cast();
        message.msg_iovlen = slices.len() as _;
        libc::sendmsg(stream.as_raw_fd(), &raw const message, flags)
    };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}
