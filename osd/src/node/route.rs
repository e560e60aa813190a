//! Routes messages: from sessions through the scheduler to the shard of their PG, on this core or another, and replies back.

use super::agenda::Inputs;
use super::clients::{Came, Closed, Parked};
use super::shares::{
    REQUEST_MEMORY_MIN, Work, is_exempt, is_unordered, name_of, replaced_by, request_of, resume,
};
use super::{Fx, OsdHop, OsdNode, fetch, peers, transports};
use crate::client_op::{Arrival, ClientOp, INTERNAL, KeyName, Origin};
use crate::config;
use crate::map::View;
use crate::node::hop::ToLeader;
use crate::observe::{Kept, OPS_LISTED_MAX};
use crate::ops::Op;
use crate::ops::copy::CopySource;
use crate::scheduler::{Request, RuleChanges, Started, TenantId};
use crate::watch::Link;
use messenger::message::Message;
use messenger::messages::internal::kind as internal;
use messenger::messages::peer::{Heartbeat, OsdCores, PeerMessage};
use messenger::messages::qos::TokenRequest;
use messenger::messages::scrub::{ScrubSlot, SlotStep};
use messenger::messages::{OsdOpReply, TypedMessage, kind};
use messenger::table::{LARGE_BYTES, PeerInfo};
use std::mem::take;
use types::node::{ConnId, CoreId, Effect};
use types::time::Now;
use types::{EntityKind, EntityName, Instant, OsdId, PgId};

impl OsdNode {
    pub(super) fn on_ready(&mut self, now: Now, conn: ConnId, peer: PeerInfo, fx: &mut Fx) {
        if !peer.accepted {
            self.peers.on_ready(now, conn);
            if let Some(all) = &self.transports {
                transports::log_transport(&**all, &self.peers, conn, &peer, fx);
            }
            return;
        }
        if peer.name.kind == EntityKind::Osd as u8 {
            let cores = peers::cores_of_ours(&self.core);
            self.core.messenger.send(now, conn, cores.into_message(0), fx);
        }
        self.clients.on_accepted(now.mono, conn, peer);
    }

    pub(super) fn on_message(
        &mut self,
        now: Now,
        conn: ConnId,
        message: &mut Message,
        came: Came,
        fx: &mut Fx,
    ) {
        if self.core.device_failed {
            return self.core.messenger.release(conn, came.charge, fx);
        }
        if message.kind == kind::OSD_OP {
            self.on_client_message(now, conn, message, came, fx);
            return;
        }
        if came.charge >= LARGE_BYTES
            && PeerMessage::is_kind(message.kind)
            && let Some(from) = self.accepted_osd(conn)
        {
            self.on_peer_message(now, from, Some(conn), message, fx);
            return self.peers.unwritten.add(conn, came.charge, &mut self.shards);
        }
        self.core.messenger.release(conn, came.charge, fx);
        match message.kind {
            kind::COMMAND => self.on_command(now, conn, message, fx),
            kind::OSD_OP_REPLY if self.peers.osd_of(conn).is_some() => {
                self.on_fetch_reply(now, message, fx)
            }
            kind::MON_SUBSCRIBE if self.is_osd(conn) => {
                super::leader::relay::share_maps(&mut self.core, now, conn, message, fx)
            }
            kind::OSD_MAP if self.is_osd(conn) => self.on_peer_maps(now, take(message), fx),
            internal::HEARTBEAT => self.on_heartbeat(now, conn, message, fx),
            internal::OSD_CORES => {
                if let Some(said) = self.decode_from::<OsdCores>(now, conn, message, fx) {
                    self.peers.on_cores(&mut self.core, conn, said, fx);
                }
            }
            internal::SCRUB_SLOT => {
                if let Some(from) = self.accepted_osd(conn)
                    && let Some(message) = self.decode_from(now, conn, message, fx)
                {
                    self.route_scrub_slot(now, from, self.core.me, message, fx);
                }
            }
            internal::REP_ACK if !conn.is_accepted() => {
                if let Some(from) = self.peers.osd_of(conn) {
                    self.on_peer_message(now, from, None, message, fx);
                }
            }
            kind if PeerMessage::is_kind(kind) => {
                if let Some(from) = self.accepted_osd(conn) {
                    self.on_peer_message(now, from, Some(conn), message, fx);
                }
            }
            _ => {}
        }
    }

