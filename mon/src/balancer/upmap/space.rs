//! Evens out replicas over OSDs.
//!
//! An OSD's share of a pool is that of its weight. A replica moves from an OSD with more to one with less while they are more than
//! one PG apart. Then replicas move among OSDs that have a pool's PGs evenly, so that their sums over all pools are even too.

use super::pool::{Move, Pool};
use super::{Allowance, Step};
use crush::places::Place;
use maps::OsdMap;
use std::collections::BTreeMap;
use types::OsdId;

/// The pairs of a PG and an OSD after which a step gives up its search.
const WORK_MAX: usize = 2_000_000;
/// Shares are fractions.
const EPSILON: f64 = 1e-6;

/// The PGs of each OSD beyond its share.
type Deviations = BTreeMap<i32, f64>;

pub async fn even_out(step: &Step, pools: &mut [Pool], left: &mut Allowance) {
    let (mut by_pool, mut total) = (Vec::new(), Deviations::new());
    for pool in &*pools {
        step.examine(4 * pool.places.len()).await;
        let own = deviations(&step.map, pool);
        for (osd, deviation) in &own {
            *total.entry(*osd).or_default() += deviation;
        }
        by_pool.push(own);
    }
    let mut work = WORK_MAX;
    for by_total in [false, true] {
        for (pool, own) in pools.iter_mut().zip(&mut by_pool) {
            while *left.of(pool) > 0 {
                let search = Search { step, pool, own, total: by_total.then_some(&total) };
                let Some(found) = search.find(&mut work).await else { break };
                pool.apply(&step.cores, found);
                for deviations in [&mut *own, &mut total] {
                    *deviations.entry(found.from).or_default() -= 1.0;
                    *deviations.entry(found.to).or_default() += 1.0;
                }
                *left.of(pool) -= 1;
            }
        }
    }
}

fn deviations(map: &OsdMap, pool: &Pool) -> Deviations {
    // The replicas and the weight of each group.
    let mut groups = BTreeMap::<&[i32], (f64, f64)>::new();
    let weight = |osd: i32, place: &Place| place.weight * map.weight_of(OsdId(osd as u32)) as f64;
    for (osd, place) in &pool.places {
        let (replicas, sum) = groups.entry(&place.group).or_default();
        *replicas += pool.seeds_on(*osd).len() as f64;
        *sum += weight(*osd, place);
    }
    let deviations = pool.places.iter().filter_map(|(osd, place)| {
        let (replicas, sum) = groups[&place.group[..]];
        let share = if sum > 0.0 { replicas * weight(*osd, place) / sum } else { return None };
        let has = pool.seeds_on(*osd).len() as f64;
        (share > 0.0 || has > 0.0).then_some((*osd, has - share))
    });
    deviations.collect()
}

/// Looks for the move that does most.
struct Search<'a> {
    step: &'a Step,
    pool: &'a Pool,
    own: &'a Deviations,
    /// Over all pools; `None`: the pool alone counts.
    total: Option<&'a Deviations>,
}

impl Search<'_> {
    async fn find(&self, work: &mut usize) -> Option<Move> {
        self.step.examine(2 * self.own.len()).await;
        let counted = self.total.unwrap_or(self.own);
        let mut order = Vec::from_iter(self.own.keys().map(|osd| (counted[osd], *osd)));
        order.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let far = self.step.limits.deviation - EPSILON;
        for (above, from) in &order {
            let pgs = self.pool.seeds_on(*from).len();
            if pgs == 0 {
                continue;
            }
            let mut domains = None;
            for (below, to) in order.iter().rev() {
                if above - below <= 1.0 + EPSILON || *above < far && *below > -far {
                    break;
                }
                *work = work.checked_sub(1)?;
                self.step.examine(1).await;
                let stays_even =
                    self.total.is_none() || self.own[from] - 1.0 > -far && self.own[to] + 1.0 < far;
                if !stays_even || !self.pool.may_replace(&self.step.map, *from, *to) {
                    continue;
                }
                if domains.is_none() {
                    *work = work.saturating_sub(pgs);
                    self.step.examine(pgs).await;
                }
                let taken = domains.get_or_insert_with(|| self.taken_domains(*from));
                if taken.get(&self.pool.places[to].domain).copied().unwrap_or(0) < pgs {
                    *work = work.saturating_sub(pgs);
                    self.step.examine(pgs).await;
                    if let Some(found) = self.pick(*from, *to) {
                        return Some(found);
                    }
                }
            }
        }
        None
    }

    /// Picks the PG that does most for the cores, which saves later exchanges, and then the one with the fewest items.
    fn pick(&self, from: i32, to: i32) -> Option<Move> {
        let pool = self.pool;
        let ranked = pool.seeds_on(from).iter().filter_map(|seed| {
            let moved = Move { seed: *seed, from, to };
            let (source, target) = pool.cores_of(&self.step.cores, moved);
            let uphill = pool.balances_cores.then(|| pool.on_core[target] - pool.on_core[source]);
            Some(((uphill, pool.items_after(moved)?), moved))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, moved)| moved)
    }

    /// Counts, for each failure domain, the PGs of this OSD that have another replica there.
    fn taken_domains(&self, osd: i32) -> BTreeMap<i32, usize> {
        let mut taken = BTreeMap::new();
        for seed in self.pool.seeds_on(osd) {
            for domain in self.pool.domains_without(*seed, osd) {
                *taken.entry(domain).or_default() += 1;
            }
        }
        taken
    }
}
