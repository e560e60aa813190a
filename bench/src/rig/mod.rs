//! `kermes bench rig`: checks the hosts of a cluster, runs the standard suite on them, and writes one report.
//!
//! `host` reads a host and `findings` judges it, `cluster` decides whether the pool may be filled, and `page` writes
//! the report. The loads are in `rados::suite` and `guests`.

mod cluster;
mod findings;
mod guest_job;
mod guests;
mod host;
mod page;

use crate::hosts::{Hosts, HostsArgs};
use crate::machine::Machine;
use crate::rados::suite::{Row, STEPS, Stage, Suite, SuiteArgs};
use anyhow::{Context, bail, ensure};
use clap::Args;
use cli::connect::{ConnectArgs, client_config, human_bytes};
use cluster::{Roster, Target};
use findings::Finding;
use guests::Guests;
use host::Host;
use page::Page;
use runtime::cpu_latency::CpuLatency;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Check this host, and with --pool run the standard suite on a new and on an aged pool
///
/// The check only reads. It covers the NUMA placement of disks and network cards, PCIe links, interrupts,
/// the IOMMU, CPU sleep states and write caches, and prints what to do about each warning.
///
/// The suite needs an empty pool. It fills the pool, overwrites its own objects, and removes them at the
/// end; on large devices that takes hours. Start it on every host, with --lead on one and --follow on the
/// others. The report names no host, address or key. If an OSD goes down, starts or gets another
/// weight meanwhile, the report says so at its top, and the command fails at its end.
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

pub fn run(args: &RigArgs) -> anyhow::Result<()> {
    args.suite.check()?;
    if let Some(path) = &args.html {
        ensure!(!path.exists(), "--html {}: the file exists", path.display());
    }
    let latency = args.suite.cpu_latency.open()?;
    let findings = check_host(&args.only, latency.as_ref().map(CpuLatency::micros))?;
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
        println!("host {number} of the report is {}", machine.host);
    }
    match &target {
        Some((pool, target)) => {
            let _held = latency.as_ref().map(CpuLatency::hold);
            run_suite(args, pool, target, &mut hosts, members)?;
            match Roster::read(connect)?.changes_since(&target.roster) {
                Some(changes) => bail!("the results are not valid, because {changes}"),
                None => Ok(()),
            }
        }
        None => args.html.iter().try_for_each(|path| Page::create(path, members.clone())?.save(0)),
    }
}

/// Checks this host, and prints the findings.
fn check_host(only: &[String], latency_limit_us: Option<u32>) -> anyhow::Result<Vec<Finding>> {
    let mut host = Host::read(Path::new("/"));
    if !only.is_empty() {
        host.keep_only(only)?;
    }
    let findings = findings::of(&host, latency_limit_us);
    findings.iter().for_each(|finding| println!("{finding}"));
    Ok(findings)
}

fn run_suite(
    args: &RigArgs,
    pool: &str,
    target: &Target,
    hosts: &mut Hosts,
    members: Vec<Member>,
) -> anyhow::Result<()> {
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
    let guests = Guests {
        args: &args.suite,
        pool: target.pool,
        osds: &target.osds,
        jobs: if args.no_load { 0 } else { args.suite.jobs },
        bytes: suite.bytes(Stage::Guests),
    };
    let first_aged = STEPS.partition_point(|step| step.stage != Stage::Aged);
    if args.no_load {
        for index in 0..STEPS.len() {
            if index == first_aged {
                guests.run(hosts, |_| Ok(()))?;
            }
            suite.observe(index, hosts, &target.osds)?;
        }
        return Ok(());
    }
    let method = method(&args.suite, &suite, clients)?;
    println!("\n{}\n{method}\n", target.description);
    let mut results = Results {
        page: args.html.as_deref().map(|path| Page::create(path, members)).transpose()?,
        connect: &args.suite.connect,
        roster: target.roster.clone(),
        loads: STEPS.len() + guest_job::LOADS.len(),
        done: 0,
    };
    results.note(target.description.clone())?;
    results.note(method)?;
    for index in 0..STEPS.len() {
        if index == first_aged {
            if guests.run(hosts, |row| results.add(row))? {
                let size = human_bytes(guests.image_bytes());
                results
                    .note(format!("In the loads of guests, each job's filled image has {size}."))?;
            } else {
                results.loads = STEPS.len();
                results.note(
                    "The loads of guests were left out: a host cannot create images.".into(),
                )?;
            }
        }
        // The last step removes the objects.
        if index + 1 == STEPS.len()
            && let Some((least, most)) = cluster::utilisation(&args.suite.connect)?
        {
            results.note(format!("The aged OSDs were {least:.0} to {most:.0}% full."))?;
        }
        results.add(suite.run(index, hosts)?)?;
    }
    Ok(())
}

/// Prints each result, and keeps the report current.
struct Results<'a> {
    page: Option<Page>,
    connect: &'a ConnectArgs,
    /// The OSDs after the last load.
    roster: Roster,
    loads: usize,
    done: usize,
}

impl Results<'_> {
    fn add(&mut self, row: Row) -> anyhow::Result<()> {
        print_row(&row, self.done == 0);
        self.done += 1;

        let earlier = std::mem::replace(&mut self.roster, Roster::read(self.connect)?);
        if let Some(changes) = self.roster.changes_since(&earlier) {
            let warning = format!("Not valid from the load \"{}\" on: {changes}.", row.title);
            runtime::reportln!("{warning}");
            self.change(|page| page.warnings.push(warning))?;
        }
        self.change(|page| page.rows.push(row))
    }

    fn note(&mut self, note: String) -> anyhow::Result<()> {
        self.change(|page| page.notes.push(note))
    }

    fn change(&mut self, change: impl FnOnce(&mut Page)) -> anyhow::Result<()> {
        let Some(page) = &mut self.page else { return Ok(()) };
        change(page);
        page.save(self.loads - self.done)
    }
}

/// Describes how the loads run.
fn method(args: &SuiteArgs, suite: &Suite<'_>, clients: u64) -> anyhow::Result<String> {
    let SuiteArgs { precondition, jobs, seconds, rest, connect, transport, .. } = args;
    let is_rdma = transport.config(connect, &client_config(connect)?)?.is_some();
    let transport = if is_rdma { "RDMA, with TCP as the fallback" } else { "TCP" };
    let [new, aged] = [Stage::New, Stage::Aged].map(|s| human_bytes(suite.bytes(s) * clients));
    Ok(format!(
        "The new pool holds {new}. The aged pool holds {aged}, overwritten {precondition} times with 4 KiB random \
         writes. Each load lasts {seconds} s, and the rest {rest} s. Client hosts: {clients}, over {transport}. \
         Jobs on each: {jobs}, or one at depth 1. The depth is that of one job, and CPU time is per operation."
    ))
}

fn print_row(row: &Row, is_first: bool) {
    let line = |stage: &str, title: &str, cell: fn(&(String, String)) -> &String| {
        let cells: String = row.figures.iter().map(|f| format!(" {:>13}", cell(f))).collect();
        println!("{stage:<5}{title:<61}{cells}");
    };
    if is_first {
        line("", "", |(heading, _)| heading);
    }
    line(if row.stage == Stage::Aged { "aged" } else { "new" }, &row.title, |(_, value)| value);
}
