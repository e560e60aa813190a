//! `kermes dev`: a cluster on this machine, for trying things and for tests.

mod foreign;
mod fs;
mod nvmeof;
mod ports;
mod process;
mod ready;
mod s3;
mod started;
mod volumes;

use super::connect::block_on;
use super::rdma::Setup;
use super::{mon as mon_cmd, osd as osd_cmd};
use crate::{daemon, private};
use anyhow::{Context, anyhow, ensure};
use clap::{Args, Subcommand, ValueEnum};
use client::files;
use messenger::auth::AuthName;
pub use process::running;
use ready::{last_line, wait_until_clean};
use runtime::cpu_latency::Wanted;
pub use started::Started;
use std::io::Read;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use types::{EntityAddrVec, EntityKind, Fsid};

/// How long daemons may take to be there, and to stop.
const UP_PATIENCE: Duration = Duration::from_secs(60);
/// In the folder until the pools are made that the first start was asked for.
const WITHOUT_POOLS: &str = "without-pools";

/// Run a cluster on this machine: monitors and OSDs as background processes on loopback.
#[derive(Debug, Args)]
pub struct DevArgs {
    #[command(subcommand)]
    command: DevCommand,
}

#[derive(Debug, Subcommand)]
enum DevCommand {
    /// Start a cluster in a directory, creating it first if it does not exist.
    ///
    /// Run it again on the same directory to start stopped daemons; data are kept. Waits until every
    /// placement group is active+clean, then prints how to use the cluster with ceph and rados. A new
    /// cluster that does not come up, or is interrupted, leaves no daemon behind.
    Up(UpArgs),
    /// Stop the cluster in a directory.
    Down(DownArgs),
    /// Show which daemons of a cluster are running.
    Status(DirArgs),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Auth {
    Cephx,
    None,
}

#[derive(Debug, Args)]
pub struct UpArgs {
    /// Directory of the cluster.
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Monitors of a new cluster. Three survive the loss of one, five the loss of two.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=5))]
    pub mons: u32,
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=64))]
    pub osds: u32,
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub cores_per_osd: u16,
    /// Store shards of each new OSD, a power of two; by default one for each core.
    #[arg(long, value_name = "N")]
    pub shards: Option<u16>,
    /// Size of each OSD's file, which is sparse.
    #[arg(long, value_name = "SIZE", default_value = "10GiB", value_parser = super::connect::parse_bytes)]
    pub osd_size: u64,
    /// Write the files in full first, so that durable writes do not wait for the file system to
    /// allocate blocks.
    #[arg(long, conflicts_with = "device")]
    pub preallocate: bool,
    /// Block devices for OSDs instead of files, the first for osd.0. May be given several times.
    #[arg(long, value_name = "PATH")]
    pub device: Vec<PathBuf>,
    /// Overwrite what these devices hold.
    #[arg(long, requires = "device")]
    pub force: bool,
    /// Create a pool. SIZE is a number of replicas (rbd:3:32), or the data and parity chunks of an
    /// erasure-coded pool (data:4+2:32). May be given several times.
    #[arg(long, value_name = "NAME:SIZE:PGS", value_parser = parse_pool)]
    pub pool: Vec<PoolSpec>,
    /// Create the file system `cephfs`, and start two metadata servers for it (Debian's package ceph-mds).
    #[arg(long)]
    pub fs: bool,
    /// Start an S3 gateway (Debian's package radosgw) at this port, 7480 if none is given, and create a user
    /// and a bucket. The cluster keeps the gateway and its port.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "7480")]
    pub s3: Option<u16>,
    /// Start two NVMe-oF gateways at this TCP port and the next, 4420 if none is given, and serve a new image
    /// to any host. The cluster keeps the gateways and their ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "4420")]
    pub nvmeof: Option<u16>,
    /// Port of the first monitor; by default 3300, or the next free range. Further monitors use the following
    /// ports, and OSDs and their cores those from ten above it. The cluster keeps its ports.
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    #[arg(long, value_enum, default_value_t = Auth::Cephx)]
    pub auth: Auth,
    /// Serve metrics of each OSD for Prometheus: osd.N at this port plus N, path /metrics.
    #[arg(long, value_name = "PORT")]
    pub metrics_port: Option<u16>,
    /// Serve a web page of the cluster at this port, 9283 if none is given, and metrics of all of it at
    /// /metrics. Further monitors use the following ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "9283")]
    pub web_port: Option<u16>,
    /// Event loop of the OSDs' cores.
    #[arg(long, value_enum, default_value_t = osd_cmd::Reactor::Auto)]
    pub reactor: osd_cmd::Reactor,
    /// See `kermes osd --help`.
    #[arg(long, value_name = "auto|off|US")]
    pub cpu_latency: Option<Wanted>,
    /// Address of the daemons: one that clients on other machines reach. By default 127.0.0.1; the
    /// cluster keeps it.
    #[arg(long, value_name = "IP")]
    pub host: Option<IpAddr>,
    /// Device for RDMA between OSDs, as `rdma link` names it; --host is an address of it, unless
    /// connections are set up over TCP.
    #[arg(long, value_name = "NAME")]
    pub rdma_device: Option<String>,
    /// How RDMA connections are set up.
    #[arg(long, value_enum, value_name = "WAY", default_value_t = Setup::Cm, requires = "rdma_device")]
    pub rdma_setup: Setup,
    /// Let OSDs fetch large payloads from each other by RDMA READ, which is the default.
    #[arg(long, requires = "rdma_device")]
    pub rdma_remote_reads: bool,
}

