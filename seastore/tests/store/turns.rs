//! The store takes a step only in the turns that concern it.

use crate::common::{format, format_zoned, name};
use crate::world::World;
use seastore::*;
use std::time::Duration;
use types::Instant;

#[test]
fn a_step_follows_writes_and_periods_but_not_lookups_or_reads() {
    let mut world = World::new(64 << 20, 1 << 20);
    let write = TxnOp::Write { o: name(1), offset: 0, data: vec![1; 4096].into() };
    world.store.submit(vec![write].into(), 1).unwrap();
    assert!(world.store.needs_step());
    world.run();

    world.tick();
    let (store, mut fx) = (&mut world.store, Vec::new());
    let now = Instant::ZERO + Duration::from_secs(1000);
    store.on_time(now);
    store.end_of_turn(&mut fx);
    store.stat(&name(1)).unwrap();
    assert!(matches!(store.read(&name(1), 0, 4096, 2, &mut fx), Ok(ReadStart::Pending)));
    store.take_events(&mut Vec::new());
    store.take_broker_message();
    store.on_time(now + Duration::from_millis(1));
    assert!(!store.needs_step());

    // The sweep has looked for work while the store was at rest, and expects one more step.
    world.waiting = fx;
    world.run();
    world.waiting = late_read(&mut world);
    world.perform_requests();
    assert!(matches!(world.events.pop(), Some(StoreEvent::ReadDone { token: 2, result: Ok(_) })));
    assert!(!world.store.needs_step());

    world.store.on_time(now + Duration::from_secs(1));
    assert!(world.store.needs_step());
}

fn overwrite(world: &mut World, token: u64) {
    let write = TxnOp::Write { o: name(1), offset: 0, data: vec![token as u8; 4096].into() };
    world.store.submit(vec![write].into(), token).unwrap();
    world.run();
}

#[test]
fn small_writes_share_a_step_of_the_parts_while_every_limit_is_far() {
    let steps_of = |world: &mut World, writes: u64| {
        let before = world.store.steps();
        (1..=writes).for_each(|token| overwrite(world, token));
        world.store.steps() - before
    };
    let mut world = World::new(256 << 20, 4 << 20);
    let steps = steps_of(&mut world, 500);
    assert!((4..50).contains(&steps), "{steps} steps");

    // Without available space there is no credit.
    for number in 2.. {
        let write = TxnOp::Write { o: name(number), offset: 0, data: vec![1; 256 << 10].into() };
        if world.submit(vec![write], 1).is_err() {
            break;
        }
        world.run();
    }
    world.submit(vec![TxnOp::Remove { o: name(2) }], 1).unwrap();
    world.run();
    assert!(steps_of(&mut world, 100) >= 100);
}

#[test]
fn a_transaction_that_fills_records_on_credit_needs_no_further_input() {
    for (disk, superblock) in [format(256 << 20, 1), format_zoned(256)] {
        let mut world = World::formatted(disk, StoreConfig::new(superblock, 0, 1));
        overwrite(&mut world, 1);
        let set = |number| TxnOp::SetXattr {
            o: name(1),
            name: format!("a{number}").into(),
            value: vec![7; 3000].into(),
        };
        world.store.submit((0..10).map(set).collect::<Vec<_>>().into(), 2).unwrap();

        world.run_without_sleep();
        assert!(world.events.contains(&StoreEvent::Durable { token: 2 }));
    }
}

/// Whether a small write, and the end of its record, are each followed by a step of the parts.
fn is_without_credit(world: &mut World) -> bool {
    let before = world.store.steps();
    let write = TxnOp::Write { o: name(2), offset: 0, data: vec![2; 4096].into() };
    world.store.submit(vec![write].into(), 9).unwrap();
    world.turn();
    world.perform(0);
    world.turn();
    world.store.steps() - before == 2
}

#[test]
fn a_checkpoint_that_waits_only_for_a_record_ends_with_it() {
    let mut world = World::new(256 << 20, 4 << 20);
    let write = |number| vec![TxnOp::Touch { o: name(number) }].into();
    let checkpoints = world.store.counters().checkpoints;
    world.store.submit(write(1), 1).unwrap();
    world.turn();
    let record = std::mem::take(&mut world.waiting);
    world.store.request_checkpoint();
    world.run_without_sleep();

    world.store.submit(write(2), 2).unwrap();
    world.run_without_sleep();
    assert_eq!(world.store.counters().checkpoints, checkpoints);

    world.waiting = record;
    world.run_without_sleep();
    assert_eq!(world.store.counters().checkpoints, checkpoints + 1);
}

#[test]
fn there_is_no_credit_while_the_sweep_has_a_batch() {
    let mut world = World::new(256 << 20, 4 << 20);
    let write = TxnOp::Write { o: name(1), offset: 0, data: vec![1; 256 << 10].into() };
    world.submit(vec![write], 1).unwrap();
    overwrite(&mut world, 2);
    assert!(!is_without_credit(&mut world));

    while world.waiting.is_empty() {
        world.tick();
        world.turn();
    }
    let _of_the_sweep = std::mem::take(&mut world.waiting);
    assert!((0..3).all(|_| is_without_credit(&mut world)));
}

#[test]
fn there_is_no_credit_while_the_broker_waits_for_the_shard() {
    let (disk, superblock) = format(512 << 20, 2);
    let config = StoreConfig { brokered: true, ..StoreConfig::new(superblock, 0, 1) };
    let mut world = World::formatted(disk, config);
    assert!(is_without_credit(&mut world));

    assert!(world.store.take_broker_message().is_some());
    overwrite(&mut world, 1);
    assert!(!is_without_credit(&mut world));
}

