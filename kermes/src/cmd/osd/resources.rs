//! How much of the host an OSD takes: its cores, the store shards for them, its NUMA node and its memory.

use crate::{daemon, notify};
use anyhow::{Context, ensure};
use client::conf::{Conf, Entity};
use runtime::LogSink;
use runtime::device::Device;
use seastore::Superblock;
use std::path::Path;
use std::time::{Duration, Instant};
use storetool::Host;
use types::node::LogLevel;

/// How often the progress of resharding is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

fn info(log: &mut LogSink, text: &str) {
    log(runtime::clock::Clock::new().now(), LogLevel::Info, text);
}

/// Returns the number of cores. Only `--cores` can exceed the store's shards, as that moves data.
pub fn cores(requested: Option<u16>, default: u16, shards: u16) -> u16 {
    requested.unwrap_or(default.min(shards))
}

/// Returns the number of shards that a store with `shards` needs for these cores.
fn shards_for(cores: u16, shards: u16) -> u16 {
    cores.next_power_of_two().max(shards)
}

/// Gives the store a shard for each core, or finishes an interrupted change. Returns the superblock to mount.
pub fn provide_shards(
    device: &Device,
    superblock: Superblock,
    cores: u16,
    log: &mut LogSink,
) -> anyhow::Result<Superblock> {
    let shards = shards_for(cores, superblock.shards);
    if shards == superblock.shards && !superblock.is_resharding() {
        return Ok(superblock);
    }
    info(
        log,
        &format!("resharding the store for {shards} shards; this copies PGs within the device"),
    );
    let mut logged = Instant::now();
    let mut on_progress = |moved: &storetool::Moved| {
        if logged.elapsed() >= PROGRESS_INTERVAL {
            logged = Instant::now();
            info(log, &format!("resharding: {moved}"));
            notify::extend_start(&format!("Resharding: {moved}"));
        }
    };
    storetool::reshard(device, superblock, shards, &mut on_progress)
        .with_context(|| format!("{cores} cores need {shards} store shards"))
}

/// Confines the process to the CPUs of one NUMA node. Linux then allocates its memory on that node too.
///
/// Threads inherit this, so it comes before the cores start.
pub fn choose_numa_node(
    (conf, entity): (&Conf, &Entity),
    host: &Host,
    path: &Path,
    cores: u16,
    log: &mut LogSink,
) -> anyhow::Result<()> {
    let chosen =
        daemon::setting(conf, entity, "osd_numa_node")?.and_then(|n| n.parse::<u32>().ok());
    let is_automatic = super::switch(conf, entity, "osd_numa_auto_affinity")?.unwrap_or(true);
    let fits = |node: &u32| is_automatic && host.cpus_of_node(*node).len() >= cores.into();
    let Some(node) = chosen.or_else(|| host.node_of(path).filter(fits)) else { return Ok(()) };
    let cpus = host.cpus_of_node(node);
    ensure!(!cpus.is_empty(), "osd_numa_node = {node}: this process may use no CPU of that node");
    let text = match runtime::process::confine_to_cpus(&cpus) {
        Ok(()) => format!("running on the {} CPUs of NUMA node {node}", cpus.len()),
        Err(error) => format!("cannot move to NUMA node {node}: {error}"),
    };
    info(log, &text);
    Ok(())
}

/// Returns the largest cache that a store shard may have within the cgroup's limit. Below that, the OSD follows
/// `osd_memory_target`.
pub fn cache_limit(
    (conf, entity): (&Conf, &Entity),
    host: &Host,
    superblock: &Superblock,
    cores: u16,
    log: &mut LogSink,
) -> anyhow::Result<usize> {
    let ratio = daemon::setting(conf, entity, "osd_memory_target_cgroup_limit_ratio")?;
    let ratio: f64 = ratio.map_or(Ok(0.8), |text| text.parse())?;
    // The first version of cgroups reports a huge number where there is no limit.
    let limit = host.memory_limit().filter(|limit| ratio > 0.0 && *limit < 1 << 60);
    let Some(limit) = limit.map(|limit| (limit as f64 * ratio) as u64) else {
        return Ok(usize::MAX);
    };
    let bytes = cli::connect::human_bytes(limit);
    info(log, &format!("the cgroup's memory limit caps osd_memory_target at {bytes}"));
    Ok(osd::memory::shard_cache_bytes(limit, superblock, cores))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_option_reshards_a_store() {
        for (default, shards) in [(1, 8), (8, 1), (8, 4), (8, 8)] {
            assert_eq!(shards_for(cores(None, default, shards), shards), shards);
        }
        assert_eq!([1, 8].map(|shards| shards_for(cores(Some(3), 1, shards), shards)), [4, 8]);
    }
}
