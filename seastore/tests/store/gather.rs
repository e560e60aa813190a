//! Large reads of what small writes have scattered.

use crate::common::{Rng, name};
use crate::world::World;
use seastore::{StoreEffect, TxnOp};

const BLOCKS: u64 = 512;
const BYTES: u64 = BLOCKS * 4096;

fn write(world: &mut World, model: &mut [u8], rng: &mut Rng, block: u64, blocks: u64) {
    let (offset, data) = (block * 4096, rng.bytes(blocks as usize * 4096));
    model[offset as usize..][..data.len()].copy_from_slice(&data);
    world.submit(vec![TxnOp::Write { o: name(1), offset, data }], 0).unwrap();
}

fn scatter(world: &mut World, model: &mut [u8], rng: &mut Rng, writes: u32) {
    for _ in 0..writes {
        let block = rng.below(BLOCKS);
        write(world, model, rng, block, 1);
    }
}

fn scattered(world: &mut World, rng: &mut Rng) -> Vec<u8> {
    let mut model = vec![0; BYTES as usize];
    write(world, &mut model, rng, 0, BLOCKS);
    scatter(world, &mut model, rng, 200);
    world.run();
    model
}

/// Reads the object, and returns how many requests that began with.
fn gather(world: &mut World, model: &[u8]) -> usize {
    let before = world.waiting.len();
    let started = world.store.read_and_gather(&name(1), 0, BYTES, 77, &mut world.waiting).unwrap();
    let requests = world.waiting.len() - before;
    assert!(world.end_read(started).unwrap() == model);
    requests
}

#[test]
fn the_second_large_read_gathers_and_clones_stay_shared() {
    for mut world in [
        World::new(64 << 20, 8 << 20),
        World::of_older_format(64 << 20, 8 << 20),
        World::zoned(8 << 20),
    ] {
        let model = scattered(&mut world, &mut Rng(1));
        world.submit(vec![TxnOp::Clone { o: name(1), to: name(2) }], 0).unwrap();
        world.run();
        let written = world.store.counters().device_bytes;
        assert!(gather(&mut world, &model) > 100);
        world.run();
        assert_eq!(world.store.counters().device_bytes, written, "a single read writes nothing");
        assert!(gather(&mut world, &model) > 100);
        world.run();
        assert!(gather(&mut world, &model) < 8);
        assert_eq!(world.store.statfs().data, BYTES);
        let mut world = world.remounted();
        assert!(world.read(&name(2), 0, BYTES).unwrap() == model);
        world.assert_consistent("gathered");
    }
}

#[test]
fn a_contiguous_read_between_two_scattered_ones_prevents_gathering() {
    let (mut world, mut rng) = (World::new(64 << 20, 8 << 20), Rng(4));
    for _ in 0..2 {
        let mut model = scattered(&mut world, &mut rng);
        assert!(gather(&mut world, &model) > 100);
        world.run();
        let counters = world.store.counters();
        assert_eq!(counters.cleaner_bytes + counters.in_place_bytes, 0);
        write(&mut world, &mut model, &mut rng, 0, BLOCKS);
        world.run();
        assert!(gather(&mut world, &model) < 8);
    }
}

/// The device is written over several times, so the cleaner works too.
#[test]
fn writes_and_crashes_in_the_middle_of_gathering_lose_nothing() {
    gather_amid_writes_and_crashes(World::new(64 << 20, 8 << 20));
    gather_amid_writes_and_crashes(World::zoned(8 << 20));
}

fn gather_amid_writes_and_crashes(mut world: World) {
    let mut rng = Rng(2);
    let mut model = scattered(&mut world, &mut rng);
    for round in 0..120 {
        gather(&mut world, &model);
        gather(&mut world, &model);
        for _ in 0..rng.below(8) {
            world.turn();
            if !world.waiting.is_empty() {
                world.perform(0);
            }
        }
        if rng.chance(4) {
            world = world.remounted();
        }
        scatter(&mut world, &mut model, &mut rng, 100);
        world.run();
        world.assert_consistent(&format!("round {round}"));
    }
}

/// The cleaner's records would follow the gathered ones in the same zone, before those are durable.
#[test]
fn the_cleaner_of_a_zoned_device_waits_for_gathering() {
    let (mut world, mut rng) = (World::zoned(8 << 20), Rng(6));
    let model = scattered(&mut world, &mut rng);
    gather(&mut world, &model);
    gather(&mut world, &model);
    world.step_or_wait();
    world.turn();
    let slow = world.waiting.pop().unwrap();
    assert!(matches!(slow, StoreEffect::Read { .. }));
    // Each write replaces a part of the previous one, which leaves the cleaner something to gain.
    for round in 0..100 {
        let write = TxnOp::Write { o: name(2), offset: round << 18, data: rng.bytes(1 << 20) };
        if world.store.submit(vec![write].into(), 0).is_err() {
            break;
        }
        world.run();
    }
    assert_eq!(world.store.counters().cleaner_bytes, 0);
    world.waiting.push(slow);
    world.run();
    assert!(world.store.counters().segments_cleaned > 0);
    gather(&mut world, &model);
    world.remounted().assert_consistent("gathered and cleaned");
}

#[test]
fn a_bad_block_in_a_gap_fails_no_read() {
    let (mut world, mut rng, mut model) =
        (World::new(64 << 20, 8 << 20), Rng(3), vec![0; 3 * 4096]);
    write(&mut world, &mut model, &mut rng, 0, 3);
    world
        .submit(vec![TxnOp::Write { o: name(2), offset: 0, data: rng.bytes(64 << 10) }], 0)
        .unwrap();
    write(&mut world, &mut model, &mut rng, 1, 1);
    world.run();
    world.fault = Some(Box::new(
        |_, effect| matches!(effect, StoreEffect::Read { len, .. } if *len == 3 * 4096),
    ));
    assert_eq!(gather(&mut world, &model), 2, "the first and the third block are one request");
}
