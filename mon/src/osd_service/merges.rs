//! Pools on their way to fewer PGs. Start with [`OsdService::follow_merges`]; docs/design/0012 has the reasons.
//!
//! One map seals pairs of PGs that lie on the same OSDs. When all have peered in the interval that this began, the next
//! merges them. If anything else happens to them between the two, they are unsealed, and it is tried again.

use super::pg_num::are_all;
use super::{OsdService, advance};
use crate::pg_stats::{PgStats, pg_state};
use maps::pool::parent_seed;
use maps::{OsdMap, PgPool};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Epoch, Instant, PgId, PoolId};

/// Pairs that one map merges, at most: each has its log written anew.
const PAIRS_MAX: u32 = 128;
/// How long PGs stay sealed at most, and how long they serve before the next try.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Merges {
    /// Of each pool that is sealed: the epoch of that, and when this monitor first saw it.
    sealed: BTreeMap<PoolId, (Epoch, Instant)>,
    /// Nothing is sealed before.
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

impl OsdService {
    /// Takes each pool that is to have fewer PGs a step further.
    pub fn follow_merges(&mut self, now: Instant, stats: &PgStats) {
        let shrinks = |pool: &PgPool| pool.pg_num_target.min(pool.pg_num_pending) < pool.pg_num;
        let pools = self.view().pools.iter().filter(|(_, pool)| shrinks(pool));
        let pools: BTreeMap<PoolId, PgPool> = pools.map(|(id, pool)| (*id, pool.clone())).collect();
        self.merges.sealed.retain(|id, _| pools.contains_key(id));
        for (id, pool) in pools {
            let next = match pool.pg_num_pending < pool.pg_num {
                true => self.end_seal(now, stats, id, pool),
                false => self.seal(now, stats, id, pool),
            };
            if let Some(pool) = next {
                let last_change = self.next_epoch();
                self.edit().pools.insert(id, PgPool { last_change, ..pool });
            }
        }
    }

    /// The PGs that the next merge leaves, if one is wanted and possible. Each target gets one source.
    fn next_pg_num(&self, pool: &PgPool) -> Option<u32> {
        let wanted = pool.pg_num_target.max(pool.pg_num_least(self.store_shards_max()));
        let half = pool.pg_num.next_power_of_two() / 2;
        let next = wanted.max(half).max(pool.pg_num.saturating_sub(PAIRS_MAX));
        ((pool.pgp_num..pool.pg_num).contains(&next) && self.osds_without_merges().is_empty())
            .then_some(next)
    }

    fn seal(
        &mut self,
        now: Instant,
        stats: &PgStats,
        id: PoolId,
        mut pool: PgPool,
    ) -> Option<PgPool> {
        let next = self.next_pg_num(&pool).filter(|_| now >= self.merges.paused_until)?;
        if !are_all(self.view(), stats, id, pg_state::ACTIVE | pg_state::CLEAN) {
            return None;
        }
        let pairs = pairs(id, &pool, next);
        if places(self.view(), &pairs).is_none() {
            // Only exceptions to CRUSH keep a pair apart.
            pairs.iter().flatten().for_each(|pg| self.forget_exceptions(*pg));
            return None;
        }
        pool.seal(id, next, self.next_epoch());
        Some(pool)
    }

    fn end_seal(
        &mut self,
        now: Instant,
        stats: &PgStats,
        id: PoolId,
        mut pool: PgPool,
    ) -> Option<PgPool> {
        let sealed = pool.last_pg_merge.last_epoch_started;
        let seen = self.merges.sealed.get(&id).filter(|(epoch, _)| *epoch == sealed);
        let since = seen.map_or(now, |(_, at)| *at);
        self.merges.sealed.insert(id, (sealed, since));
        let pairs = pairs(id, &pool, pool.pg_num_pending);
        let reports = || pairs.iter().flatten().map(|pg| stats.reported(*pg));
        let is_off = self.next_pg_num(&pool).is_none_or(|next| next > pool.pg_num_pending)
            || reports().flatten().any(|stat| stat.interval_first > sealed)
            || places(self.view(), &pairs).is_none();
        let is_ready = reports().all(|stat| {
            stat.is_some_and(|s| s.interval_first == sealed && s.state & pg_state::PREMERGE != 0)
        });
        if is_off || is_ready && !self.have_stayed(&pairs, sealed) {
            pool.unseal(self.next_epoch());
        } else if is_ready {
            pairs.iter().for_each(|[_, source]| self.forget_exceptions(*source));
            pool.merge(self.next_epoch());
        } else if now >= since + PATIENCE {
            self.merges.paused_until = now + PAUSE;
            pool.unseal(self.next_epoch());
        } else {
            return None;
        }
        Some(pool)
    }

    /// Whether every map since `first` has the pairs where they are now. Then no member has lost a copy.
    fn have_stayed(&self, pairs: &[[PgId; 2]], first: Epoch) -> bool {
        let (Some(mut map), now) = (self.map_at(first), places(self.view(), pairs)) else {
            return false;
        };
        let mut later = self.incrementals.range(first.next()..);
        places(&map, pairs) == now
            && later
                .all(|(_, bytes)| advance(&mut map, bytes).is_ok() && places(&map, pairs) == now)
    }

    fn forget_exceptions(&mut self, pg: PgId) {
        let map = self.edit();
        map.pg_upmap.remove(&pg);
        map.pg_upmap_items.remove(&pg);
        map.pg_temp.remove(&pg);
        map.primary_temp.remove(&pg);
    }
}
