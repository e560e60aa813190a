//! `kermes bench store`: what a store does on a device, without a cluster.

mod engine;
mod load;

use super::access::Access;
use super::age::AgeArgs;
use super::content;
use super::gate::Gate;
use super::hosts::Hosts;
use super::options::{BusyPollArgs, LoadArgs, OutputArgs};
use super::report::{Cpu, Report, object};
use super::runner::{Benchmark, Common};
use super::tally::{Measured, Unit};
use anyhow::{Context, anyhow, ensure};
use clap::{Args, ValueEnum};
use cli::connect::{human_bytes, parse_bytes};
use cli::daemon;
use engine::Engine;
use load::{Load, Outcome, Plan, Verdict};
use runtime::uring::{Polling, Resources, Ring};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use storetool::MkfsArgs;
use types::node::LogLevel;

/// Benchmark the object store on a device
///
/// Runs the store as an OSD does, with an io_uring and a CPU for each core, without a cluster or a
/// network. Each write is its own transaction and completes when it is durable.
///
/// The objects (4 MiB each) are written first, unless an earlier run left them. Then --depth operations
/// are kept in flight for --seconds. Write amplification is the bytes written to the device divided by
/// the bytes of the workload. It is at least 1; checkpoints and cleaning add to it. It settles only after
/// the device has been overwritten a few times: see --precondition.
///
/// Example with a file as the device:
///
///   fallocate -l 4G /tmp/device
///   kermes bench store --device /tmp/device --mkfs --workload randwrite
///   kermes bench store --device /tmp/device --workload randwrite --fill 87 --precondition
///
/// To compare with fio, use a second file that is written once (fio --rw=write --bs=1M), then
/// fio --ioengine=io_uring --direct=1 --sync=dsync --bs=4k --iodepth=32 --rw=write --filename=...
#[derive(Debug, Clone, Args)]
#[command(verbatim_doc_comment)]
pub struct StoreArgs {
    /// Block device or file that `kermes osd mkfs`, or --mkfs, has prepared
    #[arg(long, value_name = "PATH")]
    device: PathBuf,
    #[arg(long, value_enum)]
    workload: Workload,
    #[command(flatten)]
    load: LoadArgs,
    /// Total size of the objects (1G, ...). The default is 70% of the store's capacity; for omap it is 20%,
    /// and at most 64M
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    size: Option<u64>,
    #[command(flatten)]
    age: AgeArgs,
    /// Limit the metadata cache to this share of the objects' metadata. 10 is about what an OSD with the default memory
    /// has of a full 10 TB device
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(1..=100))]
    cache: Option<u8>,
    /// Verify the data that is read
    #[arg(long)]
    verify: bool,
    /// Number of store shards to use; with --mkfs, also the number to create [default: one for each core]
    #[arg(long, value_name = "N")]
    shards: Option<u16>,
    /// Number of cores; the shards, --depth and --rate are divided among them
    #[arg(long, value_name = "N", default_value_t = 1)]
    cores: u16,
    #[command(flatten)]
    poll: BusyPollArgs,
    /// Complete reads by polling the device (IOPOLL). NVMe needs the kernel parameter nvme.poll_queues=N
    #[arg(long)]
    polled_reads: bool,
    /// Create an empty store first
    #[arg(long)]
    mkfs: bool,
    /// Continue even if the device holds data; --mkfs overwrites it
    #[arg(long)]
    force: bool,
    /// First CPU to run on; the last ones by default
    #[arg(long, value_name = "CPU")]
    cpu: Option<usize>,
    /// Declare that the block device's write cache survives a power cut, and issue no flushes
    #[arg(long)]
    power_loss_protected: bool,
    /// Discard segments when they become free. As for `kermes osd`, the default is true for non-rotational
    /// block devices that support discard
    #[arg(long, value_name = "BOOL")]
    discard: Option<bool>,
    #[command(flatten)]
    output: OutputArgs,
}

impl StoreArgs {
    fn shards(&self) -> u16 {
        self.shards.unwrap_or(self.cores)
    }
}

