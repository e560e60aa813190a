//! The other monitors: the sessions with them, their addresses, and how one of them gets a vote.
//!
//! A monitor that is not a member of the quorum (its store is new, or it was down while the members changed) copies the
//! state of one that is, and then asks for a vote. A log entry grants the vote, and the monitor copies the state once more.

use super::context::Context;
use super::log_channel::LogChannel;
use super::state_transfer::StateTransfer;
use crate::addresses::{self, Addresses};
use crate::auth_service::pending_keys::UsedKeys;
use crate::compat;
use crate::log_service::priority;
use crate::quorum::disks::STUCK;
use messenger::Message;
use messenger::auth::{AuthMethod, AuthName, ClientAuth};
use messenger::messages::TypedMessage;
use messenger::messages::quorum::{LogMessage, LogPart, LogPartAck, Standing, Wish};
use messenger::table::{PeerInfo, Policy};
use std::collections::btree_map::{BTreeMap, Entry};
use std::net::SocketAddr;
use types::bound::Bound;
use types::enc::{Decode, Encode};
use types::node::{ConnId, LogLevel};
use types::{DecodeError, EntityAddr, EntityAddrVec, EntityKind};

/// The session with a silent monitor ends after this many seconds, because it keeps every message that is sent on it.
const SILENCE_SECONDS: Bound = Bound { name: "mon.peer_silence", value: 60, least: 5 };

#[derive(Default)]
pub struct Peers {
    pub addresses: Addresses,
    pub transfer: StateTransfer,
    /// Sessions by the address of the other monitor, including those that are not ready.
    dialled: BTreeMap<SocketAddr, ConnId>,
    /// One for each session that has been admitted.
    channels: BTreeMap<ConnId, LogChannel>,
}

impl Peers {
    /// Opens sessions with the addresses of monitors that have none, and closes those that are silent or have obsolete addresses.
    pub fn dial(&mut self, cx: &mut Context) {
        let (mon, Some(listen)) = (&cx.services.mon, own_socket(cx)) else { return };
        let targets = self.addresses.targets(&mon.map, &mon.name, listen);
        for (sock, conn) in self.dialled.clone() {
            // A monitor that was removed learns of it over its session.
            let is_obsolete = !targets.contains(&sock) && !cx.peer_names.contains_key(&conn);
            let silence = self.addresses.silence(cx.now.mono, conn);
            if is_obsolete || SILENCE_SECONDS.is_reached_by(silence.as_secs() as usize) {
                self.close(cx, conn);
            }
        }
        for sock in targets {
            if let Entry::Vacant(entry) = self.dialled.entry(sock) {
                let Some(auth) = credentials(cx) else { return };
                let addrs = EntityAddrVec::one(EntityAddr::msgr2(sock, 0));
                let (kind, policy) = (EntityKind::Mon, Policy::LosslessPeer);
                entry.insert(cx.messenger.connect(cx.now, &addrs, kind, policy, auth, &mut cx.fx));
            }
        }
        self.transfer.expire(cx.now.mono);
    }

    /// Takes a session that is new or was reset. The other monitor may have restarted, so it is admitted again by its standing.
    pub fn on_ready(&mut self, cx: &mut Context, conn: ConnId, peer: &PeerInfo) {
        let Some(sock) = peer.addrs.msgr2().and_then(|addr| addr.sock) else {
            return self.close(cx, conn);
        };
        self.addresses.on_ready(cx.now.mono, conn, sock);
        self.dialled.insert(sock, conn);
        self.revoke(cx, conn);
        send_standing(cx, conn);
    }

    /// Gives a session the name in its first standing, or closes it. Returns whether it is still open.
    pub fn admit(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        theirs: &Standing,
        host: &[u8],
    ) -> bool {
        let (mon, name) = (&cx.services.mon, &theirs.name);
        let Some(sock) = self.addresses.socket(conn) else { return false };
        let previous = cx.peer(name);
        let refusal = if theirs.fsid != mon.map.fsid {
            Some(format!("it is of another cluster, {}", theirs.fsid))
        } else if let Some(why) = release_refusal(cx, theirs, host) {
            Some(why)
        } else if *name == mon.name {
            Some("that is this monitor's name".to_owned())
        } else {
            let admitted = self.addresses.admit(cx.now.mono, &mon.map, (name, sock), previous);
            admitted.err().map(|refusal| refusal.to_string())
        };
        if let Some(why) = refusal {
            cx.log_line(LogLevel::Warn, format!("mon.{name} at {sock} is refused: {why}"));
            self.close(cx, conn);
            return false;
        }
        previous.into_iter().for_each(|previous| self.close(cx, previous));
        cx.peer_names.insert(conn, name.clone());
        self.channels.insert(conn, LogChannel::default());
        true
    }

    /// Ends the admission of a session. After a reset, the other monitor would otherwise get the first part of a message whose
    /// rest is dropped, and join it to the next one.
    pub fn revoke(&mut self, cx: &mut Context, conn: ConnId) {
        cx.remove_callers(|peer| peer == conn);
        cx.peer_names.remove(&conn);
        self.channels.remove(&conn);
    }

