//! Decides whether a leader or candidate may ask for leases.
//!
//! A lease binds the member that grants it, and OmniPaxos never tells a leader to step down. A leader that has lost its
//! majority would renew the leases of the members that it still reaches, and so keep them from every other majority.
//!
//! Support ages in rounds and not in time, so that a leader which has stalled asks again at once.

use messenger::messages::quorum::{Ballot, LogBody};
use std::collections::BTreeMap;

/// How many rounds a member's support counts.
const ROUNDS: u32 = 5;

#[derive(Debug, Default)]
pub struct Support {
    /// The rounds that are left for each member that follows this one's ballot, or is free to.
    members: BTreeMap<u64, u32>,
}

impl Support {
    /// Notes a message to the member whose ballot is `own`.
    pub fn on_message(&mut self, own: Ballot, from: u64, body: &LogBody) {
        let supports = match *body {
            LogBody::Promise { ballot, .. } | LogBody::Lease { ballot, .. } => ballot == own,
            LogBody::HeartbeatReply { leader, .. } => leader <= own,
            _ => false,
        };
        self.members.extend(supports.then_some((from, ROUNDS)));
    }

    pub fn on_round(&mut self) {
        self.members.retain(|_, rounds| {
            *rounds -= 1;
            *rounds > 0
        });
    }

    /// The number of other members that support this one.
    pub fn count(&self) -> usize {
        self.members.len()
    }
}
