//! The messages between OSDs and the leader: boots, failure reports, statistics, requests for map changes, and orders.

use super::callers::is_remote;
use super::context::Context;
use super::proposer::Held;
use super::publisher::Publisher;
use super::{stale_store, tickets};
use crate::compat;
use crate::log_service::priority;
use crate::mon_service::HostMetadata;
use crate::osd_service::{Boot, BootRefused};
use crate::pg_stats::OsdStat;
use crate::services::Order;
use maps::OsdAddrs;
use messenger::Message;
use messenger::messages::image_counts::{ImageCounts, ImageCountsAck};
use messenger::messages::internal::{self, kind};
use messenger::messages::qos::{TenantStats, TokenGrants, TokenRequest};
use messenger::messages::{self, TypedMessage};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::Decode;
use types::node::{ConnId, LogLevel};
use types::{DecodeError, EntityKind, OsdId};

/// What a monitor of 0.6.0 looks for in an OSD's metadata before it uses a feature.
const FEATURES_FOR_0_6: &str = "snapshots splits merges range-blocklist erasure-coding data-first \
                                fair-shares latency-targets release-0.3 release-0.4";

/// Takes a message of an authenticated OSD. One that names another OSD as its sender is dropped.
pub fn on_message(
    cx: &mut Context,
    publisher: &Publisher,
    conn: ConnId,
    msg: &Message,
) -> Result<Option<Held>, DecodeError> {
    let Some(sender) = cx.sessions[&conn].osd() else { return Ok(None) };
    let is_frozen = cx.services.catch_up.is_waiting();
    match msg.kind {
        messages::kind::OSD_MAP => stale_store::on_map_of_osd(cx, conn, sender, msg)?,
        // OSDs repeat their requests, and these would change the map.
        kind::OSD_FAILURE | kind::MARK_DOWN | kind::ALIVE_REQUEST | kind::PG_TEMP if is_frozen => {}
        kind::OSD_BOOT => {
            let boot = internal::OsdBoot::from_message(msg)?;
            stale_store::on_osd_epoch(cx, conn, sender, boot.epoch);
            if boot.osd == sender && !is_frozen && boot.epoch <= cx.services.osd.epoch() {
                let host = HostMetadata::from_slice(&msg.middle).unwrap_or_default();
                on_boot(cx, conn, boot, host);
            }
        }
        kind::OSD_FAILURE => {
            let report = internal::OsdFailure::from_message(msg)?;
            if report.reporter == sender {
                on_failure(cx, report);
            }
        }
        kind::OSD_STATS => {
            let stats = internal::OsdStats::from_message(msg)?;
            stale_store::on_osd_epoch(cx, conn, sender, stats.epoch);
            if stats.osd == sender && !is_frozen {
                on_stats(cx, publisher, conn, stats);
            }
        }
        kind::FINDINGS => {
            cx.services.sick.on_findings(cx.now.mono, sender, TypedMessage::from_message(msg)?)
        }
        kind::TENANT_STATS => {
            cx.services.qos.on_report(cx.now.mono, sender, TenantStats::from_message(msg)?)
        }
        kind::IMAGE_COUNTS => on_image_counts(cx, conn, sender, ImageCounts::from_message(msg)?),
        kind::TOKEN_REQUEST => on_token_request(cx, conn, TokenRequest::from_message(msg)?),
        kind::MARK_DOWN => {
            let request = internal::MarkDown::from_message(msg)?;
            let map = cx.services.osd.map();
            let current = map.info_of(sender).is_some_and(|i| i.up_from == request.up_from);
            if request.osd == sender {
                if current {
                    cx.services.osd.on_mark_me_down(cx.now, sender, request.dead);
                }
                return Ok(Some(Held::MarkedDown { osd: sender, tid: msg.tid }));
            }
        }
        kind::ALIVE_REQUEST => {
            let request = internal::AliveRequest::from_message(msg)?;
            if request.osd == sender {
                cx.services.osd.on_alive(sender, request.up_thru);
            }
        }
        kind::PG_TEMP => {
            let request = internal::PgTemp::from_message(msg)?;
            if request.osd == sender {
                let requested: BTreeMap<_, _> = request
                    .pgs
                    .into_iter()
                    .map(|(pg, osds)| (pg, osds.iter().map(|o| o.0 as i32).collect()))
                    .collect();
                cx.services.osd.on_pg_temp(cx.now, sender, &requested);
            }
        }
        kind::ROTATING_KEYS_REQUEST => {
            let request = internal::RotatingKeysRequest::from_message(msg)?;
            if request.service == EntityKind::Osd as u32 {
                tickets::send_osd_secrets(cx, conn, msg.tid);
            }
        }
        other => cx.log_line(LogLevel::Debug, format!("message {other:#x} ignored")),
    }
    Ok(None)
}

