//! A crash between the two copies of an anchor, and a bad block afterwards.
//!
//! A mount reuses the segments that its checkpoint does not need, so no later mount may choose another checkpoint.

use crate::common::{BLOCK, Disk, Rng, name};
use crate::world::{World, offset_of};
use seastore::*;

const CACHE: usize = 256 << 10;

/// Returns the checkpoint that an anchor names, or `None` for another block.
fn checkpoint_of(block: &[u8]) -> Option<u64> {
    (block[..4] == *b"KSa2").then(|| u64::from_le_bytes(block[32..40].try_into().unwrap()))
}

/// Returns the newest checkpoint on the disk, and the number of its anchors.
fn newest(disk: &Disk) -> (u64, usize) {
    let all: Vec<u64> = disk.blocks.values().filter_map(|block| checkpoint_of(block)).collect();
    let newest = *all.iter().max().unwrap();
    (newest, all.iter().filter(|checkpoint| **checkpoint == newest).count())
}

/// Writes until the first anchor of checkpoint 2 is durable and the second is not. Returns the offset of the first.
fn stop_between_copies(world: &mut World) -> u64 {
    loop {
        let data = Rng(world.io_count).bytes(100_000);
        world.submit(vec![TxnOp::Write { o: name(1), offset: 0, data }], 0).unwrap();
        world.turn();
        while let Some(effect) = world.waiting.first() {
            let anchor = match effect {
                StoreEffect::Write { offset, buf, .. } if checkpoint_of(buf) == Some(2) => {
                    Some(*offset)
                }
                _ => None,
            };
            world.perform(0);
            if let Some(offset) = anchor {
                assert_eq!(newest(&world.disk), (2, 1));
                return offset;
            }
            world.turn();
        }
    }
}

fn after_crash(world: &World) -> World {
    World::opened(world.disk.clone(), StoreConfig { nonce: world.config.nonce + 1, ..world.config })
}

#[test]
fn a_mount_gives_its_checkpoint_a_second_anchor() {
    for mut world in [World::new(32 << 20, CACHE), World::zoned(CACHE)] {
        let first = stop_between_copies(&mut world);
        let mut world = after_crash(&world).mounted();
        let contents = world.contents();
        world.disk.blocks.insert(first / BLOCK as u64, vec![7; BLOCK].into());
        assert_eq!(newest(&world.disk).0, 2);
        assert!(after_crash(&world).mounted().contents() == contents);
    }
}

#[test]
fn a_mount_replaces_a_newer_anchor_that_it_could_not_read() {
    let mut world = World::new(32 << 20, CACHE);
    let first = stop_between_copies(&mut world);
    let contents = after_crash(&world).mounted().contents();
    let mut world = after_crash(&world);
    world.fault = Some(Box::new(move |_, effect| {
        matches!(effect, StoreEffect::Read { .. }) && offset_of(effect) == Some(first)
    }));
    world.store.mount(&mut world.waiting);
    while !world.events.iter().any(|event| matches!(event, StoreEvent::Mounted(_))) {
        world.perform(0);
    }
    assert_eq!(newest(&world.disk), (1, 2));
    let mut later = after_crash(&world).mounted();
    later.assert_consistent("when the block is readable again");
    assert!(later.contents() == contents);
}

/// Its root is encoded last, and must name the trees as they were when it began.
#[test]
fn a_checkpoint_does_not_see_trees_that_get_new_roots_while_it_is_written() {
    let (mut world, mut rng) = (World::new(512 << 20, 32 << 20), Rng(5));
    let written = |world: &World| world.store.counters().checkpoint_bytes;
    let before = written(&world);
    for n in 0.. {
        let xattr = TxnOp::SetXattr { o: name(n), name: "a".into(), value: rng.bytes(2000) };
        world.submit(vec![xattr], n).unwrap();
        world.step_or_wait();
        if written(&world) > before {
            break;
        }
    }

    let begun = written(&world);
    let write = TxnOp::Write { o: name(0), offset: 0, data: rng.bytes(8192) };
    let pairs = (0..200).map(|key| (format!("{key}").into(), rng.bytes(100))).collect();
    world.submit(vec![write, TxnOp::OmapSet { o: name(1), pairs }], 9999).unwrap();
    world.run();
    assert!(written(&world) > 3 * begun, "the first copy of the root had been submitted");

    let contents = world.contents();
    let mut world = world.remounted();
    world.assert_consistent("after the checkpoint");
    assert!(world.contents() == contents);
}
