//! Peering: before a PG serves in a new interval, its primary finds the authoritative log and brings every replica of
//! the acting set in line with it. [`Step`] is the primary's state, and goes through these stages:
//!
//! 1. `Info`: query every OSD that may know of acknowledged writes. `authority.rs` then selects the authoritative log:
//!    the longest among the complete copies that were activated last. It has every acknowledged write. Its
//!    unacknowledged entries are kept too, and end up on all replicas.
//! 2. `Lending`: if some replicas are missing more than a few writes and enough others are not, ask the monitor for a
//!    `pg_temp` of the others. That begins a new interval, in which the rest is recovered in the background
//!    (`targets.rs`).
//! 3. `AuthorityLog` and `Own`: if another OSD has the authoritative log, fetch that log and the objects that differ.
//! 4. `Members`: compare each replica's log with ours, and push the objects that differ, or all objects if the logs do
//!    not overlap.
//! 5. `Activating`: each replica stores the log durably, and then the PG serves. This stage waits until the monitor has
//!    raised our `up_thru`, from which later primaries learn that this interval may have served.
//!
//! A replica records which objects are about to be replaced before the first one is. Its log cannot be authoritative
//! until it is activated or has rolled those objects back (`dirty.rs`). Requests are repeated on a timer, and are
//! idempotent.
//!
//! If the authoritative OSD cannot read an object that others need, it yields to another complete copy, once. Its log
//! is longer only by writes that were never acknowledged, and its bad block would replace the others' good ones.
//!
//! If all complete copies are lost, the OSD with the best remaining copy becomes the primary, and the objects that it
//! is missing are *unfound* (`unfound.rs`). A PG with such objects runs a `Search` for them between stages 3 and 4.

use super::authority::{Authority, Conclusion, Survey};
use super::changed::Pulled;
use super::executed::Executed;
use super::info::{CopyInfo, CopyState};
use super::log::{Entry, PgLog, Repair, compare};
use super::missing::Copying;
use super::unfound::{self, Search, Source};
use super::{
    Effect, LocalCopy, MapView, MetaChange, Pg, PgState, Primary, Role, Token, decoded, meta_object,
};
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk};
use seastore::TxnOp;
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, HObject, Instant, OsdId};

/// The state of a primary that is peering.
#[derive(Debug, Clone, Default)]
pub(super) struct Peering {
    /// What each OSD has reported about its copy of the PG; `None` if it has no copy.
    pub replies: BTreeMap<OsdId, Option<CopyInfo>>,
    /// Those of them whose copy exists and cannot be loaded. Like an OSD that is down, each may have acknowledged writes.
    pub unreadable: BTreeSet<OsdId>,
    /// The OSDs that have been queried since the last tick.
    pub asked: BTreeSet<OsdId>,
    /// When the last OSD was added to `replies`.
    pub heard_at: Instant,
    /// For each of them, the OSDs whose read leases it knows to have ended.
    pub expired: BTreeMap<OsdId, Vec<OsdId>>,
    pub step: Step,
}

#[derive(Debug, Clone, Default)]
pub(super) enum Step {
    #[default]
    /// The primary waits for replies to its queries.
    Info,
    /// An OSD that may have the only copy of an acknowledged write is down, or cannot load it.
    Blocked,
    /// An OSD of an earlier interval has not replied, and may serve reads until its lease ends.
    OldLease,
    /// No complete copy is left. Ours is the best, but cannot serve until the operator gives up its missing objects.
    Unfound,
    /// The PG has served and no copy is left. It starts empty only after `osd force-create-pg`.
    NoCopy,
    /// The primary has requested a `pg_temp`, and waits for the map that has it.
    Lending,
    /// The primary waits for the authoritative log, and repeats `request`.
    AuthorityLog { from: OsdId, request: Box<Body> },
    /// The primary pulls the objects that it is missing from the OSD `from`. It then keeps its own log up to `keep`, or
    /// none of it with `reset`, and continues with the entries of `log`.
    Own {
        from: OsdId,
        log: Box<PgLog>,
        keep: EVersion,
        reset: Option<Executed>,
        copy: Box<Copying>,
        pulled: Pulled,
    },
    /// The primary asks other OSDs for unfound objects.
    Search,
    /// The primary's copy is up to date, and it recovers the other replicas of the acting set.
    Members(BTreeMap<OsdId, MemberStep>),
    /// The primary waits until these OSDs have stored the log. Each has the request to repeat to it.
    Activating { waiting: BTreeMap<OsdId, Body> },
}

