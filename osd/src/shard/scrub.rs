//! Scrubs of the PGs that this OSD leads: asks all members for a few objects at a time, and compares.
//!
//! One PG of a shard at a time, and only where all members are there. No client waits for it, and the scheduler gives it
//! its turns (`background.rs`). A question whose answers are not all of the same version is asked again.

#[cfg(test)]
mod tests;

use super::background::{OBJECT_BYTES, Step as Background};
use super::list::pg_range;
use super::look::{LOOK_BYTES, LOOK_PAIRS, Question};
use super::resume::Work;
use super::{Out, PgSlot, Shard, Then, Turn};
use crate::map::View;
use crate::pg::PgState;
use crate::scheduler::Class;
use crate::scrub::{Findings, Kind, LargeOmaps, RECORD_KEY, Record, compare};
use bytes::Bytes;
use maps::pool::pool_flags;
use maps::{OsdMap, map_flags};
use messenger::messages::internal::pg_state;
use messenger::messages::peer::{Body, Look, Place, Seen, SeenObject};
use messenger::messages::scrub::ScrubOrder;
use seastore::{Miss, TxnOp};
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::{Decode, Encode};
use types::time::Now;
use types::{Epoch, HObject, Instant, OsdId, PgId};

/// Objects of one question, whose data and omap are looked at or not.
const OBJECTS_DEEP: usize = 64;
const OBJECTS_LIGHT: usize = 256;
/// After this many, a question ends at an object whose metadata are not in memory. A plan begins anew when they have
/// been fetched, and a small cache may never hold those of a whole question.
const OBJECTS_AT_HAND: usize = 16;

/// Silence after which members are asked again.
const PATIENCE: Duration = Duration::from_secs(3);
/// Questions without comparable answers, one after the other, after which the scrub ends. Silence counts for more.
const TRIES_MAX: u32 = 200;
const TRIES_OF_SILENCE: u32 = 20;
/// After a scrub that could not be done, doubled with each one that follows.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(3600);
/// Before a question is asked again.
const AGAIN: Duration = Duration::from_millis(10);

/// What is asked of a PG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wanted {
    pub kind: Kind,
    pub repair: bool,
}

/// The scrub under way.
#[derive(Debug)]
pub(super) struct Scrub {
    pub pg: PgId,
    since: Epoch,
    pub wanted: Wanted,
    /// It did not begin by itself, and has to come to its end.
    is_ordered: bool,
    /// Everything up to this object has been compared, but for what is behind `from`.
    after: HObject,
    from: Option<Place>,
    /// Of the question under way, and where to go on after it.
    number: u32,
    next: Option<(HObject, Option<Place>)>,
    answers: BTreeMap<OsdId, Seen>,
    tries: u32,
    go_on_at: Instant,
    findings: Findings,
    large_omaps: LargeOmaps,
}

/// The next question of a scrub, and where to go on when it is answered. `None`: there is nothing left.
type Step = Option<(Look, (HObject, Option<Place>))>;

/// The place behind what one question covers of this object.
fn behind(
    shard: &Shard,
    object: &HObject,
    (size, pairs): (u64, usize),
    from: &Place,
) -> Result<Option<Place>, Miss> {
    let offset = from.offset.saturating_add(LOOK_BYTES).min(size.max(from.offset));
    let mut key = None;
    if !from.no_omap && pairs > LOOK_PAIRS {
        let mut left = LOOK_PAIRS;
        let after = Some(&from.key[..]).filter(|key| !key.is_empty());
        shard.store.omap_scan(object, after, b"", &mut |found, _| {
            left -= 1;
            if left == 0 {
                key = Some(Bytes::copy_from_slice(found));
            }
            left > 0
        })?;
    }
    let no_omap = key.is_none();
    let next = Place { key: key.unwrap_or_default(), no_omap, offset };
    Ok((offset < size || !no_omap).then_some(next))
}

