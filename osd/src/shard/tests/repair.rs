//! Replacements of whole objects, and what is left when one ends halfway.

use super::group::{Group, x_at};
use super::{NOW, PRIMARY as REPLICA, World};
use crate::pg::Dirt;
use crate::pg::log::{Entry, EntryFields, EntryKind};
use crate::pg::replicate::NewWrite;
use crate::scrub::shard_error::DATA;
use bytes::Bytes;
use messenger::messages::op::{Op, OpCode};
use messenger::messages::peer::{
    Body, Change, Chunk, DECLINED, Look, PeerMessage, Remedy, RepAck, RepOp,
};
use types::errno::EIO;
use types::{EVersion, OsdId, SnapId};

const BYTES: usize = 8 * 4096;
const SNAP: SnapId = SnapId(4);

fn order() -> Body {
    Body::Repair { object: x_at(SnapId::HEAD), number: 1, remedy: Remedy::Replace }
}

impl World {
    fn chunk(&mut self, seq: u64, chunk: Chunk) -> Vec<(OsdId, Body)> {
        self.told(Body::Push { object: x_at(SnapId::HEAD), seq, chunk: Box::new(chunk) })
    }

    fn output(&self, tid: u64) -> Option<(i32, Bytes)> {
        let (_, reply) = self.replies.iter().find(|(t, _)| *t == tid)?;
        Some((reply.result, reply.outcomes.first()?.output.to_bytes()))
    }

    fn read_snapshot(&mut self, tid: u64) {
        let mut read = self.request(8, tid, "x", vec![Op::read(0, 0)]);
        read.request.snap = SNAP;
        self.submit(read);
        self.settle();
    }

    fn acknowledge_all(&mut self) {
        self.settle();
        let version = self.shard.shared.pgs[&super::PG].log().head().version;
        self.told(Body::RepAck(RepAck { version, space: crate::space::AMPLE }));
    }

    fn dirt_of_head(&self) -> Option<Dirt> {
        self.shard.shared.pgs[&super::PG].local.dirt(&x_at(SnapId::HEAD))
    }

    fn with_torn_clone() -> Self {
        Group::with_torn_clone().osds.remove(0)
    }

    /// A replica whose repair has ended after the first chunk, which has no data.
    fn replica_with_torn_head() -> Self {
        let mut w = Self::with_acting(&[1, 0]);
        w.told(super::activate(&[]));
        w.told(super::rep_op(&super::entry(3, 1)));
        w.told(order());
        w.chunk(1 << 16, Chunk { first: true, size: BYTES as u64, as_of: 1, ..Chunk::default() });
        w
    }
}

impl Group {
    /// The same for the primary's clone, whose head is deleted.
    fn with_torn_clone() -> Self {
        let mut group = Self::with_x(2);
        group.snapshot(SNAP.0);
        group.run(Op::delete()).unwrap();
        group.repair(x_at(SNAP), &[DATA, 0]);
        while !group.osds[0].shard.shared.pgs[&super::PG].replaced().contains(&x_at(SNAP)) {
            group.osds[0].settle();
            assert!(group.deliver_one());
        }

        group.osds[0].sent.clear();
        group.osds[0].told(Body::Have { object: x_at(SNAP), seq: DECLINED });
        assert!(!group.is_repairing());
        group.osds[0].replies.clear();
        group
    }
}

#[test]
fn a_clone_whose_repair_has_failed_is_pulled_again_and_not_read() {
    for (cut_off, expected) in [(vec![1], Err(EIO)), (vec![], Ok(BYTES))] {
        let mut group = Group::with_torn_clone();
        group.cut_off = cut_off;
        let tid = group.send_at(SNAP, Op::read(0, 0));
        assert_eq!(group.await_reply(tid).map(|data| data.len()), expected);
    }
}

#[test]
fn a_torn_object_is_not_replaced_by_another_version() {
    let mut w = World::with_torn_clone();
    w.read_snapshot(3);
    let chunk = Box::new(Chunk { first: true, last: true, absent: true, ..Chunk::default() });
    w.told(Body::Push { object: x_at(SNAP), seq: u64::MAX >> 1, chunk });
    assert_eq!((w.results(), w.shard.store().exists(&x_at(SNAP))), (vec![(3, EIO)], Ok(true)));
}

