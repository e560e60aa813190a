//! `balancer ...`.

use super::listing::{defer, defer_then};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer_text, errno};
use crate::balancer::upmap::Changes;
use crate::balancer::{self, NEEDLESS, Plan, Settings, score};
use crate::osd_service::swap::Exceptions;
use crate::pg_stats::{PgStat, present};
use maps::json::pretty;
use serde_json::{Value, json};
use types::{PoolId, UTime};

pub const COMMANDS: &[Spec] = &[
    cmd("balancer status", "", "mgr", "r", "state of the balancer", status),
    cmd("balancer on", "", "mgr", "rw", "enable automatic balancing", switch),
    cmd("balancer off", "", "mgr", "rw", "disable automatic balancing", switch),
    cmd(
        "balancer mode",
        "mode:Choices,strings=none|crush-compat|upmap|upmap-read",
        "mgr",
        "rw",
        "set the balancer's mode",
        mode,
    ),
    cmd("balancer pool ls", "", "mgr", "r", "list the pools that balancing is limited to", pool_ls),
    cmd(
        "balancer pool add",
        "pools:String,n=N",
        "mgr",
        "rw",
        "add a pool to those that balancing is limited to",
        pool_change,
    ),
    cmd(
        "balancer pool rm",
        "pools:String,n=N",
        "mgr",
        "rw",
        "remove a pool from those that balancing is limited to",
        pool_change,
    ),
    cmd(
        "balancer eval",
        "option:String,req=false",
        "mgr",
        "r",
        "score the PG distribution of the cluster, a pool or a plan",
        eval,
    ),
    cmd(
        "balancer optimize",
        "plan:String pools:String,n=N,req=false",
        "mgr",
        "rw",
        "create a plan",
        optimize,
    ),
    cmd("balancer ls", "", "mgr", "r", "plans", ls),
    cmd("balancer show", "plan:String", "mgr", "r", "show the commands of a plan", show),
    cmd("balancer rm", "plan:String", "mgr", "rw", "discard a plan", rm),
    cmd("balancer reset", "", "mgr", "rw", "discard all plans", reset),
    cmd("balancer execute", "plan:String", "mgr", "rw", "execute a plan", execute),
];

fn settings(cx: &Cx<'_>) -> Settings {
    Settings::of(&cx.services.config, cx.services.osd.view())
}

/// These commands answer with the same text in every format.
fn text(value: &Value) -> Outcome {
    answer_text(pretty(value))
}

/// `Thu Dec 24 14:47:56 2026`.
fn date(time: UTime) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let stamp = crate::text::stamp(time);
    let (year, rest) = stamp.split_at(4);
    let month =
        rest[1..3].parse::<usize>().ok().and_then(|month| MONTHS.get(month.wrapping_sub(1)));
    let day = rest[4..6].trim_start_matches('0');
    let weekday = DAYS[time.sec as usize / 86_400 % 7];
    format!("{weekday} {} {day:>2} {} {year}", month.unwrap_or(&""), &rest[7..15])
}

fn status(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let s = &*cx.services;
    let settings = settings(cx);
    let last = s.balancer.last.as_ref();
    let took = |attempt: &balancer::Attempt| {
        let (s, us) = (attempt.took.as_secs(), attempt.took.subsec_micros());
        format!("{}:{:02}:{:02}.{us:06}", s / 3600, s / 60 % 60, s % 60)
    };
    text(&json!({
        "active": settings.active,
        "last_optimize_duration": last.map(took).unwrap_or_default(),
        "last_optimize_started": last.map(|last| date(last.started)).unwrap_or_default(),
        "mode": settings.mode,
        "no_optimization_needed": last.is_some_and(|last| last.is_needless),
        "optimize_result": last.map(|last| &*last.result).unwrap_or_default(),
        "plans": s.balancer.plans.keys().collect::<Vec<_>>(),
    }))
}

fn set(cx: &mut Cx<'_>, name: &str, value: &str) -> Outcome {
    let set = cx.services.config.set("mgr", name, value, false);
    set.map_err(|_| Failure::invalid(format!("{name} cannot be {value}")))?;
    Ok(Reply::default())
}

fn switch(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let on = args.prefix().ends_with("on");
    set(cx, "mgr/balancer/active", if on { "true" } else { "false" })
}

fn mode(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mode = args.need("mode")?;
    if mode == "crush-compat" {
        let why = "Kermes moves PGs by exceptions to CRUSH only: `ceph balancer mode upmap`";
        return Err(Failure::new(errno::EOPNOTSUPP, why));
    }
    // `upmap` evens out primaries too.
    set(cx, "mgr/balancer/mode", if mode == "upmap-read" { "upmap" } else { &mode })
}

fn pool_ls(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let pools = settings(cx).pools;
    let names = pools.iter().filter_map(|id| cx.services.osd.map().pool_name(*id));
    let names: Vec<&str> = names.collect();
    if names.is_empty() { Ok(Reply::default()) } else { text(&json!(names)) }
}

