use super::liveness::BootRefused;
use super::*;
use crate::mkfs::{MkfsParams, NewOsd, mkfs};
use maps::{OsdAddrs, osd_state};
use messenger::auth::crypto::CryptoKey;
use std::time::Duration;
use types::time::Now;
use types::{AddrKind, EntityAddr, EntityAddrVec, Fsid, Instant, OsdId};

pub(crate) fn at(seconds: u64) -> Now {
    let wall = UTime { sec: 1_000_000 + seconds as u32, nsec: 0 };
    Now { mono: Instant(seconds * 1_000_000_000), wall }
}

fn addrs(port: u16) -> EntityAddrVec {
    EntityAddrVec::one(EntityAddr::msgr2(([127, 0, 0, 1], port).into(), 1))
}

fn store(osds: u32) -> KvMap {
    let key = CryptoKey::new(UTime::default(), [1; 16]);
    let osds = (0..osds).map(|id| NewOsd { id, uuid: Fsid([id as u8 + 1; 16]), key }).collect();
    let params = MkfsParams {
        fsid: Fsid([9; 16]),
        now: at(0).wall,
        mons: vec![("a".into(), addrs(3300))],
        admin_key: key,
        mon_key: key,
        osds,
        entities: Vec::new(),
        chooseleaf_type: 0,
        config: Vec::new(),
    };
    let mut map = KvMap::new();
    write(&mut map, &mkfs(&params).unwrap());
    map
}

fn write(store: &mut KvMap, changes: &[KvChange]) {
    for change in changes {
        match change.clone() {
            KvChange::Put { key, value } => drop(store.insert(key, value)),
            KvChange::Delete { key } => drop(store.remove(&key)),
        }
    }
}

/// A service over a store, with entries that commit at once.
pub(crate) struct World {
    pub store: KvMap,
    pub osd: OsdService,
}

impl World {
    pub fn new(osds: u32) -> Self {
        let store = store(osds);
        Self { osd: OsdService::load(&store, &Default::default()).unwrap(), store }
    }
    pub fn commit(&mut self, now: Now) {
        let mut changes = Vec::new();
        if let Some(drafting) = self.osd.stage(now.wall, &mut changes) {
            self.osd.stage_draft(drafting.finish().unwrap(), &mut changes);
        }
        write(&mut self.store, &changes);
        for change in &changes {
            match change {
                KvChange::Put { key, value } => self.osd.apply(key, Some(value)).unwrap(),
                KvChange::Delete { key } => self.osd.apply(key, None).unwrap(),
            }
        }
    }
    fn boot(&mut self, now: Now, id: u32, port: u16) -> Result<(), BootRefused> {
        self.boot_as(now, id, port, "")
    }
    fn boot_as(&mut self, now: Now, id: u32, port: u16, class: &str) -> Result<(), BootRefused> {
        self.boot_on(now, id, port, class, "h")
    }
    fn boot_on(
        &mut self,
        now: Now,
        id: u32,
        port: u16,
        class: &str,
        hostname: &str,
    ) -> Result<(), BootRefused> {
        let all = OsdAddrs {
            client: addrs(port),
            cluster: addrs(port + 1),
            heartbeat_back: addrs(port + 1),
            heartbeat_front: addrs(port),
        };
        self.osd.boot(
            now,
            &Boot {
                osd: OsdId(id),
                uuid: Fsid([id as u8 + 1; 16]),
                addrs: all,
                epoch: Epoch(0),
                metadata: serde_json::json!({"hostname": hostname}),
                features: 0,
                location: crate::placement::of_machine(hostname),
                weight: 0.01,
                device_class: class.to_owned(),
            },
        )
    }
    pub fn up(osds: u32) -> Self {
        let mut world = Self::new(osds);
        for id in 0..osds {
            world.boot(at(1), id, 7000 + 10 * id as u16).unwrap();
        }
        world.commit(at(1));
        world
    }
}

