//! What a replica, a recovery target or a stray does on its primary's orders.
//!
//! A backfill target that keeps its objects asks the primary which objects exist, and removes the others: a *sweep*. The
//! reply comes behind all earlier writes, and objects that were made later stay. A primary that backfills its own copy
//! before it serves does the same.

use super::changed::Pulled;
use super::info::CopyState;
use super::log::{Entry, EntryKind};
use super::{Dirt, Effect, MapView, Pg, Role, Token, meta_object};
use bytes::Bytes;
use messenger::messages::peer::Body;
use std::collections::BTreeSet;
use types::{EVersion, HObject};

/// Ticks without an answer after which the primary is asked again.
const IDLE_MAX: u32 = 8;

/// The primary's objects, page by page.
#[derive(Debug, Clone)]
pub(super) struct Sweep {
    after: HObject,
    idle: u32,
    /// The primary has said that nothing lacks.
    pub is_last: bool,
}

impl Pg {
    pub(super) fn on_prepare(
        &mut self,
        wipe: bool,
        objects: Vec<HObject>,
        keep: bool,
        fx: &mut Vec<Effect>,
    ) {
        match self.role {
            // After this copy has taken the log over, the order is a late one.
            Role::Member { active: true, .. } => {}
            _ if !wipe && self.is_incomplete() => self.ask_for_new_interval(fx),
            _ => self.local.prepare(wipe, objects, keep, fx),
        }
    }

    /// This copy was given up after it had sent its log, and the primary counts on objects that it may have lost. The
    /// primary asks for the log again only in a new interval, which the removal of the PG's `pg_temp` begins.
    fn ask_for_new_interval(&self, fx: &mut Vec<Effect>) {
        let mapping = &self.local.info.mapping;
        if mapping.up.len() >= mapping.copies_min() {
            fx.push(Effect::PgTemp { acting: Vec::new() });
        }
    }

    pub(super) fn on_activate(
        &mut self,
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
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
        let Some(parsed) = self.local.continuation(keep, reset, entries) else { return };
        self.adopt(keep, reset, parsed, fx);
        if let Role::Member { active, .. } = &mut self.role {
            *active = true;
        }
        self.run_parked(fx);
    }

    /// Takes over the authoritative log from `keep` on and records that this interval has started.
    pub(super) fn adopt(
        &mut self,
        keep: EVersion,
        reset: bool,
        entries: Vec<Entry>,
        fx: &mut Vec<Effect>,
    ) {
        self.local.info.last_started = self.local.info.since;
        self.local.info.past.clear();
        self.damaged = None;
        let meta = self.local.become_whole(keep, reset, entries, &Pulled::default());
        fx.push(Effect::meta(meta, Token::Activated(self.local.info.since)));
    }

    /// Goes on with the primary's log behind `keep`. Objects of entries that come with it are lacking.
    pub(super) fn on_follow(
        &mut self,
        keep: EVersion,
        reset: bool,
        entries: Vec<Bytes>,
        fx: &mut Vec<Effect>,
    ) {
        match self.role {
            Role::Member { active: false, .. } => {}
            Role::Member { active: true, .. } => {
                // The reply was lost, or is still in flight.
                let last = entries.last().and_then(|bytes| Entry::parse(bytes).ok());
                self.ack_due |=
                    last.map_or(keep, |entry| entry.version).version <= self.local.durable;
                return;
            }
            _ => return,
        }
        // A log that is replaced says nothing of what lacks: that has been noted before.
        let noted = match self.local.info.state {
            CopyState::Complete => !reset,
            CopyState::Recovering => true,
            // A copy that was given up after its reply to `Prepare` may have lost objects on which the primary counts.
            CopyState::Incomplete => reset && self.local.wiped_in == self.local.info.since,
        };
        if !noted {
            if self.is_incomplete() {
                self.ask_for_new_interval(fx);
            }
            return;
        }
        let Some(parsed) = self.local.continuation(keep, reset, entries) else { return };
        let mut meta = Vec::new();
        if self.local.info.state != CopyState::Incomplete {
            let own = self.local.log.after(keep.version).filter(|_| !reset);
            let changed = own.chain(&parsed).filter(|e| e.kind != EntryKind::Failed);
            let changed: BTreeSet<HObject> = changed.map(Entry::object).collect();
            meta = self.local.dirty.add(changed, Dirt::Lacking);
        }
        meta.extend(self.local.take_log(keep, reset, parsed, &Pulled::default()));
        if !self.local.dirty.is_empty() && self.local.info.state != CopyState::Incomplete {
            self.local.info.state = CopyState::Recovering;
        }
        meta.push(self.local.info_change());
        // Nothing of this log is durable here yet; when it is, that is acknowledged like a write.
        self.local.durable = 0;
        let token = Token::Entry(self.local.log.head().version);
        fx.push(Effect::meta(meta, token));
        if let Role::Member { active, .. } = &mut self.role {
            *active = true;
        }
        self.start_sweep(fx);
        self.run_parked(fx);
    }

