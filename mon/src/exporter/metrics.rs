//! Metrics as the exporter of Ceph 16 has them: names, labels, types and units are its own, so that
//! dashboards and alert rules work as they are.
//!
//! What OSDs count comes from their reports, so that one address tells of the whole cluster.

use super::Reading;
use super::known::KNOWN;
use crate::commands::{PoolSpace, VERSION, pool_spaces};
use crate::health::{self, Severity};
use crate::image_table::table::Key;
use crate::pg_stats::{OsdStat, pg_state};
use crate::services::Services;
use maps::{OsdMap, map_flags};
use messenger::messages::image_stats::Namespace;
use messenger::messages::op_totals::{OpTotals, OpsDone};
use std::collections::BTreeMap;
use std::ops::Range;
use types::prometheus::{Exposition, Metric};
use types::{EntityAddrVec, OsdId, UTime};

/// The OSDs of one step, which takes about 4 ms for them.
const OSDS_PER_STEP: u32 = 150;

/// All that there is to scrape. Nothing from a monitor that does not lead, as from a manager of Ceph
/// that stands by: a Prometheus that scrapes all of them gets each series once.
#[derive(Debug, Default)]
pub struct Scrape {
    out: Exposition,
    next: Step,
    /// The OSDs on each disk, by device and host.
    by_disk: BTreeMap<(String, String), Vec<String>>,
}

#[derive(Debug, Default)]
enum Step {
    #[default]
    Health,
    /// With the first ID.
    Osds(u32),
    Pools,
    /// With the last one that has been read.
    Images(Option<Key>),
    Namespaces(Option<Namespace>),
    Services,
}

impl Reading for Scrape {
    fn advance(&mut self, s: &Services, _: UTime) -> bool {
        if !super::leads(s) {
            *self = Self::default();
            return true;
        }
        let Self { out, next, by_disk } = self;
        *next = match std::mem::take(next) {
            Step::Health => {
                health_metrics(s, out);
                monitors(s, out);
                Step::Osds(0)
            }
            Step::Osds(first) => {
                let (map, end) = (s.osd.map(), first + OSDS_PER_STEP);
                let known = known_osds(map, first..end);
                osds(s, &known, by_disk, out);
                osd_counters(s, &known, out);
                if end < map.max_osd() { Step::Osds(end) } else { Step::Pools }
            }
            Step::Pools => {
                space(s, out);
                pools(s, out);
                pgs(s, out);
                Step::Images(None)
            }
            Step::Images(after) => match super::images::images(s, after.as_ref(), out) {
                None => Step::Namespaces(None),
                last => Step::Images(last),
            },
            Step::Namespaces(after) => match super::images::namespaces(s, after.as_ref(), out) {
                None => Step::Services,
                last => Step::Namespaces(last),
            },
            Step::Services => {
                super::tenants::metrics(s, out);
                super::quotas::metrics(s, out);
                super::files::metrics(&s.fs, out);
                super::nvmeof::metrics(&s.nvmeof, out);
                super::sick::metrics(&s.sick, out);
                return true;
            }
        };
        false
    }

    fn into_text(mut self) -> String {
        for ((device, instance), daemons) in &self.by_disk {
            let daemons = daemons.join(", ");
            let labels = [("ceph_daemon", &*daemons), ("device", device), ("instance", instance)];
            disks(&mut self.out).add(&labels, 1.0);
        }
        self.out.into_text()
    }
}

fn disks(out: &mut Exposition) -> Metric<'_> {
    out.metric(
        "ceph_disk_occupation_human",
        "untyped",
        "Disks of OSDs, with one series for each disk.",
    )
}

fn health_metrics(s: &Services, out: &mut Exposition) {
    let checks = health::checks(s);
    let status = match health::worst(&checks, &s.mutes) {
        Severity::Ok => 0.0,
        Severity::Warn => 1.0,
        Severity::Err => 2.0,
    };
    out.single("ceph_health_status", "untyped", "Health: 0 ok, 1 warning, 2 error.", status);
    let mut detail =
        out.metric("ceph_health_detail", "gauge", "Health checks: 1 for one that fails.");
    // Those that hold too, so that a rule sees one end, and can ask whether another one fails.
    let quiet = KNOWN.iter().filter(|known| !checks.iter().any(|check| check.code == known.code));
    let quiet = quiet.map(|known| (known.code, known.severity, 0.0));
    for (code, severity, value) in quiet.chain(checks.iter().map(|c| (c.code, c.severity, 1.0))) {
        detail.add(&[("name", code), ("severity", severity.name())], value);
    }
    let slow = checks.iter().find(|check| check.code == "SLOW_OPS").map_or(0, |check| check.count);
    let help = "Requests that have been in flight for too long.";
    out.single("ceph_healthcheck_slow_ops", "gauge", help, slow as f64);
}

