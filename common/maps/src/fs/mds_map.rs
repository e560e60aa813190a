//! The map of one file system: its pools, its settings, and the daemons that hold or follow its ranks.

use super::{CompatSet, Daemon, Gid, MdsState, Rank};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, DecodeError, Encode, Reader, Result, versioned};
use types::{Epoch, PoolId, UTime, features};

/// Bits of [`MdsMap::flags`].
pub mod fs_flags {
    /// No daemon gets a rank.
    pub const NOT_JOINABLE: u32 = 1;
    pub const ALLOW_SNAPS: u32 = 1 << 1;
    pub const ALLOW_MULTIMDS_SNAPS: u32 = 1 << 4;
    pub const ALLOW_STANDBY_REPLAY: u32 = 1 << 5;
    /// Daemons accept no new sessions, and no reconnects.
    pub const REFUSE_CLIENT_SESSION: u32 = 1 << 6;
    /// No rank goes to a standby that prefers another file system.
    pub const REFUSE_STANDBY_FOR_ANOTHER_FS: u32 = 1 << 7;
    /// Subtrees move between ranks with load. Daemons of Ceph 16 always do that.
    pub const BALANCE_AUTOMATE: u32 = 1 << 8;
}

/// The version of the map's second part in Ceph 16, and in stores of Kermes 0.2.0.
const EXTENDED_PACIFIC: u16 = 16;
/// That version since Ceph 19. It appends the balancer's ranks, the limit of xattrs and the quiesce database's members.
const EXTENDED_SQUID: u16 = 19;

/// Every rank of `ranks` is either held by exactly one of `daemons` or in `failed`. A rank of `damaged` has no daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MdsMap {
    /// The FSMap epoch in which this file system last changed.
    pub epoch: Epoch,
    pub name: String,
    /// False in the map that a daemon without a file system gets.
    pub enabled: bool,
    /// [`fs_flags`].
    pub flags: u32,
    pub created: UTime,
    pub modified: UTime,
    pub metadata_pool: PoolId,
    /// The first is the default pool, which also holds every file's backtrace.
    pub data_pools: Vec<PoolId>,
    pub compat: CompatSet,

    /// The number of ranks that the operator wants.
    pub max_mds: i32,
    /// `max_mds` before the file system was set down.
    pub old_max_mds: i32,
    pub daemons: BTreeMap<Gid, Daemon>,
    /// The ranks that own metadata (Ceph's `in`).
    pub ranks: BTreeSet<Rank>,
    pub failed: BTreeSet<Rank>,
    /// Ranks that wait for `mds repaired`.
    pub damaged: BTreeSet<Rank>,
    /// Ranks that were emptied. Their objects still exist.
    pub stopped: BTreeSet<Rank>,
    pub last_failure: Epoch,
    /// The OSDMap that blocklists the last daemon to lose a rank. Its successor waits for that map.
    pub last_failure_osd_epoch: Epoch,

    pub session_timeout_seconds: u32,
    pub session_autoclose_seconds: u32,
    pub max_file_size: u64,
    /// The limit for all extended attributes of one file, in bytes.
    pub max_xattr_size: u64,
    /// Flags that have ever been set by command.
    pub ever_allowed: u8,
    pub explicitly_allowed: u8,
    pub inline_data: bool,
    /// The object that holds a Lua balancer; empty for the built-in one.
    pub balancer: String,
    /// The ranks among which the balancer moves subtrees: a hexadecimal mask, or `-1` for all.
    pub bal_rank_mask: String,
    /// Negative until it is set by command or by the first standby.
    pub standby_count_wanted: i32,
    /// Bit N stands for entry N of [`super::CLIENT_FEATURES`].
    pub required_client_features: u64,
}

