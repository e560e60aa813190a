//! Evens out PGs over OSDs with exceptions to CRUSH (`pg_upmap_items`): a pure function of the map, in two steps.
//! [`Survey`] looks where PGs belong, some at a time; [`Survey::even_out`] says which exceptions there should be.
//!
//! An OSD's share of a pool is that of its weight. A PG moves from an OSD with more to one with less while they are
//! more than one PG apart; then among OSDs that have a pool's PGs evenly, so that their sums over all pools are even
//! too. The rule holds: members stay in different failure domains (`super::places`).

use crate::osd_service::placements::Placements;
use crush::places::{Place, places};
use maps::OsdMap;
use maps::osd_map::UpmapItems;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{OsdId, PgId, PoolId};

/// PG -> its exceptions from now on; empty for none.
pub type Changes = BTreeMap<PgId, UpmapItems>;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Limits {
    /// PGs that move.
    pub moves: usize,
    /// PGs that an OSD may be away from its share, exclusively. At least 1.
    pub deviation: f64,
}

/// Pairs of a PG and an OSD that are looked at before it is given up: some ten milliseconds.
const WORK_MAX: usize = 2_000_000;
/// Shares are fractions.
const EPSILON: f64 = 1e-6;

/// Where the PGs of some pools belong, by one map.
pub struct Survey {
    map: Rc<OsdMap>,
    /// Pools that have yet to be looked at, the next one last.
    left: Vec<PoolId>,
    pools: Vec<Pool>,
    placements: Placements,
    corrections: Changes,
}

/// A pool that is looked at or has been.
struct Pool {
    id: PoolId,
    places: BTreeMap<i32, Place>,
    /// By seed, the members a PG should have.
    wanted: Vec<Vec<i32>>,
    /// Where CRUSH says something else.
    raw: BTreeMap<u32, Vec<i32>>,
    /// PGs on each OSD, but for those that an operator has placed one by one.
    holds: BTreeMap<i32, BTreeSet<u32>>,
    /// PGs of each OSD beyond its share.
    deviation: BTreeMap<i32, f64>,
}

struct Move {
    seed: u32,
    from: i32,
    to: i32,
    items: UpmapItems,
}

impl Survey {
    pub fn new(
        map: Rc<OsdMap>,
        mut placements: Placements,
        pools: impl IntoIterator<Item = PoolId>,
    ) -> Self {
        let mut left: Vec<PoolId> = pools.into_iter().collect();
        left.reverse();
        placements.follow(&map);
        let (pools, corrections) = (Vec::new(), Changes::new());
        Self { map, left, pools, placements, corrections }
    }

    /// Looks at about this many members of PGs and OSDs of pools. Returns true if no PG is left.
    pub fn advance(&mut self, mut members: usize) -> bool {
        while members > 0 {
            let Some(id) = self.left.last().copied() else { return true };
            let Some(settings) = self.map.pools.get(&id) else {
                self.left.pop();
                continue;
            };
            if self.pools.last().is_none_or(|pool| pool.id != id) {
                self.pools.push(Pool::new(&self.map, id));
            }
            let pool = self.pools.last_mut().expect("the one that was just made");
            let seed = pool.wanted.len() as u32;
            if seed >= settings.pg_num {
                pool.weigh(&self.map);
                members = members.saturating_sub(pool.places.len());
                self.left.pop();
                continue;
            }
            members = members.saturating_sub(settings.size.max(1).into());
            let pg = PgId { pool: id, seed };
            if let Some(items) = pool.look(&self.map, pg, &self.placements) {
                self.corrections.insert(pg, items);
            }
        }
        self.left.is_empty()
    }

