//! The NVMe-oF gateways of a development cluster: two of them, which serve one image to any host.

use super::foreign::write_keyring;
use super::process::{self, Daemon};
use super::ready::{Watch, command};
use super::{Started, UP_PATIENCE};
use crate::cmd::connect::{Cluster, ConnectArgs};
use anyhow::{Context, ensure};
use serde_json::{Value, json};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const GATEWAYS: [&str; 2] = ["a", "b"];
const ENTITY: &str = "client.nvmeof";
const CAPS: [&str; 4] =
    ["mon", r#"profile rbd, allow command "nvmeof beacon""#, "osd", "profile rbd"];
const NQN: &str = "nqn.2026-01.io.kermes:dev";
const POOL: &str = "rbd";
const IMAGE: &str = "nvme";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The cluster's gateways, as daemons.
pub fn names(dir: &Path) -> impl Iterator<Item = String> {
    GATEWAYS.into_iter().map(|id| format!("nvmeof.{id}")).filter(|name| dir.join(name).is_dir())
}

/// The file with the first gateway's address. It is written once the subsystem is complete.
fn address_path(dir: &Path) -> PathBuf {
    dir.join("nvmeof.a/address")
}

/// Starts the cluster's gateways if it has any, and waits until they serve. With `port`, they are added if there are none.
pub async fn up(
    dir: &Path,
    host: IpAddr,
    port: Option<u16>,
    started: Option<&Started>,
) -> anyhow::Result<()> {
    let mut addresses = Vec::new();
    if let Some(port) = port.filter(|_| !address_path(dir).exists()) {
        ensure!(
            (1..u16::MAX).contains(&port),
            "--nvmeof {port}: must be 1 to 65534, for two consecutive ports"
        );
        addresses.extend([port, port + 1].map(|port| SocketAddr::new(host, port)));
    }
    for address in addresses.iter().filter(|_| names(dir).next().is_none()) {
        TcpListener::bind(address).with_context(|| {
            format!("a gateway cannot listen at {address}; choose other ports with --nvmeof PORT")
        })?;
    }
    for id in &GATEWAYS[..addresses.len()] {
        std::fs::create_dir_all(dir.join(format!("nvmeof.{id}")))?;
    }
    let stopped: Vec<_> = names(dir).filter(|name| process::running(dir, name).is_none()).collect();
    if stopped.is_empty() && addresses.is_empty() {
        return Ok(());
    }
    let cluster = ConnectArgs::admin(&dir.join("ceph.conf"), UP_PATIENCE).connect().await?;
    let mut fresh = Vec::new();
    for name in stopped {
        let keyring = dir.join(&name).join("keyring");
        write_keyring(&cluster, ENTITY, &CAPS, &keyring).await?;
        let (id, keyring) = (&name["nvmeof.".len()..], keyring.display().to_string());
        // Clusters on one machine would compete for the usual discovery port.
        let mut words = vec!["nvmeof", "--gateway", id, "--cores", "2", "--discovery-port", "0"];
        words.extend(["--name", ENTITY, "--keyring", &keyring]);
        fresh.push(Started::add_to(started, || process::start(dir, &name, &words))?);
    }
    wait_until_up(&cluster, dir, &fresh).await?;
    if let Some(first) = addresses.first() {
        create_subsystem(&cluster, &addresses).await?;
        std::fs::write(address_path(dir), first.to_string())?;
    }
    // The monitors answer this when each gateway has their configuration.
    command(&cluster, r#"{"prefix": "nvmeof connection list"}"#).await.map(drop)
}

async fn wait_until_up(cluster: &Cluster, dir: &Path, daemons: &[Daemon]) -> anyhow::Result<()> {
    let deadline = Instant::now() + UP_PATIENCE;
    loop {
        let list =
            command(cluster, r#"{"prefix": "nvmeof gateway list", "format": "json"}"#).await?;
        let list: Value = serde_json::from_slice(&list)?;
        let is_up = |name: &str| {
            let mut gateways = list["gateways"].as_array().into_iter().flatten();
            gateways.any(|it| it["name"] == name["nvmeof.".len()..] && it["state"] == "up")
        };
        let Some(name) = names(dir).find(|name| !is_up(name)) else { return Ok(()) };
        Watch { dir, daemons }.look()?;
        ensure!(
            Instant::now() < deadline,
            "{name} is not up; see {}/log/{name}.log",
            dir.display()
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn create_subsystem(cluster: &Cluster, addresses: &[SocketAddr]) -> anyhow::Result<()> {
    let mut requests = vec![
        json!({"prefix": "osd pool create", "pool": POOL}),
        json!({"prefix": "osd pool application enable", "pool": POOL, "app": "rbd"}),
        json!({"prefix": "nvmeof subsystem add", "nqn": NQN}),
        json!({"prefix": "nvmeof host add", "nqn": NQN, "host_nqn": "*"}),
        json!({
            "prefix": "nvmeof namespace add", "nqn": NQN, "rbd_pool": POOL, "rbd_image_name": IMAGE,
            "create_image": true, "size": "4G",
        }),
    ];
    requests.extend(GATEWAYS.iter().zip(addresses).map(|(id, address)| {
        json!({
            "prefix": "nvmeof listener add", "nqn": NQN, "host_name": id,
            "traddr": address.ip(), "trsvcid": address.port(),
        })
    }));
    for request in requests {
        command(cluster, &request.to_string()).await?;
    }
    Ok(())
}

/// Prints how to use the gateways, if the cluster has them.
pub fn print_usage(dir: &Path) {
    let text = std::fs::read_to_string(address_path(dir)).unwrap_or_default();
    if let Ok(address) = text.parse::<SocketAddr>() {
        println!(
            "Two NVMe-oF gateways serve the image {POOL}/{IMAGE} as {NQN} to any host. As root:"
        );
        println!("    modprobe nvme-tcp");
        println!("    nvme connect-all -t tcp -a {} -s {}", address.ip(), address.port());
    }
}
