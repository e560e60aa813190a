//! Weights and limits as the monitor keeps them.

use crate::guards::send_boot;
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::qos::{Tenant, TenantStats, TenantUse, Totals};
use serde_json::json;
use std::time::Duration;
use types::PoolId;

#[test]
fn a_rule_ends_with_its_pool() {
    let mut w = World::new(1);
    let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    send_boot(&mut w, osd, 0);
    let run = |w: &mut World, command: serde_json::Value| {
        assert_eq!(w.command(admin, &command.to_string()).0, 0, "{command}");
    };
    run(&mut w, json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}));
    run(
        &mut w,
        json!({"prefix": "osd qos set", "scope": "pool", "spec": "p", "settings": ["iops=2K"]}),
    );

    let rules = |w: &World| mon::qos::rules::all(&w.monitor().services().config);
    assert_eq!(rules(&w)[&1].to_text(), r#"{"pool":1,"iops":2000}"#);
    run(
        &mut w,
        json!({"prefix": "config set", "who": "mon", "name": "mon_allow_pool_delete", "value": "true"}),
    );
    run(
        &mut w,
        json!({"prefix": "osd pool rm", "pool": "p", "pool2": "p", "yes_i_really_really_mean_it": true}),
    );
    w.after(Duration::from_secs(2));
    assert!(rules(&w).is_empty());
}

#[test]
fn a_latency_target_warns_while_it_is_missed() {
    let mut w = World::new(1);
    let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    send_boot(&mut w, osd, 0);
    w.command(admin, &json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}).to_string());
    let mut set = |setting: &str| {
        let command =
            json!({"prefix": "osd qos set", "scope": "pool", "spec": "p", "settings": [setting]});
        w.command(admin, &command.to_string()).0
    };
    for wrong in [
        "latency=2",
        "latency=1us",
        "latency=11s",
        "latency=-1ms",
        "latency=NaNms",
        "latency_us=20",
    ] {
        assert_ne!(set(wrong), 0, "{wrong}");
    }
    assert_eq!(set("latency=1.5ms"), 0);
    let rules = mon::qos::rules::all(&w.monitor().services().config);
    assert_eq!(rules[&1].to_text(), r#"{"pool":1,"latency_us":1500}"#);

    let mut report = |count, late| {
        let tenant =
            Tenant { pool: PoolId(1), namespace: String::new(), is_image: true, name: "id".into() };
        let (reads, writes) = (Totals { count, ..Totals::default() }, Totals::default());
        let used = vec![TenantUse { tenant, reads, writes, target_us: 1500, late }];
        w.send(osd, TenantStats { core: 0, span: Duration::from_secs(5), used }.into_message(0));
        w.run();
        mon::qos::check_targets(w.monitor().services()).map(|check| check.detail)
    };
    assert_eq!([report(1000, 100), report(20, 9)], [None, None]);
    assert_eq!(report(1000, 250).unwrap(), ["p/id: 25% of its requests take longer than 1.5ms"]);
    w.after(Duration::from_secs(9));
    assert!(mon::qos::check_targets(w.monitor().services()).is_none());
}
