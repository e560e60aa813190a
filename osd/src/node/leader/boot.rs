//! Core 0 and the monitor: maps, tickets, boot, and the way out.
//!
//! Start: every core mounts its shards; then the stored map is taken up and maps since then are
//! asked for; when the newest is here, OSD_BOOT goes out until a map shows this OSD as up at its
//! address. A map that shows it as down (marked wrongly, or while it was away) begins that anew.

use crate::crush_place::Place;
use crate::node::{Fx, OsdHop, OsdNode, log};
use bytes::Bytes;
use maps::OsdMap;
use messenger::message::Message;
use messenger::messages::force::ForceOrder;
use messenger::messages::internal::{
    ERASURE_CODING, FENCES_RANGES, MarkDown, OsdBoot, RotatingKeysReply, RotatingKeysRequest, kind,
};
use messenger::messages::scrub::ScrubOrder;
use messenger::messages::{OsdMapUpdate, SubscribeItem, TypedMessage};
use messenger::mon_client::MonEvent;
use messenger::table::Event;
use seastore::{Miss, Store, Transaction, TxnOp};
use std::rc::Rc;
use std::time::Duration;
use types::node::{Effect, LogLevel};
use types::time::Now;
use types::{EntityKind, Epoch, Fsid, HObject, Instant, PoolId, SnapId, features};

const BOOT_AGAIN: Duration = Duration::from_secs(1);
/// The map is stored so often while it changes; at once when there are more PGs.
const STORE_MAP_EVERY: Duration = Duration::from_secs(5);
/// The process's exit code when the device is not this cluster's OSD.
const EXIT_NOT_OURS: i32 = 1;
/// For the monitor's answer before the process ends. The driver may take 0.8 s more to send what
/// is queued, and a daemon that is told to stop has two.
const STOP_WAIT: Duration = Duration::from_millis(700);
const KEYS_RETRY: Duration = Duration::from_secs(2);

pub(crate) const MAP_KEY: &[u8] = b"osdmap";

#[derive(Debug, Default)]
pub struct Boot {
    started: bool,
    /// The newest epoch that the monitor spoke of.
    newest: Epoch,
    /// The leader's epoch, if it was asked.
    confirmed: Option<Epoch>,
    sent_at: Option<Instant>,
    was_up: bool,
    /// This process has been up. From then on its CRUSH location is the operator's to change.
    is_placed: bool,
    /// The central configuration has come: it says where the OSD belongs.
    configured: bool,
    stored: Epoch,
    store_at: Instant,
    keys_at: Instant,
    /// Going down: the process ends by then, with this code.
    stop_at: Option<Instant>,
    exit_code: i32,
    /// Cores that may still answer reads.
    reading: u16,
    down_acked: bool,
}

/// Holds what belongs to the OSD and not to a PG; in the first shard.
pub(crate) fn osd_object() -> HObject {
    HObject { pool: PoolId(-1), name: "osd".into(), snap: SnapId(0), ..HObject::min() }
}

/// How many PGs each pool has. A map that knows of none is no help to who rebuilds the monitors from it.
fn pg_nums(map: &OsdMap) -> Vec<(PoolId, u32)> {
    map.pools.iter().map(|(id, pool)| (*id, pool.pg_num)).collect()
}

/// The map that was stored last, in the first shard of a store; `None` if there is none that can be read.
pub fn stored_map(store: &Store) -> Result<Option<OsdMap>, Miss> {
    let bytes = store.omap_get(&osd_object(), MAP_KEY)?;
    Ok(bytes.and_then(|bytes| OsdMap::decode(bytes).ok()))
}

impl OsdNode {
    /// Every shard of one more core is mounted.
    pub(crate) fn on_core_mounted(&mut self, now: Now, fx: &mut Fx) {
        let cores = self.config.cores;
        let Some(leader) = &mut self.leader else { return };
        leader.cores_mounted += 1;
        if leader.cores_mounted < cores || leader.boot.started {
            return;
        }
        leader.boot.started = true;
        if let Some(bytes) = self.shards[0].take_stored_map() {
            self.to_others(fx, || OsdHop::StoredMap(bytes.clone()));
            self.on_stored_map(&bytes, fx);
        }
        let epoch = self.history.epoch();
        let Some(leader) = &mut self.leader else { return };
        leader.boot.stored = epoch;
        // From the stored map on; without one, the newest full map.
        let start = if epoch.0 == 0 { 0 } else { epoch.0 as u64 + 1 };
        let item = SubscribeItem { start, once: false };
        leader.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
        leader.mon.start(now, &mut self.messenger, fx);
    }

