//! `kermes bench nvmeof`: a namespace of any NVMe/TCP target, through our own initiator.

mod disk;
mod load;

use crate::access::Access;
use crate::content;
use crate::gate::Gate;
use crate::hosts::{Hosts, HostsArgs};
use crate::options::{CoresArgs, LoadArgs, OutputArgs};
use crate::report::{Cpu, Report, object};
use crate::runner::{Benchmark, Common};
use crate::tally::{Measured, Unit};
use ::nvmeof::config::{Host, Secret};
use ::nvmeof::initiator::Options;
use ::nvmeof::spec::Identity;
use ::nvmeof::tcp::pdu::Digests;
use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};
use cli::connect::{human_bytes, parse_bytes};
use disk::Share;
use load::{Load, Outcome, Plan, Verdict};
use runtime::uring::Resources;
use serde_json::json;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The keep-alive timeout, which is Linux's default.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Benchmark a namespace of any NVMe/TCP target
///
/// Each thread connects a controller with one I/O queue, and uses its own part of the namespace. Nothing
/// is written without --overwrite. If the target runs on this machine, its CPU time per command is
/// measured too.
///
///   kermes bench nvmeof 10.0.0.1:4420 --nqn NQN --hostnqn NQN --workload randread
///   kermes bench nvmeof 10.0.0.1:4420 10.0.0.2:4420 --nqn NQN --hostnqn NQN --jobs 2 \
///       --workload randwrite --size 1G --overwrite --verify
#[derive(Debug, Clone, Args)]
#[command(verbatim_doc_comment)]
pub struct NvmeofArgs {
    /// The target's addresses. The threads are divided among them
    #[arg(value_name = "ADDR:PORT", required = true)]
    addresses: Vec<SocketAddr>,
    /// NQN of the subsystem
    #[arg(long, value_name = "NQN")]
    nqn: String,
    /// NQN of this host, which the subsystem must admit
    #[arg(long, value_name = "NQN")]
    hostnqn: String,
    /// ID of the namespace
    #[arg(long, value_name = "N", default_value_t = 1)]
    nsid: u32,
    #[arg(long, value_enum)]
    workload: Access,
    /// Allow writes, which destroy the data of the namespace
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    load: LoadArgs,
    /// Use only this much of the namespace (1G, ...), from its start
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    size: Option<u64>,
    #[command(flatten)]
    cores: CoresArgs,
    /// Number of independent jobs, as fio's numjobs. Each has --depth commands in flight on --cores threads
    #[arg(long, value_name = "N", default_value_t = 1)]
    jobs: u16,
    /// First write all blocks sequentially
    #[arg(long)]
    prefill: bool,
    /// First write all blocks, compare every read with the last write, and read all blocks at the end
    #[arg(long)]
    verify: bool,
    /// Ask for header digests
    #[arg(long)]
    hdr_digest: bool,
    /// Ask for data digests
    #[arg(long)]
    data_digest: bool,
    /// File with the host's DH-HMAC-CHAP secret
    #[arg(long, value_name = "FILE")]
    dhchap_secret_file: Option<PathBuf>,
    /// File with the secret that the controller must prove
    #[arg(long, value_name = "FILE", requires = "dhchap_secret_file")]
    dhchap_ctrl_secret_file: Option<PathBuf>,
    /// Processes whose CPU time is measured; by default the local ones that listen on the addresses
    #[arg(long, value_name = "PID,..", value_delimiter = ',')]
    pids: Option<Vec<u32>>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    hosts: HostsArgs,
}

impl NvmeofArgs {
    fn threads(&self) -> usize {
        self.cores.count() * usize::from(self.jobs)
    }

