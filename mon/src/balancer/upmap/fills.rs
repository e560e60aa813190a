//! How full each OSD is once all planned moves are done, and the ceiling that no move may cross.
//!
//! An OSD's *fill* is the bytes of its PGs, of all pools, per unit of weight. The highest fill among the OSDs that can replace
//! each other decides the usable space of their pools.

use super::Step;
use super::headroom::replica_bytes;
use super::pool::{Move, Pool};
use crate::pg_stats::present;
use std::collections::BTreeMap;

/// Below this share of their capacity, the bytes on OSDs say little about later ones, so only PGs are counted.
const USED_MIN: f64 = 0.02;
/// An OSD must have room for this multiple of what it gains. Otherwise a few writes would make it the fullest, and the PG would
/// move back.
const MARGIN: f64 = 1.25;

pub struct Fills {
    /// By OSD ID.
    bytes: Vec<f64>,
}

/// OSDs that can replace each other, each with its weight, which is above zero.
pub type Group = BTreeMap<i32, f64>;

/// The bytes with which each OSD would be the fullest of its group. Those of nearly empty groups are absent.
pub struct Ceilings(BTreeMap<i32, f64>);

impl Fills {
    pub async fn survey(step: &Step, pools: &[Pool]) -> Self {
        let mut bytes = vec![0.0; step.map.max_osd() as usize];
        for (id, stats) in &step.usage.pgs {
            let pool = pools.iter().find(|pool| pool.id == *id);
            for stat in stats {
                step.examine(2 * stat.up.len()).await;
                let reported = Vec::from_iter(present(&stat.up).map(|osd| osd.0 as i32));
                let planned = pool.and_then(|pool| pool.pgs.get(stat.pgid.seed as usize));
                for osd in planned.map_or(&reported, |pg| &pg.osds) {
                    if let Some(sum) = bytes.get_mut(*osd as usize) {
                        *sum += replica_bytes(&step.map, stat) as f64;
                    }
                }
            }
        }
        Self { bytes }
    }

    pub fn bytes(&self, osd: i32) -> f64 {
        self.bytes[osd as usize]
    }

    pub fn shift(&mut self, pool: &Pool, moved: Move) {
        self.bytes[moved.from as usize] -= pool.bytes(moved.seed);
        self.bytes[moved.to as usize] += pool.bytes(moved.seed);
    }

    /// Returns the groups of a pool that have enough data for their bytes to count.
    pub async fn groups(&self, step: &Step, pool: &Pool) -> Vec<Group> {
        step.examine(4 * pool.places.len()).await;
        let mut groups = BTreeMap::<&[i32], Group>::new();
        for (osd, place) in &pool.places {
            let weight = pool.weight(&step.map, *osd);
            if weight > 0.0 {
                groups.entry(&place.group).or_default().insert(*osd, weight);
            }
        }
        let has_data = |group: &Group| {
            let capacities = group.keys().filter_map(|osd| step.usage.capacity.get(osd));
            self.sum(group) > USED_MIN * capacities.map(|bytes| *bytes as f64).sum::<f64>()
        };
        groups.into_values().filter(has_data).collect()
    }

    pub fn sum(&self, group: &Group) -> f64 {
        group.keys().map(|osd| self.bytes(*osd)).sum()
    }

    /// Returns the fullest OSD and its fill.
    pub fn fullest(&self, group: &Group) -> (i32, f64) {
        let fills = group.iter().map(|(osd, weight)| (*osd, self.bytes(*osd) / weight));
        fills.max_by(|a, b| a.1.total_cmp(&b.1)).expect("a group has an OSD")
    }

    /// Returns the ceilings of these pools. An OSD that is in several groups has the lowest.
    pub async fn ceilings(&self, step: &Step, pools: &[Pool]) -> Ceilings {
        let mut ceilings = BTreeMap::new();
        for pool in pools {
            for group in self.groups(step, pool).await {
                let (_, fill) = self.fullest(&group);
                for (osd, weight) in group {
                    let lowest = ceilings.entry(osd).or_insert(f64::INFINITY);
                    *lowest = lowest.min(fill * weight);
                }
            }
        }
        Ceilings(ceilings)
    }

    /// Whether an OSD may gain these bytes.
    pub fn allows(&self, ceilings: &Ceilings, osd: i32, gain: f64) -> bool {
        let fits = |ceiling: &f64| self.bytes(osd) + MARGIN * gain <= *ceiling;
        gain <= 0.0 || ceilings.0.get(&osd).is_none_or(fits)
    }
}
