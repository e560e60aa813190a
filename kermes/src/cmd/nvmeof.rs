//! `kermes nvmeof`.

use super::connect::{ConnectArgs, client_config};
use super::rdma::TransportArgs;
use crate::daemon;
use clap::Args;
use runtime::uring::Polling;
use std::time::Duration;

/// More cores are seldom needed, and each has connections to all OSDs.
const DEFAULT_CORES_MAX: usize = 4;

/// Serve images to hosts over NVMe over Fabrics.
///
/// A gateway stores nothing. It gets its subsystems, namespaces, listeners and hosts from the monitors, where
/// `ceph nvmeof` sets them, and serves until SIGTERM or Ctrl-C. It waits for the cluster indefinitely. Run one on
/// each of two or more machines: all serve every namespace at the same time.
///
/// Its key needs: mon 'profile rbd, allow command "nvmeof beacon"' osd 'profile rbd pool=POOL'
#[derive(Debug, Args)]
#[command(mut_arg("connect_timeout", |arg| arg.hide(true)))]
pub struct NvmeofArgs {
    /// Name of this gateway in `ceph nvmeof listener add`; by default the short host name.
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,
    /// Number of cores to run on; by default the number of CPUs, up to 4.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    cores: Option<u16>,
    /// Pin the cores to consecutive CPUs, starting with this one.
    #[arg(long, value_name = "CPU")]
    cpu_first: Option<usize>,
    /// Poll for up to this many microseconds after an event before sleeping; try 200.
    #[arg(long, value_name = "US", default_value_t = 0)]
    busy_poll: u32,
    /// Poll the network card's receive queues for this many microseconds before sleeping (NAPI; needs Linux 6.9).
    #[arg(long, value_name = "US", default_value_t = 0)]
    napi_busy_poll: u32,
    /// Also serve discovery at this TCP port, on the address of each listener; 0 for none.
    #[arg(long, value_name = "PORT", default_value_t = 8009)]
    discovery_port: u16,
    /// Let listeners use soft RoCE, for tests only: after packet loss it can store wrong data.
    #[arg(long)]
    allow_soft_roce: bool,
    /// Lowest severity to log.
    #[arg(long, value_enum, default_value_t = daemon::Verbosity::Info)]
    log: daemon::Verbosity,
    #[command(flatten)]
    transport: TransportArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub fn run(args: &NvmeofArgs) -> anyhow::Result<i32> {
    let client = client_config(&args.connect)?;
    let hostname = client.hostname.split('.').next().unwrap_or_default().to_owned();
    let name = args.gateway.clone().unwrap_or(hostname);
    mon::nvmeof_service::check_gateway_name(&name).map_err(|it| anyhow::anyhow!(it.status))?;
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let micros = |count: u32| Duration::from_micros(count.into());
    let log = if args.connect.verbose { daemon::Verbosity::Debug } else { args.log };
    nvmeof_daemon::run(nvmeof_daemon::Options {
        driver: cores::run_gateway,
        name,
        version: crate::VERSION.to_owned(),
        client_options: args.connect.local_options()?,
        rdma: args.transport.config(&args.connect, &client)?,
        client,
        cores: args.cores.unwrap_or(cpus.min(DEFAULT_CORES_MAX) as u16),
        cpu_first: args.cpu_first,
        polling: Polling {
            busy: micros(args.busy_poll),
            napi: micros(args.napi_busy_poll),
            reads: false,
        },
        allows_soft_roce: args.allow_soft_roce,
        discovery_port: Some(args.discovery_port).filter(|port| *port != 0),
        log_level: log.into(),
    })
}
