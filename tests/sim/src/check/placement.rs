//! No epoch takes an OSD from a PG while that OSD is up, unless it gives the PG another or the pool has become smaller.
//!
//! No PG breaks its CRUSH rule without a health check: no epoch has such an up set, and health reports such an acting set.
//!
//! No epoch has an OSD that is destroyed and up.

use crate::cluster::Cluster;
use crush::Op;
use maps::{Mapping, OSD_NONE, OsdMap, Scratch};
use osd::map::MapHistory;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{OsdId, PgId};

/// Follows the monitors' maps, epoch by epoch.
#[derive(Debug, Default)]
pub struct Placements {
    history: MapHistory,
    last: Option<Placed>,
}

impl Placements {
    pub fn follow(&mut self, cluster: &Cluster, failures: &mut Vec<String>) {
        for mon in
            cluster.mons.iter().filter_map(|mon| cluster.world.node::<mon::Monitor>(mon.host))
        {
            for update in mon.services().osd.updates_from(self.history.epoch().next()) {
                while let Some(step) = self.history.step(&update).expect("a monitor has made it") {
                    let next = Placed::by(step.map);
                    if let Some(last) = self.last.as_ref().filter(|_| !step.gap) {
                        failures.extend(next.takes_an_osd_from(last));
                    }
                    let broken = next.against_rule(|mapping| &mapping.up);
                    failures.extend(broken.map(|pg| format!("the up set of {pg}")));
                    let map = &next.map;
                    let revived = map.osds().find(|osd| map.is_destroyed(*osd) && map.is_up(*osd));
                    failures.extend(revived.map(|osd| format!("osd.{osd} is destroyed and up")));
                    self.last = Some(next);
                }
            }
            let is_reported = || {
                let checks = mon::health::checks(mon.services());
                checks.iter().any(|check| check.code == "PG_RULE_VIOLATED")
            };
            let map = mon.services().osd.map();
            let broken = match self.last.as_ref().filter(|last| last.map.epoch == map.epoch) {
                Some(last) => last.against_rule(|mapping| &mapping.acting),
                None => Placed::by(map.clone()).against_rule(|mapping| &mapping.acting),
            };
            let unreported = broken.filter(|_| !is_reported());
            failures.extend(
                unreported.map(|pg| format!("without a health check, the acting set of {pg}")),
            );
        }
    }
}

/// A map with the placement of all its PGs, so that CRUSH runs once for each PG and epoch.
#[derive(Debug)]
struct Placed {
    map: Rc<OsdMap>,
    pgs: BTreeMap<PgId, Mapping>,
}

impl Placed {
    fn by(map: Rc<OsdMap>) -> Self {
        let mut scratch = Scratch::new();
        let pgs = map.pools.keys().flat_map(|pool| map.pgs_of_pool(*pool));
        let pgs = pgs.map(|pg| (pg, map.pg_to_up_acting_with(pg, &mut scratch))).collect();
        Self { map, pgs }
    }

    /// Describes the first PG that has fewer OSDs than in `last`, although they are up.
    fn takes_an_osd_from(&self, last: &Self) -> Option<String> {
        let map = &self.map;
        let count_up = |set: &[i32]| {
            set.iter().filter(|osd| **osd != OSD_NONE && map.is_up(OsdId(**osd as u32))).count()
        };
        self.pgs.iter().find_map(|(pg, after)| {
            let (from, to) = (last.pgs.get(&last.map.fold_pg(*pg))?.keepers(), after.keepers());
            (count_up(to) < count_up(from).min(map.pools[&pg.pool].size.into()))
                .then(|| format!("epoch {} moves pg {pg} from {from:?} to {to:?}", map.epoch))
        })
    }

    /// Describes the first PG whose `set` has an OSD outside of its rule's root, or two in one failure domain. The simulator's
    /// rules have one root, and their last level is the failure domain.
    fn against_rule(&self, set: fn(&Mapping) -> &[i32]) -> Option<String> {
        let map = &self.map;
        map.pools.iter().find_map(|(id, pool)| {
            let steps = &map.crush.rule(pool.crush_rule.into())?.steps;
            let [.., choose, _emit] = &steps[..] else { panic!("a rule has {steps:?}") };
            let take = steps.iter().find(|step| step.op == Op::Take).expect("a rule has a root");
            let kind = &map.crush.types[&choose.arg2];
            let domain = |osd: i32| {
                let bucket = map.crush.full_location(osd).into_iter().find(|(of, _)| of == kind);
                (osd, bucket.map_or(osd.to_string(), |(_, name)| name))
            };
            let allowed: BTreeMap<i32, String> =
                map.crush.devices_below(take.arg1).into_iter().map(domain).collect();
            self.pgs.iter().filter(|(pg, _)| pg.pool == *id).find_map(|(pg, mapping)| {
                let osds: Vec<&i32> = set(mapping).iter().filter(|osd| **osd != OSD_NONE).collect();
                let domains: BTreeSet<_> = osds.iter().filter_map(|osd| allowed.get(osd)).collect();
                (domains.len() < osds.len())
                    .then(|| format!("pg {pg} breaks its rule in epoch {}: {osds:?}", map.epoch))
            })
        })
    }
}
