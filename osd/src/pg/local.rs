//! This OSD's copy of a PG: its info, its log, and the *dirty* objects, whose contents do not match that log.
//!
//! [`LocalCopy`] changes that state, and returns the changes that have to be stored. It knows nothing of roles or of
//! peering.
//!
//! A copy that is backfilled *keeps* its objects, and an object that is the same on the primary is not sent. So a
//! backfill that a new interval interrupts continues where it was. Objects whose transfer has begun and not ended are
//! dirty. If nothing is known of a copy's objects, all are removed first, which is a *wipe*.

use super::changed::{Changed, Pulled};
use super::dirty::{Dirt, Dirty, SPARES_MAX, dirty_key};
use super::doubt::{DOUBT_KEY, Doubt, Lack, change_to};
use super::executed::Executed;
use super::info::{CopyInfo, CopyState, PgInfo};
use super::log::{Entry, PgLog};
use super::{Effect, INFO_KEY, LEASE, MapView, MetaChange, Token, log_key};
use bytes::Bytes;
use messenger::messages::peer::{Body, Change};
use std::collections::BTreeSet;
use types::enc::{Decode, Encode};
use types::{EVersion, Epoch, HObject, Instant, OsdId, PgId};

/// The key that marks, in the meta object's omap, an incomplete copy whose objects are intact unless they are dirty.
/// Its value is the epoch since which the copy has kept them.
pub const KEPT_KEY: &[u8] = b"k";

#[derive(Debug, Clone)]
pub struct LocalCopy {
    pub(super) id: PgId,
    pub(super) me: OsdId,
    /// The epoch of the newest map that was applied.
    pub(super) epoch: Epoch,
    pub(super) info: PgInfo,
    pub(super) log: PgLog,
    /// The requests before the tail of the log.
    pub executed: Executed,
    pub(super) changed: Changed,
    pub(super) dirty: Dirty,
    pub(super) doubt: Option<Doubt>,
    /// On a recovery target, the objects whose transfer has begun and has missed no write.
    pub(super) arriving: BTreeSet<HObject>,
    /// The objects that are about to be replaced and are not in the dirty set yet.
    pub(super) to_prepare: Vec<HObject>,
    /// The version up to which everything is durable on the whole acting set.
    pub(super) complete: u64,
    /// The version up to which everything is durable here.
    pub(super) durable: u64,
    /// If this copy is being backfilled and keeps its objects, the epoch since which it has done so.
    pub(super) kept: Option<Epoch>,
    /// The head of its log when it was reset for this interval's backfill, if it has kept all objects of that log.
    pub(super) kept_head: Option<u64>,
    /// Whether the copy keeps the objects that it receives after the current wipe.
    pub(super) keeps_next: bool,
    /// The copy is being removed, because its PG has moved away.
    pub(super) dropping: bool,
    /// A wipe is in progress.
    pub(super) wiping: bool,
    /// The interval in which the copy was last reset for a backfill.
    pub(super) wiped_in: Epoch,
    /// The PG was split or merged since the last map, so the next map begins an interval.
    pub(super) is_reshaped: bool,
    /// The OSDs that had the PG before this copy was created. This is not stored.
    pub(super) former_osds: Vec<OsdId>,
}

impl LocalCopy {
    pub(super) fn new(id: PgId, me: OsdId, info: PgInfo, log: PgLog, dirty: Dirty) -> Self {
        Self {
            id,
            me,
            info,
            changed: Changed::after_version(log.head().version),
            log,
            executed: Executed::default(),
            dirty,
            doubt: None,
            arriving: BTreeSet::new(),
            to_prepare: Vec::new(),
            former_osds: Vec::new(),
            epoch: Epoch(0),

            complete: 0,

            durable: 0,

            kept: None,
            kept_head: None,
            keeps_next: false,

            dropping: false,
            wiping: false,
            wiped_in: Epoch(0),
            is_reshaped: false,
        }
    }

