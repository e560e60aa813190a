//! Replaces the copies that a scrub has found to be wrong, one object at a time.
//!
//! Nothing else runs on the object meanwhile, and all its writes are durable first. The primary pulls its own copy from a
//! replica that has the right one, and then orders each other replica to pull from it.

use super::{Finding, Findings};
use crate::client_op::{ClientOp, Origin};
use crate::context::{
    Action, Context, Next, PgContext, Queue, RecoveryAction, ScrubAction, ScrubLevel,
};
use messenger::messages::peer::Body;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::{HObject, Instant, OsdId, PgId};

/// Silence after which a replica gets the order again, and how often.
const PATIENCE: Duration = Duration::from_secs(5);
const TIMES_MAX: u32 = 12;

/// An object of which some copies are wrong.
#[derive(Debug)]
struct Repair {
    /// All replicas have been compared. Otherwise `right` has those that may have the object.
    is_verified: bool,
    right: Vec<OsdId>,
    /// This OSD first, if it is one of them.
    wrong: Vec<OsdId>,
    /// Holds the object while another replica replaces its copy.
    op: Option<Box<ClientOp>>,
    silent_since: Instant,
    orders: u32,
    number: u32,
}

#[derive(Debug, Default)]
pub struct Repairs {
    queued: VecDeque<((PgId, HObject), Repair)>,
    /// The repairs that this primary is running.
    active: BTreeMap<(PgId, HObject), Repair>,
    /// On a replica, the objects that are being replaced, each with the number of the primary's order.
    here: BTreeMap<(PgId, HObject), u32>,
    /// The last order that was carried out. A repetition may arrive when clients already use the object again.
    done: BTreeMap<PgId, u32>,
    /// The number of this OSD's last order.
    last: u32,
}

impl Repair {
    fn new(is_verified: bool, right: Vec<OsdId>, wrong: Vec<OsdId>, now: Instant) -> Self {
        Self { is_verified, right, wrong, op: None, silent_since: now, orders: 0, number: 0 }
    }

    fn waits_for(&self, osd: OsdId) -> bool {
        self.op.is_some() && self.wrong.first() == Some(&osd)
    }
}

impl Repairs {
    /// Queues a repair for each finding that has a right copy. If the repair was `ordered`, an object that no replica
    /// can read completely is assembled here from their readable parts.
    pub fn plan(&mut self, cx: &mut PgContext<'_>, findings: &Findings, ordered: bool) {
        let (id, me, now) = (cx.pg.id(), cx.me, cx.now.mono);
        let of = |(object, finding): (&HObject, &Finding)| {
            let wrong = finding.shown.keys().filter(|osd| !finding.right.contains(osd));
            let mut wrong: Vec<OsdId> = wrong.copied().collect();
            wrong.sort_by_key(|osd| *osd != me);
            let repair = match finding.right.is_empty() {
                false => Repair::new(true, finding.right.clone(), wrong, now),
                true if ordered && finding.is_unreadable() => {
                    Repair::new(false, wrong.split_off(1), wrong, now)
                }
                true => return None,
            };
            Some(((id, object.clone()), repair))
        };

        self.queued.extend(findings.iter().filter_map(of));
        cx.defer(Action::Resume(Queue::Repairs));
    }

    /// The copy here cannot be read: another replica may have the object.
    pub fn plan_local(&mut self, cx: &mut PgContext<'_>, object: HObject) {
        let repair = Repair::new(false, cx.pg.others().collect(), vec![cx.me], cx.now.mono);
        self.queued.push_back(((cx.pg.id(), object), repair));
        cx.defer(Action::Resume(Queue::Repairs));
    }

    pub fn start_next(&mut self, cx: &mut Context<'_>) {
        if !self.active.is_empty() {
            return;
        }
        let Some((key, repair)) = self.queued.pop_front() else { return };
        let (pg, object) = key.clone();
        let cx = &mut cx.resolve(pg).expect("the end of its interval drops a queued repair");
        self.active.insert(key, repair);
        let op = Box::new(ClientOp::to_repair(pg, object, cx.now.mono));
        if let Some(op) = cx.pg.queues().admit(op.hash, false, op) {
            cx.pass_on(op, Next::RunHeld);
        }
    }

    /// Replaces the next wrong copy of the object, on which only `op` runs.
    pub fn step(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>) {
        let key = (op.pg, op.request.object.clone());
        let Some(repair) = self.active.get_mut(&key) else { return cx.release(op.hash) };
        let Some(osd) = repair.wrong.first().copied() else { return self.finish(cx, op, true) };
        if osd == cx.me {
            repair.wrong.remove(0);
            return cx.pass_on(op, Next::Pull);
        }
        repair.op = Some(op);
        self.last += 1;
        let number = self.last;
        (repair.orders, repair.silent_since, repair.number) = (1, cx.now.mono, number);
        cx.send(osd, Body::Repair { object: key.1, number });
    }

    /// Whether a repair holds the object while `osd` replaces its copy.
    pub fn holds_for(&self, key: &(PgId, HObject), osd: OsdId) -> bool {
        self.active.get(key).is_some_and(|repair| repair.waits_for(osd))
    }

