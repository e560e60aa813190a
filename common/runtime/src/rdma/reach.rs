//! Decides which peers to try over RDMA, and when to try again. It does no I/O.
//!
//! An RDMA attempt without a reply says nothing about the path, because the peer may be down or starting. It counts
//! only once TCP has reached that peer. While that TCP connection is open, further connections to the address use TCP
//! at once.
//!
//! If the node reconnects by itself, the addresses of its TCP connections are tested over RDMA at growing intervals.
//! When a test succeeds, those connections are ended, and their successors use RDMA.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use types::node::ConnId;
use types::time::Instant;

/// How long an address is avoided if no tests are made.
const AVOID: Duration = Duration::from_secs(10);
/// The time from a TCP connection to the first test of its address. A peer that was starting listens over RDMA by then.
/// It is longer than an OSD waits for a new session, because one that ended sooner would count as an unreachable core.
const TEST_MIN: Duration = Duration::from_secs(6);
/// Each failed test doubles the interval, up to this.
const TEST_MAX: Duration = Duration::from_secs(300);

/// The outcome of RDMA for a connection that falls back to TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tried {
    /// RDMA was not tried, or was refused at once.
    Refused,
    /// The peer did not reply in time.
    Silent,
}

/// What one core knows about the paths to its peers.
#[derive(Debug, Default)]
pub struct Reach {
    /// The node reconnects by itself, so a TCP connection may be ended in favour of RDMA.
    returns: bool,
    /// The TCP connections that are being opened.
    opening: BTreeMap<ConnId, (SocketAddr, Tried)>,
    /// The addresses that have TCP connections, and are avoided or tested.
    peers: BTreeMap<SocketAddr, Peer>,
}

#[derive(Debug)]
struct Peer {
    /// The TCP connections to the address. Some may have ended since the last test.
    conns: BTreeSet<ConnId>,
    avoided_until: Instant,
    /// The time of the next test. It is [`Instant::NEVER`] during a test, and if no tests are made.
    test_at: Instant,
    interval: Duration,
}

impl Reach {
    pub fn new(returns: bool) -> Self {
        Self { returns, ..Self::default() }
    }

    /// Whether a new connection to `addr` should try RDMA. `is_open` tells whether a TCP connection still exists.
    pub fn may_try(
        &mut self,
        now: Instant,
        addr: SocketAddr,
        is_open: impl Fn(ConnId) -> bool,
    ) -> bool {
        let Some(peer) = self.peers.get(&addr) else { return true };
        let is_over = peer.avoided_until <= now;
        if (is_over && !self.returns) || !peer.conns.iter().any(|conn| is_open(*conn)) {
            self.peers.remove(&addr);
        }
        is_over || !self.peers.contains_key(&addr)
    }

    /// Records that a connection is being opened over TCP.
    pub fn opening(&mut self, conn: ConnId, addr: SocketAddr, tried: Tried) {
        self.opening.insert(conn, (addr, tried));
    }

    /// Records whether TCP has reached the peer.
    pub fn opened(&mut self, now: Instant, conn: ConnId, is_open: bool) {
        let Some((addr, tried)) = self.opening.remove(&conn) else { return };
        // A peer that is down says nothing about the path to it.
        if !is_open || (tried == Tried::Refused && !self.returns) {
            return;
        }
        let test_at = if self.returns { now + TEST_MIN } else { Instant::NEVER };
        let peer = self.peers.entry(addr).or_insert(Peer {
            conns: BTreeSet::new(),
            avoided_until: Instant::ZERO,
            test_at,
            interval: TEST_MIN,
        });
        peer.conns.insert(conn);
        if tried == Tried::Silent {
            peer.avoided_until = if self.returns { Instant::NEVER } else { now + AVOID };
        }
    }

    /// Returns when [`Reach::to_test`] has its next address.
    pub fn deadline(&self) -> Instant {
        self.peers.values().map(|peer| peer.test_at).min().unwrap_or(Instant::NEVER)
    }

    /// Returns an address whose test is due. The caller passes the result to [`Reach::tested`].
    pub fn to_test(
        &mut self,
        now: Instant,
        is_open: impl Fn(ConnId) -> bool,
    ) -> Option<SocketAddr> {
        while let Some((addr, peer)) = self.peers.iter_mut().find(|(_, peer)| peer.test_at <= now) {
            let addr = *addr;
            peer.test_at = Instant::NEVER;
            peer.conns.retain(|conn| is_open(*conn));
            if !peer.conns.is_empty() {
                return Some(addr);
            }
            self.peers.remove(&addr);
        }
        None
    }

