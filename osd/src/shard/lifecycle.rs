//! The order in which a shard creates, splits and merges its PGs. Each step is settled before the next one,
//! because it may change which PGs exist.

use super::dispatch::{Parts, start_chores};
use super::reshape::{self, target_of};
use crate::backend::Event;
use crate::context::Context;
use crate::pg::{Creation, Input as PgInput, MapView};
use crate::snaps::trimmer;
use maps::fullness::FullRatios;
use std::collections::{BTreeMap, BTreeSet};
use types::{PgId, PoolId};

impl Parts {
    /// Applies a new map to the existing PGs, and creates those of `mine` that do not exist.
    pub fn on_map(&mut self, cx: &mut Context<'_>, gap: bool, new_pools: &[PoolId], mine: &[PgId]) {
        cx.store.ratios = FullRatios::of(&cx.view.map);
        cx.hints.on_map(cx.store, &cx.view.map);
        cx.gate.on_map(&cx.view.map);
        self.removal_queues.on_map(cx);
        if !cx.view.booted {
            // A primary abandons what it receives from an OSD that is down, even within an interval.
            for id in cx.pgs.keys().copied().collect::<Vec<_>>() {
                cx.with_pg(id, crate::recovery::push::cancel_to_primary);
            }
        }
        self.merge_all(cx);
        for id in cx.pgs.keys().copied().collect::<Vec<_>>() {
            self.advance(cx, id, gap);
        }
        // The clients' maps may have shown another primary meanwhile, so they resend.
        self.requests.absent.drop_all(cx);
        // The other positions of an erasure-coded PG hold only chunks.
        let has_log = |id: &PgId| cx.view.mapping(*id).is_some_and(|mapping| mapping.names(cx.me));
        let absent = mine.iter().copied().filter(|id| self.is_absent(cx, *id));
        for id in absent.filter(has_log).collect::<Vec<_>>() {
            let creation = match new_pools.contains(&id.pool) {
                true => Creation::InNewPool,
                false => self.loader.creation_of(cx, id),
            };
            reshape::create_pg(cx, id, creation);
            self.settle(cx);
        }
        self.requests.follow_quotas(cx);
        self.requests.copies.resend(cx);
        self.requests.watchers.expire(cx);
        self.backends.handle(cx, Event::Map);
        // In the seconds until the next tick, clients could take the space that is yet to be freed.
        let has_removed = |id: &PgId| cx.view.map.removed_snaps_queue.contains_key(&id.pool);
        for id in Vec::from_iter(cx.pgs.keys().copied().filter(has_removed)) {
            cx.with_pg(id, trimmer::start_if_needed);
        }
        self.settle(cx);
        cx.report_space(false);
    }

    /// Starts the background tasks that the PGs need.
    pub fn start_chores(&mut self, cx: &mut Context<'_>) {
        for id in cx.pgs.keys().copied().collect::<Vec<_>>() {
            cx.with_pg(id, start_chores);
        }
    }

    /// Brings a PG that was loaded late to the current map, together with those that waited for it.
    pub fn catch_up(&mut self, cx: &mut Context<'_>, pg: PgId) {
        let mut late = BTreeSet::from([pg]);
        for slot in self.loader.take_set_aside() {
            late.insert(slot.id());
            cx.pgs.insert(slot.id(), slot);
        }
        late.extend(self.merge_all(cx));
        for id in late {
            self.advance(cx, id, true);
            self.resume_wipe(cx, id);
            let target = target_of(cx.view, id);
            if self.is_absent(cx, target) {
                reshape::create_if_served(cx, target, self.loader.creation_of(cx, target));
                self.settle(cx);
            }
            self.create_children_of(cx, id);
        }
        self.requests.absent.release(cx);
        self.settle(cx);
    }

    /// Whether the store has nothing of the PG, loaded or not.
    fn is_absent(&self, cx: &Context<'_>, id: PgId) -> bool {
        !cx.pgs.contains_key(&id) && self.loader.holder_of(cx, id).is_none()
    }

    /// Gives the map to a PG, and to the PGs that it is split into.
    fn advance(&mut self, cx: &mut Context<'_>, id: PgId, gap: bool) {
        let children = reshape::split(cx, &mut self.requests.watchers, id);
        self.with_pg(cx, id, |_, cx| cx.input(PgInput::Map { gap }));
        for child in children {
            self.with_pg(cx, child, |_, cx| cx.input(PgInput::Map { gap }));
            self.resume_wipe(cx, child);
        }
    }

    fn resume_wipe(&mut self, cx: &mut Context<'_>, id: PgId) {
        self.with_pg(cx, id, |_, cx| cx.update(|pg, fx| pg.local.go_on(fx)));
    }

    /// Creates the PGs that had to wait until `parent` was loaded, because it might have had their objects.
    fn create_children_of(&mut self, cx: &mut Context<'_>, parent: PgId) {
        let all = cx.view.map.pgs_of_pool(parent.pool);
        let waited = |pg: &PgId| {
            let is_later = pg.seed > parent.seed && !cx.pgs.contains_key(pg);
            let is_ours = || cx.view.mapping(*pg).is_some_and(|mapping| mapping.names(cx.me));
            is_later && reshape::belongs_here(cx, *pg) && is_ours()
        };
        let waited: Vec<PgId> = all.filter(waited).collect();
        for pg in waited {
            if self.loader.holder_of(cx, pg).is_none() {
                reshape::create_pg(cx, pg, self.loader.creation_of(cx, pg));
                self.settle(cx);
            }
        }
    }

    /// Merges what this map has merged, before any PG gets the map. Returns the targets.
    fn merge_all(&mut self, cx: &mut Context<'_>) -> Vec<PgId> {
        let view = cx.view;
        let mut groups: BTreeMap<PgId, Vec<PgId>> = BTreeMap::new();
        for (id, slot) in cx.pgs.iter() {
            let pool = view.map.pools.get(&id.pool);
            if pool.is_some_and(|pool| slot.has_to_merge(view.map.epoch, pool.pg_num)) {
                groups.entry(target_of(view, *id)).or_default().push(*id);
            }
        }
        for (target, copies) in &groups {
            copies.iter().for_each(|id| cx.with_pg(*id, |cx| self.end_interval(cx)));
            if self.loader.unloaded().any(|id| target_of(view, id) == *target) {
                for slot in copies.iter().filter_map(|id| cx.pgs.remove(id)) {
                    self.loader.set_aside(slot);
                }
            } else {
                let sources = copies.iter().filter(|id| *id != target);
                let sources = sources.filter_map(|id| cx.pgs.remove(id)).collect();
                reshape::merge(cx, &mut self.requests.watchers, *target, sources);
            }
        }
        groups.into_keys().collect()
    }

    /// Does the periodic work for lost pages, and resumes what has waited for those that can be read again.
    pub fn on_damage_tick(&mut self, cx: &mut Context<'_>) {
        self.damage.on_tick(cx);
        self.requests.reads.release_failed(cx);
        self.settle(cx);

        if !self.loader.is_mounted() {
            return;
        }
        for id in cx.store.lost.take_uncreated() {
            if self.is_absent(cx, id) {
                reshape::create_if_served(cx, id, self.loader.creation_of(cx, id));
                self.settle(cx);
            }
        }
        self.requests.absent.release(cx);
        self.settle(cx);
    }
}
