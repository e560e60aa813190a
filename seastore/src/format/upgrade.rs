//! Marks a store as one with large values, before the first is written. Releases that would misread them then refuse
//! the store by its format version, while a store without large values keeps its format.
//!
//! Both copies of the superblock are rewritten, the last one first, because the first counts while it is intact. Several
//! shards may do this at the same time: they write the same bytes, and all that changes lies in one sector.

use crate::format::Superblock;
use bytes::Bytes;

#[derive(Debug, Default)]
pub(crate) struct FormatUpgrade {
    /// The index of the copy that is being written.
    writing: Option<usize>,
}

/// The device offset and the contents of a durable write.
pub(crate) type SuperblockWrite = (u64, Bytes);

impl FormatUpgrade {
    pub fn is_running(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns the first write, unless the upgrade is running.
    pub fn start(&mut self, superblock: &Superblock) -> Option<SuperblockWrite> {
        (!self.is_running()).then(|| self.write(superblock, 1))
    }

    /// Returns the next write, or marks `superblock` if both copies are durable.
    pub fn on_written(&mut self, superblock: &mut Superblock) -> Option<SuperblockWrite> {
        if self.writing.take() == Some(1) {
            return Some(self.write(superblock, 0));
        }
        superblock.is_extended = true;
        None
    }

    fn write(&mut self, superblock: &Superblock, copy: usize) -> SuperblockWrite {
        self.writing = Some(copy);
        (superblock.offsets()[copy], Superblock { is_extended: true, ..*superblock }.encode())
    }
}
