//! The features that OSDs report at boot. They are kept in each OSD's metadata, so that a command can be refused while an OSD of
//! an earlier release could not follow it, even if that OSD is down.

use super::OsdService;
use messenger::messages::internal;
use types::{OsdId, features};

/// The key of the metadata that lists the names below, separated by spaces.
pub const FEATURES: &str = "kermes_features";
pub const SNAPSHOTS: &str = "snapshots";
pub const SPLITS: &str = "splits";
pub const MERGES: &str = "merges";
/// The OSD refuses clients in blocklisted networks.
pub const RANGE_BLOCKLIST: &str = "range-blocklist";
pub const ERASURE_CODING: &str = "erasure-coding";
/// The OSD stores erasure-coded pools whose first positions have the data chunks.
pub const DATA_FIRST: &str = "data-first";
/// The OSD obeys weights and limits.
pub const FAIR_SHARES: &str = "fair-shares";
pub const LATENCY_TARGETS: &str = "latency-targets";
pub const RELEASE_0_3: &str = "release-0.3";
pub const RELEASE_0_4: &str = "release-0.4";

/// The store shards of an OSD that does not report their number.
const STORE_SHARDS: u32 = 8;

/// The value of [`FEATURES`] for the feature bits of a boot message.
pub fn names(bits: u64) -> String {
    let all = [
        (features::SNAPSHOTS, SNAPSHOTS),
        (features::SPLITS, SPLITS),
        (features::MERGES, MERGES),
        (internal::FENCES_RANGES, RANGE_BLOCKLIST),
        (internal::ERASURE_CODING, ERASURE_CODING),
        (internal::DATA_FIRST, DATA_FIRST),
        (internal::FAIR_SHARES, FAIR_SHARES),
        (internal::LATENCY_TARGETS, LATENCY_TARGETS),
        (internal::RELEASE_0_3, RELEASE_0_3),
        (internal::RELEASE_0_4, RELEASE_0_4),
    ];
    let offered = all.into_iter().filter(|(bit, _)| features::has(bits, *bit));
    offered.map(|(_, name)| name).collect::<Vec<_>>().join(" ")
}

/// The OSDs, up or down, whose last boot was without a feature.
pub fn osds_without(service: &OsdService, feature: &str) -> impl Iterator<Item = OsdId> {
    let booted = service.view().osds().filter(|osd| service.latest_metadata(*osd).is_some());
    booted.filter(move |osd| !service.has_feature(*osd, feature))
}

/// The first of [`osds_without`] that is not destroyed.
pub fn live_osd_without(service: &OsdService, feature: &str) -> Option<OsdId> {
    osds_without(service, feature).find(|osd| !service.view().is_destroyed(*osd))
}

/// The OSDs that are up and refuse writes with snapshots.
pub fn osds_without_snaps(service: &OsdService) -> Vec<OsdId> {
    let map = service.view();
    map.osds().filter(|osd| map.is_up(*osd) && !service.has_feature(*osd, SNAPSHOTS)).collect()
}

/// The largest number of store shards of any OSD.
pub fn store_shards_max(service: &OsdService) -> u32 {
    let reported =
        |osd| service.latest_metadata(osd)?.get("kermes_store_shards")?.as_str()?.parse().ok();
    let all = service.view().osds().map(|osd| reported(osd).unwrap_or(STORE_SHARDS));
    all.max().unwrap_or(STORE_SHARDS)
}
