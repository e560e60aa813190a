//! Decides where the blocks of a chunk go.
//!
//! A displaced block goes home. If the chunk would still be scattered then, its scattered pieces of 256 KiB are
//! *gathered*: appended to a cold segment in the object's order, where they have new homes.

use super::batch::Move;
use super::walk::{Block, Walk};
use crate::meta::GROUP;
use crate::meta::group::homes::EXTENTS_MAX;
use crate::reads::GAP_BLOCKS_MAX;
use crate::segments::Segments;
use std::collections::BTreeSet;

/// A chunk is scattered if it has more runs than one for each piece and this many more: 20 for 4 MiB.
const EXTRA_RUNS: usize = 4;
/// A shorter run in a journal segment is a leftover of small writes.
const STRAY_BLOCKS: usize = 16;

/// The moves of the next batch.
#[derive(Default)]
pub(super) struct Plan {
    pub moves: Vec<Move>,
    /// The plan is complete with about this many moves.
    pub size: usize,
    /// The sweep runs only to free the journal's segments, so it does nothing else that is not repaid.
    pub is_under_load: bool,
    /// The objects are read repeatedly, which repays any gathering.
    pub is_for_reads: bool,
    /// The number of blocks of gathered pieces.
    pub gathered: usize,
    /// The number of blocks for which cold segments have space.
    pub space: usize,
    /// More space is about to be freed, so at rest a piece that lacks it waits.
    pub expects_space: bool,
    /// Something is left scattered that a later visit at rest could gather.
    pub has_skipped: bool,
    /// The first logical address of each chunk so far. A chunk that comes again has to wait for this plan's moves.
    pub chunks: BTreeSet<u64>,
}

impl Plan {
    /// Adds the moves of the walk's current chunk, and advances the walk. Returns whether the plan can take more.
    pub fn add_chunk(
        &mut self,
        walk: &mut Walk,
        blocks: &[Block],
        may_gather: bool,
        segments: &Segments,
    ) -> bool {
        let is_repeated = blocks.first().is_some_and(|block| !self.chunks.insert(block.laddr));
        if is_repeated && !self.moves.is_empty() {
            return false;
        }
        let is_scattered =
            self.run_count(blocks, segments) > blocks.len() / GROUP as usize + EXTRA_RUNS;
        let gathers = is_scattered && may_gather;
        let moves_strays = self.is_under_load && !is_scattered && blocks.len() >= GROUP as usize;
        self.has_skipped |= is_scattered && self.is_under_load;
        let (first, position) = (walk.block, walk.position());
        let new_move = |block: &Block, home| Move::new(block, home, position);
        let pieces = blocks.chunk_by(|a, b| a.number / GROUP as u32 == b.number / GROUP as u32);
        for piece in pieces.filter(|piece| piece[0].number >= first) {
            let is_wanted = gathers && self.is_worth_gathering(piece, segments);
            let has_space = piece.len() <= self.space;
            let is_complete = self.moves.len() >= self.size && !self.is_under_load;
            let expects_space = !self.is_under_load && (self.expects_space || self.gathered > 0);
            if is_complete || is_wanted && !has_space && expects_space {
                walk.block = piece[0].number;
                return false;
            }
            if is_wanted && has_space {
                self.space -= piece.len();
                self.gathered += piece.len();
                self.moves.extend(piece.iter().map(|block| new_move(block, None)));
                continue;
            }
            let displaced = piece.iter().filter(|block| block.home.is_some());
            self.moves.extend(displaced.map(|block| new_move(block, block.home)));
        }
        if moves_strays {
            // Each would keep a journal segment from becoming free, until the cleaner has read all of it.
            let is_in_journal = |block: &Block| !segments.get(segments.of(block.place)).is_cold();
            let is_stray = |run: &&[Block]| {
                run.len() < STRAY_BLOCKS
                    && run.iter().all(|b| final_place(b) == b.place && is_in_journal(b))
            };
            let strays: Vec<_> = runs(blocks, segments, final_place)
                .filter(is_stray)
                .flatten()
                .take(self.space)
                .collect();
            self.space -= strays.len();
            self.moves.extend(strays.into_iter().map(|block| new_move(block, None)));
        }
        walk.leave_chunk();
        self.moves.len() < self.size
    }

    /// The number of requests that read `blocks` without any gathering. Only repeated reads do not wait for snapshots to go.
    fn run_count(&self, blocks: &[Block], segments: &Segments) -> usize {
        let soon = runs(blocks, segments, |block| block.home.unwrap_or(block.place)).count();
        if self.is_for_reads || blocks.iter().all(|block| block.awaited_home.is_none()) {
            return soon;
        }
        soon.min(runs(blocks, segments, final_place).count())
    }

    /// Under load that is only a complete group with more runs than it can have homes for.
    fn is_worth_gathering(&self, piece: &[Block], segments: &Segments) -> bool {
        let runs = self.run_count(piece, segments);
        if !self.is_under_load {
            // Under snapshots a piece would be copied again for each few writes to its holes.
            let is_shared = piece.iter().any(|block| block.is_shared);
            return runs > 1 && (self.is_for_reads || !is_shared);
        }
        let is_dense = piece.windows(2).all(|pair| pair[0].laddr + 1 == pair[1].laddr);
        runs > EXTENTS_MAX && is_dense && piece.len() == GROUP as usize
    }
}

/// Where a block will be when no clone is in its way.
fn final_place(block: &Block) -> u32 {
    block.home.or(block.awaited_home).unwrap_or(block.place)
}

/// Splits `blocks` into the runs that one request would read if they were at these places.
fn runs<'a>(
    blocks: &'a [Block],
    segments: &Segments,
    place: impl Fn(&Block) -> u32,
) -> impl Iterator<Item = &'a [Block]> {
    blocks.chunk_by(move |a, b| {
        let (a, b) = (place(a), place(b));
        (a + 1..=a + 1 + GAP_BLOCKS_MAX).contains(&b) && segments.of(a) == segments.of(b)
    })
}
