//! A primary whose device has lost a block, and a replica that has it.

use super::{NOW, PRIMARY as REPLICA, World};
use crate::context::Action;
use crate::pg::Dirt;
use crate::pg::log::{Entry, EntryFields, EntryKind};
use crate::pg::replicate::NewWrite;
use crate::scrub::{Finding, Findings, Shown};
use bytes::Bytes;
use messenger::messages::op::{Op, OpCode};
use messenger::messages::peer::{Body, Change, Chunk, DECLINED, Look, PeerMessage, RepAck, RepOp};
use std::time::Duration;
use types::errno::{EIO, ENOENT};
use types::time::Now;
use types::{EVersion, HObject, OsdId, SnapContext, SnapId};

const BYTES: usize = 20_000;
const SNAP: SnapId = SnapId(4);

impl World {
    /// Object `x` has seven in each byte, and one block of it rots.
    fn damaged() -> Self {
        let mut w = Self::with_acting(&[0, 1]);
        w.told(Body::Info { info: None });
        w.told(Body::Prepared);
        w.told(Body::Activated);
        w.shard.shared.lease.until.insert(REPLICA, NOW.mono + Duration::from_secs(1000));
        w.send(1, "x", Op::write_full(Bytes::from(vec![7; BYTES])));
        w.settle();
        w.told(Body::RepAck(RepAck { version: 1, space: crate::space::AMPLE }));
        let block = w.disk.chunks_exact_mut(4096).find(|block| block.iter().all(|b| *b == 7));
        block.expect("it was written")[9] = 8;
        w.sent.clear();
        w
    }

    fn chunk(&mut self, seq: u32, chunk: Chunk) -> Vec<(OsdId, Body)> {
        let object = HObject::head(super::PG.pool, "", "", "x");
        self.told(Body::Push { object, seq, chunk: Box::new(chunk) })
    }

    fn pulls(&self) -> usize {
        let pull = |body: &Body| matches!(body, Body::Pull { base: None, .. });
        self.sent.iter().filter(|(to, body)| *to == REPLICA && pull(body)).count()
    }

    fn output(&self, tid: u64) -> Option<(i32, Bytes)> {
        let (_, reply) = self.replies.iter().find(|(t, _)| *t == tid)?;
        Some((reply.result, reply.outcomes.first()?.output.to_bytes()))
    }
}

#[test]
fn what_has_rotted_comes_from_another_member_and_stays() {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 0));
    w.send(3, "y", Op::append(Bytes::from_static(b"others go on")));
    w.settle();
    assert_eq!((w.pulls(), w.output(2)), (1, None), "{:?}", w.alarms);
    w.send(4, "x", Op::read(0, 10));
    let slot = &w.shard.shared.pgs[&super::PG];
    assert!(!slot.is_being_copied(), "what is here stays, and is of the same version");
    let xattrs = vec![info_of(&w)];
    w.chunk(1 << 16, Chunk { first: true, size: BYTES as u64, xattrs, ..Chunk::default() });
    assert_eq!(w.output(4), None, "it waits behind the repair");
    let data = Bytes::from(vec![7; BYTES]);
    w.chunk(1 << 16 | 1, Chunk { last: true, data: data.clone(), ..Chunk::default() });
    w.settle();
    assert!(w.output(2) == Some((0, data.clone())) && w.output(4) == Some((0, data.slice(..10))));
    assert!(!w.shard.shared.pgs[&super::PG].is_being_copied());
    w.send(5, "x", Op::read(0, 0));
    w.settle();
    assert!((w.output(5), w.pulls()) == (Some((0, data)), 0));
}

