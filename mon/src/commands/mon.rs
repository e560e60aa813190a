//! `mon ...`, `quorum_status`, and the few answers about daemons that this cluster does not have.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, answer_json, errno};
use crate::mon_service::feature_names;
use serde_json::{Value, json};
use std::net::SocketAddr;
use types::addr::{MON_PORT, MON_PORT_LEGACY};
use types::{AddrKind, EntityAddr, EntityAddrVec};

/// All that the monitors keep, for the store of a new one.
pub const STATE: &str = "mon state";
/// The status of its reply to a request with an offset. Earlier releases ignore the offset, and send the whole state.
pub const STATE_PART: &str = "one part of the state";

pub const COMMANDS: &[Spec] = &[
    // Every key is in it.
    cmd(
        STATE,
        "offset:Int,range=0,req=false",
        "mon",
        "rwx",
        "the monitors' complete state, for the store of a new monitor",
        state,
    ),
    cmd("quorum_status", "", "mon", "r", "state of the quorum", quorum_status),
    cmd("mon dump", "epoch:Int,range=0,req=false", "mon", "r", "the MonMap", dump),
    cmd("mon stat", "", "mon", "r", "monitors in one line", stat),
    cmd("mon getmap", "epoch:Int,range=0,req=false", "mon", "r", "the MonMap, encoded", getmap),
    cmd("mon versions", "", "mon", "r", "versions of running monitors", versions),
    cmd("mon metadata", "id:String,req=false", "mon", "r", "metadata of monitors", metadata),
    cmd("mon count-metadata", "property:String", "mon", "r", "count monitors by a property", count),
    cmd(
        "mon feature ls",
        "with_value:Bool,req=false",
        "mon",
        "r",
        "features of monitors",
        feature_ls,
    ),
    cmd(
        "mon ok-to-stop",
        "ids:String,n=N",
        "mon",
        "r",
        "whether the other monitors form a quorum",
        ok_to,
    ),
    cmd("mon ok-to-rm", "id:String", "mon", "r", "whether the other monitors form a quorum", ok_to),
    cmd(
        "mon ok-to-add-offline",
        "",
        "mon",
        "r",
        "whether the quorum survives adding a monitor that is down",
        ok_to,
    ),
    cmd(
        "mon add",
        "name:String addr:IPAddr location:String,n=N,goodchars=[A-Za-z0-9-_.=],req=false",
        "mon",
        "rw",
        "add a monitor with its address",
        add,
    ),
    cmd(
        "mon set-addrs",
        "name:String addrs:String",
        "mon",
        "rw",
        "add, change or remove a monitor's address for the legacy protocol (v1)",
        set_addrs,
    ),
    cmd("mon enable-msgr2", "", "mon", "rw", "does nothing: msgr2 is always enabled", |_, _| {
        Ok(Reply::default())
    }),
    cmd("mon rm", "name:String", "mon", "rw", "remove a monitor", remove),
    cmd("mon remove", "name:String", "mon", "rw", "remove a monitor", remove),
];

/// The monitor answers it from its log.
fn state(_: &mut Cx<'_>, _: &Args) -> Outcome {
    Err(Failure::invalid("the state is not sent here"))
}

fn quorum_status(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mon = &cx.services.mon;
    let age = cx.now.wall.to_duration().saturating_sub(mon.term.since.to_duration()).as_secs();
    let value = json!({
        "election_epoch": mon.term.number,
        "quorum": mon.quorum_ranks(),
        "quorum_names": mon.term.quorum,
        "quorum_leader_name": mon.term.leader,
        "quorum_age": age,
        "features": {
            "quorum_con": types::features::PACIFIC.to_string(),
            "quorum_mon": feature_names(mon.map.persistent_features),
        },
        "monmap": mon.map.dump(),
    });
    // The real one answers on one line even when no format is asked for.
    answer(args, || value.clone(), || value.to_string())
}

fn at_epoch(cx: &Cx<'_>, args: &Args) -> Result<(), Failure> {
    match args.int("epoch")? {
        Some(epoch) if epoch != 0 && epoch != cx.services.mon.map.epoch.0 as i64 => {
            Err(Failure::not_found(format!("there is no map for epoch {epoch}")))
        }
        _ => Ok(()),
    }
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    at_epoch(cx, args)?;
    let map = &cx.services.mon.map;
    let json = || {
        let mut value = map.dump();
        value["quorum"] = Value::from(cx.services.mon.quorum_ranks());
        value
    };
    let reply = answer(args, json, || map.print())?;
    Ok(reply.with_status(format!("dumped monmap epoch {}", map.epoch)))
}

