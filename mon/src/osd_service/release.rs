//! The oldest release that an OSD may run, which the map's flag [`REQUIRE_0_3`] records.
//!
//! OSDs before 0.3.0 cannot store a value above 512 KiB, and never forget a pool's removed snapshots. The flag is set when
//! the last of them has been upgraded or removed. Primaries accept larger values from then on, so it keeps such OSDs out.

use super::OsdService;
use super::features::RELEASE_0_3 as FEATURE;
use maps::OsdMap;
use maps::map_flags::REQUIRE_0_3;
use messenger::messages::internal::RELEASE_0_3;
use types::{Epoch, OsdId, features};

/// Whether an OSD that boots with these features may join the cluster.
pub fn admits(map: &OsdMap, boot_features: u64) -> bool {
    map.flags & REQUIRE_0_3 == 0 || features::has(boot_features, RELEASE_0_3)
}

/// The OSDs that may have data, including those that are down.
fn booted(map: &OsdMap) -> impl Iterator<Item = OsdId> {
    let has_booted = |osd: &OsdId| map.info_of(*osd).is_some_and(|info| info.up_from > Epoch(0));
    map.osds().filter(has_booted).filter(|osd| !map.is_destroyed(*osd))
}

/// The first OSD that has not booted with 0.3.0 or later and still may boot with an earlier release.
pub fn first_old_osd(service: &OsdService) -> Option<OsdId> {
    let map = service.view();
    match map.flags & REQUIRE_0_3 {
        0 => booted(map).find(|osd| !service.has_feature(*osd, FEATURE)),
        _ => None,
    }
}

/// Sets the flag in the next map if the upgrade is complete.
pub(super) fn require_when_upgraded(service: &mut OsdService) {
    let is_open = service.view().flags & REQUIRE_0_3 == 0;
    if is_open && booted(service.view()).next().is_some() && first_old_osd(service).is_none() {
        service.edit().flags |= REQUIRE_0_3;
    }
}

#[cfg(test)]
mod tests {
    use super::super::features::FEATURES;
    use super::super::tests::{World, at};
    use super::*;

    #[test]
    fn the_release_is_required_once_no_earlier_osd_can_return() {
        let mut w = World::up(3);
        let upgraded = || Some(serde_json::json!({ (FEATURES): FEATURE }));
        (0..2).for_each(|osd| w.osd.set_metadata(osd, upgraded()));
        w.osd.edit().state[2] = maps::osd_state::EXISTS;
        w.commit(at(1));
        assert_eq!(first_old_osd(&w.osd), Some(OsdId(2)));
        assert!(admits(w.osd.map(), 0));

        w.osd.edit().state[2] |= maps::osd_state::DESTROYED;
        w.commit(at(2));
        w.osd = OsdService::load(&w.store).expect("a complete store");
        assert_eq!(first_old_osd(&w.osd), None);
        assert!(!admits(w.osd.map(), 0) && admits(w.osd.map(), RELEASE_0_3));
    }
}
