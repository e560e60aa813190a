//! Runs simulated clusters.
//!
//! `sim 123` replays one seed; `sim --seeds 1000` runs many. Exit code 1 when a world fails; what
//! failed is printed with its seed. `sim --large` runs one world of hundreds of OSDs, `sim --papers docs/scale.md` rewrites
//! the figures of that page, and `sim --scale 10000` measures what the maps of 10,000 OSDs cost the monitors.

use clap::{Parser, ValueEnum};
use sim::cluster::Outcome;
use sim::plan::{Fault, Plan, Program};
use sim::scenario::run;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;
use types::node::LogLevel;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulated clusters under chaos: each seed is one world, and the same world every time.
#[derive(Debug, Parser)]
#[command(name = "sim")]
struct Args {
    /// Replay this seed.
    seed: Option<u64>,
    /// Run N seeds, from --first on.
    #[arg(long, value_name = "N", default_value_t = 20, conflicts_with = "seed")]
    seeds: u64,
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    first: u64,
    /// Pass over seeds whose devices do not fill up.
    #[arg(long, conflicts_with_all = ["seed", "story"])]
    full: bool,
    /// Pass over seeds whose pool keeps its number of PGs.
    #[arg(long, conflicts_with = "seed")]
    pg_num: bool,
    /// Pass over seeds whose pool is not erasure-coded.
    #[arg(long, conflicts_with_all = ["seed", "story"])]
    erasure: bool,
    /// Pass over seeds whose drives do not fail freely.
    #[arg(long, conflicts_with_all = ["seed", "story"])]
    drives: bool,
    /// Pass over seeds in which no block rots.
    #[arg(long, conflicts_with_all = ["seed", "story", "drives"])]
    rot: bool,
    /// Pass over seeds in which no image is backed up, mirrored or migrated.
    #[arg(long, conflicts_with_all = ["seed", "story", "drives", "full"])]
    backups: bool,
    /// Run small worlds: one PG, two objects and dense faults.
    #[arg(long, group = "story")]
    small: bool,
    /// Run worlds in which objects are unfound until a lost OSD returns.
    #[arg(long, group = "story")]
    unfound: bool,
    /// Run worlds in which the only complete replica is lost during a recovery.
    #[arg(long, group = "story")]
    sole_replica: bool,
    /// Run worlds in which nothing fails and the operator moves PGs.
    #[arg(long, group = "story")]
    drain: bool,
    /// Run worlds in which hosts use an image through two NVMe-oF gateways.
    #[arg(long, group = "story")]
    nvmeof: bool,
    /// Run worlds that measure fair shares and limits; `--log short` prints the figures.
    #[arg(long, group = "story")]
    shares: bool,
    /// Run worlds that measure the scheduler with many images; `--seeds 60` covers all mixes, and `--log short` prints the figures.
    #[arg(long, group = "story")]
    fleet: bool,
    /// Run worlds in which one disk, link or host turns slow or stuck; `--log short` prints what clients notice.
    #[arg(long, group = "story")]
    sick: bool,
    /// Run worlds in which a whole host goes silent; `--log short` prints the pauses.
    #[arg(long, group = "story")]
    hosts: bool,
    /// Run worlds of two rooms in stretch mode; `--log short` prints the pauses.
    #[arg(long, group = "story")]
    rooms: bool,
    /// Run worlds with uneven loads and no fault, in which no OSD may be set aside.
    #[arg(long, group = "story")]
    healthy: bool,
    /// Print how many worlds have reached each rare state.
    #[arg(long)]
    coverage: bool,
    /// Run each seed twice and compare the hashes of their traces.
    #[arg(long)]
    twice: bool,
    /// Print the hash of each seed's trace, to compare it with another run.
    #[arg(long)]
    traces: bool,
    /// Run one world of many OSDs in racks instead, and print what each of its events costs.
    #[arg(long, group = "many", conflicts_with_all = ["seeds", "first", "twice", "scale"])]
    large: bool,
    /// Repeat the papers' experiments instead, and rewrite the tables and charts of this page.
    #[arg(long, group = "many", value_name = "PAGE", conflicts_with_all = ["seed", "seeds", "first", "twice", "scale"])]
    papers: Option<PathBuf>,
    /// The size of the world of --large, or of the largest cluster of --papers.
    #[arg(long, requires = "many", default_value_t = 320, value_parser = clap::value_parser!(u32).range(10..=5000))]
    osds: u32,
    /// Run real monitors with models of N OSDs instead, and print what their maps cost.
    #[arg(long, value_name = "OSDS", conflicts_with_all = ["seed", "seeds", "first", "twice"])]
    scale: Option<u32>,
    /// Print what processes log: not at all, one line per state change, or everything.
    #[arg(long, value_enum, default_value_t = Log::None)]
    log: Log,
}

