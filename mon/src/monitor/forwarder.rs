//! Forwarding: how a request reaches the leader, and how its reply returns.
//!
//! A monitor keeps each request of its own sessions until the leader reports it complete. The request goes to this
//! monitor's [`Proposer`] or to another monitor, and is sent again when the leader changes. A reply reaches the client
//! only when the client's own monitor has committed the state that the reply reflects. [`super::callers`] is the
//! leader's end.

use super::callers::{Request, is_remote};
use super::context::Context;
use super::proposer::Proposer;
use super::reports::Reports;
use crate::barrier::{self, Barriers};
use crate::session::Session;
use maps::stretch::Phase;
use messenger::Message;
use messenger::messages::internal::OsdStats;
use messenger::messages::quorum::{Caller, Forward, Forwarded};
use messenger::messages::{Ping, TypedMessage};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::Instant;
use types::node::{ConnId, LogLevel};
use types::timeouts::MONITOR_REPLY;

/// Sessions with open requests are closed after this long without a leader, so that their clients try another monitor.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for sessions that only subscribe to maps, because a majority elsewhere may have newer ones. A monitor that has a
/// leader closes them when its disk lags by this much.
const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(10);

struct Open {
    conn: ConnId,
    msg: Message,
    charge: usize,
}

/// Where the leader is.
#[derive(Clone, Copy)]
enum Route {
    Local,
    Peer(ConnId),
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Role {
    #[default]
    Electing,
    Leader,
    /// The leader's name, and its term.
    Follower(String, u32),
}

#[derive(Default)]
pub struct Forwarder {
    role: Role,
    /// The starts of [`REQUEST_TIMEOUT`] and [`SUBSCRIBER_TIMEOUT`].
    requests_since: Instant,
    subscribers_since: Instant,
    /// The requests of this monitor's own sessions, by number.
    open: BTreeMap<u64, Open>,
    last_number: u64,
    /// The open requests that the current leader has not been sent.
    unsent: BTreeSet<u64>,
    /// The leader that was followed last. It may still lead while it is not heard.
    last_leader: String,
    /// The sessions that it knows.
    introduced: BTreeSet<ConnId>,
    reports: Reports,
    /// Replies that are ahead of the state here, each with the index of the entry that it needs.
    early: VecDeque<(u64, ConnId, Message)>,
}

impl Forwarder {
    /// Takes a request for the leader. Its `charge` is released when it is complete.
    pub fn submit(
        &mut self,
        cx: &mut Context,
        proposer: &mut Proposer,
        conn: ConnId,
        msg: Message,
        charge: usize,
    ) {
        let number = self.next_number();
        self.open.insert(number, Open { conn, msg, charge });
        self.unsent.insert(number);
        self.send_requests(cx, proposer);
    }

    /// Takes an OSD's statistics. If they have to wait, a beacon goes ahead of them.
    pub fn submit_report(
        &mut self,
        cx: &mut Context,
        proposer: &mut Proposer,
        conn: ConnId,
        stats: OsdStats,
    ) {
        let map = cx.services.osd.map();
        // An OSD may know of a new pool before this monitor does.
        if stats.epoch <= map.epoch && !stats.pgs.is_empty() {
            self.reports.forget(conn, |pg| map.pool(pg.pool).is_none());
        }
        self.reports.add(conn, stats);
        self.send_reports(cx, proposer);
        if let (Some(route), Some(beacon)) = (self.route(cx), self.reports.beacon(conn)) {
            let request = self.report_request(conn, beacon);
            self.send(cx, proposer, route, request);
        }
    }

    /// Sends the unsent requests, if there is a leader.
    pub fn send_requests(&mut self, cx: &mut Context, proposer: &mut Proposer) {
        let Some(route) = self.route(cx) else { return };
        for number in std::mem::take(&mut self.unsent) {
            let Some(open) = self.open.get(&number) else { continue };
            let request = Request { conn: open.conn, msg: open.msg.clone(), number };
            self.send(cx, proposer, route, request);
        }
    }

    /// Sends the statistics that are due, if there is a leader.
    pub fn send_reports(&mut self, cx: &mut Context, proposer: &mut Proposer) {
        let Some(route) = self.route(cx) else { return };
        while let Some((conn, stats)) = self.reports.next(cx.now.mono) {
            let request = self.report_request(conn, stats);
            self.send(cx, proposer, route, request);
        }
    }

    /// Asks the leader for the index of its last committed entry, if a read needs it. The request has the form of a
    /// forwarded one that the manager ignores.
    pub fn send_barrier(&mut self, cx: &mut Context, barriers: &mut Barriers) {
        if barriers.is_due()
            && let Some(Route::Peer(leader)) = self.route(cx)
        {
            let (session, number) = (barrier::SESSION, self.next_number());
            let message = Ping { text: String::new() }.into_message(0);
            cx.send(leader, Caller { session, manager: true, ..Caller::default() }.into_message(0));
            cx.send(leader, Forward { session, number, term: 0, message }.into_message(0));
            barriers.on_sent(cx.now.mono, number);
        }
    }

