//! An image as a block device of other programs, by NBD, vhost-user-blk or ublk. Start with [`serve`].
//!
//! One thread takes the requests of all queues, and runs the image and the objecter itself, so a request never changes
//! threads. There is only one, because the exclusive lock and the object map belong to one client.

mod nbd;
mod ublk;
mod vhost;

pub use self::vhost::QUEUES_MAX as VHOST_QUEUES_MAX;

use anyhow::{Context, Result, ensure};
use client::LocalCluster;
use rbd::io::Disk;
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

/// An open image, and the name by which clients and messages call it.
#[derive(Clone)]
pub struct Export {
    pub name: String,
    pub disk: Disk<LocalCluster>,
}

impl Export {
    /// Waits until the image's size is no longer `known`, also through errors, and returns the new one.
    async fn resized(&self, known: u64) -> u64 {
        const RETRY: Duration = Duration::from_secs(1);
        loop {
            match self.disk.resized(known).await {
                Ok(size) => return size,
                Err(_) => tokio::time::sleep(RETRY).await,
            }
        }
    }
}

/// How an image is served. `queues` is the most that a guest or the kernel may use, if not the default.
#[derive(Debug, Clone)]
pub enum Protocol {
    /// At the path of a socket, or at an address with its port.
    Nbd {
        address: String,
    },
    /// A ring is polled for `busy_poll` after its last request, which spares the guest its kicks.
    VhostUserBlk {
        path: String,
        queues: Option<u16>,
        busy_poll: Duration,
    },
    Ublk {
        queues: Option<u16>,
    },
}

/// Serves until SIGINT or SIGTERM, or until the image is lost, and closes the image. It runs in a `LocalSet`, beside
/// [`LocalCluster::drive`].
pub async fn serve(export: &Export, protocol: Protocol) -> Result<()> {
    let disk = &export.disk;
    let attended = disk.clone();
    let mut attended = tokio::task::spawn_local(async move { attended.attend().await });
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
    let result = match protocol {
        Protocol::Nbd { address } => first_of(accept(&address, export), end).await,
        Protocol::VhostUserBlk { path, queues, busy_poll } => {
            let queues = queues.unwrap_or(VHOST_QUEUES_MAX);
            first_of(vhost::serve(&path, queues, busy_poll, export), end).await
        }
        Protocol::Ublk { queues } => ublk::serve(queues.unwrap_or(ublk::QUEUES), export, end).await,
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
