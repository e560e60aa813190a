//! The queue pairs of one core at one port. They share a completion queue, and a receive queue if the device has one.
//!
//! A receive buffer is replaced as soon as its message is reported, so no peer can keep buffers from another. If the
//! peers send more at once than are posted, their devices retry.

use super::buffers::{Buffer, Buffers, Keys};
use super::{Error, Event, Remote, Sizes};
use crate::rdma::STEPS_PER_TURN;
use crate::rdma::cm::CmId;
use crate::rdma::sys::{self, ibv_wc};
use crate::rdma::verbs::{AsyncEvent, Context, QueuePair, Queues, mtu_bytes};
use crate::slabs::Slabs;
use crate::sockets::Poller;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::Duration;
use types::fixed_map::FixedMap;
use types::node::ConnId;
use types::time::Instant;

/// The most receive buffers that are posted, and the most entries of the completion queue.
const RECEIVES_MAX: u32 = 1024;
const COMPLETIONS_MAX: u32 = (1 << 16) - 1;
/// The most buffers in a queue pair's own receive queue. It gets one for each message that its peer may have in flight,
/// because with fewer, every burst would stall on retries.
const OWN_RECEIVES_MAX: u32 = 256;
/// The completions of one turn.
const BATCH: usize = 64;
/// How long a closed connection may take to send what was posted, and then to report its last receive.
const PATIENCE: Duration = Duration::from_millis(500);

type Events = VecDeque<Event>;

/// The fields are dropped in this order, so that the device has let go of memory before it is freed.
pub struct Device {
    links: FixedMap<ConnId, Link>,
    by_pair: FixedMap<u32, ConnId>,
    /// When each link that is not open goes to its next state.
    deadlines: BTreeMap<ConnId, Instant>,
    queues: Rc<Queues>,
    buffers: Buffers,
    context: Rc<Context>,
    poller: Rc<Poller>,
    sizes: Sizes,
    links_max: usize,
    receives: u32,
    receives_max: u32,
    is_armed: bool,
    /// The last poll has found completions, so more may be waiting.
    is_busy: bool,
    has_failed: bool,
    batch: Box<[ibv_wc; BATCH]>,
}

/// The queue pair is dropped before the memory of its work requests.
struct Link {
    pair: QueuePair,
    id: CmId,
    works: VecDeque<Work>,
    /// The pieces in the queue pair's own receive queue. It is empty where the core has a shared one.
    posted: BTreeSet<u32>,
    state: State,
    messages: u32,
    is_confirmed: bool,
    /// The queue pair of a draining link has been put into the error state.
    is_stopped: bool,
    /// The queue pair holds no receive buffer, and takes none.
    is_drained: bool,
}

#[derive(PartialEq)]
enum State {
    Open,
    /// The owner has closed it, and its last sends are in flight.
    Lingering,
    /// The connection has ended, and its queue pair may still hold a receive buffer.
    Draining,
}

enum Work {
    Read(Buffer),
    /// The data that is written before it, and the message unless that is inline.
    Send([Option<Buffer>; 2]),
}

impl Device {
    pub fn open(
        name: &str,
        port: u8,
        sizes: Sizes,
        slabs: &Rc<Slabs<Keys>>,
        poller: &Rc<Poller>,
    ) -> Result<Self, Error> {
        let context = Context::open(name, port)?;
        let (receives_max, own_receives) = match context.limits.shared_receives {
            Some(capacity) => (RECEIVES_MAX.min(capacity), 0),
            None => (0, OWN_RECEIVES_MAX),
        };
        let completions = COMPLETIONS_MAX.min(context.limits.completions);
        let links_max = (completions.saturating_sub(receives_max)
            / (sizes.work_requests + own_receives)) as usize;
        let own_pieces = links_max * own_receives as usize;
        let device = Self {
            links: FixedMap::default(),
            by_pair: FixedMap::default(),
            deadlines: BTreeMap::new(),
            queues: Queues::new(&context, completions, receives_max)?,
            buffers: Buffers::new(&context, sizes.message_bytes, own_pieces, slabs),
            context,
            poller: poller.clone(),
            sizes,
            links_max,
            receives: 0,
            receives_max,
            is_armed: false,
            is_busy: false,
            has_failed: false,
            // SAFETY: a completion consists of integers, for which zero is valid.
            batch: Box::new(unsafe { std::mem::zeroed() }),
        };
        for fd in device.descriptors() {
            poller.watch_readable(fd, fd as u64).map_err(Error::Setup)?;
        }
        Ok(device)
    }

