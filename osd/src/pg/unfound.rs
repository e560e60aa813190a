//! *Unfound* objects are those whose newest version no known copy has. Start with [`fork`].
//!
//! If all complete copies are lost, the log of the best remaining one *forks*: it marks the objects that this copy is
//! missing (`marks.rs`), and the PG serves the others. The old contents of marked objects are replicated like any data.
//!
//! An OSD that returns with such an object has an outdated log, so recovery would overwrite its copy. Therefore a
//! primary with marks does a [`Search`] of all OSDs in each interval before it changes any other copy, and no stray is
//! dropped. An OSD that has such an object does not stay the primary, which would begin by overwriting its own copy.
//!
//! A copy may be too old to deliver an object, and still have a newer version than the PG. The search then takes that
//! version and keeps the mark, so that [`Verdict::Revert`] gives up as little as possible. So it
//! does with a partial import, any of whose objects may lack something.

use super::changed::Pulled;
use super::doubt::Lack;
use super::info::{CopyInfo, CopyState};
use super::log::{Entry, EntryFields, EntryKind, KEPT, PgLog};
use super::marks::{Mark, Need};
use super::replicate::NewWrite;
use super::{Dirt, Effect, LocalCopy, MapView, MetaChange, Token};
use messenger::messages::peer::Change;
use seastore::TxnOp;
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, Epoch, HObject, OsdId, ReqId};

/// The most marks that are repeated at one tick.
const RENEWALS_MAX: usize = 1024;

/// The operator's choice in `ceph pg mark_unfound_lost`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Each object stays as the PG has it: an older version, perhaps with some newer blocks. An object whose older
    /// contents are gone is deleted.
    Revert,
    Delete,
}

/// The first epochs of the intervals that decide which other copies have the objects that this one is missing.
#[derive(Debug, Clone, Copy)]
pub(super) struct History {
    /// The last interval in which a known copy was activated.
    pub started: Epoch,
    /// The first interval whose acknowledged writes no known complete copy has.
    pub in_doubt: Epoch,
    /// The last interval from which this copy's log has entries.
    pub served: Epoch,
}

/// Makes this copy authoritative, with marks for the objects that it is missing.
pub(super) fn fork(local: &mut LocalCopy, history: History, fx: &mut Vec<Effect>) {
    let History { started, in_doubt, served } = history;
    let (log, fork) = (&local.log, local.log.head());
    // Without entries from a later interval than its own, the log does not tell which writes the copy is missing.
    let has_followed = served > local.info.last_started;
    let changes = log.after(0).filter(|entry| entry.kind != EntryKind::Failed);
    let newest: BTreeMap<HObject, &Entry> = changes.map(|entry| (entry.object(), entry)).collect();
    let mut entries = Vec::new();
    for object in local.dirty() {
        let (last, earlier) = (newest.get(object), log.need_of(object));
        let is_torn = local.dirt(object) == Some(Dirt::Torn);
        // A removal is acknowledged when its entry is here, and needs nothing else.
        let is_removed = has_followed
            && earlier.is_none()
            && last.is_some_and(|entry| entry.kind == EntryKind::Delete);
        if is_torn || is_removed {
            let removal = MetaChange::RemoveObject(Box::new(object.clone()));
            fx.push(Effect::meta(vec![removal], Token::Nothing));
        }
        if is_removed {
            continue;
        }
        let known = last.map_or(log.tail(), |entry| entry.version);
        // If the object was written in an interval in doubt, this copy may have writes that those of the last start lack.
        let fallback = (is_torn || known.epoch < in_doubt.0).then_some(started);
        let version = if has_followed { known } else { fork };
        let need = Need { version, served, fork, fallback };
        let kind = if is_torn { EntryKind::Delete } else { EntryKind::Modify };
        let version =
            EVersion { epoch: local.epoch.0, version: fork.version + 1 + entries.len() as u64 };
        entries.push(earlier.unwrap_or(need).mark(kind, version, object));
    }
    local.info.last_started = local.info.since;
    local.info.past.clear();
    let meta = local.become_whole(fork, None, entries, &Pulled::default());
    fx.push(Effect::meta(meta, Token::Nothing));
}

