use super::*;
use bytes::Bytes;
use maps::map_flags;
use messenger::auth::AuthName;
use messenger::messages::{Op, OsdOpReply};
use messenger::table::{CloseCause, Event, MessengerConfig};
use std::convert::Infallible;
use std::time::Duration;
use types::{EVersion, EntityAddrVec, EntityKind, EntityName, HObject, ReqId};

mod replicas;
mod slots;
mod targets;
mod to_cores;
mod watches;

struct World {
    o: Objecter,
    m: Messenger,
    out: Vec<ObjecterEvent>,
    fx: Vec<Effect<Infallible>>,
    now: Now,
    pool: PoolId,
}

impl World {
    fn new() -> Self {
        let name = EntityName::new(EntityKind::Client, -1);
        let config = MessengerConfig::new(name, EntityAddrVec::default());
        let map = OsdMap::decode(MAP).unwrap();
        let pool = *map.pools.keys().next().unwrap();
        let mut w = Self {
            o: Objecter::new(false),
            m: Messenger::new(config, [1; 32]),
            out: Vec::new(),
            fx: Vec::new(),
            now: Now::default(),
            pool,
        };
        let auth = ClientAuth::None { name: AuthName::new(EntityKind::Client, "a"), global_id: 1 };
        w.o.set_auth(w.now, Some(auth), &mut w.m, &mut w.out, &mut w.fx);
        w
    }
    fn with_map() -> Self {
        let mut w = Self::new();
        w.full_map();
        w
    }
    fn full_map(&mut self) {
        let map = OsdMap::decode(MAP).unwrap();
        self.update(map.epoch, Bytes::from_static(MAP), true);
    }
    fn update(&mut self, epoch: Epoch, bytes: Bytes, full: bool) {
        let maps = BTreeMap::from([(epoch, bytes)]);
        let (incrementals, fulls) =
            if full { (BTreeMap::new(), maps) } else { (maps, BTreeMap::new()) };
        let update = OsdMapUpdate {
            fsid: Default::default(),
            incrementals,
            fulls,
            oldest: Epoch(1),
            newest: epoch,
        };
        self.o.on_map(self.now, &update, &mut self.m, &mut self.out, &mut self.fx);
    }
    fn incremental(&mut self, change: impl FnOnce(&mut Incremental)) {
        let map = self.o.map().unwrap();
        let mut inc = Incremental::new(map.fsid, map.epoch.next(), map.modified);
        change(&mut inc);
        self.update(inc.epoch, inc.encode().into(), false);
    }
    fn submit(&mut self, pool: PoolId, op: Op) -> Tid {
        let spec = OpSpec::new(pool, "", "object", vec![op]);
        self.o.submit(self.now, spec, &mut self.m, &mut self.out, &mut self.fx)
    }
    fn write(&mut self) -> Tid {
        self.submit(self.pool, Op::write_full(Bytes::from_static(b"x")))
    }
    fn event(&mut self, event: Event) {
        let left = self.o.on_event(self.now, event, &mut self.m, &mut self.out, &mut self.fx);
        assert!(left.is_none());
    }
    fn sent(&self, tid: Tid) -> (Option<ConnId>, i32) {
        (self.o.ops[&tid].sent, self.o.ops[&tid].attempts)
    }
    fn reply(&mut self, conn: ConnId, tid: Tid, retry_attempt: i32) {
        self.deliver(conn, tid, self.reply_to(tid, retry_attempt));
    }
    fn reply_to(&self, tid: Tid, retry_attempt: i32) -> OsdOpReply {
        OsdOpReply {
            name: "object".into(),
            pg: self.o.ops[&tid].pg().unwrap(),
            flags: 0,
            result: 0,
            bad_replay_version: EVersion::default(),
            epoch: Epoch(1),
            ops: Vec::new(),
            outcomes: Vec::new(),
            retry_attempt,
            replay_version: EVersion::default(),
            user_version: 7,
        }
    }
    fn deliver(&mut self, conn: ConnId, tid: Tid, reply: OsdOpReply) {
        self.event(Event::Message {
            conn,
            msg: reply.into_message(tid.0),
            charge: 0,
            since: Instant::ZERO,
        });
    }
}

