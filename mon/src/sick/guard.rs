//! Decides whether the PGs can do without some OSDs.

use crate::osd_service::OsdService;
use crate::pg_stats::{PgStat, PgStats, is_placed_as, pg_state, present};
use maps::OsdMap;
use pg_state::{
    ACTIVE, BACKFILL_UNFOUND, CLEAN, DEGRADED, DOWN, INCOMPLETE, PEERED, PEERING, RECOVERY_UNFOUND,
    STALE, UNDERSIZED,
};
use std::collections::BTreeSet;
use types::{Epoch, OsdId};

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
    let failed = map.osds().filter(|osd| map.is_down(*osd) && !map.is_aside(*osd));
    let last_failure = failed.filter_map(|osd| Some(map.info_of(osd)?.down_at)).max();
    let mut affected = Vec::new();
    for (_, stat) in stats.all(map) {
        // A PG that has not reported may be anywhere.
        let Some(stat) = stat else { return Vec::new() };
        if stat.acting.iter().chain(&stat.up).any(|member| wanted.contains(member)) {
            let is_current = is_placed_as(&stat, &placer.mapping(stat.pgid));
            let complete =
                is_current.then(|| complete_osds(map, stats, &stat, is_cut, last_failure));
            affected.push((complete.unwrap_or_default(), stat));
        }
    }
    let mut gone: BTreeSet<OsdId> = map.osds().filter(|osd| map.is_aside(*osd)).collect();
    let may_go = |candidate: &OsdId| {
        let serves = |(complete, stat): &(Vec<OsdId>, std::rc::Rc<PgStat>)| {
            let left = |osds| present(osds).filter(|o| o != candidate && !gone.contains(o));
            let pool = &map.pools[&stat.pgid.pool];
            [complete, &stat.acting].into_iter().all(|osds| {
                left(osds).count() >= pool.members_needed() as usize
                    && osd.rooms().suffice(pool, left(osds))
            })
        };
        let names = |stat: &PgStat| stat.acting.contains(candidate) || stat.up.contains(candidate);
        let is_safe = affected.iter().filter(|(_, stat)| names(stat)).all(serves);
        is_safe && gone.insert(*candidate)
    };
    wanted.iter().copied().filter(may_go).collect()
}

/// The OSDs that are known to be up, and to have all of their part of the PG.
///
/// `last_failure` is the latest epoch in which an OSD went down that is still down and not set aside.
fn complete_osds(
    map: &OsdMap,
    stats: &PgStats,
    stat: &PgStat,
    is_cut: bool,
    last_failure: Option<Epoch>,
) -> Vec<OsdId> {
    let up_since = |osds: &[OsdId], epoch: Epoch| -> Vec<OsdId> {
        let has_booted = |osd| map.info_of(osd).is_some_and(|info| info.up_from <= epoch);
        present(osds).filter(|osd| map.is_up(*osd) && has_booted(*osd)).collect()
    };
    // A position of an erasure-coded PG may be missing chunks until the PG is clean.
    let active = if map.erasure_shape(stat.pgid.pool).is_some() { ACTIVE | CLEAN } else { ACTIVE };
    let serving = |stat: &PgStat| match stat.state & active == active {
        true => up_since(&stat.acting, stat.reported_epoch),
        false => Vec::new(),
    };
    // Over a cut link a PG cannot peer until an OSD goes, so the OSDs with which it last served count.
    if !is_cut || stat.state != PEERING {
        return serving(stat);
    }
    let served_in = stat.last_clean_epoch;
    if let Some(last) = stats.last_active(stat.pgid).filter(|last| last.reported_epoch >= served_in)
    {
        return serving(last);
    }
    // Those are not known. If it has replaced none that went down since, and none is being filled, it has lost no copy.
    match last_failure > Some(served_in) || map.pg_temp.contains_key(&stat.pgid) {
        true => Vec::new(),
        false => up_since(&stat.acting, served_in),
    }
}
