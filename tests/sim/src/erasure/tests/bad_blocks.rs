//! Chunks with blocks that are unreadable, missing or foreign, in a 2+1 pool.

use super::scripted::{KIB, Scripted, patient};
use super::*;
use crate::check::stores::damage::{
    change_chunks, flip_blocks_with, have_manifests, remove_manifest, spoil_page_of_chunks,
};
use crate::disk::Disk;
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use objecter::{Completion, OpSpec, Request};
use seastore::{ObjectName, TxnOp};
use types::errno::{EIO, ENOENT};
use types::{OsdId, SnapContext, SnapId};

const BLOCK: u64 = 4 * KIB;

/// The object "0", which is one stripe. Each of its two data chunks has eight blocks.
struct Stripe {
    pool: Scripted,
    data: Vec<u8>,
    /// The OSD of each position at the start.
    osds: Vec<i32>,
}

impl Stripe {
    /// The blocks with these indexes are zeros.
    fn new(osds: u32, zeros: &[u64]) -> Self {
        Self::with_parity(1, osds, zeros)
    }

    fn with_parity(m: u32, osds: u32, zeros: &[u64]) -> Self {
        let mut pool = Scripted::new(Coding { k: 2, m, tuning: patient() }, osds, 64 << 20);
        let block = |index| match zeros.contains(&index) {
            true => vec![0; BLOCK as usize].into(),
            false => pool.data(BLOCK),
        };
        let data = (0..16).map(block).collect::<Vec<Bytes>>().concat();
        assert_eq!(pool.run_one("0", Op::write_full(data.clone().into())).0, 0);
        pool.cluster.world.run_for(Duration::from_secs(2));
        Self { osds: pool.locate("0").1, pool, data }
    }

    fn change(&mut self, position: usize, change: impl Fn(ObjectName) -> TxnOp) {
        restart_with(&mut self.pool, self.osds[position], |disk| change_chunks(disk, change));
    }

    /// Leaves a hole, as when the store has lost the block's address.
    fn lose(&mut self, position: usize, row: u64) {
        self.change(position, |o| TxnOp::Zero { o, offset: row * BLOCK, len: BLOCK });
    }

    /// Makes the store fail to read a block of the object, or undoes that.
    fn flip(&mut self, index: u64) {
        let host = self.pool.cluster.osds[self.osds[index as usize / 8] as usize].host;
        let start = &self.data[(index * BLOCK) as usize..][..32];
        flip_blocks_with(&mut self.pool.cluster.world.host(host).disk, start);
    }

    fn overwrite(&mut self, index: u64) {
        let new = self.pool.data(BLOCK);
        self.data[(index * BLOCK) as usize..][..new.len()].copy_from_slice(&new);
        assert_eq!(self.pool.run_one("0", Op::write(index * BLOCK, new)).0, 0);
    }

    /// Reads the whole object. Returns the error, or 0 for the right bytes.
    fn read(&mut self) -> i32 {
        let (result, found) = self.pool.run_one("0", Op::read(0, 0));
        assert!(result < 0 || found == self.data, "wrong bytes are read");
        result
    }

    fn lose_osd(&mut self, position: usize) {
        let id = self.osds[position];
        let host = self.pool.cluster.osds[id as usize].host;
        self.pool.cluster.crash(host);
        self.pool.cluster.away.insert(host, Instant::NEVER);
        self.pool.order(json!({ "prefix": "osd down", "ids": [id.to_string()] }));
        self.pool.order(json!({ "prefix": "osd out", "ids": [id.to_string()] }));
        self.pool.order(json!({ "prefix": "osd lost", "id": id, "yes_i_really_mean_it": true }));
        self.pool.cluster.world.run_for(Duration::from_secs(5));
    }

    fn deep_scrub(&mut self) {
        let pg = self.pool.locate("0").0.to_string();
        self.pool.order(json!({ "prefix": "pg deep-scrub", "pgid": pg }));
        self.pool.cluster.world.run_for(Duration::from_secs(5));
    }

    fn wait_until_unfound(&mut self) {
        self.pool.wait_until("unfound", |pool| pool.has_state("recovery_unfound"));
        assert!(self.has_logged("too few chunks can be read of"));
    }

    /// Returns the result of the command.
    fn order_verdict(&mut self) -> i32 {
        let pg = self.pool.locate("0").0;
        let primary: OsdId = map_of(&self.pool.cluster).pg_to_up_acting(pg).primary().unwrap();
        let order =
            json!({ "prefix": "mark_unfound_lost", "pgid": pg.to_string(), "mulcmd": "delete" });
        crate::tell::tell(&mut self.pool.cluster, primary, order).unwrap().result
    }

