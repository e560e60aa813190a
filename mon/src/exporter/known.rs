//! Every health check that a monitor has, with what it means for those who meet it for the first time.

use crate::health::Severity::{self, Err, Warn};

#[derive(Debug, Clone, Copy)]
pub struct Known {
    pub code: &'static str,
    pub severity: Severity,
    /// What it means and what helps, in a sentence or two.
    pub meaning: &'static str,
}

const fn known(code: &'static str, severity: Severity, meaning: &'static str) -> Known {
    Known { code, severity, meaning }
}

/// Sorted by code.
#[rustfmt::skip]
pub const KNOWN: &[Known] = &[
    known("MON_CLOCK_SKEW", Warn,
        "The clocks of the monitors differ. Tickets may end too early or too late: let the hosts follow a time server."),
    known("MON_DISK_BIG", Warn,
        "A monitor's store has grown large. It becomes smaller when all PGs are clean: look for what keeps them from it."),
    known("MON_DISK_CRIT", Err,
        "The disk of a monitor is nearly full, and the monitor will stop to keep its store whole. Make room there."),
    known("MON_DISK_LOW", Warn,
        "The disk of a monitor fills. Make room there, before the monitor has to stop."),
    known("MON_DOWN", Warn,
        "A monitor does not take part. The others go on while they are more than half of all: start it again."),
    known("OBJECT_UNFOUND", Warn,
        "The newest version of some objects is on no OSD that is up. Start the OSDs that had it."),
    known("OSDMAP_FLAGS", Warn,
        "Flags keep the cluster from a part of its work. `ceph osd unset FLAG` ends that."),
    known("OSD_BACKFILLFULL", Warn,
        "An OSD is too full to take copies of others. Add OSDs, or delete data."),
    known("OSD_DOWN", Warn,
        "An OSD does not answer. Its data are served from other copies: look at its log and start it again."),
    known("OSD_FULL", Err,
        "An OSD is full, and writes are refused. Deleting works: make room, or add OSDs."),
    known("OSD_HOST_DOWN", Warn,
        "No OSD of a host answers. Look at the host, its power and its network."),
    known("OSD_NEARFULL", Warn,
        "An OSD is almost full. Add OSDs before it refuses writes."),
    known("OSD_NOWHERE", Warn,
        "An OSD stands in no place of the CRUSH hierarchy and gets no data. `ceph osd crush add` gives it one."),
    known("OSD_ROOT_DOWN", Warn,
        "No OSD below a root answers. Look at the network between them and the monitors."),
    known("OSD_SCRUB_ERRORS", Err,
        "Scrubbing has found copies that differ. `ceph pg repair PG` makes them the same again."),
    known("PG_AVAILABILITY", Warn,
        "Some data can be neither read nor written now. That ends when enough OSDs with copies are up."),
    known("PG_BACKFILL_FULL", Warn,
        "Some copies wait, as the OSDs that are to have them are too full. Add OSDs, or delete data."),
    known("PG_DAMAGED", Err,
        "Copies of some objects differ. `ceph pg repair PG` makes them the same again."),
    known("PG_DEGRADED", Warn,
        "Some data have fewer copies than they should. The cluster makes new ones by itself where OSDs can take them."),
    known("PG_NOT_DEEP_SCRUBBED", Warn,
        "Data have not been read and compared for longer than they should. `ceph pg deep-scrub PG` does it now."),
    known("PG_NOT_SCRUBBED", Warn,
        "Copies have not been compared for longer than they should. `ceph pg scrub PG` does it now."),
    known("PG_RECOVERY_FULL", Err,
        "Recovery waits, because it would fill an OSD. Add OSDs, or delete data."),
    known("POOL_APP_NOT_ENABLED", Warn,
        "A pool does not say what it is for. `ceph osd pool application enable POOL rbd` says it."),
    known("POOL_BACKFILLFULL", Warn,
        "A pool's OSDs are too full to take copies of others. Add OSDs, or delete data."),
    known("POOL_FULL", Warn,
        "A pool takes no more data, by its quota or because OSDs are full."),
    known("POOL_NEARFULL", Warn,
        "A pool's OSDs are almost full. Add OSDs before they refuse writes."),
    known("POOL_NO_REDUNDANCY", Warn,
        "A pool keeps a single copy: what is on a disk that breaks is lost. `ceph osd pool set POOL size 3` keeps three."),
    known("POOL_TOO_FEW_PGS", Warn,
        "A pool should have more PGs for its data. `ceph osd pool autoscale-status` says how many."),
    known("POOL_TOO_MANY_PGS", Warn,
        "A pool has more PGs than its data need. They stay: `ceph osd pool set POOL pg_autoscale_mode off` ends this."),
    known("SLOW_OPS", Warn,
        "Requests wait for longer than they should. `ceph tell osd.N dump_historic_slow_ops` says where they were."),
    known("TOO_FEW_OSDS", Warn,
        "There are fewer OSDs than copies are asked for. Add some, or keep fewer copies."),
];

/// Empty for a check without a line above.
pub fn meaning(code: &str) -> &'static str {
    KNOWN.iter().find(|known| known.code == code).map_or("", |known| known.meaning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_check_is_explained() {
        assert!(KNOWN.is_sorted_by_key(|known| known.code));
        let is_code = |text: &&str| {
            let upper = text.chars().all(|c| c.is_ascii_uppercase() || c == '_');
            upper && text.len() > 5 && !text.starts_with("HEALTH_")
        };
        let source = include_str!("../health.rs").split('"').filter(is_code);
        let codes: Vec<&str> = source.collect();
        assert!(codes.len() > 15);
        for code in codes {
            assert!(!meaning(code).is_empty(), "{code} has no line in KNOWN");
        }
    }
}
