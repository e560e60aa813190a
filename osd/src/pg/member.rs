//! How a replica, a recovery target or a stray carries out its primary's requests during peering and recovery.
//!
//! A backfill target that keeps its objects may have *surplus* ones, which the PG has deleted meanwhile. It asks the
//! primary for a listing, and removes the objects that are not in it. Each page of the listing arrives after all
//! earlier writes, and objects that were created after the page stay. A primary that backfills its own copy during
//! peering does the same.

use super::changed::Pulled;
use super::executed::Executed;
use super::info::CopyState;
use super::log::{Entry, EntryKind};
use super::{Dirt, Effect, MapView, MetaChange, Pg, Role, Token, decoded, meta_object};
use bytes::Bytes;
use messenger::messages::peer::{Body, Redundant};
use std::collections::BTreeSet;
use types::{EVersion, HObject, OsdId};

/// The number of ticks without a reply after which a request to the primary is repeated.
const IDLE_MAX: u32 = 8;

/// A backfill target's position in the primary's listing.
#[derive(Debug, Clone)]
pub(super) struct SurplusScan {
    after: HObject,
    idle: u32,
    /// The primary has reported that all objects are sent, so the copy is complete when the listing ends.
    pub is_last: bool,
}

impl Pg {
    /// Stores which objects the primary is about to replace.
    pub(super) fn on_prepare(
        &mut self,
        wipe: bool,
        objects: Vec<HObject>,
        keep: bool,
        fx: &mut Vec<Effect>,
    ) {
        match self.role {
            // This copy has already adopted the log, so the request is a late repeat.
            Role::Member { active: true, .. } => {}
            _ if !wipe && self.is_incomplete() => self.ask_for_new_interval(fx),
            _ => self.local.prepare(wipe, objects, keep, fx),
        }
    }

    /// Ends an interval in which this copy became incomplete after it had sent its log, because the primary relies on
    /// objects that it may have lost. The primary requests the log again only in a new interval, which the removal of
    /// the PG's `pg_temp` begins.
    fn ask_for_new_interval(&self, fx: &mut Vec<Effect>) {
        let mapping = &self.local.info.mapping;
        if mapping.up.len() >= mapping.copies_min() {
            fx.push(Effect::PgTemp { acting: Vec::new() });
        }
    }

    /// Adopts the authoritative log as a replica of the acting set.
    pub(super) fn on_activate(
        &mut self,
        from: OsdId,
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        executed: &[u8],
        fx: &mut Vec<Effect>,
    ) {
        let since = self.local.info.since;
        match &self.role {
            Role::Member { active: false, .. } => {}
            // The reply was lost, or is still in flight.
            Role::Member { active: true, .. } if self.local.info.last_started == since => {
                self.local.persist_info(Token::Activated(since), fx);
                return;
            }
            _ => return,
        }
        let Some(parsed) = decoded(from, Entry::parse_after(keep, &entries), fx) else { return };
        let Some(executed) = decoded(from, Executed::from_message(executed), fx) else { return };
        if !reset && !self.local.log.contains(keep) {
            return;
        }

        self.adopt(keep, reset.then_some(executed), parsed, fx);
        if let Role::Member { active, .. } = &mut self.role {
            *active = true;
        }
        self.run_parked(fx);
    }

    /// Adopts the authoritative log after `keep`, and records that this copy was activated in this interval.
    pub(super) fn adopt(
        &mut self,
        keep: EVersion,
        reset: Option<Executed>,
        entries: Vec<Entry>,
        fx: &mut Vec<Effect>,
    ) {
        let meta = self.adoption(keep, reset, entries);
        fx.push(Effect::meta(meta, Token::Activated(self.local.info.since)));
    }

    /// The same, for a caller that stores the returned changes with [`Token::Activated`].
    pub(super) fn adoption(
        &mut self,
        keep: EVersion,
        reset: Option<Executed>,
        entries: Vec<Entry>,
    ) -> Vec<MetaChange> {
        self.local.info.last_started = self.local.info.since;
        self.local.info.past.clear();
        self.damaged = None;
        self.local.become_whole(keep, reset, entries, &Pulled::default())
    }

    /// Adopts the primary's log after `keep` as a recovery target. The objects of `entries` become missing.
    pub(super) fn on_follow(
        &mut self,
        from: OsdId,
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        executed: &[u8],
        fx: &mut Vec<Effect>,
    ) {
        match self.role {
            Role::Member { active: false, .. } => {}
            Role::Member { active: true, .. } => {
                // The reply was lost, or is still in flight.
                let last = entries.last().and_then(|bytes| Entry::parse(bytes).ok());
                let version = last.map_or(keep, |entry| entry.version).version;
                self.acks.repeat_if(version <= self.local.durable);
                return;
            }
            _ => return,
        }
        // A reset log does not show which objects are missing, so an earlier `Prepare` must have recorded them.
        let noted = match self.local.info.state {
            CopyState::Complete => !reset,
            CopyState::Recovering => true,
            // A copy that became incomplete after its reply to `Prepare` may have lost objects on which the primary
            // relies.
            CopyState::Incomplete => reset && self.local.wiped_in == self.local.info.since,
        };
        if !noted {
            if self.is_incomplete() {
                self.ask_for_new_interval(fx);
            }
            return;
        }
        let Some(parsed) = decoded(from, Entry::parse_after(keep, &entries), fx) else { return };
        let Some(executed) = decoded(from, Executed::from_message(executed), fx) else { return };
        if !reset && !self.local.log.contains(keep) {
            return;
        }

        let mut meta = Vec::new();
        if self.local.info.state != CopyState::Incomplete {
            let own = self.local.log.after(keep.version).filter(|_| !reset);
            let changed = own.chain(&parsed).filter(|e| e.kind != EntryKind::Failed);
            let changed: BTreeSet<HObject> = changed.map(Entry::object).collect();
            meta = self.local.dirty.add(changed, Dirt::Lacking);
        }
        meta.extend(self.local.take_log(
            keep,
            reset.then_some(executed),
            parsed,
            &Pulled::default(),
        ));
        if !self.local.dirty.is_empty() && self.local.info.state != CopyState::Incomplete {
            self.local.info.state = CopyState::Recovering;
        }
        meta.push(self.local.info_change());
        // Nothing of the new log is durable yet. When it is, it is acknowledged like a write.
        self.local.durable = 0;
        let token =
            Token::Entry { version: self.local.log.head().version, since: self.local.info.since };
        fx.push(Effect::meta(meta, token));
        if let Role::Member { active, .. } = &mut self.role {
            *active = true;
        }
        self.start_surplus_scan(fx);
        self.run_parked(fx);
    }

