//! A deep scrub checks all that is stored: the hashes of blocks, and both copies of metadata.

use super::trio::Trio;
use crate::shard::tests::*;
use seastore::Contents;
use seastore::quarantine::LostBlock;
use types::hash::crc32c;

const BLOCK: usize = 4096;
const OFFSET: u64 = 3 * BLOCK as u64;

fn x() -> HObject {
    HObject::head(PG.pool, "", "", "x")
}

/// All such blocks have the same CRC32C.
fn ending_in_its_crc(fill: u8) -> Bytes {
    let mut block = vec![fill; BLOCK - 4];
    block.extend(crc32c(!0, &block).to_le_bytes());
    block.into()
}

impl World {
    /// Stores the block of `x` as releases up to 0.5.0 did. Only a quarantined block still gets a
    /// CRC32C, so this writes one and then mends it on the device.
    fn store_old_block(&mut self, block: &Bytes) {
        let known = LostBlock { checksum: crc32c(!0, block), candidate: block.clone() };
        let (o, known) = (x().into(), Some(Box::new(known)));
        let lose = TxnOp::Lose { o, offset: OFFSET, len: BLOCK as u64, known };
        self.shard.submit_raw(vec![lose].into());
        self.settle();

        let mut blocks = self.disk.as_chunks_mut::<BLOCK>().0.iter_mut();
        blocks.find(|stored| stored[0] == !block[0] && stored[1..] == block[1..]).unwrap()[0] ^= !0;
    }

    fn has_old_block(&self, bytes: &Bytes) -> bool {
        let contents = Contents::Data { offset: OFFSET, bytes: bytes.clone() };
        self.shard.store().has_old_blocks(&x(), &contents).unwrap()
    }
}

/// `x` has a hole, and then an old block that was written with ones and holds these bytes.
fn with_old_blocks(fills: [u8; 3]) -> Trio {
    let mut trio = Trio::new(|_| {});
    trio.run(Op::write(OFFSET, ending_in_its_crc(1))).unwrap();
    for (w, fill) in trio.osds.iter_mut().zip(fills) {
        w.store_old_block(&ending_in_its_crc(fill));
    }
    trio
}

fn old_blocks(trio: &Trio) -> [bool; 3] {
    trio.osds.each_ref().map(|w| w.has_old_block(&ending_in_its_crc(1)))
}

#[test]
fn a_lost_write_of_a_block_that_ends_in_its_own_crc_is_found_and_repaired() {
    for fills in [[2, 1, 1], [1, 1, 2]] {
        let mut trio = with_old_blocks(fills);
        assert_eq!((trio.scrub(false), old_blocks(&trio)), (1, [true; 3]));
        assert!(trio.osds[0].alarms[0].ends_with("has other data"), "{:?}", trio.osds[0].alarms);

        assert_eq!((trio.scrub(true), old_blocks(&trio)), (0, [false; 3]));
        assert_eq!(trio.run(Op::read(OFFSET, 0)), Ok(ending_in_its_crc(1)));
    }
}

#[test]
fn values_that_end_in_their_own_crc_are_told_apart() {
    let (o, name, value) = (Rc::new(x()), Bytes::from("_a"), ending_in_its_crc);
    let changes = |fill| {
        [
            TxnOp::SetXattr { o: o.clone(), name: name.clone(), value: value(fill) },
            TxnOp::OmapSet { o: o.clone(), pairs: vec![(name.clone(), value(fill))] },
        ]
    };
    for wrong in changes(2) {
        let mut trio = Trio::new(|_| {});
        trio.run(Op::write(0, "data".into())).unwrap();
        trio.osds.iter_mut().for_each(|w| w.shard.submit_raw(Vec::from(changes(1)).into()));
        assert_eq!(trio.scrub(false), 0);
        trio.osds[1].shard.submit_raw(vec![wrong].into());
        assert_eq!(trio.scrub(false), 1);
    }
}

#[test]
fn old_blocks_get_their_hash_durably_and_nothing_is_written() {
    let mut trio = with_old_blocks([1; 3]);
    let written = |trio: &Trio| trio.osds.each_ref().map(|w| w.shard.store().counters().user_bytes);
    trio.without_hashes = Some(OsdId(2));
    assert_eq!((trio.scrub(false), old_blocks(&trio)), (0, [true; 3]));

    trio.without_hashes = None;
    let before = written(&trio);
    assert_eq!((trio.scrub(false), old_blocks(&trio)), (0, [false; 3]));
    assert!(written(&trio).iter().zip(before).all(|(now, before)| now - before < BLOCK as u64));

    let [w, ..] = trio.osds;
    let mut w = w.restarted();
    w.with(NOW, |_, cx| drop(cx.tasks.read(cx, &x(), 0..u64::MAX)));
    w.settle();
    assert!(!w.has_old_block(&ending_in_its_crc(1)));
    assert_eq!(w.shard.store().allocated_bytes(&x(), 0, u64::MAX), Ok(BLOCK as u64));
}

#[test]
fn a_replica_without_hashes_is_compared_by_its_crcs() {
    let mut trio = with_old_blocks([1; 3]);
    trio.without_hashes = Some(OsdId(2));
    let write = TxnOp::Write { o: x().into(), offset: 0, data: "other".into() };
    trio.osds[2].shard.submit_raw(vec![write].into());
    assert_eq!(trio.scrub(false), 1);
}

#[test]
fn every_replica_repairs_the_second_copies_of_its_metadata() {
    let mut trio = Trio::new(|_| {});
    let pairs = Vec::from_iter((0..200).map(|key| (vec![key].into(), vec![key; 3000].into())));
    trio.run(Op::omap_set_vals(&pairs)).unwrap();
    for w in &mut trio.osds {
        w.shard.store_mut().request_checkpoint();
        w.settle();
        let mut seen = std::collections::BTreeSet::new();
        let pages =
            w.disk.as_chunks_mut::<BLOCK>().0.iter_mut().filter(|block| block.starts_with(b"KSpg"));
        pages.filter(|page| !seen.insert(page.to_vec())).for_each(|second| second[99] ^= 1);
    }

    let mut repairs = || {
        assert_eq!(trio.scrub(false), 0);
        trio.wait(30);
        trio.osds.each_mut().map(|w| w.alarms.drain(..).filter(|a| a.contains("rewritten")).count())
    };
    assert!(repairs().iter().all(|count| *count >= 200));
    assert_eq!(repairs(), [0; 3]);
}
