//! When a read that has failed is tried again, and from when its error counts as lasting.

use std::time::Duration;
use types::Instant;

/// An error lasts once it has been met this often, which takes 15 s.
const LASTING_FAILURES: u8 = 5;
/// The delay doubles from one second up to 2 to the power of this.
const DOUBLINGS_MAX: u8 = 9;

#[derive(Debug, Clone, Copy, Default)]
pub struct Backoff {
    failures: u8,
    due: Instant,
}

impl Backoff {
    /// Records a failure. `now` is `None` if the store's caller passes no time, as the offline tools do. The tries then
    /// follow each other at once, and end when the error counts as lasting.
    pub fn fail(&mut self, now: Option<Instant>) {
        let delay = Duration::from_secs(1 << self.failures.min(DOUBLINGS_MAX));
        self.failures = self.failures.saturating_add(1);
        self.due = match now {
            Some(now) => now + delay,
            None if self.is_lasting() => Instant::NEVER,
            None => Instant::ZERO,
        };
    }

    /// The pause before the next try, for a caller that only counts. `None`: the error lasts.
    pub fn pause_after(failures: u8) -> Option<Duration> {
        let mut backoff = Self::default();
        (0..failures).for_each(|_| backoff.fail(Some(Instant::ZERO)));
        (!backoff.is_lasting()).then(|| backoff.due.since(Instant::ZERO))
    }

    pub fn failures(&self) -> u8 {
        self.failures
    }

    pub fn is_lasting(&self) -> bool {
        self.failures >= LASTING_FAILURES
    }

    /// The time of the next try.
    pub fn due(&self) -> Instant {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_lasts_after_15_seconds_and_is_still_tried_again() {
        let mut backoff = Backoff::default();
        let mut now = Instant::ZERO;
        let mut lasting_from = None;
        for _ in 0..300 {
            now = backoff.due();
            backoff.fail(Some(now));
            lasting_from = lasting_from.or(backoff.is_lasting().then_some(now));
        }
        assert_eq!(lasting_from, Some(Instant::ZERO + Duration::from_secs(15)));
        assert_eq!(backoff.due() - now, Duration::from_secs(512));
    }
}
