//! What the monitor tells without a key, of a cluster with one OSD that reports.

use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{OsdBoot, OsdStats, SlowOps, Space};
use messenger::messages::op_totals::{OpTotals, OpsDone};
use messenger::messages::qos::{Tenant, TenantStats, TenantUse, Totals};
use mon::exporter;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{EntityAddr, EntityAddrVec, Fsid, OsdId, PoolId};

const CEPH: &str = include_str!("../../testdata/exporter/ceph-16.2.15.txt");

/// What Ceph's exporter has and this one has not, and why.
const ABSENT: &[(&str, &str)] = &[
    ("ceph_mgr_module_", "there are no modules"),
    ("ceph_prometheus_collect_", "how long the functions of Ceph's exporter take"),
    ("_prepare_latency_", "OSDs tell it themselves"),
    ("_process_latency_", "OSDs tell it themselves"),
    ("ceph_osd_op_wip", "OSDs tell it themselves"),
    ("ceph_osd_numpg_removing", "an OSD removes a PG at once"),
];

pub fn world() -> World {
    let mut w = World::new(2);
    let admin = w.add_client();
    let create = r#"{"prefix":"osd pool create","pool":"a \"b\"","pg_num":2}"#;
    assert_eq!(w.command(admin, create).0, 0);
    let osd = w.add_as("osd.0", vec![Mode::Secure]);
    let addr = |port| EntityAddrVec::one(EntityAddr::msgr2(([10, 0, 0, 7], port).into(), 1));
    let space = Space { total: 1000, used: 900, available: 100 };
    let boot = OsdBoot {
        osd: OsdId(0),
        uuid: Fsid([1; 16]),
        public_addrs: addr(6800),
        cluster_addrs: addr(6801),
        core_addrs: Vec::new(),
        epoch: w.epoch(),
        features: 0,
        store_shards: 1,
        space,
        hostname: "h0".into(),
        version: mon::VERSION.into(),
        device_class: "nvme".into(),
        crush_location: String::new(),
        crush_stays: false,
        crush_weight: -1.0,
        device_node: "/dev/nvme0n1".into(),
    };
    w.send(osd, boot.into_message(0));
    w.write_all();
    for sequence in 1..3 {
        let totals = |count| OpTotals {
            count,
            in_bytes: 10 * count,
            out_bytes: 20 * count,
            timed: count,
            latency_ns: 300_000 * count,
        };
        let map = w.monitor().services().osd.map().clone();
        let stats = OsdStats {
            osd: OsdId(0),
            epoch: w.epoch(),
            up_from: map.info_of(OsdId(0)).expect("it is there").up_from,
            sequence,
            space,
            commit_latency_us: 1500,
            apply_latency_us: 1500,
            images: None,
            pgs: Vec::new(),
            slow: SlowOps { count: 3, oldest: Duration::from_secs(31) },
            fallbacks: Default::default(),
            lost_metadata: 0,
            uncopied_bytes: 0,
            compressed: Default::default(),
            done: OpsDone {
                reads: totals(sequence),
                writes: totals(100 * sequence),
                read_writes: totals(0),
            },
        };
        w.send(osd, stats.into_message(0));
        w.run();
        w.after(Duration::from_secs(5));
    }
    let used = ["client.a", "client.b"].map(|key| TenantUse {
        tenant: Tenant {
            pool: PoolId(1),
            namespace: String::new(),
            is_image: false,
            name: key.into(),
        },
        reads: Totals { count: 50, latency_ns: 50_000_000, ..Totals::default() },
        writes: Totals::default(),
        target_us: 0,
        late: 0,
    });
    let tenants = TenantStats { core: 0, span: Duration::from_secs(5), used: used.into() };
    w.send(osd, tenants.into_message(0));
    w.run();
    w
}

