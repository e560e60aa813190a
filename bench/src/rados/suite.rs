//! The standard suite: the loads of docs/performance.md, first on a new pool, then with many images, and last on a full
//! and overwritten pool.

use super::cost::{Cost, Meter, SettleArgs};
use super::fleet::{BUSY_IMAGES, Fleet, GUEST_IOPS, IMAGES};
use super::load::Outcome;
use super::osds::Osds;
use super::{RadosArgs, measure, report};
use crate::access::Access;
use crate::age::AgeArgs;
use crate::content::OBJECT_BYTES;
use crate::hosts::{Hosts, HostsArgs};
use crate::options::{CoresArgs, CpuLatencyArgs, LoadArgs, OutputArgs};
use crate::plot::Image;
use crate::report::{Report, cell, object};
use crate::runner::Benchmark;
use crate::tally::Tally;
use anyhow::ensure;
use clap::Args;
use cli::connect::{ConnectArgs, human_bytes, parse_bytes};
use cli::rdma::TransportArgs;
use serde::Serialize;
use serde_json::Value;
use std::time::Duration;

/// The new pool holds this fraction of the aged pool's data, which is 17% of its capacity by default.
const NEW_DIVISOR: u64 = 5;
const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

#[derive(Debug, Clone, Args)]
pub struct SuiteArgs {
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub transport: TransportArgs,
    /// Fill the pool to this share of its capacity for the aged loads. The new loads use a fifth of that
    #[arg(long, value_name = "PERCENT", default_value_t = 87, value_parser = clap::value_parser!(u8).range(1..=95))]
    pub fill: u8,
    /// The size of the data of all hosts together, instead of --fill. Other pools may then hold data
    #[arg(long, value_name = "SIZE", conflicts_with = "fill", value_parser = parse_bytes)]
    pub size: Option<u64>,
    /// Overwrite the data N times with 4 KiB random writes before the aged loads
    #[arg(long, value_name = "N", default_value_t = 2.0)]
    pub precondition: f64,
    /// Independent clients on each host, as fio's numjobs. Loads at queue depth 1 use one
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: u16,
    /// How long to measure each load
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    pub seconds: u64,
    /// Seconds without load before the reads that follow a rest
    #[arg(long, value_name = "N", default_value_t = 300)]
    pub rest: u64,
    #[command(flatten)]
    pub settle: SettleArgs,
    /// Run the whole suite N times, and report the median and the range of each figure
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    pub rounds: u16,
    #[command(flatten)]
    pub cpu_latency: CpuLatencyArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    New,
    /// Many images on a new pool.
    Fleet,
    /// Thin images, clones and snapshots on a new pool, which `rig::guests` runs.
    Guests,
    Aged,
}

/// What precedes a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum After {
    /// The stage's objects are written, and in the aged stage overwritten at random.
    Preparation,
    /// Whatever ran before.
    Anything,
    /// Random writes have just ended, so the load begins without a ramp time.
    RandomWrites,
    /// The cluster is left idle, and can make its data contiguous.
    Rest,
}

/// One load of the suite.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    pub stage: Stage,
    access: Access,
    bs: u64,
    depth: usize,
    after: After,
    fleet: Option<Fleet>,
}

const fn step(stage: Stage, access: Access, bs: u64, depth: usize, after: After) -> Step {
    Step { stage, access, bs, depth, after, fleet: None }
}

const fn fleet(fleet: Fleet, access: Access, depth: usize, after: After) -> Step {
    Step { fleet: Some(fleet), ..step(Stage::Fleet, access, 4 * KIB, depth, after) }
}

/// Small writes come last in the new stage because they age it, and large writes in the aged one because they undo that.
pub const STEPS: [Step; 20] = [
    step(Stage::New, Access::Seqread, 4 * MIB, 4, After::Preparation),
    step(Stage::New, Access::Randread, 64 * KIB, 16, After::Anything),
    step(Stage::New, Access::Randread, 4 * KIB, 32, After::Anything),
    step(Stage::New, Access::Randread, 4 * KIB, 1, After::Anything),
    step(Stage::New, Access::Randwrite, 4 * MIB, 4, After::Anything),
    step(Stage::New, Access::Randwrite, 4 * KIB, 1, After::Anything),
    step(Stage::New, Access::Randwrite, 4 * KIB, 32, After::Anything),
    fleet(Fleet::Equal, Access::Randread, 8, After::Preparation),
    fleet(Fleet::Light, Access::Mixed, 8, After::Anything),
    fleet(Fleet::Equal, Access::Mixed, 8, After::Anything),
    fleet(Fleet::BusyAmongLight, Access::Mixed, 128, After::Anything),
    fleet(Fleet::LightBesideBusy, Access::Mixed, 128, After::Anything),
    step(Stage::Aged, Access::Randwrite, 4 * KIB, 32, After::Preparation),
    step(Stage::Aged, Access::Randread, 64 * KIB, 16, After::RandomWrites),
    step(Stage::Aged, Access::Randwrite, 4 * KIB, 32, After::Anything),
    step(Stage::Aged, Access::Seqread, 4 * MIB, 4, After::RandomWrites),
    step(Stage::Aged, Access::Seqread, 4 * MIB, 4, After::Rest),
    step(Stage::Aged, Access::Randread, 64 * KIB, 16, After::Anything),
    step(Stage::Aged, Access::Randread, 4 * KIB, 32, After::Anything),
    step(Stage::Aged, Access::Randwrite, 4 * MIB, 4, After::Anything),
];

