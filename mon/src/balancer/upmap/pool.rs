//! The placement of one pool, which the stages of a step edit.

use super::Step;
use super::headroom::replica_bytes;
use crate::osd_service::cores::Cores;
use crate::osd_service::swap::{Exceptions, swapped};
use crush::places::{Place, places};
use maps::OsdMap;
use maps::osd_map::UpmapItems;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{OsdId, PgId, PoolId};

/// The time to survey one replica or OSD, without CRUSH.
const PER_MEMBER: Duration = Duration::from_nanos(600);
/// A pool with fewer cores and fewer PGs than these is balanced by space alone.
const CORES_MIN: usize = 8;
pub const PGS_MIN: u32 = 64;

pub struct Pool {
    pub id: PoolId,
    pub is_empty: bool,
    is_replicated: bool,
    /// The pool is large enough for that, and all its OSDs are up or out.
    pub balances_cores: bool,
    pub places: BTreeMap<i32, Place>,
    /// By seed.
    pub pgs: Vec<Pg>,
    /// The number of replicas on each core.
    pub on_core: Vec<i32>,
    /// The PGs on each OSD, except pinned ones.
    on_osd: BTreeMap<i32, BTreeSet<usize>>,
    /// The PGs whose items may differ from those in the map.
    edited: BTreeSet<usize>,
}

pub struct Pg {
    /// The PG that decides its store shard.
    pub root: PgId,
    /// The size of each replica or chunk.
    pub bytes: u64,
    /// An operator has placed it with `pg_upmap`.
    pub is_pinned: bool,
    /// Its OSDs, in their order before the swap.
    pub osds: Vec<i32>,
    /// The position of its primary, after the swap and primary affinity.
    pub primary: usize,
    /// The position that is swapped to the front.
    first: usize,
    /// What CRUSH has chosen.
    raw: Vec<i32>,
    has_moved: bool,
}

/// A replica that goes to another OSD.
#[derive(Clone, Copy)]
pub struct Move {
    pub seed: usize,
    pub from: i32,
    pub to: i32,
}

impl Pool {
    pub async fn survey(step: &Step, id: PoolId) -> Self {
        let (map, budget) = (&step.map, step.placements.budget());
        let settings = &map.pools[&id];
        let (kind, size) = (settings.kind as u32, u32::from(settings.size));
        let rule = map.crush.find_rule(settings.crush_rule.into(), kind, size);
        let rule = rule.and_then(|rule| map.crush.rule(rule));
        let places = rule.map(|rule| places(&map.crush, rule)).unwrap_or_default();
        budget.step(PER_MEMBER * places.len() as u32).await;
        let osds_in = || places.keys().copied().filter(|osd| map.is_in(OsdId(*osd as u32)));
        let cores: usize = osds_in().map(|osd| step.cores.of_osd(osd).len()).sum();
        let is_small = cores < CORES_MIN && settings.pg_num < PGS_MIN;
        let mut pool = Self {
            id,
            is_empty: step.empty.contains(&id),
            is_replicated: settings.is_replicated(),
            balances_cores: !is_small && osds_in().all(|osd| map.is_up(OsdId(osd as u32))),
            places,
            pgs: Vec::with_capacity(settings.pg_num as usize),
            on_core: vec![0; step.cores.count()],
            on_osd: BTreeMap::new(),
            edited: BTreeSet::new(),
        };
        for pg in map.pgs_of_pool(id) {
            budget.step(PER_MEMBER * size).await;
            pool.add(step, pg);
        }
        pool
    }

    fn add(&mut self, step: &Step, id: PgId) {
        let (pg, seed) = (Pg::survey(step, id), self.pgs.len());
        for core in pg.osds.iter().filter_map(|osd| step.cores.serving(*osd, pg.root)) {
            self.on_core[core] += 1;
        }
        if let Some(exceptions) = step.swaps.exceptions(&step.map, id) {
            for osd in &pg.osds {
                self.on_osd.entry(*osd).or_default().insert(seed);
            }
            if exceptions != pg.exceptions(&step.map, id) {
                self.edited.insert(seed);
            }
        }
        self.pgs.push(pg);
    }

    /// Returns the PGs of an OSD that are not pinned.
    pub fn seeds_on(&self, osd: i32) -> &BTreeSet<usize> {
        static NONE: BTreeSet<usize> = BTreeSet::new();
        self.on_osd.get(&osd).unwrap_or(&NONE)
    }

    pub fn bytes(&self, seed: usize) -> f64 {
        self.pgs[seed].bytes as f64
    }

    /// Returns the product of an OSD's CRUSH weight and its reweight.
    pub fn weight(&self, map: &OsdMap, osd: i32) -> f64 {
        self.places[&osd].weight * map.weight_of(OsdId(osd as u32)) as f64
    }

    /// Whether `to` may take replicas from `from`, apart from failure domains.
    pub fn may_replace(&self, map: &OsdMap, from: i32, to: i32) -> bool {
        let (osd, place) = (OsdId(to as u32), &self.places[&to]);
        let takes = map.is_up(osd) && map.is_in(osd) && place.weight > 0.0;
        takes && self.places[&from].group == place.group
    }

