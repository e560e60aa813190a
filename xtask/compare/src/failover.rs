//! What clients feel of an OSD that goes and comes, and how long the cluster takes to heal:
//! docs/method.md#failover-and-monitors.

use anyhow::{Context, ensure};
use clap::Args;
use harness::cluster::{Cluster, Shell};
use harness::faults::Daemons;
use harness::peer::{self, Peer, PeerOptions};
use serde_json::Value;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

/// Seconds of load before anything goes wrong, and for which the OSD is away.
const BEFORE: usize = 8;
const AWAY: usize = 30;

/// Polls the PGs' states in one process, because `ceph` takes a third of a second of CPU each time.
const WAIT_FOR_PGS: &str = r#"/usr/bin/python3 -c '
import json, rados, sys, time
with rados.Rados(conffile="ceph.conf") as cluster:
    ask = lambda: json.loads(cluster.mon_command(json.dumps({"prefix": "status", "format": "json"}), b"")[1])
    while str(all("active+clean" in pgs["state_name"] for pgs in ask()["pgmap"]["pgs_by_state"])).lower() != sys.argv[1]:
        time.sleep(0.05)
'"#;

/// Returns a script that ends when all PGs are clean, or else when one is not.
pub fn wait_for_pgs(are_clean: bool) -> String {
    format!("{WAIT_FOR_PGS} {are_clean}")
}

#[derive(Debug, Args)]
pub struct FailoverArgs {
    /// Where the clusters' files go: 12 GiB at most.
    #[arg(long, value_name = "DIR", default_value = "/dev/shm")]
    dir: PathBuf,
    /// Objects of 4 MiB that clients write to.
    #[arg(long, value_name = "N", default_value_t = 128)]
    objects: u64,
    /// Writes per second; by default as many as queue depth 16 allows.
    #[arg(long, value_name = "N")]
    rate: Option<u32>,
    /// Leave real Ceph out.
    #[arg(long)]
    alone: bool,
}

pub fn compare(args: &FailoverArgs) -> anyhow::Result<()> {
    println!("Kermes");
    let up = ["--port", "23600", "--osd-size", "4GiB", "--pool", "p1:3:32", "--preallocate"];
    let (c, _) = Cluster::up(&args.dir.join("kermes-failover"), &up)?;
    let daemons = Daemons::new(&c, false)?;
    let pids = c.osd_pids()?;
    let at = Folder(c.dir.clone());
    killed(args, &at, pids[2], 20, || daemons.start("osd.2"))?;
    hung(args, &at, pids[1], 12)?;
    drop(c);
    if let Some(why) = peer::missing().or(args.alone.then(|| "--alone".into())) {
        println!("without real Ceph: {why}");
        return Ok(());
    }
    println!("Ceph");
    let options = PeerOptions {
        port: 24100,
        osds: 3,
        size: 3,
        pools: &[("p1", 32)],
        osd_gib: 4,
        preallocate: true,
    };
    let mut ceph = Peer::up(&args.dir.join("ceph-failover"), &options)?;
    ceph.ok("for kind in hdd ssd hybrid; do ceph config set osd osd_recovery_sleep_$kind 0; done")?;
    // Ceph wants reports from two hosts, and there is one.
    ceph.ok("ceph config set mon mon_osd_reporter_subtree_level osd")?;
    let (at, pids) = (Folder(ceph.dir().to_owned()), ceph.osd_pids());
    killed(args, &at, pids[2], 70, || ceph.restart_osd(2))?;
    hung(args, &at, pids[1], 35)
}

/// A cluster of either kind, for clients.
#[derive(Clone)]
struct Folder(PathBuf);
impl Shell for Folder {
    fn dir(&self) -> &Path {
        &self.0
    }
}

/// 4 KiB random writes, 16 under way.
struct Load(JoinHandle<anyhow::Result<std::process::Output>>);

impl Load {
    fn start(args: &FailoverArgs, at: &Folder, seconds: usize) -> anyhow::Result<Self> {
        let bench = format!(
            "$KERMES bench rados --pool p1 --settle 0 --workload randwrite --depth 16 --warm-up 0 --objects {}",
            args.objects
        );
        // The first run makes the objects.
        at.ok(&format!("{bench} --seconds 1"))?;
        let rate = args.rate.map(|rate| format!("--rate {rate}")).unwrap_or_default();
        let (at, script) =
            (at.clone(), format!("{bench} {rate} --seconds {seconds} --interval 1 --json"));
        Ok(Self(std::thread::spawn(move || at.run_within(600, &script))))
    }

    fn end(self) -> anyhow::Result<Value> {
        let output = self.0.join().expect("it only runs a command")?;
        ensure!(output.status.success(), "{}", harness::cluster::describe(&output));
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}

/// The least, the median and the most of a field in these seconds.
fn over(run: &Value, seconds: Range<usize>, field: &str) -> anyhow::Result<[f64; 3]> {
    let mut values: Vec<f64> = seconds.filter_map(|at| run["series"][at][field].as_f64()).collect();
    values.sort_by(f64::total_cmp);
    let last = values.len().checked_sub(1).with_context(|| format!("no second has {field}"))?;
    Ok([values[0], values[last / 2], values[last]])
}

/// `after`: seconds of load after the OSD has started again.
fn killed(
    args: &FailoverArgs,
    at: &Folder,
    pid: u32,
    after: usize,
    start: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let back = BEFORE + AWAY;
    let load = Load::start(args, at, back + after)?;
    sleep(Duration::from_secs(BEFORE as u64));
    at.ok(&format!("kill -KILL {pid}"))?;
    sleep(Duration::from_secs(AWAY as u64));
    let begin = Instant::now();
    start()?;
    ensure!(at.run_within(600, &wait_for_pgs(true))?.status.success(), "it does not become clean");
    let took = begin.elapsed().as_secs_f64();
    let run = load.end()?;
    let (calm, healing) = (1..BEFORE - 1, back..back + (took.ceil() as usize).min(after));
    let (rate, p99) = (over(&run, calm.clone(), "iops")?[1], over(&run, calm, "p99_us")?[1]);
    println!("  all there: {rate:.0} writes per second, p99 {p99:.0} us");
    println!(
        "  kill -9: the slowest write took {:.0} ms",
        over(&run, BEFORE - 1..BEFORE + 8, "max_us")?[2] / 1e3
    );
    println!("  back after {AWAY} s: clean after {took:.1} s, under load for up to {after} s");
    let [least, median, _] = over(&run, healing.clone(), "iops")?.map(|now| 100.0 * now / rate);
    println!("  rate meanwhile: {median:.0} % in the median second, {least:.0} % in the slowest");
    let [_, median, most] = over(&run, healing, "p99_us")?.map(|now| now / p99);
    println!("  p99 meanwhile: {median:.1} times in the median second, {most:.1} in the worst");
    Ok(())
}

fn hung(args: &FailoverArgs, at: &Folder, pid: u32, seconds: usize) -> anyhow::Result<()> {
    let load = Load::start(args, at, seconds)?;
    sleep(Duration::from_secs(2));
    at.ok(&format!("kill -STOP {pid}"))?;
    let run = load.end();
    at.ok(&format!("kill -CONT {pid}"))?;
    println!(
        "  SIGSTOP: the slowest write took {:.2} s",
        run?["max_us"].as_f64().context("max_us")? / 1e6
    );
    Ok(())
}
