//! The PGs that a map may give to this OSD.
//!
//! CRUSH cannot be asked for the PGs of one OSD, so a core has to place all PGs that could be its own. It does that in
//! steps, and keeps where each PG would be if all OSDs were in. A PG whose OSDs are all in is exactly there, so a change
//! of weights concerns only the PGs of OSDs that are or were out.

use bytes::Bytes;
use maps::{OSD_NONE, OsdMap, PgPool, Scratch, WEIGHT_IN};
use std::collections::{BTreeMap, BTreeSet};
use types::{OsdId, PgId, PoolId};

/// An erasure-coded pool whose k is not known was not made by a Kermes monitor.
pub(super) fn is_served(pool: &PgPool) -> bool {
    pool.is_replicated() || pool.erasure_shape().is_some()
}

#[derive(Debug)]
pub(super) struct Placed {
    me: i32,
    crush: Bytes,
    weights: Vec<u32>,
    /// As many weights, all of them [`WEIGHT_IN`].
    all_in: Vec<u32>,
    pools: BTreeMap<PoolId, Table>,
    /// The PGs whose `pg_temp` or upmap names this OSD.
    named: BTreeSet<PgId>,
}

/// The PGs of one pool that belong to this core. Each has a row.
#[derive(Debug)]
struct Table {
    shape: [u32; 6],
    seeds: Vec<u32>,
    /// The length of a row.
    width: usize,
    /// The rows that have been computed so far: the OSDs of each PG if all were in.
    rows: Vec<i32>,
    /// The rows that have to be compared with the present weights, the last one first.
    due: Vec<usize>,
    /// The seeds for which CRUSH chooses this OSD.
    chosen: BTreeSet<u32>,
}

/// Whether one of the OSDs is out, entirely or in part.
fn has_out(row: &[i32], weights: &[u32]) -> bool {
    row.iter().any(|osd| weights.get(*osd as usize).is_some_and(|weight| *weight < WEIGHT_IN))
}

impl Placed {
    pub fn new(me: OsdId) -> Self {
        let (crush, weights, all_in, pools, named) = Default::default();
        Self { me: me.0 as i32, crush, weights, all_in, pools, named }
    }

    /// Notes what [`Self::scan`] has to do for a map that may have moved PGs. The scan of the map before has ended.
    pub fn begin(&mut self, map: &OsdMap, is_of_core: impl Fn(PgId) -> bool) {
        if self.crush != map.crush_raw || self.weights.len() != map.weight.len() {
            self.crush = map.crush_raw.clone();
            self.all_in = vec![WEIGHT_IN; map.weight.len()];
            self.pools.clear();
        }
        self.pools
            .retain(|id, table| map.pool(*id).map(PgPool::placement_shape) == Some(table.shape));
        if self.weights != map.weight {
            for (id, table) in &mut self.pools {
                let all = map.may_discard_choices(&map.pools[id]);
                let may_move =
                    |row: &[i32]| all || has_out(row, &self.weights) || has_out(row, &map.weight);
                let rows = table.rows.chunks(table.width).enumerate();
                table.due = rows.filter(|(_, row)| may_move(row)).map(|(at, _)| at).collect();
            }
            self.weights.clone_from(&map.weight);
        }
        for (id, pool) in &map.pools {
            self.pools.entry(*id).or_insert_with(|| {
                let pgs = map.pgs_of_pool(*id).filter(|pg| is_of_core(*pg));
                let seeds: Vec<u32> = pgs.map(|pg| pg.seed).collect();
                let width = usize::from(pool.size).max(1);
                let (rows, due) = (Vec::new(), (0..seeds.len()).rev().collect());
                let (shape, chosen) = (pool.placement_shape(), BTreeSet::new());
                Table { shape, seeds, width, rows, due, chosen }
            });
        }
        self.named.clear();
        let (temp, upmap, items) = (map.pg_temp.keys(), map.pg_upmap.keys(), &map.pg_upmap_items);
        self.note_exceptions(map, temp.chain(upmap).chain(items.keys()));
    }

