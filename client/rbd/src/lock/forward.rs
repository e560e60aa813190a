//! Forwarding of maintenance operations to the owner of the exclusive lock, in both directions, by librbd's protocol.
//!
//! The requester notifies the image's watchers. The owner acknowledges at once, runs the operation, and sends progress
//! and the result as notifications of its own. A requester that receives neither sends the same request again, so the
//! owner remembers the requests that it has seen.

use super::{ExclusiveLock, IfOwned};
use crate::error::OWN_KEY;
use crate::notify::messages::{Message, Operation, RequestId};
use crate::shared::{Shared, Waiters};
use crate::{Cluster, Error, IoError, OpenError, Progress};
use futures_util::future::{Either, select};
use objecter::Failure;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use types::SnapId;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, ENOENT, EOPNOTSUPP, EROFS, ETIMEDOUT};

/// The operation was interrupted, and is to be requested again.
const ERESTART: i32 = -85;
/// A request is sent again after this time without progress (librbd's `rbd_request_timed_out_seconds`).
const SILENCE: Duration = Duration::from_secs(30);
/// The delay before a request that no owner has accepted is sent again.
const RETRY: Duration = Duration::from_millis(200);
/// The number of completed requests whose results an owner remembers.
const RESULTS_MAX: usize = 256;

/// The ID of a snapshot that this client has created, if any.
pub type Outcome = Result<Option<SnapId>, Error>;

/// Runs operations in this client. The layer of operations implements it.
pub trait Run {
    async fn run(&self, operation: &Operation, progress: Progress<'_>) -> Outcome;
}

/// The requests that this client has sent and received.
pub struct Forwarder<C> {
    lock: Rc<ExclusiveLock<C>>,
    sent: Shared<BTreeMap<RequestId, Status>>,
    received: RefCell<Received>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Waiting,
    Progress { done: u64, total: u64 },
    Complete(i32),
}

impl<C: Cluster> Forwarder<C> {
    pub fn new(lock: Rc<ExclusiveLock<C>>, waiters: &Waiters) -> Self {
        Self { lock, sent: Shared::new(BTreeMap::new(), waiters), received: RefCell::default() }
    }

    /// Runs `operation` here if the lock is free or its owner is dead, and forwards it otherwise.
    pub async fn perform(
        &self,
        operation: &Operation,
        progress: Progress<'_>,
        here: &impl Run,
    ) -> Outcome {
        let notifier = &self.lock.notifier;
        let (number, mut is_retry) = (notifier.cluster().random(), false);
        let result = loop {
            if self.lock.prepare(IfOwned::BreakIfDead).await? {
                break here.run(operation, progress).await;
            }
            let id = RequestId { client: notifier.me(), number };
            self.sent.change(|sent| sent.insert(id, Status::Waiting));
            let result = self.lock.unless_lost(pin!(self.forward(id, operation, progress))).await;
            self.sent.change(|sent| sent.remove(&id));
            match result? {
                0.. => break Ok(None),
                // The kernel's client runs no operations, but hands the lock over.
                EOPNOTSUPP => break here.run(operation, progress).await,
                ERESTART | ETIMEDOUT => notifier.cluster().sleep(RETRY).await,
                errno => break Err(error_of(operation, errno)),
            }
            is_retry = true;
        };
        match (operation, result) {
            // These errors show that an earlier attempt has succeeded.
            (Operation::Flatten, Err(Error::NoParent))
            | (Operation::CreateSnapshot { .. }, Err(Error::SnapshotExists))
            | (Operation::RemoveSnapshot { .. }, Err(Error::Open(OpenError::NoSuchSnapshot)))
            | (Operation::Features { .. }, Err(Error::AlreadySo(_)))
                if is_retry =>
            {
                Ok(None)
            }
            (_, result) => result,
        }
    }

    /// Sends one request, and returns the owner's result: 0 or a negative errno.
    async fn forward(
        &self,
        id: RequestId,
        operation: &Operation,
        progress: Progress<'_>,
    ) -> Result<i32, IoError> {
        let (notifier, mut released) = (&self.lock.notifier, pin!(self.lock.next_release()));
        match notifier.send(Message::Perform(id, operation.clone())).await? {
            Some(0) => {}
            refusal => return Ok(refusal.unwrap_or(ETIMEDOUT)),
        }
        let mut seen = Status::Waiting;
        loop {
            let news =
                pin!(self.sent.until(move |sent| Some(sent[&id]).filter(|now| *now != seen)));
            let silence = pin!(notifier.cluster().sleep(SILENCE));
            seen = match select(news, select(released.as_mut(), silence)).await {
                Either::Left((status, _)) => status,
                // Both lead to another attempt.
                Either::Right(_) => return Ok(ERESTART),
            };
            match seen {
                Status::Waiting => {}
                Status::Progress { done, total } => progress(done, total),
                Status::Complete(result) => return Ok(result),
            }
        }
    }

