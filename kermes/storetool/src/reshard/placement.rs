//! Which shards hold each PG, and in which shard an OSD will look for it.

use crate::range_of;
use crate::shard::{Mode, Readers, Shard, shard_by};
use anyhow::{Result, bail, ensure};
use maps::OsdMap;
use osd::backend::erasure::CHUNK_POOLS;
use seastore::Superblock;
use std::collections::BTreeMap;
use types::{HObject, PgId, PoolId};

/// The copies of one PG.
pub struct Held {
    /// The number of hash bits that the PG fixes.
    pub bits: u8,
    /// The shards that list the PG. There are two if a move was interrupted after its copy.
    pub shards: Vec<u16>,
}

pub struct Placement {
    /// The last map that the OSD stored.
    map: Option<OsdMap>,
    pgs: BTreeMap<PgId, Held>,
}

impl Placement {
    /// Reads the PGs of all shards, without writing to the device.
    pub fn read(readers: &Readers, sb: Superblock) -> Result<Self> {
        let mut this = Self { map: None, pgs: BTreeMap::new() };
        for index in 0..sb.shards {
            let mut shard = Shard::mount(readers, sb, index, Mode::Look)?;
            if let Some(finding) = shard.outdated().first() {
                bail!("shard {index} is damaged: {finding}");
            }
            if index == 0 {
                this.map = shard.look(osd::boot::stored_map)?;
            }
            for (pg, bits) in shard.store.collections() {
                this.pgs.entry(pg).or_insert(Held { bits, shards: Vec::new() }).shards.push(index);
            }
        }
        Ok(this)
    }

    pub fn pgs(&self) -> impl Iterator<Item = (PgId, &Held)> {
        self.pgs.iter().map(|(pg, held)| (*pg, held))
    }

    /// Returns the shard in which an OSD with this many shards looks for the PG.
    pub fn shard_of(&self, pg: PgId, shards: u16) -> u16 {
        shard_by(self.map.as_ref(), pg, shards)
    }

    /// Returns the shard in which an OSD with this many shards looks for a chunk that is in the shard `source`.
    pub fn shard_of_chunk(&self, chunk: &HObject, source: u16, shards: u16) -> u16 {
        let pool = PoolId(chunk.pool.0 - CHUNK_POOLS.start);
        match self.map.as_ref().and_then(|map| map.pools.get(&pool)) {
            Some(found) => {
                self.shard_of(PgId { pool, seed: found.seed_of_hash(chunk.hash) }, shards)
            }
            // The pool has been deleted, and each shard removes its own chunks.
            None => source % shards,
        }
    }

    /// Refuses a store with chunks of a pool that is newer than the stored map.
    pub fn check_chunks(&self, readers: &Readers, sb: Superblock) -> Result<()> {
        let first_unknown = self.map.as_ref().map_or(0, |map| i64::from(map.pool_max) + 1);
        let [start, end] = [CHUNK_POOLS.start + first_unknown, CHUNK_POOLS.end]
            .map(|pool| HObject::lower_bound(PoolId(pool), 0));
        for index in 0..sb.shards {
            let mut shard = Shard::mount(readers, sb, index, Mode::Look)?;
            ensure!(
                shard.look(|store| store.list(&start, &end, 1))?.is_empty(),
                "the OSD has not stored the map of a new erasure-coded pool; run it once with --cores {} or fewer",
                sb.shards
            );
        }
        Ok(())
    }

    /// Refuses a store whose PGs cannot be moved one by one, or are about to be split or merged across shards.
    pub fn check(&self, sb: Superblock, shards: u16) -> Result<()> {
        let remedy = format!("run the OSD with --cores {} or fewer until that is over", sb.shards);
        let mut ranges: Vec<_> =
            self.pgs().map(|(pg, held)| (range_of(pg, held.bits), pg)).collect();
        ranges.sort();
        for pair in ranges.windows(2) {
            let (((_, end), first), ((start, _), second)) = (&pair[0], &pair[1]);
            ensure!(end <= start, "PGs {first} and {second} are being split or merged; {remedy}");
        }
        for (pg, held) in self.pgs() {
            // Fewer shards keep together whatever is together now.
            let pool = self.map.as_ref().and_then(|map| map.pools.get(&pg.pool));
            let Some(pool) = pool.filter(|_| shards > sb.shards) else { continue };
            let is_settled = pg.seed < pool.pg_num
                && u32::from(held.bits) == pool.split_bits(pg.seed)
                && (pool.pg_num == pool.pg_num_target
                    || pool.pg_num.min(pool.pg_num_target) >= shards.into());
            ensure!(is_settled, "the pool of PG {pg} is changing its number of PGs; {remedy}");
        }
        Ok(())
    }
}
