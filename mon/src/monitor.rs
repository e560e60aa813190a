//! The monitor as a node: connections, messages, turns.
//!
//! One monitor leads and carries out requests; the others pass theirs on to it (`route`) and answer
//! what the committed state answers, once it is known to be current (`reads`). At the leader, what changes state waits in `queue` while a log
//! entry is in flight; at the end of a turn everything that was edited becomes one entry. Replies to
//! what edited are held until the entry is committed and its maps are on their way to those who follow
//! them, so that a client never hears of an epoch before the map. `peers` has how monitors find each
//! other, come to the quorum and get the state.

use crate::audit;
use crate::auth_service::{AuthConfig, AuthService};
use crate::autoscaler::{self, Autoscaler};
use crate::balancer::Balancer;
use crate::barrier::Barriers;
use crate::clock_jumps::ClockJumps;
use crate::commands::{self, Args, Cx, Failure, Reply};
use crate::config_service::ConfigService;
use crate::crashes::Crashes;
use crate::fs_service::FsService;
use crate::health_log::HealthLog;
use crate::health_mutes::Mutes;
use crate::kv::KvMap;
use crate::log::{Entry, Log, LogError, Proposal};
use crate::log_service::{LogService, priority};
use crate::manager;
use crate::mon_service::{HostMetadata, MonService};
use crate::osd_service::{OsdService, OsdStoreError};
use crate::pg_stats::PgStats;
use crate::quorum::catch_up::{self, CatchUp};
use crate::services::{Order, Services};
use crate::session::Sessions;
use crate::snap_purge::SnapPurge;
use messenger::Message;
use messenger::messages::{self, TypedMessage};
use messenger::table::{Event, Messenger, MessengerConfig};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::node::{ConnId, Effect, Input, LogLevel, Node};
use types::time::Now;
use types::{DecodeError, EntityAddrVec, EntityKind, EntityName, Epoch, Instant};

use forwarder::Route;
use peers::Peers;

type Fx = Vec<Effect<()>>;

/// How often what time brings is looked at.
const TICK: Duration = Duration::from_secs(1);
/// Health is compared with the cluster log so long after the start, if all OSDs have reported; and in
/// any case after the second one.
const HEALTH_AFTER: Duration = Duration::from_secs(5);
const HEALTH_AT_LAST: Duration = Duration::from_secs(20);

/// PGs that health looks at in a second: with more of them it is compared less often.
const HEALTH_PGS: u32 = 200_000;

/// Largest request of a client. Requests travel on between monitors, inside forwarded messages and log entries,
/// and those must stay far below the messenger's limits.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// What a monitor is started with.
#[derive(Debug, Clone)]
pub struct Config {
    pub name: String,
    /// Where it listens. If the MonMap has another msgr2 address, the monitor moves ([`crate::addresses`]).
    pub addrs: EntityAddrVec,
    pub auth: AuthConfig,
    /// Name of the machine, for `node ls`; empty if unknown.
    pub hostname: String,
    /// Options from the configuration file, by name. Central ones override them.
    pub options: BTreeMap<String, String>,
}

/// Why a monitor cannot start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartError {
    /// The store was not made by `mkfs`.
    NoMonMap,
    OsdMap(OsdStoreError),
    Decode(DecodeError),
    /// The MonMap does not name this monitor.
    NotInMonMap {
        name: String,
    },
}
impl std::fmt::Display for StartError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoMonMap => write!(f, "the store holds no MonMap; has mkfs run?"),
            Self::OsdMap(e) => e.fmt(f),
            Self::Decode(e) => write!(f, "monitor store: {e}"),
            Self::NotInMonMap { name } => write!(f, "the MonMap does not name mon.{name}"),
        }
    }
}
impl std::error::Error for StartError {}

/// A request that the leader has not begun.
struct Waiting {
    conn: ConnId,
    msg: Message,
    /// Names it at the monitor to which it came.
    number: u64,
}

