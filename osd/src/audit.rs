//! Builds and checks what a PG stores about its objects: the usage in its log, and its clone index.
//!
//! Both are missing in a store of an earlier release, and after a split or a merge. An *audit* then reads the PG's objects
//! once, in the background. It also follows each scrub, and corrects what it finds wrong.
//! The first quota of a namespace in a pool needs one too.

use crate::context::task::{Answer, Io, Pending};
use crate::context::{OBJECT_BYTES, PgContext};
use crate::inventory::clone_index::COMPLETE_KEY;
use crate::inventory::tally::{STEP_LOOKUPS, Tally};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::scheduler::Class;
use crate::space::{Transfer, added_bytes};
use bytes::Bytes;
use seastore::{Miss, Transaction, TxnOp};
use std::time::Duration;
use types::{EVersion, HObject, PgId};

/// What a step counts as for the scheduler. It reads only metadata, of which several objects share a page.
const STEP_BYTES: u64 = STEP_LOOKUPS.value as u64 * OBJECT_BYTES / 8;

/// The pause after an audit that could not read or store something.
const AGAIN_AFTER: Duration = Duration::from_secs(60);

enum Progress {
    /// More steps follow, after these missing keys are stored.
    Continues(Option<Pending>),
    Ended,
    /// The usage is known, but the index is incomplete for lack of space.
    NoSpace,
}

/// Starts an audit of the PG if it needs one.
pub fn start_if_needed(cx: &mut PgContext<'_>) {
    let inventory = &cx.pg.inventory;
    let lacks_namespaces = || inventory.namespaces.as_ref().is_some_and(|all| !all.is_counted());
    let needs_count = || {
        cx.pg.is_primary() && cx.pg.known_usage().is_none()
            || cx.pg.is_active() && lacks_namespaces()
    };
    let is_needed = inventory.is_audit_due || !inventory.is_indexed || needs_count();
    if is_needed && !cx.pg.chores().is_auditing && is_auditable(cx) {
        cx.pg.chores_mut().is_auditing = true;
        cx.tasks.spawn(Some(cx.pg.id()), run(cx.tasks.clone(), cx.pg.id()));
        cx.run_tasks_soon();
    }
}

/// Whether the copy's objects change only by logged writes.
fn is_auditable(cx: &PgContext<'_>) -> bool {
    let is_member = cx.pg.is_primary() || cx.pg.is_replica();
    is_member && !cx.pg.is_being_copied() && !cx.store.lost.damages(cx.view, cx.pg.id())
}

async fn run(io: Io, pg: PgId) {
    let mut has_failed = false;
    loop {
        io.take_turn(Class::Scrub, STEP_BYTES).await;
        match io.look_up_in(pg, move |cx| step(cx, has_failed)).await {
            Ok(Progress::Continues(None)) => {}
            Ok(Progress::Continues(Some(stored))) => has_failed |= !stored.succeeded().await,
            Ok(Progress::Ended) => break,
            Ok(Progress::NoSpace) => break io.sleep(AGAIN_AFTER).await,
            Err(error) => {
                io.with(move |cx| {
                    cx.alarm(format!("pg {pg} cannot be counted: {error}"));
                    cx.with_pg(pg, |cx| {
                        cx.pg.inventory.is_audit_due |= cx.pg.inventory.tally.take().is_some()
                    });
                })
                .await;
                break io.sleep(AGAIN_AFTER).await;
            }
        }
    }
    io.with(move |cx| cx.with_pg(pg, |cx| cx.pg.chores_mut().is_auditing = false)).await;
}

