//! `osd in|out|down|reweight` and placement overrides.

use super::args::parse_osd;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use crate::osd_service::migrate::HoleSwap;
use crate::osd_service::upmaps::Rules;
use crate::text;
use maps::{AFFINITY_DEFAULT, Release, WEIGHT_IN, WEIGHT_OUT, osd_state};
use std::collections::BTreeMap;
use types::{OsdId, PgId, PoolId};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd in",
        "ids:String,n=N",
        "osd",
        "rw",
        "mark OSDs in, so that they receive data",
        mark_in,
    ),
    cmd(
        "osd out",
        "ids:String,n=N",
        "osd",
        "rw",
        "mark OSDs out, so that their data moves to others",
        mark_out,
    ),
    cmd(
        "osd down",
        "ids:String,n=N definitely_dead:Bool,req=false",
        "osd",
        "rw",
        "mark OSDs down",
        mark_down,
    ),
    cmd(
        "osd reweight",
        "id:OsdName weight:Float,range=0.0|1.0",
        "osd",
        "rw",
        "set an OSD's reweight, from 0 to 1",
        reweight,
    ),
    cmd(
        "osd reweightn",
        "weights:String",
        "osd",
        "rw",
        "reweight several OSDs at once: {\"ID\": \"WEIGHT\", ...}, where 65536 is 1",
        reweight_many,
    ),
    cmd(
        "osd primary-affinity",
        "id:OsdName weight:Float,range=0.0|1.0",
        "osd",
        "rw",
        "set an OSD's primary affinity, from 0 to 1",
        affinity,
    ),
    cmd(
        "osd lost",
        "id:OsdName yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "mark an OSD permanently lost; this can lose data",
        lost,
    ),
    cmd(
        "osd setmaxosd",
        "newmax:Int,range=0",
        "osd",
        "rw",
        "set max_osd, the number of OSD ids",
        setmaxosd,
    ),
    cmd(
        "osd pg-temp",
        "pgid:Pgid id:OsdName,n=N,req=false",
        "osd",
        "rw",
        "set a PG's pg_temp",
        pg_temp,
    ),
    cmd(
        "osd pg-upmap",
        "pgid:Pgid id:OsdName,n=N",
        "osd",
        "rw",
        "place a PG on these OSDs",
        pg_upmap,
    ),
    cmd("osd rm-pg-upmap", "pgid:Pgid", "osd", "rw", "place a PG by CRUSH again", rm_pg_upmap),
    cmd(
        "osd pg-upmap-items",
        "pgid:Pgid id:OsdName,n=N",
        "osd",
        "rw",
        "replace OSDs of a PG, in pairs",
        pg_upmap_items,
    ),
    cmd(
        "osd rm-pg-upmap-items",
        "pgid:Pgid",
        "osd",
        "rw",
        "remove a PG's pg-upmap-items",
        rm_pg_upmap_items,
    ),
];

/// The OSDs that `ids` names; `all`, `any` and `*` are those for which `all` holds.
fn targets(cx: &Cx<'_>, args: &Args, all: impl Fn(OsdId) -> bool) -> Result<Vec<OsdId>, Failure> {
    let mut out = Vec::new();
    for text in args.list("ids") {
        if matches!(text.as_str(), "all" | "any" | "*") {
            return Ok(cx.services.osd.view().osds().filter(|o| all(*o)).collect());
        }
        let id = parse_osd(&text).ok_or_else(|| {
            Failure::invalid(format!(
                "Expected option value to be integer, got '{text}'invalid osd id-1"
            ))
        })?;
        out.push(OsdId(id));
    }
    Ok(out)
}

