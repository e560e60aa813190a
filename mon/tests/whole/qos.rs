//! Weights and limits as the monitor keeps them.

use crate::guards::{ask, send_boot, send_boot_with};
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::internal::FAIR_SHARES;
use serde_json::json;
use std::time::Duration;
use types::OsdId;

#[test]
fn a_rule_warns_of_osds_that_ignore_it_and_ends_with_its_pool() {
    let mut w = World::new(1);
    let (admin, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    send_boot(&mut w, osd, 0);
    let warns = |w: &World| mon::qos::check(w.monitor().services()).is_some();
    let run = |w: &mut World, command: serde_json::Value| {
        assert_eq!(w.command(admin, &command.to_string()).0, 0, "{command}");
    };
    run(&mut w, json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}));
    assert!(!warns(&w));
    run(
        &mut w,
        json!({"prefix": "osd qos set", "scope": "pool", "spec": "p", "settings": ["iops=2K"]}),
    );
    assert!(warns(&w));
    assert_eq!(ask(&mut w, admin, "down", OsdId(0)), 0);
    send_boot_with(&mut w, osd, 0, FAIR_SHARES);
    assert!(w.monitor().services().osd.map().is_up(OsdId(0)) && !warns(&w));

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
