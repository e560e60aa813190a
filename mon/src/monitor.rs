//! The monitor as a [`Node`]: it passes inputs, ticks and committed entries to its parts, in a fixed order.
//!
//! | part | owns |
//! |---|---|
//! | `forwarder` | the requests of this monitor's sessions, until the leader has completed them |
//! | `proposer` | the leader's queue, and the replies that wait for a commit |
//! | `publisher` | subscriptions, and the pace at which OSDs get maps |
//! | `osd_gate` | the OSDs whose maps are not known to be of this monitor's history |
//! | `health` | when health is evaluated and logged |
//! | `listings` | the command whose output takes several turns |
//! | `nvmeof` | the beacons of NVMe-oF gateways, and the commands that wait for them |
//! | `peers` | sessions with the other monitors, and state transfers |
//!
//! The parts share a `context`. `dispatch` follows a request through them to its handler.

mod callers;
mod command;
mod context;
mod dispatch;
mod files;
mod forwarder;
mod health;
mod listings;
mod log_channel;
mod nvmeof;
mod osd_gate;
mod osd_messages;
mod pacer;
mod peers;
mod pool_ops;
mod probes;
mod proposer;
mod publisher;
mod reports;
mod schedules;
mod stale_store;
mod startup;
mod state_transfer;
mod tickets;
mod usage;
mod volumes;

pub use startup::{Config, StartError};

use crate::barrier::{self, Barriers};
use crate::image_table::{surveys::Survey, table::Finding};
use crate::image_usage;
use crate::kv::KvMap;
use crate::log::{Entry, LogError, Proposal};
use crate::log_service::priority;
use crate::mon_service::HostMetadata;
use crate::osd_service::{OsdStoreError, pg_num};
use crate::quorum::history::Gaps;
use crate::services::{Order, Services};
use crate::stretch::leaders::Succession;
use crate::{autoscaler, commands, compat, disk_room, migrate, stretch};
use callers::Request;
use context::{Context, Effects, Maps};
use forwarder::{Forwarder, Role};
use messenger::Message;
use messenger::messages::TypedMessage;
use messenger::messages::internal::kind;
use messenger::messages::quorum::{
    Caller, DiskRoom, Forward, Forwarded, LogMessage, Standing, StateRequest,
};
use messenger::table::Event;
use proposer::{Proposer, Staged};
use std::cmp::Ordering;
use std::net::SocketAddr;
use std::time::Duration;
use types::node::{ConnId, Input, LogLevel, Node};
use types::time::Now;
use types::{DecodeError, EntityKind, EntityName, Instant};

const TICK: Duration = Duration::from_secs(1);
/// A tick that has waited longer for an entry is dropped. Beacons have waited too, so their daemons would seem silent.
const TICK_DELAY_MAX: Duration = Duration::from_secs(3);
/// The pause before deferred work continues, unless an input arrives. The driver serves the sockets in it.
const DEFERRED_PAUSE: Duration = Duration::from_millis(1);
/// A monitor that was removed from the MonMap exits after this long, when its replies in flight have left.
const REMOVAL_DELAY: Duration = Duration::from_secs(1);

pub struct Monitor {
    cx: Context,
    forwarder: Forwarder,
    proposer: Proposer,
    publisher: publisher::Publisher,
    gate: osd_gate::OsdGate,
    /// An OSD at the gate may be able to pass.
    is_gate_due: bool,
    health: health::HealthReporter,
    peers: peers::Peers,
    barriers: Barriers,
    probes: probes::Probes,
    relay: volumes::Relay,
    additions: schedules::Additions,
    revoker: tickets::Revoker,
    nvmeof: nvmeof::Dispatcher,
    listings: listings::Listings,
    pool_ops: pool_ops::PoolOps,
    succession: Succession,
    /// Connections that were accepted before the monitor could authenticate them.
    early: Vec<Input<()>>,
    /// The last turn has left work for the next one.
    has_deferred: bool,
    /// The time of the first tick that has found the current entry in flight.
    postponed_tick: Option<Instant>,
    /// This monitor has dropped requests of others. They repeat those, and it takes them again, only in a new term.
    needs_new_term: bool,
    has_started: bool,
    has_applied_ratios: bool,
    /// The driver has asked the monitor to stop. It commits at most one more entry.
    is_stopping: bool,
    /// When the monitor exits, once it has been removed from the MonMap.
    exit_at: Option<Instant>,
}

