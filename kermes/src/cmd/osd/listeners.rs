//! The sockets at which an OSD is dialled.

use crate::daemon;
use osd::Addresses;
use std::net::{SocketAddr, TcpListener};
use std::ops::RangeInclusive;
use types::EntityAddrVec;
use types::node::{CoreId, LogLevel};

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
        let at = |l: &TcpListener| l.local_addr().map(daemon::address).map(EntityAddrVec::one);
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
