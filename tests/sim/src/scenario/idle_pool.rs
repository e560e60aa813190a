//! The operator's remedy for a PG that a program has kept inactive, and that counts as lost. With
//! trimmed maps, nobody can tell that it has not served on a dead disk.

use crate::cluster::Cluster;
use crate::drives::status::{self, PgRow};
use crate::operator::SharedReport;
use crate::programs::IDLE_POOL;
use maps::served::Served;
use mon::pg_stats::pg_state;
use serde_json::json;
use types::PgId;

pub fn recreate_lost_pg(cluster: &Cluster, report: &SharedReport) {
    if !cluster.losses.has_lost_disk() || report.borrow().has_orders() {
        return;
    }

    report.borrow_mut().orders.extend(lost_pg(cluster).map(|pg| {
        let pgid = pg.to_string();
        json!({ "prefix": "osd force-create-pg", "pgid": pgid, "yes_i_really_mean_it": true })
    }));
}

fn lost_pg(cluster: &Cluster) -> Option<PgId> {
    let map = status::map(cluster)?;
    let pool = map.pool_id(IDLE_POOL)?;
    let served = Served::of(map.pool(pool)?)?;
    let is_lost = |pg: &PgRow| pg.is(pg_state::INCOMPLETE) && served.contains(pg.id.seed);
    status::pgs(cluster).into_iter().find(|pg| pg.id.pool == pool && is_lost(pg)).map(|pg| pg.id)
}