/// Pools by their names.
fn pools(cx: &Cx<'_>, args: &Args) -> Result<Vec<(PoolId, String)>, Failure> {
    let names = args.list("pools");
    let id = |name: &String| cx.services.osd.view().pool_id(name);
    let unknown: Vec<String> =
        names.iter().filter(|name| id(name).is_none()).map(|name| format!("'{name}'")).collect();
    if !unknown.is_empty() {
        let what = if args.prefix() == "balancer optimize" { "pools" } else { "pool(s)" };
        return Err(Failure::invalid(format!("{what} [{}] not found", unknown.join(", "))));
    }
    Ok(names.into_iter().filter_map(|name| Some((id(&name)?, name))).collect())
}

fn pool_change(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mut ids = settings(cx).pools;
    if args.prefix().ends_with("add") {
        let new: Vec<PoolId> = pools(cx, args)?.into_iter().map(|(id, _)| id).collect();
        ids.extend(new.into_iter().filter(|id| !ids.contains(id)).collect::<Vec<_>>());
    } else {
        // IDs are as good as names.
        let told = args.list("pools");
        let name = |id: &PoolId| cx.services.osd.view().pool_name(*id).map(str::to_owned);
        ids.retain(|id| {
            !told.contains(&id.to_string()) && name(id).is_none_or(|n| !told.contains(&n))
        });
    }
    let ids: Vec<String> = ids.iter().map(PoolId::to_string).collect();
    set(cx, "mgr/balancer/pool_ids", &ids.join(","))
}

fn eval(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &*cx.services;
    let (map, budget, mut pgs) = (s.osd.map().clone(), s.budget.clone(), super::pg::all(s));
    let (what, changes) = match args.text("option") {
        None => ("current cluster".to_owned(), Changes::new()),
        Some(option) => match (s.balancer.plans.get(&option), map.pool_id(&option)) {
            (Some(plan), _) => (format!("plan \"{option}\""), plan.changes.clone()),
            (None, Some(pool)) => {
                pgs.retain(|pg| pg.pgid.pool == pool);
                (format!("pool \"{option}\""), Changes::new())
            }
            (None, None) => {
                return Err(Failure::invalid(format!("option \"{option}\" not a plan or a pool")));
            }
        },
    };
    let mut swaps = s.osd.swaps().clone();
    Ok(defer(s, async move {
        let mut then = (*map).clone();
        swaps.set(&mut then, changes.clone());
        let members = |pg: &PgStat| match changes.contains_key(&pg.pgid) {
            true => then.pg_to_up_acting(pg.pgid).up_osds().collect(),
            false => present(&pg.up).collect(),
        };
        let score = score::score(&budget, &map, &pgs, members).await;
        answer_text(format!("{what} score {score:.6} (lower is better)"))
    }))
}

fn optimize(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("plan")?;
    let settings = settings(cx);
    if settings.active {
        return Err(Failure::invalid("Balancer enabled, disable to optimize manually"));
    }
    if settings.mode == "none" {
        return Err(Failure::new(
            errno::ENOEXEC,
            "Please do \"ceph balancer mode\" to choose a valid mode first",
        ));
    }
    let (ids, pools): (Vec<PoolId>, Vec<String>) = pools(cx, args)?.into_iter().unzip();
    let (s, now) = (&mut *cx.services, cx.now.wall);
    let work = s.balancer.plan(now, &ids, (&s.osd, &s.stats, &s.config));
    let work = work.map_err(|why| Failure::new(errno::EAGAIN, why))?;
    Ok(defer_then(s, work, move |s, changes| {
        match s.balancer.keep(now, name, Plan { pools, changes }) {
            true => Ok(Reply::default()),
            false => Err(Failure::new(errno::EALREADY, NEEDLESS)),
        }
    }))
}

fn ls(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    text(&json!(cx.services.balancer.plans.keys().collect::<Vec<_>>()))
}

fn not_found(name: &str) -> Failure {
    Failure::not_found(format!("plan {name} not found"))
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("plan")?;
    let plan = cx.services.balancer.plans.get(&name).ok_or_else(|| not_found(&name))?;
    let mut out = "upmap plan".to_owned();
    let osd = &cx.services.osd;
    for (pg, Exceptions { items, swap }) in &plan.changes {
        let Some(now) = osd.swaps().exceptions(osd.map(), *pg) else { continue };
        let mut add = |command: &str, osds: Vec<i32>| {
            let prefix = if osds.is_empty() { "rm-" } else { "" };
            out += &format!("\nceph osd {prefix}{command} {pg}");
            out.extend(osds.iter().map(|osd| format!(" {osd}")));
        };
        if *swap != now.swap {
            add("pg-upmap", swap.clone().unwrap_or_default());
        }
        if *items != now.items {
            add("pg-upmap-items", items.iter().flat_map(|(from, to)| [*from, *to]).collect());
        }
    }
    answer_text(out)
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    cx.services.balancer.plans.remove(&args.need("plan")?);
    Ok(Reply::default())
}

fn reset(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    cx.services.balancer.plans.clear();
    Ok(Reply::default())
}

fn execute(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    if settings(cx).active {
        return Err(Failure::invalid("Balancer enabled, disable to execute a plan"));
    }
    let name = args.need("plan")?;
    let s = &mut *cx.services;
    let mut plan = s.balancer.plans.remove(&name).ok_or_else(|| not_found(&name))?;
    let map = s.osd.view();
    plan.changes.retain(|pg, _| map.pools.get(&pg.pool).is_some_and(|pool| pg.seed < pool.pg_num));
    balancer::carry_out(&mut s.osd, plan.changes);
    Ok(Reply::default())
}
