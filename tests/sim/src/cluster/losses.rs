//! What a world loses for good: one OSD's disk, one monitor's store, blocks of one disk. The operator replaces disk
//! and store by the commands of the manual.

use super::{Cluster, format, fsid, put};
use crate::disk::Disk;
use crate::operator::SharedReport;
use crate::world::ProcessId;
use bytes::Bytes;
use serde_json::{Value, json};
use std::time::Duration;
use types::OsdId;
use types::node::{BLOCK_SIZE, LogLevel};

#[derive(Debug, Default)]
pub(crate) struct Losses {
    disk: Loss,
    mon_store: Loss,
}

#[derive(Debug, Default)]
enum Loss {
    #[default]
    NotYet,
    Happened(ProcessId),
    /// The daemon starts again when this order has been carried out.
    Ordered(ProcessId, Value),
    Replaced,
}

impl Loss {
    /// Ends the loss if its order has been carried out, and returns the order's output.
    fn end(&mut self, report: &SharedReport) -> Option<(ProcessId, Bytes)> {
        let Self::Ordered(host, order) = self else { return None };
        let output = report.borrow().done.iter().find(|(done, _)| done == order)?.1.clone();
        let host = *host;
        *self = Self::Replaced;
        Some((host, output))
    }
}

impl Losses {
    /// Whether no daemon waits for the operator.
    pub fn are_replaced(&self) -> bool {
        [&self.disk, &self.mon_store]
            .iter()
            .all(|loss| matches!(loss, Loss::NotYet | Loss::Replaced))
    }

    pub fn has_lost_disk(&self) -> bool {
        !matches!(self.disk, Loss::NotYet)
    }

    pub fn keeps_down(&self, host: ProcessId) -> bool {
        let is_of =
            |loss: &Loss| matches!(loss, Loss::Happened(of) | Loss::Ordered(of, _) if *of == host);
        is_of(&self.disk) || is_of(&self.mon_store)
    }
}

/// Whether a block is filled with one of the workload's tags, without noise.
fn is_data(block: &[u8]) -> bool {
    block[8..] == block[..block.len() - 8] && block[1..8] != block[..7]
}

impl Cluster {
    pub(crate) fn lose_disk(&mut self) {
        if self.losses.has_lost_disk() {
            return;
        }
        if self.world.chance.once_in(2) {
            // The worst moment is while PGs peer.
            let other = self.world.chance.pick(&self.osds).host;
            self.crash(other);
            let delay =
                (self.world.weather.net_delay + self.world.weather.disk_delay).as_micros() as u64;
            let gap = Duration::from_micros(self.world.chance.within(0..20 * delay));
            self.world.run_for(gap);
        }
        let host = self.world.chance.pick(&self.osds).host;
        self.lose_disk_of(host);
    }

    pub(crate) fn lose_disk_of(&mut self, host: ProcessId) {
        self.crash(host);
        self.world.note(host, LogLevel::Info, "loses its disk");
        self.losses.disk = Loss::Happened(host);
    }

    pub(crate) fn lose_mon_store(&mut self, host: ProcessId) {
        if matches!(self.losses.mon_store, Loss::NotYet) {
            self.crash(host);
            self.world.note(host, LogLevel::Info, "loses its store");
            self.world.host(host).kv.clear();
            self.losses.mon_store = Loss::Happened(host);
        }
    }

    /// Flips a bit in some blocks of data on the first OSD. Returns what the blocks held.
    pub(crate) fn rot(&mut self) -> Vec<Bytes> {
        let host = self.osds[0].host;
        let blocks = self.world.hosts[host.0 as usize].disk.blocks();
        let journal_end = self.world.hosts[host.0 as usize].disk.journal_end();
        let is_old = |at: u64| journal_end.iter().all(|record| !record.contains(&at));
        let data = blocks.iter().filter(|(at, block)| is_data(block) && is_old(**at));
        let data: Vec<u64> = data.map(|(at, _)| *at).collect();
        let mut intact = Vec::new();
        for _ in 0..data.len().div_ceil(16).min(8) {
            let at = *self.world.chance.pick(&data);
            let bit = self.world.chance.within(0..BLOCK_SIZE as u64 * 8);
            intact.push(self.world.host(host).disk.blocks()[&at].clone());
            self.world.host(host).disk.rot(at, bit);
            self.world.note(host, LogLevel::Info, &format!("its block at {at:#x} rots"));
        }
        intact
    }

    /// The operator begins to replace what is lost, with a chance of one in `patience`, or goes on with it.
    pub(crate) fn replace(&mut self, report: &SharedReport, patience: u64) {
        if let Loss::Happened(host) = self.losses.disk
            && self.world.chance.once_in(patience)
        {
            self.losses.disk = Loss::Ordered(host, self.replace_disk(host, report));
        }
        if let Loss::Happened(host) = self.losses.mon_store
            && self.world.chance.once_in(patience)
        {
            let order = json!({ "prefix": mon::STATE_COMMAND });
            report.borrow_mut().orders.push_back(order.clone());
            self.losses.mon_store = Loss::Ordered(host, order);
        }
        self.losses.disk.end(report);
        if let Some((host, state)) = self.losses.mon_store.end(report) {
            let changes = mon::log::state_in(&state).expect("a monitor has written it");
            self.world.host(host).kv = changes.into_iter().fold(Default::default(), put);
        }
    }

    /// An empty store with the IDs of an OSD's current one, on a disk without zones.
    pub(crate) fn empty_disk_for(&mut self, osd: OsdId, bytes: u64) -> Disk {
        let old = &self.world.host(self.osds[osd.0 as usize].host).disk;
        let superblock = old.superblock().expect("mkfs wrote it");
        let mut disk = Disk::new(bytes);
        let ids = (osd, superblock.osd_uuid);
        format(&mut disk, self.fsid, ids, superblock.shards, &mut self.world.chance);
        disk
    }

    /// Puts in an empty disk, and returns the last of the orders that make it known.
    fn replace_disk(&mut self, host: ProcessId, report: &SharedReport) -> Value {
        let osd = self.osds.iter().find(|osd| osd.host == host).expect("it had a disk");
        let old = &self.world.host(host).disk;
        let shards = old.superblock().expect("mkfs wrote it").shards;
        let mut disk = match old.traits() {
            Some(zones) => Disk::zoned(zones, old.size() / zones.bytes),
            None => Disk::new(old.size()),
        };
        let uuid = fsid(&mut self.world.chance);
        format(&mut disk, self.fsid, (OsdId(osd.id), uuid), shards, &mut self.world.chance);
        self.world.host(host).disk = disk;
        let new = json!({
            "prefix": "osd new", "uuid": uuid.to_string(), "id": osd.id,
            "input": { "cephx_secret": osd.key.to_base64() },
        });
        let destroy =
            json!({ "prefix": "osd destroy", "id": osd.id, "yes_i_really_mean_it": true });
        report.borrow_mut().orders.extend([destroy, new.clone()]);
        new
    }
}
