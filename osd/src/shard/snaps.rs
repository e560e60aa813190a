//! Snapshots: which ones a write has to keep, which object a read at one finds, and how removed ones are
//! trimmed.
//!
//! A primary looks through its PG for clones whose snapshots the map has in its queue of removed ones, and
//! forgets them object by object, beside clients. When it has come to the end, it tells the monitor, which
//! takes a snapshot off the queue when all PGs have said so.

#[cfg(test)]
mod tests;

use super::background::{OBJECT_BYTES, Step};
use super::list::pg_range;
use super::read::Goal;
use super::resume::Work;
use super::tell::Said;
use super::{Out, Shard, Turn};
use crate::client_op::ClientOp;
use crate::ops::snaps::{At, CLONES_XATTR, CloneChange, Clones, find, trim};
use crate::ops::{Disposition, StoreReader, errno};
use crate::pg::replicate::NewWrite;
use crate::scheduler::Class;
use maps::map_flags;
use maps::pool::pool_flags;
use maps::snaps::SnapSet;
use messenger::messages::osd_op::flag;
use seastore::Miss;
use std::time::Duration;
use types::{Decode, Epoch, HObject, Instant, PgId, ReqId, SnapId};

/// Objects that are listed at once to find clones.
const PAGE: usize = 256;
/// Objects that are trimmed before the next rest.
const AT_ONCE: usize = 16;
/// Between two looks at whether the store takes changes again.
const REST_WHILE_DELAYED: Duration = Duration::from_millis(50);
/// Between two looks at whether those objects are done.
const REST: Duration = Duration::from_millis(2);

/// After this a PG is looked through again in which an object could not be trimmed.
const AGAIN_AFTER: Duration = Duration::from_secs(3);

/// A PG that is looked through for clones of removed snapshots.
#[derive(Debug)]
pub(super) struct Trimming {
    pg: PgId,
    since: Epoch,
    removed: SnapSet,
    /// Everything up to this object has been looked at; `None`: all.
    after: Option<HObject>,
    /// Objects that are being trimmed.
    pending: u32,
    /// One could not be read, or found no room.
    has_failed: bool,
    /// Goes on then.
    rests_until: Instant,
}

/// Something other than an object's present state.
fn is_snapshot(snap: SnapId) -> bool {
    !matches!(snap, SnapId::HEAD | SnapId::DIR)
}

impl Shard {
    /// Which snapshots a write has to keep: those of the pool, where it has any, or those that the client
    /// names and the map has not removed.
    pub(super) fn set_snapshots(&self, turn: &Turn<'_>, op: &mut ClientOp) {
        let Some(pool) = turn.view.map.pools.get(&op.pg.pool) else { return };
        let context = &mut op.request.snap_context;
        let of_pool = pool.flags & pool_flags::POOL_SNAPS != 0;
        if of_pool && op.request.flags & flag::ENFORCE_SNAPC == 0 {
            context.seq = pool.snap_seq;
            context.snaps = pool.snaps.keys().rev().copied().collect();
        } else if !context.snaps.is_empty()
            && let Some(removed) = turn.view.map.removed_snaps_queue.get(&op.pg.pool)
        {
            context.snaps.retain(|snap| !removed.contains(*snap));
        }
    }

    /// Sends a read at a snapshot to the object that shows it. `None`: it has been answered, or waits.
    pub(super) fn find_snapshot(
        &mut self,
        turn: &mut Turn<'_>,
        mut op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        let snap = op.request.snap;
        if !is_snapshot(snap) || op.is_write() {
            return Some(op);
        }
        let removed = turn.view.map.removed_snaps_queue.get(&op.pg.pool);
        let at = match removed.is_some_and(|removed| removed.contains(snap.0)) {
            true => Ok(At::Nothing),
            false => find(&self.reader(&op), snap),
        };
        match at {
            Ok(At::Nothing) => {
                let said = Said { result: errno::ENOENT, ..Said::default() };
                self.answer(turn, op, said);
                return None;
            }
            Ok(At::Head) => {}
            Ok(At::Clone(id)) => op.request.object.snap = SnapId(id),
            Err(miss) => {
                if let Some(slot) = self.pgs.get_mut(&op.pg) {
                    slot.queues.hold(op.hash);
                }
                self.wait_job(op, &miss, Goal::Again { ranges: Vec::new() }, turn.out);
                return None;
            }
        }
        op.request.snap = SnapId::HEAD;
        Some(op)
    }

