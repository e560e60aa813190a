//! Finds the chunks of erasure-coded PGs. They are in no collection, and most OSDs of such a PG have
//! nothing else of it. docs/formats.md#chunks

use super::shard::{Mode, Readers, Shard};
use super::{Range, range_of};
use anyhow::Result;
use maps::OsdMap;
use osd::backend::erasure::{CHUNK_POOLS, chunk_of, chunk_pool};
use seastore::Superblock;
use std::collections::BTreeSet;
use types::{HObject, PgId, PoolId};

/// The last map that the OSD has stored.
pub fn stored_map(readers: &Readers, sb: Superblock) -> Result<Option<OsdMap>> {
    Shard::mount(readers, sb, 0, Mode::Look)?.look(osd::boot::stored_map)
}

/// The chunks of the objects whose hashes end in the lowest `bits` bits of the PG's seed.
pub fn range_of_chunks(pg: PgId, bits: u8) -> Range {
    range_of(PgId { pool: chunk_pool(pg.pool), seed: pg.seed & ((1u64 << bits) - 1) as u32 }, bits)
}

/// The bits of an erasure-coded PG, if `map` has it.
pub fn bits_in(map: Option<&OsdMap>, pg: PgId) -> Option<u8> {
    let pool = map?.pool(pg.pool).filter(|pool| !pool.is_replicated() && pg.seed < pool.pg_num)?;
    Some(pool.split_bits(pg.seed) as u8)
}

/// What a shard has besides its collections.
#[derive(Default)]
pub struct ChunksOnly {
    pub pgs: BTreeSet<PgId>,
    /// Pools with chunks whose PGs are not known, because the stored map does not have them.
    pub unknown_pools: BTreeSet<PoolId>,
}

pub fn chunks_only(shard: &mut Shard<'_>, map: Option<&OsdMap>) -> Result<ChunksOnly> {
    let collections: Vec<(PgId, u8)> = shard.store.collections().collect();
    let [mut from, end] =
        [CHUNK_POOLS.start, CHUNK_POOLS.end].map(|pool| HObject::lower_bound(PoolId(pool), 0));
    let mut found = ChunksOnly::default();
    while let Some(first) = shard.look(|store| store.list(&from, &end, 1))?.pop() {
        let pool = PoolId(first.pool.0 - CHUNK_POOLS.start);
        let mut ranges = collections.iter().map(|(pg, bits)| range_of_chunks(*pg, *bits));
        from = if let Some((_, end)) = ranges.find(|(start, end)| *start <= *first && *first < *end)
        {
            end
        } else if let Some(settings) = map.and_then(|map| map.pool(pool)) {
            let pg = PgId { pool, seed: settings.seed_of_hash(first.hash) };
            found.pgs.insert(pg);
            range_of_chunks(pg, settings.split_bits(pg.seed) as u8).1
        } else {
            found.unknown_pools.insert(pool);
            range_of_chunks(PgId { pool, seed: 0 }, 0).1
        };
    }
    found.pgs.retain(|pg| collections.iter().all(|(held, _)| held != pg));
    Ok(found)
}

pub fn is_chunk(object: &HObject) -> bool {
    chunk_of(object).is_some()
}

#[cfg(test)]
mod tests;
