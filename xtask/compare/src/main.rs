//! `cargo xtask compare` measures Kermes beside others, interleaved in one run: the whole path beside Ceph and any
//! system that fio reaches, and the store beside fio and BlueStore.
//!
//! On a shared machine, CPU time per operation is steadier than IOPS. Both are reported, as medians and ranges.

mod ceph;
mod document;
mod echo;
mod failover;
mod fio;
mod images;
mod pauses;
mod rebuild;
mod stages;
mod store;
mod svg;
mod systems;

use anyhow::ensure;
use clap::{Parser, Subcommand};
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

/// Measure Kermes beside others: the whole path beside Ceph, the store beside fio.
///
/// It builds and measures the profile `dist`.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask compare", bin_name = "cargo xtask compare")]
struct CompareArgs {
    #[command(subcommand)]
    with: With,
    /// Measure this build of `kermes`, instead of building the profile `dist`
    #[arg(long, value_name = "PATH", global = true)]
    program: Option<PathBuf>,
    /// The Ceph whose daemons are measured: a directory of `tests/scripts/ceph/unpack`, or `installed` [default: $CEPH_20, or
    /// target/tools/ceph-20]. Clients are the installed ones
    #[arg(long, value_name = "DIR", global = true)]
    ceph_release: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum With {
    /// Any systems beside each other, each through its own fio engine, in interleaved rounds.
    ///
    /// It reports IOPS, latency, and the CPU time of daemons and client per operation, with the ratios of the
    /// first system to each other one.
    ///
    /// Example: cargo xtask compare systems --start kermes,ceph other.json --out results/size1
    Systems(Box<systems::SystemsArgs>),
    /// The whole path: our cluster and one of real Ceph on the same kind of files, with the same
    /// clients.
    ///
    /// Writes a table and images into target/compare/, or the directory of --docs.
    Ceph(ceph::CephArgs),
    /// One OSD of three dies, comes back and hangs, on our cluster and on real Ceph.
    Failover(failover::FailoverArgs),
    /// The rate at which a lost OSD is rebuilt, on our cluster and on real Ceph, beside the disk's.
    Rebuild(rebuild::RebuildArgs),
    /// One chart of client latency while an OSD is killed, returns, restarts, is replaced, hangs or is slow.
    ///
    /// It needs root, and takes about four minutes for each system.
    ///
    /// Example: cargo xtask compare faults --start kermes,ceph other.json --out results/faults
    Faults(systems::FaultsArgs),
    /// One chart of how long writes wait when a host, a room or the link between two rooms goes
    /// silent.
    ///
    /// It needs root, and takes about ten minutes for each system.
    ///
    /// Example: cargo xtask compare pauses --start kermes,ceph,ceph-tuned --out results/pauses
    Pauses(pauses::PausesArgs),
    /// Block images with fio and librbd, on our cluster and on real Ceph.
    Images(images::ImagesArgs),
    /// The NVMe-oF gateway beside SPDK's target and beside a client of the cluster, in interleaved rounds.
    Nvmeof(systems::NvmeofArgs),
    /// The store by itself beside fio and BlueStore.
    Store(store::StoreArgs),
    /// An OSD with the stages of its operations kept and not, in one process.
    Stages(stages::StagesArgs),
}

fn main() -> ExitCode {
    harness::exit_code(compare(&CompareArgs::parse()).map(|()| ExitCode::SUCCESS))
}

fn compare(args: &CompareArgs) -> anyhow::Result<()> {
    let release = args.ceph_release.clone().or_else(|| std::env::var_os("CEPH_20").map(Into::into));
    let release = release.unwrap_or_else(|| harness::program::target().join("tools/ceph-20"));
    if release.as_os_str() != "installed" {
        harness::peer::use_release(&release)?;
    }
    match (&args.program, &args.with) {
        (Some(program), _) => harness::program::choose(program)?,
        (None, With::Systems(args)) if !args.starts_kermes() => {}
        (None, With::Faults(args)) if !args.starts_kermes() => {}
        (None, With::Pauses(args)) if !args.starts_kermes() => {}
        (None, _) => harness::program::build_dist()?,
    }
    match &args.with {
        With::Systems(args) => systems::compare(args),
        With::Ceph(args) => ceph::compare(args),
        With::Failover(args) => failover::compare(args),
        With::Rebuild(args) => rebuild::compare(args),
        With::Faults(args) => systems::compare_faults(args),
        With::Pauses(args) => pauses::compare(args, &release),
        With::Images(args) => images::compare(args),
        With::Nvmeof(args) => systems::compare_nvmeof(args),
        With::Store(args) => store::compare(args),
        With::Stages(args) => stages::compare(args),
    }
}

/// What one measurement found.
#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    iops: f64,
    /// Of the servers; of fio itself where there is no server.
    cpu_us_per_op: f64,
    /// 0: not known.
    client_cpu_us_per_op: f64,
    /// Of fio and the echo.
    mean_us: f64,
    p50_us: f64,
    p99_us: f64,
}

/// The middle of some values, and their ends.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Range {
    median: f64,
    least: f64,
    most: f64,
}

impl Range {
    /// `None` without values.
    fn of(samples: &[Sample], value: impl Fn(&Sample) -> f64) -> Option<Self> {
        Self::from_values(samples.iter().map(value))
    }

    fn from_values(values: impl Iterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.collect();
        values.sort_by(f64::total_cmp);
        let (least, most) = (*values.first()?, *values.last()?);
        let median = values[(values.len() - 1) / 2].midpoint(values[values.len() / 2]);
        Some(Self { median, least, most })
    }

    /// `12.3 (11.9-14.0)`.
    fn text(self) -> String {
        format!("{} ({}-{})", short(self.median), short(self.least), short(self.most))
    }
}

/// Three digits, or all before the point.
fn short(value: f64) -> String {
    match value.abs() {
        v if v >= 100.0 => format!("{value:.0}"),
        v if v >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// The one JSON value that a command prints, after whatever else it says.
fn json_of(command: Command) -> anyhow::Result<Value> {
    Ok(preamble_and_json_of(command)?.1)
}

/// Runs a command, and returns what it prints before its JSON, and that JSON.
fn preamble_and_json_of(mut command: Command) -> anyhow::Result<(String, Value)> {
    let output = command.stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{command:?}: {}", harness::cluster::describe(&output));
    let text = String::from_utf8_lossy(&output.stdout);
    let (preamble, json) = text.split_at(text.find('{').unwrap_or(0));
    let json =
        serde_json::from_str(json).map_err(|e| anyhow::anyhow!("{command:?}: {e}: {text}"))?;
    Ok((preamble.to_owned(), json))
}

/// User and system time of processes, microseconds.
fn cpu_us(pids: &[u32]) -> anyhow::Result<f64> {
    let mut all = std::time::Duration::ZERO;
    for pid in pids {
        all += runtime::process::cpu_time_of(*pid)?;
    }
    Ok(all.as_secs_f64() * 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_the_middle_and_the_ends() {
        let samples = [3.0, 1.0, 200.0].map(|iops| Sample { iops, ..Sample::default() });
        let range = Range::of(&samples, |s| s.iops).unwrap();
        assert_eq!(range, Range { median: 3.0, least: 1.0, most: 200.0 });
        assert_eq!(range.text(), "3.00 (1.00-200)");
        assert_eq!(Range::of(&[], |s| s.iops), None);
    }
}
