//! Copies of an object of which one block has rotted.

use super::*;
use super::{NOW, PG, PRIMARY, World, activate};
use crate::repair::BLOCK;
use bytes::Bytes;
use messenger::messages::op::Op;
use messenger::messages::peer::{Body, Remedy};
use seastore::TxnOp;
use types::HObject;

const BYTES: usize = 40_000;
const ROTTEN: u64 = 3 * BLOCK;
/// In a test with two.
const ROTTEN_TOO: u64 = 7 * BLOCK;

fn object() -> HObject {
    HObject::head(PG.pool, "", "", "x")
}

impl World {
    /// Object `x` has the number of its block in each byte, and one block rots.
    fn with_rot(self) -> Self {
        self.with_rot_at(&[ROTTEN])
    }
    fn with_rot_at(mut self, places: &[u64]) -> Self {
        let data: Bytes = (0..BYTES).map(|at| (at / 4096) as u8 + 100).collect::<Vec<_>>().into();
        let write = TxnOp::Write { o: object().into(), offset: 0, data };
        self.shard.submit_raw(vec![write].into());
        self.settle();
        for at in places {
            let byte = (at / BLOCK) as u8 + 100;
            let blocks = &mut self.disk.as_chunks_mut::<4096>().0.iter_mut();
            blocks
                .find(|block| block[..1000].iter().all(|b| *b == byte))
                .expect("it was written")[9] = 8;
        }
        self.sent.clear();
        self
    }

    fn next_chunk(&mut self, request: Body) -> Option<(OsdId, Body)> {
        let said = self.told(request);
        self.or_later_chunk(said).pop()
    }

    /// What comes for one request; every part is acknowledged.
    fn pull(&mut self) -> Vec<Body> {
        let mut all = Vec::new();
        let mut sent = self.told(Body::Pull { object: object(), base: None });
        while let Some((_, body)) = self.or_later_chunk(std::mem::take(&mut sent)).pop() {
            if let Body::Push { seq, chunk, .. } = &body
                && !chunk.last
            {
                sent = self.told(Body::PushAck { object: object(), seq: *seq, begun: false });
            }
            all.push(body);
        }
        all
    }
}

#[test]
fn where_no_member_has_a_block_the_rest_is_copied() {
    let mut w = World::with_acting(&[1, 0]).with_rot_at(&[ROTTEN, ROTTEN_TOO]);
    let (mut lost, mut data) = (Vec::new(), 0);
    for body in w.pull() {
        let Body::Push { chunk, .. } = body else { panic!("{body:?}") };
        for (at, byte) in (chunk.offset..).zip(&chunk.data) {
            assert_eq!(*byte, (at / BLOCK) as u8 + 100);
        }
        data += chunk.data.len();
        lost.extend(chunk.lost);
    }
    assert_eq!(lost, [(ROTTEN, BLOCK), (ROTTEN_TOO, BLOCK)]);
    assert_eq!(data, BYTES - 2 * BLOCK as usize);
}

#[test]
fn a_lost_block_is_unreadable_in_the_new_copy_and_nothing_else() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(Body::Prepare { wipe: false, objects: vec![object()], keep: false });
    let size = 3 * BLOCK;
    let first = Chunk { first: true, size, ..Chunk::default() };
    let of = |block: u64| Chunk {
        offset: block * BLOCK,
        data: Bytes::from(vec![7; BLOCK as usize]),
        ..Chunk::default()
    };
    let lost = Chunk { offset: BLOCK, lost: vec![(BLOCK, BLOCK)], ..Chunk::default() };
    for (seq, chunk) in (1 << 16..).zip([first, of(0), lost, Chunk { last: true, ..of(2) }]) {
        let acked = w.told(Body::Push { object: object(), seq, chunk: Box::new(chunk) });
        assert_eq!(acked, [(PRIMARY, Body::PushAck { object: object(), seq, begun: false })]);
    }
    w.told(activate(&[]));
    let mut w = w.restarted();
    let all = w.pull();
    let of_all = all.iter().filter_map(|body| match body {
        Body::Push { chunk, .. } => Some((chunk.data.len(), &chunk.lost[..])),
        _ => None,
    });
    let (data, lost): (Vec<_>, Vec<_>) = of_all.unzip();
    assert_eq!((data.iter().sum(), lost.concat()), (2 * BLOCK as usize, vec![(BLOCK, BLOCK)]));
}

