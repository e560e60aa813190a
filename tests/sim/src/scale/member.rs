//! An OSD as its monitor sees it: it boots, follows the maps, reports its PGs and OSDs that are silent. It
//! has no store and no clients, so that 10,000 fit in one process; they share what they know of the map.
//!
//! Sessions between OSDs would be a million, and are left out. A member reads its peers' epochs where a real OSD hears
//! them in heartbeats, decides by the same [`Lag`], and has their maps a moment later.

use super::Known;
use maps::{Incremental, OsdMap};
use messenger::auth::crypto::CryptoKey;
use messenger::auth::{AuthName, NoServer};
use messenger::messages::internal::{
    AliveRequest, OsdBoot, OsdFailure, OsdStats, PgStat, RotatingKeysRequest, Space, pg_state,
};
use messenger::messages::{OsdMapUpdate, SubscribeItem, TypedMessage};
use messenger::mon_client::{CLIENT_SERVICES, MonClient, MonClientConfig, MonEvent};
use messenger::table::{Event, Messenger, MessengerConfig};
use osd::node::leader::relay::Lag;
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};
use types::{EntityAddrVec, EntityKind, EntityName, Epoch, Fsid, OsdId, PgId};

const TICK: Duration = Duration::from_secs(1);
const STATS_EVERY: Duration = Duration::from_secs(5);
/// As OSDs have it: silence after which one is reported, and the time between two reports.
const GRACE: Duration = Duration::from_secs(6);
const REPORT_AGAIN: Duration = Duration::from_secs(5);
/// OSDs whose heartbeats one hears, and the time that one of them takes to send maps.
const PEERS: usize = 100;
const RELAY: Duration = Duration::from_millis(20);
const SPACE: Space = Space { total: 1 << 40, used: 1 << 38, available: 3 << 38 };

type Fx = Vec<Effect<Infallible>>;

#[derive(Debug, Clone)]
pub struct MemberConfig {
    pub id: OsdId,
    pub uuid: Fsid,
    pub key: CryptoKey,
    pub addrs: EntityAddrVec,
    pub monitors: Vec<EntityAddrVec>,
    /// Where it is in the hierarchy.
    pub location: String,
    /// Of the map that its store has.
    pub epoch: Epoch,
}

pub struct Member {
    config: MemberConfig,
    messenger: Messenger,
    mon: MonClient,
    known: Rc<RefCell<Known>>,
    epoch: Epoch,
    lag: Lag,
    /// Maps on their way from a peer: when they come, and the epochs after the first up to the second.
    relayed: Option<(Instant, Epoch, Epoch)>,
    next_tick: Instant,
    stats_at: Instant,
    report_at: Instant,
    reported_in: Epoch,
    sequence: u64,
}

impl Member {
    pub fn new(config: MemberConfig, seed: [u8; 32], known: Rc<RefCell<Known>>) -> Self {
        let mut mon_seed = seed;
        mon_seed[0] ^= 0x5a;
        let mon = MonClientConfig {
            name: AuthName::new(EntityKind::Osd, &config.id.to_string()),
            key: Some(config.key),
            monitors: config.monitors.clone(),
            services: CLIENT_SERVICES,
            hostname: String::new(),
        };
        let name = EntityName::osd(config.id);
        Self {
            messenger: Messenger::new(MessengerConfig::new(name, config.addrs.clone()), seed),
            mon: MonClient::new(mon, mon_seed),
            known,
            epoch: config.epoch,
            lag: Lag::default(),
            relayed: None,
            next_tick: Instant::ZERO,
            stats_at: Instant::ZERO,
            report_at: Instant::ZERO,
            reported_in: Epoch(0),
            sequence: 0,
            config,
        }
    }

    /// Up in a map that this OSD has seen, at its present addresses.
    fn is_up(&self) -> bool {
        let known = self.known.borrow();
        let Some(map) = &known.map else { return false };
        let id = self.config.id;
        map.client_addrs(id) == Some(&self.config.addrs)
            && map.info_of(id).is_some_and(|info| info.up_from <= self.epoch)
    }

    fn send(&mut self, now: Now, message: impl TypedMessage, fx: &mut Fx) {
        self.mon.send(now, &mut self.messenger, message.into_message(0), fx);
    }

    fn boot(&mut self, now: Now, fx: &mut Fx) {
        let boot = OsdBoot {
            osd: self.config.id,
            uuid: self.config.uuid,
            public_addrs: self.config.addrs.clone(),
            cluster_addrs: self.config.addrs.clone(),
            core_addrs: vec![self.config.addrs.clone()],
            epoch: self.epoch,
            features: messenger::messages::internal::BOOT_FEATURES,
            store_shards: 8,
            space: SPACE,
            hostname: "host".into(),
            version: mon::VERSION.into(),
            device_class: "ssd".into(),
            crush_location: self.config.location.clone(),
            crush_stays: false,
            crush_weight: 1.0,
            device_node: String::new(),
        };
        self.send(now, boot, fx);
    }

