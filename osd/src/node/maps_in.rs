//! New maps on this core.

use super::{Fx, OsdHop, OsdNode, log};
use crate::map::{Step, View, shows_up};
use maps::OsdMap;
use messenger::message::Message;
use messenger::messages::{OsdMapUpdate, TypedMessage};
use std::collections::BTreeSet;
use types::node::{CoreId, Effect, LogLevel};
use types::time::Now;
use types::{OsdId, PgId};

impl OsdNode {
    pub(crate) fn on_stored_map(&mut self, bytes: &[u8], fx: &mut Fx) {
        match OsdMap::decode(bytes) {
            Ok(map) => {
                let view = View::new(map.clone().into(), false, self.answered.clone());
                let pgs = self.shards.iter_mut().flat_map(|shard| shard.shared.pgs.values_mut());
                pgs.for_each(|slot| slot.pg.on_stored_map(&view));
                self.history.set(map)
            }
            Err(e) => {
                log(fx, LogLevel::Error, format!("the stored map cannot be read: {e}"));
                self.gap_next = true;
            }
        }
    }

    pub(super) fn on_maps_message(&mut self, now: Now, message: &Message, fx: &mut Fx) {
        if let Ok(update) = OsdMapUpdate::from_message(message) {
            self.apply_maps(now, &update, fx);
        }
    }

    /// Applies every epoch of `update` that is new. False if a full map is needed.
    pub(crate) fn apply_maps(&mut self, now: Now, update: &OsdMapUpdate, fx: &mut Fx) -> bool {
        let before = self.history.epoch();
        loop {
            let previous = self.history.map().cloned();
            match self.history.step(update) {
                Ok(None) => break,
                Ok(Some(step))
                    if previous.is_some_and(|map| self.crosses_shards(&map, &step.map, fx)) =>
                {
                    self.on_device_failed(now, fx);
                    return true;
                }
                Ok(Some(step)) => self.on_map(now, step, fx),
                Err(epoch) => {
                    log(fx, LogLevel::Error, format!("map {epoch} cannot be applied"));
                    self.gap_next = true;
                    return false;
                }
            }
        }
        if self.history.epoch() != before {
            self.run_parked(now, fx);
        }
        true
    }

    /// Returns whether `next` splits or merges PGs across this OSD's store shards, and logs what to do then.
    ///
    /// Monitors avoid that, but they learn of a resharded store only when its OSD boots. The map is not applied.
    fn crosses_shards(&self, previous: &OsdMap, next: &OsdMap, fx: &mut Fx) -> bool {
        let superblock = &self.config.superblock;
        let crossing = next.pools.iter().find_map(|(id, pool)| {
            let before = previous.pools.get(id).filter(|_| superblock.resharded.is_some())?;
            let crosses = !pool.keeps_store_shards(before, superblock.shards.into());
            crosses.then_some((id, before.pg_num, pool.pg_num))
        });
        let Some((pool, from, to)) = crossing else { return false };
        let (me, shards) = (self.me, 1 << from.min(to).max(1).ilog2());
        let text = format!(
            "osd.{me} cannot go on: pool {pool} went from {from} to {to} PGs before the monitors knew of \
             its {} store shards; run `kermes store reshard --shards {shards}`, start the OSD once without \
             --cores, and then add shards again",
            superblock.shards
        );
        log(fx, LogLevel::Error, text);
        true
    }

    fn on_map(&mut self, now: Now, step: Step, fx: &mut Fx) {
        let gap = step.gap || std::mem::take(&mut self.gap_next);
        if gap {
            self.gap_end = step.map.epoch;
        }
        // Skipped epochs begin an interval here, and perhaps nowhere else. Another boot begins one for all members.
        let is_new = step.map.info_of(self.me).is_some_and(|info| info.up_from >= self.gap_end);
        let booted = is_new && shows_up(&step.map, self.me, &self.config.addrs);
        let view = View::new(step.map, booted, self.answered.clone());
        self.view = Some(view.clone());
        let (mine, neighbours) = self.mine(&view);
        for slot in 0..self.shards.len() {
            let of_shard: Vec<PgId> =
                mine.iter().copied().filter(|pg| self.place_of(*pg).1 == slot).collect();
            let mut outs = std::mem::take(&mut self.outs);
            self.shards[slot].on_map(now, &view, gap, &step.new_pools, &of_shard, &mut outs);
            self.outs = outs;
            self.perform(now, slot, fx);
        }
        let core = self.config.core;
        if self.leader.is_some() {
            self.on_neighbours(core, neighbours);
        } else {
            fx.push(Effect::Hop { to: CoreId(0), msg: OsdHop::Neighbours(neighbours) });
        }
    }

    /// PGs of this core's shards of which this OSD has a copy or is to have one, and the OSDs it shares
    /// them with.
    fn mine(&mut self, view: &View) -> (Vec<PgId>, Vec<OsdId>) {
        let mut scratch = maps::Scratch::new();
        let mut mine = Vec::new();
        let mut neighbours = BTreeSet::new();
        let me = self.me.0 as i32;
        let mut placed = std::mem::take(&mut self.placed);
        for pg in placed.candidates(&view.map, self.me, |pg| self.is_core(self.place_of(pg).0)) {
            let mapping = view.map.pg_to_up_acting_with(pg, &mut scratch);
            if mapping.acting.contains(&me) || mapping.up.contains(&me) {
                let all = mapping.acting_osds().chain(mapping.up_osds());
                neighbours.extend(all.filter(|o| *o != self.me));
                mine.push(pg);
            }
        }
        self.placed = placed;
        (mine, neighbours.into_iter().collect())
    }
}