/// The first IP address.
fn ip(addrs: &EntityAddrVec) -> String {
    let sock = addrs.0.iter().find_map(|addr| addr.sock);
    sock.map(|sock| sock.ip().to_string()).unwrap_or_default()
}

fn monitors(s: &Services, out: &mut Exposition) {
    let names = || s.mon.map.ranks.iter().enumerate();
    let daemon = |name: &str| format!("mon.{name}");
    let mut metadata = out.metric("ceph_mon_metadata", "untyped", "Monitors.");
    for (rank, name) in names() {
        metadata.add(
            &[
                ("ceph_daemon", &daemon(name)),
                ("hostname", s.mon.hostname_of(name).unwrap_or_default()),
                (
                    "public_addr",
                    &s.mon.map.mons.get(name).map(|m| ip(&m.addrs)).unwrap_or_default(),
                ),
                ("rank", &rank.to_string()),
                ("ceph_version", s.mon.version_of(name)),
            ],
            1.0,
        );
    }
    let help = "Monitors: 1 for those in the quorum.";
    let mut quorum = out.metric("ceph_mon_quorum_status", "gauge", help);
    for (_, name) in names() {
        quorum.add(&[("ceph_daemon", &daemon(name))], super::is_in_quorum(s, name).into());
    }
    // What a manager does in Ceph, the monitor that leads does here.
    let manager = format!("mgr.{}", super::leader(s));
    let labels = [
        ("ceph_daemon", manager.as_str()),
        ("hostname", &s.mon.hostname),
        ("ceph_version", VERSION),
    ];
    out.metric("ceph_mgr_metadata", "gauge", "The leading monitor.").add(&labels, 1.0);
    let help = "1 for the leading monitor, which serves the manager's commands.";
    out.metric("ceph_mgr_status", "gauge", help).add(&labels[..1], 1.0);
    let help = "CPU time of the leading monitor's longest turn.";
    out.single("kermes_mon_longest_turn_seconds", "gauge", help, s.longest_turn.as_secs_f64());
}

/// The OSDs with these IDs that have been up, each with its name as `ceph_daemon`.
fn known_osds(map: &OsdMap, ids: Range<u32>) -> Vec<(OsdId, String)> {
    let has_been_up =
        |osd: &OsdId| map.exists(*osd) && !map.addrs[osd.0 as usize].client.0.is_empty();
    ids.map(OsdId).filter(has_been_up).map(|osd| (osd, format!("osd.{osd}"))).collect()
}

