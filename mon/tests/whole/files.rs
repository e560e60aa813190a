//! The file-system service with model metadata servers, which follow maps and send beacons as `ceph-mds` does.

use crate::world::World;
use maps::fs::{CompatSet, FsMap, Gid, MdsMap, MdsState};
use messenger::auth::Mode;
use messenger::auth::required::Required;
use messenger::messages::mds::{Beacon, HealthItem, MdsMapUpdate, RemoveSnaps};
use messenger::messages::{SubscribeItem, TypedMessage};
use messenger::mon_client::MonEvent;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::enc::Decode;
use types::errno::{EBUSY, EINVAL, EOPNOTSUPP, EPERM};
use types::{EntityAddr, EntityAddrVec, Fsid, Instant, PoolId};

const BEACON_INTERVAL: Duration = Duration::from_secs(4);
const STEP: Duration = Duration::from_millis(250);

/// One run of a daemon.
struct Model {
    peer: usize,
    name: String,
    addrs: EntityAddrVec,
    /// The newest map that it has read.
    map: MdsMap,
    wanted: MdsState,
    seq: u64,
    next_beacon: Instant,
    health: Vec<HealthItem>,
    compat: CompatSet,
    join_fs: String,
    /// It neither reads nor sends, as under SIGSTOP.
    is_paused: bool,
    has_ended: bool,
}

impl Model {
    fn gid(&self) -> Gid {
        1000 + self.peer as Gid
    }

    /// The rank whose journal it believes it may write.
    fn rank(&self) -> Option<i32> {
        self.map.daemons.get(&self.gid())?.held_rank()
    }

    fn beacon(&self) -> Beacon {
        Beacon {
            epoch: self.map.epoch.0.into(),
            fsid: Fsid([9; 16]),
            gid: self.gid(),
            state: self.wanted,
            seq: self.seq,
            name: self.name.clone(),
            compat: self.compat.clone(),
            health: self.health.clone(),
            metadata: [("hostname".to_owned(), "files".to_owned())].into(),
            features: types::features::PACIFIC,
            join_fs: self.join_fs.clone(),
        }
    }

    /// Reads a map, and finishes at once the work of the state that it finds. Returns false if it has to restart.
    fn on_map(&mut self, map: MdsMap) -> bool {
        use MdsState::*;
        if map.epoch <= self.map.epoch {
            return true;
        }
        let before = self.map.daemons.get(&self.gid()).map(|daemon| daemon.state);
        self.map = map;
        let Some(state) = self.map.daemons.get(&self.gid()).map(|daemon| daemon.state) else {
            return before.is_none() && self.map.epoch.0 != u32::MAX;
        };
        assert!(
            state != Stopping || matches!(before, Some(Active | Stopping)),
            "from {before:?} to stopping"
        );
        self.wanted = match state {
            Replay if self.map.ranks.len() > 1 => Resolve,
            Replay | Resolve => Reconnect,
            Reconnect => Rejoin,
            Creating | Starting | Rejoin => Active,
            Stopping => Stopped,
            other => other,
        };
        if self.wanted != state {
            self.next_beacon = Instant::ZERO;
        }
        true
    }
}

/// A monitor with the file system `a`, and every daemon that has ever run.
struct Files {
    world: World,
    admin: usize,
    models: Vec<Model>,
    /// Holders that have been checked, each with the number of its predecessors.
    checked: BTreeSet<(Gid, usize)>,
}

/// The metrics of a cluster that has a file system and a metadata server.
pub fn metrics() -> String {
    mon::exporter::metrics(Files::new(&["x"]).world.monitor().services())
}

impl Files {
    fn new(names: &[&str]) -> Self {
        let auth = mon::AuthConfig { required: Required::nothing(), ..Default::default() };
        let mut world = World::with_auth(0, auth);
        let admin = world.add_client();
        let mut files = Self { world, admin, models: Vec::new(), checked: BTreeSet::new() };
        files.ok(json!({"prefix": "fs volume create", "name": "a"}));
        for name in names {
            files.start(name);
            files.run(STEP);
        }
        files
    }

