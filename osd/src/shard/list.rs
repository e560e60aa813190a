//! Objects of a PG one after the other: for clients, for the PG itself or another member, and to remove them.

use super::background::{OBJECT_BYTES, Step};
use super::read::Goal;
use super::resume::{Task, Work};
use super::space::ROOM_CAP;
use super::tell::Said;
use super::write::bytes_of;
use super::{Out, Shard, Then, Turn};
use crate::client_op::ClientOp;
use crate::map::View;
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::pgls;
use crate::pg::Input as PgInput;
use crate::scheduler::Class;
use crate::scrub::tell;
use bytes::Bytes;
use maps::pool::reversed_hash_range;
use messenger::message::Data;
use messenger::messages::op::OpCode;
use messenger::messages::osd_op::Outcome;
use messenger::messages::peer::Body;
use seastore::{Miss, Store, TxnOp};
use types::{Decode, HObject, OsdId, PgId, PoolId};

/// Objects removed in one transaction.
pub(super) const WIPE_STEP: usize = 64;

/// All objects of a PG: its meta object, and where the next PG begins.
fn range_of(id: PgId, pg_num: u32) -> (HObject, HObject) {
    let (_, last) = reversed_hash_range(id.seed, pg_num);
    let end = match last.checked_add(1) {
        Some(next) => HObject::lower_bound(id.pool, next.reverse_bits()),
        None => HObject::lower_bound(PoolId(id.pool.0 + 1), 0),
    };
    (HObject::lower_bound(id.pool, id.seed), end)
}

pub(super) fn pg_range(view: &View, id: PgId) -> Option<(HObject, HObject)> {
    let pool = view.map.pools.get(&id.pool)?;
    Some(range_of(id, pool.pg_num))
}

struct StoreLister<'a> {
    store: &'a Store,
    start: HObject,
    end: HObject,
    has_snapshots: bool,
}

impl pgls::Lister for StoreLister<'_> {
    fn scan(&self, from: &HObject, visit: &mut dyn FnMut(&HObject) -> bool) -> Result<(), Miss> {
        const PAGE: usize = 256;
        let mut from = from.max(&self.start).clone();
        let mut again = false;
        loop {
            let found = self.store.list(&from, &self.end, PAGE)?;
            let full = found.len() == PAGE;
            for o in &found {
                if (again && **o == from) || o.name.is_empty() {
                    continue;
                }
                if !visit(o) {
                    return Ok(());
                }
            }
            match found.last() {
                Some(last) if full => from = (**last).clone(),
                _ => return Ok(()),
            }
            again = true;
        }
    }
    fn xattr(&self, object: &HObject, stored_name: &[u8]) -> Result<Option<Bytes>, Miss> {
        Ok(self.store.xattr(object, stored_name)?.map(Bytes::copy_from_slice))
    }
    fn is_whiteout(&self, object: &HObject) -> Result<bool, Miss> {
        if !self.has_snapshots {
            return Ok(false);
        }
        let info = self.store.xattr(object, INFO_XATTR)?;
        let info = info.and_then(|bytes| ObjectInfo::from_slice(bytes).ok());
        Ok(info.is_some_and(|info| info.is_whiteout))
    }
    fn end(&self) -> HObject {
        if self.end.pool == self.start.pool { self.end.clone() } else { HObject::max() }
    }
}

