//! From an object to its PG, and from a PG to the OSDs that hold it (Ceph doc/architecture.rst and
//! doc/dev/placement-group.rst).
//!
//! ```text
//! object -> hash -> PG seed -> placement seed -> CRUSH (raw) -> pg_upmap, pg_upmap_items
//!        -> without dead OSDs (up) -> primary affinity -> pg_temp, primary_temp (acting)
//! ```

use crate::osd_map::{AFFINITY_DEFAULT, OSD_NONE, OsdMap, WEIGHT_OUT};
use crate::pg_temp::{PgTemp, SEPARATOR};
use crate::pool::{PgPool, pool_flags};
use crush::hash::hash2;
use crush::{Op, Scratch};
use types::hash::{pg_mask, stable_mod};
use types::{ObjectLocator, OsdId, PgId, PoolId};

/// Where a PG lies. Sets hold OSD ids, best first; in erasure-coded pools the place in the set is the
/// chunk and [`OSD_NONE`] a hole. A primary is -1 when there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mapping {
    /// Those that should serve the PG.
    pub up: Vec<i32>,
    pub up_primary: i32,
    /// Those that serve it now.
    pub acting: Vec<i32>,
    pub acting_primary: i32,
    /// Those that take the place of `up` while the PG is held ([`crate::PgTemp`]), and otherwise none.
    pub held: Vec<i32>,
}

impl Default for Mapping {
    fn default() -> Self {
        Self {
            up: Vec::new(),
            up_primary: -1,
            acting: Vec::new(),
            acting_primary: -1,
            held: Vec::new(),
        }
    }
}

impl Mapping {
    pub fn primary(&self) -> Option<OsdId> {
        u32::try_from(self.acting_primary).ok().map(OsdId)
    }

    /// The OSDs that keep the PG, and serve it once they are up to date: the held set, or else the up set.
    pub fn keepers(&self) -> &[i32] {
        if self.held.is_empty() { &self.up } else { &self.held }
    }
    /// Every OSD that the map names for the PG. One may come several times.
    pub fn named_osds(&self) -> impl Iterator<Item = OsdId> + '_ {
        let all = self.acting.iter().chain(&self.up).chain(&self.held);
        all.filter(|osd| is_osd(**osd)).map(|osd| OsdId(*osd as u32))
    }

    /// The acting OSDs without holes.
    pub fn acting_osds(&self) -> impl Iterator<Item = OsdId> + '_ {
        self.acting.iter().filter(|osd| is_osd(**osd)).map(|osd| OsdId(*osd as u32))
    }
    /// The OSDs that CRUSH names and that are up, without holes.
    pub fn up_osds(&self) -> impl Iterator<Item = OsdId> + '_ {
        self.up.iter().filter(|osd| is_osd(**osd)).map(|osd| OsdId(*osd as u32))
    }
}

/// Why an object has no PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    #[error("pool {0} does not exist")]
    NoSuchPool(PoolId),
}

fn is_osd(osd: i32) -> bool {
    osd >= 0 && osd != OSD_NONE
}

/// The first that is no hole.
fn first_osd(osds: &[i32]) -> i32 {
    osds.iter().copied().find(|osd| *osd != OSD_NONE).unwrap_or(-1)
}

impl PgPool {
    /// Everything that CRUSH's choices for the pool's PGs depend on, apart from the CRUSH map and the weights.
    pub fn placement_shape(&self) -> [u32; 6] {
        let hashes_pool = self.has_flag(pool_flags::HASHPSPOOL).into();
        let (size, rule) = (self.size.into(), self.crush_rule.into());
        [self.pg_num, self.pgp_num, size, rule, self.kind as u32, hashes_pool]
    }

    /// What CRUSH is asked to place for a PG: PGs with equal seed modulo pgp_num together, pools
    /// apart from each other.
    pub fn placement_seed(&self, pg: PgId) -> u32 {
        let seed = stable_mod(pg.seed, self.pgp_num, pg_mask(self.pgp_num));
        let pool = pg.pool.0 as u32;
        if self.has_flag(pool_flags::HASHPSPOOL) {
            hash2(seed, pool)
        } else {
            seed.wrapping_add(pool)
        }
    }
}

impl OsdMap {
    /// The PG that holds object `name`.
    pub fn object_to_pg(&self, at: &ObjectLocator, name: &str) -> Result<PgId, PlacementError> {
        let raw = self.object_to_raw_pg(at, name)?;
        Ok(self.fold_pg(raw))
    }

    /// The object's pool and full 32-bit hash, as requests carry it.
    pub fn object_to_raw_pg(&self, at: &ObjectLocator, name: &str) -> Result<PgId, PlacementError> {
        if !self.pools.contains_key(&at.pool) {
            return Err(PlacementError::NoSuchPool(at.pool));
        }
        Ok(PgId { pool: at.pool, seed: at.hash_of(name) })
    }

    /// Folds a full hash into a PG of the pool. Unchanged if the pool does not exist.
    pub fn fold_pg(&self, raw: PgId) -> PgId {
        match self.pools.get(&raw.pool) {
            Some(pool) => PgId { seed: pool.seed_of_hash(raw.seed), ..raw },
            None => raw,
        }
    }