    fn on_maps(&mut self, update: OsdMapUpdate) {
        let mut known = self.known.borrow_mut();
        for (epoch, bytes) in &update.incrementals {
            if *epoch <= self.epoch {
                known.repeated += 1;
                continue;
            }
            known.received += 1;
            self.epoch = *epoch;
            known.take_incremental(*epoch, bytes);
        }
        for (epoch, bytes) in &update.fulls {
            known.wholes += 1;
            if *epoch > self.epoch {
                self.epoch = *epoch;
                known.take_whole(*epoch, bytes);
            }
        }
        drop(known);
        self.on_epoch();
    }

    fn on_epoch(&mut self) {
        self.mon.got("osdmap", self.epoch.0 as u64);
        if self.is_up() {
            self.known.borrow_mut().epochs[self.config.id.0 as usize] = self.epoch;
        }
    }

    /// Peers send heartbeats when their map shows this OSD as up.
    fn hear_peers(&mut self, now: Now) {
        let (known, id) = (self.known.borrow(), self.config.id);
        let map = known.map.as_ref().filter(|map| map.is_up(id));
        let Some(info) = map.and_then(|map| map.info_of(id)) else { return };
        let peers =
            (1..=PEERS).map(|n| known.epochs[(id.0 as usize + n * 7919) % known.epochs.len()]);
        for theirs in peers.filter(|theirs| *theirs >= info.up_from) {
            if self.lag.asks(now.mono, self.epoch, theirs) {
                self.relayed = Some((now.mono + RELAY, self.epoch, theirs));
            }
        }
    }

    fn take_relayed(&mut self, now: Now, fx: &mut Fx) {
        let Some((_, after, last)) = self.relayed.take_if(|(at, ..)| *at <= now.mono) else {
            return;
        };
        let new = u64::from(last.0.saturating_sub(self.epoch.0));
        let mut known = self.known.borrow_mut();
        known.received += new;
        known.relayed += new;
        known.repeated += u64::from(last.0 - after.0) - new;
        drop(known);
        if new > 0 {
            self.epoch = last;
            self.on_epoch();
            let item = SubscribeItem { start: last.next().0.into(), once: false };
            self.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
        }
    }

    fn on_event(&mut self, now: Now, event: Event, fx: &mut Fx) {
        let mut out = Vec::new();
        let left = self.mon.on_event(now, &mut self.messenger, event, &mut out, fx);
        for event in out {
            match event {
                MonEvent::OsdMap(update) => self.on_maps(update),
                MonEvent::Ready { .. } => {
                    self.reported_in = Epoch(0);
                    let service = EntityKind::Osd as u32;
                    self.send(now, RotatingKeysRequest { service }, fx);
                    if !self.is_up() {
                        self.boot(now, fx);
                    }
                }
                _ => {}
            }
        }
        if let Some(Event::Message { conn, charge, .. }) = left {
            self.messenger.release(conn, charge, fx);
        }
    }

    fn on_tick(&mut self, now: Now, fx: &mut Fx) {
        self.next_tick = now.mono + TICK;
        self.hear_peers(now);
        if !self.mon.is_ready() {
            return;
        }
        if !self.is_up() {
            return self.boot(now, fx);
        }
        if now.mono >= self.stats_at {
            self.stats_at = now.mono + STATS_EVERY;
            self.report_stats(now, fx);
        }
        if now.mono >= self.report_at {
            self.report_silent(now, fx);
        }
        let asks = self.known.borrow_mut().to_confirm.take_if(|osd| *osd == self.config.id);
        if asks.is_some() {
            let request =
                AliveRequest { osd: self.config.id, epoch: self.epoch, up_thru: self.epoch };
            self.send(now, request, fx);
        }
    }

    /// All PGs that it leads after each change of who does, and else none: nothing is written.
    fn report_stats(&mut self, now: Now, fx: &mut Fx) {
        self.sequence += 1;
        let known = self.known.borrow();
        let mut pgs = Vec::new();
        if known.led_in > self.reported_in {
            self.reported_in = known.led_in;
            let led = known.leads.get(self.config.id.0 as usize);
            pgs.extend(led.into_iter().flatten().map(|(pg, osds)| self.stat(*pg, osds)));
        }
        let map = known.map.as_ref().expect("an OSD that is up has a map");
        let up_from = map.info_of(self.config.id).map_or(Epoch(0), |info| info.up_from);
        drop(known);
        let stats = OsdStats {
            osd: self.config.id,
            epoch: self.epoch,
            up_from,
            sequence: self.sequence,
            space: SPACE,
            commit_latency_us: 100,
            apply_latency_us: 100,
            images: None,
            pgs,
            slow: Default::default(),
            fallbacks: Default::default(),
            lost_metadata: 0,
            uncopied_bytes: 0,
            compressed: Default::default(),
            done: Default::default(),
        };
        self.send(now, stats, fx);
    }

