//! The path of a client's request through a shard. Start with [`Requests::admit`].
//!
//! A request waits for its PG and then in its object's queue, and is executed by [`crate::ops`]. A read continues in
//! `read.rs`. A write passes the checks in `admission.rs` and `degraded.rs`, and continues in `write.rs`. Every stage gets
//! the context and the back end of the request's PG. After each wait, a request passes [`crate::gate`] again.

mod absent;
mod admission;
mod copy_from;
mod degraded;
mod detour;
pub mod edges;
mod fence;
mod full_waits;
mod listing;
pub mod quota_waits;
mod read;
mod refused;
mod repair;
#[cfg(test)]
mod tests;
mod value_limits;
pub mod verdict;
mod watchers;
mod write;

use crate::backend::Backend;
use crate::client_op::{ClientOp, Locked, Origin, ReplyVersions};
use crate::context::task::Answer;
use crate::context::{Context, Next, Out, PgContext};
use crate::gate::Rejection;
use crate::observe::Stage;
use crate::ops::paging::execute_paged;
use crate::ops::{self, Disposition, Execution, Need, StoreReader, errno};
use crate::pg::queue::{ObjectLock, Waiter};
use crate::pg::replicate::WriteId;
use crate::pg::{MapView, Pg, sources_of};
use crate::snaps;
use absent::AbsentWaits;
use admission::Admission;
use copy_from::Copies;
use detour::Detour;
use read::{EarlierWrites, Goal, Reads};
use seastore::{EdgeMiss, Miss, SubmitError};
use std::collections::VecDeque;
use std::time::Duration;
use types::bound::Bound;
use types::{Instant, PgId, SnapId};
pub use watchers::Watchers;
use write::{Writes, floor_versions};

/// What the blocked requests of an OSD may hold, in bytes. It is a third of one connection's budget.
const BLOCKED_BYTES_MAX: Bound =
    Bound { name: "osd.blocked_bytes", value: 32 << 20, least: 64 << 10 };
/// No request is shed this soon in an interval, because ordinary peering is quicker than a resend.
const PEERING_PATIENCE: Duration = Duration::from_secs(1);

/// All requests of one shard, from their arrival to their reply.
#[derive(Debug, Default)]
pub struct Requests {
    pub watchers: Watchers,
    pub copies: Copies,
    pub reads: Reads,
    pub writes: Writes,
    pub absent: AbsentWaits,
    admission: Admission,
    /// Writes that wait for the store to accept transactions again.
    store_busy: VecDeque<Locked>,
    /// A request was blocked in this turn.
    has_blocked: bool,
}

impl Requests {
    /// Takes a request that has arrived: queues it for its PG or its object, or runs it.
    pub fn admit(&mut self, cx: &mut PgContext<'_>, backend: &mut dyn Backend, op: Box<ClientOp>) {
        let Some(op) = pass_gate(cx, op) else { return };
        if !cx.pg.is_primary() && op.is_for_any_replica() {
            return self.read_at_replica(cx, backend, op);
        }
        if !cx.pg.is_primary() || op.epoch < cx.pg.since() && !cx.view.booted {
            return cx.redirect(op);
        }
        if !cx.pg.serves() && !is_readable_beside_unfound(cx, &op) {
            return self.block(cx, op);
        }
        if op.is_pg_op() {
            return cx.pass_on(op, Next::List);
        }
        if cx.pg.log().marks().blocks(op.hash) {
            return self.block(cx, op);
        }
        if !cx.view.map.pg_holds(op.pg, op.hash) {
            return cx.out.push(Out::Dropped { origin: op.origin });
        }
        let Some(op) = self.copies.pass(cx.pg, op) else { return };
        if cx.pg.queues().is_locked(op.hash) {
            edges::prefetch(cx, &op);
        }
        let overlaps = op.is_plain_read() || op.is_write();
        if let Some(op) = cx.pg.queues().admit(op.hash, overlaps, op) {
            self.start(cx, backend, op);
        }
    }

    /// Runs a request that has waited, and that its object's queue has let through.
    fn run(&mut self, cx: &mut PgContext<'_>, backend: &mut dyn Backend, op: Box<ClientOp>) {
        if let Some(op) = pass_gate(cx, op) {
            self.start(cx, backend, op);
        }
    }

