//! The journal's last records, whose corruption a mount cannot tell from a torn write.
//! docs/design/0003-seastore.md#the-last-records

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
    pub confirmation: u64,
}

impl Activity {
    /// Takes a sample. No turn has begun between the end of the period and this one.
    pub fn on_period_end(&mut self, journal: &Journal, period_end: Instant, now: Instant) {
        if journal.newest() != self.newest {
            self.newest = journal.newest();
            self.opened_by = if journal.is_idle() { period_end } else { now };
        }
    }

    pub fn wants_confirmation(&self, journal: &Journal, now: Instant) -> bool {
        journal.newest() == self.newest
            && self.newest != self.confirmation
            && now >= self.opened_by + IDLE_AFTER
    }
}
