//! The messages about PGs that wait for a session with one OSD, or for room in its send queue.

use messenger::message::Message;
use messenger::messages::internal::kind;
use std::collections::VecDeque;
use types::PgId;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    messages: VecDeque<(PgId, Message)>,
    /// The sum of their [`charge`]s.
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
    pub fn push(&mut self, pg: PgId, message: Message, bytes_max: usize) -> bool {
        self.bytes += charge(&message);
        self.messages.push_back((pg, message));
        self.bytes <= bytes_max
    }

    pub fn first(&self) -> Option<(PgId, usize)> {
        self.messages.front().map(|(pg, message)| (*pg, bytes_of(message)))
    }

    pub fn pop(&mut self) -> Option<Message> {
        let (_, message) = self.messages.pop_front()?;
        self.bytes -= charge(&message);
        Some(message)
    }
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
}
