//! One core of an OSD as a [`Node`]: its sessions, its store shards and their PGs. Start with
//! [`OsdNode::new`]. Core 0 also talks to the monitor and keeps watch over the other
//! OSDs for all cores ([`leader`]).
//!
//! A connection to the OSD's address lands on any core; what is meant for a PG on another one hops
//! there, and the answer hops back. Our own clients and OSDs know where each core listens, and need none:
//! each core dials those cores of other OSDs that its PGs have to do with.

mod access;
mod admin;
mod agenda;
mod clients;
mod control;
mod core;
mod device;
mod fetch;
mod hop;
mod intake;
pub mod leader;
mod lifelines;
mod log_queue;
mod map_requests;
mod options;
mod peers;
mod placed;
mod pulse;
mod receipts;
mod revocations;
mod route;
mod shares;
mod stats;
#[cfg(test)]
mod tests;
mod transports;
mod undecodable;

use self::core::Core;
use crate::auth::OsdAuth;
use crate::context::Out;
use crate::map::{Answered, MapHistory, View};
use crate::observe::{HopCounts, Turns};
use crate::scheduler::Scheduler;
use crate::shard::Shard;
use crate::watch::WatchMessage;
use agenda::{Agenda, Inputs};
use clients::{Came, Clients};
pub use hop::OsdHop;
use hop::{FromLeader, ToLeader};
use leader::Leader;
use leader::misplaced::StoredPg;
use map_requests::MapRequests;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::required::Required;
use messenger::messages::config_changes::ConfigChanges;
use messenger::table::{Event, Limits, Messenger, MessengerConfig};
use peers::Peers;
use seastore::sharing::{Broker, ToBroker, ToShard};
use seastore::{IoCompletion, StoreConfig, Superblock};
use shares::Work;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use twox_hash::XxHash64;
use types::node::{
    ConnId, CoreId, Effect, Input, LogLevel, Node, ReceiveMemory, StageProbes, Transports,
    WriteMemory,
};
use types::options::{By, Settings};
use types::shard::core_of;
use types::time::Now;
use types::{EntityAddrVec, EntityName, Epoch, Instant};

/// Between two looks at what is due, while something is under way and while nothing is.
const TICK_BUSY: Duration = Duration::from_millis(250);
const TICK_IDLE: Duration = Duration::from_secs(2);
/// The process's exit code after the device failed.
pub const EXIT_DEVICE_FAILED: i32 = 1;

/// Where an OSD listens in one network: as [`OsdConfig::addrs`] and [`OsdConfig::core_addrs`].
#[derive(Debug, Clone)]
pub struct Addresses {
    pub shared: EntityAddrVec,
    pub of_cores: Vec<EntityAddrVec>,
}

#[derive(Debug, Clone)]
pub struct OsdConfig {
    pub superblock: Superblock,
    /// Where this OSD listens and what the map shows: one msgr2 address.
    pub addrs: EntityAddrVec,
    /// By core: where only this core listens. Our own clients are told, and dial the core that serves
    /// a PG. The same as `addrs` where there is one core.
    pub core_addrs: Vec<EntityAddrVec>,
    /// Where other OSDs dial this one, if they have a network of their own.
    pub cluster: Option<Addresses>,
    pub monitors: Vec<EntityAddrVec>,
    /// Key of `osd.N`; `None`: the cluster runs without authentication.
    pub key: Option<CryptoKey>,
    /// What is asked of clients' connections, and of those between OSDs.
    pub required: Required,
    pub core: CoreId,
    /// Cores of this OSD; not more than the superblock's store shards.
    pub cores: u16,
    /// Different at every start and for every core.
    pub seed: [u8; 32],
    pub hostname: String,
    pub version: String,
    /// Device class for CRUSH, set by the monitor if this OSD has none; empty: none.
    pub device_class: String,
    /// The block device of the store, `/dev/nvme0n1`, for those who look at the host; empty: a file.
    pub device_node: String,
    pub limits: Limits,
    /// The most metadata that a store shard keeps in memory, bytes. `osd_memory_target` may allow less.
    pub store_cache_bytes: usize,
    /// See [`StoreConfig::miss_one_in`]; 0 but in tests and the simulator.
    pub store_miss_one_in: u32,
    /// Tell the device about segments that become free.
    pub store_discard: bool,
    /// What ceph.conf says for this OSD, by names in the form `osd_op_history_size`.
    pub options: BTreeMap<String, String>,
}

