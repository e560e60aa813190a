//! An image as a block device of other programs, by NBD, vhost-user-blk or ublk. Start with [`serve`].
//!
//! Each queue is served by a thread that runs the image and the objecter itself (`threads.rs`). The exclusive lock and
//! the object map stay with the first thread (`owner.rs`), which lends the image to the others (`borrower.rs`).

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

mod allocation;
mod borrower;
mod command;
mod export;
mod nbd;
mod owner;
mod threads;
mod ublk;
mod vhost;

pub use self::vhost::QUEUES_MAX as VHOST_QUEUES_MAX;

use anyhow::{Context, Result, ensure};
use client::LocalCluster;
use rbd::io::Disk;
use std::convert::Infallible;
use std::fs::{Metadata, Permissions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use threads::Threads;
use tokio::io::AsyncWrite;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;

/// Time after the loss of the image in which clients hear of their errors.
const LAST_ANSWERS: Duration = Duration::from_secs(1);
/// How long a server that is ending waits for the cluster to take back its lock and its watch.
const CLOSE_LIMIT: Duration = Duration::from_secs(30);

/// How the queues are spread over threads.
#[derive(Clone)]
pub struct Options {
    /// The most threads that serve queues. Queues beyond that share them.
    pub threads: usize,
    /// How long a thread polls after its last request or reply. That also spares a guest its kicks.
    pub busy_poll: Duration,
    /// Makes the client of each thread but the first.
    pub new_client: Arc<dyn Fn() -> std::io::Result<LocalCluster> + Send + Sync>,
}

/// Waits until the image's size differs from `known`, also through errors, and returns the new one.
async fn resized(disk: &Disk<LocalCluster>, known: u64) -> u64 {
    const RETRY: Duration = Duration::from_secs(1);
    loop {
        match disk.resized(known).await {
            Ok(size) => return size,
            Err(_) => tokio::time::sleep(RETRY).await,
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
    VhostUserBlk {
        path: String,
        queues: Option<u16>,
    },
    Ublk {
        queues: Option<u16>,
    },
}

/// Serves until SIGINT or SIGTERM, or until the image is lost, and closes the image. It runs in a `LocalSet`, beside
/// [`spawn_driver`]. `name` is what clients and messages call the image.
///
/// The future is boxed, so that it is compiled in this crate, which is optimised for speed.
pub fn serve<'a>(
    name: &'a str,
    disk: &'a Disk<LocalCluster>,
    protocol: Protocol,
    options: Options,
) -> Pin<Box<dyn Future<Output = Result<()>> + 'a>> {
    Box::pin(serve_and_close(name, disk, protocol, options))
}

/// Starts the task that drives a thread's client.
pub fn spawn_driver(
    cluster: &LocalCluster,
    busy_poll: Duration,
) -> JoinHandle<std::io::Result<Infallible>> {
    tokio::task::spawn_local(cluster.clone().drive(busy_poll))
}

async fn serve_and_close(
    name: &str,
    disk: &Disk<LocalCluster>,
    protocol: Protocol,
    options: Options,
) -> Result<()> {
    let busy_poll = options.busy_poll;
    let threads = &Threads::new(name, disk, options);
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
        Protocol::Nbd { address } => first_of(accept(&address, threads), end).await,
        Protocol::VhostUserBlk { path, queues } => {
            let queues = queues.unwrap_or(VHOST_QUEUES_MAX);
            first_of(vhost::serve(&path, queues, busy_poll, threads), end).await
        }
        Protocol::Ublk { queues } => {
            ublk::serve(queues.unwrap_or(ublk::QUEUES), disk, threads, end).await
        }
    };
    threads.description().is_closing.store(true, Ordering::Release);
    // Every acknowledged write is durable, so an unreachable cluster must not keep the process alive.
    let is_closed = tokio::time::timeout(CLOSE_LIMIT, disk.close()).await.is_ok();
    result?;
    ensure!(is_closed, "{name} was not closed; its lock is free once its watch expires");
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

/// Prints where the image is served. A log that cannot be written must not keep a guest from its disk.
fn announce(image: &str, place: &str) {
    let _ = writeln!(std::io::stdout(), "serving {image} at {place}");
}

/// Repeats `accept` until it succeeds. A shortage of descriptors must not take the disk from the connected clients.
async fn next_client<T, F: Future<Output = std::io::Result<T>>>(accept: impl Fn() -> F) -> T {
    const RETRY: Duration = Duration::from_secs(1);
    loop {
        match accept().await {
            Ok(client) => return client,
            Err(error) => runtime::reportln!("kermes: cannot accept a client: {error}"),
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn accept(at: &str, threads: &Threads) -> Result<()> {
    let (name, connections) = (&threads.description().name, Connections::new(threads));
    if is_path(at) {
        let (listener, _file) = bind(at).with_context(|| at.to_owned())?;
        announce(name, &format!("nbd+unix:///?socket={at}"));
        loop {
            let stream = next_client(|| listener.accept()).await.0.into_std()?;
            connections.serve(|| Ok(UnixStream::from_std(stream)?.into_split()));
        }
    }
    let listener = TcpListener::bind(at).await.with_context(|| at.to_owned())?;
    announce(name, &format!("nbd://{}", listener.local_addr()?));
    loop {
        let stream = next_client(|| listener.accept()).await.0.into_std()?;
        stream.set_nodelay(true)?;
        connections.serve(|| Ok(TcpStream::from_std(stream)?.into_split()));
    }
}

/// The NBD connections of each thread.
struct Connections<'a> {
    threads: &'a Threads,
    /// Each connection has a reference to the counter of its thread.
    counters: Vec<Arc<()>>,
    order: nbd::Order,
}

impl<'a> Connections<'a> {
    fn new(threads: &'a Threads) -> Self {
        let counters = (0..threads.count()).map(|_| Arc::new(())).collect();
        Self { threads, counters, order: nbd::Order::default() }
    }

    /// Serves a connection on the first of the threads that have the fewest. `register` runs on that thread.
    fn serve<R: nbd::Incoming + 'static, W: AsyncWrite + Unpin + 'static>(
        &self,
        register: impl FnOnce() -> std::io::Result<(R, W)> + Send + 'static,
    ) {
        let count = |index: &usize| Arc::strong_count(&self.counters[*index]);
        let index = (0..self.counters.len()).min_by_key(count).unwrap_or(0);
        let (counter, order) = (self.counters[index].clone(), self.order.clone());
        self.threads.spawn(index, async move |export| {
            let served = async {
                let (read, write) = register()?;
                nbd::serve(read, write, export, &order).await
            };
            if let Err(e) = served.await {
                runtime::reportln!("kermes: a client of the block device: {e:#}");
            }
            drop(counter);
        });
    }
}
