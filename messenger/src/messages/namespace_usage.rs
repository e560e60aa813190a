//! What the namespaces with quotas store in each PG. docs/formats.md#namespace-quotas
//!
//! This is the data segment of `OsdStats`. Monitors keep the front of that message in their
//! store, for which these rows are too many.

use super::internal::PgStat;
use crate::message::Data;
use bytes::Bytes;
use maps::quotas::NamespaceId;
use types::enc::{Encode, Reader, Result};

/// What counts against a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Used {
    /// Data without holes, and omap.
    pub bytes: u64,
    pub objects: u64,
}

/// The usage of namespaces in one PG.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NamespaceRows {
    /// The hash bits that the PG fixes. After a split or a merge the rows are of other objects.
    pub bits: u8,
    /// One for each quota of the pool, in ascending order. There is none until the PG is counted.
    pub rows: Vec<(NamespaceId, Used)>,
}

/// The data segment of a report of these PGs. It is empty if none of them has rows.
pub(super) fn encode(pgs: &[PgStat]) -> Data {
    if pgs.iter().all(|pg| pg.namespaces.rows.is_empty()) {
        return Data::default();
    }
    let mut out = Vec::new();
    for NamespaceRows { bits, rows } in pgs.iter().map(|pg| &pg.namespaces) {
        bits.encode(&mut out);
        (rows.len() as u32).encode(&mut out);
        for (id, used) in rows {
            [id.0, used.bytes, used.objects].iter().for_each(|number| number.encode(&mut out));
        }
    }
    Bytes::from(out).into()
}

/// Gives the PGs of a report their rows.
pub(super) fn decode(data: Data, pgs: &mut [PgStat]) -> Result<()> {
    if data.is_empty() {
        return Ok(());
    }
    let bytes = data.into_bytes();
    let mut r = Reader::new(&bytes);
    for pg in pgs {
        let (bits, count) = (r.u8()?, r.count("usage of namespaces", 24)?);
        let row = |_| Ok((NamespaceId(r.u64()?), Used { bytes: r.u64()?, objects: r.u64()? }));
        pg.namespaces = NamespaceRows { bits, rows: (0..count).map(row).collect::<Result<_>>()? };
    }
    Ok(())
}
