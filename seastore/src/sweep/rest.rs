//! When a shard rests: each block that callers read or write puts that off by a second, to at most
//! ten seconds from then.
//!
//! A guest that is nearly idle pauses for up to 5 s, between the commits of its file system, so it
//! allows no rest. The OSD's own rare transactions delay one only briefly.

use std::time::Duration;
use types::Instant;
use types::bound::Bound;

/// The load is sampled once in this time, so that an operation need not know the time.
const PERIOD: Duration = Duration::from_millis(100);
/// The periods by which one block delays a rest.
const PERIODS_PER_BLOCK: u64 = 10;
/// The longest delay, in periods. Without any, simulated clients meet a batch in each period.
const DELAY_MAX: Bound = Bound { name: "seastore.periods_before_rest", value: 100, least: 0 };

/// A shard begins the work that it has put off at most this long after its last operation.
pub const REST_DELAY_MAX: Duration = PERIOD.saturating_mul(DELAY_MAX.value as u32 + 1);

#[derive(Default)]
pub(super) struct Rest {
    period_end: Instant,
    /// The blocks that callers had read or written at the last sample.
    total: u64,
    /// When the rest begins if there is no further operation.
    begins_at: Instant,
    /// That time had come at the last sample.
    is_due: bool,
}

impl Rest {
    /// `total` is the number of blocks that callers have read or written so far.
    pub fn on_time(&mut self, now: Instant, total: u64) {
        if now < self.period_end {
            return;
        }

        let blocks = total - std::mem::replace(&mut self.total, total);
        let mut periods = blocks.saturating_mul(PERIODS_PER_BLOCK) as usize;
        if DELAY_MAX.is_reached_by(periods) {
            periods = DELAY_MAX.get();
        }
        let latest = now + PERIOD * DELAY_MAX.get() as u32;
        self.begins_at = latest.min(self.begins_at.max(now) + PERIOD * periods as u32);
        self.is_due = now >= self.begins_at;
        self.period_end = now + PERIOD;
    }

    pub fn period_end(&self) -> Instant {
        self.period_end
    }

    /// Whether the shard rests. The first operation after a sample ends that.
    pub fn has_begun(&self, total: u64) -> bool {
        self.is_due && total == self.total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the periods in which a shard rests, of 200 in which it has these blocks.
    fn resting_periods(blocks_in: impl Fn(u32) -> u64) -> Vec<u32> {
        let (mut rest, mut total) = (Rest::default(), 0);
        let rests = |period: &u32| {
            total += blocks_in(*period);
            rest.on_time(Instant::ZERO + PERIOD * *period, total);
            rest.has_begun(total)
        };
        (0..200).filter(rests).collect()
    }

    #[test]
    fn each_block_delays_a_rest_by_a_second_up_to_ten() {
        for (blocks, first) in [(0, 0), (1, 10), (9, 90), (10, 100), (11, 100), (u64::MAX, 100)] {
            let periods = resting_periods(|period| if period == 0 { blocks } else { 0 });
            assert_eq!(periods, Vec::from_iter(first..200), "{blocks} blocks");
        }
    }

    #[test]
    fn a_guest_that_commits_every_five_seconds_allows_no_rest() {
        let every_five_seconds = |blocks| move |period| if period % 50 == 0 { blocks } else { 0 };
        assert_eq!(resting_periods(every_five_seconds(5)), [0; 0]);
        assert_eq!(resting_periods(every_five_seconds(1)).len(), 160);
    }

    #[test]
    fn an_operation_ends_a_rest_at_once() {
        let mut rest = Rest::default();
        rest.on_time(Instant::ZERO, 0);
        assert!(rest.has_begun(0) && !rest.has_begun(1));
    }
}
