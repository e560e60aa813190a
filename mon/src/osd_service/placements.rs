//! A cache of CRUSH's results, which is carried from each map to the next.
//!
//! A result depends on the CRUSH map, on its pool's rule and size, and on the reweights of the OSDs that CRUSH has examined
//! for it. So `osd out` invalidates the PGs of one OSD, and a change of `pg_num` or `pgp_num` invalidates none.

use crate::budget::Budget;
use bytes::Bytes;
use maps::{Mapping, OsdMap, PgPool, Scratch, pool_flags};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::hash::{pg_mask, stable_mod};
use types::{OsdId, PgId, PoolId};

/// The time that CRUSH takes for each item of a bucket.
const PER_ITEM: Duration = Duration::from_nanos(25);

/// The results for one map, each computed when it is first needed. Clones share them. Every method that takes a map needs
/// the one that was last given to [`Placements::follow`], or one that differs only in states, upmaps and temporary sets.
#[derive(Clone, Default)]
pub struct Placements {
    crush: Bytes,
    /// The reweight of each OSD, if it exists.
    osds: Rc<[(bool, u32)]>,
    pools: Rc<BTreeMap<PoolId, Rc<Table>>>,
    shared: Rc<Shared>,
}

#[derive(Default)]
struct Shared {
    budget: Budget,
    scratch: RefCell<Scratch>,
    computed: Cell<u64>,
}

/// The results of one pool, by seed modulo `pgp_num`.
struct Table {
    shape: Shape,
    results: Vec<OnceCell<Chosen>>,
    /// All results before this one are known.
    filled: Cell<usize>,
}

/// The rule, the type, the size, and whether the pool's ID is hashed.
type Shape = (u8, u32, u8, bool);

fn shape(pool: &PgPool) -> Shape {
    (pool.crush_rule, pool.kind as u32, pool.size, pool.has_flag(pool_flags::HASHPSPOOL))
}

#[derive(Clone)]
struct Chosen {
    /// The raw set, and then the other OSDs that were examined.
    osds: Rc<[i32]>,
    raw_len: usize,
}

impl Placements {
    pub fn new(budget: &Budget, map: &OsdMap) -> Self {
        let shared = Rc::new(Shared { budget: budget.clone(), ..Shared::default() });
        let mut placements = Self { shared, ..Self::default() };
        placements.follow(map);
        placements
    }

    pub fn budget(&self) -> &Budget {
        &self.shared.budget
    }

    /// How often CRUSH has run for this cache and its clones.
    pub fn computed(&self) -> u64 {
        self.shared.computed.get()
    }

    /// Drops the results that may differ in `map`.
    pub fn follow(&mut self, map: &OsdMap) {
        let osd = |(id, weight): (usize, &u32)| (map.exists(OsdId(id as u32)), *weight);
        let osds = || map.weight.iter().enumerate().map(osd);
        let has_same_osds = osds().eq(self.osds.iter().copied());
        if self.crush != map.crush_raw {
            (self.crush, self.pools) = (map.crush_raw.clone(), Rc::default());
        }
        let fits = |table: &Table, pool: &PgPool| {
            has_same_osds
                && table.shape == shape(pool)
                && table.results.len() == pool.pgp_num as usize
        };
        let mut tables = self.pools.values().zip(map.pools.values());
        if has_same_osds
            && self.pools.keys().eq(map.pools.keys())
            && tables.all(|(table, pool)| fits(table, pool))
        {
            return;
        }
        let before = std::mem::replace(&mut self.osds, osds().collect());
        let is_same = |osd: &i32| before.get(*osd as usize) == self.osds.get(*osd as usize);
        let table = |(id, pool): (&PoolId, &PgPool)| {
            let old = self.pools.get(id).filter(|table| table.shape == shape(pool));
            if let Some(table) = old.filter(|table| fits(table, pool)) {
                return (*id, table.clone());
            }
            let result = |at: usize| {
                let known = old.and_then(|table| table.results.get(at)?.get());
                let valid = known.filter(|chosen| chosen.osds.iter().all(is_same));
                valid.cloned().map_or_else(OnceCell::new, OnceCell::from)
            };
            let results = (0..pool.pgp_num as usize).map(result).collect();
            (*id, Rc::new(Table { shape: shape(pool), results, filled: Cell::new(0) }))
        };
        self.pools = Rc::new(map.pools.iter().map(table).collect());
    }

    /// Computes missing results, up to the first `choices` chosen OSDs. Returns false if the budget has deferred some.
    pub fn fill(&self, map: &OsdMap, mut choices: usize) -> bool {
        for (pool, table) in self.pools.iter() {
            let size = usize::from(map.pools[pool].size.max(1));
            let end = table.results.len().min(choices / size);
            choices -= end * size;
            for at in table.filled.get()..end {
                if table.results[at].get().is_none() {
                    if self.budget().must_defer() {
                        return false;
                    }
                    self.raw(map, PgId { pool: *pool, seed: at as u32 });
                }
                table.filled.set(at + 1);
            }
        }
        true
    }

