//! Commands about single metadata servers and ranks: `mds ...`.

use super::{parse_bool, visible};
use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, answer_json, errno};
use crate::fs_service::ranks;
use crate::log_service::priority;
use maps::fs::{Daemon, FsId, FsMap, Rank};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("mds fail", "role_or_gid:String yes_i_really_mean_it:Bool,req=false", "mds", "rw",
        "replace a daemon, given as FS:RANK, by name or by GID", fail),
    cmd("mds repaired", "role:String", "mds", "rw", "let a daemon take a damaged rank again", repaired),
    cmd("mds rm", "gid:Int,range=0", "mds", "rw", "remove a standby from the map", rm),
    cmd("mds freeze", "role_or_gid:String val:String", "mds", "rw",
        "exempt a daemon from automatic replacement and promotion", freeze),
    cmd("mds ok-to-stop", "ids:String,n=N", "mds", "r", "whether standbys can replace these daemons", ok_to_stop),
    cmd("mds metadata", "who:String,req=false", "mds", "r", "host and version of metadata servers", metadata),
    cmd("mds count-metadata", "property:String", "mds", "r", "count metadata servers by a property", |cx, args| {
        answer_json(args, json!(cx.services.fs.count_by(&args.need("property")?)))
    }),
    cmd("mds versions", "", "mds", "r", "versions of running metadata servers", |cx, args| {
        answer_json(args, json!(cx.services.fs.count_by("ceph_version")))
    }),
];

/// Reads `FS:RANK`, or a bare rank of the default file system.
fn parse_role(map: &FsMap, text: &str) -> Option<(FsId, Rank)> {
    let (id, rank) = match text.split_once(':') {
        Some((fs, rank)) => (map.by_name(fs).map(|(id, _)| id)?, rank),
        None => (map.default_id?, text),
    };
    map.file_systems.contains_key(&id).then_some((id, rank.parse().ok()?))
}

/// A daemon by its role, its GID or its name.
fn find_daemon<'a>(map: &'a FsMap, text: &str) -> Option<&'a Daemon> {
    let by_role =
        parse_role(map, text).and_then(|(id, rank)| map.file_systems[&id].holders().remove(&rank));
    let name = text.strip_prefix("mds.").unwrap_or(text);
    let mut all = map.daemons().map(|(_, daemon)| daemon);
    match text.contains(':') {
        true => by_role,
        false => by_role
            .or_else(|| all.find(|daemon| daemon.name == name || text.parse() == Ok(daemon.gid))),
    }
}

fn unknown(who: &str) -> String {
    format!("MDS named '{who}' does not exist, or is not up")
}

fn fail(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let who = args.need("role_or_gid")?;
    let Some(gid) = find_daemon(cx.services.fs.view(), &who).map(|daemon| daemon.gid) else {
        return Ok(Reply::status(unknown(&who)));
    };
    cx.services.fs.remove_daemon(gid, priority::INFO, &format!("{} has failed it", cx.caller));
    Ok(Reply::status(format!("failed mds gid {gid}")))
}

fn repaired(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let role = args.need("role")?;
    let map = cx.services.fs.view();
    let (id, rank) =
        parse_role(map, &role).ok_or_else(|| Failure::invalid(format!("Invalid rank '{role}'")))?;
    let mut fs = map.file_systems[&id].clone();
    if !fs.damaged.remove(&rank) {
        return Ok(Reply::status("nothing to do: rank is not damaged"));
    }
    // A rank that was damaged while it was being created is created again.
    if fs.ranks.contains(&rank) {
        fs.failed.insert(rank);
    }
    super::store(cx, id, fs);
    Ok(Reply::status(format!("repaired: restoring rank {id}:{rank}")))
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let text = args.need("gid")?;
    let found = text.parse().ok().and_then(|gid| cx.services.fs.view().daemon(gid));
    let Some((_, daemon)) = found else {
        return Ok(Reply::status(format!("mds gid {text} does not exist")));
    };
    if let Some(rank) = daemon.held_rank() {
        return Err(Failure::new(
            errno::EBUSY,
            format!("cannot remove active mds.{} rank {rank}", daemon.name),
        ));
    }
    let gid = daemon.gid;
    cx.services.fs.remove_daemon(gid, priority::INFO, &format!("{} has removed it", cx.caller));
    Ok(Reply::status(format!("removed mds gid {gid}")))
}

fn freeze(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (who, is_frozen) = (args.need("role_or_gid")?, parse_bool(&args.need("val")?)?);
    let gid = find_daemon(cx.services.fs.view(), &who)
        .ok_or_else(|| Failure::invalid(unknown(&who)))?
        .gid;
    cx.services.fs.edit().daemon_mut(gid).expect("found above").frozen = is_frozen;
    Ok(Reply::status(format!("{}freezing mds.{gid}", if is_frozen { "" } else { "un" })))
}

/// Tries it on a copy of the map: each rank that loses its daemon needs a replacement of its own.
fn ok_to_stop(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (names, mut map) = (args.list("ids"), cx.services.fs.map().clone());
    let busy = |text: String| Err(Failure::new(errno::EBUSY, text));
    if map.file_systems.values().any(|fs| fs.is_degraded()) {
        return busy("one or more filesystems is currently degraded".to_owned());
    }
    let gids: BTreeSet<_> =
        names.iter().filter_map(|name| Some(find_daemon(&map, name)?.gid)).collect();
    gids.into_iter().for_each(|gid| ranks::remove(&mut map, gid));
    for (id, fs) in map.file_systems.clone() {
        for rank in fs.failed {
            match ranks::replacement(&map, id, rank).map(|daemon| daemon.gid) {
                Some(gid) => ranks::remove(&mut map, gid),
                None => {
                    return busy(format!(
                        "no standby would be left for rank {rank} of {}",
                        fs.name
                    ));
                }
            }
        }
    }
    Ok(Reply::status(format!("should be safe to stop {}", maps::text::list(names))))
}

fn metadata(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = visible(cx, cx.services.fs.map());
    let reported = |daemon: &Daemon| {
        let all = cx.services.fs.metadata(daemon.gid).into_iter().flatten();
        all.map(|(key, value)| (key.clone(), Value::from(value.as_str()))).collect::<Map<_, _>>()
    };
    let named = |(_, daemon): (_, &Daemon)| {
        let mut entry = Map::from_iter([("name".to_owned(), daemon.name.as_str().into())]);
        entry.extend(reported(daemon));
        entry
    };
    let value = match args.text("who") {
        Some(who) => {
            reported(find_daemon(&map, &who).ok_or_else(|| Failure::invalid(unknown(&who)))?).into()
        }
        None => map.daemons().map(named).collect(),
    };
    answer_json(args, value)
}
