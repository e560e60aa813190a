//! `kermes bench rados`: the whole path, from a client through OSDs to stable media and back.

pub mod capacity;
pub mod cost;
mod fleet;
mod generations;
mod load;
pub mod osds;
pub mod suite;

pub use osds::listeners;

use super::access::Access;
use super::age::AgeArgs;
use super::content::{self, OBJECT_BYTES};
use super::gate::Gate;
use super::hosts::{Hosts, HostsArgs};
use super::options::{CoresArgs, LoadArgs, OutputArgs};
use super::report::{Cpu, Report, object};
use super::runner::{Benchmark, Common};
use super::tally::{Measured, Unit};
use anyhow::{Context, anyhow, ensure};
use clap::{Args, ValueEnum};
use cli::connect::{ConnectArgs, client_config, human_bytes, parse_bytes};
use client::{ClientConfig, ClientNode};
use cost::SettleArgs;
use fleet::Fleet;
use load::{Load, Outcome, Plan, Shared, Verdict};
use runtime::hop::Stopper;
use runtime::uring::Resources;
use serde_json::json;
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use types::node::LogLevel;

/// Benchmark a Kermes or Ceph cluster with block I/O to 4 MiB objects
///
/// The objects are first written in full, unless an earlier run left them. Then --depth operations are
/// kept in flight for --seconds, by the same client as `kermes rados` uses. A write completes when it is
/// durable on all replicas.
///
/// If the OSDs run on this machine, their CPU time and device bytes per operation are measured too,
/// with the work that they put off until after the load. On a shared machine these are far steadier
/// than IOPS.
///
/// With --verify, every byte read must match the last acknowledged write or a write in flight. After a
/// run that wrote, all the data it wrote is read back and compared.
///
///   kermes dev up --dir d --osds 1 --pool p1:1:32
///   kermes bench rados --conf d/ceph.conf --pool p1 --workload randwrite --verify
///   kermes bench rados --conf d/ceph.conf --pool p1 --workload randread --fill 80 --precondition
///   kermes bench rados --conf d/ceph.conf --pool p1 --workload mixed --jobs 8 --rate 400 --poisson
#[derive(Debug, Clone, Args)]
#[command(verbatim_doc_comment)]
pub struct RadosArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    transport: cli::rdma::TransportArgs,
    /// Pool of the objects
    #[arg(short = 'p', long, value_name = "POOL")]
    pool: String,
    #[arg(long, value_enum)]
    workload: Access,
    #[command(flatten)]
    load: LoadArgs,
    /// Start the operations of --rate at random times, as independent guests do
    #[arg(long, requires = "rate")]
    poisson: bool,
    #[command(flatten)]
    settle: SettleArgs,
    /// Number of 4 MiB objects
    #[arg(long, value_name = "N", conflicts_with_all = ["size", "fill"], default_value_t = 256)]
    objects: u64,
    /// Total size of the objects (1G, ...), instead of their number
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    size: Option<u64>,
    #[command(flatten)]
    age: AgeArgs,
    #[command(flatten)]
    cores: CoresArgs,
    /// Number of independent clients, as fio's numjobs. Each has --depth operations in flight on --cores
    /// threads, and its own part of the objects
    #[arg(long, value_name = "N", default_value_t = 1)]
    jobs: u16,
    /// First rewrite all objects sequentially, also those that an earlier run left
    #[arg(long)]
    prefill: bool,
    /// An earlier step of the suite has written the objects, so they are not looked for.
    #[arg(skip)]
    is_prepared: bool,
    /// In the suite's loads of many images, each job has one.
    #[arg(skip)]
    fleet: Option<Fleet>,
    /// Send all operations to the addresses in the OSD map, as Ceph's clients do, instead of to each core's
    /// own port. This shows the cost of hops between cores
    #[arg(long)]
    map_addresses: bool,
    /// Verify the data that is read
    #[arg(long)]
    verify: bool,
    /// Remove the objects afterwards
    #[arg(long)]
    cleanup: bool,
    /// OSD processes whose CPU time is measured; by default the local ones that listen on the map's addresses
    #[arg(long, value_name = "PID,..", value_delimiter = ',')]
    pids: Option<Vec<u32>>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    hosts: HostsArgs,
}

impl RadosArgs {
    /// Returns these options with the size that `--fill` stands for.
    pub fn sized(&self) -> anyhow::Result<Self> {
        let Some(percent) = self.age.fill else { return Ok(self.clone()) };
        ensure!(self.hosts.is_alone(), "--fill is for one host; give each of several its --size");
        let (capacity, existing) = capacity::of(&self.connect, &self.pool)?;
        // The capacity varies a little with the metadata, so a repeated run may find a few objects too many.
        ensure!(
            existing * OBJECT_BYTES <= capacity / 100 * (u64::from(percent) + 2),
            "--fill {percent}: an earlier run left {existing} objects, which is more; remove them first"
        );
        Ok(Self { size: self.age.size(capacity), ..self.clone() })
    }

