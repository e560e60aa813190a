//! The parts of a shard, and which of them receives each action, completion and message.

use super::bench::Bench;
use super::loader::Loader;
use super::reshape;
use crate::backend::erasure::{Answer, Erasure};
use crate::context::Out;
use crate::context::{
    Action, ChunkId, Context, OnDurable, Page, ReadTarget, Step, Task, Work, drop_all, pg_range,
};
use crate::pg::{Effect as PgEffect, Input as PgInput};
use crate::recovery::{Pushes, Rebuild, Receiver, note_damaged_replica, scan};
use crate::request::Requests;
use crate::scrub::{Pulls, Repairs, Scanner, Scrubber, records};
use crate::snaps::Trimmer;
use messenger::messages::peer::{Body, PeerMessage, RepAck, Seen};
use seastore::{ReadData, ReadError};
use types::{OsdId, PgId};

#[derive(Debug, Default)]
pub struct Parts {
    pub loader: Loader,
    pub requests: Requests,
    pub pushes: Pushes,
    pub receiver: Receiver,
    pub rebuild: Rebuild,
    pub scrubber: Scrubber,
    pub scanner: Scanner,
    pub repairs: Repairs,
    pub pulls: Pulls,
    pub trimmer: Trimmer,
    pub bench: Option<Bench>,
}

impl Parts {
    pub fn erasure(&mut self) -> &mut Erasure {
        &mut self.requests.backends.erasure
    }

    /// Runs the deferred actions, and those that they defer, until none is left.
    pub fn settle(&mut self, cx: &mut Context<'_>) {
        loop {
            while let Some(dropped) = cx.store.take_dropped_chunk() {
                match dropped {
                    OnDurable::ChunkStored { chunk, .. } => self.receiver.on_chunk_dropped(chunk),
                    OnDurable::Erasure(token) => {
                        self.erasure().on_answer(cx, token, Answer::Refused)
                    }
                    other => unreachable!("{other:?} is not the continuation of a chunk"),
                }
            }
            let Some(action) = cx.next_action() else { return };
            self.dispatch(cx, action);
        }
    }

    /// Gives an input to a PG, and runs all that follows from it.
    pub fn input(&mut self, cx: &mut Context<'_>, pg: PgId, input: PgInput) {
        cx.input(pg, input);
        self.settle(cx);
    }

    fn dispatch(&mut self, cx: &mut Context<'_>, action: Action) {
        match action {
            Action::PgEffect(pg, effect) => self.on_pg_effect(cx, pg, *effect),
            Action::PgInput(pg, input) => cx.input(pg, *input),
            Action::Step(Step::Chunk(key, seq)) => self.pushes.on_step(cx, *key, seq),
            Action::Step(Step::Scrub(pg, number)) => self.scrubber.on_step(cx.now.mono, pg, number),
            Action::Step(Step::Wipe(pg)) => scan::wipe_step(cx, pg, false),
            Action::Step(Step::Erasure(token)) => self.erasure().on_answer(cx, token, Answer::Done),
            Action::Step(Step::Trim) => self.trimmer.on_step(cx.now.mono),

            Action::Admit(op) => self.requests.admit(cx, op),
            Action::AwaitLoad(op) => self.loader.await_load(cx, op),
            Action::Run(op) => self.requests.run(cx, op),
            Action::RunHeld(op) => self.requests.run_held(cx, op),
            Action::RunNext { pg, hash } => self.requests.run_next(cx, pg, hash),
            Action::List(op) => {
                let findings = self.scrubber.findings(op.pg);
                self.requests.list(cx, op, findings)
            }
            Action::AwaitMetadata(op, miss) => self.requests.await_metadata(cx, op, &miss),
            Action::ReadDone { job, part, result } => self.requests.on_read(cx, job, part, *result),
            Action::Write(op, execution) => self.requests.write(cx, op, *execution),
            Action::Commit(op, execution) => self.requests.commit(cx, op, *execution),
            Action::Replicated { write_id } => self.requests.on_replicated(cx, write_id),
            Action::SendCopies => self.requests.copies.send_copies(cx),

            Action::Written { pg, object, ranges } => {
                self.pushes.on_written(cx, pg, &object, &ranges)
            }
            Action::PushUnreadable(failure) => {
                let (key, error) = *failure;
                self.pushes.on_unreadable(cx, key, error, &self.repairs)
            }
            Action::CancelPush(key) => self.pushes.cancel(&key),
            Action::CancelReceive(pg, object) => self.receiver.cancel(pg, *object),

            Action::Scan(request) => self.scanner.scan(cx, *request),
            Action::Scanned { pg, number, seen } => {
                self.scrubber.on_seen(cx, pg, cx.me, number, *seen)
            }
            Action::Scrub(pg) => self.scrubber.request_light(pg),
            Action::ScrubChunks(order) => self.erasure().scrub(cx, order),
            Action::ChunksScrubbed { order, errors, repaired } => {
                self.scrubber.on_chunks_scrubbed(cx, order, errors, repaired)
            }
            Action::ScrubAndRepair(pg) => self.scrubber.request_repair(pg),
            Action::VerifyRepairs(pg) => self.scrubber.request_deep(pg),
            Action::Suspect(pg) => self.scrubber.on_suspect(cx, pg),
            Action::RepairFindings { pg, is_ordered } => {
                if let Some(findings) = self.scrubber.findings(pg) {
                    self.repairs.plan(cx, pg, findings, is_ordered);
                }
            }
            Action::RepairLocal(pg, object) => self.repairs.plan_local(cx, pg, *object),
            Action::Repair(op) => self.repairs.step(cx, op),
            Action::RepairFailed(op) => self.repairs.finish(cx, op, false),
            Action::NextRepair => self.repairs.start_next(cx),
            Action::Pull(op) => self.pulls.start(cx, &self.repairs, op),
            Action::PullProgress { pg, object, is_last } => {
                self.pulls.on_progress(cx, &self.repairs, (pg, *object), is_last)
            }
            Action::PullIncomplete(pg, object) => self.pulls.on_incomplete(&(pg, *object)),
            Action::Replaced { pg, object, from } => {
                self.repairs.on_replaced(cx, (pg, *object), from)
            }

            Action::Trim(op) => self.trimmer.trim_object(cx, op),
            Action::Trimmed { pg, result } => self.trimmer.on_trimmed(pg, result),
            Action::TrimsAdmitted => self.trimmer.on_admitted(cx),
        }
    }