    /// Follows a change of the `pg_temp` or the upmaps of these PGs.
    pub fn note_exceptions<'a>(&mut self, map: &OsdMap, pgs: impl IntoIterator<Item = &'a PgId>) {
        for pg in pgs {
            let sets = [&map.pg_temp, &map.pg_upmap].into_iter().filter_map(|sets| sets.get(pg));
            let moved = map.pg_upmap_items.get(pg).into_iter().flatten().map(|(_, to)| to);
            if sets.flatten().chain(moved).any(|osd| *osd == self.me) {
                self.named.insert(*pg);
            } else {
                self.named.remove(pg);
            }
        }
    }

    /// Places PGs until CRUSH has chosen `budget` OSDs, which are deducted. Returns whether none is left.
    pub fn scan(&mut self, map: &OsdMap, budget: &mut usize) -> bool {
        let mut scratch = Scratch::new();
        for (id, table) in self.pools.iter_mut().filter(|(_, table)| !table.due.is_empty()) {
            let (pool, width) = (&map.pools[id], table.width);
            let always = map.may_discard_choices(pool);
            while let Some(at) = table.due.pop_if(|_| *budget > 0) {
                let pg = PgId { pool: *id, seed: table.seeds[at] };
                if table.rows.len() == at * width {
                    *budget = budget.saturating_sub(width);
                    table.rows.extend(map.run_crush(pool, pg, &self.all_in, &mut scratch));
                    table.rows.resize((at + 1) * width, OSD_NONE);
                }
                let mut osds = &table.rows[at * width..][..width];
                if always || has_out(osds, &map.weight) {
                    *budget = budget.saturating_sub(width);
                    osds = map.run_crush(pool, pg, &map.weight, &mut scratch);
                }
                if osds.contains(&self.me) {
                    table.chosen.insert(pg.seed);
                } else {
                    table.chosen.remove(&pg.seed);
                }
            }
        }
        self.pools.values().all(|table| table.due.is_empty())
    }

    /// All PGs of this core that have this OSD in their up, held or acting set, and perhaps some more.
    pub fn candidates(&self, map: &OsdMap, is_of_core: impl Fn(PgId) -> bool) -> BTreeSet<PgId> {
        let chosen = self.pools.iter().flat_map(|(pool, table)| {
            table.chosen.iter().map(|seed| PgId { pool: *pool, seed: *seed })
        });
        let all = chosen.chain(self.named.iter().copied().filter(|pg| is_of_core(*pg)));
        all.filter(|pg| map.pool(pg.pool).is_some_and(is_served)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use maps::osd_state;
    use types::{Epoch, Fsid, UTime};

    const POOL: PoolId = PoolId(1);

    fn add_osd(map: &mut OsdMap, osd: i32) {
        let mut crush = map.crush.clone();
        let at = [("root".into(), "default".into()), ("host".into(), format!("h{}", osd / 2))];
        crush.create_or_move_item(osd, WEIGHT_IN, &format!("osd.{osd}"), &at.into()).unwrap();
        map.set_crush(crush);
    }
    fn pool(map: &mut OsdMap) -> &mut PgPool {
        map.pools.get_mut(&POOL).unwrap()
    }
    fn pgs(seeds: std::ops::Range<u32>) -> impl Iterator<Item = PgId> {
        seeds.map(|seed| PgId { pool: POOL, seed })
    }

    /// Hosts of two OSDs and a pool of two replicas. osd.0 is not in the CRUSH map.
    fn cluster(osds: u32, pg_num: u32) -> OsdMap {
        let mut map = OsdMap::new(Fsid([1; 16]), UTime::default());
        map.set_max_osd(osds);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        map.crush = crush::CrushMap::with_default_root();
        map.crush.create_replicated_rule("rule", "default", "host", None).unwrap();
        (1..osds as i32).for_each(|osd| add_osd(&mut map, osd));
        map.pools.insert(POOL, PgPool::new_replicated(2, pg_num, 0, Epoch(1), UTime::default()));
        map
    }

    /// Follows a map, and returns how many OSDs CRUSH has chosen for that.
    fn follow(placed: &mut Placed, map: &OsdMap) -> usize {
        placed.begin(map, |_| true);
        let mut choices = 0;
        loop {
            let mut budget = 24;
            let is_done = placed.scan(map, &mut budget);
            choices += 24 - budget;
            if is_done {
                return choices;
            }
        }
    }

    #[test]
    fn no_pg_is_missed_and_crush_is_asked_only_when_it_may_answer_otherwise() {
        let (mut map, mut placed) = (cluster(8, 64), Placed::new(OsdId(0)));
        let mut choices_after = |change: fn(&mut OsdMap)| {
            change(&mut map);
            let choices = follow(&mut placed, &map);
            let found = placed.candidates(&map, |_| true);
            for pg in map.pools.keys().flat_map(|pool| map.pgs_of_pool(*pool)) {
                let is_named = map.pg_to_up_acting(pg).named_osds().any(|osd| osd == OsdId(0));
                let is_exact = !placed.named.contains(&pg) && !map.pg_upmap.contains_key(&pg);
                assert!(found.contains(&pg) == is_named || !is_named && !is_exact, "{pg}");
            }
            choices
        };
        assert_eq!(choices_after(|_| {}), 128);
        assert_eq!(choices_after(|map| add_osd(map, 0)), 128);
        assert_eq!(choices_after(|map| map.state[1] = osd_state::EXISTS), 0);
        assert_eq!(choices_after(|map| pool(map).snap_seq += 1), 0);
        assert_eq!(choices_after(|map| map.pg_temp.extend(pgs(0..8).map(|pg| (pg, vec![0])))), 0);
        choices_after(|map| map.pg_upmap.extend(pgs(8..16).map(|pg| (pg, vec![0, 2]))));
        choices_after(|map| map.pg_upmap_items.extend(pgs(16..24).map(|pg| (pg, vec![(2, 0)]))));
        choices_after(|map| map.pg_temp.clear());
        choices_after(|map| {
            let rule = map.crush.create_erasure_rule("coded", "default", "host", None).unwrap();
            map.set_crush(map.crush.clone());
            let mut coded = PgPool::new_replicated(3, 64, rule as u8, Epoch(1), UTime::default());
            coded.make_erasure_coded(2, 1);
            map.pools.insert(PoolId(2), coded);
        });
        choices_after(|map| map.weight[1] = 0);
        choices_after(|map| map.weight[4..6].fill(0));
        choices_after(|map| map.weight[0] = WEIGHT_IN / 2);
        choices_after(|map| map.weight[1] = WEIGHT_IN);
        assert_eq!(choices_after(|map| map.weight.fill(WEIGHT_IN)), 0);
        assert_eq!(choices_after(|map| pool(map).pg_num = 128), 256);
        assert_eq!(choices_after(|map| pool(map).pgp_num = 128), 256);
        assert_eq!(choices_after(|map| pool(map).size = 3), 384);
    }

    #[test]
    fn an_osd_that_is_marked_out_costs_only_its_own_pgs() {
        for osds in [6, 60] {
            let (mut map, mut placed) = (cluster(osds, osds * 16), Placed::new(OsdId(0)));
            follow(&mut placed, &map);
            let is_on_it = |pg: &PgId| map.pg_to_up_acting(*pg).up.contains(&3);
            let its_own = map.pgs_of_pool(POOL).filter(is_on_it).count();
            map.weight[3] = 0;
            assert_eq!(follow(&mut placed, &map), 2 * its_own);
        }
    }
}
