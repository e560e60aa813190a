//! What was stored: the map of this OSD, and its PGs. A PG that cannot be read now is loaded later.

use super::bench::bench_object;
use super::merge::target_of;
use super::resume::{Task, Work};
use super::{Out, PgSlot, Shard, Turn};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::pg;
use crate::pg::{Pg, meta_object};
use crate::scrub::{RECORD_KEY, Record};
use bytes::Bytes;
use seastore::{Miss, MountReport, TxnOp};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use types::enc::Decode;
use types::time::Now;
use types::{DecodeError, PgId};

/// What the store has of a PG.
enum Loaded {
    /// With what it remembers of its scrubs.
    Whole(Box<Pg>, Option<Bytes>),
    Damaged(DecodeError),
    Nothing,
}

/// A PG on its way into memory.
#[derive(Debug)]
pub(super) struct Loading {
    pub(super) pg: PgId,
    /// Log entries in order, and the key of the last one.
    entries: Vec<Bytes>,
    last: Option<Bytes>,
}

impl Shard {
    /// Loads the stored map and every PG of the mounted store; [`Out::Mounted`] follows.
    pub(super) fn load(&mut self, now: Now, report: MountReport, out: &mut Vec<Out>) {
        self.unloaded = self.store.collections().map(|(pg, _)| (pg, VecDeque::new())).collect();
        self.loading = Some((report, self.unloaded.len() + 1));
        self.load_map(out);
        let all: Vec<PgId> = self.unloaded.keys().copied().collect();
        for pg in all {
            let loading = Loading { pg, entries: Vec::new(), last: None };
            self.load_pg(now, None, loading, false, out);
        }
    }

    /// One thing less to load before this shard counts as mounted.
    pub(super) fn on_loaded(&mut self, out: &mut Vec<Out>) {
        let Some((report, left)) = &mut self.loading else { return };
        *left -= 1;
        if *left == 0 {
            out.push(Out::Mounted(*report));
            self.loading = None;
            self.mounted = true;
        }
    }

    pub(super) fn load_map(&mut self, out: &mut Vec<Out>) {
        match self.store.exists(&bench_object()) {
            Ok(true) => self.submit_raw(vec![TxnOp::Remove { o: Rc::new(bench_object()) }].into()),
            Ok(false) => {}
            Err(miss) => return self.wait_task(&miss, Work::LoadMap.into(), out),
        }
        // The first shard of all keeps what belongs to the OSD.
        if self.index == 0 {
            match self.store.omap_get(&crate::boot::osd_object(), crate::boot::MAP_KEY) {
                Ok(map) => self.stored_map = map.map(Bytes::copy_from_slice),
                Err(miss) => return self.wait_task(&miss, Work::LoadMap.into(), out),
            }
        }
        self.on_loaded(out);
    }

    /// The map that was stored last, once; empty if it cannot be read.
    pub fn take_stored_map(&mut self) -> Option<Bytes> {
        self.stored_map.take()
    }

    pub(super) fn load_pg(
        &mut self,
        now: Now,
        view: Option<&View>,
        mut loading: Loading,
        said: bool,
        out: &mut Vec<Out>,
    ) {
        let id = loading.pg;
        match self.try_load(&mut loading) {
            Err(miss) => {
                let task = Task { work: Work::LoadPg(loading), said };
                self.wait_task(&miss, task, out);
            }
            Ok(Loaded::Whole(pg, record)) => {
                let late = self.mounted;
                let waiting = self.unloaded.remove(&id).unwrap_or_default();
                self.pgs.insert(id, PgSlot::new(*pg, now.wall));
                // One that was never scrubbed becomes due from now on.
                match record.and_then(|record| Record::from_slice(&record).ok()) {
                    Some(record) => self.note_record(id, record),
                    None => self.set_record(id, Record::new(now.wall)),
                }
                self.on_loaded(out);
                if let Some(view) = view.filter(|_| late) {
                    self.catch_up(&mut Turn { now, view, out }, id, waiting);
                }
            }
            Ok(Loaded::Damaged(e)) => {
                out.push(Out::Alarm(format!("pg {id}: its log cannot be read: {e}")));
                self.on_absent(now, view, id, out);
            }
            Ok(Loaded::Nothing) => self.on_absent(now, view, id, out),
        }
    }

    /// What was read before a miss is kept in `loading`.
    fn try_load(&self, loading: &mut Loading) -> Result<Loaded, Miss> {
        let meta = meta_object(loading.pg);
        let after = loading.last.clone();
        let Loading { entries, last, .. } = loading;
        self.store.omap_scan(&meta, after.as_deref(), b"l", &mut |key, value| {
            entries.push(Bytes::copy_from_slice(value));
            *last = Some(Bytes::copy_from_slice(key));
            true
        })?;
        let Some(info) = self.store.omap_get(&meta, pg::INFO_KEY)? else {
            return Ok(Loaded::Nothing);
        };
        let mut dirty = Vec::new();
        let copy = Bytes::copy_from_slice;
        self.store.omap_scan(&meta, None, pg::DIRTY_PREFIX, &mut |key, value| {
            dirty.push((copy(key), copy(value)));
            true
        })?;
        let mut pg =
            match Pg::load(loading.pg, self.me, info, dirty.into_iter(), entries.iter().cloned()) {
                Ok(pg) => Box::new(pg),
                Err(e) => return Ok(Loaded::Damaged(e)),
            };
        pg.check_spares(|spare| self.store.exists(spare))?;
        pg.set_kept(self.store.omap_get(&meta, pg::KEPT_KEY)?.is_some());
        Ok(Loaded::Whole(pg, self.store.omap_get(&meta, RECORD_KEY)?.map(copy)))
    }

    /// The other members still have theirs; this copy counts as absent.
    pub(super) fn on_absent(
        &mut self,
        now: Now,
        view: Option<&View>,
        id: PgId,
        out: &mut Vec<Out>,
    ) {
        let late = self.mounted;
        let waiting = self.unloaded.remove(&id).unwrap_or_default();
        self.on_loaded(out);
        if let Some(view) = view.filter(|_| late) {
            self.catch_up(&mut Turn { now, view, out }, id, waiting);
        }
    }

    /// A PG is loaded, or found absent, after maps have come and gone. So are those that waited for it.
    fn catch_up(&mut self, turn: &mut Turn<'_>, id: PgId, mut waiting: VecDeque<Box<ClientOp>>) {
        let mut late = BTreeSet::from([id]);
        for slot in std::mem::take(&mut self.unmerged) {
            waiting.extend(self.unloaded.remove(&slot.pg.id()).unwrap_or_default());
            late.insert(slot.pg.id());
            self.pgs.insert(slot.pg.id(), slot);
        }
        late.extend(self.merge_all(turn));
        for id in late {
            self.map_input(turn, id, true);
            self.go_on_wiping(turn, id);
            let target = target_of(turn.view, id);
            if !self.pgs.contains_key(&target) && self.unloaded_holder(turn.view, target).is_none()
            {
                self.create_if_served(turn, target);
            }
            self.create_children_of(turn, id);
        }
        self.run_all(turn, waiting);
    }
}
