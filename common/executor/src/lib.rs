//! Runs `async fn`s on the caller's thread, without a clock or I/O.
//!
//! An [`Executor`] polls its tasks in the order in which they were woken, and only when its owner calls it, so the same
//! inputs give the same run. [`Calls`] connects the tasks with their owner: a task waits under a token, and the owner
//! supplies the reply.

#![expect(clippy::disallowed_types, reason = "a waker needs either an Arc or unsafe code")]

mod calls;

pub use calls::{Calls, Pending, Token};

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

/// A set of tasks. Each has a key of type `K`, by which it can be cancelled.
#[derive(Default)]
pub struct Executor<K = ()> {
    slots: RefCell<Slots<K>>,
    ready: Arc<ReadyQueue>,
}

type Task<K> = (K, Pin<Box<dyn Future<Output = ()>>>);

#[derive(Default)]
struct Slots<K> {
    /// The tasks of a slot share its waker. A task is taken out while it is polled, so that it can spawn others.
    all: Vec<(Waker, Option<Task<K>>)>,
    free: Vec<usize>,
    /// Slots that the ready queue may still name. Reusing one now would let its new task run out of order.
    ended: Vec<usize>,
}

/// The lock is never contended, but a waker must be `Sync`.
#[derive(Default)]
struct ReadyQueue(Mutex<VecDeque<usize>>);

impl ReadyQueue {
    fn slots(&self) -> MutexGuard<'_, VecDeque<usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct SlotWaker(usize, Arc<ReadyQueue>);

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.1.slots().push_back(self.0);
    }
}

impl<K: Ord> Executor<K> {
    /// Adds a task behind those that are ready.
    pub fn spawn(&self, key: K, future: impl Future<Output = ()> + 'static) {
        let slot = self.insert((key, Box::pin(future)));
        self.ready.slots().push_back(slot);
    }

    /// As [`Executor::spawn`]. The returned cell gets the output.
    pub fn spawn_with_output<F: Future + 'static>(
        &self,
        key: K,
        future: F,
    ) -> Rc<Cell<Option<F::Output>>> {
        let output = Rc::new(Cell::new(None));
        let own = output.clone();
        self.spawn(key, async move { own.set(Some(future.await)) });
        output
    }

    /// Adds a task and polls it once now, ahead of those that are ready.
    pub fn start(&self, key: K, future: impl Future<Output = ()> + 'static) {
        self.poll(self.insert((key, Box::pin(future))));
    }

    pub fn has_ready_tasks(&self) -> bool {
        !self.ready.slots().is_empty()
    }

    /// Polls tasks until none is ready. Returns whether there was one.
    pub fn run(&self) -> bool {
        let mut has_run = false;
        while self.run_one() {
            has_run = true;
        }
        has_run
    }

    /// Polls the first task that is ready. Returns whether there was one.
    pub fn run_one(&self) -> bool {
        let Some(slot) = self.ready.slots().pop_front() else {
            let slots = &mut *self.slots.borrow_mut();
            if !slots.ended.is_empty() {
                slots.free.append(&mut slots.ended);
            }
            return false;
        };
        self.poll(slot);
        true
    }

    /// Drops the tasks whose keys match, in the order of their keys. A task that refers to its executor is freed only
    /// by this.
    pub fn cancel(&self, matches: impl Fn(&K) -> bool) {
        let mut cancelled = Vec::new();
        {
            let Slots { all, ended, .. } = &mut *self.slots.borrow_mut();
            for (slot, (_, task)) in all.iter_mut().enumerate() {
                if let Some(task) = task.take_if(|(key, _)| matches(key)) {
                    cancelled.push(task);
                    ended.push(slot);
                }
            }
        }
        cancelled.sort_by(|a, b| a.0.cmp(&b.0));
    }

    fn insert(&self, task: Task<K>) -> usize {
        let Slots { all, free, .. } = &mut *self.slots.borrow_mut();
        let slot = free.pop().unwrap_or(all.len());
        if slot == all.len() {
            all.push((Arc::new(SlotWaker(slot, self.ready.clone())).into(), None));
        }
        all[slot].1 = Some(task);
        slot
    }

    fn poll(&self, slot: usize) {
        let (waker, mut task) = {
            let (waker, task) = &mut self.slots.borrow_mut().all[slot];
            let Some(task) = task.take() else { return };
            (waker.clone(), task)
        };
        if task.1.as_mut().poll(&mut Context::from_waker(&waker)).is_ready() {
            self.slots.borrow_mut().ended.push(slot);
        } else {
            self.slots.borrow_mut().all[slot].1 = Some(task);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Log = Rc<RefCell<Vec<u8>>>;

    /// Logs its number when it is dropped.
    struct Logged(u8, Log);

    impl Drop for Logged {
        fn drop(&mut self) {
            self.1.borrow_mut().push(self.0);
        }
    }

    /// Spawns a task that waits for a reply, and logs `number` when it ends.
    fn spawn(executor: &Executor<u8>, calls: &Calls<()>, log: &Log, number: u8) -> Token {
        let (pending, logged) = (calls.begin(), Logged(number, log.clone()));
        let token = pending.token();
        executor.spawn(number, async move { drop((pending.await, logged)) });
        token
    }

    #[test]
    fn tasks_run_in_the_order_of_their_replies() {
        let (executor, calls, log) = Default::default();
        let tokens = [0, 1, 2].map(|number| spawn(&executor, &calls, &log, number));
        executor.run();
        [2, 0, 1].into_iter().for_each(|index| calls.reply(tokens[index], ()));
        executor.run();
        assert_eq!(*log.borrow(), [2, 0, 1]);
    }

    #[test]
    fn a_new_task_does_not_take_the_position_of_a_cancelled_one() {
        let (executor, calls, log) = Default::default();
        let tokens = [2, 1, 3].map(|number| spawn(&executor, &calls, &log, number));
        executor.run();
        tokens.into_iter().for_each(|token| calls.reply(token, ()));
        executor.cancel(|key| *key < 3);
        assert!(!calls.is_open(tokens[0]));
        calls.reply(spawn(&executor, &calls, &log, 4), ());
        executor.run();
        assert_eq!(*log.borrow(), [1, 2, 3, 4]);
    }
}