/// How far one replica has been recovered. At its activation it keeps its log up to `keep`, or none of it with `reset`.
#[derive(Debug, Clone)]
pub(super) enum MemberStep {
    GetLog,
    Copy { keep: EVersion, reset: bool, copy: Box<Copying> },
    Ready { keep: EVersion, reset: bool },
}

/// Another OSD's reply to a request for its log.
pub(super) struct LogReply {
    pub info: CopyInfo,
    pub entries: Vec<Bytes>,
    /// Its missing set.
    pub dirty: Vec<HObject>,
    pub executed: Bytes,
}

impl Peering {
    pub(super) fn survey<'a>(&'a self, local: &'a LocalCopy) -> Survey<'a> {
        Survey { local, peering: self }
    }

    pub(super) fn state(&self) -> PgState {
        match self.step {
            Step::Blocked | Step::Unfound | Step::NoCopy => PgState::Down,
            Step::Own { .. } | Step::Members(_) => PgState::Recovering,
            _ => PgState::Peering,
        }
    }
    /// Whether the authoritative log is chosen, and this acting set will serve with it.
    pub(super) fn has_authority(&self) -> bool {
        !self.is_asking() && !matches!(self.step, Step::Lending)
    }
    /// Whether replies to queries can still change the choice of the authoritative log.
    pub(super) fn is_asking(&self) -> bool {
        matches!(
            self.step,
            Step::Info | Step::Blocked | Step::OldLease | Step::Unfound | Step::NoCopy
        )
    }
}

/// Why a PG is `down`. The simulator checks with this that the PG has to be.
#[derive(Debug)]
pub struct Awaited {
    /// The acting sets of the past intervals for which it waits. An empty set stands for epochs whose maps were trimmed.
    pub acting_sets: Vec<Vec<OsdId>>,
    /// The OSDs whose copies were activated with the others, and have since begun to replace an object.
    pub in_repair: Vec<OsdId>,
    /// The OSDs whose copies say that they may have lost something.
    pub in_doubt: Vec<OsdId>,
}

/// How far a primary has got with peering and recovery, as reported to operators.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Ceph's name for the peering state; empty for a PG that is not peering.
    pub step: &'static str,
    /// What other OSDs have reported about their copies; `None` for an OSD without a copy.
    pub copies: Vec<(OsdId, Option<CopyInfo>)>,
    /// The OSDs that have not replied yet.
    pub asked: Vec<OsdId>,
    /// The OSDs for which the PG waits because they are down: they may have the only copy of an acknowledged write, or
    /// the PG is below `min_size` without them.
    pub blocked_by: Vec<OsdId>,
    /// The objects in flight, each with the OSD that receives it.
    pub copying: Vec<(OsdId, HObject)>,
    /// The recovery and backfill targets, each with a description of its state.
    pub joining: Vec<(OsdId, &'static str)>,
}

impl Pg {
    pub(super) fn peering(&mut self) -> Option<&mut Peering> {
        match &mut self.role {
            Role::Primary(Primary::Peering(p)) => Some(p),
            _ => None,
        }
    }

