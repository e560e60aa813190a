//! The balancer together with the service that commits its changes.

use super::*;
use crate::kv;
use crate::osd_service::migrate::HoleSwap;
use crate::osd_service::tests::{World, at};
use crate::pg_stats::tests::active;
use crate::pg_stats::{OsdStat, PgStat};
use crate::placement::{create_or_move, of_machine};
use maps::{AFFINITY_DEFAULT, OSD_NONE, WEIGHT_IN, osd_state};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::json;
use types::OsdId;

const POOL: PoolId = PoolId(1);
const SHARDS: u32 = 4;
const PG_BYTES: u64 = 1000;

struct Cluster {
    w: World,
    balancer: Balancer,
    seconds: u64,
    options: BTreeMap<String, String>,
    /// The bytes of each OSD.
    capacity: u64,
    /// The PGs that have twice the usual bytes.
    grown: BTreeSet<PgId>,
    /// The map by which the data lies.
    backfilled: Rc<OsdMap>,
}

impl Cluster {
    /// Each host has two OSDs of one core.
    fn new(osds: u32, pg_num: u32) -> Self {
        let mut w = World::up(osds);
        let crush = w.osd.edit_crush();
        for osd in 0..osds as i32 {
            let host = of_machine(&format!("h{}", osd / 2));
            create_or_move(crush, osd, 0.01, &format!("osd.{osd}"), &host).unwrap();
        }
        let rule = crush.create_replicated_rule("hosts", "default", "host", None).unwrap();
        let pool = PgPool::new_replicated(3, pg_num, rule as u8, Epoch(1), UTime::default());
        w.osd.edit().pools.insert(POOL, pool);
        w.osd.edit().pool_names.insert(POOL, "p".into());
        w.commit(at(1));
        let backfilled = w.osd.map().clone();
        Self {
            w,
            balancer: Balancer::default(),
            seconds: 1,
            options: BTreeMap::new(),
            capacity: 1 << 40,
            grown: BTreeSet::new(),
            backfilled,
        }
    }

    fn restart(&mut self, osd: u32, cores: u32, version: &str) {
        let metadata = json!({
            "kermes_store_shards": SHARDS.to_string(), "ceph_version": version,
            "kermes_shard_addrs": vec!["a"; cores as usize].join(" "),
        });
        self.w.osd.set_metadata(osd, Some(metadata));
        // A real boot makes a new epoch.
        self.balancer.settled = None;
        self.w.commit(at(self.seconds));
    }

    /// The OSDs on which a PG has data, and those that it is to have.
    fn sets(&self, pg: PgId) -> [Vec<OsdId>; 2] {
        let maps = [&self.backfilled, self.w.osd.map()];
        maps.map(|map| self.w.osd.placements().mapping(map, pg).up_osds().collect())
    }

    fn stats(&self) -> PgStats {
        let mut stats = PgStats::load(&Default::default());
        let stat = |pgid: PgId| {
            let [acting, up] = self.sets(pgid);
            let acting_primary = acting.first().copied();
            let stored_bytes = if self.grown.contains(&pgid) { 2 * PG_BYTES } else { PG_BYTES };
            PgStat { pgid, up, acting, acting_primary, stored_bytes, log_entries: 1, ..active(0) }
        };
        let pgs = Vec::from_iter(self.backfilled.pgs_of_pool(POOL).map(stat));
        for osd in self.backfilled.osds() {
            let used =
                pgs.iter().filter(|pg| pg.acting.contains(&osd)).map(|pg| pg.stored_bytes).sum();
            let (total, available) = (self.capacity, self.capacity - used);
            let space = OsdStat { total, used, available, ..OsdStat::default() };
            let led = pgs.iter().filter(|pg| pg.acting_primary == Some(osd));
            stats.on_report(at(self.seconds), osd, space, led.cloned().collect());
        }
        stats
    }

