//! Clients' writes on a device that is full, or whose replica is.

use super::*;
use super::{NOW, PG, World};
use crate::space::AMPLE;
use bytes::Bytes;
use maps::OsdMap;
use maps::pool_flags;
use messenger::messages::op::{Op, watch_op};
use messenger::messages::peer::PeerMessage;
use std::time::Duration;
use types::Epoch;
use types::errno::{EDQUOT, ENOSPC};
use types::time::Now;

const FULL: SpaceReport = SpaceReport { is_full: true, ..SpaceReport::with_room(1 << 20) };

fn append(text: &'static str) -> Op {
    Op::append(Bytes::from_static(text.as_bytes()))
}

impl World {
    /// A PG with the object "x", whose replica reports `space`.
    fn with_replica(space: SpaceReport) -> Self {
        let mut w = Self::new();
        w.flags = flag::WRITE;
        w.send(100, "x", append("a"));
        w.settle();
        w.replies.clear();
        w.replica_reports(space);
        w
    }

    fn replica_reports(&mut self, space: SpaceReport) {
        let body = Body::RepAck(RepAck { version: 0, space });
        let mut out = Vec::new();
        let message = PeerMessage { pg: PG, epoch: Epoch(3), body };
        self.shard.on_peer(NOW, &self.view, OsdId(5), message, &mut out);
        self.take(out);
        self.settle();
    }

    fn change_map(&mut self, change: impl FnOnce(&mut OsdMap)) {
        change(Rc::make_mut(&mut self.view.map));
        self.map();
    }

    fn set_pool_flags(&mut self, flags: u64) {
        self.change_map(|map| map.pools.get_mut(&PG.pool).unwrap().flags |= flags);
    }

    /// Sends one request with `flags`, and returns its result if it has one when the device is idle.
    fn attempt(&mut self, flags: u32, name: &str, op: Op) -> Option<i32> {
        let tid = 1000 + self.shard.shared.store.take_token();
        self.flags = flag::WRITE | flags;
        self.send_ops(tid, tid, name, vec![op]);
        self.settle();
        self.results().iter().find(|(of, _)| *of == tid).map(|(_, result)| *result)
    }

    fn at(&mut self, seconds: u64, step: impl FnOnce(&mut Shard, Now, &View, &mut Vec<Out>)) {
        let (mut out, mono) = (Vec::new(), NOW.mono + Duration::from_secs(seconds));
        step(&mut self.shard, Now { mono, ..NOW }, &self.view, &mut out);
        self.take(out);
        self.settle();
    }
}

#[test]
fn a_write_waits_for_a_full_replica_in_order_and_other_clients_pass_it() {
    let mut w = World::with_replica(FULL);
    w.send(1, "x", append("b"));
    w.send(2, "x", Op::read(0, 0));
    w.send_ops(8, 3, "x", vec![Op::read(0, 0)]);
    w.send_ops(8, 4, "x", vec![Op::delete()]);
    w.send(5, "x", append("c"));
    w.send(6, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(w.results(), [(3, 0), (4, 0)]);
    w.replica_reports(AMPLE);
    assert_eq!(w.results()[2..], [(1, 0), (2, 0), (5, 0), (6, 0)]);
    let read = |at: usize| w.replies[at].1.outcomes[0].output.to_bytes();
    assert_eq!([read(0), read(3), read(5)], ["a", "b", "bc"]);
}

#[test]
fn a_large_removal_of_keys_needs_space_on_a_full_replica_and_a_small_one_does_not() {
    let keys: Vec<Bytes> = (0..1200).map(|n| format!("{n:0500}").into()).collect();
    let pairs: Vec<_> = keys.iter().map(|key| (key.clone(), Bytes::new())).collect();
    let mut w = World::with_replica(AMPLE);
    assert_eq!(w.attempt(0, "x", Op::omap_set_vals(&pairs)), Some(0));
    w.replica_reports(FULL);
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::omap_rm_keys(&keys)), Some(ENOSPC));
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::omap_rm_keys(&keys[..100])), Some(0));
}

