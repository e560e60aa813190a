//! The monitors as one service: finds one that answers, authenticates, keeps tickets and
//! subscriptions fresh, and repeats requests that a lost session left open.
//!
//! Start with [`MonClient::new`] and [`MonClient::start`]; then give every [`Event`] of the
//! [`Messenger`] to [`MonClient::on_event`] and call [`MonClient::on_tick`] when its deadline comes.
//! Clients, OSDs and monitors' own tools use it alike. `tickets.rs` has how they authenticate.

mod tickets;
mod watchdog;

use crate::auth::crypto::CryptoKey;
use crate::auth::{AuthMethod, AuthName, ClientAuth, Ticket};
use crate::message::{Data, Message};
use crate::messages::{
    self, Auth, AuthReply, ConfigUpdate, GetPoolStats, GetVersion, GetVersionReply, MgrMap,
    MgrMapUpdate, MonCommand, MonCommandAck, MonGetMap, MonMapUpdate, OsdMapUpdate, PoolOp,
    PoolOpReply, PoolStatsReply, Statfs, StatfsReply, Subscribe, SubscribeItem, TypedMessage,
};
use crate::table::{CloseCause, Event, Messenger, Policy};
use maps::{MapStamp, MonMap};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tickets::{RENEW_SOONEST, Renewal};
use types::enc::{Decode, DecodeError, Encode};
use types::errno::{EACCES, EAGAIN};
use types::node::{ConnId, Effect, LogLevel};
use types::time::Now;
use types::{EntityAddrVec, EntityKind, EntityName, Fsid, Instant, PoolId};
use watchdog::{Step, Watchdog};

/// Monitors dialled at the same time; the first that answers is taken. Of the five of a stretched
/// cluster, only the tiebreaker may both be reachable and have a leader.
const HUNT_PARALLEL: usize = 5;
/// Between rounds over all monitors, doubled up to the second value, with jitter.
const HUNT_BACKOFF_MIN: Duration = Duration::from_millis(100);
const HUNT_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// A round of dialling ends after this, and the next monitors are tried.
const HUNT_ROUND: Duration = Duration::from_secs(3);
/// Requests that may be open at once; more are refused with -EAGAIN.
pub const REQUESTS_MAX: usize = 16 * 1024;

/// Tickets that clients ask for: monitor, OSD, manager and AUTH itself.
pub const CLIENT_SERVICES: u32 = 0x35;

#[derive(Debug, Clone)]
pub struct MonClientConfig {
    pub name: AuthName,
    /// `None`: the cluster runs without authentication.
    pub key: Option<CryptoKey>,
    /// Where monitors are said to be (`mon host`); replaced by the MonMap once it is known.
    pub monitors: Vec<EntityAddrVec>,
    /// Mask of services for which tickets are wanted, [`CLIENT_SERVICES`] for clients.
    pub services: u32,
    pub hostname: String,
}

/// Names a request in the event that answers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MonRequestId(pub u64);

/// What the owner hears.
#[derive(Debug)]
pub enum MonEvent {
    /// A session is open and the MonMap is known.
    Ready {
        global_id: u64,
        conn: ConnId,
    },
    /// The session is gone; another is being looked for.
    Lost,
    /// A monitor refused us: `errno` is negative. The hunt goes on.
    AuthFailed {
        errno: i32,
    },
    /// Give it to the map, then call [`MonClient::got`] with the epoch that was reached.
    OsdMap(OsdMapUpdate),
    MonMap(Box<MonMap>),
    MgrMap(MgrMap),
    Config(ConfigUpdate),
    /// New tickets: sessions that are opened from now on use them.
    Tickets,
    Version {
        id: MonRequestId,
        newest: u64,
        oldest: u64,
    },
    Command {
        id: MonRequestId,
        result: i32,
        status: String,
        output: Data,
    },
    PoolOp {
        id: MonRequestId,
        reply: PoolOpReply,
    },
    Statfs {
        id: MonRequestId,
        reply: StatfsReply,
    },
    PoolStats {
        id: MonRequestId,
        reply: PoolStatsReply,
    },
    /// The request was not even queued: too many are open (-11).
    Refused {
        id: MonRequestId,
        errno: i32,
    },
    /// A message that is not the mon client's, from the monitor.
    Other(Message),
}