    /// Records the result of a test. After a success, returns the TCP connections that the caller should end.
    pub fn tested(&mut self, now: Instant, addr: SocketAddr, arrived: bool) -> BTreeSet<ConnId> {
        if arrived {
            // The node may end its other connections to that host together with these.
            let same = self.peers.iter_mut().filter(|(other, _)| other.ip() == addr.ip());
            same.for_each(|(_, peer)| peer.avoided_until = Instant::ZERO);
            return self.peers.remove(&addr).map(|peer| peer.conns).unwrap_or_default();
        }
        if let Some(peer) = self.peers.get_mut(&addr) {
            peer.interval = (peer.interval * 2).min(TEST_MAX);
            peer.test_at = now + peer.interval;
        }
        BTreeSet::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONN: ConnId = ConnId(1);
    const OTHER: ConnId = ConnId(2);

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }
    fn addr(port: u16) -> SocketAddr {
        ([10, 0, 0, 1], port).into()
    }
    /// A connection falls back to TCP.
    fn over_tcp(reach: &mut Reach, ms: u64, conn: ConnId, tried: Tried, is_open: bool) {
        reach.opening(conn, addr(1), tried);
        reach.opened(at(ms), conn, is_open);
    }
    fn all(_: ConnId) -> bool {
        true
    }

    #[test]
    fn an_address_is_avoided_while_tcp_reaches_the_peer_and_rdma_does_not() {
        for returns in [false, true] {
            let mut reach = Reach::new(returns);
            over_tcp(&mut reach, 0, CONN, Tried::Silent, false);
            assert!(reach.may_try(at(1), addr(1), all), "the peer is gone");
            over_tcp(&mut reach, 2, CONN, Tried::Refused, true);
            assert!(reach.may_try(at(3), addr(1), all), "it does not listen over RDMA yet");
            over_tcp(&mut reach, 4, CONN, Tried::Silent, true);
            assert!(!reach.may_try(at(10_003), addr(1), all));
            assert!(reach.may_try(at(10_003), addr(2), all));
            assert_eq!(reach.may_try(at(10_004), addr(1), all), !returns);
            over_tcp(&mut reach, 20_000, CONN, Tried::Silent, true);
            assert!(reach.may_try(at(20_001), addr(1), |_| false), "the peer may have begun anew");
            assert_eq!(reach.deadline(), Instant::NEVER);
        }
    }

    #[test]
    fn connections_over_tcp_are_given_up_once_rdma_arrives() {
        let mut reach = Reach::new(true);
        over_tcp(&mut reach, 0, CONN, Tried::Silent, true);
        over_tcp(&mut reach, 100, OTHER, Tried::Refused, true);
        let mut now = 0;
        for wait in [6000, 12_000, 24_000, 48_000, 96_000, 192_000, 300_000, 300_000] {
            assert_eq!(reach.deadline(), at(now + wait));
            assert_eq!(reach.to_test(at(now + wait - 1), all), None);
            now += wait;
            assert_eq!(reach.to_test(at(now), all), Some(addr(1)));
            assert_eq!((reach.deadline(), reach.to_test(at(now), all)), (Instant::NEVER, None));
            assert!(reach.tested(at(now), addr(1), false).is_empty());
        }
        over_tcp(&mut reach, now, ConnId(3), Tried::Silent, true);
        assert!(!reach.may_try(at(now), addr(1), all));
        assert_eq!(reach.to_test(at(now + 300_000), |conn| conn != OTHER), Some(addr(1)));
        assert_eq!(reach.tested(at(now), addr(1), true), [CONN, ConnId(3)].into());
        assert!(reach.may_try(at(now), addr(1), all));
        assert_eq!(reach.deadline(), Instant::NEVER);
    }

    #[test]
    fn only_what_is_made_again_is_tested_and_only_while_it_is_there() {
        let mut reach = Reach::new(true);
        over_tcp(&mut reach, 0, CONN, Tried::Refused, true);
        assert_eq!(reach.to_test(at(6000), |_| false), None);
        assert_eq!((reach.deadline(), reach.peers.len()), (Instant::NEVER, 0));
        let mut reach = Reach::new(false);
        over_tcp(&mut reach, 0, CONN, Tried::Silent, true);
        assert_eq!(reach.deadline(), Instant::NEVER);
    }
}
