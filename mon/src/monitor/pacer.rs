//! Sessions that take turns in a circle, at a bounded rate: work for thousands of OSDs at once would cost a monitor its lease.

use std::collections::BTreeSet;
use std::time::Duration;
use types::Instant;
use types::node::ConnId;

/// The cost of what is done without a pause.
const BURST: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// Sessions that wait for their turn.
    behind: BTreeSet<ConnId>,
    turn: u64,
    /// When all that was done is paid for.
    paid_at: Instant,
}

impl Pacer {
    pub fn add(&mut self, conn: ConnId) {
        self.behind.insert(conn);
    }
    pub fn waits(&self, conn: ConnId) -> bool {
        self.behind.contains(&conn)
    }
    pub fn next_deadline(&self) -> Instant {
        if self.behind.is_empty() { Instant::NEVER } else { self.paid_at }
    }
    pub fn next(&mut self, now: Instant) -> Option<ConnId> {
        if self.paid_at > now + BURST {
            return None;
        }
        let conn = *self.behind.range(ConnId(self.turn)..).next().or(self.behind.first())?;
        self.turn = conn.0.wrapping_add(1);
        self.behind.take(&conn)
    }
    pub fn pay(&mut self, now: Instant, takes: Duration) {
        self.paid_at = self.paid_at.max(now) + takes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costly_turns_go_to_few_at_a_time_and_none_is_passed_over() {
        let mut turns = Pacer::default();
        let mut round = |micros| {
            (0..7).for_each(|conn| turns.add(ConnId(conn)));
            let (now, mut served) = (turns.next_deadline(), Vec::new());
            while let Some(conn) = turns.next(now) {
                turns.pay(now, Duration::from_micros(micros));
                served.push(conn.0);
            }
            served
        };
        assert_eq!([4000; 3].map(&mut round), [[0, 1, 2], [3, 4, 5], [6, 0, 1]]);
        assert_eq!(round(10).len(), 7);
    }
}
