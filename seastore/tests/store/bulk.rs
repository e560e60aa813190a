//! Work that takes hundreds of device requests does not fill the device's queue.

use crate::common::{BLOCK, Rng, name};
use crate::world::World;
use seastore::{RewriteInPlace, StoreEffect, TxnOp};

const BLOCKS: usize = 1024;
const BYTES: u64 = (BLOCKS * BLOCK) as u64;
const IN_FLIGHT_MAX: usize = 192;

/// Returns a store with one object, and its contents. Every other block takes a device request of its own.
fn scattered() -> (World, Vec<u8>) {
    let (mut world, mut rng) = (World::new(1 << 30, 8 << 20), Rng(1));
    let mut model = vec![0; BLOCKS * BLOCK];
    let overwrites = (0..BLOCKS).step_by(2).rev().map(|block| (block, 1));
    for (block, blocks) in std::iter::once((0, BLOCKS)).chain(overwrites) {
        let (offset, data) = (block * BLOCK, rng.bytes(blocks * BLOCK));
        model[offset..][..data.len()].copy_from_slice(&data);
        world.submit(vec![TxnOp::Write { o: name(1), offset: offset as u64, data }], 0).unwrap();
        world.run();
    }
    (world, model)
}

/// Performs all requests, and returns the highest number that was in flight.
fn peak_queue_depth(world: &mut World) -> usize {
    let mut peak = 0;
    world.turn();
    while !world.waiting.is_empty() {
        peak = peak.max(world.waiting.len());
        world.perform(0);
        world.turn();
    }
    peak
}

#[test]
fn a_scattered_read_keeps_the_limit_when_every_request_is_retried() {
    let (mut world, model) = scattered();
    let mut failed = std::collections::BTreeSet::new();
    world.fault = Some(Box::new(
        move |_, effect| matches!(effect, StoreEffect::Read { offset, .. } if failed.insert(*offset)),
    ));
    let started = world.store.read(&name(1), 0, BYTES, 77, &mut world.waiting).unwrap();
    assert_eq!(peak_queue_depth(&mut world), IN_FLIGHT_MAX);
    assert!(world.store.counters().reads_tried_again >= BLOCKS as u64 / 2);
    assert!(world.end_read(started).unwrap() == model);
}

#[test]
fn a_small_read_overtakes_a_scattered_one() {
    let (mut world, model) = scattered();
    let mut stalled = Vec::new();
    let _scan = world.store.read(&name(1), 0, BYTES, 1, &mut stalled).unwrap();
    assert_eq!(stalled.len(), IN_FLIGHT_MAX);
    assert!(world.read(&name(1), 100, 64 << 10).unwrap() == model[100..][..64 << 10]);
}

#[test]
fn rewriting_in_place_keeps_the_limit() {
    let (mut world, model) = scattered();
    world.store.set_rewrite_in_place(RewriteInPlace::Always);
    assert_eq!(peak_queue_depth(&mut world), IN_FLIGHT_MAX);
    assert!(world.store.counters().in_place_bytes > (2 * IN_FLIGHT_MAX * BLOCK) as u64);
    assert!(world.remounted().read(&name(1), 0, BYTES).unwrap() == model);
}

#[test]
fn a_failed_store_submits_no_waiting_write() {
    let (mut world, _) = scattered();
    world.store.set_rewrite_in_place(RewriteInPlace::Always);
    world.fault =
        Some(Box::new(|_, effect| matches!(effect, StoreEffect::Write { durable: false, .. })));
    while world.store.failure().is_none() {
        world.turn();
        world.perform(0);
    }
    for _ in 1..IN_FLIGHT_MAX {
        world.perform(0);
    }
    assert!(world.waiting.is_empty());
}
