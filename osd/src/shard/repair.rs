//! An object that the device does not give back as it was written: another member has it.
//!
//! The operation that found it waits behind all writes before it, holds the object, and runs again when the
//! other member's copy is here. Metadata that cannot be read belong to many objects: see `rebuild.rs`.
//!
//! Both copies are of the same version, and so the other one's data are written over what is here: nothing that can be
//! read is given up, and two damaged copies make a whole one.

#[cfg(test)]
mod tests;

use super::tell::Said;
use super::{Out, Shard, Turn};
use crate::client_op::ClientOp;
use crate::ops::errno;
use crate::ops::info::INFO_XATTR;
use messenger::messages::peer::Chunk;
use seastore::ReadError;
use std::time::Duration;
use types::time::Now;
use types::{HObject, Instant, OsdId, PgId};

/// Silence after which the next member is asked.
const PATIENCE: Duration = Duration::from_secs(2);

/// What an operation knows of its object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Damage {
    #[default]
    None,
    /// Some of it could not be read. Of a read that only had to be answered, the user version that it saw: later
    /// writes may have run since.
    Found(Option<u64>),
    /// Another member has sent it since.
    Repaired(Option<u64>),
    /// A scrub has found copies of it that are wrong, perhaps this one.
    Wrong,
}

impl Damage {
    fn repaired(self) -> Self {
        match self {
            Self::Found(seen) => Self::Repaired(seen),
            Self::Wrong => Self::Wrong,
            _ => Self::Repaired(None),
        }
    }
}

#[derive(Debug)]
pub(super) struct Repair {
    op: Box<ClientOp>,
    /// Who is sending it, and how many were asked before.
    from: OsdId,
    asked: usize,
    heard_at: Instant,
    /// The one who is sending it cannot read all of it.
    lost: bool,
    /// Some of it has come from one who could not.
    patched: bool,
}

impl Repair {
    pub(super) fn note_lost(&mut self) {
        self.lost = true;
    }
    pub(super) fn from(&self) -> OsdId {
        self.from
    }
    pub(super) fn is_of_client(&self) -> bool {
        self.op.damage != Damage::Wrong
    }
    pub(super) fn op(&self) -> &ClientOp {
        &self.op
    }
}

impl Shard {
    /// Whether another member may have what `op` could not read here.
    pub(super) fn can_repair(&self, op: &ClientOp, error: &ReadError) -> bool {
        let is_data = matches!(error, ReadError::Corrupt(_) | ReadError::Io { .. });
        let Some(slot) = self.pgs.get(&op.pg) else { return false };
        is_data && op.damage == Damage::None && slot.pg.is_active() && slot.pg.others().count() > 0
    }

    /// `op` is the only one that runs on its object, whose writes are durable on every member.
    pub(super) fn start_repair(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        let Some(slot) = self.pgs.get_mut(&op.pg) else { return };
        slot.queues.hold(op.hash);
        let key = (op.pg, op.request.object.clone());
        let (from, heard_at) = (self.me, turn.now.mono);
        let repair = Repair { op, from, asked: 0, heard_at, lost: false, patched: false };
        self.repairs.insert(key.clone(), repair);
        self.ask_next(turn, key);
    }

    fn ask_next(&mut self, turn: &mut Turn<'_>, key: (PgId, HObject)) {
        let (id, object) = &key;
        let Some(repair) = self.repairs.get_mut(&key) else { return };
        let Some(slot) = self.pgs.get_mut(id) else { return };
        let mut fx = std::mem::take(&mut self.pg_fx);
        // Numbers of transfers are those of their sender.
        self.receiving.remove(&key);
        // Each of them twice: a request or its answer may get lost.
        let mend = self.mends.now.get(&key);
        let others: Vec<OsdId> = match mend {
            // A client may fail to read the copy here after the scrub has found it right.
            Some(mend) => mend.right.iter().copied().filter(|osd| *osd != self.me).collect(),
            None => slot.pg.others().collect(),
        };
        let is_replaced = mend.is_some_and(|m| m.is_sure) || slot.replaced.contains(object);
        match others.iter().chain(&others).nth(repair.asked).copied() {
            Some(from) => {
                (repair.from, repair.heard_at) = (from, turn.now.mono);
                repair.lost = false;
                repair.asked += 1;
                match is_replaced {
                    true => slot.pg.repair(object, from, &mut fx),
                    false => slot.pg.pull(object, from, &mut fx),
                }
                self.perform(turn, *id, &mut fx);
            }
            None => {
                if !slot.replaced.contains(object) {
                    slot.pg.on_repaired(object, &mut fx);
                }
                self.perform(turn, *id, &mut fx);
                let Some(Repair { mut op, patched, .. }) = self.repairs.remove(&key) else {
                    return;
                };
                if patched && op.damage != Damage::Wrong {
                    // What it needs may be there now.
                    op.damage = op.damage.repaired();
                    self.pg_fx = fx;
                    return self.run_held(turn, op);
                }
                turn.out.push(Out::Alarm(format!("pg {id}: no other member has sent {object}")));
                if op.damage == Damage::Wrong {
                    self.pg_fx = fx;
                    return self.end_mend(turn, op, false);
                }
                let hash = op.hash;
                let said = Said { result: errno::EIO, executed: true, ..Said::default() };
                self.answer(turn, op, said);
                self.release(turn, *id, hash);
            }
        }
        self.pg_fx = fx;
    }

    /// Whether another member's copy, of which this is the first chunk, is of the version that is here. If it is
    /// not, or if there is none, the members disagree: then what is here stays.
    pub(super) fn is_as_ours(&self, object: &HObject, chunk: &Chunk) -> bool {
        let theirs = chunk.xattrs.iter().find(|(name, _)| name == INFO_XATTR);
        match self.store.xattr(object, INFO_XATTR) {
            Ok(Some(ours)) => theirs.is_some_and(|(_, theirs)| theirs == ours),
            _ => !chunk.absent,
        }
    }

    /// Some of the object has come.
    pub(super) fn note_repair(&mut self, now: Now, key: &(PgId, HObject)) {
        if let Some(repair) = self.repairs.get_mut(key) {
            repair.heard_at = now.mono;
        }
    }

    /// All of it has come: the operation runs again. If its sender lacks some, the next one may have that.
    pub(super) fn end_repair(&mut self, turn: &mut Turn<'_>, key: (PgId, HObject)) {
        if let Some(repair) = self.repairs.get_mut(&key).filter(|repair| repair.lost) {
            repair.patched = true;
            return self.ask_next(turn, key);
        }
        let Some(Repair { mut op, from, .. }) = self.repairs.remove(&key) else { return };
        let (id, object) = key;
        let mut fx = std::mem::take(&mut self.pg_fx);
        if let Some(slot) = self.pgs.get_mut(&id) {
            slot.pg.on_repaired(&object, &mut fx);
        }
        self.perform(turn, id, &mut fx);
        self.pg_fx = fx;
        turn.out
            .push(Out::Alarm(format!("pg {id}: {object} is replaced by the copy of osd.{from}")));
        op.damage = op.damage.repaired();
        self.run_held(turn, op);
    }

    /// Asks others where nothing has come for some time.
    pub(super) fn repairs_tick(&mut self, turn: &mut Turn<'_>) {
        let silent = self.repairs.iter().filter(|(_, r)| turn.now.mono >= r.heard_at + PATIENCE);
        for key in silent.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.ask_next(turn, key);
        }
    }
}
