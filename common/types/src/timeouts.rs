//! The timeouts of failure detection that different daemons apply, and the order that they need.
//!
//! A host takes its monitor with it. Whoever used that monitor has to find another before anybody
//! misses its reports. docs/design/0008-failover.md#failure-detection

use std::time::Duration;

/// A monitor that has sent nothing for this long gets a keepalive.
pub const MONITOR_QUIET: Duration = Duration::from_secs(1);
/// One that does not answer that in this time is left for another.
pub const MONITOR_REPLY: Duration = Duration::from_secs(2);

/// The time between an OSD's heartbeats to one peer.
pub const HEARTBEAT: Duration = Duration::from_secs(1);
/// How long a primary may serve reads after its replicas last confirmed it, and so how long a new
/// primary waits for an old one that does not respond.
pub const READ_LEASE: Duration = Duration::from_secs(4);
/// The default of `osd_heartbeat_grace`: the silence after which an OSD's peers report it.
pub const GRACE: Duration = Duration::from_secs(6);
/// A peer whose replies were late gets up to this many graces.
pub const GRACES_MAX: u32 = 3;

/// An OSD repeats a failure report this often.
pub const REPORT_AGAIN: Duration = Duration::from_secs(5);
/// The monitor counts a report for this long.
pub const REPORT_COUNTS: Duration = Duration::from_secs(12);
/// An OSD sends its statistics at least this often, and they are its beacon.
pub const BEACON: Duration = Duration::from_secs(5);
/// The silence towards the monitors alone after which an OSD is down. Its peers may hear it well.
pub const BEACON_PATIENCE: Duration = Duration::from_secs(20);

/// The interval of beacons in stretch mode, where beacons tell a failed link from a lost room.
pub const STRETCH_BEACON: Duration = Duration::from_secs(1);
/// An OSD counts as running for this long after such a beacon.
pub const HEARD_FOR: Duration = Duration::from_secs(3);

const fn is_shorter(parts: &[Duration], than: Duration) -> bool {
    match parts {
        [] => !than.is_zero(),
        [first, rest @ ..] => is_shorter(rest, than.saturating_sub(*first)),
    }
}

const _: () = {
    // Peers report a lost host to a monitor that is alive, even if their last heartbeat was old.
    assert!(is_shorter(&[MONITOR_QUIET, MONITOR_REPLY, HEARTBEAT], GRACE));
    // An OSD leaves two silent monitors before the leader gives it up. The second wait is doubled.
    let two_monitors =
        MONITOR_QUIET.saturating_mul(2).saturating_add(MONITOR_REPLY.saturating_mul(3));
    assert!(is_shorter(&[BEACON, two_monitors], BEACON_PATIENCE));
    // A lease outlasts two lost heartbeats, and has ended when its OSD is marked down.
    assert!(is_shorter(&[HEARTBEAT; 3], READ_LEASE) && is_shorter(&[READ_LEASE], GRACE));
    // A running OSD may lose a beacon, and one of a lost room is not heard when it is reported.
    assert!(is_shorter(&[STRETCH_BEACON; 2], HEARD_FOR));
    assert!(is_shorter(&[HEARD_FOR, HEARTBEAT], GRACE));
    // An OSD whose monitor is beyond the failed link is heard again before it is reported.
    assert!(is_shorter(&[MONITOR_QUIET, MONITOR_REPLY, STRETCH_BEACON, HEARTBEAT], GRACE));
    // One repetition of a report may be lost.
    assert!(is_shorter(&[REPORT_AGAIN; 2], REPORT_COUNTS));
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_grace_is_the_default_of_its_option() {
        let option = crate::options::find("osd_heartbeat_grace").unwrap();
        assert_eq!(option.default, GRACE.as_secs().to_string());
    }
}
