//! No epoch takes an OSD from a PG while that OSD is up, unless it gives the PG another or the pool has become smaller.
//!
//! No PG breaks its CRUSH rule without a health check: no epoch has such an up set, and health reports such an acting set.

use crate::cluster::Cluster;
use maps::map_flags::REQUIRE_0_3;
use maps::{Mapping, OSD_NONE, OsdMap};
use osd::map::MapHistory;
use std::collections::BTreeSet;
use types::{OsdId, PgId};

/// Follows the monitors' maps, epoch by epoch.
#[derive(Debug, Default)]
pub struct Placements(MapHistory);

impl Placements {
    pub fn follow(&mut self, cluster: &Cluster, failures: &mut Vec<String>) {
        for mon in
            cluster.mons.iter().filter_map(|mon| cluster.world.node::<mon::Monitor>(mon.host))
        {
            for update in mon.services().osd.updates_from(self.0.epoch().next()) {
                let mut last = self.0.map().cloned();
                while let Some(step) = self.0.step(&update).expect("a monitor has made the map") {
                    if let Some(last) = last.filter(|_| !step.gap) {
                        failures.extend(compare(&last, &step.map));
                    }
                    let broken = against_rule(&step.map, |mapping| mapping.up);
                    failures.extend(broken.map(|pg| format!("the up set of {pg}")));
                    last = Some(step.map);
                }
            }
            let is_reported = || {
                let checks = mon::health::checks(mon.services());
                checks.iter().any(|check| check.code == "PG_RULE_VIOLATED")
            };
            let broken = against_rule(mon.services().osd.map(), |mapping| mapping.acting);
            let unreported = broken.filter(|_| !is_reported());
            failures.extend(
                unreported.map(|pg| format!("without a health check, the acting set of {pg}")),
            );
        }
    }
}

fn compare(last: &OsdMap, next: &OsdMap) -> Option<String> {
    let count_up = |set: &[i32]| {
        set.iter().filter(|osd| **osd != OSD_NONE && next.is_up(OsdId(**osd as u32))).count()
    };
    // PGs are not held beside OSDs of earlier releases.
    let pools = next.pools.iter().filter(|_| next.flags & REQUIRE_0_3 != 0);
    let mut pgs = pools.flat_map(|(id, pool)| next.pgs_of_pool(*id).map(|pg| (pg, pool.size)));
    pgs.find_map(|(pg, size)| {
        let (before, after) = (last.pg_to_up_acting(last.fold_pg(pg)), next.pg_to_up_acting(pg));
        let (from, to) = (before.home(), after.home());
        (count_up(to) < count_up(from).min(size.into()))
            .then(|| format!("epoch {} moves pg {pg} from {from:?} to {to:?}", next.epoch))
    })
}

/// Describes the first PG whose `set` has an OSD outside of its rule's root, or two in one failure domain. The simulator's
/// rules have one root and one level.
fn against_rule(map: &OsdMap, set: fn(Mapping) -> Vec<i32>) -> Option<String> {
    map.pools.iter().find_map(|(id, pool)| {
        let steps = &map.crush.rule(pool.crush_rule.into())?.steps;
        let [.., take, choose, _emit] = &steps[..] else { panic!("a rule has {steps:?}") };
        let (allowed, kind) = (map.crush.devices_below(take.arg1), &map.crush.types[&choose.arg2]);
        let domain = |osd: &i32| {
            let bucket = map.crush.full_location(*osd).into_iter().find(|(of, _)| of == kind);
            bucket.map_or(osd.to_string(), |(_, name)| name)
        };
        map.pgs_of_pool(*id).find_map(|pg: PgId| {
            let mut osds = set(map.pg_to_up_acting(pg));
            osds.retain(|osd| *osd != OSD_NONE);
            let domains: BTreeSet<String> =
                osds.iter().filter(|osd| allowed.contains(osd)).map(domain).collect();
            (domains.len() < osds.len())
                .then(|| format!("pg {pg} breaks its rule in epoch {}: {osds:?}", map.epoch))
        })
    })
}
