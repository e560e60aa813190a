//! The file system of a development cluster: `cephfs`, with one active metadata server and one standby.

use super::foreign::{MDS, write_keyring};
use super::process::{self, Daemon};
use super::ready::{Watch, command};
use super::{Started, UP_PATIENCE, volumes};
use crate::cmd::connect::{Cluster, ConnectArgs};
use anyhow::ensure;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

pub const NAME: &str = "cephfs";
const DAEMONS: [&str; 2] = ["mds.a", "mds.b"];
#[rustfmt::skip]
const CAPS: [&str; 8] = ["mon", "profile mds", "mgr", "profile mds", "osd", "allow rw tag cephfs *=*", "mds", "allow"];
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Starts the cluster's metadata servers that are not running, and waits until they serve. With `create`, a file
/// system and two servers are added first if there are none. They take free ports from `first_addr` on.
pub async fn up(
    dir: &Path,
    create: bool,
    first_addr: SocketAddr,
    started: Option<&Started>,
) -> anyhow::Result<()> {
    if create && MDS.names(dir)?.is_empty() {
        DAEMONS.iter().try_for_each(|name| std::fs::create_dir(dir.join(name)))?;
    }
    if create {
        volumes::create(dir)?;
    }
    let mut stopped = MDS.names(dir)?;
    stopped.retain(|name| process::running(dir, name).is_none());
    if stopped.is_empty() && !create && !volumes::is_stopped(dir) {
        return Ok(());
    }
    let cluster = ConnectArgs::admin(&dir.join("ceph.conf"), UP_PATIENCE).connect().await?;
    let before = fs_map(&cluster).await?;
    if create && items(&before["filesystems"]).next().is_none() {
        command(&cluster, &json!({"prefix": "fs volume create", "name": NAME}).to_string()).await?;
    }
    let mut fresh = Vec::new();
    for name in &stopped {
        write_keyring(&cluster, name, &CAPS, &dir.join(name).join("keyring")).await?;
        let server = server_command(dir, name, first_addr)?;
        fresh.push(Started::add_to(started, || process::spawn(dir, name, server))?);
    }
    wait_until_active(&cluster, dir, &fresh, &before).await?;
    if volumes::is_stopped(dir) {
        volumes::start(&cluster, dir, started).await?;
    }
    Ok(())
}

fn server_command(dir: &Path, name: &str, first_addr: SocketAddr) -> anyhow::Result<Command> {
    let mut server = Command::new(MDS.find()?);
    server.args(["-f", "--name", name, "--public-addr", &first_addr.ip().to_string()]);
    server.args(["--ms-bind-port-min", &first_addr.port().to_string()]);
    server.args(["--ms-bind-port-max", &first_addr.port().saturating_add(1000).to_string()]);
    for (option, path) in [
        ("--mds-data", dir.join(name)),
        ("--run-dir", dir.join(name)),
        ("--crash-dir", dir.join(name)),
        ("--keyring", dir.join(name).join("keyring")),
        ("--log-file", dir.join(format!("log/{name}.log"))),
        ("--admin-socket", dir.join(format!("ceph-{name}.asok"))),
    ] {
        server.arg(option).arg(path);
    }
    Ok(server)
}

async fn fs_map(cluster: &Cluster) -> anyhow::Result<Value> {
    Ok(serde_json::from_slice(&command(cluster, r#"{"prefix":"fs dump","format":"json"}"#).await?)?)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The daemons that hold or follow a rank in the output of `fs dump`.
fn members(map: &Value) -> impl Iterator<Item = &Value> {
    items(&map["filesystems"])
        .filter_map(|fs| fs["mdsmap"]["info"].as_object())
        .flat_map(|info| info.values())
}

/// The daemon of this name, `mds.a`, in the output of `fs dump`.
fn listed<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    let id = name.strip_prefix("mds.")?;
    items(&map["standbys"]).chain(members(map)).find(|daemon| daemon["name"] == id)
}

/// Waits until the `fresh` daemons have replaced their entries of the map `before`, and no rank is being taken over.
async fn wait_until_active(
    cluster: &Cluster,
    dir: &Path,
    fresh: &[Daemon],
    before: &Value,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + UP_PATIENCE;
    let mut progress = crate::progress::Progress::new("waiting for the file system");
    loop {
        Watch { dir, daemons: fresh }.look()?;
        let map = fs_map(cluster).await?;
        let gid = |map: &Value, daemon: &Daemon| listed(map, &daemon.name)?["gid"].as_u64();
        let is_absent = |daemon: &&Daemon| [None, gid(before, daemon)].contains(&gid(&map, daemon));
        let is_busy = |daemon: &&Value| {
            !matches!(daemon["state"].as_str(), Some("up:active" | "up:standby-replay"))
        };
        let waits_for = match (fresh.iter().find(is_absent), members(&map).find(is_busy)) {
            (Some(daemon), _) => format!("{} is in no map", daemon.name),
            (_, Some(daemon)) => {
                let text = |field: &str| daemon[field].as_str().unwrap_or_default();
                format!("mds.{} is {}", text("name"), text("state"))
            }
            (None, None) => return Ok(()),
        };
        ensure!(
            Instant::now() < deadline,
            "after {} s {waits_for}; see {}/log",
            UP_PATIENCE.as_secs(),
            dir.display()
        );
        progress.show(&waits_for);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
