//! Carries out `mark_unfound_lost` for the unfound objects of a PG's log. See `pg/unfound.rs`.
//!
//! A head that is deleted keeps its intact clones (`snaps/loss.rs`). Their list may not be in
//! memory, so this is a task. The operator repeats the command if the interval ends first.

use super::Requests;
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::task::Io;
use crate::context::{OBJECTS_AT_HAND, PgContext};
use crate::ops::txn_op;
use crate::pg::log::EntryKind;
use crate::pg::{Dirt, Input as PgInput, Verdict, verdict_writes};
use crate::scheduler::Class;
use crate::snaps::loss::Remains;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{EVersion, HObject, PgId, SnapId};

/// The heads that stay as whiteouts.
type Whiteouts = BTreeMap<HObject, Remains>;

pub fn start(cx: &mut PgContext<'_>, verdict: Verdict) {
    let Some(unfound) = cx.pg.unfound() else { return };
    let deleted = unfound.into_iter().filter(|_| verdict == Verdict::Delete).cloned().collect();

    let (io, pg) = (cx.tasks.clone(), cx.pg.id());
    cx.tasks.spawn(Some(pg), async move {
        let whiteouts = find_whiteouts(&io, pg, Rc::new(deleted)).await;
        io.with(move |cx| cx.with_pg(pg, |cx| carry_out(cx, verdict, &whiteouts))).await;
    });
    cx.run_tasks_soon();
}

/// A head whose list of clones cannot be read leaves none, because no snapshot is found without it.
async fn find_whiteouts(io: &Io, pg: PgId, deleted: Rc<BTreeSet<HObject>>) -> Whiteouts {
    let mut whiteouts = Whiteouts::new();
    for (count, head) in (1usize..).zip(deleted.iter().filter(|o| o.snap == SnapId::HEAD)) {
        let (name, deleted) = (head.clone(), deleted.clone());
        let look = move |cx: &mut PgContext<'_>| {
            Remains::of_lost(cx.store, &name, |clone| deleted.contains(clone))
        };
        let remains = io.look_up_in(pg, look).await.ok().filter(|found| !found.is_nothing());
        whiteouts.extend(remains.map(|remains| (head.clone(), remains)));

        if count.is_multiple_of(OBJECTS_AT_HAND) {
            io.take_turn(Class::Recovery, 0).await;
        }
    }
    whiteouts
}

fn carry_out(cx: &mut PgContext<'_>, verdict: Verdict, whiteouts: &Whiteouts) {
    cx.pg.inventory.forget();
    if cx.pg.is_active() {
        settle_marks(cx, verdict, whiteouts);
    } else if cx.pg.awaits_verdict() {
        resume_peering(cx, verdict, whiteouts);
    }
}

/// Only a replicated PG serves while it has unfound objects.
fn settle_marks(cx: &mut PgContext<'_>, verdict: Verdict, whiteouts: &Whiteouts) {
    for mut write in verdict_writes(cx.pg.log(), cx.pg.next_version(), verdict) {
        if let Some(remains) = whiteouts.get(&write.object) {
            write.kind = EntryKind::Modify;
            write.changes = remains.changes(write.prior, write.version);
        }
        Replicated.submit(cx, write);
    }
    cx.report_soon();
    Requests::unblock(cx);
}

/// The other replicas recover the whiteouts from this copy. Those are stored after the new log,
/// because until then a returning OSD may send only the changes since the old contents.
fn resume_peering(cx: &mut PgContext<'_>, verdict: Verdict, whiteouts: &Whiteouts) {
    let is_torn = |object| cx.pg.local.dirt(object) == Some(Dirt::Torn);
    let given_up = cx.pg.local.dirty().filter(|o| verdict == Verdict::Delete || is_torn(o));
    let removed = given_up.filter(|object| !whiteouts.contains_key(object)).cloned().collect();
    cx.input(PgInput::Verdict { removed });

    let version = cx.pg.log().head();
    for (head, remains) in whiteouts {
        let changes = remains.changes(EVersion::default(), version);
        let name = Rc::new(head.clone());
        let ops = changes.into_iter().map(|change| txn_op(change, name.clone()));
        cx.store.submit_for(cx.pg.id(), ops);
    }
}