    /// Runs a request that has just passed the gate, unless it has to wait for something else.
    fn start(&mut self, cx: &mut PgContext<'_>, backend: &mut dyn Backend, op: Box<ClientOp>) {
        if let Some(op) = self.prepare(cx, backend, op) {
            self.execute(cx, backend, op);
        }
    }

    /// Returns the request if it can be executed now. A step that returns `None` has taken it over.
    #[inline]
    fn prepare(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let mut op = self.pass_earlier_requests(cx, op)?;
        op.request.now = cx.now.wall;
        if let Err(errno) = self.watchers.number_notifications(cx, &mut op) {
            cx.reply(op, errno);
            return None;
        }
        op = self.pass(Detour::of_copy, cx, backend, op)?;

        if op.is_write() {
            op = self.pass_earlier_attempts(cx, op)?;
            op = self.pass(Detour::of_write, cx, backend, op)?;
            if let Some(miss) = edges::prefetch(cx, &op) {
                op.edges.waits += 1;
                self.await_metadata(cx, op, &miss);
                return None;
            }
            snaps::set_context(&cx.view.map, &mut op);
        }

        op = snaps::resolve(cx, op)?;
        op = self.pass(Detour::of_clone, cx, backend, op)?;
        backend.load(cx, op)
    }

    /// Returns `op` unless it has to stay behind a write that is in flight or waits for space.
    fn pass_earlier_requests(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        if follows_writes(cx, &op) && !may_overlap_writes(cx, &op) {
            cx.pg.queues().put_first(op.hash, op);
            return None;
        }
        self.admission.pass(cx, op)
    }

    /// Returns the write `op` unless it has been executed before, or has become obsolete.
    fn pass_earlier_attempts(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        if self.watchers.is_obsolete_expiry(&op) {
            cx.reply(op, 0);
            return None;
        }
        let op = degraded::pass_resent(cx, op)?;
        let op = self.writes.filter_resent(cx, &mut self.watchers, op)?;
        fence::check(cx, op)
    }