/// A replica sends what it can read for a primary that cannot read some of the same object.
#[test]
fn a_damaged_replica_sends_the_rest() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    let sent = w.with_rot().pull();
    let lost = |body: &Body| match body {
        Body::Push { chunk, .. } => chunk.lost.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(sent.iter().flat_map(lost).collect::<Vec<_>>(), [(ROTTEN, BLOCK)]);
}

#[test]
fn a_replica_that_cannot_serve_a_read_asks_for_a_repair() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[]));
    w.told(rep_op(&entry(3, 1)));
    w.told(Body::Whole { complete: 1 });
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    let mut w = w.with_rot();
    w.flags = flag::BALANCE_READS;
    w.send(1, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(w.results(), [(1, -11)], "the client is sent to the primary");
    assert_eq!(Vec::from_iter(w.shard.shared.hints.suspects()), [&object()]);
}

/// The sender has lost two blocks. One has changed since the receiver's version, and the other has not.
#[test]
fn a_whole_push_leaves_an_old_block_that_the_sender_has_lost_if_it_is_the_same() {
    let mut sender = World::with_acting(&[1, 0]).with_rot_at(&[ROTTEN, ROTTEN_TOO]);
    let hole = TxnOp::Zero { o: object().into(), offset: BLOCK, len: BLOCK };
    sender.shard.submit_raw(vec![hole].into());
    sender.settle();
    let mut receiver = World::with_acting(&[1, 0]).with_rot_at(&[]);
    let older = [
        TxnOp::Write { o: object().into(), offset: ROTTEN_TOO, data: Bytes::from_static(b"old") },
        TxnOp::Write { o: object().into(), offset: 20 * BLOCK, data: Bytes::from_static(b"old") },
        TxnOp::SetXattr { o: object().into(), name: "_old".into(), value: Bytes::new() },
        TxnOp::OmapSet { o: object().into(), pairs: vec![("old".into(), Bytes::new())] },
    ];
    receiver.shard.submit_raw(older.to_vec().into());
    receiver.told(Body::Prepare { wipe: false, objects: vec![object()], keep: false });
    let mut next = Some(Body::Pull { object: object(), base: None });
    while let Some((_, push)) = next.and_then(|body| sender.next_chunk(body)) {
        next = receiver.told(push).pop().map(|(_, ack)| ack);
    }
    receiver.told(activate(&[]));

    let store = &receiver.shard.shared.store;
    let stat = store.stat(&object()).unwrap().unwrap();
    assert_eq!((stat.size, stat.omap_count), (BYTES as u64, 0));
    assert_eq!(store.xattr(&object(), b"_old"), Ok(None));
    let mut lost = Vec::new();
    for body in receiver.pull() {
        let Body::Push { chunk, .. } = body else { panic!("{body:?}") };
        for (at, byte) in (chunk.offset..).zip(&chunk.data) {
            assert_eq!(*byte, if at / BLOCK == 1 { 0 } else { (at / BLOCK) as u8 + 100 });
        }
        lost.extend(chunk.lost);
    }
    assert_eq!(lost, [(ROTTEN_TOO, BLOCK)]);
}

/// A scrub has found the two copies equal but for one block of the receiver. Then the sender loses another.
#[test]
fn a_repair_keeps_a_block_that_its_source_has_lost() {
    let replica = |rotten| {
        let mut w = World::with_acting(&[1, 0]);
        w.told(activate(&[]));
        w.with_rot_at(&[rotten])
    };
    let (mut sender, mut receiver) = (replica(ROTTEN), replica(9 * BLOCK));

    let mut next =
        receiver.told(Body::Repair { object: object(), number: 1, remedy: Remedy::Replace }).pop();
    while let Some((_, push)) = next.and_then(|(_, body)| sender.next_chunk(body)) {
        next = receiver.told(push).into_iter().find(|(_, b)| matches!(b, Body::PushAck { .. }));
    }

    let mut data = Vec::new();
    for body in receiver.pull() {
        let Body::Push { chunk, .. } = body else { panic!("{body:?}") };
        data.extend(chunk.data);
    }
    assert!(data.into_iter().eq((0..BYTES).map(|at| (at / 4096) as u8 + 100)));
}

