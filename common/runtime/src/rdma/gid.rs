//! The choice of a source GID for a connection that is set up without rdma_cm.
//!
//! A GID is the address of an RDMA port. A RoCE port has one for each IP address of its interface and each version of
//! RoCE.

use std::net::{IpAddr, Ipv6Addr};

/// An entry of a port's GID table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gid {
    pub index: u8,
    pub bytes: [u8; 16],
    /// Whether it is for RoCE v2, whose packets are UDP. Otherwise it is for RoCE v1 or InfiniBand.
    pub is_v2: bool,
}

impl Gid {
    /// Whether it is a RoCE GID of this address.
    pub fn is_of(&self, address: IpAddr) -> bool {
        Ipv6Addr::from(self.bytes).to_canonical() == address.to_canonical()
    }

    fn is_ipv4(&self) -> bool {
        Ipv6Addr::from(self.bytes).to_ipv4_mapped().is_some()
    }
}

/// Returns the GID for a connection that is set up over a TCP connection with the local address `local`.
///
/// Both ends need GIDs of one kind that reach each other, which is true of the addresses of the TCP connection. If TCP
/// uses another card, the first RoCE v2 GID with an IPv4 address is the best guess. On InfiniBand the first GID is the
/// port's own, which the routes know.
pub fn choose(all: &[Gid], is_ethernet: bool, local: IpAddr) -> Option<Gid> {
    if !is_ethernet {
        return all.first().copied();
    }
    let find = |fits: &dyn Fn(&Gid) -> bool| all.iter().find(|gid| fits(gid));
    find(&|gid| gid.is_v2 && gid.is_of(local))
        .or_else(|| find(&|gid| gid.is_v2 && gid.is_ipv4()))
        .or_else(|| find(&|gid| gid.is_v2))
        .or_else(|| find(&|gid| gid.is_of(local)))
        .or(all.first())
        .copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gid(index: u8, ip: &str, is_v2: bool) -> Gid {
        let ip = match ip.parse().unwrap() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        Gid { index, bytes: ip.octets(), is_v2 }
    }

    #[test]
    fn it_belongs_to_the_address_in_use() {
        // A card with two IPv4 addresses has each of them for both versions of RoCE.
        let all = [
            gid(0, "fe80::1", false),
            gid(1, "fe80::1", true),
            gid(2, "10.0.0.1", false),
            gid(3, "10.0.0.1", true),
            gid(6, "10.9.0.1", false),
            gid(7, "10.9.0.1", true),
            gid(9, "2001:db8::1", true),
        ];
        let chosen = |all: &[Gid], is_ethernet, local: &str| {
            choose(all, is_ethernet, local.parse().unwrap()).map(|gid| gid.index)
        };
        for (local, index) in [
            ("10.0.0.1", 3),
            ("10.9.0.1", 7),
            ("::ffff:10.9.0.1", 7),
            ("2001:db8::1", 9),
            ("fe80::1", 1),
            ("192.168.0.1", 3),
            ("2001:db8::2", 3),
        ] {
            assert_eq!(chosen(&all, true, local), Some(index), "{local}");
            assert_eq!(chosen(&all, false, local), Some(0), "InfiniBand, {local}");
        }
        assert_eq!(chosen(&all[..2], true, "10.0.0.1"), Some(1), "not 0 blindly");
        let old = [all[0], all[2], all[4]];
        assert_eq!(chosen(&old, true, "10.9.0.1"), Some(6), "without RoCE v2");
        assert_eq!(chosen(&old, true, "10.3.0.1"), Some(0));
        assert_eq!(chosen(&[], true, "10.0.0.1"), None);
    }
}