    pub fn next_deadline(&self, cx: &Context) -> Instant {
        self.route(cx).map_or(Instant::NEVER, |_| self.reports.next_deadline())
    }

    /// Takes a reply of the leader, or its notice that a request is complete.
    pub fn on_forwarded(&mut self, cx: &mut Context, forwarded: Forwarded) {
        let conn = ConnId(forwarded.session);
        self.early.extend(forwarded.message.map(|message| (forwarded.committed, conn, message)));
        self.release_replies(cx);
        if forwarded.number != 0 {
            self.on_done(cx, conn, forwarded.number);
        }
    }

    /// Sends the replies that the state here has caught up with.
    pub fn release_replies(&mut self, cx: &mut Context) {
        let committed = cx.log.committed();
        while let Some((_, conn, msg)) = self.early.pop_front_if(|(needs, ..)| *needs <= committed)
        {
            if cx.sessions.contains_key(&conn) {
                cx.send(conn, msg);
            }
        }
    }

    /// Completes a request whose changes are committed.
    pub fn on_done(&mut self, cx: &mut Context, conn: ConnId, number: u64) {
        if is_remote(conn) {
            cx.send_back(conn, number, None);
        } else if let Some(open) = self.open.remove(&number) {
            cx.release(open.conn, open.charge);
        }
    }

    /// Reports the session of an OSD or a metadata server at once, because the leader acts when it ends.
    pub fn on_session_opened(&mut self, cx: &mut Context, conn: ConnId) {
        if cx.sessions.get(&conn).is_some_and(Session::is_watched)
            && let Some(Route::Peer(leader)) = self.route(cx)
        {
            self.introduce(cx, leader, conn);
        }
    }

    pub fn on_session_closed(&mut self, cx: &mut Context, conn: ConnId) {
        self.open.retain(|_, open| open.conn != conn);
        self.early.retain(|(_, to, _)| *to != conn);
        self.reports.remove(conn);
        if self.introduced.remove(&conn)
            && let Some(leader) = cx.peer(&self.last_leader)
        {
            let caller = Caller { session: conn.0, gone: true, ..Caller::default() };
            cx.send(leader, caller.into_message(0));
        }
    }

    /// Follows the log's view of who leads. Returns the new role if it has changed.
    pub fn review_role(&mut self, cx: &mut Context) -> Option<Role> {
        let role = match cx.log.leader(cx.now.mono) {
            Some(_) if cx.leads() => Role::Leader,
            Some(leader) => Role::Follower(leader.to_owned(), cx.services.mon.term.number),
            None => Role::Electing,
        };
        if role == self.role {
            return None;
        }
        let mut is_news = !cx.log.is_alone();
        let text = match &role {
            Role::Electing => {
                (self.requests_since, self.subscribers_since) = (cx.now.mono, cx.now.mono);
                "no leader is heard; a majority of the monitors is needed".to_owned()
            }
            Role::Leader => format!("mon.{} leads", cx.services.mon.name),
            Role::Follower(leader, _) => {
                is_news &= !self.follows(leader);
                self.last_leader.clone_from(leader);
                // If it leads again, its counters start at 0. Prometheus takes that for a reset.
                cx.services.image_usage = Default::default();
                format!("mon.{leader} leads")
            }
        };
        if is_news {
            cx.log_line(LogLevel::Info, text);
        }
        self.role = role.clone();
        Some(role)
    }

    /// Marks all statistics as unsent, and the open requests that are not in the entry in flight.
    pub fn retry(&mut self, proposer: &mut Proposer) {
        self.reports.repeat();
        self.unsent = self.open.keys().copied().collect();
        for number in proposer.drop_local_requests() {
            self.unsent.remove(&number);
        }
    }

    /// Sends everything again if the monitor `name` leads. Its term or the session with it is new, so what was sent may be lost.
    pub fn resend_to(
        &mut self,
        cx: &mut Context,
        proposer: &mut Proposer,
        barriers: &mut Barriers,
        name: &str,
    ) {
        if self.follows(name) {
            self.introduced.clear();
            barriers.restart();
            for conn in cx.sessions.keys().copied().collect::<Vec<_>>() {
                self.on_session_opened(cx, conn);
            }
            self.retry(proposer);
            self.send_requests(cx, proposer);
        }
    }

    /// The sessions to close because this monitor is cut off, or because its disk is `lag` behind the leader.
    /// In stretch mode the OSDs of its room must reach the tiebreaker before the rooms are decided.
    pub fn timed_out(
        &mut self,
        now: Instant,
        lag: Duration,
        stretch: Option<Phase>,
        subscribers: impl Iterator<Item = ConnId>,
    ) -> BTreeSet<ConnId> {
        let (is_electing, mut conns) = (self.role == Role::Electing, BTreeSet::new());
        if is_electing && !self.open.is_empty() && now >= self.requests_since + REQUEST_TIMEOUT {
            self.requests_since = now;
            conns.extend(self.open.values().map(|open| open.conn));
        }
        let is_behind = is_electing || lag >= SUBSCRIBER_TIMEOUT;
        let is_urgent = is_electing && stretch.is_some();
        let timeout = if is_urgent { MONITOR_REPLY } else { SUBSCRIBER_TIMEOUT };
        if is_behind && now >= self.subscribers_since + timeout {
            self.subscribers_since = now;
            conns.extend(subscribers.chain(self.early.iter().map(|(_, conn, _)| *conn)));
        }
        conns
    }

