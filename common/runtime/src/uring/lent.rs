//! The receive buffers that the TCP connections of a core share (an io_uring provided buffer ring).
//!
//! A receive names the ring instead of a buffer, and the kernel takes one only when bytes arrive. So idle connections
//! hold no memory.

use bytes::BytesMut;
use io_uring::IoUring;
use io_uring::types::BufRingEntry;
use std::alloc::{Layout, alloc_zeroed, handle_alloc_error};
use std::collections::VecDeque;
use std::io;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU16, Ordering};

/// The ID by which a receive selects these buffers.
pub const GROUP: u16 = 0;
/// The number of buffers, a power of two. The kernel uses them round robin, so they are few enough to stay in the CPU's
/// cache.
const BUFFERS: u16 = 8;
/// The size of a buffer. It should hold what a busy connection has waiting.
const BUFFER_BYTES: usize = 128 << 10;
/// Up to this many bytes are copied out of a buffer. That costs less than replacing it with cold memory, and a small
/// message that is kept for long then holds no large buffer.
const COPIED_BYTES_MAX: usize = 8 << 10;
/// The most buffers that are tracked after they have gone to the node. They are used again once no message refers to
/// them, because new memory costs page faults.
const GIVEN_MAX: usize = 32;
/// The size of the buffer that a connection gets for itself when the ring is empty.
pub const OWN_BYTES: usize = 16 << 10;
/// The smallest page of any kernel.
const PAGE_BYTES_MIN: usize = 4096;
const _: () = assert!(BUFFERS.is_power_of_two());
const _: () = assert!(BUFFERS as usize * size_of::<BufRingEntry>() <= PAGE_BYTES_MIN);

/// The ring and its buffers. They are never freed, because the kernel may write to them for some time after the
/// io_uring is closed.
pub struct Lent {
    /// The entries that the kernel reads. The reserved field of the first one is the ring's tail, of which `end` is our
    /// copy.
    ring: NonNull<BufRingEntry>,
    end: u16,
    /// The buffers in the ring, by their IDs. Only the kernel may access their memory.
    offered: ManuallyDrop<[Option<BytesMut>; BUFFERS as usize]>,
    /// The IDs that have no buffer in the ring.
    vacant: Vec<u16>,
    /// An empty handle of each buffer that has gone to the node, the oldest first. It shows when the buffer is free.
    given: VecDeque<BytesMut>,
}

// SAFETY: this value is the only owner of the page and of the offered buffers, and neither belongs to a thread.
unsafe impl Send for Lent {}

impl Lent {
    /// Registers an empty ring with `uring`.
    pub fn new(uring: &IoUring) -> io::Result<Self> {
        // SAFETY: sysconf takes an integer, and the page size is always defined.
        let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        Self::in_page(uring, page_bytes as usize)
    }

    /// The kernel refuses a ring that does not begin on one of its pages, which have 64 KiB on some ARM servers.
    fn in_page(uring: &IoUring, page_bytes: usize) -> io::Result<Self> {
        assert!(page_bytes >= PAGE_BYTES_MIN, "a page of {page_bytes} bytes");
        let layout = Layout::from_size_align(page_bytes, page_bytes).expect("a power of two");
        // SAFETY: the layout's size is not zero.
        let page = NonNull::new(unsafe { alloc_zeroed(layout) });
        let page = page.unwrap_or_else(|| handle_alloc_error(layout));
        let lent = Self {
            ring: page.cast(),
            end: 0,
            offered: ManuallyDrop::new([const { None }; BUFFERS as usize]),
            vacant: (0..BUFFERS).collect(),
            given: VecDeque::new(),
        };
        let at = lent.ring.as_ptr() as u64;
        // SAFETY: the page holds all entries and is never freed. It is zeroed, so the ring starts empty.
        unsafe { uring.submitter().register_buf_ring_with_flags(at, BUFFERS, GROUP, 0)? };
        Ok(lent)
    }

