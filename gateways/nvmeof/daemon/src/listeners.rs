//! The listening sockets of a gateway. Subsystems with the same address share one.

use client::Log;
use nvmeof::config::{Listener, Transport};
use nvmeof::hop::Hop;
use runtime::hop::Port;
use runtime::rdma::{Handout, server};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use types::node::LogLevel;

/// The pause after a failed accept, which usually means that descriptors are short.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The way of an accepted connection to a core.
pub struct Door {
    pub cores: Port<Hop>,
    /// Whether the cores' driver wants sockets that block, as io_uring does.
    pub is_blocking: bool,
    /// The way of a request of rdma_cm, if the cores' driver has RDMA.
    pub rdma: Option<Handout>,
    pub allows_soft_roce: bool,
}

impl Door {
    /// The cores get connections in turn, so that the queues of one host spread over all of them.
    fn hand_out(&self, stream: TcpStream) -> io::Result<()> {
        let stream = stream.into_std()?;
        stream.set_nonblocking(!self.is_blocking)?;
        drop(self.cores.hand_out(stream));
        Ok(())
    }
}

pub struct Listeners {
    door: Rc<Door>,
    discovery_port: Option<u16>,
    /// The task that accepts at each listener, or why it could not be opened.
    sockets: BTreeMap<Listener, Result<JoinHandle<()>, String>>,
    log: Log,
}

impl Listeners {
    pub fn new(door: Door, discovery_port: Option<u16>, log: Log) -> Self {
        Self { door: Rc::new(door), discovery_port, sockets: BTreeMap::new(), log }
    }

    /// Closes the sockets that are not wanted, and opens those that are missing. Returns the listeners that have failed,
    /// which the next call tries again. A discovery port is not among them, because every listener serves discovery too.
    pub async fn follow(&mut self, wanted: &BTreeSet<Listener>) -> Vec<(Listener, String)> {
        let mut all = wanted.clone();
        for listener in wanted.iter().filter(|listener| listener.transport == Transport::Tcp) {
            let address =
                self.discovery_port.map(|port| SocketAddr::new(listener.address.ip(), port));
            all.extend(address.map(|address| Listener { address, ..listener.clone() }));
        }
        let unwanted = self.sockets.extract_if(.., |listener, _| !all.contains(listener));
        for (listener, socket) in unwanted.collect::<Vec<_>>() {
            let Ok(task) = socket else { continue };
            task.abort();
            let _ = task.await;
            (self.log)(LogLevel::Info, &format!("no longer listening on {}", listener.address));
        }
        for listener in all {
            let earlier = match self.sockets.get(&listener) {
                Some(Ok(task)) if !task.is_finished() => continue,
                earlier => earlier.and_then(|socket| socket.as_ref().err()),
            };
            let socket = self.open(&listener).map_err(|error| error.to_string());
            let place = format!("{} ({})", listener.address, listener.transport);
            match &socket {
                Ok(_) => (self.log)(LogLevel::Info, &format!("listening on {place}")),
                Err(error) if Some(error) == earlier => {}
                Err(error) => {
                    (self.log)(LogLevel::Warn, &format!("cannot listen on {place}: {error}"))
                }
            }
            self.sockets.insert(listener, socket);
        }
        let error = |it: &Listener| Some((it.clone(), self.sockets[it].as_ref().err()?.clone()));
        wanted.iter().filter_map(error).collect()
    }

    /// Opens a listener, and returns the task that accepts there until it is aborted or its device is lost.
    fn open(&self, listener: &Listener) -> io::Result<JoinHandle<()>> {
        match listener.transport {
            Transport::Tcp => {
                let socket = cli::daemon::bind(listener.address)?;
                socket.set_nonblocking(true)?;
                let socket = TcpListener::from_std(socket)?;
                Ok(tokio::task::spawn_local(accept(socket, self.door.clone())))
            }
            Transport::Rdma => {
                let handout = self.door.rdma.clone();
                let handout =
                    handout.ok_or_else(|| io::Error::other("NVMe/RDMA needs io_uring"))?;
                let (address, log) = (listener.address, self.log.clone());
                let socket = server::Listener::bind(address).map_err(io::Error::other)?;
                if !self.door.allows_soft_roce {
                    socket.refuse_soft_roce().map_err(io::Error::other)?;
                }
                Ok(tokio::task::spawn_local(async move {
                    let error = socket.serve(&handout).await;
                    log(LogLevel::Warn, &format!("no longer listening on {address}: {error}"));
                }))
            }
        }
    }
}

async fn accept(socket: TcpListener, door: Rc<Door>) {
    loop {
        if socket.accept().await.and_then(|(stream, _)| door.hand_out(stream)).is_err() {
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}
