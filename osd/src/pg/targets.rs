//! Members that are not whole yet, while the PG serves without them.
//!
//! The map names them in its up set, and `pg_temp` leaves them out of the acting set. The primary asks a
//! joiner for its log and tells it what that lacks (`Follow`). Where the logs do not meet, the joiner first
//! notes what will be replaced (`Prepare`): what has changed since it left, or everything if that is not
//! known. From then on it gets every write and acknowledges it like a member, so that its log cannot fall
//! behind: of an object that it lacks, only the entry. The objects that it lacks are pushed meanwhile; one that
//! is written while it is on its way gets the write too (`recovery/pushes.rs` keeps the order). When nothing is
//! left, the joiner is told so (`Whole`), and the monitor is asked to let it serve.
//!
//! A joiner is no authority: it was last activated before it was left out, and remembers the later
//! intervals in which others may have served.
//!
//! The acting set may be smaller than `min_size` if targets make up the difference. Then a write is acknowledged only when
//! enough of them have all of its object, which is pushed first (`in_flight.rs`).
//!
//! A joiner with little room gets entries alone: clients are not refused for it, and what they write is
//! copied when there is room.

use super::info::{CopyInfo, CopyState};
use super::log::{Entry, EntryKind, PgLog, Repair, compare};
use super::missing::Copying;
use super::peering::Progress;
use super::replicate::NewWrite;
use super::{Effect, LocalCopy, meta_object};
use maps::map_flags;
use messenger::messages::peer::{Body, Change};
use std::collections::BTreeSet;
use types::{EVersion, HObject, OsdId};

/// Ticks without an answer after which something is asked again.
const IDLE_MAX: u32 = 8;

#[derive(Debug, Clone)]
pub(super) struct Joiner {
    pub osd: OsdId,
    step: Step,
    /// Ticks since its last answer.
    idle: u32,
    /// It has no room for the write that comes next.
    short: bool,
}

#[derive(Debug, Clone)]
enum Step {
    /// It is to say what it has.
    Log,
    /// The logs do not meet: it is to note what will be replaced.
    Preparing {
        copy: Copying,
        /// Head of our log when that was found. What comes after it stays in the log until then.
        as_of: u64,
    },
    Following {
        /// What it was told, until it has acknowledged that.
        told: Option<Box<Body>>,
        copy: Copying,
        /// Of the objects on their way, those of which it has the beginning.
        begun: BTreeSet<HObject>,
    },
    /// It was told that it lacks nothing.
    Last,
    Whole,
}

impl Step {
    /// For people.
    fn name(&self) -> &'static str {
        match self {
            Self::Log => "asked for its log",
            Self::Preparing { copy, .. } if copy.anew => "notes that its copy is too old",
            Self::Preparing { .. } => "notes what has changed",
            Self::Following { told: Some(_), .. } => "takes the log over",
            Self::Following { .. } => "gets objects",
            Self::Last => "notes that it lacks nothing",
            Self::Whole => "waits for a map that names it",
        }
    }
}

impl Joiner {
    fn new(osd: OsdId) -> Self {
        Self { osd, step: Step::Log, idle: 0, short: false }
    }
    fn following(osd: OsdId, told: Body, copy: Copying) -> Self {
        let step = Step::Following { told: Some(Box::new(told)), copy, begun: BTreeSet::new() };
        Self { step, ..Self::new(osd) }
    }
    /// It gets writes.
    pub fn follows(&self) -> bool {
        matches!(self.step, Step::Following { .. } | Step::Last | Step::Whole)
    }
    /// Nothing is copied any more: it gets all that members get.
    pub fn lacks_nothing(&self) -> bool {
        matches!(self.step, Step::Last | Step::Whole)
    }
    /// Whether it has taken the log over and has all of `object`.
    fn has(&self, object: &HObject) -> bool {
        match &self.step {
            Step::Following { told: None, copy, .. } => !copy.is_missing(object),
            _ => self.lacks_nothing(),
        }
    }
    /// Whether it gets only the log entry of a change to `object` that comes now, which may make it a
    /// copy of `source`.
    pub fn skips(&mut self, object: &HObject, source: Option<&HObject>) -> bool {
        let short = self.short;
        let Step::Following { copy, begun, .. } = &mut self.step else { return false };
        let lacks =
            copy.is_pending(object) || copy.in_flight.contains(object) && !begun.contains(object);

        let cannot = short || source.is_some_and(|source| copy.is_missing(source));
        if cannot && !lacks {
            begun.remove(object);
            copy.queue.insert(object.clone());
        }
        cannot || lacks
    }
    /// What it has to be told again if it may not have heard it.
    fn request(&self) -> Option<Body> {
        match &self.step {
            Step::Log => Some(Body::GetLog),
            Step::Preparing { copy, .. } => Some(copy.prepare(true)),
            Step::Following { told, .. } => told.as_deref().cloned(),
            Step::Last => Some(Body::Whole { complete: 0 }),
            Step::Whole => None,
        }
    }
}

