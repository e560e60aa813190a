//! Core 0 and the monitor: maps, tickets, boot, and the way out.
//!
//! Start: every core mounts its shards; then the stored map is taken up and maps since then are
//! asked for; when the newest is here, OSD_BOOT goes out until a map shows this OSD as up at its
//! address. A map that shows it as down (marked wrongly, or while it was away) begins that anew.

use super::Leader;
use super::misplaced::{EXIT_MISPLACED, StoredPg};
use super::releases::{self, Releases, Step};
use crate::crush_place::Place;
use crate::node::hop::FromLeader;
use crate::node::{Core, Fx, OsdHop, log};
use crate::shard::{MAP_KEY, Shard, osd_object};
use bytes::Bytes;
use maps::{OsdInfo, OsdMap};
use messenger::message::Message;
use messenger::messages::internal::{
    BOOT_FEATURES, MarkDown, OsdBoot, RotatingKeysReply, RotatingKeysRequest,
};
use messenger::messages::{SubscribeItem, TypedMessage};
use seastore::{Miss, Store, Superblock, Transaction, TxnOp};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::bound::Bound;
use types::node::{Effect, LogLevel};
use types::time::Now;
use types::{EntityKind, Epoch, Fsid, Instant, PgId, PoolId};

const BOOT_AGAIN: Duration = Duration::from_secs(1);
/// The map is stored so often while it changes; at once when there are more PGs.
const STORE_MAP_EVERY: Duration = Duration::from_secs(5);
/// It is also stored after this many epochs, because monitors keep only 500 before the one that an OSD has reported.
const STORE_MAP_EPOCHS: Bound = Bound { name: "osd.unstored_epochs", value: 256, least: 2 };
/// The process's exit code when the device is not this cluster's OSD.
const EXIT_NOT_OURS: i32 = 1;
/// For the monitor's answer before the process ends. The driver may take 0.8 s more to send what
/// is queued, and a daemon that is told to stop has two.
const STOP_WAIT: Duration = Duration::from_millis(700);
/// Monitors push new secrets. The OSD also asks at this interval, and ignores their expiry, which is by a monitor's clock.
const KEYS_INTERVAL: Duration = Duration::from_secs(5);
const KEYS_RETRY: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct Boot {
    started: bool,
    /// The PGs that the store had at its mount. They are forgotten when the OSD is up.
    mounted_pgs: Vec<StoredPg>,
    /// A PG for which the OSD has to stop, because it is in the wrong shard.
    misplaced: Option<PgId>,
    /// The newest epoch that the monitor spoke of.
    newest: Epoch,
    /// The leader's epoch, if it was asked.
    confirmed: Option<Epoch>,
    releases: Releases,
    sent_at: Option<Instant>,
    was_up: bool,
    /// This process has been up. From then on its CRUSH location is the operator's to change.
    is_placed: bool,
    /// The central configuration has come: it says where the OSD belongs.
    configured: bool,
    stored: Epoch,
    /// This OSD's `up_thru` in the last map that this process has stored.
    stored_up_thru: Epoch,
    store_at: Instant,
    keys_at: Instant,
    /// Going down: the process ends by then, with this code.
    stop_at: Option<Instant>,
    exit_code: i32,
    /// Cores that may still answer reads.
    reading: u16,
    down_acked: bool,
}

/// How many PGs each pool has. A map that knows of none is no help to who rebuilds the monitors from it.
pub(crate) fn pg_nums(map: &OsdMap) -> Vec<(PoolId, u32)> {
    map.pools.iter().map(|(id, pool)| (*id, pool.pg_num)).collect()
}

/// The map that was stored last, in the first shard of a store; `None` if there is none that can be read.
pub fn stored_map(store: &Store) -> Result<Option<OsdMap>, Miss> {
    let bytes = store.omap_get(&osd_object(), MAP_KEY)?;
    Ok(bytes.and_then(|bytes| OsdMap::decode(bytes).ok()))
}

impl Leader {
    /// One more core has mounted its shards, and found these PGs. Returns true when the last one has.
    pub fn on_core_mounted(&mut self, cores: u16, pgs: Vec<StoredPg>) -> bool {
        self.boot.mounted_pgs.extend(pgs);
        self.cores_mounted += 1;
        self.cores_mounted >= cores && !std::mem::replace(&mut self.boot.started, true)
    }

