//! Read barriers: how a monitor that does not lead avoids serving stale maps, keys and configuration.
//!
//! A change is acknowledged when a majority has it, so any other monitor may lack it for a long time. Before such a
//! monitor answers a read from its own state, it asks the leader for the index of the last committed entry, and
//! applies the log up to there (Raft's "read index"). All reads of a turn share one barrier. The leader never waits
//! for a follower, so a slow monitor delays only its own clients.

use messenger::Message;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::Instant;
use types::bound::Bound;
use types::node::{ConnId, Input};

/// The session that barriers name when they are forwarded. No connection has this ID.
pub const SESSION: u64 = 0;
/// Barriers that are remembered. A later barrier can stand in for an earlier one.
const IN_FLIGHT_MAX: Bound = Bound { name: "mon.barriers", value: 256, least: 2 };
/// How long a handshake waits for its barrier: longer than an election, and shorter than the 3 s after which librados
/// gives up a connection for `ceph tell`.
const PROOF_PATIENCE: Duration = Duration::from_millis(1500);
/// How long any other read waits.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long a connection that was authenticated without a barrier stays open.
const UNCONFIRMED_LIFETIME: Duration = Duration::from_secs(30);

/// Numbers the barriers of one monitor. The default has always passed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Serial(u64);

/// What waits for a barrier.
pub enum Read {
    /// Bytes with which a client proves its key.
    Proof(Input<()>),
    /// The session's subscriptions.
    Subscriptions,
    /// A request, and its share of the receive budget.
    Request(Message, usize),
}

struct HeldRead {
    barrier: Serial,
    since: Instant,
    conn: ConnId,
    read: Read,
}

struct Barrier {
    serial: Serial,
    /// The number of the forwarded request.
    number: u64,
    sent_at: Instant,
    /// The leader's reply.
    index: Option<u64>,
}

#[derive(Default)]
pub struct Barriers {
    sent: Serial,
    passed: Serial,
    is_due: bool,
    in_flight: VecDeque<Barrier>,
    /// The barrier that began when the latest connection was accepted. It overlaps with the handshake.
    of_accept: Serial,
    held: Vec<HeldRead>,
    /// Connections that were authenticated without a barrier, and when they are closed.
    unconfirmed: BTreeMap<ConnId, Instant>,
}

impl Barriers {
    /// Asks for a barrier that covers everything acknowledged until now.
    pub fn begin(&mut self) -> Serial {
        self.is_due = true;
        Serial(self.sent.0 + 1)
    }

    pub fn on_accepted(&mut self) {
        self.of_accept = self.begin();
    }

    /// The barrier for which handshakes wait.
    pub fn of_accept(&self) -> Serial {
        self.of_accept
    }

    pub fn has_passed(&self, barrier: Serial) -> bool {
        barrier <= self.passed
    }

    /// Whether the monitor has every entry that was committed before its process started.
    pub fn has_passed_any(&self) -> bool {
        self.passed > Serial::default()
    }

    pub fn hold(&mut self, now: Instant, barrier: Serial, conn: ConnId, read: Read) {
        self.held.push(HeldRead { barrier, since: now, conn, read });
    }

    /// Whether a barrier has to be sent to the leader.
    pub fn is_due(&self) -> bool {
        self.is_due
    }

    pub fn on_sent(&mut self, now: Instant, number: u64) {
        (self.sent, self.is_due) = (Serial(self.sent.0 + 1), false);
        if IN_FLIGHT_MAX.is_reached_by(self.in_flight.len()) {
            self.in_flight.pop_back();
        }
        self.in_flight.push_back(Barrier { serial: self.sent, number, sent_at: now, index: None });
    }

    pub fn on_reply(&mut self, number: u64, index: u64) {
        if let Some(barrier) = self.in_flight.iter_mut().find(|barrier| barrier.number == number) {
            barrier.index = Some(index);
        }
    }