pub struct OsdNode {
    core: Core,
    leader: Option<Box<Leader>>,
    intake: intake::Intake,
    placed: placed::Placed,
    log_queue: log_queue::LogQueue,
    answered: Answered,
    /// Epochs were skipped because a map could not be read.
    gap_next: bool,
    /// The shards have had a map besides the stored one.
    has_applied_map: bool,
    /// The OSD counts as booted only if it came up in this epoch or later: after skipped epochs, and after a reload.
    boot_from: Epoch,
    shards: Vec<Shard>,
    device: device::Device,
    pulse: pulse::PulseMeter,
    /// On core 0: moves free segments between the store shards of all cores.
    broker: Option<Broker>,
    options: options::Options,
    scheduler: Scheduler<Work>,
    receipts: receipts::Receipts,
    commands: admin::Commands,
    bench: Option<admin::Benching>,
    clients: Clients,
    hops: HopCounts,
    turns: Turns,
    peers: Peers,
    lifelines: lifelines::Lifelines,
    /// Where the driver has more than TCP.
    transports: Option<Rc<dyn Transports>>,

    agenda: Agenda,
    /// Of this turn.
    map_requests: MapRequests,
    outs: Vec<Out>,
    events: Vec<Event>,
    stats: stats::Reporter,
}

pub(crate) type Fx = Vec<Effect<OsdHop>>;

pub(super) fn log(fx: &mut Fx, level: LogLevel, text: String) {
    fx.push(Effect::Log { level, text });
}

impl OsdNode {
    /// `config.core` takes every `config.cores`-th store shard, beginning with its own number.
    pub fn new(config: OsdConfig) -> Self {
        let sb = &config.superblock;
        let me = sb.osd;
        assert!(config.cores > 0 && config.cores <= sb.shards, "a core has at least one shard");
        let nonce = u64::from_le_bytes(config.seed[24..].try_into().expect("8 bytes of 32"));
        let mine = (config.core.0..sb.shards).step_by(config.cores as usize);
        let shards_on_core = mine.len() as u16;
        let shards = mine
            .map(|shard| {
                let store = StoreConfig {
                    cache_bytes: config.store_cache_bytes,
                    miss_one_in: config.store_miss_one_in,
                    discard: config.store_discard,
                    shards_on_core,
                    brokered: true,
                    ..StoreConfig::new(*sb, shard, nonce)
                };
                Shard::new(me, store)
            })
            .collect();
        let mut m = MessengerConfig::new(EntityName::osd(me), config.addrs.clone());
        m.features_required_of_clients = types::features::REQUIRED_OF_CLIENTS;
        m.limits = config.limits.clone();
        m.modes_to_service = config.required.modes.cluster.clone();
        m.also_at = config.core_addrs.get(config.core.0 as usize).cloned().unwrap_or_default();
        if let Some(cluster) = &config.cluster {
            let own =
                cluster.of_cores.get(config.core.0 as usize).into_iter().chain([&cluster.shared]);
            m.also_at.0.extend(own.flat_map(|addrs| addrs.0.clone()));
        }
        let leader = (config.core.0 == 0).then(|| Box::new(Leader::new(&config)));
        let mut node = Self {
            leader,
            intake: intake::Intake::default(),
            placed: placed::Placed::new(me),
            log_queue: log_queue::LogQueue::default(),
            answered: Answered::default(),
            gap_next: false,
            has_applied_map: false,
            boot_from: Epoch(0),
            shards,
            device: Default::default(),
            pulse: Default::default(),
            broker: (config.core.0 == 0).then(|| Broker::new(config.superblock)),
            scheduler: Scheduler::new(XxHash64::oneshot(0, &config.seed)),
            options: options::Options::default(),
            receipts: receipts::Receipts::default(),
            commands: admin::Commands::default(),
            bench: None,
            clients: Clients::default(),
            hops: HopCounts::default(),
            turns: Turns::default(),
            peers: Peers::default(),
            lifelines: Default::default(),
            transports: None,
            agenda: Agenda::default(),
            map_requests: MapRequests::default(),
            outs: Vec::new(),
            events: Vec::new(),
            stats: stats::Reporter::new(),
            core: Core {
                me,
                messenger: Messenger::new(m, config.seed),
                auth: OsdAuth::new(config.required.clone()),
                history: MapHistory::default(),
                view: None,
                settings: Settings::new(By::OSD, &config.options),
                device_failed: false,
                host: [maps::KermesRelease::own_metadata()].into(),
                tick_at: Instant::NEVER,
                undecodable: Default::default(),
                config,
            },
        };
        node.follow_settings();
        node
    }