impl Shard {
    /// What the scrub asks next. `large` gets the objects with too many omap keys, and their counts.
    fn plan(
        &self,
        view: &View,
        scrub: &Scrub,
        large: &mut Vec<(HObject, usize)>,
    ) -> Result<Step, Miss> {
        let deep = scrub.wanted.kind == Kind::Deep;
        let Some((_, end)) = pg_range(view, scrub.pg) else { return Ok(None) };
        if let Some(from) = &scrub.from {
            let object = scrub.after.clone();
            let stat = self.store.stat(&object)?;
            let extent = stat.map_or((0, 0), |stat| (stat.size, stat.omap_count));
            let next = behind(self, &object, extent, from)?;
            let look =
                Look { after: object.clone(), upto: object.clone(), deep, from: from.clone() };
            return Ok(Some((look, (object, next))));
        }
        if scrub.after >= end {
            return Ok(None);
        }
        let most = if deep { OBJECTS_DEEP } else { OBJECTS_LIGHT };
        let found = self.store.list(&scrub.after, &end, most + 1)?;
        let (mut upto, mut rest) = (None, None);
        let (mut bytes, mut pairs) = (0, 0);
        let is_new = |o: &&seastore::ObjectName| ***o > scrub.after && !o.name.is_empty();
        for (index, object) in found.iter().filter(is_new).enumerate() {
            if deep {
                let stat = match self.store.stat(object) {
                    Err(_) if index >= OBJECTS_AT_HAND => break,
                    stat => stat?,
                };
                let extent = stat.map_or((0, 0), |stat| (stat.size, stat.omap_count));
                if extent.1 as u64 > self.scrub_policy.large_omap_keys {
                    large.push(((**object).clone(), extent.1));
                }
                bytes += extent.0;
                pairs += extent.1;
                let fits = bytes <= LOOK_BYTES && pairs <= LOOK_PAIRS;
                if !fits && upto.is_some() {
                    break;
                }
                upto = Some((**object).clone());
                if !fits {
                    rest = behind(self, object, extent, &Place::default())?;
                    break;
                }
            } else {
                upto = Some((**object).clone());
            }
        }
        // The last question goes to the end of the PG: another member may have more there.
        let is_last = found.len() <= most && upto.as_ref() == found.last().map(|last| &**last);
        let upto =
            if is_last && rest.is_none() || upto.is_none() { end } else { upto.unwrap_or(end) };
        let look =
            Look { after: scrub.after.clone(), upto: upto.clone(), deep, from: Place::default() };
        Ok(Some((look, (upto, rest))))
    }

    /// The monitor's order.
    pub fn order_scrubs(&mut self, order: &ScrubOrder) {
        let kind = if order.deep || order.repair { Kind::Deep } else { Kind::Light };
        let is_meant = |id: &PgId| order.pgs.is_empty() || order.pgs.contains(id);
        let led = self.pgs.iter_mut().filter(|(id, slot)| slot.pg.is_primary() && is_meant(id));
        let wanted = led.map(|(id, slot)| {
            slot.scrub_pause = (Instant::ZERO, Duration::ZERO);
            // A light one would forget what only a deep one sees.
            let kind = if slot.record.deep_errors > 0 { Kind::Deep } else { kind };
            (*id, Wanted { kind, repair: order.repair })
        });
        self.scrubs_wanted.extend(wanted);
    }

    pub(super) fn scrub_at(&self) -> Instant {
        self.scrub.as_ref().map_or(Instant::NEVER, |scrub| scrub.go_on_at)
    }

    /// Begins, goes on with or gives up a scrub.
    pub fn on_scrub_time(&mut self, now: Now, view: &View, out: &mut Vec<Out>) {
        let turn = &mut Turn { now, view, out };
        if let Some(scrub) = &self.scrub
            && now.mono >= scrub.go_on_at
        {
            self.ask_members(turn);
        }
        if self.scrub.is_none() {
            self.begin_scrub(turn);
        }
    }