    /// Returns `op` unless `detour_of` finds a detour for it.
    #[inline]
    fn pass(
        &mut self,
        detour_of: impl Fn(&PgContext<'_>, &ClientOp) -> Option<Detour>,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let Some(detour) = detour_of(cx, &op) else { return Some(op) };
        self.take_detour(cx, backend, op, detour);
        None
    }

    #[cold]
    fn take_detour(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
        detour: Detour,
    ) {
        match detour {
            Detour::Replica => self.read_at_replica(cx, backend, op),
            Detour::AwaitPg => self.block(cx, op),
            Detour::Pull => self.reads.repair_first(cx, op, repair::Need::Object),
            Detour::AwaitLease => {
                let lock = cx.lock(op.hash);
                cx.pg.await_lease(op, Some(lock))
            }
            Detour::AwaitStore => {
                if let Some(op) = self.admission.admit_unexecuted(cx, &self.writes, op) {
                    self.store_busy.push_back(Locked { lock: cx.lock(op.hash), op });
                }
            }
            Detour::LogFailure(result) => self.write(cx, backend, op, Execution::failed(result)),
            Detour::Trim => {
                if let Some((op, execution)) = snaps::trimmer::trim_object(cx, op) {
                    self.write(cx, backend, op, execution);
                }
            }
        }
    }

    /// Executes the operations of a request on the primary.
    fn execute(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        mut op: Box<ClientOp>,
    ) {
        cx.recorder.mark(&mut op.track, Stage::Started);
        let is_removed = &|snap| snaps::is_removed(cx, &op, snap);
        let reader =
            StoreReader { is_removed, ..op.reader(cx.store, cx.pg.log().last_user_version()) };
        let execution = match execute_paged(&reader, || {
            self.watchers.execute(&cx.view.map, &op, &reader, &cx.settings.limits)
        }) {
            Ok(execution) => execution,
            Err(Need::Data(need)) => {
                let (lock, goal) = (Some(cx.lock(op.hash)), Goal::Again { ranges: need.ranges });
                return self.reads.start(cx, backend, op, lock, goal, EarlierWrites::NONE);
            }
            Err(Need::Metadata(miss)) => return self.await_metadata(cx, op, &miss),
            Err(Need::Copy { op_index, source }) => {
                // Other requests may change the object meanwhile.
                op.fetched.clear();
                return self.copies.start(cx, op, op_index, source);
            }
        };
        if let Disposition::Write(mutation) = &execution.disposition {
            let is_torn = |source| cx.pg.replaced().contains(&source);
            if sources_of(&op.request.object, mutation.changes()).any(is_torn) {
                return cx.refuse_write(op, errno::EIO);
            }
            match value_limits::refusal(cx, &op.request.object, mutation.changes()) {
                Ok(None) => {}
                Ok(Some(result)) => return cx.refuse_write(op, result),
                Err(miss) => return self.await_metadata(cx, op, &miss),
            }
            let (store, progress) = (cx.store.inner_mut(), &mut op.edges);
            match edges::check(store, &op.request.object, mutation.changes(), &[], progress) {
                Ok(()) => {}
                Err(EdgeMiss::Unread(miss)) => return self.await_metadata(cx, op, &miss),
                Err(EdgeMiss::Bad { offset, error }) => {
                    cx.alarm(format!("pg {}: {}: {error}", op.pg, op.request.object));
                    return self.reads.repair_first(cx, op, repair::Need::Edge(offset));
                }
            }
        }
        op.fetched.clear();
        match execution.disposition {
            // ENOENT may be the result of a removal that is not durable yet.
            Disposition::Refused if follows_writes(cx, &op) => {
                cx.pg.queues().put_first(op.hash, op)
            }
            // A request that is wrong in itself fails again, and its name may not fit in the log.
            Disposition::Refused
                if ops::check_request(&op.request, &cx.settings.limits).is_ok() =>
            {
                cx.refuse_write(op, execution.result)
            }
            Disposition::Refused => cx.reply(op, execution.result),
            Disposition::Read => self.read(cx, backend, op, execution),
            Disposition::LogOnly | Disposition::Write(_) => self.write(cx, backend, op, execution),
        }
    }

    /// Runs a request that has its object's lock, ahead of those that waited behind it.
    pub fn run_locked(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        Locked { op, lock }: Locked,
    ) {
        if !cx.pg.queues().has_made(&lock) {
            return cx.drop_all(vec![op.origin]);
        }
        drop(lock);
        self.run(cx, backend, op);
    }

    /// Runs the requests and tasks that wait for an object, as far as they may run.
    pub fn run_next(&mut self, cx: &mut PgContext<'_>, backend: &mut dyn Backend, hash: u32) {
        match cx.pg.queues().next(hash) {
            None => {}
            Some(Waiter::Request(op)) => {
                self.run(cx, backend, op);
                cx.run_waiting(hash);
            }
            Some(Waiter::Task(token)) => {
                cx.tasks.answer(token, Answer::Locked(cx.lock(hash)));
                cx.run_tasks_soon();
            }
        }
    }

    /// Serves a read at a replica, or sends its client to the primary.
    ///
    /// The reply is the one that the primary would give. While the replica's lease holds, no later interval takes writes,
    /// and a crash cannot undo changes that are durable on the whole acting set.
    fn read_at_replica(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
    ) {
        let Some(op) = resolve_at_replica(cx, op) else { return };
        let Some(mut op) = backend.load(cx, op) else { return };
        cx.recorder.mark(&mut op.track, Stage::Started);
        let reader = op.reader(cx.store, 0);
        match execute_paged(&reader, || ops::execute(&op.request, &reader, &cx.settings.limits)) {
            // Only the primary knows the watchers.
            Ok(mut done)
                if matches!(done.disposition, Disposition::Read) && done.events.is_empty() =>
            {
                match backend.plan_replica_read(cx, &op, &mut done.ops) {
                    Ok(true) => self.read(cx, backend, op, done),
                    Ok(false) => cx.redirect(op),
                    Err(miss) => self.reads.await_metadata(cx, op, None, &miss, Goal::AGAIN),
                }
            }
            Err(Need::Metadata(miss)) => {
                self.reads.await_metadata(cx, op, None, &miss, Goal::AGAIN)
            }
            _ => cx.redirect(op),
        }
    }

    /// Reads the data of an executed read, and replies.
    fn read(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
        execution: Box<Execution>,
    ) {
        let Execution { result, ops, events, user_version, .. } = *execution;
        // Only the reply to a plain read waits for the writes before it, which a crash could still undo.
        let in_flight = cx.pg.queues().writes_in_flight(op.hash);
        let may_overlap = op.is_plain_read() || op.is_write();
        assert!(may_overlap || in_flight == 0, "pg {}: a read overtakes {in_flight} writes", op.pg);
        assert!(op.is_write() || has_lease(cx), "pg {}: a read runs without a lease", op.pg);

        cx.pg.counters_mut().reads += 1;
        let versions = match result {
            errno::ENOENT => floor_versions(cx.pg),
            _ => ReplyVersions { user: user_version, ..ReplyVersions::default() },
        };
        self.watchers.apply(cx, &op, versions.user, events);
        let count = if op.is_plain_read() { in_flight } else { 0 };
        let earlier = EarlierWrites { count, before: self.writes.next_order() };
        let lock = (op.reads_under_lock() && cx.pg.is_primary()).then(|| cx.lock(op.hash));
        self.reads.start(cx, backend, op, lock, Goal::Reply { result, ops, versions }, earlier);
    }

    /// Replies to a write that is durable on the whole acting set, and continues the requests behind it.
    pub fn on_replicated(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        id: WriteId,
    ) {
        if let Some(write) = self.writes.acknowledge(cx, &mut self.watchers, id) {
            self.reads.on_acknowledged(cx, write);
            self.run_next(cx, backend, write.hash);
        }
    }

    /// Commits an executed write, unless it has to wait for free space, for recovery or for its back end.
    fn write(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
        execution: Box<Execution>,
    ) {
        if let Some(op) = self.admission.admit_executed(cx, &self.writes, op, &execution)
            && let Some(op) = degraded::pass_executed(cx, op, &execution)
            && let Some((op, execution)) = backend.prepare(cx, op, execution)
        {
            self.writes.commit(cx, backend, op, execution);
        }
    }

    /// Commits a write that has waited for its back end.
    pub fn commit(
        &mut self,
        cx: &mut PgContext<'_>,
        backend: &mut dyn Backend,
        op: Box<ClientOp>,
        execution: Box<Execution>,
    ) {
        let (hash, reqid) = (op.hash, op.request.reqid);
        match pass_gate(cx, op) {
            Some(op) => self.writes.commit(cx, backend, op, execution),
            None => backend.abandon(cx, hash, reqid),
        }
    }

    /// Locks the object, fetches the metadata that `op` has missed, and runs it again.
    fn await_metadata(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>, miss: &Miss) {
        let lock = Some(cx.lock(op.hash));
        self.fetch_metadata(cx, op, lock, miss);
    }

    pub fn fetch_metadata(
        &mut self,
        cx: &mut PgContext<'_>,
        op: Box<ClientOp>,
        lock: Option<ObjectLock>,
        miss: &Miss,
    ) {
        self.reads.await_metadata(cx, op, lock, miss, Goal::AGAIN);
    }

    /// Lists a PG for a client.
    pub fn list(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>) {
        if !has_lease(cx) {
            return cx.pg.await_lease(op, None);
        }
        if let Err((op, miss)) = listing::run(cx, op) {
            self.reads.await_metadata(cx, op, None, &miss, Goal::List);
        }
    }

    /// Keeps a request until its PG is active and its object is found.
    fn block(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>) {
        note_waiting(cx.pg, &op);
        cx.pg.blocked_mut().push(op);
        self.has_blocked = true;
    }

    /// Takes a request whose PG this shard does not have. Only its primary keeps it.
    pub fn await_pg(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>) {
        if cx.view.mapping(op.pg).is_none_or(|mapping| mapping.primary != Some(cx.me)) {
            return cx.redirect(op);
        }
        self.absent.push(op);
        self.has_blocked = true;
    }

    /// Sheds the blocked requests that would keep their clients from other PGs.
    fn shed_blocked(&mut self, cx: &mut Context<'_>) {
        let mut allowance = BLOCKED_BYTES_MAX.get() / usize::from(cx.store.shards);
        let due =
            cx.pgs.values_mut().filter(|pg| cx.now.mono >= pg.interval_began() + PEERING_PATIENCE);
        let others = self.copies.behind_silent().chain(self.absent.queues());
        for blocked in due.map(|pg| pg.blocked_mut()).chain(others) {
            let repeated = blocked.drop_abandoned(|op| copy_from::is_repeated(op, cx.now.mono));
            cx.out.extend(repeated.into_iter().map(|origin| Out::Dropped { origin }));
            for origin in blocked.shed(&mut allowance) {
                BLOCKED_BYTES_MAX.note_reached();
                cx.out.push(Out::Dropped { origin });
            }
            blocked.retain_shed(|origin| cx.gate.connections.serves(origin));
        }
    }

    /// Admits the requests again that waited for the PG to become active, or for unfound objects.
    pub fn unblock(cx: &mut PgContext<'_>) {
        if cx.pg.serves() {
            let shed = cx.pg.blocked_mut().take_shed();
            cx.drop_all(shed);
        }
        cx.pg.blocked_mut().take().into_iter().for_each(|op| cx.pass_on(op, Next::Admit));
    }

    /// Runs the reads that waited for the lease.
    pub fn on_lease(cx: &mut Context<'_>) {
        let reads: Vec<_> =
            cx.pgs.values_mut().flat_map(|slot| slot.take_lease_waiters()).collect();
        for (op, lock) in reads {
            cx.pass_on(op, lock.map_or(Next::Admit, Next::Run));
        }
    }

    /// Runs the requests that waited for recovery targets: those of one placement hash, or all.
    pub fn on_recovered(cx: &mut PgContext<'_>, hash: Option<u32>) {
        for Locked { op, lock } in cx.pg.take_degraded(hash) {
            cx.pass_on(op, Next::Run(lock));
        }
        if hash.is_none() {
            Self::unblock(cx);
        }
    }

    /// Runs the writes that waited for the store.
    pub fn on_store_ready(&mut self, cx: &mut Context<'_>) {
        self.store_busy.drain(..).for_each(|Locked { op, lock }| cx.pass_on(op, Next::Run(lock)));
    }

    pub fn waits_for_store(&self) -> bool {
        !self.store_busy.is_empty()
    }

    /// The store has refused a write in flight.
    pub fn on_refused(&mut self, now: Instant, write: WriteId, error: SubmitError) {
        if let Some(op) = self.writes.op(write) {
            self.admission.refused.add(now, op, error);
        }
    }

    /// Sheds blocked requests, and runs the writes that waited for free space and have it now.
    pub fn end_of_turn(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.has_blocked) {
            self.shed_blocked(cx);
        }
        self.admission.run_waiting(cx, &self.writes);
    }

