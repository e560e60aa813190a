//! Room for writes and copies: here, and at the other members.

use super::list::WIPE_STEP;
use super::resume::Work;
use super::tell::Said;
use super::{Out, PgSlot, Shard, Then, Turn};
use crate::client_op::ClientOp;
use crate::pg::{MetaChange, PgTxn, Token};
use messenger::messages::peer::{Body, RepAck};
use seastore::{Store, Transaction, TxnOp};
use std::rc::Rc;
use types::errno::ENOSPC;
use types::{HObject, OsdId, PgId};

/// Members say no more room than this to the primary, bytes: larger differences change nothing.
pub(super) const ROOM_CAP: u64 = 256 << 20;

/// What a write leaves to a joiner that gets it, bytes: clients are not refused for want of it.
pub(super) const JOINER_ROOM_MIN: u64 = 4 << 20;

/// Space that only operations which free space may use: what replicas, log and checkpoints need.
pub(super) const RESERVE_PART: u64 = 20;

pub(super) fn has_room(store: &Store, bytes: u64) -> bool {
    room(store) > bytes.saturating_mul(2)
}

/// Whether there is room for what clients do to make some: half of the reserve is for that.
pub(super) fn has_room_for_little(store: &Store) -> bool {
    let s = store.statfs();
    s.available > s.total / RESERVE_PART / 2
}

/// Bytes above the reserve.
pub(super) fn room(store: &Store) -> u64 {
    let s = store.statfs();
    s.available.saturating_sub(s.total / RESERVE_PART)
}

impl PgSlot {
    /// What the other members have for writes, bytes, as far as it is known.
    pub(super) fn least_room(&self) -> u64 {
        let needed = self.rooms.iter().filter(|(osd, _)| self.pg.needs_room_of(**osd));
        needed.map(|(_, room)| *room).min().unwrap_or(ROOM_CAP)
    }
    pub(super) fn note_joiners_room(&mut self, bytes: u64) {
        let least = bytes.saturating_mul(2).saturating_add(JOINER_ROOM_MIN).min(ROOM_CAP - 1);
        let rooms = &self.rooms;
        self.pg.note_room(|osd| rooms.get(&osd).is_some_and(|room| *room > least));
    }
}

/// Bytes that a chunk adds, metadata twice: a checkpoint needs room for them too.
fn added_bytes(txn: &Transaction) -> u64 {
    let of = |op: &TxnOp| match op {
        TxnOp::Write { data, .. } => data.len(),
        TxnOp::OmapSet { pairs, .. } => {
            pairs.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>() * 2
        }
        _ => 0,
    };
    txn.ops.iter().map(|op| of(op) as u64).sum()
}

impl Shard {
    pub(super) fn refuse_full(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        self.answer(turn, op, Said { result: ENOSPC, executed: false, ..Said::default() });
    }

    /// Primaries hear of room that has gone or come back without a write of theirs: at each tick, and when a quarter has
    /// gone. A write that they let through is logged, and holds up the whole shard if it does not fit.
    pub(super) fn say_room(&mut self) {
        let room = room(&self.store).min(ROOM_CAP);
        self.room_said = room;
        for (id, slot) in self.pgs.iter_mut().filter(|(_, s)| s.said_room != room) {
            if slot.pg.ack_again() {
                self.touched.push(*id);
            }
        }
    }

    /// A primary takes a member for roomy until it hears otherwise, so it has to before it serves.
    pub(super) fn say_room_first(&mut self, turn: &mut Turn<'_>, id: PgId, primary: OsdId) {
        let room = room(&self.store);
        if room < ROOM_CAP
            && let Some(slot) = self.pgs.get_mut(&id)
        {
            slot.said_room = room;
            self.send(turn, id, primary, Body::RepAck(RepAck { version: 0, room }));
        }
    }

    /// Copies leave half of the reserve to what PGs say of themselves and to writes under way.
    pub(super) fn has_room_for_copy(&self, txn: &Transaction) -> bool {
        let added = added_bytes(txn);
        let s = self.store.statfs();
        added == 0 || s.available > added.saturating_add(s.total / RESERVE_PART / 2)
    }

    /// The chunk comes again. Meanwhile old contents of objects that are to be replaced make room:
    /// their new ones may need it, or be that the object is gone.
    pub(super) fn refuse_chunk(&mut self, id: PgId, object: &HObject, out: &mut Vec<Out>) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if !std::mem::replace(&mut slot.copy_refused, true) {
            out.push(Out::Alarm(format!("pg {id}: no room for a copy of {object}")));
        }
        self.free_old(id, None, out);
    }

    /// Removes old contents of some objects after this one.
    pub(super) fn free_old(&mut self, id: PgId, after: Option<HObject>, out: &mut Vec<Out>) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if !self.delayed.is_empty() {
            return;
        }
        let meta = slot.pg.give_up_old();
        let had_spares = meta.iter().any(|change| matches!(change, MetaChange::RemoveObject(_)));
        if !meta.is_empty() {
            self.persist(id, PgTxn { meta, ..PgTxn::default() }, Token::Nothing);
        }
        // The spares may make enough room.
        let Some(slot) = self.pgs.get_mut(&id).filter(|_| !had_spares) else { return };
        let (mut ops, mut missed) = (Vec::new(), None);
        let untouched = |o: &&HObject| !self.receiving.contains_key(&(id, (*o).clone()));
        let dirty = slot.pg.dirty().filter(|o| after.as_ref().is_none_or(|after| *o > after));
        for o in dirty.filter(untouched) {
            match self.store.exists(o) {
                Ok(true) => {
                    slot.replaced.insert(o.clone());
                    ops.push(TxnOp::Remove { o: Rc::new(o.clone()) })
                }
                Ok(false) => {}
                Err(miss) => {
                    missed = Some((miss, o.clone()));
                    break;
                }
            }
            if ops.len() == WIPE_STEP {
                break;
            }
        }
        // What was found before a miss makes room already.
        if ops.is_empty()
            && let Some((miss, at)) = missed
        {
            let work = Work::FreeOld { pg: id, since: slot.pg.since(), after, at };
            return self.wait_task(&miss, work.into(), out);
        }
        if !ops.is_empty() {
            slot.forget_count();
            self.submit(ops.into(), Then::Nothing);
        }
    }
}
