//! Evens out replicas over the cores of each OSD.
//!
//! A PG's ID decides its core. So an OSD gives a PG of a busy core to a partner, and gets one for an idle core in return. Both
//! keep their numbers of PGs, and neither becomes the fullest.

use super::fills::{Ceilings, Fills};
use super::headroom::Headroom;
use super::loads::{Loads, tolerance};
use super::pool::{Move, Pool};
use super::{Allowance, Step};
use maps::osd_state::{BACKFILLFULL, FULL, NEARFULL};
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

/// An OSD's partners include all that are at most this far away, in the order of failure domains.
const NEIGHBOURS: usize = 8;

pub async fn even_out(step: &Step, pools: &mut [Pool], fills: &mut Fills, left: &mut Allowance) {
    let mut total = vec![0; step.cores.count()];
    for pool in &*pools {
        step.examine(pool.places.len()).await;
        total.iter_mut().zip(&pool.on_core).for_each(|(sum, count)| *sum += count);
    }
    let mut headroom = Headroom::survey(step, pools).await;
    let ceilings = &fills.ceilings(step, pools).await;
    for pool in pools.iter_mut().filter(|pool| pool.balances_cores) {
        step.examine(total.len()).await;
        let left = left.of(pool);
        let loads = Loads { pool: pool.on_core.clone(), total: &mut total };
        Search { step, pool, loads, fills, ceilings, headroom: &mut headroom }.run(left).await;
    }
}

struct Search<'a, 's> {
    step: &'a Step,
    pool: &'a mut Pool,
    loads: Loads<'a>,
    fills: &'a mut Fills,
    ceilings: &'a Ceilings,
    headroom: &'a mut Headroom<'s>,
}

struct Exchange {
    gain: i64,
    moves: [Move; 2],
}

impl Search<'_, '_> {
    /// Gives the most uneven OSD its best exchange, until none has one.
    async fn run(&mut self, left: &mut usize) {
        let osds = self.osds();
        let mut queue = BinaryHeap::from_iter((0..osds.len()).map(|at| (self.gap(osds[at]), at)));
        while *left >= 2
            && let Some((_, at)) = queue.pop()
        {
            let osd = osds[at];
            if self.gap(osd) <= tolerance(self.step.limits) {
                continue;
            }
            let mut found = Vec::new();
            for partner in partners(at, osds.len()) {
                self.step.examine(2 * self.pool.seeds_on(osd).len()).await;
                found.extend(self.between(osd, osds[partner]));
            }
            let Some(best) = found.iter().max_by_key(|exchange| exchange.gain) else { continue };
            for moved in best.moves {
                let (source, target) = self.pool.cores_of(&self.step.cores, moved);
                self.loads.shift(source, target);
                self.fills.shift(self.pool, moved);
                self.headroom.reserve(self.pool, moved);
                self.pool.apply(&self.step.cores, moved);
                *left -= 1;
            }
            queue.push((self.gap(osd), at));
        }
    }

    /// Returns the OSDs that take part, in the order of their failure domains.
    fn osds(&self) -> Vec<i32> {
        let (map, places) = (&self.step.map, &self.pool.places);
        let takes_part = |osd: &i32| {
            self.pool.may_replace(map, *osd, *osd)
                && map.state[*osd as usize] & (NEARFULL | BACKFILLFULL | FULL) == 0
        };
        let mut osds = Vec::from_iter(places.keys().copied().filter(takes_part));
        osds.sort_by_cached_key(|osd| (&places[osd].group, places[osd].domain));
        osds
    }

    /// Returns the difference between the busiest and the idlest core of an OSD.
    fn gap(&self, osd: i32) -> i64 {
        let loads = || self.step.cores.of_osd(osd).map(|core| self.loads.of(core));
        loads().max().unwrap_or(0) - loads().min().unwrap_or(0)
    }

    fn between(&mut self, osd: i32, partner: i32) -> Option<Exchange> {
        if !self.pool.may_replace(&self.step.map, osd, partner) {
            return None;
        }
        let (gain_there, there) = self.best_move(osd, partner, |_, _| true)?;
        let (source, target) = self.pool.cores_of(&self.step.cores, there);
        let pg_num = self.pool.pgs.len();
        let fits = |gain, seed| {
            let growth = self.pool.bytes(seed) - self.pool.bytes(there.seed);
            gain_there + gain > 0
                && is_double(seed, pg_num) == is_double(there.seed, pg_num)
                && self.fills.allows(self.ceilings, osd, growth)
                && self.fills.allows(self.ceilings, partner, -growth)
        };
        self.loads.shift(source, target);
        let back = self.best_move(partner, osd, fits);
        self.loads.shift(target, source);
        back.map(|(gain, back)| Exchange { gain: gain_there + gain, moves: [there, back] })
    }

    /// Returns the valid move with the highest gain, among those whose gain and seed `fits` accepts.
    fn best_move(
        &self,
        from: i32,
        to: i32,
        fits: impl Fn(i64, usize) -> bool,
    ) -> Option<(i64, Move)> {
        let rated = self.pool.seeds_on(from).iter().filter_map(|seed| {
            let moved = Move { seed: *seed, from, to };
            let (source, target) = self.pool.cores_of(&self.step.cores, moved);
            let gain = self.loads.gain(source, target);
            fits(gain, *seed).then_some((gain, moved))
        });
        let mut rated = Vec::from_iter(rated);
        rated.sort_by_key(|(gain, _)| Reverse(*gain));
        rated.into_iter().find(|(_, moved)| {
            self.headroom.allows(self.pool, *moved) && self.pool.items_after(*moved).is_some()
        })
    }
}

/// Returns the partners of one of `count` OSDs: its neighbours, and those at doubling distances. A search thus grows only with
/// the logarithm of the cluster's size.
fn partners(at: usize, count: usize) -> BTreeSet<usize> {
    let next =
        |distance: &usize| Some(if *distance < NEIGHBOURS { distance + 1 } else { distance * 2 });
    let distances = std::iter::successors(Some(1), next).take_while(|distance| *distance < count);
    distances
        .flat_map(|distance| [at + distance, at + count - distance])
        .map(|at| at % count)
        .collect()
}

/// Whether a PG is twice as large as others, as some are unless `pg_num` is a power of two.
fn is_double(seed: usize, pg_num: usize) -> bool {
    let half = pg_num.next_power_of_two() / 2;
    (pg_num - half..half).contains(&seed)
}
