//! The way back when no monitor is left: a monitor's store, made from what the OSDs' stores hold.
//!
//! OSDs have maps, monitors alone have keys and configuration: keys come from keyrings, the configuration is
//! lost. The new map gets an epoch that none can have seen, because clients and OSDs may know later ones
//! than any store, and would take another map of the same epoch for the same.

use crate::kv;
use crate::mkfs::{MkfsError, MkfsParams, mkfs, osd_caps};
use crate::quorum::catch_up;
use crate::quorum::history::have_diverged;
use maps::OsdMap;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::keyring::{Keyring, KeyringEntry};
use messenger::auth::{AuthName, EntityAuth};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::Encode;
use types::node::KvChange;
use types::{EntityAddrVec, EntityKind, Epoch, Fsid, OsdId, PgId, PoolId, UTime};

/// What an OSD's store says.
#[derive(Debug, Clone)]
pub struct Found {
    /// For messages: the path of its device.
    pub device: String,
    pub cluster: Fsid,
    pub osd: OsdId,
    pub uuid: Fsid,
    /// The map that it stored last.
    pub map: Option<OsdMap>,
    /// The newest epoch that its PGs know of.
    pub newest: Epoch,
    pub pgs: BTreeSet<PgId>,
}

#[derive(Debug, Clone)]
pub struct Rebuild {
    pub now: UTime,
    /// The monitor.
    pub name: String,
    pub addrs: EntityAddrVec,
    pub found: Vec<Found>,
    pub keyring: Keyring,
    /// For `mon.`, if the keyring has none.
    pub new_key: CryptoKey,
}

/// A new store, and what is to be known of it.
#[derive(Debug, Clone)]
pub struct Rebuilt {
    pub changes: Vec<KvChange>,
    pub cluster: Fsid,
    /// Of the map that was found, and of the new one.
    pub found: Epoch,
    pub epoch: Epoch,
    /// OSDs of the map whose keys are in no keyring: they cannot come back without.
    pub without_key: Vec<OsdId>,
    /// OSDs of the map whose stores were not looked at.
    pub unseen: Vec<OsdId>,
}

/// Why there is no new store. Nothing is guessed: an OSD removes the PGs that its map does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RebuildError {
    #[error("name the devices of the OSDs")]
    NoDevice,
    /// Two devices are of two clusters.
    #[error(
        "the devices are of two clusters: {} of {}, {} of {}",
        .first.0, .first.1, .other.0, .other.1
    )]
    TwoClusters { first: (String, Fsid), other: (String, Fsid) },
    #[error("both {} and {} are of osd.{osd}", .devices.0, .devices.1)]
    SameOsd { osd: OsdId, devices: (String, String) },
    #[error("no device has an OSDMap")]
    NoMap,
    /// The newest map knows the OSD by another uuid, or not at all.
    #[error("{device} is of an osd.{osd} that the newest map, of epoch {epoch}, does not know")]
    Stranger { device: String, osd: OsdId, epoch: Epoch },
    /// The newest map is older than the pool, or than its last split.
    #[error(
        "{device} has PG {pg}, which the newest map, of epoch {epoch}, does not know: name \
         more devices, one of them has a newer map"
    )]
    OldMap { device: String, pg: PgId, epoch: Epoch },
    #[error("the keyring has no key of client.admin")]
    NoAdminKey,
    #[error(transparent)]
    Store(MkfsError),
}

