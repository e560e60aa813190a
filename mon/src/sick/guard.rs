//! Decides whether the PGs can do without some OSDs.

use crate::osd_service::OsdService;
use crate::pg_stats::{PgStat, PgStats, is_placed_as, pg_state, present};
use maps::OsdMap;
use pg_state::{
    ACTIVE, BACKFILL_UNFOUND, CLEAN, DEGRADED, DOWN, INCOMPLETE, PEERED, PEERING, RECOVERY_UNFOUND,
    STALE, UNDERSIZED,
};
use std::collections::BTreeSet;
use types::OsdId;

/// Whether some PG cannot serve for want of an OSD. Any OSD that is set aside may be the one.
pub fn lacks_osds(map: &OsdMap, stats: &PgStats) -> bool {
    stats.by_state(map).into_iter().any(|(state, _)| {
        state & (DOWN | INCOMPLETE | STALE | RECOVERY_UNFOUND | BACKFILL_UNFOUND) != 0
            || state & (PEERED | UNDERSIZED) == PEERED | UNDERSIZED
    })
}

pub fn is_degraded(map: &OsdMap, stats: &PgStats) -> bool {
    stats.by_state(map).into_iter().any(|(state, _)| state & DEGRADED != 0)
}

/// Returns those of `wanted` without which every PG keeps `min_size` OSDs that have all of its data.
///
/// `is_cut`: a link is cut, over which PGs may be unable to peer.
pub fn dispensable(
    osd: &OsdService,
    stats: &PgStats,
    wanted: &[OsdId],
    is_cut: bool,
) -> Vec<OsdId> {
    let (map, placer) = (osd.view(), osd.placer());
    let mut affected = Vec::new();
    for (_, stat) in stats.all(map) {
        // A PG that has not reported may be anywhere.
        let Some(stat) = stat else { return Vec::new() };
        if stat.acting.iter().chain(&stat.up).any(|member| wanted.contains(member)) {
            let is_current = is_placed_as(&stat, &placer.mapping(stat.pgid));
            affected.push((is_current && is_complete(map, &stat, is_cut), stat));
        }
    }
    let mut gone: BTreeSet<OsdId> = map.osds().filter(|osd| map.is_aside(*osd)).collect();
    let may_go = |candidate: &OsdId| {
        let serves = |(is_complete, stat): &&(bool, std::rc::Rc<PgStat>)| {
            let left = present(&stat.acting).filter(|osd| osd != candidate && !gone.contains(osd));
            *is_complete && left.count() >= map.members_needed(&map.pools[&stat.pgid.pool]) as usize
        };
        let names = |stat: &PgStat| stat.acting.contains(candidate) || stat.up.contains(candidate);
        let is_safe = affected.iter().filter(|(_, stat)| names(stat)).all(|pg| serves(&pg));
        is_safe && gone.insert(*candidate)
    };
    wanted.iter().copied().filter(may_go).collect()
}

/// Whether every OSD of the reported acting set has all of its part of the PG.
fn is_complete(map: &OsdMap, stat: &PgStat, is_cut: bool) -> bool {
    let booted_by = |epoch| {
        present(&stat.acting).all(|osd| map.info_of(osd).is_some_and(|info| info.up_from <= epoch))
    };
    // A position of an erasure-coded PG may be missing chunks until the PG is clean.
    let active = if map.erasure_shape(stat.pgid.pool).is_some() { ACTIVE | CLEAN } else { ACTIVE };
    if stat.state & active == active {
        return booted_by(stat.reported_epoch);
    }
    // It cannot peer until an OSD goes. All of its OSDs have been up since it last served, and none is being filled.
    is_cut
        && stat.state == PEERING
        && booted_by(stat.last_clean_epoch)
        && !map.pg_temp.contains_key(&stat.pgid)
}
