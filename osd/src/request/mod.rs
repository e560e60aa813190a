//! The path of a client's request through a shard. Start with [`Requests::admit`].
//!
//! A request waits for its PG and then in its object's queue, and is executed by [`crate::ops`]. A read continues in
//! `read.rs`. A write passes the check of free space in `admission.rs`, and continues in `write.rs`.

mod admission;
mod copy_from;
mod full_waits;
pub mod listing;
mod read;
mod value_limits;
mod watchers;
mod write;

use crate::backend::Backends;
use crate::backend::erasure::replica_read::{self, Unable};
use crate::client_op::{ClientOp, Damage, Origin, ReplyVersions};
use crate::context::{Action, Context, Out, PgSlot, Pgs, Status};
use crate::map::View;
use crate::observe::Stage;
use crate::ops::{self, Disposition, Execution, Need, errno};
use crate::pg::replicate::WriteId;
use crate::pg::{Input as PgInput, Verdict, verdict_writes};
use crate::snaps;
use admission::Admission;
use copy_from::Copies;
use read::{Goal, Reads};
use seastore::{Miss, ReadData, ReadError};
use std::collections::VecDeque;
use types::{PgId, SnapId};
pub use watchers::Watchers;
use write::{Writes, floor_versions};

/// All requests of one shard, from their arrival to their reply.
#[derive(Debug, Default)]
pub struct Requests {
    pub backends: Backends,
    pub watchers: Watchers,
    pub copies: Copies,
    reads: Reads,
    writes: Writes,
    admission: Admission,
    /// Writes that wait for the store to accept transactions again. Each holds its object.
    store_busy: VecDeque<Box<ClientOp>>,
}

