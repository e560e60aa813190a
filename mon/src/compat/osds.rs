//! Which OSDs lack an ability, by the features that they reported at boot.

use super::{Ability, cluster_has};
use maps::OsdMap;
use messenger::messages::internal;
use serde_json::Value;
use types::{Epoch, OsdId, features};

/// The key of an OSD's metadata that lists the names of its features, separated by spaces.
pub const FEATURES_KEY: &str = "kermes_features";

/// The features that have no name. They go into the map, because OSDs need them of each other:
/// serving a PG with fewer members (the second build of 0.1.0), and chains (0.2.0).
pub const NOTED_IN_MAP: u64 = features::JOINS | maps::replication::FEATURE;

/// A bit of `OsdBoot`, and its name under [`FEATURES_KEY`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Feature {
    bit: u64,
    name: &'static str,
}

/// In the order in which the names are stored.
const FEATURES: &[Feature] = &[
    Feature { bit: features::SNAPSHOTS, name: "snapshots" },
    Feature { bit: features::SPLITS, name: "splits" },
    Feature { bit: features::MERGES, name: "merges" },
    Feature { bit: internal::FENCES_RANGES, name: "range-blocklist" },
    Feature { bit: internal::ERASURE_CODING, name: "erasure-coding" },
    Feature { bit: internal::DATA_FIRST, name: "data-first" },
    Feature { bit: internal::FAIR_SHARES, name: "fair-shares" },
    Feature { bit: internal::LATENCY_TARGETS, name: "latency-targets" },
    Feature { bit: internal::RELEASE_0_3, name: "release-0.3" },
    Feature { bit: internal::RELEASE_0_4, name: "release-0.4" },
];

impl Feature {
    /// A bit that is not in [`FEATURES`] fails the compilation of its ability.
    pub(super) const fn of(bit: u64) -> Self {
        let mut at = 0;
        while FEATURES[at].bit != bit {
            at += 1;
        }
        FEATURES[at]
    }
}

/// What a monitor knows of the OSDs, including the edits that wait for the log.
pub trait OsdReports {
    fn latest_map(&self) -> &OsdMap;
    /// What an OSD reported at its last boot.
    fn latest_metadata(&self, osd: OsdId) -> Option<&Value>;
}

/// The value of [`FEATURES_KEY`] for the feature bits of a boot message.
pub fn feature_names(boot_features: u64) -> String {
    let offered = FEATURES.iter().filter(|feature| features::has(boot_features, feature.bit));
    offered.map(|feature| feature.name).collect::<Vec<_>>().join(" ")
}

/// Whether an OSD that boots with these features has the ability.
pub fn booting_osd_has(boot_features: u64, ability: Ability) -> bool {
    ability.feature.is_none_or(|feature| features::has(boot_features, feature.bit))
}

/// Why the map's flags keep out an OSD that boots with these features.
pub fn refusal(map: &OsdMap, boot_features: u64) -> Option<&'static str> {
    let releases = [
        (Ability::RELEASE_0_4, "this cluster requires release 0.4.0"),
        (Ability::RELEASE_0_3, "this cluster requires release 0.3.0"),
    ];
    let is_unmet = |release| cluster_has(map, release) && !booting_osd_has(boot_features, release);
    releases.into_iter().find_map(|(release, text)| is_unmet(release).then_some(text))
}

fn osd_has(osds: &impl OsdReports, osd: OsdId, ability: Ability) -> bool {
    let names = osds.latest_metadata(osd).and_then(|said| said.get(FEATURES_KEY)?.as_str());
    let mut names = names.unwrap_or_default().split(' ');
    ability.feature.is_none_or(|feature| names.any(|name| name == feature.name))
}

/// The OSDs, up or down, whose last boot was without the ability.
pub fn osds_without(osds: &impl OsdReports, ability: Ability) -> impl Iterator<Item = OsdId> {
    let reported = osds.latest_map().osds().filter(|osd| osds.latest_metadata(*osd).is_some());
    reported.filter(move |osd| !osd_has(osds, *osd, ability))
}

