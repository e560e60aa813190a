//! Keeps PGs within their CRUSH rules. docs/operating.md#upmaps-and-crush-rules
//!
//! An upmap is valid only for the rule, the hierarchy and the weights for which it was made. The epoch that changes one of
//! them also drops the upmaps that it invalidates. Only PGs that have an upmap are mapped for that.
//!
//! A `pg_temp` entry is never dropped for its rule, because it names the OSDs that have the data. Health reports it instead.

use super::diff::changed;
use super::holds::moved_pools;
use super::placements::Placements;
use super::swap::Swaps;
use crush::demands::Demands;
use maps::{OSD_NONE, OsdMap, osd_state};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{OsdId, PgId, PoolId};

/// The most OSDs that CRUSH chooses for the upmaps of one epoch. Nothing is committed meanwhile.
const CHOICES_MAX: usize = 100_000;
/// The time to check one PG, without CRUSH.
const PER_PG: Duration = Duration::from_micros(2);

/// The upmaps that have not been checked since they may have become invalid.
#[derive(Debug, Clone, Default)]
pub(super) struct Upmaps {
    /// It is `None` until the first check, which covers all: an earlier release may have left invalid ones.
    backlog: Option<BTreeSet<PgId>>,
    /// The next check continues here, so that a stream of changes starves no PG.
    resume_at: Option<PgId>,
}

impl Upmaps {
    pub fn has_backlog(&self, map: &OsdMap) -> bool {
        self.backlog.as_ref().map_or_else(|| upmapped(map).next().is_some(), |pgs| !pgs.is_empty())
    }

    /// Drops the invalid upmaps of `next`, which is to follow `last`. Returns their PGs.
    pub async fn clean(
        &mut self,
        last: &OsdMap,
        next: &mut OsdMap,
        swaps: &mut Swaps,
        placements: &Placements,
    ) -> Vec<PgId> {
        self.clean_within(CHOICES_MAX, last, next, swaps, placements).await
    }

    async fn clean_within(
        &mut self,
        mut choices: usize,
        last: &OsdMap,
        next: &mut OsdMap,
        swaps: &mut Swaps,
        placements: &Placements,
    ) -> Vec<PgId> {
        let backlog = self.backlog.get_or_insert_with(|| upmapped(next).collect());
        let exists = |state: &u32| state & osd_state::EXISTS;
        let has_other_osds = last.state.iter().map(exists).ne(next.state.iter().map(exists));
        let moved = BTreeSet::from_iter(moved_pools(last, next));
        if has_other_osds || !moved.is_empty() {
            backlog.extend(upmapped(next).filter(|pg| has_other_osds || moved.contains(&pg.pool)));
        }
        // A new upmap never waits, so that no map has one that was invalid from the start.
        let mut due: Vec<PgId> = changed(&last.pg_upmap, &next.pg_upmap).into_keys().collect();
        due.extend(changed(&last.pg_upmap_items, &next.pg_upmap_items).into_keys());
        while choices > 0 {
            let later = self.resume_at.and_then(|at| backlog.range(at..).next());
            let Some(pg) = later.or(backlog.first()).copied() else { break };
            backlog.remove(&pg);
            self.resume_at = Some(pg);
            choices = choices.saturating_sub(next.pool(pg.pool).map_or(1, |pool| pool.size.into()));
            due.push(pg);
        }
        due.sort_unstable();
        due.dedup();
        for pg in &due {
            placements.budget().step(PER_PG / 4).await;
            swaps.revise(next, *pg, placements);
        }
        let mut rules = Rules::of(next);
        let mut invalid = Vec::new();
        for pg in due {
            placements.budget().step(PER_PG).await;
            if rules.upmap_fault(pg, placements).is_some() {
                invalid.push(pg);
            }
        }
        for pg in &invalid {
            next.pg_upmap.remove(pg);
            next.pg_upmap_items.remove(pg);
        }
        swaps.prune(next);
        invalid
    }
}

fn upmapped(map: &OsdMap) -> impl Iterator<Item = PgId> {
    map.pg_upmap.keys().chain(map.pg_upmap_items.keys()).copied()
}

/// Checks PGs of one map against the rules of their pools.
pub struct Rules<'a> {
    map: &'a OsdMap,
    demands: BTreeMap<PoolId, Demands>,
    /// The OSDs that have a CRUSH weight above zero, once an upmap needs them.
    weighted: Option<BTreeSet<i32>>,
}

impl<'a> Rules<'a> {
    pub fn of(map: &'a OsdMap) -> Self {
        Self { map, demands: BTreeMap::new(), weighted: None }
    }

