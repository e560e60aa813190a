//! One client: requests in, completions out.

use crate::failure::Failure;
use crate::notice::{Heard, Notified, WatchId};
use crate::objecter::{Objecter, ObjecterEvent, Owner, Tid};
use crate::op::{ObjectOp, OpReply, OpSpec};
use crate::sockets::SocketBudget;
use bytes::Bytes;
use maps::OsdMap;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::required::Required;
use messenger::auth::{AuthName, NoServer};
use messenger::frame::Partial;
use messenger::message::Data;
use messenger::messages::op::{ListEntry, ListReply};
use messenger::messages::pool::pool_op;
use messenger::messages::{Op, PoolOpReply, PoolStatsReply, StatfsReply, SubscribeItem, kind};
use messenger::mon_client::{CLIENT_SERVICES, MonClient, MonClientConfig, MonEvent, MonRequestId};
use messenger::table::{CloseCause, Event, Limits, Messenger, MessengerConfig};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use types::errno::{EMFILE, ENFILE, ENOTCONN};
use types::node::{CloseReason, ConnId, Effect, Input, Node, ReceiveMemory};
use types::time::Now;
use types::{
    Decode, EntityAddrVec, EntityKind, EntityName, Epoch, HObject, Instant, OsdId, PoolId, SnapId,
};

/// Who a client is, and how it reaches its cluster.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    /// The name under which it authenticates, such as `client.admin`.
    pub name: AuthName,
    /// Its cephx key. Without one, it can join only a cluster that needs no authentication.
    pub key: Option<CryptoKey>,
    /// The authentication methods and connection modes that it accepts. Cephx needs a `key`.
    pub required: Required,
    /// The addresses of each monitor that it tries first.
    pub monitors: Vec<EntityAddrVec>,
    /// The name of its host, which it reports to the monitors.
    pub hostname: String,
    /// How long the first session with a monitor and the first map may take.
    pub connect_timeout: Duration,
    /// Whether it connects to each core of an OSD that publishes their ports, and sends an
    /// operation to the core of its PG. Otherwise it uses the OSD's address in the map, as Ceph's
    /// clients do.
    pub to_cores: bool,
}

/// See [`ClientNode::shared_address`].
#[derive(Debug, Clone, Copy)]
pub struct SharedAddress(u32);

/// Identifies a request of one client. Later requests have greater IDs, which need not be consecutive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

impl RequestId {
    /// A request and its operation have the same number, so no table leads from one to the other.
    fn tid(self) -> Tid {
        Tid(self.0)
    }
}

/// What a client can be asked to do. Each request ends with one [`Completion`], which is
/// [`Completion::Failed`] if there is no reply.
#[derive(Debug, Clone)]
pub enum Request {
    /// Waits for the first OSDMap. Completes with [`Completion::Connected`].
    Connect,
    /// Waits for the monitors' newest OSDMap, and completes with [`Completion::Connected`]. Later
    /// operations carry its epoch, so OSDs apply it first, for example a new blocklist entry.
    NewestMap,
    /// Runs operations on one object. Completes with [`Completion::Op`].
    Op(OpSpec),
    /// Lists one page of a pool's objects. Completes with [`Completion::List`].
    List {
        /// The pool to list.
        pool: PoolId,
        /// One namespace, or [`messenger::messages::op::ALL_NSPACES`].
        nspace: String,
        /// [`HObject::min`] for the first page, and then [`Page::next`].
        cursor: HObject,
        /// The most entries that the page may have.
        count: u64,
    },
    /// Looks up a pool's ID, in the newest map if the current one lacks it. Completes with
    /// [`Completion::Pool`].
    FindPool {
        /// The pool's name.
        name: String,
    },
    /// Lists the pools of the current map. Completes with [`Completion::Pools`].
    Pools,
    /// Sends a command to a monitor. Completes with [`Completion::Command`].
    Command {
        /// One JSON object, such as `{"prefix": "osd tree"}`.
        cmd: String,
        /// The data that `ceph -i` would supply.
        input: Data,
    },
    /// Asks for the capacity and the usage. Completes with [`Completion::Statfs`].
    Statfs {
        /// One pool, or `None` for the whole cluster.
        pool: Option<PoolId>,
    },
    /// Asks for the statistics of pools. Completes with [`Completion::PoolStats`].
    PoolStats {
        /// The pools' names.
        pools: Vec<String>,
    },
    /// Allocates the ID of a self-managed snapshot. Completes with [`Completion::SnapId`] once the
    /// client's map has it.
    CreateSnapId {
        /// The pool of the objects that the snapshot is for.
        pool: PoolId,
    },
    /// Removes a self-managed snapshot, so that OSDs trim its data. Completes with
    /// [`Completion::SnapId`] once the client's map has the removal.
    RemoveSnapId {
        /// The pool in which the ID was allocated.
        pool: PoolId,
        /// The ID from [`Request::CreateSnapId`].
        snap: SnapId,
    },
    /// Registers a watch on an object. Completes with [`Completion::Watching`], after which
    /// [`ClientNode::take_notices`] returns its events.
    Watch {
        /// The object's pool.
        pool: PoolId,
        /// Its namespace, which is empty for the default one.
        nspace: String,
        /// Its name. The object has to exist.
        object: String,
        /// How long the OSD keeps the watch of a silent client, in whole seconds. `None` is 30 s.
        timeout: Option<Duration>,
    },
    /// Ends a watch. Completes with [`Completion::Op`], or fails with ENOTCONN if the watch was
    /// lost.
    Unwatch(WatchId),
    /// Acknowledges a notification. Completes as [`Request::Unwatch`] does.
    NotifyAck {
        /// The watch that has received it.
        watch: WatchId,
        /// The `id` of its [`Heard::Notify`].
        notify: u64,
        /// The bytes that the notifier gets in [`Notified::replies`].
        reply: Bytes,
    },
    /// Notifies the watchers of an object, and waits for their acknowledgements. Completes with
    /// [`Completion::Notified`].
    Notify {
        /// The object's pool.
        pool: PoolId,
        /// Its namespace, which is empty for the default one.
        nspace: String,
        /// Its name.
        object: String,
        /// The bytes that each watcher receives.
        payload: Bytes,
        /// How long the OSD waits for the watchers, in whole seconds.
        timeout: Duration,
    },
}