    /// Starts again with another leader, or on a new session with the same one.
    pub fn restart(&mut self) {
        self.in_flight.clear();
        self.is_due = true;
    }

    /// The monitor has applied the log up to `committed`. Returns the reads that may be answered now.
    pub fn pass(&mut self, committed: u64) -> Vec<(ConnId, Read)> {
        let is_reached = |barrier: &Barrier| barrier.index.is_some_and(|index| index <= committed);
        let Some(last) = self.in_flight.iter().rposition(is_reached) else { return Vec::new() };
        let passed = self.in_flight[last].serial;
        self.passed = passed;
        self.in_flight.drain(..=last);
        self.take(|held| held.barrier <= passed)
    }

    /// The monitor leads, so its state is the newest. Returns all reads.
    pub fn pass_all(&mut self) -> Vec<(ConnId, Read)> {
        (self.sent, self.is_due) = (Serial(self.sent.0 + 1), false);
        self.passed = self.sent;
        self.in_flight.clear();
        self.take(|_| true)
    }

    /// For how long the oldest barrier has been open.
    pub fn lag(&self, now: Instant) -> Duration {
        self.in_flight.front().map_or(Duration::ZERO, |barrier| now.since(barrier.sent_at))
    }

    /// Returns the reads that have waited too long.
    pub fn expire(&mut self, now: Instant) -> Vec<(ConnId, Read)> {
        self.take(|held| match held.read {
            Read::Proof(_) => now >= held.since + PROOF_PATIENCE,
            _ => now >= held.since + PATIENCE,
        })
    }

    fn take(&mut self, is_taken: impl Fn(&HeldRead) -> bool) -> Vec<(ConnId, Read)> {
        self.held.extract_if(.., |held| is_taken(held)).map(|held| (held.conn, held.read)).collect()
    }

    pub fn set_unconfirmed(&mut self, now: Instant, conn: ConnId) {
        self.unconfirmed.insert(conn, now + UNCONFIRMED_LIFETIME);
    }

    pub fn is_unconfirmed(&self, conn: ConnId) -> bool {
        self.unconfirmed.contains_key(&conn)
    }

    /// Returns the unconfirmed connections that have to be closed.
    pub fn expire_unconfirmed(&mut self, now: Instant) -> Vec<ConnId> {
        self.unconfirmed.extract_if(.., |_, until| now >= *until).map(|(conn, _)| conn).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::ZERO;

    fn read(barriers: &mut Barriers, conn: u64) {
        let barrier = barriers.begin();
        barriers.hold(NOW, barrier, ConnId(conn), Read::Subscriptions);
    }

    fn passed(barriers: &mut Barriers, committed: u64) -> Vec<u64> {
        barriers.pass(committed).into_iter().map(|(conn, _)| conn.0).collect()
    }

    #[test]
    fn a_read_waits_for_a_barrier_that_was_sent_after_it_arrived() {
        let mut barriers = Barriers::default();
        read(&mut barriers, 1);
        barriers.on_sent(NOW, 70);
        read(&mut barriers, 2);
        assert!(barriers.is_due() && passed(&mut barriers, 9).is_empty());
        barriers.on_reply(70, 10);
        assert!(passed(&mut barriers, 9).is_empty());
        assert_eq!(passed(&mut barriers, 10), [1]);
        barriers.on_sent(NOW, 71);
        barriers.on_reply(71, 10);
        assert_eq!(passed(&mut barriers, 10), [2]);
    }

    #[test]
    fn a_later_barrier_stands_in_for_those_that_were_lost() {
        let (mut barriers, count) = (Barriers::default(), 2 * IN_FLIGHT_MAX.value as u64);
        for number in 0..count {
            read(&mut barriers, number);
            barriers.on_sent(NOW, number);
        }
        barriers.on_reply(count - 1, 5);
        assert_eq!(passed(&mut barriers, 5), Vec::from_iter(0..count));
    }
}
