//! Merging PGs (docs/design/0012 has the reasons). Start with [`Merges::on_tick`].
//!
//! One epoch seals pairs of PGs that are on the same OSDs. When all have peered in the interval that this began, the next epoch
//! merges them. If anything else happens to them in between, they are unsealed, and the merge is retried.

use super::cores::store_shards_max;
use super::pg_num::are_all;
use super::{OsdService, advance};
use crate::pg_stats::{PgStats, pg_state};
use maps::pool::parent_seed;
use maps::{OsdMap, PgPool};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Epoch, Instant, PgId, PoolId};

/// Pairs that one map merges, at most: the log of each is rewritten.
const PAIRS_MAX: u32 = 128;
/// How long PGs stay sealed at most, and how long they serve before the next try.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Merges {
    /// For each sealed pool, the epoch that sealed it and when this monitor first saw that.
    sealed: BTreeMap<PoolId, (Epoch, Instant)>,
    /// No pool is sealed before this time.
    paused_until: Instant,
}

/// Target and source of each merge that leaves `pg_num`.
fn pairs(id: PoolId, pool: &PgPool, pg_num: u32) -> Vec<[PgId; 2]> {
    let pair = |source| [parent_seed(source, pg_num), source].map(|seed| PgId { pool: id, seed });
    (pg_num..pool.pg_num).map(pair).collect()
}

/// The OSDs of each pair, if both of its PGs are served by those that the map names for both.
fn places(map: &OsdMap, pairs: &[[PgId; 2]]) -> Option<Vec<Vec<i32>>> {
    let place = |pair: &[PgId; 2]| {
        let [target, source] = pair.map(|pg| map.pg_to_up_acting(pg));
        let is_full = target.up_osds().count() == map.pool(pair[0].pool)?.size as usize;
        let is_one =
            [&target.acting, &source.up, &source.acting].iter().all(|osds| **osds == target.up);
        (is_full && is_one).then(|| target.up.to_vec())
    };
    pairs.iter().map(place).collect()
}

impl Merges {
    /// Takes the next step in each pool whose target is below its PG count.
    pub fn on_tick(&mut self, osd: &mut OsdService, now: Instant, stats: &PgStats) {
        let shrinks = |pool: &PgPool| pool.pg_num_target.min(pool.pg_num_pending) < pool.pg_num;
        let pools = osd.view().pools.iter().filter(|(_, pool)| shrinks(pool));
        let pools: BTreeMap<PoolId, PgPool> = pools.map(|(id, pool)| (*id, pool.clone())).collect();
        self.sealed.retain(|id, _| pools.contains_key(id));
        for (id, pool) in pools {
            let next = match pool.pg_num_pending < pool.pg_num {
                true => self.end_seal(osd, now, stats, id, pool),
                false => self.seal(osd, now, stats, id, pool),
            };
            if let Some(pool) = next {
                let last_change = osd.next_epoch();
                osd.edit().pools.insert(id, PgPool { last_change, ..pool });
            }
        }
    }

    fn seal(
        &mut self,
        osd: &mut OsdService,
        now: Instant,
        stats: &PgStats,
        id: PoolId,
        mut pool: PgPool,
    ) -> Option<PgPool> {
        let next = next_pg_num(osd, &pool).filter(|_| now >= self.paused_until)?;
        if !are_all(osd, stats, id, pg_state::ACTIVE | pg_state::CLEAN) {
            return None;
        }
        // A merge makes strays useless, and those of an inconsistent PG may have the last copy of a block.
        let is_inconsistent = |state: u64| state & pg_state::INCONSISTENT != 0;
        if stats.with_state(osd.view(), is_inconsistent).any(|pg| pg.pool == id) {
            return None;
        }
        let pairs = pairs(id, &pool, next);
        if places(osd.view(), &pairs).is_none() {
            // Only exceptions to CRUSH keep a pair apart.
            pairs.iter().flatten().for_each(|pg| forget_exceptions(osd, *pg));
            return None;
        }
        pool.seal(id, next, osd.next_epoch());
        Some(pool)
    }

    fn end_seal(
        &mut self,
        osd: &mut OsdService,
        now: Instant,
        stats: &PgStats,
        id: PoolId,
        mut pool: PgPool,
    ) -> Option<PgPool> {
        let sealed = pool.last_pg_merge.last_epoch_started;
        let seen = self.sealed.get(&id).filter(|(epoch, _)| *epoch == sealed);
        let since = seen.map_or(now, |(_, at)| *at);
        self.sealed.insert(id, (sealed, since));
        let pairs = pairs(id, &pool, pool.pg_num_pending);
        let reports = || pairs.iter().flatten().map(|pg| stats.reported(*pg));
        let is_off = next_pg_num(osd, &pool).is_none_or(|next| next > pool.pg_num_pending)
            || reports().flatten().any(|stat| stat.interval_first > sealed)
            || places(osd.view(), &pairs).is_none();
        let is_ready = reports().all(|stat| {
            stat.is_some_and(|s| s.interval_first == sealed && s.state & pg_state::PREMERGE != 0)
        });
        if is_off || is_ready && !have_stayed(osd, &pairs, sealed) {
            pool.unseal(osd.next_epoch());
        } else if is_ready {
            pairs.iter().for_each(|[_, source]| forget_exceptions(osd, *source));
            pool.merge(osd.next_epoch());
        } else if now >= since + PATIENCE {
            self.paused_until = now + PAUSE;
            pool.unseal(osd.next_epoch());
        } else {
            return None;
        }
        Some(pool)
    }
}

/// The PGs that the next merge leaves, if one is needed and possible. Each target gets one source.
fn next_pg_num(osd: &OsdService, pool: &PgPool) -> Option<u32> {
    let wanted = pool.pg_num_target.max(pool.pg_num_least(store_shards_max(osd)));
    let half = pool.pg_num.next_power_of_two() / 2;
    let next = wanted.max(half).max(pool.pg_num.saturating_sub(PAIRS_MAX));
    (pool.pgp_num..pool.pg_num).contains(&next).then_some(next)
}

/// Whether every map since `first` has the pairs where they are now. Then no replica has lost its data.
fn have_stayed(osd: &OsdService, pairs: &[[PgId; 2]], first: Epoch) -> bool {
    let (Some(mut map), now) = (osd.map_at(first), places(osd.view(), pairs)) else {
        return false;
    };
    let mut later = osd.history.incrementals.range(first.next()..);
    places(&map, pairs) == now
        && later.all(|(_, bytes)| advance(&mut map, bytes).is_ok() && places(&map, pairs) == now)
}

fn forget_exceptions(osd: &mut OsdService, pg: PgId) {
    let map = osd.edit();
    map.pg_upmap.remove(&pg);
    map.pg_upmap_items.remove(&pg);
    map.pg_temp.remove(&pg);
    map.primary_temp.remove(&pg);
}