fn stat(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let mon = &cx.services.mon;
    let map = &mon.map;
    let leader = &mon.term.leader;
    let json = || {
        let ranks = mon.quorum_ranks().into_iter();
        let members: Vec<Value> =
            ranks.map(|rank| json!({"rank": rank, "name": map.ranks[rank]})).collect();
        json!({
            "epoch": map.epoch.0, "min_mon_release_name": map.min_mon_release.name(),
            "num_mons": map.mons.len(), "leader": leader, "quorum": members,
        })
    };
    let plain = || {
        let addrs: Vec<String> = map
            .mons
            .values()
            .map(|m| format!("{}={}", m.name, maps::text::addrs(&m.addrs)))
            .collect();
        let ranks: Vec<String> = mon.quorum_ranks().iter().map(usize::to_string).collect();
        format!(
            "e{}: {} mons at {{{}}} removed_ranks: {{}}, election epoch {}, leader {} {leader}, quorum {} {}",
            map.epoch,
            map.mons.len(),
            addrs.join(","),
            mon.term.number,
            map.rank_of(leader).unwrap_or(0),
            ranks.join(","),
            mon.term.quorum.join(",")
        )
    };
    answer(args, json, plain)
}

fn getmap(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    at_epoch(cx, args)?;
    let mon = &cx.services.mon;
    Ok(Reply::data(mon.encoded.to_vec()).with_status(format!("got monmap epoch {}", mon.map.epoch)))
}

fn versions(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, super::status::mon_versions(cx.services).into())
}

fn metadata(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, metadata_of(cx, args.text("id"))?)
}

/// Of one monitor, or a list of all.
fn metadata_of(cx: &Cx<'_>, id: Option<String>) -> Result<Value, Failure> {
    let entry = |name: &str| {
        let info = cx.services.mon.map.mons.get(name)?;
        let version = cx.services.mon.version_of(name);
        let ceph = maps::CephVersion::of(version);
        let mut said = json!({
            "name": name, "addrs": maps::text::addrs(&info.addrs), "ceph_release": ceph.release.name(),
            "ceph_version": version, "ceph_version_short": ceph.number,
        });
        said.as_object_mut()?.extend(cx.services.mon.host_of(name));
        Some(said)
    };
    Ok(match id {
        Some(id) => {
            let name = id.strip_prefix("mon.").unwrap_or(&id).to_owned();
            let mut entry = entry(&name)
                .ok_or_else(|| Failure::not_found(format!("mon.{name} does not exist")))?;
            entry.as_object_mut().expect("made as an object").shift_remove("name");
            entry
        }
        None => {
            cx.services.mon.map.ranks.iter().filter_map(|n| entry(n)).collect::<Vec<_>>().into()
        }
    })
}

fn count(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let property = args.need("property")?;
    let all = metadata_of(cx, None)?;
    let mut counts = std::collections::BTreeMap::<String, u64>::new();
    for mon in all.as_array().into_iter().flatten() {
        *counts.entry(mon[&property].as_str().unwrap_or("unknown").to_owned()).or_default() += 1;
    }
    answer_json(args, json!(counts))
}

fn feature_ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = &cx.services.mon.map;
    let names = |features: u64| -> Vec<String> {
        let bits = (0..u64::BITS).map(|n| features & 1 << n);
        let named = bits.filter_map(|bit| Some((feature_names(bit).pop()?, bit)));
        match args.flag("with_value") {
            true => named.map(|(name, bit)| format!("{name}({bit})")).collect(),
            false => named.map(|(name, _)| name.to_owned()).collect(),
        }
    };
    let (supported, persistent) = (names(u64::MAX), names(map.persistent_features));
    let json = || {
        json!({
            "all": {"supported": supported, "persistent": supported},
            "monmap": {"persistent": persistent, "optional": [], "required": persistent},
        })
    };
    let plain = || {
        let (all, on) = (supported.join(","), persistent.join(","));
        format!(
            "all features\n\tsupported: [{all}]\n\tpersistent: [{all}]\non current monmap (epoch {})\n\
             \tpersistent: [{on}]\n\trequired: [{on}]\n",
            map.epoch
        )
    };
    answer(args, json, plain)
}

/// Whether enough monitors are left without some, or with one more that is down.
fn ok_to(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let names = &cx.services.mon.map.ranks;
    let told = if args.has("id") { args.list("id") } else { args.list("ids") };
    if let Some(unknown) = told.iter().find(|name| !names.contains(name)) {
        return Err(Failure::not_found(format!("mon.{unknown} does not exist")));
    }
    // A monitor that is out of quorum is no help.
    let quorum = cx.services.mon.term.quorum.iter().filter(|name| names.contains(name));
    let left = quorum.filter(|name| !told.contains(name)).count();
    let (members, why) = match args.prefix() {
        "mon ok-to-stop" => (names.len(), "not enough monitors would be available"),
        "mon ok-to-rm" => (names.len() - 1, "removing it would break quorum"),
        _ => (names.len() + 1, "adding a monitor may break quorum (until that monitor starts)"),
    };
    match left > members / 2 {
        true => Ok(Reply::default()),
        false => Err(Failure::new(errno::EBUSY, why)),
    }
}

