mod usable_space;

use super::pool::items_between;
use super::*;
use crate::budget::{Budget, Job};
use crate::osd_service::cores::Layout;
use maps::{PgPool, osd_state};
use types::{Epoch, Fsid, UTime};

/// OSDs in hosts of four in racks of four hosts, with weights; copies in different hosts.
fn map(weights: impl ExactSizeIterator<Item = f64>) -> OsdMap {
    map_on_hosts(weights, |osd| osd / 4)
}

fn map_on_hosts(
    weights: impl ExactSizeIterator<Item = f64>,
    host_of: impl Fn(u32) -> u32,
) -> OsdMap {
    let mut map = OsdMap::new(Fsid::default(), UTime::default());
    let count = weights.len() as u32;
    map.set_max_osd(count);
    let mut crush = crush::CrushMap::with_default_root();
    for (osd, weight) in (0..count).zip(weights) {
        map.state[osd as usize] = osd_state::EXISTS | osd_state::UP;
        map.weight[osd as usize] = maps::osd_map::WEIGHT_IN;
        let at = [
            ("root", "default".into()),
            ("rack", format!("r{}", host_of(osd) / 4)),
            ("host", format!("h{}", host_of(osd))),
        ];
        let at = at.map(|(kind, name)| (kind.to_owned(), name)).into();
        let name = format!("osd.{osd}");
        crate::placement::create_or_move(&mut crush, osd as i32, weight, &name, &at).unwrap();
    }
    crush.create_replicated_rule("hosts", "default", "host", None).unwrap();
    crush.create_replicated_rule("racks", "default", "rack", None).unwrap();
    map.crush = crush;
    map
}

fn add_pool(map: &mut OsdMap, id: i64, pg_num: u32, size: u8, rule: u8) {
    let pool = PgPool::new_replicated(size, pg_num, rule, Epoch(1), UTime::default());
    map.pools.insert(PoolId(id), pool);
}

/// The only `pg_upmap` that a runner takes for an operator's.
const PINNED: [i32; 3] = [4, 8, 12];

/// Takes steps on a map whose hierarchy and pools stay as they are.
struct Runner {
    placements: Placements,
    swaps: Swaps,
    cores: Cores,
    usage: Usage,
    empty: BTreeSet<PoolId>,
    /// The turns of the last step.
    turns: usize,
    /// The most work that any turn was charged.
    longest_turn: Duration,
    /// The replicas that all steps have moved.
    moved: usize,
}

impl Runner {
    /// OSDs have eight store shards, and these core counts in turn.
    fn new(map: &OsdMap, cores: &[u16]) -> Self {
        let layouts = cores.iter().map(|cores| Layout { shards: 8, cores: *cores });
        let cores = Cores::new(layouts.cycle().take(map.max_osd() as usize));
        let placements = Placements::new(&Budget::default(), map);
        let mut swaps = Swaps::default();
        let unpinned = map.pg_upmap.iter().filter(|(_, osds)| **osds != PINNED);
        let swap = |osds: &Vec<i32>| Exceptions { swap: Some(osds.clone()), items: Vec::new() };
        let mut blank = OsdMap::new(Fsid::default(), UTime::default());
        swaps.set(&mut blank, unpinned.map(|(pg, osds)| (*pg, swap(osds))));
        Self {
            swaps,
            placements,
            cores,
            empty: BTreeSet::new(),
            usage: Usage::default(),
            turns: 0,
            longest_turn: Duration::ZERO,
            moved: 0,
        }
    }

