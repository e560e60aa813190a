//! `kermes demo`: a cluster, a file, a benchmark, in under a minute.

mod disk;

use super::connect::{ConnectArgs, Pool, block_on};
use super::{dev, osd};
use anyhow::{Context, ensure};
use bench::rados_bench::{BenchArgs, Pattern, Summary, measure};
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const OSDS: u32 = 3;
const BLOCK: u64 = 4096;
/// How long each of the disk's own workloads runs.
const BASELINE_DURATION: Duration = Duration::from_secs(1);

/// Start a cluster, store a file and read it back, run a benchmark, and stop.
///
/// Runs three OSDs on sparse files with three replicas of each object, and prints each command as a user
/// would type it. The disk is also measured by itself, for comparison. The cluster's directory is removed
/// at the end, also after Ctrl-C. If the directory already holds a cluster, that cluster is used and kept.
#[derive(Debug, Args)]
pub struct DemoArgs {
    /// Directory for the cluster; by default a new one in the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Duration of each workload, in seconds.
    #[arg(long, value_name = "N", default_value_t = 10)]
    seconds: u64,
    /// Queue depth: the number of operations in flight.
    #[arg(long, value_name = "N", default_value_t = 16)]
    depth: usize,
    /// Port of the monitor; by default 3300, or a free one if that is in use.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Event loop of the OSDs' cores.
    #[arg(long, value_enum, default_value_t = osd::Reactor::Auto)]
    reactor: osd::Reactor,
    /// Leave the cluster running.
    #[arg(long)]
    keep: bool,
}

pub fn run(args: &DemoArgs) -> anyhow::Result<i32> {
    let dir = args.dir.clone().unwrap_or_else(|| {
        std::env::temp_dir().join(format!("kermes-demo-{}", std::process::id()))
    });
    let up = dev::UpArgs {
        fs: false,
        s3: None,
        nvmeof: None,
        dir: dir.clone(),
        mons: 1,
        osds: OSDS,
        cores_per_osd: 1,
        shards: None,
        osd_size: 10 << 30,
        preallocate: false,
        device: Vec::new(),
        force: false,
        pool: vec![dev::PoolSpec { name: "demo".into(), size: OSDS, parity: None, pgs: 32 }],
        port: args.port,
        metrics_port: None,
        web_port: None,
        auth: dev::Auth::Cephx,
        reactor: args.reactor,
        cpu_latency: None,
        host: None,
        rdma_device: None,
        rdma_setup: super::rdma::Setup::Cm,
        rdma_remote_reads: false,
    };
    println!("$ kermes dev up --dir {} --pool demo:{OSDS}:32", dir.display());
    let begin = Instant::now();
    let is_new = !dir.join("ceph.conf").exists();
    // Only a folder that is made here is removed whatever happens.
    let own = if dir.exists() { None } else { Some(std::path::absolute(&dir)?) };
    let started = dev::Started::new(own.clone())?;
    if let Err(e) = dev::up(&up, Some(&started)) {
        // Of a cluster that was made the logs are worth a look.
        if let Some(own) = own.filter(|own| !own.join("ceph.conf").exists()) {
            let _ = std::fs::remove_dir_all(own);
        }
        return Err(e);
    }
    println!(
        "one monitor and {OSDS} OSDs, all placement groups active+clean after {:.2} s\n",
        begin.elapsed().as_secs_f64()
    );
    let result = show(args, &started, &dir);
    if args.keep && result.is_ok() {
        started.keep();
        println!(
            "\nThe cluster is still running: export CEPH_CONF={}",
            dir.join("ceph.conf").display()
        );
        println!("Stop it with: kermes dev down --dir {} --wipe", dir.display());
        return Ok(0);
    }
    if is_new {
        println!("\n$ kermes dev down --dir {} --wipe", dir.display());
        dev::down(&dir, true)?;
        started.keep();
    }
    result.map(|()| 0)
}