    fn follows(&self, name: &str) -> bool {
        matches!(&self.role, Role::Follower(leader, _) if leader == name)
    }

    fn route(&self, cx: &Context) -> Option<Route> {
        match &self.role {
            Role::Electing => None,
            Role::Leader => Some(Route::Local),
            Role::Follower(leader, _) => cx.peer(leader).map(Route::Peer),
        }
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn report_request(&mut self, conn: ConnId, stats: OsdStats) -> Request {
        Request { conn, msg: stats.into_message(0), number: self.next_number() }
    }

    fn send(&mut self, cx: &mut Context, proposer: &mut Proposer, route: Route, request: Request) {
        let Route::Peer(leader) = route else { return proposer.enqueue(request) };
        let Request { conn, msg: message, number } = request;
        self.introduce(cx, leader, conn);
        let term = cx.services.mon.term.number;
        cx.send(leader, Forward { session: conn.0, number, term, message }.into_message(0));
    }

    /// Describes a session to the leader, once.
    fn introduce(&mut self, cx: &mut Context, leader: ConnId, conn: ConnId) {
        if let Some(session) = cx.sessions.get(&conn)
            && self.introduced.insert(conn)
        {
            cx.send(leader, super::callers::describe(conn, session).into_message(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::context::tests::{context, session};
    use super::super::proposer::Held;
    use super::super::proposer::tests::ping;
    use super::*;
    use types::EntityKind;

    /// A monitor without a leader, and one request of each of three sessions.
    fn three_requests() -> (Context, Proposer, Forwarder) {
        let (mut cx, mut proposer, mut forwarder) =
            (context(), Proposer::default(), Forwarder::default());
        for id in 1..=3 {
            let conn = session(&mut cx, id, EntityKind::Client);
            forwarder.submit(&mut cx, &mut proposer, conn, ping(), 0);
        }
        (cx, proposer, forwarder)
    }

    fn queued(cx: &Context, proposer: &mut Proposer) -> Vec<u64> {
        std::iter::from_fn(|| proposer.next_request(cx, |_| true)).map(|r| r.number).collect()
    }

    #[test]
    fn a_request_is_retried_unless_it_is_complete_or_in_flight() {
        let (mut cx, mut proposer, mut forwarder) = three_requests();
        assert!(queued(&cx, &mut proposer).is_empty());
        assert_eq!(forwarder.review_role(&mut cx), Some(Role::Leader));
        forwarder.send_requests(&mut cx, &mut proposer);
        assert_eq!(queued(&cx, &mut proposer), [1, 2, 3]);
        forwarder.on_done(&mut cx, ConnId(1), 1);
        cx.services.osd.edit().flags ^= maps::map_flags::NOOUT;
        proposer.hold(&cx, ConnId(2), Held::Done(2));
        proposer.propose(&mut cx).unwrap();
        forwarder.retry(&mut proposer);
        assert_eq!(forwarder.unsent, [3].into());
        proposer.take_in_flight();
        forwarder.retry(&mut proposer);
        assert_eq!(forwarder.unsent, [2, 3].into());
    }

    #[test]
    fn without_a_leader_requests_time_out_before_subscriptions() {
        let (mut cx, _, mut forwarder) = three_requests();
        forwarder.on_session_closed(&mut cx, ConnId(2));
        let timed_out = [2, 3, 10].map(|seconds| {
            let now = Instant::ZERO + Duration::from_secs(seconds);
            let conns = forwarder.timed_out(now, Duration::ZERO, None, [ConnId(9)].into_iter());
            conns.iter().map(|conn| conn.0).collect::<Vec<_>>()
        });
        assert_eq!(timed_out, [vec![], vec![1, 3], vec![1, 3, 9]]);
    }

    #[test]
    fn in_stretch_mode_subscribers_are_sent_away_after_two_seconds() {
        let mut forwarder = Forwarder::default();
        let counts = [1999, 2000].map(|millis| {
            let now = Instant::ZERO + Duration::from_millis(millis);
            forwarder
                .timed_out(now, Duration::ZERO, Some(Phase::Healthy), [ConnId(9)].into_iter())
                .len()
        });
        assert_eq!(counts, [0, 1]);
    }

    #[test]
    fn a_reply_waits_until_its_entry_is_committed_here() {
        let (mut cx, mut proposer, mut forwarder) = three_requests();
        let reply = Forwarded { session: 1, number: 1, committed: 1, message: Some(ping()) };
        forwarder.on_forwarded(&mut cx, reply);
        assert_eq!(forwarder.early.len(), 1);
        cx.services.osd.edit().flags ^= maps::map_flags::NOOUT;
        proposer.propose(&mut cx).unwrap();
        cx.log.persisted(cx.now.mono, 1, Ok(()), &mut cx.fx).unwrap();
        forwarder.release_replies(&mut cx);
        assert!(forwarder.early.is_empty());
    }
}
