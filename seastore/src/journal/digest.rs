//! What a mount compares to tell a complete record from a torn one.
//!
//! crc32c is not enough for that. Bytes that end in their own crc32c add nothing to the crc32c of the block, so a sector
//! that never reached the device could pass for the one that was written. The header therefore has a hash as well.

use crate::journal::record::RecordHeader;
use twox_hash::XxHash3_64;
use types::hash::crc32c;

/// The hash in records that have none: those of the cleaner, and those of released versions.
pub(crate) const NO_HASH: u64 = 0;

/// Returns the `data_crc` of a record whose blocks have these checksums.
pub(crate) fn data_crc_of(crcs: impl Iterator<Item = u32>) -> u32 {
    crcs.fold(Digest::EMPTY.crc_of_crcs, add_crc)
}

fn add_crc(crc_of_crcs: u32, crc: u32) -> u32 {
    crc32c(crc_of_crcs, &crc.to_le_bytes())
}

/// The digest of a record's data blocks so far.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Digest {
    crc_of_crcs: u32,
    hash: u64,
}

impl Digest {
    pub const EMPTY: Self = Self { crc_of_crcs: !0, hash: 0 };

    /// Adds the next block, and returns its checksum.
    pub fn add_block(&mut self, block: &[u8]) -> u32 {
        let crc = crc32c(!0, block);
        self.crc_of_crcs = add_crc(self.crc_of_crcs, crc);
        self.hash = XxHash3_64::oneshot_with_seed(self.hash, block);
        crc
    }

    pub fn data_crc(&self) -> u32 {
        self.crc_of_crcs
    }

    /// Returns the hash of the record that has these blocks and `deltas`.
    pub fn hash_with(&self, deltas: &[u8]) -> u64 {
        XxHash3_64::oneshot_with_seed(self.hash, deltas)
    }

    pub fn matches(&self, header: &RecordHeader, deltas: &[u8]) -> bool {
        self.crc_of_crcs == header.data_crc
            && (header.hash == NO_HASH || header.hash == self.hash_with(deltas))
    }
}
