//! Values that several futures of one thread change and wait for.

use crate::IoError;
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// The futures that wait for a change. The parts of an open image share one, so a condition may span several parts.
pub type Waiters = Rc<RefCell<Vec<Waker>>>;

pub struct Shared<T> {
    value: RefCell<T>,
    waiters: Waiters,
}

impl<T> Shared<T> {
    pub fn new(value: T, waiters: &Waiters) -> Self {
        Self { value: RefCell::new(value), waiters: waiters.clone() }
    }

    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.value.borrow())
    }

    pub fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.value.borrow_mut());
        if !self.waiters.borrow().is_empty() {
            self.waiters.take().into_iter().for_each(Waker::wake);
        }
        result
    }

    /// As [`Shared::change`], for a change that no future waits for.
    pub fn change_quietly<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        change(&mut self.value.borrow_mut())
    }

    /// Waits until `ready` returns a value. Changes that `ready` makes wake no other future.
    pub fn until<R>(&self, mut ready: impl FnMut(&mut T) -> Option<R>) -> impl Future<Output = R> {
        poll_fn(move |context| {
            if let Some(result) = ready(&mut self.value.borrow_mut()) {
                return Poll::Ready(result);
            }
            let mut waiters = self.waiters.borrow_mut();
            if !waiters.iter().any(|waker| waker.will_wake(context.waker())) {
                waiters.push(context.waker().clone());
            }
            Poll::Pending
        })
    }
}

/// The result of work that one future does for several. Clones share it, and the first result stays.
#[derive(Clone)]
pub struct Outcome(Rc<Shared<Option<Result<(), IoError>>>>);

impl Default for Outcome {
    fn default() -> Self {
        Self(Rc::new(Shared::new(None, &Waiters::default())))
    }
}

impl Outcome {
    pub fn set(&self, result: Result<(), IoError>) {
        self.0.change(|known| _ = known.get_or_insert(result));
    }

    /// Fails the waiters if the work was cancelled.
    pub fn abandon(&self) {
        self.set(Err(IoError::Abandoned));
    }

    pub fn is_known(&self) -> bool {
        self.0.read(Option::is_some)
    }

    pub async fn wait(&self) -> Result<(), IoError> {
        self.0.until(|result| result.clone()).await
    }
}

/// Runs a function when it is dropped, which includes the cancellation of the future that holds it.
pub struct OnDrop<F: FnMut()>(pub F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
