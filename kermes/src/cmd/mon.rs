//! `kermes mon mkfs` and `kermes mon`.

mod address;
mod bindings;
mod legacy_port;
mod rbd;
mod rebuild;
mod rounds;
mod schedules;
mod snapshot;
mod store;
mod tasks;
mod usage;
mod web;

use crate::admin::{self, Served};
use crate::asker;
use crate::cmd::connect::{Cluster, ConnectArgs, ask_monitor, block_on};
use crate::{daemon, notify, private};
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use clap::{Args, Subcommand};
use client::conf::{Conf, Entity};
use client::files;
use messenger::auth::AuthName;
use messenger::auth::crypto::{Cipher, CryptoKey};
use messenger::auth::required::Required;
use messenger::messages::quorum::DiskRoom;
use mon::manager::schedules::Task;
use runtime::tokio_driver;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::node::LogLevel;
use types::{EntityAddrVec, EntityKind, Fsid};

/// How often the monitor hears how much room there is for its store.
const DISK_EVERY: Duration = Duration::from_secs(1);
/// How long the monitors that run may take to answer one that joins.
const CONNECT_PATIENCE: Duration = Duration::from_secs(30);
/// The exit code of a monitor that is not in its MonMap, after which its unit does not restart it.
const EXIT_REMOVED: i32 = 78;

/// Keep the cluster's maps, keys and configuration.
///
/// `kermes mon mkfs` creates the store of a new cluster once. `kermes mon --data DIR` then serves it
/// until SIGTERM or Ctrl-C.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct MonArgs {
    #[command(subcommand)]
    command: Option<MonCommand>,
    #[command(flatten)]
    run: RunArgs,
}

#[derive(Debug, Subcommand)]
enum MonCommand {
    /// Create the store of a new cluster, and the keyring of client.admin.
    Mkfs(MkfsArgs),
    /// Create the store of an additional monitor of a running cluster, or replace a lost store.
    ///
    /// This copies the monitors' state. Then start the monitor, which joins the quorum by itself. The
    /// configuration must name running monitors, and a key with full access.
    Join(JoinArgs),
    /// Make a monitor the only one, when most of the others are permanently lost.
    ///
    /// WARNING: never do this while another monitor of the cluster runs or may come back, because there
    /// would be two clusters over the same OSDs. The others can join again with new stores.
    Alone(AloneArgs),
    /// Rebuild a monitor's store from the OSDs' stores, when no monitor is left.
    ///
    /// All OSDs must be stopped. Maps come from the devices, keys from keyrings; the central configuration is lost. The
    /// monitor is the only one, and others can join it.
    Rebuild(rebuild::RebuildArgs),
}

#[derive(Debug, Args)]
pub struct MkfsArgs {
    /// Directory for the store; created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the monitor: a of mon.a.
    #[arg(long, value_name = "NAME", default_value = "a")]
    pub name: String,
    /// Address at which it will listen, as clients reach it.
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:3300")]
    pub listen: SocketAddr,
    /// The cluster's id; a new one by default.
    #[arg(long, value_name = "UUID", value_parser = super::parse_fsid)]
    pub fsid: Option<Fsid>,
    /// Where to write the keyring of client.admin.
    #[arg(long, value_name = "FILE")]
    pub keyring: PathBuf,
    /// Failure domain of the default CRUSH rule: hosts (1) or OSDs (0).
    #[arg(long, value_name = "0|1", default_value_t = 1)]
    pub chooseleaf_type: u16,
}

