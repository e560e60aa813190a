//! The primary's part of a scrub: it asks every replica about a few objects at a time, and compares the replies.
//!
//! A shard scrubs one PG at a time, as a rule only a clean one, and once it has a slot on each of its OSDs. No client waits
//! for a scrub, and the scheduler paces it. A request whose replies are not all of the same version is repeated.

use super::reserver::Reserver;
use super::scanner::{LOOK_BYTES, LOOK_PAIRS};
use super::{Findings, LargeOmaps, compare, records};
use crate::context::{
    Action, BackendScrub, Context, DAMAGE_REPORT, OBJECT_BYTES, OBJECTS_AT_HAND, Out, PgContext,
    PgSlot, Pgs, ScanRequest, ScrubAction, ScrubLevel, Step, Work, objects_in, pg_range,
};
use crate::pg::scrub_record::{Kind, Policy};
use crate::pg::{PgState, scheme};
use crate::scheduler::Class;
use maps::pool::pool_flags;
use maps::{OsdMap, PgPool, map_flags};
use messenger::messages::internal::pg_state;
use messenger::messages::peer::{Body, Look, Place, Seen, SeenObject};
use messenger::messages::scrub::{ScrubOrder, ScrubSlot};
use seastore::Miss;
use std::collections::BTreeMap;
use std::time::Duration;
use types::bound::Bound;
use types::{Epoch, HObject, Instant, OsdId, PgId};

/// The objects of one request in a deep scrub, and in a light one.
const OBJECTS_DEEP: Bound = Bound { name: "osd.deep_scrub_objects", value: 64, least: 1 };
const OBJECTS_LIGHT: Bound = Bound { name: "osd.scrub_objects", value: 256, least: 1 };

/// Silence after which replicas are asked again.
const PATIENCE: Duration = Duration::from_secs(3);
/// Requests without comparable replies, one after the other, after which the scrub ends. Silence counts for more.
const TRIES_MAX: u32 = 200;
const TRIES_OF_SILENCE: u32 = 20;
/// After a scrub that could not be done or a repair that did not help, doubled with each one that follows.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3600);
/// The pause before a request is repeated.
const AGAIN: Duration = Duration::from_millis(10);

/// The running scrub.
#[derive(Debug)]
struct Scrub {
    pg: PgId,
    since: Epoch,
    level: ScrubLevel,
    /// It was requested, so it is queued again if it cannot end.
    is_ordered: bool,
    /// Everything up to this object has been compared, except for its part after `from`.
    after: HObject,
    from: Option<Place>,
    /// The number of the request in flight, and where to continue after it.
    number: u32,
    next: Option<(HObject, Option<Place>)>,
    replies: BTreeMap<OsdId, Seen>,
    /// The primary's own scan has not ended, so the others may need more time as well.
    is_scanning: bool,
    tries: u32,
    resume_at: Instant,
    findings: Findings,
    large_omaps: LargeOmaps,
    /// All objects have been compared, and the back end is checking its data.
    is_at_backend: bool,
}

impl Scrub {
    /// The replicas have been compared, so the back end checks what it stores outside them.
    fn pass_to_backend(&mut self, cx: &mut PgContext<'_>) {
        // The timer only notices the end of the interval.
        self.resume_at = cx.now.mono + PATIENCE;
        if !std::mem::replace(&mut self.is_at_backend, true) {
            let repairs = self.level >= ScrubLevel::Repair || cx.settings.scrub.errors_repaired > 0;
            let (errors, deep_errors) = self.findings.errors();
            // A PG that was never written and has chunks has lost all its log positions, which may yet be restored.
            let is_written = cx.pg.log().head().version > 0;
            // An object whose repair has not ended may not name all its chunks.
            let removes_orphans = is_written && errors == deep_errors && !cx.pg.is_being_copied();
            let (number, level) = (self.number, self.level);
            let order = BackendScrub { number, level, repairs, removes_orphans };
            cx.defer(Action::Backend(self.pg, order));
        }
    }
}

