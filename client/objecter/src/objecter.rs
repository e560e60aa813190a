//! Sends operations to the OSDs that serve them, and again when the map, a session or a primary
//! changes. Start with [`Objecter::submit`].
//!
//! Invariants:
//! * An operation keeps its tid for life, so that an OSD that has executed it answers from its log.
//! * Operations of one object leave in the order of submission, resends included, and by one session:
//!   the one with the core that serves their PG (`cores.rs`), or with the OSD at the map's address.
//!   Plain reads may go to a replica instead (`replicas.rs`).
//!   Pings and reconnects of watches pass the operations that wait for room.
//! * An operation has one record (`state.rs`) in one slot (`slots.rs`), with the target of the
//!   current map (`targets.rs`).
//! * That record names the session on which it was sent. Otherwise it is *homeless*: it has no map, pool, primary,
//!   ticket or room, it is paused, or the OSD holds it back.

mod cores;
mod in_flight;
mod location;
mod replicas;
mod sessions;
mod slots;
mod state;
mod targets;
mod tokens;
mod watches;

use crate::Failure;
use crate::notice::{Heard, Notified, WatchId};
use crate::op::{ObjectOp, OpFailure, OpReply, OpSpec, Wanted};
use crate::sockets::SocketBudget;
use cores::CoreBook;
use in_flight::InFlight;
use maps::{Incremental, OsdMap};
use messenger::Message;
use messenger::auth::ClientAuth;
use messenger::messages::osd_op::flag;
use messenger::messages::{Backoff, OsdMapUpdate, OsdOpReplyRef, TypedMessage, WatchNotify, kind};
use messenger::table::Messenger;
use replicas::{Replica, Replicas};
use sessions::{Door, Session, Way};
use slots::Slots;
use state::OpState;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::task::{Context, Poll};
use targets::{Target, Targets};
use tokens::Tokens;
use types::errno::{EAGAIN, EMSGSIZE};
use types::node::{ConnId, Effect, LogLevel};
use types::time::Now;
use types::{EVersion, Epoch, FixedMap, Instant, OsdId, PgId, PoolId};
use watches::Standing;

pub(crate) use state::Owner;

/// The most operations in one request, because its message counts them in 16 bits.
const OPS_MAX: usize = u16::MAX as usize;

/// The transaction ID of an operation. Later ones are greater, but need not be consecutive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tid(pub u64);

/// What an [`Objecter`] reports to its owner, or needs from the monitors.
#[derive(Debug)]
pub enum ObjecterEvent {
    /// An operation of [`Objecter::submit`] has ended.
    Done {
        /// The ID that its submission has returned.
        tid: Tid,
        /// The OSD's reply, which may be an error, or why there is none.
        result: Result<OpReply, OpFailure>,
    },
    /// The map has reached this epoch. Pass it on to the monitor client's subscription to "osdmap".
    Map(Epoch),
    /// Epochs are missing before the maps that have arrived. Subscribe to "osdmap" again.
    MapGap {
        /// The epoch of the current map. The subscription starts at the next one.
        have: Epoch,
    },
    /// A pool is unknown: ask for the newest epoch and call [`Objecter::on_newest_epoch`].
    AskNewestEpoch,
    /// Ask the monitors for an OSD's metadata, and call [`Objecter::on_metadata`]. It occurs when
    /// an OSD is first used after a boot, and again if the reply was of another boot.
    AskMetadata {
        /// The argument of `osd metadata`.
        osd: OsdId,
        /// The epoch of that boot, to be passed back with the reply.
        up_from: Epoch,
    },
    /// An OSD has registered a watch, or refused it.
    Watching {
        /// The ID that [`Objecter::watch`] has returned.
        id: WatchId,
        /// A refusal is a negative errno.
        result: Result<(), i32>,
    },
    /// An event of a watch. None precedes [`ObjecterEvent::Watching`] or follows [`Heard::Lost`].
    Heard {
        /// The watch that has received it.
        id: WatchId,
        /// A notification, or the end of the watch.
        heard: Heard,
    },
    /// All watchers have acknowledged a notification, or its time limit has passed.
    Notified {
        /// The ID that [`Objecter::notify`] has returned.
        id: WatchId,
        /// The acknowledgements, or a negative errno.
        result: Result<Notified, i32>,
    },
}