    /// Exceptions that should be others, when all has been looked at: those that do nothing, and those
    /// that even things out.
    pub fn even_out(mut self, limits: Limits) -> Changes {
        let mut changes = std::mem::take(&mut self.corrections);
        let mut total = BTreeMap::<i32, f64>::new();
        for (osd, deviation) in self.pools.iter().flat_map(|pool| &pool.deviation) {
            *total.entry(*osd).or_default() += deviation;
        }
        let mut moved = BTreeSet::new();
        let mut work = WORK_MAX;
        for by_total in [false, true] {
            for pool in &mut self.pools {
                while moved.len() < limits.moves {
                    let search = Search {
                        map: &self.map,
                        limits,
                        total: by_total.then_some(&total),
                        moved: &moved,
                    };
                    let Some(found) = search.find(pool, &mut work) else { break };
                    let pg = PgId { pool: pool.id, seed: found.seed };
                    pool.apply(&found);
                    *total.entry(found.from).or_default() -= 1.0;
                    *total.entry(found.to).or_default() += 1.0;
                    moved.insert(pg);
                    changes.insert(pg, found.items);
                }
            }
        }
        changes
    }
}

impl Pool {
    fn new(map: &OsdMap, id: PoolId) -> Self {
        let settings = &map.pools[&id];
        let rule = map.crush.find_rule(
            settings.crush_rule as u32,
            settings.kind as u32,
            settings.size as u32,
        );
        let rule = rule.and_then(|rule| map.crush.rule(rule));
        Self {
            id,
            places: rule.map(|rule| places(&map.crush, rule)).unwrap_or_default(),
            wanted: Vec::with_capacity(settings.pg_num as usize),
            raw: BTreeMap::new(),
            holds: BTreeMap::new(),
            deviation: BTreeMap::new(),
        }
    }

    /// Takes the next PG. Returns its exceptions as they should be if they are not so.
    fn look(&mut self, map: &OsdMap, pg: PgId, placements: &Placements) -> Option<UpmapItems> {
        let mut wanted = placements.wanted(map, pg);
        let mut correction = None;
        if map.pg_upmap.contains_key(&pg) {
            self.wanted.push(wanted);
            return None;
        }
        if let Some(items) = map.pg_upmap_items.get(&pg) {
            let raw = placements.raw(map, pg);
            let needed = items_between(&raw, &wanted);
            if needed.is_none() {
                wanted.clone_from(&raw);
            }
            let needed = needed.unwrap_or_default();
            correction = (needed != *items).then_some(needed);
            if raw != wanted {
                self.raw.insert(pg.seed, raw);
            }
        }
        for osd in &wanted {
            self.holds.entry(*osd).or_default().insert(pg.seed);
        }
        self.wanted.push(wanted);
        correction
    }

    /// Compares what OSDs have with their shares, when all PGs have been looked at.
    fn weigh(&mut self, map: &OsdMap) {
        // Of each group: members of PGs, and weight.
        let mut groups = BTreeMap::<&[i32], (f64, f64)>::new();
        let weight =
            |osd: i32, place: &Place| place.weight * map.weight_of(OsdId(osd as u32)) as f64;
        for (osd, place) in &self.places {
            let (members, sum) = groups.entry(&place.group).or_default();
            *members += self.holds.get(osd).map_or(0, BTreeSet::len) as f64;
            *sum += weight(*osd, place);
        }
        let deviation = self.places.iter().filter_map(|(osd, place)| {
            let (members, sum) = groups[&place.group[..]];
            let share = if sum > 0.0 { members * weight(*osd, place) / sum } else { return None };
            let has = self.holds.get(osd).map_or(0, BTreeSet::len) as f64;
            (share > 0.0 || has > 0.0).then_some((*osd, has - share))
        });
        self.deviation = deviation.collect();
    }

    fn apply(&mut self, found: &Move) {
        let Move { seed, from, to, .. } = *found;
        let wanted = &mut self.wanted[seed as usize];
        let before = wanted.clone();
        wanted.iter_mut().filter(|osd| **osd == from).for_each(|osd| *osd = to);
        self.raw.entry(seed).or_insert(before);
        self.holds.entry(from).or_default().remove(&seed);
        self.holds.entry(to).or_default().insert(seed);
        *self.deviation.entry(from).or_default() -= 1.0;
        *self.deviation.entry(to).or_default() += 1.0;
    }
}

/// Looks for the move that does most.
struct Search<'a> {
    map: &'a OsdMap,
    limits: Limits,
    /// Over all pools; `None`: the pool alone counts.
    total: Option<&'a BTreeMap<i32, f64>>,
    moved: &'a BTreeSet<PgId>,
}

