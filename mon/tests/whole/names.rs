//! Who learns the names of images.

use crate::guards::send_boot;
use crate::world::{World, key};
use messenger::auth::Mode;
use messenger::messages::image_stats::{ImageStats, ImageUse};
use messenger::messages::internal::{OsdStats, Space};
use messenger::messages::op_totals::OpTotals;
use messenger::messages::qos::{Tenant, TenantStats, TenantUse, Totals};
use messenger::messages::{SubscribeItem, TypedMessage};
use mon::commands::table;
use mon::exporter::{Reading, Scrape, Snapshot};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use types::{OsdId, PoolId};

const NAME: &str = "payroll";

fn run(w: &mut World, admin: usize, command: Value) {
    assert_eq!(w.command(admin, &command.to_string()).0, 0, "{command}");
}

/// A cluster whose image `rbd/b/payroll` is in use, misses its target, and has a schedule and a task.
fn cluster() -> (World, usize) {
    let mut w = World::new(1);
    let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    send_boot(&mut w, osd, 0);
    let spec = format!("rbd/b/{NAME}");
    for command in [
        json!({"prefix": "osd pool create", "pool": "rbd", "pg_num": 1}),
        json!({"prefix": "osd pool application enable", "pool": "rbd", "app": "rbd"}),
        json!({"prefix": "osd qos set", "scope": "image", "spec": spec, "settings": ["iops=9"]}),
        json!({"prefix": "rbd mirror snapshot schedule add", "level_spec": spec, "interval": "1h"}),
        json!({"prefix": "rbd task add flatten", "image_spec": spec}),
    ] {
        run(&mut w, admin, command);
    }
    let span = Duration::from_secs(5);
    let tenant =
        Tenant { pool: PoolId(1), namespace: "b".into(), is_image: true, name: "id".into() };
    let totals = Totals { count: 50, ..Totals::default() };
    let used = vec![TenantUse { tenant, reads: totals, writes: totals, target_us: 1, late: 100 }];
    w.send(osd, TenantStats { core: 0, span, used }.into_message(0));

    let namespace = (PoolId(1), "b".to_owned());
    let directories = [(namespace.clone(), [("id".into(), NAME.into())].into())].into();
    let totals = OpTotals { count: 50, ..OpTotals::default() };
    let used = vec![ImageUse { namespace, id: "id".into(), reads: totals, writes: totals }];
    let stats = OsdStats {
        sequence: 1,
        space: Space { total: 10, used: 1, available: 9 },
        images: Some(ImageStats { core: 0, span, used, directories }),
        ..OsdStats::empty(OsdId(0), w.epoch(), w.monitor().services().osd.map().info[0].up_from)
    };
    w.send(osd, stats.into_message(0));
    w.run();
    (w, admin)
}

/// Sends every command that only reads with a key that has `caps`, and returns those that show the name.
fn revealing(caps: &str) -> BTreeSet<&'static str> {
    let (mut w, admin) = cluster();
    let keyring =
        format!("[client.t]\nkey = {}\ncaps mon = \"allow r\"\ncaps {caps}\n", key().to_base64());
    w.ask_with(admin, r#"{"prefix":"auth import"}"#, keyring.as_bytes());
    w.run();
    let tenant = w.add_as("client.t", vec![Mode::Secure]);
    w.heard.clear();
    w.subscribe(tenant, "log-info", SubscribeItem { start: 1, once: true });
    let mut found = BTreeSet::from_iter(format!("{:?}", w.heard).contains(NAME).then_some("-w"));
    // The daemon for subvolumes does not run here.
    let is_relayed = |prefix: &str| prefix.starts_with("fs ");
    for spec in table::all().filter(|spec| spec.perm == "r" && !is_relayed(spec.prefix)) {
        for format in ["plain", "json"] {
            let command = json!({
                "prefix": spec.prefix, "format": format, "who": "osd.0", "detail": "detail", "channel": "*", "num": 1000,
            });
            if w.command(tenant, &command.to_string()).1.contains(NAME) {
                found.insert(spec.prefix);
            }
        }
    }
    found
}

#[test]
fn a_key_learns_only_the_names_that_it_could_list() {
    let of_namespace = BTreeSet::from([
        "osd qos ls",
        "osd top",
        "rbd mirror snapshot schedule list",
        "rbd mirror snapshot schedule status",
        "rbd perf image stats",
        "rbd task list",
    ]);
    for service in ["osd", "mgr"] {
        let caps =
            |namespace| format!("{service} = \"profile rbd pool=rbd namespace={namespace}\"");
        assert_eq!(revealing(&caps("a")), BTreeSet::new());
        assert_eq!(revealing(&caps("b")), of_namespace);
    }
    let mut all = of_namespace;
    all.extend(["config dump", "config get", "config log", "config show"]);
    all.extend(["config show-with-defaults", "-w", "health", "log last", "report"]);
    assert_eq!(revealing("mgr = \"allow r\""), all);
}

#[test]
fn the_metrics_and_the_web_page_name_only_the_images_of_chosen_pools() {
    fn shows<R: Reading>(w: &World) -> [bool; 2] {
        let mut reading = R::default();
        while !reading.advance(w.monitor().services(), w.now.wall) {}
        let text = reading.into_text();
        [text.contains(NAME), text.contains("\"b\"")]
    }

    let (mut w, admin) = cluster();
    assert_eq!([shows::<Scrape>(&w), shows::<Snapshot>(&w)], [[false; 2]; 2]);
    let name = "kermes_metrics_image_names";
    for (value, is_shown) in
        [("true", true), ("other", false), ("other, rbd", true), ("false", false)]
    {
        run(
            &mut w,
            admin,
            json!({"prefix": "config set", "who": "mon", "name": name, "value": value}),
        );
        assert_eq!([shows::<Scrape>(&w), shows::<Snapshot>(&w)], [[is_shown; 2]; 2], "{value}");
    }
}
