//! Peering: before it serves, the primary finds the authoritative log and brings every member of
//! the acting set to it.
//!
//! 1. `Info`: ask everyone who may know of acknowledged writes (`authority.rs`).
//! 2. `Authority`: the complete copy that started last, and of those the longest log. Every
//!    acknowledged write is in it. Entries above what was acknowledged are kept too: they end up on
//!    all members.
//! 3. `Lending`: if members lack more than a few writes, and there are enough others, the monitor is
//!    asked to have those serve. That is a new interval, in which the rest joins (`join.rs`).
//! 4. `Own`: if the authority is elsewhere, fetch its log and the objects that differ.
//! 5. `Members`: compare each member's log, push the objects that differ; or everything, if the
//!    logs do not meet.
//! 6. `Activating`: each member takes the log over, durably. Then the PG serves. Before that the monitor
//!    has noted that we are alive: who asks later who may have served knows by that.
//!
//! A member records which objects are about to be replaced before the first one is, and is no
//! authority until it is activated or has undone that (`dirty.rs`).
//! Requests are repeated on a timer; all answers are idempotent.

use super::info::{CopyInfo, CopyState};
use super::log::{Entry, PgLog, Repair, compare};
use super::{Changed, Effect, Pg, PgState, Primary, Role, Token, meta_object};
use bytes::Bytes;
use messenger::messages::peer::Body;
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, HObject, Instant, OsdId};

/// Objects of one member that are copied at the same time.
const COPIES_IN_FLIGHT_MAX: usize = 8;

#[derive(Debug, Clone, Default)]
pub(super) struct Peering {
    pub replies: BTreeMap<OsdId, Option<CopyInfo>>,
    pub asked: BTreeSet<OsdId>,
    /// When the last one of them was first heard.
    pub heard_at: Instant,
    pub step: Step,
}

#[derive(Debug, Clone, Default)]
pub(super) enum Step {
    #[default]
    Info,
    /// Some OSD that may know more is down.
    Blocked,
    /// An old primary that does not answer may still serve reads until its lease ends.
    OldLease,
    /// No whole copy is left, and ours is the best: the operator has to say what becomes of what it lacks.
    Unfound,
    /// Others are to serve: a map will say so.
    Lending,
    AuthorityLog {
        from: OsdId,
    },
    Own {
        from: OsdId,
        log: PgLog,
        keep: EVersion,
        reset: bool,
        copy: Box<Copying>,
    },
    Members(BTreeMap<OsdId, MemberStep>),
    Activating {
        waiting: BTreeMap<OsdId, Body>,
    },
}

#[derive(Debug, Clone)]
pub(super) enum MemberStep {
    GetLog,
    Copy { keep: EVersion, reset: bool, copy: Copying },
    Ready { keep: EVersion, reset: bool },
}

/// Objects on their way to one member (or to us).
#[derive(Debug, Clone, Default)]
pub(super) struct Copying {
    pub prepared: bool,
    /// What is there is removed first.
    pub anew: bool,
    /// The member has objects as they were in this version; 0: it is not known what it has.
    base: u64,
    /// But not these.
    other: BTreeSet<HObject>,
    /// Listing goes on after this object; `None` when all that is to be copied is in `queue`.
    pub cursor: Option<HObject>,
    pub listing: bool,
    pub queue: BTreeSet<HObject>,
    pub in_flight: BTreeSet<HObject>,
    /// Pages of the list of which other objects are still being removed.
    sweeps: usize,
    /// Objects that have arrived.
    pub copied: u64,
}