    fn plan(
        &self,
        thread: usize,
        host: u64,
        pids: Vec<u32>,
        gate: Arc<Gate>,
    ) -> anyhow::Result<Plan> {
        let cores = self.cores.count();
        let depth = self.load.depth / cores + usize::from(thread % cores < self.load.depth % cores);
        // A host keeps its ID, so that a target can recognise it.
        let mut host_id = [0; 16];
        host_id[..4]
            .copy_from_slice(&types::hash::crc32c(!0, self.hostnqn.as_bytes()).to_le_bytes());
        let options = Options {
            address: self.addresses[thread % self.addresses.len()],
            identity: Identity { subsystem: self.nqn.clone(), host: self.hostnqn.clone(), host_id },
            secrets: Host {
                key: self.dhchap_secret_file.as_deref().map(read_secret).transpose()?,
                controller_key: self
                    .dhchap_ctrl_secret_file
                    .as_deref()
                    .map(read_secret)
                    .transpose()?,
            },
            digests: Digests { header: self.hdr_digest, data: self.data_digest },
            io_queues: 1,
            entries: depth as u32 + 1,
            keep_alive: KEEP_ALIVE,
        };
        let rate = self.load.rate.map(|rate| rate / cores as f64);
        Ok(Plan {
            options,
            namespace: self.nsid,
            access: self.workload,
            load: LoadArgs { depth, rate, ..self.load.clone() },
            share: Share {
                size: self.size,
                host,
                thread: thread as u64,
                threads: self.threads() as u64,
            },
            prefill: self.prefill || self.verify,
            verify: self.verify,
            seed: runtime::clock::seed()?,
            pids,
            gate,
        })
    }
}

fn read_secret(file: &Path) -> anyhow::Result<Secret> {
    let read = || -> anyhow::Result<Secret> { Ok(std::fs::read_to_string(file)?.parse()?) };
    read().with_context(|| file.display().to_string())
}

impl Benchmark for NvmeofArgs {
    type Outcome = Outcome;