/// What is done, by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Random reads
    Randread,
    /// Random overwrites
    Randwrite,
    /// 70% random reads, 30% random writes
    Mixed,
    /// Sequential reads, wrapping around after the last object
    Seqread,
    /// Sequential writes, wrapping around after the last object
    Seqwrite,
    /// Set random omap keys; --bs is the size of the value
    Omap,
    /// Only mount the store, which adds one empty record to the journal
    Mount,
}

impl Workload {
    /// The order of blocks; `None` for what knows no blocks.
    fn access(self) -> Option<Access> {
        Some(match self {
            Self::Randread => Access::Randread,
            Self::Randwrite => Access::Randwrite,
            Self::Mixed => Access::Mixed,
            Self::Seqread => Access::Seqread,
            Self::Seqwrite => Access::Seqwrite,
            Self::Omap | Self::Mount => return None,
        })
    }

    /// Whether the objects have to be there.
    fn needs_objects(self) -> bool {
        !matches!(self, Self::Seqwrite | Self::Omap | Self::Mount)
    }
}

impl Benchmark for StoreArgs {
    type Outcome = Outcome;

    fn common(&self) -> Common<'_> {
        Common { load: &self.load, output: &self.output, hosts: None }
    }

    fn load_mut(&mut self) -> &mut LoadArgs {
        &mut self.load
    }

    fn set_cores(&mut self, cores: u64) -> anyhow::Result<()> {
        ensure!(
            self.shards.is_some(),
            "a sweep of cores needs --shards, so that all runs use the same objects"
        );
        self.cores = cores.try_into()?;
        Ok(())
    }

    fn place_in_sweep(&mut self, is_first: bool, _is_last: bool) {
        self.mkfs &= is_first;
        self.age.precondition = self.age.precondition.filter(|_| is_first);
    }

    fn check(&self) -> anyhow::Result<()> {
        self.load.check()?;
        self.age.check()?;
        let cores = self.cores;
        ensure!(
            (1..=self.load.depth).contains(&cores.into()) && self.shards().is_multiple_of(cores),
            "--cores {cores}: must divide --shards, and not exceed --depth"
        );
        ensure!(
            self.workload.access().is_some()
                || (self.age.precondition.is_none() && self.cache.is_none()),
            "--precondition and --cache need a workload that reads or writes blocks"
        );
        content::check_block(self.load.bs)
    }

    fn signature(&self) -> String {
        self.load.signature()
    }

    fn measure(&self, _hosts: &mut Hosts) -> anyhow::Result<Outcome> {
        measure(self)
    }

    fn measured(outcome: &mut Outcome) -> &mut Measured {
        &mut outcome.measured
    }

    fn report<'a>(&'a self, outcome: &'a Outcome) -> Report<'a> {
        report(self, outcome)
    }
}

