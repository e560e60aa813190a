//! A swap gives a replicated PG another primary, without moving data. docs/formats.md#swaps
//!
//! Ceph's `pg_upmap_primary` would lock out the kernel and all clients before Reef. A `pg_upmap` would detach the PG from CRUSH,
//! and look like an operator's. So a swap consists of `pg_upmap_items`.

use maps::OSD_NONE;

/// Two OSDs of a PG that change places.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Swap {
    /// The first OSD without the swap.
    pub from: i32,
    /// The first OSD with it.
    pub to: i32,
}

impl Swap {
    /// Returns the items that follow the PG's other ones.
    ///
    /// Clients skip an item whose target is in the set, so the swap goes through a hole. The last item closes that if `to` is out.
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

    /// Returns the position that has changed places with the first in `wanted`, the result of all items. It is `None` if the
    /// swap is stale, because CRUSH has chosen other OSDs since.
    pub fn position_in(self, wanted: &[i32]) -> Option<usize> {
        let position = wanted.iter().position(|osd| *osd == self.from)?;
        (wanted[0] == self.to).then_some(position)
    }
}
