//! `kermes cluster`: the monitors of hosts that have the package, and upgrades.

use super::connect::{Format, FormatArgs, block_on};
use super::mon::{JoinArgs, fetch_store, make_store, new_key, store_path};
use crate::daemon;
use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use client::files;
use messenger::auth::AuthName;
use provision::host::{self, ADMIN_KEYRING, CONF};
use provision::monitors::{CONNECT_PATIENCE, Monitors};
use provision::steps::{START_PATIENCE, Steps};
use provision::systemd::{self, Daemon};
use provision::upgrade::{self, UpgradeArgs};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::addr::MON_PORT;
use types::{EntityAddrVec, EntityKind};

/// ceph.conf has this name until the first monitor's store is complete.
const DRAFT: &str = "/etc/ceph/ceph.conf.bootstrap";
const PROBE_PATIENCE: Duration = Duration::from_secs(1);

/// Create a cluster on hosts that have the package, and upgrade it.
///
/// On the first host: `kermes cluster bootstrap 10.0.0.1 10.0.0.2 10.0.0.3`. On the others: copy its /etc/ceph,
/// and run `kermes cluster join`. Then on each: `kermes osd add --all`.
///
/// Each command may be repeated, and finishes what an interrupted one has left.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Debug, Subcommand)]
enum ClusterCommand {
    /// Create a new cluster: write /etc/ceph, and start the first monitor on this host.
    Bootstrap {
        /// The addresses of all hosts that will have a monitor, usually three. One is this host's.
        #[arg(value_name = "ADDR", required = true, value_parser = parse_address)]
        monitors: Vec<SocketAddr>,
        #[command(flatten)]
        format: FormatArgs,
    },
    /// Start a monitor on this host, if `mon host` in /etc/ceph/ceph.conf has its address.
    ///
    /// Copy /etc/ceph from a host of the cluster first. On any other host this only checks access to the cluster.
    Join {
        #[command(flatten)]
        format: FormatArgs,
    },
    Upgrade(UpgradeArgs),
}

fn parse_address(text: &str) -> Result<SocketAddr, String> {
    let address = text.parse().or_else(|_| text.parse().map(|ip: IpAddr| (ip, MON_PORT).into()));
    let is_usable = |address: &SocketAddr| !address.ip().is_unspecified() && address.port() != 0;
    address.ok().filter(is_usable).ok_or_else(|| "must be an IP address such as 10.0.0.1".into())
}

pub fn run(args: &ClusterArgs) -> anyhow::Result<i32> {
    match &args.command {
        ClusterCommand::Bootstrap { monitors, format } => {
            block_on(start(Some(monitors), format.format))
        }
        ClusterCommand::Join { format } => block_on(start(None, format.format)),
        ClusterCommand::Upgrade(args) => block_on(upgrade::run(args)),
    }
    .map(|()| 0)
}

/// Brings up this host's monitor, in a new cluster if its monitors are given.
async fn start(new_cluster: Option<&[SocketAddr]>, format: Format) -> anyhow::Result<()> {
    systemd::check_installed()?;
    let (_lock, mut steps) = (host::lock("cluster")?, Steps::default());
    if let Some(monitors) = new_cluster {
        bootstrap(monitors, &mut steps)?;
    }
    ensure!(
        Path::new(CONF).exists(),
        "{CONF} does not exist; copy /etc/ceph from a host of the cluster"
    );
    let monitor = join(&mut steps).await?;
    match (format, &monitor) {
        (Format::Json, _) => {
            println!("{}", serde_json::json!({"mon": monitor, "changed": steps.count > 0}))
        }
        (_, Some(name)) => println!("mon.{name} is in the quorum"),
        (_, None) => println!("this host reaches the cluster; `mon host` gives it no monitor"),
    }
    Ok(())
}

fn directory(name: &str) -> PathBuf {
    Path::new(host::STATE).join(format!("mon.{name}"))
}

fn admin() -> AuthName {
    AuthName::new(EntityKind::Client, "admin")
}

fn addresses_in(conf: &str) -> anyhow::Result<Vec<SocketAddr>> {
    let monitors = files::monitors(&files::conf_at(Path::new(conf))?, &files::entity(admin()))?;
    Ok(monitors.iter().filter_map(|addrs| addrs.msgr2()?.sock).collect())
}

fn own_address(addresses: &[SocketAddr]) -> anyhow::Result<Option<SocketAddr>> {
    let own = host::addresses()?;
    Ok(addresses.iter().copied().find(|address| own.contains(&address.ip())))
}

