//! Xattrs, omap values and omap headers that are too large for a page, and so are stored as data blocks.

use crate::common::{BLOCK, Model, Rng, long_run, name, seed_range};
use crate::crash::look_at_crashes;
use crate::world::{World, apply_to_model, random_op};
use bytes::Bytes;
use seastore::*;

const MIB: usize = 1 << 20;

fn xattr(object: u64, key: &str, value: Bytes) -> TxnOp {
    TxnOp::SetXattr { o: name(object), name: key.to_owned().into(), value }
}

fn omap(object: u64, key: &str, value: Bytes) -> TxnOp {
    TxnOp::OmapSet { o: name(object), pairs: vec![(key.to_owned().into(), value)] }
}

/// Sets, replaces, removes and clones large values on three objects, mixed with all other operations.
fn random_ops(rng: &mut Rng, source: &Bytes) -> Vec<TxnOp> {
    let op = |rng: &mut Rng| {
        let (object, key) = (rng.below(3), format!("key{:03}", rng.below(2) * 20));
        let len = match rng.below(6) {
            0 => 0,
            1 => 300 << 10,
            2 => VALUE_BYTES_MAX + BLOCK,
            _ => VALUE_BYTES_MAX + 1 + rng.below(200 << 10) as usize,
        };
        let value = source.slice(rng.below(1000) as usize..).slice(..len);
        let o = name(object);
        match rng.below(14) {
            0..=2 => xattr(object, &key, value),
            3..=5 => omap(object, &key, value),
            6 => TxnOp::OmapSetHeader { o, header: value },
            7 => TxnOp::RemoveXattr { o, name: key.into() },
            8 => TxnOp::OmapRemove { o, keys: vec![key.into()] },
            9 => TxnOp::OmapRemoveRange { o, first: "key000".into(), last: key.into() },
            10 if rng.chance(2) => TxnOp::OmapClear { o },
            10 => TxnOp::Clone { o, to: name(rng.below(3)) },
            _ => random_op(rng, 3, 9_000),
        }
    };
    (0..1 + rng.below(3)).map(|_| op(rng)).collect()
}

fn world_of(seed: u64) -> World {
    let cache = StoreConfig::CACHE_BYTES_MIN;
    if seed % 2 == 1 { World::zoned(cache) } else { World::new(32 << 20, cache) }
}

#[test]
fn large_values_follow_the_model_through_cleaning_and_mounts() {
    for seed in seed_range(2) {
        let mut rng = Rng(seed);
        let (source, mut world, mut model) = (rng.bytes(MIB), world_of(seed), Model::new());
        let mut moved = 0;
        for step in 1..=150 {
            let mut ops = random_ops(&mut rng, &source);
            // These blocks stay, so that segments are not free without the cleaner.
            ops.push(TxnOp::Write {
                o: name(3),
                offset: step << 15,
                data: source.slice(..1 << 15),
            });
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
            world.submit(ops, 0).unwrap_or_else(|e| panic!("seed {seed}, step {step}: {e}"));
            if step % 5 == 0 {
                let o = name(rng.below(3));
                let (found, info) = (world.metadata(&o), world.look(|s| s.stat(&o)).unwrap());
                let expected = model.get(&*o).cloned().unwrap_or_default();
                assert!(found.xattrs == expected.xattrs && found.omap == expected.omap);
                assert!(found.header == expected.header, "seed {seed}, step {step}");
                assert_eq!(info.map_or(0, |info| info.omap_header_bytes), expected.header.len());
            }
            if step % 50 == 0 {
                world.run();
                moved += world.store.counters().cleaner_bytes;
                world = world.remounted();
                world.assert_consistent(&format!("seed {seed}, step {step}"));
                assert!(world.contents() == model, "seed {seed}, step {step}");
            }
        }
        assert!(moved > 0, "seed {seed}: the cleaner has moved nothing");
        world.submit((0..4).map(|n| TxnOp::Remove { o: name(n) }).collect(), 0).unwrap();
        world.run();
        assert_eq!(world.store.statfs().data, 0, "seed {seed}");
    }
}

