//! What a new interval surveys, and that it misses nothing. No scrub runs unless a test orders it.

use super::scripted::{KIB, Scripted, patient};
use super::space::assert_reads;
use super::*;
use crate::disk::Disk;
use crate::probe::Probe;
use crate::world::ProcessId;
use messenger::messages::Op;
use objecter::Request;
use types::PgId;

/// Two stripes.
const OBJECT_BYTES: u64 = 16 * KIB;

fn new_pool(k: u32, m: u32, fold_delay: Duration) -> Scripted {
    let tuning = Tuning { stripe_bytes: 8 << 10, fold_delay, burst_bytes: 1 << 20 };
    Scripted::new(Coding { k, m, tuning }, k + m, 128 << 20)
}

fn run_for(pool: &mut Scripted, seconds: u64) {
    pool.cluster.world.run_for(Duration::from_secs(seconds));
}

fn stop(pool: &mut Scripted, osd: usize) {
    pool.cluster.crash(pool.cluster.osds[osd].host);
    pool.order(json!({ "prefix": "osd down", "ids": [osd.to_string()] }));
    run_for(pool, 8);
}

fn start(pool: &mut Scripted) {
    pool.cluster.restart_some(1);
    run_for(pool, 8);
}

/// The bytes that the OSDs send meanwhile.
fn sent_during(pool: &mut Scripted, event: impl FnOnce(&mut Scripted)) -> u64 {
    let sent = |Scripted { cluster, .. }: &mut Scripted| -> u64 {
        cluster.osds.iter().map(|osd| cluster.world.host(osd.host).sent_bytes).sum()
    };
    let before = sent(pool);
    event(pool);
    sent(pool) - before
}

/// The first names of the form "0", "1" and so on that belong to a PG.
fn names_in(pool: &Scripted, pg: PgId, count: usize) -> Vec<String> {
    let names = (0..).map(|number: u32| number.to_string());
    names.filter(|name| pool.locate(name).0 == pg).take(count).collect()
}

fn write_all(pool: &mut Scripted, names: impl IntoIterator<Item = String>, op: Op) {
    let writes = names.into_iter().map(|name| pool.spec(&name, op.clone())).collect();
    assert!(pool.run(writes).iter().all(|(result, _)| *result == 0));
}

/// A 4+2 pool with this many objects in one PG, whose log has 1,000 entries. Returns their names, and the PG's OSDs.
fn filled(objects: usize) -> (Scripted, Vec<String>, Vec<i32>) {
    let mut pool = new_pool(4, 2, patient().fold_delay);
    let (pg, up) = pool.locate("0");
    let (names, data) = (names_in(&pool, pg, objects), pool.data(OBJECT_BYTES));
    write_all(&mut pool, names.clone(), Op::write_full(data));
    write_all(&mut pool, vec![names[0].clone(); 1000 - objects], Op::zero(OBJECT_BYTES, 1));
    // The last writes may be too few for an early receipt.
    run_for(&mut pool, 70);
    (pool, names, up)
}

/// Most of the bytes are heartbeats. A survey of all objects would add 8%.
fn assert_alike(small: &[u64], large: &[u64]) {
    let is_alike = |(small, large): (&u64, &u64)| *large <= small + small / 50;
    assert!(small.iter().zip(large).all(is_alike), "{small:?} and {large:?} bytes");
}

fn scrub_stamps(pool: &mut Scripted) -> Vec<Value> {
    let all = pool.order(json!({ "prefix": "pg ls", "format": "json" }));
    all["pg_stats"].as_array().unwrap().iter().map(|pg| pg["last_scrub_stamp"].clone()).collect()
}

#[test]
fn without_writes_a_restart_sends_the_same_at_any_number_of_objects() {
    let [small, large] = [60, 600].map(|objects| {
        let (mut pool, _, up) = filled(objects);
        let mut sent = Vec::new();
        // The primary, another position of the log, one without it, and the primary again.
        for osd in [up[0], up[2], up[4], up[0]] {
            sent.push(sent_during(&mut pool, |pool| stop(pool, osd as usize)));
            sent.push(sent_during(&mut pool, start));
            assert!(pool.report.borrow().clean, "{}", pool.report.borrow().last);
        }
        sent
    });
    assert_alike(&small, &large);
}

