//! Evens out primaries over all cores, without moving data.
//!
//! A busy core may share no PG with an idle one. So a breadth-first search finds a chain of cores between them, of which each
//! hands one PG to the next. If there is none, no choice of primaries could relieve the busy core.

use super::Step;
use super::loads::{Loads, tolerance};
use super::pool::Pool;
use maps::AFFINITY_DEFAULT;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use types::{OsdId, PgId};

pub async fn even_out(step: &Step, pools: &mut [Pool], left: &mut usize) {
    let mut total = vec![0; step.cores.count()];
    for pg in pools.iter().flat_map(|pool| &pool.pgs) {
        step.examine(1).await;
        if let Some(core) = pg.core_at(&step.cores, pg.primary) {
            total[core] += 1;
        }
    }
    // In an erasure-coded PG, each position has other data.
    let is_wanted = |pool: &Pool| pool.balances_cores && step.map.pools[&pool.id].is_replicated();
    for pool in pools.iter_mut().filter(|pool| is_wanted(pool)) {
        Search::new(step, pool, &mut total).await.run(left).await;
    }
}

struct Search<'a> {
    step: &'a Step,
    pool: &'a mut Pool,
    loads: Loads<'a>,
    /// The PGs that each core leads and may hand over.
    led: BTreeMap<usize, Vec<usize>>,
    /// The cores that a failed search has visited. Later searches start from lower loads, and would fail there too.
    exhausted: BTreeSet<usize>,
    /// The rule has several parts, of which the first chooses the primary, as in "one SSD and two hard disks".
    has_ordered_rule: bool,
}

/// A PG whose primary changes from one core to another, that of the replica at `position`.
#[derive(Clone, Copy)]
struct Handover {
    seed: usize,
    position: usize,
    from: usize,
    to: usize,
}

impl<'a> Search<'a> {
    async fn new(step: &'a Step, pool: &'a mut Pool, total: &'a mut [i32]) -> Self {
        let mut loads = Loads { pool: vec![0; total.len()], total };
        let mut led = BTreeMap::<usize, Vec<usize>>::new();
        for (seed, pg) in pool.pgs.iter().enumerate() {
            step.examine(pg.osds.len()).await;
            let Some(core) = pg.core_at(&step.cores, pg.primary) else { continue };
            loads.pool[core] += 1;
            // A new interval would interrupt the backfill.
            let is_moving =
                step.map.pg_temp.contains_key(&PgId { pool: pool.id, seed: seed as u32 });
            let is_short = pg.osds.len() < step.map.pools[&pool.id].size.into();
            if !pg.is_pinned && !is_moving && !is_short {
                led.entry(core).or_default().push(seed);
            }
        }
        let has_ordered_rule = step.map.may_discard_choices(&step.map.pools[&pool.id]);
        Self { step, pool, loads, led, exhausted: BTreeSet::new(), has_ordered_rule }
    }

    async fn run(&mut self, left: &mut usize) {
        let mut queue =
            BinaryHeap::from_iter(self.led.keys().map(|core| (self.loads.of(*core), *core)));
        while let Some((_, busiest)) = queue.pop() {
            let Some(chain) = self.chain_from(busiest).await else { continue };
            let Some(rest) = left.checked_sub(chain.len()) else { return };
            *left = rest;
            for Handover { seed, position, from, to } in chain {
                self.pool.set_primary(seed, position);
                self.loads.shift(from, to);
                self.led.entry(from).or_default().retain(|other| *other != seed);
                self.led.entry(to).or_default().push(seed);
            }
            queue.push((self.loads.of(busiest), busiest));
        }
    }

    /// Returns a shortest chain to a core whose load is lower by more than the tolerance.
    async fn chain_from(&mut self, start: usize) -> Option<Vec<Handover>> {
        let low = self.loads.of(start) - tolerance(self.step.limits);
        let mut reached_by = BTreeMap::from([(start, None)]);
        let mut queue = VecDeque::from([start]);
        while let Some(core) = queue.pop_front() {
            let mut handovers = self.handovers(core);
            self.step.examine(4 * handovers.len()).await;
            handovers.sort_by_key(|handover| self.loads.of(handover.to));
            for handover in handovers {
                if self.exhausted.contains(&handover.to) || reached_by.contains_key(&handover.to) {
                    continue;
                }
                if self.loads.of(handover.to) < low {
                    let earlier = |later: &Handover| reached_by[&later.from];
                    return Some(std::iter::successors(Some(handover), earlier).collect());
                }
                reached_by.insert(handover.to, Some(handover));
                queue.push_back(handover.to);
            }
        }
        self.exhausted.extend(reached_by.into_keys());
        None
    }

    fn handovers(&self, from: usize) -> Vec<Handover> {
        let mut all = Vec::new();
        for seed in self.led.get(&from).into_iter().flatten().copied() {
            let pg = &self.pool.pgs[seed];
            for (position, osd) in pg.osds.iter().enumerate() {
                if position != pg.primary && self.may_lead(*osd, pg.osds[0]) {
                    let to = pg.core_at(&self.step.cores, position);
                    all.extend(to.map(|to| Handover { seed, position, from, to }));
                }
            }
        }
        all
    }

    /// Whether `osd` may lead a PG in place of the first that the rule has chosen.
    fn may_lead(&self, osd: i32, first: i32) -> bool {
        let group = |osd: i32| self.pool.places.get(&osd).map(|place| &place.group);
        self.step.map.affinity_of(OsdId(osd as u32)) == AFFINITY_DEFAULT
            && (!self.has_ordered_rule || group(osd) == group(first))
    }
}
