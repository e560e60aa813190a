//! The checks before an OSD is stopped or destroyed, when PG reports lag behind the map.

use crate::world::World;
use maps::KermesRelease;
use messenger::Message;
use messenger::auth::Mode;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{OsdBoot, OsdStats, PgStat, Space, pg_state};
use mon::mon_service::HostMetadata;
use types::enc::Encode;
use types::errno::EBUSY;
use types::{EntityAddr, EntityAddrVec, Fsid, OsdId, PgId, PoolId};

const PG: PgId = PgId { pool: PoolId(1), seed: 0 };
const SPACE: Space = Space { total: 1 << 40, used: 0, available: 1 << 40 };

/// Connects an OSD and boots it. Returns its peer.
pub fn boot(w: &mut World, id: u32) -> usize {
    let peer = w.add_as(&format!("osd.{id}"), vec![Mode::Secure]);
    send_boot(w, peer, id);
    peer
}

pub fn send_boot(w: &mut World, peer: usize, id: u32) {
    send_boot_of(w, peer, id, mon::VERSION, [KermesRelease::own_metadata()].into());
}

/// Boots an OSD that reports this version and this metadata.
pub fn send_boot_of(w: &mut World, peer: usize, id: u32, version: &str, host: HostMetadata) {
    let boot = boot_message(w, id, version);
    w.send(peer, Message { middle: host.to_vec().into(), ..boot.into_message(0) });
    w.run();
}

pub fn boot_message(w: &World, id: u32, version: &str) -> OsdBoot {
    let sock = ([127, 0, 0, 1], 6800 + id as u16).into();
    let addrs = EntityAddrVec::one(EntityAddr::msgr2(sock, 1));
    OsdBoot {
        osd: OsdId(id),
        uuid: Fsid([id as u8 + 1; 16]),
        public_addrs: addrs.clone(),
        cluster_addrs: addrs,
        core_addrs: Vec::new(),
        epoch: w.epoch(),
        features: messenger::messages::internal::BOOT_FEATURES,
        store_shards: 1,
        space: SPACE,
        hostname: "h".into(),
        version: version.into(),
        device_class: String::new(),
        crush_location: String::new(),
        crush_stays: false,
        crush_weight: -1.0,
        device_node: String::new(),
    }
}

