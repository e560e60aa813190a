//! Recovery and backfill targets: replicas that are incomplete while the PG serves without them.
//!
//! The map has them in its up set, and `pg_temp` leaves them out of the acting set. The primary requests a
//! target's log and sends it the entries that it is missing (`Follow`). If the logs do not overlap, the target first
//! records which objects will be replaced (`Prepare`): those changed since it left, or all if their names are
//! unknown. From then on it receives and acknowledges every write like an acting replica, so that its log cannot fall
//! behind; for an object that it is missing, it receives only the log entry. Missing objects are pushed meanwhile; one that
//! is written while its push is in flight gets the write too (`recovery/push.rs` keeps the order).
//! When nothing is left, the primary notifies the target (`Whole`) and asks the monitor to let it
//! serve.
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

/// The number of ticks without progress after which a request to a target is repeated.
const IDLE_MAX: u32 = 8;

#[derive(Debug, Clone)]
pub(super) struct Target {
    pub osd: OsdId,
    step: Step,
    /// The ticks since its last step.
    idle: u32,
    /// It has no free space for the next write.
    short: bool,
    /// It counts towards `min_size`, or will unless its log shows that it needs a backfill.
    pub counts: bool,
}

#[derive(Debug, Clone)]
enum Step {
    /// The primary waits for the target's log.
    Log,
    /// The logs do not overlap, so the target first has to store which objects will be replaced.
    Preparing {
        copy: Copying,
        /// The head of our log when the two were compared. Later entries are not trimmed until the target is prepared.
        as_of: u64,
        /// The head of the target's log.
        head: u64,
    },
    /// The target receives new writes and its missing objects.
    Following {
        /// The `Follow` request, which is repeated until the target has acknowledged it.
        told: Option<Box<Body>>,
        copy: Copying,
        /// The objects in flight whose first chunk has been sent. The target receives the later writes to these.
        begun: BTreeSet<HObject>,
    },
    /// The target has every object, and the primary waits until it has recorded that it is complete.
    Last,
    /// The target is complete, and waits for the map that adds it to the acting set.
    Whole,
}

impl Step {
    fn following(told: Body, copy: Copying) -> Self {
        Self::Following { told: Some(Box::new(told)), copy, begun: BTreeSet::new() }
    }
    /// The description that operators see.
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
    /// Whether the target receives new writes.
    pub fn follows(&self) -> bool {
        matches!(self.step, Step::Following { .. } | Step::Last | Step::Whole)
    }
    /// Whether the target has every object, and so receives each write in full.
    pub fn lacks_nothing(&self) -> bool {
        matches!(self.step, Step::Last | Step::Whole)
    }
    /// Whether the target has adopted the log and has all of these objects.
    fn has(&self, objects: &[HObject]) -> bool {
        match &self.step {
            Step::Following { told: None, copy, .. } => !objects.iter().any(|o| copy.is_missing(o)),
            _ => self.lacks_nothing(),
        }
    }
    /// Whether the target receives only the log entry of a new write to `object`. That is so if it is missing the
    /// object, has no free space, or is missing `source`, of which the write makes a copy. In the last two cases the
    /// object is queued again.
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
    /// The request that the target has not confirmed yet, if any.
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

/// The request that makes a target continue its log with our entries after `keep`.
fn follow(local: &LocalCopy, keep: EVersion, reset: bool) -> Body {
    let entries = local.log.after(keep.version).map(|e| e.bytes().clone()).collect();
    Body::Follow { keep, reset, entries, executed: local.executed.to_message(reset) }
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

    /// Each target with its index. In the set of a write's receivers, the targets follow the acting set in this order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &Target)> {
        self.targets.iter().enumerate()
    }

    /// The number of objects that each target is missing, in a PG of this many objects.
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

    /// The OSDs outside the acting set that receive writes, or will.
    pub fn osds(&self) -> impl Iterator<Item = OsdId> {
        self.targets.iter().map(|target| target.osd)
    }