    /// Lets a minute pass, in which no backfill ends. Returns the balancer's status.
    fn step(&mut self) -> String {
        self.seconds += 60;
        let (now, stats) = (at(self.seconds), self.stats());
        let mon = MonService::load(&self.w.store, "a", now.wall).unwrap().unwrap();
        let config = ConfigService::load(&self.w.store, "a", &self.options);
        self.balancer.last = None;
        for _ in 0..1000 {
            self.balancer.on_tick(now, &mut self.w.osd, &mon, &stats, &config);
            if self.balancer.last.is_some() {
                break;
            }
        }
        let upmaps = |map: &OsdMap| (map.pg_upmap.clone(), map.pg_upmap_items.clone());
        let planned = upmaps(self.w.osd.view());
        self.w.commit(now);
        assert_eq!(upmaps(self.w.osd.map()), planned, "an invalid upmap was dropped");
        self.balancer.last.take().expect("a step has ended").result
    }

    fn settle(&mut self) {
        for _ in 0..50 {
            self.backfilled = self.w.osd.map().clone();
            match &*self.step() {
                NEEDLESS => return,
                status => assert_eq!(status, CREATED),
            }
        }
        panic!("the balancer does not come to rest");
    }

    /// Starts a monitor on the store, and lets it check the upmaps.
    fn elect(&mut self) {
        self.w.osd = OsdService::load(&self.w.store, &Default::default()).unwrap();
        self.w.osd.edit();
        self.w.commit(at(self.seconds));
    }

    /// Stores the next map as a leader of 0.5.0 would, which knows no records of swaps.
    fn store_unchecked(&mut self, mut map: OsdMap) {
        map.epoch = self.w.osd.next_epoch();
        self.w.store.insert(kv::number_key("osdmap/full", map.epoch.0.into()), map.encode());
    }

    /// For each OSD, the PGs that each shard has or is getting.
    fn shards(&self) -> Vec<[u64; SHARDS as usize]> {
        let mut all = vec![[0; SHARDS as usize]; self.backfilled.max_osd() as usize];
        for pg in self.backfilled.pgs_of_pool(POOL) {
            for osd in BTreeSet::from_iter(self.sets(pg).concat()) {
                all[osd.0 as usize][(pg.seed % SHARDS) as usize] += 1;
            }
        }
        all
    }
}

#[test]
fn exchanges_in_flight_fill_no_osd_or_shard_and_resume_with_more_space() {
    let mut c = Cluster::new(8, 128);
    c.settle();
    (0..8).for_each(|osd| c.restart(osd, [4, 1, 3][osd as usize % 3], crate::VERSION));
    // Each OSD has 48 PGs, and is nearly full with 50.
    c.capacity = 58 * PG_BYTES;
    let before = c.shards();
    while c.step() == CREATED {}
    let during = c.shards();
    assert_eq!(during.iter().map(|osd| osd.iter().sum::<u64>()).max(), Some(49));
    c.settle();
    for (before, after) in before.concat().into_iter().zip(c.shards().concat()) {
        assert!(after <= before.max(12), "a shard has grown from {before} to {after} PGs");
    }
    c.capacity *= 2;
    assert_eq!(c.step(), CREATED);
}

#[test]
fn uneven_growth_wakes_the_balancer_unless_the_cluster_is_nearly_empty_or_tiny() {
    for (capacity, pg_num, status) in
        [(100, 64, CREATED), (10_000, 64, NEEDLESS), (100, 32, NEEDLESS)]
    {
        let mut c = Cluster::new(8, pg_num);
        c.capacity = capacity * PG_BYTES;
        c.settle();
        c.grown = c
            .backfilled
            .pgs_of_pool(POOL)
            .filter(|pg| c.sets(*pg)[0].contains(&OsdId(0)))
            .collect();
        assert_eq!(c.step(), status);
    }
}

#[test]
fn a_deleted_pool_leaves_the_list() {
    let c = Cluster::new(8, 64);
    let pools = |ids: &str| {
        let file = BTreeMap::from([("mgr/balancer/pool_ids".to_owned(), ids.to_owned())]);
        Settings::of(&ConfigService::load(&c.w.store, "a", &file), c.w.osd.map()).pools
    };
    assert_eq!((pools("7"), pools("1,7")), (vec![], vec![POOL]));
}

