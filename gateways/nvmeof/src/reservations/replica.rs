//! One core's copy of a namespace's reservation state. The state itself is a RADOS object, which commands change by
//! compare-and-swap, and which every core with the image open watches.
//!
//! A command completes when each watcher has read the new state and ended the writes that it forbids, or has been silent
//! for [`TIMEOUT`]. The copy is a lease that ends before that, and writes expire with it at their OSDs.

use super::state::State;
use super::{Access, HostId, Notice, Request as Command};
use crate::flow::Reply;
use bytes::Bytes;
use futures_util::future::select;
use messenger::messages::Op;
use messenger::messages::op::watch_op;
use objecter::embedded::EmbeddedClient;
use objecter::{Completion, Failure, Heard, OpReply, Request, WatchId};
use rbd::io::{IoError, Permit};
use rbd::{Cluster, Pool};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use types::Instant;
use types::errno::{ENOENT, ENOTCONN, EOVERFLOW, ERANGE, ETIMEDOUT};

/// The timeout of the watch and of a notification, and so the longest that a dead gateway delays a command.
const TIMEOUT: Duration = Duration::from_secs(4);
/// How long a copy is valid after its read was sent. The difference to [`TIMEOUT`] allows for the drift of clocks.
const TERM: Duration = Duration::from_millis(3500);
/// With less than this left, the next I/O command has the lease renewed, and goes on meanwhile.
const RENEW_BELOW: Duration = Duration::from_millis(2500);
/// With less than this left it waits, because a write needs time to reach its object.
const TRANSIT: Duration = Duration::from_millis(1500);

pub struct Replica {
    pool: Pool<EmbeddedClient>,
    object: String,
    shared: RefCell<Shared>,
}

#[derive(Default)]
struct Shared {
    state: State,
    until: Instant,
    watch: Option<WatchId>,
    /// The number of reads that have been sent, and that number at the last one that has returned.
    reads_sent: u64,
    reads_done: u64,
    is_read_wanted: bool,
    /// All watchers are known to respect this version.
    settled: u64,
    /// The number of each host's writes in flight.
    writes: BTreeMap<HostId, usize>,
    /// Why the copy is no longer kept.
    failure: Option<Failure>,
    reader: Option<Waker>,
    waiting: Vec<Waker>,
}

impl Shared {
    fn want_read(&mut self) {
        self.is_read_wanted = true;
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        if self.waiting.last().is_none_or(|last| !last.will_wake(context.waker())) {
            self.waiting.push(context.waker().clone());
        }
        Poll::Pending
    }

    fn wake(&mut self) {
        self.waiting.drain(..).for_each(Waker::wake);
    }
}

impl Replica {
    pub fn new(pool: Pool<EmbeddedClient>, image_id: &str) -> Self {
        Self { pool, object: super::object(image_id), shared: RefCell::default() }
    }

    pub fn has_registrants(&self) -> bool {
        !self.shared.borrow().state.registrants().is_empty()
    }

    /// Waits for a valid copy, and returns whether it gives `host` this access.
    pub async fn admits(&self, host: &HostId, access: Access) -> Result<bool, Failure> {
        poll_fn(|context| self.poll_lease(context)).await?;
        Ok(self.allows(host, access))
    }

    /// The same by the copy at hand.
    pub fn allows(&self, host: &HostId, access: Access) -> bool {
        self.shared.borrow().state.allows(host, access)
    }

    /// Narrows the permit of a write to the time in which `host` may write. The write counts as in flight while it exists.
    pub fn restrict(self: &Rc<Self>, host: HostId, permit: Rc<dyn Permit>) -> Rc<dyn Permit> {
        *self.shared.borrow_mut().writes.entry(host).or_default() += 1;
        Rc::new(WritePermit { replica: self.clone(), host, permit })
    }

    fn poll_lease(&self, context: &Context<'_>) -> Poll<Result<(), Failure>> {
        let shared = &mut *self.shared.borrow_mut();
        let left = shared.until.since(self.pool.cluster.monotonic());
        if left < RENEW_BELOW {
            shared.want_read();
        }
        match shared.failure {
            Some(failure) => Poll::Ready(Err(failure)),
            None if left < TRANSIT => shared.wait(context),
            None => Poll::Ready(Ok(())),
        }
    }

    /// Runs a reservation command of `host`.
    pub async fn execute(
        &self,
        command: Command,
        host: HostId,
        permit: &dyn Permit,
    ) -> Result<Reply, IoError> {
        let (result, version) = loop {
            self.read_again().await?;
            let old = self.shared.borrow().state.clone();
            let mut new = old.clone();
            let result = command.apply(&mut new, host);
            if result.is_err() || new == old {
                break (result, old.version);
            }
            // The read precedes the permit, so the comparison fails if the host has repeated the command on another path.
            if !poll_fn(|context| permit.poll_permit(context)).await {
                return Err(IoError::Abandoned);
            }
            let ops = vec![Op::assert_version(old.version), Op::write_full(new.encode().into())];
            match self.send(ops).await {
                Ok(reply) => break (result, reply.user_version),
                Err(Failure::Errno(ERANGE | EOVERFLOW)) => {}
                Err(other) => return Err(other.into()),
            }
        };
        // Even a report may show a change whose gateway has died before it could notify the others.
        if self.shared.borrow().settled < version {
            let (pool, nspace, object) = self.location();
            let payload = Bytes::new();
            let notify = Request::Notify { pool, nspace, object, payload, timeout: TIMEOUT };
            self.pool.cluster.request(notify).await?;
            let settled = &mut self.shared.borrow_mut().settled;
            *settled = version.max(*settled);
        }
        Ok(result.unwrap_or_else(Reply::from))
    }

