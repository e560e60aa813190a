//! What a mount compares to tell a complete record from a torn one.
//!
//! A record's header has a hash of its deltas and of the hashes of its blocks. A block's checksum is a part of the same
//! hash, so a write passes over its data once.

use crate::checksum;
use crate::journal::record::{HASHED, RecordHeader};
use twox_hash::XxHash3_64;
use types::hash::crc32c;

/// The hash in records that have none: those of the cleaner, and those of releases before 0.2.0.
pub(crate) const NO_HASH: u64 = 0;

/// The digest of a record's data blocks so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Digest(u64);

impl Digest {
    pub const EMPTY: Self = Self(0);

    /// Adds the next block, and returns its checksum.
    pub fn add_block(&mut self, block: &[u8]) -> u32 {
        let hash = checksum::hash(block);
        self.0 = self.hash_with(&hash.to_le_bytes());
        checksum::of_hash(hash)
    }

    /// Returns the hash of the record that has these blocks and `deltas`.
    pub fn hash_with(&self, deltas: &[u8]) -> u64 {
        XxHash3_64::oneshot_with_seed(self.0, deltas)
    }
}

/// Verifies the data of a record in any format.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Verifier {
    digest: Digest,
    /// Only for a record without [`HASHED`].
    crc_of_crcs: u32,
}

impl Verifier {
    pub const EMPTY: Self = Self { digest: Digest::EMPTY, crc_of_crcs: !0 };

    /// Adds the next block of the record with this header.
    pub fn add_block(&mut self, header: &RecordHeader, block: &[u8]) {
        if header.flags & HASHED != 0 {
            self.digest.add_block(block);
        } else {
            self.digest = Digest(self.digest.hash_with(block));
            self.crc_of_crcs = crc32c(self.crc_of_crcs, &crc32c(!0, block).to_le_bytes());
        }
    }

    pub fn matches(&self, header: &RecordHeader, deltas: &[u8]) -> bool {
        let has_equal_hash = header.hash == self.digest.hash_with(deltas);
        if header.flags & HASHED != 0 {
            return has_equal_hash;
        }
        self.crc_of_crcs == header.data_crc && (header.hash == NO_HASH || has_equal_hash)
    }
}