#[test]
fn booted_osds_are_up_in_and_placed_in_one_epoch() {
    let world = World::up(3);
    let map = world.osd.map();
    assert_eq!(map.epoch, Epoch(2));
    assert_eq!((map.up_osd_count(), map.in_osd_count()), (3, 3));
    assert_eq!(map.state[0], osd_state::EXISTS | osd_state::UP);
    assert_eq!(map.info[0].up_from, Epoch(2));
    let place = crate::placement::location(world.osd.crush(), 0);
    assert_eq!(place[0], ("host".to_owned(), "h".to_owned()));
}

/// An OSD that is placed nowhere gets no PG, and its pools stay as if they had never been made.
#[test]
fn osds_of_machines_without_a_name_are_placed_and_one_that_cannot_be_is_named() {
    let mut world = World::new(3);
    for (id, hostname) in [(0, "(none)"), (1, ""), (2, "default")] {
        world.boot_on(at(1), id, 7000 + 10 * id as u16, "", hostname).unwrap();
    }
    world.commit(at(1));
    let host = |id| crate::placement::location(world.osd.crush(), id).into_iter().next();
    assert_eq!(host(0), Some(("host".to_owned(), "none".to_owned())));
    assert_eq!(host(1), host(0));
    // That is the root's name.
    assert_eq!(host(2), None);
    assert_eq!(crate::placement::nowhere(world.osd.map(), world.osd.crush()), [OsdId(2)]);
}

#[test]
fn an_osd_brings_its_device_class_unless_it_has_one() {
    let mut world = World::new(4);
    for (id, class) in [(0, "hdd"), (1, "nvme"), (2, ""), (3, "no such~class")] {
        world.boot_as(at(1), id, 7000 + 10 * id as u16, class).unwrap();
    }
    world.commit(at(1));
    let classes = |world: &World| -> Vec<Option<String>> {
        (0..4).map(|id| world.osd.crush().device_class(id).map(str::to_owned)).collect()
    };
    assert_eq!(classes(&world), [Some("hdd".into()), Some("nvme".into()), None, None]);
    assert_eq!(world.osd.map().up_osd_count(), 4);
    // An operator's class stays when the OSD comes again.
    let crush = world.osd.edit_crush();
    crush.remove_device_class(0).unwrap();
    crush.set_device_class(0, "fast").unwrap();
    crush.remove_device_class(1).unwrap();
    for id in 0..2 {
        world.osd.mark_down(at(2), OsdId(id));
    }
    world.commit(at(2));
    for id in 0..2 {
        world.boot_as(at(3), id, 7000 + 10 * id as u16, "hdd").unwrap();
    }
    world.commit(at(3));
    assert_eq!(classes(&world)[..2], [Some("fast".into()), Some("hdd".into())]);
}

#[test]
fn checksums_are_those_of_the_map_that_a_receiver_makes() {
    let mut world = World::up(3);
    let mut follower = (**world.osd.map()).clone();
    let first = world.osd.next_epoch();
    world.osd.mark_down(at(2), OsdId(1));
    world.commit(at(2));
    world.osd.edit().flags |= maps::map_flags::NOOUT;
    world.commit(at(3));
    let updates = world.osd.updates_from(first);
    assert_eq!(updates.len(), 1);
    for bytes in updates[0].incrementals.values() {
        let inc = Incremental::decode(bytes).unwrap();
        follower.apply(&inc).unwrap();
        assert_eq!(follower.encode_with_crc().1, inc.full_crc);
    }
    assert_eq!(follower, **world.osd.map());
}

#[test]
fn a_restart_finds_the_same_map_and_history() {
    let mut world = World::up(3);
    for epoch in 0..150 {
        world.osd.edit().flags ^= maps::map_flags::NOOUT;
        world.commit(at(epoch));
    }
    let again = OsdService::load(&world.store, &Default::default()).unwrap();
    assert_eq!(again.map(), world.osd.map());
    assert_eq!(again.full(), world.osd.full());
    assert_eq!(again.map_at(Epoch(70)).unwrap(), world.osd.map_at(Epoch(70)).unwrap());
    assert_eq!(again.updates_from(Epoch(3)).len(), 4);
    assert!(again.updates_from(Epoch(0))[0].fulls.contains_key(&again.epoch()));
    assert!(again.updates_from(again.next_epoch()).is_empty());
}

