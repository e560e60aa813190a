//! The journal's last records, whose corruption a mount cannot tell from a torn write.
//! docs/design/0003-seastore.md#the-last-records

use super::Store;
use crate::journal::Journal;
use std::time::Duration;
use types::Instant;

/// A journal is idle when it has had no new record for this long.
const IDLE_AFTER: Duration = Duration::from_millis(100);

/// When the journal last grew. It is sampled once in each period, which costs a write nothing.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The sequence of the newest record at the last sample.
    newest: u64,
    /// That record was opened by this time.
    opened_by: Instant,
    /// The sequence of the last record that was written only to confirm the others.
    confirmation: u64,
}

impl Activity {
    /// Takes a sample. No turn has begun between the end of the period and this one.
    pub fn on_period_end(&mut self, journal: &Journal, period_end: Instant, now: Instant) {
        if journal.newest() != self.newest {
            self.newest = journal.newest();
            self.opened_by = if journal.is_idle() { period_end } else { now };
        }
    }

    fn wants_confirmation(&self, journal: &Journal, now: Instant) -> bool {
        journal.newest() == self.newest
            && self.newest != self.confirmation
            && now >= self.opened_by + IDLE_AFTER
    }
}

impl Store {
    /// Confirms the records of an idle journal with an empty one, so that no mount cuts them off.
    /// Call it from time to time, before [`Store::end_of_turn`].
    pub fn confirm_if_idle(&mut self, now: Instant) {
        self.on_time(now);
        let core = self.core();
        let may_write = core.is_ready() && !core.config.salvage && core.is_idle();
        if !may_write || !self.activity.wants_confirmation(&core.journal, now) {
            return;
        }

        let core = self.phase.core_mut();
        core.request_confirmation();
        if !core.journal.is_idle() {
            self.activity.confirmation = core.journal.newest();
        }
    }

    /// Whether a mount has cut off records, which may have been reported as durable. Later mounts
    /// say so too, until [`Store::forget_cut`].
    pub fn is_cut(&self) -> bool {
        self.core().journal.is_cut()
    }

    /// Ends [`Store::is_cut`]. The caller's own record of the cut must be durable.
    pub fn forget_cut(&mut self) {
        self.phase.core_mut().journal.forget_cut();
        self.activity.confirmation = 0;
    }
}