    pub(super) fn on_progress(&self, id: RequestId, done: u64, total: u64) {
        self.sent.change(|sent| {
            if let Some(status @ (Status::Waiting | Status::Progress { .. })) = sent.get_mut(&id) {
                *status = Status::Progress { done, total };
            }
        });
    }

    pub(super) fn on_complete(&self, id: RequestId, result: i32) {
        self.sent.change(|sent| sent.get_mut(&id).map(|status| *status = Status::Complete(result)));
    }

    /// Returns whether another client's request is new, and has to be served.
    pub(super) fn admit(&self, id: RequestId) -> bool {
        let known = self.received.borrow_mut().admit(id);
        if let Some(Status::Complete(result)) = known {
            // The requester has missed the result.
            self.lock.notifier.queue(Message::Complete { id, result });
        }
        known.is_none()
    }

    /// Runs an operation for another client, and sends it the result.
    pub(super) async fn serve(&self, id: RequestId, operation: &Operation, here: &impl Run) {
        let notifier = &self.lock.notifier;
        // The requester would take a release for an interruption.
        self.lock.releases_after_maintenance.set(false);
        let reported = Cell::new(notifier.cluster().now().sec);
        let progress = |done, total| {
            let second = notifier.cluster().now().sec;
            if reported.replace(second) != second {
                notifier.queue(Message::Progress { id, done, total });
            }
        };
        let result = match here.run(operation, &progress).await {
            Ok(_) => 0,
            // The next owner can run it.
            Err(Error::Locked | Error::Io(IoError::Lost { .. })) => ERESTART,
            // The requester then takes the lock, and may have the passphrases.
            Err(Error::Io(IoError::Features(OWN_KEY))) => EOPNOTSUPP,
            Err(error) => -error.errno(),
        };
        self.received.borrow_mut().finish(id, result);
        let _ = notifier.send(Message::Complete { id, result }).await;
    }
}

/// The error for a negative errno with which the owner has failed `operation`.
fn error_of(operation: &Operation, errno: i32) -> Error {
    match (operation, errno) {
        (Operation::Flatten, EINVAL) => Error::NoParent,
        (Operation::CreateSnapshot { .. }, EEXIST) => Error::SnapshotExists,
        (Operation::CreateSnapshot { .. }, EDQUOT) => Error::SnapshotLimit,
        (Operation::RemoveSnapshot { .. }, ENOENT) => OpenError::NoSuchSnapshot.into(),
        (Operation::RemoveSnapshot { .. }, EBUSY) => Error::Protected,
        (_, EROFS) => Error::Locked,
        _ => Failure::Errno(errno).into(),
    }
}

/// The requests of other clients, the oldest first.
#[derive(Default)]
struct Received(VecDeque<(RequestId, Status)>);

impl Received {
    /// Returns the status of a known request, and records a new one.
    fn admit(&mut self, id: RequestId) -> Option<Status> {
        let known = self.0.iter().find(|(known, _)| *known == id).map(|(_, status)| *status);
        self.0.extend(known.is_none().then_some((id, Status::Waiting)));
        known
    }

    fn finish(&mut self, id: RequestId, result: i32) {
        self.0.retain(|(known, _)| *known != id);
        // An interrupted operation runs again when it is requested again.
        if result != ERESTART {
            self.0.push_back((id, Status::Complete(result)));
        }
        if self.0.len() > RESULTS_MAX
            && let Some(oldest) = self.0.iter().position(|(_, status)| *status != Status::Waiting)
        {
            self.0.remove(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_is_sent_again_runs_once() {
        let id = |number| RequestId { client: Default::default(), number };
        let mut received = Received::default();
        assert!(received.admit(id(0)).is_none());
        for number in 1..1000 {
            assert!(received.admit(id(number)).is_none());
            received.finish(id(number), -17);
        }
        assert_eq!(received.0.len(), RESULTS_MAX);
        assert!(received.admit(id(999)) == Some(Status::Complete(-17)));
        assert!(received.admit(id(0)) == Some(Status::Waiting));
        received.finish(id(0), ERESTART);
        assert!(received.admit(id(0)).is_none());
    }
}