    fn command(&mut self, command: Value) -> (i32, String) {
        self.world.command(self.admin, &command.to_string())
    }

    fn ok(&mut self, command: Value) -> String {
        let (code, text) = self.command(command);
        assert_eq!(code, 0, "{text}");
        text.trim().to_owned()
    }

    fn set(&mut self, name: &str, value: &str) {
        self.ok(json!({"prefix": "fs set", "fs_name": "a", "var": name, "val": value}));
    }

    fn stat(&mut self) -> String {
        self.ok(json!({"prefix": "mds stat"}))
    }

    fn health(&mut self) -> String {
        self.ok(json!({"prefix": "health", "detail": "detail"}))
    }

    fn map(&self) -> &FsMap {
        self.world.monitor().services().fs.map()
    }

    fn start(&mut self, name: &str) {
        let socket = ([10, 0, 0, 2], 6800 + self.models.len() as u16).into();
        let addrs = EntityAddrVec::one(EntityAddr::msgr2(socket, 7));
        let peer = self.world.add_at(&format!("mds.{name}"), vec![Mode::Crc], addrs.clone());
        self.world.subscribe(peer, "mdsmap", SubscribeItem::default());
        self.models.push(Model {
            peer,
            name: name.to_owned(),
            addrs,
            map: MdsMap::default(),
            wanted: MdsState::Boot,
            seq: 0,
            next_beacon: Instant::ZERO,
            health: Vec::new(),
            compat: CompatSet::of_new_file_system(),
            join_fs: String::new(),
            is_paused: false,
            has_ended: false,
        });
    }

    fn kill(&mut self, index: usize) {
        self.models[index].has_ended = true;
        self.world.kill_peer(self.models[index].peer);
    }

    /// Lets every running daemon read its maps and send a beacon that is due. Returns whether one was sent.
    fn step_daemons(&mut self) -> bool {
        let mut has_sent = false;
        for index in 0..self.models.len() {
            let model = &mut self.models[index];
            if model.is_paused || model.has_ended {
                continue;
            }
            let events = self.world.heard.extract_if(.., |(peer, _)| *peer == model.peer);
            let messages = events.filter_map(|(_, event)| match event {
                MonEvent::Other(message) => MdsMapUpdate::from_message(&message).ok(),
                _ => None,
            });
            let maps: Vec<MdsMap> =
                messages.map(|update| MdsMap::from_slice(&update.map).unwrap()).collect();
            if !maps.into_iter().all(|map| model.on_map(map)) {
                let name = model.name.clone();
                self.kill(index);
                self.start(&name);
            } else if model.next_beacon <= self.world.now.mono
                && self.world.peers[model.peer].mon.is_ready()
            {
                (model.seq, model.next_beacon) =
                    (model.seq + 1, self.world.now.mono + BEACON_INTERVAL);
                self.world.send(model.peer, model.beacon().into_message(0));
                has_sent = true;
            }
            self.check_fencing();
        }
        self.world.run();
        has_sent
    }

    fn run(&mut self, time: Duration) {
        let end = self.world.now.mono + time;
        while self.world.now.mono < end {
            while self.step_daemons() {}
            self.world.after(STEP);
        }
    }

    /// Of all daemons that have ever believed they hold a rank, every one but the newest is blocklisted in the stored
    /// OSDMap that the newest waits for.
    fn check_fencing(&mut self) {
        let mut by_rank = BTreeMap::<i32, Vec<&Model>>::new();
        self.models.iter().filter_map(|model| Some((model.rank()?, model))).for_each(
            |(rank, model)| {
                by_rank.entry(rank).or_default().push(model);
            },
        );
        for holders in by_rank.values_mut().filter(|holders| holders.len() > 1) {
            holders.sort_by_key(|model| model.map.daemons[&model.gid()].incarnation);
            let newest = holders.pop().unwrap();
            let key = (newest.gid(), holders.len());
            if self.checked.insert(key) {
                let stored =
                    mon::osd_service::OsdService::load(&self.world.store, &Default::default())
                        .unwrap();
                let awaited =
                    stored.map_at(newest.map.last_failure_osd_epoch).expect("a stored OSDMap");
                for old in holders {
                    assert!(
                        awaited.is_any_blocklisted(&old.addrs),
                        "{} and {} hold one rank",
                        old.gid(),
                        newest.gid()
                    );
                }
            }
        }
    }
}