#[test]
fn what_no_member_sends_is_an_error_and_keeps_the_rest() {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    let older = Chunk { first: true, last: true, ..Chunk::default() };
    w.chunk(1 << 16, Chunk { absent: true, ..older.clone() });
    w.tick_pulls(3);
    w.chunk(2 << 16, older);
    assert_eq!(w.output(2), None, "members that disagree replace nothing");
    w.tick_pulls(6);
    assert_eq!((w.pulls(), w.results().pop()), (0, Some((2, -5))));
    assert!(!w.shard.shared.pgs[&super::PG].is_being_copied());
    w.send(3, "x", Op::read(16384, 10));
    w.settle();
    assert_eq!(w.output(3), Some((0, Bytes::from_static(&[7; 10]))), "{:?}", w.alarms);
}

/// The second in which a read fails, if the replica gives this reply each second.
fn failure_of_read(reply: Option<Body>) -> Option<u64> {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    (1..200).find(|second| {
        if let Some(body) = &reply {
            w.told(body.clone());
        }
        w.tick_pulls(*second);
        w.results().contains(&(2, EIO))
    })
}

#[test]
fn a_read_fails_soon_if_the_replica_declines_and_late_if_it_is_silent() {
    assert_eq!(
        failure_of_read(Some(Body::Have { object: x_at(SnapId::HEAD), seq: DECLINED })),
        Some(4)
    );
    assert_eq!(failure_of_read(None), Some(94));

    let (object, chunk) = (x_at(SnapId::HEAD), Box::default());
    let of_earlier_attempt = Body::Push { object, seq: 1 << 16 | 1, chunk };
    assert_eq!(failure_of_read(Some(of_earlier_attempt)), Some(94));
}

/// The object's info as it is stored.
fn info_of(w: &World) -> (Bytes, Bytes) {
    let object = HObject::head(super::PG.pool, "", "", "x");
    let name = crate::ops::info::INFO_XATTR;
    let value = w.shard.store().xattr(&object, name).unwrap().unwrap();
    (Bytes::from_static(name), Bytes::copy_from_slice(value))
}

#[test]
fn a_write_that_meets_a_rotten_block_brings_a_scrub_with_repair() {
    for is_here in [true, false] {
        let mut w = World::damaged();
        if is_here {
            w.send(2, "x", Op::write(100, Bytes::from_static(b"a part")));
            w.settle();
        } else {
            w.told(Body::Repair { object: HObject::min(), number: 0 });
        }
        w.shard.on_tick(NOW, &w.view, &mut Vec::new());
        w.go_on(1000);
        assert!(w.shard.parts.scrubber.repairs() == Some(true), "{:?}", w.alarms);
        assert!(w.shard.shared.hints.suspects().next().is_none(), "it has been looked at");
    }
}

#[test]
fn a_block_that_a_write_could_not_read_is_remembered_across_a_restart() {
    let mut w = World::damaged();
    w.send(2, "x", Op::write(100, Bytes::from_static(b"a part")));
    w.settle();
    let w = w.restarted();
    let suspects: Vec<&str> = w.shard.shared.hints.suspects().map(|object| &*object.name).collect();
    assert_eq!(suspects, ["x"]);
}

fn x_at(snap: SnapId) -> HObject {
    HObject { snap, ..HObject::head(super::PG.pool, "", "", "x") }
}

impl World {
    fn read_snapshot(&mut self, tid: u64) {
        let mut read = self.request(8, tid, "x", vec![Op::read(0, 0)]);
        read.request.snap = SNAP;
        self.submit(read);
    }

    /// Deletes `x`, which its snapshot keeps.
    fn delete_after_snapshot(&mut self, tid: u64) {
        self.snap_context = SnapContext { seq: SNAP.0, snaps: vec![SNAP.0] };
        self.send(tid, "x", Op::delete());
        self.acknowledge_all();
    }

    fn acknowledge_all(&mut self) {
        self.settle();
        let version = self.shard.shared.pgs[&super::PG].log().head().version;
        self.told(Body::RepAck(RepAck { version, space: crate::space::AMPLE }));
    }

