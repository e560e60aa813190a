//! The record of `rbd migration`, which the headers of both its images have.

use crate::Text;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::{self, versioned};
use types::{Decode, Encode, PoolId, Reader, SnapId};

/// Which image of a migration has the record.
pub mod end {
    pub const SOURCE: u8 = 1;
    pub const TARGET: u8 = 2;
}

/// How far a migration is. The source's record changes first.
pub mod state {
    pub const PREPARING: u8 = 1;
    pub const PREPARED: u8 = 2;
    pub const EXECUTING: u8 = 3;
    /// The target has all data.
    pub const EXECUTED: u8 = 4;
    pub const ABORTING: u8 = 5;

    /// The word that `rbd status` prints.
    pub fn name(state: u8) -> &'static str {
        let names = ["error", "preparing", "prepared", "executing", "executed", "aborting"];
        names.get(usize::from(state)).unwrap_or(&"unknown")
    }
}

/// The descriptions that refine a record's state. librbd shows them, and does not read them.
pub mod description {
    /// Of a source that is preparing: its clients may go on writing.
    pub const IN_USE: &str = "the source is still in use";
    /// Of a target that is aborting: it was executed.
    pub const COMPLETE: &str = "the target is complete";
    /// Of a source that is aborting: Kermes does that, and so the class allows it.
    pub const RETURNING: &str = "the source takes the target's changes";
    /// Of a source that is aborting: the target has nothing that the source lacks.
    pub const REVERTED: &str = "the source is complete";
}

/// `MigrationSpec`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migration<T> {
    pub end: u8,
    /// The other image. The ID is empty if that is in format 1, or not of this cluster.
    pub pool: PoolId,
    pub namespace: T,
    pub name: T,
    pub id: T,
    /// The ID of each of the source's snapshots in the target.
    pub snapshots: BTreeMap<u64, u64>,
    /// The size of the source, in bytes.
    pub overlap: u64,
    /// The target gets the data of the source's parent, and no parent.
    pub flatten: bool,
    pub mirroring: bool,
    pub state: u8,
    pub description: Bytes,
    pub mirror_mode: u8,
    /// Where the data come from if not from an image of this cluster.
    pub source: Bytes,
}

impl<T: Text> Migration<T> {
    /// Whether the target has all data.
    pub fn is_executed(&self) -> bool {
        self.state == state::EXECUTED
    }

    /// The source's snapshot of which the target's `snapshot` is a copy.
    pub fn original_of(&self, snapshot: SnapId) -> Option<SnapId> {
        self.snapshots.iter().find(|(_, copy)| **copy == snapshot.0).map(|(id, _)| SnapId(*id))
    }

    /// The target's copy of the source's `snapshot`.
    pub fn copy_of(&self, snapshot: SnapId) -> Option<SnapId> {
        self.snapshots.get(&snapshot.0).copied().map(SnapId)
    }
}

impl<T: Text> Encode for Migration<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        let compat = if self.source.is_empty() { 1 } else { 3 };
        versioned(out, 3, compat, |out| {
            self.end.encode(out);
            self.pool.encode(out);
            self.namespace.encode(out);
            self.name.encode(out);
            self.id.encode(out);
            self.snapshots.encode(out);
            self.overlap.encode(out);
            self.flatten.encode(out);
            self.mirroring.encode(out);
            self.state.encode(out);
            self.description.encode(out);
            self.mirror_mode.encode(out);
            self.source.encode(out);
        });
    }
}

impl<T: Text> Decode for Migration<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("MigrationSpec", 3)?;
        Ok(Self {
            end: r.u8()?,
            pool: r.get()?,
            namespace: r.get()?,
            name: r.get()?,
            id: r.get()?,
            snapshots: r.get()?,
            overlap: r.u64()?,
            flatten: r.bool()?,
            mirroring: r.bool()?,
            state: r.u8()?,
            description: r.get()?,
            mirror_mode: if version < 2 { 0 } else { r.u8()? },
            source: if version < 3 { Bytes::new() } else { r.get()? },
        })
    }
}
