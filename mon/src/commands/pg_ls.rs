//! Lists of placement groups: `pg ls|ls-by-...|dump_stuck`.

use super::listing::{Lists, Section, reply_with_sections};
use super::pg::{Pgs, all, brief_table, ls_table, pgs_json};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, errno};
use crate::pg_stats::{PgStat, pg_state};
use serde_json::json;
use types::{OsdId, PoolId};

pub const COMMANDS: &[Spec] = &[
    cmd("pg ls", "pool:Int,req=false states:String,n=N,req=false", "pg", "r", "PGs", ls),
    cmd(
        "pg ls-by-pool",
        "poolstr:String states:String,n=N,req=false",
        "pg",
        "r",
        "PGs of a pool",
        ls_by_pool,
    ),
    cmd(
        "pg ls-by-osd",
        "osd:OsdName pool:Int,req=false states:String,n=N,req=false",
        "pg",
        "r",
        "PGs that an OSD holds",
        ls_by_osd,
    ),
    cmd(
        "pg ls-by-primary",
        "osd:OsdName pool:Int,req=false states:String,n=N,req=false",
        "pg",
        "r",
        "PGs whose primary is an OSD",
        ls_by_osd,
    ),
    cmd(
        "pg dump_stuck",
        "stuckops:Choices,n=N,req=false,strings=inactive|unclean|undersized|degraded|stale threshold:Int,req=false",
        "pg",
        "r",
        "PGs that are stuck in a state",
        dump_stuck,
    ),
];

/// The PGs that pass `filter`, are in any of the `states` given, and belong to the `pool` given.
fn list(cx: &mut Cx<'_>, args: &Args, filter: impl Fn(&PgStat) -> bool) -> Outcome {
    let pool = args.int("pool")?.map(PoolId);
    if let Some(pool) = pool.filter(|pool| cx.services.osd.map().pool(*pool).is_none()) {
        return Err(Failure::not_found(format!("pool {pool} does not exist")));
    }
    let states = args.list("states");
    let mut wanted = 0;
    for name in states.iter().filter(|name| !matches!(name.as_str(), "all" | "unknown")) {
        wanted |= pg_state::by_name(name).ok_or_else(|| {
            let all = pg_state::state_name(u64::MAX);
            Failure::invalid(format!("'{name}' is not a valid pg state, available choices: {all}"))
        })?;
    }
    let is_named = |word: &str| states.iter().any(|name| name == word);
    let (any, unknown) = (states.is_empty() || is_named("all"), is_named("unknown"));
    let mut pgs = all(cx.services);
    pgs.retain(|pg| any || pg.state & wanted != 0 || unknown && pg.state == 0);
    pgs.retain(|pg| pool.is_none_or(|pool| pool == pg.pgid.pool) && filter(pg));
    let now = cx.now.wall;
    Ok(reply(cx, args, "pg_stats", pgs, |pgs| Some(ls_table(pgs, now))))
}

/// Replies with the PGs under `key`, or with their `table`.
fn reply(
    cx: &mut Cx<'_>,
    args: &Args,
    key: &str,
    pgs: Pgs,
    table: impl FnOnce(Pgs) -> Option<Section>,
) -> Reply {
    if args.format() == Format::Plain {
        return reply_with_sections(cx.services, table(pgs).into_iter().collect());
    }
    let mut lists = Lists::default();
    let document = json!({"pg_ready": true, key: pgs_json(cx.services, pgs, &mut lists)});
    lists.reply(cx.services, args, document)
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    list(cx, args, |_| true)
}

fn ls_by_pool(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("poolstr")?;
    let pool = cx.services.osd.map().pool_id(&name);
    let pool = pool.ok_or_else(|| Failure::not_found(format!("unrecognized pool '{name}'")))?;
    list(cx, args, |pg| pg.pgid.pool == pool)
}

fn ls_by_osd(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = OsdId(args.need_osd("osd")?);
    if !cx.services.osd.map().is_up(osd) {
        return Err(Failure::new(errno::EAGAIN, format!("osd {osd} is not up")));
    }
    let leads = args.prefix() == "pg ls-by-primary";
    list(cx, args, |pg| match leads {
        true => pg.acting_primary == Some(osd),
        false => pg.acting.contains(&osd) || pg.up.contains(&osd),
    })
}

fn dump_stuck(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let kinds = args.list("stuckops");
    let after = args
        .int("threshold")?
        .unwrap_or(cx.services.config.number("mon_pg_stuck_threshold") as i64);
    let is_bad = |pg: &PgStat| {
        let has = |bit| pg.state & bit != 0;
        let is = |kind: &str| match kind {
            "inactive" => !has(pg_state::ACTIVE),
            "undersized" => has(pg_state::UNDERSIZED),
            "degraded" => has(pg_state::DEGRADED),
            "stale" => has(pg_state::STALE),
            _ => !has(pg_state::CLEAN),
        };
        if kinds.is_empty() { is("unclean") } else { kinds.iter().any(|kind| is(kind)) }
    };
    let mut pgs = all(cx.services);
    let now = i64::from(cx.now.wall.sec);
    // A time in the future is from a clock that was ahead, and must not hide the PG.
    pgs.retain(|pg| is_bad(pg) && (now - i64::from(pg.state_since_sec)).abs() >= after);
    let table = |pgs: Pgs| (!pgs.is_empty()).then(|| brief_table(pgs));
    Ok(reply(cx, args, "stuck_pg_stats", pgs, table).with_status("ok"))
}
