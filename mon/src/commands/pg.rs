//! Placement groups: `pg stat|dump|map|debug`.

use super::listing::{Lists, Section, reply_with_sections};
use super::osd::parse_pg;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer};
use crate::pg_stats::{OsdStat, PgStat, pg_state, state_name};
use crate::services::Services;
use crate::text::{Align, Table, bytes, stamp};
use maps::OsdMap;
use maps::text::list;
use messenger::messages::ObjectStatSum;
use messenger::messages::compressed::CompressedBytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::{OsdId, PgId, PoolId, UTime};

const DUMP: &str =
    "dumpcontents:Choices,n=N,req=false,strings=all|summary|sum|delta|pools|osds|pgs|pgs_brief";
const DEBUG: &str = "debugop:Choices,strings=unfound_objects_exist|degraded_pgs_exist";

pub const COMMANDS: &[Spec] = &[
    cmd("pg stat", "", "pg", "r", "PGs in one line", stat),
    cmd("pg dump", DUMP, "pg", "r", "state of all PGs", dump),
    cmd("pg map", "pgid:Pgid", "pg", "r", "the up and acting sets of a PG", map),
    cmd("pg dump_json", DUMP, "pg", "r", "state of all PGs, as JSON", dump_as_json),
    cmd("pg dump_pools_json", "", "pg", "r", "sums of each pool, as JSON", dump_pools),
    cmd("pg debug", DEBUG, "pg", "r", "whether objects are unfound, or PGs degraded", debug),
];

fn stat(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let map = s.osd.map();
    let states = s.stats.by_state(map);
    let total: usize = states.iter().map(|(_, n)| n).sum();
    let space = s.stats.space();
    let data = s.stats.sum(map, None).counts.num_bytes.max(0) as u64;
    let json = || {
        let list: Vec<Value> =
            states.iter().map(|(st, n)| json!({"name": state_name(*st), "num": n})).collect();
        let mut summary = json!({
            "num_pg_by_state": list, "num_pgs": total, "num_bytes": data,
            "total_bytes": space.total, "total_avail_bytes": space.available,
            "total_used_bytes": space.used, "total_used_raw_bytes": space.used,
        });
        append(&mut summary, s.stats.client_io(None).summary_json().into());
        json!({"pg_ready": true, "pg_summary": summary})
    };
    let plain = || {
        let list: Vec<String> =
            states.iter().map(|(st, n)| format!("{n} {}", state_name(*st))).collect();
        format!(
            "{total} pgs: {}; {} data, {} used, {} / {} avail{}",
            list.join(", "),
            bytes(data),
            bytes(space.used),
            bytes(space.available),
            bytes(space.total),
            s.stats.client_io(None).summary_text()
        )
    };
    answer(args, json, plain)
}

/// Adds the keys of one object to another; long literals are beyond what the macro expands.
fn append(head: &mut Value, tail: Value) {
    if let (Value::Object(head), Value::Object(tail)) = (head, tail) {
        head.extend(tail);
    }
}