impl Monitor {
    /// `store` is everything that [`crate::mkfs()`] and later [`types::node::Effect::Persist`]s wrote.
    pub fn new(config: Config, store: KvMap, seed: [u8; 32]) -> Result<Self, StartError> {
        let cx = Context::new(config, store, seed)?;
        let mut peers = peers::Peers::default();
        let known = cx.services.mon.own_addrs();
        peers.addresses.is_moving =
            known.is_some_and(|known| known.msgr2() != cx.config.addrs.msgr2());
        Ok(Self {
            cx,
            forwarder: Default::default(),
            proposer: Default::default(),
            publisher: Default::default(),
            gate: Default::default(),
            is_gate_due: false,
            health: Default::default(),
            peers,
            barriers: Default::default(),
            probes: Default::default(),
            relay: Default::default(),
            additions: Default::default(),
            revoker: Default::default(),
            nvmeof: Default::default(),
            listings: Default::default(),
            pool_ops: Default::default(),
            succession: Default::default(),
            early: Vec::new(),
            has_deferred: false,
            postponed_tick: None,
            needs_new_term: false,
            has_started: false,
            has_applied_ratios: false,
            is_stopping: false,
            exit_at: None,
        })
    }

    /// Runs a command of the admin socket, and returns the reply as the socket sends it.
    pub fn local_command(&mut self, now: Now, text: &str) -> String {
        self.cx.now = now;
        commands::local::text(command::run_local(&mut self.cx, text))
    }

    /// Has `ceph status` and `ceph mgr services` announce where this monitor serves metrics.
    pub fn announce_metrics(&mut self, addr: SocketAddr) {
        self.cx.services.mon.metrics_addr = Some(addr);
    }

    /// Sets what `ceph mon metadata` shows about this monitor's host, beside its name.
    pub fn describe_host(&mut self, mut metadata: HostMetadata) {
        let Context { config, services, .. } = &mut self.cx;
        if !config.hostname.is_empty() {
            metadata.insert("hostname".into(), config.hostname.clone());
        }
        services.mon.hosts.entry(config.name.clone()).or_default().extend(metadata);
    }

    /// Also looks for the other monitors at these addresses, and admits them from there.
    pub fn seek_peers_at(&mut self, candidates: impl IntoIterator<Item = SocketAddr>) {
        self.peers.addresses.candidates.extend(candidates);
    }

    /// Takes the free space of the store's file system. The driver reports it before the start, and then periodically.
    pub fn on_disk_room(&mut self, now: Now, room: DiskRoom, fx: &mut Effects) {
        self.step(now, fx, |Self { cx, .. }| {
            // The file keeps its free pages for later writes, so only the contents tell whether the store is large.
            let store = room.store.min(cx.log.size_bytes() as u64);
            cx.services.mon.rooms.insert(cx.config.name.clone(), DiskRoom { store, ..room });
            if let Some(why) = disk_room::shortage(&room).filter(|_| !cx.has_exited()) {
                // The leader's health check then explains why this monitor is down.
                peers::report_to_all(cx);
                cx.fail(why);
            }
        });
    }

    /// Whether this monitor leads under a lease, and so has the newest state. Its stored term may have ended long ago.
    pub fn leads(&self, now: Instant) -> bool {
        self.cx.log.leads(now) && self.cx.services.mon.leads()
    }

    /// Whether this monitor leads or hears a leader.
    pub fn has_leader(&self, now: Instant) -> bool {
        self.cx.log.leader(now).is_some()
    }

    /// Whether the driver may carry out tasks and schedules: this monitor leads, and its store is
    /// known not to be an outdated backup.
    pub fn may_work(&self, now: Instant) -> bool {
        let catch_up = &self.cx.services.catch_up;
        self.leads(now) && catch_up.witnesses.is_confirmed() && !catch_up.is_waiting()
    }

    /// Where the driver reports its work on the tasks of `ceph rbd task`.
    pub fn rbd_tasks(&mut self) -> &mut crate::rbd_tasks::Queue {
        &mut self.cx.services.rbd_tasks
    }

    /// The survey of a pool's images that the driver should run now. It has to end it in any case.
    pub fn due_survey(&mut self, now: Now) -> Option<Survey> {
        self.leads(now.mono).then(|| image_usage::due_survey(&mut self.cx.services, now))?
    }

    /// As [`image_usage::on_findings`].
    pub fn on_findings(&mut self, survey: Survey, findings: Vec<Finding>) {
        image_usage::on_findings(&mut self.cx.services, survey, findings);
    }

    /// A survey has ended. If it `has_succeeded`, the driver has passed all its findings.
    pub fn end_survey(&mut self, now: Now, survey: Survey, has_succeeded: bool) {
        self.cx.services.image_usage.surveys.end(now.mono, survey, has_succeeded);
    }