impl Step {
    fn title(&self) -> String {
        let size = human_bytes(self.bs).replace(".0", "");
        let access = match self.access {
            Access::Randread => "random reads",
            Access::Randwrite => "random writes",
            Access::Seqread => "sequential reads",
            Access::Seqwrite => "sequential writes",
            Access::Mixed => "random reads and writes",
        };
        let after = match self.after {
            After::Preparation if self.stage == Stage::Aged => ", after preconditioning",
            After::Preparation | After::Anything => "",
            After::RandomWrites => ", at once after random writes",
            After::Rest => ", after a rest",
        };
        let (depth, light) = (self.depth, usize::from(IMAGES) - BUSY_IMAGES);
        match self.fleet {
            None => format!("{size} {access}, depth {depth}{after}"),
            Some(Fleet::Equal) => format!("{size} {access}, {IMAGES} images at depth {depth}"),
            Some(Fleet::Light) => format!("{size} {access}, {IMAGES} images of {GUEST_IOPS} IOPS"),
            Some(Fleet::BusyAmongLight) => {
                format!("{size} {access}, {BUSY_IMAGES} images at depth {depth}")
            }
            Some(Fleet::LightBesideBusy) => {
                format!("{size} {access}, {light} light images beside them")
            }
        }
    }
}

/// The result of one step.
pub struct Row {
    pub stage: Stage,
    pub title: String,
    /// The heading and the value of each figure.
    pub figures: Vec<(String, String)>,
    /// The charts, as SVG.
    pub image: String,
    /// Its charts are shown without a click.
    pub is_main: bool,
    pub cost: Cost,
    /// What `kermes bench rados --json` prints, without the pool's name.
    pub json: Value,
}

impl Row {
    pub fn new(
        stage: Stage,
        title: String,
        report: &Report<'_>,
        cost: Cost,
    ) -> anyhow::Result<Self> {
        let device_kib = cost.device_bytes_per_op(report.measured).map(|bytes| bytes / 1024.0);
        let more = [
            ("p50 us", report.us(0.5)),
            ("device KiB", device_kib),
            ("CPUs busy %", Some(100.0 * cost.cpus_busy)),
        ];
        let mut figures = report.summary();
        figures.extend(more.map(|(heading, value)| (heading.to_owned(), cell(value))));

        let mut json = object(report.json());
        json.remove("pool");
        let image = Image { title: &title, ..report.image() }.draw()?;
        Ok(Self { stage, title, figures, image, is_main: false, cost, json: json.into() })
    }
}

/// The suite as one host runs it.
pub struct Suite<'a> {
    args: &'a SuiteArgs,
    pool: &'a str,
    /// The objects of each client host in the aged stage.
    objects: u64,
}

impl SuiteArgs {
    pub fn check(&self) -> anyhow::Result<()> {
        self.age().check()
    }

    fn age(&self) -> AgeArgs {
        AgeArgs { fill: Some(self.fill), precondition: Some(self.precondition) }
    }

    /// Returns the size of the aged stage's data in a pool of this capacity.
    pub fn bytes(&self, capacity: u64) -> u64 {
        self.size.or(self.age().size(capacity)).unwrap_or_default()
    }

    pub fn load(&self, bs: u64, depth: usize, warm_up: u64) -> LoadArgs {
        let Self { seconds, cpu_latency, .. } = *self;
        LoadArgs {
            bs,
            depth,
            rate: None,
            seconds,
            warm_up,
            interval: None,
            sweep: Vec::new(),
            cpu_latency,
        }
    }

    /// Describes the options that must be the same on all hosts.
    pub fn signature(&self) -> String {
        let Self { fill, size, precondition, jobs, seconds, rest, rounds, .. } = self;
        let size = size.map_or(format!("--fill {fill}"), |size| format!("--size {size}"));
        format!(
            "{size} --precondition {precondition} --jobs {jobs} --seconds {seconds} --rest {rest} \
             --settle {} --rounds {rounds}",
            self.settle.settle
        )
    }
}

