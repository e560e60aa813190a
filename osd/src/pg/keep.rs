//! A copy that is filled anew keeps what it has: of an object that is the same at the primary, nothing is sent.
//!
//! So a fill whose interval ends goes on where it was, and an OSD that was away for long gets what has changed.
//! Objects whose copies have begun and not ended are in the dirty set. The joiner asks the primary which objects
//! there are, and removes others: the answer comes behind all writes before it, and what was made later stays. A
//! primary that fills its own copy before it serves does the same.
//!
//! Primaries of earlier releases do not ask for this, and then everything is removed first.

use super::dirty::dirty_key;
use super::info::CopyState;
use super::{Dirt, Effect, MetaChange, Pg, Role, Token, meta_object};
use bytes::Bytes;
use messenger::messages::peer::Body;
use types::HObject;

/// Key of a mark in the meta object's omap: objects of an incomplete copy are whole unless they are dirty.
pub const KEPT_KEY: &[u8] = b"k";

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
    /// As it was stored.
    pub fn set_kept(&mut self, kept: bool) {
        self.kept = kept;
    }

    /// Makes this copy a backfill target. With `kept`, every object that it has is intact, though perhaps outdated.
    pub fn become_incomplete(&mut self, kept: bool, fx: &mut Vec<Effect>) {
        let mut meta = self.forget_log(kept);
        meta.push(self.info_change());
        fx.push(Effect::meta(meta, Token::Nothing));
    }

    /// This copy is being filled, and may have objects already.
    pub(super) fn is_kept(&self) -> bool {
        self.info.state == CopyState::Incomplete && self.kept
    }

    /// Whether it may have this object whole.
    pub fn may_have(&self, object: &HObject) -> bool {
        self.is_kept() && !self.dirty.contains(object)
    }

    /// A copy of the whole object begins: it is not whole before its end. Returns what is to be stored with that,
    /// each time: the store may have refused it before.
    pub fn begin_object(&mut self, object: &HObject) -> Option<MetaChange> {
        self.is_kept().then(|| self.dirty.set(object, Dirt::Torn))
    }

    /// What is to be stored with the last part of it.
    pub fn end_change(&self, object: &HObject) -> Option<MetaChange> {
        self.is_kept().then(|| MetaChange::Remove { key: dirty_key(object) })
    }

    /// The last part of it is durable.
    pub fn end_object(&mut self, object: &HObject) {
        if self.is_kept() {
            self.dirty.remove(object);
        }
    }

    pub(super) fn keep_change(&mut self, kept: bool) -> MetaChange {
        self.kept = kept;
        let key = Bytes::from_static(KEPT_KEY);
        match kept {
            true => MetaChange::Set { key, value: Bytes::new() },
            false => MetaChange::Remove { key },
        }
    }

    /// Asks which objects there are, if some may be here that are not.
    pub(super) fn start_sweep(&mut self, fx: &mut Vec<Effect>) {
        if !self.is_kept() {
            return;
        }
        let after = meta_object(self.id);
        self.sweep = Some(Sweep { after: after.clone(), idle: 0, is_last: false });
        self.send_primary(Body::List { after }, fx);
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
            let as_of = self.log.head().version;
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
                self.send_primary(Body::List { after: upto }, fx);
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
            self.send_primary(Body::List { after }, fx);
        }
    }
}
