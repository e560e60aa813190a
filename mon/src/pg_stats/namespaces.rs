//! What the namespaces with quotas store, as sums over the last count of each PG.
//!
//! Unlike a pool's sums they are not kept for the next leader, because each PG has up to a
//! thousand rows. So a sum says how many PGs it covers.

use maps::OsdMap;
use maps::quotas::{NamespaceId, Quotas};
use messenger::messages::namespace_usage::{NamespaceRows, Used};
use std::collections::BTreeMap;
use types::{PgId, PoolId};

/// The usage of one namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Sum {
    pub used: Used,
    /// The PGs that have counted it. While some are missing, it may store more.
    pub pgs: u32,
}

#[derive(Debug, Default)]
struct OfPool {
    pg_num: u32,
    by_seed: BTreeMap<u32, NamespaceRows>,
    sums: BTreeMap<NamespaceId, Sum>,
}

#[derive(Debug, Default)]
pub struct NamespaceSums {
    /// The pools that have quotas.
    pools: BTreeMap<PoolId, OfPool>,
}

/// Whether the rows are those of the objects that this PG has among `pg_num`.
fn is_current(seed: u32, count: &NamespaceRows, pg_num: u32) -> bool {
    seed < pg_num && u32::from(count.bits) == maps::pool::split_bits(seed, pg_num)
}

impl OfPool {
    /// Adds a row to its sum with `sign` 1, and subtracts it with -1.
    fn change(&mut self, (id, used): (NamespaceId, Used), sign: i32) {
        let moved = |sum: u64, by: u64| sum.wrapping_add(by.wrapping_mul(sign as u64));
        let sum = self.sums.entry(id).or_default();
        sum.used.bytes = moved(sum.used.bytes, used.bytes);
        sum.used.objects = moved(sum.used.objects, used.objects);
        sum.pgs = sum.pgs.wrapping_add_signed(sign);
        if sum.pgs == 0 {
            self.sums.remove(&id);
        }
    }

    /// Replaces rows in the sums. Most stay as they were, and those cost no lookup.
    fn replace(&mut self, old: &[(NamespaceId, Used)], new: &[(NamespaceId, Used)]) {
        for (rows, others, sign) in [(new, old, 1), (old, new, -1)] {
            let changed = rows.iter().enumerate().filter(|(at, row)| others.get(*at) != Some(row));
            changed.for_each(|(_, row)| self.change(*row, sign));
        }
    }
}

impl NamespaceSums {
    /// Takes the rows of a PG. One that is being counted has none, and its earlier ones hold.
    pub fn on_report(&mut self, pg: PgId, count: NamespaceRows) {
        let Some(pool) = self.pools.get_mut(&pg.pool) else { return };
        if !count.rows.is_empty() && is_current(pg.seed, &count, pool.pg_num) {
            let old = pool.by_seed.remove(&pg.seed).unwrap_or_default();
            pool.replace(&old.rows, &count.rows);
            pool.by_seed.insert(pg.seed, count);
        }
    }

    /// Forgets the pools without quotas, and the rows of PGs that have been split or merged.
    pub fn on_map(&mut self, map: &OsdMap) {
        self.pools.retain(|id, _| map.pool(*id).is_some_and(Quotas::exist_in));
        for (id, settings) in map.pools.iter().filter(|(_, pool)| Quotas::exist_in(pool)) {
            let (pool, pg_num) = (self.pools.entry(*id).or_default(), settings.pg_num);
            if std::mem::replace(&mut pool.pg_num, pg_num) != pg_num {
                let old = pool.by_seed.extract_if(.., |seed, old| !is_current(*seed, old, pg_num));
                for (_, old) in Vec::from_iter(old) {
                    pool.replace(&old.rows, &[]);
                }
            }
        }
    }

    pub fn of(&self, pool: PoolId, id: NamespaceId) -> Sum {
        self.pools.get(&pool).and_then(|pool| pool.sums.get(&id)).copied().unwrap_or_default()
    }
}
