//! What `rbd trash purge schedule` and `rbd mirror snapshot schedule` send to the manager
//! ([`crate::manager::schedules`]).

use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, answer_text, errno};
use crate::manager::schedules::{self, Entry, Level, Schedule, Task};
use maps::OsdMap;
use maps::json::pretty;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

const ADD: &str = "level_spec:String interval:String start_time:String,req=false";
const REMOVE: &str = "level_spec:String interval:String,req=false start_time:String,req=false";
const LEVEL: &str = "level_spec:String,req=false";

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("rbd trash purge schedule add", ADD, "mgr", "w", "purge the trash periodically", add),
    cmd("rbd trash purge schedule remove", REMOVE, "mgr", "w", "remove a purge schedule", remove),
    cmd("rbd trash purge schedule list", LEVEL, "mgr", "r", "list purge schedules", list),
    cmd("rbd trash purge schedule status", LEVEL, "mgr", "r", "list the next purges", status),
    cmd("rbd mirror snapshot schedule add", ADD, "mgr", "w", "create mirror snapshots periodically", add),
    cmd("rbd mirror snapshot schedule remove", REMOVE, "mgr", "w", "remove a snapshot schedule", remove),
    cmd("rbd mirror snapshot schedule list", LEVEL, "mgr", "r", "list snapshot schedules", list),
    cmd("rbd mirror snapshot schedule status", LEVEL, "mgr", "r", "list the next snapshots", status),
];

/// One for each minute of a day.
const INTERVALS_MAX: usize = DAY_MINUTES as usize;
const DAY_MINUTES: u32 = 24 * 60;
/// Units of an interval in minutes, the largest first.
const UNITS: [(char, u32); 3] = [('d', DAY_MINUTES), ('h', 60), ('m', 1)];

fn task(args: &Args) -> Task {
    match args.prefix().split(' ').nth(1) {
        Some("trash") => Task::TrashPurge,
        Some("mirror") => Task::MirrorSnapshot,
        _ => Task::Snapshot,
    }
}

/// Parses an empty level, `POOL/`, `POOL/NAMESPACE/` or, for snapshots, `POOL/[NAMESPACE/]IMAGE`.
pub fn level(map: &OsdMap, args: &Args) -> Result<Level, Failure> {
    let spec = args.text("level_spec").unwrap_or_default();
    let invalid = |why: String| Failure::invalid(format!("Invalid level spec {spec}: {why}"));
    let pool = |name: &str| match map.pool_id(name) {
        Some(pool) if schedules::is_rbd_pool(map, pool) => Ok(pool),
        Some(_) => Err(invalid(format!("{name} is not an RBD pool"))),
        None => Err(invalid(format!("pool {name} does not exist"))),
    };
    match spec.split('/').collect::<Vec<_>>()[..] {
        [""] => Ok(Level::Cluster),
        [name, ""] => Ok(Level::Pool(pool(name)?)),
        [name, namespace, ""] => Ok(Level::Namespace(pool(name)?, namespace.to_owned())),
        _ if task(args) == Task::TrashPurge => {
            Err(invalid("expected POOL/ or POOL/NAMESPACE/".into()))
        }
        [name, image] => Ok(Level::Image(pool(name)?, String::new(), image.into())),
        [name, namespace, image] => Ok(Level::Image(pool(name)?, namespace.into(), image.into())),
        _ => Err(invalid("expected POOL/, POOL/NAMESPACE/ or POOL/[NAMESPACE/]IMAGE".into())),
    }
}

/// Parses `90`, `90m`, `12h` or `7d` into minutes.
fn interval(text: &str) -> Option<u32> {
    let unit = UNITS.iter().find_map(|(unit, minutes)| Some((text.strip_suffix(*unit)?, *minutes)));
    let (count, minutes) = unit.unwrap_or((text, 1));
    count.parse::<u32>().ok()?.checked_mul(minutes).filter(|minutes| *minutes > 0)
}

/// Parses `HH:MM[:SS][Z|+HH:MM|-HH:MM]` into minutes after midnight UTC.
fn start_time(text: &str) -> Option<u32> {
    let minutes = |text: &str| {
        let parts: Vec<u32> =
            text.split(':').map(|part| part.parse().ok()).collect::<Option<_>>()?;
        match parts[..] {
            [hour @ 0..24, minute @ 0..60] | [hour @ 0..24, minute @ 0..60, 0..60] => {
                Some(hour * 60 + minute)
            }
            _ => None,
        }
    };
    let utc = match (text.split_once('+'), text.split_once('-')) {
        (Some((time, ahead)), _) => minutes(time)? + DAY_MINUTES - minutes(ahead)?,
        (_, Some((time, behind))) => minutes(time)? + minutes(behind)?,
        _ => minutes(text.strip_suffix('Z').unwrap_or(text))?,
    };
    Some(utc % DAY_MINUTES)
}

pub(super) fn interval_text(interval: u32) -> String {
    let fits = |(_, minutes): &&(char, u32)| interval.is_multiple_of(*minutes);
    let (unit, minutes) = UNITS.iter().find(fits).unwrap_or(&UNITS[2]);
    format!("{}{unit}", interval / minutes)
}

pub(super) fn start_text(start: u32) -> String {
    format!("{:02}:{:02}:00", start / 60, start % 60)
}

