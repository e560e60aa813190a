//! A core's requests to the device: how long they take, whether one is stuck, and the gate that holds them during a
//! [probe](super::leader::probe).

use super::{Fx, OsdHop};
use crate::observe::Average;
use bytes::Bytes;
use std::time::Duration;
use types::node::{BLOCK_SIZE, Effect, IoId};
use types::{FixedMap, Instant};

/// The longest time for which a probe holds requests back.
pub const HOLD_MAX: Duration = Duration::from_millis(500);

/// How long the requests took that were in flight when a hold began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drained {
    /// The number of the probe.
    pub probe: u64,
    pub time: Duration,
    pub blocks: u32,
}

#[derive(Debug)]
struct Hold {
    probe: u64,
    since: Instant,
    until: Instant,
    /// The blocks that were in flight at the start, until [`Device::take_drained`] has reported them.
    blocks: Option<u32>,
    effects: Fx,
}

#[derive(Debug, Default)]
pub struct Device {
    /// When each request was issued, and its blocks. Discards are left out, because they may take long and no client waits for one.
    in_flight: FixedMap<IoId, (Instant, u32)>,
    completed: Average,
    /// The oldest request at the last [`Device::check`], and for how long it has been that.
    oldest: Option<(IoId, Duration)>,
    hold: Option<Hold>,
}

impl Device {
    /// Issues a request of the store, or holds it back.
    pub fn submit(&mut self, now: Instant, effect: Effect<OsdHop>, fx: &mut Fx) {
        match &mut self.hold {
            Some(hold) => hold.effects.push(effect),
            None => self.issue(now, effect, fx),
        }
    }

    /// Issues a request, also during a hold.
    pub fn issue(&mut self, now: Instant, effect: Effect<OsdHop>, fx: &mut Fx) {
        let timed = match &effect {
            Effect::Read { io, len, .. } => Some((*io, *len)),
            Effect::Write { io, buf, .. } => Some((*io, buf.len())),
            Effect::Flush { io } | Effect::Zone { io, .. } => Some((*io, BLOCK_SIZE)),
            _ => None,
        };
        if let Some((io, bytes)) = timed {
            self.in_flight.insert(io, (now, (bytes / BLOCK_SIZE) as u32));
        }
        fx.push(effect);
    }

    pub fn on_completed(&mut self, now: Instant, io: IoId) {
        if let Some((since, _)) = self.in_flight.remove(&io) {
            self.completed.merge(&Average { count: 1, sum_ns: now.since(since).as_nanos() as u64 });
        }
    }

    pub fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.completed.count == 0
    }

    /// Returns the requests that have completed since the last call, `elapsed` ago, and for how long one has been stuck.
    ///
    /// A request is stuck while it stays the oldest. A long queue that moves is not, because its oldest request changes.
    pub fn check(&mut self, elapsed: Duration) -> (Average, Duration) {
        let oldest = self.in_flight.iter().map(|(io, (since, _))| (*since, *io)).min();
        self.oldest = oldest.map(|(_, io)| match self.oldest {
            Some((before, stuck)) if before == io => (io, stuck + elapsed),
            _ => (io, Duration::ZERO),
        });
        (
            std::mem::take(&mut self.completed),
            self.oldest.map_or(Duration::ZERO, |(_, stuck)| stuck),
        )
    }

    /// Holds new requests back until [`Device::release`], or for [`HOLD_MAX`].
    pub fn hold(&mut self, now: Instant, probe: u64) {
        let blocks = Some(self.in_flight.values().map(|(_, blocks)| blocks).sum());
        let effects = self.hold.take().map(|hold| hold.effects).unwrap_or_default();
        self.hold = Some(Hold { probe, since: now, until: now + HOLD_MAX, blocks, effects });
    }

    /// Reports once for each hold that the device has no request of this core any more, or that the hold is over.
    pub fn take_drained(&mut self, now: Instant) -> Option<Drained> {
        let hold =
            self.hold.as_mut().filter(|hold| self.in_flight.is_empty() || now >= hold.until)?;
        let blocks = hold.blocks.take()?;
        let time = if blocks == 0 { Duration::ZERO } else { now.since(hold.since) };
        Some(Drained { probe: hold.probe, time, blocks })
    }

    /// Returns the offset and the first block of a held write, and extends the hold until [`Device::release`].
    ///
    /// The caller may write that block ahead, and has to wait for that before it releases. A copy that was still in flight
    /// after the write itself could overwrite later data.
    pub fn pin_first_block(&mut self) -> Option<(u64, Bytes)> {
        let hold = self.hold.as_mut()?;
        let block = hold.effects.iter().find_map(|effect| match effect {
            Effect::Write { offset, buf, .. } => Some((*offset, buf.slice(..BLOCK_SIZE))),
            _ => None,
        })?;
        hold.until = Instant::NEVER;
        Some(block)
    }

    pub fn release(&mut self, now: Instant, fx: &mut Fx) {
        for effect in self.hold.take().into_iter().flat_map(|hold| hold.effects) {
            self.issue(now, effect, fx);
        }
    }

    pub fn is_held(&self) -> bool {
        self.hold.is_some()
    }

    /// When the hold has to be released.
    pub fn next_deadline(&self) -> Instant {
        self.hold.as_ref().map_or(Instant::NEVER, |hold| hold.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn flush(io: u64) -> Effect<OsdHop> {
        Effect::Flush { io: IoId(io) }
    }

    #[test]
    fn a_queue_that_moves_is_not_stuck_and_one_lost_request_is() {
        let (mut device, mut fx) = (Device::default(), Fx::new());
        (0..20).for_each(|io| device.submit(Instant(io), flush(io), &mut fx));
        let mut stuck_after = |io: u64| {
            device.on_completed(Instant::ZERO + SECOND * io as u32, IoId(io));
            device.check(SECOND).1.as_secs()
        };
        assert_eq!([0, 1, 2, 3, 4, 5, 6, 7].map(&mut stuck_after), [0; 8]);
        assert_eq!([9, 10, 11, 8].map(&mut stuck_after), [1, 2, 3, 0]);
    }

    #[test]
    fn a_hold_ends_by_itself_unless_a_block_is_written_ahead() {
        let (mut device, mut fx, now) = (Device::default(), Fx::new(), Instant::ZERO);
        device.submit(now, flush(1), &mut fx);
        device.hold(now, 5);
        let buf = Bytes::from(vec![7; 2 * BLOCK_SIZE]);
        device.submit(
            now,
            Effect::Write { io: IoId(2), offset: 8192, buf, durable: false },
            &mut fx,
        );
        assert_eq!((fx.len(), device.take_drained(now)), (1, None));
        device.on_completed(now, IoId(1));
        let time = HOLD_MAX / 2;
        assert_eq!(device.take_drained(now + time), Some(Drained { probe: 5, time, blocks: 1 }));
        assert_eq!(device.next_deadline(), now + HOLD_MAX);
        assert_eq!(device.pin_first_block(), Some((8192, vec![7; BLOCK_SIZE].into())));
        assert_eq!(device.next_deadline(), Instant::NEVER);
        device.release(now, &mut fx);
        assert_eq!(fx.len(), 2);
    }
}
