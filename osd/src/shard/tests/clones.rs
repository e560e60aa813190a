//! Objects with many clones, in the plain and in the packed format of their list.

use super::*;
use crate::ops::clones::{CLONES_XATTR, Clones, OVERLAP_XATTR, StoredOverlap};
use messenger::messages::op::OpCode;
use proptest::prelude::*;
use seastore::TxnOp;
use types::enc::{Decode, Encode, versioned};

const BLOCK: u64 = 4096;

#[derive(Debug, Clone)]
enum Event {
    /// Writes every other block of the eight from this one on.
    Write(u64),
    Snapshot,
    /// These two name a snapshot by its position among those that exist.
    RemoveSnapshot(usize),
    Rollback(usize),
    Delete,
}

/// The object `o` and its snapshots.
struct Image {
    w: World,
    next_tid: u64,
}

impl Image {
    fn new() -> Self {
        Self { w: World::new(), next_tid: 1 }
    }

    /// Stores the list of clones as releases before 0.4.0 did, with every overlap in it.
    fn unpack_list(&mut self) {
        let Some(list) = self.xattr(SnapId::HEAD, CLONES_XATTR) else { return };
        let list = Clones::from_slice(&list).unwrap();
        let clones = Vec::from_iter(list.iter());

        let mut value = Vec::new();
        versioned(&mut value, 1, 1, |out| {
            (list.seq, clones.len() as u32).encode(out);
            for (at, clone) in clones.iter().enumerate() {
                let of_newer = || {
                    let stored = self.xattr(SnapId(clones[at + 1].id), OVERLAP_XATTR);
                    stored.map(|bytes| StoredOverlap::from_slice(&bytes)).transpose()
                };
                (clone.id, clone.size).encode(out);
                clone.snaps.encode(out);
                clone.overlap(of_newer).unwrap().encode(out);
            }
        });

        let (o, name) = (HObject::head(PG.pool, "", "", "o").into(), CLONES_XATTR.into());
        self.w.shard.submit_raw(vec![TxnOp::SetXattr { o, name, value: value.into() }].into());
        self.w.settle();
    }

    /// Returns the result and the output of a request.
    fn run(&mut self, snap: SnapId, ops: Vec<Op>) -> (i32, Vec<Bytes>) {
        self.next_tid += 1;
        let mut op = self.w.request(7, self.next_tid, "o", ops);
        op.request.snap = snap;
        self.w.submit(op);
        self.w.settle();
        let (_, reply) = self.w.replies.pop().unwrap();
        (reply.result, reply.outcomes.iter().map(|outcome| outcome.output.to_bytes()).collect())
    }

    fn write(&mut self, blocks: impl Iterator<Item = u64>) {
        let data = Bytes::from(vec![self.next_tid as u8; BLOCK as usize]);
        let ops = blocks.map(|block| Op::write(block * BLOCK, data.clone())).collect();
        assert_eq!(self.run(SnapId::HEAD, ops).0, 0);
    }

    fn apply(&mut self, event: &Event) {
        let context = &mut self.w.snap_context;
        match *event {
            Event::Write(first) => self.write((first..first + 8).step_by(2)),
            Event::Snapshot => {
                context.seq += 1;
                context.snaps.insert(0, context.seq);
            }
            Event::Delete => drop(self.run(SnapId::HEAD, vec![Op::delete()])),
            _ if context.snaps.is_empty() => {}
            Event::RemoveSnapshot(at) => {
                let snap = context.snaps.remove(at % context.snaps.len());
                let map = Rc::make_mut(&mut self.w.view.map);
                map.removed_snaps_queue.entry(PG.pool).or_default().insert(snap, 1);
                self.w.do_chores(NOW);
            }
            Event::Rollback(at) => {
                let mut op = Op::new(OpCode::ROLLBACK);
                op.args[..8]
                    .copy_from_slice(&context.snaps[at % context.snaps.len()].to_le_bytes());
                assert_eq!(self.run(SnapId::HEAD, vec![op]).0, 0);
            }
        }
    }

    /// All that a client can learn about the object and its snapshots.
    fn observed(&mut self) -> (Vec<(i32, Vec<Bytes>)>, Usage) {
        let mut replies = vec![self.run(SnapId::DIR, vec![Op::new(OpCode::LIST_SNAPS)])];
        for snap in self.w.snap_context.snaps.clone() {
            replies.push(self.run(SnapId(snap), vec![Op::read(0, 0)]));
        }
        (replies, self.w.usage_of(PG))
    }

    fn xattr(&self, snap: SnapId, name: &[u8]) -> Option<Vec<u8>> {
        let object = HObject { snap, ..HObject::head(PG.pool, "", "", "o") };
        self.w.shard.store().xattr(&object, name).unwrap().map(<[u8]>::to_vec)
    }
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let round = (0..21, 0..56u64, any::<usize>()).prop_map(|(kind, block, at)| match kind {
        0..10 => vec![Event::Snapshot, Event::Write(block)],
        10..13 => vec![Event::Write(block)],
        13 => vec![Event::Snapshot],
        14..19 => vec![Event::RemoveSnapshot(at)],
        19 => vec![Event::Rollback(at)],
        _ => vec![Event::Delete],
    });
    proptest::collection::vec(round, 30).prop_map(|rounds| rounds.concat())
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 12,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn clients_see_the_same_in_either_format(events in events()) {
        let mut images = [Image::new(), Image::new()];
        images.iter_mut().for_each(|image| image.write(0..64));
        for (at, event) in events.iter().enumerate() {
            images[0].unpack_list();
            let [plain, packed] = images.each_mut().map(|image| {
                image.apply(event);
                image.observed()
            });
            prop_assert!(plain == packed, "after event {at}");
        }
    }
}

#[test]
fn a_write_with_500_snapshots_stores_at_most_three_times_what_it_does_with_10() {
    let [few, many] = [10, 500].map(|snapshots| {
        let mut image = Image::new();
        image.write(0..64);
        for snapshot in 0..snapshots {
            image.apply(&Event::Snapshot);
            image.apply(&Event::Write(snapshot % 56));
        }
        let list_bytes = image.xattr(SnapId::HEAD, CLONES_XATTR).unwrap().len() as u64;
        assert!(list_bytes < 40 + 13 * snapshots, "{list_bytes} bytes for {snapshots} clones");
        let journal_bytes = |image: &Image| {
            let counters = image.w.shard.store().counters();
            counters.device_bytes - counters.checkpoint_bytes - counters.in_place_bytes
        };
        let before = journal_bytes(&image);
        (0..32).for_each(|block| image.write([2 * block].into_iter()));
        journal_bytes(&image) - before
    });
    assert!(many <= 3 * few, "{few} and {many} bytes");
}