    /// Where the driver reports the schedules whose namespaces or images are gone.
    pub fn orphans(&mut self) -> &mut crate::manager::orphans::Orphans {
        &mut self.cx.services.orphans
    }

    /// Where the driver reports the images of schedules.
    pub fn bindings(&mut self) -> &mut crate::manager::bindings::Bindings {
        &mut self.cx.services.bindings
    }

    /// The scheduled snapshots that the driver is to take and remove now.
    pub fn begin_round(&mut self, now: Now) -> Option<crate::manager::rounds::Round> {
        let may_work = self.may_work(now.mono);
        let s = &mut self.cx.services;
        may_work.then(|| s.rounds.begin(now, s.osd.map(), &s.config))?
    }

    /// Where the driver reports the end of a round.
    pub fn rounds(&mut self) -> &mut crate::manager::rounds::Rounds {
        &mut self.cx.services.rounds
    }

    /// Where the driver reports the runs of schedules.
    pub fn schedule_failures(&mut self) -> &mut crate::manager::failures::Failures {
        &mut self.cx.services.schedule_failures
    }

    /// Whether the last turn has left work for the next one.
    pub fn has_deferred_work(&self) -> bool {
        self.has_deferred && !self.cx.has_exited()
    }

    /// The state, for tests and tools.
    pub fn services(&self) -> &Services {
        &self.cx.services
    }

    /// Lends the time and the driver's effects to the context while `body` runs.
    fn step(&mut self, now: Now, fx: &mut Effects, body: impl FnOnce(&mut Self)) {
        self.cx.now = now;
        std::mem::swap(fx, &mut self.cx.fx);
        body(self);
        std::mem::swap(fx, &mut self.cx.fx);
    }

    fn on_input(&mut self, input: Input<()>) {
        let (now, cx) = (self.cx.now, &mut self.cx);
        match input {
            Input::Start => {
                self.has_started = true;
                self.health.restart(now.mono);
                cx.next_tick = now.mono + TICK;
                if cx.log.is_alone() {
                    cx.services.mon.term.since = now.wall;
                }
                self.drive_log(|log, fx| log.start(now.mono, fx));
                self.peers.dial(&mut self.cx);
            }
            Input::Persisted { id, result } => {
                self.drive_log(|log, fx| log.persisted(now.mono, id, result, fx));
            }
            Input::Stop => {
                self.is_stopping = true;
                cx.services.stats.on_stop();
            }
            // A member of a quorum cannot wait, because the connection may be from another monitor.
            Input::Accepted { .. } if !cx.services.auth.is_ready() && cx.log.is_alone() => {
                self.early.push(input);
            }
            Input::Tick => {
                self.on_connection(input);
                let was_withdrawn = self.cx.log.is_withdrawn();
                self.drive_log(|log, fx| log.on_tick(now.mono, fx));
                self.review_withdrawal(was_withdrawn);
            }
            _ => {
                if let Some(input) = self.hold_proof(input) {
                    self.on_connection(input);
                }
            }
        }
    }

    fn on_connection(&mut self, input: Input<()>) {
        let (now, cx) = (self.cx.now, &mut self.cx);
        self.probes.on_input(now.mono, &input, &mut cx.fx);
        let (auth, mut events) = (&mut cx.services.auth, Vec::new());
        auth.set_time(now);
        if let Some(Input::Tick) = cx.messenger.handle(now, input, auth, &mut events, &mut cx.fx)
            && now.mono >= cx.next_tick
        {
            self.on_tick();
        }
        for event in events {
            self.on_event(event);
        }
    }

    fn on_event(&mut self, event: Event) {
        let is_peer = |conn| self.peers.addresses.socket(conn).is_some();
        match event {
            Event::Ready { conn, peer, .. } if peers::is_monitor(&peer) => {
                self.peers.on_ready(&mut self.cx, conn, &peer);
            }
            Event::Ready { conn, peer, .. } => self.open_session(conn, *peer),
            Event::Message { conn, msg, charge, .. } if is_peer(conn) => {
                if let Err(e) = self.on_peer_message(conn, msg) {
                    let name = self.cx.peer_names.get(&conn).map_or("", String::as_str);
                    self.cx.log_line(LogLevel::Warn, format!("message of mon.{name}: {e}"));
                }
                self.cx.release(conn, charge);
            }
            Event::Message { conn, msg, charge, .. } => self.on_request(conn, msg, charge),
            Event::Closed { conn, .. } if is_peer(conn) => self.peers.on_closed(&mut self.cx, conn),
            Event::Closed { conn, .. } => {
                self.peers.on_dial_failed(conn);
                self.remove_session(conn);
            }
            Event::Reset { conn } => self.peers.revoke(&mut self.cx, conn),
            Event::AuthFailed { .. } => {}
        }
    }