#[test]
fn a_crash_keeps_a_large_value_whole_or_not_at_all() {
    for seed in seed_range(2) {
        let mut rng = Rng(seed + 100);
        let (source, mut world) = (rng.bytes(MIB), world_of(seed));
        let mut models = vec![Model::new()];
        for step in 0..5 {
            let mut ops = random_ops(&mut rng, &source);
            ops.push(omap(0, "key000", source.slice(step..VALUE_BYTES_MAX + 10)));
            let mut model = models[step].clone();
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
            models.push(model);
            world.events.clear();
            world.submit(ops, 1).unwrap();
            world.turn();
            while !world.waiting.is_empty() {
                let is_durable = world.events.contains(&StoreEvent::Durable { token: 1 });
                if long_run() || rng.chance(4) {
                    look_at_crashes(&world, step + usize::from(is_durable), &models, &mut rng);
                }
                world.perform(rng.below(world.waiting.len() as u64) as usize);
                world.turn();
            }
        }
    }
}

#[test]
fn the_largest_value_is_stored_and_does_not_stay_in_memory() {
    let mut world = World::new(192 << 20, StoreConfig::CACHE_BYTES_MIN);
    let longer = Bytes::from(Rng(1).bytes(MIB + 1).repeat(128)).slice(..=LARGE_VALUE_BYTES_MAX);
    let (o, value) = (name(0), longer.slice(1..));
    let header = TxnOp::OmapSetHeader { o: o.clone(), header: longer.clone() };
    for op in [xattr(0, "x", longer.clone()), omap(0, "k", longer), header] {
        assert!(matches!(world.submit(vec![op], 0), Err(SubmitError::Invalid { op: 0, .. })));
    }
    world.submit(vec![omap(0, "k", value.clone())], 0).unwrap();
    assert_eq!(world.submit(vec![xattr(1, "x", value.clone())], 0), Err(SubmitError::Full));
    // A clone shares the value, and neither that nor a write to the object copies it.
    world.run();
    let before = world.store.counters().device_bytes;
    world
        .submit(vec![TxnOp::Clone { o: o.clone(), to: name(1) }, xattr(0, "x", "y".into())], 0)
        .unwrap();
    world.submit(vec![TxnOp::Remove { o }], 0).unwrap();
    world.run();
    assert!(world.store.counters().device_bytes - before < 4 << 20);
    let mut world = world.remounted();
    assert_eq!(world.look(|s| s.omap_bytes(&name(1))), Ok(1 + value.len() as u64));
    assert_eq!(world.store.cached_value_bytes(), 0);
    assert_eq!(world.look(|s| Ok(s.omap_get(&name(1), b"k")? == Some(&value[..]))), Ok(true));
    (0..2).for_each(|_| world.turn());
    assert_eq!(world.store.cached_value_bytes(), 0);
    world.assert_consistent("the largest value");
}

/// Each restart needs all earlier values again, and together they are far larger than the cache.
#[test]
fn an_access_keeps_its_values_until_it_ends() {
    let mut world = World::new(32 << 20, StoreConfig::CACHE_BYTES_MIN);
    let mut rng = Rng(1);
    let ops = (0..3).map(|n| omap(0, &format!("k{n}"), rng.bytes(5 * MIB))).collect();
    world.submit(ops, 0).unwrap();
    world.run();
    let mut fetches = 0;
    while let Err(miss) = world.store.omap_scan(&name(0), None, b"", &mut |_, _| true) {
        fetches += 1;
        assert!(fetches < 10, "the scan makes no progress");
        world.events.clear();
        world.store.fetch(&miss, 1, &mut world.waiting);
        while !world.events.contains(&StoreEvent::Fetched { token: 1, result: Ok(()) }) {
            world.step_or_wait();
        }
        world.turn();
    }
}

#[test]
fn a_value_that_is_replaced_while_it_is_read_is_read_again() {
    let mut world = World::new(32 << 20, 1 << 20);
    let (old, new) = (Rng(1).bytes(5 * MIB), Rng(2).bytes(5 * MIB));
    world.submit(vec![xattr(0, "x", old)], 0).unwrap();
    world.run();
    let miss = world.store.xattr(&name(0), b"x").unwrap_err();
    world.store.fetch(&miss, 1, &mut world.waiting);
    world.submit(vec![xattr(0, "x", new.clone())], 0).unwrap();
    world.run();
    assert!(world.events.contains(&StoreEvent::Fetched { token: 1, result: Ok(()) }));
    assert_eq!(world.look(|s| Ok(s.xattr(&name(0), b"x")? == Some(&new[..]))), Ok(true));
}