fn on_boot(cx: &mut Context, conn: ConnId, boot: internal::OsdBoot, host: HostMetadata) {
    let release = compat::release_of(&host, &boot.version);
    if let Some(why) = compat::refusal(cx.services.osd.view(), release) {
        return cx.log_line(LogLevel::Warn, format!("boot of osd.{} refused: {why}", boot.osd));
    }
    let session = &cx.sessions[&conn];
    let metadata = metadata_of(&boot, host);
    let weight = match boot.crush_weight {
        asked if asked >= 0.0 => asked,
        // The weight is the size in TiB, rounded to five decimals as in Ceph.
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
        features: session.peer.features | maps::upgrade::PEERING_FEATURES,
        location,
        weight,
        device_class: boot.device_class,
    };
    let osd = boot.osd;
    let was_up = cx.services.osd.view().is_up(osd);
    match cx.services.osd.boot(cx.now, &boot) {
        Ok(()) if was_up => {}
        Ok(()) => {
            cx.services.osd.edit().flags |= compat::FLAGS_FOR_0_6;
            cx.note(priority::INFO, format!("osd.{osd} {} boot", boot.addrs.client));
        }
        // The cluster log reports why it is held down.
        Err(BootRefused::Flaps | BootRefused::Aside) => {}
        // It asks again when it has the newer maps.
        Err(BootRefused::Behind) => {}
        Err(refused) => {
            let text = format!("boot of osd.{osd} refused: {refused:?}");
            cx.log_line(LogLevel::Warn, text);
        }
    }
    note_remarks(cx);
}