/// Sends each operation to the OSD that serves it, and again when the map or a session changes.
///
/// Its methods send through the messenger `m`, and append events to `out` and effects to `fx`.
#[derive(Debug)]
pub struct Objecter {
    map: Option<OsdMap>,
    reply_epoch: Epoch,
    targets: Targets,
    /// It has no order. Operations are sent again in that of their tids.
    ops: Slots,
    /// Of the homeless, those that wait for room. They leave in order.
    throttled: BTreeSet<Tid>,
    /// Where the cores of OSDs listen; `None`: everything goes to the addresses in the map.
    cores: Option<CoreBook>,
    sessions: BTreeMap<Door, Session>,
    conns: FixedMap<ConnId, Door>,
    /// The ranges that OSDs hold back, by connection.
    backoffs: FixedMap<ConnId, Vec<Backoff>>,
    /// Limits the sessions with single cores; `None`: only the kernel does.
    socket_budget: Option<&'static SocketBudget>,
    /// A session could not be opened for lack of sockets, so the next tick closes others.
    lacks_sockets: bool,
    /// False only if no session is waiting to become ready, which spares every turn a look at all of them.
    is_dialling: bool,
    /// When sessions are reviewed once more. See [`Objecter::review_sessions`].
    review_at: Instant,
    deadlines: BTreeSet<(Instant, Tid)>,
    standing: BTreeMap<WatchId, Standing>,
    tokens: Tokens,
    auth: Option<ClientAuth>,
    replicas: Replicas,
    /// Whether it uses the tokens of limits, and reads and replies of replicas.
    has_extensions: bool,
    in_flight: InFlight,
    /// While the newest epoch is requested, the first operation that came later. Its pool may be newer than the reply.
    asked_newest_before: Option<Tid>,
    /// Every send, in order.
    #[cfg(test)]
    sends: Vec<Tid>,
}

impl Objecter {
    /// Creates an objecter without a map or tickets. For `to_cores`, see
    /// [`ClientConfig::to_cores`](crate::ClientConfig::to_cores).
    pub fn new(to_cores: bool) -> Self {
        Self {
            cores: to_cores.then(CoreBook::default),
            map: None,
            reply_epoch: Epoch(0),
            targets: Targets::default(),
            ops: Slots::default(),
            is_dialling: false,
            review_at: Instant::NEVER,
            throttled: BTreeSet::new(),
            sessions: BTreeMap::new(),
            conns: FixedMap::default(),
            backoffs: FixedMap::default(),
            socket_budget: None,
            lacks_sockets: false,
            deadlines: BTreeSet::new(),
            standing: BTreeMap::new(),
            tokens: Tokens::default(),
            auth: None,
            replicas: Replicas::default(),
            has_extensions: true,
            in_flight: InFlight::default(),
            asked_newest_before: None,
            #[cfg(test)]
            sends: Vec::new(),
        }
    }

    /// An objecter that sends everything to the primary's address in the map.
    pub(crate) fn without_extensions() -> Self {
        Self { has_extensions: false, ..Self::new(false) }
    }

    /// The current OSDMap, or `None` before the first has arrived.
    pub fn map(&self) -> Option<&OsdMap> {
        self.map.as_ref()
    }

    /// The epoch of the current map, or 0 before the first.
    pub fn epoch(&self) -> Epoch {
        self.map.as_ref().map_or(Epoch(0), |m| m.epoch)
    }
    /// The newest epoch in a reply of an OSD. It may be newer than the map.
    pub fn reply_epoch(&self) -> Epoch {
        self.reply_epoch
    }

    /// The number of operations that have not ended, including those of watches.
    pub fn pending(&self) -> usize {
        self.ops.len()
    }

    /// Sets the credentials for new sessions with OSDs. Nothing is sent while they are `None`.
    pub fn set_auth<H>(
        &mut self,
        now: Now,
        auth: Option<ClientAuth>,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        self.auth = auth;
        self.place_homeless(now, m, out, fx);
    }

