use super::*;
use crate::checkpointer::Checkpointer;
use crate::config::StoreConfig;
use crate::device::Io;
use crate::testing::{Rig, change_pages};
use crate::tree::page::PageKind;

/// Gives the sweep and the checkpointer their turns until they ask for nothing more.
fn run(rig: &mut Rig, sweep: &mut PageSweep) {
    let mut checkpointer = Checkpointer::default();
    for _ in 0..2000 {
        sweep.step(&mut rig.core);
        let has_ended = checkpointer.step(&mut rig.core);
        let completions = rig.run_device();
        if completions.is_empty() && !rig.core.take_turn_request() && !has_ended {
            return;
        }
        for done in completions {
            if let Io::Fetch { key } = done.io {
                rig.core.on_fetched(key, done.offset, done.result);
                rig.core.fetcher.end_arrival();
                rig.core.rewrite_fetched_pages();
            } else {
                checkpointer.on_io(&mut rig.core, &done);
            }
        }
    }
    panic!("the sweep never comes to rest");
}

fn delta_bytes(rig: &Rig) -> u64 {
    rig.core.meta.pager.totals().delta_bytes
}

/// 400 pages with deltas of 200 bytes, which is within the budget.
fn with_deltas() -> Rig {
    let mut rig = Rig::with_pages(400);
    for first in [0, 200] {
        rig.commit(vec![change_pages(first..first + 200, 200, 1)]);
        rig.checkpoint();
    }
    assert!((80_000..deltas::budget(&rig.core)).contains(&delta_bytes(&rig)));
    rig
}

#[test]
fn no_delta_grows_once_the_sweep_is_a_quarter_of_the_budget_behind() {
    let mut rig = with_deltas();
    rig.commit(vec![change_pages(0..200, 600, 2)]);
    let limit = deltas::budget(&rig.core) / 4 * 5;
    rig.checkpoint();
    assert!(delta_bytes(&rig).abs_diff(limit) < 600);
}

#[test]
fn stale_deltas_make_room_for_those_of_a_load_that_has_moved() {
    let (mut rig, mut sweep) = (Rig::with_pages(400), PageSweep::default());
    let with_long_delta = |rig: &Rig| {
        let pager = &rig.core.meta.pager;
        pager.places().filter(|(id, _)| pager.delta(*id).len() >= 1000).count()
    };
    rig.commit(vec![change_pages(300..400, 1000, 1)]);
    rig.checkpoint();
    assert_eq!(with_long_delta(&rig), 100);

    for first in (0..300).step_by(20) {
        rig.commit(vec![change_pages(first..first + 20, 200, 2)]);
        rig.core.checkpoint.is_requested = true;
        (0..2).for_each(|_| run(&mut rig, &mut sweep));
        assert!(delta_bytes(&rig) <= deltas::budget(&rig.core));
    }
    // Only the long ones have been merged, and no more of them than necessary.
    assert!((35..70).contains(&with_long_delta(&rig)), "{}", with_long_delta(&rig));
    assert!(rig.core.meta.pager.totals().deltas as usize >= 300 + with_long_delta(&rig));
}

#[test]
fn deltas_are_merged_when_the_cache_has_shrunk() {
    let mut rig = with_deltas().remounted_with_cache(StoreConfig::CACHE_BYTES_MIN);
    assert!(delta_bytes(&rig) > deltas::budget(&rig.core));
    let mut sweep = PageSweep::default();
    (0..3).for_each(|_| run(&mut rig, &mut sweep));
    assert!(delta_bytes(&rig) <= deltas::budget(&rig.core));
}

#[test]
fn pages_that_cannot_be_read_are_tried_again_only_after_a_checkpoint() {
    let mut rig = with_deltas().remounted_with_cache(StoreConfig::CACHE_BYTES_MIN);
    let intact = rig.disk.clone();
    let places = rig.core.meta.pager.places().filter(|(_, place)| place.kind == PageKind::Omap);
    for addr in places.flat_map(|(_, place)| place.copies()) {
        *rig.disk.block_mut(rig.core.device_offset(addr)) = vec![0; BLOCK as usize].into();
    }
    let mut sweep = PageSweep::default();
    (0..3).for_each(|_| run(&mut rig, &mut sweep));
    assert!(rig.core.counters.page_reads < 500, "{} reads", rig.core.counters.page_reads);

    rig.disk = intact;
    rig.checkpoint();
    (0..3).for_each(|_| run(&mut rig, &mut sweep));
    assert!(delta_bytes(&rig) <= deltas::budget(&rig.core));
}
