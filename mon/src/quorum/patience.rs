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

/// The order in which members stand for election.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Candidacy {
    #[default]
    First,
    Second,
    /// It stands only if no other has won, because an unwanted leader is better than none.
    LastResort,
}

impl Candidacy {
    /// How much longer than the first ones it waits.
    fn delay(self) -> Option<Duration> {
        match self {
            Self::First => None,
            Self::Second => Some(ROUND * 3),
            Self::LastResort => Some(ROUND * 15),
        }
    }
}

#[derive(Debug, Default)]
pub struct Patience {
    pub candidacy: Candidacy,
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
        self.doubts < DOUBTS_MAX && self.is_recent(at, Duration::ZERO) || self.gives_way(at)
    }

    /// Whether this member leaves the election to better candidates at that time.
    pub fn gives_way(&self, at: Instant) -> bool {
        self.candidacy.delay().is_some_and(|delay| self.is_recent(at, delay))
    }

    fn is_recent(&self, at: Instant, delay: Duration) -> bool {
        self.lease_granted_at.is_some_and(|granted| at < granted + LEASE + self.extra(at) + delay)
    }

    fn extra(&self, now: Instant) -> Duration {
        let (silence, until) = self.silence;
        if now < until { silence } else { Duration::ZERO }
    }
}