#[test]
fn a_daemon_whose_process_has_ended_is_replaced_at_once() {
    let mut files = Files::new(&["x", "y"]);
    assert_eq!(files.stat(), "a:1 {0=x=up:active} 1 up:standby");
    files.kill(0);
    files.run(STEP * 2);
    assert_eq!(files.stat(), "a:1 {0=y=up:active}");
    let metrics = mon::exporter::metrics(files.world.monitor().services());
    assert!(
        metrics.contains(r#"ceph_mds_metadata{ceph_daemon="mds.y",fs_id="1",hostname="files""#),
        "{metrics}"
    );
    files.kill(1);
    files.run(STEP);
    let health = files.health();
    assert!(
        health.starts_with("HEALTH_ERR") && health.contains("no MDS is active for it (rank 0)"),
        "{health}"
    );
}

#[test]
fn a_silent_daemon_keeps_its_rank_until_there_is_a_replacement() {
    let mut files = Files::new(&["x"]);
    files.models[0].is_paused = true;
    files.run(Duration::from_secs(12));
    assert_eq!(files.stat(), "a:1 {0=x=up:active}");
    files.run(Duration::from_secs(6));
    assert_eq!(files.stat(), "a:1 {0=x=up:active(laggy or crashed)}");
    assert!(files.health().contains("MDS_ALL_DOWN"));
    files.start("y");
    files.run(Duration::from_secs(2));
    assert_eq!(files.stat(), "a:1 {0=y=up:active}");
    files.models[0].is_paused = false;
    files.run(Duration::from_secs(1));
    assert_eq!(files.stat(), "a:1 {0=y=up:active} 1 up:standby");
}

#[test]
fn a_daemon_with_newer_features_replaces_an_older_one_but_never_joins_it() {
    let mut files = Files::new(&["old"]);
    files.start("new");
    files.models[1].compat.incompat.insert(12, "quiesce subvolumes".to_owned());
    files.set("max_mds", "2");
    files.run(BEACON_INTERVAL);
    assert_eq!(files.stat(), "a:1 {0=old=up:active} 1 up:standby");
    files.ok(json!({"prefix": "mds ok-to-stop", "ids": ["old"]}));
    files.models[0].is_paused = true;
    files.run(Duration::from_secs(20));
    files.models[0].is_paused = false;
    files.run(BEACON_INTERVAL);
    assert_eq!(files.stat(), "a:1 {0=new=up:active} 1 up:standby");
    assert_eq!(files.map().file_systems[&1].quiesce_members(), [files.models[1].gid()]);
}

#[test]
fn a_file_system_can_refuse_the_standbys_of_another() {
    let mut files = Files::new(&[]);
    files.ok(json!({"prefix": "fs volume create", "name": "b"}));
    files.ok(json!({"prefix": "fs fail", "fs_name": "b"}));
    files.set("refuse_standby_for_another_fs", "true");
    files.start("x");
    files.models[0].join_fs = "b".to_owned();
    files.run(BEACON_INTERVAL);
    assert_eq!(files.stat(), "a:0 b:0 1 up:standby");
    files.set("refuse_standby_for_another_fs", "false");
    files.run(BEACON_INTERVAL);
    assert_eq!(files.stat(), "a:1 b:0 {a:0=x=up:active}");
}

#[test]
fn only_an_offline_file_system_that_refuses_clients_is_renamed() {
    let mut files = Files::new(&["x"]);
    let rename = json!({"prefix": "fs volume rename", "vol_name": "a", "new_vol_name": "b", "yes_i_really_mean_it": true});
    files.set("refuse_client_session", "true");
    assert_eq!(files.command(rename.clone()).0, EPERM);
    files.ok(json!({"prefix": "fs fail", "fs_name": "a"}));
    files.set("refuse_client_session", "false");
    assert_eq!(files.command(rename.clone()).0, EPERM);
    files.set("refuse_client_session", "true");
    files.ok(rename);
    let listed = files.ok(json!({"prefix": "fs ls"}));
    assert_eq!(listed, "name: b, metadata pool: cephfs.b.meta, data pools: [cephfs.b.data ]");
    let tag = json!({"prefix": "osd pool application get", "pool": "cephfs.b.data", "app": "cephfs", "key": "data"});
    assert_eq!(files.ok(tag), "b");
}

#[test]
fn a_new_file_system_gets_all_its_settings_or_is_not_created() {
    let mut files = Files::new(&[]);
    for pool in ["m", "d"] {
        files.ok(json!({"prefix": "osd pool create", "pool": pool}));
    }
    let new = |mask: &str| {
        let set = ["set", "max_xattr_size", "100000", "bal_rank_mask", mask];
        json!({"prefix": "fs new", "fs_name": "b", "metadata": "m", "data": "d", "set": set})
    };
    assert_eq!(files.command(new("0xg")).0, EINVAL);
    assert!(files.map().by_name("b").is_none());
    files.ok(new("0x3"));
    let fs = files.map().by_name("b").unwrap().1;
    assert_eq!((fs.max_xattr_size, fs.bal_rank_mask.as_str()), (100_000, "0x3"));
}

#[test]
fn ranks_follow_max_mds_and_down() {
    let mut files = Files::new(&["x", "y", "z"]);
    for (name, value, stat) in [
        ("max_mds", "2", "a:2 {0=x=up:active,1=y=up:active} 1 up:standby"),
        ("max_mds", "1", "a:1 {0=x=up:active} 2 up:standby"),
        ("allow_standby_replay", "true", "a:1 {0=x=up:active} 1 up:standby-replay 1 up:standby"),
        ("down", "true", "a:0 3 up:standby"),
    ] {
        files.set(name, value);
        files.run(Duration::from_secs(10));
        assert_eq!(files.stat(), stat);
    }
    assert_eq!(files.map().file_systems[&1].stopped, [0, 1].into());
    assert!(!files.health().contains("MDS_"));
}

#[test]
fn a_damaged_rank_waits_for_its_repair_and_reported_problems_are_health_checks() {
    let mut files = Files::new(&["x", "y"]);
    let text = "3 slow requests".to_owned();
    files.models[0].health.push(HealthItem {
        kind: 10,
        severity: 1,
        text,
        details: BTreeMap::new(),
    });
    files.run(BEACON_INTERVAL);
    assert!(
        files
            .health()
            .contains("MDS_SLOW_REQUEST: 1 MDSs report slow requests\n    mds.x(mds.0): 3 slow")
    );
    files.models[0].wanted = MdsState::Damaged;
    files.run(BEACON_INTERVAL * 2);
    assert_eq!(files.stat(), "a:0/1 2 up:standby, 1 damaged");
    assert!(files.health().contains("[ERR] MDS_DAMAGE"));
    files.ok(json!({"prefix": "mds repaired", "role": "a:0"}));
    files.run(STEP);
    assert_eq!(files.stat(), "a:1 {0=y=up:active} 1 up:standby");
}

#[test]
fn the_pools_of_a_file_system_are_protected() {
    let mut files = Files::new(&["x"]);
    files.ok(json!({"prefix": "config set", "who": "mon", "name": "mon_allow_pool_delete", "value": "true"}));
    files.ok(json!({"prefix": "osd pool create", "pool": "other"}));
    let data = "cephfs.a.data";
    for (command, code) in [
        (
            json!({"prefix": "osd pool rm", "pool": data, "pool2": data, "yes_i_really_really_mean_it": true}),
            EBUSY,
        ),
        (
            json!({"prefix": "osd pool application disable", "pool": data, "app": "cephfs", "yes_i_really_mean_it": true}),
            EBUSY,
        ),
        (json!({"prefix": "osd pool mksnap", "pool": data, "snap": "s"}), EOPNOTSUPP),
        (json!({"prefix": "fs new", "fs_name": "b", "metadata": "other", "data": data}), EINVAL),
        (json!({"prefix": "fs new", "fs_name": "b", "metadata": "other", "data": "other"}), EINVAL),
        (json!({"prefix": "fs rm_data_pool", "fs_name": "a", "pool": data}), EINVAL),
        (json!({"prefix": "fs rm", "fs_name": "a", "yes_i_really_mean_it": true}), EINVAL),
        (json!({"prefix": "mds ok-to-stop", "ids": ["x"]}), EBUSY),
        (json!({"prefix": "fs volume rm", "vol_name": "a"}), EPERM),
    ] {
        assert_eq!(files.command(command.clone()).0, code, "{command}");
    }
    files.ok(json!({"prefix": "fs volume rm", "vol_name": "a", "yes-i-really-mean-it": "--yes-i-really-mean-it"}));
    let osd_map = files.world.monitor().services().osd.map();
    assert!(osd_map.pools.len() == 1 && osd_map.is_any_blocklisted(&files.models[0].addrs));
}

#[test]
fn only_the_pools_of_file_systems_lose_snapshots_to_a_daemon() {
    let mut files = Files::new(&["x"]);
    files.ok(json!({"prefix": "osd pool create", "pool": "images"}));
    let snaps = [(2, vec![7, 8, u64::MAX]), (3, vec![7]), (99, vec![7])].into();
    files.world.send(files.models[0].peer, RemoveSnaps { snaps }.into_message(0));
    files.world.run();
    let map = files.world.monitor().services().osd.map();
    assert_eq!(map.removed_snaps_queue, [(PoolId(2), [(7, 2)].into_iter().collect())].into());
    assert_eq!(map.pools[&PoolId(2)].snap_seq, 8);
}

#[test]
fn a_pool_passes_to_another_file_system_without_its_snapshot_ids_and_files() {
    let mut files = Files::new(&["x"]);
    files.ok(json!({"prefix": "fs volume create", "name": "b"}));
    let change = |files: &mut Files, verb: &str, fs: &str, pool: &str| {
        let prefix = format!("fs {verb}_data_pool");
        files.command(json!({"prefix": prefix, "fs_name": fs, "pool": pool})).0
    };
    for pool in ["trimming", "with-files"] {
        files.ok(json!({"prefix": "osd pool create", "pool": pool}));
        assert_eq!(change(&mut files, "add", "a", pool), 0);
    }
    // The daemon of `a` also names the data pool of `b`.
    let snaps = [(4, vec![2]), (5, vec![2])].into();
    files.world.send(files.models[0].peer, RemoveSnaps { snaps }.into_message(0));
    files.world.run();
    let queues = &files.world.monitor().services().osd.map().removed_snaps_queue;
    assert_eq!(Vec::from_iter(queues.keys()), [&PoolId(5)]);

    // A pool whose PGs have not reported counts as having objects.
    for (pool, result) in [("trimming", EBUSY), ("with-files", EINVAL)] {
        assert_eq!(change(&mut files, "rm", "a", pool), 0);
        assert_eq!(change(&mut files, "add", "b", pool), result, "{pool}");
    }
    assert_eq!(change(&mut files, "add", "a", "with-files"), 0);
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("FILES_SEEDS").map_or(default, |count| count.parse().unwrap())
}

/// Daemons die and hang, an operator changes settings, and the monitor crashes with entries unwritten.
/// `FILES_SEEDS=1000` is the long form.
#[test]
fn no_rank_has_two_holders_unless_the_first_is_blocklisted() {
    for seed in seeds(6) {
        println!("seed {seed}");
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut files = Files::new(&["w", "x", "y", "z"]);
        for _ in 0..40 {
            inject_fault(&mut files, &mut |bound| rng.next_u32() as usize % bound);
            match rng.next_u32() % 4 {
                0 => files.run(Duration::from_secs(17)),
                1 => files.run(STEP),
                _ => drop(files.step_daemons()),
            }
        }
        files.world.slow_disk = false;
        files.world.write_all();
        files.models.iter_mut().for_each(|model| model.is_paused = false);
        files.run(Duration::from_secs(30));
        files.set("max_mds", "2");
        files.run(Duration::from_secs(30));
        let fs = &files.map().file_systems[&1];
        assert!(fs.is_settled() && fs.ranks.len() == 2, "{}", files.map().print());
    }
}

fn inject_fault(files: &mut Files, random: &mut impl FnMut(usize) -> usize) {
    let running: Vec<usize> =
        (0..files.models.len()).filter(|index| !files.models[*index].has_ended).collect();
    let index = running[random(running.len())];
    let name = files.models[index].name.clone();
    let set = |name: &str, value: String| json!({"prefix": "fs set", "fs_name": "a", "var": name, "val": value});
    let command = match random(10) {
        0 => set("max_mds", (1 + random(3)).to_string()),
        1 => set("allow_standby_replay", random(2).to_string()),
        2 => json!({"prefix": "mds fail", "role_or_gid": name}),
        3 => json!({"prefix": "fs fail", "fs_name": "a"}),
        4 | 5 => return files.models[index].is_paused ^= true,
        6 => {
            files.kill(index);
            files.world.run();
            return files.start(&name);
        }
        7 => return files.world.slow_disk = true,
        8 => {
            if random(2) == 0 && !files.world.unwritten.is_empty() {
                files.world.write_one();
            }
            files.world.crash_monitor();
            files.world.slow_disk = false;
            return files.world.start_monitor();
        }
        _ => {
            files.world.slow_disk = false;
            return files.world.write_all();
        }
    };
    files.world.ask(files.admin, &command.to_string());
}

#[test]
fn mutated_beacons_cause_no_panic_and_leave_a_readable_map() {
    for seed in seeds(2) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut random = |bound: usize| rng.next_u32() as usize % bound;
        let mut files = Files::new(&["x", "y", "z"]);
        for _ in 0..300 {
            let running = files.models.iter().filter(|model| !model.has_ended);
            let model = running.cycle().nth(random(3)).unwrap();
            let (peer, mut message) = (model.peer, model.beacon().into_message(0));
            let mut front = message.front.to_vec();
            // The GID, the state and the sequence number are among the first 60 bytes.
            let at = [random(60), 42, random(front.len())][random(3)];
            front[at] = [0, 15, 0xff, random(256) as u8][random(4)];
            front.truncate(front.len() - random(30) / 29 * random(front.len()));
            message.front = front.into();
            if files.world.peers[peer].mon.is_ready() {
                files.world.send(peer, message);
            }
            files.run(STEP);
            let fs = &files.map().file_systems[&1];
            let holders = fs.daemons.values().filter(|daemon| daemon.state.holds_rank());
            assert_eq!(holders.count(), fs.holders().len(), "{}", files.map().print());
            if !fs.damaged.is_empty() {
                files.ok(json!({"prefix": "mds repaired", "role": "a:0"}));
            }
        }
        files.world.crash_monitor();
        files.world.start_monitor();
    }
}