    fn descriptors(&self) -> [RawFd; 2] {
        [self.queues.fd(), self.context.async_fd()]
    }

    pub fn is_empty(&self) -> bool {
        self.links.is_empty()
    }

    pub fn has(&self, conn: ConnId) -> bool {
        self.links.contains_key(&conn)
    }

    pub fn can_take(&self, id: &CmId) -> bool {
        !self.has_failed && id.is_on(&self.context)
    }

    pub fn accept(
        &mut self,
        conn: ConnId,
        id: CmId,
        private_data: &[u8],
        messages: u32,
        reads: u8,
    ) -> Result<(), Error> {
        if self.links.len() >= self.links_max {
            return Err(Error::Full(self.links_max));
        }
        // The peer has fixed the path MTU, and this port would drop its full packets.
        let peer = id.requested_mtu().map_err(Error::Setup)?;
        let own = self.context.mtu();
        if peer > own {
            return Err(Error::Mtu { peer: mtu_bytes(peer), own: mtu_bytes(own) });
        }
        let pair = QueuePair::new(&self.queues, self.sizes.work_requests, OWN_RECEIVES_MAX)
            .map_err(Error::Setup)?;
        let reads = reads.min(self.context.limits.reads_begun);
        id.ready_as_reader(&pair, reads).map_err(Error::Setup)?;
        self.by_pair.insert(pair.number, conn);
        let (works, posted, state) = (VecDeque::new(), BTreeSet::new(), State::Open);
        let link = Link {
            pair,
            id,
            works,
            posted,
            state,
            messages,
            is_confirmed: false,
            is_stopped: false,
            is_drained: false,
        };
        self.links.insert(conn, link);
        let accepted = self.post_first_receives(conn, messages).and_then(|()| {
            let Link { pair, id, .. } = &self.links[&conn];
            id.accept_as_reader(pair, private_data, reads).map_err(Error::Setup)
        });
        accepted.inspect_err(|_| self.destroy(conn))
    }

    /// Posts buffers for a new link whose peer has at most `messages` in flight. Where memory is short, fewer will do.
    fn post_first_receives(&mut self, conn: ConnId, messages: u32) -> Result<(), Error> {
        let is_shared = self.queues.shares_receives();
        let (posted, wanted) = if is_shared {
            let all = self.links.values().map(|link| link.messages).sum::<u32>();
            (self.receives, all.min(self.receives_max))
        } else {
            (0, messages.min(OWN_RECEIVES_MAX))
        };
        for count in posted..wanted {
            match self.buffers.take_piece() {
                Some(piece) => self.post_receive(Some(conn), piece).map_err(Error::Post)?,
                None if count > 0 => break,
                None => return Err(Error::Memory(io::ErrorKind::OutOfMemory.into())),
            }
            self.receives += u32::from(is_shared);
        }
        Ok(())
    }

