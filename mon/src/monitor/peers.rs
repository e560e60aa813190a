//! The other monitors: connections to them, the state for one that lacks it, and how one gets a vote.
//!
//! A monitor that is not a member of the quorum (its store is new, or it was away while the members
//! changed) takes the state of one that is, then asks for a vote. It gets it by an entry of the log, and
//! takes the state once more, which now names it.

use super::{Fx, Monitor, Waiting};
use crate::addresses::{self, Addresses};
use crate::disk_room;
use crate::log_service::priority;
use bytes::Bytes;
use messenger::Message;
use messenger::auth::{AuthMethod, AuthName, ClientAuth};
use messenger::messages::TypedMessage;
use messenger::messages::internal::kind;
use messenger::messages::quorum::{
    Caller, DiskRoom, Forward, Forwarded, LogMessage, Standing, StatePart, StateRequest, Wish,
};
use messenger::table::{PeerInfo, Policy};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::node::{ConnId, LogLevel};
use types::time::Now;
use types::{DecodeError, EntityAddr, EntityAddrVec, EntityKind, EntityName, Instant};

/// A monitor that does not answer is dialled this often.
pub(super) const REDIAL: Duration = Duration::from_secs(1);
/// Bytes of the state in one message.
const PART: usize = 4 << 20;
/// Another monitor is asked for the state when nothing of it has come for so long.
const FETCH_PATIENCE: Duration = Duration::from_secs(5);

/// A monitor that is removed ends after so long.
const REMOVED_STAYS: Duration = Duration::from_secs(1);

/// The state of another monitor, on its way.
struct Fetch {
    from: ConnId,
    bytes: Vec<u8>,
    heard: Instant,
}

/// The state as it was when another monitor began to ask for it.
struct Snapshot {
    config: u32,
    committed: u64,
    bytes: Bytes,
}

#[derive(Default)]
pub(super) struct Peers {
    pub addresses: Addresses,
    /// Sessions by the address of the other monitor, also those that are not ready.
    dialled: BTreeMap<SocketAddr, ConnId>,
    /// Those whose monitor has said who it is, and was admitted.
    names: BTreeMap<ConnId, String>,
    fetch: Option<Fetch>,
    snapshots: BTreeMap<ConnId, Snapshot>,
}

impl Peers {
    pub fn name_of(&self, conn: ConnId) -> Option<&str> {
        self.names.get(&conn).map(String::as_str)
    }
    pub fn conn_of(&self, name: &str) -> Option<ConnId> {
        self.names.iter().find(|(_, n)| *n == name).map(|(conn, _)| *conn)
    }
}

impl Monitor {
    pub(super) fn is_monitor(&self, peer: &PeerInfo) -> bool {
        peer.name.kind == EntityKind::Mon as u8 && peer.policy == Policy::LosslessPeer
    }

    /// Also looks for the other monitors at these addresses, and admits them from there.
    pub fn seek_peers_at(&mut self, candidates: impl IntoIterator<Item = SocketAddr>) {
        self.peers.addresses.candidates.extend(candidates);
    }

    fn own_socket(&self) -> Option<SocketAddr> {
        self.config.addrs.msgr2()?.sock
    }

    /// Opens sessions with the addresses of monitors that have none, and gives up on addresses that have become obsolete.
    pub(super) fn dial_peers(&mut self, now: Now, fx: &mut Fx) {
        let (mon, Some(listen)) = (&self.services.mon, self.own_socket()) else { return };
        let targets = self.peers.addresses.targets(&mon.map, &mon.name, listen);
        for (sock, conn) in self.peers.dialled.clone() {
            // A monitor that was removed learns of it over its session.
            if !targets.contains(&sock) && self.peers.name_of(conn).is_none() {
                self.close_peer(conn, fx);
            }
        }
        for sock in targets {
            if !self.peers.dialled.contains_key(&sock) {
                let Some(auth) = self.auth_for_peers(now) else { return };
                let (addrs, policy) =
                    (EntityAddrVec::one(EntityAddr::msgr2(sock, 0)), Policy::LosslessPeer);
                let conn = self.messenger.connect(now, &addrs, EntityKind::Mon, policy, auth, fx);
                self.peers.dialled.insert(sock, conn);
            }
        }
        let late = |fetch: &Fetch| now.mono > fetch.heard + FETCH_PATIENCE;
        if self.peers.fetch.as_ref().is_some_and(late) {
            self.peers.fetch = None;
        }
    }

