//! How a monitor that is far behind returns to monitors of release 0.4.0 or earlier.
//!
//! Such a leader would send all missing entries in one message, whatever their size. So the monitor stays out of elections
//! and asks for a new vote. That begins a new configuration, for which it fetches a snapshot in parts.

use crate::log::Log;
use messenger::messages::quorum::{LogBody, Standing};
use std::time::Duration;
use types::Instant;

/// The most entries that a monitor lets an earlier release send at once. It cannot know their size.
const LAG_MAX: u64 = 64;
/// After this long the monitor takes part anyway, because the others may have no majority without it.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Rejoin {
    /// The index that a monitor of an earlier release had when it connected.
    committed: u64,
    until: Instant,
}

impl Rejoin {
    /// Takes the first standing of a monitor of an earlier release.
    pub fn on_admitted(&mut self, now: Instant, log: &Log, theirs: &Standing) {
        if theirs.config == log.members().config && theirs.committed > self.committed {
            *self = Self { committed: theirs.committed, until: now + PATIENCE };
        }
    }

    pub fn is_wanted(&self, now: Instant, log: &Log) -> bool {
        now < self.until && self.committed > log.committed() + LAG_MAX
    }

    /// Whether a message is dropped. Messages of these kinds come again in each round.
    pub fn ignores(&self, now: Instant, log: &Log, body: &LogBody) -> bool {
        use LogBody::{HeartbeatReply, HeartbeatRequest, LeaseRequest, Prepare};
        self.is_wanted(now, log)
            && matches!(
                body,
                Prepare { .. }
                    | LeaseRequest { .. }
                    | HeartbeatRequest { .. }
                    | HeartbeatReply { .. }
            )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_monitor_that_is_far_behind_stays_out_and_not_for_long() {
        let log = Log::load(Default::default(), "a").unwrap();
        let until = Instant::ZERO + PATIENCE;
        let heartbeat = LogBody::HeartbeatRequest { round: 1 };
        let ignores = |committed, now| Rejoin { committed, until }.ignores(now, &log, &heartbeat);
        assert!(ignores(LAG_MAX + 1, Instant::ZERO));
        assert!(!ignores(LAG_MAX, Instant::ZERO));
        assert!(!ignores(LAG_MAX + 1, until));
    }
}
