//! The reported PGs by state, by primary and by their last scrubs, kept up with each report.
//!
//! Health is looked at every second, and a walk over a million PGs holds up changes of the map for half of one.

use super::counts::Counts;
use super::{PgStat, pg_state};
use maps::OsdMap;
use std::collections::{BTreeMap, BTreeSet};
use types::{OsdId, PgId, PoolId};

#[derive(Debug, Default)]
pub struct Index {
    by_primary_and_state: BTreeMap<(Option<OsdId>, u64), BTreeSet<PgId>>,
    by_pool_and_state: Counts<(PoolId, u64)>,
    /// By the second of the last light scrub, and of the last deep one, where that is known.
    pub scrubbed: [BTreeSet<(u32, PgId)>; 2],
}

/// What the index has of a PG.
fn keys(stat: &PgStat) -> ((Option<OsdId>, u64), [u32; 2]) {
    ((stat.acting_primary, stat.state), [stat.scrubbed.light.1.sec, stat.scrubbed.deep.1.sec])
}

impl Index {
    pub(super) fn replace(&mut self, pg: PgId, old: Option<&PgStat>, new: Option<&PgStat>) {
        let (old, new) = (old.map(keys), new.map(keys));
        if old == new {
            return;
        }
        if let Some((group, times)) = old {
            let pgs = self.by_primary_and_state.entry(group).or_default();
            pgs.remove(&pg);
            self.by_pool_and_state.remove((pg.pool, group.1));
            if pgs.is_empty() {
                self.by_primary_and_state.remove(&group);
            }
            for (pgs, at) in self.scrubbed.iter_mut().zip(times) {
                pgs.remove(&(at, pg));
            }
        }
        if let Some((group, times)) = new {
            self.by_primary_and_state.entry(group).or_default().insert(pg);
            self.by_pool_and_state.add((pg.pool, group.1));
            for (pgs, at) in self.scrubbed.iter_mut().zip(times).filter(|(_, at)| *at > 0) {
                pgs.insert((at, pg));
            }
        }
    }

    /// Groups of PGs with one state. It has `stale` added where their primary is gone.
    pub(super) fn groups(&self, map: &OsdMap) -> impl Iterator<Item = (u64, &BTreeSet<PgId>)> {
        self.by_primary_and_state.iter().map(|((primary, state), pgs)| {
            let is_there = primary.is_some_and(|osd| map.is_up(osd));
            (if is_there { *state } else { state | pg_state::STALE }, pgs)
        })
    }

    /// The number of PGs of each pool in each state, with `stale` added as in [`Index::groups`].
    pub(super) fn by_pool_and_state(&self, map: &OsdMap) -> Counts<(PoolId, u64)> {
        let mut counts = self.by_pool_and_state.clone();
        for ((primary, state), pgs) in &self.by_primary_and_state {
            if !primary.is_some_and(|osd| map.is_up(osd)) {
                for pg in pgs {
                    counts.remove((pg.pool, *state));
                    counts.add((pg.pool, state | pg_state::STALE));
                }
            }
        }
        counts
    }

    pub fn led_by(&self, osd: OsdId) -> impl Iterator<Item = &PgId> {
        self.by_primary_and_state
            .range((Some(osd), 0)..=(Some(osd), u64::MAX))
            .flat_map(|(_, pgs)| pgs)
    }
}