    fn on_pg_effect(&mut self, cx: &mut Context<'_>, pg: PgId, effect: PgEffect) {
        match effect {
            PgEffect::Push { to, object, base } => self.pushes.start(cx, pg, to, object, base),
            PgEffect::List { after } => scan::list(cx, pg, after, None),
            PgEffect::Wipe => scan::wipe_step(cx, pg, false),
            PgEffect::Sweep { after, objects, done, as_of } => {
                scan::sweep(cx, pg, Page { after, objects, done, as_of })
            }
            PgEffect::Active => {
                cx.out.push(Out::StateChanged);
                records::offer_to_replicas(cx, pg);
                self.erasure().on_active(cx, pg);
                self.requests.on_active(cx, pg)
            }
            PgEffect::Interval => self.end_interval(cx, pg),
            PgEffect::Gone => {
                self.scrubber.forget(pg);
                reshape::remove(cx, pg)
            }
            effect => {
                let left = cx.try_perform(pg, effect, None);
                assert!(left.is_none(), "no part performs {left:?}");
            }
        }
    }

    /// Ends everything that belongs to a PG's interval. Clients resend the requests that are dropped.
    pub fn end_interval(&mut self, cx: &mut Context<'_>, pg: PgId) {
        let Some(slot) = cx.pgs.get_mut(&pg) else { return };
        if !slot.pg.is_primary() {
            self.requests.watchers.forget(pg);
        }
        let mut origins = slot.end_interval();
        self.requests.end_interval(pg, &mut origins);
        self.pushes.end_interval(pg);
        self.receiver.end_interval(pg);
        self.scrubber.end_interval(pg);
        self.pulls.end_interval(pg, &mut origins);
        self.repairs.end_interval(pg, &mut origins);
        drop_all(origins, cx.out);
    }

