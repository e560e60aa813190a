//! A primary whose device has lost a block, and a replica that has it.

use super::{NOW, PRIMARY as REPLICA, World};
use bytes::Bytes;
use messenger::messages::op::Op;
use messenger::messages::peer::{Body, Chunk, RepAck};
use std::time::Duration;
use types::HObject;
use types::time::Now;

const BYTES: usize = 20_000;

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

    fn chunk(&mut self, seq: u32, chunk: Chunk) -> Vec<(types::OsdId, Body)> {
        let object = HObject::head(super::PG.pool, "", "", "x");
        self.told(Body::Push { object, seq, chunk })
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
    let absent = Chunk { first: true, last: true, absent: true, ..Chunk::default() };
    w.chunk(1 << 16, absent);
    let older = Chunk { first: true, last: true, ..Chunk::default() };
    w.chunk(2 << 16, older);
    assert_eq!(w.output(2), None, "members that disagree replace nothing");
    for seconds in [3, 6, 9] {
        let (mut out, view) = (Vec::new(), w.view.clone());
        let now = Now { mono: NOW.mono + Duration::from_secs(seconds), ..NOW };
        w.shard.on_tick(now, &view, &mut out);
        w.take(out);
        w.settle();
    }
    assert_eq!((w.pulls(), w.results().pop()), (1, Some((2, -5))));
    assert!(!w.shard.shared.pgs[&super::PG].is_being_copied());
    w.send(3, "x", Op::read(16384, 10));
    w.settle();
    assert_eq!(w.output(3), Some((0, Bytes::from_static(&[7; 10]))), "{:?}", w.alarms);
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
