//! An operation keeps its slot until its owner has the result, and no other gets that result.

use super::*;
use std::task::Waker;

impl World {
    /// Submits a read whose result a task takes.
    fn start(&mut self, wanted: Wanted) -> Tid {
        let spec = OpSpec::new(self.pool, "", "object", vec![Op::read(0, 1)]);
        let op = ObjectOp { wanted, ..spec.into() };
        let tid = self.o.next_tid();
        let owner = Owner::Task(Waker::noop().clone());
        self.o.submit_as(self.now, (tid, owner), op, &mut self.m, &mut self.out, &mut self.fx);
        tid
    }

    /// A reply whose user version is the tid.
    fn numbered_reply(&self, tid: Tid) -> OsdOpReply {
        OsdOpReply { user_version: tid.0, ops: vec![Op::read(0, 1)], ..self.reply_to(tid, 0) }
    }

    fn succeed(&mut self, tid: Tid) {
        self.deliver(self.sent(tid).0.unwrap(), tid, self.numbered_reply(tid));
    }

    fn poll(&mut self, tid: Tid) -> Poll<Result<OpReply, Failure>> {
        self.o.poll(tid, &Context::from_waker(Waker::noop()))
    }

    fn version_of(&mut self, tid: Tid) -> Poll<Result<u64, Failure>> {
        self.poll(tid).map_ok(|reply| reply.user_version)
    }
}

#[test]
fn old_operations_and_results_keep_their_slots() {
    let mut w = World::with_map();
    let slow = w.start(Wanted::Status);
    let untaken = w.start(Wanted::Status);
    w.succeed(untaken);

    for depth in [1, 2, 600, 1, 1, 1, 1] {
        let tids: Vec<Tid> = (0..depth).map(|_| w.start(Wanted::Status)).collect();
        assert!(tids.is_sorted() && tids[0] > untaken);
        tids.iter().for_each(|tid| w.succeed(*tid));
        for tid in tids {
            assert_eq!(w.version_of(tid), Poll::Ready(Ok(tid.0)));
        }
    }

    assert_eq!(w.version_of(slow), Poll::Pending);
    assert_eq!(w.version_of(untaken), Poll::Ready(Ok(untaken.0)));
    assert_eq!(w.version_of(untaken), Poll::Ready(Err(Failure::Stopped)));
    assert_eq!((w.o.pending(), w.o.in_flight.ops()), (1, 1));
}

#[test]
fn tids_stay_consecutive_beside_operations_that_wait() {
    let mut w = World::with_map();
    let waiting = (0..20).map(|_| w.start(Wanted::Status)).last().unwrap();
    for expected in waiting.0 + 1..waiting.0 + 200 {
        let tid = w.start(Wanted::Status);
        assert_eq!(tid, Tid(expected));
        w.o.cancel(tid);
    }
}

#[test]
fn the_table_shrinks_after_a_burst_although_one_operation_waits() {
    let mut w = World::with_map();
    let slow = w.start(Wanted::Status);
    let burst: Vec<Tid> = (0..3000).map(|_| w.start(Wanted::Status)).collect();
    burst.into_iter().for_each(|tid| w.o.cancel(tid));
    assert!(w.o.has(slow) && w.o.ops.capacity() <= 256, "{}", w.o.ops.capacity());
}

#[test]
fn the_reply_to_a_cancelled_operation_does_not_reach_the_next_in_its_slot() {
    let mut w = World::with_map();
    let cancelled = w.start(Wanted::Status);
    let conn = w.sent(cancelled).0.unwrap();
    let late = w.numbered_reply(cancelled);
    w.o.cancel(cancelled);

    for _ in 0..16 {
        let tid = w.start(Wanted::Status);
        w.deliver(conn, cancelled, late.clone());
        w.o.cancel(cancelled);
        assert_eq!(w.version_of(tid), Poll::Pending);
        w.o.cancel(tid);
    }
}

#[test]
fn a_number_may_be_used_after_later_ones() {
    let mut w = World::with_map();
    let early = w.o.next_tid();
    for _ in 0..3 {
        w.o.next_tid();
    }
    let later = w.write();

    let spec = OpSpec::new(w.pool, "", "object", vec![Op::stat()]);
    w.o.submit_as(w.now, (early, Owner::Caller), spec.into(), &mut w.m, &mut w.out, &mut w.fx);
    assert!(w.o.has(early) && w.o.has(later));
}

#[test]
fn outcomes_are_decoded_only_if_they_are_wanted() {
    let mut w = World::with_map();
    for (wanted, count) in [(Wanted::Outcomes, 1), (Wanted::Status, 0)] {
        let tid = w.start(wanted);
        w.succeed(tid);
        assert_eq!(w.poll(tid).map_ok(|reply| reply.outcomes.len()), Poll::Ready(Ok(count)));
    }
}

#[test]
fn the_error_of_an_osd_fails_a_task() {
    let mut w = World::with_map();
    let tid = w.start(Wanted::Status);
    w.deliver(w.sent(tid).0.unwrap(), tid, OsdOpReply { result: -28, ..w.reply_to(tid, 0) });
    assert_eq!(w.version_of(tid), Poll::Ready(Err(Failure::Errno(-28))));
}

#[test]
fn a_request_with_more_operations_than_a_message_can_count_is_refused() {
    let mut w = World::with_map();
    let mut start = |count| {
        let spec = OpSpec::new(w.pool, "", "object", vec![Op::stat(); count]);
        let (tid, owner) = (w.o.next_tid(), Owner::Task(Waker::noop().clone()));
        w.o.submit_as(w.now, (tid, owner), spec.into(), &mut w.m, &mut w.out, &mut w.fx);
        tid
    };
    let [longest, too_long] = [start(65_535), start(65_536)];

    assert_eq!(w.o.sends, [longest]);
    assert_eq!(w.version_of(too_long), Poll::Ready(Err(Failure::Errno(EMSGSIZE))));
    assert_eq!(w.o.pending(), 1);
}