    /// Returns whether the step has changed anything.
    fn step(&mut self, map: &mut OsdMap, limits: Limits) -> bool {
        let step = Step {
            map: Rc::new(map.clone()),
            placements: self.placements.clone(),
            swaps: self.swaps.clone(),
            cores: self.cores.clone(),
            usage: self.usage.clone(),
            pools: map.pools.keys().copied().collect(),
            empty: self.empty.clone(),
            limits,
        };
        let mut job = Job::new(self.placements.budget(), step.plan());
        let take_turn = |turn| {
            self.placements.budget().renew();
            let changes = job.advance();
            self.longest_turn = self.longest_turn.max(self.placements.budget().spent());
            Some((turn, changes?))
        };
        let changes;
        (self.turns, changes) = (1..10_000).find_map(take_turn).unwrap();
        let mut moved = 0;
        for (pg, exceptions) in &changes {
            let before = self.placements.wanted(map, *pg);
            self.swaps.set(map, [(*pg, exceptions.clone())]);
            let raw = self.placements.raw(map, *pg);
            assert!(
                exceptions.items.iter().all(|(from, to)| raw.contains(from) && !raw.contains(to))
            );
            moved +=
                self.placements.wanted(map, *pg).iter().filter(|osd| !before.contains(osd)).count();
        }
        assert!(moved <= limits.moves || !self.empty.is_empty());
        assert!(changes.len() <= limits.moves.saturating_mul(1 + PEERINGS_PER_MOVE));
        self.moved += moved;
        !changes.is_empty()
    }

    /// Takes steps until there is nothing to do, and returns how many.
    fn settle(&mut self, map: &mut OsdMap, limits: Limits) -> usize {
        (0..200).find(|_| !self.step(map, limits)).expect("the balancer comes to rest")
    }

    /// Counts on each core the first `positions` of all PGs: 1 for primaries.
    fn loads(&self, map: &OsdMap, positions: usize) -> Vec<u32> {
        let mut loads = vec![0; self.cores.count()];
        for pg in map.pools.keys().flat_map(|id| map.pgs_of_pool(*id)) {
            for osd in &self.placements.mapping(map, pg).up[..positions] {
                loads[self.cores.serving(*osd, map.shard_root_of(pg)).unwrap()] += 1;
            }
        }
        loads
    }
}

fn settle(map: &mut OsdMap, limits: Limits) -> usize {
    Runner::new(map, &[1]).settle(map, limits)
}

fn range(loads: &[u32]) -> [u32; 2] {
    [*loads.iter().min().unwrap(), *loads.iter().max().unwrap()]
}

fn cluster(osds: u32, pg_num: u32) -> OsdMap {
    let mut map = map((0..osds).map(|_| 1.0));
    add_pool(&mut map, 1, pg_num, 3, 0);
    map
}

const USUAL: Limits = Limits { moves: 10, deviation: 1.0 };
const ALL: Limits = Limits { moves: usize::MAX, deviation: 1.0 };

/// PGs on each OSD. Members of a PG have to be in different buckets of `per` OSDs.
fn counts(map: &OsdMap, pool: Option<i64>, per: i32) -> BTreeMap<i32, u32> {
    let mut out: BTreeMap<i32, u32> = map.osds().map(|osd| (osd.0 as i32, 0)).collect();
    for id in map.pools.keys().filter(|id| pool.is_none_or(|pool| pool == id.0)) {
        for pg in map.pgs_of_pool(*id) {
            let up = map.pg_to_up_acting(pg).up;
            let domains: BTreeSet<i32> = up.iter().map(|osd| osd / per).collect();
            assert_eq!((up.len(), domains.len()), (map.pools[id].size as usize, up.len()), "{pg}");
            up.iter().for_each(|osd| *out.get_mut(osd).unwrap() += 1);
        }
    }
    out
}

fn spread(counts: &BTreeMap<i32, u32>) -> u32 {
    counts.values().max().unwrap() - counts.values().min().unwrap()
}

#[test]
fn hundreds_of_osds_have_the_same_number_of_pgs_within_one() {
    let mut map = map((0..320).map(|_| 1.0));
    add_pool(&mut map, 1, 4096, 3, 1);
    assert!(spread(&counts(&map, None, 16)) > 20);
    settle(&mut map, ALL);
    assert!(spread(&counts(&map, None, 16)) <= 1, "{:?}", counts(&map, None, 16));
}

#[test]
fn small_steps_come_to_the_same() {
    let mut map = map((0..16).map(|_| 1.0));
    add_pool(&mut map, 1, 128, 3, 0);
    let steps = settle(&mut map, Limits { moves: 10, deviation: 1.0 });
    assert!(steps > 2, "{steps}");
    assert!(spread(&counts(&map, None, 4)) <= 1);
}

