//! Object queues, which order the requests for one object.
//!
//! Writes follow each other without waiting. A read must not return what a crash could undo, so its reply waits until
//! every write before it is durable on the whole acting set. A plain read of data starts before that, as a write does.
//! Any other read waits here, and later requests wait behind it. Objects are identified by their placement hash, so two
//! objects with the same hash wait for each other, which is harmless.

use std::collections::{BTreeMap, VecDeque};

#[derive(Debug)]
struct Slot<T> {
    /// The number of writes that have started and are not durable everywhere.
    writes: u32,
    /// An operation waits for data from the device and will run again.
    held: bool,
    /// The waiting operations, each with whether it may start while writes are in flight.
    waiting: VecDeque<(bool, T)>,
}

#[derive(Debug)]
pub struct ObjectQueues<T> {
    slots: BTreeMap<u32, Slot<T>>,
}

impl<T> Default for ObjectQueues<T> {
    fn default() -> Self {
        Self { slots: BTreeMap::new() }
    }
}

impl<T> ObjectQueues<T> {
    /// Returns `op` if it may run now, and otherwise queues it. With `overlaps`, it need not wait for writes in flight.
    pub fn admit(&mut self, hash: u32, overlaps: bool, op: T) -> Option<T> {
        let Some(slot) = self.slots.get_mut(&hash) else { return Some(op) };
        if !slot.held && slot.waiting.is_empty() && (overlaps || slot.writes == 0) {
            return Some(op);
        }
        slot.waiting.push_back((overlaps, op));
        None
    }
    fn slot(&mut self, hash: u32) -> &mut Slot<T> {
        self.slots.entry(hash).or_insert_with(|| Slot {
            writes: 0,
            held: false,
            waiting: VecDeque::new(),
        })
    }
    pub fn write_started(&mut self, hash: u32) {
        self.slot(hash).writes += 1;
    }
    pub fn writes_in_flight(&self, hash: u32) -> u32 {
        self.slots.get(&hash).map_or(0, |slot| slot.writes)
    }
    pub fn write_done(&mut self, hash: u32) {
        let slot = self.slots.get_mut(&hash).expect("a write that ends has started");
        slot.writes = slot.writes.checked_sub(1).expect("a write ends once");
        self.tidy(hash);
    }
    /// Blocks all operations on this object until [`ObjectQueues::release`].
    pub fn hold(&mut self, hash: u32) {
        self.slot(hash).held = true;
    }
    pub fn is_held(&self, hash: u32) -> bool {
        self.slots.get(&hash).is_some_and(|slot| slot.held)
    }
    pub fn release(&mut self, hash: u32) {
        if let Some(slot) = self.slots.get_mut(&hash) {
            slot.held = false;
            self.tidy(hash);
        }
    }
    /// Queues `op` to run next, once all started writes are durable. With `held`, it also releases the object.
    pub fn put_first(&mut self, hash: u32, op: T, held: bool) {
        let slot = self.slot(hash);
        slot.held &= !held;
        slot.waiting.push_front((false, op));
    }
    /// Removes the waiting operations of this object that pass `test`, and returns them in order.
    pub fn extract(&mut self, hash: u32, test: impl Fn(&T) -> bool) -> VecDeque<T> {
        let Some(slot) = self.slots.get_mut(&hash) else { return VecDeque::new() };
        let (taken, left): (VecDeque<_>, _) = slot.waiting.drain(..).partition(|(_, op)| test(op));
        slot.waiting = left;
        self.tidy(hash);
        taken.into_iter().map(|(_, op)| op).collect()
    }
    /// The next operation of this object that may run, if any.
    pub fn next(&mut self, hash: u32) -> Option<T> {
        let slot = self.slots.get_mut(&hash)?;
        let (overlaps, _) = slot.waiting.front()?;
        if slot.held || (!overlaps && slot.writes > 0) {
            return None;
        }
        let (_, op) = slot.waiting.pop_front().expect("the queue has a front");
        self.tidy(hash);
        Some(op)
    }
    fn tidy(&mut self, hash: u32) {
        if self.slots.get(&hash).is_some_and(|s| s.writes == 0 && !s.held && s.waiting.is_empty()) {
            self.slots.remove(&hash);
        }
    }
    /// Empties all queues, and returns the operations that were waiting.
    pub fn drain(&mut self) -> Vec<T> {
        let slots = std::mem::take(&mut self.slots);
        slots.into_values().flat_map(|s| s.waiting).map(|(_, op)| op).collect()
    }
    /// The waiting operations, in order for each object.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.values().flat_map(|slot| &slot.waiting).map(|(_, op)| op)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_wait_for_writes_and_writes_do_not() {
        let mut q = ObjectQueues::default();
        assert_eq!(q.admit(1, true, "w1"), Some("w1"));
        q.write_started(1);
        assert_eq!(q.admit(1, true, "w2"), Some("w2"));
        q.write_started(1);
        assert_eq!(q.admit(1, false, "r1"), None);
        assert_eq!(q.admit(1, true, "w3"), None, "order is kept behind a waiting read");
        assert_eq!(q.admit(2, false, "other"), Some("other"));
        q.write_done(1);
        assert_eq!(q.next(1), None);
        q.write_done(1);
        assert_eq!(q.next(1), Some("r1"));
        assert_eq!(q.next(1), Some("w3"));
        assert_eq!(q.next(1), None);
        assert!(q.slots.is_empty());
    }

    #[test]
    fn a_held_object_runs_nothing() {
        let mut q = ObjectQueues::default();
        q.hold(1);
        assert_eq!(q.admit(1, true, "w"), None);
        assert_eq!(q.next(1), None);
        q.release(1);
        assert_eq!(q.next(1), Some("w"));
        assert!(q.slots.is_empty());
    }
}
