//! The entries of `pg_temp`, which place a PG elsewhere than on its up set. docs/design/0008-failover.md#draining
//!
//! An entry names up to two sets. The *serving* set has the PG's log, while other OSDs are recovered or backfilled. The
//! *held* set takes the place of the up set, while that is missing OSDs or chunks that the PG has elsewhere.
//!
//! Ceph's clients read both as one acting set. They find the primary at its start, and resend their requests when
//! either set changes, as an OSD expects when it starts a new interval.

use crate::{OSD_NONE, OsdMap, PgPool, Scratch};
use types::PgId;

/// Ends the serving set if a held set follows. Clients skip it, as they skip any OSD that does not exist.
const SEPARATOR: i32 = -2;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PgTemp<'a> {
    /// Empty if the map has no entry.
    pub serving: &'a [i32],
    /// Empty if the PG is not held. In an erasure-coded pool it has an OSD or a hole for each position.
    pub held: &'a [i32],
}

impl<'a> PgTemp<'a> {
    pub fn decode(entry: &'a [i32]) -> Self {
        match entry.iter().position(|osd| *osd == SEPARATOR) {
            Some(at) => Self { serving: &entry[..at], held: &entry[at + 1..] },
            None => Self { serving: entry, held: &[] },
        }
    }

    /// The serving set if it was chosen by the primary, or nothing if it only repeats the held set.
    pub fn chosen(self, pool: &PgPool) -> &'a [i32] {
        if pool.log_osds(self.held).eq(self.serving.iter().copied()) { &[] } else { self.serving }
    }

    /// The one set that commands show, as Ceph would have it.
    pub fn shown(self, pool: Option<&PgPool>) -> &'a [i32] {
        match pool {
            Some(pool) if !pool.is_replicated() && self.chosen(pool).is_empty() => self.held,
            _ => self.serving,
        }
    }
}

impl PgPool {
    /// How many OSDs of a PG have its log: all replicas, or the first m + 1 positions.
    pub fn log_size(&self) -> usize {
        self.erasure_shape().map_or(self.size.into(), |(_, m)| m + 1)
    }

    /// The OSDs of `set` that have the log, without holes.
    pub fn log_osds<'a>(&self, set: &'a [i32]) -> impl Iterator<Item = i32> + use<'a> {
        set.iter().take(self.log_size()).copied().filter(|osd| *osd != OSD_NONE)
    }
}

impl OsdMap {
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
    pub fn pg_to_home(&self, pg: PgId, scratch: &mut Scratch) -> Vec<i32> {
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
