//! The object map in the memory of the lock's owner, and which of its changes need no request.
//!
//! Invariant: the stored state of an object is that in memory, or pending. In a burst of first writes, all absent objects
//! of a block are stored as pending, *marked ahead*, so that their own first writes wait for nothing.

use super::batches::Changes;
use crate::calls::object_map::{Map, State};
use rbd_format::object_map::PER_BLOCK;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use types::Instant;

/// A burst has this many first writes in each [`BURST_PERIOD`].
const BURST_WRITES: u64 = 128;
pub const BURST_PERIOD: Duration = Duration::from_secs(2);
/// It bounds the objects that a crash leaves pending. With the default object size, these blocks cover 32 TiB.
const BLOCKS_AHEAD_MAX: usize = 512;

pub struct States {
    map: Map,
    /// The first object beyond the parent overlap. librbd's diff takes an object that is pending and later absent for
    /// zeroed, so none before it is marked ahead, or recorded as absent by a look-up.
    first_own: u64,
    /// The blocks in which no object from `first_own` on is stored as absent.
    ahead: BTreeSet<u64>,
    /// The blocks whose stored states may differ from those in memory.
    dirty: BTreeSet<u64>,
    burst: Burst,
}

/// What has to be stored for a batch of changes. Its parts may take effect in any order.
#[derive(Default)]
pub struct Update {
    /// The objects to mark ahead, each range within one block.
    pub ahead: Vec<Range<u64>>,
    pub changes: Changes,
}

#[derive(Default)]
struct Burst {
    writes: u64,
    counted_since: Instant,
    until: Instant,
}

impl States {
    pub fn new(map: Map, first_own: u64) -> Self {
        let (ahead, dirty, burst) = Default::default();
        Self { map, first_own, ahead, dirty, burst }
    }

    pub fn map(&self) -> &Map {
        &self.map
    }

    pub fn is_in_burst(&self, now: Instant) -> bool {
        now < self.burst.until
    }

    pub fn end_burst(&mut self) {
        self.burst = Burst::default();
    }

    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Makes a change that needs no request, and returns false for any other.
    pub fn try_set(&mut self, object: u64, to: State, now: Instant) -> bool {
        let is_free = self.is_ahead(object, &self.ahead) && self.may_be_absent(object);
        if is_free {
            self.set(object, to, now);
        }
        is_free
    }

    pub fn plan(&self, batch: &Changes, now: Instant) -> Update {
        let (mut update, mut blocks) = (Update::default(), BTreeSet::new());
        for (&object, &to) in batch.iter().filter(|_| self.is_in_burst(now)) {
            let block = object / PER_BLOCK;
            if self.is_first_write(object, to)
                && self.ahead.len() + blocks.len() < BLOCKS_AHEAD_MAX
                && !self.ahead.contains(&block)
                && blocks.insert(block)
            {
                let first = self.first_own.max(block * PER_BLOCK);
                update.ahead.push(first..self.map.count().min((block + 1) * PER_BLOCK));
            }
        }
        for (&object, &to) in batch {
            let is_ahead = self.is_ahead(object, &self.ahead) || self.is_ahead(object, &blocks);
            match to {
                _ if is_ahead && self.may_be_absent(object) => None,
                State::Absent if is_ahead => update.changes.insert(object, State::Pending),
                _ => update.changes.insert(object, to),
            };
        }
        update
    }

    pub fn on_stored(&mut self, batch: &Changes, update: &Update, now: Instant) {
        let blocks = update.ahead.iter().map(|objects| objects.start / PER_BLOCK);
        self.ahead.extend(blocks.clone());
        self.dirty.extend(blocks);
        batch.iter().for_each(|(object, to)| self.set(*object, *to, now));
    }

    /// The first object from `from` on that is to be looked up.
    pub fn next_pending(&self, from: u64) -> Option<u64> {
        self.map.next_pending(from)
    }

    /// A write that has marked the object meanwhile knows better.
    pub fn on_looked_up(&mut self, object: u64, found: State) {
        let may_record = found == State::Exists || object >= self.first_own;
        if may_record && self.map.state(object) == Some(State::Pending) {
            self.map.set(object, found);
            self.dirty.insert(object / PER_BLOCK);
        }
    }

    /// Returns the blocks to store. None counts as marked ahead from now on, because a write that fails may still take effect.
    pub fn take_dirty(&mut self) -> Vec<u64> {
        self.ahead.clear();
        std::mem::take(&mut self.dirty).into_iter().collect()
    }

    fn set(&mut self, object: u64, to: State, now: Instant) {
        if self.is_first_write(object, to) {
            self.burst.count(now);
        }
        self.map.set(object, to);
    }

    fn is_first_write(&self, object: u64, to: State) -> bool {
        to == State::Exists
            && object >= self.first_own
            && self.map.state(object) == Some(State::Absent)
    }

    fn is_ahead(&self, object: u64, blocks: &BTreeSet<u64>) -> bool {
        object >= self.first_own && blocks.contains(&(object / PER_BLOCK))
    }

    fn may_be_absent(&self, object: u64) -> bool {
        matches!(self.map.state(object), Some(State::Absent | State::Pending))
    }
}

impl Burst {
    fn count(&mut self, now: Instant) {
        if now >= self.counted_since + BURST_PERIOD {
            (self.writes, self.counted_since) = (0, now);
        }
        self.writes += 1;
        if self.writes == BURST_WRITES {
            *self = Self { writes: 0, counted_since: now, until: now + BURST_PERIOD };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rbd_format::object_map::{BLOCK, ObjectMap};

    /// Writes to one object in each of `blocks`, with a pause before each.
    fn written(blocks: usize, pause: Duration) -> States {
        let (count, states) = (blocks as u64 * PER_BLOCK, vec![0; blocks * BLOCK]);
        let mut states = States::new(Map(ObjectMap { count, states, has_checksums: false }), 0);
        for block in 0..blocks as u32 {
            let now = Instant::default() + pause * block;
            let batch = [(u64::from(block) * PER_BLOCK, State::Exists)].into();
            let update = states.plan(&batch, now);
            assert_eq!(update.ahead.len() + update.changes.len(), 1);
            states.on_stored(&batch, &update, now);
        }
        states
    }

    #[test]
    fn only_a_burst_marks_ahead_and_only_up_to_the_bound() {
        assert_eq!(written(1000, Duration::ZERO).ahead.len(), BLOCKS_AHEAD_MAX);
        assert_eq!(written(1000, BURST_PERIOD / 100).ahead.len(), 0);
    }

    #[test]
    fn nothing_is_stored_as_absent_in_a_block_that_is_marked_ahead() {
        let (states, object) = (written(200, Duration::ZERO), 199 * PER_BLOCK);
        let update = states.plan(&[(object, State::Absent)].into(), Instant::default());
        assert_eq!(update.changes, [(object, State::Pending)].into());
    }
}