    /// Handles `Whole`. A recovery target learns that it has every object, and marks itself as complete. A replica of
    /// the acting set learns that all writes up to `complete` are durable on every replica.
    pub(super) fn on_whole(&mut self, complete: u64, fx: &mut Vec<Effect>) {
        let since = self.local.info.since;
        if self.is_replica() {
            self.local.complete = self.local.complete.max(complete);
            self.published = self.local.complete;
            return;
        }
        if !matches!(self.role, Role::Member { active: true, .. })
            || self.local.info.last_started == since
        {
            return;
        }
        if let Some(scan) = &mut self.surplus_scan {
            scan.is_last = true;
            return;
        }
        let mut meta = self.local.dirty.clear();
        self.local.end_backfill(&mut meta);
        self.local.info.state = CopyState::Complete;
        meta.push(self.local.info_change());
        let token = Token::Activated(since);
        fx.push(Effect::meta(meta, token));
    }

    /// Removes this copy at the primary's request, but only if it is a stray.
    pub(super) fn on_drop(&mut self, _: Redundant, fx: &mut Vec<Effect>) {
        if self.local.info.mapping.names(self.local.me) || self.local.dropping {
            return;
        }
        self.local.dropping = true;
        // The removal takes many transactions, and the PG may move back after a crash between two of them. So the copy
        // is marked as incomplete first.
        let mut meta = self.local.forget_log(false);
        meta.push(self.local.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
        self.local.wipe(fx);
    }

    /// Continues after all objects have been removed: ends the copy, or reports that it is ready for a backfill.
    pub(super) fn on_wiped(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) {
        self.local.wiping = false;
        if matches!(self.role, Role::Deleting) || self.local.dropping {
            fx.push(Effect::Gone);
            return;
        }
        if self.local.info.state != CopyState::Incomplete {
            return;
        }
        // A wipe of an earlier interval answers no request of this one, which may begin another.
        let since = self.local.info.since;
        let token =
            if self.local.wiped_in == since { Token::Prepared(since) } else { Token::Nothing };
        if self.local.keeps_next {
            let meta = vec![self.local.keep_change(true)];
            fx.push(Effect::meta(meta, token));
        } else {
            self.on_durable(view, token, fx);
        }
    }

    /// Requests the first page of the primary's listing, if this copy may have surplus objects.
    pub(super) fn start_surplus_scan(&mut self, fx: &mut Vec<Effect>) {
        if !self.local.is_kept() {
            return;
        }
        let after = meta_object(self.local.id);
        self.surplus_scan = Some(SurplusScan { after: after.clone(), idle: 0, is_last: false });
        self.local.send_primary(Body::List { after }, fx);
    }

    /// Removes the surplus objects in the range of one page of the primary's listing.
    pub(super) fn on_primary_listed(
        &mut self,
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        if let Some(scan) = &mut self.surplus_scan
            && scan.after == after
        {
            scan.idle = 0;
            let as_of = self.local.log.head().version;
            fx.push(Effect::RemoveSurplus { after, objects, done, as_of });
        }
    }

    /// Continues after the surplus objects up to `upto` have been removed. `None` stands for the end of the PG.
    pub(super) fn on_surplus_removed(
        &mut self,
        after: &HObject,
        upto: Option<HObject>,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_primary() {
            return self.on_own_surplus_removed(fx);
        }
        let Some(scan) = self.surplus_scan.as_mut().filter(|scan| scan.after == *after) else {
            return;
        };
        match upto {
            Some(upto) => {
                scan.after = upto.clone();
                self.local.send_primary(Body::List { after: upto }, fx);
            }
            None => {
                let is_last = scan.is_last;
                self.surplus_scan = None;
                if is_last {
                    self.on_whole(0, fx);
                }
            }
        }
    }

    /// Whether this backfill target is still comparing its objects with the primary's listing.
    pub fn is_removing_surplus(&self) -> bool {
        self.surplus_scan.is_some()
    }

    pub(super) fn tick_surplus_scan(&mut self, fx: &mut Vec<Effect>) {
        let Some(scan) = &mut self.surplus_scan else { return };
        scan.idle += 1;
        if scan.idle >= IDLE_MAX && matches!(self.role, Role::Member { active: true, .. }) {
            scan.idle = 0;
            let after = scan.after.clone();
            self.local.send_primary(Body::List { after }, fx);
        }
    }
}
