//! Whether a host still waits for the writes of a queue.
//!
//! A host that has given a connection up repeats its writes on another path. The OSD refuses the old write if a newer
//! one overlaps it, and this decides whether a write may be submitted, or submitted again (docs/design/0019-nvmeof.md).

use rbd::io::Permit;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use types::Instant;

/// A core with queues runs at least this often, so a longer gap shows that it was stalled.
pub const TICK: Duration = Duration::from_millis(250);
/// After a stall, the bytes in a socket may be old. This is the time in which the end of a connection behind them is read.
const SETTLING: Duration = Duration::from_millis(100);
/// A write is permitted for this long after the host was heard. A host's timeouts are longer.
const FRESH: Duration = Duration::from_millis(500);
/// Writes that have waited this long for a keep-alive are returned to the host, before its usual timeout of 30 s ends the
/// controller. Not every host retries them, so the time is as long as it can be.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The time of a core's latest input, and whether the core was stalled recently.
#[derive(Default)]
pub struct Pulse {
    now: Cell<Instant>,
    settled_at: Cell<Instant>,
}

impl Pulse {
    pub fn now(&self) -> Instant {
        self.now.get()
    }

    /// Sets the time. `is_ticking` says whether the core has asked for ticks since its last input.
    pub fn advance(&self, now: Instant, is_ticking: bool) {
        if now - self.now.replace(now) > 2 * TICK && is_ticking {
            self.settled_at.set(now + SETTLING);
        }
    }
}

pub struct Presence {
    pulse: Rc<Pulse>,
    heard_at: Cell<Instant>,
    /// When the keep-alive timer ends. It is in the past once the queue is closed.
    expires_at: Cell<Instant>,
    /// No write is permitted before this, because the host's latest bytes may be old.
    settled_at: Cell<Instant>,
    /// Since when writes have waited for the host to be heard.
    waiting_since: Cell<Option<Instant>>,
    waiting: RefCell<Vec<Waker>>,
}

impl Presence {
    pub fn new(pulse: Rc<Pulse>) -> Self {
        let (heard_at, expires_at) = (Cell::new(pulse.now()), Cell::new(Instant::NEVER));
        Self {
            pulse,
            heard_at,
            expires_at,
            settled_at: Cell::default(),
            waiting_since: Cell::default(),
            waiting: RefCell::default(),
        }
    }

    /// Records that the host has sent something at `time`.
    pub fn hear(&self, time: Instant) {
        // If the reply to its last keep-alive was lost, the host has given up before the timer here ends.
        if (time - self.heard_at.get()) / 3 > self.expires_at.get() - time {
            self.settled_at.set(time + SETTLING);
        }
        self.heard_at.update(|heard_at| heard_at.max(time));
        self.waiting_since.set(None);
        self.wake();
    }

    pub fn expire_at(&self, time: Instant) {
        self.expires_at.set(time);
        self.wake();
    }

    pub fn has_expired(&self) -> bool {
        self.expires_at.get() <= self.pulse.now()
    }

    /// Makes the waiting writes ask again.
    pub fn wake(&self) {
        self.waiting.borrow_mut().drain(..).for_each(Waker::wake);
    }
}

impl Permit for Presence {
    fn poll_permit(&self, context: &mut Context<'_>) -> Poll<bool> {
        let now = self.pulse.now();
        let silence = now - self.heard_at.get();
        let waiting_since = self.waiting_since.get().unwrap_or(now);
        if self.has_expired() || now - waiting_since > WAIT_MAX {
            return Poll::Ready(false);
        }
        if silence <= FRESH && now >= self.pulse.settled_at.get().max(self.settled_at.get()) {
            return Poll::Ready(true);
        }
        self.waiting_since.set(Some(waiting_since));
        self.waiting.borrow_mut().push(context.waker().clone());
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(milliseconds)
    }

    fn ask(presence: &Presence) -> Poll<bool> {
        presence.poll_permit(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn a_write_waits_for_a_silent_host_and_is_then_returned() {
        let pulse = Rc::new(Pulse::default());
        let presence = Presence::new(pulse.clone());
        for (time, permit) in [
            (500, Poll::Ready(true)),
            (25_000, Poll::Pending),
            (45_000, Poll::Pending),
            (45_001, Poll::Ready(false)),
        ] {
            pulse.advance(at(time), false);
            assert_eq!(ask(&presence), permit, "at {time} ms");
        }
        presence.hear(pulse.now());
        assert_eq!(ask(&presence), Poll::Ready(true));
        presence.expire_at(pulse.now());
        assert_eq!(ask(&presence), Poll::Ready(false));
    }

    #[test]
    fn bytes_that_end_a_silence_of_one_keep_alive_timeout_permit_nothing_at_first() {
        for (time, permit) in [(2500, Poll::Ready(true)), (5000, Poll::Pending)] {
            let pulse = Rc::new(Pulse::default());
            let presence = Presence::new(pulse.clone());
            presence.expire_at(at(6250));
            pulse.advance(at(time), false);
            presence.hear(pulse.now());
            assert_eq!(ask(&presence), permit, "at {time} ms");
        }
    }

    #[test]
    fn bytes_that_are_read_after_a_stall_permit_nothing_at_first() {
        let pulse = Rc::new(Pulse::default());
        let presence = Presence::new(pulse.clone());
        pulse.advance(at(2000), true);
        presence.hear(pulse.now());
        assert_eq!(ask(&presence), Poll::Pending);
        pulse.advance(at(2250), true);
        assert_eq!(ask(&presence), Poll::Ready(true));
    }
}
