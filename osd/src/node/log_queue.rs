//! Spreads the exchange of PG logs over turns, because a map makes many PGs peer at once.
//!
//! A message that waits is followed by the later ones for its PG. To the PG this is the same as a slow network.

use messenger::messages::peer::{Body, PeerMessage};
use std::collections::{BTreeMap, VecDeque};
use types::bound::Bound;
use types::{Instant, OsdId, PgId};

/// A turn takes no further log once it has handled this many entries.
const ENTRIES_PER_TURN: Bound = Bound { name: "osd.log_entries_per_turn", value: 2000, least: 4 };
/// What a request for a log counts as. It is the usual length of one.
const REQUEST_ENTRIES: usize = 1000;
/// These many bytes of executed requests count as one entry, which is about as long.
const EXECUTED_BYTES_PER_ENTRY: usize = 128;
/// With more messages than this in the queue, a turn takes as many as it needs to get below it.
const WAITING_MAX: Bound = Bound { name: "osd.queued_logs", value: 4096, least: 2 };

#[derive(Debug, Default)]
pub(super) struct LogQueue {
    waiting: VecDeque<(OsdId, PeerMessage)>,
    /// How many of those each PG has.
    counts: BTreeMap<PgId, usize>,
    /// The entries of this turn.
    spent: usize,
}

fn entries_of(body: &Body) -> usize {
    match body {
        Body::GetLog | Body::GetLogAndExecuted => REQUEST_ENTRIES,
        Body::Log { entries, executed, .. }
        | Body::Activate { entries, executed, .. }
        | Body::Follow { entries, executed, .. } => {
            entries.len() + executed.len() / EXECUTED_BYTES_PER_ENTRY
        }
        _ => 0,
    }
}

impl LogQueue {
    /// Counts a message for this turn. Returns false if it has to wait instead.
    #[inline]
    pub fn admit(&mut self, message: &PeerMessage) -> bool {
        let entries = entries_of(&message.body);
        let has_room = !ENTRIES_PER_TURN.is_reached_by(self.spent) && self.waiting.is_empty();
        let is_admitted = has_room || (entries == 0 && !self.counts.contains_key(&message.pg));
        if is_admitted {
            self.spent += entries;
        }
        is_admitted
    }

    /// Keeps a message that was not admitted.
    pub fn push(&mut self, from: OsdId, message: PeerMessage) {
        *self.counts.entry(message.pg).or_default() += 1;
        self.waiting.push_back((from, message));
    }

    /// Takes the message that has waited longest, if this turn has room for it.
    pub fn next(&mut self) -> Option<(OsdId, PeerMessage)> {
        if ENTRIES_PER_TURN.is_reached_by(self.spent)
            && !WAITING_MAX.is_exceeded_by(self.waiting.len())
        {
            return None;
        }
        let (from, message) = self.waiting.pop_front()?;
        self.spent += entries_of(&message.body);
        match self.counts.get_mut(&message.pg) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.counts.remove(&message.pg),
        }
        Some((from, message))
    }

    pub fn end_of_turn(&mut self) {
        self.spent = 0;
    }

    pub fn next_deadline(&self) -> Instant {
        if self.waiting.is_empty() { Instant::NEVER } else { Instant::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Epoch, PoolId};

    #[test]
    fn only_the_messages_of_its_own_pg_wait_behind_a_log() {
        let mut queue = LogQueue::default();
        let passes = |queue: &mut LogQueue, seed, body| {
            let message = PeerMessage { pg: PgId { pool: PoolId(1), seed }, epoch: Epoch(1), body };
            let is_admitted = queue.admit(&message);
            if !is_admitted {
                queue.push(OsdId(1), message);
            }
            is_admitted
        };
        assert_eq!(
            [0, 1, 2].map(|seed| passes(&mut queue, seed, Body::GetLog)),
            [true, true, false]
        );
        assert_eq!([1, 2].map(|seed| passes(&mut queue, seed, Body::Query)), [true, false]);
        assert!(queue.next().is_none());
        queue.end_of_turn();
        assert!(matches!(queue.next().unwrap().1.body, Body::GetLog));
        assert!(!passes(&mut queue, 2, Body::Activated));
        assert_eq!(std::iter::from_fn(|| queue.next()).count(), 2);
        assert!(queue.counts.is_empty());
    }
}
