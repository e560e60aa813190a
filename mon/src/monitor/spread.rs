//! New maps go to OSDs one after the other, at a bounded rate.
//!
//! When 10,000 OSDs boot, each has to hear of all others: 10 GB, encrypted for each session. Sent at once, that would be
//! the monitor's memory and many seconds without a commit. An OSD whose turn comes late gets several epochs in one
//! message, or has got them from a peer meanwhile. A cluster of some hundred OSDs never waits here for a small epoch.

use super::{Fx, Monitor};
use std::time::Duration;
use types::Epoch;
use types::time::Now;

const BYTES_PER_SECOND: f64 = 200e6;
/// The cost of a message beside its maps, as bytes.
const MESSAGE_BYTES: usize = 2000;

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
                let bytes = (message.front.len() + MESSAGE_BYTES) as f64;
                self.spread.pay(now.mono, Duration::from_secs_f64(bytes / BYTES_PER_SECOND));
                self.send(now, conn, message, fx);
            }
        }
    }
}