#[test]
fn silent_osds_go_down_then_out_and_come_back_in() {
    let mut world = World::up(3);
    for second in 2..30 {
        for id in [0, 2] {
            world.osd.on_beacon(at(second), OsdId(id));
        }
        world.osd.on_tick(at(second));
        world.commit(at(second));
    }
    assert!(world.osd.map().is_down(OsdId(1)) && world.osd.map().is_up(OsdId(0)));
    assert!(world.osd.map().is_in(OsdId(1)));
    for id in [0, 2] {
        world.osd.on_beacon(at(700), OsdId(id));
    }
    world.osd.on_tick(at(700));
    world.commit(at(700));
    assert!(world.osd.map().is_out(OsdId(1)));
    world.boot(at(701), 1, 7010).unwrap();
    world.commit(at(701));
    assert!(world.osd.map().is_in(OsdId(1)) && world.osd.map().is_up(OsdId(1)));
}

#[test]
fn two_reporters_take_an_osd_down_and_one_does_not() {
    let mut world = World::up(3);
    let silent = Duration::from_secs(30);
    assert!(!world.osd.on_failure_report(at(31), OsdId(0), OsdId(1), silent));
    assert!(!world.osd.on_failure_report(at(31), OsdId(1), OsdId(1), silent));
    assert!(world.osd.on_failure_report(at(31), OsdId(2), OsdId(1), silent));
    world.commit(at(31));
    assert!(world.osd.map().is_down(OsdId(1)));
    assert_eq!(world.osd.map().info[1].down_at, world.osd.epoch());
}

#[test]
fn a_failure_report_counts_only_while_it_is_repeated() {
    let silent = Duration::from_secs(7);
    for (reported_at, silence, counts) in [
        (&[10][..], silent, false),
        (&[10, 15, 25], silent, true),
        // Refused connections.
        (&[22], Duration::ZERO, false),
        (&[10, 29], Duration::ZERO, false),
        (&[22, 29], Duration::ZERO, true),
    ] {
        let mut world = World::up(3);
        for second in reported_at {
            world.osd.on_failure_report(at(*second), OsdId(0), OsdId(1), silence);
        }
        let goes_down = world.osd.on_failure_report(at(30), OsdId(2), OsdId(1), silent);
        assert_eq!(goes_down, counts, "{reported_at:?}");
    }
}

#[test]
fn a_failure_report_ends_when_its_reporter_goes_down() {
    let (mut world, silent) = (World::up(3), Duration::from_secs(7));
    world.osd.on_failure_report(at(10), OsdId(0), OsdId(1), silent);
    world.osd.mark_down(at(10), OsdId(0));
    world.commit(at(10));
    world.boot(at(11), 0, 8000).unwrap();
    world.commit(at(11));
    assert!(!world.osd.on_failure_report(at(12), OsdId(2), OsdId(1), silent));
}

/// OSDs 0 to 2 are on one host, 3 and 4 on others.
fn on_three_hosts() -> World {
    let mut world = World::new(5);
    for (id, host) in (0..).zip(["a", "a", "a", "b", "c"]) {
        world.boot_on(at(1), id, 7000 + 10 * id as u16, "", host).unwrap();
    }
    world.commit(at(1));
    world
}

#[test]
fn reporters_of_one_host_count_once() {
    let mut world = on_three_hosts();
    let silent = Duration::from_secs(30);
    for reporter in 0..3 {
        assert!(!world.osd.on_failure_report(at(31), OsdId(reporter), OsdId(3), silent));
    }
    assert!(world.osd.on_failure_report(at(31), OsdId(4), OsdId(3), silent));
}