    /// Takes the quotas of a new map, and has the writes resent whose wait for one is over.
    pub fn follow_quotas(&mut self, cx: &mut Context<'_>) {
        cx.pgs.values_mut().for_each(|slot| slot.follow_quotas(&cx.view.map));
        let has_room = |pg, id| cx.pgs.get(&pg).is_none_or(|slot| !slot.inventory.is_full(id));
        let released = self.admission.quota_waits.take(has_room);
        cx.drop_all(released);
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        for (op, _) in self.waiting() {
            cx.with_pg(op.pg, |cx| note_waiting(cx.pg, op));
        }
        self.copies.on_tick(cx);
        self.shed_blocked(cx);
        self.admission.on_tick(cx.now.mono);
        self.admission.quota_waits.retain(|origin| cx.gate.connections.serves(origin));
    }

    /// Forgets the requests of a PG whose interval has ended, and adds their origins to `origins`.
    pub fn end_interval(&mut self, pg: PgId, backend: &mut dyn Backend, origins: &mut Vec<Origin>) {
        let busy = self.store_busy.iter().map(|write| &write.op);
        origins.extend(busy.filter(|op| op.pg == pg).map(|op| op.origin));
        self.store_busy.retain(|write| write.op.pg != pg);
        origins.extend(self.admission.take_all(pg).map(|op| op.origin));
        origins.extend(self.admission.quota_waits.take(|of, _| of == pg));
        backend.end_interval(pg, origins);
        self.writes.end_interval(pg, origins);
        self.reads.end_interval(pg, origins);
        origins.extend(self.copies.forget(pg));
    }

