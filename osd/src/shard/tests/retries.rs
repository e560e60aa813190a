//! Work that starts again gets further each time.

use super::sharing::{member, send};
use super::*;

/// These are more than one step of the trimmer lists.
const CLONES: u64 = 32;

fn head() -> HObject {
    HObject::head(PG.pool, "", "", "x")
}

/// Each clone of `x` has a page of its own, and the cache holds few of them.
fn with_uncached_clones() -> World {
    let mut w = World::new();
    w.send(100, "x", Op::set_xattr(b"a", &[1; 50_000]));
    for snap in 1..=CLONES {
        w.snap_context = SnapContext { seq: snap, snaps: (1..=snap).rev().collect() };
        w.send(snap, "x", Op::write(0, "data".into()));
        w.settle();
    }
    let mut w = w.restarted_cold();
    w.shard.store_mut().set_cache_bytes(0);
    w
}

#[test]
fn a_trim_ends_although_its_clones_exceed_the_cache() {
    let mut w = with_uncached_clones();
    w.change_queue(|queue| (1..=CLONES).step_by(2).for_each(|snap| queue.insert(snap, 1)));
    assert_eq!(w.clone_count() as u64, CLONES / 2);
}

#[test]
fn a_push_ends_although_its_clones_exceed_the_cache() {
    let (mut source, mut target) = (with_uncached_clones(), member(&[head()], 0));
    assert_eq!(send(&mut source, &mut target, &head()), 4);
    let is_cached = |snap: &u64| {
        source.shard.store().exists(&HObject { snap: SnapId(*snap), ..head() }).is_ok()
    };
    assert!((1..=CLONES).filter(is_cached).count() < 8, "no page stays held");
}

/// Each write arrives while the push's read of that block is in flight.
#[test]
fn a_push_ends_although_a_write_overtakes_each_read() {
    let mut w = World::new();
    w.send(1, "x", Op::write_full(vec![1; 64 << 10].into()));
    w.settle();
    let mut w = w.restarted_cold();
    let Some((_, Body::Push { object, seq, .. })) = w.start_push(PRIMARY, head()).pop() else {
        panic!("the first chunk is sent");
    };

    let body = Body::PushAck { object, seq, begun: false };
    let message = PeerMessage { pg: PG, epoch: w.view.map.epoch, body };
    w.with(w.now, |parts, cx| parts.on_peer(cx, PRIMARY, message));
    let is_read = |effect: &StoreEffect| matches!(effect, StoreEffect::Read { .. });
    let mut writes = 0;
    while w.sent.is_empty() {
        assert!(writes < 10, "the push reads without end");
        if w.due.iter().any(is_read) {
            writes += 1;
            w.send(1 + writes, "x", Op::write(0, vec![2; 4096].into()));
        }
        while w.due.iter().any(is_read) && w.due.front().is_some_and(|first| !is_read(first)) {
            w.one();
        }
        assert!(w.step() || !w.sent.is_empty(), "the push waits");
    }

    let [(_, Body::Push { chunk, .. })] = &w.sent[..] else { panic!("{:?}", w.sent) };
    assert!(chunk.data[..4096] == [2; 4096] && chunk.last);
    w.settle();
    assert_eq!(w.results(), Vec::from_iter((2..2 + writes).map(|tid| (tid, 0))));
}

/// The value of the empty key of `x` fills a chunk of a push and of a copy. The next possible key follows it.
fn with_empty_key() -> World {
    let mut w = World::new();
    let pairs = [("".into(), vec![1; 8 << 20].into()), ("\0".into(), vec![2; 2 << 20].into())];
    w.send(1, "x", Op::omap_set_vals(&pairs));
    w.settle();
    w
}

#[test]
fn a_push_continues_after_the_empty_key() {
    let (mut w, mut keys) = (with_empty_key(), Vec::new());
    let mut sent = w.start_push(PRIMARY, head());
    while let Some((_, Body::Push { object, seq, chunk })) = sent.pop()
        && keys.len() < 3
    {
        keys.extend(chunk.omap.into_iter().map(|(key, _)| key));
        sent = w.told(Body::PushAck { object, seq, begun: false });
    }
    assert_eq!(keys, ["", "\0"]);
}

#[test]
fn a_copy_continues_after_the_empty_key() {
    let mut w = with_empty_key();
    w.copy(2, "x", "y");
    while !w.fetches.is_empty() {
        w.answer_fetch();
    }
    assert_eq!(w.results(), [(1, 0), (2, 0)]);
    let copy = w.shard.store().stat(&HObject::head(PG.pool, "", "", "y"));
    assert_eq!(copy.unwrap().unwrap().omap_count, 2);
}

#[test]
fn a_deep_scrub_reads_the_key_after_the_empty_key() {
    let mut w = with_empty_key();
    w.disk.as_chunks_mut::<4096>().0.iter_mut().find(|block| **block == [2; 4096]).unwrap()[9] = 0;
    w.order(false);
    (1..10).for_each(|ms| w.go_on(ms));
    assert_eq!(w.shard.shared.pgs[&PG].record().errors(), 1);
}
