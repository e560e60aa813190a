//! The epoch of the NVMe-oF configuration, for a gateway that reaches OSDs and no monitor.
//!
//! It is an option of some pool, under a number that Ceph does not use. docs/formats.md#served-pgs

use crate::OsdMap;
use crate::pool::PoolOption;

const OPTION: i32 = 1002;

/// The epoch that the configuration had when a gateway was last down.
pub fn epoch_in(map: &OsdMap) -> Option<u64> {
    map.pools.values().find_map(|pool| match pool.options.get(&OPTION)? {
        PoolOption::Text(text) => text.parse().ok(),
        _ => None,
    })
}

/// Changes nothing in a map without pools, in which no gateway serves anything.
pub fn set_epoch(map: &mut OsdMap, epoch: u64) {
    map.pools.values_mut().for_each(|pool| drop(pool.options.remove(&OPTION)));
    if let Some(pool) = map.pools.values_mut().next() {
        pool.options.insert(OPTION, PoolOption::Text(epoch.to_string()));
    }
}
