//! The parts of a shard, and which of them receives each action, completion and message. This is where a PG is resolved.

use super::bench::Bench;
use super::held::HeldMessages;
use super::loader::Loader;
use super::reshape;
use crate::audit;
use crate::backend::{Backends, Event};
use crate::client_op::{ClientOp, Locked};
use crate::context::task::{Answer, Call};
use crate::context::{
    Action, ChunkId, Context, DAMAGE_REPORT, Edge, FailedRead, Next, OnDurable, Out, Page,
    PgContext, Progress, Queue, ReadResult, ReadTarget, Step, Task, Work,
};
use crate::pg::{Effect as PgEffect, Input as PgInput, Token};
use crate::pull;
use crate::recovery::{Damage, PushQueue, Receiver, damage, push, scan};
use crate::repair::serve;
use crate::request::Requests;
use crate::scrub::orders;
use crate::scrub::{records, scanner, schedule};
use crate::snaps::pruner::{self, RemovalQueues};
use crate::snaps::trimmer;
use messenger::messages::peer::{Body, Excerpt, PeerMessage, RepAck};
use seastore::{ReadData, ReadError};
use types::{Epoch, OsdId, PgId};

#[derive(Debug, Default)]
pub struct Parts {
    pub loader: Loader,
    pub held: HeldMessages,
    pub requests: Requests,
    pub backends: Backends,
    pub pushes: PushQueue,
    pub receiver: Receiver,
    pub damage: Damage,
    pub removal_queues: RemovalQueues,
    pub bench: Option<Bench>,
}

impl Parts {
    /// Runs the deferred actions, and those that they defer, until none is left.
    #[inline]
    pub fn settle(&mut self, cx: &mut Context<'_>) {
        if cx.has_actions() || cx.store.has_dropped() {
            self.run_actions(cx);
        }
    }

    #[inline(never)]
    fn run_actions(&mut self, cx: &mut Context<'_>) {
        loop {
            while let Some(dropped) = cx.store.take_dropped() {
                match dropped {
                    OnDurable::ChunkStored { chunk, since, .. } => {
                        cx.with_interval(chunk.pg, since, |cx| {
                            self.receiver.on_chunk_dropped(cx, chunk)
                        })
                    }
                    OnDurable::Call(token) => self.answer(cx, token, Answer::Refused),
                    OnDurable::Benched => self.bench.iter_mut().for_each(Bench::on_durable),
                    other => unreachable!("nothing follows when {other:?} is dropped"),
                }
            }
            let Some(action) = cx.next_action() else { return };
            self.dispatch(cx, action);
        }
    }

