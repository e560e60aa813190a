//! Pools on their way from the number of PGs that they have to the one that they are to have.
//!
//! PGs are split first, each in two at most in one map. A new PG lies where its parent does, until `pgp_num` has it lie
//! elsewhere: that follows in small steps, so that little is copied and stored twice at a time.
//!
//! PGs are split when all of the pool serve, also while OSDs are away, and moved when all are clean. For fewer PGs
//! `pgp_num` goes first, and `merges.rs` follows.

use super::OsdService;
use super::snaps::{MERGES, SPLITS};
use crate::pg_stats::{PgStats, is_placed_as, pg_state};
use maps::pool::is_merged;
use maps::{OsdMap, PgPool};
use types::{OsdId, PoolId};

/// Store shards of an OSD that does not say how many it has.
const STORE_SHARDS: u32 = 8;
/// The share of a pool's PGs that may lie elsewhere after a step: one in this number.
const MOVED_ONE_IN: u32 = 8;

/// The next step of a pool, if it is not where it is to be.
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

/// Whether every PG of the pool is in this state where the map has it.
pub(super) fn are_all(map: &OsdMap, stats: &PgStats, pool: PoolId, state: u64) -> bool {
    let PgPool { last_pg_merge: merge, pg_num, .. } = &map.pools[&pool];
    map.pgs_of_pool(pool).all(|pg| {
        let Some(stat) = stats.pg(map, pg) else { return false };
        let is_there = is_placed_as(&stat, &map.pg_to_up_acting(pg));
        // OSDs need what the map says of the last merge until its PGs have served.
        let is_old = stat.interval_first < merge.ready_epoch
            && is_merged(pg.seed, merge.source.seed + 1, *pg_num);
        stat.state & (state | pg_state::STALE) == state && is_there && !is_old
    })
}

impl OsdService {
    /// Takes each pool a step further that is ready for it.
    pub fn follow_pg_targets(&mut self, stats: &PgStats) {
        let store_shards = self.store_shards_max();
        let map = self.view();
        let steps: Vec<(PoolId, PgPool)> = map
            .pools
            .iter()
            .filter_map(|(id, pool)| Some((*id, step(pool, store_shards)?)))
            .filter(|(id, next)| match next.pg_num > map.pools[id].pg_num {
                true => {
                    are_all(map, stats, *id, pg_state::ACTIVE)
                        && self.osds_without_splits().is_empty()
                }
                false => are_all(map, stats, *id, pg_state::ACTIVE | pg_state::CLEAN),
            })
            .collect();
        let epoch = self.next_epoch();
        for (id, pool) in steps {
            self.edit().pools.insert(id, PgPool { last_change: epoch, ..pool });
        }
    }

    /// OSDs that cannot split PGs, being of an earlier release. One that is down is asked for too: it has copies.
    pub fn osds_without_splits(&self) -> Vec<OsdId> {
        self.osds_without(SPLITS)
    }
    /// The same for merges.
    pub fn osds_without_merges(&self) -> Vec<OsdId> {
        self.osds_without(MERGES)
    }

    pub(super) fn osds_without(&self, feature: &str) -> Vec<OsdId> {
        let has_booted = |osd: &OsdId| self.latest_metadata(*osd).is_some();
        let all = self.view().osds().filter(has_booted);
        all.filter(|osd| !self.has_feature(*osd, feature)).collect()
    }

    /// Store shards of the OSD that has most.
    pub fn store_shards_max(&self) -> u32 {
        let said = |osd| {
            let shards = self.latest_metadata(osd)?.get("kermes_store_shards")?.as_str()?;
            shards.parse().ok()
        };
        let all = self.view().osds().map(|osd| said(osd).unwrap_or(STORE_SHARDS));
        all.max().unwrap_or(STORE_SHARDS)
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
