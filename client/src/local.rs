//! A client that runs on the thread that uses it.
//!
//! [`crate::Cluster`] hands every request to a thread of its own, which costs two wake-ups. A [`LocalCluster`] encodes a
//! request at once, and its owner decides when to send and when to wait. Programs whose only work
//! is I/O use it: `libkermes_rbd.so` and `kermes rbd serve`.

mod in_place;

use crate::engine::Log;
use futures_util::FutureExt;
use in_place::InPlace;
use objecter::cluster::{Cluster, ReadBuffer};
use objecter::waits::{Waits, wait_on};
use objecter::{
    ClientConfig, ClientNode, Completion, Failure, Heard, ObjectOp, OpReply, OpSpec, Request,
    RequestId, SharedAddress, WatchId,
};
use runtime::clock::Clock;
use runtime::network::Network;
use runtime::rdma::RdmaConfig;
use runtime::sockets::{Events, Poller, SPLICE_BYTES_MIN};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::Notify;
use types::node::{Effect, Input, LogLevel, Node};
use types::time::Now;
use types::{Epoch, Instant, UTime};

/// A client that belongs to one thread. Clones are handles to the same client.
///
/// Nothing happens unless it is driven: by [`LocalCluster::drive`] on tokio, or by a loop of [`LocalCluster::send`], a
/// wait on [`LocalCluster::poller`], and [`LocalCluster::receive`].
#[derive(Clone)]
pub struct LocalCluster(Rc<RefCell<State>>);

struct State {
    node: ClientNode,
    network: Network,
    in_place: InPlace,
    effects: Vec<Effect<Infallible>>,
    clock: Clock,
    waits: Waits,
    image_watches: BTreeSet<WatchId>,
    op_timeout: Option<Duration>,
    /// The task of [`LocalCluster::drive`], while it waits for work.
    driver: Option<Waker>,
}

impl LocalCluster {
    /// Starts to connect; [`Request::Connect`] waits for that. `op_timeout` limits operations that set no limit.
    /// `rdma` comes from [`crate::rdma_config`].
    ///
    /// # Errors
    /// The system has no descriptors or random numbers to spare.
    pub fn new(
        config: ClientConfig,
        rdma: Option<RdmaConfig>,
        op_timeout: Option<Duration>,
        log: Log,
    ) -> io::Result<Self> {
        let own_log = log.clone();
        let mut network = Network::new(Box::new(move |level, text| own_log(level, text)))?;
        if let Some(rdma) = rdma
            && let Err(e) = network.use_rdma(rdma.clone())
        {
            log(LogLevel::Error, &rdma.describe(&e));
        }
        let mut state = State {
            node: ClientNode::new(config, runtime::clock::seed()?),
            network,
            in_place: InPlace::default(),
            effects: Vec::new(),
            clock: Clock::new(),
            waits: Waits::default(),
            image_watches: BTreeSet::new(),
            op_timeout,
            driver: None,
        };
        state.node.use_socket_budget(&crate::transport::SOCKET_BUDGET);
        state.node.use_receive_memory(state.network.receive_memory());
        state.handle(state.clock.now(), Input::Start);
        Ok(Self(Rc::new(RefCell::new(state))))
    }

    /// Reads the client's state: its map, or the options that the monitors have set.
    pub fn inspect<T>(&self, read: impl FnOnce(&ClientNode) -> T) -> T {
        read(&self.0.borrow().node)
    }

    /// Sets the options that override the monitors' in [`Cluster::options`], from [`crate::Builder::local_options`].
    pub fn set_local_options(&self, options: BTreeMap<String, String>) {
        self.0.borrow_mut().node.set_local_options(options);
    }

    /// Replaces the `op_timeout` of [`LocalCluster::new`] for later operations.
    pub fn set_op_timeout(&self, op_timeout: Option<Duration>) {
        self.0.borrow_mut().op_timeout = op_timeout;
    }

    /// See [`ClientNode::use_address`]. Call it before the client is driven.
    pub fn use_address(&self, address: SharedAddress) {
        self.0.borrow_mut().node.use_address(address);
    }

    /// See [`ClientNode::reconnect`].
    pub fn reconnect(&self) {
        let state = &mut *self.0.borrow_mut();
        state.node.reconnect(state.clock.now(), &mut state.effects);
        state.wake_driver();
    }