    fn give_up_unfound(&mut self) {
        assert_eq!(self.order_verdict(), 0);
        wait_until_recovered(&mut self.pool);
    }

    fn has_logged(&self, text: &str) -> bool {
        self.pool.cluster.world.alarms.iter().any(|line| line.contains(text))
    }
}

fn restart_with(pool: &mut Scripted, osd: i32, change: impl FnOnce(Disk) -> Disk) {
    let host = pool.cluster.osds[osd as usize].host;
    pool.cluster.crash(host);
    let disk = &mut pool.cluster.world.host(host).disk;
    *disk = change(disk.clone());
    pool.cluster.restart_some(1);
    pool.cluster.world.run_for(Duration::from_secs(5));
}

fn wait_until_recovered(pool: &mut Scripted) {
    let states = ["recover", "degraded", "backfill", "peering"];
    pool.wait_until("recovered", |pool| !states.iter().any(|state| pool.has_state(state)));
}

#[test]
fn missing_short_and_foreign_blocks_of_different_rows_are_decoded_and_repaired() {
    let mut stripe = Stripe::new(3, &[]);
    stripe.lose(0, 1);
    stripe.change(1, |o| TxnOp::Truncate { o, size: 7 * BLOCK });
    stripe.change(2, |o| TxnOp::Write { o, offset: 0, data: vec![7; BLOCK as usize].into() });
    assert_eq!(stripe.read(), 0);
    stripe.pool.assert_stores_agree();
}

#[test]
fn the_other_blocks_of_a_chunk_that_the_store_cannot_read_count() {
    let mut stripe = Stripe::new(3, &[]);
    stripe.flip(1);
    stripe.flip(8 + 2);
    assert_eq!(stripe.read(), 0);
    stripe.pool.cluster.world.run_for(Duration::from_secs(2));
    assert!(stripe.has_logged("has been rebuilt"));
}

#[test]
fn a_replica_does_not_serve_a_missing_block() {
    let tuning = Tuning { stripe_bytes: 1 << 20, ..patient() };
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning }, 3, 64 << 20);
    let data = pool.write_objects(1, 1 << 20).remove(0);
    let osds = pool.locate("0").1;
    let hole = |o| TxnOp::Zero { o, offset: 0, len: BLOCK };
    for has_manifest in [true, false] {
        for (position, osd) in osds[..2].iter().enumerate() {
            restart_with(&mut pool, *osd, |disk| {
                let disk = change_chunks(disk, hole);
                if has_manifest { disk } else { change_chunks(disk, remove_manifest) }
            });
            let offset = position as u64 * 512 * KIB;
            assert!(pool.run_one("0", Op::read(offset, BLOCK)).1 == data[..BLOCK as usize]);
            pool.cluster.world.run_for(Duration::from_secs(2));
        }
    }
}

#[test]
fn holes_of_an_old_chunk_are_checked_against_the_parity_and_confirmed_by_a_deep_scrub() {
    let mut stripe = Stripe::new(4, &[3, 8 + 3, 8 + 4]);
    (0..3).for_each(|position| stripe.change(position, remove_manifest));
    assert_eq!(stripe.read(), 0);
    assert!(!stripe.has_logged("rebuilt"));

    stripe.lose(0, 1);
    stripe.deep_scrub();
    let disks = stripe.pool.cluster.disks_after_crash(1);
    assert!(disks.into_iter().all(|(_, disk)| have_manifests(disk)));
    stripe.pool.assert_stores_agree();

    // Zeros that cannot be checked stay readable.
    stripe.change(0, remove_manifest);
    stripe.lose_osd(1);
    assert_eq!(stripe.read(), 0);
}

#[test]
fn holes_of_an_old_chunk_do_not_count_while_the_block_that_would_check_them_is_bad() {
    let mut stripe = Stripe::new(3, &[]);
    (0..3).for_each(|position| stripe.change(position, remove_manifest));
    stripe.lose(0, 1);
    stripe.flip(8 + 1);
    assert_eq!(stripe.read(), EIO);

    stripe.flip(8 + 1);
    assert_eq!(stripe.read(), 0);
}

#[test]
fn an_automatic_repair_does_not_rely_on_holes_that_cannot_be_checked() {
    let mut stripe = Stripe::new(3, &[]);
    let name = "osd_scrub_auto_repair";
    stripe
        .pool
        .order(json!({ "prefix": "config set", "who": "osd", "name": name, "value": "true" }));
    (0..3).for_each(|position| stripe.change(position, remove_manifest));
    stripe.lose(0, 1);
    stripe.flip(8 + 1);
    stripe.deep_scrub();
    assert_eq!(stripe.read(), EIO);

    stripe.flip(8 + 1);
    assert_eq!(stripe.read(), 0);
}