    fn objects(&self) -> u64 {
        self.size.map_or(self.objects, |size| size / OBJECT_BYTES)
    }

    /// `--poisson` in words.
    fn random_times(&self) -> &'static str {
        if self.poisson { " at random times" } else { "" }
    }

    /// Returns what follows the load. Reads leave no work behind.
    fn settling(&self) -> SettleArgs {
        if self.workload.writes() { self.settle } else { SettleArgs::NEVER }
    }

    /// Returns the number of threads, each of which runs a client.
    fn threads(&self) -> usize {
        self.cores.count() * usize::from(self.jobs)
    }
}

impl Benchmark for RadosArgs {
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

    fn place_in_sweep(&mut self, is_first: bool, is_last: bool) {
        self.prefill &= is_first;
        // A rest would undo the preconditioning for the later runs.
        if self.age.precondition.is_some() && !self.load.sweep.is_empty() {
            self.settle = SettleArgs::NEVER;
        }
        self.age.precondition = self.age.precondition.filter(|_| is_first);
        self.cleanup &= is_last;
    }

    fn check(&self) -> anyhow::Result<()> {
        self.load.check()?;
        self.cores.check()?;
        self.age.check()?;
        content::check_block(self.load.bs)?;
        let (cores, most) = (self.cores.count(), 1 << 24);
        ensure!((1..=most).contains(&self.objects()), "--objects, --size: 1 to {most} of 4 MiB");
        ensure!(
            self.objects() >= cores as u64 && self.load.depth >= cores,
            "--cores {cores}: must not exceed --objects or --depth"
        );
        ensure!(
            (1..=self.objects().min(256)).contains(&(self.threads() as u64)),
            "--jobs {}: jobs times cores must be from 1 to 256, and not exceed --objects",
            self.jobs
        );
        Ok(())
    }

    fn signature(&self) -> String {
        let Self { pool, workload, jobs, .. } = self;
        let (objects, load) = (self.objects(), self.load.signature());
        let times = self.random_times();
        format!(
            "rados {workload:?} on {objects} objects of pool {pool}, {jobs} jobs, {load}{times}"
        )
    }

    fn measure(&self, hosts: &mut Hosts) -> anyhow::Result<Outcome> {
        let outcome = measure(self, hosts)?;
        // The OSDs' CPU time is spent on the operations of all hosts, which only the leader knows.
        let is_known = hosts.index() == 0 && outcome.osds.are_all_local();
        Ok(Outcome { cost: outcome.cost.known_if(is_known), ..outcome })
    }

    fn measured(outcome: &mut Outcome) -> &mut Measured {
        &mut outcome.measured
    }

    fn report<'a>(&'a self, outcome: &'a Outcome) -> Report<'a> {
        report(self, outcome)
    }
}

/// Builds the report of a run.
fn report<'a>(args: &'a RadosArgs, outcome: &'a Outcome) -> Report<'a> {
    let measured = &outcome.measured;
    let value = args.workload.to_possible_value().expect("no pattern is hidden");
    let workload = value.get_name().to_owned();
    let processes = outcome.osds.pids.len();
    let in_jobs =
        if args.jobs > 1 { format!(" in each of {} jobs", args.jobs) } else { String::new() };
    let transport = measured.connections.transport();
    let mut after = Vec::from_iter(measured.connections.line());
    if outcome.cost.during.is_none() && processes < outcome.osds.up {
        let up = outcome.osds.up;
        after
            .push(format!("OSD CPU      not known: {processes} of {up} OSDs run here; see --pids"));
    }
    if outcome.verified_bytes > 0 {
        after.push(format!("verified     {:>12}", human_bytes(outcome.verified_bytes)));
    }
    let mut report = Report {
        bench: "rados",
        unit: Unit::Operations,
        headline: format!(
            "{workload}, {} each, queue depth {}{}, {} objects of 4 MiB, {} OSDs, pool of size {}{}, over {transport}",
            human_bytes(args.load.bs),
            args.load.depth,
            args.load.at_rate() + args.random_times() + &in_jobs,
            args.objects(),
            outcome.osds.up,
            outcome.pool_size,
            args.age.words()
        ),
        load: &args.load,
        measured,
        has_latencies: true,
        cpu: vec![Cpu {
            name: "client CPU",
            key: "client_cpu_us_per_op",
            us_per_op: Some(measured.us_per_op(measured.cpu)),
            of: "per operation".into(),
        }],
        settings: args.age.add_to(object(json!({
            "workload": workload,
            "transport": transport,
            "pool": args.pool,
            "pool_size": outcome.pool_size,
            "osds": outcome.osds.up,
            "objects": args.objects(),
            "cores": args.cores.count(),
            "jobs": args.jobs,
            "poisson": args.poisson,
            "map_addresses": args.map_addresses,
            "verify": args.verify,
        }))),
        before: Vec::new(),
        after,
        more: object(json!({
            "over_rdma": measured.connections.rdma,
            "objects_prepared": outcome.prepared,
            "verified_bytes": outcome.verified_bytes,
        })),
    };
    outcome.cost.add_to(&mut report, processes);
    report
}

