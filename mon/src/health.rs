//! Health checks (Ceph doc/rados/operations/health-checks.rst), computed from the committed map and
//! the reports of OSDs when a client asks.

mod hierarchy;
mod metadata;
mod pools;
mod rdma;
mod stretch;

use crate::autoscaler;
use crate::disk_room;
pub use crate::fullness::set_full_states;
pub use crate::health_check::{Check, Severity};
use crate::health_mutes::Mutes;
use crate::health_scrubs;
use crate::pg_stats::{OsdStat, SlowOps, pg_state, state_name};
use crate::services::Services;
use crate::text;
use maps::{OSD_NONE, OsdMap, map_flags, osd_state};
use messenger::messages::quorum::DiskRoom;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::{OsdId, PgId, PoolId};

/// Every check that fails, by code.
pub fn checks(s: &Services) -> Vec<Check> {
    let mut out = Vec::new();
    let map = s.osd.map();
    flags(map, &mut out);
    monitors(s, &mut out);
    clocks(s, &mut out);
    disks(s, &mut out);
    osds(s, map, &mut out);
    slow_ops(s, map, &mut out);
    rdma::check(s, &mut out);
    metadata::check(s, &mut out);
    crate::sick::health::checks(&s.sick, map, &mut out);
    crate::fullness::checks(map, &mut out);
    crate::namespace_quotas::check(s, map, &mut out);
    pgs(s, map, &mut out);
    lost_pgs(s, map, &mut out);
    let patience = s.config.scrub_patience();
    health_scrubs::checks(s.stats.stamp, &patience, map, &s.stats, &mut out);
    pools(s, map, &mut out);
    pg_counts(s, map, &mut out);
    pools::checks(s, &mut out);
    hierarchy::checks(s, &mut out);
    stretch::checks(s, &mut out);
    crate::fs_service::health::checks(&s.fs, &mut out);
    crate::nvmeof_service::health::checks(&s.nvmeof.gateways, &mut out);
    out.extend(s.schedule_failures.check(map, &s.config));
    out.extend(s.rounds.check());
    out.extend(s.crashes.check());
    out.extend(crate::qos::check_targets(s));
    out.extend(s.catch_up.check(map));
    out.extend(s.catch_up.refusals(map));
    out.sort_by_key(|c| c.code);
    out
}

/// Of those that are not muted.
pub fn worst(checks: &[Check], mutes: &Mutes) -> Severity {
    let heard = checks.iter().filter(|check| !mutes.has(check.code));
    heard.map(|check| check.severity).max().unwrap_or(Severity::Ok)
}

fn plural(n: u64, one: &str, many: &str) -> String {
    format!("{n} {}", if n == 1 { one } else { many })
}

fn push(
    out: &mut Vec<Check>,
    code: &'static str,
    severity: Severity,
    summary: String,
    detail: Vec<String>,
) {
    let count = detail.len() as u64;
    out.push(Check { code, severity, summary, count, detail });
}

/// Flags that an operator sets and may forget.
const WARN_FLAGS: [(u32, &str); 16] = [
    (map_flags::FULL, "full"),
    (map_flags::PAUSERD, "pauserd"),
    (map_flags::PAUSEWR, "pausewr"),
    (map_flags::PAUSEREC, "pauserec"),
    (map_flags::NOUP, "noup"),
    (map_flags::NODOWN, "nodown"),
    (map_flags::NOIN, "noin"),
    (map_flags::NOOUT, "noout"),
    (map_flags::NOBACKFILL, "nobackfill"),
    (map_flags::NORECOVER, "norecover"),
    (map_flags::NOSCRUB, "noscrub"),
    (map_flags::NODEEP_SCRUB, "nodeep-scrub"),
    (map_flags::NOTIERAGENT, "notieragent"),
    (map_flags::NOSNAPTRIM, "nosnaptrim"),
    (map_flags::NOREBALANCE, "norebalance"),
    (map_flags::NOASIDE, "noaside"),
];

