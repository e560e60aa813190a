//! A description of the machine that a benchmark ran on, which goes with its figures.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The hardware and the kernel, as Linux reports them. A fact that it does not report is empty.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Machine {
    pub host: String,
    pub cpu_model: String,
    /// The CPUs that this process may use.
    pub cpus: usize,
    pub numa_nodes: usize,
    pub memory_bytes: u64,
    pub kernel: String,
    pub is_virtual: bool,
    /// The frequency governor of the first CPU.
    pub governor: String,
    /// The models of the NVMe controllers.
    pub nvme: Vec<String>,
    /// The network interfaces that report a link speed, as `eth0 25000 Mbit/s`.
    pub links: Vec<String>,
}

impl Machine {
    /// Describes the machine of this process.
    pub fn current() -> Self {
        let cpuinfo = read("/proc/cpuinfo");
        let meminfo = read("/proc/meminfo");
        let memory_kib = field(&meminfo, "MemTotal").trim_end_matches(" kB").parse::<u64>();
        let link = |name: &String| {
            let speed: u32 = read(&format!("/sys/class/net/{name}/speed")).parse().ok()?;
            Some(format!("{name} {speed} Mbit/s"))
        };
        let model = |name: &String| read(&format!("/sys/class/nvme/{name}/model"));
        let nodes = entries("/sys/devices/system/node");
        Self {
            host: read("/proc/sys/kernel/hostname"),
            cpu_model: field(&cpuinfo, "model name").to_owned(),
            cpus: std::thread::available_parallelism().map_or(1, usize::from),
            numa_nodes: nodes.iter().filter(|name| name.starts_with("node")).count().max(1),
            memory_bytes: memory_kib.unwrap_or(0) << 10,
            kernel: read("/proc/sys/kernel/osrelease"),
            is_virtual: field(&cpuinfo, "flags").split(' ').any(|flag| flag == "hypervisor"),
            governor: read("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
            nvme: entries("/sys/class/nvme").iter().map(model).collect(),
            links: entries("/sys/class/net").iter().filter_map(link).collect(),
        }
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_virtual { "virtual CPUs" } else { "CPUs" };
        write!(f, "{} {kind}", self.cpus)?;
        if !self.cpu_model.is_empty() {
            write!(f, " ({})", self.cpu_model)?;
        }
        if self.numa_nodes > 1 {
            write!(f, " in {} NUMA nodes", self.numa_nodes)?;
        }
        if !self.governor.is_empty() {
            write!(f, ", governor {}", self.governor)?;
        }
        let gib = self.memory_bytes as f64 / f64::from(1 << 30);
        write!(f, ", {gib:.0} GiB of memory, Linux {}", self.kernel)?;
        self.nvme.iter().chain(&self.links).try_for_each(|device| write!(f, ", {device}"))
    }
}

/// The time of all CPUs of this machine since its start, from /proc/stat.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct CpuTicks {
    all: u64,
    idle: u64,
}

impl CpuTicks {
    pub fn read() -> Self {
        Self::parse(&read("/proc/stat"))
    }

    fn parse(stat: &str) -> Self {
        // The fields after the eighth repeat the time of guests.
        let ticks =
            || stat.split_whitespace().skip(1).take(8).filter_map(|n| n.parse::<u64>().ok());
        // A CPU that waits for I/O is idle too.
        Self { all: ticks().sum(), idle: ticks().skip(3).take(2).sum() }
    }

    pub fn busy_share_since(self, before: Self) -> f64 {
        let (all, idle) =
            (self.all.saturating_sub(before.all), self.idle.saturating_sub(before.idle));
        all.saturating_sub(idle) as f64 / all.max(1) as f64
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

/// Returns the sorted names in a directory.
fn entries(directory: &str) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<_> = entries.map(|e| e.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

/// Returns the value of the first line of the form `name: value`.
fn field<'a>(text: &'a str, name: &str) -> &'a str {
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.trim() == name).map_or("", |(_, value)| value.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cpu_that_waits_for_a_disk_is_idle() {
        let before = CpuTicks::parse("cpu  100 0 100 500 0 0 0 0 0 0\ncpu0 1 2 3");
        let after = CpuTicks::parse("cpu  150 0 120 510 15 0 4 1 30 0\ncpu0 1 2 3");
        assert_eq!((after.busy_share_since(before), after.busy_share_since(after)), (0.75, 0.0));
    }
}
