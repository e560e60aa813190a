//! What `ceph status` and `ceph pg ls` would show, taken from the leading monitor's memory. Those
//! commands cost more CPU time than the rest of a small world.

use crate::check::monitors::leaders;
use crate::cluster::{Cluster, POOL};
use maps::OsdMap;
use mon::pg_stats::{PgStat, is_placed_as, pg_state, state_name};
use mon::services::Services;
use std::rc::Rc;
use types::{OsdId, PgId};

pub const CLEAN: u64 = pg_state::ACTIVE | pg_state::CLEAN;

pub fn services(cluster: &Cluster) -> Option<&Services> {
    let (host, _) = leaders(cluster).next()?;
    Some(cluster.world.node::<mon::Monitor>(host)?.services())
}

pub fn map(cluster: &Cluster) -> Option<&OsdMap> {
    Some(services(cluster)?.osd.map())
}

/// Whether `ceph df detail` shows compressed data.
pub fn has_compressed_data(cluster: &Cluster) -> bool {
    services(cluster).is_some_and(|it| it.stats.sum(it.osd.map(), None).compressed.original > 0)
}

/// One row of `ceph pg ls`.
pub struct PgRow {
    pub id: PgId,
    /// It is `None` if no primary has reported the PG.
    pub stat: Option<Rc<PgStat>>,
}

impl PgRow {
    /// Whether it is in any of these states.
    pub fn is(&self, states: u64) -> bool {
        self.stat.as_ref().is_some_and(|stat| stat.state & states != 0)
    }
}

pub fn pgs(cluster: &Cluster) -> Vec<PgRow> {
    let Some(services) = services(cluster) else { return Vec::new() };
    services.stats.all(services.osd.map()).map(|(id, stat)| PgRow { id, stat }).collect()
}

pub fn summary(cluster: &Cluster) -> String {
    let state = |pg: &PgRow| state_name(pg.stat.as_ref().map_or(0, |stat| stat.state));
    Vec::from_iter(pgs(cluster).iter().map(|pg| format!("{} {}", pg.id, state(pg)))).join(", ")
}

/// Whether all OSDs are up with the newest map, and all PGs are clean in it. They may be in the
/// `ignored` states too.
pub fn is_clean(cluster: &Cluster, pg_num: u32, ignored: u64) -> bool {
    let Some(map) = map(cluster) else { return false };
    let has_map = |osd| {
        let cores = cluster.cores_of(osd);
        !cores.is_empty() && cores.iter().all(|core| core.epoch() == map.epoch)
    };
    if !cluster.osds.iter().all(|osd| map.is_up(OsdId(osd.id)) && has_map(osd)) {
        return false;
    }

    let pgs = pgs(cluster);
    let is_clean = |stat: &PgStat| stat.state & !ignored == CLEAN && is_current(stat, map);
    // A merge waits for the repair of its PGs.
    let is_delayed = pgs.iter().any(|pg| pg.is(pg_state::INCONSISTENT));
    pgs.iter().all(|pg| pg.stat.as_deref().is_some_and(is_clean))
        && (is_delayed || has_pg_num(map, pg_num))
}

fn has_pg_num(map: &OsdMap, wanted: u32) -> bool {
    let pool = map.pool_id(POOL).and_then(|pool| map.pools.get(&pool));
    pool.is_some_and(|pool| [pool.pg_num, pool.pg_num_pending, pool.pgp_num] == [wanted; 3])
}

/// Whether a report is of the PG's OSDs in this map, since their last boot.
fn is_current(stat: &PgStat, map: &OsdMap) -> bool {
    let has_booted =
        |osd: &OsdId| map.info_of(*osd).is_some_and(|it| it.up_from > stat.reported_epoch);
    !stat.acting.iter().any(has_booted) && is_placed_as(stat, &map.pg_to_up_acting(stat.pgid))
}
