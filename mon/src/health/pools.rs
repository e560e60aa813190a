//! Health checks of the settings of pools, of their numbers of PGs, and of what scrubs found in them.

use super::{Check, Severity, copies, push};
use crate::autoscaler::{self, Target};
use crate::services::Services;
use crate::text::{bytes, general};
use maps::{PgPool, pool_flags};
use std::collections::BTreeMap;
use types::PoolId;

pub fn checks(s: &Services, out: &mut Vec<Check>) {
    scrub_flags(s, out);
    pg_nums(s, out);
    pgs_per_osd(s, out);
    object_skew(s, out);
    target_sizes(s, out);
    large_omap(s, out);
    misplaced(s, out);
}

/// The lines that `line` has for the pools, given each pool's id, name and settings.
fn lines(s: &Services, line: impl Fn(PoolId, &str, &PgPool) -> Option<String>) -> Vec<String> {
    let map = s.osd.map();
    map.pools.iter().filter_map(|(id, pool)| line(*id, map.pool_name(*id)?, pool)).collect()
}

/// Warns with the summary `COUNT what` if there is any detail.
fn warn(out: &mut Vec<Check>, code: &'static str, what: &str, detail: Vec<String>) {
    if !detail.is_empty() {
        push(out, code, Severity::Warn, format!("{} {what}", detail.len()), detail);
    }
}

/// This check informs: as in Ceph, it leaves the cluster at HEALTH_OK.
fn scrub_flags(s: &Services, out: &mut Vec<Check>) {
    let (mut set, mut detail) = (Vec::new(), Vec::new());
    for (bit, flag) in
        [(pool_flags::NOSCRUB, "noscrub"), (pool_flags::NODEEP_SCRUB, "nodeep-scrub")]
    {
        let found = lines(s, |_, name, pool| {
            pool.has_flag(bit).then(|| format!("Pool {name} has {flag} flag"))
        });
        set.extend((!found.is_empty()).then_some(flag));
        detail.extend(found);
    }
    if !set.is_empty() {
        let summary = format!("Some pool(s) have the {} flag(s) set", set.join(", "));
        push(out, "POOL_SCRUB_FLAGS", Severity::Ok, summary, detail);
    }
}

/// These checks look at targets, so that the steps of a split or merge raise nothing.
fn pg_nums(s: &Services, out: &mut Vec<Check>) {
    let smaller = lines(s, |_, name, pool| {
        let (pgs, pgps) = (pool.pg_num_target, pool.pgp_num_target);
        (pgs > pgps).then(|| format!("pool {name} pg_num {pgs} > pgp_num {pgps}"))
    });
    warn(out, "SMALLER_PGP_NUM", "pools have pg_num > pgp_num", smaller);
    if s.config.flag("mon_warn_on_pool_pg_num_not_power_of_two") {
        let odd = lines(s, |_, name, pool| {
            let pgs = pool.pg_num_target;
            (!pgs.is_power_of_two())
                .then(|| format!("pool '{name}' pg_num {pgs} is not a power of two"))
        });
        warn(out, "POOL_PG_NUM_NOT_POWER_OF_TWO", "pool(s) have non-power-of-two pg_num", odd);
    }
}

fn pgs_per_osd(s: &Services, out: &mut Vec<Check>) {
    let map = s.osd.map();
    let replicas: u64 = map.pools.values().map(|pool| pool.pg_num as u64 * pool.size as u64).sum();
    let Some(each) = replicas.checked_div(map.in_osd_count() as u64) else { return };
    let min = s.config.number("mon_pg_warn_min_per_osd");
    let max = s.config.number("mon_max_pg_per_osd");
    if replicas > 0 && each < min {
        let summary = format!("too few PGs per OSD ({each} < min {min})");
        push(out, "TOO_FEW_PGS", Severity::Warn, summary, Vec::new());
    }
    if each > max {
        let summary = format!("too many PGs per OSD ({each} > max {max})");
        push(out, "TOO_MANY_PGS", Severity::Warn, summary, Vec::new());
    }
}