#[test]
fn many_pools_are_even_together_and_each_by_itself() {
    let mut map = map((0..32).map(|_| 1.0));
    for id in 1..=12 {
        add_pool(&mut map, id, 32, 3, 0);
    }
    settle(&mut map, ALL);
    for id in 1..=12 {
        assert!(spread(&counts(&map, Some(id), 4)) <= 1, "pool {id}");
    }
    assert!(spread(&counts(&map, None, 4)) <= 1, "{:?}", counts(&map, None, 4));
}

#[test]
fn shares_follow_weights_and_osds_that_are_out_get_nothing() {
    // Every other host has half the weight.
    let mut map = map((0..64).map(|osd| if osd / 4 % 2 == 0 { 2.0 } else { 1.0 }));
    add_pool(&mut map, 1, 1024, 3, 0);
    map.weight[5] = 0;
    settle(&mut map, ALL);
    let counts = counts(&map, None, 4);
    assert_eq!(counts[&5], 0);
    let unit = 3072.0 / (32.0 * 2.0 + 31.0);
    for (osd, count) in counts.iter().filter(|(osd, _)| **osd != 5) {
        let share = if osd / 4 % 2 == 0 { 2.0 * unit } else { unit };
        assert!((*count as f64 - share).abs() < 1.0, "osd.{osd} has {count} for {share}");
    }
}

/// The most PGs per unit of weight on any OSD.
fn fullest(map: &OsdMap, weights: &[f64]) -> f64 {
    let fills = counts(map, None, 4).into_values().zip(weights).map(|(pgs, w)| f64::from(pgs) / w);
    fills.fold(0.0, f64::max)
}

#[test]
fn a_light_host_that_has_every_pg_shares_them_by_weight() {
    let weights = [[4.0, 1.0, 4.0, 1.0], [4.0; 4], [4.0; 4]].concat();
    for id in 1..=6 {
        let mut map = map(weights.iter().copied());
        add_pool(&mut map, id, 256, 3, 0);
        settle(&mut map, ALL);
        assert!(fullest(&map, &weights) <= 26.0, "{:?}", counts(&map, None, 4));
    }
}

#[test]
fn no_step_makes_the_fullest_osd_of_a_pool_fuller() {
    use rand_chacha::rand_core::{Rng, SeedableRng};
    for seed in 0..12 {
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(seed);
        let disks = (0..4 * (3 + seed % 3)).map(|_| random.next_u32() as usize % 4);
        let weights = Vec::from_iter(disks.map(|disk| [0.5, 1.0, 4.0, 16.0][disk]));
        let mut map = map(weights.iter().copied());
        add_pool(&mut map, 1, 64, 3, 0);
        let (mut runner, mut before) = (Runner::new(&map, &[1]), fullest(&map, &weights));
        while runner.step(&mut map, USUAL) {
            let after = fullest(&map, &weights);
            assert!(after <= before, "seed {seed}: from {before} to {after}");
            before = after;
        }
    }
}

#[test]
fn exceptions_that_do_nothing_go() {
    let mut map = map((0..32).map(|_| 1.0));
    add_pool(&mut map, 1, 64, 2, 0);
    settle(&mut map, ALL);
    let before = map.pg_upmap_items.clone();
    let pg = |seed| PgId { pool: PoolId(1), seed };
    let plain = (0..64).map(pg).find(|pg| !before.contains_key(pg)).unwrap();
    let up = map.pg_to_up_acting(plain).up;
    let stranger = (0..32).find(|osd| !up.contains(osd)).unwrap();
    map.pg_upmap_items.insert(plain, vec![(stranger, stranger + 1)]);
    assert_eq!(settle(&mut map, ALL), 1);
    assert_eq!(map.pg_upmap_items, before);
}

#[test]
fn what_is_even_enough_stays() {
    let mut map = map((0..16).map(|_| 1.0));
    add_pool(&mut map, 1, 128, 3, 0);
    let most = spread(&counts(&map, None, 4)) as f64;
    assert_eq!(settle(&mut map, Limits { moves: 10, deviation: most }), 0);
    assert!(settle(&mut map, Limits { moves: 10, deviation: 3.0 }) > 0);
    let even = |count: &u32| (*count as f64 - 24.0).abs() < 3.0;
    assert!(counts(&map, None, 4).values().all(even));
}