    /// Calls `f` with the context of a PG, unless that has been removed, and runs all that follows from it.
    pub fn with_pg(
        &mut self,
        cx: &mut Context<'_>,
        pg: PgId,
        f: impl FnOnce(&mut Self, &mut PgContext<'_>),
    ) {
        cx.with_pg(pg, |cx| f(self, cx));
        self.settle(cx);
    }

    fn dispatch(&mut self, cx: &mut Context<'_>, action: Action) {
        match action {
            Action::PgEffect(pg, effect) if matches!(*effect, PgEffect::Gone) => {
                // Requests wait here if a map has made this OSD the primary during the wipe.
                cx.with_pg(pg, |cx| self.end_interval(cx));
                reshape::remove(cx, pg)
            }
            Action::PgEffect(pg, effect) => cx.with_pg(pg, |cx| self.on_pg_effect(cx, *effect)),
            Action::PgInput(pg, input) => cx.with_pg(pg, |cx| cx.input(*input)),
            Action::Request(op, next) => self.on_request(cx, op, next),
            Action::Progress(pg, progress) => cx.with_pg(pg, |cx| self.on_progress(cx, progress)),
            Action::Release(pg, edge) => self.on_edge(cx, pg, edge),
            Action::Backend(pg, order) => {
                cx.with_pg(pg, |cx| self.backends.of_mut(cx.pg).scrub(cx, order))
            }

            Action::Step(Step::Wipe(pg)) => cx.with_pg(pg, |cx| scan::wipe_step(cx, false)),
            Action::Step(Step::Call(token)) => self.answer(cx, token, Answer::Done),

            Action::Resume(Queue::Tasks) => self.run_tasks(cx),
            Action::Resume(Queue::Copies) => self.requests.copies.send_copies(cx),
            Action::Resume(Queue::Pushes) => self.pushes.admit(cx),
            Action::Resume(Queue::Reservations) => self.receiver.grant_reservations(cx),
        }
    }

    /// Runs the tasks until all of them wait.
    pub fn run_tasks(&mut self, cx: &mut Context<'_>) {
        cx.tasks.advance(cx.now.mono, cx.view.map.epoch);
        while let Some(call) = cx.tasks.next_call() {
            match call {
                Call::Run(token, job) => {
                    job(cx);
                    cx.tasks.answer(token, Answer::Done);
                }
                Call::Send { pg, to, message } if to == cx.me => {
                    self.backends.handle(cx, Event::Message(pg, to, message))
                }
                Call::Send { pg, to, message } => {
                    cx.send_as_of(cx.view.map.epoch, pg, to, Body::Chunks(message))
                }
            }
        }
        self.backends.on_tasks_idle(cx);
    }

    fn answer(&mut self, cx: &mut Context<'_>, token: u64, answer: Answer) {
        cx.tasks.answer(token, answer);
        self.run_tasks(cx);
    }

    fn on_task_read(&mut self, cx: &mut Context<'_>, token: u64, result: ReadResult) {
        if let Some(result) = self.backends.on_read(cx, token, result) {
            cx.tasks.answer(token, Answer::Read(result));
        }
        self.run_tasks(cx);
    }

    /// Passes an event to the back ends, and runs the tasks that it has woken.
    pub fn on_backend_event(&mut self, cx: &mut Context<'_>, event: Event) {
        self.backends.handle(cx, event);
        self.run_tasks(cx);
    }

    /// Takes a request to its next stage. If its PG is gone, its client is made to resend it.
    pub fn on_request(&mut self, cx: &mut Context<'_>, mut op: Box<ClientOp>, next: Next) {
        if let Next::Admit = next {
            cx.recorder.now = cx.now;
            cx.recorder.on_came(&mut op.track);
        }
        let Some(cx) = &mut cx.resolve(op.pg) else {
            return match next {
                Next::Admit => self.requests.await_pg(cx, op),
                _ => cx.drop_all(vec![op.origin]),
            };
        };
        let (requests, backend) = (&mut self.requests, self.backends.of_mut(cx.pg));
        match next {
            Next::Admit => requests.admit(cx, backend, op),
            Next::Run(lock) => requests.run_locked(cx, backend, Locked { op, lock }),
            Next::List => requests.list(cx, op),
            Next::AwaitMetadata(lock, miss) => requests.fetch_metadata(cx, op, lock, &miss),
            Next::Commit(_lock, execution) => requests.commit(cx, backend, op, execution),
        }
    }

    fn on_progress(&mut self, cx: &mut PgContext<'_>, progress: Progress) {
        let (requests, backend) = (&mut self.requests, self.backends.of_mut(cx.pg));
        match progress {
            Progress::ObjectFree(hash) => requests.run_next(cx, backend, hash),
            Progress::Read(id, result) => requests.reads.on_read(cx, id, *result),
            Progress::Replicated(id) => requests.on_replicated(cx, backend, id),
            Progress::Repaired(job, repaired) => {
                requests.reads.on_repaired(cx, backend, job, *repaired)
            }
        }
    }

    fn on_pg_effect(&mut self, cx: &mut PgContext<'_>, effect: PgEffect) {
        match effect {
            PgEffect::Push { to, object, base } => push::start(cx, &self.pushes, to, object, base),
            PgEffect::Pull { from, object, base } => pull::start(cx, from, object, base),
            PgEffect::List { after } => scan::list(cx, after, None),
            PgEffect::Wipe => scan::wipe_step(cx, false),
            PgEffect::RemoveSurplus { after, objects, done, as_of } => {
                scan::remove_surplus(cx, Page { after, objects, done, as_of })
            }
            PgEffect::Active => {
                cx.out.push(Out::StateChanged);
                cx.pg.follow_quotas(&cx.view.map);
                cx.pg.adopt_logged_usage();
                records::offer_to_replicas(cx);
                self.backends.of_mut(cx.pg).on_active(cx);
                start_chores(cx);
                Requests::unblock(cx)
            }
            PgEffect::Recovered { hash } => Requests::on_recovered(cx, hash),
            PgEffect::Interval => self.end_interval(cx),
            effect => {
                let left = cx.try_perform(effect, None);
                assert!(left.is_none(), "no part performs {left:?}");
            }
        }
    }

    /// Ends everything that belongs to a PG's interval. Clients resend the requests that are dropped.
    pub fn end_interval(&mut self, cx: &mut PgContext<'_>) {
        let (pg, mut origins) = (cx.pg.id(), cx.pg.end_interval());
        if !cx.pg.is_primary() {
            self.requests.watchers.forget(pg);
        }
        self.requests.end_interval(pg, self.backends.of_mut(cx.pg), &mut origins);
        cx.tasks.cancel(pg);
        self.held.end_interval(cx);
        self.receiver.end_interval(pg);
        cx.drop_all(origins);
        cx.out.push(Out::IntervalEnded(pg));
    }

    /// Routes a message from another OSD, whose epoch is not newer than this one's.
    pub fn on_peer(&mut self, cx: &mut Context<'_>, from: OsdId, message: PeerMessage) {
        match self.held.must_wait(cx, &message) {
            true => self.held.hold(from, message),
            false => self.route_message(cx, from, message),
        }
    }

    /// Routes the messages that have waited for a fetch. If that has failed, the store meets the error again.
    fn on_held_messages(&mut self, cx: &mut Context<'_>, pg: PgId, has_failed: bool) {
        let mut is_unchecked = has_failed;
        while let Some((from, message)) = self.held.next(cx, pg, is_unchecked) {
            is_unchecked = false;
            self.route_message(cx, from, message);
            self.settle(cx);
            self.held.on_routed(cx, pg);
        }
    }

    fn on_edge(&mut self, cx: &mut Context<'_>, pg: PgId, edge: Option<Box<Edge>>) {
        let has_failed = edge.is_none();
        self.held.add_edge(pg, edge.map(|edge| *edge));
        self.on_held_messages(cx, pg, has_failed);
    }

    fn route_message(&mut self, cx: &mut Context<'_>, from: OsdId, message: PeerMessage) {
        let PeerMessage { pg, epoch, body } = message;
        if let Body::Chunks(message) = body {
            return self.on_backend_event(cx, Event::Message(pg, from, message));
        }
        if let Some(cx) = &mut cx.resolve(pg) {
            return self.on_pg_message(cx, (from, epoch), body);
        }
        if let Body::Fetch { object, wanted } = body {
            let may_pass = self.loader.holder_of(cx, pg).is_some();
            let excerpt =
                Box::new(Excerpt { number: wanted.number, may_pass, ..Excerpt::default() });
            return cx.send_as_of(cx.view.map.epoch, pg, from, Body::Excerpt { object, excerpt });
        }
        if matches!(body, Body::Query) {
            // A copy that exists and is not loaded must not be reported as absent.
            let body = match self.loader.holder_of(cx, pg) {
                None => Body::info(None),
                Some(_) if cx.store.lost.damages(cx.view, pg) => Body::Unreadable,
                Some(_) => return,
            };
            let reply = PeerMessage { pg, epoch: cx.view.map.epoch, body };
            cx.out.push(Out::Peer { to: from, pg, message: reply.encode().into() });
        }
    }

    fn on_pg_message(&mut self, cx: &mut PgContext<'_>, (from, epoch): (OsdId, Epoch), body: Body) {
        let pg = cx.pg.id();
        if let Body::RepAck(RepAck { version, .. }) | Body::Answer { version } = body {
            cx.time_write(from, version);
        }
        match &body {
            Body::RepOp(op) => cx.recorder.on_subop(op.data_bytes()),
            // The state machine ignores the messages of an earlier interval too.
            _ if epoch < cx.pg.since() => return cx.input(PgInput::Message { from, epoch, body }),
            Body::RepAck(RepAck { space, .. }) if cx.pg.is_primary() => {
                cx.on_space_report(from, *space);
            }
            Body::Pull { object, base } if !push::on_pull(cx, from, object, *base) => return,
            Body::Info { info: Some(_), .. } => cx.pg.transfers_mut().note_holder(from),
            Body::Prepare { .. } | Body::Drop(_) if damage::declines(cx, &body) => return,
            // With these the primary may have given up what it was pulling from here.
            Body::Query => {
                push::cancel_to_primary(cx);
                records::offer_to_primary(cx, from);
            }
            Body::Prepare { .. } | Body::Activate { .. } => push::cancel_to_primary(cx),
            _ => {}
        }
        match body {
            // Release 0.6.0 answers a fetch with a push.
            Body::Push { ref object, .. }
                if cx.pg.is_primary() && !cx.pg.transfers().is_pulling(object) =>
            {
                on_reply(cx, from, body)
            }
            Body::Push { object, seq, chunk } => {
                self.receiver.on_chunk(cx, ChunkId { pg, from, object, seq }, *chunk)
            }
            Body::PushAck { .. }
            | Body::Have { .. }
            | Body::Excerpt { .. }
            | Body::Seen { .. }
            | Body::Repaired { .. } => on_reply(cx, from, body),
            Body::Fetch { object, wanted } => serve::on_fetch(cx, from, object, *wanted),
            Body::List { after } => scan::list(cx, after, Some(from)),
            Body::Look { number, look } => scanner::on_look(cx, number, *look),
            Body::Repair { number: DAMAGE_REPORT, .. } => schedule::on_suspect(cx),
            Body::Repair { object, number, remedy } => {
                orders::on_order(cx, from, object, number, remedy)
            }
            Body::Scrubbed { record, is_offer } => records::on_record(cx, from, &record, is_offer),
            body => cx.input(PgInput::Message { from, epoch, body }),
        }
    }

    /// Routes the continuations of the transactions up to `token`, which are durable.
    pub fn on_durable(&mut self, cx: &mut Context<'_>, token: u64) {
        while let Some((token, next)) = cx.store.take_durable(token) {
            match next {
                OnDurable::Nothing | OnDurable::OfPg(_) | OnDurable::Optional => {}
                OnDurable::Pg { pg, token: of, write_id, since } => {
                    self.requests.writes.on_durable(cx.recorder, token, write_id, since);
                    cx.with_pg(pg, |cx| {
                        if let Token::Entry { version, .. } = of {
                            cx.time_write(cx.me, version);
                        }
                        cx.input(PgInput::Durable(of))
                    })
                }
                OnDurable::Wiped(pg) => cx.with_pg(pg, scan::on_wipe_step),
                OnDurable::SurplusRemoved(page) => {
                    self.resume(cx, Work::RemoveSurplus(page).into())
                }
                OnDurable::Call(token) => self.answer(cx, token, Answer::Done),
                OnDurable::Benched => self.bench.iter_mut().for_each(Bench::on_durable),
                OnDurable::ChunkStored { chunk, since, last } => {
                    cx.with_interval(chunk.pg, since, |cx| {
                        self.receiver.on_chunk_stored(cx, chunk, last)
                    })
                }
            }
            self.settle(cx);
        }
    }

    /// Routes object data that has been read.
    pub fn on_read(&mut self, cx: &mut Context<'_>, token: u64, result: ReadResult) {
        let target = cx.store.take_read(token);
        if let Err(error) = &result {
            let read = target.as_ref().map_or(FailedRead::Other, ReadTarget::as_failed);
            cx.store.note_lost_page(error, read, cx.out);
        }

        match target {
            Some(ReadTarget::Request(pg, id)) => {
                cx.with_pg(pg, |cx| self.requests.reads.on_read(cx, id, result))
            }
            Some(ReadTarget::OldBlock(read)) => cx.with_interval(read.id.pg, read.since, |cx| {
                self.receiver.on_old_block(cx, *read, result)
            }),
            Some(ReadTarget::Call(token)) => self.on_task_read(cx, token, result),
            Some(ReadTarget::Task(_) | ReadTarget::Cache | ReadTarget::Probe(_)) | None => {}
            Some(ReadTarget::HeldMessages(_)) => {}
        }
    }

    /// Routes the end of a fetch of metadata.
    pub fn on_metadata(
        &mut self,
        cx: &mut Context<'_>,
        target: ReadTarget,
        result: Result<(), ReadError>,
    ) {
        let no_data = |()| ReadData::default();
        match target {
            ReadTarget::Task(task) => match result {
                Ok(()) => self.resume(cx, task),
                Err(error) => self.on_task_failed(cx, task, &error),
            },
            ReadTarget::Request(pg, id) => {
                cx.with_pg(pg, |cx| self.requests.reads.on_read(cx, id, result.map(no_data)))
            }
            ReadTarget::Call(token) => self.on_task_read(cx, token, result.map(no_data)),
            ReadTarget::HeldMessages(pg) => self.on_held_messages(cx, pg, result.is_err()),
            // These read only data, or nothing waits for them.
            _ => {}
        }
    }

    /// Resumes a task whose metadata is in memory now, or retries one that the device has failed.
    pub fn resume(&mut self, cx: &mut Context<'_>, Task { work, is_logged }: Task) {
        match work {
            Work::List { pg, since, after, to } => {
                cx.with_interval(pg, since, |cx| scan::list(cx, after, to))
            }
            Work::FreeOld { pg, since, after, .. } => {
                cx.with_interval(pg, since, |cx| self.receiver.free_old(cx, after))
            }
            Work::RemoveSurplus(s) => {
                cx.with_interval(s.pg, s.since, |cx| scan::continue_removing_surplus(cx, *s))
            }
            Work::Chunk(waiting) => {
                let (id, chunk, since) = *waiting;
                cx.with_interval(id.pg, since, |cx| self.receiver.on_metadata(cx, id, chunk))
            }
            Work::Wipe(pg) => cx.with_pg(pg, |cx| scan::wipe_step(cx, is_logged)),
            // `Shard` resumes these itself, because they run before there is a map.
            Work::LoadMap | Work::LoadPg(_) => {}
        }
    }

    /// The device cannot read what a task needs. Other PGs are not affected.
    fn on_task_failed(
        &mut self,
        cx: &mut Context<'_>,
        Task { work, is_logged }: Task,
        error: &ReadError,
    ) {
        let failure = match work {
            // `Shard` handles these itself.
            Work::LoadMap | Work::LoadPg(_) => return,
            // The listing is requested again, and meets the same error.
            Work::List { pg, .. } => {
                if !cx.pgs.get_mut(&pg).is_some_and(|slot| slot.note_list_failure()) {
                    return;
                }
                format!("pg {pg} cannot be listed")
            }
            // The refusal of the chunk has been logged.
            Work::FreeOld { pg, since, at, .. } => {
                return cx.with_interval(pg, since, |cx| self.receiver.free_old(cx, Some(at)));
            }
            Work::Wipe(pg) => {
                cx.store.retry_later(Task { work: Work::Wipe(pg), is_logged: true });
                format!("pg {pg} cannot be removed")
            }
            // These two are sent again, and meet the same error.
            Work::RemoveSurplus(page) => format!("pg {} cannot be listed", page.pg),
            Work::Chunk(waiting) => {
                let (id, chunk, _) = *waiting;
                if !chunk.lost_values.is_empty() {
                    self.receiver.old_values.on_unreadable(id.pg, id.object.clone());
                }
                format!("pg {}: {} cannot be looked up", id.pg, id.object)
            }
        };
        if !is_logged {
            cx.alarm(format!("{failure}: {error}"));
        }
    }
}

/// Gives a reply to the task that waits for it.
fn on_reply(cx: &mut PgContext<'_>, from: OsdId, body: Body) {
    let exchanges = cx.tasks.exchanges();
    if let Body::PushAck { object, .. } = &body
        && let Some(order) = cx.pg.orders().given_to(from, object)
    {
        exchanges.note_progress(order, from);
    }

    match exchanges.offer(cx.pg.id(), from, body) {
        None => cx.run_tasks_soon(),
        Some(Body::PushAck { .. } | Body::Excerpt { .. }) => exchanges.on_late_reply(from),
        Some(_) => {}
    }
}

/// Starts the background tasks that a PG needs and does not have.
pub fn start_chores(cx: &mut PgContext<'_>) {
    audit::start_if_needed(cx);
    trimmer::start_if_needed(cx);
    pruner::start_if_needed(cx);
}