fn sum_json(s: &ObjectStatSum) -> Value {
    let mut head = json!({
        "num_bytes": s.num_bytes, "num_objects": s.num_objects,
        "num_object_clones": s.num_object_clones, "num_object_copies": s.num_object_copies,
        "num_objects_missing_on_primary": s.num_objects_missing_on_primary,
        "num_objects_missing": s.num_objects_missing,
        "num_objects_degraded": s.num_objects_degraded,
        "num_objects_misplaced": s.num_objects_misplaced,
        "num_objects_unfound": s.num_objects_unfound, "num_objects_dirty": s.num_objects_dirty,
        "num_whiteouts": s.num_whiteouts, "num_read": s.num_rd, "num_read_kb": s.num_rd_kb,
        "num_write": s.num_wr, "num_write_kb": s.num_wr_kb, "num_scrub_errors": s.num_scrub_errors,
        "num_shallow_scrub_errors": s.num_shallow_scrub_errors,
        "num_deep_scrub_errors": s.num_deep_scrub_errors,
    });
    let tail = json!({
        "num_objects_recovered": s.num_objects_recovered,
        "num_bytes_recovered": s.num_bytes_recovered, "num_keys_recovered": s.num_keys_recovered,
        "num_objects_omap": s.num_objects_omap,
        "num_objects_hit_set_archive": s.num_objects_hit_set_archive,
        "num_bytes_hit_set_archive": s.num_bytes_hit_set_archive, "num_flush": s.num_flush,
        "num_flush_kb": s.num_flush_kb, "num_evict": s.num_evict, "num_evict_kb": s.num_evict_kb,
        "num_promote": s.num_promote, "num_flush_mode_high": s.num_flush_mode_high,
        "num_flush_mode_low": s.num_flush_mode_low, "num_evict_mode_some": s.num_evict_mode_some,
        "num_evict_mode_full": s.num_evict_mode_full, "num_objects_pinned": s.num_objects_pinned,
        "num_legacy_snapsets": s.num_legacy_snapsets,
        "num_large_omap_objects": s.num_large_omap_objects,
        "num_objects_manifest": s.num_objects_manifest, "num_omap_bytes": s.num_omap_bytes,
        "num_omap_keys": s.num_omap_keys, "num_objects_repaired": s.num_objects_repaired,
    });
    append(&mut head, tail);
    head
}

fn store_json(
    total: u64,
    available: u64,
    allocated: u64,
    stored: u64,
    compressed: CompressedBytes,
) -> Value {
    json!({
        "total": total, "available": available, "internally_reserved": 0, "allocated": allocated,
        "data_stored": stored, "data_compressed": compressed.allocated,
        "data_compressed_allocated": compressed.allocated,
        "data_compressed_original": compressed.original,
        "omap_allocated": 0, "internal_metadata": 0,
    })
}

fn version(p: &PgStat) -> String {
    p.version.to_string()
}

/// What a PG is that no OSD has reported yet.
fn unknown(pgid: PgId) -> PgStat {
    PgStat {
        pgid,
        state: 0,
        state_since_sec: 0,
        version: Default::default(),
        reported_epoch: Default::default(),
        reported_sequence: 0,
        last_clean_epoch: Default::default(),
        interval_first: Default::default(),
        log_entries: 0,
        up: Vec::new(),
        acting: Vec::new(),
        up_primary: None,
        acting_primary: None,
        sum: ObjectStatSum::default(),
        stored_bytes: 0,
        blocked_by: Vec::new(),
        uncounted: false,
        namespaces: Default::default(),
        scrubbed: Default::default(),
        purged: Default::default(),
    }
}

/// The reports of some PGs at one time.
pub(super) type Pgs = Vec<Rc<PgStat>>;

pub(super) fn all(s: &Services) -> Pgs {
    let all = s.stats.all(s.osd.map());
    all.map(|(pg, stat)| stat.unwrap_or_else(|| Rc::new(unknown(pg)))).collect()
}

fn primary(osd: Option<types::OsdId>) -> i64 {
    osd.map_or(-1, |o| o.0 as i64)
}

fn since(p: &PgStat) -> String {
    stamp(UTime { sec: p.state_since_sec, nsec: 0 })
}

/// Version and time of the last scrub and of the last deep one.
fn scrubs(p: &PgStat) -> [(String, String); 2] {
    [p.scrubbed.light, p.scrubbed.deep].map(|(version, at)| {
        // OSDs of earlier versions say nothing of it.
        let at = if at.sec == 0 { since(p) } else { stamp(at) };
        (version.to_string(), at)
    })
}

fn snaps_to_trim(map: &OsdMap, p: &PgStat) -> u64 {
    map.snaps_to_trim(p.pgid.pool, &p.purged).id_count()
}

pub(super) fn pgs_json(s: &Services, pgs: Pgs, lists: &mut Lists<'_>) -> Value {
    let map = s.osd.map().clone();
    lists.add(pgs.into_iter().map(move |pg| pg_json(&map, &pg)))
}

