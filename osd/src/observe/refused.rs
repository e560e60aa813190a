//! Commands of Ceph's OSD that this one does not have. Each is known by name and refused with a reason.

/// Commands by reason.
#[rustfmt::skip]
pub const REFUSED: &[(&str, &[&str])] = &[
    ("Kermes has no debugging hooks of Ceph's runtime",
        &["abort", "assert", "cpu_profiler", "dump_mempools", "get_heap_property", "heap", "leak_some_memory",
          "objecter_requests", "set_heap_property"]),
    ("Kermes has no BlueStore: `perf dump` shows the counters of its own store",
        &["bluefs debug_inject_read_zeros", "bluefs files list", "bluefs stats", "bluestore allocator dump block",
          "bluestore allocator fragmentation block", "bluestore allocator score block", "bluestore bluefs device info",
          "cache status", "calc_objectstore_db_histogram", "dump_objectstore_kv_stats", "flush_store_cache"]),
    ("Kermes has no RocksDB to compact: its store reclaims space continuously", &["compact"]),
    ("Kermes acknowledges only durable writes, so there is no journal to flush", &["flush_journal"]),
    ("Kermes has no commands that inject faults or bypass replication",
        &["getomap", "injectdataerr", "injectfull", "injectmdataerr", "rmomapkey", "setomapheader", "setomapval", "truncobj"]),
    ("Kermes schedules recovery differently: use `ceph pg PGID query` and `ceph pg ls`",
        &["debug dump_missing", "debug kick_recovery_wq", "dump_op_pq_state", "dump_pg_recovery_stats",
          "dump_pgstate_history", "dump_recovery_reservations", "reset_pg_recovery_stats", "set_recovery_delay"]),
    ("Kermes takes scrub requests through the monitor: use `ceph pg scrub`, `ceph pg deep-scrub` and `ceph pg ls`",
        &["deep_scrub", "dump_scrub_reservations", "dump_scrubs", "scrub"]),
    ("Kermes does not scan for leftovers of purged snapshots", &["reset_purged_snaps_last", "scrub_purged_snaps"]),
    ("Kermes OSDs do not write to the cluster log: use `ceph log`", &["cluster_log"]),
    ("Kermes has one description of each option: use `ceph config help`", &["config help"]),
    ("Kermes OSDs follow the OSDMap continuously: use `ceph osd blocklist ls` and `ceph pg ls-by-osd`",
        &["dump_blocklist", "get_latest_osdmap", "get_mapped_pools"]),
    ("Kermes lists watchers by object: use `rados listwatchers`", &["dump_watchers"]),
    ("Kermes does not measure the round trips of heartbeats", &["dump_osd_network"]),
    ("Kermes does not monitor devices: use `ceph osd metadata` and smartctl", &["list_devices", "smart"]),
    ("Kermes does not buffer or reopen its log", &["log dump", "log flush", "log reopen"]),
];

/// Why the command with these words is refused, if it is.
pub fn reason(prefix: &str) -> Option<&'static str> {
    REFUSED.iter().find(|(_, commands)| commands.contains(&prefix)).map(|(why, _)| *why)
}
