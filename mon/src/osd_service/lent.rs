//! PGs that others serve than those whom the map names (`pg_temp`), as their primaries ask for it.
//!
//! Each change of who serves stops the clients of a PG for a moment. Where clients wait for the change it is
//! made at once. Where members are to join others who serve, it can wait: the members of all PGs join
//! together, and clients are stopped once and not once for each PG.

use super::{OsdService, holds};
use maps::{OsdMap, PgTemp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::time::Now;
use types::{Instant, OsdId, PgId};

/// How long members that could join wait for those of other PGs.
const WAIT: Duration = Duration::from_secs(8);
/// The time that the request for one PG takes.
const PER_PG: Duration = Duration::from_micros(15);

/// PGs that members could join now, with who serves then; an empty list stands for those whom the map
/// names. Their primaries ask again all the time, so that a monitor may forget it.
#[derive(Debug, Default)]
pub struct Joins {
    wanted: BTreeMap<PgId, Vec<i32>>,
    /// When the first of them came.
    since: Instant,
}

impl OsdService {
    /// An OSD asks for other acting sets while members are filled; an empty one, or the one that the map
    /// names anyway, gives the PG back. A list with all positions of an erasure-coded PG hands those over.
    pub fn on_pg_temp(&mut self, now: Now, from: OsdId, wanted: &BTreeMap<PgId, Vec<i32>>) {
        if !self.view().is_up(from) {
            return;
        }
        self.placements.budget().charge(PER_PG, wanted.len());
        let mut urgent = BTreeMap::new();
        for (pg, osds) in wanted {
            if self.view().erasure_shape(pg.pool).is_some_and(|(_, m)| osds.len() > m + 1) {
                self.hand_over(*pg, from, osds);
                continue;
            }
            if !self.is_served_by_part_of(*pg, osds) {
                self.joins.wanted.remove(pg);
                urgent.insert(*pg, osds.clone());
                continue;
            }
            if self.joins.wanted.is_empty() {
                self.joins.since = now.mono;
            }
            self.joins.wanted.insert(*pg, osds.clone());
        }
        self.lend(urgent);
        self.let_join(now);
    }

    /// Gives positions of a held PG to the OSDs that have got their chunks. The log stays until those have it too.
    fn hand_over(&mut self, pg: PgId, from: OsdId, destinations: &[i32]) {
        let Some(held) = holds::hand_over(self.view(), pg, from, destinations) else { return };
        let serving = self.view().pg_temp_of(pg).serving.to_vec();
        self.joins.wanted.remove(&pg);
        self.set_pg_temp(pg, PgTemp { serving: &serving, held: &held });
    }

    /// Whether the PG serves with some of these, and all who serve it stay.
    fn is_served_by_part_of(&self, pg: PgId, osds: &[i32]) -> bool {
        let map = self.view();
        let Some(pool) = map.pools.get(&pg.pool).filter(|pool| pg.seed < pool.pg_num) else {
            return false;
        };
        let now = self.placer().mapping(pg);
        let keepers: Vec<i32> = pool.log_osds(now.keepers()).collect();
        let then = if osds.is_empty() { &keepers } else { osds };
        // The serving set of an erasure-coded PG has only the OSDs of its log.
        (pool.is_replicated() || is_lent(map, pg))
            && now.acting_osds().count() + pool.data_chunk_count() > usize::from(pool.min_size)
            && now.acting_osds().all(|osd| then.contains(&(osd.0 as i32)))
    }

    /// Lets members join when all PGs that others serve are ready for it, or have had time to be.
    pub(super) fn let_join(&mut self, now: Now) {
        let Joins { wanted, since } = &self.joins;
        let map = self.view();
        let all = map.pg_temp.keys().all(|pg| wanted.contains_key(pg) || !is_lent(map, *pg));
        if !wanted.is_empty() && (all || now.mono >= *since + WAIT) {
            let wanted = std::mem::take(&mut self.joins.wanted);
            self.lend(wanted);
        }
    }

    /// Who is up or down has changed: what could be joined may be served by others now.
    pub(super) fn forget_joins(&mut self) {
        self.joins.wanted.clear();
    }

    fn lend(&mut self, wanted: BTreeMap<PgId, Vec<i32>>) {
        let (map, placer) = (self.view(), self.placer());
        let is_up = |o: &i32| u32::try_from(*o).is_ok_and(|o| map.is_up(OsdId(o)));
        let change: Vec<_> = wanted
            .into_iter()
            .filter(|(pg, osds)| {
                let pool = map.pools.get(&pg.pool);
                pool.is_some_and(|pool| pg.seed < pool.pg_num && osds.len() <= pool.size as usize)
                    && osds.iter().all(is_up)
            })
            .map(|(pg, osds)| match placer.mapping(pg).keepers() == osds {
                true => (pg, Vec::new()),
                false => (pg, osds),
            })
            .filter(|(pg, osds)| {
                let temp = map.pg_temp_of(*pg);
                temp.serving != osds && temp.chosen(&map.pools[&pg.pool]) != osds
            })
            .collect();
        for (pg, serving) in change {
            let held = self.view().pg_temp_of(pg).held.to_vec();
            self.set_pg_temp(pg, PgTemp { serving: &serving, held: &held });
        }
    }

    fn set_pg_temp(&mut self, pg: PgId, temp: PgTemp<'_>) {
        let epoch = self.next_epoch();
        self.edit().set_pg_temp(pg, temp);
        // The new primary would ask for this first, and its clients would wait meanwhile. If it never
        // serves, a later primary may wait for one of these OSDs without need, and forgets none that counts.
        let primary = self.placer().mapping(pg).acting_primary;
        let map = self.edit();
        if let Some(info) = usize::try_from(primary).ok().and_then(|o| map.info.get_mut(o)) {
            info.up_thru = info.up_thru.max(epoch);
        }
    }

    /// Removes pg_temp entries of pools that are gone, of OSDs that are all down, and those that equal the
    /// up set. Those of held PGs are kept up to date with each epoch, and a backlog of them or of upmaps gets one now.
    pub(super) fn forget_useless_temps(&mut self) {
        if self.holds.has_backlog() || self.upmaps.has_backlog(&self.map) {
            self.edit();
        }
        let (map, placer) = (self.view(), self.placer());
        let alive = |o: &i32| u32::try_from(*o).is_ok_and(|o| map.is_up(OsdId(o)));
        let useless: BTreeSet<PgId> = map
            .pg_temp
            .iter()
            .filter(|(_, entry)| PgTemp::decode(entry).held.is_empty())
            .filter(|(pg, osds)| {
                let Some(pool) = map.pools.get(&pg.pool) else { return true };
                let up = placer.mapping(**pg).up;
                // An erasure-coded PG's primary takes this for no entry, and never gives it back.
                let is_log_of_up = pool.log_osds(&up).eq(osds.iter().copied());
                !osds.iter().any(alive) || up == **osds || is_log_of_up
            })
            .map(|(pg, _)| *pg)
            .collect();
        for pg in useless {
            self.edit().pg_temp.remove(&pg);
        }
    }
}

/// Whether the primary of a PG has chosen its serving set.
fn is_lent(map: &OsdMap, pg: PgId) -> bool {
    map.pool(pg.pool).is_some_and(|pool| !map.pg_temp_of(pg).chosen(pool).is_empty())
}