    /// Sets what `ceph osd metadata` shows about the host.
    pub fn describe_host(&mut self, metadata: BTreeMap<String, String>) {
        self.core.host.extend(metadata);
    }
    /// For the simulator, whose objects are small.
    pub fn set_erasure_tuning(&mut self, tuning: crate::backend::Tuning) {
        self.shards.iter_mut().for_each(|shard| shard.tune_backends(tuning));
    }
    /// For the simulator: each store shard refuses the transaction of a PG with this number as if it were full.
    pub fn refuse_transaction(&mut self, number: u32) {
        self.shards.iter_mut().for_each(|shard| shard.shared.store.refuse_in = number);
    }
    /// Of the newest map that this core has.
    pub fn epoch(&self) -> Epoch {
        self.core.history.epoch()
    }
    /// What is known of PGs of this core that are not clean, a text for each.
    pub fn unclean_pgs(&self) -> Vec<String> {
        let Some(view) = &self.core.view else { return Vec::new() };
        self.shards.iter().flat_map(|shard| shard.unclean_pgs(view)).collect()
    }

    /// For the simulator: what each PG that is `down` waits for.
    pub fn down_pgs(&self) -> impl Iterator<Item = crate::pg::Awaited> {
        let pgs = self.shards.iter().flat_map(|shard| shard.shared.pgs.values());
        pgs.filter_map(|slot| slot.awaited())
    }

    fn on_start(&mut self, now: Now, fx: &mut Fx) {
        self.answered = Answered::since(now.mono);
        self.core.tick_at = now.mono + TICK_BUSY;
        self.stats.request_at(now.mono + Duration::from_secs(1));
        for slot in 0..self.shards.len() {
            self.shards[slot].mount(&mut self.outs);
            self.perform(now, slot, fx);
        }
    }

    /// Performs what shard `slot` asked for.
    #[inline]
    pub(super) fn perform(&mut self, now: Now, slot: usize, fx: &mut Fx) {
        if !self.outs.is_empty() {
            self.perform_outs(now, slot, fx);
        }
    }

    #[inline(never)]
    fn perform_outs(&mut self, now: Now, slot: usize, fx: &mut Fx) {
        let mut outs = std::mem::take(&mut self.outs);
        for out in outs.drain(..) {
            if self.core.device_failed {
                break;
            }
            self.agenda.note(Inputs::of_out(&out));
            match out {
                Out::Store(effect) => self.device.submit(now.mono, effect.into_effect(slot), fx),
                Out::Reply(op) => {
                    if let Some(ticket) = op.origin.ticket {
                        if op.reply.result < 0 {
                            self.receipts.add(now.mono, &op, self.scheduler.in_bytes_of(ticket));
                        }
                        self.scheduler.finish(ticket, Some(op.reply.bytes()));
                    }
                    self.reply(now, op, fx)
                }
                Out::TailReply { reqid, reply } => {
                    self.clients.reply_by_name(&mut self.core, now, reqid, *reply, fx)
                }
                Out::Dropped { origin } => {
                    origin
                        .ticket
                        .into_iter()
                        .for_each(|ticket| self.scheduler.finish(ticket, None));
                    self.clients.dropped(&mut self.core, origin, fx)
                }
                Out::IntervalEnded(pg) => self.drop_waiting_of_pg(now, slot, pg, fx),
                Out::Reset { core, conn } => {
                    self.clients.reset_on(&mut self.core, (core, conn), fx)
                }
                Out::Peer { to, pg, message } => {
                    self.peers.send(&mut self.core, now, to, pg, &message, fx)
                }
                Out::Answer { conn, message } => self.core.messenger.send(now, conn, &*message, fx),
                Out::ScrubSlot { to, message } => {
                    self.route_scrub_slot(now, self.core.me, to, message, fx)
                }
                Out::Fetch { request, source, ops } => {
                    self.fetch(now, slot, request, source, ops, fx)
                }
                Out::Background { class, bytes, step } => {
                    self.scheduler.push_step(now.mono, class, bytes, Work::Step(slot, step))
                }
                Out::StateChanged => self.stats.request_soon(),
                Out::Alive(epoch) => {
                    self.map_requests.up_thru = self.map_requests.up_thru.max(Some(epoch))
                }
                Out::PgTemp { pg, acting } => drop(self.map_requests.pg_temp.insert(pg, acting)),
                Out::Mounted(report) => self.on_mounted(now, slot, report, fx),
                Out::Misplaced(pg) => self.on_misplaced(pg, fx),
                Out::Unloaded => self.core.view.iter_mut().for_each(|view| view.booted = false),
                Out::Reloaded => self.boot_again(now, self.epoch().next(), fx),
                Out::Failed(e) => {
                    let (me, shard) = (self.core.me, self.shards[slot].index());
                    let text = format!("osd.{me} cannot continue: store shard {shard}: {e}");
                    log(fx, LogLevel::Error, text);
                    self.on_device_failed(now, fx);
                }
                Out::Alarm(text) => log(fx, LogLevel::Error, text),
                Out::Undecodable { pg, from, error } => {
                    let what = format_args!("pg {pg}: a message from osd.{from}");
                    self.core.undecodable.report(now.mono, what, &error, fx)
                }
                Out::Watch(WatchMessage { to, message }) if self.core.is_core(to.core) => {
                    self.clients.tell_watcher(&mut self.core, now, to.conn, message, fx)
                }
                Out::Watch(WatchMessage { to, message }) => {
                    let msg = OsdHop::Watch { conn: to.conn, message: Box::new(message) };
                    fx.push(Effect::Hop { to: to.core, msg })
                }
            }
        }
        self.outs = outs;
    }

