//! The FSMap of a store that was out of date. Only the monitors have that map, so its missed epochs cannot be fetched.
//!
//! Daemons and clients ignore an epoch that they have seen. An epoch is also the incarnation of the daemon that gets a rank
//! in it, by which OSDs recognize its repeated requests. So no epoch may come twice.

use super::{FsService, MAPS, ranks};
use crate::kv;
use crate::quorum::catch_up::EPOCHS_SKIPPED;
use maps::OsdMap;
use maps::fs::{FsId, FsMap, fs_flags};
use types::enc::Encode;
use types::node::KvChange;
use types::{AddrKind, EntityAddr, EntityAddrVec, Epoch, UTime};

/// The file systems that the missed epochs may have created.
const IDS_SKIPPED: FsId = 100;

impl FsService {
    /// Returns the change that continues the FSMap after a gap, without daemons. Any of them may hold a rank in the missed
    /// epochs, so all are blocklisted in `osd_map`, including the `connected` ones that this map does not know.
    pub fn skip_ahead<'a>(
        &'a self,
        now: UTime,
        connected: impl Iterator<Item = &'a EntityAddrVec>,
        osd_map: &mut OsdMap,
    ) -> KvChange {
        let mut map = self.map.clone();
        for addrs in connected.chain(self.map.daemons().map(|(_, daemon)| &daemon.addrs)) {
            // An address without a port would blocklist its whole host.
            let listening = addrs.0.iter().filter(|addr| addr.sock.is_some_and(|s| s.port() != 0));
            let fences = listening.map(|addr| EntityAddr { kind: AddrKind::Any, ..*addr });
            osd_map.blocklist.extend(fences.map(|addr| (addr, now + self.config.blocklist_for)));
        }
        self.map.daemons().for_each(|(_, daemon)| ranks::remove(&mut map, daemon.gid));
        map.standby_epochs.clear();
        map.next_id = map.next_id.saturating_add(IDS_SKIPPED);
        store_after_gap(map, now, osd_map.epoch)
    }
}

/// The change that stores `map` after a gap. `osd_epoch` is the first OSDMap after it.
pub fn store_after_gap(mut map: FsMap, now: UTime, osd_epoch: Epoch) -> KvChange {
    // After a rebuild the OSDMap is the only measure of how long the cluster has run.
    map.epoch = Epoch(map.epoch.0.saturating_add(EPOCHS_SKIPPED)).max(osd_epoch);
    for fs in map.file_systems.values_mut() {
        (fs.epoch, fs.modified, fs.last_failure_osd_epoch) = (map.epoch, now, osd_epoch);
        // A rank that this map has yet to create may exist. Creating it again would overwrite its metadata.
        match fs.ranks.len() + fs.stopped.len() {
            0 => fs.flags |= fs_flags::NOT_JOINABLE,
            created => fs.max_mds = fs.max_mds.min(created as _),
        }
    }
    kv::put_number(MAPS, map.epoch.0.into(), map.to_vec())
}
