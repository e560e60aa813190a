//! What OSDs say to the monitor, and tickets that are renewed on an open session.

use super::callers::is_remote;
use super::{Fx, Held, Monitor};
use crate::commands::errno;
use crate::log_service::priority;
use crate::mon_service::HostMetadata;
use crate::osd_service::{Boot, BootRefused, release, snaps};
use crate::pg_stats::OsdStat;
use crate::services::Order;
use maps::OsdAddrs;
use messenger::Message;
use messenger::auth::{AuthMethod, AuthServer, Mode, cephx};
use messenger::messages::internal::{self, kind};
use messenger::messages::{self, TypedMessage};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::node::{ConnId, LogLevel};
use types::time::Now;
use types::{DecodeError, EntityKind, features};

/// What an OSD with these features can do that those of the first release cannot.
fn beyond_first_release(features: u64) -> String {
    let all = [
        (features::SNAPSHOTS, snaps::SNAPSHOTS),
        (features::SPLITS, snaps::SPLITS),
        (features::MERGES, snaps::MERGES),
        (internal::FENCES_RANGES, snaps::RANGE_BLOCKLIST),
        (internal::ERASURE_CODING, snaps::ERASURE_CODING),
        (internal::DATA_FIRST, snaps::DATA_FIRST),
        (internal::RELEASE_0_3, release::FEATURE),
    ];
    let said = all.into_iter().filter(|(bit, _)| features::has(features, *bit));
    said.map(|(_, name)| name).collect::<Vec<_>>().join(" ")
}

impl Monitor {
    /// A message of an authenticated OSD's session. Those that speak for another OSD are dropped.
    pub(super) fn on_osd_message(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &Message,
        fx: &mut Fx,
    ) -> Result<(), DecodeError> {
        let Some(sender) = self.sessions[&conn].osd() else { return Ok(()) };
        match msg.kind {
            messages::kind::OSD_MAP => self.on_map_of_osd(conn, sender, msg)?,
            // OSDs repeat their requests, and these would change the map.
            other
                if self.services.catch_up.is_waiting() && other != kind::ROTATING_KEYS_REQUEST => {}
            kind::OSD_BOOT => {
                let boot = internal::OsdBoot::from_message(msg)?;
                if boot.osd == sender {
                    let host = HostMetadata::from_slice(&msg.middle).unwrap_or_default();
                    self.on_boot(now, conn, boot, host, fx);
                }
            }
            kind::OSD_FAILURE => {
                let report = internal::OsdFailure::from_message(msg)?;
                if report.reporter == sender {
                    self.on_failure(now, report);
                }
            }
            kind::OSD_STATS => {
                let stats = internal::OsdStats::from_message(msg)?;
                if stats.osd == sender {
                    self.on_stats(now, conn, stats, fx);
                }
            }
            kind::MARK_DOWN => {
                let request = internal::MarkDown::from_message(msg)?;
                let map = self.services.osd.map();
                let current = map.info_of(sender).is_some_and(|i| i.up_from == request.up_from);
                if request.osd == sender {
                    if current {
                        self.services.osd.on_mark_me_down(now, sender, request.dead);
                    }
                    self.hold(now, conn, Held::MarkedDown { osd: sender, tid: msg.tid }, fx);
                }
            }
            kind::ALIVE_REQUEST => {
                let request = internal::AliveRequest::from_message(msg)?;
                if request.osd == sender {
                    self.services.osd.on_alive(sender, request.up_thru);
                }
            }
            kind::PG_TEMP => {
                let request = internal::PgTemp::from_message(msg)?;
                if request.osd == sender {
                    let wanted: BTreeMap<_, _> = request
                        .pgs
                        .into_iter()
                        .map(|(pg, osds)| (pg, osds.iter().map(|o| o.0 as i32).collect()))
                        .collect();
                    self.services.osd.on_pg_temp(now, sender, &wanted);
                }
            }
            kind::ROTATING_KEYS_REQUEST => {
                let request = internal::RotatingKeysRequest::from_message(msg)?;
                self.on_rotating_keys(now, conn, request.service, msg.tid, fx);
            }
            other => self.log_line(LogLevel::Debug, format!("message {other:#x} ignored"), fx),
        }
        Ok(())
    }