#[test]
fn no_item_enters_a_host_that_another_leaves() {
    let mut map = cluster(16, 256);
    Runner::new(&map, &[8]).settle(&mut map, USUAL);
    for items in map.pg_upmap_items.values() {
        assert!(
            items.iter().all(|a| items.iter().all(|b| a == b || a.0 / 4 != b.1 / 4)),
            "{items:?}"
        );
    }
}

#[test]
fn members_change_in_an_order_in_which_all_count() {
    assert_eq!(items_between(&[1, 2, 3], &[4, 1, 3]), Some(vec![(1, 4), (2, 1)]));
    assert_eq!(items_between(&[1, 2, 3], &[2, 4, 3]), Some(vec![(2, 4), (1, 2)]));
    assert_eq!(items_between(&[1, 2], &[2, 1]), None);
    assert_eq!(items_between(&[1, 2], &[1, 2]), Some(vec![]));
}

#[test]
fn cores_become_even_and_no_step_disturbs_the_space() {
    let mut map = cluster(12, 512);
    settle(&mut map, ALL);
    let mut runner = Runner::new(&map, &[8]);
    assert!(range(&runner.loads(&map, 1))[1] > 9);
    while runner.step(&mut map, USUAL) {
        assert!(runner.loads(&map, 3).chunks(8).all(|osd| osd.iter().sum::<u32>() == 128));
        assert!(runner.moved < 3 * 512 / 8);
    }
    assert_eq!(spread(&counts(&map, None, 4)), 0);
    assert_eq!([3, 1].map(|positions| range(&runner.loads(&map, positions))), [[16, 16], [5, 6]]);
}

#[test]
fn an_empty_pool_is_balanced_in_a_few_steps() {
    let mut map = cluster(24, 1024);
    let mut runner = Runner::new(&map, &[8]);
    runner.empty.insert(PoolId(1));
    assert!(runner.settle(&mut map, USUAL) <= 3);
    assert_eq!(range(&runner.loads(&map, 1)), [5, 6]);
}

#[test]
fn osds_with_fewer_cores_keep_their_data_and_lead_less() {
    let mut map = cluster(16, 512);
    let mut runner = Runner::new(&map, &[8, 4, 3, 1]);
    runner.settle(&mut map, ALL);
    assert_eq!(spread(&counts(&map, None, 4)), 0);
    let replicas = runner.loads(&map, 3);
    for osd in 0..16 {
        let [least, most] = range(&replicas[runner.cores.of_osd(osd)]);
        assert!(most - least <= 2, "{replicas:?}");
    }
    assert_eq!(range(&runner.loads(&map, 1)), [8, 8]);
}

#[test]
fn small_pools_are_even_on_the_cores_together() {
    let mut map = cluster(16, 32);
    (2..=16).for_each(|id| add_pool(&mut map, id, 32, 3, 0));
    let mut runner = Runner::new(&map, &[8]);
    runner.settle(&mut map, ALL);
    let [replicas, primaries] = [3, 1].map(|positions| range(&runner.loads(&map, positions))[1]);
    assert!(replicas <= 13 && primaries <= 5, "{replicas} {primaries}");
}

#[test]
fn affinity_pinned_pgs_and_nearly_full_osds_are_respected() {
    let mut map = cluster(16, 256);
    map.primary_affinity = vec![maps::AFFINITY_DEFAULT; 16];
    map.primary_affinity[..2].copy_from_slice(&[0, maps::AFFINITY_DEFAULT / 8]);
    map.pg_upmap.extend((0..8).map(|seed| (PgId { pool: PoolId(1), seed }, PINNED.into())));
    settle(&mut map, ALL);
    map.state[5] |= osd_state::NEARFULL;
    let mut runner = Runner::new(&map, &[4]);
    let before = runner.loads(&map, 3);
    runner.settle(&mut map, ALL);
    assert_eq!(runner.loads(&map, 3)[20..24], before[20..24]);
    assert!(map.pgs_of_pool(PoolId(1)).take(8).all(|pg| map.pg_to_up_acting(pg).up == PINNED));
    let primaries = runner.loads(&map, 1);
    assert!(primaries[..4] == [0; 4] && primaries[4..8].iter().sum::<u32>() < 8, "{primaries:?}");
    assert_eq!(range(&primaries[8..]), [4, 5]);
}

