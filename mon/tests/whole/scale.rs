//! The leader's work at two sizes of a cluster, as counts.

use crate::guards::{boot, report, send_boot};
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::SubscribeItem;
use messenger::messages::pool::pool_op;
use messenger::mon_client::MonEvent;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::time::Duration;
use types::PoolId;
use types::node::Node;

const POOL: PoolId = PoolId(1);
const PGS_PER_OSD: u32 = 16;

/// A cluster of running OSDs with one pool of 2+1. The administrator is the peer after the OSDs.
struct Cluster {
    w: World,
    admin: usize,
}

impl Cluster {
    fn new(osds: u32) -> Self {
        let mut w = World::new(osds);
        for id in 0..osds {
            let peer = w.add_as(&format!("osd.{id}"), vec![Mode::Crc]);
            send_boot(&mut w, peer, id);
        }
        let mut cluster = Self { admin: w.add_client(), w };
        let profile = ["k=2", "m=1", "crush-failure-domain=osd"];
        cluster
            .ok(json!({"prefix": "osd erasure-code-profile set", "name": "e", "profile": profile}));
        cluster.ok(json!({
            "prefix": "osd pool create", "pool": "p", "pg_num": osds * PGS_PER_OSD,
            "pool_type": "erasure", "erasure_code_profile": "e",
        }));
        cluster
    }

    fn ok(&mut self, command: Value) -> String {
        let (code, text) = self.w.command(self.admin, &command.to_string());
        assert_eq!(code, 0, "{command}: {text}");
        text
    }

    /// How often CRUSH runs for a command: in all, and in its busiest turn.
    fn crush_runs(&mut self, command: Value) -> (u64, u64) {
        self.w.crush_runs_per_turn.clear();
        self.w.command(self.admin, &command.to_string());
        let turns = self.w.crush_runs_per_turn.iter().copied();
        (turns.clone().sum(), turns.max().unwrap())
    }
}

#[test]
fn crush_runs_only_for_the_pgs_that_may_have_moved_and_a_few_at_a_time() {
    for osds in [8, 80] {
        let (mut cluster, pgs) = (Cluster::new(osds), u64::from(osds * PGS_PER_OSD));
        let stop = json!({"prefix": "osd ok-to-stop", "ids": ["0"]});
        let (all, busiest) = cluster.crush_runs(stop.clone());
        assert!(all == pgs && busiest < 700, "{osds} OSDs: {all}, {busiest}");
        for command in [stop, json!({"prefix": "osd safe-to-destroy", "ids": ["all"]})] {
            assert_eq!(cluster.crush_runs(command).0, 0);
        }
        for prefix in ["osd out", "osd in"] {
            let (all, _) = cluster.crush_runs(json!({"prefix": prefix, "ids": ["1"]}));
            assert!((24..96).contains(&all), "{prefix} with {osds} OSDs: {all}");
        }

        let before = cluster.w.monitor().services().osd.map().clone();
        let reweight = json!({"prefix": "osd crush reweight", "name": "osd.2", "weight": 9.0});
        let (all, busiest) = cluster.crush_runs(reweight);
        assert!(all == pgs && busiest < 700, "{osds} OSDs: {all}, {busiest}");
        let after = cluster.w.monitor().services().osd.map();
        assert_eq!(after.epoch, before.epoch.next());
        assert!(!after.pg_temp.is_empty());
        for pg in after.pgs_of_pool(POOL) {
            assert_eq!(after.pg_to_up_acting(pg).acting, before.pg_to_up_acting(pg).acting);
        }
    }
}

#[test]
fn a_list_of_pgs_takes_turns_in_proportion_to_its_length() {
    let turns = [3, 30].map(|osds| {
        let (mut cluster, pgs) = (Cluster::new(osds), (osds * PGS_PER_OSD) as usize);
        let table = cluster.ok(json!({"prefix": "pg ls"}));
        assert_eq!(table.lines().count(), 1 + pgs);
        let compact = cluster.ok(json!({"prefix": "pg dump", "format": "json"}));
        cluster.w.unfinished_turns = 0;
        let indented = cluster.ok(json!({"prefix": "pg dump", "format": "json-pretty"}));
        let dump: Value = serde_json::from_str(&compact).unwrap();
        assert_eq!(dump["pg_map"]["pg_stats"].as_array().unwrap().len(), pgs);
        assert!(indented == maps::json::pretty(&dump) + "\n");
        let json_turns = std::mem::take(&mut cluster.w.unfinished_turns);
        let xml = cluster.ok(json!({"prefix": "pg ls", "format": "xml"}));
        assert_eq!(xml.matches("<pg_stat>").count(), pgs);
        [json_turns, cluster.w.unfinished_turns]
    });
    assert!((0..2).all(|format| turns[1][format] >= turns[0][format] + 8), "{turns:?}");
}

