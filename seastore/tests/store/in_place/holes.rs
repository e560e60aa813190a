//! Large writes fill the holes that others have left.

use super::*;

/// The blocks of object 1.
const HOLE: u64 = 100;

impl Rig {
    /// Returns a store whose cleaner has begun to work, and that has no holes. Objects 1 and 3 fill its first segment.
    fn crowded(world: World, seed: u64) -> Self {
        let mut rig = Self::new(world, seed);
        rig.has_equal_checksums = true;
        rig.write(1, 0, HOLE);
        rig.write(3, 0, 150);
        for round in 0.. {
            if rig.world.store.counters().segments_cleaned > 0 {
                break;
            }
            rig.write(2, 0, 60);
            if round % 3 == 0 {
                rig.write(100 + round, 0, 1);
            }
            rig.run();
        }
        rig
    }

    fn without_holes(seed: u64) -> Self {
        Self::crowded(World::new(32 << 20, 8 << 20), seed)
    }

    /// Returns such a store with one hole, where object 1 was.
    fn with_hole(seed: u64) -> Self {
        let mut rig = Self::without_holes(seed);
        rig.remove(1);
        rig
    }

    /// Removes an object, and confirms that with a later record.
    fn remove(&mut self, object: u64) {
        self.submit(TxnOp::Remove { o: name(object) });
        self.run();
        self.confirm();
    }

    /// Writes an object, and returns the number of blocks that went to holes, with their labels.
    fn fill(&mut self, object: u64, blocks: u64) -> u64 {
        let before = self.world.store.counters().hole_bytes;
        self.write(object, 0, blocks);
        self.run();
        (self.world.store.counters().hole_bytes - before) / BLOCK as u64
    }

    /// Submits a write of object 4 to the hole, and returns its requests: the record, the label and the data.
    fn begin_fill(&mut self) -> [(u64, Bytes); 3] {
        self.write(4, 0, 80);
        self.world.turn();
        let write = |effect: &StoreEffect| match effect {
            StoreEffect::Write { offset, buf, .. } => (*offset, buf.clone()),
            other => panic!("{other:?}"),
        };
        self.world.waiting.iter().map(write).collect::<Vec<_>>().try_into().unwrap()
    }
}

#[test]
fn a_hole_is_filled_once_the_change_that_left_it_is_confirmed() {
    let mut rig = Rig::without_holes(1);
    rig.submit(TxnOp::Remove { o: name(1) });
    rig.run();
    assert_eq!([rig.fill(4, 80), rig.fill(10, 63), rig.fill(11, 120)], [0, 0, HOLE]);
    assert_eq!(rig.fill(12, 80), 0);
    rig.verify();
}

#[test]
fn some_stores_keep_the_pure_log() {
    let mut never = World::new(32 << 20, 8 << 20);
    never.store.set_rewrite_in_place(RewriteInPlace::Never);
    let worlds = [never, World::zoned(8 << 20), World::of_older_format(32 << 20, 8 << 20)];
    let mut roomy = Rig::new(World::new(32 << 20, 8 << 20), 2);
    roomy.write(1, 0, HOLE);
    roomy.write(3, 0, BLOCKS);
    for mut rig in worlds.map(|world| Rig::crowded(world, 2)).into_iter().chain([roomy]) {
        rig.remove(1);
        assert_eq!(rig.fill(4, 80), 0);
    }
}

#[test]
fn a_write_to_a_hole_counts_only_with_its_record_its_label_and_its_data() {
    let mut rig = Rig::with_hole(3);
    let writes = rig.begin_fill();
    for missing in 0..4 {
        let mut disk = rig.world.disk.clone();
        let written = writes.iter().enumerate().filter(|(index, _)| *index != missing);
        written.for_each(|(_, (offset, buf))| disk.write(*offset, buf));
        let mut world = World::opened(disk, StoreConfig { nonce: 9, ..rig.world.config }).mounted();
        assert!(world.contents() == rig.models[usize::from(missing == 3)], "{missing}");
    }
    // Any of the requests may be the last one to end.
    for last in 0..3 {
        let mut rig = Rig::with_hole(3);
        rig.begin_fill();
        let slow = rig.world.waiting.remove(last);
        rig.run();
        assert_eq!(rig.models.len(), 2, "acknowledged without request {last}");
        rig.start_read(4, 0, 80, 0);
        rig.run();
        rig.world.waiting.push(slow);
        rig.look_at_crashes();
        rig.verify();
    }
}