    /// Starts an operation, which ends with [`ObjecterEvent::Done`]. It waits here while its map,
    /// pool or primary is missing, or while too much is in flight.
    pub fn submit<H>(
        &mut self,
        now: Now,
        spec: OpSpec,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Tid {
        let tid = self.next_tid();
        self.submit_as(now, (tid, Owner::Caller), spec.into(), m, out, fx);
        tid
    }

    /// Draws a number that no other request, operation or watch of this client has. Later ones are greater.
    #[inline]
    pub(crate) fn next_tid(&mut self) -> Tid {
        self.ops.next_tid()
    }

    /// As [`Objecter::submit`], with a number from [`Objecter::next_tid`] and the result's owner.
    pub(crate) fn submit_as<H>(
        &mut self,
        now: Now,
        (tid, owner): (Tid, Owner),
        mut spec: ObjectOp,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let pool = spec.object.locator().pool;
        let hash = spec.object.hash();
        let target = self.map.as_ref().and_then(|map| self.targets.find(map, pool, hash));
        match self.has_extensions {
            true => self.tokens.attach(now.mono, target.as_deref().map(Target::pg), &mut spec.ops),
            false => spec.flags &= !(flag::BALANCE_READS | flag::LOCALIZE_READS),
        }

        let mut op = OpState::new(now.mono, spec, owner, target);
        if op.spec.ops.len() > OPS_MAX {
            return self.refuse(tid, op, EMSGSIZE, out);
        }
        if op.deadline != Instant::NEVER {
            self.deadlines.insert((op.deadline, tid));
        }
        let has_recalled = self.has_extensions && self.choose_replica(now.mono, tid, &mut op);
        self.ops.insert(tid, op);

        match has_recalled {
            true => self.place_homeless(now, m, out, fx),
            false => self.place(now, tid, true, m, out, fx),
        }
    }

    /// Ends an operation that cannot be sent, as if its OSD had refused it.
    #[cold]
    fn refuse(&mut self, tid: Tid, op: OpState, result: i32, out: &mut Vec<ObjecterEvent>) {
        let version = EVersion::default();
        let reply = OpReply { result, user_version: 0, version, outcomes: Vec::new() };
        self.ops.insert(tid, op);
        self.finish(tid, Ok(reply), out);
    }

    /// The result of an operation whose owner is a task. An OSD's error is a failure too.
    #[inline]
    pub(crate) fn poll(
        &mut self,
        tid: Tid,
        context: &Context<'_>,
    ) -> Poll<Result<OpReply, Failure>> {
        self.ops.poll(tid, context)
    }

    /// Cancels an operation, without an event. An OSD may still execute it.
    pub fn cancel(&mut self, tid: Tid) {
        self.withdraw(tid);
        self.ops.remove(tid);
    }

    /// Fails the operations of tasks. Cancels those of the caller, and returns them in the order
    /// of their submission.
    pub(crate) fn fail_all(&mut self, failure: Failure) -> Vec<Tid> {
        let mut tids: Vec<Tid> = self.ops.iter().map(|(tid, _)| *tid).collect();
        tids.sort_unstable();

        let mut cancelled = Vec::new();
        for tid in tids {
            match self.ops[&tid].owner {
                Owner::Caller => {
                    self.cancel(tid);
                    cancelled.push(tid);
                }
                Owner::Task(_) => {
                    self.withdraw(tid);
                    self.ops.complete(tid, Err(failure));
                }
                Owner::Standing(_) => {}
            }
        }
        cancelled
    }

    /// Whether this is an operation of the caller or of a task that is not done yet.
    pub(crate) fn has(&self, tid: Tid) -> bool {
        self.ops.get(&tid).is_some_and(|op| !matches!(op.owner, Owner::Standing(_)))
    }

    /// Takes an operation off its session and out of all queues.
    fn withdraw(&mut self, tid: Tid) {
        let Some(op) = self.ops.get_mut(&tid) else { return };
        if op.deadline != Instant::NEVER {
            self.deadlines.remove(&(op.deadline, tid));
        }
        match op.sent.take() {
            Some(_) => self.in_flight.remove(op.bytes),
            None => _ = self.throttled.remove(&tid),
        }
    }

    /// Ends an operation, and hands the result to its owner.
    fn finish(
        &mut self,
        tid: Tid,
        result: Result<OpReply, OpFailure>,
        out: &mut Vec<ObjecterEvent>,
    ) {
        let op = &self.ops[&tid];
        match op.owner {
            Owner::Task(_) => {
                self.withdraw(tid);
                self.ops.complete(tid, result.map_err(Failure::from).and_then(OpReply::checked));
            }
            Owner::Caller => {
                self.cancel(tid);
                out.push(ObjecterEvent::Done { tid, result });
            }
            Owner::Standing(id) => {
                // An OSD may answer a resend from its log, and know nothing of this session.
                let known = op.sent.filter(|_| op.attempts == 1).zip(op.target.clone());
                self.cancel(tid);
                self.standing_answered(id, known, &result, out);
            }
        }
    }

    // Where an operation goes.

    /// Tries to send a homeless operation. `alone`: the caller does not try all of them in order.
    fn place<H>(
        &mut self,
        now: Now,
        tid: Tid,
        alone: bool,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let (Some(_), Some(op)) = (&self.map, self.ops.get_mut(&tid)) else { return };
        debug_assert!(op.sent.is_none());
        op.waits_at = None;
        // It may have to wait for a map now, and then must not keep the room from later ones.
        self.throttled.remove(&tid);
        let Some(target) = op.target.clone() else { return self.on_unknown_pool(tid, out) };
        let (Some(osd), false) = (op.osd(), op.is_paused()) else { return };
        let is_first = self.throttled.first().is_none_or(|waiting| *waiting >= tid);
        if (!is_first || !self.in_flight.has_room_for(op.bytes)) && !op.keeps_watch() {
            self.throttled.insert(tid);
            return;
        }

        // The tail replies only to a client that is connected to it. Nothing waits for that.
        if op.flags & flag::TAIL_REPLIES != 0
            && let Some(tail) = Replica::Tail.osd(&target.mapping).filter(|tail| *tail != osd)
            && let Some(door) = self.door(now, tail, &target, out)
        {
            self.connect_ahead(now, door, m, fx);
        }

        let way = self.way(now, osd, &target, m, out, fx);
        let others_wait = self.homeless_count() > 1;
        let op = self.ops.get_mut(&tid).expect("looked up above");
        op.waits_at = way.door();
        let route = match way {
            Way::Unknown | Way::Closed(_) => return,
            // Others may have waited for the same session, and nothing else would send them.
            Way::Opened(_) if alone && others_wait => return self.place_homeless(now, m, out, fx),
            Way::Opened(route) | Way::Open(route) => route,
        };
        let backoffs = self.backoffs.get(&route.conn).map_or(&[][..], Vec::as_slice);
        if backoffs.iter().any(|backoff| op.is_held_back_by(backoff)) {
            return;
        }

        let epoch = self.map.as_ref().expect("it has a target").epoch;
        m.send(now, route.conn, op.next_attempt(tid, now, epoch, route.name), fx);
        op.sent = Some(route.conn);
        self.in_flight.add(op.bytes);
        #[cfg(test)]
        self.sends.push(tid);
    }

    /// In no order. The search ends with the last of them, so it costs nothing while all operations are sent.
    fn homeless(&self) -> impl Iterator<Item = (Tid, &OpState)> {
        let unsent = self.ops.iter().filter(|(_, op)| op.sent.is_none());
        unsent.take(self.homeless_count()).map(|(tid, op)| (*tid, op))
    }

    fn homeless_count(&self) -> usize {
        self.ops.len() - self.in_flight.ops()
    }

    fn place_homeless<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let mut tids: Vec<Tid> = self.homeless().map(|(tid, _)| tid).collect();
        tids.sort_unstable();
        for tid in tids {
            self.place(now, tid, false, m, out, fx);
        }
    }

