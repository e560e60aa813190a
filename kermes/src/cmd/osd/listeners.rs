//! The sockets at which an OSD is dialled.

use crate::daemon;
use anyhow::Context;
use messenger::auth::Mode;
use osd::{Addresses, OsdConfig};
use std::net::{SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use std::sync::OnceLock;
use types::node::{CoreId, LogLevel};
use types::{AddrKind, EntityAddr, EntityAddrVec, options};

/// Where an OSD is dialled, in one network.
pub struct Listeners {
    /// At the address in the map: every core accepts there, whichever is first.
    shared: TcpListener,
    /// For each core, where it alone accepts; none with one core, and where ports are short.
    of_cores: Vec<TcpListener>,
}

impl Listeners {
    /// An OSD without ports for its cores serves all the same: operations hop.
    pub fn open(
        listen: SocketAddr,
        cores: u16,
        ports: RangeInclusive<u16>,
        log: &mut runtime::LogSink,
    ) -> anyhow::Result<Self> {
        let shared = daemon::listen(listen, ports.clone())?;
        let ip = shared.local_addr()?.ip();
        let mut of_cores = Vec::new();
        // What listens everywhere has no address that clients could be told.
        if cores > 1 && !ip.is_unspecified() {
            let opened: anyhow::Result<Vec<_>> =
                (0..cores).map(|_| daemon::listen_in(ip, ports.clone())).collect();
            of_cores = opened.unwrap_or_else(|e| {
                let now = runtime::clock::Clock::new().now();
                log(now, LogLevel::Warn, &format!("no port for each core: {e:#}"));
                Vec::new()
            });
        }
        Ok(Self { shared, of_cores })
    }

    pub fn addresses(&self, cores: u16) -> std::io::Result<Addresses> {
        let nonce = nonce()?;
        let address = |sock| EntityAddrVec::one(EntityAddr::msgr2(sock, nonce));
        let at = |l: &TcpListener| l.local_addr().map(address);
        let shared = at(&self.shared)?;
        let of_cores = match cores {
            1 => vec![shared.clone()],
            _ => self.of_cores.iter().map(at).collect::<Result<_, _>>()?,
        };
        Ok(Addresses { shared, of_cores })
    }

    /// What one core accepts on.
    pub fn of(&self, core: CoreId) -> std::io::Result<Vec<TcpListener>> {
        let shared = self.shared.try_clone()?;
        let own = self.of_cores.get(core.0 as usize).map(TcpListener::try_clone).transpose()?;
        Ok(std::iter::once(shared).chain(own).collect())
    }
}

/// The positive number that tells this process's addresses from those of earlier ones.
///
/// It is random, because a PID repeats in a container or after a boot. An OSD that found its own address in the map would
/// serve without booting, so its PGs would begin no new interval.
fn nonce() -> std::io::Result<u32> {
    static NONCE: OnceLock<u32> = OnceLock::new();
    let [a, b, c, d, ..] = runtime::clock::seed()?;
    Ok(*NONCE.get_or_init(|| (u32::from_le_bytes([a, b, c, d]) >> 1).max(1)))
}

/// Adds the OSD's address for the legacy protocol, msgr v1, unless its options exclude it. The protocol shares the
/// port that the map shows.
pub fn offer_legacy(config: &mut OsdConfig) -> anyhow::Result<()> {
    let binds = |name: &str| match config.options.get(name).filter(|text| !text.is_empty()) {
        Some(text) => options::boolean(text)
            .with_context(|| format!("{name} = {text} is neither true nor false")),
        None => Ok(true),
    };
    // The legacy protocol cannot encrypt.
    if !binds("ms_bind_msgr1")? || !config.required.modes.service.contains(&Mode::Crc) {
        return Ok(());
    }
    let Some(&msgr2) = config.addrs.msgr2() else { return Ok(()) };
    let legacy = EntityAddr { kind: AddrKind::Legacy, ..msgr2 };
    // OSDs and our client need msgr2, so it stays open. Ceph's clients use the first address.
    let order = if binds("ms_bind_msgr2")? { [msgr2, legacy] } else { [legacy, msgr2] };
    let addrs = EntityAddrVec(order.into());
    // Peers recognise an OSD with one core by that core's addresses being those in the map.
    if let [only] = &mut config.core_addrs[..] {
        *only = addrs.clone();
    }
    config.addrs = addrs;
    Ok(())
}
