//! How fast an image may be read and written: token buckets, set by librbd's settings `rbd_qos_*`.

use crate::settings::Settings;
use std::time::Duration;
use types::UTime;

/// What a request does, for the limits that apply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    Read,
    Write,
}

/// Operations or bytes at `rate` a second. Up to `burst` may come at once after a pause.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Bucket {
    rate: u64,
    burst: u64,
    /// Seconds by which what was taken is ahead of `rate`; below 0 after a pause.
    debt: f64,
}

impl Bucket {
    fn pass(&mut self, seconds: f64) {
        let most = self.burst as f64 / self.rate as f64;
        self.debt = (self.debt - seconds).max(-most);
    }

    /// Seconds until these may go.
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
    buckets: Vec<(Option<Way>, Unit, Bucket)>,
    at: UTime,
}

impl Limits {
    /// Without a burst, what a second allows may come at once. As in librbd, an invalid value is ignored.
    pub fn read(settings: &Settings) -> Self {
        let mut buckets = Vec::new();
        for (way, name) in [(None, ""), (Some(Way::Read), "read_"), (Some(Way::Write), "write_")] {
            for (unit, kind) in [(Unit::Operations, "iops"), (Unit::Bytes, "bps")] {
                let get = |what: &str| {
                    let value = settings.count(&format!("rbd_qos_{name}{kind}_{what}"));
                    value.ok().flatten().unwrap_or(0)
                };
                if let rate @ 1.. = get("limit") {
                    let burst = get("burst").max(rate);
                    buckets.push((way, unit, Bucket { rate, burst, debt: 0.0 }));
                }
            }
        }
        Self { buckets, at: UTime::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Takes over what the settings say now. Where that is the same as before, what was taken stays taken.
    pub fn replace(&mut self, new: Self) {
        let rules = |limits: &Self| {
            let rule =
                |(way, unit, bucket): &(_, _, Bucket)| (*way, *unit, bucket.rate, bucket.burst);
            limits.buckets.iter().map(rule).collect::<Vec<_>>()
        };
        if rules(self) != rules(&new) {
            *self = new;
        }
    }

    /// Takes what a request needs, and returns how long it has to wait. Requests go in the order in which they
    /// take.
    pub fn take(&mut self, now: UTime, way: Way, bytes: u64) -> Duration {
        // A clock that was set back tells nothing of the time that has passed.
        let passed = now.to_duration().saturating_sub(self.at.to_duration()).as_secs_f64();
        self.at = now;
        let mut wait = 0.0f64;
        for (of, unit, bucket) in &mut self.buckets {
            bucket.pass(passed);
            if of.is_none_or(|of| of == way) {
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
    fn waits(limits: &mut Limits, way: Way, count: usize, now: u64) -> Vec<u64> {
        let wait = |_| limits.take(at(now), way, 1000).as_millis() as u64;
        (0..count).map(wait).collect()
    }

    #[test]
    fn requests_beyond_the_burst_wait_for_their_turn() {
        let mut limits = limits(&[("iops_limit", "2"), ("iops_burst", "4")]);
        assert_eq!(waits(&mut limits, Way::Read, 7, 100), [0, 0, 0, 0, 0, 500, 1000]);
        assert_eq!(waits(&mut limits, Way::Write, 1, 101), [500]);
        // A clock that goes back takes nothing away.
        assert_eq!(waits(&mut limits, Way::Write, 1, 50), [1000]);
    }

    #[test]
    fn a_limit_of_writes_does_not_hold_reads() {
        let mut limits = limits(&[("write_bps_limit", "1000"), ("read_iops_limit", "0")]);
        assert_eq!(waits(&mut limits, Way::Read, 3, 100), [0, 0, 0]);
        assert_eq!(waits(&mut limits, Way::Write, 3, 100), [0, 0, 1000]);
        assert_eq!(super::Limits::default().take(at(1), Way::Write, 1 << 40), Duration::ZERO);
    }
}
