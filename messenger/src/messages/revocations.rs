//! What monitors tell OSDs to refuse: revoked tickets, and reads of purged snapshots.
//! docs/formats.md#revocations

use super::internal::kind;
use super::plain_message;
use crate::auth::{AuthName, PeerCaps};
use maps::SnapSet;
use std::collections::BTreeMap;
use types::PoolId;
use types::enc::{Decode, Encode};

/// The entities that have been removed or changed while their tickets could still be in use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct Revocations {
    /// The only [`PeerCaps::edition`] of each that is still valid.
    pub editions: BTreeMap<AuthName, u32>,
}

impl Revocations {
    /// Whether these capabilities are from before their entity's last change.
    pub fn revoke(&self, name: &AuthName, caps: &PeerCaps) -> bool {
        self.editions.get(name).is_some_and(|edition| *edition != caps.edition)
    }
}

plain_message!(Revocations, kind::REVOCATIONS);

/// The removed snapshots of a pool that have left the map's queue. An OSD may have seen none of the
/// epochs in which they were there.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PurgedSnaps {
    pub pool: PoolId,
    pub snaps: SnapSet,
}

plain_message!(PurgedSnaps, kind::PURGED_SNAPS);