pub struct Monitor {
    messenger: Messenger,
    /// For session keys of renewed tickets.
    rng: ChaCha12Rng,
    services: Services,
    log: Log,
    config: Config,
    sessions: Sessions,
    peers: Peers,
    route: Route,
    barriers: Barriers,
    probes: probes::Probes,
    relay: volumes::Relay,
    /// Sessions of OSDs that may lack a map.
    spread: pacer::Pacer,
    queue: VecDeque<Waiting>,
    /// Answers that wait for the entry that is being made, and for the one in flight.
    held: Vec<(ConnId, Held)>,
    in_flight: Vec<(ConnId, Held)>,
    /// Connections that came before the monitor was ready.
    early: Vec<Input<()>>,
    started: bool,
    next_tick: Instant,
    config_version: u64,
    /// When the monitor began its work.
    started_at: Instant,
    /// What health was compared with the log for last: OSDMap, reports, configuration, file systems.
    health_of: (Epoch, u64, u64, u64),
    /// And when it may be again.
    health_at: Instant,
    /// When the log may say again why a POOLOP was refused.
    refusal_at: Instant,
    /// Told to stop: one more log entry, and nothing else.
    leaving: bool,
    stopping: bool,
    /// Not in the MonMap any more: it stays until then for the answers that are on their way.
    removed_until: Instant,
}

/// An answer; some name the epoch that makes them true.
enum Held {
    Message(Message),
    /// The request of this number is dealt with.
    Done(u64),
    PoolOp {
        result: i32,
        data: Option<bytes::Bytes>,
        tid: u64,
    },
    MarkedDown {
        osd: types::OsdId,
        tid: u64,
    },
}

fn load_services(
    config: &Config,
    store: &KvMap,
    rng: &mut ChaCha12Rng,
) -> Result<Services, StartError> {
    let mut mon = MonService::load(store, &config.name, types::UTime::default())
        .map_err(StartError::Decode)?
        .ok_or(StartError::NoMonMap)?;
    mon.hostname = config.hostname.clone();
    if mon.map.rank_of(&config.name).is_none() {
        return Err(StartError::NotInMonMap { name: config.name.clone() });
    }
    let mut auth_seed = [0; 32];
    rng.fill_bytes(&mut auth_seed);
    let auth = AuthService::load(config.auth.clone(), store, &config.name, auth_seed);
    let mut services = Services {
        osd: OsdService::load(store).map_err(StartError::OsdMap)?,
        fs: FsService::load(store).map_err(StartError::Decode)?,
        catch_up: CatchUp::load(store),
        clock: ClockJumps::load(store, &mon.term.leader).map_err(StartError::Decode)?,
        mon,
        auth: auth.map_err(StartError::Decode)?,
        config: ConfigService::load(store, &config.name, &config.options),
        log: LogService::load(store),
        health_log: HealthLog::load(store),
        mutes: Mutes::load(store),
        crashes: Crashes::load(store),
        stats: PgStats::load(store),
        service_map: Default::default(),
        snap_purge: SnapPurge::default(),
        balancer: Balancer::default(),
        autoscaler: Autoscaler::load(store),
        scrub_orders: Default::default(),
        orders: Vec::new(),
    };
    services.obey_configuration();
    Ok(services)
}