impl Default for MdsMap {
    /// The map of no file system, with Ceph's default settings.
    fn default() -> Self {
        Self {
            epoch: Epoch(0),
            name: "cephfs".to_owned(),
            enabled: false,
            flags: fs_flags::ALLOW_SNAPS | fs_flags::ALLOW_MULTIMDS_SNAPS,
            created: UTime::default(),
            modified: UTime::default(),
            metadata_pool: PoolId(-1),
            data_pools: Vec::new(),
            compat: CompatSet::default(),
            max_mds: 1,
            old_max_mds: 0,
            daemons: BTreeMap::new(),
            ranks: BTreeSet::new(),
            failed: BTreeSet::new(),
            damaged: BTreeSet::new(),
            stopped: BTreeSet::new(),
            last_failure: Epoch(0),
            last_failure_osd_epoch: Epoch(0),
            session_timeout_seconds: 60,
            session_autoclose_seconds: 300,
            max_file_size: 1 << 40,
            max_xattr_size: 64 << 10,
            ever_allowed: 0,
            explicitly_allowed: 0,
            inline_data: false,
            balancer: String::new(),
            bal_rank_mask: "-1".to_owned(),
            standby_count_wanted: -1,
            required_client_features: 0,
        }
    }
}

impl MdsMap {
    pub fn has_flag(&self, flag: u32) -> bool {
        self.flags & flag != 0
    }

    pub fn set_flag(&mut self, flag: u32, is_set: bool) {
        self.flags = if is_set { self.flags | flag } else { self.flags & !flag };
    }

    pub fn uses_pool(&self, pool: PoolId) -> bool {
        self.metadata_pool == pool || self.data_pools.contains(&pool)
    }

    /// The daemons that hold ranks (Ceph's `up`).
    pub fn holders(&self) -> BTreeMap<Rank, &Daemon> {
        self.daemons.values().filter_map(|daemon| Some((daemon.held_rank()?, daemon))).collect()
    }

    /// The standby-replay daemons.
    pub fn followers(&self) -> impl Iterator<Item = &Daemon> {
        self.daemons.values().filter(|daemon| daemon.state == MdsState::StandbyReplay)
    }

    /// The daemons that share the database of `fs quiesce`, by rank. The first is its leader.
    pub fn quiesce_members(&self) -> Vec<Gid> {
        let active = self.holders().into_values().filter(|held| held.state == MdsState::Active);
        active.map(|held| held.gid).collect()
    }

    /// Whether a rank is failed, damaged or being taken over.
    pub fn is_degraded(&self) -> bool {
        !self.failed.is_empty()
            || !self.damaged.is_empty()
            || self.daemons.values().any(|daemon| daemon.state.is_recovering())
    }

    /// Whether every rank is active, so that the number of ranks may change.
    pub fn is_settled(&self) -> bool {
        !self.is_degraded() && self.holders().values().all(|held| held.state == MdsState::Active)
    }

    /// The encoding for a peer with these messenger features.
    ///
    /// Programs of Ceph 16 skip the fields of later releases. Older peers, which include the kernel, do not get them.
    /// Without a limit for xattrs the kernel asks the daemon for each one, so the limit still holds.
    pub fn encode_for(&self, peer_features: u64) -> Vec<u8> {
        let mut encoded = Vec::new();
        versioned(&mut encoded, 5, 4, |out| {
            self.epoch.encode(out);
            self.flags.encode(out);
            self.last_failure.encode(out);
            0i32.encode(out); // Rank 0 has the root directory.
            self.session_timeout_seconds.encode(out);
            self.session_autoclose_seconds.encode(out);
            self.max_file_size.encode(out);
            self.max_mds.encode(out);
            (self.daemons.len() as u32).encode(out);
            for (gid, daemon) in &self.daemons {
                gid.encode(out);
                daemon.encode_for(peer_features, out);
            }
            self.data_pools.encode(out);
            PoolId(-1).encode(out); // An obsolete pool.
            self.encode_extended(features::has(peer_features, features::SERVER_PACIFIC), out);
        });
        encoded
    }

