//! Segments that the cleaner cannot empty, for a while or permanently.

use crate::common::{BLOCK, Rng, name};
use crate::flaws::{Flaw, Flaws};
use crate::world::World;
use seastore::*;
use std::time::Duration;
use types::Instant;

const OBJECTS: u64 = 8;
const OBJECT_BLOCKS: u64 = 400;

/// A pure log that is two thirds full, and in which each leaf maps blocks of all segments. Block `n` of an object is
/// filled with the byte `n`.
fn scattered() -> World {
    let mut world = World::new(32 << 20, 0);
    world.flaws = Some(Flaws::default());
    world.store.set_rewrite_in_place(RewriteInPlace::Never);
    for block in (0..OBJECT_BLOCKS).step_by(4) {
        world.submit((0..OBJECTS).map(|object| write(object, block)).collect(), 0).unwrap();
        world.run();
    }
    assert_eq!(overwrite(&mut world, 1..OBJECTS, 1000), Ok(()));
    assert!(world.store.counters().segments_cleaned > 0);
    world
}

fn write(object: u64, block: u64) -> TxnOp {
    let data: Vec<u8> = (block..block + 4).flat_map(|block| [block as u8; BLOCK]).collect();
    TxnOp::Write { o: name(object), offset: block * BLOCK as u64, data: data.into() }
}

/// Each write takes 10 ms.
fn overwrite(
    world: &mut World,
    objects: std::ops::Range<u64>,
    count: u64,
) -> Result<(), SubmitError> {
    let mut rng = Rng(world.io_count);
    for _ in 0..count {
        let object = objects.start + rng.below(objects.end - objects.start);
        world.pass(Duration::from_millis(10));
        world.submit(vec![write(object, rng.below(OBJECT_BLOCKS / 4) * 4)], 0)?;
        world.run();
    }
    Ok(())
}

fn rest(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.pass(Duration::from_secs(1));
        world.run();
    }
}

fn flaws(world: &mut World) -> &mut Flaws {
    world.flaws.as_mut().unwrap()
}

fn has_written_off(world: &World) -> bool {
    world.events.iter().any(|event| matches!(event, StoreEvent::Uncleanable { .. }))
}

/// All space is available again, the store can be overwritten, and it holds what it should.
fn assert_recovered(mut world: World, available: u64) {
    assert!(
        world.store.usage().available + (256 << 10) > available,
        "{}",
        world.store.space_line()
    );
    assert_eq!(overwrite(&mut world, 0..OBJECTS, 2000), Ok(()));
    let expected: Vec<u8> = (0..OBJECT_BLOCKS).flat_map(|block| [block as u8; BLOCK]).collect();
    for object in 0..OBJECTS {
        assert!(world.read(&name(object), 0, u64::MAX).unwrap() == expected, "object {object}");
    }
    world.assert_consistent("after the fault");
}

#[test]
fn writes_wait_for_a_short_outage_and_a_long_one_makes_the_store_full_until_it_ends() {
    for (seconds, result) in [(10, Ok(())), (100, Err(SubmitError::Full))] {
        let mut world = scattered();
        world.store.set_cache_bytes(8 << 20);
        let available = world.store.usage().available;
        world.contents();
        flaws(&mut world).outage_until = world.now + Duration::from_secs(seconds);

        assert_eq!(overwrite(&mut world, 1..OBJECTS, 2000), result);
        assert_eq!(has_written_off(&world), result.is_err());
        assert_eq!(world.store.usage().available == 0, result.is_err());

        rest(&mut world, 3 * seconds);
        assert_recovered(world, available);
    }
}

#[test]
fn a_lost_leaf_makes_the_store_full_and_leaves_space_for_removals() {
    let mut world = scattered();
    let available = world.store.usage().available;
    // This adds nothing, and asks for a checkpoint, so that a mount needs no page.
    world.store.add_ballast(u64::MAX);
    world.run();

    // The first leaf of addresses maps object 0, which nothing overwrites.
    let config = StoreConfig { salvage: true, ..world.config };
    let mut salvaged = world.reopened(world.disk.clone(), config).mounted();
    salvaged.read(&name(0), 0, 1).unwrap();
    let [.., leaf, copy, _data] = flaws(&mut salvaged).recent[..] else {
        panic!("nothing was read")
    };
    let unreadable = [leaf, copy].map(|block| (block, Flaw::Unreadable { until: Instant::NEVER }));
    flaws(&mut world).blocks.extend(unreadable);
    let mut world = world.reopened(world.disk.clone(), world.config);
    world.store.set_rewrite_in_place(RewriteInPlace::Never);
    world.mount().unwrap();

    let mut added = 0;
    while overwrite(&mut world, 4..OBJECTS, 4).is_ok()
        && world.submit(vec![write(99, added)], 0).is_ok()
    {
        added += 4;
    }
    let names_leaf = |event: &StoreEvent| {
        matches!(event, StoreEvent::PageUnreadable(ReadError::Metadata { device_offset, .. })
            if *device_offset == leaf * BLOCK as u64)
    };
    assert!(has_written_off(&world) && world.events.iter().any(names_leaf));
    rest(&mut world, 2000);
    assert_eq!(world.store.usage().available, 0);
    assert!(added * (BLOCK as u64) < available - (1 << 20), "{added} blocks of {available} bytes");
    for _ in 0..1000 {
        world.submit(vec![TxnOp::Remove { o: name(99) }], 0).unwrap();
        world.run();
    }

    flaws(&mut world).heal();
    rest(&mut world, 600);
    assert_recovered(world, available);
}

#[test]
fn damaged_headers_pin_no_segment() {
    for is_readable in [false, true] {
        let mut world = scattered();
        let available = world.store.usage().available;
        let headers = world.disk.blocks.iter().filter(|(_, bytes)| bytes.starts_with(b"KSr2"));
        let headers: Vec<u64> = headers.map(|(block, _)| *block).collect();
        for block in headers {
            let flaw = match is_readable {
                true => Flaw::Holds(vec![0; BLOCK].into()),
                false => Flaw::Unreadable { until: Instant::NEVER },
            };
            flaws(&mut world).blocks.insert(block, flaw);
        }

        assert_eq!(overwrite(&mut world, 1..OBJECTS, 3000), Ok(()));
        flaws(&mut world).heal();
        assert_recovered(world, available);
    }
}

#[test]
fn a_write_in_part_waits_for_a_block_whose_error_passes() {
    for (seconds, is_kept) in [(14, true), (16, false)] {
        let mut world = World::new(32 << 20, 0);
        world.submit(vec![write(0, 0)], 0).unwrap();
        world.run();
        world.tick();
        let outage_until = world.now + Duration::from_secs(seconds);
        world.flaws = Some(Flaws { outage_until, ..Flaws::default() });

        // An early read of the block ends at once, and its error does not count for the write.
        let miss = world.store.prefetch_edges(&name(0), 1..2).unwrap();
        world.store.fetch(&miss, 1, &mut world.waiting);
        world.turn();
        while !world.waiting.is_empty() {
            world.perform(0);
        }
        assert!(world.events.contains(&StoreEvent::Fetched { token: 1, result: Ok(()) }));

        world.submit(vec![TxnOp::Write { o: name(0), offset: 1, data: "x".into() }], 0).unwrap();
        world.run();
        rest(&mut world, 20);
        assert_eq!(world.read(&name(0), 0, 3).ok(), is_kept.then(|| "\0x\0".into()));
    }
}