impl Monitor {
    /// `store` is everything that [`crate::mkfs()`] and later [`Effect::Persist`]s wrote.
    pub fn new(config: Config, store: KvMap, seed: [u8; 32]) -> Result<Self, StartError> {
        let mut renewal_seed = seed;
        renewal_seed[0] ^= 0xa5;
        let mut rng = ChaCha12Rng::from_seed(renewal_seed);
        let services = load_services(&config, &store, &mut rng)?;
        let name = EntityName::new(EntityKind::Mon, services.mon.rank() as i64);
        let manager = manager::addrs(&config.addrs);
        let mut messenger_config = MessengerConfig::new(name, config.addrs.clone());
        messenger_config.features_required_of_clients = types::features::REQUIRED_OF_CLIENTS;
        messenger_config.client_message_bytes_max = Some(REQUEST_BYTES_MAX);
        messenger_config.lossless_peers = vec![EntityKind::Mon];
        messenger_config.limits.backoff_max = peers::REDIAL;
        if let Some(addrs) = manager {
            messenger_config.also_at = addrs;
            messenger_config.also_as = Some(EntityKind::Mgr);
        }
        let mut peers = Peers::default();
        peers.addresses.is_moving =
            services.mon.own_addrs().is_some_and(|known| known.msgr2() != config.addrs.msgr2());
        Ok(Self {
            messenger: Messenger::new(messenger_config, seed),
            rng,
            config_version: services.config.version,
            services,
            log: Log::load(store, &config.name).map_err(StartError::Decode)?,
            config,
            sessions: Sessions::default(),
            peers,
            route: Route::default(),
            barriers: Barriers::default(),
            probes: probes::Probes::default(),
            relay: volumes::Relay::default(),
            spread: pacer::Pacer::default(),
            queue: VecDeque::new(),
            held: Vec::new(),
            in_flight: Vec::new(),
            early: Vec::new(),
            started: false,
            next_tick: Instant::ZERO,
            started_at: Instant::ZERO,
            health_of: (Epoch(0), 0, 0, 0),
            health_at: Instant::ZERO,
            refusal_at: Instant::ZERO,
            leaving: false,
            stopping: false,
            removed_until: Instant::NEVER,
        })
    }

    /// Begins from the committed state: another monitor has led, and what this one had in mind is old.
    fn reload_services(&mut self, now: Now, fx: &mut Fx) {
        match load_services(&self.config, self.log.state(), &mut self.rng) {
            Ok(mut services) => {
                services.auth.keep_ids(&self.services.auth);
                services.mon.sessions = std::mem::take(&mut self.services.mon.sessions);
                services.mon.rooms = std::mem::take(&mut self.services.mon.rooms);
                services.mon.levels = std::mem::take(&mut self.services.mon.levels);
                services.mon.hosts = std::mem::take(&mut self.services.mon.hosts);
                services.mon.metrics_addr = self.services.mon.metrics_addr;
                services.config.keep_overrides(&self.services.config);
                services.obey_configuration();
                self.services = services;
                self.started_at = now.mono;
            }
            Err(StartError::NotInMonMap { .. }) => self.on_removed(now, fx),
            Err(e) => self.fail(e.to_string(), fx),
        }
    }

    /// Carries out a command of the admin socket and returns the answer as the socket sends it.
    pub fn local_command(&mut self, now: Now, text: &str) -> String {
        commands::local::text(self.local(now, text))
    }

    /// Has `ceph status` and `ceph mgr services` announce where this monitor serves metrics.
    pub fn announce_metrics(&mut self, addr: std::net::SocketAddr) {
        self.services.mon.metrics_addr = Some(addr);
    }

    /// Sets what `ceph mon metadata` shows about this monitor's host, beside its name.
    pub fn describe_host(&mut self, mut metadata: HostMetadata) {
        if !self.config.hostname.is_empty() {
            metadata.insert("hostname".into(), self.config.hostname.clone());
        }
        self.services.mon.hosts.insert(self.config.name.clone(), metadata);
    }

    /// The state, for tests and tools that look inside.
    pub fn services(&self) -> &Services {
        &self.services
    }

    fn on_start(&mut self, now: Now, fx: &mut Fx) {
        self.started = true;
        self.started_at = now.mono;
        self.next_tick = now.mono + TICK;
        if self.log.is_alone() {
            self.services.mon.term.since = now.wall;
        }
        let started = self.log.start(now.mono, fx);
        self.after_log(now, started, fx);
        self.dial_peers(now, fx);
    }

