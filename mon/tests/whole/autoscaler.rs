//! Pools get the number of PGs that fits what they have, if they are to.

use crate::snaps::{boot, report};
use crate::world::World;
use maps::PgPool;
use messenger::auth::Mode;
use messenger::mon_client::MonEvent;
use std::time::Duration;
use types::PoolId;
use types::node::KvChange;

/// One OSD, and pool `p` with 8 PGs.
fn world() -> (World, usize, usize) {
    let mut w = World::new(1);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    let create = r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#;
    assert_eq!(w.command(peer, create).0, 0);
    report(&mut w, osd, (1, 0), [&[], &[]]);
    (w, peer, osd)
}

fn pool(w: &World) -> &PgPool {
    &w.monitor().services().osd.map().pools[&PoolId(1)]
}

fn set_mode(w: &mut World, peer: usize, mode: &str) {
    let set = r#"{"prefix":"osd pool set","pool":"p","var":"pg_autoscale_mode","val":"MODE"}"#;
    assert_eq!(w.command(peer, &set.replace("MODE", mode)).0, 0);
}

fn checks(w: &World) -> Vec<(&'static str, Vec<String>)> {
    let checks = mon::health::checks(w.monitor().services());
    let of_pools = checks.into_iter().filter(|check| check.code.ends_with("_PGS"));
    of_pools.map(|check| (check.code, check.detail)).collect()
}

#[test]
fn a_pool_is_changed_when_it_is_to_be() {
    let (mut w, peer, osd) = world();
    w.after(Duration::from_secs(70));
    assert_eq!((pool(&w).autoscale_name(), pool(&w).pg_num_target), ("off", 8));
    assert_eq!(checks(&w), []);
    set_mode(&mut w, peer, "warn");
    let line = "Pool p has 8 placement groups, should have 32";
    assert_eq!(checks(&w), [("POOL_TOO_FEW_PGS", vec![line.to_owned()])]);
    w.after(Duration::from_secs(70));
    assert_eq!(pool(&w).pg_num_target, 8);
    set_mode(&mut w, peer, "on");
    report(&mut w, osd, (2, 0), [&[], &[]]);
    w.after(Duration::from_secs(2));
    assert_eq!((pool(&w).pg_num_target, pool(&w).pgp_num_target), (32, 32));
    assert_eq!(checks(&w), []);
}

/// All pools of these have the mode `on`, and no OSD has moved anything for it.
#[test]
fn pools_of_earlier_releases_stay_as_they_are() {
    let (mut w, peer, _) = world();
    set_mode(&mut w, peer, "on");
    w.crash_monitor();
    let KvChange::Put { key, .. } = mon::autoscaler::Autoscaler::known() else { panic!() };
    assert!(w.store.remove(&key).is_some(), "a new cluster has it");
    w.start_monitor();
    w.after(Duration::from_secs(2));
    assert_eq!(pool(&w).autoscale_name(), "off");
    assert!(w.store.contains_key(&key), "once");
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    set_mode(&mut w, peer, "on");
    report(&mut w, osd, (9, 0), [&[], &[]]);
    w.after(Duration::from_secs(70));
    assert_eq!(pool(&w).pg_num_target, 32);
}

#[test]
fn pools_with_overlapping_roots_are_named() {
    let (mut w, peer, osd) = world();
    for command in [
        r#"{"prefix":"osd crush rule create-replicated","name":"r","root":"h","type":"osd"}"#,
        r#"{"prefix":"osd pool create","pool":"q","pg_num":8,"pool_type":"replicated","rule":"r"}"#,
    ] {
        assert_eq!(w.command(peer, command).0, 0);
    }
    set_mode(&mut w, peer, "on");
    for sequence in 2..15 {
        report(&mut w, osd, (sequence, 0), [&[], &[]]);
        w.after(Duration::from_secs(10));
    }
    w.command(peer, r#"{"prefix":"osd pool autoscale-status"}"#);
    let Some((_, MonEvent::Command { status, .. })) = w.heard.last() else { panic!("no reply") };
    assert!(status.starts_with("the autoscaler skips the pools p, q, because"), "{status}");
    let (_, log) = w.command(peer, r#"{"prefix":"log last","num":100}"#);
    assert_eq!(log.matches("the autoscaler skips the pools p, because").count(), 1, "{log}");
}