/// Carries out `change` for every target; it says what it did.
fn each(
    cx: &mut Cx<'_>,
    targets: Vec<OsdId>,
    mut change: impl FnMut(&mut Cx<'_>, OsdId) -> String,
) -> Outcome {
    let mut status = String::new();
    for osd in targets {
        status += &match cx.services.osd.view().exists(osd) {
            true => change(cx, osd),
            false => format!("osd.{osd} does not exist. "),
        };
    }
    Ok(Reply::status(status))
}

fn mark_in(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.view();
    let targets = targets(cx, args, |o| map.is_out(o))?;
    each(cx, targets, |cx, osd| {
        restore_crush_weight(cx, osd);
        if cx.services.osd.view().is_in(osd) {
            return format!("osd.{osd} is already in. ");
        }
        let now = cx.now.wall;
        let map = cx.services.osd.edit();
        let i = osd.0 as usize;
        let old = map.xinfo[i].old_weight;
        map.weight[i] = if old != 0 { old } else { WEIGHT_IN };
        map.xinfo[i].old_weight = 0;
        map.state[i] &= !(osd_state::AUTOOUT | osd_state::NEW);
        map.last_in_change = now;
        format!("marked in osd.{osd}. ")
    })
}

/// Gives an OSD the CRUSH weight back that `kermes osd remove` has taken to drain it.
fn restore_crush_weight(cx: &mut Cx<'_>, osd: OsdId) {
    let (key, item) = (crate::saved_weight_key(osd.0), osd.0 as i32);
    let saved = cx.services.config.key(&key);
    let Some(weight) = saved.and_then(|text| str::from_utf8(text).ok()?.parse().ok()) else {
        return;
    };
    let mut crush = cx.services.osd.crush_view().clone();
    if crush.item_weight(item) == Some(0) && crush.set_item_weight(item, weight).is_ok() {
        *cx.services.osd.edit_crush() = crush;
        cx.services.config.set_key(&key, None);
    }
}

fn mark_out(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.view();
    let targets = targets(cx, args, |o| map.is_in(o))?;
    each(cx, targets, |cx, osd| {
        if cx.services.osd.view().is_out(osd) {
            return format!("osd.{osd} is already out. ");
        }
        let now = cx.now.wall;
        let map = cx.services.osd.edit();
        let i = osd.0 as usize;
        map.xinfo[i].old_weight = std::mem::replace(&mut map.weight[i], WEIGHT_OUT);
        map.last_in_change = now;
        format!("marked out osd.{osd}. ")
    })
}

fn mark_down(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.view();
    let targets = targets(cx, args, |o| map.is_up(o))?;
    let is_dead = args.flag("definitely_dead");
    each(cx, targets, |cx, osd| {
        let was_down = cx.services.osd.view().is_down(osd);
        match is_dead {
            true => cx.services.osd.mark_dead(cx.now, osd),
            false => cx.services.osd.mark_down(cx.now, osd),
        }
        match was_down {
            true => format!("osd.{osd} is already down. "),
            false => format!("marked down osd.{osd}. "),
        }
    })
}

fn existing(cx: &Cx<'_>, args: &Args) -> Result<OsdId, Failure> {
    let osd = OsdId(args.need_osd("id")?);
    match cx.services.osd.view().exists(osd) {
        true => Ok(osd),
        false => Err(Failure::not_found(format!("osd.{osd} does not exist"))),
    }
}

fn weight(args: &Args) -> Result<(f64, u32), Failure> {
    let weight = args.need_float("weight")?;
    // The signature says at most 1; the monitor itself takes more, as the real one does.
    if !(0.0..=1000.0).contains(&weight) {
        return Err(Failure::invalid(format!("weight {weight} is out of range")));
    }
    Ok((weight, (weight * WEIGHT_IN as f64) as u32))
}

fn reweight(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (shown, weight) = weight(args)?;
    let osd = existing(cx, args)?;
    set_weight(cx, osd, weight);
    Ok(Reply::status(format!("reweighted osd.{osd} to {} ({weight:x})", text::general(shown))))
}

fn reweight_many(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let text = args.need("weights")?;
    let unreadable = || Failure::invalid(format!("unable to parse 'weights' value '{text}'"));
    let given: BTreeMap<String, String> = serde_json::from_str(&text).map_err(|_| unreadable())?;
    let mut weights = Vec::new();
    for (osd, weight) in &given {
        let osd = OsdId(parse_osd(osd).ok_or_else(unreadable)?);
        if !cx.services.osd.view().exists(osd) {
            return Err(Failure::not_found(format!("osd.{osd} does not exist")));
        }
        let weight = weight.parse().ok().filter(|weight| *weight <= WEIGHT_IN);
        weights.push((osd, weight.ok_or_else(unreadable)?));
    }
    weights.into_iter().for_each(|(osd, weight)| set_weight(cx, osd, weight));
    Ok(Reply::default())
}

fn set_weight(cx: &mut Cx<'_>, osd: OsdId, weight: u32) {
    let now = cx.now.wall;
    let map = cx.services.osd.edit();
    let i = osd.0 as usize;
    if (map.weight[i] == 0) != (weight == 0) {
        map.last_in_change = now;
    }
    map.weight[i] = weight;
    if weight != 0 {
        map.state[i] &= !(osd_state::AUTOOUT | osd_state::NEW);
        map.xinfo[i].old_weight = 0;
    }
}

fn affinity(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (shown, weight) = weight(args)?;
    let osd = existing(cx, args)?;
    let map = cx.services.osd.edit();
    map.primary_affinity.resize(map.state.len(), AFFINITY_DEFAULT);
    map.primary_affinity[osd.0 as usize] = weight;
    // The digits 8 and 2 are what the real one prints for its number bases.
    Ok(Reply::status(format!(
        "set osd.{osd} primary-affinity to {} (8{weight}2)",
        text::general(shown)
    )))
}

fn lost(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = existing(cx, args);
    let at_stake = osd.as_ref().map(|osd| writes_at_stake(cx, *osd)).unwrap_or_default();
    if !args.flag("yes_i_really_mean_it") {
        let question = "are you SURE?  this might mean real, permanent data loss.  pass --yes-i-really-mean-it if you really do.";
        return Err(Failure::new(errno::EPERM, format!("{question}{at_stake}")));
    }

    let osd = osd?;
    if cx.services.osd.view().is_up(osd) {
        return Err(Failure::new(errno::EBUSY, format!("osd.{osd} is not down")));
    }
    crate::served::on_osd_given_up(&mut cx.services.osd, &cx.services.stats, osd);
    let map = cx.services.osd.edit();
    let info = &mut map.info[osd.0 as usize];
    info.lost_at = info.down_at;
    let at = info.lost_at;
    Ok(Reply::status(format!("marked osd lost in epoch {at}{at_stake}")))
}

/// A line that names the PGs that wait for `osd`, if there are any.
fn writes_at_stake(cx: &Cx<'_>, osd: OsdId) -> String {
    let stats = cx.services.stats.all(cx.services.osd.map());
    let waiting =
        stats.filter(|(_, stat)| stat.as_ref().is_some_and(|s| s.blocked_by.contains(&osd)));
    let pgs = Vec::from_iter(waiting.map(|(pg, _)| pg.to_string()));
    if pgs.is_empty() {
        return String::new();
    }
    format!("\nThe newest writes of these PGs may be only on osd.{osd}: {}", pgs.join(" "))
}

fn setmaxosd(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let max = args.int("newmax")?.unwrap_or(-1);
    if max < 0 {
        return Err(Failure::invalid(format!("{max} is not a number of OSDs")));
    }
    let limit = cx.services.config.number("mon_max_osd").min(maps::OSD_COUNT_MAX as u64);
    if max as u64 > limit {
        let text = format!("cannot set max_osd to {max} which is > conf.mon_max_osd ({limit})");
        return Err(Failure::new(errno::ERANGE, text));
    }
    let map = cx.services.osd.view();
    if let Some(osd) = map.osds().find(|o| o.0 as i64 >= max) {
        return Err(Failure::new(
            errno::EBUSY,
            format!(
                "cannot shrink max_osd to {max} because osd.{osd} (and possibly others) still in use"
            ),
        ));
    }
    cx.services.osd.edit().set_max_osd(max as u32);
    Ok(Reply::status(format!("set new max_osd = {max}")))
}

/// Reads `3.1f`.
pub fn parse_pg(text: &str) -> Option<PgId> {
    let (pool, seed) = text.split_once('.')?;
    Some(PgId { pool: PoolId(pool.parse().ok()?), seed: u32::from_str_radix(seed, 16).ok()? })
}

pub fn need_pg(cx: &Cx<'_>, args: &Args) -> Result<PgId, Failure> {
    let text = args.need("pgid")?;
    let pg = parse_pg(&text).ok_or_else(|| Failure::invalid(format!("invalid pgid '{text}'")))?;
    match cx.services.osd.view().pools.get(&pg.pool) {
        Some(pool) if pg.seed < pool.pg_num => Ok(pg),
        _ => Err(Failure::not_found(format!("pgid '{text}' does not exist"))),
    }
}

fn osd_list(cx: &Cx<'_>, args: &Args) -> Result<Vec<i32>, Failure> {
    let osds = osd_ids(args)?;
    check_exist(cx, osds.iter().copied())?;
    Ok(osds)
}

fn osd_ids(args: &Args) -> Result<Vec<i32>, Failure> {
    let parse = |text: &String| match parse_osd(text) {
        Some(id) => Ok(id as i32),
        None => Err(Failure::invalid(format!("invalid osd id '{text}'"))),
    };
    args.list("id").iter().map(parse).collect()
}

fn check_exist(cx: &Cx<'_>, osds: impl Iterator<Item = i32>) -> Result<(), Failure> {
    match osds.map(|osd| OsdId(osd as u32)).find(|osd| !cx.services.osd.view().exists(*osd)) {
        Some(osd) => Err(Failure::not_found(format!("osd.{osd} does not exist"))),
        None => Ok(()),
    }
}

/// The items in order, each only once.
fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut out = Vec::new();
    for item in items {
        if !out.contains(&item) {
            out.push(item);
        }
    }
    out
}

