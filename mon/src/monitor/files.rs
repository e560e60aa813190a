//! The messages of CephFS: what metadata servers send, and the maps to which they and their clients subscribe.

use super::context::Context;
use super::probes::Probes;
use super::proposer::Held;
use crate::fs_service::{Response, counters};
use crate::log_service::priority;
use crate::services::Services;
use crate::session::Session;
use maps::fs::{Daemon, FsMap, MdsMap};
use messenger::Message;
use messenger::messages::mds::{
    Beacon, ExportTargets, FsMapUpdate, FsNamesUpdate, MdsMapUpdate, RemoveSnaps,
};
use messenger::messages::{TypedMessage, kind};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use types::node::{ConnId, LogLevel};
use types::{DecodeError, EntityKind, Epoch, Fsid, PoolId};

/// Whether a subscription is to one of the maps of CephFS, all of which count in the FSMap's epochs.
pub fn is_fs_map(what: &str) -> bool {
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

pub fn on_message(
    cx: &mut Context,
    conn: ConnId,
    msg: &Message,
) -> Result<Option<Held>, DecodeError> {
    // Daemons repeat these messages, and the maps of a store that may be stale must not change.
    if cx.services.catch_up.is_waiting() {
        return Ok(None);
    }
    match msg.kind {
        kind::MDS_BEACON => {
            return Ok(on_beacon(cx, conn, Beacon::from_message(msg)?).map(Held::Message));
        }
        kind::MDS_OFFLOAD_TARGETS => {
            let addrs = &cx.sessions[&conn].peer.addrs;
            cx.services.fs.on_export_targets(ExportTargets::from_message(msg)?, addrs);
        }
        _ => {
            let request = RemoveSnaps::from_message(msg)?;
            // The IDs mean nothing to another file system, which may have taken over one of the pools.
            let (map, addrs) = (cx.services.fs.view(), &cx.sessions[&conn].peer.addrs);
            let sender = map.daemons().find(|(_, daemon)| daemon.addrs == *addrs);
            let Some((Some(fs), _)) = sender else { return Ok(None) };
            for (pool, snaps) in &request.snaps {
                let pool = PoolId((*pool).into());
                if map.file_systems[&fs].uses_pool(pool) {
                    cx.services.osd.remove_file_snaps(pool, snaps);
                }
            }
            return Ok(Some(Held::Message(request.into_message(0))));
        }
    }
    Ok(None)
}

fn on_beacon(cx: &mut Context, conn: ConnId, beacon: Beacon) -> Option<Message> {
    let (session, services) = (&cx.sessions[&conn], &mut cx.services);
    let fsid = services.mon.map.fsid;
    if beacon.fsid != fsid {
        return None;
    }
    match services.fs.on_beacon(cx.now, &beacon, &session.peer.addrs, &mut services.osd) {
        Response::Reply => Some(beacon.reply(services.fs.view().epoch).into_message(0)),
        Response::Restart => {
            // A daemon ignores a map that is not newer than its own.
            let map = MdsMap { epoch: Epoch(u32::MAX), ..MdsMap::default() };
            Some(mds_map_message(fsid, &map, session))
        }
        Response::Nothing => None,
    }
}

/// Takes the performance counters of a metadata server, which come to the manager's address. Returns whether the
/// message was one about them.
pub fn on_counters(cx: &mut Context, conn: ConnId, msg: &Message) -> bool {
    let name = &cx.sessions[&conn].peer.auth_name;
    if name.kind != EntityKind::Mds || !matches!(msg.kind, counters::OPEN | counters::REPORT) {
        return false;
    }
    let service = &mut cx.services.fs;
    if msg.kind == counters::REPORT {
        let taken =
            service.counters.get_mut(&name.id).map(|all| all.on_report(cx.now.mono, &msg.front));
        if let Some(Err(e)) = taken {
            cx.log_line(LogLevel::Debug, format!("report of {name}: {e}"));
        }
    } else if service.map().daemons().any(|(_, daemon)| daemon.name == name.id) {
        service.counters.insert(name.id.clone(), Default::default());
        cx.send(conn, counters::configure());
    }
    true
}

/// The map of CephFS that a session subscribes to as `what`, and its epoch. An MDSMap older than `start` is not sent.
pub fn map_update(
    services: &Services,
    session: &Session,
    what: &str,
    start: u64,
) -> Option<(Epoch, Message)> {
    let map = services.fs.map();
    if !what.starts_with("fsmap") {
        let fs = followed_map(map, session, what).filter(|fs| u64::from(fs.epoch.0) >= start)?;
        return Some((fs.epoch, mds_map_message(services.mon.map.fsid, &fs, session)));
    }
    let (epoch, mut visible) = (map.epoch, map.clone());
    visible.file_systems.retain(|_, fs| session.caps.sees_file_system(&fs.name));
    let message = match what {
        "fsmap" => FsMapUpdate { epoch, map: visible.encode_for(session.peer.features).into() }
            .into_message(0),
        _ => FsNamesUpdate { epoch, map: visible.encode_names().into() }.into_message(0),
    };
    Some((epoch, message))
}

/// Probes the daemons that have no session. Only the leader knows the sessions of all monitors.
pub fn probe_daemons(cx: &mut Context, probes: &mut Probes) {
    if std::mem::take(&mut cx.is_mds_check_due) {
        let mut absent = BTreeMap::new();
        let mut daemons = cx.services.fs.map().daemons().map(|(_, daemon)| daemon).peekable();
        if daemons.peek().is_some() && cx.leads() {
            let sessions =
                cx.sessions.values().filter(|s| s.kind() == EntityKind::Mds && !s.manager);
            let present: BTreeSet<_> = sessions.map(|session| &session.peer.addrs).collect();
            let socket = |daemon: &Daemon| Some((daemon.gid, daemon.addrs.0.first()?.sock?));
            absent.extend(
                daemons.filter(|d| !d.frozen && !present.contains(&d.addrs)).filter_map(socket),
            );
        }
        probes.set_suspects(cx.now.mono, absent, &mut cx.fx);
    }
    probes.connect(cx.now.mono, &mut cx.fx);
}

/// Removes the daemons that have exited, and assigns ranks. Runs at the leader while the log is idle.
pub fn review_daemons(cx: &mut Context, probes: &mut Probes) {
    if cx.services.catch_up.is_waiting() {
        return;
    }
    for gid in probes.take_refused() {
        cx.services.fs.remove_daemon(gid, priority::WARN, "its process has ended");
    }
    // An FSMap from a backup may give away a rank that has a holder, or create one that exists.
    if cx.services.catch_up.witnesses.is_confirmed() {
        cx.services.fs.assign_ranks();
    }
    for (level, text) in cx.services.fs.take_remarks() {
        cx.note(level, text);
    }
}