    /// Restores a copy from the omap of its meta object: the info, the keys and values of the dirty set, and the log
    /// entries in order.
    pub(super) fn load(
        id: PgId,
        me: OsdId,
        info: &[u8],
        dirty: impl Iterator<Item = (Bytes, Bytes)>,
        entries: impl Iterator<Item = Bytes>,
    ) -> types::enc::Result<Self> {
        let info = PgInfo::from_slice(info)?;
        let replaced = Dirty::load(dirty)?;
        let mut parsed = Vec::new();
        for bytes in entries {
            parsed.push(Entry::parse(&bytes)?);
        }
        // The info is not stored with every trim, so its tail may be outdated. The first stored entry decides.
        let tail = match parsed.first() {
            Some(first) if first.version.version > info.log_tail.version + 1 => {
                EVersion { epoch: first.version.epoch, version: first.version.version - 1 }
            }
            Some(_) => info.log_tail,
            None => info.log_head,
        };
        let mut log = PgLog::new(tail);
        for entry in parsed.into_iter().filter(|e| e.version.version > tail.version) {
            if entry.version.version != log.head().version + 1 {
                return Err(types::DecodeError::Invalid {
                    what: "log entry version",
                    value: entry.version.version,
                });
            }
            log.append(entry);
        }
        log.raise_user_version(info.last_user_version);
        let since = info.since;
        let mut pg = Self::new(id, me, info, log, replaced);
        pg.epoch = since;
        pg.durable = pg.log.head().version;
        Ok(pg)
    }

    pub fn changed(&self) -> &Changed {
        &self.changed
    }

    /// The objects whose contents may not match the log.
    pub fn dirty(&self) -> impl Iterator<Item = &HObject> {
        self.dirty.iter()
    }

    pub fn is_dirty(&self, object: &HObject) -> bool {
        self.dirty.contains(object)
    }

    pub fn copy_info(&self) -> CopyInfo {
        CopyInfo {
            state: self.info.state,
            last_started: self.info.last_started,
            head: self.log.head(),
            tail: self.log.tail(),
            past: self.info.past.clone(),
            doubt: self.doubt,
        }
    }

    /// The OSDs of past intervals for which no read lease runs that this one has confirmed.
    pub fn expired_leases(&self, now: Instant, view: &dyn MapView) -> Vec<OsdId> {
        let served = self.info.past.intervals.iter().flat_map(|it| it.acting.iter().copied());
        let others = BTreeSet::from_iter(served.filter(|osd| *osd != self.me));
        others.into_iter().filter(|osd| view.answered_at(*osd) + LEASE <= now).collect()
    }

    pub(super) fn send_primary(&self, body: Body, fx: &mut Vec<Effect>) {
        if let Some(to) = self.info.mapping.primary {
            fx.push(Effect::Send { to, body });
        }
    }

    pub(super) fn info_change(&mut self) -> MetaChange {
        self.info.log_tail = self.log.tail();
        self.info.log_head = self.log.head();
        self.info.last_user_version = self.log.last_user_version();
        MetaChange::Set { key: Bytes::from_static(INFO_KEY), value: self.info.to_vec().into() }
    }

    pub(super) fn persist_info(&mut self, token: Token, fx: &mut Vec<Effect>) {
        let meta = vec![self.info_change()];
        fx.push(Effect::meta(meta, token));
    }

    /// Records durably that `objects` are about to be replaced, or with `wipe` that the whole PG is. With `keep`, such
    /// a backfill compares the existing objects instead of removing them first.
    pub(super) fn prepare(
        &mut self,
        wipe: bool,
        objects: Vec<HObject>,
        keep: bool,
        fx: &mut Vec<Effect>,
    ) {
        if !wipe {
            self.info.state = CopyState::Recovering;
            // A recovery target needs no rollback clones: the PG serves with enough other replicas.
            let spares = self.info.mapping.contains(self.me) && objects.len() <= SPARES_MAX;
            self.to_prepare = objects;
            self.to_prepare.retain(|object| !self.dirty.contains(object));
            return self.prepare_some(if spares { Dirt::Untouched } else { Dirt::Lacking }, fx);
        }
        if self.wiped_in == self.info.since {
            // The request is a repeat, so the objects that have arrived since the first one must stay.
            if !self.wiping {
                self.persist_info(Token::Prepared(self.info.since), fx);
            }
            return;
        }
        // A copy without a log may be the rest of one that could not be read, so its objects are not trusted.
        let is_known = match self.info.state {
            CopyState::Incomplete => self.kept.is_some(),
            _ => self.log.head().version > 0,
        };
        let has_some = keep && is_known;
        let empty = !has_some || self.wiping;
        let has_all = !empty && self.info.state != CopyState::Incomplete;
        let kept_head = has_all.then(|| self.log.head().version);
        self.wiped_in = self.info.since;
        self.keeps_next = keep;
        let mut meta = self.forget_log(!empty);
        self.kept_head = kept_head;
        meta.push(self.info_change());
        let token = if empty { Token::Nothing } else { Token::Prepared(self.info.since) };
        fx.push(Effect::meta(meta, token));
        if empty {
            self.wipe(fx);
        }
    }