impl Requests {
    /// Takes a request that has arrived: queues it for its PG or its object, or runs it.
    pub fn admit(&mut self, cx: &mut Context<'_>, mut op: Box<ClientOp>) {
        cx.recorder.now = cx.now;
        cx.recorder.on_came(&mut op.track);
        let Some(slot) = cx.pgs.get_mut(&op.pg) else {
            return cx.defer(Action::AwaitLoad(op));
        };
        if !slot.pg.is_primary() && op.is_for_any_replica() {
            return self.read_at_replica(cx, op);
        }
        if !slot.pg.is_primary() || op.epoch < slot.pg.since() && !cx.view.booted {
            return cx.redirect(op);
        }
        if !slot.pg.is_active() && !is_readable_beside_unfound(cx.view, slot, &op) {
            slot.waiting.push_back(op);
            return;
        }
        if op.is_pg_op() {
            return cx.defer(Action::List(op));
        }
        if slot.pg.log().marks().blocks(op.hash) {
            return slot.waiting.push_back(op);
        }
        if !cx.view.map.pg_holds(op.pg, op.hash) {
            cx.out.push(Out::Dropped { origin: op.origin });
            return;
        }
        let Some(op) = self.copies.pass(op) else { return };
        let (hash, is_write) = (op.hash, op.is_write());
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return };
        if let Some(op) = slot.queues.admit(hash, is_write, op) {
            self.run(cx, op);
        }
    }

    /// Executes a request that its object's queue has let through.
    pub fn run(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>) {
        if self.admission.was_reset(&op.origin) {
            return cx.out.push(Out::Dropped { origin: op.origin });
        }
        let Some(mut op) = self.admission.pass(op) else { return };
        let is_write = op.is_write();
        op.request.now = cx.now.wall;
        if !self.watchers.number_notifications(cx, &mut op) {
            return cx.reply(op, Status { result: errno::EAGAIN, ..Status::default() });
        }
        let Some(slot) = cx.pgs.get_mut(&op.pg) else {
            cx.out.push(Out::Dropped { origin: op.origin });
            return;
        };
        if !slot.pg.is_primary() {
            return self.read_at_replica(cx, op);
        }
        if !slot.pg.is_active() && !is_readable_beside_unfound(cx.view, slot, &op) {
            return slot.waiting.push_back(op);
        }
        if op.damage == Damage::Wrong {
            return cx.defer(Action::Repair(op));
        }
        if matches!(op.damage, Damage::Found(_)) || slot.replaced.contains(&op.request.object) {
            return cx.defer(Action::Pull(op));
        }
        if is_write {
            let Some(unseen) = self.writes.filter_resent(cx, &mut self.watchers, op) else {
                return;
            };
            op = unseen;
            // What is delayed is not in the store yet: an operation would see the object without it.
            if !op.only_frees() && !cx.store.accepting() || !cx.store.is_current() {
                let Some(op) = self.admission.admit_unexecuted(cx, &self.writes, op) else {
                    return;
                };
                cx.hold(&op);
                return self.store_busy.push_back(op);
            }
            if op.trims.is_some() {
                return cx.defer(Action::Trim(op));
            }
            snaps::set_context(cx, &mut op);
        } else if !cx.lease.holds(cx.now.mono, cx.me, &slot.pg) {
            slot.queues.hold(op.hash);
            slot.no_lease.push_back(op);
            return;
        }
        let Some(op) = snaps::resolve(cx, op) else { return };
        let Some(mut op) = self.backends.erasure.load_layout(cx, op) else { return };
        let pg_version = cx.pgs.get(&op.pg).map_or(0, |slot| slot.pg.log().last_user_version());
        cx.recorder.mark(&mut op.track, Stage::Started);

        let execution = match ops::execute(
            &op.request,
            &op.reader(cx.store, pg_version),
            &cx.settings.limits,
        ) {
            Ok(execution) => execution,
            Err(Need::Data(need)) => {
                return self.reads.fetch_data(cx, &mut self.backends, op, need.ranges);
            }
            Err(Need::Metadata(miss)) => return self.await_metadata(cx, op, &miss),
            Err(Need::Copy { op_index, source }) => {
                // Others may change the object meanwhile.
                op.fetched.clear();
                return self.copies.start(cx, op, op_index, source);
            }
        };
        if let Disposition::Write(mutation) = &execution.disposition {
            match value_limits::refusal(cx, &op.request.object, mutation.changes()) {
                Ok(None) => {}
                Ok(Some(result)) => return cx.reply(op, Status { result, ..Status::default() }),
                Err(miss) => return self.await_metadata(cx, op, &miss),
            }
        }
        op.fetched.clear();
        match execution.disposition {
            Disposition::Refused => {
                let result = execution.result;
                cx.reply(op, Status { result, ..Status::default() });
            }
            Disposition::Read => self.answer_read(cx, op, execution),
            Disposition::LogOnly | Disposition::Write(_) => self.write(cx, op, execution),
        }
    }

    /// Runs a request that holds its object, and then those that waited behind it.
    pub fn run_held(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>) {
        let (pg, hash) = (op.pg, op.hash);
        if let Some(slot) = cx.pgs.get_mut(&pg) {
            slot.queues.unhold(hash);
        }
        self.run(cx, op);
        cx.defer(Action::RunNext { pg, hash });
    }

    /// Runs the requests that wait for an object, as far as they may run.
    pub fn run_next(&mut self, cx: &mut Context<'_>, pg: PgId, hash: u32) {
        let Some(op) = cx.pgs.get_mut(&pg).and_then(|slot| slot.queues.next(hash)) else { return };
        // The request before it may have started a copy-from.
        if let Some(op) = self.copies.pass(op) {
            self.run(cx, op);
        }
        cx.defer(Action::RunNext { pg, hash });
    }

    /// Serves a read at a replica, or sends its client to the primary.
    ///
    /// The reply is the one that the primary would give. While the replica's lease holds, no later interval takes writes,
    /// and a crash cannot undo changes that are durable on the whole acting set.
    fn read_at_replica(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>) {
        if !may_read_at_replica(cx, &op) {
            return cx.redirect(op);
        }
        let Some(mut op) = self.backends.erasure.load_layout(cx, op) else { return };
        cx.recorder.mark(&mut op.track, Stage::Started);
        match ops::execute(&op.request, &op.reader(cx.store, 0), &cx.settings.limits) {
            // Only the primary knows the watchers.
            Ok(mut done)
                if matches!(done.disposition, Disposition::Read) && done.events.is_empty() =>
            {
                match replica_read::divide(cx, &op, &mut done.ops) {
                    Ok(()) => self.answer_read(cx, op, done),
                    Err(Unable::Miss(miss)) => {
                        self.reads.await_metadata(cx, op, &miss, Goal::AGAIN)
                    }
                    Err(Unable::Elsewhere) => cx.redirect(op),
                }
            }
            Err(Need::Metadata(miss)) => self.reads.await_metadata(cx, op, &miss, Goal::AGAIN),
            _ => cx.redirect(op),
        }
    }

    fn answer_read(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>, execution: Execution) {
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return };
        if matches!(op.damage, Damage::Repaired(Some(seen)) if seen != execution.user_version) {
            // A later write of the same client would be seen.
            return cx.reply(op, Status { result: errno::EIO, ..Status::default() });
        }
        slot.counters.reads += 1;
        let versions = if execution.result == errno::ENOENT {
            floor_versions(slot)
        } else {
            ReplyVersions { user: execution.user_version, ..ReplyVersions::default() }
        };
        let Execution { result, ops, events, .. } = execution;
        self.watchers.apply(cx, &op, versions.user, events);
        let goal = Goal::Reply { result, ops, versions };
        self.reads.start(cx, &mut self.backends, op, goal);
    }

    /// Holds the object, fetches the metadata that `op` has missed, and runs it again.
    pub fn await_metadata(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>, miss: &Miss) {
        cx.hold(&op);
        self.reads.await_metadata(cx, op, miss, Goal::AGAIN);
    }

    /// Lists a PG for a client. `findings` are those of its last scrub.
    pub fn list(
        &mut self,
        cx: &mut Context<'_>,
        op: Box<ClientOp>,
        findings: Option<&crate::scrub::Findings>,
    ) {
        if let Err((op, miss)) = listing::run(cx, op, findings) {
            self.reads.await_metadata(cx, op, &miss, Goal::List);
        }
    }

    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        job: u64,
        part: usize,
        result: Result<ReadData, ReadError>,
    ) {
        self.reads.on_part(cx, job, part, result);
    }

    /// Commits an executed write, unless it has to wait for free space or for its back end.
    pub fn write(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>, execution: Execution) {
        let Some(op) = self.admission.admit_executed(cx, &self.writes, op, &execution) else {
            return;
        };
        if let Some((op, execution)) = self.backends.prepare(cx, op, execution) {
            self.commit(cx, op, execution);
        }
    }

    pub fn commit(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>, execution: Execution) {
        self.writes.commit(cx, &mut self.backends, op, execution);
    }

    /// A PG's transaction is durable on this OSD. `write_id` is `None` for a write of another primary.
    pub fn on_durable(
        &mut self,
        cx: &mut Context<'_>,
        token: u64,
        write_id: Option<WriteId>,
        since: types::Instant,
    ) {
        self.writes.on_durable(cx.recorder, token, write_id, since);
    }

    /// A write is durable on the whole acting set: replies to it, and runs the reads that waited for it.
    pub fn on_replicated(&mut self, cx: &mut Context<'_>, write_id: WriteId) {
        if let Some((pg, hash)) = self.writes.acknowledge(cx, &mut self.watchers, write_id) {
            self.run_next(cx, pg, hash);
        }
    }

    /// Runs the requests that waited for the PG to become active.
    pub fn on_active(&mut self, cx: &mut Context<'_>, pg: PgId) {
        let Some(slot) = cx.pgs.get_mut(&pg) else { return };
        std::mem::take(&mut slot.waiting).into_iter().for_each(|op| cx.defer(Action::Admit(op)));
    }

    /// Gives up the unfound objects of a PG, and runs the requests that waited for them.
    pub fn on_verdict(&mut self, cx: &mut Context<'_>, pg: PgId, verdict: Verdict) {
        let Some(slot) = cx.pgs.get_mut(&pg).filter(|slot| slot.pg.is_active()) else {
            return cx.input(pg, PgInput::Verdict(verdict));
        };
        slot.usage.forget();
        for write in verdict_writes(slot.pg.log(), slot.pg.next_version(), verdict) {
            self.backends.submit(cx, pg, write);
        }
        cx.report_soon(pg);
        self.on_active(cx, pg);
    }

    /// Runs the reads that waited for the lease.
    pub fn on_lease(&mut self, cx: &mut Context<'_>) {
        let active = cx.pgs.values_mut().filter(|slot| slot.pg.is_primary());
        let reads: Vec<_> = active.flat_map(|slot| slot.no_lease.drain(..)).collect();
        reads.into_iter().for_each(|op| cx.defer(Action::RunHeld(op)));
    }

    /// Runs the writes that waited for the store.
    pub fn on_store_ready(&mut self, cx: &mut Context<'_>) {
        self.store_busy.drain(..).for_each(|op| cx.defer(Action::RunHeld(op)));
    }

    pub fn waits_for_store(&self) -> bool {
        !self.store_busy.is_empty()
    }

    /// Runs the writes that waited for free space and have it now.
    pub fn on_space(&mut self, cx: &mut Context<'_>) {
        self.admission.run_waiting(cx, &self.writes);
    }

    /// Ends the reads that wait in vain for another replica to take over from a lost page.
    pub fn release_failed_reads(&mut self, cx: &mut Context<'_>) {
        self.reads.release_failed(cx);
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.copies.on_tick(cx);
        self.admission.on_tick(cx.now.mono);
    }

    /// Forgets the requests of a PG whose interval has ended, and adds their origins to `origins`.
    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        origins.extend(self.store_busy.iter().filter(|op| op.pg == pg).map(|op| op.origin));
        self.store_busy.retain(|op| op.pg != pg);
        origins.extend(self.admission.take_all(pg).map(|op| op.origin));
        self.backends.erasure.end_interval(pg, origins);
        self.writes.end_interval(pg, origins);
        self.reads.end_interval(pg, origins);
        origins.extend(self.copies.forget(pg));
    }

    /// The requests that wait for the device or for replicas.
    pub fn executing(&self) -> impl Iterator<Item = &ClientOp> {
        self.reads.ops().chain(self.writes.ops())
    }

    /// All other requests, each with what it waits for.
    pub fn waiting<'a>(
        &'a self,
        pgs: &'a Pgs,
    ) -> impl Iterator<Item = (&'a ClientOp, &'static str)> {
        fn with(reason: &'static str) -> impl Fn(&Box<ClientOp>) -> (&ClientOp, &'static str) {
            move |op| (op, reason)
        }
        let inactive = pgs.values().flat_map(|slot| {
            let is_active = slot.pg.is_active();
            let reason =
                if is_active { "waiting for missing object" } else { "waiting for active" };
            slot.waiting.iter().map(with(reason))
        });
        inactive
            .chain(pgs.values().flat_map(|slot| &slot.no_lease).map(with("waiting for readable")))
            .chain(
                pgs.values().flat_map(|slot| slot.queues.iter()).map(with("waiting for rw locks")),
            )
            .chain(self.store_busy.iter().map(with("waiting for the store's queue")))
            .chain(self.admission.ops().map(with("waiting for free space")))
            .chain(self.backends.erasure.parked().map(with("waiting for encoding")))
            .chain(self.copies.ops().map(with("waiting for the source of a copy")))
    }
}