    fn plan_repair(&mut self, object: HObject, right: OsdId) {
        let shown = [OsdId(0), REPLICA].map(|osd| (osd, Shown { errors: 0, seen: None })).into();
        let mut findings = Findings::default();
        findings.add(object, Finding { errors: 0, shown, right: vec![right] });
        self.with(NOW, |parts, cx| {
            cx.with_pg(super::PG, |cx| parts.repairs.plan(cx, &findings, true))
        });
    }

    fn dirt_of_head(&self) -> Option<Dirt> {
        self.shard.shared.pgs[&super::PG].local.dirt(&x_at(SnapId::HEAD))
    }

    fn tick_pulls(&mut self, seconds: u64) {
        let now = Now { mono: NOW.mono + Duration::from_secs(seconds), ..NOW };
        self.with(now, |parts, cx| parts.pulls.on_tick(cx, &parts.repairs));
        self.settle();
    }

    /// Lets the replica decline both requests for the head or its clone.
    fn time_pulls_out(&mut self) {
        for seconds in [3, 6] {
            let sent = std::mem::take(&mut self.sent);
            for snap in [SNAP, SnapId::HEAD] {
                self.told(Body::Have { object: x_at(snap), seq: DECLINED });
            }
            self.sent = sent;
            self.tick_pulls(seconds);
        }
    }

    /// The repair of this primary's clone has ended after the first chunk, which has no data.
    fn with_torn_clone() -> Self {
        let mut w = Self::damaged();
        w.delete_after_snapshot(2);
        w.plan_repair(x_at(SNAP), REPLICA);
        let info = w.shard.store().xattr(&x_at(SNAP), super::INFO_XATTR).unwrap().unwrap();
        let xattrs = vec![(super::INFO_XATTR.into(), Bytes::copy_from_slice(info))];
        let chunk = Chunk { first: true, size: BYTES as u64, xattrs, ..Chunk::default() };
        w.told(Body::Push { object: x_at(SNAP), seq: 1 << 16, chunk: Box::new(chunk) });
        w.time_pulls_out();
        assert!(w.shard.parts.repairs.is_idle());
        w.sent.clear();
        w
    }

    /// The same for the head on a replica.
    fn replica_with_torn_head() -> Self {
        let mut w = Self::with_acting(&[1, 0]);
        w.told(super::activate(&[]));
        w.told(super::rep_op(&super::entry(3, 1)));
        w.told(Body::Repair { object: x_at(SnapId::HEAD), number: 1 });
        w.chunk(1 << 16, Chunk { first: true, size: BYTES as u64, as_of: 1, ..Chunk::default() });
        w
    }
}

#[test]
fn a_clone_whose_repair_has_failed_is_pulled_again_and_not_read() {
    let mut w = World::with_torn_clone();
    w.read_snapshot(3);
    w.settle();
    w.time_pulls_out();
    assert_eq!((w.pulls(), w.results().pop()), (2, Some((3, EIO))));
}

#[test]
fn a_last_chunk_that_is_durable_late_does_not_end_the_next_transfer() {
    let mut w = World::with_torn_clone();
    let info = w.shard.store().xattr(&x_at(SNAP), super::INFO_XATTR).unwrap().unwrap();
    let xattrs = vec![(super::INFO_XATTR.into(), Bytes::copy_from_slice(info))];
    let first = Chunk { first: true, size: BYTES as u64, xattrs, ..Chunk::default() };
    let last = Chunk { last: true, data: Bytes::from(vec![7; BYTES]), ..Chunk::default() };
    let push = |seq: u32, chunk: &Chunk| Body::Push {
        object: x_at(SNAP),
        seq,
        chunk: Box::new(chunk.clone()),
    };
    w.read_snapshot(3);
    w.settle();
    w.told(push(2 << 16, &first));

    // The device stalls with the last chunk, so the object is requested again.
    let message =
        PeerMessage { pg: super::PG, epoch: w.view.map.epoch, body: push(2 << 16 | 1, &last) };
    w.with(NOW, |parts, cx| parts.on_peer(cx, REPLICA, message));
    let later = Now { mono: NOW.mono + Duration::from_secs(3), ..NOW };
    w.with(later, |parts, cx| parts.pulls.on_tick(cx, &parts.repairs));
    w.told(push(3 << 16, &first));
    assert!(w.output(3).is_none(), "the clone has no data now");

    w.told(push(3 << 16 | 1, &last));
    assert!(w.output(3) == Some((0, last.data)));
}

