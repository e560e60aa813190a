//! Block images beside real Ceph, with the same client, in alternating runs: docs/benchmarks.md.

use super::fio::{Job, on_image};
use super::{Range, Sample};
use anyhow::{Context, bail};
use clap::Args;
use harness::cluster::{Cluster, Shell};
use harness::peer::{self, Peer, PeerOptions};
use std::path::PathBuf;

const MIB: u64 = 512;
const OSD_GIB: u64 = 3;

#[derive(Debug, Args)]
pub struct ImagesArgs {
    /// Where the clusters' files go: 6 GiB for each of --osds.
    #[arg(long, value_name = "DIR", default_value = "/dev/shm")]
    dir: PathBuf,
    /// OSDs of each cluster, and copies of each object.
    #[arg(long, value_name = "N", default_value_t = 1)]
    osds: u32,
    /// Runs of each load.
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: u32,
    /// Of each run.
    #[arg(long, value_name = "N", default_value_t = 3)]
    seconds: u32,
}

/// Our cluster and Ceph's, each with its OSDs' processes.
struct Both<'a>([(&'a dyn Shell, Vec<u32>); 2]);

impl Both<'_> {
    fn ok(&self, script: &str) -> anyhow::Result<()> {
        self.0.iter().try_for_each(|(c, _)| c.ok(script).map(drop))
    }

    /// Runs a job on both alternately, and prints a line of the table.
    fn row(&self, what: &str, rounds: u32, job: &Job<'_>, more: &[&str]) -> anyhow::Result<()> {
        let mut samples = [Vec::new(), Vec::new()];
        for _ in 0..rounds {
            for ((c, osds), samples) in self.0.iter().zip(&mut samples) {
                samples.push(on_image(&c.dir().join("ceph.conf"), "i", job, more, osds)?);
            }
        }
        let values: [fn(&Sample) -> f64; 3] = [|s| s.iops, |s| s.mean_us, |s| s.cpu_us_per_op];
        print!("| {what} |");
        for value in values {
            for samples in &samples {
                let range = Range::of(samples, value).context("--rounds 0 measures nothing")?;
                print!(" {} |", if rounds > 1 { range.text() } else { super::short(range.median) });
            }
        }
        println!();
        Ok(())
    }
}

pub fn compare(args: &ImagesArgs) -> anyhow::Result<()> {
    if let Some(why) = peer::missing() {
        bail!(why);
    }
    let ImagesArgs { ref dir, osds, rounds, seconds } = *args;
    let up = format!(
        "--port 24600 --osds {osds} --osd-size {OSD_GIB}GiB --pool rbd:{osds}:32 --preallocate"
    );
    let (ours, _) = Cluster::up(&dir.join("kermes-images"), &up.split(' ').collect::<Vec<_>>())?;
    let options = PeerOptions {
        port: 25100,
        osds,
        size: osds,
        pools: &[("rbd", 32)],
        osd_gib: OSD_GIB,
        preallocate: true,
    };
    let ceph = Peer::up(&dir.join("ceph-images"), &options)?;
    let both = Both([(&ours, ours.osd_pids()?), (&ceph, ceph.osd_pids())]);
    both.ok(&format!(
        "rbd create --size {MIB}M i && rbd bench --io-type write --io-size 4M --io-total {MIB}M i"
    ))?;
    let once = |rw, bs, depth| Job { rw, bs, depth, seconds: None, mib: MIB };
    let timed = |rw, bs, depth| Job { seconds: Some(seconds), ..once(rw, bs, depth) };
    println!(
        "| load | IOPS | Ceph | mean latency, us | Ceph | OSD CPU, us | Ceph |\n|{}",
        " --- |".repeat(7)
    );
    both.row("4 MiB writes, depth 8", rounds, &timed("write", "4M", 8), &[])?;
    both.row("4 MiB reads, depth 8", rounds, &timed("read", "4M", 8), &[])?;
    both.row(
        "100,000 random writes of 4 KiB, depth 32",
        1,
        &once("randwrite", "4k", 32),
        &["--number_ios=100000"],
    )?;
    both.row("4 MiB reads after them, first pass", 1, &once("read", "4M", 8), &[])?;
    both.row("the same, later passes", rounds, &timed("read", "4M", 8), &[])?;
    for depth in [32, 1] {
        for (what, rw) in [("writes", "randwrite"), ("reads", "randread")] {
            both.row(
                &format!("4 KiB random {what}, depth {depth}"),
                rounds,
                &timed(rw, "4k", depth),
                &[],
            )?;
        }
    }
    both.ok("rbd snap create i@s")?;
    // fio draws the same offsets in each run.
    for what in ["5000 blocks, first write after a snapshot, depth 1", "the same blocks again"] {
        both.row(what, 1, &once("randwrite", "4k", 1), &["--number_ios=5000"])?;
    }
    Ok(())
}
