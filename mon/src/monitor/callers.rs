//! The leader's end of forwarding. A session at another monitor, a *caller*, is registered like a local one, under an ID
//! that no connection has.

use crate::session::Session;
use messenger::Message;
use messenger::messages::quorum::{Caller, Forward};
use messenger::table::{PeerInfo, Policy};
use std::collections::{BTreeMap, BTreeSet};
use types::bound::Bound;
use types::node::ConnId;

/// Set in the IDs of callers. Neither the driver nor the messenger makes such IDs.
const REMOTE: u64 = 1 << 62;

/// Whether a session is one of another monitor.
pub fn is_remote(conn: ConnId) -> bool {
    !conn.is_accepted() && conn.0 & REMOTE != 0
}

/// A request for the leader.
#[derive(Clone)]
pub struct Request {
    pub conn: ConnId,
    pub msg: Message,
    /// Its number at the monitor that has the session.
    pub number: u64,
}

/// The number of requests that are remembered for each monitor.
const SEEN_MAX: Bound = Bound { name: "mon.forwarded_requests", value: 1 << 14, least: 8 };

/// The numbers of the requests from one monitor. It resends incomplete requests with their old numbers, so these may
/// arrive after newer ones.
#[derive(Default)]
struct Seen(BTreeSet<u64>);

impl Seen {
    /// Whether the request is new.
    fn note(&mut self, number: u64) -> bool {
        let is_new = self.0.insert(number);
        if SEEN_MAX.is_exceeded_by(self.0.len()) {
            self.0.pop_first();
        }
        is_new
    }
}

/// The connection with a monitor, and the number of a session there.
type Origin = (ConnId, u64);

#[derive(Default)]
pub struct Callers {
    origins: BTreeMap<ConnId, Origin>,
    ids: BTreeMap<Origin, ConnId>,
    last: u64,
    /// Each other monitor's requests in this term, so that duplicates are dropped.
    seen: BTreeMap<ConnId, Seen>,
    /// Requests of each other monitor that have not been taken yet.
    arrived: BTreeMap<ConnId, Vec<Forward>>,
}

impl Callers {
    /// Returns the ID that a session has here.
    pub fn add(&mut self, origin: Origin) -> ConnId {
        let id = *self.ids.entry(origin).or_insert_with(|| {
            self.last += 1;
            ConnId(REMOTE | self.last)
        });
        self.origins.insert(id, origin);
        id
    }

    pub fn origin_of(&self, id: ConnId) -> Option<Origin> {
        self.origins.get(&id).copied()
    }

    pub fn remove(&mut self, origin: Origin) -> Option<ConnId> {
        let id = self.ids.remove(&origin)?;
        self.origins.remove(&id);
        Some(id)
    }

    /// Forgets the sessions and requests of the monitors that `is_gone` names. Returns the sessions.
    pub fn remove_all(&mut self, is_gone: impl Fn(ConnId) -> bool) -> Vec<ConnId> {
        self.seen.retain(|peer, _| !is_gone(*peer));
        self.arrived.retain(|peer, _| !is_gone(*peer));
        self.ids.retain(|(peer, _), _| !is_gone(*peer));
        self.origins.extract_if(.., |_, (peer, _)| is_gone(*peer)).map(|(id, _)| id).collect()
    }

    pub fn on_forward(&mut self, peer: ConnId, forward: Forward) {
        self.arrived.entry(peer).or_default().push(forward);
    }

    pub fn has_arrived(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// The requests of a monitor that are to be carried out. Those of an earlier term or an unknown session do not count as
    /// seen: with each term a monitor sends its sessions and open requests again.
    pub fn take(&mut self, peer: ConnId, term: u32) -> Vec<Request> {
        let arrived = self.arrived.remove(&peer).unwrap_or_default().into_iter();
        let current = arrived.filter(|forward| forward.term == 0 || forward.term >= term);
        let new = current.filter_map(|Forward { session, number, message, .. }| {
            let conn = *self.ids.get(&(peer, session))?;
            self.seen.entry(peer).or_default().note(number).then_some(Request {
                conn,
                msg: message,
                number,
            })
        });
        new.collect()
    }
}

/// How a monitor describes one of its sessions to the leader.
pub fn describe(conn: ConnId, session: &Session) -> Caller {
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

/// The inverse of [`describe`].
pub fn peer_info(caller: Caller) -> PeerInfo {
    PeerInfo {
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
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::TypedMessage;
    use messenger::messages::quorum::StateRequest;

    const ORIGIN: Origin = (ConnId(1), 7);
    const TERM: u32 = 2;

    fn arrive(callers: &mut Callers, number: u64, term: u32) {
        let message = StateRequest { offset: 0 }.into_message(0);
        callers.on_forward(ORIGIN.0, Forward { session: ORIGIN.1, number, term, message });
    }

    fn taken(callers: &mut Callers) -> Vec<u64> {
        callers.take(ORIGIN.0, TERM).iter().map(|request| request.number).collect()
    }

    #[test]
    fn a_request_is_taken_once_also_behind_a_later_one() {
        let mut callers = Callers::default();
        callers.add(ORIGIN);
        [5, 4, 5, 4, 6].into_iter().for_each(|number| arrive(&mut callers, number, TERM));
        assert_eq!(taken(&mut callers), [5, 4, 6]);
    }

    #[test]
    fn a_request_whose_session_was_forgotten_is_taken_when_it_comes_again() {
        let mut callers = Callers::default();
        let before = callers.add(ORIGIN);
        assert_eq!(callers.remove_all(|_| true), [before]);
        arrive(&mut callers, 5, TERM);
        assert!(taken(&mut callers).is_empty());
        callers.add(ORIGIN);
        arrive(&mut callers, 5, TERM);
        assert_eq!(taken(&mut callers), [5]);
    }

    #[test]
    fn a_request_whose_session_has_ended_meanwhile_is_dropped() {
        let mut callers = Callers::default();
        callers.add(ORIGIN);
        arrive(&mut callers, 5, TERM);
        callers.remove(ORIGIN);
        assert!(taken(&mut callers).is_empty());
    }

    #[test]
    fn a_request_of_an_earlier_term_counts_only_if_it_is_sent_again() {
        let mut callers = Callers::default();
        callers.add(ORIGIN);
        for (number, term) in [(4, TERM - 1), (5, TERM - 1), (5, TERM), (6, 0)] {
            arrive(&mut callers, number, term);
        }
        assert_eq!(taken(&mut callers), [5, 6]);
    }
}