/// Names of the flags above that are set, joined by commas.
pub fn warn_flags(map: &OsdMap) -> String {
    let set = WARN_FLAGS.iter().filter(|(bit, _)| map.has_flag(*bit)).map(|(_, name)| *name);
    set.collect::<Vec<_>>().join(",")
}

fn flags(map: &OsdMap, out: &mut Vec<Check>) {
    let set = warn_flags(map);
    if !set.is_empty() {
        let count = set.split(',').count() as u64;
        let summary = format!("{set} flag(s) set");
        out.push(Check {
            code: "OSDMAP_FLAGS",
            severity: Severity::Warn,
            summary,
            count,
            detail: vec![],
        });
    }
}

/// Monitors that the leader does not hear.
fn monitors(s: &Services, out: &mut Vec<Check>) {
    let absent = s.mon.absent();
    if absent.is_empty() || s.mon.term.number == 0 {
        return;
    }
    let map = &s.mon.map;
    let line = |name: &&str| {
        let rank = map.rank_of(name).unwrap_or_default();
        let addrs = map.mons.get(*name).map_or(String::new(), |m| maps::text::addrs(&m.addrs));
        format!("mon.{name} (rank {rank}) addr {addrs} is down (out of quorum)")
    };
    let (down, all) = (absent.len(), map.mons.len());
    let summary = format!("{down}/{all} mons down, quorum {}", s.mon.term.quorum.join(","));
    push(out, "MON_DOWN", Severity::Warn, summary, absent.iter().map(line).collect());
}

fn clocks(s: &Services, out: &mut Vec<Check>) {
    let allowed: f64 = s.config.value("mon_clock_drift_allowed").parse().unwrap_or_default();
    let skewed = s.mon.term.quorum.iter().map(|name| (name, s.mon.clocks.skew(name)));
    let skewed: Vec<_> = skewed.filter(|(_, skew)| skew.abs() > allowed).collect();
    if !skewed.is_empty() {
        let names: Vec<String> = skewed.iter().map(|(name, _)| format!("mon.{name}")).collect();
        let line = |(name, skew): &(&String, f64)| {
            format!("mon.{name} clock skew {:.6}s > max {allowed}s", skew.abs())
        };
        let summary = format!("clock skew detected on {}", names.join(", "));
        push(out, "MON_CLOCK_SKEW", Severity::Warn, summary, skewed.iter().map(line).collect());
    }
}

/// Room for the monitors' stores, also of those that are gone for want of it.
fn disks(s: &Services, out: &mut Vec<Check>) {
    let (warn, crit) =
        (s.config.number("mon_data_avail_warn"), s.config.number("mon_data_avail_crit"));
    let large = s.config.number("mon_data_size_warn");
    let is_known =
        |(name, room): &(&String, &DiskRoom)| room.total > 0 && s.mon.map.mons.contains_key(*name);
    let rooms = s.mon.rooms.iter().filter(is_known);
    let (mut low, mut critical, mut big) = (Vec::new(), Vec::new(), Vec::new());
    for (name, room) in rooms {
        let percent = disk_room::percent(room);
        let line = format!("mon.{name} has {percent}% avail");
        match percent {
            _ if percent <= crit => critical.push((name, line)),
            _ if percent <= warn => low.push((name, line)),
            _ => {}
        }
        if room.store >= large {
            let (size, most) = (text::bytes(room.store), text::bytes(large));
            big.push((name, format!("mon.{name} is {size} >= mon_data_size_warn ({most})")));
        }
    }
    let stuck = s.mon.stuck_disks.iter().map(|(name, delay)| {
        (name, format!("mon.{name} has waited {} s for a write to its store", delay.as_secs()))
    });
    for (code, severity, found, what) in [
        ("MON_DISK_STUCK", Severity::Warn, stuck.collect(), "waiting for a stuck disk"),
        ("MON_DISK_CRIT", Severity::Err, critical, "very low on available space"),
        ("MON_DISK_LOW", Severity::Warn, low, "low on available space"),
        ("MON_DISK_BIG", Severity::Warn, big, "using a lot of disk space"),
    ] {
        let (names, lines): (Vec<&str>, Vec<String>) =
            found.into_iter().map(|(name, line)| (name.as_str(), line)).unzip();
        let (mons, are) = if names.len() == 1 { ("mon", "is") } else { ("mons", "are") };
        if !names.is_empty() {
            let summary = format!("{mons} {} {are} {what}", names.join(","));
            push(out, code, severity, summary, lines);
        }
    }
}