/// Takes one step. `has_failed` tells that the store has refused keys of an earlier step.
fn step(cx: &mut PgContext<'_>, has_failed: bool) -> Result<Progress, Miss> {
    if !is_auditable(cx) {
        cx.pg.inventory.forget();
        return Ok(Progress::Ended);
    }
    let (pg, pg_num) = (cx.pg.id(), cx.pg.mapping().pg_num);
    let inventory = &mut cx.pg.inventory;
    inventory.is_audit_due &= inventory.tally.is_some();
    let tally = inventory.tally.get_or_insert_with(|| {
        let mut tally = Box::new(Tally::new(pg, pg_num));
        tally.namespaces = inventory.namespaces.as_ref().map(|all| all.empty_table());
        tally
    });
    let has_ended = tally.step(cx.store)?;
    let missing = std::mem::take(&mut tally.missing);
    if let Some(change) = cx.index(missing.into_iter()) {
        return Ok(Progress::Continues(Some(store_keys(cx, change))));
    }
    match cx.pg.inventory.tally.take_if(|_| has_ended) {
        Some(tally) => Ok(finish(cx, *tally, has_failed)),
        None => Ok(Progress::Continues(None)),
    }
}

/// A full OSD gets its index too, because the index speeds up the trimming that frees space.
fn store_keys(cx: &mut PgContext<'_>, change: TxnOp) -> Pending {
    let (io, txn) = (cx.tasks, Transaction::from(vec![change]));
    if cx.store.space().takes(Transfer::Urgent, added_bytes(&txn)) {
        return io.submit(cx, txn);
    }
    let refused = io.pending();
    io.answer(refused.token(), Answer::Refused);
    refused
}

fn finish(cx: &mut PgContext<'_>, mut tally: Tally, has_failed: bool) -> Progress {
    let (pg, missing) = (cx.pg.id(), tally.missing_of_heads);
    if cx.pg.inventory.is_indexed && missing > 0 {
        cx.alarm(format!("pg {pg}: its index of clones lacked {missing} keys, and is rebuilt"));
    }
    tally.unused.union(&cx.pg.inventory.stale);
    cx.pg.inventory.stale = std::mem::take(&mut tally.unused);
    if cx.pg.inventory.is_indexed == has_failed {
        cx.pg.inventory.is_indexed = !has_failed;
        let (o, key) = (cx.pg.meta().clone(), Bytes::from_static(COMPLETE_KEY));
        let change = match has_failed {
            true => TxnOp::OmapRemove { o, keys: vec![key] },
            false => TxnOp::OmapSet { o, pairs: vec![(key, Bytes::new())] },
        };
        // Nothing waits for the mark, because the audit runs again if it is lost.
        drop(cx.tasks.submit(cx, vec![change].into()));
    }
    if cx.pg.is_primary() {
        publish_usage(cx, tally);
    }
    if has_failed { Progress::NoSpace } else { Progress::Ended }
}

fn publish_usage(cx: &mut PgContext<'_>, tally: Tally) {
    let (pg, objects) = (cx.pg.id(), tally.usage.objects);
    // The bytes of objects that an earlier release wrote are estimates, which differ between copies.
    if let Some(carried) = cx.pg.inventory.exact().filter(|carried| carried.objects != objects) {
        let carried = carried.objects;
        cx.alarm(format!(
            "pg {pg} has {objects} objects and not {carried}; its count is corrected"
        ));
    }
    cx.pg.inventory.start_from(Some(tally.usage));
    let has_new_table = (tally.namespaces.as_ref())
        .is_some_and(|table| cx.pg.logged_namespaces().is_none_or(|(old, _)| old != *table));
    if let Some(namespaces) = &mut cx.pg.inventory.namespaces {
        namespaces.start_from(tally.namespaces, None);
    }
    cx.report_soon();
    // A PG that one step counts can wait for its next write to record the usage.
    let is_worth_logging = match cx.pg.logged_usage() {
        Some(logged) => logged != tally.usage,
        None => objects >= STEP_LOOKUPS.get() as u64,
    };
    if (is_worth_logging || has_new_table) && cx.pg.is_active() && cx.pg.mapping().shortfall() == 0
    {
        let versions = (EVersion::default(), cx.pg.next_version());
        cx.submit(NewWrite::internal(EntryKind::Failed, HObject::min(), versions, Vec::new()));
    }
}
