//! Folding when OSDs are nearly full, or full.

use super::scripted::{KIB, Scripted};
use super::space::{OBJECT_BYTES, assert_reads, scatter};
use super::*;
use messenger::messages::Op;
use objecter::{Completion, OpSpec, Request};
use types::{HObject, SnapContext};

/// A 2+1 pool in which each of the objects that [`scatter`] writes is one stripe.
fn new_pool(osds: u32, disk_bytes: u64) -> Scripted {
    let (stripe_bytes, fold_delay) = (OBJECT_BYTES as u32, Duration::from_secs(1));
    let tuning = Tuning { stripe_bytes, fold_delay, burst_bytes: 256 * KIB };
    Scripted::new(Coding { k: 2, m: 1, tuning }, osds, disk_bytes)
}

/// The space that these objects take when all of their data are encoded.
fn encoded_bytes(model: &[Vec<u8>]) -> u64 {
    let is_data = |block: &&[u8]| block.iter().any(|byte| *byte != 0);
    let bytes = |data: &Vec<u8>| data.chunks(4096).filter(is_data).count() * 4096 + data.len() / 2;
    model.iter().map(bytes).sum::<usize>() as u64
}

#[test]
fn overwrites_do_not_fill_osds_that_are_nearly_full() {
    let mut pool = new_pool(3, 36 << 20);
    pool.cluster.world.run_for(Duration::from_secs(6));
    let df = pool.order(json!({ "prefix": "df", "format": "json" }));
    let free_bytes = df["stats"]["total_avail_bytes"].as_u64().unwrap();
    let count = free_bytes * 87 / 100 / (OBJECT_BYTES * 3 / 2);
    let mut model = pool.write_objects(count as usize, OBJECT_BYTES);
    // In the overlay these blocks would take 12% of the devices.
    scatter(&mut pool, &mut model, (free_bytes * 12 / 100 / (2 * 4096)) as usize);
    assert_reads(&mut pool, &model);
}

#[test]
fn osds_that_start_full_fold_overwrites_zeroes_truncations_and_small_objects() {
    let mut pool = new_pool(3, 64 << 20);
    let mut model = pool.write_objects(4, OBJECT_BYTES);
    scatter(&mut pool, &mut model[..2], 4);
    pool.run_one("2", Op::zero(8192, 8192));
    model[2][8192..16384].fill(0);
    pool.run_one("3", Op::truncate(OBJECT_BYTES - 8192));
    model[3].truncate(OBJECT_BYTES as usize - 8192);
    let small = pool.data(8192);
    pool.run_one("4", Op::write(0, small.slice(..4096)));
    pool.run_one("4", Op::write(4096, small.slice(4096..)));
    model.push(small.to_vec());
    // A fold of this one would free nothing.
    pool.run_one("tiny", Op::write(0, "x".into()));
    pool.cluster.world.run_for(Duration::from_secs(5));
    let least_bytes = encoded_bytes(&model) + 2 * 4096;
    assert!(pool.data_bytes() >= least_bytes + 48 * KIB, "nothing is ripe without pressure");

    (0..3).for_each(|osd| pool.cluster.crash(pool.cluster.osds[osd].host));
    pool.set_ratios([0.0001; 3]);
    pool.cluster.restart_some(1);
    pool.wait_until("all is folded", |pool| pool.data_bytes() == least_bytes);
    assert_eq!(pool.positions_on(0).len(), model.len());
    assert_reads(&mut pool, &model);
}

#[test]
fn nearfull_osds_fold_a_stripe_once_a_32nd_of_it_is_overwritten() {
    let mut pool = new_pool(3, 64 << 20);
    pool.set_ratios([0.0001, 0.9, 0.95]);
    pool.write_objects(1, OBJECT_BYTES);
    for (offset, overlay_bytes) in [(0, 2 * 4096), (4096, 0)] {
        let block = pool.data(4096);
        pool.run_one("0", Op::write(offset, block));
        pool.cluster.world.run_for(Duration::from_secs(10));
        assert_eq!(pool.data_bytes(), OBJECT_BYTES * 3 / 2 + overlay_bytes);
    }
}