impl Copying {
    /// These `objects`, of a member that has them as they were in version `base`, but for those in `other`.
    pub fn objects(objects: BTreeSet<HObject>, base: u64, other: BTreeSet<HObject>) -> Self {
        Self { queue: objects, base, other, ..Self::default() }
    }
    pub fn everything(after: HObject) -> Self {
        Self { cursor: Some(after), anew: true, ..Self::default() }
    }
    /// The version of which the member has this object.
    pub fn base_of(&self, object: &HObject) -> Option<u64> {
        (self.base > 0 && !self.other.contains(object)).then_some(self.base)
    }
    /// The request that comes before the first object. `keep`: what the member has is compared first.
    pub fn prepare(&self, keep: bool) -> Body {
        Body::Prepare { wipe: self.anew, objects: self.queue.iter().cloned().collect(), keep }
    }
    pub fn done(&self) -> bool {
        let is_listed = self.prepared && self.cursor.is_none();
        is_listed && self.queue.is_empty() && self.in_flight.is_empty() && self.sweeps == 0
    }
    pub fn wants_listing(&mut self) -> Option<HObject> {
        if !self.prepared || self.listing || self.queue.len() > COPIES_IN_FLIGHT_MAX {
            return None;
        }
        let cursor = self.cursor.clone()?;
        self.listing = true;
        Some(cursor)
    }
    pub fn on_listed(&mut self, after: &HObject, objects: Vec<HObject>, done: bool) {
        if self.cursor.as_ref() != Some(after) || !self.listing {
            return;
        }
        self.listing = false;
        self.cursor = if done { None } else { objects.last().cloned() };
        self.queue.extend(objects);
    }
    /// Number of objects that it lacks, where the PG has `objects`.
    pub fn lacking(&self, objects: u64) -> u64 {
        let known = (self.queue.len() + self.in_flight.len()) as u64;
        if self.cursor.is_some() { known.max(objects.saturating_sub(self.copied)) } else { known }
    }
    /// An object to start now, and the version of which the member has it.
    pub fn next(&mut self) -> Option<(HObject, Option<u64>)> {
        if !self.prepared || self.in_flight.len() >= COPIES_IN_FLIGHT_MAX {
            return None;
        }
        // What is on its way may be wanted once more after that. Clones and head of one object go one after the
        // other, the oldest first: each is made from one before it (`recovery/sharing.rs`).
        let waits = |o: &HObject| self.in_flight.iter().any(|other| is_same_but_snap(o, other));
        let object = self.queue.iter().find(|o| !waits(o))?.clone();
        self.queue.remove(&object);
        self.in_flight.insert(object.clone());
        let base = self.base_of(&object);
        Some((object, base))
    }
    /// Objects that were started and have not arrived.
    pub fn started(&self) -> impl Iterator<Item = (HObject, Option<u64>)> {
        self.in_flight.iter().map(|object| (object.clone(), self.base_of(object)))
    }
}

impl Peering {
    pub(super) fn state(&self) -> PgState {
        match self.step {
            Step::Blocked | Step::Unfound => PgState::Down,
            Step::Own { .. } | Step::Members(_) => PgState::Recovering,
            _ => PgState::Peering,
        }
    }
    /// It is known whose log counts, and that we go on with it.
    pub(super) fn has_authority(&self) -> bool {
        !self.is_asking() && !matches!(self.step, Step::Lending)
    }
    /// What another OSD says of its copy still counts.
    pub(super) fn is_asking(&self) -> bool {
        matches!(self.step, Step::Info | Step::Blocked | Step::OldLease | Step::Unfound)
    }
}

/// What a primary does before it serves, for people.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Ceph's name for it; empty for a PG that is not peering.
    pub step: &'static str,
    /// What others have said of their copies; `None`: they have none.
    pub copies: Vec<(OsdId, Option<CopyInfo>)>,
    /// OSDs that have yet to answer.
    pub asked: Vec<OsdId>,
    /// OSDs that are down and may know of acknowledged writes that no other OSD knows of, or without which there
    /// are too few members.
    pub blocked_by: Vec<OsdId>,
    /// Objects that are being copied at this moment, with who gets them.
    pub copying: Vec<(OsdId, HObject)>,
    /// OSDs that are filled while others serve, and how far each is.
    pub joining: Vec<(OsdId, &'static str)>,
}

impl Pg {
    pub(super) fn peering(&mut self) -> Option<&mut Peering> {
        match &mut self.role {
            Role::Primary(Primary::Peering(p)) => Some(p),
            _ => None,
        }
    }

