//! The ladder finds the smallest window that gives nearly the throughput of an open one.
//!
//! Once in each period a core measures its throughput with the window open. It then starts at the least window, and raises
//! it by half at a time, until the throughput is nearly the same with clearly fewer requests in flight. If no rung shows
//! that, the window stays open. So a measurement that others disturb costs protection, and no throughput.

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
        if self.is_climbing {
            self.climb(round, bounds);
        } else if self.began.is_none_or(|began| began / period != second / period) {
            let rung = Rung { size: OPEN, ..Rung::default() };
            *self = Self { rung, open: None, is_climbing: true, began: Some(second) };
        }
        self.rung.size.max(bounds.least).min(bounds.most)
    }

    fn climb(&mut self, round: &Round, bounds: Bounds) {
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
        let is_enough = rung.throughput >= bounds.throughput_kept * open.throughput;
        if is_enough && rung.load <= LOAD_PART_MAX * open.load {
            self.is_climbing = false;
        } else if next > LOAD_PART_MAX * open.load {
            (rung.size, self.is_climbing) = (OPEN, false);
        } else {
            *rung = Rung { size: next, ..Rung::default() };
        }
    }
}
