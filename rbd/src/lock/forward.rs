//! Forwarding of maintenance operations to the holder of the exclusive lock, in both directions, by librbd's protocol.
//!
//! The requester notifies the image's watchers. The holder acknowledges at once, runs the operation, and sends
//! progress and the result as notifications of its own. A requester that hears nothing sends the same request again,
//! so the holder remembers the requests that it has seen.

use super::lock::Lock;
use super::messages::{self, Message, RequestId};
use super::{Disk, Inner, IoError};
use crate::maintenance::Operation;
use crate::{Cluster, Error, Progress};
use futures_util::future::{Either, select};
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::time::Duration;
use types::SnapId;
use types::errno::{EOPNOTSUPP, ETIMEDOUT};

/// The operation was interrupted, and is to be requested again.
const ERESTART: i32 = -85;
/// A request is sent again after this time without progress (librbd's `rbd_request_timed_out_seconds`).
const SILENCE: Duration = Duration::from_secs(30);
/// The delay before a request that no holder has accepted is sent again.
const RETRY: Duration = Duration::from_millis(200);
/// The number of completed requests whose results a holder remembers.
const RESULTS_MAX: usize = 256;

/// The requests that this client has sent and received.
#[derive(Default)]
pub struct Requests {
    sent: BTreeMap<RequestId, Status>,
    /// The oldest first, each with its result once it has one.
    received: VecDeque<(RequestId, Option<i32>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Waiting,
    Progress { done: u64, total: u64 },
    Complete(i32),
}

/// How a holder treats a request.
#[derive(Debug, PartialEq, Eq)]
pub enum Admission {
    New,
    Running,
    Complete(i32),
}

impl Requests {
    pub fn on_progress(&mut self, id: RequestId, done: u64, total: u64) {
        if let Some(status @ (Status::Waiting | Status::Progress { .. })) = self.sent.get_mut(&id) {
            *status = Status::Progress { done, total };
        }
    }

    pub fn on_complete(&mut self, id: RequestId, result: i32) {
        self.sent.entry(id).and_modify(|status| *status = Status::Complete(result));
    }

    pub fn admit(&mut self, id: RequestId) -> Admission {
        match self.received.iter().find(|(known, _)| *known == id) {
            Some((_, None)) => Admission::Running,
            Some((_, Some(result))) => Admission::Complete(*result),
            None => {
                self.received.push_back((id, None));
                Admission::New
            }
        }
    }

    fn finish(&mut self, id: RequestId, result: i32) {
        self.received.retain(|(known, _)| *known != id);
        // An interrupted operation runs again when it is requested again.
        if result != ERESTART {
            self.received.push_back((id, Some(result)));
        }
        if self.received.len() > RESULTS_MAX
            && let Some(oldest) = self.received.iter().position(|(_, result)| result.is_some())
        {
            self.received.remove(oldest);
        }
    }
}

impl<C: Cluster> Disk<C> {
    /// Runs `operation` if the lock is free or its holder is dead, and forwards it otherwise.
    pub(crate) async fn run_or_forward(
        &self,
        operation: &Operation,
        progress: Progress<'_>,
    ) -> Result<Option<SnapId>, Error> {
        let this = &*self.0;
        let (number, mut is_retry) = (this.cluster.random(), false);
        let result = loop {
            if this.try_lock().await? {
                break operation.run(self, progress).await;
            }
            let id = RequestId { client: this.me(), number };
            this.state.change(|state| state.requests.sent.insert(id, Status::Waiting));
            let result = this.unless_lost(this.forward(id, operation, progress)).await;
            this.state.change(|state| state.requests.sent.remove(&id));
            match result? {
                0.. => break Ok(None),
                // The kernel's client runs no operations, but hands the lock over.
                EOPNOTSUPP => break operation.run(self, progress).await,
                ERESTART | ETIMEDOUT => this.cluster.sleep(RETRY).await,
                errno => break Err(operation.error(errno)),
            }
            is_retry = true;
        };
        match result {
            Err(error) if is_retry && operation.is_repeated(&error) => Ok(None),
            result => result,
        }
    }

    /// Runs an operation for another client, and sends it the result.
    pub(super) async fn run_requested(&self, id: RequestId, operation: &Operation) {
        let this = &*self.0;
        let reported = Cell::new(this.cluster.now().sec);
        let progress = |done, total| {
            let second = this.cluster.now().sec;
            if reported.replace(second) != second {
                this.post(Message::Progress { id, done, total });
            }
        };
        let result = match operation.run(self, &progress).await {
            Ok(_) => 0,
            // The next holder can do it.
            Err(Error::Locked | Error::Io(IoError::Lost { .. })) => ERESTART,
            Err(error) => -error.errno(),
        };
        this.state.change(|state| state.requests.finish(id, result));
        this.say(Message::Complete { id, result }).await;
    }
}

impl<C: Cluster> Inner<C> {
    /// Sends one request, and returns the holder's result: 0 or a negative errno.
    async fn forward(
        &self,
        id: RequestId,
        operation: &Operation,
        progress: Progress<'_>,
    ) -> Result<i32, IoError> {
        let released = self.state.look(|state| state.released);
        match self.ask_holder(Message::Perform(id, operation.clone())).await? {
            Some(0) => {}
            refusal => return Ok(refusal.unwrap_or(ETIMEDOUT)),
        }
        let mut seen = Status::Waiting;
        loop {
            let news = self.state.until(move |state| match state.requests.sent[&id] {
                status if status != seen => Some(status),
                _ => (state.released != released).then_some(Status::Complete(ERESTART)),
            });
            seen = match select(pin!(news), pin!(self.cluster.sleep(SILENCE))).await {
                Either::Left((status, _)) => status,
                Either::Right(_) => return Ok(ETIMEDOUT),
            };
            match seen {
                Status::Waiting => {}
                Status::Progress { done, total } => progress(done, total),
                Status::Complete(result) => return Ok(result),
            }
        }
    }

    /// Decides on another client's request. Returns the acknowledgement, and whether the operation is to run now.
    pub(super) fn admit(&self, id: RequestId) -> (bytes::Bytes, bool) {
        self.state.change(|state| {
            if state.lock != Lock::Held {
                return (bytes::Bytes::new(), false);
            }
            let admission = state.requests.admit(id);
            if let Admission::Complete(result) = admission {
                // The requester has missed the result.
                self.post(Message::Complete { id, result });
            }
            (messages::response(0), admission == Admission::New)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_is_sent_again_runs_once() {
        let id = |number| RequestId { client: Default::default(), number };
        let mut requests = Requests::default();
        assert_eq!(requests.admit(id(0)), Admission::New);
        for number in 1..1000 {
            assert_eq!(requests.admit(id(number)), Admission::New);
            requests.finish(id(number), -17);
        }
        assert_eq!(requests.received.len(), RESULTS_MAX);
        assert_eq!(requests.admit(id(999)), Admission::Complete(-17));
        assert_eq!(requests.admit(id(0)), Admission::Running);
        requests.finish(id(0), ERESTART);
        assert_eq!(requests.admit(id(0)), Admission::New);
    }
}