    fn on_peer_message(&mut self, conn: ConnId, msg: Message) -> Result<(), DecodeError> {
        let now = self.cx.now.mono;
        self.peers.addresses.on_message(now, conn);
        if !self.cx.peer_names.contains_key(&conn) {
            if msg.kind != kind::MON_STANDING {
                return Ok(());
            }
            let theirs = Standing::from_message(&msg)?;
            if !self.peers.admit(&mut self.cx, conn, &theirs, &msg.middle) {
                return Ok(());
            }
            self.drive_log(|log, fx| log.reconnected(now, &theirs.name, fx));
            self.resend_to(&theirs.name);
        }
        let cx = &mut self.cx;
        match msg.kind {
            kind::MON_LOG => {
                let message = LogMessage::from_message(&msg)?;
                let message = self.peers.on_log(conn, message);
                match message.config.cmp(&cx.log.members().config) {
                    Ordering::Equal => self.drive_log(|log, fx| log.handle(now, message, fx)),
                    Ordering::Greater => self.peers.transfer.fetch(cx, conn),
                    Ordering::Less => peers::send_standing(cx, conn),
                }
            }
            kind::MON_STANDING => self.peers.on_standing(cx, conn, &msg)?,
            kind::MON_LOG_PART => {
                self.peers.on_log_part(cx, conn, TypedMessage::from_message(&msg)?)
            }
            kind::MON_LOG_PART_ACK => self.peers.on_log_part_ack(cx, conn),
            kind::MON_STATE_REQUEST => {
                let StateRequest { offset } = TypedMessage::from_message(&msg)?;
                if let Some(part) = cx.log.snapshot_part(now, conn, offset) {
                    cx.send(conn, part.into_message(0));
                }
            }
            kind::MON_STATE => {
                let part = TypedMessage::from_message(&msg)?;
                if let Some(store) = self.peers.transfer.on_part(cx, conn, part)? {
                    self.drive_log(|log, fx| log.install(now, store, fx));
                }
            }
            // Only a leader can grant a wish, and the sender repeats it.
            kind::MON_WISH if cx.leads() => {
                // A monitor without a vote gets no entries, not even the one that removes it.
                peers::send_standing(cx, conn);
                self.proposer.enqueue(Request { conn, msg, number: 0 });
            }
            kind::MON_CALLER => self.on_caller(conn, Caller::from_message(&msg)?),
            kind::MON_FORWARD => match Forward::from_message(&msg)? {
                // A barrier gets its reply at once, also while an entry is in flight, but only under the lease: without it,
                // another leader may have committed more.
                Forward { session: session @ barrier::SESSION, number, .. } => {
                    if cx.leads() {
                        let committed = cx.log.committed();
                        let reply = Forwarded { session, number, committed, message: None };
                        cx.send(conn, reply.into_message(0));
                    }
                }
                forward => cx.callers.on_forward(conn, forward),
            },
            kind::MON_FORWARDED => match Forwarded::from_message(&msg)? {
                Forwarded { session: barrier::SESSION, number, committed, .. } => {
                    self.barriers.on_reply(number, committed);
                }
                forwarded => self.forwarder.on_forwarded(cx, forwarded),
            },
            _ => {}
        }
        Ok(())
    }

    /// Opens or closes the session of a client of another monitor.
    fn on_caller(&mut self, conn: ConnId, caller: Caller) {
        let cx = &mut self.cx;
        match caller {
            Caller { session: barrier::SESSION, .. } => {}
            Caller { session, gone: true, .. } => {
                cx.callers.remove((conn, session)).into_iter().for_each(|id| cx.remove_session(id));
            }
            caller => {
                let (id, manager) = (cx.callers.add((conn, caller.session)), caller.manager);
                cx.open_session(id, callers::peer_info(caller), manager);
            }
        }
    }

