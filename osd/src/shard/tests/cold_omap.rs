//! Requests on an omap that is twenty times as large as the cache.

use super::*;

const CACHE_BYTES: usize = 128 << 10;
const KEYS: u64 = 20_000;

fn key(n: u64) -> Bytes {
    format!("{n:08}").into()
}

fn pairs(keys: impl Iterator<Item = u64>) -> Vec<(Bytes, Bytes)> {
    keys.map(|n| (key(n), vec![7; 100].into())).collect()
}

pub(super) fn remove_range(first: u64, last: u64) -> Op {
    let mut input = Vec::new();
    [first, last].into_iter().for_each(|n| types::enc::put_blob(&mut input, &key(n)));
    Op { input: input.into(), ..Op::new(messenger::messages::op::OpCode::OMAP_RM_KEY_RANGE) }
}

fn cold_primary() -> World {
    let mut w = World::new();
    w.shard.store_mut().set_cache_bytes(CACHE_BYTES);
    for first in (0..KEYS).step_by(1000) {
        w.send(first + 100, "x", Op::omap_set_vals(&pairs(first..first + 1000)));
        w.settle();
    }
    w.replies.clear();
    w
}

#[test]
fn a_write_that_waits_for_an_omap_delays_no_other_object() {
    let sparse = || (0..KEYS).step_by(40);
    let removed: Vec<Bytes> = sparse().map(key).collect();
    let cases = [
        (0, remove_range(0, KEYS)),
        (0, Op::omap_set_vals(&pairs(sparse()))),
        (0, Op::omap_rm_keys(&removed)),
        (5, Op::write_full("makes a clone".into())),
    ];
    for (seq, op) in cases {
        let mut w = cold_primary();
        w.snap_context = SnapContext { seq, snaps: Vec::from_iter((seq > 0).then_some(seq)) };
        w.send(1, "x", op);
        (0..100).for_each(|_| assert!(w.step()));
        w.send(2, "other", Op::write_full("data".into()));
        let before = w.shard.store().counters().page_reads;
        while w.replies.is_empty() && w.step() {}
        assert_eq!(w.results(), [(2, 0)]);
        assert!(w.shard.store().counters().page_reads - before < 250);
        w.settle();
        assert_eq!(w.results(), [(2, 0), (1, 0)]);
    }
}

#[test]
fn reads_of_many_keys_are_linear_and_end_although_they_exceed_the_cache() {
    let mut w = cold_primary();
    for count in [50, 500] {
        let keys = |first: u64| Vec::from_iter((0..count).map(|n| key(first + n * 19)));
        let ops = [0, KEYS / 2].map(|first| Op::omap_get_vals_by_keys(&keys(first)));
        let before = w.shard.store().page_lookups();
        w.send_ops(7, count, "x", ops.into());
        w.settle();
        assert_eq!(w.results().pop(), Some((count, 0)));
        let lookups = w.shard.store().page_lookups() - before;
        assert!(lookups < 400 * count, "{count} keys: {lookups} lookups");
    }
}

#[test]
fn a_replica_holds_the_messages_of_a_pg_while_it_fetches_an_omap() {
    let mut w = World::with_acting(&[1, 0]);
    w.shard.store_mut().set_cache_bytes(CACHE_BYTES);
    w.told(activate(&[]));
    let rep_op = |version, change| {
        let entry = entry(3, version).bytes().clone();
        Body::RepOp(RepOp {
            session: None,
            tail_replies: false,
            entry,
            changes: vec![change],
            complete: 0,
        })
    };
    for n in 0..20 {
        w.told(rep_op(n + 1, Change::OmapSet { pairs: pairs(n * 1000..(n + 1) * 1000) }));
    }
    let range = Change::OmapRemoveRange { first: key(0), last: key(KEYS) };
    for body in [rep_op(21, range), rep_op(22, Change::OmapSet { pairs: pairs(0..1) })] {
        let message = PeerMessage { pg: PG, epoch: Epoch(3), body };
        w.with(NOW, |parts, cx| parts.on_peer(cx, PRIMARY, message));
    }
    (0..100).for_each(|_| assert!(w.step()));
    let other = TxnOp::Touch { o: HObject::head(PoolId(2), "", "", "of another PG").into() };
    w.shard.shared.store.submit_all([other]);
    while !w.shard.shared.store.is_quiet() && w.step() {}
    assert_eq!(w.shard.shared.pgs[&PG].log().head().version, 20);
    w.settle();
    assert_eq!(w.shard.shared.pgs[&PG].log().head().version, 22);
    let stat = w.shard.store().stat(&HObject::head(PG.pool, "", "", "x"));
    assert_eq!(stat.unwrap().unwrap().omap_count, 1);
}

#[test]
fn a_pg_is_loaded_although_its_spares_exceed_the_cache() {
    let mut w = cold_primary();
    let objects =
        Vec::from_iter((0..1000).map(|n| HObject::head(PG.pool, "", "", &format!("{n:0200}"))));
    for object in &objects {
        let mut key = crate::pg::DIRTY_PREFIX.to_vec();
        types::Encode::encode(object, &mut key);
        let spared = vec![(key.into(), Bytes::from_static(&[2]))];
        w.shard.shared.store.submit_all([
            TxnOp::Touch { o: crate::pg::spare_of(object).into() },
            TxnOp::OmapSet { o: crate::pg::meta_object(PG).into(), pairs: spared },
        ]);
        w.settle();
    }
    let mut w = World::start(w.disk, w.superblock, w.view, 0);
    w.shard.store_mut().set_cache_bytes(CACHE_BYTES);
    let steps = (0..10_000).take_while(|_| w.step()).count();
    assert!(steps < 1000, "{steps} steps");
    let local = &w.shard.shared.pgs[&PG].local;
    assert!(objects.iter().all(|object| local.dirt(object) == Some(crate::pg::Dirt::Spared)));
}
