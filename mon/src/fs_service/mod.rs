//! The file-system service: the FSMap, and which metadata server (MDS daemon) holds which rank.
//!
//! Handlers edit a copy of the map ([`FsService::edit`]), and [`FsService::stage`] makes it the next epoch. `beacons`
//! follows what the daemons report, `ranks` decides who gets a rank, and `health` lists what is wrong.
//!
//! Two daemons must never write one rank's journal. No handler has to remember that: `stage` compares the maps and
//! blocklists every daemon that has lost a rank, in the same log entry. Its successor waits for that OSDMap.

mod beacons;
pub mod counters;
pub mod health;
pub mod ranks;
pub mod restore;

use crate::kv::{self, KvMap};
use crate::osd_service::{OsdService, fences};
use beacons::Heard;
pub use beacons::Response;
use bytes::Bytes;
use counters::Counters;
use maps::fs::{Daemon, FsMap, Gid, MdsMap};
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{AddrKind, DecodeError, EntityAddr, Epoch, Instant, UTime};

const MAPS: &str = "fsmap";
const METADATA: &str = "mdsmeta";
/// Epochs that are kept for `fs dump EPOCH`. Daemons and clients only ever get the newest.
const EPOCHS_KEPT: u32 = 100;

/// What a daemon reports about its host and version when it boots.
pub type Metadata = BTreeMap<String, String>;

/// The options that the service follows.
#[derive(Debug, Clone, Copy, Default)]
pub struct FsConfig {
    /// A daemon that sends no beacon for this long is laggy, and is replaced if possible.
    pub beacon_grace: Duration,
    /// How long a daemon that has lost its rank stays blocklisted.
    pub blocklist_for: Duration,
}

#[derive(Default)]
pub struct FsService {
    pub config: FsConfig,
    /// Soft state of the leader, by the name of the daemon.
    pub counters: BTreeMap<String, Counters>,
    map: FsMap,
    history: BTreeMap<Epoch, Bytes>,
    edited: Option<FsMap>,
    metadata: BTreeMap<Gid, Metadata>,
    staged_metadata: BTreeMap<Gid, Metadata>,
    /// Soft state of the leader: the last beacon of each daemon.
    heard: BTreeMap<Gid, Heard>,
    last_tick: Instant,
    /// Grows whenever the health checks may have changed.
    version: u64,
    /// Lines for the cluster log, with their priorities.
    remarks: Vec<(u16, String)>,
}

impl FsService {
    pub fn load(store: &KvMap) -> Result<Self, DecodeError> {
        let mut service = Self::default();
        for (name, value) in kv::scan(store, METADATA) {
            service.apply_metadata(name, Some(value))?;
        }
        for (name, value) in kv::scan(store, MAPS) {
            service.apply_map(name, Some(value))?;
        }
        Ok(service)
    }

    /// The committed map.
    pub fn map(&self) -> &FsMap {
        &self.map
    }

    /// The map as the edits of this turn leave it.
    pub fn view(&self) -> &FsMap {
        self.edited.as_ref().unwrap_or(&self.map)
    }

    /// The copy that becomes the next epoch. It has that epoch's number already.
    pub fn edit(&mut self) -> &mut FsMap {
        let map = &self.map;
        self.edited.get_or_insert_with(|| FsMap { epoch: map.epoch.next(), ..map.clone() })
    }

    /// The map of an epoch that is still kept.
    pub fn map_at(&self, epoch: Epoch) -> Option<FsMap> {
        match self.history.get(&epoch) {
            Some(bytes) => FsMap::from_slice(bytes).ok(),
            None => Some(FsMap::default()).filter(|first| first.epoch == epoch),
        }
    }

    pub fn metadata(&self, gid: Gid) -> Option<&Metadata> {
        self.metadata.get(&gid)
    }

    /// One entry of a daemon's metadata, such as `hostname`.
    pub fn property(&self, gid: Gid, name: &str) -> &str {
        self.metadata(gid).and_then(|all| all.get(name)).map_or("unknown", String::as_str)
    }

    /// The number of daemons with each value of a property.
    pub fn count_by(&self, property: &str) -> BTreeMap<&str, u64> {
        let mut counts = BTreeMap::new();
        for (_, daemon) in self.map.daemons() {
            *counts.entry(self.property(daemon.gid, property)).or_default() += 1;
        }
        counts
    }

    /// The most sessions that one of a file system's daemons has reported; `None` before their first reports.
    pub fn client_count(&self, fs: &MdsMap) -> Option<u64> {
        let reported =
            fs.holders().into_values().filter_map(|holder| self.counters.get(&holder.name));
        reported.filter_map(|counters| counters.get("mds_sessions.session_count")).max()
    }

    pub fn version(&self) -> u64 {
        self.version
    }

    pub fn take_remarks(&mut self) -> Vec<(u16, String)> {
        std::mem::take(&mut self.remarks)
    }