    /// Adds the next objects of `to_prepare` to the dirty set. One transaction takes as many as may have rollback clones.
    pub(super) fn prepare_some(&mut self, dirt: Dirt, fx: &mut Vec<Effect>) {
        let left = self.to_prepare.len().saturating_sub(SPARES_MAX);
        let mut meta = self.dirty.add(self.to_prepare.split_off(left), dirt);
        self.to_prepare.shrink_to_fit();
        meta.push(self.info_change());
        let token = if left > 0 { Token::Preparing } else { Token::Prepared(self.info.since) };
        fx.push(Effect::meta(meta, token));
    }

    /// Discards the log, which makes this copy incomplete. With `kept`, its objects stay for the backfill to compare.
    pub(super) fn forget_log(&mut self, kept: bool) -> Vec<MetaChange> {
        self.info.state = CopyState::Incomplete;
        self.info.last_started = Epoch(0);
        // Without its log, the copy is no witness of past intervals.
        self.info.past.note_unknown_from(Epoch(0));
        self.log = PgLog::default();
        self.durable = 0;
        self.kept_head = None;
        self.to_prepare = Vec::new();
        let mut meta = if kept { self.dirty.give_up_old() } else { self.dirty.clear() };
        meta.extend(self.end_doubt());
        meta.push(self.keep_change(kept));
        meta.push(MetaChange::RemoveRange { first: log_key(0), last: log_key(u64::MAX) });
        self.executed = Executed::default();
        meta.extend(self.executed.store_all());
        meta
    }

    /// Trims the log if that is due, at most up to `version`, and adds the changes to store to `meta`.
    pub(super) fn trim_log(&mut self, version: u64, meta: &mut Vec<MetaChange>) {
        let trimmed = self.log.trim(version);
        let Some(first) = trimmed.first().map(|entry| log_key(entry.version.version)) else {
            return;
        };
        trimmed.iter().for_each(|entry| self.changed.note_trimmed(entry));
        meta.push(MetaChange::RemoveRange { first, last: log_key(self.log.tail().version + 1) });
        self.executed.add(trimmed.iter(), meta);
        self.executed.expire(self.log.after(0), meta);
        // The tail's epoch is needed to compare logs exactly.
        meta.push(self.info_change());
    }

    /// The reply to a request for the log.
    pub(super) fn log_message(&self, with_executed: bool) -> Body {
        Body::Log {
            info: self.copy_info().into(),
            entries: self.log.after(0).map(|entry| entry.bytes().clone()).collect(),
            dirty: self.dirty.iter().cloned().collect(),
            executed: self.executed.to_message(with_executed),
        }
    }

    pub(super) fn wipe(&mut self, fx: &mut Vec<Effect>) {
        if !self.wiping {
            self.wiping = true;
            fx.push(Effect::Wipe);
        }
    }

    /// Keeps our log up to `keep`, and appends `entries`. With `reset` it keeps none, and those are the requests up to
    /// `keep`.
    pub(super) fn take_log(
        &mut self,
        keep: EVersion,
        reset: Option<Executed>,
        entries: Vec<Entry>,
        pulled: &Pulled,
    ) -> Vec<MetaChange> {
        let mut meta = Vec::with_capacity(entries.len() + 4);
        if let Some(executed) = reset {
            self.executed = executed;
            meta.extend(self.executed.store_all());
            self.log = PgLog::new(keep);
            self.changed.restart(keep.version);
            meta.push(MetaChange::RemoveRange { first: log_key(0), last: log_key(u64::MAX) });
        } else if self.log.head().version > keep.version {
            self.log.rewind(keep.version);
            self.changed.rewind(keep.version);
            let first = log_key(keep.version + 1);
            meta.push(MetaChange::RemoveRange { first, last: log_key(u64::MAX) });
        }
        self.changed.note_adopted(&entries, pulled);
        for entry in entries {
            meta.push(MetaChange::Set {
                key: log_key(entry.version.version),
                value: entry.bytes().clone(),
            });
            self.log.append(entry);
        }
        meta
    }