    fn encode_extended(&self, is_current: bool, out: &mut Vec<u8>) {
        let incarnations: BTreeMap<_, _> =
            self.ranks.iter().map(|rank| (*rank, self.epoch)).collect();
        let up: BTreeMap<_, _> =
            self.holders().iter().map(|(rank, held)| (*rank, held.gid)).collect();
        let version = if is_current { EXTENDED_SQUID } else { EXTENDED_PACIFIC };
        version.encode(out);
        self.compat.encode(out);
        self.metadata_pool.encode(out);
        self.created.encode(out);
        self.modified.encode(out);
        0i32.encode(out); // Rank 0 has the snapshot table.
        self.ranks.encode(out);
        incarnations.encode(out);
        up.encode(out);
        self.failed.encode(out);
        self.stopped.encode(out);
        self.last_failure_osd_epoch.encode(out);
        self.ever_allowed.encode(out);
        self.explicitly_allowed.encode(out);
        self.inline_data.encode(out);
        self.enabled.encode(out);
        self.name.encode(out);
        self.damaged.encode(out);
        self.balancer.encode(out);
        self.standby_count_wanted.encode(out);
        self.old_max_mds.encode(out);
        0u8.encode(out); // The oldest allowed client, which the required features replace.
        let features = self.required_client_features.to_le_bytes();
        types::enc::put_blob(out, if self.required_client_features == 0 { &[] } else { &features });
        if is_current {
            let members = self.quiesce_members();
            self.bal_rank_mask.encode(out);
            self.max_xattr_size.encode(out);
            members.first().copied().unwrap_or(0).encode(out);
            members.encode(out);
        }
    }

    fn decode_extended(&mut self, r: &mut Reader<'_>) -> Result<()> {
        let version = r.u16()?;
        if version < EXTENDED_PACIFIC {
            return Err(DecodeError::Invalid { what: "MDSMap version", value: version.into() });
        }
        self.compat = r.get()?;
        self.metadata_pool = r.get()?;
        self.created = r.get()?;
        self.modified = r.get()?;
        let _table_server = r.i32()?;
        self.ranks = r.get()?;
        let _derived: (BTreeMap<Rank, Epoch>, BTreeMap<Rank, Gid>) = r.get()?;
        self.failed = r.get()?;
        self.stopped = r.get()?;
        self.last_failure_osd_epoch = r.get()?;
        self.ever_allowed = r.get()?;
        self.explicitly_allowed = r.get()?;
        self.inline_data = r.get()?;
        self.enabled = r.get()?;
        self.name = r.get()?;
        self.damaged = r.get()?;
        self.balancer = r.get()?;
        self.standby_count_wanted = r.get()?;
        self.old_max_mds = r.get()?;
        let _oldest_client = r.u8()?;
        let features = r.blob()?.first_chunk().copied();
        self.required_client_features = features.map_or(0, u64::from_le_bytes);
        if version >= EXTENDED_SQUID {
            (self.bal_rank_mask, self.max_xattr_size) = r.get()?;
        }
        Ok(())
    }
}

impl Encode for MdsMap {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.encode_for(features::PACIFIC))
    }
}

impl Decode for MdsMap {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (_, mut r) = crate::osd_map::wire::versioned_since(r, "MDSMap", 5, 5)?;
        let (epoch, flags, last_failure, _root) = (r.get()?, r.get()?, r.get()?, r.i32()?);
        let mut map = Self {
            epoch,
            flags,
            last_failure,
            session_timeout_seconds: r.get()?,
            session_autoclose_seconds: r.get()?,
            max_file_size: r.get()?,
            max_mds: r.get()?,
            daemons: r.get()?,
            data_pools: r.get()?,
            ..Self::default()
        };
        let _obsolete_pool = r.i64()?;
        map.decode_extended(&mut r)?;
        Ok(map)
    }
}
