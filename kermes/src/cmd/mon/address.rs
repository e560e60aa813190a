//! The address of a monitor that is started with `--listen`.

use anyhow::{Context, ensure};
use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use types::EntityAddrVec;

/// The addresses of a monitor that the MonMap has at `known`, and the sockets at which it looks for the others.
///
/// A new address must be in `mon_host` too. Clients and OSDs could not find it otherwise, and a typing error in one of the
/// two places stops the monitor before it changes anything.
pub fn choose(
    known: &EntityAddrVec,
    listen: SocketAddr,
    mon_host: anyhow::Result<Vec<EntityAddrVec>>,
) -> anyhow::Result<(EntityAddrVec, Vec<SocketAddr>)> {
    ensure!(
        !listen.ip().is_unspecified() && listen.port() != 0,
        "--listen {listen} is not an address that clients can connect to"
    );
    let mon_host = mon_host.context("--listen needs the monitors' addresses in mon host")?;
    let sockets: Vec<SocketAddr> =
        mon_host.iter().filter_map(|addrs| addrs.msgr2()?.sock).collect();
    let listed: Vec<String> = sockets.iter().map(ToString::to_string).collect();
    ensure!(
        sockets.contains(&listen) || known.msgr2().and_then(|addr| addr.sock) == Some(listen),
        "--listen {listen} is not in mon host ({}); the monitor stays at {known}",
        listed.join(", ")
    );
    Ok((mon::addresses::moved(known, listen), sockets))
}

/// Adds the remedy to the error of a monitor whose address this host does not have.
pub fn explain(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<Error>().map(Error::kind) {
        Some(ErrorKind::AddrNotAvailable) => {
            anyhow::anyhow!("{error:#}; --listen gives the monitor a new address")
        }
        _ => error,
    }
}
