//! What `rbd trash purge schedule ...` sends to the manager ([`crate::manager::trash_schedules`]).

use crate::commands::{Args, Cx, Failure, Outcome, Reply, answer_text};
use crate::manager::trash_schedules::{self as schedules, Level, Schedule};
use maps::OsdMap;
use maps::json::pretty;
use messenger::auth::EntityAuth;
use serde_json::{Map, Value, json};

pub const ADD: &str = "level_spec:String interval:String start_time:String,req=false";
pub const REMOVE: &str = "level_spec:String interval:String,req=false start_time:String,req=false";
pub const LEVEL: &str = "level_spec:String,req=false";

const DAY_MINUTES: u32 = 24 * 60;
/// Units of an interval in minutes, the largest first.
const UNITS: [(char, u32); 3] = [('d', DAY_MINUTES), ('h', 60), ('m', 1)];

/// Parses an empty level, `POOL/` or `POOL/NAMESPACE/`.
fn level(map: &OsdMap, args: &Args) -> Result<Level, Failure> {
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
        _ => Err(invalid("expected POOL/ or POOL/NAMESPACE/".into())),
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

fn entry(args: &Args) -> Result<(u32, Option<u32>), Failure> {
    let text = args.need("interval")?;
    let interval =
        interval(&text).ok_or_else(|| Failure::invalid(format!("Invalid interval ({text})")))?;
    let start = args.text("start_time").filter(|text| !text.is_empty()).map(|text| {
        let wrong =
            || Failure::invalid(format!("Invalid start time {text}: expected HH:MM[+HH:MM]"));
        start_time(&text).ok_or_else(wrong)
    });
    Ok((interval, start.transpose()?))
}

pub fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &mut *cx.services;
    let level = level(s.osd.view(), args)?;
    let mut schedule = schedules::latest(&s.config, &level);
    schedule.insert(entry(args)?);
    schedules::store(&mut s.config, &level, &schedule);
    if s.auth.get(&schedules::purger()).is_none() {
        let caps = ["mon", "osd"].map(|service| (service.to_owned(), "profile rbd".to_owned()));
        let key = s.auth.new_key(cx.now.wall);
        s.auth.set(schedules::purger(), EntityAuth { key, caps: caps.into() });
    }
    Ok(Reply::default())
}

pub fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &mut *cx.services;
    let level = level(s.osd.view(), args)?;
    let mut schedule = Schedule::new();
    if args.text("interval").is_some_and(|text| !text.is_empty()) {
        schedule = schedules::latest(&s.config, &level);
        schedule.remove(&entry(args)?);
    }
    schedules::store(&mut s.config, &level, &schedule);
    Ok(Reply::default())
}

/// Lists the schedules at and below a level. If it has none itself, the one that it inherits too.
pub fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let (asked, all) = (level(map, args)?, schedules::all(&cx.services.config));
    let inherited = all.keys().rfind(|level| level.contains(&asked));
    let entry = |(interval, start): &(u32, Option<u32>)| {
        let (unit, minutes) =
            UNITS.iter().find(|(_, minutes)| interval % minutes == 0).unwrap_or(&UNITS[2]);
        let start = start.map(|start| format!("{:02}:{:02}:00", start / 60, start % 60));
        json!({"interval": format!("{}{unit}", interval / minutes), "start_time": start})
    };
    let mut out = Map::new();
    for (level, schedule) in &all {
        let name = match level {
            Level::Cluster => Some(String::new()),
            Level::Pool(pool) => map.pool_name(*pool).map(|pool| format!("{pool}/")),
            Level::Namespace(pool, namespace) => {
                map.pool_name(*pool).map(|pool| format!("{pool}/{namespace}/"))
            }
        };
        if let Some(name) = name.filter(|_| asked.contains(level) || inherited == Some(level)) {
            let schedule: Vec<Value> = schedule.iter().map(entry).collect();
            out.insert(level.id(), json!({"name": name, "schedule": schedule}));
        }
    }
    answer_text(pretty(&out.into()))
}

pub fn status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let asked = level(map, args)?;
    let next = |(level, schedule): (Level, Schedule)| {
        let pool = level.pool().filter(|_| asked.contains(&level))?;
        let at = crate::text::stamp(schedules::next_run(&schedule, cx.now.wall)?);
        let namespace = if let Level::Namespace(_, name) = &level { name.as_str() } else { "" };
        Some(json!({
            "namespace": namespace, "pool_id": pool.to_string(), "pool_name": map.pool_name(pool),
            "schedule_time": at[.."1970-01-01T00:00:00".len()].replace('T', " "),
        }))
    };
    let scheduled: Vec<Value> =
        schedules::effective(cx.services).into_iter().filter_map(next).collect();
    answer_text(pretty(&json!({"scheduled": scheduled})))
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
