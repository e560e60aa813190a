//! A client inside another [`Node`], for the asynchronous code which that node runs.

use crate::cluster::{Cluster, ReadBuffer};
use crate::waits::{Waits, wait_on};
use crate::{
    ClientConfig, ClientNode, Completion, Failure, Heard, ObjectOp, OpReply, OpSpec, Request,
    WatchId,
};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::poll_fn;
use std::rc::Rc;
use std::time::Duration;
use types::node::{Effect, Input, Node, ReceiveMemory};
use types::time::Now;
use types::{Epoch, Instant, UTime};

/// A [`Cluster`] without I/O. Its owner passes it the inputs of the connections that it opens, polls the futures that
/// it wakes, and then takes its effects. Clones are handles to the same client.
#[derive(Clone)]
pub struct EmbeddedClient(Rc<RefCell<State>>);

struct State {
    node: ClientNode,
    waits: Waits,
    image_watches: BTreeSet<WatchId>,
    effects: Vec<Effect<Infallible>>,
    now: Now,
    random: ChaCha20Rng,
}

impl EmbeddedClient {
    /// Creates a client that connects at [`Input::Start`]. All its random numbers derive from
    /// `seed`.
    pub fn new(config: ClientConfig, seed: [u8; 32]) -> Self {
        let mut random = ChaCha20Rng::from_seed(seed);
        let mut node_seed = [0; 32];
        random.fill_bytes(&mut node_seed);
        Self(Rc::new(RefCell::new(State {
            node: ClientNode::new(config, node_seed),
            waits: Waits::default(),
            image_watches: BTreeSet::new(),
            effects: Vec::new(),
            now: Now::default(),
            random,
        })))
    }

    /// Takes the buffers for large frames from the driver: see [`Node::use_receive_memory`].
    pub fn use_receive_memory(&self, memory: Rc<dyn ReceiveMemory>) {
        self.0.borrow_mut().node.use_receive_memory(memory);
    }

    /// See [`ClientNode::set_local_options`].
    pub fn set_local_options(&self, options: BTreeMap<String, String>) {
        self.0.borrow_mut().node.set_local_options(options);
    }

    /// Reads the client's state, such as its map.
    pub fn inspect<T>(&self, read: impl FnOnce(&ClientNode) -> T) -> T {
        read(&self.0.borrow().node)
    }

    /// Handles an input of the owner. Those that do not concern a client are ignored.
    pub fn handle<H>(&self, now: Now, input: Input<H>) {
        let input = match input {
            Input::Start => Input::Start,
            Input::Connected { conn, local, peer } => Input::Connected { conn, local, peer },
            Input::Received { conn, buf } => Input::Received { conn, buf },
            Input::Sent { conn, bytes } => Input::Sent { conn, bytes },
            Input::Closed { conn, reason } => Input::Closed { conn, reason },
            Input::Tick => Input::Tick,
            _ => return,
        };
        let state = &mut *self.0.borrow_mut();
        state.node.handle(now, input, &mut state.effects);
    }

    /// See [`ClientNode::reconnect`].
    pub fn reconnect(&self, now: Now) {
        let state = &mut *self.0.borrow_mut();
        state.node.reconnect(now, &mut state.effects);
    }

    /// Sets the time, and wakes the futures that can go on. The owner calls it before it polls them.
    pub fn deliver(&self, now: Now) {
        let state = &mut *self.0.borrow_mut();
        state.now = now;
        state.node.end_of_turn(now, &mut state.effects);
        state.waits.wake_sleepers(now.mono);
        state.waits.deliver(now, &mut state.node, &mut state.effects);
    }

    /// Appends the connects, sends, receives and log lines that the owner has to perform.
    pub fn take_effects<H>(&self, effects: &mut Vec<Effect<H>>) {
        effects.extend(self.0.borrow_mut().effects.drain(..).map(|effect| match effect {
            Effect::Connect { conn, addr } => Effect::Connect { conn, addr },
            Effect::Recv { conn, buf } => Effect::Recv { conn, buf },
            Effect::Send { conn, bufs } => Effect::Send { conn, bufs },
            Effect::Close { conn } => Effect::Close { conn },
            Effect::Log { level, text } => Effect::Log { level, text },
            other => unreachable!("a client has no device and is never stopped: {other:?}"),
        }));
    }

    /// When the owner has to pass [`Input::Tick`] and call [`EmbeddedClient::deliver`].
    pub fn next_deadline(&self) -> Instant {
        let state = self.0.borrow();
        state.node.next_deadline().min(state.waits.next_deadline())
    }
}

impl Cluster for EmbeddedClient {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        let id = {
            let state = &mut *self.0.borrow_mut();
            state.waits.submit(state.now, &mut state.node, request, &mut state.effects)
        };
        let reply = wait_on(
            &self.0,
            |state, context| state.waits.poll_reply(id, context),
            |state| state.waits.cancel(&mut state.node, id),
        );
        match reply.await {
            Completion::Failed(failure) => Err(failure),
            completion => Ok(completion),
        }
    }

    // These three start the operation when they are called, so that their futures do not hold it.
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
        _buffer: Option<Box<dyn ReadBuffer>>,
    ) -> impl Future<Output = Result<OpReply, Failure>> {
        let state = &mut *self.0.borrow_mut();
        let id = state.node.start_op(state.now, op, &mut state.effects);
        wait_on(
            &self.0,
            move |state, context| state.node.poll_op(id, context),
            move |state| state.waits.cancel(&mut state.node, id),
        )
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        poll_fn(|context| self.0.borrow_mut().waits.poll_heard(watch, context)).await
    }

    async fn sleep(&self, time: Duration) {
        let at = self.0.borrow().now.mono + time;
        let timer = self.0.borrow_mut().waits.new_timer(at);
        wait_on(
            &self.0,
            |state, context| state.waits.poll_timer(timer, state.now.mono, context),
            |state| state.waits.cancel_timer(timer),
        )
        .await;
    }

    async fn options(&self) -> Result<BTreeMap<String, String>, Failure> {
        Ok(self.inspect(ClientNode::options))
    }

    fn now(&self) -> UTime {
        self.0.borrow().now.wall
    }

    fn monotonic(&self) -> Instant {
        self.0.borrow().now.mono
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        Some(self.inspect(ClientNode::reply_epoch))
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        access(&mut self.0.borrow_mut().image_watches);
    }

    fn random(&self) -> u64 {
        self.0.borrow_mut().random.next_u64()
    }
}
