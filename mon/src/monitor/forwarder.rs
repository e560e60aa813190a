//! The way of a request to the leader, and of its answer back.
//!
//! A monitor keeps every request of its own sessions that is for the leader until it is dealt with: it
//! goes to this monitor's own queue, or to another monitor, and to the next leader when that one has
//! gone. At the leader, a session at another monitor is one like its own, under an id that no connection
//! has. An answer reaches the client once its own monitor has the state that makes it true.

use super::callers::{Callers, is_remote};
use super::reports::Reports;
use super::{Fx, Held, Monitor, Waiting};
use crate::barrier;
use crate::commands::Args;
use crate::session::{Session, parse_caps};
use messenger::Message;
use messenger::messages::internal::{OsdStats, kind as internal};
use messenger::messages::quorum::{Caller, Forward, Forwarded};
use messenger::messages::{Ping, TypedMessage, kind};
use messenger::table::{PeerInfo, Policy};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, LogLevel};
use types::time::Now;

/// Sessions with open requests are closed after so long without a leader: their clients look for a
/// monitor that has one.
const PATIENCE: Duration = Duration::from_secs(3);

/// The same for sessions that only follow the OSDMap: a majority elsewhere may have newer ones. A monitor that has a
/// leader closes both kinds when its disk lags so far behind.
const PATIENCE_OF_FOLLOWERS: Duration = Duration::from_secs(10);

struct Open {
    conn: ConnId,
    msg: Message,
    charge: usize,
}

/// Where the leader is.
#[derive(Clone, Copy)]
enum Way {
    Here,
    To(ConnId),
}

/// Who leads, as this monitor has acted on it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
enum Role {
    #[default]
    Looks,
    Leads,
    /// A leader's name, and its term.
    Follows(String, u32),
}

#[derive(Default)]
pub(super) struct Route {
    role: Role,
    looks_since: Instant,
    /// Since when sessions have followed the maps of this monitor without a leader.
    followed_since: Instant,
    /// Requests of this monitor's own sessions, by number.
    open: BTreeMap<u64, Open>,
    last: u64,
    /// Those that have not been sent on their way.
    waiting: BTreeSet<u64>,
    /// The leader that was followed last. It may still lead while it is not heard.
    followed: String,
    /// Sessions that it knows.
    introduced: BTreeSet<ConnId>,
    reports: Reports,
    /// Answers that are ahead of the state here, and the entry that they need.
    early: VecDeque<(u64, ConnId, Message)>,
    callers: Callers,
}

impl Monitor {
    /// Whether only the leader can answer. Others would not know the newest state, or statistics.
    pub(super) fn is_for_leader(&self, conn: ConnId, msg: &Message) -> bool {
        let Some(session) = self.sessions.get(&conn) else { return false };
        match msg.kind {
            kind::MON_GET_MAP
            | kind::MON_SUBSCRIBE
            | kind::AUTH
            | kind::PING
            | kind::MGR_CLOSE
            | internal::ROTATING_KEYS_REQUEST => false,
            kind::COMMAND if !session.manager => false,
            // Clients ask for it before they show what they are told.
            kind::MON_COMMAND => self
                .command_in(conn, msg)
                .is_none_or(|args: Args| args.prefix() != "get_command_descriptions"),
            _ => true,
        }
    }

    /// Takes a request for the leader.
    pub(super) fn admit(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: Message,
        charge: usize,
        fx: &mut Fx,
    ) {
        if msg.kind == internal::OSD_STATS
            && !self.log.is_alone()
            && let Ok(stats) = OsdStats::from_message(&msg)
            && self.sessions.get(&conn).and_then(Session::osd) == Some(stats.osd)
        {
            self.route.reports.add(conn, stats);
            self.send_reports(now, fx);
            if let (Some(way), Some(beacon)) = (self.way(), self.route.reports.beacon(conn)) {
                self.pass_report(now, way, conn, beacon, fx);
            }
            return self.messenger.release(conn, charge, fx);
        }
        // While an entry is being made answers wait for it, and go with it if another monitor leads by then: who asked
        // has to be remembered.
        let may_answer =
            self.log.leads(now.mono) && self.services.mon.leads() && !self.is_editing(now);
        if may_answer && !self.is_write(conn, &msg) {
            self.on_message(now, conn, msg, fx);
            return self.messenger.release(conn, charge, fx);
        }
        self.route.last += 1;
        self.route.open.insert(self.route.last, Open { conn, msg, charge });
        self.route.waiting.insert(self.route.last);
        self.send_open(now, fx);
    }

