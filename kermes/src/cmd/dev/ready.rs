//! Waits for daemons that were started, until the cluster serves.

use super::process::Daemon;
use super::{PoolSpec, UP_PATIENCE, osd_devices};
use crate::cmd::connect::{Cluster, ConnectArgs, ask_monitor};
use anyhow::{Context, bail, ensure};
use client::conf::Conf;
use client::files;
use messenger::auth::AuthName;
use serde_json::json;
use std::os::unix::net::SocketAddr as SocketPath;
use std::path::Path;
use std::time::{Duration, Instant};
use types::EntityKind;

/// Between two looks at how far all are.
const LOOK_INTERVAL: Duration = Duration::from_millis(15);
/// An OSD's own answer to how it is may take so long.
const STATUS_PATIENCE: Duration = Duration::from_secs(2);
/// A daemon that cannot have its port ends within this.
const END_PATIENCE: Duration = Duration::from_secs(4);

/// Notices a daemon that ends while it is waited for.
pub struct Watch<'a> {
    pub dir: &'a Path,
    pub daemons: &'a [Daemon],
}

impl Watch<'_> {
    /// # Errors
    /// If one has ended: with the last line that it logged.
    pub fn look(&self) -> anyhow::Result<()> {
        for Daemon { name, pid } in self.daemons {
            if runtime::process::has_ended(*pid)? {
                let log = self.dir.join("log").join(format!("{name}.log"));
                bail!("{name} has stopped: {} (all of it in {})", last_line(&log), log.display());
            }
        }
        Ok(())
    }

    /// Looks until one has ended.
    async fn end(&self) -> anyhow::Error {
        loop {
            if let Err(e) = self.look() {
                return e;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }
}

/// Whether an OSD says that it is in the map. The map alone may still show the process before it.
/// True if it can have no admin socket to be asked at.
fn is_active(conf: &Conf, osd: u32) -> bool {
    let name = AuthName::new(EntityKind::Osd, &osd.to_string());
    let Some(path) = conf.admin_socket(&files::entity(name)) else { return true };
    // The names of sockets have 107 bytes at most: the daemon goes on without.
    if SocketPath::from_pathname(&path).is_err() {
        return true;
    }
    let status = r#"{"prefix":"status"}"#;
    let answer =
        crate::cmd::daemon::ask(path.as_ref(), status, STATUS_PATIENCE).unwrap_or_default();
    let answer: serde_json::Value = serde_json::from_str(&answer).unwrap_or_default();
    answer["state"] == "active"
}

/// Waits for the monitor and the OSDs, those just `started` in particular, makes pools, and waits
/// until all PGs are active+clean. `daemons`: all of them. `pools` is `None` unless the cluster is new.
pub async fn wait_until_clean(
    dir: &Path,
    daemons: &[Daemon],
    started: &[u32],
    mut pools: Option<&[PoolSpec]>,
) -> anyhow::Result<()> {
    let conf_path = dir.join("ceph.conf");
    let conf = files::conf_at(&conf_path)?;
    let osds = osd_devices(dir)?.len() as u64;
    let deadline = Instant::now() + UP_PATIENCE;
    let watch = Watch { dir, daemons };
    let admin = ConnectArgs::admin(&conf_path, UP_PATIENCE);
    let cluster = tokio::select! {
        cluster = admin.connect() => cluster,
        e = watch.end() => return Err(e),
    };
    let cluster = match cluster {
        Ok(cluster) => cluster,
        Err(e) => {
            // Another cluster's monitor may have refused us, while ours waits for its port in vain.
            let ended = tokio::time::timeout(END_PATIENCE, watch.end()).await;
            let what = || format!("the monitor does not respond; see {}/log", dir.display());
            return Err(ended.unwrap_or_else(|_| e.context(what())));
        }
    };
    let mut progress = crate::progress::Progress::new("waiting for the cluster");
    loop {
        let status = command(&cluster, r#"{"prefix":"status","format":"json"}"#).await?;
        let status: serde_json::Value = serde_json::from_slice(&status)?;
        let count = |path: &str| status.pointer(path).and_then(|v| v.as_u64()).unwrap_or(0);
        let up = count("/osdmap/num_up_osds");
        let (pgs, clean) = (count("/pgmap/num_pgs"), clean_pgs(&status));
        progress.show(&format!("{up} of {osds} OSDs up, {clean} of {pgs} PGs active+clean"));
        if let Some(pools) = pools.take_if(|_| up == osds) {
            fit_default_profile(&cluster, osds).await?;
            for pool in pools {
                make_pool(&cluster, pool).await?;
            }
            continue;
        }
        watch.look()?;
        let ready = up == osds && clean == pgs;
        let silent = started.iter().find(|&&osd| ready && !is_active(&conf, osd));
        if ready && silent.is_none() {
            return Ok(());
        }
        if Instant::now() > deadline {
            let silent = silent.map(|osd| format!(", osd.{osd} does not report that it is active"));
            bail!(
                "after {} s {up} of {osds} OSDs are up and {clean} of {pgs} PGs active+clean{}; \
                 see {}/log",
                UP_PATIENCE.as_secs(),
                silent.unwrap_or_default(),
                dir.display()
            );
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

/// A monitor command that must succeed; returns its output.
pub async fn command(cluster: &Cluster, text: &str) -> anyhow::Result<bytes::Bytes> {
    let (result, status, output) = ask_monitor(cluster, text.to_owned()).await?;
    ensure!(result == 0, "{text}: {status} (errno {})", -result);
    Ok(output)
}

fn clean_pgs(status: &serde_json::Value) -> u64 {
    let states = status.pointer("/pgmap/pgs_by_state").and_then(|v| v.as_array());
    states
        .into_iter()
        .flatten()
        .filter(|s| s["state_name"].as_str().is_some_and(is_clean))
        .filter_map(|s| s["count"].as_u64())
        .sum()
}

/// A scrub does not count, because those of a cluster that was stopped for long are all due.
fn is_clean(state: &str) -> bool {
    let is_harmless = |word: &&str| matches!(*word, "remapped" | "scrubbing" | "deep");
    state.split('+').filter(|word| !is_harmless(word)).eq(["active", "clean"])
}

/// Makes the default erasure code profile fit this cluster. Ceph's default needs four hosts.
async fn fit_default_profile(cluster: &Cluster, osds: u64) -> anyhow::Result<()> {
    let pairs = ["k=2", if osds < 4 { "m=1" } else { "m=2" }, "crush-failure-domain=osd"];
    let request = json!({
        "prefix": "osd erasure-code-profile set", "name": "default", "profile": pairs, "force": true,
    });
    command(cluster, &request.to_string()).await.map(drop)
}

async fn make_pool(cluster: &Cluster, pool: &PoolSpec) -> anyhow::Result<()> {
    let PoolSpec { name, size, parity, pgs } = pool;
    let set = |var: &str, val: String| json!({"prefix": "osd pool set", "pool": name, "var": var, "val": val});
    let mut commands = match parity {
        None => vec![
            json!({"prefix": "osd pool create", "pool": name, "pg_num": pgs, "size": size}),
            set("min_size", size.saturating_sub(1).max(1).to_string()),
        ],
        Some(m) => {
            let k = size - m;
            let profile = format!("k{k}m{m}");
            let pairs = [format!("k={k}"), format!("m={m}"), "crush-failure-domain=osd".into()];
            vec![
                json!({"prefix": "osd erasure-code-profile set", "name": profile, "profile": pairs}),
                json!({
                    "prefix": "osd pool create", "pool": name, "pg_num": pgs, "pool_type": "erasure",
                    "erasure_code_profile": profile,
                }),
                set("allow_ec_overwrites", "true".into()),
            ]
        }
    };
    // Without an application health warns, and with another `rbd pool init` refuses the pool.
    commands.push(json!({"prefix": "osd pool application enable", "pool": name, "app": "rbd"}));
    for request in commands {
        command(cluster, &request.to_string()).await.with_context(|| format!("pool \"{name}\""))?;
    }
    Ok(())
}

pub fn last_line(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.lines().last().unwrap_or("it logged nothing").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_ready_while_it_scrubs() {
        for state in ["active+clean", "active+clean+remapped", "active+clean+scrubbing+deep"] {
            assert!(is_clean(state), "{state}");
        }
        for state in ["active+remapped", "stale+active+clean", "active+clean+inconsistent"] {
            assert!(!is_clean(state), "{state}");
        }
    }
}