    fn on_tick(&mut self) {
        let (now, cx) = (self.cx.now, &mut self.cx);
        cx.next_tick = now.mono + TICK;
        if self.exit_at.is_some_and(|at| now.mono >= at) {
            return cx.exit(0);
        }
        cx.is_mds_check_due = true;
        self.peers.dial(cx);
        self.peers.send_wish(cx);
        peers::report_to_all(cx);
        peers::note_stuck_disks(cx);
        self.review_candidacy();
        self.expire_reads();
        // This repeats a barrier that the leader has dropped, and measures how far this monitor lags.
        self.barriers.begin();
        let revoked = self.revoker.on_tick(&mut self.cx);
        for conn in tickets::sessions_with_void_tickets(&mut self.cx).into_iter().chain(revoked) {
            self.close_session(conn);
        }
        // The leader may be new, or may not have asked for the map yet.
        for conn in self.gate.waiting().collect::<Vec<_>>() {
            self.send_claim(conn);
        }
        let cx = &mut self.cx;
        if cx.leads() {
            cx.services.fs.on_leading(now.mono);
            cx.services.catch_up.on_tick(now.mono, cx.services.osd.map());
            let is_awaited =
                self.proposer.queued().any(|request| stale_store::must_wait(cx, request));
            cx.services.catch_up.witnesses.is_awaited = is_awaited;
        }
        if cx.log.is_idle() && cx.leads() {
            self.on_idle_tick();
        } else if cx.leads() {
            self.postponed_tick.get_or_insert(now.mono);
        }
    }

    /// Tells the log how soon this monitor stands for election, and makes way for a better leader.
    fn review_candidacy(&mut self) {
        let (now, cx) = (self.cx.now.mono, &mut self.cx);
        cx.log.set_candidacy(cx.services.leaders().candidacy(&cx.config.name));

        let present = if cx.leads() { cx.log.present(now) } else { Vec::new() };
        if self.succession.must_step_down(now, cx.services.leaders(), &present) {
            let text = format!("mon.{} makes way for a preferred leader", cx.config.name);
            cx.log_line(LogLevel::Info, text);
            cx.log.step_down(now);
        }
    }

    /// The part of a tick that may edit state. This monitor leads, and the log is idle.
    fn on_idle_tick(&mut self) {
        let (now, cx) = (self.cx.now, &mut self.cx);
        self.postponed_tick = None;
        cx.services.mon.review_term(now.wall, &cx.log.present(now.mono));
        // Deadlines that have moved are checked when the move is committed.
        if follow_clock(cx) {
            return;
        }
        if cx.services.catch_up.is_waiting() {
            return stale_store::try_to_catch_up(cx);
        }
        tick_services(cx);
        self.health.on_tick(cx);
    }

    /// A monitor that withdraws from the quorum closes its sessions, because it gets no new maps for them.
    fn review_withdrawal(&mut self, was_withdrawn: bool) {
        let cx = &mut self.cx;
        match (was_withdrawn, cx.log.is_withdrawn()) {
            (false, true) => {
                let seconds = cx.log.disks().delay(cx.now.mono).as_secs();
                let text = format!(
                    "a write to the store has not completed in {seconds} s; leaving the quorum until the disk works"
                );
                cx.log_line(LogLevel::Warn, text);
                // It may return and lead again before a follower has noticed.
                self.needs_new_term = true;
                self.forget_callers();
                for conn in self.cx.sessions.keys().copied().collect::<Vec<_>>() {
                    self.close_session(conn);
                }
            }
            (true, false) => cx.log_line(LogLevel::Info, "returning to the quorum".into()),
            _ => {}
        }
    }

    /// Calls the log, and acts on the result.
    fn drive_log(
        &mut self,
        call: impl FnOnce(&mut crate::log::Log, &mut Effects) -> Result<(), LogError>,
    ) {
        let result = call(&mut self.cx.log, &mut self.cx.fx);
        self.after_log(result);
    }

    /// Applies what the log has committed, publishes it, and only then releases the replies that waited for it.
    fn after_log(&mut self, result: Result<(), LogError>) {
        if let Err(e) = result {
            return self.cx.fail(e.to_string());
        }
        if self.cx.log.take_replaced() {
            self.on_state_replaced();
        }
        let mut entries = self.cx.log.take_entries();
        let has_committed = !entries.is_empty();
        // A gap loads the services from the committed state, which includes the later entries.
        let gap = entries.iter().position(|entry| Gaps::is_recorded_in(&entry.changes));
        entries.truncate(gap.map_or(entries.len(), |at| at + 1));
        entries.into_iter().for_each(|entry| self.on_entry(entry));
        if has_committed {
            self.is_gate_due = true;
            self.publisher.publish(&mut self.cx, &self.barriers);
        }
        match self.cx.log.take_outcome() {
            Some(Proposal::Committed) => {
                for (conn, reply) in self.proposer.take_in_flight() {
                    self.deliver(conn, reply);
                }
            }
            Some(Proposal::Lost) => self.on_proposal_lost(),
            None => {}
        }
        self.peers.send_log(&mut self.cx);
        if has_committed {
            self.forwarder.release_replies(&mut self.cx);
            self.review_mon_map();
        }
        if self.cx.services.auth.is_ready() {
            for input in std::mem::take(&mut self.early) {
                self.on_connection(input);
            }
        }
    }

