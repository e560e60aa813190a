//! What a load costs the OSDs, with the work that they put off, and how busy it keeps the hosts.

use super::osds::Osds;
use crate::hosts::Hosts;
use crate::machine::CpuTicks;
use crate::report::{Cpu, Report, object};
use crate::tally::Measured;
use crate::usage::{Deferred, QUIET_WAIT_MAX, Quiet, Usage};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;
use types::node::LogLevel;

#[derive(Debug, Clone, Copy, Args)]
pub struct SettleArgs {
    /// After a load that writes, wait up to N seconds until the OSDs on this machine are quiet, and
    /// count the work that they have put off. That takes at least 15 s. 0 leaves it out
    #[arg(long, value_name = "N", default_value_t = QUIET_WAIT_MAX.as_secs())]
    pub settle: u64,
}

impl SettleArgs {
    pub const NEVER: Self = Self { settle: 0 };

    /// Returns `None` if that is turned off, or an OSD is gone.
    pub fn wait_for(self, osds: &Osds, goes_on: impl Fn() -> bool) -> Option<Deferred> {
        let patience = Some(Duration::from_secs(self.settle)).filter(|it| !it.is_zero())?;
        let deferred = Deferred::wait_for(&osds.pids, Quiet::AfterWrites, patience, |waited| {
            let text = format!("waiting until the OSDs are quiet: {} s", waited.as_secs());
            crate::say(LogLevel::Info, &text);
            goes_on()
        });
        deferred.ok()
    }
}

/// The counters at the start of a load.
#[derive(Debug, Clone, Copy, Default)]
pub struct Meter {
    osds: Option<Usage>,
    cpus: CpuTicks,
}

impl Meter {
    pub fn start(osds: &Osds) -> Self {
        Self { osds: osds.usage(), cpus: CpuTicks::read() }
    }

    pub fn stop(self, osds: &Osds) -> Cost {
        Cost {
            during: osds.usage().zip(self.osds).map(|(now, before)| now.since(before)),
            deferred: None,
            cpus_busy: CpuTicks::read().busy_share_since(self.cpus),
        }
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Cost {
    /// What the OSDs have used during the load; `None` if that is not known.
    pub during: Option<Usage>,
    /// `None` if the benchmark has not waited for it.
    pub deferred: Option<Deferred>,
    /// The share of the time in which the CPUs of the busiest host were not idle.
    pub cpus_busy: f64,
}

impl Cost {
    /// Adds up the costs of all hosts. The OSDs' is unknown unless each was found exactly once.
    pub fn of_all_hosts(self, hosts: &mut Hosts, osds: &Osds) -> anyhow::Result<Self> {
        let shares = hosts.exchange(&(osds.pids.len() as u32, self))?;
        let found: u64 = shares.iter().map(|(processes, _)| u64::from(*processes)).sum();
        let costs = || shares.iter().map(|(_, cost)| cost);
        let total = Self {
            during: costs().try_fold(Usage::ZERO, |sum, it| Some(sum.plus(it.during?))),
            deferred: costs().try_fold(Deferred::NONE, |sum, it| Some(sum.plus(it.deferred?))),
            cpus_busy: costs().map(|it| it.cpus_busy).fold(0.0, f64::max),
        };
        Ok(total.known_if(found == osds.up as u64))
    }

    /// Forgets the OSDs' part, unless all of it belongs to the operations that were counted.
    pub fn known_if(self, is_known: bool) -> Self {
        if is_known { self } else { Self { during: None, deferred: None, ..self } }
    }

    fn total(&self) -> Option<Usage> {
        Some(self.during?.plus(self.deferred.unwrap_or(Deferred::NONE).usage))
    }

    /// The bytes that the OSDs have read and written for each operation, with the deferred ones.
    pub fn device_bytes_per_op(&self, measured: &Measured) -> Option<f64> {
        Some(self.total()?.device?.total() as f64 / measured.ops().max(1) as f64)
    }

    /// Puts the figures before those that `report` has.
    pub fn add_to(&self, report: &mut Report<'_>, processes: usize) {
        let measured = report.measured;
        let (total, deferred) = (self.total(), self.deferred.map(|deferred| deferred.usage));
        let cpu = |name, key, usage: Option<Usage>, of| {
            let us_per_op = usage.map(|usage| measured.us_per_op(usage.cpu));
            Cpu { name, key, us_per_op, of }
        };
        let sum = format!("per operation, sum of {processes} processes");
        let later =
            self.deferred.map_or(String::new(), |Deferred { duration, is_complete, .. }| {
                let more = if is_complete { "" } else { "; there may be more, see --settle" };
                format!("of that, up to {:.0} s after the load{more}", duration.as_secs_f64())
            });
        report.cpu.insert(0, cpu("OSD CPU", "cpu_us_per_op", total, sum));
        report.cpu.insert(1, cpu("deferred", "deferred_cpu_us_per_op", deferred, later));

        let per_op = |usage: Option<Usage>| {
            let (bytes, ops) = (usage?.device?, measured.ops().max(1) as f64);
            Some([bytes.read as f64 / ops, bytes.written as f64 / ops])
        };
        let (total, deferred) = (per_op(total), per_op(deferred));
        for (way, name) in ["device read", "written"].into_iter().enumerate().rev() {
            let kib = |bytes: [f64; 2]| format!("{:.2}", bytes[way] / 1024.0);
            let later = deferred.map(|it| format!(", of which {} deferred", kib(it)));
            let line = |all| format!("{name:<12} {:>12} KiB per operation", kib(all));
            report.after.splice(..0, total.map(|all| line(all) + &later.unwrap_or_default()));
        }
        report.more.extend(object(json!({
            "device_read_bytes_per_op": total.map(|[read, _]| read),
            "device_written_bytes_per_op": total.map(|[_, written]| written),
            "deferred_read_bytes_per_op": deferred.map(|[read, _]| read),
            "deferred_written_bytes_per_op": deferred.map(|[_, written]| written),
            "deferred_seconds": self.deferred.map(|it| it.duration.as_secs_f64()),
            "is_deferred_complete": self.deferred.map(|it| it.is_complete),
            "cpus_busy_percent": 100.0 * self.cpus_busy,
        })));
    }
}
