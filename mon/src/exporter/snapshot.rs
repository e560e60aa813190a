//! The cluster at one moment, for people: what `/api/status` answers (docs/monitoring.md) and the web page
//! draws. It has no keys, no names of clients and no commands.

use super::{Reading, known};
use crate::commands::{VERSION, kind, name, pool_spaces, walk};
use crate::health;
use crate::image_table::selection::Selection;
use crate::pg_stats::history::{self, Sample};
use crate::pg_stats::{pg_state, state_name};
use crate::services::Services;
use crate::text::number;
use crate::viewer::Viewer;
use maps::fullness::{FullRatios, free_at};
use serde_json::{Value, json};
use std::collections::{BTreeSet, VecDeque};
use types::{OsdId, UTime};

/// Lines of detail of one check: the first say what it is about.
const DETAIL_MAX: usize = 20;
/// Images that are shown: the busiest, and the largest.
const IMAGES_MAX: usize = 50;

/// The rows of the tree in one step, which takes about 4 ms for them.
const ROWS_PER_STEP: usize = 200;

type Part = (&'static str, fn(&Services, UTime) -> Value);

/// Each is one step.
const PARTS: [Part; 14] = [
    // Right after a start of the monitor some have yet to report.
    ("complete", |s, _| s.stats.is_complete(s.osd.map()).into()),
    ("health", |s, _| health_json(s)),
    ("capacity", |s, _| capacity(s)),
    ("recovery", recovery),
    ("pgs", |s, _| pgs(s)),
    ("osds", |s, _| osds(s)),
    ("pools", |s, _| pools(s)),
    ("images", |s, _| images(s)),
    ("largest_images", |s, _| super::images::largest(s, IMAGES_MAX)),
    ("tenants", |s, _| super::tenants::summaries(s)),
    ("file_systems", |s, _| super::files::summaries(s)),
    ("gateways", |s, now| s.service_map.gateways(now)),
    ("nvmeof_gateways", |s, _| crate::commands::nvmeof::gateways::rows(&s.nvmeof)),
    ("history", |s, _| history_json(s)),
];

/// Numbers are in bytes, operations a second, microseconds and seconds, as their names end.
#[derive(Debug, Default)]
pub struct Snapshot {
    out: Value,
    next_part: usize,
    /// The rows of the tree that are still to be made, each with its ID and its depth.
    rows: VecDeque<(i32, usize)>,
}

impl Reading for Snapshot {
    fn advance(&mut self, s: &Services, now: UTime) -> bool {
        if self.next_part == 0 || !super::leads(s) {
            self.out = json!({
                "monitor": s.mon.name,
                "leader": super::leader(s),
                "time": now.sec,
                "fsid": s.mon.map.fsid.to_string(),
                "version": VERSION,
                "monitors": monitors(s),
            });
            if !super::leads(s) {
                return true;
            }
            self.rows = tree(s);
        }
        if let Some((name, part)) = PARTS.get(self.next_part) {
            self.out[*name] = part(s, now);
            self.next_part += 1;
            return false;
        }
        let rows = self.rows.drain(..self.rows.len().min(ROWS_PER_STEP));
        let tree = self.out["osds"]["tree"].as_array_mut().expect("made as a list");
        tree.extend(rows.map(|(id, depth)| tree_row(s, id, depth)));
        self.rows.is_empty()
    }

    fn into_text(self) -> String {
        self.out.to_string()
    }
}

/// The whole [`Snapshot`] in one turn.
pub fn snapshot(s: &Services, now: UTime) -> Value {
    super::read::<Snapshot>(s, now).out
}

fn monitors(s: &Services) -> Value {
    let monitor = |name: &String| {
        let addrs = s.mon.map.mons.get(name).map(|monitor| &monitor.addrs);
        let ip = addrs.and_then(|addrs| addrs.0.iter().find_map(|addr| addr.sock));
        json!({
            "name": name,
            "address": ip.map(|sock| sock.ip().to_string()),
            "in_quorum": super::is_in_quorum(s, name),
        })
    };
    s.mon.map.ranks.iter().map(monitor).collect()
}

fn health_json(s: &Services) -> Value {
    let checks = Viewer::without_key(&s.config).redact(health::checks(s));
    let check = |check: &health::Check| {
        json!({
            "code": check.code,
            "severity": check.severity.name(),
            "muted": s.mutes.has(check.code),
            "summary": check.summary,
            "meaning": known::meaning(check.code),
            "detail": check.detail.iter().take(DETAIL_MAX).collect::<Vec<_>>(),
            "details": check.detail.len(),
        })
    };
    json!({
        "status": health::worst(&checks, &s.mutes).name(),
        "checks": checks.iter().map(check).collect::<Vec<_>>(),
    })
}

fn capacity(s: &Services) -> Value {
    let (map, space) = (s.osd.map(), s.stats.space());
    let growth = s.stats.history.growth();
    let rising = growth.filter(|growth| *growth >= 1.0);
    let full_in = rising.zip(headroom(s)).map(|(growth, bytes)| (bytes / growth) as u64);
    json!({
        "growth_bytes_per_second": growth.map(|growth| growth.round() as i64),
        "full_in_seconds": full_in,
        "total_bytes": space.total,
        "used_bytes": space.used,
        "available_bytes": space.available,
        "nearfull_ratio": ratio(map.nearfull_ratio),
        "full_ratio": ratio(map.full_ratio),
    })
}

/// The bytes that the OSDs can take until the first is full, if each gets a share by its size.
fn headroom(s: &Services) -> Option<f64> {
    let (map, full) = (s.osd.map(), FullRatios::of(s.osd.map()).full);
    let serving = map.osds().filter(|osd| map.is_up(*osd) && map.is_in(*osd));
    let spaces = serving.filter_map(|osd| s.stats.space_of(osd)).filter(|space| space.total > 0);
    let shares = spaces.map(|space| {
        let left = space.available.saturating_sub(free_at(full, space.total));
        (left as f64 / space.total as f64, space.total as f64)
    });
    let (least, total) = shares.reduce(|a, b| (a.0.min(b.0), a.1 + b.1))?;
    Some(least * total)
}

/// Without the digits that a `f32` does not have.
fn ratio(value: f32) -> Value {
    number((f64::from(value) * 1e6).round() / 1e6)
}

fn recovery(s: &Services, now: UTime) -> Value {
    let io = s.stats.client_io(None);
    json!({
        "objects_per_second": io.recovered,
        "bytes_per_second": io.recovered_kib << 10,
        "progress": s.stats.progress.map(|progress| progress.json(now)["progress"].clone()),
    })
}

fn pgs(s: &Services) -> Value {
    let map = s.osd.map();
    let states = s.stats.by_state(map);
    let sum = s.stats.sum(map, None).counts;
    let state =
        |(state, count): &(u64, usize)| json!({"state": state_name(*state), "count": count});
    json!({
        "count": states.iter().map(|(_, count)| count).sum::<usize>(),
        "states": states.iter().map(state).collect::<Vec<_>>(),
        "objects": sum.num_objects.max(0),
        "stored_bytes": sum.num_bytes.max(0),
        "copies": health::copies(s, map),
        "degraded": sum.num_objects_degraded.max(0),
        "misplaced": sum.num_objects_misplaced.max(0),
        "unfound": sum.num_objects_unfound.max(0),
    })
}

fn osds(s: &Services) -> Value {
    let map = s.osd.map();
    json!({
        "count": map.osd_count(),
        "up": map.up_osd_count(),
        "in": map.in_osd_count(),
        "tree": [],
    })
}

/// Buckets and OSDs as `ceph osd tree` has them, and behind them OSDs that have no place.
fn tree(s: &Services) -> VecDeque<(i32, usize)> {
    let (map, nodes) = (s.osd.map(), walk(s.osd.crush(), false));
    let placed: BTreeSet<i32> = nodes.iter().map(|node| node.id).collect();
    let shown = nodes.iter().filter(|node| node.id < 0 || map.exists(OsdId(node.id as u32)));
    let stray = map.osds().map(|osd| (osd.0 as i32, 0)).filter(|(id, _)| !placed.contains(id));
    shown.map(|node| (node.id, node.depth)).chain(stray).collect()
}

fn tree_row(s: &Services, id: i32, depth: usize) -> Value {
    let (map, crush) = (s.osd.map(), s.osd.crush());
    let Ok(osd) = u32::try_from(id).map(OsdId) else {
        return json!({"name": name(crush, id), "type": kind(crush, id).1, "depth": depth});
    };
    let (is_up, io) = (map.is_up(osd), s.stats.osd_io(osd));
    let space = s.stats.space_of(osd).copied().unwrap_or_default();
    let said = s.stats.osds.get(&osd.0).filter(|_| is_up);
    json!({
        "id": osd.0,
        "name": format!("osd.{osd}"),
        "depth": depth,
        "class": crush.device_class(id),
        "up": is_up,
        "in": map.is_in(osd),
        "total_bytes": space.total,
        "used_bytes": space.used,
        "pgs": s.stats.shares.on(osd),
        "reads_per_second": io.reads,
        "writes_per_second": io.writes,
        "commit_us": said.map(|stat| stat.commit_latency_us),
        "slow_ops": said.map_or(0, |stat| stat.slow.count),
        "slow_op_oldest_seconds": said.map_or(0, |stat| stat.slow.oldest.as_secs()),
    })
}

fn pools(s: &Services) -> Value {
    let map = s.osd.map();
    let states = s.stats.by_pool_and_state(map);
    let clean = |pool| -> u64 {
        states[&pool]
            .iter()
            .filter(|(state, _)| *state & pg_state::CLEAN != 0)
            .map(|(_, n)| n)
            .sum()
    };
    let pool = |(space, _): (crate::commands::PoolSpace, f64)| {
        let id = types::PoolId(space.id);
        let io = s.stats.client_io(Some(id));
        let applications =
            map.pools.get(&id).map(|pool| pool.applications.keys().collect::<Vec<_>>());
        json!({
            "id": space.id,
            "used_ratio": number(space.ratio()),
            "name": space.name,
            "applications": applications,
            "copies": map.pool(id).map(|pool| pool.size),
            "erasure": map.erasure_shape(id).map(|(k, m)| json!({"k": k, "m": m})),
            "pgs": space.pgs,
            "clean_pgs": clean(id),
            "objects": space.objects,
            "stored_bytes": space.stored,
            "used_bytes": space.used,
            "available_bytes": space.max_avail,
            "quota_bytes": space.quota_bytes,
            "quota_objects": space.quota_objects,
            "reads_per_second": io.reads,
            "writes_per_second": io.writes,
            "read_bytes_per_second": io.read_kib << 10,
            "write_bytes_per_second": io.write_kib << 10,
        })
    };
    pool_spaces(s).into_iter().map(pool).collect()
}

fn images(s: &Services) -> Value {
    let (viewer, counted) =
        (Viewer::without_key(&s.config), Selection::counted(s.osd.map(), &s.config));
    let mut images = s.stats.images.all();
    images.retain(|image| {
        let (pool, namespace) = image.namespace;
        counted.has(*pool, namespace) || viewer.sees(s.osd.map(), *pool, namespace)
    });
    let rows = images.into_iter().filter_map(|image| {
        Some(json!({
            "pool": s.osd.map().pool_name(image.namespace.0)?,
            "namespace": image.namespace.1,
            "name": image.name,
            "reads_per_second": image.reads.operations.ceil() as u64,
            "writes_per_second": image.writes.operations.ceil() as u64,
            "read_bytes_per_second": image.reads.bytes as u64,
            "write_bytes_per_second": image.writes.bytes as u64,
            "read_us": image.reads.latency_ns() as u64 / 1000,
            "write_us": image.writes.latency_ns() as u64 / 1000,
        }))
    });
    rows.take(IMAGES_MAX).collect()
}

/// A list for each figure, the oldest first: a third of the size of a list of objects.
fn history_json(s: &Services) -> Value {
    let list = |of: &dyn Fn(&Sample) -> Value| s.stats.history.samples().map(of).collect::<Value>();
    json!({
        "seconds": history::EVERY.as_secs(),
        "time": list(&|sample| sample.at.sec.into()),
        "reads_per_second": list(&|sample| sample.io.reads.into()),
        "writes_per_second": list(&|sample| sample.io.writes.into()),
        "read_bytes_per_second": list(&|sample| (sample.io.read_kib << 10).into()),
        "write_bytes_per_second": list(&|sample| (sample.io.write_kib << 10).into()),
        "read_us": list(&|sample| sample.read_us.into()),
        "write_us": list(&|sample| sample.write_us.into()),
    })
}