    /// Takes a daemon out of the map, with `reason` in the cluster log. It restarts if it is still running.
    pub fn remove_daemon(&mut self, gid: Gid, level: u16, reason: &str) {
        let Some((id, daemon)) = self.view().daemon(gid) else { return };
        let role = match id.zip(daemon.held_rank()) {
            Some((id, rank)) => format!("rank {rank} of {}", self.view().file_systems[&id].name),
            None => "a standby".to_owned(),
        };
        let text = format!("mds.{} is no longer {role}: {reason}", daemon.name);
        self.remarks.push((level, text));
        ranks::remove(self.edit(), gid);
    }

    pub fn has_staged(&self) -> bool {
        self.edited.is_some()
    }

    /// Changes for the next log entry. It must be called before `osd` is staged, to whose edits it adds.
    pub fn stage(&mut self, now: UTime, osd: &mut OsdService, out: &mut Vec<KvChange>) {
        let metadata = std::mem::take(&mut self.staged_metadata);
        let Some(mut next) = self.edited.take() else { return };
        let epoch = std::mem::replace(&mut next.epoch, self.map.epoch);
        if next == self.map {
            return;
        }
        next.epoch = epoch;
        self.fence(now, &mut next, osd);
        for (id, fs) in &mut next.file_systems {
            if self.map.file_systems.get(id) != Some(fs) {
                (fs.epoch, fs.modified) = (epoch, now);
            }
        }
        let standby_epoch = |(gid, standby): (&Gid, &Daemon)| {
            let is_unchanged = self.map.standbys.get(gid) == Some(standby);
            (
                *gid,
                self.map.standby_epochs.get(gid).copied().filter(|_| is_unchanged).unwrap_or(epoch),
            )
        };
        next.standby_epochs = next.standbys.iter().map(standby_epoch).collect();

        out.push(kv::put_number(MAPS, epoch.0.into(), next.to_vec()));
        let expired = self.history.range(..=Epoch(epoch.0.saturating_sub(EPOCHS_KEPT)));
        out.extend(expired.map(|(old, _)| kv::delete_number(MAPS, old.0.into())));
        let is_listed = |gid: &Gid| next.daemon(*gid).is_some();
        let gone = self.metadata.keys().filter(|gid| !is_listed(gid));
        out.extend(gone.map(|gid| kv::delete_number(METADATA, *gid)));
        let new = metadata.iter().filter(|(gid, _)| is_listed(gid));
        out.extend(new.map(|(gid, metadata)| kv::put_number(METADATA, *gid, metadata.to_vec())));
    }

    /// Blocklists the daemons that hold a rank in the committed map and not in `next`.
    fn fence(&self, now: UTime, next: &mut FsMap, osd: &mut OsdService) {
        for (id, before) in &self.map.file_systems {
            for (rank, holder) in before.holders() {
                let after = next.file_systems.get_mut(id);
                let keeps_rank = |fs: &MdsMap| {
                    fs.daemons
                        .get(&holder.gid)
                        .is_some_and(|daemon| daemon.held_rank() == Some(rank))
                };
                if after.as_deref().is_some_and(keeps_rank) {
                    continue;
                }
                blocklist(osd, &holder.addrs.0, now, self.config.blocklist_for);
                if let Some(fs) = after {
                    fs.last_failure_osd_epoch = osd.next_epoch();
                }
            }
        }
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), DecodeError> {
        match (kv::name_in(key, MAPS), kv::name_in(key, METADATA)) {
            (Some(epoch), _) => self.apply_map(epoch, value),
            (_, Some(gid)) => self.apply_metadata(gid, value),
            _ => Ok(()),
        }
    }

    fn apply_map(&mut self, name: &str, value: Option<&[u8]>) -> Result<(), DecodeError> {
        let Ok(epoch) = name.parse().map(Epoch) else { return Ok(()) };
        let Some(value) = value else {
            self.history.remove(&epoch);
            return Ok(());
        };
        self.map = FsMap::from_slice(value)?;
        self.history.insert(epoch, Bytes::copy_from_slice(value));
        self.heard.retain(|gid, _| self.map.daemon(*gid).is_some());
        self.counters.retain(|name, _| self.map.daemons().any(|(_, daemon)| daemon.name == *name));
        self.version += 1;
        Ok(())
    }

    fn apply_metadata(&mut self, name: &str, value: Option<&[u8]>) -> Result<(), DecodeError> {
        let Ok(gid) = name.parse() else { return Ok(()) };
        match value {
            Some(value) => self.metadata.insert(gid, Metadata::from_slice(value)?),
            None => self.metadata.remove(&gid),
        };
        Ok(())
    }
}

/// Blocklists addresses in the next OSDMap. That map always differs from the committed one, even if the addresses
/// are blocklisted already, because a successor waits for its epoch.
fn blocklist(osd: &mut OsdService, addrs: &[EntityAddr], now: UTime, time: Duration) {
    for addr in addrs {
        let addr = EntityAddr { kind: AddrKind::Any, ..*addr };
        let later = osd.map().blocklist.get(&addr).map(|end| *end + Duration::from_secs(1));
        osd.edit().blocklist.insert(addr, later.unwrap_or_default().max(now + time));
        fences::bound(osd.edit(), now);
    }
}
