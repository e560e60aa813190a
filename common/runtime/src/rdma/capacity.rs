//! The sizes of a core's queues, and the number of connections that fit in them.
//!
//! A completion queue that overflows is lost, and a failed queue pair completes every request. So the queue has an entry
//! for each request that can be posted. Connections share most of those, and each has only one send and one read for itself.

use super::loans::LOANS_MAX;
use super::verbs::Limits;

/// The sends and the reads that a core's connections compete for.
pub const SENDS_SHARED: u32 = 256;
pub const READS_SHARED: u32 = 256;
/// The buffers in a shared receive queue beyond the peers' credits. A connection that has just ended may still hold some.
pub const SPARE_RECEIVES: u32 = 64;
/// The shared receive queue grows up to the credits of this many connections.
const FULLY_BUFFERED: u32 = 256;
/// The usual length of the completion queue, which takes 2 MiB on ConnectX.
const COMPLETIONS: u32 = (1 << 15) - 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    pub connections: u32,
    pub completions: u32,
    /// The receive buffers of all connections.
    pub receives: u32,
}

impl Capacity {
    pub fn new(limits: &Limits, credits: u32) -> Self {
        let wanted = FULLY_BUFFERED * credits + SPARE_RECEIVES;
        let shared = limits.shared_receives.map(|max| wanted.min(max).min(limits.completions / 2));
        let fixed = SENDS_SHARED + READS_SHARED + 2 * LOANS_MAX + shared.unwrap_or(0);
        let each = 2 + if shared.is_some() { 0 } else { credits };
        let needed = 2 * fixed + FULLY_BUFFERED * each;
        let completions = needed.max(COMPLETIONS).min(limits.completions);
        let connections = (completions.saturating_sub(fixed) / each).min(limits.queue_pairs);
        Self { connections, completions, receives: shared.unwrap_or(connections * credits) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_connections_share_the_buffers_of_a_few() {
        let card = Limits {
            completions: 1 << 22,
            queue_pairs: 1 << 17,
            shared_receives: Some(32_767),
            ..Limits::default()
        };
        let usual = Capacity { connections: 13_023, completions: 32_767, receives: 4160 };
        assert_eq!(Capacity::new(&card, 16), usual);
        assert!(Capacity::new(&card, 1024).connections > 13_000);
        let connections = |card| Capacity::new(&card, 16).connections;
        assert_eq!(connections(Limits { queue_pairs: 500, ..card }), 500);
        assert_eq!(connections(Limits { shared_receives: None, ..card }), 1678);
        assert_eq!(connections(Limits { completions: 100, ..card }), 0);
    }
}
