//! Removal of the clones that only removed snapshots needed.
//!
//! A primary searches its PG for clones whose snapshots are in the map's queue of removed ones, and trims them object by
//! object in the background. It reports the end to the monitor, which takes a snapshot off the queue when all PGs have.

use super::is_snapshot;
use crate::client_op::ClientOp;
use crate::context::{Action, Context, Next, OBJECT_BYTES, PgContext, Queue, Step, Work, pg_range};
use crate::ops::snaps::{CLONES_XATTR, Clones, trim};
use crate::ops::{Disposition, errno};
use crate::scheduler::Class;
use maps::map_flags;
use maps::snaps::SnapSet;
use seastore::Miss;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{Decode, Epoch, HObject, Instant, PgId, SnapId};

/// Objects that are listed at once to find clones.
const PAGE: usize = 256;
/// Objects that are trimmed before the next rest.
const AT_ONCE: usize = 16;
/// The pause while the store has delayed transactions.
const REST_WHILE_DELAYED: Duration = Duration::from_millis(50);
/// The pause while objects are being trimmed.
const REST: Duration = Duration::from_millis(2);

/// The pause before a PG is searched again in which an object could not be trimmed.
const AGAIN_AFTER: Duration = Duration::from_secs(3);

/// A PG that is being searched for clones of removed snapshots.
#[derive(Debug)]
struct Trimming {
    pg: PgId,
    since: Epoch,
    removed: SnapSet,
    /// The search has reached this object, or has ended if this is `None`.
    after: Option<HObject>,
    /// Objects that are being trimmed.
    pending: u32,
    /// An object could not be read, or had no free space.
    has_failed: bool,
    /// The search continues at this time.
    rests_until: Instant,
}

/// Trims one PG of a shard at a time.
#[derive(Debug, Default)]
pub struct Trimmer {
    trimming: Option<Trimming>,
    /// PGs in which an object could not be trimmed, and when each is searched again.
    retry_at: BTreeMap<PgId, Instant>,
    /// The removed snapshots of which a PG has no clone left, as far as that was checked in its current interval.
    purged: BTreeMap<PgId, SnapSet>,
}

impl Trimmer {
    /// Trims the object of an internal request that the object's queue has let through.
    pub fn trim_object(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>) {
        let seen = op.trims.as_deref().unwrap_or_default();
        let Some(removed) = self.trimming.as_ref().map(|trimming| &trimming.removed) else {
            return cx.reply(op, 0);
        };
        match trim(&op.reader(cx.store, 0), removed, seen) {
            Ok(done) if matches!(done.disposition, Disposition::Read) => cx.reply(op, 0),
            Ok(done) => cx.pass_on(op, Next::Write(Box::new(done))),
            Err(miss) => cx.pass_on(op, Next::AwaitMetadata(miss)),
        }
    }

    /// The trim of an object is durable, or has failed with `result`.
    pub fn on_trimmed(&mut self, pg: PgId, result: i32) {
        if let Some(trimming) = self.trimming.as_mut().filter(|trimming| trimming.pg == pg) {
            trimming.pending = trimming.pending.saturating_sub(1);
            trimming.has_failed |= matches!(result, errno::EIO | errno::ENOSPC);
        }
    }

    /// Forgets the snapshots that have left the map's queue. Another file system on the same pool may use their IDs again:
    /// its clones must then be kept until it removes them, and trimmed when it does.
    pub fn on_map(&mut self, cx: &mut Context<'_>) {
        let (map, none) = (&cx.view.map, SnapSet::default());
        let queue_of = |pg: PgId| map.removed_snaps_queue.get(&pg.pool).unwrap_or(&none);
        if let Some(trimming) = &mut self.trimming {
            trimming.removed.intersect(queue_of(trimming.pg));
        }
        for (pg, purged) in &mut self.purged {
            if !queue_of(*pg).contains_all(purged) {
                purged.intersect(queue_of(*pg));
                cx.with_pg(*pg, |cx| cx.pg.mark_changed());
            }
        }
    }

    pub fn purged(&self, pg: PgId) -> Option<&SnapSet> {
        self.purged.get(&pg)
    }

    pub fn end_interval(&mut self, pg: PgId) {
        self.purged.remove(&pg);
    }

    /// When this shard has to be woken to trim.
    pub fn next_deadline(&self) -> Instant {
        self.trimming.as_ref().map_or(Instant::NEVER, |trimming| trimming.rests_until)
    }

