//! Admission decides whether a transaction has the space that it needs, has to wait for it, or is refused.
//!
//! A transaction's operations determine its size, except for the pages that it dirties and the omap that a clone
//! copies. So there are two checks: an estimate at submission, and an exact count once its pages are in memory, if the
//! reserves are near or the pages are many. An admitted transaction can be written without waiting for the cleaner.

use super::class::{Class, SMALL_BYTES_MAX, created_if_missing, cuts_block};
use crate::core::{Core, EXACT_SEGMENTS, RESERVE_CLEANER, RESERVE_FREEING};
use crate::event::SubmitError;
use crate::format::{BLOCK, VALUE_BYTES_MAX};
use crate::meta::touch::Takes;
use crate::onode_limits::{ADDRESS_BYTES_MAX, LARGE_VALUES_MAX, ONODE_BYTES_MAX};
use crate::tree::table::COPIES;
use crate::txn::{Transaction, TxnOp};

/// The segments beyond the available space that [`Class::Small`] may take. An OSD has to record its state also when
/// the store is full, or has lost a segment to a failed zone.
const SMALL_SEGMENTS: u64 = 2;

/// The estimated size of a transaction that has been admitted.
#[derive(Debug, Clone, Copy)]
pub(super) struct Admitted {
    /// What it writes to the journal and to new pages.
    bytes: u64,
    /// The available blocks that it needs besides those of its pages.
    data_blocks: u64,
    delta_bytes: u64,
    class: Class,
    /// It clones an object, whose omap it has to copy.
    has_clone: bool,
    /// The data blocks of the values that are too large for a page.
    large_value_blocks: u64,
}

impl Admitted {
    /// Validates `txn`, and admits it if the space is available and can be written now.
    pub fn new(core: &Core, txn: &Transaction) -> Result<Self, SubmitError> {
        let this = Self::estimate(core, txn)?;
        if core.credit.covers(core, this.bytes) {
            debug_assert!(this.admit(core, txn).is_ok(), "the credit covers {this:?} wrongly");
            return Ok(this);
        }
        this.admit(core, txn)
    }

    fn admit(self, core: &Core, txn: &Transaction) -> Result<Self, SubmitError> {
        let mut this = self;
        let takes_space = || {
            cuts_block(txn)
                || created_if_missing(txn).any(|o| matches!(core.meta.onode_ref(o), Ok(None)))
        };
        if this.class == Class::Freeing && core.available_blocks(0) < 0 && takes_space() {
            this.class = Class::Small;
        }
        this.check_available(core, 0)?;
        let frees = this.class == Class::Freeing && this.is_urgent();
        // Replicas and recovery do not ask whether the store accepts more.
        let outruns_compressor = this.class == Class::Bulk && core.claims.is_compressor_behind();
        let is_blocked = !frees && core.is_overloaded() || outruns_compressor;
        if this.class == Class::Freeing && this.bytes > core.writable_bytes(this.reserve()) {
            this.check_writable(core, this.bytes)?;
        }
        if core.claims.queue().bytes + this.bytes > core.writable_bytes(this.reserve())
            || is_blocked
        {
            return Err(this.wait_until_free(core, this.bytes));
        }
        Ok(this)
    }

