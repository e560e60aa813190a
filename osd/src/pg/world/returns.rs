//! Tests of what is sent to a replica that returns with its disk.

use super::orders::settle;
use super::*;
use crate::pg::log::{ENTRIES_KEPT, TRIM_BATCH};

/// Writes with lower IDs make all blocks of all objects.
const BLOCKS: u64 = 4 * OBJECTS;
const BEYOND_LOG: u64 = (ENTRIES_KEPT + TRIM_BATCH) as u64 + 4;

impl World {
    fn filled(seed: u64, needed: u32) -> Self {
        let mut w = Self::new(seed, needed);
        w.write_all(0..BLOCKS);
        w
    }

    fn write_all(&mut self, write_ids: impl Iterator<Item = u64>) {
        settle(self, 2);
        for write_id in write_ids {
            self.write(write_id);
            while self.step() {}
        }
    }

    /// Returns the whole objects and the blocks that have been sent until the PG is clean.
    fn recover(&mut self, seed: u64) -> (usize, usize) {
        settle(self, 40);
        assert!(self.is_clean(), "seed {seed}: {}", self.shown());
        self.check(seed);
        (std::mem::take(&mut self.wholes_sent), std::mem::take(&mut self.blocks_sent))
    }
}

/// The member stays in the acting set, is left out of it, or is beyond the log. It is the primary or a replica.
#[test]
fn a_rolling_restart_copies_only_the_changed_blocks() {
    for (seed, writes) in [(0, 8), (1, 9), (2, BEYOND_LOG)] {
        let (mut w, mut next) = (World::filled(seed, 2), BLOCKS);
        for osd in [0, 1, 2, 0] {
            w.crash(osd);
            w.write_all(next..next + writes);
            next += writes;
            w.restart(osd);
            assert_eq!(w.recover(seed), (0, writes as usize), "osd.{osd}, {writes} writes");
        }
    }
}

/// Writes are in flight whenever the acting set changes. Only those that the returning member alone has cost their objects.
#[test]
fn a_rolling_restart_under_load_copies_only_changed_blocks() {
    for seed in 0..SEEDS {
        let (mut w, mut write_ids) = (World::filled(seed, 2), BLOCKS..);
        let mut load = |w: &mut World, writes: usize| {
            for write_id in write_ids.by_ref().take(writes) {
                w.write(write_id);
                w.steps(12);
            }
        };
        for osd in 0..3 {
            w.crash(osd);
            w.write_all(0..0);
            load(&mut w, 15);
            while w.step() {}
            w.restart(osd);
            load(&mut w, 40);
            assert_eq!(w.recover(seed).0, 0, "seed {seed}, osd.{osd}");
        }
    }
}

#[test]
fn without_names_a_backfill_sends_the_changed_blocks_and_passes_other_objects() {
    let mut w = World::filled(1, 2);
    w.crash(2);
    // All these writes go to one block.
    w.write_all((1..=BEYOND_LOG).map(|n| n * BLOCKS));
    w.lose_names(0);
    w.restart(2);
    let (wholes, blocks) = w.recover(1);
    // The last object of each page of two is offered. A real target would reply that it has it.
    assert!(w.kept == 1 && wholes <= OBJECTS as usize / 2, "{wholes} objects");
    assert_eq!(blocks, 4 * wholes + 1);
}

/// An OSD of an earlier release may remove its objects, and does not say whether it has.
#[test]
fn a_backfill_passes_no_object_unless_the_target_has_kept_them() {
    let mut w = World::filled(1, 2);
    w.crash(2);
    w.write_all((1..=BEYOND_LOG).map(|n| n * BLOCKS));
    w.lose_names(0);
    w.restart(2);
    while w.step() {
        for (_, body) in w.wire.values_mut().flatten() {
            if let Body::Prepare { keep, .. } = body {
                *keep = false;
            }
        }
    }
    assert_eq!(w.recover(1).0, OBJECTS as usize);
}