#[test]
fn keys_that_may_lie_in_many_pages_need_space_for_those_pages() {
    let key = |n: usize| Bytes::from(format!("{n:06}"));
    let mut w = World::with_replica(AMPLE);
    for part in 0..8 {
        let value = Bytes::from(vec![5; 1 << 10]);
        let pairs: Vec<_> = (0..512).map(|n| (key(part * 512 + n), value.clone())).collect();
        assert_eq!(w.attempt(0, "x", Op::omap_set_vals(&pairs)), Some(0));
    }
    w.replica_reports(FULL);
    let keys: Vec<Bytes> = (0..4096).step_by(4).map(key).collect();
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::omap_rm_keys(&keys)), Some(ENOSPC));
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::omap_rm_keys(&keys[..500])), Some(0));
}

#[test]
fn a_device_fills_to_the_full_ratio_with_data_or_omap_and_deletes_empty_it() {
    let value = Bytes::from(vec![5; 64 << 10]);
    for op in [Op::write_full(value.clone()), Op::omap_set_vals(&[("key".into(), value)])] {
        let mut w = World::new();
        let count = (0..).find(|n| w.attempt(0, &format!("f{n}"), op.clone()) != Some(0)).unwrap();
        assert!(w.results().iter().all(|(_, result)| *result == 0), "no write fails");
        assert!(
            w.shard.shared.store.space().report().is_full
                && w.shard.shared.store.space().room() > 0
        );
        assert_eq!(w.attempt(flag::FULL_TRY, "more", op.clone()), Some(ENOSPC));
        w.replies.clear();
        for n in 0..count {
            assert_eq!(w.attempt(flag::FULL_TRY, &format!("f{n}"), Op::delete()), Some(0));
        }
        assert_eq!(w.replies.len(), count + 1, "the write that waited is done too");
    }
}

#[test]
fn full_try_fails_only_if_it_takes_space_and_full_force_stops_at_the_failsafe_ratio() {
    let overwrite = || Op::write(0, Bytes::from_static(b"z"));
    for (flags, error) in [(0, ENOSPC), (pool_flags::FULL | pool_flags::FULL_QUOTA, EDQUOT)] {
        let mut w = World::with_replica(if flags == 0 { FULL } else { AMPLE });
        w.set_pool_flags(flags);
        assert_eq!(w.attempt(flag::FULL_TRY, "x", append("b")), Some(error));
        assert_eq!(w.attempt(flag::FULL_TRY, "new", Op::create(false)), Some(error));
        assert_eq!(w.attempt(flag::FULL_TRY, "x", overwrite()), Some(0));
        assert_eq!(w.attempt(flag::FULL_FORCE, "x", append("b")), Some(0));
        w.replica_reports(SpaceReport { room: 0, ..FULL });
        assert_eq!(w.attempt(flag::FULL_FORCE, "x", append("b")), None);
        assert_eq!(w.attempt(flag::FULL_TRY, "x", overwrite()), Some(ENOSPC));
        assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::truncate(1)), Some(0));
    }
}

#[test]
fn a_watch_expires_when_even_the_reserve_is_used_up() {
    let mut w = World::with_replica(FULL);
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::watch(1, watch_op::WATCH, 0, 30)), Some(0));
    w.replica_reports(SpaceReport { room: 0, is_exhausted: true, ..FULL });
    let watchers = |w: &World| {
        let object = HObject::head(PG.pool, "", "", "x");
        w.shard.shared.store.xattr(&object, crate::ops::watch::WATCHERS_XATTR).unwrap().is_some()
    };
    assert!(watchers(&w));
    w.at(31, Shard::on_wake);
    assert!(!watchers(&w));
}