const MAP: &[u8] = include_bytes!("../../../../common/maps/testdata/osdmap.full");

#[test]
fn an_operation_waits_for_the_first_map() {
    let mut w = World::new();
    let tid = w.write();
    assert_eq!(w.sent(tid), (None, 0));
    w.full_map();
    assert!(matches!(w.sent(tid), (Some(_), 1)));
}

#[test]
fn a_lost_session_is_dialled_again_and_the_operation_keeps_its_tid() {
    let mut w = World::with_map();
    let tid = w.write();
    let first = w.sent(tid).0.unwrap();
    w.event(Event::Closed { conn: first, why: CloseCause::Reset });
    assert_eq!(w.sent(tid), (None, 1));
    w.now.mono = w.o.next_deadline();
    w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
    let (second, attempts) = w.sent(tid);
    let second = second.unwrap();
    assert!(second != first && attempts == 2);
    // The answer to the first attempt does not count.
    w.reply(second, tid, 0);
    assert_eq!(w.o.pending(), 1);
    w.reply(second, tid, 1);
    assert_eq!(w.o.pending(), 0);
    let done = |e: &ObjecterEvent| matches!(e, ObjecterEvent::Done { tid: t, result: Ok(r) } if *t == tid && r.user_version == 7);
    assert!(w.out.iter().any(done));
    assert_eq!(w.o.in_flight.ops(), 0);
}

#[test]
fn a_new_map_replaces_a_session_that_has_stalled_and_no_other() {
    let mut w = World::with_map();
    let tid = w.write();
    let first = w.sent(tid).0.unwrap();
    w.event(Event::Closed { conn: first, why: CloseCause::Reset });
    w.incremental(|_| {});
    let (Some(second), 2) = w.sent(tid) else { panic!("it waits for its backoff") };

    w.now.mono = w.now.mono + Duration::from_secs(13);
    w.incremental(|_| {});
    assert_eq!(w.sent(tid), (Some(second), 2), "the first handshake has its own timeout");
}

#[test]
fn reconnecting_sends_an_operation_again_at_once_on_a_new_session() {
    let mut w = World::with_map();
    let tid = w.write();
    let first = w.sent(tid).0.unwrap();

    w.o.reconnect(w.now, &mut w.m, &mut w.out, &mut w.fx);
    assert!(matches!(w.sent(tid), (Some(second), 2) if second != first));
}

#[test]
fn a_new_interval_sends_again_and_other_maps_do_not() {
    let mut w = World::with_map();
    let tid = w.write();
    w.incremental(|_| {});
    assert_eq!(w.sent(tid).1, 1);
    let target = w.o.ops[&tid].target.clone().unwrap();
    let map = w.o.map().unwrap();
    let other = map.osds().find(|o| map.is_up(*o) && Some(*o) != target.mapping.primary());
    let acting = match other {
        Some(osd) => vec![osd.0 as i32],
        // One OSD only: the same primary, but another set.
        None => vec![target.mapping.acting[0], map.max_osd() as i32 + 1],
    };
    let pg = target.pg();
    w.incremental(|inc| drop(inc.new_pg_temp.insert(pg, acting)));
    assert_eq!(w.sent(tid).1, 2);
}

#[test]
fn a_pause_holds_writes_and_not_reads() {
    let mut w = World::with_map();
    let flags = w.o.map().unwrap().flags;
    w.incremental(|inc| inc.new_flags = Some(flags | map_flags::PAUSEWR));
    let write = w.write();
    let read = w.submit(w.pool, Op::read(0, 0));
    assert_eq!((w.sent(write).1, w.sent(read).1), (0, 1));
    w.incremental(|inc| inc.new_flags = Some(flags | map_flags::FULL));
    let delete = w.submit(w.pool, Op::delete());
    assert_eq!((w.sent(write).1, w.sent(delete).1), (0, 1));
    w.incremental(|inc| inc.new_flags = Some(flags));
    assert_eq!(w.sent(write).1, 1);
}