    fn way(&self) -> Option<Way> {
        match &self.route.role {
            Role::Looks => None,
            Role::Leads => Some(Way::Here),
            Role::Follows(leader, _) => self.peers.conn_of(leader).map(Way::To),
        }
    }

    fn pass_on(&mut self, now: Now, way: Way, request: Waiting, fx: &mut Fx) {
        let Way::To(leader) = way else { return self.queue.push_back(request) };
        let Waiting { conn, msg: message, number } = request;
        self.introduce(now, leader, conn, fx);
        let term = self.services.mon.term.number;
        let forward = Forward { session: conn.0, number, term, message };
        self.messenger.send(now, leader, forward.into_message(0), fx);
    }

    /// Sends each request that waits on its way, if there is one.
    fn send_open(&mut self, now: Now, fx: &mut Fx) {
        let Some(way) = self.way() else { return };
        for number in std::mem::take(&mut self.route.waiting) {
            let Some(open) = self.route.open.get(&number) else { continue };
            let request = Waiting { conn: open.conn, msg: open.msg.clone(), number };
            self.pass_on(now, way, request, fx);
        }
    }

    /// The same for the reports whose turn has come.
    pub(super) fn send_reports(&mut self, now: Now, fx: &mut Fx) {
        let Some(way) = self.way() else { return };
        while let Some((conn, stats)) = self.route.reports.next(now.mono) {
            self.pass_report(now, way, conn, stats, fx);
        }
    }

    fn pass_report(&mut self, now: Now, way: Way, conn: ConnId, stats: OsdStats, fx: &mut Fx) {
        self.route.last += 1;
        let request = Waiting { conn, msg: stats.into_message(0), number: self.route.last };
        self.pass_on(now, way, request, fx);
    }

    /// Asks the leader for the index of its last committed entry, if a read needs it. The request has the form of a
    /// forwarded one that the manager ignores, so that a leader of release 0.2.0 replies too.
    pub(super) fn send_barrier(&mut self, now: Now, fx: &mut Fx) {
        if self.barriers.is_due()
            && let Some(Way::To(leader)) = self.way()
        {
            self.route.last += 1;
            let (session, number) = (barrier::SESSION, self.route.last);
            let caller = Caller { session, manager: true, ..Caller::default() };
            let message = Ping { text: String::new() }.into_message(0);
            let forward = Forward { session, number, term: 0, message };
            self.messenger.send(now, leader, caller.into_message(0), fx);
            self.messenger.send(now, leader, forward.into_message(0), fx);
            self.barriers.on_sent(now.mono, number);
        }
    }

    pub(super) fn reports_deadline(&self) -> Instant {
        self.way().map_or(Instant::NEVER, |_| self.route.reports.next_deadline())
    }

    /// Tells the leader of a session, once.
    fn introduce(&mut self, now: Now, leader: ConnId, conn: ConnId, fx: &mut Fx) {
        let Some(session) = self.sessions.get(&conn) else { return };
        if self.route.introduced.insert(conn) {
            let caller = caller(conn, session);
            self.messenger.send(now, leader, caller.into_message(0), fx);
        }
    }

    /// The leader hears at once which OSDs and metadata servers are connected: those whose sessions end may be gone.
    pub(super) fn introduce_osd(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        let is_watched = self.sessions.get(&conn).is_some_and(Session::is_watched);
        if let Role::Follows(leader, _) = &self.route.role
            && is_watched
            && let Some(peer) = self.peers.conn_of(leader)
        {
            self.introduce(now, peer, conn, fx);
        }
    }

    /// A session of this monitor has ended.
    pub(super) fn say_gone(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        self.route.open.retain(|_, open| open.conn != conn);
        self.route.early.retain(|(_, to, _)| *to != conn);
        self.route.reports.remove(conn);
        if self.route.introduced.remove(&conn)
            && let Some(peer) = self.peers.conn_of(&self.route.followed)
        {
            let caller = Caller { session: conn.0, gone: true, ..Caller::default() };
            self.messenger.send(now, peer, caller.into_message(0), fx);
        }
    }