#[test]
fn a_corrupt_value_names_its_object_and_can_be_replaced() {
    let mut world = World::new(32 << 20, 1 << 20);
    let value = Rng(1).bytes(MIB);
    world.submit(vec![xattr(0, "x", value.clone()), xattr(0, "y", "small".into())], 0).unwrap();
    world.run();
    let block = world.disk.blocks.values_mut().find(|block| block[..] == value[BLOCK..2 * BLOCK]);
    *block.unwrap() = [0; BLOCK].into();
    let read = |world: &mut World, key: &[u8]| {
        world.look(|s| Ok(s.xattr(&name(0), key)?.map(<[u8]>::len)))
    };
    assert!(matches!(read(&mut world, b"x"), Err(ReadError::Corrupt(c)) if c.object == name(0)));
    assert_eq!(read(&mut world, b"y"), Ok(Some(5)));
    world.submit(vec![xattr(0, "x", value)], 0).unwrap();
    assert_eq!(read(&mut world, b"x"), Ok(Some(MIB)));
}

#[test]
fn a_value_of_all_available_space_is_written_and_its_space_comes_back() {
    for mut world in [world_of(0), world_of(1)] {
        let source = Rng(1).bytes(24 * MIB);
        let mut len = world.store.usage().available as usize + MIB;
        for round in 0..4 {
            while world.submit(vec![omap(0, "k", source.slice(..len))], 0) == Err(SubmitError::Full)
            {
                len -= 64 << 10;
            }
            assert!(len > 10 * MIB, "round {round}: {len}");
            world.run();
            world.submit(vec![TxnOp::OmapClear { o: name(0) }], 0).unwrap();
        }
        world.run();
        assert_eq!((world.store.failure(), world.store.statfs().data), (None, 0));
    }
}

#[test]
fn the_xattrs_of_one_object_may_exceed_a_segment() {
    let mut world = World::new(32 << 20, 1 << 20);
    let (mut rng, mut model) = (Rng(1), Model::new());
    for (n, len) in [VALUE_BYTES_MAX; 3].into_iter().chain([2000; 600]).enumerate() {
        let op = xattr(0, &format!("x{n}"), rng.bytes(len));
        apply_to_model(&mut model, &op);
        world.submit(vec![op], 0).unwrap();
    }
    world.run();
    assert!(world.store.counters().checkpoints > 0);
    assert!(world.remounted().contents() == model);
}

/// A page of just over half a segment leaves the rest of its segment empty.
#[test]
fn many_values_of_half_a_segment_in_one_transaction_leave_room_for_the_checkpoint() {
    let value = Rng(1).bytes(VALUE_BYTES_MAX);
    let mut world = World::new(96 << 20, 1 << 20);
    let submit = |world: &mut World, count: u64| {
        world.submit((0..count).map(|n| omap(0, &format!("k{n}"), value.clone())).collect(), 0)
    };
    let accepted = (1..100).rev().find(|count| submit(&mut world, *count).is_ok());
    assert!(accepted > Some(20), "{accepted:?}");
    world.run();
    assert_eq!(world.store.failure(), None);
}

/// The removal of a large object is left to the background, unless the transaction has made it a small one.
#[test]
fn an_object_that_shrinks_and_is_removed_in_one_transaction_has_its_pages_read() {
    let shrink = [
        TxnOp::Truncate { o: name(0), size: 8 << 20 },
        TxnOp::RemoveXattr { o: name(0), name: "x".into() },
    ];
    for op in shrink {
        let mut world = World::new(64 << 20, 0);
        let data = Bytes::from(vec![1; 12 * MIB]);
        let write = |n| TxnOp::Write { o: name(n), offset: 0, data: data.clone() };
        let tail = match op {
            TxnOp::Truncate { .. } => {
                TxnOp::Write { o: name(0), offset: 12 << 20, data: data.clone() }
            }
            _ => xattr(0, "x", data.clone()),
        };
        world.submit(vec![write(0), tail, TxnOp::Clone { o: name(0), to: name(1) }], 0).unwrap();
        world.run();
        let mut world = world.remounted();
        world.submit(vec![op, TxnOp::Remove { o: name(0) }], 0).unwrap();
        world.run();
        world.assert_consistent("removed");
    }
}