/// A request that repeats until it is answered.
#[derive(Debug, Clone)]
enum Request {
    Version { what: String },
    Command { cmd: String, input: Data },
    PoolOp { pool: PoolId, op: u32, snap: u64, name: String, crush_rule: i16 },
    Statfs { pool: Option<PoolId> },
    PoolStats { pools: Vec<String> },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Stopped,
    /// Sessions being opened; `round_ends` is when to try others.
    Dialling {
        round_ends: Instant,
    },
    /// Every monitor was tried; the next round starts then.
    Waiting {
        until: Instant,
    },
    /// Authenticated.
    Open {
        conn: ConnId,
    },
}

#[derive(Debug)]
pub struct MonClient {
    config: MonClientConfig,
    /// Ways to authenticate, best first, and the one that is tried or holds.
    methods: Vec<AuthMethod>,
    method: usize,
    rng: ChaCha12Rng,
    state: State,
    dialling: Vec<ConnId>,
    /// Monitors not yet tried in this round.
    untried: VecDeque<EntityAddrVec>,
    backoff: Duration,
    /// When the search last began with all monitors. The backoff counts from then.
    began_at: Instant,
    /// Without it, a silent monitor is left only when the messenger gives its session up.
    watchdog: Option<Watchdog>,
    monmap: Option<MonMap>,
    /// The session is open and the MonMap has arrived on one: requests may go out.
    announced: bool,
    global_id: u64,
    /// By service, each with the time of its renewal. That time is monotonic, because the wall clock may be set back.
    tickets: BTreeMap<u32, (Ticket, Instant)>,
    /// The open session's challenge, which renewals of the AUTH ticket answer.
    challenge: u64,
    renewal: Option<Renewal>,
    /// When to look at the tickets again.
    renewal_check: Instant,
    subscriptions: BTreeMap<String, SubscribeItem>,
    map_stamp: Option<MapStamp>,
    requests: BTreeMap<MonRequestId, Request>,
    next_id: u64,
    refused: Vec<MonRequestId>,
}

impl MonClient {
    pub fn new(config: MonClientConfig, seed: [u8; 32]) -> Self {
        let subscriptions = ["config", "monmap"]
            .map(|what| (what.to_owned(), SubscribeItem::default()))
            .into_iter()
            .collect();
        let method = if config.key.is_some() { AuthMethod::Cephx } else { AuthMethod::None };
        Self {
            config,
            methods: vec![method],
            method: 0,
            rng: ChaCha12Rng::from_seed(seed),
            state: State::Stopped,
            dialling: Vec::new(),
            untried: VecDeque::new(),
            backoff: HUNT_BACKOFF_MIN,
            began_at: Instant::ZERO,
            watchdog: Some(Watchdog::default()),
            monmap: None,
            announced: false,
            global_id: 0,
            tickets: BTreeMap::new(),
            challenge: 0,
            renewal: None,
            renewal_check: Instant::NEVER,
            subscriptions,
            map_stamp: None,
            requests: BTreeMap::new(),
            next_id: 1,
            refused: Vec::new(),
        }
    }

    /// For the simulator: it stays with a silent monitor for long, as Ceph's clients do.
    pub fn hunt_slowly(&mut self) {
        self.watchdog = None;
    }

    /// 0 until the first session.
    pub fn global_id(&self) -> u64 {
        self.global_id
    }
    pub fn monmap(&self) -> Option<&MonMap> {
        self.monmap.as_ref()
    }
    pub fn fsid(&self) -> Option<Fsid> {
        self.monmap.as_ref().map(|m| m.fsid)
    }
    /// A session is open and requests go out at once.
    pub fn is_ready(&self) -> bool {
        self.announced && matches!(self.state, State::Open { .. })
    }

