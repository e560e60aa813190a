//! How much of the host an OSD takes: its cores, the store shards for them, its NUMA node and its memory.

use crate::{daemon, notify};
use anyhow::{Context, ensure};
use cli::connect::human_bytes;
use client::conf::{Conf, Entity};
use runtime::LogSink;
use runtime::device::Device;
use seastore::Superblock;
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::time::{Duration, Instant};
use storetool::Host;
use types::node::LogLevel;
use types::options::{By, Settings};

/// How often the progress of resharding is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The variable by which an OSD tells its next program to move misplaced PGs.
const MOVE_PGS: &str = "KERMES_MOVE_PGS";
const MEMORY_TARGET: &str = "osd_memory_target";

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
    storetool::reshard(device, superblock, shards, &mut log_progress("resharding", log))
        .with_context(|| format!("{cores} cores need {shards} store shards"))
}

/// Replaces this process with one that first moves the misplaced PGs. Only the map shows them, so only a running OSD can find
/// them, and its cores cannot be started twice. Returns only if that fails.
pub fn restart_to_move_pgs() -> anyhow::Error {
    if std::env::var_os(MOVE_PGS).is_some() {
        return anyhow::anyhow!("a PG is still in the wrong store shard; start the OSD again");
    }
    runtime::stderr::flush();
    let error = match std::env::current_exe() {
        Ok(program) => {
            let mut command = std::process::Command::new(program);
            let mut words = std::env::args_os();
            command.arg0(words.next().unwrap_or_default()).args(words).env(MOVE_PGS, "1").exec()
        }
        Err(error) => error,
    };
    anyhow::Error::new(error).context("cannot restart to move PGs; start the OSD again")
}

/// Opens the store. After [`restart_to_move_pgs`] it is still in use until the kernel has closed the former program's rings.
pub fn await_own_release<T>(open: impl Fn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let retries = if std::env::var_os(MOVE_PGS).is_some() { 100 } else { 0 };
    for _ in 0..retries {
        match open() {
            Ok(opened) => return Ok(opened),
            Err(_) => std::thread::sleep(Duration::from_millis(100)),
        }
    }
    open()
}

/// The second half of [`restart_to_move_pgs`]. Returns the superblock to mount.
pub fn move_pgs_if_asked(
    device: &Device,
    superblock: Superblock,
    log: &mut LogSink,
) -> anyhow::Result<Superblock> {
    if std::env::var_os(MOVE_PGS).is_none() {
        return Ok(superblock);
    }
    info(log, "moving PGs to their store shards; this copies them within the device");
    storetool::move_misplaced(device, superblock, &mut log_progress("moving", log))
        .context("PGs are in the wrong store shards (docs/rescue.md#pgs-in-the-wrong-shard)")
}

/// Returns a function that logs how far a move of PGs has come.
fn log_progress(what: &str, log: &mut LogSink) -> impl FnMut(&storetool::Moved) {
    let mut logged = Instant::now();
    move |moved| {
        if logged.elapsed() >= PROGRESS_INTERVAL {
            logged = Instant::now();
            let text = format!("{what}: {moved}");
            info(log, &text);
            notify::extend_start(&text);
        }
    }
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

/// Returns the defaults of the options that depend on the host and the device. Every configured value overrides them.
pub fn defaults(host: &Host, path: &Path, log: &mut LogSink) -> BTreeMap<String, String> {
    let mut defaults = BTreeMap::new();
    let least = Settings::new(By::OSD, &defaults).number(MEMORY_TARGET);
    if let Some(share) = host.memory_share(path).filter(|share| *share > least) {
        let bytes = human_bytes(share);
        info(log, &format!("{MEMORY_TARGET} defaults to {bytes}, this disk's share of the host"));
        defaults.insert(MEMORY_TARGET.to_owned(), share.to_string());
    }
    // A rewrite in place is a random write of 4 KiB, for which such flash rewrites a whole unit.
    if let Some(unit) = runtime::device_traits::of_path(path).and_then(|t| t.coarse_unit_bytes) {
        let (name, unit) = ("seastore_rewrite_in_place", human_bytes(unit));
        info(
            log,
            &format!("{name} defaults to never, because the flash writes in units of {unit}"),
        );
        defaults.insert(name.to_owned(), "never".to_owned());
    }
    defaults
}

/// Returns the largest cache that a store shard may have within the cgroup's limit. Below that, the OSD follows
/// `osd_memory_target`. Warns if the target at the start leaves little for the cache.
pub fn cache_limit(
    (conf, entity): (&Conf, &Entity),
    (host, defaults): (&Host, &BTreeMap<String, String>),
    superblock: &Superblock,
    cores: u16,
    log: &mut LogSink,
) -> anyhow::Result<usize> {
    let ratio = daemon::setting(conf, entity, "osd_memory_target_cgroup_limit_ratio")?;
    let ratio: f64 = ratio.map_or(Ok(0.8), |text| text.parse())?;
    // The first version of cgroups reports a huge number where there is no limit.
    let limit = host.memory_limit().filter(|limit| ratio > 0.0 && *limit < 1 << 60);
    let limit = limit.map(|limit| (limit as f64 * ratio) as u64);
    if let Some(bytes) = limit.map(human_bytes) {
        info(log, &format!("the cgroup's memory limit caps osd_memory_target at {bytes}"));
    }
    let mut settings = Settings::new(By::OSD, &conf.options(entity));
    settings.use_defaults(defaults);
    let target = settings.number(MEMORY_TARGET).min(limit.unwrap_or(u64::MAX));
    if let Some(text) = memory_shortage(target, superblock, cores) {
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
    }
    Ok(limit.map_or(usize::MAX, |limit| osd::memory::shard_cache_bytes(limit, superblock, cores)))
}

/// Returns a warning if the parts of a fixed size take more than half of the target.
fn memory_shortage(target: u64, superblock: &Superblock, cores: u16) -> Option<String> {
    let wanted = 2 * osd::memory::fixed_bytes(superblock, cores);
    let cache = osd::memory::shard_cache_bytes(target, superblock, cores) as u64;
    (target < wanted).then(|| {
        format!(
            "a memory target of {} leaves a metadata cache of only {} with this device and {cores} cores: \
             allow the OSD at least {}, unless the central configuration raises {MEMORY_TARGET} already",
            human_bytes(target),
            human_bytes(cache * u64::from(superblock.shards)),
            human_bytes(wanted)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_very_large_drive_with_a_small_target_gets_a_warning() {
        let shortage = |terabytes: u64, target_gib: u64| {
            let id = types::Fsid([1; 16]);
            let params = seastore::MkfsParams {
                cluster: id,
                osd: types::OsdId(0),
                osd_uuid: id,
                store_uuid: id,
                device_bytes: terabytes * 1_000_000_000_000,
                shards: 8,
                zones: None,
            };
            memory_shortage(
                target_gib << 30,
                &seastore::format::superblock_for(&params).unwrap(),
                8,
            )
        };
        assert_eq!((shortage(15, 4), shortage(122, 16)), (None, None));
        let text = shortage(122, 4).unwrap();
        assert!(text.contains(&format!("cache of only {}", human_bytes(128 << 20))), "{text}");
    }

    #[test]
    fn only_the_option_reshards_a_store() {
        for (default, shards) in [(1, 8), (8, 1), (8, 4), (8, 8)] {
            assert_eq!(shards_for(cores(None, default, shards), shards), shards);
        }
        assert_eq!([1, 8].map(|shards| shards_for(cores(Some(3), 1, shards), shards)), [4, 8]);
    }
}