    /// Routes a message from another OSD, whose epoch is not newer than this one's.
    pub fn on_peer(&mut self, cx: &mut Context<'_>, from: OsdId, message: PeerMessage) {
        let PeerMessage { pg: id, epoch, body } = message;
        if let Body::Chunks(message) = body {
            return self.erasure().on_message(cx, id, from, message);
        }
        if self.rebuild.note_superseded(cx, id, (from, epoch), &body) {
            return;
        }
        let Some(slot) = cx.pgs.get(&id) else {
            // Of a copy that is not loaded, nothing is said.
            if matches!(body, Body::Query) && self.loader.holder_of(cx, id).is_none() {
                let body = Body::Info { info: None };
                cx.out.push(Out::Peer {
                    to: from,
                    pg: id,
                    message: PeerMessage { pg: id, epoch: cx.view.map.epoch, body }.encode(),
                });
            }
            return;
        };
        let since = slot.pg.since();
        let current = epoch >= since;
        if let Body::RepAck(RepAck { space, .. }) = body
            && current
            && slot.pg.is_primary()
        {
            cx.on_space_report(id, from, space);
        }
        if matches!(body, Body::Query) && current {
            records::offer_to_primary(cx, id, from);
        }
        match body {
            Body::Push { object, seq, chunk } if current => {
                let repair = self.pulls.state(&self.repairs, id, &object);
                self.receiver.on_chunk(cx, ChunkId { pg: id, from, object, seq }, chunk, repair)
            }
            Body::PushAck { object, seq, begun } if current => {
                self.pushes.on_ack(cx, ChunkId { pg: id, from, object, seq }, begun)
            }
            Body::Have { object, seq } if current => {
                self.pushes.on_have(cx, ChunkId { pg: id, from, object, seq })
            }
            Body::Have { .. } => {}
            Body::List { after } if current => scan::list(cx, id, after, Some(from)),
            Body::Look { number, look } if current => self.scanner.on_request(cx, id, number, look),
            Body::Seen { number, seen } if current => {
                self.scrubber.on_seen(cx, id, from, number, seen)
            }
            Body::Mend { number: 0, object } if current && object.name.is_empty() => {
                note_damaged_replica(cx, id)
            }
            Body::Mend { number: 0, .. } if current => self.scrubber.on_suspect(cx, id),
            Body::Mend { object, number } if current => {
                self.repairs.on_order(cx, id, (from, number), object)
            }
            Body::Mended { object, number } if current => {
                self.repairs.on_repaired(cx, id, (from, number), object)
            }
            Body::Scrubbed { record, is_offer } if current => {
                records::on_record(cx, id, &record, is_offer)
            }
            // Of an interval that is over here.
            Body::Look { .. }
            | Body::Seen { .. }
            | Body::Mend { .. }
            | Body::Mended { .. }
            | Body::Scrubbed { .. } => {}
            body => {
                if let Body::RepOp(op) = &body {
                    cx.recorder.on_subop(op.data_bytes());
                }
                if current && matches!(body, Body::Prepare { .. } | Body::Activate { .. }) {
                    // The primary may have given up what it was getting from here.
                    self.pushes.cancel_where(|pg| pg == id);
                }
                let input = PgInput::Message { from, epoch, body };
                cx.input(id, input)
            }
        }
    }

    /// Routes the continuations of the transactions up to `token`, which are durable.
    pub fn on_durable(&mut self, cx: &mut Context<'_>, token: u64) {
        while let Some((token, next)) = cx.store.take_durable(token) {
            match next {
                OnDurable::Nothing | OnDurable::Optional => {}
                OnDurable::Pg { pg, token: of, write_id, since } => {
                    self.requests.on_durable(cx, token, write_id, since);
                    cx.input(pg, PgInput::Durable(of))
                }
                OnDurable::Wiped(pg) => scan::on_wipe_step(cx, pg),
                OnDurable::Swept(sweeping) => scan::sweep_on(cx, *sweeping),
                OnDurable::Erasure(token) => self.erasure().on_answer(cx, token, Answer::Done),
                OnDurable::Benched => self.bench.iter_mut().for_each(Bench::on_durable),
                OnDurable::ChunkStored { chunk, since, last } => {
                    self.receiver.on_chunk_stored(cx, chunk, since, last)
                }
            }
            self.settle(cx);
        }
    }