    /// Continues to trim, or begins with the next PG that has something to trim.
    pub fn poll(&mut self, cx: &mut Context<'_>) {
        // A delayed transaction is not in the store yet, and may create a clone.
        if !cx.store.is_current() {
            if let Some(trimming) = &mut self.trimming {
                trimming.rests_until = cx.now.mono + REST_WHILE_DELAYED;
            }
            return;
        }
        let Some(trimming) = &mut self.trimming else { return self.start_trimming(cx) };
        let now = cx.now.mono;
        if now < trimming.rests_until {
            return;
        }
        let slot = cx.pgs.get(&trimming.pg);
        let serves = slot.is_some_and(|s| s.is_active() && s.since() == trimming.since);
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
            match trimming.has_failed {
                true => drop(self.retry_at.insert(pg, now + AGAIN_AFTER)),
                false => drop(self.purged.insert(pg, std::mem::take(&mut trimming.removed))),
            }
            self.trimming = None;
            cx.with_pg(pg, |cx| cx.report_soon());
            // The next PG does not wait for the next tick.
            return self.start_trimming(cx);
        };
        trimming.rests_until = Instant::NEVER;
        match self.trim_after(cx, pg, &after) {
            Ok(()) => cx.defer(Action::Resume(Queue::Trims)),
            Err(miss) => cx.store.wait_task(&miss, Work::Trim { pg, since }.into(), cx.out),
        }
    }

    pub fn on_step(&mut self, now: Instant) {
        if let Some(trimming) = &mut self.trimming {
            trimming.rests_until = now + REST;
        }
    }

    /// The metadata that the search missed are in memory. If they cannot be read, it restarts later.
    pub fn on_metadata(&mut self, now: Instant, pg: PgId, since: Epoch, found: bool) {
        let of = |trimming: &Trimming| trimming.pg == pg && trimming.since == since;
        match &mut self.trimming {
            Some(trimming) if of(trimming) && found => trimming.rests_until = now,
            Some(trimming) if of(trimming) => self.trimming = None,
            _ => {}
        }
    }

    fn start_trimming(&mut self, cx: &mut Context<'_>) {
        let map = &cx.view.map;
        if map.removed_snaps_queue.is_empty() || map.flags & map_flags::NOSNAPTRIM != 0 {
            return;
        }
        self.retry_at.retain(|_, at| cx.now.mono < *at);
        let next = cx.pgs.iter().find_map(|(id, slot)| {
            let removed = map.removed_snaps_queue.get(&id.pool)?;
            // The trim of an unfound object would wait, and with it those of all other PGs.
            let can_trim = slot.is_active() && slot.log().marks().is_empty();
            let is_purged = self.purged(*id).unwrap_or(&SnapSet::default()).contains_all(removed);
            (can_trim && !is_purged && !self.retry_at.contains_key(id))
                .then(|| (*id, slot.since(), removed.clone()))
        });
        let Some((pg, since, removed)) = next else { return };
        let after = pg_range(cx.view, pg).map(|(start, _)| start);
        let rests_until = cx.now.mono;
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
    fn names_clones(&self, cx: &Context<'_>, head: &HObject) -> Result<bool, Miss> {
        let stored = cx.store.xattr(head, CLONES_XATTR)?;
        Ok(stored
            .and_then(|bytes| Clones::from_slice(bytes).ok())
            .is_some_and(|has| !has.clones.is_empty()))
    }

    /// Trims the next objects that have clones.
    fn trim_after(&mut self, cx: &mut Context<'_>, pg: PgId, after: &HObject) -> Result<(), Miss> {
        let Some((_, end)) = pg_range(cx.view, pg) else { return Ok(()) };
        let found = cx.store.list(after, &end, PAGE)?;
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
            match clone.map_or_else(|| self.names_clones(cx, &head), |_| Ok(true)) {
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
                // The clones of one object follow each other, and the head is behind them.
                next = objects.last().map(|(last, _)| last.clone());
                break;
            }
        }
        let Some(trimming) = &mut self.trimming else { return Ok(()) };
        trimming.after = next;
        trimming.pending = objects.len() as u32;
        for (head, seen) in objects {
            let op = Box::new(ClientOp::to_trim(pg, head, seen, cx.now.mono));
            cx.pass_on(op, Next::Admit);
        }
        Ok(())
    }

    /// Charges the batch that was just admitted to the scheduler, which decides when the next one starts.
    pub fn on_admitted(&mut self, cx: &mut Context<'_>) {
        let objects = self.trimming.as_ref().map_or(0, |trimming| trimming.pending);
        cx.schedule(Class::Removal, u64::from(objects) * OBJECT_BYTES, Step::Trim)
    }
}
