//! What can be seen of the cluster from outside without a key: metrics under the names of Ceph's exporter
//! ([`Scrape`]), and JSON for the web page ([`Snapshot`]). The driver decides who may ask, and how often.

mod files;
mod images;
pub mod known;
mod metrics;
mod nvmeof;
mod quotas;
mod sick;
mod snapshot;
mod tenants;

pub use metrics::Scrape;
pub use snapshot::{Snapshot, snapshot};

use crate::services::Services;
use messenger::auth::AuthName;
use std::net::{IpAddr, SocketAddr};
use types::{EntityKind, UTime};

/// What Ceph's exporter takes when only its address is set.
const PORT: u16 = 9283;

/// Output that grows with the cluster. The driver reads it in steps, between which the monitor takes its turns.
/// So each OSD's figures are of one moment, and those of two OSDs may be milliseconds apart.
pub trait Reading: Default + Send + 'static {
    /// Takes one step, and returns whether it was the last.
    fn advance(&mut self, s: &Services, now: UTime) -> bool;
    /// This needs no monitor, so it can run on another thread.
    fn into_text(self) -> String;
}

/// The whole [`Scrape`] in one turn.
pub fn metrics(s: &Services) -> String {
    read::<Scrape>(s, UTime::default()).into_text()
}

fn read<R: Reading>(s: &Services, now: UTime) -> R {
    let mut reading = R::default();
    while !reading.advance(s, now) {}
    reading
}

/// Name of the monitor that OSDs report to. Only it can say how the cluster is.
pub fn leader(s: &Services) -> &str {
    &s.mon.term.leader
}

/// Whether this monitor is the one to ask.
pub fn leads(s: &Services) -> bool {
    leader(s) == s.mon.name
}

/// Whether a monitor takes part in decisions.
pub fn is_in_quorum(s: &Services, name: &str) -> bool {
    s.mon.term.quorum.iter().any(|there| there == name)
}

/// Where the options of Ceph's exporter want metrics: they are set for managers, whose work monitors do
/// here. `None` unless one of them is set; the address is by default that of this monitor.
pub fn address(s: &Services) -> Option<SocketAddr> {
    let options = s.config.for_entity(&AuthName::new(EntityKind::Mgr, &s.mon.name));
    let value =
        |name: &str| options.get(name).map(|(_, text)| *text).filter(|text| !text.is_empty());
    let (addr, port) = (value("mgr/prometheus/server_addr"), value("mgr/prometheus/server_port"));
    if addr.is_none() && port.is_none() {
        return None;
    }
    let own = || {
        let addrs = &s.mon.map.mons.get(&s.mon.name)?.addrs;
        addrs.0.iter().find_map(|addr| addr.sock).map(|sock| sock.ip())
    };
    let addr = addr.and_then(|text| text.parse::<IpAddr>().ok()).or_else(own)?;
    Some(SocketAddr::new(addr, port.and_then(|text| text.parse().ok()).unwrap_or(PORT)))
}