    fn stat(&self, pgid: PgId, osds: &[OsdId]) -> PgStat {
        let first = osds.first().copied();
        let sum = messenger::messages::ObjectStatSum {
            num_objects: 1000,
            num_bytes: 1 << 32,
            ..Default::default()
        };
        PgStat {
            pgid,
            state: pg_state::ACTIVE | pg_state::CLEAN,
            state_since_sec: 0,
            version: Default::default(),
            reported_epoch: self.epoch,
            reported_sequence: self.sequence,
            last_clean_epoch: self.epoch,
            interval_first: Epoch(1),
            log_entries: 1000,
            up: osds.to_vec(),
            acting: osds.to_vec(),
            up_primary: first,
            acting_primary: first,
            sum,
            stored_bytes: 1 << 32,
            blocked_by: Vec::new(),
            uncounted: false,
            namespaces: Default::default(),
            scrubbed: Default::default(),
            purged: Default::default(),
        }
    }

    fn report_silent(&mut self, now: Now, fx: &mut Fx) {
        let known = self.known.borrow();
        let Some(silent) = known.silent.get(&self.config.id) else { return };
        let silence = now.mono.since(known.silent_since);
        if silence < GRACE {
            return;
        }
        let map = known.map.as_ref().expect("an OSD that is up has a map");
        let report = |osd: &OsdId| OsdFailure {
            target: *osd,
            reporter: self.config.id,
            epoch: self.epoch,
            failed_for_ms: silence.as_millis() as u64,
            alive: false,
            target_up_from: map.info_of(*osd).map_or(Epoch(0), |info| info.up_from),
            refused: false,
            exited: false,
        };
        // Whom this OSD has seen go down it does not report.
        let down = |osd: &OsdId| {
            let info = map.info_of(*osd);
            map.is_down(*osd) && info.is_some_and(|info| info.down_at <= self.epoch)
        };
        let reports: Vec<_> = silent.iter().filter(|osd| !down(osd)).map(report).collect();
        drop(known);
        self.known.borrow_mut().reports += reports.len() as u64;
        self.report_at = now.mono + REPORT_AGAIN;
        reports.into_iter().for_each(|report| self.send(now, report, fx));
    }
}

impl Known {
    fn take_incremental(&mut self, epoch: Epoch, bytes: &[u8]) {
        if let Some(map) = self.map.as_mut().filter(|map| map.epoch.next() == epoch) {
            let inc = Incremental::decode(bytes).expect("monitors send what can be read");
            self.largest = self.largest.max(bytes.len());
            map.apply(&inc).expect("it follows");
        }
    }

    fn take_whole(&mut self, epoch: Epoch, bytes: &[u8]) {
        if self.map.as_ref().is_none_or(|map| map.epoch < epoch) {
            self.map = Some(OsdMap::decode(bytes).expect("monitors send what can be read"));
        }
    }
}

impl Node for Member {
    type Hop = Infallible;

    fn handle(&mut self, now: Now, input: Input<Infallible>, fx: &mut Fx) {
        let mut events = Vec::new();
        let left = self.messenger.handle(now, input, &mut NoServer, &mut events, fx);
        events.into_iter().for_each(|event| self.on_event(now, event, fx));
        match left {
            Some(Input::Start) => {
                // Machines that start together do not tick in the same millisecond.
                self.next_tick = now.mono + TICK + TICK * (self.config.id.0 * 7919 % 1000) / 1000;
                let start = if self.epoch.0 == 0 { 0 } else { self.epoch.0 as u64 + 1 };
                let item = SubscribeItem { start, once: false };
                self.mon.subscribe(now, &mut self.messenger, "osdmap", item, fx);
                self.mon.start(now, &mut self.messenger, fx);
            }
            Some(Input::Tick) => {
                self.take_relayed(now, fx);
                if now.mono >= self.mon.next_deadline() {
                    let mut out = Vec::new();
                    self.mon.on_tick(now, &mut self.messenger, &mut out, fx);
                }
                if now.mono >= self.next_tick {
                    self.on_tick(now, fx);
                }
            }
            _ => {}
        }
    }

    fn end_of_turn(&mut self, _: Now, _: &mut Fx) {}

    fn next_deadline(&self) -> Instant {
        let own = self.relayed.map_or(self.next_tick, |(at, ..)| at.min(self.next_tick));
        self.messenger.next_deadline().min(self.mon.next_deadline()).min(own)
    }
}