    /// Posts a piece to the shared receive queue, or else to that of `conn`. It is freed if that link has ended, or if the
    /// device refuses it.
    ///
    /// The ID of a receive is its piece, and that of any other work request is its connection, which has the top bit set.
    fn post_receive(&mut self, conn: Option<ConnId>, piece: u32) -> io::Result<()> {
        let span = self.buffers.span_of_piece(piece);
        let link = conn.and_then(|conn| self.links.get_mut(&conn));
        let result = match link.filter(|link| link.state != State::Draining) {
            // SAFETY: the piece is taken and registered for local writes, and is read only after its completion. The
            // shared queue is destroyed before the pool.
            _ if self.queues.shares_receives() => unsafe {
                self.queues.post_receive(piece.into(), span)
            },
            Some(Link { pair, posted, .. }) => {
                // SAFETY: the piece is taken and registered for local writes. `posted` keeps it out of the pool until
                // its completion, or until `destroy` has ended the queue pair.
                unsafe { pair.post_receive(piece.into(), span) }.map(|()| _ = posted.insert(piece))
            }
            None => {
                self.buffers.give_piece(piece);
                return Ok(());
            }
        };
        result.inspect_err(|_| self.buffers.give_piece(piece))
    }

    pub fn read(&mut self, conn: ConnId, from: Remote, len: usize) -> Result<(), Error> {
        let Some(link) = open(&mut self.links, conn) else { return Ok(()) };
        let buffer = self.buffers.room(len)?;
        let span = self.buffers.span(&buffer);
        link.works.push_back(Work::Read(buffer));
        // SAFETY: the link keeps the registered buffer, untouched, until the completion or the end of its queue pair.
        unsafe { link.pair.read(conn.0, span.addr, span.length, span.lkey, from) }
            .map_err(Error::Post)
    }

    pub fn send(
        &mut self,
        conn: ConnId,
        write: Option<(Remote, Bytes)>,
        message: &[u8],
        invalidate: Option<u32>,
    ) -> Result<(), Error> {
        let Some(link) = open(&mut self.links, conn) else { return Ok(()) };
        // The link gets each buffer at once, so that it frees them after an error too.
        link.works.push_back(Work::Send([None, None]));
        let Some(Work::Send([data, copy])) = link.works.back_mut() else {
            unreachable!("just added")
        };
        let mut placed = None;
        if let Some((to, bytes)) = write {
            let buffer = data.insert(self.buffers.share(bytes)?);
            placed = Some((self.buffers.span(buffer), to));
        }
        let mut span =
            sys::ibv_sge { addr: message.as_ptr() as u64, length: message.len() as u32, lkey: 0 };
        if !link.pair.is_inline(span.length) {
            let buffer = copy.insert(self.buffers.copy(message)?);
            span = self.buffers.span(buffer);
        }
        let invalidate = invalidate.filter(|_| self.context.limits.can_invalidate);
        // SAFETY: the call copies an inline message. The link keeps the registered buffers, unchanged, until the
        // completion or the end of its queue pair.
        unsafe { link.pair.write_and_send(conn.0, placed, span, invalidate) }.map_err(Error::Post)
    }

    pub fn close(&mut self, now: Instant, conn: ConnId) {
        let Some(link) = open(&mut self.links, conn) else { return };
        link.state = State::Lingering;
        self.deadlines.insert(conn, if link.works.is_empty() { now } else { now + PATIENCE });
    }

    /// Ends a connection at once, and reports that unless the owner has closed it.
    pub fn abort(&mut self, now: Instant, conn: ConnId, error: Option<Error>, events: &mut Events) {
        let Some(link) = self.links.get_mut(&conn) else { return };
        match std::mem::replace(&mut link.state, State::Draining) {
            State::Open => events.push_back(Event::Closed { conn, error }),
            State::Lingering => {}
            State::Draining => return,
        }
        self.deadlines.insert(conn, now);
    }

    /// Takes the next step in closing a link whose deadline has passed.
    fn on_deadline(&mut self, now: Instant, conn: ConnId, events: &mut Events) {
        self.abort(now, conn, None, events);
        let Some(link) = self.links.get_mut(&conn) else { return };
        if std::mem::replace(&mut link.is_stopped, true) {
            return self.remove(now, conn, events);
        }
        link.pair.fail();
        link.id.disconnect();
        let is_done = link.is_drained || self.has_failed;
        self.deadlines.insert(conn, if is_done { now } else { now + PATIENCE });
    }