#[test]
fn a_whole_host_that_is_silent_goes_down_where_there_are_two() {
    let mut world = World::new(5);
    for (id, host) in (0..).zip(["a", "a", "a", "b", "b"]) {
        world.boot_on(at(1), id, 7000 + 10 * id as u16, "", host).unwrap();
    }
    world.commit(at(1));
    let silent = Duration::from_secs(30);
    for failed in [3, 4] {
        assert!(!world.osd.on_failure_report(at(31), OsdId(0), OsdId(failed), silent));
        assert!(world.osd.on_failure_report(at(31), OsdId(1), OsdId(failed), silent));
    }
}

#[test]
fn osds_stay_in_when_too_few_would_be_left() {
    let mut world = on_three_hosts();
    for second in [2, 40, 700, 1400] {
        for id in 0..2 {
            world.osd.on_beacon(at(second), OsdId(id));
        }
        world.osd.on_tick(at(second));
        world.commit(at(second));
    }
    let map = world.osd.map();
    assert_eq!((map.up_osd_count(), map.in_osd_count()), (2, 3), "three of five are 60 %");
}

#[test]
fn a_host_without_power_is_not_marked_out_where_that_is_the_limit() {
    for (limit, inside) in [("host", 5), ("rack", 4)] {
        let mut world = on_three_hosts();
        world.osd.liveness.config.out_level = limit.into();
        for second in [2, 40, 700, 1400] {
            for id in 0..4 {
                world.osd.on_beacon(at(second), OsdId(id));
            }
            world.osd.on_tick(at(second));
            world.commit(at(second));
        }
        assert_eq!(world.osd.map().in_osd_count(), inside, "{limit}");
    }
}

#[test]
fn an_osd_that_flaps_is_kept_down_longer_each_time() {
    let mut world = World::up(3);
    let silent = Duration::from_secs(30);
    let (mut now, mut kept) = (100, Vec::new());
    for _ in 0..7 {
        for reporter in [0, 2] {
            world.osd.on_failure_report(at(now), OsdId(reporter), OsdId(1), silent);
        }
        world.commit(at(now));
        let down_at = now;
        while world.boot(at(now), 1, 7010) == Err(BootRefused::Flaps) {
            now += 1;
        }
        kept.push(now - down_at);
        world.commit(at(now));
        now += 1;
    }
    assert_eq!(kept, [0, 0, 0, 0, 10, 20, 40]);
    assert_eq!(world.osd.liveness.remarks.len(), 3);
    // Who stops and starts again is welcome.
    assert!(world.osd.on_mark_me_down(at(now), OsdId(0), true));
    world.commit(at(now));
    assert_eq!(world.boot(at(now), 0, 7000), Ok(()));
}

#[test]
fn an_osd_that_refuses_connections_is_down_without_a_session_and_dead_after_its_exit() {
    let mut world = World::up(3);
    // The monitor itself has just started.
    assert!(world.osd.bury(at(2), |_| false).is_empty());
    world.osd.on_refused(at(2), OsdId(0), OsdId(1));
    assert!(world.osd.bury(at(2), |_| true).is_empty(), "others may not reach it");
    assert_eq!(world.osd.bury(at(3), |osd| osd != OsdId(1)).len(), 1);
    world.commit(at(3));
    assert!(world.osd.map().is_down(OsdId(1)) && world.osd.map().xinfo[1].dead_epoch == Epoch(0));
    [1, 2].into_iter().for_each(|osd| world.osd.on_exited(at(3), OsdId(osd)));
    assert_eq!(world.osd.bury(at(3), |_| false), ["osd.1 failed (its process has ended)"]);
    world.commit(at(3));
    let (map, epoch) = (world.osd.map(), world.osd.epoch());
    assert!(map.is_down(OsdId(1)) && map.xinfo[1].dead_epoch == epoch);
    assert_eq!(map.xinfo[1].down_stamp, at(3).wall);
    world.osd.on_refused(at(4), OsdId(0), OsdId(2));
    assert!(world.osd.bury(at(10), |_| false).is_empty(), "that was long ago");
}

