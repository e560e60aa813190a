//! Scrubs that an operator has ordered and that no PG has reported yet.
//!
//! An OSD keeps an order in memory, and only for the PGs of which it is the primary. So the order is
//! repeated in each new interval of its PG, until the PG reports a scrub of that kind. This is soft
//! state of the leader: a new leader repeats nothing.

use crate::pg_stats::{PgStat, PgStats, pg_state};
use maps::OsdMap;
use messenger::messages::scrub::ScrubOrder;
use std::collections::BTreeMap;
use types::{EVersion, Epoch, OsdId, PgId, UTime};

/// What a scrub does. Each kind includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Light,
    Deep,
    Repair,
}

impl Kind {
    pub fn order(self, pgs: Vec<PgId>) -> ScrubOrder {
        ScrubOrder { pgs, deep: self >= Self::Deep, repair: self == Self::Repair }
    }

    /// The version and time of the PG's last scrub of this kind.
    fn last_in(self, stat: &PgStat) -> (EVersion, UTime) {
        if self == Self::Light { stat.scrubbed.light } else { stat.scrubbed.deep }
    }
}

#[derive(Debug)]
struct Pending {
    kind: Kind,
    /// The last scrub before the order, once the PG has reported.
    before: Option<(EVersion, UTime)>,
    /// The first epoch of the interval whose primary has the order.
    sent_in: Option<Epoch>,
}

#[derive(Debug, Default)]
pub struct ScrubOrders(BTreeMap<PgId, Pending>);

impl ScrubOrders {
    /// Records an order that has just been sent to `primary`, or that has no primary to go to.
    pub fn add(&mut self, pg: PgId, kind: Kind, primary: Option<OsdId>, stats: &PgStats) {
        if self.0.get(&pg).is_some_and(|pending| pending.kind > kind) {
            return;
        }
        let stat = stats.reported(pg).filter(|stat| stat.state & pg_state::ACTIVE != 0);
        let before = stat.map(|stat| kind.last_in(stat));
        // An OSD that has not reported the PG may not know yet that it is the primary.
        let current = stat.filter(|stat| stat.acting_primary == primary);
        self.0
            .insert(pg, Pending { kind, before, sent_in: current.map(|stat| stat.interval_first) });
    }

    /// The order could not be sent, because its OSD is not connected.
    pub fn on_unsent(&mut self, order: &ScrubOrder) {
        for pg in &order.pgs {
            self.0.entry(*pg).and_modify(|pending| pending.sent_in = None);
        }
    }

    /// Forgets the orders that have been carried out, and returns those that a primary lacks.
    pub fn on_tick(&mut self, map: &OsdMap, stats: &PgStats) -> Vec<(OsdId, ScrubOrder)> {
        let mut due: BTreeMap<(OsdId, Kind), Vec<PgId>> = BTreeMap::new();
        self.0.retain(|pg, pending| {
            let Some(stat) = stats.reported(*pg) else {
                return map.pool(pg.pool).is_some_and(|pool| pg.seed < pool.pg_num);
            };
            // A new primary learns of the last scrubs while it is peering.
            if stat.state & pg_state::ACTIVE == 0 {
                return true;
            }
            let last = pending.kind.last_in(stat);
            let before = *pending.before.get_or_insert(last);
            // A later scrub has an earlier time if a clock was set back. Without a version, that is a replica's creation.
            let has_run = last != before && last.0 >= before.0 && last.0 != EVersion::default();
            if has_run || last > before {
                return false;
            }
            if let Some(primary) = stat.acting_primary.filter(|osd| map.is_up(*osd))
                && pending.sent_in.replace(stat.interval_first) != Some(stat.interval_first)
            {
                due.entry((primary, pending.kind)).or_default().push(*pg);
            }
            true
        });
        due.into_iter().map(|((osd, kind), pgs)| (osd, kind.order(pgs))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg_stats::OsdStat;
    use crate::pg_stats::tests::{active, at, map};
    use messenger::messages::internal::ScrubTimes;

    /// osd.0 reports PG 0 in an interval, with the nanoseconds of its last light and deep scrubs.
    fn report(stats: &mut PgStats, interval: u32, (light, deep): (u32, u32)) {
        let scrubbed = |nsec| (types::EVersion::default(), UTime { sec: 1, nsec });
        let stat = PgStat {
            reported_sequence: stats.version,
            interval_first: Epoch(interval),
            scrubbed: ScrubTimes { light: scrubbed(light), deep: scrubbed(deep) },
            ..active(0)
        };
        stats.on_report(at(1), OsdId(0), OsdStat::default(), vec![stat]);
    }

    #[test]
    fn an_order_is_repeated_in_each_interval_until_a_scrub_of_its_kind_is_reported() {
        let (map, pg) = (map(), active(0).pgid);
        let (mut stats, mut orders) = (PgStats::default(), ScrubOrders::default());
        let again = [(OsdId(0), Kind::Repair.order(vec![pg]))];
        report(&mut stats, 1, (5, 5));
        orders.add(pg, Kind::Repair, Some(OsdId(0)), &stats);
        orders.add(pg, Kind::Light, Some(OsdId(0)), &stats);
        assert_eq!(orders.on_tick(&map, &stats), []);
        report(&mut stats, 2, (9, 5));
        assert_eq!(orders.on_tick(&map, &stats), again);
        assert_eq!(orders.on_tick(&map, &stats), []);
        orders.on_unsent(&again[0].1);
        assert_eq!(orders.on_tick(&map, &stats), again);
        report(&mut stats, 3, (10, 10));
        assert_eq!(orders.on_tick(&map, &stats), []);
        assert!(orders.0.is_empty());
    }

    #[test]
    fn an_order_ends_with_a_scrub_by_a_clock_that_was_set_back() {
        let (map, pg) = (map(), active(0).pgid);
        let (mut stats, mut orders) = (PgStats::default(), ScrubOrders::default());
        let scrub_at = |stats: &mut PgStats, sec| {
            let last = (EVersion { epoch: 1, version: 1 }, UTime { sec, nsec: 0 });
            let scrubbed = ScrubTimes { light: last, deep: last };
            let stat = PgStat { reported_sequence: stats.version, scrubbed, ..active(0) };
            stats.on_report(at(1), OsdId(0), OsdStat::default(), vec![stat]);
        };
        scrub_at(&mut stats, 9000);
        orders.add(pg, Kind::Repair, Some(OsdId(0)), &stats);
        scrub_at(&mut stats, 5);
        assert_eq!(orders.on_tick(&map, &stats), []);
        assert!(orders.0.is_empty());
    }

    #[test]
    fn an_order_waits_for_the_first_report_of_its_pg_and_ends_with_its_pool() {
        let (mut map, pg) = (map(), active(0).pgid);
        map.pools.get_mut(&pg.pool).unwrap().pg_num = 1;
        let (mut stats, mut orders) = (PgStats::default(), ScrubOrders::default());
        orders.add(pg, Kind::Deep, None, &stats);
        assert_eq!(orders.on_tick(&map, &stats), []);
        report(&mut stats, 1, (5, 5));
        assert_eq!(orders.on_tick(&map, &stats), [(OsdId(0), Kind::Deep.order(vec![pg]))]);
        map.pools.clear();
        stats.on_map(&map);
        assert_eq!(orders.on_tick(&map, &stats), []);
        assert!(orders.0.is_empty());
    }
}
