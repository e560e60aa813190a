//! Creates, splits, merges and removes the PGs of a shard.
//!
//! The PGs of a split or a merge lie side by side in one store shard, so one transaction changes them and no object moves.

use crate::context::{Context, Out, PgSlot, add_meta_ops};
use crate::inventory::clone_index::COMPLETE_KEY;
use crate::map::View;
use crate::pg::scrub_record::Record;
use crate::pg::{Child, Creation, MapView, Pg, meta_object};
use crate::request::Watchers;
use maps::pool::{child_seeds, parent_seed, split_bits};
use seastore::TxnOp;
use types::PgId;
use types::shard::shard_of;

/// The PG that has the objects of `id` by this map: itself, unless it is merged into another.
pub fn target_of(view: &View, id: PgId) -> PgId {
    let pool = view.map.pools.get(&id.pool);
    pool.map_or(id, |pool| PgId { seed: parent_seed(id.seed, pool.pg_num), ..id })
}

/// Whether this shard is where a copy of the PG belongs.
pub fn belongs_here(cx: &Context<'_>, id: PgId) -> bool {
    shard_of(cx.view.map.shard_root_of(id), cx.store.shards) == cx.store.index
}

/// Creates a PG that this OSD serves and has no copy of. No later map may come that would do so.
pub fn create_if_served(cx: &mut Context<'_>, id: PgId, creation: Creation) {
    if cx.view.mapping(id).is_some_and(|mapping| mapping.names(cx.me)) {
        create_pg(cx, id, creation);
    }
}

pub fn create_pg(cx: &mut Context<'_>, id: PgId, creation: Creation) {
    if is_merged_here(cx, id) {
        return;
    }
    if cx.store.lost.damages(cx.view, id) {
        return cx.store.lost.note_uncreated(id);
    }
    let mut fx = Vec::new();
    let Some(pg) = Pg::create(id, cx.me, cx.now.mono, cx.view, creation, &mut fx) else {
        return;
    };
    let bits = maps::pool::split_bits(id.seed, pg.mapping().pg_num) as u8;
    // Releases up to 0.5.0 may have left a log without a collection, which must not be loaded again.
    let has_leftovers = creation != Creation::InNewPool
        && cx.store.exists(&meta_object(id)) != Ok(false)
        && cx.store.collections().all(|(pg, _)| pg != id);
    cx.store.submit_all([TxnOp::CreateCollection { pg: id, bits }]);
    if has_leftovers {
        cx.store.submit_all([TxnOp::Remove { o: meta_object(id).into() }]);
    }
    cx.pgs.insert(id, PgSlot::new(pg, Record::new(cx.now.wall), cx.now.wall));
    cx.with_pg(id, |cx| cx.update(|_, effects| effects.extend(fx)));
    cx.out.push(Out::StateChanged);
}

/// Splits a PG if its pool has more PGs now. Returns the new ones.
pub fn split(cx: &mut Context<'_>, watchers: &mut Watchers, id: PgId) -> Vec<PgId> {
    let Some(pool) = cx.view.map.pools.get(&id.pool) else { return Vec::new() };
    let Some(slot) = cx.pgs.get_mut(&id) else { return Vec::new() };
    let pg_num = pool.pg_num;
    let before = slot.mapping().pg_num;
    if before < pg_num && child_seeds(id.seed, before, pg_num).next().is_some() {
        shrink_executed(slot, cx.store.device_usage().available, 1, cx.out);
    }
    let (children, meta) = slot.split(cx.view.map.epoch, pg_num);
    if children.is_empty() {
        return Vec::new();
    }
    let record = *slot.record();
    let mut ops = Vec::new();
    add_meta_ops(slot.meta(), meta, &mut ops);
    let collection = |pg: PgId| {
        let bits = split_bits(pg.seed, pg_num) as u8;
        TxnOp::CreateCollection { pg, bits }
    };
    ops.push(collection(id));
    let mut made = Vec::with_capacity(children.len());
    for Child { pg, meta } in children {
        let child = pg.id();
        if cx.pgs.contains_key(&child) {
            // An old copy of the parent was imported, and the child has newer writes.
            cx.out.push(Out::Alarm(format!("pg {id} is split late: {child} is here already")));
            continue;
        }
        let mut slot = PgSlot::new(pg, record, cx.now.wall);
        add_meta_ops(slot.meta(), meta, &mut ops);
        ops.push(slot.set_record(record));
        ops.push(collection(child));
        watchers.transfer(id, child, |hash| cx.view.map.pg_holds(child, hash));
        cx.pgs.insert(child, slot);
        made.push(child);
    }
    cx.store.submit_all(ops);
    cx.out.push(Out::StateChanged);
    made
}