/// A cluster with one PG, an administrator and the OSDs' peers.
fn cluster(osds: u32, size: u32) -> (World, usize, Vec<usize>) {
    let mut w = World::new(osds);
    let admin = w.add_client();
    let peers = (0..osds).map(|id| boot(&mut w, id)).collect();
    let create = format!(r#"{{"prefix":"osd pool create","pool":"p","pg_num":1,"size":{size}}}"#);
    assert_eq!(w.command(admin, &create).0, 0);
    (w, admin, peers)
}

/// The PG's primary reports it clean where the current map has it. Returns the acting set.
fn report_clean(w: &mut World, peers: &[usize]) -> Vec<OsdId> {
    report(w, peers, |_| {})
}

/// The same with a report that `adjust` has changed. The acting set has its holes.
pub fn report(w: &mut World, peers: &[usize], adjust: impl FnOnce(&mut PgStat)) -> Vec<OsdId> {
    let map = w.monitor().services().osd.map().clone();
    let mapping = map.pg_to_up_acting(PG);
    let ids = |set: &[i32]| set.iter().map(|osd| OsdId(*osd as u32)).collect::<Vec<_>>();
    let (acting, primary) = (ids(&mapping.acting), mapping.primary().unwrap());
    let mut stat = PgStat {
        pgid: PG,
        state: pg_state::ACTIVE | pg_state::CLEAN,
        state_since_sec: 0,
        version: Default::default(),
        reported_epoch: map.epoch,
        reported_sequence: 1,
        last_clean_epoch: map.epoch,
        interval_first: map.epoch,
        log_entries: 0,
        up: ids(&mapping.up),
        acting: acting.clone(),
        up_primary: mapping.primary(),
        acting_primary: mapping.primary(),
        sum: Default::default(),
        stored_bytes: 0,
        blocked_by: Vec::new(),
        uncounted: false,
        namespaces: Default::default(),
        scrubbed: Default::default(),
        purged: Default::default(),
    };
    adjust(&mut stat);
    let stats = OsdStats {
        sequence: 1,
        space: SPACE,
        pgs: vec![stat],
        ..OsdStats::empty(primary, map.epoch, map.info[primary.0 as usize].up_from)
    };
    w.send(peers[primary.0 as usize], stats.into_message(0));
    w.run();
    acting
}

pub fn ask(w: &mut World, admin: usize, verb: &str, osd: OsdId) -> i32 {
    w.command(admin, &format!(r#"{{"prefix":"osd {verb}","ids":["{osd}"],"id":{osd}}}"#)).0
}

#[test]
fn an_osd_that_was_just_marked_out_is_not_safe_to_destroy() {
    let (mut w, admin, peers) = cluster(4, 3);
    let holder = report_clean(&mut w, &peers)[0];
    assert_eq!(ask(&mut w, admin, "out", holder), 0);
    for verb in ["safe-to-destroy", "destroy", "purge"] {
        assert_eq!(ask(&mut w, admin, verb, holder), EBUSY, "{verb}");
    }
    assert_eq!(ask(&mut w, admin, "ok-to-stop", holder), EBUSY);
    assert!(!report_clean(&mut w, &peers).contains(&holder));
    assert_eq!(ask(&mut w, admin, "safe-to-destroy", holder), 0);
    assert_eq!(ask(&mut w, admin, "ok-to-stop", holder), 0);
}

#[test]
fn no_osd_is_safe_to_destroy_while_a_pg_may_have_lost_a_block() {
    for (errors, answer) in [(0, 0), (1, EBUSY)] {
        let (mut w, admin, peers) = cluster(4, 3);
        let holder = report_clean(&mut w, &peers)[0];
        assert_eq!(ask(&mut w, admin, "out", holder), 0);
        report(&mut w, &peers, |stat| {
            stat.state |= pg_state::INCONSISTENT;
            (stat.sum.num_scrub_errors, stat.sum.num_deep_scrub_errors) = (errors, errors);
        });
        assert_eq!(ask(&mut w, admin, "safe-to-destroy", holder), answer, "{errors} errors");

        report_clean(&mut w, &peers);
        assert_eq!(ask(&mut w, admin, "safe-to-destroy", holder), 0);
    }
}

#[test]
fn a_report_from_before_a_pg_moved_away_and_back_does_not_count() {
    let (mut w, admin, peers) = cluster(4, 3);
    let acting = report_clean(&mut w, &peers);
    let spare = (0..4).map(OsdId).find(|osd| !acting.contains(osd)).unwrap();
    for flag in ["noout", "noin"] {
        assert_eq!(w.command(admin, &format!(r#"{{"prefix":"osd set","key":"{flag}"}}"#)).0, 0);
    }
    assert_eq!(ask(&mut w, admin, "safe-to-destroy", spare), 0, "these epochs move nothing");
    assert_eq!(ask(&mut w, admin, "out", acting[0]), 0);
    assert_eq!(ask(&mut w, admin, "in", acting[0]), 0);
    assert_ne!(ask(&mut w, admin, "safe-to-destroy", spare), 0);
    assert_eq!(ask(&mut w, admin, "ok-to-stop", acting[1]), EBUSY);
    assert_eq!(report_clean(&mut w, &peers), acting);
    assert_eq!(ask(&mut w, admin, "safe-to-destroy", spare), 0);
}

#[test]
fn an_osd_that_has_just_booted_does_not_make_it_ok_to_stop_the_next() {
    let (mut w, admin, peers) = cluster(3, 3);
    let acting = report_clean(&mut w, &peers);
    assert_eq!(ask(&mut w, admin, "ok-to-stop", acting[1]), 0);
    assert_eq!(ask(&mut w, admin, "down", acting[2]), 0);
    send_boot(&mut w, peers[acting[2].0 as usize], acting[2].0);
    assert_eq!(ask(&mut w, admin, "ok-to-stop", acting[1]), EBUSY);
    report_clean(&mut w, &peers);
    assert_eq!(ask(&mut w, admin, "ok-to-stop", acting[1]), 0);
}

#[test]
fn osd_rm_refuses_an_osd_that_a_pg_may_need_unless_it_is_lost() {
    let (mut w, admin, peers) = cluster(4, 2);
    let acting = report_clean(&mut w, &peers);
    let spare = (0..4).map(OsdId).find(|osd| !acting.contains(osd)).unwrap();
    assert_eq!(ask(&mut w, admin, "down", spare), 0);
    assert_eq!(ask(&mut w, admin, "rm", spare), 0);

    assert_eq!(ask(&mut w, admin, "down", acting[0]), 0);
    assert_eq!(ask(&mut w, admin, "rm", acting[0]), types::errno::EAGAIN);
    let lost = format!(r#"{{"prefix":"osd lost","id":{},"yes_i_really_mean_it":true}}"#, acting[0]);
    assert_eq!(w.command(admin, &lost).0, 0);
    assert_eq!(ask(&mut w, admin, "rm", acting[0]), 0);
}

#[test]
fn osd_lost_names_the_pgs_whose_writes_it_gives_up() {
    let (mut w, admin, peers) = cluster(4, 2);
    let spare = {
        let acting = report_clean(&mut w, &peers);
        (0..4).map(OsdId).find(|osd| !acting.contains(osd)).unwrap()
    };
    assert_eq!(ask(&mut w, admin, "down", spare), 0);
    report(&mut w, &peers, |stat| (stat.state, stat.blocked_by) = (pg_state::DOWN, vec![spare]));

    for (is_confirmed, expected) in [(false, types::errno::EPERM), (true, 0)] {
        let words = format!(r#""id":{spare},"yes_i_really_mean_it":{is_confirmed}"#);
        let (result, text) = w.command(admin, &format!(r#"{{"prefix":"osd lost",{words}}}"#));
        assert_eq!(result, expected);
        assert!(text.ends_with(&format!("only on osd.{spare}: 1.0")), "{text}");
    }
}

#[test]
fn the_map_says_that_a_pg_has_served_until_it_is_lost_and_given_up() {
    let (mut w, admin, peers) = cluster(3, 3);
    let has_served = |w: &mut World| {
        w.after(std::time::Duration::from_secs(2));
        let served = maps::served::Served::of(&w.monitor().services().osd.map().pools[&PG.pool]);
        served.is_some_and(|served| served.contains(PG.seed))
    };
    let order = |w: &mut World, is_confirmed: bool| {
        let words = r#""prefix":"osd force-create-pg","pgid":"1.0","yes_i_really_mean_it""#;
        w.command(admin, &format!("{{{words}:{is_confirmed}}}")).0
    };
    report(&mut w, &peers, |stat| stat.state = pg_state::PEERING);
    assert!(!has_served(&mut w));
    report_clean(&mut w, &peers);
    assert!(has_served(&mut w));
    assert_eq!(order(&mut w, true), EBUSY);

    report(&mut w, &peers, |stat| stat.state = pg_state::DOWN | pg_state::INCOMPLETE);
    assert_eq!(order(&mut w, false), types::errno::EPERM);
    assert!(has_served(&mut w));
    assert!(w.command(admin, r#"{"prefix":"health","format":"json"}"#).1.contains("PG_LOST"));
    assert_eq!(order(&mut w, true), 0);
    assert!(!has_served(&mut w));

    report_clean(&mut w, &peers);
    assert!(has_served(&mut w));
}

#[test]
fn a_pg_without_a_report_counts_as_served_when_its_last_osd_is_given_up() {
    for verb in ["lost", "destroy", "purge"] {
        for (down, is_served) in [(1, false), (3, true)] {
            let (mut w, admin, _) = cluster(3, 3);
            (0..down).for_each(|osd| assert_eq!(ask(&mut w, admin, "down", OsdId(osd)), 0));
            let order = format!(r#"{{"prefix":"osd {verb}","id":0,"yes_i_really_mean_it":true}}"#);
            assert_eq!(w.command(admin, &order).0, 0);

            let pool = &w.monitor().services().osd.map().pools[&PG.pool];
            assert_eq!(maps::served::Served::of(pool).is_some(), is_served, "{verb}");
        }
    }
}

#[test]
fn osd_rm_removes_all_or_none_and_purge_new_spares_osds_that_have_booted() {
    let (mut w, admin, _) = cluster(4, 3);
    assert_eq!(ask(&mut w, admin, "down", OsdId(0)), 0);
    assert_eq!(w.command(admin, r#"{"prefix":"osd rm","ids":["0","1"]}"#).0, EBUSY);
    let purge_new = r#"{"prefix":"osd purge-new","id":0,"yes_i_really_mean_it":true}"#;
    assert_eq!(w.command(admin, purge_new), (types::errno::EPERM, "osd.0 is not new".into()));
    assert!(w.monitor().services().osd.map().exists(OsdId(0)));
}

#[test]
fn a_blocklisted_range_expires() {
    let (mut w, admin, _) = cluster(3, 3);
    let add =
        r#"{"prefix":"osd blocklist","range":"range","blocklistop":"add","addr":"10.9.0.0/16"}"#;
    assert_eq!(w.command(admin, add).0, 0);
    assert_eq!(w.monitor().services().osd.map().range_blocklist.len(), 1);
    w.after(std::time::Duration::from_secs(3602));
    assert!(w.monitor().services().osd.map().range_blocklist.is_empty());
}

#[test]
fn a_pool_takes_each_replication_scheme() {
    use maps::replication::Scheme;
    use types::errno::EINVAL;

    let mut w = World::new(2);
    let admin = w.add_client();
    assert_eq!(
        w.command(admin, r#"{"prefix":"osd pool create","pool":"p","pg_num":1,"size":2}"#).0,
        0
    );
    let set = |w: &mut World, name: &str| {
        let command =
            format!(r#"{{"prefix":"osd pool set","pool":"p","var":"replication","val":"{name}"}}"#);
        w.command(admin, &command).0
    };
    assert_eq!([set(&mut w, "ring"), set(&mut w, "primary-copy")], [EINVAL, 0]);
    for scheme in Scheme::ALL {
        assert_eq!(set(&mut w, scheme.name()), 0);
        assert_eq!(Scheme::of(&w.monitor().services().osd.map().pools[&PoolId(1)]), scheme);
    }
}

#[test]
fn a_destroyed_osd_boots_only_after_osd_new() {
    let (mut w, admin, peers) = cluster(3, 3);
    assert_eq!(ask(&mut w, admin, "down", OsdId(0)), 0);
    let destroy = r#"{"prefix":"osd destroy","id":0,"force":true}"#;
    let new = format!(r#"{{"prefix":"osd new","id":0,"uuid":"{}"}}"#, Fsid([1; 16]));
    let is_up = [destroy, &new].map(|command| {
        assert_eq!(w.command(admin, command).0, 0);
        send_boot(&mut w, peers[0], 0);
        w.monitor().services().osd.map().is_up(OsdId(0))
    });
    assert_eq!(is_up, [false, true]);
}

#[test]
fn the_last_monitor_of_the_quorum_is_not_removed() {
    let mut w = World::new(0);
    let admin = w.add_client();
    assert_eq!(w.command(admin, r#"{"prefix":"mon add","name":"b","addr":"10.0.0.9"}"#).0, 0);
    assert_eq!(w.command(admin, r#"{"prefix":"mon rm","name":"a"}"#).0, EBUSY);
    assert_eq!(w.command(admin, r#"{"prefix":"mon rm","name":"b"}"#).0, 0);
}

#[test]
fn a_pool_of_an_earlier_file_system_is_empty_only_if_its_pgs_know_that() {
    let (mut w, admin, peers) = cluster(3, 3);
    for command in [
        r#"{"prefix":"osd pool create","pool":"data","pg_num":1}"#,
        r#"{"prefix":"osd pool application enable","pool":"p","app":"cephfs"}"#,
        r#"{"prefix":"osd pool application set","pool":"p","app":"cephfs","key":"metadata","value":"f"}"#,
    ] {
        assert_eq!(w.command(admin, command).0, 0);
    }
    let new = r#"{"prefix":"fs new","fs_name":"f","metadata":"p","data":"data"}"#;
    report(&mut w, &peers, |stat| stat.state = pg_state::DOWN);
    assert_eq!(w.command(admin, new).0, types::errno::EINVAL);
    report(&mut w, &peers, |stat| stat.uncounted = true);
    assert_eq!(w.command(admin, new).0, types::errno::EINVAL);
    report_clean(&mut w, &peers);
    assert_eq!(w.command(admin, new).0, 0);
}

#[test]
fn a_pool_operation_creates_its_pool_only_with_the_rule_that_it_names() {
    use messenger::messages::{PoolOp, pool::pool_op::CREATE};

    let (mut w, admin, _) = cluster(3, 3);
    let add = r#"{"prefix":"osd crush rule create-replicated","name":"r","root":"default","type":"host"}"#;
    assert_eq!(w.command(admin, add).0, 0);
    let rules = [-1, 1, 2].map(|crush_rule| {
        let name = format!("p{crush_rule}");
        let op = PoolOp {
            version: 0,
            fsid: Fsid([9; 16]),
            pool: PoolId(0),
            op: CREATE,
            snap: 0,
            name: name.clone(),
            crush_rule,
        };
        w.send(admin, op.into_message(0));
        w.run();
        let map = w.monitor().services().osd.map();
        map.pool_id(&name).map(|id| map.pools[&id].crush_rule)
    });
    assert_eq!(rules, [Some(0), Some(1), None]);
}