    /// The next PG that is to be scrubbed: what was ordered comes first.
    fn begin_scrub(&mut self, turn: &mut Turn<'_>) {
        let is_ready = |slot: &PgSlot| {
            slot.pg.state() == PgState::ActiveClean && turn.now.mono >= slot.scrub_pause.0
        };
        let ordered =
            self.scrubs_wanted.iter().find(|(id, _)| self.pgs.get(id).is_some_and(is_ready));
        let ordered = ordered.map(|(id, wanted)| (*id, *wanted));
        let due = || {
            let map = &turn.view.map;
            self.pgs.iter().filter(|(_, slot)| is_ready(slot)).find_map(|(id, slot)| {
                let policy = self.scrub_policy.for_pool(map.pool(id.pool)?);
                let kind = slot.record.due(*id, &policy, turn.now.wall)?;
                let wanted = Wanted { kind, repair: false };
                may_begin(map, *id, kind).then_some((*id, wanted))
            })
        };
        let Some((pg, wanted)) = ordered.or_else(due) else { return };
        let is_ordered = self.scrubs_wanted.remove(&pg).is_some();
        let Some(slot) = self.pgs.get(&pg) else { return };
        let Some((start, _)) = pg_range(turn.view, pg) else { return };
        let since = slot.pg.since();
        let deep = if wanted.kind == Kind::Deep { pg_state::DEEP_SCRUB } else { 0 };
        self.show_scrub(pg, pg_state::SCRUBBING | deep, turn.out);
        self.scrub_number = self.scrub_number.wrapping_add(1);
        self.scrub = Some(Scrub {
            pg,
            since,
            wanted,
            is_ordered,
            after: start,
            from: None,
            number: self.scrub_number,
            next: None,
            answers: BTreeMap::new(),
            tries: 0,
            go_on_at: turn.now.mono,
            findings: Findings::default(),
            large_omaps: LargeOmaps::default(),
        });
        self.ask_members(turn);
    }

    pub(super) fn is_scrubbing(&self, pg: PgId, number: u32) -> bool {
        self.scrub.as_ref().is_some_and(|scrub| (scrub.pg, scrub.number) == (pg, number))
    }

    /// It cannot go on, and would not if it began anew.
    pub(super) fn drop_scrub(&mut self, now: Instant, out: &mut Vec<Out>) {
        let Some(scrub) = self.scrub.take() else { return };
        if let Some(slot) = self.pgs.get_mut(&scrub.pg) {
            let pause = (slot.scrub_pause.1 * 2).clamp(PAUSE_MIN, PAUSE_MAX);
            slot.scrub_pause = (now + pause, pause);
        }
        if scrub.is_ordered {
            self.scrubs_wanted.entry(scrub.pg).or_insert(scrub.wanted);
        }
        self.show_scrub(scrub.pg, 0, out);
    }

    /// Changes the bits of the PG's state that say what its scrub does.
    fn show_scrub(&mut self, id: PgId, state: u64, out: &mut Vec<Out>) {
        if let Some(slot) = self.pgs.get_mut(&id) {
            (slot.scrubbing, slot.changed) = (state, true);
            out.push(Out::StateChanged);
        }
    }

    /// The PG is not as it was when its scrub began: it begins anew when all members are there.
    fn give_up_scrub(&mut self, turn: &mut Turn<'_>) {
        let Some(scrub) = self.scrub.take() else { return };
        self.show_scrub(scrub.pg, 0, turn.out);
        if self.pgs.get(&scrub.pg).is_some_and(|slot| slot.pg.is_primary()) {
            self.scrubs_wanted.entry(scrub.pg).or_insert(scrub.wanted);
        }
    }