#[test]
fn a_new_pool_does_not_count_as_balanced() {
    let mut c = Cluster::new(8, 64);
    let now = at(c.seconds);
    c.step();
    c.balancer.note(now.wall, now.wall, NEEDLESS, true);
    c.w.osd.edit().pool_max += 1;
    c.w.commit(at(c.seconds));
    let mon = MonService::load(&c.w.store, "a", now.wall).unwrap().unwrap();
    let (stats, config) = (c.stats(), ConfigService::load(&c.w.store, "a", &BTreeMap::new()));
    c.balancer.on_tick(at(c.seconds), &mut c.w.osd, &mon, &stats, &config);
    assert_eq!(c.balancer.last, None);
}

#[test]
fn nothing_moves_during_an_upgrade() {
    let mut c = Cluster::new(8, 64);
    c.restart(3, 4, "ceph version 20.2.4 (kermes 0.4.0) tentacle (stable)");
    assert_eq!(c.step(), UPGRADING);
    assert!(c.w.osd.map().pg_upmap_items.is_empty());
    c.restart(3, 4, crate::VERSION);
    assert_eq!(c.step(), CREATED);
}

#[test]
fn steps_begin_only_within_the_window() {
    let mut c = Cluster::new(6, 8);
    for (values, runs) in [
        ("1347 1348 1 2", true),
        ("0800 1347 0 7", false),
        ("2200 0600 0 7", false),
        ("2200 1400 6 2", true),
        ("1300 0600 7 0", true),
        ("0900 0900 3 3", true),
        ("0000 2400 6 1", false),
        ("0000 2400 2 7", false),
    ] {
        let names = ["begin_time", "end_time", "begin_weekday", "end_weekday"];
        let names = names.map(|name| format!("mgr/balancer/{name}"));
        c.options = names.into_iter().zip(values.split(' ').map(str::to_owned)).collect();
        // Each step is on a Monday at 13:47.
        assert_eq!(c.step() != OUTSIDE_WINDOW, runs, "{values}");
        c.seconds += 7 * 86_400 - 60;
    }
}

#[test]
fn a_shorter_interval_ends_the_current_sleep() {
    let mut c = Cluster::new(6, 8);
    c.options.insert("mgr/balancer/sleep_interval".into(), "3600".into());
    c.step();
    c.options.clear();
    c.step();
}

fn balanced() -> (Cluster, Rc<OsdMap>) {
    let mut c = Cluster::new(8, 64);
    (0..8).for_each(|osd| c.restart(osd, SHARDS, crate::VERSION));
    c.settle();
    let map = c.w.osd.map().clone();
    assert!(map.pg_upmap.keys().any(|pg| map.pg_upmap_items.contains_key(pg)));
    (c, map)
}

#[test]
fn swaps_of_0_5_convert_without_changing_a_mapping() {
    let (mut c, map) = balanced();
    let mut old = OsdMap::clone(&map);
    for pg in std::mem::take(&mut old.pg_upmap).into_keys() {
        let [from, to] = [&old, &map].map(|map| map.pg_to_up_acting(pg).up_primary);
        old.pg_upmap_items.entry(pg).or_default().extend(HoleSwap { from, to }.items());
        assert_eq!(old.pg_to_up_acting(pg), map.pg_to_up_acting(pg));
    }
    c.w.store.retain(|key, _| !key.starts_with(b"swap/"));
    c.store_unchecked(old);
    c.elect();
    let new = c.w.osd.map();
    assert_eq!((&new.pg_upmap, &new.pg_upmap_items), (&map.pg_upmap, &map.pg_upmap_items));
    assert!(!new.pg_upmap.keys().any(|pg| c.w.osd.swaps().is_pinned(new, *pg)));
}

#[test]
fn swaps_that_became_stale_under_a_leader_of_0_5_are_dropped() {
    let (mut c, map) = balanced();
    let mut old = OsdMap::clone(&map);
    old.weight[..4].fill(WEIGHT_IN / 2);
    c.store_unchecked(old);
    c.elect();
    check_placement(&c.w.osd);
    let left = c.w.osd.map().pg_upmap.len();
    assert!(left < map.pg_upmap.len() && left == kv::scan(&c.w.store, "swap").count());
}

