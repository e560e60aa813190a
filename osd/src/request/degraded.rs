//! Writes in a PG whose acting set is below `min_size`. docs/design/0008-failover.md
//!
//! A write waits until enough targets that count have every object that it changes or copies from. A removal needs no
//! object, because its log entry says all, so a target that is too full for the object does not keep clients from freeing space.

use crate::client_op::{ClientOp, Locked};
use crate::context::PgContext;
use crate::ops::{Change, Disposition, Execution};
use crate::pg::log::{Entry, EntryKind};
use types::{HObject, ReqId, SnapId};

/// Returns `op` unless it has been executed before, and a target is missing what it wrote.
pub fn pass_resent(cx: &mut PgContext<'_>, op: Box<ClientOp>) -> Option<Box<ClientOp>> {
    if !cx.pg.targets.are_needed() {
        return Some(op);
    }
    let log = cx.pg.log();
    let Some(entry) = log.find(&op.request.reqid) else { return Some(op) };
    let is_of_clone = |e: &&Entry| e.reqid == ReqId::default() && e.object().hash == op.hash;
    let clones = (1..entry.version.version).rev().map_while(|at| log.get(at).filter(is_of_clone));
    let kept = clones.chain([entry]).filter(|entry| entry.kind != EntryKind::Delete);
    let objects: Vec<HObject> = kept.map(Entry::object).collect();
    pass(cx, op, &objects)
}

/// Returns `op` unless a target is missing an object that `execution` needs.
pub fn pass_executed(
    cx: &mut PgContext<'_>,
    op: Box<ClientOp>,
    execution: &Execution,
) -> Option<Box<ClientOp>> {
    if !cx.pg.targets.are_needed() {
        return Some(op);
    }
    let (changes, remains) = match &execution.disposition {
        Disposition::Write(mutation) => (mutation.changes(), mutation.object_remains()),
        _ => (&[][..], true),
    };
    let made = execution.clones.iter().filter(|clone| clone.kind != EntryKind::Delete);
    let mut snaps: Vec<SnapId> = made.map(|clone| clone.snap).collect();
    if remains || !snaps.is_empty() {
        snaps.push(op.request.object.snap);
    }
    snaps.extend(changes.iter().filter_map(|change| match change {
        Change::CopyOf { snap } => Some(*snap),
        _ => None,
    }));
    let objects: Vec<HObject> =
        snaps.into_iter().map(|snap| HObject { snap, ..op.request.object.clone() }).collect();
    pass(cx, op, &objects)
}

fn pass(cx: &mut PgContext<'_>, op: Box<ClientOp>, objects: &[HObject]) -> Option<Box<ClientOp>> {
    if !cx.update(|pg, fx| pg.await_targets(objects, fx)) {
        return Some(op);
    }
    let lock = cx.lock(op.hash);
    cx.pg.await_recovery(Locked { op, lock });
    None
}