fn osds(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    let wanted = s.config.number("osd_pool_default_size");
    let have = map.osd_count() as u64;
    if have < wanted {
        let summary = format!("OSD count {have} < osd_pool_default_size {wanted}");
        out.push(Check {
            code: "TOO_FEW_OSDS",
            severity: Severity::Warn,
            summary,
            count: wanted - have,
            detail: vec![],
        });
    }
    let nowhere = crate::placement::nowhere(map, s.osd.crush());
    if !nowhere.is_empty() {
        let line = |o: &OsdId| format!("osd.{o} is up and in no place of the CRUSH hierarchy");
        let summary = plural(nowhere.len() as u64, "osd has no place", "osds have no place");
        let detail = nowhere.iter().map(line).collect();
        push(out, "OSD_NOWHERE", Severity::Warn, format!("{summary} in CRUSH"), detail);
    }
    let down: Vec<OsdId> = map
        .osds()
        .filter(|o| map.is_in(*o) && !map.is_up(*o))
        .filter(|o| map.state[o.0 as usize] & osd_state::NEW == 0)
        .collect();
    if down.is_empty() {
        return;
    }
    let crush = s.osd.crush();
    let line = |o: &OsdId| format!("osd.{o} ({}) is down", hierarchy::location(crush, o.0 as i32));
    let detail = down.iter().map(line).collect();
    push(
        out,
        "OSD_DOWN",
        Severity::Warn,
        plural(down.len() as u64, "osds down", "osds down"),
        detail,
    );
    hierarchy::subtrees_down(map, crush, &down, out);
}

/// OSDs that the summary of slow operations names.
const SLOW_OSDS_MAX: usize = 10;

/// As Ceph's monitor says it. What an OSD that is down said last is of no interest.
fn slow_ops(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    let slow = |(osd, stat): (&u32, &OsdStat)| {
        (stat.slow.count > 0 && map.is_up(OsdId(*osd))).then_some((*osd, stat.slow))
    };
    let by_osd: Vec<(u32, SlowOps)> = s.stats.osds.iter().filter_map(slow).collect();
    if by_osd.is_empty() {
        return;
    }
    let mut sum = SlowOps::default();
    by_osd.iter().for_each(|(_, slow)| sum.merge(*slow));
    let names: Vec<String> = by_osd.iter().map(|(osd, _)| format!("osd.{osd}")).collect();
    let who = match &names[..] {
        [one] => format!("{one} has slow ops"),
        many if many.len() > SLOW_OSDS_MAX => {
            format!("daemons [{}]... have slow ops.", many[..SLOW_OSDS_MAX].join(","))
        }
        many => format!("daemons [{}] have slow ops.", many.join(",")),
    };
    let oldest = sum.oldest.as_secs();
    let summary = format!("{} slow ops, oldest one blocked for {oldest} sec, {who}", sum.count);
    out.push(Check {
        code: "SLOW_OPS",
        severity: Severity::Warn,
        summary,
        count: sum.count as u64,
        detail: vec![],
    });
}

/// Lines of detail per check about PGs.
const PG_DETAIL_MAX: usize = 50;

/// A line for each of the first PGs whose state passes `test`.
fn pg_lines(s: &Services, test: impl Fn(u64) -> bool) -> Vec<String> {
    let line = |pg| {
        let stat = s.stats.pg(s.osd.map(), pg);
        let (state, acting) =
            stat.as_ref().map_or((0, String::new()), |s| (s.state, set_text(&s.acting)));
        let down: Vec<String> =
            stat.iter().flat_map(|s| &s.blocked_by).map(|osd| format!("osd.{osd}")).collect();
        let waits = if down.is_empty() { "" } else { "; it waits for " };
        let why = missing_positions(s.osd.map(), pg)
            .unwrap_or_else(|| waits.to_owned() + &down.join(" or "));
        format!("pg {pg} is {}, acting [{acting}]{why}", state_name(state))
    };
    s.stats.first_with_state(s.osd.map(), PG_DETAIL_MAX, test).into_iter().map(line).collect()
}