impl Args {
    /// The function that runs the chosen kind of world.
    fn world(&self) -> fn(u64, LogLevel) -> Outcome {
        match self {
            Args { small: true, .. } => sim::scenario::run_small,
            Args { unfound: true, .. } => sim::unfound::run,
            Args { sole_replica: true, .. } => sim::unfound::run_sole_replica,
            Args { drain: true, .. } => sim::drain::run,
            Args { nvmeof: true, .. } => sim::gateways::run,
            Args { shares: true, .. } => sim::shares::run,
            Args { fleet: true, .. } => sim::shares::fleet::run,
            Args { sick: true, .. } => sim::sick::stories::run,
            Args { hosts: true, .. } => sim::sites::hosts::run,
            Args { rooms: true, .. } => sim::sites::rooms::run,
            Args { healthy: true, .. } => sim::sick::healthy::run,
            _ => run,
        }
    }

    fn is_ordinary(&self) -> bool {
        let is_story = self.small
            || self.sick
            || self.hosts
            || self.rooms
            || self.healthy
            || self.unfound
            || self.sole_replica
            || self.nvmeof
            || self.drain
            || self.shares;
        let is_selection =
            self.full || self.pg_num || self.erasure || self.drives || self.rot || self.backups;
        !(is_selection || is_story)
    }