/// Whether a copy may lack parts of any object.
fn is_partial(copy: &CopyInfo) -> bool {
    copy.doubt.is_some_and(|doubt| doubt.lack == Lack::Objects)
}

/// Whether the search takes the objects of a partial copy, if they were last written in the
/// interval that began with `served`.
pub(super) fn gives_versions(copy: &CopyInfo, served: Epoch) -> bool {
    is_partial(copy) && copy.last_started >= served
}

/// Whether a copy has every acknowledged write to an unfound object, as far as its info tells.
fn meets(copy: &CopyInfo, need: &Need) -> bool {
    !is_partial(copy) && (copy.head >= need.version || copy.last_started >= need.served)
}

/// The unfound objects of `log` that a copy has, or of which it has a better old version, as far as its info tells.
fn covered<'a>(log: &'a PgLog, copy: &'a CopyInfo) -> impl Iterator<Item = (&'a HObject, Need)> {
    let has_objects = copy.state != CopyState::Incomplete && copy.head.version > 0;
    let needs = log.marks().iter().filter_map(|(object, _)| Some((object, log.need_of(object)?)));
    needs.filter(move |(_, need)| {
        let is_better = need.fallback.is_some_and(|epoch| copy.last_started >= epoch);
        has_objects && (meets(copy, need) || is_better) || gives_versions(copy, need.served)
    })
}

/// A copy that may have unfound objects.
pub(super) struct Source<'a> {
    pub info: CopyInfo,
    pub log: &'a PgLog,
    pub dirty: BTreeSet<HObject>,
}

impl Source<'_> {
    fn is_intact(&self, object: &HObject) -> bool {
        !self.dirty.contains(object) && self.log.marks().version_of(object).is_none()
    }

    fn found<'a>(&'a self, log: &'a PgLog) -> impl Iterator<Item = (&'a HObject, Need)> {
        covered(log, &self.info).filter(|(object, _)| self.is_intact(object))
    }

    pub fn has_any(&self, log: &PgLog) -> bool {
        self.found(log).next().is_some()
    }

    /// Returns `log` with entries for the unfound objects that this copy delivers, or `None` if it has none.
    ///
    /// The two logs may differ in their last writes to those objects. The new entries make the requests that count as
    /// executed agree with the data, so that a resent request is applied exactly once.
    pub fn deliver(&self, log: &PgLog, epoch: Epoch) -> Option<PgLog> {
        let (found, older): (BTreeMap<&HObject, Need>, BTreeMap<_, _>) =
            self.found(log).partition(|(_, need)| meets(&self.info, need));
        let current = found.iter().chain(older.iter().filter(|_| is_partial(&self.info)));
        let forks: BTreeMap<u32, EVersion> = current.map(|(o, n)| (o.hash, n.fork)).collect();
        let mut new = self.has_any(log).then(|| log.clone())?;
        let next = |log: &PgLog| EVersion { epoch: epoch.0, version: log.head().version + 1 };

        let lacks = |e: &&Entry| e.kind != EntryKind::Failed && !self.log.contains(e.version);
        for entry in log.after(self.log.tail().version).filter(lacks) {
            let object = entry.object();
            if entry.reqid != ReqId::default() && found.contains_key(&object) {
                let undone = Mark::Undone.fields(EntryKind::Failed, next(&new), &object);
                new.append(Entry::new(&EntryFields { reqid: entry.reqid, ..undone }));
            }
        }
        // A later write may have made a clone, which has to come with its head.
        let is_news = |e: &&Entry| Mark::of(e).is_none() && !log.contains(e.version);
        for entry in self.log.after(0).filter(is_news) {
            let object = entry.object();
            let is_later = forks.get(&object.hash).is_some_and(|fork| entry.version > *fork);
            if is_later && self.is_intact(&object) {
                new.append(entry.with_version(next(&new)));
            }
        }
        for object in found.keys() {
            new.append(Entry::new(&Mark::Settled.fields(EntryKind::Modify, next(&new), object)));
        }
        for (object, need) in older {
            let fork =
                if is_partial(&self.info) { need.fork.max(self.log.head()) } else { need.fork };
            let need = Need { fallback: None, fork, ..need };
            new.append(need.mark(EntryKind::Modify, next(&new), object));
        }
        new.raise_user_version(self.log.last_user_version());
        Some(new)
    }
}

