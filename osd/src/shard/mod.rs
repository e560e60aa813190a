//! One store shard and the PGs on it. [`Shard`] takes the inputs of its core and passes each to a part; the parts own the
//! state and make the decisions. Start with [`Shard::on_client_op`], and with [`crate::context`] for how parts interact.

mod bench;
mod dispatch;
mod held;
mod lifecycle;
mod loader;
mod reload;
mod report;
mod reshape;
#[cfg(test)]
pub(crate) mod tests;

use crate::backend::{Event, Tuning};
use crate::client_op::{ClientOp, Origin};
use crate::context::{
    Action, Context, FailedRead, Next, OnDurable, Out, ReadTarget, Shared, Step, Task, Work,
};
use crate::map::View;
use crate::pg::{Input as PgInput, Pg, Verdict};
use crate::request::{self, Requests};
use crate::scrub::{reserver, schedule, scrubber};
use crate::watch::Link;
use bench::Bench;
use bytes::Bytes;
use dispatch::Parts;
pub(crate) use loader::{MAP_KEY, osd_object};
use messenger::messages::OsdOpReply;
use messenger::messages::force::ForceOrder;
use messenger::messages::internal::pg_state;
use messenger::messages::peer::PeerMessage;
use messenger::messages::revocations::PurgedSnaps;
use messenger::messages::scrub::{ScrubOrder, ScrubSlot};
use reload::{HeldMap, Reload};
use seastore::{
    IoCompletion, ReadError, Store, StoreConfig, StoreError, StoreEvent, SubmitError, Transaction,
};
use std::time::Duration;
use types::time::Now;
use types::{Instant, OsdId, PgId, PoolId};

/// How often a stray copy reports to its primary. It may have been down when the primary ordered its removal.
const STRAYS_EVERY: Duration = Duration::from_secs(5);

pub struct Shard {
    pub(crate) shared: Shared,
    parts: Parts,
    reload: Option<Reload>,
    /// When stray copies report next.
    strays_at: Instant,
    /// A buffer that is reused.
    events: Vec<StoreEvent>,
}

impl Shard {
    pub fn new(me: OsdId, config: StoreConfig) -> Self {
        Self {
            shared: Shared::new(me, config),
            parts: Parts::default(),
            reload: None,
            strays_at: Instant::ZERO,
            events: Vec::new(),
        }
    }