#[test]
fn a_waiting_write_goes_back_to_its_client_and_is_never_applied_late() {
    let ends: [fn(&mut World); 3] = [
        |w| w.set_pool_flags(pool_flags::FULL),
        |w| w.at(61, |shard, now, view, out| shard.end_of_turn(now, Some(view), out)),
        |w| {
            let addr = types::EntityAddr { kind: types::AddrKind::Any, ..Default::default() };
            w.change_map(|map| map.blocklist.extend([(addr, NOW.wall)]));
        },
    ];
    for end in ends {
        let mut w = World::with_replica(FULL);
        w.sender = Some(SENDER);
        w.send(1, "x", append("b"));
        // It reads the object's last block before it waits for space.
        w.settle();
        w.send(2, "x", Op::truncate(0));
        end(&mut w);
        w.send(3, "x", Op::delete());
        w.replica_reports(AMPLE);
        assert_eq!((w.results(), &w.dropped[..]), (vec![], &[1, 2, 3][..]));
    }
}

/// Several primaries may each admit writes on the same report of free space.
#[test]
fn a_replica_that_cannot_store_a_logged_write_reloads_and_then_takes_deletes() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    let op = |version, change| {
        Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry: entry(3, version).bytes().clone(),
            changes: vec![change],
            complete: 0,
        })
    };
    let is_acknowledged = |sent: Vec<(OsdId, Body)>, version| {
        sent.iter().any(|(_, body)| matches!(body, Body::RepAck(ack) if ack.version == version))
    };
    let data = Bytes::from(vec![5; 2 << 20]);
    let write = |version| op(version, Change::Write { offset: version << 21, data: data.clone() });
    let refused = (1..).find(|v| !is_acknowledged(w.told(write(*v)), *v)).unwrap();
    assert_eq!((w.failure, w.reloads), (None, 1));
    assert_eq!(w.shard.shared.pgs[&PG].log().head().version, refused - 1);
    w.map();
    w.told(Body::Activate {
        keep: entry(3, refused - 1).version,
        reset: false,
        entries: vec![],
        executed: Default::default(),
    });
    assert!(is_acknowledged(w.told(op(refused, Change::Remove)), refused));
}

#[test]
fn a_replica_stores_none_of_the_writes_behind_a_refused_one() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    w.shard.shared.store.refuse_in = 1;
    let mut out = Vec::new();
    for version in [1, 2] {
        let message = PeerMessage { pg: PG, epoch: Epoch(3), body: rep_op(&entry(3, version)) };
        w.shard.on_peer(NOW, &w.view, PRIMARY, message, &mut out);
    }
    assert_eq!(w.shard.shared.store.delayed_count(), 2);
    w.take(out);
    w.settle();
    assert_eq!((w.failure, w.reloads), (None, 1));
    assert_eq!(w.shard.shared.pgs[&PG].log().head().version, 0);
    assert_eq!(w.shard.shared.store.exists(&entry(3, 2).object()), Ok(false));
}

#[test]
fn a_pg_serves_without_a_member_that_has_no_space_for_the_last_writes() {
    let mut w = World::with_acting(&[0, 1]);
    w.told(Body::info(None));
    w.at(1, Shard::on_tick);
    assert_eq!(w.lent, Vec::<Vec<OsdId>>::new());
    let space = SpaceReport { refuses_transfers: true, ..FULL };
    w.told(Body::RepAck(RepAck { version: 0, space }));
    w.at(2, Shard::on_tick);
    assert_eq!(w.lent, [[OsdId(0)]]);
}