#[test]
fn metrics_have_the_names_types_and_labels_of_cephs_exporter() {
    let text = exporter::metrics(world().monitor().services());
    let (mut kinds, mut labels) = (BTreeMap::new(), BTreeMap::new());
    for line in text.lines() {
        if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').unwrap();
            assert_eq!(kinds.insert(name, kind), None, "{name} twice");
        } else if !line.starts_with('#') {
            let name = line.split(['{', ' ']).next().unwrap();
            let before: Vec<&str> = line.split("=\"").collect();
            let names = before[..before.len() - 1].iter();
            let names: Vec<&str> = names.map(|t| t.rsplit([',', '{']).next().unwrap()).collect();
            labels.insert(name, names.join(","));
        }
    }
    for line in CEPH.lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split(' ');
        let (name, kind) = (words.next().unwrap(), words.next().unwrap());
        if ABSENT.iter().any(|(part, _)| name.contains(part)) {
            assert!(!kinds.contains_key(name), "{name} is there after all");
            continue;
        }
        assert_eq!(kinds.get(name), Some(&kind), "{name}");
        assert_eq!(
            labels.get(name).map_or("", String::as_str),
            words.next().unwrap_or(""),
            "{name}"
        );
    }
    for line in [
        "ceph_health_status 1",
        "ceph_health_detail{name=\"OSD_FULL\",severity=\"HEALTH_ERR\"} 0",
        "ceph_osd_up{ceph_daemon=\"osd.0\"} 1",
        "ceph_osd_commit_latency_ms{ceph_daemon=\"osd.0\"} 2",
        "ceph_osd_stat_bytes_used{ceph_daemon=\"osd.0\"} 900",
        "ceph_osd_op{ceph_daemon=\"osd.0\"} 202",
        "ceph_osd_op_r_out_bytes{ceph_daemon=\"osd.0\"} 40",
        "ceph_osd_op_w_latency_sum{ceph_daemon=\"osd.0\"} 0.06",
        "ceph_osd_op_w_latency_count{ceph_daemon=\"osd.0\"} 200",
        "ceph_daemon_health_metrics{type=\"SLOW_OPS\",ceph_daemon=\"osd.0\"} 3",
        "ceph_healthcheck_slow_ops 3",
        "ceph_disk_occupation_human{ceph_daemon=\"osd.0\",device=\"/dev/nvme0n1\",instance=\"h0\"} 1",
        "ceph_pool_metadata{pool_id=\"1\",name=\"a \\\"b\\\"\",type=\"replicated\",description=\"replica:3\",compression_mode=\"none\"} 1",
        "ceph_pg_total{pool_id=\"1\"} 2",
        "ceph_pg_unknown{pool_id=\"1\"} 2",
        "ceph_cluster_total_bytes 1000",
    ] {
        assert!(text.lines().any(|l| l == line), "{line} is not in\n{text}");
    }
}

#[test]
fn the_snapshot_says_what_is_wrong_and_how_it_was_before() {
    let w = world();
    let now = exporter::snapshot(w.monitor().services(), w.now.wall);
    let checks = now["health"]["checks"].as_array().unwrap();
    let slow = checks.iter().find(|check| check["code"] == "SLOW_OPS").unwrap();
    assert_eq!(slow["summary"], "3 slow ops, oldest one blocked for 31 sec, osd.0 has slow ops");
    assert!(slow["meaning"].as_str().unwrap().starts_with("Requests have been"));
    let tree = now["osds"]["tree"].as_array().unwrap();
    let names: Vec<&str> = tree.iter().map(|node| node["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["default", "h0", "osd.0", "osd.1"]);
    assert_eq!((&tree[2]["up"], &tree[2]["depth"]), (&true.into(), &2.into()));
    assert_eq!((&tree[2]["slow_ops"], &tree[2]["commit_us"]), (&3.into(), &1500.into()));
    assert_eq!((&now["pgs"]["count"], &now["pools"][0]["pgs"]), (&2.into(), &2.into()));
    let history = &now["history"];
    let writes = history["write_us"].as_array().unwrap();
    assert!(writes.contains(&300.into()), "{history}");
    assert_eq!(writes.len(), history["time"].as_array().unwrap().len());
}

#[test]
fn cephs_options_say_where_metrics_are() {
    let mut w = World::new(1);
    let admin = w.add_client();
    let address = |w: &World| exporter::address(w.monitor().services()).map(|a| a.to_string());
    assert_eq!(address(&w), None);
    for (name, value, wanted) in [
        ("server_port", "9283", "10.0.0.1:9283"),
        ("server_addr", "127.0.0.1", "127.0.0.1:9283"),
        ("server_addr", "::", "[::]:9283"),
    ] {
        let set = format!(
            r#"{{"prefix":"config set","who":"mgr","name":"mgr/prometheus/{name}","value":"{value}"}}"#
        );
        assert_eq!(w.command(admin, &set), (0, String::new()));
        assert_eq!(address(&w).as_deref(), Some(wanted));
    }
}

#[test]
fn tenants_are_shown_without_the_names_of_their_keys() {
    let w = world();
    let services = w.monitor().services();
    let (metrics, status) =
        (exporter::metrics(services), exporter::snapshot(services, Default::default()));
    let tenant = &status["tenants"][0];
    assert!(tenant["reads_per_second"] == 20 && tenant["latency_us"] == 1000, "{tenant}");
    assert!(metrics.contains("kermes_tenant_reads_per_second{"));
    assert!(!metrics.contains("client.a") && !status.to_string().contains("client.a"));
}

#[test]
fn a_monitor_that_is_down_keeps_its_hostname_over_a_restart_of_the_leader() {
    let mut w = World::new(0);
    let load =
        |w: &World| mon::mon_service::MonService::load(&w.store, "b", w.now.wall).unwrap().unwrap();
    assert_eq!(load(&w).hostname_of("a"), None);
    w.monitor.as_mut().unwrap().describe_host(Default::default());
    w.after(Duration::from_secs(2));
    assert_eq!(load(&w).hostname_of("a"), Some("monhost"));
}
