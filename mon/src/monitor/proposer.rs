//! Proposing: how the leader turns requests into log entries, and when their replies may leave.
//!
//! Requests that may change state are queued while an entry is in flight. At the end of a turn with an idle log they
//! run, and all their edits become one entry. Their replies are held until that entry is committed and its maps are
//! published, so that a client never sees an epoch before its map.
//!
//! Both the requests and the new OSDMap may take several turns. An entry counts as in flight while its map is drafted.

use super::callers::{Request, is_remote};
use super::context::Context;
use crate::log::LogError;
use crate::members::Members;
use crate::osd_service::{Drafting, OsdStoreError};
use messenger::Message;
use std::collections::VecDeque;
use types::OsdId;
use types::node::{ConnId, KvChange};

/// A reply that must not leave before the edits of its request are committed.
pub enum Held {
    Message(Message),
    /// The request of this number is complete.
    Done(u64),
    /// This reply and the next carry the epoch that includes their change, so they are encoded after the commit.
    PoolOp {
        result: i32,
        data: Option<bytes::Bytes>,
        tid: u64,
    },
    MarkedDown {
        osd: OsdId,
        tid: u64,
    },
}

pub type Replies = Vec<(ConnId, Held)>;

/// What became of the staged edits.
pub enum Staged {
    /// They cancel out, and these replies may leave at once.
    Nothing(Replies),
    /// The entry needs more turns.
    Unfinished,
    Proposed(Result<(), LogError>),
}

/// An entry that has not been proposed yet.
struct Unfinished {
    changes: Vec<KvChange>,
    members: Option<Members>,
    map: Option<Drafting>,
}

#[derive(Default)]
pub struct Proposer {
    queue: VecDeque<Request>,
    /// Replies that wait for the next entry.
    staged: Replies,
    /// Replies that wait for the entry in flight.
    in_flight: Replies,
    unfinished: Option<Unfinished>,
    /// How many more requests the next entry waits for. Later arrivals cannot postpone it.
    batch: usize,
}

impl Proposer {
    pub fn enqueue(&mut self, request: Request) {
        self.queue.push_back(request);
    }

    pub fn queued(&self) -> impl Iterator<Item = &Request> {
        self.queue.iter()
    }

    /// The oldest request that `may_run`, if the log is idle and the next entry has space for its lines of the cluster log.
    pub fn next_request(
        &mut self,
        cx: &Context,
        may_run: impl Fn(&Request) -> bool,
    ) -> Option<Request> {
        if !cx.log.is_idle() || cx.services.log.is_crowded() {
            return None;
        }
        let request = self.queue.remove(self.queue.iter().position(may_run)?);
        self.batch = self.batch.saturating_sub(1);
        request
    }

    /// Has the next entry wait for the requests that are queued now, unless it waits for earlier ones.
    pub fn begin_batch(&mut self) {
        if self.batch == 0 {
            self.batch = self.queue.len();
        }
    }

    pub fn is_in_batch(&self) -> bool {
        self.batch > 0
    }

    pub fn end_batch(&mut self) {
        self.batch = 0;
    }

    /// Holds a reply if there are uncommitted edits, which it may reflect. Otherwise returns it.
    pub fn hold(&mut self, cx: &Context, conn: ConnId, reply: Held) -> Option<Held> {
        if !cx.is_editing() {
            return Some(reply);
        }
        self.staged.push((conn, reply));
        None
    }

    /// Makes one entry of all staged edits, and proposes it if it is finished. This monitor leads, and the log is idle.
    pub fn propose(&mut self, cx: &mut Context) -> Result<Staged, OsdStoreError> {
        let members = cx.services.mon.take_members(cx.log.members());
        let (changes, map) = cx.services.stage(cx.now.wall);
        self.in_flight = std::mem::take(&mut self.staged);
        self.unfinished = Some(Unfinished { changes, members, map });
        cx.log.reserve();
        self.resume(cx)
    }

    pub fn is_unfinished(&self) -> bool {
        self.unfinished.is_some()
    }

    /// Works on the unfinished entry for one slice. This monitor leads.
    pub fn resume(&mut self, cx: &mut Context) -> Result<Staged, OsdStoreError> {
        let Some(mut entry) = self.unfinished.take() else {
            return Ok(Staged::Nothing(Vec::new()));
        };
        if let Some(map) = &mut entry.map {
            let Some(draft) = map.advance() else {
                self.unfinished = Some(entry);
                return Ok(Staged::Unfinished);
            };
            cx.services.osd.stage_draft(draft?, &mut entry.changes);
        }
        cx.log.end_reservation();
        let Unfinished { changes, members, .. } = entry;
        if changes.is_empty() && members.is_none() {
            return Ok(Staged::Nothing(self.take_in_flight()));
        }
        Ok(Staged::Proposed(cx.log.propose(cx.now.mono, changes, members, &mut cx.fx)))
    }

    /// Returns the replies of the entry in flight, which has been committed or lost.
    pub fn take_in_flight(&mut self) -> Replies {
        self.unfinished = None;
        std::mem::take(&mut self.in_flight)
    }

    /// Drops the replies for an entry that will not be proposed, because another monitor leads or has led.
    pub fn drop_staged(&mut self) {
        self.staged.clear();
    }

    /// Drops the queued requests of sessions at other monitors.
    pub fn drop_remote_requests(&mut self) {
        self.queue.retain(|request| !is_remote(request.conn));
    }

    /// Drops the queued requests of this monitor's own sessions. Returns the numbers of those that have run, and wait for an entry.
    pub fn drop_local_requests(&mut self) -> impl Iterator<Item = u64> {
        self.queue.retain(|request| is_remote(request.conn));
        self.in_flight.iter().chain(&self.staged).filter_map(|(conn, reply)| match reply {
            Held::Done(number) if !is_remote(*conn) => Some(*number),
            _ => None,
        })
    }
}

#[cfg(test)]
pub mod tests {
    use super::super::context::tests::context;
    use super::*;
    use maps::map_flags::NOOUT;
    use messenger::messages::{Ping, TypedMessage};

    const CONN: ConnId = ConnId(1);

    pub fn ping() -> Message {
        Ping { text: String::new() }.into_message(0)
    }

    #[test]
    fn a_reply_waits_for_the_entry_and_later_requests_for_an_idle_log() {
        let (mut cx, mut proposer) = (context(), Proposer::default());
        assert!(proposer.hold(&cx, CONN, Held::Done(1)).is_some());
        cx.services.osd.edit().flags ^= NOOUT;
        assert!(proposer.hold(&cx, CONN, Held::Done(2)).is_none());
        assert!(matches!(proposer.propose(&mut cx), Ok(Staged::Proposed(Ok(())))));
        proposer.enqueue(Request { conn: CONN, msg: ping(), number: 3 });
        assert!(proposer.next_request(&cx, |_| true).is_none());
        cx.log.persisted(cx.now.mono, 1, Ok(()), &mut cx.fx).unwrap();
        assert!(matches!(proposer.take_in_flight()[..], [(CONN, Held::Done(2))]));
        assert_eq!(proposer.next_request(&cx, |_| true).map(|request| request.number), Some(3));
    }

    #[test]
    fn edits_that_cancel_out_make_no_entry() {
        let (mut cx, mut proposer) = (context(), Proposer::default());
        cx.services.osd.edit();
        assert!(proposer.hold(&cx, CONN, Held::Done(1)).is_none());
        let staged = proposer.propose(&mut cx);
        assert!(matches!(staged, Ok(Staged::Nothing(replies)) if replies.len() == 1));
        assert!(cx.log.is_idle());
    }
}
