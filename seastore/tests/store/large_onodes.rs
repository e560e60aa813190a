//! Onodes that are larger than a segment, because of their xattrs or their runs, and large transactions that free space.

use crate::common::{BLOCK, Model, Rng, apply_to_model, name};
use crate::crash::{FATES, crashed_disk};
use crate::world::World;
use bytes::Bytes;
use seastore::*;

/// Sets `count` xattrs of 400 KB in all.
fn xattrs(count: usize, batch: u64) -> Vec<TxnOp> {
    let mut rng = Rng(batch);
    let set = |n| {
        let (o, name) = (name(0), format!("{batch:03}.{n:03}").into());
        TxnOp::SetXattr { o, name, value: rng.bytes(400_000 / count) }
    };
    (0..count).map(set).collect()
}

fn commit(world: &mut World, model: &mut Model, ops: Vec<TxnOp>) {
    ops.iter().for_each(|op| apply_to_model(model, op));
    world.submit(ops, 0).unwrap();
    world.run();
    assert_eq!(world.store.failure(), None);
}

/// Writes objects from number 100 on until the store is full.
pub fn fill(world: &mut World) {
    let data = Bytes::from(vec![7; 128 << 10]);
    for n in 100.. {
        match world.submit(vec![TxnOp::Write { o: name(n), offset: 0, data: data.clone() }], 0) {
            Ok(()) => world.run(),
            Err(error) => return assert_eq!(error, SubmitError::Full),
        }
    }
}

/// Gives object 0 about 70,000 runs: it has a clone, and a hole in every other block.
fn fragment(world: &mut World) {
    let (chunks, block) = (0..137u64, BLOCK as u64);
    let data = |chunk| Bytes::from(vec![chunk as u8; BLOCK]);
    let write = |chunk| TxnOp::Write { o: name(0), offset: chunk << 22, data: data(chunk) };
    world.submit(chunks.clone().map(write).collect(), 0).unwrap();
    world.submit(vec![TxnOp::Clone { o: name(0), to: name(1) }], 0).unwrap();
    let o = name(0);
    for chunk in chunks {
        let offset = |n: u64| (chunk << 22) + (2 * n + 1) * block;
        let zero = |n| TxnOp::Zero { o: o.clone(), offset: offset(n), len: block };
        world.submit((0..512).map(zero).collect(), 0).unwrap();
        world.run();
    }
}

fn await_checkpoint(world: &mut World) {
    let (before, data) = (world.store.counters().checkpoints, Bytes::from(vec![1; 256 << 10]));
    while world.store.counters().checkpoints < before + 2 {
        world.submit(vec![TxnOp::Write { o: name(9), offset: 0, data: data.clone() }], 0).unwrap();
        world.run();
    }
}

#[test]
fn the_runs_of_an_object_may_exceed_a_segment_and_so_may_its_garbage() {
    let mut world = World::new(64 << 20, 8 << 20);
    fragment(&mut world);
    await_checkpoint(&mut world);
    let mut world = world.remounted();
    assert_eq!(world.read(&name(0), 136 << 22, 10).unwrap(), vec![136; 10]);
    world.assert_consistent("fragmented");
    // The write makes a checkpoint due while each run is an entry of the root's list of garbage.
    let write = TxnOp::Write { o: name(9), offset: 0, data: vec![1; 3 << 20].into() };
    world.submit(vec![TxnOp::Remove { o: name(0) }, write], 0).unwrap();
    world.run();
    assert_eq!((world.store.failure(), world.store.counters().checkpoints > 0), (None, true));
    let mut world = world.remounted();
    world.assert_consistent("removed");
    assert_eq!(world.read(&name(1), 136 << 22, 10).unwrap(), vec![136; 10]);
}

/// Release 0.2.0 journaled such an onode, and then failed in every checkpoint.
#[test]
fn a_store_with_an_oversized_onode_in_its_journal_recovers() {
    let (mut world, mut model) = (World::of_older_format(64 << 20, 1 << 20), Model::new());
    world.fault =
        Some(Box::new(|_, effect| matches!(effect, StoreEffect::Write { durable: false, .. })));
    let ops: Vec<_> = (0..6).flat_map(|batch| xattrs(800, batch)).collect();
    ops.iter().for_each(|op| apply_to_model(&mut model, op));
    world.submit(ops, 1).unwrap();
    world.run();
    assert!(world.store.failure().is_some());
    let world = world.remounted();
    assert_eq!((world.store.failure(), world.store.counters().checkpoints), (None, 1));
    let mut world = world.remounted();
    world.assert_consistent("recovered");
    assert!(world.contents() == model);
}

