//! What people type and bring: each input failed once, and has the answer that Ceph 16.2.15 gives.

mod access;
mod commands;
mod conf;
mod dev;
pub mod disks;
mod limits;
mod placement;

use crate::cluster::Cluster;
use crate::outcome::Outcome;
use anyhow::Context;
use harness::directory;

type Check = (&'static str, fn(&Cluster) -> anyhow::Result<()>);
const CHECKS: &[Check] = &[
    ("conf", conf::check),
    ("access", access::check),
    ("commands", commands::check),
    ("dev", dev::check),
    ("limits", limits::check),
    // The last ones stop the cluster.
    ("placement", placement::check),
];

pub fn run() -> anyhow::Result<Outcome> {
    let dir = directory("inputs");
    let args = ["--osds", "3", "--osd-size", "2GiB", "--pool", "p1:2:8"];
    let (cluster, _) = Cluster::up(&dir, &args)?;
    for (name, check) in CHECKS {
        let begin = std::time::Instant::now();
        check(&cluster).context(*name)?;
        println!("{name:<10} {:.1} s", begin.elapsed().as_secs_f64());
    }
    Ok(Outcome::Passed(format!("{} kinds", CHECKS.len())))
}