    pub(super) fn hold(&mut self, now: Now, conn: ConnId, held: Held, fx: &mut Fx) {
        if self.is_editing(now) {
            self.held.push((conn, held));
        } else {
            self.send_held(now, conn, held, fx);
        }
    }

    fn on_boot(
        &mut self,
        now: Now,
        conn: ConnId,
        boot: internal::OsdBoot,
        host: HostMetadata,
        fx: &mut Fx,
    ) {
        if !release::admits(self.services.osd.view(), boot.features) {
            let text =
                format!("boot of osd.{} refused: this cluster requires release 0.3.0", boot.osd);
            return self.log_line(LogLevel::Warn, text, fx);
        }
        let has_ranges = !self.services.osd.view().range_blocklist.is_empty();
        if has_ranges && !features::has(boot.features, internal::FENCES_RANGES) {
            let text =
                format!("boot of osd.{} refused: its release ignores blocklisted ranges", boot.osd);
            return self.log_line(LogLevel::Warn, text, fx);
        }
        let needs_erasure_coding = self.services.osd.has_erasure_coded_pools();
        if needs_erasure_coding && !features::has(boot.features, internal::ERASURE_CODING) {
            let text = format!(
                "boot of osd.{} refused: its release cannot store erasure-coded pools",
                boot.osd
            );
            return self.log_line(LogLevel::Warn, text, fx);
        }
        let needs_data_first = self.services.osd.has_data_first_pools();
        if needs_data_first && !features::has(boot.features, internal::DATA_FIRST) {
            let text = format!(
                "boot of osd.{} refused: its release does not know the order of chunks of an erasure-coded pool",
                boot.osd
            );
            return self.log_line(LogLevel::Warn, text, fx);
        }
        let session = &self.sessions[&conn];
        // Where clients of ours find the core that serves a PG (docs/formats.md); strings, as Ceph's
        // metadata are.
        let core_addrs: Vec<String> = boot.core_addrs.iter().map(|a| a.to_string()).collect();
        let mut metadata = json!({
            "id": boot.osd.0,
            "hostname": boot.hostname,
            "ceph_version": boot.version,
            "ceph_release": "pacific",
            "front_addr": boot.public_addrs.to_string(),
            "back_addr": boot.cluster_addrs.to_string(),
            "hb_front_addr": boot.public_addrs.to_string(),
            "hb_back_addr": boot.cluster_addrs.to_string(),
            "osd_objectstore": "seastore",
            "default_device_class": boot.device_class,
            "bluestore_bdev_size": boot.space.total.to_string(),
            "kermes_store_shards": boot.store_shards.to_string(),
            "kermes_shard_addrs": core_addrs.join(" "),
            (snaps::FEATURES): beyond_first_release(boot.features),
        });
        for (key, value) in host {
            if metadata.get(&key).is_none() {
                metadata[key] = value.into();
            }
        }
        if let Some(disk) = boot.device_node.rsplit('/').next().filter(|disk| !disk.is_empty()) {
            metadata["bluestore_bdev_dev_node"] = boot.device_node.as_str().into();
            metadata["devices"] = disk.into();
        }
        let weight = match boot.crush_weight {
            asked if asked >= 0.0 => asked,
            // Ceph's smallest weight that is not zero when a device is far below 1 TiB.
            _ => {
                let size = boot.space.total as f64 / (1u64 << 40) as f64;
                (size * 100_000.0).round() / 100_000.0
            }
        };
        let location = match boot.crush_location.as_str() {
            _ if boot.crush_stays => BTreeMap::new(),
            "" => crate::placement::of_machine(&boot.hostname),
            asked => crate::placement::from_text(asked),
        };
        let boot = Boot {
            osd: boot.osd,
            uuid: boot.uuid,
            addrs: OsdAddrs {
                heartbeat_back: boot.cluster_addrs.clone(),
                heartbeat_front: boot.public_addrs.clone(),
                client: boot.public_addrs,
                cluster: boot.cluster_addrs,
            },
            epoch: boot.epoch,
            metadata,
            features: session.peer.features
                | boot.features & (features::JOINS | maps::replication::FEATURE),
            last_clean: Default::default(),
            location,
            weight,
            device_class: boot.device_class,
        };
        let osd = boot.osd;
        let was_up = self.services.osd.view().is_up(osd);
        match self.services.osd.boot(now, &boot) {
            Ok(()) if was_up => {}
            Ok(()) => {
                self.note(now, priority::INFO, format!("osd.{osd} {} boot", boot.addrs.client));
            }
            // The cluster log says until when.
            Err(BootRefused::Flaps) => {}
            Err(refused) => {
                let text = format!("boot of osd.{osd} refused: {refused:?}");
                self.log_line(LogLevel::Warn, text, fx);
            }
        }
        self.note_remarks(now);
    }

