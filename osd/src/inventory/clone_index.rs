//! The index from snapshots to the objects that have clones for them. docs/formats.md#pg
//!
//! Without it, removing a snapshot would mean reading every object of the PG. Each copy derives its index from the
//! transactions that it stores, so the index needs no message and works under a primary of an earlier release. A key names
//! only a placement hash, which keeps it small. A surplus key costs one lookup, and a missing one would leave a clone behind.

use crate::ops::clones::Clones;
use crate::ops::own_xattrs;
use bytes::Bytes;
use seastore::{Miss, Store};
use types::{HObject, SnapId};

/// A key of the meta object's omap that is present when the index covers all objects of the copy.
pub const COMPLETE_KEY: &[u8] = b"N";

const PREFIX: u8 = b'n';

/// An object with this placement hash has a clone for this snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexKey {
    pub snap: u64,
    pub hash: u32,
}

impl IndexKey {
    /// The keys of a snapshot sort as their objects do.
    pub fn to_bytes(self) -> Bytes {
        let hash = self.hash.reverse_bits().to_be_bytes();
        [&[PREFIX][..], &self.snap.to_be_bytes(), &hash].concat().into()
    }

    fn parse(key: &[u8]) -> Option<Self> {
        let (snap, hash) = key.get(1..)?.split_first_chunk()?;
        let hash = u32::from_be_bytes(hash.try_into().ok()?).reverse_bits();
        Some(Self { snap: u64::from_be_bytes(*snap), hash })
    }
}

/// Returns up to `limit` keys of the snapshots in `snaps` that follow `after`.
pub fn scan(
    store: &Store,
    meta: &HObject,
    snaps: std::ops::Range<u64>,
    after: Option<IndexKey>,
    limit: usize,
) -> Result<Vec<IndexKey>, Miss> {
    // A key without its hash sorts before all keys of its snapshot.
    let before_first = || IndexKey { snap: snaps.start, hash: 0 }.to_bytes().slice(..9);
    let after = after.map_or_else(before_first, IndexKey::to_bytes);
    let mut found = Vec::new();
    store.omap_scan_lengths(meta, Some(&after), &[PREFIX], &mut |key, _| {
        let key = IndexKey::parse(key).filter(|key| key.snap < snaps.end);
        found.extend(key);
        key.is_some() && found.len() < limit
    })?;
    Ok(found)
}

/// The snapshots under which a stored object is indexed, in ascending order. A head is indexed under those of all its
/// clones. A clone is indexed under its own ID, because a write that did not complete leaves one that no head names.
pub fn snaps_of(store: &Store, object: &HObject) -> Result<Vec<u64>, Miss> {
    if object.snap != SnapId::HEAD {
        return Ok(vec![object.snap.0]);
    }
    Ok(own_xattrs::read(store, object)?.as_ref().map(snaps_in).unwrap_or_default())
}

/// The snapshots that a head has these clones for, in ascending order.
pub fn snaps_in(clones: &Clones) -> Vec<u64> {
    let mut snaps: Vec<u64> = clones.iter().flat_map(|clone| clone.snaps).collect();
    snaps.sort_unstable();
    snaps
}

/// The snapshots of the newest clone.
pub fn newest_snaps_in(clones: &Clones) -> Vec<u64> {
    clones.newest().map(|clone| clone.snaps.clone()).unwrap_or_default()
}
