//! Requests that a client sends again, or has to send again.

use super::*;
use crate::context::Next;
use crate::pg::executed::{LAST_KEPT, WINDOW};
use types::bound::Shrunk;

#[test]
fn a_write_that_is_resent_while_in_flight_is_executed_once() {
    let mut w = World::new();
    for _ in 0..2 {
        w.send(1, "x", Op::append(Bytes::from_static(b"abc")));
    }
    assert_eq!(w.results(), [], "the first attempt is not durable yet");
    w.settle();
    w.send(2, "x", Op::read(0, 100));
    w.settle();
    assert_eq!(w.results(), [(1, 0), (1, 0), (2, 0)]);
    assert_eq!(w.replies[2].1.outcomes[0].output.to_bytes(), &b"abc"[..]);
}

#[test]
fn a_request_whose_pg_is_gone_is_reported_as_dropped() {
    let mut w = World::new();
    let mut op = w.request(7, 1, "x", vec![Op::stat()]);
    op.pg.seed += 1;
    w.with(NOW, |parts, cx| {
        let lock = cx.resolve(PG).unwrap().lock(op.hash);
        parts.on_request(cx, op, Next::Run(lock))
    });
    assert_eq!(w.dropped, [1]);
}

pub(super) fn remember_few_requests() -> Shrunk {
    let is_small = |_: &_| WINDOW.get() == WINDOW.least && LAST_KEPT.get() == LAST_KEPT.least;
    (0..).map(Shrunk::by).find(is_small).unwrap()
}

fn resend(w: &mut World, tid: u64, name: &str) -> i32 {
    let mut op = w.request(7, tid, name, vec![Op::append("abc".into())]);
    op.retry_attempt = 1;
    w.submit(op);
    w.settle();
    w.results().pop().unwrap().1
}

fn content(w: &mut World, name: &str) -> Bytes {
    w.send(0, name, Op::read(0, 100));
    w.settle();
    w.replies.pop().unwrap().1.outcomes[0].output.to_bytes()
}

fn write_others(w: &mut World, tids: std::ops::Range<u64>) {
    for tid in tids {
        w.send(tid, "other", Op::create(false));
        w.settle();
    }
}

#[test]
fn a_write_that_is_resent_beyond_the_log_and_after_a_restart_is_executed_once() {
    let mut w = World::new();
    w.send(1, "x", Op::append("abc".into()));
    write_others(&mut w, 2..60);
    let first = w.replies.remove(0).1;
    let mut w = w.restarted();
    assert!(w.shard.shared.pgs[&PG].log().tail().version > 1);
    assert_eq!(resend(&mut w, 1, "x"), 0);
    assert_eq!(w.replies[0].1, OsdOpReply { retry_attempt: 1, outcomes: Vec::new(), ..first });
    assert_eq!(content(&mut w, "x"), "abc");
}

#[test]
fn a_resent_write_gets_its_outputs_or_an_error() {
    for (reads, expected) in [(900, (0, 900 * 64)), (1000, (errno::EIO, 0))] {
        let mut w = World::new();
        w.send(1, "x", Op::set_xattr(b"a", &[1; 64]));
        w.flags |= messenger::messages::osd_op::flag::RETURNVEC;
        let mut ops = vec![Op::get_xattr(b"a"); reads];
        ops.push(Op::append("abc".into()));
        for retry_attempt in [0, 1] {
            let mut op = w.request(7, 2, "x", ops.clone());
            op.retry_attempt = retry_attempt;
            w.submit(op);
            w.settle();
        }

        let [first, second] = [1, 2].map(|index| {
            let reply = &w.replies[index].1;
            (reply.result, reply.outcomes.iter().map(|it| it.output.len()).sum::<usize>())
        });
        assert_eq!([first, second], [(0, reads * 64), expected]);
        assert_eq!(content(&mut w, "x"), "abc");
    }
}

#[test]
fn a_forgotten_write_is_refused_unless_its_object_shows_that_it_has_not_run() {
    let _shrunk = remember_few_requests();
    let mut w = World::new();
    w.send_ops(8, 1, "of another client", vec![Op::create(false)]);
    w.send(1, "x", Op::append("abc".into()));
    write_others(&mut w, 10..120);
    assert_eq!(resend(&mut w, 1, "x"), errno::EIO);
    assert_eq!(content(&mut w, "x"), "abc");
    assert_eq!([resend(&mut w, 2, "x"), resend(&mut w, 3, "of another client")], [0, 0]);
    assert_eq!(content(&mut w, "x"), "abcabc");
}

#[test]
fn a_request_id_that_was_used_for_another_object_hides_no_write() {
    let mut w = World::new();
    assert_eq!([resend(&mut w, 1, "x"), resend(&mut w, 1, "y")], [0, 0]);
    assert_eq!(content(&mut w, "y"), "abc");
}

#[test]
fn a_write_that_was_dropped_after_a_long_wait_runs_once_when_it_is_resent() {
    let _shrunk = remember_few_requests();
    let mut w = World::new();
    w.copy(1, "silent", "x");
    w.send(2, "x", Op::append("abc".into()));
    write_others(&mut w, 10..120);
    w.with(NOW, |parts, cx| parts.requests.on_tick(cx));
    w.end_interval();
    assert_eq!(resend(&mut w, 2, "x"), 0);
    write_others(&mut w, 120..230);
    assert_eq!(resend(&mut w, 2, "x"), errno::EIO);
    assert_eq!(content(&mut w, "x"), "abc");
}

#[test]
fn a_client_with_a_new_global_id_keeps_its_order_and_its_old_connection_ends() {
    let mut w = World::new();
    w.sender = Some(SENDER);
    let late = w.request(7, 1, "y", vec![Op::create(false)]);
    w.sender = Some(Sender { id: ClientId { global_id: 8, nonce: 0 }, ..SENDER });
    let copy = Op::copy_from("silent", &ObjectLocator::new(PG.pool, ""), 0);
    let mut resent = w.request(8, 2, "x", vec![copy]);
    resent.request.reqid.name = EntityName::client(7);
    w.submit(resent);
    w.send_ops(8, 3, "x", vec![Op::create(false)]);
    w.submit(late);
    w.settle();
    assert_eq!((w.results(), &w.dropped[..]), (vec![], &[1][..]));
}

#[test]
fn a_write_is_refused_after_its_client_is_forgotten_unless_it_is_younger() {
    let _shrunk = remember_few_requests();
    let mut w = World::new();
    w.send(1, "x", Op::append("abc".into()));
    for client in 100..2300 {
        w.send_ops(client, 2, "other", vec![Op::create(false)]);
        w.settle();
        w.shard.on_tick(NOW, &w.view, &mut Vec::new());
    }

    let mut w = w.restarted();
    assert_eq!(resend(&mut w, 1, "x"), errno::EIO);
    assert_eq!(content(&mut w, "x"), "abc");

    let mut op = w.request(7, 2, "new", vec![Op::append("abc".into())]);
    (op.retry_attempt, op.request.mtime.sec) = (1, NOW.wall.sec + 1);
    w.submit(op);
    w.settle();
    assert_eq!(content(&mut w, "new"), "abc");
}
