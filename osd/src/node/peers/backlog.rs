//! The messages about PGs that wait for a session with one OSD, or for room in its send queue.

use messenger::message::Message;
use messenger::messages::internal::kind;
use std::collections::VecDeque;
use types::PgId;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    messages: VecDeque<(PgId, Message)>,
    /// The bytes of the pushed chunks among them.
    push_bytes: usize,
    /// The sum of the [`charge`]s of the others.
    bytes: usize,
}

pub(super) fn bytes_of(message: &Message) -> usize {
    message.front.len() + message.middle.len() + message.data.len()
}

/// Replicated writes are free. Their primary keeps them anyway, within the budget of its clients, and after a lost session it
/// sends all of them again at once. A bound would end that session too, and every later one.
fn charge(message: &Message) -> usize {
    if message.kind == kind::REP_OP { 0 } else { bytes_of(message) }
}

impl Backlog {
    /// Appends a message. Returns false if more than `bytes_max` wait then.
    ///
    /// Chunks and excerpts have a bound of their own, beyond which they are dropped. They are
    /// repeated anyway, and would end the next session too.
    pub fn push(&mut self, pg: PgId, message: Message, bytes_max: usize) -> bool {
        if is_repeated(&message) && self.push_bytes >= bytes_max {
            return true;
        }
        *self.counter_of(&message) += charge(&message);
        self.messages.push_back((pg, message));
        self.bytes <= bytes_max
    }

    pub fn first(&self) -> Option<(PgId, usize)> {
        self.messages.front().map(|(pg, message)| (*pg, bytes_of(message)))
    }

    pub fn pop(&mut self) -> Option<Message> {
        let (_, message) = self.messages.pop_front()?;
        *self.counter_of(&message) -= charge(&message);
        Some(message)
    }

    fn counter_of(&mut self, message: &Message) -> &mut usize {
        if is_repeated(message) { &mut self.push_bytes } else { &mut self.bytes }
    }
}

fn is_repeated(message: &Message) -> bool {
    matches!(message.kind, kind::PG_PUSH | kind::PG_EXCERPT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    #[test]
    fn all_messages_but_writes_are_bounded() {
        let (mut backlog, pg) = (Backlog::default(), PgId { pool: PoolId(1), seed: 0 });
        let of = |kind| Message { kind, front: vec![0; 100].into(), ..Message::default() };
        let fits = [0, kind::REP_OP, 0, kind::REP_OP].map(|kind| backlog.push(pg, of(kind), 250));
        assert_eq!(fits, [true; 4]);
        backlog.pop();
        assert_eq!([0, 0].map(|kind| backlog.push(pg, of(kind), 250)), [true, false]);
    }

    #[test]
    fn chunks_beyond_the_bound_are_dropped_and_leave_room_for_other_messages() {
        let (mut backlog, pg) = (Backlog::default(), PgId { pool: PoolId(1), seed: 0 });
        let of = |kind| Message { kind, front: vec![0; 100].into(), ..Message::default() };
        for _ in 0..2 {
            assert!((0..10).all(|_| backlog.push(pg, of(kind::PG_PUSH), 150)));
            assert!(backlog.push(pg, of(0), 150));
            let kinds = std::iter::from_fn(|| backlog.pop()).map(|message| message.kind);
            assert_eq!(Vec::from_iter(kinds), [kind::PG_PUSH, kind::PG_PUSH, 0]);
        }
    }
}
