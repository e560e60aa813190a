//! What monitors tell OSDs to refuse: revoked tickets, and reads of purged snapshots.
//! docs/formats.md#revocations

use super::TypedMessage;
use super::internal::kind;
use crate::auth::{AuthName, PeerCaps};
use crate::message::{Data, Message};
use maps::SnapSet;
use std::collections::BTreeMap;
use types::PoolId;
use types::enc::{Encode, Reader, Result};

/// The entities that have been removed or changed while their tickets could still be in use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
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

impl TypedMessage for Revocations {
    const KIND: u16 = kind::REVOCATIONS;

    fn encode_front(&self, out: &mut Vec<u8>) {
        self.editions.encode(out);
    }

    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        Ok(Self { editions: r.get()? })
    }
}

/// The removed snapshots of a pool that have left the map's queue. An OSD may have seen none of the
/// epochs in which they were there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PurgedSnaps {
    pub pool: PoolId,
    pub snaps: SnapSet,
}

impl TypedMessage for PurgedSnaps {
    const KIND: u16 = kind::PURGED_SNAPS;

    fn encode_front(&self, out: &mut Vec<u8>) {
        self.pool.encode(out);
        self.snaps.encode(out);
    }

    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        Ok(Self { pool: r.get()?, snaps: r.get()? })
    }
}