/// Names the OSDs that an erasure-coded PG below its `min_size` is missing.
fn missing_positions(map: &OsdMap, pg: PgId) -> Option<String> {
    let pool = map.pool(pg.pool).filter(|pool| !pool.is_replicated())?;
    let wanted = map.pg_to_keepers(pg, &mut maps::Scratch::new());
    let missing = |position: usize| match wanted.get(position) {
        None | Some(&OSD_NONE) => Some(format!("CRUSH finds no OSD for position {position}")),
        Some(&osd) => map.is_down(OsdId(osd as u32)).then(|| format!("osd.{osd} is down")),
    };
    let (size, min_size) = (usize::from(pool.size), usize::from(pool.min_size));
    let missing: Vec<String> = (0..size).filter_map(missing).collect();
    let up = size - missing.len();
    let missing = missing.join(", ");
    (up < min_size)
        .then(|| format!("; {up} of {size} OSDs are up and min_size is {min_size}: {missing}"))
}

fn pgs(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    use pg_state::{
        ACTIVE, BACKFILL_TOOFULL, DEGRADED, DOWN, INCOMPLETE, INCONSISTENT, PEERING, STALE,
        UNDERSIZED,
    };
    let states = s.stats.by_state(map);
    let count = |test: &dyn Fn(u64) -> bool| -> u64 {
        states.iter().filter(|(state, _)| test(*state)).map(|(_, n)| *n as u64).sum()
    };
    let counts = |bits: &[u64]| -> BTreeMap<String, u64> {
        let all = bits.iter().map(|bit| (state_name(*bit), count(&|state| state & bit != 0)));
        all.filter(|(_, n)| *n > 0).collect()
    };
    let (inactive, toofull) =
        (count(&|state| state & ACTIVE == 0), count(&|state| state & BACKFILL_TOOFULL != 0));
    let (words, degraded_words) =
        (counts(&[DOWN, INCOMPLETE, PEERING, STALE]), counts(&[DEGRADED, UNDERSIZED]));
    let availability =
        pg_lines(s, |state| state & (ACTIVE | DOWN | INCOMPLETE | PEERING | STALE) != ACTIVE);
    let [degraded, damaged, blocked] = [DEGRADED | UNDERSIZED, INCONSISTENT, BACKFILL_TOOFULL]
        .map(|bits| pg_lines(s, |state| state & bits != 0));
    if toofull > 0 {
        let summary = format!(
            "Low space hindering backfill (add storage if this doesn't resolve itself): {} \
             backfill_toofull",
            plural(toofull, "pg", "pgs")
        );
        let (code, severity) = ("PG_BACKFILL_FULL", Severity::Warn);
        out.push(Check { code, severity, summary, count: toofull, detail: blocked });
    }
    let toofull = count(&|state| state & pg_state::RECOVERY_TOOFULL != 0);
    if toofull > 0 {
        let pgs = plural(toofull, "pg", "pgs");
        let summary = format!("Full OSDs blocking recovery: {pgs} recovery_toofull");
        let detail = pg_lines(s, |state| state & pg_state::RECOVERY_TOOFULL != 0);
        let (code, severity) = ("PG_RECOVERY_FULL", Severity::Err);
        out.push(Check { code, severity, summary, count: toofull, detail });
    }
    // PGs of a pool that was made a moment ago are worth a warning only if they cannot go on by themselves.
    let young = |pool: PoolId| {
        map.pools.get(&pool).is_some_and(|p| {
            s.stats.stamp.to_duration().abs_diff(p.create_time.to_duration()).as_secs() < 5
        })
    };
    let old_inactive =
        s.stats.with_state(map, |state| state & ACTIVE == 0).any(|pg| !young(pg.pool));
    if old_inactive || count(&|state| state & (DOWN | INCOMPLETE | STALE) != 0) > 0 {
        let mut parts = Vec::new();
        if inactive > 0 {
            parts.push(plural(inactive, "pg inactive", "pgs inactive"));
        }
        for (word, n) in &words {
            parts.push(format!("{n} pg{} {word}", if *n == 1 { "" } else { "s" }));
        }
        let summary = format!("Reduced data availability: {}", parts.join(", "));
        push(out, "PG_AVAILABILITY", Severity::Warn, summary, availability);
    }
    let sum = s.stats.sum(map, None).counts;
    if !degraded_words.is_empty() || sum.num_objects_degraded > 0 {
        let mut parts = Vec::new();
        if sum.num_objects_degraded > 0 {
            let copies = copies(s, map);
            let percent = 100.0 * sum.num_objects_degraded as f64 / copies.max(1) as f64;
            parts.push(format!(
                "{}/{copies} objects degraded ({percent:.3}%)",
                sum.num_objects_degraded
            ));
        }
        for (word, n) in &degraded_words {
            parts.push(format!("{n} pg{} {word}", if *n == 1 { "" } else { "s" }));
        }
        let summary = format!("Degraded data redundancy: {}", parts.join(", "));
        push(out, "PG_DEGRADED", Severity::Warn, summary, degraded);
    }
    if sum.num_objects_unfound > 0 {
        let total = sum.num_objects.max(1);
        let percent = 100.0 * sum.num_objects_unfound as f64 / total as f64;
        let summary =
            format!("{}/{total} objects unfound ({percent:.3}%)", sum.num_objects_unfound);
        push(out, "OBJECT_UNFOUND", Severity::Warn, summary, Vec::new());
    }
    if sum.num_scrub_errors > 0 {
        let summary = plural(sum.num_scrub_errors as u64, "scrub error", "scrub errors");
        push(out, "OSD_SCRUB_ERRORS", Severity::Err, summary, Vec::new());
    }
    if !damaged.is_empty() {
        let n = count(&|state| state & INCONSISTENT != 0);
        let summary =
            format!("Possible data damage: {}", plural(n, "pg inconsistent", "pgs inconsistent"));
        push(out, "PG_DAMAGED", Severity::Err, summary, damaged);
    }
}