#[test]
fn a_stray_is_kept_while_the_pg_has_a_lost_block() {
    let mut w = World::new().with_rot();
    let report = Body::info(Some(w.shard.shared.pgs[&PG].local.copy_info().into()));
    assert_eq!(w.told(report.clone()), [(PRIMARY, drop_order())]);
    w.with(NOW, |_, cx| cx.with_pg(PG, crate::scrub::records::note_lost_block));
    assert_eq!(w.told(report.clone()), []);
    let mut w = w.restarted();
    assert_eq!(w.told(report.clone()), []);
    w.shard.shared.pgs.get_mut(&PG).unwrap().set_record(Default::default());
    assert_eq!(w.told(report), [(PRIMARY, drop_order())]);
}

/// A block that ends in its own CRC. All such blocks have one checksum, which with `seed` 0 is that of zeros.
fn self_checksummed(byte: u8, seed: u32) -> Bytes {
    let body = [byte; BLOCK as usize - 4];
    [&body[..], &types::hash::crc32c(seed, &body).to_le_bytes()].concat().into()
}

/// Pushes an object whose only block, `newest`, the sender has lost. With `names_crc` the sender has it from release 0.5.0.
/// Returns the chunk that the receiver sends on.
fn push_lost_block(receiver: &mut World, newest: &Bytes, names_crc: bool) -> Chunk {
    let mut sender = with_block(Some(newest.clone()));
    sender.disk.as_chunks_mut::<4096>().0.iter_mut().find(|block| **block == **newest).unwrap()
        [9] = 8;
    receiver.shard.parts.receiver.end_interval(PG);
    receiver.told(Body::Prepare { wipe: false, objects: vec![object()], keep: false });
    let mut next = Some(Body::Pull { object: object(), base: None });
    while let Some((_, mut push)) = next.and_then(|body| sender.next_chunk(body)) {
        if let Body::Push { chunk, .. } = &mut push
            && let Some(checksum) = &mut chunk.lost_checksum
            && names_crc
        {
            *checksum = types::hash::crc32c(!0, newest);
        }
        next = receiver.told(push).pop().map(|(_, ack)| ack);
    }
    receiver.told(activate(&[]));
    let Some(Body::Push { chunk, .. }) = receiver.pull().pop() else { panic!() };
    *chunk
}

fn with_block(data: Option<Bytes>) -> World {
    let mut w = World::with_acting(&[1, 0]);
    if let Some(data) = data {
        w.shard.submit_raw(vec![TxnOp::Write { o: object().into(), offset: 0, data }].into());
    }
    w.settle();
    w
}

#[test]
fn an_equal_crc_does_not_make_a_lost_block_readable() {
    for (seed, has_old_version) in [(!0, true), (0, true), (0, false)] {
        let old = has_old_version.then(|| self_checksummed(1, seed));
        let mut receiver = with_block(old.clone());
        let chunk = push_lost_block(&mut receiver, &self_checksummed(2, seed), true);
        assert_eq!(
            (chunk.data.len(), chunk.lost),
            (0, vec![(0, BLOCK)]),
            "{seed}, {has_old_version}"
        );
        let checksum = chunk.lost_checksum.unwrap();
        let kept = receiver
            .disk
            .as_chunks::<4096>()
            .0
            .iter()
            .filter_map(|block| seastore::quarantine::candidate(block, checksum));
        assert!(kept.eq(old));
    }
}

#[test]
fn an_old_block_replaces_a_lost_one_by_its_hash_or_by_a_trusted_crc() {
    let old = self_checksummed(1, !0);
    for (byte, names_crc, trusts_checksums, is_used) in [
        (1, false, false, true),
        (2, false, false, false),
        (2, false, true, false),
        (1, true, false, false),
        (2, true, true, true),
    ] {
        let mut receiver = with_block(Some(old.clone()));
        receiver.shard.shared.settings.trusts_checksums = trusts_checksums;
        let chunk = push_lost_block(&mut receiver, &self_checksummed(byte, !0), names_crc);
        let case = format!("{byte}, {names_crc}, {trusts_checksums}");
        assert_eq!((chunk.data == old, chunk.lost.is_empty()), (is_used, is_used), "{case}");
    }
}
