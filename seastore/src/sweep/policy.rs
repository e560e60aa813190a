//! When the sweep runs, and how many blocks it moves at a time.
//!
//! Writing a block home costs a read and a write, which clients notice however light their load is.
//! So beside clients the sweep runs only where it saves the cleaner more: if the shard is fairly
//! full, or if the writes are skewed, so that most blocks are overwritten again before it reaches
//! them. Everything else waits for a [`Rest`].

use super::rest::Rest;
use std::collections::BTreeSet;

/// A shard at rest runs such batches back to back. The next operation may have to wait for one.
pub(super) const REST_BATCH: usize = 512;
pub(super) const LOAD_BATCH: usize = 1024;
/// A smaller backlog is not worth a batch under load. With it, under 1% of the writes at queue depth 1 meet one.
pub(super) const BACKLOG_MIN: u64 = 256;
/// From this fill level on, cleaning costs more than writing blocks home.
const FULL_PERCENT: u64 = 75;
/// At most one block in this many is displaced, so that a read of 64 KiB takes about two requests.
const DISPLACED_ONE_IN: u64 = 16;

/// When small overwrites are copied from the journal to their place in the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RewriteInPlace {
    Never,
    /// While the shard rests. Also under load if it is over 75% full or its writes are skewed.
    #[default]
    Idle,
    /// At once, under any load. Each small overwrite then costs a second, random device write.
    Always,
}

/// The space of a shard, in blocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fill {
    pub data: u64,
    pub capacity: u64,
    /// What the journal can take before the cleaner has to start.
    pub spare: u64,
}

impl Fill {
    pub fn is_fairly_full(&self) -> bool {
        100 * self.data >= FULL_PERCENT * self.capacity
    }

    /// Neither data nor reserved. It includes the part beyond the capacity that keeps cleaning possible.
    pub fn slack(&self) -> u64 {
        (self.capacity + self.capacity / 31).saturating_sub(self.data)
    }
}

#[derive(Default)]
pub(super) struct Policy {
    pub option: RewriteInPlace,
    pub skew: Skew,
    pub rest: Rest,
}

impl Policy {
    /// Whether a batch may start because the shard rests. `total` is as for [`Rest::on_time`].
    pub fn sweeps_at_rest(&self, total: u64) -> bool {
        self.option != RewriteInPlace::Never && self.rest.has_begun(total)
    }

    /// The backlog from which the sweep runs under load, if it does.
    ///
    /// The journal's segments become free one cycle of the sweep after they were written, so the cycle must be
    /// shorter when few are left. The lower bound keeps a cycle from costing more than its blocks.
    pub fn backlog_max(&self, fill: Fill) -> Option<u64> {
        let is_full = fill.is_fairly_full();
        let bounded = fill.spare.max(fill.slack() / 8).min(fill.data / DISPLACED_ONE_IN);
        match self.option {
            RewriteInPlace::Always => Some(BACKLOG_MIN),
            RewriteInPlace::Idle if is_full || self.skew.is_skewed => {
                Some(bounded.max(BACKLOG_MIN))
            }
            _ => None,
        }
    }
}

/// Detects skewed writes by how often they repeat within a fixed sample of the blocks.
#[derive(Default)]
pub(super) struct Skew {
    seen: BTreeSet<u64>,
    writes: usize,
    is_skewed: bool,
}

impl Skew {
    const SAMPLE_BLOCKS: u64 = 8192;
    const WRITES: usize = 512;
    /// Uniform writes repeat 16 times in [`Skew::WRITES`], and 108 times if 90% of them go to 10% of the data.
    const REPEATS_MIN: usize = 60;

    /// Records an overwrite of a block of the object with the number `object`, in a shard that holds `data_blocks`.
    pub fn on_overwrite(&mut self, object: u64, block: u32, data_blocks: u64) {
        let id = (object ^ object >> 32)
            .wrapping_add(u64::from(block) << 32)
            .wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (id ^ id >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        if (hash >> 32) * data_blocks >= Self::SAMPLE_BLOCKS << 32
            || data_blocks < Self::SAMPLE_BLOCKS
        {
            return;
        }
        self.seen.insert(hash);
        self.writes += 1;
        if self.writes == Self::WRITES {
            let is_skewed = Self::WRITES - self.seen.len() >= Self::REPEATS_MIN;
            *self = Self { is_skewed, ..Self::default() };
        }
    }
}
