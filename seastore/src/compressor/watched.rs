//! What an operation leaves for the compressor: blocks that may shrink, or dead members.
//!
//! A write is judged while its bytes are in memory, so encrypted data is never read back.

use crate::codec::looks_random;
use crate::core::Core;
use crate::meta::GROUP;
use crate::sweep::{Position, pool_at, position_of};
use crate::txn::TxnOp;
use types::PoolId;
use types::node::BLOCK_SIZE;

/// An operation on data that is being applied.
pub(crate) struct Watched {
    pub(super) position: Position,
    /// The blocks that it adds and that may shrink.
    promising: u32,
    /// The pool's members before it, if it may leave some dead in a bundle that lives on.
    members: u64,
}

impl Watched {
    pub(super) fn of(core: &Core, op: &TxnOp) -> Option<Self> {
        let members = core.meta.compressed.original_blocks(op.object()?.pool);
        let (object, promising, members) = match op {
            TxnOp::Write { o, data, .. } => (o, promising_blocks(data), members),
            TxnOp::Zero { o, .. } | TxnOp::Truncate { o, .. } => (o, 0, members),
            // Most bundles die with it, but it may share some with the rest of its snapshots.
            TxnOp::Remove { o } => (o, (members > 0).into(), 0),
            // An object that is copied to this store arrives under another name.
            TxnOp::Clone { o, to } | TxnOp::CloneRange { o, to, .. } if o.name != to.name => {
                (to, 1, 0)
            }
            _ => return None,
        };
        Some(Self { position: position_of(object), promising, members })
    }

    pub(super) fn pool(&self) -> PoolId {
        pool_at(self.position)
    }

    /// The number of blocks that it has left for the compressor, now that it is applied.
    pub(super) fn blocks(&self, core: &Core) -> u32 {
        let died = self.members.saturating_sub(core.meta.compressed.original_blocks(self.pool()));
        self.promising.max(died as u32)
    }
}

/// The number of blocks that may shrink, by a sample of four from each group.
fn promising_blocks(data: &[u8]) -> u32 {
    let is_promising = |part: &&[u8]| {
        part.chunks(BLOCK_SIZE).step_by(GROUP as usize / 4).any(|block| !looks_random(block))
    };
    let parts = data.chunks(GROUP as usize * BLOCK_SIZE).filter(is_promising);
    parts.map(|part| part.len().div_ceil(BLOCK_SIZE) as u32).sum()
}
