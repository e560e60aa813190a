//! How many PGs of each pool the map places on each OSD, as their primaries have reported.

use super::{PgStat, present};
use std::collections::BTreeMap;
use types::{OsdId, PoolId};

#[derive(Debug, Default)]
pub struct Shares(BTreeMap<(PoolId, OsdId), u32>);

impl Shares {
    /// The report of one PG of `pool` changes.
    pub fn replace(&mut self, pool: PoolId, old: Option<&PgStat>, new: Option<&PgStat>) {
        let [old, new] = [old, new].map(|stat| stat.map_or(&[][..], |stat| &stat.up));
        if old == new {
            return;
        }
        for osd in present(new) {
            *self.0.entry((pool, osd)).or_default() += 1;
        }
        for osd in present(old) {
            match self.0.get_mut(&(pool, osd)) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.0.remove(&(pool, osd))),
            }
        }
    }

    /// Each OSD that has PGs of `pool`, with their number.
    pub fn of(&self, pool: PoolId) -> impl Iterator<Item = (OsdId, u32)> {
        let all = self.0.range((pool, OsdId(0))..=(pool, OsdId(u32::MAX)));
        all.map(|((_, osd), count)| (*osd, *count))
    }
}
