//! `kermes rbd serve`: an image as a block device of other programs.

use super::names::Place;
use crate::cmd::connect::{ConnectArgs, client_config, unexpected};
use anyhow::{Context, Result};
use clap::Args;
use cli::rdma::TransportArgs;
use client::{Completion, LocalCluster, Request};
use rbd::io::Disk;
use rbd::settings::Settings;
use rbd::{At, Cluster, ImageRef, Pool};
use rbd_serve::{Options, Protocol};
use std::sync::Arc;
use std::time::Duration;

/// Serve an image as a block device, until SIGINT or SIGTERM
///
/// Examples:
///   kermes rbd serve rbd/disk --nbd /run/disk.sock
///   qemu-img info nbd+unix:///?socket=/run/disk.sock
///   kermes rbd serve rbd/disk@monday --nbd 127.0.0.1:10809
///   kermes rbd serve rbd/disk --ublk
///   kermes rbd serve rbd/disk --vhost-user-blk /run/disk.sock
///   qemu-system-x86_64 -m 4G -object memory-backend-memfd,id=m,size=4G,share=on -numa node,memdev=m \
///     -chardev socket,id=c,path=/run/disk.sock -device vhost-user-blk-pci,chardev=c ...
///   cloud-hypervisor --memory size=4G,shared=on --disk vhost_user=true,socket=/run/disk.sock ...
///
/// A write is durable when it completes. Other clients can share the image: the server releases the
/// exclusive lock on request. There is no authentication, so every program that can reach a TCP
/// address has full access. A socket is accessible only to its owner.
///
/// Over vhost-user the image is the disk of one virtual machine at a time. The guest's memory is shared
/// with this program, so requests bypass the hypervisor's process.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct ServeArgs {
    /// POOL/[NAMESPACE/]IMAGE[@SNAPSHOT]; the pool is rbd by default
    pub image: String,
    #[command(flatten)]
    pub at: Address,
    /// The most queues that a virtual machine (256 by default) or the kernel (8 by default) may have
    #[arg(long, value_name = "COUNT", conflicts_with = "nbd")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(rbd_serve::VHOST_QUEUES_MAX)))]
    pub queues: Option<u16>,
    /// The most threads that serve queues or NBD connections, one each [default: half of the CPUs]
    #[arg(long, value_name = "COUNT")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(rbd_serve::VHOST_QUEUES_MAX)))]
    pub threads: Option<u16>,
    /// Refuse writes
    #[arg(long)]
    pub read_only: bool,
    /// Poll for this long after each request and reply before sleeping; 0 saves CPU time and adds latency
    #[arg(long, value_name = "MICROSECONDS", default_value_t = 200)]
    pub busy_poll_us: u16,
    #[command(flatten)]
    pub transport: TransportArgs,
}

/// Where the image is served, and by which protocol.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Address {
    /// As a network block device: path of a socket, or an address with its port
    #[arg(long, value_name = "SOCKET|ADDR")]
    pub nbd: Option<String>,
    /// As the disk of a virtual machine of QEMU or cloud-hypervisor: path of a socket
    #[arg(long, value_name = "SOCKET")]
    pub vhost_user_blk: Option<String>,
    /// As a disk of this machine, /dev/ublkbN; needs root, Linux 6.5 and the module ublk_drv
    #[arg(long)]
    pub ublk: bool,
}

impl ServeArgs {
    /// To be called before the process starts a thread.
    fn prepare_process(&self) {
        if self.at.ublk
            && let Err(e) = runtime::ublk::become_io_flusher()
        {
            runtime::reportln!(
                "kermes: PR_SET_IO_FLUSHER needs CAP_SYS_RESOURCE; the device may deadlock when memory is low: {e}"
            );
        }
    }
}

/// The client runs on this thread, so it does not share the connection of the other commands.
pub async fn serve(connect: &ConnectArgs, place: Place, args: ServeArgs) -> Result<()> {
    args.prepare_process();
    runtime::stderr::start_queue();
    let config = client_config(connect)?;
    let rdma = args.transport.config(connect, &config)?;
    let log = connect.log();
    let options = connect.local_options()?;
    let new_client = move || {
        let cluster = LocalCluster::new(config.clone(), rdma.clone(), None, log.clone());
        cluster.inspect(|cluster| cluster.set_local_options(options.clone()))
    };
    let cluster = new_client()?;
    let busy_poll = Duration::from_micros(args.busy_poll_us.into());
    let driver = rbd_serve::spawn_driver(&cluster, busy_poll);
    let served = async {
        let disk = open(&cluster, place, &args).await?;
        let protocol = match (args.at.nbd, args.at.vhost_user_blk, args.queues) {
            (_, Some(path), queues) => Protocol::VhostUserBlk { path, queues },
            (Some(address), None, _) => Protocol::Nbd { address },
            (None, None, queues) => Protocol::Ublk { queues },
        };
        let threads = args.threads.map_or_else(default_threads, usize::from);
        let options = Options { threads, busy_poll, new_client: Arc::new(new_client) };
        rbd_serve::serve(&args.image, &disk, protocol, options).await
    };
    tokio::select! {
        result = served => result,
        ended = driver => match ended?? {},
    }
}

/// A busy thread polls, and the programs that use the disk need CPUs too.
fn default_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |cpus| (cpus.get() / 2).max(1))
}

async fn open(
    cluster: &LocalCluster,
    place: Place,
    args: &ServeArgs,
) -> Result<Disk<LocalCluster>> {
    cluster.request(Request::Connect).await?;
    let settings = Settings::of_client(cluster).await?;
    let pool = place.pool.or_else(|| settings.pool().map(Into::into));
    let name = Place { pool, ..place }.parse(&args.image)?;
    let found = cluster.request(Request::FindPool { name: name.pool.clone() }).await;
    let pool = match found.with_context(|| format!("pool '{}'", name.pool))? {
        Completion::Pool(id) => Pool::new(cluster.clone(), id, &name.namespace),
        other => return Err(unexpected(other)),
    };
    let image = ImageRef::Name(&name.image);
    let disk = match &name.snapshot {
        Some(snapshot) => Disk::open_snapshot(&pool, image, snapshot).await,
        None if args.read_only => Disk::open_watched(&pool, image, At::Head).await,
        None => Disk::open(&pool, image).await,
    };
    disk.with_context(|| args.image.clone())
}
