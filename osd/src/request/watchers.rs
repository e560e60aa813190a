//! Connects executed requests and timeouts to the state machine of [`crate::watch`].

use crate::client_op::{ClientOp, INTERNAL};
use crate::context::{Context, Next, Out, PgContext};
use crate::ops::op::{OpCode, OpRequest, watch_op};
use crate::ops::watch::{self, Hint, WatchEvent, Watcher, WatcherId};
use crate::ops::{Execution, Limits, Need, ObjectReader, Op};
use crate::watch::{Link, Sender, WatchMessage, Watches};
use maps::OsdMap;
use std::collections::VecDeque;
use types::bound::Bound;
use types::time::Now;
use types::{Decode, Encode, EntityName, Epoch, Instant, PgId, ReqId};

/// The messages to watchers that are sent at a time. The others follow in later turns.
const MESSAGES_PER_TURN: Bound =
    Bound { name: "osd.watch_messages_per_turn", value: 128, least: 1 };

#[derive(Debug, Default)]
pub struct Watchers {
    watches: Watches,
    outbox: VecDeque<WatchMessage>,
    /// The map whose blocklist has been applied.
    epoch: Epoch,
}

impl Watchers {
    /// Numbers the notifications that `op` makes. Fails with an errno if they cannot be kept.
    pub fn number_notifications(
        &mut self,
        cx: &PgContext<'_>,
        op: &mut ClientOp,
    ) -> Result<(), i32> {
        let count = op.request.ops.iter().filter(|op| op.code == OpCode::NOTIFY).count();
        if count == 0 {
            return Ok(());
        }

        op.request.notify_id = self.watches.take_ids(cx.view.map.epoch, count as u64);
        self.watches.check_room(op.pg, &op.request.object, count, op.input_bytes() as _)
    }

    /// Executes any request on the primary.
    pub fn execute(
        &self,
        map: &OsdMap,
        op: &ClientOp,
        reader: &dyn ObjectReader,
        limits: &Limits,
    ) -> Result<Box<Execution>, Need> {
        let run = |hint: Option<Hint>| watch::execute(&op.request, reader, limits, hint.as_ref());
        if op.request.ops.iter().all(|op| op.code != OpCode::LIST_WATCHERS) {
            return run(self.hint(op));
        }
        // A primary learns of stored watchers only when a request reads them, so it may not have removed these yet.
        run(Some(Hint::Fenced(fenced_in(map, &run(None)?.events))))
    }

    fn hint(&self, op: &ClientOp) -> Option<Hint> {
        let watch = op.request.ops.iter().find(|op| op.code == OpCode::WATCH)?;
        let object = (op.pg, op.request.object.clone());
        if op.origin.conn == INTERNAL {
            // A ping may have been ahead in the object's queue. Its reply has promised the client notifications for
            // another timeout, and the client's leases rely on that.
            let expired = Vec::<Watcher>::from_slice(&watch.input).ok()?;
            let ids = expired.iter().map(Watcher::id);
            return Some(Hint::Expired(
                ids.filter(|id| !self.watches.is_connected(&object, id)).collect(),
            ));
        }
        let Ok(OpRequest::Watch { cookie, .. }) = watch.request() else { return None };
        self.watches.hint(&object, &(op.request.caller.name, cookie))
    }

    /// Applies the watch events of a request whose changes are durable.
    pub fn apply(
        &mut self,
        cx: &mut PgContext<'_>,
        op: &ClientOp,
        version: u64,
        events: Vec<WatchEvent>,
    ) {
        if events.is_empty() {
            return;
        }
        let link = Link { core: op.origin.core, conn: op.origin.conn };
        let sender = Sender { link, client: op.request.caller.name, version };
        let object = (op.pg, op.request.object.clone());
        let mut messages = Vec::new();
        let fenced = fenced_in(&cx.view.map, &events);
        self.watches.apply(cx.now.mono, object.clone(), sender, events, &mut messages);
        self.watches.ban_on(cx.now.mono, &object, &fenced);
        let is_first = self.outbox.is_empty();
        self.outbox.extend(messages);
        if is_first {
            self.send(cx.out);
        }
    }

