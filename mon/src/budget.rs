//! Divides long work into turns, so that a monitor keeps answering heartbeats. docs/design/0011-quorum.md#bounded-turns
//!
//! A core crate has no clock, so each step charges an estimate of its CPU time in an optimised build.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The work that one part of a monitor does in a turn, in nanoseconds.
const SLICE_NS: u64 = 4_000_000;

/// The work that is left for the running part in this turn. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Budget(Rc<State>);

#[derive(Debug, Default)]
struct State {
    spent_ns: Cell<u64>,
    has_deferred: Cell<bool>,
}

impl Budget {
    /// Begins the slice of the next part.
    pub fn renew(&self) {
        self.0.spent_ns.set(0);
    }

    /// Charges `count` steps that take `each`.
    pub fn charge(&self, each: Duration, count: usize) {
        let ns = (each.as_nanos() as u64).saturating_mul(count as u64);
        self.0.spent_ns.update(|spent| spent.saturating_add(ns));
    }

    /// The work that has been charged in this slice.
    #[cfg(test)]
    pub fn spent(&self) -> Duration {
        Duration::from_nanos(self.0.spent_ns.get())
    }

    /// Whether the caller has to defer its next step. The monitor then takes another turn soon.
    pub fn must_defer(&self) -> bool {
        let is_spent = self.0.spent_ns.get() >= SLICE_NS;
        self.0.has_deferred.update(|before| before || is_spent);
        is_spent
    }

    /// Has the monitor take another turn soon.
    pub fn ask_for_turn(&self) {
        self.0.has_deferred.set(true);
    }

    /// Whether work has been deferred since the last call.
    pub fn take_deferred(&self) -> bool {
        self.0.has_deferred.take()
    }

    /// Charges one step of a [`Job`], after waiting for the next turn if this one is spent.
    pub async fn step(&self, cost: Duration) {
        poll_fn(|_| if self.must_defer() { Poll::Pending } else { Poll::Ready(()) }).await;
        self.charge(cost, 1);
    }
}

/// Work that owns its inputs, and waits for nothing but [`Budget::step`].
pub struct Job<T> {
    budget: Budget,
    work: Pin<Box<dyn Future<Output = T>>>,
}

impl<T> Job<T> {
    pub fn new(budget: &Budget, work: impl Future<Output = T> + 'static) -> Self {
        Self { budget: budget.clone(), work: Box::pin(work) }
    }

    /// Works for a slice of its own, which also counts against the caller's. The job must be dropped when it has returned its result.
    pub fn advance(&mut self) -> Option<T> {
        advance(&self.budget, self.work.as_mut())
    }

    /// Does all the remaining work in this turn.
    pub fn finish(self) -> T {
        finish(&self.budget, self.work)
    }
}

/// Does `work` in one turn.
pub fn finish<T>(budget: &Budget, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Some(result) = advance(budget, work.as_mut()) {
            return result;
        }
    }
}

fn advance<T>(budget: &Budget, work: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Option<T> {
    let before = budget.0.spent_ns.take();
    let poll = work.poll(&mut Context::from_waker(Waker::noop()));
    budget.charge(Duration::from_nanos(before), 1);
    match poll {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}
