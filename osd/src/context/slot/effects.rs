//! Runs a PG's state machine and performs its effects, with the other operations of a [`PgContext`].

use crate::client_op::{ClientOp, Reply, tail_reply};
use crate::context::task::TaskId;
use crate::context::{Action, Next, OnDurable, Out, PgContext, PgTask, Progress, add_meta_ops};
use crate::ops::txn_op;
use crate::ops::usage::UsageChange;
use crate::pg::info::CopyState;
use crate::pg::queue::ObjectLock;
use crate::pg::replicate::{NewWrite, WriteId};
use crate::pg::{Effect, Input, Pg, PgState, PgTxn, Token};
use messenger::messages::peer::{Body, Change};
use seastore::{Miss, ObjectName};
use types::{HObject, OsdId};

impl PgContext<'_> {
    /// Starts a task when the calling part has returned.
    pub fn spawn<F>(&mut self, task: impl FnOnce(PgTask) -> F) -> TaskId
    where
        F: Future<Output = ()> + 'static,
    {
        self.run_tasks_soon();
        self.tasks.spawn(Some(self.pg.id()), task(PgTask::of(self)))
    }

    /// Sends a message about the PG to another OSD.
    pub fn send(&mut self, to: OsdId, body: Body) {
        self.send_as_of(self.pg.epoch(), self.pg.id(), to, body);
    }

    /// Has the PG's statistics reported to the monitor soon.
    pub fn report_soon(&mut self) {
        self.pg.mark_changed();
        self.out.push(Out::StateChanged);
    }

    /// Locks the objects with this hash, for the request or the task that their queue has let
    /// through.
    pub fn lock(&mut self, hash: u32) -> ObjectLock {
        let pg = self.pg.id();
        self.pg.queues().lock(pg, hash, &self.pending.unlocked)
    }

    /// Has the metadata fetched that `op` has missed, and runs it again.
    pub fn await_metadata(&mut self, op: Box<ClientOp>, miss: Miss) {
        let lock = self.pg.is_primary().then(|| self.lock(op.hash));
        self.pass_on(op, Next::AwaitMetadata(lock, miss));
    }

    /// Refuses a write for a reason that may pass.
    ///
    /// A client's write gets a log entry. Otherwise it could be resent after a lost reply, and run behind later writes.
    pub fn refuse_write(&mut self, mut op: Box<ClientOp>, result: i32) {
        if !op.note_failure(result) {
            return self.reply(op, result);
        }
        let lock = self.lock(op.hash);
        self.pass_on(op, Next::Run(lock));
    }

    /// Ends a request that cannot read its object with EIO. A write is logged as a refused one is.
    pub fn fail_unreadable(&mut self, mut op: Box<ClientOp>, lock: Option<ObjectLock>) {
        match lock {
            Some(lock) if op.note_failure(types::errno::EIO) => self.pass_on(op, Next::Run(lock)),
            _ => self.reply_with(op, Reply::io_error()),
        }
    }

    /// Has the requests in an object's queue run, as far as they may.
    pub fn run_waiting(&mut self, hash: u32) {
        self.defer(Action::Progress(self.pg.id(), Progress::ObjectFree(hash)));
    }

    /// Adjusts the PG's usage for a write that its back end is about to submit by itself.
    pub fn count_write(&mut self, object: &HObject, change: UsageChange) {
        self.pg.inventory.note(object, change);
        self.pg.mark_changed();
    }

    /// Gives an input to the state machine.
    pub fn input(&mut self, input: Input) {
        let state_of =
            |pg: &Pg| (pg.state(), pg.awaits_verdict(), pg.has_no_copy(), pg.blocks_writes());
        let state = state_of(self.pg);
        let mut fx = std::mem::take(&mut self.pending.pg_effects);
        self.pg.handle(self.now.mono, self.view, input, &mut fx);
        if state_of(self.pg) != state {
            self.pg.state_since = self.now.wall;
            if self.pg.state() == PgState::ActiveClean {
                self.pg.forced = 0;
            }
            self.report_soon();
        }
        self.perform(fx, None);

        self.pending.has_pg_input = true;
        if self.pg.owes_ack() {
            self.pending.owing.push(self.pg.id());
        }
    }

    /// Logs, stores and replicates a write of an active primary. The PG's usage has been adjusted for it.
    pub fn submit(&mut self, mut write: NewWrite) {
        // A trim may remove a clone whose repair has failed, and no push will end its replacement.
        if matches!(write.changes.last(), Some(Change::Remove)) {
            self.pg.end_replacing(&write.object);
        }
        let bits = self.pg.bits();
        write.totals = self.pg.inventory.take_totals(bits, write.version.version);
        let (mut fx, write_id) = (std::mem::take(&mut self.pending.pg_effects), write.write_id);
        self.pg.interval.timed_write.on_sent(self.now.mono, write.version.version);
        self.pg.submit(write, &mut fx);
        self.perform(fx, write_id);
    }

    /// Notes for the comparison of replicas that `osd` has all writes up to `version` durably.
    pub fn time_write(&mut self, osd: OsdId, version: u64) {
        let (slot, sums) = (&mut *self.pg, &mut self.recorder.ack_times);
        slot.interval.timed_write.on_durable(
            self.now.mono,
            (osd, version),
            slot.pg.mapping(),
            sums,
        );
    }

    /// Calls a method of the state machine that has effects.
    pub fn update<R>(&mut self, f: impl FnOnce(&mut Pg, &mut Vec<Effect>) -> R) -> R {
        let mut fx = std::mem::take(&mut self.pending.pg_effects);
        let result = f(self.pg, &mut fx);
        self.perform(fx, None);
        result
    }

    /// Performs effects in order. Those that concern a part are deferred, and so are all that follow them.
    fn perform(&mut self, mut fx: Vec<Effect>, write_id: Option<WriteId>) {
        let (id, mut is_deferring) = (self.pg.id(), false);
        for effect in fx.drain(..) {
            let left = if is_deferring { Some(effect) } else { self.try_perform(effect, write_id) };
            let Some(effect) = left else { continue };
            is_deferring = true;
            self.defer(match effect {
                Effect::Reply { write_id } => Action::Progress(id, Progress::Replicated(write_id)),
                effect => Action::PgEffect(id, Box::new(effect)),
            });
        }
        self.pending.pg_effects = fx;
    }

    /// Performs an effect that needs only the store or the network. Returns any other.
    pub fn try_perform(&mut self, effect: Effect, write_id: Option<WriteId>) -> Option<Effect> {
        let pg = self.pg.id();
        match effect {
            Effect::Send { to, mut body } => {
                match &mut body {
                    Body::Activated => self.report_space_first(to),
                    // So the primary sends it no writes. One that fetches the authoritative log ignores the state.
                    Body::Log { info, .. }
                        if self.store.lost.is_left_out(self.view, pg, self.me) =>
                    {
                        info.state = CopyState::Incomplete;
                        self.pg.interval.has_declined_recovery = true;
                    }
                    _ => {}
                }
                self.send(to, body)
            }
            // A stray that is kept reports again.
            Effect::Stray(osd) => {
                if let Ok(proof) = self.pg.redundancy() {
                    self.send(osd, Body::Drop(proof))
                }
            }
            Effect::Replicate { to, message } => self.out.push(Out::Peer { to, pg, message }),
            Effect::Persist { txn, token } => self.persist(txn, token, write_id),
            Effect::TailReply(write) => {
                let reply = Box::new(tail_reply(pg, self.view.map.epoch, &write));
                self.out.push(Out::TailReply { reqid: write.reqid, reply })
            }
            Effect::Alive { epoch } => self.out.push(Out::Alive(epoch)),
            Effect::PgTemp { acting } => self.out.push(Out::PgTemp { pg, acting }),
            Effect::Undecodable { from, error } => self.undecodable(from, error),
            effect => return Some(effect),
        }
        None
    }

    /// Raises the alarm for a message that is dropped, because part of it cannot be decoded.
    pub fn undecodable(&mut self, from: OsdId, error: types::DecodeError) {
        self.out.push(Out::Undecodable { pg: self.pg.id(), from, error });
    }

    fn persist(&mut self, txn: PgTxn, token: Token, write_id: Option<WriteId>) {
        let mut ops = Vec::with_capacity(txn.changes.len() + txn.meta.len());
        if let Some(object) = txn.object.map(ObjectName::new) {
            ops.extend(txn.changes.into_iter().map(|change| txn_op(change, object.clone())));
            if let Token::Entry { version, .. } = token {
                self.index_write(&object, version, &mut ops);
            }
        }
        add_meta_ops(&self.pg.meta, txn.meta, &mut ops);
        let (pg, since) = (self.pg.id(), self.recorder.now.mono);
        self.store.submit(ops.into(), OnDurable::Pg { pg, token, write_id, since });
    }
}
