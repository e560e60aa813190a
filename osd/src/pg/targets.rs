//! Recovery and backfill targets: replicas that are incomplete while the PG serves without them.
//!
//! The map has them in its up set, and `pg_temp` leaves them out of the acting set. The primary requests a
//! target's log and sends it the entries that it is missing (`Follow`). If the logs do not overlap, the target first
//! records which objects will be replaced (`Prepare`): those changed since it left, or all if their names are
//! unknown. From then on it receives and acknowledges every write like an acting replica, so that its log cannot fall
//! behind; for an object that it is missing, it receives only the log entry. Missing objects are pushed meanwhile; one that
//! is written while its push is in flight gets the write too (`recovery/pushes.rs` keeps the order). When nothing is
//! left, the primary notifies the target (`Whole`) and asks the monitor to let it serve.
//!
//! A target never has the authoritative log: it was last activated before it was left out, and remembers the later
//! intervals in which others may have served.
//!
//! The acting set may be smaller than `min_size` if targets make up the difference. Those that are recovered by the log then
//! *count*: a write starts only when all of them have the objects that it needs, which are pushed first. So if the acting set
//! is lost, an object that a target is missing has not changed, and a replica of an earlier interval can deliver it. A backfill
//! target never counts, because it cannot name the objects that it is missing, and so could not take over.
//!
//! Other targets with little free space receive only log entries, so that they do not block clients. The objects that clients
//! write are recovered when there is space.

use super::info::{CopyInfo, CopyState};
use super::log::{ENTRIES_MAX, Entry, EntryKind, PgLog, Repair, compare};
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
pub(super) struct Target {
    pub osd: OsdId,
    step: Step,
    /// Ticks since its last answer.
    idle: u32,
    /// It has no room for the write that comes next.
    short: bool,
    /// It counts towards `min_size`, or will unless its log shows that it needs a backfill.
    pub counts: bool,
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
        /// Head of its own log.
        head: u64,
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
    fn following(told: Body, copy: Copying) -> Self {
        Self::Following { told: Some(Box::new(told)), copy, begun: BTreeSet::new() }
    }
    /// For people.
    fn name(&self) -> &'static str {
        match self {
            Self::Log => "waiting for its log",
            Self::Preparing { copy, .. } if copy.wipe => "preparing a full backfill",
            Self::Preparing { .. } => "recording changed objects",
            Self::Following { told: Some(_), .. } => "adopting the log",
            Self::Following { .. } => "receiving objects",
            Self::Last => "marking itself complete",
            Self::Whole => "waiting to join the acting set",
        }
    }
}

