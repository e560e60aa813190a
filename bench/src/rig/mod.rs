//! `kermes bench rig`: checks the hosts of a cluster, runs the standard suite on them, and writes one report.
//!
//! `host` reads a host and `findings` judges it, `cluster` decides whether the pool may be filled, and `page` writes
//! the report of the `results`. The loads are in `rados::suite`, `guests` and `baseline`.

mod baseline;
mod cluster;
mod findings;
mod guest_job;
mod guests;
mod host;
mod page;
mod recorder;
mod results;

use crate::hosts::{Hosts, HostsArgs};
use crate::machine::Machine;
use crate::rados::suite::{Row, STEPS, Stage, Suite, SuiteArgs};
use anyhow::{Context, bail, ensure};
use baseline::Baseline;
use clap::Args;
use cli::connect::{client_config, human_bytes};
use cluster::{Roster, Target};
use findings::Finding;
use guests::Guests;
use host::Host;
use page::Page;
use recorder::{Console, Recorder};
use results::Results;
use runtime::cpu_latency::CpuLatency;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The exit code of a complete run in which a host had no CPU time to spare.
const EXIT_SATURATED: i32 = 3;
/// The longest time for each figure of the baseline.
const BASELINE_SECONDS: u64 = 5;

/// Check this host, and with --pool run the standard suite on a new and on an aged pool
///
/// The check only reads. It covers the NUMA placement of disks and network cards, PCIe links, interrupts,
/// the IOMMU, CPU sleep states and write caches, and prints what to do about each warning.
///
/// The suite needs an empty pool. It fills the pool, overwrites its own objects, and removes them at the
/// end; on large devices that takes hours. Start it on every host, with --lead on one and --follow on the
/// others. The report names no host, address or key.
///
/// Exit code: 0; 1 after a failure, or if an OSD went down, started or got another weight;
/// 3 if the CPUs of a host were saturated during a load. The report says the same at its top.
///
///   kermes bench rig
///   kermes bench rig --pool bench --lead 10.0.0.9:6950 --hosts 4 --html rig.html
///   kermes bench rig --pool bench --follow 10.0.0.9:6950 --no-load
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct RigArgs {
    /// Run the suite in this pool, which must be empty
    #[arg(short = 'p', long, value_name = "POOL")]
    pool: Option<String>,
    /// Write the report to this file, which must not exist
    #[arg(long, value_name = "FILE.html", conflicts_with = "follow")]
    html: Option<PathBuf>,
    /// Print the results as JSON at the end, for `kermes bench compare`. All else goes to stderr
    #[arg(long, conflicts_with = "follow")]
    json: bool,
    /// Check only these disks and network interfaces, such as nvme0n1,ens1f0
    #[arg(long, value_name = "NAME,..", value_delimiter = ',')]
    only: Vec<String>,
    /// Generate no load here: contribute only this host's check and the CPU time of its OSDs
    #[arg(long, requires = "follow")]
    no_load: bool,
    #[command(flatten)]
    suite: SuiteArgs,
    #[command(flatten)]
    hosts: HostsArgs,
}

/// What a host tells the others about itself.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Member {
    /// The hardware in words, without the host's name.
    machine: String,
    findings: Vec<Finding>,
    /// The number of OSD processes that it has found.
    osds: usize,
    is_client: bool,
    /// The pool's capacity as this host has seen it. All use the leader's.
    capacity: u64,
}

