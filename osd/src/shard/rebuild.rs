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

#[cfg(test)]
mod tests;

use super::list::WIPE_STEP;
use super::lost_pages::{LostPages, Stage};
use super::resume::{ReadTarget, Task, Work};
use super::scrub::Wanted;
use super::{Out, Shard, Then, Turn};
use crate::map::View;
use crate::pg::info::CopyState;
use crate::pg::interval::Mapping;
use crate::pg::{Dirt, MapView, Pg, meta_object};
use crate::scrub::Kind;
use messenger::messages::peer::Body;
use seastore::{LostPage, ReadError, TxnOp};
use std::rc::Rc;
use types::{Epoch, HObject, OsdId, PgId};

/// The acting set without `me`, if that has enough replicas to serve.
fn acting_without(mapping: &Mapping, me: OsdId) -> Option<Vec<OsdId>> {
    let others: Vec<OsdId> =
        mapping.acting.iter().map(|m| m.osd).filter(|osd| *osd != me).collect();
    (mapping.announced && others.len() >= mapping.needed.max(1) as usize).then_some(others)
}

impl Shard {
    /// A read of metadata has failed. `object` is known to depend on them.
    pub(super) fn note_lost_page(
        &mut self,
        error: &ReadError,
        object: Option<HObject>,
        is_probe: bool,
        out: &mut Vec<Out>,
    ) {
        let Some(page) = self.store.locate_lost_page(error) else { return };
        let is_of_onodes = page.onodes().is_some();
        if self.lost.note(page, error, is_probe) {
            let text = format!(
                "store shard {}: {error}; its PGs are rebuilt from other replicas",
                self.index
            );
            out.push(Out::Alarm(text));
        }
        if self.lost.is_lost(error) == Some(true) && !is_of_onodes && !self.lost.is_past_return() {
            object.into_iter().for_each(|object| self.lost.add_object(object));
        }
        // The next tick comes sooner.
        out.push(Out::StateChanged);
    }

    /// Whether this OSD's copy of the PG depends on a lost page.
    pub(super) fn is_damaged(&self, view: &View, id: PgId) -> bool {
        let pool = || view.map.pool(id.pool).filter(|pool| id.seed < pool.pg_num);
        !self.lost.is_empty()
            && pool().is_some_and(|pool| self.lost.affects(id, pool.split_bits(id.seed)))
    }

    /// Whether a request that has met `error` should wait, because another replica may take the PG over.
    pub(super) fn may_fail_over(&self, id: PgId, error: &ReadError) -> bool {
        let has_others =
            |slot: &super::PgSlot| acting_without(slot.pg.mapping(), self.me).is_some();
        self.lost.is_lost(error).is_some() && self.pgs.get(&id).is_some_and(has_others)
    }

    /// Whether a new copy of the PG has to wait for the repair, because it would write to the lost page.
    pub(super) fn waits_for_rebuild(&self, view: &View, id: PgId) -> bool {
        let has_others = || view.mapping(id).is_some_and(|m| acting_without(&m, self.me).is_some());
        self.is_damaged(view, id) && (self.lost.is_past_return() || has_others())
    }

    /// A damaged copy that is not in the acting set calls itself incomplete, so that its primary starts a backfill. A
    /// primary that is peering and fetches the authoritative log does not look at this state.
    pub(super) fn disown_log(&self, view: &View, id: PgId, body: &mut Body) {
        if let Body::Log { info, .. } = body
            && self.is_damaged(view, id)
            && view.mapping(id).is_some_and(|mapping| !mapping.contains(self.me))
        {
            info.state = CopyState::Incomplete;
        }
    }

    /// Returns true if `body` is one that only a primary sends whose PG serves without this damaged copy. The message
    /// itself is left unanswered: it comes again after the repair.
    pub(super) fn note_superseded(
        &mut self,
        turn: &mut Turn<'_>,
        id: PgId,
        (from, epoch): (OsdId, Epoch),
        body: &Body,
    ) -> bool {
        let view = turn.view;
        if !self.is_damaged(view, id) {
            return false;
        }
        let is_proof = match self.pgs.get(&id) {
            Some(slot) => {
                epoch >= slot.pg.since() && matches!(body, Body::Prepare { .. } | Body::Drop)
            }
            None => epoch == view.map.epoch && matches!(body, Body::GetLog),
        };
        let is_left_out = |m: Mapping| m.primary == Some(from) && !m.contains(self.me);
        let is_superseded = is_proof && view.mapping(id).is_some_and(is_left_out);
        if is_superseded {
            self.lost.superseded.insert(id, epoch);
            turn.out.push(Out::StateChanged);
        }
        is_superseded
    }