    /// Returns how many items the PG needs after a move. It is `None` if two replicas would share a failure domain, if the
    /// PG has already moved in this step, or if an OSD would get another chunk than CRUSH gives it.
    pub fn items_after(&self, Move { seed, from, to }: Move) -> Option<usize> {
        let (pg, domain) = (&self.pgs[seed], self.places[&to].domain);
        if pg.has_moved || self.domains_without(seed, from).any(|other| other == domain) {
            return None;
        }
        if !self.is_replicated
            && pg.raw.iter().zip(&pg.osds).any(|(raw, now)| *raw == to && *now != from)
        {
            return None;
        }
        Some(items_between(&pg.raw, &self.osds_after(Move { seed, from, to }))?.len())
    }

    /// A replica takes the position that CRUSH has given to its failure domain, if any. pgremapper cannot edit items of which
    /// one leaves a domain and another enters it.
    fn osds_after(&self, Move { seed, from, to }: Move) -> Vec<i32> {
        let Pg { osds, raw, .. } = &self.pgs[seed];
        let domain = |osd: &i32| self.places.get(osd).map(|place| (place.domain, &place.group));
        let own = raw.iter().position(|osd| self.is_replicated && domain(osd) == domain(&to));
        let at = osds.iter().position(|osd| *osd == from).expect("it has a replica");
        let mut osds = osds.clone();
        osds[at] = to;
        osds.swap(at, own.unwrap_or(at));
        osds
    }

    /// Returns the failure domains of a PG's other replicas.
    pub fn domains_without(&self, seed: usize, osd: i32) -> impl Iterator<Item = i32> {
        let others = self.pgs[seed].osds.iter().filter(move |other| **other != osd);
        others.filter_map(|other| Some(self.places.get(other)?.domain))
    }

    /// Returns the core that a replica leaves, and the one that it goes to.
    pub fn cores_of(&self, cores: &Cores, Move { seed, from, to }: Move) -> (usize, usize) {
        let core = |osd| cores.serving(osd, self.pgs[seed].root).expect("both OSDs exist");
        (core(from), core(to))
    }

    /// Makes a move that [`Pool::items_after`] has accepted.
    pub fn apply(&mut self, cores: &Cores, moved: Move) {
        let (source, target) = self.cores_of(cores, moved);
        self.on_core[source] -= 1;
        self.on_core[target] += 1;
        let Move { seed, from, to } = moved;
        self.on_osd.entry(from).or_default().remove(&seed);
        self.on_osd.entry(to).or_default().insert(seed);
        self.pgs[seed].osds = self.osds_after(moved);
        self.pgs[seed].has_moved = true;
        self.edited.insert(seed);
    }

    /// Makes the OSD at this position the primary. It must have full primary affinity.
    pub fn set_primary(&mut self, seed: usize, position: usize) {
        self.pgs[seed].first = position;
        self.pgs[seed].primary = position;
        self.edited.insert(seed);
    }

    pub fn changes(&self, step: &Step) -> impl Iterator<Item = (PgId, Exceptions)> {
        self.edited.iter().filter_map(|seed| {
            let pg = PgId { pool: self.id, seed: *seed as u32 };
            let after = self.pgs[*seed].exceptions(&step.map, pg);
            (step.swaps.exceptions(&step.map, pg)? != after).then_some((pg, after))
        })
    }
}

impl Pg {
    fn survey(Step { map, placements, swaps, usage, .. }: &Step, id: PgId) -> Self {
        let is_pinned = swaps.is_pinned(map, id);
        let raw = placements.raw(map, id);
        let mut osds = placements.wanted(map, id);
        let swap = map.pg_upmap.get(&id).filter(|swap| !is_pinned && swap.len() == raw.len());
        let first = swap.and_then(|swap| raw.iter().position(|osd| *osd == swap[0])).unwrap_or(0);
        if first > 0 {
            osds.swap(0, first);
        }
        if !is_pinned && items_between(&raw, &osds).is_none() {
            osds.clone_from(&raw);
        }
        let primary = placements.mapping(map, id).up_primary;
        let primary = osds.iter().position(|osd| *osd == primary).unwrap_or(first);
        // The balancer runs only when all PGs have reported, so a seed is an index.
        let stat = usage.pgs.get(&id.pool).and_then(|stats| stats.get(id.seed as usize));
        let bytes = stat.map_or(0, |stat| replica_bytes(map, stat));
        Self {
            root: map.shard_root_of(id),
            bytes,
            is_pinned,
            osds,
            primary,
            first,
            raw,
            has_moved: false,
        }
    }

    /// Returns the core that serves the replica at this position.
    pub fn core_at(&self, cores: &Cores, position: usize) -> Option<usize> {
        cores.serving(*self.osds.get(position)?, self.root)
    }

    fn exceptions(&self, map: &OsdMap, id: PgId) -> Exceptions {
        Exceptions {
            items: items_between(&self.raw, &self.osds).expect("each move was checked"),
            swap: swapped(map, id, &self.raw, self.first),
        }
    }
}

/// Exceptions that make `wanted` of `raw`. They are carried out one after another, and one whose target is a member at
/// that moment is left out: `None` if there is no order in which all count.
pub fn items_between(raw: &[i32], wanted: &[i32]) -> Option<UpmapItems> {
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