    /// Decodes a message of this connection, or raises the alarm with the name of its peer.
    fn decode_from<T: TypedMessage>(
        &mut self,
        now: Now,
        conn: ConnId,
        message: &Message,
        fx: &mut Fx,
    ) -> Option<T> {
        let accepted = self.clients.session(conn).map(|session| session.name);
        match accepted.or_else(|| self.peers.osd_of(conn).map(EntityName::osd)) {
            Some(name) => self.core.decode(now, name, message, fx),
            None => self.core.decode(now, "an OSD", message, fx),
        }
    }

    /// The OSD that has dialled this connection.
    fn accepted_osd(&self, conn: ConnId) -> Option<OsdId> {
        let name = self.clients.session(conn)?.name;
        (name.kind == EntityKind::Osd as u8 && name.num >= 0).then_some(OsdId(name.num as u32))
    }

    /// Core 0 has this OSD's scrub slots, and sends to other OSDs. A reply for this OSD goes to the shard of its PG.
    pub(super) fn route_scrub_slot(
        &mut self,
        now: Now,
        from: OsdId,
        to: OsdId,
        message: ScrubSlot,
        fx: &mut Fx,
    ) {
        let me = self.core.me;
        let is_for_shard = to == me && matches!(message.step, SlotStep::Queued | SlotStep::Granted);
        let (core, slot) =
            if is_for_shard { self.core.place_of(message.pg) } else { (CoreId(0), 0) };
        if !self.core.is_core(core) {
            fx.push(Effect::Hop { to: core, msg: OsdHop::ScrubSlot { from, to, message } });
        } else if is_for_shard {
            self.shards[slot].on_scrub_slot(from, message);
        } else if to != me {
            self.peers.send_to_osd(&mut self.core, now, to, message.into_message(0), fx);
        } else if let Some(leader) = &mut self.leader {
            let limit = config::scrub_slots(&self.core.settings);
            for (to, reply) in leader.scrub_slots.on_message(now.mono, limit, from, message) {
                self.route_scrub_slot(now, me, to, reply, fx);
            }
        }
    }

    /// Whether an OSD is at the other end, whichever end has dialled.
    fn is_osd(&self, conn: ConnId) -> bool {
        let accepted =
            self.clients.session(conn).is_some_and(|s| s.name.kind == EntityKind::Osd as u8);
        accepted || self.peers.osd_of(conn).is_some()
    }

    fn on_heartbeat(&mut self, now: Now, conn: ConnId, message: &Message, fx: &mut Fx) {
        let Some(beat) = self.decode_from::<Heartbeat>(now, conn, message, fx) else { return };
        if self.is_osd(conn)
            && let Some(leader) = &mut self.leader
        {
            leader.lag.on_peer_epoch(&mut self.core, now, CoreId(0), conn, beat.epoch, fx);
        }
        if !beat.reply {
            if let Some(osd) = self.accepted_osd(conn) {
                self.on_asked(now, conn, osd, beat, fx);
            }
        } else if let Some(osd) = self.peers.osd_of(conn) {
            self.on_heartbeat_reply(now, osd, beat, fx);
        } else if let Some(leader) = &mut self.leader {
            leader.heartbeats.on_front_reply(&self.core, now, conn, beat);
        }
    }

