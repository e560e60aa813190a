//! What an NVMe-oF gateway adds to a client of the cluster, and the same for SPDK's target. All use one cluster.

use super::job::Subject;
use super::load::{Extent, Load};
use super::spdk::Spdk;
use super::started::with_own_library;
use crate::echo::Echo;
use crate::{Range, json_of, short};
use anyhow::Context;
use clap::Args;
use harness::cluster::{Cluster, Shell, kermes};
use runtime::cpu_latency::{CpuLatency, Wanted};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

/// The subsystem of `kermes dev up --nvmeof`. SPDK uses the same name.
const NQN: &str = "nqn.2026-01.io.kermes:dev";
/// Each load, with its workload and its depth in `kermes bench`.
const LOADS: [(Load, &str, u32); 4] = [
    (Load::Read, "randread", 32),
    (Load::Read1, "randread", 1),
    (Load::Write, "randwrite", 32),
    (Load::Write1, "randwrite", 1),
];
const GATEWAY: &str = "Kermes gateway";
const FIO: &str = "kermes run -- fio";
const SPDK: &str = "SPDK";
const SPDK_LIBRBD: &str = "SPDK without its reactor";
const ECHO: &str = "bare TCP round trip";

#[derive(Debug, Args)]
pub struct NvmeofArgs {
    /// SPDK's nvmf_tgt, built with --with-rbd (release 24.01). Without it, SPDK is left out
    #[arg(long, value_name = "PATH")]
    spdk: Option<PathBuf>,
    /// How often each load runs on each system
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// The duration of each run
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// How much of each image the loads use
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u64).range(4..=4096))]
    mib: u64,
    /// Limit the wake-up latency of idle CPUs for the whole comparison; see `kermes osd --help`
    #[arg(long, value_name = "auto|off|US", default_value_t = Wanted::Auto)]
    cpu_latency: Wanted,
    /// The first of the 100 ports that it uses
    #[arg(long, default_value_t = 24600)]
    port: u16,
}

/// The CPU time is that of the gateway, or of fio. Both are in microseconds per command.
#[derive(Clone, Copy)]
struct Run {
    iops: f64,
    cpu_us: f64,
    mean_us: f64,
}

/// The runs of one load, by system and round.
type Runs = BTreeMap<&'static str, Vec<Run>>;

pub fn compare(args: &NvmeofArgs) -> anyhow::Result<()> {
    let &NvmeofArgs { mib, seconds, port, .. } = args;
    let latency = CpuLatency::open(args.cpu_latency).context("--cpu-latency")?;
    let _held = latency.as_ref().map(CpuLatency::hold);
    let (gateway_port, spdk_port) = (port + 90, port + 92);
    // The three images fill at most half of the OSD.
    let osd_mib = (6 * mib).max(1024);
    let up = format!(
        "--port {port} --osds 1 --osd-size {osd_mib}MiB --pool rbd:1:32 --preallocate --nvmeof {gateway_port}"
    );
    let up: Vec<&str> = up.split(' ').collect();
    let (cluster, _) = Cluster::up(&harness::directory("compare-nvmeof"), &up)?;
    let extent = Extent { mib, seconds, ..Extent::default() };
    let mut fio = Subject::prepare(with_own_library(FIO, &cluster, "fio", mib)?, extent, true)?;
    let fill =
        |port| args.bench(port, "--workload seqread --bs 128k --depth 8 --seconds 1 --prefill");
    fill(gateway_port)?;
    let mut spdk = None;
    if let Some(program) = &args.spdk {
        cluster.ok(&format!("rbd create --size {mib}M spdk"))?;
        spdk.insert(Spdk::start(program, &cluster, "spdk", NQN, spdk_port)?)
            .running(&cluster, || fill(spdk_port))?;
    }
    let echo = Echo::start(port + 93)?;

    let mut results = LOADS.map(|_| Runs::new());
    for round in 0..args.rounds {
        for ((load, workload, depth), runs) in LOADS.into_iter().zip(&mut results) {
            let options = format!("--workload {workload} --depth {depth} --seconds {seconds}");
            let mut add = |system, run: Run| {
                eprintln!("round {} {:<8} {system:<25} {}", round + 1, load.key(), run.text());
                runs.entry(system).or_default().push(run);
            };
            // Each round begins with another system, so that none always follows the same one.
            for system in [GATEWAY, FIO, SPDK].into_iter().cycle().skip(round as usize).take(3) {
                match (system, &spdk) {
                    (GATEWAY, _) => add(GATEWAY, args.bench(gateway_port, &options)?),
                    (FIO, _) => {
                        let run = fio.measure(load, round)?;
                        add(
                            FIO,
                            Run { iops: run.iops, cpu_us: run.client_cpu_us, mean_us: run.mean_us },
                        );
                    }
                    (_, Some(spdk)) => {
                        let (run, used_us) =
                            spdk.running(&cluster, || args.bench(spdk_port, &options))?;
                        add(SPDK, run);
                        add(
                            SPDK_LIBRBD,
                            Run { cpu_us: used_us / (run.iops * f64::from(seconds)), ..run },
                        );
                    }
                    (_, None) => {}
                }
            }
            if depth == 1 {
                let run = echo.measure(1, 1)?;
                add(ECHO, Run { iops: run.iops, cpu_us: run.cpu_us_per_op, mean_us: run.mean_us });
            }
        }
    }
    print_tables(&results);
    Ok(())
}

