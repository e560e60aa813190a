//! Reads from the device that complete by polling (IOPOLL).
//!
//! A polled ring cannot serve sockets, so these reads have a ring of their own. Writes stay on the
//! core's ring, because a flush cannot be polled.

use super::{is_transient, wait};
use io_uring::{IoUring, squeue};
use std::io;
use std::os::fd::RawFd;

/// The most polled reads in flight. Further ones complete by interrupt.
const DEPTH: u32 = 256;

pub(super) struct PolledReads {
    uring: IoUring,
    in_flight: u32,
    /// The device cannot be polled. The ring stays until its last read has come back.
    is_refused: bool,
}

impl PolledReads {
    /// Creates the ring on the calling thread, with the same registered file as the core's ring.
    pub fn new(device: RawFd) -> io::Result<Self> {
        let uring = IoUring::builder().setup_iopoll().setup_single_issuer().build(DEPTH)?;
        uring.submitter().register_files(&[device])?;
        Ok(Self { uring, in_flight: 0, is_refused: false })
    }

    /// Registers the buffers that the core's ring has registered.
    ///
    /// # Safety
    /// The memory must stay allocated while any read of this ring is in flight.
    pub unsafe fn register_buffers(&self, buffers: &[libc::iovec]) -> io::Result<()> {
        // SAFETY: the kernel accesses the buffers only for reads of this ring, during which the caller keeps them
        // allocated.
        unsafe { self.uring.submitter().register_buffers(buffers) }
    }

    pub fn has_room(&self) -> bool {
        !self.is_refused && self.in_flight < DEPTH
    }

    /// Whether the core must keep polling: no interrupt will announce these reads.
    pub fn is_busy(&self) -> bool {
        self.in_flight > 0
    }

    /// Queues a read, after [`PolledReads::has_room`].
    ///
    /// # Safety
    /// The buffer of `entry` must stay valid until [`PolledReads::reap`] has returned its completion.
    pub unsafe fn push(&mut self, entry: &squeue::Entry) {
        // SAFETY: the caller keeps the buffer valid until the completion.
        unsafe { self.uring.submission().push(entry) }.expect("the queue holds DEPTH entries");
        self.in_flight += 1;
    }

    /// Submits the queued reads and polls the device once.
    pub fn poll(&mut self) -> io::Result<()> {
        if !self.is_busy() {
            return Ok(());
        }
        match wait::poll(&mut self.uring) {
            Err(e) if !is_transient(&e) => Err(e),
            _ => Ok(()),
        }
    }

    /// Appends up to `max` completions, and returns whether the device has just refused polling.
    ///
    /// A refused read is reported as EAGAIN, so that the core submits it again to its own ring.
    pub fn reap(&mut self, max: usize, completions: &mut Vec<(u64, i32, u32)>) -> bool {
        let was_refused = self.is_refused;
        for completion in self.uring.completion().take(max) {
            let is_refused = completion.result() == -libc::EOPNOTSUPP;
            let result = if is_refused { -libc::EAGAIN } else { completion.result() };
            completions.push((completion.user_data(), result, 0));
            self.is_refused |= is_refused;
            self.in_flight -= 1;
        }
        self.is_refused && !was_refused
    }
}
