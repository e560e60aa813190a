//! The manager that clients and people hear of. No process is one: monitors answer its commands, at an address
//! that differs from theirs in its nonce. What the MgrMap says here, `ceph mgr` and `ceph status` say too.

pub mod bindings;
pub mod failures;
pub mod orphans;
pub mod rounds;
pub mod schedules;

use crate::mon_service::MonService;
use messenger::messages::MgrMap;
use types::{EntityAddr, EntityAddrVec, Epoch};

/// Epoch of the MgrMap in the quorum's first term; the one before had no manager.
const FIRST_EPOCH: u32 = 2;
const NONCE: u32 = 0x6d67_7200;

/// Ceph's modules whose commands work here: those that it cannot be without, and one that it can.
pub const ALWAYS_ON: [&str; 7] =
    ["balancer", "crash", "devicehealth", "pg_autoscaler", "progress", "status", "telemetry"];
pub const ENABLED: [&str; 1] = ["iostat"];
/// The module that counts as enabled while the leader serves metrics.
pub const PROMETHEUS: &str = "prometheus";

/// Where the manager is, for a monitor at `addrs`: `None` for one without a msgr2 address.
pub fn addrs(addrs: &EntityAddrVec) -> Option<EntityAddrVec> {
    let addr = addrs.msgr2().filter(|addr| addr.sock.is_some())?;
    Some(EntityAddrVec::one(EntityAddr { nonce: NONCE, ..*addr }))
}

/// Another leader, another manager.
pub fn epoch(mon: &MonService) -> Epoch {
    Epoch(FIRST_EPOCH + mon.term.number - 1)
}

/// Where the leader serves metrics. Only the leader knows, and it answers `ceph status`.
fn metrics_url(mon: &MonService, leader: &EntityAddrVec) -> Option<String> {
    let mut addr = mon.metrics_addr.filter(|_| mon.leads())?;
    if addr.ip().is_unspecified() {
        addr.set_ip(leader.msgr2()?.sock?.ip());
    }
    Some(format!("http://{addr}/"))
}

/// The leader as the manager.
pub fn map(mon: &MonService) -> MgrMap {
    let leader = mon.map.mons.get(&mon.term.leader);
    let active_addrs = leader.and_then(|leader| addrs(&leader.addrs)).unwrap_or_default();
    let metrics = metrics_url(mon, &active_addrs).map(|url| (PROMETHEUS.to_owned(), url));
    let modules = ENABLED.into_iter().chain(metrics.is_some().then_some(PROMETHEUS));
    MgrMap {
        epoch: epoch(mon),
        available: !active_addrs.0.is_empty(),
        // Without features, so that clients send the older form of commands, COMMAND.
        active_features: 0,
        active_addrs,
        active_gid: 1,
        active_name: mon.term.leader.clone(),
        active_change: mon.term.since,
        modules: modules.map(str::to_owned).collect(),
        services: metrics.into_iter().collect(),
        ..MgrMap::default()
    }
}
