//! Work on metadata that is not cached is linear, ends although it exceeds the cache, and is spread over turns.

use crate::common::{BLOCK, Model, Rng, name};
use crate::world::{World, apply_to_model, offset_of};
use bytes::Bytes;
use seastore::*;
use types::HObject;

const VALUE_BYTES: usize = 100;

fn key(n: u64) -> Bytes {
    format!("{n:08}").into()
}

fn set(object: u64, keys: impl Iterator<Item = u64>) -> TxnOp {
    let pairs = keys.map(|n| (key(n), vec![n as u8; VALUE_BYTES].into())).collect();
    TxnOp::OmapSet { o: name(object), pairs }
}

fn remove_range(object: u64, first: u64, last: u64) -> TxnOp {
    TxnOp::OmapRemoveRange { o: name(object), first: key(first), last: key(last) }
}

fn write(object: u64, offset: u64, len: usize) -> TxnOp {
    TxnOp::Write { o: name(object), offset, data: Rng(offset).bytes(len) }
}

/// Object 1 has this many keys, and the cache holds a twentieth of them.
fn cold(keys: u64) -> World {
    let mut world = World::new(256 << 20, keys as usize * (VALUE_BYTES + 25) / 20);
    for first in (0..keys).step_by(1000) {
        world.submit(vec![set(1, first..first + 1000)], 0).unwrap();
        world.run();
    }
    world.remounted()
}

fn copy_of(world: &World) -> World {
    World::opened(world.disk.clone(), StoreConfig { nonce: 77, ..world.config }).mounted()
}

/// Completes all requests in flight, and ends the turn. Returns whether another follows.
fn whole_turn(world: &mut World) -> bool {
    world.perform_requests();
    world.turn();
    !world.waiting.is_empty()
}

#[derive(Debug, Default)]
struct Cost {
    lookups: u64,
    longest_turn: u64,
    turns: u64,
    requests_max: usize,
}

fn cost_of(world: &mut World, start: impl FnOnce(&mut World)) -> Cost {
    let (mut cost, mut before) = (Cost::default(), world.store.page_lookups());
    start(world);
    loop {
        cost.requests_max = cost.requests_max.max(world.waiting.len());
        let goes_on = whole_turn(world);
        let turn = world.store.page_lookups() - before;
        before += turn;
        cost.lookups += turn;
        cost.longest_turn = cost.longest_turn.max(turn);
        cost.turns += 1;
        if !goes_on {
            return cost;
        }
    }
}

fn count_of(world: &mut World, object: u64) -> usize {
    world.look(|store| store.stat(&name(object))).unwrap().map_or(0, |stat| stat.omap_count)
}

#[test]
fn changes_of_a_cold_omap_are_linear() {
    for keys in [6_000, 60_000] {
        let world = cold(keys);
        let sparse = || (0..keys).step_by(20);
        let cases = [
            ("range", remove_range(1, 0, keys), [0, 0]),
            ("clone", TxnOp::Clone { o: name(1), to: name(2) }, [keys, keys]),
            ("clear", TxnOp::OmapClear { o: name(1) }, [0, 0]),
            ("remove", TxnOp::Remove { o: name(1) }, [0, 0]),
            ("set", set(1, sparse()), [keys, 0]),
            (
                "remove keys",
                TxnOp::OmapRemove { o: name(1), keys: sparse().map(key).collect() },
                [keys - keys / 20, 0],
            ),
        ];
        for (what, op, counts) in cases {
            let is_own_data = matches!(op, TxnOp::OmapSet { .. } | TxnOp::OmapRemove { .. });
            let mut world = copy_of(&world);
            let cost = cost_of(&mut world, |world| world.submit(vec![op], 1).unwrap());
            println!("{keys} keys, {what}: {cost:?}");
            assert!(cost.lookups < 6 * keys, "{what}: {cost:?}");
            assert!(cost.turns < 20 + keys / 100, "{what}: {cost:?}");
            assert!(is_own_data || cost.longest_turn < 10_000, "{what}: {cost:?}");
            assert!(cost.requests_max < 100, "{what}: {cost:?}");
            assert!(world.events.contains(&StoreEvent::Durable { token: 1 }));
            assert_eq!([1, 2].map(|object| count_of(&mut world, object) as u64), counts);
            world.assert_consistent(what);
        }
    }
}

