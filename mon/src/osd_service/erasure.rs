//! What the OSDMap must satisfy while it has erasure-coded pools.
//!
//! The first m + 1 positions of a PG keep its log, and only they can be its primary. Clients take the first
//! OSD that is up, which is one of those whenever one is up. Only primary affinity makes them pick another,
//! and the same epoch then overrides it with `primary_temp`.

use super::diff::{changed, removed};
use super::placements::Placements;
use maps::{AFFINITY_DEFAULT, Incremental, OsdMap};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{OsdId, PgId};

/// The time to find a PG's primary, without CRUSH.
const PER_PG: Duration = Duration::from_micros(1);

/// Adds to `inc`, and to the map `next` that it makes, the `primary_temp` that erasure-coded PGs need.
pub(super) async fn keep_primaries_on_log_positions(
    next: &mut OsdMap,
    inc: &mut Incremental,
    placements: &Placements,
) {
    let needed = overrides(next, placements).await;
    inc.new_primary_temp.extend(changed(&next.primary_temp, &needed));
    inc.new_primary_temp.extend(removed(&next.primary_temp, &needed).map(|pg| (pg, -1)));
    next.primary_temp = needed;
}

/// For each PG whose primary would be no log position, the log position of the highest affinity.
async fn overrides(map: &OsdMap, placements: &Placements) -> BTreeMap<PgId, i32> {
    let mut overrides = BTreeMap::new();
    if map.primary_affinity.iter().all(|affinity| *affinity == AFFINITY_DEFAULT) {
        return overrides;
    }
    for (id, pool) in &map.pools {
        let Some((_, m)) = pool.erasure_shape() else { continue };
        // A pg_temp names only OSDs that have the log, and affinity does not apply to it.
        for pg in map.pgs_of_pool(*id).filter(|pg| !map.pg_temp.contains_key(pg)) {
            placements.budget().step(PER_PG).await;
            let mapping = placements.mapping(map, pg);
            let log = &mapping.up[..mapping.up.len().min(m + 1)];
            if !log.contains(&mapping.up_primary) {
                let present = log.iter().copied().filter(|osd| *osd != maps::OSD_NONE);
                let best = present.rev().max_by_key(|osd| map.affinity_of(OsdId(*osd as u32)));
                overrides.extend(best.map(|osd| (pg, osd)));
            }
        }
    }
    overrides
}