    fn reader<'a>(&'a self, op: &'a ClientOp) -> StoreReader<'a> {
        StoreReader {
            pg_version: 0,
            store: &self.store,
            object: &op.request.object,
            data: &op.fetched,
            copied: &op.copied,
        }
    }

    /// Logs, stores and replicates what becomes of a clone of `head`, before the change of `head` itself.
    pub(super) fn commit_clone(
        &mut self,
        turn: &mut Turn<'_>,
        pg: PgId,
        head: &HObject,
        change: &CloneChange,
    ) {
        let Some(slot) = self.pgs.get_mut(&pg) else { return };
        let version = slot.pg.next_version();
        let object = HObject { snap: change.snap, ..head.clone() };
        slot.recount(&object, change.usage);
        let write = NewWrite {
            kind: change.kind,
            version,
            prior: change.prior,
            user_version: 0,
            result: 0,
            reqid: ReqId::default(),
            object,
            changes: change.changes(version),
            data_crc: None,
            outcomes: Vec::new(),
            write_id: 0,
        };
        self.note_change(pg, &write.object, &write.changes);
        let Some(slot) = self.pgs.get_mut(&pg) else { return };
        let mut fx = std::mem::take(&mut self.pg_fx);
        slot.pg.submit(write, &mut fx);
        self.perform(turn, pg, &mut fx);
        self.pg_fx = fx;
    }

    /// The object's queue has let this OSD's own request through to forget removed snapshots.
    pub(super) fn trim_object(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>, seen: &[u64]) {
        let Some(removed) = self.trimming.as_ref().map(|trimming| &trimming.removed) else {
            return self.answer(turn, op, Said::default());
        };
        match trim(&self.reader(&op), removed, seen) {
            Ok(done) if matches!(done.disposition, Disposition::Read) => {
                self.answer(turn, op, Said::default())
            }
            Ok(done) => self.commit(turn, op, done),
            Err(miss) => {
                if let Some(slot) = self.pgs.get_mut(&op.pg) {
                    slot.queues.hold(op.hash);
                }
                self.wait_job(op, &miss, Goal::Again { ranges: Vec::new() }, turn.out);
            }
        }
    }

    /// An object of this PG has been trimmed, and that is durable; or `result` says why not.
    pub(super) fn note_trimmed(&mut self, pg: PgId, result: i32) {
        if let Some(trimming) = self.trimming.as_mut().filter(|trimming| trimming.pg == pg) {
            trimming.pending = trimming.pending.saturating_sub(1);
            trimming.has_failed |= matches!(result, errno::EIO | errno::ENOSPC);
        }
    }

    /// When this shard has to be woken to trim.
    pub(super) fn trims_at(&self) -> Instant {
        self.trimming.as_ref().map_or(Instant::NEVER, |trimming| trimming.rests_until)
    }

    /// Begins with the next PG that has something to trim, or goes on.
    pub(super) fn trims(&mut self, turn: &mut Turn<'_>) {
        // What is delayed is not in the store yet, and may be a clone.
        if !self.delayed.is_empty() {
            if let Some(trimming) = &mut self.trimming {
                trimming.rests_until = turn.now.mono + REST_WHILE_DELAYED;
            }
            return;
        }
        let Some(trimming) = &mut self.trimming else { return self.start_trimming(turn) };
        let now = turn.now.mono;
        if now < trimming.rests_until {
            return;
        }
        let slot = self.pgs.get(&trimming.pg);
        let serves = slot.is_some_and(|s| s.pg.is_active() && s.pg.since() == trimming.since);
        if !serves {
            self.trimming = None;
            return;
        }
        trimming.rests_until = now + REST;
        if trimming.pending > 0 {
            return;
        }
        let (pg, since) = (trimming.pg, trimming.since);
        let Some(after) = trimming.after.clone() else {
            let (removed, has_failed) =
                (std::mem::take(&mut trimming.removed), trimming.has_failed);
            self.trimming = None;
            if let Some(slot) = self.pgs.get_mut(&pg) {
                match has_failed {
                    true => slot.trims_from = now + AGAIN_AFTER,
                    false => slot.purged = removed,
                }
                slot.changed = true;
                turn.out.push(Out::StateChanged);
            }
            // The next PG does not wait for the next tick.
            return self.start_trimming(turn);
        };
        trimming.rests_until = Instant::NEVER;
        match self.trim_after(turn, pg, &after) {
            Ok(()) => {
                let objects = self.trimming.as_ref().map_or(0, |trimming| trimming.pending);
                self.schedule(turn, Class::Removal, u64::from(objects) * OBJECT_BYTES, Step::Trim)
            }
            Err(miss) => self.wait_task(&miss, Work::Trim { pg, since }.into(), turn.out),
        }
    }