    /// Starts looking for a monitor.
    pub fn start<H>(&mut self, now: Now, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        (self.untried, self.began_at) = (self.shuffled_monitors(), now.mono);
        self.dial(now, m, fx);
    }

    /// Restarts the search for a monitor, if one is in progress, without its backoff.
    pub fn hunt_again<H>(&mut self, now: Now, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        if matches!(self.state, State::Dialling { .. } | State::Waiting { .. }) {
            self.close_dialling(m, fx);
            self.backoff = HUNT_BACKOFF_MIN;
            self.start(now, m, fx);
        }
    }

    fn shuffled_monitors(&mut self) -> VecDeque<EntityAddrVec> {
        let known = self.monmap.iter().flat_map(|map| map.mons.values());
        let mut all: Vec<EntityAddrVec> =
            known.map(|mon| mon.addrs.clone()).filter(|a| a.msgr2().is_some()).collect();
        if all.is_empty() {
            all = self.config.monitors.clone();
        }
        for i in (1..all.len()).rev() {
            let j = (self.rng.next_u64() % (i as u64 + 1)) as usize;
            all.swap(i, j);
        }
        all.into()
    }

    fn dial<H>(&mut self, now: Now, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        if self.untried.is_empty() {
            let jitter = self.rng.next_u64() % (self.backoff.as_nanos() as u64 / 2).max(1);
            let wait = self.backoff + Duration::from_nanos(jitter);
            self.backoff = (self.backoff * 2).min(HUNT_BACKOFF_MAX);
            self.state = State::Waiting { until: now.mono.max(self.began_at + wait) };
            return;
        }
        for _ in 0..HUNT_PARALLEL {
            let Some(target) = self.untried.pop_front() else { break };
            let auth = self.mon_auth();
            self.dialling.push(m.connect(now, &target, EntityKind::Mon, Policy::Lossy, auth, fx));
        }
        self.state = State::Dialling { round_ends: now.mono + HUNT_ROUND };
    }

    fn close_dialling<H>(&mut self, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        for conn in std::mem::take(&mut self.dialling) {
            m.close(conn, fx);
        }
    }