/// Builds the report of a run.
fn report<'a>(args: &'a StoreArgs, outcome: &'a Outcome) -> Report<'a> {
    let (measured, mount) = (&outcome.measured, &outcome.mount);
    let value = args.workload.to_possible_value().expect("no workload is hidden");
    let workload = value.get_name().to_owned();
    let asked = (measured.writes * args.load.bs) as f64;
    let amplification = (asked > 0.0).then(|| outcome.traffic.written as f64 / asked);
    let us_per_op = Some(measured.us_per_op(measured.cpu));
    let of = "of this process".to_owned();
    let ms = |duration: std::time::Duration| duration.as_secs_f64() * 1e3;
    let mut after = Vec::new();
    if let Some(factor) = amplification {
        let (written, read) =
            (human_bytes(outcome.traffic.written), human_bytes(outcome.traffic.read));
        after
            .push(format!("write ampl.  {factor:>12.2}   {written} to the device, {read} from it"));
    }
    if let Some(cache) = outcome.cache {
        let (limit, metadata) = (human_bytes(cache.limit), human_bytes(cache.metadata));
        after.push(format!("cache        {limit:>12}   for {metadata} of metadata"));
    }
    let steps: Vec<String> = outcome.room.utilisation.iter().map(u32::to_string).collect();
    after.push(format!(
        "segments     {:>12}   of {} free; record segments by live data, in steps of 10%: {}",
        outcome.room.segments_free,
        outcome.room.segments,
        steps.join(" ")
    ));
    Report {
        bench: "store",
        unit: Unit::Operations,
        headline: format!(
            "{workload}, {} each, queue depth {}{}, {} objects, store {:.0}% full{}",
            human_bytes(args.load.bs),
            args.load.depth,
            args.load.at_rate(),
            outcome.objects,
            outcome.utilisation * 100.0,
            args.age.words()
        ),
        load: &args.load,
        measured,
        has_latencies: true,
        cpu: vec![Cpu { name: "CPU per op", key: "cpu_us_per_op", us_per_op, of }],
        settings: args.age.add_to(object(json!({
            "workload": workload,
            "device": args.device,
            "shards": args.shards(),
            "cores": args.cores,
            "busy_poll_us": args.poll.busy_poll,
            "polled_reads": args.polled_reads,
            "verify": args.verify,
            "cache_percent": args.cache,
        }))),
        before: vec![format!(
            "mount        {:>12.1} ms, CPU {:.1} ms, {} read, {} records in {} of journal",
            ms(mount.elapsed),
            ms(mount.cpu),
            human_bytes(mount.read_bytes),
            mount.records,
            human_bytes(mount.journal_bytes)
        )],
        after,
        more: object(json!({
            "write_amplification": amplification,
            "device_writes_bytes": outcome.traffic.written,
            "device_reads_bytes": outcome.traffic.read,
            "device_writes_bytes_before": outcome.traffic_before.written,
            "objects": outcome.objects,
            "utilisation": outcome.utilisation,
            "segments": outcome.room.segments,
            "segments_free": outcome.room.segments_free,
            "utilisation_histogram": outcome.room.utilisation,
            "mount": {
                "ms": ms(mount.elapsed),
                "cpu_ms": ms(mount.cpu),
                "records": mount.records,
                "journal_bytes": mount.journal_bytes,
                "device_reads_bytes": mount.read_bytes,
            },
        })),
    }
}

fn measure(args: &StoreArgs) -> anyhow::Result<Outcome> {
    args.check()?;
    if args.mkfs {
        storetool::mkfs(&MkfsArgs {
            device: args.device.clone(),
            id: 0,
            fsid: daemon::new_uuid()?,
            osd_uuid: None,
            shards: Some(args.shards()),
            force: args.force,
        })?;
    }
    let (mut device, superblock) =
        storetool::open_store(&args.device, None).context("--mkfs creates a store")?;
    ensure!(
        (1..=superblock.shards).contains(&args.shards()),
        "--shards {}: the store has {}",
        args.shards(),
        superblock.shards
    );
    let superblock = storetool::prepare_for_writing(&device, superblock)?;
    if args.power_loss_protected && !device.set_power_loss_protected() {
        runtime::reportln!("{}", storetool::PROTECTED_FILE);
    }
    if !args.output.json && !args.output.fio_json && args.load.sweep.is_empty() {
        println!("{}: {}", describe(&args.device), device.describe());
        let part = superblock.device_bytes / superblock.shards as u64 * args.shards() as u64;
        let (used, all) = (args.shards(), superblock.shards);
        let cores =
            if args.cores == 1 { "one core".into() } else { format!("{} cores", args.cores) };
        println!("{used} of {all} shards of the store, {}, on {cores}", human_bytes(part));
    }
    let outcome = run_cores(args, &device, superblock);
    super::clear_line();
    outcome.map_err(|why| anyhow!("{}: {why:#}", describe(&args.device)))
}

