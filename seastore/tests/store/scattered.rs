//! Transactions that are small themselves, but dirty more pages than the reserves of a checkpoint hold.

use crate::common::name;
use crate::large_onodes::fill;
use crate::world::World;
use bytes::Bytes;
use seastore::*;

/// The omap of object 0 has this many bytes of values, which is 24 segments.
const OMAP_BYTES: usize = 24 << 20;

fn key(n: usize) -> Bytes {
    format!("{n:06}").into()
}

/// Returns a full store whose omap has the even keys, each with a value of this length.
fn full(value_bytes: usize) -> World {
    let mut world = World::new(224 << 20, 64 << 20);
    let value = Bytes::from(vec![7; value_bytes]);
    for n in 0..OMAP_BYTES / value_bytes {
        let pairs = vec![(key(2 * n), value.clone())];
        world.submit(vec![TxnOp::OmapSet { o: name(0), pairs }], 0).unwrap();
    }
    fill(&mut world);
    world
}

/// Returns a store with much available space, nearly all of which the cleaner has yet to free.
fn old(value_bytes: usize) -> World {
    let mut world = full(value_bytes);
    for n in (100..1000).filter(|n| n % 4 != 0) {
        world.submit(vec![TxnOp::Remove { o: name(n) }], 0).unwrap();
    }
    world.run();
    world.remounted()
}

fn removal(keys: &[Bytes]) -> Vec<TxnOp> {
    vec![TxnOp::OmapRemove { o: name(0), keys: keys.to_vec() }]
}

/// Returns about one key of each leaf of an omap with values of 1 KiB.
fn scattered_keys() -> Vec<Bytes> {
    (0..OMAP_BYTES >> 10).step_by(3).map(|n| key(2 * n)).collect()
}

fn assert_keys(mut world: World, count: usize) {
    world.run();
    let mut world = world.remounted();
    world.assert_consistent("after the change");
    assert_eq!(world.metadata(&name(0)).omap.len(), count);
}

#[test]
fn an_old_store_removes_a_key_from_every_leaf() {
    let mut world = old(1 << 10);
    world.submit(removal(&scattered_keys()), 0).unwrap();
    assert_keys(world, 16 << 10);
}

#[test]
fn an_old_store_adds_a_key_to_every_leaf() {
    // The second length gives each value a leaf of many blocks, so that few keys dirty them all.
    for (value_bytes, step) in [(1 << 10, 3), (256 << 10, 2)] {
        let (mut world, count) = (old(value_bytes), OMAP_BYTES / value_bytes);
        let pairs = (0..count).step_by(step).map(|n| (key(2 * n + 1), Bytes::new())).collect();
        world.submit(vec![TxnOp::OmapSet { o: name(0), pairs }], 0).unwrap();
        assert_keys(world, count + count / step);
    }
}

#[test]
fn a_full_store_refuses_such_a_removal_and_takes_it_in_parts() {
    let (mut world, keys) = (full(1 << 10), scattered_keys());
    assert_eq!(world.submit(removal(&keys), 0), Err(SubmitError::Full));
    keys.chunks(100).for_each(|keys| world.submit(removal(keys), 0).unwrap());
    assert_keys(world, 16 << 10);
}

#[test]
fn a_full_store_refuses_a_few_keys_that_dirty_long_values() {
    // Only three pages of the last length fit in a segment.
    for value_bytes in [64 << 10, 256 << 10] {
        let (mut world, count) = (full(value_bytes), OMAP_BYTES / value_bytes);
        // With all pages in memory, the store answers at once.
        world.assert_consistent("before the change");
        let pairs = (0..count).map(|n| (key(2 * n + 1), Bytes::new())).collect();
        let result = world.submit(vec![TxnOp::OmapSet { o: name(0), pairs }], 0);
        assert_eq!(result, Err(SubmitError::Full), "values of {value_bytes} bytes");
        assert_keys(world, count);
    }
}

/// An OSD's log would have a hole if a later transaction were applied.
#[test]
fn a_refused_prerequisite_takes_the_transactions_behind_it_along() {
    let mut world = full(1 << 10).remounted();
    let touch = |n| Transaction::from(vec![TxnOp::Touch { o: name(n) }]);
    let first = Transaction { ops: removal(&scattered_keys()), is_prerequisite: true };
    world.store.submit(first, 1).unwrap();
    world.store.submit(touch(1), 2).unwrap();
    world.events.clear();
    world.run();
    let is_answer = |event: &&StoreEvent| {
        matches!(event, StoreEvent::Refused { .. } | StoreEvent::Durable { .. })
    };
    let answers: Vec<_> = world.events.iter().filter(is_answer).collect();
    assert!(matches!(answers[..], [StoreEvent::Refused { token: 1, .. }]), "{answers:?}");
    assert_eq!(world.store.submit(touch(2), 3), Err(SubmitError::Busy));
    world.store.resume_writes();
    assert_eq!(world.store.submit(touch(2), 3), Ok(()));
    assert_keys(world, 24 << 10);
}