    /// A replica of this primary's PG, or the primary itself, has lost a page. The error stands until a deep scrub.
    pub(super) fn on_damaged_replica(&mut self, id: PgId, out: &mut Vec<Out>) {
        let Some(slot) = self.pgs.get_mut(&id).filter(|slot| slot.pg.is_primary()) else { return };
        if slot.record.errors() == 0 {
            // This is not stored, because the PG's own metadata may be on the lost page.
            slot.record.deep_errors = 1;
            slot.changed = true;
            out.push(Out::StateChanged);
            self.scrub_for_lost(id);
        }
    }

    /// The PGs in the store that depend on a lost page, whether they are loaded or not.
    fn damaged_pgs(&self) -> Vec<PgId> {
        let all = self.store.collections();
        all.filter(|(id, bits)| self.lost.affects(*id, u32::from(*bits)))
            .map(|(id, _)| id)
            .collect()
    }

    pub(super) fn rebuild_tick(&mut self, turn: &mut Turn<'_>) {
        if self.lost.is_empty() {
            return self.release_failed_jobs(turn);
        }
        self.lost.retain(|page| self.store.is_still_lost(page));
        for page in self.lost.doubtful().cloned().collect::<Vec<_>>() {
            self.wait(&page.miss(), ReadTarget::Probe(page.number()), turn.out);
        }
        let given_up = self.lost.given_up.keys().copied();
        for id in self.damaged_pgs().into_iter().chain(given_up).collect::<Vec<_>>() {
            self.step_aside(turn, id);
        }
        self.release_failed_jobs(turn);
        self.lost.is_fetching = false;
        self.step_rebuild(turn);
        if self.lost.stage == Stage::HandingOver && self.may_give_up(turn.view) {
            self.give_up_damaged(turn);
        }
    }

    /// Reports the damage to the PG's primary, and asks for an interval in which this copy can be backfilled.
    fn step_aside(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(mapping) = turn.view.mapping(id).filter(|m| m.names(self.me)) else { return };
        match mapping.primary {
            Some(primary) if primary == self.me => self.on_damaged_replica(id, turn.out),
            Some(primary) => {
                self.send(turn, id, primary, Body::Mend { object: meta_object(id), number: 0 })
            }
            None => {}
        }
        if mapping.contains(self.me) {
            turn.out.extend(
                acting_without(&mapping, self.me).map(|acting| Out::Lend { pg: id, acting }),
            );
        } else if self.pgs.get(&id).is_some_and(|slot| slot.pg.is_joining())
            && mapping.up.len() >= mapping.needed as usize
        {
            // Its primary counts on it for writes already, and starts again only with a new interval.
            turn.out.push(Out::Lend { pg: id, acting: Vec::new() });
        }
    }

    /// Takes the next steps of the repair that depend on the store alone. It runs at the end of each turn.
    pub(super) fn step_rebuild(&mut self, turn: &mut Turn<'_>) {
        if let Stage::Searching(search) = &self.lost.stage
            && !self.lost.is_fetching
        {
            let (mut search, mut found) = (search.clone(), Vec::new());
            let pages: Vec<_> = self.lost.pages().collect();
            let result = self.store.find_dependents(&pages, &mut search, &mut |o| found.push(o));
            found.into_iter().for_each(|object| self.lost.add_object(object));
            self.lost.stage =
                if result.is_ok() { Stage::HandingOver } else { Stage::Searching(search) };
            if let Err(miss) = result {
                self.lost.is_fetching = true;
                self.wait_task(&miss, Work::SearchDamaged.into(), turn.out);
            }
        }
        if self.lost.stage == Stage::GivenUp
            && self.delayed.is_empty()
            && self.store.drop_lost_pages(self.lost.pages())
        {
            self.lost.stage = Stage::Dropping;
        }
        if self.lost.stage == Stage::Dropping && !self.store.is_dropping_pages() {
            self.restart_damaged(turn);
        }
    }