    fn send(&mut self, out: &mut Vec<Out>) {
        let waiting = self.outbox.len();
        let count = if MESSAGES_PER_TURN.is_exceeded_by(waiting) {
            MESSAGES_PER_TURN.get()
        } else {
            waiting
        };
        out.extend(self.outbox.drain(..count).map(Out::Watch));
    }

    /// A connection by which a client watched objects is gone.
    pub fn on_closed(&mut self, now: Now, link: Link) {
        self.watches.on_closed(now.mono, link);
    }

    /// Sends waiting messages, and removes watchers that have timed out or are blocklisted. One internal unwatch, whose input
    /// lists them, removes them from their object.
    pub fn expire(&mut self, cx: &mut Context<'_>) {
        let map = &cx.view.map;
        let is_new_map = std::mem::replace(&mut self.epoch, map.epoch) != map.epoch;
        if is_new_map && !(map.blocklist.is_empty() && map.range_blocklist.is_empty()) {
            self.watches.ban(cx.now.mono, |addr| map.is_blocklisted(addr));
        }
        let mut messages = Vec::new();
        let gone = self.watches.expire(cx.now.mono, &mut messages);
        self.outbox.extend(messages);
        self.send(cx.out);
        for (object, watchers) in gone {
            let (name, tid) = (EntityName::osd(cx.me), cx.store.take_token());
            let mut op = Box::new(ClientOp::own(object.0, object.1.clone(), cx.now.mono));
            let unwatch = Op::watch(watchers[0].cookie, watch_op::UNWATCH, 0, 0);
            op.request.ops = vec![Op { input: watchers.to_vec().into(), ..unwatch }];
            op.request.reqid = ReqId { name, tid, inc: cx.now.wall.sec as i32 };
            op.request.caller = watchers[0].client;
            cx.pass_on(op, Next::Admit);
        }
    }

    /// Whether `op` removes expired watchers that have all come back.
    pub fn is_obsolete_expiry(&self, op: &ClientOp) -> bool {
        op.origin.conn == INTERNAL && self.hint(op) == Some(Hint::Expired(Vec::new()))
    }

    /// When [`Self::expire`] has something to do.
    pub fn next_deadline(&self) -> Instant {
        if self.outbox.is_empty() { self.watches.next_deadline() } else { Instant::ZERO }
    }

    /// Moves the watches of objects whose hash passes `moves` to another PG, after a split or a merge.
    pub fn transfer(&mut self, from: PgId, to: PgId, moves: impl Fn(u32) -> bool) {
        self.watches.split(from, to, moves);
    }

    /// Forgets the watches of a PG that has another primary now.
    pub fn forget(&mut self, pg: PgId) {
        self.watches.forget(pg);
    }
}

