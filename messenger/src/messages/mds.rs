//! Messages between monitors and the metadata servers (MDS daemons) and clients of CephFS.

use super::{TypedMessage, kind, paxos, put_paxos, share};
use crate::message::{Data, Message, priority};
use bytes::Bytes;
use maps::fs::{CompatSet, Gid, MdsState, Rank};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Encode, Reader, Result, put_blob, versioned};
use types::{Epoch, Fsid};

/// MDS_MAP: an encoded MDSMap, for the daemons and clients of one file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MdsMapUpdate {
    pub fsid: Fsid,
    pub epoch: Epoch,
    pub map: Bytes,
    pub fs_name: String,
}
impl TypedMessage for MdsMapUpdate {
    const KIND: u16 = kind::MDS_MAP;
    const VERSION: u16 = 2;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        self.fsid.encode(out);
        self.epoch.encode(out);
        put_blob(out, &self.map);
        self.fs_name.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, msg: &Message, _: Data) -> Result<Self> {
        let (fsid, epoch, map) = (r.get()?, r.get()?, share(&msg.front, r.blob()?));
        let fs_name = if msg.version >= 2 { r.get()? } else { String::new() };
        Ok(Self { fsid, epoch, map, fs_name })
    }
}

/// An epoch and a map, which fills the rest of the front.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WholeMap<const KIND: u16> {
    pub epoch: Epoch,
    pub map: Bytes,
}
/// FS_MAP: the FSMap, in which `ceph tell mds.NAME` finds the daemon.
pub type FsMapUpdate = WholeMap<{ kind::FS_MAP }>;
/// FS_MAP_USER: the names and IDs of the file systems.
pub type FsNamesUpdate = WholeMap<{ kind::FS_MAP_USER }>;

impl<const KIND: u16> TypedMessage for WholeMap<KIND> {
    const KIND: u16 = KIND;
    fn encode_front(&self, out: &mut Vec<u8>) {
        self.epoch.encode(out);
        out.extend_from_slice(&self.map);
    }
    fn decode_front(r: &mut Reader<'_>, msg: &Message, _: Data) -> Result<Self> {
        Ok(Self { epoch: r.get()?, map: share(&msg.front, r.rest()) })
    }
}

/// A problem that a daemon reports, such as a client that does not release capabilities.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[versioned(1, 1, "MDSHealthMetric")]
pub struct HealthItem {
    /// Ceph's `mds_metric_t`.
    pub kind: u16,
    /// 0 for an error, 1 for a warning.
    pub severity: u8,
    pub text: String,
    pub details: BTreeMap<String, String>,
}

/// MDS_BEACON: a daemon reports that it is alive and which state it wants. The monitor's reply has the same form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Beacon {
    /// The epoch of the sender's MDSMap.
    pub epoch: u64,
    pub fsid: Fsid,
    pub gid: Gid,
    pub state: MdsState,
    pub seq: u64,
    pub name: String,
    pub compat: CompatSet,
    pub health: Vec<HealthItem>,
    /// The daemon's host and version. Only beacons in state [`MdsState::Boot`] have them.
    pub metadata: BTreeMap<String, String>,
    pub features: u64,
    /// The name of the file system that the daemon prefers; empty for none.
    pub join_fs: String,
}
impl Beacon {
    /// The reply of a monitor whose map has this epoch.
    pub fn reply(&self, epoch: Epoch) -> Self {
        Self {
            epoch: epoch.0.into(),
            name: self.name.clone(),
            compat: CompatSet::default(),
            health: Vec::new(),
            metadata: BTreeMap::new(),
            join_fs: String::new(),
            ..*self
        }
    }
}
impl TypedMessage for Beacon {
    const KIND: u16 = kind::MDS_BEACON;
    const VERSION: u16 = 8;
    const COMPAT: u16 = 6;
    const PRIORITY: u16 = priority::HIGH;
    fn encode_front(&self, out: &mut Vec<u8>) {
        put_paxos(out, self.epoch);
        self.fsid.encode(out);
        self.gid.encode(out);
        self.state.encode(out);
        self.seq.encode(out);
        self.name.encode(out);
        // The rank and the daemon for which it stands by are obsolete.
        (-1i32, String::new()).encode(out);
        self.compat.encode(out);
        versioned(out, 1, 1, |out| self.health.encode(out));
        if self.state == MdsState::Boot {
            self.metadata.encode(out);
        }
        self.features.encode(out);
        // So are the file system for which it stands by and the wish to be standby-replay.
        (-1i32, false).encode(out);
        self.join_fs.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, msg: &Message, _: Data) -> Result<Self> {
        let (epoch, fsid, gid) = (paxos(r)?, r.get()?, r.get()?);
        let (state, seq, name) = (r.get()?, r.get()?, r.get()?);
        let _stands_by_for: (Rank, String) = r.get()?;
        let compat = r.get()?;
        let health = r.versioned("MDSHealth", 1)?.1.get()?;
        let metadata = if state == MdsState::Boot { r.get()? } else { BTreeMap::new() };
        let features = r.get()?;
        let join_fs = match msg.version {
            8.. => r.skip("obsolete fields", 5).and_then(|()| r.get())?,
            _ => String::new(),
        };
        Ok(Self { epoch, fsid, gid, state, seq, name, compat, health, metadata, features, join_fs })
    }
}

/// MDS_OFFLOAD_TARGETS: the ranks to which a daemon is about to export subtrees. The next map is the reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportTargets {
    pub gid: Gid,
    pub ranks: BTreeSet<Rank>,
}
impl TypedMessage for ExportTargets {
    const KIND: u16 = kind::MDS_OFFLOAD_TARGETS;
    fn encode_front(&self, out: &mut Vec<u8>) {
        put_paxos(out, 0);
        self.gid.encode(out);
        self.ranks.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        paxos(r)?;
        Ok(Self { gid: r.get()?, ranks: r.get()? })
    }
}

/// REMOVE_SNAPS: snapshots of a file system that OSDs may trim. The monitor replies with the same message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveSnaps {
    /// Pool ID -> snapshot IDs.
    pub snaps: BTreeMap<i32, Vec<u64>>,
}
impl TypedMessage for RemoveSnaps {
    const KIND: u16 = kind::REMOVE_SNAPS;
    fn encode_front(&self, out: &mut Vec<u8>) {
        put_paxos(out, 0);
        self.snaps.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        paxos(r)?;
        Ok(Self { snaps: r.get()? })
    }
}