#[test]
fn after_more_writes_than_the_log_keeps_a_returning_osd_costs_only_their_objects() {
    let [small, large] = [60, 600].map(|objects| {
        let (mut pool, names, up) = filled(objects);
        stop(&mut pool, up[4] as usize);
        let data = pool.data(OBJECT_BYTES);
        write_all(&mut pool, names[1..3].to_vec(), Op::write_full(data));
        write_all(&mut pool, names[3..5].to_vec(), Op::delete());
        write_all(&mut pool, vec![names[0].clone(); 1300], Op::zero(OBJECT_BYTES, 1));
        let sent = sent_during(&mut pool, start);
        pool.assert_stores_agree();
        [sent]
    });
    assert_alike(&small, &large);
}

/// Each crash leaves chunks that no log names, and stripes that are replaced and not yet removed.
#[test]
fn crashes_under_load_leave_no_chunk_missing_or_behind_and_need_no_scrub() {
    let mut pool = new_pool(2, 2, Duration::from_millis(200));
    let mut model = pool.write_objects(24, OBJECT_BYTES);
    run_for(&mut pool, 70);
    let stamps = scrub_stamps(&mut pool);
    pool.cluster.world.weather.disk_delay = Duration::from_millis(10);
    for round in 0..8 {
        for (number, object) in model.iter_mut().enumerate() {
            let data = pool.data(OBJECT_BYTES);
            *object = data.to_vec();
            pool.probe.submit([Request::Op(pool.spec(&number.to_string(), Op::write_full(data)))]);
        }
        // These are lost with the client, so no later write leads to their hashes.
        let doomed = Probe::start(&mut pool.cluster).unwrap();
        let data = pool.data(OBJECT_BYTES);
        let write = |n| pool.spec(&format!("{round}.{n}"), Op::write_full(data.clone()));
        doomed.submit((0..40).map(write).map(Request::Op));
        while !doomed.has_sent() {
            pool.cluster.world.run_for(Duration::from_millis(1));
        }
        pool.cluster.world.run_for(Duration::from_millis(3 + 2 * round));
        pool.cluster.crash(ProcessId(pool.cluster.world.hosts.len() as u32 - 1));
        stop(&mut pool, round as usize % 4);
        pool.probe.wait(&mut pool.cluster).unwrap();
        start(&mut pool);
    }
    pool.assert_stores_agree();
    assert_reads(&mut pool, &model);
    assert_eq!(scrub_stamps(&mut pool), stamps);
}

#[test]
fn a_new_primary_folds_what_the_last_one_had_queued_before_its_receipt() {
    let mut pool = new_pool(2, 1, Duration::from_secs(400));
    let data = pool.data(4 * KIB);
    for offset in [0, 4 * KIB] {
        pool.run_one("0", Op::write(offset, data.clone()));
    }
    run_for(&mut pool, 70);
    // After this the object was written before the base, and is pending only for being queued.
    let other = names_in(&pool, pool.locate("0").0, 2).remove(1);
    pool.run_one(&other, Op::create(false));
    run_for(&mut pool, 70);
    assert_eq!(pool.data_bytes(), 2 * 8 * KIB);
    let primary = pool.locate("0").1[0] as usize;
    stop(&mut pool, primary);
    start(&mut pool);
    run_for(&mut pool, 110);
    assert_eq!(pool.data_bytes(), 12 * KIB);
}

/// A 2+1 pool with one object, and the OSD of its last position, which has no log.
fn with_one_object() -> (Scripted, usize) {
    let mut pool = new_pool(2, 1, patient().fold_delay);
    pool.write_objects(1, OBJECT_BYTES);
    run_for(&mut pool, 70);
    let osd = pool.locate("0").1[2] as usize;
    (pool, osd)
}

fn disk_of(pool: &mut Scripted, osd: usize) -> &mut Disk {
    &mut pool.cluster.world.host(pool.cluster.osds[osd].host).disk
}

