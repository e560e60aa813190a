//! Polling instead of sleeping, for machines whose CPUs are dedicated to the OSD.
//!
//! Each kind trades CPU time for latency, so all are off by default.

use std::time::Duration;
use types::time::Instant;

/// The window that a core begins with once polling would have avoided a sleep.
const WINDOW_MIN_NS: u64 = 10_000;

/// What a core polls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Polling {
    /// The longest time for which a core polls its queues after an event before it sleeps.
    pub busy: Duration,
    /// How long the kernel polls the network card's receive queues before the core sleeps (NAPI, Linux 6.9).
    pub napi: Duration,
    /// Reads from the device complete by polling instead of an interrupt (IOPOLL).
    pub reads: bool,
}

/// Decides whether a core polls or sleeps.
///
/// The window grows while events arrive within the limit and shrinks when they do not, so a core
/// under light load does not spin in vain after every event.
#[derive(Debug)]
pub(super) struct BusyPoll {
    /// In nanoseconds, as the window is, because every turn computes with them.
    limit: u64,
    window: u64,
    last_event: Instant,
}

impl BusyPoll {
    pub fn new(limit: Duration) -> Self {
        Self { limit: limit.as_nanos() as u64, window: 0, last_event: Instant::ZERO }
    }

    /// Whether the core should look for events again instead of sleeping.
    #[inline]
    pub fn polls(&self, now: Instant) -> bool {
        now.0.saturating_sub(self.last_event.0) < self.window
    }

    /// Records that a turn had something to do.
    #[inline]
    pub fn on_event(&mut self, now: Instant) {
        let gap = now.0.saturating_sub(std::mem::replace(&mut self.last_event, now).0);
        if gap > self.limit {
            self.window /= 2;
        } else if gap > self.window {
            self.window = (2 * self.window).max(WINDOW_MIN_NS).min(self.limit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: Duration = Duration::from_micros(1);

    /// Delivers events `gap` apart, and returns how many of them found the core asleep.
    fn sleeps(poll: &mut BusyPoll, now: &mut Instant, gap: Duration, events: usize) -> usize {
        let mut sleeps = 0;
        for _ in 0..events {
            *now = *now + gap;
            sleeps += usize::from(!poll.polls(*now));
            poll.on_event(*now);
        }
        sleeps
    }

    #[test]
    fn the_window_follows_the_gaps_between_events() {
        let (mut poll, mut now) = (BusyPoll::new(200 * US), Instant::ZERO);
        assert_eq!(sleeps(&mut poll, &mut now, 70 * US, 100), 4, "10, 20, 40 and 80 us");
        assert!(!poll.polls(now + 200 * US), "never beyond the limit");
        assert_eq!(sleeps(&mut poll, &mut now, 1000 * US, 10), 10);
        assert!(!poll.polls(now + US), "a light load is not polled for");
    }

    #[test]
    fn a_limit_of_zero_never_polls() {
        let (mut poll, mut now) = (BusyPoll::new(Duration::ZERO), Instant::ZERO);
        assert_eq!(sleeps(&mut poll, &mut now, US, 100), 100);
    }
}
