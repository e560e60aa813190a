//! Reads the edge blocks of writes that have not been submitted yet.
//!
//! The blocks that are asked for in one turn are read at its end, and neighbours share a request. So the writes of an
//! unaligned stream that are in flight together cost about one read.

use crate::core::{Core, StoredBlock, Waiter};
use crate::device::{FetchKey, Io};
use crate::event::ReadError;
use crate::miss::{Miss, MissKind};
use crate::reads::GAP_BLOCKS_MAX;
use bytes::Bytes;
use std::ops::Range;
use std::rc::Rc;
use types::HObject;
use types::node::{BLOCK_SIZE, IoError};
use types::slots::Slots;

const BLOCK: u64 = BLOCK_SIZE as u64;

/// The most wanted blocks of one request.
const REQUEST_BLOCKS_MAX: usize = 64;

/// Why the old bytes that a write leaves in its edge blocks are not in memory.
#[derive(Debug)]
pub enum EdgeMiss {
    /// They, or the metadata that lead to them, have yet to be read.
    Unread(Miss),
    /// The block at `offset` is unreadable or corrupt, so the write would lose them.
    Bad { offset: u64, error: Box<ReadError> },
}

#[derive(Default)]
pub(crate) struct EdgeReads {
    wanted: Vec<StoredBlock>,
    /// The wanted blocks of each request in flight, in order.
    requests: Slots<Vec<StoredBlock>>,
}

impl EdgeReads {
    /// Fetches a block for `waiter`, as [`Core::fetch`] does.
    pub fn fetch(&mut self, core: &mut Core, block: StoredBlock, waiter: Waiter) {
        if block.second_place().is_some() {
            core.fetch(FetchKey::Block(block), waiter);
        } else if core.join_fetch(FetchKey::Block(block), block.place, waiter) {
            self.wanted.push(block);
        }
    }

    /// Begins to read the blocks that a write of `range` keeps a part of, and that are not in
    /// memory.
    pub fn load_kept(
        &mut self,
        core: &mut Core,
        o: &HObject,
        range: Range<u64>,
    ) -> Result<(), EdgeMiss> {
        let edges = [range.start, range.end].map(|edge| edge / BLOCK * BLOCK);
        let blocks = kept_blocks(core, o, range).map_err(EdgeMiss::Unread)?;

        let mut result = Ok(());
        for (offset, block) in edges.into_iter().zip(blocks) {
            let Some(block) = block else { continue };
            if let Some(error) = core.fetcher.staged.get(block).and_then(|staged| staged.error) {
                let error = Box::new(core.read_error(Some(Rc::new(o.clone())), &error));
                return Err(EdgeMiss::Bad { offset, error });
            }
            if !core.has_block(block) {
                self.fetch(core, block, Waiter::Nobody);
                result = Err(EdgeMiss::Unread(Miss(MissKind::Edge(block.into()))));
            }
        }
        result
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
    ) -> impl Iterator<Item = (StoredBlock, Result<Bytes, IoError>)> + use<> {
        let blocks = self.requests.remove(request).expect("the request was in flight");
        let first = blocks[0].place;
        blocks.into_iter().map(move |block| {
            let at = (block.place - first) as usize * BLOCK_SIZE;
            (block, result.clone().map(|buf| buf.slice(at..at + BLOCK_SIZE)))
        })
    }
}

/// The stored blocks that have bytes of the object just before `range`, and just after it.
fn kept_blocks(
    core: &Core,
    o: &HObject,
    range: Range<u64>,
) -> Result<[Option<StoredBlock>; 2], Miss> {
    let Some(onode) = core.meta.onode_ref(o)? else { return Ok([None; 2]) };
    let block_with = |edge: u64, first_kept: u64| {
        let is_kept = !edge.is_multiple_of(BLOCK) && first_kept < onode.size();
        let laddr = is_kept.then(|| onode.laddr_of((edge / BLOCK) as u32)).flatten();
        Ok::<_, Miss>(laddr.map(|laddr| core.meta.stored_block(laddr)).transpose()?.flatten())
    };
    Ok([block_with(range.start, range.start / BLOCK * BLOCK)?, block_with(range.end, range.end)?])
}
