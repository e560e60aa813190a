//! What daemons of earlier releases cannot do, and how a monitor finds that out.
//!
//! Callers name an [`Ability`], and ask whether the cluster has it or which daemons lack it. The
//! table of abilities says since which release it exists, and which signals stand for it:
//!
//! | signal | who sends it | where it is kept |
//! | --- | --- | --- |
//! | feature | an OSD, as a bit of `OsdBoot` | by name in its metadata, also while it is down |
//! | level | a monitor, as the version of `Standing` | in the memory of the other monitors |
//! | flag | the leader, when all daemons have the other two | in the OSDMap, permanently |
//!
//! The code that reads an earlier format, or speaks an earlier protocol, is beside the current one:
//!
//! | up to | what | where |
//! | --- | --- | --- |
//! | 0.2.0 | a leader replies only to forwarded requests | `monitor/forwarder.rs` |
//! | 0.3.0 | OSDs name their map only by its epoch | `monitor/osd_gate.rs` |
//! | 0.3.0 | a leader keeps no history of namespace IDs | `nvmeof_service/history.rs` |
//! | 0.4.0 | a monitor sends its whole backlog at once | `monitor/rejoin.rs` |
//! | 0.5.0 | swaps of primaries are `pg_upmap_items` | `osd_service/swap.rs` |

mod osds;

pub use maps::replication::osd_without_feature as osd_without_chains;
pub use osds::*;

use maps::OsdMap;
use maps::map_flags::{REQUIRE_0_3, REQUIRE_0_4};
use messenger::messages::quorum::Standing;
use messenger::messages::{TypedMessage, internal};
use types::features;

/// Something that the first release cannot do. Without a feature it needs nothing of OSDs, and
/// without a level nothing of monitors.
#[derive(Debug, Clone, Copy)]
pub struct Ability {
    /// The first release that has it.
    pub since: &'static str,
    feature: Option<Feature>,
    level: u16,
    flag: Option<u32>,
}

/// The second build of 0.1.0.
const V0_1: Ability = Ability::since("0.1.0");
const V0_2: Ability = Ability::since("0.2.0");
const V0_3: Ability = Ability::since("0.3.0");
const V0_4: Ability = Ability::since("0.4.0");
const V0_5: Ability = Ability::since("0.5.0");

/// The table, by release.
impl Ability {
    /// OSDs take writes with snapshots, and trim removed ones.
    pub const SNAPSHOTS: Self = V0_1.feature(features::SNAPSHOTS);
    pub const SPLITS: Self = V0_1.feature(features::SPLITS);
    pub const MERGES: Self = V0_1.feature(features::MERGES);

    /// OSDs refuse clients in blocklisted networks.
    pub const RANGE_BLOCKLIST: Self = V0_2.feature(internal::FENCES_RANGES);
    pub const FILE_SYSTEMS: Self = V0_2.feature(features::SNAPSHOTS).level(2);
    pub const ERASURE_CODING: Self = V0_2.feature(internal::ERASURE_CODING).level(2);
    /// Erasure-coded pools have the data chunks at their first positions.
    pub const DATA_FIRST: Self = V0_2.feature(internal::DATA_FIRST).level(3);

    /// OSDs obey weights and limits.
    pub const FAIR_SHARES: Self = V0_3.feature(internal::FAIR_SHARES);
    /// All that the flag of 0.3.0 promises. Primaries then store values above 512 KiB.
    pub const RELEASE_0_3: Self = V0_3.feature(internal::RELEASE_0_3).flag(REQUIRE_0_3);
    /// OSDs tell a PG's held set from its acting set.
    pub const HELD_PGS: Self = Self::RELEASE_0_3;
    /// An OSD sends its whole map when a monitor asks for it.
    pub const MAP_ON_REQUEST: Self = Self::RELEASE_0_3;
    /// OSDs forget a pool's removed snapshots, so that their IDs can be used again.
    pub const REUSED_SNAPSHOT_IDS: Self = Self::RELEASE_0_3;
    /// Keys of type aes256k, pending keys, and the MonMap's cephx settings.
    pub const KEY_TYPES: Self = Self::RELEASE_0_3.level(4);
    /// The settings of file systems that Ceph has added since release 16.
    pub const FS_SETTINGS: Self = V0_3.level(4);
    /// Monitors serve gateways, and OSDs fence their writes.
    pub const NVMEOF: Self = Self::RELEASE_0_3.level(4);