    /// Sends the log's messages to the monitors that have a session.
    pub fn send_log(&mut self, cx: &mut Context) {
        for (name, message) in cx.log.take_messages() {
            let Some(conn) = cx.peer(&name) else { continue };
            self.channel(conn).send(message).into_iter().for_each(|msg| cx.send(conn, msg));
        }
    }

    /// Returns a message of the log with all its entries.
    pub fn on_log(&mut self, conn: ConnId, mut message: LogMessage) -> LogMessage {
        self.channel(conn).complete(&mut message);
        message
    }

    pub fn on_log_part(&mut self, cx: &mut Context, conn: ConnId, part: LogPart) {
        cx.log.on_part(cx.now.mono, &cx.peer_names[&conn]);
        if self.channel(conn).on_part(part) {
            cx.send(conn, LogPartAck.into_message(0));
        }
    }

    pub fn on_log_part_ack(&mut self, cx: &mut Context, conn: ConnId) {
        cx.log.on_part(cx.now.mono, &cx.peer_names[&conn]);
        self.channel(conn).on_ack().into_iter().for_each(|msg| cx.send(conn, msg));
    }

    fn channel(&mut self, conn: ConnId) -> &mut LogChannel {
        self.channels.get_mut(&conn).expect("the session has been admitted")
    }

    pub fn on_standing(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        msg: &Message,
    ) -> Result<(), DecodeError> {
        let theirs = Standing::from_message(msg)?;
        // One that is not in the MonMap does not delay the end of an upgrade.
        if release_refusal(cx, &theirs, &msg.middle).is_some() {
            self.close(cx, conn);
            return Ok(());
        }

        let mon = &mut cx.services.mon;
        mon.clocks.on_time(&theirs.name, theirs.now, cx.now.wall);
        mon.rooms.insert(theirs.name.clone(), theirs.room);
        cx.log.on_disk_report(cx.now.mono, &theirs.name, theirs.disk_delay);
        mon.hosts.insert(theirs.name.clone(), Decode::from_slice(&msg.middle).unwrap_or_default());
        mon.versions.insert(theirs.name, theirs.version);
        if theirs.config > cx.log.members().config {
            self.transfer.fetch(cx, conn);
        }
        Ok(())
    }

    fn close(&mut self, cx: &mut Context, conn: ConnId) {
        cx.messenger.close(conn, &mut cx.fx);
        self.on_closed(cx, conn);
    }

    pub fn on_closed(&mut self, cx: &mut Context, conn: ConnId) {
        self.revoke(cx, conn);
        self.addresses.on_closed(conn);
        self.transfer.on_closed(conn);
        self.on_dial_failed(conn);
    }

    /// Has the address of a session dialled again.
    pub fn on_dial_failed(&mut self, conn: ConnId) {
        self.dialled.retain(|_, dialled| *dialled != conn);
    }

    /// Asks the leader for a vote or for global IDs, if this monitor needs them.
    pub fn send_wish(&self, cx: &mut Context) {
        // A vote begins a new configuration, which would make the snapshot obsolete.
        let join = !cx.log.is_member() && !self.transfer.is_running(cx);
        let global_ids = cx.services.auth.wants_ids() && !cx.leads();
        let used_keys = cx.services.auth.pending.used();
        if !join && !global_ids && used_keys.is_empty() || cx.log.is_alone() {
            return;
        }
        let name = cx.services.mon.name.clone();
        let wish = Wish { name, addrs: cx.config.addrs.clone(), join, global_ids };
        let wish = Message { middle: used_keys.to_vec().into(), ..wish.into_message(0) };
        for conn in cx.peer_names.keys().copied().collect::<Vec<_>>() {
            cx.send(conn, wish.clone());
        }
    }

    /// Puts the addresses at which the members of the quorum listen into the MonMap. Runs at the leader while the log is idle.
    pub fn record_moves(&self, cx: &mut Context) {
        if !self.addresses.is_moving && self.addresses.candidates.is_empty() {
            return;
        }
        for name in cx.log.present(cx.now.mono) {
            let sock = match name == cx.services.mon.name {
                true => own_socket(cx),
                false => cx.peer(&name).and_then(|conn| self.addresses.socket(conn)),
            };
            let known = addresses::socket_of(&cx.services.mon.map, &name);
            if let Some((sock, known)) = sock.zip(known).filter(|(sock, known)| sock != known)
                && let Some(info) = cx.services.mon.edit(cx.now.wall).mons.get_mut(&name)
            {
                info.addrs = addresses::moved(&info.addrs, sock);
                cx.note(priority::INFO, format!("mon.{name} has moved from {known} to {sock}"));
            }
        }
    }
}

fn release_refusal(cx: &Context, theirs: &Standing, host: &[u8]) -> Option<String> {
    let host = Decode::from_slice(host).unwrap_or_default();
    compat::refusal(cx.services.osd.map(), compat::release_of(&host, &theirs.version))
}