#[test]
fn an_operators_upmap_stays_even_if_it_equals_a_swap() {
    let (mut c, map) = balanced();
    for (pg, osds) in &map.pg_upmap {
        let (swaps, next) = c.w.osd.edit_swaps();
        swaps.pin(next, *pg, osds.clone());
    }
    c.w.commit(at(c.seconds));
    c.elect();
    c.w.osd.edit().weight[..4].fill(WEIGHT_IN / 2);
    c.w.commit(at(c.seconds));
    c.settle();
    let up = |map: &OsdMap, pg| map.pg_to_up_acting(pg).up;
    assert!(map.pg_upmap.keys().all(|pg| up(c.w.osd.map(), *pg) == up(&map, *pg)));
}

#[test]
fn swaps_are_recognised_in_a_map_from_the_osds() {
    let (c, map) = balanced();
    let mut found = OsdMap::clone(&map);
    let plain = map.pgs_of_pool(POOL).find(|pg| !map.pg_upmap.contains_key(pg)).unwrap();
    found.pg_upmap.insert(plain, c.w.osd.placements().raw(&map, plain));
    let mut store = kv::KvMap::new();
    kv::apply(&mut store, &crate::quorum::catch_up::store_after_gap(&found, Epoch(1)));
    assert!(kv::scan(&store, "swap").eq(kv::scan(&c.w.store, "swap")));
}

/// Makes a random change that concerns `osd`.
fn disturb(service: &mut OsdService, osd: usize, mut below: impl FnMut(u32) -> u32) {
    let map = service.edit();
    let pool = map.pools.get_mut(&POOL).unwrap();
    match below(8) {
        0 => map.weight[osd] = WEIGHT_IN / 2 * below(3),
        1 => (map.state[osd], map.weight[osd]) = (osd_state::EXISTS, 0),
        2 => (map.state[osd], map.weight[osd]) = (0, 0),
        3 => pool.size = 2 + below(3) as u8,
        4 => {
            let n = 24 + below(48);
            (pool.pg_num, pool.pg_num_target, pool.pg_num_pending) = (n, n, n);
            (pool.pgp_num, pool.pgp_num_target) = (n, n);
        }
        5 => {
            map.primary_affinity.resize(map.state.len(), AFFINITY_DEFAULT);
            map.primary_affinity[osd] = AFFINITY_DEFAULT / 2 * below(2);
        }
        6 => service.edit_crush().set_item_weight(osd as i32, 500 * below(5)).unwrap(),
        _ => {
            let (name, host) = (format!("osd.{osd}"), of_machine(&format!("h{}", below(6))));
            create_or_move(service.edit_crush(), osd as i32, 0.01, &name, &host).unwrap();
        }
    }
}

/// Every PG has as many hosts as CRUSH gives it, and its swap only reorders it.
fn check_placement(service: &OsdService) {
    let (map, placements) = (service.map(), service.placements());
    let host_of = map.failure_domains(&map.pools[&POOL]);
    let mut unswapped = OsdMap::clone(map);
    unswapped.pg_upmap.clear();
    for pg in map.pgs_of_pool(POOL) {
        let osds = BTreeSet::from_iter(placements.wanted(map, pg));
        assert!(!osds.contains(&OSD_NONE), "{pg}");
        assert_eq!(osds, BTreeSet::from_iter(placements.wanted(&unswapped, pg)), "{pg}");
        let hosts = BTreeSet::from_iter(osds.into_iter().map(&host_of));
        assert_eq!(hosts.len(), placements.raw(map, pg).len(), "{pg}");
    }
}

/// `BALANCER_SEEDS` sets the number of clusters.
#[test]
fn rules_hold_and_the_balancer_rests_after_any_change() {
    for seed in 0..std::env::var("BALANCER_SEEDS").map_or(3, |text| text.parse().unwrap()) {
        println!("seed {seed}");
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |end: u32| random.next_u32() % end;
        let osds = 8 + below(6);
        let mut c = Cluster::new(osds, 64);
        (0..osds).for_each(|osd| c.restart(osd, 1 + below(SHARDS), crate::VERSION));
        c.settle();
        for osd in 0..6 {
            disturb(&mut c.w.osd, osd, &mut below);
            c.w.commit(at(c.seconds));
            check_placement(&c.w.osd);
            c.settle();
            check_placement(&c.w.osd);
        }
    }
}
