//! Finds PGs that lie in another store shard than the map gives them. docs/design/0012-number-of-pgs.md#store-shards
//!
//! An import cannot always know a PG's shard. The OSD would not find such a PG, and would serve a new, empty one. So it does
//! not boot, but stores the map and ends with [`EXIT_MISPLACED`]. `kermes osd` then moves the PG, and starts again.

use maps::OsdMap;
use types::PgId;
use types::shard::shard_of;

/// The exit code of an OSD that has found a misplaced PG.
pub const EXIT_MISPLACED: i32 = 3;

/// A collection of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredPg {
    pub pg: PgId,
    /// The number of hash bits that the PG fixes.
    pub bits: u8,
    pub shard: u16,
}

impl StoredPg {
    /// Whether an OSD with this map and number of shards looks for some of its objects in another shard. The PG may be older
    /// than a split or a merge.
    pub fn is_misplaced(&self, map: &OsdMap, shards: u16) -> bool {
        // No more than the lowest bits of a hash choose the shard.
        let parts = u32::from(shards).checked_shr(self.bits.into()).unwrap_or(0);
        let seeds = (1..parts).map(|part| self.pg.seed | part << self.bits);
        let is_elsewhere = |seed| shard_in(map, PgId { seed, ..self.pg }, shards) != self.shard;
        map.pool(self.pg.pool).is_some() && seeds.chain([self.pg.seed]).any(is_elsewhere)
    }
}

/// The shard of `pg`, or of the PG that has its objects if `map` has fewer PGs.
pub fn shard_in(map: &OsdMap, pg: PgId, shards: u16) -> u16 {
    let seed = map.pool(pg.pool).map_or(pg.seed, |pool| pool.seed_of_hash(pg.seed));
    shard_of(map.shard_root_of(PgId { seed, ..pg }), shards)
}

#[cfg(test)]
mod tests {
    use super::*;
    use maps::PgPool;
    use types::{Epoch, Fsid, PoolId, UTime};

    #[test]
    fn a_pg_is_misplaced_if_any_of_its_objects_is() {
        let pg = |seed| PgId { pool: PoolId(1), seed };
        // The pool's PGs at first and now, the stored seed and bits, the seed whose shard it is in, and the answer.
        for (first, now, seed, bits, beside, expected) in [
            (8, 8, 5, 3, 5, false),
            (8, 8, 5, 3, 4, true),
            (1, 8, 5, 3, 5, true),
            (1, 8, 5, 3, 0, false),
            (1, 8, 0, 0, 0, false),
            (3, 3, 1, 1, 1, false),
            (8, 8, 1, 1, 1, true),
            (2, 2, 3, 2, 3, true),
            (2, 2, 3, 2, 1, false),
        ] {
            let mut pool = PgPool::new_replicated(1, first, 0, Epoch(1), UTime::default());
            pool.grow(now, 4);
            let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
            let stored = StoredPg { pg: pg(seed), bits, shard: shard_of(pg(beside), 4) };
            assert!(!stored.is_misplaced(&map, 4), "its pool is deleted");

            map.pools.insert(PoolId(1), pool);
            assert_eq!(stored.is_misplaced(&map, 4), expected, "{first} {now} {stored:?}");
        }
    }
}
