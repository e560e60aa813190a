//! The compressed data that each OSD has reported of each pool.

use maps::OsdMap;
use messenger::messages::compressed::{CompressedBytes, CompressedPools};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

#[derive(Debug, Default)]
pub struct Compressed(BTreeMap<PoolId, BTreeMap<OsdId, CompressedBytes>>);

impl Compressed {
    pub fn on_report(&mut self, osd: OsdId, pools: CompressedPools) {
        self.0.retain(|_, osds| {
            osds.remove(&osd);
            !osds.is_empty()
        });
        for (pool, bytes) in pools.0 {
            self.0.entry(pool).or_default().insert(osd, bytes);
        }
    }

    /// The sum over the OSDs that are up, because a pool's space counts only their copies.
    pub fn of_pool(&self, map: &OsdMap, pool: PoolId) -> CompressedBytes {
        let up = self.0.get(&pool).into_iter().flatten().filter(|(osd, _)| map.is_up(**osd));
        up.map(|(_, bytes)| *bytes).fold(CompressedBytes::default(), CompressedBytes::plus)
    }

    /// What one OSD has of one pool, or of all.
    pub fn of_osd(&self, osd: OsdId, pool: Option<PoolId>) -> CompressedBytes {
        let pools = self.0.iter().filter(|(id, _)| pool.is_none_or(|pool| pool == **id));
        let reported = pools.filter_map(|(_, osds)| osds.get(&osd).copied());
        reported.fold(CompressedBytes::default(), CompressedBytes::plus)
    }

    /// Forgets the OSDs that the map does not have.
    pub fn on_map(&mut self, map: &OsdMap) {
        self.0.values_mut().for_each(|osds| osds.retain(|osd, _| map.exists(*osd)));
    }
}
