//! Messages of CephFS: what metadata servers send, and the maps that they and their clients follow.

use super::{Fx, Monitor};
use crate::fs_service::{Response, counters};
use crate::log_service::priority;
use crate::session::Session;
use maps::fs::{Daemon, FsMap, MdsMap};
use messenger::Message;
use messenger::messages::mds::{
    Beacon, ExportTargets, FsMapUpdate, FsNamesUpdate, MdsMapUpdate, RemoveSnaps,
};
use messenger::messages::{SubscribeItem, TypedMessage, kind};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::Encode;
use types::node::{ConnId, LogLevel};
use types::time::Now;
use types::{DecodeError, EntityKind, Epoch, Fsid, PoolId};

/// Whether a subscription is to one of the maps of CephFS, all of which count in the FSMap's epochs.
pub(super) fn is_fs_map(what: &str) -> bool {
    matches!(what, "fsmap" | "fsmap.user" | "mdsmap") || what.starts_with("mdsmap.")
}

/// The MDSMap that a session follows under this name. A client gets none until its file system exists.
fn followed_map<'a>(map: &'a FsMap, session: &Session, what: &str) -> Option<Cow<'a, MdsMap>> {
    if session.kind() == EntityKind::Mds {
        return Some(match map.daemons().find(|(_, daemon)| daemon.addrs == session.peer.addrs) {
            Some((Some(id), _)) => Cow::Borrowed(&map.file_systems[&id]),
            standby => Cow::Owned(map.standby_map(standby.map(|(_, daemon)| daemon.gid))),
        });
    }
    let id = match what.strip_prefix("mdsmap.") {
        Some(id) => id.parse().ok()?,
        None => map.default_id?,
    };
    map.file_systems
        .get(&id)
        .filter(|fs| session.caps.sees_file_system(&fs.name))
        .map(Cow::Borrowed)
}

fn mds_map_message(fsid: Fsid, map: &MdsMap, session: &Session) -> Message {
    let encoded = map.encode_for(session.peer.features).into();
    MdsMapUpdate { fsid, epoch: map.epoch, map: encoded, fs_name: map.name.clone() }.into_message(0)
}

impl Monitor {
    pub(super) fn on_mds_message(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        // Daemons repeat these messages, and the maps of a store that may be stale must not change.
        if self.services.catch_up.is_waiting() {
            return Ok(());
        }
        match msg.kind {
            kind::MDS_BEACON => self.on_mds_beacon(now, conn, Beacon::from_message(msg)?, fx),
            kind::MDS_OFFLOAD_TARGETS => {
                let addrs = &self.sessions[&conn].peer.addrs;
                self.services.fs.on_export_targets(ExportTargets::from_message(msg)?, addrs);
            }
            _ => {
                let request = RemoveSnaps::from_message(msg)?;
                // The IDs mean nothing to another file system, which may have taken over one of the pools.
                let (map, addrs) = (self.services.fs.view(), &self.sessions[&conn].peer.addrs);
                let sender = map.daemons().find(|(_, daemon)| daemon.addrs == *addrs);
                let Some((Some(fs), _)) = sender else { return Ok(()) };
                for (pool, snaps) in &request.snaps {
                    let pool = PoolId((*pool).into());
                    if map.file_systems[&fs].uses_pool(pool) {
                        self.services.osd.remove_file_snaps(pool, snaps);
                    }
                }
                self.answer(now, conn, request.into_message(0), fx);
            }
        }
        Ok(())
    }

    fn on_mds_beacon(&mut self, now: Now, conn: ConnId, beacon: Beacon, fx: &mut Fx) {
        let (session, services) = (&self.sessions[&conn], &mut self.services);
        let fsid = services.mon.map.fsid;
        if beacon.fsid != fsid {
            return;
        }
        let reply =
            match services.fs.on_beacon(now, &beacon, &session.peer.addrs, &mut services.osd) {
                Response::Reply => beacon.reply(services.fs.view().epoch).into_message(0),
                // A daemon ignores a map that is not newer than its own.
                Response::Restart => mds_map_message(
                    fsid,
                    &MdsMap { epoch: Epoch(u32::MAX), ..MdsMap::default() },
                    session,
                ),
                Response::Nothing => return,
            };
        self.answer(now, conn, reply, fx);
    }

