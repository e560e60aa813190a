//! `rbd snap schedule` and `rbd group snap schedule`, which Ceph does not have
//! ([`crate::manager::rounds`]).

use super::schedule::{entry, interval_text, level, start_text, store_added, visible};
use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::manager::schedules::{self, Entry, Level, Task};
use serde_json::{Value, json};
use types::table::{Align, Table};

const TASK: Task = Task::Snapshot;
/// Each write to an image carries the IDs of all its snapshots, and the kernel maps none with more
/// than 510.
const KEPT_MAX: u32 = 500;
/// No namespace has this name, so only a capability for all namespaces covers it.
const EVERY_NAMESPACE: &str = "/";

const ADD: &str = "level_spec:String interval:String keep:Int,range=1 start_time:String,req=false";
const REMOVE: &str = "level_spec:String interval:String,req=false start_time:String,req=false";

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("rbd snap schedule add", ADD, "mgr", "w", "take snapshots of images periodically, and keep the last KEEP", add),
    cmd("rbd snap schedule remove", REMOVE, "mgr", "w", "remove a schedule of images, and leave its snapshots", remove),
    cmd("rbd snap schedule list", "level_spec:String,req=false", "mgr", "r", "list the schedules of images and groups", list),
    cmd("rbd group snap schedule add", ADD, "mgr", "w", "take snapshots of a group periodically, and keep the last KEEP", add),
    cmd("rbd group snap schedule remove", REMOVE, "mgr", "w", "remove a schedule of a group, and leave its snapshots", remove),
];

/// The level that a command changes, and the pools to which its caller is confined there.
fn own_level(cx: &Cx<'_>, args: &Args) -> Result<(Level, Option<Vec<i64>>), Failure> {
    let map = cx.services.osd.view();
    let level = match (level(map, args)?, args.prefix().starts_with("rbd group")) {
        (Level::Image(pool, namespace, name), true) => Level::Group(pool, namespace, name),
        (_, true) => return Err(Failure::invalid("expected POOL/[NAMESPACE/]GROUP")),
        (level, false) => level,
    };
    if cx.viewer.changes_all() {
        return Ok((level, None));
    }

    let namespace = level.namespace().unwrap_or(EVERY_NAMESPACE);
    let reaches = |pool: &types::PoolId| cx.viewer.changes(map, *pool, namespace);
    if !level.pool().as_ref().is_some_and(reaches) {
        return Err(Failure::new(
            errno::EACCES,
            "this key may not change all images of that level",
        ));
    }
    let pools = map.pools.keys().copied().filter(reaches).map(|pool| pool.0).collect();
    Ok((level, Some(pools)))
}

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (level, pools) = own_level(cx, args)?;
    let keep = args.int("keep")?.filter(|keep| *keep > 0);
    let keep = keep.ok_or_else(|| Failure::invalid("keep must be at least 1"))?;
    let added = Entry { keep: u32::try_from(keep).unwrap_or(u32::MAX), pools, ..entry(args)? };
    let mut schedule = schedules::latest(&cx.services.config, TASK, &level);
    schedule.retain(|other| !other.has_times_of(&added));
    schedule.insert(added);
    if schedule.iter().map(|entry| u64::from(entry.keep)).sum::<u64>() > KEPT_MAX.into() {
        let text = format!("the intervals of a schedule may keep at most {KEPT_MAX} snapshots");
        return Err(Failure::new(errno::E2BIG, text));
    }

    store_added(cx, args, level, &schedule)?;
    cx.services.rounds.on_changed();
    Ok(Reply::default())
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    own_level(cx, args).and_then(|(level, _)| super::schedule::remove_at(cx, args, &level))
}

/// Lists the schedules at and below a level, and the one that it inherits.
fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (s, map) = (&*cx.services, cx.services.osd.map());
    let asked = level(map, args)?;
    let all = visible(cx, &asked, schedules::all(&s.config, TASK));
    let inherited = all.keys().rfind(|level| level.contains(&asked));
    let is_namesake = |level: &Level| level.name().is_some() && level.spec(map) == asked.spec(map);
    let is_listed =
        |level: &Level| asked.contains(level) || inherited == Some(level) || is_namesake(level);

    let names = ["LEVEL", "KIND", "EVERY", "KEEP", "START", "NEXT", "STATE"];
    let column = |table: Table, name: &str| table.column(name, Align::Left, Align::Left);
    let (mut table, mut rows) = (names.into_iter().fold(Table::default(), column), Vec::new());
    for (level, schedule) in all.iter().filter(|(level, _)| is_listed(level)) {
        let Some(spec) = level.spec(map) else { continue };
        let is_late = match level {
            Level::Cluster => map.pools.keys().any(|pool| {
                let pool = Level::Pool(*pool);
                !all.contains_key(&pool) && s.rounds.is_late(&pool, cx.now.mono)
            }),
            _ => s.rounds.is_late(level, cx.now.mono),
        };
        for entry in schedule {
            let (every, start) = (interval_text(entry.interval), entry.start.map(start_text));
            let next = schedules::next_run(&[entry.clone()].into(), cx.now.wall);
            let next = next.map(|at| format!("{}Z", &maps::text::date_stamp(at)[..16]));
            rows.push(json!({
                "level": spec, "kind": level.kind(), "interval": every, "keep": entry.keep,
                "start_time": start, "next": next, "late": is_late,
            }));
            let (kind, state) = (level.kind().into(), if is_late { "late" } else { "ok" }.into());
            let (start, next) = (start.unwrap_or_default(), next.unwrap_or_default());
            table.row(vec![spec.clone(), kind, every, entry.keep.to_string(), start, next, state]);
        }
    }
    answer(args, || Value::from(rows), || table.render_trimmed())
}