/// What `osd metadata` shows of an OSD that boots.
fn metadata_of(boot: &internal::OsdBoot, host: HostMetadata) -> serde_json::Value {
    // Our clients find the core that serves a PG in these addresses (docs/formats.md). All values are strings, as in Ceph.
    let core_addrs: Vec<String> = boot.core_addrs.iter().map(|a| a.to_string()).collect();
    let ceph = maps::CephVersion::of(&boot.version);
    let mut metadata = json!({
        "id": boot.osd.0,
        "hostname": boot.hostname,
        "ceph_version": boot.version,
        "ceph_version_short": ceph.number,
        "ceph_release": ceph.release.name(),
        "front_addr": boot.public_addrs.to_string(),
        "back_addr": boot.cluster_addrs.to_string(),
        "hb_front_addr": boot.public_addrs.to_string(),
        "hb_back_addr": boot.cluster_addrs.to_string(),
        "osd_objectstore": "seastore",
        "default_device_class": boot.device_class,
        "bluestore_bdev_size": boot.space.total.to_string(),
        "kermes_store_shards": boot.store_shards.to_string(),
        "kermes_shard_addrs": core_addrs.join(" "),
        "kermes_features": FEATURES_FOR_0_6,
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
    metadata
}

/// Writes the warnings about flapping OSDs to the cluster log.
pub fn note_remarks(cx: &mut Context) {
    for text in std::mem::take(&mut cx.services.osd.liveness.remarks) {
        cx.note(priority::WARN, text);
    }
}

fn on_failure(cx: &mut Context, report: internal::OsdFailure) {
    let map = cx.services.osd.map();
    let current = map.info_of(report.target).is_some_and(|i| i.up_from == report.target_up_from);
    let has_booted_again =
        cx.services.osd.view().addrs_of(report.target) != map.addrs_of(report.target);
    if !current || has_booted_again {
        return;
    }
    if report.exited {
        return cx.services.osd.on_exited(cx.now, report.target);
    }
    if report.alive {
        cx.services.osd.on_failure_withdrawn(report.reporter, report.target);
        return;
    }
    if report.refused {
        cx.services.osd.on_refused(cx.now, report.reporter, report.target);
    }
    // A refused connection says nothing about how long the OSD has been silent.
    let silent = Duration::from_millis(if report.refused { 0 } else { report.failed_for_ms });
    if cx.services.osd.on_failure_report(cx.now, report.reporter, report.target, silent) {
        let rank = types::EntityName::osd(report.reporter);
        let text = format!("osd.{} failed (reported by osd.{})", report.target, report.reporter);
        let id = report.reporter.to_string();
        let who = (EntityKind::Osd as u32, id.as_str());
        cx.log_line(LogLevel::Info, text.clone());
        cx.services.log.note(cx.now.wall, who, rank, priority::INFO, text);
        note_remarks(cx);
    }
}

/// OSDs that refuse connections go down once their own sessions are gone too.
pub fn mark_exited_osds_down(cx: &mut Context) {
    if cx.services.catch_up.is_waiting() {
        return;
    }
    let sessions = &cx.sessions;
    let is_here = |osd| sessions.of_osd(osd).is_some();
    for line in cx.services.osd.bury(cx.now, is_here) {
        cx.note_decision(line);
    }
}

fn on_image_counts(cx: &mut Context, conn: ConnId, osd: OsdId, counts: ImageCounts) {
    let ack = ImageCountsAck(counts.id);
    crate::image_usage::on_counts(&mut cx.services, cx.now.mono, osd, counts);
    cx.send(conn, ack.into_message(0));
}

fn on_token_request(cx: &mut Context, conn: ConnId, TokenRequest { core, demands }: TokenRequest) {
    let grant = |demand| cx.services.qos.buckets.grant(cx.now.mono, demand);
    let grants = demands.into_iter().map(grant).collect();
    cx.send(conn, TokenGrants { core, grants }.into_message(0));
}

fn on_stats(cx: &mut Context, publisher: &Publisher, conn: ConnId, stats: internal::OsdStats) {
    let map = cx.services.osd.map().clone();
    let current = map.info_of(stats.osd).is_some_and(|i| i.up_from == stats.up_from);
    if current && map.is_up(stats.osd) {
        cx.services.osd.on_beacon(cx.now, stats.osd);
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
        fallbacks: stats.fallbacks,
        lost_metadata: stats.lost_metadata,
        uncopied_bytes: stats.uncopied_bytes,
        done: stats.done,
    };
    if let Some(images) = stats.images {
        cx.services.stats.images.on_report(cx.now.mono, stats.osd, images);
    }
    // Clients of sealed PGs wait for the merge.
    if stats.pgs.iter().any(|pg| pg.state & crate::pg_stats::pg_state::PREMERGE != 0) {
        cx.next_tick = cx.now.mono;
    }
    cx.services.stats.compressed.on_report(stats.osd, stats.compressed);
    cx.services.stats.on_report(cx.now, stats.osd, stat, stats.pgs);
    // An OSD that lags without a subscription gets the maps. Only its own monitor knows its subscriptions.
    let follows = is_remote(conn) || publisher.osd_map_epoch(conn).is_some();
    if !follows && stats.epoch < map.epoch {
        for update in cx.services.osd.updates_from(stats.epoch.next()) {
            cx.send(conn, update.into_message(0));
        }
    }
}

/// Sends the orders of commands to OSDs. Only scrub orders are repeated for an OSD that is not connected.
pub fn send_orders(cx: &mut Context) {
    for (osd, order) in std::mem::take(&mut cx.services.orders) {
        if let Some(conn) = cx.sessions.of_osd(osd) {
            let message = match order {
                Order::Scrub(order) => order.into_message(0),
                Order::Force(order) => order.into_message(0),
            };
            cx.send(conn, message);
        } else if let Order::Scrub(order) = order {
            cx.services.scrub_orders.on_unsent(&order);
        }
    }
}
