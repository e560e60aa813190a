//! What carries the sessions that this core has made with other OSDs: the log says it when one is ready,
//! and metrics count them. Only where the driver has more than TCP.

use super::{Fx, Peers, log};
use messenger::table::PeerInfo;
use std::collections::BTreeMap;
use types::node::{ConnId, Fallbacks, LogLevel, Transport, Transports};
use types::{Instant, OsdId};

/// A session that this OSD has made is ready.
pub(super) fn log_transport(
    transports: &dyn Transports,
    peers: &Peers,
    conn: ConnId,
    peer: &PeerInfo,
    fx: &mut Fx,
) {
    let Some(osd) = peers.osd_of(conn) else { return };
    let (level, word) = match transports.of(conn) {
        Transport::Rdma => (LogLevel::Info, "RDMA"),
        Transport::Tcp => (LogLevel::Warn, "TCP, not RDMA"),
    };
    log(fx, level, format!("osd.{osd} at {}: session over {word}", peer.socket));
}

/// Sessions that are ready, by peer and by what carries them. Both transports of each peer are there,
/// so that a count that becomes 0 is told too.
pub(super) fn sessions_by_transport(
    transports: &dyn Transports,
    peers: &Peers,
) -> BTreeMap<(OsdId, Transport), u64> {
    let mut found = BTreeMap::new();

    for (osd, conn) in peers.ready() {
        for transport in [Transport::Tcp, Transport::Rdma] {
            found.entry((osd, transport)).or_default();
        }
        *found.entry((osd, transports.of(conn))).or_default() += 1;
    }
    found
}

/// Returns why connections of this core use TCP, for the monitors' health check.
pub(super) fn fallbacks(transports: &dyn Transports, peers: &Peers, now: Instant) -> Fallbacks {
    let has_tcp = peers.ready().any(|(_, conn)| transports.of(conn) == Transport::Tcp);
    transports.fallbacks(now).with(if has_tcp { Fallbacks::PEERS } else { Fallbacks::NONE })
}