#[derive(Debug, Args)]
pub struct JoinArgs {
    /// Directory for the store; created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the monitor: b of mon.b.
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Address at which it will listen, as clients reach it. Not needed for one that the cluster knows.
    #[arg(long, value_name = "ADDR:PORT")]
    pub listen: Option<SocketAddr>,
    /// Replace an existing store.
    #[arg(long)]
    pub force: bool,
    /// Configuration that names running monitors and the keyring of client.admin; by default found as
    /// for other commands ($CEPH_CONF, ...).
    #[arg(short, long, value_name = "FILE")]
    pub conf: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct AloneArgs {
    /// Directory of the monitor, which must be stopped.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the monitor.
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Confirm that the other monitors are permanently lost.
    #[arg(long, required = true)]
    pub others_are_lost: bool,
}

#[derive(Debug, Args)]
pub struct RunArgs {
    /// Directory that `kermes mon mkfs` has created.
    #[arg(long, value_name = "DIR", required = true)]
    pub data: Option<PathBuf>,
    /// Name of the monitor.
    #[arg(long, value_name = "NAME", default_value = "a")]
    pub name: String,
    /// Move the monitor to this address, which must be in `mon host`.
    ///
    /// When several monitors move, start all of them with this option, also those that keep their address: they then look
    /// for each other at the addresses in `mon host`. The quorum stores the new addresses in the MonMap, and the option is
    /// not needed after that.
    #[arg(long, value_name = "ADDR:PORT")]
    pub listen: Option<SocketAddr>,
    /// Configuration file; its options override the central configuration.
    #[arg(short, long, value_name = "FILE")]
    pub conf: Option<PathBuf>,
    /// Serve a web page of the cluster at http://ADDR:PORT/, and metrics for Prometheus at /metrics, under
    /// the names of Ceph's exporter. Anyone who can reach it may read both. Off by default;
    /// `metrics_listen` in ceph.conf does the same, and `ceph config set mgr
    /// mgr/prometheus/server_port 9283` does it for every monitor from its next start on.
    #[arg(long, value_name = "ADDR:PORT")]
    pub metrics: Option<SocketAddr>,
    /// Lowest severity to log.
    #[arg(long, value_enum, default_value_t = daemon::Verbosity::Info)]
    pub log: daemon::Verbosity,
}

const EMERGENCY_CIPHERS: &str = "mon_auth_emergency_allowed_ciphers";

/// Where a monitor's store is.
pub fn store_path(data: &Path) -> PathBuf {
    data.join("store.redb")
}

/// A key that has never been.
pub fn new_key() -> anyhow::Result<CryptoKey> {
    let seed = runtime::clock::seed()?;
    let secret = seed[..16].try_into().expect("16 bytes");
    Ok(CryptoKey::new(daemon::wall_now(), secret))
}

/// Makes the store in `data`. Refuses to touch one that is there.
pub fn make_store(data: &Path, params: &mon::MkfsParams) -> anyhow::Result<()> {
    let path = store_path(data);
    if path.exists() {
        bail!("{} already exists; a new cluster needs an empty directory", path.display());
    }
    store::write(data, &mon::mkfs(params)?)
}

pub fn run(args: &MonArgs) -> anyhow::Result<i32> {
    match &args.command {
        Some(MonCommand::Mkfs(args)) => mkfs(args).map(|()| 0),
        Some(MonCommand::Join(args)) => block_on(join(args)).map(|()| 0),
        Some(MonCommand::Alone(args)) => alone(args).map(|()| 0),
        Some(MonCommand::Rebuild(args)) => rebuild::run(args).map(|()| 0),
        None => serve(&args.run),
    }
}

fn mkfs(args: &MkfsArgs) -> anyhow::Result<()> {
    let fsid = match args.fsid {
        Some(fsid) => fsid,
        None => daemon::new_uuid()?,
    };
    let addr = EntityAddrVec::of_monitor(args.listen);
    let params = mon::MkfsParams {
        fsid,
        now: daemon::wall_now(),
        mons: vec![(args.name.clone(), addr)],
        admin_key: new_key()?,
        mon_key: new_key()?,
        osds: Vec::new(),
        entities: Vec::new(),
        chooseleaf_type: args.chooseleaf_type,
        config: Vec::new(),
    };
    if args.keyring.exists() {
        bail!("{} already exists", args.keyring.display());
    }
    make_store(&args.data, &params)?;
    let admin = AuthName::new(EntityKind::Client, "admin");
    files::write_private(&args.keyring, &files::keyring(&admin, &params.admin_key))?;
    private::sync_with_directories(&args.keyring)
        .with_context(|| format!("cannot write {}", args.keyring.display()))?;
    println!("cluster {fsid}: start it with `kermes mon --data {}`", args.data.display());
    Ok(())
}

/// Carries out a command that has to succeed.
async fn order(cluster: &Cluster, command: serde_json::Value) -> anyhow::Result<Bytes> {
    let (result, status, output) = ask_monitor(cluster, command.to_string()).await?;
    ensure!(result == 0, "{}: {status}", command["prefix"].as_str().unwrap_or_default());
    Ok(output)
}

async fn join(args: &JoinArgs) -> anyhow::Result<()> {
    fetch_store(args, true).await?;
    println!(
        "mon.{name} has a store: start it with `kermes mon --name {name} --data {}`",
        args.data.display(),
        name = args.name
    );
    Ok(())
}

/// Adds a monitor to the MonMap, and writes its store. With `environment`, CEPH_ARGS and CEPH_KEYRING count.
pub async fn fetch_store(args: &JoinArgs, environment: bool) -> anyhow::Result<()> {
    let path = store_path(&args.data);
    ensure!(
        args.force || !path.exists(),
        "{} already exists; stop the monitor, and replace it with --force",
        path.display()
    );
    let _lock = store::lock(&args.data)?;
    let connect = ConnectArgs {
        conf: args.conf.clone(),
        environment,
        ..ConnectArgs::admin(Path::new(""), CONNECT_PATIENCE)
    };
    let cluster = connect.connect().await?;
    provision::monitors::check_cluster(&cluster, &connect).await?;
    let known = order(&cluster, json!({"prefix": "mon dump", "format": "json"})).await?;
    let known: serde_json::Value = serde_json::from_slice(&known)?;
    let is_known = known["mons"].as_array().into_iter().flatten().any(|m| m["name"] == args.name);
    match args.listen {
        Some(addr) => {
            let addr = addr.to_string();
            let command = json!({"prefix": "mon add", "name": args.name, "addr": addr});
            order(&cluster, command).await?;
        }
        None => ensure!(is_known, "mon.{} is new: set its address with --listen", args.name),
    }
    let changes = mon::log::new_store(snapshot::fetch(&cluster).await?)?;
    store::write(&args.data, &changes)
}

fn alone(args: &AloneArgs) -> anyhow::Result<()> {
    let path = store_path(&args.data);
    ensure!(path.exists(), "{} does not exist; check --data", path.display());
    let (kv, store) = store::open(&args.data)?;
    let (changes, gone) = mon::quorum::alone(&store, &args.name, daemon::wall_now())?;
    kv.apply(&changes).with_context(|| path.display().to_string())?;
    match gone.is_empty() {
        true => println!("mon.{} is the only one", args.name),
        false => println!("mon.{} is the only one now; gone: {}", args.name, gone.join(", ")),
    }
    Ok(())
}

/// Room for the store in `data`; all zeros if the system does not say.
fn disk_room(data: &Path) -> DiskRoom {
    let Ok((total, available)) = runtime::room::of(data) else { return DiskRoom::default() };
    let store = std::fs::metadata(store_path(data)).map_or(0, |file| file.len());
    DiskRoom { total, available, store }
}

/// Reports the free space to the monitor. It needs a thread of its own, because a file system that hangs blocks it.
fn watch_disk(data: &Path, monitor: &tokio_driver::Handle<mon::Monitor>) {
    loop {
        let room = disk_room(data);
        monitor.call(move |mon, now, fx| mon.on_disk_room(now, room, fx));
        std::thread::sleep(DISK_EVERY);
    }
}

/// What ceph.conf sets for a monitor, with those options of `[osd]` that it follows on behalf of OSDs.
fn file_options(conf: &Conf, entity: &Entity) -> BTreeMap<String, String> {
    let any_osd = files::entity(AuthName::new(EntityKind::Osd, ""));
    let mut options = conf.options(entity);
    for name in mon::config_service::OF_OSDS {
        if let (false, Some(value)) = (options.contains_key(name), conf.get(&any_osd, name)) {
            options.insert(name.to_owned(), value);
        }
    }
    options
}

/// What ceph.conf says about authentication.
fn auth_config(
    conf: Option<&Conf>,
    entity: &Entity,
    log: &mut runtime::LogSink,
) -> anyhow::Result<mon::AuthConfig> {
    let required = Required::read(|name| conf?.get(entity, name))?;
    if let Err(e) = required.of_osd() {
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, &e.to_string());
    }

