//! A swap gives a replicated PG another primary, without moving data. docs/formats.md#swaps
//!
//! It is a `pg_upmap` of the OSDs that CRUSH has chosen, with another one first. The PG's `pg_upmap_items` apply after it, so
//! tools that edit them need not know of it. The alternatives fail with Ceph's programs:
//!
//! * `pg_upmap_primary` locks out the kernel and all clients before Reef.
//! * With `primary_temp`, librados aborts on a read from a replica.
//! * `pg_upmap_items` can reorder a set only through a hole, on which `osdmaptool` and pgremapper abort.
//!
//! A swap ends when CRUSH chooses other OSDs, and an operator's `pg_upmap` does not. So the monitors record which are swaps.

use super::diff::{changed, removed};
use super::placements::Placements;
use crate::kv::{self, KvMap};
use maps::OsdMap;
use maps::osd_map::UpmapItems;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{PgId, PoolId};

pub(super) const SECTION: &str = "swap";

/// The upmaps of one PG that the balancer may change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Exceptions {
    pub items: UpmapItems,
    pub swap: Option<Vec<i32>>,
}

/// The entries of `pg_upmap` that are swaps. A record counts only while the map has the same OSDs.
#[derive(Debug, Clone, Default)]
pub struct Swaps(Rc<BTreeMap<PgId, Vec<i32>>>);

impl Swaps {
    pub(super) fn load(store: &KvMap) -> Self {
        let mut swaps = Self::default();
        kv::scan(store, SECTION).for_each(|(name, value)| swaps.apply(name, Some(value)));
        swaps
    }

    pub(super) fn apply(&mut self, name: &str, value: Option<&[u8]>) {
        let Some(pg) = parse_pg(name) else { return };
        let osds = value.and_then(|value| Vec::from_slice(value).ok());
        put(Rc::make_mut(&mut self.0), pg, osds);
    }

    /// Adds the changes that turn these records into `next`.
    pub(super) fn stage(&self, next: &Self, out: &mut Vec<KvChange>) {
        if !Rc::ptr_eq(&self.0, &next.0) {
            out.extend(changed(&self.0, &next.0).iter().map(record));
            out.extend(removed(&self.0, &next.0).map(|pg| kv::delete(SECTION, &pg.to_string())));
        }
    }

    /// Returns `None` if an operator has placed the PG with `pg_upmap`.
    pub fn exceptions(&self, map: &OsdMap, pg: PgId) -> Option<Exceptions> {
        (!self.is_pinned(map, pg)).then(|| Exceptions {
            items: map.pg_upmap_items.get(&pg).cloned().unwrap_or_default(),
            swap: map.pg_upmap.get(&pg).cloned(),
        })
    }

    pub fn is_pinned(&self, map: &OsdMap, pg: PgId) -> bool {
        map.pg_upmap.get(&pg).is_some_and(|osds| self.0.get(&pg) != Some(osds))
    }

    /// Replaces the upmaps of these PGs, except those that are pinned.
    pub fn set(&mut self, map: &mut OsdMap, pgs: impl IntoIterator<Item = (PgId, Exceptions)>) {
        for (pg, Exceptions { items, swap }) in pgs {
            if !self.is_pinned(map, pg) {
                set_items(map, pg, items);
                put(&mut map.pg_upmap, pg, swap.clone());
                put(Rc::make_mut(&mut self.0), pg, swap);
            }
        }
    }

    /// Sets an operator's `pg_upmap`.
    pub fn pin(&mut self, map: &mut OsdMap, pg: PgId, osds: Vec<i32>) {
        map.pg_upmap.insert(pg, osds);
        Rc::make_mut(&mut self.0).remove(&pg);
    }

    /// Drops the records of swaps that are not in `map`.
    pub(super) fn prune(&mut self, map: &OsdMap) {
        let is_current = |pg: &PgId, osds: &Vec<i32>| map.pg_upmap.get(pg) == Some(osds);
        if !self.0.iter().all(|(pg, osds)| is_current(pg, osds)) {
            Rc::make_mut(&mut self.0).retain(|pg, osds| is_current(pg, osds));
        }
    }

    /// Drops the swap of a PG if CRUSH has chosen other OSDs since, and converts one of 0.5.0. The PG's moves stay.
    pub(super) fn revise(&mut self, map: &mut OsdMap, pg: PgId, placements: &Placements) {
        let swap = map.pg_upmap.get(&pg).filter(|_| !self.is_pinned(map, pg));
        if swap.is_some_and(|osds| !is_swap(map, pg, &placements.raw(map, pg), osds)) {
            map.pg_upmap.remove(&pg);
        }
        super::migrate::hole_swap(self, map, pg, placements);
    }
}

/// Returns the swap that brings a position of `raw` to the front. Ceph's monitors allow none that changes nothing, or that is
/// shorter than the pool's size.
pub fn swapped(map: &OsdMap, pg: PgId, raw: &[i32], position: usize) -> Option<Vec<i32>> {
    map.pool(pg.pool).filter(|pool| pool.is_replicated() && raw.len() == pool.size as usize)?;
    (1..raw.len()).contains(&position).then(|| {
        let mut osds = raw.to_vec();
        osds.swap(0, position);
        osds
    })
}

fn is_swap(map: &OsdMap, pg: PgId, raw: &[i32], osds: &[i32]) -> bool {
    (1..raw.len()).any(|position| swapped(map, pg, raw, position).as_deref() == Some(osds))
}

/// Returns the records for a map that comes from the OSDs: every `pg_upmap` in the form of a swap is taken for one.
pub fn infer_records(map: &OsdMap) -> impl Iterator<Item = KvChange> {
    let mut scratch = crush::Scratch::new();
    let upmaps = map.pg_upmap.iter();
    upmaps
        .filter(move |(pg, osds)| is_swap(map, **pg, &map.pg_to_raw(**pg, &mut scratch), osds))
        .map(record)
}

fn record((pg, osds): (&PgId, &Vec<i32>)) -> KvChange {
    kv::put(SECTION, &pg.to_string(), Encode::to_vec(osds))
}

fn parse_pg(name: &str) -> Option<PgId> {
    let (pool, seed) = name.split_once('.')?;
    Some(PgId { pool: PoolId(pool.parse().ok()?), seed: u32::from_str_radix(seed, 16).ok()? })
}

pub(crate) fn set_items(map: &mut OsdMap, pg: PgId, items: UpmapItems) {
    put(&mut map.pg_upmap_items, pg, (!items.is_empty()).then_some(items));
}

fn put<V>(entries: &mut BTreeMap<PgId, V>, pg: PgId, value: Option<V>) {
    match value {
        Some(value) => entries.insert(pg, value),
        None => entries.remove(&pg),
    };
}
