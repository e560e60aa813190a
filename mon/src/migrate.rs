//! What only reads the stored state of earlier releases.
//!
//! All monitors must have the same state, so none converts its store when it starts. The leader
//! does, in ordinary log entries. The tables of a store of format 1 are renamed by `runtime::kv`.

use crate::nvmeof_service::state::State;
use crate::osd_service::OsdService;
use crate::osd_service::placements::Placements;
use crate::osd_service::swap::{Exceptions, Swaps, set_items, swapped};
use maps::upgrade::PEERING_FEATURES;
use maps::{OSD_NONE, OsdMap};
use nvmeof_config::NAMESPACES_MAX;
use nvmeof_config::beacon::Step;
use std::collections::BTreeMap;
use types::{OsdId, PgId};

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

/// Enters into the history what leaders of release 0.3.0 may have served and removed. They hand out the lowest free
/// ID, which is at most the number of namespaces that are left plus the number of removals, and each removal is a task.
pub fn namespace_ids(state: &mut State) {
    let tasks = state.last_task.saturating_sub(state.history.extent.last_task);
    let added = state.all_served().filter(|(id, _)| !state.history.has_id(id)).count();
    // A new namespace takes two tasks. They may have been started before the history ends, if there is one.
    let tasks_each = if state.history.extent.last_task == 0 { 2 } else { 0 };
    let removals = tasks.saturating_sub(tasks_each * added as u64);
    if removals > 0 {
        let mut counts = BTreeMap::from_iter(state.subsystems.keys().map(|nqn| (nqn, 0)));
        state.volumes.keys().for_each(|id| *counts.entry(&id.subsystem).or_default() += 1);
        // A subsystem that was deleted has left no trace.
        state.history.assume_ids_of_others(removals.min(NAMESPACES_MAX.into()) as u32);
        for (nqn, count) in counts {
            state.history.assume_ids(nqn, (count + removals).min(NAMESPACES_MAX.into()));
        }
        let released = state.tasks.iter().filter(|(_, it)| matches!(it.step, Step::Release { .. }));
        released.for_each(|(id, _)| state.history.add_id(id));
    }
    state.record();
}

/// A swap as 0.5.0 wrote it: four items at the end of the PG's others, which exchange two OSDs through a hole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HoleSwap {
    /// The first OSD without the swap.
    pub from: i32,
    /// The first OSD with it.
    pub to: i32,
}

impl HoleSwap {
    pub fn items(self) -> [(i32, i32); 4] {
        let Self { from, to } = self;
        [(from, OSD_NONE), (to, from), (OSD_NONE, to), (OSD_NONE, from)]
    }

    /// Divides the items of a PG into those that move replicas, and its swap.
    pub fn split(items: &[(i32, i32)]) -> (&[(i32, i32)], Option<Self>) {
        let Some((moves, last)) = items.split_last_chunk::<4>() else { return (items, None) };
        let swap = Self { from: last[0].0, to: last[1].0 };
        if swap.items() == *last { (moves, Some(swap)) } else { (items, None) }
    }
}

/// Replaces the [`HoleSwap`] of a PG, if it has one, with a swap of `pg_upmap`. Its moves stay.
pub fn hole_swap(swaps: &mut Swaps, map: &mut OsdMap, pg: PgId, placements: &Placements) {
    let Some(items) = map.pg_upmap_items.get(&pg) else { return };
    let (moves, Some(HoleSwap { to, .. })) = HoleSwap::split(items) else { return };
    let items = moves.to_vec();
    set_items(map, pg, items.clone());
    swaps.set(map, [(pg, Exceptions { items: items.clone(), swap: None })]);
    let position = placements.wanted(map, pg).iter().position(|osd| *osd == to);
    let swap = position.and_then(|at| swapped(map, pg, &placements.raw(map, pg), at));
    swaps.set(map, [(pg, Exceptions { items, swap })]);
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