/// One page of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Its objects. A page may be empty although more follow.
    pub entries: Vec<ListEntry>,
    /// The cursor of the next page, or `None` at the end of the pool.
    pub next: Option<HObject>,
}

/// The result of a [`Request`].
#[derive(Debug)]
pub enum Completion {
    /// The client has the map that was waited for.
    Connected {
        /// The number that the monitors have assigned to this client, as in `client.4123`.
        global_id: u64,
        /// The epoch of the client's map.
        epoch: Epoch,
    },
    /// An OSD has replied. The operations may have failed, so check [`OpReply::result`].
    Op(OpReply),
    /// The page that [`Request::List`] asked for.
    List(Page),
    /// The ID of the pool that [`Request::FindPool`] named.
    Pool(PoolId),
    /// The name of each pool.
    Pools(BTreeMap<PoolId, String>),
    /// A monitor has run or rejected a command.
    Command {
        /// 0 or more on success, and otherwise a negative errno.
        result: i32,
        /// The message that `ceph` prints to standard error.
        status: String,
        /// The data that `ceph` prints to standard output.
        output: Data,
    },
    /// The capacity and the usage of the cluster or of one pool.
    Statfs(StatfsReply),
    /// The statistics of the pools that were named.
    PoolStats(PoolStatsReply),
    /// The ID that was allocated or removed.
    SnapId(SnapId),
    /// The OSD has registered the watch.
    Watching(WatchId),
    /// All watchers have acknowledged the notification, or its time limit has passed.
    Notified(Notified),
    /// Any request may end this way.
    Failed(Failure),
}

#[derive(Debug)]
enum Waiting {
    Connect,
    Newest {
        bound: Option<Epoch>,
    },
    Pools,
    FindPool {
        name: String,
        bound: Option<Epoch>,
    },
    List {
        pool: PoolId,
        nspace: String,
        cursor: HObject,
        count: u64,
    },
    /// The map that has the change.
    SnapId {
        snap: SnapId,
        epoch: Epoch,
    },
}

