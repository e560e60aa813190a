//! The process of an NVMe-oF gateway: a thread for each core, which runs [`nvmeof::Gateway`], and a control thread.
//!
//! The control thread has a client of its own, and is never on the path of a host's command:
//!
//! ```text
//! control.rs    sends beacons to the monitors, and passes their orders to the parts below
//! cores.rs      configures the cores and collects their reports
//! listeners.rs  accepts connections, and hands them to the cores in turn
//! watches.rs    watches the served images, so that they cannot be removed and hosts learn of a new size
//! probe.rs      finds out whether any OSD responds
//! tasks.rs      checks, prepares, grows and releases images for the monitors
//! ```

mod access;
mod control;
mod cores;
mod full_try;
mod listeners;
mod probe;
mod tasks;
mod watches;

use anyhow::Context;
use cli::daemon::{logger, wait_for_signal};
use client::ClientConfig;
use nvmeof::Gateway;
use nvmeof::hop::Hop;
use runtime::clock::Clock;
use runtime::hop::Port;
use runtime::rdma::{Handout, RdmaConfig};
use runtime::uring::{Polling, Resources, Ring};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use types::node::LogLevel;

/// How long the threads may take to close their images when the process ends.
const STOP_LIMIT: Duration = Duration::from_secs(3);

/// The event loop of a core. The program supplies it, because this crate is not optimised.
pub type Driver = fn(Gateway, Option<Ring>, Resources<Hop>, &Handout) -> std::io::Result<i32>;

#[derive(Debug, Clone)]
pub struct Options {
    /// The gateway's name in listeners.
    pub name: String,
    pub version: String,
    pub client: ClientConfig,
    /// The options of ceph.conf for that client.
    pub client_options: BTreeMap<String, String>,
    /// How the cores reach OSDs, if not over TCP.
    pub rdma: Option<RdmaConfig>,
    pub cores: u16,
    /// The CPU of the first core, if the cores are pinned.
    pub cpu_first: Option<usize>,
    pub polling: Polling,
    /// The port at which each address of a listener also serves discovery.
    pub discovery_port: Option<u16>,
    pub allows_soft_roce: bool,
    pub log_level: LogLevel,
    pub driver: Driver,
}

/// Serves until a signal arrives or one of the threads ends, and returns the exit code.
pub fn run(mut options: Options) -> anyhow::Result<i32> {
    // A gateway may start long before its cluster.
    options.client.connect_timeout = Duration::MAX;
    let (name, level) = (format!("nvmeof.{}", options.name), options.log_level);
    let log: client::Log =
        Arc::new(move |at, text: &str| logger(name.clone(), level)(Clock::new().now(), at, text));
    let mut rings = open_rings(&options, &log)?.into_iter();
    let has_rings = rings.len() > 0;
    // The control thread has two more ends of the mesh: one for messages, and one that hands out connections.
    let (mut ports, stopper) = runtime::hop::mesh(usize::from(options.cores) + 2)?;
    let mut extra = || ports.pop().expect("the mesh has two more ends than cores");
    let (for_messages, for_connections) = (extra(), extra());
    let (ended_sender, mut ended) = mpsc::unbounded_channel();
    let handout = Handout::default();
    for port in ports {
        port.sit_down();
        let handout = handout.clone();
        let (options, ring, name) =
            (options.clone(), rings.next(), format!("core-{}", port.core().0));
        spawn(name, &ended_sender, &log, move || run_core(options, port, ring, &handout))?;
    }
    let (stop, stopped) = oneshot::channel();
    let own_log = log.clone();
    spawn("control".into(), &ended_sender, &log, move || {
        let cores = cores::Cores::new(for_messages, options.cores);
        let rdma = has_rings.then_some(handout);
        let door = listeners::Door {
            cores: for_connections,
            is_blocking: has_rings,
            rdma,
            allows_soft_roce: options.allows_soft_roce,
        };
        cli::connect::block_on(control::run(options, cores, door, own_log, stopped)).map(|()| 0)
    })?;
    drop(ended_sender);

    let mut worst = wait_for_signal(&mut ended)?.unwrap_or(0);
    stopper.stop();
    drop(stop);
    cli::connect::block_on(async {
        let deadline = tokio::time::Instant::now() + STOP_LIMIT;
        while let Ok(Some(code)) = tokio::time::timeout_at(deadline, ended.recv()).await {
            worst = worst.max(code);
        }
        Ok(worst)
    })
}

/// A ring for each core, or none if the kernel refuses one.
fn open_rings(options: &Options, log: &client::Log) -> anyhow::Result<Vec<Ring>> {
    let open = |_| Ring::open().map(|ring| ring.with_polling(options.polling));
    match (0..options.cores).map(open).collect::<Result<Vec<_>, _>>() {
        Ok(rings) => Ok(rings),
        Err(why) if options.polling != Polling::default() => {
            Err(why).context("polling needs io_uring")
        }
        Err(why) => {
            log(LogLevel::Warn, &format!("runs without io_uring, slower and without RDMA: {why}"));
            Ok(Vec::new())
        }
    }
}

/// Starts a thread, which sends its exit code to `ended` however it ends.
fn spawn(
    name: String,
    ended: &mpsc::UnboundedSender<i32>,
    log: &client::Log,
    body: impl FnOnce() -> anyhow::Result<i32> + Send + 'static,
) -> std::io::Result<()> {
    let (ended, log) = (ended.clone(), log.clone());
    let thread = std::thread::Builder::new().name(name).spawn(move || {
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body)).unwrap_or(Ok(1));
        let code = result.inspect_err(|error| log(LogLevel::Error, &format!("{error:#}")));
        let _ = ended.send(code.unwrap_or(1));
    });
    thread.map(drop)
}

fn run_core(
    options: Options,
    port: Port<Hop>,
    ring: Option<Ring>,
    handout: &Handout,
) -> anyhow::Result<i32> {
    let core = port.core();
    let node = Gateway::new(core, options.cores, options.client, runtime::clock::seed()?);
    node.set_client_options(options.client_options);
    let resources = Resources {
        listeners: Vec::new(),
        device: None,
        port,
        cpu: options.cpu_first.map(|first| first.saturating_add(core.0.into())),
        rdma: options.rdma,
        cpu_latency: None,
        log: logger(format!("nvmeof.{}/{}", options.name, core.0), options.log_level),
    };
    let result = (options.driver)(node, ring, resources, handout);
    result.with_context(|| format!("core {} cannot continue", core.0))
}
