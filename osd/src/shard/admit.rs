//! From a request to its turn: whose it is, what it waits for, and whether it was executed before.

use super::read::Goal;
use super::repair::Damage;
use super::tell::Said;
use super::write::{Answer, Waiting, logged_answer, told};
use super::{Out, PgSlot, Shard, Turn};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::observe::Stage;
use crate::ops;
use crate::ops::watch::connected_again;
use crate::ops::{Disposition, Need, StoreReader, errno};
use crate::pg::MapView;
use crate::pg::replicate::Duplicate;
use std::collections::VecDeque;
use types::PgId;
use types::time::Now;

impl Shard {
    pub fn on_client_op(
        &mut self,
        now: Now,
        view: &View,
        mut op: Box<ClientOp>,
        out: &mut Vec<Out>,
    ) {
        let turn = &mut Turn { now, view, out };
        self.recorder.now = turn.now;
        self.recorder.on_came(&mut op.track);
        let Some(slot) = self.pgs.get_mut(&op.pg) else {
            return self.wait_for_load(turn, op);
        };
        if !slot.pg.is_primary() && op.is_for_any_member() {
            return self.read_here(turn, op);
        }
        if !slot.pg.is_primary() || op.epoch < slot.pg.since() && !turn.view.booted {
            return self.not_ours(turn, op);
        }
        if !slot.pg.is_active() {
            slot.waiting.push_back(op);
            return;
        }
        if op.is_pg_op() {
            self.run_listing(turn, op);
            return;
        }
        if !turn.view.map.pg_holds(op.pg, op.hash) {
            turn.out.push(Out::Dropped { origin: op.origin });
            return;
        }
        let Some(op) = self.wait_for_copy(op) else { return };
        let (hash, is_write) = (op.hash, op.is_write());
        let Some(slot) = self.pgs.get_mut(&op.pg) else { return };
        if let Some(op) = slot.queues.admit(hash, is_write, op) {
            self.run(turn, op);
        }
    }

    /// Keeps `op` while its PG is ours and cannot be loaded: its client's map shows no reason to send
    /// it again when the PG is there.
    fn wait_for_load(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        let ours = turn.view.mapping(op.pg).is_some_and(|m| m.primary == Some(self.me));
        let holder = self.unloaded_holder(turn.view, op.pg);
        match holder.and_then(|holder| self.unloaded.get_mut(&holder)) {
            Some(waiting) if ours => waiting.push_back(op),
            _ => self.not_ours(turn, op),
        }
    }

    /// Another OSD is the PG's primary. Who takes us for it has an old map and sends again by the next
    /// one. Who sent a read to any member knows that, and goes to the primary only when told to.
    pub(super) fn not_ours(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        if op.is_for_any_member() {
            self.answer(turn, op, Said { result: errno::EAGAIN, ..Said::default() });
        } else {
            turn.out.push(Out::Dropped { origin: op.origin });
        }
    }

    /// Operations that waited for the PG to serve, or for its lease.
    pub(super) fn run_waiting(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let waiting = std::mem::take(&mut slot.waiting);
        self.run_all(turn, waiting);
    }

    pub(super) fn run_all(&mut self, turn: &mut Turn<'_>, ops: VecDeque<Box<ClientOp>>) {
        for op in ops {
            self.on_client_op(turn.now, turn.view, op, turn.out);
        }
    }

    /// Writes that waited for the store, if it takes any: each held its object, and goes before
    /// what came after it.
    pub(super) fn run_no_room(&mut self, turn: &mut Turn<'_>) {
        for op in std::mem::take(&mut self.no_room) {
            self.run_held(turn, op);
        }
    }

    /// Reads that waited for the lease, and what has come after them.
    pub(super) fn run_no_lease(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        for op in std::mem::take(&mut slot.no_lease) {
            self.run_held(turn, op);
        }
    }

    pub(super) fn run_held(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        let (id, hash) = (op.pg, op.hash);
        if let Some(slot) = self.pgs.get_mut(&id) {
            slot.queues.unhold(hash);
        }
        self.run(turn, op);
        self.run_next(turn, id, hash);
    }

    /// What waited behind an operation on this object.
    pub(super) fn run_next(&mut self, turn: &mut Turn<'_>, id: PgId, hash: u32) {
        while let Some(op) = self.pgs.get_mut(&id).and_then(|s| s.queues.next(hash)) {
            // What it waited for may have become a copy.
            if let Some(op) = self.wait_for_copy(op) {
                self.run(turn, op);
            }
        }
    }