#[test]
fn a_checkpoint_begins_with_the_write_that_makes_it_due() {
    let mut world = World::new(256 << 20, 4 << 20);
    let (checkpoints, mut writes) = (world.store.counters().checkpoints, 0);
    while world.store.counters().checkpoints == checkpoints {
        writes += 1;
        overwrite(&mut world, writes);
    }
    // The journal may have 8 MiB, and each write adds a header and a block.
    assert!((1020..=1024).contains(&writes), "{writes} writes");
}

/// Begins a read of a block of object 1, and returns its request.
fn late_read(world: &mut World) -> Vec<StoreEffect> {
    let mut fx = Vec::new();
    assert!(matches!(world.store.read(&name(1), 0, 4096, 2, &mut fx), Ok(ReadStart::Pending)));
    fx
}

#[test]
fn a_step_follows_a_read_that_frees_a_segment() {
    let mut world = World::new(64 << 20, 1 << 20);
    let write = TxnOp::Write { o: name(1), offset: 0, data: vec![1; 3 << 20].into() };
    world.submit(vec![write], 1).unwrap();
    world.run();
    let read = late_read(&mut world);
    world.submit(vec![TxnOp::Remove { o: name(1) }], 3).unwrap();
    world.store.request_checkpoint();
    world.run();

    let free = world.store.space_report().segments_free;
    world.waiting = read;
    world.perform_requests();
    assert!(world.store.space_report().segments_free > free && world.store.needs_step());
}

#[test]
fn a_step_follows_a_read_for_which_the_sweep_waits() {
    let mut world = World::new(64 << 20, 1 << 20);
    let write = |len| vec![TxnOp::Write { o: name(1), offset: 0, data: vec![1; len].into() }];
    world.submit(write(256 << 10), 1).unwrap();
    world.run();
    let read = late_read(&mut world);
    world.submit(write(4096), 3).unwrap();
    for _ in 0..3 {
        world.run();
        world.pause();
    }
    world.run();
    assert_eq!((world.store.displaced_bytes(), world.store.counters().in_place_bytes), (4096, 0));

    world.waiting = read;
    world.run();
    assert_eq!(world.store.counters().in_place_bytes, 4096);
}

/// A store with an omap that takes many turns to remove, and some thousand clean pages.
fn with_large_omap() -> World {
    let mut world = World::new(256 << 20, 64 << 20);
    for batch in 0..50u32 {
        let pair = |n: u32| ((batch << 16 | n).to_be_bytes().to_vec().into(), vec![1; 3000].into());
        let pairs = (0..100).map(pair).collect();
        world.submit(vec![TxnOp::OmapSet { o: name(1), pairs }], 1).unwrap();
    }
    world.run();
    world.store.request_checkpoint();
    world.run();
    world
}

#[test]
fn a_long_transaction_asks_for_its_turns_and_reads_nothing() {
    let mut world = with_large_omap();
    // Otherwise the sweep is due at once, too.
    world.tick();
    world.run();
    assert!(world.store.wake_at() > Instant::ZERO);

    let (first, last) = (vec![0].into(), vec![1].into());
    world.store.submit(vec![TxnOp::OmapRemoveRange { o: name(1), first, last }].into(), 2).unwrap();
    let lookups = world.store.page_lookups();
    world.store.end_of_turn(&mut world.waiting);
    assert_eq!(world.store.page_lookups(), lookups, "a second part in the turn of the first");
    let mut turns = 0;
    while world.store.wants_turn() {
        assert!(world.store.needs_step() && world.store.wake_at() == Instant::ZERO);
        world.store.end_of_turn(&mut world.waiting);
        turns += 1;
    }
    assert!(turns > 1, "{turns}");
    assert!(!world.waiting.iter().any(|effect| matches!(effect, StoreEffect::Read { .. })));
    world.run();
    assert!(world.events.contains(&StoreEvent::Durable { token: 2 }));
}

#[test]
fn a_long_transaction_that_a_read_has_continued_pauses_until_the_next_turn() {
    let mut world = with_large_omap();
    let write = |len| TxnOp::Write { o: name(2), offset: 0, data: vec![1; len].into() };
    let remove = |first: u8, last: u8| TxnOp::OmapRemoveRange {
        o: name(1),
        first: vec![0, first].into(),
        last: vec![0, last].into(),
    };

    // The block becomes durable during the first removal, so the partial write has to read it.
    world.store.submit(vec![write(4096)].into(), 2).unwrap();
    world.store.submit(vec![remove(0, 25), write(100), remove(25, 50)].into(), 3).unwrap();
    world.store.end_of_turn(&mut world.waiting);
    world.perform_requests();
    while world.store.wants_turn() {
        world.store.end_of_turn(&mut world.waiting);
    }
    assert!(world.waiting.iter().any(|effect| matches!(effect, StoreEffect::Read { .. })));
    world.perform_requests();

    let lookups = world.store.page_lookups();
    world.store.end_of_turn(&mut world.waiting);
    assert_eq!(world.store.page_lookups(), lookups, "a second part in the turn of the read");
    world.run();
    assert!(world.events.contains(&StoreEvent::Durable { token: 3 }));
}

#[test]
fn an_eviction_asks_for_turns_until_it_has_ended() {
    let mut world = with_large_omap();
    world.store.set_cache_bytes(StoreConfig::CACHE_BYTES_MIN);
    world.turn();
    assert!(world.store.wants_turn());
    world.run();
    assert!(!world.store.needs_step());
}
