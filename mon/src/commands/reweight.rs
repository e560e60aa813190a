//! `osd reweight-by-utilization` and `-by-pg`: take PGs from OSDs that have much more than the others, by their
//! `reweight`. The balancer does it more evenly; this works for clients without exceptions to CRUSH too.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::osd_service::placements::Placer;
use crate::placement::rule_weights;
use crate::services::Services;
use crate::text::{general, number};
use maps::OsdMap;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

const UTILIZATION: &str = "oload:Int,req=false max_change:Float,req=false max_osds:Int,req=false no_increasing:Bool,req=false";
const BY_PG: &str = "oload:Int,req=false max_change:Float,req=false max_osds:Int,req=false pools:Poolname,n=N,req=false";

pub const COMMANDS: &[Spec] = &[
    cmd("osd reweight-by-utilization", UTILIZATION, "osd", "rw", "reweight the fullest OSDs", run),
    cmd(
        "osd test-reweight-by-utilization",
        UTILIZATION,
        "osd",
        "r",
        "dry run of the reweighting",
        run,
    ),
    cmd("osd reweight-by-pg", BY_PG, "osd", "rw", "reweight the OSDs with the most PGs", run),
    cmd("osd test-reweight-by-pg", BY_PG, "osd", "r", "dry run of the reweighting", run),
];

const TOO_LOW: &str = "You must give a percentage higher than 100. The reweighting threshold will be calculated as <average-utilization> times <input-percentage>. For example, an argument of 200 would reweight OSDs which are twice as utilized as the average OSD.\n";

/// What the caller allows.
struct Limits {
    /// Percent of the average above which an OSD has too much.
    overload: i64,
    change: f64,
    osds: usize,
    may_grow: bool,
}

/// How much OSDs have, in any unit that compares, and on average.
struct Loads {
    by_osd: BTreeMap<OsdId, f64>,
    average: f64,
}

fn limits(args: &Args) -> Result<Limits, Failure> {
    let overload = args.int("oload")?.unwrap_or(120);
    if overload <= 100 {
        return Err(Failure::invalid(format!("{TOO_LOW}FAILED reweight-by-pg")));
    }
    let change = args.float("max_change")?.unwrap_or(0.05);
    let osds = args.int("max_osds")?.unwrap_or(4);
    if change <= 0.0 {
        return Err(Failure::invalid(format!("max_change {} must be positive", general(change))));
    }
    if osds <= 0 {
        return Err(Failure::invalid(format!("max_osds {osds} must be positive")));
    }
    let may_grow = !args.flag("no_increasing");
    Ok(Limits { overload, change, osds: osds as usize, may_grow })
}

fn by_space(s: &Services) -> Loads {
    let map = s.osd.map();
    let has_space =
        |(osd, stat): &(u32, &crate::pg_stats::OsdStat)| map.is_in(OsdId(*osd)) && stat.total > 0;
    let known: Vec<_> = s.stats.spaces().filter(has_space).collect();
    let sum = |of: fn(&crate::pg_stats::OsdStat) -> u64| {
        known.iter().map(|(_, stat)| of(stat)).sum::<u64>()
    };
    let average = sum(|stat| stat.used) as f64 / sum(|stat| stat.total).max(1) as f64;
    Loads { by_osd: known.iter().map(|(osd, stat)| (OsdId(*osd), stat.ratio())).collect(), average }
}

/// PGs for each unit of CRUSH weight.
fn by_pg(map: &OsdMap, pools: &[PoolId], counts: &BTreeMap<OsdId, u64>) -> Loads {
    let mut weights = BTreeMap::new();
    for pool in pools {
        weights.extend(rule_weights(&map.crush, map.pools[pool].crush_rule as u32, |_| 0x1_0000));
    }
    weights.retain(|osd, weight| map.is_in(*osd) && *weight > 0.0);
    let has = |osd: &OsdId| counts.get(osd).copied().unwrap_or(0) as f64;
    let (pgs, weight) = (weights.keys().map(has).sum::<f64>(), weights.values().sum::<f64>());
    let by_osd = weights.iter().map(|(osd, weight)| (*osd, has(osd) / weight)).collect();
    Loads { by_osd, average: if weight > 0.0 { pgs / weight } else { 0.0 } }
}