#[derive(Debug, Default)]
pub struct Scrubber {
    scrub: Option<Scrub>,
    /// The slots of the running scrub, or of the next one.
    reserver: Reserver,
    /// The number of the last request.
    last_number: u32,
    /// The PGs that are to be scrubbed even if that is not due.
    queue: BTreeMap<PgId, ScrubLevel>,
    /// After a failed scrub or repair: when the next scrub may start, and how long that pause is.
    pauses: BTreeMap<PgId, (Instant, Duration)>,
    /// The errors for which each PG was last repaired, until a scrub finds another number.
    repaired: BTreeMap<PgId, u64>,
    /// What the last scrub of each PG has found, until the interval ends.
    findings: BTreeMap<PgId, Findings>,
}

impl Scrubber {
    /// Sends the next request of the running scrub, if that is due.
    pub fn poll(&mut self, cx: &mut Context<'_>) {
        if let Some(scrub) = self.scrub.as_ref().filter(|scrub| cx.now.mono >= scrub.resume_at) {
            match &mut cx.resolve(scrub.pg) {
                Some(cx) => self.ask_replicas(cx),
                None => drop(self.take_scrub(cx.out)),
            }
        }
        self.reserver.poll(cx.now.mono, cx.out);
    }

    /// Ends the running scrub, and releases its slots.
    fn take_scrub(&mut self, out: &mut Vec<Out>) -> Option<Scrub> {
        let scrub = self.scrub.take()?;
        self.reserver.release(out);
        Some(scrub)
    }

    pub fn on_slot(&mut self, now: Instant, from: OsdId, reply: ScrubSlot) {
        self.reserver.on_reply(now, from, reply);
    }

    /// Queues a scrub. One scrub serves all requests for a PG, so it has the highest of their levels.
    pub fn request(&mut self, pg: PgId, level: ScrubLevel) {
        let queued = self.queue.entry(pg).or_insert(level);
        *queued = level.max(*queued);
    }

    /// A replica has an unreadable block. A running scrub of the PG may still reach it.
    pub fn on_suspect(&mut self, cx: &mut PgContext<'_>) {
        if self.scrub.as_ref().is_none_or(|scrub| scrub.pg != cx.pg.id()) {
            cx.request_repair();
        }
    }

    /// Asks the primary of each suspect object for a scrub with repair.
    pub fn report_suspects(&mut self, cx: &mut Context<'_>) {
        for object in cx.hints.suspects().cloned().collect::<Vec<_>>() {
            let id = cx.view.map.fold_pg(PgId { pool: object.pool, seed: object.hash });
            match &mut cx.resolve(id) {
                Some(cx) => match cx.pg.mapping().primary {
                    Some(primary) if primary == cx.me => self.on_suspect(cx),
                    Some(primary) => cx.send(
                        primary,
                        Body::Repair {
                            object,
                            number: DAMAGE_REPORT,
                            remedy: messenger::messages::peer::Remedy::Mend,
                        },
                    ),
                    None => {}
                },
                None => cx.hints.clear_suspects(cx.store, |suspect| *suspect == object),
            }
        }
    }

    /// Queues the scrubs that the monitor has ordered.
    pub fn order(&mut self, pgs: &Pgs, order: &ScrubOrder) {
        let is_meant = |id: &PgId| order.pgs.is_empty() || order.pgs.contains(id);
        for (id, slot) in pgs.iter().filter(|(id, slot)| slot.is_primary() && is_meant(id)) {
            self.forget(*id);
            // A light one would forget what only a deep one sees.
            let is_deep = order.deep || slot.record().deep_errors > 0;
            let level = if is_deep { ScrubLevel::Deep } else { ScrubLevel::Light };
            self.request(*id, if order.repair { ScrubLevel::OrderedRepair } else { level });
        }
    }

    pub fn next_deadline(&self) -> Instant {
        let resume_at = self.scrub.as_ref().map_or(Instant::NEVER, |scrub| scrub.resume_at);
        resume_at.min(self.reserver.next_deadline())
    }

