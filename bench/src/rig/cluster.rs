//! The cluster that a rig's suite runs on: whether it may be filled, and how the report describes it.

use crate::rados::capacity::capacity;
use crate::rados::osds::Osds;
use anyhow::{Context, bail};
use cli::connect::{Cluster, ConnectArgs, block_on};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// In a balanced pool with enough PGs, no core leads more than this multiple of the mean.
const BALANCED_PEAK: f64 = 1.25;

/// A cluster with an empty pool.
pub struct Target {
    pub fsid: String,
    pub pool: types::PoolId,
    /// The bytes that the pool can store.
    pub capacity: u64,
    pub osds: Osds,
    pub roster: Roster,
    /// The cluster and the pool in words, without names or addresses.
    pub description: String,
}

impl Target {
    /// Refuses a pool that holds any object. If the pool is to be filled, it refuses objects in other pools too,
    /// because their clients would share full devices.
    pub fn inspect(connect: &ConnectArgs, name: &str, fills: bool) -> anyhow::Result<Self> {
        block_on(async {
            let cluster = connect.connect().await?;
            let pool = cluster.pool(name).await?;
            if let Some(object) = pool.objects_of_all_namespaces().next().await? {
                bail!("the suite needs an empty pool, but {name} holds {}", object.name);
            }
            let df = query(&cluster, "df").await?;
            if let Some(other) = other_pool_in_use(&df, name).filter(|_| fills) {
                bail!(
                    "--fill would fill the cluster, but pool {other} holds data; give --size instead"
                );
            }
            let capacity = capacity(&df, name).filter(|bytes| *bytes > 0);
            let id = pool.id();
            let facts = cluster.look(move |map| {
                let (map, pool) = (map?, map?.pool(id)?);
                let kind = if pool.is_replicated() { "a replicated" } else { "an erasure-coded" };
                let words = format!("{kind} pool of size {} with {} PGs", pool.size, pool.pg_num);
                Some((map.fsid.to_string(), Osds::find(map, None), pool.pg_num, words))
            });
            let (fsid, osds, pg_num, pool) =
                facts.await?.with_context(|| format!("pool {name} has been removed"))?;
            let (health, versions) =
                (query(&cluster, "health").await?, query(&cluster, "versions").await?);
            let status = health["status"].as_str().unwrap_or("unknown");
            let health = [vec![status], keys(&health["checks"])].concat().join(", ");
            // Ceph and earlier releases do not have this command.
            let cores = send(&cluster, json!({ "prefix": "osd cores", "pool": name })).await;
            let balance = cores.ok().and_then(|cores| balance(&cores, pg_num)).unwrap_or_default();
            Ok(Self {
                fsid,
                pool: id,
                capacity: capacity
                    .with_context(|| format!("`ceph df` reports no space for pool {name}"))?,
                description: format!(
                    "{} OSDs of {}, and {pool}. At the start its health was {health}.{balance}",
                    osds.up,
                    keys(&versions["osd"]).join(" and ")
                ),
                osds,
                roster: Roster::of(&query(&cluster, "osd dump").await?),
            })
        })
    }
}

/// Which OSDs serve, since when, and with which weight. Results of different rosters cannot be
/// compared.
#[derive(Debug, Clone, PartialEq)]
pub struct Roster(BTreeMap<u64, [Value; 3]>);

impl Roster {
    pub fn read(connect: &ConnectArgs) -> anyhow::Result<Self> {
        Ok(Self::of(&block_on(async { query(&connect.connect().await?, "osd dump").await })?))
    }

    fn of(dump: &Value) -> Self {
        let entry = |osd: &Value| {
            Some((osd["osd"].as_u64()?, ["up", "up_from", "weight"].map(|key| osd[key].clone())))
        };
        Self(dump["osds"].as_array().into_iter().flatten().filter_map(entry).collect())
    }

    /// Describes what has changed since `earlier`.
    pub fn changes_since(&self, earlier: &Self) -> Option<String> {
        let ids = BTreeSet::from_iter(self.0.keys().chain(earlier.0.keys()));
        let changed = ids.into_iter().filter(|id| self.0.get(id) != earlier.0.get(id));
        let names = Vec::from_iter(changed.map(|id| format!("osd.{id}"))).join(", ");
        (!names.is_empty()).then(|| format!("{names} went down, started or got another weight"))
    }
}

/// Returns how full the emptiest and the fullest OSD are, in percent.
pub fn utilisation(connect: &ConnectArgs) -> anyhow::Result<Option<(f64, f64)>> {
    let df = block_on(async { query(&connect.connect().await?, "osd df").await })?;
    let nodes = df["nodes"].as_array().map(Vec::as_slice).unwrap_or_default();
    let percents = || nodes.iter().filter_map(|osd| osd["utilization"].as_f64());
    Ok(percents().reduce(f64::min).zip(percents().reduce(f64::max)))
}

/// Describes the output of `ceph osd cores`, with a warning if the pool cannot load all cores evenly.
fn balance(cores: &Value, pg_num: u32) -> Option<String> {
    let (count, needed) = (cores["cores"].as_array()?.len(), cores["pg_num_needed"].as_u64()?);
    let peak = cores["max_primaries_ratio"].as_f64()?;
    let warning = if u64::from(pg_num) < needed {
        format!(" Warning: these cores need a pool of {needed} PGs.")
    } else if peak > BALANCED_PEAK {
        " Warning: that core limits the results; see `ceph balancer status`.".to_owned()
    } else {
        String::new()
    };
    Some(format!(
        " The busiest of {count} cores led {peak:.2} times the mean number of PGs.{warning}"
    ))
}

async fn query(cluster: &Cluster, prefix: &str) -> anyhow::Result<Value> {
    send(cluster, json!({ "prefix": prefix })).await.with_context(|| format!("ceph {prefix}"))
}

async fn send(cluster: &Cluster, mut command: Value) -> anyhow::Result<Value> {
    command["format"] = "json".into();
    let reply = cluster.command(&command.to_string()).await?;
    Ok(serde_json::from_slice(&reply)?)
}

fn other_pool_in_use<'a>(df: &'a Value, own: &str) -> Option<&'a str> {
    let is_in_use =
        |pool: &&Value| pool["name"] != own && pool["stats"]["objects"].as_u64() > Some(0);
    df["pools"].as_array()?.iter().find(is_in_use)?["name"].as_str()
}

fn keys(object: &Value) -> Vec<&str> {
    object.as_object().into_iter().flat_map(|map| map.keys().map(String::as_str)).collect()
}
