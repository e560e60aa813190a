//! Connects executed requests and timeouts to the state machine of [`crate::watch`].

use crate::client_op::{ClientOp, INTERNAL};
use crate::context::{Context, Next, Out, PgContext};
use crate::ops::Op;
use crate::ops::op::{OpCode, OpRequest, watch_op};
use crate::ops::watch::WatchEvent;
use crate::watch::{Link, Sender, Watches};
use types::time::Now;
use types::{EntityName, Instant, PgId, ReqId};

#[derive(Debug, Default)]
pub struct Watchers {
    watches: Watches,
}

impl Watchers {
    /// Numbers the notifications that `op` makes. Returns false if too many are in flight.
    pub fn number_notifications(&mut self, cx: &PgContext<'_>, op: &mut ClientOp) -> bool {
        let count = op.request.ops.iter().filter(|op| op.code == OpCode::NOTIFY).count() as u32;
        if count > 0 {
            let first = self.watches.take_numbers(count);
            op.request.notify_id = u64::from(cx.view.map.epoch.0) << 32 | u64::from(first);
        }
        count == 0 || !self.watches.is_full()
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
        self.watches.apply(cx.now.mono, object, sender, events, &mut messages);
        cx.out.extend(messages.into_iter().map(Out::Watch));
    }

    /// A connection by which a client watched objects is gone.
    pub fn on_closed(&mut self, now: Now, link: Link) {
        self.watches.on_closed(now.mono, link);
    }

    /// Removes the watchers that have timed out or are blocklisted. An internal unwatch removes each from its object.
    pub fn expire(&mut self, cx: &mut Context<'_>) {
        let mut messages = Vec::new();
        let map = &cx.view.map;
        let banned = |addr: &_| map.is_blocklisted(addr);
        let gone = self.watches.expire(cx.now.mono, banned, &mut messages);
        cx.out.extend(messages.into_iter().map(Out::Watch));
        for ((pg, object), watcher) in gone {
            let (name, tid) = (EntityName::osd(cx.me), cx.store.take_token());
            let mut op = Box::new(ClientOp::own(pg, object, cx.now.mono));
            op.request.ops = vec![Op::watch(watcher.cookie, watch_op::UNWATCH, 0, 0)];
            op.request.reqid = ReqId { name, tid, inc: cx.now.wall.sec as i32 };
            op.request.caller = watcher.client;
            cx.pass_on(op, Next::Admit);
        }
    }

    /// Whether `op` removes an expired watcher whose ping was ahead of it in the object's queue. The reply to that ping has
    /// promised the client notifications for another timeout, and its leases rely on that.
    pub fn is_obsolete_expiry(&self, op: &ClientOp) -> bool {
        let internal = op.request.ops.first().filter(|_| op.origin.conn == INTERNAL);
        let Some(Ok(OpRequest::Watch { cookie, .. })) = internal.map(Op::request) else {
            return false;
        };
        let (object, watcher) = (op.request.object.clone(), op.request.caller.name);
        self.watches.is_connected(&(op.pg, object), &(watcher, cookie))
    }

    /// When [`Self::expire`] has something to do.
    pub fn next_deadline(&self) -> Instant {
        self.watches.next_deadline()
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