/// A whole client as a [`Node`]: its sessions with monitors and OSDs, its map and its requests.
pub struct ClientNode {
    messenger: Messenger,
    mon: MonClient,
    objecter: Objecter,
    /// Requests that need a map first.
    waiting: BTreeMap<RequestId, Waiting>,
    /// The operations whose replies are pages of a listing.
    listings: BTreeSet<RequestId>,
    /// Watches that do not stand yet, and notifications.
    standing: BTreeMap<WatchId, RequestId>,
    mon_requests: BTreeMap<MonRequestId, MonUse>,
    completions: VecDeque<(RequestId, Completion)>,
    notices: VecDeque<(WatchId, Heard)>,
    central_options: BTreeMap<String, String>,
    local_options: BTreeMap<String, String>,
    connect_by: Instant,
    connect_timeout: Duration,
    /// The monitors refused us before anything worked.
    dead: Option<Failure>,
    events: Vec<Event>,
    mon_events: Vec<MonEvent>,
    objecter_events: Vec<ObjecterEvent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MonUse {
    /// For the caller.
    Caller(RequestId),
    CreateSnapId(RequestId),
    RemoveSnapId(RequestId, SnapId),
    /// The objecter looks for a pool.
    NewestForObjecter,
    /// A request waits for the newest map.
    NewestFor(RequestId),
    /// The objecter looks for the cores of an OSD that has been up from this epoch.
    Metadata(OsdId, Epoch),
}

impl MonUse {
    /// The request that hears of a failure.
    fn request(self) -> Option<RequestId> {
        match self {
            Self::Caller(id) | Self::CreateSnapId(id) | Self::RemoveSnapId(id, _) => Some(id),
            _ => None,
        }
    }
}

type Fx<H> = Vec<Effect<H>>;

impl ClientNode {
    /// Creates a client that connects at [`Input::Start`]. `seed` must be random, because its
    /// nonces and session keys derive from it.
    pub fn new(config: ClientConfig, seed: [u8; 32]) -> Self {
        Self::with_limits(config, Limits::default(), seed)
    }

    /// For the simulator: a client that sends and resends as Ceph's does. It has one connection to each OSD, which it
    /// keeps however long replies take, and it uses none of our extensions.
    pub fn like_ceph(config: ClientConfig, seed: [u8; 32]) -> Self {
        let limits = Limits { dead_after: Limits::default().idle_timeout, ..Limits::default() };
        let mut client = Self::with_limits(config, limits, seed);
        client.mon.hunt_slowly();
        Self { objecter: Objecter::without_extensions(), ..client }
    }

    fn with_limits(config: ClientConfig, limits: Limits, seed: [u8; 32]) -> Self {
        let name = EntityName::new(EntityKind::Client, -1);
        let mut messenger = MessengerConfig::new(name, EntityAddrVec::default());
        messenger.limits = limits;
        messenger.modes_to_mon = config.required.modes.mon_client;
        messenger.modes_to_service = config.required.modes.client;
        let mon = MonClientConfig {
            name: config.name,
            key: config.key,
            monitors: config.monitors,
            services: CLIENT_SERVICES,
            hostname: config.hostname,
        };
        // Two generators from one seed: neither tells anything of the other's numbers.
        let mut mon_seed = seed;
        mon_seed.iter_mut().for_each(|b| *b ^= 0x5a);
        Self {
            messenger: Messenger::new(messenger, seed),
            mon: MonClient::new(mon, mon_seed).with_methods(config.required.client),
            objecter: Objecter::new(config.to_cores),
            waiting: BTreeMap::new(),
            listings: BTreeSet::new(),
            standing: BTreeMap::new(),
            mon_requests: BTreeMap::new(),
            completions: VecDeque::new(),
            notices: VecDeque::new(),
            central_options: BTreeMap::new(),
            local_options: BTreeMap::new(),
            connect_by: Instant::NEVER,
            connect_timeout: config.connect_timeout,
            dead: None,
            events: Vec::new(),
            mon_events: Vec::new(),
            objecter_events: Vec::new(),
        }
    }

    /// The client's OSDMap, or `None` before the first has arrived.
    pub fn map(&self) -> Option<&OsdMap> {
        self.objecter.map()
    }

    /// See [`Cluster::reply_epoch`](crate::cluster::Cluster::reply_epoch).
    pub fn reply_epoch(&self) -> Epoch {
        self.objecter.reply_epoch()
    }

    /// The options that the monitors' configuration database sets for this client. They arrive before the first map.
    pub fn central_options(&self) -> &BTreeMap<String, String> {
        &self.central_options
    }

    /// Sets the options of the configuration file and the environment, which override the monitors'.
    pub fn set_local_options(&mut self, options: BTreeMap<String, String>) {
        self.local_options = options;
        self.follow_options();
    }