    let emergency = conf.and_then(|conf| conf.get(entity, EMERGENCY_CIPHERS));
    let emergency = emergency.filter(|text| !text.is_empty()).map(|text| Cipher::parse_list(&text));
    let emergency_ciphers = emergency.transpose().context(EMERGENCY_CIPHERS)?;
    if emergency_ciphers.is_some() {
        let text = format!("{EMERGENCY_CIPHERS} overrides auth_allowed_ciphers");
        log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
    }
    Ok(mon::AuthConfig { required, emergency_ciphers, ..Default::default() })
}

/// Starts the threads that run schedules and tasks on images.
fn spawn_image_workers(args: &RunArgs, handle: &tokio_driver::Handle<mon::Monitor>) {
    let (name, level) = (format!("mon.{}", args.name), args.log.into());
    for task in [Task::TrashPurge, Task::MirrorSnapshot] {
        let name = name.clone();
        schedules::spawn(handle.clone(), task, move || daemon::logger(name, level));
    }
    bindings::spawn(handle.clone());
    let own_name = name.clone();
    rounds::spawn(handle.clone(), move || daemon::logger(own_name, level));
    let own = name.clone();
    usage::spawn(handle, move || daemon::logger(own, level));
    tasks::spawn(handle.clone(), move || daemon::logger(name, level));
}

