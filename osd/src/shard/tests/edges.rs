//! The device reads of unaligned writes, and of updates of an object map.

use super::*;
use types::Encode;

const BLOCK: u64 = 4096;
const SECTOR_63: u64 = 63 * 512;

fn filled(byte: u8, len: u64) -> Bytes {
    vec![byte; len as usize].into()
}

impl World {
    /// Settles, and returns the number of device reads that this took.
    fn count_reads(&mut self) -> usize {
        let mut reads = 0;
        loop {
            let mut out = Vec::new();
            self.shard.end_of_turn(NOW, Some(&self.view), &mut out);
            self.take(out);
            reads += usize::from(matches!(self.due.front(), Some(StoreEffect::Read { .. })));
            if !self.one() {
                return reads;
            }
        }
    }

    /// A primary whose object `x` has this many blocks of ones.
    fn with_ones(blocks: u64) -> Self {
        let mut w = Self::new();
        w.send(1, "x", Op::write(0, filled(1, blocks * BLOCK)));
        w.settle();
        w
    }

    fn contents_of_x(&mut self) -> Bytes {
        self.send(1 << 30, "x", Op::read(0, 0));
        self.settle();
        self.replies.pop().unwrap().1.outcomes[0].output.to_bytes()
    }
}

#[test]
fn the_writes_of_an_unaligned_stream_share_one_read_and_delay_no_other_object() {
    let mut w = World::with_ones(128);
    for n in 0..32 {
        w.send(2 + n, "x", Op::write(SECTOR_63 + n * BLOCK, filled(2, BLOCK)));
    }
    w.send(99, "y", Op::write(0, filled(3, BLOCK)));
    assert_eq!(w.count_reads(), 1);
    assert!(w.results().into_iter().eq([1, 99].into_iter().chain(2..34).map(|tid| (tid, 0))));
    w.send(100, "x", Op::write(SECTOR_63 + 32 * BLOCK, filled(2, 512)));
    assert_eq!(w.count_reads(), 0, "the stream continues in the block that it has just written");
    let expected = [filled(1, SECTOR_63), filled(2, 32 * BLOCK + 512), filled(1, 88 * BLOCK)];
    assert_eq!(w.restarted().contents_of_x(), expected.concat());
}

#[test]
fn a_replica_reads_the_edges_of_a_stream_together() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    let write = |version, offset, data| {
        let (entry, changes) =
            (entry(3, version).bytes().clone(), vec![Change::Write { offset, data }]);
        Body::RepOp(RepOp { session: None, tail_replies: false, entry, changes, complete: 0 })
    };
    w.told(write(1, 0, filled(1, 128 * BLOCK)));
    for n in 0..32 {
        let body = write(2 + n, SECTOR_63 + n * BLOCK, filled(2, BLOCK));
        w.with(NOW, |parts, cx| {
            parts.on_peer(cx, PRIMARY, PeerMessage { pg: PG, epoch: Epoch(3), body })
        });
    }
    assert!(w.shard.shared.store.is_idle(), "nothing waits in the store's queue");
    assert_eq!(w.count_reads(), 1);
    assert!(matches!(w.sent.last(), Some((_, Body::RepAck(RepAck { version: 33, .. })))));
}

#[test]
fn more_edges_than_the_store_keeps_are_all_right() {
    let mut w = World::with_ones(1500);
    (0..1500).for_each(|n| w.send(2 + n, "x", Op::write(n * BLOCK, filled(2, 512))));
    w.settle();
    assert_eq!(w.contents_of_x(), [filled(2, 512), filled(1, BLOCK - 512)].concat().repeat(1500));
}

#[test]
fn an_edge_whose_prefetch_has_failed_is_read_again_for_a_later_write() {
    let mut w = World::with_ones(1);
    w.reads_fail = true;
    let x = HObject::head(PG.pool, "", "", "x");
    assert!(w.shard.shared.store.inner_mut().prefetch_edges(&x, 0..512).is_some());
    w.settle();
    w.reads_fail = false;
    w.send(2, "x", Op::write(0, filled(2, 512)));
    assert_eq!(w.contents_of_x(), [filled(2, 512), filled(1, BLOCK - 512)].concat());
}

#[test]
fn a_write_whose_edge_cannot_be_read_fails_and_costs_no_old_byte() {
    let mut w = World::with_ones(2);
    w.send(2, "x", Op::truncate(2 * BLOCK - 100));
    w.settle();
    let mut w = w.restarted();
    assert_eq!(w.contents_of_x().len() as u64, 2 * BLOCK - 100);

    w.replies.clear();
    w.reads_fail = true;
    let data = || filled(2, 512);
    let writes =
        [Op::write(0, data()), Op::write(512, data()), Op::append(data()), Op::truncate(9)];
    for (tid, write) in (1000..).zip(writes) {
        w.send(tid, "x", write);
        w.settle();
        (0..60).for_each(|_| w.pass_tick());
        assert_eq!(w.results().pop(), Some((tid, errno::EIO)));
    }
    w.send_ops(7, 1008, "x", vec![Op::truncate(4 * BLOCK), Op::write(512, data())]);
    w.settle();
    assert_eq!(w.results().pop(), Some((1008, errno::EIO)));
    w.send(1009, "x", Op::write(BLOCK, filled(3, BLOCK - 100)));
    w.settle();
    assert_eq!(w.results().pop(), Some((1009, 0)), "it keeps nothing of its block");

    w.reads_fail = false;
    assert_eq!(w.contents_of_x(), [filled(1, BLOCK), filled(3, BLOCK - 100)].concat());

    w.reads_fail = true;
    w.send(1010, "x", Op::write_full(filled(4, 100)));
    w.settle();
    assert_eq!(w.results().pop(), Some((1010, 0)));
    w.reads_fail = false;
    assert_eq!(w.contents_of_x(), filled(4, 100));
}

#[test]
fn an_object_map_in_use_is_not_read_again() {
    // The objects of images of 1 and 16 TiB.
    for objects in [1u64 << 18, 1 << 22] {
        let (mut w, mut tids) = (World::new(), 1..);
        let mut call = |w: &mut World, method, input: &[u8]| {
            w.send(tids.next().unwrap(), "rbd_object_map.1", Op::call("rbd", method, input));
            let reads = w.count_reads();
            assert_eq!(w.replies.pop().unwrap().1.result, 0);
            reads
        };
        call(&mut w, "object_map_resize", &[objects.to_vec(), vec![0]].concat());
        let reads = [0, 1, 2].map(|pass| {
            let updated = (0..16).map(|n| n * objects / 16 + pass);
            let inputs = updated.map(|n| [n.to_vec(), (n + 1).to_vec(), vec![1, 0]].concat());
            inputs.map(|input| call(&mut w, "object_map_update", &input)).sum::<usize>()
        });
        assert!(reads[0] > 0 && reads[1..] == [0, 0], "{reads:?}");
    }
}
