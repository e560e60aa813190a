//! The PGs that a map may give to this OSD.
//!
//! CRUSH cannot be asked for the PGs of one OSD, and placing a million takes seconds. Most epochs only say who is up,
//! which CRUSH does not look at. So its answers are kept until something changes that it does look at.

use bytes::Bytes;
use maps::{OsdMap, PgPool, Scratch, pool_flags};
use std::collections::{BTreeMap, BTreeSet};
use types::{OsdId, PgId, PoolId};

/// What placement reads of a pool.
fn shape_of(pool: &PgPool) -> [u32; 5] {
    let hashes_pool = pool.has_flag(pool_flags::HASHPSPOOL);
    [pool.pg_num, pool.pgp_num, pool.size.into(), pool.crush_rule.into(), hashes_pool.into()]
}

/// An erasure-coded pool whose k is not known was not made by a Kermes monitor.
pub(super) fn is_served(pool: &PgPool) -> bool {
    pool.is_replicated() || pool.erasure_shape().is_some()
}

#[derive(Debug, Default)]
pub(super) struct Placed {
    crush: Bytes,
    weights: Vec<u32>,
    exists: bool,
    /// The shape of each pool, and its PGs for which CRUSH chooses this OSD.
    pools: BTreeMap<PoolId, ([u32; 5], Vec<PgId>)>,
}

impl Placed {
    /// All PGs of this core that have `me` in their up or acting set, and perhaps some more.
    pub fn candidates(
        &mut self,
        map: &OsdMap,
        me: OsdId,
        is_of_core: impl Fn(PgId) -> bool,
    ) -> BTreeSet<PgId> {
        if self.crush != map.crush_raw
            || self.weights != map.weight
            || self.exists != map.exists(me)
        {
            let (crush, weights) = (map.crush_raw.clone(), map.weight.clone());
            *self = Self { crush, weights, exists: map.exists(me), pools: BTreeMap::new() };
        }
        self.pools.retain(|id, (shape, _)| map.pools.get(id).map(shape_of) == Some(*shape));
        let (me, mut scratch) = (me.0 as i32, Scratch::new());
        for (id, pool) in map.pools.iter().filter(|(_, pool)| is_served(pool)) {
            let is_chosen =
                |pg: &PgId| is_of_core(*pg) && map.pg_to_raw(*pg, &mut scratch).contains(&me);
            self.pools.entry(*id).or_insert_with(|| {
                (shape_of(pool), map.pgs_of_pool(*id).filter(is_chosen).collect())
            });
        }
        let named = map.pg_temp.iter().chain(&map.pg_upmap).filter(|(_, osds)| osds.contains(&me));
        let moved =
            map.pg_upmap_items.iter().filter(|(_, items)| items.iter().any(|(_, to)| *to == me));
        let exceptions = named.map(|(pg, _)| *pg).chain(moved.map(|(pg, _)| *pg));
        let exceptions =
            exceptions.filter(|pg| self.pools.contains_key(&pg.pool) && is_of_core(*pg));
        self.pools.values().flat_map(|(_, pgs)| pgs).copied().chain(exceptions).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use maps::{WEIGHT_IN, osd_state};
    use std::cell::Cell;
    use types::{Epoch, Fsid, UTime};

    const POOL: PoolId = PoolId(1);

    fn add_osd(map: &mut OsdMap, osd: i32) {
        let mut crush = map.crush.clone();
        let root = BTreeMap::from([("root".into(), "default".into())]);
        crush.create_or_move_item(osd, WEIGHT_IN, &format!("osd.{osd}"), &root).unwrap();
        map.set_crush(crush);
    }
    fn pool(map: &mut OsdMap) -> &mut PgPool {
        map.pools.get_mut(&POOL).unwrap()
    }
    fn pgs(seeds: std::ops::Range<u32>) -> impl Iterator<Item = PgId> {
        seeds.map(|seed| PgId { pool: POOL, seed })
    }

    #[test]
    fn no_pg_is_missed_and_crush_is_asked_only_when_it_may_answer_otherwise() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(6);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        map.crush = crush::CrushMap::with_default_root();
        (1..6).for_each(|osd| add_osd(&mut map, osd));
        map.crush.create_replicated_rule("rule", "default", "osd", None).unwrap();
        map.pools.insert(POOL, PgPool::new_replicated(2, 64, 0, Epoch(1), UTime::default()));
        let mut placed = Placed::default();
        let mut asks_after = |change: fn(&mut OsdMap)| {
            change(&mut map);
            let looked_at = Cell::new(0);
            let found = placed.candidates(&map, OsdId(0), |_| {
                looked_at.update(|n| n + 1);
                true
            });
            for pg in map.pgs_of_pool(POOL).filter(|pg| !found.contains(pg)) {
                let at = map.pg_to_up_acting(pg);
                assert!(!at.up.contains(&0) && !at.acting.contains(&0), "{pg}");
            }
            looked_at.get() >= 64
        };
        assert!(asks_after(|_| {}));
        assert!(asks_after(|map| add_osd(map, 0)));
        assert!(!asks_after(|map| map.state[1] = osd_state::EXISTS));
        assert!(!asks_after(|map| pool(map).snap_seq += 1));
        assert!(!asks_after(|map| map.pg_temp.extend(pgs(0..8).map(|pg| (pg, vec![0])))));
        assert!(!asks_after(|map| map.pg_upmap.extend(pgs(8..16).map(|pg| (pg, vec![0, 2])))));
        assert!(!asks_after(|map| map
            .pg_upmap_items
            .extend(pgs(16..40).map(|pg| (pg, vec![(2, 0)])))));
        assert!(asks_after(|map| map.weight[1] = 0));
        assert!(asks_after(|map| pool(map).pg_num = 128));
        assert!(asks_after(|map| pool(map).pgp_num = 128));
        assert!(asks_after(|map| pool(map).size = 3));
    }
}