fn lost_pgs(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    let is_lost = |state| state & pg_state::INCOMPLETE != 0;
    let count = s.stats.with_state(map, is_lost).count() as u64;
    if count > 0 {
        let summary = format!("Data loss: no copy is left of {}", plural(count, "pg", "pgs"));
        let detail = pg_lines(s, is_lost);
        out.push(Check { code: "PG_LOST", severity: Severity::Err, summary, count, detail });
    }
}

/// Instances of objects that there should be.
pub fn copies(s: &Services, map: &OsdMap) -> u64 {
    map.pools
        .iter()
        .map(|(id, p)| s.stats.sum(map, Some(*id)).counts.num_objects.max(0) as u64 * p.size as u64)
        .sum()
}

pub fn set_text(osds: &[OsdId]) -> String {
    let name = |osd: &OsdId| if osd.0 == OSD_NONE as u32 { "NONE".into() } else { osd.to_string() };
    osds.iter().map(name).collect::<Vec<_>>().join(",")
}

fn pools(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    let name = |id: &PoolId| map.pool_name(*id).unwrap_or_default().to_owned();
    if s.config.flag("mon_warn_on_pool_no_redundancy") {
        let detail: Vec<String> = map
            .pools
            .iter()
            .filter(|(_, p)| p.is_replicated() && p.size == 1)
            .map(|(id, _)| format!("pool '{}' has no replicas configured", name(id)))
            .collect();
        if !detail.is_empty() {
            let summary = format!("{} pool(s) have no replicas configured", detail.len());
            push(out, "POOL_NO_REDUNDANCY", Severity::Warn, summary, detail);
        }
    }
    if s.config.flag("mon_warn_on_pool_no_app") {
        let mut detail: Vec<String> = map
            .pools
            .iter()
            .filter(|(id, p)| {
                p.applications.is_empty() && s.stats.sum(map, Some(**id)).counts.num_objects > 0
            })
            .map(|(id, _)| format!("application not enabled on pool '{}'", name(id)))
            .collect();
        if !detail.is_empty() {
            let summary = format!("{} pool(s) do not have an application enabled", detail.len());
            let count = detail.len() as u64;
            detail.push("use 'ceph osd pool application enable <pool-name> <app-name>', where <app-name> is 'cephfs', 'rbd', 'rgw', or freeform for custom applications.".into());
            out.push(Check {
                code: "POOL_APP_NOT_ENABLED",
                severity: Severity::Warn,
                summary,
                count,
                detail,
            });
        }
    }
}

