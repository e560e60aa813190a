//! The window: how much work a core keeps in flight while several tenants are busy.
//!
//! Work in flight waits in queues that serve in order of arrival: the loop iteration, the journal, the device, and the
//! connections to replicas. The window keeps all of them short, and must still be large enough to keep them busy. That
//! size is not known in advance, so the window alternates between a narrow and a wide one. If latency rises with the
//! work in flight, the additional work has only waited, and the window shrinks. Otherwise it grows.
//!
//! The phases follow the wall clock. Cores that share a device thus widen their windows together, and none mistakes what
//! it takes from the others for spare capacity.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;
use types::Instant;
use types::time::Now;

/// Sizes of the narrow window, as a cost in bytes.
const SIZE_MIN: f64 = 64e3;
const SIZE_FIRST: f64 = 192e3;
const SIZE_MAX: f64 = 256e6;
/// The wide window, as a multiple of the narrow one.
const WIDE: f64 = 2.0;
/// The narrow window is at least this part of a typical request, so that the wide one admits a second.
const REQUEST_PART: f64 = 0.75;
/// It also holds this many requests, unless they cost more or take longer than this. Writes share a flush only from a few on,
/// so a smaller window would measure no gain and never grow.
const BATCH_REQUESTS: f64 = 5.0;
const BATCH_COST_MAX: f64 = 240e3;
const BATCH_LATENCY_US_MAX: f64 = 2000.0;
/// The window grows while 1% more work in flight yields more than this percentage of throughput.
const ELASTICITY: RangeInclusive<f64> = 0.2..=0.7;
/// The percentage rises by this when that many requests of tenants below their share pass the others between two corrections. At one
/// half, a larger window adds as much to their latency as to the others' throughput.
const ELASTICITY_FOR_LIGHT: f64 = 0.3;
const PASSES_MAX: u32 = 8;
/// It rises further when busy tenants below their share do more than this part of the work. Their queue depth limits them,
/// so only a smaller window gets them their share.
const PASSED_PART: f64 = 0.1;
const ELASTICITY_PER_PART: f64 = 4.0;
/// It also rises with the first doublings of the latency beyond this. A throttled disk serves short bursts faster than it can
/// sustain, which would let the window grow without bound.
const LATENCY_FAIR_US: f64 = 1000.0;
const ELASTICITY_PER_DOUBLING: f64 = 0.075;
const DOUBLINGS_MAX: f64 = 2.0;
/// The part of a measured error that one period corrects, and the largest correction, as logarithms.
const GAIN: f64 = 0.3;
const STEP_MAX: f64 = 0.15;
/// A request counts as at most this multiple of the mean latency, because a device may stall in either phase.
const OUTLIER: i64 = 4;
/// The requests that each phase needs for a correction.
const SAMPLES_MIN: u32 = 8;

/// A phase is the shortest of these that lasts for several latencies. They are far apart, so that cores agree.
const PHASES_US: [u64; 4] = [10_000, 40_000, 160_000, 640_000];
const PHASE_LATENCIES: u64 = 5;
/// Only requests that start in this part of a phase are measured. The others also meet the load of another phase.
const SAMPLED_PERCENT: Range<u64> = 25..70;

/// A request leaves the window after one to two generations. It then waits for something else, such as a dead replica.
const GENERATIONS_US: RangeInclusive<i64> = 100_000..=2_000_000;
const GENERATION_LATENCIES: i64 = 4;
/// A request counts as having been in flight for at least this long.
const LATENCY_US_MIN: u64 = 10;

/// A request's place in the window.
#[derive(Debug, Clone, Copy)]
pub struct Slot {
    pub cost: u64,
    /// The work in flight when it started, with itself.
    load: u64,
    generation: u32,
    /// `None` if it is not measured.
    is_wide: Option<bool>,
}