#[test]
fn a_rule_that_chooses_the_primary_keeps_it() {
    use crush::{Op, Step};
    let mut map = cluster(32, 128);
    let part = |rack: &str, count: i32| {
        let take = Step::new(Op::Take, map.crush.item_id(rack).unwrap(), 0);
        [take, Step::new(Op::ChooseLeafFirstN, count, 1), Step::new(Op::Emit, 0, 0)]
    };
    let steps = [part("r0", 1), part("r1", 2)].concat();
    map.crush.rules[0].as_mut().unwrap().steps = steps;
    let mut runner = Runner::new(&map, &[2]);
    runner.settle(&mut map, ALL);
    assert_eq!(runner.loads(&map, 1)[32..], [0; 32]);
}

#[test]
fn erasure_coded_pools_get_exchanges_and_no_swaps() {
    let mut map = cluster(16, 128);
    let rule = map.crush.create_erasure_rule("coded", "default", "host", None).unwrap();
    add_pool(&mut map, 1, 128, 3, rule as u8);
    map.pools.get_mut(&PoolId(1)).unwrap().make_erasure_coded(2, 1);
    let mut runner = Runner::new(&map, &[4]);
    runner.settle(&mut map, ALL);
    assert!(range(&runner.loads(&map, 3))[1] <= 7);
    assert!(map.pg_upmap.is_empty());
}

#[test]
fn primaries_stay_in_a_small_cluster_and_while_an_osd_is_down() {
    let has_swaps = |cores: u16, pg_num: u32, state: u32| {
        let mut map = map((0..3).map(|_| 1.0));
        let rule = map.crush.create_replicated_rule("osds", "default", "osd", None).unwrap();
        add_pool(&mut map, 1, pg_num, 3, rule as u8);
        map.state[0] = osd_state::EXISTS | state;
        Runner::new(&map, &[cores]).step(&mut map, ALL)
    };
    assert!(has_swaps(4, 32, osd_state::UP) && has_swaps(2, 64, osd_state::UP));
    assert!(!has_swaps(2, 32, osd_state::UP) && !has_swaps(4, 64, 0));
}

/// `BALANCER_OSDS` sets the larger size, a power of two.
#[test]
fn the_cost_of_a_step_grows_no_faster_than_the_cluster() {
    let large = std::env::var("BALANCER_OSDS").map_or(128, |text| text.parse().unwrap());
    let [small, large] = [large / 4, large].map(|osds| {
        let mut map = cluster(osds, 32 * osds);
        let mut runner = Runner::new(&map, &[8]);
        let before = [3, 1].map(|positions| range(&runner.loads(&map, positions)));
        runner.step(&mut map, USUAL);
        let first = runner.turns;
        runner.settle(&mut map, ALL);
        let after = [3, 1].map(|positions| range(&runner.loads(&map, positions)));
        let (turns, moved) = ([first, runner.turns], runner.moved);
        println!("{osds} OSDs: {before:?} to {after:?}, {moved} moves; turns of the first and last step: {turns:?}");
        assert!(after[0][1] <= 13 && after[1][1] == 4);
        assert_eq!(runner.placements.computed(), u64::from(32 * osds));
        turns
    });
    assert!((0..2).all(|at| (small[at] + 1..=5 * small[at]).contains(&large[at])));
}

#[test]
fn a_search_through_all_pairs_of_osds_takes_short_turns() {
    for osds in [100, 1000] {
        let mut map = cluster(osds, 4 * osds);
        let mut runner = Runner::new(&map, &[1]);
        // No OSD below the mean can take a PG.
        for (osd, load) in runner.loads(&map, 3).into_iter().enumerate() {
            if load < 12 {
                map.state[osd] = osd_state::EXISTS;
            }
        }
        runner.step(&mut map, ALL);
        println!("{osds} OSDs: the longest turn is charged {:?}", runner.longest_turn);
        assert!(runner.longest_turn < Duration::from_millis(5));
    }
}