    fn auth_for_peers(&mut self, now: Now) -> Option<ClientAuth> {
        let name = AuthName::new(EntityKind::Mon, "");
        // A peer that needs a name believes this one; 1 asks for no id of its own.
        if !self.config.auth.required.of(EntityKind::Mon).contains(&AuthMethod::Cephx) {
            return Some(ClientAuth::None { name, global_id: 1 });
        }
        let ticket = self.services.auth.ticket_for_mons(now.wall)?;
        Some(ClientAuth::Ticket { name, global_id: 0, ticket })
    }

    /// A session with another monitor is open, or begins anew: its process may be another one.
    pub(super) fn on_peer_ready(&mut self, now: Now, conn: ConnId, peer: &PeerInfo, fx: &mut Fx) {
        let Some(sock) = peer.addrs.msgr2().and_then(|addr| addr.sock) else {
            return self.close_peer(conn, fx);
        };
        self.peers.addresses.on_ready(now.mono, conn, sock);
        self.peers.dialled.insert(sock, conn);
        // The other monitor sends its standing first too, and is admitted by the name and the cluster in it.
        self.forget_callers_of(conn);
        self.peers.names.remove(&conn);
        self.send_standing(now, conn, fx);
    }

    /// Gives a session the name in its first standing, or closes it. Returns whether it is still open.
    fn admit_peer(&mut self, now: Now, conn: ConnId, theirs: &Standing, fx: &mut Fx) -> bool {
        let (mon, name) = (&self.services.mon, &theirs.name);
        let Some(sock) = self.peers.addresses.socket(conn) else { return false };
        let previous = self.peers.conn_of(name);
        let refusal = if theirs.fsid != mon.map.fsid {
            Some(format!("it is of another cluster, {}", theirs.fsid))
        } else if *name == mon.name {
            Some("that is this monitor's name".to_owned())
        } else {
            let admitted = self.peers.addresses.admit(now.mono, &mon.map, (name, sock), previous);
            admitted.err().map(|refusal| refusal.to_string())
        };
        if let Some(why) = refusal {
            self.log_line(LogLevel::Warn, format!("mon.{name} at {sock} is refused: {why}"), fx);
            self.close_peer(conn, fx);
            return false;
        }
        previous.into_iter().for_each(|previous| self.close_peer(previous, fx));
        self.peers.names.insert(conn, name.clone());
        let reconnected = self.log.reconnected(now.mono, name, fx);
        self.after_log(now, reconnected, fx);
        self.send_again(now, name, fx);
        true
    }

    /// At the leader, with a free log: puts the addresses at which the members of the quorum listen into the MonMap.
    pub(super) fn record_moves(&mut self, now: Now) {
        if !self.peers.addresses.is_moving && self.peers.addresses.candidates.is_empty() {
            return;
        }
        for name in self.log.present(now.mono) {
            let sock = match name == self.services.mon.name {
                true => self.own_socket(),
                false => {
                    self.peers.conn_of(&name).and_then(|conn| self.peers.addresses.socket(conn))
                }
            };
            let known = addresses::socket_of(&self.services.mon.map, &name);
            if let Some((sock, known)) = sock.zip(known).filter(|(sock, known)| sock != known)
                && let Some(info) = self.services.mon.edit(now.wall).mons.get_mut(&name)
            {
                info.addrs = addresses::moved(&info.addrs, sock);
                self.note(
                    now,
                    priority::INFO,
                    format!("mon.{name} has moved from {known} to {sock}"),
                );
            }
        }
    }

    fn close_peer(&mut self, conn: ConnId, fx: &mut Fx) {
        self.messenger.close(conn, fx);
        self.on_peer_closed(conn);
    }

    pub(super) fn on_peer_closed(&mut self, conn: ConnId) {
        self.forget_callers_of(conn);
        self.peers.names.remove(&conn);
        self.peers.addresses.on_closed(conn);
        self.peers.dialled.retain(|_, dialled| *dialled != conn);
        self.peers.snapshots.remove(&conn);
        if self.peers.fetch.as_ref().is_some_and(|fetch| fetch.from == conn) {
            self.peers.fetch = None;
        }
    }

    /// A session that never came to be: the monitor is dialled again.
    pub(super) fn on_dial_failed(&mut self, conn: ConnId) {
        self.peers.dialled.retain(|_, dialled| *dialled != conn);
    }

    pub(super) fn send_to_peer(&mut self, now: Now, name: &str, msg: Message, fx: &mut Fx) {
        if let Some(conn) = self.peers.conn_of(name) {
            self.messenger.send(now, conn, msg, fx);
        }
    }