    /// The OSDMap flags, such as `nobackfill`, that pause the pushes to this OSD. Returns `None` if no flag does.
    pub(super) fn held_by(&self, local: &LocalCopy, osd: OsdId) -> Option<u32> {
        // Writes wait for the targets of a PG below `min_size`, so their recovery is never paused.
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

    /// Whether clients' writes have to wait when this OSD is full, as they do for any replica of the acting set.
    pub fn needs_space_on(&self, osd: OsdId) -> bool {
        self.counted().any(|target| target.osd == osd) || !self.is_recovering(osd)
    }

    /// Notes which targets have free space for the next write. Call this before each write.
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

    /// Makes a target of each OSD of the up set that is not acting, and requests its log. Call this when the PG becomes
    /// active.
    pub(super) fn start(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let mapping = &local.info.mapping;
        let absent = mapping.up.iter().filter(|m| !mapping.contains(m.osd));
        self.shortfall = mapping.shortfall();
        let counts = self.are_needed();
        let target = |osd| Target { osd, step: Step::Log, idle: 0, short: false, counts };
        self.targets = absent.map(|m| target(m.osd)).collect();
        let ask = |target: &Target| Effect::Send { to: target.osd, body: Body::GetLog };
        fx.extend(self.targets.iter().map(ask));
        self.admit(local, fx);
    }

    /// The last version that may be trimmed from the log without losing entries that a target still needs.
    pub(super) fn forgettable(&self) -> u64 {
        // A backfill needs no entries, and its target may take long to answer.
        let as_of = self.targets.iter().filter_map(|target| match &target.step {
            Step::Preparing { as_of, copy, .. } if !copy.wipe => Some(*as_of),
            _ => None,
        });
        as_of.min().unwrap_or(u64::MAX)
    }

    /// Restarts the timer of a target whose recovery has made progress, and returns it.
    fn note_progress(&mut self, osd: OsdId) -> Option<&mut Target> {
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
                    (keep, false) => Step::following(follow(local, keep, false), copy),
                }
            }
        };
        if matches!(&target.step, Step::Preparing { copy, .. } if copy.wipe) {
            target.counts = false;
        }
        fx.extend(target.request().map(|body| Effect::Send { to: from, body }));
        fx.extend(self.are_needed().then_some(Effect::Recovered { hash: None }));
    }

    /// Handles a target's reply that it has stored its missing set. In a backfill, `kept` is the head of the log whose
    /// objects the target has kept.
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
        let told = follow(local, tail, true);
        fx.push(Effect::Send { to: from, body: told.clone() });
        target.step = Step::following(told, copy);
        target.idle = 0;
    }

    /// Handles a target's acknowledgement of writes, which also confirms that it has adopted our log.
    pub(super) fn on_ack(&mut self, from: OsdId, fx: &mut Vec<Effect>) {
        let Some(target) = self.targets.iter_mut().find(|t| t.osd == from) else { return };
        if let Step::Following { told: told @ Some(_), copy, .. } = &mut target.step {
            *told = None;
            target.idle = 0;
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

    /// Notes that the first chunk of `object` has been sent to `osd`. Later writes arrive after that chunk, so they are
    /// sent too.
    pub fn on_begun(&mut self, osd: OsdId, object: &HObject) {
        if let Some(Target { step: Step::Following { copy, begun, .. }, .. }) =
            self.note_progress(osd)
            && copy.in_flight.contains(object)
            && !copy.queue.contains(object)
        {
            begun.insert(object.clone());
        }
    }

    pub(super) fn on_pushed(&mut self, osd: OsdId, object: &HObject, fx: &mut Vec<Effect>) {
        if let Some(Target { step: Step::Following { copy, begun, .. }, .. }) =
            self.note_progress(osd)
        {
            copy.copied += copy.in_flight.remove(object) as u64;
            begun.remove(object);
            self.step(fx);
            if self.awaited.contains(object) {
                fx.push(Effect::Recovered { hash: Some(object.hash) });
            }
        }
    }

    pub(super) fn on_whole(&mut self, local: &LocalCopy, osd: OsdId, fx: &mut Vec<Effect>) {
        if let Some(target) = self.note_progress(osd).filter(|t| matches!(t.step, Step::Last)) {
            target.step = Step::Whole;
            self.admit(local, fx);
        }
    }

    /// Asks the monitor to add the targets that are complete to the acting set.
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
        if all {
            fx.push(Effect::PgTemp { acting: Vec::new() });
        } else if !joined.is_empty() && mapping.acting.len() < mapping.size as usize {
            let acting = mapping.acting.iter().map(|m| m.osd).chain(joined);
            fx.push(Effect::PgTemp { acting: acting.take(mapping.size as usize).collect() });
        }
    }

    /// Repeats the unconfirmed request to a target whose session was lost. The caller resends the writes afterwards.
    pub(super) fn remind(&mut self, osd: OsdId, fx: &mut Vec<Effect>) {
        let Some(target) = self.note_progress(osd) else { return };
        fx.extend(target.request().map(|body| Effect::Send { to: osd, body }));
    }

    /// Repeats the requests of targets that have made no progress. A push repeats its own chunks.
    pub(super) fn on_tick(&mut self, local: &LocalCopy, fx: &mut Vec<Effect>) {
        let lacks = |t: &Target, o: &HObject| t.counts && !t.has(std::slice::from_ref(o));
        self.awaited.retain(|object| self.targets.iter().any(|target| lacks(target, object)));
        for target in &mut self.targets {
            target.idle += 1;
            if target.idle < IDLE_MAX {
                continue;
            }

            target.idle = 0;
            fx.extend(target.request().map(|body| Effect::Send { to: target.osd, body }));
            if let Step::Following { told: None, copy, .. } = &target.step
                && let Some(after) = copy.cursor.clone().filter(|_| copy.listing)
            {
                fx.push(Effect::List { after });
            }
        }
        self.admit(local, fx);
    }

    /// Returns two bit sets of a write's receivers: the targets that get it, and those of them that get only its log
    /// entry.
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
            // A failed write changes no object, so it has only a log entry anyway.
            if write.kind != EntryKind::Failed && target.skips(&write.object, source.as_ref()) {
                lacking |= place;
            }
        }
        (following, lacking)
    }
}