fn osds(
    s: &Services,
    known: &[(OsdId, String)],
    by_disk: &mut BTreeMap<(String, String), Vec<String>>,
    out: &mut Exposition,
) {
    let map = s.osd.map();
    let text = |osd: OsdId, name: &str| {
        let value = s.osd.metadata(osd.0).and_then(|metadata| metadata.get(name)?.as_str());
        value.unwrap_or_default()
    };
    let mut metadata = out.metric("ceph_osd_metadata", "untyped", "OSDs.");
    for (osd, daemon) in known {
        let addrs = &map.addrs[osd.0 as usize];
        metadata.add(
            &[
                ("back_iface", text(*osd, "back_iface")),
                ("ceph_daemon", daemon),
                ("cluster_addr", &ip(&addrs.cluster)),
                ("device_class", s.osd.crush().device_class(osd.0 as i32).unwrap_or_default()),
                ("front_iface", text(*osd, "front_iface")),
                ("hostname", text(*osd, "hostname")),
                ("objectstore", text(*osd, "osd_objectstore")),
                ("public_addr", &ip(&addrs.client)),
                ("ceph_version", text(*osd, "ceph_version")),
            ],
            1.0,
        );
    }
    let disk = |osd: &OsdId| (text(*osd, "bluestore_bdev_dev_node"), text(*osd, "hostname"));
    let on_disk = || known.iter().filter(|(osd, _)| !disk(osd).0.is_empty());
    let help = "Disks of OSDs, named as node_exporter does.";
    let mut occupation = out.metric("ceph_disk_occupation", "untyped", help);
    for (osd, daemon) in on_disk() {
        let (device, instance) = disk(osd);
        occupation.add(
            &[
                ("ceph_daemon", daemon),
                ("device", device),
                ("db_device", ""),
                ("wal_device", ""),
                ("instance", instance),
                ("devices", text(*osd, "devices")),
                (
                    "device_ids",
                    Some(text(*osd, "device_ids")).filter(|ids| !ids.is_empty()).unwrap_or("N/A"),
                ),
            ],
            1.0,
        );
    }
    for (osd, daemon) in on_disk() {
        let (device, instance) = disk(osd);
        by_disk.entry((device.to_owned(), instance.to_owned())).or_default().push(daemon.clone());
    }
    // Its samples follow when all OSDs are known.
    disks(out);
    let mut each = |name: &str, kind: &str, help: &str, value: &dyn Fn(OsdId) -> Option<f64>| {
        let mut metric = out.metric(name, kind, help);
        for (osd, daemon) in known {
            if let Some(value) = value(*osd) {
                metric.add(&[("ceph_daemon", daemon)], value);
            }
        }
    };
    let weight = |osd| Some(f64::from(map.weight_of(osd)) / f64::from(maps::WEIGHT_IN));
    let reported = |osd: OsdId| s.stats.osds.get(&osd.0);
    let ms = |us: u32| f64::from(us.div_ceil(1000));
    each("ceph_osd_weight", "untyped", "The OSD's reweight, from 0 to 1.", &weight);
    each("ceph_osd_up", "untyped", "1 for OSDs that are up.", &|o| Some(map.is_up(o).into()));
    each("ceph_osd_in", "untyped", "1 for OSDs that are in.", &|o| Some(map.is_in(o).into()));
    each("ceph_osd_apply_latency_ms", "gauge", "Time until a write is applied.", &|osd| {
        Some(ms(reported(osd)?.apply_latency_us))
    });
    each("ceph_osd_commit_latency_ms", "gauge", "Time until a write is durable.", &|osd| {
        Some(ms(reported(osd)?.commit_latency_us))
    });
    let total = |osd| Some(s.stats.space_of(osd)?.total as f64);
    let used = |osd| Some(s.stats.space_of(osd)?.used as f64);
    each("ceph_osd_stat_bytes", "gauge", "Size of the OSD's store.", &total);
    each("ceph_osd_stat_bytes_used", "gauge", "Used space.", &used);
    let pgs = |osd: OsdId| Some(s.stats.shares.on(osd) as f64);
    each("ceph_osd_numpg", "gauge", "Placement groups.", &pgs);
    let recovered = |osd| Some(s.stats.led_by(osd).recovered as f64);
    each("ceph_osd_recovery_ops", "counter", "Objects recovered or backfilled.", &recovered);
    let recovered = |osd| Some((s.stats.led_by(osd).recovered_kib << 10) as f64);
    each("ceph_osd_recovery_bytes", "counter", "Bytes recovered or backfilled.", &recovered);
    let slow =
        |osd| if map.is_up(osd) { reported(osd).map_or(0, |stat| stat.slow.count) } else { 0 };
    let help = "Requests that have been in flight for too long, by daemon.";
    let mut daemons = out.metric("ceph_daemon_health_metrics", "gauge", help);
    for (osd, daemon) in known {
        daemons.add(&[("type", "SLOW_OPS"), ("ceph_daemon", daemon)], slow(*osd).into());
    }
}