    /// Why the upmaps of a PG are invalid, if they are.
    pub fn upmap_fault(&mut self, pg: PgId, placements: &Placements) -> Option<String> {
        let map = self.map;
        let Some(pool) = map.pool(pg.pool).filter(|pool| pg.seed < pool.pg_num) else {
            return Some(format!("pg {pg} does not exist"));
        };
        let explicit = map.pg_upmap.get(&pg).map_or(&[][..], Vec::as_slice);
        if !explicit.is_empty() && explicit.len() != usize::from(pool.size) {
            return Some(format!(
                "it has {} OSDs, and the pool's size is {}",
                explicit.len(),
                pool.size
            ));
        }
        let weighted = self.weighted.get_or_insert_with(|| weighted_osds(map));
        let is_usable = |osd: &i32| {
            *osd == OSD_NONE || weighted.contains(osd) && map.exists(OsdId(*osd as u32))
        };
        let items = map.pg_upmap_items.get(&pg).into_iter().flatten();
        let mut targets = explicit.iter().copied().chain(items.map(|(_, to)| *to));
        if let Some(osd) = targets.find(|osd| !is_usable(osd)) {
            return Some(format!("osd.{osd} has no CRUSH weight"));
        }
        let wanted = placements.wanted(map, pg);
        if self.allows(pg.pool, &wanted) {
            return None;
        }
        // What CRUSH chooses is right by definition, also in a hierarchy that `Demands` does not understand.
        let raw = placements.raw(map, pg);
        let why = format!("the pool's CRUSH rule does not allow {}", maps::text::list(&wanted));
        self.allows(pg.pool, &raw).then_some(why)
    }

    /// The PGs that `pg_temp` keeps on OSDs which their rule does not allow, each with those OSDs.
    pub fn broken_by_temps(&mut self) -> Vec<(PgId, Vec<i32>)> {
        let map = self.map;
        let exists = |pg: &&PgId| map.pool(pg.pool).is_some_and(|pool| pg.seed < pool.pg_num);
        let broken = |pg: &PgId| {
            let temp = map.pg_temp_of(*pg);
            let is_up = |osd: &i32| u32::try_from(*osd).is_ok_and(|osd| map.is_up(OsdId(osd)));
            let sets = [temp.held, temp.serving].map(|set| set.iter().copied().filter(is_up));
            let mut sets = sets.into_iter().map(Vec::from_iter);
            Some((*pg, sets.find(|osds| !self.allows(pg.pool, osds))?))
        };
        map.pg_temp.keys().filter(exists).filter_map(broken).collect()
    }

    fn allows(&mut self, id: PoolId, osds: &[i32]) -> bool {
        let (crush, pool) = (&self.map.crush, &self.map.pools[&id]);
        let demands = self.demands.entry(id).or_insert_with(|| {
            let rule = crush.find_rule(pool.crush_rule.into(), pool.kind as u32, pool.size.into());
            let rule = rule.and_then(|rule| crush.rule(rule));
            rule.map(|rule| Demands::of(crush, rule, pool.size.into())).unwrap_or_default()
        });
        demands.allows(osds.iter().copied().filter(|osd| *osd != OSD_NONE))
    }
}