/// The returning member has writes that no other has, and may be stopped again before it is complete.
#[test]
fn a_backfill_without_names_replaces_divergent_and_missing_objects() {
    let mut kept = 0;
    for seed in 0..SEEDS {
        let (mut w, mut write_id) = (World::filled(seed, 2), BLOCKS);
        w.counts_targets = seed % 2 == 0;
        w.remap();
        settle(&mut w, 2);
        let osd = w.roll(2);
        for _ in 0..3 {
            for _ in 0..w.roll(6) {
                write_id += 1;
                w.write(write_id);
                w.steps(4);
            }
            w.disks[osd] = w.visible(osd);
            w.crash(osd);
            // Most objects do not change.
            let writes = [3, 12, BEYOND_LOG][w.roll(3)];
            w.write_all((1..=writes).map(|n| write_id + n * OBJECTS + n.min(4)));
            write_id += (writes + 1) * OBJECTS;
            (0..3).for_each(|osd| w.lose_names(osd));
            w.restart(osd);
            for _ in 0..w.roll(30) {
                write_id += 1;
                w.write(write_id);
                w.steps(8);
            }
        }
        w.recover(seed);
        kept += w.kept;
    }
    assert!(kept > SEEDS as usize / 2, "{kept}");
}

#[test]
fn a_member_that_has_not_restarted_becomes_the_primary_for_one_that_returns() {
    let mut w = World::filled(1, 2);
    w.crash(2);
    w.write_all(BLOCKS..BLOCKS + 12);
    w.crash(0);
    w.restart(0);
    settle(&mut w, 2);
    w.restart(2);
    assert_eq!(w.recover(1), (0, 12));
}

/// With a size of two, the PG is clean without osd.2, as if that had been marked out and replaced.
#[test]
fn changes_are_kept_for_a_member_that_has_been_replaced() {
    let mut w = World::filled(1, 2);
    w.size = 2;
    w.crash(2);
    w.write_all(BLOCKS..BLOCKS + BEYOND_LOG);
    assert!(w.is_clean());
    w.size = 3;
    w.restart(2);
    assert_eq!(w.recover(1), (0, BEYOND_LOG as usize));
    w.write_all(2 * BLOCKS..3 * BLOCKS);
    assert!(!w.pgs[0].as_ref().unwrap().local.changed.reaches(2 * BLOCKS), "nobody is away");
}

#[test]
fn the_budget_takes_names_before_blocks_and_replicas_before_primaries() {
    let mut w = World::filled(1, 2);
    w.crash(2);
    w.write_all(BLOCKS..BLOCKS + BEYOND_LOG);
    let mut known = Vec::new();
    for _ in 0..4 {
        let bytes: usize = w.pgs.iter().flatten().map(|pg| pg.local.changed.bytes()).sum();
        changed::limit(w.pgs.iter_mut().flatten(), bytes - 1);
        let records = || w.pgs.iter().flatten().map(|pg| &pg.local.changed);
        let named = records().filter(|changed| changed.trimmed_after(BLOCKS).is_some()).count();
        known.push((named, records().map(|changed| changed.reaches(BLOCKS)).collect::<Vec<_>>()));
    }
    let expected = [(1, [true; 2]), (0, [true; 2]), (0, [true, false]), (0, [false; 2])];
    assert_eq!(known, expected.map(|(named, reaches)| (named, reaches.to_vec())));
    w.restart(2);
    w.recover(1);
}

#[test]
fn a_new_interval_without_writes_sends_no_object_and_no_log() {
    let mut w = World::filled(1, 2);
    for osd in 0..3 {
        w.crash(osd);
        w.restart(osd);
        while w.step() {
            let is_large = |(_, body): &&(Epoch, Body)| match body {
                Body::Activate { entries, .. } => !entries.is_empty(),
                _ => !matches!(
                    body,
                    Body::Query | Body::Info { .. } | Body::Activated | Body::Whole { .. }
                ),
            };
            assert_eq!(w.wire.values().flatten().find(is_large), None);
        }
        assert_eq!(w.recover(1), (0, 0));
    }
}
