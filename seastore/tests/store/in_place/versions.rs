//! A block that is overwritten after a snapshot keeps its address and its home, under another version.

use super::*;

/// The ID of a snapshot of the object [`HEAD`].
const SNAPSHOT: u64 = 7;
const HEAD: u64 = 1;

fn snapshot(id: u64) -> ObjectName {
    types::HObject { snap: types::SnapId(id), ..types::HObject::clone(&name(HEAD)) }.into()
}

impl Rig {
    fn take_snapshot(&mut self, id: u64) {
        self.submit(TxnOp::Clone { o: name(HEAD), to: snapshot(id) });
        self.run();
    }

    fn trim(&mut self, id: u64) {
        self.submit(TxnOp::Remove { o: snapshot(id) });
        self.run();
    }

    /// Returns a store whose object has had these writes since its only snapshot.
    fn with_snapshot(seed: u64, writes: u32) -> Self {
        let mut rig = Self::with_object(seed);
        rig.take_snapshot(SNAPSHOT);
        rig.scatter(writes);
        rig.rest();
        rig
    }
}

#[test]
fn blocks_go_home_when_the_snapshot_has_left_and_not_before() {
    let contiguous = Rig::with_object(1).requests_of_read();
    let mut rig = Rig::with_snapshot(1, 100);
    assert_eq!((rig.rewritten_blocks(), rig.world.store.counters().cleaner_bytes), (0, 0));
    rig.world = rig.world.remounted();
    rig.rest();
    rig.trim(SNAPSHOT);
    rig.rest();
    assert!(rig.rewritten_blocks() > 70 && rig.world.store.counters().cleaner_bytes == 0);
    assert_eq!((rig.requests_of_read(), rig.world.store.statfs().data), (contiguous, BYTES));
    rig.verify();
}

#[test]
fn a_crash_at_any_step_after_a_trim_loses_no_version() {
    let mut rig = Rig::with_snapshot(2, 5);
    rig.take_snapshot(SNAPSHOT + 1);
    rig.scatter(5);
    rig.submit(TxnOp::Remove { o: snapshot(SNAPSHOT) });
    rig.world.sweeps = true;
    rig.world.turn();
    while !rig.world.waiting.is_empty() {
        rig.look_at_crashes();
        rig.world.perform(rig.world.waiting.len() - 1);
        rig.world.turn();
    }
    assert_eq!(rig.rewritten_blocks(), 5);
    rig.verify();
}

#[test]
fn only_one_of_two_versions_gets_their_home() {
    let mut rig = Rig::with_object(3);
    rig.submit(TxnOp::Clone { o: name(HEAD), to: name(2) });
    // The sweep would otherwise take the two for the same chunk.
    rig.submit(TxnOp::Zero { o: name(2), offset: 0, len: BLOCK as u64 });
    rig.write(HEAD, 9, 1);
    rig.write(2, 9, 1);
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 1);
    rig.verify();
}

#[test]
fn a_hole_of_a_snapshot_stays_one_through_discards_and_rollbacks() {
    let mut rig = Rig::with_object(4);
    let discard = TxnOp::Zero { o: name(HEAD), offset: 0, len: 4 * BLOCK as u64 };
    rig.submit(discard.clone());
    for id in 1..4 {
        rig.take_snapshot(id);
        rig.write(HEAD, id, 2);
        rig.take_snapshot(10 + id);
        rig.submit(discard.clone());
        rig.write(HEAD, 0, 1);
        rig.submit(TxnOp::Clone { o: snapshot(id), to: name(HEAD) });
    }
    rig.verify();
}

#[test]
fn a_block_or_a_group_that_has_no_version_left_goes_on_in_a_new_window() {
    for (blocks, snapshots) in [(1, 140), (64, 12)] {
        let mut rig = Rig::new(World::new(64 << 20, 0), 5);
        for id in 1..=snapshots {
            rig.write(HEAD, 0, blocks);
            rig.take_snapshot(id);
            // Its addresses follow those of the newest window.
            rig.write(100 + id % 3, 0, 1);
        }
        (1..snapshots).step_by(3).for_each(|id| rig.trim(id));
        rig.write(HEAD, 0, blocks);
        rig.verify();
    }
}

#[test]
fn a_large_write_is_not_drawn_to_the_homes_that_a_snapshot_keeps() {
    let mut rig = Rig::with_object(6);
    rig.scatter(30);
    rig.take_snapshot(SNAPSHOT);
    rig.write(HEAD, 0, 128);
    rig.submit(TxnOp::Truncate { o: name(HEAD), size: 128 * BLOCK as u64 });
    rig.rest();
    assert_eq!(rig.rewritten_blocks(), 0);
    rig.verify();
}

#[test]
fn repeated_reads_gather_a_head_for_good_while_its_snapshot_stays() {
    let mut rig = Rig::with_snapshot(7, 100);
    for _ in 0..2 {
        rig.start_read(HEAD, 0, BLOCKS, 2);
        rig.run();
    }
    rig.world = rig.world.remounted();
    rig.rest();
    assert!(rig.requests_of_read() <= 2);
    rig.verify();
}

#[test]
fn writes_to_the_holes_of_a_snapshot_do_not_have_its_blocks_gathered() {
    let mut rig = Rig::new(World::new(1 << 30, 8 << 20), 9);
    (0..8).for_each(|part| rig.write(HEAD, 32 * part, 30));
    rig.take_snapshot(SNAPSHOT);
    (0..8).for_each(|part| rig.write(HEAD, 32 * part + 30, 1));
    rig.rest();
    assert_eq!(rig.world.store.counters().cleaner_bytes, 0);
}

#[test]
fn salvage_reads_a_version_that_went_home_after_the_damaged_record() {
    for is_snapshot_older in [false, true] {
        let mut rig = Rig::with_object(8);
        if is_snapshot_older {
            rig.take_snapshot(SNAPSHOT);
        }
        let marker = mark(&mut rig);
        rig.take_snapshot(SNAPSHOT);
        rig.overwrite(3);
        rig.trim(SNAPSHOT);
        rig.rest();
        let found = salvage(&rig, marker).0.read(&name(HEAD), 0, BYTES).unwrap();
        assert!(found == rig.model()[&*name(HEAD)].data);
    }
}

/// As [`random_operations_and_crashes_match_the_model`]. Odd seeds begin in a format without versions.
#[test]
fn snapshots_among_random_operations_and_crashes_match_the_model() {
    for seed in seed_range(2) {
        println!("seed {seed}");
        let _bounds = (seed % 4 >= 2).then(|| types::bound::Shrunk::by(seed));
        let mut world = random_world(seed);
        world.config.superblock.has_versions = seed % 2 == 0;
        let mut rig = Rig::new(world.remounted(), seed);
        rig.has_equal_checksums = seed % 5 == 1;
        for step in 0..6000 {
            if step == 1000 {
                rig.run();
                rig.world.config.superblock.has_versions = true;
                rig.world = rig.world.remounted();
            }
            random_step(&mut rig);
            let (o, to) = (name(HEAD), snapshot(1 + rig.rng.below(4)));
            match rig.rng.below(500) {
                0..20 => rig.submit(TxnOp::Clone { o, to }),
                20..30 => rig.submit(TxnOp::Remove { o: to }),
                30..33 => rig.submit(TxnOp::Clone { o: to, to: o }),
                33 => rig.look_at_crashes(),
                _ => {}
            }
        }
        let counters = rig.world.store.counters();
        assert!(rig.rewritten_blocks() > 50 && counters.segments_cleaned > 0, "{counters:?}");
        rig.verify();
    }
}