#[test]
fn a_disk_that_is_restored_from_an_older_image_gets_its_chunks() {
    let (mut pool, osd) = with_one_object();
    let image = pool.cluster.disks_after_crash(1).swap_remove(osd).1;
    pool.write_objects(1, OBJECT_BYTES);
    run_for(&mut pool, 70);
    stop(&mut pool, osd);
    *disk_of(&mut pool, osd) = image;
    start(&mut pool);
    run_for(&mut pool, 10);
    pool.assert_stores_agree();
}

/// An earlier release changes chunks and leaves the receipts as they are.
#[test]
fn a_receipt_does_not_count_after_another_process_has_run_on_the_store() {
    let (mut pool, osd) = with_one_object();
    stop(&mut pool, osd);
    let image = disk_of(&mut pool, osd).clone();
    // The PG is not active meanwhile, so the other receipts stay as they are too.
    let others =
        Vec::from_iter((0..3).filter(|other| *other != osd).map(|o| pool.cluster.osds[o].host));
    for host in others {
        pool.cluster.crash(host);
        pool.cluster.away.insert(host, Instant::NEVER);
    }
    start(&mut pool);
    stop(&mut pool, osd);
    *disk_of(&mut pool, osd) = stores::lose_chunk(image);
    pool.cluster.away.clear();
    start(&mut pool);
    pool.assert_stores_agree();
}

/// Space pressure causes the survey here, because the monitor would repeat the order for a scrub.
#[test]
fn a_chunk_that_a_survey_has_found_missing_is_rebuilt_in_a_later_interval() {
    let (mut pool, osd) = with_one_object();
    stop(&mut pool, osd);
    *disk_of(&mut pool, osd) = stores::lose_chunk(disk_of(&mut pool, osd).clone());
    start(&mut pool);
    assert_eq!(pool.positions_on(osd), [2], "the receipt hides the loss");
    pool.order(json!({ "prefix": "osd set", "key": "norecover" }));
    pool.set_ratios([0.0001, 0.9, 0.95]);
    pool.wait_until("degraded", |pool| pool.has_state("degraded"));
    pool.set_ratios([0.85, 0.9, 0.95]);
    run_for(&mut pool, 10);
    let primary = pool.locate("0").1[0] as usize;
    stop(&mut pool, primary);
    pool.order(json!({ "prefix": "osd unset", "key": "norecover" }));
    start(&mut pool);
    pool.assert_stores_agree();
}

#[test]
fn a_scrub_finds_a_missing_chunk_whatever_the_receipts_say() {
    let (mut pool, osd) = with_one_object();
    stop(&mut pool, osd);
    *disk_of(&mut pool, osd) = stores::lose_chunk(disk_of(&mut pool, osd).clone());
    start(&mut pool);
    pool.order(json!({ "prefix": "pg scrub", "pgid": pool.locate("0").0.to_string() }));
    pool.wait_until("rebuilt", |pool| pool.positions_on(osd) == [2, 2]);
}

#[test]
fn the_chunks_of_a_pending_object_stay_if_only_the_primary_has_lost_it() {
    let (mut pool, osd) = with_one_object();
    pool.run_one("0", Op::zero(OBJECT_BYTES, 1));
    let (pg, up) = pool.locate("0");
    let primary = up[0] as usize;
    // The log would repair the object if the primary were behind.
    run_for(&mut pool, 2);
    stop(&mut pool, primary);
    let object = types::HObject::head(pg.pool, "", "", "0");
    *disk_of(&mut pool, primary) = stores::lose_object(disk_of(&mut pool, primary).clone(), object);
    start(&mut pool);
    pool.wait_until("inconsistent", |pool| pool.has_state("inconsistent"));
    assert_eq!(pool.positions_on(osd), [2, 2]);
}

/// These are more chunks than a page may have, and more stripes than the collector takes at a time.
#[test]
fn an_osd_that_returns_drops_all_chunks_of_many_deleted_objects() {
    let mut pool = new_pool(2, 1, patient().fold_delay);
    let (pg, up) = pool.locate("0");
    let (names, data) = (names_in(&pool, pg, 40), pool.data(8 * OBJECT_BYTES));
    write_all(&mut pool, names.clone(), Op::write_full(data));
    stop(&mut pool, up[2] as usize);
    write_all(&mut pool, names, Op::delete());
    start(&mut pool);
    pool.assert_stores_agree();
}
