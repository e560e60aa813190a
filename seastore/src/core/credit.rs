//! [`Credit`]: what transactions may write before space is derived again, and before the parts of
//! the store get their next step. docs/design/0003-seastore.md#credit
//!
//! Both cost more than a small write. While no part has work and every limit is far, neither can
//! have a new result, so a shard derives once how far the nearest limit is.

use super::{Core, RESERVE_CLEANER, RESERVE_FREEING};
use crate::format::BLOCK;
use std::cell::Cell;

/// A credit is at most this many bytes, and this fraction of the available space. That bounds how
/// late a part learns of its work, and the error of [`Credit::available_blocks`].
const BYTES_MAX: u64 = 1 << 20;
const AVAILABLE_PART: u64 = 64;
/// Closer to the reserves than this many segments, the pages that a transaction dirties are counted.
pub(crate) const EXACT_SEGMENTS: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct Credit {
    state: Cell<State>,
}

#[derive(Debug, Clone, Copy, Default)]
enum State {
    /// A part has work, or a limit is near.
    #[default]
    None,
    /// No part has work. Nobody has asked for the credit since their step.
    Offered,
    Granted(Grant),
}

/// The shard as it was when the credit was granted.
#[derive(Debug, Clone, Copy)]
struct Grant {
    /// The credit ends when [`consumed_bytes`] reaches this.
    ceiling: u64,
    free_segments: u64,
    /// The blocks that objects held, and those that were available.
    data_capacity: i64,
}

impl Credit {
    /// A step has left no part with work.
    pub fn offer(&self) {
        self.state.set(State::Offered);
    }

    pub fn withdraw(&self) {
        self.state.set(State::None);
    }

    /// Whether a transaction of `bytes` bytes passes all checks of space.
    #[inline]
    pub fn covers(&self, core: &Core, bytes: u64) -> bool {
        self.grant(core).is_some_and(|grant| consumed_bytes(core) + bytes <= grant.ceiling)
    }

    /// Whether the transactions since the last step, and the ends of their records, have left the
    /// parts without work.
    #[inline]
    pub fn lasts(&self, core: &Core) -> bool {
        let State::Granted(grant) = self.state.get() else { return false };
        consumed_bytes(core) < grant.ceiling
            && core.segments.free_count() == grant.free_segments
            && !core.device.has_effects()
            && is_quiet(core)
    }

    /// As [`Core::available_blocks`], without the metadata that has been added on credit.
    #[inline]
    pub fn available_blocks(&self, core: &Core) -> i64 {
        match self.grant(core) {
            Some(grant) => grant.data_capacity - core.meta.data_blocks as i64,
            None => core.available_blocks(0),
        }
    }

    #[inline]
    fn grant(&self, core: &Core) -> Option<Grant> {
        if core.has_changed {
            return None;
        }
        if let State::Offered = self.state.get() {
            self.state.set(Grant::derive(core).map_or(State::None, State::Granted));
        }
        match self.state.get() {
            State::Granted(grant) => Some(grant),
            State::None | State::Offered => None,
        }
    }
}

impl Grant {
    #[inline(never)]
    fn derive(core: &Core) -> Option<Self> {
        if !is_quiet(core) {
            return None;
        }

        // The reserve for checkpoints grows in whole segments, and with the records of dirty pages.
        let margin = (EXACT_SEGMENTS + 1) * core.segment_bytes();
        let writable =
            core.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING).checked_sub(margin)?;
        if core.is_below_free_target() {
            return None;
        }

        let available = core.available_blocks(0);
        let bytes = BYTES_MAX
            .min(writable / 2)
            .min(u64::try_from(available).ok()? * BLOCK / AVAILABLE_PART)
            .min(core.bytes_before_checkpoint());

        Some(Self {
            ceiling: consumed_bytes(core) + bytes,
            free_segments: core.segments.free_count(),
            data_capacity: available + core.meta.data_blocks as i64,
        })
    }
}

/// A sum that grows by what a transaction writes to the journal, and by the pages that it dirties.
#[inline]
fn consumed_bytes(core: &Core) -> u64 {
    let journal = core.journal.appended + u64::from(core.journal.open_blocks());
    journal * BLOCK + core.meta.pager.dirty_bytes() as u64
}

/// Whether nobody waits, and no transaction has left work whose size the credit does not measure.
#[inline]
fn is_quiet(core: &Core) -> bool {
    core.is_ready()
        && core.claims.queue().len == 0
        && core.claims.free_bytes_wanted() == 0
        && core.claims.available_wanted().is_none()
        && core.next_garbage().is_none()
        && !core.segments.has_fills()
        && !core.meta.pager.is_over_budget()
        && !core.is_replay_long()
}