    /// The monitors' options for this client, overridden by its own.
    pub fn options(&self) -> BTreeMap<String, String> {
        let all = self.central_options.iter().chain(&self.local_options);
        all.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    fn follow_options(&mut self) {
        let mut options = self.options();
        self.objecter.set_limits(&options, &mut self.messenger);
        let location = options.remove("crush_location").unwrap_or_default();
        self.objecter.set_crush_location(&location);
    }

    /// This client's address, for other clients of the process to use too, so that one blocklist entry fences them all.
    /// It is `None` before the first map, and unless all OSDs are known to keep several connections of one address.
    /// An OSD of Ceph closes all but the last.
    pub fn shared_address(&self) -> Option<SharedAddress> {
        let map = self.map()?;
        let is_ours =
            |osd: OsdId| map.xinfo[osd.0 as usize].features & maps::replication::FEATURE != 0;
        let mut up = map.osds().filter(|osd| map.is_up(*osd)).peekable();
        (up.peek().is_some() && up.all(is_ours)).then(|| SharedAddress(self.messenger.nonce()))
    }

    /// Uses the address of another client of this process. Call it before the first connection.
    pub fn use_address(&mut self, address: SharedAddress) {
        self.messenger.set_nonce(address.0);
    }

    /// Call it when the network may work although a connection is silent. TCP doubles the time
    /// between its retransmissions, so an old connection may stay silent for as long again.
    pub fn reconnect<H>(&mut self, now: Now, fx: &mut Fx<H>) {
        self.mon.hunt_again(now, &mut self.messenger, fx);
        self.objecter.reconnect(now, &mut self.messenger, &mut self.objecter_events, fx);
    }

    /// See [`Objecter::use_socket_budget`].
    pub fn use_socket_budget(&mut self, budget: &'static SocketBudget) {
        self.objecter.use_socket_budget(budget);
    }

    /// See [`Objecter::assume_stripe_bytes`].
    pub fn assume_stripe_bytes(&mut self, bytes: u64) {
        self.objecter.assume_stripe_bytes(bytes);
    }

    /// Takes the results of the requests that have ended since the last call.
    pub fn take_completions(&mut self) -> impl Iterator<Item = (RequestId, Completion)> + '_ {
        self.completions.drain(..)
    }

    /// Takes the events of watches since the last call. Take the completions first, because they
    /// may have the [`Completion::Watching`] of a watch that already has events.
    pub fn take_notices(&mut self) -> impl Iterator<Item = (WatchId, Heard)> + '_ {
        self.notices.drain(..)
    }

    /// Whether there is a completion or a notice to take.
    #[inline]
    pub(crate) fn has_output(&self) -> bool {
        !self.completions.is_empty() || !self.notices.is_empty()
    }

    /// The request whose reply has begun in `buf`. See [`Messenger::partial`].
    pub fn partial_reply(&self, conn: ConnId, buf: &[u8]) -> Option<(RequestId, Partial)> {
        let partial = self.messenger.partial(conn, buf)?;
        let id = RequestId(partial.header.tid);
        let is_reply = partial.header.kind == kind::OSD_OP_REPLY && self.objecter.has(id.tid());
        is_reply.then_some((id, partial))
    }

    /// Takes the data of the [`ClientNode::partial_reply`].
    pub fn supply(&mut self, conn: ConnId, data: Data) {
        self.messenger.supply(conn, data);
    }

    /// Starts a request. Exactly one completion will have the returned ID.
    pub fn submit<H>(&mut self, now: Now, request: Request, fx: &mut Fx<H>) -> RequestId {
        let id = RequestId(self.objecter.next_tid().0);
        if let Some(failure) = self.dead {
            self.complete(id, Completion::Failed(failure));
            return id;
        }
        match request {
            Request::Op(spec) => self.submit_op(now, id, spec, fx),
            Request::Connect => self.wait(now, id, Waiting::Connect, fx),
            Request::NewestMap => self.wait(now, id, Waiting::Newest { bound: None }, fx),
            Request::Pools => self.wait(now, id, Waiting::Pools, fx),
            Request::FindPool { name } => {
                self.wait(now, id, Waiting::FindPool { name, bound: None }, fx)
            }
            Request::List { pool, nspace, cursor, count } => {
                self.wait(now, id, Waiting::List { pool, nspace, cursor, count }, fx)
            }
            Request::Command { cmd, input } => {
                let asked = self.mon.command(now, &mut self.messenger, cmd, input, fx);
                self.mon_requests.insert(asked, MonUse::Caller(id));
            }
            Request::Statfs { pool } => {
                let asked = self.mon.statfs(now, &mut self.messenger, pool, fx);
                self.mon_requests.insert(asked, MonUse::Caller(id));
            }
            Request::PoolStats { pools } => {
                let asked = self.mon.pool_stats(now, &mut self.messenger, pools, fx);
                self.mon_requests.insert(asked, MonUse::Caller(id));
            }
            Request::CreateSnapId { pool } => {
                let (m, op) = (&mut self.messenger, pool_op::CREATE_UNMANAGED_SNAP);
                let asked = self.mon.pool_op(now, m, pool, op, 0, String::new(), fx);
                self.mon_requests.insert(asked, MonUse::CreateSnapId(id));
            }
            Request::RemoveSnapId { pool, snap } => {
                let (m, op) = (&mut self.messenger, pool_op::DELETE_UNMANAGED_SNAP);
                let asked = self.mon.pool_op(now, m, pool, op, snap.0, String::new(), fx);
                self.mon_requests.insert(asked, MonUse::RemoveSnapId(id, snap));
            }
            Request::Watch { pool, nspace, object, timeout } => {
                let spec = OpSpec::new(pool, &nspace, &object, Vec::new());
                let (m, out) = (&mut self.messenger, &mut self.objecter_events);
                let watch = self.objecter.watch(now, spec, timeout, m, out, fx);
                self.standing.insert(watch, id);
            }
            Request::Notify { pool, nspace, object, payload, timeout } => {
                let spec = OpSpec::new(pool, &nspace, &object, Vec::new());
                let (m, out) = (&mut self.messenger, &mut self.objecter_events);
                let asked = self.objecter.notify(now, spec, (payload, timeout), m, out, fx);
                self.standing.insert(asked, id);
            }
            Request::Unwatch(watch) => {
                let spec = self.objecter.unwatch(watch);
                self.submit_for_watch(now, id, spec, fx);
            }
            Request::NotifyAck { watch, notify, reply } => {
                let ops = vec![Op::notify_ack(notify, watch.0, &reply)];
                let spec = self.objecter.watched(watch).cloned();
                self.submit_for_watch(now, id, spec.map(|spec| OpSpec { ops, ..spec }), fx);
            }
        }
        self.drain(now, fx);
        id
    }

