//! The table of operations. Each lives in one slot from its submission until its result is taken.
//!
//! Tids are consecutive, whatever waits: an OSD judges by their distance whether a client may still
//! resend a write. So they are hashed, and are not the indexes of slots.

use super::Tid;
use super::state::{OpState, Owner};
use crate::{Failure, OpReply};
use std::task::{Context, Poll};
use types::FixedMap;

/// A table of this capacity stays as it is. A larger one shrinks, or it would slow down each scan.
const KEPT_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Slots {
    slots: FixedMap<Tid, Box<Slot>>,
    last_tid: u64,
    /// The number of [`Slot::Active`].
    active: usize,
}

#[derive(Debug)]
enum Slot {
    Active(OpState),
    /// The result of an operation whose task has not taken it yet.
    Done(Result<OpReply, Failure>),
}

impl Slot {
    #[inline]
    fn op(&self) -> Option<&OpState> {
        if let Self::Active(op) = self { Some(op) } else { None }
    }

    #[inline]
    fn op_mut(&mut self) -> Option<&mut OpState> {
        if let Self::Active(op) = self { Some(op) } else { None }
    }
}

impl Slots {
    #[inline]
    pub fn next_tid(&mut self) -> Tid {
        self.last_tid += 1;
        Tid(self.last_tid)
    }

    /// All numbers that have been drawn are less than this.
    pub fn tid_bound(&self) -> Tid {
        Tid(self.last_tid + 1)
    }

    #[inline]
    pub fn insert(&mut self, tid: Tid, op: OpState) {
        let earlier = self.slots.insert(tid, Box::new(Slot::Active(op)));
        assert!(earlier.is_none(), "{tid:?} is entered twice");
        self.active += 1;
    }

    /// The number of operations that are not done.
    #[inline]
    pub fn len(&self) -> usize {
        self.active
    }

    #[inline]
    pub fn get(&self, tid: &Tid) -> Option<&OpState> {
        self.slots.get(tid)?.op()
    }

    #[inline]
    pub fn get_mut(&mut self, tid: &Tid) -> Option<&mut OpState> {
        self.slots.get_mut(tid)?.op_mut()
    }

    /// The operations that are not done, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&Tid, &OpState)> {
        self.slots.iter().filter_map(|(tid, slot)| Some((tid, slot.op()?)))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&Tid, &mut OpState)> {
        self.slots.iter_mut().filter_map(|(tid, slot)| Some((tid, slot.op_mut()?)))
    }

    pub fn values(&self) -> impl Iterator<Item = &OpState> {
        self.iter().map(|(_, op)| op)
    }

    /// Replaces an operation with its result, and wakes its task.
    #[inline]
    pub fn complete(&mut self, tid: Tid, result: Result<OpReply, Failure>) {
        let slot = &mut **self.slots.get_mut(&tid).expect("the operation is entered");
        let Slot::Active(OpState { owner: Owner::Task(waker), .. }) = slot else {
            panic!("no task awaits {tid:?}")
        };
        waker.wake_by_ref();

        *slot = Slot::Done(result);
        self.active -= 1;
    }

    /// Takes the result of a task's operation, which frees the slot.
    #[inline]
    pub fn poll(&mut self, tid: Tid, context: &Context<'_>) -> Poll<Result<OpReply, Failure>> {
        match self.slots.get_mut(&tid).map(|slot| &mut **slot) {
            Some(Slot::Active(OpState { owner: Owner::Task(waker), .. })) => {
                waker.clone_from(context.waker());
                Poll::Pending
            }
            Some(Slot::Done(result)) => {
                let result = std::mem::replace(result, Err(Failure::Stopped));
                self.remove(tid);
                Poll::Ready(result)
            }
            _ => Poll::Ready(Err(Failure::Stopped)),
        }
    }

    /// Drops an operation or its result.
    pub fn remove(&mut self, tid: Tid) {
        let Some(slot) = self.slots.remove(&tid) else { return };
        self.active -= usize::from(slot.op().is_some());

        if self.slots.capacity() > KEPT_MAX.max(8 * self.slots.len()) {
            self.slots.shrink_to(2 * self.slots.len());
        }
    }

    #[cfg(test)]
    pub fn capacity(&self) -> usize {
        self.slots.capacity()
    }
}

impl std::ops::Index<&Tid> for Slots {
    type Output = OpState;

    #[inline]
    fn index(&self, tid: &Tid) -> &OpState {
        self.get(tid).expect("the operation is active")
    }
}