    pub(super) fn go_on_trimming(&mut self, now: Instant) {
        if let Some(trimming) = &mut self.trimming {
            trimming.rests_until = now + REST;
        }
    }

    /// The metadata that the search missed are in memory. If they cannot be read, it begins anew later.
    pub(super) fn trim_again(&mut self, now: Instant, pg: PgId, since: Epoch, found: bool) {
        let of = |trimming: &Trimming| trimming.pg == pg && trimming.since == since;
        match &mut self.trimming {
            Some(trimming) if of(trimming) && found => trimming.rests_until = now,
            Some(trimming) if of(trimming) => self.trimming = None,
            _ => {}
        }
    }

    fn start_trimming(&mut self, turn: &mut Turn<'_>) {
        let map = &turn.view.map;
        if map.removed_snaps_queue.is_empty() || map.flags & map_flags::NOSNAPTRIM != 0 {
            return;
        }
        let next = self.pgs.iter().find_map(|(id, slot)| {
            let removed = map.removed_snaps_queue.get(&id.pool)?;
            let serves = slot.pg.is_active() && !slot.purged.contains_all(removed);
            (serves && slot.trims_from <= turn.now.mono)
                .then(|| (*id, slot.pg.since(), removed.clone()))
        });
        let Some((pg, since, removed)) = next else { return };
        let after = pg_range(turn.view, pg).map(|(start, _)| start);
        let rests_until = turn.now.mono;
        self.trimming = Some(Trimming {
            pg,
            since,
            removed,
            after,
            pending: 0,
            has_failed: false,
            rests_until,
        });
    }

    /// A head may name a clone that is gone: each has a log entry of its own, and an interval can end between them.
    fn names_clones(&self, head: &HObject) -> Result<bool, Miss> {
        let stored = self.store.xattr(head, CLONES_XATTR)?;
        Ok(stored
            .and_then(|bytes| Clones::from_slice(bytes).ok())
            .is_some_and(|has| !has.clones.is_empty()))
    }

    /// Trims the next objects that have clones.
    fn trim_after(&mut self, turn: &mut Turn<'_>, pg: PgId, after: &HObject) -> Result<(), Miss> {
        let Some((_, end)) = pg_range(turn.view, pg) else { return Ok(()) };
        let found = self.store.list(after, &end, PAGE)?;
        let mut next = (found.len() == PAGE).then(|| found.last().map(|o| (**o).clone())).flatten();
        let mut objects: Vec<(HObject, Vec<u64>)> = Vec::new();
        for (index, object) in found.iter().filter(|o| !o.name.is_empty()).enumerate() {
            let head = HObject { snap: SnapId::HEAD, ..(**object).clone() };
            let clone = is_snapshot(object.snap).then_some(object.snap.0);
            if let Some((last, seen)) = objects.last_mut()
                && *last == head
            {
                seen.extend(clone);
                continue;
            }
            match clone.map_or_else(|| self.names_clones(&head), |_| Ok(true)) {
                Ok(true) => {}
                Ok(false) => continue,
                Err(miss) if index == 0 => return Err(miss),
                Err(_) => {
                    next = Some(head);
                    break;
                }
            }
            if objects.len() < AT_ONCE {
                objects.push((head, Vec::from_iter(clone)));
            } else {
                // The clones of one object follow each other, and it is behind them.
                next = objects.last().map(|(last, _)| last.clone());
                break;
            }
        }
        let Some(trimming) = &mut self.trimming else { return Ok(()) };
        trimming.after = next;
        trimming.pending = objects.len() as u32;
        for (head, seen) in objects {
            let op = Box::new(ClientOp::to_trim(pg, head, seen, turn.now.mono));
            self.on_client_op(turn.now, turn.view, op, turn.out);
        }
        Ok(())
    }
}
