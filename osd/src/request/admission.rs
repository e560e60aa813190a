//! Admission of writes by free space and quotas: a write runs, waits, or is refused.
//! The limits of space are in [`crate::space`].

use super::full_waits::{FullWaits, Line};
use super::note_waiting;
use super::quota_waits::{QuotaWaits, exceeds_quota};
use super::refused::RefusedWrites;
use super::write::Writes;
use crate::client_op::{ClientOp, INTERNAL};
use crate::context::{Context, Out, PgContext, PgSlot, acting_without};
use crate::ops::usage::Usage;
use crate::ops::{Change, Disposition, Execution};
use crate::space::{Claim, Shortage};
use maps::pool_flags;
use messenger::messages::osd_op::flag;
use seastore::SubmitError;
use types::errno::{E2BIG, EDQUOT, EIO, ENOSPC};
use types::node::BLOCK_SIZE;
use types::{Instant, PgId};

/// The most that one write may take of the reserve, in bytes.
const RESERVE_WRITE_BYTES_MAX: u64 = 128 << 10;
/// A full store can journal the removal of this many bytes of omap keys. A larger removal needs space, as a write does.
const FREE_REMOVAL_BYTES_MAX: u64 = 512 << 10;
/// A full store can also rewrite this many bytes of omap pages for one request.
const FREE_REWRITE_BYTES_MAX: u64 = 2 << 20;

#[derive(Debug, Default)]
pub struct Admission {
    full_waits: FullWaits,
    pub quota_waits: QuotaWaits,
    pub refused: RefusedWrites,
}

impl Admission {
    /// Returns `op` unless it has to stay behind a write of its client to the same object that waits for space.
    #[inline]
    pub fn pass(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
        if !self.quota_waits.is_empty() && self.quota_waits.precede(&op) {
            self.await_quota(cx, &op);
            return None;
        }
        self.full_waits.pass(op)
    }

    /// Drops a request, which its client resends when its namespace is below its quota.
    #[cold]
    fn await_quota(&mut self, cx: &mut PgContext<'_>, op: &ClientOp) {
        note_waiting(cx.pg, op);
        self.quota_waits.add(op);
        cx.out.push(Out::Dropped { origin: op.origin });
    }

    /// Returns `op` if all replicas have space for its changes. Otherwise it waits or is refused.
    pub fn admit_executed(
        &mut self,
        cx: &mut PgContext<'_>,
        writes: &Writes,
        op: Box<ClientOp>,
        execution: &Execution,
    ) -> Option<Box<ClientOp>> {
        let Disposition::Write(mutation) = &execution.disposition else { return Some(op) };
        // Where there are enough other replicas, they are about to take the PG over.
        if self.refused.is_unreadable(&op) && acting_without(cx.pg.mapping(), cx.me).is_none() {
            cx.refuse_write(op, EIO);
            return None;
        }

        let removed = removal_bytes(mutation.changes())
            + rewritten_bytes(mutation.changes(), execution.usage.before);
        match self.refused.error_of(&op) {
            None if !mutation.object_remains() && removed == 0 => return Some(op),
            None | Some(SubmitError::Full) => {}
            Some(_) => {
                cx.refuse_write(op, E2BIG);
                return None;
            }
        }
        let clones = execution.clones.iter().any(|change| change.is_new());
        // A clone shares its data with the head, but its omap is a copy.
        let copied: u64 = execution.clones.iter().map(|change| change.usage.after.omap_bytes).sum();
        let bytes = mutation.written_bytes().max(execution.usage.omap_growth()) + copied + removed;
        let claim = claim_of(&op, bytes, clones, clones || execution.usage.grows());
        if cx.pg.inventory.is_over_quota(&op.request.object) && exceeds_quota(&op, claim) {
            match is_refused(&op, Shortage::NoSpace) {
                true => cx.refuse_write(op, EDQUOT),
                false => self.await_quota(cx, &op),
            }
            return None;
        }
        self.admit_claim(cx, writes, op, claim, bytes)
    }

    /// The same before `op` is executed, when only the least that it will need is known.
    pub fn admit_unexecuted(
        &mut self,
        cx: &mut PgContext<'_>,
        writes: &Writes,
        op: Box<ClientOp>,
    ) -> Option<Box<ClientOp>> {
        if op.failure.is_some() {
            return Some(op);
        }
        let bytes = op.input_bytes();
        let claim = claim_of(&op, bytes, false, false);
        self.admit_claim(cx, writes, op, claim, bytes)
    }