/// The first of [`osds_without`] that is not destroyed.
pub fn live_osd_without(osds: &impl OsdReports, ability: Ability) -> Option<OsdId> {
    osds_without(osds, ability).find(|osd| !osds.latest_map().is_destroyed(*osd))
}

/// The OSDs that are up and have not reported the ability.
pub fn up_osds_without(osds: &impl OsdReports, ability: Ability) -> impl Iterator<Item = OsdId> {
    let map = osds.latest_map();
    map.osds().filter(move |osd| map.is_up(*osd) && !osd_has(osds, *osd, ability))
}

/// The first OSD that has not booted with the ability, and that no flag keeps from returning.
pub fn osd_that_may_lack(osds: &impl OsdReports, ability: Ability) -> Option<OsdId> {
    let map = osds.latest_map();
    if cluster_has(map, ability) {
        return None;
    }
    booted(map).find(|osd| !osd_has(osds, *osd, ability))
}

/// The flag of a release, if the map lacks it and every OSD has booted with that release.
/// Primaries use newer formats under the flag, so it keeps earlier OSDs out from then on.
pub fn flag_to_set(osds: &impl OsdReports, release: Ability) -> Option<u32> {
    let map = osds.latest_map();
    let is_due = !cluster_has(map, release)
        && booted(map).next().is_some()
        && osd_that_may_lack(osds, release).is_none();
    release.flag.filter(|_| is_due)
}

/// The OSDs that may have data, including those that are down.
fn booted(map: &OsdMap) -> impl Iterator<Item = OsdId> {
    let has_booted = |osd: &OsdId| map.info_of(*osd).is_some_and(|info| info.up_from > Epoch(0));
    map.osds().filter(has_booted).filter(|osd| !map.is_destroyed(*osd))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::osd_service::OsdService;
    use crate::osd_service::tests::{World, at};
    use internal::{RELEASE_0_3, RELEASE_0_4};

    #[test]
    fn features_are_stored_under_their_released_names() {
        let names = "snapshots splits merges range-blocklist erasure-coding data-first fair-shares \
                     latency-targets release-0.3 release-0.4";
        assert_eq!(feature_names(u64::MAX), names);
        assert_eq!(feature_names(features::PACIFIC | NOTED_IN_MAP), "");
    }

    #[test]
    fn the_release_is_required_once_no_earlier_osd_can_return() {
        let mut w = World::up(3);
        let upgraded = || Some(serde_json::json!({ (FEATURES_KEY): "release-0.3" }));
        (0..2).for_each(|osd| w.osd.set_metadata(osd, upgraded()));
        w.osd.edit().state[2] = maps::osd_state::EXISTS;
        w.commit(at(1));
        assert_eq!(osd_that_may_lack(&w.osd, Ability::RELEASE_0_3), Some(OsdId(2)));
        assert_eq!(refusal(w.osd.map(), 0), None);

        w.osd.edit().state[2] |= maps::osd_state::DESTROYED;
        w.commit(at(2));
        w.osd = OsdService::load(&w.store, &Default::default()).expect("a complete store");
        assert_eq!(osd_that_may_lack(&w.osd, Ability::RELEASE_0_3), None);
        assert_eq!(refusal(w.osd.map(), 0), Some("this cluster requires release 0.3.0"));
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3), None);
    }

    #[test]
    fn release_0_4_is_required_with_the_boot_of_the_last_osd() {
        let mut w = World::up(2);
        for osd in 0..2 {
            assert_eq!(refusal(w.osd.map(), RELEASE_0_3), None);
            let features = feature_names(RELEASE_0_3 | RELEASE_0_4);
            w.osd.set_metadata(osd, Some(serde_json::json!({ (FEATURES_KEY): features })));
            w.osd.edit().info[osd as usize].up_thru = Epoch(1);
            w.osd.require_when_upgraded(Ability::RELEASE_0_4);
            w.commit(at(1));
        }
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3), Some("this cluster requires release 0.4.0"));
        assert_eq!(refusal(w.osd.map(), RELEASE_0_3 | RELEASE_0_4), None);
    }
}