    fn on_tick(&mut self, now: Now, fx: &mut Fx) {
        self.next_tick = now.mono + TICK;
        if now.mono >= self.removed_until {
            self.stopping = true;
            return fx.push(Effect::Exit { code: 0 });
        }
        self.probes.is_stale = true;
        self.dial_peers(now, fx);
        self.wish(now, fx);
        self.tell_leader(now, fx);
        self.expire_reads(now, fx);
        // It repeats a barrier that the leader has dropped, and measures how far this monitor lags.
        self.barriers.begin();
        self.replace_void_tickets(now, fx);
        if self.log.leads(now.mono) {
            self.services.fs.on_leading(now.mono);
        }
        if !self.log.is_idle() || !self.log.leads(now.mono) {
            return;
        }
        let present = self.log.present(now.mono);
        self.services.mon.review_term(now.wall, &present);
        // Deadlines that have moved are checked when that is committed.
        if self.follow_clock(now) {
            return;
        }
        if self.services.catch_up.is_waiting() {
            return self.try_to_catch_up(now, fx);
        }
        self.services.stats.load_more(self.log.state());
        self.services.stats.on_tick(now);
        self.services.fs.on_tick(now);
        for line in self.services.osd.on_tick(now) {
            self.note(now, priority::INFO, line);
        }
        let services = &mut self.services;
        services.snap_purge.on_tick(now.mono, &mut services.osd, &services.stats);
        let repeated = services.scrub_orders.on_tick(services.osd.map(), &services.stats);
        services.orders.extend(repeated.into_iter().map(|(osd, order)| (osd, Order::Scrub(order))));
        services.osd.follow_pg_targets(&services.stats);
        services.osd.follow_merges(now.mono, &services.stats);
        services.balancer.on_tick(now, &mut services.osd, &services.stats, &services.config);
        for line in autoscaler::on_tick(now, &mut self.services) {
            self.note(now, priority::INFO, line);
        }
        let services = &mut self.services;
        let warn_for = services.config.number("mgr/crash/warn_recent_interval");
        services.crashes.on_tick(now.wall, Duration::from_secs(warn_for));
        for (level, line) in crate::health::set_full_states(&mut self.services) {
            self.note(now, level, line);
        }
        self.log_health(now);
    }

    /// A line of this monitor's own in the cluster log.
    fn note(&mut self, now: Now, level: u16, text: String) {
        let rank = EntityName::new(EntityKind::Mon, self.services.mon.rank() as i64);
        let who = (EntityKind::Mon as u32, self.services.mon.name.as_str());
        self.services.log.note(now.wall, who, rank, level, text);
    }

    /// Changes of health go to the cluster log. Not before the OSDs have reported to a monitor that has
    /// just started, or everything would be inactive for a moment.
    fn log_health(&mut self, now: Now) {
        let s = &self.services;
        let age = now.mono.since(self.started_at);
        let known = age >= HEALTH_AFTER && s.stats.is_complete(s.osd.map());
        let state = (s.osd.epoch(), s.stats.version, s.config.version, s.fs.version());
        let is_seen = self.health_of == state && !s.mutes.is_due(now.wall);
        if !known && age < HEALTH_AT_LAST || is_seen || now.mono < self.health_at {
            return;
        }
        let pgs: u32 = s.osd.map().pools.values().map(|pool| pool.pg_num).sum();
        self.health_at = now.mono + Duration::from_secs((pgs / HEALTH_PGS) as u64);
        self.health_of = state;
        let checks = crate::health::checks(s);
        self.services.mutes.review(now.wall, &checks);
        for (level, text) in self.services.health_log.compare(now.mono, &checks) {
            self.note(now, level, text);
        }
    }

    fn on_event(&mut self, now: Now, event: Event, fx: &mut Fx) {
        match event {
            Event::Ready { conn, peer, .. } => {
                if self.is_monitor(&peer) {
                    return self.on_peer_ready(now, conn, &peer, fx);
                }
                // The MonMap would send the client to the old addresses, and it would never come back.
                if self.peers.addresses.is_moving {
                    return self.messenger.close(conn, fx);
                }
                let session = self.session_of(conn, *peer);
                self.sessions.insert(conn, session);
                self.introduce_osd(now, conn, fx);
            }
            Event::Message { conn, msg, charge, .. } => {
                if self.peers.addresses.socket(conn).is_some() {
                    self.on_peer_message(now, conn, msg, fx);
                    self.messenger.release(conn, charge, fx);
                } else if self.exceeds_unconfirmed(conn, &msg) {
                    self.close_session(now, conn, fx);
                } else if self.is_for_leader(conn, &msg) {
                    self.admit(now, conn, msg, charge, fx);
                } else {
                    self.on_local_request(now, conn, (msg, charge), fx);
                }
            }
            Event::Closed { conn, .. } if self.peers.addresses.socket(conn).is_some() => {
                self.on_peer_closed(conn);
            }
            Event::Closed { conn, .. } => {
                self.on_dial_failed(conn);
                self.forget(conn);
                self.say_gone(now, conn, fx);
            }
            Event::Reset { .. } | Event::AuthFailed { .. } => {}
        }
    }