#[test]
fn no_head_is_rolled_back_to_a_clone_whose_repair_has_failed() {
    let mut w = World::with_torn_clone();
    let mut rollback = Op::new(OpCode::ROLLBACK);
    rollback.args[..8].copy_from_slice(&SNAP.0.to_le_bytes());
    w.send(3, "x", rollback);
    w.acknowledge_all();
    assert_eq!(w.results().pop(), Some((3, EIO)));
}

#[test]
fn a_replica_does_not_send_an_object_whose_repair_has_failed() {
    let mut w = World::replica_with_torn_head();
    let object = x_at(SnapId::HEAD);
    let sent = w.told(Body::Pull { object: object.clone(), base: None });
    assert_eq!(sent, [(super::PRIMARY, Body::Have { object, seq: DECLINED })]);
}

#[test]
fn a_replica_gets_an_object_only_while_a_repair_holds_it() {
    let mut w = World::damaged();
    let pull = Body::Pull { object: x_at(SnapId::HEAD), base: None };
    let is_push = |(_, body): &(OsdId, Body)| matches!(body, Body::Push { .. });
    assert!(!w.told(pull.clone()).iter().any(is_push));

    w.send(2, "x", Op::write_full(Bytes::from_static(b"new")));
    w.plan_repair(x_at(SnapId::HEAD), OsdId(0));
    assert!(!w.told(pull.clone()).iter().any(is_push), "the repair waits for the write");

    w.acknowledge_all();
    assert!(w.told(pull).iter().any(is_push));
}

#[test]
fn a_clone_of_a_head_whose_repair_has_failed_is_missing_too() {
    let mut w = World::replica_with_torn_head();
    let entry = Entry::new(&EntryFields {
        kind: EntryKind::Modify,
        version: EVersion { epoch: 3, version: 2 },
        prior: EVersion::default(),
        user_version: 0,
        result: 0,
        reqid: Default::default(),
        object: &x_at(SNAP),
        outcomes: Vec::new(),
    });
    let (entry, changes) = (entry.bytes().clone(), vec![Change::CopyOf { snap: SnapId::HEAD }]);
    w.told(Body::RepOp(RepOp { session: None, entry, changes, complete: 1, tail_replies: false }));
    assert!(w.restarted().shard.shared.pgs[&super::PG].local.is_dirty(&x_at(SNAP)));
}

impl World {
    /// Lets the replica send this version of `x`, with these contents.
    fn push_whole(&mut self, snap: SnapId, data: &Bytes) {
        let object = x_at(snap);
        let info = self.shard.store().xattr(&object, super::INFO_XATTR).unwrap().unwrap();
        let xattrs = vec![(super::INFO_XATTR.into(), Bytes::copy_from_slice(info))];
        let (size, as_of) = (BYTES as u64, self.shard.shared.pgs[&super::PG].log().head().version);
        let first = Chunk { first: true, size, xattrs, as_of, ..Chunk::default() };
        let last = Chunk { last: true, data: data.clone(), as_of, ..Chunk::default() };
        for (seq, chunk) in [(1 << 16, first), (1 << 16 | 1, last)] {
            self.told(Body::Push { object: object.clone(), seq, chunk: Box::new(chunk) });
        }
    }
}

#[test]
fn a_read_of_a_bad_block_is_served_although_a_write_has_followed() {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 8192));
    w.send(3, "x", Op::write(8192, Bytes::from_static(&[9; 4096])));
    w.acknowledge_all();
    w.push_whole(SnapId::HEAD, &[&[7; 8192][..], &[9; 4096], &[7; BYTES - 12288]].concat().into());
    assert!(w.output(2) == Some((0, Bytes::from_static(&[7; 8192]))), "{:?}", w.results());
}