fn serve(args: &RunArgs) -> anyhow::Result<i32> {
    let data = args.data.as_deref().expect("clap requires it");
    let path = store_path(data);
    if !path.exists() {
        bail!("{} is not there; `kermes mon mkfs` makes it", path.display());
    }
    let room = disk_room(data);
    if let Some(why) = mon::disk_room::shortage(&room) {
        bail!("{}: {why}", data.display());
    }
    runtime::process::make_all_private();
    let mut log = daemon::logger(format!("mon.{}", args.name), args.log.into());
    for (level, text) in private::close_store(data, &path) {
        log(runtime::clock::Clock::new().now(), level, &text);
    }
    let (kv, store) = store::open(data)?;
    let conf = files::read_conf(args.conf.as_deref())?;
    let entity = files::entity(AuthName::new(EntityKind::Mon, &args.name));
    let auth = auth_config(conf.as_ref(), &entity, &mut log)?;
    let options = conf.as_ref().map(|conf| file_options(conf, &entity)).unwrap_or_default();
    let service = mon::mon_service::MonService::load(&store, &args.name, daemon::wall_now())?
        .with_context(|| format!("{} holds no MonMap", path.display()))?;
    let Some(addrs) = service.map.mons.get(&args.name).map(|mon| mon.addrs.clone()) else {
        let (path, name) = (path.display(), &args.name);
        runtime::reportln!(
            "kermes: {path} does not name mon.{name}; if that was removed, disable its unit and delete its directory"
        );
        return Ok(EXIT_REMOVED);
    };
    let mon_host = || {
        files::monitors(conf.as_ref().context("no ceph.conf found; give one with --conf")?, &entity)
            .map_err(Into::into)
    };
    let (addrs, candidates) = match args.listen {
        Some(listen) => address::choose(&addrs, listen, mon_host())?,
        None => (addrs, Vec::new()),
    };
    let (name, hostname) = (args.name.clone(), entity.host.clone());
    let config = mon::Config { name, addrs: addrs.clone(), auth: auth.clone(), hostname, options };
    let mut node = mon::Monitor::new(config, store, runtime::clock::seed()?)?;
    node.seek_peers_at(candidates);
    node.describe_host(crate::host::metadata());
    let sock = addrs.msgr2().and_then(|a| a.sock).context("the MonMap has no msgr2 address")?;
    if let Some(conf) = &conf {
        daemon::remark(conf, &entity, &mut log);
    }
    let socket = conf.as_ref().and_then(|conf| daemon::admin_socket(conf, &entity, &mut log));
    let web = web::listen(args.metrics, (conf.as_ref(), &entity), &mut node, &mut log)?;
    let served = Served { socket, web };
    // Removed when this returns.
    let _file = served.file();
    let listener = daemon::listen(sock, daemon::OSD_PORTS).map_err(address::explain)?;
    let resources = tokio_driver::Resources {
        listeners: vec![listener],
        device: None,
        kv: Some(Box::new(kv)),
        log,
    };
    let (handle, calls) = tokio_driver::handle::<mon::Monitor>();
    spawn_image_workers(args, &handle);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let (asker, mut questions) = asker::asker();
        admin::spawn(served, &asker)?;
        let (data, monitor) = (data.to_owned(), handle.clone());
        std::thread::Builder::new()
            .name("disk".into())
            .spawn(move || watch_disk(&data, &monitor))?;
        let mut legacy_port = legacy_port::LegacyPort::new(handle.clone(), &auth.required);
        // Whether there is a quorum is up to others.
        notify::when_ready(&asker, "version", |_| true);
        tokio::spawn(async move {
            while let Some(question) = questions.recv().await {
                web::answer(&handle, question);
            }
        });
        let after_turn = |mon: &mut _, now, fx: &mut _| legacy_port.follow(mon, now, fx);
        Ok(tokio_driver::run(node, resources, calls, true, after_turn).await?)
    })
}
