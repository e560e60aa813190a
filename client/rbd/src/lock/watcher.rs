//! The loop that serves an open image's watch: it handles other clients' notifications, sends this client's queued
//! ones, and replaces a watch that is lost.

use super::forward::{Forwarder, Run};
use super::lease::Lease;
use super::{ExclusiveLock, is_final};
use crate::Cluster;
use crate::notify::messages::{Message, response};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use objecter::{Failure, Heard, Request, WatchId};
use std::convert::Infallible;
use types::errno::EOPNOTSUPP;

enum Event {
    Watched(Result<(), Failure>),
    Heard(WatchId, Heard),
    Queued(Message),
    Done,
}

/// Runs until the image is closed or lost, and `upkeep` for as long.
pub async fn serve<C: Cluster>(
    lock: &ExclusiveLock<C>,
    lease: &Lease<C>,
    forwarder: &Forwarder<C>,
    run: &impl Run,
    upkeep: impl Future<Output = Infallible>,
) {
    let notifier = &lock.notifier;
    let Some(watch) = notifier.watch_id() else { return };
    let listen = |watch| {
        notifier.cluster().heard(watch).map(move |heard| Event::Heard(watch, heard)).boxed_local()
    };
    let next_queued = || notifier.next_queued().map(Event::Queued).boxed_local();
    let mut tasks = FuturesUnordered::from_iter([listen(watch), next_queued()]);
    tasks.push(lock.acquire_for_reads().map(|never| match never {}).boxed_local());
    tasks.push(upkeep.map(|never| match never {}).boxed_local());
    let errno = loop {
        match tasks.next().await.expect("a task always waits for the queue") {
            Event::Heard(_, Heard::Lost { errno })
                if !is_final(Failure::Errno(errno)) && lock.check().is_ok() =>
            {
                tasks.push(lock.rewatch().map(Event::Watched).boxed_local());
            }
            Event::Watched(Ok(())) => tasks.extend(notifier.watch_id().map(listen)),
            Event::Watched(Err(failure)) => break -failure.errno(),
            Event::Heard(_, Heard::Lost { errno }) => break errno,
            Event::Heard(watch, Heard::Notify { id, notifier: sender, payload }) => {
                let handled = handle(lock, lease, forwarder, run, (watch, id), sender, payload);
                tasks.extend([listen(watch), handled.map(|()| Event::Done).boxed_local()]);
            }
            Event::Queued(message) => {
                let sent = notifier.send(message).map(|_| Event::Done);
                tasks.extend([next_queued(), sent.boxed_local()]);
            }
            Event::Done => {}
        }
    };
    lock.lose(errno);
}

/// Acknowledges a notification, and then does the work that it requests.
async fn handle<C: Cluster>(
    lock: &ExclusiveLock<C>,
    lease: &Lease<C>,
    forwarder: &Forwarder<C>,
    run: &impl Run,
    (watch, notify): (WatchId, u64),
    sender: u64,
    payload: Bytes,
) {
    let (message, me) = (Message::decode(&payload).unwrap_or(Message::Other), lock.notifier.me());
    let (mut reply, mut has_work) = (Bytes::new(), false);
    let acknowledge = async |reply| {
        let _ = lock.notifier.cluster().request(Request::NotifyAck { watch, notify, reply }).await;
    };
    match message {
        Message::Quiesce(id) => return lease.pause(id, false, acknowledge(reply)).await,
        Message::Unquiesce(id) => return lease.pause(id, true, acknowledge(reply)).await,
        Message::Request(client) if lock.on_request(client) => {
            (reply, has_work) = (response(0), true)
        }
        Message::Perform(id, _) if lock.is_owned() => {
            (reply, has_work) = (response(0), forwarder.admit(id));
        }
        // A client that gets this reply requests the lock, and runs the operation itself.
        Message::Other if lock.is_owned() => reply = response(EOPNOTSUPP),
        Message::Progress { id, done, total } => forwarder.on_progress(id, done, total),
        Message::Complete { id, result } => forwarder.on_complete(id, result),
        Message::Released(client) if client != me => lock.on_released(),
        Message::Acquired(client) if client != me => lock.end_yield(),
        Message::Header => {
            lock.header.expire();
            lease.on_header_changed();
            if sender != me.client {
                lock.drain_unlocked_changes().await;
            }
        }
        _ => {}
    }
    acknowledge(reply).await;
    match message {
        Message::Request(_) if has_work => lock.hand_over().await,
        Message::Perform(id, operation) if has_work => forwarder.serve(id, &operation, run).await,
        Message::Request(_) | Message::Perform(..) | Message::Other => lock.resolve_doubt().await,
        _ => {}
    }
}
