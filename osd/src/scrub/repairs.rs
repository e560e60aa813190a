//! Replaces the copies that a scrub has found to be wrong, one object at a time.
//!
//! Nothing else runs on the object meanwhile, and all its writes are durable first. The primary pulls its own copy from a
//! replica that has the right one, and then orders each other replica to pull from it.

use super::{Finding, Findings};
use crate::client_op::{ClientOp, Origin};
use crate::context::{Action, Context, Out};
use messenger::messages::peer::Body;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::{HObject, Instant, OsdId, PgId};

/// Silence after which a member is told again, and how often.
const PATIENCE: Duration = Duration::from_secs(5);
const TIMES_MAX: u32 = 12;

/// An object of which some copies are wrong.
#[derive(Debug)]
struct Repair {
    /// All members have been compared. Else `right` are those that may have the object.
    is_sure: bool,
    right: Vec<OsdId>,
    /// This OSD first, if it is one of them.
    wrong: Vec<OsdId>,
    /// Holds the object while another member replaces its copy.
    op: Option<Box<ClientOp>>,
    told_at: Instant,
    told: u32,
    number: u32,
}

#[derive(Debug, Default)]
pub struct Repairs {
    queued: VecDeque<((PgId, HObject), Repair)>,
    /// The repairs that this primary is running.
    active: BTreeMap<(PgId, HObject), Repair>,
    /// Of another primary: copies that are being replaced here, with the number of its request.
    here: BTreeMap<(PgId, HObject), u32>,
    /// The last request of it that has been carried out. It may be said once more, when clients use the object again.
    done: BTreeMap<PgId, u32>,
    /// Number of the last request of this OSD.
    last: u32,
}

impl Repair {
    fn new(is_sure: bool, right: Vec<OsdId>, wrong: Vec<OsdId>, now: Instant) -> Self {
        Self { is_sure, right, wrong, op: None, told_at: now, told: 0, number: 0 }
    }
}

impl Repairs {
    /// What was found in this PG is to be replaced, where it is known what is right.
    /// Of an object that no member can read whole, the parts are put together here if that was `ordered`.
    pub fn plan(&mut self, cx: &mut Context<'_>, id: PgId, findings: &Findings, ordered: bool) {
        let (me, now) = (cx.me, cx.now.mono);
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
        self.start_next(cx);
    }

    /// The copy here cannot be read: another replica may have the object.
    pub fn plan_local(&mut self, cx: &mut Context<'_>, id: PgId, object: HObject) {
        let others = cx.pgs.get(&id).into_iter().flat_map(|slot| slot.pg.others()).collect();
        let repair = Repair::new(false, others, vec![cx.me], cx.now.mono);
        self.queued.push_back(((id, object), repair));
        self.start_next(cx);
    }

    pub fn start_next(&mut self, cx: &mut Context<'_>) {
        if !self.active.is_empty() {
            return;
        }
        let Some((key, repair)) = self.queued.pop_front() else { return };
        let (pg, object) = key.clone();
        let Some(slot) = cx.pgs.get_mut(&pg) else { return };
        self.active.insert(key, repair);
        let op = Box::new(ClientOp::to_repair(pg, object, cx.now.mono));
        if let Some(op) = slot.queues.admit(op.hash, false, op) {
            cx.defer(Action::Run(op));
        }
    }

    /// `op` has its object for itself: the next wrong copy of it is replaced.
    pub fn step(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>) {
        let key = (op.pg, op.request.object.clone());
        let Some(repair) = self.active.get_mut(&key) else { return };
        let Some(osd) = repair.wrong.first().copied() else { return self.finish(cx, op, true) };
        if osd == cx.me {
            repair.wrong.remove(0);
            return cx.defer(Action::Pull(op));
        }
        let Some(slot) = cx.pgs.get_mut(&op.pg) else { return };
        slot.queues.hold(op.hash);
        repair.op = Some(op);
        self.last += 1;
        let number = self.last;
        (repair.told, repair.told_at, repair.number) = (1, cx.now.mono, number);
        cx.send(key.0, osd, Body::Mend { object: key.1, number });
    }