pub fn run(args: &RigArgs) -> anyhow::Result<i32> {
    args.suite.check()?;
    if let Some(path) = &args.html {
        ensure!(!path.exists(), "--html {}: the file exists", path.display());
    }
    let latency = args.suite.cpu_latency.open()?;
    let findings = check_host(&args.only, latency.as_ref().map(CpuLatency::micros))?;
    let console = if args.json { Console::Stderr } else { Console::Stdout };
    findings.iter().for_each(|finding| console.line(finding));
    let (connect, fills) = (&args.suite.connect, args.suite.size.is_none());
    let target = match &args.pool {
        Some(pool) => Some((pool, Target::inspect(connect, pool, fills)?)),
        None => None,
    };
    let task = target.as_ref().map_or("only the check".to_owned(), |(pool, target)| {
        format!("--pool {pool} {} on cluster {}", args.suite.signature(), target.fsid)
    });
    let signature = format!("rig of Kermes {}, {task}", env!("CARGO_PKG_VERSION"));
    let mut hosts = Hosts::connect(Some(&args.hosts), &[signature])?;
    let members = hosts.exchange(&Member {
        machine: Machine::current().to_string(),
        findings,
        osds: target.as_ref().map_or(0, |(_, target)| target.osds.pids.len()),
        is_client: target.is_some() && !args.no_load,
        capacity: target.as_ref().map_or(0, |(_, target)| target.capacity),
    })?;
    for (number, machine) in (1..).zip(hosts.machines()).filter(|_| hosts.machines().len() > 1) {
        console.line(format_args!("host {number} of the report is {}", machine.host));
    }

    let date = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let results = Results { date, members, ..Results::default() };
    let mut recorder = Recorder { results, page: None, console, round: 0 };
    let ended = match &target {
        Some((pool, target)) => {
            let _held = latency.as_ref().map(CpuLatency::hold);
            run_suite(args, pool, target, &mut hosts, &mut recorder)
        }
        None => create_page(args, &mut recorder),
    };
    if args.json && (ended.is_ok() || !recorder.results.loads.is_empty()) {
        println!("{}", recorder.results.json());
    }
    ended?;

    let saturation = recorder.results.saturation();
    saturation.iter().for_each(|warning| runtime::reportln!("kermes: {warning}"));
    Ok(saturation.map_or(0, |_| EXIT_SATURATED))
}

fn check_host(only: &[String], latency_limit_us: Option<u32>) -> anyhow::Result<Vec<Finding>> {
    let mut host = Host::read(Path::new("/"));
    if !only.is_empty() {
        host.keep_only(only)?;
    }
    Ok(findings::of(&host, latency_limit_us))
}

fn create_page(args: &RigArgs, recorder: &mut Recorder) -> anyhow::Result<()> {
    recorder.page = args.html.as_deref().map(Page::create).transpose()?;
    recorder.change(|_| ())
}

fn run_suite(
    args: &RigArgs,
    pool: &str,
    target: &Target,
    hosts: &mut Hosts,
    recorder: &mut Recorder,
) -> anyhow::Result<()> {
    let members = &recorder.results.members;
    let clients = members.iter().filter(|member| member.is_client).count().max(1) as u64;
    let capacity = members.first().context("the leader has sent no hosts")?.capacity;
    let bytes = args.suite.bytes(capacity);
    ensure!(
        bytes <= target.capacity,
        "{} of data do not fit: pool {pool} has {} available",
        human_bytes(bytes),
        human_bytes(target.capacity)
    );
    let suite = Suite::new(&args.suite, pool, bytes, clients)?;

    if !args.no_load {
        let method = method(&args.suite, &suite, clients)?;
        recorder.console.line(format_args!("\n{}\n{method}\n", target.description));
        let loads = STEPS.len() + guest_job::LOADS.len();
        recorder.results.rows_left = loads * usize::from(args.suite.rounds);
        recorder.results.notes = vec![target.description.clone(), method];
    }
    create_page(args, recorder)?;

    let roster = target.roster.clone();
    let mut run = Run { args, target, suite, hosts, recorder, roster };
    (0..args.suite.rounds.into()).try_for_each(|number| run.round(number))?;
    match Roster::read(&args.suite.connect)?.changes_since(&target.roster) {
        Some(changes) => bail!("the results are not valid, because {changes}"),
        None => Ok(()),
    }
}