    /// Adopts the authoritative log as [`Self::take_log`] does, and marks the copy as complete. All objects must match
    /// that log.
    pub(super) fn become_whole(
        &mut self,
        keep: EVersion,
        reset: Option<Executed>,
        entries: Vec<Entry>,
        pulled: &Pulled,
    ) -> Vec<MetaChange> {
        let mut meta = self.take_log(keep, reset, entries, pulled);
        meta.extend(self.dirty.clear());
        meta.extend(self.end_doubt());
        self.end_backfill(&mut meta);
        self.info.state = CopyState::Complete;
        // The PG serves only when every replica has confirmed this log, so all of it counts as complete.
        self.complete = self.log.head().version;
        self.durable = self.complete;
        meta.push(self.info_change());
        meta
    }

    /// Asserts what a primary needs before it serves: it has adopted the log in this interval, and has all its objects.
    pub(super) fn assert_activated(&self) {
        let id = self.id;
        assert_eq!(self.info.last_started, self.info.since, "pg {id}: its log is not adopted");
        assert_ne!(self.info.state, CopyState::Incomplete, "pg {id}");
        assert_eq!(self.durable, self.log.head().version, "pg {id}: its log is not durable");
    }

    /// Restores the stored value of [`KEPT_KEY`].
    pub fn set_kept(&mut self, mark: Option<&[u8]>) {
        // Earlier releases store no epoch.
        self.kept = mark.map(|mark| Epoch::from_slice(mark).unwrap_or(Epoch(0)));
    }

    /// Whether this copy is being backfilled and keeps its objects.
    pub(super) fn is_kept(&self) -> bool {
        self.info.state == CopyState::Incomplete && self.kept.is_some()
    }

    /// Whether this backfill target may already have an intact copy of `object`.
    pub fn may_have(&self, object: &HObject) -> bool {
        self.is_kept() && !self.dirty.contains(object)
    }

    /// Whether an object that is not dirty, and whose info has this version, is known to have that version's contents.
    ///
    /// The primary sends a target the changes to an object as soon as it has sent the object's first chunk. If that chunk
    /// is lost, refused or overtaken, the changes give a new version to old contents. So a version proves nothing if it
    /// was made while this copy was being backfilled.
    pub fn trusts(&self, version: EVersion) -> bool {
        self.kept.is_none_or(|since| version.epoch < since.0)
    }

    /// Marks an object as dirty while a backfill replaces it. Returns the change to store with its
    /// first chunk. It does so on every call, because the store may have refused an earlier one.
    pub fn begin_object(&mut self, object: &HObject, becomes: Dirt) -> Option<MetaChange> {
        self.is_kept().then(|| self.dirty.set(object, self.dirt(object).unwrap_or(becomes)))
    }

    /// The change to store with the last chunk of a backfilled object, which removes that mark.
    /// An object with a rollback clone keeps both until that chunk is durable.
    pub fn end_change(&self, object: &HObject) -> Option<MetaChange> {
        let is_due = self.is_kept() && self.dirt(object) != Some(Dirt::Replacing);
        is_due.then(|| MetaChange::Remove { key: dirty_key(object) })
    }

    /// Notes that the last chunk of a backfilled object is durable.
    pub fn end_object(&mut self, object: &HObject) {
        if self.is_kept() {
            self.dirty.remove(object);
        }
    }

    /// Removes the marks of a backfill from a copy that is complete now.
    pub(super) fn end_backfill(&mut self, meta: &mut Vec<MetaChange>) {
        if self.kept.is_some() {
            // The stored dirty set may have objects that the one in memory has not.
            meta.extend(self.dirty.store_all());
            meta.push(self.keep_change(false));
        }
    }

