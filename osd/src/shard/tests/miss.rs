//! The shard over a store whose metadata are not in memory.

use super::*;
use crate::pg::PgState;
use messenger::messages::op::cmp_op;
use messenger::messages::peer::Chunk;

/// Every access misses once, or by chance.
const RATES: [u32; 3] = [1, 2, 5];

fn pairs(keys: std::ops::Range<u8>) -> Vec<(Bytes, Bytes)> {
    keys.map(|k| (Bytes::from(vec![k]), Bytes::from(vec![k; 3]))).collect()
}

fn names(count: u64) -> Vec<String> {
    (0..count).map(|n| format!("object{n}")).collect()
}

/// What clients do, much of it at once; the answers.
fn clients(w: &mut World) -> Vec<(u64, i32, Vec<Bytes>)> {
    let text = |t: &'static str| Bytes::from_static(t.as_bytes());
    let mut tid = 0;
    let mut send = |w: &mut World, name: &str, ops: Vec<Op>| {
        tid += 1;
        w.send_ops(7, tid, name, ops);
    };
    for name in names(6) {
        send(w, &name, vec![Op::append(text("one ")), Op::set_xattr(b"x", b"1")]);
        send(w, &name, vec![Op::omap_set_vals(&pairs(1..40)), Op::omap_set_header("head".into())]);
        send(w, &name, vec![Op::append(text("two"))]);
        send(w, &name, vec![Op::read(0, 0), Op::get_xattrs(), Op::omap_get_keys(b"", 30)]);
        send(w, &name, vec![Op::cmpext(4, text("two")), Op::append(text(" three"))]);
        send(w, &name, vec![Op::cmp_xattr(b"x", cmp_op::EQ, cmp_op::MODE_STRING, b"2")]);
    }
    w.settle();
    for name in names(7) {
        send(w, &name, vec![Op::omap_get_vals_by_keys(&[vec![3].into(), vec![99].into()])]);
        send(w, &name, vec![Op::omap_rm_keys(&[vec![3].into()]), Op::omap_get_header()]);
        send(w, &name, vec![Op::omap_get_vals(&[2], b"", 2), Op::stat(), Op::read(4, 3)]);
    }
    send(w, "object1", vec![Op::delete()]);
    send(w, "object1", vec![Op::stat()]);
    w.settle();
    send(w, "", vec![Op::pgnls(100, 3, &HObject::min())]);
    w.settle();
    let mut answers: Vec<_> = w.replies.iter().collect();
    answers.sort_by_key(|(tid, _)| *tid);
    let outputs = |r: &OsdOpReply| r.outcomes.iter().map(|o| o.output.to_bytes()).collect();
    answers.into_iter().map(|(tid, r)| (*tid, r.result, outputs(r))).collect()
}

#[test]
fn clients_get_the_same_answers() {
    let expected = clients(&mut World::new());
    let listing = &expected.last().expect("the listing is the last").2[0];
    assert!(listing.len() > 5 * 15, "five objects are listed");
    for rate in RATES {
        let mut w = World::missing(&[0], rate);
        assert_eq!(clients(&mut w), expected, "1 in {rate}");
        assert!(
            w.shard.parts.requests.executing().count() == 0
                && w.shard.shared.pgs[&PG].waiting().count() == 0
        );
    }
}

#[test]
fn a_client_s_operation_stays_behind_its_copy() {
    for rate in RATES {
        let mut w = World::missing(&[0], rate);
        w.send(1, "a", Op::write_full(Bytes::from_static(b"aaa")));
        w.settle();
        // While the copy waits for metadata, the read is queued behind it.
        w.copy(2, "a", "b");
        w.send(3, "b", Op::read(0, 0));
        w.settle();
        assert_eq!(w.results(), [(1, 0)], "1 in {rate}");
        w.answer_fetch();
        assert_eq!(w.results(), [(1, 0), (2, 0), (3, 0)]);
        assert_eq!(w.replies[2].1.outcomes[0].output.to_bytes(), &b"aaa"[..]);
    }
}

/// The metadata of object `a` are out of memory, and the device refuses all reads.
fn with_refused_metadata() -> World {
    let mut w = World::missing(&[0], 1);
    w.send(1, "a", Op::write_full(Bytes::from_static(b"aaa")));
    w.settle();
    // Enough accesses for the object to be out of memory.
    for n in 0..300 {
        let _ = w.shard.shared.store.exists(&HObject::head(PG.pool, "", "", &format!("other{n}")));
    }
    w.replies.clear();
    w.reads_fail = true;
    w
}

#[test]
fn a_listing_waits_for_a_read_error_to_pass() {
    let mut w = with_refused_metadata();
    w.send(2, "", Op::pgnls(10, 3, &HObject::min()));
    w.settle();
    (0..4).for_each(|_| w.pass_tick());
    assert_eq!(w.results(), []);

    w.reads_fail = false;
    (0..4 * 4).for_each(|_| w.pass_tick());
    assert_eq!(w.results(), [(2, 1)]);
}

