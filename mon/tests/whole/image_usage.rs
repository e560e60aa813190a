//! The counters and sizes of images, from what OSDs count and what the driver's surveys find.

use crate::guards::send_boot;
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::image_counts::{
    BatchId, ImageCounts, ImageCountsAck, POOLS_OPTION, Traffic,
};
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{OsdStats, Space};
use messenger::messages::qos::Tenant;
use messenger::mon_client::MonEvent;
use mon::exporter::{self, Reading, Scrape};
use mon::image_table::table::{Finding, FoundImage, HOLD, Size, UNNAMED_MAX};
use serde_json::{Value, json};
use std::time::Duration;
use types::{OsdId, PoolId};

const POOL: PoolId = PoolId(1);

struct Cluster {
    w: World,
    admin: usize,
    osd: usize,
    sequence: u64,
}

fn found(namespace: &str, id: &str, name: &str, used: u64) -> Finding {
    let image = FoundImage { id: id.into(), name: Some(name.into()), data_pool: POOL };
    let size = Size { used, provisioned: 1 << 30 };
    Finding { namespace: namespace.into(), image: Some(image), size }
}

fn tenant(id: &str) -> Tenant {
    Tenant { pool: POOL, namespace: String::new(), is_image: true, name: id.into() }
}

impl Cluster {
    /// With the pools `rbd` and `other`.
    fn new(selection: &str) -> Self {
        let mut w = World::new(1);
        let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
        send_boot(&mut w, osd, 0);
        let mut c = Self { w, admin, osd, sequence: 0 };
        for pool in ["rbd", "other"] {
            c.run(json!({"prefix": "osd pool create", "pool": pool, "pg_num": 1}));
            c.run(json!({"prefix": "osd pool application enable", "pool": pool, "app": "rbd"}));
        }
        c.select(selection);
        c
    }

    fn run(&mut self, command: Value) {
        assert_eq!(self.w.command(self.admin, &command.to_string()).0, 0, "{command}");
    }

    fn select(&mut self, value: &str) {
        let name = "mgr/prometheus/rbd_stats_pools";
        self.run(json!({"prefix": "config set", "who": "mgr", "name": name, "value": value}));
        self.w.after(Duration::from_secs(2));
    }

    /// Sends a batch in which each tenant has written 4096 bytes in 0.3 ms, and returns it.
    fn write(&mut self, tenants: impl IntoIterator<Item = Tenant>) -> ImageCounts {
        let mut traffic = Traffic::default();
        traffic.0[1].note(4096, 300_000);
        self.sequence += 1;
        let id = BatchId { core: 0, run: 7, sequence: self.sequence };
        let images = tenants.into_iter().map(|tenant| (tenant, traffic)).collect();
        let counts = ImageCounts { id, uncounted: 0, images };
        self.send(counts.clone());
        counts
    }

    fn send(&mut self, counts: ImageCounts) {
        let ack = ImageCountsAck(counts.id);
        self.w.heard.clear();
        self.w.send(self.osd, counts.into_message(0));
        self.w.after(Duration::from_millis(20));
        let is_ack = |event: &MonEvent| match event {
            MonEvent::Other(message) => ImageCountsAck::from_message(message).ok() == Some(ack),
            _ => false,
        };
        assert!(self.w.heard.iter().any(|(_, event)| is_ack(event)));
    }

    fn report(&mut self, available: u64, images: Option<ImageStats>) {
        let up_from = self.w.monitor().services().osd.map().info[0].up_from;
        let space = Space { total: 1_000_000, used: 1_000_000 - available, available };
        let empty = OsdStats::empty(OsdId(0), self.w.epoch(), up_from);
        self.w.send(self.osd, OsdStats { sequence: 1, space, images, ..empty }.into_message(0));
        self.w.run();
    }

    fn list(&mut self, id: &str, name: &str) {
        let directories = [((POOL, String::new()), [(id.into(), name.into())].into())].into();
        self.report(900_000, Some(ImageStats { directories, ..ImageStats::default() }));
    }

