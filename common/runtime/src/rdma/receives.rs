//! The receive buffers of a core's connections.
//!
//! A peer may send as many messages as it has credits, so that many buffers are posted for each connection. Most devices
//! have one receive queue for all queue pairs of a core. On Intel's and Broadcom's, each queue pair has its own. A
//! buffer is a piece of a [`Pool`], and is named by that piece's number.
//!
//! A shared queue stops growing at its [`Capacity`], and is then *overcommitted*: a message that finds it empty is sent
//! again by the peer's card. Connections whose node does not read must not keep it empty, so once half of the buffers are
//! held, further messages are *spilled* to the heap.

use super::capacity::{Capacity, SPARE_RECEIVES};
use super::link::{Link, State, id};
use super::memory::Pool;
use super::sys;
use super::verbs::{Context, Queues};
use std::io;
use std::rc::Rc;

/// The bit that marks the number of a spilled message.
const SPILLED: u32 = 1 << 31;

/// The queues are dropped before the pool, so that the device has let go of the buffers when they are freed.
pub struct Receives {
    queues: Rc<Queues>,
    pool: Pool,
    buffer_bytes: u32,
    /// The buffers of each connection.
    credits: u32,
    connections: u32,
    capacity: Capacity,
    /// The buffers that belong to the shared queue. They stay there when their connections end.
    shared: u32,
    /// Those of them that hold a message, and those that wait for [`Receives::post`].
    held: u32,
    staged: Vec<(u64, sys::ibv_sge)>,
    /// The spilled messages, and the free indices among them.
    spilled: Vec<Box<[u8]>>,
    unused: Vec<u32>,
    /// For tests of the peer: no buffer is ever posted.
    pub withholds: bool,
}

impl Receives {
    pub fn new(
        context: &Rc<Context>,
        queues: &Rc<Queues>,
        buffer_bytes: u32,
        credits: u32,
        capacity: Capacity,
    ) -> Self {
        Self {
            queues: queues.clone(),
            pool: Pool::new(
                context,
                sys::ACCESS_LOCAL_WRITE,
                buffer_bytes as usize,
                capacity.receives as usize,
            ),
            buffer_bytes,
            credits,
            connections: 0,
            capacity,
            held: 0,
            staged: Vec::new(),
            spilled: Vec::new(),
            unused: Vec::new(),
            shared: 0,
            withholds: false,
        }
    }

    /// Whether the core may have another connection.
    pub fn has_room(&self) -> bool {
        self.connections < self.capacity.connections
    }

    /// Posts the buffers of a new connection, whose queue pair is in the state INIT. Even after an error,
    /// [`Receives::release`] must follow.
    pub fn reserve(&mut self, link: &mut Link) -> io::Result<()> {
        self.connections += 1;
        link.has_buffers = true;
        let is_shared = self.queues.shares_receives();
        let missing = match is_shared {
            _ if self.withholds => 0,
            true => self.promised().min(self.capacity.receives).saturating_sub(self.shared),
            false => self.credits,
        };
        for _ in 0..missing {
            let piece = self.pool.take().ok_or(io::Error::from_raw_os_error(libc::ENOBUFS))?;
            self.add(Some(link), piece)?;
            self.shared += u32::from(is_shared);
        }
        self.post()
    }

    /// Returns the buffers that a shared queue needs for the credits of all peers.
    fn promised(&self) -> u32 {
        self.connections * self.credits + SPARE_RECEIVES
    }

    /// Whether peers must expect to find no buffer at times.
    pub fn overcommits(&self) -> bool {
        self.queues.shares_receives() && !self.withholds
    }

