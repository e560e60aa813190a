//! The window bounds the requests that a core keeps in flight.
//!
//! Requests in flight wait in queues that serve in order of arrival: the turn, the journal, the device, and the connections
//! to replicas. Only requests that have not started can be reordered. The window counts the others, and measures them
//! in *rounds*. After each round the scheduler chooses its size.

use std::time::Duration;
use types::Instant;

/// The size of a window that bounds nothing.
pub const OPEN: f64 = f64::INFINITY;
/// A round is long enough for a mean, and most requests end in the round in which they start.
const ROUND_MIN: Duration = Duration::from_millis(20);
const ROUND_LATENCIES: u32 = 4;
/// A request that ends in the turn in which it starts counts as having been in flight for this long.
const LATENCY_US_MIN: u64 = 10;

/// A request's place in the window, which is the number of the round in which it has started.
#[derive(Debug, Clone, Copy)]
pub struct Slot(u64);

/// Sums over the requests that have left the window in one round.
#[derive(Debug, Clone, Copy, Default)]
pub struct Round {
    /// How long it was to last, and how long it has lasted. An idle core ends it late.
    pub length: Duration,
    pub span: Duration,
    count: u64,
    latency_us: u64,
    cost: u64,
    /// The products of cost and latency.
    charge: u64,
}

impl Round {
    /// Requests per second.
    pub fn throughput(&self) -> f64 {
        self.count as f64 / self.span.as_secs_f64()
    }

    /// The mean number of requests in flight, by Little's law.
    pub fn load(&self) -> f64 {
        self.latency_us as f64 / 1e6 / self.span.as_secs_f64()
    }
}

#[derive(Debug)]
pub struct Window {
    pub size: f64,
    /// A request counts in the round of its start and in the next. After that it waits for something else, such as a dead replica.
    in_flight: u32,
    /// The part of it that has started in this round.
    young: u32,
    number: u64,
    began: Instant,
    length: Duration,
    round: Round,
    /// The means of the last round that has had a request.
    latency_us: u64,
    charge: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            size: OPEN,
            in_flight: 0,
            young: 0,
            number: 0,
            began: Instant::ZERO,
            length: ROUND_MIN,
            round: Round::default(),
            latency_us: LATENCY_US_MIN,
            charge: 0,
        }
    }
}

impl Window {
    #[inline]
    pub fn has_room(&self) -> bool {
        f64::from(self.in_flight + 1) <= self.size
    }

    /// The time for which a request counts as having been in flight.
    #[inline]
    pub fn counted_us(&self, started: Instant, now: Instant) -> u64 {
        let elapsed_us = now.0.saturating_sub(started.0) / 1000;
        elapsed_us.clamp(LATENCY_US_MIN, 2 * self.length.as_micros() as u64)
    }

    /// The latency of a typical request.
    pub fn latency_us(&self) -> u64 {
        self.latency_us
    }

    /// What the requests in flight are charged together, in bytes times microseconds.
    #[inline]
    pub fn charge(&self) -> i64 {
        // The bound leaves room for the caller's multiples.
        u64::from(self.in_flight + 1).saturating_mul(self.charge).min(1 << 56) as i64
    }

    /// When the round ends. A full window may then have room although no request has finished.
    #[inline]
    pub fn round_ends(&self) -> Instant {
        self.began + self.length
    }

    #[inline]
    pub fn enter(&mut self) -> Slot {
        self.in_flight += 1;
        self.young += 1;
        Slot(self.number)
    }

    /// `served` has the cost and the latency of a request that has got a reply.
    #[inline]
    pub fn leave(&mut self, slot: Slot, served: Option<(u64, u64)>) {
        let age = self.number - slot.0;
        self.in_flight -= u32::from(age <= 1);
        self.young -= u32::from(age == 0);
        let (round, Some((cost, latency_us))) = (&mut self.round, served) else { return };
        round.count += 1;
        round.latency_us += latency_us;
        round.cost += cost;
        round.charge = round.charge.saturating_add(cost * latency_us);
    }

    /// Begins the next round, and returns the one that has ended.
    pub fn next_round(&mut self, now: Instant) -> Round {
        let span = now.since(std::mem::replace(&mut self.began, now));
        let round = Round { length: self.length, span, ..std::mem::take(&mut self.round) };
        self.number += 1;
        self.in_flight = std::mem::take(&mut self.young);
        if let Some(charge) = round.charge.checked_div(round.count) {
            (self.latency_us, self.charge) = (round.charge / round.cost, charge);
            self.length = ROUND_MIN.max(Duration::from_micros(self.latency_us) * ROUND_LATENCIES);
        }
        round
    }
}
