//! The bytes that exchanges may still add to each OSD and store shard.
//!
//! An OSD keeps the PG that it gives away until the partner has all of it. If both reached the backfillfull ratio meanwhile,
//! each would wait for the other forever. Shards count too, because not all stores share their space between them.

use super::Step;
use super::pool::{Move, Pool};
use crate::pg_stats::{PgStat, PgStats, present};
use maps::OsdMap;
use maps::fullness::{FullRatios, free_at};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::PoolId;

/// The use of space, as the OSDs have reported it.
#[derive(Clone, Default)]
pub struct Usage {
    /// The bytes of each OSD's device.
    pub capacity: BTreeMap<i32, u64>,
    /// The bytes that each OSD can take before it reaches any fullness ratio.
    pub free: BTreeMap<i32, u64>,
    /// The PGs of all pools, in order.
    pub pgs: BTreeMap<PoolId, Vec<Rc<PgStat>>>,
}

impl Usage {
    pub fn reported(map: &OsdMap, stats: &PgStats) -> Self {
        let FullRatios { nearfull, backfillfull, full } = FullRatios::of(map);
        let ratio = nearfull.min(backfillfull).min(full);
        let free = stats.spaces().map(|(osd, space)| {
            (osd as i32, space.available.saturating_sub(free_at(ratio, space.total)))
        });
        let pgs = map.pools.keys().map(|id| (*id, stats.snapshot_of(*id)));
        let capacity = stats.spaces().map(|(osd, space)| (osd as i32, space.total)).collect();
        Self { capacity, free: free.collect(), pgs: pgs.collect() }
    }
}

pub struct Headroom<'a> {
    step: &'a Step,
    /// By OSD ID.
    osds: Vec<Osd>,
}

struct Osd {
    /// The bytes of PGs at which it reaches a ratio.
    limit: u64,
    /// The bytes of the PGs that each store shard has or is to get.
    shards: Vec<u64>,
}

impl<'a> Headroom<'a> {
    /// Counts each PG both where it is and where it is going, also by the moves of this step.
    pub async fn survey(step: &'a Step, pools: &[Pool]) -> Self {
        let Step { map, cores, usage, .. } = step;
        let mut osds = Vec::from_iter((0..map.max_osd() as i32).map(|osd| Osd {
            limit: usage.free.get(&osd).copied().unwrap_or(0),
            shards: vec![0; cores.shard_count(osd)],
        }));
        for (id, stats) in &usage.pgs {
            let pool = pools.iter().find(|pool| pool.id == *id);
            for stat in stats {
                step.examine(2 * stat.up.len()).await;
                let acting = Vec::from_iter(present(&stat.acting).map(|osd| osd.0 as i32));
                let mut members = BTreeSet::from_iter(present(&stat.up).map(|osd| osd.0 as i32));
                let planned = pool.and_then(|pool| pool.pgs.get(stat.pgid.seed as usize));
                members.extend(planned.iter().flat_map(|pg| &pg.osds).chain(&acting));
                let (bytes, root) = (replica_bytes(map, stat), map.shard_root_of(stat.pgid));
                for member in members {
                    let Some(osd) = osds.get_mut(member as usize) else { continue };
                    osd.add(cores.shard(member, root), bytes);
                    if acting.contains(&member) {
                        osd.limit = osd.limit.saturating_add(bytes);
                    }
                }
            }
        }
        Self { step, osds }
    }

    /// Whether the target stays within its limit, and its shard within an equal share of that.
    pub fn allows(&self, pool: &Pool, moved: Move) -> bool {
        let Osd { limit, shards } = &self.osds[moved.to as usize];
        let bytes = pool.pgs[moved.seed].bytes;
        let on_osd = shards.iter().copied().fold(bytes, u64::saturating_add);
        let on_shard = shards[self.shard(pool, moved)].saturating_add(bytes);
        on_osd <= *limit && on_shard <= limit / shards.len() as u64
    }

    pub fn reserve(&mut self, pool: &Pool, moved: Move) {
        let (shard, bytes) = (self.shard(pool, moved), pool.pgs[moved.seed].bytes);
        self.osds[moved.to as usize].add(shard, bytes);
    }

    fn shard(&self, pool: &Pool, moved: Move) -> usize {
        self.step.cores.shard(moved.to, pool.pgs[moved.seed].root)
    }
}

impl Osd {
    fn add(&mut self, shard: usize, bytes: u64) {
        self.shards[shard] = self.shards[shard].saturating_add(bytes);
    }
}

/// Returns the bytes of a PG on each of its OSDs.
pub fn replica_bytes(map: &OsdMap, stat: &PgStat) -> u64 {
    stat.stored_bytes / map.pools[&stat.pgid.pool].data_chunk_count() as u64
}
