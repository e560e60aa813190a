//! The TCP connections of one core, on its io_uring.
//!
//! A connection has at most one receive and one send in flight, which keeps its bytes in order. Its socket stays open
//! until both have completed, so that the descriptor cannot be reused under them.
//!
//! Most sends complete while they are submitted, which would end the core's sleep at once. So the
//! core waits for one more completion for each [quiet](Completion::Quiet) send.

use super::lent;
use super::ops::{NO_OP, Op, SendBatch};
use super::outbox::Outbox;
use super::{Core, LINGER};
use crate::hang_ups::HangUps;
use crate::limits;
use crate::socket::sockaddr;
use bytes::{Bytes, BytesMut};
use io_uring::{opcode, squeue, types as ring};
use std::collections::{BTreeMap, VecDeque};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd};
use types::fixed_map::FixedMap;
use types::node::{CloseReason, ConnId, CoreId, Input, Node};
use types::time::Instant;

/// The most send batches that are kept for reuse.
const SPARE_BATCHES_MAX: usize = 64;

pub struct Net {
    conns: FixedMap<ConnId, Conn>,
    /// The closed connections that are still sending, by the time at which they are cut off.
    lingering: BTreeMap<(Instant, ConnId), ()>,
    accepted_next: u64,
    pub(super) outbox: Outbox,
    /// The connections whose failure the node has not been told yet, each with its errno. They got no socket, or were
    /// given up.
    failed: Vec<(ConnId, i32)>,
    /// A stack of batches for reuse, so that the next one is still in the CPU's cache. They are boxed because the
    /// kernel gets their addresses.
    #[allow(clippy::vec_box)]
    spare: Vec<Box<SendBatch>>,
    pub hang_ups: HangUps,
    /// The quiet sends that have been queued since the core last entered the kernel to wait.
    pub quiet_sends: usize,
}

/// What the completion of a send does to a sleeping core.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completion {
    Wakes,
    /// The send never waits for room in the socket, so it completes during its submission. Unless
    /// it sends everything, it fails a linked no-op, whose completion wakes the core.
    Quiet,
}

struct Conn {
    stream: TcpStream,
    /// The bytes that wait behind the send in flight.
    queue: VecDeque<Bytes>,
    sending: bool,
    /// The number of operations in flight. The socket is closed only when there are none.
    ops: u32,
    state: State,
}

/// Why a receive has returned no bytes.
enum Ended<H> {
    /// The cause is temporary, so the receive must be submitted again.
    Again,
    /// The connection has ended. This is the node's input, unless it knows already.
    For(Option<Input<H>>),
}

#[derive(PartialEq, Clone, Copy)]
enum State {
    Connecting,
    Open,
    /// The node has closed the connection, and the queue is sent until this time.
    Lingering(Instant),
    /// The socket is shut down, and waits for its operations to complete.
    Shut,
}

/// Takes ownership of the socket that an accept has returned. `result` must come from that completion, and be used only
/// once.
pub fn accepted(result: i32) -> Option<TcpStream> {
    // SAFETY: the result of an accept is a new descriptor, which has no other owner.
    (result >= 0).then(|| unsafe { TcpStream::from_raw_fd(result) })
}

impl Net {
    pub fn new(core: CoreId, hang_ups: HangUps) -> Self {
        Self {
            conns: FixedMap::default(),
            lingering: BTreeMap::new(),
            accepted_next: ConnId::ACCEPTED | (core.0 as u64) << 40,
            outbox: Outbox::default(),
            failed: Vec::new(),
            spare: Vec::new(),
            hang_ups,
            quiet_sends: 0,
        }
    }

    #[inline]
    pub fn linger_deadline(&self) -> Instant {
        self.lingering.first_key_value().map_or(Instant::NEVER, |((at, _), ())| *at)
    }

    #[inline]
    pub fn end_lingering(&mut self, now: Instant) {
        while let Some(entry) = self.lingering.first_entry()
            && entry.key().0 <= now
        {
            let ((_, conn), ()) = entry.remove_entry();
            self.shut(conn);
        }
    }

    pub fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Returns the node's input for a connection that has failed outside a completion.
    pub fn failed<H>(&mut self) -> Option<Input<H>> {
        let (conn, errno) = self.failed.pop()?;
        Some(Input::Closed { conn, reason: CloseReason::Os(errno) })
    }

