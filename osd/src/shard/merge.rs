//! PGs of a shard are merged when their pool has fewer than before (`pg/merge.rs`).
//!
//! Source and target lie side by side in this shard's store. One transaction makes them one, and touches no object.

use super::{Out, PgSlot, Shard, Then, Turn, add_meta_ops};
use crate::map::View;
use crate::pg::meta_object;
use maps::pool::parent_seed;
use seastore::TxnOp;
use std::collections::{BTreeMap, VecDeque};
use types::PgId;

/// The PG that has the objects of `id` by this map: itself, unless it is merged into another.
pub(super) fn target_of(view: &View, id: PgId) -> PgId {
    let pool = view.map.pools.get(&id.pool);
    pool.map_or(id, |pool| PgId { seed: parent_seed(id.seed, pool.pg_num), ..id })
}

impl Shard {
    /// Merges what this map has merged, before any PG hears of it. Returns the targets.
    pub(super) fn merge_all(&mut self, turn: &mut Turn<'_>) -> Vec<PgId> {
        let view = turn.view;
        let mut groups: BTreeMap<PgId, Vec<PgId>> = BTreeMap::new();
        for (id, slot) in &self.pgs {
            let pool = view.map.pools.get(&id.pool);
            if pool.is_some_and(|pool| slot.pg.has_to_merge(view.map.epoch, pool.pg_num)) {
                groups.entry(target_of(view, *id)).or_default().push(*id);
            }
        }
        for (target, copies) in &groups {
            copies.iter().for_each(|id| self.on_interval(*id, turn.out));
            if self.unloaded.keys().any(|id| target_of(view, *id) == *target) {
                for id in copies {
                    self.unmerged.extend(self.pgs.remove(id));
                    self.unloaded.insert(*id, VecDeque::new());
                }
            } else {
                let sources = copies.iter().filter(|id| *id != target);
                let sources = sources.filter_map(|id| self.pgs.remove(id)).collect();
                self.merge(turn, *target, sources);
            }
        }
        groups.into_keys().collect()
    }

    fn merge(&mut self, turn: &mut Turn<'_>, id: PgId, sources: Vec<PgSlot>) {
        let (epoch, pool) = (turn.view.map.epoch, &turn.view.map.pools[&id.pool]);
        let empty = || PgSlot::new(sources[0].pg.empty_target(id), turn.now.wall);
        let slot = self.pgs.entry(id).or_insert_with(empty);
        let (mut ops, mut record) = (Vec::new(), slot.record);
        for source in &sources {
            let pg = source.pg.id();
            ops.extend([
                TxnOp::Remove { o: meta_object(pg).into() },
                TxnOp::RemoveCollection { pg },
            ]);
            record = record.merged(&source.record);
            self.watches.split(pg, id, |_| true);
        }
        // After a start old maps are gone through again: these sources were made by one of them, and are empty.
        if epoch < slot.pg.since() {
            return self.submit(ops.into(), Then::Nothing);
        }
        let meta = slot.pg.merge(sources.into_iter().map(|slot| slot.pg).collect(), epoch, pool);
        add_meta_ops(&slot.meta, meta, &mut ops);
        ops.push(TxnOp::CreateCollection { pg: id, bits: pool.split_bits(id.seed) as u8 });
        self.submit(ops.into(), Then::Nothing);
        self.set_record(id, record);
        turn.out.push(Out::StateChanged);
    }

    /// Whether another PG here has the objects of `id`: it was merged in a later map than the one at hand.
    pub(super) fn is_merged_here(&self, id: PgId) -> bool {
        let ancestors = (0..u32::BITS).map(|bits| id.seed & ((1 << bits) - 1));
        ancestors.take_while(|seed| *seed < id.seed).any(|seed| {
            let slot = self.pgs.get(&PgId { seed, ..id });
            slot.is_some_and(|slot| parent_seed(id.seed, slot.pg.mapping().pg_num) == seed)
        })
    }
}
