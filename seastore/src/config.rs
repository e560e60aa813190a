//! The settings with which a shard is opened, and the counters that it keeps while it runs.

use crate::format::Superblock;

/// How to open one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreConfig {
    pub superblock: Superblock,
    /// Below `superblock.shards`.
    pub shard: u16,
    /// A different number at every start. It distinguishes this run's records from those that an earlier run left
    /// unfinished.
    pub nonce: u64,
    /// The memory for cached metadata, in bytes; at least [`StoreConfig::CACHE_BYTES_MIN`] is used.
    pub cache_bytes: usize,
    /// The length of the journal at which a checkpoint starts, in bytes; 0 for the default.
    pub journal_bytes: u64,
    /// For tests and the simulator: one in this many accesses to metadata misses, chosen at random with `nonce` as
    /// the seed, and its fetch takes a device read. 0 turns this off.
    pub miss_one_in: u32,
    /// Discard segments that become free.
    pub discard: bool,
    /// The shards of this store that run on the same core, including this one.
    pub shards_on_core: u16,
    /// Mount read-only, to inspect a store that may be damaged. The mount skips changes that need damaged metadata
    /// ([`crate::StoreEvent::Outdated`]), and ends the journal at a damaged record
    /// ([`crate::StoreEvent::JournalDamaged`]). It reads both copies of the root and the page table, for
    /// [`crate::Store::check_step`].
    pub salvage: bool,
    /// The caller connects the store to a [`crate::sharing::Broker`]. Otherwise the shard keeps the
    /// segments that it has.
    pub brokered: bool,
}

impl StoreConfig {
    /// Enough for the pages of one ordinary transaction.
    pub const CACHE_BYTES_MIN: usize = 128 << 10;
    /// 1 GiB.
    pub const CACHE_BYTES_DEFAULT: usize = 1 << 30;

    /// The defaults: nothing is discarded, and the core has no other shard.
    pub fn new(superblock: Superblock, shard: u16, nonce: u64) -> Self {
        Self {
            superblock,
            shard,
            nonce,
            cache_bytes: Self::CACHE_BYTES_DEFAULT,
            journal_bytes: 0,
            miss_one_in: 0,
            discard: false,
            shards_on_core: 1,
            salvage: false,
            brokered: false,
        }
    }

    /// The size of the cache that is in effect.
    pub(crate) fn cache_budget(&self) -> usize {
        self.cache_bytes.max(Self::CACHE_BYTES_MIN)
    }

    /// The journal length that is in effect. The default is 1/32 of the shard, from 2 segments to 256 MiB.
    pub(crate) fn journal_bytes(&self) -> u64 {
        let segment = self.superblock.segment_bytes as u64;
        let bytes = if self.journal_bytes > 0 {
            self.journal_bytes
        } else {
            (self.superblock.shard_bytes() / 32).min(256 << 20)
        };
        bytes.max(2 * segment).min(self.superblock.shard_bytes() / 6)
    }
}

/// Totals since the store was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreCounters {
    /// Bytes of data and of large values that transactions wrote.
    pub user_bytes: u64,
    /// All bytes written to the device.
    pub device_bytes: u64,
    /// Of those: pages, page tables, roots and anchors.
    pub checkpoint_bytes: u64,
    /// Of those: data that the cleaner moved.
    pub cleaner_bytes: u64,
    /// Of those: small overwrites that were rewritten in place.
    pub in_place_bytes: u64,
    /// Of those: large writes that went to the holes of earlier ones, with their labels.
    pub hole_bytes: u64,
    pub checkpoints: u64,
    pub segments_cleaned: u64,
    pub discarded_bytes: u64,
    /// Pages that were read because they were not in memory.
    pub page_reads: u64,
    /// Reads that failed and were retried.
    pub reads_tried_again: u64,
}