    /// Sends `data` without a copy while the result lives. The kernel may read it until the OSD has replied, so it must
    /// keep its contents until its writes are complete.
    ///
    /// Returns `None` for data that is cheap to copy, and if operations time out: an OSD may still receive those later.
    pub fn send_in_place(&self, data: &[u8]) -> Option<impl Drop + use<'_>> {
        let state = &mut *self.0.borrow_mut();
        if data.len() < SPLICE_BYTES_MIN || state.op_timeout.is_some() {
            return None;
        }
        let stable = state.network.tcp_mut().declare_stable(data);
        Some(Cleanup(self, move |state| state.network.tcp_mut().release(&stable)))
    }

    /// Where the driver waits. Any thread may wait there, or wake the one that does.
    pub fn poller(&self) -> Arc<Poller> {
        self.0.borrow().network.poller().clone()
    }

    /// When [`LocalCluster::receive`] is due if no event comes before. Ask after [`LocalCluster::send`].
    pub fn deadline(&self) -> Instant {
        let state = self.0.borrow();
        if state.in_place.is_ready(state.network.tcp()) {
            return Instant::ZERO;
        }
        state.waits.next_deadline().min(state.node.next_deadline()).min(state.network.deadline())
    }

    /// Sends the requests that were made since the last call, with one system call for each connection.
    pub fn send(&self) {
        let state = &mut *self.0.borrow_mut();
        let had_inputs = state.network.pending() > 0;
        state.perform();
        state.network.send();
        // The node learns now what was sent, or the driver could not sleep.
        if !had_inputs && state.network.pending() > 0 {
            let now = state.clock.now();
            state.take_inputs(now);
            state.deliver(now);
            state.network.send();
        }
    }

    /// Receives from the connections that a wait has found ready, runs timers, and wakes the futures that can go on.
    pub fn receive(&self, events: &Events) {
        let state = &mut *self.0.borrow_mut();
        let now = state.clock.now();
        state.network.note(events, now.mono);
        if state.in_place.has_transfers() {
            for input in state.in_place.receive(&mut state.node, state.network.tcp_mut()) {
                state.handle(now, input);
            }
        }
        state.take_inputs(now);
        if state.node.next_deadline() <= now.mono {
            state.handle(now, Input::Tick);
        }
        state.waits.wake_sleepers(now.mono);
        state.deliver(now);
    }

    /// Drives the client as a task of a `LocalSet`. It runs after the tasks that were ready before it, so their requests leave
    /// together. For `busy_poll` after each request or reply it keeps the thread from sleeping, as waking up takes longer
    /// than anything else that a request does here.
    ///
    /// # Errors
    /// The runtime cannot watch the client's descriptor. Otherwise this never returns.
    pub async fn drive(self, busy_poll: Duration) -> io::Result<Infallible> {
        let spinner = Rc::new(Spinner::default());
        if !busy_poll.is_zero() {
            tokio::task::spawn_local(spinner.clone().run(busy_poll));
        }
        let poller = self.poller().register()?;
        let (clock, mut events) = (Clock::new(), Events::default());
        let mut timer = pin!(tokio::time::sleep(Duration::MAX));
        let mut timer_at = Instant::NEVER;
        poll_fn(|context| {
            if let Poll::Ready(ready) = poller.poll_read_ready(context) {
                poller.get_ref().wait(Some(Duration::ZERO), &mut events);
                if !events.is_full() {
                    ready?.clear_ready();
                }
                self.receive(&events);
            }
            self.send();
            let deadline = self.deadline();
            if deadline <= clock.mono() {
                self.receive(&Events::default());
                context.waker().wake_by_ref();
            } else if deadline < timer_at || timer.is_elapsed() {
                // A timer that is early does no harm, so it is not moved for every request.
                let delay = clock.until(deadline).unwrap_or(Duration::from_secs(3600));
                timer.as_mut().reset(tokio::time::Instant::now() + delay);
                timer_at = deadline;
            }
            if timer.as_mut().poll(context).is_ready() || poller.poll_read_ready(context).is_ready()
            {
                context.waker().wake_by_ref();
            }
            spinner.has_worked.notify_one();
            self.0.borrow_mut().driver = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }
}

/// Keeps a tokio thread looking for events instead of sleeping.
#[derive(Default)]
struct Spinner {
    has_worked: Notify,
}

impl Spinner {
    async fn run(self: Rc<Self>, busy_poll: Duration) {
        loop {
            self.has_worked.notified().await;
            let mut busy_at = std::time::Instant::now();
            while busy_at.elapsed() < busy_poll {
                tokio::task::yield_now().await;
                match self.has_worked.notified().now_or_never() {
                    Some(()) => busy_at = std::time::Instant::now(),
                    // Other threads that are ready need the CPU more.
                    None => std::thread::yield_now(),
                }
            }
        }
    }
}

impl State {
    fn handle(&mut self, now: Now, input: Input<Infallible>) {
        self.node.handle(now, input, &mut self.effects);
        self.perform();
    }

    fn perform(&mut self) {
        if self.effects.is_empty() {
            return;
        }
        for effect in self.effects.drain(..) {
            match &effect {
                Effect::Recv { conn, buf }
                    if self.in_place.begin(&self.node, self.network.tcp_mut(), *conn, buf) => {}
                _ => self.network.perform(effect),
            }
        }
    }

    /// Reads each connection at most once, so that one large reply does not delay the others.
    fn take_inputs(&mut self, now: Now) {
        let expects_payloads = 2 * self.in_place.offers() > self.node.pending_ops();
        self.network.tcp_mut().expect_payloads(expects_payloads);
        for _ in 0..self.network.pending() {
            if let Some(input) = self.network.next_input(now.mono) {
                self.handle(now, input);
            }
        }
    }

    fn deliver(&mut self, now: Now) {
        self.waits.deliver(now, &mut self.node, &mut self.effects);
    }

    fn submit(&mut self, mut request: Request) -> RequestId {
        if let Request::Op(spec) = &mut request {
            spec.timeout = spec.timeout.or(self.op_timeout);
        }
        let id = self.waits.submit(self.clock.now(), &mut self.node, request, &mut self.effects);
        self.wake_driver();
        id
    }

    fn start_op(&mut self, mut op: ObjectOp, buffer: Option<Box<dyn ReadBuffer>>) -> RequestId {
        op.timeout = op.timeout.or(self.op_timeout);
        let id = self.node.start_op(self.clock.now(), op, &mut self.effects);
        if let Some(buffer) = buffer {
            self.in_place.offer(id, buffer);
        }
        self.wake_driver();
        id
    }

    /// Gives a request up. The driver then sends the operations that have waited for its room.
    fn cancel(&mut self, id: RequestId) {
        self.waits.cancel(&mut self.node, id);
        self.wake_driver();
    }

    fn wake_driver(&mut self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }
}

/// Cleans up after a future, whether it has completed or was dropped before.
struct Cleanup<'a, F: FnMut(&mut State)>(&'a LocalCluster, F);

