//! The objects of a PG as one range of the store's keys.

use crate::map::View;
use maps::pool::reversed_hash_range;
use types::{HObject, PgId, PoolId};

/// The most objects that one transaction removes.
pub const REMOVALS_MAX: usize = 64;

/// The cost of reading an object's metadata or of removing it, as bytes of data.
pub const OBJECT_BYTES: u64 = 8 << 10;

/// All objects of a PG: its meta object, and where the next PG begins.
pub fn range_of(id: PgId, pg_num: u32) -> (HObject, HObject) {
    let (_, last) = reversed_hash_range(id.seed, pg_num);
    let end = match last.checked_add(1) {
        Some(next) => HObject::lower_bound(id.pool, next.reverse_bits()),
        None => HObject::lower_bound(PoolId(id.pool.0 + 1), 0),
    };
    (HObject::lower_bound(id.pool, id.seed), end)
}

/// The same by the current map, or `None` if the pool is gone.
pub fn pg_range(view: &View, id: PgId) -> Option<(HObject, HObject)> {
    let pool = view.map.pools.get(&id.pool)?;
    Some(range_of(id, pool.pg_num))
}
