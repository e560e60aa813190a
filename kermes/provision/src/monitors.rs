//! The session with the monitors of this host's cluster. It uses only commands that release 0.3.0 has.

use crate::host;
use crate::pg::Pg;
use crate::steps::QUIET;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use cli::connect::{Cluster, ConnectArgs, ask_monitor, client_config, unexpected};
use client::{Completion, Request};
use maps::OsdMap;
use messenger::auth::crypto::CryptoKey;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use types::{EntityAddrVec, Fsid};

pub const CONNECT_PATIENCE: Duration = Duration::from_secs(30);
const ENOENT: i32 = 2;
const EAGAIN: i32 = 11;
const EBUSY: i32 = 16;

pub struct Monitors(Cluster);

/// A monitor as the cluster sees it.
#[derive(Debug, Clone)]
pub struct Monitor {
    pub name: String,
    pub is_in_quorum: bool,
    pub version: String,
    pub addrs: EntityAddrVec,
}

/// The units read no other configuration, so the environment does not count.
fn admin(patience: Duration) -> ConnectArgs {
    ConnectArgs::admin(Path::new(host::CONF), patience)
}

/// Fails unless the monitors are Kermes's, and those of the cluster that the configuration names.
pub async fn check_cluster(cluster: &Cluster, connect: &ConnectArgs) -> anyhow::Result<()> {
    let (result, status, version) =
        ask_monitor(cluster, json!({"prefix": "version"}).to_string()).await?;
    ensure!(
        result == 0,
        "cannot tell whether the monitors are Kermes's: {status} (errno {})",
        -result
    );
    let version = String::from_utf8_lossy(&version);
    ensure!(
        version.contains("(kermes "),
        "ceph.conf names a cluster of Ceph, not of Kermes: its monitors run {}",
        version.trim()
    );
    let found = cluster.look(|map| map.map(|map| map.fsid)).await?;
    let named = connect.local_options()?.get("fsid").and_then(|text| Fsid::parse(text));
    if let Some((named, found)) = named.zip(found) {
        ensure!(
            named == found,
            "ceph.conf has the fsid {named}, but its monitors are those of cluster {found}"
        );
    }
    Ok(())
}

impl Monitors {
    /// Connects for a command that changes something. It fails if this host has an OSD of another cluster, whose unit and
    /// directory would be taken for those of this cluster's OSD with the same ID.
    pub async fn connect(patience: Duration) -> anyhow::Result<Self> {
        let monitors = Self::connect_to_read(patience).await?;
        let map = monitors.map().await?;
        let unknown: Vec<_> = host::OsdDirectory::all()
            .filter(|directory| directory.uuid().is_none_or(|uuid| !map.uuid.contains(&uuid)))
            .collect();
        let disks = if unknown.is_empty() { Vec::new() } else { storetool::labelled_disks()? };
        for directory in unknown {
            let own = disks.iter().filter(|(_, label)| directory.fits(label));
            // Several disks can fit a directory without a UUID. Then one of this cluster counts.
            let best = own.max_by_key(|(_, label)| label.cluster == map.fsid);
            if let Some((disk, storetool::Label { osd, cluster, .. })) = best {
                ensure!(
                    *cluster == map.fsid,
                    "this host has osd.{osd} of cluster {cluster} on {}, but ceph.conf names cluster {}; restore \
                     /etc/ceph, or run `systemctl disable --now kermes-osd@{osd}; rm -r {}/osd.{osd}`",
                    disk.display(),
                    map.fsid,
                    host::STATE
                );
            }
        }
        Ok(monitors)
    }

    pub(crate) async fn connect_to_read(patience: Duration) -> anyhow::Result<Self> {
        let connect = admin(patience);
        let cluster = noting_delay(connect.connect()).await?;
        noting_delay(check_cluster(&cluster, &connect)).await?;
        Ok(Self(cluster))
    }

    /// Returns the command's output, or its error number and message.
    async fn send(
        &self,
        command: &Value,
        input: Bytes,
    ) -> anyhow::Result<Result<Bytes, (i32, String)>> {
        let request = Request::Command { cmd: command.to_string(), input: input.into() };
        match noting_delay(self.0.request(request)).await? {
            Completion::Command { result: 0, output, .. } => Ok(Ok(output.to_bytes())),
            Completion::Command { result, status, .. } => Ok(Err((-result, status))),
            other => Err(unexpected(other)),
        }
    }

    /// Runs a command that must succeed. Secrets belong in `input`, which the audit log leaves out.
    pub(crate) async fn run_with(&self, command: Value, input: String) -> anyhow::Result<Bytes> {
        self.send(&command, input.into()).await?.map_err(|failure| refusal(&command, failure))
    }

    pub(crate) async fn run(&self, command: Value) -> anyhow::Result<Bytes> {
        self.run_with(command, String::new()).await
    }

    pub(crate) async fn json(&self, mut command: Value) -> anyhow::Result<Value> {
        command["format"] = "json".into();
        Ok(serde_json::from_slice(&self.run(command).await?)?)
    }

    /// The output of a command that reads something, or `None` if that does not exist.
    pub(crate) async fn find(&self, command: Value) -> anyhow::Result<Option<Bytes>> {
        match self.send(&command, Bytes::new()).await? {
            Ok(output) => Ok(Some(output)),
            Err((ENOENT, _)) => Ok(None),
            Err(failure) => Err(refusal(&command, failure)),
        }
    }

