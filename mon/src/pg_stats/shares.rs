//! How many PGs of each pool the map places on each OSD, as their primaries have reported.

use super::counts::Counts;
use super::{PgStat, present};
use types::{OsdId, PoolId};

#[derive(Debug, Default)]
pub struct Shares {
    by_pool: Counts<(PoolId, OsdId)>,
    by_osd: Counts<OsdId>,
}

impl Shares {
    /// The report of one PG of `pool` changes.
    pub fn replace(&mut self, pool: PoolId, old: Option<&PgStat>, new: Option<&PgStat>) {
        let [old, new] = [old, new].map(|stat| stat.map_or(&[][..], |stat| &stat.up));
        if old == new {
            return;
        }
        for osd in present(new) {
            self.by_pool.add((pool, osd));
            self.by_osd.add(osd);
        }
        for osd in present(old) {
            self.by_pool.remove((pool, osd));
            self.by_osd.remove(osd);
        }
    }

    /// The number of PGs of all pools on an OSD.
    pub fn on(&self, osd: OsdId) -> u64 {
        self.by_osd.get(&osd).copied().unwrap_or(0).into()
    }

    /// Each OSD that has PGs of `pool`, with their number.
    pub fn of(&self, pool: PoolId) -> impl Iterator<Item = (OsdId, u32)> {
        let all = self.by_pool.range((pool, OsdId(0))..=(pool, OsdId(u32::MAX)));
        all.map(|((_, osd), count)| (*osd, *count))
    }
}
