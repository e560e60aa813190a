//! The division of an OSD's memory target.
//!
//! The caches of the store shards are the only large part of an OSD that can be sized freely. They get what the
//! other parts leave of the target. docs/hardware.md#memory lists those parts.

use seastore::Superblock;

const MIB: u64 = 1 << 20;
/// The program, maps, PG logs and connections.
const PROCESS_BYTES: u64 = 256 * MIB;
/// The I/O buffers of one core.
const CORE_BYTES: u64 = 96 * MIB;
/// Page tables and other resident metadata take 32 MiB for each TiB of a full device.
const DEVICE_BYTES_PER_RESIDENT_BYTE: u64 = 32 << 10;
/// Each shard has an entry of this size for every segment of its group.
const SEGMENT_ENTRY_BYTES: u64 = 24;
/// With a smaller cache, a shard would do little else than write checkpoints.
const CACHE_BYTES_MIN: u64 = 16 * MIB;

/// Returns the memory that an OSD with a full device needs beside its caches.
pub fn fixed_bytes(superblock: &Superblock, cores: u16) -> u64 {
    PROCESS_BYTES
        + CORE_BYTES * u64::from(cores)
        + superblock.segments_bytes() / DEVICE_BYTES_PER_RESIDENT_BYTE
        + u64::from(superblock.shards) * superblock.group_segments() * SEGMENT_ENTRY_BYTES
}

/// Returns the cache size of each store shard for an OSD that is to stay within `target_bytes`.
pub fn shard_cache_bytes(target_bytes: u64, superblock: &Superblock, cores: u16) -> usize {
    let (shards, fixed) = (u64::from(superblock.shards), fixed_bytes(superblock, cores));
    // A quarter is left for the allocator's free blocks and for the pages that a checkpoint is writing.
    let caches = target_bytes.saturating_sub(fixed) / 4 * 3;
    usize::try_from((caches / shards).max(CACHE_BYTES_MIN)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seastore::MkfsParams;
    use types::{Fsid, OsdId};

    #[test]
    fn all_caches_together_stay_within_the_target() {
        let caches_mib = |target_mib: u64, shards: u16| {
            let id = Fsid([1; 16]);
            let params = MkfsParams {
                cluster: id,
                osd: OsdId(0),
                osd_uuid: id,
                store_uuid: id,
                device_bytes: 4 << 40,
                shards,
                zones: None,
            };
            let superblock = seastore::format::superblock_for(&params).unwrap();
            shard_cache_bytes(target_mib * MIB, &superblock, shards) as u64 * shards as u64 / MIB
        };
        assert_eq!([1, 8].map(|shards| caches_mib(4096, shards)), [2710, 2199]);
        assert_eq!(caches_mib(100, 8), 8 * 16);
    }
}
