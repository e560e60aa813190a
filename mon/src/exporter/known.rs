//! Every health check that a monitor has, with what it means for those who meet it for the first time.

use crate::health::Severity::{self, Err, Ok as Notice, Warn};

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

/// Sorted by code. docs/reference/health.md is generated from this table.
#[rustfmt::skip]
pub const KNOWN: &[Known] = &[
    known("FS_DEGRADED", Warn,
        "A rank of a file system is failed, damaged or being taken over, and its clients wait. `ceph fs status` shows the ranks."),
    known("FS_OLD_MONITOR", Warn,
        "A monitor runs a release without CephFS. While it leads, no metadata server is replaced and pools of file systems are not protected. Upgrade it. Ceph has no such check."),
    known("FS_WITH_FAILED_MDS", Warn,
        "A rank has failed and no standby can take it. Start a metadata server."),
    known("LARGE_OMAP_OBJECTS", Warn,
        "A deep scrub found objects with very many omap keys, which are slow to recover. The OSD's log names them. Shard or trim them, then deep-scrub their PGs."),
    known("MANY_OBJECTS_PER_PG", Warn,
        "A pool has far more objects per PG than the cluster's average. Raise its `pg_num`, or set its `pg_autoscale_mode` to `on`."),
    known("MDS_ALL_DOWN", Err,
        "No rank of a file system has a responding daemon. Start a metadata server, and check that the file system is `joinable`."),
    known("MDS_CACHE_OVERSIZED", Warn,
        "A metadata server cannot shrink its cache. Raise `mds_cache_memory_limit`, or find the clients that hold many capabilities."),
    known("MDS_CLIENTS_BROKEN_ROOTSQUASH", Err,
        "A client whose key has `root_squash` is too old to apply it, and may lose writes. Upgrade the client, and require the feature `client_mds_auth_caps`."),
    known("MDS_CLIENTS_LAGGY", Warn,
        "A metadata server does not evict a slow client, because OSDs are slow too. Look for slow OSDs."),
    known("MDS_CLIENTS_LAGGY_MANY", Warn,
        "Many slow clients are not evicted, because OSDs are slow too. Look for slow OSDs."),
    known("MDS_CLIENT_LATE_RELEASE", Warn,
        "A client does not release a capability that another needs. Check the client, or evict it with `ceph tell mds.NAME client evict`."),
    known("MDS_CLIENT_LATE_RELEASE_MANY", Warn,
        "Many clients do not release capabilities that others need. Check their hosts and the network."),
    known("MDS_CLIENT_OLDEST_TID", Warn,
        "A client does not confirm completed requests, so its metadata server must remember them. Upgrade or remount the client."),
    known("MDS_CLIENT_OLDEST_TID_MANY", Warn,
        "Many clients do not confirm completed requests. Upgrade or remount them."),
    known("MDS_CLIENT_RECALL", Warn,
        "A client does not shrink its cache when its metadata server asks. Check the client, or raise `mds_cache_memory_limit`."),
    known("MDS_CLIENT_RECALL_MANY", Warn,
        "Many clients do not shrink their caches when asked. Raise `mds_cache_memory_limit`."),
    known("MDS_DAMAGE", Err,
        "Metadata of a file system cannot be read. The cluster log and `ceph tell mds.NAME damage ls` have the details. Run `ceph mds repaired` after the repair."),
    known("MDS_ESTIMATED_REPLAY_TIME", Warn,
        "A metadata server is replaying a long journal, and the detail has its estimate. Let it finish: a restart begins again."),
    known("MDS_INSUFFICIENT_STANDBY", Warn,
        "There are fewer standbys than `standby_count_wanted` of a file system. Start another metadata server, or lower that setting."),
    known("MDS_READ_ONLY", Warn,
        "A metadata server could not write to its pool and refuses changes. Remove the cause and restart it."),
    known("MDS_SLOW_METADATA_IO", Warn,
        "A metadata server waits for OSDs. Look for inactive PGs and slow OSDs in the metadata pool."),
    known("MDS_SLOW_REQUEST", Warn,
        "Requests of clients are slow at a metadata server. `ceph tell mds.NAME ops` shows what they wait for."),
    known("MDS_TRIM", Warn,
        "The journal of a rank is much longer than `mds_log_max_segments`, which makes a takeover slow. Look for slow OSDs and stuck clients."),
    known("MDS_UP_LESS_THAN_MAX", Warn,
        "A file system has fewer ranks than `max_mds`. Start more metadata servers, or lower `max_mds`."),
    known("MON_CATCHING_UP", Err,
        "The monitor's store may be older than the cluster, so it is fetching newer maps from the OSDs. Start the OSDs that are down. Ceph has no such check."),
    known("MON_CLOCK_SKEW", Warn,
        "The monitors' clocks differ, so tickets may expire early or late. Synchronise the hosts with NTP."),
    known("MON_DISK_BIG", Warn,
        "A monitor's store is larger than `mon_data_size_warn`. Look for large `config-key` entries, or raise the limit."),
    known("MON_DISK_CRIT", Err,
        "A monitor's file system is almost full, and the monitor will stop to protect its store. Free some space there."),
    known("MON_DISK_LOW", Warn,
        "A monitor's file system is filling up. Free some space before the monitor has to stop."),
    known("MON_DOWN", Warn,
        "A monitor is out of quorum. The cluster runs while a majority is in quorum. Restart the monitor."),
    known("NVMEOF_GATEWAY_CUT_OFF", Warn,
        "An NVMe-oF gateway gets no reply from any OSD, and its hosts use the other gateways. Check its network. Ceph has no such check."),
    known("NVMEOF_GATEWAY_DOWN", Warn,
        "An NVMe-oF gateway has stopped or does not reach the monitors. Start it, or remove it with `ceph nvmeof gateway del NAME`."),
    known("NVMEOF_IMAGE_UNUSABLE", Warn,
        "The image of an NVMe-oF namespace is missing, is closed to the gateway's key, or has a feature for a single writer. `ceph health detail` says which. Ceph has no such check."),
    known("NVMEOF_LISTENER_FAILED", Warn,
        "An NVMe-oF gateway cannot open a listener, and keeps trying. Check that its host has the address and that the port is free. Ceph has no such check."),
    known("OBJECT_MISPLACED", Warn,
        "Objects have all their replicas, but not yet on the OSDs that CRUSH chose. Wait for backfill. Raised only with `mon_warn_on_misplaced`."),
    known("OBJECT_UNFOUND", Warn,
        "No OSD that is up has the newest version of some objects. Start the OSDs that had it; `ceph pg PGID list_unfound` names the objects."),
    known("OLD_CRUSH_STRAW_CALC_VERSION", Warn,
        "The CRUSH map computes straw buckets with the old, less even method. Run `ceph osd crush set-tunable straw_calc_version 1`."),
    known("OLD_CRUSH_TUNABLES", Warn,
        "The CRUSH tunables are older than `mon_crush_min_required_version`. `ceph osd crush tunables optimal` updates them and moves data."),
    known("OSDMAP_FLAGS", Warn,
        "A cluster-wide flag suspends part of the cluster's work. Clear it with `ceph osd unset FLAG`."),
    known("OSD_BACKFILLFULL", Warn,
        "An OSD is above the backfillfull ratio and accepts no backfill. Add OSDs or delete data."),
    known("OSD_CHASSIS_DOWN", Warn,
        "Every OSD in a chassis is down. Check its power and network."),
    known("OSD_DATACENTER_DOWN", Warn,
        "Every OSD in a data centre is down. Check its power and network."),
    known("OSD_DOWN", Warn,
        "An OSD is down, and other replicas serve its data. Read its log and restart it."),
    known("OSD_FLAGS", Warn,
        "OSDs, CRUSH buckets or device classes have `noup`, `nodown`, `noin` or `noout` set. Clear it with `ceph osd unset-group FLAGS WHO`."),
    known("OSD_FULL", Err,
        "An OSD is above the full ratio, and writes to its pools wait. Deletes still work: delete data or add OSDs."),
    known("OSD_HOST_DOWN", Warn,
        "Every OSD on a host is down. Check the host, its power and its network."),
    known("OSD_NEARFULL", Warn,
        "An OSD is above the nearfull ratio. Add OSDs or delete data before writes stop."),
    known("OSD_NOWHERE", Warn,
        "An OSD is not in the CRUSH hierarchy, so it gets no data. Place it with `ceph osd crush add`. Ceph has no such check."),
    known("OSD_NO_DOWN_OUT_INTERVAL", Warn,
        "`mon_osd_down_out_interval` is 0, so the data of a failed OSD is never re-replicated automatically. Reset the option, and use `ceph osd set noout` for maintenance."),
    known("OSD_ORPHAN", Warn,
        "The CRUSH map names an OSD that does not exist. Remove it with `ceph osd crush rm osd.N`."),
    known("OSD_OUT_OF_ORDER_FULL", Err,
        "The nearfull, backfillfull and full ratios are not in ascending order. Correct them with `ceph osd set-nearfull-ratio`, `set-backfillfull-ratio` and `set-full-ratio`."),
    known("OSD_PDU_DOWN", Warn,
        "Every OSD on a power distribution unit is down. Check its power."),
    known("OSD_POD_DOWN", Warn,
        "Every OSD in a pod is down. Check its power and network."),
    known("OSD_RACK_DOWN", Warn,
        "Every OSD in a rack is down. Check its power and its switch."),
    known("OSD_REGION_DOWN", Warn,
        "Every OSD in a region is down. Check the network to it."),
    known("OSD_ROOM_DOWN", Warn,
        "Every OSD in a room is down. Check its power and network."),
    known("OSD_ROOT_DOWN", Warn,
        "Every OSD below a CRUSH root is down. Check the network between them and the monitors."),
    known("OSD_ROW_DOWN", Warn,
        "Every OSD in a row is down. Check its power and network."),
    known("OSD_SCRUB_ERRORS", Err,
        "A scrub found replicas that differ. Repair them with `ceph pg repair PGID`."),
    known("OSD_ZONE_DOWN", Warn,
        "Every OSD in a zone is down. Check the network to it."),
    known("PG_AVAILABILITY", Warn,
        "Some PGs serve neither reads nor writes. Start the OSDs that `ceph health detail` names."),
    known("PG_BACKFILL_FULL", Warn,
        "Backfill waits because its target is above the backfillfull ratio. Add OSDs or delete data."),
    known("PG_DAMAGED", Err,
        "Replicas of some objects differ. `rados list-inconsistent-obj PGID` shows how, and `ceph pg repair PGID` repairs them."),
    known("PG_DEGRADED", Warn,
        "Some objects have fewer replicas than their pool's size. Recovery is automatic if enough OSDs are up and in."),
    known("PG_NOT_DEEP_SCRUBBED", Warn,
        "Deep scrubs are overdue. Check the `nodeep-scrub` flags and the scrub hours, or run `ceph pg deep-scrub PGID`."),
    known("PG_NOT_SCRUBBED", Warn,
        "Scrubs are overdue. Check the `noscrub` flags and the scrub hours, or run `ceph pg scrub PGID`."),
    known("PG_RECOVERY_FULL", Err,
        "Recovery waits, because it would fill an OSD. Add OSDs, or delete data."),
    known("POOL_APP_NOT_ENABLED", Warn,
        "A pool holds objects but has no application tag. Set one with `ceph osd pool application enable POOL rbd`."),
    known("POOL_BACKFILLFULL", Warn,
        "An OSD of this pool is above the backfillfull ratio. Add OSDs or delete data."),
    known("POOL_FULL", Warn,
        "A pool has reached its quota, or one of its OSDs is full. Raise the quota with `ceph osd pool set-quota`, delete data or add OSDs."),
    known("POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO", Warn,
        "A pool has both size hints, and the autoscaler uses only the ratio. Set one of them to 0."),
    known("POOL_NEARFULL", Warn,
        "An OSD of this pool is above the nearfull ratio. Add OSDs or delete data before writes stop."),
    known("POOL_NO_REDUNDANCY", Warn,
        "A pool has one replica, so a failed disk loses data. Run `ceph osd pool set POOL size 3`."),
    known("POOL_PG_NUM_NOT_POWER_OF_TWO", Warn,
        "Some PGs of a pool are twice as large as others. Set its `pg_num` to a power of two."),
    known("POOL_SCRUB_FLAGS", Notice,
        "A pool has `noscrub` or `nodeep-scrub` set. Clear it with `ceph osd pool set POOL FLAG false`."),
    known("POOL_TARGET_SIZE_BYTES_OVERCOMMITTED", Warn,
        "The `target_size_bytes` of pools add up to more than their OSDs hold. Lower them or add OSDs."),
    known("POOL_TOO_FEW_PGS", Warn,
        "A pool has too few PGs for its data. `ceph osd pool autoscale-status` shows the `pg_num` to set."),
    known("POOL_TOO_MANY_PGS", Warn,
        "A pool has more PGs than its data needs. `ceph osd pool autoscale-status` shows the `pg_num` to set."),
    known("RECENT_CRASH", Warn,
        "A daemon has crashed recently. Read the report with `ceph crash info ID`, then run `ceph crash archive ID`."),
    known("SLOW_OPS", Warn,
        "Requests have been in flight for longer than `osd_op_complaint_time`. `ceph tell osd.N dump_blocked_ops` shows what they wait for."),
    known("SMALLER_PGP_NUM", Warn,
        "A pool's `pgp_num` is below its `pg_num`, so split PGs stay on the same OSDs. Set `pgp_num` to `pg_num`."),
    known("TOO_FEW_OSDS", Warn,
        "The cluster has fewer OSDs than `osd_pool_default_size`. Add OSDs or lower the option."),
    known("TOO_FEW_PGS", Warn,
        "OSDs hold fewer PGs than `mon_pg_warn_min_per_osd`, so data is spread unevenly. Raise `pg_num` of the large pools."),
    known("TOO_MANY_PGS", Warn,
        "OSDs hold more PGs than `mon_max_pg_per_osd`, and new pools are refused. Add OSDs, or lower `pg_num` of some pools."),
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
