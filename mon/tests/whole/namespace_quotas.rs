//! Quotas of namespaces, from their commands and the counts of PGs to the map.

use crate::guards::{send_boot, send_boot_of};
use crate::large_maps::clean;
use crate::world::{World, key};
use maps::quotas::{NamespaceId, QUOTAS_MAX, Quotas};
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{OsdStats, PgStat, Space};
use messenger::messages::namespace_usage::{NamespaceRows, Used};
use serde_json::{Value, json};
use std::time::Duration;
use types::errno::{EACCES, EINVAL, ENOENT, ENOSPC, EPERM};
use types::{OsdId, PgId, PoolId};

const POOL: PoolId = PoolId(1);
const NAME: &str = "payroll";

struct Cluster {
    w: World,
    admin: usize,
    osd: usize,
    sequence: u64,
}

fn set_quota(namespace: &str, field: &str, value: &str) -> Value {
    let prefix = "osd pool namespace set-quota";
    json!({"prefix": prefix, "pool": "p", "namespace": namespace, "field": field, "val": value})
}

fn get_quota(namespace: &str) -> Value {
    let prefix = "osd pool namespace get-quota";
    json!({"prefix": prefix, "pool": "p", "namespace": namespace, "format": "json"})
}

impl Cluster {
    /// The pool "p" has two PGs, and its namespace [`NAME`] may store 1000 bytes.
    fn new() -> Self {
        let mut w = World::new(1);
        let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
        send_boot(&mut w, osd, 0);
        let mut c = Self { w, admin, osd, sequence: 0 };
        c.run(json!({"prefix": "osd pool create", "pool": "p", "pg_num": 2}));
        c.run(set_quota(NAME, "max_bytes", "1000"));
        c
    }

    fn run(&mut self, command: Value) -> String {
        let (result, output) = self.w.command(self.admin, &command.to_string());
        assert_eq!(result, 0, "{command}: {output}");
        output
    }

    /// A PG that fixes `bits` bits of the hash reports one object of `bytes`, or is being counted.
    fn report(&mut self, (seed, bits): (u32, u8), bytes: Option<u64>) {
        self.sequence += 1;
        let row = bytes.map(|bytes| (NamespaceId::of(NAME), Used { bytes, objects: 1 }));
        let pg = PgStat {
            reported_sequence: self.sequence,
            namespaces: NamespaceRows { bits, rows: Vec::from_iter(row) },
            ..clean(PgId { pool: POOL, seed }, &[0], self.w.epoch())
        };
        let up_from = self.w.monitor().services().osd.map().info[0].up_from;
        let stats = OsdStats {
            sequence: self.sequence,
            space: Space { total: 10 << 30, used: 0, available: 10 << 30 },
            pgs: vec![pg],
            ..OsdStats::empty(OsdId(0), self.w.epoch(), up_from)
        };
        self.w.send(self.osd, stats.into_message(0));
        self.w.run();
        self.w.after(Duration::from_secs(2));
    }

    fn full() -> Self {
        let mut c = Self::new();
        c.report((0, 1), Some(400));
        c.report((1, 1), Some(599));
        assert!(!c.is_full());
        c.report((1, 1), Some(600));
        assert!(c.is_full());
        c
    }

    fn in_map(&self) -> Quotas {
        Quotas::of(&self.w.monitor().services().osd.map().pools[&POOL])
    }

    fn is_full(&self) -> bool {
        self.in_map().full.contains_name(NAME)
    }

    fn status(&mut self) -> Value {
        serde_json::from_str(&self.run(get_quota(NAME))).unwrap()
    }

    fn restart(&mut self) {
        self.w.crash_monitor();
        self.w.start_monitor();
        (self.admin, self.osd) = (self.w.add_client(), self.w.add_as("osd.0", vec![Mode::Secure]));
        self.w.after(Duration::from_secs(2));
    }
}

/// The metrics of a cluster with a full namespace, whose name they may show.
pub fn metrics() -> String {
    let mut c = Cluster::full();
    assert!(!mon::exporter::metrics(c.w.monitor().services()).contains(NAME));
    let name = "kermes_metrics_image_names";
    c.run(json!({"prefix": "config set", "who": "mon", "name": name, "value": "p"}));
    mon::exporter::metrics(c.w.monitor().services())
}

#[test]
fn a_namespace_is_full_while_the_sum_of_its_pgs_reaches_a_limit() {
    let mut c = Cluster::full();
    let health = c.run(json!({"prefix": "health", "detail": "detail"}));
    let line = "namespace 'payroll' of pool 'p' is full (reached quota's max_bytes: 1000 B)";
    assert!(health.contains(line) && !health.contains("POOL_FULL"), "{health}");
    let status = json!({
        "pool_name": "p", "pool_id": 1, "namespace": NAME, "quota_max_objects": 0,
        "current_num_objects": 2, "quota_max_bytes": 1000, "current_num_bytes": 1000,
        "counted": true, "full": true,
    });
    assert_eq!(c.status(), status);
    let used = r#"kermes_namespace_quota_used_bytes{pool="p",namespace="payroll"} 1000"#;
    assert!(metrics().contains(used));

    c.report((0, 1), None);
    assert_eq!(c.status(), status, "the last count holds");
    c.report((0, 1), Some(399));
    assert!(!c.is_full());
    c.run(set_quota(NAME, "max_objects", "2"));
    assert!(c.is_full());

    let epoch = c.w.epoch();
    c.run(set_quota(NAME, "max_objects", "2"));
    assert_eq!(c.w.epoch(), epoch, "a resent command changes nothing");
    c.run(set_quota(NAME, "max_objects", "0"));
    c.run(set_quota(NAME, "max_bytes", "0"));
    assert_eq!((c.in_map(), &c.status()["current_num_bytes"]), (Quotas::default(), &Value::Null));
}

