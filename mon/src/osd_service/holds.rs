//! Keeps PGs on the OSDs that have their data when the map places them elsewhere. docs/design/0008-failover.md#draining
//!
//! The epoch that changes a placement also gives the PG a held set in `pg_temp` ([`PgTemp`]), so no map ever shows it
//! with fewer OSDs than it had.
//!
//! * A replicated PG is held while its up set is short. Its earlier OSDs make up the difference.
//! * An erasure-coded PG is held on its earlier positions, until its primary has copied their chunks ([`hand_over`]).

use super::diff::{changed, removed};
use super::placements::Placements;
use maps::stretch::Rooms;
use maps::{OSD_NONE, OsdMap, PgPool, PgTemp, pool_flags};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use types::{OsdId, PgId, PoolId};

/// The most OSDs that CRUSH chooses for one epoch. That takes about half a second, in which nothing is committed.
const CHOICES_MAX: usize = 200_000;
/// The time to examine one member of a PG, without CRUSH.
const PER_MEMBER: Duration = Duration::from_nanos(400);

/// An earlier map with its placements.
pub(super) type Earlier = (Rc<OsdMap>, Placements);

/// The PGs that have not been examined since their placement may have changed.
#[derive(Clone, Default)]
pub(super) struct Holds {
    /// For each pool, the map before that change and the first of those PGs.
    backlog: BTreeMap<PoolId, (Earlier, u32)>,
}

/// What the PGs of one epoch share.
struct Cache<'a> {
    placements: &'a Placements,
    domains: BTreeMap<PoolId, Box<Domains>>,
    rooms: OnceCell<Rooms>,
}

/// See [`OsdMap::failure_domains`].
type Domains = dyn Fn(i32) -> i32;

impl Holds {
    pub fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Sets and removes the held sets in `next`, which is to follow `last`.
    pub async fn update(&mut self, last: &Earlier, next: &mut OsdMap, placements: &Placements) {
        self.update_within(CHOICES_MAX, last, next, placements).await;
    }

    async fn update_within(
        &mut self,
        mut choices: usize,
        last: &Earlier,
        next: &mut OsdMap,
        placements: &Placements,
    ) {
        let mut cache = Cache { placements, domains: BTreeMap::new(), rooms: OnceCell::new() };
        let mut ends = BTreeMap::new();
        for id in moved_pools(&last.0, next) {
            let end = spend(&mut choices, &next.pools[&id], 0);
            ends.insert(id, end);
            if end < next.pools[&id].pg_num {
                let (_, first) = self.backlog.entry(id).or_insert((last.clone(), end));
                *first = end.min(*first);
            }
        }
        let others = exceptions(&last.0, next, !ends.is_empty()).into_iter();
        let others = others.filter(|pg| ends.get(&pg.pool).is_none_or(|end| pg.seed >= *end));
        for pg in ends.iter().flat_map(|(id, end)| pgs_in(*id, 0..*end)).chain(others) {
            cache.step(next, pg).await;
            settle(last, None, next, pg, &mut cache);
        }
        for (id, (origin, first)) in std::mem::take(&mut self.backlog) {
            let Some(pool) = next.pool(id) else { continue };
            let (end, pg_num) = (spend(&mut choices, pool, first), pool.pg_num);
            for pg in pgs_in(id, first..end) {
                cache.step(next, pg).await;
                settle(last, Some(&origin), next, pg, &mut cache);
            }
            if end < pg_num {
                self.backlog.insert(id, (origin, end));
            }
        }
    }
}

impl Cache<'_> {
    async fn step(&self, map: &OsdMap, pg: PgId) {
        let size = map.pool(pg.pool).map_or(1, |pool| pool.size);
        self.placements.budget().step(PER_MEMBER * size.into()).await;
    }
}

fn pgs_in(pool: PoolId, seeds: std::ops::Range<u32>) -> impl Iterator<Item = PgId> {
    seeds.map(move |seed| PgId { pool, seed })
}

/// Completes the placements of `last` if `next` changes only reweights. Most of them then serve both maps.
pub(super) async fn prepare(last: &OsdMap, placements: &Placements, next: &OsdMap) {
    if last.crush_raw == next.crush_raw && last.weight != next.weight {
        while !placements.fill(last, CHOICES_MAX) {
            placements.budget().step(Duration::ZERO).await;
        }
    }
}

/// Takes the cost of examining a pool's PGs from `first` on out of `choices`. Returns the end of those that it covers.
fn spend(choices: &mut usize, pool: &PgPool, first: u32) -> u32 {
    let cost = usize::from(pool.size.max(1)) * if pool.is_replicated() { 1 } else { 2 };
    let count = (*choices / cost).min(pool.pg_num.saturating_sub(first) as usize);
    *choices -= count * cost;
    first + count as u32
}

