//! An object that the device does not give back as it was written: another member has it.
//!
//! The operation that found it waits behind all writes before it, holds the object, and runs again when the
//! other member's copy is here. Metadata that cannot be read belong to many objects: see `recovery/rebuild.rs`.
//!
//! Both copies are of the same version, and so the other one's data are written over what is here: nothing that can be
//! read is given up, and two damaged copies make a whole one.

use super::Repairs;
use crate::client_op::{ClientOp, Damage, Origin};
use crate::context::{Action, Context, Out, Status};
use crate::ops::errno;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{HObject, Instant, OsdId, PgId};

/// Silence after which the next member is asked.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Pull {
    op: Box<ClientOp>,
    /// Who is sending it, and how many were asked before.
    from: OsdId,
    asked: usize,
    heard_at: Instant,
    /// The one who is sending it cannot read all of it.
    lost: bool,
    /// Some of it has come from one who could not.
    patched: bool,
}

/// What the receiver of a chunk has to know about repairs of its object.
#[derive(Debug, Clone, Copy)]
pub struct RepairState {
    /// The replica from which the object is being pulled.
    pub source: Option<OsdId>,
    /// A scrub has compared all copies, so the one that arrives replaces the local one.
    pub is_verified: bool,
    is_planned: bool,
}

impl RepairState {
    pub fn is_active(&self) -> bool {
        self.source.is_some() || self.is_planned
    }
}

/// The objects that a primary is pulling from other replicas. Each is held by the request that needs it.
#[derive(Debug, Default)]
pub struct Pulls {
    pulls: BTreeMap<(PgId, HObject), Pull>,
}

impl Pulls {
    /// `op` is the only one that runs on its object, whose writes are durable on every member.
    pub fn start(&mut self, cx: &mut Context<'_>, repairs: &Repairs, op: Box<ClientOp>) {
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return };
        slot.queues.hold(op.hash);
        let key = (op.pg, op.request.object.clone());
        let (from, heard_at) = (cx.me, cx.now.mono);
        let pull = Pull { op, from, asked: 0, heard_at, lost: false, patched: false };
        self.pulls.insert(key.clone(), pull);
        self.ask_next(cx, repairs, key);
    }

    fn ask_next(&mut self, cx: &mut Context<'_>, repairs: &Repairs, key: (PgId, HObject)) {
        let (id, object) = &key;
        let Some(pull) = self.pulls.get_mut(&key) else { return };
        cx.defer(Action::CancelReceive(*id, Box::new(object.clone())));
        let Some(slot) = cx.pgs.get_mut(id) else { return };
        let mut fx = Vec::new();

        // Each of them twice: a request or its answer may get lost.
        let sources = repairs.sources(&key);
        let others: Vec<OsdId> = match sources {
            // A client may fail to read the copy here after the scrub has found it right.
            Some((right, _)) => right.iter().copied().filter(|osd| *osd != cx.me).collect(),
            None => slot.pg.others().collect(),
        };
        let is_replaced =
            sources.is_some_and(|(_, is_verified)| is_verified) || slot.replaced.contains(object);
        match others.iter().chain(&others).nth(pull.asked).copied() {
            Some(from) => {
                (pull.from, pull.heard_at) = (from, cx.now.mono);
                pull.lost = false;
                pull.asked += 1;
                match is_replaced {
                    true => slot.pg.local.repair(object, from, &mut fx),
                    false => slot.pg.local.pull(object, from, &mut fx),
                }
                cx.perform(*id, &mut fx);
            }
            None => {
                if !slot.replaced.contains(object) {
                    slot.pg.local.on_repaired(object, &mut fx);
                }
                cx.perform(*id, &mut fx);
                let Some(Pull { mut op, patched, .. }) = self.pulls.remove(&key) else {
                    return;
                };
                if patched && op.damage != Damage::Wrong {
                    // What it needs may be there now.
                    op.damage = op.damage.repaired();
                    return cx.defer(Action::RunHeld(op));
                }
                cx.out.push(Out::Alarm(format!("pg {id}: no other replica has sent {object}")));
                if op.damage == Damage::Wrong {
                    return cx.defer(Action::RepairFailed(op));
                }
                let hash = op.hash;
                let status = Status { result: errno::EIO, executed: true, ..Status::default() };
                cx.reply(op, status);
                cx.release(*id, hash);
            }
        }
    }

    /// All of it has come: the operation runs again. If its sender lacks some, the next one may have that.
    fn finish(&mut self, cx: &mut Context<'_>, repairs: &Repairs, key: (PgId, HObject)) {
        if let Some(pull) = self.pulls.get_mut(&key).filter(|pull| pull.lost) {
            pull.patched = true;
            return self.ask_next(cx, repairs, key);
        }
        let Some(Pull { mut op, from, .. }) = self.pulls.remove(&key) else { return };
        let (id, object) = key;
        let mut fx = Vec::new();
        if let Some(slot) = cx.pgs.get_mut(&id) {
            slot.pg.local.on_repaired(&object, &mut fx);
        }
        cx.perform(id, &mut fx);
        cx.out.push(Out::Alarm(format!("pg {id}: {object} is replaced by the copy of osd.{from}")));
        op.damage = op.damage.repaired();
        cx.defer(Action::RunHeld(op));
    }

    /// Asks others where nothing has come for some time.
    pub fn on_tick(&mut self, cx: &mut Context<'_>, repairs: &Repairs) {
        let silent = self.pulls.iter().filter(|(_, r)| cx.now.mono >= r.heard_at + PATIENCE);
        for key in silent.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.ask_next(cx, repairs, key);
        }
    }

    /// A chunk of the object is durable. `is_last`: the object is complete.
    pub fn on_progress(
        &mut self,
        cx: &mut Context<'_>,
        repairs: &Repairs,
        key: (PgId, HObject),
        is_last: bool,
    ) {
        let Some(pull) = self.pulls.get_mut(&key) else { return };
        pull.heard_at = cx.now.mono;
        if is_last {
            self.finish(cx, repairs, key);
        }
    }

    /// The sender cannot read all of the object.
    pub fn on_incomplete(&mut self, key: &(PgId, HObject)) {
        if let Some(pull) = self.pulls.get_mut(key) {
            pull.lost = true;
        }
    }

    pub fn state(&self, repairs: &Repairs, pg: PgId, object: &HObject) -> RepairState {
        let key = (pg, object.clone());
        let verified = repairs.sources(&key).map(|(_, is_verified)| is_verified);
        let source = self.pulls.get(&key).map(|pull| pull.from);
        RepairState { source, is_verified: verified == Some(true), is_planned: verified.is_some() }
    }

    /// The clients' requests that wait for a pull.
    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.pulls.values().map(|pull| &*pull.op).filter(|op| op.damage != Damage::Wrong)
    }

    pub fn end_interval(&mut self, id: PgId, origins: &mut Vec<Origin>) {
        origins.extend(
            self.pulls.extract_if(.., |(pg, _), _| *pg == id).map(|(_, pull)| pull.op.origin),
        );
    }
}
