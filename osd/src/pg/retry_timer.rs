//! When a primary repeats its requests to a recovery target.
//!
//! A target does not answer a chunk for which it has no space, so silence must lead to a repeat.
//! But a repeat restarts the push of an object that clients write, so with a timeout below the
//! round trip that push would never end. A late acknowledgement tells the two cases apart.

/// The first timeout, in ticks.
const FIRST_TIMEOUT: u32 = 8;

/// A retransmission timer whose timeout doubles whenever it proves too short.
#[derive(Debug, Clone)]
pub(super) struct RetryTimer {
    /// The number of ticks since the last progress or repeat.
    idle: u32,
    timeout: u32,
    /// Whether this timeout has caused a repeat.
    has_expired: bool,
}

impl RetryTimer {
    pub fn new() -> Self {
        Self { idle: 0, timeout: FIRST_TIMEOUT, has_expired: false }
    }

    pub fn restart(&mut self) {
        self.idle = 0;
    }

    /// Counts a tick, and returns whether the requests are to be repeated now.
    pub fn expires(&mut self) -> bool {
        self.idle += 1;
        if self.idle < self.timeout {
            return false;
        }
        (self.idle, self.has_expired) = (0, true);
        true
    }

    /// Notes the acknowledgement of a chunk that has been repeated or given up. One timeout may
    /// cause many of these, which together double it once.
    pub fn on_late_ack(&mut self) {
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
        let mut timer = RetryTimer::new();
        timer.on_late_ack();
        assert!((0..100).all(|_| ticks_until_expiry(&mut timer) == 8));

        (0..100).for_each(|_| timer.on_late_ack());
        assert!((0..100).all(|_| ticks_until_expiry(&mut timer) == 16));
    }
}