    /// Acts on a change of the leader.
    pub(super) fn review_role(&mut self, now: Now, fx: &mut Fx) {
        let term = self.services.mon.term.number;
        let role = match self.log.leader(now.mono) {
            Some(_) if self.log.leads(now.mono) => Role::Leads,
            Some(leader) => Role::Follows(leader.to_owned(), term),
            None => Role::Looks,
        };
        if role == self.route.role {
            self.leave_the_lost(now, fx);
            return self.send_open(now, fx);
        }
        let text = match &role {
            Role::Looks => "no leader is heard; a majority of the monitors is needed".to_owned(),
            Role::Leads => format!("mon.{} leads", self.services.mon.name),
            Role::Follows(leader, _) => format!("mon.{leader} leads"),
        };
        let leader = |role: &Role| match role {
            Role::Follows(leader, _) => Some(leader.clone()),
            _ => None,
        };
        let is_same = leader(&role).is_some() && leader(&role) == leader(&self.route.role);
        if !self.log.is_alone() && !is_same {
            self.log_line(LogLevel::Info, text, fx);
        }
        self.route.role = role.clone();
        match role {
            Role::Looks => {
                (self.route.looks_since, self.route.followed_since) = (now.mono, now.mono)
            }
            Role::Leads => {
                if !self.services.mon.leads() {
                    self.reload_services(now, fx);
                    self.forget_callers();
                    let present = self.log.present(now.mono);
                    self.services.mon.review_term(now.wall, &present);
                }
                self.services.osd.forget_beacons();
                self.take_up();
            }
            Role::Follows(leader, _) => {
                self.route.followed.clone_from(&leader);
                self.held.clear();
                self.forget_callers();
                self.send_again(now, &leader, fx);
                self.wish(now, fx);
            }
        }
        self.send_open(now, fx);
    }

