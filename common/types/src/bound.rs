//! Bounds that a simulated world can shrink, like FoundationDB's knobs.
//!
//! A cluster reaches the end of a log or a table after hours or years, and a world lasts a minute. So
//! the seed of a world shrinks the bounds, and the simulator records which ones the world has reached.
//! Daemons and clients never shrink a bound.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

// A world runs on one thread. The seed is kept there, because otherwise every type with a bound would have to carry it.
thread_local! {
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    static REACHED: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
}

/// The limit of a log, table, batch, message or budget. Results are right at every value from `least` to `value`.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    /// The crate and the subject, such as `osd.log_entries`.
    pub name: &'static str,
    /// The limit outside the simulator.
    pub value: usize,
    /// The smallest limit in a simulated world.
    pub least: usize,
}

impl Bound {
    /// Returns the limit. It is the same for all nodes of a world, for as long as the world runs.
    #[inline]
    pub fn get(&self) -> usize {
        match SEED.get() {
            None => self.value,
            Some(seed) => self.shrunk(seed),
        }
    }

    /// Whether `amount` is at least the limit. If so, the bound counts as reached.
    #[inline]
    pub fn is_reached_by(&self, amount: usize) -> bool {
        let is_reached = amount >= self.get();
        if is_reached {
            self.note_reached();
        }
        is_reached
    }

    /// Whether `amount` is above the limit. If so, the bound counts as reached.
    #[inline]
    pub fn is_exceeded_by(&self, amount: usize) -> bool {
        amount > 0 && self.is_reached_by(amount - 1)
    }

    /// Records that the limit has had an effect.
    #[cold]
    pub fn note_reached(&self) {
        if SEED.get().is_some() {
            REACHED.with_borrow_mut(|reached| reached.insert(self.name));
        }
    }

    /// Each bound draws by itself, because some faults need one small bound beside a large one.
    #[cold]
    fn shrunk(&self, seed: u64) -> usize {
        const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
        let mix = |hash: u64, byte: u8| {
            (hash.rotate_left(32) ^ u64::from(byte)).wrapping_mul(GOLDEN_RATIO)
        };
        match self.name.bytes().fold(seed, mix) >> 62 {
            0 => self.value,
            1 => self.least.saturating_mul(4).min(self.value),
            _ => self.least,
        }
    }
}

/// Returns the first value of a counter that returns to 0 after `last`. That is 0, but in three
/// simulated worlds of four it is shortly before `last`, so that the counter wraps at once.
#[cold]
pub fn counter_start(last: u64) -> u64 {
    match SEED.get() {
        Some(seed) if seed % 4 != 0 => last.saturating_sub(seed / 4 % 16),
        _ => 0,
    }
}

/// Shrinks the bounds on this thread until it is dropped.
#[derive(Debug)]
pub struct Shrunk(());

impl Shrunk {
    pub fn by(seed: u64) -> Self {
        let earlier = SEED.replace(Some(seed));
        assert_eq!(earlier, None, "the bounds are already shrunk");
        Self(())
    }

    /// Returns the names of the bounds that have been reached.
    pub fn reached(&self) -> BTreeSet<&'static str> {
        REACHED.with_borrow(BTreeSet::clone)
    }
}

impl Drop for Shrunk {
    fn drop(&mut self) {
        SEED.set(None);
        REACHED.take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: Bound = Bound { name: "test.log", value: 1000, least: 5 };
    const TABLE: Bound = Bound { name: "test.table", value: 3, least: 1 };

    #[test]
    fn seeds_shrink_bounds_independently() {
        let draw = |seed| {
            let _shrunk = Shrunk::by(seed);
            (LOG.get(), TABLE.get())
        };
        let drawn: BTreeSet<_> = (0..100).map(draw).collect();
        assert_eq!(drawn, [(5, 1), (5, 3), (20, 1), (20, 3), (1000, 1), (1000, 3)].into());
        assert_eq!(LOG.get(), 1000);
    }

    #[test]
    fn only_a_world_starts_a_counter_near_its_end() {
        let draw = |seed| {
            let _shrunk = Shrunk::by(seed);
            counter_start(1000)
        };
        let drawn: BTreeSet<_> = (0..100).map(draw).collect();
        assert_eq!(drawn, (985..=1000).chain([0]).collect());
        assert_eq!(counter_start(1000), 0);
    }

    #[test]
    fn a_world_reports_only_the_bounds_that_it_has_reached() {
        assert!(TABLE.is_reached_by(3));
        let shrunk = Shrunk::by(1);
        assert!(!TABLE.is_exceeded_by(TABLE.get()));
        assert!(LOG.is_reached_by(LOG.get()));
        assert_eq!(shrunk.reached(), [LOG.name].into());
    }
}
