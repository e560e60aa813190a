//! Sessions at other monitors, as the leader knows them.

use std::collections::{BTreeMap, BTreeSet};
use types::node::ConnId;

/// In ids of sessions at other monitors. Neither the driver nor the messenger makes such ids.
const REMOTE: u64 = 1 << 62;

/// Whether a session is one of another monitor.
pub(super) fn is_remote(conn: ConnId) -> bool {
    !conn.is_accepted() && conn.0 & REMOTE != 0
}

/// Requests that are remembered of each monitor.
const SEEN_MAX: usize = 1 << 14;

/// Numbers of requests that came from one monitor. It sends those again whose fate it does not know, with their
/// old numbers, behind newer ones that the leader may have.
#[derive(Default)]
struct Seen(BTreeSet<u64>);

impl Seen {
    /// Whether the request is new.
    fn note(&mut self, number: u64) -> bool {
        let is_new = self.0.insert(number);
        if self.0.len() > SEEN_MAX {
            self.0.pop_first();
        }
        is_new
    }
}

/// The connection with a monitor, and the number of a session there.
type Origin = (ConnId, u64);

#[derive(Default)]
pub(super) struct Callers {
    origins: BTreeMap<ConnId, Origin>,
    ids: BTreeMap<Origin, ConnId>,
    last: u64,
    /// Requests of each other monitor in this term: what comes again is dropped.
    seen: BTreeMap<ConnId, Seen>,
}

impl Callers {
    /// The id that a session has here.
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
        self.ids.retain(|(peer, _), _| !is_gone(*peer));
        self.origins.extract_if(.., |_, (peer, _)| is_gone(*peer)).map(|(id, _)| id).collect()
    }

    /// The session of a request that is to be carried out. One of an unknown session does not count as seen: a monitor
    /// forgets sessions when it begins to lead, and both come again with its term.
    pub fn take(&mut self, origin: Origin, number: u64) -> Option<ConnId> {
        let id = *self.ids.get(&origin)?;
        self.seen.entry(origin.0).or_default().note(number).then_some(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: Origin = (ConnId(1), 7);

    #[test]
    fn a_request_is_taken_once_also_behind_a_later_one() {
        let mut callers = Callers::default();
        callers.add(ORIGIN);
        let taken = [5, 4, 5, 4, 6].map(|number| callers.take(ORIGIN, number).is_some());
        assert_eq!(taken, [true, true, false, false, true]);
    }

    #[test]
    fn a_request_whose_session_was_forgotten_is_taken_when_it_comes_again() {
        let mut callers = Callers::default();
        let before = callers.add(ORIGIN);
        assert_eq!(callers.remove_all(|_| true), [before]);
        assert_eq!(callers.take(ORIGIN, 5), None);
        let id = callers.add(ORIGIN);
        assert_eq!(callers.take(ORIGIN, 5), Some(id));
    }
}