    /// The OSD from which this primary is pulling its missing objects, if it is doing that.
    pub fn source(&self) -> Option<OsdId> {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return None };
        let Step::Own { from, .. } = p.step else { return None };
        Some(from)
    }

    pub fn progress(&self, view: &dyn MapView) -> Progress {
        let mut progress = Progress::default();
        let p = match &self.role {
            Role::Primary(Primary::Peering(p)) => p,
            Role::Primary(Primary::Undersized) => {
                progress.step = "Peering/Incomplete";
                let served =
                    self.local.info.past.intervals.iter().flat_map(|i| i.acting.iter().copied());
                let down: BTreeSet<OsdId> =
                    served.filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect();
                progress.blocked_by = down.into_iter().collect();
                return progress;
            }
            _ => {
                self.targets.progress(&mut progress);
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
            Step::NoCopy => "Peering/NoCopy",
            Step::OldLease => "Peering/WaitReadable",
            Step::Lending => "Peering/WaitActingChange",
            Step::AuthorityLog { .. } => "Peering/GetLog",
            Step::Search => "Peering/GetMissing",
            Step::Own { copy, .. } => {
                progress.copying = in_flight(self.local.me, copy);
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
        progress.asked = match p.step {
            Step::Search => self.search.silent().collect(),
            _ => silent.copied().collect(),
        };
        if matches!(p.step, Step::Blocked) {
            progress.blocked_by = p.survey(&self.local).blocked_by(view).into_iter().collect();
        }
        progress
    }

    /// Drops the replies of OSDs that are down, since an OSD outside the acting set can go down without ending the
    /// interval. Returns false if peering has to restart, because the authoritative log was being fetched from such an
    /// OSD.
    pub(super) fn forget_down(&mut self, view: &dyn MapView) -> bool {
        self.search.retain(|osd| view.is_up(osd));
        let Some(p) = self.peering() else { return true };
        match p.step {
            Step::AuthorityLog { from, .. } | Step::Own { from, .. } => view.is_up(from),
            Step::Search | Step::Members(_) | Step::Activating { .. } => true,
            _ => {
                let before = p.replies.len();
                p.replies.retain(|osd, _| view.is_up(*osd));
                p.unreadable.retain(|osd| view.is_up(*osd));
                if p.replies.len() < before {
                    p.step = Step::Info;
                }
                true
            }
        }
    }

    /// Sends the queries that are still needed, and chooses the authoritative log once nothing has to be waited for.
    pub(super) fn poll(&mut self, now: Instant, view: &dyn MapView, fx: &mut Vec<Effect>) {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        if !p.is_asking() {
            return;
        }
        let survey = p.survey(&self.local);
        let is_lease_over = survey.old_leases_end(view, self.interval_began) <= now;
        let conclusion = survey.conclude(view, self.damaged.map(|(osd, _)| osd));

        let p = self.peering().expect("the role was just looked at");
        p.step = match conclusion {
            Conclusion::Ask(silent) => {
                let unasked = silent.into_iter().filter(|osd| p.asked.insert(*osd));
                fx.extend(unasked.map(|to| Effect::Send { to, body: Body::Query }));
                Step::Info
            }
            Conclusion::Blocked => Step::Blocked,
            _ if !is_lease_over => Step::OldLease,
            Conclusion::NoCopy => Step::NoCopy,
            Conclusion::Damaged(holder) => return self.on_no_whole_copy(view, holder, fx),
            Conclusion::Whole(authority) => return self.follow_authority(view, &authority, fx),
        };
    }

    /// Goes on with the authoritative log in this acting set, or requests a better one.
    fn follow_authority(
        &mut self,
        view: &dyn MapView,
        authority: &Authority,
        fx: &mut Vec<Effect>,
    ) {
        let me = self.local.me;
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        if let Some(acting) = p.survey(&self.local).better_acting(view, authority) {
            self.peering().expect("still peering").step = Step::Lending;
            fx.push(Effect::PgTemp { acting });
            return;
        }
        let (best, authority) = (authority.osd(), authority.copy());
        self.search = Search::among(view, me, &self.local.log);
        // Copies that were activated together have one history, so ours can continue if it reaches the other's tail.
        let continues = self.local.info.state == CopyState::Complete
            && self.local.info.last_started == authority.last_started
            && self.local.log.contains(authority.tail.max(self.local.log.tail()));
        let request = if continues { Body::GetLog } else { Body::GetLogAndExecuted };
        let p = self.peering().expect("still peering");
        match best {
            osd if osd == me => self.step_search(fx),
            from => {
                p.step = Step::AuthorityLog { from, request: Box::new(request.clone()) };
                fx.push(Effect::Send { to: from, body: request });
            }
        }
        self.ask_monitor(fx);
    }

    pub(super) fn note_expired_leases(&mut self, from: OsdId, expired: Vec<OsdId>) {
        if let Some(peering) = self.peering() {
            peering.expired.insert(from, expired);
        }
    }

    pub(super) fn on_info(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        from: OsdId,
        info: Option<CopyInfo>,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_active() {
            return info.into_iter().for_each(|info| self.on_stray(from, &info, fx));
        }
        let Some(p) = self.peering() else { return };
        if matches!(p.step, Step::Search) {
            if self.search.on_info(from, info) {
                self.step_search(fx);
            }
            return;
        }
        if p.is_asking() {
            if info.is_some() {
                p.unreadable.remove(&from);
            }
            if p.replies.insert(from, info).is_none() {
                p.heard_at = now;
            }
            self.poll(now, view, fx);
        }
    }

    /// Handles the reply of an OSD that cannot load its copy.
    pub(super) fn on_unreadable(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        from: OsdId,
        fx: &mut Vec<Effect>,
    ) {
        if let Some(p) = self.peering().filter(|p| p.is_asking()) {
            p.unreadable.insert(from);
        }
        self.on_info(now, view, from, None, fx);
    }

    /// Handles the report of a stray: a copy on an OSD from which the PG has moved away.
    fn on_stray(&mut self, from: OsdId, info: &CopyInfo, fx: &mut Vec<Effect>) {
        if self.local.info.mapping.names(from) {
            return;
        }
        fx.push(Effect::Stray(from));
        if self.search.has_missed(&self.local.log, from, info) {
            // The stray may have unfound objects. Any change of the acting set begins an interval, and with it a
            // search.
            let mapping = &self.local.info.mapping;
            let stay = mapping.acting.iter().map(|m| m.osd).take(mapping.size as usize - 1);
            fx.push(Effect::PgTemp { acting: stay.chain([from]).collect() });
        }
    }

    /// Handles the log and the missing set (`dirty`) that another OSD has sent in reply to `GetLog`.
    pub(super) fn on_log(
        &mut self,
        view: &dyn MapView,
        from: OsdId,
        LogReply { info, entries, dirty, executed }: LogReply,
        fx: &mut Vec<Effect>,
    ) {
        let Some(log) = decoded(from, log_from(info.tail, &entries), fx) else { return };
        if self.is_active() {
            return self.targets.on_log(&self.local, from, &info, &log, dirty, fx);
        }
        let after = meta_object(self.local.id);
        let Role::Primary(Primary::Peering(p)) = &mut self.role else { return };
        match &mut p.step {
            Step::AuthorityLog { from: authority, .. } if *authority == from => {
                self.search = Search::among(view, self.local.me, &log);
                let (info, dirty) = (self.local.copy_info(), self.local.dirty().cloned().collect());
                match (Source { info, log: &self.local.log, dirty }).has_any(&log) {
                    true => self.yield_to(from, fx),
                    false => self.start_own(from, log, &executed, true, fx),
                }
            }
            Step::Search => {
                if self.next_source() != Some(from) {
                    return;
                }
                self.search.on_examined(from);
                let source = Source { info, log: &log, dirty: dirty.into_iter().collect() };
                match source.deliver(&self.local.log, self.local.epoch) {
                    Some(log) => self.start_own(from, log, &executed, false, fx),
                    None => self.step_search(fx),
                }
            }
            Step::Members(members) => {
                let Some(step @ MemberStep::GetLog) = members.get_mut(&from) else { return };
                let repair = compare(&self.local.log, Some(&self.local.changed), &log);
                *step = member_step(repair, dirty, &self.local.log, after);
                if let Some(body) = prepare_body(step) {
                    fx.push(Effect::Send { to: from, body });
                }
                self.step_members(fx);
            }
            _ => {}
        }
    }

    /// Begins to bring this copy in line with `log`, by pulling objects from `from`. With `in_parts`, that OSD has a
    /// record of the changed blocks, so only those are requested.
    fn start_own(
        &mut self,
        from: OsdId,
        log: PgLog,
        executed: &[u8],
        in_parts: bool,
        fx: &mut Vec<Effect>,
    ) {
        let repair = if self.local.info.state == CopyState::Incomplete {
            Repair::Everything
        } else {
            compare(&log, None, &self.local.log)
        };
        let (keep, reset, copy, objects) = match repair {
            Repair::Everything | Repair::Unnamed { .. } => {
                let Some(executed) = decoded(from, Executed::from_message(executed), fx) else {
                    return;
                };
                (
                    log.tail(),
                    Some(executed),
                    Copying::everything(meta_object(self.local.id)),
                    Vec::new(),
                )
            }
            Repair::Objects { common, mut objects, mut other } => {
                objects.extend(self.local.dirty.iter().cloned());
                other.extend(self.local.dirty.iter().cloned());
                let list = objects.iter().cloned().collect();
                let base = if in_parts { common.version } else { 0 };
                (common, None, Copying::objects(objects, base, other), list)
            }
        };
        let wipe = reset.is_some();
        let nothing = copy.queue.is_empty() && !wipe;
        let p = self.peering().expect("called while peering");
        let (log, copy, pulled) = (Box::new(log), Box::new(copy), Pulled::default());
        p.step = Step::Own { from, log, keep, reset, copy, pulled };
        if nothing {
            self.on_prepared_here(fx);
        } else {
            self.local.prepare(wipe, objects, true, fx);
        }
    }

    /// Begins to pull objects, because the primary's own missing set is durable.
    pub(super) fn on_prepared_here(&mut self, fx: &mut Vec<Effect>) {
        if let Some(Peering { step: Step::Own { copy, .. }, .. }) = self.peering() {
            copy.prepared = true;
            self.step_own(fx);
        }
    }

    /// Records which parts of an object a pulled chunk has changed. Call this for each chunk that is stored.
    pub fn note_chunk(&mut self, object: &HObject, chunk: &Chunk) {
        if let Some(Peering { step: Step::Own { copy, pulled, .. }, .. }) = self.peering()
            && copy.base_of(object).is_some()
        {
            pulled.note(object, chunk);
        }
    }

    /// Requests the next objects of this primary, and adopts the authoritative log when all have arrived.
    fn step_own(&mut self, fx: &mut Vec<Effect>) {
        let Some(Peering { step, .. }) = self.peering() else { return };
        let Step::Own { from, copy, .. } = step else { return };
        if let Some(after) = copy.wants_listing() {
            fx.push(Effect::Send { to: *from, body: Body::List { after } });
        }
        while let Some((object, base)) = copy.next() {
            fx.push(Effect::Pull { from: *from, object, base });
        }
        if !copy.done() {
            return;
        }
        let Step::Own { log, keep, reset, pulled, .. } = std::mem::take(step) else { return };
        let entries = log.after(keep.version).cloned().collect();
        // This copy now equals the authoritative one, so it takes over its last activation and its past intervals.
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        self.local.log.raise_user_version(log.last_user_version());
        let known = p.survey(&self.local).knowledge();
        (self.local.info.last_started, self.local.info.past) = (known.started, known.past);
        let meta = self.local.become_whole(keep, reset, entries, &pulled);
        fx.push(Effect::meta(meta, Token::Nothing));
        self.step_search(fx);
    }

    fn next_source(&self) -> Option<OsdId> {
        self.search.next(&self.local.log, self.damaged.map(|(osd, _)| osd))
    }

    /// Sends the requests that the search for unfound objects still needs, or begins to recover the replicas if there
    /// are none.
    fn step_search(&mut self, fx: &mut Vec<Effect>) {
        if self.local.log.marks().is_empty() {
            self.search = Search::default();
        }
        let queries = self.search.silent().map(|to| Effect::Send { to, body: Body::Query });
        let log = self.next_source().map(|to| Effect::Send { to, body: Body::GetLog });
        let requests: Vec<Effect> = queries.chain(log).collect();
        if requests.is_empty() {
            return self.start_members(fx);
        }
        fx.extend(requests);
        self.peering().expect("called while peering").step = Step::Search;
    }

    fn start_members(&mut self, fx: &mut Vec<Effect>) {
        let head = self.local.log.head();
        let tail = self.local.log.tail();
        let me = self.local.me;
        let after = meta_object(self.local.id);
        let acting: Vec<OsdId> = self.local.info.mapping.acting.iter().map(|m| m.osd).collect();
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
                    let copy = Box::new(Copying::everything(after.clone()));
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

    /// Begins to push objects to a replica that has stored its missing set.
    pub(super) fn on_prepared(&mut self, from: OsdId, kept: Option<u64>, fx: &mut Vec<Effect>) {
        if self.is_active() {
            return self.targets.on_prepared(&self.local, from, kept, fx);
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

    /// Pushes the next objects to the replicas. Activates them when all are up to date and our `up_thru` has been
    /// raised.
    pub(super) fn step_members(&mut self, fx: &mut Vec<Effect>) {
        let (me, announced) = (self.local.me, self.announced);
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
            let entries = self.local.log.after(keep.version).map(|e| e.bytes().clone()).collect();
            let executed = self.local.executed.to_message(reset);
            let body = Body::Activate { keep, reset, entries, executed };
            fx.push(Effect::Send { to: osd, body: body.clone() });
            waiting.insert(osd, body);
        }
        // The PG also waits until the primary's own record of the activation is durable.
        waiting.insert(me, Body::Activated);
        self.peering().expect("still peering").step = Step::Activating { waiting };
        let head = self.local.log.head();
        self.adopt(head, None, Vec::new(), fx);
    }

    pub(super) fn on_pushed(&mut self, to: OsdId, object: HObject, fx: &mut Vec<Effect>) {
        if self.is_active() {
            return self.targets.on_pushed(to, &object, fx);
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
        let keeps = self.local.is_kept();
        if let Role::Primary(Primary::Peering(p)) = &mut self.role
            && let Step::Own { from, copy, log, .. } = &mut p.step
            && *from == osd
        {
            if keeps && copy.listing && copy.cursor.as_ref() == Some(&after) {
                copy.surplus_pages += 1;
                let (after, objects, as_of) = (after.clone(), objects.clone(), log.head().version);
                fx.push(Effect::RemoveSurplus { after, objects, done, as_of });
            }
            copy.on_listed(&after, &objects, done, &self.local.changed);
            self.step_own(fx);
        }
    }

    /// Notes that this primary has removed its surplus objects in the range of one more page of the listing.
    pub(super) fn on_own_surplus_removed(&mut self, fx: &mut Vec<Effect>) {
        if let Some(Peering { step: Step::Own { copy, .. }, .. }) = self.peering() {
            copy.surplus_pages = copy.surplus_pages.saturating_sub(1);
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
            return self.targets.on_listed(&self.local, &after, &objects, done, fx);
        }
        if let Role::Primary(Primary::Peering(p)) = &mut self.role
            && let Step::Members(members) = &mut p.step
        {
            for step in members.values_mut() {
                if let MemberStep::Copy { copy, .. } = step {
                    copy.on_listed(&after, &objects, done, &self.local.changed);
                }
            }
            self.step_members(fx);
        }
    }

    pub(super) fn on_activated(&mut self, view: &dyn MapView, osd: OsdId, fx: &mut Vec<Effect>) {
        if self.is_active() {
            return self.targets.on_whole(&self.local, osd, fx);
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
        if self.local.info.mapping.sealed {
            self.role = Role::Primary(Primary::Sealed);
            return;
        }
        self.local.assert_activated();
        self.role = Role::Primary(Primary::Active);
        self.targets.start(&self.local, fx);
        let is_stray = |osd: &OsdId| !self.local.info.mapping.names(*osd) && view.is_up(*osd);
        fx.extend(strays.into_iter().filter(is_stray).map(Effect::Stray));
        fx.push(Effect::Active);
    }

    /// If the PG is `down`, what it waits for.
    pub fn awaited(&self) -> Option<Awaited> {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return None };
        let survey = (p.state() == PgState::Down).then(|| p.survey(&self.local))?;
        let known = survey.knowledge();
        let unknown = known.past.unknown.then(Vec::new);
        let acting_sets = survey.unproven().map(|i| i.acting).chain(unknown).collect();
        let osds_where = |test: &dyn Fn(&CopyInfo) -> bool| {
            survey.copies().iter().filter(|(_, copy)| test(copy)).map(|(osd, _)| *osd).collect()
        };
        let in_repair = osds_where(&|copy| {
            copy.state == CopyState::Recovering && copy.last_started == known.started
        });
        Some(Awaited { acting_sets, in_repair, in_doubt: osds_where(&|copy| copy.doubt.is_some()) })
    }

    /// Whether this primary serves no writes until the operator gives up the unfound objects with `mark_unfound_lost`.
    pub fn awaits_verdict(&self) -> bool {
        matches!(&self.role, Role::Primary(Primary::Peering(p)) if matches!(p.step, Step::Unfound))
    }

    /// Whether this primary waits for `osd force-create-pg`, because no OSD has a copy.
    pub fn has_no_copy(&self) -> bool {
        matches!(&self.role, Role::Primary(Primary::Peering(p)) if matches!(p.step, Step::NoCopy))
    }

    /// The unfound objects, if there are any. The list is incomplete for a copy whose backfill had not ended.
    pub fn unfound(&self) -> Option<Vec<&HObject>> {
        let marks = self.local.log.marks();
        match self.awaits_verdict() {
            true => Some(self.local.dirty.iter().collect()),
            false if marks.is_empty() || !self.is_active() => None,
            false => Some(marks.iter().map(|(object, _)| object).collect()),
        }
    }

    /// Whether `object` can be read while the PG waits for `mark_unfound_lost`. After an unfinished backfill no object
    /// is known to be current, so none can.
    pub fn is_found(&self, object: &HObject) -> bool {
        self.awaits_verdict()
            && self.local.info.state == CopyState::Recovering
            && self.local.dirty.iter().all(|unfound| unfound.hash != object.hash)
    }

    /// Handles the case that the best remaining copy, that of `holder`, may be missing something.
    fn on_no_whole_copy(&mut self, view: &dyn MapView, holder: OsdId, fx: &mut Vec<Effect>) {
        if holder != self.local.me {
            return self.yield_to(holder, fx);
        }
        let Role::Primary(Primary::Peering(p)) = &mut self.role else { return };
        let (survey, info) = (p.survey(&self.local), &self.local.info);
        let can_serve = info.state == CopyState::Recovering && !info.mapping.is_erasure_coded();
        if !can_serve || survey.has_damaged_witness() {
            p.step = Step::Unfound;
            return;
        }
        let history = survey.history();
        unfound::fork(&mut self.local, history, fx);
        self.start_interval(self.interval_began, view, fx);
    }

    /// Asks the monitor to make `osd` the primary.
    fn yield_to(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        let mapping = &self.local.info.mapping;
        let others = mapping.acting.iter().map(|m| m.osd).filter(|other| *other != osd);
        let acting = std::iter::once(osd).chain(others).take(mapping.size as usize).collect();
        fx.push(Effect::PgTemp { acting });
        self.peering().expect("called while peering").step = Step::Lending;
    }

    /// Carries out `mark_unfound_lost` in a PG that is `down` for it, and peers again.
    pub(super) fn on_verdict(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        removed: &BTreeSet<HObject>,
        changed: BTreeMap<HObject, Vec<TxnOp>>,
        fx: &mut Vec<Effect>,
    ) {
        if !self.awaits_verdict() {
            return;
        }
        let objects: BTreeSet<HObject> =
            self.local.dirty().chain(changed.keys()).cloned().collect();
        let goes = |o: &HObject| removed.contains(o);
        let remove = |o: &HObject| vec![MetaChange::RemoveObject(Box::new(o.clone()))];
        fx.extend(
            objects.iter().filter(|o| goes(o)).map(|o| Effect::meta(remove(o), Token::Nothing)),
        );
        let with_log = unfound::change_heads(&self.local, changed, fx);

        let next = self.next_version();
        let mut meta = if self.local.info.state == CopyState::Incomplete {
            // The new log overlaps with no other, so every replica is backfilled from this copy.
            let user_version = self.local.log.last_user_version();
            let meta = self.adoption(next, Some(Executed::default()), Vec::new());
            self.local.log.raise_user_version(user_version);
            meta
        } else {
            let entries = unfound::verdict_entries(&objects, removed, next);
            self.adoption(self.local.log.head(), None, entries)
        };

        meta.extend(with_log);
        fx.push(Effect::meta(meta, Token::Activated(self.local.info.since)));
        self.start_interval(now, view, fx);
    }

    /// Handles a read error of this peering primary in an object that a replica needs. Returns true if the object must
    /// not be sent, because another OSD takes over.
    ///
    /// The replicas have begun to replace their objects, and roll them back in a new interval. So an OSD with a
    /// complete copy is made the primary, preferably one of the acting set.
    pub fn on_own_damage(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) -> bool {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return false };
        let (mapping, mark) = (&self.local.info.mapping, (self.local.me, self.local.info.since));
        if self.damaged.is_some_and(|damaged| damaged != mark) {
            return false;
        }
        let whole = p.survey(&self.local).whole_others().filter(|osd| view.is_up(*osd));
        let Some(other) = whole.min_by_key(|osd| !mapping.contains(*osd)) else {
            return false;
        };
        let mut acting: Vec<OsdId> = mapping.acting.iter().map(|m| m.osd).collect();
        acting.retain(|osd| *osd != other);
        acting.insert(0, other);
        acting.truncate(mapping.size as usize);
        fx.push(Effect::PgTemp { acting });
        self.damaged = Some(mark);
        true
    }

    /// Handles a replica that has no space for the objects that it needs. The PG could take no deletes while it peers,
    /// so the complete copies serve without `osd`, which becomes a recovery target.
    pub(super) fn on_too_full(&mut self, view: &dyn MapView, osd: OsdId, fx: &mut Vec<Effect>) {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return };
        let mapping = &self.local.info.mapping;
        let candidates: Vec<OsdId> = match &p.step {
            Step::Own { .. } if osd == self.local.me => {
                p.survey(&self.local).whole_others().filter(|other| view.is_up(*other)).collect()
            }
            Step::Members(members)
                if matches!(members.get(&osd), Some(MemberStep::Copy { .. })) =>
            {
                mapping.acting.iter().map(|m| m.osd).filter(|other| *other != osd).collect()
            }
            _ => return,
        };
        if let Some(acting) = p.survey(&self.local).cut_to_size(view, candidates)
            && mapping.may_serve_with(&acting)
        {
            fx.push(Effect::PgTemp { acting });
        }
    }

    /// Handles the source's report that part of an object for this primary is lost. Returns true if peering restarts.
    pub fn on_source_damage(
        &mut self,
        now: Instant,
        view: &dyn MapView,
        fx: &mut Vec<Effect>,
    ) -> bool {
        let Role::Primary(Primary::Peering(p)) = &self.role else { return false };
        let Step::Own { from, .. } = p.step else { return false };
        let was_whole = self.local.can_undo()
            && self.local.info.last_started == p.survey(&self.local).knowledge().started;
        if self.damaged.is_some()
            || !was_whole && p.survey(&self.local).whole_others().all(|osd| osd == from)
        {
            return false;
        }
        self.damaged = Some((from, self.local.info.since));
        self.start_interval(now, view, fx);
        true
    }

    /// Repeats the requests that have had no reply, and does the PG's other periodic work.
    pub(super) fn on_tick(&mut self, now: Instant, view: &dyn MapView, fx: &mut Vec<Effect>) {
        let me = self.local.me;
        self.report_if_stray(fx);
        self.ask_monitor(fx);
        self.publish_complete(fx);
        if self.is_active() {
            self.targets.on_tick(&self.local, fx);
            for write in unfound::renewals(&self.local.log, self.next_version()) {
                self.submit(write, fx);
            }
        }
        self.tick_surplus_scan(fx);
        let Some(p) = self.peering() else { return };
        match &mut p.step {
            Step::Info | Step::Blocked | Step::OldLease | Step::Unfound | Step::NoCopy => {
                p.asked.clear();
                fx.extend(
                    p.unreadable.iter().map(|to| Effect::Send { to: *to, body: Body::Query }),
                );
                self.poll(now, view, fx);
            }
            // The OSDs of the requested `pg_temp` may have gone down, so the choice is made again.
            Step::Lending => {
                p.step = Step::Info;
                self.poll(now, view, fx);
            }
            Step::Search => self.step_search(fx),
            Step::AuthorityLog { from, request } => {
                fx.push(Effect::Send { to: *from, body: (**request).clone() });
            }
            Step::Own { from, copy, .. } => {
                let to = *from;
                if copy.listing
                    && let Some(after) = copy.cursor.clone()
                {
                    fx.push(Effect::Send { to, body: Body::List { after } });
                }
            }
            Step::Members(members) => {
                for (osd, step) in members.iter() {
                    if matches!(step, MemberStep::GetLog) {
                        fx.push(Effect::Send { to: *osd, body: Body::GetLog });
                    } else if let Some(body) = prepare_body(step) {
                        fx.push(Effect::Send { to: *osd, body });
                    }
                    if let MemberStep::Copy { copy, .. } = step
                        && let Some(after) = copy.cursor.clone().filter(|_| copy.listing)
                    {
                        fx.push(Effect::List { after });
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

/// Decodes a log that a peer has sent.
fn log_from(tail: EVersion, entries: &[Bytes]) -> types::enc::Result<PgLog> {
    let mut log = PgLog::new(tail);
    Entry::parse_after(tail, entries)?.into_iter().for_each(|entry| log.append(entry));
    Ok(log)
}

fn member_step(repair: Repair, dirty: Vec<HObject>, log: &PgLog, after: HObject) -> MemberStep {
    match repair {
        Repair::Everything | Repair::Unnamed { .. } => MemberStep::Copy {
            keep: log.tail(),
            reset: true,
            copy: Box::new(Copying::everything(after)),
        },
        Repair::Objects { common, mut objects, mut other } => {
            objects.extend(dirty.iter().cloned());
            other.extend(dirty);
            let (keep, reset) = log.follow_from(common);
            if objects.is_empty() {
                return MemberStep::Ready { keep, reset };
            }
            let copy = Box::new(Copying::objects(objects, common.version, other));
            MemberStep::Copy { keep, reset, copy }
        }
    }
}

/// The request that makes a replica store its missing set, unless it has done so.
fn prepare_body(step: &MemberStep) -> Option<Body> {
    match step {
        MemberStep::Copy { copy, .. } if !copy.prepared => Some(copy.prepare(false)),
        _ => None,
    }
}
