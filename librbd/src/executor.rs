//! Runs futures on whichever thread holds the engine's lock.

use futures_util::future::LocalBoxFuture;
use slab::Slab;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

#[derive(Default)]
pub struct Executor {
    /// A task is taken out while it is polled, so that it can spawn others.
    tasks: RefCell<Slab<Option<LocalBoxFuture<'static, ()>>>>,
    /// One for each slot of `tasks`, used by all tasks that ever have that slot.
    wakers: RefCell<Vec<Waker>>,
    ready: Arc<ReadyQueue>,
}

/// The lock is never contended; the type of a waker demands it.
#[derive(Default)]
struct ReadyQueue(Mutex<VecDeque<usize>>);

impl ReadyQueue {
    fn slots(&self) -> MutexGuard<'_, VecDeque<usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct SlotWaker {
    slot: usize,
    ready: Arc<ReadyQueue>,
}

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.ready.slots().push_back(self.slot);
    }
}

impl Executor {
    /// Polls `task` once now, so that tasks start in the order of their submission.
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        let slot = self.tasks.borrow_mut().insert(Some(Box::pin(task)));
        if slot == self.wakers.borrow().len() {
            let waker = Arc::new(SlotWaker { slot, ready: self.ready.clone() });
            self.wakers.borrow_mut().push(waker.into());
        }
        self.poll(slot);
    }

    /// Polls tasks until none is ready. Returns whether there was one.
    pub fn run(&self) -> bool {
        let mut has_run = false;
        while let Some(slot) = { self.ready.slots().pop_front() } {
            self.poll(slot);
            has_run = true;
        }
        has_run
    }

    fn poll(&self, slot: usize) {
        let Some(mut task) = self.tasks.borrow_mut().get_mut(slot).and_then(Option::take) else {
            return;
        };
        let waker = self.wakers.borrow()[slot].clone();
        if task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
            self.tasks.borrow_mut().remove(slot);
        } else {
            self.tasks.borrow_mut()[slot] = Some(task);
        }
    }

    /// Drops all tasks, which refer to their executor.
    pub fn clear(&self) {
        drop(self.tasks.take());
    }
}
