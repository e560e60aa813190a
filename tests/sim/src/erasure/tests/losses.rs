//! More OSDs are lost than the pool tolerates.

use super::scripted::{KIB, Scripted, patient};
use super::*;
use crate::tell::tell;
use messenger::messages::Op;
use messenger::messages::command::CommandReply;
use objecter::{Completion, OpSpec, Request};
use osd::backend::erasure::KEPT_MARK;
use types::errno::{EINVAL, ENOENT};
use types::{OsdId, SnapContext};

fn take_out(pool: &mut Scripted, osds: &[i32]) {
    for osd in osds {
        let host = pool.cluster.osds[*osd as usize].host;
        pool.cluster.crash(host);
        pool.cluster.away.insert(host, Instant::NEVER);
    }
    let ids: Vec<String> = osds.iter().map(i32::to_string).collect();
    pool.order(json!({ "prefix": "osd down", "ids": ids }));
    pool.order(json!({ "prefix": "osd out", "ids": ids }));
}

fn declare_lost(pool: &mut Scripted, osds: &[i32]) {
    for osd in osds {
        pool.order(json!({ "prefix": "osd lost", "id": osd, "yes_i_really_mean_it": true }));
    }
    pool.cluster.world.run_for(Duration::from_secs(5));
}

/// `ceph pg PGID mark_unfound_lost MODE` for the PG of the object "0".
fn mark_lost(pool: &mut Scripted, mode: &str) -> CommandReply {
    let (pg, _) = pool.locate("0");
    let primary: OsdId = map_of(&pool.cluster).pg_to_up_acting(pg).primary().unwrap();
    let command = json!({ "prefix": "mark_unfound_lost", "pgid": pg.to_string(), "mulcmd": mode });
    let reply = tell(&mut pool.cluster, primary, command).unwrap();
    pool.cluster.world.run_for(Duration::from_secs(5));
    reply
}

/// No object names the stripe when its OSDs return, so only the read is a reason to remember them.
#[test]
fn a_waiting_read_gets_its_chunks_from_strays_after_the_object_was_replaced() {
    let mut pool = Scripted::new(Coding { k: 3, m: 1, tuning: patient() }, 6, 64 << 20);
    let data = pool.write_objects(1, 128 * KIB).remove(0);
    let lost = pool.locate("0").1[2..].to_vec();
    take_out(&mut pool, &lost);
    pool.wait_until("unfound", |pool| pool.has_state("recovery_unfound"));
    for op in [Op::read(0, 0), Op::write_full("new".into())] {
        pool.probe.submit([Request::Op(pool.spec("0", op))]);
        pool.cluster.world.run_for(Duration::from_secs(10));
    }
    pool.wait_until("replaced", |pool| !pool.has_state("recovery_unfound"));

    pool.cluster.away.clear();
    pool.cluster.restart_some(1);
    let replies = pool.probe.wait(&mut pool.cluster).unwrap();
    let [Completion::Op(read), Completion::Op(write)] = &replies[..] else { panic!("{replies:?}") };
    assert!(write.result == 0 && read.output(0).to_bytes() == data);
    pool.wait_until("no chunks", |pool| (0..6).all(|osd| pool.positions_on(osd).is_empty()));
}