/// The distinct OSDs of the argument `id`, which must be able to serve `pg`.
fn replica_set(cx: &Cx<'_>, args: &Args, pg: PgId) -> Result<Vec<i32>, Failure> {
    let osds = distinct(osd_list(cx, args)?);
    let pool = &cx.services.osd.view().pools[&pg.pool];
    let (count, min, max) = (osds.len(), pool.min_size as usize, pool.size as usize);
    if !pool.is_replicated() && count != max {
        return Err(Failure::invalid(format!("num of osds ({count}) != pool size ({max})")));
    }
    if count < min {
        return Err(Failure::invalid(format!("num of osds ({count}) < pool min size ({min})")));
    }
    if count > max {
        return Err(Failure::invalid(format!("num of osds ({count}) > pool size ({max})")));
    }
    Ok(osds)
}

fn pg_temp(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pg = need_pg(cx, args)?;
    if args.list("id").is_empty() {
        cx.services.osd.edit().pg_temp.remove(&pg);
        return Ok(Reply::status(format!("done cleaning up pg_temp of {pg}")));
    }
    if cx.services.osd.view().erasure_shape(pg.pool).is_some() {
        let text = format!("pg {pg} is erasure-coded: only its primary sets its pg_temp");
        return Err(Failure::new(errno::EOPNOTSUPP, text));
    }
    let osds = replica_set(cx, args, pg)?;
    let status = format!("set {pg} pg_temp mapping to {}", maps::text::list(&osds));
    cx.services.osd.edit().pg_temp.insert(pg, osds);
    Ok(Reply::status(status))
}