/// Repeats an access as the OSD does, with turns in between. Returns the number of its tries.
fn tries_of(world: &mut World, access: impl Fn(&Store) -> Result<(), Miss>) -> u64 {
    for tries in 1..100 {
        let result =
            access(&world.store).map_err(|miss| world.store.fetch(&miss, 9, &mut world.waiting));
        world.store.end_retry();
        if result.is_ok() {
            return tries;
        }
        world.events.clear();
        while !world.events.contains(&StoreEvent::Fetched { token: 9, result: Ok(()) }) {
            world.turn();
            world.perform(0);
        }
        world.store.begin_retry(9);
    }
    panic!("the access does not end");
}

fn scan(store: &Store, after: u64, keys: u64) -> Result<(), Miss> {
    let mut seen = 0;
    store.omap_scan(&name(1), Some(&key(after)), b"", &mut |_, _| {
        seen += 1;
        seen < keys
    })?;
    assert_eq!(seen, keys);
    Ok(())
}

#[test]
fn a_scan_of_a_cold_omap_reads_ahead_in_proportion() {
    for keys in [6_000, 60_000] {
        let mut world = cold(keys);
        let before = world.store.counters().page_reads;
        let tries = tries_of(&mut world, |store| scan(store, 0, keys / 3));
        let pages = world.store.counters().page_reads - before;
        assert!(tries < 25 && pages < keys / 40, "{keys} keys: {tries} tries, {pages} pages");
        // Each of these scans exceeds the cache.
        let both =
            |store: &Store| scan(store, keys / 2, keys / 5).and_then(|()| scan(store, 0, keys / 5));
        assert!(tries_of(&mut world, both) < 45);
        // Nothing stays held.
        (0..3).for_each(|_| world.turn());
        assert!(scan(&world.store, 0, keys / 5).is_err());
    }
}

#[test]
fn a_cold_listing_and_a_cold_read_end_although_they_exceed_the_cache() {
    let mut world = World::new(256 << 20, 0);
    for first in (0..8000).step_by(100) {
        world
            .submit((first..first + 100).map(|n| TxnOp::Touch { o: name(n) }).collect(), 0)
            .unwrap();
        world.run();
    }
    for n in 0..80 {
        world.submit(vec![write(1, n << 20, 1 << 20)], 0).unwrap();
        world.run();
    }
    let mut world = world.remounted();
    let list = |store: &Store| store.list(&HObject::min(), &HObject::max(), 8000).map(drop);
    assert!(tries_of(&mut world, list) < 25);
    let cost = cost_of(&mut world, |world| {
        world.store.read(&name(1), 0, 80 << 20, 5, &mut world.waiting).unwrap();
    });
    assert!(cost.turns < 12, "{cost:?}");
    assert!(world.events.iter().any(|e| matches!(e, StoreEvent::ReadDone { result: Ok(_), .. })));
}

#[test]
fn other_writes_pass_while_an_omap_is_loaded() {
    let mut world = cold(20_000);
    let load = |store: &Store| store.load_omap(&name(1), [OmapPart::All]);
    let (mut writes, mut durable) = (0, 0);
    while let Err(miss) = load(&world.store) {
        world.store.fetch(&miss, 9, &mut world.waiting);
        world.events.clear();
        while !world.events.contains(&StoreEvent::Fetched { token: 9, result: Ok(()) }) {
            writes += 1;
            world.submit(vec![TxnOp::Touch { o: name(3) }], writes).unwrap();
            whole_turn(&mut world);
            durable +=
                world.events.extract_if(.., |e| matches!(e, StoreEvent::Durable { .. })).count();
        }
    }
    assert!(writes > 8 && durable as u64 >= writes - 1, "{durable} of {writes}");
    let before = world.store.counters().page_reads;
    world.submit(vec![remove_range(1, 0, 20_000)], 0).unwrap();
    world.run();
    assert_eq!(world.store.counters().page_reads, before);
}