pub fn is_monitor(peer: &PeerInfo) -> bool {
    peer.name.kind == EntityKind::Mon as u8 && peer.policy == Policy::LosslessPeer
}

/// Grants another monitor's wish. Runs at the leader while the log is idle.
pub fn grant_wish(cx: &mut Context, msg: &Message) {
    let wish = match Wish::from_message(msg) {
        Ok(wish) => wish,
        Err(error) => {
            let text = format!("a monitor's request cannot be decoded and is dropped: {error}");
            return cx.log_line(types::node::LogLevel::Error, text);
        }
    };
    cx.services.auth.pending.on_used(UsedKeys::from_slice(&msg.middle).unwrap_or_default());
    if wish.global_ids {
        cx.services.auth.set_ids_aside(&wish.name);
    }
    let is_known = cx.services.mon.map.mons.contains_key(&wish.name);
    if wish.join && is_known && !cx.log.present(cx.now.mono).contains(&wish.name) {
        let mut members = cx.log.members().clone();
        members.add(&wish.name);
        cx.services.mon.set_members(members);
        cx.log_line(LogLevel::Info, format!("mon.{} joins the quorum", wish.name));
    }
}

/// Reports this monitor's clock and disk to the others.
pub fn report_to_all(cx: &mut Context) {
    for conn in cx.peer_names.keys().copied().collect::<Vec<_>>() {
        send_standing(cx, conn);
    }
}

/// Gives the health check the monitors whose disks are stuck.
pub fn note_stuck_disks(cx: &mut Context) {
    let (now, disks) = (cx.now.mono, cx.log.disks());
    let all = disks.reported(now).chain([(&cx.config.name, disks.delay(now))]);
    let stuck = all.filter(|(_, delay)| *delay >= STUCK);
    cx.services.mon.stuck_disks = stuck.map(|(name, delay)| (name.clone(), delay)).collect();
}

/// Sends this monitor's name, version and position in the log.
pub fn send_standing(cx: &mut Context, conn: ConnId) {
    let mon = &cx.services.mon;
    let standing = Standing {
        name: mon.name.clone(),
        config: cx.log.members().config,
        committed: cx.log.committed(),
        member: cx.log.is_member(),
        fsid: mon.map.fsid,
        now: cx.now.wall,
        room: mon.room(),
        disk_delay: cx.log.disks().delay(cx.now.mono),
        version: crate::VERSION.to_owned(),
    };
    let middle = mon.hosts.get(&mon.name).map(Encode::to_vec).unwrap_or_default().into();
    cx.send(conn, Message { middle, ..standing.into_message(0) });
}

fn own_socket(cx: &Context) -> Option<SocketAddr> {
    cx.config.addrs.msgr2()?.sock
}

fn credentials(cx: &mut Context) -> Option<ClientAuth> {
    let name = AuthName::new(EntityKind::Mon, "");
    // Without cephx the peer accepts this name. A global ID of 1 asks it not to assign one.
    if !cx.config.auth.required.of(EntityKind::Mon).contains(&AuthMethod::Cephx) {
        return Some(ClientAuth::None { name, global_id: 1 });
    }
    let ticket = cx.services.auth.ticket_for_mons(cx.now.wall)?;
    Some(ClientAuth::Ticket { name, global_id: 0, ticket })
}

#[cfg(test)]
mod tests {
    use super::super::context::tests::context;
    use super::*;
    use crate::Monitor;
    use messenger::table::Event;

    #[test]
    fn a_monitor_is_admitted_only_if_its_release_is_adjacent() {
        let (mut cx, mut peers, conn) = (context(), Peers::default(), ConnId(1));
        let addrs = EntityAddrVec::parse("v2:127.0.0.1:3301").unwrap();
        let sock = addrs.msgr2().unwrap().sock.unwrap();
        let info = maps::MonInfo { addrs, ..cx.services.mon.map.mons["a"].clone() };
        cx.services.mon.map.mons.insert("b".into(), info);

        let is_admitted = ["0.5.0", "0.6.0"].map(|number| {
            let theirs = Standing {
                name: "b".into(),
                config: 0,
                committed: 0,
                member: true,
                fsid: cx.services.mon.map.fsid,
                now: cx.now.wall,
                room: Default::default(),
                disk_delay: Default::default(),
                version: format!("ceph version 20.2.4 (kermes {number}) tentacle (stable)"),
            };
            peers.addresses.on_ready(cx.now.mono, conn, sock);
            peers.admit(&mut cx, conn, &theirs, &[])
        });
        assert_eq!(is_admitted, [false, true]);
    }

    #[test]
    fn a_reset_ends_the_admission_before_the_session_is_ready_again() {
        let (cx, conn) = (context(), ConnId(1));
        let store = cx.log.state().clone();
        let mut monitor = Monitor::new(cx.config, store, [0; 32]).unwrap();
        monitor.cx.peer_names.insert(conn, "b".into());
        monitor.peers.channels.insert(conn, LogChannel::default());
        monitor.on_event(Event::Reset { conn });
        assert!(monitor.cx.peer("b").is_none() && monitor.peers.channels.is_empty());
    }
}