    /// To the PG's shard, on this core or another.
    pub(super) fn run_op(&mut self, now: Now, op: Box<ClientOp>, fx: &mut Fx) {
        // The landing core may have had the map first, or the first map. An older map may not show the PG's core.
        let Some(view) = self.core.view.clone().filter(|view| op.epoch <= view.map.epoch) else {
            self.clients.park(&mut self.core, Parked::Op(op), fx);
            return;
        };
        let (core, slot) = self.core.place_of(op.pg);
        if !self.core.is_core(core) {
            self.hops.ops += 1;
            fx.push(Effect::Hop { to: core, msg: OsdHop::ClientOp(op) });
            return;
        }
        self.shards[slot].shared.gate.on_request(now.mono, &op);
        self.scheduler.on_client(now.mono);
        let op = match op.origin.conn {
            INTERNAL => Some(op),
            _ => self.schedule_op(now, &view, slot, op, fx),
        };
        if let Some(op) = op {
            self.shards[slot].on_client_op(now, &view, op, &mut self.outs);
            self.perform(now, slot, fx);
        }
    }

    /// After a new map.
    pub(super) fn run_parked(&mut self, now: Now, fx: &mut Fx) {
        for parked in self.clients.take_parked() {
            match parked {
                Parked::Client { conn, mut message, came } => {
                    self.on_client_message(now, conn, &mut message, came, fx)
                }
                Parked::Op(op) => self.run_op(now, op, fx),
                Parked::Peer { from, message } => self.run_peer(now, from, *message, fx),
            }
        }
    }

    /// Takes a request that has its reply back to its session, on this core or another.
    pub(super) fn reply(&mut self, now: Now, mut op: Box<ClientOp>, fx: &mut Fx) {
        if !self.core.is_core(op.origin.core) {
            fx.push(Effect::Hop { to: op.origin.core, msg: OsdHop::Reply(op) });
        } else if op.origin.conn == INTERNAL {
            self.on_fetched(now, op.origin.tid, op.take_reply(), fx);
        } else {
            self.clients.reply(&mut self.core, now, op.origin, op.take_reply(), fx);
        }
    }

    /// `session` is the one that has brought the message, if `from` has dialled it to this core.
    pub(super) fn on_peer_message(
        &mut self,
        now: Now,
        from: OsdId,
        session: Option<ConnId>,
        message: &mut Message,
        fx: &mut Fx,
    ) {
        let sender = EntityName::osd(from);
        let Some(pg) = self.core.decode_with(PeerMessage::peek_pg, now, sender, message, fx) else {
            return;
        };
        let (core, _) = self.core.place_of(pg);
        if !self.core.is_core(core) {
            self.hops.peers += 1;
            let message = Box::new(take(message));
            fx.push(Effect::Hop { to: core, msg: OsdHop::Peer { from, message } });
            return;
        }
        let decode = |message: &Message| PeerMessage::decode_from(message, session);
        if let Some(message) = self.core.decode_with(decode, now, sender, message, fx) {
            self.run_peer(now, from, message, fx);
        }
    }

    pub(super) fn run_peer(&mut self, now: Now, from: OsdId, message: PeerMessage, fx: &mut Fx) {
        let Some(view) = &self.core.view else { return };
        if message.epoch > view.map.epoch {
            self.clients.park(
                &mut self.core,
                Parked::Peer { from, message: Box::new(message) },
                fx,
            );
            return;
        }
        if !view.booted {
            return;
        }
        let (core, slot) = self.core.place_of(message.pg);
        if !self.core.is_core(core) {
            // A PG that the map has just made.
            let message = Box::new(message.encode());
            fx.push(Effect::Hop { to: core, msg: OsdHop::Peer { from, message } });
            return;
        }
        // Messages about chunks keep their order across the PGs of a split.
        let is_replicated = view.map.pool(message.pg.pool).is_some_and(|pool| pool.is_replicated());
        if is_replicated && !self.log_queue.admit(&message) {
            return self.log_queue.push(from, message);
        }
        self.shards[slot].on_peer(now, view, from, message, &mut self.outs);
        self.perform(now, slot, fx);
    }

