//! The pulse that each core sends to core 0. It shows that the core runs, and says what it has done since the last one.

use super::device::Device;
use crate::ack_times::AckTimesByOsd;
use crate::observe::Average;
use crate::shard::Shard;
use seastore::Usage;
use std::time::Duration;
use types::Instant;

/// The time between two pulses of a core that uses the device.
const BUSY_INTERVAL: Duration = Duration::from_millis(500);
/// An idle core sends a pulse when something else wakes it, and otherwise after this long.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub struct Pulse {
    /// The time that the other fields cover.
    pub span: Duration,
    pub cpu: Duration,
    /// Sent and received.
    pub network_bytes: u64,
    pub device_requests: Average,
    pub device_stuck_for: Duration,
    pub ack_times: AckTimesByOsd,
    /// The device's usage according to a shard that has written segments off, if this core has one.
    pub usage: Option<Usage>,
    /// The dead bytes of those segments.
    pub written_off: u64,
}

impl Pulse {
    /// The part of the span that counts towards the time for which something is stuck. If the whole process has stood still,
    /// neither its device nor another core is to blame.
    pub fn running_time(span: Duration) -> Duration {
        span.min(IDLE_INTERVAL)
    }
}

/// Collects the next pulse.
#[derive(Debug, Default)]
pub struct PulseMeter {
    since: Instant,
    pub cpu: Duration,
    pub network_bytes: u64,
}

impl PulseMeter {
    pub fn next_deadline(&self, device: &Device) -> Instant {
        self.since + if device.is_idle() { IDLE_INTERVAL } else { BUSY_INTERVAL }
    }

    pub fn take_due(
        &mut self,
        now: Instant,
        device: &mut Device,
        shards: &mut [Shard],
    ) -> Option<Pulse> {
        if now < self.since + BUSY_INTERVAL {
            return None;
        }
        let Self { since, cpu, network_bytes } =
            std::mem::replace(self, Self { since: now, ..Self::default() });
        let span = now.since(since);
        let (device_requests, device_stuck_for) = device.check(Pulse::running_time(span));
        let stores = || shards.iter().filter(|shard| shard.is_mounted()).map(Shard::store);
        let written_off = stores().map(|store| store.written_off_bytes()).sum();
        let damaged = stores().filter(|store| store.written_off_bytes() > 0);
        let usage = damaged.map(|store| store.device_usage()).min_by_key(|usage| usage.available);

        let mut ack_times = AckTimesByOsd::new();
        for shard in shards {
            for (osd, times) in std::mem::take(&mut shard.shared.recorder.ack_times) {
                ack_times.entry(osd).or_default().add(times);
            }
        }
        Some(Pulse {
            span,
            cpu,
            network_bytes,
            device_requests,
            device_stuck_for,
            ack_times,
            usage,
            written_off,
        })
    }
}