    /// Asks `osd ok-to-stop` or `osd safe-to-destroy`. Both refuse while PG reports are older than the map.
    pub(crate) async fn check(
        &self,
        prefix: &str,
        osds: &[u32],
    ) -> anyhow::Result<Result<(), String>> {
        let ids: Vec<String> = osds.iter().map(u32::to_string).collect();
        let command = json!({"prefix": prefix, "ids": ids});
        match self.send(&command, Bytes::new()).await? {
            Ok(_) => Ok(Ok(())),
            Err((EBUSY | EAGAIN, why)) => Ok(Err(why.trim().trim_end_matches('.').to_owned())),
            Err(failure) => Err(refusal(&command, failure)),
        }
    }

    /// The newest map, which includes the effects of all commands so far.
    pub(crate) async fn map(&self) -> anyhow::Result<OsdMap> {
        noting_delay(self.0.request(Request::NewestMap)).await?;
        self.0.look(|map| map.cloned()).await?.context("the monitors have sent no OSDMap")
    }

    pub(crate) async fn pgs(&self, map: &OsdMap) -> anyhow::Result<Vec<Pg>> {
        let mut dump =
            self.json(json!({"prefix": "pg dump", "dumpcontents": ["pgs_brief"]})).await?;
        let mut pgs =
            serde_json::from_value::<Option<Vec<Pg>>>(dump["pg_stats"].take())?.unwrap_or_default();
        for pg in &mut pgs {
            let pool = pg.pgid.split('.').next().unwrap_or_default().parse()?;
            pg.is_erasure_coded = map.erasure_shape(types::PoolId(pool)).is_some();
        }
        Ok(pgs)
    }

    /// What an OSD reported under this key at its last boot.
    pub(crate) async fn metadata(&self, osd: u32, key: &str) -> anyhow::Result<Option<String>> {
        let command = json!({"prefix": "osd metadata", "id": osd, "format": "json"});
        let Some(metadata) = self.find(command).await? else { return Ok(None) };
        Ok(serde_json::from_slice::<Value>(&metadata)?[key].as_str().map(str::to_owned))
    }

    pub(crate) async fn config_key(&self, key: &str) -> anyhow::Result<Option<Bytes>> {
        self.find(json!({"prefix": "config-key get", "key": key})).await
    }

    pub(crate) async fn config_keys(
        &self,
        prefix: &str,
    ) -> anyhow::Result<BTreeMap<String, String>> {
        Ok(serde_json::from_value(
            self.json(json!({"prefix": "config-key dump", "key": prefix})).await?,
        )?)
    }

    pub(crate) async fn set_config_key(&self, key: &str, value: String) -> anyhow::Result<()> {
        self.run_with(json!({"prefix": "config-key set", "key": key}), value).await.map(drop)
    }

    pub(crate) async fn remove_config_key(&self, key: &str) -> anyhow::Result<()> {
        self.run(json!({"prefix": "config-key rm", "key": key})).await.map(drop)
    }

    pub(crate) async fn required_key(&self, entity: &str) -> anyhow::Result<CryptoKey> {
        self.key(entity).await?.with_context(|| format!("the monitors have no key of {entity}"))
    }

    pub(crate) async fn key(&self, entity: &str) -> anyhow::Result<Option<CryptoKey>> {
        let key = self.find(json!({"prefix": "auth get-key", "entity": entity})).await?;
        Ok(key
            .map(|key| CryptoKey::from_base64(String::from_utf8_lossy(&key).trim()))
            .transpose()?)
    }

    pub(crate) async fn passphrase(&self, uuid: Fsid) -> anyhow::Result<Option<Bytes>> {
        self.config_key(&storetool::disk_keys::config_key(uuid)).await
    }

    pub async fn members(&self) -> anyhow::Result<Vec<Monitor>> {
        let status = self.json(json!({"prefix": "quorum_status"})).await?;
        let quorum = status["quorum_names"].as_array().cloned().unwrap_or_default();
        let Value::Array(all) = self.json(json!({"prefix": "mon metadata"})).await? else {
            bail!("mon metadata is not a list");
        };
        let member = |one: &Value| {
            Some(Monitor {
                name: one["name"].as_str()?.to_owned(),
                is_in_quorum: quorum.contains(&one["name"]),
                version: one["ceph_version"].as_str()?.to_owned(),
                addrs: EntityAddrVec::parse(one["addrs"].as_str()?)?,
            })
        };
        all.iter().map(|one| member(one).with_context(|| format!("mon metadata: {one}"))).collect()
    }
}

impl Monitor {
    /// Whether it is in the quorum and serves a new client. The quorum alone may still list a process that has ended.
    pub async fn serves(&self) -> anyhow::Result<bool> {
        let mut config = client_config(&admin(QUIET))?;
        config.monitors = vec![self.addrs.clone()];
        let silent = std::sync::Arc::new(|_, _: &str| {});
        Ok(self.is_in_quorum && Cluster::start(config, None, silent).await.is_ok())
    }
}

fn refusal(command: &Value, (errno, status): (i32, String)) -> anyhow::Error {
    anyhow!("{}: {status} (errno {errno})", command["prefix"].as_str().unwrap_or_default())
}

async fn noting_delay<T>(request: impl Future<Output = T>) -> T {
    let mut request = std::pin::pin!(request);
    if let Ok(reply) = tokio::time::timeout(QUIET, &mut request).await {
        return reply;
    }
    runtime::reportln!("waiting: the monitors have not replied");
    request.await
}