/// It is in the MonMap from now on, and gets a vote when it has the state (`kermes mon mkfs --join`).
fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, addr) = (args.need("name")?, args.need("addr")?);
    let sock = addr.parse().or_else(|_| addr.parse().map(|ip| SocketAddr::new(ip, MON_PORT)));
    let sock = sock.map_err(|_| Failure::invalid(format!("{addr} is not an address")))?;
    let map = &cx.services.mon.map;
    let addrs = match sock.port() {
        // As in Ceph, the legacy port stands for both default ports.
        MON_PORT_LEGACY => EntityAddrVec::of_monitor(SocketAddr::new(sock.ip(), MON_PORT)),
        // The kernel's legacy client rejects a MonMap in which any monitor lacks a legacy address.
        _ if map.mons.values().any(|mon| mon.addrs.legacy().is_some()) => {
            EntityAddrVec::of_monitor(sock)
        }
        _ => EntityAddrVec::one(EntityAddr::msgr2(sock, 0)),
    };
    if let Some(known) = map.mons.get(&name) {
        let text = format!("mon.{name} at {} already exists", maps::text::addrs(&known.addrs));
        return match known.addrs.msgr2() == addrs.msgr2() {
            true => Ok(Reply::status(text)),
            false => Err(Failure::new(errno::EEXIST, text)),
        };
    }
    check_unused(map, &name, &addrs)?;
    let location = super::elections::parse_location(&args.list("location"))?;
    let status = format!("adding mon.{name} at {}", maps::text::addrs(&addrs));
    let map = cx.services.mon.edit(cx.now.wall);
    if map.add(&name, addrs)
        && let Some(info) = map.mons.get_mut(&name)
    {
        info.crush_location = location;
    }
    Ok(Reply::status(status))
}

/// Fails if another monitor than `name` listens on one of these sockets.
fn check_unused(map: &maps::MonMap, name: &str, addrs: &EntityAddrVec) -> Result<(), Failure> {
    let is_wanted = |used: &EntityAddr| addrs.0.iter().any(|addr| addr.sock == used.sock);
    match map.mons.values().find(|mon| mon.name != name && mon.addrs.0.iter().any(is_wanted)) {
        Some(other) => {
            let shown = maps::text::addrs(&other.addrs);
            Err(Failure::new(
                errno::EEXIST,
                format!("mon.{} at {shown} already exists", other.name),
            ))
        }
        None => Ok(()),
    }
}

/// Only the legacy address and the order may change. Monitors know each other by their msgr2 addresses, so a
/// mistyped one could cost the quorum that is needed to correct it.
fn set_addrs(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, text) = (args.need("name")?, args.need("addrs")?);
    let map = &cx.services.mon.map;
    let known = map.mons.get(&name);
    let known = known.ok_or_else(|| Failure::not_found(format!("mon.{name} does not exist")))?;
    let mut addrs = EntityAddrVec::parse(&text)
        .ok_or_else(|| Failure::invalid(format!("failed to parse addrs '{text}'")))?;
    addrs.0.iter_mut().for_each(|addr| addr.nonce = 0);
    if let Some(addr) = addrs.0.iter().find(|addr| addr.sock.is_none_or(|sock| sock.port() == 0)) {
        return Err(Failure::invalid(format!("monitor must bind to a non-zero port, not {addr}")));
    }
    let count = |kind| addrs.0.iter().filter(|addr| addr.kind == kind).count();
    if count(AddrKind::Msgr2) > 1 || count(AddrKind::Legacy) > 1 {
        return Err(Failure::invalid(format!("{addrs} has more than one address of a protocol")));
    }
    if let Some(msgr2) = known.addrs.msgr2().filter(|msgr2| Some(*msgr2) != addrs.msgr2()) {
        return Err(Failure::invalid(format!(
            "mon.{name} must keep {msgr2}; to move it, remove it and join it at the new address"
        )));
    }
    check_unused(map, &name, &addrs)?;
    if addrs != known.addrs
        && let Some(info) = cx.services.mon.edit(cx.now.wall).mons.get_mut(&name)
    {
        info.addrs = addrs;
    }
    Ok(Reply::default())
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    let mon = &mut cx.services.mon;
    let map = mon.view();
    let Some(info) = map.mons.get(&name) else {
        return Ok(Reply::status(format!("mon.{name} does not exist or has already been removed")));
    };
    let left = map.mons.len() - 1;
    if left == 0 {
        return Err(Failure::invalid(format!("error: refusing removal of last monitor {name}")));
    }
    if map.tiebreaker == name {
        let text = format!("mon.{name} is the tiebreaker: run `ceph mon set_new_tiebreaker` first");
        return Err(Failure::invalid(text));
    }

    // Without a majority, no command could undo the removal. Removing an absent monitor costs none.
    let others = mon.term.quorum.iter().filter(|other| **other != name);
    let running = others.filter(|other| map.mons.contains_key(*other)).count();
    if mon.term.quorum.contains(&name) && running <= left / 2 {
        let text = format!(
            "without mon.{name}, {running} of {left} monitors would be in the quorum: \
             start or remove the absent ones first"
        );
        return Err(Failure::new(errno::EBUSY, text));
    }

    let text = format!(
        "removing mon.{name} at {}, there will be {left} monitors",
        maps::text::addrs(&info.addrs)
    );
    mon.remove(cx.now.wall, &name);
    Ok(Reply::status(text))
}