#[test]
fn a_verdict_spares_an_object_whose_chunks_a_stray_has_not_reported_yet() {
    let mut stripe = Stripe::new(5, &[]);
    for key in ["norecover", "nobackfill"] {
        stripe.pool.order(json!({ "prefix": "osd set", "key": key }));
    }
    [1, 2].into_iter().for_each(|position| stripe.lose_osd(position));
    stripe.wait_until_unfound();
    stripe.pool.cluster.away.clear();
    stripe.pool.cluster.restart_some(1);
    stripe.pool.cluster.world.run_for(Duration::from_secs(10));
    assert_eq!(stripe.read(), 0);

    // The primary of a new interval knows no strays, and these are busy for a moment.
    let Scripted { cluster, probe, .. } = &mut stripe.pool;
    let pool = map_of(cluster).pool_names[&probe.pool].clone();
    for stray in &stripe.osds[1..] {
        cluster.world.pause(cluster.osds[*stray as usize].host, Duration::from_millis(1500));
    }
    let order = json!({ "prefix": "osd pool set", "pool": pool, "var": "min_size", "val": "3" });
    stripe.pool.order(order);
    (0..30).for_each(|_| _ = stripe.order_verdict());
    assert_eq!(stripe.read(), 0);
}

#[test]
fn an_object_is_unfound_while_two_blocks_of_a_row_cannot_be_read() {
    let mut stripe = Stripe::new(3, &[]);
    [2, 8 + 2].into_iter().for_each(|index| stripe.flip(index));
    assert_eq!(stripe.read(), EIO);
    stripe.wait_until_unfound();
    stripe.deep_scrub();
    assert!(stripe.pool.has_state("inconsistent"));

    [2, 8 + 2].into_iter().for_each(|index| stripe.flip(index));
    stripe.pool.wait_until("consistent", |pool| !pool.has_state("inconsistent"));
    stripe.pool.assert_stores_agree();
    assert_eq!(stripe.read(), 0);
}

#[test]
fn bad_blocks_that_are_overwritten_fail_no_read_and_their_stripe_is_encoded_again() {
    let mut stripe = Stripe::new(3, &[]);
    (0..2).for_each(|position| stripe.lose(position, 2));
    assert_eq!(stripe.read(), EIO);
    stripe.wait_until_unfound();

    [2, 8 + 2].into_iter().for_each(|index| stripe.overwrite(index));
    assert_eq!(stripe.read(), 0);
    stripe.pool.assert_stores_agree();
}

#[test]
fn a_rebuild_that_meets_a_bad_block_gives_up_only_the_snapshot_that_needs_it() {
    let mut stripe = Stripe::new(4, &[]);
    let Scripted { probe, cluster, .. } = &mut stripe.pool;
    let created = probe.run(cluster, [Request::CreateSnapId { pool: probe.pool }]).unwrap();
    let [Completion::SnapId(snap)] = created[..] else { panic!("no snapshot") };
    let snapc = SnapContext { seq: snap.0, snaps: vec![snap.0] };
    let discard = OpSpec { snapc, ..stripe.pool.spec("0", Op::zero(2 * BLOCK, BLOCK)) };
    assert_eq!(stripe.pool.run(vec![discard])[0].0, 0);
    stripe.data[2 * BLOCK as usize..][..BLOCK as usize].fill(0);

    stripe.lose(0, 2);
    stripe.lose_osd(2);
    stripe.wait_until_unfound();

    stripe.give_up_unfound();
    assert_eq!(stripe.read(), 0);
    assert!(stripe.has_logged("is deleted as ordered"));

    // Only the head is listed. The clone would claim an overlap with it.
    let list = OpSpec { snap: SnapId::DIR, ..stripe.pool.spec("0", Op::new(OpCode::LIST_SNAPS)) };
    let (_, listed) = stripe.pool.run(vec![list]).remove(0);
    assert_eq!(listed[6..10], 1u32.to_le_bytes());
}

#[test]
fn a_request_that_waits_for_any_stripe_of_its_object_does_not_stop_the_verdict() {
    let mut stripe = Stripe::new(5, &[]);
    let data = stripe.pool.write_objects(1, 8 * 64 * KIB).remove(0);
    stripe.pool.order(json!({ "prefix": "osd set", "key": "norecover" }));
    [1, 2].into_iter().for_each(|position| stripe.lose_osd(position));
    stripe.pool.order(json!({ "prefix": "osd unset", "key": "norecover" }));
    stripe.wait_until_unfound();

    let last = data.len() - 1;
    let compare = Op::cmpext(last as u64, data[last..].to_vec().into());
    stripe.pool.probe.submit([Request::Op(stripe.pool.spec("0", compare))]);
    stripe.pool.cluster.world.run_for(Duration::from_secs(1));
    stripe.give_up_unfound();
    let replies = stripe.pool.probe.wait(&mut stripe.pool.cluster).unwrap();
    assert!(matches!(&replies[..], [Completion::Op(reply)] if reply.result == EIO));
    assert_eq!(stripe.read(), ENOENT);
}

