//! Worlds whose pool is erasure-coded. They have the faults and clients of any other world, stripes
//! that are small enough for their objects, and four more checks:
//!
//! * An editor changes parts of objects, and compares every byte that it reads with a model.
//! * During the chaos, the disks are examined as a power cut would leave them: every stripe that a
//!   log names has its chunks.
//! * After healing, and before any scrub, a clean pool has all chunks: no receipt has hidden one that is missing.
//! * In the end, m OSDs are lost permanently, and the editor reads everything once more.

#[cfg(test)]
mod tests;

use crate::chance::Chance;
use crate::check::stores;
use crate::cluster::{Cluster, HEAL_PATIENCE};
use crate::faults::pool_set;
use crate::operator::SharedReport;
use crate::plan::{Coding, Plan};
use serde_json::json;
use std::time::Duration;

/// The most examinations of the disks during the chaos of one world. Each mounts every store.
const SPOT_CHECKS_MAX: u32 = 4;

/// Longer than a stray takes to report itself and to be emptied.
const STRAY_PATIENCE: Duration = Duration::from_secs(6);

pub(crate) fn map_of(cluster: &Cluster) -> &maps::OsdMap {
    let mut monitors =
        cluster.mons.iter().filter_map(|mon| cluster.world.node::<mon::Monitor>(mon.host));
    monitors.next().expect("a monitor runs").services().osd.map()
}

/// The checks of one erasure world.
pub(crate) struct Inspector {
    coding: Coding,
    chance: Chance,
    spot_checks_left: u32,
    /// The fewest chunks that a stripe may have.
    chunks_min: usize,
}

impl Inspector {
    pub fn new(cluster: &mut Cluster, plan: &Plan, coding: Coding) -> Self {
        let chance = Chance::new(cluster.world.chance.word());
        // Under space pressure a degraded PG folds even if the stripe gets no spare chunk.
        let has_spare = !plan.habits.full && !plan.loses_disk();
        let chunks_min = coding.k as usize + usize::from(has_spare);
        Self { coding, chance, spot_checks_left: SPOT_CHECKS_MAX, chunks_min }
    }

    /// Examines the disks now and then.
    pub fn spot_check(&mut self, cluster: &Cluster, failures: &mut Vec<String>) {
        if self.spot_checks_left > 0 && self.chance.once_in(4) {
            self.spot_checks_left -= 1;
            let disks = cluster.disks_after_crash(self.chance.word());
            failures.extend(stores::check_redundancy(disks, self.chunks_min));
        }
    }

    /// Has a scrub find the chunks that a lost request has left.
    pub fn settle(&self, cluster: &mut Cluster, report: &SharedReport, failures: &mut Vec<String>) {
        if report.borrow().clean {
            let all = (self.coding.k + self.coding.m) as usize;
            failures.extend(stores::check_redundancy(cluster.disks_after_crash(1), all));
        }
        let scrub = |id: u32| json!({ "prefix": "osd deep-scrub", "who": id.to_string() });
        report.borrow_mut().orders.extend(cluster.osds.iter().map(|osd| scrub(osd.id)));
        cluster.world.run_for(Duration::from_secs(20) - STRAY_PATIENCE);
        // A PG that has moved is clean before its strays are empty.
        let (patience, mut epoch) = (cluster.world.now() + HEAL_PATIENCE, None);
        while cluster.world.now() < patience {
            let now = report.borrow().clean.then_some(map_of(cluster).epoch);
            if std::mem::replace(&mut epoch, now) == now && now.is_some() {
                break;
            }
            report.borrow_mut().end_frequent_scrubs();
            cluster.end_core_lag();
            cluster.world.run_for(STRAY_PATIENCE);
        }
        if !report.borrow().clean {
            failures.push(format!("not clean after a deep scrub: {}", report.borrow().last));
        }
    }

    /// Crashes any m OSDs, which every acknowledged write survives.
    pub fn lose_osds(mut self, cluster: &mut Cluster, report: &SharedReport) {
        report.borrow_mut().orders.push_back(pool_set("min_size", self.coding.k.into()));
        // A refusal would be the fault of one more OSD.
        cluster.cancel_refusals();
        let mut hosts: Vec<_> = cluster.osds.iter().map(|osd| osd.host).collect();
        for _ in 0..self.coding.m {
            let index = self.chance.within(0..hosts.len() as u64) as usize;
            cluster.crash(hosts.swap_remove(index));
        }
    }
}