#[derive(Debug, Args)]
pub struct DownArgs {
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Remove the directory and all data in it.
    #[arg(long)]
    pub wipe: bool,
}

#[derive(Debug, Args)]
pub struct DirArgs {
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
}

#[derive(Debug, Clone)]
pub struct PoolSpec {
    pub name: String,
    /// OSDs for each PG.
    pub size: u32,
    /// How many of them store parity, if the pool is erasure-coded.
    pub parity: Option<u32>,
    pub pgs: u32,
}

fn parse_pool(text: &str) -> Result<PoolSpec, String> {
    let wrong = || format!("{text} is not NAME:SIZE:PGS, for example rbd:3:32 or data:4+2:32");
    let mut parts = text.rsplitn(3, ':');
    let pgs = parts.next().and_then(|p| p.parse().ok()).ok_or_else(wrong)?;
    let count = |text: &str| text.parse::<u8>().map(u32::from).map_err(|_| wrong());
    let size = parts.next().ok_or_else(wrong)?;
    let (size, parity) = match size.split_once('+') {
        Some((data, parity)) => (count(data)? + count(parity)?, Some(count(parity)?)),
        None => (count(size)?, None),
    };
    let name = parts.next().filter(|n| !n.is_empty()).ok_or_else(wrong)?.to_owned();
    Ok(PoolSpec { name, size, parity, pgs })
}

pub fn run(args: &DevArgs) -> anyhow::Result<i32> {
    match &args.command {
        DevCommand::Up(args) => {
            if args.dir.join("ceph.conf").exists() {
                // A cluster that has served may only need more time, or serve with less.
                up(args, None).map_err(|e| {
                    let dir = args.dir.display();
                    anyhow!("{e:#}; the started daemons keep running: kermes dev down --dir {dir} stops them")
                })?;
            } else {
                let started = Started::new(None)?;
                up(args, Some(&started))?;
                started.keep();
            }
            print_usage(args)?;
            Ok(0)
        }
        DevCommand::Down(args) => down(&args.dir, args.wipe).map(|()| 0),
        DevCommand::Status(args) => status(&args.dir),
    }
}

