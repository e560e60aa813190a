use super::*;
use crate::checkpointer::Checkpointer;
use crate::config::StoreConfig;
use crate::core::Core;
use crate::format::BLOCK;
use crate::testing::{Rig, change_pages, name, write};
use crate::tree::table::COPIES;
use crate::txn::TxnOp;

/// A mount finds the tables that the store has, which has no change behind its checkpoint.
fn assert_stored(rig: &Rig) {
    let pages = |core: &Core| {
        let pager = &core.meta.pager;
        Vec::from_iter(pager.places().map(|(id, place)| (id, place, pager.delta(id).clone())))
    };
    let live = |core: &Core| Vec::from_iter(core.segments.iter().map(|segment| segment.live()));
    let mounted = rig.remounted().core;
    assert!(pages(&mounted) == pages(&rig.core));
    assert_eq!(live(&mounted), live(&rig.core));
}

fn remove_pages(keys: std::ops::Range<u16>) -> TxnOp {
    let keys = keys.map(|key| key.to_be_bytes().to_vec().into()).collect();
    TxnOp::OmapRemove { o: name(9), keys }
}

#[test]
fn the_log_keeps_every_entry_within_twice_the_size_of_the_tables() {
    let mut rig = Rig::with_pages(400);
    for op in [write(1, 0, 300, 1), change_pages(100..300, 100, 1)] {
        rig.commit(vec![op]);
        rig.checkpoint();
    }
    for round in 0..50u16 {
        // Half of the pages never change. Of the others, some are freed and their IDs used again.
        let first = round * 37 % 170;
        let changed = first..first + [1, 30, 5][usize::from(round % 3)];
        let changes = change_pages(changed, 100, 2 + round as u8);
        rig.commit(vec![changes, remove_pages(round * 2..round * 2 + 2)]);
        rig.checkpoint();

        let chunks = rig.core.meta.pager.totals().log_blocks / COPIES;
        let table_chunks = rig.core.table_bytes().div_ceil(CHUNK_BYTES as u64);
        assert!(chunks <= 2 * table_chunks + 3, "{chunks} chunks for {table_chunks}");
        if round % 5 == 0 {
            assert_stored(&rig);
        }
    }
    assert!(rig.core.table_log.cursor().0 > 6 * Cursor::HALF_ROUND, "less than three rounds");
}

#[test]
fn a_checkpoint_costs_its_changes_whatever_the_size_of_the_store() {
    let [small, large] = [150, 1500].map(|pages| {
        let mut rig = Rig::with_pages(pages);
        let mut blocks = 0;
        for round in 1..=12 {
            let before = rig.core.counters.checkpoint_bytes;
            rig.commit(vec![change_pages((0..pages).step_by(usize::from(pages / 50)), 8, round)]);
            rig.checkpoint();
            blocks = (rig.core.counters.checkpoint_bytes - before) / BLOCK;
        }
        blocks
    });
    // Two copies of the root, the anchor, and up to two chunks.
    assert!(small <= 8 && large <= 8, "{small} and {large} blocks for 50 changed pages");
}

#[test]
fn a_checkpoint_that_finds_no_space_loses_no_record() {
    let (mut rig, mut checkpointer) = (Rig::with_pages(300), Checkpointer::default());
    let (segment, at) = rig.core.checkpoint.head.take().unwrap();
    rig.core.segments.seal(segment, crate::segments::Use::MetaClosed, at);
    rig.commit(vec![write(1, 0, 300, 1)]);
    rig.commit(vec![change_pages(0..30, 100, 1), change_pages(100..200, 3000, 1)]);

    let (taken, pages) = (rig.leave_free(0), rig.core.table_log.pages().len());
    rig.core.table_log.restate_all();
    rig.core.checkpoint.is_requested = true;
    while rig.core.checkpoint.shortage.is_none() {
        assert!(!checkpointer.step(&mut rig.core) && !checkpointer.is_running());
    }
    assert!(rig.core.table_log.pages().len() < pages);
    assert_eq!(rig.remounted().core.meta.data_blocks, 300);

    rig.core.segments.deposit(&taken);
    rig.checkpoint();
    assert_stored(&rig);
}

/// The last run has reserved space for each of these pages once, however often it has changed.
#[test]
fn a_mount_with_a_smaller_cache_needs_no_more_space_than_the_last_run() {
    let mut rig = Rig::with_pages(36);
    for round in 1..=8 {
        (0..36).for_each(|key| rig.apply(vec![change_pages(key..key + 1, 1400, round)]));
        rig.commit(vec![write(1, 0, 1, round)]);
    }
    assert!(!rig.core.is_checkpoint_due());

    let mut small = rig.remounted_with_cache(StoreConfig::CACHE_BYTES_MIN);
    let [before, after] = [&rig, &small].map(|rig| rig.core.dirty_bytes());
    assert!(after <= before, "{after} bytes, and the last run had {before}");
    small.checkpoint();
    assert_stored(&small);
}
