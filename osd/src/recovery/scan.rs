//! Passes over the objects of a PG: listing them for a backfill, removing all of them (a *wipe*), and removing those that
//! the primary does not have (see `pg/member.rs`). Their position is in their continuations.

use crate::context::{
    OBJECT_BYTES, OnDurable, Page, PgContext, REMOVALS_MAX, Step, SurplusPage, Task, Work,
    pg_range, range_of,
};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::pg::Input as PgInput;
use crate::pg::log::PgLog;
use crate::scheduler::Class;
use crate::space::ROOM_CAP;
use messenger::messages::peer::Body;
use seastore::{Miss, ObjectName, TxnOp};
use types::bound::Bound;
use types::{Decode, Epoch, HObject, OsdId};

/// Lists the next objects of a PG after `after`: for this OSD, or for `to`. A listing that cannot be made now is
/// requested again.
pub fn list(cx: &mut PgContext<'_>, after: HObject, to: Option<OsdId>) {
    if !cx.store.is_current() {
        // The listing would miss the objects of delayed transactions.
        return;
    }
    match (list_after(cx, &after), to) {
        (Ok((objects, done)), Some(to)) => cx.send(to, Body::Listed { after, objects, done }),
        (Ok((objects, done)), None) => cx.input(PgInput::Listed { after, objects, done }),
        (Err(miss), to) => {
            let (pg, since) = (cx.pg.id(), cx.pg.since());
            cx.store.wait_task(&miss, Work::List { pg, since, after, to }.into(), cx.out);
        }
    }
}

/// The next objects of a PG after `after`, and whether they are the last.
fn list_after(cx: &PgContext<'_>, after: &HObject) -> Result<(Vec<HObject>, bool), Miss> {
    const PAGE: Bound = Bound { name: "osd.backfill_page_objects", value: 64, least: 2 };
    let Some((_, end)) = pg_range(cx.view, cx.pg.id()) else { return Ok((Vec::new(), true)) };
    let found = cx.store.list(after, &end, PAGE.get() + 1)?;
    let done = !PAGE.is_exceeded_by(found.len());
    let objects = found.iter().filter(|o| ***o > *after && !o.name.is_empty());
    Ok((objects.map(|o| (**o).clone()).collect(), done))
}

/// One step of a wipe is durable. The next follows at once if the PG waits for it, or if free space is short.
pub fn on_wipe_step(cx: &mut PgContext<'_>) {
    let has_left = cx.pg.is_deleting() || !cx.pg.mapping().names(cx.me);
    if has_left && cx.store.space().room() >= ROOM_CAP && cx.store.space().state() == 0 {
        cx.schedule(
            Class::Removal,
            REMOVALS_MAX.get() as u64 * OBJECT_BYTES,
            Step::Wipe(cx.pg.id()),
        );
    } else {
        wipe_step(cx, false);
    }
}

pub fn wipe_step(cx: &mut PgContext<'_>, is_logged: bool) {
    if !cx.pg.is_wiping() {
        return;
    }
    let id = cx.pg.id();
    cx.pg.inventory.forget();
    let (start, end) = range_of(id, cx.pg.mapping().pg_num);
    let found = match cx.store.list(&start, &end, REMOVALS_MAX.get() + 1) {
        Ok(found) => found,
        Err(miss) => {
            let task = Task { work: Work::Wipe(id), is_logged };
            return cx.store.wait_task(&miss, task, cx.out);
        }
    };
    let ops: Vec<TxnOp> =
        found.into_iter().filter(|o| !o.name.is_empty()).map(|o| TxnOp::Remove { o }).collect();
    // A delayed transaction may create an object of this PG, so the wipe searches once more after it.
    if ops.is_empty() && cx.store.is_current() {
        cx.input(PgInput::Wiped);
    } else {
        cx.store.submit(ops.into(), OnDurable::Wiped(id));
    }
}

pub fn remove_surplus(cx: &mut PgContext<'_>, page: Page) {
    let (pg, since, from) = (cx.pg.id(), cx.pg.since(), page.after.clone());
    continue_removing_surplus(cx, SurplusPage { pg, since, page, from });
}

/// The local objects after `from` that the page does not have and that are not newer, and where to continue.
fn surplus(
    cx: &PgContext<'_>,
    s: &SurplusPage,
    end: &HObject,
) -> Result<(Vec<ObjectName>, Option<HObject>), Miss> {
    let found = cx.store.list(&s.from, end, REMOVALS_MAX.get())?;
    let more =
        REMOVALS_MAX.is_reached_by(found.len()).then(|| found.last().map(|last| (**last).clone()));
    let mut surplus = Vec::new();
    let is_own = |o: &&ObjectName| ***o > s.from && !o.name.is_empty();
    for object in found.iter().filter(is_own) {
        if s.page.objects.binary_search(object).is_ok() {
            continue;
        }
        let info = cx.store.xattr(object, INFO_XATTR)?;
        // A write that was never acknowledged may have a greater number, and is of an earlier interval.
        let is_newer = |info: ObjectInfo| {
            let version = info.version;
            version.version > s.page.as_of && Epoch(version.epoch) >= s.since
        };
        let stays = match info.map(ObjectInfo::from_slice) {
            None => false,
            Some(Ok(info)) => is_newer(info),
            Some(Err(_)) => may_be_written_after(cx.pg.log(), s.page.as_of, object),
        };
        if !stays {
            surplus.push(object.clone());
        }
    }
    Ok((surplus, more.flatten()))
}

fn may_be_written_after(log: &PgLog, version: u64, object: &HObject) -> bool {
    version < log.tail().version || log.after(version).any(|entry| entry.object() == *object)
}

/// Continues the removal of surplus objects in the interval in which it began.
pub fn continue_removing_surplus(cx: &mut PgContext<'_>, mut s: SurplusPage) {
    let Some((_, pg_end)) = pg_range(cx.view, s.pg) else { return };
    if !cx.store.is_current() {
        // The store does not show delayed transactions.
        return cx.store.retry_later(Work::RemoveSurplus(Box::new(s)).into());
    }
    let upto = if s.page.done { None } else { s.page.objects.last().cloned() };
    cx.pg.inventory.forget();
    let (surplus, more) = match surplus(cx, &s, upto.as_ref().unwrap_or(&pg_end)) {
        Ok(found) => found,
        Err(miss) => {
            return cx.store.wait_task(&miss, Work::RemoveSurplus(Box::new(s)).into(), cx.out);
        }
    };
    let ops: Vec<TxnOp> = surplus.into_iter().map(|o| TxnOp::Remove { o }).collect();
    if let Some(more) = more {
        s.from = more;
        return cx.store.submit(ops.into(), OnDurable::SurplusRemoved(Box::new(s)));
    }
    if !ops.is_empty() {
        cx.store.submit_for(s.pg, ops);
    }
    cx.input(PgInput::SurplusRemoved { after: s.page.after, upto });
}