    /// Connects to a monitor, and asks for the maps that follow the stored one.
    pub fn start(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        let epoch = core.history.epoch();
        self.boot.stored = epoch;
        self.mon.set_map_stamp(core.history.map().map(|map| map.stamp()));
        // From the stored map on; without one, the newest full map.
        let start = if epoch.0 == 0 { 0 } else { epoch.0 as u64 + 1 };
        let item = SubscribeItem { start, once: false };
        self.mon.subscribe(now, &mut core.messenger, "osdmap", item, fx);
        self.mon.start(now, &mut core.messenger, fx);
    }

    /// A session with a monitor is ready.
    pub fn on_connected(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        self.ask_keys(core, now, fx);
        self.boot.sent_at = None;
        self.try_boot(core, now, fx);
    }

    /// The central configuration has arrived.
    pub fn on_configured(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        self.boot.configured = true;
        self.try_boot(core, now, fx);
    }

    /// The leading monitor has named its newest epoch.
    pub fn on_version(&mut self, core: &mut Core, now: Now, newest: Epoch, fx: &mut Fx) {
        self.boot.confirmed = Some(newest);
        self.check_identity(core, now, fx);
    }

    /// The monitor has named the versions of the running daemons.
    pub fn on_versions(&mut self, core: &mut Core, now: Now, output: &[u8], fx: &mut Fx) {
        let map = core.history.map().expect("only an OSD with a map asks");
        match self.boot.releases.on_versions(now.mono, map, output) {
            Some(why) => log(fx, LogLevel::Error, format!("osd.{} does not boot: {why}", core.me)),
            None => self.try_boot(core, now, fx),
        }
    }

    pub fn on_down_acked(&mut self, core: &mut Core, now: Now, shards: &[Shard], fx: &mut Fx) {
        // A withdrawal is acknowledged in the same way, long before the process stops.
        self.boot.down_acked = self.boot.stop_at.is_some();
        self.try_exit(core, now, shards, fx);
    }

    pub fn on_keys(&mut self, core: &mut Core, now: Now, reply: &RotatingKeysReply, fx: &mut Fx) {
        if !core.auth.take(reply) {
            log(fx, LogLevel::Error, "a rotating key cannot be read".into());
            return;
        }
        self.boot.keys_at = now.mono + KEYS_INTERVAL;
        core.to_others(fx, || FromLeader::Secrets(Box::new(reply.clone())));
        self.try_boot(core, now, fx);
    }

    pub fn are_keys_due(&self, now: Now) -> bool {
        self.mon.is_ready() && now.mono >= self.boot.keys_at
    }

    /// Maps have been applied, or with `!whole` could not be. `newest` is the monitor's newest epoch. Returns true if the
    /// OSD has come up.
    pub fn on_maps(
        &mut self,
        core: &mut Core,
        now: Now,
        newest: Epoch,
        whole: bool,
        fx: &mut Fx,
    ) -> bool {
        self.check_identity(core, now, fx);
        let epoch = core.history.epoch();
        let booted = core.booted();
        self.boot.newest = self.boot.newest.max(newest);
        self.mon.set_map_stamp(core.history.map().map(|map| map.stamp()));
        if whole {
            self.mon.got("osdmap", epoch.0 as u64);
        } else {
            let item = SubscribeItem { start: 0, once: false };
            self.mon.subscribe(now, &mut core.messenger, "osdmap", item, fx);
        }
        let was_up = std::mem::replace(&mut self.boot.was_up, booted);
        if booted && !was_up {
            self.boot.sent_at = None;
            self.boot.is_placed = true;
            self.boot.mounted_pgs = Vec::new();
            log(fx, LogLevel::Info, format!("osd.{} is up at epoch {epoch}", core.me));
        } else if !booted && was_up {
            log(fx, LogLevel::Warn, format!("map {epoch} shows osd.{} as down", core.me));
        }
        self.try_boot(core, now, fx);
        booted && !was_up
    }

    /// The OSD no longer counts as booted, although the map shows it as up.
    pub fn boot_again(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        self.boot.was_up = false;
        self.try_boot(core, now, fx);
    }

    pub fn send_mon(&mut self, core: &mut Core, now: Now, message: Message, fx: &mut Fx) -> bool {
        self.mon.send(now, &mut core.messenger, message, fx)
    }