    /// Waits for a copy that was read after this call.
    async fn read_again(&self) -> Result<(), Failure> {
        let sent = self.shared.borrow().reads_sent;
        let read = poll_fn(|context| {
            let shared = &mut *self.shared.borrow_mut();
            if shared.reads_done > sent {
                return Poll::Ready(Ok(()));
            }
            shared.want_read();
            shared.failure.map_or_else(|| shared.wait(context), |failure| Poll::Ready(Err(failure)))
        });
        read.await
    }

    /// Keeps the copy current, and passes each new notice to `deliver`. It ends only after an error, which all commands get.
    pub async fn attend(&self, deliver: impl Fn(Notice)) {
        loop {
            let failure = match self.watch().await {
                Ok(watch) => {
                    let (reads, notifications) = (self.read(watch, &deliver), self.listen(watch));
                    select(pin!(reads), pin!(notifications)).await.factor_first().0
                }
                Err(failure) => failure,
            };
            if !matches!(failure, Failure::Errno(ENOTCONN | ETIMEDOUT | ENOENT)) {
                self.shared.borrow_mut().failure = Some(failure);
                return;
            }
            // The OSD has given the watch up, but the client may not have noticed.
            self.unwatch().await;
        }
    }

    /// Fails the commands that wait, and ends the watch. It has to follow [`Replica::attend`].
    pub async fn close(&self) {
        let is_writing = {
            let shared = &mut *self.shared.borrow_mut();
            shared.failure.get_or_insert(Failure::Errno(ENOTCONN));
            shared.wake();
            !shared.writes.is_empty()
        };
        if is_writing {
            // Other gateways must wait for this watcher until its writes have expired.
            self.pool.cluster.sleep(TERM).await;
        }
        self.unwatch().await;
    }

    async fn watch(&self) -> Result<WatchId, Failure> {
        loop {
            let (pool, nspace, object) = self.location();
            let request = Request::Watch { pool, nspace, object, timeout: Some(TIMEOUT) };
            match self.pool.cluster.request(request).await {
                Ok(Completion::Watching(id)) => {
                    return Ok(*self.shared.borrow_mut().watch.insert(id));
                }
                Ok(_) => return Err(Failure::BadReply),
                Err(Failure::Errno(ENOENT)) => drop(self.send(vec![Op::create(false)]).await?),
                Err(other) => return Err(other),
            }
        }
    }

    async fn unwatch(&self) {
        let watch = self.shared.borrow_mut().watch.take();
        if let Some(watch) = watch {
            let _ = self.pool.cluster.request(Request::Unwatch(watch)).await;
        }
    }

    /// Reads the state whenever a command needs it. The same operation confirms the watch, and so renews the lease.
    async fn read(&self, watch: WatchId, deliver: &impl Fn(Notice)) -> Failure {
        loop {
            let wanted = poll_fn(|context| {
                let shared = &mut *self.shared.borrow_mut();
                if !shared.is_read_wanted {
                    shared.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
                shared.reads_sent += 1;
                Poll::Ready(self.pool.cluster.monotonic())
            });
            let sent = wanted.await;
            let ops = vec![Op::watch(watch.0, watch_op::PING, 0, 0), Op::read(0, 0)];
            let reply = match self.send(ops).await {
                Ok(reply) => reply,
                Err(failure) => return failure,
            };
            let Ok(state) = State::decode(reply.user_version, &reply.output(1).to_bytes()) else {
                return Failure::BadReply;
            };
            let shared = &mut *self.shared.borrow_mut();
            if shared.reads_done > 0 {
                state.notices_after(shared.state.version).for_each(deliver);
            }
            (shared.state, shared.until) = (state, sent + TERM);
            (shared.reads_done, shared.is_read_wanted) = (shared.reads_sent, false);
            shared.wake();
        }
    }

    /// Acknowledges each notification when this core respects the state that it announces.
    async fn listen(&self, watch: WatchId) -> Failure {
        loop {
            let notify = match self.pool.cluster.heard(watch).await {
                Heard::Notify { id, .. } => id,
                Heard::Lost { errno } => return Failure::Errno(errno),
            };
            if let Err(failure) = self.read_again().await {
                return failure;
            }
            let drained = poll_fn(|context| {
                let shared = &mut *self.shared.borrow_mut();
                let all_may = shared.writes.keys().all(|of| shared.state.allows(of, Access::Write));
                if all_may { Poll::Ready(()) } else { shared.wait(context) }
            });
            drained.await;
            let ack = Request::NotifyAck { watch, notify, reply: Bytes::new() };
            let _ = self.pool.cluster.request(ack).await;
        }
    }

    async fn send(&self, ops: Vec<Op>) -> Result<OpReply, Failure> {
        super::send(&self.pool, &self.object, ops).await
    }

    fn location(&self) -> (types::PoolId, String, String) {
        (self.pool.id, self.pool.namespace.clone(), self.object.clone())
    }
}

struct WritePermit {
    replica: Rc<Replica>,
    host: HostId,
    permit: Rc<dyn Permit>,
}

impl Permit for WritePermit {
    fn poll_permit(&self, context: &mut Context<'_>) -> Poll<bool> {
        let may_write = self.replica.allows(&self.host, Access::Write)
            && ready!(self.permit.poll_permit(context))
            && ready!(self.replica.poll_lease(context)).is_ok();
        Poll::Ready(may_write)
    }

    fn expires_at(&self) -> Instant {
        self.replica.shared.borrow().until
    }
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        let shared = &mut *self.replica.shared.borrow_mut();
        match shared.writes.get_mut(&self.host) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                shared.writes.remove(&self.host);
                shared.wake();
            }
        }
    }
}