    fn close_session(&mut self, now: Now, conn: ConnId, fx: &mut Fx) {
        self.messenger.close(conn, fx);
        self.forget(conn);
        self.say_gone(now, conn, fx);
    }

    fn forget(&mut self, conn: ConnId) {
        self.services.service_map.on_closed(conn);
        if let Some(session) = self.sessions.remove(conn).filter(|session| !session.manager) {
            self.probes.is_stale |= session.kind() == EntityKind::Mds;
            self.services.mon.on_session_gone(session.kind(), session.peer.features);
        }
    }

    /// Whether the message may edit state and so waits for the log.
    fn is_write(&self, conn: ConnId, msg: &Message) -> bool {
        use messages::{internal::kind as internal, kind};
        match msg.kind {
            kind::MON_COMMAND | kind::COMMAND => self
                .command_in(conn, msg)
                .zip(self.sessions.get(&conn))
                .is_some_and(|(args, session)| {
                    audit::is_logged(session, &args) || volumes::is_for_relay(&args)
                }),
            kind::POOL_OP | kind::LOG => true,
            kind::MDS_BEACON | kind::MDS_OFFLOAD_TARGETS | kind::REMOVE_SNAPS => true,
            internal::OSD_BOOT
            | internal::OSD_FAILURE
            | internal::MARK_DOWN
            | internal::ALIVE_REQUEST
            | internal::PG_TEMP => true,
            _ => false,
        }
    }

    /// Carries out what waits, if the log is free and the next entry can take the requests' lines.
    fn run_queue(&mut self, now: Now, fx: &mut Fx) {
        while self.log.is_idle() && !self.services.log.is_crowded() {
            let next = self.queue.iter().position(|request| !self.waits_for_osds(request));
            let next = next.and_then(|at| self.queue.remove(at));
            let Some(request) = next else { return };
            let Some(Waiting { conn, msg, number }) = self.offer_to_relay(now, request, fx) else {
                continue;
            };
            if self.peers.name_of(conn).is_some() {
                self.on_wish(now, &msg, fx);
            } else {
                self.on_message(now, conn, msg, fx);
                self.hold(now, conn, Held::Done(number), fx);
            }
        }
    }

    fn on_message(&mut self, now: Now, conn: ConnId, msg: Message, fx: &mut Fx) {
        if !self.sessions.contains_key(&conn) {
            return;
        }
        if self.dispatch(now, conn, &msg, fx).is_err() {
            self.log_line(LogLevel::Warn, format!("bad message of kind {:#x}", msg.kind), fx);
            self.close_session(now, conn, fx);
        }
    }

    fn log_line(&self, level: LogLevel, text: String, fx: &mut Fx) {
        fx.push(Effect::Log { level, text });
    }