    fn on_mounted(&mut self, now: Now, slot: usize, report: seastore::MountReport, fx: &mut Fx) {
        let text = format!(
            "store shard {} mounted: {} objects, {} journal records, {} pgs",
            self.shards[slot].index(),
            report.objects,
            report.records,
            self.shards[slot].shared.pgs.len()
        );
        log(fx, LogLevel::Info, text);
        if !self.shards.iter().all(Shard::is_mounted) {
            return;
        }
        let space = stats::space_of(&self.shards);
        let mut pgs = Vec::new();
        for shard in &self.shards {
            let stored = |(pg, bits)| StoredPg { pg, bits, shard: shard.index() };
            pgs.extend(shard.shared.store.collections().map(stored));
        }
        if self.core.is_leader() {
            self.on_core_mounted(now, CoreId(0), space, pgs, fx);
        } else {
            fx.push(ToLeader::Mounted { space, pgs }.hop());
        }
    }

    fn on_io(&mut self, now: Now, slot: usize, done: IoCompletion, fx: &mut Fx) {
        if let Some(shard) = self.shards.get_mut(slot) {
            shard.on_io(now, self.core.view.as_ref(), done, &mut self.outs);
        }
        self.perform(now, slot, fx);
    }

    /// Runs `f` on each shard and performs what it asks for.
    pub(super) fn each_shard(
        &mut self,
        now: Now,
        fx: &mut Fx,
        mut f: impl FnMut(&mut Shard, Now, &View, &mut Vec<Out>),
    ) {
        let Some(view) = self.core.view.clone() else { return };
        for slot in 0..self.shards.len() {
            f(&mut self.shards[slot], now, &view, &mut self.outs);
            self.perform(now, slot, fx);
        }
    }

    /// Takes the messenger's events. A message stays where it is until it is decoded.
    #[inline]
    fn on_events(&mut self, now: Now, fx: &mut Fx) {
        let mut events = std::mem::take(&mut self.events);
        for mut event in events.drain(..) {
            self.agenda.note(Inputs::of_event(&event));
            match event {
                Event::Message { conn, ref mut msg, charge, since } if !self.is_monitor(conn) => {
                    self.on_message(now, conn, msg, Came { charge, since }, fx)
                }
                _ => self.on_event(now, event, fx),
            }
        }
        self.events = events;
    }

