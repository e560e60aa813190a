//! Any storage systems beside each other, each through its own fio engine.
//!
//! `system` describes a system, `started` starts Kermes and Ceph clusters, `load` has the fio jobs, `job` runs
//! and measures one, `client_cpu` finds fio's CPU time, and `report` writes the results. This file interleaves the runs,
//! `neighbours` those of two loads at once, and `fleet` those of many images. `faults` measures latency while OSDs fail.
//! `images` makes thin images, clones and snapshots, and `trace` converts a block trace.

mod client_cpu;
mod faults;
mod fleet;
mod images;
mod job;
mod load;
mod neighbours;
mod nvmeof;
mod report;
mod spdk;
mod started;
mod system;
mod trace;

pub use faults::{FaultsArgs, compare as compare_faults};
pub use nvmeof::{NvmeofArgs, compare as compare_nvmeof};

use super::short;
use anyhow::{Context, ensure};
use bench::usage::Quiet;
use clap::{Args, ValueEnum};
use job::{Figures, Subject};
use load::{Extent, Load};
use report::Results;
use runtime::cpu_latency::{CpuLatency, Wanted};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct SystemsArgs {
    /// JSON files that describe running systems; docs/benchmarks.md has the format. Their disks are
    /// overwritten
    #[arg(value_name = "FILE.json")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    start: started::StartArgs,
    /// The loads to run, in this order [default: those before `sustained`, or with --trace those that replay it]
    #[arg(long, value_name = "LOAD,..", value_delimiter = ',')]
    loads: Vec<Load>,
    /// Instead of the loads: run these pairs of loads, on two disks of each system at once, and print a table
    #[arg(long, value_name = "PAIR,..", value_delimiter = ',', conflicts_with_all = ["loads", "out", "fill", "trace"])]
    neighbours: Vec<neighbours::Pair>,
    /// Instead of the loads: run these mixes of many images, and print a table
    #[arg(long, value_name = "MIX,..", value_delimiter = ',', conflicts_with_all = ["loads", "out", "fill", "trace", "neighbours"])]
    fleet: Vec<fleet::Mix>,
    /// How often each load runs on each system. `sustained` runs once
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    #[command(flatten)]
    extent: Extent,
    #[command(flatten)]
    trace: trace::TraceArgs,
    /// Do not write the disks once before the first load: they have been written already
    #[arg(long)]
    no_prefill: bool,
    /// Seconds of rest after each run that writes, once the system's daemons have become quiet
    #[arg(long, value_name = "N", default_value_t = 1)]
    rest: u64,
    /// Limit the wake-up latency of idle CPUs for the whole comparison, so that all systems have the same
    /// idle states; see `kermes osd --help`. With `off`, only Kermes OSDs set a limit, while they are busy
    #[arg(long, value_name = "auto|off|US", default_value_t = Wanted::Auto)]
    cpu_latency: Wanted,
    /// The title of the chart
    #[arg(long, value_name = "TEXT", default_value = "fio, each system through its own engine")]
    title: String,
    /// Write PATH.md, PATH.json and PATH.svg. The Markdown is also printed
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
}

impl SystemsArgs {
    /// Returns whether the comparison runs the program `kermes`.
    pub fn starts_kermes(&self) -> bool {
        self.start.has_kermes()
    }

    fn loads(&self) -> Vec<Load> {
        let is_usual = |load: &Load| match self.trace.trace {
            Some(_) => load.replays_trace(),
            None => *load != Load::Sustained && load.own_image().is_none(),
        };
        let usual = Load::value_variants().iter().copied().filter(is_usual);
        if self.loads.is_empty() { usual.collect() } else { self.loads.clone() }
    }

    /// Returns each load with its round, in the order in which they run.
    fn schedule(&self) -> Vec<(u32, Load)> {
        let round = |round| self.loads().into_iter().map(move |load| (round, load));
        let mut all: Vec<_> = (0..self.rounds).flat_map(round).collect();
        all.retain(|(round, load)| *round == 0 || *load != Load::Sustained);
        if self.extent.precondition.is_some() {
            all.sort_by_key(|(_, load)| load.writes() && !load.writes_small());
        }
        all
    }
}

