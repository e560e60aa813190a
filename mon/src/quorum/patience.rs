//! Decides how long a member waits for its leader before it stands for election.
//!
//! OmniPaxos alone stands after two missed heartbeats. If a request makes every leader miss them, each election interrupts
//! it and the next leader starts it again. So a member waits until the lease that it granted has ended, and longer if a
//! leader has recently been silent and then turned out to be alive.

use super::ROUND;
use super::lease::LEASE;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Instant;

/// A longer silence counts as a failure. This bounds the delay of a failover.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long a silence is remembered.
const MEMORY: Duration = Duration::from_secs(30);
/// A leader that reports this often in a row that it has no majority gets no more time.
const DOUBTS_MAX: u32 = 5;

#[derive(Debug, Default)]
pub struct Patience {
    /// When each member was last heard, if it or this member was the leader then.
    heard: BTreeMap<u64, Instant>,
    /// The longest recent silence, and when it is forgotten.
    silence: (Duration, Instant),
    lease_granted_at: Option<Instant>,
    doubts: u32,
}

impl Patience {
    /// Notes a message. `involves_leader` is whether its sender or this member leads.
    pub fn on_message(&mut self, now: Instant, from: u64, involves_leader: bool) {
        let silence = self.heard.remove(&from).map_or(Duration::ZERO, |before| now.since(before));
        if (LEASE - ROUND..=SILENCE_MAX).contains(&silence) {
            self.silence = (silence.max(self.extra(now)), now + MEMORY);
        }
        self.heard.extend(involves_leader.then_some((from, now)));
    }

    /// The member may have restarted, so its silence says nothing about its speed.
    pub fn on_reconnected(&mut self, member: u64) {
        self.heard.remove(&member);
    }

    pub fn on_lease_granted(&mut self, now: Instant) {
        self.lease_granted_at = Some(now);
    }

    pub fn on_leader_heartbeat(&mut self, has_majority: bool) {
        self.doubts = if has_majority { 0 } else { self.doubts.saturating_add(1) };
    }

    /// Whether this member still waits for its leader at that time.
    pub fn waits(&self, at: Instant) -> bool {
        let is_recent = |granted: Instant| at < granted + LEASE + self.extra(at);
        self.doubts < DOUBTS_MAX && self.lease_granted_at.is_some_and(is_recent)
    }

    fn extra(&self, now: Instant) -> Duration {
        let (silence, until) = self.silence;
        if now < until { silence } else { Duration::ZERO }
    }
}
