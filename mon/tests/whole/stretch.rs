//! The commands and the phases of stretch mode, and which room wins.

use crate::guards::{ask, boot, boot_message, report};
use crate::world::World;
use crush::{CrushMap, Op, Step};
use maps::KermesRelease;
use maps::stretch::{Phase, RoomId};
use messenger::Message;
use messenger::messages::TypedMessage;
use messenger::messages::internal::{AliveRequest, OsdBoot, OsdFailure, OsdStats};
use messenger::messages::sickness::{Finding, Findings, Symptom};
use mon::mon_service::HostMetadata;
use serde_json::{Value, json};
use std::time::Duration;
use types::enc::Encode;
use types::errno::{EBUSY, EINVAL, ENOENT, EPERM};
use types::{Epoch, OsdId, PoolId};

const SECOND: Duration = Duration::from_secs(1);
const A: [u32; 2] = [0, 1];
const B: [u32; 2] = [2, 3];

/// Two rooms of two hosts, the pool `p` with one PG, and three monitors of which `a` runs.
/// osd.4 has not booted.
struct Cluster {
    w: World,
    admin: usize,
    osds: Vec<usize>,
}

impl Cluster {
    fn unstretched() -> Self {
        let mut w = World::new(5);
        let admin = w.add_client();
        let osds = (0..4).map(|id| boot(&mut w, id)).collect();
        let mut cluster = Self { w, admin, osds };

        for id in 0..4 {
            let room = if A.contains(&id) { "room=east" } else { "room=west" };
            let args = [&format!("host=h{id}"), room, "root=default"];
            cluster.ok("osd crush set", json!({"id": id, "weight": 1.0, "args": args}));
        }
        cluster.edit_crush(|crush| {
            let id = crush.create_replicated_rule("rooms", "default", "host", None).unwrap();
            let [room, host] = ["room", "host"].map(|kind| crush.type_id(kind).unwrap().into());
            let steps = &mut crush.rules[id as usize].as_mut().unwrap().steps;
            let choices =
                [Step::new(Op::ChooseFirstN, 0, room), Step::new(Op::ChooseLeafFirstN, 2, host)];
            steps.splice(1..2, choices);
            crush.create_replicated_rule("one-room", "east", "host", None).unwrap();
        });
        cluster.ok("osd pool create", json!({"pool": "p", "pg_num": 1}));
        for (name, port) in [("b", 25990), ("t", 25992)] {
            cluster.ok("mon add", json!({"name": name, "addr": format!("127.0.0.1:{port}")}));
        }
        for (name, room) in [("a", "room=east"), ("b", "room=west"), ("t", "room=far")] {
            cluster.ok("mon set_location", json!({"name": name, "args": [room]}));
        }
        cluster
    }

    fn healthy() -> Self {
        let mut cluster = Self::unstretched();
        assert_eq!(cluster.enable("t", "rooms", "room").0, 0);
        assert_eq!(cluster.phase(), Phase::Recovering { survivor: None });
        cluster.report_and_wait();
        assert_eq!((cluster.phase(), cluster.sizes()), (Phase::Healthy, [4, 2]));
        cluster
    }

    fn run(&mut self, prefix: &str, mut args: Value) -> (i32, String) {
        args["prefix"] = prefix.into();
        self.w.command(self.admin, &args.to_string())
    }

    /// Sends a command twice, as a client may.
    fn ok(&mut self, prefix: &str, args: Value) {
        for _ in 0..2 {
            let (code, text) = self.run(prefix, args.clone());
            assert_eq!(code, 0, "{prefix}: {text}");
        }
    }

    fn enable(&mut self, tiebreaker: &str, rule: &str, kind: &str) -> (i32, String) {
        let args =
            json!({"tiebreaker_mon": tiebreaker, "new_crush_rule": rule, "dividing_bucket": kind});
        self.run("mon enable_stretch_mode", args)
    }

