//! New maps go to OSDs one after the other, at a bounded rate.
//!
//! When 10,000 OSDs boot, each has to hear of all others: 10 GB, encrypted for each session. Sent at once, that would be
//! the monitor's memory and many seconds without a commit. An OSD whose turn comes late gets several epochs in one
//! message, or has got them from a peer meanwhile. A cluster of some hundred OSDs never waits here for a small epoch.

use super::{Fx, Monitor};
use std::collections::BTreeSet;
use std::time::Duration;
use types::node::ConnId;
use types::time::Now;
use types::{Epoch, Instant};

const BYTES_PER_SECOND: f64 = 200e6;
/// What is sent without a pause, as time at that rate.
const BURST: Duration = Duration::from_millis(10);
/// The cost of a message beside its maps, as bytes.
const MESSAGE_BYTES: usize = 2000;

#[derive(Debug, Default)]
pub(super) struct Spread {
    /// Sessions of OSDs that may lack a map. They take turns in a circle.
    behind: BTreeSet<ConnId>,
    turn: u64,
    /// When all that was sent is paid for.
    paid_at: Instant,
}

impl Spread {
    pub fn add(&mut self, conn: ConnId) {
        self.behind.insert(conn);
    }
    pub fn next_deadline(&self) -> Instant {
        if self.behind.is_empty() { Instant::NEVER } else { self.paid_at }
    }
    fn next(&mut self, now: Instant) -> Option<ConnId> {
        if self.paid_at > now + BURST {
            return None;
        }
        let conn = *self.behind.range(ConnId(self.turn)..).next().or(self.behind.first())?;
        self.turn = conn.0.wrapping_add(1);
        self.behind.take(&conn)
    }
    fn pay(&mut self, now: Instant, bytes: usize) {
        let takes = Duration::from_secs_f64((bytes + MESSAGE_BYTES) as f64 / BYTES_PER_SECOND);
        self.paid_at = self.paid_at.max(now) + takes;
    }
}

impl Monitor {
    pub(super) fn spread_maps(&mut self, now: Now, fx: &mut Fx) {
        while let Some(conn) = self.spread.next(now.mono) {
            let session = self.sessions.get_mut(conn);
            let Some(item) = session.and_then(|s| s.subscriptions.get_mut("osdmap")) else {
                continue;
            };
            let start = Epoch(item.start as u32);
            item.start = item.start.max(self.services.osd.next_epoch().0.into());
            for message in self.services.osd.messages_from(start) {
                self.spread.pay(now.mono, message.front.len());
                self.send(now, conn, message, fx);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_maps_go_to_few_at_a_time_and_no_osd_is_passed_over() {
        let mut spread = Spread::default();
        let mut epoch = |bytes| {
            (0..7).for_each(|conn| spread.add(ConnId(conn)));
            let (now, mut served) = (spread.next_deadline(), Vec::new());
            while let Some(conn) = spread.next(now) {
                spread.pay(now, bytes);
                served.push(conn.0);
            }
            served
        };
        assert_eq!([800_000; 3].map(&mut epoch), [[0, 1, 2], [3, 4, 5], [6, 0, 1]]);
        assert_eq!(epoch(300).len(), 7);
    }
}