#[test]
fn a_crash_at_every_request_while_an_oversized_onode_is_rewritten() {
    for mut world in [World::new(40 << 20, 0), World::zoned(0)] {
        let (mut rng, mut old) = (Rng(1), Model::new());
        (0..4).for_each(|batch| commit(&mut world, &mut old, xattrs(4, batch)));
        let (mut new, ops) = (old.clone(), xattrs(4, 4));
        ops.iter().for_each(|op| apply_to_model(&mut new, op));
        let before = world.store.counters().checkpoints;
        world.submit(ops, 1).unwrap();
        for step in 0.. {
            assert!(step < 200, "{}", world.store.space_line());
            world.turn();
            let disk = crashed_disk(&world.disk, world.waiting.iter(), FATES[step % 4], &mut rng);
            let mut after = World::formatted(disk, StoreConfig { nonce: 77, ..world.config });
            after.assert_consistent("crashed");
            let (found, durable) = (after.contents(), StoreEvent::Durable { token: 1 });
            assert!(found == new || found == old && !world.events.contains(&durable), "{step}");
            if world.waiting.is_empty() {
                break;
            }
            world.perform(rng.below(world.waiting.len() as u64) as usize);
        }
        assert!(world.store.counters().checkpoints > before);
        world.assert_consistent("rewritten");
    }
}

#[test]
fn a_full_store_rewrites_and_removes_an_onode_of_many_segments() {
    let (mut world, mut model) = (World::new(80 << 20, 1 << 20), Model::new());
    for batch in 0..20 {
        let value = Bytes::from(vec![batch; VALUE_BYTES_MAX]);
        let name_of_xattr = format!("{batch}").into();
        commit(
            &mut world,
            &mut model,
            vec![TxnOp::SetXattr { o: name(0), name: name_of_xattr, value }],
        );
    }
    fill(&mut world);
    let clone = world.submit(vec![TxnOp::Clone { o: name(0), to: name(1) }], 0);
    world.run();
    let is_refused = world.events.iter().any(|event| matches!(event, StoreEvent::Refused { .. }));
    assert!(is_refused || clone == Err(SubmitError::Full), "a clone would copy the onode");
    // Holes in the segments of data leave the cleaner to provide the free ones.
    for round in 0..3 {
        for n in (100 + round..250).step_by(4) {
            world.submit(vec![TxnOp::Remove { o: name(n) }], 0).unwrap();
        }
        fill(&mut world);
        let remove = TxnOp::RemoveXattr { o: name(0), name: format!("{round}").into() };
        commit(&mut world, &mut model, vec![remove]);
    }
    let mut world = world.remounted();
    assert!(world.metadata(&name(0)) == model[&*name(0)]);
    world.submit(vec![TxnOp::Remove { o: name(0) }], 0).unwrap();
    await_checkpoint(&mut world);
    assert!(world.store.statfs().available > 20 << 20, "{}", world.store.space_line());
    world.assert_consistent("removed");
}

/// A full store whose object 0 has these omap keys.
fn full_with_keys(count: usize, len: usize) -> (World, Vec<Bytes>) {
    let mut world = World::new(64 << 20, 32 << 20);
    let keys: Vec<Bytes> = (0..count).map(|n| format!("{n:0len$}").into()).collect();
    for keys in keys.chunks(200) {
        let pairs = keys.iter().map(|key| (key.clone(), Bytes::new())).collect();
        world.submit(vec![TxnOp::OmapSet { o: name(0), pairs }], 0).unwrap();
    }
    fill(&mut world);
    (world, keys)
}

#[test]
fn a_full_store_removes_many_short_keys_at_once() {
    let (mut world, keys) = full_with_keys(10_000, 8);
    world.submit(vec![TxnOp::OmapRemove { o: name(0), keys }], 0).unwrap();
    assert!(world.metadata(&name(0)).omap.is_empty());
}

#[test]
fn a_removal_that_the_journal_of_a_full_store_cannot_hold_is_refused_and_works_in_parts() {
    let (mut world, keys) = full_with_keys(20_000, 500);
    let remove = |keys: &[Bytes]| vec![TxnOp::OmapRemove { o: name(0), keys: keys.to_vec() }];
    assert_eq!(world.submit(remove(&keys), 0), Err(SubmitError::Full));
    keys.chunks(1000).for_each(|keys| world.submit(remove(keys), 0).unwrap());
    assert!(world.metadata(&name(0)).omap.is_empty());
}
