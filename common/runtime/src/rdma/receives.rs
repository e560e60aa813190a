//! The receive buffers of a core's connections.
//!
//! A peer may send as many messages as it has credits, so that many buffers are posted for each connection. Most devices
//! have one receive queue for all queue pairs of a core. Intel's E810 has none, and there each queue pair has its own. A
//! buffer is a piece of a [`Pool`], and is named by that piece's number.

use super::link::{Link, State, id};
use super::memory::Pool;
use super::sys;
use super::verbs::{Context, Queues};
use std::io;
use std::rc::Rc;

/// The buffers in a shared queue beyond the peers' credits. A connection that has just ended may still hold some.
pub const SPARE: u32 = 64;

/// The queues are dropped before the pool, so that the device has let go of the buffers when they are freed.
pub struct Receives {
    queues: Rc<Queues>,
    pool: Pool,
    buffer_bytes: u32,
    /// The buffers of each connection.
    credits: u32,
    connections: u32,
    connections_max: u32,
    /// The buffers that belong to the shared queue. They stay there when their connections end.
    shared: u32,
    /// For tests of the peer: no buffer is ever posted.
    pub withholds: bool,
}

impl Receives {
    /// Returns how many buffers a core needs at most.
    pub fn capacity(connections_max: u32, credits: u32) -> u32 {
        connections_max * credits + SPARE
    }

    pub fn new(
        context: &Rc<Context>,
        queues: &Rc<Queues>,
        buffer_bytes: u32,
        credits: u32,
        connections_max: u32,
    ) -> Self {
        let capacity = Self::capacity(connections_max, credits) as usize;
        Self {
            queues: queues.clone(),
            pool: Pool::new(context, sys::ACCESS_LOCAL_WRITE, buffer_bytes as usize, capacity),
            buffer_bytes,
            credits,
            connections: 0,
            connections_max,
            shared: 0,
            withholds: false,
        }
    }

    /// Whether the core may have another connection.
    pub fn has_room(&self) -> bool {
        self.connections < self.connections_max
    }

    /// Posts the buffers of a new connection, whose queue pair is in the state INIT. Even after an error,
    /// [`Receives::release`] must follow.
    pub fn reserve(&mut self, link: &mut Link) -> io::Result<()> {
        self.connections += 1;
        link.has_buffers = true;
        let is_shared = self.queues.shares_receives();
        let missing = match is_shared {
            _ if self.withholds => 0,
            true => Self::capacity(self.connections, self.credits).saturating_sub(self.shared),
            false => self.credits,
        };
        for _ in 0..missing {
            let piece = self.pool.take().ok_or(io::Error::from_raw_os_error(libc::ENOBUFS))?;
            self.repost(Some(link), piece)?;
            self.shared += u32::from(is_shared);
        }
        Ok(())
    }

    /// Records the completion of a receive on the queue pair of `link`. Returns false for a late completion of a destroyed
    /// queue pair, whose buffer is back in the pool and must not be touched.
    pub fn complete(&mut self, link: Option<&mut Link>, piece: u32) -> bool {
        self.queues.shares_receives() || link.is_some_and(|link| link.posted.remove(&piece))
    }

    /// Returns the contents of a buffer.
    ///
    /// # Safety
    /// The receive into `piece` has completed, and it has not been posted again.
    pub unsafe fn bytes(&self, piece: u32) -> &[u8] {
        // SAFETY: the device writes only to posted buffers, and posting needs `&mut self`, which the result excludes.
        unsafe { self.pool.bytes(piece) }
    }

    /// Posts a buffer whose message has been consumed. It returns to the pool instead if it came from the own queue of a
    /// connection that has ended, or if the device refuses it.
    pub fn repost(&mut self, link: Option<&mut Link>, piece: u32) -> io::Result<()> {
        let (addr, lkey) = (self.pool.address(piece), self.pool.lkey(piece));
        let span = sys::ibv_sge { addr, length: self.buffer_bytes, lkey };
        let id = id::pack(id::RECEIVE, 0, piece);
        let result = match link.filter(|link| link.state != State::Draining) {
            // SAFETY: the piece is taken and registered for local writes, and is read only after its completion. The
            // shared queue is destroyed before the pool.
            _ if self.queues.shares_receives() => unsafe { self.queues.post_receive(id, span) },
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
