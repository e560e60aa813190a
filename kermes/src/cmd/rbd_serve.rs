//! `kermes rbd serve`: an image as a block device of other programs.

mod nbd;
mod ublk;
mod vhost;

use super::connect::{Cluster, pool_id};
use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use clap::Args;
use nbd::Export;
use rbd::io::{Disk, IoError};
use rbd::{At, ImageRef, Pool};
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::signal::unix::{SignalKind, signal};

/// Time after the loss of the image in which clients hear of their errors.
const LAST_ANSWERS: Duration = Duration::from_secs(1);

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
    /// Queues that a virtual machine or the kernel may have
    #[arg(long, value_name = "COUNT", default_value_t = vhost::QUEUES_MAX, conflicts_with = "nbd")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(vhost::QUEUES_MAX)))]
    pub queues: u16,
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

/// Pool, namespace, image and snapshot.
fn parse(spec: &str) -> Result<(&str, &str, &str, Option<&str>)> {
    let (path, snapshot) = match spec.split_once('@') {
        Some((path, snapshot)) => (path, Some(snapshot)),
        None => (spec, None),
    };
    match path.split('/').collect::<Vec<_>>()[..] {
        [image] => Ok(("rbd", "", image, snapshot)),
        [pool, image] => Ok((pool, "", image, snapshot)),
        [pool, namespace, image] => Ok((pool, namespace, image, snapshot)),
        _ => Err(anyhow!("'{spec}' is not POOL/[NAMESPACE/]IMAGE[@SNAPSHOT]")),
    }
}

pub async fn serve(cluster: Cluster, args: ServeArgs) -> Result<()> {
    let (pool, namespace, name, snapshot) = parse(&args.image)?;
    let id = pool_id(&cluster, pool).await?;
    let (pool, image) = (Pool::new(cluster, id, namespace), ImageRef::Name(name));
    let disk = match snapshot {
        Some(snapshot) => Disk::open_read_only(&pool, image, At::Snapshot(snapshot)).await,
        None if args.read_only => Disk::open_read_only(&pool, image, At::Head).await,
        None => Disk::open(&pool, image).await,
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
        (_, Some(path)) => first_of(vhost::serve(path, args.queues, &export), end).await,
        (Some(at), None) => first_of(accept(at, &export), end).await,
        (None, None) => ublk::serve(args.queues, &export, end).await,
    };
    disk.close().await;
    result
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

/// Goes with its server.
struct SocketFile<'a>(&'a str);
impl Drop for SocketFile<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.0);
    }
}

/// For this user alone. The socket of a server that is gone is replaced.
fn bind(path: &str) -> std::io::Result<UnixListener> {
    if let Err(e) = std::os::unix::net::UnixStream::connect(path)
        && e.kind() == ErrorKind::ConnectionRefused
    {
        std::fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}

async fn accept(at: &str, export: &Export) -> Result<()> {
    if is_path(at) {
        let listener = bind(at).with_context(|| at.to_owned())?;
        let _file = SocketFile(at);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_named_as_rbd_names_them() {
        assert_eq!(parse("disk").unwrap(), ("rbd", "", "disk", None));
        assert_eq!(parse("p/n/disk@s").unwrap(), ("p", "n", "disk", Some("s")));
        assert!(parse("a/b/c/d").is_err());
    }
}
