//! Space and redundancy while an OSD is down, and after it has returned or has been replaced.

use super::scripted::{KIB, Scripted, patient};
use super::space::{OBJECT_BYTES, assert_reads, scatter};
use super::*;
use crate::disk::Disk;
use messenger::messages::Op;
use types::OsdId;

const OBJECTS: usize = 8;
const DATA_BYTES: u64 = OBJECTS as u64 * OBJECT_BYTES;

/// The OSD that is down.
const ABSENT: usize = 2;

fn stop(pool: &mut Scripted) {
    let host = pool.cluster.osds[ABSENT].host;
    pool.cluster.crash(host);
    pool.cluster.away.insert(host, Instant::NEVER);
    pool.wait_until("degraded", |pool| pool.has_state("undersized"));
}

fn restart(pool: &mut Scripted, osd: usize) {
    pool.cluster.crash(pool.cluster.osds[osd].host);
    pool.cluster.restart_some(1);
}

fn other_disks(pool: &Scripted) -> Vec<(OsdId, Disk)> {
    let mut disks = pool.cluster.disks_after_crash(1);
    disks.remove(ABSENT);
    disks
}

fn assert_chunks(disks: Vec<(OsdId, Disk)>, least: usize) {
    let findings = stores::check_redundancy(disks, least);
    assert!(findings.is_empty(), "{findings:#?}");
}

/// The bytes on the other OSDs, in percent of the data.
fn used_percent(pool: &Scripted) -> u64 {
    let bytes = other_disks(pool).into_iter().map(|(_, disk)| stores::data_bytes_on(disk));
    bytes.sum::<u64>() * 100 / DATA_BYTES
}

/// A 4+2 pool that has been overwritten while an OSD was down and others crashed during folds.
fn overwritten(osds: u32) -> (Scripted, Vec<Vec<u8>>) {
    let tuning = Tuning { fold_delay: Duration::from_secs(2), ..patient() };
    let mut pool = Scripted::new(Coding { k: 4, m: 2, tuning }, osds, 64 << 20);
    let mut model = pool.write_objects(OBJECTS, OBJECT_BYTES);
    stop(&mut pool);
    for crashing in [0, 3, 5] {
        scatter(&mut pool, &mut model, 150);
        assert_chunks(other_disks(&pool), 5);
        restart(&mut pool, crashing);
        pool.cluster.world.run_for(Duration::from_secs(15));
        assert_chunks(other_disks(&pool), 5);
        let percent = used_percent(&pool);
        assert!(percent <= 175, "the pool takes {percent}% of its data");
    }
    (pool, model)
}

fn pg_stats(pool: &mut Scripted) -> Vec<Value> {
    let all = pool.order(json!({ "prefix": "pg ls", "format": "json" }));
    all["pg_stats"].as_array().unwrap().clone()
}

/// The states of these PGs, as the monitor shows them.
fn states(pool: &mut Scripted, pgs: &[String]) -> Vec<String> {
    let is_meant = |stat: &Value| pgs.iter().any(|pg| stat["pgid"] == **pg);
    let stats = pg_stats(pool).into_iter().filter(is_meant);
    stats.map(|stat| stat["state"].as_str().unwrap().to_owned()).collect()
}

/// Lets `fill_hole` give the position an OSD. No PG is clean until it has all its chunks.
fn assert_rebuilds(pool: &mut Scripted, fill_hole: impl Fn(&mut Scripted)) {
    let located = (0..OBJECTS).map(|number| pool.locate(&number.to_string()));
    let has_hole = |up: &[i32]| up.iter().any(|osd| *osd as usize >= pool.cluster.osds.len());
    let pgs = Vec::from_iter(located.filter(|(_, up)| has_hole(up)).map(|(pg, _)| pg.to_string()));
    pool.order(json!({ "prefix": "osd set", "key": "norecover" }));
    fill_hole(pool);
    pool.cluster.world.run_for(Duration::from_secs(10));
    let waiting = states(pool, &pgs);
    assert!(!waiting.is_empty() && waiting.iter().all(|s| !s.contains("clean")), "{waiting:?}");

    pool.order(json!({ "prefix": "osd unset", "key": "norecover" }));
    let all = Vec::from_iter((0..OBJECTS).map(|n| pool.locate(&n.to_string()).0.to_string()));
    let is_clean = |_| states(pool, &all).iter().all(|state| state == "active+clean");
    assert!((0..200).any(is_clean), "{}", pool.report.borrow().last);
}

#[test]
fn a_degraded_pool_stays_small_and_the_osd_that_returns_gets_its_chunks() {
    let (mut pool, model) = overwritten(6);
    assert_rebuilds(&mut pool, |pool| {
        pool.cluster.away.clear();
        pool.cluster.restart_some(1);
    });
    assert_chunks(pool.cluster.disks_after_crash(1), 6);
    pool.cluster.world.run_for(Duration::from_secs(10));
    pool.assert_stores_agree();
    pool.order(pool_set("min_size", 4));
    [0, 1].into_iter().for_each(|osd| pool.cluster.crash(pool.cluster.osds[osd].host));
    assert_reads(&mut pool, &model);
}

