//! The rate limits of an image: token buckets, configured by librbd's settings `rbd_qos_*`.

use super::settings::Settings;
use std::time::Duration;
use types::UTime;

/// Selects the limits that apply to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Read,
    Write,
}

/// Allows `rate` operations or bytes per second, and up to `burst` at once after a pause.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Bucket {
    rate: u64,
    burst: u64,
    /// The seconds by which requests are ahead of `rate`. It is negative after a pause.
    debt: f64,
}

impl Bucket {
    fn pass(&mut self, seconds: f64) {
        let most = self.burst as f64 / self.rate as f64;
        self.debt = (self.debt - seconds).max(-most);
    }

    /// Returns the seconds that the request has to wait.
    fn take(&mut self, amount: u64) -> f64 {
        let wait = self.debt.max(0.0);
        self.debt += amount as f64 / self.rate as f64;
        wait
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Operations,
    Bytes,
}

/// All limits of an image.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Limits {
    buckets: Vec<(Option<Direction>, Unit, Bucket)>,
    at: UTime,
}

impl Limits {
    /// A burst is a higher rate that may last for `burst_seconds`. As in librbd, an invalid value
    /// is ignored.
    pub fn read(settings: &Settings) -> Self {
        let mut buckets = Vec::new();
        for (direction, name) in
            [(None, ""), (Some(Direction::Read), "read_"), (Some(Direction::Write), "write_")]
        {
            for (unit, kind) in [(Unit::Operations, "iops"), (Unit::Bytes, "bps")] {
                let get = |what: &str| {
                    let value = settings.count(&format!("rbd_qos_{name}{kind}_{what}"));
                    value.ok().flatten().unwrap_or(0)
                };
                if let rate @ 1.. = get("limit") {
                    let mut add = |rate, burst| {
                        buckets.push((direction, unit, Bucket { rate, burst, debt: 0.0 }))
                    };
                    let (peak, seconds) = (get("burst"), get("burst_seconds").max(1));
                    add(rate, peak.saturating_mul(seconds).max(rate));
                    if peak > 0 && seconds > 1 {
                        add(peak.max(rate), peak.max(rate));
                    }
                }
            }
        }
        Self { buckets, at: UTime::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Applies new limits. Unchanged limits keep their state.
    pub fn replace(&mut self, new: Self) {
        let rules = |limits: &Self| {
            let rule = |(direction, unit, bucket): &(_, _, Bucket)| {
                (*direction, *unit, bucket.rate, bucket.burst)
            };
            limits.buckets.iter().map(rule).collect::<Vec<_>>()
        };
        if rules(self) != rules(&new) {
            *self = new;
        }
    }

    /// Charges a request, and returns how long it has to wait. Requests proceed in the order of their calls.
    pub fn take(&mut self, now: UTime, direction: Direction, bytes: u64) -> Duration {
        // No time has passed if the clock was set back.
        let passed = now.to_duration().saturating_sub(self.at.to_duration()).as_secs_f64();
        self.at = now;
        let mut wait = 0.0f64;
        for (of, unit, bucket) in &mut self.buckets {
            bucket.pass(passed);
            if of.is_none_or(|of| of == direction) {
                wait = wait.max(bucket.take(if *unit == Unit::Bytes { bytes } else { 1 }));
            }
        }
        Duration::from_secs_f64(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(metadata: &[(&str, &str)]) -> Limits {
        let pairs =
            metadata.iter().map(|(key, value)| (format!("rbd_qos_{key}"), value.to_string()));
        Limits::read(&Settings::new(pairs.collect()))
    }
    fn at(seconds: u64) -> UTime {
        UTime::from_duration(Duration::from_secs(seconds))
    }
    fn waits(limits: &mut Limits, direction: Direction, count: usize, now: u64) -> Vec<u64> {
        let wait = |_| limits.take(at(now), direction, 1000).as_millis() as u64;
        (0..count).map(wait).collect()
    }

    #[test]
    fn requests_beyond_the_burst_wait_for_their_turn() {
        let mut limits = limits(&[("iops_limit", "2"), ("iops_burst", "4")]);
        assert_eq!(waits(&mut limits, Direction::Read, 7, 100), [0, 0, 0, 0, 0, 500, 1000]);
        assert_eq!(waits(&mut limits, Direction::Write, 1, 101), [500]);
        // A clock that goes back takes nothing away.
        assert_eq!(waits(&mut limits, Direction::Write, 1, 50), [1000]);
    }

    #[test]
    fn a_burst_has_its_rate_for_its_seconds() {
        let mut limits =
            limits(&[("iops_limit", "1"), ("iops_burst", "2"), ("iops_burst_seconds", "3")]);
        assert_eq!(
            waits(&mut limits, Direction::Read, 10, 100),
            [0, 0, 0, 500, 1000, 1500, 2000, 2500, 3000, 3500]
        );
        assert_eq!(waits(&mut limits, Direction::Read, 4, 100)[3], 7000);
    }

    #[test]
    fn a_limit_of_writes_does_not_hold_reads() {
        let mut limits = limits(&[("write_bps_limit", "1000"), ("read_iops_limit", "0")]);
        assert_eq!(waits(&mut limits, Direction::Read, 3, 100), [0, 0, 0]);
        assert_eq!(waits(&mut limits, Direction::Write, 3, 100), [0, 0, 1000]);
        assert_eq!(super::Limits::default().take(at(1), Direction::Write, 1 << 40), Duration::ZERO);
    }
}
