//! `kermes rbd serve`: an image as a block device of other programs.

mod nbd;
mod ublk;
mod vhost;

use super::connect::Cluster;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use nbd::Export;
use rbd::io::{Disk, IoError};
use rbd::{At, ImageRef, Pool};
use std::fs::{Metadata, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::signal::unix::{SignalKind, signal};

/// Time after the loss of the image in which clients hear of their errors.
const LAST_ANSWERS: Duration = Duration::from_secs(1);
/// How long a server that is ending waits for the cluster to take back its lock and its watch.
const CLOSE_LIMIT: Duration = Duration::from_secs(30);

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
/// What is written is on stable media when the client hears of it. Other clients may use the image in turn:
/// the exclusive lock is given up when one asks for it. There is no authentication: every program that
/// reaches an address has the image. A socket is this user's alone.
///
/// By vhost-user the image is the disk of one virtual machine at a time, whose memory is shared with this
/// program: a request takes no system call of the machine's monitor.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct ServeArgs {
    /// POOL/[NAMESPACE/]IMAGE[@SNAPSHOT]; the pool is rbd by default
    pub image: String,
    #[command(flatten)]
    pub at: Address,
    /// The most queues that a virtual machine (256 by default) or the kernel (8 by default) may have
    #[arg(long, value_name = "COUNT", conflicts_with = "nbd")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(vhost::QUEUES_MAX)))]
    pub queues: Option<u16>,
    /// Refuse writes
    #[arg(long)]
    pub read_only: bool,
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
    pub fn prepare_process(&self) {
        if self.at.ublk
            && let Err(e) = runtime::ublk::become_io_flusher()
        {
            eprintln!(
                "kermes: PR_SET_IO_FLUSHER needs CAP_SYS_RESOURCE; the device may deadlock when memory is low: {e}"
            );
        }
    }
}

pub async fn serve(
    pool: &Pool<Cluster>,
    name: &str,
    snapshot: Option<&str>,
    args: ServeArgs,
) -> Result<()> {
    let image = ImageRef::Name(name);
    let disk = match snapshot {
        Some(snapshot) => Disk::open_read_only(pool, image, At::Snapshot(snapshot)).await,
        None if args.read_only => Disk::open_read_only(pool, image, At::Head).await,
        None => Disk::open(pool, image).await,
    };
    let disk = disk.with_context(|| args.image.clone())?;
    let attended = disk.clone();
    let mut attended = tokio::task::spawn_local(async move { attended.attend().await });
    let export = Export { name: args.image, disk: disk.clone() };
    let (mut terminate, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let end = async {
        tokio::select! {
            _ = terminate.recv() => Ok(()),
            _ = interrupt.recv() => Ok(()),
            _ = &mut attended, if !disk.is_read_only() => {
                // Clients are told of their errors first.
                tokio::time::sleep(LAST_ANSWERS).await;
                disk.flush().await.context("the image is not served any more")
            }
        }
    };
    let result = match (&args.at.nbd, &args.at.vhost_user_blk) {
        (_, Some(path)) => {
            let queues = args.queues.unwrap_or(vhost::QUEUES_MAX);
            first_of(vhost::serve(path, queues, &export), end).await
        }
        (Some(at), None) => first_of(accept(at, &export), end).await,
        (None, None) => ublk::serve(args.queues.unwrap_or(ublk::QUEUES), &export, end).await,
    };
    // Every acknowledged write is durable, so an unreachable cluster must not keep the process alive.
    let is_closed = tokio::time::timeout(CLOSE_LIMIT, disk.close()).await.is_ok();
    result?;
    ensure!(is_closed, "{} was not closed; its lock is free once its watch expires", export.name);
    Ok(())
}

async fn first_of<T>(one: impl Future<Output = T>, other: impl Future<Output = T>) -> T {
    tokio::select! {
        result = one => result,
        result = other => result,
    }
}

/// Zeros that take space.
async fn write_zeros(disk: &Disk<Cluster>, offset: u64, len: u64) -> Result<(), IoError> {
    let zeros = Bytes::from(vec![0; len.min(4 << 20) as usize]);
    let (mut at, end) = (offset, offset.saturating_add(len));
    while at < end {
        let len = (end - at).min(zeros.len() as u64);
        disk.write(at, zeros.slice(..len as usize)).await?;
        at += len;
    }
    Ok(())
}

/// An address has a port, and no folder.
fn is_path(at: &str) -> bool {
    at.contains('/') || !at.contains(':')
}

/// The file of a socket, which is removed with its server unless something else has taken its path.
struct SocketFile<'a> {
    path: &'a str,
    inode: u64,
}
impl Drop for SocketFile<'_> {
    fn drop(&mut self) {
        let is_ours = |file: Metadata| file.file_type().is_socket() && file.ino() == self.inode;
        if std::fs::symlink_metadata(self.path).is_ok_and(is_ours) {
            let _ = std::fs::remove_file(self.path);
        }
    }
}

/// Listens for this user alone. The socket of a dead server is replaced, and any other file is left alone.
fn bind(path: &str) -> Result<(UnixListener, SocketFile<'_>)> {
    if let Ok(existing) = std::fs::symlink_metadata(path) {
        // A connection to a regular file is refused just like one to a dead socket.
        ensure!(existing.file_type().is_socket(), "it exists and is not a socket");
        if let Err(e) = std::os::unix::net::UnixStream::connect(path)
            && e.kind() == ErrorKind::ConnectionRefused
        {
            std::fs::remove_file(path)?;
        }
    }
    let listener = UnixListener::bind(path)?;
    let file = SocketFile { path, inode: std::fs::symlink_metadata(path)?.ino() };
    std::fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok((listener, file))
}

async fn accept(at: &str, export: &Export) -> Result<()> {
    if is_path(at) {
        let (listener, _file) = bind(at).with_context(|| at.to_owned())?;
        println!("serving {} at nbd+unix:///?socket={at}", export.name);
        loop {
            let (stream, _) = listener.accept().await?;
            let (read, write) = stream.into_split();
            attend(read, write, export.clone());
        }
    }
    let listener = TcpListener::bind(at).await.with_context(|| at.to_owned())?;
    println!("serving {} at nbd://{}", export.name, listener.local_addr()?);
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        let (read, write) = stream.into_split();
        attend(read, write, export.clone());
    }
}

fn attend(
    read: impl AsyncRead + Unpin + 'static,
    write: impl AsyncWrite + Unpin + 'static,
    export: Export,
) {
    tokio::task::spawn_local(async move {
        if let Err(e) = nbd::serve(read, write, export).await {
            eprintln!("kermes: a client of the block device: {e:#}");
        }
    });
}