    /// A member has replaced its copy.
    pub fn on_repaired(
        &mut self,
        cx: &mut Context<'_>,
        id: PgId,
        (from, number): (OsdId, u32),
        object: HObject,
    ) {
        let Some(repair) = self.active.get_mut(&(id, object)) else { return };
        if (repair.wrong.first(), repair.number) != (Some(&from), number) {
            return;
        }
        let Some(op) = repair.op.take() else { return };
        repair.wrong.remove(0);
        let text = format!("pg {id}: osd.{from} has repaired {}", op.request.object);
        cx.out.push(Out::Alarm(text));
        cx.defer(Action::RunHeld(op));
    }

    /// All copies are right, or one could not be replaced.
    pub fn finish(&mut self, cx: &mut Context<'_>, op: Box<ClientOp>, is_whole: bool) {
        let (id, object) = (op.pg, &op.request.object);
        self.active.remove(&(id, object.clone()));
        if let Some(slot) = cx.pgs.get_mut(&id)
            && is_whole
        {
            slot.record.repaired += 1;
        }
        cx.release(id, op.hash);
        if !self.queued.iter().any(|((pg, _), _)| *pg == id) {
            // Whether that was all.
            cx.defer(Action::VerifyRepairs(id));
        }
        cx.defer(Action::NextRepair);
    }

    /// The primary says that this copy is wrong.
    pub fn on_order(
        &mut self,
        cx: &mut Context<'_>,
        id: PgId,
        (from, number): (OsdId, u32),
        object: HObject,
    ) {
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        if !slot.pg.is_replica() || slot.pg.mapping().primary != Some(from) {
            return;
        }
        if self.done.get(&id).is_some_and(|done| number <= *done) {
            return cx.send(id, from, Body::Mended { object, number });
        }
        let mut fx = Vec::new();
        slot.pg.local.repair(&object, from, &mut fx);
        self.here.insert((id, object), number);
        cx.perform(id, &mut fx);
    }

    /// A whole copy has come from another member.
    pub fn on_replaced(&mut self, cx: &mut Context<'_>, key: (PgId, HObject), from: OsdId) {
        let Some(number) = self.here.remove(&key) else { return };
        self.done.insert(key.0, number);
        let (id, object) = key;
        let Some(slot) = cx.pgs.get_mut(&id) else { return };
        let mut fx = Vec::new();
        slot.pg.local.on_repaired(&object, &mut fx);
        cx.perform(id, &mut fx);
        cx.send(id, from, Body::Mended { object, number });
    }

    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        // The last one may have ended with its interval.
        self.start_next(cx);
        let silent =
            |repair: &Repair| repair.op.is_some() && cx.now.mono >= repair.told_at + PATIENCE;
        let Some((key, repair)) = self.active.iter_mut().find(|(_, repair)| silent(repair)) else {
            return;
        };
        let (pg, object) = key.clone();
        (repair.told, repair.told_at) = (repair.told + 1, cx.now.mono);
        let Some(osd) = repair.wrong.first().copied() else { return };
        if repair.told > TIMES_MAX {
            let text = format!("pg {pg}: osd.{osd} has not replaced its copy of {object}");
            cx.out.push(Out::Alarm(text));
            // Nothing of it may come when clients use the object again.
            cx.defer(Action::CancelPush(Box::new((pg, osd, object))));
            if let Some(op) = repair.op.take() {
                self.finish(cx, op, false);
            }
            return;
        }
        let number = repair.number;
        cx.send(pg, osd, Body::Mend { object, number });
    }

    /// Whether the object is being repaired, or will be.
    pub fn is_planned(&self, pg: PgId, object: &HObject) -> bool {
        let is_it = |(id, o): &(PgId, HObject)| *id == pg && o == object;
        self.active.keys().any(is_it) || self.queued.iter().any(|(key, _)| is_it(key))
    }

    /// For an object that is being repaired, the OSDs that may have the right copy, and whether a scrub has verified that.
    pub fn sources(&self, key: &(PgId, HObject)) -> Option<(&[OsdId], bool)> {
        self.active.get(key).map(|repair| (&repair.right[..], repair.is_sure))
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