    fn on_drained(&mut self, now: Instant, conn: ConnId) {
        if let Some(link) = self.links.get_mut(&conn) {
            link.is_drained = true;
            self.deadlines.insert(conn, now);
        }
    }

    fn abort_all(&mut self, now: Instant, error: fn() -> Error, events: &mut Events) {
        for conn in Vec::from_iter(self.links.keys().copied()) {
            self.abort(now, conn, Some(error()), events);
        }
    }

    /// Marks the device as failed, and ends its connections. The server then drops it, and the next request opens it
    /// again.
    fn fail(&mut self, now: Instant, events: &mut Events) {
        self.has_failed = true;
        self.abort_all(now, || Error::Device, events);
        self.deadlines.values_mut().for_each(|deadline| *deadline = now);
    }

    pub fn on_ready(&mut self, now: Instant, fd: RawFd, events: &mut Events) {
        if fd == self.queues.fd() {
            self.queues.clear();
            self.is_armed = false;
        }
        while fd == self.context.async_fd()
            && let Some(event) = self.context.async_event()
        {
            match event {
                AsyncEvent::QueuePair { number, event } => {
                    let Some(conn) = self.by_pair.get(&number).copied() else { continue };
                    self.abort(now, conn, Some(Error::QueuePair(event)), events);
                }
                AsyncEvent::LastReceive { number } => {
                    let Some(conn) = self.by_pair.get(&number).copied() else { continue };
                    // If the queue pair has failed by itself, a completion may say why.
                    self.poll(now, events);
                    let error = Error::QueuePair(sys::event::QP_LAST_WQE_REACHED);
                    self.abort(now, conn, Some(error), events);
                    self.on_drained(now, conn);
                }
                AsyncEvent::Port { port, is_up: false } if port == self.context.port => {
                    self.abort_all(now, || Error::PortDown, events);
                }
                AsyncEvent::Port { .. } if !self.context.known_port().is_ethernet => {
                    self.context.query_port();
                }
                AsyncEvent::Fatal { .. } => self.fail(now, events),
                AsyncEvent::Port { .. } | AsyncEvent::Gids | AsyncEvent::Other { .. } => {}
            }
        }
    }

    pub fn turn(&mut self, now: Instant, events: &mut Events) {
        self.poll(now, events);
        let due = self.deadlines.iter().filter(|(_, at)| **at <= now).map(|(conn, _)| *conn);
        for conn in Vec::from_iter(due.take(STEPS_PER_TURN)) {
            self.on_deadline(now, conn, events);
        }
    }

    /// Arms the completion queue unless it is busy, and returns the latest time for the next turn.
    pub fn sleep(&mut self, now: Instant, events: &mut Events) -> Instant {
        if !self.is_busy && !self.is_armed {
            self.is_armed = self.queues.arm();
            // A completion that arrived before the queue was armed raises no event.
            self.poll(now, events);
        }
        if self.is_busy || !self.is_armed || self.links.is_empty() {
            return Instant::ZERO;
        }
        self.deadlines.values().copied().min().unwrap_or(Instant::NEVER)
    }

    fn remove(&mut self, now: Instant, conn: ConnId, events: &mut Events) {
        // Destroying a queue pair may discard its completions, and their receive buffers would be lost. The queue
        // cannot hold more than this, so all of them are taken even if other peers keep sending.
        for _ in 0..=COMPLETIONS_MAX as usize / BATCH {
            if self.poll(now, events) < BATCH {
                break;
            }
        }
        self.destroy(conn);
    }

    /// Destroys the queue pair of a link, and then frees the memory that the device was using for it.
    fn destroy(&mut self, conn: ConnId) {
        self.deadlines.remove(&conn);
        let Some(Link { pair, works, posted, .. }) = self.links.remove(&conn) else { return };
        self.by_pair.remove(&pair.number);
        drop(pair);
        posted.into_iter().for_each(|piece| self.buffers.give_piece(piece));
        works.into_iter().for_each(|work| self.free(work));
    }

