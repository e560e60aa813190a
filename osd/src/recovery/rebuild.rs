//! Repair of a page of metadata that cannot be read. docs/design/0009-scrub.md
//!
//! Such a page belongs to many objects, perhaps of several PGs, so it is not repaired object by object:
//!
//! 1. The shard finds the PGs that depend on the page, reports them as inconsistent, and has the monitor take this OSD
//!    out of their acting sets. Other replicas serve their clients from then on.
//! 2. Nothing is changed here until the primary of each of them, active without this OSD, starts to backfill it.
//! 3. Then the shard gives up those copies, the store drops the page, and the backfill copies what was damaged.
//!
//! A copy is given up by removing its collection, which needs no page. After a crash it is therefore either as it was,
//! with the page unreadable, or absent. It never appears to be complete without the page.

use crate::context::{
    Context, DAMAGE_REPORT, Out, REMOVALS_MAX, ReadTarget, RebuildStage, Work, acting_without,
};
use crate::pg::interval::Mapping;
use crate::pg::{Dirt, MapView, Pg, meta_object};
use messenger::messages::peer::Body;
use seastore::{LostPage, TxnOp};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::{Epoch, HObject, OsdId, PgId};

#[derive(Debug, Default)]
pub struct Rebuild {
    /// The search for damaged objects waits for the store.
    is_fetching: bool,
    /// PGs that are known to serve without this OSD, and the epoch that their primary had when it showed that.
    superseded: BTreeMap<PgId, Epoch>,
    /// The copies that were given up, and whether the undamaged objects of each are worth keeping.
    given_up: BTreeMap<PgId, bool>,
}

impl Rebuild {
    /// Reads doubtful pages again, and asks for the damaged PGs to be served by other replicas.
    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        cx.store.forget_readable_pages();
        for page in cx.store.lost.doubtful().cloned().collect::<Vec<_>>() {
            cx.store.fetch(&page.miss(), ReadTarget::Probe(page.number()), cx.out);
        }
        for id in damaged_pgs(cx).iter().chain(self.given_up.keys()) {
            step_aside(cx, *id);
        }
        self.is_fetching = false;
    }

    pub fn on_metadata(&mut self) {
        self.is_fetching = false;
    }

    /// Returns true if `body` is one that only a primary sends whose PG serves without this damaged copy. The message
    /// itself is left unanswered: it comes again after the repair.
    pub fn note_superseded(
        &mut self,
        cx: &mut Context<'_>,
        id: PgId,
        (from, epoch): (OsdId, Epoch),
        body: &Body,
    ) -> bool {
        let view = cx.view;
        if !cx.store.lost.damages(view, id) {
            return false;
        }
        let is_proof = match cx.pgs.get(&id) {
            Some(slot) => {
                epoch >= slot.since() && matches!(body, Body::Prepare { .. } | Body::Drop)
            }
            None => {
                epoch == view.map.epoch && matches!(body, Body::GetLog | Body::GetLogAndExecuted)
            }
        };
        let is_left_out = |m: Mapping| m.primary == Some(from) && !m.contains(cx.me);
        let is_superseded = is_proof && view.mapping(id).is_some_and(is_left_out);
        if is_superseded {
            self.superseded.insert(id, epoch);
            cx.out.push(Out::StateChanged);
        }
        is_superseded
    }

    /// Takes the next steps of the repair that depend on the store alone. Returns true when the pages are gone.
    pub fn step(&mut self, cx: &mut Context<'_>) -> bool {
        if let RebuildStage::Searching(search) = &cx.store.lost.stage
            && !self.is_fetching
        {
            let (mut search, mut found) = (search.clone(), Vec::new());
            let pages: Vec<_> = cx.store.lost.pages().collect();
            let result = cx.store.find_dependents(&pages, &mut search, &mut |o| found.push(o));
            found.into_iter().for_each(|object| cx.store.lost.add_object(object));
            cx.store.lost.stage = if result.is_ok() {
                RebuildStage::HandingOver
            } else {
                RebuildStage::Searching(search)
            };
            if let Err(miss) = result {
                self.is_fetching = true;
                cx.store.wait_task(&miss, Work::SearchDamaged.into(), cx.out);
            }
        }
        if cx.store.lost.stage == RebuildStage::GivenUp
            && cx.store.is_current()
            && cx.store.drop_lost_pages()
        {
            cx.store.lost.stage = RebuildStage::Dropping;
        }
        cx.store.lost.stage == RebuildStage::Dropping && !cx.store.is_dropping_pages()
    }

    /// Whether no PG needs what this OSD has of it, among those that depend on the lost pages.
    pub fn may_give_up(&self, cx: &Context<'_>, is_unloaded: impl Fn(&PgId) -> bool) -> bool {
        let is_expendable = |id: &PgId| {
            let proof = self.superseded.get(id).copied();
            match cx.pgs.get(id) {
                Some(slot) => is_being_removed(slot) || proof >= Some(slot.since()),
                None if is_unloaded(id) => false,
                None => {
                    proof == Some(cx.view.map.epoch)
                        || cx.view.mapping(*id).is_none_or(|m| !m.names(cx.me))
                }
            }
        };
        // Rollback clones lie outside the range of their PG, and may be on a lost page too.
        let has_clones = |pg: &Pg| {
            pg.local.dirty().any(|object| pg.local.dirt(object).is_some_and(Dirt::has_spare))
        };
        cx.store.lost.stage == RebuildStage::HandingOver
            && cx.store.is_current()
            && cx.store.lost.pages().all(LostPage::can_be_dropped)
            && damaged_pgs(cx).iter().all(is_expendable)
            && !cx.pgs.values().any(|slot| has_clones(slot))
    }

    /// The copies that [`Self::give_up`] will remove.
    pub fn to_give_up(cx: &Context<'_>) -> Vec<PgId> {
        let mut ids = damaged_pgs(cx);
        ids.retain(|id| !cx.pgs.get(id).is_some_and(|slot| is_being_removed(slot)));
        ids
    }

    /// Removes the collections of the damaged copies, whose intervals have been ended.
    pub fn give_up(&mut self, cx: &mut Context<'_>) {
        let mut ops = Vec::new();
        for id in Self::to_give_up(cx) {
            let was_complete = cx.pgs.remove(&id).is_some_and(|slot| !slot.is_being_copied());
            self.given_up.insert(id, was_complete);
            ops.push(TxnOp::RemoveCollection { pg: id });
        }
        cx.store.submit_all(ops);
        cx.store.lost.stage = RebuildStage::GivenUp;
    }

    /// Removes the objects that depended on the dropped pages. Returns the PGs that start again as backfill targets, and
    /// whether each keeps its other objects.
    pub fn finish(&mut self, cx: &mut Context<'_>) -> BTreeMap<PgId, bool> {
        let (lost, given_up) = (std::mem::take(&mut cx.store.lost), std::mem::take(self).given_up);
        let logs = given_up.keys().map(|id| meta_object(*id));
        let gone: Vec<HObject> = logs.chain(lost.objects().cloned()).collect();
        for part in gone.chunks(REMOVALS_MAX.get()) {
            let ops = part.iter().map(|o| TxnOp::Remove { o: Rc::new(o.clone()) });
            cx.store.submit_all(ops);
        }
        let pgs: Vec<String> = given_up.keys().map(PgId::to_string).collect();
        let (shard, pgs) = (cx.store.index, pgs.join(" "));
        cx.alarm(format!(
            "store shard {shard}: lost metadata pages are dropped; PGs to backfill: {pgs}"
        ));
        given_up
    }
}

