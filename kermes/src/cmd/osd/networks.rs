//! This host's addresses in the networks that ceph.conf names.

use anyhow::Context;
use client::conf::{Conf, Entity};
use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};
use types::node::LogLevel;

/// The two options that say where an OSD is in one network.
pub struct Network {
    addr: &'static str,
    network: &'static str,
}

pub const PUBLIC: Network = Network { addr: "public_addr", network: "public_network" };
pub const CLUSTER: Network = Network { addr: "cluster_addr", network: "cluster_network" };

impl Network {
    /// `None` if ceph.conf names none. One that this host is not in is logged and passed over: releases that did
    /// not follow these options started with such a file.
    pub fn address(
        &self,
        conf: &Conf,
        entity: &Entity,
        log: &mut runtime::LogSink,
    ) -> Option<SocketAddr> {
        let given = |name| Some((name, conf.get(entity, name).filter(|text| !text.is_empty())?));
        let (name, text) = given(self.addr).or_else(|| given(self.network))?;
        let own = if_addrs::get_if_addrs().context("this host's addresses cannot be listed");
        let found = own
            .and_then(|own| choose(&text, &own.iter().map(|card| card.ip()).collect::<Vec<_>>()));
        let warn = |why| {
            let text = format!("{name} = {text} is ignored: {why:#}");
            log(runtime::clock::Clock::new().now(), LogLevel::Warn, &text);
        };
        found.map_err(warn).ok().map(|ip| SocketAddr::new(ip, 0))
    }
}

/// The address among `own` that is in the first of these networks that has one. An address is a network of its own.
fn choose(networks: &str, own: &[IpAddr]) -> anyhow::Result<IpAddr> {
    for word in networks.split([',', ';', ' ', '\t']).filter(|word| !word.is_empty()) {
        let single = || word.parse().or_else(|_| word.parse::<SocketAddr>().map(|addr| addr.ip()));
        let network = word.parse::<IpNet>().ok().or_else(|| single().ok().map(IpNet::from));
        let network = network.with_context(|| {
            format!("{word} is neither an address nor a network like 10.1.0.0/24")
        })?;
        if let Some(ip) = own.iter().find(|ip| network.contains(*ip)) {
            return Ok(*ip);
        }
    }
    anyhow::bail!("this host has no such address")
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
            assert_eq!(choose(text, &own).unwrap(), own[at], "{text}");
        }
        assert!(choose("203.0.113.0/24", &own).is_err());
        assert!(choose("192.0.2.0/33", &own).unwrap_err().to_string().contains("192.0.2.0/33"));
    }
}