#[test]
fn a_new_leader_ends_the_wait_only_with_all_counts_or_a_higher_quota() {
    for is_raised in [false, true] {
        let mut c = Cluster::full();
        c.restart();
        c.report((0, 1), Some(1));
        c.run(set_quota(NAME, "max_bytes", "900"));
        assert!(c.is_full() && c.status()["counted"] == false);

        match is_raised {
            true => drop(c.run(set_quota(NAME, "max_bytes", "901"))),
            false => c.report((1, 1), Some(1)),
        }
        assert!(!c.is_full());
    }
}

#[test]
fn no_object_counts_twice_during_a_split() {
    let c = Cluster::new();
    let mut map = maps::OsdMap::clone(c.w.monitor().services().osd.map());
    let mut sums = mon::pg_stats::namespaces::NamespaceSums::default();
    let mut report = |map: &maps::OsdMap, seed, bits, bytes| {
        sums.on_map(map);
        let rows = vec![(NamespaceId::of(NAME), Used { bytes, objects: 1 })];
        sums.on_report(PgId { pool: POOL, seed }, NamespaceRows { bits, rows });
        let sum = sums.of(POOL, NamespaceId::of(NAME));
        (sum.used.bytes, sum.pgs)
    };
    report(&map, 0, 1, 900);
    assert_eq!(report(&map, 1, 1, 7), (907, 2));

    map.pools.get_mut(&POOL).unwrap().pg_num = 3;
    assert_eq!(report(&map, 2, 2, 400), (407, 2));
    assert_eq!(report(&map, 0, 1, 900), (407, 2), "a report from before the split");
    assert_eq!(report(&map, 0, 2, 500), (907, 3));

    map.pools.get_mut(&POOL).unwrap().pg_num = 2;
    assert_eq!(report(&map, 1, 1, 7), (7, 1), "the merged PG has yet to count");
}

#[test]
fn a_tenant_reads_only_its_own_quota_and_changes_none() {
    for (own, sees) in [(NAME, true), ("other", false)] {
        let mut c = Cluster::full();
        let keyring = format!(
            "[client.t]\nkey = {}\ncaps mon = \"allow r, profile rbd\"\n\
             caps osd = \"profile rbd pool=p namespace={own}\"\n\
             caps mgr = \"profile rbd pool=p namespace={own}\"\n",
            key().to_base64()
        );
        c.w.ask_with(c.admin, r#"{"prefix":"auth import"}"#, keyring.as_bytes());
        c.w.run();
        let tenant = c.w.add_as("client.t", vec![Mode::Secure]);
        let mut ask = |command: Value| c.w.command(tenant, &command.to_string());

        assert_eq!(ask(set_quota(own, "max_bytes", "0")).0, EACCES);
        assert_eq!(ask(get_quota(NAME)).0, if sees { 0 } else { EACCES });
        assert_eq!(ask(json!({"prefix": "osd pool namespace ls-quotas"})).1.contains(NAME), sees);
        for prefix in ["health", "log last", "osd dump", "report"] {
            let command = json!({"prefix": prefix, "detail": "detail", "channel": "*", "num": 99});
            assert!(!ask(command).1.contains(NAME), "{prefix}");
        }
    }
}

#[test]
fn the_number_of_quotas_is_bounded_and_they_go_with_their_pool() {
    let mut c = Cluster::new();
    for n in 1..QUOTAS_MAX {
        c.w.ask(c.admin, &set_quota(&format!("n/{n}"), "max_objects", "1").to_string());
    }
    c.w.after(Duration::from_secs(5));
    c.restart();
    assert_eq!(c.in_map().limited.iter().count(), QUOTAS_MAX);
    let mut ask = |command: Value| c.w.command(c.admin, &command.to_string()).0;
    assert_eq!(ask(set_quota("one more", "max_objects", "1")), ENOSPC);
    assert_eq!(ask(set_quota(NAME, "max_objects", "1")), 0);
    assert_eq!(ask(set_quota(NAME, "max_objects", "-1")), EINVAL);

    c.run(json!({"prefix": "config set", "who": "mon", "name": "mon_allow_pool_delete", "value": "1"}));
    let sure = "yes_i_really_really_mean_it";
    c.run(json!({"prefix": "osd pool rm", "pool": "p", "pool2": "p", (sure): true}));
    c.w.after(Duration::from_secs(2));
    assert_eq!(mon::kv::scan(&c.w.store, "namespace-quota").count(), 0);
    assert_eq!(c.w.command(c.admin, &get_quota(NAME).to_string()).0, ENOENT);
}

#[test]
fn no_quota_is_set_while_an_osd_would_ignore_it() {
    let mut w = World::new(1);
    let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    let version = "ceph version 20.2.4 (kermes 0.6.0) tentacle (stable)";
    send_boot_of(&mut w, osd, 0, version, Default::default());
    w.command(admin, r#"{"prefix":"osd pool create","pool":"p","pg_num":1}"#);
    assert_eq!(w.command(admin, &set_quota(NAME, "max_bytes", "1").to_string()).0, EPERM);
}