/// What OSDs have done since they started. An OSD that does not report has no such series, or its
/// counters would seem to stand still.
fn osd_counters(s: &Services, known: &[(OsdId, String)], out: &mut Exposition) {
    let map = s.osd.map();
    let up = || known.iter().filter(|(osd, _)| map.is_up(*osd));
    let reported: Vec<(&str, &OsdStat)> =
        up().filter_map(|(osd, name)| Some((name.as_str(), s.stats.osds.get(&osd.0)?))).collect();
    type Kind = (&'static str, &'static str, fn(&OpsDone) -> OpTotals);
    const KINDS: [Kind; 4] = [
        ("op", "all", |done| done.all()),
        ("op_r", "reads", |done| done.reads),
        ("op_w", "writes", |done| done.writes),
        ("op_rw", "read-modify-writes", |done| done.read_writes),
    ];
    for (kind, what, of) in KINDS {
        let mut counter = |tail: &str, help: &str, value: fn(OpTotals) -> f64| {
            let help = format!("{help} ({what}).");
            let mut metric = out.metric(&format!("ceph_osd_{kind}{tail}"), "counter", &help);
            for (daemon, stat) in &reported {
                metric.add(&[("ceph_daemon", daemon)], value(of(&stat.done)));
            }
        };
        counter("", "Client operations", |t| t.count as f64);
        if kind != "op_r" {
            counter("_in_bytes", "Bytes in requests", |t| t.in_bytes as f64);
        }
        if kind != "op_w" {
            counter("_out_bytes", "Bytes in replies", |t| t.out_bytes as f64);
        }
        counter("_latency_sum", "Total latency in seconds", |t| t.latency_ns as f64 / 1e9);
        counter("_latency_count", "Operations in the total latency", |t| t.timed as f64);
    }
}

fn space(s: &Services, out: &mut Exposition) {
    let (map, space) = (s.osd.map(), s.stats.space());
    out.single("ceph_cluster_total_bytes", "gauge", "Size of all OSDs.", space.total as f64);
    out.single("ceph_cluster_total_used_bytes", "gauge", "Used space.", space.used as f64);
    out.single("ceph_cluster_total_used_raw_bytes", "gauge", "Used raw space.", space.used as f64);
    let sum = s.stats.sum(map, None).counts;
    for (what, count) in [
        ("degraded", sum.num_objects_degraded),
        ("misplaced", sum.num_objects_misplaced),
        ("unfound", sum.num_objects_unfound),
    ] {
        let help = format!("Number of {what} objects.");
        out.single(&format!("ceph_num_objects_{what}"), "gauge", &help, count.max(0) as f64);
    }
    for (bit, name) in [
        (map_flags::NOUP, "noup"),
        (map_flags::NODOWN, "nodown"),
        (map_flags::NOOUT, "noout"),
        (map_flags::NOIN, "noin"),
        (map_flags::NOBACKFILL, "nobackfill"),
        (map_flags::NOREBALANCE, "norebalance"),
        (map_flags::NORECOVER, "norecover"),
        (map_flags::NOSCRUB, "noscrub"),
        (map_flags::NODEEP_SCRUB, "nodeep_scrub"),
    ] {
        let help = format!("1 while the flag {name} is set.");
        let value = map.has_flag(bit).into();
        out.single(&format!("ceph_osd_flag_{name}"), "untyped", &help, value);
    }
}

fn pool_metadata(map: &maps::OsdMap, out: &mut Exposition) {
    let mut metadata = out.metric("ceph_pool_metadata", "untyped", "Pools.");
    for (id, pool) in &map.pools {
        let (kind, description) = match pool.erasure_shape() {
            None => ("replicated", format!("replica:{}", pool.size)),
            Some((k, m)) => ("erasure", format!("ec:{k}+{m}")),
        };
        let compression_mode = match maps::pool_options::value(&pool.options, "compression_mode") {
            Some(maps::pool::PoolOption::Text(mode)) => mode,
            _ => "none",
        };
        metadata.add(
            &[
                ("pool_id", &id.to_string()),
                ("name", map.pool_name(*id).unwrap_or_default()),
                ("type", kind),
                ("description", &description),
                ("compression_mode", compression_mode),
            ],
            1.0,
        );
    }
}