    fn on_entry(&mut self, entry: Entry) {
        let secrets = tickets::service_secrets(&self.cx);
        if let Err(e) = self.cx.services.apply(&entry.changes) {
            return self.cx.fail(e.to_string());
        }
        // The store lags behind the log, so the last process may have applied this entry too, and given out its IDs.
        if !self.barriers.has_passed_any() {
            self.cx.services.auth.discard_ids();
        }
        if Gaps::is_recorded_in(&entry.changes) {
            self.reload_services(Maps::Load);
        }
        let cx = &mut self.cx;
        tickets::push_secrets(cx, secrets);
        if cx.leads() {
            cx.services.osd.finish_boots(cx.now);
            osd_messages::note_remarks(cx);
        }
    }

    /// Another leader's entry has replaced this monitor's, so the requests in it have to run again.
    fn on_proposal_lost(&mut self) {
        self.needs_new_term = true;
        self.proposer.take_in_flight();
        self.forwarder.retry(&mut self.proposer);
    }

    /// A state transfer has replaced the committed state.
    fn on_state_replaced(&mut self) {
        self.is_gate_due = true;
        let secrets = tickets::service_secrets(&self.cx);
        self.reload_services(Maps::Load);
        self.on_proposal_lost();
        tickets::push_secrets(&mut self.cx, secrets);
        self.review_mon_map();
        self.publisher.publish(&mut self.cx, &self.barriers);
        self.forwarder.release_replies(&mut self.cx);
    }

    fn reload_services(&mut self, maps: Maps) {
        self.proposer.drop_staged();
        match self.cx.reload_services(maps) {
            Ok(()) => self.health.restart(self.cx.now.mono),
            Err(StartError::NotInMonMap { .. }) => self.on_removed(),
            Err(e) => self.cx.fail(e.to_string()),
        }
    }

    /// Follows this monitor's own rank and addresses in the MonMap.
    fn review_mon_map(&mut self) {
        let cx = &mut self.cx;
        let mon = &cx.services.mon;
        let Some(rank) = mon.map.rank_of(&mon.name) else { return self.on_removed() };
        cx.messenger.set_name(EntityName::new(EntityKind::Mon, rank as i64));
        let Some(addrs) = mon.own_addrs() else { return };
        if addrs.msgr2() == cx.config.addrs.msgr2() {
            self.peers.addresses.is_moving = false;
            // `mon set-addrs` changes the legacy address.
            cx.messenger.set_addrs(addrs.clone());
        } else if !self.peers.addresses.is_moving && self.exit_at.is_none() {
            // The name and its vote belong to another process.
            cx.fail(format!("the MonMap has mon.{} at {addrs} now", mon.name));
        }
    }

    fn on_removed(&mut self) {
        if self.exit_at.is_none() {
            self.exit_at = Some(self.cx.now.mono + REMOVAL_DELAY);
            let text = format!("mon.{} has been removed from the cluster", self.cx.config.name);
            self.cx.log_line(LogLevel::Info, text);
        }
    }

    /// Acts on a change of the leader, or on the lack of one.
    fn review_role(&mut self) {
        let now = self.cx.now;
        match self.forwarder.review_role(&mut self.cx) {
            None => {
                let lag = self.barriers.lag(now.mono);
                let subscribers = self.publisher.map_subscribers().chain(self.gate.waiting());
                let stretch = maps::stretch::Phase::of(self.cx.services.osd.map());
                for conn in self.forwarder.timed_out(now.mono, lag, stretch, subscribers) {
                    self.close_session(conn);
                }
            }
            Some(Role::Electing) => {}
            Some(Role::Leader) => {
                if !self.cx.services.mon.leads() {
                    self.begin_term();
                }
                self.cx.services.osd.on_elected(now.mono);
                self.forwarder.retry(&mut self.proposer);
            }
            Some(Role::Follower(leader, _)) => {
                self.needs_new_term = true;
                self.proposer.drop_staged();
                if self.proposer.is_unfinished() {
                    self.cx.log.end_reservation();
                    self.on_proposal_lost();
                }
                self.forget_callers();
                self.resend_to(&leader);
                self.peers.send_wish(&mut self.cx);
            }
        }
        if self.needs_new_term && self.cx.leads() && self.cx.log.is_idle() {
            self.begin_term();
            self.forwarder.retry(&mut self.proposer);
        }
        self.forwarder.send_requests(&mut self.cx, &mut self.proposer);
    }