impl Shard {
    pub(super) fn run_listing(&mut self, turn: &mut Turn<'_>, op: Box<ClientOp>) {
        let Some((start, end)) = pg_range(turn.view, op.pg) else {
            turn.out.push(Out::Dropped { origin: op.origin });
            return;
        };
        let pool = turn.view.map.pools.get(&op.pg.pool);
        let has_snapshots = pool.is_some_and(|pool| pool.snap_seq > 0);
        let lister = StoreLister { store: &self.store, start, end, has_snapshots };
        let (mut result, mut outcomes) = (0, Vec::with_capacity(op.request.ops.len()));
        for o in &op.request.ops {
            if o.code == OpCode::SCRUBLS {
                let Some(slot) = self.pgs.get(&op.pg) else { return };
                let found = slot.findings.as_ref();
                let told = tell::execute(o, found, slot.pg.since(), self.me);
                if result >= 0 {
                    result = told.rval;
                }
                let output = Data::from(bytes_of(told.output));
                outcomes.push(Outcome { result: told.rval, output });
                continue;
            }
            let outcome = match pgls::execute(o, &op.nspace, &lister, &self.limits) {
                Ok(outcome) => outcome,
                Err(miss) => return self.wait_job(op, &miss, Goal::List, turn.out),
            };
            if result >= 0 {
                result = outcome.rval;
            }
            let output = Data::from(bytes_of(outcome.output));
            outcomes.push(Outcome { result: outcome.rval, output });
        }
        let said = Said { result, executed: true, ..Said::default() };
        self.answer_ops(turn, op, said, outcomes);
    }

    /// Lists the next objects of a PG after `after`: for itself, or for the member `to`. Where it
    /// cannot, it is asked for again.
    pub(super) fn list(
        &mut self,
        turn: &mut Turn<'_>,
        id: PgId,
        after: HObject,
        to: Option<OsdId>,
    ) {
        if !self.delayed.is_empty() {
            // What is delayed is not in the store yet: the list would be without it.
            return;
        }
        match (self.list_after(turn.view, id, &after), to) {
            (Ok((objects, done)), Some(to)) => {
                self.send(turn, id, to, Body::Listed { after, objects, done })
            }
            (Ok((objects, done)), None) => {
                self.pg_input(turn, id, PgInput::Listed { after, objects, done })
            }
            (Err(miss), to) => {
                let Some(since) = self.pgs.get(&id).map(|s| s.pg.since()) else { return };
                self.wait_task(&miss, Work::List { pg: id, since, after, to }.into(), turn.out);
            }
        }
    }

    /// The next objects of a PG after `after`; whether these are the last.
    fn list_after(
        &self,
        view: &View,
        id: PgId,
        after: &HObject,
    ) -> Result<(Vec<HObject>, bool), Miss> {
        const PAGE: usize = 64;
        let Some((_, end)) = pg_range(view, id) else { return Ok((Vec::new(), true)) };
        let found = self.store.list(after, &end, PAGE + 1)?;
        let done = found.len() <= PAGE;
        let objects = found.iter().filter(|o| ***o > *after && !o.name.is_empty());
        Ok((objects.map(|o| (**o).clone()).collect(), done))
    }

    /// Some objects are removed. The next ones go at once if the PG waits for that, or if room is short.
    pub(super) fn on_wipe_step(&mut self, turn: &mut Turn<'_>, id: PgId) {
        let Some(pg) = self.pgs.get(&id).map(|slot| &slot.pg) else { return };
        let has_left = pg.is_deleting() || !pg.mapping().names(self.me);
        if has_left && self.space().room() >= ROOM_CAP && self.space().state() == 0 {
            self.schedule(turn, Class::Removal, WIPE_STEP as u64 * OBJECT_BYTES, Step::Wipe(id));
        } else {
            self.wipe_step(turn, id, false);
        }
    }

    pub(super) fn wipe_step(&mut self, turn: &mut Turn<'_>, id: PgId, said: bool) {
        let Some(slot) = self.pgs.get_mut(&id).filter(|slot| slot.pg.is_wiping()) else { return };
        slot.forget_count();
        let (start, end) = range_of(id, slot.pg.mapping().pg_num);
        let found = match self.store.list(&start, &end, WIPE_STEP + 1) {
            Ok(found) => found,
            Err(miss) => {
                let task = Task { work: Work::Wipe(id), said };
                return self.wait_task(&miss, task, turn.out);
            }
        };
        let ops: Vec<TxnOp> =
            found.into_iter().filter(|o| !o.name.is_empty()).map(|o| TxnOp::Remove { o }).collect();
        // What is delayed may be an object of this PG: it is looked for once more after that.
        if ops.is_empty() && self.delayed.is_empty() {
            self.pg_input(turn, id, PgInput::Wiped);
        } else {
            self.submit(ops.into(), Then::Wiped(id));
        }
    }
}