    /// Calls `f`, and then runs the actions that it has deferred.
    fn with<R>(
        &mut self,
        now: Now,
        view: &View,
        out: &mut Vec<Out>,
        f: impl FnOnce(&mut Parts, &mut Context<'_>) -> R,
    ) -> R {
        let cx = &mut self.shared.context(now, view, out);
        let result = f(&mut self.parts, cx);
        self.parts.settle(cx);
        result
    }

    pub fn index(&self) -> u16 {
        self.shared.store.index
    }

    pub fn store(&self) -> &Store {
        &self.shared.store
    }

    /// How many pages of metadata and logs of PGs count as lost.
    pub fn lost_metadata(&self) -> usize {
        self.shared.store.lost.count()
    }

    pub(crate) fn store_mut(&mut self) -> &mut Store {
        self.shared.store.inner_mut()
    }

    pub fn tune_backends(&mut self, tuning: Tuning) {
        self.parts.backends.tune(tuning);
    }

    /// The OSD starts from this map.
    pub fn on_stored_map(&mut self, view: &View) {
        self.shared.pgs.values_mut().for_each(|slot| slot.on_stored_map(view));
        self.parts.backends.on_stored_map(view, self.shared.me);
    }

    pub fn mount(&mut self, out: &mut Vec<Out>) {
        self.shared.store.mount(out);
    }

    /// Whether everything that was stored is loaded, as far as it can be read.
    pub fn is_mounted(&self) -> bool {
        self.parts.loader.is_mounted() && self.reload.is_none()
    }

    /// Takes the map that was stored last. It is empty if it cannot be read.
    pub fn take_stored_map(&mut self) -> Option<Bytes> {
        self.parts.loader.take_stored_map()
    }

    /// Whether everything that was submitted is durable.
    pub fn is_quiet(&self) -> bool {
        self.shared.store.is_quiet()
    }

    /// Submits a transaction of the core itself, such as the stored map.
    pub fn submit_raw(&mut self, txn: Transaction) {
        self.shared.store.submit(txn, OnDurable::Nothing);
    }

    /// Makes the store write a journal record that changes nothing.
    pub fn touch_journal(&mut self) {
        let touch = seastore::TxnOp::Touch { o: osd_object().into() };
        self.shared.store.submit(vec![touch].into(), OnDurable::Optional);
    }

    pub fn on_client_op(&mut self, now: Now, view: &View, op: Box<ClientOp>, out: &mut Vec<Out>) {
        self.with(now, view, out, |parts, cx| parts.on_request(cx, op, Next::Admit));
    }

    /// Whether the PG of a request would run it now. Otherwise the request waits in the PG or is dropped.
    pub fn serves(&self, op: &ClientOp) -> bool {
        let serves = |pg: &Pg| op.is_for_any_replica() || pg.serves();
        self.shared.pgs.get(&op.pg).is_some_and(|slot| serves(slot))
    }

    /// Whether the gate would reject a request now.
    pub fn rejects(&self, view: &View, op: &ClientOp) -> bool {
        let Shared { me, pgs, gate, .. } = &self.shared;
        pgs.get(&op.pg).is_some_and(|slot| gate.rejection(view, *me, slot, op).is_some())
    }

    /// Drops requests that have waited for this shard, so that their clients resend them.
    pub fn drop_all(&mut self, now: Now, view: &View, origins: Vec<Origin>, out: &mut Vec<Out>) {
        self.shared.context(now, view, out).drop_all(origins);
    }

    /// Whether an earlier attempt of a request is in the log of its PG.
    pub fn has_logged(&self, op: &ClientOp) -> bool {
        let slot = self.shared.pgs.get(&op.pg);
        slot.is_some_and(|slot| slot.log().find(&op.request.reqid).is_some())
    }

    /// Takes a message from another OSD, whose epoch is not newer than this one's.
    pub fn on_peer(
        &mut self,
        now: Now,
        view: &View,
        from: OsdId,
        message: PeerMessage,
        out: &mut Vec<Out>,
    ) {
        self.shared.recorder.now = now;
        self.with(now, view, out, |parts, cx| parts.on_peer(cx, from, message));
    }

    /// The session with `osd` was lost, and messages in either direction may have been too.
    pub fn on_peer_reset(&mut self, now: Now, view: &View, osd: OsdId, out: &mut Vec<Out>) {
        self.with(now, view, out, |parts, cx| {
            for id in pgs_where(cx, |pg| pg.is_primary() && pg.mapping().names(osd)) {
                parts.with_pg(cx, id, |_, cx| cx.input(PgInput::PeerReset(osd)));
            }
            cx.ack_again(osd);
            cx.tasks.exchanges().on_session_lost(osd);
            parts.on_backend_event(cx, Event::PeerReset(osd));
        });
    }

    /// Takes a new map. `gap`: epochs before it were never seen. `mine`: the PGs that it places on this shard.
    pub fn on_map(
        &mut self,
        now: Now,
        view: &View,
        gap: bool,
        new_pools: &[PoolId],
        mine: &[PgId],
        out: &mut Vec<Out>,
    ) {
        if let Some(reload) = &mut self.reload {
            let (new_pools, mine) = (new_pools.to_vec(), mine.to_vec());
            return reload.hold(HeldMap { view: view.clone(), gap, new_pools, mine });
        }
        self.with(now, view, out, |parts, cx| parts.on_map(cx, gap, new_pools, mine));
    }

    /// The process is stopping, so this shard serves no more reads.
    pub fn end_reads(&mut self) {
        self.shared.lease.ended = true;
    }

    /// The lease has been extended.
    pub fn on_lease(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        self.with(now, view, out, |_, cx| Requests::on_lease(cx));
    }

    /// The scheduler allows a step of background work.
    pub fn on_step(&mut self, now: Now, view: &View, step: Step, out: &mut Vec<Out>) {
        self.shared.recorder.now = now;
        self.with(now, view, out, |_, cx| cx.defer(Action::Step(step)));
    }

    /// Takes the reply to an [`Out::Fetch`], or the error for which it could not be sent.
    pub fn on_fetched(
        &mut self,
        now: Now,
        view: &View,
        request: u64,
        reply: Result<OsdOpReply, i32>,
        out: &mut Vec<Out>,
    ) {
        self.with(now, view, out, |parts, cx| parts.requests.copies.on_fetched(cx, request, reply));
    }

    /// A connection through which a client watched objects has closed.
    pub fn on_watcher_closed(&mut self, now: Now, link: Link) {
        self.parts.requests.watchers.on_closed(now, link);
    }

    /// The operator gives up the unfound objects of a PG.
    pub fn on_verdict(
        &mut self,
        now: Now,
        view: &View,
        id: PgId,
        verdict: Verdict,
        out: &mut Vec<Out>,
    ) {
        self.with(now, view, out, |parts, cx| {
            parts.with_pg(cx, id, |parts, cx| parts.backends.of_mut(cx.pg).on_verdict(cx, verdict));
            parts.with_pg(cx, id, |_, cx| request::verdict::start(cx, verdict));
        });
    }

    /// Queues the scrubs that the monitor has ordered.
    pub fn order_scrubs(&mut self, order: &ScrubOrder) {
        schedule::order(&mut self.shared.pgs, order);
    }

    pub fn on_purged(&mut self, purged: &PurgedSnaps) {
        self.shared.hints.add_removed(&mut self.shared.store, purged.pool, &purged.snaps);
    }

    pub fn on_scrub_slot(&mut self, from: OsdId, reply: ScrubSlot) {
        reserver::on_slot(&self.shared, from, reply);
    }

    /// Moves the recovery of some PGs to the front of the queue until they are clean, or cancels that.
    pub fn on_force(&mut self, now: Now, view: &View, order: &ForceOrder, out: &mut Vec<Out>) {
        let bit =
            if order.backfill { pg_state::FORCED_BACKFILL } else { pg_state::FORCED_RECOVERY };
        self.with(now, view, out, |parts, cx| {
            for pg in &order.pgs {
                if let Some(cx) = &mut cx.resolve(*pg).filter(|cx| cx.pg.is_primary()) {
                    cx.pg.force(bit, !order.cancel);
                    cx.report_soon();
                }
            }
            parts.pushes.admit(cx)
        });
    }

    pub fn has_space_for_bench(&self, span_bytes: u64) -> bool {
        self.shared.store.space().fits(span_bytes)
    }

    /// Starts to write `blocks` blocks of `block_bytes`.
    pub fn start_bench(&mut self, now: Instant, blocks: u64, block_bytes: usize, span_bytes: u64) {
        self.parts.bench = Some(Bench::new(now, blocks, block_bytes, span_bytes));
    }

    /// Returns how long the benchmark took, once, when it is done.
    pub fn take_benched(&mut self, now: Instant) -> Option<Duration> {
        Some(self.parts.bench.take_if(|bench| bench.is_done())?.finish(now, &mut self.shared.store))
    }

    pub fn on_tick(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        self.shared.recorder.now = now;
        self.shared.pgs.values_mut().for_each(|pg| pg.local.executed.note_time(now.wall));
        self.parts.loader.on_tick(&mut self.shared);
        self.store_mut().confirm_if_idle(now.mono);
        let strays = now.mono >= self.strays_at;
        if strays {
            self.strays_at = now.mono + STRAYS_EVERY;
        }
        self.with(now, view, out, |parts, cx| {
            parts.pushes.admit(cx);
            parts.receiver.grant_reservations(cx);
            crate::recovery::limit_changes(cx);
            let is_busy = |pg: &Pg| {
                !pg.is_settled()
                    || pg.is_removing_surplus()
                    || pg.has_unpublished_writes()
                    || strays && pg.is_stray()
            };
            for id in pgs_where(cx, is_busy) {
                parts.with_pg(cx, id, |parts, cx| {
                    cx.pg.set_queued(parts.pushes.holds_back(id));
                    cx.input(PgInput::Tick)
                });
                parts.with_pg(cx, id, |_, cx| {
                    if let Some(osd) = cx.pg.too_full_replica(cx.me) {
                        cx.input(PgInput::TooFull(osd));
                    }
                });
                // Reads of the objects that are not unfound need not wait for the verdict.
                if cx.pgs.get(&id).is_some_and(|slot| slot.awaits_verdict()) {
                    parts.with_pg(cx, id, |_, cx| Requests::unblock(cx));
                }
            }
        });
        if self.is_mounted() {
            for task in self.shared.store.take_retries() {
                if let Some(task) = self.resume_load(now, Some(view), task, &Ok(()), out) {
                    self.with(now, view, out, |parts, cx| parts.resume(cx, task));
                }
            }
        }
        self.on_lease(now, view, out);
        self.with(now, view, out, |parts, cx| parts.requests.on_tick(cx));
        self.shared.store.faults.on_tick(now.mono);
        self.shared.tasks.exchanges().on_tick();
        self.with(now, view, out, |parts, cx| parts.on_backend_event(cx, Event::Tick));
        self.with(now, view, out, |_, cx| schedule::report_suspects(cx));
        self.with(now, view, out, |parts, cx| parts.on_damage_tick(cx));
        self.with(now, view, out, |parts, cx| parts.start_chores(cx));
        self.start_scrub(now, view, out);
        if self.is_mounted() {
            self.with(now, view, out, |_, cx| cx.report_space(true));
        }
    }

    /// When [`Self::on_wake`] has something to do.
    pub fn wake_at(&self) -> Instant {
        if self.shared.tasks.has_ready_tasks() {
            return Instant::ZERO;
        }
        let others = self.parts.requests.watchers.next_deadline().min(self.shared.store.wake_at());
        others.min(self.shared.tasks.wake_at()).min(self.parts.backends.wake_at())
    }

    pub fn on_wake(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        if now.mono >= self.parts.requests.watchers.next_deadline() {
            self.with(now, view, out, |parts, cx| parts.requests.watchers.expire(cx));
        }
        if now.mono >= self.parts.backends.wake_at() {
            self.with(now, view, out, |parts, cx| parts.on_backend_event(cx, Event::Wake));
        }
        if now.mono >= self.shared.tasks.wake_at() || self.shared.tasks.has_ready_tasks() {
            self.shared.tasks.give_turn();
            self.with(now, view, out, |parts, cx| parts.run_tasks(cx));
        }
    }

    /// Starts the next scrub, unless one is running.
    pub fn start_scrub(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        self.with(now, view, out, |_, cx| scrubber::start_next(cx));
    }

    /// Whether another end of a turn would step the store or send acknowledgements.
    pub fn has_work_left(&self) -> bool {
        self.shared.store.needs_step() || self.shared.owes_acks()
    }

    pub fn end_of_turn(&mut self, now: Now, view: Option<&View>, out: &mut Vec<Out>) {
        self.shared.recorder.now = now;
        match view {
            Some(view) => self.with(now, view, out, |parts, cx| {
                parts.requests.end_of_turn(cx);
                parts.settle(cx);
                cx.send_acks();
                cx.store.retry_delayed();
                parts.settle(cx);
                if parts.requests.waits_for_store() && cx.store.is_current() && cx.store.accepting()
                {
                    parts.requests.on_store_ready(cx);
                }
            }),
            None => self.shared.store.retry_delayed(),
        }
        if let Some(bench) = &mut self.parts.bench {
            bench.poll(&mut self.shared.store);
        }
        self.store_mut().on_time(now.mono);
        loop {
            if let Some(reload) = self.reload.take() {
                self.reload = reload.step(&mut self.parts, &mut self.shared, now, out);
            }
            if self.try_unload(now, view, out) {
                continue;
            }
            self.shared.store.end_of_turn(&mut self.events, out);
            if self.events.is_empty() {
                break;
            }
            self.on_events(now, view, out);
            // The next turn follows at once. Another step in this one would make it long.
            if self.shared.store.wants_turn() {
                break;
            }
        }
        self.shared.recorder.on_submitted(self.shared.store.submitted(), now.mono);
        self.shared.recorder.end_of_turn(now);
    }

    pub fn on_io(&mut self, now: Now, view: Option<&View>, done: IoCompletion, out: &mut Vec<Out>) {
        self.shared.recorder.now = now;
        self.shared.store.on_io(done, &mut self.events, out);
        self.on_events(now, view, out);
    }

    /// Begins a reload if the store has refused a transaction that had to be stored. Returns whether it has.
    fn try_unload(&mut self, now: Now, view: Option<&View>, out: &mut Vec<Out>) -> bool {
        let Some(refusal) = self.shared.store.refusal() else { return false };
        let Some(view) = view else {
            out.push(Out::Failed(match refusal.error {
                SubmitError::Failed(error) => error,
                _ => StoreError::ReserveExhausted,
            }));
            return false;
        };
        let earlier = self.reload.take();
        self.reload =
            Some(self.with(now, view, out, |parts, cx| Reload::begin(parts, cx, refusal, earlier)));
        true
    }

    fn on_events(&mut self, now: Now, view: Option<&View>, out: &mut Vec<Out>) {
        let mut events = std::mem::take(&mut self.events);
        // The store has dropped these transactions already, so no request may run as if it had them.
        for event in events.extract_if(.., |event| matches!(event, StoreEvent::Refused { .. })) {
            self.on_event(now, view, event, out);
        }
        events.drain(..).for_each(|event| self.on_event(now, view, event, out));
        self.events = events;
    }

    fn on_event(&mut self, now: Now, view: Option<&View>, event: StoreEvent, out: &mut Vec<Out>) {
        match event {
            StoreEvent::Mounted(report) => {
                self.parts.loader.start(&mut self.shared, now, report, out)
            }
            StoreEvent::Durable { token } => {
                if let Some(view) = view {
                    self.with(now, view, out, |parts, cx| parts.on_durable(cx, token));
                }
            }
            StoreEvent::ReadDone { token, result } => {
                if let Some(view) = view {
                    self.with(now, view, out, |parts, cx| parts.on_read(cx, token, result));
                }
            }
            StoreEvent::Fetched { token, result } => {
                // Whatever has missed tries again within this call, so no part has to hold its own pages.
                self.store_mut().begin_retry(token);
                self.on_metadata(now, view, token, result, out);
                self.store_mut().end_retry();
            }
            StoreEvent::Room => {
                self.shared.store.retry_delayed();
                if let Some(view) = view {
                    self.with(now, view, out, |parts, cx| parts.requests.on_store_ready(cx));
                }
            }
            StoreEvent::CorruptFound(c) => {
                self.shared.hints.add_suspect(&mut self.shared.store, &c.object);
                out.push(Out::Alarm(c.to_string()));
            }
            StoreEvent::Unreadable { object, device_offset, error } => {
                self.shared.hints.add_suspect(&mut self.shared.store, &object);
                let text = format!("object {object}: read at {device_offset:#x}: {error}");
                out.push(Out::Alarm(text));
            }
            StoreEvent::Uncleanable { device_offset } => out.push(Out::Alarm(format!(
                "the segment at {device_offset:#x} cannot be cleaned, and its dead space counts as used"
            ))),
            StoreEvent::BadCopy(bad) => out.push(Out::Alarm(bad.to_string())),
            StoreEvent::PageUnreadable(error) => {
                self.shared.store.note_lost_page(&error, FailedRead::Other, out)
            }
            // An OSD never opens a store to salvage it.
            StoreEvent::Outdated { .. } | StoreEvent::JournalDamaged { .. } => {}
            StoreEvent::DiscardRefused { device_offset, error } => {
                let text = format!(
                    "the device refused to discard at {device_offset:#x} and is not asked \
                         again: {error}"
                );
                out.push(Out::Alarm(text));
            }
            StoreEvent::Refused { token, error }
                if self.shared.store.on_refused(token, &error, out) =>
            {
                self.try_unload(now, view, out);
            }
            StoreEvent::Refused { error, .. } => {
                out.push(Out::Alarm(error.to_string()));
                out.push(Out::Failed(StoreError::TransactionRefused));
            }
            StoreEvent::Failed(e) => out.push(Out::Failed(e)),
        }
    }

    fn on_metadata(
        &mut self,
        now: Now,
        view: Option<&View>,
        token: u64,
        result: Result<(), ReadError>,
        out: &mut Vec<Out>,
    ) {
        let Some(target) = self.shared.store.take_read(token) else { return };
        if let Err(error) = &result {
            self.shared.store.note_lost_page(error, target.as_failed(), out);
        }
        if let Err(ReadError::Undecodable(what)) = &result {
            self.shared.hints.add_suspect(&mut self.shared.store, &what.object);
        }
        if let (ReadTarget::Probe(number), Ok(())) = (&target, &result) {
            // It may have left the cache again by the next tick.
            self.shared.store.lost.retain(|page| page.number() != *number);
        }
        let left = match target {
            ReadTarget::Task(task) => {
                self.resume_load(now, view, task, &result, out).map(ReadTarget::Task)
            }
            target => Some(target),
        };
        if let (Some(target), Some(view)) = (left, view) {
            self.with(now, view, out, |parts, cx| parts.on_metadata(cx, target, result));
        }
    }

    /// Resumes a task of the loader, which needs no map. Returns any other task.
    fn resume_load(
        &mut self,
        now: Now,
        view: Option<&View>,
        task: Task,
        result: &Result<(), ReadError>,
        out: &mut Vec<Out>,
    ) -> Option<Task> {
        let (loader, shared, Task { work, is_logged }) =
            (&mut self.parts.loader, &mut self.shared, task);
        let late = match (work, result) {
            (Work::LoadMap, Ok(())) => {
                loader.load_map(shared, out);
                None
            }
            (Work::LoadMap, Err(error)) => {
                out.push(Out::Alarm(format!("the stored map cannot be read: {error}")));
                loader.on_map_unreadable(out);
                None
            }
            (Work::LoadPg(loading), Ok(())) => loader.load_pg(shared, now, loading, is_logged, out),
            (Work::LoadPg(loading), Err(error)) => {
                if !is_logged {
                    out.push(Out::Alarm(format!("pg {} is not loaded: {error}", loading.pg)));
                }
                loader.on_pg_unreadable(shared, loading, out);
                None
            }
            (work, _) => return Some(Task { work, is_logged }),
        };
        if let (Some(late), Some(view)) = (late, view) {
            self.with(now, view, out, |parts, cx| parts.catch_up(cx, late));
        }
        None
    }
}

fn pgs_where(cx: &Context<'_>, test: impl Fn(&Pg) -> bool) -> Vec<PgId> {
    cx.pgs.iter().filter(|(_, slot)| test(slot)).map(|(id, _)| *id).collect()
}