    /// What the cluster log is to say of OSDs that come and go.
    pub(super) fn note_remarks(&mut self, now: Now) {
        for text in std::mem::take(&mut self.services.osd.liveness.remarks) {
            self.note(now, priority::WARN, text);
        }
    }

    fn on_failure(&mut self, now: Now, report: internal::OsdFailure) {
        let map = self.services.osd.map();
        let current =
            map.info_of(report.target).is_some_and(|i| i.up_from == report.target_up_from);
        if !current {
            return;
        }
        if report.alive {
            self.services.osd.on_failure_withdrawn(report.reporter, report.target);
            return;
        }
        if report.refused {
            self.services.osd.on_refused(now, report.reporter, report.target);
        }
        // What it says of the time is for monitors that know only of silence.
        let silent = Duration::from_millis(if report.refused { 0 } else { report.failed_for_ms });
        if self.services.osd.on_failure_report(now, report.reporter, report.target, silent) {
            let rank = types::EntityName::osd(report.reporter);
            let text =
                format!("osd.{} failed (reported by osd.{})", report.target, report.reporter);
            let id = report.reporter.to_string();
            let who = (EntityKind::Osd as u32, id.as_str());
            self.services.log.note(now.wall, who, rank, priority::INFO, text);
            self.note_remarks(now);
        }
    }

    /// OSDs that refuse connections go down once their own sessions are gone too.
    pub(super) fn bury_osds(&mut self, now: Now) {
        let sessions = &self.sessions;
        let is_here = |osd| sessions.of_osd(osd).is_some();
        for osd in self.services.osd.bury(now, is_here) {
            self.note(now, priority::INFO, format!("osd.{osd} failed (its process has ended)"));
        }
    }

    fn on_stats(&mut self, now: Now, conn: ConnId, stats: internal::OsdStats, fx: &mut Fx) {
        let map = self.services.osd.map().clone();
        let current = map.info_of(stats.osd).is_some_and(|i| i.up_from == stats.up_from);
        if current && map.is_up(stats.osd) {
            self.services.osd.on_beacon(now, stats.osd);
        }
        if stats.sequence == super::reports::BEACON {
            return;
        }
        let stat = OsdStat {
            epoch: stats.epoch,
            up_from: stats.up_from,
            sequence: stats.sequence,
            total: stats.space.total,
            used: stats.space.used,
            available: stats.space.available,
            commit_latency_us: stats.commit_latency_us,
            apply_latency_us: stats.apply_latency_us,
            slow: stats.slow,
            done: stats.done,
        };
        if let Some(images) = stats.images {
            self.services.stats.images.on_report(now.mono, stats.osd, images);
        }
        // Clients of sealed PGs wait for the merge.
        if stats.pgs.iter().any(|pg| pg.state & crate::pg_stats::pg_state::PREMERGE != 0) {
            self.next_tick = now.mono;
        }
        self.services.stats.on_report(now, stats.osd, stat, stats.pgs);
        // One who lags without following the map is told. Its own monitor knows what it follows.
        let follows = is_remote(conn) || self.sessions[&conn].subscriptions.contains_key("osdmap");
        if !follows && stats.epoch < map.epoch {
            for update in self.services.osd.updates_from(stats.epoch.next()) {
                self.send(now, conn, update.into_message(0), fx);
            }
        }
    }

