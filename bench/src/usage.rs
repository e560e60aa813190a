//! What daemons on this machine use during a load, and for the work that they put off until later.

use runtime::process::cpu_time_of;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The usual limit of a wait. Daemons that poll never become quiet.
pub const QUIET_WAIT_MAX: Duration = Duration::from_secs(120);
const PERIOD: Duration = Duration::from_millis(400);
/// An OSD's own transactions follow a load within two of its ticks, and put the rest off again.
const HOUSEKEEPING: Duration = Duration::from_secs(5);
/// Daemons are busy in a period in which they use this much, on average. Less is housekeeping.
const BUSY_CPU: Duration = Duration::from_millis(40);
const BUSY_BYTES: u64 = 256 << 10;

/// The CPU time of some processes, and their traffic with block devices.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub cpu: Duration,
    /// `None` if the processes belong to another user.
    pub device: Option<DeviceBytes>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceBytes {
    pub read: u64,
    pub written: u64,
}

impl DeviceBytes {
    fn of(pid: u32) -> Option<Self> {
        let text = std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
        let field = |name| text.lines().find_map(|line| line.strip_prefix(name))?.parse().ok();
        Some(Self { read: field("read_bytes: ")?, written: field("write_bytes: ")? })
    }

    pub fn total(self) -> u64 {
        self.read.saturating_add(self.written)
    }
}

impl Usage {
    pub const ZERO: Self =
        Self { cpu: Duration::ZERO, device: Some(DeviceBytes { read: 0, written: 0 }) };

    /// What the processes have used so far. It fails if one is gone.
    pub fn of(pids: &[u32]) -> std::io::Result<Self> {
        pids.iter().try_fold(Self::ZERO, |sum, pid| {
            Ok(sum.plus(Self { cpu: cpu_time_of(*pid)?, device: DeviceBytes::of(*pid) }))
        })
    }

    pub fn plus(self, other: Self) -> Self {
        self.with(other, self.cpu.saturating_add(other.cpu), u64::saturating_add)
    }

    pub fn since(self, before: Self) -> Self {
        self.with(before, self.cpu.saturating_sub(before.cpu), u64::saturating_sub)
    }

    fn with(self, other: Self, cpu: Duration, bytes: fn(u64, u64) -> u64) -> Self {
        let device = self.device.zip(other.device).map(|(own, other)| DeviceBytes {
            read: bytes(own.read, other.read),
            written: bytes(own.written, other.written),
        });
        Self { cpu, device }
    }
}

/// For how long daemons must not be busy to count as quiet.
#[derive(Debug, Clone, Copy)]
pub enum Quiet {
    /// For longer than a store puts off the work that follows writes.
    AfterWrites,
    /// For a moment, after work that leaves none for later.
    Briefly,
}

impl Quiet {
    fn duration(self) -> Duration {
        match self {
            Self::AfterWrites => seastore::REST_DELAY_MAX + HOUSEKEEPING,
            Self::Briefly => PERIOD,
        }
    }
}

/// The work of daemons from the end of a load until they are quiet, without their idle time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deferred {
    pub usage: Usage,
    /// From the end of the load to that of the work.
    pub duration: Duration,
    /// Otherwise the wait has ended first, and there may be more.
    pub is_complete: bool,
}

impl Deferred {
    pub const NONE: Self = Self { usage: Usage::ZERO, duration: Duration::ZERO, is_complete: true };

    /// Waits until the processes are quiet, for at most `patience` and while `goes_on` says so.
    pub fn wait_for(
        pids: &[u32],
        quiet: Quiet,
        patience: Duration,
        goes_on: impl Fn(Duration) -> bool,
    ) -> std::io::Result<Self> {
        let (start, mut before) = (Instant::now(), Usage::of(pids)?);
        let mut deferred = Self { is_complete: pids.is_empty(), ..Self::NONE };
        while !deferred.is_complete && start.elapsed() < patience && goes_on(start.elapsed()) {
            std::thread::sleep(PERIOD);
            let now = Usage::of(pids)?;
            let used = now.since(std::mem::replace(&mut before, now));
            deferred.add_period(start.elapsed(), used, pids.len() as u32, quiet);
        }
        Ok(deferred)
    }

    fn add_period(&mut self, end: Duration, used: Usage, processes: u32, quiet: Quiet) {
        let bytes = used.device.map_or(0, DeviceBytes::total);
        if used.cpu >= BUSY_CPU * processes || bytes >= BUSY_BYTES * u64::from(processes) {
            (self.usage, self.duration) = (self.usage.plus(used), end);
        }
        self.is_complete = end >= self.duration + quiet.duration();
    }

    /// Adds the work of other daemons at the same time.
    pub fn plus(self, other: Self) -> Self {
        Self {
            usage: self.usage.plus(other.usage),
            duration: self.duration.max(other.duration),
            is_complete: self.is_complete && other.is_complete,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the work of two processes that use `used_in` each period, and the periods waited.
    fn deferred(used_in: impl Fn(u32) -> (u64, u64)) -> (Deferred, u32) {
        let mut deferred = Deferred::NONE;
        let last = (1..).find(|period| {
            let (millis, written) = used_in(*period);
            let device = Some(DeviceBytes { read: 0, written });
            let used = Usage { cpu: Duration::from_millis(millis), device };
            deferred.add_period(PERIOD * *period, used, 2, Quiet::AfterWrites);
            deferred.is_complete
        });
        (deferred, last.unwrap())
    }

    #[test]
    fn work_that_a_store_puts_off_for_ten_seconds_is_counted() {
        let (work, periods) =
            deferred(|period| if (26..30).contains(&period) { (30, 1 << 20) } else { (10, 0) });
        assert_eq!(
            (work.usage.cpu.as_millis(), work.usage.device.unwrap().written),
            (120, 4 << 20)
        );
        assert_eq!((work.duration, periods), (PERIOD * 29, 29 + 38));
    }

    #[test]
    fn housekeeping_is_no_work() {
        assert_eq!(deferred(|_| (79, (512 << 10) - 1)), (Deferred::NONE, 38));
        for used in [(80, 0), (0, 512 << 10)] {
            assert_eq!(deferred(|period| if period == 1 { used } else { (0, 0) }).1, 39);
        }
    }

    #[test]
    fn a_wait_that_ends_early_says_so() {
        let wait = |pids: &[u32]| Deferred::wait_for(pids, Quiet::AfterWrites, PERIOD, |_| true);
        assert!(!wait(&[std::process::id()]).unwrap().is_complete);
        assert_eq!(wait(&[]).unwrap(), Deferred::NONE);
        assert!(wait(&[u32::MAX]).is_err());
    }
}
