//! Evens out replicas over OSDs.
//!
//! An OSD's share of a pool is that of its weight, as far as failure domains allow. A replica moves from an OSD with more to one
//! with less while they are more than one PG apart, unless the target would become the pool's fullest OSD, in PGs or in bytes.
//! Then replicas move among OSDs that have a pool's PGs evenly, so that their sums over all pools are even too.

use super::fills::{Ceilings, Fills};
use super::pool::{Move, Pool};
use super::{Allowance, Step};
use std::collections::{BTreeMap, BTreeSet};

/// The pairs of a PG and an OSD after which a step gives up its search.
const WORK_MAX: usize = 2_000_000;
/// Shares are fractions.
const EPSILON: f64 = 1e-6;

/// The PGs of each OSD beyond its share.
type Deviations = BTreeMap<i32, f64>;

pub async fn even_out(step: &Step, pools: &mut [Pool], fills: &mut Fills, left: &mut Allowance) {
    let (mut by_pool, mut total) = (Vec::new(), Deviations::new());
    for pool in &*pools {
        let own = deviations(step, pool).await;
        for (osd, deviation) in &own {
            *total.entry(*osd).or_default() += deviation;
        }
        by_pool.push(own);
    }
    let mut work = WORK_MAX;
    for by_total in [false, true] {
        let of_all = fills.ceilings(step, pools).await;
        for (pool, own) in pools.iter_mut().zip(&mut by_pool) {
            let ceilings = match by_total {
                true => &of_all,
                false => &fills.ceilings(step, std::slice::from_ref(pool)).await,
            };
            let mean_bytes =
                pool.pgs.iter().map(|pg| pg.bytes as f64).sum::<f64>() / pool.pgs.len() as f64;
            while *left.of(pool) > 0 {
                let search = Search {
                    step,
                    pool,
                    own,
                    total: by_total.then_some(&total),
                    fills,
                    ceilings,
                    mean_bytes,
                };
                let Some(found) = search.find(&mut work).await else { break };
                fills.shift(pool, found);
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

async fn deviations(step: &Step, pool: &Pool) -> Deviations {
    let (map, mut groups) = (&step.map, BTreeMap::<&[i32], Group>::new());
    for (osd, place) in &pool.places {
        let (group, seeds) = (groups.entry(&place.group).or_default(), pool.seeds_on(*osd));
        step.examine(4 + seeds.len()).await;
        group.replicas += seeds.len() as f64;
        group.pgs.extend(seeds);
        *group.domains.entry(place.domain).or_default() += pool.weight(map, *osd);
    }
    let rates = BTreeMap::from_iter(groups.iter().map(|(id, group)| (*id, group.rates())));
    let deviations = pool.places.iter().filter_map(|(osd, place)| {
        let rates = Some(&rates[&place.group[..]]).filter(|rates| !rates.is_empty())?;
        let share = rates.get(&place.domain).unwrap_or(&0.0) * pool.weight(map, *osd);
        let has = pool.seeds_on(*osd).len() as f64;
        (share > 0.0 || has > 0.0).then_some((*osd, has - share))
    });
    deviations.collect()
}

/// OSDs that can replace each other.
#[derive(Default)]
struct Group {
    replicas: f64,
    /// The PGs that have replicas here. No move changes them, so the shares stay as they are.
    pgs: BTreeSet<usize>,
    /// The weight of each failure domain.
    domains: BTreeMap<i32, f64>,
}

impl Group {
    /// Returns the replicas per unit of weight, for each failure domain that has weight. A domain holds at most one replica of
    /// each PG, so the lighter ones share what the heavier ones cannot take.
    fn rates(&self) -> BTreeMap<i32, f64> {
        let mut domains = Vec::from_iter(self.domains.iter().filter(|(_, weight)| **weight > 0.0));
        domains.sort_by(|a, b| b.1.total_cmp(a.1));
        let pgs = self.pgs.len() as f64;
        let (mut replicas, mut sum) = (self.replicas, self.domains.values().sum::<f64>());
        let rate = |(domain, weight): (&i32, &f64)| {
            if replicas * weight / sum <= pgs + EPSILON {
                return (*domain, replicas / sum);
            }
            (replicas, sum) = (replicas - pgs, sum - weight);
            (*domain, pgs / weight)
        };
        domains.into_iter().map(rate).collect()
    }
}

/// Looks for the move that does most.
struct Search<'a> {
    step: &'a Step,
    pool: &'a Pool,
    own: &'a Deviations,
    /// Over all pools; `None`: the pool alone counts.
    total: Option<&'a Deviations>,
    fills: &'a Fills,
    ceilings: &'a Ceilings,
    /// Of the pool's replicas.
    mean_bytes: f64,
}

impl Search<'_> {
    async fn find(&self, work: &mut usize) -> Option<Move> {
        self.step.examine(2 * self.own.len()).await;
        let counted = self.total.unwrap_or(self.own);
        let mut order = Vec::from_iter(self.own.keys().map(|osd| (counted[osd], *osd)));
        order.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let far = self.step.limits.deviation - EPSILON;
        let fill = |osd: i32, more: usize| {
            (self.pool.seeds_on(osd).len() + more) as f64 / self.pool.weight(&self.step.map, osd)
        };
        let fills = self.own.keys().map(|osd| fill(*osd, 0));
        let fullest = fills.filter(|fill| fill.is_finite()).fold(0.0, f64::max);
        let has_room = |osd: i32| self.fills.allows(self.ceilings, osd, self.mean_bytes);
        let targets = Vec::from_iter(order.iter().rev().filter(|(_, osd)| has_room(*osd)));
        for (above, from) in &order {
            let pgs = self.pool.seeds_on(*from).len();
            if pgs == 0 {
                continue;
            }
            let mut domains = None;
            for (below, to) in &targets {
                if above - below <= 1.0 + EPSILON || *above < far && *below > -far {
                    break;
                }
                *work = work.checked_sub(1)?;
                self.step.examine(1).await;
                let stays_even =
                    self.total.is_none() || self.own[from] - 1.0 > -far && self.own[to] + 1.0 < far;
                let fits = fill(*to, 1) <= fullest.max(fill(*from, 0));
                if !stays_even || !fits || !self.pool.may_replace(&self.step.map, *from, *to) {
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
        let fits = |seed: &&usize| self.fills.allows(self.ceilings, to, pool.bytes(**seed));
        let ranked = pool.seeds_on(from).iter().filter(fits).filter_map(|seed| {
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