    /// Whether an object with this placement hash is in `pg`.
    pub fn pg_holds(&self, pg: PgId, hash: u32) -> bool {
        self.pools.get(&pg.pool).is_some_and(|pool| pool.seed_of_hash(hash) == pg.seed)
    }

    /// The PG whose store shard `pg` has in every OSD ([`crate::PgPool::shard_root_seed`]).
    pub fn shard_root_of(&self, pg: PgId) -> PgId {
        self.pools
            .get(&pg.pool)
            .map_or(pg, |pool| PgId { seed: pool.shard_root_seed(pg.seed), ..pg })
    }

    /// Where `pg` lies. Empty for a pool or PG that does not exist.
    pub fn pg_to_up_acting(&self, pg: PgId) -> Mapping {
        self.pg_to_up_acting_with(pg, &mut Scratch::new())
    }

    /// As [`OsdMap::pg_to_up_acting`], with buffers that serve many calls.
    pub fn pg_to_up_acting_with(&self, pg: PgId, scratch: &mut Scratch) -> Mapping {
        self.raw_to_up_acting(pg, self.pg_to_raw(pg, scratch))
    }

    /// As [`OsdMap::pg_to_up_acting`], for a caller that has the result of [`OsdMap::pg_to_raw`].
    pub fn raw_to_up_acting(&self, pg: PgId, raw: Vec<i32>) -> Mapping {
        let Some(pool) = self.pools.get(&pg.pool) else { return Mapping::default() };
        if pg.seed >= pool.pg_num {
            return Mapping::default();
        }
        let (up, up_primary) = self.up_set(pool, pg, raw);
        let (mut acting, mut held) = self.temporary(pool, pg);
        let temp_primary = self.primary_temp.get(&pg).copied();
        let mut acting_primary = temp_primary.unwrap_or_else(|| first_osd(&acting));
        if acting.is_empty() {
            acting.clone_from(&up);
            if acting_primary == -1 {
                acting_primary = up_primary;
            }
        }
        if pool.can_shift_osds() && !held.is_empty() {
            // A leader of an earlier release does not keep the held set up to date.
            let spares = held.iter().filter(|osd| !up.contains(osd));
            held = up.iter().chain(spares).copied().take(pool.size.into()).collect();
        }
        Mapping { up, up_primary, acting, acting_primary, held }
    }

    /// What CRUSH alone says, without OSDs that do not exist.
    pub fn pg_to_raw(&self, pg: PgId, scratch: &mut Scratch) -> Vec<i32> {
        match self.pools.get(&pg.pool) {
            Some(pool) => self.raw_set(pool, pg, scratch),
            None => Vec::new(),
        }
    }

    /// Where `pg` belongs while all its OSDs are up: what CRUSH says, and exceptions after it.
    pub fn pg_to_wanted(&self, pg: PgId, scratch: &mut Scratch) -> Vec<i32> {
        let mut osds = self.pg_to_raw(pg, scratch);
        self.apply_upmap(pg, &mut osds);
        osds
    }

    fn up_set(&self, pool: &PgPool, pg: PgId, mut osds: Vec<i32>) -> (Vec<i32>, i32) {
        let placement_seed = pool.placement_seed(pg);
        self.apply_upmap(pg, &mut osds);
        self.drop_osds(pool, &mut osds, |osd| self.is_down(osd));
        let primary = self.apply_primary_affinity(pool, placement_seed, &mut osds);
        (osds, primary)
    }

    fn raw_set(&self, pool: &PgPool, pg: PgId, scratch: &mut Scratch) -> Vec<i32> {
        let mut osds = self.run_crush(pool, pg, &self.weight, scratch).to_vec();
        self.drop_osds(pool, &mut osds, |osd| !self.exists(osd));
        osds
    }

    fn rule_of(&self, pool: &PgPool) -> Option<u32> {
        self.crush.find_rule(pool.crush_rule as u32, pool.kind as u32, pool.size as u32)
    }