    /// After an operation left: others may have waited for its room.
    fn use_room<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        while let Some(tid) = self.next_with_room() {
            self.place(now, tid, true, m, out, fx);
        }
    }

    /// The first operation that waits for room, if there is enough for it now.
    fn next_with_room(&self) -> Option<Tid> {
        let first = self.throttled.first().copied();
        first.filter(|tid| self.in_flight.has_room_for(self.ops[tid].bytes))
    }

    /// Follows `objecter_inflight_ops` and `objecter_inflight_op_bytes`.
    pub(crate) fn set_limits(&mut self, options: &BTreeMap<String, String>, m: &mut Messenger) {
        self.in_flight.set_limits(options);
        m.widen_send_queues(self.in_flight.queue_bytes());
    }

    fn on_unknown_pool(&mut self, tid: Tid, out: &mut Vec<ObjecterEvent>) {
        let epoch = self.epoch();
        match self.ops[&tid].pool_bound {
            Some(bound) if epoch >= bound => {
                self.finish(tid, Err(OpFailure::NoSuchPool), out);
            }
            Some(_) => {}
            None if self.asked_newest_before.is_none() => {
                self.asked_newest_before = Some(self.ops.tid_bound());
                out.push(ObjecterEvent::AskNewestEpoch);
            }
            None => {}
        }
    }

    /// Takes the monitors' reply to [`ObjecterEvent::AskNewestEpoch`].
    pub fn on_newest_epoch<H>(
        &mut self,
        now: Now,
        newest: Epoch,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let Some(first_later) = self.asked_newest_before.take() else { return };
        for (tid, op) in self.ops.iter_mut() {
            if *tid < first_later && op.target.is_none() && op.pool_bound.is_none() {
                op.pool_bound = Some(newest);
            }
        }
        self.place_homeless(now, m, out, fx);
    }

    /// Takes an operation off its session.
    fn recall(&mut self, tid: Tid) {
        let op = self.ops.get_mut(&tid).expect("recalled operations exist");
        if op.sent.take().is_some() {
            self.in_flight.remove(op.bytes);
        }
    }

    // Maps.

    /// Applies full and incremental maps, and resends the operations that their OSDs may have
    /// dropped.
    pub fn on_map<H>(
        &mut self,
        now: Now,
        update: &OsdMapUpdate,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let before = self.epoch();
        let mut skipped = false;
        if let Some((epoch, bytes)) = update.fulls.last_key_value() {
            let reachable = update.incrementals.contains_key(&before.next());
            if *epoch > before && (self.map.is_none() || !reachable) {
                match OsdMap::decode(bytes) {
                    Ok(map) => {
                        skipped = self.map.is_some();
                        self.map = Some(map);
                        self.recall_changed();
                    }
                    Err(e) => log(fx, format!("full map {epoch} cannot be read: {e}")),
                }
            }
        }
        if self.map.is_some() {
            self.apply_incrementals(update, out, fx);
        }
        if skipped {
            self.standing_moved(true);
            let sent: Vec<Tid> =
                self.ops.iter().filter(|(_, op)| op.sent.is_some()).map(|(tid, _)| *tid).collect();
            sent.into_iter().for_each(|tid| self.recall(tid));
        }
        if self.epoch() > before {
            out.push(ObjecterEvent::Map(self.epoch()));
            self.close_dead_sessions(m, fx);
            self.review_sessions(now, m, out, fx);
            self.place_homeless(now, m, out, fx);
        }
    }

    fn apply_incrementals<H>(
        &mut self,
        update: &OsdMapUpdate,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        for (epoch, bytes) in update.incrementals.range(self.epoch().next()..) {
            let map = self.map.as_mut().expect("checked by the caller");
            if *epoch != map.epoch.next() {
                return out.push(ObjecterEvent::MapGap { have: map.epoch });
            }
            let applied = match Incremental::decode(bytes) {
                Ok(inc) => map.apply(&inc).map_err(|e| e.to_string()),
                Err(e) => Err(e.to_string()),
            };
            if let Err(e) = applied {
                log(fx, format!("incremental map {epoch} cannot be applied: {e}"));
                return;
            }
            self.recall_changed();
        }
    }

    /// After each new map: gives all operations their new targets, and takes those off their sessions whose interval or
    /// pause has ended with this epoch.
    fn recall_changed(&mut self) {
        self.standing_moved(false);
        let map = self.map.as_ref().expect("called after a map came");
        let mut changed = Vec::new();
        for (tid, op) in self.ops.iter_mut() {
            let object = &op.spec.object;
            if op.retarget(self.targets.find(map, object.locator().pool, object.hash())) {
                changed.push(*tid);
            }
        }
        changed.into_iter().for_each(|tid| self.recall(tid));
    }

    // Messages of OSDs.

    fn on_message<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &mut Message,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) -> Result<(), types::DecodeError> {
        match msg.kind {
            kind::OSD_OP_REPLY => {
                if self.on_reply(now, conn, msg, out)? {
                    self.place(now, Tid(msg.tid), true, m, out, fx);
                }
                self.use_room(now, m, out, fx);
            }
            kind::OSD_MAP => {
                let update = OsdMapUpdate::from_message(msg)?;
                self.on_map(now, &update, m, out, fx);
            }
            kind::OSD_BACKOFF => {
                let backoff = Backoff::from_message(msg)?;
                self.on_backoff(now, conn, backoff, m, out, fx);
            }
            kind::WATCH_NOTIFY => {
                self.on_watch_notify(conn, WatchNotify::from_message(msg)?, out);
            }
            _ => {}
        }
        Ok(())
    }

    /// True if the operation is to be sent again.
    fn on_reply(
        &mut self,
        now: Now,
        conn: ConnId,
        msg: &mut Message,
        out: &mut Vec<ObjecterEvent>,
    ) -> Result<bool, types::DecodeError> {
        let tid = Tid(msg.tid);
        let data = std::mem::take(&mut msg.data);
        let reply = OsdOpReplyRef::of(msg)?;
        self.tokens.learn(now.mono, &reply);

        let Some(op) = self.ops.get_mut(&tid) else { return Ok(false) };
        let is_of_tail =
            op.flags & reply.flags as u32 & flag::TAIL_REPLIES != 0 && reply.ops().count() == 0;
        let is_of_last_attempt = op.sent == Some(conn)
            && (reply.retry_attempt < 0 || reply.retry_attempt == op.attempts - 1);
        if !is_of_tail && !is_of_last_attempt {
            // The reply to the last attempt is still in flight.
            return Ok(false);
        }
        if reply.result == EAGAIN && op.replica.is_some() {
            op.set_replica(None);
            self.recall(tid);
            return Ok(true);
        }

        let outcomes = match op.spec.wanted {
            Wanted::Status => Vec::new(),
            Wanted::Outcomes if is_of_tail => vec![Default::default(); op.spec.ops.len()],
            Wanted::Outcomes => reply.outcomes(data)?,
        };
        self.reply_epoch = self.reply_epoch.max(reply.epoch);
        let reply = OpReply {
            result: reply.result,
            user_version: reply.user_version,
            version: reply.replay_version,
            outcomes,
        };
        self.finish(tid, Ok(reply), out);
        Ok(false)
    }

    fn on_backoff<H>(
        &mut self,
        now: Now,
        conn: ConnId,
        backoff: Backoff,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        match backoff.op {
            Backoff::BLOCK => {
                let ack = Backoff { op: Backoff::ACK_BLOCK, ..backoff.clone() };
                m.send(now, conn, ack.into_message(0), fx);
                // The OSD has dropped what it held of this range.
                let held: Vec<Tid> = self
                    .ops
                    .iter()
                    .filter(|(_, op)| op.sent == Some(conn) && op.is_held_back_by(&backoff))
                    .map(|(tid, _)| *tid)
                    .collect();
                self.backoffs.entry(conn).or_default().push(backoff);
                held.into_iter().for_each(|tid| self.recall(tid));
            }
            Backoff::UNBLOCK => {
                self.backoffs.entry(conn).or_default().retain(|b| b.id != backoff.id);
                self.place_homeless(now, m, out, fx);
            }
            _ => {}
        }
    }

    // Time.

    /// When [`Objecter::on_tick`] is due.
    pub fn next_deadline(&self) -> Instant {
        // A cancellation frees room too, and cannot send.
        if self.next_with_room().is_some() {
            return Instant::ZERO;
        }
        let op = self.deadlines.first().map_or(Instant::NEVER, |(at, _)| *at);
        op.min(self.replicas.next_deadline())
            .min(self.sessions_deadline())
            .min(self.standing_deadline())
    }

    /// Times operations out, dials lost sessions again, and pings watches.
    pub fn on_tick<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        out: &mut Vec<ObjecterEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        while let Some((at, tid)) = self.deadlines.first().copied() {
            if at > now.mono {
                break;
            }
            self.finish(tid, Err(OpFailure::TimedOut), out);
        }
        if self.recall_late_reads(now.mono) {
            self.place_homeless(now, m, out, fx);
        }
        self.sessions_tick(now, m, out, fx);
        self.use_room(now, m, out, fx);
        self.standing_tick(now, m, out, fx);
    }

    /// The PG of the objects with this hash, or `None` if the map has no such pool.
    pub fn pg_of(&self, pool: PoolId, hash: u32) -> Option<PgId> {
        let found = self.map.as_ref()?.pool(pool)?;
        Some(PgId { pool, seed: found.seed_of_hash(hash) })
    }
}

fn log<H>(fx: &mut Vec<Effect<H>>, text: String) {
    fx.push(Effect::Log { level: LogLevel::Warn, text });
}

#[cfg(test)]
mod tests;