#[test]
fn metadata_that_cannot_be_read_are_the_operation_s_error() {
    let mut w = with_refused_metadata();
    w.send(2, "a", Op::stat());
    w.send(3, "a", Op::append(Bytes::from_static(b"b")));
    w.send(4, "", Op::pgnls(10, 3, &HObject::min()));
    (0..4 * 32).for_each(|_| w.pass_tick());
    let mut results = w.results();
    results.sort();
    assert_eq!(results, [(2, -5), (3, -5), (4, -5)]);
    w.reads_fail = false;
    w.send(5, "a", Op::read(0, 0));
    w.settle();
    let (_, reply) = w.replies.last().unwrap();
    assert_eq!(
        reply.outcomes[0].output.to_bytes(),
        &b"aaa"[..],
        "nothing was executed, or stays held"
    );
}

/// The shard once more on the same device.
fn restarted(w: World, rate: u32) -> World {
    World::start(w.disk, w.superblock, w.view, rate)
}

#[test]
fn pgs_are_loaded_before_the_shard_counts_as_mounted() {
    let mut w = World::new();
    for tid in 1..60 {
        w.send(tid, "a", Op::append(Bytes::from_static(b"x")));
    }
    let map = TxnOp::OmapSet {
        o: Rc::new(osd_object()),
        pairs: vec![(Bytes::from_static(MAP_KEY), Bytes::from_static(b"map"))],
    };
    w.shard.submit_raw(vec![map].into());
    w.settle();
    let log = w.shard.shared.pgs[&PG].log().head();
    assert_eq!(log.version, 59);
    for rate in RATES {
        let mut again = restarted(w, rate);
        again.settle();
        assert!(again.shard.is_mounted());
        assert_eq!(again.shard.take_stored_map().as_deref(), Some(&b"map"[..]));
        let slot = &again.shard.shared.pgs[&PG];
        assert_eq!((slot.log().head(), slot.log().len()), (log, 59));
        assert!(!slot.is_active());
        again.map();
        assert!(again.shard.shared.pgs[&PG].is_active());
        again.send(100, "a", Op::stat());
        again.settle();
        assert_eq!(again.results(), [(100, 0)]);
        w = again;
    }
}

/// The same store after a restart, on a device that stops to read when the PG is to be loaded.
fn with_an_unreadable_pg(w: World) -> World {
    let mut w = restarted(w, 1);
    // The mount's own reads succeed; the first that fetches metadata is the first failure.
    while !w.shard.parts.loader.is_loading() {
        assert!(w.one(), "the mount ends");
    }
    assert!(!w.shard.is_mounted());
    w.reads_fail = true;
    w.settle();
    assert!(w.shard.is_mounted(), "other PGs are served");
    w
}

#[test]
fn a_pg_that_cannot_be_read_now_is_loaded_later_and_not_made_anew() {
    let mut w = World::new();
    w.send(1, "a", Op::append(Bytes::from_static(b"x")));
    w.settle();
    let mut w = with_an_unreadable_pg(w);
    assert_eq!(w.alarms.len(), 2, "{:?}", w.alarms);
    w.map();
    assert!(w.shard.shared.pgs.is_empty());
    assert_eq!(w.told(Body::Query), [], "no OSD is told that there is no copy");
    for fails in [true, true, false] {
        w.reads_fail = fails;
        w.tick();
        w.settle();
        assert_eq!(w.shard.shared.pgs.is_empty(), fails);
    }
    assert_eq!(w.alarms.len(), 2, "it is said once: {:?}", w.alarms);
    let slot = &w.shard.shared.pgs[&PG];
    assert_eq!(slot.log().head().version, 1);
    assert_ne!(slot.state(), PgState::Replica, "it has heard of the map");
}

#[test]
fn what_clients_ask_of_a_pg_waits_until_it_is_loaded() {
    let mut w = World::new();
    w.send(1, "a", Op::append(Bytes::from_static(b"x")));
    w.settle();
    let mut w = with_an_unreadable_pg(w);
    w.map();
    w.send(2, "a", Op::append(Bytes::from_static(b"y")));
    w.send(3, "a", Op::read(0, 0));
    w.settle();
    // Another map may name another primary.
    w.map();
    assert_eq!(w.dropped, [2, 3]);
    w.send(4, "a", Op::append(Bytes::from_static(b"z")));
    w.send(5, "a", Op::read(0, 0));
    w.reads_fail = false;
    w.tick();
    w.settle();
    assert_eq!((w.results(), w.dropped.len()), (vec![(4, 0), (5, 0)], 2));
    assert_eq!(w.replies[1].1.outcomes[0].output.to_bytes(), &b"xz"[..]);

    let mut w = with_an_unreadable_pg(w);
    Rc::make_mut(&mut w.view.map).pg_temp.insert(PG, vec![1]);
    w.map();
    w.send(6, "a", Op::read(0, 0));
    assert_eq!(w.dropped, [6], "a client with our map asks another OSD");
}