    /// Asks every member, this one too, for what comes next.
    pub(super) fn ask_members(&mut self, turn: &mut Turn<'_>) {
        let Some(scrub) = &self.scrub else { return };
        let (id, since) = (scrub.pg, scrub.since);
        let Some(slot) = self.pgs.get(&id) else { return self.give_up_scrub(turn) };
        let is_ready = slot.pg.state() == PgState::ActiveClean && slot.pg.since() == since;
        if !is_ready {
            return self.give_up_scrub(turn);
        }
        if scrub.tries > TRIES_MAX {
            let text = format!("pg {id} is not scrubbed: its members do not all answer");
            turn.out.push(Out::Alarm(text));
            return self.drop_scrub(turn.now.mono, turn.out);
        }
        let mut large = Vec::new();
        let step = match self.plan(turn.view, scrub, &mut large) {
            Ok(step) => step,
            Err(miss) => {
                let number = scrub.number;
                if let Some(scrub) = &mut self.scrub {
                    scrub.go_on_at = turn.now.mono + PATIENCE;
                }
                return self.wait_task(&miss, Work::Scrub { pg: id, number }.into(), turn.out);
            }
        };
        let Some((look, next)) = step else { return self.end_scrub(turn) };
        self.scrub_number = self.scrub_number.wrapping_add(1);
        let number = self.scrub_number;
        let others: Vec<OsdId> = slot.pg.others().collect();
        let Some(scrub) = &mut self.scrub else { return };
        for (object, keys) in large.iter().filter(|(object, _)| scrub.large_omaps.add(object)) {
            let text = format!("pg {id}: Large omap object found: {object} has {keys} keys");
            turn.out.push(Out::Alarm(text));
        }
        let is_silent = scrub.next.is_some() && !scrub.answers.is_empty();
        scrub.tries += if is_silent { TRIES_OF_SILENCE } else { 1 };
        scrub.number = number;
        scrub.next = Some(next);
        scrub.answers.clear();
        scrub.go_on_at = turn.now.mono + PATIENCE;
        for osd in others {
            self.send(turn, id, osd, Body::Look { number, look: look.clone() });
        }
        let from = self.me;
        self.look(turn, Question { pg: id, since, from, number, look, begun: Seen::default() });
    }

    /// A member says what it has.
    pub(super) fn on_seen(
        &mut self,
        turn: &mut Turn<'_>,
        id: PgId,
        from: OsdId,
        number: u32,
        seen: Seen,
    ) {
        let Some(slot) = self.pgs.get(&id) else { return };
        let Some(scrub) = &mut self.scrub else { return };
        if (scrub.pg, scrub.number) != (id, number) {
            return;
        }
        scrub.answers.insert(from, seen);
        if scrub.answers.len() < slot.pg.mapping().acting.len() {
            return;
        }
        let answers = std::mem::take(&mut scrub.answers);
        if let Some((osd, _)) = answers.iter().find(|(_, seen)| seen.failed) {
            let text = format!("pg {id}: osd.{osd} cannot read which objects it has: not scrubbed");
            turn.out.push(Out::Alarm(text));
            return self.drop_scrub(turn.now.mono, turn.out);
        }
        let as_of = answers.values().next().map_or(0, |seen| seen.as_of);
        if as_of == Seen::NOT_NOW || answers.values().any(|seen| seen.as_of != as_of) {
            scrub.go_on_at = turn.now.mono + AGAIN;
            return;
        }
        let objects = answers.values().map(|seen| seen.objects.len() as u64).max().unwrap_or(0);
        let reads = scrub.wanted.kind == Kind::Deep && objects > 0;
        let bytes = if reads { LOOK_BYTES } else { (objects * OBJECT_BYTES).min(LOOK_BYTES) };
        for (object, finding) in differences(answers) {
            let text = format!("pg {id}: copies of {object} are not the same: {finding}");
            turn.out.push(Out::Alarm(text));
            scrub.findings.add(object, finding);
        }
        if let Some((after, from)) = scrub.next.take() {
            (scrub.after, scrub.from) = (after, from);
        }
        scrub.tries = 0;
        scrub.go_on_at = Instant::NEVER;
        self.schedule(turn, Class::Scrub, bytes, Background::Scrub(id, number));
    }

    /// Goes on by the timer: a question that is answered at once would ask the next one from within.
    pub(super) fn go_on_scrubbing(&mut self, now: Instant, pg: PgId, number: u32) {
        if self.is_scrubbing(pg, number)
            && let Some(scrub) = &mut self.scrub
        {
            scrub.go_on_at = now;
        }
    }