    /// Acts as the driver in the survey that is due.
    fn survey(&mut self, findings: Vec<Finding>) {
        let now = self.w.now;
        let monitor = self.w.monitor_mut();
        let survey = monitor.due_survey(now).expect("one is due");
        monitor.on_findings(survey, findings);
        monitor.end_survey(now, survey, true);
        self.w.after(Duration::from_secs(2));
    }

    fn metrics(&self) -> String {
        exporter::metrics(self.w.monitor().services())
    }

    fn value(&self, series: &str) -> Option<f64> {
        self.metrics().lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }

    fn of_image(&self, metric: &str, image: &str) -> Option<f64> {
        self.value(&format!(r#"{metric}{{pool="rbd",namespace="",image="{image}"}}"#))
    }

    fn writes(&self, image: &str) -> Option<f64> {
        self.of_image("ceph_rbd_write_ops", image)
    }

    fn status(&self) -> Value {
        exporter::snapshot(self.w.monitor().services(), self.w.now.wall)
    }
}

/// The metrics of a cluster with one image in use.
pub fn metrics() -> String {
    let mut c = Cluster::new("rbd");
    c.write([tenant("1")]);
    c.survey(vec![found("", "1", "a", 5), Finding { image: None, ..found("", "", "", 5) }]);
    c.metrics()
}

#[test]
fn each_request_is_counted_once_under_the_name_that_its_image_had() {
    let mut c = Cluster::new("rbd");
    let first = c.write([tenant("1")]);
    c.send(first.clone());
    assert_eq!(c.writes("a"), None);
    c.survey(vec![found("", "1", "a", 5), found("", "2", "idle", 9)]);
    assert_eq!([c.writes("a"), c.writes("idle")], [Some(1.0), Some(0.0)]);

    c.send(ImageCounts { id: BatchId { run: 8, ..first.id }, ..first });
    let figures = [
        ("ceph_rbd_write_ops", 2.0),
        ("ceph_rbd_write_bytes", 8192.0),
        ("ceph_rbd_write_latency_sum", 600_000.0),
        ("ceph_rbd_write_latency_count", 2.0),
        ("ceph_rbd_read_ops", 0.0),
        ("kermes_rbd_write_latency_seconds_sum", 0.0006),
        ("kermes_rbd_image_used_bytes", 5.0),
    ];
    figures.into_iter().for_each(|(name, value)| assert_eq!(c.of_image(name, "a"), Some(value)));
    let bucket = r#"kermes_rbd_write_latency_seconds_bucket{pool="rbd",namespace="",image="a",le"#;
    let buckets =
        ["0.00025", "0.0005", "1", "+Inf"].map(|le| c.value(&format!("{bucket}=\"{le}\"}}")));
    assert_eq!(buckets, [0.0, 2.0, 2.0, 2.0].map(Some));

    c.write([Tenant { pool: PoolId(2), ..tenant("1.1") }]);
    assert_eq!(c.writes("a"), Some(2.0), "the objects of another pool are not the image's");

    c.list("1", "b");
    c.write([tenant("1")]);
    assert_eq!([c.writes("a"), c.writes("b")], [Some(2.0), Some(1.0)]);
}

#[test]
fn a_removed_image_loses_its_size_at_once_and_its_counters_later() {
    let mut c = Cluster::new("rbd");
    c.survey(vec![found("", "1", "a", 5)]);
    c.write([tenant("1"), tenant("unknown")]);
    c.survey(Vec::new());
    assert_eq!([c.writes("a"), c.of_image("kermes_rbd_image_used_bytes", "a")], [Some(1.0), None]);
    assert_eq!(c.status()["largest_images"], json!([]));

    c.w.after(HOLD);
    c.survey(Vec::new());
    assert_eq!([c.writes("a"), c.value("kermes_rbd_uncounted_ops")], [None, Some(1.0)]);
}

#[test]
fn images_without_a_name_are_bounded_and_the_others_are_still_counted() {
    let mut c = Cluster::new("rbd");
    c.survey(vec![found("", "real", "a", 5)]);
    for batch in 0..=UNNAMED_MAX / 4096 {
        c.write((0..4096).map(|number| tenant(&format!("{batch}x{number}"))));
    }
    c.write([tenant("real")]);
    assert_eq!([c.writes("a"), c.value("kermes_rbd_uncounted_ops")], [Some(1.0), Some(4096.0)]);
}

#[test]
fn only_the_selected_pools_and_namespaces_are_counted_and_named() {
    let mut c = Cluster::new("");
    let key =
        |c: &Cluster| c.w.monitor().services().auth.get(&mon::image_usage::entity()).is_some();
    assert!(!key(&c) && !c.metrics().contains("_rbd_"));
    for (text, pools) in [("*", Some("1,2")), ("none other/x", Some("2")), ("", None)] {
        c.select(text);
        assert_eq!(c.w.monitor().services().config.of_section("osd", POOLS_OPTION), pools);
    }

    let shown = |c: &Cluster| {
        let texts = [c.metrics(), c.status().to_string()];
        ["payroll", "diary"].map(|name| texts.each_ref().map(|text| text.contains(name)))
    };
    c.select("rbd/x, rbd/z");
    c.survey(vec![found("x", "1", "payroll\"\n", 5), found("y", "2", "diary", 9)]);
    assert_eq!(shown(&c), [[true, true], [false, false]]);
    assert!(key(&c) && c.metrics().contains(r#"image="payroll\"\n"} 5"#));
    c.select("other");
    assert_eq!(shown(&c), [[false; 2]; 2]);

    c.select("");
    let name = "kermes_metrics_image_names";
    c.run(json!({"prefix": "config set", "who": "mon", "name": name, "value": "rbd"}));
    c.w.after(Duration::from_secs(2));
    c.survey(vec![found("x", "1", "payroll", 5), found("y", "2", "diary", 9)]);
    assert_eq!(shown(&c), [[false, true]; 2]);
    assert_eq!(c.status()["largest_images"][0]["name"], "diary");
}

#[test]
fn a_scrape_of_ten_times_the_images_takes_more_steps_and_no_longer_ones() {
    let [small, large] = [1000, 10_000].map(|count: usize| {
        let (mut c, ids) = (Cluster::new("rbd"), (0..count).map(|number| format!("{number:05}")));
        c.write(ids.clone().map(|id| tenant(&id)));
        let namespaces = ids.clone().map(|id| Finding { image: None, ..found(&id, "", "", 1) });
        c.survey(ids.map(|id| found("", &id, &id, 1)).chain(namespaces).collect());

        let (mut scrape, mut steps, mut is_done) = (Scrape::default(), Vec::new(), false);
        while !is_done {
            let step = || is_done = scrape.advance(c.w.monitor().services(), c.w.now.wall);
            steps.push(allocation_counter::measure(step).count_total);
        }
        let text = scrape.into_text();
        for start in ["ceph_rbd_write_ops{", "kermes_rbd_namespace_used_bytes{"] {
            let lines = text.lines().filter(|it| it.starts_with(start) && it.ends_with(" 1"));
            assert_eq!(lines.count(), count, "{start}");
        }
        assert_eq!(c.status()["largest_images"].as_array().unwrap().len(), 50);
        [steps.iter().sum(), text.len() as u64, *steps.iter().max().unwrap()]
    });
    let is_linear = large[0] <= 10 * small[0] && large[1] <= 10 * small[1];
    assert!(is_linear && large[2] <= 2 * small[2], "{small:?}, {large:?}");
}

#[test]
fn the_status_says_when_the_cluster_is_full() {
    let mut c = Cluster::new("");
    assert_eq!(c.status()["capacity"]["full_in_seconds"], Value::Null);
    for second in 0..=100 {
        c.report(160_000 - 100 * second, None);
        c.w.after(Duration::from_secs(1));
    }
    // It is full when 50,000 bytes are left.
    let capacity = &c.status()["capacity"];
    assert_eq!(capacity["growth_bytes_per_second"], 100);
    assert!((995..=1000).contains(&capacity["full_in_seconds"].as_u64().unwrap()), "{capacity}");
}
