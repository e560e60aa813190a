//! The objects of a PG as one range of the store's keys.

use crate::map::View;
pub use crate::pg::range_of;
use types::bound::Bound;
use types::{HObject, PgId};

/// The most objects that one transaction removes.
pub const REMOVALS_MAX: Bound = Bound { name: "osd.removals_per_transaction", value: 64, least: 2 };

/// The cost of reading an object's metadata or of removing it, as bytes of data.
pub const OBJECT_BYTES: u64 = 8 << 10;

/// All objects of a PG by the current map, or `None` if the pool is gone.
pub fn pg_range(view: &View, id: PgId) -> Option<(HObject, HObject)> {
    let pool = view.map.pools.get(&id.pool)?;
    Some(range_of(id, pool.pg_num))
}