    fn admit_claim(
        &mut self,
        cx: &mut PgContext<'_>,
        writes: &Writes,
        op: Box<ClientOp>,
        claim: Claim,
        bytes: u64,
    ) -> Option<Box<ClientOp>> {
        let was_refused = self.refused.error_of(&op).map(|_| Shortage::NoSpace);
        match was_refused.or_else(|| shortage(cx, cx.pg, writes, claim, bytes)) {
            None => return Some(op),
            Some(shortage) if is_refused(&op, shortage) => {
                let pool = cx.view.map.pool(op.pg.pool);
                let has_quota = pool.is_some_and(|pool| pool.has_flag(pool_flags::FULL_QUOTA));
                let result = if has_quota && claim == Claim::Ordinary { EDQUOT } else { ENOSPC };
                cx.refuse_write(op, result);
            }
            Some(_) => self.full_waits.add(op, claim, bytes),
        }
        None
    }

    /// Runs the waiting writes that have space now, and hands back to their clients those that should wait there.
    pub fn run_waiting(&mut self, cx: &mut Context<'_>, writes: &Writes) {
        if self.full_waits.is_empty() {
            return;
        }
        let is_dropped = |line: &Line| {
            let pg = &cx.pgs[&line.first.pg];
            line.has_expired(cx.now.mono)
                || cx.gate.rejection(cx.view, cx.me, pg, &line.first).is_some()
        };
        let dropped = self.full_waits.take(is_dropped).into_iter().flat_map(Line::into_ops);
        cx.drop_all(dropped.map(|op| op.origin).collect());

        let ready = self.full_waits.take(|Line { first, claim, bytes, .. }| {
            let shortage = shortage(cx, &cx.pgs[&first.pg], writes, *claim, *bytes);
            shortage.is_none_or(|shortage| is_refused(first, shortage))
                && self.refused.error_of(first).is_none()
        });

        // All go back to their queues first: running one line lets through requests that belong behind another.
        let objects: Vec<_> = ready.iter().map(|line| (line.first.pg, line.first.hash)).collect();
        for op in ready.into_iter().flat_map(Line::into_ops).rev() {
            let slot =
                cx.pgs.get_mut(&op.pg).expect("the end of its interval drops a waiting write");
            slot.queues().put_first(op.hash, op);
        }
        objects.into_iter().for_each(|(pg, hash)| cx.with_pg(pg, |cx| cx.run_waiting(hash)));
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.refused.on_tick(now);
    }

    /// Removes and returns the waiting requests of a PG.
    pub fn take_all(&mut self, pg: PgId) -> impl Iterator<Item = Box<ClientOp>> {
        self.full_waits.take(|line| line.first.pg == pg).into_iter().flat_map(Line::into_ops)
    }

    pub fn ops(&self) -> impl Iterator<Item = &Box<ClientOp>> {
        self.full_waits.ops()
    }
}

/// The journal bytes of the omap keys that `changes` remove, or 0 if the store's own reserves cover them.
fn removal_bytes(changes: &[Change]) -> u64 {
    let of = |change: &Change| match change {
        Change::OmapRemove { keys } => keys.iter().map(|key| key.len() as u64 + 8).sum(),
        _ => 0,
    };
    Some(changes.iter().map(of).sum()).filter(|bytes| *bytes > FREE_REMOVAL_BYTES_MAX).unwrap_or(0)
}

/// About how many bytes of pages `changes` rewrite in an omap of this size, or 0 if the store's own reserves cover them.
/// Each key may lie in a page of its own, which has at least one block and one value.
fn rewritten_bytes(changes: &[Change], omap: Usage) -> u64 {
    let of = |change: &Change| match change {
        Change::OmapSet { pairs } => pairs.len() as u64,
        Change::OmapRemove { keys } => keys.len() as u64,
        _ => 0,
    };
    let page = (omap.omap_bytes / omap.omap_keys.max(1)).max(BLOCK_SIZE as u64);
    let pages = changes.iter().map(of).sum::<u64>().saturating_mul(page);
    // Pages are at least half full on average.
    let bytes = pages.min(omap.omap_bytes.saturating_mul(2));
    if bytes > FREE_REWRITE_BYTES_MAX { bytes } else { 0 }
}

/// What holds a write back, on the fullest device that has to store it.
fn shortage<A, O>(
    cx: &Context<'_, A, O>,
    slot: &PgSlot,
    writes: &Writes,
    claim: Claim,
    bytes: u64,
) -> Option<Shortage> {
    if claim == Claim::Ordinary && cx.view.map.is_pool_full(slot.id().pool) {
        return Some(Shortage::NoSpace);
    }

    // All shards of this OSD write to the same replicas, and none knows what the others have in flight.
    let in_flight = || writes.bytes_in_flight().saturating_mul(cx.store.shards.into());
    let replicas =
        slot.needed_space().filter_map(|report| claim.shortage(report, bytes, in_flight));
    replicas.max().max(cx.store.space().shortage(claim, bytes))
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
