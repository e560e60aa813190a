//! This host's addresses in the networks that ceph.conf names.

use crate::notify;
use anyhow::Context;
use client::conf::{Conf, Entity};
use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};
use types::node::LogLevel;

/// How long an OSD waits for a network in which it has never been.
const PATIENCE: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_millis(500);

/// The two options that say where an OSD is in one network.
pub struct Network {
    addr: &'static str,
    network: &'static str,
}

pub const PUBLIC: Network = Network { addr: "public_addr", network: "public_network" };
pub const CLUSTER: Network = Network { addr: "cluster_addr", network: "cluster_network" };

impl Network {
    /// Waits until this host has such an address. `None` if ceph.conf names none.
    ///
    /// A network in which the OSD has never been is logged and passed over after [`PATIENCE`], because earlier releases
    /// started with such a file. The unit's directory records the networks in which it has been.
    pub fn address(
        &self,
        conf: &Conf,
        entity: &Entity,
        log: &mut runtime::LogSink,
    ) -> Option<SocketAddr> {
        let given = |name| Some((name, conf.get(entity, name).filter(|text| !text.is_empty())?));
        let (name, text) = given(self.addr).or_else(|| given(self.network))?;
        let record = std::env::var_os("STATE_DIRECTORY").map(|at| Path::new(&at).join(name));
        let is_known = record
            .as_ref()
            .is_some_and(|path| std::fs::read_to_string(path).is_ok_and(|known| known == text));
        let mut warn = |what: &str| {
            log(
                runtime::clock::Clock::new().now(),
                LogLevel::Warn,
                &format!("{name} = {text} {what}"),
            );
        };
        let found = wait_for(&text, (!is_known).then_some(PATIENCE), &mut warn);
        let ip = found.map_err(|why| warn(&format!("is ignored: {why:#}"))).ok()?;
        if let Some(path) = record.filter(|_| !is_known)
            && let Err(why) = provision::host::write(&path, &text, 0o600)
        {
            warn(&format!("is not recorded: {why:#}"));
        }
        Some(SocketAddr::new(ip, 0))
    }
}

fn wait_for(
    networks: &str,
    limit: Option<Duration>,
    warn: &mut impl FnMut(&str),
) -> anyhow::Result<IpAddr> {
    let (begin, mut has_warned) = (Instant::now(), false);
    loop {
        if let Some(ip) = choose(networks, &provision::host::addresses()?)? {
            return Ok(ip);
        }
        anyhow::ensure!(
            limit.is_none_or(|limit| begin.elapsed() < limit),
            "this host has no such address"
        );
        if !std::mem::replace(&mut has_warned, true) {
            warn("matches no address of this host; waiting for one");
        }
        if begin.elapsed() > notify::PATIENCE {
            notify::ready(&format!("Started, and waits for an address in {networks}"));
        }
        std::thread::sleep(INTERVAL);
    }
}

/// The address among `own` that is in the first of these networks that has one. An address is a network of its own.
fn choose(networks: &str, own: &[IpAddr]) -> anyhow::Result<Option<IpAddr>> {
    for word in networks.split([',', ';', ' ', '\t']).filter(|word| !word.is_empty()) {
        let single = || word.parse().or_else(|_| word.parse::<SocketAddr>().map(|addr| addr.ip()));
        let network = word.parse::<IpNet>().ok().or_else(|| single().ok().map(IpNet::from));
        let network = network.with_context(|| {
            format!("{word} is neither an address nor a network like 10.1.0.0/24")
        })?;
        if let Some(ip) = own.iter().find(|ip| network.contains(*ip)) {
            return Ok(Some(*ip));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_network_with_an_address_of_this_host_counts() {
        let own = ["192.0.2.7", "198.51.100.7", "2001:db8::7"].map(|ip| ip.parse().unwrap());
        for (text, at) in [
            ("203.0.113.0/24, 198.51.100.1/24 192.0.2.0/24", 1),
            ("2001:db8::/64", 2),
            ("192.0.2.7", 0),
            ("192.0.2.7:0", 0),
        ] {
            assert_eq!(choose(text, &own).unwrap(), Some(own[at]), "{text}");
        }
        assert_eq!(choose("203.0.113.0/24", &own).unwrap(), None);
        assert!(wait_for("203.0.113.0/24", Some(Duration::ZERO), &mut |_| {}).is_err());
        assert!(choose("192.0.2.0/33", &own).unwrap_err().to_string().contains("192.0.2.0/33"));
    }
}
