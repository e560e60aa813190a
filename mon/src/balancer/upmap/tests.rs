use super::*;
use maps::{PgPool, osd_state};
use types::{Epoch, Fsid, UTime};

/// OSDs in hosts of four in racks of four hosts, with weights; copies in different hosts.
fn map(weights: impl ExactSizeIterator<Item = f64>) -> OsdMap {
    let mut map = OsdMap::new(Fsid::default(), UTime::default());
    let count = weights.len() as u32;
    map.set_max_osd(count);
    let mut crush = crush::CrushMap::with_default_root();
    for (osd, weight) in (0..count).zip(weights) {
        map.state[osd as usize] = osd_state::EXISTS | osd_state::UP;
        map.weight[osd as usize] = maps::osd_map::WEIGHT_IN;
        let at = [
            ("root", "default".into()),
            ("rack", format!("r{}", osd / 16)),
            ("host", format!("h{}", osd / 4)),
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

/// Carries out steps until there is nothing to do, and returns how many.
fn settle(map: &mut OsdMap, limits: Limits) -> usize {
    for step in 0..200 {
        let mut survey =
            Survey::new(Rc::new(map.clone()), Default::default(), map.pools.keys().copied());
        while !survey.advance(1000) {}
        let changes = survey.even_out(limits);
        if changes.is_empty() {
            return step;
        }
        assert!(changes.len() <= limits.moves);
        for (pg, items) in changes {
            let items = (!items.is_empty()).then_some(items);
            match items {
                Some(items) => map.pg_upmap_items.insert(pg, items),
                None => map.pg_upmap_items.remove(&pg),
            };
        }
    }
    panic!("it does not come to an end");
}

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
fn members_change_in_an_order_in_which_all_count() {
    assert_eq!(items_between(&[1, 2, 3], &[4, 1, 3]), Some(vec![(1, 4), (2, 1)]));
    assert_eq!(items_between(&[1, 2, 3], &[2, 4, 3]), Some(vec![(2, 4), (1, 2)]));
    assert_eq!(items_between(&[1, 2], &[2, 1]), None);
    assert_eq!(items_between(&[1, 2], &[1, 2]), Some(vec![]));
}