/// Pools that are to be told of, and are far from the number of PGs that they should have.
fn pg_counts(s: &Services, map: &OsdMap, out: &mut Vec<Check>) {
    if map.pools.values().all(|pool| pool.pg_autoscale_mode != autoscaler::WARN) {
        return;
    }
    let (mut few, mut many) = (Vec::new(), Vec::new());
    for t in autoscaler::targets_now(s) {
        if t.mode != autoscaler::WARN || !t.is_far {
            continue;
        }
        let name = map.pool_name(t.pool).unwrap_or_default();
        let (now, then) = (t.pg_num, t.pg_num_final);
        let line = format!("Pool {name} has {now} placement groups, should have {then}");
        if then > now { few.push(line) } else { many.push(line) }
    }
    for (code, word, detail) in
        [("POOL_TOO_FEW_PGS", "few", few), ("POOL_TOO_MANY_PGS", "many", many)]
    {
        if !detail.is_empty() {
            let summary = format!("{} pools have too {word} placement groups", detail.len());
            push(out, code, Severity::Warn, summary, detail);
        }
    }
}

/// The `health` object of `ceph health` and `ceph status`.
pub fn to_json(checks: &[Check], mutes: &Mutes, detail: bool) -> Value {
    let mut out = Map::new();
    for check in checks {
        let mut entry = Map::new();
        entry.insert("severity".into(), check.severity.name().into());
        entry.insert("summary".into(), json!({"message": check.summary, "count": check.count}));
        if detail {
            let lines = check.detail.iter().map(|m| json!({"message": m})).collect::<Vec<_>>();
            entry.insert("detail".into(), lines.into());
        }
        entry.insert("muted".into(), mutes.has(check.code).into());
        out.insert(check.code.into(), entry.into());
    }
    json!({"status": worst(checks, mutes).name(), "checks": out, "mutes": mutes.to_json()})
}

/// `(muted: OSDMAP_FLAGS)`, or nothing.
pub fn muted(checks: &[Check], mutes: &Mutes) -> String {
    let codes = checks.iter().map(|check| check.code).filter(|code| mutes.has(code));
    let codes: Vec<&str> = codes.collect();
    if codes.is_empty() { String::new() } else { format!("(muted: {})", codes.join(" ")) }
}

/// `ceph health [detail]`.
pub fn to_plain(checks: &[Check], mutes: &Mutes, detail: bool) -> String {
    let heard = checks.iter().filter(|check| !mutes.has(check.code));
    let heard: Vec<&str> = heard.map(|check| check.summary.as_str()).collect();
    let mut out = worst(checks, mutes).name().to_owned();
    for part in [heard.join("; "), muted(checks, mutes)] {
        if !part.is_empty() {
            out = format!("{out} {part}");
        }
    }
    if detail {
        for check in checks {
            let (severity, code, summary) = (check.severity.short(), check.code, &check.summary);
            let mark = if mutes.has(code) { "(MUTED) " } else { "" };
            out.push_str(&format!("\n{mark}[{severity}] {code}: {summary}"));
            for line in &check.detail {
                out.push_str(&format!("\n    {}", types::text::escape(line)));
            }
        }
    }
    out
}