/// Pools that the autoscaler manages are left to it.
fn object_skew(s: &Services, out: &mut Vec<Check>) {
    let map = s.osd.map();
    let objects = |pool| s.stats.sum(map, pool).counts.num_objects.max(0) as u64;
    let pgs: u64 = map.pools.values().map(|pool| pool.pg_num as u64).sum();
    let average = objects(None) / pgs.max(1);
    let skew_max: f64 = s.config.value("mon_pg_warn_max_object_skew").parse().unwrap_or_default();
    if average == 0 || skew_max <= 0.0 || objects(None) < s.config.number("mon_pg_warn_min_objects")
    {
        return;
    }
    let objects_min = s.config.number("mon_pg_warn_min_pool_objects");
    let skewed = lines(s, |id, name, pool| {
        let each = objects(Some(id)) / u64::from(pool.pg_num.max(1));
        let skew = each as f64 / average as f64;
        let counts = pool.pg_autoscale_mode != autoscaler::ON && objects(Some(id)) >= objects_min;
        (counts && skew > skew_max).then(|| {
            let skew = general(skew);
            format!("pool {name} objects per pg ({each}) is more than {skew} times cluster average ({average})")
        })
    });
    warn(out, "MANY_OBJECTS_PER_PG", "pools have many more objects per pg than average", skewed);
}

fn target_sizes(s: &Services, out: &mut Vec<Check>) {
    let has = |pool: &PgPool, option| autoscaler::number(pool, option) > 0.0;
    if !s.osd.map().pools.values().any(|pool| has(pool, "target_size_bytes")) {
        return;
    }
    let both = lines(s, |_, name, pool| {
        (has(pool, "target_size_bytes") && has(pool, "target_size_ratio"))
            .then(|| format!("Pool {name} has target_size_bytes and target_size_ratio set"))
    });
    let what = "pools have both target_size_bytes and target_size_ratio set";
    warn(out, "POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO", what, both);

    let mut by_root = BTreeMap::<i32, Vec<Target>>::new();
    for target in autoscaler::targets_now(s) {
        by_root.entry(target.root).or_default().push(target);
    }
    let overcommitted = by_root.values().filter_map(|pools| {
        let (needed, capacity) =
            (pools.iter().map(|t| t.needed).sum::<f64>(), pools.first()?.capacity);
        let sized = pools.iter().filter(|target| target.target_bytes > 0);
        let names: Vec<&str> = sized.filter_map(|t| s.osd.map().pool_name(t.pool)).collect();
        (needed > capacity as f64 && !names.is_empty()).then(|| {
            let (names, needed, capacity) =
                (names.join(","), bytes(needed as u64), bytes(capacity));
            format!("target_size_bytes of pools {names} need {needed} of {capacity}")
        })
    });
    let what = "subtrees have overcommitted pool target_size_bytes";
    warn(out, "POOL_TARGET_SIZE_BYTES_OVERCOMMITTED", what, overcommitted.collect());
}

fn large_omap(s: &Services, out: &mut Vec<Check>) {
    let large = |pool| s.stats.sum(s.osd.map(), pool).counts.num_large_omap_objects.max(0) as u64;
    let count = large(None);
    if count == 0 {
        return;
    }
    let mut detail = lines(s, |id, name, _| {
        let count = large(Some(id));
        (count > 0).then(|| format!("{count} large objects found in pool '{name}'"))
    });
    detail.push("Search the OSDs' logs for 'Large omap object found' for their names.".into());
    let summary = format!("{count} large omap objects");
    out.push(Check {
        code: "LARGE_OMAP_OBJECTS",
        severity: Severity::Warn,
        summary,
        count,
        detail,
    });
}

fn misplaced(s: &Services, out: &mut Vec<Check>) {
    let map = s.osd.map();
    let count = s.stats.sum(map, None).counts.num_objects_misplaced.max(0) as u64;
    if count > 0 && s.config.flag("mon_warn_on_misplaced") {
        let total = copies(s, map).max(1);
        let percent = 100.0 * count as f64 / total as f64;
        let summary = format!("{count}/{total} objects misplaced ({percent:.3}%)");
        let (code, severity) = ("OBJECT_MISPLACED", Severity::Warn);
        out.push(Check { code, severity, summary, count, detail: Vec::new() });
    }
}
