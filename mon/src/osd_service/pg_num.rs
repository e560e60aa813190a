//! Splitting PGs and changing `pgp_num`: the steps from a pool's PG count to its target.
//!
//! PGs are split first, each into at most two per epoch. A new PG is placed with its parent until `pgp_num` follows, in small
//! steps, so that little data is backfilled and stored twice at a time.
//!
//! PGs are split when all PGs of the pool are active, and moved when all are clean. For a lower target `pgp_num` goes first,
//! and [`super::merges`] follows.

use super::OsdService;
use super::cores::store_shards_max;
use crate::pg_stats::{PgStats, is_placed_as, pg_state};
use maps::PgPool;
use maps::pool::is_merged;
use types::PoolId;

/// One step moves at most one in this many of a pool's PGs.
const MOVED_ONE_IN: u32 = 8;

/// The next step of a pool, unless it has reached its targets.
fn step(pool: &PgPool, store_shards: u32) -> Option<PgPool> {
    if pool.pg_num_pending < pool.pg_num {
        return None;
    }
    let mut next = pool.clone();
    if pool.pg_num < pool.pg_num_target {
        let twice = pool.pg_num.saturating_mul(2);
        next.grow(pool.pg_num_target.min(twice), store_shards);
        return Some(next);
    }
    let (now, target) = (pool.pgp_num, pool.pgp_num_target.min(pool.pg_num_target));
    let most = (pool.pg_num / MOVED_ONE_IN).max(1);
    next.pgp_num = target.clamp(now.saturating_sub(most), now.saturating_add(most));
    (next.pgp_num != now).then_some(next)
}

/// Whether every PG of the pool is known to be in this state where the map has it.
pub(super) fn are_all(service: &OsdService, stats: &PgStats, pool: PoolId, state: u64) -> bool {
    let map = service.view();
    let is_other = |reported: u64| reported & (state | pg_state::STALE) != state;
    if stats.with_state(map, is_other).any(|pg| pg.pool == pool) || !service.place_all_pgs() {
        return false;
    }
    let placer = service.placer();
    let PgPool { last_pg_merge: merge, pg_num, .. } = &map.pools[&pool];
    map.pgs_of_pool(pool).all(|pg| {
        let Some(stat) = stats.reported(pg) else { return false };
        let is_there = is_placed_as(stat, &placer.mapping(pg));
        // OSDs need what the map says of the last merge until its PGs have served.
        let is_old = stat.interval_first < merge.ready_epoch
            && is_merged(pg.seed, merge.source.seed + 1, *pg_num);
        is_there && !is_old
    })
}

/// Takes the next step in each pool that is ready for it.
pub fn follow_pg_targets(service: &mut OsdService, stats: &PgStats) {
    let store_shards = store_shards_max(service);
    let map = service.view();
    let steps: Vec<(PoolId, PgPool)> = map
        .pools
        .iter()
        .filter_map(|(id, pool)| Some((*id, step(pool, store_shards)?)))
        .filter(|(id, next)| match next.pg_num > map.pools[id].pg_num {
            true => are_all(service, stats, *id, pg_state::ACTIVE),
            false => are_all(service, stats, *id, pg_state::ACTIVE | pg_state::CLEAN),
        })
        .collect();
    let epoch = service.next_epoch();
    for (id, pool) in steps {
        service.edit().pools.insert(id, PgPool { last_change: epoch, ..pool });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Epoch, UTime};

    /// `pg_num` and `pgp_num` after each step.
    fn steps(mut pool: PgPool, store_shards: u32) -> Vec<(u32, u32)> {
        let mut steps = Vec::new();
        while let Some(next) = step(&pool, store_shards) {
            steps.push((next.pg_num, next.pgp_num));
            assert_eq!(next.pg_num, next.pg_num_pending);
            pool = next;
        }
        steps
    }

    #[test]
    fn pgs_are_split_before_they_move() {
        let mut pool = PgPool::new_replicated(3, 6, 0, Epoch(1), UTime::default());
        assert_eq!(steps(pool.clone(), 8), []);
        (pool.pg_num_target, pool.pgp_num_target) = (16, 16);
        let expected = [(12, 6), (16, 6), (16, 8), (16, 10), (16, 12), (16, 14), (16, 16)];
        assert_eq!(steps(pool.clone(), 8), expected);
        // Placement goes back too.
        (pool.pg_num_target, pool.pgp_num_target) = (6, 4);
        assert_eq!(steps(pool, 8), [(6, 5), (6, 4)]);
    }
}