    /// Returns the number under which a message of `len` bytes stays until it is consumed.
    ///
    /// # Safety
    /// As for [`Receives::bytes`].
    pub unsafe fn keep(&mut self, piece: u32, len: usize) -> u32 {
        if self.held <= self.capacity.receives / 2 {
            return piece;
        }
        let index = self.unused.pop().unwrap_or_else(|| {
            self.spilled.push(Box::default());
            self.spilled.len() as u32 - 1
        });
        // SAFETY: the caller guarantees that the device has finished with the buffer.
        self.spilled[index as usize] = unsafe { self.pool.bytes(piece) }[..len].into();
        self.held -= 1;
        self.staged.push(self.request(piece));
        SPILLED | index
    }

    fn request(&self, piece: u32) -> (u64, sys::ibv_sge) {
        (id::pack(id::RECEIVE, 0, piece), self.pool.span(piece, self.buffer_bytes as usize))
    }

    /// Posts the buffers that wait for the shared queue. This must precede the messages that return their credits.
    pub fn post(&mut self) -> io::Result<()> {
        // SAFETY: each piece is taken and registered for local writes, and is read only after its completion. The
        // shared queue is destroyed before the pool.
        let result = unsafe { self.queues.post_receives(&mut self.staged) };
        self.staged.clear();
        result
    }

    /// Records the completion of a receive on the queue pair of `link`. Returns false for a late completion of a destroyed
    /// queue pair, whose buffer is back in the pool and must not be touched.
    pub fn complete(&mut self, link: Option<&mut Link>, piece: u32) -> bool {
        self.held += u32::from(self.queues.shares_receives());
        self.queues.shares_receives() || link.is_some_and(|link| link.posted.remove(&piece))
    }

    /// Returns the contents of a buffer.
    ///
    /// # Safety
    /// The receive into `piece` has completed, and it has not been posted again.
    pub unsafe fn bytes(&self, piece: u32) -> &[u8] {
        if piece & SPILLED != 0 {
            return &self.spilled[(piece & !SPILLED) as usize];
        }
        // SAFETY: the device writes only to posted buffers, and posting needs `&mut self`, which the result excludes.
        unsafe { self.pool.bytes(piece) }
    }

    /// Recycles a buffer whose message has been consumed. It returns to the pool instead if it came from the own queue of a
    /// connection that has ended, or if the device refuses it.
    pub fn repost(&mut self, link: Option<&mut Link>, piece: u32) -> io::Result<()> {
        if piece & SPILLED != 0 {
            self.spilled[(piece & !SPILLED) as usize] = Box::default();
            self.unused.push(piece & !SPILLED);
            return Ok(());
        }
        self.held -= u32::from(self.queues.shares_receives());
        self.add(link, piece)
    }

    fn add(&mut self, link: Option<&mut Link>, piece: u32) -> io::Result<()> {
        let (id, span) = self.request(piece);
        if self.queues.shares_receives() {
            self.staged.push((id, span));
            return Ok(());
        }
        let result = match link.filter(|link| link.state != State::Draining) {
            Some(Link { pair: Some(pair), posted, .. }) => {
                // SAFETY: the piece is taken and registered for local writes. `posted` keeps it out of the pool until
                // its completion, or until `release`, which follows the end of the queue pair.
                unsafe { pair.post_receive(id, span) }.map(|()| _ = posted.insert(piece))
            }
            _ => {
                self.pool.give(piece);
                return Ok(());
            }
        };
        result.inspect_err(|_| self.pool.give(piece))
    }

    /// Whether the device holds no buffer for a queue pair in the error state. With a shared queue only an event of the
    /// device shows that. An own queue has no such event, and completes each of its buffers.
    pub fn is_drained(&self, link: &Link) -> bool {
        if self.queues.shares_receives() { link.is_drained } else { link.posted.is_empty() }
    }

    /// Frees the buffers of a connection whose queue pair has been destroyed.
    pub fn release(&mut self, link: &mut Link) {
        assert!(link.pair.is_none(), "the device may still write to the buffers");
        std::mem::take(&mut link.posted).into_iter().for_each(|piece| self.pool.give(piece));
        self.connections -= u32::from(std::mem::take(&mut link.has_buffers));
    }
}