/// Clients older than Luminous ignore upmap entries and would send requests to the wrong OSDs.
fn check_upmap_allowed(cx: &Cx<'_>) -> Result<(), Failure> {
    let oldest = cx.services.osd.view().require_min_compat_client;
    if oldest >= Release::LUMINOUS {
        return Ok(());
    }
    let text = format!(
        "min_compat_client {} < luminous, which is required for pg-upmap: run `ceph osd \
         set-require-min-compat-client luminous` first",
        oldest.name()
    );
    Err(Failure::new(errno::EPERM, text))
}

fn pg_upmap(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    check_upmap_allowed(cx)?;
    let pg = need_pg(cx, args)?;
    let osds = replica_set(cx, args, pg)?;
    let status = format!("set {pg} pg_upmap mapping to {}", maps::text::list(&osds));
    let (swaps, map) = cx.services.osd.edit_swaps();
    swaps.pin(map, pg, osds);
    Ok(upmap_reply(cx, pg, status))
}

/// As in Ceph, an invalid upmap is no error: tools that set thousands of them rely on that. It never reaches a map.
fn upmap_reply(cx: &Cx<'_>, pg: PgId, status: String) -> Reply {
    let placer = cx.services.osd.placer();
    Reply::status(match Rules::of(placer.map).upmap_fault(pg, placer.placements()) {
        Some(why) => format!("the upmaps of pg {pg} are dropped: {why}"),
        None => status,
    })
}

fn rm_pg_upmap(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pg = need_pg(cx, args)?;
    cx.services.osd.edit().pg_upmap.remove(&pg);
    Ok(Reply::status(format!("clear {pg} pg_upmap mapping")))
}

fn pg_upmap_items(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    check_upmap_allowed(cx)?;
    let pg = need_pg(cx, args)?;
    let osds = osd_ids(args)?;
    if osds.is_empty() || !osds.len().is_multiple_of(2) {
        return Err(Failure::invalid("you must specify pairs of OSDs"));
    }
    let pairs = distinct(osds.chunks(2).map(|p| (p[0], p[1])).filter(|(from, to)| from != to));
    // Items that were saved from 0.5.0 may end with a swap, which the next epoch converts.
    let (moves, swap) = HoleSwap::split(&pairs);
    check_exist(cx, moves.iter().flat_map(|(from, to)| [*from, *to]))?;
    check_exist(cx, swap.iter().flat_map(|swap| [swap.from, swap.to]))?;
    let (count, size) = (moves.len(), cx.services.osd.view().pools[&pg.pool].size as usize);
    if pairs.is_empty() {
        return Err(Failure::invalid("no valid upmap items: each pair names one OSD twice"));
    }
    if count > size {
        return Err(Failure::invalid(format!("num of osd pairs ({count}) > pool size ({size})")));
    }
    let shown: Vec<String> = pairs.iter().map(|(a, b)| format!("{a}->{b}")).collect();
    cx.services.osd.edit().pg_upmap_items.insert(pg, pairs);
    Ok(upmap_reply(cx, pg, format!("set {pg} pg_upmap_items mapping to [{}]", shown.join(","))))
}

fn rm_pg_upmap_items(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pg = need_pg(cx, args)?;
    cx.services.osd.edit().pg_upmap_items.remove(&pg);
    Ok(Reply::status(format!("clear {pg} pg_upmap_items mapping")))
}
