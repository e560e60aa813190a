//! How many bytes a pool can hold, for `--fill`.

use anyhow::{Context, ensure};
use cli::connect::{ConnectArgs, block_on};
use serde_json::Value;

/// The prefix of the names of the benchmark's objects.
pub const PREFIX: &str = "kermes_bench.";

/// Returns STORED plus MAX AVAIL of `ceph df`, and the number of objects that an earlier run has left.
///
/// A pool with other objects is refused, since adding a share of its capacity to them could fill the cluster.
pub fn of(connect: &ConnectArgs, pool: &str) -> anyhow::Result<(u64, u64)> {
    block_on(async {
        let cluster = connect.connect().await?;
        let (mut listing, mut objects) = (cluster.pool(pool).await?.objects_of_all_namespaces(), 0);
        while let Some(object) = listing.next().await? {
            let name = object.name;
            ensure!(
                name.starts_with(PREFIX),
                "--fill needs a pool of its own, but {pool} holds {name}"
            );
            objects += 1;
        }
        let df = cluster.command(r#"{"prefix": "df", "format": "json"}"#).await?;
        let capacity = capacity(&serde_json::from_slice(&df)?, pool).filter(|bytes| *bytes > 0);
        Ok((
            capacity.with_context(|| format!("`ceph df` reports no space for pool {pool}"))?,
            objects,
        ))
    })
}

/// Returns STORED plus MAX AVAIL of a pool in the output of `ceph df`.
pub fn capacity(df: &Value, pool: &str) -> Option<u64> {
    let stats = &df["pools"].as_array()?.iter().find(|entry| entry["name"] == pool)?["stats"];
    stats["stored"].as_u64()?.checked_add(stats["max_avail"].as_u64()?)
}