    fn estimate(core: &Core, txn: &Transaction) -> Result<Self, SubmitError> {
        let (mut data, mut large, mut edges, mut deltas, mut has_clone) = (0, 0, 0, 0, false);
        let mut removals = 0;
        for (index, op) in txn.ops.iter().enumerate() {
            let longest_value =
                op.check().map_err(|what| SubmitError::Invalid { op: index, what })?;
            // Blocks at both ends may be written in part.
            data += match op {
                TxnOp::Write { data, .. } if data.is_empty() => 0,
                TxnOp::Write { data, offset, .. } => {
                    (offset + data.len() as u64).div_ceil(BLOCK) - offset / BLOCK
                }
                TxnOp::Lose { offset, len, .. } => (offset + len).div_ceil(BLOCK) - offset / BLOCK,
                TxnOp::CloneRange { len, .. } => len / BLOCK + 2,
                _ => 0,
            };
            edges += op.edge_blocks_max();
            if longest_value > VALUE_BYTES_MAX {
                large += op.large_value_blocks();
            }
            let delta = op.delta_bytes_max();
            deltas += delta;
            removals += if matches!(op, TxnOp::OmapRemove { .. }) { delta } else { 0 };
            has_clone |= matches!(op, TxnOp::Clone { .. });
        }
        let mut data_blocks = data + large;
        let class = Class::of(txn, data_blocks, deltas);
        // What the deltas describe also becomes pages that a checkpoint has to write. Removed keys do not.
        let mut bytes = (data_blocks + edges + 2) * BLOCK + deltas + COPIES * (deltas - removals);
        if deltas > core.segment_bytes() {
            // The reserves do not cover so many deltas, which are in the journal and in pages at the same time. A page
            // of several blocks may also leave as many empty at the end of a segment.
            let tails = COPIES * txn.ops.iter().map(TxnOp::multi_block_value_bytes).sum::<u64>();
            bytes += tails;
            data_blocks += (deltas + tails) / BLOCK;
        }
        Ok(Self {
            bytes,
            data_blocks,
            delta_bytes: deltas,
            class,
            has_clone,
            large_value_blocks: large,
        })
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn has_large_values(&self) -> bool {
        self.large_value_blocks > 0
    }

    /// Checks that no onode exceeds its limits, given the most bytes and large values that one of them has now.
    pub fn check_onodes(
        &self,
        ops: &[TxnOp],
        bytes: u64,
        large_values: u64,
    ) -> Result<(), SubmitError> {
        let new_values = self.large_value_blocks / (VALUE_BYTES_MAX as u64 / BLOCK);
        let may_exceed = |added: u64| bytes + added > ONODE_BYTES_MAX;
        // The first estimate is cheap, and decides nearly always.
        let is_too_large = may_exceed(self.delta_bytes + ADDRESS_BYTES_MAX * self.data_blocks)
            && may_exceed(ops.iter().map(TxnOp::onode_bytes_max).sum())
            && self.class != Class::Freeing;
        if is_too_large || new_values > 0 && large_values + new_values > LARGE_VALUES_MAX {
            return Err(SubmitError::Invalid {
                op: 0,
                what: "too many xattrs, runs or large values",
            });
        }
        Ok(())
    }

    /// Whether [`Admitted::check_exact`] is needed, because of a clone or because the reserves are near.
    pub fn needs_exact_count(&self, core: &Core) -> bool {
        let are_reserves_near = || {
            core.writable_bytes(self.reserve()) < self.bytes + EXACT_SEGMENTS * core.segment_bytes()
        };
        self.has_clone || !core.credit.covers(core, self.bytes) && are_reserves_near()
    }

    /// Checks that the transaction, whose pages are in memory now, leaves the reserves alone. The pages that it dirties
    /// add to the next checkpoint, and an omap that it copies goes through the journal.
    pub fn check_exact(&self, core: &Core, mut takes: Takes) -> Result<(), SubmitError> {
        let class = if takes.copied > SMALL_BYTES_MAX { Class::Bulk } else { self.class };
        let this = Self { class, ..*self };
        let dirtied = COPIES * (takes.dirtied(&core.meta) + takes.copied);
        let bytes = this.bytes + takes.copied;
        if takes.copied > 0 {
            this.check_available(core, takes.copied)?;
        }
        if bytes <= core.writable_bytes_after(dirtied, this.reserve()) {
            return Ok(());
        }
        let beyond_reserve = dirtied.saturating_sub(core.dirty_bytes_limit() as u64);
        this.check_available(core, takes.copied + beyond_reserve / COPIES)?;
        if this.class == Class::Freeing {
            let is_long = this.delta_bytes > core.segment_bytes();
            this.check_writable(core, bytes + if is_long { dirtied } else { beyond_reserve })?;
        }
        // The reserve for checkpoints is counted in whole segments.
        Err(this.wait_until_free(core, bytes + dirtied + core.segment_bytes()))
    }

    /// Whether it may use [`RESERVE_FREEING`].
    fn is_urgent(&self) -> bool {
        self.class.is_exempt() && self.delta_bytes <= SMALL_BYTES_MAX
    }

    /// The free segments that it must leave.
    fn reserve(&self) -> u64 {
        if self.is_urgent() { RESERVE_CLEANER } else { RESERVE_CLEANER + RESERVE_FREEING }
    }

    /// Checks that it stays within what its class may use, with `more` further bytes of pages. If it does not, the error
    /// is `Busy` while more space may come, and otherwise `Full`.
    fn check_available(&self, core: &Core, more: u64) -> Result<(), SubmitError> {
        let beyond = match self.class {
            Class::Upkeep | Class::Freeing => return Ok(()),
            Class::Small => SMALL_SEGMENTS * core.segments.blocks() as u64,
            Class::Bulk => 0,
        };
        let missing = self.data_blocks as i64
            - beyond as i64
            - core.available_blocks(self.delta_bytes + more);
        if missing <= 0 {
            return Ok(());
        }
        let level = core.available_blocks(0) + missing;
        if !core.may_reach(level) {
            return Err(SubmitError::Full);
        }
        // The free segments that an earlier try waited for may never come now.
        core.claims.forget_free_bytes_wanted();
        core.claims.want_available(Some(level));
        Err(SubmitError::Busy)
    }

    /// Checks that the cleaner can free the `bytes` that a transaction which frees space writes. The reserves cover as
    /// much as [`Class::Small`] may take; beyond that, it would wait forever unless the space is available.
    fn check_writable(&self, core: &Core, bytes: u64) -> Result<(), SubmitError> {
        if bytes <= SMALL_SEGMENTS * core.segment_bytes() {
            return Ok(());
        }
        let data_blocks = bytes / BLOCK;
        Self { class: Class::Small, data_blocks, delta_bytes: 0, ..*self }.check_available(core, 0)
    }

    /// The answer to a transaction whose space is available, but that waits for `bytes` of free segments.
    ///
    /// The cleaner is sure to free only the available space. Once it has stalled, a transaction
    /// that goes beyond that would wait forever, and the removals behind it too.
    fn wait_until_free(&self, core: &Core, bytes: u64) -> SubmitError {
        if self.class == Class::Small
            && core.claims.cleaner().is_stalled
            && let Err(error) = (Self { class: Class::Bulk, ..*self }).check_available(core, 0)
        {
            core.claims.forget_free_bytes_wanted();
            return error;
        }

        core.claims.want_free_bytes(bytes);
        // The broker must not take that space away, and the caller has to be woken if something else does.
        let level = core.available_blocks(0).min((self.bytes / BLOCK) as i64);
        core.claims.want_available(Some(level).filter(|level| *level > 0));
        SubmitError::Busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cleaner::Cleaner;
    use crate::event::StoreEvent;
    use crate::segments::Use;
    use crate::testing::{Rig, set_pages};

    #[test]
    fn a_stalled_cleaner_ends_the_wait_of_a_transaction_beyond_the_available_space() {
        let (mut rig, mut cleaner) = (Rig::new(), Cleaner::default());
        rig.checkpoint();
        let core = &mut rig.core;
        while core.segments.free_count() > RESERVE_CLEANER {
            core.segments.allocate(Use::Cold);
        }
        core.meta.data_blocks = core.data_blocks_max() + 1;
        let small = Transaction::from(vec![set_pages(0..1, 1)]);
        assert_eq!(Admitted::new(core, &small).err(), Some(SubmitError::Busy));

        core.events.clear();
        (0..3).for_each(|_| cleaner.step(core));
        assert_eq!(core.events, [StoreEvent::Room]);
        assert_eq!(Admitted::new(core, &small).err(), Some(SubmitError::Full));
        assert_eq!(core.claims.free_bytes_wanted(), 0);
    }
}
