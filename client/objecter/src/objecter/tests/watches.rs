//! Watches and notifications while sessions, primaries and objects go.

use super::*;
use messenger::messages::op::{OpRequest, watch_op};
use messenger::messages::{Outcome, WatchNotify};
use types::Encode;

impl World {
    fn watch(&mut self) -> WatchId {
        self.out.clear();
        let spec = OpSpec::new(self.pool, "", "object", Vec::new());
        self.o.watch(self.now, spec, None, &mut self.m, &mut self.out, &mut self.fx)
    }
    /// A watch that stands, and its session.
    fn standing_watch(&mut self) -> (WatchId, ConnId) {
        let id = self.watch();
        let conn = self.answer(0, &[]);
        assert!(self.has_said(|e| matches!(e, ObjecterEvent::Watching { result: Ok(()), .. })));
        (id, conn)
    }
    fn notify(&mut self) -> WatchId {
        self.out.clear();
        let spec = OpSpec::new(self.pool, "", "object", Vec::new());
        let told = (Bytes::from_static(b"hello"), Duration::from_secs(5));
        self.o.notify(self.now, spec, told, &mut self.m, &mut self.out, &mut self.fx)
    }
    /// The only operation under way.
    fn only(&self) -> (Tid, &OpState) {
        assert_eq!(self.o.ops.len(), 1);
        self.o.ops.iter().next().map(|(tid, op)| (*tid, op)).unwrap()
    }
    /// What the only operation does with a watch.
    fn asks(&self) -> u8 {
        match self.only().1.spec.ops[0].request().unwrap() {
            OpRequest::Watch { op, .. } => op,
            other => panic!("{other:?}"),
        }
    }
    /// Answers the only operation; returns the session it came by.
    fn answer(&mut self, result: i32, output: &[u8]) -> ConnId {
        let (tid, op) = self.only();
        let (conn, attempts, pg) = (op.sent.unwrap(), op.attempts, op.pg().unwrap());
        let outcome = Outcome { result, output: Bytes::copy_from_slice(output).into() };
        let reply = OsdOpReply {
            name: "object".into(),
            pg,
            flags: 0,
            result,
            bad_replay_version: EVersion::default(),
            epoch: Epoch(1),
            ops: op.spec.ops.clone(),
            outcomes: vec![outcome],
            retry_attempt: attempts - 1,
            replay_version: EVersion::default(),
            user_version: 7,
        };
        self.message(conn, reply.into_message(tid.0));
        conn
    }
    fn message(&mut self, conn: ConnId, msg: Message) {
        self.event(Event::Message { conn, msg, charge: 0, since: Instant::ZERO });
    }
    fn watch_notify(
        &mut self,
        conn: ConnId,
        opcode: u8,
        cookie: WatchId,
        notify_id: u64,
        data: &[u8],
    ) {
        let msg = WatchNotify {
            opcode,
            cookie: cookie.0,
            version: 1,
            notify_id,
            payload: Bytes::from_static(b"hello"),
            return_code: 0,
            notifier_gid: 9,
            data: Bytes::copy_from_slice(data).into(),
        };
        self.message(conn, msg.into_message(0));
    }
    fn tick(&mut self) {
        if self.o.next_deadline() == Instant::NEVER {
            return;
        }
        self.now.mono = self.now.mono.max(self.o.next_deadline());
        self.o.on_tick(self.now, &mut self.m, &mut self.out, &mut self.fx);
    }
    fn lose_session(&mut self, conn: ConnId) {
        self.event(Event::Closed { conn, why: CloseCause::Reset });
        // It is dialled when the watch is told anew.
        self.tick();
        self.tick();
    }
    /// Whether an event since the last call was like that.
    fn has_said(&mut self, like: impl Fn(&ObjecterEvent) -> bool) -> bool {
        std::mem::take(&mut self.out).iter().any(like)
    }
    fn lost(&mut self) -> Option<i32> {
        std::mem::take(&mut self.out).iter().find_map(|event| match event {
            ObjecterEvent::Heard { heard: Heard::Lost { errno }, .. } => Some(*errno),
            _ => None,
        })
    }
    fn another_primary(&mut self) {
        let map = self.o.map().unwrap();
        let target = self.only().1.target.clone().unwrap();
        let is_other = |osd: &OsdId| map.is_up(*osd) && Some(*osd) != target.mapping.primary();
        let other = map.osds().find(is_other).expect("the map has several OSDs");
        let pg = target.pg();
        self.incremental(|inc| drop(inc.new_pg_temp.insert(pg, vec![other.0 as i32])));
    }
}