    /// The next scrub. Requested scrubs come before those that are only due, and among those the PG that has waited longest.
    /// A PG that waits for its slots keeps its place.
    fn choose(&self, cx: &Context<'_>) -> Option<(PgId, ScrubLevel)> {
        let is_ready = |slot: &PgSlot, request: Option<ScrubLevel>| {
            allows_scrub(slot, request)
                && self.pauses.get(&slot.id()).is_none_or(|(until, _)| cx.now.mono >= *until)
        };
        let is_other = |id: &PgId| self.reserver.pg() != Some(*id);
        let queue = self.queue.iter().map(|(id, level)| (*id, *level));
        let ordered = queue
            .filter(|(id, level)| cx.pgs.get(id).is_some_and(|slot| is_ready(slot, Some(*level))));
        let map = &cx.view.map;
        let due =
            cx.pgs.iter().filter(|(_, slot)| is_ready(slot, None)).filter_map(|(id, slot)| {
                let policy = policy_of(cx.settings.scrub, map, map.pool(id.pool)?);
                let kind = slot.record().due(*id, &policy, cx.now.wall)?;
                let level = if kind == Kind::Deep { ScrubLevel::Deep } else { ScrubLevel::Light };
                Some((*id, level))
            });
        ordered
            .min_by_key(|(id, _)| is_other(id))
            .or_else(|| due.min_by_key(|(id, _)| (is_other(id), cx.pgs[id].record().light.1)))
    }

    /// Reserves the slots for the next scrub, and starts it when it has them.
    pub fn start_next(&mut self, cx: &mut Context<'_>) {
        if self.scrub.is_some() {
            return;
        }
        let Some((pg, level)) = self.choose(cx) else { return self.reserver.release(cx.out) };
        let cx = &mut cx.resolve(pg).expect("the PG was just found");
        let Some((start, _)) = pg_range(cx.view, pg) else { return self.reserver.release(cx.out) };
        let (mapping, is_ordered) = (cx.pg.mapping(), self.queue.contains_key(&pg));
        let members = mapping.acting.iter().chain(mapping.positions.iter().flatten());
        let osds = members.map(|member| member.osd);
        self.reserver.request((pg, cx.pg.since()), osds, is_ordered, cx.out);
        self.reserver.poll(cx.now.mono, cx.out);
        if !self.reserver.is_granted() {
            return;
        }
        self.queue.remove(&pg);
        cx.report_soon();
        self.last_number = self.last_number.wrapping_add(1);
        self.scrub = Some(Scrub {
            pg,
            since: cx.pg.since(),
            level,
            is_ordered,
            after: start,
            from: None,
            number: self.last_number,
            next: None,
            replies: BTreeMap::new(),
            is_scanning: false,
            tries: 0,
            resume_at: cx.now.mono,
            findings: Findings::default(),
            large_omaps: LargeOmaps::default(),
            is_at_backend: false,
        });
        self.ask_replicas(cx);
    }

    pub fn is_scrubbing(&self, pg: PgId, number: u32) -> bool {
        self.scrub.as_ref().is_some_and(|scrub| (scrub.pg, scrub.number) == (pg, number))
    }

    /// Abandons a scrub that cannot continue, and that a restart would not help.
    pub fn drop_scrub(&mut self, cx: &mut PgContext<'_>) {
        let Some(scrub) = self.take_scrub(cx.out) else { return };
        self.pause(scrub.pg, cx.now.mono);
        if scrub.is_ordered {
            self.request(scrub.pg, scrub.level);
        }
        cx.report_soon();
    }

