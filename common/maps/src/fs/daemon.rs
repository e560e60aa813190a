//! One metadata server as the maps list it.

use super::{CompatSet, FsId};
use std::collections::BTreeSet;
use types::enc::{Decode, DecodeError, Encode, Reader, Result, versioned};
use types::{EntityAddrVec, Epoch, UTime, features};

/// Identifies one run of a daemon: its cephx global ID. A daemon that restarts gets a new one.
pub type Gid = u64;
/// A share of a file system's metadata, counted from 0.
pub type Rank = i32;

/// Peers without this feature, such as kernels before 5.11, read one address per daemon.
const SERVER_NAUTILUS: u64 = 1 << 2 | 1 << 28 | 1 << 57;
const FROZEN: u64 = 1;

/// The state of a daemon. The values are those on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum MdsState {
    /// In beacons only: the daemon is in no map yet.
    Boot = -4,
    Standby = -5,
    /// Follows the journal of a rank that another daemon holds.
    StandbyReplay = -8,
    /// Writes the first objects of a new rank.
    Creating = -6,
    /// Resumes a rank that was stopped.
    Starting = -7,
    /// Reads the journal of a rank whose daemon has failed. The next four states complete the takeover.
    Replay = 8,
    Resolve = 9,
    Reconnect = 10,
    Rejoin = 11,
    ClientReplay = 12,
    Active = 13,
    /// Hands its subtrees to the other ranks.
    Stopping = 14,
    /// In beacons only: the rank is empty.
    Stopped = -1,
    /// In beacons only: the rank's metadata cannot be read.
    Damaged = 15,
    /// In beacons only: the daemon is exiting.
    Gone = 0,
}

const STATES: [(MdsState, &str); 15] = [
    (MdsState::Boot, "up:boot"),
    (MdsState::Standby, "up:standby"),
    (MdsState::StandbyReplay, "up:standby-replay"),
    (MdsState::Creating, "up:creating"),
    (MdsState::Starting, "up:starting"),
    (MdsState::Replay, "up:replay"),
    (MdsState::Resolve, "up:resolve"),
    (MdsState::Reconnect, "up:reconnect"),
    (MdsState::Rejoin, "up:rejoin"),
    (MdsState::ClientReplay, "up:clientreplay"),
    (MdsState::Active, "up:active"),
    (MdsState::Stopping, "up:stopping"),
    (MdsState::Stopped, "down:stopped"),
    (MdsState::Damaged, "down:damaged"),
    (MdsState::Gone, "down:dne"),
];

impl MdsState {
    /// As Ceph prints it: `up:active`.
    pub fn name(self) -> &'static str {
        STATES.iter().find(|(state, _)| *state == self).expect("every state is listed").1
    }

    /// Whether a daemon in this state may write the objects of a rank.
    pub fn holds_rank(self) -> bool {
        self.is_recovering()
            || matches!(
                self,
                Self::Creating
                    | Self::Starting
                    | Self::ClientReplay
                    | Self::Active
                    | Self::Stopping
            )
    }

    /// Whether the daemon is taking over a failed rank and serves no requests yet.
    pub fn is_recovering(self) -> bool {
        matches!(self, Self::Replay | Self::Resolve | Self::Reconnect | Self::Rejoin)
    }
}

impl Encode for MdsState {
    fn encode(&self, out: &mut Vec<u8>) {
        (*self as i32).encode(out)
    }
}

impl Decode for MdsState {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let value = r.i32()?;
        let known = STATES.iter().map(|(state, _)| *state).find(|state| *state as i32 == value);
        known.ok_or(DecodeError::Invalid { what: "MDS state", value: value as u64 })
    }
}

/// One daemon (Ceph's `mds_info_t`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Daemon {
    pub gid: Gid,
    pub name: String,
    /// The rank that it holds, or follows as standby-replay; -1 for a standby.
    pub rank: Rank,
    /// The epoch in which it got its rank. OSDs tell the requests of successive holders apart by it.
    pub incarnation: Epoch,
    pub state: MdsState,
    /// The sequence number of the beacon that set `state`.
    pub state_seq: u64,
    pub addrs: EntityAddrVec,
    /// When its beacons were found to be overdue.
    pub laggy_since: Option<UTime>,
    /// Ranks to which it may export subtrees. Clients open sessions with them in advance.
    pub export_targets: BTreeSet<Rank>,
    /// Its messenger features.
    pub features: u64,
    /// The file system that it prefers (`mds_join_fs`).
    pub join_fs: Option<FsId>,
    /// An operator has exempted it from automatic replacement and promotion.
    pub frozen: bool,
    pub compat: CompatSet,
}

impl Daemon {
    /// The rank that it holds, as opposed to one that it follows.
    pub fn held_rank(&self) -> Option<Rank> {
        self.state.holds_rank().then_some(self.rank)
    }

    pub(super) fn flags(&self) -> u64 {
        if self.frozen { FROZEN } else { 0 }
    }

    /// Appends the encoding that a peer with these features reads.
    pub(super) fn encode_for(&self, peer_features: u64, out: &mut Vec<u8>) {
        let is_current = features::has(peer_features, SERVER_NAUTILUS);
        versioned(out, if is_current { 10 } else { 7 }, 4, |out| {
            self.gid.encode(out);
            self.name.encode(out);
            self.rank.encode(out);
            self.incarnation.encode(out);
            self.state.encode(out);
            self.state_seq.encode(out);
            if is_current {
                self.addrs.encode(out);
            } else {
                self.addrs.legacy().copied().unwrap_or_default().encode(out);
            }
            self.laggy_since.unwrap_or_default().encode(out);
            // The rank and the daemon for which it stands by are obsolete.
            (-1i32, String::new()).encode(out);
            self.export_targets.encode(out);
            self.features.encode(out);
            self.join_fs.unwrap_or(-1).encode(out);
            false.encode(out);
            if is_current {
                self.flags().encode(out);
                self.compat.encode(out);
            }
        })
    }
}

impl Encode for Daemon {
    fn encode(&self, out: &mut Vec<u8>) {
        self.encode_for(features::PACIFIC, out)
    }
}

impl Decode for Daemon {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (version, mut r) = crate::osd_map::wire::versioned_since(r, "mds_info_t", 10, 7)?;
        let (gid, name, rank, incarnation) = (r.get()?, r.get()?, r.get()?, r.get()?);
        let (state, state_seq, addrs) = (r.get()?, r.get()?, r.get()?);
        let laggy_since = Some(r.get()?).filter(|since| *since != UTime::default());
        let _stands_by_for: (Rank, String) = r.get()?;
        let (export_targets, features) = (r.get()?, r.get()?);
        let join_fs = Some(r.i32()?).filter(|id| *id >= 0);
        let _wants_standby_replay = r.bool()?;
        Ok(Self {
            gid,
            name,
            rank,
            incarnation,
            state,
            state_seq,
            addrs,
            laggy_since,
            export_targets,
            features,
            join_fs,
            frozen: version >= 9 && r.u64()? & FROZEN != 0,
            compat: if version >= 10 { r.get()? } else { CompatSet::default() },
        })
    }
}