/// Starts what is not running and waits until all of it serves. `started` is told of each daemon.
pub fn up(args: &UpArgs, started: Option<&Started>) -> anyhow::Result<()> {
    if args.fs {
        foreign::MDS.find()?;
    }
    if args.s3.is_some() {
        foreign::RGW.find()?;
    }
    if !args.dir.join("ceph.conf").exists() {
        let failed = || format!("cannot make a cluster in {}", args.dir.display());
        create(args, ports::choose(args)?).with_context(failed)?;
    }
    let dir = args.dir.canonicalize()?;
    runtime::process::make_all_private();
    private::close_cluster(&dir);
    make_folders(&dir)?;
    let conf = dir.join("ceph.conf");
    let monitors = ports::monitors_of(&conf)?;
    let host = args.host.unwrap_or(monitors[0].ip());
    let port = args.port.unwrap_or(monitors[0].port());
    let start = |name: &str, command: &[&str]| {
        Started::add_to(started, || process::start(&dir, name, command))
    };
    let mut daemons = process::all_running(&dir)?;
    let is_running = |name: &str| daemons.iter().any(|d| d.name == name);
    let mut fresh = Vec::new();
    for (index, (id, addr)) in mon_ids(&dir)?.into_iter().zip(monitors).enumerate() {
        let name = format!("mon.{id}");
        if !is_running(&name) {
            ports::check_monitor(&name, addr)?;
            let data = text(&dir.join(&name));
            let web = args.web_port.map(|port| format!("127.0.0.1:{}", port + index as u16));
            let mut command = vec!["mon", "--name", &id, "--data", &data];
            command.extend(web.iter().flat_map(|addr| ["--metrics", addr.as_str()]));
            fresh.push(start(&name, &command)?);
        }
    }
    let mut osds = Vec::new();
    for (id, device_path) in osd_devices(&dir)? {
        let name = format!("osd.{id}");
        if is_running(&name) {
            continue;
        }
        let listen = ports::of_osd(host, port, id)?;
        let listen = ports::check_osd(listen, id, args.port.is_some())?.to_string();
        let command = osd_command(args, id, &device_path, &listen);
        let command: Vec<&str> = command.iter().map(String::as_str).collect();
        fresh.push(start(&name, &command)?);
        osds.push(id);
    }
    daemons.append(&mut fresh);
    let marker = dir.join(WITHOUT_POOLS);
    let pools = marker.exists().then_some(args.pool.as_slice());
    block_on(wait_until_clean(&dir, &daemons, &osds, pools))?;
    if marker.exists() {
        std::fs::remove_file(marker)?;
    }
    let after_osds =
        ports::of_osd(host, port, osd_devices(&dir)?.last().map_or(0, |(id, _)| id + 1))?;
    block_on(fs::up(&dir, args.fs, after_osds, started))?;
    block_on(nvmeof::up(&dir, host, args.nvmeof, started))?;
    block_on(s3::up(&dir, host, args.s3, started))
}

/// Arguments of `kermes` for an OSD.
fn osd_command(args: &UpArgs, id: u32, device: &Path, listen: &str) -> Vec<String> {
    let name = |value: Option<clap::builder::PossibleValue>| {
        value.expect("a named value").get_name().to_owned()
    };
    let keyring = text(&device.with_file_name("keyring"));
    let mut command = vec!["osd".to_owned()];
    let mut add = |option: &str, value: String| command.extend([option.to_owned(), value]);
    add("--device", text(device));
    add("--keyring", keyring);
    add("--cores", args.cores_per_osd.to_string());
    add("--listen", listen.to_owned());
    add("--reactor", name(args.reactor.to_possible_value()));
    if let Some(device) = &args.rdma_device {
        add("--rdma-device", device.clone());
        add("--rdma-setup", name(args.rdma_setup.to_possible_value()));
        if args.rdma_remote_reads {
            add("--rdma-remote-reads", "true".to_owned());
        }
    }
    if let Some(wanted) = args.cpu_latency {
        add("--cpu-latency", wanted.to_string());
    }
    if let Some(port) = args.metrics_port {
        add("--metrics-listen", format!("127.0.0.1:{}", port + id as u16));
    }
    command
}

/// Folders that may have been removed to make room.
fn make_folders(dir: &Path) -> anyhow::Result<()> {
    for name in ["pids", "log"] {
        let path = dir.join(name);
        std::fs::create_dir_all(&path).with_context(|| text(&path))?;
    }
    Ok(())
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Names of the folder's monitors, in the order of ceph.conf: `a` of mon.a.
fn mon_ids(dir: &Path) -> anyhow::Result<Vec<String>> {
    let mut ids = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name();
        ids.extend(name.to_string_lossy().strip_prefix("mon.").map(str::to_owned));
    }
    ids.sort();
    Ok(ids)
}

/// Every OSD of the folder: number and device.
fn osd_devices(dir: &Path) -> anyhow::Result<Vec<(u32, PathBuf)>> {
    let mut osds = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if let Some(id) = name.strip_prefix("osd.").and_then(|n| n.parse().ok()) {
            osds.push((id, path.join("block")));
        }
    }
    osds.sort();
    Ok(osds)
}

