//! A member that is given copies while its store has little room, or is slow.

use super::*;
use super::{NOW, PG, PRIMARY, World};
use crate::ops::info::ObjectInfo;
use bytes::Bytes;
use messenger::messages::peer::PeerMessage;
use types::{HObject, OsdId};

const MIB: usize = 1 << 20;

fn named(name: &str) -> HObject {
    HObject::head(PG.pool, "", "", name)
}

fn write(name: &str, bytes: usize) -> Transaction {
    let data = Bytes::from(vec![7; bytes]);
    Transaction::from(vec![TxnOp::Write { o: named(name).into(), offset: 0, data }])
}

fn push(seq: u64, chunk: Chunk) -> Body {
    Body::Push { object: named("new"), seq, chunk: Box::new(chunk) }
}

fn first() -> Chunk {
    Chunk { first: true, size: 64 * MIB as u64, ..Chunk::default() }
}

fn data(seq: u64) -> Chunk {
    let offset = (seq & 0xffff) * MIB as u64;
    Chunk { offset, data: Bytes::from(vec![9; MIB]), ..Chunk::default() }
}

fn ack(seq: u64) -> Vec<(OsdId, Body)> {
    vec![(PRIMARY, Body::PushAck { object: named("new"), seq, begun: false })]
}

impl World {
    fn put(&mut self, name: &str, bytes: usize) {
        self.shard.submit_raw(write(name, bytes));
        self.settle();
    }
    fn holds(&self, name: &str) -> bool {
        self.shard.shared.store.exists(&named(name)).unwrap()
    }
    fn available(&self) -> usize {
        self.shard.shared.store.statfs().available as usize
    }
    /// What the store has no room for at the moment.
    fn delay(&mut self, txn: Transaction) {
        self.shard.shared.store.delay(txn);
    }
    /// A member whose objects `new` and `old` are to be replaced.
    fn prepared() -> Self {
        let mut w = Self::with_acting(&[1, 0]);
        w.put("old", 4 * MIB);
        assert_eq!(w.prepare(), [(PRIMARY, Body::Prepared)]);
        w
    }
    /// The same for a recovery target. One in `miss_one_in` accesses to metadata misses.
    fn prepared_target(miss_one_in: u32) -> Self {
        let mut w = Self::missing(&[1, 2, 0], miss_one_in);
        w.put("old", 4 * MIB);
        w.serve_with(&[1, 2]);
        let objects = vec![named("new"), named("old")];
        w.told_as_target(Body::Prepare { wipe: false, objects, keep: false });
        let (keep, entries, executed) = Default::default();
        w.told_as_target(Body::Follow { keep, reset: true, entries, executed });
        w
    }
    fn told_as_target(&mut self, body: Body) -> Vec<(OsdId, Body)> {
        self.told_in(Epoch(4), body)
    }
    fn prepare(&mut self) -> Vec<(OsdId, Body)> {
        let objects = vec![named("new"), named("old")];
        self.told(Body::Prepare { wipe: false, objects, keep: false })
    }
}

#[test]
fn a_copy_without_room_waits_alone_and_old_contents_make_room() {
    let mut w = World::prepared_target(0);
    assert_eq!(w.told_as_target(push(1 << 16, first())), ack(1 << 16));
    let mut seq = 1 << 16 | 1;
    while w.told_as_target(push(seq, data(seq))) == ack(seq) {
        assert!(w.holds("old"), "not before it has to go");
        seq += 1;
    }
    assert!(seq & 0xffff > 20, "{seq:#x}");
    let total = w.shard.shared.store.statfs().total as usize;
    assert!(w.available() > total / 100, "{} of {total}", w.available());
    assert!(!w.holds("old"));
    w.put("other", 0);
    assert!(w.holds("other"), "other transactions go on");
    let said = w.told_as_target(push(seq, data(seq)));
    let [(PRIMARY, Body::RepAck(report)), stored] = &said[..] else { panic!("{said:?}") };
    assert!(!report.space.refuses_transfers && *stored == ack(seq)[0]);
    assert!(w.shard.is_quiet());
}

#[test]
fn a_dropped_chunk_is_taken_again_although_its_index_has_wrapped() {
    let (mut w, seq) = (World::prepared(), 2 << 16);
    w.told(push(seq - 1, first()));
    w.told(push(seq, data(seq)));
    let id = crate::context::ChunkId { pg: PG, from: PRIMARY, object: named("new"), seq };
    w.with(NOW, |parts, cx| cx.with_pg(PG, |cx| parts.receiver.on_chunk_dropped(cx, id)));
    assert_eq!(w.told(push(seq, data(seq))).last(), ack(seq).last());
}