    /// Starts an operation whose result [`ClientNode::poll_op`] returns. It makes no completion.
    /// The caller has to take that result, or [`cancel`](ClientNode::cancel) the operation.
    #[inline]
    pub fn start_op<H>(&mut self, now: Now, op: ObjectOp, fx: &mut Fx<H>) -> RequestId {
        let tid = self.objecter.next_tid();
        let owner = Owner::Task(Waker::noop().clone());
        let out = &mut self.objecter_events;
        self.objecter.submit_as(now, (tid, owner), op, &mut self.messenger, out, fx);
        if let Some(failure) = self.dead {
            // Such a client has no map, so nothing was sent.
            self.objecter.fail_all(failure);
        }
        self.drain(now, fx);
        RequestId(tid.0)
    }

    /// Takes the result of [`ClientNode::start_op`], or has the task of `context` woken when there
    /// is one. An OSD's error is a [`Failure::Errno`].
    #[inline]
    pub fn poll_op(
        &mut self,
        id: RequestId,
        context: &Context<'_>,
    ) -> Poll<Result<OpReply, Failure>> {
        self.objecter.poll(id.tid(), context)
    }

    /// The number of operations on objects that are not done yet.
    pub fn pending_ops(&self) -> usize {
        self.objecter.pending()
    }

    /// Cancels a request, which then has no completion. An OSD may still execute an operation that
    /// was sent, atomically.
    ///
    /// Returns false for a watch or a notification, which completes regardless. End such a watch
    /// with [`Request::Unwatch`].
    pub fn cancel(&mut self, id: RequestId) -> bool {
        if self.standing.values().any(|of| *of == id) {
            return false;
        }
        self.waiting.remove(&id);
        self.listings.remove(&id);
        self.objecter.cancel(id.tid());
        let asked = self.mon_requests.iter().find(|(_, of)| of.request() == Some(id));
        if let Some(asked) = asked.map(|(asked, _)| *asked) {
            self.mon_requests.remove(&asked);
            self.mon.cancel(asked);
        }
        true
    }

    /// As [`Node::handle`], for a client inside a node with another type of hop. Hops are ignored.
    pub fn on_input<H>(&mut self, now: Now, input: Input<H>, fx: &mut Fx<H>) {
        let mut events = std::mem::take(&mut self.events);
        let left = self.messenger.handle(now, input, &mut NoServer, &mut events, fx);
        for event in events.drain(..) {
            if let Event::Closed { why: CloseCause::Transport(CloseReason::Os(errno)), .. } = event
                && [EMFILE, ENFILE].contains(&-errno)
            {
                self.objecter.on_out_of_descriptors();
            }
            let m = &mut self.messenger;
            let out = &mut self.objecter_events;
            if let Some(event) = self.objecter.on_event(now, event, m, out, fx) {
                self.mon.on_event(now, m, event, &mut self.mon_events, fx);
            }
            self.drain(now, fx);
        }
        self.events = events;
        match left {
            Some(Input::Start) => {
                self.connect_by = now.mono + self.connect_timeout;
                let item = SubscribeItem { start: 0, once: false };
                self.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
                self.mon.start(now, &mut self.messenger, fx);
            }
            Some(Input::Stop) => fx.push(Effect::Exit { code: 0 }),
            Some(Input::Tick) => self.on_tick(now, fx),
            _ => {}
        }
        self.drain(now, fx);
    }

