//! Each account altered by itself: the check says which.

use super::*;
use crate::meta::address::Slot;
use crate::meta::group::GroupMut;
use crate::testing::{Rig, name, write};
use crate::txn::TxnOp;
use bytes::Bytes;
use types::node::BLOCK_SIZE;

/// Two objects, the second of which shares the first one's ten blocks, and an omap.
fn made() -> Core {
    let mut rig = Rig::new();
    let pairs = vec![(Bytes::from_static(b"k"), Bytes::from_static(b"v"))];
    let ops = vec![
        TxnOp::Write { o: name(1), offset: 0, data: vec![1; 10 * BLOCK_SIZE].into() },
        TxnOp::Clone { o: name(1), to: name(2) },
        TxnOp::Write { o: name(3), offset: 0, data: vec![3; BLOCK_SIZE].into() },
        TxnOp::OmapSet { o: name(3), pairs },
    ];
    rig.commit(ops);
    rig.core
}

fn findings(core: &Core) -> Vec<String> {
    let mut check = Check::of(core);
    while matches!(check.step(core), CheckStep::Again) {}
    check.take_findings().iter().map(Finding::to_string).collect()
}

fn with_group(core: &mut Core, laddr: u64, change: impl FnOnce(&mut GroupMut)) {
    core.meta.change_group(laddr / GROUP, change);
}

fn set(group: &mut GroupMut, index: u8, place: u32) {
    group.put(Slot::plain(index), BlockRef { place, crc: 1, refs: 1 });
}

fn set_refs(group: &mut GroupMut, slot: Slot, refs: u16) {
    group.put(slot, BlockRef { refs, ..group.get(slot).unwrap() });
}

#[test]
fn the_references_of_versions_are_checked() {
    for (refs, wanted) in [(0, "has more shares"), (2, "has 1 shares fewer")] {
        let mut rig = Rig::new();
        let clone = TxnOp::Clone { o: name(1), to: name(2) };
        rig.commit(vec![write(1, 0, 10, 1), clone, write(1, 3, 1, 2)]);
        assert_eq!(findings(&rig.core), [""; 0]);
        with_group(&mut rig.core, 0, |g| set_refs(g, Slot { index: 3, version: 1 }, refs));
        let wanted = format!("block 0x100000000000003 {wanted}");
        assert!(findings(&rig.core).iter().any(|finding| finding.contains(&wanted)), "{wanted}");
    }
}

#[test]
fn each_account_is_checked() {
    assert_eq!(findings(&made()), [""; 0]);
    let says = |tamper: &dyn Fn(&mut Core), wanted: &str| {
        let mut core = made();
        tamper(&mut core);
        let findings = findings(&core);
        assert!(findings.iter().any(|f| f.contains(wanted)), "{wanted}: {findings:#?}");
    };
    says(
        &|s| with_group(s, 0, |g| set_refs(g, Slot::plain(3), 1)),
        "o2:head: block 0x3 has more shares",
    );
    says(&|s| with_group(s, 0, |g| set_refs(g, Slot::plain(3), 4)), "block 0x3 has 2 shares fewer");
    says(&|s| with_group(s, 0, |g| set(g, 20, 9000)), "block 0x14 lies outside");
    says(&|s| with_group(s, 64 * 1024, |g| set(g, 20, 500)), "belongs to no object");
    says(
        &|s| {
            let place = s.meta.block(0).unwrap().unwrap().0;
            with_group(s, 0, |g| set(g, 1, place));
        },
        "block 0x1 lies where another block lies too",
    );
    says(&|s| with_group(s, 0, |g| set_refs(g, Slot::plain(0), 0)), "10 blocks of data, not 11");
    says(
        &|s| with_group(s, 0, |g| set_refs(g, Slot::plain(0), 0)),
        "segment 0: 10 blocks live, not 11",
    );
    says(
        &|s| {
            let (key, spot) = (key::lba_key(0), Default::default());
            let mut value = s.meta.lba.get(&s.meta.pager, &spot, &key).unwrap().unwrap().to_vec();
            value[0] = 0;
            s.meta.lba.insert(&mut s.meta.pager, &spot, &key, &value);
        },
        "the group of the blocks from 0x0 on",
    );
    says(&|s| s.meta.objects += 1, "3 objects, not 4");
    says(&|s| s.meta.next_laddr = 5, "block 0x0 was never given out");
    says(
        &|s| {
            let key = key::omap_key(1, b"more");
            s.meta.omap.insert(&mut s.meta.pager, &Default::default(), &key, b"v");
        },
        "o3:head: the omap has 2 keys, its object counts 1",
    );
    says(
        &|s| {
            let key = key::omap_key(9, b"stray");
            s.meta.omap.insert(&mut s.meta.pager, &Default::default(), &key, b"v");
        },
        "omap 9 has no object",
    );
    says(&|s| s.segments.meta_birth(s.segments.start(7), 3), "segment 7: 0 blocks live, not 3");
}
