//! Turns Ceph's options and hints for compression into a store's policy. docs/compression.md

use crate::backend::erasure::{CHUNK_POOLS, chunk_pool};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use maps::pool::PoolOption;
use maps::{OsdMap, PgPool, pool_options};
use messenger::messages::compressed::{CompressedBytes, CompressedPools};
use messenger::messages::op::alloc_hint::{COMPRESSIBLE, INCOMPRESSIBLE};
use seastore::Store;
use seastore::compression::{Algorithm, Hint, HintXattr, Mode, Policy, PoolPolicy};
use types::PoolId;
use types::enc::Reader;
use types::node::BLOCK_SIZE;
use types::options::Settings;

const HINTS: HintXattr = HintXattr { name: INFO_XATTR, decode: hint_of };

fn hint_of(info: &[u8]) -> Hint {
    match Reader::new(info).get::<ObjectInfo>().map_or(0, |info| info.alloc_hint_flags) {
        flags if flags & INCOMPRESSIBLE != 0 => Hint::Incompressible,
        flags if flags & COMPRESSIBLE != 0 => Hint::Compressible,
        _ => Hint::None,
    }
}

/// What the stores of an OSD compress. That is nothing while it may have to go back to the
/// previous release.
pub fn policy(map: &OsdMap, settings: &Settings) -> Policy {
    let mut policy = Policy { hints: Some(HINTS), ..Policy::default() };
    for (id, pool) in map.pools.iter().filter(|_| map.all_run_this_release()) {
        let Some(of_pool) = pool_policy(pool, settings) else { continue };
        policy.pools.insert(*id, of_pool);
        policy.pools.extend((!pool.is_replicated()).then(|| (chunk_pool(*id), of_pool)));
    }
    policy
}

/// Each option that a pool lacks comes from the OSD's `bluestore_*` option of the same name.
fn pool_policy(pool: &PgPool, settings: &Settings) -> Option<PoolPolicy> {
    let default = |name: &str| settings.get(&format!("bluestore_{name}"));
    let text = |name| match pool_options::value(&pool.options, name) {
        Some(PoolOption::Text(text)) => Some(text.as_str()),
        _ => default(name),
    };

    let mode = match text("compression_mode")? {
        "passive" => Mode::Passive,
        "aggressive" => Mode::Aggressive,
        "force" => Mode::Force,
        _ => return None,
    };
    let algorithm = algorithm_named(text("compression_algorithm")?)?;
    let required_ratio = match pool_options::value(&pool.options, "compression_required_ratio") {
        Some(PoolOption::Float(ratio)) => *ratio,
        _ => default("compression_required_ratio")?.parse().ok()?,
    };
    Some(PoolPolicy { mode, algorithm, required_ratio })
}

/// The algorithm that stands for one of Ceph's.
pub fn algorithm_named(name: &str) -> Option<Algorithm> {
    match pool_options::nearest_algorithm(name) {
        "lz4" => Some(Algorithm::Lz4),
        "zstd" => Some(Algorithm::Zstd),
        _ => None,
    }
}

/// The compressed data of some stores. Chunks count for their pool.
pub fn compressed_in<'a>(stores: impl Iterator<Item = &'a Store>) -> CompressedPools {
    let mut pools = CompressedPools::default();
    for (PoolId(id), of_pool) in stores.flat_map(Store::compressed) {
        let pool = PoolId(if CHUNK_POOLS.contains(&id) { id - CHUNK_POOLS.start } else { id });
        let [original, allocated] =
            [of_pool.original_blocks, of_pool.allocated_blocks].map(|it| it * BLOCK_SIZE as u64);
        pools.add(pool, CompressedBytes { original, allocated });
    }
    pools
}
