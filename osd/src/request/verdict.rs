//! Carries out `mark_unfound_lost` for the unfound objects of a PG's log. See `pg/unfound.rs`.
//!
//! Each head that is concerned then lists the clones that are left (`snaps/loss.rs`). The lists may
//! not be in memory, so this is a task. If the interval ends first, the operator repeats the order.

use super::Requests;
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::task::Io;
use crate::context::{OBJECTS_AT_HAND, PgContext};
use crate::ops::{ObjectInfo, txn_op};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::pg::{Dirt, Input as PgInput, Verdict, verdict_writes};
use crate::scheduler::Class;
use crate::snaps::loss::{Contents, Remains};
use seastore::{Miss, ReadError, Store};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{EVersion, HObject, PgId, SnapId};

/// The heads that get another list of clones, as whiteouts or with their contents.
type Heads = BTreeMap<HObject, Remains>;

/// The objects that a verdict applies to.
struct Judged {
    unfound: BTreeSet<HObject>,
    /// Those of them that are not reverted.
    deleted: BTreeSet<HObject>,
}

impl Judged {
    /// Returns `None` if the verdict on `head` itself, if any, is all that it needs.
    fn remains(&self, store: &Store, head: &HObject) -> Result<Option<Remains>, Miss> {
        let is_lost = |object: &HObject| self.deleted.contains(object);
        if is_lost(head) {
            let remains = Remains::of_lost(store, head, is_lost)?;
            return Ok(Some(remains).filter(|remains| !remains.is_nothing()));
        }

        let is_reverted = self.unfound.contains(head);
        let contents = if is_reverted { Contents::Reverted } else { Contents::Current };
        Remains::of_head(store, head, contents, is_lost)
    }
}

pub fn start(cx: &mut PgContext<'_>, verdict: Verdict) {
    let Some(unfound) = cx.pg.unfound() else { return };
    let unfound: BTreeSet<HObject> = unfound.into_iter().cloned().collect();
    let goes = |o: &&HObject| verdict == Verdict::Delete || cx.pg.local.dirt(o) == Some(Dirt::Torn);
    let judged =
        Rc::new(Judged { deleted: unfound.iter().filter(goes).cloned().collect(), unfound });

    let (io, pg) = (cx.tasks.clone(), cx.pg.id());
    cx.tasks.spawn(Some(pg), async move {
        let found = find_heads(&io, pg, &judged).await;
        let end = move |cx: &mut PgContext<'_>| match found {
            Ok(heads) => carry_out(cx, verdict, &judged, &heads),
            Err(error) => cx.alarm(format!("pg {pg}: `mark_unfound_lost` has no effect: {error}")),
        };
        io.with(move |cx| cx.with_pg(pg, end)).await;
    });
    cx.run_tasks_soon();
}

/// A head whose list of clones cannot be decoded is left out, because no snapshot is found without
/// it. Any other error may pass.
async fn find_heads(io: &Io, pg: PgId, judged: &Rc<Judged>) -> Result<Heads, ReadError> {
    let head_of = |object: &HObject| HObject { snap: SnapId::HEAD, ..object.clone() };
    let names: BTreeSet<HObject> = judged.unfound.iter().map(head_of).collect();

    let mut heads = Heads::new();
    for (count, head) in (1usize..).zip(names) {
        let (name, judged) = (head.clone(), judged.clone());
        match io.look_up_in(pg, move |cx| judged.remains(cx.store, &name)).await {
            Ok(remains) => heads.extend(remains.map(|remains| (head, remains))),
            Err(ReadError::Undecodable(_)) => {}
            Err(error) => return Err(error),
        }

        if count.is_multiple_of(OBJECTS_AT_HAND) {
            io.take_turn(Class::Recovery, 0).await;
        }
    }
    Ok(heads)
}

fn carry_out(cx: &mut PgContext<'_>, verdict: Verdict, judged: &Judged, heads: &Heads) {
    cx.pg.inventory.forget();
    if cx.pg.is_active() && cx.pg.unfound().is_some() {
        settle_marks(cx, verdict, judged, heads);
    } else if cx.pg.awaits_verdict() {
        resume_peering(cx, judged, heads);
    }
}

/// Only a replicated PG serves while it has unfound objects. Heads that are not unfound go first,
/// because the marks of their clones keep requests away if the interval ends in between.
fn settle_marks(cx: &mut PgContext<'_>, verdict: Verdict, judged: &Judged, heads: &Heads) {
    for (head, remains) in heads.iter().filter(|(head, _)| !judged.unfound.contains(head)) {
        let versions = (remains.info.version, cx.pg.next_version());
        let write = NewWrite::internal(EntryKind::Modify, head.clone(), versions, Vec::new());
        Replicated.submit(cx, leaving(remains, write));
    }

    for write in verdict_writes(cx.pg.log(), cx.pg.next_version(), verdict) {
        match heads.get(&write.object) {
            Some(remains) => Replicated.submit(cx, leaving(remains, write)),
            None => Replicated.submit(cx, write),
        }
    }
    cx.report_soon();
    Requests::unblock(cx);
}

/// Makes `write` leave these remains of its object.
fn leaving(remains: &Remains, write: NewWrite) -> NewWrite {
    let kind = if remains.is_nothing() { EntryKind::Delete } else { EntryKind::Modify };
    let ObjectInfo { version: prior, user_version, .. } = remains.info;
    NewWrite { kind, prior, user_version, changes: remains.changes(prior, write.version), ..write }
}

/// The PG stores the heads and a new log, which makes the other replicas recover them.
fn resume_peering(cx: &mut PgContext<'_>, judged: &Judged, heads: &Heads) {
    let removed = judged.deleted.iter().filter(|o| !heads.contains_key(o)).cloned().collect();
    let version = cx.pg.next_version();
    let ops_of = |(head, remains): (&HObject, &Remains)| {
        let name = Rc::new(head.clone());
        let changes = remains.changes(EVersion::default(), version).into_iter();
        (head.clone(), changes.map(|change| txn_op(change, name.clone())).collect())
    };
    cx.input(PgInput::Verdict { removed, changed: heads.iter().map(ops_of).collect() });
}
