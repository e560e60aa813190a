//! PGs that have not been scrubbed in time.

use crate::autoscaler;
use crate::config_service::Patience;
use crate::health_check::{Check, Severity};
use crate::pg_stats::PgStats;
use crate::text::stamp;
use maps::OsdMap;
use std::collections::{BTreeMap, BTreeSet};
use types::{PgId, PoolId, UTime};

/// PGs that a check names.
const DETAIL_MAX: usize = 50;

pub fn checks(
    now: UTime,
    patience: &Patience,
    map: &OsdMap,
    stats: &PgStats,
    out: &mut Vec<Check>,
) {
    let of_pools = |option| -> BTreeMap<PoolId, f64> {
        let all = map.pools.iter().map(|(id, pool)| (*id, autoscaler::number(pool, option)));
        all.filter(|(_, interval)| *interval > 0.0).collect()
    };
    let [light, deep] = &stats.index.scrubbed;
    let light = late(now, patience.light, &of_pools("scrub_max_interval"), light);
    out.extend(check("PG_NOT_SCRUBBED", "scrubbed", &light));
    let deep = late(now, patience.deep, &of_pools("deep_scrub_interval"), deep);
    out.extend(check("PG_NOT_DEEP_SCRUBBED", "deep-scrubbed", &deep));
}

/// PGs whose last scrub is too long ago, and when it was. The oldest comes first. `of_pools` has the
/// intervals that pools set for themselves.
fn late(
    now: UTime,
    (interval, more): (f64, f64),
    of_pools: &BTreeMap<PoolId, f64>,
    scrubbed: &BTreeSet<(u32, PgId)>,
) -> Vec<(PgId, u32)> {
    let is_late = |at: u32, interval: f64| {
        interval > 0.0 && more > 0.0 && f64::from(at) < f64::from(now.sec) - interval * (1.0 + more)
    };
    let intervals = of_pools.values().copied().chain([interval]);
    let shortest = intervals.filter(|interval| *interval > 0.0).reduce(f64::min).unwrap_or(0.0);
    scrubbed
        .iter()
        .take_while(|(at, _)| is_late(*at, shortest))
        .filter(|(at, pg)| is_late(*at, *of_pools.get(&pg.pool).unwrap_or(&interval)))
        .map(|(at, pg)| (*pg, *at))
        .collect()
}

fn check(code: &'static str, what: &str, late: &[(PgId, u32)]) -> Option<Check> {
    let line = |(pg, sec): &(PgId, u32)| {
        format!("pg {pg} not {what} since {}", stamp(UTime { sec: *sec, nsec: 0 }))
    };
    let mut detail: Vec<String> = late.iter().take(DETAIL_MAX).map(line).collect();
    if late.len() > DETAIL_MAX {
        detail.push(format!("{} more pgs... ", late.len() - DETAIL_MAX));
    }
    let summary = format!("{} pgs not {what} in time", late.len());
    let count = late.len() as u64;
    (count > 0).then_some(Check { code, severity: Severity::Warn, summary, count, detail })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pg_is_late_after_its_interval_and_the_part_that_is_granted() {
        let now = UTime { sec: 1000, nsec: 0 };
        let pg = |seed| PgId { pool: PoolId(1), seed };
        let scrubbed = [(849, pg(0)), (850, pg(1))].into();
        let own =
            |interval| late(now, (100.0, 0.5), &[(PoolId(1), interval)].into(), &scrubbed).len();
        assert_eq!([own(10.0), own(1000.0)], [2, 0]);
        let late = |wanted| late(now, wanted, &BTreeMap::new(), &scrubbed);
        assert_eq!(late((100.0, 0.5)), [(pg(0), 849)]);
        assert_eq!(late((100.0, 0.0)), []);
        assert_eq!(late((0.0, 0.5)), []);
    }

    #[test]
    fn many_are_counted_and_some_are_named() {
        let pgs: Vec<_> = (0..60).map(|seed| (PgId { pool: PoolId(1), seed }, 1)).collect();
        let found = check("PG_NOT_DEEP_SCRUBBED", "deep-scrubbed", &pgs).unwrap();
        assert_eq!((&*found.summary, found.count), ("60 pgs not deep-scrubbed in time", 60));
        assert_eq!(found.detail.len(), 51);
        assert_eq!(
            found.detail[0],
            "pg 1.0 not deep-scrubbed since 1970-01-01T00:00:01.000000+0000"
        );
        assert_eq!(found.detail[50], "10 more pgs... ");
        assert_eq!(check("PG_NOT_SCRUBBED", "scrubbed", &[]), None);
    }
}
