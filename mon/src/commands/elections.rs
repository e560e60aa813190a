//! Where monitors are, and which of them may lead.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use maps::mon_map::strategy;
use maps::{MonInfo, MonMap};
use std::collections::BTreeMap;

pub const COMMANDS: &[Spec] = &[
    cmd(
        "mon set election_strategy",
        "strategy:String",
        "mon",
        "rw",
        "classic, or disallow or connectivity, with which leaders can be disallowed",
        set_strategy,
    ),
    cmd(
        "mon add disallowed_leader",
        "name:String",
        "mon",
        "rw",
        "let a monitor lead only while no other can",
        disallow,
    ),
    cmd("mon rm disallowed_leader", "name:String", "mon", "rw", "let a monitor lead again", allow),
    cmd(
        "mon set_location",
        "name:String args:String,n=N,goodchars=[A-Za-z0-9-_.=]",
        "mon",
        "rw",
        "set a monitor's location, such as room=a",
        set_location,
    ),
];

pub(super) fn find<'a>(map: &'a MonMap, name: &str) -> Result<&'a MonInfo, Failure> {
    map.mons.get(name).ok_or_else(|| Failure::not_found(format!("mon.{name} does not exist")))
}

/// Fails while a daemon of the previous release may run, which would ignore the setting.
pub(super) fn check_upgraded(cx: &Cx<'_>) -> Result<(), Failure> {
    let text = "this needs at least one OSD, and all monitors and OSDs must run this release";
    let is_upgraded = cx.services.osd.view().all_run_this_release();
    is_upgraded.then_some(()).ok_or_else(|| Failure::new(errno::EPERM, text))
}

/// Reads words of the form `type=name`.
pub(super) fn parse_location(words: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let is_pair = |word: &String| {
        word.split_once('=').is_some_and(|(kind, name)| !kind.is_empty() && !name.is_empty())
    };
    match words.iter().find(|word| !is_pair(word)) {
        Some(word) => {
            Err(Failure::invalid(format!("location {word} is not of the form type=name")))
        }
        None => Ok(crate::placement::from_text(&words.join(" "))),
    }
}

/// Stages an edit of the MonMap, unless it changes nothing.
pub(super) fn change(cx: &mut Cx<'_>, edit: impl Fn(&mut MonMap)) {
    let mut edited = cx.services.mon.view().clone();
    edit(&mut edited);
    if edited != *cx.services.mon.view() {
        edit(cx.services.mon.edit(cx.now.wall));
    }
}

/// Elections always go by connectivity, so the strategy only permits the other commands.
fn set_strategy(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let wanted = match args.need("strategy")?.as_str() {
        "classic" => strategy::CLASSIC,
        "disallow" => strategy::DISALLOW,
        "connectivity" => strategy::CONNECTIVITY,
        other => {
            let text = format!("the strategy is classic, disallow or connectivity, not '{other}'");
            return Err(Failure::invalid(text));
        }
    };
    if cx.services.mon.view().stretch_mode && wanted != strategy::CONNECTIVITY {
        return Err(Failure::invalid("stretch mode needs the strategy connectivity"));
    }

    change(cx, |map| map.election_strategy = wanted);
    Ok(Reply::default())
}

fn disallow(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, map) = (args.need("name")?, cx.services.mon.view());
    find(map, &name)?;
    if map.election_strategy == strategy::CLASSIC {
        let text = "the strategy classic allows all leaders: see `ceph mon set election_strategy`";
        return Err(Failure::invalid(text));
    }
    if map.ranks.iter().all(|other| *other == name || map.disallowed_leaders.contains(other)) {
        return Err(Failure::invalid(format!("mon.{name} is the last monitor that may lead")));
    }

    change(cx, |map| _ = map.disallowed_leaders.insert(name.clone()));
    Ok(Reply::default())
}

fn allow(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, map) = (args.need("name")?, cx.services.mon.view());
    find(map, &name)?;
    if map.tiebreaker == name {
        return Err(Failure::invalid(format!("mon.{name} is the tiebreaker, which must not lead")));
    }

    change(cx, |map| _ = map.disallowed_leaders.remove(&name));
    Ok(Reply::default())
}

fn set_location(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    find(cx.services.mon.view(), &name)?;
    let location = parse_location(&args.list("args"))?;
    if location.is_empty() {
        return Err(Failure::invalid("a location such as room=a is required"));
    }

    change(cx, |map| {
        map.mons.entry(name.clone()).and_modify(|mon| mon.crush_location.clone_from(&location));
    });
    Ok(Reply::default())
}
