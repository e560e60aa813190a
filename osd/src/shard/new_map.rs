//! What a new map means for a shard: its PGs hear of it, and others are made.

use super::{Out, PgSlot, Shard, Then, Turn, copy_from};
use crate::map::View;
use crate::pg::{MapView, Pg, meta_object};
use maps::fullness::FullRatios;
use seastore::TxnOp;
use types::shard::shard_of;
use types::time::Now;
use types::{PgId, PoolId};

impl Shard {
    /// A new map: existing PGs hear of it, and those that are now ours are made.
    pub fn on_map(
        &mut self,
        now: Now,
        view: &View,
        gap: bool,
        new_pools: &[PoolId],
        mine: &[PgId],
        out: &mut Vec<Out>,
    ) {
        let turn = &mut Turn { now, view, out };
        self.ratios = FullRatios::of(&view.map);
        if !view.booted {
            // Primaries give up what they get from an OSD that is down, also within an interval.
            self.sending.transfers.clear();
        }
        self.merge_all(turn);
        let ids: Vec<PgId> = self.pgs.keys().copied().collect();
        for id in ids {
            self.map_input(turn, id, gap);
        }
        // The clients' maps may show them another primary, or us after one: they send again.
        let waiting = self.unloaded.values_mut().flat_map(std::mem::take);
        let origins = waiting.map(|op| op.origin).collect();
        copy_from::drop_all(origins, turn.out);
        let unknown =
            |id: &&PgId| !self.pgs.contains_key(id) && self.unloaded_holder(view, **id).is_none();
        for id in mine.iter().filter(unknown).copied().collect::<Vec<_>>() {
            let known_new = new_pools.contains(&id.pool);
            self.create_pg(turn, id, known_new);
        }
        self.resend_copies(turn.now, turn.out);
        self.end_watches(turn);
        self.report_space(false, turn.out);
    }

    /// Whether this shard is where a copy of the PG belongs.
    pub(super) fn is_home_of(&self, view: &View, id: PgId) -> bool {
        shard_of(view.map.home_of(id), self.shards) == self.index
    }

    /// Makes a PG that this OSD serves and has no copy of, where no later map may say so.
    pub(super) fn create_if_served(&mut self, turn: &mut Turn<'_>, id: PgId) {
        if turn.view.mapping(id).is_some_and(|mapping| mapping.names(self.me)) {
            self.create_pg(turn, id, false);
        }
    }

    pub(super) fn create_pg(&mut self, turn: &mut Turn<'_>, id: PgId, known_new: bool) {
        if self.is_merged_here(id) || self.waits_for_rebuild(turn.view, id) {
            return;
        }
        let mut fx = Vec::new();
        let Some(pg) = Pg::create(id, self.me, turn.now.mono, turn.view, known_new, &mut fx) else {
            return;
        };
        let bits = maps::pool::split_bits(id.seed, pg.mapping().pg_num) as u8;
        // A crash in the repair of a lost page leaves a log without a collection, which must not be loaded again.
        let has_leftovers = !known_new
            && self.store.exists(&meta_object(id)) != Ok(false)
            && self.store.collections().all(|(pg, _)| pg != id);
        self.submit(vec![TxnOp::CreateCollection { pg: id, bits }].into(), Then::Nothing);
        if has_leftovers {
            self.submit(vec![TxnOp::Remove { o: meta_object(id).into() }].into(), Then::Nothing);
        }
        self.pgs.insert(id, PgSlot::new(pg, turn.now.wall));
        self.perform(turn, id, &mut fx);
        turn.out.push(Out::StateChanged);
    }
}