/// Makes the store of a monitor that is the only one.
pub fn rebuild(from: Rebuild) -> Result<Rebuilt, RebuildError> {
    let Rebuild { now, name, addrs, found, keyring, new_key } = from;
    check_devices(&found)?;
    let cluster = found[0].cluster;
    let maps = found.iter().filter_map(|found| found.map.as_ref());
    let map = maps.max_by_key(|map| map.epoch).ok_or(RebuildError::NoMap)?;
    check_map(&found, map)?;

    let newest = map.epoch;
    let seen = found.iter().map(|found| found.newest).max().unwrap_or_default().max(newest);

    let mut keys = keyring.entries;
    let mut take = |kind, id: &str| keys.remove(&AuthName::new(kind, id));
    let admin = take(EntityKind::Client, "admin").ok_or(RebuildError::NoAdminKey)?;
    let mon = take(EntityKind::Mon, "").map_or(new_key, |entry| entry.key);
    let mut changes = mkfs(&MkfsParams {
        fsid: cluster,
        now,
        mons: vec![(name, addrs)],
        admin_key: admin.key,
        mon_key: mon,
        osds: Vec::new(),
        entities: keys.into_iter().map(|(name, entry)| entity(name, entry)).collect(),
        chooseleaf_type: 0,
        config: Vec::new(),
    })
    .map_err(RebuildError::Store)?;
    let key_of = |osd: &OsdId| {
        let name = AuthName::new(EntityKind::Osd, &osd.to_string());
        let key = kv::key("auth/entity", &name.to_string());
        changes.iter().any(|change| matches!(change, KvChange::Put { key: k, .. } if *k == key))
    };
    let without_key = map.osds().filter(|osd| !key_of(osd)).collect();
    let unseen: Vec<OsdId> =
        map.osds().filter(|osd| !found.iter().any(|found| found.osd == *osd)).collect();

    let first = kv::number_key("osdmap/full", 1);
    changes.retain(|change| !matches!(change, KvChange::Put { key, .. } if *key == first));
    let mut next = map.clone();
    if found.iter().flat_map(|found| &found.map).any(|other| have_diverged(other, map)) {
        catch_up::outlast_dropped_epochs(&mut next, Epoch(0), seen);
    }
    catch_up::skip_ahead(&mut next, seen, unseen.is_empty(), now);
    let epoch = next.epoch;
    changes.extend(catch_up::store_after_gap(&next, seen));
    changes.push(crate::fs_service::restore::store_after_gap(Default::default(), now, epoch));
    // OSDs remember requests by the id of their client, so that no id may come twice.
    let global_id = (now.max(map.modified).sec as u64) << 8;
    changes.push(kv::put("auth", "global_id", global_id.to_vec()));
    Ok(Rebuilt { changes, cluster, found: newest, epoch, without_key, unseen })
}

fn check_devices(found: &[Found]) -> Result<(), RebuildError> {
    let first = found.first().ok_or(RebuildError::NoDevice)?;
    let mut devices: BTreeMap<OsdId, &str> = BTreeMap::new();
    for one in found {
        if one.cluster != first.cluster {
            let name = |found: &Found| (found.device.clone(), found.cluster);
            return Err(RebuildError::TwoClusters { first: name(first), other: name(one) });
        }
        if let Some(other) = devices.insert(one.osd, &one.device) {
            let devices = (other.to_owned(), one.device.clone());
            return Err(RebuildError::SameOsd { osd: one.osd, devices });
        }
    }
    Ok(())
}

/// Whether all that is in the stores has a place in the map. A pool that was deleted has none: OSDs may have
/// yet to remove it.
fn check_map(found: &[Found], map: &OsdMap) -> Result<(), RebuildError> {
    let epoch = map.epoch;
    let was_deleted =
        |pool: PoolId| !map.pools.contains_key(&pool) && pool.0 <= map.pool_max as i64;
    for Found { device, osd, uuid, pgs, .. } in found {
        // An OSD that has never been up may have no uuid in the map.
        let known = map.uuid.get(osd.0 as usize).copied().unwrap_or_default();
        if !map.exists(*osd) || known != Fsid::default() && known != *uuid {
            return Err(RebuildError::Stranger { device: device.clone(), osd: *osd, epoch });
        }
        let is_known = |pg: &PgId| {
            was_deleted(pg.pool) || map.pools.get(&pg.pool).is_some_and(|p| pg.seed < p.pg_num)
        };
        if let Some(pg) = pgs.iter().find(|pg| !is_known(pg)) {
            return Err(RebuildError::OldMap { device: device.clone(), pg: *pg, epoch });
        }
    }
    Ok(())
}

/// A keyring of an OSD alone need not say what it may do.
fn entity(name: AuthName, entry: KeyringEntry) -> (AuthName, EntityAuth) {
    let is_bare_osd = name.kind == EntityKind::Osd && entry.caps.is_empty();
    let caps = if is_bare_osd { osd_caps() } else { entry.caps };
    (name, EntityAuth { key: entry.key, caps })
}
