//! The ladder finds the smallest window that gives nearly the throughput of an open one.
//!
//! Once in each period a core measures its throughput with the window open. It then starts at the least window, and raises
//! it by half at a time, until the throughput is nearly the same with clearly fewer requests in flight. If no rung shows
//! that, the window stays open. So a measurement that others disturb costs protection, and no throughput.
//!
//! The chosen rung is measured for the rest of the period, and is raised if it loses twice what it was allowed to. A window
//! that was enough can cease to be, because the latency at one window does not stay the same.

use super::demand::Bounds;
use super::window::{OPEN, Round};
use types::UTime;

const STEP: f64 = 1.5;
/// A rung shows nothing unless it has at most this part of the requests in flight that the open window had.
const LOAD_PART_MAX: f64 = 0.8;
/// The rounds on each rung. The first and the last are not measured, because other cores may be on another rung then.
const RUNG_ROUNDS: u32 = 5;
/// A period is the next power of two of seconds above this many rounds, so the open rung takes less than 1% of the time.
const PERIOD_ROUNDS: u32 = 600;

#[derive(Debug, Clone, Copy, Default)]
struct Rung {
    /// The lowest rung has 0, and so follows the least window.
    size: f64,
    rounds: u32,
    /// The highest of the measured rounds, because a stall of the device says nothing about the window.
    throughput: f64,
    load: f64,
}

#[derive(Debug, Default)]
pub struct Ladder {
    rung: Rung,
    /// What the open window has given in this climb.
    open: Option<Rung>,
    is_climbing: bool,
    /// The second of the host's clock in which the last climb began. Cores that share a device thus climb together.
    began: Option<u64>,
}

impl Ladder {
    /// Returns the window for the next round.
    pub fn on_round(&mut self, now: UTime, round: &Round, bounds: Bounds) -> f64 {
        let period = (round.length * PERIOD_ROUNDS).as_secs().next_power_of_two();
        let second = u64::from(now.sec);
        if !self.is_climbing && self.began.is_none_or(|began| began / period != second / period) {
            let rung = Rung { size: OPEN, ..Rung::default() };
            *self = Self { rung, open: None, is_climbing: true, began: Some(second) };
        } else if self.is_climbing || self.rung.size != OPEN {
            self.measure(round, bounds);
        }
        self.rung.size.max(bounds.least).min(bounds.most)
    }

    fn measure(&mut self, round: &Round, bounds: Bounds) {
        let rung = &mut self.rung;
        if (1..RUNG_ROUNDS - 1).contains(&rung.rounds) {
            rung.throughput = rung.throughput.max(round.throughput());
            rung.load = rung.load.max(round.load());
        }
        rung.rounds += 1;
        if rung.rounds < RUNG_ROUNDS {
            return;
        }
        let Some(open) = self.open else {
            self.open = Some(std::mem::take(rung));
            return;
        };
        let next = STEP * rung.size.max(bounds.least);
        let keeps = |part: f64| rung.throughput >= part * open.throughput;
        let is_enough = if self.is_climbing {
            keeps(bounds.throughput_kept) && rung.load <= LOAD_PART_MAX * open.load
        } else {
            keeps(2.0 * bounds.throughput_kept - 1.0)
        };
        if is_enough {
            (*rung, self.is_climbing) = (Rung { size: rung.size, ..Rung::default() }, false);
        } else if next > LOAD_PART_MAX * open.load {
            (rung.size, self.is_climbing) = (OPEN, false);
        } else {
            *rung = Rung { size: next, ..Rung::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::window::Window;
    use super::*;
    use std::time::Duration;
    use types::Instant;

    /// Returns the window after a second in which a queue of 512 is served, and `needed` in flight saturate the device.
    fn after_a_second(ladder: &mut Ladder, mut size: f64, needed: f64) -> f64 {
        let bounds = Bounds { least: 32.0, most: OPEN, throughput_kept: 0.95 };
        for _ in 0..50 {
            let (mut window, load) = (Window::default(), size.min(512.0));
            let count = 1000.0 * (load / needed).min(1.0);
            for _ in 0..count as u32 {
                let slot = window.enter();
                window.leave(slot, Some((1, (20_000.0 * load / count) as u64)));
            }
            let round = window.next_round(Instant::ZERO + Duration::from_millis(20));
            size = ladder.on_round(UTime::default(), &round, bounds);
        }
        size
    }

    #[test]
    fn a_window_that_ceases_to_be_enough_grows_before_the_next_climb() {
        let (mut ladder, mut size) = (Ladder::default(), OPEN);
        for (needed, expected) in [(48.0, 48.0), (52.0, 48.0), (100.0, 108.0), (500.0, OPEN)] {
            size = after_a_second(&mut ladder, size, needed);
            assert_eq!(size, expected, "{needed} are needed");
        }
    }
}
