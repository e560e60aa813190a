//! The copy-ups in flight of one image. An object has at most one, and its other changes wait for that.
//!
//! A change that arrives before the copy-up is sent *joins* it: its operations become part of the same request.

use crate::IoError;
use crate::shared::{OnDrop, Outcome, Shared, Waiters};
use messenger::messages::{Op, OpCode};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Range;
use types::FixedMap;
use types::bound::Bound;

/// No further copy starts while objects of this total size are being copied.
const BYTES_MAX: Bound = Bound { name: "rbd.copy_up_bytes", value: 64 << 20, least: 1 };
/// No change joins a request that would then have more operations or more bytes of changes.
const JOINED_OPS_MAX: Bound = Bound { name: "rbd.joined_ops", value: 128, least: 1 };
const JOINED_BYTES_MAX: Bound = Bound { name: "rbd.joined_bytes", value: 4 << 20, least: 1 };

pub struct CopyUps {
    objects: RefCell<FixedMap<u64, Entry>>,
    budget: Shared<Budget>,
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
    /// The objects that wait for it, in order of arrival.
    waiting: VecDeque<u64>,
}

impl CopyUps {
    pub fn new() -> Self {
        let budget = Shared::new(Budget::default(), &Waiters::default());
        Self { objects: RefCell::default(), budget, is_fetch_refused: Cell::new(false) }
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

    /// Waits until `bytes` may be copied for `object`. They count until the result is dropped.
    pub async fn reserve(&self, object: u64, bytes: usize) -> impl Sized {
        self.budget.change_quietly(|budget| budget.waiting.push_back(object));
        let _leave =
            OnDrop(|| self.budget.change(|budget| budget.waiting.retain(|it| *it != object)));
        let reserved = self.budget.until(|budget| {
            let is_next = budget.waiting.front() == Some(&object);
            (is_next && !BYTES_MAX.is_reached_by(budget.bytes)).then(|| budget.bytes += bytes)
        });
        reserved.await;
        OnDrop(move || self.budget.change(|budget| budget.bytes -= bytes))
    }
}