    /// Takes the performance counters of a metadata server, which come to the manager's address. Returns whether the
    /// message was one about them.
    pub(super) fn on_mds_counters(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> bool {
        let name = &self.sessions[&conn].peer.auth_name;
        if name.kind != EntityKind::Mds || !matches!(msg.kind, counters::OPEN | counters::REPORT) {
            return false;
        }
        let service = &mut self.services.fs;
        if msg.kind == counters::REPORT {
            let taken =
                service.counters.get_mut(&name.id).map(|all| all.on_report(now.mono, &msg.front));
            if let Some(Err(e)) = taken {
                self.log_line(LogLevel::Debug, format!("report of {name}: {e}"), fx);
            }
        } else if service.map().daemons().any(|(_, daemon)| daemon.name == name.id) {
            service.counters.insert(name.id.clone(), Default::default());
            self.send(now, conn, counters::configure(), fx);
        }
        true
    }

    /// Sends a map of CephFS if the session does not have it yet. Returns what remains of the subscription.
    pub(super) fn publish_fs_map(
        &mut self,
        now: Now,
        conn: ConnId,
        (what, item): (&str, SubscribeItem),
        fx: &mut Fx,
    ) -> Option<SubscribeItem> {
        let (session, map) = (self.sessions.get(&conn)?, self.services.fs.map());
        let (epoch, message) = if what.starts_with("fsmap") {
            let mut visible = map.clone();
            visible.file_systems.retain(|_, fs| session.caps.sees_file_system(&fs.name));
            let epoch = map.epoch;
            match what {
                "fsmap" => {
                    (epoch, FsMapUpdate { epoch, map: visible.to_vec().into() }.into_message(0))
                }
                _ => (
                    epoch,
                    FsNamesUpdate { epoch, map: visible.encode_names().into() }.into_message(0),
                ),
            }
        } else {
            let is_new = |fs: &Cow<'_, MdsMap>| u64::from(fs.epoch.0) >= item.start;
            let Some(fs) = followed_map(map, session, what).filter(is_new) else {
                return Some(item);
            };
            (fs.epoch, mds_map_message(self.services.mon.map.fsid, &fs, session))
        };
        self.send(now, conn, message, fx);
        (!item.once).then_some(SubscribeItem { start: u64::from(epoch.0) + 1, ..item })
    }

    /// Probes the daemons that have no session. Only the leader knows the sessions of all monitors.
    pub(super) fn probe_daemons(&mut self, now: Now, fx: &mut Fx) {
        if self.probes.is_stale {
            let mut absent = BTreeMap::new();
            let mut daemons = self.services.fs.map().daemons().map(|(_, daemon)| daemon).peekable();
            if daemons.peek().is_some() && self.log.leads(now.mono) {
                let sessions =
                    self.sessions.values().filter(|s| s.kind() == EntityKind::Mds && !s.manager);
                let present: BTreeSet<_> = sessions.map(|session| &session.peer.addrs).collect();
                let socket = |daemon: &Daemon| Some((daemon.gid, daemon.addrs.0.first()?.sock?));
                absent.extend(
                    daemons.filter(|d| !d.frozen && !present.contains(&d.addrs)).filter_map(socket),
                );
            }
            self.probes.set_suspects(now.mono, absent, fx);
        }
        self.probes.connect(now.mono, fx);
    }

    /// At the leader, with a free log: removes the daemons that have ended, and gives out ranks.
    pub(super) fn review_file_systems(&mut self, now: Now) {
        if self.services.catch_up.is_waiting() {
            return;
        }
        for gid in self.probes.take_refused() {
            self.services.fs.remove_daemon(gid, priority::WARN, "its process has ended");
        }
        self.services.fs.assign_ranks();
        for (level, text) in self.services.fs.take_remarks() {
            self.note(now, level, text);
        }
    }
}
