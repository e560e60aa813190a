//! The request path, on a shard with a real store whose device completes when the test allows it.

use crate::context::Next;
use crate::observe::Stage;
use crate::ops::{self, errno};
use crate::shard::tests::{NOW, PG, PRIMARY, SENDER, World};
use bytes::Bytes;
use messenger::messages::op::Op;
use messenger::messages::osd_op::flag;
use messenger::messages::peer::{Body, RepAck};
use std::time::Duration;
use types::HObject;
use types::time::Now;

fn append(text: &'static str) -> Op {
    Op::append(text.into())
}

fn last_output(w: &World) -> Bytes {
    w.replies.last().unwrap().1.outcomes[0].output.to_bytes()
}

/// Ends the peering of a PG with one replica.
fn activate(w: &mut World) {
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    for body in [Body::info(None), Body::Prepared, Body::Activated] {
        w.told(body);
    }
}

fn replica_acks(w: &mut World, version: u64) {
    w.told(Body::RepAck(RepAck { version, space: crate::space::AMPLE }));
}

#[test]
fn a_prepared_write_whose_pg_is_gone_goes_back_to_its_client() {
    let mut w = World::new();
    let op = w.request(7, 1, "x", vec![append("a")]);
    w.with(NOW, |_, cx| {
        let execution = ops::execute(&op.request, &op.reader(cx.store, 0), &cx.settings.limits);
        let lock = cx.resolve(PG).unwrap().lock(op.hash);
        cx.pgs.remove(&PG);
        cx.pass_on(op, Next::Commit(lock, execution.unwrap()));
    });
    w.settle();
    assert_eq!((w.results(), &w.dropped[..], w.resets), (vec![], &[1][..], 1));
}

#[test]
fn requests_wait_for_peering_and_a_read_waits_for_the_replica_to_store_the_write() {
    let mut w = World::with_acting(&[0, 1]);
    w.send(1, "x", append("a"));
    w.send(2, "x", Op::read(0, 0));
    w.send(3, "x", append("b"));
    w.send(4, "y", Op::stat());
    assert_eq!(w.shard.shared.pgs[&PG].blocked().iter().count(), 4);
    activate(&mut w);
    assert_eq!(w.results(), [(4, errno::ENOENT)]);
    replica_acks(&mut w, 1);
    assert_eq!((&w.results()[1..], last_output(&w)), (&[(1, 0), (2, 0)][..], "a".into()));
    replica_acks(&mut w, 2);
    assert_eq!(w.results().pop(), Some((3, 0)));
}

#[test]
fn reads_and_writes_of_one_object_use_the_device_together_and_are_answered_in_order() {
    let mut w = World::with_acting(&[0, 1]);
    activate(&mut w);
    w.send(1, "x", append("a"));
    w.send(2, "x", append("b"));
    w.send(3, "x", Op::read(0, 0));
    w.send(1, "x", append("a"));
    w.send(4, "x", append("c"));
    w.settle();
    assert_eq!(w.sent.iter().filter(|(_, body)| matches!(body, Body::RepOp(_))).count(), 3);
    replica_acks(&mut w, 1);
    assert_eq!(w.results(), [(1, 0), (1, 0)], "the resent write does not stand for the second");
    replica_acks(&mut w, 2);
    assert_eq!((&w.results()[2..], last_output(&w)), (&[(2, 0), (3, 0)][..], "ab".into()));
}

#[test]
fn a_read_does_not_report_a_removal_before_it_is_durable() {
    let mut w = World::with_acting(&[0, 1]);
    activate(&mut w);
    w.send(1, "x", append("a"));
    replica_acks(&mut w, 1);
    w.send(2, "x", Op::delete());
    w.send(3, "x", Op::read(0, 0));
    w.send(4, "x", append("b"));
    w.settle();
    assert_eq!(w.results(), [(1, 0)]);
    replica_acks(&mut w, 2);
    assert_eq!(w.results(), [(1, 0), (2, 0), (3, errno::ENOENT)]);
}