/// Folders, configuration, keys, the monitor's store and the OSDs' devices. The configuration is
/// written last, so that an interrupted start is begun anew.
fn create(args: &UpArgs, port: u16) -> anyhow::Result<()> {
    let spare = args.device.len().saturating_sub(args.osds as usize);
    ensure!(spare == 0, "there are {spare} more devices than OSDs; raise --osds");
    // All of them before the first one is written to.
    for device in args.device.iter().filter(|_| !args.force) {
        osd_cmd::check_unused(device)?;
    }
    let made = !args.dir.exists();
    private::make_directory(&args.dir)?;
    runtime::process::make_all_private();
    let dir = std::path::absolute(&args.dir)?;
    if !made && std::fs::read_dir(&dir)?.next().is_some() {
        ensure!(
            dir.join("unfinished").exists(),
            "{} is not empty and holds no cluster",
            dir.display()
        );
        remove_all_within(&dir)?;
    }
    std::fs::write(dir.join("unfinished"), "")?;
    let fsid = daemon::new_uuid()?;
    let mons: Vec<_> = ports::of_monitors(args, port);
    let mut osds = Vec::new();
    for id in 0..args.osds {
        osds.push(create_osd(&dir, id, fsid, args)?);
    }
    let size_max = args.pool.iter().map(|p| p.size).max().unwrap_or(0);
    ensure!(
        size_max <= args.osds,
        "a pool of size {size_max} needs as many OSDs: add --osds {size_max}"
    );
    let copies = args.osds.min(3);
    let option = |name: &str, value: String| ("global".to_owned(), name.to_owned(), value);
    let params = mon::MkfsParams {
        fsid,
        now: daemon::wall_now(),
        mons: mons
            .iter()
            .map(|(id, addr)| (id.clone(), EntityAddrVec::of_monitor(*addr)))
            .collect(),
        admin_key: mon_cmd::new_key()?,
        mon_key: mon_cmd::new_key()?,
        osds,
        entities: Vec::new(),
        chooseleaf_type: 0,
        config: vec![
            option("osd_pool_default_size", copies.to_string()),
            option("osd_pool_default_min_size", copies.saturating_sub(1).max(1).to_string()),
            option("osd_pool_default_pg_num", "32".into()),
            // So that `rados put` takes any file, as a whole.
            option("osd_max_object_size", (1u64 << 40).to_string()),
            option("mon_allow_pool_delete", "true".into()),
            option("mon_allow_pool_size_one", "true".into()),
            option("mon_warn_on_pool_no_redundancy", "false".into()),
            // As Ceph's vstart.sh has it: developers' disks are full.
            option("mon_data_avail_warn", "2".into()),
            option("mon_data_avail_crit", "1".into()),
        ],
    };
    for (id, _) in &mons {
        mon_cmd::make_store(&dir.join(format!("mon.{id}")), &params)?;
    }
    let admin = AuthName::new(EntityKind::Client, "admin");
    let keyring = dir.join("ceph.client.admin.keyring");
    files::write_private(&keyring, &files::keyring(&admin, &params.admin_key))?;
    let method = if args.auth == Auth::Cephx { "cephx" } else { "none" };
    // Not in [global]: clients would make sockets too.
    let sockets = dir.join("$cluster-$name.asok");
    let sockets = sockets.display();
    let core_ports = ports::of_cores(args, port)?;
    let mon_host: Vec<String> = params.mons.iter().map(|(_, addrs)| addrs.to_string()).collect();
    let mon_host = mon_host.join(",");
    let conf = format!(
        "[global]\n\
         fsid = {fsid}\n\
         mon host = {mon_host}\n\
         auth cluster required = {method}\n\
         auth service required = {method}\n\
         auth client required = {method}\n\
         \n\
         [mon]\n\
         admin socket = {sockets}\n\
         \n\
         [osd]\n\
         admin socket = {sockets}\n\
         ms bind port min = {}\n\
         ms bind port max = {}\n\
         \n\
         [client]\n\
         keyring = {}\n",
        core_ports.start(),
        core_ports.end(),
        keyring.display()
    );
    std::fs::write(dir.join(WITHOUT_POOLS), "")?;
    std::fs::write(dir.join("ceph.conf"), conf)?;
    std::fs::remove_file(dir.join("unfinished"))?;
    Ok(())
}

fn create_osd(dir: &Path, id: u32, fsid: Fsid, args: &UpArgs) -> anyhow::Result<mon::NewOsd> {
    let folder = dir.join(format!("osd.{id}"));
    std::fs::create_dir_all(&folder)?;
    let device = folder.join("block");
    let shards = match args.device.get(id as usize) {
        Some(path) => {
            std::os::unix::fs::symlink(std::path::absolute(path)?, &device)?;
            // The default of mkfs also considers a device's size and its zones.
            args.shards
        }
        None => {
            let file = std::fs::File::create_new(&device)?;
            if args.preallocate {
                fill(&file, args.osd_size).with_context(|| device.display().to_string())?;
            }
            file.set_len(args.osd_size)?;
            args.shards.or(args.cores_per_osd.checked_next_power_of_two())
        }
    };
    let uuid = daemon::new_uuid()?;
    osd_cmd::mkfs(&osd_cmd::MkfsArgs {
        device,
        id,
        fsid,
        osd_uuid: Some(uuid),
        shards,
        // A file was made just now.
        force: args.force || args.device.get(id as usize).is_none(),
    })?;
    let key = mon_cmd::new_key()?;
    let name = AuthName::new(EntityKind::Osd, &id.to_string());
    files::write_private(&folder.join("keyring"), &files::keyring(&name, &key))?;
    Ok(mon::NewOsd { id, uuid, key })
}