    /// How much room there is where the store is. The driver says it now and then, and before the start.
    pub fn on_disk_room(&mut self, now: Now, room: DiskRoom, fx: &mut Fx) {
        let name = self.services.mon.name.clone();
        self.services.mon.rooms.insert(name, room);
        if let Some(why) = disk_room::shortage(&room).filter(|_| !self.stopping) {
            // The others say why it is gone.
            self.tell_leader(now, fx);
            self.fail(why, fx);
        }
    }

    /// Once a second: the leader compares clocks.
    pub(super) fn tell_leader(&mut self, now: Now, fx: &mut Fx) {
        let leader = self.log.leader(now.mono).and_then(|leader| self.peers.conn_of(leader));
        if let Some(conn) = leader {
            self.send_standing(now, conn, fx);
        }
    }

    fn send_standing(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let standing = Standing {
            name: self.services.mon.name.clone(),
            config: self.log.members().config,
            committed: self.log.committed(),
            member: self.log.is_member(),
            fsid: self.services.mon.map.fsid,
            now: now.wall,
            room: self.services.mon.room(),
            version: crate::VERSION.to_owned(),
        };
        let host = self.services.mon.hosts.get(&self.services.mon.name);
        let middle = host.map(Encode::to_vec).unwrap_or_default().into();
        self.messenger.send(now, conn, Message { middle, ..standing.into_message(0) }, fx);
    }

    pub(super) fn on_peer_message(&mut self, now: Now, conn: ConnId, msg: Message, fx: &mut Fx) {
        if let Err(e) = self.take_peer_message(now, conn, msg, fx) {
            let name = self.peers.name_of(conn).unwrap_or_default();
            self.log_line(LogLevel::Warn, format!("message of mon.{name}: {e}"), fx);
        }
    }

    fn take_peer_message(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        self.peers.addresses.on_message(now.mono, conn);
        let is_admitted = self.peers.name_of(conn).is_some()
            || msg.kind == kind::MON_STANDING
                && self.admit_peer(now, conn, &Standing::from_message(&msg)?, fx);
        if !is_admitted {
            return Ok(());
        }
        match msg.kind {
            kind::MON_LOG => {
                let message = LogMessage::from_message(&msg)?;
                match message.config.cmp(&self.log.members().config) {
                    std::cmp::Ordering::Equal => {
                        let handled = self.log.handle(now.mono, message, fx);
                        self.after_log(now, handled, fx);
                    }
                    std::cmp::Ordering::Greater => self.fetch_state(now, conn, fx),
                    std::cmp::Ordering::Less => self.send_standing(now, conn, fx),
                }
            }
            kind::MON_STANDING => {
                let theirs = Standing::from_message(&msg)?;
                self.services.mon.clocks.on_time(&theirs.name, theirs.now, now.wall);
                self.services.mon.rooms.insert(theirs.name.clone(), theirs.room);
                self.services.mon.levels.insert(theirs.name.clone(), msg.version);
                let host = Decode::from_slice(&msg.middle).unwrap_or_default();
                self.services.mon.hosts.insert(theirs.name.clone(), host);
                self.services.mon.versions.insert(theirs.name, theirs.version);
                if theirs.config > self.log.members().config {
                    self.fetch_state(now, conn, fx);
                }
            }
            kind::MON_STATE_REQUEST => {
                self.on_state_request(now, conn, StateRequest::from_message(&msg)?, fx);
            }
            kind::MON_STATE => self.on_state(now, conn, StatePart::from_message(&msg)?, fx),
            // Only a leader can grant it, and one who wishes asks again.
            kind::MON_WISH if self.log.leads(now.mono) => {
                // A monitor without a vote gets no entries, so not the one that removes it.
                self.send_standing(now, conn, fx);
                self.queue.push_back(Waiting { conn, msg, number: 0 });
            }
            kind::MON_CALLER => self.on_caller(conn, Caller::from_message(&msg)?),
            kind::MON_FORWARD => self.on_forward(now, conn, Forward::from_message(&msg)?, fx),
            kind::MON_FORWARDED => self.on_forwarded(now, Forwarded::from_message(&msg)?, fx),
            _ => {}
        }
        Ok(())
    }

    /// Asks the leader for what this monitor lacks.
    pub(super) fn wish(&mut self, now: Now, fx: &mut Fx) {
        let join = !self.log.is_member() && self.peers.fetch.is_none();
        let global_ids = self.services.auth.wants_ids() && !self.log.leads(now.mono);
        if !join && !global_ids || self.log.is_alone() {
            return;
        }
        let name = self.services.mon.name.clone();
        let wish = Wish { name, addrs: self.config.addrs.clone(), join, global_ids };
        for conn in self.peers.names.keys().copied().collect::<Vec<_>>() {
            self.messenger.send(now, conn, wish.clone().into_message(0), fx);
        }
    }

