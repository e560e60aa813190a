//! Recovery from a stale store: the messages and commands with which a monitor catches up with its OSDs' maps
//! ([`CatchUp`](crate::quorum::catch_up::CatchUp)).

use super::context::Context;
use super::publisher::Publisher;
use crate::commands::{self, Args, Failure, Outcome, Reply};
use crate::log_service::priority;
use crate::quorum::catch_up::Admission;
use crate::services::Services;
use maps::OsdMap;
use messenger::Message;
use messenger::messages::{OsdMapUpdate, Subscribe, SubscribeItem, TypedMessage};
use std::collections::BTreeMap;
use types::node::{ConnId, LogLevel};
use types::{DecodeError, Epoch, OsdId};

/// `osd down` while the monitor catches up: it stops waiting for these OSDs.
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

/// Checks the epoch from which an OSD subscribes. Returns whether the session may continue.
pub fn admit_osd(cx: &mut Context, conn: ConnId, request: &Subscribe) -> bool {
    let osd = cx.sessions.get(&conn).and_then(|session| session.osd());
    let (Some(osd), Some(item)) = (osd, request.what.get("osdmap")) else { return true };
    let epoch = Epoch(u32::try_from(item.start.saturating_sub(1)).unwrap_or(u32::MAX - 1));
    let Services { catch_up, osd: maps, .. } = &mut cx.services;
    match catch_up.on_osd_epoch(maps.map(), cx.log.is_alone(), osd, epoch) {
        Admission::Serve => {}
        Admission::AskForMap => {
            let what = BTreeMap::from([("osdmap".into(), SubscribeItem { start: 0, once: true })]);
            cx.send(conn, Subscribe { what, hostname: String::new() }.into_message(0));
        }
        Admission::Refuse { last_common } => {
            let text = format!(
                "osd.{osd} is refused: it has osdmap epoch {epoch}, and the monitors were recovered from \
                 epoch {last_common}; `ceph osd lost {osd}` and a restart admit it, and give up what it \
                 stored under the later maps"
            );
            if cx.leads() {
                cx.note(priority::ERROR, text.clone());
            }
            cx.log_line(LogLevel::Error, text);
            return false;
        }
    }
    true
}

/// Takes the map that an OSD was asked for.
pub fn on_map_of_osd(
    cx: &mut Context,
    publisher: &Publisher,
    conn: ConnId,
    osd: OsdId,
    msg: &Message,
) -> Result<(), DecodeError> {
    let update = OsdMapUpdate::from_message(msg)?;
    let is_trusted = cx.log.is_alone() && cx.sessions[&conn].may_write("osd");
    let Some(bytes) = update.fulls.values().next_back().filter(|_| is_trusted) else {
        return Ok(());
    };
    let Services { catch_up, osd: maps, .. } = &mut cx.services;
    if catch_up.on_osd_map(maps.map(), osd, OsdMap::decode(bytes)?) {
        // OSDs that subscribed earlier follow this monitor's maps, or are about to send their own.
        for (conn, session) in cx.sessions.iter() {
            if let Some((osd, epoch)) = session.osd().zip(publisher.osd_map_epoch(*conn)) {
                catch_up.on_osd_epoch(maps.map(), true, osd, epoch);
            }
        }
    }
    Ok(())
}

/// Whether a command has to wait until the monitor has caught up. Keys may change, because an OSD that was created in the
/// missing epochs needs its key to report.
pub fn changes_map(args: Args) -> bool {
    let spec = commands::table::find(args.prefix(), |name| args.has(name));
    args.prefix() != "osd down" && spec.is_some_and(|s| s.writes() && s.module != "auth")
}

pub fn try_to_catch_up(cx: &mut Context) {
    let Services { catch_up, osd, .. } = &mut cx.services;
    if let Some(text) = catch_up.finish(cx.now.wall, osd.map(), cx.log.state()) {
        cx.note(priority::WARN, text.clone());
        cx.log_line(LogLevel::Warn, text);
    }
}