#[test]
fn a_death_does_not_count_for_a_process_that_boots_in_the_same_epoch() {
    let mut world = World::up(1);
    world.osd.mark_dead(at(2), OsdId(0));
    world.boot(at(2), 0, 8000).unwrap();
    world.commit(at(2));
    assert!(world.osd.map().xinfo[0].dead_epoch < world.osd.map().info[0].up_from);
}

#[test]
fn a_young_monitor_believes_how_long_others_have_waited() {
    let mut world = World::up(3);
    let silent = Duration::from_secs(22);
    assert!(!world.osd.on_failure_report(at(2), OsdId(0), OsdId(1), silent));
    assert!(world.osd.on_failure_report(at(2), OsdId(2), OsdId(1), silent));
}

#[test]
fn another_incarnation_goes_down_before_it_comes_up() {
    let mut world = World::up(1);
    world.boot(at(2), 0, 8000).unwrap();
    world.commit(at(2));
    assert!(world.osd.map().is_down(OsdId(0)));
    world.osd.finish_boots(at(2));
    world.commit(at(2));
    assert_eq!(world.osd.map().client_addrs(OsdId(0)), Some(&addrs(8000)));
    assert_eq!(world.osd.epoch(), Epoch(4));
}

#[test]
fn strangers_do_not_boot() {
    let mut world = World::new(1);
    assert_eq!(world.boot(at(1), 7, 7000), Err(BootRefused::NotCreated));
    world.osd.edit().uuid[0] = Fsid([77; 16]);
    assert!(matches!(world.boot(at(1), 0, 7000), Err(BootRefused::OtherUuid { .. })));
}

#[test]
fn blocklist_entries_end_and_edits_that_cancel_make_no_epoch() {
    let mut world = World::up(1);
    let addr = EntityAddr { kind: AddrKind::Any, ..addrs(1).0[0] };
    world.osd.edit().blocklist.insert(addr, at(10).wall);
    world.commit(at(2));
    let epoch = world.osd.epoch();
    world.osd.on_beacon(at(5), OsdId(0));
    world.osd.on_tick(at(5));
    world.osd.edit();
    world.commit(at(5));
    assert_eq!(world.osd.epoch(), epoch);
    world.osd.on_tick(at(11));
    world.commit(at(11));
    assert!(world.osd.map().blocklist.is_empty());
}

#[test]
fn flags_of_a_bucket_or_class_cover_its_osds_until_the_bucket_is_removed() {
    use super::group_flags::{Transition, is_forbidden};
    let mut w = World::new(3);
    for (id, class, host) in [(0, "ssd", "a"), (1, "hdd", "b")] {
        w.boot_on(at(1), id, 7000 + 10 * id as u16, class, host).unwrap();
    }
    w.commit(at(1));
    let (host, hdd) = (w.osd.crush().item_id("a").unwrap(), w.osd.crush().class_id("hdd").unwrap());
    w.osd.edit().crush_node_flags.insert(host, osd_state::NOOUT);
    w.osd.edit().device_class_flags.insert(hdd, osd_state::NODOWN);
    w.boot_on(at(2), 2, 7020, "ssd", "a").unwrap();
    w.commit(at(2));
    let covered = |transition| [0, 1, 2].map(|id| is_forbidden(&w.osd, OsdId(id), transition));
    assert_eq!(covered(Transition::Out), [true, false, true]);
    assert_eq!(covered(Transition::Down), [false, true, false]);
    assert!(!w.osd.on_mark_me_down(at(3), OsdId(1), false));

    for item in [0, 2, host] {
        w.osd.edit_crush().remove_item(item, false).unwrap();
    }
    w.commit(at(3));
    assert!(w.osd.map().crush_node_flags.is_empty());
}

#[test]
fn brief_elections_do_not_keep_an_osd_without_beacons_up() {
    let mut world = World::up(1);
    for second in 2..40 {
        world.osd.on_elected(at(second).mono);
        world.osd.on_tick(at(second));
        world.commit(at(second));
    }
    assert!(!world.osd.map().is_up(OsdId(0)));
}