#[test]
fn a_rebuild_that_waits_for_an_ordered_repair_continues_after_it() {
    let mut stripe = Stripe::with_parity(2, 5, &[3]);
    (0..4).for_each(|position| stripe.change(position, remove_manifest));
    stripe.flip(8 + 3);
    stripe.lose_osd(3);
    stripe.pool.wait_until("stopped", |pool| pool.has_state("degraded"));
    assert!(stripe.has_logged("only `ceph pg repair` rebuilds it"));

    let pg = stripe.pool.locate("0").0.to_string();
    stripe.pool.order(json!({ "prefix": "pg repair", "pgid": pg }));
    wait_until_recovered(&mut stripe.pool);
    assert_eq!(stripe.read(), 0);
}

#[test]
fn a_read_that_waits_for_an_unfound_object_is_logged_and_ends_after_its_removal() {
    let mut stripe = Stripe::new(5, &[]);
    stripe.pool.order(json!({ "prefix": "osd set", "key": "norecover" }));
    [1, 2].into_iter().for_each(|position| stripe.lose_osd(position));
    stripe.pool.order(json!({ "prefix": "osd unset", "key": "norecover" }));
    stripe.wait_until_unfound();

    for op in [Op::read(0, 0), Op::delete()] {
        stripe.pool.probe.submit([Request::Op(stripe.pool.spec("0", op))]);
        stripe.pool.cluster.world.run_for(Duration::from_secs(15));
    }
    let replies = stripe.pool.probe.wait(&mut stripe.pool.cluster).unwrap();
    let [Completion::Op(read), Completion::Op(delete)] = &replies[..] else {
        panic!("{replies:?}")
    };
    assert_eq!([read.result, delete.result, stripe.read()], [EIO, 0, ENOENT]);
    assert!(stripe.has_logged("waits for chunks of stripe"));
}

#[test]
fn the_copy_of_a_stray_repairs_its_position_before_it_is_released() {
    let mut stripe = Stripe::new(4, &[]);
    let stray = stripe.osds[2];
    stripe.lose_osd(2);
    wait_until_recovered(&mut stripe.pool);
    stripe.osds = stripe.pool.locate("0").1;
    [0, 2].into_iter().for_each(|position| stripe.lose(position, 2));

    stripe.pool.cluster.away.clear();
    stripe.pool.cluster.restart_some(1);
    stripe.pool.wait_until("released", |pool| pool.positions_on(stray as usize).is_empty());
    assert_eq!(stripe.read(), 0);
}

#[test]
fn an_osd_with_an_unreadable_page_of_chunks_delays_neither_clients_nor_its_drain() {
    const OBJECTS: usize = 400;
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 4, 64 << 20);
    let read_all = |pool: &mut Scripted| -> Vec<Vec<u8>> {
        let reads = (0..OBJECTS).map(|n| pool.spec(&n.to_string(), Op::read(0, 0))).collect();
        pool.run(reads).into_iter().map(|(_, data)| data.into()).collect()
    };
    let mut objects = pool.write_objects(OBJECTS, 2 * BLOCK);
    restart_with(&mut pool, 3, spoil_page_of_chunks);
    assert!(read_all(&mut pool) == objects);
    assert!(pool.cluster.world.alarms.iter().any(|line| line.contains("could not be rebuilt")));

    objects.splice(..OBJECTS / 2, pool.write_objects(OBJECTS / 2, 2 * BLOCK));
    pool.order(json!({ "prefix": "osd out", "ids": ["3"] }));
    pool.wait_until("drained", |pool| pool.report.borrow().clean);

    pool.cluster.crash(pool.cluster.osds[3].host);
    pool.cluster.crash(pool.cluster.osds[0].host);
    assert!(read_all(&mut pool) == objects);
}

#[test]
fn a_read_of_chunks_and_overlay_is_answered_from_the_fetched_blocks() {
    let mut stripe = Stripe::new(3, &[]);
    stripe.overwrite(3);
    stripe.pool.cluster.world.run_for(Duration::from_secs(5));

    let cluster = &mut stripe.pool.cluster;
    let (primary, now) = (cluster.osds[stripe.osds[0] as usize].host, cluster.world.now());
    cluster.world.host(primary).disk.fail_all_reads(now, Duration::from_secs(600));
    assert_eq!(stripe.read(), 0);
    assert!(stripe.has_logged("is replaced by the copy of"));
}