/// Writes `size_bytes` zeros.
fn fill(mut file: &std::fs::File, size_bytes: u64) -> std::io::Result<()> {
    std::io::copy(&mut std::io::repeat(0).take(size_bytes), &mut file)?;
    file.sync_all()
}

/// Empties a folder that a start left half made.
fn remove_all_within(dir: &Path) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() { std::fs::remove_dir_all(path)? } else { std::fs::remove_file(path)? }
    }
    Ok(())
}

/// Names of every daemon of the folder.
fn daemons(dir: &Path) -> anyhow::Result<Vec<String>> {
    let mut names: Vec<String> = mon_ids(dir)?.into_iter().map(|id| format!("mon.{id}")).collect();
    names.extend(osd_devices(dir)?.into_iter().map(|(id, _)| format!("osd.{id}")));
    names.extend(nvmeof::names(dir));
    for kind in foreign::ALL {
        names.extend(kind.names(dir)?);
    }
    Ok(names)
}

/// Stops every daemon of the directory, monitors last, and removes the directory if asked.
///
/// # Errors
/// If a daemon cannot be stopped: then the directory stays.
pub fn down(path: &Path, wipe: bool) -> anyhow::Result<()> {
    let dir = folder(path)?;
    process::stop(&process::all_running(&dir)?)?;
    for name in daemons(&dir)? {
        process::forget(&dir, &name);
    }
    if wipe {
        std::fs::remove_dir_all(&dir)
            .with_context(|| format!("cannot remove {}", dir.display()))?;
        if path.is_symlink() {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// The folder of a cluster that `dev up` has made, by its one path without links.
fn folder(path: &Path) -> anyhow::Result<PathBuf> {
    let dir = path.canonicalize().with_context(|| format!("{}", path.display()))?;
    let is_ours = dir.join("ceph.conf").exists() && dir.join("mon.a").is_dir();
    ensure!(is_ours, "{} holds no cluster of kermes dev", dir.display());
    Ok(dir)
}

/// Exit code 0 when every daemon runs, 1 otherwise.
fn status(dir: &Path) -> anyhow::Result<i32> {
    let dir = folder(dir)?;
    let mut all = true;
    for name in daemons(&dir)? {
        match running(&dir, &name) {
            Some(pid) => println!("{name:<8} running, pid {pid}"),
            None => {
                all = false;
                println!("{name:<8} stopped: {}", last_line(&dir.join(format!("log/{name}.log"))));
            }
        }
    }
    Ok(i32::from(!all))
}

fn print_usage(args: &UpArgs) -> anyhow::Result<()> {
    let dir = args.dir.canonicalize()?;
    let conf = dir.join("ceph.conf");
    println!("The cluster is up. To use it:");
    println!("    export CEPH_CONF={}", conf.display());
    println!("    ceph -s");
    println!("    ceph osd pool create p1 64");
    println!("    rados -p p1 put o1 FILE      (or: kermes rados -p p1 put o1 FILE)");
    if args.fs {
        println!("To mount its file system:");
        println!("    ceph-fuse --client_fs {} DIRECTORY", fs::NAME);
    }
    s3::print_usage(&dir)?;
    nvmeof::print_usage(&dir);
    if let Some(port) = args.web_port {
        println!("Its web page is http://127.0.0.1:{port}/");
    }
    println!("Stop it with: kermes dev down --dir {}", dir.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_is_name_copies_and_pgs() {
        let pool = parse_pool("a:b:3:32").unwrap();
        assert_eq!((pool.name.as_str(), pool.size, pool.pgs), ("a:b", 3, 32));
        let pool = parse_pool("data:4+2:8").unwrap();
        assert_eq!((pool.size, pool.parity), (6, Some(2)));
        assert!(parse_pool("p:3").is_err() && parse_pool("p:4+:8").is_err());
    }
}
