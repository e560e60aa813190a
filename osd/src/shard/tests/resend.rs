//! Requests that a client sends again, or has to send again.

use super::*;
use crate::context::Next;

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
    w.with(NOW, |parts, cx| parts.on_request(cx, op, Next::RunHeld));
    assert_eq!(w.dropped, [1]);
}