    /// A replica has stored a chunk. A large object may take longer than all repetitions of the order.
    pub fn on_progress(&mut self, now: Instant, key: &(PgId, HObject), from: OsdId) {
        if let Some(repair) = self.active.get_mut(key).filter(|repair| repair.waits_for(from)) {
            repair.silent_since = now;
        }
    }

    /// A replica has replaced its copy.
    pub fn on_repaired(
        &mut self,
        cx: &mut PgContext<'_>,
        (from, number): (OsdId, u32),
        object: HObject,
    ) {
        let id = cx.pg.id();
        let Some(repair) = self.active.get_mut(&(id, object)) else { return };
        if (repair.wrong.first(), repair.number) != (Some(&from), number) {
            return;
        }
        let Some(op) = repair.op.take() else { return };
        repair.wrong.remove(0);
        let text = format!("pg {id}: osd.{from} has repaired {}", op.request.object);
        cx.alarm(text);
        cx.pass_on(op, Next::RunHeld);
    }

    /// All copies are right, or one could not be replaced.
    pub fn finish(&mut self, cx: &mut PgContext<'_>, op: Box<ClientOp>, is_repaired: bool) {
        let (id, object) = (op.pg, &op.request.object);
        self.active.remove(&(id, object.clone()));
        cx.pg.count_repaired(is_repaired.into());
        cx.release(op.hash);
        if !self.queued.iter().any(|((pg, _), _)| *pg == id) {
            // A deep scrub verifies the repairs.
            cx.defer_scrub(ScrubAction::Queue(ScrubLevel::Deep));
        }
        cx.defer(Action::Resume(Queue::Repairs));
    }

    /// Takes the primary's order to replace the local copy.
    pub fn on_order(
        &mut self,
        cx: &mut PgContext<'_>,
        (from, number): (OsdId, u32),
        object: HObject,
    ) {
        if !cx.pg.is_replica() || cx.pg.mapping().primary != Some(from) {
            return;
        }
        if self.done.get(&cx.pg.id()).is_some_and(|done| number <= *done) {
            return cx.send(from, Body::Repaired { object, number });
        }
        cx.update(|pg, fx| pg.local.repair(&object, from, fx));
        self.here.insert((cx.pg.id(), object), number);
    }

    /// A complete copy has come from another replica.
    pub fn on_replaced(&mut self, cx: &mut PgContext<'_>, key: (PgId, HObject), from: OsdId) {
        let Some(number) = self.here.remove(&key) else { return };
        self.done.insert(key.0, number);
        cx.update(|pg, fx| pg.local.on_repaired(&key.1, fx));
        cx.send(from, Body::Repaired { object: key.1, number });
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        // The last repair may have ended with its interval.
        self.start_next(cx);
        let silent =
            |repair: &Repair| repair.op.is_some() && cx.now.mono >= repair.silent_since + PATIENCE;
        let Some((key, repair)) = self.active.iter_mut().find(|(_, repair)| silent(repair)) else {
            return;
        };
        let (pg, object) = key.clone();
        let cx = &mut cx.resolve(pg).expect("the end of its interval ends a repair");
        (repair.orders, repair.silent_since) = (repair.orders + 1, cx.now.mono);
        let Some(osd) = repair.wrong.first().copied() else { return };
        if repair.orders > TIMES_MAX {
            let text = format!("pg {pg}: osd.{osd} has not replaced its copy of {object}");
            cx.alarm(text);
            // No chunk of the push may arrive when clients use the object again.
            cx.defer_recovery(RecoveryAction::CancelPush(Box::new((pg, osd, object))));
            if let Some(op) = repair.op.take() {
                self.finish(cx, op, false);
            }
            return;
        }
        cx.send(osd, Body::Repair { object, number: repair.number });
    }

    /// Whether the object is being repaired, or will be.
    pub fn is_planned(&self, pg: PgId, object: &HObject) -> bool {
        let is_it = |(id, o): &(PgId, HObject)| *id == pg && o == object;
        self.active.keys().any(is_it) || self.queued.iter().any(|(key, _)| is_it(key))
    }

    /// For an object that is being repaired, the OSDs that may have the right copy, and whether a scrub has verified that.
    pub fn sources(&self, key: &(PgId, HObject)) -> Option<(&[OsdId], bool)> {
        self.active.get(key).map(|repair| (&repair.right[..], repair.is_verified))
    }

    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.active.is_empty()
    }

    /// Forgets the repairs of a PG, and adds the origins of their requests to `origins`.
    pub fn end_interval(&mut self, id: PgId, origins: &mut Vec<Origin>) {
        let ended = self.active.extract_if(.., |(pg, _), _| *pg == id);
        origins.extend(ended.filter_map(|(_, repair)| repair.op).map(|op| op.origin));
        self.queued.retain(|((pg, _), _)| *pg != id);
        self.here.retain(|(pg, _), _| *pg != id);
        self.done.remove(&id);
    }
}