/// A primary's search for unfound objects in one interval.
#[derive(Debug, Clone, Default)]
pub(super) struct Search {
    /// OSDs that have not described their copies yet.
    silent: BTreeSet<OsdId>,
    /// Copies whose logs have not been examined yet.
    copies: BTreeMap<OsdId, CopyInfo>,
    examined: BTreeSet<OsdId>,
}

impl Search {
    /// Begins a search among all other OSDs that are up. It is empty if `log` has no marks.
    pub fn among(view: &dyn MapView, me: OsdId, log: &PgLog) -> Self {
        let osds = if log.marks().is_empty() { Vec::new() } else { view.osds() };
        let silent = osds.into_iter().filter(|osd| *osd != me && view.is_up(*osd)).collect();
        Self { silent, ..Self::default() }
    }

    pub fn silent(&self) -> impl Iterator<Item = OsdId> {
        self.silent.iter().copied()
    }

    pub fn retain(&mut self, is_up: impl Fn(OsdId) -> bool) {
        self.silent.retain(|osd| is_up(*osd));
        self.copies.retain(|osd, _| is_up(*osd));
    }

    /// Returns true if this was the last reply.
    pub fn on_info(&mut self, from: OsdId, info: Option<CopyInfo>) -> bool {
        let is_new = self.silent.remove(&from);
        self.copies.extend(info.filter(|_| is_new).map(|info| (from, info)));
        is_new && self.silent.is_empty()
    }

    /// The OSD whose log is examined next: the newest copy first, but not one that has had a read error.
    pub fn next(&self, log: &PgLog, damaged: Option<OsdId>) -> Option<OsdId> {
        let useful = self.copies.iter().filter(|(_, copy)| covered(log, copy).next().is_some());
        let best = useful.max_by_key(|(osd, copy)| (Some(**osd) != damaged, copy.head));
        best.filter(|_| self.silent.is_empty()).map(|(osd, _)| *osd)
    }

    pub fn on_examined(&mut self, osd: OsdId) {
        self.copies.remove(&osd);
        self.examined.insert(osd);
    }

    /// Whether another search might find something in this copy.
    pub fn has_missed(&self, log: &PgLog, osd: OsdId, copy: &CopyInfo) -> bool {
        !self.examined.contains(&osd) && covered(log, copy).next().is_some()
    }
}

fn write_of(fields: EntryFields<'_>, changes: Vec<Change>) -> NewWrite {
    let EntryFields { kind, version, prior, user_version, result, reqid, object, outcomes } =
        fields;
    let write = NewWrite::internal(kind, object.clone(), (prior, version), changes);
    NewWrite { user_version, result, reqid, outcomes, ..write }
}

fn versions(next: EVersion) -> impl Iterator<Item = EVersion> {
    (next.version..).map(move |version| EVersion { version, ..next })
}

/// The writes, from version `next` on, by which an active primary gives up its unfound objects.
pub fn verdict_writes(log: &PgLog, next: EVersion, verdict: Verdict) -> Vec<NewWrite> {
    let (kind, changes) = match verdict {
        Verdict::Revert => (EntryKind::Failed, Vec::new()),
        Verdict::Delete => (EntryKind::Delete, vec![Change::Remove]),
    };
    let write = |((object, _), version)| {
        write_of(Mark::Settled.fields(kind, version, object), changes.clone())
    };
    log.marks().iter().zip(versions(next)).map(write).collect()
}