    fn dispatch(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        use messages::kind;
        if self.sessions[&conn].manager {
            return self.on_manager_message(now, conn, msg, fx);
        }
        match msg.kind {
            other if !self.sessions[&conn].may_send(other) => {}
            kind::MON_GET_MAP => self.send_monmap(now, conn, fx),
            kind::MON_SUBSCRIBE => {
                let subscribe = messages::Subscribe::from_message(msg)?;
                self.admit_osd(now, conn, &subscribe, fx);
                self.on_subscribe(now, conn, subscribe, fx);
            }
            kind::MON_GET_VERSION => {
                let query = messages::GetVersion::from_message(msg)?;
                let (newest, oldest) = self.versions(&query.what);
                let reply = messages::GetVersionReply { handle: query.handle, newest, oldest };
                self.send(now, conn, reply.into_message(msg.tid), fx);
            }
            kind::MON_COMMAND => {
                let command = messages::MonCommand::from_message(msg)?;
                self.on_command(now, conn, command, msg.tid, fx);
            }
            kind::STATFS => {
                self.on_statfs(now, conn, messages::Statfs::from_message(msg)?, msg.tid, fx)
            }
            kind::GET_POOL_STATS => {
                let query = messages::GetPoolStats::from_message(msg)?;
                self.on_pool_stats(now, conn, query, msg.tid, fx);
            }
            kind::POOL_OP => {
                let op = messages::PoolOp::from_message(msg)?;
                self.on_pool_op(now, conn, op, msg.tid, fx);
            }
            kind::LOG => self.on_log(now, conn, messages::Log::from_message(msg)?, fx),
            kind::AUTH => self.on_auth(now, conn, messages::Auth::from_message(msg)?, msg.tid, fx),
            kind::MDS_BEACON | kind::MDS_OFFLOAD_TARGETS | kind::REMOVE_SNAPS => {
                self.on_mds_message(now, conn, msg, fx)?
            }
            kind::PING => self.on_ping(now, conn, msg.tid, fx),
            kind::COMMAND => self.on_tell(now, conn, msg, fx)?,
            _ if self.sessions[&conn].osd().is_some() => {
                return self.on_osd_message(now, conn, msg, fx);
            }
            other => {
                self.log_line(LogLevel::Debug, format!("message of kind {other:#x} ignored"), fx);
            }
        }
        Ok(())
    }

    /// To a client of this monitor, or of another one that has asked for it.
    pub(crate) fn send(&mut self, now: Now, conn: ConnId, msg: Message, fx: &mut Fx) {
        match callers::is_remote(conn) {
            true => {
                let msg = messenger::oversized::fit_reply(msg, &self.messenger.config().limits);
                self.send_back(now, conn, 0, Some(msg), fx)
            }
            false => self.messenger.send(now, conn, msg, fx),
        }
    }

    /// Answers wait for the entry that is being made. Only a leader makes one.
    fn is_editing(&self, now: Now) -> bool {
        self.services.has_staged() && self.log.leads(now.mono)
    }

    /// Sends now, or, if this request edited state, when that is committed.
    fn answer(&mut self, now: Now, conn: ConnId, msg: Message, fx: &mut Fx) {
        if self.is_editing(now) {
            self.held.push((conn, Held::Message(msg)));
        } else {
            self.send(now, conn, msg, fx);
        }
    }

    fn on_command(
        &mut self,
        now: Now,
        conn: ConnId,
        command: messages::MonCommand,
        tid: u64,
        fx: &mut Fx,
    ) {
        let outcome = self.run_command(now, conn, &command);
        let reply =
            outcome.unwrap_or_else(|f| Reply { code: f.code, status: f.status, data: vec![] });
        let ack = messages::MonCommandAck {
            version: self.services.osd.epoch().0 as u64,
            result: reply.code,
            status: reply.status,
            cmd: command.cmd,
            output: bytes::Bytes::from(reply.data).into(),
        };
        self.answer(now, conn, ack.into_message(tid), fx);
    }

    fn run_command(
        &mut self,
        now: Now,
        conn: ConnId,
        command: &messages::MonCommand,
    ) -> commands::Outcome {
        use commands::errno::EINVAL;
        let args = Args::parse(&command.cmd)
            .ok_or_else(|| Failure::new(EINVAL, "command not understood"))?;
        if args.prefix() == "get_command_descriptions" {
            return Ok(Reply::data(commands::table::descriptions().to_string()));
        }
        let spec = commands::table::find(args.prefix(), |a| args.has(a))
            .ok_or_else(|| Failure::new(EINVAL, "command not known"))?;
        let session = &self.sessions[&conn];
        let (outcome, lines) = match session.check_command(spec, &args) {
            Err(denied) => (Err(denied), vec![audit::denied(session, spec, &args)]),
            Ok(()) => {
                let outcome = self.run_allowed(now, conn, spec, &args, command.input.to_bytes());
                let lines = audit::ran(&self.sessions[&conn], spec, &args, &outcome);
                (outcome, lines)
            }
        };
        let Services { log, mon, .. } = &mut self.services;
        lines.into_iter().for_each(|line| log.audit(now.wall, (&mon.name, mon.rank()), line));
        outcome
    }