/// An OSD whose map is newer than its client's drops a write that this map pauses.
#[test]
fn a_write_that_was_sent_before_a_pause_goes_again_after_it() {
    let mut w = World::with_map();
    let flags = w.o.map().unwrap().flags;
    let (write, read) = (w.write(), w.submit(w.pool, Op::read(0, 0)));
    w.incremental(|inc| inc.new_flags = Some(flags | map_flags::FULL));
    assert_eq!(w.sent(write).1, 1);
    w.incremental(|inc| inc.new_flags = Some(flags));
    assert_eq!((w.sent(write).1, w.sent(read).1), (2, 1));
}

#[test]
fn a_paused_write_whose_session_is_lost_does_not_keep_the_client_awake() {
    let mut w = World::with_map();
    let flags = w.o.map().unwrap().flags;
    let write = w.write();
    let conn = w.sent(write).0.unwrap();
    w.incremental(|inc| inc.new_flags = Some(flags | map_flags::PAUSEWR));
    w.event(Event::Closed { conn, why: CloseCause::Reset });
    w.now.mono = w.now.mono + Duration::from_secs(60);
    w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
    assert_eq!(w.o.next_deadline(), Instant::NEVER);
    w.incremental(|inc| inc.new_flags = Some(flags));
    assert_eq!(w.sent(write).1, 2);
}

#[test]
fn a_pool_is_missing_only_in_the_newest_map() {
    let mut w = World::with_map();
    let tid = w.submit(PoolId(999), Op::stat());
    assert!(w.out.iter().any(|e| matches!(e, ObjecterEvent::AskNewestEpoch)));
    let newest = w.o.epoch().next();
    w.o.on_newest_epoch(w.now, newest, &mut w.m, &mut w.out, &mut w.fx);
    assert_eq!(w.o.pending(), 1);
    w.incremental(|_| {});
    assert_eq!(w.o.pending(), 0);
    let failed = |e: &ObjecterEvent| matches!(e, ObjecterEvent::Done { tid: t, result: Err(OpFailure::NoSuchPool) } if *t == tid);
    assert!(w.out.iter().any(failed));
}

#[test]
fn a_pool_is_not_missing_by_an_epoch_that_was_requested_before_its_operation() {
    let mut w = World::with_map();
    w.submit(PoolId(999), Op::stat());
    let newest = w.o.epoch();
    // This pool may have been created while the monitor's reply was in flight.
    w.submit(PoolId(998), Op::stat());
    w.out.clear();
    w.o.on_newest_epoch(w.now, newest, &mut w.m, &mut w.out, &mut w.fx);
    assert_eq!(w.o.pending(), 1);
    assert!(w.out.iter().any(|e| matches!(e, ObjecterEvent::AskNewestEpoch)));
    w.o.on_newest_epoch(w.now, newest, &mut w.m, &mut w.out, &mut w.fx);
    assert_eq!(w.o.pending(), 0);
}

#[test]
fn a_hole_in_the_maps_is_reported() {
    let mut w = World::with_map();
    let have = w.o.epoch();
    w.update(Epoch(have.0 + 2), Bytes::from_static(b"?"), false);
    let gap = |e: &ObjecterEvent| matches!(e, ObjecterEvent::MapGap { have: h } if *h == have);
    assert!(w.out.iter().any(gap));
}

#[test]
fn room_is_bounded_and_given_in_order() {
    let mut w = World::with_map();
    let tids: Vec<Tid> = (0..1024 + 2).map(|_| w.write()).collect();
    let (first, late) = (tids[0], &tids[1024..]);
    assert_eq!((w.sent(late[0]).1, w.sent(late[1]).1), (0, 0));
    let conn = w.sent(first).0.unwrap();
    w.reply(conn, first, 0);
    assert_eq!((w.sent(late[0]).1, w.sent(late[1]).1), (1, 0));
}