    fn edit_crush(&mut self, edit: impl FnOnce(&mut CrushMap)) {
        let mut crush = self.map().crush.clone();
        edit(&mut crush);
        self.w.ask_with(self.admin, r#"{"prefix":"osd setcrushmap"}"#, &crush.to_vec());
        self.w.run();
    }

    fn map(&self) -> &maps::OsdMap {
        self.w.monitor().services().osd.map()
    }

    fn phase(&self) -> Phase {
        Phase::of(self.map()).unwrap()
    }

    fn room(&self, name: &str) -> Option<RoomId> {
        self.map().crush.item_id(name).map(RoomId)
    }

    fn sizes(&self) -> [u8; 2] {
        let pool = &self.map().pools[&PoolId(1)];
        [pool.size, pool.min_size]
    }

    fn up(&self) -> Vec<u32> {
        (0..4).filter(|id| self.map().is_up(OsdId(*id))).collect()
    }

    fn health(&mut self) -> String {
        self.run("health", json!({"detail": "detail"})).1
    }

    fn mark_down(&mut self, ids: &[u32]) {
        self.ok("osd down", json!({"ids": Vec::from_iter(ids.iter().map(u32::to_string))}));
    }

    fn boot(&mut self, id: u32) {
        self.boot_at(id, self.w.epoch());
    }

    fn boot_at(&mut self, id: u32, epoch: Epoch) {
        let boot = OsdBoot { crush_stays: true, epoch, ..boot_message(&self.w, id, mon::VERSION) };
        let middle = HostMetadata::from([KermesRelease::own_metadata()]).to_vec().into();
        self.w.send(self.osds[id as usize], Message { middle, ..boot.into_message(0) });
        self.w.run();
    }

    fn report_and_wait(&mut self) {
        report(&mut self.w, &self.osds, |_| {});
        self.w.after(2 * SECOND);
    }

    fn raise_up_thru(&mut self, id: u32) {
        let epoch = self.w.epoch();
        let request = AliveRequest { osd: OsdId(id), epoch, up_thru: epoch };
        self.w.send(self.osds[id as usize], request.into_message(0));
        self.w.run();
    }

    fn send_beacons(&mut self, ids: &[u32]) {
        for id in ids {
            let up_from = self.map().info[*id as usize].up_from;
            let stats = OsdStats::empty(OsdId(*id), self.w.epoch(), up_from);
            self.w.send(self.osds[*id as usize], stats.into_message(0));
        }
        self.w.run();
    }

    fn accuse(&mut self, reporters: &[u32], targets: &[u32], seconds: u64) {
        for (reporter, target) in reporters.iter().flat_map(|r| targets.iter().map(|t| (*r, *t))) {
            let failure = OsdFailure {
                target: OsdId(target),
                reporter: OsdId(reporter),
                epoch: self.w.epoch(),
                failed_for_ms: seconds * 1000,
                alive: false,
                target_up_from: self.map().info[target as usize].up_from,
                refused: false,
                exited: false,
            };
            self.w.send(self.osds[reporter as usize], failure.into_message(0));
            self.w.run();
        }
    }

    /// Both rooms reach the monitor, and `first` reports first. Returns the OSDs that stay up.
    fn cut_link(&mut self, first: &[u32], second: &[u32]) -> Vec<u32> {
        self.send_beacons(&self.up());
        self.accuse(first, second, 6);
        self.accuse(second, first, 6);
        self.up()
    }
}

fn refused(reply: (i32, String), code: i32, part: &str) {
    assert!(reply.0 == code && reply.1.contains(part), "{reply:?} lacks {part}");
}

#[test]
fn a_cluster_that_would_not_survive_a_room_is_refused() {
    let c = &mut Cluster::unstretched();
    refused(c.enable("b", "rooms", "room"), EINVAL, "needs a third site");
    refused(c.enable("x", "rooms", "room"), ENOENT, "mon.x");
    refused(c.enable("t", "one-room", "room"), EINVAL, "fewer than two replicas");
    refused(c.enable("t", "rooms", "host"), EINVAL, "4 buckets");
    refused(c.enable("t", "rooms", "floor"), ENOENT, "floor");

    c.ok("mon add", json!({"name": "c", "addr": "127.0.0.1:25994"}));
    refused(c.enable("t", "rooms", "room"), EINVAL, "mon.c has no room");
    c.ok("mon set_location", json!({"name": "c", "args": ["room=east"]}));
    refused(c.enable("t", "rooms", "room"), EINVAL, "2 of 4 monitors");
    c.ok("mon rm", json!({"name": "c"}));

    c.ok("osd crush reweight", json!({"name": "osd.0", "weight": 1.25}));
    refused(c.enable("t", "rooms", "room"), EINVAL, "more than 10%");
    c.ok("osd crush reweight", json!({"name": "osd.0", "weight": 1.15}));
    c.ok("osd pool create", json!({"pool": "coded", "pg_num": 1, "pool_type": "erasure"}));
    refused(c.enable("t", "rooms", "room"), EINVAL, "'coded' cannot be in stretch mode");
    assert_eq!((c.map().stretch, c.sizes()), (None, [3, 2]));
}

#[test]
fn pools_stay_safe_until_the_mode_is_disabled() {
    let c = &mut Cluster::healthy();
    assert_eq!(c.enable("t", "rooms", "room").0, 0);
    let dump = c.run("mon dump", json!({})).1;
    assert!(dump.contains("stretch_mode_enabled 1\ntiebreaker_mon t\ndisallowed_leaders t\n"));

    c.ok("osd pool create", json!({"pool": "new", "pg_num": 1}));
    let [old, new] = [1, 2].map(|id| c.map().pools[&PoolId(id)].clone());
    assert_eq!((new.size, new.crush_rule, new.stretch), (4, old.crush_rule, old.stretch));

    let coded = json!({"pool": "coded", "pool_type": "erasure"});
    refused(c.run("osd pool create", coded), EINVAL, "erasure-coded");
    refused(c.run("osd pool create", json!({"pool": "x", "rule": "one-room"})), EINVAL, "a room");
    for (var, val) in [("crush_rule", "one-room"), ("size", "3"), ("min_size", "1")] {
        let args = json!({"pool": "p", "var": var, "val": val});
        refused(c.run("osd pool set", args), EINVAL, "stretch mode");
    }
    refused(c.run("mon set election_strategy", json!({"strategy": "classic"})), EINVAL, "needs");

    refused(c.run("mon disable_stretch_mode", json!({})), EPERM, "--yes-i-really-mean-it");
    c.ok("mon disable_stretch_mode", json!({"yes_i_really_mean_it": true}));
    assert_eq!((c.map().stretch, c.sizes()), (None, [3, 2]));
    assert!(c.map().pools.values().all(|pool| pool.stretch.is_none() && pool.crush_rule == 0));
    assert!(!c.run("mon dump", json!({})).1.contains("disallowed"));
}

#[test]
fn the_tiebreaker_is_replaced_before_it_is_removed() {
    let c = &mut Cluster::healthy();
    refused(c.run("mon rm", json!({"name": "t"})), EINVAL, "set_new_tiebreaker");
    refused(c.run("mon rm disallowed_leader", json!({"name": "t"})), EINVAL, "tiebreaker");
    refused(c.run("mon set_new_tiebreaker", json!({"name": "b"})), EPERM, "room west");

    c.ok("mon add", json!({"name": "u", "addr": "127.0.0.1:25994"}));
    assert!(c.health().contains("MON_LOCATION_NOT_SET"));
    c.ok("mon set_location", json!({"name": "u", "args": ["room=far"]}));
    assert!(c.health().contains("NONEXISTENT_MON_CRUSH_LOC_STRETCH_MODE"));
    c.ok("mon set_new_tiebreaker", json!({"name": "u"}));
    c.ok("mon rm", json!({"name": "t"}));
    assert!(c.run("mon dump", json!({})).1.contains("tiebreaker_mon u\ndisallowed_leaders u\n"));
    assert!(!c.health().contains("STRETCH_MODE"));

    c.ok("mon add disallowed_leader", json!({"name": "b"}));
    refused(c.run("mon add disallowed_leader", json!({"name": "a"})), EINVAL, "last monitor");
    c.ok("mon rm disallowed_leader", json!({"name": "b"}));
}

#[test]
fn health_names_monitors_that_would_not_survive_a_room() {
    let c = &mut Cluster::healthy();
    for (name, home, why) in
        [("b", "room=west", "room east has 2 of 3"), ("t", "room=far", "needs a third site")]
    {
        assert!(!c.health().contains("MON_NOT_STRETCHED"));
        c.ok("mon set_location", json!({"name": name, "args": ["room=east"]}));
        let health = c.health();
        assert!(health.contains("MON_NOT_STRETCHED") && health.contains(why), "{health}");
        c.ok("mon set_location", json!({"name": name, "args": [home]}));
    }
}

#[test]
fn a_room_that_is_out_keeps_its_replicas_while_the_other_moves() {
    let c = &mut Cluster::healthy();
    boot(&mut c.w, 4);
    let args = ["host=h4", "room=east", "root=default"];
    c.ok("osd crush set", json!({"id": 4, "weight": 1.0, "args": args}));
    c.ok("osd pool create", json!({"pool": "many", "pg_num": 32}));
    for ids in [["2", "3"], ["0", "0"]] {
        c.ok("osd out", json!({"ids": ids}));
    }

    let map = c.map();
    for pg in map.pgs_of_pool(map.pool_id("many").unwrap()) {
        let acting = Vec::from_iter(map.pg_to_up_acting(pg).acting_osds());
        assert!(B.iter().all(|id| acting.contains(&OsdId(*id))), "{pg}: {acting:?}");
    }
}

#[test]
fn a_lost_room_is_recovered_when_every_pg_has_served_from_both() {
    let c = &mut Cluster::healthy();
    let (survivor, sure) = (c.room("east"), json!({"yes_i_really_mean_it": true}));
    assert_eq!(ask(&mut c.w, c.admin, "ok-to-stop", OsdId(2)), 0);
    refused(c.run("osd ok-to-stop", json!({"ids": ["2", "3"]})), EBUSY, "offline");

    c.mark_down(&[2]);
    assert_eq!(c.phase(), Phase::Healthy);
    let epoch = c.w.epoch();
    c.mark_down(&[3]);
    assert_eq!((c.phase(), c.sizes()), (Phase::Degraded { survivor }, [4, 1]));
    assert_eq!(c.w.epoch(), epoch.next(), "the PGs peer once");
    assert!(c.health().contains("DEGRADED_STRETCH_MODE"));
    refused(c.run("osd force_healthy_stretch_mode", sure.clone()), EBUSY, "a room is lost");
    refused(c.run("osd force_recovery_stretch_mode", sure.clone()), EBUSY, "a room is lost");

    c.report_and_wait();
    c.boot(3);
    c.w.after(2 * SECOND);
    assert_eq!(c.phase(), Phase::Recovering { survivor }, "the report is from before the boot");
    assert!(c.health().contains("RECOVERING_STRETCH_MODE"));
    c.ok("osd force_recovery_stretch_mode", sure.clone());
    c.ok("osd pg-temp", json!({"pgid": "1.0", "id": ["0", "1"]}));
    c.report_and_wait();
    assert_eq!(c.phase(), Phase::Recovering { survivor }, "osd.3 is only a target");

    c.ok("osd pg-temp", json!({"pgid": "1.0", "id": ["0", "1", "3"]}));
    c.report_and_wait();
    assert_eq!((c.phase(), c.sizes()), (Phase::Healthy, [4, 2]));

    c.mark_down(&[3]);
    c.boot(3);
    c.ok("osd force_healthy_stretch_mode", sure);
    assert_eq!((c.phase(), c.sizes()), (Phase::Healthy, [4, 2]));
}

#[test]
fn the_winner_does_not_depend_on_which_room_reports_first() {
    for (first, second) in [(&A, &B), (&B, &A)] {
        assert_eq!(Cluster::healthy().cut_link(first, second), A, "it has the leader");

        let c = &mut Cluster::healthy();
        refused(c.run("mon set_preferred_room", json!({"name": "far"})), ENOENT, "east and west");
        c.ok("mon set_preferred_room", json!({"name": "west"}));
        assert_eq!(c.run("mon get_preferred_room", json!({})).1, "west\n");
        assert_eq!(c.cut_link(first, second), B, "it is preferred");

        c.ok("mon rm_preferred_room", json!({}));
        A.iter().for_each(|id| c.boot(*id));
        assert_eq!(c.phase(), Phase::Recovering { survivor: c.room("west") });
        assert_eq!(c.cut_link(first, second), B, "it is the survivor");
    }
}

#[test]
fn an_outdated_room_that_returns_first_is_not_the_survivor_until_it_serves() {
    let c = &mut Cluster::healthy();
    c.raise_up_thru(2);
    c.mark_down(&B);
    c.mark_down(&A);
    B.iter().for_each(|id| c.boot(*id));
    assert_eq!(c.phase(), Phase::Degraded { survivor: c.room("east") });

    c.raise_up_thru(2);
    assert_eq!(c.phase(), Phase::Degraded { survivor: c.room("west") });
}

#[test]
fn a_third_room_without_pgs_does_not_stand_for_a_lost_one() {
    let c = &mut Cluster::healthy();
    boot(&mut c.w, 4);
    c.ok("osd crush set", json!({"id": 4, "weight": 1.0, "args": ["room=north", "root=spare"]}));
    c.mark_down(&B);
    assert_eq!(c.phase(), Phase::Degraded { survivor: c.room("east") });
}

#[test]
fn a_room_is_not_lost_while_its_last_osd_is_drained() {
    let c = &mut Cluster::healthy();
    c.mark_down(&[2]);
    c.ok("osd out", json!({"ids": ["3"]}));
    assert_eq!(c.phase(), Phase::Healthy);
}

#[test]
fn an_osd_of_a_lost_room_boots_only_with_a_map_that_shows_the_loss() {
    let c = &mut Cluster::healthy();
    let stored = c.w.epoch();
    c.mark_down(&B);
    c.boot_at(2, stored);
    assert_eq!(c.up(), A);
    c.boot(2);
    assert_eq!(c.up(), [0, 1, 2]);
}

#[test]
fn the_last_host_of_a_room_can_take_the_other_room_down() {
    let c = &mut Cluster::healthy();
    c.mark_down(&[0]);
    assert_eq!(c.cut_link(&B, &[1]), [1]);
}

#[test]
fn the_winner_is_protected_only_while_it_is_heard_and_for_the_longest_grace() {
    let c = &mut Cluster::healthy();
    c.send_beacons(&A);
    c.accuse(&B, &[0], 17);
    assert_eq!(c.up(), [0, 1, 2, 3]);
    c.accuse(&B, &[0], 18);
    assert_eq!(c.up(), [1, 2, 3]);

    c.w.after(3 * SECOND);
    c.accuse(&B, &[1], 6);
    assert_eq!((c.up(), c.phase()), (B.into(), Phase::Degraded { survivor: c.room("west") }));
}

#[test]
fn a_link_between_two_hosts_sets_the_one_in_the_loser_aside_after_3_seconds() {
    for (preferred, loser) in [("east", 2), ("west", 0)] {
        let c = &mut Cluster::healthy();
        c.ok("mon set_preferred_room", json!({"name": preferred}));
        let is_aside = |c: &Cluster| [0, 2].map(|id| c.map().is_aside(OsdId(id)));

        for second in 0..5 {
            assert!(second > 3 || is_aside(c) == [false; 2], "after {second} s");
            c.send_beacons(&c.up());
            for (observer, osd) in [(0, 2), (2, 0)] {
                let findings = Findings(vec![Finding {
                    osd: OsdId(osd),
                    symptom: Symptom::Silent,
                    time: 6 * SECOND,
                    usual: Duration::ZERO,
                    delays_writes: true,
                }]);
                c.w.send(c.osds[observer], findings.into_message(0));
            }
            c.w.after(SECOND);
        }
        assert_eq!(is_aside(c), [0, 2].map(|id| id == loser));
    }
}

#[test]
fn health_names_what_a_crush_edit_has_broken() {
    let c = &mut Cluster::healthy();
    c.edit_crush(|crush| {
        let (rule, east) = (crush.rule_id("rooms").unwrap(), crush.item_id("east").unwrap());
        crush.rules[rule as usize].as_mut().unwrap().steps[0].arg1 = east;
    });
    assert!(c.health().contains("pool 'p': with size 4, the rule 'rooms' leaves a room"));
    assert_eq!(c.phase(), Phase::Healthy, "both rooms run, so no write may be in one alone");

    c.ok("osd crush reweight", json!({"name": "osd.0", "weight": 2.0}));
    assert!(c.health().contains("STRETCH_MODE_BUCKET_WEIGHT_IMBALANCE"));
    c.ok("osd crush add-bucket", json!({"name": "north", "type": "room"}));
    c.ok("osd crush move", json!({"name": "h3", "args": ["room=north"]}));
    assert!(c.health().contains("INCORRECT_NUM_BUCKETS_STRETCH_MODE"));
}
