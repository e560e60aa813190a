//! A monitor whose store is older than the maps of its OSDs.

use crate::guards::{boot, send_boot};
use crate::world::{World, apply};
use maps::OsdMap;
use messenger::auth::Mode;
use messenger::messages::{OsdMapUpdate, SubscribeItem, TypedMessage, kind};
use messenger::mon_client::MonEvent;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Epoch, OsdId, PoolId};

const CREATE: &str = r#"{"prefix":"osd pool create","pool":"later","pg_num":1}"#;

/// A monitor that starts from a store without the pool `missed`, with that store's epoch and the newest map.
fn stale(run_mon_alone: bool) -> (World, Epoch, OsdMap) {
    let mut w = World::new(2);
    let admin = w.add_client();
    boot(&mut w, 0);
    boot(&mut w, 1);
    let (old, old_epoch) = (w.store.clone(), w.epoch());
    assert_eq!(w.command(admin, r#"{"prefix":"osd pool create","pool":"missed","pg_num":4}"#).0, 0);
    let newest = (**w.monitor().services().osd.map()).clone();

    let mut w = World::new(0);
    w.crash_monitor();
    w.store = old;
    if run_mon_alone {
        let (changes, _) = mon::quorum::alone(&w.store, "a", w.now.wall).unwrap();
        apply(&mut w.store, &changes);
    }
    w.start_monitor();
    (w, old_epoch, newest)
}

/// Connects an OSD that has `epoch`.
fn subscribe(w: &mut World, id: u32, epoch: Epoch) -> usize {
    let peer = w.add_as(&format!("osd.{id}"), vec![Mode::Secure]);
    w.subscribe(peer, "osdmap", SubscribeItem { start: epoch.next().0.into(), once: false });
    peer
}

/// The OSD was asked for its map, and sends it.
fn answer(w: &mut World, peer: usize, map: &OsdMap) {
    let asks = |e: &MonEvent| matches!(e, MonEvent::Other(m) if m.kind == kind::MON_SUBSCRIBE);
    assert!(w.heard.iter().any(|(p, e)| *p == peer && asks(e)));
    let update = OsdMapUpdate {
        fsid: map.fsid,
        incrementals: BTreeMap::new(),
        fulls: BTreeMap::from([(map.epoch, map.encode().into())]),
        oldest: map.epoch,
        newest: map.epoch,
    };
    w.send(peer, update.into_message(0));
    w.run();
}

#[test]
fn a_survivor_changes_no_map_until_it_has_the_newest_of_all_osds() {
    for run_mon_alone in [true, false] {
        let (mut w, old, newest) = stale(run_mon_alone);
        let admin = w.add_client();
        let first = subscribe(&mut w, 0, newest.epoch);
        answer(&mut w, first, &newest);
        let create = w.ask(admin, CREATE);
        send_boot(&mut w, first, 0);
        w.after(Duration::from_secs(60));
        assert_eq!((w.epoch(), w.position_of_answer(admin, create)), (old, None));
        let services = w.monitor().services();
        let health = services.catch_up.check(services.osd.map()).unwrap().detail.concat();
        assert!(
            health.contains("osd.1 has not reported") && !health.contains("osd.0 has"),
            "{health}"
        );

        let second = subscribe(&mut w, 1, old);
        w.after(Duration::from_secs(2));
        assert!(w.position_of_answer(admin, create).is_some());
        for peer in [first, second] {
            let map = w.peers[peer].map.as_ref().unwrap();
            assert_eq!(
                [map.pool_id("missed"), map.pool_id("later")],
                [1, 2].map(|id| Some(PoolId(id)))
            );
            assert!(map.epoch.0 > newest.epoch.0 + 1000);
        }
        let epoch = w.epoch();
        w.crash_monitor();
        w.start_monitor();
        assert!(w.epoch() == epoch && !w.monitor().services().catch_up.is_waiting());
    }
}

#[test]
fn an_osd_from_the_abandoned_history_gets_no_map_until_it_is_declared_lost() {
    let (mut w, old, newest) = stale(true);
    let admin = w.add_client();
    subscribe(&mut w, 0, old);
    w.after(Duration::from_secs(60));
    assert_eq!(w.epoch(), old);
    assert_eq!(w.command(admin, r#"{"prefix":"osd down","ids":["1"]}"#).0, 0);
    w.after(Duration::from_secs(2));
    assert!(w.epoch() > newest.epoch);
    let info = &w.monitor().services().osd.map().info;
    assert!(info[0].down_at > newest.epoch, "osd.0 may have served in the skipped epochs");
    assert_eq!(info[1].down_at, old.next());

    let late = subscribe(&mut w, 1, newest.epoch);
    send_boot(&mut w, late, 1);
    assert!(w.peers[late].map.is_none() && !w.monitor().services().osd.map().is_up(OsdId(1)));
    assert!(w.mon_log.iter().any(|(_, text)| text.starts_with("osd.1 is refused")));
    assert_eq!(
        w.command(admin, r#"{"prefix":"osd lost","id":1,"yes_i_really_mean_it":true}"#).0,
        0
    );
    let restarted = subscribe(&mut w, 1, newest.epoch);
    assert!(w.peers[restarted].map.is_some());
    // Its PGs of the pool `missed` must not become those of a new pool.
    assert_eq!(w.command(admin, CREATE).0, 0);
    assert!(w.monitor().services().osd.map().pool_id("later") > newest.pool_id("missed"));
}

#[test]
fn an_osd_that_is_given_up_counts_as_up_beyond_the_epochs_that_are_dropped() {
    let (mut w, _, newest) = stale(false);
    let admin = w.add_client();
    for flag in ["noout", "norebalance", "noscrub"] {
        w.after(Duration::from_secs(1));
        assert_eq!(w.command(admin, &format!(r#"{{"prefix":"osd set","key":"{flag}"}}"#)).0, 0);
    }
    let dropped = w.epoch();
    assert!(dropped > newest.epoch);

    // A subscription without a stamp has to be ahead for the monitor to ask for the map.
    let survivor = subscribe(&mut w, 0, dropped.next());
    answer(&mut w, survivor, &newest);
    assert_eq!(w.command(admin, r#"{"prefix":"osd down","ids":["1"]}"#).0, 0);
    w.after(Duration::from_secs(2));

    let map = w.monitor().services().osd.map();
    assert!(map.pool_id("missed").is_some());
    assert_eq!(map.info[1].down_at, Epoch(dropped.0 + 2));
}

#[test]
fn only_so_many_requests_of_an_osd_wait_for_the_monitor_to_catch_up() {
    let (mut w, old, newest) = stale(true);
    let osd = subscribe(&mut w, 0, newest.epoch);
    let asked = Vec::from_iter((0..70).map(|_| w.ask(osd, r#"{"prefix":"fsid"}"#)));
    answer(&mut w, osd, &newest);
    subscribe(&mut w, 1, old);
    w.after(Duration::from_secs(2));
    let answered = asked.iter().filter(|id| w.position_of_answer(osd, **id).is_some());
    assert_eq!(answered.count(), 63);
    assert!(w.peers[osd].map.as_ref().is_some_and(|map| map.pool_id("missed").is_some()));
}

#[test]
fn an_osd_that_is_ahead_and_silent_is_given_up_only_after_a_restart() {
    const GIVE_UP: &str = r#"{"prefix":"osd down","ids":["0","1"]}"#;

    let (mut w, old, newest) = stale(true);
    let admin = w.add_client();
    let osd = subscribe(&mut w, 0, newest.epoch);
    assert_eq!(w.command(admin, GIVE_UP).0, 0);
    w.after(Duration::from_secs(5));
    assert_eq!(w.epoch(), old);

    w.kill_peer(osd);
    assert_eq!(w.command(admin, GIVE_UP).0, 0);
    w.after(Duration::from_secs(5));
    let health = w.command(admin, r#"{"prefix":"health","detail":"detail"}"#).1;
    assert!(w.epoch() == old && health.contains("restart the monitors"), "{health}");

    w.kill_peer(admin);
    w.crash_monitor();
    w.start_monitor();
    let admin = w.add_client();
    assert_eq!(w.command(admin, GIVE_UP).0, 0);
    w.after(Duration::from_secs(5));
    assert!(w.epoch() > newest.epoch);
}

#[test]
fn a_survivor_skips_the_client_ids_that_lost_monitors_may_have_given() {
    let first_id = |run_mon_alone| {
        let (w, ..) = stale(run_mon_alone);
        let ids = &w.store[&mon::kv::key("auth/ids_of", "a")];
        u64::from_le_bytes(ids[..8].try_into().unwrap())
    };
    assert!(first_id(true) > first_id(false) + (1 << 30));
}

#[test]
fn a_restored_monitor_gives_no_client_id_again() {
    let mut w = World::new(0);
    let backup = w.store.clone();
    let ids = [(); 2].map(|()| {
        w.crash_monitor();
        w.after(Duration::from_secs(1));
        w.store = backup.clone();
        w.start_monitor();
        let client = w.add_client();
        w.kill_peer(client);
        w.peers[client].mon.global_id()
    });
    assert!(ids[1] >= ids[0] + (1 << 20), "{ids:?}");
}

#[test]
fn a_new_pool_waits_for_osds_until_the_operator_gives_them_up() {
    let (mut w, ..) = stale(false);
    let admin = w.add_client();
    let create = w.ask(admin, CREATE);
    w.after(Duration::from_secs(60));
    assert!(
        w.command(admin, r#"{"prefix":"health","detail":"detail"}"#)
            .1
            .contains("MON_MAP_UNCONFIRMED")
    );
    assert_eq!(w.position_of_answer(admin, create), None);
    assert_eq!(w.command(admin, r#"{"prefix":"osd down","ids":["0","1"]}"#).0, 0);
    assert!(w.position_of_answer(admin, create).is_some());
}
