//! Loads what the store has: the OSD's last map, and its PGs. A PG that cannot be read now is loaded later.

use super::bench::bench_object;
use super::reshape::target_of;
use crate::context::{Context, Hints, Loading, Out, PgSlot, Shared, Task, Work};
use crate::inventory::clone_index::COMPLETE_KEY;
use crate::pg::doubt::{self, DOUBT_KEY, Lack};
use crate::pg::executed::{EXECUTED_PREFIX, Executed};
use crate::pg::scrub_record::{RECORD_KEY, Record};
use crate::pg::{self, Creation, Pg, meta_object};
use bytes::Bytes;
use seastore::{Miss, MountReport, TxnOp};
use std::collections::BTreeSet;

use types::enc::Decode;
use types::time::Now;
use types::{DecodeError, HObject, PgId, PoolId, SnapId};

/// The key of the stored map in the omap of [`osd_object`].
pub(crate) const MAP_KEY: &[u8] = b"osdmap";

/// Holds what belongs to the OSD and not to a PG; in the first shard.
pub(crate) fn osd_object() -> HObject {
    HObject { pool: PoolId(-1), name: "osd".into(), snap: SnapId(0), ..HObject::min() }
}

/// What the store has of a PG.
enum Loaded {
    Copy {
        pg: Box<Pg>,
        /// Why it has only its info.
        log_error: Option<DecodeError>,
        /// Its encoded scrub record.
        record: Option<Bytes>,
        is_indexed: bool,
    },
    /// Objects without a usable info.
    Remains,
    Nothing,
}

#[derive(Debug, Default)]
pub struct Loader {
    mounted: bool,
    /// The store's mount report, unless this is a reload, and how many things are still to be loaded.
    loading: Option<(Option<MountReport>, usize)>,
    /// PGs that the store has and that are not loaded. No other OSD hears what they hold.
    unloaded: BTreeSet<PgId>,
    /// PGs that count as not loaded, because one that they are to be merged with is not.
    unmerged: Vec<PgSlot>,
    /// PGs of which the store had objects and no usable info.
    remains: BTreeSet<PgId>,
    /// The transactions before this token store the doubts that follow from a cut journal.
    doubts_before: u64,
    stored_map: Option<Bytes>,
}

impl Loader {
    /// Loads the stored map and every PG of the mounted store; [`Out::Mounted`] follows.
    pub fn start(
        &mut self,
        shared: &mut Shared,
        now: Now,
        report: MountReport,
        out: &mut Vec<Out>,
    ) {
        self.begin(shared, Some(report));
        self.load_map(shared, out);
        self.load_all(shared, now, out);
    }

    /// Forgets all PGs, loaded or not.
    pub fn unload(&mut self) {
        *self = Self::default();
    }

    /// Loads every PG again after [`Self::unload`].
    pub fn reload(&mut self, shared: &mut Shared, now: Now, out: &mut Vec<Out>) {
        self.begin(shared, None);
        self.load_all(shared, now, out);
        self.on_loaded(out);
    }

    fn begin(&mut self, shared: &Shared, report: Option<MountReport>) {
        self.unloaded = shared.store.collections().map(|(pg, _)| pg).collect();
        self.loading = Some((report, self.unloaded.len() + 1));
    }

    fn load_all(&mut self, shared: &mut Shared, now: Now, out: &mut Vec<Out>) {
        let all: Vec<PgId> = self.unloaded.iter().copied().collect();
        for pg in all {
            let loading = Loading {
                pg,
                entries: Vec::new(),
                last: None,
                dirty: Vec::new(),
                executed: Vec::new(),
            };
            self.load_pg(shared, now, loading, false, out);
        }
    }

    /// One thing less to load before this shard counts as mounted.
    pub fn on_loaded(&mut self, out: &mut Vec<Out>) {
        let Some((report, left)) = &mut self.loading else { return };
        *left -= 1;
        if *left == 0 {
            out.extend(report.map(Out::Mounted));
            self.loading = None;
            self.mounted = true;
        }
    }

    pub fn load_map(&mut self, shared: &mut Shared, out: &mut Vec<Out>) {
        match self.try_load_map(shared) {
            Ok(()) => self.on_loaded(out),
            Err(miss) => shared.store.wait_task(&miss, Work::LoadMap.into(), out),
        }
    }

    fn try_load_map(&mut self, shared: &mut Shared) -> Result<(), Miss> {
        let (has_bench_object, hints) = self.read_own_objects(shared)?;
        if has_bench_object {
            shared.store.submit_all([TxnOp::Remove { o: bench_object().into() }]);
        }
        shared.hints = hints;
        Ok(())
    }