/// Whether `op` only reads an object that this copy has, in a PG that waits for a verdict on unfound objects. It does not
/// overtake an earlier request of its client.
fn is_readable_beside_unfound(view: &View, slot: &PgSlot, op: &ClientOp) -> bool {
    let is_before = |other: &ClientOp| {
        other.hash == op.hash && other.request.reqid.name == op.request.reqid.name
    };
    slot.pg.is_found(&op.request.object)
        && !op.is_write()
        && !op.is_pg_op()
        && view.map.pool(op.pg.pool).is_some_and(|pool| pool.is_replicated())
        && !slot.waiting.iter().any(|other| is_before(other))
}

fn may_read_at_replica(cx: &Context<'_>, op: &ClientOp) -> bool {
    let Some(slot) = cx.pgs.get(&op.pg) else { return false };
    let object = &op.request.object;
    op.is_for_any_replica()
            && op.request.snap == SnapId::HEAD
            && !op.is_pg_op()
            && slot.pg.is_everywhere(object)
            && !slot.pg.is_being_copied()
            && !slot.pg.log().marks().blocks(op.hash)
            && cx.lease.holds(cx.now.mono, cx.me, &slot.pg)
            // What is delayed is not in the store yet.
            && cx.store.is_current()
            && cx.view.map.pg_holds(op.pg, op.hash)
}
