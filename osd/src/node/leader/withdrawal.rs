//! An OSD that is stuck or set aside has itself marked down, and keeps running.
//!
//! It first ends its reads on all cores and says so, so that no PG waits for its leases. It serves again only after
//! a new boot, which begins a new interval for all its PGs.

use messenger::messages::internal::MarkDown;
use std::time::Duration;
use types::{Epoch, Instant, OsdId};

/// The time for which the cores are waited for, and after which the request is repeated.
const PATIENCE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Withdrawal {
    /// The boot that ends.
    pub up_from: Epoch,
    /// The cores that may still serve reads.
    cores_left: u16,
    send_at: Instant,
}

impl Withdrawal {
    pub fn begin(now: Instant, up_from: Epoch, cores: u16) -> Self {
        Self { up_from, cores_left: cores, send_at: now + PATIENCE }
    }

    /// A core serves nothing more of the boot at `up_from`.
    pub fn on_withdrawn(&mut self, now: Instant, up_from: Epoch) {
        if up_from == self.up_from {
            self.cores_left -= 1;
            self.send_at = if self.cores_left == 0 { now } else { self.send_at };
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.send_at
    }

    pub fn take_request(&mut self, now: Instant, osd: OsdId, epoch: Epoch) -> Option<MarkDown> {
        if now < self.send_at {
            return None;
        }
        self.send_at = now + PATIENCE;
        // A stuck core may wake up and serve a read under its lease.
        Some(MarkDown { osd, epoch, up_from: self.up_from, dead: self.cores_left == 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_are_given_up_only_when_every_core_has_ended_its_reads() {
        let (start, boot) = (Instant::ZERO, Epoch(7));
        let mut withdrawal = Withdrawal::begin(start, boot, 2);
        let mut after = |now: Instant, up_from: Epoch| {
            withdrawal.on_withdrawn(now, up_from);
            withdrawal.take_request(now, OsdId(0), Epoch(9)).map(|request| request.dead)
        };
        assert_eq!(after(start, boot), None);
        assert_eq!(after(start + PATIENCE, Epoch(3)), Some(false));
        assert_eq!(after(start + PATIENCE, boot), Some(true));
    }
}
