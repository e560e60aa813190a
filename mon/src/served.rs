//! Records in the map which PGs have served, so that none which loses all its copies comes back
//! empty. docs/design/0008-failover.md#a-pg-without-a-copy

use crate::osd_service::OsdService;
use crate::pg_stats::{PgStat, PgStats, pg_state};
use maps::served::Served;
use maps::{OsdMap, PgPool};
use types::{OsdId, PgId, PoolId};

/// The seeds of the PGs that a pool's record does not have.
fn unrecorded(pool: &PgPool) -> Vec<u32> {
    match Served::of(pool) {
        Some(served) if served.is_complete() => Vec::new(),
        Some(served) => (0..pool.pg_num).filter(|seed| !served.contains(*seed)).collect(),
        None => (0..pool.pg_num).collect(),
    }
}

fn record(service: &mut OsdService, id: PoolId, others: Vec<u32>) {
    let pool = service.edit().pools.get_mut(&id).expect("the caller has found the pool");
    Served::all_but(pool.pg_num, others).set(pool);
}

/// Adds the PGs that pass `test`.
fn add(service: &mut OsdService, test: impl Fn(&OsdMap, PgId) -> bool) {
    let map = service.view();
    let news = |(id, pool): (&PoolId, &PgPool)| {
        let mut others = unrecorded(pool);
        let before = others.len();
        others.retain(|seed| !test(map, PgId { pool: *id, seed: *seed }));
        (others.len() < before).then_some((*id, others))
    };

    for (id, others) in Vec::from_iter(map.pools.iter().filter_map(news)) {
        record(service, id, others);
    }
}

/// Adds the PGs whose reports show that they have served.
pub fn on_tick(service: &mut OsdService, stats: &PgStats) {
    let has_served = |stat: &PgStat| stat.state & pg_state::ACTIVE != 0 || stat.version.version > 0;
    add(service, |_, pg| stats.reported(pg).is_some_and(has_served));
}

/// Adds the PGs that may have served on `osd` without a report of that, because it is given up.
pub fn on_osd_given_up(service: &mut OsdService, stats: &PgStats, osd: OsdId) {
    add(service, |map, pg| {
        let down_at = map.xinfo.get(osd.0 as usize).map(|extra| extra.down_stamp);
        let has_seen_pool = down_at.is_some_and(|at| at >= map.pools[&pg.pool].create_time);
        stats.reported(pg).is_some_and(|stat| stat.blocked_by.contains(&osd) && is_down(stat))
            || has_seen_pool && map.pg_to_up_acting(pg).primary().is_none()
    });
}

fn is_down(stat: &PgStat) -> bool {
    stat.state & pg_state::DOWN != 0
}

pub fn is_recorded(service: &OsdService, pg: PgId) -> bool {
    let served = service.view().pool(pg.pool).and_then(Served::of);
    served.is_some_and(|served| served.contains(pg.seed))
}

/// Lets a PG of an existing pool start without objects.
pub fn forget(service: &mut OsdService, pg: PgId) {
    let mut others = unrecorded(&service.view().pools[&pg.pool]);
    others.push(pg.seed);
    record(service, pg.pool, others);
}
