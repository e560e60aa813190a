//! The space that an erasure-coded pool takes, and that it frees.

use super::scripted::{KIB, Scripted, patient};
use super::*;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::OpSpec;

const OBJECTS: usize = 16;
pub const OBJECT_BYTES: u64 = 256 * KIB;
const DATA_BYTES: u64 = OBJECTS as u64 * OBJECT_BYTES;

/// Overwrites random blocks, and the same blocks of `model`.
pub fn scatter(pool: &mut Scripted, model: &mut [Vec<u8>], count: usize) {
    let write = |_| {
        let number = pool.chance.within(0..model.len() as u64) as usize;
        let (offset, data) = (pool.chance.within(0..OBJECT_BYTES / 4096) * 4096, pool.data(4096));
        model[number][offset as usize..][..4096].copy_from_slice(&data);
        pool.spec(&number.to_string(), Op::write(offset, data))
    };
    let writes = (0..count).map(write).collect();
    assert!(pool.run(writes).iter().all(|(result, _)| *result == 0));
}

pub fn assert_reads(pool: &mut Scripted, model: &[Vec<u8>]) {
    for (number, data) in model.iter().enumerate() {
        assert!(pool.run_one(&number.to_string(), Op::read(0, 0)).1 == *data, "object {number}");
    }
}

/// The overlay of one replica, in percent of the objects in `model`.
fn overlay_percent(pool: &Scripted, model: &[Vec<u8>]) -> u64 {
    let disks = pool.cluster.disks_after_crash(1).into_iter();
    let bytes: u64 = disks.map(|(_, disk)| stores::overlay_bytes_on(disk)).sum();
    bytes / 2 * 100 / (model.len() as u64 * OBJECT_BYTES)
}

#[test]
fn sustained_small_writes_keep_the_overlay_within_its_budget() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 3, 64 << 20);
    let mut model = pool.write_objects(OBJECTS, OBJECT_BYTES);
    for round in 0..3 {
        scatter(&mut pool, &mut model, 300);
        let percent = overlay_percent(&pool, &model);
        assert!(percent <= 18, "after round {round} the overlay is {percent}% of the data");
    }
    assert_reads(&mut pool, &model);
    pool.assert_stores_agree();
}

/// The OSD without the log slows folds and no write, so only waiting keeps writes from running ahead.
#[test]
fn writes_wait_for_folds_that_are_slow() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 3, 64 << 20);
    let mut model = pool.write_objects(1, OBJECT_BYTES);
    let slow = pool.cluster.osds[pool.locate("0").1[2] as usize].host;
    pool.cluster.world.host(slow).slowness = 1000;
    scatter(&mut pool, &mut model, 150);
    let percent = overlay_percent(&pool, &model);
    assert!(percent <= 33, "the overlay is {percent}% of the data");
    assert_reads(&mut pool, &model);
}

#[test]
fn used_bytes_include_the_overlay_small_objects_and_overwritten_chunks() {
    let tuning = Tuning { burst_bytes: DATA_BYTES, ..patient() };
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning }, 3, 64 << 20);
    let mut model = pool.write_objects(OBJECTS, OBJECT_BYTES);
    scatter(&mut pool, &mut model, 200);
    let small =
        (0..50).map(|number| pool.spec(&format!("small{number}"), Op::write(0, "x".into())));
    pool.run(small.collect());
    let assert_exact = |pool: &mut Scripted| {
        pool.cluster.world.run_for(Duration::from_secs(8));
        let df = pool.order(json!({ "prefix": "df", "format": "json" }));
        let (used, actual) =
            (df["pools"][0]["stats"]["bytes_used"].as_u64().unwrap(), pool.data_bytes());
        assert!(used.abs_diff(actual) < 4096, "USED is {used}, and the stores have {actual}");
        used
    };
    let unfolded = assert_exact(&mut pool);
    assert!(unfolded > DATA_BYTES * 7 / 4);
    // The new primaries count their PGs again, and fold what their surveys find.
    (0..3).for_each(|osd| pool.cluster.crash(pool.cluster.osds[osd].host));
    pool.cluster.restart_some(1);
    pool.cluster.world.run_for(tuning.fold_delay / 4);
    assert!(assert_exact(&mut pool) < unfolded);
}

