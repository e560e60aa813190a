//! The map of all file systems and all metadata servers.

use super::{CompatSet, Daemon, Gid, MdsMap};
use std::collections::BTreeMap;
use types::enc::{Decode, Encode, Reader, Result, put_blob, versioned};
use types::{Epoch, PoolId, features};

/// Identifies a file system (Ceph's `fscid`). IDs count from 1 and are not reused.
pub type FsId = i32;

/// Each daemon is either in `standbys` or in one file system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FsMap {
    pub epoch: Epoch,
    pub next_id: FsId,
    /// The file system that a client mounts if it names none.
    pub default_id: Option<FsId>,
    /// What new file systems require of daemons.
    pub compat: CompatSet,
    pub enable_multiple: bool,
    pub ever_enabled_multiple: bool,
    pub file_systems: BTreeMap<FsId, MdsMap>,
    pub standbys: BTreeMap<Gid, Daemon>,
    /// The epoch in which each standby last changed.
    pub standby_epochs: BTreeMap<Gid, Epoch>,
}

impl Default for FsMap {
    /// The first map of a cluster.
    fn default() -> Self {
        Self {
            epoch: Epoch(1),
            next_id: 1,
            default_id: None,
            compat: CompatSet::of_new_file_system(),
            enable_multiple: true,
            ever_enabled_multiple: true,
            file_systems: BTreeMap::new(),
            standbys: BTreeMap::new(),
            standby_epochs: BTreeMap::new(),
        }
    }
}

impl FsMap {
    pub fn by_name(&self, name: &str) -> Option<(FsId, &MdsMap)> {
        self.file_systems.iter().find(|(_, fs)| fs.name == name).map(|(id, fs)| (*id, fs))
    }

    /// The file system that has metadata or data in this pool.
    pub fn user_of_pool(&self, pool: PoolId) -> Option<&MdsMap> {
        self.file_systems.values().find(|fs| fs.uses_pool(pool))
    }

    /// Every daemon with its file system, standbys first.
    pub fn daemons(&self) -> impl Iterator<Item = (Option<FsId>, &Daemon)> {
        let members = self.file_systems.iter();
        let members =
            members.flat_map(|(id, fs)| fs.daemons.values().map(|daemon| (Some(*id), daemon)));
        self.standbys.values().map(|daemon| (None, daemon)).chain(members)
    }

    pub fn daemon(&self, gid: Gid) -> Option<(Option<FsId>, &Daemon)> {
        self.daemons().find(|(_, daemon)| daemon.gid == gid)
    }

    pub fn daemon_mut(&mut self, gid: Gid) -> Option<&mut Daemon> {
        let member = self.file_systems.values_mut().find_map(|fs| fs.daemons.get_mut(&gid));
        member.or(self.standbys.get_mut(&gid))
    }

    /// The MDSMap that a standby gets, which lists only itself. A daemon that is not a standby gets an empty one.
    pub fn standby_map(&self, gid: Option<Gid>) -> MdsMap {
        let standby = gid.and_then(|gid| self.standbys.get(&gid));
        let epoch = standby.and_then(|daemon| self.standby_epochs.get(&daemon.gid));
        MdsMap {
            epoch: epoch.copied().unwrap_or(self.epoch),
            daemons: standby.map(|daemon| (daemon.gid, daemon.clone())).into_iter().collect(),
            ..MdsMap::default()
        }
    }

    /// Encodes Ceph's `FSMapUser`, in which a client looks up the ID of the file system that it mounts.
    pub fn encode_names(&self) -> Vec<u8> {
        let mut encoded = Vec::new();
        versioned(&mut encoded, 1, 1, |out| {
            self.epoch.encode(out);
            self.default_id.unwrap_or(-1).encode(out);
            (self.file_systems.len() as u32).encode(out);
            for (id, fs) in &self.file_systems {
                versioned(out, 1, 1, |out| (*id, fs.name.clone()).encode(out));
            }
        });
        encoded
    }

    /// The encoding for a peer with these messenger features.
    pub fn encode_for(&self, peer_features: u64) -> Vec<u8> {
        let mut encoded = Vec::new();
        let roles = self.daemons().map(|(id, daemon)| (daemon.gid, id.unwrap_or(-1)));
        let roles: BTreeMap<Gid, FsId> = roles.collect();
        versioned(&mut encoded, 7, 6, |out| {
            self.epoch.encode(out);
            i64::from(self.next_id).encode(out);
            self.default_id.unwrap_or(-1).encode(out);
            self.compat.encode(out);
            self.enable_multiple.encode(out);
            (self.file_systems.len() as u32).encode(out);
            for (id, fs) in &self.file_systems {
                versioned(out, 2, 1, |out| {
                    id.encode(out);
                    put_blob(out, &fs.encode_for(peer_features));
                    // Mirroring is off and has no peers.
                    versioned(out, 1, 1, |out| (false, 0u32).encode(out));
                });
            }
            roles.encode(out);
            self.standbys.encode(out);
            self.standby_epochs.encode(out);
            self.ever_enabled_multiple.encode(out);
        });
        encoded
    }
}

impl Encode for FsMap {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.encode_for(features::PACIFIC))
    }
}

impl Decode for FsMap {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (_, mut r) = crate::osd_map::wire::versioned_since(r, "FSMap", 7, 7)?;
        let (epoch, next_id) = (r.get()?, r.i64()? as FsId);
        let default_id = Some(r.i32()?).filter(|id| *id >= 0);
        let (compat, enable_multiple) = r.get()?;
        let mut file_systems = BTreeMap::new();
        for _ in 0..r.count("file system count", 6)? {
            let (_, mut entry) = r.versioned("file system", 2)?;
            file_systems.insert(entry.i32()?, MdsMap::from_slice(entry.blob()?)?);
        }
        let _roles: BTreeMap<Gid, FsId> = r.get()?;
        Ok(Self {
            epoch,
            next_id,
            default_id,
            compat,
            enable_multiple,
            file_systems,
            standbys: r.get()?,
            standby_epochs: r.get()?,
            ever_enabled_multiple: r.get()?,
        })
    }
}