    /// The requests that wait for the device or for replicas.
    pub fn executing(&self) -> impl Iterator<Item = &ClientOp> {
        self.reads.ops().chain(self.writes.ops())
    }

    /// The other requests that wait here, each with the reason.
    pub fn waiting(&self) -> impl Iterator<Item = (&ClientOp, &'static str)> {
        (self.store_busy.iter().map(|write| (&*write.op, "waiting for the store's queue")))
            .chain(
                self.reads.repaired_ops().map(|op| (op, "waiting for repair from another replica")),
            )
            .chain(self.admission.ops().map(|op| (&**op, "waiting for free space")))
            .chain(self.copies.ops().map(|op| (op, "waiting for the source of a copy")))
    }
}

/// Returns `op` if it may still run, and otherwise refuses or drops it.
fn pass_gate(cx: &mut PgContext<'_>, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    match cx.gate.rejection(cx.view, cx.me, cx.pg, &op) {
        None => return Some(op),
        Some(Rejection::Fenced) => cx.reply(op, types::errno::ESHUTDOWN),
        Some(Rejection::Outdated) => cx.out.push(Out::Dropped { origin: op.origin }),
        Some(Rejection::Full) => {
            cx.gate.on_full(op.pg.pool, cx.view.map.epoch);
            cx.out.push(Out::Dropped { origin: op.origin })
        }
        Some(Rejection::Superseded) => cx.drop_all(vec![op.origin]),
    }
    None
}