/// Sums over the requests of one phase, each weighted by its cost.
#[derive(Debug, Clone, Copy, Default)]
struct Samples {
    count: u32,
    weight: f64,
    cost: f64,
    load: f64,
    latency_us: f64,
}

#[derive(Debug)]
pub struct Window {
    narrow: f64,
    /// The size in the current phase.
    size: u64,
    is_wide: bool,
    phase_ends: Instant,
    sampled: Range<Instant>,
    in_flight: u64,
    /// The part of it that has started in the current generation.
    young: u64,
    generation: u32,
    generation_us: i64,
    generation_ends: Instant,
    /// Of the narrow and of the wide phases since the last correction.
    samples: [Samples; 2],
    load_max: u64,
    was_full: bool,
    /// The cost of the requests that have started since then, and of those of busy tenants that have passed waiting ones.
    started: u64,
    passed: u64,
    /// The number of all requests that have passed.
    passes: u32,
    /// The cost of a typical request.
    request_cost: f64,
    latency_us: i64,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            narrow: SIZE_FIRST,
            size: SIZE_FIRST as u64,
            is_wide: false,
            phase_ends: Instant::ZERO,
            sampled: Instant::ZERO..Instant::ZERO,
            in_flight: 0,
            young: 0,
            generation: 0,
            generation_us: *GENERATIONS_US.start(),
            generation_ends: Instant::ZERO,
            samples: Default::default(),
            load_max: 0,
            was_full: false,
            started: 0,
            passed: 0,
            passes: 0,
            request_cost: 0.0,
            latency_us: 500,
        }
    }
}

impl Window {
    /// The time for which a request counts as having been in the window.
    #[inline]
    pub fn counted_us(&self, started: Instant, now: Instant) -> i64 {
        let elapsed_us = (now.0.saturating_sub(started.0) / 1000).max(LATENCY_US_MIN);
        (elapsed_us as i64).min(2 * self.generation_us)
    }

    /// Whether less than `times` the window is in flight.
    #[inline]
    pub fn is_below(&self, times: u64) -> bool {
        self.in_flight < self.size * times
    }

    /// The mean latency of recent requests.
    pub fn latency_us(&self) -> i64 {
        self.latency_us
    }

    /// A full window for the time of one request, in bytes times microseconds.
    #[inline]
    pub fn round(&self) -> i64 {
        self.size as i64 * self.latency_us
    }

    /// When a full window may have room although no request has finished.
    pub fn next_deadline(&self) -> Instant {
        self.generation_ends.min(self.phase_ends)
    }

    /// A request waits for the window.
    pub fn note_full(&mut self) {
        self.was_full = true;
    }

    /// A request of a tenant below its share passes those that wait.
    pub fn note_passed(&mut self, cost: u64, is_busy: bool) {
        self.passed += if is_busy { cost } else { 0 };
        self.passes = self.passes.saturating_add(1);
    }

    #[inline]
    pub fn enter(&mut self, now: Instant, cost: u64) -> Slot {
        let is_wide = (self.sampled.start <= now && now < self.sampled.end).then_some(self.is_wide);
        self.started += cost;
        self.in_flight += cost;
        self.young += cost;
        Slot { cost, load: self.in_flight, generation: self.generation, is_wide }
    }

    #[inline]
    pub fn leave(&mut self, slot: Slot) {
        let age = self.generation.wrapping_sub(slot.generation);
        self.in_flight -= if age <= 1 { slot.cost } else { 0 };
        self.young -= if age == 0 { slot.cost } else { 0 };
    }

    /// Measures a request that ran while the window was in force.
    pub fn sample(&mut self, slot: Slot, latency_us: i64) {
        let Some(is_wide) = slot.is_wide else { return };
        let (samples, weight) = (&mut self.samples[usize::from(is_wide)], slot.cost as f64);
        samples.count = samples.count.saturating_add(1);
        samples.weight += weight;
        samples.cost += weight * weight;
        samples.load += weight * slot.load as f64;
        samples.latency_us += weight * latency_us.min(OUTLIER * self.latency_us) as f64;
        self.load_max = self.load_max.max(slot.load);
    }

