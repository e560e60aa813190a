//! The registered memory of one core at one device.
//!
//! Messages and small payloads use the pieces of a pool, and large payloads use the core's slabs. Both are registered
//! once. A payload for which neither has room is registered for its own work request.

use super::Error;
use crate::rdma::memory::Pool;
use crate::rdma::sys::{self, ibv_sge};
use crate::rdma::verbs::{Context, Registered};
use crate::slabs::{LEN_MIN, Slabs};
use bytes::{Bytes, BytesMut};
use std::cell::RefCell;
use std::rc::Rc;
use types::node::ReceiveMemory;

/// The most memory in the pool.
const POOL_BYTES_MAX: usize = 64 << 20;
/// A message of up to this size is copied, which costs less than lending its piece.
const COPIED_BYTES_MAX: usize = 256;

/// The registrations of a slab, one for each device that has used it.
pub struct Keys {
    start: *mut u8,
    len: usize,
    all: RefCell<Vec<Rc<Registered>>>,
}

/// Memory that a work request uses. In each variant the registration is dropped before the memory.
pub enum Buffer {
    Piece {
        piece: u32,
        len: usize,
    },
    /// Its capacity is the length of the payload.
    Room(Rc<Registered>, BytesMut),
    Data(Rc<Registered>, Bytes),
}

pub struct Buffers {
    pool: Pool,
    piece_bytes: usize,
    slabs: Rc<Slabs<Keys>>,
    context: Rc<Context>,
}

impl Buffers {
    /// The pool may grow by `more_pieces` beyond its usual size.
    pub fn new(
        context: &Rc<Context>,
        piece_bytes: usize,
        more_pieces: usize,
        slabs: &Rc<Slabs<Keys>>,
    ) -> Self {
        let pieces_max = POOL_BYTES_MAX / piece_bytes + more_pieces;
        let pool = Pool::new(context, sys::ACCESS_LOCAL_WRITE, piece_bytes, pieces_max);
        Self { pool, piece_bytes, slabs: slabs.clone(), context: context.clone() }
    }

    /// Takes a piece to receive a message into.
    pub fn take_piece(&mut self) -> Option<u32> {
        self.pool.take()
    }

    /// Frees a piece that is not posted.
    pub fn give_piece(&mut self, piece: u32) {
        self.pool.give(piece);
    }

    pub fn span_of_piece(&self, piece: u32) -> ibv_sge {
        self.span(&Buffer::Piece { piece, len: self.piece_bytes })
    }

    /// Returns the message in a piece, and the piece for the next receive. That is the same one if the pool has no other.
    ///
    /// # Safety
    /// The receive into `piece` has completed.
    pub unsafe fn take_message(&mut self, piece: u32, len: usize) -> (Bytes, u32) {
        // SAFETY: the caller guarantees that the receive has completed. A piece that is lent is replaced by `next`, so
        // it is not posted again.
        unsafe {
            match (len > COPIED_BYTES_MAX).then(|| self.pool.take()).flatten() {
                Some(next) => (self.pool.lend(piece, len), next),
                None => (Bytes::copy_from_slice(&self.pool.bytes(piece)[..len]), piece),
            }
        }
    }

    /// Returns memory for `len` bytes, which the device may write.
    pub fn room(&mut self, len: usize) -> Result<Buffer, Error> {
        if let Some(piece) = (len <= self.piece_bytes).then(|| self.pool.take()).flatten() {
            return Ok(Buffer::Piece { piece, len });
        }
        // With few sizes, a free slab is likely to fit.
        let mut room = self.slabs.room(len.next_power_of_two().max(LEN_MIN), 0);
        drop(room.split_off(len));
        let key = match self.key_of_slab(room.as_ptr(), len) {
            Some(key) => key,
            None => {
                // SAFETY: `Buffer::Room` drops the registration before the memory, and never lets that grow beyond
                // `len`, so it does not move.
                let own = unsafe {
                    self.context.register(room.as_mut_ptr(), len, sys::ACCESS_LOCAL_WRITE)
                };
                Rc::new(own.map_err(Error::Memory)?)
            }
        };
        Ok(Buffer::Room(key, room))
    }

    /// Makes `data` readable for the device. It is copied unless it is in a slab.
    pub fn share(&mut self, data: Bytes) -> Result<Buffer, Error> {
        match (data.len() > self.piece_bytes)
            .then(|| self.key_of_slab(data.as_ptr(), data.len()))
            .flatten()
        {
            Some(key) => Ok(Buffer::Data(key, data)),
            None => self.copy(&data),
        }
    }

    pub fn copy(&mut self, data: &[u8]) -> Result<Buffer, Error> {
        let mut buffer = self.room(data.len())?;
        match &mut buffer {
            Buffer::Piece { piece, len } => {
                // SAFETY: the piece has just been taken from the pool, so it is not lent and no work request uses it.
                let bytes = unsafe { self.pool.bytes_mut(*piece) };
                bytes[..*len].copy_from_slice(data);
            }
            Buffer::Room(_, room) => room.extend_from_slice(data),
            Buffer::Data(..) => unreachable!("room is writable"),
        }
        Ok(buffer)
    }

    fn key_of_slab(&self, start: *const u8, len: usize) -> Option<Rc<Registered>> {
        let range = start as usize..start as usize + len;
        let new = |start, len| Some(Keys { start, len, all: RefCell::default() });
        let keys = self.slabs.registered(range, new)?;
        let mut all = keys.all.borrow_mut();
        if let Some(key) = all.iter().find(|key| key.is_at(&self.context)) {
            return Some(key.clone());
        }
        // SAFETY: the slab stays allocated while any part of it is held. The slab's handle and each `Buffer` hold a
        // part, and drop their registration first.
        let key = unsafe { self.context.register(keys.start, keys.len, sys::ACCESS_LOCAL_WRITE) };
        all.push(Rc::new(key.ok()?));
        all.last().cloned()
    }

    pub fn span(&self, buffer: &Buffer) -> ibv_sge {
        let (addr, len, lkey) = match buffer {
            Buffer::Piece { piece, len } => {
                (self.pool.address(*piece), *len, self.pool.lkey(*piece))
            }
            Buffer::Room(key, room) => (room.as_ptr() as u64, room.capacity(), key.lkey),
            Buffer::Data(key, data) => (data.as_ptr() as u64, data.len(), key.lkey),
        };
        ibv_sge { addr, length: len as u32, lkey }
    }

    /// Returns the data of a completed RDMA READ.
    ///
    /// # Safety
    /// The read has filled the buffer's whole span.
    pub unsafe fn take_data(&mut self, buffer: Buffer) -> Bytes {
        match buffer {
            // SAFETY: the caller guarantees that the read has completed, and the buffer is consumed, so the piece is
            // not used again.
            Buffer::Piece { piece, len } => unsafe { self.pool.lend(piece, len) },
            Buffer::Room(_key, mut room) => {
                // SAFETY: the span is the capacity, and the caller guarantees that the device has written all of it.
                unsafe { room.set_len(room.capacity()) };
                room.freeze()
            }
            Buffer::Data(_key, data) => data,
        }
    }

    /// Frees a buffer that the device no longer uses.
    pub fn give(&mut self, buffer: Buffer) {
        if let Buffer::Piece { piece, .. } = buffer {
            self.pool.give(piece);
        }
    }
}

impl Drop for Buffers {
    /// Registrations keep their device open. Other devices register their slabs again.
    fn drop(&mut self) {
        self.slabs.forget_registered();
    }
}
