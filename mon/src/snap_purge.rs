//! Removed snapshots leave the map's queue when every PG of their pool has trimmed them.

use crate::osd_service::OsdService;
use crate::pg_stats::PgStats;
use maps::snaps::SnapSet;
use std::time::Duration;
use types::{Instant, PoolId};

/// Between two looks, and so between two maps that purge: snapshots are removed in rows, and each map goes to
/// everyone.
const PURGE_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct SnapPurge {
    next: Instant,
}

impl SnapPurge {
    /// Takes what every PG has trimmed out of the queues of the next map.
    pub fn on_tick(&mut self, now: Instant, osd: &mut OsdService, stats: &PgStats) {
        if now < self.next || osd.map().removed_snaps_queue.is_empty() {
            return;
        }
        self.next = now + PURGE_EVERY;
        let map = osd.map().clone();
        let trimmed =
            map.removed_snaps_queue.iter().map(|(pool, q)| (*pool, trimmed(stats, osd, *pool, q)));
        for (pool, trimmed) in trimmed.filter(|(_, set)| !set.is_empty()).collect::<Vec<_>>() {
            osd.purge_snaps(pool, &trimmed);
        }
    }
}

/// What is gone from every PG of the pool, of those in `queue`.
fn trimmed(stats: &PgStats, osd: &OsdService, pool: PoolId, queue: &SnapSet) -> SnapSet {
    let (map, mut left) = (osd.map(), queue.clone());
    for pg in map.pgs_of_pool(pool) {
        let Some(stat) = stats.reported(pg) else { return SnapSet::default() };
        left.intersect(&stat.purged);
        if left.is_empty() {
            return left;
        }
    }
    // Who leads a PG takes a while to find out, so this comes last. What another one said does not count.
    let is_told = |pg| {
        stats.reported(pg).and_then(|s| s.acting_primary)
            == osd.placements().mapping(map, pg).primary()
    };
    if osd.place_all_pgs() && map.pgs_of_pool(pool).all(is_told) {
        left
    } else {
        SnapSet::default()
    }
}
