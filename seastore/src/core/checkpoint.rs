//! What the rest of the store knows about checkpoints. The mount sets it, and the checkpointer keeps it current.

use crate::event::BadCopy;
use crate::format::anchor::RootPlace;
use crate::page_chains::PageChains;
use crate::root::ChunkPlace;

/// The two copies of a root or of a chunk of the page table begin at least this many blocks apart, because one defect
/// of the medium rarely reaches so far.
pub(crate) const COPIES_APART: u32 = 16;

/// Where a checkpoint's root and the chunks of its page table are.
#[derive(Debug, Clone, Default)]
pub(crate) struct RootPlaces {
    pub chunks: Vec<ChunkPlace>,
    pub root: Option<RootPlace>,
}

/// The pages for which a running checkpoint has yet to allocate space.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unplaced {
    pub blocks: u64,
    /// The blocks of all its pages.
    pub total_blocks: u64,
}

#[derive(Default)]
pub(crate) struct CheckpointState {
    /// The number of the newest durable checkpoint; 0 before the first.
    pub number: u64,
    pub places: RootPlaces,
    /// The chains of that checkpoint, and those that the running one has written.
    pub chains: PageChains,
    /// Something waits for the next checkpoint, so it starts although no limit is reached.
    pub is_requested: bool,
    /// The segment and the block at which checkpoints append.
    pub head: Option<(u32, u32)>,
    /// `Some` from the start of a checkpoint until it has allocated space for its page table and root too.
    pub unplaced: Option<Unplaced>,
    /// The device offsets of the anchor copies that the mount found damaged.
    pub bad_anchors: Vec<u64>,
    /// The copies of the root and the page table that the mount could not use, until a checkpoint has replaced them.
    pub bad_copies: Vec<BadCopy>,
}
