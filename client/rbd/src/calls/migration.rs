//! The record of `rbd migration`, which the headers of both its images have.

use super::clones::ParentImage;
use super::{Call, input, read};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::{Decode, PoolId, Reader, SnapId, enc};

const SOURCE: u8 = 1;
const EXECUTED: u8 = 4;

/// Which image of a migration has the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Source,
    Target,
}

/// What a reader needs of `MigrationSpec`.
#[derive(Debug)]
pub struct Migration {
    pub end: End,
    /// The target has all data.
    pub is_executed: bool,
    /// The other image. The ID is empty if that is in format 1, or not of this cluster.
    pool: PoolId,
    namespace: String,
    id: String,
    /// The ID of each of the source's snapshots in the target.
    snapshots: BTreeMap<u64, u64>,
}

impl Migration {
    /// The source's snapshot of which the target's `snapshot` is a copy.
    pub fn source_of(self, snapshot: SnapId) -> Option<ParentImage> {
        let Self { pool, namespace, id, snapshots, .. } = self;
        let (original, _) = snapshots.into_iter().find(|(_, copy)| *copy == snapshot.0)?;
        (!id.is_empty()).then_some(ParentImage { pool, namespace, id, snapshot: SnapId(original) })
    }
}

impl Decode for Migration {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("MigrationSpec", 3)?;
        let end = if r.u8()? == SOURCE { End::Source } else { End::Target };
        let (pool, namespace, _name, id): (_, _, Bytes, _) =
            (r.get()?, r.get()?, r.get()?, r.get()?);
        let (snapshots, _overlap, _flatten, _mirroring) =
            (r.get()?, r.u64()?, r.bool()?, r.bool()?);
        Ok(Self { end, is_executed: r.u8()? == EXECUTED, pool, namespace, id, snapshots })
    }
}

/// Reads the record. Fails with EINVAL if the image does not migrate.
pub fn get() -> Call<Migration> {
    read("migration_get", input![])
}
