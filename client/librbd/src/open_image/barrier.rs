//! Lets a flush wait for the requests that were submitted before it, and for no later one.

use std::cell::RefCell;
use std::collections::VecDeque;
use tokio::sync::oneshot;

/// The requests in flight, in groups that flushes separate.
#[derive(Default)]
pub struct Barrier(RefCell<Groups>);

#[derive(Default)]
struct Groups {
    /// The number of the first group in `closed`.
    first: u64,
    /// The oldest first: how many of its requests are in flight, and the flush that waits for it.
    closed: VecDeque<(usize, oneshot::Sender<()>)>,
    /// The requests since the last flush.
    open: usize,
}

/// A request in flight, until it is dropped.
pub struct Ticket<'a> {
    barrier: &'a Barrier,
    group: u64,
}

impl Barrier {
    pub fn enter(&self) -> Ticket<'_> {
        let groups = &mut *self.0.borrow_mut();
        groups.open += 1;
        Ticket { barrier: self, group: groups.first + groups.closed.len() as u64 }
    }

    /// Waits for the requests that are in flight when it is first polled.
    pub async fn wait(&self) {
        let (sender, receiver) = oneshot::channel();
        {
            let groups = &mut *self.0.borrow_mut();
            groups.closed.push_back((std::mem::take(&mut groups.open), sender));
            groups.release();
        }
        let _ = receiver.await;
    }
}

impl Groups {
    fn release(&mut self) {
        while self.closed.front().is_some_and(|(in_flight, _)| *in_flight == 0) {
            // Dropping the sender wakes the flush.
            self.closed.pop_front();
            self.first += 1;
        }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let groups = &mut *self.barrier.0.borrow_mut();
        match groups.closed.get_mut((self.group - groups.first) as usize) {
            Some((in_flight, _)) => *in_flight -= 1,
            None => groups.open -= 1,
        }
        groups.release();
    }
}
