//! Gateways that stall, die, and lose their cluster.

use super::commands::{OBJECT_BYTES, pattern};
use super::path::IO;
use super::{CODED, HOST, REPLICATED, connect};
use crate::cluster::{Cluster, Shell, retry, wait_until};
use anyhow::{Context, ensure};
use nvmeof::spec::Status;
use runtime::process::signal;
use std::time::{Duration, Instant};

const SIGKILL: i32 = 9;
const SIGCONT: i32 = 18;
const SIGSTOP: i32 = 19;

/// Processes that are stopped until this is dropped.
struct Stopped(Vec<u32>);

impl Stopped {
    fn new(pids: Vec<u32>) -> anyhow::Result<Self> {
        let stopped = Self(pids);
        for pid in &stopped.0 {
            signal(*pid, SIGSTOP)?;
            wait_until("all threads have stopped", || {
                let mut threads = std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
                let stat = |path: std::path::PathBuf| std::fs::read_to_string(path.join("stat"));
                Ok(threads
                    .all(|thread| stat(thread.path()).is_ok_and(|stat| stat.contains(") T "))))
            })?;
        }
        Ok(stopped)
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        self.0.iter().for_each(|pid| _ = signal(*pid, SIGCONT));
    }
}

fn first_gateway(cluster: &Cluster) -> anyhow::Result<u32> {
    let pids = cluster.pids()?;
    Ok(pids.iter().find(|(name, _)| name == "nvmeof.a").context("nvmeof.a has no process")?.1)
}

/// A stopped gateway has writes in its socket. The host gives the path up and writes newer data through the other one.
pub fn stale_write(cluster: &Cluster) -> anyhow::Result<()> {
    let (other, pid) = (connect(1)?, first_gateway(cluster)?);
    let [first, stale, newer] = [3, 4, 5].map(|seed| pattern(seed, 4096));
    // A gateway notices only the longer stall.
    for stall in [Duration::ZERO, Duration::from_secs(1)] {
        let path = connect(0)?;
        for namespace in [REPLICATED, CODED] {
            path.io(namespace.write(0, &first))?;
        }
        let stopped = Stopped::new(vec![pid])?;
        path.start_all(IO, [REPLICATED, CODED].map(|namespace| namespace.write(0, &stale)));
        // The close is behind more bytes than one receive takes.
        path.start_all(IO, [(); 5].map(|()| REPLICATED.write(OBJECT_BYTES, &pattern(6, 16 << 10))));
        drop(path);
        for namespace in [REPLICATED, CODED] {
            other.io(namespace.write(0, &newer))?;
        }
        std::thread::sleep(stall);
        drop(stopped);
        // When the controller is gone, the gateway has read everything that the host has sent.
        retry(|| {
            let connections = cluster.ok("ceph nvmeof connection list")?;
            ensure!(connections.matches(HOST).count() == 1, "{connections}");
            Ok(())
        })?;
        let path = connect(0)?;
        for namespace in [REPLICATED, CODED] {
            let found = path.io(namespace.read(0, 4096))?;
            ensure!(found == newer, "a stale write has landed after a stall of {stall:?}");
        }
    }
    Ok(())
}

/// Kills a gateway with writes in flight, which the host repeats on the other path. Returns the slowest write there.
pub fn kill(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    let (path, other, pid) = (connect(0)?, connect(1)?, first_gateway(cluster)?);
    let writes = |seed| {
        [0, 1, 2, 3].map(|object| REPLICATED.write(object * OBJECT_BYTES, &pattern(seed, 4096)))
    };
    for path in [&path, &other] {
        path.start_all(IO, writes(6)).into_iter().try_for_each(|write| write.data().map(drop))?;
    }
    let [acknowledged, ..] = path.start_all(IO, writes(7));
    acknowledged.data()?;
    signal(pid, SIGKILL)?;
    ensure!(
        other.io(REPLICATED.read(0, 4096))? == pattern(7, 4096),
        "an acknowledged write is lost"
    );
    let (killed_at, mut slowest, mut seed) = (Instant::now(), Duration::ZERO, 7);
    while killed_at.elapsed() < Duration::from_secs(1) {
        seed += 1;
        for write in writes(seed) {
            let begin = Instant::now();
            other.io(write)?;
            slowest = slowest.max(begin.elapsed());
        }
    }
    crate::cluster::wait_ended(pid)?;
    cluster.start()?;
    let path = connect(0)?;
    for object in 0..4 {
        let found = path.io(REPLICATED.read(object * OBJECT_BYTES, 4096))?;
        ensure!(
            found == pattern(seed, 4096),
            "the restarted gateway reads old data in object {object}"
        );
    }
    Ok(slowest)
}

pub fn lost_cluster(cluster: &Cluster) -> anyhow::Result<()> {
    const PATH_EVENTS: u32 = 1 << 11;
    const PATHS_LOG: u8 = 0x0c;
    const OPTIMIZED: u8 = 1;
    const INACCESSIBLE: u8 = 3;
    let mut path = connect(1)?;
    let mut expect = |wanted_state: u8, wanted_status: Status| {
        path.await_event(PATH_EVENTS)?.wait()?;
        let state = path.log(PATHS_LOG)?[32];
        ensure!(state == wanted_state, "the path's state is {state} instead of {wanted_state}");
        // A core that learns of the loss closes the queues that have a command in flight, and their host reconnects.
        if state == INACCESSIBLE && path.start(IO, REPLICATED.read(0, 4096)).status().is_err() {
            path = connect(1)?;
        }
        let read = || path.start(IO, REPLICATED.read(0, 4096)).status();
        let (begin, mut status) = (std::time::Instant::now(), read()?);
        // The core of the I/O queue may learn of the change after that of the admin queue. Hosts retry this status.
        let lags = |status| status == Status::PATH_INACCESSIBLE && status != wanted_status;
        while lags(status) && begin.elapsed() < harness::cluster::PATIENCE {
            status = read()?;
        }
        ensure!(
            status == wanted_status,
            "a read has status {status:?} instead of {wanted_status:?}"
        );
        Ok(())
    };
    let daemons = cluster.pids()?.into_iter().filter(|(name, _)| !name.starts_with("nvmeof."));
    let stopped = Stopped::new(daemons.map(|(_, pid)| pid).collect())?;
    expect(INACCESSIBLE, Status::PATH_INACCESSIBLE)?;
    drop(stopped);
    expect(OPTIMIZED, Status::SUCCESS)
}
