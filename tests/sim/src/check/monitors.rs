//! What the monitors' stores hold: no epoch is ever two things, and no acknowledged change is lost.

use super::placement::Placements;
use crate::cluster::Cluster;
use crate::operator::Report;
use crate::world::ProcessId;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::{EntityKind, Epoch};

const INCREMENTALS: &[u8] = b"osdmap/inc";

/// Every incremental that any monitor was seen to have committed, by its key, and the maps that they make.
#[derive(Debug, Default)]
pub struct Epochs(BTreeMap<Vec<u8>, Vec<u8>>, Placements);

impl Epochs {
    pub fn compare(&mut self, cluster: &Cluster, failures: &mut Vec<String>) {
        for mon in &cluster.mons {
            let host = &cluster.world.hosts[mon.host.0 as usize];
            let stored = host.kv.range(INCREMENTALS.to_vec()..);
            for (key, value) in stored.take_while(|(key, _)| key.starts_with(INCREMENTALS)) {
                if self.0.entry(key.clone()).or_insert_with(|| value.clone()) != value {
                    failures.push(format!("{} has another {}", host.name, key.escape_ascii()));
                }
            }
        }
        self.1.follow(cluster, failures);
        assert!(!self.0.is_empty(), "OSDs have booted, so there are incrementals");
    }
}

/// Every monitor of a healed cluster has every key that the operator has set.
pub fn has_all_changes(cluster: &Cluster, report: &Report, failures: &mut Vec<String>) {
    for key in report.done.iter().filter_map(|(order, _)| order["key"].as_str()) {
        for mon in &cluster.mons {
            let host = &cluster.world.hosts[mon.host.0 as usize];
            if !host.kv.keys().any(|stored| stored.ends_with(key.as_bytes())) {
                failures.push(format!("{} lacks the acknowledged key {key}", host.name));
            }
        }
    }
}

/// Seconds for which [`fence`] lasts: longer than any world.
const FENCE_SECONDS: u32 = 3600;

/// The command that blocklists an address which no process has.
pub fn fence() -> Value {
    json!({"prefix": "osd blocklist", "blocklistop": "add", "addr": "10.9.9.9:0/1", "expire": FENCE_SECONDS})
}

/// However clocks have jumped, the [`fence`] is in force and will end in time, and so will the OSDs' current secret.
/// `ttl` is the lifetime of service tickets in seconds.
pub fn keeps_deadlines(cluster: &Cluster, ttl: u64, report: &Report, failures: &mut Vec<String>) {
    for mon in &cluster.mons {
        let node = cluster.world.node::<mon::Monitor>(mon.host);
        let Some(s) = node.map(mon::Monitor::services).filter(|s| s.mon.leads()) else { continue };
        let now = i64::from(cluster.world.now_of(mon.host).wall.sec);
        let entry = s.osd.map().blocklist.iter().find(|(addr, _)| addr.nonce == 1);
        let left = entry.map(|(_, end)| i64::from(end.sec) - now);
        // A new leader may add the time since the last log entry.
        let is_right = left.is_some_and(|left| (1..2 * i64::from(FENCE_SECONDS)).contains(&left));
        if !is_right && report.done.iter().any(|(order, _)| *order == fence()) {
            failures.push(format!("a blocklist entry of an hour has {left:?} s left"));
        }
        let left =
            s.auth.rotating(EntityKind::Osd).map(|all| i64::from(all.rotates_at().sec) - now);
        if left.is_none_or(|left| left.unsigned_abs() > ttl + 5) {
            failures.push(format!("a secret of {ttl} s has {left:?} s left"));
        }
    }
}

/// The newest epoch that each monitor has.
pub fn newest(cluster: &Cluster) -> impl Iterator<Item = (&str, Epoch)> {
    cluster.mons.iter().map(|mon| {
        let epoch =
            cluster.world.node::<mon::Monitor>(mon.host).map(|mon| mon.services().osd.epoch());
        (cluster.world.hosts[mon.host.0 as usize].name.as_str(), epoch.unwrap_or_default())
    })
}

/// The newest epoch that any running monitor has.
pub fn newest_epoch(cluster: &Cluster) -> Epoch {
    newest(cluster).map(|(_, epoch)| epoch).max().unwrap_or_default()
}

/// The monitors that would now reply from memory, and run tasks and schedules, each with its epoch.
pub fn leaders(cluster: &Cluster) -> impl Iterator<Item = (ProcessId, Epoch)> {
    cluster.mons.iter().filter_map(|mon| {
        let node = cluster.world.node::<mon::Monitor>(mon.host)?;
        node.leads(cluster.world.now()).then(|| (mon.host, node.services().osd.epoch()))
    })
}

/// At most one monitor leads, and it has the newest map.
pub fn check_leaders(cluster: &Cluster) -> Result<(), String> {
    let newest = newest_epoch(cluster);
    match Vec::from_iter(leaders(cluster))[..] {
        [] => Ok(()),
        [(_, epoch)] if epoch == newest => Ok(()),
        [(_, epoch)] => Err(format!("a monitor leads with epoch {epoch} of {newest}")),
        _ => Err("two monitors lead at once".into()),
    }
}

pub fn have_snapshots_to_trim(cluster: &Cluster) -> bool {
    let mut running =
        cluster.mons.iter().filter_map(|mon| cluster.world.node::<mon::Monitor>(mon.host));
    running.any(|mon| !mon.services().osd.map().removed_snaps_queue.is_empty())
}