    /// The object's queue has let it through.
    pub(super) fn run(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        if self.full_waits.was_reset(&op.origin) {
            return turn.out.push(Out::Dropped { origin: op.origin });
        }
        let Some(mut op) = self.full_waits.pass(op) else { return };
        let is_write = op.is_write();
        op.request.now = turn.now.wall;
        if !self.number_notifications(turn, &mut op) {
            return self.answer(turn, op, Said { result: errno::EAGAIN, ..Said::default() });
        }
        let Some(slot) = self.pgs.get_mut(&op.pg) else {
            turn.out.push(Out::Dropped { origin: op.origin });
            return;
        };
        if !slot.pg.is_primary() {
            return self.read_here(turn, op);
        }
        if op.damage == Damage::Wrong {
            return self.mend(turn, op);
        }
        if matches!(op.damage, Damage::Found(_)) || slot.replaced.contains(&op.request.object) {
            return self.start_repair(turn, op);
        }
        if is_write {
            let write_id = self.next_write_id;
            match slot.pg.find_duplicate(&op.request.reqid, write_id) {
                Some(Duplicate::Done(entry)) => {
                    let (result, versions, outcomes) = logged_answer(&entry);
                    if result >= 0 {
                        let events = connected_again(&op.request, &self.limits);
                        self.apply_events(turn, &op, versions.user, events);
                    }
                    let said = Said { result, executed: true, versions };
                    self.answer_ops(turn, op, said, told(outcomes));
                    return;
                }
                Some(Duplicate::Joined) => {
                    self.next_write_id += 1;
                    slot.queues.write_started(op.hash);
                    let (pg, hash) = (op.pg, op.hash);
                    self.writes.insert(write_id, Waiting { pg, hash, op, answer: Answer::Logged });
                    return;
                }
                None => {}
            }
            // What is delayed is not in the store yet: an operation would see the object without it.
            if !op.only_frees() && !self.store.accepting() || !self.delayed.is_empty() {
                let Some(op) = self.admit_unexecuted(turn, op) else { return };
                if let Some(slot) = self.pgs.get_mut(&op.pg) {
                    slot.queues.hold(op.hash);
                }
                self.no_room.push_back(op);
                return;
            }
            if let Some(seen) = op.trims.clone() {
                return self.trim_object(turn, op, &seen);
            }
            self.set_snapshots(turn, &mut op);
        } else if !self.lease.holds(turn.now.mono, self.me, &slot.pg) {
            slot.queues.hold(op.hash);
            slot.no_lease.push_back(op);
            return;
        }
        let Some(mut op) = self.find_snapshot(turn, op) else { return };
        let pg_version = self.pgs.get(&op.pg).map_or(0, |slot| slot.pg.log().last_user_version());
        self.recorder.mark(&mut op.track, Stage::Started);
        let reader = StoreReader {
            store: &self.store,
            object: &op.request.object,
            data: &op.fetched,
            copied: &op.copied,
            pg_version,
        };
        let execution = match ops::execute(&op.request, &reader, &self.limits) {
            Ok(execution) => execution,
            Err(Need::Data(need)) => return self.fetch(turn, op, need.ranges),
            Err(Need::Metadata(miss)) => {
                if let Some(slot) = self.pgs.get_mut(&op.pg) {
                    slot.queues.hold(op.hash);
                }
                return self.wait_job(op, &miss, Goal::Again { ranges: Vec::new() }, turn.out);
            }
            Err(Need::Copy { op_index, source }) => {
                // Others may change the object meanwhile.
                op.fetched.clear();
                return self.start_copy(turn.now, op, op_index, source, turn.out);
            }
        };
        op.fetched.clear();
        match execution.disposition {
            Disposition::Refused => {
                let result = execution.result;
                self.answer(turn, op, Said { result, ..Said::default() });
            }
            Disposition::Read => self.answer_read(turn, op, execution),
            Disposition::LogOnly | Disposition::Write(_) => self.commit(turn, op, execution),
        }
    }

    pub(super) fn release(&mut self, turn: &mut Turn<'_>, id: PgId, hash: u32) {
        if let Some(slot) = self.pgs.get_mut(&id) {
            slot.queues.release(hash);
            self.run_next(turn, id, hash);
        }
    }

    /// Reads that waited for the lease.
    pub fn on_lease(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        let turn = &mut Turn { now, view, out };
        let waits = |s: &PgSlot| s.pg.is_active() && !s.no_lease.is_empty();
        let ids: Vec<PgId> = self.pgs.iter().filter(|(_, s)| waits(s)).map(|(id, _)| *id).collect();
        for id in ids {
            self.run_no_lease(turn, id);
        }
    }
}
