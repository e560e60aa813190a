//! Reads that a client may send to any member of a PG, at a member that is not its primary.
//!
//! It says what the primary would say. While its lease holds, no later interval takes writes; and an object
//! whose changes are durable on every member cannot be taken back by a crash. Where that is not so, or more is
//! needed than one look at the object, the client is told to ask the primary.

use super::read::Goal;
use super::{Shard, Turn};
use crate::client_op::ClientOp;
use crate::observe::Stage;
use crate::ops::{self, Disposition, Need, StoreReader};
use types::SnapId;

impl Shard {
    fn may_read_here(&self, turn: &Turn<'_>, op: &ClientOp) -> bool {
        let Some(slot) = self.pgs.get(&op.pg) else { return false };
        let object = &op.request.object;
        op.is_for_any_member()
            && op.request.snap == SnapId::HEAD
            && !op.is_pg_op()
            && slot.pg.is_everywhere(object)
            && !slot.pg.is_being_copied()
            && self.lease.holds(turn.now.mono, self.me, &slot.pg)
            // What is delayed is not in the store yet.
            && self.delayed.is_empty()
            && turn.view.map.pg_holds(op.pg, op.hash)
    }

    /// Answers a read, or sends it to the primary.
    pub(super) fn read_here(&mut self, turn: &mut Turn<'_>, mut op: Box<ClientOp>) {
        if !self.may_read_here(turn, &op) {
            return self.not_ours(turn, op);
        }
        self.recorder.mark(&mut op.track, Stage::Started);
        let (data, copied) = (&op.fetched, &op.copied);
        let reader = StoreReader {
            store: &self.store,
            object: &op.request.object,
            data,
            copied,
            pg_version: 0,
        };
        match ops::execute(&op.request, &reader, &self.limits) {
            // Watchers are the primary's.
            Ok(done) if matches!(done.disposition, Disposition::Read) && done.events.is_empty() => {
                self.answer_read(turn, op, done)
            }
            Err(Need::Metadata(miss)) => {
                self.wait_job(op, &miss, Goal::Again { ranges: Vec::new() }, turn.out)
            }
            _ => self.not_ours(turn, op),
        }
    }
}
