//! Xattrs and omap values that are too large for a page of the store, and objects with very many xattrs.

use super::sharing::{member, send};
use super::{PG, PRIMARY, World};
use crate::ops::errno;
use crate::pg::info::{CopyInfo, CopyState};
use bytes::Bytes;
use messenger::messages::op::{Op, OpCode};
use messenger::messages::peer::{Body, Chunk, Look, LostValue, Place};
use seastore::{TxnOp, VALUE_BYTES_MAX};
use std::collections::VecDeque;
use types::{Epoch, HObject, OsdId};

const LARGE: usize = VALUE_BYTES_MAX + 1;

fn head(name: &str) -> HObject {
    HObject::head(PG.pool, "", "", name)
}

/// One operation for each kind of large value. The values consist of the bytes 1 to 4.
fn large_writes() -> [Op; 4] {
    [
        Op::set_xattr(b"a", &[1; LARGE]),
        Op::set_xattr(b"b", &vec![2; 3 * LARGE]),
        Op::omap_set_vals(&[("k".into(), vec![3; LARGE].into()), ("l".into(), "small".into())]),
        Op { input: vec![4; LARGE].into(), ..Op::new(OpCode::OMAP_SET_HEADER) },
    ]
}

impl World {
    fn result_of(&mut self, name: &str, ops: Vec<Op>) -> i32 {
        let tid = self.replies.len() as u64 + 1;
        self.send_ops(7, tid, name, ops);
        self.settle();
        self.results().pop().filter(|(of, _)| *of == tid).expect("a reply").1
    }

    /// The chunks in which the object is pushed, as their xattrs, omap header and pairs.
    fn pushed(&mut self, object: &HObject) -> Vec<Vec<(Bytes, Bytes)>> {
        let mut chunks = Vec::new();
        let mut sent = self.start_push(PRIMARY, object.clone());
        while let Some((_, Body::Push { object, seq, chunk })) = sent.pop() {
            let header = vec![(Bytes::new(), chunk.omap_header)];
            chunks.push([chunk.xattrs, header, chunk.omap].concat());
            sent = self.told(Body::PushAck { object, seq, begun: false });
        }
        chunks
    }

    /// Damages a block that consists of `byte`.
    fn with_rotten(mut self, byte: u8) -> Self {
        let mut blocks = self.disk.as_chunks_mut::<4096>().0.iter_mut();
        blocks.rfind(|block| block.iter().all(|b| *b == byte)).expect("it was written")[9] ^= 0x80;
        self
    }
}

#[test]
fn xattrs_that_no_onode_could_hold_are_refused_before_the_store_sees_them() {
    let mut w = World::new();
    let set = |numbers: std::ops::Range<u32>| {
        numbers.map(|n| Op::set_xattr(n.to_string().as_bytes(), &[0; 500])).collect::<Vec<_>>()
    };
    assert_eq!(w.result_of("o", set(0..3000)), 0, "an onode may exceed a segment");
    let longest = |n: u32| Op::set_xattr(format!("long{n}").as_bytes(), &[0; VALUE_BYTES_MAX]);
    assert_eq!(w.result_of("o", (0..158).map(longest).collect()), errno::E2BIG);
    assert_eq!(w.alarms, [""; 0]);
}

#[test]
fn large_xattrs_are_pushed_in_chunks_of_their_own() {
    let (mut source, object) = (World::new(), head("o"));
    assert_eq!(source.result_of("o", large_writes().into()), 0);
    let mut target = member(std::slice::from_ref(&object), 0);
    send(&mut source, &mut target, &object);
    let chunks = target.pushed(&object);
    assert!(chunks == source.pushed(&object));
    let large_bytes = |chunk: &Vec<(Bytes, Bytes)>| -> Vec<u8> {
        chunk.iter().filter(|(_, value)| value.len() >= LARGE).map(|(_, value)| value[0]).collect()
    };
    assert_eq!(Vec::from_iter(chunks.iter().map(large_bytes)), [vec![1, 4], vec![2], vec![3]]);
}

