//! What OSDs of earlier releases cannot do, and how an OSD finds that out.
//!
//! An OSD announces its features at boot, and the monitors record in the map what all OSDs have.
//! A rule that every member of a PG must follow therefore depends only on the map:
//!
//! | since | question | signal in the map |
//! | --- | --- | --- |
//! | 0.1.0, second build | [`all_serve_degraded`] | each OSD's feature `JOINS` |
//! | 0.2.0 | [`all_forward`] | each OSD's feature `replication::FEATURE` |
//! | 0.3.0 | [`all_store_large_values`] | the flag `REQUIRE_0_3` |
//! | 0.4.0 | [`all_read_packed_clones`] | the flag `REQUIRE_0_4` |
//!
//! `Mapping::keeps_marks` is [`all_forward`] as a replicated PG sees it.
//!
//! What concerns only two OSDs needs no feature. The earlier one omits a field or ignores a
//! request, and the decoded message says so:
//!
//! | since | an OSD | sign of an earlier one |
//! | --- | --- | --- |
//! | 0.4.0 | records an interval's recovery targets | `PastInterval::targets` is empty |
//! | 0.4.0 | keeps receipts for chunks | it replies to `Recall` as to a `List` |
//! | 0.4.0 | reserves scrubs | it does not reply (`scrub/reserver.rs`) |
//! | 0.5.0 | sends executed requests with its log | they have no bytes (`pg/executed.rs`) |
//! | 0.6.0 | says from when epochs are unknown | `CopyInfo::past_unknown_from` is 0 |
//! | 0.6.0 | declines a pull that it cannot serve | it does not reply (`scrub/pulls.rs`) |
//! | 0.6.0 | verifies the zeros in a chunk | `Zeros::Unchecked` |
//! | 0.6.0 | takes acknowledgements on its own sessions | its `RepOp` lacks that flag |
//!
//! The code that reads an earlier stored format is beside the current one (docs/formats.md).

use maps::map_flags::{REQUIRE_0_3, REQUIRE_0_4};
use maps::{OsdMap, replication};
use messenger::messages::internal;
use types::features;

/// The features that an OSD announces at boot, by the release that added them.
const SINCE_0_1: u64 = features::JOINS | features::SNAPSHOTS | features::SPLITS | features::MERGES;
const SINCE_0_2: u64 = replication::FEATURE
    | internal::FENCES_RANGES
    | internal::ERASURE_CODING
    | internal::DATA_FIRST;
const SINCE_0_3: u64 = internal::RELEASE_0_3 | internal::FAIR_SHARES;
const SINCE_0_4: u64 = internal::RELEASE_0_4 | internal::LATENCY_TARGETS;

/// The features that the simulator may withhold, so that a cluster behaves as a mixed one. Those
/// that name a release stay, because their flags would keep the OSD out.
pub const OPTIONAL_FEATURES: u64 = SINCE_0_2 | internal::FAIR_SHARES | internal::LATENCY_TARGETS;

/// The features of a boot message. Only [`OPTIONAL_FEATURES`] can be withheld.
pub fn boot_features(withheld: u64) -> u64 {
    let all = features::PACIFIC | SINCE_0_1 | SINCE_0_2 | SINCE_0_3 | SINCE_0_4;
    all & !(withheld & OPTIONAL_FEATURES)
}

/// Whether every OSD knows of members that join later, so that pools serve with `min_size`.
pub fn all_serve_degraded(map: &OsdMap) -> bool {
    map.all_join()
}

/// Whether every OSD forwards along chains, and counts recovery targets towards `min_size`.
pub fn all_forward(map: &OsdMap) -> bool {
    all_serve_degraded(map) && replication::osd_without_feature(map).is_none()
}

/// Whether every OSD stores xattr and omap values above 512 KiB.
pub fn all_store_large_values(map: &OsdMap) -> bool {
    map.has_flag(REQUIRE_0_3)
}

/// Whether every OSD reads a packed list of clones.
pub fn all_read_packed_clones(map: &OsdMap) -> bool {
    map.has_flag(REQUIRE_0_4)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bits(numbers: &[u32]) -> u64 {
        numbers.iter().fold(features::PACIFIC, |all, number| all | 1 << number)
    }

    #[test]
    fn an_osd_announces_the_bits_of_the_documented_format() {
        assert_eq!(boot_features(0), bits(&[38, 44, 45, 49, 50, 51, 52, 53, 54, 55, 62, 63]));
        assert_eq!(boot_features(u64::MAX), bits(&[38, 44, 54, 55, 62, 63]));
    }
}
