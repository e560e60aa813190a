//! Objects with many clones, in the plain and in the packed format of their list.

use super::*;
use crate::ops::clones::{CLONES_XATTR, OVERLAP_XATTR};
use maps::map_flags::REQUIRE_0_4;
use messenger::messages::op::OpCode;
use proptest::prelude::*;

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
    fn new(is_packed: bool) -> Self {
        let mut image = Self { w: World::new(), next_tid: 1 };
        image.set_packed(is_packed);
        image
    }

    fn set_packed(&mut self, is_packed: bool) {
        Rc::make_mut(&mut self.w.view.map).flags |= if is_packed { REQUIRE_0_4 } else { 0 };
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

    fn xattr_len(&self, snap: SnapId, name: &[u8]) -> Option<usize> {
        let object = HObject { snap, ..HObject::head(PG.pool, "", "", "o") };
        self.w.shard.store().xattr(&object, name).unwrap().map(<[u8]>::len)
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
    fn clients_see_the_same_in_either_format(events in events(), upgraded_at in 0..12usize) {
        let mut images = [Image::new(false), Image::new(false)];
        images.iter_mut().for_each(|image| image.write(0..64));
        for (at, event) in events.iter().enumerate() {
            images[1].set_packed(at >= upgraded_at);
            let [plain, packed] = images.each_mut().map(|image| {
                image.apply(event);
                image.observed()
            });
            prop_assert!(plain == packed, "after event {at}");
        }
    }
}

#[test]
fn the_list_is_packed_only_when_the_map_allows_it() {
    for is_packed in [false, true] {
        let mut image = Image::new(is_packed);
        image.write(0..16);
        let events = [Event::Snapshot, Event::Write(1), Event::Snapshot, Event::Write(2)];
        events.iter().for_each(|event| image.apply(event));
        assert_eq!(image.xattr_len(SnapId(2), OVERLAP_XATTR).is_some(), is_packed);
    }
}

#[test]
fn a_write_with_500_snapshots_stores_at_most_three_times_what_it_does_with_10() {
    let [few, many] = [10, 500].map(|snapshots| {
        let mut image = Image::new(true);
        image.write(0..64);
        for snapshot in 0..snapshots {
            image.apply(&Event::Snapshot);
            image.apply(&Event::Write(snapshot % 56));
        }
        let list_bytes = image.xattr_len(SnapId::HEAD, CLONES_XATTR).unwrap() as u64;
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
