//! Routes messages: from sessions to the shard of their PG, on this core or another, and replies back.

use super::clients::{Came, Parked};
use super::{Fx, OsdHop, OsdNode, fetch, peers, transports};
use crate::client_op::{Arrival, ClientOp, INTERNAL, Origin};
use crate::ops::Op;
use crate::ops::copy::CopySource;
use crate::watch::Link;
use messenger::message::Message;
use messenger::messages::internal::kind as internal;
use messenger::messages::peer::{Heartbeat, OsdCores, PeerMessage};
use messenger::messages::{OsdOpReply, TypedMessage, kind};
use messenger::table::PeerInfo;
use types::node::{ConnId, CoreId, Effect};
use types::time::Now;
use types::{EntityKind, EntityName, OsdId};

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
        self.clients.on_accepted(conn, peer);
    }

    pub(super) fn on_message(
        &mut self,
        now: Now,
        conn: ConnId,
        mut message: Message,
        came: Came,
        fx: &mut Fx,
    ) {
        if message.kind == kind::OSD_OP {
            self.on_client_message(now, conn, message, came, fx);
            return;
        }
        self.core.messenger.release(conn, came.charge, fx);
        match message.kind {
            kind::COMMAND => self.on_command(now, conn, &message, fx),
            kind::OSD_OP_REPLY if self.peers.osd_of(conn).is_some() => {
                self.on_fetch_reply(now, &mut message, fx)
            }
            kind::MON_SUBSCRIBE if self.is_osd(conn) => {
                super::leader::relay::share_maps(&mut self.core, now, conn, &message, fx)
            }
            kind::OSD_MAP if self.is_osd(conn) => self.on_peer_maps(now, message, fx),
            internal::HEARTBEAT => self.on_heartbeat(now, conn, &message, fx),
            internal::OSD_CORES => {
                if let Ok(said) = OsdCores::from_message(&message) {
                    self.peers.on_cores(&mut self.core, now, conn, said, fx);
                }
            }
            kind if PeerMessage::is_kind(kind) => {
                let Some(session) = self.clients.session(conn) else { return };
                if session.name.kind != EntityKind::Osd as u8 || session.name.num < 0 {
                    return;
                }
                let from = OsdId(session.name.num as u32);
                self.on_peer_message(now, from, message, fx);
            }
            _ => {}
        }
    }

    /// Whether an OSD is at the other end, whichever end has dialled.
    fn is_osd(&self, conn: ConnId) -> bool {
        let accepted =
            self.clients.session(conn).is_some_and(|s| s.name.kind == EntityKind::Osd as u8);
        accepted || self.peers.osd_of(conn).is_some()
    }

    fn on_heartbeat(&mut self, now: Now, conn: ConnId, message: &Message, fx: &mut Fx) {
        let Ok(beat) = Heartbeat::from_message(message) else { return };
        if self.is_osd(conn)
            && let Some(leader) = &mut self.leader
        {
            leader.lag.on_peer_epoch(&mut self.core, now, CoreId(0), conn, beat.epoch, fx);
        }
        if !beat.reply {
            let Some(session) = self.clients.session(conn) else { return };
            if session.name.kind == EntityKind::Osd as u8 && session.name.num >= 0 {
                self.on_asked(now, conn, OsdId(session.name.num as u32), beat, fx);
            }
        } else if let Some(osd) = self.peers.osd_of(conn) {
            self.on_heartbeat_reply(now, osd, beat, fx);
        } else if let Some(leader) = &mut self.leader {
            leader.heartbeats.on_front_reply(now, conn);
        }
    }

    /// To the PG's shard, on this core or another.
    pub(super) fn run_op(&mut self, now: Now, op: Box<ClientOp>, fx: &mut Fx) {
        let (core, slot) = self.core.place_of(op.pg);
        if !self.core.is_core(core) {
            self.hops.ops += 1;
            fx.push(Effect::Hop { to: core, msg: OsdHop::ClientOp(op) });
            return;
        }
        // The landing core may have had the map first, or the first map.
        let Some(view) = self.core.view.clone().filter(|view| op.epoch <= view.map.epoch) else {
            self.clients.park(&mut self.core, Parked::Op(op), fx);
            return;
        };
        self.scheduler.on_client(now.mono);
        self.shards[slot].on_client_op(now, &view, op, &mut self.outs);
        self.perform(now, slot, fx);
    }

    /// After a new map.
    pub(super) fn run_parked(&mut self, now: Now, fx: &mut Fx) {
        for parked in self.clients.take_parked() {
            match parked {
                Parked::Client { conn, message, came } => {
                    self.on_client_message(now, conn, message, came, fx)
                }
                Parked::Op(op) => self.run_op(now, op, fx),
                Parked::Peer { from, message } => self.run_peer(now, from, *message, fx),
            }
        }
    }

    pub(super) fn reply(&mut self, now: Now, origin: Origin, reply: OsdOpReply, fx: &mut Fx) {
        if self.core.is_core(origin.core) {
            if origin.conn == INTERNAL {
                return self.on_fetched(now, origin.tid, reply, fx);
            }
            self.clients.reply(&mut self.core, now, origin, reply, fx);
        } else {
            fx.push(Effect::Hop { to: origin.core, msg: OsdHop::Reply { origin, reply } });
        }
    }

    pub(super) fn on_peer_message(&mut self, now: Now, from: OsdId, message: Message, fx: &mut Fx) {
        let Ok(pg) = PeerMessage::peek_pg(&message) else { return };
        let (core, _) = self.core.place_of(pg);
        if !self.core.is_core(core) {
            self.hops.peers += 1;
            fx.push(Effect::Hop { to: core, msg: OsdHop::Peer { from, message } });
            return;
        }
        if let Ok(message) = PeerMessage::decode(&message) {
            self.run_peer(now, from, message, fx);
        }
    }

    pub(super) fn run_peer(&mut self, now: Now, from: OsdId, message: PeerMessage, fx: &mut Fx) {
        let Some(view) = self.core.view.clone() else { return };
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
            let message = message.encode();
            fx.push(Effect::Hop { to: core, msg: OsdHop::Peer { from, message } });
            return;
        }
        self.shards[slot].on_peer(now, &view, from, message, &mut self.outs);
        self.perform(now, slot, fx);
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

    pub(super) fn send_watchers_closed(&mut self, now: Now, fx: &mut Fx) {
        let closed = self.clients.take_watchers_closed();
        if closed.is_empty() {
            return;
        }
        self.core.to_others(fx, || OsdHop::WatchersClosed(closed.clone()));
        self.on_watchers_closed(now, self.core.config.core, &closed);
    }

    pub(super) fn on_watchers_closed(&mut self, now: Now, core: CoreId, closed: &[ConnId]) {
        for shard in &mut self.shards {
            closed.iter().for_each(|conn| shard.on_watcher_closed(now, Link { core, conn: *conn }));
        }
    }

    pub(super) fn on_client_message(
        &mut self,
        now: Now,
        conn: ConnId,
        message: Message,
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
            let origin =
                Origin { core: self.core.config.core, conn: INTERNAL, charge: 0, promise: 0, tid };
            let arrival = Arrival { received: now.mono, parsed: now.mono, client: None };
            let op = Box::new(ClientOp::new(origin, EntityName::osd(self.core.me), arrival, op));
            self.run_op(now, op, fx);
        } else {
            self.peers.send(&mut self.core, now, primary, pg, op.into_message(tid), fx);
        }
    }
}
