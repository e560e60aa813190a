//! How much data an OSD has compressed, as it tells the monitor.

use std::collections::BTreeMap;
use types::PoolId;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CompressedBytes {
    /// The size of the data that is compressed.
    pub original: u64,
    /// The space that it takes.
    pub allocated: u64,
}

impl CompressedBytes {
    pub fn plus(self, other: Self) -> Self {
        Self {
            original: self.original.saturating_add(other.original),
            allocated: self.allocated.saturating_add(other.allocated),
        }
    }
}

/// Has only the pools with compressed data.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CompressedPools(pub BTreeMap<PoolId, CompressedBytes>);

impl CompressedPools {
    pub fn add(&mut self, pool: PoolId, bytes: CompressedBytes) {
        let sum = self.0.entry(pool).or_default();
        *sum = sum.plus(bytes);
    }

    pub(super) fn to_table(&self) -> Option<Vec<schema::CompressedPool>> {
        let row = |(pool, bytes): (&PoolId, &CompressedBytes)| schema::CompressedPool {
            pool: pool.0,
            original_bytes: bytes.original,
            allocated_bytes: bytes.allocated,
        };
        (!self.0.is_empty()).then(|| self.0.iter().map(row).collect())
    }

    pub(super) fn of_table(rows: Option<Vec<schema::CompressedPool>>) -> Self {
        let entry = |row: schema::CompressedPool| {
            let (original, allocated) = (row.original_bytes, row.allocated_bytes);
            (PoolId(row.pool), CompressedBytes { original, allocated })
        };
        Self(rows.into_iter().flatten().map(entry).collect())
    }
}