    #[inline]
    pub fn on_time(&mut self, now: Now) {
        if now.mono >= self.generation_ends {
            self.generation_us = (GENERATION_LATENCIES * self.latency_us)
                .clamp(*GENERATIONS_US.start(), *GENERATIONS_US.end());
            self.generation_ends = now.mono + Duration::from_micros(self.generation_us as u64);
            self.generation = self.generation.wrapping_add(1);
            self.in_flight = std::mem::take(&mut self.young);
        }
        if now.mono >= self.phase_ends {
            self.next_phase(now);
        }
    }

    fn next_phase(&mut self, now: Now) {
        if self.is_wide && self.samples.iter().all(|samples| samples.count >= SAMPLES_MIN) {
            self.correct();
        }
        let fits = |us: &u64| *us >= self.latency_us as u64 * PHASE_LATENCIES;
        let phase = 1000 * PHASES_US.into_iter().find(fits).unwrap_or(PHASES_US[3]);
        let wall = now.wall.to_duration().as_nanos() as u64;
        self.is_wide = wall / phase % 2 == 1;
        self.phase_ends = now.mono + Duration::from_nanos(phase - wall % phase);
        let began = (now.mono.0 + phase - wall % phase).saturating_sub(phase);
        let at = |percent: u64| Instant(began + phase / 100 * percent);
        self.sampled = at(SAMPLED_PERCENT.start)..at(SAMPLED_PERCENT.end);
        let narrow = self.narrow.max(REQUEST_PART * self.request_cost);
        self.size = (narrow * if self.is_wide { WIDE } else { 1.0 }) as u64;
    }

    fn correct(&mut self) {
        let [narrow, wide] = std::mem::take(&mut self.samples);
        let mean =
            |of: fn(&Samples) -> f64| (of(&narrow) + of(&wide)) / (narrow.weight + wide.weight);
        let rise = |of: fn(&Samples) -> f64| {
            (of(&wide) / wide.weight / (of(&narrow) / narrow.weight)).ln()
        };
        let load_max = std::mem::take(&mut self.load_max) as f64;
        let passes = std::mem::take(&mut self.passes).min(PASSES_MAX);
        let passed = std::mem::take(&mut self.passed) as f64;
        let passed_part = passed / std::mem::take(&mut self.started).max(1) as f64;
        if std::mem::take(&mut self.was_full) {
            let doublings = (self.latency_us as f64 / LATENCY_FAIR_US).log2();
            let elasticity = ELASTICITY.start()
                + ELASTICITY_FOR_LIGHT * f64::from(passes) / f64::from(PASSES_MAX)
                + ELASTICITY_PER_PART * (passed_part - PASSED_PART).max(0.0)
                + ELASTICITY_PER_DOUBLING * doublings.clamp(0.0, DOUBLINGS_MAX);
            let elasticity = elasticity.min(*ELASTICITY.end());
            // By Little's law, throughput rises by what the load does, less what the latency does.
            let error = (1.0 - elasticity) * rise(|s| s.load) - rise(|s| s.latency_us);
            self.narrow *= (GAIN * error).clamp(-STEP_MAX, STEP_MAX).exp();
        } else if mean(|s| s.load) > SIZE_FIRST {
            // A window that is never full measures nothing. A light load leaves it as it is, for the next burst.
            self.narrow = self.narrow.min(load_max / WIDE);
        }
        self.request_cost = mean(|s| s.cost);
        let batch = (BATCH_REQUESTS * self.request_cost).min(BATCH_COST_MAX);
        let least =
            (batch * (BATCH_LATENCY_US_MAX / mean(|s| s.latency_us)).min(1.0)).max(SIZE_MIN);
        self.narrow = self.narrow.max(least).min(SIZE_MAX);
        self.latency_us = mean(|s| s.latency_us) as i64;
    }
}