    fn complete(&mut self, id: RequestId, completion: Completion) {
        self.completions.push_back((id, completion));
    }

    fn submit_op<H>(&mut self, now: Now, id: RequestId, spec: OpSpec, fx: &mut Fx<H>) {
        let m = &mut self.messenger;
        let out = &mut self.objecter_events;
        self.objecter.submit_as(now, (id.tid(), Owner::Caller), spec.into(), m, out, fx);
    }

    /// `None`: the watch was lost before.
    fn submit_for_watch<H>(
        &mut self,
        now: Now,
        id: RequestId,
        spec: Option<OpSpec>,
        fx: &mut Fx<H>,
    ) {
        match spec {
            Some(spec) => self.submit_op(now, id, spec, fx),
            None => self.complete(id, Completion::Failed(Failure::Errno(ENOTCONN))),
        }
    }

    fn wait<H>(&mut self, now: Now, id: RequestId, waiting: Waiting, fx: &mut Fx<H>) {
        self.waiting.insert(id, waiting);
        self.serve_waiting(now, id, fx);
    }

    /// Serves a waiting request if the map allows.
    fn serve_waiting<H>(&mut self, now: Now, id: RequestId, fx: &mut Fx<H>) {
        let Some(map) = self.objecter.map() else { return };
        let done = match self.waiting.get_mut(&id) {
            None => return,
            Some(Waiting::Newest { bound: None }) => return self.ask_newest(now, id, fx),
            Some(Waiting::Newest { bound: Some(bound) }) if map.epoch < *bound => return,
            Some(Waiting::Connect | Waiting::Newest { .. }) => {
                Completion::Connected { global_id: self.mon.global_id(), epoch: map.epoch }
            }
            Some(Waiting::Pools) => Completion::Pools(map.pool_names.clone()),
            Some(Waiting::FindPool { name, bound }) => match (map.pool_id(name), *bound) {
                (Some(pool), _) => Completion::Pool(pool),
                (None, Some(bound)) if map.epoch >= bound => {
                    Completion::Failed(Failure::NoSuchPool)
                }
                (None, Some(_)) => return,
                (None, None) => return self.ask_newest(now, id, fx),
            },
            Some(Waiting::List { .. }) => return self.serve_list(now, id, fx),
            Some(Waiting::SnapId { epoch, .. }) if map.epoch < *epoch => return,
            Some(Waiting::SnapId { snap, .. }) => Completion::SnapId(*snap),
        };
        self.waiting.remove(&id);
        self.complete(id, done);
    }

    fn ask_newest<H>(&mut self, now: Now, id: RequestId, fx: &mut Fx<H>) {
        let asked = MonUse::NewestFor(id);
        if !self.mon_requests.values().any(|u| *u == asked) {
            let r = self.mon.get_version(now, &mut self.messenger, "osdmap", fx);
            self.mon_requests.insert(r, asked);
        }
    }

    fn serve_list<H>(&mut self, now: Now, id: RequestId, fx: &mut Fx<H>) {
        let Some(Waiting::List { pool, nspace, cursor, count }) = self.waiting.remove(&id) else {
            return;
        };
        // An unknown pool is found out by the objecter; any PG will do until then.
        let pg = self.objecter.pg_of(pool, cursor.hash);
        let mut spec = OpSpec::new(pool, &nspace, "", Vec::new());
        spec.locator.hash = pg.map_or(0, |pg| pg.seed as i64);
        spec.ops.push(Op::pgnls(count, self.objecter.epoch().0, &cursor));
        self.listings.insert(id);
        self.submit_op(now, id, spec, fx);
    }

    /// Passes the events of the monitor client and the objecter on, until there are no more.
    #[inline]
    fn drain<H>(&mut self, now: Now, fx: &mut Fx<H>) {
        while !self.mon_events.is_empty() || !self.objecter_events.is_empty() {
            self.pass_events(now, fx);
        }
    }

