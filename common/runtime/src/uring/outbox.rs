//! Decides when the connections that have something to send do so.
//!
//! A send costs both ends more than a small request does. With many clients, a turn has only a few replies for each, because
//! the device completes their requests in its own order. So a core that is behind with its completions collects the replies
//! of a few turns. One that has caught up sends at once.

use types::node::ConnId;

/// The further turns for which a send may wait.
const HELD_TURNS_MAX: u32 = 3;
/// Sends of this mean size cost little beside their bytes.
const LARGE_BYTES: usize = 32 << 10;

#[derive(Debug, Default)]
pub(super) struct Outbox {
    pub conns: Vec<ConnId>,
    bytes: usize,
    held_turns: u32,
}

impl Outbox {
    /// A connection without a send in flight has got `bytes`. `is_first` says that it had none before.
    pub fn add(&mut self, conn: ConnId, bytes: usize, is_first: bool) {
        self.conns.extend(is_first.then_some(conn));
        self.bytes += bytes;
    }

    /// Ends a turn, and returns whether its sends are due. `is_behind` says whether the next turn has completions already.
    pub fn end_turn(&mut self, is_behind: bool) -> bool {
        let is_scattered = self.conns.len() > 1 && self.bytes < self.conns.len() * LARGE_BYTES;
        let is_held = is_scattered && self.held_turns < HELD_TURNS_MAX && is_behind;
        (self.held_turns, self.bytes) =
            if is_held { (self.held_turns + 1, self.bytes) } else { (0, 0) };
        !is_held
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns_until_sent(conns: u64, bytes: usize, is_behind: bool) -> usize {
        let mut outbox = Outbox::default();
        (0..conns).for_each(|conn| outbox.add(ConnId(conn), bytes, true));
        (1..10).find(|_| outbox.end_turn(is_behind)).unwrap()
    }

    #[test]
    fn only_small_sends_to_several_connections_wait_and_only_while_the_core_is_behind() {
        assert_eq!(turns_until_sent(5, 8192, true), 4);
        assert_eq!(turns_until_sent(5, 8192, false), 1);
        assert_eq!(turns_until_sent(1, 8192, true), 1);
        assert_eq!(turns_until_sent(5, 65536, true), 1);
    }
}
