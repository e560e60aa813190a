//! An inner page or a root that rots is rebuilt from its children.

use crate::common::{Disk, Model, name};
use crate::world::{World, apply_to_model};
use bytes::Bytes;
use seastore::{StoreEvent, TxnOp};
use std::collections::BTreeMap;

/// Long keys that differ only at their end give the omap tree three levels.
fn change(world: &mut World, model: &mut Model, objects: std::ops::Range<u64>) {
    for n in objects {
        let pairs =
            (0..4).map(|key| (format!("{key:0>300}").into(), Bytes::from(vec![n as u8; 400])));
        let ops = vec![
            TxnOp::Write { o: name(n), offset: 0, data: vec![n as u8; 4096].into() },
            TxnOp::OmapSet { o: name(n), pairs: pairs.collect() },
        ];
        ops.iter().for_each(|op| apply_to_model(model, op));
        world.submit(ops, n).unwrap();
        world.run();
    }
}

/// The last block that holds each inner page, with the page's kind and level. The device has not been reused.
fn inner_pages(disk: &Disk) -> impl Iterator<Item = (u64, u8, u8)> {
    let pages = disk.blocks.iter().filter(|(_, block)| block.starts_with(b"KSpg") && block[9] > 0);
    let by_id = pages.map(|(at, block)| (block[4..8].to_vec(), (*at, block[8], block[9])));
    by_id.collect::<BTreeMap<_, _>>().into_values()
}

fn is_rebuilt(world: &World) -> bool {
    world.events.iter().any(|event| matches!(event, StoreEvent::PageRebuilt { .. }))
}

#[test]
fn any_inner_page_may_rot_with_or_without_a_journal_that_needs_it() {
    let (mut world, mut model) = (World::new(64 << 20, 0), Model::new());
    change(&mut world, &mut model, 0..400);
    let mut rebuilt = Vec::new();
    for (block, kind, level) in inner_pages(&world.disk) {
        let mut disk = world.disk.clone();
        let mut rotten = disk.blocks[&block].to_vec();
        rotten[100] ^= 1;
        disk.blocks.insert(block, rotten.into());
        let mut damaged = World::opened(disk, world.config).mounted();
        assert!(damaged.contents() == model, "block {block}");
        if !is_rebuilt(&damaged) {
            continue;
        }
        rebuilt.push((kind, level));
        let mut model = model.clone();
        change(&mut damaged, &mut model, 390..410);
        let mut repaired = damaged.remounted();
        assert!(repaired.contents() == model && !is_rebuilt(&repaired), "block {block}");
        repaired.assert_consistent("after the rebuild");
    }
    for kind_and_level in [(1, 1), (2, 1), (3, 1), (3, 2)] {
        assert!(rebuilt.contains(&kind_and_level), "{kind_and_level:?} in {rebuilt:?}");
    }
}
