//! An OSD keeps the CPUs out of deep idle states while it has load, and not before, afterwards, or once it is killed.
//!
//! The limit on wake-up latency holds for the whole machine, so no other cluster may run beside this step.

use crate::cluster::{Cluster, Shell, wait_until};
use crate::outcome::Outcome;
use anyhow::Context;
use harness::directory;
use std::io::Read;

/// Returns the lowest wake-up latency that any process asks of the CPUs, in microseconds.
fn latency_us() -> anyhow::Result<i32> {
    let mut us = [0; 4];
    std::fs::File::open("/dev/cpu_dma_latency")?.read_exact(&mut us)?;
    Ok(i32::from_ne_bytes(us))
}

pub fn run() -> anyhow::Result<Outcome> {
    let Ok(before) = latency_us() else {
        return Ok(Outcome::Skipped("/dev/cpu_dma_latency cannot be read".into()));
    };
    let args = ["--osds", "2", "--pool", "p1:2:16", "--osd-size", "1GiB", "--cores-per-osd", "2"];
    let (c, _) = Cluster::up(&directory("cpu-latency"), &args)?;
    let logged = c.ok("grep -ho 'CPUs wake up within [0-9]* us' log/osd.0.log || true")?;
    let Some(bound) = logged.split_whitespace().nth(4).and_then(|us| us.parse::<i32>().ok()) else {
        return Ok(Outcome::Skipped("OSDs set no wake-up latency on this machine".into()));
    };
    if before <= bound {
        return Ok(Outcome::Skipped(format!("another process has set a latency of {before} us")));
    }
    let is_released = || Ok(latency_us()? > bound);
    let is_held = || Ok(latency_us()? == bound);
    let start_load = || {
        c.ok("$KERMES bench rados --pool p1 --workload randread --objects 4 --seconds 600 \
              > load.out 2>&1 & echo $!")
            .and_then(|pid| pid.parse().context("the process ID of the load"))
    };
    wait_until("no limit without load", is_released)?;
    let load = start_load()?;
    wait_until("the limit under load", is_held)?;
    c.kill(load, "KILL")?;
    wait_until("no limit after the load", is_released)?;
    let load = start_load()?;
    wait_until("the limit under the second load", is_held)?;
    c.osd_pids()?.into_iter().try_for_each(|pid| c.kill(pid, "KILL"))?;
    wait_until("no limit after the OSDs were killed", is_released)?;
    c.kill(load, "KILL")?;
    Ok(Outcome::Passed(format!("CPUs wake up within {bound} us under load only")))
}
