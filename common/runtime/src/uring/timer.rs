//! The timeouts that wake a sleeping core at its deadline.
//!
//! A wait with a timeout of its own starts and cancels a kernel timer at every sleep, which is twice per request at queue
//! depth 1. A timeout operation stays in the ring across sleeps instead. It is never cancelled, because an early wake-up
//! only costs an empty turn.

use types::time::Instant;

/// The timeout operations in the ring.
#[derive(Debug, Default)]
pub(super) struct Timer {
    /// When each one expires, the earliest last.
    pending: Vec<Instant>,
}

impl Timer {
    /// Returns whether a core that sleeps until `deadline` needs a new timeout, which the caller must then submit.
    #[inline]
    pub fn arm(&mut self, now: Instant, deadline: Instant) -> bool {
        while self.pending.pop_if(|at| *at <= now).is_some() {}
        let is_needed = deadline < self.pending.last().copied().unwrap_or(Instant::NEVER);
        if is_needed {
            self.pending.push(deadline);
        }
        is_needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_submitted_only_if_none_expires_in_time() {
        let mut timer = Timer::default();
        let mut arm = |now, deadline| timer.arm(Instant(now), Instant(deadline));
        assert!(!arm(0, Instant::NEVER.0));
        assert!(arm(0, 100));
        assert!(!arm(1, 100) && !arm(2, 150), "the core wakes at 100");
        assert!(arm(3, 50), "an earlier deadline");
        assert!(!arm(50, 100), "the first timeout is still pending");
        assert!(arm(100, 150), "both have expired");
    }
}