/// The pools of which any PG may have moved. The erasure-coded ones come first, because they lose more by waiting.
pub(super) fn moved_pools(last: &OsdMap, next: &OsdMap) -> Vec<PoolId> {
    let shape = |pool: &PgPool| {
        let hashes_pool = pool.has_flag(pool_flags::HASHPSPOOL);
        (pool.pg_num, pool.pgp_num, pool.size, pool.crush_rule, hashes_pool)
    };
    let all = last.crush_raw != next.crush_raw || last.weight != next.weight;
    let has_moved = |id: &PoolId| {
        last.pool(*id).is_some_and(|before| all || shape(before) != shape(&next.pools[id]))
    };
    let mut pools: Vec<PoolId> = next.pools.keys().copied().filter(has_moved).collect();
    pools.sort_by_key(|id| next.pools[id].is_replicated());
    pools
}

/// The PGs whose upmaps or `pg_temp` have changed, and those whose `pg_temp` may have to.
fn exceptions(last: &OsdMap, next: &OsdMap, has_moved_pools: bool) -> BTreeSet<PgId> {
    fn differing<V: PartialEq + Clone>(a: &BTreeMap<PgId, V>, b: &BTreeMap<PgId, V>) -> Vec<PgId> {
        changed(a, b).into_keys().chain(removed(a, b)).collect()
    }
    let mut pgs = BTreeSet::from_iter(differing(&last.pg_temp, &next.pg_temp));
    pgs.extend(differing(&last.pg_upmap, &next.pg_upmap));
    pgs.extend(differing(&last.pg_upmap_items, &next.pg_upmap_items));
    if has_moved_pools || last.state != next.state || last.primary_affinity != next.primary_affinity
    {
        pgs.extend(next.pg_temp.keys());
    }
    pgs
}

/// Gives one PG the held set that it needs, if any. `origin` is the map before the change if that is not `last`.
fn settle(
    last: &Earlier,
    origin: Option<&Earlier>,
    next: &mut OsdMap,
    pg: PgId,
    cache: &mut Cache<'_>,
) {
    let Some(pool) = next.pool(pg.pool).filter(|pool| pg.seed < pool.pg_num) else { return };
    let Cache { placements, domains, rooms } = cache;
    let domain = &**domains.entry(pg.pool).or_insert_with(|| Box::new(next.failure_domains(pool)));
    let ((before, placed_before), (last, placed_last)) = (origin.unwrap_or(last), last);
    let temp = next.pg_temp_of(pg);
    // An edit of the serving set alone may have replaced the whole entry. A new PG lies where its parent did.
    let earlier = || match (temp.held, last.pg_temp_of(pg).held) {
        ([], []) => placed_before.keepers(before, before.fold_pg(pg)),
        // A hand-over is void if its destination goes down in the same epoch.
        (new, old) if count_up(next, new) < count_up(next, old) => old.to_vec(),
        ([], held) | (held, _) => held.to_vec(),
    };
    let held = if pool.is_replicated() {
        let up = placements.mapping(next, pg).up;
        if up.len() < pool.size.into() {
            let wanted = placements.wanted(next, pg);
            let mut spares = earlier();
            spares.extend(temp.serving.iter().chain(&placed_last.wanted(last, pg)));
            spares.retain(|osd| has_disk(next, *osd) && !wanted.contains(osd));
            fill_replicas((next, pool, domain), rooms.get_or_init(|| Rooms::of(next)), up, spares)
        } else {
            Vec::new()
        }
    } else {
        let wanted = placements.wanted(next, pg);
        // A PG that is examined late has begun to move, and is taken back only if it has lost OSDs.
        let is_late = origin.is_some() && temp.held.is_empty();
        let held = fill_positions((next, pool, domain), earlier(), &wanted);
        if is_late && count_up(next, &held) <= count_up(next, &wanted) { Vec::new() } else { held }
    };
    if held.is_empty() && temp.held.is_empty() {
        return;
    }
    let up_of =
        |set: &[i32]| set.iter().copied().filter(|osd| is_up(next, *osd)).collect::<Vec<_>>();
    let (mut serving, log) = (temp.chosen(pool).to_vec(), Vec::from_iter(pool.log_osds(&held)));
    if up_of(&serving).is_empty() || up_of(&serving) == up_of(&log) {
        serving.clear();
    }
    next.set_pg_temp(pg, PgTemp { serving: &serving, held: &held });
}

fn is_up(map: &OsdMap, osd: i32) -> bool {
    u32::try_from(osd).is_ok_and(|osd| map.is_up(OsdId(osd)))
}

fn count_up(map: &OsdMap, set: &[i32]) -> usize {
    set.iter().filter(|osd| is_up(map, **osd)).count()
}