#[test]
fn a_watch_pings_each_third_of_its_timeout() {
    let mut w = World::with_map();
    w.watch();
    assert_eq!(w.asks(), watch_op::WATCH);
    w.answer(0, &[]);
    let begin = w.now.mono;
    for count in 1..4 {
        w.tick();
        assert_eq!(w.now.mono, begin + Duration::from_secs(10) * count);
        assert_eq!(w.asks(), watch_op::PING);
        w.answer(0, &[]);
    }
    assert_eq!(w.lost(), None);
}

/// The operations that fill the room may wait for an inactive PG for longer than a watch lasts.
#[test]
fn only_what_keeps_a_watch_passes_the_operations_that_wait_for_room() {
    let mut w = World::with_map();
    w.o.set_limits(&[("objecter_inflight_ops".into(), "1".into())].into(), &mut w.m);
    let (_, conn) = w.standing_watch();
    let writes = [w.write(), w.write()];
    // These two may rely on the writes before them.
    w.watch();
    w.notify();
    let last_sent = |w: &World| {
        let tid = *w.o.sends.last().unwrap();
        match w.o.ops[&tid].spec.ops[0].request().unwrap() {
            OpRequest::Watch { op, .. } => (tid, op),
            other => panic!("{other:?}"),
        }
    };

    w.tick();
    let (ping, op) = last_sent(&w);
    assert_eq!(op, watch_op::PING);
    w.reply(conn, ping, 0);

    w.lose_session(conn);
    let (reconnect, op) = last_sent(&w);
    assert_eq!(op, watch_op::RECONNECT);
    let conn = w.sent(reconnect).0.unwrap();
    w.reply(conn, reconnect, 0);
    w.reply(conn, writes[0], 1);
    assert_eq!(w.o.sends[1..], [writes[0], ping, writes[0], reconnect, writes[1]]);
}

#[test]
fn a_notification_is_heard_once_the_watch_stands() {
    let mut w = World::with_map();
    let id = w.watch();
    let conn = w.only().1.sent.unwrap();
    w.watch_notify(conn, WatchNotify::NOTIFY, id, 5, &[]);
    assert!(w.out.is_empty());
    w.answer(0, &[]);
    let hello = Heard::Notify { id: 5, notifier: 9, payload: Bytes::from_static(b"hello") };
    let said = std::mem::take(&mut w.out);
    assert!(matches!(said[0], ObjecterEvent::Watching { result: Ok(()), .. }));
    assert!(matches!(&said[1], ObjecterEvent::Heard { heard, .. } if *heard == hello));
    w.watch_notify(conn, WatchNotify::NOTIFY, id, 6, &[]);
    assert!(w.has_said(|e| matches!(e, ObjecterEvent::Heard { .. })));
}

#[test]
fn a_refused_watch_says_why() {
    let mut w = World::with_map();
    w.watch();
    w.answer(-2, &[]);
    assert!(w.has_said(|e| matches!(e, ObjecterEvent::Watching { result: Err(-2), .. })));
    assert_eq!(w.o.next_deadline(), Instant::NEVER);
}

#[test]
fn a_watch_reconnects_after_a_lost_session_and_at_a_new_primary() {
    let mut w = World::with_map();
    let (_, conn) = w.standing_watch();
    w.lose_session(conn);
    assert_eq!(w.asks(), watch_op::RECONNECT);
    let second = w.answer(0, &[]);
    assert_ne!(conn, second);
    // A ping under way is of no use to the next primary.
    w.tick();
    assert_eq!(w.asks(), watch_op::PING);
    w.another_primary();
    w.tick();
    assert_eq!(w.asks(), watch_op::RECONNECT);
    w.answer(0, &[]);
    assert_eq!(w.lost(), None);
}