    pub(crate) fn send_mon(&mut self, now: Now, message: Message, fx: &mut Fx) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        leader.mon.send(now, &mut self.messenger, message, fx)
    }

    /// Gives the monitor's events to the mon client.
    pub(crate) fn leader_event(&mut self, now: Now, event: Event, fx: &mut Fx) -> Option<Event> {
        let Some(leader) = &mut self.leader else { return Some(event) };
        let mut out = Vec::new();
        let left = leader.mon.on_event(now, &mut self.messenger, event, &mut out, fx);
        for event in out {
            self.on_mon(now, event, fx);
        }
        left
    }

    fn on_mon(&mut self, now: Now, event: MonEvent, fx: &mut Fx) {
        match event {
            MonEvent::Ready { .. } => {
                self.ask_keys(now, fx);
                if let Some(leader) = &mut self.leader {
                    leader.boot.sent_at = None;
                }
                self.stats_full_at = Instant::ZERO;
                self.stats_at = now.mono;
                self.try_boot(now, fx);
            }
            MonEvent::Tickets => {
                let Some(leader) = &mut self.leader else { return };
                if let Some(auth) = leader.mon.service_auth(EntityKind::Osd) {
                    self.to_others(fx, || OsdHop::Credentials(Box::new(auth.clone())));
                    self.set_credentials(auth);
                }
            }
            MonEvent::OsdMap(update) => self.on_osd_maps(now, update, fx),
            MonEvent::Version { newest, .. } => {
                if let Some(leader) = &mut self.leader {
                    leader.boot.confirmed = Some(Epoch(newest as u32));
                }
                self.check_identity(now, fx);
            }
            MonEvent::AuthFailed { errno } => {
                let text = format!("the monitor refuses osd.{}: errno {errno}", self.me);
                log(fx, LogLevel::Error, text);
            }
            MonEvent::Config(update) => {
                self.to_others(fx, || OsdHop::Options(update.options.clone()));
                self.on_options(&update.options);
                if let Some(leader) = &mut self.leader {
                    leader.boot.configured = true;
                }
                self.try_boot(now, fx);
            }
            MonEvent::Other(message) => self.on_mon_message(now, message, fx),
            _ => {}
        }
    }

    fn on_mon_message(&mut self, now: Now, message: Message, fx: &mut Fx) {
        match message.kind {
            kind::ROTATING_KEYS_REPLY => {
                let Ok(reply) = RotatingKeysReply::from_message(&message) else { return };
                if !self.auth.take(&reply) {
                    log(fx, LogLevel::Error, "a rotating key cannot be read".into());
                    return;
                }
                let left = self.auth.expires.to_duration().saturating_sub(now.wall.to_duration());
                let wait = (left / 2).clamp(Duration::from_secs(5), Duration::from_secs(600));
                if let Some(leader) = &mut self.leader {
                    leader.boot.keys_at = now.mono + wait;
                }
                self.to_others(fx, || OsdHop::Secrets(Box::new(reply.clone())));
                self.try_boot(now, fx);
            }
            // A monitor whose store is older than this OSD's map asks for that map.
            messenger::messages::kind::MON_SUBSCRIBE => {
                if let Some(update) = self.history.share(Epoch(0)) {
                    self.send_mon(now, update.into_message(0), fx);
                }
            }
            kind::SCRUB_ORDER => {
                let Ok(order) = ScrubOrder::from_message(&message) else { return };
                self.to_others(fx, || OsdHop::Scrub(order.clone()));
                self.order_scrubs(now, &order, fx);
            }
            kind::FORCE_ORDER => {
                let Ok(order) = ForceOrder::from_message(&message) else { return };
                self.to_others(fx, || OsdHop::Force(order.clone()));
                self.order_first(now, &order, fx);
            }
            kind::MARK_DOWN_ACK => {
                if let Some(leader) = &mut self.leader {
                    leader.boot.down_acked = true;
                }
                self.try_exit(now, fx);
            }
            _ => {}
        }
    }

    fn ask_keys(&mut self, now: Now, fx: &mut Fx) {
        if !self.auth.needs_keys() {
            return;
        }
        if let Some(leader) = &mut self.leader {
            leader.boot.keys_at = now.mono + KEYS_RETRY;
        }
        let request = RotatingKeysRequest { service: EntityKind::Osd as u32 };
        self.send_mon(now, request.into_message(0), fx);
    }

    /// Why the store is not the one that the map knows under this OSD's number, if it is not.
    fn stranger(&self) -> Option<String> {
        let map = self.history.map()?;
        let known = *map.uuid.get(self.me.0 as usize)?;
        let ours = self.config.superblock.osd_uuid;
        (map.exists(self.me) && known != Fsid::default() && known != ours)
            .then(|| format!("the cluster knows osd.{} as {known}, the store is {ours}", self.me))
    }

    pub(super) fn on_osd_maps(&mut self, now: Now, update: OsdMapUpdate, fx: &mut Fx) {
        // `/etc/ceph/ceph.conf` need not name the cluster, so a device may come as far as here.
        let (ours, theirs) = (self.config.superblock.cluster, update.fsid);
        if ours != theirs {
            return Self::leave(
                format!("the store belongs to cluster {ours}, the monitor to {theirs}"),
                fx,
            );
        }
        let message = update.clone().into_message(0);
        self.to_others(fx, || OsdHop::Maps(message.clone()));
        let pgs_before = self.history.map().map(|map| pg_nums(map));
        let whole = self.apply_maps(now, &update, fx);
        let has_new_pgs = self.history.map().map(|map| pg_nums(map)) != pgs_before;
        self.check_identity(now, fx);
        let epoch = self.history.epoch();
        let booted = self.booted();
        let Some(leader) = &mut self.leader else { return };
        leader.boot.newest = leader.boot.newest.max(update.newest);
        if whole {
            leader.mon.got("osdmap", epoch.0 as u64);
        } else {
            let item = SubscribeItem { start: 0, once: false };
            leader.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
        }
        let was_up = std::mem::replace(&mut leader.boot.was_up, booted);
        if booted && !was_up {
            leader.boot.sent_at = None;
            leader.boot.is_placed = true;
            log(fx, LogLevel::Info, format!("osd.{} is up at epoch {epoch}", self.me));
            self.stats_soon = true;
        } else if !booted && was_up {
            log(fx, LogLevel::Warn, format!("map {epoch} shows osd.{} as down", self.me));
        }
        self.try_boot(now, fx);
        self.store_map(now, has_new_pgs);
        self.heartbeat_tick(now, fx);
        self.try_exit(now, fx);
    }

    /// Leaves if the leader's map knows another store under this number. A monitor that lags may show the disk that this
    /// one replaces.
    fn check_identity(&mut self, now: Now, fx: &mut Fx) {
        let (Some(why), Some(leader)) = (self.stranger(), &mut self.leader) else { return };
        match leader.boot.confirmed {
            Some(epoch) if self.history.epoch() >= epoch => Self::leave(why, fx),
            Some(_) => {}
            None => {
                leader.mon.get_version(now, &mut self.messenger, "osdmap", fx);
            }
        }
    }

    fn leave(why: String, fx: &mut Fx) {
        log(fx, LogLevel::Error, why);
        fx.push(Effect::Exit { code: EXIT_NOT_OURS });
    }

    fn try_boot(&mut self, now: Now, fx: &mut Fx) {
        if self.stranger().is_some() {
            return;
        }
        let booted = self.booted();
        let epoch = self.history.epoch();
        let space = self.all_stats().space;
        let Some(leader) = &mut self.leader else { return };
        let boot = &mut leader.boot;
        let due = boot.sent_at.is_none_or(|at| now.mono.since(at) >= BOOT_AGAIN);
        if booted || !due || boot.stop_at.is_some() || epoch.0 == 0 || epoch < boot.newest {
            return;
        }
        if !boot.configured || !leader.heartbeats.is_heard(now.mono) {
            return;
        }
        if !self.auth.has_keys() || !leader.mon.is_ready() {
            return;
        }
        boot.sent_at = Some(now.mono);
        let place = if boot.is_placed { Ok(Place::unchanged()) } else { Place::of(&self.settings) };
        let place = place.unwrap_or_else(|why| {
            let text = format!("osd.{} stays where it is in the CRUSH map: {why}", self.me);
            log(fx, LogLevel::Error, text);
            Place::unchanged()
        });
        let message = OsdBoot {
            osd: self.me,
            uuid: self.config.superblock.osd_uuid,
            public_addrs: self.config.addrs.clone(),
            cluster_addrs: self
                .config
                .cluster
                .as_ref()
                .map_or(&self.config.addrs, |c| &c.shared)
                .clone(),
            core_addrs: self.config.core_addrs.clone(),
            epoch,
            features: features::PACIFIC
                | features::JOINS
                | maps::replication::FEATURE
                | features::SNAPSHOTS
                | features::SPLITS
                | FENCES_RANGES
                | ERASURE_CODING
                | features::MERGES,
            store_shards: self.config.superblock.shards as u32,
            space,
            hostname: self.config.hostname.clone(),
            version: self.config.version.clone(),
            device_class: self.config.device_class.clone(),
            crush_location: place.location,
            crush_stays: place.stays,
            crush_weight: place.weight,
            device_node: self.config.device_node.clone(),
        };
        self.send_mon(now, message.into_message(0), fx);
    }

    /// Stores the newest map, so that a restart asks only for what came since.
    fn store_map(&mut self, now: Now, at_once: bool) {
        let is_usable = self.stranger().is_none() && !self.device_failed;
        let Some(map) = self.history.map().filter(|_| is_usable).cloned() else {
            return;
        };
        let Some(leader) = &mut self.leader else { return };
        let boot = &mut leader.boot;
        if map.epoch == boot.stored || (!at_once && now.mono < boot.store_at) {
            return;
        }
        boot.stored = map.epoch;
        boot.store_at = now.mono + STORE_MAP_EVERY;
        let o = Rc::new(osd_object());
        let pairs = vec![(Bytes::from_static(MAP_KEY), Bytes::from(map.encode()))];
        self.shards[0].submit_raw(Transaction::from(vec![TxnOp::OmapSet { o, pairs }]));
    }

    pub(crate) fn leader_tick(&mut self, now: Now, fx: &mut Fx) {
        if now.mono >= self.stats_at {
            self.send_stats(now, fx);
        }
        let Some(leader) = &mut self.leader else { return };
        let mut out = Vec::new();
        if now.mono >= leader.mon.next_deadline() {
            leader.mon.on_tick(now, &mut self.messenger, &mut out, fx);
        }
        let keys_due = leader.mon.is_ready() && now.mono >= leader.boot.keys_at;
        for event in out {
            self.on_mon(now, event, fx);
        }
        if keys_due {
            self.ask_keys(now, fx);
        }
        self.try_boot(now, fx);
        self.store_map(now, false);
        self.heartbeat_tick(now, fx);
        self.try_exit(now, fx);
    }

    pub(crate) fn on_stop(&mut self, now: Now, fx: &mut Fx) {
        if !self.device_failed {
            self.store_map(now, true);
        }
        self.go_down(now, 0, fx);
    }

    /// Tells the monitor when no core answers reads any more, so that the map changes at once and not when
    /// peers miss the heartbeats, and ends the process with the highest `code` of all calls when it has
    /// answered, at the latest after [`STOP_WAIT`].
    pub(crate) fn go_down(&mut self, now: Now, code: i32, fx: &mut Fx) {
        let cores = self.config.cores;
        let Some(leader) = &mut self.leader else { return };
        leader.boot.exit_code = leader.boot.exit_code.max(code);
        if leader.boot.stop_at.is_some() {
            self.try_exit(now, fx);
            return;
        }
        leader.boot.stop_at = Some(now.mono + STOP_WAIT);
        leader.boot.reading = cores;
        self.to_others(fx, || OsdHop::EndReads);
        self.end_reads();
        self.on_reads_ended(now, fx);
        self.wake_at(now.mono + Duration::from_millis(20));
    }

    /// This core answers no reads from now on.
    pub(crate) fn end_reads(&mut self) {
        self.shards.iter_mut().for_each(|shard| shard.shared.lease.ended = true);
    }

    /// One more core answers no reads.
    pub(crate) fn on_reads_ended(&mut self, now: Now, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        leader.boot.reading = leader.boot.reading.saturating_sub(1);
        if leader.boot.reading > 0 {
            return;
        }
        let up_from =
            self.view.as_ref().and_then(|v| v.map.info_of(self.me)).map_or(Epoch(0), |i| i.up_from);
        let epoch = self.history.epoch();
        let told = self.booted() && {
            let message = MarkDown { osd: self.me, epoch, up_from, dead: true };
            self.send_mon(now, message.into_message(0), fx)
        };
        if let Some(leader) = &mut self.leader {
            leader.boot.down_acked = !told;
        }
        self.try_exit(now, fx);
    }

    fn try_exit(&mut self, now: Now, fx: &mut Fx) {
        // What a failed device has not finished, it never will.
        let quiet = self.device_failed || self.shards.iter().all(|s| s.is_quiet());
        let Some(leader) = &mut self.leader else { return };
        let Some(stop_at) = leader.boot.stop_at else { return };
        if (leader.boot.down_acked && quiet) || now.mono >= stop_at {
            fx.push(Effect::Exit { code: leader.boot.exit_code });
        } else {
            self.wake_at(now.mono + Duration::from_millis(20));
        }
    }
}