#[test]
fn a_recovered_monitor_repeats_no_epoch_and_fences_every_daemon() {
    let mut files = Files::new(&["x", "y"]);
    files.run(Duration::from_secs(5));
    let backup = files.world.store.clone();
    files.ok(json!({"prefix": "mds fail", "role_or_gid": "a:0"}));
    files.run(Duration::from_secs(10));
    let (seen, earlier) = (files.map().epoch, files.models.len());
    files.world.crash_monitor();
    let (changes, _) = mon::quorum::alone(&backup, "a", files.world.now.wall).unwrap();
    files.world.store = backup;
    crate::world::apply(&mut files.world.store, &changes);
    files.world.start_monitor();
    // The checks of each step assume monitors that forget nothing.
    files.world.after(Duration::from_secs(2));
    let osd_map = files.world.monitor().services().osd.map().clone();
    let holder = files.models.iter().find(|model| !model.has_ended && model.rank().is_some());
    assert!(osd_map.is_any_blocklisted(&holder.unwrap().addrs));
    files.run(Duration::from_secs(20));
    let holder = files.map().file_systems[&1].holders()[&0];
    assert!(holder.state == MdsState::Active && holder.incarnation > seen);
    assert!(holder.gid >= 1000 + files.models[earlier].peer as Gid);
}