    fn is_monitor(&self, conn: ConnId) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.mon.has_session(conn))
    }

    /// Takes an event of a session, or a message of the monitor.
    fn on_event(&mut self, now: Now, event: Event, fx: &mut Fx) {
        let event = self.leader_event(now, event, fx);
        match event.filter(|_| !self.core.device_failed) {
            Some(Event::Ready { conn, peer, .. }) => self.on_ready(now, conn, *peer, fx),
            Some(Event::Closed { conn, why }) => {
                self.clients.forget(conn);
                self.report_exit(now, conn, &why, fx);
                let refusing = self.peers.on_closed(&mut self.core, now, conn, why, fx);
                if let Some((heartbeats, mut links)) =
                    self.leader.as_mut().map(|leader| leader.watch(&mut self.peers))
                {
                    heartbeats.on_closed(conn);
                    if let Some(osd) = refusing {
                        heartbeats.on_refused(&mut self.core, &mut links, now, osd, fx);
                    }
                }
            }
            Some(Event::Message { .. }) => unreachable!("the leader takes the monitor's messages"),
            Some(Event::Reset { .. } | Event::AuthFailed { .. }) | None => {}
        }
    }

    pub(super) fn on_options(&mut self, now: Now, changes: ConfigChanges) {
        let rules = self.options.apply(changes);
        self.core.settings.follow(&self.options.settings());
        self.follow_settings();
        self.follow_rules(now, rules);
    }

    fn on_hop(&mut self, now: Now, from: CoreId, msg: OsdHop, fx: &mut Fx) {
        match msg {
            // Of a device that failed, too, people want to know more.
            OsdHop::Ask { id, question } => self.on_ask(now, from, id, question, fx),
            OsdHop::Observed { id, part } => self.on_observed(now, id, *part, fx),
            OsdHop::EndReads => {
                self.send_last_counts(now, fx);
                self.shards.iter_mut().for_each(Shard::end_reads);
                fx.push(Effect::Hop { to: from, msg: OsdHop::ReadsEnded });
            }
            OsdHop::ReadsEnded => {
                if let Some(leader) = &mut self.leader {
                    leader.on_reads_ended(&mut self.core, now, &self.shards, fx);
                }
            }
            _ if self.core.device_failed => {}

            OsdHop::ClientOp(op) => self.run_op(now, op, fx),
            OsdHop::Reply(op) => self.reply(now, op, fx),
            OsdHop::Peer { from, mut message } => {
                self.on_peer_message(now, from, None, &mut message, fx)
            }
            OsdHop::Dropped { origin } => self.clients.dropped(&mut self.core, origin, fx),
            OsdHop::Limited { origin } => self.clients.on_limited(&mut self.core, origin, fx),
            OsdHop::Reset { conn } => self.clients.reset(&mut self.core, conn, fx),
            OsdHop::Watch { conn, message } => {
                self.clients.tell_watcher(&mut self.core, now, conn, *message, fx)
            }
            OsdHop::Closed(closed) => self.on_closed(now, from, &closed),
            OsdHop::ScrubSlot { from, to, message } => {
                self.route_scrub_slot(now, from, to, message, fx)
            }
            OsdHop::DeviceFailed => self.on_device_failed(now, fx),
            OsdHop::ToLeader(msg) => self.on_hop_to_leader(now, from, *msg, fx),
            OsdHop::FromLeader(msg) => self.on_hop_from_leader(now, *msg, fx),
        }
    }

    fn on_hop_to_leader(&mut self, now: Now, from: CoreId, msg: ToLeader, fx: &mut Fx) {
        let leader = self.leader.as_deref_mut().expect("only core 0 gets what is for the leader");
        match msg {
            ToLeader::Mounted { space, pgs } => self.on_core_mounted(now, from, space, pgs, fx),
            ToLeader::Misplaced(pg) => self.on_misplaced(pg, fx),
            ToLeader::Broker { shard, message } => {
                _ = self.route_to_broker(now, shard, *message, fx)
            }
            ToLeader::PeerMaps(message) => self.on_peer_maps(now, message, fx),
            ToLeader::Asked { conn, osd, beat } => {
                leader.lag.on_peer_epoch(&mut self.core, now, from, conn, beat.epoch, fx);
                let beat = self.confirm(now, osd, beat);
                fx.push(FromLeader::Answer { conn, beat }.hop_to(from));
            }
            ToLeader::Neighbours(osds) => leader.heartbeats.set_neighbours(from, osds),
            ToLeader::MapRequests(requests) => {
                leader.on_map_requests(&mut self.core, now, requests, fx)
            }
            ToLeader::BootAgain(epoch) => self.boot_again(now, epoch, fx),
            ToLeader::Withdrawn(up_from) => leader.sickness.on_withdrawn(now.mono, up_from),
            ToLeader::Pulse(pulse) => leader.on_pulse(&self.core, now, from, *pulse, fx),
            ToLeader::DeviceDrained(drained) => leader.sickness.probe.on_drained(drained),
            ToLeader::Stats { pgs, core, images } => {
                self.on_core_stats(now, from, pgs, core, images, fx)
            }
            ToLeader::ToMonitor(message) => self.send_to_monitor(now, message, fx),
        }
    }

    fn on_hop_from_leader(&mut self, now: Now, msg: FromLeader, fx: &mut Fx) {
        match msg {
            FromLeader::Broker { shard, message } => _ = self.route_to_shard(shard, message, fx),
            FromLeader::StoredMap(bytes) => self.on_stored_map(&bytes, fx),
            FromLeader::Maps(message, answered) => {
                self.answered = *answered;
                self.on_maps_message(now, &message, fx)
            }
            FromLeader::AskForMaps { conn } => {
                leader::relay::ask_for_maps(&mut self.core, now, conn, fx)
            }
            FromLeader::Credentials(auth) => self.peers.credentials = Some(*auth),
            FromLeader::Secrets(reply) => {
                revocations::review(&mut self.clients, &mut self.core, &reply, fx);
                self.core.auth.take(&reply);
            }
            FromLeader::Revocations(list) => {
                revocations::apply(&mut self.clients, &mut self.core, list, fx)
            }
            FromLeader::Purged(purged) => {
                self.shards.iter_mut().for_each(|shard| shard.on_purged(&purged))
            }
            FromLeader::Lease(until) => self.on_lease(now, until, fx),
            FromLeader::Scrub(order) => self.order_scrubs(now, &order, fx),
            FromLeader::Force(order) => self.force_recovery(now, &order, fx),
            FromLeader::Options(changes) => self.on_options(now, changes),
            FromLeader::Answer { conn, beat } => self.answer(now, conn, beat, fx),
            FromLeader::Withdraw(up_from) => {
                self.boot_again(now, up_from.next(), fx);
                fx.push(ToLeader::Withdrawn(up_from).hop());
            }
            FromLeader::HoldDevice(probe) => self.device.hold(now.mono, probe),
            FromLeader::ReleaseDevice => self.device.release(now.mono, fx),
            FromLeader::Grants(grants) => self.scheduler.on_grants(now.mono, grants),
            FromLeader::CountsAck(id) => self.on_counts_ack(now, id, fx),
        }
    }

    /// From now on this core acknowledges nothing, and core 0 tells the others and the monitor.
    fn on_device_failed(&mut self, now: Now, fx: &mut Fx) {
        self.agenda.note(Inputs::Other);
        if std::mem::replace(&mut self.core.device_failed, true) {
            return;
        }
        if let Some(leader) = &mut self.leader {
            self.core.to_others(fx, || OsdHop::DeviceFailed);
            leader.go_down(&mut self.core, now, EXIT_DEVICE_FAILED, &mut self.shards, fx);
        } else {
            fx.push(Effect::Hop { to: CoreId(0), msg: OsdHop::DeviceFailed });
        }
    }

    /// Whether something waits for a shorter send queue, or has come up after its place in the last end of a turn.
    fn has_work_left(&self) -> bool {
        self.clients.has_work()
            || self.peers.has_backlogs()
            || self.shards.iter().any(Shard::has_work_left)
    }

    /// When a shard wants to go on with what it does beside clients.
    fn shards_wake_at(&self) -> Instant {
        let at = self.shards.iter().map(Shard::wake_at).fold(Instant::NEVER, Instant::min);
        if self.core.device_failed { Instant::NEVER } else { at }
    }

    /// Starts the requests whose turn it is, and has the shards write and acknowledge.
    fn serve_requests(&mut self, now: Now, fx: &mut Fx) {
        if self.clients.has_work() {
            self.run_stalled(now, fx);
            self.send_closed(now, fx);
        }
        self.run_scheduled(now, fx);

        loop {
            for slot in 0..self.shards.len() {
                self.shards[slot].end_of_turn(now, self.core.view.as_ref(), &mut self.outs);
                self.perform(now, slot, fx);
            }
            if !self.send_to_broker(now, fx) {
                break;
            }
        }

        while let Some((conn, charge)) = self.peers.unwritten.pop_written(&self.shards) {
            self.core.messenger.release(conn, charge, fx);
        }
        self.peers.send_backlogs(&mut self.core, now, fx);
        self.scheduler.end_of_turn(now);
        self.request_tokens(now, fx);
    }

    /// The part of a review on which the requests of the same turn depend.
    #[inline(never)]
    fn begin_review(&mut self, now: Now, fx: &mut Fx) {
        self.pass_leases(now, fx);
        if let Some(leader) = &mut self.leader {
            let (device, shard) = (&mut self.device, &mut self.shards[0]);
            leader.sickness.probe.begin_if_due(&self.core, now.mono, device, shard, fx);
        }
    }

    #[inline(never)]
    fn end_review(&mut self, now: Now, fx: &mut Fx) {
        self.intake.end_of_turn();
        self.log_queue.end_of_turn();
        if !self.core.device_failed {
            self.watch_device(now, fx);
            self.review_sickness(now, fx);
            self.send_map_requests(now, fx);
            self.check_bench(now, fx);
            if self.stats.end_of_turn(now.mono) {
                self.core.tick_at = self.core.tick_at.min(now.mono + TICK_BUSY);
            }
        }

        self.agenda.on_reviewed(now.mono, self.reviewed_deadline());
        if self.measures_device() {
            self.agenda.review_next_turn();
        }
    }

    /// Whether a probe or a benchmark has to learn at once when a device request ends.
    fn measures_device(&self) -> bool {
        self.device.is_held()
            || self.bench.is_some()
            || self.leader.as_ref().is_some_and(|leader| leader.sickness.probe.is_running())
    }

    /// The first deadline of the parts on the [`Agenda`].
    #[inline(never)]
    fn reviewed_deadline(&self) -> Instant {
        let mut deadline = (self.log_queue.next_deadline())
            .min(self.intake.next_deadline())
            .min(self.stats.next_deadline());
        if let Some(Leader { mon, heartbeats, .. }) = self.leader.as_deref() {
            deadline = deadline.min(mon.next_deadline()).min(heartbeats.next_deadline());
        }
        if self.core.device_failed {
            return deadline;
        }

        let sickness = self.leader.as_ref().map_or(Instant::NEVER, |l| l.sickness.next_deadline());
        deadline.min(sickness).min(self.device.next_deadline())
    }

    /// Asks all parts on the [`Agenda`], which only builds with debug assertions do in every turn.
    fn is_review_needless(&self) -> bool {
        let has_reports = !self.map_requests.is_empty() || self.stats.is_wanted_soon();
        self.agenda.deadline() == Some(self.reviewed_deadline())
            && (!has_reports || self.core.device_failed)
            && !self.measures_device()
    }

    fn on_tick(&mut self, now: Now, fx: &mut Fx) {
        self.apply_maps(now, fx);
        self.run_log_queue(now, fx);
        self.report_stats(now, fx);
        self.leader_tick(now, fx);
        if now.mono >= self.shards_wake_at() {
            self.each_shard(now, fx, |shard, now, view, out| shard.on_wake(now, view, out));
        }
        if now.mono < self.core.tick_at {
            return;
        }
        if self.core.device_failed {
            self.core.tick_at = now.mono + TICK_BUSY;
            return;
        }
        self.peers_tick(now, fx);
        self.receipts.on_tick(now.mono);
        self.each_shard(now, fx, |shard, now, view, out| shard.on_tick(now, view, out));
        let active = |s: &Shard| {
            s.shared.pgs.values().all(|p| p.is_settled()) && s.shared.tasks.exchanges().is_empty()
        };
        let quiet =
            self.core.booted() && self.shards.iter().all(active) && !self.peers.any_waiting();
        self.core.tick_at = now.mono + if quiet { TICK_IDLE } else { TICK_BUSY };
    }
}

