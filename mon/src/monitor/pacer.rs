//! A pacer serves sessions round robin at a bounded rate. Work for thousands of OSDs at once would cost a monitor its lease.

use std::collections::BTreeSet;
use std::time::Duration;
use types::Instant;
use types::node::ConnId;

/// The most work that is done without a pause.
const BURST: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// The sessions that wait.
    waiting: BTreeSet<ConnId>,
    /// The ID from which the next session is sought.
    cursor: u64,
    /// When the work done so far is within the rate.
    paid_at: Instant,
}

impl Pacer {
    pub fn add(&mut self, conn: ConnId) {
        self.waiting.insert(conn);
    }
    pub fn waits(&self, conn: ConnId) -> bool {
        self.waiting.contains(&conn)
    }
    pub fn next_deadline(&self) -> Instant {
        if self.waiting.is_empty() { Instant::NEVER } else { self.paid_at }
    }
    pub fn next(&mut self, now: Instant) -> Option<ConnId> {
        if self.paid_at > now + BURST {
            return None;
        }
        let conn = *self.waiting.range(ConnId(self.cursor)..).next().or(self.waiting.first())?;
        self.cursor = conn.0.wrapping_add(1);
        self.waiting.take(&conn)
    }
    pub fn pay(&mut self, now: Instant, takes: Duration) {
        self.paid_at = self.paid_at.max(now) + takes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costly_work_is_done_in_small_bursts_and_no_session_is_skipped() {
        let mut pacer = Pacer::default();
        let mut round = |micros| {
            (0..7).for_each(|conn| pacer.add(ConnId(conn)));
            let (now, mut served) = (pacer.next_deadline(), Vec::new());
            while let Some(conn) = pacer.next(now) {
                pacer.pay(now, Duration::from_micros(micros));
                served.push(conn.0);
            }
            served
        };
        assert_eq!([4000; 3].map(&mut round), [[0, 1, 2], [3, 4, 5], [6, 0, 1]]);
        assert_eq!(round(10).len(), 7);
    }
}