    /// Routes object data that has been read.
    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: u64,
        result: Result<ReadData, ReadError>,
    ) {
        if let Err(error) = &result {
            cx.store.note_lost_page(error, None, false, cx.out);
        }
        match cx.store.take_read(token) {
            Some(ReadTarget::Job { job, part }) => self.requests.on_read(cx, job, part, result),
            Some(ReadTarget::Transfer(key)) => self.pushes.on_read(cx, key, token, result),
            Some(ReadTarget::OldBlock(waiting)) => {
                let repair = self.pulls.state(&self.repairs, waiting.0.pg, &waiting.0.object);
                self.receiver.on_old_block(cx, *waiting, result, repair)
            }
            Some(ReadTarget::Look { id, index }) => self.scanner.on_read(cx, (id, index), result),
            Some(ReadTarget::Erasure(token)) => {
                self.erasure().on_answer(cx, token, Answer::Read(result))
            }
            Some(ReadTarget::Task(_) | ReadTarget::Cache | ReadTarget::Probe(_)) | None => {}
        }
    }

    /// Routes the end of a fetch of metadata.
    pub fn on_metadata(
        &mut self,
        cx: &mut Context<'_>,
        token: u64,
        target: ReadTarget,
        result: Result<(), ReadError>,
    ) {
        match target {
            ReadTarget::Task(task) => match result {
                Ok(()) => self.resume(cx, task),
                Err(error) => self.on_task_failed(cx, task, &error),
            },
            ReadTarget::Job { job, part } => {
                self.requests.on_read(cx, job, part, result.map(|()| ReadData::default()))
            }
            ReadTarget::Transfer(key) => self.pushes.on_metadata(cx, key, token, result),
            ReadTarget::Erasure(token) => {
                let answer = Answer::Read(result.map(|()| ReadData::default()));
                self.erasure().on_answer(cx, token, answer)
            }
            ReadTarget::Look { .. }
            | ReadTarget::OldBlock(_)
            | ReadTarget::Cache
            | ReadTarget::Probe(_) => {}
        }
    }

    /// Resumes a task whose metadata is in memory now, or retries one that the device has failed.
    pub fn resume(&mut self, cx: &mut Context<'_>, Task { work, is_logged }: Task) {
        match work {
            Work::SearchDamaged => self.rebuild.on_metadata(),
            Work::List { pg, since, after, to } if cx.is_interval(pg, since) => {
                scan::list(cx, pg, after, to)
            }
            Work::FreeOld { pg, since, after, .. } if cx.is_interval(pg, since) => {
                self.receiver.free_old(cx, pg, after)
            }
            Work::Sweep(sweeping) => scan::sweep_on(cx, *sweeping),
            Work::Chunk(waiting) if cx.is_interval(waiting.0.pg, waiting.2) => {
                let (id, chunk, _) = *waiting;
                let repair = self.pulls.state(&self.repairs, id.pg, &id.object);
                self.receiver.on_metadata(cx, id, chunk, repair);
            }
            Work::Look(request) => self.scanner.scan(cx, *request),
            Work::Scrub { pg, number } if self.scrubber.is_scrubbing(pg, number) => {
                self.scrubber.ask_replicas(cx)
            }
            Work::Trim { pg, since } => self.trimmer.on_metadata(cx.now.mono, pg, since, true),
            Work::Wipe(pg) => scan::wipe_step(cx, pg, is_logged),
            Work::Count(pg) => {
                if continue_count(cx, pg) {
                    cx.report_soon(pg);
                }
            }
            // These have ended meanwhile.
            Work::List { .. } | Work::FreeOld { .. } | Work::Chunk(_) | Work::Scrub { .. } => {}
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
            // The search continues at the next tick.
            Work::SearchDamaged | Work::LoadMap | Work::LoadPg(_) => return,
            // The listing is requested again, and meets the same error.
            Work::List { pg, .. } => {
                let Some(slot) = cx.pgs.get_mut(&pg).filter(|slot| !slot.list_failure_logged)
                else {
                    return;
                };
                slot.list_failure_logged = true;
                format!("pg {pg} cannot be listed")
            }
            // The refusal of the chunk has been logged.
            Work::FreeOld { pg, since, at, .. } => {
                if cx.is_interval(pg, since) {
                    self.receiver.free_old(cx, pg, Some(at));
                }
                return;
            }
            Work::Trim { pg, since } => {
                self.trimmer.on_metadata(cx.now.mono, pg, since, false);
                format!("pg {pg} cannot be searched for clones")
            }
            Work::Wipe(pg) => {
                cx.store.retry_later(Task { work: Work::Wipe(pg), is_logged: true });
                format!("pg {pg} cannot be removed")
            }
            // These two are sent again, and meet the same error.
            Work::Sweep(sweeping) => format!("pg {} cannot be listed", sweeping.pg),
            Work::Chunk(waiting) => {
                format!("pg {}: {} cannot be looked up", waiting.0.pg, waiting.0.object)
            }
            Work::Look(mut request) => {
                // A large value lies in data blocks, so its damage concerns only its object.
                if matches!(error, ReadError::Io { .. } | ReadError::Corrupt(_))
                    && let Some(object) = request.awaited.take()
                {
                    request.unreadable.push(object);
                    return self.scanner.scan(cx, *request);
                }
                let pg = request.pg;
                Scanner::reply(cx, *request, Seen { failed: true, ..Seen::default() });
                format!("pg {pg} cannot be scrubbed")
            }
            Work::Scrub { pg, number } => {
                if self.scrubber.is_scrubbing(pg, number) {
                    self.scrubber.drop_scrub(cx);
                }
                format!("pg {pg} cannot be scrubbed")
            }
            Work::Count(pg) => {
                if let Some(slot) = cx.pgs.get_mut(&pg) {
                    slot.usage.end_scan();
                }
                format!("pg {pg} cannot be counted")
            }
        };
        if !is_logged {
            cx.alarm(format!("{failure}: {error}"));
        }
    }
}

/// Continues to count the objects of a PG. Returns true if the count has ended now.
pub fn continue_count(cx: &mut Context<'_>, pg: PgId) -> bool {
    let (Some(slot), Some((_, end))) = (cx.pgs.get_mut(&pg), pg_range(cx.view, pg)) else {
        return false;
    };
    slot.usage.scan(cx.store, &end).unwrap_or_else(|miss| {
        cx.store.wait_task(&miss, Work::Count(pg).into(), cx.out);
        false
    })
}
