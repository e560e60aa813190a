//! Copies that may have lost something without a sign in their logs.

use super::orders::settle;
use super::*;
use crate::pg::doubt::{Doubt, stored};

impl World {
    /// Stores a doubt on the disk of a stopped OSD.
    fn doubt(&mut self, osd: usize, lack: Lack) {
        self.disks[osd].meta.extend([stored(Doubt::undated(lack))]);
    }

    /// Has a write acknowledged, and stops osd.0 and osd.1. The former loses that write.
    fn lose_last_write(&mut self, write_id: u64) {
        let (before, acked) = (self.disks[0].clone(), self.acked_count);
        self.write(write_id);
        while self.acked_count == acked {
            assert!(self.step(), "{}", self.shown());
        }

        self.map_requests.clear();
        (0..2).for_each(|osd| self.crash(osd));
        self.disks[0] = before;
        self.doubt(0, Lack::LastWrites);
    }

    fn primary(&self) -> &Pg {
        self.pgs.iter().flatten().find(|pg| pg.is_primary()).expect("an OSD is up")
    }

    fn assert_waits_for(&mut self, osd: u32) {
        settle(self, 3);
        assert_eq!(self.primary().progress(&self.map).blocked_by, [OsdId(osd)], "{}", self.shown());
    }

    fn assert_heals(&mut self) {
        settle(self, 20);
        assert!(self.is_clean(), "{}", self.shown());
        self.check(0);
        assert!(self.disks.iter().all(|disk| !disk.meta.contains_key(doubt::DOUBT_KEY)));
    }
}

/// osd.2 has stopped.
fn degraded() -> World {
    let mut w = World::new(1, 2);
    w.write(1);
    settle(&mut w, 1);
    w.crash(2);
    settle(&mut w, 2);
    w
}

#[test]
fn a_copy_that_may_have_lost_its_last_write_is_no_witness() {
    let mut w = degraded();
    w.lose_last_write(2);
    w.restart(0);
    w.restart(2);
    w.assert_waits_for(1);

    w.crash(0);
    w.restart(0);
    w.assert_waits_for(1);
    w.restart(1);
    w.assert_heals();
}

#[test]
fn a_target_that_counts_has_the_write_that_the_only_replica_has_lost() {
    let mut w = schemes::short_of_min_size(1, OBJECTS, false);
    // The target gets its first objects, and is not admitted.
    let written = (1..=OBJECTS).min_by_key(|write_id| object_of(*write_id)).unwrap();
    while !w.disks[1].objects.contains_key(&object_of(written)) {
        w.step();
    }
    w.lose_last_write(written + OBJECTS);
    w.restart(0);
    w.restart(2);
    w.assert_waits_for(1);
    w.restart(1);
    w.assert_heals();
}

#[test]
fn a_member_under_repair_has_the_write_that_the_only_witness_has_lost() {
    let mut w = degraded();
    let mut fx = Vec::new();
    w.pgs[1].as_mut().unwrap().local.begin_repair(&object_of(1), &mut fx);
    w.perform(1, fx);
    w.lose_last_write(2);
    (0..3).for_each(|osd| w.restart(osd));
    w.assert_heals();
}

#[test]
fn a_copy_with_a_bad_block_does_not_give_way_to_one_that_may_have_lost_its_last_write() {
    let mut w = degraded();
    w.lose_last_write(2);
    w.damaged = Some(1);
    (0..2).for_each(|osd| w.restart(osd));
    while w.pgs.iter().flatten().all(|pg| pg.damaged.is_none()) {
        assert!(w.step(), "{}", w.shown());
    }

    w.damaged = None;
    settle(&mut w, 12);
    assert!(w.primary().is_active(), "{}", w.shown());
    assert!((0..2).all(|osd| w.visible(osd).objects.contains_key(&object_of(2))));
}

#[test]
fn a_power_cut_that_tears_every_journal_needs_only_two_of_three_back() {
    for seed in 0..SEEDS {
        let mut w = World::new(seed, 2);
        (1..6).for_each(|write_id| w.write(write_id));
        w.steps(30);
        for osd in 0..3 {
            w.crash(osd);
            w.doubt(osd, Lack::LastWrites);
        }

        let last = w.roll(3);
        (0..3).filter(|osd| *osd != last).for_each(|osd| w.restart(osd));
        settle(&mut w, 3);
        assert!(w.primary().is_active(), "seed {seed}: {}", w.shown());
        w.restart(last);
        w.assert_heals();
    }
}