    #[inline(never)]
    fn pass_events<H>(&mut self, now: Now, fx: &mut Fx<H>) {
        let mon = std::mem::take(&mut self.mon_events);
        let mut objecter = std::mem::take(&mut self.objecter_events);
        mon.into_iter().for_each(|e| self.on_mon_event(now, e, fx));
        objecter.drain(..).for_each(|e| self.on_objecter_event(now, e, fx));
        // Every reply to a `Request::Op` passes through this list, so its memory is kept.
        if self.objecter_events.is_empty() {
            self.objecter_events = objecter;
        }
    }

    fn on_mon_event<H>(&mut self, now: Now, event: MonEvent, fx: &mut Fx<H>) {
        match event {
            MonEvent::Tickets | MonEvent::Ready { .. } => {
                let auth = self.mon.service_auth(EntityKind::Osd);
                let out = &mut self.objecter_events;
                self.objecter.set_auth(now, auth, &mut self.messenger, out, fx);
                self.objecter.review_sessions(now, &mut self.messenger, out, fx);
            }
            MonEvent::AuthFailed { errno } => {
                if self.objecter.map().is_none() {
                    self.fail_all(Failure::Refused { errno });
                }
            }
            MonEvent::OsdMap(update) => {
                let out = &mut self.objecter_events;
                self.objecter.on_map(now, &update, &mut self.messenger, out, fx);
            }
            MonEvent::Version { id, newest, .. } => {
                let newest = Epoch(u32::try_from(newest).unwrap_or(u32::MAX));
                match self.mon_requests.remove(&id) {
                    Some(MonUse::NewestForObjecter) => {
                        let (m, out) = (&mut self.messenger, &mut self.objecter_events);
                        self.objecter.on_newest_epoch(now, newest, m, out, fx);
                    }
                    Some(MonUse::NewestFor(request)) => {
                        if let Some(Waiting::FindPool { bound, .. } | Waiting::Newest { bound }) =
                            self.waiting.get_mut(&request)
                        {
                            *bound = Some(newest);
                        }
                        self.serve_waiting(now, request, fx);
                    }
                    _ => {}
                }
            }
            MonEvent::Command { id, result, status, output } => {
                if let Some(MonUse::Metadata(osd, up_from)) = self.mon_requests.get(&id).copied() {
                    self.mon_requests.remove(&id);
                    let text = (result == 0).then(|| output.to_bytes());
                    return self.on_metadata(now, osd, up_from, text.as_deref(), fx);
                }
                self.answer(id, Completion::Command { result, status, output })
            }
            MonEvent::Statfs { id, reply } => self.answer(id, Completion::Statfs(reply)),
            MonEvent::PoolStats { id, reply } => self.answer(id, Completion::PoolStats(reply)),
            MonEvent::PoolOp { id, reply } => self.on_pool_op(now, id, &reply, fx),
            MonEvent::Refused { id, errno } => {
                if let Some(MonUse::Metadata(osd, up_from)) = self.mon_requests.get(&id).copied() {
                    self.mon_requests.remove(&id);
                    return self.on_metadata(now, osd, up_from, None, fx);
                }
                self.answer(id, Completion::Failed(Failure::Errno(errno)))
            }
            MonEvent::Config(update) => {
                self.central_options = update.options;
                self.follow_options();
            }
            MonEvent::Lost | MonEvent::MonMap(_) | MonEvent::MgrMap(_) | MonEvent::Other(_) => {}
        }
    }

    fn on_metadata<H>(
        &mut self,
        now: Now,
        osd: OsdId,
        up_from: Epoch,
        text: Option<&[u8]>,
        fx: &mut Fx<H>,
    ) {
        let (m, out) = (&mut self.messenger, &mut self.objecter_events);
        self.objecter.on_metadata(now, (osd, up_from), text, m, out, fx);
    }

    fn on_pool_op<H>(
        &mut self,
        now: Now,
        asked: MonRequestId,
        reply: &PoolOpReply,
        fx: &mut Fx<H>,
    ) {
        let (id, snap) = match self.mon_requests.remove(&asked) {
            Some(MonUse::RemoveSnapId(id, snap)) => (id, Some(snap)),
            Some(MonUse::CreateSnapId(id)) => {
                let made = reply.response.as_deref().and_then(|id| u64::from_slice(id).ok());
                (id, made.map(SnapId))
            }
            _ => return,
        };
        match snap {
            _ if reply.result < 0 => {
                self.complete(id, Completion::Failed(Failure::Errno(reply.result)))
            }
            None => self.complete(id, Completion::Failed(Failure::BadReply)),
            Some(snap) => self.wait(now, id, Waiting::SnapId { snap, epoch: reply.epoch }, fx),
        }
    }

    fn answer(&mut self, id: MonRequestId, completion: Completion) {
        let asked = self.mon_requests.remove(&id);
        if let Some(request) = asked.and_then(MonUse::request) {
            self.complete(request, completion);
        }
    }

