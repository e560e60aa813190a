//! The capacity of a core for background work beside clients, measured all the time. [`super::background`] shares it out.
//!
//! What that work costs clients is not known in advance: CPUs, disks and networks are shared with others, and differ.
//! So it pauses for a tenth of the time, and the latency of operations that come then is what clients would have without
//! it. The capacity grows while the other operations are slowed by less than is allowed, and shrinks while by more.
//! OSDs pause by the wall clock, so that those that share a machine or a network pause together.

use std::ops::RangeInclusive;
use std::time::Duration;
use types::UTime;

/// The shortest pause. It is doubled until it is ten times an operation's latency.
const PAUSE: Duration = Duration::from_millis(40);
const PAUSE_DOUBLED_MAX: u32 = 4;
/// From one pause to the next, in pauses.
const PERIOD: u32 = 10;
/// Operations in this part of a pause count as undisturbed. Earlier ones meet work that is ending, later ones the next.
const UNDISTURBED: std::ops::Range<f64> = 0.15..0.9;
/// What is left of the weight of earlier pauses after one more.
const FADING: f64 = 0.75;

/// An operation counts as this multiple of the undisturbed latency at most: a disk may stand still.
const OUTLIER: f64 = 8.0;
/// The least time between two corrections, and the operations that one needs.
const CORRECTED_EVERY: Duration = Duration::from_millis(50);
const OPERATIONS_MIN: f64 = 20.0;
/// Fewer are enough after a second.
const OPERATIONS_MIN_SLOW: f64 = 4.0;

/// Bytes a second.
const CAPACITY: RangeInclusive<f64> = 1e6..=4e9;
const CAPACITY_FIRST: f64 = 32e6;

/// Latencies, seconds.
#[derive(Debug, Clone, Copy, Default)]
struct Latencies {
    sum: f64,
    count: f64,
}

impl Latencies {
    fn add(&mut self, latency: f64) {
        self.sum += latency;
        self.count += 1.0;
    }
    fn mean(self) -> Option<f64> {
        (self.sum > 0.0).then(|| self.sum / self.count)
    }
}

#[derive(Debug, Clone)]
pub struct Pace {
    /// Of operations in the last pauses.
    alone: Latencies,
    /// When the newest of those pauses began.
    alone_at: Duration,
    /// Of the other operations, since the last correction.
    beside: Latencies,
    /// Bytes of background work since then.
    used: f64,
    corrected_at: Duration,
    capacity: f64,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            alone: Latencies::default(),
            alone_at: Duration::ZERO,
            beside: Latencies::default(),
            used: 0.0,
            corrected_at: Duration::ZERO,
            capacity: CAPACITY_FIRST,
        }
    }
}

impl Pace {
    /// Bytes a second.
    pub fn capacity(&self) -> f64 {
        self.capacity
    }

    /// Time since the last pause began, and its length.
    fn phase(&self, at: UTime) -> (Duration, Duration) {
        let wanted = self.alone.mean().unwrap_or_default() * 10.0;
        let fits = |doubled: &u32| (PAUSE * (1 << doubled)).as_secs_f64() >= wanted;
        let pause = PAUSE * (1 << (0..PAUSE_DOUBLED_MAX).find(fits).unwrap_or(PAUSE_DOUBLED_MAX));
        let since = at.to_duration().as_nanos() % (pause * PERIOD).as_nanos();
        (Duration::from_nanos(since as u64), pause)
    }

    /// The rest of the pause, if there is one now.
    pub fn pause_left(&self, now: UTime) -> Option<Duration> {
        let (since, pause) = self.phase(now);
        (since < pause).then(|| pause - since)
    }

    /// A client's operation came at `came` and has been answered.
    pub fn note(&mut self, came: UTime, latency: Duration) {
        let (since, pause) = self.phase(came);
        let most = self.alone.mean().map_or(f64::MAX, |mean| mean * OUTLIER);
        let latency = latency.as_secs_f64().min(most);
        if UNDISTURBED.contains(&since.div_duration_f64(pause)) {
            let began = came.to_duration() - since;
            if std::mem::replace(&mut self.alone_at, began) != began {
                self.alone.sum *= FADING;
                self.alone.count *= FADING;
            }
            self.alone.add(latency);
        } else if since >= pause {
            self.beside.add(latency);
        }
    }

    /// Background work of `bytes` begins. `slowdown_max`: the latency beside it, as a multiple of that without.
    pub fn on_work(&mut self, now: UTime, bytes: f64, slowdown_max: f64) {
        self.used += bytes;
        let since = now.to_duration().abs_diff(self.corrected_at);
        let is_slow = since >= Duration::from_secs(1);
        let wanted = if is_slow { OPERATIONS_MIN_SLOW } else { OPERATIONS_MIN };
        if since < CORRECTED_EVERY || self.beside.count < wanted {
            return;
        }
        self.corrected_at = now.to_duration();
        let used = std::mem::take(&mut self.used) / since.as_secs_f64();
        let beside = std::mem::take(&mut self.beside).mean();
        let Some((beside, alone)) = beside.zip(self.alone.mean()) else { return };
        let room = (slowdown_max * alone / beside).clamp(0.5, 2.0);
        // A capacity that is not used has not been tried.
        let most = self.capacity.max(2.0 * used);
        self.capacity =
            (self.capacity * room.sqrt()).min(most).clamp(*CAPACITY.start(), *CAPACITY.end());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_longer_than_operations_take() {
        let mut pace = Pace::default();
        pace.note(UTime::from_duration(PAUSE / 2), Duration::from_millis(15));
        assert_eq!(pace.pause_left(UTime::default()), Some(PAUSE * 4));
        assert_eq!(pace.pause_left(UTime::from_duration(PAUSE * 4)), None);
    }
}