/// The blocklisted watchers that `events` introduce.
fn fenced_in(map: &OsdMap, events: &[WatchEvent]) -> Vec<WatcherId> {
    let named = events.iter().flat_map(|event| match event {
        WatchEvent::Known(_, watchers) => &watchers[..],
        WatchEvent::Connected { watcher, .. } => std::slice::from_ref(watcher),
        _ => &[],
    });
    named.filter(|watcher| map.is_blocklisted(&watcher.client.addr)).map(Watcher::id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::errno::ENOTCONN;
    use crate::shard::tests::{NOW, PG, World};
    use std::time::Duration;
    use watch_op::{PING, UNWATCH, WATCH};

    fn watched(count: u64) -> World {
        let mut w = World::new();
        let watches = (0..count).map(|cookie| Op::watch(cookie, WATCH, 0, 1));
        w.send_ops(7, 1, "x", [Op::create(false)].into_iter().chain(watches).collect());
        w.settle();
        w
    }

    /// Executes a ping without applying it. Returns its result, and how many watchers it has read.
    fn try_ping(w: &mut World, cookie: u64) -> (i32, usize) {
        let op = w.request(7, 9, "x", vec![Op::watch(cookie, PING, 0, 0)]);
        let done = w.with(NOW, |parts, cx| {
            parts.requests.watchers.execute(
                &cx.view.map,
                &op,
                &op.reader(cx.store, 0),
                &cx.settings.limits,
            )
        });
        let Execution { result, events, .. } = *done.unwrap();
        let read = |event| if let WatchEvent::Known(_, all) = event { all.len() } else { 0 };
        (result, events.into_iter().map(read).sum())
    }

    #[test]
    fn only_the_first_ping_after_a_change_reads_the_watchers() {
        for count in [20, 200] {
            let mut w = watched(count);
            assert_eq!(try_ping(&mut w, 0), (0, count as usize));
            w.send(2, "x", Op::watch(0, PING, 0, 0));
            w.settle();
            assert!((0..count).all(|cookie| try_ping(&mut w, cookie) == (0, 0)));
            // The unwatch is in the store, but not durable, so the watcher is still in memory.
            w.send(3, "x", Op::watch(1, UNWATCH, 0, 0));
            assert_eq!(try_ping(&mut w, 1).0, ENOTCONN);
        }
    }

    #[test]
    fn watchers_that_expire_together_share_a_write() {
        let mut w = watched(200);
        let (later, mut turns) = (Now { mono: NOW.mono + Duration::from_secs(1), ..NOW }, 0);
        while w.with(later, |parts, _| parts.requests.watchers.next_deadline()) <= later.mono {
            w.with(later, |parts, cx| parts.requests.watchers.expire(cx));
            w.settle();
            turns += 1;
        }
        assert_eq!((turns, w.shard.shared.pgs[&PG].log().head().version), (4, 5));
        assert!((0..200).all(|cookie| try_ping(&mut w, cookie).0 == ENOTCONN));
    }

    #[test]
    fn a_fenced_watcher_goes_although_the_primary_learns_of_it_after_the_map() {
        let mut stored = watched(1).restarted();
        stored.fence();
        let mut listing = stored.request(8, 1, "x", vec![Op::new(OpCode::LIST_WATCHERS)]);
        listing.request.caller.addr.nonce = 1;
        stored.submit(listing);
        stored.settle();
        assert_eq!(stored.replies[0].1.outcomes[0].output.to_bytes()[6..], [0; 4]);

        let mut in_flight = watched(0);
        in_flight.send(2, "x", Op::watch(0, WATCH, 0, 30));
        in_flight.fence();

        for mut w in [stored, in_flight] {
            w.with(NOW, |parts, cx| parts.requests.watchers.expire(cx));
            w.settle();
            assert_eq!(try_ping(&mut w, 0).0, ENOTCONN);
        }
    }

    #[test]
    fn a_client_cannot_remove_the_watchers_of_others() {
        let mut w = watched(2);
        let client = w.request(7, 0, "x", Vec::new()).request.caller;
        let other = Watcher { client, cookie: 1, timeout: Duration::ZERO };
        w.send(
            2,
            "x",
            Op { input: Encode::to_vec(&vec![other]).into(), ..Op::watch(0, UNWATCH, 0, 0) },
        );
        w.settle();
        assert_eq!([0, 1].map(|cookie| try_ping(&mut w, cookie).0), [ENOTCONN, 0]);
    }

    #[test]
    fn a_notification_to_many_watchers_takes_several_turns() {
        let mut w = watched(200);
        w.send(2, "x", Op::notify(1, 5, b"news"));
        let sent = w.with(NOW, |parts, cx| {
            assert_eq!(parts.requests.watchers.next_deadline(), Instant::ZERO);
            parts.requests.watchers.expire(cx);
            cx.out.iter().filter(|out| matches!(out, Out::Watch(_))).count()
        });
        assert_eq!(sent, 200 - MESSAGES_PER_TURN.value);
    }
}