/// The available space of the fullest OSD, once the monitor has heard of it.
fn least_available_bytes(pool: &mut Scripted) -> u64 {
    pool.cluster.world.run_for(Duration::from_secs(6));
    let df = pool.order(json!({ "prefix": "osd df", "format": "json" }));
    let nodes = df["nodes"].as_array().unwrap().iter();
    nodes.map(|node| node["kb_avail"].as_u64().unwrap() * KIB).min().unwrap()
}

#[test]
fn folding_and_deletion_free_space_on_osds_that_are_filled_to_the_failsafe_ratio() {
    const RESERVE_BYTES: u64 = 1100 * KIB;
    let tuning = Tuning {
        stripe_bytes: 256 << 10,
        fold_delay: Duration::from_secs(8),
        burst_bytes: 1 << 30,
    };
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning }, 3, 36 << 20);
    let (data, mut count) = (pool.data(252 * KIB), 0);
    // No write begins at the start of a stripe, so all stay in the overlay.
    let write = |pool: &Scripted, number: usize, flags| OpSpec {
        flags,
        ..pool.spec(&number.to_string(), Op::write(4096, data.clone()))
    };
    loop {
        let writes =
            (count..count + 16).map(|n| write(&pool, n, flag::FULL_TRY | flag::FULL_FORCE));
        count += 16;
        if pool.run(writes.collect()).iter().all(|(result, _)| *result == types::errno::ENOSPC) {
            break;
        }
    }
    assert!((0..3).all(|osd| pool.positions_on(osd).is_empty()), "nothing is folded yet");
    let full_bytes = pool.data_bytes();

    // Three primaries have had three times the reserve in flight, and may have used what folds need.
    let delete = |pool: &Scripted, number: usize| OpSpec {
        flags: flag::FULL_TRY,
        ..pool.spec(&number.to_string(), Op::delete())
    };
    let mut deleted = 0;
    while least_available_bytes(&mut pool) < RESERVE_BYTES {
        pool.run(vec![delete(&pool, deleted)]);
        deleted += 1;
    }
    assert!(deleted <= 10, "{deleted} objects have to be deleted before a fold");

    // A fold that finds an OSD full pauses for five delays, and that happens several times.
    pool.cluster.world.run_for(tuning.fold_delay * 40);
    assert!(pool.data_bytes() < full_bytes * 8 / 10, "folds free space");
    let writes = (count..count + 4).map(|number| write(&pool, number, flag::FULL_TRY));
    assert!(pool.run(writes.collect()).iter().all(|(result, _)| *result == 0));

    // Now with chunks.
    loop {
        let write = |number: usize| OpSpec {
            flags: flag::FULL_TRY | flag::FULL_FORCE,
            ..pool.spec(&number.to_string(), Op::write_full(data.clone()))
        };
        let writes = (count + 4..count + 20).map(write).collect();
        count += 20;
        if pool.run(writes).iter().all(|(result, _)| *result == types::errno::ENOSPC) {
            break;
        }
    }
    pool.run((0..count).map(|number| delete(&pool, number)).collect());
    pool.wait_until("deletion frees all space", |pool| pool.data_bytes() == 0);
}

#[test]
fn deletion_frees_chunks_while_a_flag_stops_their_moves() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 4, 64 << 20);
    pool.write_objects(OBJECTS, 64 * KIB);
    pool.order(json!({ "prefix": "osd set", "key": "norebalance" }));
    pool.order(json!({ "prefix": "osd out", "ids": ["3"] }));
    pool.wait_until("misplaced", |pool| pool.has_state("backfilling"));
    assert!(!pool.positions_on(3).is_empty());
    pool.delete_objects(OBJECTS);
    pool.wait_until("chunks are removed", |pool| {
        (0..3).all(|osd| pool.positions_on(osd).is_empty())
    });
}
