//! Lost blocks that hold their probable contents, which no reader gets.
//!
//! Recovery makes them only where the checksum is the CRC32C of an earlier format, because an equal hash is a proof.
//!
//! Such a block is stored under its true checksum with its first byte inverted. So it is an ordinary bad block to the rest
//! of the store, and to earlier releases.

use crate::checksum;
use bytes::Bytes;
use types::node::BLOCK_SIZE;

/// What is known of a single lost block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostBlock {
    /// The checksum of its true contents, which the errors of its reads report.
    pub checksum: u32,
    /// Its probable contents, or nothing.
    pub candidate: Bytes,
}

impl LostBlock {
    /// The `len` bytes to store. They never match the checksum.
    pub(crate) fn stored_bytes(&self, len: usize) -> Bytes {
        let mut block = self.candidate.to_vec();
        block.resize(BLOCK_SIZE, 0);
        if checksum::matches(&block, self.checksum) {
            // Zeros that only fill the block must not become its candidate.
            block[0] = if self.candidate.is_empty() { 1 } else { !block[0] };
        }
        block.resize(len, 0);
        block.into()
    }
}

/// Returns the probable contents of a block as it is on the device, if it is quarantined under `checksum`.
pub fn candidate(stored: &[u8], checksum: u32) -> Option<Bytes> {
    let mut block = stored.to_vec();
    *block.first_mut()? ^= !0;
    checksum::matches(&block, checksum).then(|| block.into())
}