/// The transaction takes several turns, in which a checkpoint is due, and other transactions come before and after it.
#[test]
fn a_transaction_of_several_turns_survives_a_crash_whole_or_not_at_all() {
    let start = vec![set(1, 0..9000), write(1, 0, 3 * BLOCK), set(2, 0..300)];
    let long = vec![
        write(1, 0, BLOCK),
        TxnOp::OmapSetHeader { o: name(1), header: "header".into() },
        TxnOp::Clone { o: name(1), to: name(2) },
        write(2, 5, 10),
        remove_range(1, 7, 8990),
        write(1, 4000, 200),
        TxnOp::Clone { o: name(1), to: name(4) },
    ];
    let transactions = [start, vec![write(3, 0, 10)], long, vec![remove_range(2, 0, 10)]];
    for mut world in [World::new(64 << 20, 4 << 20), World::zoned(4 << 20)] {
        let mut models = vec![Model::new()];
        for (token, ops) in (1..).zip(&transactions) {
            let mut model = models.last().unwrap().clone();
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
            models.push(model);
            world.submit(ops.clone(), token).unwrap();
            if token == 1 {
                world.run();
            }
        }
        assert!(world.store.stat(&name(2)).is_err(), "a part of the transaction is visible");
        let mut states = Vec::new();
        while whole_turn(&mut world) {
            let durable = world.events.iter().filter(|e| matches!(e, StoreEvent::Durable { .. }));
            let mut crashed = copy_of(&world);
            let found = crashed.contents();
            let state =
                models.iter().position(|model| *model == found).expect("a whole transaction");
            assert!(state >= durable.count());
            crashed.assert_consistent("after a crash");
            states.push(state);
        }
        assert!(states.iter().filter(|state| **state == 2).count() > 8, "{states:?}");
        assert!(world.contents() == models[4] && world.remounted().contents() == models[4]);
    }
}

/// Each write needs a page, and the next ones are submitted before it has arrived.
#[test]
fn a_queue_that_never_runs_empty_starves_no_access_and_walks_a_transaction_a_few_times() {
    let (mut world, mut rng) = (cold(60_000), Rng(1));
    let mut submit = |world: &mut World, count: usize| {
        for _ in 0..count {
            let keys = vec![key(rng.below(60_000)).slice(..7)];
            world.store.submit(vec![TxnOp::OmapRemove { o: name(1), keys }].into(), 0).unwrap();
        }
    };
    world.look(|store| store.stat(&name(1))).unwrap();
    let before = world.store.page_lookups();
    submit(&mut world, 200);
    let miss = world.store.stat(&name(1)).unwrap_err();
    world.store.fetch(&miss, 9, &mut world.waiting);
    let mut listings = 0;
    for _ in 0..20 {
        submit(&mut world, 100);
        listings += world.store.list(&HObject::min(), &HObject::max(), 10).is_ok() as u32;
        whole_turn(&mut world);
    }
    assert!(listings > 5, "{listings} listings");
    assert!(world.store.stat(&name(1)).is_err(), "the queue has run empty");
    assert!(world.events.contains(&StoreEvent::Fetched { token: 9, result: Ok(()) }));
    world.run();
    let lookups = world.store.page_lookups() - before;
    assert!(lookups < 2200 * 40, "{lookups} lookups");
    for op in [TxnOp::Remove { o: name(1) }, TxnOp::Touch { o: name(2) }] {
        world.look(|store| store.stat(&name(1))).unwrap();
        world.submit(vec![set(1, (0..60_000).step_by(5000)), op], 0).unwrap();
        assert!(world.store.list(&HObject::min(), &HObject::max(), 10).is_err());
        world = copy_of(&world);
    }
}

#[test]
fn a_long_queue_is_applied_over_several_turns() {
    let mut world = cold(6_000);
    world.submit(vec![set(1, 5..6)], 0).unwrap();
    for n in 0..3000 {
        world.store.submit(vec![TxnOp::Touch { o: name(8 * (n % 4)) }].into(), 1).unwrap();
    }
    let cost = cost_of(&mut world, |_| ());
    assert!(cost.turns > 10 && cost.longest_turn < 3000, "{cost:?}");
    assert_eq!(
        world.events.iter().filter(|e| **e == StoreEvent::Durable { token: 1 }).count(),
        3000
    );
}

/// Each change of the journal has hundreds of keys, all over the tree.
#[test]
fn a_queue_reads_no_further_ahead_than_the_cache_holds() {
    let mut world = cold(40_000);
    let before = world.store.counters().page_reads;
    for n in 0..60 {
        world.submit(vec![set(1, (0..4).map(|part| n * 600 + part * 150))], n).unwrap();
    }
    world.run();
    let reads = world.store.counters().page_reads - before;
    assert!((240..300).contains(&reads), "{reads} reads for 240 leaves");
}