fn brief_json(p: Rc<PgStat>) -> Value {
    let ids = |osds: &[OsdId]| osds.iter().map(|osd| osd.0).collect::<Vec<_>>();
    json!({
        "pgid": p.pgid.to_string(), "state": state_name(p.state), "up": ids(&p.up),
        "acting": ids(&p.acting), "up_primary": primary(p.up_primary),
        "acting_primary": primary(p.acting_primary),
    })
}

fn pg_json(map: &OsdMap, p: &PgStat) -> Value {
    let size = map.pool(p.pgid.pool).map_or(0, |pool| pool.size);
    let sum = ObjectStatSum { num_object_copies: p.sum.num_objects * i64::from(size), ..p.sum };
    let at = since(p);
    let [light, deep] = scrubs(p);
    let up: Vec<u32> = p.up.iter().map(|o| o.0).collect();
    let acting: Vec<u32> = p.acting.iter().map(|o| o.0).collect();
    let snaps = |(first, count): (u64, u64)| json!({ "start": format!("{first:x}"), "length": format!("{count:x}") });
    let purged: Vec<Value> = p.purged.ranges().map(snaps).collect();
    let mut head = json!({
        "pgid": p.pgid.to_string(), "version": version(p),
        "reported_seq": p.reported_sequence, "reported_epoch": p.reported_epoch.0,
        "state": state_name(p.state), "last_fresh": at, "last_change": at, "last_active": at,
        "last_peered": at, "last_clean": at, "last_became_active": at, "last_became_peered": at,
        "last_unstale": at, "last_undegraded": at, "last_fullsized": at,
        "mapping_epoch": p.interval_first.0, "log_start": "0'0", "ondisk_log_start": "0'0",
        "created": 0, "last_epoch_clean": p.last_clean_epoch.0, "parent": "0.0",
    });
    let tail = json!({
        "parent_split_bits": 0, "last_scrub": light.0, "last_scrub_stamp": light.1,
        "last_deep_scrub": deep.0, "last_deep_scrub_stamp": deep.1, "last_clean_scrub_stamp": light.1,
        "log_size": p.log_entries, "ondisk_log_size": p.log_entries, "stats_invalid": p.uncounted,
        "dirty_stats_invalid": false, "omap_stats_invalid": false, "hitset_stats_invalid": false,
        "hitset_bytes_stats_invalid": false, "pin_stats_invalid": false,
        "manifest_stats_invalid": false, "snaptrimq_len": snaps_to_trim(map, p), "stat_sum": sum_json(&sum),
        "up": up, "acting": acting, "avail_no_missing": [], "object_location_counts": [],
        "blocked_by": p.blocked_by.iter().map(|osd| osd.0).collect::<Vec<_>>(),
        "up_primary": primary(p.up_primary),
        "acting_primary": primary(p.acting_primary), "purged_snaps": purged,
    });
    append(&mut head, tail);
    head
}

fn pools_json(s: &Services) -> Vec<Value> {
    let map = s.osd.map();
    map.pools
        .iter()
        .map(|(id, pool)| {
            let sum = s.stats.sum(map, Some(*id));
            json!({
                "poolid": id.0, "num_pg": pool.pg_num, "stat_sum": sum_json(&sum.counts),
                "store_stats": store_json(0, 0, sum.allocated(), sum.bytes_raw, sum.compressed),
                "log_size": sum.log_entries, "ondisk_log_size": sum.log_entries,
                "up": sum.up, "acting": sum.acting, "num_store_stats": map.up_osd_count(),
            })
        })
        .collect()
}

/// For each primary, how many of its PGs have snapshots to trim, and how many are trimming.
type Trimming = BTreeMap<u32, (u64, u64)>;