/// The write is in the primary's log, and in no store.
#[test]
fn a_write_that_the_primary_cannot_store_is_undone_and_not_repeated_at_once() {
    let mut w = World::with_replica(AMPLE);
    w.shard.shared.store.refuse_in = 1;
    w.send(1, "x", append("b"));
    w.send(2, "x", append("c"));
    w.settle();
    w.dropped.sort();
    assert_eq!((w.results(), &w.dropped[..], w.reloads), (vec![], &[1, 2][..], 1));
    w.map();
    w.flags |= flag::FULL_TRY;
    w.send(1, "x", append("b"));
    w.send(3, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(w.results(), [(1, ENOSPC), (3, 0)]);
    assert_eq!(w.replies[1].1.outcomes[0].output.to_bytes(), "a");
    w.send(4, "x", append("b"));
    w.settle();
    assert_eq!((w.results().pop(), w.failure), (Some((4, 0)), None));
}

#[test]
fn a_write_that_was_refused_for_space_does_not_run_behind_a_later_one_when_it_is_resent() {
    let mut w = World::with_replica(FULL);
    w.flags |= flag::FULL_TRY;
    for _ in 0..2 {
        w.send(101, "x", Op::write_full("longer".into()));
        w.send(102, "x", Op::write_full("b".into()));
        w.replica_reports(AMPLE);
    }
    assert_eq!(w.results(), [(101, ENOSPC), (102, 0)].repeat(2));
}

#[test]
fn maps_that_arrive_during_a_reload_reach_the_pgs() {
    let mut w = World::with_replica(AMPLE);
    w.send(1, "y", append("b"));
    w.shard.shared.store.refuse_in = 1;
    w.send(2, "z", append("c"));
    let mut out = Vec::new();
    w.shard.end_of_turn(NOW, Some(&w.view), &mut out);
    w.take(out);
    assert!(!w.shard.is_mounted(), "it waits for the first write");
    w.change_map(|map| (map.epoch, map.info[0].up_from) = (Epoch(4), Epoch(4)));
    let pg = &w.shard.shared.pgs[&PG];
    assert_eq!((pg.since(), pg.log().head().version), (Epoch(4), 2));
    assert!(pg.is_active());
}

/// Both OSDs of a PG are down, in its stored info and again in the map from which it continues.
#[test]
fn a_pg_that_has_lost_its_last_intervals_knows_that_an_osd_may_have_served_in_them() {
    for (up_from, up_thru, may_have_served) in [(5, 3, false), (1, 6, false), (5, 6, true)] {
        let mut w = World::with_acting(&[1, 0]);
        w.change_map(|map| {
            map.epoch = Epoch(4);
            map.state.fill(osd_state::EXISTS);
            map.info.iter_mut().for_each(|info| info.up_thru = Epoch(3));
        });

        let map = Rc::make_mut(&mut w.view.map);
        map.epoch = Epoch(9);
        (map.info[1].up_from, map.info[1].up_thru) = (Epoch(up_from), Epoch(up_thru));
        w.shard.on_stored_map(&w.view);
        assert_eq!(w.shard.shared.pgs[&PG].local.copy_info().past.unknown, may_have_served);
    }
}

#[test]
fn a_copy_whose_source_was_missing_does_not_run_when_it_is_resent() {
    let mut w = World::new();
    w.copy(1, "source", "x");
    w.settle();
    w.answer_fetch();
    w.send(2, "x", Op::write_full("later".into()));
    w.send(3, "source", Op::write_full("old".into()));
    w.settle();
    w.copy(1, "source", "x");
    w.settle();
    assert!(w.fetches.is_empty());
    assert_eq!(w.results().pop(), Some((1, types::errno::ENOENT)));
}

#[test]
fn a_write_that_has_waited_for_space_reads_its_object_again() {
    let mut w = World::with_replica(AMPLE);
    w.send(1, "x", Op::write_full(vec![b'a'; 64 << 10].into()));
    w.settle();
    let mut w = w.restarted();
    w.replica_reports(FULL);
    w.send_ops(7, 2, "x", vec![Op::cmpext(0, "a".into()), append("b")]);
    // The store is busy when the data for the comparison arrive.
    w.shard.shared.store.delay(Transaction::new());
    while w.one() {}
    assert_eq!(w.attempt(flag::FULL_TRY, "x", Op::write(0, "z".into())), Some(0));
    w.replica_reports(AMPLE);
    assert_eq!(w.results().pop(), Some((2, errno::MAX_ERRNO)), "the first byte differs");
}
