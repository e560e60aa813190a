//! The record of requests in flight, which lets a restarted server finish what the previous one had taken from a ring
//! (vhost-user.rst, "Inflight I/O tracking").
//!
//! Requests complete out of order, so a ring's indexes do not tell which ones are open. The record is in shared memory
//! that the virtual machine monitor keeps across reconnects. Each queue has this region, in the machine's byte order:
//!
//! ```text
//! | offset      | size | field                                               |
//! |           8 |    2 | version: 1, or 0 before the first use               |
//! |          10 |    2 | number of descriptors                               |
//! |          12 |    2 | head of the request that was completed last         |
//! |          14 |    2 | index of the used ring, once that request is closed |
//! | 16 + 16 * n |    1 | 1 while the request with head n is in flight        |
//! | 24 + 16 * n |    8 | its sequence number                                 |
//! ```

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use vhost::vhost_user::message::VhostUserInflight;
use vm_memory::{AtomicAccess, Bytes, FileOffset, MmapRegion, VolatileMemory};

const VERSION: usize = 8;
const DESCRIPTORS: usize = 10;
const LAST_HEAD: usize = 12;
const USED_INDEX: usize = 14;
const HEADER_BYTES: usize = 16;
const ENTRY_BYTES: usize = 16;
const SEQUENCE: usize = 8;

fn queue_bytes(queue_size: u16) -> usize {
    (HEADER_BYTES + ENTRY_BYTES * usize::from(queue_size)).next_multiple_of(64)
}

/// The size of the shared memory for these queues.
pub fn size_bytes(shape: &VhostUserInflight) -> usize {
    queue_bytes(shape.queue_size) * usize::from(shape.num_queues)
}

/// The record of one queue.
pub struct Record {
    memory: Arc<MmapRegion>,
    offset: usize,
    queue_size: u16,
    sequence: Cell<u64>,
}

impl Record {
    /// Maps the shared memory, and returns a record for each queue.
    pub fn map(shape: &VhostUserInflight, file: File) -> io::Result<Vec<Self>> {
        let size = size_bytes(shape);
        if file.metadata()?.len().saturating_sub(shape.mmap_offset) < size as u64 {
            return Err(io::Error::other(format!(
                "the in-flight region has less than {size} bytes"
            )));
        }
        let memory = MmapRegion::from_file(FileOffset::new(file, shape.mmap_offset), size);
        let memory = Arc::new(memory.map_err(io::Error::other)?);
        let record = |queue| Self {
            memory: memory.clone(),
            offset: usize::from(queue) * queue_bytes(shape.queue_size),
            queue_size: shape.queue_size,
            sequence: Cell::new(0),
        };
        Ok((0..shape.num_queues).map(record).collect())
    }

    /// Returns the heads that an earlier server left in flight, the oldest first, or `None` if the record is new.
    /// `used` is the index of the used ring.
    pub fn recover(&self, used: u16) -> Option<Vec<u16>> {
        if self.load::<u16>(VERSION) == 0 {
            self.store(DESCRIPTORS, self.queue_size);
            self.store(USED_INDEX, used);
            self.store(VERSION, 1u16);
            return None;
        }
        // The server died after it had returned a request to the guest, and before it recorded that.
        if self.load::<u16>(USED_INDEX) != used {
            self.completed(self.load(LAST_HEAD), used);
        }
        let open = (0..self.queue_size).filter_map(|head| {
            let entry = self.entry(head)?;
            (self.load::<u8>(entry) == 1).then(|| (self.load::<u64>(entry + SEQUENCE), head))
        });
        let mut open: Vec<(u64, u16)> = open.collect();
        open.sort_unstable();
        self.sequence.set(open.last().map_or(0, |(sequence, _)| sequence.wrapping_add(1)));
        Some(open.into_iter().map(|(_, head)| head).collect())
    }

    /// To be called for each request in the order of the available ring.
    pub fn taken(&self, head: u16) {
        let Some(entry) = self.entry(head) else { return };
        self.store(entry + SEQUENCE, self.sequence.replace(self.sequence.get().wrapping_add(1)));
        self.store(entry, 1u8);
    }

    /// To be called before the request is put in the used ring.
    pub fn completing(&self, head: u16) {
        self.store(LAST_HEAD, head);
    }

    /// To be called after that, with the ring's new index.
    pub fn completed(&self, head: u16, used: u16) {
        if let Some(entry) = self.entry(head) {
            self.store(entry, 0u8);
        }
        self.store(USED_INDEX, used);
    }

    /// `None` for a head that is not in the queue: the guest chooses it.
    fn entry(&self, head: u16) -> Option<usize> {
        (head < self.queue_size).then(|| HEADER_BYTES + ENTRY_BYTES * usize::from(head))
    }

    fn load<T: AtomicAccess>(&self, at: usize) -> T {
        let value = self.memory.as_volatile_slice().load(self.offset + at, Ordering::Acquire);
        value.expect("fields are aligned and within the mapping")
    }

    fn store<T: AtomicAccess>(&self, at: usize, value: T) {
        let stored =
            self.memory.as_volatile_slice().store(value, self.offset + at, Ordering::Release);
        stored.expect("fields are aligned and within the mapping");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_server_finds_the_open_requests_wherever_the_last_one_died() {
        let shape = VhostUserInflight::new(0, 0, 2, 8);
        let file = runtime::unix::memory_file(size_bytes(&shape) as u64).unwrap();
        let server = || Record::map(&shape, file.try_clone().unwrap()).unwrap().remove(1);
        let first = server();
        assert_eq!(first.recover(u16::MAX), None);
        [5, 2, 7, 900].into_iter().for_each(|head| first.taken(head));
        first.completing(2);
        assert_eq!(server().recover(u16::MAX), Some(vec![5, 2, 7]));
        // The used ring has advanced, and the record has not.
        let second = server();
        assert_eq!(second.recover(0), Some(vec![5, 7]));
        second.taken(2);
        second.completing(5);
        second.completed(5, 1);
        assert_eq!(server().recover(1), Some(vec![7, 2]));
        assert!(Record::map(&VhostUserInflight::new(0, 0, 3, 8), file).is_err());
    }
}