    /// Stages a new term, and starts from the committed state.
    fn begin_term(&mut self) {
        self.reload_services(Maps::Keep);
        self.forget_callers();
        let Context { now, log, services, .. } = &mut self.cx;
        services.mon.end_term();
        services.mon.review_term(now.wall, &log.present(now.mono));
        self.needs_new_term &= !log.is_idle();
    }

    fn resend_to(&mut self, name: &str) {
        self.forwarder.resend_to(&mut self.cx, &mut self.proposer, &mut self.barriers, name);
    }

    fn forget_callers(&mut self) {
        self.relay = Default::default();
        self.additions = Default::default();
        self.nvmeof = Default::default();
        self.listings = Default::default();
        self.proposer.drop_remote_requests();
        self.cx.remove_callers(|_| true);
    }

    /// Queues the requests of the monitors that have replied recently. Those of one that was cut off may be stale, because
    /// their clients have retried elsewhere. The end of their sessions arrives before that monitor's next reply.
    fn queue_forwarded(&mut self) {
        let cx = &mut self.cx;
        if cx.callers.has_arrived() {
            for name in cx.log.present(cx.now.mono) {
                let Some(peer) = cx.peer(&name) else { continue };
                let requests = cx.callers.take(peer, cx.services.mon.term.number);
                requests.into_iter().for_each(|request| self.proposer.enqueue(request));
            }
        }
    }

    fn on_end_of_turn(&mut self) {
        if self.has_started && !self.cx.has_exited() {
            self.review_role();
            self.open_gate();
            self.serve_reads();
            self.forwarder.send_barrier(&mut self.cx, &mut self.barriers);
            self.forwarder.send_reports(&mut self.cx, &mut self.proposer);
            files::probe_daemons(&mut self.cx, &mut self.probes);
        }
        if self.proposer.is_unfinished() && self.cx.leads() && !self.cx.has_exited() {
            self.propose(Proposer::resume);
        }
        let cx = &mut self.cx;
        self.publisher.send_osd_maps(cx);
        self.publisher.send_configs(cx, &self.barriers);
        osd_messages::send_orders(cx);
        // A member of a quorum may exit at once, because the others have everything that is committed.
        let exits_now = self.is_stopping && !cx.log.is_alone();
        if cx.has_exited() || !cx.log.is_idle() && !exits_now {
            return;
        }
        if self.has_started && cx.leads() && !exits_now {
            self.lead();
        }
        if self.is_stopping && !self.cx.has_exited() && (self.cx.log.is_idle() || exits_now) {
            self.cx.exit(0);
        }
    }

    fn apply_ratios_once(&mut self) {
        // A monitor that is catching up must make no epoch.
        if self.has_applied_ratios || self.cx.services.catch_up.is_waiting() {
            return;
        }
        self.has_applied_ratios = true;
        for warning in crate::fullness::apply_configured_ratios(&mut self.cx.services) {
            self.cx.log_line(LogLevel::Warn, warning.clone());
            self.cx.note(crate::log_service::priority::WARN, warning);
        }
    }

    /// Makes the next entry. This monitor leads, and the log is idle.
    fn lead(&mut self) {
        // Under a stream of commands, no tick ever finds the log idle.
        if let Some(due) = self.postponed_tick.take()
            && self.cx.now.mono < due + TICK_DELAY_MAX
            && !self.is_stopping
            && self.cx.services.mon.leads()
        {
            self.on_idle_tick();
        }
        follow_clock(&mut self.cx);
        self.peers.record_moves(&mut self.cx);
        // A new leader begins when its term is committed, which proves that it has every earlier entry.
        if !self.is_stopping && self.cx.services.mon.leads() {
            self.apply_ratios_once();
            self.queue_forwarded();
            self.run_queue();
            if self.proposer.is_in_batch() {
                return;
            }
            continue_services(&mut self.cx);
            osd_messages::mark_exited_osds_down(&mut self.cx);
            files::review_daemons(&mut self.cx, &mut self.probes);
            let mut finished = self.relay.run(&self.cx);
            finished.extend(self.nvmeof.run(&mut self.cx));
            finished.extend(self.additions.run(&mut self.cx));
            finished.extend(self.listings.run(&mut self.cx));
            self.complete(finished);
        }
        if self.cx.services.has_staged() {
            self.propose(Proposer::propose);
        }
    }