/// Changes the heads that a verdict concerns in a PG that is down. Returns the changes that must be
/// in the transaction of the new log, after which no verdict can be repeated.
///
/// A returning OSD replaces an unfound head in full, so each of those goes first and alone, which
/// keeps that transaction small. It would not restore the list of clones of any other head.
pub(super) fn change_heads(
    local: &LocalCopy,
    changed: BTreeMap<HObject, Vec<TxnOp>>,
    fx: &mut Vec<Effect>,
) -> Vec<MetaChange> {
    let mut with_log = Vec::new();
    for (head, ops) in changed {
        let changes = ops.into_iter().map(|op| MetaChange::ChangeObject(op.into()));
        if local.dirt(&head).is_some() {
            fx.push(Effect::meta(changes.collect(), Token::Nothing));
        } else {
            with_log.extend(changes);
        }
    }
    with_log
}

/// The entries, from version `next` on, by which a PG that is down gives up unfound objects. They
/// make the other replicas recover each of `objects` from this copy.
pub(super) fn verdict_entries(
    objects: &BTreeSet<HObject>,
    removed: &BTreeSet<HObject>,
    next: EVersion,
) -> Vec<Entry> {
    let entry = |(object, version)| {
        Entry::new(&EntryFields {
            kind: if removed.contains(object) { EntryKind::Delete } else { EntryKind::Modify },
            version,
            prior: EVersion::default(),
            user_version: 0,
            result: 0,
            reqid: ReqId::default(),
            object,
            outcomes: Vec::new(),
        })
    };
    objects.iter().zip(versions(next)).map(entry).collect()
}

/// The writes, from version `next` on, that repeat the marks which keep the log from being trimmed. The more marks
/// there are, the longer the log may grow, so that repeats are never more frequent than other writes.
pub(super) fn renewals(log: &PgLog, next: EVersion) -> Vec<NewWrite> {
    let age_max = (KEPT.get() + 2 * log.marks().iter().len()) as u64;
    let old = log.marks().iter().filter(|(_, marked)| marked + age_max < next.version);
    let write = |((object, marked), version)| {
        let outcomes = log.get(marked).map(Entry::outcomes).unwrap_or_default();
        let fields = Mark::Unfound.fields(EntryKind::Failed, version, object);
        write_of(EntryFields { outcomes, ..fields }, Vec::new())
    };
    old.take(RENEWALS_MAX).zip(versions(next)).map(write).collect()
}

#[cfg(test)]
mod tests {
    use super::super::log::tests::entry;
    use super::*;

    fn log_of(entries: &[Entry]) -> PgLog {
        let mut log = PgLog::default();
        entries.iter().for_each(|entry| log.append(entry.clone()));
        log
    }

    /// The PG knows two writes to its unfound object. The source has one, two or three.
    #[test]
    fn requests_count_as_executed_if_the_found_object_has_them() {
        let writes = [1, 2, 3].map(|version| entry(1, version, "x"));
        let (mut log, fork) = (log_of(&writes[..2]), writes[1].version);
        let need = Need { version: fork, served: Epoch(1), fork, fallback: None };
        let marked = EVersion { epoch: 2, version: 3 };
        log.append(need.mark(EntryKind::Modify, marked, &writes[0].object()));
        for count in 1..=3 {
            let theirs = log_of(&writes[..count]);
            let (state, head, tail) = (CopyState::Complete, theirs.head(), theirs.tail());
            let info = CopyInfo {
                state,
                last_started: Epoch(1),
                head,
                tail,
                past: Default::default(),
                doubt: None,
            };
            let mut source = Source { info, log: &theirs, dirty: BTreeSet::new() };
            let found = source.deliver(&log, Epoch(3)).expect("it was a replica");
            assert!(found.marks().is_empty());
            let executed = writes.each_ref().map(|write| found.find(&write.reqid).is_some());
            assert_eq!(executed, [true, count > 1, count > 2]);
            source.info.last_started = Epoch(0);
            assert_eq!(source.has_any(&log), count > 1, "a former target needs every known write");
        }
    }
}