impl Search<'_> {
    fn find(&self, pool: &Pool, work: &mut usize) -> Option<Move> {
        let key = |osd: &i32| match self.total {
            Some(total) => total.get(osd).copied().unwrap_or_default(),
            None => pool.deviation[osd],
        };
        let mut order: Vec<(f64, i32)> =
            pool.deviation.keys().map(|osd| (key(osd), *osd)).collect();
        order.sort_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        for (above, from) in &order {
            let Some(seeds) = pool.holds.get(from).filter(|seeds| !seeds.is_empty()) else {
                continue;
            };
            let mut domains = None;
            for (below, to) in order.iter().rev() {
                let far = self.limits.deviation - EPSILON;
                if above - below <= 1.0 + EPSILON || *above < far && *below > -far {
                    break;
                }
                if *work == 0 {
                    return None;
                }
                *work -= 1;
                if !self.may_go(pool, *from, *to) {
                    continue;
                }
                // Of each domain, how many of these PGs have a member there besides the one that would go.
                let taken = domains.get_or_insert_with(|| {
                    *work = work.saturating_sub(seeds.len());
                    taken_domains(pool, *from, seeds)
                });
                let domain = pool.places[to].domain;
                if taken.get(&domain).copied().unwrap_or(0) < seeds.len() {
                    *work = work.saturating_sub(seeds.len());
                    if let Some(found) = self.pick(pool, *from, *to, seeds) {
                        return Some(found);
                    }
                }
            }
        }
        None
    }

    /// Whether OSDs could change places, whatever the PG.
    fn may_go(&self, pool: &Pool, from: i32, to: i32) -> bool {
        let osd = OsdId(to as u32);
        let takes = self.map.is_up(osd) && self.map.is_in(osd) && pool.places[&to].weight > 0.0;
        let stays_even = self.total.is_none() || {
            let far = self.limits.deviation - EPSILON;
            pool.deviation[&from] - 1.0 > -far && pool.deviation[&to] + 1.0 < far
        };
        takes && stays_even && pool.places[&from].group == pool.places[&to].group
    }

    /// The PG that needs the fewest exceptions for it.
    fn pick(&self, pool: &Pool, from: i32, to: i32, seeds: &BTreeSet<u32>) -> Option<Move> {
        let domain = pool.places[&to].domain;
        let move_of = |seed: &u32| {
            let wanted = &pool.wanted[*seed as usize];
            let others = wanted.iter().filter(|osd| **osd != from);
            let mut domains = others.filter_map(|osd| Some(pool.places.get(osd)?.domain));
            if domains.any(|other| other == domain)
                || wanted.contains(&to)
                || self.moved.contains(&PgId { pool: pool.id, seed: *seed })
            {
                return None;
            }
            let then: Vec<i32> =
                wanted.iter().map(|osd| if *osd == from { to } else { *osd }).collect();
            let items = items_between(pool.raw.get(seed).unwrap_or(wanted), &then)?;
            Some(Move { seed: *seed, from, to, items })
        };
        seeds.iter().filter_map(move_of).min_by_key(|found| found.items.len())
    }
}

fn taken_domains(pool: &Pool, from: i32, seeds: &BTreeSet<u32>) -> BTreeMap<i32, usize> {
    let mut taken = BTreeMap::new();
    for seed in seeds {
        let others = pool.wanted[*seed as usize].iter().filter(|osd| **osd != from);
        for place in others.filter_map(|osd| pool.places.get(osd)) {
            *taken.entry(place.domain).or_default() += 1;
        }
    }
    taken
}

/// Exceptions that make `wanted` of `raw`. They are carried out one after another, and one whose target is a member at
/// that moment is left out: `None` if there is no order in which all count.
fn items_between(raw: &[i32], wanted: &[i32]) -> Option<UpmapItems> {
    if raw.len() != wanted.len() {
        return None;
    }
    let mut now = raw.to_vec();
    let mut items = UpmapItems::new();
    while now != wanted {
        let ready =
            (0..now.len()).find(|at| now[*at] != wanted[*at] && !now.contains(&wanted[*at]))?;
        items.push((now[ready], wanted[ready]));
        now[ready] = wanted[ready];
    }
    Some(items)
}

#[cfg(test)]
mod tests;
