//! Blocks of an object that small writes have scattered are put side by side again.
//!
//! A large read that took many requests has them all in memory, verified. They go the way of any live block that the
//! cleaner moves, so what clones share stays shared, and nothing is read for it. An idle store also
//! gathers the blocks that it cannot rewrite in place.

use super::Live;
use crate::format::BLOCK;
use crate::in_place::Displaced;
use crate::meta::change::Moved;
use crate::store::Store;
use types::HObject;

/// A read is scattered if it took at least this number of requests, and one for every [`RUN_BLOCKS`] blocks.
const REQUESTS_MIN: usize = 8;
const RUN_BLOCKS: usize = 16;
/// Blocks that wait to be moved, at most.
pub(crate) const BLOCKS_MAX: usize = 1024;
/// They go where blocks go that move for the first time.
const GENERATION: usize = 0;

impl Store {
    /// Records a read of `blocks` blocks that took `requests` requests, and returns whether to gather its blocks.
    pub(crate) fn wants_to_gather(
        &mut self,
        (object, offset): (&HObject, u64),
        blocks: usize,
        requests: usize,
    ) -> bool {
        if requests < REQUESTS_MIN || requests * RUN_BLOCKS < blocks {
            // A range that has become contiguous is forgotten, so that a single later pass does not gather it.
            if blocks >= REQUESTS_MIN {
                self.cleaner.scattered.forget(object, offset);
            }
            return false;
        }
        let wants = self.cleaner.scattered.repeats(object, offset) && self.may_gather(blocks);
        if wants {
            self.cleaner.scattered.forget(object, offset);
        }
        wants
    }

    pub(crate) fn may_gather(&self, blocks: usize) -> bool {
        self.cleaner.heads[GENERATION].pool.len() + blocks.min(BLOCKS_MAX) <= BLOCKS_MAX
            && !(self.cleaner.is_cleaning() || self.config.salvage)
            // Every block once, and one more for each that is written: write amplification grows by one at most.
            && self.cleaner.gathered < self.meta.data_blocks + self.counters.user_bytes / BLOCK
            // In a fuller store each block that is written costs the cleaner several.
            && self.meta.data_blocks < self.data_blocks_max() / 5 * 4
            && self.has_room_to_gather()
    }

    /// Gathers those of `blocks` that have been read and verified.
    pub(crate) fn gather_displaced(&mut self, mut blocks: Vec<Displaced>) {
        if self.may_gather(blocks.len()) {
            blocks.sort_unstable_by_key(|block| block.laddr);
            let live = |Displaced { laddr, place, crc, data, .. }| {
                Some(Live { moved: Moved { laddr, from: place }, crc, block: data? })
            };
            self.gather(blocks.into_iter().filter_map(live).collect());
        }
    }

    fn has_room_to_gather(&self) -> bool {
        !self.is_short() && self.can_spare(BLOCK)
    }

    pub(crate) fn gather(&mut self, mut blocks: Vec<Live>) {
        blocks.truncate(BLOCKS_MAX);
        blocks.retain(|live| {
            let now = self.meta.block(live.moved.laddr).ok().flatten();
            now.is_some_and(|(place, crc, _)| (place, crc) == (live.moved.from, live.crc))
        });
        // A move is known to be outdated by its block's place, so no place may be used again before it is applied.
        for segment in
            blocks.iter().map(|live| self.segments.of(live.moved.from)).collect::<Vec<_>>()
        {
            if self.cleaner.gathered_from.insert(segment) {
                self.segments.get(segment).readers += 1;
            }
        }
        self.cleaner.gathered += blocks.len() as u64;
        self.cleaner.heads[GENERATION].pool.append(&mut blocks);
    }

    /// Whether there is more to do without waiting.
    pub(super) fn step_gathering(&mut self) -> bool {
        if !self.has_room_to_gather() {
            // Cleaning comes first. The rest stays where it is.
            self.cleaner.heads[GENERATION].pool.clear();
        }
        if !self.cleaner.heads[GENERATION].pool.is_empty() || !self.cleaner.is_still() {
            return self.write_record(GENERATION, true);
        }
        for segment in std::mem::take(&mut self.cleaner.gathered_from) {
            self.segments.reader_left(segment);
        }
        self.reap_segments();
        true
    }
}
