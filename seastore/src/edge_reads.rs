//! Reads the edge blocks of writes that have not been submitted yet.
//!
//! The blocks that are asked for in one turn are read at its end, and neighbours share a request. So the writes of an
//! unaligned stream that are in flight together cost about one read.

use crate::core::{Core, StoredBlock, Waiter};
use crate::device::{FetchKey, Io};
use crate::reads::GAP_BLOCKS_MAX;
use crate::slots::Slots;
use bytes::Bytes;
use types::node::{BLOCK_SIZE, IoError};

/// The most wanted blocks of one request.
const REQUEST_BLOCKS_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct EdgeReads {
    wanted: Vec<StoredBlock>,
    /// The wanted blocks of each request in flight, in order.
    requests: Slots<Vec<StoredBlock>>,
}

impl EdgeReads {
    /// Fetches a block for `waiter`, as [`Core::fetch`] does.
    pub fn fetch(&mut self, core: &mut Core, block: StoredBlock, waiter: Waiter) {
        if core.join_fetch(FetchKey::Block(block.place, block.crc), block.place, waiter) {
            self.wanted.push(block);
        }
    }

    pub fn submit(&mut self, core: &mut Core) {
        if self.wanted.is_empty() {
            return;
        }
        self.wanted.sort_unstable();
        let is_near = |a: &StoredBlock, b: &StoredBlock| {
            b.place - a.place <= 1 + GAP_BLOCKS_MAX
                && core.segments.of(a.place) == core.segments.of(b.place)
        };
        let runs: Vec<_> = self.wanted.chunk_by(is_near).collect();
        for run in runs.into_iter().flat_map(|run| run.chunks(REQUEST_BLOCKS_MAX)) {
            let (first, last) = (run[0].place, run[run.len() - 1].place);
            let request = self.requests.insert(run.to_vec());
            core.read_blocks(Io::Edges { request }, first, last + 1 - first);
        }
        self.wanted.clear();
    }

    /// Splits the result of a request into those of its fetches. After an error, each of them retries by itself.
    pub fn on_read(
        &mut self,
        request: u64,
        result: Result<Bytes, IoError>,
    ) -> impl Iterator<Item = (FetchKey, Result<Bytes, IoError>)> + use<> {
        let blocks = self.requests.remove(request).expect("the request was in flight");
        let first = blocks[0].place;
        blocks.into_iter().map(move |StoredBlock { place, crc }| {
            let at = (place - first) as usize * BLOCK_SIZE;
            (FetchKey::Block(place, crc), result.clone().map(|buf| buf.slice(at..at + BLOCK_SIZE)))
        })
    }
}