/// Runs a load on each core, and returns what they have counted together.
fn run_cores(
    args: &StoreArgs,
    device: &runtime::device::Device,
    superblock: seastore::Superblock,
) -> anyhow::Result<Outcome> {
    let cores = usize::from(args.cores);
    let discard = args.discard.unwrap_or(device.is_worth_discarding());
    let polling = Polling { reads: args.polled_reads, ..args.poll.polling() };
    let cpu_latency = args.load.cpu_latency.open()?;
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let [checked, prepared] = [(); 2].map(|()| Arc::new(Gate::new(cores)));
    let (ports, stopper) = runtime::hop::mesh(cores)?;
    let mut threads = Vec::new();
    for (core, port) in ports.into_iter().enumerate() {
        let random = runtime::clock::seed()?;
        let [nonce, seed] =
            [0, 8].map(|at| u64::from_le_bytes(random[at..at + 8].try_into().expect("8 bytes")));
        let plan = Plan {
            workload: args.workload,
            load: LoadArgs {
                depth: (args.load.depth - core).div_ceil(cores),
                rate: args.load.rate.map(|rate| rate / cores as f64),
                ..args.load.clone()
            },
            size: args.size,
            age: args.age,
            cache_percent: args.cache,
            verify: args.verify,
            force: args.force,
            seed,
            core: core as u64,
            cores: cores as u64,
            checked: checked.clone(),
            prepared: prepared.clone(),
        };
        let shards: Vec<u16> = (0..args.shards()).skip(core).step_by(cores).collect();
        let cpu = Some(args.cpu.map_or(cpus - 1 - core % cpus, |first| first + core));
        let device = Some(device.try_clone()?);
        let (stopper, cpu_latency) = (stopper.clone(), cpu_latency.clone());
        // `None`: another core has failed.
        let body = move || -> anyhow::Result<Option<Outcome>> {
            let log = Box::new(move |_, level, text: &str| match core {
                _ if cores == 1 || level < LogLevel::Info => super::say(level, text),
                0 => super::say(level, &format!("core 0: {text}")),
                _ => {}
            });
            let resources = Resources {
                listeners: Vec::new(),
                device,
                port,
                cpu,
                rdma: None,
                cpu_latency,
                log,
            };
            let verdict = Verdict::default();
            let engine = Engine::new(superblock, &shards, nonce, discard);
            let load = Load::new(plan, engine, verdict.clone());
            let ring = Ring::open().map_err(std::io::Error::from);
            let result = ring.and_then(|ring| ring.with_polling(polling).run(load, resources));
            let outcome = verdict.borrow_mut().take();
            if !matches!(outcome, Some(Ok(_))) {
                stopper.stop();
            }
            result.context("io_uring")?;
            outcome.transpose().map_err(|why| anyhow!(why))
        };
        threads.push(std::thread::Builder::new().name(format!("core-{core}")).spawn(body)?);
    }
    Ok(super::join_cores(threads, Outcome::add)?.average(args.cores))
}