#[test]
fn a_failed_write_to_a_hole_fails_the_store_and_loses_nothing() {
    for index in 1..3 {
        let mut rig = Rig::with_hole(4);
        let (bad, _) = rig.begin_fill()[index];
        rig.world.fault = Some(Box::new(move |_, effect| offset_of(effect) == Some(bad)));
        rig.world.run();
        assert!(matches!(rig.world.events[..], [StoreEvent::Failed(_)]), "{:?}", rig.world.events);
        rig.look_at_crashes();
    }
}

#[test]
fn rot_in_a_label_costs_no_data_and_rot_in_a_hole_is_named() {
    let mut rig = Rig::with_hole(5);
    let [_, (label, _), (data, _)] = rig.begin_fill();
    rig.run();
    rig.world.disk.write(label, &[0; BLOCK]);
    let mut world = rig.world.remounted();
    assert!(world.contents() == rig.models[0]);
    world.disk.write(data, &[0; BLOCK]);
    let read = world.remounted().read(&name(4), 0, BYTES);
    assert!(matches!(read, Err(ReadError::Corrupt(e)) if e.device_offset == data));
}

#[test]
fn salvage_names_an_object_whose_blocks_were_filled_after_the_damaged_record() {
    let mut rig = Rig::without_holes(12);
    rig.has_equal_checksums = false;
    let checkpoints = rig.world.store.counters().checkpoints;
    while rig.world.store.counters().checkpoints == checkpoints {
        rig.fill(2, 60);
    }
    let marker = mark(&mut rig);
    rig.remove(1);
    assert_eq!(rig.fill(4, 80), 81);
    let (mut world, named) = salvage(&rig, marker);
    assert!(named.contains(&name(1)) && named.contains(&name(4)));
    assert!(matches!(world.read(&name(1), 0, BYTES), Err(ReadError::Corrupt(_))));
    assert!(world.read(&name(3), 0, BYTES).unwrap() == rig.model()[&*name(3)].data);
}

#[test]
fn a_hole_waits_for_a_slow_read_of_its_old_contents() {
    let mut rig = Rig::without_holes(6);
    rig.start_read(1, 0, HOLE, 0);
    let slow = rig.hold_back(is_read);
    rig.remove(1);
    assert_eq!(rig.fill(4, 80), 0);
    rig.world.waiting = slow;
    rig.run();
    assert_eq!(rig.fill(10, 80), 81);
    rig.verify();
}

#[test]
fn cached_contents_of_a_hole_are_forgotten() {
    let mut rig = Rig::without_holes(7);
    rig.start_read(1, 0, HOLE, 1);
    rig.run();
    rig.remove(1);
    assert_eq!(rig.fill(4, 80), 81);
    rig.verify();
}

/// A read caches its blocks only when its last request has ended, which here is for another segment.
#[test]
fn a_slow_read_does_not_cache_the_old_contents_of_a_filled_hole() {
    let mut rig = Rig::without_holes(13);
    rig.overwrite(HOLE);
    rig.start_read(1, 0, HOLE + 1, 1);
    let slow = rig.world.waiting.split_off(1);
    assert_eq!(slow.len(), 1);
    rig.remove(1);
    rig.fill(4, 80);
    rig.world.waiting = slow;
    rig.run();
    rig.start_read(4, 0, 80, 2);
    rig.verify();
}