#[test]
fn old_contents_make_room_when_their_metadata_have_been_fetched() {
    for rate in [1, 2, 5] {
        let mut w = World::prepared_target(rate);
        assert_eq!(w.told_as_target(push(1 << 16, first())), ack(1 << 16));
        let mut seq = 1 << 16 | 1;
        while w.told_as_target(push(seq, data(seq))) == ack(seq) {
            seq += 1;
        }
        assert!(seq & 0xffff > 20, "{seq:#x}");
        assert_eq!(w.told_as_target(push(seq, data(seq))).last(), ack(seq).last(), "1 in {rate}");
    }
}

#[test]
fn the_search_for_old_contents_is_short_and_continues_where_it_has_ended() {
    let mut w = World::with_acting(&[1, 0]);
    let mut objects: Vec<HObject> = (0..2500).map(|n| named(&n.to_string())).collect();
    objects.sort();
    let last = objects[2499].name.clone();
    w.put(&last, 4096);
    w.told(Body::Prepare { wipe: false, objects, keep: false });
    for stays in [true, true, false] {
        w.with(NOW, |parts, cx| cx.with_pg(PG, |cx| parts.receiver.free_old(cx, None)));
        assert_eq!(w.holds(&last), stays);
    }
}

#[test]
fn a_chunk_in_line_gives_way_when_the_store_is_full_at_its_turn() {
    let mut w = World::prepared();
    assert_eq!(w.told(push(1 << 16, first())), ack(1 << 16));
    let total = w.shard.shared.store.statfs().total as usize;
    while w.available() > total / 60 + 4 * MIB {
        w.put(&format!("f{}", w.available()), MIB);
    }
    w.delay(write("large", w.available() - total / 60 - MIB / 2));
    let seq = 1 << 16 | 1;
    let said = w.told(push(seq, data(seq)));
    assert!(matches!(&said[..], [(_, Body::RepAck(ack))] if ack.space.refuses_transfers));
    assert!(w.shard.is_quiet() && w.holds("large"));
    w.shard.submit_raw(vec![TxnOp::Remove { o: named("large").into() }].into());
    w.settle();
    assert_eq!(w.told(push(seq, data(seq))).last(), ack(seq).last());
}

#[test]
fn a_chunk_is_acknowledged_when_it_is_durable_however_often_it_comes() {
    let mut w = World::prepared();
    let (mut out, view) = (Vec::new(), w.view.clone());
    for _ in 0..2 {
        let message = PeerMessage { pg: PG, epoch: Epoch(3), body: push(1 << 16, first()) };
        w.shard.on_peer(NOW, &view, PRIMARY, message, &mut out);
    }
    w.take(out);
    assert_eq!(w.sent, []);
    w.settle();
    assert_eq!(std::mem::take(&mut w.sent), ack(1 << 16));
    assert_eq!(w.told(push(1 << 16, first())), ack(1 << 16), "the answer may have been lost");
}

#[test]
fn objects_are_listed_when_nothing_is_delayed() {
    let list = || Body::List { after: crate::pg::meta_object(PG) };
    let mut w = World::prepared();
    w.delay(write("late", 1));
    assert_eq!(w.told(list()), []);
    let answer = w.told(list());
    let [(PRIMARY, Body::Listed { objects, done: true, .. })] = &answer[..] else {
        panic!("{answer:?}")
    };
    assert!(objects.contains(&named("late")), "{objects:?}");

    // The primary lists its own, and does so again on its timer.
    let mut w = World::with_acting(&[0, 1]);
    w.sent.clear();
    let asked = w.told(Body::info(None));
    assert_eq!(asked, [(PRIMARY, Body::Prepare { wipe: true, objects: vec![], keep: false })]);
    w.delay(write("late", 1));
    assert_eq!(w.told(Body::Prepared), []);
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_tick(NOW, &view, &mut out);
    w.take(out);
    let [(PRIMARY, Body::Push { object, .. })] = &w.sent[..] else { panic!("{:?}", w.sent) };
    assert_eq!(object, &named("late"));
}

#[test]
fn a_wipe_finds_what_was_delayed() {
    let mut w = World::with_acting(&[1, 0]);
    w.delay(write("late", 1));
    let body = Body::Prepare { wipe: true, objects: vec![], keep: false };
    assert_eq!(w.told(body), [(PRIMARY, Body::Prepared)]);
    assert!(!w.holds("late"));
}

