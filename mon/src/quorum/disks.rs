//! Decides when a monitor withdraws from the quorum because its disk is stuck.
//!
//! A monitor answers heartbeats from memory, so a leader whose disk has stopped would lead forever and commit nothing.
//! Each monitor therefore measures the *delay* of its own writes, and reports it to the others every second. One whose write
//! is stuck withdraws only if the monitors with working disks are a majority without it. Otherwise no other leader could do
//! better, and elections, which need several writes, would only interrupt the slow progress that is left.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::Instant;

/// A write that has been in flight for this long is stuck.
pub const STUCK: Duration = Duration::from_secs(5);
/// A disk with less delay works. The gap to [`STUCK`] exceeds the age of a report, so that monitors whose disks stall
/// together do not each take the others for healthy.
const WORKING: Duration = Duration::from_secs(2);
/// A report counts for this long. A monitor that sends none may be down.
const REPORT_LIFETIME: Duration = Duration::from_millis(2500);

#[derive(Debug, Default)]
pub struct Disks {
    /// When each write in flight was submitted. They complete in this order.
    in_flight: VecDeque<Instant>,
    /// How long the last completed write took.
    last: Duration,
    /// The delay that each other monitor has reported, and when.
    reports: BTreeMap<String, (Duration, Instant)>,
}

impl Disks {
    pub fn on_write(&mut self, now: Instant) {
        self.in_flight.push_back(now);
    }

    pub fn on_durable(&mut self, now: Instant) {
        self.last = self.in_flight.pop_front().map_or(Duration::ZERO, |since| now.since(since));
    }

    pub fn on_report(&mut self, now: Instant, name: &str, delay: Duration) {
        self.reports.insert(name.to_owned(), (delay, now));
    }

    /// The duration of the last write, or the age of the oldest one in flight if that is more.
    pub fn delay(&self, now: Instant) -> Duration {
        self.last.max(self.wait(now))
    }

    /// Whether the monitor has to make an empty write, because only a write can show that a slow disk works again.
    pub fn needs_probe(&self) -> bool {
        self.in_flight.is_empty() && self.last >= WORKING
    }

    /// The delays that other monitors have reported recently.
    pub fn reported(&self, now: Instant) -> impl Iterator<Item = (&String, Duration)> {
        let recent = self.reports.iter().filter(move |(_, (_, at))| now < *at + REPORT_LIFETIME);
        recent.map(|(name, (delay, _))| (name, *delay))
    }

    /// Whether this monitor stays out of the quorum of `members`. One that `has_withdrawn` returns only when a write has
    /// completed in time, and not as soon as the stuck one has.
    pub fn must_withdraw(
        &self,
        now: Instant,
        members: &BTreeMap<u64, String>,
        has_withdrawn: bool,
    ) -> bool {
        let is_stuck = match has_withdrawn {
            true => self.delay(now) >= WORKING,
            false => self.wait(now) >= STUCK,
        };
        let is_member = |name: &String| members.values().any(|member| member == name);
        let working =
            self.reported(now).filter(|(name, delay)| *delay < WORKING && is_member(name));
        is_stuck && 2 * working.count() > members.len()
    }

    fn wait(&self, now: Instant) -> Duration {
        self.in_flight.front().map_or(Duration::ZERO, |since| now.since(*since))
    }
}