    pub fn ask_keys(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        if !core.auth.needs_keys() {
            return;
        }
        self.boot.keys_at = now.mono + KEYS_RETRY;
        let request = RotatingKeysRequest { service: EntityKind::Osd as u32 };
        self.send_mon(core, now, request.into_message(0), fx);
    }

    /// Leaves if the leader's map knows another store under this number. A monitor that lags may show the disk that this
    /// one replaces.
    pub fn check_identity(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        let Some(why) = stranger(core) else { return };
        match self.boot.confirmed {
            Some(epoch) if core.history.epoch() >= epoch => leave(why, fx),
            Some(_) => {}
            None => {
                self.mon.get_version(now, &mut core.messenger, "osdmap", fx);
            }
        }
    }

    pub fn try_boot(&mut self, core: &mut Core, now: Now, fx: &mut Fx) {
        if stranger(core).is_some() {
            return;
        }
        let booted = core.booted();
        let epoch = core.history.epoch();
        let space = self.all_stats().space;
        let boot = &mut self.boot;
        let due = boot.sent_at.is_none_or(|at| now.mono.since(at) >= BOOT_AGAIN);
        if booted || !due || boot.stop_at.is_some() || epoch.0 == 0 || epoch < boot.newest {
            return;
        }
        if !boot.configured || !self.heartbeats.is_heard(core, now.mono) {
            return;
        }
        if !core.auth.has_keys() || !self.mon.is_ready() || self.sickness.is_unfit(core) {
            return;
        }
        if let Some(map) = core.history.map()
            && let Some(stored) = boot
                .mounted_pgs
                .iter()
                .find(|stored| stored.is_misplaced(map, core.config.superblock.shards))
        {
            boot.misplaced = Some(stored.pg);
            return;
        }
        match core.history.map().map_or(Step::Wait, |map| boot.releases.step(now.mono, map)) {
            Step::Boot => {}
            Step::Ask => {
                let (command, input) = (releases::VERSIONS.to_owned(), Default::default());
                self.mon.command(now, &mut core.messenger, command, input, fx);
                return;
            }
            Step::Wait => return,
        }
        boot.sent_at = Some(now.mono);
        let place = if boot.is_placed { Ok(Place::unchanged()) } else { Place::of(&core.settings) };
        let place = place.unwrap_or_else(|why| {
            let text = format!("osd.{} stays where it is in the CRUSH map: {why}", core.me);
            log(fx, LogLevel::Error, text);
            Place::unchanged()
        });
        let message = OsdBoot {
            osd: core.me,
            uuid: core.config.superblock.osd_uuid,
            public_addrs: core.config.addrs.clone(),
            cluster_addrs: core
                .config
                .cluster
                .as_ref()
                .map_or(&core.config.addrs, |c| &c.shared)
                .clone(),
            core_addrs: core.config.core_addrs.clone(),
            epoch,
            features: BOOT_FEATURES,
            store_shards: core.config.superblock.shards as u32,
            space,
            hostname: core.config.hostname.clone(),
            version: core.config.version.clone(),
            device_class: core.config.device_class.clone(),
            crush_location: place.location,
            crush_stays: place.stays,
            crush_weight: place.weight,
            device_node: core.config.device_node.clone(),
        };
        let middle = types::enc::Encode::to_vec(&metadata(core)).into();
        self.send_mon(core, now, Message { middle, ..message.into_message(0) }, fx);
    }

    /// A shard has found chunks of a PG that belongs to another shard.
    pub fn on_misplaced(&mut self, pg: PgId) {
        self.boot.misplaced = Some(pg);
    }

    /// Stops the OSD if a PG is misplaced. The stored map then says where it belongs.
    pub fn stop_if_misplaced(
        &mut self,
        core: &mut Core,
        now: Now,
        shards: &mut [Shard],
        fx: &mut Fx,
    ) {
        let Some(pg) = self.boot.misplaced.filter(|_| self.boot.stop_at.is_none()) else { return };
        let text = format!("pg {pg} is in the wrong store shard; osd.{} stops to move it", core.me);
        log(fx, LogLevel::Warn, text);
        self.store_map(core, now, true, &mut shards[0]);
        self.go_down(core, now, EXIT_MISPLACED, shards, fx);
    }