/// Whether the OSD is up, or may return with its data.
fn has_disk(map: &OsdMap, osd: i32) -> bool {
    u32::try_from(osd).is_ok_and(|osd| map.exists(OsdId(osd)) && !map.is_destroyed(OsdId(osd)))
}

/// The held set of a replicated PG: its up set and the best of `spares`. It is empty without any.
/// In stretch mode, the room with the fewest replicas comes first.
fn fill_replicas(
    (map, pool, domain): (&OsdMap, &PgPool, &Domains),
    rooms: &Rooms,
    up: Vec<i32>,
    mut spares: Vec<i32>,
) -> Vec<i32> {
    let mut held = if spares.is_empty() { Vec::new() } else { up };
    while held.len() < pool.size.into() {
        let is_crowded = |osd: i32| held.iter().any(|o| domain(*o) == domain(osd));
        let room = |osd: i32| rooms.room_of(OsdId(osd as u32));
        let in_room = |osd: i32| held.iter().filter(|it| room(**it) == room(osd)).count();
        let rank = |osd: &i32| (!is_up(map, *osd), in_room(*osd), is_crowded(*osd));
        let best = spares.iter().copied().min_by_key(rank);
        let Some(best) = best else { break };
        spares.retain(|osd| *osd != best);
        held.push(best);
    }
    held
}

/// The held set of an erasure-coded PG that was on `held`. It is empty if `wanted` has each of those OSDs in its place.
fn fill_positions(
    (map, pool, domain): (&OsdMap, &PgPool, &Domains),
    mut held: Vec<i32>,
    wanted: &[i32],
) -> Vec<i32> {
    let wanted_at = |at: usize| wanted.get(at).copied().unwrap_or(OSD_NONE);
    held.resize(pool.size.into(), OSD_NONE);
    // A position whose OSD is down has nothing to wait for, unless its destination shares a failure domain with another.
    for at in 0..held.len() {
        let is_crowded = || {
            (0..held.len()).any(|other| other != at && domain(held[other]) == domain(wanted_at(at)))
        };
        if !is_up(map, held[at]) && is_up(map, wanted_at(at)) && !is_crowded() {
            held[at] = wanted_at(at);
        } else if !has_disk(map, held[at]) {
            held[at] = OSD_NONE;
        }
    }
    // If only moving all at once fills a hole, that is more urgent. The chunks stay readable where they are.
    if count_up(map, wanted) > count_up(map, &held) {
        let mut spares: Vec<i32> =
            held.iter().copied().filter(|osd| !wanted.contains(osd)).collect();
        spares.sort_by_key(|osd| (is_up(map, *osd), *osd != OSD_NONE));
        for (at, osd) in held.iter_mut().enumerate() {
            *osd = Some(wanted_at(at))
                .filter(|osd| *osd != OSD_NONE)
                .or_else(|| spares.pop())
                .unwrap_or(OSD_NONE);
        }
    }
    let is_in_place = |(at, osd): (usize, &i32)| [OSD_NONE, wanted_at(at)].contains(osd);
    if held.iter().enumerate().all(is_in_place) { Vec::new() } else { held }
}