/// The broker of free segments runs on core 0, and serves the store shards of all cores. docs/design/0003-seastore.md#shared-segments
impl OsdNode {
    /// Passes on what this core's shards have for the broker. Returns whether one of them has got an
    /// answer at once, and so needs another end of turn.
    pub(super) fn send_to_broker(&mut self, now: Now, fx: &mut Fx) -> bool {
        let mut answered = false;
        for slot in 0..self.shards.len() {
            while let Some(message) = self.shards[slot].store_mut().take_broker_message() {
                answered |= self.route_to_broker(now, self.shards[slot].index(), message, fx);
            }
        }
        answered && !self.core.device_failed
    }

    /// Returns whether a shard of this core has got a message in response.
    pub(super) fn route_to_broker(
        &mut self,
        now: Now,
        shard: u16,
        message: ToBroker,
        fx: &mut Fx,
    ) -> bool {
        let Some(broker) = &mut self.broker else {
            fx.push(ToLeader::Broker { shard, message: Box::new(message) }.hop());
            return false;
        };
        let mut out = Vec::new();
        if let Err(conflict) = broker.on_message(shard, message, &mut out) {
            let text = format!(
                "osd.{} cannot continue: {conflict}; run `kermes store fsck`",
                self.core.me
            );
            log(fx, LogLevel::Error, text);
            self.on_device_failed(now, fx);
        }
        let mut delivered = false;
        for (shard, message) in out {
            delivered |= self.route_to_shard(shard, message, fx);
        }
        delivered
    }

