//! The operations in flight in the ring, and the memory that the kernel may access for them.

use crate::pool::ReadBuf;
use bytes::{Buf, Bytes, BytesMut};
use io_uring::types::Timespec;
use std::collections::VecDeque;
use types::node::{ConnId, IoId};

/// The user data of a submission that has no [`Op`], and whose completion only ends a sleep.
pub const NO_OP: u64 = u64::MAX;

/// One operation. It owns its buffers, which are on the heap and so keep their addresses when the value moves.
pub enum Op {
    Accept {
        listener: usize,
    },
    Connect {
        conn: ConnId,
        _addr: Box<libc::sockaddr_storage>,
    },
    Recv {
        conn: ConnId,
        buf: BytesMut,
    },
    /// A receive into one of the buffers that the connections share.
    RecvLent {
        conn: ConnId,
    },
    Send {
        conn: ConnId,
        batch: Box<SendBatch>,
    },
    /// A read of `len` bytes at `offset`. `buf` holds the bytes that have been read so far.
    Read {
        io: IoId,
        offset: u64,
        buf: ReadBuf,
        len: usize,
    },
    Write {
        io: IoId,
        offset: u64,
        buf: Bytes,
        durable: bool,
    },
    Flush {
        io: IoId,
    },
    /// A poll of the eventfd through which other threads wake the core.
    Wake,
    /// A poll of the companion's descriptor.
    Companion,
    Timeout {
        _time: Box<Timespec>,
    },
    /// A cancellation of accepts or polls.
    Cancel,
    /// A poll of one of RDMA's descriptors. `opened` counts the openings of the device, so that a poll from an earlier
    /// one can be ignored.
    Rdma {
        opened: u32,
        token: u64,
    },
    /// The content of a free slot in the slab.
    Shared,
}

/// The buffers of one sendmsg, with the header and the vectors that describe them to the kernel.
pub struct SendBatch {
    pub header: libc::msghdr,
    pub vectors: Vec<libc::iovec>,
    pub bufs: Vec<Bytes>,
}

impl SendBatch {
    pub const BUFFERS_MAX: usize = 128;

    pub fn new() -> Box<Self> {
        Box::new(Self {
            // SAFETY: `msghdr` consists of integers and raw pointers, and zero means no address, no vectors and no
            // control data.
            header: unsafe { std::mem::zeroed() },
            vectors: Vec::with_capacity(Self::BUFFERS_MAX),
            bufs: Vec::with_capacity(Self::BUFFERS_MAX),
        })
    }

    /// Points the vectors at the buffers, and the header at the vectors. The batch must not change again before its
    /// completion.
    pub fn prepare(&mut self) {
        self.vectors.clear();
        for buf in &self.bufs {
            match self.vectors.last_mut() {
                // Small frames are often adjacent in memory, and one vector costs the kernel less than several.
                Some(v) if v.iov_base as usize + v.iov_len == buf.as_ptr() as usize => {
                    v.iov_len += buf.len()
                }
                _ => self.vectors.push(libc::iovec {
                    iov_base: buf.as_ptr() as *mut libc::c_void,
                    iov_len: buf.len(),
                }),
            }
        }
        self.header.msg_iov = self.vectors.as_mut_ptr();
        self.header.msg_iovlen = self.vectors.len() as _;
    }

    /// Empties the batch after the kernel has sent its first `bytes`. The rest returns to the front of `queue`.
    pub fn finish(&mut self, mut bytes: usize, queue: &mut VecDeque<Bytes>) {
        let taken = |buf: &&Bytes| {
            let whole = buf.len() <= bytes;
            bytes -= if whole { buf.len() } else { 0 };
            whole
        };
        let taken = self.bufs.iter().take_while(taken).count();
        self.bufs.drain(taken..).rev().for_each(|buf| queue.push_front(buf));
        if bytes > 0 {
            queue.front_mut().expect("the kernel took no more than it was given").advance(bytes);
        }
        self.bufs.clear();
    }
}

/// The operations in flight, indexed by the user data of their submissions. A slot is reused only after its operation's
/// last completion.
#[derive(Default)]
pub struct Slab {
    slots: Vec<Op>,
    free: Vec<u32>,
    /// How many of the operations are requests to the device.
    at_device: usize,
}

impl Op {
    #[inline]
    fn is_for_device(&self) -> bool {
        matches!(self, Self::Read { .. } | Self::Write { .. } | Self::Flush { .. })
    }
}

impl Slab {
    #[inline]
    pub fn insert(&mut self, op: Op) -> u64 {
        self.at_device += usize::from(op.is_for_device());
        match self.free.pop() {
            Some(index) => {
                self.slots[index as usize] = op;
                index as u64
            }
            None => {
                self.slots.push(op);
                self.slots.len() as u64 - 1
            }
        }
    }

    #[inline]
    pub fn remove(&mut self, key: u64) -> Op {
        self.free.push(key as u32);
        let op = std::mem::replace(&mut self.slots[key as usize], Op::Shared);
        self.at_device -= usize::from(op.is_for_device());
        op
    }

    pub(super) fn awaited(&self) -> super::wait::Awaited {
        if self.at_device > 0 { super::wait::Awaited::Device } else { super::wait::Awaited::Other }
    }

    /// Starts loading the data of a completed read into the CPU's cache.
    #[inline]
    pub fn prefetch(&self, key: u64) {
        if let Op::Read { buf, .. } = &self.slots[key as usize] {
            buf.prefetch();
        }
    }

    /// Returns a copy of a multishot operation that stays in flight. Only accepts are multishot.
    pub fn peek(&self, key: u64) -> Op {
        match &self.slots[key as usize] {
            Op::Accept { listener } => Op::Accept { listener: *listener },
            _ => unreachable!("only accepts are multishot"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::uring::wait::Awaited;

    #[test]
    fn only_a_request_to_the_device_makes_a_sleep_count_as_iowait() {
        let mut slab = Slab::default();
        slab.insert(Op::Wake);
        let flush = slab.insert(Op::Flush { io: IoId(1) });
        assert_eq!(slab.awaited(), Awaited::Device);
        slab.remove(flush);
        assert_eq!(slab.awaited(), Awaited::Other);
    }

    #[test]
    fn what_lies_together_is_one_vector() {
        let memory = Bytes::from(vec![7; 100]);
        let other = Bytes::from(vec![8; 10]);
        let mut batch = SendBatch::new();
        let (a, b, c) = (memory.slice(..40), memory.slice(40..70), memory.slice(71..));
        batch.bufs.extend([a, b.clone(), c, other.clone(), b]);
        batch.prepare();
        let start = memory.as_ptr() as usize;
        let found: Vec<_> =
            batch.vectors.iter().map(|v| (v.iov_base as usize, v.iov_len)).collect();
        let last = (other.as_ptr() as usize, 10);
        assert_eq!(found, [(start, 70), (start + 71, 29), last, (start + 40, 30)]);
        assert_eq!(batch.header.msg_iovlen, 4);
    }

    #[test]
    fn what_was_not_taken_goes_first_again() {
        let parts = ["one", "two", "", "three"].map(|text| Bytes::from_static(text.as_bytes()));
        let whole = "onetwothreelater";
        for taken in 0..=11 {
            let mut batch = SendBatch::new();
            batch.bufs.extend(parts.clone());
            let mut queue = VecDeque::from([Bytes::from_static(b"later")]);
            batch.finish(taken, &mut queue);
            assert!(batch.bufs.is_empty());
            let left: Vec<u8> = queue.iter().flatten().copied().collect();
            assert_eq!(left, whole.as_bytes()[taken..], "{taken}");
        }
    }
}
