//! [`Watchdog`]: decides when a silent monitor is left for another.
//!
//! A host that loses power closes no connection, so only silence shows that its monitor is gone.

use std::time::Duration;
use types::Instant;
use types::timeouts::{MONITOR_QUIET, MONITOR_REPLY};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    SendKeepalive,
    Leave,
}

#[derive(Debug)]
pub(super) struct Watchdog {
    /// The time for a reply. It doubles with each monitor that is left, until one answers in the
    /// usual time or the messenger's own timeout comes first. The cause may be a long message on a
    /// slow link, or monitors that new sessions would load even more.
    patience: Duration,
    /// When the keepalive was sent that has no reply yet.
    asked_at: Option<Instant>,
    due: Instant,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self { patience: MONITOR_REPLY, asked_at: None, due: Instant::NEVER }
    }
}

impl Watchdog {
    pub fn on_session(&mut self, now: Instant) {
        (self.asked_at, self.due) = (None, now + MONITOR_QUIET);
    }

    pub fn due(&self) -> Instant {
        self.due
    }

    /// `heard_at` is when the last bytes of the session have arrived.
    pub fn check(&mut self, now: Instant, heard_at: Instant) -> Step {
        if now < self.due {
            return Step::Wait;
        }
        if self.asked_at.is_some_and(|at| (at..at + MONITOR_REPLY).contains(&heard_at)) {
            self.patience = MONITOR_REPLY;
        }

        // A process that has stood still may have the reply in its socket.
        let was_late = now >= self.due + MONITOR_QUIET / 2;
        self.asked_at = self.asked_at.filter(|at| heard_at < *at && !was_late);
        let (step, due) = match self.asked_at {
            None if now < heard_at + MONITOR_QUIET => (Step::Wait, heard_at + MONITOR_QUIET),
            None => {
                self.asked_at = Some(now);
                (Step::SendKeepalive, now + MONITOR_QUIET)
            }
            Some(at) if now < at + self.patience => {
                (Step::Wait, (at + self.patience).min(now + MONITOR_QUIET))
            }
            Some(_) => {
                self.patience *= 2;
                (Step::Leave, Instant::NEVER)
            }
        };
        self.due = due;
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Opens a session whose monitor answers for `alive`. Returns the silence before it is left.
    fn silence_borne(watchdog: &mut Watchdog, alive: Duration) -> Duration {
        let (opened, mut heard_at) = (Instant::ZERO, Instant::ZERO);
        watchdog.on_session(opened);
        loop {
            let now = watchdog.due();
            match watchdog.check(now, heard_at) {
                Step::SendKeepalive if now < opened + alive => heard_at = now + SECOND / 1000,
                Step::Leave => return now.since(heard_at),
                Step::SendKeepalive | Step::Wait => {}
            }
        }
    }

    #[test]
    fn a_monitor_is_left_after_3_seconds_and_later_ones_get_longer_until_one_answers() {
        let watchdog = &mut Watchdog::default();
        let seconds = [0, 0, 0, 0, 5, 0].map(|alive| silence_borne(watchdog, alive * SECOND));
        assert_eq!(seconds.map(|silence| silence.as_secs()), [3, 5, 9, 17, 3, 5]);
    }

    #[test]
    fn a_client_that_has_stood_still_asks_again() {
        let (mut watchdog, start) = (Watchdog::default(), Instant::ZERO);
        watchdog.on_session(start);
        assert_eq!(watchdog.check(start + SECOND, start), Step::SendKeepalive);
        assert_eq!(watchdog.check(start + 30 * SECOND, start), Step::SendKeepalive);
    }
}
