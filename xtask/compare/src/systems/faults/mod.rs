//! Client latency while one OSD of three fails in seven ways: docs/benchmarks.md#latency-under-faults.
//!
//! `osds` starts and controls each kind of system, `inject` makes the faults that are the same for all, `clients` runs fio,
//! and `report` writes the chart. This file has the order of events.

mod clients;
mod inject;
mod osds;
mod report;

use super::system::{self, System};
use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use clients::{Clients, Period};
use inject::Disk;
use osds::{OSDS, Osds};
use report::Results;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

/// It is set in the process that has its own network namespace.
const IS_ISOLATED: &str = "KERMES_COMPARE_IS_ISOLATED";
/// The time before each fault that the chart shows.
const CALM: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Kermes through its own library
    Kermes,
    /// Ceph (see --ceph-release), through the installed librbd
    Ceph,
}

#[derive(Debug, Args)]
pub struct FaultsArgs {
    /// JSON files that describe other systems, each with `fleet` and `control`; docs/benchmarks.md has the format
    #[arg(value_name = "FILE.json")]
    files: Vec<PathBuf>,
    /// Systems to start and measure, ahead of those in the files
    #[arg(long, value_name = "SYSTEM,..", value_delimiter = ',')]
    start: Vec<Kind>,
    /// How long each fault lasts. A repair lasts until the cluster is clean, and at least half as long
    #[arg(long, value_name = "N", default_value_t = 25, value_parser = clap::value_parser!(u64).range(2..))]
    seconds: u64,
    /// The directory of the OSDs' disks, which take 6 GiB
    #[arg(long, value_name = "DIR", default_value = "/dev/shm")]
    dir: PathBuf,
    /// Write PATH.svg, PATH.md and PATH.json. Other systems that PATH.json has from earlier runs stay in all three
    #[arg(long, value_name = "PATH", default_value = "target/compare/faults")]
    out: PathBuf,
}

impl FaultsArgs {
    /// Returns whether the comparison runs the program `kermes`.
    pub fn starts_kermes(&self) -> bool {
        self.start.contains(&Kind::Kermes)
    }
}

pub fn compare(args: &FaultsArgs) -> anyhow::Result<()> {
    if std::env::var_os(IS_ISOLATED).is_none() {
        // The slow link is a queue on the loopback device, which must not be that of the host.
        let mut again = Command::new("unshare");
        again.arg("--net").arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
        return Err(again.env(IS_ISOLATED, "1").exec()).context("unshare");
    }
    for program in ["fio", "tc", "ss", "fsfreeze", "losetup", "blkdiscard", "mkfs.ext4"] {
        ensure!(harness::cluster::has(program), "{program} is not installed");
    }
    inject::shell("ip link set lo up")?;
    let mut described = Vec::new();
    for file in &args.files {
        described.extend(system::read(file)?);
    }
    let mut results = Results::load(&args.out)?;
    let started = args.start.iter().map(|kind| match kind {
        Kind::Kermes => osds::Source::Kermes,
        Kind::Ceph => osds::Source::Ceph,
    });
    for source in started.chain(described.into_iter().map(Box::new).map(osds::Source::Described)) {
        let directory = args.dir.join(format!("compare-faults-{}", std::process::id()));
        let disks = (0..OSDS).map(|osd| Disk::new(&directory.with_extension(osd.to_string())));
        let disks = disks.collect::<anyhow::Result<Vec<_>>>()?;
        source.run(&directory, &disks, |system, osds| {
            let faults = measure(system, osds, &disks, Duration::from_secs(args.seconds));
            results.add(&system.name, faults.with_context(|| system.name.clone())?);
            results.write(&args.out)
        })?;
    }
    results.write(&args.out)?;
    print!("{}", results.markdown());
    Ok(())
}

/// Records when each fault begins and ends.
struct Timeline(Vec<Period>);

impl Timeline {
    fn record(
        &mut self,
        name: &'static str,
        at_least: Duration,
        act: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        sleep(CALM);
        eprintln!("{name}");
        let begin = SystemTime::now();
        act().context(name)?;
        sleep(at_least.saturating_sub(begin.elapsed()?));
        self.0.push(Period { name, begin, end: SystemTime::now() });
        Ok(())
    }

    /// Records a fault that lasts until the result of `begin` is dropped.
    fn hold<T>(
        &mut self,
        name: &'static str,
        time: Duration,
        begin: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<()> {
        let mut held = None;
        self.record(name, time, || begin().map(|fault| held = Some(fault)))
    }
}

/// Each fault that leaves its OSD running hits another one, because a system may remember which OSD was slow.
fn measure(
    system: &System,
    osds: &mut dyn Osds,
    disks: &[Disk],
    time: Duration,
) -> anyhow::Result<Vec<report::Fault>> {
    eprintln!("preparing {}", system.name);
    let (clients, mut timeline) = (Clients::start(system)?, Timeline(Vec::new()));
    osds.settle()?;
    timeline.record("kill", time, || osds.stop(2, "KILL"))?;
    timeline.record("return", time / 2, || osds.start(2).and_then(|()| osds.wait(true)))?;
    timeline.record("rolling restart", time / 2, || {
        (0..OSDS).try_for_each(|osd| {
            osds.stop(osd, "TERM")?;
            osds.start(osd)?;
            osds.wait(true)
        })
    })?;
    osds.stop(2, "TERM")?;
    disks[2].wipe()?;
    timeline.record("replacement", time / 2, || osds.replace(2).and_then(|()| osds.wait(true)))?;
    osds.settle()?;
    timeline.hold("hung disk", time, || disks[0].hang())?;
    osds.settle()?;
    timeline.hold("slow OSD", time, || inject::slow_process(osds.pid(1)?))?;
    osds.settle()?;
    timeline.hold("slow link", time, || inject::slow_link(osds.pid(2)?))?;
    let requests = clients.finish()?;
    Ok(timeline.0.iter().map(|period| period.figures(&requests, CALM)).collect())
}