/// Whether `op` is a read that its object's queue has let through while writes are in flight.
fn follows_writes(cx: &mut PgContext<'_>, op: &ClientOp) -> bool {
    op.is_plain_read() && cx.pg.queues().writes_in_flight(op.hash) > 0
}

/// Whether such a read sees those writes in the store, and needs nothing but the store.
fn may_overlap_writes(cx: &PgContext<'_>, op: &ClientOp) -> bool {
    cx.store.is_current()
        && cx.pg.is_active()
        && op.request.snap == SnapId::HEAD
        && !op.has_failed_read
        && !cx.pg.mapping().is_erasure_coded()
        && !cx.pg.replaced().contains(&op.request.object)
}

fn note_waiting(pg: &mut Pg, op: &ClientOp) {
    if op.is_write() {
        pg.note_waiting(op.request.reqid, &op.request.object, op.retry_attempt != 0);
    }
}

/// Whether `op` only reads an object that this copy has, in a PG that waits for a verdict on unfound objects. It does not
/// overtake an earlier request of its client.
fn is_readable_beside_unfound(cx: &PgContext<'_>, op: &ClientOp) -> bool {
    cx.pg.is_found(&op.request.object)
        && !op.is_write()
        && !op.is_pg_op()
        && !cx.pg.mapping().is_erasure_coded()
        && !cx.pg.blocked().may_precede(op)
}

/// An OSD that does not count as booted may have told the monitors that no other needs to wait for its leases.
fn has_lease(cx: &PgContext<'_>) -> bool {
    cx.view.booted && cx.lease.holds(cx.now.mono, cx.me, cx.pg)
}

/// Returns `op`, directed to the head or clone that has its data, if this replica may serve it.
///
/// The head lists the clones, so all changes of both have to be durable everywhere. A replica has
/// the map of each write that it has applied, so it knows each removal of a snapshot behind them.
fn resolve_at_replica(cx: &mut PgContext<'_>, mut op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    // A write may have made a clone while the read has waited for metadata.
    snaps::unresolve(&mut op);
    if !may_read_at_replica(cx, &op) {
        cx.redirect(op);
        return None;
    }

    let op = snaps::resolve(cx, op)?;
    if op.request.object.snap != SnapId::HEAD && !cx.pg.is_everywhere(&op.request.object) {
        cx.redirect(op);
        return None;
    }
    Some(op)
}

fn may_read_at_replica(cx: &PgContext<'_>, op: &ClientOp) -> bool {
    let serves_snapshots = !cx.pg.mapping().is_erasure_coded();
    op.is_for_any_replica()
        && (op.request.snap == SnapId::HEAD || op.request.snap != SnapId::DIR && serves_snapshots)
        && !op.is_pg_op()
        && cx.pg.is_everywhere(&op.request.object)
        && !cx.pg.is_being_copied()
        && !cx.pg.log().marks().blocks(op.hash)
        && has_lease(cx)
        && cx.store.is_current()
        && cx.view.map.pg_holds(op.pg, op.hash)
}