    /// Continues with the messages that earlier turns had no room for.
    pub(super) fn run_log_queue(&mut self, now: Now, fx: &mut Fx) {
        while let Some((from, message)) = self.log_queue.next() {
            let (core, slot) = self.core.place_of(message.pg);
            // Only a PG whose pool has been deleted meanwhile can belong to another core.
            let is_served = self.core.is_core(core) && !self.core.device_failed;
            if let Some(view) = self.core.view.as_ref().filter(|view| view.booted && is_served) {
                self.shards[slot].on_peer(now, view, from, message, &mut self.outs);
                self.perform(now, slot, fx);
            }
        }
    }

    /// The answer from another OSD.
    pub(super) fn on_fetch_reply(&mut self, now: Now, message: &mut Message, fx: &mut Fx) {
        let Ok(reply) = OsdOpReply::take_from(message) else { return };
        self.on_fetched(now, message.tid, reply, fx);
    }

    /// The answer, from there or from a shard of this one.
    pub(super) fn on_fetched(&mut self, now: Now, tid: u64, reply: OsdOpReply, fx: &mut Fx) {
        self.end_fetch(now, fetch::split_tid(tid), Ok(reply), fx);
    }

    fn end_fetch(
        &mut self,
        now: Now,
        (slot, request): (usize, u64),
        reply: Result<OsdOpReply, i32>,
        fx: &mut Fx,
    ) {
        if let Some((shard, view)) = self.shards.get_mut(slot).zip(self.core.view.as_ref()) {
            shard.on_fetched(now, view, request, reply, &mut self.outs);
            self.perform(now, slot, fx);
        }
    }

    /// Informs all cores of the clients' connections that have closed in this turn.
    pub(super) fn send_closed(&mut self, now: Now, fx: &mut Fx) {
        let Some(closed) = self.clients.take_closed() else { return };
        self.core.to_others(fx, || OsdHop::Closed(Box::new(closed.clone())));
        self.on_closed(now, self.core.config.core, &closed);
    }

    pub(super) fn on_closed(&mut self, now: Now, core: CoreId, closed: &Closed) {
        // Their clients resend these requests, or have gone.
        let is_closed =
            |op: &ClientOp| closed.all.iter().any(|of| of.has_connection_of(&op.origin));
        self.take_waiting(now.mono, is_closed);
        self.clients.drop_parked(is_closed);
        for shard in &mut self.shards {
            closed.all.iter().for_each(|origin| shard.shared.gate.connections.end(origin));
            closed
                .watchers
                .iter()
                .for_each(|conn| shard.on_watcher_closed(now, Link { core, conn: *conn }));
        }
    }

    pub(super) fn on_client_message(
        &mut self,
        now: Now,
        conn: ConnId,
        message: &mut Message,
        came: Came,
        fx: &mut Fx,
    ) {
        if let Some(op) = self.clients.on_request(&mut self.core, now, conn, message, came, fx) {
            self.run_op(now, op, fx);
        }
    }

    /// Continues with the clients that have read some of their replies.
    pub(super) fn run_stalled(&mut self, now: Now, fx: &mut Fx) {
        for conn in self.clients.take_stalled() {
            while let Some(op) = self.clients.next_stalled(&mut self.core, now, conn, fx) {
                self.run_op(now, op, fx);
            }
        }
    }