/// OSDs with their old and new weights, the furthest from the average first.
fn new_weights(map: &OsdMap, loads: &Loads, limits: &Limits) -> Vec<(OsdId, f64, f64)> {
    let mut order: Vec<(OsdId, f64)> =
        loads.by_osd.iter().map(|(osd, load)| (*osd, *load)).collect();
    let distance = |(_, load): &(OsdId, f64)| (load - loads.average).abs();
    order.sort_by(|a, b| distance(b).total_cmp(&distance(a)));
    let overload = loads.average * limits.overload as f64 / 100.0;
    let change = |(osd, load): (OsdId, f64)| {
        let weight = map.weight_of(osd) as f64 / 65536.0;
        let wanted = if load > 0.0 { loads.average / load * weight } else { 1.0 };
        let new = if load >= overload && load > 0.0 {
            wanted.max(weight - limits.change)
        } else if limits.may_grow && load <= loads.average && weight < 1.0 {
            wanted.min(weight + limits.change).min(1.0)
        } else {
            return None;
        };
        (new != weight).then_some((osd, weight, new))
    };
    order.into_iter().filter_map(change).take(limits.osds).collect()
}

/// PGs of the pools on each OSD, and where each is.
fn survey(s: &Services, map: &OsdMap, pools: &[PoolId]) -> (BTreeMap<OsdId, u64>, Vec<Vec<i32>>) {
    let placer = Placer::new(map, s.osd.placements());
    let pgs = pools.iter().flat_map(|pool| map.pgs_of_pool(*pool));
    let up: Vec<Vec<i32>> = pgs.map(|pg| placer.mapping(pg).up).collect();
    let mut counts: BTreeMap<OsdId, u64> =
        map.osds().filter(|osd| map.is_in(*osd)).map(|osd| (osd, 0)).collect();
    let present = up.iter().flatten().filter(|osd| **osd != maps::OSD_NONE);
    for osd in present.filter_map(|osd| u32::try_from(*osd).ok()) {
        *counts.entry(OsdId(osd)).or_default() += 1;
    }
    (counts, up)
}

/// How evenly PGs lie before and after, as JSON with Ceph's keys and as text.
fn compare(
    before: (&BTreeMap<OsdId, u64>, &[Vec<i32>]),
    after: (&BTreeMap<OsdId, u64>, &[Vec<i32>]),
) -> (Value, String) {
    let total: u64 = before.0.values().sum();
    let moves = |(was, is): (&Vec<i32>, &Vec<i32>)| {
        is.iter().filter(|osd| !was.contains(osd)).count() as u64
    };
    let moved: u64 = before.1.iter().zip(after.1).map(moves).sum();
    let count = before.0.len().max(1) as f64;
    let average = total as f64 / count;
    let deviation = |of: &BTreeMap<OsdId, u64>| {
        (of.values().map(|n| (*n as f64 - average).powi(2)).sum::<f64>() / count).sqrt()
    };
    let (old, new) = (deviation(before.0), deviation(after.0));
    let baseline = (average * (1.0 - 1.0 / count)).max(0.0).sqrt();
    let none = (&OsdId(0), &0);
    let min = before.0.iter().min_by_key(|(_, n)| **n).unwrap_or(none);
    let max = before.0.iter().max_by_key(|(_, n)| **n).unwrap_or(none);
    let then = |osd: &OsdId| after.0.get(osd).copied().unwrap_or(0);
    let json = json!({
        "moved_pgs": moved, "total_pgs": total, "avg_pgs": number(average), "std_dev": number(old),
        "expected_baseline_std_dev": number(baseline), "new_std_dev": number(new),
        "min_osd": min.0.0, "min_osd_pgs": min.1, "new_min_osd_pgs": then(min.0),
        "max_osd": max.0.0, "max_osd_pgs": max.1, "new_max_osd_pgs": then(max.0),
    });
    let line = |name: &str, (osd, pgs): (&OsdId, &u64)| {
        let share = |n: u64| general(if average > 0.0 { n as f64 / average } else { 0.0 });
        let new = then(osd);
        format!(
            "{name} osd.{osd} with {pgs} -> {new} pgs ({} -> {} * mean)\n",
            share(*pgs),
            share(new)
        )
    };
    let text = format!(
        "moved {moved} / {total} ({}%)\navg {}\nstddev {} -> {} (expected baseline {})\n{}{}",
        general(100.0 * moved as f64 / total.max(1) as f64),
        general(average),
        general(old),
        general(new),
        general(baseline),
        line("min", min),
        line("max", max),
    );
    (json, text)
}