    fn run_allowed(
        &mut self,
        now: Now,
        conn: ConnId,
        spec: &commands::table::Spec,
        args: &Args,
        input: bytes::Bytes,
    ) -> commands::Outcome {
        if args.prefix() == commands::mon::STATE {
            return Ok(Reply::data(self.log.snapshot().to_vec()));
        }
        if args.prefix() == "osd down" && self.services.catch_up.is_waiting() {
            return stale_store::give_up(&mut self.services, args);
        }
        let caller = self.sessions[&conn].peer.auth_name.clone();
        let mut cx = Cx { now, services: &mut self.services, caller: &caller, input };
        spec.execute(&mut cx, args)
    }

    fn on_log(&mut self, now: Now, conn: ConnId, log: messages::Log, fx: &mut Fx) {
        if !self.sessions[&conn].may_write("log") {
            return;
        }
        let (last, channel) =
            log.entries.last().map_or((0, String::new()), |e| (e.seq, e.channel.clone()));
        for entry in log.entries {
            self.services.log.add(entry);
        }
        let ack = messages::LogAck { fsid: self.services.mon.map.fsid, last, channel };
        self.answer(now, conn, ack.into_message(0), fx);
    }

    fn send_held(&mut self, now: Now, conn: ConnId, held: Held, fx: &mut Fx) {
        let epoch = self.services.osd.epoch();
        let msg = match held {
            Held::Done(number) => return self.on_done(now, conn, number, fx),
            Held::Message(msg) => msg,
            Held::PoolOp { result, data: response, tid } => {
                let fsid = self.services.mon.map.fsid;
                messages::PoolOpReply { fsid, result, epoch, response }.into_message(tid)
            }
            Held::MarkedDown { osd, tid } => {
                messages::internal::MarkDownAck { osd, epoch }.into_message(tid)
            }
        };
        self.send(now, conn, msg, fx);
    }

    fn on_persisted(
        &mut self,
        now: Now,
        id: u64,
        result: Result<(), types::node::IoError>,
        fx: &mut Fx,
    ) {
        let written = self.log.persisted(now.mono, id, result, fx);
        self.after_log(now, written, fx);
    }

    /// Takes what the log has committed, and says what it has to say.
    fn after_log(&mut self, now: Now, result: Result<(), LogError>, fx: &mut Fx) {
        if let Err(e) = result {
            return self.fail(e.to_string(), fx);
        }
        if self.log.take_replaced() {
            self.on_state_replaced(now, fx);
        }
        let entries = self.log.take_entries();
        let is_news = !entries.is_empty();
        for entry in entries {
            self.on_entry(now, entry, fx);
        }
        if is_news {
            self.publish(now, fx);
        }
        match self.log.take_outcome() {
            Some(Proposal::Committed) => {
                for (conn, held) in std::mem::take(&mut self.in_flight) {
                    self.send_held(now, conn, held, fx);
                }
            }
            Some(Proposal::Lost) => self.take_back(),
            None => {}
        }
        for (name, message) in self.log.take_messages() {
            self.send_to_peer(now, &name, message.into_message(0), fx);
        }
        if is_news {
            self.release_answers(now, fx);
            self.review_members(now, fx);
        }
        if self.services.auth.is_ready() {
            for input in std::mem::take(&mut self.early) {
                self.on_connection(now, input, fx);
            }
        }
    }

    fn on_entry(&mut self, now: Now, entry: Entry, fx: &mut Fx) {
        let secrets_before = self.service_secrets();
        if let Err(e) = self.services.apply(&entry.changes) {
            return self.fail(e.to_string(), fx);
        }
        if catch_up::skips_ahead(&entry.changes) {
            self.reload_services(now, fx);
        }
        self.push_secrets(now, secrets_before, fx);
        if self.log.leads(now.mono) {
            self.services.osd.finish_boots(now);
            self.note_remarks(now);
        }
    }