fn trimming(s: &Services) -> Trimming {
    let mut counts = Trimming::new();
    let is_trimming = |state| state & pg_state::SNAPTRIM != 0;
    if s.osd.map().removed_snaps_queue.is_empty()
        && s.stats.with_state(s.osd.map(), is_trimming).next().is_none()
    {
        return counts;
    }
    for pg in s.stats.all(s.osd.map()).filter_map(|(_, stat)| stat) {
        let queue = s.osd.map().removed_snaps_queue.get(&pg.pgid.pool);
        let has_queue = queue.is_some_and(|queue| !pg.purged.contains_all(queue));
        let is_trimming = is_trimming(pg.state);
        if let Some(primary) = pg.acting_primary.filter(|_| has_queue || is_trimming) {
            let (queued, active) = counts.entry(primary.0).or_default();
            *queued += u64::from(has_queue);
            *active += u64::from(is_trimming);
        }
    }
    counts
}

/// Each OSD that has reported, with its number of PGs and its heartbeat peers, for which all others stand.
fn osd_rows(
    s: &Services,
) -> impl DoubleEndedIterator<Item = (u32, OsdStat, u64, Vec<u32>)> + use<> {
    let ids: Vec<u32> = s.stats.osds.keys().copied().collect();
    let osds = s.stats.osds.iter().map(|(id, stat)| (*id, *stat, s.stats.shares.on(OsdId(*id))));
    osds.collect::<Vec<_>>().into_iter().map(move |(id, stat, pgs)| {
        (id, stat, pgs, ids.iter().copied().filter(|other| *other != id).collect())
    })
}

fn osds_json(s: &Services, trimming: Trimming) -> impl Iterator<Item = Value> + use<> {
    let of_osd = |osd: &u32| (*osd, s.stats.compressed.of_osd(OsdId(*osd), None));
    let compressed: BTreeMap<u32, CompressedBytes> = s.stats.osds.keys().map(of_osd).collect();
    osd_rows(s).map(move |(id, o, pgs, peers)| {
        let compressed = compressed.get(&id).copied().unwrap_or_default();
        let (queued, active) = trimming.get(&id).copied().unwrap_or_default();
        json!({
            "osd": id, "up_from": o.up_from.0, "seq": o.sequence,
            "num_pgs": pgs, "num_osds": 1,
            "num_per_pool_osds": 1, "num_per_pool_omap_osds": 1, "kb": o.total >> 10,
            "kb_used": o.used >> 10, "kb_used_data": o.used >> 10, "kb_used_omap": 0,
            "kb_used_meta": 0, "kb_avail": o.available >> 10,
            "statfs": store_json(o.total, o.available, o.used, o.used, compressed),
            "hb_peers": peers,
            "snap_trim_queue_len": queued, "num_snap_trimming": active, "num_shards_repaired": 0,
            "op_queue_age_hist": {"histogram": [], "upper_bound": 1},
            "perf_stat": {
                "commit_latency_ms": o.commit_latency_us / 1000,
                "apply_latency_ms": o.apply_latency_us / 1000,
                "commit_latency_ns": o.commit_latency_us as u64 * 1000,
                "apply_latency_ns": o.apply_latency_us as u64 * 1000,
            },
            // Round trips between OSDs are not measured.
            "alerts": [], "network_ping_times": [],
        })
    })
}

/// What each OSD holds of each pool. Reports split only compressed data by pool, so the rest is
/// zeroes, for OSDs that serve PGs of the pool.
fn pool_statfs_json(s: &Services) -> impl Iterator<Item = Value> + use<> {
    let of_pool = |pool: &PoolId| {
        let pool = *pool;
        let of_osd = move |osd: OsdId| (pool.0, osd.0, s.stats.compressed.of_osd(osd, Some(pool)));
        s.stats.shares.of(pool).map(move |(osd, _)| of_osd(osd))
    };
    let holders: Vec<_> = s.osd.map().pools.keys().flat_map(of_pool).collect();
    let entry = |(pool, osd, compressed): (i64, u32, CompressedBytes)| {
        let mut head = json!({"poolid": pool, "osd": osd});
        append(&mut head, store_json(0, 0, 0, 0, compressed));
        head
    };
    holders.into_iter().map(entry)
}

