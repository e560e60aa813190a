//! No epoch takes an OSD from a PG while that OSD is up, unless it gives the PG another or the pool has become smaller.

use crate::cluster::Cluster;
use maps::map_flags::REQUIRE_0_3;
use maps::{OSD_NONE, OsdMap};
use osd::map::MapHistory;
use types::OsdId;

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
                    last = Some(step.map);
                }
            }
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
