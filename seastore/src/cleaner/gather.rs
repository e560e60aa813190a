//! Gathering writes the blocks of an object contiguously again after small writes have scattered them.
//!
//! A large read that took many requests has all its blocks in memory, verified. They are moved as the cleaner moves any
//! live block, so nothing is read for it, and blocks that clones share stay shared. An idle shard also gathers blocks
//! that it cannot rewrite in place. docs/design/0003-seastore.md#scattered-objects

use super::cold::{ColdWriter, LiveBlock, Order};
use super::scattered::ScatteredReads;
use crate::core::Core;
use crate::format::BLOCK;
use std::collections::BTreeSet;
use types::HObject;

/// A read is scattered if it took at least this number of requests, and one for every [`RUN_BLOCKS`] blocks.
const REQUESTS_MIN: usize = 8;
const RUN_BLOCKS: usize = 16;
/// The most blocks that wait to be written.
pub(crate) const BLOCKS_MAX: usize = 1024;
/// They go to the stream of the blocks that move for the first time.
const STREAM: usize = 0;

#[derive(Default)]
pub(super) struct Gatherer {
    /// The segments that the blocks in transit come from. A move is recognised as outdated by its block's old place,
    /// so those places must not be reused before the move is in the journal.
    pinned: BTreeSet<u32>,
    /// The blocks that have been gathered since the mount.
    total: u64,
    scattered: ScatteredReads,
}

impl Gatherer {
    pub fn is_active(&self) -> bool {
        !self.pinned.is_empty()
    }

    pub fn has_pinned(&self, segment: u32) -> bool {
        self.pinned.contains(&segment)
    }

    /// Records a read of the range at this object and offset. Returns whether it was scattered, and not for the first time.
    pub fn is_scattered_again(
        &mut self,
        range: (&HObject, u64),
        blocks: usize,
        requests: usize,
    ) -> bool {
        if requests >= REQUESTS_MIN && requests * RUN_BLOCKS >= blocks {
            return self.scattered.repeats(range.0, range.1);
        }
        // A range that has become contiguous is forgotten, so that a single later pass does not gather it.
        if blocks >= REQUESTS_MIN {
            self.forget(range);
        }
        false
    }

    pub fn forget(&mut self, (object, offset): (&HObject, u64)) {
        self.scattered.forget(object, offset);
    }

    pub fn may_gather(&self, core: &Core, cold: &ColdWriter, blocks: usize) -> bool {
        cold.pool_len(STREAM) + blocks.min(BLOCKS_MAX) <= BLOCKS_MAX
            && !core.config.salvage
            // Every block once, and one more for each that is written: write amplification grows by one at most.
            && self.total < core.meta.data_blocks + core.counters.user_bytes / BLOCK
            // In a fuller store each block that is written costs the cleaner several.
            && core.meta.data_blocks < core.data_blocks_max() / 5 * 4
            && has_spare_space(core)
    }

    /// Takes those of `blocks` that have not changed since they were read.
    pub fn gather(&mut self, core: &mut Core, cold: &mut ColdWriter, mut blocks: Vec<LiveBlock>) {
        blocks.truncate(BLOCKS_MAX);
        blocks.retain(|block| {
            let now = core.meta.block(block.moved.laddr).ok().flatten();
            now.is_some_and(|(place, crc, _)| (place, crc) == (block.moved.from, block.crc))
        });
        for block in &blocks {
            let segment = core.segments.of(block.moved.from);
            if self.pinned.insert(segment) {
                core.segments.get(segment).readers += 1;
            }
        }
        self.total += blocks.len() as u64;
        cold.pool(STREAM).append(&mut blocks);
    }

    /// Writes the next record, or ends the gathering. Returns whether there is more to do without waiting.
    pub fn step(&mut self, core: &mut Core, cold: &mut ColdWriter) -> bool {
        if !has_spare_space(core) {
            // Cleaning comes first, so the remaining blocks stay where they are.
            cold.pool(STREAM).clear();
        }
        if cold.pool_len(STREAM) > 0 || cold.has_records() {
            return cold.write_record(core, STREAM, Order::AsGiven, true);
        }
        for segment in std::mem::take(&mut self.pinned) {
            core.segments.reader_left(segment);
        }
        core.reap_segments();
        true
    }
}

fn has_spare_space(core: &Core) -> bool {
    !core.needs_cleaning() && core.can_spare(BLOCK)
}