    pub fn is_open(&self, conn: ConnId) -> bool {
        self.conns.get(&conn).is_some_and(|c| c.state == State::Open)
    }

    /// Ends a connection as a network failure would, so that the node reconnects. Returns whether it was open.
    pub fn give_up(&mut self, conn: ConnId) -> bool {
        let was_open = self.is_open(conn);
        if was_open {
            self.shut(conn);
            self.failed.push((conn, libc::ECONNABORTED));
        }
        was_open
    }

    pub fn open_conns(&self) -> Vec<ConnId> {
        self.conns.keys().copied().collect()
    }

    /// Whether no connection has anything left to send.
    pub fn is_drained(&self) -> bool {
        self.conns.values().all(|c| c.state == State::Shut)
    }

    fn add(&mut self, conn: ConnId, stream: TcpStream, state: State) {
        let _ = stream.set_nodelay(true);
        self.conns
            .insert(conn, Conn { stream, queue: VecDeque::new(), sending: false, ops: 0, state });
    }

    pub fn accepted_stream<H>(&mut self, stream: TcpStream) -> Option<Input<H>> {
        let (Ok(local), Ok(peer)) = (stream.local_addr(), stream.peer_addr()) else { return None };
        let conn = ConnId(self.accepted_next);
        self.accepted_next += 1;
        self.hang_ups.watch(&stream, conn).ok()?;
        self.add(conn, stream, State::Open);
        Some(Input::Accepted { conn, local, peer })
    }

    pub fn connected<H>(&mut self, conn: ConnId, result: i32) -> Option<Input<H>> {
        let c = self.ended(conn)?;
        if c.state != State::Connecting {
            self.forget_if_done(conn);
            return None;
        }
        if result == 0
            && let (Ok(local), Ok(peer)) = (c.stream.local_addr(), c.stream.peer_addr())
        {
            c.state = State::Open;
            return Some(Input::Connected { conn, local, peer });
        }
        self.conns.remove(&conn);
        let errno = if result < 0 { -result } else { libc::ENOTCONN };
        Some(Input::Closed { conn, reason: CloseReason::Os(errno) })
    }

    /// Counts the completion of an operation of `conn`.
    fn ended(&mut self, conn: ConnId) -> Option<&mut Conn> {
        let c = self.conns.get_mut(&conn)?;
        c.ops -= 1;
        Some(c)
    }

    fn shut(&mut self, conn: ConnId) {
        if let Some(c) = self.conns.get_mut(&conn) {
            if let State::Lingering(at) = c.state {
                self.lingering.remove(&(at, conn));
            }
            c.state = State::Shut;
            c.queue.clear();
            // This completes the receive and the send in flight.
            let _ = c.stream.shutdown(Shutdown::Both);
        }
        self.forget_if_done(conn);
    }

    fn forget_if_done(&mut self, conn: ConnId) {
        if self.conns.get(&conn).is_some_and(|c| c.state == State::Shut && c.ops == 0) {
            self.conns.remove(&conn);
        }
    }

    /// Shuts a failed connection down, and returns the node's input unless the node has closed it or been told already.
    fn broke<H>(&mut self, conn: ConnId, reason: CloseReason) -> Option<Input<H>> {
        let was_open = self.conns.get(&conn).is_some_and(|c| c.state == State::Open);
        self.shut(conn);
        was_open.then_some(Input::Closed { conn, reason })
    }
}

