//! Removed snapshots leave the map's queue when every PG of their pool has trimmed them.

use crate::budget::Job;
use crate::osd_service::OsdService;
use crate::osd_service::placements::Placements;
use crate::pg_stats::{PgStat, PgStats};
use maps::OsdMap;
use maps::snaps::SnapSet;
use std::rc::Rc;
use std::time::Duration;
use types::{Instant, PoolId};

/// Between two looks, and so between two maps that purge: snapshots are removed in rows, and each map goes to
/// everyone.
const PURGE_EVERY: Duration = Duration::from_secs(5);
/// The time to examine one report, and each range of snapshots for it.
const PER_PG: Duration = Duration::from_nanos(500);
const PER_RANGE: Duration = Duration::from_nanos(100);

#[derive(Default)]
pub struct SnapPurge {
    next: Instant,
    /// Finds what each pool has trimmed.
    search: Option<Job<Vec<(PoolId, SnapSet)>>>,
}

impl SnapPurge {
    /// Begins a search if one is due.
    pub fn on_tick(&mut self, now: Instant, osd: &OsdService, stats: &PgStats) {
        if now < self.next || self.search.is_some() || osd.map().removed_snaps_queue.is_empty() {
            return;
        }
        self.next = now + PURGE_EVERY;
        let (map, placements) = (osd.map().clone(), osd.placements().clone());
        let pools = map.removed_snaps_queue.keys();
        let reports: Vec<_> = pools.map(|pool| (*pool, stats.snapshot_of(*pool))).collect();
        self.search = Some(Job::new(osd.placements().budget(), async move {
            let mut found = Vec::new();
            for (pool, reports) in reports {
                found.push((pool, trimmed(&map, &placements, pool, &reports).await));
            }
            found
        }));
    }

    /// Continues the search. At its end, what every PG has trimmed leaves the queues of the next map.
    pub fn resume(&mut self, osd: &mut OsdService) {
        let Some(found) = self.search.as_mut().and_then(Job::advance) else { return };
        self.search = None;
        for (pool, trimmed) in found.iter().filter(|(_, set)| !set.is_empty()) {
            osd.purge_snaps(*pool, trimmed);
        }
    }
}

/// The snapshots in the pool's queue that are gone from every PG.
async fn trimmed(
    map: &OsdMap,
    placements: &Placements,
    pool: PoolId,
    reports: &[Rc<PgStat>],
) -> SnapSet {
    if !reports.iter().map(|stat| stat.pgid).eq(map.pgs_of_pool(pool)) {
        return SnapSet::default();
    }
    let mut left = map.removed_snaps_queue[&pool].clone();
    for stat in reports {
        let ranges = left.range_count() + stat.purged.range_count();
        placements.budget().step(PER_PG + PER_RANGE * ranges as u32).await;
        left.intersect(&stat.purged);
        // The report of a former primary does not count.
        if left.is_empty() || stat.acting_primary != placements.mapping(map, stat.pgid).primary() {
            return SnapSet::default();
        }
    }
    left
}