#[test]
fn options_set_what_is_in_flight() {
    let (ops, bytes) = ("objecter_inflight_ops", "objecter_inflight_op_bytes");
    for (name, value, expected) in
        [(ops, "3", 3), (ops, "1050", 1050), (ops, "0", 1100), (ops, "x", 1024), (bytes, "1", 1)]
    {
        let mut w = World::with_map();
        w.o.set_limits(&[(name.into(), value.into())].into(), &mut w.m);
        (0..1100).for_each(|_| _ = w.write());
        assert_eq!(w.o.sends.len(), expected, "{name} = {value}");
    }
    let mut w = World::with_map();
    w.o.set_limits(&[(bytes.into(), "1G".into())].into(), &mut w.m);
    assert!(w.m.config().limits.send_queue_bytes > 1 << 30);
}

/// A session whose queue overflows is closed, and the next one is given the same operations.
#[test]
fn what_is_in_flight_fits_in_a_send_queue() {
    let enlargements: [fn(&mut OpSpec); 3] = [
        |spec| spec.ops = vec![Op::stat(); 200],
        |spec| spec.snapc.snaps = vec![1; 1000],
        |spec| spec.name = "n".repeat(8000),
    ];
    for enlarge in enlargements {
        let mut w = World::with_map();
        let mut config = w.m.config().clone();
        config.limits.send_queue_bytes = 0;
        w.m = Messenger::new(config, [1; 32]);
        w.o.set_limits(&[("objecter_inflight_op_bytes".into(), "1M".into())].into(), &mut w.m);

        let mut spec = OpSpec::new(w.pool, "", "object", vec![Op::stat()]);
        enlarge(&mut spec);
        for _ in 0..1024 {
            w.o.submit(w.now, spec.clone(), &mut w.m, &mut w.out, &mut w.fx);
        }
        assert!(w.o.sends.len() > 100);
        assert_eq!(w.m.counters().send_queue_full, 0);
    }
}

#[test]
fn an_operation_times_out() {
    let mut w = World::new();
    let mut spec = OpSpec::new(w.pool, "", "o", vec![Op::stat()]);
    spec.timeout = Some(Duration::from_secs(1));
    w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx);
    w.now.mono = w.o.next_deadline();
    w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
    let late = |e: &ObjecterEvent| {
        matches!(e, ObjecterEvent::Done { result: Err(OpFailure::TimedOut), .. })
    };
    assert!(w.out.iter().any(late));
}

/// A world whose object has a second replica, and its acting set.
fn with_two_replicas(scheme: maps::replication::Scheme) -> (World, [OsdId; 2]) {
    let mut w = World::with_map();
    let (id, map) = (w.pool, w.o.map().unwrap());
    let mut pool = map.pools[&id].clone();
    let pg = PgId {
        pool: id,
        seed: pool.seed_of_hash(types::ObjectLocator::new(id, "").hash_of("object")),
    };
    let acting = [map.pg_to_up_acting(pg).primary().unwrap(), OsdId(map.max_osd())];
    let addrs = map.client_addrs(acting[0]).unwrap().clone();
    scheme.set(&mut pool);
    w.incremental(|inc| {
        inc.new_pools.insert(id, pool);
        inc.new_max_osd = Some(acting[1].0 + 1);
        for up in [
            &mut inc.new_up_client,
            &mut inc.new_up_cluster,
            &mut inc.new_hb_back_up,
            &mut inc.new_hb_front_up,
        ] {
            up.insert(acting[1], addrs.clone());
        }
        inc.new_pg_temp.insert(pg, acting.iter().map(|osd| osd.0 as i32).collect());
    });
    (w, acting)
}