#[test]
fn a_scrub_reports_the_object_whose_large_value_is_damaged() {
    for byte in 1..=4 {
        let mut source = World::new();
        assert_eq!(source.result_of("o", large_writes().into()), 0);
        assert_eq!(source.result_of("p", vec![Op::set_xattr(b"a", b"small")]), 0);
        let mut w = member(&[head("o"), head("p")], 0);
        for name in ["o", "p"] {
            send(&mut source, &mut w, &head(name));
        }
        w.told(super::activate(&[]));
        let mut w = w.with_rotten(byte);
        let (after, upto) = (HObject::lower_bound(PG.pool, 0), HObject::max());
        let look = Look { after, upto, deep: true, from: Place::default(), agreed: Vec::new() };
        let [(PRIMARY, Body::Seen { seen, .. })] =
            &w.told(Body::Look { number: 1, look: Box::new(look) })[..]
        else {
            panic!("no reply to the scrub");
        };
        let unreadable = seen.objects.iter().filter(|object| object.unreadable);
        assert_eq!(Vec::from_iter(unreadable.map(|seen| &*seen.object.name)), ["o"], "{byte}");
        assert_eq!((seen.failed, seen.objects.len()), (false, 2));
    }
}

#[test]
fn a_read_repairs_a_damaged_large_value_from_a_replica() {
    for (byte, code) in [(2, OpCode::GETXATTRS), (4, OpCode::OMAP_GET_HEADER)] {
        let mut group = super::group::Group::new(2);
        large_writes().into_iter().for_each(|write| drop(group.run(write).unwrap()));
        group.osds[0].rot(byte);
        assert!(group.run(Op::new(code)).is_ok(), "{:?}", group.osds[0].alarms);
        assert!(group.moved <= 3 * LARGE, "only that value is fetched");
    }
}

#[test]
fn a_deep_scrub_reads_every_large_omap_value() {
    let mut w = World::new();
    let pairs =
        [1, 2, 3].map(|byte| (vec![b'k'; byte as usize - 1].into(), vec![byte; LARGE].into()));
    assert_eq!(w.result_of("o", vec![Op::omap_set_vals(&pairs)]), 0);
    let mut w = w.with_rotten(3);
    w.order(false);
    (1..20).for_each(|step| w.go_on(step * 400));
    assert_eq!(w.shard.shared.pgs[&PG].record().deep.0.version, 1);
    assert!(w.alarms.iter().any(|alarm| alarm.contains("osd.0 cannot read it")), "{:?}", w.alarms);
}

/// The first bytes of the large values of "o" that `w` can read, and the kinds of the others.
fn large_values_of(w: &mut World) -> (Vec<u8>, Vec<u8>) {
    let (mut read, mut lost) = (Vec::new(), Vec::new());
    w.told(super::activate(&[]));
    let mut sent = w.start_push(PRIMARY, head("o"));
    while let Some((_, Body::Push { object, seq, chunk })) = w.or_later_chunk(sent).pop() {
        let pairs = chunk.xattrs.iter().chain(&chunk.omap).map(|(_, value)| value);
        let large = pairs.chain([&chunk.omap_header]).filter(|value| value.len() >= LARGE);
        read.extend(large.map(|value| value[0]));
        lost.extend(chunk.lost_values.iter().map(|value| value.kind));
        sent = w.told(Body::PushAck { object, seq, begun: false });
    }
    read.sort_unstable();
    (read, lost)
}

#[test]
fn a_push_names_a_damaged_large_value_and_copies_the_rest() {
    for (byte, kind) in [(1, 1), (2, 1), (3, 3), (4, 2)] {
        let mut source = World::new();
        assert_eq!(source.result_of("o", large_writes().into()), 0);
        let mut source = source.with_rotten(byte);
        let mut target = member(&[head("o")], 0);
        send(&mut source, &mut target, &head("o"));

        let others = Vec::from_iter((1..=4).filter(|other| *other != byte));
        assert_eq!(large_values_of(&mut target), (others, vec![kind]));
        assert_eq!(target.shard.store().omap_get(&head("o"), b"l"), Ok(Some(&b"small"[..])));
    }
}

#[test]
fn an_outdated_copy_supplies_a_damaged_large_value_unless_that_has_changed() {
    for byte in 1..=4 {
        let mut target = outdated_replica();
        let mut source = World::new();
        let mut writes = Vec::from(large_writes());
        writes[0] = Op::set_xattr(b"a", &[[1; LARGE - 1].as_slice(), &[9]].concat());
        assert_eq!(source.result_of("o", writes), 0);
        send(&mut source.with_rotten(byte), &mut target, &head("o"));

        let expected =
            if byte == 1 { (vec![2, 3, 4], vec![1]) } else { (vec![1, 2, 3, 4], vec![]) };
        assert_eq!(large_values_of(&mut target), expected);
    }
}