impl<H> Core<H> {
    pub fn connect(&mut self, conn: ConnId, addr: SocketAddr) {
        let (storage, len) = sockaddr(addr);
        let family = i32::from(storage.ss_family);
        // SAFETY: socket takes only integers, and returns a new descriptor or -1.
        let fd = unsafe { libc::socket(family, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0) };
        if fd < 0 {
            let errno = std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO);
            self.net.failed.push((conn, errno));
            self.opened_over_tcp(conn, false);
            if limits::is_shortage(errno) {
                self.say_shortage();
            }
            return;
        }
        // SAFETY: `fd` is open and has no other owner.
        self.net.add(conn, unsafe { TcpStream::from_raw_fd(fd) }, State::Connecting);
        self.net.conns.get_mut(&conn).expect("just added").ops += 1;
        let storage = Box::new(storage);
        let at = (&raw const *storage).cast();
        let entry = opcode::Connect::new(ring::Fd(fd), at, len).build();
        self.submit(Op::Connect { conn, _addr: storage }, entry);
    }

    pub fn recv(&mut self, conn: ConnId, buf: BytesMut) {
        if !buf.is_empty() {
            return self.recv_into(conn, buf);
        }
        // An empty buffer leaves the choice to the driver, which uses the shared ones.
        drop(buf);
        let Some(fd) = self.begin_recv(conn) else { return };
        // A length of 0 means the length of the buffer that the kernel selects.
        let entry = opcode::Recv::new(fd, std::ptr::null_mut(), 0).buf_group(lent::GROUP).build();
        self.submit(Op::RecvLent { conn }, entry.flags(squeue::Flags::BUFFER_SELECT));
    }

    fn recv_into(&mut self, conn: ConnId, mut buf: BytesMut) {
        let Some(fd) = self.begin_recv(conn) else { return };
        let spare = buf.spare_capacity_mut();
        debug_assert!(!spare.is_empty(), "a receive needs room");
        let (at, len) = (spare.as_mut_ptr().cast(), spare.len() as u32);
        self.submit(Op::Recv { conn, buf }, opcode::Recv::new(fd, at, len).build());
    }

    fn begin_recv(&mut self, conn: ConnId) -> Option<ring::Fd> {
        let c = self.net.conns.get_mut(&conn).filter(|c| c.state == State::Open)?;
        c.ops += 1;
        Some(ring::Fd(c.stream.as_raw_fd()))
    }

    pub fn received(&mut self, conn: ConnId, mut buf: BytesMut, result: i32) -> Option<Input<H>> {
        let n = match self.bytes_received(conn, result) {
            Ok(n) => n,
            Err(Ended::Again) => {
                self.recv_into(conn, buf);
                return None;
            }
            Err(Ended::For(input)) => return input,
        };
        let len = buf.len() + n;
        assert!(len <= buf.capacity(), "the kernel received past the buffer's end");
        // SAFETY: the kernel has written `n` bytes to the spare capacity, which starts at the old length. The assertion
        // above bounds `len`.
        unsafe { buf.set_len(len) };
        Some(Input::Received { conn, buf })
    }

    /// Handles a receive into the shared buffers. `id` is the buffer that the kernel has taken, if any.
    pub fn received_lent(
        &mut self,
        conn: ConnId,
        result: i32,
        id: Option<u16>,
    ) -> Option<Input<H>> {
        let buf = id.map(|id| self.lent.received(id, result.max(0) as usize));
        match (self.bytes_received(conn, result), buf) {
            (Ok(_), Some(buf)) => Some(Input::Received { conn, buf }),
            (Ok(n), None) => unreachable!("{n} bytes arrived in no buffer"),
            // Bytes are waiting, but all shared buffers are in use.
            (Err(Ended::Again), _) => {
                self.recv_into(conn, BytesMut::with_capacity(lent::OWN_BYTES));
                None
            }
            (Err(Ended::For(input)), _) => input,
        }
    }

    /// Counts the completion of a receive, and returns its number of bytes.
    fn bytes_received(&mut self, conn: ConnId, result: i32) -> Result<usize, Ended<H>> {
        let Some(c) = self.net.ended(conn) else { return Err(Ended::For(None)) };
        if c.state != State::Open {
            self.net.forget_if_done(conn);
            return Err(Ended::For(None));
        }
        match result {
            0 => Err(Ended::For(self.net.broke(conn, CloseReason::Eof))),
            n if n > 0 => Ok(n as usize),
            n if [libc::EINTR, libc::EAGAIN, libc::ENOBUFS].contains(&-n) => Err(Ended::Again),
            n => Err(Ended::For(self.net.broke(conn, CloseReason::Os(-n)))),
        }
    }

    pub fn send(&mut self, conn: ConnId, bufs: Vec<Bytes>) {
        let Some(c) = self.net.conns.get_mut(&conn) else { return };
        if c.state != State::Open {
            return;
        }
        if !c.sending {
            self.net.outbox.add(conn, bufs.iter().map(Bytes::len).sum(), c.queue.is_empty());
        }
        c.queue.extend(bufs.into_iter().filter(|b| !b.is_empty()));
    }

    /// Submits the sends that are due at the end of a turn. The core must not sleep while others are left.
    pub fn send_due(&mut self, node: &impl Node) {
        if self.net.outbox.conns.is_empty() {
            return;
        }
        let is_running = self.exit.is_none();
        let is_behind = is_running
            && (!self.uring.completion().is_empty() || self.uring.submission().taskrun());
        if self.net.outbox.end_turn(is_behind) {
            // A core that is behind does not sleep, so the no-ops would be wasted.
            let is_quiet = is_running && !is_behind && !node.awaits_sent();
            self.send_all(if is_quiet { Completion::Quiet } else { Completion::Wakes });
        }
    }

    /// Submits the turn's sends, with one operation for each connection, so that the peer does not wake up for the
    /// first of many messages.
    pub fn send_all(&mut self, completion: Completion) {
        let mut conns = std::mem::take(&mut self.net.outbox.conns);
        conns.drain(..).for_each(|conn| self.send_next(conn, completion));
        self.net.outbox.conns = conns;
    }

    /// Submits the front of a connection's queue, unless a send is in flight.
    fn send_next(&mut self, conn: ConnId, completion: Completion) {
        let Some(c) = self.net.conns.get_mut(&conn) else { return };
        if c.sending || c.queue.is_empty() {
            return;
        }
        let mut batch = self.net.spare.pop().unwrap_or_else(SendBatch::new);
        batch.bufs.extend(c.queue.drain(..c.queue.len().min(SendBatch::BUFFERS_MAX)));
        batch.prepare();
        c.sending = true;
        c.ops += 1;
        let fd = ring::Fd(c.stream.as_raw_fd());
        let send = opcode::SendMsg::new(fd, &raw const batch.header);
        let op = Op::Send { conn, batch };

        // The driver itself waits for a send that the rest of the queue or a close must follow.
        if completion == Completion::Wakes || !c.queue.is_empty() || c.state != State::Open {
            return self.submit(op, send.flags(libc::MSG_NOSIGNAL as u32).build());
        }
        let flags = libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT | libc::MSG_WAITALL;
        let send = send.flags(flags as u32).build().flags(squeue::Flags::IO_LINK);
        let alarm = opcode::Nop::new().build().flags(squeue::Flags::SKIP_SUCCESS);
        let entries = [send.user_data(self.slab.insert(op)), alarm.user_data(NO_OP)];
        // SAFETY: the operation owns the header, the vectors and the bytes, which are on the heap,
        // and the slab keeps it until its completion. A no-op refers to no memory.
        unsafe { self.push(&entries) };
        self.net.quiet_sends += 1;
    }

    pub fn sent(
        &mut self,
        conn: ConnId,
        mut batch: Box<SendBatch>,
        result: i32,
    ) -> Option<Input<H>> {
        let bytes = result.max(0) as usize;
        let queue = self.net.conns.get_mut(&conn).map(|c| &mut c.queue);
        batch.finish(bytes, queue.unwrap_or(&mut VecDeque::new()));
        if self.net.spare.len() < SPARE_BATCHES_MAX {
            self.net.spare.push(batch);
        }
        let c = self.net.ended(conn)?;
        c.sending = false;
        if result < 0 && result != -libc::EINTR && result != -libc::EAGAIN {
            return self.net.broke(conn, CloseReason::Os(-result));
        }
        let (state, drained) = (c.state, c.queue.is_empty());
        match state {
            State::Lingering(_) if drained => {
                self.net.shut(conn);
                return None;
            }
            State::Shut => self.net.forget_if_done(conn),
            _ => self.send_next(conn, Completion::Wakes),
        }
        (state == State::Open).then_some(Input::Sent { conn, bytes })
    }

    pub fn close(&mut self, conn: ConnId) {
        let deadline = self.clock.now().mono + LINGER;
        self.net.failed.retain(|(failed, _)| *failed != conn);
        let Some(c) = self.net.conns.get_mut(&conn) else { return };
        match c.state {
            State::Open if c.sending || !c.queue.is_empty() => {
                c.state = State::Lingering(deadline);
                self.net.lingering.insert((deadline, conn), ());
            }
            State::Open | State::Connecting => self.net.shut(conn),
            State::Lingering(_) | State::Shut => {}
        }
    }
}