    fn common(&self) -> Common<'_> {
        Common { load: &self.load, output: &self.output, hosts: Some(&self.hosts) }
    }

    fn load_mut(&mut self) -> &mut LoadArgs {
        &mut self.load
    }

    fn set_cores(&mut self, cores: u64) -> anyhow::Result<()> {
        self.cores.cores = cores.try_into()?;
        Ok(())
    }

    fn set_jobs(&mut self, jobs: u64) -> anyhow::Result<()> {
        self.jobs = jobs.try_into()?;
        Ok(())
    }

    fn place_in_sweep(&mut self, is_first: bool, _is_last: bool) {
        self.prefill &= is_first;
    }

    fn check(&self) -> anyhow::Result<()> {
        self.load.check()?;
        self.cores.check()?;
        content::check_block(self.load.bs)?;
        let Self { nsid, nqn, jobs, .. } = self;
        ensure!(
            self.overwrite || !(self.workload.writes() || self.prefill || self.verify),
            "this load destroys the data in namespace {nsid} of {nqn}; --overwrite allows that"
        );
        let (cores, depth) = (self.cores.count(), self.load.depth);
        ensure!(depth >= cores, "--cores {cores}: must not exceed --depth");
        ensure!(depth < 65536, "--depth {depth}: a queue holds at most 65535 commands");
        ensure!(
            (1..=256).contains(&self.threads()),
            "--jobs {jobs}: jobs times cores must be from 1 to 256"
        );
        ensure!(
            self.size.is_some() || self.hosts.is_alone(),
            "give each of several hosts its --size"
        );
        Ok(())
    }

    fn signature(&self) -> String {
        let Self { nqn, nsid, workload, size, jobs, .. } = self;
        let (size, load) = (size.unwrap_or(0), self.load.signature());
        format!(
            "nvmeof {workload:?} on {size} bytes of namespace {nsid} of {nqn}, {jobs} jobs, {load}"
        )
    }

    fn measure(&self, hosts: &mut Hosts) -> anyhow::Result<Outcome> {
        let (ports, stopper) = runtime::hop::mesh::<Infallible>(self.threads())?;
        let gate = Arc::new(Gate::new(self.threads()));
        let cpu_latency = self.load.cpu_latency.open()?;
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        let pids = match &self.pids {
            // The target's CPU time is spent on the commands of all hosts, which only the leader knows.
            _ if hosts.index() > 0 => Vec::new(),
            Some(pids) => pids.clone(),
            None => local_target(&self.addresses),
        };
        let mut threads = Vec::new();
        for (index, port) in ports.into_iter().enumerate() {
            let plan = self.plan(index, hosts.index(), pids.clone(), gate.clone())?;
            let cpu = self.cores.cpu_first.map(|first| (first + index) % cpus);
            let (stopper, cpu_latency) = (stopper.clone(), cpu_latency.clone());
            let body = move || -> anyhow::Result<Option<Outcome>> {
                let (verdict, address) = (Verdict::default(), plan.options.address);
                let resources = Resources {
                    listeners: Vec::new(),
                    device: None,
                    port,
                    cpu,
                    rdma: None,
                    cpu_latency,
                    log: Box::new(|_, level, text| crate::say(level, text)),
                };
                let result = runtime::uring::run(Load::new(plan, verdict.clone()), resources);
                let outcome = verdict.take();
                if !matches!(outcome, Some(Ok(_))) {
                    stopper.stop();
                }
                result.context("io_uring")?;
                outcome.transpose().context(address)
            };
            threads.push(std::thread::Builder::new().name(format!("core-{index}")).spawn(body)?);
        }
        let started = gate.open_when_complete(&threads, hosts, &stopper);
        started.and(crate::join_cores(threads, Outcome::add))
    }

    fn measured(outcome: &mut Outcome) -> &mut Measured {
        &mut outcome.measured
    }

    fn report<'a>(&'a self, outcome: &'a Outcome) -> Report<'a> {
        let Self { nqn, nsid, jobs, load, .. } = self;
        let Outcome { measured, target_cpu, bytes, verified_bytes } = outcome;
        let value = self.workload.to_possible_value().expect("no pattern is hidden");
        let (workload, depth) = (value.get_name(), load.depth);
        let in_jobs = if *jobs > 1 { format!(" in each of {jobs} jobs") } else { String::new() };
        let verified = format!("verified     {:>12}", human_bytes(*verified_bytes));
        let cpu = |name, key, time: Option<Duration>| Cpu {
            name,
            key,
            us_per_op: time.map(|time| measured.us_per_op(time)),
            of: "per command".into(),
        };
        Report {
            bench: "nvmeof",
            unit: Unit::Operations,
            headline: format!(
                "{workload}, {} each, queue depth {depth}{}{in_jobs}, {} of namespace {nsid} of {nqn}",
                human_bytes(load.bs),
                load.at_rate(),
                human_bytes(*bytes),
            ),
            load,
            measured,
            has_latencies: true,
            cpu: vec![
                cpu("target CPU", "cpu_us_per_op", *target_cpu),
                cpu("client CPU", "client_cpu_us_per_op", Some(measured.cpu)),
            ],
            settings: object(json!({
                "transport": "tcp",
                "workload": workload,
                "nqn": nqn,
                "nsid": nsid,
                "addresses": self.addresses,
                "size": bytes,
                "cores": self.cores.count(),
                "jobs": jobs,
                "hdr_digest": self.hdr_digest,
                "data_digest": self.data_digest,
                "verify": self.verify,
            })),
            before: Vec::new(),
            after: self.verify.then_some(verified).into_iter().collect(),
            more: object(json!({ "verified_bytes": verified_bytes })),
        }
    }
}

/// Returns the processes that listen on the addresses, or none unless every address has one on this machine.
fn local_target(addresses: &[SocketAddr]) -> Vec<u32> {
    let find = |addresses: &[SocketAddr]| crate::rados::listeners(Path::new("/proc"), addresses);
    let is_local = addresses.iter().all(|address| !find(&[*address]).is_empty());
    if is_local { find(addresses) } else { Vec::new() }
}
