//! Object queues, which order the requests for one object.
//!
//! Writes follow each other without waiting. A read must not return what a crash could undo, so its reply waits until
//! every write before it is durable on the whole acting set. A plain read of data starts before that, as a write does.
//! Any other read waits here, and later requests wait behind it. Objects are identified by their placement hash, so two
//! objects with the same hash wait for each other, which is harmless.

use executor::Token;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};
use types::PgId;

/// Exclusive access to the objects with one hash. Dropping it lets their queue run.
#[derive(Debug)]
#[must_use]
pub struct ObjectLock(Rc<Lock>);

#[derive(Debug)]
struct Lock {
    pg: PgId,
    hash: u32,
    unlocked: Unlocked,
}

impl Drop for Lock {
    fn drop(&mut self) {
        let Dropped { is_any, objects } = &*self.unlocked.0;
        objects.borrow_mut().push_back((self.pg, self.hash));
        is_any.set(true);
    }
}

/// The objects of a shard whose locks have been dropped, and whose queues have yet to run.
#[derive(Debug, Clone, Default)]
pub struct Unlocked(Rc<Dropped>);

#[derive(Debug, Default)]
struct Dropped {
    /// Every event of the shard looks at this, which is cheaper than borrowing `objects`.
    is_any: Cell<bool>,
    objects: RefCell<VecDeque<(PgId, u32)>>,
}

impl Unlocked {
    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.0.is_any.get()
    }

    #[inline]
    pub fn pop(&self) -> Option<(PgId, u32)> {
        if self.is_empty() {
            return None;
        }
        let mut objects = self.0.objects.borrow_mut();
        self.0.is_any.set(objects.len() > 1);
        objects.pop_front()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Waiter<T> {
    Request(T),
    /// The call of a task that wants the lock.
    Task(Token),
}

#[derive(Debug)]
struct Waiting<T> {
    waiter: Waiter<T>,
    /// It may start while writes are in flight.
    overlaps: bool,
}

impl<T> Waiting<T> {
    fn into_request(self) -> Option<T> {
        match self.waiter {
            Waiter::Request(op) => Some(op),
            Waiter::Task(_) => None,
        }
    }

    fn request(&self) -> Option<&T> {
        match &self.waiter {
            Waiter::Request(op) => Some(op),
            Waiter::Task(_) => None,
        }
    }
}

#[derive(Debug)]
struct Slot<T> {
    /// The number of writes that have started and are not durable everywhere.
    writes: u32,
    lock: Weak<Lock>,
    waiting: VecDeque<Waiting<T>>,
}

impl<T> Slot<T> {
    fn is_locked(&self) -> bool {
        self.lock.strong_count() > 0
    }

    fn is_unused(&self) -> bool {
        self.writes == 0 && !self.is_locked() && self.waiting.is_empty()
    }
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
        if !slot.is_locked() && slot.waiting.is_empty() && (overlaps || slot.writes == 0) {
            return Some(op);
        }
        slot.waiting.push_back(Waiting { waiter: Waiter::Request(op), overlaps });
        None
    }
    pub fn add_task(&mut self, hash: u32, token: Token) {
        self.slot(hash).waiting.push_back(Waiting { waiter: Waiter::Task(token), overlaps: false });
    }
    fn slot(&mut self, hash: u32) -> &mut Slot<T> {
        self.slots.entry(hash).or_insert_with(|| Slot {
            writes: 0,
            lock: Weak::new(),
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
    pub fn lock(&mut self, pg: PgId, hash: u32, unlocked: &Unlocked) -> ObjectLock {
        let slot = self.slot(hash);
        assert!(!slot.is_locked(), "pg {pg}: the objects with hash {hash:#x} are locked twice");
        let lock = Rc::new(Lock { pg, hash, unlocked: unlocked.clone() });
        slot.lock = Rc::downgrade(&lock);
        ObjectLock(lock)
    }
    pub fn is_locked(&self, hash: u32) -> bool {
        self.slots.get(&hash).is_some_and(Slot::is_locked)
    }
    /// Whether `lock` is of these queues, and not of an earlier interval's.
    pub fn has_made(&self, lock: &ObjectLock) -> bool {
        self.slots.get(&lock.0.hash).is_some_and(|slot| slot.lock.as_ptr() == Rc::as_ptr(&lock.0))
    }
    /// Queues `op` to run next, once all started writes are durable.
    pub fn put_first(&mut self, hash: u32, op: T) {
        self.slot(hash)
            .waiting
            .push_front(Waiting { waiter: Waiter::Request(op), overlaps: false });
    }
    /// Removes the waiting operations of this object that pass `test`, and returns them in order.
    pub fn extract(&mut self, hash: u32, test: impl Fn(&T) -> bool) -> VecDeque<T> {
        let Some(slot) = self.slots.get_mut(&hash) else { return VecDeque::new() };
        let (taken, left): (VecDeque<_>, _) =
            slot.waiting.drain(..).partition(|waiting| waiting.request().is_some_and(&test));
        slot.waiting = left;
        self.tidy(hash);
        taken.into_iter().filter_map(Waiting::into_request).collect()
    }
    /// The next waiter for this object that may run, if any.
    pub fn next(&mut self, hash: u32) -> Option<Waiter<T>> {
        let slot = self.slots.get_mut(&hash)?;
        let (is_locked, writes) = (slot.is_locked(), slot.writes);
        let next = slot.waiting.pop_front_if(|next| !is_locked && (next.overlaps || writes == 0));
        if slot.is_unused() {
            self.slots.remove(&hash);
        }
        next.map(|next| next.waiter)
    }
    fn tidy(&mut self, hash: u32) {
        if self.slots.get(&hash).is_some_and(Slot::is_unused) {
            self.slots.remove(&hash);
        }
    }
    /// Empties all queues, and returns the operations that were waiting.
    pub fn drain(&mut self) -> Vec<T> {
        let slots = std::mem::take(&mut self.slots);
        slots.into_values().flat_map(|s| s.waiting).filter_map(Waiting::into_request).collect()
    }
    /// The waiting operations, in order for each object.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.values().flat_map(|slot| &slot.waiting).filter_map(Waiting::request)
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
        assert_eq!(q.next(1), Some(Waiter::Request("r1")));
        assert_eq!(q.next(1), Some(Waiter::Request("w3")));
        assert_eq!(q.next(1), None);
        assert!(q.slots.is_empty());
    }

    const PG: PgId = PgId { pool: types::PoolId(1), seed: 0 };

    #[test]
    fn a_locked_object_runs_nothing_until_its_lock_is_dropped() {
        let (mut q, unlocked) = (ObjectQueues::default(), Unlocked::default());
        let lock = q.lock(PG, 1, &unlocked);
        assert_eq!(q.admit(1, true, "w"), None);
        assert_eq!((q.next(1), unlocked.pop()), (None, None));
        assert!(q.has_made(&lock) && !ObjectQueues::<()>::default().has_made(&lock));

        drop(lock);
        assert_eq!((unlocked.pop(), unlocked.is_empty()), (Some((PG, 1)), true));
        assert_eq!(q.next(1), Some(Waiter::Request("w")));
        assert!(q.slots.is_empty());
    }

    #[test]
    #[should_panic(expected = "locked twice")]
    fn an_object_has_one_lock() {
        let (mut q, unlocked) = (ObjectQueues::<()>::default(), Unlocked::default());
        let _locks = [q.lock(PG, 1, &unlocked), q.lock(PG, 1, &unlocked)];
    }
}