    /// Reads the stored map. Returns whether a benchmark has left its object, and the hints.
    fn read_own_objects(&mut self, shared: &Shared) -> Result<(bool, Hints), Miss> {
        // The first shard of all keeps what belongs to the OSD.
        if shared.store.index == 0 && self.stored_map.is_none() {
            self.stored_map =
                shared.store.omap_get(&osd_object(), MAP_KEY)?.map(Bytes::copy_from_slice);
        }
        Ok((shared.store.exists(&bench_object())?, Hints::load(&shared.store)?))
    }

    /// The map that was stored last, once; empty if it cannot be read.
    pub fn take_stored_map(&mut self) -> Option<Bytes> {
        self.stored_map.take()
    }

    /// Continues to load a PG. Returns it if it was loaded, or found absent, after the shard had begun to serve.
    pub fn load_pg(
        &mut self,
        shared: &mut Shared,
        now: Now,
        mut loading: Loading,
        is_logged: bool,
        out: &mut Vec<Out>,
    ) -> Option<PgId> {
        let id = loading.pg;
        if shared.store.lost.is_parked(id) {
            self.on_pg_unreadable(shared, loading, out);
            return None;
        }

        match try_load(shared, &mut loading) {
            Err(miss) => {
                shared.store.wait_task(&miss, Task { work: Work::LoadPg(loading), is_logged }, out);
                return None;
            }
            Ok(Loaded::Copy { mut pg, log_error, record, is_indexed }) => {
                self.raise_doubts(shared, &mut pg, log_error, out);
                let stored = record.map(|record| {
                    Record::from_slice(&record).unwrap_or_else(|error| {
                        out.push(Out::Alarm(format!(
                            "pg {id}: its scrub record cannot be decoded: {error}"
                        )));
                        // It may have had errors. This one makes a deep scrub due, unless a replica has a better one.
                        Record::default()
                    })
                });
                // A PG that was never scrubbed becomes due from now on.
                let record = stored.unwrap_or(Record::new(now.wall));
                let mut slot = PgSlot::new(*pg, record, now.wall);
                slot.inventory.is_indexed = is_indexed;
                if stored.is_none() {
                    shared.store.submit_all([slot.set_record(record)]);
                }
                shared.pgs.insert(id, slot);
            }
            Ok(Loaded::Remains) => {
                out.push(Out::Alarm(format!("pg {id}: its info is lost or cannot be decoded")));
                self.remains.insert(id);
            }
            Ok(Loaded::Nothing) => {}
        }
        shared.store.lost.note_loaded(id);
        self.finish(id, out)
    }

    /// Stores what a copy that has just been loaded may have lost.
    fn raise_doubts(
        &mut self,
        shared: &mut Shared,
        pg: &mut Pg,
        log_error: Option<DecodeError>,
        out: &mut Vec<Out>,
    ) {
        let id = pg.id();
        let lack = match log_error {
            Some(error) => {
                out.push(Out::Alarm(format!("pg {id}: its log cannot be read: {error}")));
                Lack::Objects
            }
            None if shared.store.is_cut() => Lack::LastWrites,
            None => return,
        };

        shared.store.submit_for(id, [pg.local.raise_doubt(lack).into_op(meta_object(id).into())]);
        self.doubts_before = shared.store.take_token();
    }

    /// Lets the store forget a cut of its journal, once every copy has stored its doubt.
    pub fn on_tick(&self, shared: &mut Shared) {
        let has_all = self.mounted && self.unloaded.is_empty();
        if has_all && shared.store.is_cut() && shared.store.is_durable_before(self.doubts_before) {
            shared.store.inner_mut().forget_cut();
        }
    }

    /// How a copy of a PG in an existing pool is created.
    pub fn creation_of(&self, cx: &Context<'_>, id: PgId) -> Creation {
        // The removal of a copy takes its collection, and those objects with it.
        match self.remains.contains(&id) && cx.store.collections().any(|(pg, _)| pg == id) {
            true => Creation::OverRemains,
            false => Creation::InOldPool,
        }
    }

    /// The PG is loaded, or this copy counts as absent.
    fn finish(&mut self, pg: PgId, out: &mut Vec<Out>) -> Option<PgId> {
        let is_late = self.mounted;
        self.unloaded.remove(&pg);
        self.on_loaded(out);
        is_late.then_some(pg)
    }

