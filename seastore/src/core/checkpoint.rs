//! What the rest of the store knows about checkpoints. The mount sets it, and the checkpointer keeps it current.

use crate::event::BadCopy;
use crate::format::anchor::RootPlace;
use crate::migrate::listed::Chunk;
use crate::page_chains::PageChains;

/// The two copies of a page or a root begin at least this many blocks apart, because one defect
/// of the medium rarely reaches so far.
pub(crate) const COPIES_APART: u32 = 16;

/// The circumstances in which a checkpoint has not found its space. It tries again when they have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shortage {
    pub free: u64,
    pub reserve: u64,
    /// The journal's newest record, if the cleaner was stalled and so even its reserve did not suffice.
    pub stalled_at: Option<u64>,
}

/// How far the next checkpoint has come, which limits how far transactions may get ahead of it.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Progress {
    /// None is due, or all its output has been submitted.
    #[default]
    None,
    Preparing,
    Writing {
        submitted_blocks: u64,
        total_blocks: u64,
        /// The [`Core::checkpoint_percent`](super::Core::checkpoint_percent) after its freeze.
        start_percent: u64,
    },
}

#[derive(Default)]
pub(crate) struct CheckpointState {
    /// The number of the newest durable checkpoint; 0 before the first.
    pub number: u64,
    pub root: Option<RootPlace>,
    /// The chunks of its page table, if it is one of a release up to 0.5.0.
    pub chunks: Vec<Chunk>,
    /// The chains of that checkpoint, and those of the running one.
    pub chains: PageChains,
    /// Something waits for the next checkpoint, so it starts although no limit is reached.
    pub is_requested: bool,
    /// The segment and the block at which checkpoints append.
    pub head: Option<(u32, u32)>,
    /// The dead blocks of the full metadata segments that are in use.
    pub gap_blocks: u64,
    /// `Some` while a checkpoint that is due waits for space.
    pub shortage: Option<Shortage>,
    pub progress: Progress,
    /// The device offsets of the anchor copies that the mount found damaged.
    pub bad_anchors: Vec<u64>,
    /// The copies of the root and the page table that the mount could not use, until a checkpoint has replaced them.
    /// A salvaging mount adds those of the pages that it reads.
    pub bad_copies: Vec<BadCopy>,
}

impl CheckpointState {
    /// The place and the blocks of all that the newest checkpoint has besides pages.
    pub fn extents(&self) -> impl Iterator<Item = (u32, u32)> {
        let chunks = self.chunks.iter().flat_map(|chunk| chunk.addr.map(|addr| (addr, 1)));
        chunks.chain(self.root.iter().flat_map(|root| root.addr.map(|addr| (addr, root.blocks))))
    }
}