    fn introduce_osds(&mut self, now: Now, leader: ConnId, fx: &mut Fx) {
        let osds = self.sessions.iter().filter(|(_, session)| session.is_watched());
        for conn in osds.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.introduce(now, leader, conn, fx);
        }
    }

    /// Requests that are neither done nor in an entry under way look for their way again, and so do all reports.
    fn take_up(&mut self) {
        self.route.reports.repeat();
        self.queue.retain(|waiting| is_remote(waiting.conn));
        self.route.waiting = self.route.open.keys().copied().collect();
        for (conn, held) in &self.in_flight {
            if let (false, Held::Done(number)) = (is_remote(*conn), held) {
                self.route.waiting.remove(number);
            }
        }
    }

    /// A monitor leads, or the connection to it is a new one: what was sent may be lost.
    pub(super) fn send_again(&mut self, now: Now, name: &str, fx: &mut Fx) {
        if matches!(&self.route.role, Role::Follows(leader, _) if leader == name) {
            self.route.introduced.clear();
            self.barriers.restart();
            if let Some(peer) = self.peers.conn_of(name) {
                self.introduce_osds(now, peer, fx);
            }
            self.take_up();
            self.send_open(now, fx);
        }
    }

    /// Another leader's entry is where this one's was to be: its requests are carried out again.
    pub(super) fn take_back(&mut self) {
        self.in_flight.clear();
        self.take_up();
    }

    /// Clients of a monitor that is cut off, or whose disk hangs, find a better one.
    fn leave_the_lost(&mut self, now: Now, fx: &mut Fx) {
        let looks = self.route.role == Role::Looks;
        if !looks && self.barriers.lag(now.mono) < PATIENCE_OF_FOLLOWERS {
            return;
        }
        let mut conns = BTreeSet::new();
        if looks && !self.route.open.is_empty() && now.mono >= self.route.looks_since + PATIENCE {
            self.route.looks_since = now.mono;
            conns.extend(self.route.open.values().map(|open| open.conn));
        }
        if now.mono >= self.route.followed_since + PATIENCE_OF_FOLLOWERS {
            self.route.followed_since = now.mono;
            let followers = self.sessions.iter().filter(|(_, session)| session.follows_maps());
            conns.extend(followers.map(|(conn, _)| *conn));
            conns.extend(self.route.early.iter().map(|(_, conn, _)| *conn));
        }
        for conn in conns {
            self.close_session(now, conn, fx);
        }
    }

    // At the leader.

    pub(super) fn on_caller(&mut self, peer: ConnId, caller: Caller) {
        if caller.session == barrier::SESSION {
            return;
        }
        if caller.gone {
            if let Some(conn) = self.route.callers.remove((peer, caller.session)) {
                self.forget(conn);
            }
            return;
        }
        let conn = self.route.callers.add((peer, caller.session));
        let peer = PeerInfo {
            name: caller.name,
            auth_name: caller.auth_name,
            global_id: caller.global_id,
            caps: caller.caps,
            addrs: caller.addrs,
            socket: caller.socket,
            features: caller.features,
            method: caller.method,
            mode: caller.mode,
            challenge: 0,
            policy: Policy::Lossy,
            accepted: true,
        };
        let session = Session {
            caps: match caller.manager {
                true => self.caps_at_manager(&peer),
                false => parse_caps(&peer.caps),
            },
            manager: caller.manager,
            peer,
            subscriptions: BTreeMap::new(),
            barrier: Default::default(),
            maps_until: Instant::ZERO,
            config_sent: None,
            hostname: String::new(),
        };
        if !session.manager && !self.sessions.contains_key(&conn) {
            self.services.mon.on_session(session.kind(), session.peer.features);
        }
        self.sessions.insert(conn, session);
    }

    /// Takes another monitor's request. A barrier gets its reply at once, also while an entry is in flight, but only
    /// under the lease: without it, another leader may have committed more.
    pub(super) fn on_forward(&mut self, now: Now, peer: ConnId, forward: Forward, fx: &mut Fx) {
        let Forward { session, number, .. } = forward;
        if session != barrier::SESSION {
            self.route.callers.on_forward(peer, forward);
        } else if self.log.leads(now.mono) {
            let committed = self.log.committed();
            let reply = Forwarded { session, number, committed, message: None };
            self.messenger.send(now, peer, reply.into_message(0), fx);
        }
    }

    /// Queues the requests of monitors that have answered lately. Those of one that was cut off may be old: their clients
    /// have asked elsewhere and gone on. The end of their sessions arrives before that monitor's next answer.
    pub(super) fn queue_forwarded(&mut self, now: Now) {
        if !self.route.callers.has_arrived() {
            return;
        }
        for peer in self.log.present(now.mono).iter().filter_map(|name| self.peers.conn_of(name)) {
            self.queue.extend(self.route.callers.take(peer, self.services.mon.term.number));
        }
    }

    /// Another monitor has gone, or is a new process: its sessions are no more.
    pub(super) fn forget_callers_of(&mut self, peer: ConnId) {
        for conn in self.route.callers.remove_all(|of| of == peer) {
            self.forget(conn);
        }
    }

    fn forget_callers(&mut self) {
        self.relay = Default::default();
        self.queue.retain(|waiting| !is_remote(waiting.conn));
        for conn in self.route.callers.remove_all(|_| true) {
            self.forget(conn);
        }
    }

    /// To a session at another monitor. With `number`, that request is dealt with.
    pub(super) fn send_back(
        &mut self,
        now: Now,
        conn: ConnId,
        number: u64,
        message: Option<Message>,
        fx: &mut Fx,
    ) {
        let Some((peer, session)) = self.route.callers.origin_of(conn) else { return };
        let committed = self.log.committed();
        let forwarded = Forwarded { session, number, committed, message };
        self.messenger.send(now, peer, forwarded.into_message(0), fx);
    }

    /// A request is dealt with, and what it changed is committed.
    pub(super) fn on_done(&mut self, now: Now, conn: ConnId, number: u64, fx: &mut Fx) {
        if is_remote(conn) {
            return self.send_back(now, conn, number, None, fx);
        }
        if let Some(open) = self.route.open.remove(&number) {
            self.messenger.release(open.conn, open.charge, fx);
        }
    }

    // At the client's own monitor.

    pub(super) fn on_forwarded(&mut self, now: Now, forwarded: Forwarded, fx: &mut Fx) {
        if forwarded.session == barrier::SESSION {
            return self.barriers.on_reply(forwarded.number, forwarded.committed);
        }
        let conn = ConnId(forwarded.session);
        if let Some(message) = forwarded.message {
            self.route.early.push_back((forwarded.committed, conn, message));
        }
        self.release_answers(now, fx);
        if forwarded.number != 0 {
            self.on_done(now, conn, forwarded.number, fx);
        }
    }

    /// Sends the answers that the state here has caught up with.
    pub(super) fn release_answers(&mut self, now: Now, fx: &mut Fx) {
        while self.route.early.front().is_some_and(|(needs, ..)| *needs <= self.log.committed()) {
            let (_, conn, message) = self.route.early.pop_front().expect("looked at");
            if self.sessions.contains_key(&conn) {
                self.messenger.send(now, conn, message, fx);
            }
        }
    }
}

fn caller(conn: ConnId, session: &Session) -> Caller {
    let peer = &session.peer;
    Caller {
        session: conn.0,
        gone: false,
        name: peer.name,
        auth_name: peer.auth_name.clone(),
        global_id: peer.global_id,
        caps: peer.caps.clone(),
        addrs: peer.addrs.clone(),
        socket: peer.socket,
        features: peer.features,
        method: peer.method,
        mode: peer.mode,
        manager: session.manager,
    }
}