impl NvmeofArgs {
    fn bench(&self, port: u16, options: &str) -> anyhow::Result<Run> {
        let mib = self.mib;
        let usual =
            format!("bench nvmeof 127.0.0.1:{port} --nqn {NQN} --hostnqn {NQN}-host --size {mib}M");
        let mut command = Command::new(kermes());
        command
            .args(usual.split(' '))
            .args(["--overwrite", "--warm-up=0", "--json"])
            .args(options.split(' '));
        let all = json_of(command)?;
        let number = |key: &str| all[key].as_f64().with_context(|| format!("{key} in {all}"));
        Ok(Run {
            iops: number("iops")?,
            cpu_us: number("cpu_us_per_op")?,
            mean_us: number("mean_us")?,
        })
    }
}

impl Run {
    fn text(self) -> String {
        format!(
            "{:>7} IOPS {:>6} us CPU {:>6} us mean",
            short(self.iops),
            short(self.cpu_us),
            short(self.mean_us)
        )
    }
}

/// Prints medians with their ranges. Systems are compared within a round.
fn print_tables(results: &[Runs; LOADS.len()]) {
    let range = |values: &mut dyn Iterator<Item = f64>| {
        Range::from_values(values).map_or("-".into(), Range::text)
    };
    println!(
        "| load | system | IOPS | CPU per command, us | mean latency, us |\n| --- | --- | --- | --- | --- |"
    );
    for ((load, ..), runs) in LOADS.iter().zip(results) {
        for (system, runs) in runs {
            let of = |figure: fn(&Run) -> f64| range(&mut runs.iter().map(figure));
            let figures = [of(|run| run.iops), of(|run| run.cpu_us), of(|run| run.mean_us)];
            println!("| {} | {system} | {} |", load.title(), figures.join(" | "));
        }
    }
    println!("\n| load | the gateway's | |\n| --- | --- | --- |");
    for ((load, _, depth), runs) in LOADS.iter().zip(results) {
        let beside = |other| runs[GATEWAY].iter().zip(runs.get(other).into_iter().flatten());
        if *depth == 1 {
            let both = beside(FIO).zip(&runs[ECHO]);
            let added = range(
                &mut both.map(|((ours, fio), echo)| ours.mean_us - fio.mean_us - echo.mean_us),
            );
            println!("| {} | latency above {FIO} and a {ECHO}, us | {added} |", load.title());
            continue;
        }
        for other in [FIO, SPDK, SPDK_LIBRBD] {
            let ratio = range(&mut beside(other).map(|(ours, theirs)| ours.cpu_us / theirs.cpu_us));
            println!("| {} | CPU, divided by that of {other} | {ratio} |", load.title());
        }
    }
}