/// Tells a joiner to go on with our log behind `keep`.
fn follow(log: &PgLog, keep: EVersion, reset: bool) -> Body {
    let entries = log.after(keep.version).map(|e| e.bytes().clone()).collect();
    Body::Follow { keep, reset, entries }
}

/// The recovery and backfill targets of an active primary.
#[derive(Debug, Clone, Default)]
pub struct Targets {
    joiners: Vec<Joiner>,
}

impl Targets {
    pub fn is_empty(&self) -> bool {
        self.joiners.is_empty()
    }

    /// How many targets have all of `object`.
    pub(super) fn count_with(&self, object: &HObject) -> usize {
        self.joiners.iter().filter(|joiner| joiner.has(object)).count()
    }

    /// Pushes these objects before all others.
    pub(super) fn hurry<'a>(
        &mut self,
        objects: impl Iterator<Item = &'a HObject>,
        fx: &mut Vec<Effect>,
    ) {
        for object in objects {
            for joiner in &mut self.joiners {
                if let Step::Following { copy, .. } = &mut joiner.step {
                    copy.hurry(object);
                }
            }
        }
        self.step(fx);
    }

    /// Each target with its index. Its place among those who get a write is that index behind the acting set.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &Joiner)> {
        self.joiners.iter().enumerate()
    }

    /// Copies that joiners lack, where the PG has this number of objects.
    pub fn lacking(&self, objects: u64) -> u64 {
        let of = |joiner: &Joiner| match &joiner.step {
            Step::Log => objects,
            Step::Preparing { copy, .. } | Step::Following { copy, .. } => copy.lacking(objects),
            Step::Last | Step::Whole => 0,
        };
        self.joiners.iter().map(of).sum()
    }

    /// All joiners that lack something are filled anew, none by the log alone.
    pub fn is_filling(&self) -> bool {
        let copies = self.joiners.iter().filter_map(|joiner| match &joiner.step {
            Step::Preparing { copy, .. } | Step::Following { copy, .. } => Some(copy.anew),
            _ => None,
        });
        copies.reduce(|all, anew| all && anew).unwrap_or(false)
    }

    /// OSDs that get writes, or will get them, beside the acting set.
    pub fn osds(&self) -> impl Iterator<Item = OsdId> {
        self.joiners.iter().map(|joiner| joiner.osd)
    }

    /// The flag that holds back what is copied to this OSD while the PG serves.
    pub(super) fn held_by(&self, local: &LocalCopy, osd: OsdId) -> Option<u32> {
        // Writes wait for a target without which the PG has too few copies, so nothing holds it back.
        let is_optional = local.info.mapping.shortfall() == 0;
        let joiner = self.joiners.iter().find(|joiner| joiner.osd == osd && is_optional)?;
        let full = local.info.mapping.acting.len() >= local.info.mapping.size as usize;
        let anew = matches!(&joiner.step, Step::Following { copy, .. } if copy.anew);
        Some(match anew {
            true if full => map_flags::NOBACKFILL | map_flags::NOREBALANCE,
            true => map_flags::NOBACKFILL,
            false => map_flags::NORECOVER,
        })
    }

    /// Whether clients are refused when this OSD has no room.
    pub fn needs_room_of(&self, osd: OsdId) -> bool {
        let lacks = |joiner: &Joiner| joiner.osd == osd && !joiner.lacks_nothing();
        !self.joiners.iter().any(lacks)
    }

    /// Before a write: which joiners have room for it.
    pub fn note_room(&mut self, has_room: impl Fn(OsdId) -> bool) {
        for joiner in &mut self.joiners {
            joiner.short = !has_room(joiner.osd);
        }
    }

    pub(super) fn progress(&self, progress: &mut Progress) {
        for joiner in &self.joiners {
            progress.joining.push((joiner.osd, joiner.step.name()));
            if let Step::Following { copy, .. } = &joiner.step {
                let objects = copy.in_flight.iter().cloned();
                progress.copying.extend(objects.map(|object| (joiner.osd, object)));
            }
        }
    }

    pub(super) fn start(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let mapping = &local.info.mapping;
        // OSDs that do not know how to join get their part while the PG peers.
        let absent = mapping.up.iter().filter(|m| mapping.announced && !mapping.contains(m.osd));
        self.joiners = absent.map(|m| Joiner::new(m.osd)).collect();
        let ask = |joiner: &Joiner| Effect::Send { to: joiner.osd, body: Body::GetLog };
        fx.extend(self.joiners.iter().map(ask));
        self.admit(local, fx);
    }

    /// The last version that the log may forget for all that joiners have to be told.
    pub(super) fn forgettable(&self) -> u64 {
        // A backfill needs no entries, and its target may take long to answer.
        let as_of = self.joiners.iter().filter_map(|joiner| match &joiner.step {
            Step::Preparing { as_of, copy } if !copy.anew => Some(*as_of),
            _ => None,
        });
        as_of.min().unwrap_or(u64::MAX)
    }

    fn joiner(&mut self, osd: OsdId) -> Option<&mut Joiner> {
        let joiner = self.joiners.iter_mut().find(|joiner| joiner.osd == osd)?;
        joiner.idle = 0;
        Some(joiner)
    }

    pub(super) fn on_log(
        &mut self,
        local: &LocalCopy,
        from: OsdId,
        info: &CopyInfo,
        log: &PgLog,
        dirty: Vec<HObject>,
        fx: &mut Vec<Effect>,
    ) {
        let Some(joiner) = self.joiners.iter_mut().find(|joiner| joiner.osd == from) else {
            return;
        };
        if !matches!(joiner.step, Step::Log) {
            return;
        }
        let repair = match info.state {
            CopyState::Incomplete => Repair::Everything,
            _ => compare(&local.log, Some(&local.changed), log),
        };
        let as_of = local.log.head().version;
        *joiner = match repair {
            Repair::Everything => {
                let copy = Copying::everything(meta_object(local.id));
                Joiner { step: Step::Preparing { copy, as_of }, ..Joiner::new(from) }
            }
            Repair::Objects { common, mut objects, mut other } => {
                objects.extend(dirty.iter().cloned());
                other.extend(dirty);
                let copy = Copying::objects(objects, common.version, other);
                match local.log.follow_from(common) {
                    (_, true) => {
                        Joiner { step: Step::Preparing { copy, as_of }, ..Joiner::new(from) }
                    }
                    (keep, false) => Joiner::following(from, follow(&local.log, keep, false), copy),
                }
            }
        };
        if let Step::Preparing { copy, .. } | Step::Following { copy, .. } = &mut joiner.step {
            copy.is_shallow = local.info.mapping.shortfall() > 0;
        }
        fx.extend(joiner.request().map(|body| Effect::Send { to: from, body }));
    }

    /// It has noted what will be replaced.
    pub(super) fn on_prepared(&mut self, local: &LocalCopy, from: OsdId, fx: &mut Vec<Effect>) {
        let preparing = |j: &&mut Joiner| j.osd == from && matches!(j.step, Step::Preparing { .. });
        let Some(joiner) = self.joiners.iter_mut().find(preparing) else { return };
        let Step::Preparing { mut copy, as_of } = std::mem::replace(&mut joiner.step, Step::Log)
        else {
            return;
        };
        let tail = local.log.tail();
        if !copy.anew {
            let later = local.log.after(as_of).filter(|e| e.kind != EntryKind::Failed);
            copy.queue.extend(later.map(Entry::object));
        }
        let told = follow(&local.log, tail, true);
        fx.push(Effect::Send { to: from, body: told.clone() });
        *joiner = Joiner::following(from, told, copy);
    }

    /// It has acknowledged writes, and so it has taken over our log before.
    pub(super) fn on_ack(&mut self, from: OsdId, fx: &mut Vec<Effect>) {
        let Some(joiner) = self.joiner(from) else { return };
        if let Step::Following { told: told @ Some(_), copy, .. } = &mut joiner.step {
            *told = None;
            copy.prepared = true;
            self.step(fx);
        }
    }

    fn step(&mut self, fx: &mut Vec<Effect>) {
        for Joiner { osd, step, .. } in &mut self.joiners {
            let Step::Following { copy, .. } = step else { continue };
            if let Some(after) = copy.wants_listing() {
                fx.push(Effect::List { after });
            }
            while let Some((object, base)) = copy.next() {
                fx.push(Effect::Push { to: *osd, object, base });
            }
            if copy.done() {
                *step = Step::Last;
                fx.push(Effect::Send { to: *osd, body: Body::Whole { complete: 0 } });
            }
        }
    }

    pub(super) fn on_listed(
        &mut self,
        after: &HObject,
        objects: &[HObject],
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        for joiner in &mut self.joiners {
            if let Step::Following { copy, .. } = &mut joiner.step {
                copy.on_listed(after, objects.to_vec(), done);
            }
        }
        self.step(fx);
    }

    /// The beginning of `object` is on its way to `osd`: what changes from now on comes behind it.
    pub fn on_begun(&mut self, osd: OsdId, object: &HObject) {
        if let Some(Joiner { step: Step::Following { copy, begun, .. }, .. }) = self.joiner(osd)
            && copy.in_flight.contains(object)
            && !copy.queue.contains(object)
        {
            begun.insert(object.clone());
        }
    }

    pub(super) fn on_pushed(&mut self, osd: OsdId, object: &HObject, fx: &mut Vec<Effect>) {
        if let Some(Joiner { step: Step::Following { copy, begun, .. }, .. }) = self.joiner(osd) {
            copy.copied += copy.in_flight.remove(object) as u64;
            begun.remove(object);
            self.step(fx);
        }
    }

    pub(super) fn on_whole(&mut self, local: &LocalCopy, osd: OsdId, fx: &mut Vec<Effect>) {
        if let Some(joiner) = self.joiner(osd).filter(|j| matches!(j.step, Step::Last)) {
            joiner.step = Step::Whole;
            self.admit(local, fx);
        }
    }

    /// Has the monitor let those serve who are whole.
    fn admit(&self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let mapping = &local.info.mapping;
        if !mapping.is_lent() {
            return;
        }
        let joined = self.joiners.iter().filter(|j| matches!(j.step, Step::Whole)).map(|j| j.osd);
        let joined: Vec<OsdId> = joined.collect();
        let whole = |osd: OsdId| mapping.contains(osd) || joined.contains(&osd);
        let all =
            mapping.up.len() >= mapping.copies_min() && mapping.up.iter().all(|m| whole(m.osd));
        if all || !mapping.announced {
            fx.push(Effect::Lend { acting: Vec::new() });
        } else if !joined.is_empty() && mapping.acting.len() < mapping.size as usize {
            let acting = mapping.acting.iter().map(|m| m.osd).chain(joined);
            fx.push(Effect::Lend { acting: acting.take(mapping.size as usize).collect() });
        }
    }

    /// The session with it was lost: says again what it may not have heard. Writes follow.
    pub(super) fn remind(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        let request = self.joiner(osd).and_then(|joiner| joiner.request());
        fx.extend(request.map(|body| Effect::Send { to: osd, body }));
    }

    /// Says again what has had no answer.
    pub(super) fn on_tick(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        for joiner in &mut self.joiners {
            joiner.idle += 1;
            if joiner.idle < IDLE_MAX {
                continue;
            }
            joiner.idle = 0;
            let to = joiner.osd;
            fx.extend(joiner.request().map(|body| Effect::Send { to, body }));
            if let Step::Following { told: None, copy, .. } = &joiner.step {
                if copy.listing
                    && let Some(after) = copy.cursor.clone()
                {
                    fx.push(Effect::List { after });
                }
                let started = copy.started();
                fx.extend(started.map(|(object, base)| Effect::Push { to, object, base }));
            }
        }
        self.admit(local, fx);
    }

    /// The places of joiners that get writes, and of those among them that lack this object.
    pub(super) fn places_for(&mut self, local: &LocalCopy, write: &NewWrite) -> (u32, u32) {
        let members = local.info.mapping.acting.len();
        let source = write.changes.iter().find_map(|change| match change {
            Change::CopyOf { snap } => Some(HObject { snap: *snap, ..write.object.clone() }),
            _ => None,
        });
        let (mut following, mut lacking) = (0, 0);
        for (index, joiner) in self.joiners.iter_mut().enumerate().filter(|(_, j)| j.follows()) {
            let place = 1 << (members + index);
            following |= place;
            // What has failed has changed nothing.
            if write.kind != EntryKind::Failed && joiner.skips(&write.object, source.as_ref()) {
                lacking |= place;
            }
        }
        (following, lacking)
    }
}