#[test]
fn a_snapshot_each_second_leaves_the_store_the_map_and_the_work_constant() {
    const KEPT: usize = 10;
    let (mut w, mut live) = (World::new(1), VecDeque::new());
    let (admin, osd) = (w.add_client(), boot(&mut w, 0));
    for command in [
        json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}),
        json!({"prefix": "config set", "who": "mon", "name": "mon_min_osdmap_epochs", "value": "8"}),
    ] {
        assert_eq!(w.command(admin, &command.to_string()).0, 0);
    }
    let sizes = [40, 360].map(|seconds| {
        let mut largest = [0; 4];
        for _ in 0..seconds {
            w.allocations_per_turn = vec![0];
            w.pool_op(admin, POOL, pool_op::CREATE_UNMANAGED_SNAP, Ok(0));
            w.run();
            live.push_back(w.monitor().services().osd.map().pools[&POOL].snap_seq);
            if live.len() > KEPT {
                w.pool_op(
                    admin,
                    POOL,
                    pool_op::DELETE_UNMANAGED_SNAP,
                    Ok(live.pop_front().unwrap()),
                );
                w.run();
            }
            let queue = w.monitor().services().osd.map().removed_snaps_queue.get(&POOL).cloned();
            report(&mut w, &[osd], |stat| stat.purged = queue.unwrap_or_default());
            w.after(Duration::from_secs(1));
            let bytes = w.store.iter().map(|(key, value)| key.len() + value.len()).sum();
            let work = w.allocations_per_turn.iter().sum::<u64>() as usize;
            let now = [w.store.len(), bytes, w.monitor().services().osd.full().len(), work];
            largest = std::array::from_fn(|at| largest[at].max(now[at]));
        }
        largest
    });
    assert!((0..4).all(|at| sizes[1][at] * 4 <= sizes[0][at] * 5), "{sizes:?}");
    assert_eq!(w.crush_runs_per_turn.iter().sum::<u64>(), 1);
}

#[test]
fn a_large_configuration_reaches_many_sessions_over_several_turns() {
    let turns = [3, 30].map(|sessions| {
        let mut w = World::new(1);
        let peers: Vec<usize> =
            (0..sessions).map(|_| w.add_as("client.admin", vec![Mode::Crc])).collect();
        let set = |at: u32| {
            let name = format!("mgr/test/{at}");
            json!({"prefix": "config set", "who": "client", "name": name, "value": "1", "force": true})
        };
        for at in 0..800 {
            w.ask(peers[0], &set(at).to_string());
        }
        w.run();
        for peer in &peers {
            w.subscribe(*peer, "config", SubscribeItem { start: 0, once: false });
        }
        w.heard.clear();
        w.unfinished_turns = 0;
        assert_eq!(w.command(peers[0], &set(800).to_string()).0, 0);
        let configs = w.heard.iter().filter(|(_, event)| matches!(event, MonEvent::Config { .. }));
        assert_eq!(configs.count(), sessions);
        w.unfinished_turns
    });
    assert!(turns[1] >= turns[0] + 2, "{turns:?}");
}

#[test]
fn the_longest_turn_is_shown() {
    let mut w = World::new(1);
    let monitor = w.monitor.as_mut().unwrap();
    [7, 3].into_iter().for_each(|ms| monitor.on_turn_measured(Duration::from_millis(ms)));
    let counters: Value = serde_json::from_str(&monitor.local_command(w.now, "perf dump")).unwrap();
    assert_eq!(counters["turns"]["longest_us"], 7000);
    let metrics = mon::exporter::metrics(monitor.services());
    assert!(metrics.contains("kermes_mon_longest_turn_seconds 0.007\n"));
}

#[test]
fn a_burst_of_requests_takes_several_turns_and_one_epoch() {
    let mut w = World::new(100);
    let (admin, before) = (w.add_client(), w.epoch());
    let read: fn(u32) -> Value = |_| json!({"prefix": "osd stat"});
    let write: fn(u32) -> Value = |id| json!({"prefix": "osd in", "ids": [id.to_string()]});
    for command in [read, write] {
        w.unfinished_turns = 0;
        let ids: Vec<_> = (0..100).map(|id| w.ask(admin, &command(id).to_string())).collect();
        w.run();
        assert!(ids.into_iter().all(|id| w.position_of_answer(admin, id).is_some()));
        assert!(w.unfinished_turns > 0);
    }
    assert_eq!(w.epoch(), before.next());
}
