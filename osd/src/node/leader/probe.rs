//! Measures what the device takes for one block without load.
//!
//! Under load, a slow device and a saturated healthy one look alike. So for a moment all cores hold their requests back. The
//! probe then times the drain of the queue, one write and one read, and its result is the longest of these for one block.
//! The write is the first block of a held one, so it changes nothing that was not about to be written.

use crate::node::device::{Device, Drained, HOLD_MAX};
use crate::node::hop::FromLeader;
use crate::node::{Core, Fx};
use crate::shard::Shard;
use seastore::StoreEffect;
use std::collections::VecDeque;
use std::time::Duration;
use twox_hash::XxHash64;
use types::Instant;
use types::node::{BLOCK_SIZE, Effect, IoId};

/// Probes go on for this long after the last request for them.
const WANTED_FOR: Duration = Duration::from_secs(3);
/// The shortest pause between two probes. It is also [`PAUSE_FACTOR`] times as long as the last probe.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_FACTOR: u32 = 10;
/// The result is the median of this many probes, and needs more than half of them.
const RESULTS: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Step {
    #[default]
    Idle,
    /// The longest drain so far, and the blocks of all cores that have reported.
    Draining {
        cores_left: u16,
        time: Duration,
        blocks: u32,
    },
    /// A request that was issued at this time is in flight.
    Writing(IoId, Instant),
    Reading(IoId, Instant),
}

#[derive(Debug, Default)]
pub struct Probe {
    number: u64,
    step: Step,
    began_at: Instant,
    next_at: Instant,
    wanted_until: Instant,
    /// The result so far of the probe that runs.
    longest: Duration,
    results: VecDeque<Duration>,
}

impl Probe {
    pub fn want(&mut self, now: Instant) {
        if now >= self.wanted_until {
            self.results.clear();
        }
        self.wanted_until = now + WANTED_FOR;
    }

    /// The time for one block, or zero if it has not been measured lately.
    pub fn result(&self, now: Instant) -> Duration {
        if now >= self.wanted_until || self.results.len() <= RESULTS / 2 {
            return Duration::ZERO;
        }
        let mut results = Vec::from(self.results.clone());
        results.sort_unstable();
        results[results.len() / 2]
    }

    pub fn next_deadline(&self) -> Instant {
        match self.step {
            Step::Idle if self.next_at < self.wanted_until => self.next_at,
            // A core that is stuck never reports.
            Step::Draining { .. } => self.began_at + 2 * HOLD_MAX,
            _ => Instant::NEVER,
        }
    }

    pub fn is_running(&self) -> bool {
        self.step != Step::Idle
    }

    /// Begins a probe if one is due. `shard` is one of core 0, and has yet to end this turn.
    pub(crate) fn begin_if_due(
        &mut self,
        core: &Core,
        now: Instant,
        device: &mut Device,
        shard: &mut Shard,
        fx: &mut Fx,
    ) {
        if self.step != Step::Idle || now < self.next_deadline() {
            return;
        }
        self.next_at = now + PAUSE_MIN;
        if now >= self.wanted_until || !shard.is_mounted() {
            return;
        }
        self.number += 1;
        self.began_at = now;
        self.step =
            Step::Draining { cores_left: core.config.cores, time: Duration::ZERO, blocks: 0 };
        device.hold(now, self.number);
        core.to_others(fx, || FromLeader::HoldDevice(self.number));
        shard.touch_journal();
    }

    pub fn on_drained(&mut self, drained: Drained) {
        if let Step::Draining { cores_left, time, blocks } = &mut self.step
            && drained.probe == self.number
        {
            (*cores_left, *time) = (*cores_left - 1, drained.time.max(*time));
            *blocks += drained.blocks;
        }
    }

    /// Continues when all cores have drained their queues.
    pub(crate) fn advance(&mut self, core: &Core, now: Instant, device: &mut Device, fx: &mut Fx) {
        let Step::Draining { cores_left, time, blocks } = self.step else { return };
        if cores_left > 0 {
            if now >= self.next_deadline() {
                self.end(core, now, device, fx);
            }
            return;
        }
        self.longest = time.checked_div(blocks).unwrap_or_default();
        if now >= self.began_at + HOLD_MAX {
            return self.finish(core, now, device, fx);
        }
        // A zone takes no block twice.
        let is_zoned = core.config.superblock.zones.is_some();
        match if is_zoned { None } else { device.pin_first_block() } {
            Some((offset, buf)) => {
                let write = StoreEffect::Write { io: 2 * self.number, offset, buf, durable: true };
                self.step = Step::Writing(issue(core, now, write, device, fx), now);
            }
            None => self.read(core, now, device, fx),
        }
    }

    /// Takes the completion of a device request. Its result does not matter, because the store meets any error itself.
    pub(crate) fn on_completed(
        &mut self,
        core: &Core,
        now: Instant,
        io: IoId,
        device: &mut Device,
        fx: &mut Fx,
    ) {
        match self.step {
            Step::Writing(own, since) if own == io => {
                self.longest = self.longest.max(now.since(since));
                self.read(core, now, device, fx);
            }
            Step::Reading(own, since) if own == io => {
                self.longest = self.longest.max(now.since(since));
                self.finish(core, now, device, fx);
            }
            _ => {}
        }
    }

    /// Reads a random block, which no cache has. Of a zoned device only the superblock is sure to be readable.
    fn read(&mut self, core: &Core, now: Instant, device: &mut Device, fx: &mut Fx) {
        let superblock = &core.config.superblock;
        let blocks = superblock.zones.map_or(superblock.device_bytes / BLOCK_SIZE as u64, |_| 1);
        let offset = XxHash64::oneshot(self.number, &core.config.seed) % blocks * BLOCK_SIZE as u64;
        let read = StoreEffect::Read { io: 2 * self.number + 1, offset, len: BLOCK_SIZE };
        self.step = Step::Reading(issue(core, now, read, device, fx), now);
    }

    fn finish(&mut self, core: &Core, now: Instant, device: &mut Device, fx: &mut Fx) {
        self.results.truncate(RESULTS - 1);
        self.results.push_front(self.longest);
        self.end(core, now, device, fx);
    }

    fn end(&mut self, core: &Core, now: Instant, device: &mut Device, fx: &mut Fx) {
        self.step = Step::Idle;
        self.next_at = now + PAUSE_MIN.max(PAUSE_FACTOR * now.since(self.began_at).min(HOLD_MAX));
        device.release(now, fx);
        core.to_others(fx, || FromLeader::ReleaseDevice);
    }
}

/// Issues a request as if it came from a store shard that the core does not have.
fn issue(
    core: &Core,
    now: Instant,
    request: StoreEffect,
    device: &mut Device,
    fx: &mut Fx,
) -> IoId {
    let effect = request.into_effect(core.config.superblock.shards.into());
    let (Effect::Read { io, .. } | Effect::Write { io, .. }) = effect else {
        unreachable!("a probe only reads and writes")
    };
    device.issue(now, effect, fx);
    io
}
