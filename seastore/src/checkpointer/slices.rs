//! [`Slices`]: how much of a checkpoint's work one turn does.
//! docs/design/0003-seastore.md#checkpoints

use crate::core::Core;

/// The number of slices that a turn does. A slice costs about as much as a few small writes.
///
/// A request waits for the turn that is running when it arrives. So a turn does one slice for each
/// transaction of the shard: a lone request waits little, and a checkpoint keeps pace with many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slices(usize);

impl Slices {
    /// With this many a turn takes a few milliseconds.
    pub const MAX: Self = Self(32);

    pub fn of(core: &Core) -> Self {
        // Operations that may not start are in no queue here, and may wait for this checkpoint.
        let is_awaited = !core.accepts(core.claims.free_bytes_wanted().max(1));
        let transactions = core.journal.pending_transactions() + core.claims.queue().len;
        if is_awaited { Self::MAX } else { Self(transactions.clamp(1, Self::MAX.0)) }
    }

    /// The turn's share of a kind of work, of which one slice has `each`.
    pub fn times(self, each: usize) -> usize {
        self.0 * each
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpointer::Checkpointer;
    use crate::testing::{Rig, change_pages, write};

    fn apply_writes(rig: &mut Rig, count: u64) {
        (0..count).for_each(|block| rig.apply(vec![write(1, block, 1, 1)]));
    }

    #[test]
    fn a_turn_has_a_slice_for_each_transaction_and_all_if_operations_wait() {
        for (transactions, slices) in [(0, 1), (1, 1), (10, 10), (32, 32), (33, 32)] {
            let mut rig = Rig::new();
            apply_writes(&mut rig, transactions);
            assert_eq!(Slices::of(&rig.core), Slices(slices));

            rig.leave_free(0);
            assert_eq!(Slices::of(&rig.core), Slices::MAX);
        }
    }

    #[test]
    fn a_turn_folds_in_proportion_to_its_slices() {
        let folds = [1, 10].map(|transactions| {
            let mut rig = Rig::with_pages(50);
            rig.commit(vec![change_pages(0..50, 10, 1)]);
            apply_writes(&mut rig, transactions);

            let before = rig.core.meta.pager.unfolded_count();
            rig.core.checkpoint.is_requested = true;
            Checkpointer::default().step(&mut rig.core);
            before - rig.core.meta.pager.unfolded_count()
        });
        assert_eq!(folds, [4, 40]);
    }

    #[test]
    fn folding_goes_on_below_the_limit_of_dirty_pages() {
        let (mut rig, mut checkpointer) = (Rig::with_pages(200), Checkpointer::default());
        let mut keys = 0..200;
        while !rig.core.is_checkpoint_due() {
            rig.commit(vec![change_pages(keys.by_ref().take(1), 10, 1)]);
        }

        checkpointer.step(&mut rig.core);
        assert!(!rig.core.is_checkpoint_due());
        assert!(rig.core.meta.pager.unfolded_count() > 0);
        while rig.core.take_turn_request() {
            checkpointer.step(&mut rig.core);
        }
        assert!(checkpointer.is_at_rest(&rig.core));
        assert_eq!(rig.core.meta.pager.unfolded_count(), 0);
    }

    #[test]
    fn a_write_is_short_unless_the_shard_has_many_transactions() {
        let blocks = [0, 10].map(|transactions| {
            let (mut rig, mut checkpointer) = (Rig::with_pages(100), Checkpointer::default());
            rig.commit(vec![change_pages(0..100, 3000, 1)]);
            rig.core.checkpoint.is_requested = true;
            while !checkpointer.is_running() {
                checkpointer.step(&mut rig.core);
            }
            rig.run_device().iter().for_each(|done| checkpointer.on_io(&mut rig.core, done));

            apply_writes(&mut rig, transactions);
            let before = rig.core.counters.checkpoint_bytes;
            checkpointer.step(&mut rig.core);
            (rig.core.counters.checkpoint_bytes - before) / crate::format::BLOCK
        });
        assert!(blocks[0] == 16 && (65..=128).contains(&blocks[1]), "{blocks:?}");
    }
}