/// Merges `sources` into the PG `id`.
pub fn merge(cx: &mut Context<'_>, watchers: &mut Watchers, id: PgId, mut sources: Vec<PgSlot>) {
    let (epoch, pool) = (cx.view.map.epoch, &cx.view.map.pools[&id.pool]);
    let empty = || PgSlot::new(sources[0].empty_target(id), Record::new(cx.now.wall), cx.now.wall);
    let slot = cx.pgs.entry(id).or_insert_with(empty);
    let (mut ops, mut record) = (Vec::new(), *slot.record());
    for source in &sources {
        let pg = source.id();
        ops.extend([TxnOp::Remove { o: meta_object(pg).into() }, TxnOp::RemoveCollection { pg }]);
        record = record.merged(source.record());
        watchers.transfer(pg, id, |_| true);
    }
    // After a start, old maps are applied again. One of them has created these sources, which are empty.
    if epoch < slot.since() {
        return cx.store.submit_all(ops);
    }
    for half in sources.iter_mut().chain([&mut *slot]) {
        shrink_executed(half, cx.store.device_usage().available, 2, cx.out);
    }
    let meta = slot.merge(sources.into_iter().map(PgSlot::into_pg).collect(), epoch, pool);
    add_meta_ops(slot.meta(), meta, &mut ops);
    // The clone indexes of the sources go with their meta objects.
    slot.inventory.on_merged();
    ops.push(TxnOp::OmapRemove { o: slot.meta().clone(), keys: vec![COMPLETE_KEY.into()] });
    ops.push(TxnOp::CreateCollection { pg: id, bits: pool.split_bits(id.seed) as u8 });
    cx.store.submit_all(ops);
    cx.store.submit_all([slot.set_record(record)]);
    cx.out.push(Out::StateChanged);
}

/// Makes the executed requests of a PG fit in the transaction of its split or merge, which has those of `pgs` PGs.
fn shrink_executed(pg: &mut Pg, available_bytes: u64, pgs: usize, out: &mut Vec<Out>) {
    if pg.local.executed.shrink_for(available_bytes, pgs) {
        let id = pg.id();
        out.push(Out::Alarm(format!(
            "pg {id} forgets old writes or their outputs, because it has no room to store them again"
        )));
    }
}

/// Whether another PG here has the objects of `id`: it was merged in a later map than the one at hand.
fn is_merged_here(cx: &Context<'_>, id: PgId) -> bool {
    let ancestors = (0..u32::BITS).map(|bits| id.seed & ((1 << bits) - 1));
    ancestors.take_while(|seed| *seed < id.seed).any(|seed| {
        let slot = cx.pgs.get(&PgId { seed, ..id });
        slot.is_some_and(|slot| parent_seed(id.seed, slot.mapping().pg_num) == seed)
    })
}

/// Removes a PG whose objects are gone.
pub fn remove(cx: &mut Context<'_>, id: PgId) {
    let Some(slot) = cx.pgs.remove(&id) else { return };
    let ops = vec![TxnOp::Remove { o: slot.meta().clone() }, TxnOp::RemoveCollection { pg: id }];
    cx.store.submit_all(ops);
    cx.out.push(Out::StateChanged);
    // A map that came while the copy was wiped may place the PG here again.
    create_if_served(cx, id, Creation::InOldPool);
}