    fn selects(&self, plan: &Plan) -> bool {
        (!self.full || plan.habits.full)
            && (!self.pg_num || plan.splits)
            && (!self.erasure || plan.erasure.is_some())
            && (!self.drives || plan.drives.is_some())
            && (!self.rot || plan.faults.contains(&Fault::Rot))
            && (!self.backups
                || plan.programs.iter().any(|it| {
                    matches!(
                        it,
                        Program::Backups
                            | Program::Mirroring
                            | Program::Schedules
                            | Program::Migrations
                    )
                }))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Log {
    None,
    Short,
    All,
}

/// Failures of one seed among many that are printed: the first ones tell the most.
const FAILURES_SHOWN: usize = 8;

/// The world that is running, for the message of a panic.
static SEED: AtomicU64 = AtomicU64::new(0);

fn main() -> ExitCode {
    let args = Args::parse();
    let level = match args.log {
        Log::None => LogLevel::Error,
        Log::Short => LogLevel::Info,
        Log::All => LogLevel::Debug,
    };
    if let Some(osds) = args.scale {
        let work_time = sim::scale::WorkTime::Measured;
        let figures =
            sim::scale::run(osds.max(10), work_time, level, |figure| println!("{figure}"));
        return ExitCode::from(u8::from(!figures.iter().all(sim::scale::Figure::holds)));
    }
    if args.large {
        return run_large(args.seed.unwrap_or(0), level, args.osds);
    }
    if let Some(page) = &args.papers {
        let ended = sim::papers::run(page, args.osds, level);
        return ExitCode::from(u8::from(ended.inspect_err(|error| eprintln!("{error}")).is_err()));
    }
    run_seeds(&args, level)
}

fn run_seeds(args: &Args, level: LogLevel) -> ExitCode {
    let seeds = match args.seed {
        Some(seed) => seed..seed + 1,
        None => args.first..args.first + args.seeds,
    };
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        println!("seed {}: panic", SEED.load(Relaxed));
        usual(panic)
    }));
    let run = args.world();
    let begin = Instant::now();
    let (mut failed, mut events, mut answered, mut crashes) = (0u64, 0u64, 0u64, 0u64);
    let (mut refused, mut lost, mut snapshots) = (0, 0, 0);
    let mut campaign = sim::rare::Campaign::default();
    let count = seeds.end - seeds.start;
    if (args.coverage || count >= sim::rare::CAMPAIGN_SEEDS_MIN && !args.small)
        && let Err(error) = campaign.demand_bounds()
    {
        eprintln!("cannot list the bounds in the source: {error}");
        return ExitCode::FAILURE;
    }
    let seeds = (seeds.start..).filter(|seed| args.selects(&Plan::ordinary(*seed)));
    for (done, seed) in (0..count).zip(seeds) {
        if done > 0 && done.is_multiple_of(if args.small { 5000 } else { 100 }) {
            eprintln!("{done} of {count} done, {failed} failed");
        }
        SEED.store(seed, Relaxed);
        let mut outcome = run(seed, level);
        if args.twice && outcome.failures.is_empty() {
            let again = run(seed, LogLevel::Error);
            if again.trace_hash != outcome.trace_hash {
                outcome.failures.push(format!(
                    "two runs differ: trace {:08x} and {:08x}",
                    outcome.trace_hash, again.trace_hash
                ));
            }
        }
        campaign.add(&outcome.coverage);
        events += outcome.events;
        answered += outcome.answered;
        refused += outcome.refused;
        snapshots += outcome.snapshots;
        lost += outcome.lost;
        crashes += outcome.crashes as u64;
        if args.seed.is_some() || args.traces || !outcome.failures.is_empty() {
            print(&outcome, if args.seed.is_some() { usize::MAX } else { FAILURES_SHOWN });
        }
        failed += u64::from(!outcome.failures.is_empty());
    }
    println!(
        "{count} seeds, {failed} failed; {events} events, {answered} operations answered \
         ({refused} refused), {snapshots} snapshots whole, {lost} objects lost, {crashes} crashes, {:.1} s",
        begin.elapsed().as_secs_f64()
    );
    for (state, worlds) in campaign.counts().iter().filter(|_| args.coverage) {
        println!("{worlds:6} {state:?}");
    }
    let missed = if args.is_ordinary() { campaign.missed() } else { Vec::new() };
    missed.iter().for_each(|state| println!("no world has reached {state:?}"));
    ExitCode::from(u8::from(failed > 0 || !missed.is_empty()))
}

fn run_large(seed: u64, level: LogLevel, osds: u32) -> ExitCode {
    println!("{}", sim::large::Cost::HEADING);
    let size = sim::large::Size { osds, replicas_per_osd: 100 };
    let outcome = sim::large::run(seed, level, size, |cost| println!("{cost}"));
    print(&outcome, usize::MAX);
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    if let Some(peak) = status.lines().find_map(|line| line.strip_prefix("VmHWM:")) {
        println!("peak memory: {}", peak.trim());
    }
    ExitCode::from(u8::from(!outcome.failures.is_empty()))
}

fn print(outcome: &Outcome, shown: usize) {
    for line in outcome.tail.iter().filter(|_| shown > FAILURES_SHOWN) {
        println!("{line}");
    }
    println!(
        "seed {} trace {:08x}: {} events, {} operations answered, {} crashes",
        outcome.seed, outcome.trace_hash, outcome.events, outcome.answered, outcome.crashes
    );
    for failure in outcome.failures.iter().take(shown) {
        println!("seed {}: {failure}", outcome.seed);
    }
    let more = outcome.failures.len().saturating_sub(shown);
    if more > 0 {
        println!("seed {}: {more} more failures", outcome.seed);
    }
}
