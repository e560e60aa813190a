//! Which operations a replica takes part in.

use super::*;
use maps::replication::Scheme;

fn splay() -> World {
    let mut w = World::with_map();
    let (id, mut pool) = (w.pool, w.o.map().unwrap().pools[&w.pool].clone());
    Scheme::Splay.set(&mut pool);
    w.incremental(|inc| drop(inc.new_pools.insert(id, pool)));
    w
}

fn reply_as_tail(w: &mut World, conn: ConnId, tid: Tid) {
    let reply = OsdOpReply {
        name: String::new(),
        pg: w.o.ops[&tid].target.pg.unwrap(),
        flags: flag::TAIL_REPLIES.into(),
        result: 0,
        bad_replay_version: EVersion::default(),
        epoch: Epoch(1),
        ops: Vec::new(),
        outcomes: Vec::new(),
        retry_attempt: -1,
        replay_version: EVersion::default(),
        user_version: 7,
    };
    let msg = reply.into_message(tid.0);
    w.event(Event::Message { conn, msg, charge: 0, since: Instant::ZERO });
}

#[test]
fn only_the_first_write_in_flight_to_an_object_takes_the_reply_of_the_tail() {
    let mut w = splay();
    let (first, second) = (w.write(), w.write());
    let asks = |w: &World, tid| w.o.ops[&tid].flags & flag::TAIL_REPLIES != 0;
    assert_eq!((asks(&w, first), asks(&w, second)), (true, false));
    let conn = w.sent(first).0.unwrap();
    // The tail's reply holds for an attempt that has been given up, too.
    w.o.recall(first);
    reply_as_tail(&mut w, conn, first);
    let is_done = |e: &ObjecterEvent| matches!(e, ObjecterEvent::Done { tid, result: Ok(reply) } if *tid == first && reply.outcomes.len() == 1);
    assert!(w.out.iter().any(is_done));
    w.o.recall(second);
    reply_as_tail(&mut w, conn, second);
    assert_eq!(w.o.pending(), 1);
}

#[test]
fn reads_share_the_tail_until_a_write_recalls_them_all() {
    let mut w = splay();
    let reads = [0, 1].map(|_| w.submit(w.pool, Op::read(0, 1)));
    assert_eq!(reads.map(|tid| w.o.ops[&tid].replica), [Some(Replica::Tail); 2]);
    w.o.sends.clear();
    let write = w.write();
    let later = w.submit(w.pool, Op::read(0, 1));
    assert_eq!(w.o.sends, [reads[0], reads[1], write, later]);
    assert!(w.o.ops.values().all(|op| op.replica.is_none()));
}