#[test]
fn the_blocks_of_a_snapshot_are_no_hole() {
    let mut rig = Rig::without_holes(8);
    rig.submit(TxnOp::Clone { o: name(1), to: name(11) });
    rig.fill(1, HOLE);
    rig.confirm();
    assert_eq!(rig.fill(4, 80), 0);
    rig.remove(11);
    assert_eq!(rig.fill(10, 80), 81);
    rig.verify();
}

#[test]
fn homes_become_a_hole_only_with_their_last_occupant() {
    for has_homes_before in [false, true] {
        let mut rig = Rig::without_holes(9);
        if has_homes_before {
            rig.overwrite(1);
            rig.overwrite(HOLE - 2);
        }
        rig.write(1, 1, HOLE - 2);
        rig.run();
        rig.confirm();
        assert_eq!(rig.fill(4, 80), 0);
        rig.write(1, 0, 1);
        rig.overwrite(HOLE - 1);
        assert_eq!(rig.fill(10, 120), HOLE);
        rig.rest();
        rig.verify();
    }
}

#[test]
fn a_block_does_not_return_to_a_home_that_has_become_a_hole_during_its_batch() {
    let mut rig = Rig::without_holes(10);
    rig.overwrite(3);
    rig.start_batch();
    let slow = rig.hold_back(is_write_in_place);
    assert_eq!(slow.len(), 1);
    rig.write(1, 0, 3);
    rig.write(1, 4, HOLE - 4);
    rig.run();
    rig.confirm();
    assert_eq!(rig.fill(4, 80), 0);
    rig.world.waiting = slow;
    rig.run();
    assert_eq!(rig.fill(10, 80), 81);
    rig.verify();
}

#[test]
fn the_cleaner_finds_blocks_by_the_newest_label() {
    let mut rig = Rig::with_hole(11);
    assert_eq!(rig.fill(4, 99), 100);
    rig.remove(4);
    assert_eq!(rig.fill(1, 70), 71);
    rig.remove(3);
    // The labels are found without anything that was in memory.
    rig.world = rig.world.remounted();
    let (first, last) = (rig.carries_block(0), rig.carries_block(69));
    let mut copies = 0;
    for round in 0..35 {
        rig.churn(round);
        while let copy @ [_, ..] = &rig.hold_back(|effect| first(effect) || last(effect))[..] {
            copies += copy.iter().map(|c| u32::from(first(c)) + u32::from(last(c))).sum::<u32>();
            rig.world.waiting = copy.to_vec();
            copy.iter().for_each(|_| rig.world.perform(0));
        }
    }
    assert!(copies >= 2, "{copies}");
    rig.verify();
}

/// As [`random_operations_and_crashes_match_the_model`], with many large writes of any length and alignment.
#[test]
fn large_writes_among_random_operations_and_crashes_match_the_model() {
    for seed in seed_range(2) {
        println!("seed {seed}");
        let mut rig = Rig::new(random_world(seed), seed);
        rig.has_equal_checksums = seed % 2 == 1;
        let mut filled = 0;
        for _ in 0..2500 {
            random_step(&mut rig);
            if rig.rng.chance(8) {
                let (o, len) = (name(rig.rng.below(3)), 64 + rig.rng.below(130));
                let offset = [0, 0, 64 * BLOCK as u64, rig.rng.below(BYTES / 4)];
                let (offset, data) = (offset[rig.rng.below(4) as usize], rig.data(len));
                rig.submit(TxnOp::Write { o, offset, data });
                let object = 3 + rig.rng.below(60);
                rig.write(object, 0, 1);
            }
            let now = rig.world.store.counters().hole_bytes;
            if std::mem::replace(&mut filled, now) < now && rig.rng.chance(12) {
                rig.world.turn();
                rig.take_events();
                rig.look_at_crashes();
            }
        }
        let counters = rig.world.store.counters();
        assert!(filled > 4 << 20 && counters.segments_cleaned > 5, "{counters:?}");
        rig.verify();
    }
}