#[test]
fn a_doubt_does_not_concern_the_intervals_after_the_restart() {
    let mut w = degraded();
    w.lose_last_write(2);
    w.restart(0);
    w.restart(2);
    // Another PG has made the monitor note that osd.0 is alive.
    w.map.2[0] = w.map.0.0;
    w.crash(2);
    w.restart(1);
    settle(&mut w, 3);
    assert!(w.primary().is_active(), "{}", w.shown());
}

#[test]
fn a_copy_that_lacks_objects_gets_them_from_a_whole_one() {
    for osd in 0..2 {
        let mut w = degraded();
        w.write(2);
        settle(&mut w, 1);
        (0..2).for_each(|osd| w.crash(osd));
        w.disks[osd].objects.remove(&object_of(1));
        w.doubt(osd, Lack::Objects);

        w.restart(osd);
        w.restart(2);
        w.assert_waits_for(1 - osd as u32);
        w.restart(1 - osd);
        w.assert_heals();
    }
}

#[test]
fn a_cut_copy_does_not_undo_a_write_that_a_partial_one_has() {
    let mut w = degraded();
    w.lose_last_write(2);
    w.doubt(1, Lack::Objects);
    (0..3).for_each(|osd| w.restart(osd));
    w.assert_waits_for(1);

    w.crash(1);
    w.replace(1);
    w.restart(1);
    settle(&mut w, 20);
    assert!(w.is_clean(), "{}", w.shown());
}

#[test]
fn a_cut_copy_serves_if_a_partial_one_has_no_later_write() {
    let mut w = degraded();
    w.write(2);
    settle(&mut w, 1);
    (0..2).for_each(|osd| w.crash(osd));
    w.doubt(0, Lack::LastWrites);
    w.doubt(1, Lack::Objects);
    (0..3).for_each(|osd| w.restart(osd));
    w.assert_heals();
}

#[test]
fn an_outdated_copy_does_not_replace_one_that_lacks_objects() {
    let mut w = degraded();
    w.write(2);
    settle(&mut w, 1);
    (0..2).for_each(|osd| w.crash(osd));
    w.doubt(1, Lack::Objects);
    w.replace(0);
    (1..3).for_each(|osd| w.restart(osd));
    settle(&mut w, 3);
    assert!(w.pgs[1].as_ref().unwrap().awaits_verdict(), "{}", w.shown());

    w.input(1, Input::Verdict { removed: BTreeSet::new(), changed: BTreeMap::new() });
    settle(&mut w, 20);
    assert!(w.is_clean(), "{}", w.shown());
    assert!(w.disks.iter().all(|disk| disk.objects.contains_key(&object_of(2))));
}

/// osd.1 was imported in part. osd.2 has its log, and misses the objects of the writes 2 to 12.
fn partial_beside_target() -> World {
    let mut w = degraded();
    (2..=12).for_each(|write_id| w.write(write_id));
    settle(&mut w, 1);
    w.restart(2);
    while w.disks[2].meta.keys().filter(|key| key[0] == b'l').count() < 12 {
        let is_push = |body: &Body| matches!(body, Body::Push { .. });
        w.wire.values_mut().for_each(|wire| wire.retain(|(_, body)| !is_push(body)));
        assert!(w.step(), "{}", w.shown());
    }

    (0..3).for_each(|osd| w.crash(osd));
    assert!(!w.disks[2].objects.contains_key(&object_of(2)));
    w.doubt(1, Lack::Objects);
    w
}

#[test]
fn a_copy_without_its_log_outranks_an_outdated_one() {
    let mut w = degraded();
    w.write(2);
    settle(&mut w, 1);
    (0..2).for_each(|osd| w.crash(osd));
    w.doubt(1, Lack::Objects);
    w.replace(0);
    (1..3).for_each(|osd| w.restart(osd));
    let local = &mut w.pgs[1].as_mut().unwrap().local;
    local.log = PgLog::new(local.log.get(1).unwrap().version);

    settle(&mut w, 3);
    assert!(w.pgs[1].as_ref().unwrap().awaits_verdict(), "{}", w.shown());
}

#[test]
fn a_copy_that_lacks_objects_gives_its_versions_of_unfound_ones_before_it_is_backfilled() {
    for is_late in [true, false] {
        let mut w = partial_beside_target();
        let rescued = w.disks[1].clone();
        w.replace(0);
        w.restart(2);
        if is_late {
            w.replace(1);
            settle(&mut w, 20);
            w.crash(1);
            w.disks[1] = rescued;
        }

        w.restart(1);
        settle(&mut w, 20);
        assert_eq!(w.primary().unfound().map(|all| all.len()), Some(11), "{}", w.shown());
        assert!(w.disks.iter().all(|disk| disk.objects.contains_key(&object_of(2))));
    }
}
