use super::*;
use crate::cold_stream::{ColdStream, LiveBlock};
use crate::core::{Staged, StoredBlock};
use crate::device::{Io, RelocationIo};
use crate::meta::change::{Change, Moved};
use crate::segments::Use;
use crate::testing::{Rig, name, write};
use crate::txn::TxnOp;

fn vacate(holes: &mut Holes, places: Range<u32>, sequence: u64) {
    places.rev().for_each(|place| holes.vacate(place));
    holes.end_group(sequence);
}

#[test]
fn confirmed_neighbours_merge_and_the_best_fit_is_taken() {
    let mut holes = Holes::default();
    for (sequence, places) in (1..).zip([100..200, 1000..1150, 264..400, 200..264]) {
        vacate(&mut holes, places, sequence);
    }
    assert_eq!(holes.find(64, |_| true), None);
    holes.confirm(3);
    assert_eq!(holes.find(99, |_| true), Some(100..200));
    assert_eq!(holes.find(100, |_| true), Some(264..365));
    assert_eq!(holes.find(500, |_| true), Some(1000..1150));
    assert_eq!(holes.find(500, |start| start < 1000), Some(264..400));
    holes.confirm(4);
    assert_eq!(holes.find(500, |_| true), Some(100..400));
    holes.take(100..335);
    holes.take(1000..1086);
    assert_eq!(holes.by_place, BTreeMap::from([(335, 400)]));
}

#[test]
fn a_free_segment_has_no_holes_at_any_stage() {
    let mut holes = Holes::default();
    vacate(&mut holes, 1100..1200, 1);
    vacate(&mut holes, 2100..2200, 1);
    holes.confirm(1);
    vacate(&mut holes, 1300..1400, 2);
    (1500..1600).for_each(|place| holes.vacate(place));
    holes.forget(1024..2048);
    holes.end_group(3);
    holes.confirm(3);
    assert_eq!(holes.by_place, BTreeMap::from([(2100, 2200)]));
}

#[test]
fn the_smallest_holes_are_forgotten_first() {
    let mut holes = Holes::default();
    holes.insert(0..65);
    (1..=HOLES_MAX.value as u32).for_each(|n| holes.insert(100 * n..100 * n + 66));
    assert_eq!((holes.by_place.len(), holes.by_length.len()), (HOLES_MAX.value, HOLES_MAX.value));
    assert!(!holes.contains(0) && holes.contains(165) && !holes.contains(166));
}

/// Returns a shard with few free segments, and a segment that the cleaner has written since the last checkpoint. That
/// holds a hole and the only block of object 2.
fn with_hole() -> (Rig, u32) {
    let mut rig = Rig::new();
    rig.commit(vec![write(1, 0, 100, 1), write(2, 0, 1, 1)]);
    let live = |(laddr, from)| {
        let data = bytes::Bytes::from(vec![1; 4096]);
        LiveBlock { moved: Moved { laddr, from }, data }
    };
    let blocks = (0..100).map(|block| rig.locate(1, block)).chain([rig.locate(2, 0)]);
    let (blocks, mut stream): (Vec<_>, _) = (blocks.map(live).collect(), ColdStream::default());
    let io = |_| Io::Relocation(RelocationIo::SweepAppend);
    let to = stream.append(&mut rig.core, &blocks, io, true).unwrap().to;
    rig.run_device();
    rig.core.change(Change::Move { to, moves: blocks.iter().map(|block| block.moved).collect() });
    let segment = rig.core.segments.of(to);
    rig.core.segments.unpin(segment);
    rig.commit(vec![TxnOp::Remove { o: name(1) }]);
    rig.commit(vec![]);
    assert!(rig.core.segments.holes.contains(to) && !rig.core.segments.may_fill(to));
    stream.close(&mut rig.core.segments);
    while rig.core.segments.free_count() > rig.core.free_target() {
        rig.core.segments.allocate(Use::Cold);
    }
    (rig, segment)
}

/// The next mount verifies the data of the last record, and would drop the record if the segment had been reused.
#[test]
fn a_segment_is_not_freed_before_a_write_to_its_hole_is_confirmed() {
    let (mut rig, segment) = with_hole();
    let remove = |n| TxnOp::Remove { o: name(n) };
    rig.commit(vec![write(3, 0, 70, 3), remove(2), remove(3)]);
    assert_eq!(rig.core.counters.hole_bytes, 71 * 4096);
    for mut rig in [rig.remounted(), rig] {
        rig.core.reap_segments();
        assert_eq!(rig.core.segments.get(segment).usage(), Use::Closed);
        let place = rig.core.segments.start(segment) + 5;
        let stored = StoredBlock::plain(place, 0);
        rig.core.fetcher.staged.insert(stored, Staged { block: "stale".into(), error: None });
        rig.commit(vec![]);
        rig.core.reap_segments();
        assert_eq!(rig.core.segments.get(segment).usage(), Use::Free);
        assert!(!rig.core.has_block(stored));
        rig.commit(vec![]);
        assert!(!rig.core.segments.holes.contains(place));
    }
}

/// The cleaner would find the hole's old contents, or miss the new ones.
#[test]
fn a_segment_is_not_cleaned_and_filled_at_the_same_time() {
    let (mut rig, segment) = with_hole();
    let place = rig.core.segments.start(segment) + 1;
    assert!(rig.core.segments.may_fill(place));
    rig.core.segments.begin_cleaning(segment);
    assert!(!rig.core.segments.may_fill(place));
    let (mut rig, segment) = with_hole();
    rig.commit(vec![write(3, 0, 70, 3)]);
    assert_eq!(rig.core.segments.victim(0, 9, Default::default()), None);
    rig.relocator.step_before_commit(&mut rig.core, &Default::default());
    rig.core.commit();
    rig.run_device();
    assert_eq!(rig.core.segments.victim(0, 9, Default::default()), Some(segment));
}

#[test]
fn a_record_without_data_in_the_last_block_of_a_segment_pins_nothing() {
    let mut rig = Rig::new();
    rig.commit(vec![write(1, 0, 253, 1)]);
    // Only a mount writes a record there.
    let rig = rig.remounted();
    assert_eq!(rig.core.journal.head.block, rig.core.segments.blocks());
    assert!(!rig.remounted().core.segments.has_fills());
}