/// The rounds of the suite on one host.
struct Run<'a> {
    args: &'a RigArgs,
    target: &'a Target,
    suite: Suite<'a>,
    hosts: &'a mut Hosts,
    recorder: &'a mut Recorder,
    /// The OSDs after the last load.
    roster: Roster,
}

impl Run<'_> {
    fn round(&mut self, number: usize) -> anyhow::Result<()> {
        self.recorder.round = number;
        let first_aged = STEPS.partition_point(|step| step.stage != Stage::Aged);
        for index in 0..STEPS.len() {
            if index == first_aged {
                self.run_guests()?;
            }
            // The last step removes the objects.
            if index + 1 == STEPS.len() && number == 0 {
                self.describe_full_drives()?;
            }

            if self.args.no_load {
                self.suite.observe(index, self.hosts, &self.target.osds)?;
            } else {
                let row = self.suite.run(index, self.hosts)?;
                record(self.recorder, self.args, &mut self.roster, row)?;
            }
        }
        Ok(())
    }

    fn run_guests(&mut self) -> anyhow::Result<()> {
        let Self { args, target, suite, hosts, recorder, roster } = self;
        let guests = Guests {
            args: &args.suite,
            pool: target.pool,
            osds: &target.osds,
            jobs: if args.no_load { 0 } else { args.suite.jobs },
            bytes: suite.bytes(Stage::Guests),
        };
        let take = |row| if args.no_load { Ok(()) } else { record(recorder, args, roster, row) };
        if guests.run(hosts, take)? {
            let size = human_bytes(guests.image_bytes());
            return recorder
                .note(format!("In the loads of guests, each job's filled image has {size}."));
        }

        recorder.note("The loads of guests were left out: a host cannot create images.".into())?;
        recorder.change(|it| it.rows_left = it.rows_left.saturating_sub(guest_job::LOADS.len()))
    }

    fn describe_full_drives(&mut self) -> anyhow::Result<()> {
        let time = Duration::from_secs(self.args.suite.seconds.min(BASELINE_SECONDS));
        let baselines = Baseline::of_all_hosts(self.hosts, &self.target.osds.pids, time)?;
        let lines = (1..).zip(&baselines).flat_map(|(host, baseline)| baseline.lines(host));
        lines.for_each(|line| self.recorder.console.line(line));
        self.recorder.change(|results| results.baselines = baselines)?;

        let Some((least, most)) = cluster::utilisation(&self.args.suite.connect)? else {
            return Ok(());
        };
        self.recorder.note(format!("The aged OSDs were {least:.0} to {most:.0}% full."))
    }
}

fn record(
    recorder: &mut Recorder,
    args: &RigArgs,
    roster: &mut Roster,
    row: Row,
) -> anyhow::Result<()> {
    let title = row.title.clone();
    recorder.add(row)?;
    recorder.check_roster(&args.suite.connect, roster, &title)
}

/// Describes how the loads run.
fn method(args: &SuiteArgs, suite: &Suite<'_>, clients: u64) -> anyhow::Result<String> {
    let SuiteArgs { precondition, jobs, seconds, rest, rounds, connect, transport, .. } = args;
    let is_rdma = transport.config(connect, &client_config(connect)?)?.is_some();
    let transport = if is_rdma { "RDMA, with TCP as the fallback" } else { "TCP" };
    let [new, aged] = [Stage::New, Stage::Aged].map(|s| human_bytes(suite.bytes(s) * clients));
    Ok(format!(
        "The new pool holds {new}. The aged pool holds {aged}, overwritten {precondition} times with 4 KiB random \
         writes. Each load lasts {seconds} s, and the rest {rest} s. Client hosts: {clients}, over {transport}. \
         Jobs on each: {jobs}, or one at depth 1. The depth is that of one job. \
         Rounds: {rounds}. CPU time and device bytes are per operation, and include the deferred work."
    ))
}