fn show(args: &DemoArgs, started: &dev::Started, dir: &Path) -> anyhow::Result<()> {
    // A real file: this program.
    let file = std::env::current_exe()?;
    let back = dir.join("back");
    kermes(started, dir, &["put", "program", &file.display().to_string()])?;
    kermes(started, dir, &["ls"])?;
    kermes(started, dir, &["stat", "program"])?;
    kermes(started, dir, &["get", "program", &back.display().to_string()])?;
    let (sent, got) = (std::fs::read(&file)?, std::fs::read(&back)?);
    ensure!(sent == got, "the object that was read differs from the file that was stored");
    println!("{} bytes came back as they were put\n", got.len());
    let rows = block_on(async {
        let cluster =
            ConnectArgs::admin(&dir.join("ceph.conf"), Duration::from_secs(30)).connect().await?;
        let pool = Pool::find(&cluster, "demo").await?;
        let mut rows = Vec::new();
        for pattern in [Pattern::Write, Pattern::Rand] {
            let load = BenchArgs {
                seconds: args.seconds,
                pattern,
                block_size: BLOCK,
                threads: args.depth,
                no_cleanup: true,
                run_name: "demo".into(),
                max_ops: None,
                write_omap: false,
                ignored: None,
            };
            let before = osd_cpu_us(dir)?;
            let summary = measure(&pool, &load).await?;
            ensure!(summary.wrong == 0, "{} reads returned wrong data", summary.wrong);
            ensure!(summary.operations > 0, "no operation completed in {} s", args.seconds);
            rows.push((osd_cpu_us(dir)? - before, summary));
        }
        anyhow::Ok(rows)
    })?;
    print_table(args, &rows, disk::measure(dir, args.depth, BASELINE_DURATION));
    Ok(())
}

/// Runs `kermes rados -p demo ...` as a user would, showing the command.
fn kermes(started: &dev::Started, dir: &Path, args: &[&str]) -> anyhow::Result<()> {
    println!("$ kermes rados -p demo {}", args.join(" "));
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["rados", "-c"]).arg(dir.join("ceph.conf")).args(["-p", "demo"]).args(args);
    let status = started.run(&mut command)?;
    ensure!(status.success(), "kermes rados {}: {status}", args.join(" "));
    Ok(())
}

/// User and system time of all OSDs so far, microseconds.
fn osd_cpu_us(dir: &Path) -> anyhow::Result<f64> {
    let dir = std::path::absolute(dir)?;
    let mut all = Duration::ZERO;
    for id in 0..OSDS {
        let pid = dev::running(&dir, &format!("osd.{id}")).context("an OSD has stopped")?;
        all += runtime::process::cpu_time_of(pid)?;
    }
    Ok(all.as_secs_f64() * 1e6)
}

fn print_table(args: &DemoArgs, rows: &[(f64, Summary)], baseline: anyhow::Result<disk::Baseline>) {
    println!(
        "4 KiB objects, queue depth {}, {OSDS} replicas, {} s each:\n",
        args.depth, args.seconds
    );
    println!(
        "| workload          |    IOPS |   MB/s |  p50 ms |  p99 ms | p99.9 ms | OSD CPU us/op |"
    );
    println!(
        "| ----------------- | ------: | -----: | ------: | ------: | -------: | ------------: |"
    );
    for (cpu_us, summary) in rows {
        print_row("Kermes", summary, &format!("{:.1}", cpu_us / summary.operations as f64));
    }
    if let Ok(baseline) = &baseline {
        print_row("disk alone", &baseline.write, "");
        print_row("disk alone", &baseline.read, "");
    }
    println!("\nOSD CPU is the sum over all {OSDS} OSDs.");
    match baseline {
        Ok(baseline) => println!(
            "\"disk alone\" is one preallocated file in the same directory, at queue depth {}, with\n\
             fdatasync after each write. All {OSDS} OSDs share that disk, and each stores every write.",
            baseline.write.threads
        ),
        Err(e) => println!("The disk could not be measured by itself: {e:#}"),
    }
}

fn print_row(subject: &str, summary: &Summary, cpu_us_per_op: &str) {
    let workload = if summary.pattern == Pattern::Write { "write" } else { "read" };
    println!(
        "| {:<17} | {:>7.0} | {:>6.1} | {:>7.3} | {:>7.3} | {:>8.3} | {cpu_us_per_op:>13} |",
        format!("{subject}, {workload}"),
        summary.iops(),
        summary.megabytes_per_second(),
        summary.latency_ms(0.5),
        summary.latency_ms(0.99),
        summary.latency_ms(0.999),
    );
}