fn describe(path: &std::path::Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::OBJECT_BYTES;
    use clap::Parser;
    use runtime::device::Device;
    use seastore::{IoCompletion, Store, StoreConfig, StoreEffect, Transaction, TxnOp};

    #[derive(Debug, Parser)]
    struct Command {
        #[command(flatten)]
        args: StoreArgs,
    }

    /// A file of its own for each test, gone with it.
    struct Scratch(tempfile::TempPath);
    impl Scratch {
        fn new(name: &str) -> Self {
            let file = tempfile::NamedTempFile::with_prefix(name).unwrap();
            file.as_file().set_len(64 << 20).unwrap();
            Self(file.into_temp_path())
        }
        fn args(&self, more: &str) -> StoreArgs {
            let path = self.0.to_str().expect("a name of our own");
            let seconds = match more.contains("--seconds") {
                true => "--warm-up 0",
                false => "--warm-up 0 --seconds 1",
            };
            let words = ["bench", "--device", path].into_iter();
            let words = words.chain(seconds.split_whitespace()).chain(more.split_whitespace());
            Command::try_parse_from(words).unwrap().args
        }
        fn run(&self, more: &str) -> anyhow::Result<Outcome> {
            measure(&self.args(more))
        }
    }

    #[test]
    fn each_workload_does_what_it_says() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("workloads");
        let written = file.run("--mkfs --shards 2 --workload randwrite --depth 4").unwrap();
        assert!(written.measured.writes > 0 && written.measured.reads == 0, "{written:?}");
        assert!(written.traffic.written >= written.measured.writes * 4096);
        assert_eq!(written.measured.latency_ns.len(), written.measured.writes);
        assert!((0.4..0.8).contains(&written.utilisation), "{}", written.utilisation);
        // It finds the objects of the run before, in both shards, and knows each byte.
        let read = file.run("--shards 2 --workload randread --verify --bs 16k").unwrap();
        assert!(read.measured.reads > 0 && read.measured.writes == 0, "{read:?}");
        // But for a checkpoint of what the run before left.
        assert!(read.traffic.written < written.traffic.written);
        assert_eq!(read.objects, written.objects);
        let mixed = file.run("--shards 2 --workload mixed --verify --size 8M").unwrap();
        assert!(
            mixed.measured.reads > mixed.measured.writes && mixed.measured.writes > 0,
            "{mixed:?}"
        );
        // What is past --size is removed.
        assert_eq!(mixed.objects, 2);
        assert!(mixed.utilisation < written.utilisation / 2.0, "{}", mixed.utilisation);
        let omap = file.run("--shards 2 --workload omap --bs 512").unwrap();
        assert!(omap.measured.writes > 0 && omap.measured.reads == 0, "{omap:?}");
    }

    #[test]
    fn two_cores_write_the_objects_that_one_core_reads() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("cores");
        let two = file.run("--mkfs --cores 2 --busy-poll 50 --workload mixed --size 12M").unwrap();
        let one = file.run("--shards 2 --workload randread --verify --size 12M").unwrap();
        assert_eq!((two.objects, two.room.segments), (3, one.room.segments));
        assert!((two.utilisation - one.utilisation).abs() < 0.05, "{two:?} {one:?}");
        assert!(one.traffic_before.written < OBJECT_BYTES, "{one:?}");
        let pg = types::PgId { pool: types::PoolId(3), seed: 0 };
        submit(&file.0, TxnOp::CreateCollection { pg, bits: 3 });
        for (more, why) in [("--cores 2", "placement group"), ("--cores 2 --shards 3", "divide")] {
            let refused = file.run(&format!("--workload mixed {more}")).unwrap_err().to_string();
            assert!(refused.contains(why), "{refused}");
        }
    }

    #[test]
    fn a_store_is_filled_and_preconditioned_before_the_measurement() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("aged");
        let load = "--workload randread --depth 4 --verify";
        let new = file.run(&format!("--mkfs --fill 80 {load}")).unwrap();
        assert!((0.7..=0.8).contains(&new.utilisation), "{}", new.utilisation);
        assert!(new.traffic_before.written < 2 * new.objects * OBJECT_BYTES, "{new:?}");
        let aged = file.run(&format!("--fill 80 --precondition 0.5 --cache 10 {load}")).unwrap();
        assert_eq!(aged.objects, new.objects);
        assert!(aged.traffic_before.written > aged.objects * OBJECT_BYTES / 2, "{aged:?}");
        let cache = aged.cache.unwrap();
        assert!(cache.metadata > 0 && cache.limit < 1 << 20, "{cache:?}");
    }

    #[test]
    fn intervals_add_up_to_the_run_and_are_drawn() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("intervals");
        let outcome =
            file.run("--mkfs --workload randwrite --size 16M --seconds 3 --interval 1").unwrap();
        let series = &outcome.measured.series;
        assert!((1..=3).contains(&series.len()), "{series:?}");
        assert!(series.windows(2).all(|w| w[0].seconds < w[1].seconds));
        let longest = outcome.measured.latency_ns.max() as f64 / 1e3;
        // A busy device may stall for a whole interval, which has no figures then.
        let stalled =
            |part: &crate::tally::Interval| part.iops == 0.0 && part.write_amplification.is_none();
        assert!(!series.iter().all(stalled), "{series:?}");
        for part in series.iter().filter(|p| !stalled(p)) {
            assert!(part.iops > 0.0 && part.write_amplification.unwrap() >= 1.0, "{part:?}");
            assert!(part.p50_us <= part.p99_us && part.p99_us <= part.max_us, "{part:?}");
            assert!(part.max_us <= longest * 1.01, "{part:?}");
        }
        let written = outcome.measured.writes as f64 * 4096.0 / (16 << 20) as f64;
        assert!(series.last().unwrap().overwrites <= written);
        let args = file.args("--workload randwrite --seconds 3 --interval 1");
        let report = report(&args, &outcome);
        let image = report.image().draw().unwrap();
        assert!(image.contains("full overwrites of the data"), "{image}");
        assert!(image.contains("write amplification") && !image.contains("NaN"), "{image}");
        let json = report.json();
        assert!(json["write_amplification"].as_f64().unwrap() >= 1.0, "{json}");
        let first = series.iter().position(|p| !stalled(p)).unwrap();
        assert!(json["series"][first]["write_amplification"].as_f64().unwrap() >= 1.0, "{json}");
        assert!(report.text().contains("overwrites"), "{}", report.text());
    }

    #[test]
    fn what_is_not_read_as_written_is_said() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("verify");
        file.run("--mkfs --workload seqwrite --size 4M").unwrap();
        let o = engine::object_name(0);
        let data = bytes::Bytes::from(vec![7; OBJECT_BYTES as usize]);
        submit(&file.0, TxnOp::Write { o, offset: 0, data });
        file.run("--workload randread --size 4M").unwrap();
        let wrong = file.run("--workload randread --size 4M --verify").unwrap_err().to_string();
        assert!(wrong.ends_with("the data differs from what was written"), "{wrong}");
    }

    #[test]
    fn mistakes_are_refused_in_one_sentence() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("mistakes");
        let refused = |more: &str, why: &str| {
            let text = format!("{:#}", file.run(more).unwrap_err());
            assert!(text.contains(why), "{more}: {text}");
        };
        refused("--workload randread", "--mkfs creates a store: ");
        refused("--workload randread --bs 5000", "power of two");
        refused("--workload randread --depth 0", "--depth 0");
        refused("--workload randread --precondition 0", "--precondition 0");
        refused("--workload omap --precondition", "reads or writes blocks");
        file.run("--mkfs --workload seqwrite --size 4M").unwrap();
        refused("--workload seqwrite --shards 2", "the store has 1");
        refused("--workload seqwrite --size 1G", "the store holds up to");
        refused("--mkfs --workload seqwrite", "--force overwrites it");
    }

    #[test]
    fn somebodys_placement_groups_are_left_alone() {
        runtime::skip_without_io_uring!();
        let file = Scratch::new("foreign");
        file.run("--mkfs --workload seqwrite --size 4M").unwrap();
        let pg = types::PgId { pool: types::PoolId(3), seed: 1 };
        submit(&file.0, TxnOp::CreateCollection { pg, bits: 3 });
        let refused = file.run("--workload seqwrite --size 4M").unwrap_err().to_string();
        assert!(refused.contains("the store holds placement group 3.1"), "{refused}");
        file.run("--workload seqwrite --size 4M --force").unwrap();
    }

    /// One transaction, by a program that is no bench.
    fn submit(path: &std::path::Path, op: TxnOp) {
        let (device, superblock) = storetool::open_store(path, None).unwrap();
        let mut store = Store::open(StoreConfig::new(superblock, 0, 1));
        let mut fx = Vec::new();
        store.mount(&mut fx);
        settle(&mut store, &device, fx);
        store.submit(Transaction::from(vec![op]), 1).unwrap();
        let mut fx = Vec::new();
        store.end_of_turn(&mut fx);
        settle(&mut store, &device, fx);
        assert!(store.is_idle());
    }

    fn settle(store: &mut Store, device: &Device, mut fx: Vec<StoreEffect>) {
        while !fx.is_empty() || store.wants_turn() {
            for effect in std::mem::take(&mut fx) {
                let done = match effect {
                    StoreEffect::Read { io, offset, len } => {
                        IoCompletion::Read { io, result: device.read(offset, len) }
                    }
                    StoreEffect::Write { io, offset, buf, durable } => {
                        IoCompletion::Write { io, result: device.write(offset, &buf, durable) }
                    }
                    StoreEffect::Flush { io } => IoCompletion::Flush { io, result: device.flush() },
                    StoreEffect::Discard { io, offset, len } => {
                        IoCompletion::Discard { io, result: device.discard(offset, len) }
                    }
                    StoreEffect::Zone { .. } | StoreEffect::ReportZones { .. } => {
                        panic!("not a zoned device")
                    }
                };
                store.on_io(done, &mut Vec::new(), &mut fx);
            }
            store.end_of_turn(&mut fx);
        }
    }
}
