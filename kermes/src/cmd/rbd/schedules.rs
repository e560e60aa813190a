//! `kermes rbd snap schedule` and `group snap schedule`, which send the monitors' commands of the
//! same names.

use super::Session;
use super::names::Name;
use crate::cmd::connect::ask_monitor;
use anyhow::{Context, Result};
use clap::Subcommand;
use client::Failure;
use serde_json::{Value, json};
use std::io::Write;

#[derive(Debug, Subcommand)]
pub enum ScheduleCommand {
    /// Take a snapshot at each interval, and keep the last ones
    ///
    /// The leading monitor takes the first one at once. Add several intervals to keep, for example,
    /// 24 hourly and 7 daily snapshots. An image follows only the most specific level that has a
    /// schedule. A schedule removes only its own snapshots, and none that is renamed, protected or
    /// cloned.
    ///
    /// Examples:
    ///   kermes rbd snap schedule add rbd/ --every 1d --keep 7 --start 02:00
    ///   kermes rbd snap schedule add rbd/disk --every 1h --keep 24
    ///   kermes rbd group snap schedule add rbd/vm1 --every 15m --keep 8
    #[command(verbatim_doc_comment)]
    Add {
        /// POOL/, POOL/NAMESPACE/, or the name of an image or a group
        level: String,
        /// The interval: 30m, 1h, 7d
        #[arg(long, value_name = "INTERVAL")]
        every: String,
        /// How many intervals keep their snapshot
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
        keep: u32,
        /// When an interval begins, in UTC or with an offset such as 02:00+01:00; by default 00:00
        #[arg(long, value_name = "HH:MM")]
        start: Option<String>,
    },
    /// List schedules, their next times, and whether they are late
    #[command(visible_alias = "list")]
    Ls {
        /// POOL/, POOL/NAMESPACE/, or the name of an image or a group; by default all
        level: Option<String>,
    },
    /// Remove a schedule and leave its snapshots, or remove one interval, whose snapshots expire
    #[command(visible_alias = "remove")]
    Rm {
        /// POOL/, POOL/NAMESPACE/, or the name of an image or a group
        level: String,
        /// Only this interval
        #[arg(long, value_name = "INTERVAL")]
        every: Option<String>,
        /// The start that the interval was added with
        #[arg(long, value_name = "HH:MM", requires = "every")]
        start: Option<String>,
    },
    /// Do the round that the leading monitor writes to stdin
    #[command(hide = true)]
    Run,
}

pub async fn run(s: &Session, command: ScheduleCommand, is_group: bool) -> Result<()> {
    let words = if is_group { "rbd group snap schedule" } else { "rbd snap schedule" };
    let mut request = match command {
        ScheduleCommand::Add { level, every, keep, start } => {
            check_exists(s, &level, is_group).await?;
            json!({
                "prefix": format!("{words} add"), "level_spec": spec(s, &level)?,
                "interval": every, "keep": keep, "start_time": start.unwrap_or_default(),
            })
        }
        ScheduleCommand::Rm { level, every, start } => json!({
            "prefix": format!("{words} remove"), "level_spec": spec(s, &level)?,
            "interval": every.unwrap_or_default(), "start_time": start.unwrap_or_default(),
        }),
        ScheduleCommand::Ls { level } => {
            let level = level.map(|level| spec(s, &level)).transpose()?.unwrap_or_default();
            json!({"prefix": "rbd snap schedule list", "level_spec": level})
        }
        ScheduleCommand::Run => return super::round::run(s).await,
    };
    request["format"] = if s.is_json() { "json" } else { "plain" }.into();
    Ok(std::io::stdout().write_all(&send(s, request).await?)?)
}

async fn send(s: &Session, request: Value) -> Result<Vec<u8>> {
    match ask_monitor(&s.cluster, request.to_string()).await? {
        (0, _, output) => Ok(output.to_vec()),
        (errno, status, _) => Err(Failure::Errno(errno)).context(status),
    }
}

/// Moves an image's schedule to the other end of its migration.
pub async fn follow(s: &Session, from: &Name, to: &Name) -> Result<()> {
    let (from, to) = (spec_of(from), spec_of(to));
    let list = json!({"prefix": "rbd snap schedule list", "level_spec": from, "format": "json"});
    // A key without access to schedules leaves them. The monitors report those as late.
    let (0, _, output) = ask_monitor(&s.cluster, list.to_string()).await? else { return Ok(()) };
    let mut lines: Vec<Value> = serde_json::from_slice(&output)?;
    lines.retain(|line| line["level"] == from && line["kind"] == "image");
    if lines.is_empty() || from == to {
        return Ok(());
    }

    let additions = lines.iter().map(|line| {
        json!({
            "prefix": "rbd snap schedule add", "level_spec": to, "interval": line["interval"],
            "keep": line["keep"], "start_time": line["start_time"].as_str().unwrap_or_default(),
        })
    });
    let removal = json!({"prefix": "rbd snap schedule remove", "level_spec": from});
    for request in additions.chain([removal]) {
        let failed = || format!("the image has moved to {to}, but its schedule has not");
        send(s, request).await.with_context(failed)?;
    }
    Ok(())
}

/// The level with its pool, as the monitors expect it.
fn spec(s: &Session, level: &str) -> Result<String> {
    if level.ends_with('/') {
        return Ok(level.into());
    }
    Ok(spec_of(&s.place.without_snapshot(Some(level))?))
}

fn spec_of(name: &Name) -> String {
    let parts = [&name.pool, &name.namespace, &name.image].map(String::as_str);
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("/")
}

/// A monitor would notice a wrong name only at the first round.
async fn check_exists(s: &Session, level: &str, is_group: bool) -> Result<()> {
    match level.strip_suffix('/') {
        Some(place) => {
            let (pool, namespace) = place.split_once('/').unwrap_or((place, ""));
            s.listed_pool(pool, namespace).await.map(drop)
        }
        None if is_group => super::groups::open(s, &s.place.parse(level)?).await.map(drop),
        None => s.open_head(&s.place.parse(level)?).await.map(drop),
    }
}