pub(super) fn entry(args: &Args) -> Result<Entry, Failure> {
    let text = args.need("interval")?;
    let interval =
        interval(&text).ok_or_else(|| Failure::invalid(format!("Invalid interval ({text})")))?;
    let start = args.text("start_time").filter(|text| !text.is_empty()).map(|text| {
        let wrong =
            || Failure::invalid(format!("Invalid start time {text}: expected HH:MM[+HH:MM]"));
        start_time(&text).ok_or_else(wrong)
    });
    Ok(Entry { interval, start: start.transpose()?, ..Entry::default() })
}

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &mut *cx.services;
    let level = level(s.osd.view(), args)?;
    let mut schedule = schedules::latest(&s.config, task(args), &level);
    schedule.insert(entry(args)?);
    if schedule.len() > INTERVALS_MAX {
        return Err(Failure::new(
            errno::E2BIG,
            format!("a schedule may have at most {INTERVALS_MAX} intervals"),
        ));
    }

    store_added(cx, args, level, &schedule).map(|()| Reply::default())
}

/// Stores a schedule that has gained an interval, or had it already.
pub(super) fn store_added(
    cx: &mut Cx<'_>,
    args: &Args,
    level: Level,
    schedule: &Schedule,
) -> Result<(), Failure> {
    let config = &cx.services.config;
    let has_room = |pool| config.tenant_keys.has_room(pool, level.namespace().unwrap_or_default());
    if schedule.len() > schedules::latest(config, task(args), &level).len()
        && !level.pool().is_none_or(has_room)
    {
        return Err(super::no_room());
    }

    super::create_rbd_key(cx, args, task(args).entity())?;
    schedules::store(&mut cx.services.config, task(args), &level, schedule);
    cx.services.orphans.on_added(task(args), level);
    Ok(())
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let level = level(cx.services.osd.view(), args)?;
    remove_at(cx, args, &level)
}

pub(super) fn remove_at(cx: &mut Cx<'_>, args: &Args, level: &Level) -> Outcome {
    let s = &mut *cx.services;
    let mut schedule = Schedule::new();
    if args.text("interval").is_some_and(|text| !text.is_empty()) {
        schedule = schedules::latest(&s.config, task(args), level);
        let removed = entry(args)?;
        schedule.retain(|entry| !entry.has_times_of(&removed));
    }
    schedules::store(&mut s.config, task(args), level, &schedule);
    Ok(Reply::default())
}

pub(super) fn visible(
    cx: &Cx<'_>,
    asked: &Level,
    mut all: BTreeMap<Level, Schedule>,
) -> BTreeMap<Level, Schedule> {
    let sees = |pool, namespace: &str| cx.viewer.sees(cx.services.osd.map(), pool, namespace);
    all.retain(|level, _| match level {
        Level::Cluster => true,
        Level::Pool(pool) => asked.pool() == Some(*pool) || sees(*pool, ""),
        Level::Namespace(pool, namespace)
        | Level::Image(pool, namespace, _)
        | Level::Group(pool, namespace, _) => sees(*pool, namespace),
    });
    all
}

/// Lists the schedules at and below a level. If it has none itself, the one that it inherits too.
fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let asked = level(map, args)?;
    let all = visible(cx, &asked, schedules::all(&cx.services.config, task(args)));
    let inherited = all.keys().rfind(|level| level.contains(&asked));
    let entry = |Entry { interval, start, .. }: &Entry| json!({"interval": interval_text(*interval), "start_time": start.map(start_text)});
    let mut out = Map::new();
    for (level, schedule) in &all {
        let name = level.spec(map);
        if let Some(name) = name.filter(|_| asked.contains(level) || inherited == Some(level)) {
            let schedule: Vec<Value> = schedule.iter().map(entry).collect();
            out.insert(level.id(), json!({"name": name, "schedule": schedule}));
        }
    }
    answer_text(pretty(&out.into()))
}

fn status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let asked = level(map, args)?;
    let effective = visible(cx, &asked, schedules::effective(map, &cx.services.config, task(args)));
    let inherited = effective.keys().rfind(|level| level.contains(&asked));
    let next = |(level, schedule): (&Level, &Schedule)| {
        let pool = level.pool().filter(|_| asked.contains(level) || inherited == Some(level))?;
        let at = crate::text::stamp(schedules::next_run(schedule, cx.now.wall)?);
        let time = at[.."1970-01-01T00:00:00".len()].replace('T', " ");
        Some(match task(args) {
            Task::TrashPurge => json!({
                "namespace": level.namespace().unwrap_or_default(), "pool_id": pool.to_string(),
                "pool_name": map.pool_name(pool), "schedule_time": time,
            }),
            // A monitor does not know the images of a pool, so one line stands for all of them.
            _ => json!({"image": level.spec(map), "schedule_time": time}),
        })
    };
    let scheduled: Vec<Value> = effective.iter().filter_map(next).collect();
    let key = if task(args) == Task::TrashPurge { "scheduled" } else { "scheduled_images" };
    answer_text(pretty(&json!({(key): scheduled})))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_and_start_times_are_minutes() {
        assert_eq!(["90", "90m", "2h", "1d"].map(interval), [90, 90, 120, 1440].map(Some));
        assert_eq!(["", "0", "1x", "-1h", "9999999d"].map(interval), [None; 5]);
        let times = ["14:00", "14:00:00Z", "00:30+01:00", "23:00-05:00"];
        assert_eq!(times.map(start_time), [840, 840, 1410, 240].map(Some));
        assert_eq!(["14", "24:00", "noon"].map(start_time), [None; 3]);
    }
}