    fn propose(&mut self, step: fn(&mut Proposer, &mut Context) -> Result<Staged, OsdStoreError>) {
        match step(&mut self.proposer, &mut self.cx) {
            Ok(Staged::Unfinished) => {}
            Ok(Staged::Proposed(result)) => self.after_log(result),
            Ok(Staged::Nothing(replies)) => {
                replies.into_iter().for_each(|(conn, reply)| self.deliver(conn, reply));
            }
            Err(e) => self.cx.fail(e.to_string()),
        }
    }
}

impl Node for Monitor {
    type Hop = ();
    const MEASURES_TURNS: bool = true;

    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Effects) {
        if !self.cx.has_exited() && (!self.is_stopping || matches!(input, Input::Persisted { .. }))
        {
            self.step(now, fx, |monitor| monitor.on_input(input));
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Effects) {
        self.step(now, fx, Self::on_end_of_turn);
        self.has_deferred = self.cx.services.budget.take_deferred();
        self.cx.services.budget.renew();
    }

    fn on_turn_measured(&mut self, cpu: Duration) {
        self.cx.services.longest_turn = self.cx.services.longest_turn.max(cpu);
    }

    fn next_deadline(&self) -> Instant {
        let cx = &self.cx;
        if self.has_deferred_work() {
            return cx.now.mono + DEFERRED_PAUSE;
        }
        if cx.has_exited() || self.is_stopping {
            return Instant::NEVER;
        }
        let parts = self.publisher.next_deadline().min(self.forwarder.next_deadline(cx));
        let shared = cx.messenger.next_deadline().min(cx.log.next_deadline());
        cx.next_tick.min(parts).min(self.probes.next_deadline()).min(shared)
    }
}

/// Runs [`Services::follow_clock`], and returns whether the clock has jumped.
fn follow_clock(cx: &mut Context) -> bool {
    let Some(jump) = cx.services.follow_clock(cx.now) else { return false };
    if jump.is_measured {
        let (name, seconds) = (&cx.config.name, jump.seconds());
        cx.note(priority::WARN, format!("the clock of mon.{name} jumped by {seconds:+} s"));
    }
    true
}

/// The work of the leader's services that may take several turns, while the log is idle.
fn continue_services(cx: &mut Context) {
    let (now, s) = (cx.now.mono, &mut cx.services);
    s.stats.continue_loading(now, cx.log.state());
    s.osd.continue_placing();
    s.qos.used.expire(now, &s.budget);
    s.stats.images.used.expire(now, &s.budget);
    if !s.catch_up.is_waiting() {
        s.snap_purge.resume(&mut s.osd);
    }
}

/// The periodic work of the leader's services, while the log is idle.
fn tick_services(cx: &mut Context) {
    let (now, s) = (cx.now, &mut cx.services);
    s.mon.review_hosts();
    s.stats.on_tick(now);
    crate::qos::on_tick(now.mono, s);
    image_usage::on_tick(now, s);
    s.fs.on_tick(now);
    s.rbd_tasks.on_tick(&mut s.config);
    s.orphans.on_tick(s.osd.map(), &mut s.config);
    s.rounds.on_tick(now, s.mon.term.number, s.osd.map(), &s.config);
    let mut lines = compat::mark_old_osds_down(now, &mut s.osd);
    migrate::osd_features(&mut s.osd);
    compat::complete_upgrade(&mut s.osd, &s.mon);
    lines.extend(s.osd.on_tick(now));
    lines.extend(s.sick.on_tick(now, &mut s.osd, &s.stats, s.config.flag("kermes_set_aside")));
    lines.extend(stretch::on_tick(&mut s.osd, &s.stats, &s.config));
    s.budget.renew();
    s.snap_purge.on_tick(now.mono, &s.osd, &s.stats);
    let repeated = s.scrub_orders.on_tick(s.osd.map(), &s.stats);
    s.orders.extend(repeated.into_iter().map(|(osd, order)| (osd, Order::Scrub(order))));
    crate::served::on_tick(&mut s.osd, &s.stats);
    s.nvmeof.show_epoch(&mut s.osd);
    pg_num::follow_pg_targets(&mut s.osd, &s.stats);
    s.merges.on_tick(&mut s.osd, now.mono, &s.stats);
    s.balancer.on_tick(now, &mut s.osd, &s.mon, &s.stats, &s.config);
    lines.extend(autoscaler::on_tick(now, s));
    let warn_for = s.config.number("mgr/crash/warn_recent_interval");
    s.crashes.on_tick(now.wall, Duration::from_secs(warn_for));
    lines.into_iter().for_each(|line| cx.note_decision(line));
}
