//! New maps for the PGs of a shard, which are split when their pool has more PGs than before
//! ([`crate::pg::Child`]).
//!
//! The new PGs stay in this shard: so the store has nothing to move, and one transaction makes them and changes their
//! parent.

use super::merge::target_of;
use super::{Out, PgSlot, Shard, Then, Turn, add_meta_ops};
use crate::map::View;
use crate::pg::{Child, Input as PgInput, MapView};
use crate::scrub::RECORD_KEY;
use bytes::Bytes;
use maps::pool::split_bits;
use seastore::{Transaction, TxnOp};
use types::{Encode, PgId};

impl Shard {
    /// A PG hears of a map, and so do those that it gives objects to.
    pub(super) fn map_input(&mut self, turn: &mut Turn<'_>, id: PgId, gap: bool) {
        let children = self.split(turn, id);
        self.pg_input(turn, id, PgInput::Map { gap });
        for child in children {
            self.pg_input(turn, child, PgInput::Map { gap });
            self.go_on_wiping(turn, child);
        }
    }

    pub(super) fn go_on_wiping(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(slot) = self.pgs.get(&id) else { return };
        let mut fx = Vec::new();
        slot.pg.go_on(&mut fx);
        self.perform(turn, id, &mut fx);
    }

    fn split(&mut self, turn: &mut Turn<'_>, id: PgId) -> Vec<PgId> {
        let Some(pool) = turn.view.map.pools.get(&id.pool) else { return Vec::new() };
        let Some(slot) = self.pgs.get_mut(&id) else { return Vec::new() };
        let pg_num = pool.pg_num;
        let (children, meta) = slot.pg.split(turn.view.map.epoch, pg_num);
        if children.is_empty() {
            return Vec::new();
        }
        let record = slot.record;
        let mut ops = Vec::new();
        add_meta_ops(&slot.meta, meta, &mut ops);
        let collection = |pg: PgId| {
            let bits = split_bits(pg.seed, pg_num) as u8;
            TxnOp::CreateCollection { pg, bits }
        };
        ops.push(collection(id));
        let mut made = Vec::with_capacity(children.len());
        for Child { pg, meta } in children {
            let child = pg.id();
            if self.pgs.contains_key(&child) {
                // An old copy of the parent was imported: this one has gone on since.
                turn.out
                    .push(Out::Alarm(format!("pg {id} is split late: {child} is here already")));
                continue;
            }
            let mut slot = PgSlot::new(pg, turn.now.wall);
            slot.record = record;
            add_meta_ops(&slot.meta, meta, &mut ops);
            let pairs = vec![(Bytes::from_static(RECORD_KEY), Bytes::from(record.to_vec()))];
            ops.push(TxnOp::OmapSet { o: slot.meta.clone(), pairs });
            ops.push(collection(child));
            self.watches.split(id, child, |hash| turn.view.map.pg_holds(child, hash));
            self.pgs.insert(child, slot);
            made.push(child);
        }
        self.submit(Transaction::from(ops), Then::Nothing);
        turn.out.push(Out::StateChanged);
        made
    }

    /// The PG that has this one's objects in the store and is not loaded: what it knows of them is not known yet.
    pub(super) fn unloaded_holder(&self, view: &View, id: PgId) -> Option<PgId> {
        if self.unloaded.is_empty() || self.unloaded.contains_key(&id) {
            return self.unloaded.contains_key(&id).then_some(id);
        }
        let holds = |(pg, bits): &(PgId, u8)| {
            let mask = (1u64 << bits) as u32 - 1;
            let is_parent = pg.pool == id.pool && pg.seed & mask == id.seed & mask;
            (is_parent || target_of(view, *pg) == id) && self.unloaded.contains_key(pg)
        };
        self.store.collections().find(holds).map(|(pg, _)| pg)
    }

    /// Makes PGs that are to be here and had to wait for `parent`: it may have had their objects.
    pub(super) fn create_children_of(&mut self, turn: &mut Turn<'_>, parent: PgId) {
        let all = turn.view.map.pgs_of_pool(parent.pool);
        let waited = |pg: &PgId| {
            let is_later = pg.seed > parent.seed && !self.pgs.contains_key(pg);
            let is_ours = || turn.view.mapping(*pg).is_some_and(|mapping| mapping.names(self.me));
            is_later && self.is_home_of(turn.view, *pg) && is_ours()
        };
        let waited: Vec<PgId> = all.filter(waited).collect();
        for pg in waited {
            if self.unloaded_holder(turn.view, pg).is_none() {
                self.create_pg(turn, pg, false);
            }
        }
    }
}