impl<'a> Suite<'a> {
    /// Divides `bytes` among the client hosts.
    pub fn new(
        args: &'a SuiteArgs,
        pool: &'a str,
        bytes: u64,
        clients: u64,
    ) -> anyhow::Result<Self> {
        let least = NEW_DIVISOR * OBJECT_BYTES * u64::from(args.jobs) * clients;
        ensure!(
            bytes >= least,
            "{} of data are too little: {clients} hosts with --jobs {} need {}",
            human_bytes(bytes),
            args.jobs,
            human_bytes(least)
        );
        let suite = Self { args, pool, objects: bytes / clients / OBJECT_BYTES };
        (0..STEPS.len()).try_for_each(|index| suite.options(index).check())?;
        Ok(suite)
    }

    /// Returns the bytes of each client host in a stage.
    pub fn bytes(&self, stage: Stage) -> u64 {
        let objects = match stage {
            Stage::New | Stage::Guests => self.objects / NEW_DIVISOR,
            Stage::Fleet => (self.objects / NEW_DIVISOR).max(IMAGES.into()),
            Stage::Aged => self.objects,
        };
        objects * OBJECT_BYTES
    }

    /// Returns the options of `kermes bench rados` that run a step. The last step of a stage removes its objects.
    fn options(&self, index: usize) -> RadosArgs {
        let Step { stage, access, bs, depth, after, fleet } = STEPS[index];
        let is_first = after == After::Preparation;
        let precondition = (is_first && stage == Stage::Aged).then_some(self.args.precondition);
        // The next load needs the steady state, in which a load leaves as much work as it finds.
        let is_steady = STEPS.get(index + 1).is_some_and(|next| next.after == After::RandomWrites);
        RadosArgs {
            poisson: false,
            settle: if is_steady { SettleArgs::NEVER } else { self.args.settle },
            connect: self.args.connect.clone(),
            transport: self.args.transport.clone(),
            pool: self.pool.to_owned(),
            workload: access,
            load: self.args.load(bs, depth, u64::from(after != After::RandomWrites)),
            objects: self.bytes(stage) / OBJECT_BYTES,
            size: None,
            age: AgeArgs { fill: None, precondition },
            cores: CoresArgs { cores: 1, cpu_first: None },
            jobs: fleet.map_or(if depth == 1 { 1 } else { self.args.jobs }, |_| IMAGES),
            fleet,
            prefill: false,
            is_prepared: !is_first,
            map_addresses: false,
            verify: false,
            cleanup: STEPS.get(index + 1).is_none_or(|next| next.stage != stage),
            pids: None,
            output: OutputArgs::default(),
            hosts: HostsArgs::default(),
        }
    }

    /// Runs a step on a client host. On the leader, the result is that of all hosts.
    pub fn run(&self, index: usize, hosts: &mut Hosts) -> anyhow::Result<Row> {
        let (step, options) = (STEPS[index], self.options(index));
        if step.after == After::Rest {
            std::thread::sleep(Duration::from_secs(self.args.rest));
        }
        let mut outcome = measure(&options, hosts)?;
        crate::clear_line();
        hosts.merge(&mut outcome.measured)?;
        let cost = outcome.cost.of_all_hosts(hosts, &outcome.osds)?;
        // The OSDs work for all hosts, whose operations only the leader has counted.
        let has_all = hosts.index() == 0 && step.fleet.is_none_or(Fleet::reports_all);
        let outcome = Outcome { cost: cost.known_if(has_all), ..outcome };
        let row = Row::new(step.stage, step.title(), &report(&options, &outcome), outcome.cost)?;
        let is_small_and_deep = (step.bs, step.depth) == (4 * KIB, 32);
        Ok(Row { is_main: is_small_and_deep || step.fleet == Some(Fleet::Light), ..row })
    }

    /// Follows a step on a host without load, and contributes its cost there.
    pub fn observe(&self, index: usize, hosts: &mut Hosts, osds: &Osds) -> anyhow::Result<()> {
        let options = self.options(index);
        let load = &options.load;
        hosts.start_together()?;
        std::thread::sleep(load.warm_up());
        let meter = Meter::start(osds);
        std::thread::sleep(load.duration());
        let mut cost = meter.stop(osds);
        cost.deferred = options.settling().wait_for(osds, || true);

        hosts.start_together()?;
        hosts.merge(&mut Tally::new(load.interval()).measured().clone())?;
        cost.of_all_hosts(hosts, osds).map(drop)
    }
}