/// A replica that has "o" with the values of [`large_writes`], and is about to replace it.
fn outdated_replica() -> World {
    let mut old = World::new();
    assert_eq!(old.result_of("o", large_writes().into()), 0);
    let mut target = member(&[head("o")], 0);
    send(&mut old, &mut target, &head("o"));
    target.told(super::activate(&[]));
    let mut target = target.restarted();
    target.told(Body::Prepare { wipe: false, objects: vec![head("o")], keep: false });
    target
}

#[test]
fn an_old_value_that_cannot_be_read_does_not_end_the_search_for_another() {
    for bad in [1, 3] {
        let mut source = World::new();
        assert_eq!(source.result_of("o", large_writes().into()), 0);
        let mut source = source.with_rotten(1).with_rotten(3);
        let mut target = outdated_replica().with_rotten(bad);

        for _ in 0..16 {
            let mut next = source.start_push(PRIMARY, head("o")).pop();
            while let Some((_, push)) = next {
                next = target.told(push).pop().and_then(|(_, ack)| source.told(ack).pop());
            }
        }

        let others = Vec::from_iter((1..=4).filter(|other| *other != bad));
        assert_eq!(large_values_of(&mut target), (others, vec![bad]));
    }
}

#[test]
fn an_outdated_copy_supplies_a_value_that_was_copied_as_lost() {
    let mut source = World::new();
    assert_eq!(source.result_of("o", large_writes().into()), 0);
    let mut copy = member(&[head("o")], 0);
    send(&mut source.with_rotten(2), &mut copy, &head("o"));
    assert_eq!(large_values_of(&mut copy), (vec![1, 3, 4], vec![1]));

    let (mut copy, mut target) = (copy.restarted(), outdated_replica());
    copy.told(super::activate(&[]));
    send(&mut copy, &mut target, &head("o"));
    assert_eq!(large_values_of(&mut target), (vec![1, 2, 3, 4], vec![]));
}

/// The primary's old value has the CRC32Cs of the one that its source has lost.
#[test]
fn a_primary_asks_another_whole_copy_before_it_waits_for_trust_in_checksums() {
    let mut w = World::with_acting(&[0, 1, 2]);
    let (o, value) = (super::entry(2, 1).object(), Bytes::from(vec![1; 2 * VALUE_BYTES_MAX]));
    let checksums = value.chunks(4096).map(|block| types::hash::crc32c(!0, block)).collect();
    let lost = LostValue { kind: 1, name: "_a".into(), len: value.len() as u32, checksums };
    let set = TxnOp::SetXattr { o: o.clone().into(), name: "_a".into(), value };
    w.shard.submit_raw(vec![set].into());
    w.settle();

    let (last, tail) = (super::entry(2, 1), Default::default());
    let (state, last_started, past) = (CopyState::Complete, Epoch(2), Default::default());
    let info = CopyInfo { state, last_started, head: last.version, tail, past, doubt: None };
    let chunk = Box::new(Chunk { first: true, lost_values: vec![lost], ..Chunk::default() });
    let (mut sent, mut asked) = (VecDeque::from(std::mem::take(&mut w.sent)), Vec::new());
    while let Some((to, body)) = sent.pop_front() {
        let reply = match body {
            Body::Query => Body::info(Some(info.clone().into())),
            Body::GetLog | Body::GetLogAndExecuted => Body::Log {
                info: info.clone().into(),
                entries: vec![last.bytes().clone()],
                dirty: Vec::new(),
                executed: Default::default(),
            },
            Body::Pull { object, .. } => {
                asked.push(to);
                Body::Push { object, seq: 1 << 16, chunk: chunk.clone() }
            }
            _ => continue,
        };
        sent.extend(w.told_by(to, Epoch(3), reply));
    }

    asked.sort_unstable();
    assert_eq!(asked, [OsdId(1), OsdId(2)], "{:?}", w.alarms);
    assert!(w.alarms.iter().any(|alarm| alarm.contains("osd_recovery_trust_checksums")));
}