    /// The OSD from which this primary gets what it lacks, before it serves.
    pub fn source(&self) -> Option<OsdId> {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return None };
        let Step::Own { from, .. } = p.step else { return None };
        Some(from)
    }

    pub fn progress(&self, view: &dyn super::MapView) -> Progress {
        let mut progress = Progress::default();
        let p = match &self.role {
            Role::Primary(Primary::Peering(p)) => p,
            Role::Primary(Primary::Undersized) => {
                progress.step = "Peering/Incomplete";
                let served = self.info.past.intervals.iter().flat_map(|i| i.acting.iter().copied());
                let down: BTreeSet<OsdId> =
                    served.filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect();
                progress.blocked_by = down.into_iter().collect();
                return progress;
            }
            _ => {
                self.joins_progress(&mut progress);
                return progress;
            }
        };
        let in_flight = |osd: OsdId, copy: &Copying| {
            copy.in_flight.iter().map(|object| (osd, object.clone())).collect::<Vec<_>>()
        };
        progress.step = match &p.step {
            Step::Info => "Peering/GetInfo",
            Step::Blocked => "Peering/Down",
            Step::Unfound => "Peering/Unfound",
            Step::OldLease => "Peering/WaitReadable",
            Step::Lending => "Peering/WaitActingChange",
            Step::AuthorityLog { .. } => "Peering/GetLog",
            Step::Own { copy, .. } => {
                progress.copying = in_flight(self.me, copy);
                "Peering/Recovering"
            }
            Step::Members(members) => {
                for (osd, step) in members {
                    if let MemberStep::Copy { copy, .. } = step {
                        progress.copying.extend(in_flight(*osd, copy));
                    }
                }
                "Peering/Recovering"
            }
            Step::Activating { .. } => "Active/Activating",
        };
        progress.copies = p.replies.iter().map(|(osd, info)| (*osd, info.clone())).collect();
        let silent = p.asked.iter().filter(|osd| !p.replies.contains_key(osd));
        progress.asked = silent.copied().collect();
        if matches!(p.step, Step::Blocked) {
            progress.blocked_by = self.blocked_by(view, p).into_iter().collect();
        }
        progress
    }

    pub(super) fn on_info(
        &mut self,
        now: Instant,
        view: &dyn super::MapView,
        from: OsdId,
        info: Option<CopyInfo>,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_active() {
            // A copy that was left when the PG moved away, and did not hear that it may go.
            if info.is_some() && self.is_whole() && !self.info.mapping.names(from) {
                fx.push(Effect::Send { to: from, body: Body::Drop });
            }
            return;
        }
        let Some(p) = self.peering() else { return };
        if p.is_asking() {
            if p.replies.insert(from, info).is_none() {
                p.heard_at = now;
            }
            self.poll(now, view, fx);
        }
    }

    pub(super) fn on_log(
        &mut self,
        from: OsdId,
        info: CopyInfo,
        entries: Vec<Bytes>,
        dirty: Vec<HObject>,
        fx: &mut Vec<Effect>,
    ) {
        let Some(log) = log_from(info.tail, entries) else { return };
        if self.is_active() {
            return self.on_joiner_log(from, &info, &log, dirty, fx);
        }
        let after = meta_object(self.id);
        let Role::Primary(Primary::Peering(p)) = &mut self.role else { return };
        match &mut p.step {
            Step::AuthorityLog { from: authority } if *authority == from => {
                self.start_own(from, log, fx)
            }
            Step::Members(members) => {
                let Some(step @ MemberStep::GetLog) = members.get_mut(&from) else { return };
                let changed = Some(&self.changed).filter(|_| self.info.mapping.announced);
                let repair = compare(&self.log, changed, &log);
                *step = member_step(repair, dirty, changed, &self.log, after);
                if let Some(body) = prepare_body(step) {
                    fx.push(Effect::Send { to: from, body });
                }
                self.step_members(fx);
            }
            _ => {}
        }
    }

    fn start_own(&mut self, from: OsdId, log: PgLog, fx: &mut Vec<Effect>) {
        let repair = if self.info.state == CopyState::Incomplete {
            Repair::Everything
        } else {
            compare(&log, None, &self.log)
        };
        let announced = self.info.mapping.announced;
        let (keep, reset, copy, objects) = match repair {
            Repair::Everything => {
                (log.tail(), true, Copying::everything(meta_object(self.id)), Vec::new())
            }
            Repair::Objects { common, mut objects, mut other } => {
                objects.extend(self.dirty.iter().cloned());
                other.extend(self.dirty.iter().cloned());
                let list = objects.iter().cloned().collect();
                let base = if announced { common.version } else { 0 };
                (common, false, Copying::objects(objects, base, other), list)
            }
        };
        let nothing = copy.queue.is_empty() && !reset;
        let p = self.peering().expect("called while peering");
        p.step = Step::Own { from, log, keep, reset, copy: Box::new(copy) };
        if nothing {
            self.on_prepared_here(fx);
        } else {
            self.prepare(reset, objects, true, fx);
        }
    }

    pub(super) fn on_prepared_here(&mut self, fx: &mut Vec<Effect>) {
        if let Some(Peering { step: Step::Own { copy, .. }, .. }) = self.peering() {
            copy.prepared = true;
            self.step_own(fx);
        }
    }

    fn step_own(&mut self, fx: &mut Vec<Effect>) {
        let Some(Peering { step, .. }) = self.peering() else { return };
        let Step::Own { from, copy, .. } = step else { return };
        if let Some(after) = copy.wants_listing() {
            fx.push(Effect::Send { to: *from, body: Body::List { after } });
        }
        while let Some((object, base)) = copy.next() {
            fx.push(Effect::Send { to: *from, body: Body::Pull { object, base } });
        }
        if !copy.done() {
            return;
        }
        let Step::Own { log, keep, reset, .. } = std::mem::take(step) else { return };
        let entries = log.after(keep.version).cloned().collect();
        // This copy is as good as the authority's now, and knows as much of who may have served.
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        let known = self.knowledge(p);
        (self.info.last_started, self.info.past) = (known.started, known.past);
        fx.push(Effect::meta(self.become_whole(keep, reset, entries), Token::Nothing));
        self.start_members(fx);
    }

    pub(super) fn start_members(&mut self, fx: &mut Vec<Effect>) {
        let head = self.log.head();
        let tail = self.log.tail();
        let me = self.me;
        let after = meta_object(self.id);
        let acting: Vec<OsdId> = self.info.mapping.acting.iter().map(|m| m.osd).collect();
        let p = self.peering().expect("called while peering");
        let mut members = BTreeMap::new();
        for osd in acting.into_iter().filter(|o| *o != me) {
            let step = match p.replies.get(&osd).and_then(Option::as_ref) {
                Some(i) if i.state == CopyState::Complete && i.head == head => {
                    MemberStep::Ready { keep: head, reset: false }
                }
                Some(i) if i.state != CopyState::Incomplete => {
                    fx.push(Effect::Send { to: osd, body: Body::GetLog });
                    MemberStep::GetLog
                }
                _ => {
                    let copy = Copying::everything(after.clone());
                    MemberStep::Copy { keep: tail, reset: true, copy }
                }
            };
            if let Some(body) = prepare_body(&step) {
                fx.push(Effect::Send { to: osd, body });
            }
            members.insert(osd, step);
        }
        p.step = Step::Members(members);
        self.step_members(fx);
    }

    pub(super) fn on_prepared(&mut self, from: OsdId, fx: &mut Vec<Effect>) {
        if self.is_active() {
            return self.on_joiner_prepared(from, fx);
        }
        if let Some(copy) = self.member_copy(from) {
            copy.prepared = true;
            self.step_members(fx);
        }
    }

    fn member_copy(&mut self, osd: OsdId) -> Option<&mut Copying> {
        match self.peering()?.step {
            Step::Members(ref mut members) => match members.get_mut(&osd)? {
                MemberStep::Copy { copy, .. } => Some(copy),
                _ => None,
            },
            _ => None,
        }
    }

    pub(super) fn step_members(&mut self, fx: &mut Vec<Effect>) {
        let (me, announced) = (self.me, self.announced);
        let Some(Peering { step: Step::Members(members), .. }) = self.peering() else { return };
        for (osd, step) in members.iter_mut() {
            let MemberStep::Copy { keep, reset, copy } = step else { continue };
            if let Some(after) = copy.wants_listing() {
                fx.push(Effect::List { after });
            }
            while let Some((object, base)) = copy.next() {
                fx.push(Effect::Push { to: *osd, object, base });
            }
            if copy.done() {
                *step = MemberStep::Ready { keep: *keep, reset: *reset };
            }
        }
        let ready = members.values().all(|s| matches!(s, MemberStep::Ready { .. }));
        if !ready || !announced {
            return;
        }
        let steps = std::mem::take(members);
        let mut waiting = BTreeMap::new();
        for (osd, step) in steps {
            let MemberStep::Ready { keep, reset } = step else { continue };
            let entries = self.log.after(keep.version).map(|e| e.bytes().clone()).collect();
            let body = Body::Activate { keep, reset, entries };
            fx.push(Effect::Send { to: osd, body: body.clone() });
            waiting.insert(osd, body);
        }
        // Our own record of the start is waited for like the others'.
        waiting.insert(me, Body::Activated);
        self.peering().expect("still peering").step = Step::Activating { waiting };
        let head = self.log.head();
        self.adopt(head, false, Vec::new(), fx);
    }

    pub(super) fn on_pushed(&mut self, to: OsdId, object: HObject, fx: &mut Vec<Effect>) {
        if self.is_active() {
            return self.on_joiner_has(to, &object, fx);
        }
        if let Some(copy) = self.member_copy(to) {
            copy.in_flight.remove(&object);
            self.step_members(fx);
        }
    }

    pub(super) fn on_received(&mut self, object: HObject, fx: &mut Vec<Effect>) {
        if let Some(Peering { step: Step::Own { copy, .. }, .. }) = self.peering() {
            copy.in_flight.remove(&object);
            self.step_own(fx);
        }
    }

    pub(super) fn on_listed(
        &mut self,
        osd: OsdId,
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        let keeps = self.is_kept();
        if let Some(Peering { step: Step::Own { from, copy, log, .. }, .. }) = self.peering()
            && *from == osd
        {
            if keeps && copy.listing && copy.cursor.as_ref() == Some(&after) {
                copy.sweeps += 1;
                let (after, objects, as_of) = (after.clone(), objects.clone(), log.head().version);
                fx.push(Effect::Sweep { after, objects, done, as_of });
            }
            copy.on_listed(&after, objects, done);
            self.step_own(fx);
        }
    }

    /// One more page of our own copy has no other objects any more.
    pub(super) fn on_own_swept(&mut self, fx: &mut Vec<Effect>) {
        if let Some(Peering { step: Step::Own { copy, .. }, .. }) = self.peering() {
            copy.sweeps = copy.sweeps.saturating_sub(1);
            self.step_own(fx);
        }
    }

    pub(super) fn on_listed_here(
        &mut self,
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_active() {
            return self.on_listed_for_joiners(&after, &objects, done, fx);
        }
        if let Some(Peering { step: Step::Members(members), .. }) = self.peering() {
            for step in members.values_mut() {
                if let MemberStep::Copy { copy, .. } = step {
                    copy.on_listed(&after, objects.clone(), done);
                }
            }
            self.step_members(fx);
        }
    }

    pub(super) fn on_activated(
        &mut self,
        view: &dyn super::MapView,
        osd: OsdId,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_active() {
            return self.on_joiner_whole(osd, fx);
        }
        let Some(Peering { step: Step::Activating { waiting }, replies, .. }) = self.peering()
        else {
            return;
        };
        waiting.remove(&osd);
        if !waiting.is_empty() {
            return;
        }
        let strays: Vec<OsdId> =
            replies.iter().filter(|(_, i)| i.is_some()).map(|(osd, _)| *osd).collect();
        if self.info.mapping.sealed {
            self.role = Role::Primary(Primary::Sealed);
            return;
        }
        self.role = Role::Primary(Primary::Active);
        self.start_joins(fx);
        // While the PG lacks members, what was left elsewhere may still be of use.
        for osd in strays.into_iter().filter(|_| self.is_whole()) {
            if !self.info.mapping.names(osd) && view.is_up(osd) {
                fx.push(Effect::Send { to: osd, body: Body::Drop });
            }
        }
        fx.push(Effect::Active);
    }

    /// Repeats what has not been answered.
    pub(super) fn on_tick(
        &mut self,
        now: Instant,
        view: &dyn super::MapView,
        fx: &mut Vec<Effect>,
    ) {
        let me = self.me;
        if self.is_stray() {
            let info = Some(self.copy_info().into());
            self.send_primary(Body::Info { info }, fx);
        }
        self.ask_monitor(fx);
        self.tell_news(fx);
        self.joins_tick(fx);
        self.sweep_tick(fx);
        let Some(p) = self.peering() else { return };
        match &mut p.step {
            Step::Info | Step::Blocked | Step::OldLease | Step::Unfound => {
                p.asked.clear();
                self.poll(now, view, fx);
            }
            // Those who were chosen may be gone.
            Step::Lending => self.choose_authority(view, fx),
            Step::AuthorityLog { from } => {
                fx.push(Effect::Send { to: *from, body: Body::GetLog });
            }
            Step::Own { from, copy, .. } => {
                let to = *from;
                if copy.listing
                    && let Some(after) = copy.cursor.clone()
                {
                    fx.push(Effect::Send { to, body: Body::List { after } });
                }
                for (object, base) in copy.started() {
                    fx.push(Effect::Send { to, body: Body::Pull { object, base } });
                }
            }
            Step::Members(members) => {
                for (osd, step) in members.iter() {
                    if matches!(step, MemberStep::GetLog) {
                        fx.push(Effect::Send { to: *osd, body: Body::GetLog });
                    } else if let Some(body) = prepare_body(step) {
                        fx.push(Effect::Send { to: *osd, body });
                    }
                    if let MemberStep::Copy { copy, .. } = step {
                        if copy.listing
                            && let Some(after) = copy.cursor.clone()
                        {
                            fx.push(Effect::List { after });
                        }
                        for (object, base) in copy.started() {
                            fx.push(Effect::Push { to: *osd, object, base });
                        }
                    }
                }
            }
            Step::Activating { waiting } => {
                for (osd, body) in waiting.iter().filter(|(osd, _)| **osd != me) {
                    fx.push(Effect::Send { to: *osd, body: body.clone() });
                }
            }
        }
    }
}

