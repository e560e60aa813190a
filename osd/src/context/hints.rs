//! What a shard remembers across restarts, and can do without. It is kept in the omap of one object outside all pools, and a
//! change is dropped if the store cannot take it. docs/formats.md#hints

mod removed_snaps;

use super::{LocalStore, OnDurable};
use bytes::Bytes;
use maps::{OsdMap, PgPool, SnapSet};
use removed_snaps::RemovedSnaps;
use seastore::{Miss, Store, TxnOp};
use std::collections::{BTreeMap, BTreeSet};
use types::{Decode, Encode, HObject, PoolId, SnapId};

const SUSPECTS_KEY: &[u8] = b"suspects";
/// The key of a block of [`RemovedSnaps`] is this, the pool's ID and the block's number.
const BITMAP_PREFIX: &[u8] = b"bitmap.";
/// Releases up to 0.4.0 stored ranges of removed snapshots under this and the pool's ID. They sort after the bitmaps.
const REMOVED_PREFIX: &[u8] = b"removed.";

/// Further suspects are left to the scrubs that these cause.
const SUSPECTS_MAX: usize = 64;

#[derive(Debug, Default)]
pub struct Hints {
    /// Objects with a block that could not be read or an xattr that could not be decoded, and that no deep scrub has
    /// scanned since.
    suspects: BTreeSet<HObject>,
    /// Removed snapshots. The map lists one only until it is trimmed, and a client may name it for longer. Pools that may
    /// see an ID again are left out ([`may_reuse_ids`]).
    removed_snaps: BTreeMap<PoolId, RemovedSnaps>,
}

fn object() -> HObject {
    HObject { pool: PoolId(-1), name: "hints".into(), snap: SnapId(0), ..HObject::min() }
}

fn bitmap_key(pool: PoolId, number: u64) -> Bytes {
    [BITMAP_PREFIX, &pool.0.to_le_bytes(), &number.to_le_bytes()].concat().into()
}

fn removed_key(pool: PoolId) -> Bytes {
    [REMOVED_PREFIX, &pool.0.to_le_bytes()].concat().into()
}

fn may_reuse_ids(map: &OsdMap, pool: PoolId) -> bool {
    map.pool(pool).is_some_and(PgPool::may_reuse_snap_ids)
}

fn save(store: &mut LocalStore, key: Bytes, value: Vec<u8>) {
    let change = TxnOp::OmapSet { o: object().into(), pairs: vec![(key, value.into())] };
    store.submit(vec![change].into(), OnDurable::Optional);
}

fn remove(store: &mut LocalStore, key: Bytes) {
    let change = TxnOp::OmapRemove { o: object().into(), keys: vec![key] };
    store.submit(vec![change].into(), OnDurable::Optional);
}

impl Hints {
    /// Reads the hints. One that cannot be decoded is skipped.
    pub fn load(store: &Store) -> Result<Self, Miss> {
        let mut hints = Self::default();
        store.omap_scan(&object(), None, b"", &mut |key, value| {
            if key == SUSPECTS_KEY {
                hints.suspects.extend(Vec::<HObject>::from_slice(value).unwrap_or_default());
            } else if let Some(Ok((pool, number))) =
                key.strip_prefix(BITMAP_PREFIX).map(Decode::from_slice)
            {
                hints.removed_snaps.entry(PoolId(pool)).or_default().load(number, value);
            } else if let Some(Ok(pool)) = key.strip_prefix(REMOVED_PREFIX).map(i64::from_slice) {
                let ranges = SnapSet::from_slice(value).unwrap_or_default();
                hints.removed_snaps.entry(PoolId(pool)).or_default().add(&ranges);
            }
            true
        })?;
        Ok(hints)
    }

    pub fn suspects(&self) -> impl Iterator<Item = &HObject> {
        self.suspects.iter()
    }

    pub fn add_suspect(&mut self, store: &mut LocalStore, object: &HObject) {
        // The cleaner does not know whose block it reads.
        if !object.name.is_empty()
            && self.suspects.len() < SUSPECTS_MAX
            && self.suspects.insert(object.clone())
        {
            self.save_suspects(store);
        }
    }

    /// Forgets the suspects that pass `test`.
    pub fn clear_suspects(&mut self, store: &mut LocalStore, test: impl FnMut(&HObject) -> bool) {
        if self.suspects.extract_if(.., test).count() > 0 {
            self.save_suspects(store);
        }
    }

    fn save_suspects(&self, store: &mut LocalStore) {
        let all: Vec<HObject> = self.suspects.iter().cloned().collect();
        save(store, Bytes::from_static(SUSPECTS_KEY), Encode::to_vec(&all));
    }

    pub fn add_removed(&mut self, store: &mut LocalStore, pool: PoolId, snaps: &SnapSet) {
        let known = self.removed_snaps.entry(pool).or_default();
        for number in known.add(snaps) {
            match known.block(number) {
                Some(block) => save(store, bitmap_key(pool, number), block.into()),
                None => remove(store, bitmap_key(pool, number)),
            }
        }
    }

    /// Whether a map or a monitor has told this shard that the snapshot is removed.
    pub fn is_removed(&self, pool: PoolId, snap: u64) -> bool {
        self.removed_snaps.get(&pool).is_some_and(|removed| removed.contains(snap))
    }

    /// Remembers the snapshots that the map has queued for trimming, and forgets those of pools that are deleted or
    /// may reuse IDs.
    pub fn on_map(&mut self, store: &mut LocalStore, map: &OsdMap) {
        for (pool, queued) in &map.removed_snaps_queue {
            if !may_reuse_ids(map, *pool) {
                self.add_removed(store, *pool, queued);
            }
        }
        // After a start, older maps come first. They do not have the pools that were created later.
        let is_deleted =
            |pool: &PoolId| pool.0 <= i64::from(map.pool_max) && !map.pools.contains_key(pool);
        let is_void = |pool: &PoolId| is_deleted(pool) || may_reuse_ids(map, *pool);
        for (pool, _) in self.removed_snaps.extract_if(.., |pool, _| is_void(pool)) {
            remove(store, removed_key(pool));
            let (first, last) = (bitmap_key(pool, 0), bitmap_key(pool, u64::MAX));
            let change = TxnOp::OmapRemoveRange { o: object().into(), first, last };
            store.submit(vec![change].into(), OnDurable::Optional);
        }
    }
}