/// With little data or few PGs, differences between OSDs are noise, and reweighting would add to them.
fn check_sample(s: &Services, by_pg: bool, counts: &BTreeMap<OsdId, u64>) -> Result<(), Failure> {
    let (total, osds, unit, option) = match by_pg {
        true => {
            let osds = counts.values().filter(|pgs| **pgs > 0).count();
            (counts.values().sum(), osds, "PGs", "mon_reweight_min_pgs_per_osd")
        }
        false => {
            let osds = s.stats.spaces().count();
            (s.stats.space().used, osds, "bytes used", "mon_reweight_min_bytes_per_osd")
        }
    };
    if total / osds.max(1) as u64 >= s.config.number(option) {
        return Ok(());
    }
    let text =
        format!("Refusing to reweight: we only have {total} {unit} across {osds} osds ({option})");
    Err(Failure::new(errno::EDOM, text))
}

fn run(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let limits = limits(args)?;
    let s = &mut *cx.services;
    let map = s.osd.map().clone();
    let id = |name: &String| {
        map.pool_id(name).ok_or_else(|| Failure::not_found(format!("pool '{name}' does not exist")))
    };
    let mut pools: Vec<PoolId> = args.list("pools").iter().map(id).collect::<Result<_, _>>()?;
    if pools.is_empty() {
        pools = map.pools.keys().copied().collect();
    }
    let (counts, up) = survey(s, &map, &pools);
    let is_by_pg = args.prefix().ends_with("by-pg");
    check_sample(s, is_by_pg, &counts)?;
    let loads = if is_by_pg { by_pg(&map, &pools, &counts) } else { by_space(s) };
    let weights = new_weights(&map, &loads, &limits);
    let mut then = (*map).clone();
    for (osd, _, new) in &weights {
        then.weight[osd.0 as usize] = (new * 65536.0) as u32;
    }
    let (new_counts, new_up) = survey(s, &then, &pools);
    let (utilization, text) = compare((&counts, &up), (&new_counts, &new_up));
    let overload = loads.average * limits.overload as f64 / 100.0;
    let json = || {
        let entry = |(osd, old, new): &(OsdId, f64, f64)| json!({"osd": osd.0, "weight": number(*old), "new_weight": number(*new)});
        json!({
            "overload_min": limits.overload, "max_change": limits.change, "max_change_osds": limits.osds,
            "average_utilization": number(loads.average), "overload_utilization": number(overload),
            "reweights": weights.iter().map(entry).collect::<Vec<_>>(), "utilization": utilization,
        })
    };
    let plain = || {
        let line = |(osd, old, new): &(OsdId, f64, f64)| {
            format!("osd.{osd} weight {old:.4} -> {new:.4}\n")
        };
        format!(
            "{text}\noload {}\nmax_change {}\nmax_change_osds {}\naverage_utilization {:.4}\noverload_utilization {overload:.4}\n{}",
            limits.overload,
            general(limits.change),
            limits.osds,
            loads.average,
            weights.iter().map(line).collect::<String>(),
        )
    };
    let reply: Reply = answer(args, json, plain)?;
    if args.prefix().starts_with("osd test") || weights.is_empty() {
        return Ok(reply.with_status("no change"));
    }
    s.osd.edit().weight.clone_from(&then.weight);
    Ok(reply.with_status(format!("SUCCESSFUL {}", args.prefix().trim_start_matches("osd "))))
}