/// `what` as in `pg dump`, "all" if it is nothing else.
pub(super) fn dump_json(s: &Services, what: &str, lists: &mut Lists<'_>) -> Value {
    match what {
        "pgs" => json!({"pg_ready": true, "pg_stats": pgs_json(s, all(s), lists)}),
        "pgs_brief" => {
            json!({"pg_ready": true, "pg_stats": lists.add(all(s).into_iter().map(brief_json))})
        }
        "pools" => json!({"pg_ready": true, "pool_stats": pools_json(s)}),
        "osds" => json!({
            "pg_ready": true, "osd_stats": lists.add(osds_json(s, trimming(s))),
            "pool_statfs": lists.add(pool_statfs_json(s)),
        }),
        "sum" | "summary" => {
            let mut dump = dump_json(s, "all", &mut Lists::default());
            let sections = dump["pg_map"].as_object_mut().expect("made as an object");
            let lists = ["pg_stats", "pool_stats", "osd_stats", "pool_statfs"];
            sections.retain(|name, _| !lists.contains(&name.as_str()));
            dump
        }
        "delta" => {
            let delta =
                dump_json(s, "all", &mut Lists::default())["pg_map"]["pg_stats_delta"].take();
            json!({"pg_ready": true, "delta": {"pg_stats_delta": delta}})
        }
        _ => {
            let sum = s.stats.sum(s.osd.map(), None);
            let space = s.stats.space();
            let n = s.stats.osds.len();
            let trimming = trimming(s);
            let (queued, active) = trimming.values().fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1));
            json!({"pg_ready": true, "pg_map": {
                "version": s.stats.version, "stamp": stamp(s.stats.stamp),
                "last_osdmap_epoch": s.osd.epoch().0, "last_pg_scan": 0,
                "pg_stats_sum": {
                    "stat_sum": sum_json(&sum.counts),
                    "store_stats": store_json(0, 0, sum.allocated(), sum.bytes_raw, sum.compressed),
                    "log_size": sum.log_entries, "ondisk_log_size": sum.log_entries,
                    "up": sum.up, "acting": sum.acting, "num_store_stats": 0,
                },
                "osd_stats_sum": {
                    "up_from": 0, "seq": 0, "num_pgs": sum.up, "num_osds": n,
                    "num_per_pool_osds": n, "num_per_pool_omap_osds": n, "kb": space.total >> 10,
                    "kb_used": space.used >> 10, "kb_used_data": space.used >> 10,
                    "kb_used_omap": 0, "kb_used_meta": 0, "kb_avail": space.available >> 10,
                    "statfs": store_json(space.total, space.available, space.used, space.used, sum.compressed),
                    "hb_peers": [], "snap_trim_queue_len": queued, "num_snap_trimming": active,
                    "num_shards_repaired": 0, "op_queue_age_hist": {"histogram": [], "upper_bound": 1},
                    "perf_stat": {"commit_latency_ms": 0, "apply_latency_ms": 0, "commit_latency_ns": 0, "apply_latency_ns": 0},
                    "alerts": [], "network_ping_times": [],
                },
                // Nothing is derived from how the sums changed lately.
                "pg_stats_delta": {
                    "stat_sum": sum_json(&Default::default()),
                    "store_stats": store_json(0, 0, 0, 0, CompressedBytes::default()),
                    "log_size": 0, "ondisk_log_size": 0,
                    "up": 0, "acting": 0, "num_store_stats": 0, "stamp_delta": "0.000000",
                },
                "pg_stats": pgs_json(s, all(s), lists), "pool_stats": pools_json(s),
                "osd_stats": lists.add(osds_json(s, trimming)),
                "pool_statfs": lists.add(pool_statfs_json(s)),
            }})
        }
    }
}

