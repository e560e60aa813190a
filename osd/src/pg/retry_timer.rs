//! When a primary repeats the pushes and pulls of a recovery.
//!
//! An OSD does not answer a chunk for which it has no space, so silence must lead to a repeat. But
//! with a timeout below the round trip, a recovery would never end: repeats fill the link, and
//! restart the push of an object that clients write. A late reply tells the two cases apart.

/// The first timeout, in ticks.
const FIRST_TIMEOUT: u32 = 8;

/// A retransmission timer whose timeout doubles whenever it proves too short.
#[derive(Debug, Clone)]
pub struct RetryTimer {
    /// The number of ticks since the last progress or repeat.
    idle: u32,
    timeout: u32,
    /// Whether this timeout has caused a repeat.
    has_expired: bool,
    /// Whether a session has been lost since the last tick.
    is_session_lost: bool,
}

impl Default for RetryTimer {
    fn default() -> Self {
        Self { idle: 0, timeout: FIRST_TIMEOUT, has_expired: false, is_session_lost: false }
    }
}

impl RetryTimer {
    /// Notes progress.
    pub fn restart(&mut self) {
        self.idle = 0;
    }

    /// Counts a tick, and returns whether the requests are to be repeated now.
    pub fn expires(&mut self) -> bool {
        self.idle += 1;
        let is_session_lost = std::mem::take(&mut self.is_session_lost);
        if self.idle < self.timeout && !is_session_lost {
            return false;
        }
        (self.idle, self.has_expired) = (0, !is_session_lost);
        true
    }

    pub fn timeout(&self) -> u32 {
        self.timeout
    }

    /// Notes that a part of the requests is repeated after this timeout, in spite of progress.
    pub fn on_repeat(&mut self) {
        (self.idle, self.has_expired) = (0, true);
    }

    /// Makes the timer expire at the next tick, because what was in flight may be lost.
    pub fn on_session_lost(&mut self) {
        self.is_session_lost = true;
    }

    /// Notes a chunk or an acknowledgement for which no transfer waits any more. One timeout may
    /// cause many of these, which together double it once.
    pub fn on_late_reply(&mut self) {
        self.restart();
        if std::mem::take(&mut self.has_expired) {
            self.timeout = self.timeout.saturating_mul(2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticks_until_expiry(timer: &mut RetryTimer) -> u32 {
        (1..).find(|_| timer.expires()).unwrap()
    }

    #[test]
    fn only_a_repeat_that_was_too_early_doubles_the_timeout() {
        let mut timer = RetryTimer::default();
        timer.on_late_reply();
        assert!((0..100).all(|_| ticks_until_expiry(&mut timer) == 8));

        (0..100).for_each(|_| timer.on_late_reply());
        assert!((0..100).all(|_| ticks_until_expiry(&mut timer) == 16));
    }

    #[test]
    fn a_lost_session_causes_a_repeat_in_spite_of_progress_and_leaves_the_timeout() {
        let mut timer = RetryTimer::default();
        timer.on_session_lost();
        timer.restart();
        assert_eq!(ticks_until_expiry(&mut timer), 1);

        timer.on_late_reply();
        assert_eq!(ticks_until_expiry(&mut timer), 8);
    }
}
