//! A value that several futures of one thread change and wait for.

use std::cell::RefCell;
use std::future::poll_fn;
use std::task::{Poll, Waker};

pub struct Shared<T> {
    value: RefCell<T>,
    /// Of futures that wait for a change.
    waiting: RefCell<Vec<Waker>>,
}

impl<T> Shared<T> {
    pub fn new(value: T) -> Self {
        Self { value: RefCell::new(value), waiting: RefCell::default() }
    }

    pub fn look<R>(&self, look: impl FnOnce(&T) -> R) -> R {
        look(&self.value.borrow())
    }

    pub fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.value.borrow_mut());
        self.waiting.take().into_iter().for_each(Waker::wake);
        result
    }

    /// Waits until `ready` returns something. What it changes must not be what others wait for.
    pub async fn until<R>(&self, mut ready: impl FnMut(&mut T) -> Option<R>) -> R {
        poll_fn(|context| match ready(&mut self.value.borrow_mut()) {
            Some(result) => Poll::Ready(result),
            None => {
                let mut waiting = self.waiting.borrow_mut();
                if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                    waiting.push(context.waker().clone());
                }
                Poll::Pending
            }
        })
        .await
    }
}

/// Runs when a future comes to its end, or is dropped before.
pub struct AtEnd<F: FnMut()>(pub F);
impl<F: FnMut()> Drop for AtEnd<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