fn pgs_table(map: Rc<OsdMap>, pgs: Pgs) -> Section {
    use Align::{Left, Right};
    let mut table = Table::default().column("PG_STAT", Left, Left);
    for heading in [
        "OBJECTS",
        "MISSING_ON_PRIMARY",
        "DEGRADED",
        "MISPLACED",
        "UNFOUND",
        "BYTES",
        "OMAP_BYTES*",
        "OMAP_KEYS*",
        "LOG",
        "DISK_LOG",
        "STATE",
        "STATE_STAMP",
        "VERSION",
        "REPORTED",
        "UP",
        "UP_PRIMARY",
        "ACTING",
        "ACTING_PRIMARY",
        "LAST_SCRUB",
        "SCRUB_STAMP",
        "LAST_DEEP_SCRUB",
        "DEEP_SCRUB_STAMP",
        "SNAPTRIMQ_LEN",
    ] {
        table = table.column(heading, Left, Right);
    }
    let rows = pgs.into_iter().map(move |pg| {
        let (p, s) = (&*pg, &pg.sum);
        let numbers = [
            s.num_objects,
            s.num_objects_missing_on_primary,
            s.num_objects_degraded,
            s.num_objects_misplaced,
            s.num_objects_unfound,
            s.num_bytes,
            s.num_omap_bytes,
            s.num_omap_keys,
            p.log_entries as i64,
            p.log_entries as i64,
        ];
        let mut row = vec![p.pgid.to_string()];
        row.extend(numbers.iter().map(i64::to_string));
        let [light, deep] = scrubs(p);
        row.extend([
            state_name(p.state),
            since(p),
            version(p),
            format!("{}:{}", p.reported_epoch, p.reported_sequence),
            list(p.up.iter()),
            primary(p.up_primary).to_string(),
            list(p.acting.iter()),
            primary(p.acting_primary).to_string(),
            light.0,
            light.1,
            deep.0,
            deep.1,
            snaps_to_trim(&map, p).to_string(),
        ]);
        row
    });
    Section::table(table, rows)
}

/// `3,1`: OSDs of a PG, and which of them is its primary.
fn with_primary(osds: &[OsdId], first: Option<OsdId>) -> String {
    format!("{}p{}", list(osds.iter()), primary(first))
}

/// The table of `pg ls`.
pub(super) fn ls_table(pgs: Pgs, now: UTime) -> Section {
    use Align::{Left, Right};
    let mut table = Table::default().column("PG", Left, Left);
    for heading in [
        "OBJECTS",
        "DEGRADED",
        "MISPLACED",
        "UNFOUND",
        "BYTES",
        "OMAP_BYTES*",
        "OMAP_KEYS*",
        "LOG",
        "STATE",
        "SINCE",
        "VERSION",
        "REPORTED",
        "UP",
        "ACTING",
        "SCRUB_STAMP",
        "DEEP_SCRUB_STAMP",
    ] {
        table = table.column(heading, Left, Right);
    }
    let rows = pgs.into_iter().map(move |pg| {
        let (p, s) = (&*pg, &pg.sum);
        let numbers = [
            s.num_objects,
            s.num_objects_degraded,
            s.num_objects_misplaced,
            s.num_objects_unfound,
            s.num_bytes,
            s.num_omap_bytes,
            s.num_omap_keys,
            p.log_entries as i64,
        ];
        let age = now.to_duration().saturating_sub(Duration::from_secs(p.state_since_sec as u64));
        let [light, deep] = scrubs(p);
        let mut row = vec![p.pgid.to_string()];
        row.extend(numbers.iter().map(i64::to_string));
        row.extend([
            state_name(p.state),
            crate::text::span(Duration::from_secs(age.as_secs())),
            version(p),
            format!("{}:{}", p.reported_epoch, p.reported_sequence),
            with_primary(&p.up, p.up_primary),
            with_primary(&p.acting, p.acting_primary),
            light.1,
            deep.1,
        ]);
        row
    });
    Section::table(table, rows)
}

pub(super) fn brief_table(pgs: Pgs) -> Section {
    use Align::{Left, Right};
    let mut table = Table::default().column("PG_STAT", Left, Left);
    for heading in ["STATE", "UP", "UP_PRIMARY", "ACTING", "ACTING_PRIMARY"] {
        table = table.column(heading, Left, Right);
    }
    let rows = pgs.into_iter().map(|p| {
        Vec::from([
            p.pgid.to_string(),
            state_name(p.state),
            list(p.up.iter()),
            primary(p.up_primary).to_string(),
            list(p.acting.iter()),
            primary(p.acting_primary).to_string(),
        ])
    });
    Section::table(table, rows)
}