/// Runs a client on each core, each with its share of the objects; what they counted together.
fn measure(args: &RadosArgs, hosts: &mut Hosts) -> anyhow::Result<Outcome> {
    let (cores, clients) = (args.cores.count(), args.threads());
    let (ports, stopper) = runtime::hop::mesh::<Infallible>(clients)?;
    let (start, end) = (Gate::new(clients), Gate::new(clients));
    let shared = Arc::new(Shared { start, end, osds: OnceLock::new() });
    let cpu_latency = args.load.cpu_latency.open()?;
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
    let first_generation = u64::try_from(since_epoch.as_nanos())?;
    let mut threads = Vec::new();
    for port in ports {
        let core = port.core().0 as usize;
        let seed = runtime::clock::seed()?;
        let config =
            ClientConfig { to_cores: !args.map_addresses, ..client_config(&args.connect)? };
        let share = |all: u64, parts: usize| {
            let parts = parts as u64;
            all / parts + u64::from(core as u64 % parts < all % parts)
        };
        let load = LoadArgs {
            depth: share(args.load.depth as u64, cores) as usize,
            rate: args.load.rate.map(|rate| rate / cores as f64),
            ..args.load.clone()
        };
        let is_reported = args.fleet.is_none_or(|fleet| fleet.reports(core));
        let plan = Plan {
            pool: args.pool.clone(),
            access: args.workload,
            load: args.fleet.unwrap_or(Fleet::Equal).load_of(core, load),
            is_image: args.fleet.is_some(),
            objects: share(args.objects(), clients),
            object_first: hosts.index() * args.objects() + core as u64,
            object_step: clients as u64,
            shows_progress: core == 0,
            prefill: args.prefill,
            is_prepared: args.is_prepared,
            age: args.age,
            verify: args.verify,
            cleanup: args.cleanup,
            seed: u64::from_le_bytes(seed[..8].try_into().expect("8 bytes")),
            generation: first_generation,
            pids: args.pids.clone(),
            is_poisson: args.poisson || args.fleet.is_some(),
            shared: shared.clone(),
        };
        let cpu = args.cores.cpu_first.map(|first| first.saturating_add(core));
        let (stopper, verbose) = (stopper.clone(), args.connect.verbose);
        let cpu_latency = cpu_latency.clone();
        let rdma = args.transport.config(&args.connect, &config)?;
        let monitors = rdma.as_ref().map(|rdma| rdma.except.clone()).unwrap_or_default();
        let options = args.connect.local_options()?;
        // `None`: another core has failed, a signal came, or this one is not reported.
        let body = move || -> anyhow::Result<Option<Outcome>> {
            let verdict = Verdict::default();
            let log = client_log(verbose);
            let resources = Resources {
                listeners: Vec::new(),
                device: None,
                port,
                cpu,
                rdma,
                cpu_latency,
                log,
            };
            let mut client = ClientNode::new(config, seed);
            client.set_local_options(options);
            let mut node = Load::new(plan, client, verdict.clone());
            node.census.except = monitors;
            let result = runtime::uring::run(node, resources);
            let outcome = verdict.borrow_mut().take();
            if !matches!(outcome, Some(Ok(_))) {
                stopper.stop();
            }
            result.context("io_uring")?;
            Ok(outcome.transpose().map_err(|why| anyhow!(why))?.filter(|_| is_reported))
        };
        threads.push(std::thread::Builder::new().name(format!("core-{core}")).spawn(body)?);
    }
    conduct(args, hosts, &shared, &stopper, threads)
}

/// Starts the load of the threads, lets the OSDs settle after it, and collects the results.
fn conduct(
    args: &RadosArgs,
    hosts: &mut Hosts,
    shared: &Shared,
    stopper: &Stopper,
    threads: Vec<super::CoreThread<Outcome>>,
) -> anyhow::Result<Outcome> {
    let deferred = shared.start.open_when_complete(&threads, hosts, stopper).and_then(|()| {
        shared.end.open_after(&threads, stopper, || {
            let goes_on = || !threads.iter().any(|thread| thread.is_finished());
            let settle = |osds| args.settling().wait_for(osds, goes_on);
            let deferred = shared.osds.get().and_then(settle);
            // No host may remove its objects while the OSDs of another work on them.
            hosts.start_together()?;
            Ok(deferred)
        })
    });

    let outcome = super::join_cores(threads, Outcome::add);
    let deferred = deferred?.flatten();
    let mut outcome = outcome.with_context(|| format!("pool {}", args.pool))?;
    outcome.cost.deferred = deferred;
    Ok(outcome)
}

fn client_log(verbose: bool) -> runtime::LogSink {
    Box::new(move |_, level, text| {
        if verbose || level != LogLevel::Debug {
            super::say(level, text);
        }
    })
}

#[cfg(test)]
mod tests;
