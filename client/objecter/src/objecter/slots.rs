//! The table of operations. Each lives in one slot from its submission until its result is taken.
//!
//! The low bits of a tid are the index of its slot, so a reply and a waiting task find it without a
//! search. [`Slots::next_tid`] skips the numbers whose slots are in use.

use super::Tid;
use super::state::{OpState, Owner};
use crate::{Failure, OpReply};
use std::task::{Context, Poll};

/// A table of this size stays when it is empty. A larger one would slow down each scan.
const KEPT_MAX: usize = 256;
/// Few slots are used in turn at a low queue depth, so they stay in the CPU's cache.
const SLOTS_MIN: usize = 4;

#[derive(Debug)]
pub(super) struct Slots {
    /// Its length is a power of two.
    slots: Vec<Slot>,
    next: u64,
    /// The slots that are not free, and those of them that are active.
    used: usize,
    active: usize,
}

#[derive(Debug, Default)]
enum Slot {
    #[default]
    Free,
    Active(Tid, OpState),
    /// The result of an operation whose task has not taken it yet.
    Done(Tid, Result<OpReply, Failure>),
}

impl Slot {
    fn tid(&self) -> Option<Tid> {
        match self {
            Self::Free => None,
            Self::Active(tid, _) | Self::Done(tid, _) => Some(*tid),
        }
    }
}

fn free_slots(count: usize) -> Vec<Slot> {
    std::iter::repeat_with(Slot::default).take(count).collect()
}

impl Default for Slots {
    fn default() -> Self {
        Self { slots: free_slots(SLOTS_MIN), next: 1, used: 0, active: 0 }
    }
}

impl Slots {
    #[inline]
    fn index_of(&self, tid: Tid) -> usize {
        tid.0 as usize & (self.slots.len() - 1)
    }

    #[inline]
    fn is_taken(&self, tid: Tid) -> bool {
        !matches!(self.slots[self.index_of(tid)], Slot::Free)
    }

    /// Draws a number that is greater than all earlier ones, and whose slot is free.
    #[inline]
    pub fn next_tid(&mut self) -> Tid {
        if 2 * self.used > self.slots.len() {
            self.grow();
        }
        while self.is_taken(Tid(self.next)) {
            self.next += 1;
        }
        self.next += 1;
        Tid(self.next - 1)
    }

    /// All numbers that have been drawn are less than this.
    pub fn tid_bound(&self) -> Tid {
        Tid(self.next)
    }

    #[cold]
    fn grow(&mut self) {
        let larger = free_slots(2 * self.slots.len());
        for slot in std::mem::replace(&mut self.slots, larger) {
            if let Some(index) = slot.tid().map(|tid| self.index_of(tid)) {
                self.slots[index] = slot;
            }
        }
    }

    #[inline]
    pub fn insert(&mut self, tid: Tid, op: OpState) {
        // Another operation may have been entered since the number was drawn.
        while let Some(other) = self.slots[self.index_of(tid)].tid() {
            assert_ne!(other, tid, "an operation is entered once");
            self.grow();
        }

        let index = self.index_of(tid);
        self.slots[index] = Slot::Active(tid, op);
        self.used += 1;
        self.active += 1;
    }

    /// The number of operations that are not done.
    #[inline]
    pub fn len(&self) -> usize {
        self.active
    }

    #[inline]
    pub fn get(&self, tid: &Tid) -> Option<&OpState> {
        match &self.slots[self.index_of(*tid)] {
            Slot::Active(of, op) if of == tid => Some(op),
            _ => None,
        }
    }

    #[inline]
    pub fn get_mut(&mut self, tid: &Tid) -> Option<&mut OpState> {
        let index = self.index_of(*tid);
        match &mut self.slots[index] {
            Slot::Active(of, op) if of == tid => Some(op),
            _ => None,
        }
    }

    /// The operations that are not done, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&Tid, &OpState)> {
        let active = self.slots.iter().filter_map(|slot| match slot {
            Slot::Active(tid, op) => Some((tid, op)),
            _ => None,
        });
        active.take(self.active)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&Tid, &mut OpState)> {
        self.slots.iter_mut().filter_map(|slot| match slot {
            Slot::Active(tid, op) => Some((&*tid, op)),
            _ => None,
        })
    }

    pub fn values(&self) -> impl Iterator<Item = &OpState> {
        self.iter().map(|(_, op)| op)
    }

    /// Replaces an operation with its result, and wakes its task.
    #[inline]
    pub fn complete(&mut self, tid: Tid, result: Result<OpReply, Failure>) {
        let Owner::Task(waker) = &self[&tid].owner else { panic!("no task awaits {tid:?}") };
        waker.wake_by_ref();

        let index = self.index_of(tid);
        self.slots[index] = Slot::Done(tid, result);
        self.active -= 1;
    }

    /// Takes the result of a task's operation, which frees the slot.
    #[inline]
    pub fn poll(&mut self, tid: Tid, context: &Context<'_>) -> Poll<Result<OpReply, Failure>> {
        let index = self.index_of(tid);
        match &mut self.slots[index] {
            Slot::Active(of, OpState { owner: Owner::Task(waker), .. }) if *of == tid => {
                waker.clone_from(context.waker());
                Poll::Pending
            }
            Slot::Done(of, result) if *of == tid => {
                let result = std::mem::replace(result, Err(Failure::Stopped));
                self.remove(tid);
                Poll::Ready(result)
            }
            _ => Poll::Ready(Err(Failure::Stopped)),
        }
    }

    /// Drops an operation or its result.
    pub fn remove(&mut self, tid: Tid) {
        let index = self.index_of(tid);
        let slot = &mut self.slots[index];
        if slot.tid() != Some(tid) {
            return;
        }

        self.active -= usize::from(matches!(slot, Slot::Active(..)));
        self.used -= 1;
        *slot = Slot::Free;
        if self.used == 0 && self.slots.len() > KEPT_MAX {
            self.slots = free_slots(SLOTS_MIN);
        }
    }
}

impl std::ops::Index<&Tid> for Slots {
    type Output = OpState;

    #[inline]
    fn index(&self, tid: &Tid) -> &OpState {
        self.get(tid).expect("the operation is active")
    }
}