fn osds_table(s: &Services) -> Section {
    use Align::{Left, Right};
    let mut table = Table::default();
    for heading in
        ["OSD_STAT", "USED", "AVAIL", "USED_RAW", "TOTAL", "HB_PEERS", "PG_SUM", "PRIMARY_PG_SUM"]
    {
        table = table.column(heading, Left, Right);
    }
    let led = s.stats.osds.keys().rev().map(|id| s.stats.index.led_by(OsdId(*id)).count());
    let rows = osd_rows(s).rev().zip(led.collect::<Vec<_>>()).map(|((id, o, pgs, peers), led)| {
        let [used, available, total] = [o.used, o.available, o.total].map(bytes);
        let (pgs, led) = (pgs.to_string(), led.to_string());
        vec![id.to_string(), used.clone(), available, used, total, list(peers), pgs, led]
    });
    let sum = s.stats.space();
    let last = vec![
        "sum".into(),
        bytes(sum.used),
        bytes(sum.available),
        bytes(sum.used),
        bytes(sum.total),
    ];
    Section::table(table, rows.chain([last]))
}

/// A row for each of `pools`; `None` is the sum of all.
fn pools_table(s: &Services, pools: impl IntoIterator<Item = Option<PoolId>>) -> String {
    use Align::{Left, Right};
    let mut table = Table::default();
    for heading in [
        "POOLID",
        "OBJECTS",
        "MISSING_ON_PRIMARY",
        "DEGRADED",
        "MISPLACED",
        "UNFOUND",
        "BYTES",
        "OMAP_BYTES*",
        "OMAP_KEYS*",
        "LOG",
        "DISK_LOG",
    ] {
        table = table.column(heading, Left, Right);
    }
    let map = s.osd.map();
    for pool in pools {
        let sum = s.stats.sum(map, pool);
        let c = &sum.counts;
        let cells = [
            c.num_objects,
            c.num_objects_missing_on_primary,
            c.num_objects_degraded,
            c.num_objects_misplaced,
            c.num_objects_unfound,
            c.num_bytes,
            c.num_omap_bytes,
            c.num_omap_keys,
            sum.log_entries as i64,
            sum.log_entries as i64,
        ];
        let name = pool.map_or("sum".into(), |id| id.0.to_string());
        table.row([name].into_iter().chain(cells.iter().map(i64::to_string)));
    }
    table.render()
}

/// The sections that are asked for. `all` includes every other.
fn contents(args: &Args) -> Vec<String> {
    let asked = args.list("dumpcontents");
    if asked.is_empty() || asked.iter().any(|what| what == "all") {
        vec!["all".into()]
    } else {
        asked
    }
}

fn reply_with_json(cx: &mut Cx<'_>, args: &Args, contents: &[String]) -> Reply {
    let (mut out, mut lists) = (json!({}), Lists::default());
    contents.iter().for_each(|what| append(&mut out, dump_json(cx.services, what, &mut lists)));
    lists.reply(cx.services, args, out)
}

fn dump_plain(s: &Services, what: &str) -> Vec<Section> {
    let head = || {
        let (version, at, epoch) = (s.stats.version, stamp(s.stats.stamp), s.osd.epoch());
        format!("version {version}\nstamp {at}\nlast_osdmap_epoch {epoch}\nlast_pg_scan 0\n")
    };
    let pgs = || pgs_table(s.osd.map().clone(), all(s));
    let pools = || pools_table(s, s.osd.map().pools.keys().copied().map(Some));
    match what {
        "pgs_brief" => vec![brief_table(all(s))],
        "pgs" => vec![pgs()],
        "osds" => vec![osds_table(s)],
        "pools" => vec![Section::Text(pools())],
        "sum" | "summary" => vec![Section::Text(head() + &pools_table(s, [None]))],
        "delta" => Vec::new(),
        _ => {
            let between = Section::Text(format!("\n{}\n", pools()));
            vec![Section::Text(head()), pgs(), between, osds_table(s)]
        }
    }
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let contents = contents(args);
    let reply = if args.format() == Format::Plain {
        let sections = contents.iter().flat_map(|what| dump_plain(cx.services, what)).collect();
        reply_with_sections(cx.services, sections)
    } else {
        reply_with_json(cx, args, &contents)
    };
    Ok(reply.with_status(format!("dumped {}", contents.join(","))))
}