/// The held set of an erasure-coded PG once its positions have gone to `destinations`, which its primary reports to have
/// their chunks. A hole stands for a position that stays. Returns `None` if the map has changed since.
pub(super) fn hand_over(
    map: &OsdMap,
    pg: PgId,
    from: OsdId,
    destinations: &[i32],
) -> Option<Vec<i32>> {
    let (mapping, mut held) = (map.pg_to_up_acting(pg), map.pg_temp_of(pg).held.to_vec());
    if mapping.primary() != Some(from) || held.len() != destinations.len() {
        return None;
    }
    for (at, osd) in destinations.iter().enumerate().filter(|(_, osd)| **osd != OSD_NONE) {
        held[at] = *mapping.up.get(at).filter(|up| *up == osd)?;
    }
    let is_repeated = |at: usize| held[at] != OSD_NONE && held[..at].contains(&held[at]);
    (!(0..held.len()).any(is_repeated)).then_some(held)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{Budget, finish};
    use maps::{WEIGHT_IN, osd_state};
    use types::{Epoch, Fsid, UTime};

    const REPLICATED: PoolId = PoolId(1);
    const CODED: PoolId = PoolId(2);
    const PGS: u32 = 16;

    /// Three hosts with two OSDs each, a pool of three replicas and one of 2+1.
    fn cluster() -> Rc<OsdMap> {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(6);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        let mut crush = crate::placement::initial(1).unwrap();
        for osd in 0..6 {
            let at = crate::placement::of_machine(&format!("host{}", osd / 2));
            crush.create_or_move_item(osd, WEIGHT_IN, &format!("osd.{osd}"), &at).unwrap();
        }
        let rule = crush.create_erasure_rule("coded", "default", "host", None).unwrap();
        map.set_crush(crush);
        let pool = |rule| PgPool::new_replicated(3, PGS, rule, Epoch(1), UTime::default());
        let mut coded = pool(rule as u8);
        coded.make_erasure_coded(2, 1);
        map.pools.extend([(REPLICATED, pool(0)), (CODED, coded)]);
        Rc::new(map)
    }

    fn update(holds: &mut Holds, choices: usize, last: &Rc<OsdMap>, next: &mut OsdMap) {
        let budget = Budget::default();
        let last = (last.clone(), Placements::new(&budget, last));
        let placements = Placements::new(&budget, next);
        finish(&budget, holds.update_within(choices, &last, next, &placements));
    }

    fn after(last: &Rc<OsdMap>, edit: impl FnOnce(&mut OsdMap)) -> Rc<OsdMap> {
        let mut next = (**last).clone();
        edit(&mut next);
        update(&mut Holds::default(), CHOICES_MAX, last, &mut next);
        Rc::new(next)
    }

    fn pgs(map: &OsdMap) -> Vec<PgId> {
        map.pgs_of_pool(REPLICATED).chain(map.pgs_of_pool(CODED)).collect()
    }

    /// How many hosts serve each PG.
    fn hosts(map: &OsdMap) -> BTreeSet<usize> {
        let of = |pg| BTreeSet::from_iter(map.pg_to_up_acting(pg).acting_osds().map(|o| o.0 / 2));
        pgs(map).into_iter().map(|pg| of(pg).len()).collect()
    }

    #[test]
    fn pgs_stay_on_all_hosts_whatever_is_marked_out_and_leave_no_entry_behind() {
        for out in 1..64 {
            let start = cluster();
            let drained = after(&start, |map| {
                (0..6).filter(|osd| out >> osd & 1 == 1).for_each(|osd| map.weight[osd] = 0);
            });
            assert_eq!(hosts(&drained), [3].into(), "{out:06b}");
            assert_eq!(after(&drained, |map| map.weight.fill(WEIGHT_IN)).pg_temp, BTreeMap::new());
        }
    }

    #[test]
    fn a_held_osd_keeps_its_place_through_a_restart_a_split_and_a_cleared_entry() {
        let drained = after(&cluster(), |map| map.weight[..2].fill(0));
        let down = after(&drained, |map| map.state[..2].fill(osd_state::EXISTS));
        assert_eq!(hosts(&down), [2].into());
        let up = after(&down, |map| map.state.fill(osd_state::EXISTS | osd_state::UP));
        assert_eq!(up.pg_temp, drained.pg_temp);
        assert_eq!(after(&up, |map| map.pg_temp.clear()).pg_temp, drained.pg_temp);
        let split = after(&up, |map| map.pools.values_mut().for_each(|pool| pool.grow(2 * PGS, 1)));
        assert_eq!(hosts(&split), [3].into());
    }

    #[test]
    fn pgs_beyond_the_budget_are_held_in_the_next_epochs() {
        let (mut holds, mut last) = (Holds::default(), cluster());
        let mut epochs = 0;
        while epochs == 0 || holds.has_backlog() {
            let mut next = (*last).clone();
            next.weight[..2].fill(0);
            update(&mut holds, 48, &last, &mut next);
            (last, epochs) = (Rc::new(next), epochs + 1);
        }
        assert_eq!((epochs, hosts(&last)), (3, [3].into()));
    }

    #[test]
    fn no_position_goes_to_an_osd_that_the_same_epoch_marks_down() {
        let map = after(&cluster(), |map| map.weight[0] = 0);
        let pg = *map.pg_temp.keys().find(|pg| pg.pool == CODED).unwrap();
        let mapping = map.pg_to_up_acting(pg);
        let destination = mapping.up.iter().find(|osd| !mapping.acting.contains(osd)).unwrap();

        let next = after(&map, |next| {
            next.set_pg_temp(pg, PgTemp { serving: &[], held: &mapping.up });
            next.state[*destination as usize] = osd_state::EXISTS;
        });
        assert_eq!(next.pg_to_up_acting(pg).keepers(), mapping.keepers());
    }

    #[test]
    fn only_the_primary_hands_positions_over_and_only_to_the_up_set() {
        let map = after(&cluster(), |map| map.weight[0] = 0);
        let pg = *map.pg_temp.keys().find(|pg| pg.pool == CODED).unwrap();
        let mapping = map.pg_to_up_acting(pg);
        let (primary, other) = (mapping.primary().unwrap(), OsdId(mapping.acting[1] as u32));
        assert_eq!(hand_over(&map, pg, primary, &mapping.up), Some(mapping.up.clone()));
        assert_eq!(hand_over(&map, pg, other, &mapping.up), None);
        assert_eq!(hand_over(&map, pg, primary, &mapping.acting), None);
    }
}