    /// Asks for `source` for the shard in `slot`. Without a primary nothing is sent: the shard asks
    /// again.
    pub(super) fn fetch(
        &mut self,
        now: Now,
        slot: usize,
        request: u64,
        source: CopySource,
        ops: Vec<Op>,
        fx: &mut Fx,
    ) {
        let Some(view) = self.core.view.clone() else { return };
        let map = &view.map;
        let refused = match map.pools.get(&source.locator.pool) {
            None => Some(crate::ops::errno::ENOENT),
            Some(pool) if !super::placed::is_served(pool) => Some(crate::ops::errno::EOPNOTSUPP),
            Some(_) => None,
        };
        if let Some(errno) = refused {
            return self.end_fetch(now, (slot, request), Err(errno), fx);
        }
        let Ok(raw) = map.object_to_raw_pg(&source.locator, &source.name) else { return };
        let pg = map.fold_pg(raw);
        let Some(primary) = map.pg_to_up_acting(pg).primary() else { return };
        let (tid, op) =
            (fetch::tid(slot, request), fetch::request(source, ops, pg, raw.seed, map.epoch));
        if primary == self.core.me {
            let origin = Origin::new(self.core.config.core, INTERNAL, tid);
            let arrival =
                Arrival { received: now.mono, parsed: now.mono, client: None, key: KeyName::NONE };
            let op = ClientOp::new(origin, EntityName::osd(self.core.me), arrival, op);
            self.run_op(now, op, fx);
        } else {
            self.peers.send(&mut self.core, now, primary, pg, &op.into_message(tid), fx);
        }
    }
}

/// The way through the scheduler, and what becomes of waiting requests when their PG or their connection ends.
impl OsdNode {
    /// Returns a client's request if it starts now.
    #[inline]
    pub(super) fn schedule_op(
        &mut self,
        now: Now,
        view: &View,
        slot: usize,
        mut op: Box<ClientOp>,
        fx: &mut Fx,
    ) -> Option<Box<ClientOp>> {
        let mut request = request_of(&op);
        if self.receipts.redeem(&op, request.in_bytes) {
            return Some(op);
        }
        let is_exempt = is_exempt(view, &op);
        let tenant = self.scheduler.identify(name_of(&op), &mut request);
        if is_exempt && (op.request.ops.iter().all(is_unordered) || !self.is_behind(tenant, &op)) {
            return Some(op);
        }
        op.origin.ticket = self.scheduler.try_start(now.mono, tenant, request);
        match op.origin.ticket {
            Some(_) => Some(op),
            None => self.delay(now, view, slot, (tenant, request), op, fx),
        }
    }

    /// Queues a request for which the scheduler has no room, or returns it if it must not wait.
    fn delay(
        &mut self,
        now: Now,
        view: &View,
        slot: usize,
        (tenant, request): (TenantId, Request),
        mut op: Box<ClientOp>,
        fx: &mut Fx,
    ) -> Option<Box<ClientOp>> {
        let (shard, is_resent) = (&self.shards[slot], op.retry_attempt > 0);
        if shard.rejects(view, &op) {
            return Some(op);
        }
        // A write has been paid for with its first attempt. The gate may still drop one that is only running.
        let has_run = request.is_write && shard.has_logged(&op);
        let is_running = is_resent && request.is_write && self.scheduler.is_running(&request);
        // A fetch serves a copy that has had its turn. That copy holds up those of other tenants, and repeats a late fetch.
        let is_due = has_run || op.is_fetch();
        if is_due || (is_running || !shard.serves(&op)) && !self.is_behind(tenant, &op) {
            op.origin.ticket = Some(self.scheduler.force(now.mono, tenant, request));
            return Some(op);
        }
        if is_resent
            && let Some(earlier) = replaced_by(&op, self.scheduler.waiting_of(tenant))
            && !self.shards[slot].rejects(view, earlier)
        {
            // The client accepts only the reply to its newest attempt.
            if op.retry_attempt >= earlier.retry_attempt {
                std::mem::swap(earlier, &mut op);
            }
            self.clients.dropped(&mut self.core, op.origin, fx);
            return None;
        }
        // A throttled request returns its part of the connection's budget, which other images may need.
        let memory = (op.origin.charge + op.origin.promise).max(REQUEST_MEMORY_MIN) as u64;
        let borrowed = if self.scheduler.may_borrow(tenant, memory) { memory } else { 0 };
        if borrowed > 0 {
            self.clients.dropped(&mut self.core, op.origin, fx);
            (op.origin.charge, op.origin.promise) = (0, 0);
        } else if self.scheduler.has_limits(tenant) {
            self.clients.on_limited(&mut self.core, op.origin, fx);
        }
        self.scheduler.push(now.mono, tenant, request, borrowed, Work::Op(slot, op));
        None
    }