fn map(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let text = args.need("pgid")?;
    let map = cx.services.osd.map();
    let raw = parse_pg(&text).ok_or_else(|| Failure::invalid(format!("invalid pgid '{text}'")))?;
    if !map.pools.contains_key(&raw.pool) {
        return Err(Failure::not_found(format!("pg '{text}' does not exist")));
    }
    let pg = map.fold_pg(raw);
    let at = map.pg_to_up_acting(pg);
    let json = || {
        json!({
            "epoch": map.epoch.0, "raw_pgid": raw.to_string(), "pgid": pg.to_string(),
            "up": at.up, "acting": at.acting,
        })
    };
    let plain = || {
        format!(
            "osdmap e{} pg {raw} ({pg}) -> up {} acting {}",
            map.epoch,
            list(&at.up),
            list(&at.acting)
        )
    };
    answer(args, json, plain)
}

fn dump_as_json(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    Ok(reply_with_json(cx, args, &contents(args)))
}

fn dump_pools(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    Ok(reply_with_json(cx, args, &["pools".into()]))
}

fn debug(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let found = match args.need("debugop")?.as_str() {
        "unfound_objects_exist" => s.stats.sum(s.osd.map(), None).counts.num_objects_unfound > 0,
        _ => s
            .stats
            .with_state(s.osd.map(), |state| state & pg_state::DEGRADED != 0)
            .next()
            .is_some(),
    };
    Ok(Reply::data(if found { "TRUE" } else { "FALSE" }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AuthConfig, Config, MkfsParams, Monitor, mkfs};
    use types::node::KvChange;

    #[test]
    fn the_whole_dump_has_the_sections_of_the_real_one_in_order() {
        let key = messenger::auth::crypto::CryptoKey::from_base64(
            "AQCvGwFr0IweFRAAy9bgmRgMxCe3V3crxQKPAw==",
        )
        .expect("a key");
        let params = MkfsParams {
            fsid: types::Fsid([7; 16]),
            now: types::UTime { sec: 1_000_000, nsec: 0 },
            mons: vec![("a".into(), types::EntityAddrVec::default())],
            admin_key: key,
            mon_key: key,
            osds: Vec::new(),
            entities: Vec::new(),
            chooseleaf_type: 0,
            config: Vec::new(),
        };
        let mut store = crate::kv::KvMap::new();
        for change in mkfs(&params).expect("a store") {
            if let KvChange::Put { key, value } = change {
                store.insert(key, value);
            }
        }
        let config = Config {
            name: "a".into(),
            addrs: types::EntityAddrVec::default(),
            auth: AuthConfig::default(),
            hostname: String::new(),
            options: Default::default(),
        };
        let monitor = Monitor::new(config, store, [1; 32]).expect("a monitor");
        let dump = dump_json(monitor.services(), "all", &mut Lists::default());
        let keys = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
        let sections = [
            "version stamp last_osdmap_epoch last_pg_scan pg_stats_sum osd_stats_sum",
            "pg_stats_delta pg_stats pool_stats osd_stats pool_statfs",
        ];
        assert_eq!(keys(&dump["pg_map"]).join(" "), sections.join(" "));
        let delta = "stat_sum store_stats log_size ondisk_log_size up acting num_store_stats";
        let delta = format!("{delta} stamp_delta");
        assert_eq!(keys(&dump["pg_map"]["pg_stats_delta"]).join(" "), delta);
    }
}