#[test]
fn a_mount_is_linear_in_the_keys_that_it_replays() {
    for keys in [10_000, 100_000] {
        let world = cold(keys);
        let roomy = StoreConfig { cache_bytes: 1 << 30, nonce: 8, ..world.config };
        let mut world = World::opened(world.disk, roomy).mounted();
        let mut rng = Rng(2);
        for _ in 0..keys / 10_000 {
            world.submit(vec![set(1, (0..100).map(|_| rng.below(keys)))], 0).unwrap();
            world.run();
        }
        assert_eq!(world.store.counters().checkpoints, 0);
        let lookups = world.remounted().store.page_lookups();
        println!("{keys} keys: {lookups} lookups");
        assert!(lookups < keys / 100 * 25, "{keys} keys: {lookups} lookups");
    }
}

/// The omap is large enough to be left to the background when the transaction begins, and no longer when it is dropped.
#[test]
fn an_omap_may_shrink_in_the_transaction_that_drops_it() {
    let mut world = cold(1000);
    world.submit(vec![remove_range(1, 257, 1000), set(2, 0..2000), write(3, 0, 1)], 0).unwrap();
    world.run();
    let o = || name(1);
    let clone = TxnOp::Clone { o: name(3), to: o() };
    for first in [TxnOp::OmapRemove { o: o(), keys: vec![key(0)] }, remove_range(1, 0, 1)] {
        for second in [TxnOp::OmapClear { o: o() }, TxnOp::Remove { o: o() }, clone.clone()] {
            let mut world = copy_of(&world);
            world.submit(vec![first.clone(), second], 0).unwrap();
            world.run();
            let mut world = world.remounted();
            assert!(world.metadata(&o()).omap.is_empty());
            world.assert_consistent("without the omap");
        }
    }
}

#[test]
fn zeroing_no_bytes_needs_no_block() {
    let mut world = World::new(32 << 20, 0);
    world.submit(vec![write(1, 0, BLOCK)], 0).unwrap();
    world.run();
    let before = world.contents();
    world.submit(vec![TxnOp::Zero { o: name(1), offset: 7, len: 0 }], 0).unwrap();
    assert!(world.contents() == before);
}

/// Object 1 is removed, and its omap has an unreadable leaf.
fn with_unreadable_garbage() -> World {
    let mut world = cold(1000);
    world.submit(vec![TxnOp::Remove { o: name(1) }], 0).unwrap();
    let leaf = loop {
        assert!(whole_turn(&mut world));
        let reads_leaf = |request: &&StoreEffect| {
            let StoreEffect::Read { offset, len, .. } = **request else { return false };
            let page = world.disk.read(offset, len);
            page.windows(VALUE_BYTES).any(|value| value == [200; VALUE_BYTES])
        };
        if let Some(request) = world.waiting.iter().find(reads_leaf) {
            break offset_of(request).unwrap();
        }
    };
    let twins = crate::common::Twins::of(&world.disk);
    world.fault =
        Some(Box::new(move |_, request| offset_of(request).is_some_and(|at| twins.are(leaf, at))));
    assert!((0..200).any(|_| !whole_turn(&mut world)), "the leaf is read without end");
    world
}

#[test]
fn garbage_behind_an_unreadable_page_is_freed() {
    let mut world = with_unreadable_garbage();
    let has_no_data = |world: &World| world.store.space_line().contains("; 0 blocks of data");
    world.submit((0..8).map(|chunk| write(2, chunk << 22, BLOCK)).collect(), 0).unwrap();
    world.run();
    world.submit(vec![TxnOp::Remove { o: name(2) }], 0).unwrap();
    assert!(!has_no_data(&world));
    world.run();
    assert!(has_no_data(&world));
    let mut after = World::opened(world.disk.clone(), StoreConfig { nonce: 77, ..world.config });
    after.fault = world.fault.take();
    let mut after = after.mounted();
    assert!(has_no_data(&after));
    after.fault = None;
    after.assert_consistent("after the replay");
}

#[test]
fn an_unreadable_page_of_garbage_is_tried_again_every_ten_seconds() {
    let mut world = with_unreadable_garbage();
    world.events.clear();
    for _ in 0..250 {
        world.tick();
        world.run();
    }
    assert_eq!(world.events.len(), 3, "{:?}", world.events);
}

/// No object leads to such a page, so no read and no scrub would find it.
#[test]
fn an_unreadable_page_of_garbage_is_reported() {
    let world = with_unreadable_garbage();
    let lost = world.events.iter().find_map(|event| match event {
        StoreEvent::PageUnreadable(error) => world.store.locate_lost_page(error),
        _ => None,
    });
    assert!(lost.is_some(), "{:?}", world.events);
}
