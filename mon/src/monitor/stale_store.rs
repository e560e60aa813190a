//! The messages and commands that concern [`CatchUp`](crate::quorum::catch_up::CatchUp).

use super::{Fx, Monitor, Waiting};
use crate::commands::{self, Args, Failure, Outcome, Reply};
use crate::log_service::priority;
use crate::quorum::catch_up::Admission;
use crate::services::Services;
use maps::OsdMap;
use messenger::Message;
use messenger::messages::{OsdMapUpdate, Subscribe, SubscribeItem, TypedMessage, kind};
use std::collections::BTreeMap;
use types::node::{ConnId, LogLevel};
use types::time::Now;
use types::{DecodeError, Epoch, OsdId};

/// `osd down` while the monitor catches up: it stops waiting for these OSDs.
pub(super) fn give_up(services: &mut Services, args: &Args) -> Outcome {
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

impl Monitor {
    /// Looks at the epoch from which an OSD subscribes. A refused OSD loses its session but keeps its
    /// connection, so that it neither boots nor reconnects in a loop.
    pub(super) fn admit_osd(&mut self, now: Now, conn: ConnId, wanted: &Subscribe, fx: &mut Fx) {
        let osd = self.sessions.get(&conn).and_then(|session| session.osd());
        let (Some(osd), Some(item)) = (osd, wanted.what.get("osdmap")) else { return };
        let epoch = Epoch(u32::try_from(item.start.saturating_sub(1)).unwrap_or(u32::MAX - 1));
        let Services { catch_up, osd: maps, .. } = &mut self.services;
        match catch_up.on_osd_epoch(maps.map(), self.log.is_alone(), osd, epoch) {
            Admission::Serve => {}
            Admission::AskForMap => {
                let what =
                    BTreeMap::from([("osdmap".into(), SubscribeItem { start: 0, once: true })]);
                self.send(
                    now,
                    conn,
                    Subscribe { what, hostname: String::new() }.into_message(0),
                    fx,
                );
            }
            Admission::Refuse { last_common } => {
                let text = format!(
                    "osd.{osd} is refused: it has osdmap epoch {epoch}, and the monitors were recovered from \
                     epoch {last_common}; `ceph osd lost {osd}` and a restart admit it, and give up what it \
                     stored under the later maps"
                );
                if self.log.leads(now.mono) {
                    self.note(now, priority::ERROR, text.clone());
                }
                self.log_line(LogLevel::Error, text, fx);
                self.forget(conn);
                self.say_gone(now, conn, fx);
            }
        }
    }

    /// An OSD answers the request for its map.
    pub(super) fn on_map_of_osd(
        &mut self,
        conn: ConnId,
        osd: OsdId,
        msg: &Message,
    ) -> Result<(), DecodeError> {
        let update = OsdMapUpdate::from_message(msg)?;
        let is_wanted = self.log.is_alone() && self.sessions[&conn].may_write("osd");
        let Some(bytes) = update.fulls.values().next_back().filter(|_| is_wanted) else {
            return Ok(());
        };
        let Services { catch_up, osd: maps, .. } = &mut self.services;
        if catch_up.on_osd_map(maps.map(), osd, OsdMap::decode(bytes)?) {
            // OSDs that subscribed earlier follow this monitor's maps, or are about to send their own.
            for session in self.sessions.values() {
                if let (Some(osd), Some(item)) =
                    (session.osd(), session.subscriptions.get("osdmap"))
                {
                    let epoch = Epoch(item.start.saturating_sub(1) as u32);
                    catch_up.on_osd_epoch(maps.map(), true, osd, epoch);
                }
            }
        }
        Ok(())
    }

    /// Whether a request may change the map, and so stays in the queue until the monitor has caught up.
    /// Keys may change: an OSD that was created in the missing epochs needs its key to report.
    pub(super) fn waits_for_osds(&self, request: &Waiting) -> bool {
        let changes_map = |args: Args| {
            let spec = commands::table::find(args.prefix(), |name| args.has(name));
            args.prefix() != "osd down" && spec.is_some_and(|s| s.writes() && s.module != "auth")
        };
        self.services.catch_up.is_waiting()
            && (request.msg.kind == kind::POOL_OP
                || self.command_in(request.conn, &request.msg).is_some_and(changes_map))
    }

    pub(super) fn try_to_catch_up(&mut self, now: Now, fx: &mut Fx) {
        let Services { catch_up, osd, .. } = &mut self.services;
        if let Some(text) = catch_up.finish(now.wall, osd.map(), self.log.state()) {
            self.note(now, priority::WARN, text.clone());
            self.log_line(LogLevel::Warn, text, fx);
        }
    }
}
