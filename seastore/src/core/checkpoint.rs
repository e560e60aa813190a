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

/// The circumstances in which a checkpoint has not found its space. It tries again when they have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub free: u64,
    pub reserve: u64,
    pub is_rebuilding: bool,
    /// The journal's newest record, if the cleaner was stalled and so even its reserve did not suffice.
    pub stalled_at: Option<u64>,
}

/// The pages that a running checkpoint has yet to submit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unwritten {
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
    /// The dead blocks of the full metadata segments that are in use.
    pub gap_blocks: u64,
    /// `Some` while a checkpoint that is due waits for space.
    pub shortage: Option<Shortage>,
    /// `Some` from the start of a checkpoint until its pages are written.
    pub unwritten: Option<Unwritten>,
    /// The device offsets of the anchor copies that the mount found damaged.
    pub bad_anchors: Vec<u64>,
    /// The copies of the root and the page table that the mount could not use, until a checkpoint has replaced them.
    pub bad_copies: Vec<BadCopy>,
}