    fn free(&mut self, work: Work) {
        match work {
            Work::Read(buffer) => self.buffers.give(buffer),
            Work::Send(all) => {
                all.into_iter().flatten().for_each(|buffer| self.buffers.give(buffer))
            }
        }
    }

    /// Handles a batch of completions, and returns their number.
    fn poll(&mut self, now: Instant, events: &mut Events) -> usize {
        let polled = if self.has_failed { Ok(0) } else { self.queues.poll(&mut self.batch[..]) };
        let count = polled.unwrap_or_else(|()| {
            self.fail(now, events);
            0
        });
        for index in 0..count {
            self.on_completion(now, self.batch[index], events);
        }
        self.is_busy = count > 0;
        count
    }

    fn on_completion(&mut self, now: Instant, completion: ibv_wc, events: &mut Events) {
        let is_receive = !ConnId(completion.wr_id).is_accepted();
        let conn = match is_receive {
            true => self.by_pair.get(&completion.qp_num).copied(),
            false => Some(ConnId(completion.wr_id)),
        };
        if let Some(conn) = conn.filter(|_| completion.status != sys::WC_SUCCESS) {
            self.abort(now, conn, Some(Error::Completion(completion.status)), events);
        }
        match conn {
            _ if is_receive => self.on_receive(now, conn, &completion, events),
            Some(conn) => self.on_work(now, conn, events),
            None => {}
        }
    }

    fn on_receive(
        &mut self,
        now: Instant,
        conn: Option<ConnId>,
        completion: &ibv_wc,
        events: &mut Events,
    ) {
        let mut piece = completion.wr_id as u32;
        if !self.queues.shares_receives() {
            // The pieces of a destroyed queue pair are free already, so its late completions are ignored.
            let Some((conn, link)) = conn.and_then(|c| Some((c, self.links.get_mut(&c)?))) else {
                return;
            };
            if !link.posted.remove(&piece) {
                return;
            }
            // An own receive queue raises no event for its last buffer.
            if link.state == State::Draining && link.posted.is_empty() {
                self.on_drained(now, conn);
            }
        }
        if let Some(conn) = conn
            && let Some(link) = open(&mut self.links, conn)
        {
            if !std::mem::replace(&mut link.is_confirmed, true) {
                link.id.confirm();
            }
            // SAFETY: this is the completion of the receive into that piece.
            let (message, next) =
                unsafe { self.buffers.take_message(piece, completion.byte_len as usize) };
            events.push_back(Event::Received { conn, message });
            piece = next;
        }
        // A receive queue has room for all of its buffers, so only one that has failed refuses.
        match (self.post_receive(conn, piece), conn) {
            (Ok(()), _) => {}
            (Err(error), Some(conn)) if !self.queues.shares_receives() => {
                self.abort(now, conn, Some(Error::Post(error)), events)
            }
            (Err(_), _) => self.fail(now, events),
        }
    }

    /// A draining link keeps its work requests until its queue pair is destroyed.
    fn on_work(&mut self, now: Instant, conn: ConnId, events: &mut Events) {
        let link = self.links.get_mut(&conn).filter(|link| link.state != State::Draining);
        let Some(link) = link else { return };
        let Some(work) = link.works.pop_front() else { return };
        if link.state == State::Lingering {
            if link.works.is_empty() {
                self.deadlines.insert(conn, now);
            }
            return self.free(work);
        }
        events.push_back(match work {
            Work::Read(buffer) => {
                // SAFETY: work requests complete in order, and this one has succeeded, as the link is not draining.
                Event::Read { conn, data: unsafe { self.buffers.take_data(buffer) } }
            }
            Work::Send(_) => {
                self.free(work);
                Event::Sent { conn }
            }
        });
    }
}

fn open(links: &mut FixedMap<ConnId, Link>, conn: ConnId) -> Option<&mut Link> {
    links.get_mut(&conn).filter(|link| link.state == State::Open)
}

impl Drop for Device {
    fn drop(&mut self) {
        self.descriptors().into_iter().for_each(|fd| self.poller.forget(fd));
    }
}
