//! `kermes osd`.

mod find;
mod listeners;
mod metadata;
mod networks;
mod options;
mod polling;
mod resources;
mod threads;

pub use storetool::{MkfsArgs, check_unused, mkfs};

use super::rdma::RdmaArgs;
use crate::{daemon, private};
use anyhow::{Context, ensure};
use clap::{Args, Subcommand, ValueEnum};
use client::files;
use listeners::Listeners;
use messenger::auth::required::Required;
use messenger::auth::{AuthMethod, AuthName};
use messenger::table::Limits;
use options::{
    DISCARD, PROTECTED, cpu_latency, device_class, device_node, rdma_config, served, switch,
};
use osd::OsdConfig;
use runtime::cpu_latency::Wanted;
use std::net::SocketAddr;
use std::path::PathBuf;
use storetool::disk_keys::{self, Source};
use storetool::{PROTECTED_FILE, open_store};
use threads::run_cores;
use types::EntityKind;
use types::node::{CoreId, LogLevel};

/// Serve placement groups from one device.
///
/// With the package, `kermes osd add DEVICE` does everything. Without it, `kermes osd mkfs` creates the
/// store once. `kermes osd --device PATH` then serves it until SIGTERM or
/// Ctrl-C. The OSD's ID is read from the device, the monitors' addresses from ceph.conf, and its key
/// from a keyring.
///
/// Settings in ceph.conf under [osd.N], [osd] or [global]:
///
/// bdev_enable_discard = true|false: discard segments when they become free. The default is true for
/// non-rotational block devices that support discard, and false for files, which would lose their
/// preallocated blocks.
///
/// bdev_power_loss_protected = true|false: same as --power-loss-protected.
///
/// public_network, cluster_network = 10.1.0.0/24: the networks for client traffic and for traffic between
/// OSDs. The OSD listens on this host's address in each; public_addr and cluster_addr set the addresses
/// directly.
///
/// osd_memory_target = 4G: the memory that the OSD aims to stay within, at most 80% of its cgroup's limit.
/// The default is the disk's equal share of half the host's memory, and at least 4G.
///
/// osd_numa_node = N: run on this NUMA node's CPUs, instead of those of the device's node.
///
/// ms_bind_port_min, ms_bind_port_max: the OSD's port range, 6800 to 7568 by default.
///
/// To inspect a running OSD, use its admin socket (`kermes daemon osd.N help`), or its Prometheus metrics
/// (--metrics-listen, or `metrics_listen = ADDR:PORT`).
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct OsdArgs {
    #[command(subcommand)]
    command: Option<OsdCommand>,
    #[command(flatten)]
    run: RunArgs,
}