#[test]
fn a_snapshot_with_a_bad_block_is_read_from_the_clone_that_a_later_write_has_made() {
    let mut w = World::damaged();
    w.read_snapshot(2);
    w.delete_after_snapshot(3);
    let data = Bytes::from(vec![7; BYTES]);
    w.push_whole(SNAP, &data);
    assert!(w.output(2) == Some((0, data)), "{:?}", w.results());
}

/// A read of the bad block follows a write, and `next` waits behind it when it fails.
fn with_request_behind_failed_read(next: Op) -> World {
    let mut w = World::damaged();
    w.send(2, "x", Op::write(8192, Bytes::from_static(&[7; 4096])));
    w.send(3, "x", Op::read(0, 4096));
    w.send(4, "x", next);
    w.acknowledge_all();
    w
}

#[test]
fn two_reads_of_a_bad_block_behind_a_write_are_both_answered() {
    let mut w = with_request_behind_failed_read(Op::read(0, 4096));
    // Each of them pulls the object.
    (0..2).for_each(|_| w.push_whole(SnapId::HEAD, &vec![7; BYTES].into()));
    let expected = Some((0, Bytes::from_static(&[7; 4096])));
    assert!(w.output(3) == expected && w.output(4) == expected, "{:?}", w.results());
}

#[test]
fn a_read_pulls_again_while_the_device_keeps_its_bad_block_and_fails_in_the_end() {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    for _ in 0..4 {
        assert!(w.output(2).is_none() && !w.results().contains(&(2, EIO)));
        let xattrs = vec![info_of(&w)];
        w.chunk(1 << 16, Chunk { first: true, last: true, xattrs, ..Chunk::default() });
    }
    assert_eq!(w.results().pop(), Some((2, EIO)));
}

#[test]
fn no_write_runs_during_a_pull() {
    let mut w = with_request_behind_failed_read(Op::cmpext(12288, Bytes::from_static(&[7; 8])));
    let head = w.shard.shared.pgs[&super::PG].log().head();
    w.send(5, "x", Op::write(12288, Bytes::from_static(&[9; 4096])));
    w.settle();
    assert_eq!(w.shard.shared.pgs[&super::PG].log().head(), head, "the pull would undo it");
}

#[test]
fn nothing_is_pulled_for_a_read_whose_object_was_removed_meanwhile() {
    let mut w = World::damaged();
    w.send(2, "x", Op::read(0, 0));
    w.send(3, "x", Op::delete());
    w.acknowledge_all();
    assert_eq!((w.pulls(), w.results().pop()), (0, Some((2, ENOENT))));
}

#[test]
fn a_scrub_reports_an_object_whose_repair_has_failed_as_unreadable() {
    let mut w = World::replica_with_torn_head();
    let x = x_at(SnapId::HEAD);
    let look = Look { after: x.clone(), upto: x, deep: true, from: Default::default() };
    let sent = w.told(Body::Look { number: 1, look: Box::new(look) });
    let [(_, Body::Seen { seen, .. })] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!(seen.as_of, 1);
    assert!(seen.objects[0].unreadable);
}

#[test]
fn the_next_repair_completes_a_clone_whose_repair_has_failed() {
    let mut w = World::with_torn_clone();
    w.order(true);
    w.scrub(|_| {});
    assert!(!w.shard.parts.repairs.is_idle(), "{:?}", w.alarms);
    let chunk = Chunk { first: true, last: true, ..Chunk::default() };
    w.told(Body::Push { object: x_at(SNAP), seq: 2 << 16, chunk: Box::new(chunk) });
    assert!(!w.shard.shared.pgs[&super::PG].is_being_copied());
}

