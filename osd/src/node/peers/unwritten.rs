//! The large messages of other OSDs whose data this core's stores have not written yet.
//!
//! They keep their part of the messenger's budgets. So a replica with a slow device stops reading, and the writes wait at their
//! primaries, which then stop reading from clients.

use crate::shard::Shard;
use std::collections::VecDeque;
use types::node::ConnId;

/// In the order of arrival: the session, the charge, and for each shard a token that follows the message's transactions.
#[derive(Debug, Default)]
pub struct Unwritten(VecDeque<(ConnId, usize, Vec<u64>)>);

impl Unwritten {
    /// Notes a message that has just been passed to its shard.
    pub fn add(&mut self, conn: ConnId, charge: usize, shards: &mut [Shard]) {
        let tokens = shards.iter_mut().map(|shard| shard.shared.store.take_token());
        self.0.push_back((conn, charge, tokens.collect()));
    }

    /// Removes the oldest message if its transactions are durable, and returns its session and its charge.
    pub fn pop_written(&mut self, shards: &[Shard]) -> Option<(ConnId, usize)> {
        let is_written = |(.., tokens): &mut (ConnId, usize, Vec<u64>)| {
            let mut all = shards.iter().zip(tokens.iter());
            all.all(|(shard, token)| shard.shared.store.is_durable_before(*token))
        };
        self.0.pop_front_if(is_written).map(|(conn, charge, _)| (conn, charge))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::tests::World;
    use messenger::messages::op::Op;
    use std::slice::{from_mut, from_ref};

    #[test]
    fn a_message_counts_until_it_is_durable_and_waits_for_no_later_one() {
        let (mut w, mut unwritten) = (World::new(), Unwritten::default());
        for tid in [1, 2] {
            w.settle();
            w.send(tid, "o", Op::write_full(vec![1; 4096].into()));
            unwritten.add(ConnId(tid), 7, from_mut(&mut w.shard));
        }
        let written = [(); 2].map(|()| unwritten.pop_written(from_ref(&w.shard)));
        assert_eq!(written, [Some((ConnId(1), 7)), None]);
        w.settle();
        assert_eq!(unwritten.pop_written(from_ref(&w.shard)), Some((ConnId(2), 7)));
    }
}