    /// Everything has been compared.
    fn end_scrub(&mut self, turn: &mut Turn<'_>) {
        let Some(scrub) = self.scrub.take() else { return };
        let Some(slot) = self.pgs.get_mut(&scrub.pg) else { return };
        slot.scrub_pause = (Instant::ZERO, Duration::ZERO);
        let (all, deep) = scrub.findings.errors();
        let now = (slot.pg.log().head(), turn.now.wall);
        let mut record = slot.record;
        record.light = now;
        record.light_errors = all - deep;
        if scrub.wanted.kind == Kind::Deep {
            record.deep = now;
            record.deep_errors = deep;
            record.large_omaps = scrub.large_omaps.count();
        }
        slot.findings = Some(scrub.findings);
        let others: Vec<OsdId> = slot.pg.others().collect();
        let id = scrub.pg;
        let bytes = Bytes::from(record.to_vec());
        for osd in others {
            self.send(turn, id, osd, Body::Scrubbed { record: bytes.clone() });
        }
        self.set_record(id, record);
        self.show_scrub(id, 0, turn.out);
        let may_repair =
            scrub.wanted.kind == Kind::Deep && all <= self.scrub_policy.errors_repaired;
        if all > 0 && (scrub.wanted.repair || may_repair) {
            self.start_mends(turn, id, scrub.wanted.repair);
        }
    }

    pub(super) fn note_record(&mut self, id: PgId, record: Record) {
        if let Some(slot) = self.pgs.get_mut(&id) {
            slot.record = record;
        }
    }

    /// Remembers it, and after a restart too.
    pub(super) fn set_record(&mut self, id: PgId, record: Record) {
        self.note_record(id, record);
        let Some(slot) = self.pgs.get(&id) else { return };
        let pairs = vec![(Bytes::from_static(RECORD_KEY), Bytes::from(record.to_vec()))];
        let o = slot.meta.clone();
        self.submit(vec![TxnOp::OmapSet { o, pairs }].into(), Then::Nothing);
    }

    pub(super) fn on_scrubbed(&mut self, id: PgId, record: &[u8]) {
        if let Ok(record) = Record::from_slice(record) {
            self.set_record(id, record);
        }
    }
}

/// What members say of each object, where it is not the same.
fn differences(
    answers: BTreeMap<OsdId, Seen>,
) -> impl Iterator<Item = (HObject, crate::scrub::Finding)> {
    let osds: Vec<OsdId> = answers.keys().copied().collect();
    let mut objects: BTreeMap<HObject, BTreeMap<OsdId, Option<SeenObject>>> = BTreeMap::new();
    for (osd, seen) in answers {
        for object in seen.objects {
            let none = || osds.iter().map(|osd| (*osd, None)).collect();
            let copies = objects.entry(object.object.clone()).or_insert_with(none);
            copies.insert(osd, Some(object));
        }
    }
    objects.into_iter().filter_map(|(object, copies)| Some((object, compare(&copies)?)))
}

/// Whether flags of the cluster and of the pool let such a scrub begin by itself.
fn may_begin(map: &OsdMap, id: PgId, kind: Kind) -> bool {
    let pool = map.pools.get(&id.pool).map_or(0, |pool| pool.flags);
    let no_scrub = map.has_flag(map_flags::NOSCRUB) || pool & pool_flags::NOSCRUB != 0;
    let no_deep = map.has_flag(map_flags::NODEEP_SCRUB) || pool & pool_flags::NODEEP_SCRUB != 0;
    if kind == Kind::Deep { !no_deep } else { !no_scrub }
}

impl PgSlot {
    /// Bits of the PG's state that its scrubs add.
    pub(super) fn scrub_state(&self) -> u64 {
        let found = if self.record.errors() > 0 { pg_state::INCONSISTENT } else { 0 };
        found | self.scrubbing
    }
}