    /// Everything that was lacking is here. A replica hears what is durable everywhere.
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
        if let Some(sweep) = &mut self.sweep {
            sweep.is_last = true;
            return;
        }
        let mut meta = self.local.dirty.clear();
        if self.local.kept.is_some() {
            meta.push(self.local.keep_change(false));
        }
        self.local.info.state = CopyState::Complete;
        meta.push(self.local.info_change());
        let token = Token::Activated(since);
        fx.push(Effect::meta(meta, token));
    }

    /// The primary says that this copy is not needed: only strays obey.
    pub(super) fn on_drop(&mut self, fx: &mut Vec<Effect>) {
        if self.local.info.mapping.names(self.local.me) || self.local.dropping {
            return;
        }
        self.local.dropping = true;
        // Objects go in many transactions, and the PG may come back after a crash between them.
        let mut meta = self.local.forget_log(false);
        meta.push(self.local.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
        self.local.wipe(fx);
    }

    pub(super) fn on_wiped(&mut self, view: &dyn MapView, fx: &mut Vec<Effect>) {
        self.local.wiping = false;
        if matches!(self.role, Role::Deleting) || self.local.dropping {
            fx.push(Effect::Gone);
            return;
        }
        if self.local.info.state != CopyState::Incomplete {
            return;
        }
        let token = Token::Prepared(self.local.info.since);
        if self.local.keeps_next {
            let meta = vec![self.local.keep_change(true)];
            fx.push(Effect::meta(meta, token));
        } else {
            self.on_durable(view, token, fx);
        }
    }

    /// Asks which objects there are, if some may be here that are not.
    pub(super) fn start_sweep(&mut self, fx: &mut Vec<Effect>) {
        if !self.local.is_kept() {
            return;
        }
        let after = meta_object(self.local.id);
        self.sweep = Some(Sweep { after: after.clone(), idle: 0, is_last: false });
        self.local.send_primary(Body::List { after }, fx);
    }

    /// The primary's objects after `after`. Of ours up to the last of them, or to the end, others go.
    pub(super) fn on_sweep_listed(
        &mut self,
        after: HObject,
        objects: Vec<HObject>,
        done: bool,
        fx: &mut Vec<Effect>,
    ) {
        if let Some(sweep) = &mut self.sweep
            && sweep.after == after
        {
            sweep.idle = 0;
            let as_of = self.local.log.head().version;
            fx.push(Effect::Sweep { after, objects, done, as_of });
        }
    }

    /// They are gone up to `upto`; `None`: to the end.
    pub(super) fn on_swept(
        &mut self,
        after: &HObject,
        upto: Option<HObject>,
        fx: &mut Vec<Effect>,
    ) {
        if self.is_primary() {
            return self.on_own_swept(fx);
        }
        let Some(sweep) = self.sweep.as_mut().filter(|sweep| sweep.after == *after) else { return };
        match upto {
            Some(upto) => {
                sweep.after = upto.clone();
                self.local.send_primary(Body::List { after: upto }, fx);
            }
            None => {
                let is_last = sweep.is_last;
                self.sweep = None;
                if is_last {
                    self.on_whole(0, fx);
                }
            }
        }
    }

    /// Waits for an answer of the primary.
    pub fn is_sweeping(&self) -> bool {
        self.sweep.is_some()
    }

    pub(super) fn sweep_tick(&mut self, fx: &mut Vec<Effect>) {
        let Some(sweep) = &mut self.sweep else { return };
        sweep.idle += 1;
        if sweep.idle >= IDLE_MAX && matches!(self.role, Role::Member { active: true, .. }) {
            sweep.idle = 0;
            let after = sweep.after.clone();
            self.local.send_primary(Body::List { after }, fx);
        }
    }
}