#[test]
fn a_resent_write_is_applied_once_and_every_attempt_gets_its_versions() {
    let mut w = World::new();
    w.send(1, "x", append("a"));
    w.send(1, "x", append("a"));
    assert_eq!(w.results(), [], "the second attempt waits until the first is durable");
    w.settle();
    w.send(2, "x", append("b"));
    w.settle();
    w.send(1, "x", append("a"));
    let versions =
        w.replies.iter().map(|(tid, r)| (*tid, r.replay_version.version, r.user_version));
    assert_eq!(versions.collect::<Vec<_>>(), [(1, 1, 1), (1, 1, 1), (2, 2, 2), (1, 1, 1)]);
    w.send(3, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(last_output(&w), "ab");
}

#[test]
fn a_resent_write_that_has_failed_fails_again_although_it_could_succeed_now() {
    let mut w = World::new();
    for (tid, op) in
        [(1, append("a")), (2, Op::create(true)), (3, Op::delete()), (2, Op::create(true))]
    {
        w.send(tid, "x", op);
        w.settle();
    }
    assert_eq!(w.results(), [(1, 0), (2, errno::EEXIST), (3, 0), (2, errno::EEXIST)]);
}

#[test]
fn the_end_of_an_interval_returns_writes_in_flight_and_the_reads_behind_them() {
    let mut w = World::with_acting(&[0, 1]);
    activate(&mut w);
    w.send(1, "x", append("a"));
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    w.end_interval();
    replica_acks(&mut w, 1);
    assert_eq!((w.results(), &w.dropped[..], w.resets), (vec![], &[1, 2][..], 1));
}

#[test]
fn a_read_that_outlasts_its_interval_does_not_complete_the_next_one_in_its_slot() {
    let mut w = World::new();
    for (tid, name) in [(1, "a"), (2, "b")] {
        w.send(tid, name, Op::write_full(name.repeat(4096).into()));
    }
    w.settle();
    w.replies.clear();

    w.send(3, "a", Op::read(0, 0));
    assert_eq!(w.results(), [], "it waits for the device");
    w.end_interval();
    w.send(4, "b", Op::read(0, 0));
    w.settle();
    assert_eq!((w.results(), &w.dropped[..]), (vec![(4, 0)], &[3][..]));
    assert_eq!(last_output(&w), "b".repeat(4096));
}

#[test]
fn only_four_copies_fetch_at_a_time_and_a_refused_fetch_frees_its_place() {
    let mut w = World::new();
    (1..=5).for_each(|tid| w.copy(tid, "source", &format!("target{tid}")));
    assert_eq!(w.fetches.len(), 4);
    let (request, ..) = w.fetches.pop_front().unwrap();
    w.with(NOW, |parts, cx| parts.requests.copies.on_fetched(cx, request, Err(errno::ENOENT)));
    w.settle();
    assert_eq!((w.results(), w.fetches.len()), (vec![(1, errno::ENOENT)], 4));
}

#[test]
fn a_parked_write_keeps_its_place() {
    let mut w = World::new();
    let tid = w.stuff();
    w.replies.clear();
    w.send(tid, "x", Op::append(Bytes::from_static(b"a")));
    w.send(tid + 1, "x", Op::read(0, 0));
    // Goes through without room, but not before what came first.
    w.send(tid + 2, "x", Op::delete());
    w.send(tid + 3, "x", Op::append(Bytes::from_static(b"b")));
    w.send(tid + 4, "x", Op::read(0, 0));
    assert_eq!(w.results(), []);
    w.settle();
    let ours: Vec<_> = w.replies.iter().filter(|(t, _)| *t >= tid).collect();
    let tids: Vec<u64> = ours.iter().map(|(t, _)| t - tid).collect();
    assert_eq!(tids, [0, 1, 2, 3, 4]);
    assert!(ours.iter().all(|(_, r)| r.result == 0), "{:?}", w.results());
    assert_eq!(ours[1].1.outcomes[0].output.to_bytes(), &b"a"[..]);
    assert_eq!(ours[4].1.outcomes[0].output.to_bytes(), &b"b"[..]);
}

/// Its client sends a dropped request again when the map changes, and so not one that was sent to this
/// replica on purpose.
#[test]
fn a_read_for_any_member_is_sent_on_to_the_primary() {
    let mut w = World::with_acting(&[1, 0]);
    let append = || Op::append(Bytes::from_static(b"a"));
    for (tid, flags, op) in [
        (1, flag::BALANCE_READS, Op::read(0, 0)),
        (2, flag::LOCALIZE_READS, Op::stat()),
        (3, 0, Op::read(0, 0)),
        (4, flag::BALANCE_READS, append()),
    ] {
        w.flags = flags;
        w.send(tid, "x", op);
    }
    assert_eq!((w.results(), &w.dropped[..]), (vec![(1, -11), (2, -11)], &[3, 4][..]));
}

#[test]
fn a_primary_reads_only_while_its_members_confirm_it() {
    let mut w = World::with_acting(&[0, 1]);
    w.told(Body::info(None));
    w.told(Body::Prepared);
    w.told(Body::Activated);
    assert!(w.shard.shared.pgs[&PG].is_active());
    w.send(1, "x", Op::stat());
    w.send(2, "", Op::pgnls(10, 0, &HObject::min()));
    w.settle();
    assert_eq!(w.results(), []);
    w.shard.shared.lease.until.insert(PRIMARY, NOW.mono + Duration::from_secs(1));
    let (mut out, view) = (Vec::new(), w.view.clone());
    w.shard.on_lease(NOW, &view, &mut out);
    w.take(out);
    w.settle();
    assert_eq!(w.results(), [(1, -2), (2, 1)]);
}

#[test]
fn a_new_interval_drops_what_is_parked() {
    let mut w = World::new();
    let tid = w.stuff();
    w.send(tid, "x", Op::append(Bytes::from_static(b"a")));
    w.end_interval();
    assert!(w.dropped.contains(&tid));
    w.settle();
    assert_eq!(w.shard.shared.store.exists(&HObject::head(PG.pool, "", "", "x")), Ok(false));
}

#[test]
fn objects_copied_onto_each_other_do_not_wait_for_each_other() {
    let mut w = World::new();
    w.send(1, "a", Op::write_full(Bytes::from_static(b"aaa")));
    w.send(2, "b", Op::write_full(Bytes::from_static(b"bb")));
    w.settle();
    w.replies.clear();
    w.copy(3, "a", "b");
    w.copy(4, "b", "a");
    // The same client's operations keep their order, another client's need not wait.
    w.send(5, "b", Op::read(0, 0));
    w.send_ops(8, 6, "b", vec![Op::read(0, 0)]);
    w.settle();
    assert_eq!(w.results(), [(6, 0)]);
    while !w.fetches.is_empty() {
        w.answer_fetch();
    }
    let outputs: Vec<(u64, i32, Bytes)> =
        w.replies.iter().map(|(t, r)| (*t, r.result, r.outcomes[0].output.to_bytes())).collect();
    let expected: [(u64, i32, &[u8]); 4] =
        [(6, 0, b"bb"), (3, 0, b""), (5, 0, b"aaa"), (4, 0, b"")];
    let expected = expected.map(|(tid, result, data)| (tid, result, Bytes::from_static(data)));
    assert_eq!(outputs, expected);
}

#[test]
fn requests_that_were_queued_behind_a_copy_stay_behind_it() {
    let mut w = World::new();
    // The first read makes the others queue. When the copy begins, the second read waits for the write before it.
    w.send(2, "b", Op::write_full(Bytes::from_static(b"b")));
    w.send(3, "b", Op::stat());
    w.send(4, "b", Op::write_full(Bytes::from_static(b"bb")));
    w.copy(5, "a", "b");
    w.send(6, "b", Op::stat());
    w.send(7, "b", Op::write_full(Bytes::from_static(b"last")));
    assert_eq!(w.shard.shared.pgs[&PG].waiting().count(), 5);
    while w.fetches.is_empty() {
        w.step();
    }
    let request = w.fetches[0].0;
    w.with(NOW, |parts, cx| parts.requests.copies.on_fetched(cx, request, Err(-2)));
    w.settle();
    assert_eq!(w.results(), [(2, 0), (3, 0), (4, 0), (5, -2), (6, 0), (7, 0)]);
}

#[test]
fn a_source_that_is_missing_is_the_copy_s_error() {
    let mut w = World::new();
    w.copy(1, "nothing", "b");
    w.answer_fetch();
    assert_eq!(w.results(), [(1, -2)]);
}

#[test]
fn a_large_source_comes_in_chunks_of_one_version() {
    let mut w = World::new();
    let part = |byte| Bytes::from(vec![byte; 5 << 20]);
    w.send(1, "a", Op::append(part(1)));
    w.settle();
    w.send(2, "a", Op::append(part(2)));
    w.settle();
    w.copy(3, "a", "b");
    w.answer_fetch();
    assert_eq!(w.fetches.len(), 1, "8 MiB came, 2 MiB are missing");
    w.answer_fetch();
    w.send(4, "b", Op::read(0, 0));
    w.settle();
    let read = w.replies.last().unwrap().1.outcomes[0].output.to_bytes();
    assert!(read == [part(1), part(2)].concat());

    w.copy(5, "a", "c");
    w.answer_fetch();
    w.send(6, "a", Op::append(part(3)));
    w.settle();
    w.answer_fetch();
    assert_eq!(w.results().split_off(4), [(6, 0), (5, -34)], "no mixture of two versions");
}

#[test]
fn an_unanswered_fetch_is_sent_again_and_then_given_up() {
    let mut w = World::new();
    w.copy(1, "a", "b");
    w.send(2, "b", Op::read(0, 0));
    let first = w.fetches.pop_front().unwrap().0;
    for seconds in [5, 30] {
        let (mut out, view) = (Vec::new(), w.view.clone());
        let mono = NOW.mono + Duration::from_secs(seconds);
        w.shard.on_tick(Now { mono, ..NOW }, &view, &mut out);
        w.take(out);
    }
    assert_eq!(w.fetches.len(), 1);
    assert_eq!(w.fetches[0].0, first);
    assert_eq!(w.dropped, [1, 2]);
}

#[test]
fn a_new_interval_drops_copies() {
    let mut w = World::new();
    w.copy(1, "a", "b");
    w.send(2, "b", Op::read(0, 0));
    w.end_interval();
    assert_eq!(w.dropped, [1, 2]);
    assert!(w.with(NOW, |parts, _| parts.requests.copies.ops().next().is_none()));
}

#[test]
fn a_fenced_write_is_refused_after_newer_data_but_a_duplicate_is_acknowledged() {
    use messenger::messages::fence::{Fence, REFUSED, Token};
    let mut w = World::new();
    let mut send = |client, tid, token, op| {
        let fence = Fence { token, valid_for: Duration::from_secs(1) };
        w.send_ops(client, tid, "x", vec![fence.to_op(), op]);
        w.settle();
        let reply = &w.replies.last().unwrap().1;
        (reply.result, Fence::of(&reply.ops).unwrap().token)
    };
    let write = |offset| Op::write(offset, "old".into());
    let (result, first) = send(1, 1, Token::default(), write(0));
    assert_eq!(result, REFUSED);
    // The object is absent, so this changes nothing. It is newer data all the same.
    assert_eq!(send(2, 1, first, Op::zero(0, 3)).0, 0);
    assert_eq!(send(1, 2, first, write(3)).0, 0);
    let (result, second) = send(1, 3, first, write(0));
    assert_eq!(result, REFUSED);
    assert_eq!(send(2, 2, second, Op::write(3, "new".into())).0, 0);
    assert_eq!(send(1, 2, first, write(3)).0, 0);
    w.send(9, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(last_output(&w), "\0\0\0new");
}

#[test]
fn a_watcher_whose_ping_precedes_its_expiry_in_the_queue_stays() {
    use messenger::messages::op::watch_op::{PING, WATCH};
    let mut w = World::new();
    w.send_ops(7, 1, "x", vec![Op::create(false), Op::watch(5, WATCH, 0, 1)]);
    w.settle();
    w.send(2, "x", append("a"));
    w.send_ops(7, 3, "x", vec![Op::watch(5, PING, 0, 0)]);
    let later = Now { mono: NOW.mono + Duration::from_secs(1), ..NOW };
    w.with(later, |parts, cx| parts.requests.watchers.expire(cx));
    w.settle();
    w.send_ops(7, 4, "x", vec![Op::watch(5, PING, 0, 0)]);
    w.settle();
    assert_eq!(
        w.results().into_iter().filter(|(tid, _)| *tid >= 3).collect::<Vec<_>>(),
        [(3, 0), (4, 0)]
    );
}

#[test]
fn a_write_whose_client_is_fenced_while_it_waits_is_refused() {
    let assert_refused = |w: &mut World| {
        w.settle();
        assert_eq!(w.results().pop(), Some((1, types::errno::ESHUTDOWN)));
        assert_eq!(w.shard.shared.pgs[&PG].log().head().version, 0);
    };

    let mut w = World::with_acting(&[0, 1]);
    w.send(1, "x", append("for peering"));
    w.fence();
    activate(&mut w);
    assert_refused(&mut w);

    let mut w = World::new();
    w.copy(1, "source", "x");
    w.fence();
    let request = w.fetches.back().unwrap().0;
    w.with(NOW, |parts, cx| parts.requests.copies.on_fetched(cx, request, Err(errno::ENOENT)));
    assert_refused(&mut w);

    for is_prepared in [false, true] {
        let mut w = World::new();
        let op = w.request(7, 1, "x", vec![append("for its object or its back end")]);
        w.fence();
        w.with(NOW, |_, cx| {
            let execution = ops::execute(&op.request, &op.reader(cx.store, 0), &cx.settings.limits);
            let lock = cx.resolve(PG).unwrap().lock(op.hash);
            let next =
                if is_prepared { Next::Commit(lock, execution.unwrap()) } else { Next::Run(lock) };
            cx.pass_on(op, next);
        });
        assert_refused(&mut w);
    }
}

fn tick_after(w: &mut World, seconds: u64) {
    let later = Now { mono: NOW.mono + Duration::from_secs(seconds), ..NOW };
    w.with(later, |parts, cx| parts.requests.on_tick(cx));
}

#[test]
fn requests_for_an_inactive_pg_return_their_budget_and_are_resent_when_it_serves() {
    let mut w = World::with_acting(&[0, 1]);
    for (tid, promise) in [(1, 0), (2, 32 << 20), (3, 0)] {
        let mut op = w.request(7, tid, "x", vec![append("a")]);
        (op.origin.sender, op.origin.promise) = (Some(SENDER), promise);
        w.submit(op);
    }
    tick_after(&mut w, 0);
    assert!(w.dropped.is_empty());
    tick_after(&mut w, 1);
    assert_eq!((&w.dropped[..], w.resets), (&[2][..], 0));
    activate(&mut w);
    assert!(w.resets > 0);
    assert!(w.shard.shared.pgs[&PG].log().is_empty(), "the third must not overtake the second");
}

#[test]
fn copies_from_silent_sources_let_others_go_first() {
    let mut w = World::new();
    (1..=4).for_each(|tid| w.copy(tid, "silent", &tid.to_string()));
    w.copy(5, "healthy", "x");
    w.fetches.clear();
    tick_after(&mut w, 5);
    assert_eq!(w.fetches[0].1.name, "healthy");
}

#[test]
fn fetches_for_an_inactive_pg_do_not_pile_up_or_reset_a_peer() {
    for conn in [crate::client_op::INTERNAL, types::node::ConnId(1)] {
        let mut w = World::with_acting(&[0, 1]);
        for (tid, second, promise) in [(1, 0, 0), (2, 5, 0), (3, 0, 64 << 20)] {
            let mut fetch = w.request(0, tid, "x", vec![Op::stat()]);
            fetch.request.caller.name = types::EntityName::osd(PRIMARY);
            fetch.track.stamps.mark_again(Stage::Received, NOW.mono + Duration::from_secs(second));
            (fetch.origin.conn, fetch.origin.promise) = (conn, promise);
            w.submit(fetch);
        }
        tick_after(&mut w, 1);
        tick_after(&mut w, 6);
        activate(&mut w);
        assert_eq!((w.results(), w.dropped.len(), w.resets), (vec![(2, errno::ENOENT)], 2, 0));
    }
}

#[test]
fn requests_behind_a_copy_return_their_budget_only_if_its_source_is_silent() {
    let mut w = World::new();
    w.sender = Some(SENDER);
    w.copy(1, "silent", "x");
    for (tid, promise) in [(2, 64 << 20), (3, 0)] {
        let mut op = w.request(7, tid, "x", vec![append("a")]);
        op.origin.promise = promise;
        w.submit(op);
    }
    tick_after(&mut w, 4);
    assert!(w.dropped.is_empty());
    tick_after(&mut w, 5);
    assert_eq!((&w.dropped[..], w.resets), (&[2][..], 0));
    let request = w.fetches.back().unwrap().0;
    w.with(NOW, |parts, cx| parts.requests.copies.on_fetched(cx, request, Err(errno::ENOENT)));
    assert!(w.resets > 0);
    assert!(w.shard.shared.pgs[&PG].log().is_empty(), "the third must not overtake the second");
}

#[test]
fn a_copy_takes_the_late_reply_to_a_fetch_that_it_has_repeated() {
    let repeats: [fn(&mut World); 2] = [World::map, |w| tick_after(w, 5)];
    for repeat in repeats {
        let mut w = World::new();
        (1..=8).for_each(|tid| w.copy(tid, "slow", &tid.to_string()));
        repeat(&mut w);
        w.answer_fetch();
        assert_eq!(w.results(), [(1, errno::ENOENT)]);
    }
}

#[test]
fn late_replies_leave_only_four_copies_with_data() {
    let mut w = World::new();
    w.send(9, "slow", Op::write(9 << 20, "end".into()));
    w.settle();
    (1..=5).for_each(|tid| w.copy(tid, "slow", &tid.to_string()));
    tick_after(&mut w, 5);
    // The first chunks of all five copies, three repeats of those, and the last chunks of four.
    (0..12).for_each(|_| w.answer_fetch());
    assert_eq!(w.results()[1..], [(1, 0), (2, 0), (3, 0), (4, 0)]);
    w.answer_fetch();
    assert_eq!(w.results().len(), 5, "the fifth has not kept its first chunk");
    w.answer_fetch();
    assert_eq!(w.results().pop(), Some((5, 0)));
}