#[test]
fn mark_unfound_lost_deletes_an_object_with_too_few_chunks_and_keeps_its_intact_snapshot() {
    let mut pool = Scripted::new(Coding { k: 3, m: 1, tuning: patient() }, 6, 64 << 20);
    pool.run_one("0", Op::write_full("too small to be encoded".into()));
    let create = Request::CreateSnapId { pool: pool.probe.pool };
    let [Completion::SnapId(snap)] = pool.probe.run(&mut pool.cluster, [create]).unwrap()[..]
    else {
        panic!("no snapshot");
    };
    let (snapc, data) = (SnapContext { seq: snap.0, snaps: vec![snap.0] }, pool.data(128 * KIB));
    pool.run(vec![OpSpec { snapc, ..pool.spec("0", Op::write_full(data)) }]);
    // These two positions have chunks and no log.
    let lost = pool.locate("0").1[2..].to_vec();
    take_out(&mut pool, &lost);
    pool.wait_until("unfound", |pool| pool.has_state("recovery_unfound"));

    let refusal = mark_lost(&mut pool, "delete");
    assert!(refusal.result == EINVAL && refusal.status.contains(&format!("osd.{}", lost[0])));
    declare_lost(&mut pool, &lost);
    assert_eq!(mark_lost(&mut pool, "revert").result, EINVAL);
    assert!(pool.has_state("recovery_unfound"));

    assert_eq!(mark_lost(&mut pool, "delete").result, 0);
    pool.wait_until("nothing is unfound", |pool| !pool.has_state("recovery_unfound"));
    assert_eq!(pool.run_one("0", Op::read(0, 0)).0, ENOENT);
    let old = pool.run(vec![OpSpec { snap, ..pool.spec("0", Op::read(0, 0)) }]);
    assert_eq!(old, [(0, "too small to be encoded".into())]);
    assert!((0..6).all(|osd| lost.contains(&osd) || pool.positions_on(osd as usize).is_empty()));
}

#[test]
fn no_scrub_removes_the_chunks_of_a_lost_log_until_the_operator_gives_them_up() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 5, 64 << 20);
    pool.write_objects(1, 64 * KIB);
    let (pg, up) = pool.locate("0");
    let (lost, survivor) = (&up[..2], up[2] as usize);
    // The monitors note at their next tick that the PG has served.
    pool.cluster.world.run_for(Duration::from_secs(5));
    take_out(&mut pool, lost);
    declare_lost(&mut pool, lost);
    pool.wait_until("without a copy", |pool| pool.has_state("incomplete"));
    let pgid = pg.to_string();
    pool.order(
        json!({ "prefix": "osd force-create-pg", "pgid": pgid, "yes_i_really_mean_it": true }),
    );
    assert_eq!(pool.run_one("0", Op::write_full("new".into())).0, 0);

    // In the next interval nothing but the mark shows that the log was lost.
    let primary = pool.cluster.osds[pool.locate("0").1[0] as usize].host;
    pool.cluster.crash(primary);
    pool.cluster.restart_some(1);
    pool.cluster.world.run_for(Duration::from_secs(10));
    pool.order(json!({ "prefix": "pg deep-scrub", "pgid": pg.to_string() }));
    pool.cluster.world.run_for(Duration::from_secs(10));
    assert_eq!(pool.positions_on(survivor), [2, KEPT_MARK]);

    assert_eq!(mark_lost(&mut pool, "delete").result, 0);
    assert_eq!(pool.positions_on(survivor), [0; 0]);
    assert_eq!(pool.run_one("0", Op::read(0, 0)).1, "new");
}

#[test]
fn the_chunks_of_an_interrupted_first_write_do_not_pass_for_those_of_a_lost_log() {
    let mut pool = Scripted::new(Coding { k: 2, m: 1, tuning: patient() }, 3, 64 << 20);
    let (pg, osds) = pool.locate("0");
    let [primary, holder] = [0, 2].map(|position| pool.cluster.osds[osds[position] as usize].host);
    pool.cluster.world.run_for(Duration::from_secs(2));
    pool.cluster.world.hold(holder, primary, Duration::from_secs(1));

    let data = pool.data(64 * KIB);
    pool.probe.submit([Request::Op(pool.spec("0", Op::write_full(data.clone())))]);
    pool.cluster.world.run_for(Duration::from_millis(500));
    assert_eq!((pool.positions_on(osds[2] as usize), pool.probe.left()), (vec![2], 1));
    pool.cluster.crash(primary);
    pool.cluster.restart_some(1);
    pool.probe.wait(&mut pool.cluster).unwrap();

    pool.cluster.world.run_for(Duration::from_secs(10));
    pool.order(json!({ "prefix": "pg deep-scrub", "pgid": pg.to_string() }));
    pool.cluster.world.run_for(Duration::from_secs(10));
    assert!(!pool.positions_on(osds[2] as usize).contains(&KEPT_MARK));
    assert!(pool.run_one("0", Op::read(0, 0)).1 == data);
    pool.assert_stores_agree();
}
