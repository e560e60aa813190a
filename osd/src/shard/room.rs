//! What a shard does about free space: it admits, delays or refuses clients' writes, reports its own space to
//! primaries, and refuses chunks of backfill and recovery. The limits themselves are in `space.rs`.

#[cfg(test)]
mod tests;

use super::copy_from::drop_all;
use super::full_waits::Line;
use super::list::WIPE_STEP;
use super::resume::Work;
use super::space::{Claim, ROOM_CAP, Shortage, Space, Transfer};
use super::tell::Said;
use super::{Out, PgSlot, Shard, Then, Turn};
use crate::client_op::{ClientOp, INTERNAL, is_paused_when_full};
use crate::map::View;
use crate::ops::{Disposition, Execution};
use crate::pg::{MetaChange, PgTxn, Token};
use maps::pool_flags;
use messenger::messages::osd_op::flag;
use messenger::messages::peer::{Body, RepAck, SpaceReport};
use seastore::{Transaction, TxnOp};
use std::rc::Rc;
use types::errno::{EDQUOT, ENOSPC};
use types::{HObject, OsdId, PgId};

/// What a primary assumes of a replica that has not reported.
pub(super) const AMPLE: SpaceReport = SpaceReport::with_room(ROOM_CAP);

/// A backfill or recovery target gets a write's data only if this many bytes stay free above its reserve.
const JOINER_ROOM_MIN: u64 = 4 << 20;

/// The most that one write may take of the reserve, in bytes.
const RESERVE_WRITE_BYTES_MAX: u64 = 128 << 10;

impl PgSlot {
    /// Whether backfill or recovery waits for free space on `osd`.
    pub(super) fn is_too_full(&self, osd: OsdId) -> bool {
        self.rooms.get(&osd).is_some_and(|report| report.refuses_transfers)
    }

    /// Whether it waits on any OSD that is missing objects, this one included.
    pub(super) fn has_too_full_target(&self) -> bool {
        let is_target = |osd: &&OsdId| !self.pg.is_active() || !self.pg.needs_room_of(**osd);
        self.refuses_transfers && !self.pg.is_active()
            || self.rooms.keys().filter(is_target).any(|osd| self.is_too_full(*osd))
    }

    /// Before a write of `bytes`: a target without space for it gets the log entry alone.
    pub(super) fn note_joiners_room(&mut self, bytes: u64) {
        let least = bytes.saturating_mul(2).saturating_add(JOINER_ROOM_MIN).min(ROOM_CAP - 1);
        let takes = |r: &SpaceReport| r.room > least && !r.is_full && !r.refuses_transfers;
        let rooms = &self.rooms;
        self.pg.note_room(|osd| rooms.get(&osd).is_some_and(takes));
    }

    fn report(&self, device: SpaceReport) -> SpaceReport {
        SpaceReport { refuses_transfers: self.refuses_transfers, ..device }
    }
}

/// How far a write of `bytes` may fill a device. `clones`: it makes a clone. `grows`: its object takes more space.
fn claim_of(op: &ClientOp, bytes: u64, clones: bool, grows: bool) -> Claim {
    let has = |flag| op.request.flags & flag != 0;
    if op.only_frees() && !clones {
        Claim::Nothing
    } else if op.is_small() && bytes <= RESERVE_WRITE_BYTES_MAX {
        Claim::Reserve
    } else if has(flag::FULL_FORCE) || op.only_frees() || has(flag::FULL_TRY) && !grows {
        Claim::Failsafe
    } else {
        Claim::Ordinary
    }
}