fn weighted_osds(map: &OsdMap) -> BTreeSet<i32> {
    let mut osds = BTreeSet::new();
    for bucket in map.crush.all_buckets() {
        let items = bucket.items.iter().enumerate();
        osds.extend(
            items.filter(|(at, id)| **id >= 0 && bucket.item_weight(*at) > 0).map(|(_, id)| id),
        );
    }
    osds
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::{Budget, finish};
    use crate::placement::{initial, of_machine};
    use maps::{PgPool, WEIGHT_IN};
    use types::{Epoch, Fsid, UTime};

    const POOL: PoolId = PoolId(1);
    const PG: PgId = PgId { pool: POOL, seed: 0 };
    const BY_OSD: u8 = 1;

    /// Four hosts with two OSDs each, and a pool of two replicas on different hosts.
    fn cluster() -> OsdMap {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(8);
        map.state.fill(osd_state::EXISTS | osd_state::UP);
        map.weight.fill(WEIGHT_IN);
        let mut crush = initial(1).unwrap();
        for osd in 0..8 {
            let at = of_machine(&format!("host{}", osd / 2));
            crush.create_or_move_item(osd, WEIGHT_IN, &format!("osd.{osd}"), &at).unwrap();
        }
        crush.create_replicated_rule("by-osd", "default", "osd", None).unwrap();
        map.set_crush(crush);
        map.pools.insert(POOL, PgPool::new_replicated(2, 64, 0, Epoch(1), UTime::default()));
        map
    }

    fn pool(map: &mut OsdMap) -> &mut PgPool {
        map.pools.get_mut(&POOL).unwrap()
    }

    fn edit_crush(map: &mut OsdMap, edit: impl FnOnce(&mut crush::CrushMap)) {
        let mut crush = map.crush.clone();
        edit(&mut crush);
        map.set_crush(crush);
    }

    fn clean(upmaps: &mut Upmaps, choices: usize, last: &OsdMap, next: &mut OsdMap) -> Vec<PgId> {
        let placements = Placements::new(&Budget::default(), next);
        finish(
            placements.budget(),
            upmaps.clean_within(choices, last, next, &mut Swaps::default(), &placements),
        )
    }

    /// The PGs whose upmaps `edit` invalidates. All are valid before.
    fn dropped_by(map: &OsdMap, edit: impl FnOnce(&mut OsdMap)) -> Vec<PgId> {
        let (mut upmaps, mut next) = (Upmaps::default(), map.clone());
        assert_eq!(clean(&mut upmaps, CHOICES_MAX, map, &mut next), []);
        edit(&mut next);
        clean(&mut upmaps, CHOICES_MAX, map, &mut next)
    }

    #[test]
    fn every_kind_of_change_drops_the_upmaps_that_it_invalidates() {
        let mut map = cluster();
        map.pg_upmap.insert(PG, vec![0, 2]);
        type Change = fn(&mut OsdMap);
        let changes: [(&str, Change); 6] = [
            ("a larger size", |map| pool(map).size = 3),
            ("a smaller size", |map| pool(map).size = 1),
            ("a purged OSD", |map| map.state[2] = 0),
            ("a new upmap", |map| drop(map.pg_upmap_items.insert(PG, vec![(2, 1)]))),
            ("a moved OSD", |map| {
                let at = of_machine("host0");
                edit_crush(map, |c| drop(c.create_or_move_item(2, WEIGHT_IN, "osd.2", &at)));
            }),
            ("a drained OSD", |map| edit_crush(map, |c| c.set_item_weight(2, 0).unwrap())),
        ];
        for (what, change) in changes {
            assert_eq!(dropped_by(&map, change), [PG], "{what}");
        }
        assert_eq!(dropped_by(&map, |map| map.weight[2] = 0), []);
        assert_eq!(dropped_by(&map, |map| pool(map).crush_rule = BY_OSD), []);
        pool(&mut map).crush_rule = BY_OSD;
        map.pg_upmap.insert(PG, vec![0, 1]);
        assert_eq!(dropped_by(&map, |map| pool(map).crush_rule = 0), [PG]);
    }

    #[test]
    fn items_are_checked_again_when_crush_chooses_other_osds() {
        let mut map = cluster();
        for pg in map.pgs_of_pool(POOL).collect::<Vec<_>>() {
            let up = map.pg_to_up_acting(pg).up;
            let free = (0..8).find(|osd| up.iter().all(|member| member / 2 != osd / 2));
            map.pg_upmap_items.insert(pg, vec![(up[0], free.unwrap())]);
        }
        let changes: [fn(&mut OsdMap); 2] =
            [|map| map.weight[4..].fill(0), |map| pool(map).pgp_num = 7];
        for change in changes {
            let mut next = map.clone();
            change(&mut next);
            let shares_host = |pg: &PgId| {
                let up = next.pg_to_up_acting(*pg).up;
                up.len() == 2 && up[0] / 2 == up[1] / 2
            };
            let invalid: Vec<PgId> = next.pgs_of_pool(POOL).filter(shares_host).collect();
            assert_eq!(dropped_by(&map, change), invalid);
        }
    }

    #[test]
    fn a_new_leader_checks_all_upmaps_within_its_budget_and_then_none() {
        let (mut upmaps, mut map) = (Upmaps::default(), cluster());
        map.pg_upmap = map.pgs_of_pool(POOL).map(|pg| (pg, vec![0, 1])).collect();
        let mut counts = Vec::new();
        while upmaps.has_backlog(&map) {
            counts.push(clean(&mut upmaps, 60, &map.clone(), &mut map).len());
        }
        assert_eq!(counts, [30, 30, 4]);
        map.pg_upmap.insert(PG, vec![0, 1]);
        assert_eq!(
            clean(&mut upmaps, CHOICES_MAX, &map.clone(), &mut map),
            [],
            "an unchanged map is not examined"
        );
    }

    #[test]
    fn a_temporary_set_that_breaks_the_rule_is_found() {
        let mut map = cluster();
        map.pg_temp.extend([(PG, vec![0, 1]), (PgId { seed: 1, ..PG }, vec![0, 2])]);
        assert_eq!(Rules::of(&map).broken_by_temps(), [(PG, vec![0, 1])]);
    }
}