/// An OSD that executed the first attempt answers the second from its log.
#[test]
fn a_watch_that_was_sent_twice_is_sent_anew() {
    let mut w = World::with_map();
    w.watch();
    let (first, op) = w.only();
    let conn = op.sent.unwrap();
    w.lose_session(conn);
    assert_eq!(w.only().1.attempts, 2);
    w.answer(0, &[]);
    assert!(w.out.is_empty());
    w.tick();
    assert!(w.only().0 != first && w.asks() == watch_op::WATCH);
    w.answer(0, &[]);
    assert!(w.has_said(|e| matches!(e, ObjecterEvent::Watching { result: Ok(()), .. })));
}

#[test]
fn a_lost_watch_is_told_once() {
    for errno in [-107, -2, -108] {
        let mut w = World::with_map();
        let (id, conn) = w.standing_watch();
        w.lose_session(conn);
        w.answer(errno, &[]);
        assert_eq!(w.lost(), Some(errno));
        assert!(w.o.unwatch(id).is_none());
        assert_eq!(w.o.next_deadline(), Instant::NEVER);
    }
    let mut w = World::with_map();
    let (id, conn) = w.standing_watch();
    w.watch_notify(conn, WatchNotify::DISCONNECT, id, 0, &[]);
    assert_eq!(w.lost(), Some(-107));
    w.watch_notify(conn, WatchNotify::DISCONNECT, id, 0, &[]);
    assert_eq!(w.lost(), None);
}

#[test]
fn an_ended_watch_leaves_nothing() {
    let mut w = World::with_map();
    let (id, conn) = w.standing_watch();
    w.tick();
    let spec = w.o.unwatch(id).unwrap();
    assert_eq!((w.o.pending(), w.o.next_deadline()), (0, Instant::NEVER));
    w.o.submit(w.now, spec, &mut w.m, &mut w.out, &mut w.fx);
    assert_eq!(w.asks(), watch_op::UNWATCH);
    w.answer(0, &[]);
    w.watch_notify(conn, WatchNotify::NOTIFY, id, 5, &[]);
    assert!(!w.has_said(|e| matches!(e, ObjecterEvent::Heard { .. })));
}

/// One has answered, one has not.
fn end() -> Vec<u8> {
    let replies = BTreeMap::from([((9u64, 1u64), Bytes::from_static(b"yes"))]);
    (replies, vec![(8u64, 2u64)]).to_vec()
}

#[test]
fn a_notification_ends_with_its_answers_before_or_after_its_number() {
    for early in [false, true] {
        let mut w = World::with_map();
        let id = w.notify();
        let conn = w.only().1.sent.unwrap();
        if early {
            w.watch_notify(conn, WatchNotify::COMPLETE, id, 77, &end());
        }
        w.answer(0, &77u64.to_vec());
        if !early {
            w.watch_notify(conn, WatchNotify::COMPLETE, id, 76, &end());
            assert!(w.out.is_empty());
            w.watch_notify(conn, WatchNotify::COMPLETE, id, 77, &end());
        }
        let said = w.out.pop();
        let Some(ObjecterEvent::Notified { result: Ok(said), .. }) = said else {
            panic!("{said:?}")
        };
        let yes = said.replies.first_key_value().unwrap();
        assert_eq!((yes.0.client, yes.0.cookie, &yes.1[..]), (9, 1, &b"yes"[..]));
        assert_eq!((said.missed[0].client, said.missed[0].cookie), (8, 2));
    }
}

#[test]
fn a_notification_whose_session_is_lost_is_sent_again() {
    let mut w = World::with_map();
    let id = w.notify();
    let conn = w.answer(0, &77u64.to_vec());
    w.lose_session(conn);
    let second = w.answer(0, &78u64.to_vec());
    w.watch_notify(second, WatchNotify::COMPLETE, id, 78, &end());
    assert!(w.has_said(|e| matches!(e, ObjecterEvent::Notified { result: Ok(_), .. })));
    assert_eq!(w.o.next_deadline(), Instant::NEVER);
}

#[test]
fn a_notification_that_is_sent_again_may_end_before_its_reply() {
    let mut w = World::with_map();
    let id = w.notify();
    let conn = w.answer(0, &77u64.to_vec());
    w.lose_session(conn);
    let second = w.only().1.sent.unwrap();
    w.watch_notify(second, WatchNotify::COMPLETE, id, 78, &end());
    w.answer(0, &78u64.to_vec());
    assert!(w.has_said(|e| matches!(e, ObjecterEvent::Notified { result: Ok(_), .. })));
}
