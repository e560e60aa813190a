//! The dirty log: a bitmap, shared with the virtual machine monitor, of the guest's pages that this server has written
//! (vhost-user.rst, "Migration").
//!
//! During a live migration the monitor copies the guest's memory, and cannot see the writes of another process. It takes
//! the bits from the log and copies those pages again, so a page is marked after it is written.

use super::request::Chain;
use std::fs::File;
use std::io;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use vhost::vhost_user::message::VhostUserLog;
use virtio_queue::{Queue, QueueT};
use vm_memory::{FileOffset, MmapRegion, VolatileMemory};

/// The bytes of guest memory for each bit, whatever the machine's page size is.
const PAGE_BYTES: u64 = 4096;

/// The log of one machine, which all its queues share.
#[derive(Default)]
pub struct DirtyLog {
    /// A queue reads it under the lock of its ring, and the connection takes all those locks after changing it. So a
    /// write that is not logged is complete before the monitor begins to copy.
    is_on: AtomicBool,
    bitmap: RwLock<Option<MmapRegion>>,
}

impl DirtyLog {
    pub fn switch(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
    }

    /// Maps a new bitmap. The previous one does not change after this returns.
    pub fn replace(&self, place: &VhostUserLog, file: File) -> io::Result<()> {
        let VhostUserLog { mmap_size: size, mmap_offset: offset } = *place;
        if file.metadata()?.len().saturating_sub(offset) < size {
            return Err(io::Error::other(format!("the dirty log has less than {size} bytes")));
        }
        let bitmap = MmapRegion::from_file(FileOffset::new(file, offset), size as usize);
        let bitmap = bitmap.map_err(io::Error::other)?;
        *self.bitmap.write().expect("no holder panics") = Some(bitmap);
        Ok(())
    }

    /// Marks the data and the status of a request. The guest must not have got its descriptors back yet.
    pub fn mark_buffers(&self, chain: Chain) {
        if self.is_on() {
            chain.writable().for_each(|buffer| self.mark(buffer.addr().0, buffer.len().into()));
        }
    }

    /// Marks the used ring: its entries of 8 bytes, and three fields of 2.
    pub fn mark_used_ring(&self, queue: &Queue) {
        self.mark(queue.used_ring(), 8 * u64::from(queue.size()) + 6);
    }

    /// Marks `len` bytes at a guest physical address. The guest chooses addresses, so they may lie beyond the bitmap.
    pub fn mark(&self, address: u64, len: u64) {
        if !self.is_on() || len == 0 {
            return;
        }
        let bitmap = self.bitmap.read().expect("no holder panics");
        let Some(bitmap) = &*bitmap else { return };
        let first = address / PAGE_BYTES;
        let last = address.saturating_add(len - 1) / PAGE_BYTES;
        for index in first / 8..=last / 8 {
            let Ok(byte) = bitmap.get_atomic_ref::<AtomicU8>(index as usize) else { return };
            let from_first = u8::MAX << first.saturating_sub(8 * index);
            let to_last = u8::MAX >> (8 * index + 7).saturating_sub(last);
            byte.fetch_or(from_first & to_last, Ordering::Release);
        }
    }

    fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    /// Returns the bits of a log of 32 pages.
    fn marked(address: u64, len: u64) -> u32 {
        let (log, file) = (DirtyLog::default(), runtime::unix::memory_file(4).unwrap());
        assert!(log.replace(&VhostUserLog::new(5, 0), file.try_clone().unwrap()).is_err());
        log.replace(&VhostUserLog::new(4, 0), file.try_clone().unwrap()).unwrap();
        log.switch(true);
        log.mark(address, len);
        let mut bits = [0; 4];
        file.read_exact_at(&mut bits, 0).unwrap();
        u32::from_le_bytes(bits)
    }

    #[test]
    fn exactly_the_written_pages_are_marked() {
        assert_eq!(marked(4096, 0), 0);
        assert_eq!(marked(4096, 4096), 0b10);
        assert_eq!(marked(4095, 2), 0b11);
        assert_eq!(marked(7 * 4096, 10 * 4096), 0x0001_ff80);
        assert_eq!(marked(31 * 4096, u64::MAX), 1 << 31);
        assert_eq!(marked(u64::MAX, 2), 0);
    }
}