pub fn compare(args: &SystemsArgs) -> anyhow::Result<()> {
    ensure!(harness::cluster::has("fio"), "fio is not installed");
    let mut described = Vec::new();
    for file in &args.files {
        described.extend(system::read(file)?);
    }
    let trace = args.trace.convert()?;
    for load in args.loads().into_iter().filter(|load| load.own_image().is_some()) {
        ensure!(trace.is_some() || !load.replays_trace(), "the load {} needs --trace", load.key());
        described.iter().try_for_each(|system| system.image_commands().map(drop))?;
    }
    if let Some(directory) = args.out.as_ref().and_then(|out| out.parent()) {
        std::fs::create_dir_all(directory).with_context(|| directory.display().to_string())?;
    }
    let latency = CpuLatency::open(args.cpu_latency).context("--cpu-latency")?;
    let _held = latency.as_ref().map(CpuLatency::hold);
    let clusters = args.start.start()?;
    let extent =
        Extent { mib: args.start.fill_mib(&clusters)?.unwrap_or(args.extent.mib), ..args.extent };
    let mut systems = args.start.systems(&clusters, "compare", extent.mib)?;
    if !args.neighbours.is_empty() {
        let seconds = args.start.systems(&clusters, "neighbour", extent.mib)?;
        systems.iter_mut().zip(seconds).for_each(|(system, second)| system.neighbour = second.fio);
    }
    args.start.set_rule(&clusters, "compare")?;
    for number in (0..fleet::IMAGES).filter(|_| !args.fleet.is_empty()) {
        let disks =
            args.start.systems(&clusters, &format!("fleet{number}-"), fleet::small_mib(extent))?;
        for (system, disk) in systems.iter_mut().zip(disks) {
            let general = |option: &String| option.replace(&format!("fleet{number}-"), "fleet{}-");
            system.fleet = disk.fio.iter().map(general).collect();
        }
    }
    systems.extend(described);
    ensure!(!systems.is_empty(), "there is no system to measure: name a file, or use --start");
    let how = (extent, !args.no_prefill, args.rounds);
    if !args.fleet.is_empty() {
        print!("{}", fleet::compare(&systems, &args.fleet, how)?);
        return Ok(());
    }
    if !args.neighbours.is_empty() {
        print!("{}", neighbours::compare(systems, &args.neighbours, how)?);
        return Ok(());
    }

    let mut subjects = Vec::new();
    for system in systems {
        eprintln!("preparing {}", system.name);
        subjects.push(Subject::prepare(system, extent, !args.no_prefill)?);
    }
    let names = subjects.iter().map(|subject| subject.name().to_owned()).collect();
    let mut results = Results::new(names, extent, latency.is_some());
    for (round, load) in args.schedule() {
        // Each round begins with another system, so that none always follows the same one.
        for step in 0..subjects.len() {
            let index = (step + round as usize) % subjects.len();
            let figures = match load.own_image() {
                Some(content) => {
                    let trace = trace.as_ref().filter(|_| load.replays_trace());
                    subjects[index].measure_on_new_image(content, load, round, trace)?
                }
                None => subjects[index].measure(load, round)?,
            };
            print_progress(round, load, subjects[index].name(), &figures);
            results.add(load, index, figures);
            rest_after(load, &subjects[index], args)?;
        }
        // A later failure must not cost the runs that are complete.
        if let Some(out) = &args.out {
            results.write(out, &args.title)?;
        }
    }
    print!("{}", results.markdown());
    Ok(())
}

/// Keeps what a run has left to do out of the next one. A load that writes has waited for its own.
fn rest_after(load: Load, subject: &Subject, args: &SystemsArgs) -> anyhow::Result<()> {
    if !load.writes() && !load.follows_scatter() && load.own_image().is_none() {
        return Ok(());
    }
    std::thread::sleep(Duration::from_secs(args.rest));
    let quiet = if load.follows_scatter() { Quiet::AfterWrites } else { Quiet::Briefly };
    subject.wait_until_quiet(quiet)
}

fn print_progress(round: u32, load: Load, system: &str, figures: &Figures) {
    let optional = |value: Option<f64>| value.map_or("-".to_owned(), short);
    eprintln!(
        "round {} {:<10} {system:<16} {:>7} IOPS {:>6} us mean {:>6} us daemon CPU {:>6} us client CPU",
        round + 1,
        load.key(),
        short(figures.iops),
        short(figures.mean_us),
        optional(figures.daemon_cpu_us),
        short(figures.client_cpu_us),
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: SystemsArgs,
    }

    #[test]
    fn large_writes_run_last_on_an_aged_disk() {
        let schedule = |more: &str| {
            let words = format!("systems --rounds 2 --loads seqwrite,write {more}");
            Command::parse_from(words.split_whitespace()).args.schedule()
        };
        let (large, small) = (Load::Seqwrite, Load::Write);
        assert_eq!(schedule(""), [(0, large), (0, small), (1, large), (1, small)]);
        assert_eq!(schedule("--precondition"), [(0, small), (1, small), (0, large), (1, large)]);
    }
}
