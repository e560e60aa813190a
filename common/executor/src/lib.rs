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
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};

/// A set of tasks. Each has a key of type `K`, by which it can be cancelled.
#[derive(Default)]
pub struct Executor<K = ()> {
    slots: RefCell<Slots<K>>,
    ready: Arc<ReadyQueue>,
}

struct Task<K> {
    key: K,
    future: Pin<Box<dyn Future<Output = ()>>>,
    waker: Waker,
}

#[derive(Default)]
struct Slots<K> {
    /// A task is taken out while it is polled, so that it can spawn others.
    all: Vec<Option<Task<K>>>,
    free: Vec<Vacant>,
    /// Slots that the ready queue may still name. Reusing one now would let its new task run out of order.
    ended: Vec<Vacant>,
}

/// A slot without a task. The tasks of a slot share its waker.
struct Vacant {
    slot: usize,
    waker: Waker,
}

/// The lock is never contended, but a waker must be `Sync`.
#[derive(Default)]
struct ReadyQueue {
    slots: Mutex<VecDeque<usize>>,
    /// Written under the lock. Most looks at the queue find nothing, and take no lock.
    has_slots: AtomicBool,
}

impl ReadyQueue {
    fn lock(&self) -> MutexGuard<'_, VecDeque<usize>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    fn is_empty(&self) -> bool {
        !self.has_slots.load(Ordering::Acquire)
    }

    fn push(&self, slot: usize) {
        let mut slots = self.lock();
        slots.push_back(slot);
        self.has_slots.store(true, Ordering::Release);
    }

    fn pop(&self) -> Option<usize> {
        let mut slots = self.lock();
        self.has_slots.store(slots.len() > 1, Ordering::Release);
        slots.pop_front()
    }
}

struct SlotWaker(usize, Arc<ReadyQueue>);

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.1.push(self.0);
    }
}

impl<K: Ord> Executor<K> {
    /// Adds a task behind those that are ready.
    pub fn spawn(&self, key: K, future: impl Future<Output = ()> + 'static) {
        let Vacant { slot, waker } = self.vacant();
        self.slots.borrow_mut().all[slot] = Some(Task { key, future: Box::pin(future), waker });
        self.ready.push(slot);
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
        let Vacant { slot, waker } = self.vacant();
        self.poll(slot, Task { key, future: Box::pin(future), waker });
    }

    /// Whether [`Executor::run`] would poll a task.
    #[inline]
    pub fn has_ready_tasks(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Polls tasks until none is ready. Returns whether there was one.
    #[inline]
    pub fn run(&self) -> bool {
        let has_ready_tasks = self.has_ready_tasks();
        while self.has_ready_tasks() {
            self.run_one();
        }
        has_ready_tasks
    }

    /// Polls the first task that is ready. Returns whether there was one.
    pub fn run_one(&self) -> bool {
        let Some(slot) = self.ready.pop() else { return false };
        let task = self.slots.borrow_mut().all[slot].take();
        if let Some(task) = task {
            self.poll(slot, task);
        }
        self.free_ended();
        true
    }

    /// Drops the tasks whose keys match, in the order of their keys. A task that refers to its executor is freed only
    /// by this.
    pub fn cancel(&self, matches: impl Fn(&K) -> bool) {
        let mut cancelled = Vec::new();
        {
            let Slots { all, ended, .. } = &mut *self.slots.borrow_mut();
            for (slot, task) in all.iter_mut().enumerate() {
                if let Some(Task { key, future, waker }) = task.take_if(|task| matches(&task.key)) {
                    cancelled.push((key, future));
                    ended.push(Vacant { slot, waker });
                }
            }
        }
        cancelled.sort_by(|a, b| a.0.cmp(&b.0));
    }

    /// Makes the slots of ended tasks available again, if the ready queue cannot name them.
    #[inline]
    fn free_ended(&self) {
        if self.ready.is_empty() {
            let Slots { free, ended, .. } = &mut *self.slots.borrow_mut();
            while let Some(vacant) = ended.pop() {
                free.push(vacant);
            }
        }
    }

    fn vacant(&self) -> Vacant {
        self.free_ended();
        let Slots { all, free, .. } = &mut *self.slots.borrow_mut();
        free.pop().unwrap_or_else(|| {
            let slot = all.len();
            all.push(None);
            Vacant { slot, waker: Arc::new(SlotWaker(slot, self.ready.clone())).into() }
        })
    }

    #[inline]
    fn poll(&self, slot: usize, mut task: Task<K>) {
        if task.future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_ready() {
            // Dropping the future may wake this slot, or spawn a task.
            drop(task.future);
            self.slots.borrow_mut().ended.push(Vacant { slot, waker: task.waker });
        } else {
            self.slots.borrow_mut().all[slot] = Some(task);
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
    fn slots_are_reused_although_a_task_is_always_ready_at_a_spawn() {
        let (executor, calls, log) = Default::default();
        let mut token = spawn(&executor, &calls, &log, 0);
        for number in 1..100 {
            executor.run();
            calls.reply(token, ());
            token = spawn(&executor, &calls, &log, number);
        }
        assert_eq!(executor.slots.borrow().all.len(), 2);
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
