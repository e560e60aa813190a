//! The address at which an OSD listens when none is configured.

use anyhow::Context;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use types::EntityAddrVec;

/// The address from which this host reaches the first monitor that it has a way to; any port.
///
/// # Errors
/// If it has a way to none of them.
pub fn own_address(monitors: &[EntityAddrVec]) -> anyhow::Result<SocketAddr> {
    let socks = monitors.iter().filter_map(|addrs| addrs.msgr2()?.sock);
    let from = |monitor: SocketAddr| -> std::io::Result<IpAddr> {
        let any: IpAddr = match monitor {
            SocketAddr::V4(_) => std::net::Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => std::net::Ipv6Addr::UNSPECIFIED.into(),
        };
        // Connecting a datagram socket looks up the way, and sends nothing.
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(monitor)?;
        Ok(socket.local_addr()?.ip())
    };
    let ip = socks.map(from).find_map(Result::ok);
    let ip = ip.context("no route to any monitor; set --listen")?;
    Ok(SocketAddr::new(ip, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_the_one_that_monitors_see() {
        let at =
            |text: &str| EntityAddrVec::one(types::EntityAddr::msgr2(text.parse().unwrap(), 0));
        let own = own_address(&[at("127.0.0.1:3300")]).unwrap();
        assert_eq!(own, "127.0.0.1:0".parse().unwrap());
        assert!(own_address(&[]).is_err());
    }
}