impl<F: FnMut(&mut State)> Drop for Cleanup<'_, F> {
    fn drop(&mut self) {
        (self.1)(&mut self.0.0.borrow_mut());
    }
}

impl Cluster for LocalCluster {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        let id = self.0.borrow_mut().submit(request);
        let reply = wait_on(
            &self.0,
            |state, context| state.waits.poll_reply(id, context),
            |state| state.cancel(id),
        );
        match reply.await {
            Completion::Failed(failure) => Err(failure),
            completion => Ok(completion),
        }
    }

    // These three start the operation when they are called. A future that held it would be copied
    // with all its callers.
    fn op(&self, spec: OpSpec) -> impl Future<Output = Result<OpReply, Failure>> {
        self.object_op(spec.into(), None)
    }

    fn op_into(
        &self,
        spec: OpSpec,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> impl Future<Output = Result<OpReply, Failure>> {
        self.object_op(spec.into(), buffer)
    }

    fn object_op(
        &self,
        op: ObjectOp,
        buffer: Option<Box<dyn ReadBuffer>>,
    ) -> impl Future<Output = Result<OpReply, Failure>> {
        let has_buffer = buffer.is_some();
        let id = self.0.borrow_mut().start_op(op, buffer);
        let withdraw = move |state: &mut State| {
            if has_buffer {
                state.in_place.withdraw(id, state.network.tcp_mut());
            }
        };
        let poll = move |state: &mut State, context: &Context<'_>| {
            let result = std::task::ready!(state.node.poll_op(id, context));
            withdraw(state);
            Poll::Ready(result)
        };
        wait_on(&self.0, poll, move |state| {
            state.cancel(id);
            withdraw(state);
        })
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        poll_fn(|context| self.0.borrow_mut().waits.poll_heard(watch, context)).await
    }

    async fn sleep(&self, time: Duration) {
        let timer = {
            let state = &mut *self.0.borrow_mut();
            state.waits.new_timer(state.clock.mono() + time)
        };
        let _cancel = Cleanup(self, |state| state.waits.cancel_timer(timer));
        poll_fn(|context| {
            let state = &mut *self.0.borrow_mut();
            let slept = state.waits.poll_timer(timer, state.clock.mono(), context);
            if slept.is_pending() {
                state.wake_driver();
            }
            slept
        })
        .await;
    }

    async fn options(&self) -> Result<BTreeMap<String, String>, Failure> {
        Ok(self.0.borrow().node.options())
    }

    fn now(&self) -> UTime {
        self.0.borrow().clock.now().wall
    }

    fn monotonic(&self) -> types::Instant {
        self.0.borrow().clock.mono()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        Some(self.0.borrow().node.reply_epoch())
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        access(&mut self.0.borrow_mut().image_watches);
    }

    fn random(&self) -> u64 {
        let seed = runtime::clock::seed().expect("the system has random numbers");
        u64::from_le_bytes(seed[..8].try_into().expect("8 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::auth::AuthName;
    use messenger::messages::Op;
    use types::{EntityKind, PoolId};

    /// Others may have waited for its room, and only the driver sends them.
    #[test]
    fn a_dropped_operation_wakes_the_driver() {
        let config = ClientConfig {
            name: AuthName::new(EntityKind::Client, "a"),
            key: None,
            required: Default::default(),
            monitors: Vec::new(),
            hostname: String::new(),
            connect_timeout: Duration::from_secs(60),
            to_cores: false,
        };
        let cluster = LocalCluster::new(config, None, None, Arc::new(|_, _| ())).unwrap();
        let spec = OpSpec::new(PoolId(1), "", "object", vec![Op::stat()]);
        let mut request = cluster.request(Request::Op(spec.clone())).boxed_local().map(drop);
        assert!((&mut request).now_or_never().is_none());

        for future in [request.boxed_local(), cluster.op(spec).map(drop).boxed_local()] {
            cluster.0.borrow_mut().driver = Some(Waker::noop().clone());
            drop(future);
            assert!(cluster.0.borrow().driver.is_none());
        }
    }
}