#[test]
fn a_joiner_forgets_whole_objects_and_still_knows_their_chunks() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(Body::Prepare { wipe: true, objects: vec![], keep: true });
    w.told(Body::Follow {
        keep: Default::default(),
        reset: true,
        entries: vec![],
        executed: Default::default(),
    });
    let xattrs = vec![(Bytes::from_static(INFO_XATTR), ObjectInfo::default().to_xattr())];
    let (begin, end) = (1 << 16, 1 << 16 | 1);
    let (first, last) = (Chunk { xattrs, ..first() }, Chunk { last: true, ..data(end) });
    assert_eq!(w.told(push(begin, first.clone())), ack(begin));
    assert_eq!(w.told(push(end, last.clone())), ack(end));
    assert!(w.shard.parts.receiver.is_idle());
    assert_eq!(w.told(push(end, last)), ack(end));
    assert_eq!(
        w.told(push(begin, first)),
        [(PRIMARY, Body::Have { object: named("new"), seq: begin })]
    );
    assert_eq!(w.shard.shared.store.statfs().data, MIB as u64);
}

/// Returns the share of the device, in percent, at which it refuses chunks, and what it says then.
fn refuses_at(mut w: World) -> (u64, Vec<(OsdId, Body)>) {
    w.told(push(1 << 16, Chunk { size: 1 << 30, ..first() }));
    for seq in 1 << 16 | 1.. {
        let said = w.told(push(seq, Chunk { data: Bytes::from(vec![9; MIB / 4]), ..data(seq) }));
        if !said.contains(&ack(seq)[0]) {
            let usage = w.shard.shared.store.device_usage();
            return (100 - usage.available * 100 / usage.capacity, said);
        }
    }
    unreachable!("the device is finite")
}

#[test]
fn backfill_stops_at_the_backfillfull_ratio_and_recovery_below_the_full_ratio() {
    for (wipe, ratio) in [(true, 90), (false, 95)] {
        let mut w = World::with_acting(&[1, 0]);
        w.told(Body::Prepare { wipe, objects: vec![named("new")], keep: true });
        w.told(Body::Follow {
            keep: Default::default(),
            reset: true,
            entries: vec![],
            executed: Default::default(),
        });
        let (percent, said) = refuses_at(w);
        assert!((ratio - 1..=ratio).contains(&percent), "{percent}% for a ratio of {ratio}%");
        let [(PRIMARY, Body::RepAck(ack))] = &said[..] else { panic!("{said:?}") };
        assert!(ack.space.refuses_transfers && !ack.space.is_full);
    }
}

/// The first chunk of a backfill is lost, and a write to its object arrives all the same.
#[test]
fn a_version_from_during_the_backfill_does_not_spare_an_object_its_copy() {
    let mut w = World::with_acting(&[1, 0]);
    let epoch = w.shard.shared.pgs[&PG].since().0;
    w.told(Body::Prepare { wipe: true, objects: Vec::new(), keep: true });
    for (name, epoch, is_spared) in [("before", epoch - 1, true), ("during", epoch, false)] {
        let version = types::EVersion { epoch, version: 1 };
        let value = ObjectInfo { version, ..ObjectInfo::default() }.to_xattr();
        let xattrs = vec![(Bytes::from_static(INFO_XATTR), value)];
        let (name_of_info, value) = xattrs[0].clone();
        w.shard.submit_raw(
            vec![TxnOp::SetXattr { o: named(name).into(), name: name_of_info, value }].into(),
        );
        w.settle();
        let said = w.told(Body::Push {
            object: named(name),
            seq: 1 << 16,
            chunk: Box::new(Chunk { xattrs, ..first() }),
        });
        assert_eq!(
            matches!(said[..], [(PRIMARY, Body::Have { .. })]),
            is_spared,
            "{name}: {said:?}"
        );
    }
}

#[test]
fn a_target_acknowledges_nothing_for_a_transaction_of_an_earlier_interval() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(Body::Prepare { wipe: true, objects: vec![], keep: true });
    let (keep, executed) = Default::default();
    w.told(Body::Follow { keep, reset: true, entries: vec![], executed });
    let current = w.shard.shared.pgs[&PG].since();
    let acks = [Epoch(current.0 - 1), current].map(|since| {
        let durable = PgInput::Durable(crate::pg::Token::Entry { version: 0, since });
        w.sent.clear();
        w.with(NOW, |_, cx| cx.with_pg(PG, |cx| cx.input(durable)));
        w.settle();
        w.sent.len()
    });
    assert_eq!(acks, [0, 1]);
}
