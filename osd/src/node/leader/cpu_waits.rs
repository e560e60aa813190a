//! How long core 0 waits for a CPU when it has work.
//!
//! A timer is late for the same reasons as the handling of a heartbeat or of a device's completion: other programs, a hypervisor,
//! or a long turn. But no link and no device takes part in it, so its delay tells a busy host from sick hardware.

use std::collections::VecDeque;
use std::time::Duration;

/// The timers that count. There are four in a second.
const TIMERS: usize = 32;

#[derive(Debug, Default)]
pub struct CpuWaits {
    /// The newest first.
    recent: VecDeque<Duration>,
    long: Duration,
}

impl CpuWaits {
    pub fn on_timer(&mut self, delay: Duration) {
        self.recent.truncate(TIMERS - 1);
        self.recent.push_front(delay);
        let mut sorted = Vec::from(self.recent.clone());
        sorted.sort_unstable();
        self.long = sorted.into_iter().nth_back(1).unwrap_or_default();
    }

    /// The second longest recent wait. The longest may be a single stall, which must not hide a sick part.
    pub fn long(&self) -> Duration {
        self.long
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_counts_if_it_recurs_and_is_recent() {
        let mut waits = CpuWaits::default();
        let mut after = |delays: &[u64]| {
            delays.iter().for_each(|ms| waits.on_timer(Duration::from_millis(*ms)));
            waits.long().as_millis()
        };
        assert_eq!([after(&[0, 900, 0]), after(&[4, 0]), after(&[0; TIMERS])], [0, 4, 0]);
    }
}