#[test]
fn a_last_chunk_that_is_durable_late_does_not_end_the_next_transfer() {
    let mut w = World::with_torn_clone();
    let info = w.shard.store().xattr(&x_at(SNAP), super::INFO_XATTR).unwrap().unwrap();
    let xattrs = vec![(super::INFO_XATTR.into(), Bytes::copy_from_slice(info))];
    let first = Chunk { first: true, size: BYTES as u64, xattrs, ..Chunk::default() };
    let last = Chunk { last: true, data: Bytes::from(vec![7; BYTES]), ..Chunk::default() };
    let push = |seq: u64, chunk: &Chunk| Body::Push {
        object: x_at(SNAP),
        seq: 1 << 40 | seq,
        chunk: Box::new(chunk.clone()),
    };
    w.read_snapshot(3);
    w.told(push(2 << 16, &first));

    // The device stalls with the last chunk, so the object is sent again.
    let message =
        PeerMessage { pg: super::PG, epoch: w.view.map.epoch, body: push(2 << 16 | 1, &last) };
    w.with(NOW, |parts, cx| parts.on_peer(cx, REPLICA, message));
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
fn a_replica_gets_an_object_only_while_a_repair_has_its_lock() {
    let mut group = Group::with_x(2);
    let pull = Body::Pull { object: x_at(SnapId::HEAD), base: None };
    let is_push = |(_, body): &(OsdId, Body)| matches!(body, Body::Push { .. });
    assert!(!group.osds[0].told(pull.clone()).iter().any(is_push));

    group.send(Op::write_full(Bytes::from_static(b"new")));
    group.repair(x_at(SnapId::HEAD), &[0, DATA]);
    let w = &mut group.osds[0];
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

#[test]
fn a_scrub_reports_an_object_whose_repair_has_failed_as_unreadable() {
    let mut w = World::replica_with_torn_head();
    let x = x_at(SnapId::HEAD);
    let look = Look {
        after: x.clone(),
        upto: x,
        deep: true,
        from: Default::default(),
        agreed: Vec::new(),
    };
    let sent = w.told(Body::Look { number: 1, look: Box::new(look) });
    let [(_, Body::Seen { seen, .. })] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!(seen.as_of, 1);
    assert!(seen.objects[0].unreadable);
}

#[test]
fn the_next_repair_completes_a_clone_whose_repair_has_failed() {
    let mut group = Group::with_torn_clone();
    group.repair(x_at(SNAP), &[crate::scrub::shard_error::READ, 0]);
    group.exchange();
    assert!(!group.osds[0].shard.shared.pgs[&super::PG].is_being_copied());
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
    w.told(order());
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
fn a_repair_ends_only_while_its_replica_is_silent() {
    let mut group = Group::with_x(2);
    group.cut_off = vec![1];
    group.repair(x_at(SnapId::HEAD), &[0, DATA]);
    for seq in 1..4 {
        group.wait(50);
        assert!(group.is_repairing());
        group.osds[0].told(Body::PushAck { object: x_at(SnapId::HEAD), seq, begun: false });
    }

    group.send(Op::delete());
    group.wait(70);
    assert!(group.osds[0].alarms.iter().any(|alarm| alarm.contains("has not replaced its copy")));
    assert_eq!(group.osds[0].shard.shared.pgs[&super::PG].log().head().version, 2);
}

#[test]
fn a_suspect_object_is_remembered_across_a_restart_and_brings_a_scrub_with_repair() {
    let mut w = Group::with_x(1).osds.remove(0);
    w.with(NOW, |_, cx| cx.hints.add_suspect(cx.store, &x_at(SnapId::HEAD)));
    w.settle();
    let mut w = w.restarted();
    assert_eq!(Vec::from_iter(w.shard.shared.hints.suspects()), [&x_at(SnapId::HEAD)]);

    w.tick();
    (1..20).for_each(|step| w.go_on(step * 400));
    assert_eq!(w.shard.shared.pgs[&super::PG].record().deep.0.version, 1);
    assert_eq!(w.shard.shared.hints.suspects().count(), 0);
}

#[test]
fn a_primary_whose_repair_has_failed_removes_no_orphans() {
    let mut w = World::with_torn_clone();
    w.order(false);
    let (number, _, seen) = w.asked().unwrap();
    assert!(!w.backend_order(number, seen).removes_orphans);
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