    /// The devices that CRUSH chooses for a PG of `pool`, with `weights` in place of [`OsdMap::weight`].
    pub fn run_crush<'s>(
        &self,
        pool: &PgPool,
        pg: PgId,
        weights: &[u32],
        scratch: &'s mut Scratch,
    ) -> &'s [i32] {
        let Some(rule) = self.rule_of(pool) else { return &[] };
        let args = self.crush.choose_args_for(pg.pool.0);
        self.crush.do_rule(rule, pool.placement_seed(pg), pool.size.into(), weights, args, scratch)
    }

    /// Whether the pool's rule may choose devices that its result has no room for. Their weights can affect the others.
    pub fn may_discard_choices(&self, pool: &PgPool) -> bool {
        let rule = self.rule_of(pool).and_then(|id| self.crush.rule(id));
        rule.is_some_and(|rule| rule.steps.iter().filter(|step| step.op == Op::Emit).count() > 1)
    }

    /// Takes OSDs out: the others move up (replicated), or a hole stays (erasure).
    fn drop_osds(&self, pool: &PgPool, osds: &mut Vec<i32>, gone: impl Fn(OsdId) -> bool) {
        let gone = |osd: i32| !is_osd(osd) || gone(OsdId(osd as u32));
        if pool.can_shift_osds() {
            osds.retain(|osd| !gone(*osd));
        } else {
            for osd in osds {
                if gone(*osd) {
                    *osd = OSD_NONE;
                }
            }
        }
    }

    /// Known to the map and out, as opposed to in or unknown.
    fn is_marked_out(&self, osd: i32) -> bool {
        is_osd(osd) && self.weight.get(osd as usize) == Some(&WEIGHT_OUT)
    }

    /// Turns the result of [`OsdMap::pg_to_raw`] into that of [`OsdMap::pg_to_wanted`].
    pub fn apply_upmap(&self, pg: PgId, osds: &mut Vec<i32>) {
        if let Some(explicit) = self.pg_upmap.get(&pg) {
            // With a target out, the whole exception counts for nothing, items included.
            if explicit.iter().any(|osd| self.is_marked_out(*osd)) {
                return;
            }
            osds.clone_from(explicit);
        }
        for (from, to) in self.pg_upmap_items.get(&pg).into_iter().flatten() {
            if osds.contains(to) || self.is_marked_out(*to) {
                continue;
            }
            if let Some(place) = osds.iter_mut().find(|osd| *osd == from) {
                *place = *to;
            }
        }
    }

    /// The primary of an up set. In replicated pools it also moves to the front.
    fn apply_primary_affinity(&self, pool: &PgPool, seed: u32, osds: &mut [i32]) -> i32 {
        let default = osds.iter().filter(|osd| is_osd(**osd));
        if default.clone().all(|osd| self.affinity_of(OsdId(*osd as u32)) == AFFINITY_DEFAULT) {
            return first_osd(osds);
        }
        // Each OSD refuses a share of PGs; who refuses is kept in case all do.
        let mut chosen = None;
        for (at, osd) in osds.iter().enumerate().filter(|(_, osd)| is_osd(**osd)) {
            let affinity = self.affinity_of(OsdId(*osd as u32));
            let refuses = affinity < AFFINITY_DEFAULT && hash2(seed, *osd as u32) >> 16 >= affinity;
            if !refuses {
                chosen = Some(at);
                break;
            }
            chosen = chosen.or(Some(at));
        }
        let Some(at) = chosen else { return -1 };
        let primary = osds[at];
        if pool.can_shift_osds() {
            osds[..=at].rotate_right(1);
        }
        primary
    }

    /// The acting set and the held set that `pg_temp` gives. Each is empty if it gives none.
    fn temporary(&self, pool: &PgPool, pg: PgId) -> (Vec<i32>, Vec<i32>) {
        let temp = self.pg_temp_of(pg);
        let [serving, held] = [temp.serving, temp.held].map(|set| {
            let mut osds = set.to_vec();
            self.drop_osds(pool, &mut osds, |osd| self.is_down(osd));
            osds
        });
        let is_held_set = !held.is_empty() && {
            let osds = serving.iter().copied().filter(|osd| is_osd(*osd));
            first_osd(&serving) == -1 || osds.eq(pool.log_osds(&held))
        };
        (if is_held_set { held.clone() } else { serving }, held)
    }

    pub fn pg_temp_of(&self, pg: PgId) -> PgTemp<'_> {
        self.pg_temp.get(&pg).map(|entry| PgTemp::decode(entry)).unwrap_or_default()
    }

    /// Replaces the entry of a PG. An empty serving set stands for the held set, or for the up set without one.
    pub fn set_pg_temp(&mut self, pg: PgId, PgTemp { serving, held }: PgTemp<'_>) {
        let mut entry = serving.to_vec();
        if let Some(pool) = self.pool(pg.pool).filter(|_| !held.is_empty()) {
            if serving.is_empty() {
                entry.extend(pool.log_osds(held));
            }
            entry.push(SEPARATOR);
            entry.extend(held);
        }
        if entry.is_empty() {
            self.pg_temp.remove(&pg);
        } else {
            self.pg_temp.insert(pg, entry);
        }
    }

    /// Where `pg` is kept while all its OSDs are up: on its held set, or else where CRUSH and the upmaps put it.
    pub fn pg_to_keepers(&self, pg: PgId, scratch: &mut Scratch) -> Vec<i32> {
        match self.pg_temp_of(pg).held {
            [] => self.pg_to_wanted(pg, scratch),
            held => held.to_vec(),
        }
    }

    /// Gives each OSD the ID of its failure domain in a pool. An OSD that the rule cannot choose is its own domain.
    pub fn failure_domains(&self, pool: &PgPool) -> impl Fn(i32) -> i32 + use<> {
        let rule = self.crush.rule(pool.crush_rule.into());
        let places = rule.map(|rule| crush::places::places(&self.crush, rule)).unwrap_or_default();
        move |osd| places.get(&osd).map_or(osd, |place| place.domain)
    }
}