    /// Stores the newest map, so that a restart asks only for what came since.
    pub fn store_map(&mut self, core: &mut Core, now: Now, at_once: bool, shard: &mut Shard) {
        let is_usable = stranger(core).is_none() && !core.device_failed;
        let Some(map) = core.history.map().filter(|_| is_usable).cloned() else {
            return;
        };
        let boot = &mut self.boot;
        let is_far_behind =
            STORE_MAP_EPOCHS.is_reached_by(map.epoch.0.saturating_sub(boot.stored.0) as usize);
        // Monitors that are restored tell by the stored map whether this OSD has served in epochs that they lack.
        let up_thru = map.info_of(core.me).map_or(Epoch(0), |info| info.up_thru);
        let begins_to_serve = up_thru != boot.stored_up_thru;
        let is_due = at_once || begins_to_serve || is_far_behind || now.mono >= boot.store_at;
        if map.epoch == boot.stored || !is_due {
            return;
        }
        boot.stored = map.epoch;
        boot.stored_up_thru = up_thru;
        boot.store_at = now.mono + STORE_MAP_EVERY;
        let o = Rc::new(osd_object());
        let pairs = vec![(Bytes::from_static(MAP_KEY), Bytes::from(map.encode()))];
        shard.submit_raw(Transaction::from(vec![TxnOp::OmapSet { o, pairs }]));
    }

    /// One more core answers no reads.
    pub fn on_reads_ended(&mut self, core: &mut Core, now: Now, shards: &[Shard], fx: &mut Fx) {
        self.boot.reading = self.boot.reading.saturating_sub(1);
        if self.boot.reading > 0 {
            return;
        }
        let up_from = core.up_from();
        let epoch = core.history.epoch();
        let told = core.booted() && {
            let message = MarkDown { osd: core.me, epoch, up_from, dead: true };
            self.send_mon(core, now, message.into_message(0), fx)
        };
        self.boot.down_acked = !told;
        self.try_exit(core, now, shards, fx);
    }

    pub fn try_exit(&mut self, core: &mut Core, now: Now, shards: &[Shard], fx: &mut Fx) {
        // What a failed device has not finished, it never will.
        let quiet = core.device_failed || shards.iter().all(|s| s.is_quiet());
        let Some(stop_at) = self.boot.stop_at else { return };
        if (self.boot.down_acked && quiet) || now.mono >= stop_at {
            fx.push(Effect::Exit { code: self.boot.exit_code });
        } else {
            core.wake_at(now.mono + Duration::from_millis(20));
        }
    }

    /// Tells the monitor when no core answers reads any more, so that the map changes at once and not when
    /// peers miss the heartbeats, and ends the process with the highest `code` of all calls when it has
    /// answered, at the latest after [`STOP_WAIT`].
    pub fn go_down(
        &mut self,
        core: &mut Core,
        now: Now,
        code: i32,
        shards: &mut [Shard],
        fx: &mut Fx,
    ) {
        let cores = core.config.cores;
        self.boot.exit_code = self.boot.exit_code.max(code);
        if self.boot.stop_at.is_some() {
            self.try_exit(core, now, shards, fx);
            return;
        }
        self.boot.stop_at = Some(now.mono + STOP_WAIT);
        self.boot.reading = cores;
        core.to_others(fx, || OsdHop::EndReads);
        shards.iter_mut().for_each(Shard::end_reads);
        self.on_reads_ended(core, now, shards, fx);
        core.wake_at(now.mono + Duration::from_millis(20));
    }
}

/// What the OSD says of its host and its store when it boots.
fn metadata(core: &Core) -> BTreeMap<String, String> {
    let Superblock { osd_uuid, store_uuid, .. } = core.config.superblock;
    let mut metadata = core.host.clone();
    metadata.insert(OsdInfo::STORE_KEY.into(), format!("{osd_uuid}/{store_uuid}"));
    metadata
}

/// Why the store is not the one that the map knows under this OSD's number, if it is not.
fn stranger(core: &Core) -> Option<String> {
    let map = core.history.map()?;
    let known = *map.uuid.get(core.me.0 as usize)?;
    let ours = core.config.superblock.osd_uuid;
    (map.exists(core.me) && known != Fsid::default() && known != ours)
        .then(|| format!("the cluster knows osd.{} as {known}, the store is {ours}", core.me))
}

pub(crate) fn leave(why: String, fx: &mut Fx) {
    log(fx, LogLevel::Error, why);
    fx.push(Effect::Exit { code: EXIT_NOT_OURS });
}