fn pools(s: &Services, out: &mut Exposition) {
    let map = s.osd.map();
    pool_metadata(map, out);
    type Figure = (&'static str, &'static str, &'static str, fn(&PoolSpace, f64) -> f64);
    /// The second argument is the number of copies.
    const FIGURES: [Figure; 16] = [
        ("max_avail", "gauge", "Bytes that the pool can still store (MAX AVAIL).", |p, _| {
            p.max_avail as f64
        }),
        ("avail_raw", "gauge", "MAX AVAIL with redundancy.", |p, _| p.avail_raw as f64),
        ("stored", "gauge", "Bytes of client data (STORED).", |p, _| p.stored as f64),
        ("stored_raw", "gauge", "STORED with redundancy.", |p, size| p.stored as f64 * size),
        ("objects", "gauge", "Objects.", |p, _| p.objects as f64),
        ("dirty", "gauge", "Objects that a cache tier has changed.", |p, _| p.dirty as f64),
        ("quota_bytes", "gauge", "Quota in bytes; 0: none.", |p, _| p.quota_bytes as f64),
        ("quota_objects", "gauge", "Quota in objects; 0: none.", |p, _| p.quota_objects as f64),
        ("rd", "counter", "Reads.", |p, _| p.io.reads as f64),
        ("rd_bytes", "counter", "Data read.", |p, _| (p.io.read_kib << 10) as f64),
        ("wr", "counter", "Writes.", |p, _| p.io.writes as f64),
        ("wr_bytes", "counter", "Data written.", |p, _| (p.io.write_kib << 10) as f64),
        ("compress_bytes_used", "gauge", "Space of compressed data.", |p, _| {
            p.compressed.allocated as f64
        }),
        ("compress_under_bytes", "gauge", "Data that are compressed.", |p, _| {
            p.compressed.original as f64
        }),
        ("bytes_used", "gauge", "Space on devices.", |p, _| p.used as f64),
        ("percent_used", "gauge", "Used fraction of the pool's space, from 0 to 1.", |p, _| {
            p.ratio()
        }),
    ];
    let spaces = pool_spaces(s);
    for (name, kind, help, value) in FIGURES {
        let mut metric = out.metric(&format!("ceph_pool_{name}"), kind, help);
        for (pool, size) in &spaces {
            metric.add(&[("pool_id", &pool.id.to_string())], value(pool, *size));
        }
    }
    let mut each = |name: &str, help: &str, value: &dyn Fn(types::PoolId) -> u64| {
        let mut metric = out.metric(name, "gauge", help);
        for id in map.pools.keys() {
            metric.add(&[("pool_id", &id.to_string())], value(*id) as f64);
        }
    };
    let rate = |id| s.stats.client_io(Some(id));
    each("ceph_pool_recovering_objects_per_sec", "Objects recovered per second.", &|id| {
        rate(id).recovered
    });
    each("ceph_pool_recovering_bytes_per_sec", "Bytes recovered per second.", &|id| {
        rate(id).recovered_kib << 10
    });
    each("ceph_pool_recovering_keys_per_sec", "Omap keys recovered per second; always 0.", &|_| 0);
    let sums: BTreeMap<_, _> =
        map.pools.keys().map(|id| (*id, s.stats.sum(map, Some(*id)).counts)).collect();
    each("ceph_pool_num_objects_recovered", "Objects recovered.", &|id| {
        sums[&id].num_objects_recovered.max(0) as u64
    });
    each("ceph_pool_num_bytes_recovered", "Bytes recovered.", &|id| {
        sums[&id].num_bytes_recovered.max(0) as u64
    });
    let help = "Objects that scrubbing has repaired.";
    let mut repaired = out.metric("ceph_pool_objects_repaired", "counter", help);
    for (id, sum) in &sums {
        // The label is another one in Ceph too.
        repaired.add(&[("poolid", &id.to_string())], sum.num_objects_repaired.max(0) as f64);
    }
}

fn pgs(s: &Services, out: &mut Exposition) {
    let counts = s.stats.by_pool_and_state(s.osd.map()).into_iter();
    let counts: BTreeMap<_, _> = counts.map(|(pool, states)| (pool.to_string(), states)).collect();
    let add = |metric: &mut Metric<'_>, is_wanted: &dyn Fn(u64) -> bool| {
        for (pool, states) in &counts {
            let count: u64 = states.iter().filter(|(st, _)| is_wanted(**st)).map(|(_, n)| n).sum();
            metric.add(&[("pool_id", pool)], count as f64);
        }
    };
    add(&mut out.metric("ceph_pg_total", "gauge", "Placement groups."), &|_| true);
    for (bit, name) in pg_state::names() {
        let help = format!("Placement groups whose state includes {name}.");
        add(&mut out.metric(&format!("ceph_pg_{name}"), "gauge", &help), &|state| state & bit != 0);
    }
    let help = "Placement groups that have not reported.";
    add(&mut out.metric("ceph_pg_unknown", "gauge", help), &|state| state == 0);
}