    /// OSDs fetch the secrets of their own service, nothing else, and only where no one else can
    /// read them.
    fn on_rotating_keys(&mut self, now: Now, conn: ConnId, service: u32, tid: u64, fx: &mut Fx) {
        if service != EntityKind::Osd as u32 {
            return;
        }
        let peer = &self.sessions[&conn].peer;
        if peer.mode != Mode::Secure {
            if peer.method == AuthMethod::Cephx {
                let text = format!("{} gets no secrets: not in secure mode", peer.auth_name);
                self.log_line(LogLevel::Warn, text, fx);
            }
            return;
        }
        let auth = &mut self.services.auth;
        let secrets = auth.rotating(EntityKind::Osd).map_or(BTreeMap::new(), |r| r.secrets.clone());
        let key = |(id, secret): (u64, cephx::ExpiringKey)| internal::RotatingKey {
            id,
            key: secret.key.to_vec().into(),
            expires: secret.expires,
            tagged: !auth.takes_untagged(EntityKind::Osd, id),
        };
        let keys = secrets.into_iter().map(key).collect();
        let reply = internal::RotatingKeysReply { service, keys };
        self.send(now, conn, reply.into_message(tid), fx);
    }

    /// Tickets renewed on an open session.
    pub(super) fn on_auth(
        &mut self,
        now: Now,
        conn: ConnId,
        request: messages::Auth,
        tid: u64,
        fx: &mut Fx,
    ) {
        let peer = &self.sessions[&conn].peer;
        let global_id = peer.global_id;
        let auth = &mut self.services.auth;
        let rotating = auth.entity(&peer.auth_name).and_then(|entity| {
            let secrets = auth.rotating(peer.auth_name.kind)?;
            cephx::mon::answer_rotating(&request.payload, &entity.key, secrets)
        });
        let renewed = cephx::mon::answer_renewal(
            auth,
            now.wall,
            &mut self.rng,
            (&peer.auth_name, global_id),
            peer.challenge,
            &request.payload,
        )
        .and_then(Result::ok);
        let payload = rotating.or(renewed);
        let reply = messages::AuthReply {
            protocol: request.protocol,
            result: if payload.is_some() { 0 } else { errno::EACCES },
            global_id,
            payload: payload.unwrap_or_default().into(),
            text: String::new(),
        };
        self.send(now, conn, reply.into_message(tid), fx);
    }

    /// What commands have OSDs do. One that is not connected gets only scrub orders, later.
    pub(super) fn send_orders(&mut self, now: Now, fx: &mut Fx) {
        for (osd, order) in std::mem::take(&mut self.services.orders) {
            if let Some(conn) = self.sessions.of_osd(osd) {
                let message = match order {
                    Order::Scrub(order) => order.into_message(0),
                    Order::Force(order) => order.into_message(0),
                };
                self.send(now, conn, message, fx);
            } else if let Order::Scrub(order) = order {
                self.services.scrub_orders.on_unsent(&order);
            }
        }
    }

    /// Every OSD that is connected gets the secrets that have just been committed.
    pub(super) fn push_rotating_keys(&mut self, now: Now, fx: &mut Fx) {
        let own = self.sessions.iter().filter(|(c, s)| s.osd().is_some() && !is_remote(**c));
        let osds: Vec<ConnId> = own.map(|(c, _)| *c).collect();
        for conn in osds {
            self.on_rotating_keys(now, conn, EntityKind::Osd as u32, 0, fx);
        }
    }
}