#[test]
fn a_count_is_right_whatever_is_written_meanwhile() {
    for rate in RATES {
        let mut w = World::missing(&[0], rate);
        let view = w.view.clone();
        for (tid, name) in names(40).iter().enumerate() {
            w.send(tid as u64, name, Op::write_full(Bytes::from_static(b"12345")));
            w.settle();
        }
        w.shard.shared.pgs.get_mut(&PG).unwrap().inventory.forget();
        w.with(NOW, |parts, cx| parts.start_chores(cx));
        w.step();
        for (tid, name) in names(80).iter().enumerate().skip(20) {
            let op = if tid < 30 { Op::delete() } else { Op::append(Bytes::from_static(b"12")) };
            w.send(1000 + tid as u64, name, op);
            // Some of what is under way, so that the writes fall between the count's steps.
            let mut out = Vec::new();
            w.shard.end_of_turn(NOW, Some(&view), &mut out);
            w.take(out);
            for _ in 0..4 {
                w.one();
            }
        }
        w.settle();
        let counted = w.shard.shared.pgs[&PG].inventory.exact().expect("the count has ended");
        assert_eq!(
            (counted.objects, counted.data_bytes),
            (70, 20 * 5 + 10 * 7 + 40 * 2),
            "1 in {rate}"
        );
    }
}

/// Sends `object` to osd.1 and returns the chunks.
fn transfer(w: &mut World, name: &str) -> Vec<Chunk> {
    let object = HObject::head(PG.pool, "", "", name);
    let (mut sent, mut chunks) = (w.start_push(OsdId(1), object), Vec::new());
    loop {
        let [(OsdId(1), Body::Push { object, seq, chunk })] = &sent[..] else {
            panic!("one chunk at a time: {sent:?}")
        };
        chunks.push(Chunk::clone(chunk));
        let is_last = chunk.last;
        sent = w.told(Body::PushAck { object: object.clone(), seq: *seq, begun: false });
        if is_last {
            return chunks;
        }
    }
}

#[test]
fn an_object_is_copied_to_a_member_whole() {
    let make = |w: &mut World| {
        w.send(1, "a", Op::write_full(vec![3; 3 << 20].into()));
        w.send(2, "a", Op::set_xattr(b"x", b"1"));
        w.send(3, "a", Op::omap_set_header("head".into()));
        let many = (0..2500u32).map(|k| (k.to_be_bytes().to_vec().into(), Bytes::new()));
        w.send(4, "a", Op::omap_set_vals(&many.collect::<Vec<_>>()));
        w.settle();
        ["a", "missing"].map(|name| transfer(w, name))
    };
    let expected = make(&mut World::new());
    assert_eq!([expected[0].len(), expected[1].len()], [1 + 3 + 3, 1]);
    for rate in RATES {
        assert_eq!(make(&mut World::missing(&[0], rate)), expected, "1 in {rate}");
    }
}

#[test]
fn a_pg_is_listed_and_wiped() {
    for rate in RATES {
        let mut w = World::missing(&[0], rate);
        for (tid, name) in names(100).iter().enumerate() {
            w.send(tid as u64, name, Op::create(false));
            w.settle();
        }
        let (view, mut listed) = (w.view.clone(), Vec::new());
        let mut after = meta_object(PG);
        loop {
            let mut out = Vec::new();
            w.shard.with(NOW, &view, &mut out, |_, cx| {
                cx.with_pg(PG, |cx| crate::recovery::scan::list(cx, after, Some(OsdId(1))))
            });
            w.take(out);
            w.settle();
            let sent = std::mem::take(&mut w.sent);
            let [(OsdId(1), Body::Listed { objects, done, .. })] = &sent[..] else {
                panic!("{sent:?}")
            };
            listed.extend(objects.iter().cloned());
            if *done {
                break;
            }
            after = listed.last().unwrap().clone();
        }
        assert_eq!(listed.len(), 100);
        assert!(listed.is_sorted());
        let mut out = Vec::new();
        let map = Rc::make_mut(&mut w.view.map);
        map.epoch = map.epoch.next();
        map.pools.remove(&PG.pool);
        w.shard.on_map(NOW, &w.view, false, &[], &[], &mut out);
        w.take(out);
        w.settle();
        assert_eq!(w.shard.shared.store.statfs().objects, 0);
    }
}

#[test]
fn a_new_interval_drops_what_waits_for_metadata() {
    let mut w = World::missing(&[0], 1);
    w.send(1, "a", Op::append(Bytes::from_static(b"x")));
    // The first audit has listed the PG from its beginning, so that listing would not miss.
    w.send(2, "", Op::pgnls(10, 3, &HObject::head(PG.pool, "", "", "b")));
    assert_eq!(w.shard.parts.requests.executing().count(), 2);
    let mut out = Vec::new();
    w.shard.with(NOW, &w.view, &mut out, |parts, cx| cx.with_pg(PG, |cx| parts.end_interval(cx)));
    w.take(out);
    w.dropped.sort();
    assert_eq!(w.dropped, [1, 2]);
    w.settle();
    assert_eq!(w.results(), []);
    assert!(!w.shard.shared.store.has_reads());
}
