//! Recovery from a stale store: the messages and commands with which the leader catches up with its OSDs' maps
//! ([`CatchUp`](crate::quorum::catch_up::CatchUp)).

use super::callers::Request;
use super::command;
use super::context::Context;
use crate::commands::{self, Args, Failure, Outcome, Reply};
use crate::log_service::priority;
use crate::quorum::catch_up::Reaction;
use crate::quorum::history::Claim;
use crate::services::Services;
use maps::{MapStamp, OsdMap};
use messenger::Message;
use messenger::messages::{OsdMapUpdate, Subscribe, SubscribeItem, TypedMessage, kind};
use std::collections::BTreeMap;
use types::enc::{Decode, Encode};
use types::node::{ConnId, LogLevel};
use types::{DecodeError, EntityKind, Epoch, OsdId};

/// The commands that hand out an ID under which data are stored.
const GIVE_IDS: [&str; 7] = [
    "osd pool create",
    "osd pool mksnap",
    "osd pool rmsnap",
    "fs new",
    "fs volume create",
    "nvmeof namespace add",
    "nvmeof ns add",
];

/// `osd down`: the leader stops waiting for the maps of these OSDs.
pub fn give_up(services: &mut Services, args: &Args) -> Outcome {
    let parse = |text: &String| {
        let id = commands::args::parse_osd(text).map(OsdId);
        id.ok_or_else(|| Failure::invalid(format!("invalid osd id '{text}'")))
    };
    let ids = args.list("ids");
    for osd in ids.iter().map(parse).collect::<Result<Vec<_>, _>>()? {
        services.catch_up.give_up(osd);
    }
    Ok(Reply::status(format!("no longer waiting for the maps of {}", ids.join(", "))))
}

fn ask_for_map(cx: &mut Context, conn: ConnId) {
    let what = BTreeMap::from([("osdmap".into(), SubscribeItem { start: 0, once: true })]);
    cx.send(conn, Subscribe { what, hostname: String::new() }.into_message(0));
}

/// The message that names an OSD's map to the leader. It is an update without maps.
pub fn claim(cx: &Context, epoch: Epoch, stamp: Option<MapStamp>) -> Message {
    let (fsid, incrementals, fulls) = (cx.services.mon.map.fsid, BTreeMap::new(), BTreeMap::new());
    let update = OsdMapUpdate { fsid, incrementals, fulls, oldest: epoch, newest: epoch };
    let middle = stamp.map(|stamp| stamp.to_vec()).unwrap_or_default().into();
    Message { middle, ..update.into_message(0) }
}

/// Takes a [`claim`], or the map that an OSD was asked for. Runs at the leader while the log is idle.
pub fn on_map_of_osd(
    cx: &mut Context,
    conn: ConnId,
    osd: OsdId,
    msg: &Message,
) -> Result<(), DecodeError> {
    let update = OsdMapUpdate::from_message(msg)?;
    if !cx.sessions[&conn].may_write("osd") {
        return Ok(());
    }
    let Some(bytes) = update.fulls.values().next_back() else {
        let modified = MapStamp::from_slice(&msg.middle).ok().map(|stamp| stamp.modified);
        on_claim(cx, conn, osd, Claim { epoch: update.newest, modified }, true);
        return Ok(());
    };
    let map = OsdMap::decode(bytes)?;
    if map.fsid == cx.services.mon.map.fsid {
        on_claim(cx, conn, osd, map.stamp().into(), false);
        cx.services.catch_up.on_map(osd, map);
    }
    Ok(())
}

/// Takes the epoch in an OSD's boot or report. Its monitor has admitted it.
pub fn on_osd_epoch(cx: &mut Context, conn: ConnId, osd: OsdId, epoch: Epoch) {
    if epoch <= cx.services.osd.epoch() {
        cx.services.catch_up.on_known(cx.now.mono, osd);
    } else if cx.log.is_idle() {
        on_claim(cx, conn, osd, Claim { epoch, modified: None }, true);
    }
}

fn on_claim(cx: &mut Context, conn: ConnId, osd: OsdId, claim: Claim, may_ask: bool) {
    match cx.services.catch_up.on_claim(cx.now.mono, &cx.services.osd, osd, claim) {
        Reaction::AskForMap if may_ask => ask_for_map(cx, conn),
        Reaction::AskForMap | Reaction::Nothing => {}
        Reaction::Refuse(text) => {
            cx.note(priority::ERROR, text.clone());
            cx.log_line(LogLevel::Error, text);
        }
    }
}

/// Whether a request stays queued, because the store may be out of date.
pub fn must_wait(cx: &Context, Request { conn, msg, .. }: &Request) -> bool {
    let catch_up = &cx.services.catch_up;
    if !catch_up.is_waiting() && catch_up.witnesses.is_confirmed()
        || !cx.sessions.contains_key(conn)
    {
        return false;
    }
    let waits = |args: Args| match catch_up.is_waiting() {
        true => changes_map(&args),
        false => GIVE_IDS.contains(&args.prefix()),
    };
    matches!(msg.kind, kind::POOL_OP | kind::REMOVE_SNAPS)
        || command::args_of(cx, *conn, msg).is_some_and(waits)
}

/// Keys may change while the leader catches up, because an OSD that was created in the missing epochs needs its key to report.
fn changes_map(args: &Args) -> bool {
    let spec = commands::table::find(args.prefix(), |name| args.has(name));
    args.prefix() != "osd down" && spec.is_some_and(|s| s.writes() && s.module != "auth")
}

pub fn try_to_catch_up(cx: &mut Context) {
    let Services { catch_up, osd, fs, .. } = &mut cx.services;
    // Edits of the old history must not share an entry with the new one.
    if osd.has_edits() || fs.has_staged() {
        return;
    }
    let daemons = cx.sessions.values().filter(|s| s.kind() == EntityKind::Mds && !s.manager);
    let daemons = daemons.map(|session| &session.peer.addrs);
    let now = cx.now.wall;
    if let Some(text) =
        catch_up.finish(now, (osd, cx.log.state()), |map| fs.skip_ahead(now, daemons, map))
    {
        cx.note(priority::WARN, text.clone());
        cx.log_line(LogLevel::Warn, text);
    }
}
