//! Ports of a cluster on this machine: the monitors', the OSDs' from ten above the first one, and those
//! behind for their cores. The legacy protocol shares each daemon's port, except that a monitor on 3300 takes 6789.

use super::UpArgs;
use anyhow::{Context, bail, ensure};
use client::files;
use messenger::auth::AuthName;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};
use types::EntityKind;

/// The first monitor's, unless another is asked for or this one is taken.
const DEFAULT: u16 = types::addr::MON_PORT;
/// From the monitor's port to the first OSD's.
const OSD_OFFSET: u16 = 10;
/// Ports behind the last OSD's that cores may take.
const CORES_MAX: u16 = 1000;
/// From one range to the next that is tried. The last one ends below the ports that the kernel gives to
/// connections.
const STEP: usize = 1100;
const LAST: u16 = 30000;
/// A socket of a process that has just ended may be there for some time.
const PATIENCE: Duration = Duration::from_secs(3);
const SEARCH_PATIENCE: Duration = Duration::from_millis(200);

/// Names and addresses of a new cluster's monitors.
pub fn of_monitors(args: &UpArgs, port: u16) -> Vec<(String, SocketAddr)> {
    let ids = ('a'..='z').map(String::from).take(args.mons as usize);
    ids.zip(port..).map(|(id, port)| (id, SocketAddr::new(host(args), port))).collect()
}

fn host(args: &UpArgs) -> IpAddr {
    args.host.unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Where osd.`id` listens in a cluster whose monitor has `port`.
pub fn of_osd(host: IpAddr, port: u16, id: u32) -> anyhow::Result<SocketAddr> {
    let own = u16::try_from(id).ok().and_then(|id| port.checked_add(OSD_OFFSET)?.checked_add(id));
    Ok(SocketAddr::new(
        host,
        own.with_context(|| {
            format!("--port {port} leaves no port for osd.{id}; choose a lower one")
        })?,
    ))
}

/// For the cores of OSDs: behind those that the OSDs are given.
pub fn of_cores(args: &UpArgs, port: u16) -> anyhow::Result<RangeInclusive<u16>> {
    let first = of_osd(host(args), port, args.osds)?.port();
    Ok(first..=first.saturating_add(CORES_MAX))
}

/// The monitor's port of a new cluster: the one that was asked for, or the first that is free with those
/// of the OSDs. Another one than usual is said.
pub fn choose(args: &UpArgs) -> anyhow::Result<u16> {
    if let Some(port) = args.port {
        if let Some(taken) = first_taken(args, port, PATIENCE)? {
            bail!("{taken}; --port chooses others");
        }
        return Ok(port);
    }
    let mut why = None;
    for port in (DEFAULT..=LAST).step_by(STEP) {
        match (first_taken(args, port, SEARCH_PATIENCE)?, &why) {
            (None, None) => return Ok(port),
            (None, Some(why)) => {
                println!("{why}: this cluster has the ports from {port} on");
                return Ok(port);
            }
            (taken, None) => why = taken,
            (Some(_), Some(_)) => {}
        }
    }
    bail!("{}, and so is one of every other range; --port chooses one", why.unwrap_or_default())
}

/// The first port that a new cluster would need and that is taken, in words.
fn first_taken(args: &UpArgs, port: u16, patience: Duration) -> anyhow::Result<Option<String>> {
    let mons = of_monitors(args, port).into_iter();
    let mut needed: Vec<_> = mons.map(|(id, addr)| (format!("mon.{id}"), addr)).collect();
    for id in 0..args.osds {
        needed.push((format!("osd.{id}"), of_osd(host(args), port, id)?));
    }
    for (name, addr) in needed {
        if is_taken(addr, patience).with_context(|| format!("{name} cannot listen on {addr}"))? {
            return Ok(Some(format!("port {}, which {name} would have, is taken", addr.port())));
        }
    }
    Ok(None)
}

fn is_taken(addr: SocketAddr, patience: Duration) -> std::io::Result<bool> {
    let end = Instant::now() + patience;
    loop {
        match TcpListener::bind(addr) {
            Ok(_) => return Ok(false),
            Err(e) if e.kind() != ErrorKind::AddrInUse => return Err(e),
            Err(_) if Instant::now() > end => return Ok(true),
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Where the monitors are, as ceph.conf has it: at least one.
pub fn monitors_of(conf: &Path) -> anyhow::Result<Vec<SocketAddr>> {
    let conf = files::conf_at(conf)?;
    let admin = files::entity(AuthName::new(EntityKind::Client, "admin"));
    let monitors = files::monitors(&conf, &admin)?;
    let mut own: Vec<_> = monitors.iter().filter_map(|addrs| addrs.msgr2()?.sock).collect();
    if own.is_empty() {
        own.push((Ipv4Addr::LOCALHOST, DEFAULT).into());
    }
    Ok(own)
}

/// A monitor is where the map says, or nowhere.
pub fn check_monitor(name: &str, addr: SocketAddr) -> anyhow::Result<()> {
    ensure!(
        !is_taken(addr, PATIENCE).with_context(|| format!("{name} cannot listen on {addr}"))?,
        "port {}, which {name} has in this cluster's map, is taken by another program",
        addr.port()
    );
    Ok(())
}

/// Where an OSD that is started again listens: at its usual port, or at any if that is taken and was
/// not asked for.
pub fn check_osd(addr: SocketAddr, id: u32, is_asked_for: bool) -> anyhow::Result<SocketAddr> {
    if !is_taken(addr, PATIENCE).with_context(|| format!("osd.{id} cannot listen on {addr}"))? {
        return Ok(addr);
    }
    let port = addr.port();
    ensure!(
        !is_asked_for,
        "port {port}, which osd.{id} would have, is taken; --port chooses others"
    );
    println!("port {port} is in use, so osd.{id} uses another");
    Ok(SocketAddr::new(addr.ip(), 0))
}
