//! The oldest release that an OSD may run, which the map's flags [`REQUIRE_0_3`] and [`REQUIRE_0_4`] record.
//!
//! OSDs before 0.3.0 cannot store a value above 512 KiB, and never forget a pool's removed snapshots. OSDs before 0.4.0
//! cannot read a packed list of clones. A flag is set when the last such OSD has been upgraded or removed. Primaries use
//! the new formats from then on, so the flag keeps such OSDs out.

use super::OsdService;
use super::features::{self as names, RELEASE_0_3 as FEATURE};
use maps::OsdMap;
use maps::map_flags::{REQUIRE_0_3, REQUIRE_0_4};
use messenger::messages::internal::{RELEASE_0_3, RELEASE_0_4};
use types::{Epoch, OsdId, features};

/// Why an OSD that boots with these features is too old to join the cluster.
pub fn refusal(map: &OsdMap, boot_features: u64) -> Option<&'static str> {
    let releases = [
        (REQUIRE_0_4, RELEASE_0_4, "this cluster requires release 0.4.0"),
        (REQUIRE_0_3, RELEASE_0_3, "this cluster requires release 0.3.0"),
    ];
    let is_unmet = |flag, feature| map.has_flag(flag) && !features::has(boot_features, feature);
    releases.into_iter().find_map(|(flag, feature, text)| is_unmet(flag, feature).then_some(text))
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

/// Sets `flag` in the next map if every OSD has booted with `feature`.
fn require(service: &mut OsdService, flag: u32, feature: &str) {
    let map = service.view();
    let is_upgraded = || booted(map).all(|osd| service.has_feature(osd, feature));
    if !map.has_flag(flag) && booted(map).next().is_some() && is_upgraded() {
        service.edit().flags |= flag;
    }
}

pub(super) fn require_0_3_when_upgraded(service: &mut OsdService) {
    require(service, REQUIRE_0_3, FEATURE);
}

/// The caller knows that all monitors obey the flag. It makes no epoch of its own, because an OSD's boot is what completes
/// an upgrade.
pub fn require_0_4_when_upgraded(service: &mut OsdService) {
    if service.has_edits() {
        require(service, REQUIRE_0_4, names::RELEASE_0_4);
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
        assert_eq!(refusal(w.osd.map(), 0), None);

        w.osd.edit().state[2] |= maps::osd_state::DESTROYED;
        w.commit(at(2));
        w.osd = OsdService::load(&w.store, &Default::default()).expect("a complete store");
        assert_eq!(first_old_osd(&w.osd), None);
        assert_eq!(refusal(w.osd.map(), 0), Some("this cluster requires release 0.3.0"));
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3), None);
    }

    #[test]
    fn release_0_4_is_required_with_the_boot_of_the_last_osd() {
        let mut w = World::up(2);
        for osd in 0..2 {
            assert_eq!(refusal(w.osd.map(), RELEASE_0_3), None);
            let features = names::names(RELEASE_0_3 | RELEASE_0_4);
            w.osd.set_metadata(osd, Some(serde_json::json!({ (FEATURES): features })));
            w.osd.edit().info[osd as usize].up_thru = Epoch(1);
            require_0_4_when_upgraded(&mut w.osd);
            w.commit(at(1));
        }
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3), Some("this cluster requires release 0.4.0"));
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3 | RELEASE_0_4), None);
    }
}