#[test]
fn the_osd_that_replaces_another_gets_the_chunks_that_were_folded_without_it() {
    let (mut pool, model) = overwritten(7);
    let out = json!({ "prefix": "osd out", "ids": [ABSENT.to_string()] });
    assert_rebuilds(&mut pool, |pool| drop(pool.order(out.clone())));
    assert_chunks(other_disks(&pool), 6);
    assert_reads(&mut pool, &model);
}

/// A scrub would remove them only after the new chunks are rebuilt, and the OSD may not have space for both.
#[test]
fn an_osd_that_returns_drops_the_chunks_of_replaced_stripes_without_a_scrub() {
    let mut pool = Scripted::new(Coding { k: 2, m: 2, tuning: patient() }, 4, 64 << 20);
    pool.write_objects(OBJECTS, 64 * KIB);
    stop(&mut pool);
    pool.write_objects(OBJECTS, 64 * KIB);
    pool.cluster.world.run_for(Duration::from_secs(10));
    let scrub_stamps = |pool: &mut Scripted| {
        let stats = pg_stats(pool).into_iter();
        Vec::from_iter(stats.map(|stat| stat["last_scrub_stamp"].as_str().unwrap().to_owned()))
    };
    let before = scrub_stamps(&mut pool);
    pool.cluster.away.clear();
    pool.cluster.restart_some(1);
    pool.cluster.world.run_for(Duration::from_secs(15));
    pool.assert_stores_agree();
    assert_eq!(scrub_stamps(&mut pool), before);
}

/// In Ceph the OSD that is down has a current shard of these objects.
#[test]
fn objects_that_were_not_written_since_an_osd_left_keep_all_their_chunks() {
    let tuning = Tuning { burst_bytes: DATA_BYTES, ..patient() };
    let mut pool = Scripted::new(Coding { k: 2, m: 2, tuning }, 4, 64 << 20);
    let mut model = pool.write_objects(OBJECTS, OBJECT_BYTES);
    scatter(&mut pool, &mut model, 200);
    stop(&mut pool);
    pool.set_ratios([0.0001; 3]);
    pool.cluster.world.run_for(tuning.fold_delay / 4 + Duration::from_secs(10));
    assert_chunks(pool.cluster.disks_after_crash(1), 4);
}

#[test]
fn without_a_spare_chunk_stripes_are_folded_only_under_pressure_and_also_after_a_restart() {
    let tuning = Tuning { fold_delay: Duration::from_secs(1), ..patient() };
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning }, 3, 64 << 20);
    let mut model = pool.write_objects(OBJECTS, OBJECT_BYTES);
    stop(&mut pool);
    scatter(&mut pool, &mut model, 200);
    // More ranges than a stripe may keep.
    let byte = |at: usize| pool.spec("0", Op::write(at as u64, vec![model[0][at]].into()));
    pool.run((0..600).step_by(2).map(byte).collect());
    restart(&mut pool, 0);
    pool.cluster.world.run_for(Duration::from_secs(10));
    assert_chunks(pool.cluster.disks_after_crash(1), 3);
    assert!(used_percent(&pool) > 130);
    pool.set_ratios([0.0001; 3]);
    pool.wait_until("all is folded", |pool| used_percent(pool) == 100);
    assert_reads(&mut pool, &model);
}

/// The primary's map shows all OSDs as up, and the overwrite has released the stripe of the read.
#[test]
fn a_read_on_a_primary_that_is_cut_off_waits_although_its_object_is_overwritten() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 3, 64 << 20);
    pool.write_objects(1, OBJECT_BYTES);
    let primary = pool.cluster.osds[pool.locate("0").1[0] as usize].host;
    for other in Vec::from_iter(pool.cluster.hosts()).into_iter().filter(|host| *host != primary) {
        let cut_off = [primary, pool.probe.host].into_iter();
        pool.cluster.world.cut.extend(cut_off.flat_map(|host| [(host, other), (other, host)]));
    }

    let ops = [Op::read(0, 0), Op::write_full("new".into())];
    pool.probe.submit(ops.map(|op| objecter::Request::Op(pool.spec("0", op))));
    pool.cluster.world.run_for(Duration::from_secs(30));
    assert_eq!(pool.probe.left(), 2);

    pool.cluster.world.cut.clear();
    let done = pool.probe.wait(&mut pool.cluster).unwrap();
    let succeeds = |done| matches!(done, objecter::Completion::Op(reply) if reply.result >= 0);
    assert!(done.into_iter().all(succeeds));
}