    /// Returns whether the shard is on this core.
    pub(super) fn route_to_shard(&mut self, shard: u16, message: ToShard, fx: &mut Fx) -> bool {
        let to = CoreId(core_of(shard, self.core.config.cores));
        if self.core.is_core(to) {
            let slot = (shard / self.core.config.cores) as usize;
            self.shards[slot].store_mut().on_broker_message(message);
        } else {
            fx.push(FromLeader::Broker { shard, message }.hop_to(to));
        }
        self.core.is_core(to)
    }
}

impl Node for OsdNode {
    type Hop = OsdHop;
    const MEASURES_TURNS: bool = true;

    fn use_memory(&mut self, memory: Rc<dyn WriteMemory>) {
        self.shards.iter_mut().for_each(|shard| shard.store_mut().use_memory(memory.clone()));
    }

    fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.core.messenger.use_receive_memory(memory);
    }

    fn use_probes(&mut self, probes: Rc<dyn StageProbes>) {
        self.shards
            .iter_mut()
            .for_each(|shard| shard.shared.recorder.probes = Some(probes.clone()));
    }

    fn use_transports(&mut self, transports: Rc<dyn Transports>) {
        self.transports = Some(transports);
    }

    fn handle(&mut self, now: Now, input: Input<OsdHop>, fx: &mut Fx) {
        match &input {
            Input::Received { buf, .. } => self.pulse.network_bytes += buf.len() as u64,
            Input::Sent { bytes, .. } => self.pulse.network_bytes += *bytes as u64,
            Input::ReadDone { io, .. }
            | Input::WriteDone { io, .. }
            | Input::FlushDone { io, .. }
            | Input::ZoneDone { io, .. } => {
                self.device.on_completed(now.mono, *io);
                if let Some(leader) = self.leader.as_mut().filter(|_| !self.core.device_failed) {
                    leader.sickness.probe.on_completed(
                        &self.core,
                        now.mono,
                        *io,
                        &mut self.device,
                        fx,
                    );
                }
            }
            _ => {}
        }
        self.agenda.note(Inputs::of_input(&input));
        let input =
            self.core.messenger.handle(now, input, &mut self.core.auth, &mut self.events, fx);
        if !self.events.is_empty() {
            self.on_events(now, fx);
        }
        let Some(input) = input else { return };
        let input = match IoCompletion::from_input(input) {
            Ok((slot, done)) => return self.on_io(now, slot, done, fx),
            Err(input) => input,
        };
        match input {
            Input::Start => self.on_start(now, fx),
            Input::Hop { from, msg } => self.on_hop(now, from, msg, fx),
            Input::Tick => self.on_tick(now, fx),
            Input::Stop => self.on_stop(now, fx),
            _ => {}
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        if self.agenda.inputs() == Inputs::Sent && !self.has_work_left() {
            return self.agenda.end_turn();
        }

        if !self.core.device_failed {
            if self.agenda.is_review_due(now.mono) {
                self.begin_review(now, fx);
            }
            self.serve_requests(now, fx);
        }
        if self.agenda.is_review_due(now.mono) {
            self.end_review(now, fx);
        } else {
            debug_assert!(self.is_review_needless(), "a request has left work for a review");
        }
        self.agenda.end_turn();
    }

    fn on_turn_measured(&mut self, cpu: Duration) {
        self.turns.add(cpu);
        self.pulse.cpu += cpu;
    }

    fn awaits_sent(&self) -> bool {
        self.has_work_left()
    }

    fn next_deadline(&self) -> Instant {
        let reviewed = self.agenda.deadline().unwrap_or_else(|| self.reviewed_deadline());
        let deadline = reviewed.min(self.core.tick_at).min(self.core.messenger.next_deadline());
        if self.core.device_failed {
            return deadline;
        }
        deadline
            .min(self.scheduler.next_deadline())
            .min(self.pulse.next_deadline(&self.device))
            .min(self.shards_wake_at())
    }
}
