//! The copy-ups in flight of one image. An object has at most one, and its other changes wait for that.
//!
//! A change that arrives before the copy-up is sent *joins* it: its operations become part of the same request.

use super::read::ParentData;
use crate::IoError;
use crate::shared::{OnDrop, Outcome};
use messenger::messages::{Op, OpCode};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::ops::Range;
use std::task::{Poll, Waker};
use types::FixedMap;
use types::bound::Bound;

/// No further copy starts while objects of this total size are being copied. As much may be kept for fenced changes.
const BYTES_MAX: Bound = Bound { name: "rbd.copy_up_bytes", value: 64 << 20, least: 1 };
/// No change joins a request that would then have more operations or more bytes of changes.
const JOINED_OPS_MAX: Bound = Bound { name: "rbd.joined_ops", value: 128, least: 1 };
const JOINED_BYTES_MAX: Bound = Bound { name: "rbd.joined_bytes", value: 4 << 20, least: 1 };

pub struct CopyUps {
    objects: RefCell<FixedMap<u64, Entry>>,
    budget: RefCell<Budget>,
    /// What fenced changes in flight have read, by object. A slow read outlasts their permit or lease, so if each attempt read
    /// again, none would succeed.
    kept: RefCell<FixedMap<u64, ParentData>>,
    /// An OSD has refused to fetch a parent's data itself.
    pub is_fetch_refused: Cell<bool>,
}

/// What a copy-up does besides copying.
#[derive(Default)]
pub struct Plan {
    /// The changes that follow the copy.
    pub ops: Vec<Op>,
    /// Changes whose snapshot context has this sequence number may join.
    pub open_to: Option<u64>,
    /// The object map showed that the object did not exist.
    pub was_absent: bool,
}

struct Entry {
    plan: Plan,
    outcome: Outcome,
}

#[derive(Default)]
struct Budget {
    bytes: usize,
    /// The copies that wait for it, by their tickets, which are in order of arrival.
    waiting: BTreeMap<u64, Waker>,
    last_ticket: u64,
}

impl CopyUps {
    pub fn new() -> Self {
        let (objects, budget, kept, is_fetch_refused) = Default::default();
        Self { objects, budget, kept, is_fetch_refused }
    }

    /// Keeps `data` until [`CopyUps::forget`]. At the bound it does not, so that the earlier changes complete first.
    pub fn keep(&self, object: u64, object_bytes: usize, data: &ParentData) {
        let mut kept = self.kept.borrow_mut();
        kept.remove(&object);
        if !BYTES_MAX.is_reached_by(kept.len() * object_bytes) {
            kept.insert(object, data.clone());
        }
    }

    pub fn kept(&self, object: u64) -> Option<ParentData> {
        self.kept.borrow().get(&object).cloned()
    }

    pub fn forget(&self, object: u64) {
        self.kept.borrow_mut().remove(&object);
    }

    pub fn in_flight(&self, object: u64) -> Option<Outcome> {
        self.objects.borrow().get(&object).map(|entry| entry.outcome.clone())
    }

    /// Whether `object` is being created. No change of it has completed then, so a read may go to the parent at once.
    pub fn shows_parent(&self, object: u64) -> bool {
        self.objects.borrow().get(&object).is_some_and(|entry| entry.plan.was_absent)
    }

    /// Runs `work` as the copy-up of an object that has none in flight, and gives all waiters its result.
    pub async fn run(
        &self,
        object: u64,
        plan: Plan,
        work: impl Future<Output = Result<(), IoError>>,
    ) -> Result<(), IoError> {
        let outcome = Outcome::default();
        self.objects.borrow_mut().insert(object, Entry { plan, outcome: outcome.clone() });
        let _end = OnDrop(|| {
            self.objects.borrow_mut().remove(&object);
            outcome.abandon();
        });
        outcome.set(work.await);
        outcome.wait().await
    }

    /// Returns whether the copy-up of `object` will apply `ops`, whose snapshot context has the sequence number `seq`.
    pub fn join(&self, object: u64, seq: u64, ops: &[Op]) -> bool {
        let mut objects = self.objects.borrow_mut();
        let Some(Entry { plan, .. }) = objects.get_mut(&object) else { return false };
        let bytes = plan.ops.iter().chain(ops).map(|op| op.input.len()).sum();
        let fits = plan.open_to == Some(seq)
            && !JOINED_OPS_MAX.is_exceeded_by(plan.ops.len() + ops.len())
            && !JOINED_BYTES_MAX.is_exceeded_by(bytes);
        if fits {
            plan.ops.extend_from_slice(ops);
        }
        fits
    }

    /// The ranges that the changes of a copy-up in flight overwrite.
    pub fn overwritten(&self, object: u64) -> Vec<Range<u64>> {
        let objects = self.objects.borrow();
        let writes = objects[&object].plan.ops.iter().filter(|op| op.code == OpCode::WRITE);
        writes.map(Op::extent).map(|it| it.offset..it.offset + it.length).collect()
    }

    /// Returns the changes of a copy-up in flight. No more can join it.
    pub fn seal(&self, object: u64) -> Vec<Op> {
        let mut objects = self.objects.borrow_mut();
        let plan = &mut objects.get_mut(&object).expect("only its own work seals a copy-up").plan;
        plan.open_to = None;
        plan.ops.clone()
    }

    /// Waits until `bytes` may be copied. They count until the result is dropped.
    pub async fn reserve(&self, bytes: usize) -> impl Sized {
        let ticket = self.budget.borrow_mut().next_ticket();
        let _leave = OnDrop(|| self.budget.borrow_mut().leave(ticket));
        poll_fn(|context| self.budget.borrow_mut().poll_take(ticket, bytes, context.waker())).await;
        OnDrop(move || self.budget.borrow_mut().release(bytes))
    }
}

impl Budget {
    fn next_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    fn poll_take(&mut self, ticket: u64, bytes: usize, waker: &Waker) -> Poll<()> {
        let is_next = self.waiting.range(..ticket).next().is_none();
        if !is_next || BYTES_MAX.is_reached_by(self.bytes) {
            self.waiting.insert(ticket, waker.clone());
            return Poll::Pending;
        }
        self.bytes += bytes;
        Poll::Ready(())
    }

    fn leave(&mut self, ticket: u64) {
        self.waiting.remove(&ticket);
        self.wake_next();
    }

    fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.wake_next();
    }

    /// Wakes only one copy, because a long discard has thousands waiting.
    fn wake_next(&self) {
        self.waiting.values().take(1).for_each(Waker::wake_by_ref);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream::FuturesUnordered;
    use futures_util::{FutureExt, StreamExt};

    #[test]
    fn a_copy_that_ends_wakes_only_the_next_one() {
        const COUNT: usize = 200;
        let (copy_ups, polls) = (CopyUps::new(), &Cell::new(0));
        let reserve = |_| {
            let mut reserved = Box::pin(copy_ups.reserve(BYTES_MAX.get()));
            poll_fn(move |context| {
                polls.update(|count| count + 1);
                reserved.poll_unpin(context)
            })
        };
        let mut waiting: FuturesUnordered<_> = (0..COUNT).map(reserve).collect();
        for _ in 0..COUNT {
            let _reserved = waiting.next().now_or_never().expect("the budget is free");
            assert!(waiting.next().now_or_never().flatten().is_none());
        }
        assert!(polls.get() <= 3 * COUNT, "{} polls", polls.get());
    }
}
