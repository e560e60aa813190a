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
        pg: w.o.ops[&tid].pg().unwrap(),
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
    assert_eq!(reads.map(|tid| w.o.ops[&tid].replica.map(|(to, _)| to)), [Some(Replica::Tail); 2]);
    w.o.sends.clear();
    let write = w.write();
    let later = w.submit(w.pool, Op::read(0, 1));
    assert_eq!(w.o.sends, [reads[0], reads[1], write, later]);
    assert!(w.o.ops.values().all(|op| op.replica.is_none()));
}

fn read_with(w: &mut World, flags: u32, snap: types::SnapId) -> Tid {
    let spec = OpSpec { flags, snap, ..OpSpec::new(w.pool, "", "object", vec![Op::read(0, 1)]) };
    w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx)
}

/// Submits six balanced reads, and returns the OSDs that they go to.
fn balanced(w: &mut World) -> BTreeSet<OsdId> {
    let reads = [0; 6].map(|_| read_with(w, flag::BALANCE_READS, types::SnapId::HEAD));
    reads.iter().map(|tid| w.o.conns[&w.sent(*tid).0.unwrap()].osd).collect()
}

fn tick_after(w: &mut World, seconds: u64) {
    w.now.mono = w.now.mono + std::time::Duration::from_secs(seconds);
    assert!(w.o.next_deadline() <= w.now.mono);
    w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
}

#[test]
fn a_balanced_read_passes_no_write() {
    let (mut w, [primary, _]) = with_two_replicas(Scheme::PrimaryCopy);
    w.write();
    assert_eq!(balanced(&mut w), [primary].into());
}

/// Submits two reads, and returns the OSDs that they go to.
fn readers(w: &mut World, flags: u32, snap: types::SnapId) -> BTreeSet<OsdId> {
    let reads = [0; 2].map(|_| read_with(w, flags, snap));
    reads.iter().map(|tid| w.o.conns[&w.sent(*tid).0.unwrap()].osd).collect()
}

#[test]
fn a_snapshot_is_read_from_a_replica_if_the_caller_asks_for_one() {
    let (mut w, all @ [primary, _]) = with_two_replicas(Scheme::Chain);
    assert_eq!(readers(&mut w, flag::BALANCE_READS, types::SnapId(4)), all.into());
    assert_eq!(readers(&mut w, 0, types::SnapId(4)), [primary].into());
    assert_eq!(readers(&mut w, flag::BALANCE_READS, types::SnapId::DIR), [primary].into());
}

#[test]
fn late_replicas_lose_their_reads_to_the_primary_for_a_while() {
    let (mut w, all @ [primary, _]) = with_two_replicas(Scheme::PrimaryCopy);
    assert_eq!(balanced(&mut w), all.into());
    tick_after(&mut w, 1);
    assert!(w.o.ops.values().all(|op| w.o.conns[&op.sent.unwrap()].osd == primary));
    assert_eq!(balanced(&mut w), [primary].into());
    tick_after(&mut w, 30);
    assert_eq!(balanced(&mut w), all.into());
}

#[test]
fn a_declined_read_that_opens_a_session_takes_the_writes_along_that_wait_for_it() {
    let (mut w, _) = with_two_replicas(Scheme::Chain);
    let read = w.submit(w.pool, Op::read(0, 1));
    // Another object of the same PG.
    let mut spec = OpSpec::new(w.pool, "", "other", vec![Op::write_full("x".into())]);
    spec.locator.key = "object".into();
    let write = |w: &mut World| w.o.submit(w.now, spec.clone(), &mut w.m, &mut w.out, &mut w.fx);
    let first = write(&mut w);
    w.event(Event::Closed { conn: w.sent(first).0.unwrap(), why: CloseCause::Reset });
    w.o.sends.clear();
    w.now.mono = w.o.next_deadline();
    let declined = OsdOpReply { result: types::errno::EAGAIN, ..w.reply_to(read, 0) };
    w.deliver(w.sent(read).0.unwrap(), read, declined);
    w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
    let second = write(&mut w);
    assert_eq!(w.o.sends, [read, first, second]);
}

/// Puts each OSD on a host `hN` in a room `rN`, where N is its index. The host `beside` is in `r1`.
fn place_in_rooms(w: &mut World, osds: [OsdId; 2]) {
    let mut crush = w.o.map().unwrap().crush.clone();
    for (index, osd) in osds.into_iter().enumerate() {
        let buckets = [
            ("root", "default".into()),
            ("room", format!("r{index}")),
            ("host", format!("h{index}")),
        ];
        let location = buckets.map(|(kind, name)| (kind.to_owned(), name)).into();
        crush.create_or_move_item(osd.0 as i32, 1, &format!("osd.{}", osd.0), &location).unwrap();
    }
    let beside = crush.add_bucket("beside", "host").unwrap();
    crush.move_bucket(beside, &[("room".to_owned(), "r1".to_owned())].into()).unwrap();
    w.incremental(|inc| inc.crush = types::enc::Encode::to_vec(&crush).into());
}

#[test]
fn a_client_with_a_location_reads_in_its_room_once_the_pool_is_stretched() {
    let (mut w, all @ [primary, replica]) = with_two_replicas(Scheme::PrimaryCopy);
    place_in_rooms(&mut w, all);
    w.o.set_crush_location("room=r1");
    assert_eq!(readers(&mut w, 0, types::SnapId::HEAD), [primary].into());

    let (id, mut pool) = (w.pool, w.o.map().unwrap().pools[&w.pool].clone());
    pool.stretch = Some(maps::pool::StretchPool {
        bucket_count: 2,
        bucket_target: 2,
        bucket_barrier: 7,
        mandatory_member: maps::OSD_NONE,
    });
    w.incremental(|inc| drop(inc.new_pools.insert(id, pool)));

    for (location, nearest) in
        [("room=r1", replica), ("host=beside", replica), ("room=r0", primary), ("", primary)]
    {
        w.o.set_crush_location(location);
        for snap in [types::SnapId::HEAD, types::SnapId(4)] {
            assert_eq!(readers(&mut w, 0, snap), [nearest].into(), "{location}");
        }
    }
    w.o.set_crush_location("room=r1");
    assert_eq!(readers(&mut w, flag::BALANCE_READS, types::SnapId::HEAD), all.into());
}