/// Creates ceph.conf, the keyring of client.admin and the first store.
///
/// ceph.conf appears last. So a host that has one never gets an empty store under the ID of an existing cluster.
fn bootstrap(monitors: &[SocketAddr], steps: &mut Steps) -> anyhow::Result<()> {
    let listen = own_address(monitors)?.context("none of these addresses is this host's")?;
    let (name, exists) = (host::name(), |path: &str| Path::new(path).exists());
    let (data, store) = (directory(&name), store_path(&directory(&name)));
    if let Some(conf) = [CONF, DRAFT].into_iter().find(|path| exists(path)) {
        ensure!(addresses_in(conf)? == monitors, "{conf} exists and names other monitors");
    }
    if exists(CONF) {
        ensure!(
            store.exists(),
            "{CONF} exists, so this host has a cluster; use `kermes cluster join`"
        );
        return Ok(());
    }
    if !exists(DRAFT) {
        for path in [Path::new(ADMIN_KEYRING), &store] {
            ensure!(!path.exists(), "{} exists, so this host has had a cluster", path.display());
        }
        if let Some(used) =
            monitors.iter().find(|at| TcpStream::connect_timeout(at, PROBE_PATIENCE).is_ok())
        {
            bail!("a monitor already listens on {used}; use `kermes cluster join`");
        }
        steps.begin(format!("writing {DRAFT}"))?;
        host::write(Path::new(DRAFT), &configuration(monitors)?, 0o644)?;
    }
    if !exists(ADMIN_KEYRING) {
        ensure!(!store.exists(), "{} exists, and {ADMIN_KEYRING} does not", store.display());
        steps.begin(format!("writing {ADMIN_KEYRING}"))?;
        host::write(Path::new(ADMIN_KEYRING), &files::keyring(&admin(), &new_key()?), 0o600)?;
    }
    if !store.exists() {
        steps.begin(format!("creating the store of mon.{name}"))?;
        let (conf, entity) = (files::conf_at(Path::new(DRAFT))?, files::entity(admin()));
        let fsid = conf.get(&entity, "fsid").and_then(|text| types::Fsid::parse(&text));
        let params = mon::MkfsParams {
            fsid: fsid.with_context(|| format!("{DRAFT} has no fsid"))?,
            now: daemon::wall_now(),
            mons: vec![(name, EntityAddrVec::of_monitor(listen))],
            admin_key: files::find_key(&conf, &entity, Some(Path::new(ADMIN_KEYRING)))?,
            mon_key: new_key()?,
            osds: Vec::new(),
            entities: Vec::new(),
            chooseleaf_type: 1,
            config: Vec::new(),
        };
        make_store(&data, &params)?;
    }
    steps.begin(format!("renaming {DRAFT} to {CONF}"))?;
    std::fs::rename(DRAFT, CONF).context(CONF)?;
    Ok(crate::private::sync_with_directories(Path::new(CONF))?)
}

fn configuration(monitors: &[SocketAddr]) -> anyhow::Result<String> {
    // A bare address stands for the ports of both protocols.
    let entry = |at: &SocketAddr| match at {
        SocketAddr::V4(_) if at.port() == MON_PORT => at.ip().to_string(),
        _ => maps::text::addrs(&EntityAddrVec::of_monitor(*at)).replace("/0", ""),
    };
    let mon_host = monitors.iter().map(entry).collect::<Vec<_>>().join(", ");
    let socket = "admin socket = /run/kermes/$cluster-$name.asok";
    let fsid = daemon::new_uuid()?;
    Ok(format!(
        "[global]\nfsid = {fsid}\nmon host = {mon_host}\n\n[mon]\n{socket}\n\n[osd]\n{socket}\n"
    ))
}

/// Returns the name of this host's monitor once it serves, or `None` if it is to have none.
async fn join(steps: &mut Steps) -> anyhow::Result<Option<String>> {
    let Some(listen) = own_address(&addresses_in(CONF)?)? else {
        return Monitors::connect(CONNECT_PATIENCE).await.map(|_| None);
    };
    // A monitor that was created by hand need not have its host's name.
    let existing = Daemon::all_local().into_iter().find_map(|daemon| match daemon {
        Daemon::Mon(name) if store_path(&directory(&name)).exists() => Some(name),
        _ => None,
    });
    let name = existing.unwrap_or_else(host::name);
    let (data, monitor) = (directory(&name), Daemon::Mon(name.clone()));
    if !store_path(&data).exists() {
        Monitors::connect(CONNECT_PATIENCE).await?;
        steps.begin(format!("fetching a store for {monitor}"))?;
        let (name, conf) = (name.clone(), Some(CONF.into()));
        fetch_store(
            &JoinArgs { data: data.clone(), name, listen: Some(listen), force: false, conf },
            false,
        )
        .await?;
    }
    let unknown = || {
        let (unit, data) = (monitor.unit_name(), data.display());
        format!(
            "the cluster has no {monitor}, but {data} holds a store; unless that is another cluster's, run \
             `systemctl disable --now {unit}; rm -r {data}` and join again"
        )
    };
    if !monitor.unit()?.is_on() {
        // The cluster may have no quorum without this monitor, so only an answer counts against the store.
        if let Ok(monitors) = Monitors::connect(PROBE_PATIENCE).await {
            let is_known = monitors.members().await?.iter().any(|member| member.name == name);
            ensure!(is_known, unknown());
        }
        steps.begin(format!("starting {}", monitor.unit_name()))?;
        monitor.enable()?;
    }
    let monitors =
        Monitors::connect(CONNECT_PATIENCE).await.with_context(|| monitor.is_not_back())?;
    loop {
        let own = monitors.members().await?.into_iter().find(|member| member.name == name);
        if own.with_context(unknown)?.serves().await? {
            return Ok(Some(name));
        }
        steps.wait_for(&monitor, START_PATIENCE).await?;
    }
}
