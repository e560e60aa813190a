//! The writes that a salvaging mount leaves out, which may have been rewritten in place since.
//!
//! An outdated object refers to the previous place of such a block. If the block has returned there, the old
//! contents are gone, and only the checksum of the later write can verify what is there now.

use crate::meta::Meta;
use crate::meta::address::base_of;
use crate::meta::change::{Change, Moved, WrittenRun};
use crate::txn::ObjectName;
use std::collections::BTreeMap;

/// One block of a write that was left out.
#[derive(Clone)]
struct Block {
    object: ObjectName,
    /// Its number within the object.
    block: u32,
    crc: u32,
}

/// The blocks by the base of their logical address and their current place. It has at most one entry for each block of the journal.
#[derive(Default)]
pub(super) struct LeftOutWrites {
    blocks: BTreeMap<(u64, u32), Block>,
}

impl LeftOutWrites {
    /// Records a change that is not applied.
    pub fn record(&mut self, change: &Change) {
        let Change::Write { o, runs, crcs, .. } = change else { return };
        let blocks = runs.iter().flat_map(|run| (0..run.blocks).map(move |index| (run, index)));
        for ((run, index), &crc) in blocks.zip(crcs) {
            let block = Block { object: o.clone(), block: run.block + index, crc };
            self.blocks.insert((base_of(run.laddr) + u64::from(index), run.place + index), block);
        }
    }

    /// Follows a change that has been applied. Returns a write of one block for each one that the change moved
    /// to the place where `meta` still has that block's previous contents.
    pub fn follow(&mut self, change: &Change, meta: &Meta) -> Vec<Change> {
        let mut rewritten = Vec::new();
        let Change::Move { to, moves } = change else { return rewritten };
        for (place, &Moved { laddr, from }) in (*to..).zip(moves) {
            let Some(moved) = self.blocks.remove(&(laddr, from)) else { continue };
            if matches!(meta.block_at(laddr, place), Ok(Some(_))) {
                let Block { object: o, block, crc } = moved.clone();
                let runs = vec![WrittenRun { block, blocks: 1, laddr, place }];
                rewritten.push(Change::Write { o, end: 0, runs, crcs: vec![crc] });
            }
            self.blocks.insert((laddr, place), moved);
        }
        rewritten
    }
}
