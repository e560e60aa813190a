//! What the monitors' stores hold: no epoch is ever two things, and no acknowledged change is lost.

use super::placement::Placements;
use crate::cluster::Cluster;
use crate::operator::Report;
use std::collections::BTreeMap;
use types::Epoch;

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

/// The newest epoch that each monitor has.
pub fn newest(cluster: &Cluster) -> impl Iterator<Item = (&str, Epoch)> {
    cluster.mons.iter().map(|mon| {
        let epoch =
            cluster.world.node::<mon::Monitor>(mon.host).map(|mon| mon.services().osd.epoch());
        (cluster.world.hosts[mon.host.0 as usize].name.as_str(), epoch.unwrap_or_default())
    })
}