impl Target {
    /// It gets writes.
    pub fn follows(&self) -> bool {
        matches!(self.step, Step::Following { .. } | Step::Last | Step::Whole)
    }
    /// Nothing is copied any more: it gets all that members get.
    pub fn lacks_nothing(&self) -> bool {
        matches!(self.step, Step::Last | Step::Whole)
    }
    /// Whether it has taken the log over and has all of these objects.
    fn has(&self, objects: &[HObject]) -> bool {
        match &self.step {
            Step::Following { told: None, copy, .. } => !objects.iter().any(|o| copy.is_missing(o)),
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

/// Tells a target to go on with our log behind `keep`.
fn follow(log: &PgLog, keep: EVersion, reset: bool) -> Body {
    let entries = log.after(keep.version).map(|e| e.bytes().clone()).collect();
    Body::Follow { keep, reset, entries }
}

/// The recovery and backfill targets of an active primary.
#[derive(Debug, Clone, Default)]
pub struct Targets {
    targets: Vec<Target>,
    /// The number of targets that have to store each write, because the acting set is below `min_size`.
    shortfall: usize,
    /// The objects for which writes wait.
    awaited: BTreeSet<HObject>,
}

impl Targets {
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// Whether the acting set is below `min_size`, so that writes depend on the targets.
    pub fn are_needed(&self) -> bool {
        self.shortfall > 0
    }

    fn counted(&self) -> impl Iterator<Item = &Target> {
        self.targets.iter().filter(|target| target.counts)
    }

    /// Whether enough targets are known to count. Otherwise reads wait too: they might return a write that is not
    /// acknowledged, and that would be undone without notice if the acting set were lost.
    pub fn suffice(&self) -> bool {
        let known = self.counted().filter(|target| !matches!(target.step, Step::Log));
        known.count() >= self.shortfall
    }

    /// Whether all writes wait until a target has joined the acting set: too few targets count, or `log` may not grow.
    pub(super) fn block_writes(&self, log: &PgLog) -> bool {
        self.are_needed() && (self.counted().count() < self.shortfall || log.len() >= ENTRIES_MAX)
    }

    /// Returns true if a target that counts is missing the log or any of `objects`, which are then pushed first.
    pub(super) fn await_objects(&mut self, objects: &[HObject], fx: &mut Vec<Effect>) -> bool {
        if self.counted().all(|target| target.has(objects)) {
            return false;
        }
        self.awaited.extend(objects.iter().cloned());
        for target in self.targets.iter_mut().filter(|target| target.counts) {
            if let Step::Following { copy, .. } = &mut target.step {
                objects.iter().for_each(|object| copy.hurry(object));
            }
        }
        self.step(fx);
        true
    }

    /// Each target with its index. Its place among those who get a write is that index behind the acting set.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &Target)> {
        self.targets.iter().enumerate()
    }

    /// How many copies each target is missing, where the PG has this number of objects.
    pub fn lacking(&self, objects: u64) -> Vec<u64> {
        let of = |target: &Target| match &target.step {
            Step::Log => objects,
            Step::Preparing { copy, .. } | Step::Following { copy, .. } => copy.lacking(objects),
            Step::Last | Step::Whole => 0,
        };
        self.targets.iter().map(of).collect()
    }

    /// Returns whether every incomplete target needs a full backfill, and none only recovery by the log.
    pub fn is_backfilling(&self) -> bool {
        let copies = self.targets.iter().filter_map(|target| match &target.step {
            Step::Preparing { copy, .. } | Step::Following { copy, .. } => Some(copy.wipe),
            _ => None,
        });
        copies.reduce(|all, wipe| all && wipe).unwrap_or(false)
    }

    /// OSDs that get writes, or will get them, beside the acting set.
    pub fn osds(&self) -> impl Iterator<Item = OsdId> {
        self.targets.iter().map(|target| target.osd)
    }

    /// The flag that holds back what is copied to this OSD while the PG serves.
    pub(super) fn held_by(&self, local: &LocalCopy, osd: OsdId) -> Option<u32> {
        // Writes wait for a target without which the PG has too few copies, so nothing holds it back.
        let target = self.targets.iter().find(|target| target.osd == osd && !self.are_needed())?;
        let full = local.info.mapping.acting.len() >= local.info.mapping.size as usize;
        let wipe = matches!(&target.step, Step::Following { copy, .. } if copy.wipe);
        Some(match wipe {
            true if full => map_flags::NOBACKFILL | map_flags::NOREBALANCE,
            true => map_flags::NOBACKFILL,
            false => map_flags::NORECOVER,
        })
    }

    /// Whether this OSD is a target that is missing objects.
    pub fn is_recovering(&self, osd: OsdId) -> bool {
        self.targets.iter().any(|target| target.osd == osd && !target.lacks_nothing())
    }

    /// Whether `osd` is a target that gets no changes to `object`, because its push has not started.
    pub fn is_pending(&self, osd: OsdId, object: &HObject) -> bool {
        let waits =
            |step: &Step| matches!(step, Step::Following { copy, .. } if copy.is_pending(object));
        self.targets.iter().any(|target| target.osd == osd && waits(&target.step))
    }

    /// Whether clients are refused when this OSD has no room.
    pub fn needs_space_on(&self, osd: OsdId) -> bool {
        self.counted().any(|target| target.osd == osd) || !self.is_recovering(osd)
    }

    /// Before a write: which targets have room for it.
    pub fn check_space(&mut self, has_room: impl Fn(OsdId) -> bool) {
        for target in &mut self.targets {
            target.short = !target.counts && !has_room(target.osd);
        }
    }

    pub(super) fn progress(&self, progress: &mut Progress) {
        for target in &self.targets {
            progress.joining.push((target.osd, target.step.name()));
            if let Step::Following { copy, .. } = &target.step {
                let objects = copy.in_flight.iter().cloned();
                progress.copying.extend(objects.map(|object| (target.osd, object)));
            }
        }
    }

    pub(super) fn start(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let mapping = &local.info.mapping;
        // OSDs that do not know how to join get their part while the PG peers.
        let absent = mapping.up.iter().filter(|m| mapping.announced && !mapping.contains(m.osd));
        self.shortfall = mapping.shortfall();
        let counts = self.are_needed();
        let target = |osd| Target { osd, step: Step::Log, idle: 0, short: false, counts };
        self.targets = absent.map(|m| target(m.osd)).collect();
        let ask = |target: &Target| Effect::Send { to: target.osd, body: Body::GetLog };
        fx.extend(self.targets.iter().map(ask));
        self.admit(local, fx);
    }

    /// The last version that the log may forget for all that targets have to be told.
    pub(super) fn forgettable(&self) -> u64 {
        // A backfill needs no entries, and its target may take long to answer.
        let as_of = self.targets.iter().filter_map(|target| match &target.step {
            Step::Preparing { as_of, copy, .. } if !copy.wipe => Some(*as_of),
            _ => None,
        });
        as_of.min().unwrap_or(u64::MAX)
    }

    fn target(&mut self, osd: OsdId) -> Option<&mut Target> {
        let target = self.targets.iter_mut().find(|target| target.osd == osd)?;
        target.idle = 0;
        Some(target)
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
        let Some(target) = self.targets.iter_mut().find(|target| target.osd == from) else {
            return;
        };
        if !matches!(target.step, Step::Log) {
            return;
        }
        let repair = match info.state {
            CopyState::Incomplete => Repair::Everything,
            _ => compare(&local.log, Some(&local.changed), log),
        };
        let (as_of, head) = (local.log.head().version, log.head().version);
        target.idle = 0;
        target.step = match repair {
            Repair::Everything => {
                Step::Preparing { copy: Copying::everything(meta_object(local.id)), as_of, head }
            }
            Repair::Unnamed { common, mut other } => {
                other.extend(dirty);
                let copy = Copying::since(meta_object(local.id), common.version, other);
                Step::Preparing { copy, as_of, head }
            }
            Repair::Objects { common, mut objects, mut other } => {
                objects.extend(dirty.iter().cloned());
                other.extend(dirty);
                let mut copy = Copying::objects(objects, common.version, other);
                copy.is_shallow = target.counts;
                match local.log.follow_from(common) {
                    (_, true) => Step::Preparing { copy, as_of, head },
                    (keep, false) => Step::following(follow(&local.log, keep, false), copy),
                }
            }
        };
        if matches!(&target.step, Step::Preparing { copy, .. } if copy.wipe) {
            target.counts = false;
        }
        fx.extend(target.request().map(|body| Effect::Send { to: from, body }));
        fx.extend(self.are_needed().then_some(Effect::Recovered { hash: None }));
    }

    /// It has noted what will be replaced. For a backfill, `kept` is the head of the log whose objects it has kept.
    pub(super) fn on_prepared(
        &mut self,
        local: &LocalCopy,
        from: OsdId,
        kept: Option<u64>,
        fx: &mut Vec<Effect>,
    ) {
        let preparing = |t: &&mut Target| t.osd == from && matches!(t.step, Step::Preparing { .. });
        let Some(target) = self.targets.iter_mut().find(preparing) else { return };
        let Step::Preparing { mut copy, as_of, head } =
            std::mem::replace(&mut target.step, Step::Log)
        else {
            return;
        };
        let tail = local.log.tail();
        if !copy.wipe {
            let later = local.log.after(as_of).filter(|e| e.kind != EntryKind::Failed);
            copy.queue.extend(later.map(Entry::object));
        } else if kept != Some(head) {
            copy.forget_base();
        }
        let told = follow(&local.log, tail, true);
        fx.push(Effect::Send { to: from, body: told.clone() });
        (target.step, target.idle) = (Step::following(told, copy), 0);
    }

    /// It has acknowledged writes, and so it has taken over our log before.
    pub(super) fn on_ack(&mut self, from: OsdId, fx: &mut Vec<Effect>) {
        let Some(target) = self.target(from) else { return };
        if let Step::Following { told: told @ Some(_), copy, .. } = &mut target.step {
            *told = None;
            copy.prepared = true;
            let counts = target.counts;
            self.step(fx);
            fx.extend(counts.then_some(Effect::Recovered { hash: None }));
        }
    }

    fn step(&mut self, fx: &mut Vec<Effect>) {
        for Target { osd, step, .. } in &mut self.targets {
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
        local: &LocalCopy,
        after: &HObject,
        objects: &[HObject],
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        for target in &mut self.targets {
            if let Step::Following { copy, .. } = &mut target.step {
                copy.on_listed(after, objects, done, &local.changed);
            }
        }
        self.step(fx);
    }

    /// The beginning of `object` is on its way to `osd`: what changes from now on comes behind it.
    pub fn on_begun(&mut self, osd: OsdId, object: &HObject) {
        if let Some(Target { step: Step::Following { copy, begun, .. }, .. }) = self.target(osd)
            && copy.in_flight.contains(object)
            && !copy.queue.contains(object)
        {
            begun.insert(object.clone());
        }
    }

    pub(super) fn on_pushed(&mut self, osd: OsdId, object: &HObject, fx: &mut Vec<Effect>) {
        if let Some(Target { step: Step::Following { copy, begun, .. }, .. }) = self.target(osd) {
            copy.copied += copy.in_flight.remove(object) as u64;
            begun.remove(object);
            self.step(fx);
            if self.awaited.contains(object) {
                fx.push(Effect::Recovered { hash: Some(object.hash) });
            }
        }
    }

    pub(super) fn on_whole(&mut self, local: &LocalCopy, osd: OsdId, fx: &mut Vec<Effect>) {
        if let Some(target) = self.target(osd).filter(|t| matches!(t.step, Step::Last)) {
            target.step = Step::Whole;
            self.admit(local, fx);
        }
    }

    /// Has the monitor let those serve who are whole.
    fn admit(&self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let mapping = &local.info.mapping;
        if !mapping.has_pg_temp() {
            return;
        }
        let joined = self.targets.iter().filter(|t| matches!(t.step, Step::Whole)).map(|t| t.osd);
        let joined: Vec<OsdId> = joined.collect();
        let whole = |osd: OsdId| mapping.contains(osd) || joined.contains(&osd);
        let all =
            mapping.up.len() >= mapping.copies_min() && mapping.up.iter().all(|m| whole(m.osd));
        if all || !mapping.announced {
            fx.push(Effect::PgTemp { acting: Vec::new() });
        } else if !joined.is_empty() && mapping.acting.len() < mapping.size as usize {
            let acting = mapping.acting.iter().map(|m| m.osd).chain(joined);
            fx.push(Effect::PgTemp { acting: acting.take(mapping.size as usize).collect() });
        }
    }

    /// The session with it was lost: says again what it may not have heard. Writes follow.
    pub(super) fn remind(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        let request = self.target(osd).and_then(|target| target.request());
        fx.extend(request.map(|body| Effect::Send { to: osd, body }));
    }

    /// Says again what has had no answer.
    pub(super) fn on_tick(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let lacks = |t: &Target, o: &HObject| t.counts && !t.has(std::slice::from_ref(o));
        self.awaited.retain(|object| self.targets.iter().any(|target| lacks(target, object)));
        for target in &mut self.targets {
            target.idle += 1;
            if target.idle < IDLE_MAX {
                continue;
            }
            target.idle = 0;
            let to = target.osd;
            fx.extend(target.request().map(|body| Effect::Send { to, body }));
            if let Step::Following { told: None, copy, .. } = &target.step {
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

    /// Returns the positions of the targets that receive writes, and of those among them that are missing this object.
    pub(super) fn places_for(&mut self, local: &LocalCopy, write: &NewWrite) -> (u32, u32) {
        let members = local.info.mapping.acting.len();
        let source = write.changes.iter().find_map(|change| match change {
            Change::CopyOf { snap } => Some(HObject { snap: *snap, ..write.object.clone() }),
            _ => None,
        });
        let (mut following, mut lacking) = (0, 0);
        for (index, target) in self.targets.iter_mut().enumerate().filter(|(_, t)| t.follows()) {
            let place = 1 << (members + index);
            following |= place;
            // What has failed has changed nothing.
            if write.kind != EntryKind::Failed && target.skips(&write.object, source.as_ref()) {
                lacking |= place;
            }
        }
        (following, lacking)
    }
}
