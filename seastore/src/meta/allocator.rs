//! Chooses the logical addresses of a write. docs/design/0003-seastore.md#versions
//!
//! The journal records each choice, so it may depend on which pages are in memory.

use super::address::{self, VERSION_MAX, with_version};
use super::block_map::{BlockMapRef, Run};
use super::group::bundle;
use super::onode::BLOCKS_MAX;
use super::{CHUNK, Meta, RESIDENT};
use std::ops::Range;
use types::bound::Bound;

/// With this many versions a group still fits in one block, which the reserve for the cleaner's
/// moves relies on. That includes the bundle that it may get later.
const VERSIONS_MAX: Bound =
    Bound { name: "seastore.versions_per_group", value: bundle::VERSIONS_MAX, least: 4 };

/// The choices for one object.
pub(super) struct Allocator<'a> {
    pub meta: &'a Meta,
    pub map: BlockMapRef<'a>,
    /// Other objects may have some of its addresses too.
    pub is_shared: bool,
}

impl Allocator<'_> {
    /// Returns the addresses for the first of `blocks` blocks from `block` on.
    pub fn choose(&self, block: u32, blocks: u32) -> Run {
        let (had, left) = self.map.piece_at(block);
        let run = |laddr, most: u32| Run { block, blocks: blocks.min(most), laddr };
        if let Some(laddr) = had.filter(|_| !self.is_shared) {
            return run(laddr, left);
        }
        let offset = block % CHUNK;
        let in_chunk = blocks.min(CHUNK - offset);
        let in_new_window = self.meta.next_laddr.next_multiple_of(CHUNK.into()) + u64::from(offset);
        if had.is_none() && !has_addresses(self.map, block) {
            return run(in_new_window, in_chunk);
        }
        let own = had.map(|laddr| run(laddr, left)).filter(|run| self.is_unshared(run));
        if !self.uses_versions(block) {
            return own.unwrap_or(run(self.meta.next_laddr, left));
        }
        if let Some(own) = own.filter(|own| own.blocks >= in_chunk && !self.map.is_stray(block)) {
            return own;
        }
        let is_in_memory = &mut |group| self.meta.touch_group(group).is_ok();
        let free = self.find_version(block..block + in_chunk, is_in_memory);
        run(free.unwrap_or(with_version(in_new_window, 1)), in_chunk)
    }

    /// A large value is identified by its first address, which therefore must never be used again.
    pub fn uses_versions(&self, block: u32) -> bool {
        self.is_shared && self.meta.has_versions && block < BLOCKS_MAX
    }

    /// Whether all blocks of the run exist, and no other object has them.
    fn is_unshared(&self, run: &Run) -> bool {
        (run.laddr..run.laddr + u64::from(run.blocks)).all(|laddr| {
            self.meta.block(laddr).expect(RESIDENT).is_some_and(|(_, _, refs)| refs == 1)
        })
    }

    /// Returns the first of free addresses for `blocks`, which are in one chunk, in the oldest of its windows that has some.
    /// `touch` returns whether a group can be changed now.
    pub fn find_version(
        &self,
        blocks: Range<u32>,
        touch: &mut dyn FnMut(u64) -> bool,
    ) -> Option<u64> {
        self.map.windows(blocks.start).into_iter().find_map(|window| {
            let base = window + u64::from(blocks.start % CHUNK);
            // Version 0 is never free, because a clone may read it as a hole.
            let mut taken = 1u128;
            for span in address::spans(base, blocks.len() as u64) {
                if !touch(span.group) {
                    return None;
                }
                let Some(group) = self.meta.group_ref(span.group).ok()? else { continue };
                if VERSIONS_MAX.is_exceeded_by(group.version_count() + span.indexes.len()) {
                    return None;
                }
                taken |= group.versions_of(span.indexes);
            }
            let version = taken.trailing_ones() as u8;
            (version <= VERSION_MAX).then(|| with_version(base, version))
        })
    }
}

/// Whether some block in the chunk of `block` has an address.
pub(super) fn has_addresses(map: BlockMapRef<'_>, block: u32) -> bool {
    let chunk = block / CHUNK * CHUNK;
    map.overlaps(chunk, chunk + CHUNK).next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::address::base_of;
    use crate::meta::change::{Change, Moved};
    use crate::meta::touch::Toucher;
    use crate::testing::{Rig, name, write};
    use crate::txn::TxnOp;

    fn clone(to: u32) -> TxnOp {
        TxnOp::Clone { o: name(1), to: name(to) }
    }

    #[test]
    fn a_full_group_fits_in_one_block_and_its_successor_gets_a_whole_window() {
        let mut rig = Rig::new();
        for (to, blocks) in (2..).zip([64, 64, 64, 64, 8]) {
            rig.commit(vec![write(1, 0, blocks, 1), clone(to), clone(100 + to)]);
        }
        let leaf = rig.core.meta.touch_group(0).unwrap().unwrap();
        assert_eq!((base_of(rig.locate(1, 0).0), rig.core.meta.pager.blocks_of(leaf)), (0, 1));
        rig.commit(vec![write(1, 0, 1, 1)]);
        assert_eq!((rig.locate(1, 0).0, rig.core.meta.next_laddr), (with_version(1024, 1), 2048));
    }

    #[test]
    fn a_block_that_an_earlier_format_has_scattered_returns_to_its_window() {
        let mut rig = Rig::new();
        rig.core.meta.has_versions = false;
        rig.commit(vec![write(1, 0, 8, 1), clone(2), write(1, 3, 1, 2)]);
        assert!(rig.locate(1, 3).0 >= 1024);
        rig.core.meta.has_versions = true;
        rig.commit(vec![write(1, 3, 1, 3)]);
        assert_eq!(rig.locate(1, 3).0, with_version(3, 1));
    }

    /// A salvaging mount may have left out the removal of the clone.
    #[test]
    fn two_versions_at_one_place_move_together() {
        let mut rig = Rig::new();
        rig.commit(vec![write(1, 0, 8, 1), clone(2), write(1, 3, 1, 2)]);
        let ((laddr, home), (_, place)) = (rig.locate(2, 3), rig.locate(1, 3));
        for (from, to) in [(place, home), (home, place + 9)] {
            rig.core.change(Change::Move { to, moves: vec![Moved { laddr, from }] });
        }
        assert_eq!(rig.locate(1, 3).1, place + 9);
    }

    #[test]
    fn a_write_to_a_discarded_block_touches_the_group_of_its_window() {
        let mut rig = Rig::new();
        let discard = TxnOp::Zero { o: name(1), offset: 0, len: 4096 };
        rig.commit(vec![write(1, 0, 2, 1), clone(2), discard]);
        let mut toucher = Toucher::new(&rig.core.meta, &|_| true);
        toucher.op(&write(1, 0, 1, 1));
        assert_eq!(toucher.leaf_blocks_max, 2, "that group, and the last one");
    }
}