    /// At the leader, with a free log.
    pub(super) fn on_wish(&mut self, now: Now, msg: &Message, fx: &mut Fx) {
        let Ok(wish) = Wish::from_message(msg) else { return };
        if wish.global_ids {
            self.services.auth.set_ids_aside(&wish.name);
        }
        let is_known = self.services.mon.map.mons.contains_key(&wish.name);
        if wish.join && is_known && !self.log.present(now.mono).contains(&wish.name) {
            let mut members = self.log.members().clone();
            members.add(&wish.name);
            self.services.mon.set_members(members);
            self.log_line(LogLevel::Info, format!("mon.{} joins the quorum", wish.name), fx);
        }
    }

    fn fetch_state(&mut self, now: Now, from: ConnId, fx: &mut Fx) {
        if self.peers.fetch.is_none() {
            self.peers.fetch = Some(Fetch { from, bytes: Vec::new(), heard: now.mono });
            self.messenger.send(now, from, StateRequest { offset: 0 }.into_message(0), fx);
        }
    }

    pub(super) fn on_state_request(
        &mut self,
        now: Now,
        conn: ConnId,
        request: StateRequest,
        fx: &mut Fx,
    ) {
        if request.offset == 0 {
            let snapshot = Snapshot {
                config: self.log.members().config,
                committed: self.log.committed(),
                bytes: self.log.snapshot(),
            };
            self.peers.snapshots.insert(conn, snapshot);
        }
        let Some(snapshot) = self.peers.snapshots.get(&conn) else { return };
        let total = snapshot.bytes.len();
        let from = (request.offset as usize).min(total);
        let to = total.min(from + PART);
        let part = StatePart {
            config: snapshot.config,
            committed: snapshot.committed,
            offset: from as u64,
            total: total as u64,
            bytes: snapshot.bytes.slice(from..to),
        };
        if to == total {
            self.peers.snapshots.remove(&conn);
        }
        self.messenger.send(now, conn, part.into_message(0), fx);
    }

    fn on_state(&mut self, now: Now, conn: ConnId, part: StatePart, fx: &mut Fx) {
        let Some(fetch) = self.peers.fetch.as_mut().filter(|fetch| fetch.from == conn) else {
            return;
        };
        if part.offset != fetch.bytes.len() as u64 {
            return;
        }
        fetch.heard = now.mono;
        fetch.bytes.extend_from_slice(&part.bytes);
        let offset = fetch.bytes.len() as u64;
        if offset < part.total {
            let next = StateRequest { offset };
            return self.messenger.send(now, conn, next.into_message(0), fx);
        }
        let Some(fetch) = self.peers.fetch.take() else { return };
        if part.config <= self.log.members().config {
            return;
        }
        let text = format!("synchronises from the quorum, at entry {}", part.committed);
        self.log_line(LogLevel::Info, text, fx);
        let installed = self.log.install(&fetch.bytes, fx);
        self.after_log(now, installed, fx);
    }

    /// The state is another monitor's now.
    pub(super) fn on_state_replaced(&mut self, now: Now, fx: &mut Fx) {
        self.take_back();
        let secrets_before = self.service_secrets();
        self.reload_services(now, fx);
        self.push_secrets(now, secrets_before, fx);
        self.review_members(now, fx);
        self.publish(now, fx);
        self.release_answers(now, fx);
    }

    /// The monitors may have changed with the last entries.
    pub(super) fn review_members(&mut self, now: Now, fx: &mut Fx) {
        let mon = &self.services.mon;
        match mon.map.rank_of(&mon.name) {
            Some(rank) => {
                self.messenger.set_name(EntityName::new(EntityKind::Mon, rank as i64));
                let Some(addrs) = mon.own_addrs() else { return };
                if addrs.msgr2() == self.config.addrs.msgr2() {
                    self.peers.addresses.is_moving = false;
                    // `mon set-addrs` changes the legacy address.
                    self.messenger.set_addrs(addrs.clone());
                } else if !self.peers.addresses.is_moving && self.removed_until == Instant::NEVER {
                    // The name and its vote are another process's now.
                    self.fail(format!("the MonMap has mon.{} at {addrs} now", mon.name), fx);
                }
            }
            None => self.on_removed(now, fx),
        }
    }

    /// The MonMap does not name this monitor any more.
    pub(super) fn on_removed(&mut self, now: Now, fx: &mut Fx) {
        if self.removed_until == Instant::NEVER {
            let text = format!("mon.{} has been removed from the cluster", self.services.mon.name);
            self.removed_until = now.mono + REMOVED_STAYS;
            self.log_line(LogLevel::Info, text, fx);
        }
    }
}