    /// Whether no PG needs what this OSD has of it, among those that depend on the lost pages.
    fn may_give_up(&self, view: &View) -> bool {
        let is_expendable = |id: &PgId| {
            let proof = self.lost.superseded.get(id).copied();
            match self.pgs.get(id) {
                Some(slot) => is_being_removed(&slot.pg) || proof >= Some(slot.pg.since()),
                None if self.unloaded.contains_key(id) => false,
                None => {
                    proof == Some(view.map.epoch)
                        || view.mapping(*id).is_none_or(|m| !m.names(self.me))
                }
            }
        };
        // Rollback clones lie outside the range of their PG, and may be on a lost page too.
        let has_clones = |pg: &Pg| pg.dirty().any(|object| pg.dirt(object) == Some(Dirt::Spared));
        self.mounted
            && self.delayed.is_empty()
            && self.lost.pages().all(LostPage::can_be_dropped)
            && self.damaged_pgs().iter().all(is_expendable)
            && !self.pgs.values().any(|slot| has_clones(&slot.pg))
    }

    fn give_up_damaged(&mut self, turn: &mut Turn<'_>) {
        let mut ops = Vec::new();
        for id in self.damaged_pgs() {
            if self.pgs.get(&id).is_some_and(|slot| is_being_removed(&slot.pg)) {
                continue;
            }
            self.on_interval(id, turn.out);
            let was_complete = self.pgs.remove(&id).is_some_and(|slot| !slot.pg.is_being_copied());
            self.lost.given_up.insert(id, was_complete);
            ops.push(TxnOp::RemoveCollection { pg: id });
        }
        self.submit(ops.into(), Then::Nothing);
        self.lost.stage = Stage::GivenUp;
    }

    /// The pages are gone. So are now the objects that needed them, and their PGs start again as backfill targets.
    fn restart_damaged(&mut self, turn: &mut Turn<'_>) {
        let lost = std::mem::take::<LostPages>(&mut self.lost);
        let logs = lost.given_up.keys().map(|id| meta_object(*id));
        let gone: Vec<HObject> = logs.chain(lost.objects().cloned()).collect();
        for part in gone.chunks(WIPE_STEP) {
            let ops = part.iter().map(|o| TxnOp::Remove { o: Rc::new(o.clone()) });
            self.submit(ops.collect::<Vec<_>>().into(), Then::Nothing);
        }
        for (&id, &keeps_objects) in &lost.given_up {
            if self.pgs.contains_key(&id) {
                continue;
            }
            self.create_pg(turn, id, false);
            let mut fx = Vec::new();
            if let Some(slot) = self.pgs.get_mut(&id) {
                slot.pg.become_incomplete(keeps_objects, &mut fx);
                // A deep scrub clears the error, in case this OSD becomes the primary again.
                self.scrubs_wanted.insert(id, Wanted { kind: Kind::Deep, repair: true });
            }
            self.perform(turn, id, &mut fx);
            self.create_children_of(turn, id);
        }
        let pgs: Vec<String> = lost.given_up.keys().map(PgId::to_string).collect();
        let text = format!(
            "store shard {}: lost metadata pages are dropped; PGs to backfill: {}",
            self.index,
            pgs.join(" ")
        );
        turn.out.push(Out::Alarm(text));
    }

    /// The store has refused a transaction because it needs a page that cannot be read. Returns true if the transaction
    /// can be tried again later.
    pub(super) fn on_refused(&mut self, token: u64, error: &ReadError, out: &mut Vec<Out>) -> bool {
        if !matches!(error, ReadError::Metadata { .. }) {
            return false;
        }
        self.note_lost_page(error, None, false, out);
        let Some(place) = self.thens.iter().position(|(of, _)| *of == token) else { return false };
        let Then::Wiped(pg) = self.thens[place].1 else { return self.forget_chunk(token) };
        self.thens.remove(place);
        self.later.push(Task { work: Work::Wipe(pg), said: true });
        true
    }
}

/// Whether the copy is being deleted, with its pool or because its PG has moved away.
fn is_being_removed(pg: &Pg) -> bool {
    pg.is_deleting() || pg.is_dropping()
}
