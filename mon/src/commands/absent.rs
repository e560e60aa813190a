//! Commands of Ceph that Kermes does not have. Each is known by name and refused with a reason.
//!
//! An entry also covers every longer command that begins with its words, so `orch` covers
//! `orch host ls`. An implemented command takes precedence over this table.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, errno};

/// Any arguments behind the words.
pub const ANYTHING: &str = "rest:String,n=N,req=false";

/// `SENTENCE: COMMAND, ..;` The sentence is the command's help too.
macro_rules! absent {
    ($($why:literal: $($prefix:literal),+;)*) => {
        &[$($(cmd($prefix, ANYTHING, "mgr", "r", $why, refuse)),+),*]
    };
}

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = absent! {
    "Kermes has no cache tiers: put the pool on fast devices with a rule for their class": "osd tier";
    "Kermes has no orchestrator: systemd starts its daemons on each host": "orch", "cephadm", "test_orchestrator";
    "Kermes has no manager daemon to fail over: the leading monitor does the manager's work": "mgr fail";
    "Kermes has no such manager module; the monitor serves a web page and Prometheus metrics":
        "alerts", "dashboard", "healthcheck history", "influx", "insights", "mgr self-test", "prometheus", "restful",
        "telegraf", "zabbix";
    "Kermes does not monitor the health of devices: use smartctl":
        "device check-health", "device get-health-metrics", "device monitoring", "device predict-life-expectancy",
        "device query-daemon-health-metrics", "device rm-life-expectancy", "device scrape-daemon-health-metrics",
        "device scrape-health-metrics", "device set-life-expectancy";
    "Kermes does not control the lights of devices: use ledctl": "device light";
    "Kermes has no QoS in the NVMe-oF gateway": "nvmeof namespace set_qos", "nvmeof ns set_qos";
    "Kermes shows a namespace to all hosts of its subsystem: use another subsystem":
        "nvmeof namespace add_host", "nvmeof namespace change_visibility", "nvmeof namespace del_host",
        "nvmeof ns add_host", "nvmeof ns change_visibility", "nvmeof ns del_host";
    "Kermes has no load-balancing groups: every gateway serves every namespace":
        "nvmeof namespace change_load_balancing_group", "nvmeof ns change_load_balancing_group";
    "Kermes sends no telemetry": "telemetry on", "telemetry send";
    "Kermes takes snapshots of subvolumes, not of their groups": "fs subvolumegroup snapshot";
    "Kermes does not mirror file systems": "fs mirror", "fs snapshot";
    "Kermes does not schedule snapshots of file systems: run mkdir in .snap from a timer": "fs snap-schedule";
    "Kermes does not collect the metrics of CephFS clients: use `ceph tell mds.NAME session ls`": "fs perf";
    "Kermes does not edit the FSMap by hand: use `ceph mds fail`, `ceph mds repaired` or `ceph fs reset`":
        "fs compat", "mds compat rm_compat", "mds compat rm_incompat", "mds rmfailed", "mds set_state";
    "Kermes does not swap file systems in one step: use `ceph fs rename`": "fs swap";
    "Kermes does not record when a metadata server left: see `ceph log last`": "mds last-seen";
    "Kermes does not manage these attributes of subvolumes: use setfattr in a mount":
        "fs subvolume charmap", "fs subvolume earmark", "fs subvolumegroup charmap";
    "Kermes does not manage NFS servers": "nfs";
    "Kermes does not manage SMB servers": "smb";
    "Kermes has no module for gateways: use radosgw-admin": "rgw";
    "Kermes has no manager daemon whose modules could be stopped": "mgr module force disable", "mgr set";
    "Kermes's balancer evens out primaries, for clients of all releases: see `ceph osd cores`":
        "osd pg-upmap-primary", "osd rm-pg-upmap-primary", "osd rm-pg-upmap-primary-all", "osd rm-primary-temp";
    "Kermes keeps no availability scores: alert on the check PG_AVAILABILITY":
        "osd pool availability-status", "osd pool clear-availability-status";
    "Kermes does not trim snapshots again by their IDs": "osd pool force-remove-snap";
    "Kermes does not choose OSDs to upgrade: use `ceph osd ok-to-stop`": "osd ok-to-upgrade";
    "Kermes does not run Ceph's Crimson OSDs": "osd set-allow-crimson";
    "Kermes does not manage Ceph's NVMe-oF gateway daemons": "nvme-gw";
    "Kermes balances with pg-upmap, not with weight sets: see `ceph balancer status`":
        "balancer dump", "balancer eval-verbose", "osd crush weight-set create", "osd crush weight-set create-compat",
        "osd crush weight-set dump", "osd crush weight-set reweight", "osd crush weight-set reweight-compat",
        "osd crush weight-set rm", "osd crush weight-set rm-compat";
    "Kermes peers a PG only when its mapping changes: `ceph osd down` on its primary forces that": "pg repeer";
    "Kermes has no primary_temp override: use `ceph osd primary-affinity`": "osd primary-temp";
    "Kermes does not stop OSDs through the map: stop the OSD's service on its host": "osd stop";
    "Kermes has no such internal step: use `ceph osd destroy` or `ceph osd purge`":
        "osd destroy-actual", "osd purge-actual";
    "Kermes does not rewrite buckets in place: edit the map with crushtool and `ceph osd setcrushmap`":
        "osd crush set-all-straw-buckets-to-straw2", "osd crush swap-bucket";
    "Kermes stretches all pools or none: see `ceph mon enable_stretch_mode`": "osd pool stretch";
    "Kermes elects leaders without ranks and weights: see `ceph mon add disallowed_leader`":
        "mon set-rank", "mon set-weight";
    "Kermes monitors always have every feature of Pacific": "mon feature set";
    "Kermes does not compare the stores of monitors": "mon scrub";
    "Kermes always tracks progress": "progress off", "progress on";
    // Old releases of ceph-csi do the work themselves when they read the first words, which are those of Ceph's manager.
    "No handler found: run `rbd rm` instead": "rbd task add remove";
    "Kermes keeps rates for each image, not totals: use `rbd perf image iostat`": "rbd perf image counters";
    "Kermes has no encoded PGMap: use `ceph pg dump --format json`": "pg getmap";
};

/// The entry that covers the command with these words.
pub fn find(prefix: &str) -> Option<&'static Spec> {
    let covers = |spec: &&Spec| {
        prefix
            .strip_prefix(spec.prefix)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    COMMANDS.iter().find(covers)
}

fn refuse(_: &mut Cx<'_>, args: &Args) -> Outcome {
    let spec = find(args.prefix()).expect("it is of this table");
    Err(Failure::new(errno::EOPNOTSUPP, spec.help))
}
