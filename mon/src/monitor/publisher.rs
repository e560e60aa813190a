//! Subscriptions: sessions follow maps, their configuration and the cluster log, and get each committed change.

use super::{Fx, Monitor, files, reads};
use crate::{log_service, manager};
use messenger::messages::{self, TypedMessage};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Epoch;
use types::node::ConnId;
use types::time::Now;

/// A client that asks for one newer OSDMap gets those that follow for so long. It asks because an OSD does not
/// answer, and the next map often says no more than that this one is down; librados would ask for the one
/// after it when its timer rings, seconds later.
const MAPS_FOLLOW: Duration = Duration::from_secs(30);

impl Monitor {
    pub(super) fn send_monmap(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let update = messages::MonMapUpdate { monmap: self.services.mon.encoded.clone() };
        self.send(now, conn, update.into_message(0), fx);
    }

    pub(super) fn versions(&self, what: &str) -> (u64, u64) {
        match what {
            "osdmap" => (self.services.osd.epoch().0 as u64, self.services.osd.oldest().0 as u64),
            "monmap" => (self.services.mon.map.epoch.0 as u64, 1),
            "mgrmap" => (manager::epoch(&self.services.mon).0 as u64, 1),
            what if log_service::followed(what).is_some() => (self.services.log.newest(), 1),
            what if files::is_fs_map(what) => (self.services.fs.map().epoch.0 as u64, 1),
            _ => (1, 1),
        }
    }

    pub(super) fn on_subscribe(
        &mut self,
        now: Now,
        conn: ConnId,
        wanted: messages::Subscribe,
        fx: &mut Fx,
    ) {
        if wanted.what.iter().any(|(what, item)| reads::asks_for_newest(what, *item)) {
            self.hold_subscriptions(now, conn);
        }
        let Some(session) = self.sessions.get_mut(conn) else { return };
        session.hostname = wanted.hostname;
        let mut begins_log = false;
        for (what, mut item) in wanted.what {
            if !session.may_subscribe(&what) {
                continue;
            }
            if log_service::followed(&what).is_some() {
                // Who does not say from where on follows from now on.
                if item.start == 0 {
                    item.start = self.services.log.newest() + 1;
                    begins_log = true;
                }
                // A session follows the log at one level, the last that it asked for.
                session.subscriptions.retain(|other, _| log_service::followed(other).is_none());
                session.subscriptions.insert(what, item);
            } else if files::is_fs_map(&what) {
                // A session follows one file system, the last that it asked for.
                let is_replaced =
                    |old: &str| old.starts_with("mdsmap") && what.starts_with("mdsmap");
                session.subscriptions.retain(|old, _| !is_replaced(old));
                session.subscriptions.insert(what, item);
            } else if matches!(what.as_str(), "osdmap" | "monmap" | "config" | "mgrmap") {
                if what == "osdmap" {
                    session.maps_until = now.mono + MAPS_FOLLOW;
                }
                session.subscriptions.insert(what, item);
            }
        }
        if begins_log {
            // The client learns its position, and continues from there if it changes monitors before the first line.
            self.send_log(now, conn, Vec::new(), fx);
        }
        self.publish_to(now, conn, fx);
    }

    /// Sends one peer what it follows and lacks.
    pub(super) fn publish_to(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let Some(session) = self.sessions.get_mut(conn) else { return };
        if !self.barriers.has_passed(session.barrier) {
            return;
        }
        let subscriptions = std::mem::take(&mut session.subscriptions);
        let maps_follow = now.mono < session.maps_until;
        let is_osd = session.osd().is_some();
        let mut keep = BTreeMap::new();
        // Clients leave a monitor at the first MonMap without it, and miss the answers that are on their way.
        let is_removed = self.services.mon.map.rank_of(&self.services.mon.name).is_none();
        for (what, mut item) in subscriptions {
            let newest = self.versions(&what).0;
            let is_late = what == "monmap" && is_removed;
            if what != "config" && item.start > newest || is_late {
                keep.insert(what, item);
                continue;
            }
            if files::is_fs_map(&what) {
                let rest = self.publish_fs_map(now, conn, (&what, item), fx);
                keep.extend(rest.map(|item| (what, item)));
                continue;
            }
            if what == "osdmap" && is_osd && !item.once {
                self.spread.add(conn);
                keep.insert(what, item);
                continue;
            }
            match what.as_str() {
                "osdmap" => {
                    for message in self.services.osd.messages_from(Epoch(item.start as u32)) {
                        self.send(now, conn, message, fx);
                    }
                }
                "monmap" => self.send_monmap(now, conn, fx),
                "mgrmap" => {
                    let map = manager::map(&self.services.mon);
                    self.send(now, conn, messages::MgrMapUpdate { map }.into_message(0), fx);
                }
                what => match log_service::followed(what) {
                    Some(level) => {
                        let lines = self.services.log.since(item.start, level);
                        if !lines.is_empty() {
                            self.send_log(now, conn, lines, fx);
                        }
                    }
                    None => self.send_config(now, conn, fx),
                },
            }
            if !item.once || what == "osdmap" && maps_follow {
                item.start = newest + 1;
                keep.insert(what, item);
            }
        }
        if let Some(session) = self.sessions.get_mut(conn) {
            session.subscriptions = keep;
        }
    }

    /// Sends lines of the cluster log, with the number of the newest one.
    fn send_log(&mut self, now: Now, conn: ConnId, entries: Vec<messages::LogEntry>, fx: &mut Fx) {
        let (version, fsid) = (self.services.log.newest(), self.services.mon.map.fsid);
        self.send(now, conn, messages::Log { version, fsid, entries }.into_message(0), fx);
    }

    /// Sends the peer's options unless they are what was sent last.
    fn send_config(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let Some(session) = self.sessions.get_mut(conn) else { return };
        let options: BTreeMap<String, String> = self
            .services
            .config
            .resolve(self.services.osd.crush(), &session.peer.auth_name, &session.hostname)
            .into_iter()
            .map(|(name, (_, value))| (name.to_owned(), value.to_owned()))
            .collect();
        if session.config_sent.as_ref() == Some(&options) {
            return;
        }
        session.config_sent = Some(options.clone());
        self.send(now, conn, messages::ConfigUpdate { options }.into_message(0), fx);
    }

    /// Sends every follower what the last entry brought.
    pub(super) fn publish(&mut self, now: Now, fx: &mut Fx) {
        self.config_version = self.services.config.version;
        let conns: Vec<ConnId> = self.sessions.keys().copied().collect();
        for conn in conns {
            self.publish_to(now, conn, fx);
        }
        self.spread_maps(now, fx);
    }
}