    /// As [`OsdMap::pg_to_raw`].
    pub fn raw(&self, map: &OsdMap, pg: PgId) -> Vec<i32> {
        let Some(table) = self.pools.get(&pg.pool) else { return Vec::new() };
        let count = table.results.len() as u32;
        let compute = || {
            let Shared { budget, scratch, computed } = &*self.shared;
            let scratch = &mut *scratch.borrow_mut();
            let mut osds = map.pg_to_raw(pg, scratch);
            let raw_len = osds.len();
            for osd in scratch.examined() {
                if !osds.contains(&osd) {
                    osds.push(osd);
                }
            }
            computed.update(|count| count + 1);
            budget.charge(PER_ITEM, scratch.work_done() as usize);
            Chosen { osds: osds.into(), raw_len }
        };
        let raw = |chosen: &Chosen| chosen.osds[..chosen.raw_len].to_vec();
        match table.results.get(stable_mod(pg.seed, count, pg_mask(count)) as usize) {
            Some(result) => raw(result.get_or_init(compute)),
            None => raw(&compute()),
        }
    }

    /// As [`OsdMap::pg_to_wanted`].
    pub fn wanted(&self, map: &OsdMap, pg: PgId) -> Vec<i32> {
        let mut osds = self.raw(map, pg);
        map.apply_upmap(pg, &mut osds);
        osds
    }

    /// As [`OsdMap::pg_to_keepers`].
    pub fn keepers(&self, map: &OsdMap, pg: PgId) -> Vec<i32> {
        match map.pg_temp_of(pg).held {
            [] => self.wanted(map, pg),
            held => held.to_vec(),
        }
    }

    /// As [`OsdMap::pg_to_up_acting`].
    pub fn mapping(&self, map: &OsdMap, pg: PgId) -> Mapping {
        map.raw_to_up_acting(pg, self.raw(map, pg))
    }
}

/// A map with its placements.
pub struct Placer<'a> {
    pub map: &'a OsdMap,
    placements: Placements,
}

impl<'a> Placer<'a> {
    /// `known` may be of any map.
    pub fn new(map: &'a OsdMap, known: &Placements) -> Self {
        let mut placements = known.clone();
        placements.follow(map);
        Self { map, placements }
    }

    pub fn placements(&self) -> &Placements {
        &self.placements
    }

    pub fn mapping(&self, pg: PgId) -> Mapping {
        self.placements.mapping(self.map, pg)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::{initial, of_machine};
    use maps::{WEIGHT_IN, osd_state};
    use rand_chacha::rand_core::{Rng, SeedableRng};
    use types::{Epoch, Fsid, UTime};

    const OSDS: u32 = 12;

    #[test]
    fn the_cache_agrees_with_crush_after_any_series_of_changes() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(OSDS);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        let mut crush = initial(1).unwrap();
        for osd in 0..OSDS as i32 {
            let at = of_machine(&format!("host{}", osd / 2));
            crush.create_or_move_item(osd, WEIGHT_IN, &format!("osd.{osd}"), &at).unwrap();
        }
        let rule = crush.create_erasure_rule("coded", "default", "host", None).unwrap();
        map.set_crush(crush);
        let pool = |rule| PgPool::new_replicated(3, 24, rule, Epoch(1), UTime::default());
        let mut coded = pool(rule as u8);
        coded.make_erasure_coded(2, 1);
        map.pools.extend([(PoolId(1), pool(0)), (PoolId(2), coded)]);

        let mut rng = rand_chacha::ChaCha12Rng::seed_from_u64(1);
        let mut below = |end: u32| rng.next_u32() % end;
        let mut placements = Placements::new(&Budget::default(), &map);
        for _ in 0..150 {
            let (osd, id) = (below(OSDS) as usize, PoolId(1 + i64::from(below(2))));
            match below(12) {
                0 => map.state[osd] ^= osd_state::EXISTS,
                1 => map.pools.get_mut(&id).unwrap().pgp_num = 1 + below(24),
                2 => map.pools.get_mut(&PoolId(1)).unwrap().size = 2 + below(3) as u8,
                3 => {
                    let mut crush = map.crush.clone();
                    crush.set_item_weight(osd as i32, WEIGHT_IN * (1 + below(3))).unwrap();
                    map.set_crush(crush);
                }
                _ => map.weight[osd] = WEIGHT_IN / 2 * below(3),
            }
            placements.follow(&map);
            for pg in map.pools.keys().flat_map(|id| map.pgs_of_pool(*id)) {
                assert_eq!(placements.mapping(&map, pg), map.pg_to_up_acting(pg));
            }
        }
    }
}