#[test]
fn the_removal_of_an_object_whose_repair_has_failed_completes_the_copy() {
    let mut w = World::replica_with_torn_head();
    let (entry, changes) = (super::entry(3, 2).bytes().clone(), vec![Change::Remove]);
    w.told(Body::RepOp(RepOp { session: None, entry, changes, complete: 1, tail_replies: false }));
    assert!(!w.restarted().shard.shared.pgs[&super::PG].is_being_copied());
}

#[test]
fn a_torn_object_stays_torn_when_its_repair_is_ordered_again() {
    let mut w = World::replica_with_torn_head();
    w.told(Body::Repair { object: x_at(SnapId::HEAD), number: 1 });
    assert_eq!(w.restarted().dirt_of_head(), Some(Dirt::Torn));
}

#[test]
fn a_late_chunk_of_a_failed_repair_undoes_no_write() {
    let mut w = World::replica_with_torn_head();
    w.told(super::rep_op(&super::entry(3, 2)));
    let data = Bytes::from(vec![7; BYTES]);
    assert_eq!(w.chunk(1 << 16 | 1, Chunk { last: true, data, as_of: 1, ..Chunk::default() }), []);
    assert_eq!(w.dirt_of_head(), Some(Dirt::Torn));
}

#[test]
fn a_repair_empties_no_object_that_is_not_recorded_as_missing() {
    let mut w = World::damaged();
    let other = HObject::head(super::PG.pool, "", "", "y");
    w.with(NOW, |_, cx| {
        cx.with_pg(super::PG, |cx| cx.update(|pg, fx| pg.local.repair(&other, REPLICA, fx)))
    });
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    // The repair is planned while the read pulls the object.
    w.plan_repair(x_at(SnapId::HEAD), REPLICA);
    let xattrs = vec![info_of(&w)];
    w.chunk(1 << 16, Chunk { first: true, size: BYTES as u64, xattrs, ..Chunk::default() });
    let is_empty = w.shard.store().allocated_bytes(&x_at(SnapId::HEAD), 0, BYTES as u64) == Ok(0);
    assert!(!is_empty || w.dirt_of_head().is_some());
}

#[test]
fn a_repair_times_out_only_while_its_replica_is_silent() {
    let mut w = World::damaged();
    w.plan_repair(x_at(SnapId::HEAD), OsdId(0));
    for step in 1..60 {
        let now = Now { mono: NOW.mono + Duration::from_secs(3 * u64::from(step)), ..NOW };
        if step < 30 {
            let body = Body::PushAck { object: x_at(SnapId::HEAD), seq: step, begun: false };
            let message = PeerMessage { pg: super::PG, epoch: w.view.map.epoch, body };
            w.with(now, |parts, cx| parts.on_peer(cx, REPLICA, message));
            assert!(!w.shard.parts.repairs.is_idle(), "step {step}");
        }
        w.with(now, |parts, cx| parts.repairs.on_tick(cx));
    }
    assert!(w.shard.parts.repairs.is_idle());
}

#[test]
fn a_primary_whose_repair_has_failed_removes_no_orphans() {
    let mut w = World::with_torn_clone();
    w.order(false);
    let (number, _, seen) = w.asked().unwrap();
    w.told(Body::Seen { number, seen });
    let action = w.with(NOW, |parts, cx| {
        parts.scrubber.poll(cx);
        cx.next_action()
    });
    assert!(matches!(action, Some(Action::Backend(_, order)) if !order.removes_orphans));
}

#[test]
fn the_removal_of_a_torn_clone_ends_its_replacement_on_the_primary() {
    let mut w = World::with_torn_clone();
    let versions = (EVersion::default(), w.shard.shared.pgs[&super::PG].next_version());
    let write = NewWrite::internal(EntryKind::Delete, x_at(SNAP), versions, vec![Change::Remove]);
    w.with(NOW, |_, cx| cx.with_pg(super::PG, |cx| cx.submit(write)));
    let slot = &w.shard.shared.pgs[&super::PG];
    assert!(!slot.is_being_copied());
    assert!(slot.replaced().is_empty());
}