    /// Whether an earlier request of the same client for the same object waits.
    fn is_behind(&mut self, tenant: TenantId, op: &ClientOp) -> bool {
        let is_before = |other: &ClientOp| {
            other.hash == op.hash && other.request.caller.name == op.request.caller.name
        };
        self.scheduler.waiting_of(tenant).any(|work| work.op().is_some_and(is_before))
    }

    /// Starts the requests and the steps of background work whose turn it is.
    pub(super) fn run_scheduled(&mut self, now: Now, fx: &mut Fx) {
        self.scheduler.settle(now);
        for shard in &mut self.shards {
            shard.shared.settings.clients_until = self.scheduler.clients_until();
        }
        while let Some(view) = &self.core.view
            && let Some(Started { work, ticket, limit_wait }) = self.scheduler.next(now)
        {
            let slot = match work {
                Work::Step(slot, step) => {
                    self.shards[slot].on_step(now, view, step, &mut self.outs);
                    slot
                }
                Work::Op(slot, mut op) => {
                    resume(now.mono, &mut op, ticket, limit_wait);
                    self.shards[slot].on_client_op(now, view, op, &mut self.outs);
                    slot
                }
            };
            self.perform(now, slot, fx);
        }
    }

    /// Asks the monitor for the tokens that this core is short of.
    #[inline]
    pub(super) fn request_tokens(&mut self, now: Now, fx: &mut Fx) {
        let demands = self.scheduler.take_demands(now.mono);
        if !demands.is_empty() {
            let request = TokenRequest { core: self.core.config.core.0, demands };
            self.send_to_monitor(now, request.into_message(0), fx);
        }
    }

    /// Sends a message that may be lost.
    pub(super) fn send_to_monitor(&mut self, now: Now, message: Message, fx: &mut Fx) {
        self.agenda.note(Inputs::Other);
        match &mut self.leader {
            Some(leader) => _ = leader.send_mon(&mut self.core, now, message, fx),
            None => fx.push(ToLeader::ToMonitor(message).hop()),
        }
    }

    pub(super) fn follow_rules(&mut self, now: Now, changes: RuleChanges) {
        for shard in &mut self.shards {
            shard.shared.images.follow_rules(&changes.added, &changes.removed);
        }
        if changes.added.iter().any(|(_, rule)| rule.image.is_some() && rule.image_id.is_none()) {
            self.stats.request_at(now.mono + super::stats::IMAGES_EVERY_MIN);
        }
        self.scheduler.change_rules(now.mono, changes);
    }

    /// Drops the waiting requests of a PG whose interval has ended, as the PG has dropped its own.
    pub(super) fn drop_waiting_of_pg(&mut self, now: Now, slot: usize, pg: PgId, fx: &mut Fx) {
        let origins = self.take_waiting(now.mono, |op| op.pg == pg);
        if let Some(view) = self.core.view.as_ref().filter(|_| !origins.is_empty()) {
            self.shards[slot].drop_all(now, view, origins, &mut self.outs);
            self.perform(now, slot, fx);
        }
    }

    fn take_waiting(&mut self, now: Instant, test: impl Fn(&ClientOp) -> bool) -> Vec<Origin> {
        let taken = self.scheduler.extract(now, |work| work.op().is_some_and(&test));
        taken.iter().filter_map(Work::op).map(|op| op.origin).collect()
    }

    /// The waiting requests, for dumps.
    pub(super) fn scheduled_ops(&self) -> impl Iterator<Item = Kept> {
        let kept = |(work, is_limited): (&Work, bool)| {
            let reason = if is_limited { "waiting for its limit" } else { "waiting for its share" };
            Some(work.op()?.kept(Some(reason)))
        };
        self.scheduler.waiting().filter_map(kept).take(OPS_LISTED_MAX)
    }
}
