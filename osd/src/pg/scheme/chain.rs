//! Chain replication: each OSD sends a write to the next one, beginning with the primary and continuing in the order of
//! the acting set. The last one is the tail, which replies as it does in splay replication.

use super::splay::Splay;
use super::{Mapping, Replicas, Scheme};
use std::time::Duration;
use types::{Instant, OsdId};

/// How long a chain may relay nothing before the primary sends its writes directly.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Chain;

impl Scheme for Chain {
    fn receivers(&self, mapping: &Mapping, osd: OsdId) -> Replicas {
        let passed = match mapping.acting.iter().position(|member| member.osd == osd) {
            _ if mapping.primary == Some(osd) => 0,
            Some(index) => Replicas::MAX >> (31 - index),
            None => Replicas::MAX,
        };
        let later = mapping.replicas() & !passed;
        // This keeps only the lowest bit.
        later.isolate_lowest_one()
    }

    fn tail(&self, mapping: &Mapping) -> Option<OsdId> {
        Splay.tail(mapping)
    }
}

/// Notices on the primary that a chain has stalled. A replica does not keep what it relays, so after a lost session
/// between two replicas the primary has to repeat the writes.
#[derive(Debug, Clone, Default)]
pub struct Watchdog(Option<(u64, Instant)>);

impl Watchdog {
    /// `oldest` is the version of the oldest write that the first replica has and a later one does not.
    pub fn has_stalled(&mut self, now: Instant, oldest: Option<u64>) -> bool {
        let unchanged = self.0.filter(|(version, _)| Some(*version) == oldest);
        self.0 = unchanged.or(oldest.map(|version| (version, now)));
        self.0.is_some_and(|(_, since)| now >= since + STALL_TIMEOUT)
    }
}