/// Whether `op` gets an error where other writes wait.
fn is_refused(op: &ClientOp, shortage: Shortage) -> bool {
    shortage == Shortage::NoSpace && op.request.flags & flag::FULL_TRY != 0
        || op.origin.conn == INTERNAL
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
    pub(super) fn space(&self) -> Space {
        Space::of(&self.store, self.ratios)
    }

    /// Returns `op` if all replicas have space for what it has come to. Otherwise it waits or is refused.
    pub(super) fn admit_executed(
        &mut self,
        turn: &mut Turn<'_>,
        op: Box<ClientOp>,
        execution: &Execution,
    ) -> Option<Box<ClientOp>> {
        let Disposition::Write(mutation) = &execution.disposition else { return Some(op) };
        if !mutation.object_remains() {
            return Some(op);
        }
        let clones = execution.clones.iter().any(|change| change.size().is_some());
        // A clone shares its data with the head, but its omap is a copy.
        let copied: u64 = execution.clones.iter().map(|change| change.usage.after.omap_bytes).sum();
        let bytes = mutation.written_bytes().max(execution.usage.omap_growth()) + copied;
        let claim = claim_of(&op, bytes, clones, clones || execution.usage.grows());
        self.admit_claim(turn, op, claim, bytes)
    }

    /// The same before `op` is executed, when only the least that it will need is known.
    pub(super) fn admit_unexecuted(
        &mut self,
        turn: &mut Turn<'_>,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let bytes = op.input_bytes();
        let claim = claim_of(&op, bytes, false, false);
        self.admit_claim(turn, op, claim, bytes)
    }

    fn admit_claim(
        &mut self,
        turn: &mut Turn<'_>,
        op: Box<ClientOp>,
        claim: Claim,
        bytes: u64,
    ) -> Option<Box<ClientOp>> {
        match self.shortage(turn.view, op.pg, claim, bytes) {
            None => return Some(op),
            Some(shortage) if is_refused(&op, shortage) => {
                let pool = turn.view.map.pool(op.pg.pool);
                let has_quota = pool.is_some_and(|pool| pool.has_flag(pool_flags::FULL_QUOTA));
                let result = if has_quota && claim == Claim::Ordinary { EDQUOT } else { ENOSPC };
                self.answer(turn, op, Said { result, ..Said::default() });
            }
            Some(_) => self.full_waits.add(op, claim, bytes),
        }
        None
    }

    /// What holds a write back, on the fullest device that has to store it.
    fn shortage(&self, view: &View, pg: PgId, claim: Claim, bytes: u64) -> Option<Shortage> {
        if claim == Claim::Ordinary && view.map.is_pool_full(pg.pool) {
            return Some(Shortage::NoSpace);
        }
        let slot = self.pgs.get(&pg)?;
        // All shards of this OSD write to the same replicas, and none knows what the others have in flight.
        let in_flight = || {
            let own: u64 = self.writes.values().map(|w| w.op.track.in_bytes).sum();
            own.saturating_mul(self.shards.into())
        };
        let replicas = slot.rooms.iter().filter(|(osd, _)| slot.pg.needs_room_of(**osd));
        let replicas = replicas.filter_map(|(_, report)| claim.shortage(report, bytes, in_flight));
        replicas.max().max(claim.shortage(&self.space().report(), bytes, || 0))
    }

    /// Runs the waiting writes that have space now, and hands back to their clients those that should wait there.
    pub(super) fn run_full_waits(&mut self, turn: &mut Turn<'_>) {
        if self.full_waits.is_empty() {
            return;
        }
        let (now, map) = (turn.now.mono, &turn.view.map);
        let is_dropped = |line: &Line| {
            let op = &line.first;
            line.has_expired(now)
                || is_paused_when_full(op.request.flags) && map.is_pool_full(op.pg.pool)
                || map.is_blocklisted(&op.request.caller.addr)
        };
        let dropped = self.full_waits.take(is_dropped).into_iter().flat_map(Line::into_ops);
        let origins: Vec<_> = dropped.map(|op| op.origin).collect();
        origins.iter().for_each(|origin| self.full_waits.note_reset(now, origin));
        drop_all(origins, turn.out);

        let mut waits = std::mem::take(&mut self.full_waits);
        let ready = waits.take(|Line { first, claim, bytes, .. }| {
            let shortage = self.shortage(turn.view, first.pg, *claim, *bytes);
            shortage.is_none_or(|shortage| is_refused(first, shortage))
        });
        self.full_waits = waits;
        // All go back to their queues first: running one line lets through requests that belong behind another.
        let objects: Vec<_> = ready.iter().map(|line| (line.first.pg, line.first.hash)).collect();
        for op in ready.into_iter().flat_map(Line::into_ops).rev() {
            match self.pgs.get_mut(&op.pg) {
                Some(slot) => slot.queues.put_first(op.hash, op, false),
                None => turn.out.push(Out::Dropped { origin: op.origin }),
            }
        }
        for (pg, hash) in objects {
            self.run_next(turn, pg, hash);
        }
    }

    /// Reports the device's space to every primary that has an older report. This happens at each tick, and at once
    /// when the device passes a ratio or a quarter of its free space has gone, because a write that a primary admits on
    /// an old report blocks the whole shard if it does not fit.
    pub(super) fn report_space(&mut self, is_tick: bool, out: &mut Vec<Out>) {
        let space = self.space();
        let (state, report) = (space.state(), space.report());
        let (old_state, old) = self.space_reported;
        let is_urgent = state != old_state
            || report.is_exhausted != old.is_exhausted
            || report.room < old.room / 4 * 3;
        if !is_tick && !is_urgent {
            return;
        }
        if state != old_state {
            out.push(Out::StateChanged);
        }
        self.space_reported = (state, report);
        for (id, slot) in &mut self.pgs {
            if slot.reported != slot.report(report) && slot.pg.ack_again() {
                self.touched.push(*id);
            }
        }
    }

    /// Acknowledges the PG's log up to `version`, with a report of the device's space.
    pub(super) fn send_rep_ack(&mut self, turn: &mut Turn<'_>, id: PgId, to: OsdId, version: u64) {
        let device = self.space().report();
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        let space = slot.report(device);
        slot.reported = space;
        self.send(turn, id, to, Body::RepAck(RepAck { version, space }));
    }

    /// A primary assumes that a replica has space until it hears otherwise, so it has to hear before it serves.
    pub(super) fn report_space_first(&mut self, turn: &mut Turn<'_>, id: PgId, primary: OsdId) {
        let device = self.space().report();
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        slot.refuses_transfers = false;
        if slot.reported != device {
            self.send_rep_ack(turn, id, primary, 0);
        }
    }

    /// A replica has reported its space.
    pub(super) fn on_space_report(
        &mut self,
        id: PgId,
        from: OsdId,
        report: SpaceReport,
        out: &mut Vec<Out>,
    ) {
        let Some(slot) = self.pgs.get_mut(&id) else { return };
        if slot.is_too_full(from) != report.refuses_transfers {
            slot.changed = true;
            out.push(Out::StateChanged);
        }
        slot.rooms.insert(from, report);
    }

    /// Whether the device has space for a chunk that clients wait for.
    pub(super) fn has_room_for_copy(&self, txn: &Transaction) -> bool {
        let added = added_bytes(txn);
        added == 0 || self.space().takes(Transfer::Urgent, added)
    }

    /// Whether a chunk of `object` may be stored. One that may not is sent again. Meanwhile the old contents of objects
    /// that are to be replaced are removed: their new contents may need that space, or the objects may be deleted.
    pub(super) fn admit_chunk(
        &mut self,
        turn: &mut Turn<'_>,
        (id, object): &(PgId, HObject),
        txn: &Transaction,
        is_last: bool,
    ) -> bool {
        let (added, space) = (added_bytes(txn), self.space());
        let Some(slot) = self.pgs.get_mut(id) else { return false };
        if added == 0 && !is_last {
            return true;
        }
        let transfer = match slot.pg.is_joining() {
            true if slot.pg.is_incomplete() => Transfer::Backfill,
            true => Transfer::Recovery,
            false => Transfer::Urgent,
        };
        let refuses = added > 0 && !space.takes(transfer, added);
        if refuses && !std::mem::replace(&mut slot.copy_refused, true) {
            turn.out.push(Out::Alarm(format!("pg {id}: no free space for a copy of {object}")));
        }
        if std::mem::replace(&mut slot.refuses_transfers, refuses) != refuses {
            let primary = slot.pg.mapping().primary;
            match primary {
                Some(primary) if primary == self.me => {
                    slot.changed = true;
                    turn.out.push(Out::StateChanged);
                }
                _ if slot.pg.ack_again() => self.touched.push(*id),
                Some(primary) => self.send_rep_ack(turn, *id, primary, 0),
                None => {}
            }
        }
        if refuses {
            self.free_old(*id, None, turn.out);
        }
        !refuses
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
