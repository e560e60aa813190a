//! `telemetry ...`: Kermes sends no reports, so there is nothing to show and nothing to turn on.

use super::table::{Spec, cmd};
use super::{Args, Cx, Outcome, Reply, answer_text};
use maps::json::pretty;
use serde_json::json;

pub const COMMANDS: &[Spec] = &[
    cmd("telemetry status", "", "mgr", "r", "whether reports are sent: never", status),
    cmd(
        "telemetry show",
        "channels:String,n=N,req=false",
        "mgr",
        "r",
        "show the report, which is empty",
        show,
    ),
    cmd("telemetry show-device", "", "mgr", "r", "show the device report, which is empty", show),
    cmd("telemetry show-all", "", "mgr", "r", "show all reports, which are empty", show),
    cmd("telemetry off", "", "mgr", "rw", "send no reports", off),
];

fn status(_: &mut Cx<'_>, _: &Args) -> Outcome {
    let channels =
        ["basic", "crash", "device", "ident"].map(|name| (format!("channel_{name}"), false.into()));
    let mut value = serde_json::Map::from_iter(channels);
    value.extend([("enabled".to_owned(), false.into()), ("last_upload".to_owned(), json!(null))]);
    answer_text(pretty(&value.into()))
}

fn show(_: &mut Cx<'_>, _: &Args) -> Outcome {
    answer_text("{}")
}

fn off(_: &mut Cx<'_>, _: &Args) -> Outcome {
    Ok(Reply::default())
}