    pub const LATENCY_TARGETS: Self = V0_4.feature(internal::LATENCY_TARGETS).level(5);
    /// All that the flag of 0.4.0 promises. Primaries then pack lists of clones.
    pub const RELEASE_0_4: Self = V0_4.feature(internal::RELEASE_0_4).level(5).flag(REQUIRE_0_4);
    /// Sick OSDs can be set aside.
    pub const SETTING_ASIDE: Self = Self::RELEASE_0_4;

    /// Monitors take long messages of the log in parts.
    pub const LOG_PARTS: Self = V0_5.level(6);
}

impl Ability {
    const fn since(since: &'static str) -> Self {
        Self { since, feature: None, level: 0, flag: None }
    }

    const fn feature(self, bit: u64) -> Self {
        Self { feature: Some(Feature::of(bit)), ..self }
    }

    const fn level(self, level: u16) -> Self {
        assert!(level <= Standing::VERSION, "monitors do not report this level");
        Self { level, ..self }
    }

    const fn flag(self, flag: u32) -> Self {
        Self { flag: Some(flag), ..self }
    }
}

/// Whether the map guarantees that every OSD has the ability, also any that boots later. It never
/// does for an ability without a flag.
pub fn cluster_has(map: &OsdMap, ability: Ability) -> bool {
    ability.flag.is_some_and(|flag| map.has_flag(flag))
}

/// Whether a monitor that reports this level has the ability.
pub fn monitor_has(level: u16, ability: Ability) -> bool {
    level >= ability.level
}

/// The version of a monitor that has reported this one. Those of 0.1.0 leave it empty.
pub fn monitor_version(reported: &str) -> &str {
    match reported {
        "" => "ceph version 16.2.15 (kermes 0.1.0) pacific (stable)",
        _ => reported,
    }
}

/// Whether a daemon of this version is known to run another release than this monitor.
pub fn is_other_release(version: &str) -> bool {
    version.contains("(kermes ") && version != crate::VERSION
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Fsid, UTime};

    #[test]
    fn each_released_monitor_has_the_abilities_of_its_release() {
        let released = [("0.1.0", 1), ("0.2.0", 3), ("0.3.0", 4), ("0.4.0", 5), ("0.5.0", 6)];
        let abilities = [
            Ability::FILE_SYSTEMS,
            Ability::ERASURE_CODING,
            Ability::DATA_FIRST,
            Ability::KEY_TYPES,
            Ability::FS_SETTINGS,
            Ability::NVMEOF,
            Ability::LATENCY_TARGETS,
            Ability::RELEASE_0_4,
            Ability::LOG_PARTS,
        ];

        for (release, level) in released {
            for ability in abilities {
                let is_due = release >= ability.since;
                assert_eq!(monitor_has(level, ability), is_due, "{release}: {ability:?}");
            }
        }
    }

    #[test]
    fn the_map_guarantees_only_what_its_flags_record() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.flags |= REQUIRE_0_3;

        assert!(cluster_has(&map, Ability::HELD_PGS));
        assert!(!cluster_has(&map, Ability::SETTING_ASIDE));
        assert!(!cluster_has(&map, Ability::SPLITS));
    }

    #[test]
    fn only_another_version_of_kermes_is_another_release() {
        assert!(is_other_release(monitor_version("")));
        assert!(!is_other_release(monitor_version(crate::VERSION)));
        assert!(!is_other_release("unknown"));
    }
}
