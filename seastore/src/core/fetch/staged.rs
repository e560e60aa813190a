//! The *edge blocks* of writes: those that they cover only in part, and whose old contents they therefore need.
//!
//! A block is staged when it has been fetched, and when it has just been written in part, because an unaligned stream
//! or a log continues in the same block.

use super::FetchError;
use crate::meta::stored_block::StoredBlock;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use types::bound::Bound;

const STAGED_MAX: Bound = Bound { name: "seastore.staged_blocks", value: 1024, least: 2 };

#[derive(Debug, Clone)]
pub(crate) struct Staged {
    pub block: Bytes,
    /// Why `block` is not what was written there.
    pub error: Option<FetchError>,
}

impl Staged {
    /// A block that could not be read.
    pub fn failed(error: FetchError) -> Self {
        Self { block: vec![0; types::node::BLOCK_SIZE].into(), error: Some(error) }
    }
}

#[derive(Default)]
pub(crate) struct StagedBlocks {
    blocks: BTreeMap<StoredBlock, Staged>,
    /// The oldest first. It may name blocks that have been forgotten.
    order: VecDeque<StoredBlock>,
    unreadable: Vec<StoredBlock>,
    /// Those of the unreadable blocks whose error may yet pass.
    provisional: Vec<StoredBlock>,
}

impl StagedBlocks {
    pub fn get(&self, stored: StoredBlock) -> Option<&Staged> {
        self.blocks.get(&stored)
    }

    pub fn insert(&mut self, stored: StoredBlock, staged: Staged) {
        self.unreadable.extend(staged.error.map(|_| stored));
        self.provisional.retain(|other| *other != stored);
        self.blocks.insert(stored, staged);
        self.order.push_back(stored);
    }

    pub fn mark_provisional(&mut self, stored: StoredBlock) {
        self.provisional.push(stored);
    }

    /// Notes that these device offsets have been read. A write may wait long for its other blocks,
    /// and must not give up one whose error has passed meanwhile.
    #[inline]
    pub fn on_readable(&mut self, offsets: Range<u64>) {
        for stored in &self.unreadable {
            let error = self.blocks.get(stored).and_then(|staged| staged.error);
            if let Some(FetchError::Io { device_offset, .. }) = error
                && offsets.contains(&device_offset)
                && !self.provisional.contains(stored)
            {
                self.provisional.push(*stored);
            }
        }
    }

    pub fn is_provisional(&self, stored: StoredBlock) -> bool {
        self.provisional.contains(&stored)
    }

    pub fn forget(&mut self, places: Range<u32>) {
        let [first, end] = [places.start, places.end].map(|place| StoredBlock::plain(place, 0));
        self.blocks.extract_if(first..end, |_, _| true).for_each(drop);
    }

    /// Drops the oldest blocks beyond the bound. The first queued transaction must not be waiting for any.
    pub fn trim(&mut self) {
        while STAGED_MAX.is_exceeded_by(self.order.len())
            && let Some(oldest) = self.order.pop_front()
        {
            self.blocks.remove(&oldest);
        }
    }

    /// Drops the blocks that could not be read, so that a later write tries the device again.
    pub fn forget_unreadable(&mut self) {
        self.provisional.clear();
        while let Some(stored) = self.unreadable.pop() {
            self.blocks.remove(&stored);
        }
    }
}