#[test]
fn a_read_goes_to_the_tail_unless_another_operation_on_its_object_is_in_flight() {
    let (mut w, acting) = with_two_replicas(maps::replication::Scheme::Chain);
    let id = w.pool;
    let osd = |w: &World, tid| w.o.ops[&tid].osd();
    let read = w.submit(id, Op::read(0, 1));
    assert_eq!(osd(&w, read), acting.last().copied());
    let write = w.write();
    let later = w.submit(id, Op::read(0, 1));
    assert_eq!([read, write, later].map(|tid| osd(&w, tid)), [Some(acting[0]); 3]);
    assert_eq!(w.sent(read).0, w.sent(write).0);
}

#[test]
fn a_fenced_write_keeps_the_token_of_its_submission() {
    use messenger::messages::fence::{Fence, Token};
    let mut w = World::with_map();
    let second = Duration::from_secs(1);
    let submit = |w: &mut World| {
        let ops = vec![Op::fence(second), Op::write(0, "data".into())];
        w.o.submit(w.now, OpSpec::new(w.pool, "", "object", ops), &mut w.m, &mut w.out, &mut w.fx)
    };
    let learn = |w: &mut World, tid: Tid, time| {
        let token = Token { epoch: Epoch(1), seed: 0, time: Instant(time) };
        let ops = vec![Fence { token, valid_for: second }.to_op()];
        let (conn, reply) = (w.sent(tid).0.unwrap(), OsdOpReply { ops, ..w.reply_to(tid, 0) });
        w.deliver(conn, tid, reply);
        token
    };
    let probe = submit(&mut w);
    assert!(w.o.ops[&probe].spec.ops[1].input.is_empty());
    let token = learn(&mut w, probe, 5);
    w.now.mono = w.now.mono + second;
    let [kept, other] = [submit(&mut w), submit(&mut w)];
    learn(&mut w, other, 6);
    let pool = w.pool;
    w.incremental(|inc| _ = inc.new_pools.insert(pool, resent(pool, inc.epoch)));
    assert_eq!(w.sent(kept).1, 2);
    let ops = &w.o.ops[&kept].spec.ops;
    assert_eq!(Fence::of(ops), Some(Fence { token, valid_for: 2 * second }));
    assert_eq!(ops[1].input, "data");
}

/// The pool with a change that makes clients send their operations again.
fn resent(pool: PoolId, epoch: Epoch) -> maps::PgPool {
    let mut pool = OsdMap::decode(MAP).unwrap().pools[&pool].clone();
    pool.last_force_op_resend = epoch;
    pool
}

#[test]
fn a_write_keeps_its_request_id_when_the_client_gets_another_global_id() {
    let mut w = World::with_map();
    let old = w.write();
    let auth = ClientAuth::None { name: AuthName::new(EntityKind::Client, "a"), global_id: 2 };
    w.o.set_auth(w.now, Some(auth), &mut w.m, &mut w.out, &mut w.fx);
    let why = messenger::table::CloseCause::Timeout("test");
    w.event(Event::Closed { conn: w.sent(old).0.unwrap(), why });
    w.now.mono = w.now.mono + std::time::Duration::from_secs(1);
    let new = w.write();
    let name = w.o.sessions.values().next().unwrap().name;
    let ids = [old, new].map(|tid| w.o.ops.get_mut(&tid).unwrap().reqid(tid, name));
    assert_eq!(ids, [ReqId { name: EntityName::client(1), tid: old.0, inc: 0 }, ReqId::default()]);
}

#[test]
fn a_write_that_is_paused_while_it_waits_for_room_stops_no_other_operation() {
    let mut w = World::with_map();
    w.o.set_limits(&[("objecter_inflight_ops".into(), "2".into())].into(), &mut w.m);
    let [first, second, paused] = [0; 3].map(|_| w.write());
    let flags = w.o.map().unwrap().flags;
    w.incremental(|inc| inc.new_flags = Some(flags | map_flags::FULL));
    for tid in [first, second] {
        w.reply(w.sent(tid).0.unwrap(), tid, 0);
    }
    let delete = w.submit(w.pool, Op::delete());
    assert_eq!((w.sent(paused).1, w.sent(delete).1), (0, 1));
}

