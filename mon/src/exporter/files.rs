//! Metrics of file systems and their metadata servers. The two `_metadata` series are those of Ceph's exporter.

use crate::fs_service::FsService;
use crate::services::Services;
use maps::fs::{Daemon, MdsMap, MdsState};
use maps::text;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::prometheus::Exposition;

pub(super) fn metrics(service: &FsService, out: &mut Exposition) {
    let map = service.map();
    if map.file_systems.is_empty() && map.standbys.is_empty() {
        return;
    }
    let mut metadata = out.metric("ceph_fs_metadata", "untyped", "File systems.");
    for (id, fs) in &map.file_systems {
        let (data, meta, id) =
            (text::joined(&fs.data_pools), fs.metadata_pool.to_string(), id.to_string());
        metadata.add(
            &[("data_pools", &data), ("fs_id", &id), ("metadata_pool", &meta), ("name", &fs.name)],
            1.0,
        );
    }
    let mut metadata = out.metric("ceph_mds_metadata", "untyped", "Metadata servers.");
    for (id, daemon) in map.daemons() {
        let labels = [
            ("ceph_daemon", &*format!("mds.{}", daemon.name)),
            ("fs_id", &id.unwrap_or(-1).to_string()),
            ("hostname", service.property(daemon.gid, "hostname")),
            ("public_addr", &text::legacy_of(&daemon.addrs)),
            ("rank", &daemon.rank.to_string()),
            ("ceph_version", service.property(daemon.gid, "ceph_version")),
        ];
        metadata.add(&labels, 1.0);
    }
    let mut ranks = out.metric("kermes_fs_ranks", "gauge", "Ranks of a file system, by state.");
    for fs in map.file_systems.values() {
        for (state, count) in rank_counts(fs) {
            ranks.add(&[("name", &fs.name), ("state", state)], count as f64);
        }
    }
    daemon_counters(service, out);
}

/// What the daemons report, under the names that Ceph's exporter makes of the counters' paths.
fn daemon_counters(service: &FsService, out: &mut Exposition) {
    let mut series = BTreeMap::<String, (bool, BTreeMap<&str, f64>)>::new();
    for (daemon, counters) in &service.counters {
        // Other sections, such as those of the messenger, are not of interest.
        let is_wanted = |path: &str| path.starts_with("mds") || path.starts_with("objecter.");
        for (path, counter) in counters.by_path.iter().filter(|(path, _)| is_wanted(path)) {
            let name = path.replace('+', "_plus").replace('-', "_minus");
            let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            let samples = match counter.count {
                Some(count) => vec![("_sum", counter.value()), ("_count", count as f64)],
                None => vec![("", counter.value())],
            };
            for (suffix, value) in samples {
                let (only_grows, values) =
                    series.entry(format!("ceph_{name}{suffix}")).or_default();
                *only_grows = counter.only_grows();
                values.insert(daemon, value);
            }
        }
    }
    for (name, (only_grows, values)) in series {
        let kind = if only_grows { "counter" } else { "gauge" };
        let mut metric = out.metric(&name, kind, "A performance counter of metadata servers.");
        values.into_iter().for_each(|(daemon, value)| {
            metric.add(&[("ceph_daemon", &format!("mds.{daemon}"))], value)
        });
    }
}

/// The file systems for `/api/status`.
pub(super) fn summaries(s: &Services) -> Value {
    let map = s.fs.map();
    let summary = |fs: &MdsMap| {
        let active = fs.holders().into_values().filter(|holder| is_serving(holder));
        let pools = [&fs.metadata_pool].into_iter().chain(&fs.data_pools);
        json!({
            "name": fs.name,
            "active": active.map(|holder| holder.name.as_str()).collect::<Value>(),
            "standby": map.standbys.len() + fs.followers().count(),
            "clients": s.fs.client_count(fs),
            "pools": pools.filter_map(|pool| s.osd.map().pool_name(*pool)).collect::<Value>(),
        })
    };
    map.file_systems.values().map(summary).collect()
}

fn is_serving(daemon: &Daemon) -> bool {
    daemon.state == MdsState::Active && daemon.laggy_since.is_none()
}

fn rank_counts(fs: &MdsMap) -> [(&'static str, usize); 4] {
    let holders = fs.holders();
    let active = holders.values().filter(|held| is_serving(held)).count();
    [
        ("active", active),
        ("other", holders.len() - active),
        ("failed", fs.failed.len()),
        ("damaged", fs.damaged.len()),
    ]
}