    fn pause(&mut self, pg: PgId, now: Instant) {
        let last = self.pauses.get(&pg).map_or(Duration::ZERO, |(_, pause)| *pause);
        let pause = (last * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.pauses.insert(pg, (now + pause, pause));
    }

    /// Stops a scrub whose PG has changed since it began. It restarts when all replicas are present.
    fn give_up_scrub(&mut self, cx: &mut PgContext<'_>) {
        let Some(scrub) = self.take_scrub(cx.out) else { return };
        cx.report_soon();
        // One that was only due is still due, and as a request it would ignore the flags and hours.
        if cx.pg.is_primary() && scrub.is_ordered {
            self.request(scrub.pg, scrub.level);
        }
    }

    /// Asks every replica, this one too, to scan the next objects.
    pub fn ask_replicas(&mut self, cx: &mut PgContext<'_>) {
        let Some(scrub) = &mut self.scrub else { return };
        let (id, since) = (scrub.pg, scrub.since);

        if !allows_scrub(cx.pg, Some(scrub.level)) || cx.pg.since() != since {
            return self.give_up_scrub(cx);
        }
        if scrub.is_scanning {
            scrub.resume_at = cx.now.mono + PATIENCE;
            return;
        }
        if scrub.tries > TRIES_MAX {
            let text = format!("pg {id} is not scrubbed: some of its replicas do not respond");
            cx.alarm(text);
            return self.drop_scrub(cx);
        }
        let mut large = Vec::new();
        let step = match plan(cx, scrub, &mut large) {
            Ok(step) => step,
            Err(miss) => {
                let number = scrub.number;
                scrub.resume_at = cx.now.mono + PATIENCE;
                return cx.store.wait_task(&miss, Work::Scrub { pg: id, number }.into(), cx.out);
            }
        };
        let Some(look) = step else { return scrub.pass_to_backend(cx) };
        self.last_number = self.last_number.wrapping_add(1);
        let number = self.last_number;
        // The request has to follow the writes before it, so it takes their route.
        let next_hops: Vec<OsdId> = scheme::next_hops(cx.pg.mapping(), cx.me).collect();
        for (object, keys) in large.iter().filter(|(object, _)| scrub.large_omaps.add(object)) {
            let text = format!("pg {id}: Large omap object found: {object} has {keys} keys");
            cx.alarm(text);
        }
        let is_silent = scrub.next.is_some() && !scrub.replies.is_empty();
        scrub.tries += if is_silent { TRIES_OF_SILENCE } else { 1 };
        scrub.number = number;
        scrub.next = Some((look.upto.clone(), None));
        scrub.is_scanning = true;
        scrub.replies.clear();
        scrub.resume_at = cx.now.mono + PATIENCE;
        for osd in next_hops {
            cx.send(osd, Body::Look { number, look: Box::new(look.clone()) });
        }
        let request = ScanRequest::new(id, since, cx.me, number, look);
        cx.defer_scrub(ScrubAction::Scan(Box::new(request)));
    }

    /// Takes the result of the primary's own scan. `rest` is where the next request continues in its last object.
    pub fn on_scanned(
        &mut self,
        cx: &mut PgContext<'_>,
        number: u32,
        (seen, rest): (Seen, Option<Place>),
    ) {
        if self.is_scrubbing(cx.pg.id(), number)
            && let Some(scrub) = &mut self.scrub
            && let Some((_, from)) = &mut scrub.next
        {
            *from = rest;
            (scrub.is_scanning, scrub.resume_at) = (false, cx.now.mono + PATIENCE);
            self.on_seen(cx, cx.me, number, seen);
        }
    }

    /// Takes the result of a replica's scan.
    pub fn on_seen(&mut self, cx: &mut PgContext<'_>, from: OsdId, number: u32, seen: Seen) {
        let id = cx.pg.id();
        let Some(scrub) = &mut self.scrub else { return };
        if (scrub.pg, scrub.number) != (id, number) {
            return;
        }
        scrub.replies.insert(from, seen);
        if scrub.replies.len() < cx.pg.mapping().acting.len() {
            return;
        }
        let replies = std::mem::take(&mut scrub.replies);
        if let Some((osd, _)) = replies.iter().find(|(_, seen)| seen.failed) {
            let text = format!("pg {id}: osd.{osd} cannot read which objects it has: not scrubbed");
            cx.alarm(text);
            return self.drop_scrub(cx);
        }
        let as_of = replies.values().next().map_or(0, |seen| seen.as_of);
        if as_of == Seen::NOT_NOW || replies.values().any(|seen| seen.as_of != as_of) {
            scrub.resume_at = cx.now.mono + AGAIN;
            return;
        }
        let objects = replies.values().map(|seen| seen.objects.len() as u64).max().unwrap_or(0);
        let reads = scrub.level >= ScrubLevel::Deep && objects > 0;
        let bytes = if reads {
            LOOK_BYTES.get() as u64
        } else {
            (objects * OBJECT_BYTES).min(LOOK_BYTES.get() as u64)
        };
        for (object, finding) in differences(replies) {
            let text = format!("pg {id}: replicas of {object} are not the same: {finding}");
            cx.alarm(text);
            scrub.findings.add(object, finding);
        }
        if let Some((after, from)) = scrub.next.take() {
            (scrub.after, scrub.from) = (after, from);
        }
        scrub.tries = 0;
        scrub.resume_at = Instant::NEVER;
        cx.schedule(Class::Scrub, bytes, Step::Scrub(id, number));
    }

    /// Continues by the timer. Otherwise replies that come at once would keep the scrub running within one turn.
    pub fn on_step(&mut self, now: Instant, pg: PgId, number: u32) {
        if self.is_scrubbing(pg, number)
            && let Some(scrub) = &mut self.scrub
        {
            scrub.resume_at = now;
        }
    }

    /// See [`ScrubAction::BackendScrubbed`].
    pub fn on_backend_scrubbed(
        &mut self,
        cx: &mut PgContext<'_>,
        number: u32,
        errors: Option<u64>,
        repaired: u64,
    ) {
        cx.pg.count_repaired(repaired);
        let has_deep_errors =
            self.scrub.as_ref().is_some_and(|scrub| scrub.findings.errors().1 > 0);
        match errors {
            _ if !self.is_scrubbing(cx.pg.id(), number) => {}
            Some(errors) => self.end_scrub(cx, errors),
            // The back end may need one of those objects, so their repair cannot wait for it. The next scrub is deep.
            None if has_deep_errors => self.end_scrub(cx, 0),
            None => self.drop_scrub(cx),
        }
    }

    /// Everything has been compared. `backend_errors` were found by the back end, and not repaired.
    fn end_scrub(&mut self, cx: &mut PgContext<'_>, backend_errors: u64) {
        let Some(scrub) = self.take_scrub(cx.out) else { return };
        let (all, deep) = scrub.findings.errors();
        let errors = all + backend_errors;
        let is_unrepaired = self.repaired.get(&scrub.pg) == Some(&errors);
        if !is_unrepaired {
            self.forget(scrub.pg);
        }
        let now = (cx.pg.log().head(), cx.now.wall);
        let mut record = *cx.pg.record();
        record.light = now;
        record.light_errors = all - deep;
        // A light scrub finds copies whose xattrs are unreadable, but cannot tell that other deep errors are gone.
        record.deep_errors = record.deep_errors.max(deep);
        if scrub.level >= ScrubLevel::Deep {
            record.deep = now;
            record.deep_errors = deep + backend_errors;
            record.large_omaps = scrub.large_omaps.count();
        }
        self.findings.insert(scrub.pg, scrub.findings);
        records::publish(cx, record);
        let may_repair =
            scrub.level >= ScrubLevel::Deep && all <= cx.settings.scrub.errors_repaired;
        let is_ordered = scrub.level >= ScrubLevel::Repair;
        let repairs_findings = all > 0 && (is_ordered || may_repair);
        if repairs_findings {
            cx.defer_scrub(ScrubAction::RepairFindings { is_ordered });
        }
        if repairs_findings || is_ordered && backend_errors > 0 {
            self.repaired.insert(scrub.pg, errors);
            // A scrub follows each repair and each failed read of a replica, so lasting damage would keep the PG scrubbing.
            if is_unrepaired {
                self.pause(scrub.pg, cx.now.mono);
            }
        }
    }

    pub fn findings(&self, pg: PgId) -> Option<&Findings> {
        self.findings.get(&pg)
    }

    /// The bits of the PG's state that a running scrub sets.
    pub fn state(&self, pg: PgId) -> u64 {
        match self.scrub.as_ref().filter(|scrub| scrub.pg == pg).map(|scrub| scrub.level) {
            Some(ScrubLevel::Light) => pg_state::SCRUBBING,
            Some(_) => pg_state::SCRUBBING | pg_state::DEEP_SCRUB,
            None => 0,
        }
    }

    /// Whether the running scrub repairs, or `None` if none runs.
    #[cfg(test)]
    pub fn repairs(&self) -> Option<bool> {
        self.scrub.as_ref().map(|scrub| scrub.level >= ScrubLevel::Repair)
    }

    #[cfg(test)]
    pub fn is_queued(&self, pg: PgId) -> bool {
        self.queue.contains_key(&pg)
    }

    pub fn end_interval(&mut self, pg: PgId) {
        self.findings.remove(&pg);
    }

    /// Forgets the failed scrubs and repairs of a PG.
    pub fn forget(&mut self, pg: PgId) {
        self.pauses.remove(&pg);
        self.repaired.remove(&pg);
    }
}

/// Whether a PG may be scrubbed, because a scrub is due or on a `request`.
///
/// An erasure-coded PG requests a light scrub to have its orphans removed, and an OSD may be down for days. So for that
/// scrub a majority of the log positions is enough, unless the result would replace errors that all of them have shown.
fn allows_scrub(slot: &PgSlot, request: Option<ScrubLevel>) -> bool {
    let mapping = slot.mapping();
    if mapping.holes() == 0 {
        return slot.state() == PgState::ActiveClean;
    }
    request == Some(ScrubLevel::Light)
        && slot.is_active()
        && slot.is_settled()
        && 2 * mapping.acting.len() > mapping.size as usize
        && slot.record().light_errors == 0
}

/// What the scrub asks next, or `None` at the end of the PG. `large` gets the objects with too many omap keys, and their counts.
fn plan(
    cx: &PgContext<'_>,
    scrub: &Scrub,
    large: &mut Vec<(HObject, usize)>,
) -> Result<Option<Look>, Miss> {
    let (after, deep) = (&scrub.after, scrub.level >= ScrubLevel::Deep);
    let Some((_, end)) = pg_range(cx.view, scrub.pg) else { return Ok(None) };
    let look =
        |upto: &HObject, from| Some(Look { after: after.clone(), upto: upto.clone(), deep, from });
    if let Some(from) = &scrub.from {
        return Ok(look(after, from.clone()));
    }
    if *after >= end {
        return Ok(None);
    }
    let most = if deep { OBJECTS_DEEP } else { OBJECTS_LIGHT };
    let (mut last, mut bytes, mut pairs) = (None::<seastore::ObjectName>, 0, 0);
    let objects =
        objects_in(cx.store, after, &end).filter(|o| !o.as_ref().is_ok_and(|o| **o == *after));
    for (index, object) in objects.enumerate() {
        let ended = || Ok(look(last.as_deref().unwrap_or(&end), Place::default()));
        // Only the memory that a light scrub takes depends on the sizes, so it does without them.
        let found = object.and_then(|object| match cx.store.stat(&object) {
            Err(miss) if deep => Err(miss),
            stat => Ok((stat.ok().flatten().unwrap_or_default(), object)),
        });
        let (stat, object) = match found {
            _ if most.is_reached_by(index) => return ended(),
            Err(_) if index >= OBJECTS_AT_HAND => return ended(),
            found => found?,
        };
        bytes += stat.large_value_bytes;
        if deep {
            if stat.omap_count as u64 > cx.settings.scrub.large_omap_keys {
                large.push(((*object).clone(), stat.omap_count));
            }
            (bytes, pairs) = (bytes + stat.size, pairs + stat.omap_count);
        }
        // An object that does not fit begins a request, and is continued by further ones.
        if LOOK_BYTES.is_exceeded_by(bytes as usize) || LOOK_PAIRS.is_exceeded_by(pairs) {
            return Ok(look(last.as_ref().unwrap_or(&object), Place::default()));
        }
        last = Some(object);
    }
    // The last request goes to the end of the PG, because another replica may have more objects there.
    Ok(look(&end, Place::default()))
}

/// The objects on which the replies differ.
fn differences(replies: BTreeMap<OsdId, Seen>) -> impl Iterator<Item = (HObject, super::Finding)> {
    let osds: Vec<OsdId> = replies.keys().copied().collect();
    let mut objects: BTreeMap<HObject, BTreeMap<OsdId, Option<SeenObject>>> = BTreeMap::new();
    for (osd, seen) in replies {
        for object in seen.objects {
            let none = || osds.iter().map(|osd| (*osd, None)).collect();
            let copies = objects.entry(object.object.clone()).or_insert_with(none);
            copies.insert(osd, Some(object));
        }
    }
    objects.into_iter().filter_map(|(object, copies)| Some((object, compare(&copies)?)))
}

/// The OSD's `policy` with the intervals of the pool, and with the flags of the cluster and the pool.
fn policy_of(policy: Policy, map: &OsdMap, pool: &PgPool) -> Policy {
    let allows = |of_map, of_pool| !map.has_flag(of_map) && !pool.has_flag(of_pool);
    Policy {
        allows_light: allows(map_flags::NOSCRUB, pool_flags::NOSCRUB),
        allows_deep: allows(map_flags::NODEEP_SCRUB, pool_flags::NODEEP_SCRUB),
        ..policy.for_pool(pool)
    }
}