#[test]
fn the_writes_of_a_full_namespace_leave_their_room_to_others() {
    use maps::quotas::{NamespaceId, NamespaceSet, Quotas};
    let mut w = World::with_map();
    w.o.set_limits(&[("objecter_inflight_ops".into(), "2".into())].into(), &mut w.m);
    let set_full = |w: &mut World, full: &[&str]| {
        let (id, map) = (w.pool, w.o.map().unwrap());
        let (mut pool, epoch) = (map.pools[&id].clone(), map.epoch.next());
        let full: NamespaceSet = full.iter().map(|name| NamespaceId::of(name)).collect();
        Quotas { since: epoch, limited: full.clone(), full }.set(&mut pool, epoch);
        w.incremental(|inc| drop(inc.new_pools.insert(id, pool)));
    };
    let [first, second, third] = [0; 3].map(|_| w.write());

    set_full(&mut w, &[""]);
    let spec = OpSpec::new(w.pool, "other", "object", vec![Op::write_full(vec![1].into())]);
    let other = w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx);
    let delete = w.submit(w.pool, Op::delete());
    assert_eq!([first, second, third, other, delete].map(|tid| w.sent(tid).1), [1, 1, 0, 1, 1]);

    [other, delete].into_iter().for_each(|tid| w.reply(w.sent(tid).0.unwrap(), tid, 0));
    set_full(&mut w, &[]);
    assert_eq!([first, second].map(|tid| w.sent(tid).1), [2, 2]);
}

#[test]
fn all_the_room_of_an_operation_is_used_however_it_ends() {
    let ends: [fn(&mut World, Tid); 3] = [
        |w, tid| w.reply(w.sent(tid).0.unwrap(), tid, 0),
        |w, tid| w.o.cancel(tid),
        |w, _| w.now.mono = w.o.next_deadline(),
    ];
    let sends = ends.map(|end| {
        let mut w = World::with_map();
        w.o.set_limits(&[("objecter_inflight_op_bytes".into(), "50".into())].into(), &mut w.m);
        let mut spec = OpSpec::new(w.pool, "", "large", vec![Op::write_full(vec![1; 50].into())]);
        spec.timeout = Some(Duration::from_secs(1));
        let large = w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx);
        (0..60).for_each(|_| _ = w.write());
        end(&mut w, large);
        if w.o.next_deadline() <= w.now.mono {
            w.o.on_tick(w.now, &mut w.m, &mut w.out, &mut w.fx);
        }
        assert_eq!(w.o.next_deadline(), Instant::NEVER);
        w.o.sends.len()
    });
    assert_eq!(sends, [1 + 50; 3]);
}

#[test]
fn a_backoff_holds_the_writes_of_its_range_until_it_ends() {
    type RangeAround = fn(HObject) -> (HObject, HObject);
    let ranges: [(RangeAround, bool); 4] = [
        (|object| (object.clone(), object), true),
        (|object| (object, HObject::max()), true),
        (|object| (HObject::min(), object), false),
        (|_| (HObject::min(), HObject::min()), false),
    ];
    for (range, is_held) in ranges {
        let mut w = World::with_map();
        let first = w.write();
        let op = &w.o.ops[&first];
        let conn = op.sent.unwrap();
        let pgid = op.target.as_ref().unwrap().pgid;
        let (begin, end) = range(op.object());
        let backoff = Backoff { pgid, epoch: w.o.epoch(), op: Backoff::BLOCK, id: 1, begin, end };
        let deliver = |w: &mut World, op| {
            let msg = Backoff { op, ..backoff.clone() }.into_message(0);
            w.event(Event::Message { conn, msg, charge: 0, since: Instant::ZERO });
        };

        deliver(&mut w, Backoff::BLOCK);
        let second = w.write();
        assert_eq!([first, second].map(|tid| w.sent(tid).0.is_none()), [is_held; 2]);

        deliver(&mut w, Backoff::UNBLOCK);
        let expected = if is_held { vec![first, first, second] } else { vec![first, second] };
        assert_eq!(w.o.sends, expected);
    }
}