    fn fail_all(&mut self, failure: Failure) {
        self.dead = Some(failure);
        let mut ids: Vec<RequestId> = std::mem::take(&mut self.waiting).into_keys().collect();
        for tid in self.objecter.fail_all(failure) {
            self.listings.remove(&RequestId(tid.0));
            ids.push(RequestId(tid.0));
        }
        for (watch, id) in std::mem::take(&mut self.standing) {
            self.objecter.unwatch(watch);
            ids.push(id);
        }
        for (mon_id, purpose) in std::mem::take(&mut self.mon_requests) {
            self.mon.cancel(mon_id);
            ids.extend(purpose.request());
        }
        ids.into_iter().for_each(|id| self.complete(id, Completion::Failed(failure)));
    }

    fn on_objecter_event<H>(&mut self, now: Now, event: ObjecterEvent, fx: &mut Fx<H>) {
        match event {
            ObjecterEvent::Done { tid, result } => {
                let id = RequestId(tid.0);
                let is_listing = self.listings.remove(&id);
                let completion = match result {
                    Ok(reply) if is_listing => list_page(&reply),
                    Ok(reply) => Completion::Op(reply),
                    Err(failure) => Completion::Failed(failure.into()),
                };
                self.complete(id, completion);
            }
            ObjecterEvent::Map(epoch) => {
                self.connect_by = Instant::NEVER;
                self.dead = None;
                self.mon.got("osdmap", epoch.0 as u64);
                let ids: Vec<RequestId> = self.waiting.keys().copied().collect();
                ids.into_iter().for_each(|id| self.serve_waiting(now, id, fx));
            }
            ObjecterEvent::MapGap { have } => {
                let item = SubscribeItem { start: have.0 as u64 + 1, once: false };
                self.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
            }
            ObjecterEvent::AskNewestEpoch => {
                let asked = self.mon.get_version(now, &mut self.messenger, "osdmap", fx);
                self.mon_requests.insert(asked, MonUse::NewestForObjecter);
            }
            ObjecterEvent::AskMetadata { osd, up_from } => {
                let cmd = format!(r#"{{"prefix":"osd metadata","id":{osd},"format":"json"}}"#);
                let asked = self.mon.command(now, &mut self.messenger, cmd, Data::default(), fx);
                self.mon_requests.insert(asked, MonUse::Metadata(osd, up_from));
            }
            ObjecterEvent::Watching { id, result } => {
                self.stood(id, result.map(|()| Completion::Watching(id)));
            }
            ObjecterEvent::Notified { id, result } => {
                self.stood(id, result.map(Completion::Notified));
            }
            ObjecterEvent::Heard { id, heard } => self.notices.push_back((id, heard)),
        }
    }

    fn stood(&mut self, id: WatchId, result: Result<Completion, i32>) {
        let completion = result.unwrap_or_else(|e| Completion::Failed(Failure::Errno(e)));
        if let Some(request) = self.standing.remove(&id) {
            self.complete(request, completion);
        }
    }

    fn on_tick<H>(&mut self, now: Now, fx: &mut Fx<H>) {
        let m = &mut self.messenger;
        if now.mono >= self.mon.next_deadline() {
            self.mon.on_tick(now, m, &mut self.mon_events, fx);
        }
        if now.mono >= self.objecter.next_deadline() {
            self.objecter.on_tick(now, m, &mut self.objecter_events, fx);
        }
        if now.mono >= self.connect_by {
            self.connect_by = Instant::NEVER;
            self.fail_all(Failure::NoMonitor);
        }
    }
}

fn list_page(reply: &OpReply) -> Completion {
    if reply.result < 0 {
        return Completion::Failed(Failure::Errno(reply.result));
    }
    match ListReply::from_slice(&reply.output(0).to_bytes()) {
        Ok(list) => {
            let next = (!list.next.max).then_some(list.next);
            Completion::List(Page { entries: list.entries, next })
        }
        Err(_) => Completion::Failed(Failure::BadReply),
    }
}

impl Node for ClientNode {
    type Hop = Infallible;

    fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.messenger.use_receive_memory(memory);
    }

    fn handle(&mut self, now: Now, input: Input<Infallible>, fx: &mut Fx<Infallible>) {
        self.on_input(now, input, fx);
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx<Infallible>) {
        self.drain(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.messenger
            .next_deadline()
            .min(self.mon.next_deadline())
            .min(self.objecter.next_deadline())
            .min(self.connect_by)
    }
}

#[cfg(test)]
mod tests;
