//! What only reads the stored state of earlier releases.
//!
//! All monitors must have the same state, so none converts its store when it starts. The leader
//! does, in ordinary log entries. The tables of a store of format 1 are renamed by `runtime::kv`.
//!
//! A conversion that a service runs as a step of its own edits is a part of that service:
//!
//! | state | where |
//! | --- | --- |
//! | values of options that 0.6.0 has accepted | `config_service/migrate.rs` |
//! | the namespace IDs of 0.3.0 | `nvmeof_service/migrate.rs` |
//! | the swaps of 0.5.0 | `osd_service/migrate.rs` |

use crate::osd_service::OsdService;
use maps::upgrade::PEERING_FEATURES;
use types::OsdId;

/// Where the first release kept `bulk`.
pub const BULK_AT_FIRST: u64 = 1 << 18;

/// Notes in the map that the OSDs of 0.1.0 peer like all others, because they can only return with
/// a later release. Until then the others peer as in 0.1.0, and those of this release do not boot.
pub fn osd_features(osds: &mut OsdService) {
    let old: Vec<OsdId> = osds.view().osds_of_first_release().collect();
    for osd in old {
        osds.edit().xinfo[osd.0 as usize].features |= PEERING_FEATURES;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::osd_service::tests::{World, at};

    #[test]
    fn a_destroyed_osd_of_the_first_release_ends_the_old_peering_too() {
        let mut w = World::up(2);
        w.osd.edit().xinfo[0].features = PEERING_FEATURES;
        w.osd.edit().xinfo[1].features = 0;
        w.osd.edit().state[1] = maps::osd_state::EXISTS | maps::osd_state::DESTROYED;
        w.commit(at(1));
        assert_eq!(Vec::from_iter(w.osd.map().osds_of_first_release()), [OsdId(1)]);

        osd_features(&mut w.osd);
        w.commit(at(2));
        assert_eq!(w.osd.map().osds_of_first_release().next(), None);

        osd_features(&mut w.osd);
        assert!(!w.osd.has_edits());
    }
}