/// Whether these are clones of one object, or its head.
fn is_same_but_snap(one: &HObject, other: &HObject) -> bool {
    let has_name = one.hash == other.hash && one.name == other.name && one.key == other.key;
    has_name && one.nspace == other.nspace && one.pool == other.pool
}

fn log_from(tail: EVersion, entries: Vec<Bytes>) -> Option<PgLog> {
    let mut log = PgLog::new(tail);
    for bytes in entries {
        let entry = Entry::parse(&bytes).ok()?;
        if !entry.follows(log.head()) {
            return None;
        }
        log.append(entry);
    }
    Some(log)
}

fn member_step(
    repair: Repair,
    dirty: Vec<HObject>,
    changed: Option<&Changed>,
    log: &PgLog,
    after: HObject,
) -> MemberStep {
    match repair {
        Repair::Everything => {
            MemberStep::Copy { keep: log.tail(), reset: true, copy: Copying::everything(after) }
        }
        Repair::Objects { common, mut objects, mut other } => {
            objects.extend(dirty.iter().cloned());
            other.extend(dirty);
            let (keep, reset) = log.follow_from(common);
            if objects.is_empty() {
                return MemberStep::Ready { keep, reset };
            }
            let base = changed.map_or(0, |_| common.version);
            MemberStep::Copy { keep, reset, copy: Copying::objects(objects, base, other) }
        }
    }
}

/// The request that comes before the first object.
fn prepare_body(step: &MemberStep) -> Option<Body> {
    match step {
        MemberStep::Copy { copy, .. } if !copy.prepared => Some(copy.prepare(false)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{PoolId, SnapId};

    #[test]
    fn clones_and_head_of_one_object_go_one_after_the_other() {
        let head = |name| HObject::head(PoolId(1), "", "", name);
        let clone = |snap| HObject { snap: SnapId(snap), ..head("a") };
        let all = [head("a"), clone(7), clone(3), head("b")];
        let mut copy = Copying::objects(all.into_iter().collect(), 0, BTreeSet::new());
        copy.prepared = true;
        let mut order = Vec::new();
        while let Some((first, _)) = copy.next() {
            order.push(first);
            while let Some((more, _)) = copy.next() {
                order.push(more);
            }
            assert!(copy.in_flight.len() <= 2, "{:?}", copy.in_flight);
            copy.in_flight.retain(|object| *object == head("b"));
        }
        order.retain(|object| *object != head("b"));
        assert_eq!(order, [clone(3), clone(7), head("a")]);
    }
}
