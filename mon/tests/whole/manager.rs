//! What the monitor does as the manager: it says everywhere that it is one, and keeps what it is told.

mod rounds;
mod schedules;
mod tasks;

use crate::world::World;
use serde_json::Value;

fn json(w: &mut World, peer: usize, command: &str) -> Value {
    let (code, text) = w.command(peer, &format!(r#"{{"prefix":"{command}","format":"json"}}"#));
    assert_eq!(code, 0, "{command}: {text}");
    serde_json::from_str(&text).unwrap_or_else(|e| panic!("{command}: {e}: {text}"))
}

#[test]
fn the_manager_is_the_monitor_in_every_answer() {
    let mut w = World::new(1);
    let peer = w.add_client();
    let map = mon::manager::map(&w.monitor().services().mon);
    assert!(map.available && map.active_addrs.msgr2().is_some());
    let dump = json(&mut w, peer, "mgr dump");
    let addr = &dump["active_addrs"]["addrvec"][0];
    let sock = map.active_addrs.0[0].sock.unwrap().to_string();
    assert_eq!(
        (&addr["addr"], &addr["nonce"]),
        (&sock.into(), &map.active_addrs.0[0].nonce.into())
    );
    assert_eq!(dump["epoch"], map.epoch.0);
    let stat = json(&mut w, peer, "mgr stat");
    assert_eq!((&stat["active_name"], &stat["available"]), (&"a".into(), &true.into()));
    let status = json(&mut w, peer, "status");
    assert_eq!(status["mgrmap"]["available"], true);
    assert_eq!(status["mgrmap"]["modules"], json(&mut w, peer, "mgr module ls")["enabled_modules"]);
    assert!(w.command(peer, r#"{"prefix":"status"}"#).1.contains("\n    mgr: a(active, since "));
    assert_eq!(json(&mut w, peer, "versions")["mgr"].as_object().map(|all| all.len()), Some(1));
}

#[test]
fn what_the_balancer_is_told_outlives_the_monitor() {
    let mut w = World::new(1);
    let peer = w.add_client();
    assert_eq!(w.command(peer, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#).0, 0);
    assert_eq!(json(&mut w, peer, "balancer status")["active"], true);
    let add = r#"{"prefix":"balancer pool add","pools":["p"]}"#;
    let mode = r#"{"prefix":"balancer mode","mode":"upmap-read"}"#;
    for command in [r#"{"prefix":"balancer off"}"#, add, mode] {
        assert_eq!(w.command(peer, command).0, 0);
    }
    w.crash_monitor();
    w.start_monitor();
    let peer = w.add_client();
    let status = json(&mut w, peer, "balancer status");
    assert_eq!((&status["active"], &status["mode"]), (&false.into(), &"upmap".into()));
    assert_eq!(json(&mut w, peer, "balancer pool ls"), serde_json::json!(["p"]));
    let dump = w.command(peer, r#"{"prefix":"config dump"}"#).1;
    assert!(
        dump.contains("mgr/balancer/active") && dump.contains("mgr/balancer/pool_ids"),
        "{dump}"
    );
    let (code, why) = w.command(peer, r#"{"prefix":"balancer optimize","plan":"x"}"#);
    assert_eq!((code, &*why), (-11, "Some PGs (1.000000) are unknown; try again later"));
}