    pub(super) fn keep_change(&mut self, kept: bool) -> MetaChange {
        self.kept = kept.then(|| self.kept.unwrap_or(self.info.since));
        let key = Bytes::from_static(KEPT_KEY);
        match self.kept {
            Some(since) => MetaChange::Set { key, value: since.to_vec().into() },
            None => MetaChange::Remove { key },
        }
    }

    /// Marks `object` as missing on a recovery target that has received only the log entry of a write to it.
    pub(super) fn lack(&mut self, object: &HObject, fx: &mut Vec<Effect>) {
        self.on_out_of_step(object);
        let joins = self.info.last_started != self.info.since;
        if !joins || self.info.state == CopyState::Incomplete || self.dirty.contains(object) {
            return;
        }
        let mut meta = vec![self.dirty.set(object, Dirt::Lacking)];
        self.info.state = CopyState::Recovering;
        meta.push(self.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
    }
}

/// What this copy may have lost (`doubt.rs`).
impl LocalCopy {
    /// Takes on a doubt that is stored already.
    pub fn set_doubt(&mut self, doubt: Doubt) {
        self.doubt = Some(doubt);
        if doubt.lack == Lack::Objects {
            // A backfill trusts none of the objects, but keeps each until it is replaced.
            (self.info.state, self.kept) = (CopyState::Incomplete, Some(Epoch(0)));
        }
    }

    /// Adds to the doubt of this copy, and returns the change to store.
    pub fn raise_doubt(&mut self, lack: Lack) -> MetaChange {
        let doubt = Doubt::undated(self.doubt.map_or(lack, |known| known.lack.max(lack)));
        self.set_doubt(doubt);
        change_to(doubt)
    }

    /// Notes that the OSD is up in `epoch`. This copy has lost nothing of later intervals.
    pub(super) fn date_doubt(&mut self, epoch: Epoch, fx: &mut Vec<Effect>) {
        if let Some(doubt) = self.doubt.as_mut().filter(|doubt| doubt.before > epoch) {
            doubt.before = epoch;
            fx.push(Effect::meta(vec![change_to(*doubt)], Token::Nothing));
        }
    }

    /// The change that gives a new child this copy's doubt.
    pub(super) fn doubt_change(&self) -> Option<MetaChange> {
        self.doubt.map(change_to)
    }

    /// Ends the doubt of a copy that adopts or discards a whole log.
    pub(super) fn end_doubt(&mut self) -> Option<MetaChange> {
        self.doubt.take().map(|_| MetaChange::Remove { key: Bytes::from_static(DOUBT_KEY) })
    }
}

/// The head or the clones of which `changes` make `object` a copy.
pub fn sources_of(object: &HObject, changes: &[Change]) -> impl Iterator<Item = HObject> {
    changes.iter().filter_map(|change| match change {
        Change::CopyOf { snap } => Some(HObject { snap: *snap, ..object.clone() }),
        _ => None,
    })
}

/// The replacement of an active copy's objects, during which it cannot be authoritative.
impl LocalCopy {
    /// Records that `object` is about to be replaced. Returns whether it was dirty already.
    pub fn begin_repair(&mut self, object: &HObject, fx: &mut Vec<Effect>) -> bool {
        let was_dirty = self.dirty.contains(object);
        let mut meta = self.dirty.add([object.clone()], Dirt::Lacking);
        self.info.state = CopyState::Recovering;
        meta.push(self.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
        was_dirty
    }

    /// Marks `object` as dirty if `changes` make it a copy of one whose repair has not ended.
    pub(super) fn inherit_dirt(
        &mut self,
        object: &HObject,
        changes: &[Change],
        fx: &mut Vec<Effect>,
    ) {
        if let Some(dirt) = sources_of(object, changes).find_map(|source| self.dirt(&source)) {
            fx.push(Effect::meta(vec![self.dirty.set(object, dirt)], Token::Nothing));
        }
    }

    /// Notes that a replaced object is intact again.
    pub fn on_repaired(&mut self, object: &HObject, fx: &mut Vec<Effect>) {
        let Some(change) = self.dirty.remove(object) else { return };
        let mut meta = vec![change];
        if self.dirty.is_empty() {
            self.info.state = CopyState::Complete;
            meta.push(self.info_change());
        }
        fx.push(Effect::meta(meta, Token::Nothing));
    }
}
