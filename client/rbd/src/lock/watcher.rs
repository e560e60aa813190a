//! The loop that serves an open image's watch: it handles other clients' notifications, sends this client's queued
//! ones, and replaces a watch that is lost, or whose image a migration has moved.

use super::forward::{Forwarder, Run};
use super::lease::Lease;
use super::{ExclusiveLock, is_final};
use crate::notify::messages::{Message, response};
use crate::{Cluster, Pool};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use objecter::{Failure, Heard, Request, WatchId};
use std::convert::Infallible;
use types::PoolId;
use types::errno::EOPNOTSUPP;

enum Event {
    Watched(Result<(), Failure>),
    Heard(WatchId, Heard),
    Queued(Message),
    Moved,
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
    let next_move = || lock.header.moved().map(|()| Event::Moved).boxed_local();
    let mut tasks = FuturesUnordered::from_iter([listen(watch), next_queued(), next_move()]);
    tasks.push(lock.acquire_for_reads().map(|never| match never {}).boxed_local());
    tasks.push(upkeep.map(|never| match never {}).boxed_local());
    let (mut is_rewatching, mut awaits_move) = (false, true);
    let errno = loop {
        let event = tasks.next().await.expect("a task always waits for the queue");
        awaits_move &= !matches!(event, Event::Moved);
        let needs_watch = match event {
            Event::Moved => true,
            Event::Heard(_, Heard::Lost { errno }) => !is_final(Failure::Errno(errno)),
            _ => false,
        };
        match event {
            // A watch that was left for a migration's target has ended.
            Event::Heard(watch, Heard::Lost { .. })
                if is_rewatching || Some(watch) != notifier.watch_id() => {}
            Event::Moved if is_rewatching || lock.check().is_err() => {}
            Event::Moved | Event::Heard(_, Heard::Lost { .. })
                if needs_watch && lock.check().is_ok() =>
            {
                is_rewatching = true;
                tasks.push(lock.rewatch().map(Event::Watched).boxed_local());
            }
            Event::Watched(Ok(())) => {
                is_rewatching = false;
                tasks.extend(notifier.watch_id().map(listen));
                tasks.extend((!std::mem::replace(&mut awaits_move, true)).then(next_move));
            }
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
            Event::Moved | Event::Done => {}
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
        Message::MayMove { ref pools, ref namespace, is_parent } => {
            let is_written = !is_parent && !lock.is_read_only();
            reply = response(may_move(lock.notifier.cluster(), pools, namespace, is_written).await);
        }
        Message::Moved(client) if client != me => lock.header.expire(),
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
        // An idle disk has to follow too. If this fails, its next request does.
        Message::Moved(client) if client != me => _ = lock.header.layers().await,
        Message::Request(_) | Message::Perform(..) | Message::Other => lock.resolve_doubt().await,
        _ => {}
    }
}

/// Returns 0 if this client's key opens a namespace of all `pools`, or else a negative errno.
async fn may_move<C: Cluster>(
    cluster: &C,
    pools: &[PoolId],
    namespace: &str,
    is_written: bool,
) -> i32 {
    for id in pools {
        let pool = Pool::new(cluster.clone(), *id, namespace);
        if let Err(failure) = pool.check_access("rbd_data", is_written).await {
            return -failure.errno();
        }
    }
    0
}