#[test]
fn a_position_without_the_log_puts_its_pg_under_pressure() {
    let mut pool = new_pool(6, 64 << 20);
    let names = Vec::from_iter((0..32).map(|number| number.to_string()));
    let mut pairs = names.iter().flat_map(|name| names.iter().map(move |other| (name, other)));
    let shares_only_the_last = |(name, other): &(&String, &String)| {
        let (up, others) = (pool.locate(name).1, pool.locate(other).1);
        up.iter().map(|osd| others.contains(osd)).eq([false, false, true])
    };
    let (name, filler) = pairs.find(shares_only_the_last).unwrap();
    pool.set_ratios([0.08, 0.09, 0.95]);
    let (data, filling) = (pool.data(OBJECT_BYTES), pool.data(12 << 20));
    pool.run_one(name, Op::write_full(data));
    pool.run_one(name, Op::zero(0, 4096));
    pool.cluster.world.run_for(Duration::from_secs(10));
    assert_eq!(pool.data_bytes(), OBJECT_BYTES * 3 / 2);
    pool.run_one(filler, Op::write_full(filling));
    let least_bytes = (OBJECT_BYTES + (12 << 20)) * 3 / 2 - 4096;
    pool.wait_until("the dead block is freed", |pool| pool.data_bytes() == least_bytes);
}

#[test]
fn full_osds_fold_no_stripe_whose_chunks_a_snapshot_keeps() {
    let mut pool = new_pool(3, 64 << 20);
    let mut model = pool.write_objects(3, OBJECT_BYTES);
    let block = pool.data(4096);
    pool.run_one("1", Op::write(0, block.clone()));
    let create = Request::CreateSnapId { pool: pool.probe.pool };
    let [Completion::SnapId(snap)] = pool.probe.run(&mut pool.cluster, [create]).unwrap()[..]
    else {
        panic!("no snapshot");
    };
    // Head 0 shares its chunks with its clone. The other heads get new ones, and then clone 1 and
    // head 2 have a block of overlay.
    let (snapc, new) = (SnapContext { seq: snap.0, snaps: vec![snap.0] }, pool.data(OBJECT_BYTES));
    for (number, data) in [(0, &block), (1, &new), (2, &new), (2, &block)] {
        let write = pool.spec(&number.to_string(), Op::write(0, data.clone()));
        pool.run(vec![OpSpec { snapc: snapc.clone(), ..write }]);
        model[number][..data.len()].copy_from_slice(data);
    }
    let (stripe_bytes, overlay_bytes) = (OBJECT_BYTES * 3 / 2, 2 * 4096);
    assert_eq!(pool.data_bytes(), 5 * stripe_bytes + 3 * overlay_bytes);

    pool.set_ratios([0.0001; 3]);
    pool.cluster.world.run_for(Duration::from_secs(20));
    assert_eq!(pool.data_bytes(), 5 * stripe_bytes + overlay_bytes);
    let remove = Request::RemoveSnapId { pool: pool.probe.pool, snap };
    pool.probe.run(&mut pool.cluster, [remove]).unwrap();
    pool.wait_until("the head is folded", |pool| pool.data_bytes() == 3 * stripe_bytes);
    assert_reads(&mut pool, &model);
}

/// The old chunks would be kept, so each fold would take the space of a whole stripe.
#[test]
fn full_osds_do_not_fold_a_few_blocks_of_an_inconsistent_pg() {
    let mut pool = new_pool(3, 64 << 20);
    pool.write_objects(1, OBJECT_BYTES);
    pool.run_one("0", Op::zero(0, 4096));
    let (pg, up) = pool.locate("0");
    let host = pool.cluster.osds[up[1] as usize].host;
    pool.cluster.crash(host);
    let disk = &mut pool.cluster.world.host(host).disk;
    *disk = stores::lose_object(disk.clone(), HObject::head(pg.pool, "", "", "0"));
    pool.cluster.restart_some(1);
    pool.cluster.world.run_for(Duration::from_secs(10));
    pool.order(json!({ "prefix": "pg scrub", "pgid": pg.to_string() }));
    pool.wait_until("inconsistent", |pool| pool.has_state("inconsistent"));
    pool.set_ratios([0.0001; 3]);
    pool.cluster.world.run_for(Duration::from_secs(10));
    assert_eq!(pool.data_bytes(), OBJECT_BYTES * 3 / 2);
}
