//! Reads and converts the swaps of release 0.5.0.

use super::placements::Placements;
use super::swap::{Exceptions, Swaps, set_items, swapped};
use maps::{OSD_NONE, OsdMap};
use types::PgId;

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