    /// Replaces the buffers that have gone to the node, with earlier ones that are free again or with new ones.
    pub fn fill_up(&mut self) {
        while let Some(id) = self.vacant.pop() {
            let free = self.given.iter_mut().position(|part| part.try_reclaim(BUFFER_BYTES));
            let again = free.and_then(|at| self.given.remove(at));
            self.offer(id, again.unwrap_or_else(|| BytesMut::with_capacity(BUFFER_BYTES)));
        }
    }

    fn offer(&mut self, id: u16, mut buf: BytesMut) {
        let spare = buf.spare_capacity_mut();
        let (at, len) = (spare.as_mut_ptr() as u64, spare.len() as u32);
        let index = (self.end & (BUFFERS - 1)) as usize;
        // SAFETY: `index` is below `BUFFERS`, so the entry is in the page. There are only `BUFFERS` IDs, so the kernel
        // has consumed the entry's previous buffer, and it does not read the entry again before the tail moves. The
        // setters leave the reserved field alone, which in the first entry is the tail.
        unsafe {
            let entry = &mut *self.ring.as_ptr().add(index);
            entry.set_addr(at);
            entry.set_len(len);
            entry.set_bid(id);
        }
        self.offered[id as usize] = Some(buf);
        self.end = self.end.wrapping_add(1);
        // SAFETY: the tail is an aligned u16 in the page, and only this value writes it. Release ordering makes the
        // entry visible to the kernel first.
        unsafe {
            let end = BufRingEntry::tail(self.ring.as_ptr()).cast_mut();
            AtomicU16::from_ptr(end).store(self.end, Ordering::Release);
        }
    }

    /// Returns the `len` bytes that the kernel has received into the buffer `id`.
    ///
    /// # Panics
    /// If that buffer is not in the ring, or is shorter.
    pub fn received(&mut self, id: u16, len: usize) -> BytesMut {
        let mut buf =
            self.offered[id as usize].take().expect("the kernel names what it was offered");
        assert!(len <= buf.capacity(), "the kernel received past the buffer's end");
        debug_assert!(buf.is_empty());
        // SAFETY: the buffer was empty, and the kernel has written `len` bytes to its start. The assertion above bounds
        // `len`.
        unsafe { buf.set_len(len) };
        if len > COPIED_BYTES_MAX {
            self.vacant.push(id);
            if self.given.len() == GIVEN_MAX {
                self.given.pop_front();
            }
            self.given.push_back(buf.split_to(0));
            return buf;
        }
        let copy = BytesMut::from(&buf[..]);
        buf.clear();
        self.offer(id, buf);
        copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ring_begins_on_a_large_page_too() {
        crate::skip_without_io_uring!();
        // One allocation may be aligned by chance.
        for _ in 0..4 {
            let lent = Lent::in_page(&IoUring::new(8).unwrap(), 64 << 10).unwrap();
            assert_eq!(lent.ring.as_ptr() as usize % (64 << 10), 0);
        }
    }

    #[test]
    fn a_buffer_is_offered_again_once_nobody_holds_a_part_of_it() {
        crate::skip_without_io_uring!();
        let mut lent = Lent::new(&IoUring::new(8).unwrap()).unwrap();
        lent.fill_up();
        let at = |lent: &Lent| lent.offered[0].as_ref().map(|buf| buf.as_ptr());
        let first = at(&lent);
        let mut frames = lent.received(0, COPIED_BYTES_MAX + 1).freeze();
        let held = frames.split_off(COPIED_BYTES_MAX);
        drop(frames);
        lent.fill_up();
        assert!(at(&lent) != first, "a part of it is held");
        drop(held);
        drop(lent.received(0, COPIED_BYTES_MAX + 1));
        lent.fill_up();
        assert_eq!((at(&lent), lent.given.len()), (first, 1));
        // However many buffers the node holds, the list of them stays bounded.
        let held: Vec<_> = (0..2 * GIVEN_MAX)
            .map(|_| {
                let buf = lent.received(0, COPIED_BYTES_MAX + 1);
                lent.fill_up();
                buf
            })
            .collect();
        assert_eq!(lent.given.len(), GIVEN_MAX);
        drop(held);
    }
}