    /// Drops the session, if one is open, and looks for another.
    pub fn reconnect<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        if let State::Open { conn } = self.state {
            m.close(conn, fx);
            self.on_lost(now, m, out, fx);
        }
    }

    fn on_lost<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        self.announced = false;
        self.renewal = None;
        out.push(MonEvent::Lost);
        self.start(now, m, fx);
    }

    /// Takes an event of the messenger; returns it if it does not concern the monitors.
    pub fn on_event<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        event: Event,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Option<Event> {
        let open = match self.state {
            State::Open { conn } => Some(conn),
            _ => None,
        };
        match event {
            Event::Ready { conn, auth_reply, peer, .. } if self.dialling.contains(&conn) => {
                self.dialling.retain(|c| *c != conn);
                self.close_dialling(m, fx);
                self.state = State::Open { conn };
                self.watchdog.iter_mut().for_each(|watchdog| watchdog.on_session(now.mono));
                self.challenge = peer.challenge;
                self.on_session(now, m, conn, auth_reply.map(|a| *a), out, fx);
            }
            Event::AuthFailed { conn, errno, allowed_methods, .. }
                if self.dialling.contains(&conn) =>
            {
                // A forgotten or expired id: ask for a fresh one next time.
                if errno == EACCES && self.global_id != 0 {
                    self.tickets.clear();
                    self.global_id = 0;
                } else if self.try_next_method(&allowed_methods) {
                    self.close_dialling(m, fx);
                    self.untried = self.shuffled_monitors();
                    self.dial(now, m, fx);
                } else {
                    out.push(MonEvent::AuthFailed { errno });
                }
            }
            Event::Closed { conn, why } if self.dialling.contains(&conn) => {
                self.dialling.retain(|c| *c != conn);
                if let CloseCause::AuthRefused { .. } | CloseCause::Protocol(_) = why {
                    let text = format!("monitor refused the session: {why}");
                    fx.push(Effect::Log { level: LogLevel::Warn, text });
                }
                if self.dialling.is_empty() {
                    self.dial(now, m, fx);
                }
            }
            Event::Closed { conn, .. } if open == Some(conn) => self.on_lost(now, m, out, fx),
            Event::Message { conn, msg, charge, .. } if open == Some(conn) => {
                m.release(conn, charge, fx);
                let kind = msg.kind;
                if let Err(e) = self.on_message(now, m, conn, msg, out, fx) {
                    let text = format!("message {kind} of the monitor cannot be read: {e}");
                    fx.push(Effect::Log { level: LogLevel::Error, text });
                    self.reconnect(now, m, out, fx);
                }
            }
            other => return Some(other),
        }
        None
    }

    /// Whether [`Self::on_event`] takes the messages of this session.
    #[inline]
    pub fn has_session(&self, conn: ConnId) -> bool {
        matches!(self.state, State::Open { conn: open } if open == conn)
    }

    fn on_session<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        conn: ConnId,
        auth: Option<crate::auth::AuthReply>,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        if let Some(auth) = auth {
            if auth.global_id != 0 {
                self.global_id = auth.global_id;
            }
            if self.key().is_none() {
                // Of a session before, when the cluster still wanted them.
                self.tickets.clear();
            }
            self.keep_tickets(now, auth.tickets);
            out.push(MonEvent::Tickets);
        }
        if self.config.name.kind == EntityKind::Client {
            m.set_name(EntityName::client(self.global_id));
        }
        self.plan_renewal(now, RENEW_SOONEST);
        m.send(now, conn, MonGetMap.into_message(0), fx);
        self.send_subscriptions(now, m, fx);
    }

    fn announce<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        conn: ConnId,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        if self.announced {
            return;
        }
        self.announced = true;
        self.backoff = HUNT_BACKOFF_MIN;
        out.push(MonEvent::Ready { global_id: self.global_id, conn });
        let ids: Vec<MonRequestId> = self.requests.keys().copied().collect();
        for id in ids {
            self.send_request(now, m, id, fx);
        }
    }

    fn on_message<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        conn: ConnId,
        msg: Message,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), DecodeError> {
        use messages::kind;
        let id = MonRequestId(msg.tid);
        match msg.kind {
            kind::MON_MAP => {
                let update = MonMapUpdate::from_message(&msg)?;
                let map = MonMap::from_slice(&update.monmap)?;
                self.got("monmap", map.epoch.0 as u64);
                let before = self.monmap.replace(map.clone());
                if before.is_some_and(|before| before.auth().epoch < map.auth().epoch) {
                    self.expire_service_tickets(now);
                }
                out.push(MonEvent::MonMap(Box::new(map)));
                self.announce(now, m, conn, out, fx);
            }
            kind::OSD_MAP => out.push(MonEvent::OsdMap(OsdMapUpdate::from_message(&msg)?)),
            kind::MGR_MAP => {
                let map = MgrMapUpdate::from_message(&msg)?.map;
                self.got("mgrmap", map.epoch.0 as u64);
                out.push(MonEvent::MgrMap(map));
            }
            kind::CONFIG => out.push(MonEvent::Config(ConfigUpdate::from_message(&msg)?)),
            kind::MON_SUBSCRIBE_ACK => {}
            kind::AUTH_REPLY => {
                let reply = AuthReply::from_message(&msg)?;
                self.on_auth_reply(now, m, reply, out, fx);
            }
            kind::MON_GET_VERSION_REPLY => {
                let reply = GetVersionReply::from_message(&msg)?;
                let id = MonRequestId(reply.handle);
                if self.requests.remove(&id).is_some() {
                    let GetVersionReply { newest, oldest, .. } = reply;
                    out.push(MonEvent::Version { id, newest, oldest });
                }
            }
            kind::MON_COMMAND_ACK => {
                let MonCommandAck { result, status, output, .. } =
                    MonCommandAck::from_message(&msg)?;
                if self.requests.remove(&id).is_some() {
                    out.push(MonEvent::Command { id, result, status, output });
                }
            }
            kind::POOL_OP_REPLY => {
                let reply = PoolOpReply::from_message(&msg)?;
                if self.requests.remove(&id).is_some() {
                    out.push(MonEvent::PoolOp { id, reply });
                }
            }
            kind::STATFS_REPLY => {
                let reply = StatfsReply::from_message(&msg)?;
                if self.requests.remove(&id).is_some() {
                    out.push(MonEvent::Statfs { id, reply });
                }
            }
            kind::GET_POOL_STATS_REPLY => {
                let reply = PoolStatsReply::from_message(&msg)?;
                if self.requests.remove(&id).is_some() {
                    out.push(MonEvent::PoolStats { id, reply });
                }
            }
            _ => out.push(MonEvent::Other(msg)),
        }
        Ok(())
    }

    // Subscriptions.

    /// Subscribes to `what` from version `start` on ("osdmap", "mgrmap", ...), or changes the start.
    pub fn subscribe<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        what: &str,
        item: SubscribeItem,
        fx: &mut Vec<Effect<H>>,
    ) {
        self.subscriptions.insert(what.to_owned(), item);
        if let State::Open { conn } = self.state {
            let what = BTreeMap::from([(what.to_owned(), item)]);
            m.send(now, conn, self.subscription(what), fx);
        }
    }

    /// Names the newest OSDMap of an OSD in its subscriptions, so that a monitor can compare it with its own history.
    pub fn set_map_stamp(&mut self, stamp: Option<MapStamp>) {
        self.map_stamp = stamp;
    }

    fn subscription(&self, what: BTreeMap<String, SubscribeItem>) -> Message {
        let middle = self.map_stamp.map(|stamp| stamp.to_vec()).unwrap_or_default().into();
        Message {
            middle,
            ..Subscribe { what, hostname: self.config.hostname.clone() }.into_message(0)
        }
    }

    /// Version `version` of `what` has arrived: later sessions ask for what follows it. Ends a
    /// subscription that was for once.
    pub fn got(&mut self, what: &str, version: u64) {
        let Some(item) = self.subscriptions.get_mut(what) else { return };
        if version < item.start {
            return;
        }
        if item.once {
            self.subscriptions.remove(what);
        } else {
            item.start = version + 1;
        }
    }

    fn send_subscriptions<H>(&mut self, now: Now, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        let State::Open { conn } = self.state else { return };
        m.send(now, conn, self.subscription(self.subscriptions.clone()), fx);
    }

    // Requests. Each is answered by the event of its name, whatever happens to sessions between.

    fn request<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        request: Request,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        let id = MonRequestId(self.next_id);
        self.next_id += 1;
        if self.requests.len() >= REQUESTS_MAX {
            self.refused.push(id);
            return id;
        }
        self.requests.insert(id, request);
        self.send_request(now, m, id, fx);
        id
    }

    fn send_request<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        id: MonRequestId,
        fx: &mut Vec<Effect<H>>,
    ) {
        let (State::Open { conn }, true, Some(fsid)) = (self.state, self.announced, self.fsid())
        else {
            return;
        };
        let Some(request) = self.requests.get(&id) else { return };
        let msg = match request.clone() {
            Request::Version { what } => GetVersion { handle: id.0, what }.into_message(id.0),
            Request::Command { cmd, input } => {
                MonCommand { fsid, cmd: vec![cmd], input }.into_message(id.0)
            }
            Request::PoolOp { pool, op, snap, name, crush_rule } => {
                PoolOp { version: 0, fsid, pool, op, snap, name, crush_rule }.into_message(id.0)
            }
            Request::Statfs { pool } => Statfs { version: 0, fsid, pool }.into_message(id.0),
            Request::PoolStats { pools } => {
                GetPoolStats { version: 0, fsid, pools }.into_message(id.0)
            }
        };
        m.send(now, conn, msg, fx);
    }

    /// The newest and oldest version of "osdmap", "monmap", ...
    pub fn get_version<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        what: &str,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        self.request(now, m, Request::Version { what: what.to_owned() }, fx)
    }

    /// `cmd` is one JSON object, `{"prefix": "status", "format": "json"}`.
    pub fn command<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        cmd: String,
        input: Data,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        self.request(now, m, Request::Command { cmd, input }, fx)
    }

    /// `op` is one of [`messages::pool::pool_op`].
    #[allow(clippy::too_many_arguments)]
    pub fn pool_op<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        pool: PoolId,
        op: u32,
        snap: u64,
        name: String,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        self.request(now, m, Request::PoolOp { pool, op, snap, name, crush_rule: -1 }, fx)
    }

    pub fn statfs<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        pool: Option<PoolId>,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        self.request(now, m, Request::Statfs { pool }, fx)
    }

    pub fn pool_stats<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        pools: Vec<String>,
        fx: &mut Vec<Effect<H>>,
    ) -> MonRequestId {
        self.request(now, m, Request::PoolStats { pools }, fx)
    }

    /// Forgets a request; a late answer is dropped.
    pub fn cancel(&mut self, id: MonRequestId) {
        self.requests.remove(&id);
    }

    /// Sends a message once, on the open session. False when there is none: the owner sends again
    /// after the next [`MonEvent::Ready`].
    pub fn send<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        msg: Message,
        fx: &mut Vec<Effect<H>>,
    ) -> bool {
        match self.state {
            State::Open { conn } if self.announced => {
                m.send(now, conn, msg, fx);
                true
            }
            _ => false,
        }
    }

    pub fn next_deadline(&self) -> Instant {
        let state = match self.state {
            State::Dialling { round_ends } => round_ends,
            State::Waiting { until } => until,
            State::Open { .. } => self.renewal_check.min(self.watchdog_due()),
            State::Stopped => Instant::NEVER,
        };
        if self.refused.is_empty() { state } else { Instant::ZERO }
    }

    pub fn on_tick<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        for id in std::mem::take(&mut self.refused) {
            out.push(MonEvent::Refused { id, errno: EAGAIN });
        }
        match self.state {
            State::Dialling { round_ends } if now.mono >= round_ends => {
                // A handshake under way may still win unless there are others to try.
                if self.untried.is_empty() {
                    let round_ends = now.mono + HUNT_BACKOFF_MAX;
                    self.state = State::Dialling { round_ends };
                    if self.dialling.is_empty() {
                        self.dial(now, m, fx);
                    }
                } else {
                    self.close_dialling(m, fx);
                    self.dial(now, m, fx);
                }
            }
            State::Waiting { until } if now.mono >= until => self.start(now, m, fx),
            State::Open { .. } if now.mono >= self.renewal_check => self.renew(now, m, fx),
            _ => {}
        }
        if now.mono >= self.watchdog_due() {
            self.watch_session(now, m, out, fx);
        }
    }

    /// There is nothing to watch if the cluster has no other monitor.
    fn watchdog_due(&self) -> Instant {
        let monitors = self.monmap.as_ref().map_or(self.config.monitors.len(), |it| it.mons.len());
        self.watchdog.as_ref().filter(|_| monitors > 1).map_or(Instant::NEVER, Watchdog::due)
    }

    fn watch_session<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let (State::Open { conn }, Some(watchdog)) = (self.state, &mut self.watchdog) else {
            return;
        };
        // The event of a session that has just closed is yet to come.
        let heard_at = m.heard_at(conn).unwrap_or(now.mono);
        match watchdog.check(now.mono, heard_at) {
            Step::Wait => {}
            Step::SendKeepalive => m.send_keepalive(now, conn, fx),
            Step::Leave => {
                let socket = m.peer(conn).expect("the session is open").socket;
                let seconds = now.mono.since(heard_at).as_secs();
                let text = format!(
                    "the monitor at {socket} has been silent for {seconds} s; looking for another"
                );
                fx.push(Effect::Log { level: LogLevel::Warn, text });
                self.reconnect(now, m, out, fx);
            }
        }
    }
}
