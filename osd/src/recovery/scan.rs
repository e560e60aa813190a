//! Passes over the objects of a PG: listing them for a backfill, removing all of them (a *wipe*), and removing those that
//! the primary does not have (a *sweep*, see `pg/member.rs`). Their position is in their continuations.

use crate::context::{
    Context, OBJECT_BYTES, OnDurable, Page, REMOVALS_MAX, Step, Sweeping, Task, Work, pg_range,
    range_of,
};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::pg::Input as PgInput;
use crate::scheduler::Class;
use crate::space::ROOM_CAP;
use messenger::messages::peer::Body;
use seastore::{Miss, ObjectName, TxnOp};
use types::{Decode, Epoch, HObject, OsdId, PgId};

/// Lists the next objects of a PG after `after`: for itself, or for the member `to`. Where it
/// cannot, it is asked for again.
pub fn list(cx: &mut Context<'_>, id: PgId, after: HObject, to: Option<OsdId>) {
    if !cx.store.is_current() {
        // What is delayed is not in the store yet: the list would be without it.
        return;
    }
    match (list_after(cx, id, &after), to) {
        (Ok((objects, done)), Some(to)) => cx.send(id, to, Body::Listed { after, objects, done }),
        (Ok((objects, done)), None) => cx.input(id, PgInput::Listed { after, objects, done }),
        (Err(miss), to) => {
            let Some(since) = cx.pgs.get(&id).map(|s| s.pg.since()) else { return };
            cx.store.wait_task(&miss, Work::List { pg: id, since, after, to }.into(), cx.out);
        }
    }
}

/// The next objects of a PG after `after`; whether these are the last.
fn list_after(cx: &Context<'_>, id: PgId, after: &HObject) -> Result<(Vec<HObject>, bool), Miss> {
    const PAGE: usize = 64;
    let Some((_, end)) = pg_range(cx.view, id) else { return Ok((Vec::new(), true)) };
    let found = cx.store.list(after, &end, PAGE + 1)?;
    let done = found.len() <= PAGE;
    let objects = found.iter().filter(|o| ***o > *after && !o.name.is_empty());
    Ok((objects.map(|o| (**o).clone()).collect(), done))
}

/// Some objects are removed. The next ones go at once if the PG waits for that, or if room is short.
pub fn on_wipe_step(cx: &mut Context<'_>, id: PgId) {
    let Some(pg) = cx.pgs.get(&id).map(|slot| &slot.pg) else { return };
    let has_left = pg.is_deleting() || !pg.mapping().names(cx.me);
    if has_left && cx.store.space().room() >= ROOM_CAP && cx.store.space().state() == 0 {
        cx.schedule(Class::Removal, REMOVALS_MAX as u64 * OBJECT_BYTES, Step::Wipe(id));
    } else {
        wipe_step(cx, id, false);
    }
}

pub fn wipe_step(cx: &mut Context<'_>, id: PgId, is_logged: bool) {
    let Some(slot) = cx.pgs.get_mut(&id).filter(|slot| slot.pg.is_wiping()) else { return };
    slot.usage.forget();
    let (start, end) = range_of(id, slot.pg.mapping().pg_num);
    let found = match cx.store.list(&start, &end, REMOVALS_MAX + 1) {
        Ok(found) => found,
        Err(miss) => {
            let task = Task { work: Work::Wipe(id), is_logged };
            return cx.store.wait_task(&miss, task, cx.out);
        }
    };
    let ops: Vec<TxnOp> =
        found.into_iter().filter(|o| !o.name.is_empty()).map(|o| TxnOp::Remove { o }).collect();
    // What is delayed may be an object of this PG: it is looked for once more after that.
    if ops.is_empty() && cx.store.is_current() {
        cx.input(id, PgInput::Wiped);
    } else {
        cx.store.submit(ops.into(), OnDurable::Wiped(id));
    }
}

pub fn sweep(cx: &mut Context<'_>, pg: PgId, page: Page) {
    let Some(slot) = cx.pgs.get(&pg) else { return };
    let (since, from) = (slot.pg.since(), page.after.clone());
    sweep_on(cx, Sweeping { pg, since, page, from });
}

/// Our objects behind `from` that the page does not have and that are not newer; and whether there are more.
fn surplus(
    cx: &Context<'_>,
    s: &Sweeping,
    end: &HObject,
) -> Result<(Vec<ObjectName>, Option<HObject>), Miss> {
    let found = cx.store.list(&s.from, end, REMOVALS_MAX)?;
    let more = (found.len() == REMOVALS_MAX).then(|| found.last().map(|last| (**last).clone()));
    let mut surplus = Vec::new();
    let is_own = |o: &&ObjectName| ***o > s.from && !o.name.is_empty();
    for object in found.iter().filter(is_own) {
        if s.page.objects.binary_search(object).is_ok() {
            continue;
        }
        let info = cx.store.xattr(object, INFO_XATTR)?;
        let info = info.and_then(|info| ObjectInfo::from_slice(info).ok());
        // A write that was never acknowledged may have a greater number, and is of an earlier interval.
        let is_newer = |info: ObjectInfo| {
            let version = info.version;
            version.version > s.page.as_of && Epoch(version.epoch) >= s.since
        };
        if !info.is_some_and(is_newer) {
            surplus.push(object.clone());
        }
    }
    Ok((surplus, more.flatten()))
}

pub fn sweep_on(cx: &mut Context<'_>, mut s: Sweeping) {
    let Some(slot) = cx.pgs.get_mut(&s.pg).filter(|slot| slot.pg.since() == s.since) else {
        return;
    };
    let Some((_, pg_end)) = pg_range(cx.view, s.pg) else { return };
    if !cx.store.is_current() {
        // The store does not show what is delayed.
        return cx.store.retry_later(Work::Sweep(Box::new(s)).into());
    }
    let upto = if s.page.done { None } else { s.page.objects.last().cloned() };
    slot.usage.forget();
    match surplus(cx, &s, upto.as_ref().unwrap_or(&pg_end)) {
        Err(miss) => cx.store.wait_task(&miss, Work::Sweep(Box::new(s)).into(), cx.out),
        Ok((surplus, more)) => {
            let ops: Vec<TxnOp> = surplus.into_iter().map(|o| TxnOp::Remove { o }).collect();
            let id = s.pg;
            match more {
                Some(more) => {
                    s.from = more;
                    cx.store.submit(ops.into(), OnDurable::Swept(Box::new(s)));
                }
                None => {
                    if !ops.is_empty() {
                        cx.store.submit(ops.into(), OnDurable::Nothing);
                    }
                    let after = s.page.after;
                    cx.input(id, PgInput::Swept { after, upto });
                }
            }
        }
    }
}