/// The PGs in the store that depend on a lost page, whether they are loaded or not.
fn damaged_pgs(cx: &Context<'_>) -> Vec<PgId> {
    let all = cx.store.collections();
    all.filter(|(id, bits)| cx.store.lost.affects(*id, u32::from(*bits)))
        .map(|(id, _)| id)
        .collect()
}

/// Reports the damage to the PG's primary, and asks for an interval in which this copy can be backfilled.
fn step_aside(cx: &mut Context<'_>, id: PgId) {
    let Some(mapping) = cx.view.mapping(id).filter(|m| m.names(cx.me)) else { return };
    match mapping.primary {
        Some(primary) if primary == cx.me => cx.with_pg(id, |cx| cx.note_lost_page()),
        Some(primary) => {
            let epoch = cx.pgs.get(&id).map_or(cx.view.map.epoch, |slot| slot.epoch());
            let report = Body::Repair { object: meta_object(id), number: DAMAGE_REPORT };
            cx.send_as_of(epoch, id, primary, report)
        }
        None => {}
    }
    if mapping.contains(cx.me) {
        cx.out.extend(acting_without(&mapping, cx.me).map(|acting| Out::PgTemp { pg: id, acting }));
    } else if cx.pgs.get(&id).is_some_and(|slot| slot.is_recovery_target())
        && mapping.up.len() >= mapping.copies_min()
    {
        // Its primary counts on it for writes already, and starts again only with a new interval.
        cx.out.push(Out::PgTemp { pg: id, acting: Vec::new() });
    }
}

/// Whether the copy is being deleted, with its pool or because its PG has moved away.
fn is_being_removed(pg: &Pg) -> bool {
    pg.is_deleting() || pg.is_dropping()
}
