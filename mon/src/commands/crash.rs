//! `crash ...`: reports of daemons that crashed.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer_text};
use crate::crashes::Crash;
use maps::json::pretty;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::UTime;
use types::table::{Align, Table};

pub const COMMANDS: &[Spec] = &[
    cmd("crash ls", "", "mgr", "r", "all crashes", ls),
    cmd("crash ls-new", "", "mgr", "r", "crashes that are not archived", ls),
    cmd("crash stat", "", "mgr", "r", "count crashes by age", stat),
    cmd("crash info", "id:String", "mgr", "r", "the report of a crash", info),
    cmd("crash json_report", "hours:String", "mgr", "r", "crashes by program", json_report),
    cmd("crash post", "", "mgr", "rw", "store a crash report (-i FILE)", post),
    cmd(
        "crash archive",
        "id:String",
        "mgr",
        "w",
        "acknowledge a crash, which ends its warning",
        archive,
    ),
    cmd("crash archive-all", "", "mgr", "w", "acknowledge all crashes", archive),
    cmd("crash rm", "id:String", "mgr", "rw", "remove a crash report", rm),
    cmd(
        "crash prune",
        "keep:String",
        "mgr",
        "rw",
        "remove crash reports older than a number of days",
        prune,
    ),
];

const DAY: u32 = 86_400;

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let new = args.prefix().ends_with("ls-new");
    let wanted = |crash: &&Crash| !new || !crash.is_archived();
    let crashes: Vec<&Crash> = cx.services.crashes.all().filter(wanted).collect();
    if args.format() != Format::Plain {
        let reports = crashes.iter().map(|crash| Value::Object(crash.report.clone()));
        return answer_text(pretty(&reports.collect()));
    }
    if crashes.is_empty() {
        return Ok(Reply::default());
    }
    let row = |crash: &&Crash| {
        let who = crash.text("entity_name").unwrap_or("unknown");
        [
            crash.id().to_owned(),
            who.to_owned(),
            if crash.is_archived() { "   " } else { " * " }.into(),
        ]
    };
    // The empty column gives each line the two blanks with which it ends in Ceph.
    let mut table = Table::of(&["ID", "ENTITY", "NEW", ""].map(|name| (name, Align::Left)));
    crashes.iter().for_each(|crash| table.row(row(crash)));
    answer_text(table.render())
}

fn days_before(now: UTime, days: u32) -> UTime {
    UTime { sec: now.sec.saturating_sub(days.saturating_mul(DAY)), ..now }
}

fn stat(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let crashes = &cx.services.crashes;
    let mut out = format!("{} crashes recorded", crashes.all().count());
    for days in [1, 3, 7] {
        let limit = days_before(cx.now.wall, days);
        let old: Vec<&str> = crashes.all().filter(|c| c.at <= limit).map(Crash::id).collect();
        if !old.is_empty() {
            out += &format!("\n{} older than {days} days old:\n{}", old.len(), old.join("\n"));
        }
    }
    answer_text(out)
}

fn need<'a>(cx: &'a Cx<'_>, id: &str) -> Result<&'a Crash, Failure> {
    let missing = || Failure::invalid(format!("crash info: {id} not found"));
    cx.services.crashes.get(id).ok_or_else(missing)
}

fn info(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let report = need(cx, &args.need("id")?)?.report.clone();
    answer_text(pretty(&report.into()))
}

fn json_report(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let hours = args.int("hours").ok().flatten().and_then(|hours| u32::try_from(hours).ok());
    let hours = hours.ok_or_else(|| Failure::invalid("<hours> argument must be integer"))?;
    let since = cx.now.wall.sec.saturating_sub(hours.saturating_mul(3600));
    let mut counts = BTreeMap::<&str, u64>::new();
    for crash in cx.services.crashes.all().filter(|crash| crash.at.sec >= since) {
        *counts.entry(crash.text("process_name").unwrap_or("unknown")).or_default() += 1;
    }
    Ok(Reply::status(json!(counts).to_string()))
}

fn post(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let wrong = |why| Failure::invalid(format!("malformed crash metadata: {why}"));
    let crash = Crash::parse(&cx.input).map_err(wrong)?;
    cx.services.crashes.add(crash);
    Ok(Reply::default())
}

fn archive(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let id = match args.prefix().ends_with("all") {
        true => None,
        false => Some(need(cx, &args.need("id")?)?.id().to_owned()),
    };
    let wanted = |crash: &Crash| id.as_ref().is_none_or(|id| id == crash.id());
    cx.services.crashes.archive(cx.now.wall, wanted);
    Ok(Reply::default())
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let id = args.need("id")?;
    cx.services.crashes.remove(|crash| crash.id() == id);
    Ok(Reply::default())
}

fn prune(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let days = args.int("keep").ok().flatten().and_then(|days| u32::try_from(days).ok());
    let days = days.ok_or_else(|| Failure::invalid("keep argument must be integer"))?;
    let limit = days_before(cx.now.wall, days);
    cx.services.crashes.remove(|crash| crash.at <= limit);
    Ok(Reply::default())
}