#[derive(Debug, Subcommand)]
enum OsdCommand {
    /// Create an empty store on a block device or file.
    Mkfs(MkfsArgs),
    #[command(flatten)]
    Provision(provision::OsdCommand),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Reactor {
    /// uring, or tokio if io_uring is not available.
    Auto,
    /// The built-in io_uring event loop.
    Uring,
    /// For containers that forbid io_uring. Slower, and without RDMA.
    Tokio,
    /// A glommio executor per core.
    #[cfg(feature = "glommio")]
    Glommio,
}

#[derive(Debug, Args)]
pub struct RunArgs {
    /// Block device or file that `kermes osd mkfs` has prepared.
    #[arg(long, value_name = "PATH", required_unless_present = "id")]
    pub device: Option<PathBuf>,
    /// OSD ID, the N of osd.N. Without --device, the device that holds this OSD's store is found
    /// automatically. With --device, the store must have this ID.
    #[arg(long, value_name = "N")]
    pub id: Option<u32>,
    /// Rewrite a damaged superblock even if the device looks wiped or reused. WARNING: this destroys
    /// the partition table or file system that the device may hold now.
    #[arg(long, requires = "device")]
    pub repair_superblock: bool,
    /// Configuration with the monitors' addresses.
    #[arg(short, long, value_name = "FILE")]
    pub conf: Option<PathBuf>,
    /// Keyring with the key of osd.N.
    #[arg(long, value_name = "FILE")]
    pub keyring: Option<PathBuf>,
    /// Address to listen on and publish in the OSD map. Port 0 selects the first free port from
    /// ms_bind_port_min to ms_bind_port_max. With several cores, each also listens on its own port in that
    /// range, so that `kermes` clients can send operations directly to the core that serves them. The default
    /// is this host's address in `public network`, or else the address from which it reaches the monitors.
    #[arg(long, value_name = "ADDR:PORT")]
    pub listen: Option<SocketAddr>,
    /// Number of cores to run on. The default is an equal share of the CPUs for each disk of this one's class,
    /// up to 8 on NVMe, 2 on other SSDs, 1 on a hard disk or a file, and the number of store shards. With more
    /// cores than shards, the store is first resharded, which copies PGs within the device.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub cores: Option<u16>,
    /// Pin the cores to consecutive CPUs, starting with this one.
    #[arg(long, value_name = "CPU")]
    pub cpu_first: Option<usize>,
    /// Event loop of the cores.
    #[arg(long, value_enum, default_value_t = Reactor::Auto)]
    pub reactor: Reactor,
    /// Declare that the block device's write cache survives a power cut, so that no flushes are issued.
    /// WARNING: if that is not true, a power cut loses acknowledged writes and may leave the store
    /// unmountable, on all OSDs that lose power together. Not needed if the kernel reports `write through`
    /// in /sys/block/DISK/queue/write_cache.
    #[arg(long)]
    pub power_loss_protected: bool,
    /// CRUSH device class. The default is `crush device class` in ceph.conf, or else hdd, ssd or nvme
    /// according to the device.
    #[arg(long, value_name = "NAME")]
    pub class: Option<String>,
    /// Limit the wake-up latency of idle CPUs to this many microseconds while a core is busy, which lowers
    /// latency at low queue depth. auto: 2, or 0 in a virtual machine, where idle CPUs then never halt.
    /// off: leave it to the kernel. Needs write access to /dev/cpu_dma_latency. Same as `cpu latency` in
    /// ceph.conf.
    #[arg(long, value_name = "auto|off|US")]
    pub cpu_latency: Option<Wanted>,
    /// Serve metrics in Prometheus's text format at http://ADDR:PORT/metrics; off by default.
    #[arg(long, value_name = "ADDR:PORT")]
    pub metrics_listen: Option<SocketAddr>,
    /// Lowest severity to log.
    #[arg(long, value_enum, default_value_t = daemon::Verbosity::Info)]
    pub log: daemon::Verbosity,
    #[command(flatten)]
    pub polling: polling::PollingArgs,
    #[command(flatten)]
    pub rdma: RdmaArgs,
}

pub fn run(args: &OsdArgs) -> anyhow::Result<i32> {
    match &args.command {
        Some(OsdCommand::Mkfs(args)) => mkfs(args).map(|()| 0),
        Some(OsdCommand::Provision(command)) => command.run().map(|()| 0),
        None => match serve(&args.run)? {
            osd::misplaced::EXIT_MISPLACED => Err(resources::restart_to_move_pgs()),
            code => Ok(code),
        },
    }
}

fn serve(args: &RunArgs) -> anyhow::Result<i32> {
    let conf = files::read_conf(args.conf.as_deref())?
        .context("no ceph.conf found; give one with --conf")?;
    let any_osd = files::entity(AuthName::new(EntityKind::Osd, ""));
    let cluster = match conf.get(&any_osd, "fsid") {
        Some(text) => Some(super::parse_fsid(&text).map_err(anyhow::Error::msg)?),
        None => None,
    };
    let path = match (&args.device, args.id) {
        (Some(path), _) => disk_keys::unlock(path, &Source::admin(args.conf.as_deref()))?,
        (None, id) => {
            let id = id.expect("clap requires one of them");
            storetool::device_of(id, cluster, provision::host::OsdDirectory(id).uuid())?
        }
    };
    let path = path.as_path();
    let (mut device, superblock) = resources::await_own_release(|| open_store(path, cluster))?;
    if let Some(id) = args.id {
        let found = superblock.osd;
        ensure!(found.0 == id, "{} holds the store of osd.{found}, not osd.{id}", path.display());
    }
    let mut log = daemon::logger(format!("osd.{}", superblock.osd), args.log.into());
    storetool::repair_superblock(&device, &superblock, args.repair_superblock, &mut log)
        .with_context(|| path.display().to_string())?;
    let superblock = storetool::upgrade_store(&device, superblock, &mut log)?;
    let now = runtime::clock::Clock::new().now();
    runtime::process::make_all_private();
    for (level, text) in private::close(&[path]) {
        log(now, level, &text);
    }
    let name = AuthName::new(EntityKind::Osd, &superblock.osd.to_string());
    let entity = files::entity(name.clone());
    daemon::remark(&conf, &entity, &mut log);
    let host = storetool::Host::current();
    let cores = resources::cores(args.cores, host.default_cores(path), superblock.shards);
    let superblock = resources::move_pgs_if_asked(&device, superblock, &mut log)?;
    let superblock = resources::provide_shards(&device, superblock, cores, &mut log)?;
    if args.cpu_first.is_none() {
        resources::choose_numa_node((&conf, &entity), &host, path, cores, &mut log)?;
    }
    let defaults = resources::defaults(&host, path, &mut log);
    let cache_limit =
        resources::cache_limit((&conf, &entity), (&host, &defaults), &superblock, cores, &mut log)?;
    let protected =
        args.power_loss_protected || switch(&conf, &entity, PROTECTED)?.unwrap_or(false);
    if protected && !device.set_power_loss_protected() {
        log(now, LogLevel::Warn, PROTECTED_FILE);
    }
    let discard = device.can_discard()
        && switch(&conf, &entity, DISCARD)?.unwrap_or(device.is_worth_discarding());
    let text = format!(
        "device {}: {}; free segments {}",
        path.display(),
        device.describe(),
        if discard { "are discarded" } else { "are kept" }
    );
    log(now, LogLevel::Info, &text);
    if let Some(text) = storetool::unused_space(&superblock, device.size()) {
        log(now, LogLevel::Warn, &text);
    }
    let monitors = files::monitors(&conf, &entity)?;
    let rdma = rdma_config(args, &conf, &entity, &monitors)?;
    let required = Required::read(|name| conf.get(&entity, name))?;
    let key = match required.of_osd()? {
        AuthMethod::Cephx => Some(files::find_key(&conf, &entity, args.keyring.as_deref())?),
        AuthMethod::None => None,
    };
    let ports = daemon::osd_ports(&conf, &entity)?;
    let listen = match args.listen.or_else(|| networks::PUBLIC.address(&conf, &entity, &mut log)) {
        Some(addr) => addr,
        None => find::own_address(&monitors)?,
    };
    let back =
        networks::CLUSTER.address(&conf, &entity, &mut log).filter(|back| back.ip() != listen.ip());
    let open = |at| Listeners::open(at, cores, ports.clone(), &mut log);
    let listeners: Vec<_> =
        std::iter::once(listen).chain(back).map(open).collect::<Result<_, _>>()?;
    let public = listeners[0].addresses(cores)?;
    let cluster = listeners.get(1).map(|back| back.addresses(cores)).transpose()?;
    let class = device_class(args, path, &conf, &entity)?;
    let cpu_latency = cpu_latency(args, &conf, &entity, &mut log)?;
    let polling = args.polling.resolve(&conf, &entity, args.reactor)?;
    let served = served(args, &conf, &entity, &mut log)?;
    let mut options = conf.options(&entity);
    crate::crush_hook::run(&conf.cluster, &entity, &mut options)?;
    let mut configs = Vec::new();
    for core in 0..cores {
        configs.push(OsdConfig {
            superblock,
            addrs: public.shared.clone(),
            core_addrs: public.of_cores.clone(),
            cluster: cluster.clone(),
            monitors: monitors.clone(),
            key,
            required: required.clone(),
            core: CoreId(core),
            cores,
            seed: runtime::clock::seed()?,
            hostname: entity.host.clone(),
            version: mon::VERSION.to_owned(),
            device_class: class.clone(),
            device_node: device_node(path),
            limits: Limits::default(),
            store_cache_bytes: cache_limit,
            store_miss_one_in: 0,
            store_discard: discard,
            options: options.clone(),
        });
    }
    // Removed when this returns.
    let _file = served.file();
    let mut metadata = crate::host::metadata();
    metadata.extend(metadata::describe(path, listen.ip(), back.unwrap_or(listen).ip()));
    let hardware = (&device, &metadata, &defaults);
    run_cores(args, configs, listeners, hardware, rdma, (cpu_latency, polling), served)
}