    /// What was edited becomes one entry.
    fn write_entry(&mut self, now: Now, fx: &mut Fx) {
        let members = self.services.mon.take_members(self.log.members());
        match self.services.stage(now.wall) {
            Err(e) => self.fail(e.to_string(), fx),
            Ok(changes) if changes.is_empty() && members.is_none() => {
                for (conn, held) in std::mem::take(&mut self.held) {
                    self.send_held(now, conn, held, fx);
                }
            }
            Ok(changes) => {
                self.in_flight = std::mem::take(&mut self.held);
                let proposed = self.log.propose(now.mono, changes, members, fx);
                self.after_log(now, proposed, fx);
            }
        }
    }

    /// Nothing may be assumed any more: stop, the store has the truth.
    fn fail(&mut self, text: String, fx: &mut Fx) {
        self.stopping = true;
        self.log_line(LogLevel::Error, text, fx);
        fx.push(Effect::Exit { code: 1 });
    }

    fn on_connection(&mut self, now: Now, input: Input<()>, fx: &mut Fx) {
        self.probes.on_input(now.mono, &input, fx);
        let mut events = Vec::new();
        let auth = &mut self.services.auth;
        auth.set_time(now);
        if let Some(Input::Tick) = self.messenger.handle(now, input, auth, &mut events, fx)
            && now.mono >= self.next_tick
        {
            self.on_tick(now, fx);
        }
        for event in events {
            self.on_event(now, event, fx);
        }
    }
}

mod callers;
mod command;
mod files;
mod forwarder;
mod osd_messages;
mod pacer;
mod peers;
mod pool_ops;
mod probes;
mod publisher;
mod reads;
mod reports;
mod spread;
mod stale_store;
mod tickets;
mod usage;
mod volumes;

impl Node for Monitor {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Fx) {
        if self.stopping || self.leaving && !matches!(input, Input::Persisted { .. }) {
            return;
        }
        match input {
            Input::Start => self.on_start(now, fx),
            Input::Persisted { id, result } => self.on_persisted(now, id, result, fx),
            Input::Stop => {
                self.leaving = true;
                self.services.stats.on_stop();
            }
            // The others of a quorum have to come in first.
            accepted @ Input::Accepted { .. }
                if !self.services.auth.is_ready() && self.log.is_alone() =>
            {
                self.early.push(accepted);
            }
            input => {
                let Some(input) = self.hold_proof(now, input) else { return };
                let is_tick = matches!(input, Input::Tick);
                self.on_connection(now, input, fx);
                if is_tick {
                    let ticked = self.log.on_tick(now.mono, fx);
                    self.after_log(now, ticked, fx);
                }
            }
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        if self.started && !self.stopping {
            self.review_role(now, fx);
            self.answer_reads(now, fx);
            self.send_barrier(now, fx);
            self.send_reports(now, fx);
            self.probe_daemons(now, fx);
        }
        self.spread_maps(now, fx);
        self.send_orders(now, fx);
        // A member of a quorum leaves nothing behind that the others lack.
        let may_leave = self.leaving && !self.log.is_alone();
        if self.stopping || !self.log.is_idle() && !may_leave {
            return;
        }
        let leads = self.started && self.log.leads(now.mono) && !may_leave;
        if leads && self.log.is_idle() {
            self.follow_clock(now);
            self.record_moves(now);
        }
        // A new leader begins when its term is committed, which shows that it has everything.
        if leads && !self.leaving && self.services.mon.leads() {
            self.queue_forwarded(now);
            self.run_queue(now, fx);
            self.bury_osds(now);
            self.review_file_systems(now);
            self.run_relay(now, fx);
        }
        if leads && self.log.is_idle() && self.services.has_staged() {
            self.write_entry(now, fx);
        }
        if self.leaving && !self.stopping && (self.log.is_idle() || may_leave) {
            self.stopping = true;
            fx.push(Effect::Exit { code: 0 });
        }
    }

    fn next_deadline(&self) -> Instant {
        if self.stopping || self.leaving {
            Instant::NEVER
        } else {
            let own = self.next_tick.min(self.spread.next_deadline()).min(self.reports_deadline());
            let own = own.min(self.probes.next_deadline());
            self.messenger.next_deadline().min(own).min(self.log.next_deadline())
        }
    }
}