    /// The device cannot read a PG's log. The error may pass, so the copy never counts as absent, and is tried at each tick.
    pub fn on_pg_unreadable(&mut self, shared: &mut Shared, loading: Loading, out: &mut Vec<Out>) {
        let collection = shared.store.collections().find(|(pg, _)| *pg == loading.pg);
        if let Some((pg, bits)) = collection {
            shared.store.lost.note_load_failure(pg, bits.into());
        }
        shared.store.retry_later(Task { work: Work::LoadPg(loading), is_logged: true });
        self.on_loaded(out);
    }

    pub fn on_map_unreadable(&mut self, out: &mut Vec<Out>) {
        // The map may have been read, and only the hints not.
        self.stored_map.get_or_insert_default();
        self.on_loaded(out);
    }

    /// Whether everything that was stored is loaded, as far as it can be read.
    pub fn is_mounted(&self) -> bool {
        self.mounted
    }

    #[cfg(test)]
    pub fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    pub fn unloaded(&self) -> impl Iterator<Item = PgId> {
        self.unloaded.iter().copied()
    }

    /// The PG that has this one's objects in the store and is not loaded: what it knows of them is not known yet.
    pub fn holder_of(&self, cx: &Context<'_>, id: PgId) -> Option<PgId> {
        if self.unloaded.is_empty() || self.unloaded.contains(&id) {
            return self.unloaded.contains(&id).then_some(id);
        }
        let holds = |(pg, bits): &(PgId, u8)| {
            let mask = (1u64 << bits) as u32 - 1;
            let is_parent = pg.pool == id.pool && pg.seed & mask == id.seed & mask;
            (is_parent || target_of(cx.view, *pg) == id) && self.unloaded.contains(pg)
        };
        cx.store.collections().find(holds).map(|(pg, _)| pg)
    }

    /// Treats a loaded PG as not loaded, until the PG that it is to be merged with is.
    pub fn set_aside(&mut self, slot: PgSlot) {
        self.unloaded.insert(slot.id());
        self.unmerged.push(slot);
    }

    /// Returns the PGs that were set aside.
    pub fn take_set_aside(&mut self) -> Vec<PgSlot> {
        let slots = std::mem::take(&mut self.unmerged);
        for slot in &slots {
            self.unloaded.remove(&slot.id());
        }
        slots
    }
}

/// What was read before a miss is kept in `loading`.
fn try_load(shared: &Shared, loading: &mut Loading) -> Result<Loaded, Miss> {
    let meta = meta_object(loading.pg);
    let after = loading.last.clone();
    let Loading { entries, last, dirty, executed, .. } = loading;
    shared.store.omap_scan(&meta, after.as_deref(), b"l", &mut |key, value| {
        entries.push(Bytes::copy_from_slice(value));
        *last = Some(Bytes::copy_from_slice(key));
        true
    })?;
    let doubt = shared.store.omap_get(&meta, DOUBT_KEY)?.map(doubt::from_stored);
    let Some(info) = shared.store.omap_get(&meta, pg::INFO_KEY)? else {
        let is_partial = doubt.is_some_and(|doubt| doubt.lack == Lack::Objects);
        return Ok(if is_partial { Loaded::Remains } else { Loaded::Nothing });
    };
    let copy = Bytes::copy_from_slice;
    for (prefix, pairs) in [(pg::DIRTY_PREFIX, &mut *dirty), (EXECUTED_PREFIX, &mut *executed)] {
        let after = pairs.last().map(|(key, _)| key.clone());
        shared.store.omap_scan(&meta, after.as_deref(), prefix, &mut |key, value| {
            pairs.push((copy(key), copy(value)));
            true
        })?;
    }
    let (id, me) = (loading.pg, shared.me);
    let whole = Pg::load(id, me, info, dirty.iter().cloned(), entries.iter().cloned());
    let whole = whole.and_then(|mut pg| {
        pg.local.executed = Executed::load(executed)?;
        Ok(pg)
    });
    let (mut pg, log_error) = match whole {
        Ok(pg) => (pg, None),
        Err(error) => match Pg::load_without_log(id, me, info) {
            Ok(pg) => (pg, Some(error)),
            Err(_) => return Ok(Loaded::Remains),
        },
    };

    pg.local.check_spares(|spare| shared.store.exists(spare))?;
    pg.local.set_kept(shared.store.omap_get(&meta, pg::KEPT_KEY)?);
    doubt.into_iter().for_each(|doubt| pg.local.set_doubt(doubt));
    let is_indexed = shared.store.omap_get(&meta, COMPLETE_KEY)?.is_some();
    Ok(Loaded::Copy {
        pg: Box::new(pg),
        log_error,
        record: shared.store.omap_get(&meta, RECORD_KEY)?.map(copy),
        is_indexed,
    })
}
